//! Measures and paints the lines of a [`NodeCard`], below its title and its sensors.
//!
//! The *strip* is a coloured bar for a subscriber of numbered messages: it shows which broker
//! delivered them, and which are missing or duplicates.

use egui::{Align2, Rect, Role as AccessRole, Sense, WidgetInfo, vec2};
use lucide_icons::Icon;
use twinboard_configuration::system::{CableName, Command, HostName, NodeName};
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::reading::recovery::is_start;

use super::canvas::Canvas;
use super::look::{Detail, Look};
use super::node::{NodeCard, RetainedTopic};
use super::traffic::Received;
use crate::gui::style::tokens::space;
use crate::gui::style::{text, theme};
use crate::gui::texts::event_text::{self, Level};
use crate::gui::widgets::button::Button;

/// One line of a card.
#[derive(Debug)]
pub(super) enum Line {
    /// What a program of the user executes, or the flags of a client of the console.
    Command(String),
    /// The numbers of a program, in ever fewer words.
    Numbers(Vec<String>, Level),
    /// The numbers of a test publisher, with the button *Publish*.
    Publisher(Vec<String>, Level),
    /// What a broker or a balancer does now, in ever fewer words.
    State(Vec<String>, Level),
    /// A few words, and small tinted labels, each with a long and a short text.
    Badges(String, Vec<([String; 2], Level)>),
    /// Badges for the settings of a node. A small card has them only if one is unusual.
    Settings(Vec<([String; 2], Level)>),
    /// The states that a broker retains on one topic.
    Retained(RetainedTopic),
    /// The numbers that have arrived.
    Strip(Vec<StripPart>),
    /// What a program received last; `None` before the first message. A click shows its path.
    Received(Option<Received>),
    /// Its session and its subscriptions, in ever fewer words. Switches take their place.
    Session(Vec<String>),
}

impl Line {
    /// The height of the line in points; zero if this look does not show it.
    pub(super) fn height(&self, look: Look) -> f32 {
        match self {
            Self::Received(_) if look.detail >= Detail::Brief && !look.sizes.is_touch() => {
                look.sizes.target
            }
            Self::Publisher(..) => look.sizes.target,
            Self::Numbers(..) if look.detail == Detail::Least => 0.0,
            Self::Settings(badges)
                if look.detail < Detail::Full
                    && badges.iter().all(|(_, level)| *level == Level::Normal) =>
            {
                0.0
            }
            Self::Numbers(..)
            | Self::Settings(_)
            | Self::Received(_)
            | Self::State(..)
            | Self::Badges(..)
            | Self::Retained(_)
            | Self::Strip(_) => look.sizes.line(),
            Self::Session(_) | Self::Command(_) if look.detail == Detail::Full => look.sizes.line(),
            Self::Session(_) if look.has_switches() => look.sizes.line(),
            Self::Session(_) | Self::Command(_) => 0.0,
        }
    }
}

/// A part of the strip: a run of numbers with the same fate.
#[derive(Debug)]
pub(super) struct StripPart {
    count: u64,
    kind: StripKind,
}

impl StripPart {
    /// Its label, in ever fewer words.
    pub(super) fn texts(&self) -> Vec<String> {
        match &self.kind {
            StripKind::From(_, title) => vec![format!("from {title}"), title.clone()],
            StripKind::Repeated => vec![format!("{} again", self.count)],
            StripKind::Missing => vec!["missing".to_owned()],
        }
    }
}

#[derive(Debug, PartialEq, Eq)]
enum StripKind {
    /// The index and the title of the board that has delivered them.
    From(usize, String),
    Repeated,
    Missing,
}

