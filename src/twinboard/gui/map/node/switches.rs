//! Places the switches on the card of a node: those of a program in the line of its session, and
//! *Disk* beside a broker's chips. They need no more height than these lines have.

use egui::{Rect, pos2, vec2};
use twinboard_configuration::conf::node_switch::NodeSwitch;

use super::NodeCard;
use crate::gui::map::Request;
use crate::gui::map::canvas::Canvas;
use crate::gui::style::tokens::space;
use crate::gui::widgets::node_switch::SwitchFace;

impl NodeCard {
    /// Shows a program's switches in place of the text about its `session`, unless they do not fit.
    pub(in crate::gui::map) fn show_switches(
        &self,
        canvas: &mut Canvas<'_>,
        line: Rect,
        session: &str,
    ) -> bool {
        // The faces have a padding of their own.
        let room = line.with_min_x(line.left() - space::XS).with_max_x(line.right() + space::S);
        for is_short in [false, true] {
            let faces = self.faces(canvas, is_short, session);
            let width: f32 = faces.iter().map(|face| face.width(canvas.ui) + 2.0).sum();
            if faces.is_empty() || width > room.width() {
                continue;
            }
            let mut corner = pos2(room.left(), line.top() - space::XS);
            for face in faces {
                corner.x += self.show_face(canvas, &face, corner, line) + 2.0;
            }
            return true;
        }
        false
    }

    /// Shows a broker's switch at the right edge of `line`, and returns the room that is left.
    pub(super) fn show_disk_switch(&self, canvas: &mut Canvas<'_>, line: Rect) -> Rect {
        let Some(face) = self.faces(canvas, false, "").pop() else { return line };
        let left = line.right() + space::XS - face.width(canvas.ui);
        self.show_face(canvas, &face, pos2(left, line.top()), line);
        line.with_max_x(left)
    }

    fn faces<'a>(
        &'a self,
        canvas: &Canvas<'_>,
        is_short: bool,
        subscriptions: &'a str,
    ) -> Vec<SwitchFace<'a>> {
        if !self.has_switches || !canvas.look.has_switches() {
            return Vec::new();
        }
        let sizes = canvas.look.sizes;
        let switches = canvas.edited.find(&self.id).into_iter().flat_map(NodeSwitch::all_of);
        switches
            .map(|switch| SwitchFace { switch, node: &self.name, sizes, is_short, subscriptions })
            .collect()
    }

    /// Returns its width.
    fn show_face(
        &self,
        canvas: &mut Canvas<'_>,
        face: &SwitchFace<'_>,
        corner: egui::Pos2,
        line: Rect,
    ) -> f32 {
        let rect = Rect::from_min_size(corner, vec2(face.width(canvas.ui), face.sizes.target));
        if let Some(new) = face.show_at(canvas.ui, canvas.id(&self.part), rect, line.center().y) {
            canvas.request = Some(Request::SwitchNode(self.id.clone(), new));
        }
        if canvas.ui.clip_rect().contains(rect.center()) {
            canvas.with_switches.insert(self.id.clone());
        }
        rect.width()
    }
}
