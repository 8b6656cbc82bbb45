//! The connection between a program and its broker in the diagram. It is one wire, which a click
//! selects, with an arrow for each use: publishing, subscribing, and restoring its own states.

use std::sync::Arc;

use egui::text::LayoutJob;
use egui::{
    Align, Color32, Galley, Pos2, Rect, Sense, Stroke, StrokeKind, TextFormat, Ui, Vec2, pos2, vec2,
};
use twinboard_configuration::system::CableName;
use twinboard_execution::world::snapshot::ProgramView;
use twinboard_messaging::program::fence::is_fence;
use twinboard_messaging::program::sensors::SensorTopic;
use twinboard_messaging::text::{counted, joined, visible};

use crate::gui::map::Selection;
use crate::gui::map::canvas::Canvas;
use crate::gui::map::look::Look;
use crate::gui::map::node::NodeCard;
use crate::gui::map::routes::Route;
use crate::gui::style::text::times;
use crate::gui::style::tokens::{radius, space};
use crate::gui::widgets::symbol;

/// An arrow with more topics than this names the first ones, and counts the others.
const MAX_TOPICS: usize = 3;
/// The height of an arrow below its topics, with the distance to the next ones; in points.
const ARROW_HEIGHT: f32 = 9.0;
/// The width of an upright arrow, which has its topics at its right; in points.
const ARROW_WIDTH: f32 = 9.0;
/// The least width of such an arrow with its topics, in points.
const MIN_UPRIGHT_WIDTH: f32 = 69.0;

/// What the diagram shows of a program's connection.
#[derive(Debug, Default)]
pub(in crate::gui::map) struct Wire {
    /// Only the uses that have topics.
    uses: Vec<(Use, Vec<String>)>,
    is_cut: bool,
    is_connected: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Use {
    Subscribe,
    Publish,
    /// A subscription from which the program takes only the states with which it starts.
    Restore,
}

/// An arrow with its place in the lane.
struct Arrow {
    purpose: Use,
    topics: Arc<Galley>,
    topics_at: Pos2,
    /// Its end at the program, and that at the broker.
    ends: [Pos2; 2],
}

impl Wire {
    pub(in crate::gui::map) fn of(program: &ProgramView, is_cut: bool) -> Self {
        let setup = &program.setup;
        let only_restores = |topic: &SensorTopic| {
            let mut places = topic.keys.iter().filter_map(|(_, place)| *place);
            topic.publish || places.all(|place| setup.sensors[place].is_own())
        };
        let filters = setup.facts.subscribes.iter().map(|(filter, _)| filter.as_str());
        let (restored, subscribed): (Vec<_>, Vec<_>) =
            filters.filter(|filter| !is_fence(filter)).partition(|filter| {
                setup
                    .sensor_topics
                    .iter()
                    .any(|it| it.topic.as_str() == *filter && only_restores(it))
            });
        let published = setup.facts.publishes.iter().map(|(topic, _)| topic.as_str()).collect();
        let uses =
            [(Use::Subscribe, subscribed), (Use::Publish, published), (Use::Restore, restored)];
        let uses = uses.into_iter().filter(|(_, topics)| !topics.is_empty());
        Self {
            uses: uses
                .map(|(purpose, all)| (purpose, all.into_iter().map(visible).collect()))
                .collect(),
            is_cut,
            is_connected: program.is_online(),
        }
    }

    /// "publishes sensors/card1; restores from sensors/all".
    fn description(&self) -> String {
        let uses = self.uses.iter().map(|(purpose, topics)| {
            let verb = match purpose {
                Use::Subscribe => "subscribes to",
                Use::Publish => "publishes",
                Use::Restore => "restores from",
            };
            format!("{verb} {}", joined(topics, "and"))
        });
        let uses: Vec<_> = uses.collect();
        if uses.is_empty() { "its topics are not known".to_owned() } else { uses.join("; ") }
    }

    /// The topics of each arrow, in a lane of this width.
    fn labels(&self, ui: &Ui, look: Look, mut width: f32) -> Vec<Arc<Galley>> {
        let labels = self.uses.iter().enumerate().map(|(index, (purpose, topics))| {
            let mut lines = topics.clone();
            if lines.len() > MAX_TOPICS {
                lines.truncate(MAX_TOPICS - 1);
                lines.push(counted(topics.len() - lines.len(), "more topic"));
            }
            if *purpose == Use::Restore {
                let is_crowded = look.is_upright() && width < MIN_UPRIGHT_WIDTH + 2.0 * ARROW_WIDTH;
                lines
                    .insert(0, if is_crowded { "starts from" } else { "restores from" }.to_owned());
            }
            let format = TextFormat::simple(look.sizes.small_font(), Color32::PLACEHOLDER);
            let mut job = LayoutJob::single_section(lines.join("\n"), format);
            if !look.is_upright() {
                job.halign = Align::Center;
                job.wrap.max_width = width - space::S;
                return ui.painter().layout_job(job);
            }
            let for_later_ones = times(self.uses.len() - 1 - index) * MIN_UPRIGHT_WIDTH;
            job.wrap.max_width = width + space::XS - for_later_ones - ARROW_WIDTH;
            let label = ui.painter().layout_job(job);
            width -= ARROW_WIDTH + label.size().x;
            label
        });
        labels.collect()
    }

