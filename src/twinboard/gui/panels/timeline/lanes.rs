//! Decides which lanes (rows) the *Timeline* tab has, in which order, and what is in each. It reads
//! the history in a snapshot, and draws nothing.
//!
//! A lane has [`Span`]s, and *marks* for single events: commands, problems and new values. A sensor
//! has one lane for its true state, and one for each of its tiles. Where a tile lags behind, it
//! gets a span "out of date".

use std::collections::BTreeSet;
use std::time::Duration;

use twinboard_configuration::system::{Action, BridgeName};
use twinboard_execution::trace::Event;
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::history::{Change, ChangeKind, Problem};
use twinboard_execution::world::reading::truth::{Owner, Tile};
use twinboard_execution::world::snapshot::{HostView, NodeView, ProgramView};
use twinboard_messaging::program::sensor::Liveness;
use twinboard_messaging::program::state::MISSING;
use twinboard_messaging::program::{SensorName, SensorState};
use twinboard_messaging::text::counted;

use super::condition::{changes, conditions};
use super::{absences, special_lanes};
use crate::gui::context::view::ViewContext;
use crate::gui::parts::{self, http::Listener};
use crate::gui::style::text;
use crate::gui::texts::names;

/// A tile that follows its sensor within this time is not out of date.
const USUAL_DELAY: Duration = Duration::from_millis(300);

/// This many tallies have their lanes above the brokers. More would push the brokers out of view.
const FEW_TALLIES: usize = 2;
/// This many bridges have their lanes above the sensors. More would push the sensors out of view.
const FEW_BRIDGES: usize = 2;

