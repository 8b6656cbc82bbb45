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
    /// Shows a node's switches in place of the text about its `session`, unless they do not fit. In a
    /// `room` that is as high as two targets, they wrap.
    pub(in crate::gui::map) fn show_switches(
        &self,
        canvas: &mut Canvas<'_>,
        room: Rect,
        session: &str,
    ) -> bool {
        let target = canvas.look.sizes.target;
        let height = room.height().min(target);
        // The faces have a padding of their own, and a target is higher than a line.
        let first = pos2(room.left() - space::XS, room.top() - (target - height).min(space::XS));
        for is_short in [false, true] {
            let faces = self.faces(canvas, is_short, session);
            let mut next = first;
            let corners = faces.iter().map(|face| {
                let width = face.width(canvas.ui) + 2.0;
                if next.x + width > room.right() + space::S {
                    next = pos2(first.x, next.y + target);
                }
                next.x += width;
                next - vec2(width, 0.0)
            });
            let corners: Vec<_> = corners.collect();
            if faces.is_empty() || next.y - first.y + height > room.height() + 0.5 {
                continue;
            }
            for (face, corner) in faces.iter().zip(corners) {
                self.show_face(
                    canvas,
                    face,
                    corner,
                    room.top() + corner.y - first.y + height / 2.0,
                );
            }
            return true;
        }
        false
    }

    /// Shows a broker's switch at the right edge of `line`, and returns the room that is left.
    pub(super) fn show_disk_switch(&self, canvas: &mut Canvas<'_>, line: Rect) -> Rect {
        let Some(face) = self.faces(canvas, false, "").pop() else { return line };
        let left = line.right() + space::XS - face.width(canvas.ui);
        self.show_face(canvas, &face, pos2(left, line.top()), line.center().y);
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

    /// The text of the switch is at the height `middle`.
    fn show_face(
        &self,
        canvas: &mut Canvas<'_>,
        face: &SwitchFace<'_>,
        corner: egui::Pos2,
        middle: f32,
    ) {
        let rect = Rect::from_min_size(corner, vec2(face.width(canvas.ui), face.sizes.target));
        if let Some(new) = face.show_at(canvas.ui, canvas.id(&self.part), rect, middle) {
            canvas.request = Some(Request::SwitchNode(self.id.clone(), new));
        }
        if canvas.ui.clip_rect().contains(rect.center()) {
            canvas.with_switches.insert(self.id.clone());
        }
    }
}
