//! Paints one rule on the card of its bridge. As far as there is room, the row has switches for the
//! direction and the QoS, an arrow, and the meaning of the rule in words.

use egui::{Id, Rect, Vec2};
use lucide_icons::Icon;
use twinboard_messaging::mqtt::{BridgeRule, Direction};

use super::canvas::{Canvas, take_top};
use super::look::{Detail, Look};
use crate::gui::style::text;
use crate::gui::style::tokens::space;
use crate::gui::texts::part_text;
use crate::gui::widgets::controls;
use crate::gui::widgets::rule_switch::{self, Switch};

/// On a large card, the switches stand beside the topic if all of it fits there, or this many letters.
const LETTERS_IF_LARGE: usize = 28;
/// The same limit for a compact card.
const LETTERS_IF_COMPACT: usize = 13;

/// A rule, and what the card knows of its bridge.
pub(super) struct ShownRule<'a> {
    pub rule: &'a BridgeRule,
    /// The titles of the board that has the bridge, and of the other one.
    pub ends: [&'a str; 2],
    /// From the first of these boards to the other one. Without it, the card does not tell where messages go.
    pub direction: Option<Vec2>,
    /// Whether packets can pass the bridge now.
    pub works: bool,
}

impl ShownRule<'_> {
    /// Shows the rule on the narrow card of the upright diagram: its topic, and below it the rest.
    pub(super) fn show_narrow(&self, canvas: &Canvas<'_>, id: Id, mut room: Rect) {
        let Canvas { ui, look, palette, .. } = *canvas;
        let Self { rule, direction, .. } = *self;
        let gap = take_top(&mut room, space::S);
        ui.painter().hline(gap.x_range(), gap.center().y, (1.0, palette.edge));
        controls::name_painted(ui, id, room, &rule.to_string()).on_hover_text(rule.to_string());
        let (topic, rest) = room.split_top_bottom_at_fraction(0.5);
        canvas.text(topic, &[rule.pattern()], look.sizes.small_font(), palette.text);
        let colour = if self.works { palette.accent } else { palette.weak };
        let rest = direction.map_or(rest, |way| canvas.icon(rest, arrow(rule, way), colour));
        let words = format!("{}, {}", rule.direction(), rule.qos());
        canvas.text(rest, &[words], look.sizes.small_font(), palette.text);
    }
}

/// The height of [`ShownRule::show_narrow`].
pub(super) fn narrow_height(look: Look) -> f32 {
    space::S + 2.0 * (look.sizes.line() - 2.0)
}

/// How the rules of one card are laid out.
#[derive(Debug, Clone, Copy)]
pub(super) struct RuleRow {
    look: Look,
    /// `None` if the rules cannot be changed, or if the card has no room for switches.
    switches: Option<Switches>,
}

/// Where the switches stand, seen from the topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Switches {
    Beside,
    Below,
}

impl RuleRow {
    /// Chooses the layout for a card of this width. `rules` are those that the user can change.
    pub(super) fn new(look: Look, width: f32, rules: &[BridgeRule]) -> Self {
        let longest = rules
            .iter()
            .map(|rule| "topic ".len() + rule.pattern().chars().count())
            .max()
            .unwrap_or(0);
        let letters = longest.min(if look.detail >= Detail::Brief {
            LETTERS_IF_LARGE
        } else {
            LETTERS_IF_COMPACT
        });
        let fits =
            width >= rule_switch::width(look.sizes) + look.sizes.code_width(letters) + space::XS;
        let switches = if fits { Switches::Beside } else { Switches::Below };
        // A phone needs the room for the displays. Its switches are in the inspector.
        let is_crowded = look.sizes.is_touch() && look.detail < Detail::Brief;
        let has_room = width >= rule_switch::width(look.sizes) && !is_crowded;
        let has_switches = !rules.is_empty() && has_room;
        Self { look, switches: if has_switches { Some(switches) } else { None } }
    }

