//! The lanes of the timeline, made from the history of a snapshot. It knows no window.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::cable::{CableCommand, FaultKind};
use crate::gui::widgets::context::ViewContext;
use crate::gui::widgets::{names, text};
use crate::program::{SensorName, SensorState};
use crate::run::story::Subject;
use crate::system::{Action, HostName, NodeName};
use crate::text::counted;
use crate::trace::Event;
use crate::world::Snapshot;
use crate::world::history::{Change, MAX_CHANGES, What};
use crate::world::snapshot::{HostView, NodeView, ProgramView};

/// A tile that follows its sensor within this time is not out of date.
const USUAL_DELAY: Duration = Duration::from_millis(300);

/// What a lane shows.
#[derive(Clone, Copy)]
pub(super) enum Source<'a> {
    /// A sensor at its own program.
    Truth(&'a ProgramView, &'a SensorName),
    /// A sensor as a program shows it, and the program that has it, if that is part of the system.
    Shown(&'a ProgramView, &'a SensorName, Option<&'a ProgramView>),
    Node(&'a HostView, &'a NodeView),
    Bridge(&'a str),
    /// The numbers that a program has received.
    Numbers(&'a ProgramView),
}

/// A time in which a lane has one state.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Span {
    pub from: Duration,
    pub to: Duration,
    pub kind: SpanKind,
    pub text: String,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum SpanKind {
    /// The state of a sensor, and its value if that is a number.
    State(Option<bool>, Option<f32>),
    /// It lies over the states of a tile that differs from its sensor.
    Wrong,
    Runs,
    Connected,
    /// Not connected, or with a fault that lets some packets pass.
    Impaired,
    /// Cut, stopped or without power.
    Down,
}

/// All lanes, from the top down: the sensor in `focus`, the bridges and brokers, the other sensors, and the programs.
pub(super) fn sources<'a>(cx: &'a ViewContext, focus: Option<&Subject>) -> Vec<Source<'a>> {
    let (tiles, mut sensors) = (cx.tiles(), Vec::new());
    let owned: BTreeSet<_> =
        tiles.iter().map(|tile| (&tile.viewer.name, &tile.shown.name)).collect();
    for (_, program) in cx.programs() {
        for SensorState { name, .. } in &program.state.own_sensors {
            let shown = tiles.iter().filter(|tile| tile.is_of(program, name));
            let shown = shown.map(|tile| Source::Shown(tile.viewer, name, Some(program)));
            let is_focus = matches!(focus, Some(Subject::Sensor(own, sensor)) if (own, sensor) == (&program.name, name));
            sensors.insert(
                if is_focus { 0 } else { sensors.len() },
                [Source::Truth(program, name)].into_iter().chain(shown).collect::<Vec<_>>(),
            );
        }
        let others = program
            .state
            .remote_sensors
            .iter()
            .filter(|own| !owned.contains(&(&program.name, &own.name)));
        sensors.extend(others.map(|own| vec![Source::Shown(program, &own.name, None)]));
    }
    let numbers = cx.programs().filter(|(_, own)| own.state.shown.number("missing").is_some());
    let bridges = cx.brokers().flat_map(|(_, broker)| &broker.bridges);
    let nodes = cx.hosts.iter().flat_map(|host| host.nodes.iter().map(move |node| (host, node)));
    // The clients of the console come and go.
    let nodes = nodes.filter(|(_, node)| !node.is_of_console());
    let (programs, brokers): (Vec<_>, Vec<_>) =
        nodes.partition(|(_, node)| matches!(node, NodeView::Program(_)));
    let mut sensors = sensors.into_iter();
    let mut all = sensors.next().unwrap_or_default();
    all.extend(numbers.map(|(_, own)| Source::Numbers(own)));
    all.extend(bridges.map(|bridge| Source::Bridge(bridge.name.as_str())));
    all.extend(brokers.into_iter().map(|(host, node)| Source::Node(host, node)));
    all.extend(sensors.flatten());
    all.extend(programs.into_iter().map(|(host, node)| Source::Node(host, node)));
    all
}

impl<'a> Source<'a> {
    /// Its title, which is bold, and the words after it.
    pub(super) fn title(self, snapshot: &Snapshot) -> (String, String) {
        let name = |program: &ProgramView| names::part(&snapshot.system, program.name.as_str());
        let sensor = |own: &SensorName| names::in_words(&own.title());
        match self {
            Self::Truth(program, own) => (sensor(own), format!("at {}", name(program))),
            Self::Shown(program, _, Some(_)) => (String::new(), format!("on {}", name(program))),
            Self::Shown(program, own, None) => (sensor(own), format!("on {}", name(program))),
            Self::Node(_, node) => {
                (names::part(&snapshot.system, node.name().as_str()), String::new())
            }
            Self::Bridge(bridge) => ("Bridge".to_owned(), bridge.to_owned()),
            Self::Numbers(program) => ("Numbers".to_owned(), name(program)),
        }
    }