/// What a lane shows.
#[derive(Clone, Copy)]
pub(super) enum Source<'a> {
    /// A sensor at its own program, or as its device has published it.
    Truth(Owner<'a>, &'a SensorName),
    /// A sensor as a program shows it, and the truth, if that is known.
    Shown(&'a ProgramView, &'a SensorName, Option<&'a Tile<'a>>),
    Node(&'a HostView, &'a NodeView),
    Bridge(&'a str),
    /// The numbers that a program has received.
    Numbers(&'a ProgramView),
    /// How many nodes of a cluster run.
    Members,
    /// The requests to the HTTP listener of a board.
    Requests(&'a HostView),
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
    /// A state that waited in a queue while the tile's program was stopped.
    Queued(Option<bool>),
    Runs,
    Connected,
    /// Connected to, or delivered by, the board with this index.
    Machine(usize),
    /// Numbers that never arrived, or requests that failed.
    Failed,
    /// Numbers that came again, requests without an answer, or a state that a tile has missed.
    Doubtful,
    /// Not connected, or with a fault that lets some packets pass.
    Impaired,
    /// Cut, stopped or without power.
    Down,
    /// It is not part of the system until the user starts it.
    Spare,
}

/// All lanes, from the top down: what the system is about, the bridges and brokers, the sensors,
/// the programs, and the links between peers. The order depends only on the system, so no lane moves
/// while it runs.
pub(super) fn sources(cx: &ViewContext) -> Vec<Source<'_>> {
    let tallies =
        cx.programs().filter(|(_, program)| program.state.shown.number(MISSING).is_some());
    let mut numbers: Vec<_> = tallies.map(|(_, program)| Source::Numbers(program)).collect();
    // The trace has no history of a broker that runs elsewhere, nor of its bridges.
    let local_brokers = cx.brokers().filter(|(_, broker)| !parts::remote::is_remote(cx, broker));
    let bridges = local_brokers.flat_map(|(_, broker)| &broker.bridges);
    let (peers, bridges): (Vec<_>, Vec<_>) =
        bridges.partition(|bridge| cx.system.opposite_bridge(&bridge.name).is_some());
    let nodes = cx.hosts.iter().flat_map(|host| host.nodes.iter().map(move |node| (host, node)));
    // The clients of the console come and go.
    let nodes = nodes.filter(|(_, node)| !node.is_of_console());
    let nodes = nodes.filter(|(_, node)| cx.system.remote_address(node.name().as_str()).is_none());
    let (programs, mut brokers): (Vec<_>, Vec<_>) =
        nodes.partition(|(_, node)| matches!(node, NodeView::Program(_)));
    brokers.sort_by_key(|(_, node)| matches!(node, NodeView::Balancer(_)));
    let (with_several_brokers, programs): (Vec<_>, Vec<_>) =
        programs.into_iter().partition(|(_, node)| parts::can_move(&cx.system, node.name()));
    let lanes = |nodes: Vec<_>| nodes.into_iter().map(|(host, node)| Source::Node(host, node));

    // The groups are now joined, from the top down.
    let mut sensors = sensor_lanes(cx);
    let mut bridges: Vec<_> =
        bridges.iter().map(|bridge| Source::Bridge(bridge.name.as_str())).collect();
    // The user has added these tiles, so they come before the system's own sensors.
    let mut all = device_lanes(cx);
    // A system without a balancer, a cluster, a standby or an HTTP listener is about its sensors.
    if !parts::has_any(&cx.system) && !sensors.is_empty() {
        if bridges.len() <= FEW_BRIDGES {
            all.append(&mut bridges);
        }
        all.append(&mut sensors);
    }
    if cx.hosts.iter().any(|host| parts::cluster::is_node(&cx.system, &host.name)) {
        all.push(Source::Members);
    }
    all.extend(
        cx.hosts.iter().filter(|host| Listener::of(cx, &host.name).is_some()).map(Source::Requests),
    );
    if numbers.len() <= FEW_TALLIES {
        all.append(&mut numbers);
    }
    all.extend(lanes(with_several_brokers));
    all.extend(bridges);
    all.extend(lanes(brokers).chain(numbers).chain(sensors).chain(lanes(programs)));
    all.extend(peers.iter().map(|bridge| Source::Bridge(bridge.name.as_str())));
    all
}

/// For each sensor of a program, the lane of its true state, and then those of the tiles that show
/// it. A tile whose sensor is not known has only its own lane.
fn sensor_lanes(cx: &ViewContext) -> Vec<Source<'_>> {
    let tiles = cx.tiles();
    let with_known_sensor: BTreeSet<_> =
        tiles.iter().map(|tile| (&tile.viewer.name, &tile.shown.name)).collect();
    let mut lanes = Vec::new();
    for (_, program) in cx.programs() {
        for SensorState { name, .. } in &program.state.own_sensors {
            lanes.push(Source::Truth(Owner::Program(program), name));
            for tile in tiles.iter().filter(|tile| tile.is_of(program, name)) {
                lanes.push(Source::Shown(tile.viewer, &tile.shown.name, Some(tile)));
            }
        }
        for SensorState { name, .. } in &program.state.remote_sensors {
            if !with_known_sensor.contains(&(&program.name, name)) {
                lanes.push(Source::Shown(program, name, None));
            }
        }
    }
    lanes
}

/// Two lanes for each tile that shows the value of a device: what was published, and what the tile shows.
fn device_lanes(cx: &ViewContext) -> Vec<Source<'_>> {
    let tiles = cx.tiles().iter().filter(|tile| tile.owner.program().is_none());
    let lanes = tiles.flat_map(|tile| {
        [
            Source::Truth(tile.owner, &tile.truth.name),
            Source::Shown(tile.viewer, &tile.shown.name, Some(tile)),
        ]
    });
    lanes.collect()
}

