//! The card of a node on the map: a broker, a program (an MQTT client) or a balancer. It lies
//! inside the card of its board, the computer that the node runs on.
//!
//! In each frame, `NodeCard::new` reads the snapshot, `height` measures the card for a `Look` (a
//! scale and an amount of detail), and `show` paints it. The size depends on the system's files,
//! and not on its state, so nothing moves while the system runs. A list of texts "in ever fewer
//! words" has one statement from its longest form to its shortest: the first that fits is painted.
//!
//! From the top down, a card has its head (title, state, buttons), a broker's chips (small labels
//! for retained and queued messages), a program's sensors, and lines of text. On a crowded map,
//! sensors and counts are folded: a remark beside the title stands for them.

use std::time::Duration;

use egui::{Rect, Sense, pos2, vec2};
use lucide_icons::Icon;

use super::Selection;
use super::board::Sources;
use super::canvas::{Canvas, take_top};
use super::line::{self, Line};
use super::look::{Detail, Look};
use crate::conf::scenario::PrivateStep;
use crate::gui::boards::sensor::SensorFace;
use crate::gui::context::outbox::AppRequest;
use crate::gui::context::truth::Accuracy;
use crate::gui::parts::queue::Queue;
use crate::gui::parts::{self, balancer, cluster, http, remote, standby};
use crate::gui::style::text;
use crate::gui::style::text::{how_many, times};
use crate::gui::style::tokens::space;
use crate::gui::texts::event_text::{self, Level};
use crate::gui::texts::{clients, names};
use crate::gui::widgets::button::Button;
use crate::gui::widgets::controls;
use crate::mqtt::Filter;
use crate::program::fence::is_internal;
use crate::program::state::Shown;
use crate::program::{self, SensorState};
use crate::system::{Action, CableName, Command, NodeName};
use crate::text::{capitalized, counted, joined, shortened, visible};
use crate::world::Snapshot;
use crate::world::reading::pending::Pending;
use crate::world::request::LiveRequest;
use crate::world::request::Request;
use crate::world::snapshot::{BrokerCounts, BrokerView, HostView, NodeView, ProgramView, RunState};

/// A broker with more retained messages than this shows only their number.
const MAX_RETAINED: usize = 4;

/// What the map shows of one node in this frame.
#[derive(Debug)]
pub(super) struct NodeCard {
    pub id: NodeName,
    pub part: Selection,
    pub icon: Icon,
    /// Its title on the card, and its name everywhere else. They differ for a broker, whose board is around it.
    title: String,
    pub name: String,
    /// Beside the title, while all is well: the longest of these that fits.
    pub remarks: Vec<String>,
    pub state: (String, Level),
    /// Whether the node works. Otherwise its card is grey.
    pub runs: bool,
    /// What the card's button does. `None` if it has no button.
    pub action: Option<CardAction>,
    /// Whether it has a second button, *Stop*, while it runs.
    can_stop: bool,
    /// How many messages are queued for a program that is not running.
    pub queued: usize,
    /// What a broker retains and has queued.
    pub holdings: Option<Holdings>,
    /// Whether a broker cannot save. Its state then takes the place of the remarks.
    has_disk_trouble: bool,
    /// What a program shows of sensors, its own first.
    pub sensors: Vec<ShownSensor>,
    /// Whether a crowded map may reduce them to a remark.
    folds_sensors: bool,
    /// The lines below them.
    pub lines: Vec<Line>,
}

/// The state of a sensor as one program has it, and how far that can be trusted.
#[derive(Debug)]
pub(super) struct ShownSensor {
    pub state: SensorState,
    /// Since when it may be out of date.
    old_since: Option<Duration>,
    pub accuracy: Accuracy,
}

/// What the button of a card does.
#[derive(Debug)]
pub(super) enum CardAction {
    Node(Action),
    /// Lets a counter go on that has finished.
    KeepCounting,
    /// Cuts or mends the cable of a client from outside.
    Client(LiveRequest),
}

/// The retained and the queued messages of a broker.
#[derive(Debug)]
pub(super) struct Holdings {
    /// The first topics with a retained message, and the number of all.
    topics: Vec<String>,
    pub retained: usize,
    pub pending: Pending,
    /// What the card says in place of these if the broker has ended, in ever fewer words. Its disk is not read.
    pub after_end: Option<Vec<String>>,
}