    pub(super) fn height(self) -> f32 {
        let sizes = self.look.sizes;
        let line = match self.switches {
            None => sizes.line(),
            Some(Switches::Beside) => sizes.target + 2.0,
            Some(Switches::Below) => sizes.line() + sizes.target + 2.0,
        };
        line + if self.look.detail == Detail::Full { sizes.line() + space::S } else { 0.0 }
    }

    /// Shows a rule in `room`. Returns the switch that was clicked.
    pub(super) fn show(
        self,
        canvas: &Canvas<'_>,
        id: Id,
        shown: &ShownRule<'_>,
        mut room: Rect,
    ) -> Option<Switch> {
        let sizes = self.look.sizes;
        let palette = canvas.palette;
        let rule = shown.rule;
        let colour = if shown.works { palette.accent } else { palette.weak };
        let with_arrow =
            |room| shown.direction.map_or(room, |way| canvas.icon(room, arrow(rule, way), colour));
        let is_full = self.look.detail == Detail::Full;
        if is_full {
            let gap = take_top(&mut room, space::S);
            canvas.ui.painter().hline(gap.x_range(), gap.center().y, (1.0, palette.edge));
        }
        let is_beside = self.switches == Some(Switches::Beside);
        let mut line =
            take_top(&mut room, if is_beside { sizes.target + 2.0 } else { sizes.line() });
        let switches = self.switches.map(|place| match place {
            Switches::Below => take_top(&mut room, sizes.target + 2.0),
            Switches::Beside => {
                let place = line.with_min_x(line.right() - rule_switch::width(sizes));
                line.max.x = place.left() - space::XS;
                place
            }
        });
        let whole = rule.to_string();
        // The topic before and after the bridge. They differ if the rule has a prefix.
        let topic = part_text::topics(rule);
        // Switches beside the text show the direction and the QoS, so the text leaves these out.
        let short = match (is_beside, rule.has_prefix()) {
            (false, _) => whole.trim_start_matches("topic ").to_owned(),
            (true, true) if !is_full => topic.join(" as "),
            (true, _) => rule.pattern().to_owned(),
        };
        let texts = [format!("topic {short}"), short];
        let has_arrow = !is_full && line.width() >= sizes.code_width(texts[1].chars().count() + 3);
        controls::name_painted(canvas.ui, id, line, &whole);
        canvas.text(
            if has_arrow { with_arrow(line) } else { line },
            &texts,
            sizes.code_font(),
            palette.text,
        );
        if is_full && shown.direction.is_some() {
            let way = text::capitalized(&part_text::way(rule.direction(), shown.ends));
            let renamed = format!("{} becomes {}", topic[0], topic[1]);
            let texts = if rule.has_prefix() {
                [format!("{way}: {renamed}"), renamed, format!("As {}", topic[1])]
            } else {
                let guarantee = part_text::guarantee(rule.qos());
                [format!("{way}, {guarantee}"), way, guarantee.to_owned()]
            };
            canvas.remark(with_arrow(room), &texts, palette.weak);
        }
        let name = format!("{} on the map", rule.pattern());
        let switches = switches?.shrink2(egui::vec2(0.0, 1.0));
        rule_switch::show(canvas.ui, id, switches, sizes, rule, shown.ends, &name)
    }
}

/// The arrow of a rule, if `way` leads from the broker that has the bridge to the remote one.
fn arrow(rule: &BridgeRule, way: Vec2) -> Icon {
    let way = if rule.goes(Direction::Out) { way } else { -way };
    let is_horizontal = way.x.abs() > 1.0;
    let is_both = rule.direction() == Direction::Both;
    match (is_horizontal, is_both) {
        (true, true) => Icon::ArrowLeftRight,
        (false, true) => Icon::ArrowUpDown,
        (true, false) if way.x > 0.0 => Icon::ArrowRight,
        (true, false) => Icon::ArrowLeft,
        (false, false) if way.y > 0.0 => Icon::ArrowDown,
        (false, false) => Icon::ArrowUp,
    }
}