impl<'a> Source<'a> {
    /// Its title, which is bold, and the words after it.
    pub(super) fn title(self, snapshot: &Snapshot) -> (String, String) {
        let name = |program: &ProgramView| names::part(&snapshot.system, program.name.as_str());
        match self {
            Self::Truth(Owner::Program(program), sensor) => {
                (sensor.label(), format!("at {}", name(program)))
            }
            Self::Truth(Owner::Device(_), sensor) => (sensor.label(), "at its device".to_owned()),
            Self::Shown(program, _, Some(_)) => (String::new(), format!("on {}", name(program))),
            Self::Shown(program, sensor, None) => (sensor.label(), format!("on {}", name(program))),
            Self::Node(_, node) => {
                (names::part(&snapshot.system, node.name().as_str()), String::new())
            }
            Self::Bridge(bridge) => {
                let is_peer = snapshot.system.opposite_bridge(&BridgeName::new(bridge)).is_some();
                ((if is_peer { "Link" } else { "Bridge" }).to_owned(), bridge.to_owned())
            }
            Self::Members => ("Nodes that run".to_owned(), String::new()),
            Self::Requests(host) => ("Requests".to_owned(), format!("to {}", host.title)),
            Self::Numbers(program) => (name(program), "numbers".to_owned()),
        }
    }

    /// Its whole name: "Sensor 2 on Global display".
    pub(super) fn name(self, snapshot: &Snapshot) -> String {
        let (title, words) = self.title(snapshot);
        let title = if let Self::Shown(_, sensor, _) = self { sensor.label() } else { title };
        format!("{title} {words}").trim_end().to_owned()
    }

