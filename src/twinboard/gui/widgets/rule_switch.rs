//! Shows two switches for a bridge's rule, with the words of the config file: `in out both` for its
//! direction, and `0 1 2` for its QoS. The map and the form of a bridge use them. A click only
//! returns a [`Switch`], which the editor applies.

use egui::{Align2, CursorIcon, Id, Rect, Role, Sense, Ui, WidgetInfo};
use twinboard_messaging::mqtt::{BridgeRule, Direction, QoS};

use crate::gui::style::tokens::{Sizes, radius, space};
use crate::gui::style::{text, theme};
use crate::gui::texts::part_text;

/// What a click changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Switch {
    Direction(Direction),
    Qos(QoS),
}

const SWITCHES: [[Switch; 3]; 2] = [
    [
        Switch::Direction(Direction::In),
        Switch::Direction(Direction::Out),
        Switch::Direction(Direction::Both),
    ],
    [Switch::Qos(QoS::AtMostOnce), Switch::Qos(QoS::AtLeastOnce), Switch::Qos(QoS::ExactlyOnce)],
];

impl Switch {
    fn word(self) -> String {
        match self {
            Self::Direction(direction) => direction.to_string(),
            Self::Qos(qos) => qos.level().to_string(),
        }
    }

    fn width(self, sizes: Sizes) -> f32 {
        (sizes.code_width(self.word().len()) + space::S).ceil().max(sizes.target)
    }

    /// The rule after the click.
    pub(crate) fn apply(self, rule: &BridgeRule) -> Result<BridgeRule, String> {
        let (direction, qos) = match self {
            Self::Direction(direction) => (direction, rule.qos()),
            Self::Qos(qos) => (rule.direction(), qos),
        };
        let changed = BridgeRule::new(
            rule.pattern(),
            direction,
            qos,
            rule.local_prefix(),
            rule.remote_prefix(),
        );
        changed.map_err(|why| why.to_string())
    }
}

pub(crate) fn width(sizes: Sizes) -> f32 {
    SWITCHES.as_flattened().iter().map(|switch| switch.width(sizes)).sum::<f32>() + space::XS
}

/// Shows both switches from the left edge of `rect` on. `ends` are the titles of the board that has the bridge and of the
/// other one, and `name` ends the accessible names.
pub(crate) fn show(
    ui: &Ui,
    id: Id,
    rect: Rect,
    sizes: Sizes,
    rule: &BridgeRule,
    ends: [&str; 2],
    name: &str,
) -> Option<Switch> {
    let palette = theme::palette(ui);
    let painter = ui.painter();
    let mut left = rect.left();
    let mut clicked = None;
    for group in SWITCHES {
        let width: f32 = group.iter().map(|switch| switch.width(sizes)).sum();
        let face =
            rect.y_range().shrink(((rect.height() - sizes.line() - space::M) / 2.0).max(0.0));
        painter.rect_filled(
            Rect::from_x_y_ranges(left..=left + width, face),
            radius::S,
            palette.button,
        );
        for switch in group {
            let place = Rect::from_x_y_ranges(left..=left + switch.width(sizes), rect.y_range());
            left = place.right();
            let (is_chosen, what, hint) = match switch {
                Switch::Direction(direction) => {
                    (direction == rule.direction(), "Direction", part_text::way(direction, ends))
                }
                Switch::Qos(qos) => {
                    (qos == rule.qos(), "QoS", part_text::guarantee(qos).to_owned())
                }
            };
            let word = switch.word();
            let response = ui.interact(place, id.with(&word), Sense::click());
            response.widget_info(|| {
                WidgetInfo::selected(
                    Role::Button,
                    true,
                    is_chosen,
                    format!("{what} {word} for {name}"),
                )
            });
            if response.gained_focus() {
                response.scroll_to_me(None);
            }
            let chip = Rect::from_x_y_ranges(place.x_range(), face);
            if is_chosen {
                painter.rect_filled(chip, radius::S, palette.accent);
            } else if response.hovered() {
                painter.rect_filled(chip, radius::S, palette.text.gamma_multiply(0.1));
            }
            let galley = text::line(painter, &word, sizes.code_font(), f32::INFINITY);
            text::put(
                painter,
                place.center(),
                Align2::CENTER_CENTER,
                galley,
                if is_chosen { palette.on_accent } else { palette.text },
            );
            let response = response
                .on_hover_cursor(CursorIcon::PointingHand)
                .on_hover_text(format!("{what} {word}: {hint}"));
            if response.clicked() && !is_chosen {
                clicked = Some(switch);
            }
        }
        left += space::XS;
    }
    clicked
}