impl NodeCard {
    pub(super) fn new(sources: &Sources<'_>, host: &HostView, node: &NodeView) -> Self {
        let id = node.name().clone();
        let mut card = Self::plain(Selection::Node(id.clone()), &id, names::in_words(id.as_str()));
        match node {
            NodeView::Broker(broker) => card.describe_broker(sources, host, broker),
            NodeView::Program(program) => card.describe_program(sources, host, program),
            NodeView::Balancer(balancer) => {
                let clients = balancer.targets.iter().map(|target| target.clients).sum::<usize>();
                let port = format!("port {}", balancer.port);
                card.icon = Icon::Split;
                card.state.0 = format!("{} forwarded", counted(clients, "connection"));
                card.remarks = vec![port];
                let places = balancer::summary(&balancer::brokers(sources.cx, balancer));
                card.lines.push(Line::State(places, Level::Normal));
            }
        }
        if let Some((words, level)) = controls::run_state(host.power, node.run()) {
            card.state = (words.to_owned(), level);
            card.runs = false;
        }
        let is_remote =
            matches!(node, NodeView::Broker(broker) if remote::is_remote(sources.cx, broker));
        if host.power && !is_remote {
            card.action = Some(CardAction::Node(match node.run() {
                RunState::Running => Action::Restart,
                RunState::Frozen => Action::Thaw,
                _ => Action::Start,
            }));
        }
        if card.state.1 == Level::Good
            && matches!(node, NodeView::Program(program) if program.state.is_at_limit())
        {
            card.state = ("Finished".to_owned(), Level::Normal);
            card.action = Some(CardAction::KeepCounting);
        }
        card
    }

    /// The card of a board's HTTP listener, if it has one.
    pub(super) fn of_http(snapshot: &Snapshot, host: &HostView) -> Option<Self> {
        let listener = http::Listener::of(snapshot, &host.name)?;
        let broker = host.broker()?;
        let id = NodeName::new(&format!("{}/http", host.name));
        let mut card = Self::plain(
            Selection::Http(host.name.clone()),
            &id,
            format!("{}'s HTTP port", host.title),
        );
        card.icon = Icon::Globe;
        card.title = String::from("HTTP");
        let port = format!("port {}", listener.port);
        if listener.needs_login {
            card.remarks.push(format!("{port}, with login"));
        }
        card.remarks.push(port);
        card.lines.push(match http::requests(snapshot, &host.name).next() {
            Some(last) => {
                let (words, level) = http::status(last.status);
                let code = last.status.map(|code| code.to_string());
                let line = shortened(&http::line(last), 20);
                Line::Badges(line, vec![([words.clone(), code.unwrap_or(words)], level)])
            }
            None => Line::Badges("No request yet".to_owned(), Vec::new()),
        });
        if !broker.run.is_alive() {
            card.state = ("Closed".to_owned(), Level::Normal);
            card.runs = false;
        } else if broker.run == RunState::Frozen {
            card.state = ("Frozen".to_owned(), Level::Warn);
        }
        Some(card)
    }

    /// A card with only a name and the state "Running", for the caller to fill in.
    pub(super) fn plain(part: Selection, id: &NodeName, name: String) -> Self {
        Self {
            id: id.clone(),
            part,
            icon: Icon::Cpu,
            title: name.clone(),
            name,
            remarks: Vec::new(),
            state: ("Running".to_owned(), Level::Good),
            runs: true,
            action: None,
            can_stop: false,
            queued: 0,
            holdings: None,
            has_disk_trouble: false,
            sensors: Vec::new(),
            folds_sensors: false,
            lines: Vec::new(),
        }
    }

    fn describe_broker(&mut self, sources: &Sources<'_>, host: &HostView, broker: &BrokerView) {
        self.icon = Icon::Database;
        self.title = String::from("Broker");
        self.name = format!("{}'s broker", host.title);
        self.remarks = vec![format!("port {}", broker.port)];
        if !broker.reports_status {
            let name = broker.engine.split(' ').next().unwrap_or_default();
            self.remarks.insert(0, format!("{name}, port {}", broker.port));
        }
        let snapshot = sources.cx;
        if let Some(address) = snapshot.system.remote_address(host.name.as_str()) {
            self.remarks = vec![visible(address), "remote".to_owned()];
        }
        if let Some((words, level)) = remote::unreached(snapshot, broker) {
            self.state = (words.to_owned(), level);
        }
        if let Some((texts, level)) = standby::role(snapshot, host) {
            self.state = (texts[0].clone(), level);
            self.lines.push(Line::State(texts, level));
        }
        if let Some(trouble) = host.disk_trouble() {
            self.state = (capitalized(trouble), Level::Bad);
            self.has_disk_trouble = true;
        }
        if !sources.are_tiles
            && broker.reports_status
            && cluster::is_node(&snapshot.system, &host.name)
        {
            self.lines.push(members_line(snapshot, host));
        }
        if broker.reports_status {
            self.holdings = Some(Holdings::of(broker));
        }
    }

