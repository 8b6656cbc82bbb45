//! Shows the switches *QoS*, *Retain*, *Persistent session* and *Disk*, on the map and in the
//! inspector. A click only returns the new value, which the editor applies.

use egui::{Align2, CursorIcon, FontId, Id, Rect, Role, Sense, Ui, WidgetInfo, pos2, vec2};
use lucide_icons::Icon;
use twinboard_configuration::conf::node_switch::NodeSwitch;
use twinboard_messaging::mqtt::QoS;

use super::button::{self, Button};
use crate::gui::style::text;
use crate::gui::style::theme;
use crate::gui::style::tokens::{Sizes, radius, space};
use crate::gui::texts::part_text;

/// "QoS 1", "Retain".
pub(crate) fn label(switch: NodeSwitch) -> String {
    match switch {
        NodeSwitch::Qos(qos) => qos.to_string(),
        NodeSwitch::Retain(_) => "Retain".to_owned(),
        NodeSwitch::PersistentSession(_) => "Persistent session".to_owned(),
        NodeSwitch::Disk(_) => "Disk".to_owned(),
    }
}

fn hint(switch: NodeSwitch) -> &'static str {
    match switch {
        NodeSwitch::Qos(_) => {
            "qos in scenario.toml: the QoS with which it publishes and subscribes. A message with \
             QoS 0 is not acknowledged, and a broker need not queue it."
        }
        NodeSwitch::Retain(_) => {
            "retain in scenario.toml: the broker keeps its last message for each new subscription. \
             That restores the states after a restart."
        }
        NodeSwitch::PersistentSession(_) => {
            "clean_session = false in scenario.toml: while it is away, the broker keeps its \
             subscriptions and queues each message for it."
        }
        NodeSwitch::Disk(_) => {
            "persistence in its config file: retained messages, sessions and queues survive a \
             restart of the broker."
        }
    }
}

/// One switch of a node.
pub(crate) struct SwitchFace<'a> {
    pub switch: NodeSwitch,
    /// The node's name, for the accessible name.
    pub node: &'a str,
    pub sizes: Sizes,
    /// Whether a narrow card calls the session's switch "Session".
    pub is_short: bool,
    /// A further sentence for the tooltip of the session's switch.
    pub subscriptions: &'a str,
}

impl SwitchFace<'_> {
    fn words(&self) -> String {
        match self.switch {
            NodeSwitch::PersistentSession(_) if self.is_short => "Session".to_owned(),
            switch => label(switch),
        }
    }

    pub(crate) fn width(&self, ui: &Ui) -> f32 {
        let words = text::line(ui.painter(), &self.words(), self.sizes.small_font(), f32::INFINITY);
        (words.size().x + self.sizes.text + 3.0 * space::XS).ceil().max(self.sizes.target)
    }

    pub(crate) fn show(&self, ui: &mut Ui) -> Option<NodeSwitch> {
        let (_, rect) = ui.allocate_space(vec2(self.width(ui), self.sizes.target));
        self.show_at(ui, ui.scope_id(), rect, rect.center().y)
    }

    /// `rect` can be clicked, and the text is at the height `middle`. `node` is the id of its owner.
    pub(crate) fn show_at(&self, ui: &Ui, node: Id, rect: Rect, middle: f32) -> Option<NodeSwitch> {
        let switch = self.switch;
        let response =
            ui.interact(rect, node.with(std::mem::discriminant(&switch)), Sense::click());
        response.widget_info(|| {
            let name = format!("{} of {}", label(switch), self.node);
            match switch {
                NodeSwitch::Qos(_) => WidgetInfo::labeled(Role::Button, true, name),
                _ => WidgetInfo::selected(Role::CheckBox, true, switch.is_on(), name),
            }
        });
        if response.gained_focus() {
            response.scroll_to_me(None);
        }
        let face = Rect::from_center_size(
            pos2(rect.center().x, middle),
            vec2(rect.width(), self.sizes.line()),
        );
        self.paint(ui, face, response.hovered());
        let response = response.on_hover_cursor(CursorIcon::PointingHand).on_hover_ui(|ui| {
            ui.label(hint(switch));
            if matches!(switch, NodeSwitch::PersistentSession(_)) && !self.subscriptions.is_empty()
            {
                ui.label(self.subscriptions);
            }
        });
        let opposite = match switch {
            NodeSwitch::Qos(qos) => {
                return button::menu(&response, 200.0, |ui| choose_qos(ui, qos))?;
            }
            NodeSwitch::Retain(is_on) => NodeSwitch::Retain(!is_on),
            NodeSwitch::PersistentSession(is_on) => NodeSwitch::PersistentSession(!is_on),
            NodeSwitch::Disk(is_on) => NodeSwitch::Disk(!is_on),
        };
        response.clicked().then_some(opposite)
    }

    /// A switch that is off is yellow, so that nobody forgets it.
    fn paint(&self, ui: &Ui, face: Rect, is_hovered: bool) {
        let palette = theme::palette(ui);
        let painter = ui.painter();
        let is_on = self.switch.is_on();
        if !is_on {
            painter.rect_filled(face, radius::S, palette.warn_fill);
        }
        if is_hovered {
            painter.rect_filled(face, radius::S, palette.text.gamma_multiply(0.1));
        }
        let (colour, icon_colour) =
            if is_on { (palette.text, palette.accent) } else { (palette.warn, palette.warn) };
        let inner = face.shrink2(vec2(space::XS, 0.0));
        let size = self.sizes.text;
        let (icon, icon_left, text_left) = match self.switch {
            NodeSwitch::Qos(_) => (Icon::ChevronDown, inner.right() - size, inner.left()),
            _ => (
                if is_on { Icon::SquareCheck } else { Icon::Square },
                inner.left(),
                inner.left() + size + space::XS,
            ),
        };
        let middle = face.center().y;
        let font = FontId { size, ..self.sizes.icon_font() };
        text::icon(painter, pos2(icon_left + size / 2.0, middle), icon, font, icon_colour);
        let words = text::line(painter, &self.words(), self.sizes.small_font(), f32::INFINITY);
        text::put(painter, pos2(text_left, middle), Align2::LEFT_CENTER, words, colour);
    }
}

fn choose_qos(ui: &mut Ui, present: QoS) -> Option<NodeSwitch> {
    let mut chosen = None;
    for qos in [QoS::AtMostOnce, QoS::AtLeastOnce, QoS::ExactlyOnce] {
        if Button::item(format!("{qos}: {}", part_text::guarantee(qos))).clicked(ui) {
            chosen = (qos != present).then_some(NodeSwitch::Qos(qos));
            ui.close();
        }
    }
    chosen
}
