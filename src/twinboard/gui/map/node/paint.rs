//! Measures and paints the card of a node, and carries out the clicks on it. The size depends on the
//! system's files and not on its state, so nothing moves while the system runs.
//!
//! From the top down, a card has its head (title, state, buttons), a broker's chips (small labels
//! for retained and queued messages), a program's sensors, and lines of text. On a crowded map,
//! sensors and counts are folded: a remark beside the title stands for them.

use egui::{Rect, Sense, vec2};
use lucide_icons::Icon;
use twinboard_configuration::system::{Action, Command, NodeName};
use twinboard_execution::world::request::LiveRequest;
use twinboard_messaging::text::counted;

use super::{CardAction, Holdings, NodeCard};
use crate::gui::context::outbox::AppRequest;
use crate::gui::context::truth::Accuracy;
use crate::gui::map::canvas::{Canvas, take_top};
use crate::gui::map::line::Line;
use crate::gui::map::look::{Detail, Look};
use crate::gui::style::text;
use crate::gui::style::tokens::space;
use crate::gui::texts::event_text::{self, Level};
use crate::gui::widgets::button::Button;

impl NodeCard {
    pub(super) fn are_sensors_folded(&self, look: Look) -> bool {
        self.folds_sensors && look.detail == Detail::Least
    }

    /// The lines that this look shows. With the least detail, a count stands for the messages.
    fn shown_lines(&self, look: Look) -> impl Iterator<Item = &Line> {
        let has_count = look.detail == Detail::Least && self.numbers().is_some();
        let is_left_out = move |line: &Line| match line {
            Line::Received(_) => has_count,
            Line::Session(_) => look.detail < Detail::Full && !self.has_switches,
            _ => false,
        };
        self.lines.iter().filter(move |line| line.height(look) > 0.0 && !is_left_out(line))
    }

    fn numbers(&self) -> Option<(&[String], Level)> {
        self.lines.iter().find_map(|line| match line {
            Line::Numbers(texts, level) | Line::Publisher(texts, level) => {
                Some((&texts[..], *level))
            }
            _ => None,
        })
    }

    /// The remarks, or else the node's purpose if this look has no line for its subscriptions.
    fn shown_remarks(&self, look: Look) -> &[String] {
        if self.remarks.is_empty() && look.detail < Detail::Full {
            &self.purpose
        } else {
            &self.remarks
        }
    }

    /// What the title has beside it in place of the lines and sensors that this look leaves out.
    fn folded_remark(&self, look: Look) -> Option<(Vec<String>, Level)> {
        for line in &self.lines {
            if look.detail == Detail::Least
                && let Line::Numbers(texts, level) = line
            {
                let remarks = self.shown_remarks(look).iter();
                let with_remark = remarks.map(|remark| format!("{}, {remark}", texts[0]));
                let all = self.last_text.iter().cloned().chain(with_remark);
                return Some((all.chain(texts.iter().cloned()).collect(), *level));
            }
        }
        if self.sensors.is_empty() || !self.are_sensors_folded(look) {
            return None;
        }
        if self.sensors.iter().any(|sensor| matches!(sensor.accuracy, Accuracy::Wrong(_))) {
            return Some((
                ["shows a wrong state", "wrong"].map(str::to_owned).to_vec(),
                Level::Warn,
            ));
        } else if self.sensors.iter().any(|sensor| sensor.old_since.is_some()) {
            return Some((
                ["may be out of date", "stale"].map(str::to_owned).to_vec(),
                Level::Warn,
            ));
        }
        if self.sensors.iter().any(|sensor| sensor.state.is_not_confirmed()) {
            return Some((["not confirmed", "unsure"].map(str::to_owned).to_vec(), Level::Normal));
        }
        let with_state =
            |state| self.sensors.iter().filter(move |sensor| sensor.state.state == state);
        let failed: Vec<_> =
            with_state(Some(false)).map(|sensor| sensor.state.name.title()).collect();
        Some(match (&failed[..], with_state(Some(true)).count()) {
            ([], 0) => (vec!["no states yet".to_owned()], Level::Normal),
            ([], ok) => (vec![format!("{ok} OK")], Level::Normal),
            (_, _) => (
                vec![format!("{} KO", failed.join(", ")), format!("{} KO", failed.len())],
                Level::Bad,
            ),
        })
    }