    /// Its whole name: "Sensor 2 on Global display".
    pub(super) fn name(self, snapshot: &Snapshot) -> String {
        let (title, words) = self.title(snapshot);
        let title =
            if let Self::Shown(_, own, _) = self { names::in_words(&own.title()) } else { title };
        format!("{title} {words}").trim_end().to_owned()
    }

    /// The changes that have a mark, oldest first.
    pub(super) fn marks(self, snapshot: &'a Snapshot) -> Vec<&'a Change> {
        let mut all = match self {
            Self::Truth(program, own) | Self::Shown(program, own, _) => {
                return snapshot.lab.history.sensor(&program.name, own).iter().collect();
            }
            Self::Node(host, node) => changes(snapshot, node.name().as_str(), Some(&host.name)),
            Self::Bridge(name) => changes(snapshot, name, None),
            Self::Numbers(_) => Vec::new(),
        };
        all.retain(|change| matches!(change.what, What::Command(_) | What::Problem(_)));
        all
    }

    /// Its spans until `now`, in the order in which they are painted.
    pub(super) fn spans(self, snapshot: &Snapshot, now: Duration) -> Vec<Span> {
        match self {
            Self::Truth(program, own) | Self::Shown(program, own, None) => {
                states(snapshot, program, own, now)
            }
            Self::Shown(program, own, Some(owner)) => {
                let shown = states(snapshot, program, own, now);
                let wrong = differences(&shown, &states(snapshot, owner, own, now));
                [shown, wrong].concat()
            }
            Self::Node(host, node) => {
                let mut spans = conditions(snapshot, node.name().as_str(), Some(&host.name), now);
                let last = spans.last_mut().filter(|last| {
                    last.kind == SpanKind::Runs && matches!(node, NodeView::Broker(_))
                });
                if let Some((last, table)) = last.zip(snapshot.lab.topics.get(&host.name)) {
                    let (retained, sessions) = (table.from_disk.retained, table.from_disk.sessions);
                    if retained + sessions > 0 {
                        last.text = format!(
                            "restored {} and {} from its disk",
                            counted(retained, "retained message"),
                            counted(sessions, "session")
                        );
                    }
                }
                spans
            }
            Self::Bridge(name) => conditions(snapshot, name, None, now),
            Self::Numbers(_) => Vec::new(),
        }
    }
}

/// The changes of a part, with those of the power of its board.
fn changes<'a>(snapshot: &'a Snapshot, part: &str, board: Option<&HostName>) -> Vec<&'a Change> {
    let history = &snapshot.lab.history;
    let others = board
        .filter(|board| board.as_str() != part)
        .into_iter()
        .flat_map(|board| history.part(board.as_str()));
    let power = others.filter(|change| matches!(change.command(), Some(Event::Power { .. })));
    let mut all: Vec<_> = history.part(part).iter().chain(power).collect();
    all.sort_by_key(|change| change.number);
    all
}

/// What is known of a part after some changes.
#[derive(Default)]
struct Condition {
    down: Option<&'static str>,
    /// The fault of its cable, and whether that lets nothing pass.
    fault: Option<(String, bool)>,
    /// None for a part that makes no connection.
    is_connected: Option<bool>,
}

impl Condition {
    /// Returns whether the part has started.
    fn follow(&mut self, change: &Change) -> bool {
        match (&change.what, change.command()) {
            (What::Connected, _) => self.is_connected = Some(true),
            (What::Disconnected, _) => self.is_connected = Some(false),
            (_, Some(Event::Power { on, .. })) => {
                self.down = (!on).then_some("no power");
                return *on;
            }
            (_, Some(Event::Node { action, .. } | Event::Bridge { action, .. })) => {
                self.down = match action {
                    Action::Stop => Some("stopped"),
                    Action::Kill => Some("killed"),
                    Action::Freeze => Some("frozen"),
                    Action::Start | Action::Restart | Action::Thaw => None,
                };
                return matches!(action, Action::Start | Action::Restart);
            }
            (_, Some(Event::Cable { command: CableCommand::Set(fault), .. }))
                if fault.kind.lasts() =>
            {
                self.fault = Some(match fault.kind {
                    FaultKind::Cut(_) => ("cut".to_owned(), true),
                    FaultKind::Silent(_) => ("cut silently".to_owned(), true),
                    FaultKind::Hold(_) => ("holds packets".to_owned(), false),
                    _ => (fault.to_string(), false),
                });
            }
            (
                _,
                Some(Event::Cable { command: CableCommand::Mend | CableCommand::Clear(_), .. }),
            ) => self.fault = None,
            _ => {}
        }
        false
    }