    /// The height that a lane of this width needs.
    pub(super) fn height(&self, ui: &Ui, look: Look, width: f32) -> f32 {
        let heights = self.labels(ui, look, width).into_iter().map(|label| label.size().y);
        if look.is_upright() {
            return heights.fold(space::XL, f32::max) + 2.0;
        }
        heights.map(|height| height + ARROW_HEIGHT).sum::<f32>() + 2.0 * space::S
    }

    /// The arrows in the middle of a lane: one below the other, or side by side if they are upright.
    fn arrows(&self, ui: &Ui, look: Look, lane: Rect, is_broker_left: bool) -> Vec<Arrow> {
        let labels = self.labels(ui, look, lane.width());
        let size = |label: &Galley| label.size() + vec2(ARROW_WIDTH, ARROW_HEIGHT);
        let all = labels.iter().fold(Vec2::ZERO, |sum, label| sum + size(label));
        let gap = ((lane.width() - all.x) / times(labels.len() + 1)).max(0.0);
        let mut next = pos2(lane.left() + gap, lane.center().y - all.y / 2.0);
        let arrows = self.uses.iter().zip(labels).map(|((purpose, _), topics)| {
            let start = next;
            next += size(&topics) + vec2(gap, 0.0);
            let (topics_at, through) = if look.is_upright() {
                let top = lane.center().y - topics.size().y / 2.0;
                (pos2(start.x + ARROW_WIDTH, top), pos2(start.x + ARROW_WIDTH / 2.0, top))
            } else {
                (pos2(lane.center().x, start.y), pos2(start.x, next.y - ARROW_HEIGHT / 2.0))
            };
            let ends = ends(look, lane, through, is_broker_left);
            Arrow { purpose: *purpose, topics, topics_at, ends }
        });
        arrows.collect()
    }

    /// Packets move along the first arrow of their direction.
    pub(super) fn route(&self, ui: &Ui, look: Look, lane: Rect, is_broker_left: bool) -> Route {
        let arrows = self.arrows(ui, look, lane, is_broker_left);
        let points = |to_broker: bool| {
            let mut fitting = arrows.iter().filter(|it| (it.purpose == Use::Publish) == to_broker);
            let arrow = fitting.next().or(arrows.first());
            arrow.map_or(ends(look, lane, lane.center(), is_broker_left), |it| it.ends).to_vec()
        };
        Route::of(points(true)).with_way_back(points(false))
    }

    pub(super) fn show(
        &self,
        canvas: &mut Canvas<'_>,
        node: &NodeCard,
        lane: Rect,
        is_broker_left: bool,
    ) {
        let Canvas { ui, look, palette, .. } = *canvas;
        let painter = ui.painter();
        let arrows = self.arrows(ui, look, lane, is_broker_left);
        let plain_line = ends(look, lane, lane.center(), is_broker_left);
        // A client from outside has no cable of its own, and its topics are in its details.
        if !matches!(node.part, Selection::Node(_)) {
            painter.line_segment(plain_line, (1.5, palette.weak));
            return;
        }
        let needed = (self.height(ui, look, lane.width()) - space::S).max(space::L + space::S);
        let height = if look.is_upright() { lane.height() } else { needed };
        let band = Rect::from_center_size(lane.center(), vec2(lane.width(), height));
        let part = Selection::Cable(CableName::new(node.id.as_str()));
        let name = format!("the connection of {}", node.name);
        let description = self.description();
        let response = canvas.select(&part, band, Sense::click(), &name, &description);
        let strength = if response.hovered() { 1.0 } else { 0.5 };
        painter.rect_filled(band, 0.0, palette.board.lerp_to_gamma(palette.card, strength));
        if canvas.selected.as_ref() == Some(&part) {
            painter.rect_stroke(band, radius::S, (2.0, palette.accent), StrokeKind::Inside);
        }
        response
            .on_hover_text(format!("{} {description}. Click to cut or mend its cable.", node.name));
        let colour = match (self.is_cut, self.is_connected) {
            (true, _) => palette.bad,
            (false, true) => palette.accent,
            (false, false) => palette.field_edge,
        };
        if arrows.is_empty() {
            painter.line_segment(plain_line, (1.5, colour));
        }
        for Arrow { purpose, topics, topics_at, ends: [program, broker] } in arrows {
            let is_restore = purpose == Use::Restore;
            let text_colour = if is_restore { palette.weak } else { palette.text };
            painter.galley(topics_at, topics, text_colour);
            let (from, to) =
                if purpose == Use::Publish { (program, broker) } else { (broker, program) };
            let stroke = Stroke::new(if is_restore { 1.5 } else { 2.0 }, colour);
            symbol::arrow(painter, from, to, stroke, is_restore || self.is_cut);
        }
    }
}

/// The ends of the line across the lane that passes `through` a point: at the program, and at the broker.
fn ends(look: Look, lane: Rect, through: Pos2, is_broker_left: bool) -> [Pos2; 2] {
    if look.is_upright() {
        return [lane.top(), lane.bottom()].map(|y| pos2(through.x, y));
    }
    let edges =
        if is_broker_left { [lane.right(), lane.left()] } else { [lane.left(), lane.right()] };
    edges.map(|x| pos2(x, through.y))
}