    /// On a small touch screen, the title has no button, and so needs less room.
    fn has_button(look: Look) -> bool {
        !look.sizes.is_touch() || look.detail >= Detail::Brief
    }

    fn head_height(look: Look) -> f32 {
        if Self::has_button(look) { look.head() } else { look.sizes.line() + space::S }
    }

    fn shows_chips(&self, look: Look) -> bool {
        let has_states =
            look.is_diagram() || self.lines.iter().any(|it| matches!(it, Line::Retained(_)));
        self.holdings.is_some() && look.detail >= Detail::Brief && !has_states
    }

    /// Whether it has the line for a broker's chips and its switch.
    fn has_chip_line(&self, look: Look) -> bool {
        self.shows_chips(look)
            || (self.has_switches && self.lines.is_empty() && look.has_switches())
    }

    pub(in crate::gui::map) fn height(&self, look: Look, width: f32) -> f32 {
        let chips = if self.has_chip_line(look) { look.sizes.line() } else { 0.0 };
        let room = Rect::from_min_size(egui::Pos2::ZERO, vec2(width - 2.0 * look.padding(), 0.0));
        let sensors = self.sensor_places(room, look).last().map_or(0.0, Rect::bottom);
        let lines: f32 = self.shown_lines(look).map(|line| line.height(look)).sum();
        let below = if lines > 0.0 {
            space::XS + space::XS.min(sensors)
        } else {
            look.padding().min(space::S)
        };
        let content = chips + sensors + lines;
        (Self::head_height(look) + content + if content > 0.0 { below } else { 0.0 })
            .max(look.sizes.target)
    }

    /// Paints the card itself, and lets a click on it select the node.
    pub(super) fn show_background(&self, canvas: &mut Canvas<'_>, rect: Rect) {
        let palette = canvas.palette;
        let numbers = match self.numbers() {
            Some((texts, _)) if self.state.1 == Level::Good => Some(&texts[0]),
            _ => None,
        };
        let queued = self.queued_texts();
        let state = queued.first().or(numbers).unwrap_or(&self.state.0);
        let state = self.with_exceptions(state).into_iter().next().unwrap_or_else(|| state.clone());
        let response = canvas.select(&self.part, rect, Sense::click(), &self.name, &state);
        let fill = if self.runs { palette.card } else { palette.board };
        canvas.card(&self.part, rect, fill, response.hovered());
    }

    pub(in crate::gui::map) fn show(&self, canvas: &mut Canvas<'_>, rect: Rect) {
        let look = canvas.look;
        self.show_background(canvas, rect);
        let mut room = rect.shrink2(vec2(look.padding(), 0.0));
        let head = if rect.height() <= look.sizes.target {
            room
        } else {
            take_top(&mut room, Self::head_height(look))
        };
        self.show_head(canvas, head);
        if self.has_chip_line(look) {
            let place = self.show_disk_switch(canvas, take_top(&mut room, look.sizes.line()));
            if let Some(holdings) = &self.holdings {
                holdings.show(canvas, place, self.runs);
            } else {
                canvas.remark(
                    place,
                    &["It does not report what it retains", "Retained: unknown"],
                    canvas.palette.weak,
                );
            }
        }
        let below_sensors = self.show_sensors(canvas, room);
        if below_sensors > room.top() {
            room.min.y = below_sensors + space::XS;
        }
        for line in self.shown_lines(look) {
            self.show_line(canvas, line, take_top(&mut room, line.height(look)));
        }
    }

    /// Shows the buttons at the right edge of the head, and returns the room that is left.
    pub(super) fn show_buttons(&self, canvas: &Canvas<'_>, head: Rect) -> Rect {
        if !canvas.has_buttons || !Self::has_button(canvas.look) {
            return head;
        }
        let (last, mut room) = canvas.square_at_right(head.with_max_x(head.right() + space::XS));
        if self.can_stop && self.runs && super::has_stop_button(canvas.look.sizes) {
            let first;
            (first, room) = canvas.square_at_right(room);
            self.show_button(canvas, &CardAction::Node(Action::Stop), first);
        }
        if let Some(action) = &self.action {
            self.show_button(canvas, action, last);
        }
        room
    }

