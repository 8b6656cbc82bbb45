//! Finds faults in the layout of a window's last frame, such as texts that overlap or are too
//! small, and targets (things to click) that are too small or outside the window. It reads the
//! shapes that egui has painted, and the places of the widgets.

use std::collections::HashMap;

use egui::accesskit::Role;
use egui::epaint::{ClippedShape, TextShape};
use egui::{FontFamily, Order, Rect, Shape, vec2};
use egui_kittest::Harness;
use egui_kittest::kittest::{NodeT, Queryable};

use crate::gui::fixtures;

/// The least size of a text and of a target, in points.
#[derive(Debug, Clone, Copy)]
pub(super) struct Limits {
    text: f32,
    target: f32,
}

pub(super) const MOUSE: Limits = Limits { text: 11.0, target: 24.0 };
pub(super) const FINGER: Limits = Limits { text: 12.0, target: 44.0 };

/// Describes each fault of the last frame. The list is empty if the layout is fine.
pub(super) fn faults<State>(harness: &Harness<'_, State>, limits: Limits) -> Vec<String> {
    let mut painting = Painting {
        window: harness.ctx.content_rect(),
        limits,
        boxes: Vec::new(),
        texts: Vec::new(),
        faults: Vec::new(),
    };
    for ClippedShape { clip_rect, shape, .. } in &harness.output().shapes {
        painting.add(shape, *clip_rect);
    }
    assert!(!painting.texts.is_empty(), "a window has text");
    [painting.faults, target_faults(harness, limits)].concat()
}

/// Follows the shapes of a frame in the order in which they are painted, and collects the faults of its texts.
struct Painting<'a> {
    window: Rect,
    limits: Limits,
    /// The filled rectangles so far, each with its visible part.
    boxes: Vec<(Rect, Rect)>,
    /// The visible parts of the texts so far.
    texts: Vec<(Rect, &'a str)>,
    faults: Vec<String>,
}

impl<'a> Painting<'a> {
    fn add(&mut self, shape: &'a Shape, clip: Rect) {
        match shape {
            Shape::Vec(shapes) => shapes.iter().for_each(|shape| self.add(shape, clip)),
            // A shadow: a dialog or a menu may lie over all that came before.
            Shape::Rect(shape) if shape.blur_width > 0.0 => self.texts.clear(),
            Shape::Rect(shape) if shape.fill.is_opaque() => {
                self.cover(shape.rect.intersect(clip));
                self.boxes.push((shape.rect, shape.rect.intersect(clip)));
            }
            Shape::Circle(dot) if dot.fill.is_opaque() => {
                self.cover(dot.visual_bounding_rect().intersect(clip));
            }
            Shape::Text(text) if !text.galley.text().trim().is_empty() => self.add_text(text, clip),
            _ => {}
        }
    }

    /// Notes a fault for each earlier text that an opaque shape in `rect` hides.
    fn cover(&mut self, rect: Rect) {
        let covered = self.texts.iter().filter(|(text, _)| text.intersect(rect).is_positive());
        self.faults.extend(covered.map(|(_, words)| format!("{words:?} is covered")));
    }