    /// The changes that have a mark, oldest first.
    pub(super) fn marks(self, snapshot: &'a Snapshot) -> Vec<&'a Change> {
        let mut all = match self {
            Self::Truth(owner, sensor) => return owner.lane(snapshot, sensor).iter().collect(),
            Self::Shown(program, sensor, _) => {
                return snapshot.lab.history.sensor(&program.name, sensor).iter().collect();
            }
            Self::Node(host, node) => changes(snapshot, node.name().as_str(), Some(&host.name)),
            Self::Bridge(name) => changes(snapshot, name, None),
            Self::Numbers(_) | Self::Members | Self::Requests(_) => Vec::new(),
        };
        let is_tally =
            matches!(self, Self::Node(_, NodeView::Program(program)) if program.state.is_tally());
        all.retain(|change| match &change.what {
            // A tally receives any message on its topics, so one without a number is not a fault.
            ChangeKind::Problem(Problem::Reported(entry)) if is_tally => !matches!(
                entry.event,
                Event::Program { event: twinboard_messaging::program::Event::Ignored { .. }, .. }
            ),
            what => matches!(what, ChangeKind::Command(_) | ChangeKind::Problem(_)),
        });
        all
    }

    /// Its spans until `now`, in the order in which they are painted.
    pub(super) fn spans(self, snapshot: &Snapshot, now: Duration) -> Vec<Span> {
        match self {
            Self::Truth(owner, sensor) => states(snapshot, owner, sensor, now),
            Self::Shown(program, sensor, tile) => {
                let mut shown = states(snapshot, Owner::Program(program), sensor, now);
                let mut wrong = Vec::new();
                if let Some(tile) = tile {
                    let truth = states(snapshot, tile.owner, &tile.truth.name, now);
                    wrong = differences(&shown, &truth);
                    shown = absences::fill(snapshot, tile, shown, &truth);
                }
                mark_silence(&mut shown, program, sensor);
                [shown, wrong].concat()
            }
            Self::Node(host, node) => {
                let mut spans = conditions(snapshot, node.name().as_str(), Some(&host.name), now);
                if let NodeView::Broker(broker) = node
                    && broker.role.is_none()
                    && let Some(last) = spans.last_mut()
                    && last.kind == SpanKind::Runs
                    && let Some(table) = snapshot.lab.topics.get(&host.name)
                {
                    let retained = table.from_disk.retained;
                    let sessions = table.from_disk.sessions;
                    if retained + sessions > 0 {
                        last.text = format!(
                            "running, restored {} and {} from its disk",
                            counted(retained, "retained message"),
                            counted(sessions, "session")
                        );
                    }
                }
                spans
            }
            Self::Bridge(name) => conditions(snapshot, name, None, now),
            Self::Numbers(program) => special_lanes::numbers(snapshot, &program.name),
            Self::Members => special_lanes::members(snapshot, now),
            Self::Requests(host) => special_lanes::requests(snapshot, &host.name),
        }
    }
}

/// What a program has shown of a sensor while it ran, or what a device has published.
fn states(snapshot: &Snapshot, owner: Owner<'_>, sensor: &SensorName, now: Duration) -> Vec<Span> {
    let is_end = |change: &&Change| {
        matches!(change.what, ChangeKind::Successor { has_come: false })
            || matches!(
                change.command(),
                Some(
                    Event::Power { on: false, .. }
                        | Event::Node { action: Action::Stop | Action::Kill | Action::Restart, .. }
                )
            )
    };
    let commands = owner.program().map(|program| {
        let board = snapshot.program(&program.name).map(|(host, _)| &host.name);
        changes(snapshot, program.name.as_str(), board)
    });
    // The times at which the program ended. A state lasts until the next value or the next end.
    let ends: Vec<_> =
        commands.into_iter().flatten().filter(is_end).map(|change| change.at).collect();
    let lane = owner.lane(snapshot, sensor);
    let spans = lane.iter().enumerate().filter_map(|(index, change)| {
        let ChangeKind::Value(state, text) = &change.what else { return None };
        let next = lane.get(index + 1).map_or(now, |next| next.at);
        let end = ends
            .get(ends.partition_point(|at| *at < change.at))
            .copied()
            .filter(|at| *at > change.at);
        let shown = SensorState { state: *state, text: text.clone(), ..SensorState::default() };
        // A value such as "21.5 °C" is also drawn in a chart.
        let number = text
            .as_deref()
            .and_then(|text| text.split(' ').next()?.parse().ok())
            .filter(|number: &f32| number.is_finite());
        Some(Span {
            from: change.at,
            to: end.map_or(next, |end| end.min(next)),
            kind: SpanKind::State(*state, number),
            text: shown.words().to_owned(),
        })
    });
    spans.collect()
}

/// While the source of a sensor is gone, its last state ends at the last heartbeat.
fn mark_silence(shown: &mut Vec<Span>, program: &ProgramView, name: &SensorName) {
    if let Some(sensor) = program.state.remote_sensors.iter().find(|sensor| sensor.name == *name)
        && let Liveness::Gone { since } = sensor.liveness()
        && let Some(last) = shown.last_mut()
    {
        let from = since.max(last.from).min(last.to);
        let to = std::mem::replace(&mut last.to, from);
        shown.push(Span { from, to, kind: SpanKind::Doubtful, text: "no heartbeat".to_owned() });
    }
}

/// The times in which a tile differs from its sensor for longer than usual.
fn differences(shown: &[Span], truth: &[Span]) -> Vec<Span> {
    let mut all: Vec<Span> = Vec::new();
    for span in shown {
        let later = &truth[truth.partition_point(|other| other.to <= span.from)..];
        for other in later
            .iter()
            .take_while(|other| other.from < span.to)
            .filter(|other| other.text != span.text)
        {
            let from = span.from.max(other.from);
            let to = span.to.min(other.to);
            match all.last_mut() {
                Some(last) if last.to >= from => last.to = to,
                _ => all.push(Span { from, to, kind: SpanKind::Wrong, text: String::new() }),
            }
        }
    }
    all.retain(|span| span.to >= span.from + USUAL_DELAY);
    // While its program restarts, a sensor has no state for a moment.
    all.dedup_by(|next, last| {
        let continues = next.from < last.to + USUAL_DELAY;
        if continues {
            last.to = next.to;
        }
        continues
    });
    for span in &mut all {
        span.text = format!(
            "out of date for {}",
            text::duration(span.to.saturating_sub(span.from).as_secs().max(1))
        );
    }
    all
}