    /// The icon and the title, and at the right edge the state and a button.
    pub(super) fn show_head(&self, canvas: &Canvas<'_>, head: Rect) {
        let Canvas { look, palette, .. } = *canvas;
        let (state, level) = self.shown_state();
        let mut room = self.show_buttons(canvas, head);
        canvas.dot(room.right_center() - vec2(space::S, 0.0), self.state.1);
        room.max.x -= space::L + 2.0;
        let colour = if self.runs { palette.text } else { palette.weak };
        let font = look.sizes.bold_font();
        // If room is short, the title has priority, then the state, and then the icon.
        let title_width =
            text::line(canvas.ui.painter(), &self.title, font.clone(), f32::INFINITY).size().x;
        let state_width =
            text::line(canvas.ui.painter(), &state, look.sizes.small_font(), f32::INFINITY)
                .size()
                .x;
        let is_working_broker = self.holdings.is_some() && self.runs && !self.has_disk_trouble;
        let shows_state = level != Level::Good && !is_working_broker;
        let spare = room.width() - title_width - look.sizes.icon_font().size - space::L;
        let needed = if shows_state { state_width } else { -space::S };
        if spare >= needed {
            room = canvas.icon(room, self.icon, palette.weak);
        }
        let rest = canvas.text(room, &[&self.title], font, colour);
        if shows_state {
            canvas.remark(
                rest,
                &self.state_texts(look).0,
                event_text::state_colour(palette, level),
            );
        } else {
            self.show_remarks(canvas, rest);
        }
    }

    /// "2 messages missed, 1 duplicated", and shorter texts for a narrow card; none without exceptions.
    pub(in crate::gui::map) fn exception_texts(&self) -> Vec<String> {
        let [(count, words), others @ ..] = &self.exceptions[..] else { return Vec::new() };
        let others: String =
            others.iter().map(|(count, words)| format!(", {count} {words}")).collect();
        vec![
            format!("{} {words}{others}", counted(*count, "message")),
            format!("{count} {words}{others}"),
        ]
    }

    /// Misses and duplicates take the place of a good state.
    fn shown_state(&self) -> (String, Level) {
        match self.exception_texts().into_iter().next() {
            Some(text) if self.state.1 == Level::Good => (text, Level::Warn),
            _ => self.state.clone(),
        }
    }

    fn with_exceptions(&self, state: &str) -> Vec<String> {
        self.exception_texts().iter().map(|text| format!("{state}, {text}")).collect()
    }

    /// The state with all that is wrong, in ever fewer words.
    pub(super) fn state_texts(&self, look: Look) -> (Vec<String>, Level) {
        let (state, level) = self.shown_state();
        let with_folded = match self.folded_remark(look) {
            Some((texts, _)) if self.runs => Some(format!("{state}, {}", texts[0])),
            _ => None,
        };
        let queued = self.queued_texts();
        let with_exceptions = match self.state.1 {
            Level::Good => Vec::new(),
            _ => self.with_exceptions(queued.first().unwrap_or(&state)),
        };
        let mut texts: Vec<_> =
            with_exceptions.into_iter().chain(with_folded).chain(queued).chain([state]).collect();
        if self.state.1 == Level::Good {
            texts.extend(self.exception_texts().into_iter().skip(1));
            // A narrow card has room only for the first count.
            texts.extend(self.exceptions.first().map(|(count, words)| format!("{count} {words}")));
        }
        if self.has_disk_trouble && self.runs {
            texts.push("Cannot save".to_owned());
        }
        (texts, level)
    }