    fn look(&self) -> (SpanKind, &str) {
        match (self.down, &self.fault, self.is_connected) {
            (Some(words), ..) => (SpanKind::Down, words),
            // The cable with the name of a broker is that of its other clients.
            (None, _, None) => (SpanKind::Runs, ""),
            (None, Some((words, is_cut)), _) => {
                (if *is_cut { SpanKind::Down } else { SpanKind::Impaired }, words)
            }
            (None, None, Some(false)) => (SpanKind::Impaired, "not connected"),
            (None, None, Some(true)) => (SpanKind::Connected, "connected"),
        }
    }
}

/// When a bridge or a node ran, was connected or was down.
fn conditions(
    snapshot: &Snapshot,
    part: &str,
    board: Option<&HostName>,
    now: Duration,
) -> Vec<Span> {
    let (history, system) = (&snapshot.lab.history, &snapshot.system);
    let lane = history.part(part);
    let is_spare = system.is_spare(&NodeName::new(part));
    let connects = board.is_none()
        || board.is_some_and(|own| own.as_str() != part)
            && lane.iter().any(|own| matches!(own.what, What::Connected));
    let mut condition = Condition {
        down: is_spare.then_some("spare"),
        is_connected: connects.then_some(false),
        fault: None,
    };
    let forgotten = lane.front().filter(|_| lane.len() == MAX_CHANGES).map(|first| first.at);
    let start = forgotten.or(history.start.map(|(_, at)| at)).unwrap_or(now);
    let (kind, words) = condition.look();
    let mut spans = vec![Span { from: start, to: now, kind, text: words.to_owned() }];
    for change in changes(snapshot, part, board) {
        let has_started = condition.follow(change);
        condition.is_connected = condition.is_connected.filter(|_| connects);
        let (kind, words) = condition.look();
        if let Some(last) =
            spans.last_mut().filter(|last| has_started || (last.kind, &*last.text) != (kind, words))
        {
            last.to = change.at.max(last.from);
            let from = last.to;
            spans.push(Span { from, to: now, kind, text: words.to_owned() });
        }
    }
    spans
}

/// What a program has shown of a sensor, while it ran.
fn states(
    snapshot: &Snapshot,
    program: &ProgramView,
    sensor: &SensorName,
    now: Duration,
) -> Vec<Span> {
    let board = snapshot.program(&program.name).map(|(host, _)| &host.name);
    let is_end = |change: &&Change| {
        matches!(
            change.command(),
            Some(
                Event::Power { on: false, .. }
                    | Event::Node { action: Action::Stop | Action::Kill | Action::Restart, .. }
            )
        )
    };
    let ends: Vec<_> = changes(snapshot, program.name.as_str(), board)
        .into_iter()
        .filter(is_end)
        .map(|own| own.at)
        .collect();
    let lane = snapshot.lab.history.sensor(&program.name, sensor);
    let spans = lane.iter().enumerate().filter_map(|(index, change)| {
        let What::Value(state, text) = &change.what else { return None };
        let next = lane.get(index + 1).map_or(now, |next| next.at);
        let end = ends
            .get(ends.partition_point(|at| *at < change.at))
            .copied()
            .filter(|at| *at > change.at);
        let shown = SensorState { state: *state, text: text.clone(), ..SensorState::default() };
        let number = text
            .as_deref()
            .and_then(|text| text.split(' ').next()?.parse().ok())
            .filter(|own: &f32| own.is_finite());
        Some(Span {
            from: change.at,
            to: end.map_or(next, |end| end.min(next)),
            kind: SpanKind::State(*state, number),
            text: shown.words().to_owned(),
        })
    });
    spans.collect()
}

/// The times in which a tile differs from its sensor for longer than usual.
fn differences(shown: &[Span], truth: &[Span]) -> Vec<Span> {
    let mut all: Vec<Span> = Vec::new();
    for own in shown {
        let later = &truth[truth.partition_point(|other| other.to <= own.from)..];
        for other in later
            .iter()
            .take_while(|other| other.from < own.to)
            .filter(|other| other.text != own.text)
        {
            let (from, to) = (own.from.max(other.from), own.to.min(other.to));
            match all.last_mut() {
                Some(last) if last.to >= from => last.to = to,
                _ => all.push(Span { from, to, kind: SpanKind::Wrong, text: String::new() }),
            }
        }
    }
    all.retain(|span| span.to >= span.from + USUAL_DELAY);
    for span in &mut all {
        span.text = format!(
            "out of date for {}",
            text::duration(span.to.saturating_sub(span.from).as_secs().max(1))
        );
    }
    all
}