    fn describe_program(&mut self, sources: &Sources<'_>, host: &HostView, program: &ProgramView) {
        let state = &program.state;
        let facts = &program.setup.facts;
        self.name = names::fill_in(&facts.window.heading, &host.title, program.name.as_str());
        self.title.clone_from(&self.name);
        let sensors = state.own_sensors.iter().chain(&state.remote_sensors).map(|sensor| {
            let shown =
                sources.traffic.earlier_state(&program.name, &sensor.name).unwrap_or(sensor);
            let old_since =
                if sources.are_tiles { None } else { sources.cx.old_since(program, sensor) };
            let accuracy = sources
                .accuracies
                .map(|all| all.get(&program.name, &sensor.name))
                .unwrap_or_default();
            ShownSensor { state: shown.clone(), old_since, accuracy }
        });
        self.sensors = sensors.collect();
        self.folds_sensors = sources.folds_sensors;
        self.can_stop = true;
        if !program.run.is_alive()
            && let Some(Queue::Messages(count)) = Queue::of(sources.cx, program)
        {
            self.queued = count;
        }
        if state.own_sensors.is_empty() && facts.publishes.is_empty() {
            self.icon = Icon::Monitor;
        }
        // The cable of a program has its id.
        self.state = if sources.cut.contains(program.name.as_str()) {
            ("Cable cut".to_owned(), Level::Bad)
        } else {
            let (words, level) = parts::connection(&sources.cx.system, program);
            (words.to_owned(), level)
        };
        if let Some(numbers) = numbers_line(sources.cx, program) {
            self.lines.push(numbers);
        }
        let system = &sources.cx.system;
        if !sources.are_tiles && parts::can_move(system, &program.name) {
            let place = parts::place_of(sources.cx, program);
            self.remarks = match place {
                Some(board) => vec![format!("at {}", names::board(system, board.as_str()))],
                None => Vec::new(),
            };
            if state.shown.number("missing").is_some() {
                self.lines.push(Line::Strip(line::strip(sources.cx, &program.name)));
            }
        }
        if self
            .sensors
            .iter()
            .all(|sensor| sensor.state.origin.is_none() && sensor.state.of.is_some())
            && let Some(topic) = self.sensors.first().and_then(|sensor| sensor.state.topic.as_ref())
        {
            let topic = visible(topic);
            self.remarks.splice(
                ..0,
                [format!("waits for states on {topic}"), format!("waits for {topic}")],
            );
        }
        let is_own_topic = |filter: &Filter| {
            facts.publishes.iter().any(|(topic, _)| Filter::from(topic) == *filter)
        };
        // A subscriber shows its last message, unless sensors or a strip of numbers show what has
        // arrived. The last number could be ahead of a count that follows the work on it.
        let has_strip = self.lines.iter().any(|line| matches!(line, Line::Strip(_)));
        if self.sensors.is_empty()
            && !has_strip
            && facts.subscribes.iter().any(|(filter, _)| !is_own_topic(filter))
        {
            let received = sources.traffic.received(&CableName::new(program.name.as_str()));
            self.lines.push(Line::Received(received.cloned()));
        }
        self.lines.push(Line::Session(session_texts(sources.cx, program)));
        if !program.setup.is_built_in() {
            self.describe_own(sources.cx, program);
        }
    }

    fn are_sensors_folded(&self, look: Look) -> bool {
        self.folds_sensors && look.detail == Detail::Least
    }

    /// The lines that this look shows. With the least detail, a count stands for the messages.
    fn shown_lines(&self, look: Look) -> impl Iterator<Item = &Line> {
        let has_count = look.detail == Detail::Least && self.numbers().is_some();
        let is_replaced = move |line: &Line| has_count && matches!(line, Line::Received(_));
        self.lines.iter().filter(move |line| line.height(look) > 0.0 && !is_replaced(line))
    }