    /// Shows beside the title what this look has no line for, or else the node's remarks.
    fn show_remarks(&self, canvas: &Canvas<'_>, rest: Rect) {
        let Canvas { look, palette, .. } = *canvas;
        let holdings_without_chips =
            if self.shows_chips(look) { None } else { self.holdings.as_ref() };
        match holdings_without_chips {
            None if let Some((texts, level)) = self.folded_remark(look) => {
                let colour = if level == Level::Normal {
                    palette.text
                } else {
                    event_text::colour(palette, level)
                };
                canvas.remark(rest, &texts, colour);
            }
            Some(holdings) if holdings.pending.total > 0 => {
                let queued = holdings.pending.short();
                canvas.remark(
                    rest,
                    &[format!("{} retained, {queued}", holdings.retained), queued],
                    palette.warn,
                );
            }
            Some(holdings) => {
                let retained = format!("{} retained", holdings.retained);
                canvas.remark(
                    rest,
                    &[format!("{}, {retained}", self.remarks[0]), self.remarks[0].clone()],
                    palette.weak,
                );
            }
            None => canvas.remark(rest, self.shown_remarks(look), palette.weak),
        }
    }

    /// The state with the length of the queue, in ever fewer words; empty without a queue.
    fn queued_texts(&self) -> Vec<String> {
        if self.queued == 0 {
            return Vec::new();
        }
        let queued = format!("{} queued", self.queued);
        vec![format!("{}, {queued}", self.state.0), queued]
    }

    fn show_button(&self, canvas: &Canvas<'_>, action: &CardAction, rect: Rect) {
        let (button, verb, icon): (fn(_) -> _, _, _) = match action {
            CardAction::Node(Action::Restart) => (Button::quiet, "Restart", Icon::RotateCcw),
            CardAction::Node(Action::Stop) => (Button::quiet, "Stop", Icon::CircleStop),
            CardAction::KeepCounting => (Button::primary, "Continue", Icon::Play),
            CardAction::Node(Action::Thaw) => (Button::primary, "Thaw", Icon::Play),
            CardAction::Node(_) => (Button::primary, "Start", Icon::Play),
            CardAction::Client(LiveRequest::CutClient { is_cut: true, .. }) => {
                (Button::quiet, "Cut", Icon::Scissors)
            }
            CardAction::Client(_) => (Button::primary, "Mend", Icon::Plug),
        };
        let button: Button<'_> = button(verb);
        let button = button
            .icon(icon)
            .with_text(false)
            .named(format!("{verb} {} on the map", self.name))
            .hint(self.name.as_str())
            .sized(canvas.look.button_sizes());
        let is_stop = matches!(action, CardAction::Node(Action::Stop));
        let id = canvas.id(&self.part).with(if is_stop { "stop" } else { "button" });
        let response = button.show_at(canvas.ui, id, rect);
        if !response.clicked() || response.double_clicked() {
            return;
        }
        match action {
            CardAction::Node(action) => {
                canvas.outbox.send(Command::Node { node: self.id.clone(), action: *action });
                if !is_stop {
                    canvas.outbox.request(AppRequest::Reopen(self.id.clone()));
                }
            }
            CardAction::KeepCounting => {
                canvas
                    .outbox
                    .send(Command::KeepCounting { program: NodeName::new(&self.id.to_string()) });
            }
            CardAction::Client(request) => canvas.outbox.send(request.clone()),
        }
    }
}

impl Holdings {
    /// Shows the retained topics, or their number if they do not fit, and the number of queued messages.
    fn show(&self, canvas: &Canvas<'_>, mut room: Rect, runs: bool) {
        let palette = canvas.palette;
        if let Some(texts) = &self.after_end {
            return canvas.remark(room, texts, palette.weak);
        }
        let pale = event_text::tint(palette, Level::Normal);
        let queued = (self.pending.total > 0).then(|| self.pending.short());
        let widths =
            self.topics.iter().chain(&queued).map(|words| canvas.chip_width(words) + space::XS);
        let count = [format!("{} retained", self.retained)];
        let are_named = self.topics.len() == self.retained && widths.sum::<f32>() <= room.width();
        if self.retained == 0 && queued.is_none() {
            canvas.remark(room, &["Nothing retained or queued", "Nothing stored"], palette.weak);
        }
        for words in if are_named || self.retained == 0 { &self.topics[..] } else { &count[..] } {
            let tint = if runs { (palette.accent_fill, palette.accent) } else { pale };
            room = canvas.chip(room, Icon::Pin, words, tint);
        }
        if let Some(queued) = queued {
            canvas.chip(
                room,
                Icon::Mail,
                &queued,
                if runs { event_text::tint(palette, Level::Warn) } else { pale },
            );
        }
    }
}
