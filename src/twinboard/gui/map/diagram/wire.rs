//! The connection between a program and its broker in the diagram. It is one wire, which a click
//! selects, with an arrow for each use: publishing, subscribing, and restoring its own states.

use std::sync::Arc;

use egui::text::LayoutJob;
use egui::{Align, Color32, Galley, Rect, Sense, Stroke, StrokeKind, TextFormat, Ui, pos2, vec2};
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
use crate::gui::style::tokens::{radius, space};
use crate::gui::widgets::symbol;

/// An arrow with more topics than this names the first ones, and counts the others.
const MAX_TOPICS: usize = 3;
/// The height of an arrow below its topics, with the distance to the next ones; in points.
const ARROW_HEIGHT: f32 = 9.0;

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
    /// Of its line, counted from the top of the first arrow's topics.
    y: f32,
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

    /// The arrows in a lane of this width, and their height in all.
    fn arrows(&self, ui: &Ui, look: Look, width: f32) -> (Vec<Arrow>, f32) {
        let mut height = 0.0;
        let arrows = self.uses.iter().map(|(purpose, topics)| {
            let mut lines = topics.clone();
            if lines.len() > MAX_TOPICS {
                lines.truncate(MAX_TOPICS - 1);
                lines.push(counted(topics.len() - lines.len(), "more topic"));
            }
            if *purpose == Use::Restore {
                lines.insert(0, "restores from".to_owned());
            }
            let format = TextFormat::simple(look.sizes.small_font(), Color32::PLACEHOLDER);
            let mut job = LayoutJob::single_section(lines.join("\n"), format);
            job.halign = Align::Center;
            job.wrap.max_width = width - space::S;
            let topics = ui.painter().layout_job(job);
            let y = height + topics.size().y + ARROW_HEIGHT / 2.0;
            height = y + ARROW_HEIGHT / 2.0;
            Arrow { purpose: *purpose, topics, y }
        });
        (arrows.collect(), height)
    }

    pub(super) fn height(&self, ui: &Ui, look: Look, width: f32) -> f32 {
        self.arrows(ui, look, width).1 + 2.0 * space::S
    }

    /// Packets move along the first arrow of their direction.
    pub(super) fn route(&self, ui: &Ui, look: Look, lane: Rect, is_broker_left: bool) -> Route {
        let (arrows, height) = self.arrows(ui, look, lane.width());
        let points = |to_broker: bool| {
            let mut fitting = arrows.iter().filter(|it| (it.purpose == Use::Publish) == to_broker);
            let arrow = fitting.next().or(arrows.first());
            let y = lane.center().y + arrow.map_or(0.0, |arrow| arrow.y - height / 2.0);
            let [program, broker] = ends(lane, is_broker_left);
            vec![pos2(program, y), pos2(broker, y)]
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
        let (arrows, height) = self.arrows(ui, look, lane.width());
        let [program, broker] = ends(lane, is_broker_left);
        // A client from outside has no cable of its own, and its topics are in its details.
        if !matches!(node.part, Selection::Node(_)) {
            painter.hline(lane.x_range(), lane.center().y, (1.5, palette.weak));
            return;
        }
        let band = Rect::from_center_size(
            lane.center(),
            vec2(lane.width(), height.max(space::L) + space::S),
        );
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
            painter.hline(lane.x_range(), lane.center().y, (1.5, colour));
        }
        for Arrow { purpose, topics, y } in arrows {
            let y = lane.center().y - height / 2.0 + y;
            let top = y - ARROW_HEIGHT / 2.0 - topics.size().y;
            let is_restore = purpose == Use::Restore;
            let text_colour = if is_restore { palette.weak } else { palette.text };
            painter.galley(pos2(lane.center().x, top), topics, text_colour);
            let (from, to) =
                if purpose == Use::Publish { (program, broker) } else { (broker, program) };
            let stroke = Stroke::new(if is_restore { 1.5 } else { 2.0 }, colour);
            symbol::arrow(painter, pos2(from, y), pos2(to, y), stroke, is_restore || self.is_cut);
        }
    }
}

/// The edge of the lane at the program, and that at the broker.
fn ends(lane: Rect, is_broker_left: bool) -> [f32; 2] {
    if is_broker_left { [lane.right(), lane.left()] } else { [lane.left(), lane.right()] }
}