    fn numbers(&self) -> Option<(&[String], Level)> {
        self.lines.iter().find_map(|line| match line {
            Line::Numbers(texts, level) => Some((&texts[..], *level)),
            _ => None,
        })
    }

    /// What the title has beside it in place of the lines and sensors that this look leaves out.
    fn folded_remark(&self, look: Look) -> Option<(Vec<String>, Level)> {
        if look.detail == Detail::Least
            && let Some((texts, level)) = self.numbers()
        {
            let with_place = self.remarks.iter().map(|remark| format!("{}, {remark}", texts[0]));
            return Some((with_place.chain(texts.iter().cloned()).collect(), level));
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
        self.holdings.is_some() && look.detail >= Detail::Brief
    }

    pub(super) fn height(&self, look: Look, width: f32) -> f32 {
        let chips = if self.shows_chips(look) { look.sizes.line() } else { 0.0 };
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

    /// The places of the sensors, from the top of `room` down: first the rows of the program's own
    /// sensors, and then those of the received ones.
    fn sensor_places(&self, mut room: Rect, look: Look) -> Vec<Rect> {
        if self.are_sensors_folded(look) {
            return Vec::new();
        }
        let (own, others) =
            self.sensors.split_at(self.sensors.partition_point(|sensor| sensor.state.of.is_none()));
        // The lines of text in each sensor: name and state share one, or have two, and the origin
        // is a third.
        let (own_lines, other_lines) = match look.detail {
            Detail::Full if others.is_empty() => (3, 2),
            Detail::Full => (2, 2),
            Detail::Brief => (2, 1),
            _ => (1, 1),
        };
        // The program's own sensors are buttons, and so at least as high as a target.
        let own_height = (SensorFace::height(look.sizes, own_lines) + 2.0).max(look.sizes.target);
        let other_height = SensorFace::height(look.sizes, other_lines);
        let mut places = Vec::new();
        for (group, lines, height) in
            [(own, own_lines, own_height), (others, other_lines, other_height)]
        {
            let widths =
                group.iter().map(|sensor| SensorFace::width(&sensor.state, look.sizes, lines));
            let max_per_row =
                how_many(room.width() + space::XS, widths.fold(0.0, f32::max) + space::XS);
            // As few rows as possible, filled evenly.
            let rows = group.len().div_ceil(max_per_row).max(1);
            let columns = group.len().div_ceil(rows).max(1);
            let step = (room.width() + space::XS) / times(columns);
            for row in group.chunks(columns) {
                let top = take_top(&mut room, height + space::XS).top();
                places.extend((0..row.len()).map(|index| {
                    let corner = pos2(room.left() + step * times(index), top);
                    Rect::from_min_size(corner, vec2(step - space::XS, height))
                }));
            }
        }
        places
    }

    pub(super) fn show(&self, canvas: &mut Canvas<'_>, rect: Rect) {
        let Canvas { look, palette, .. } = *canvas;
        let numbers = match self.numbers() {
            Some((texts, _)) if self.state.1 == Level::Good => Some(&texts[0]),
            _ => None,
        };
        let queued = self.queued_texts();
        let state = queued.first().or(numbers).unwrap_or(&self.state.0);
        let response = canvas.select(&self.part, rect, Sense::click(), &self.name, state);
        let fill = if self.runs { palette.card } else { palette.board };
        canvas.card(&self.part, rect, fill, response.hovered());
        let mut room = rect.shrink2(vec2(look.padding(), 0.0));
        let head = if rect.height() <= look.sizes.target {
            room
        } else {
            take_top(&mut room, Self::head_height(look))
        };
        self.show_head(canvas, head);
        if self.shows_chips(look)
            && let Some(holdings) = &self.holdings
        {
            let place = take_top(&mut room, look.sizes.line());
            holdings.show(canvas, place, self.runs);
        }
        let places = self.sensor_places(room, look);
        room.min.y = places.last().map_or(room.top(), |last| last.bottom() + space::XS);
        for (sensor, place) in self.sensors.iter().zip(places) {
            self.show_sensor(canvas, sensor, place);
        }
        for line in self.shown_lines(look) {
            self.show_line(canvas, line, take_top(&mut room, line.height(look)));
        }
    }

    /// The icon and the title, and at the right edge the state and a button.
    fn show_head(&self, canvas: &Canvas<'_>, mut room: Rect) {
        let Canvas { look, palette, .. } = *canvas;
        let (state, level) = &self.state;
        if canvas.has_buttons && Self::has_button(look) {
            let (square, rest) = canvas.square_at_right(room.with_max_x(room.right() + space::XS));
            room = rest;
            if self.can_stop && !look.sizes.is_touch() {
                let (square, rest) = canvas.square_at_right(room);
                if self.runs {
                    self.show_button(canvas, &CardAction::Node(Action::Stop), square);
                    room = rest;
                }
            }
            if let Some(action) = &self.action {
                self.show_button(canvas, action, square);
            }
        }
        canvas.dot(room.right_center() - vec2(space::S, 0.0), *level);
        room.max.x -= space::L + 2.0;
        let colour = if self.runs { palette.text } else { palette.weak };
        let font = look.sizes.bold_font();
        // If room is short, the title has priority, then the state, and then the icon.
        let title_width =
            text::line(canvas.ui.painter(), &self.title, font.clone(), f32::INFINITY).size().x;
        let state_width =
            text::line(canvas.ui.painter(), state, look.sizes.small_font(), f32::INFINITY).size().x;
        let is_working_broker = self.holdings.is_some() && self.runs && !self.has_disk_trouble;
        let shows_state = *level != Level::Good && !is_working_broker;
        let spare = room.width() - title_width - look.sizes.icon_font().size - space::L;
        let needed = if shows_state { state_width } else { -space::S };
        if spare >= needed {
            room = canvas.icon(room, self.icon, palette.weak);
        }
        let rest = canvas.text(room, &[&self.title], font, colour);
        if shows_state {
            self.show_state(canvas, rest);
        } else {
            self.show_remarks(canvas, rest);
        }
    }

    /// Shows the state beside the title, for a node with which not all is well.
    fn show_state(&self, canvas: &Canvas<'_>, room: Rect) {
        let (state, level) = &self.state;
        let with_folded = match self.folded_remark(canvas.look) {
            Some((texts, _)) if self.runs => Some(format!("{state}, {}", texts[0])),
            _ => None,
        };
        let queued = self.queued_texts();
        let texts = with_folded.iter().chain(&queued).chain([state]);
        let mut texts: Vec<_> = texts.map(String::as_str).collect();
        if self.has_disk_trouble && self.runs {
            texts.push("Cannot save");
        }
        canvas.remark(room, &texts, event_text::state_colour(canvas.palette, *level));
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
            None => canvas.remark(rest, &self.remarks, palette.weak),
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
                canvas.outbox.send(Request::Step(PrivateStep::KeepCounting(self.id.to_string())));
            }
            CardAction::Client(request) => canvas.outbox.send(request.clone()),
        }
    }