    fn add_text(&mut self, text: &'a TextShape, clip: Rect) {
        let words = text.galley.text();
        let sections = &text.galley.job.sections;
        // A paragraph that begins in the middle of a line is not a rectangle.
        for row in &text.galley.rows {
            let rect = row
                .visuals
                .mesh_bounds
                .translate(text.pos.to_vec2() + row.pos.to_vec2())
                .shrink(1.0);
            // What is above or below can be reached by scrolling, and so can the end of a line of code.
            let visible = rect.intersect(clip);
            if !visible.is_positive() {
                continue;
            }
            let is_code = sections
                .iter()
                .all(|section| section.format.font_id.family == FontFamily::Monospace);
            // A text must stay inside the topmost box behind it, or else inside the window.
            let place =
                self.boxes.iter().rev().find(|(_, shown)| shown.intersect(visible).is_positive());
            let place = place.map_or(self.window, |(place, _)| place.intersect(self.window));
            let other = self.texts.iter().find(|(other, _)| other.intersect(visible).is_positive());
            let fault =
                if sections.iter().any(|section| section.format.font_id.size < self.limits.text) {
                    Some("is too small".to_owned())
                } else if text.galley.elided || visible.width() < rect.width() && !is_code {
                    Some("is cut off".to_owned())
                } else if !place.contains_rect(visible) {
                    Some("leaves its place".to_owned())
                } else {
                    other.map(|(_, other)| format!("lies over {other:?}"))
                };
            self.faults.extend(fault.map(|fault| format!("{words:?} {fault}")));
            self.texts.push((visible, words));
        }
    }
}

/// The things to click that are too small, that lie over each other, or that are outside of the window.
fn target_faults<State>(harness: &Harness<'_, State>, limits: Limits) -> Vec<String> {
    let nodes = harness.query_all_by(|node| {
        node.label().is_some() && !matches!(node.role(), Role::Label | Role::Window | Role::Dialog)
    });
    let nodes: HashMap<_, _> = nodes.map(|node| (node.accesskit_node().locate().0, node)).collect();
    let widgets: Vec<_> = harness.ctx.viewport(|viewport| {
        viewport.prev_pass.widgets.layers().flat_map(|(_, widgets)| widgets).copied().collect()
    });
    let mut faults = Vec::new();
    let mut earlier = Vec::<(egui::WidgetRect, String)>::new();
    for widget in widgets
        .into_iter()
        .filter(|widget| widget.sense.interactive() && widget.layer_id.order != Order::Tooltip)
    {
        let Some(node) = nodes.get(&widget.id.accesskit_id()).map(NodeT::accesskit_node) else {
            continue;
        };
        let name = node.label().unwrap_or_default();
        if widget.rect.size().min_elem() < limits.target - 0.5 {
            faults.push(format!("the target {name:?} is too small"));
        } else if !harness.ctx.content_rect().x_range().expand(0.5).contains(widget.rect.right()) {
            faults.push(format!("the target {name:?} is outside of the window"));
        }
        // The cards of the map have this role. Their buttons lie over them on purpose.
        if node.role() != Role::ListBoxOption {
            let covers = |other: &egui::WidgetRect| {
                other.layer_id == widget.layer_id
                    && other.interact_rect.shrink(0.5).intersect(widget.interact_rect).is_positive()
            };
            let others = earlier.iter().filter(|(other, _)| covers(other));
            faults.extend(
                others.map(|(_, other)| format!("the target {name:?} lies over {other:?}")),
            );
            earlier.push((widget, name));
        }
    }
    faults
}

#[test]
fn each_kind_of_fault_is_found() {
    let check = |show: fn(&mut egui::Ui), expected: &[&str]| {
        assert_eq!(faults(&fixtures::harness(vec2(80.0, 200.0)).build_ui(show), FINGER), expected);
    };
    check(|ui| drop(ui.label("fine")), &[]);
    check(
        |ui| drop(ui.add(egui::Label::new("temperatures").truncate())),
        &["\"temperatures\" is cut off"],
    );
    check(
        |ui| drop(ui.add(egui::Label::new("temperatures").extend())),
        &["\"temperatures\" is cut off"],
    );
    check(|ui| drop(ui.small("tiny")), &["\"tiny\" is too small"]);
    check(|ui| drop(ui.button("Go")), &["the target \"Go\" is too small"]);
    let twice = |ui: &mut egui::Ui| {
        let place = ui.label("one").rect;
        ui.put(place, egui::Label::new("two"));
        ui.painter().circle_filled(place.center(), 4.0, egui::Color32::RED);
    };
    check(twice, &["\"two\" lies over \"one\"", "\"one\" is covered", "\"two\" is covered"]);
}