/// When a command has last started a program, or its board.
pub(super) fn last_start(snapshot: &Snapshot, program: &NodeName) -> Option<std::time::Duration> {
    let history = &snapshot.lab.history;
    let (board, _) = snapshot.program(program)?;
    let own = history
        .part(program.as_str())
        .iter()
        .rfind(|change| change.command().is_some_and(is_start));
    let power = history.part(board.name.as_str()).iter().rfind(|change| {
        matches!(change.command(), Some(twinboard_execution::trace::Event::Power { on: true, .. }))
    });
    own.into_iter().chain(power).map(|change| change.at).max()
}

/// The strip of the numbers that a program has received since its last start.
pub(super) fn strip(snapshot: &Snapshot, program: &NodeName) -> Vec<StripPart> {
    let history = &snapshot.lab.history;
    let Some(numbers) = history.numbers(program) else { return Vec::new() };
    let start = last_start(snapshot, program);
    let board = |name: Option<&HostName>| {
        let found = snapshot.hosts.iter().enumerate().find(|(_, host)| Some(&host.name) == name);
        found.map_or(StripKind::From(0, String::new()), |(index, host)| {
            StripKind::From(index, host.title.clone())
        })
    };
    let expects_all = snapshot.program(program).is_some_and(|(_, view)| !view.shares_messages());
    let mut parts: Vec<StripPart> = Vec::new();
    for batch in numbers.batches.iter().filter(|batch| start.is_none_or(|start| batch.to >= start))
    {
        let gap = if expects_all { numbers.gap_before(batch) } else { None };
        let gap = gap.map(|(count, _)| (count, StripKind::Missing));
        let kind = if batch.is_repeat { StripKind::Repeated } else { board(batch.broker.as_ref()) };
        for (count, kind) in gap.into_iter().chain([(batch.last - batch.first + 1, kind)]) {
            match parts.last_mut().filter(|last| last.kind == kind) {
                Some(last) => last.count += count,
                None => parts.push(StripPart { count, kind }),
            }
        }
    }
    parts
}

fn show_strip(canvas: &Canvas<'_>, room: Rect, parts: &[StripPart]) {
    let painter = canvas.ui.painter();
    let palette = canvas.palette;
    let weight = |part: &StripPart| text::times(usize::try_from(part.count).unwrap_or(usize::MAX));
    // Even a single number can be seen.
    let least = 2.0_f32.min(room.width() / text::times(parts.len().max(1)));
    let scale =
        (room.width() - least * text::times(parts.len())) / parts.iter().map(weight).sum::<f32>();
    let mut left = room.left();
    if parts.is_empty() {
        canvas.remark(room, &["No numbers yet"], palette.weak);
    }
    for part in parts {
        let rect = Rect::from_x_y_ranges(
            left..=left + least + scale * weight(part),
            room.y_range().shrink(1.0),
        );
        let texts = part.texts();
        let (fill, colour) = match &part.kind {
            StripKind::From(board, _) => (theme::machine_fill(palette, *board), palette.text),
            StripKind::Repeated => (palette.warn, palette.card),
            StripKind::Missing => (palette.bad, palette.card),
        };
        painter.rect_filled(rect, 0.0, fill);
        canvas.remark(rect.shrink2(vec2(space::XS, 0.0)), &texts, colour);
        left = rect.right();
    }
}

/// Shows `lead` and the badges, which have their short texts if the long ones do not all fit.
fn show_badges(canvas: &Canvas<'_>, mut room: Rect, lead: &str, badges: &[([String; 2], Level)]) {
    let painter = canvas.ui.painter();
    let font = canvas.look.sizes.small_font();
    if !lead.is_empty() {
        room = canvas.text(room, &[lead], font.clone(), canvas.palette.weak);
    }
    let wordings = |length: usize| badges.iter().map(move |(texts, _)| &texts[length]);
    let width = |words: &String| {
        text::line(painter, words, font.clone(), f32::INFINITY).size().x + space::S
    };
    let is_short = wordings(0).map(|words| width(words) + 2.0).sum::<f32>() > room.width();
    for (words, (_, level)) in wordings(usize::from(is_short)).zip(badges) {
        let place = room.with_max_x(room.left() + width(words)).shrink2(vec2(0.0, 1.0));
        if place.right() > room.right() {
            return;
        }
        let (fill, colour) = event_text::tint(canvas.palette, *level);
        painter.rect_filled(place, space::XS, fill);
        let galley = text::line(painter, words, font.clone(), f32::INFINITY);
        text::put(painter, place.center(), Align2::CENTER_CENTER, galley, colour);
        room.min.x = place.right() + 2.0;
    }
}