    /// A click is the same as in the program's own window. If the program does not run, it selects the program.
    fn show_sensor(&self, canvas: &mut Canvas<'_>, shown: &ShownSensor, rect: Rect) {
        let ShownSensor { state: sensor, old_since, accuracy } = shown;
        let title = sensor.name.title();
        let now = if self.runs { sensor.words() } else { "nothing" };
        let label = match (&sensor.of, old_since) {
            (None, _) => format!("Click {title} of {}, now {now}", self.name),
            (Some(_), None) if sensor.is_not_confirmed() => {
                format!("{} shows {title} as {now}; this is not confirmed", self.name)
            }
            (Some(_), None) => format!("{} shows {title} as {now}", self.name),
            (Some(_), Some(_)) => {
                format!("{} shows {title} as {now}; this may be out of date", self.name)
            }
        } + &accuracy.remark();
        let face = SensorFace {
            sensor,
            clock: canvas.cx.clock,
            old_since: *old_since,
            accuracy,
            runs: self.runs,
            sizes: canvas.look.sizes,
        };
        if !face.show(canvas.ui, canvas.id(&self.part).with(&sensor.name), rect, &label).clicked() {
            return;
        }
        if self.runs {
            canvas
                .outbox
                .send(Command::Toggle { program: self.id.clone(), sensor: sensor.name.clone() });
        } else {
            canvas.clicked = Some(self.part.clone());
        }
    }
}

/// The line with a badge for each other node that a node of a cluster knows.
fn members_line(snapshot: &Snapshot, host: &HostView) -> Line {
    let badges = cluster::members(snapshot, host).into_iter().map(|member| {
        let (state, level) = member.state();
        let short = member.title.rsplit(' ').next().unwrap_or_default();
        let text = |name: &str| {
            if member.is_up { name.to_owned() } else { format!("{name} {state}") }
        };
        ([text(&member.title), text(short)], level)
    });
    let badges: Vec<_> = badges.collect();
    let lead = if badges.is_empty() { "Knows no other node" } else { "Knows" };
    Line::Badges(lead.to_owned(), badges)
}

/// The line with what a program has counted, if it counts anything.
fn numbers_line(snapshot: &Snapshot, program: &ProgramView) -> Option<Line> {
    let state = &program.state;
    let (numbers, level) =
        Shown { counts: state.captioned_counts(), ..Shown::default() }.summary()?;
    let level = if level == program::Level::Bad { Level::Bad } else { Level::Normal };
    // A tally counts only numbers, and only since its start.
    let numbers = match (state.ignored_count, state.shown.number("received")) {
        (0, _) => numbers,
        (others, Some(received)) if state.is_tally() => {
            format!("{} received, {numbers}", received + others)
        }
        (others, _) => format!("{numbers} · {others} ignored"),
    };
    let mut texts = Vec::new();
    let was_restarted = line::last_start(snapshot, &program.name).is_some();
    if was_restarted && state.shown.number("received").is_some() {
        texts.push(format!("{numbers} since its restart"));
        texts.push(format!("{numbers}, restarted"));
    }
    // What is wrong comes last, and is the last to be left out.
    let parts: Vec<_> = numbers.split(" · ").collect();
    texts.extend((0..parts.len()).map(|first| parts[first..].join(" · ")));
    Some(Line::Numbers(texts, level))
}

/// The session and the subscriptions of a program, in ever fewer words.
fn session_texts(snapshot: &Snapshot, program: &ProgramView) -> Vec<String> {
    if parts::is_http_client(&snapshot.system, &program.name) {
        return [http::CLIENT, "HTTP client"].map(str::to_owned).to_vec();
    }
    let facts = &program.setup.facts;
    let filters = facts.subscribes.iter().map(|(filter, _)| filter);
    let mut session = clients::session_texts(!facts.session.clean_session, filters.clone());
    // The subscriptions of a clean session end with its connection.
    if facts.session.clean_session && !program.is_online() && !facts.subscribes.is_empty() {
        session[0] =
            format!("Clean session, will subscribe to {}", joined(filters.map(visible), "and"));
    }
    if !shares_client_id(snapshot, program) {
        return session;
    }
    let id = format!("Client id \"{}\"", visible(&facts.session.client_id));
    session.iter().map(|text| format!("{id}. {text}")).chain([id.clone()]).collect()
}

/// Whether another program uses the same client id at the same broker.
fn shares_client_id(snapshot: &Snapshot, program: &ProgramView) -> bool {
    let id = &program.setup.facts.session.client_id;
    let has_same_id = |other: &ProgramView| {
        other.setup.facts.session.client_id == *id
            && other.name != program.name
            && snapshot.broker_of(other) == snapshot.broker_of(program)
    };
    !id.as_str().is_empty() && snapshot.programs().any(|(_, other)| has_same_id(other))
}

/// What the card of a broker that has ended says about its messages, in ever fewer words.
fn texts_after_end(broker: &BrokerView) -> Vec<String> {
    let BrokerCounts { retained, queued, .. } = broker.counts;
    if !broker.persistent {
        vec!["No persistence, so nothing is stored".to_owned(), "Nothing stored".to_owned()]
    } else if retained + queued > 0 {
        vec![format!("Last seen: {retained} retained, {queued} queued")]
    } else {
        Vec::new()
    }
}

impl Holdings {
    fn of(broker: &BrokerView) -> Self {
        let topics = broker.retained.iter().map(|message| &message.topic);
        let topics = topics.filter(|topic| !is_internal(topic));
        Self {
            topics: topics.take(MAX_RETAINED).map(ToString::to_string).collect(),
            retained: broker.counts.retained,
            pending: Pending::of_broker(broker),
            after_end: if broker.run.is_alive() { None } else { Some(texts_after_end(broker)) },
        }
    }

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