impl NodeCard {
    pub(super) fn show_line(&self, canvas: &mut Canvas<'_>, line: &Line, room: Rect) {
        let palette = canvas.palette;
        let sizes = canvas.look.sizes;
        let strong =
            |level| if self.runs { event_text::colour(palette, level) } else { palette.weak };
        match line {
            Line::Numbers(texts, level) => {
                canvas.text(room, texts, sizes.font(), strong(*level));
            }
            Line::Publisher(texts, level) => {
                let rest = self.show_publish_button(canvas, room);
                canvas.text(rest, texts, sizes.font(), strong(*level));
            }
            Line::State(texts, level) => {
                canvas.text(
                    room,
                    texts,
                    sizes.font(),
                    if self.runs {
                        event_text::state_colour(palette, *level)
                    } else {
                        palette.weak
                    },
                );
            }
            Line::Badges(lead, badges) => show_badges(canvas, room, lead, badges),
            Line::Settings(badges) => show_badges(canvas, room, "", badges),
            Line::Retained(topic) => {
                topic.show(canvas, canvas.id(&self.part).with(&topic.topic), &self.name, room);
            }
            Line::Strip(parts) => show_strip(canvas, room, parts),
            Line::Command(words) => {
                let font = egui::FontId::monospace(sizes.small_font().size);
                canvas.text(room, &[words], font, palette.weak);
            }
            Line::Session(texts) => {
                if !self.show_switches(canvas, room, &texts[0]) {
                    canvas.remark(room, texts, palette.weak);
                }
            }
            Line::Received(None) => canvas.remark(room, &["Nothing received yet"], palette.weak),
            Line::Received(Some(received)) => {
                let texts = received.texts();
                let id = canvas.id(&self.part).with("received");
                let is_target = room.height() >= sizes.target;
                let (sense, role) = if is_target {
                    (Sense::click(), AccessRole::Button)
                } else {
                    (Sense::hover(), AccessRole::Label)
                };
                let response = canvas.ui.interact(room, id, sense);
                response.widget_info(|| {
                    WidgetInfo::labeled(role, true, format!("{} received {}", self.name, texts[0]))
                });
                let colour = if is_target && response.hovered() {
                    palette.accent
                } else {
                    strong(Level::Normal)
                };
                canvas.text(
                    canvas.icon(room, Icon::Inbox, palette.weak),
                    &texts,
                    sizes.font(),
                    colour,
                );
                if is_target
                    && response
                        .on_hover_text(format!("Received {}. Click to see its path.", texts[0]))
                        .clicked()
                {
                    canvas.followed = Some(CableName::new(self.id.as_str()));
                }
            }
        }
    }

    /// Shows the button at the right edge of `room`, and returns the room that is left.
    fn show_publish_button(&self, canvas: &Canvas<'_>, room: Rect) -> Rect {
        let button = Button::new("Publish")
            .of(&format!("a message of {}", self.name))
            .hint("Publish the next numbered message")
            .enabled(self.runs)
            .sized(canvas.look.button_sizes());
        let place = room.with_min_x(room.right() - button.size(canvas.ui).x);
        if button.show_at(canvas.ui, canvas.id(&self.part).with("publish"), place).clicked() {
            canvas.outbox.send(Command::Publish { program: self.id.clone(), count: 1 });
        }
        room.with_max_x(place.left() - space::XS)
    }
}
