//! Tells the user what came back after a start of the system, a board or a node, and from where. A
//! program has no disk, so each state of its sensors comes from a retained message, from the queue
//! of its session, or from a default.
//!
//! [`Restore::update`] makes one sentence for the line at the bottom of the Lab, such as "Board 1
//! started: sensors 1, 2 came from a queue." [`Restore::explanation`] answers its *Why?*.
//!
//! A `start` is the trace entry with which the parts started.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use super::names;
use crate::broker::status::FromDisk;
use crate::mqtt::Topic;
use crate::program::sensor::{Kept, StateMessage, list};
use crate::program::{ConnectionState, Origin, SensorName, SensorState};
use crate::system::{Action, NodeName};
use crate::text::{capitalized, counted, joined};
use crate::trace::{Entry, Event, MAX_NOTABLE, PacketEvent};
use crate::world::Snapshot;
use crate::world::snapshot::{BrokerView, HostView, NodeView};

/// More sensors or sessions than these are counted, not named.
const MAX_SENSORS: usize = 6;
const MAX_NAMES: usize = 2;
/// The trace is searched for restored messages for this long after a start, because a bridge may
/// wait 30 seconds before it connects.
const RECONNECT_TIME: Duration = Duration::from_secs(35);
/// That search also ends after so many entries.
const MAX_ENTRIES: usize = 20_000;

/// Where a state came from after a start.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Source {
    Session,
    Retained(Topic),
    Default,
}

/// Collects what the last start has restored, until the next command or click.
#[derive(Debug, Default)]
pub(crate) struct Restore {
    /// The command, or the first entry of the trace.
    start: Option<Arc<Entry>>,
    /// Where each program got the state of each sensor. This is collected over the snapshots, because a sensor that
    /// measures soon has a newer state.
    sources: BTreeMap<(NodeName, SensorName), Source>,
    /// The time of the last snapshot. Simulated time can go back.
    now: Duration,
    pub is_dismissed: bool,
}

/// The parts that a start has started, and that still run.
type Started<'a> = Vec<(&'a HostView, &'a NodeView)>;

fn started_by<'a>(snapshot: &'a Snapshot, start: &Entry) -> Started<'a> {
    let nodes =
        snapshot.hosts.iter().flat_map(|host| host.nodes.iter().map(move |node| (host, node)));
    let is_started = |host: &HostView, node: &NodeView| match &start.event {
        Event::Node { node: name, .. } => node.name() == name,
        Event::Power { board, .. } => host.name == *board,
        _ => true,
    };
    nodes.filter(|(host, node)| node.run().is_alive() && is_started(host, node)).collect()
}

impl Restore {
    /// Follows the last start in a new snapshot. Returns the entry of that start and one short
    /// sentence, or `None` if there is nothing to say.
    pub(crate) fn update(&mut self, snapshot: &Snapshot) -> Option<(Arc<Entry>, String)> {
        let start = last_start(snapshot);
        if start != self.start.as_ref() || snapshot.now < self.now {
            *self = Self { start: start.cloned(), ..Self::default() };
        }
        self.now = snapshot.now;
        let start = start?;
        let started = started_by(snapshot, start);
        let (host, node) = *started.first()?;
        self.collect(snapshot, start, &started);
        let disks = Disks::of(snapshot, &started);
        // The very first start of a system finds empty disks, and gets no sentence.
        let is_first_start = disks.as_ref().is_none_or(Disks::is_empty)
            && self.sources.values().all(|source| *source == Source::Default);
        let subject = match &start.event {
            Event::Node { .. } => names::part(&snapshot.system, node.name().as_str()),
            Event::Power { .. } => host.title.clone(),
            _ if is_first_start => return None,
            _ => "The system".to_owned(),
        };
        let has_program = started.iter().any(|(_, node)| matches!(node, NodeView::Program(_)));
        let summary = match (self.summary(snapshot), disks) {
            (Some(states), _) if has_program => states,
            (_, Some(disks)) => disks.text(),
            (_, None) => session_text(snapshot, start, node)?,
        };
        Some((Arc::clone(start), format!("{subject} started: {summary}.")))
    }

    /// The entry of the start, and some lines: its sentence, what came back to each part, and why.
    pub(crate) fn explanation(&mut self, snapshot: &Snapshot) -> Option<(Arc<Entry>, String)> {
        let (start, summary) = self.update(snapshot)?;
        let started = started_by(snapshot, &start);
        let mut lines = self.details(snapshot);
        if let Some(disks) = Disks::of(snapshot, &started) {
            lines.push(format!("{}{}.", capitalized(&disks.text()), disks.queues(snapshot)));
        }
        lines.insert(0, summary);
        lines.push(self.reasons(&started));
        Some((start, lines.join("\n")))
    }

    /// One general sentence for each mechanism that had a part in this start.
    fn reasons(&self, started: &Started<'_>) -> String {
        let has_source = |fits: fn(&Source) -> bool| self.sources.values().any(fits);
        let has_broker = |is_persistent: bool| {
            started.iter().any(|(_, node)| match node {
                NodeView::Broker(broker) => broker.persistent == is_persistent,
                NodeView::Program(_) | NodeView::Balancer(_) => false,
            })
        };
        let reasons = [
            (has_broker(false), "A broker without persistence keeps nothing when it ends."),
            (
                has_broker(true),
                "A broker with persistence keeps its retained messages and sessions on its disk.",
            ),
            (
                has_source(|source| matches!(source, Source::Retained(_))),
                "A broker sends the retained message of a topic to each new subscription.",
            ),
            (
                has_source(|source| *source == Source::Session),
                "A persistent session queues the messages that arrive while its client is offline.",
            ),
            (
                has_source(|source| *source == Source::Default),
                "A program uses a default when no broker has a state for it.",
            ),
        ];
        let reasons = reasons.into_iter().filter(|(applies, _)| *applies);
        let reasons: Vec<_> = reasons.map(|(_, reason)| reason).collect();
        if reasons.is_empty() {
            return "A program has no disk, so it has only what its broker sends it.".to_owned();
        }
        reasons.join(" ")
    }

    /// Notes the sources of the states that have come back since `start`.
    fn collect(&mut self, snapshot: &Snapshot, start: &Entry, started: &[(&HostView, &NodeView)]) {
        let is_system_start = !start.event.is_command();
        for (_, program) in snapshot.programs() {
            let has_started = started.iter().any(|(_, node)| *node.name() == program.name);
            for sensor in program.state.sensors() {
                let is_since_start =
                    sensor.origin.is_some_and(|(_, at)| is_system_start || at >= start.at);
                // After the start of a whole system, each sensor is named once: at its own board,
                // where `of` is `None`. A state from a queue counts even at a program that kept
                // running.
                let is_named = has_started && (sensor.of.is_none() || !is_system_start);
                if is_since_start
                    && let Some(source) = source(sensor)
                    && (source == Source::Session || is_named)
                {
                    let key = (program.name.clone(), sensor.name.clone());
                    self.sources.entry(key).or_insert(source);
                }
            }
        }
    }

    /// "sensors 1, 2 came from a queue, sensor 4 from defaults". A sensor is listed once: with the
    /// source at its owner if there is one, and else with that at its first viewer.
    fn summary(&self, snapshot: &Snapshot) -> Option<String> {
        let is_owner = |program: &NodeName, sensor: &SensorName| {
            snapshot.program(program).is_some_and(|(_, view)| {
                view.state.own_sensors.iter().any(|state| state.name == *sensor)
            })
        };
        let (of_owners, of_viewers): (Vec<_>, Vec<_>) =
            self.sources.iter().partition(|((program, sensor), _)| is_owner(program, sensor));
        let mut named: BTreeSet<_> = of_owners.iter().map(|((_, sensor), _)| sensor).collect();
        // Two boards may each have a sensor with the same name.
        let has_unique_names = named.len() == of_owners.len();
        let others = of_viewers.into_iter().filter(|((_, sensor), _)| named.insert(sensor));
        let mut all: Vec<_> = others.chain(of_owners).collect();
        all.sort_by_key(|((_, sensor), _)| sensor);
        let can_name = has_unique_names && all.len() <= MAX_SENSORS;
        let sources = all.into_iter().map(|((_, sensor), source)| {
            let from = match source {
                Source::Session => "a queue",
                Source::Retained(_) => "retained messages",
                Source::Default => "defaults",
            };
            (sensor, from.to_owned())
        });
        came_from(sources, can_name)
    }

    /// A line for each program: "Card 2 monitor: sensors 1, 2 came from the queue of its session, …".
    fn details(&self, snapshot: &Snapshot) -> Vec<String> {
        let lines = snapshot.programs().filter_map(|(_, program)| {
            let sources = self.sources.iter().filter(|((name, _), _)| *name == program.name);
            let sources = sources.map(|((_, sensor), source)| {
                let from = match source {
                    Source::Session => "the queue of its session".to_owned(),
                    Source::Retained(topic) => format!("the retained message on {topic}"),
                    Source::Default => "a default".to_owned(),
                };
                (sensor, from)
            });
            let name = names::part(&snapshot.system, program.name.as_str());
            Some(format!("{name}: {}.", came_from(sources, true)?))
        });
        lines.collect()
    }
}

/// Groups sensors by the words for their source, and only counts them unless `can_name`. `None` if
/// there are no sensors.
fn came_from<'a>(
    sources: impl Iterator<Item = (&'a SensorName, String)>,
    can_name: bool,
) -> Option<String> {
    let mut groups: Vec<(String, Vec<&SensorName>)> = Vec::new();
    for (sensor, from) in sources {
        match groups.iter_mut().find(|(known, _)| *known == from) {
            Some((_, sensors)) => sensors.push(sensor),
            None => groups.push((from, vec![sensor])),
        }
    }
    let parts = groups.into_iter().enumerate().map(|(index, (from, sensors))| {
        let names = if can_name { list(sensors) } else { counted(sensors.len(), "state") };
        format!("{names} {}from {from}", if index == 0 { "came " } else { "" })
    });
    parts.reduce(|text, part| format!("{text}, {part}"))
}

/// The last start, unless a command or a click came after it.
fn last_start(snapshot: &Snapshot) -> Option<&Arc<Entry>> {
    let trace = &snapshot.trace;
    let command = trace
        .iter()
        .rev()
        .find(|entry| entry.event.is_command() || matches!(entry.event, Event::Fresh));
    let start = match command.map(|entry| &entry.event) {
        // A full trace may have forgotten its first entry.
        None if trace.len() >= MAX_NOTABLE => None,
        None => trace.front(),
        Some(
            Event::Fresh
            | Event::Power { on: true, .. }
            | Event::Node { action: Action::Start | Action::Restart, .. },
        ) => command,
        Some(_) => None,
    }?;
    let mut sensors = snapshot.programs().flat_map(|(_, program)| &program.state.own_sensors);
    let is_clicked_later = |sensor: &SensorState| match sensor.origin {
        Some((Origin::Clicked, at)) => at > start.at,
        _ => false,
    };
    if sensors.any(is_clicked_later) { None } else { Some(start) }
}

/// Where a sensor's present state came from; `None` if it is neither restored nor a default.
fn source(sensor: &SensorState) -> Option<Source> {
    match &sensor.message {
        Some(StateMessage { topic, kept: Some(Kept::Retained), .. }) => {
            Some(Source::Retained(topic.clone()))
        }
        Some(StateMessage { kept: Some(Kept::Session), .. }) => Some(Source::Session),
        _ if matches!(sensor.origin, Some((Origin::Assumed, _))) => Some(Source::Default),
        _ => None,
    }
}

/// What the started brokers have read from their disks.
struct Disks<'a> {
    first_broker: &'a BrokerView,
    all: Vec<&'a FromDisk>,
}

impl<'a> Disks<'a> {
    /// None if no broker has started.
    fn of(snapshot: &'a Snapshot, started: &Started<'a>) -> Option<Self> {
        let brokers = started.iter().filter_map(|(host, node)| match node {
            NodeView::Broker(broker) => {
                Some((broker, &snapshot.lab.topics.get(&host.name)?.from_disk))
            }
            NodeView::Program(_) | NodeView::Balancer(_) => None,
        });
        let (brokers, all): (Vec<_>, _) = brokers.unzip();
        Some(Self { first_broker: brokers.first()?, all })
    }

    fn is_empty(&self) -> bool {
        self.all.iter().all(|disk| disk.retained + disk.sessions == 0)
    }

    fn text(&self) -> String {
        let broker = self.first_broker;
        if !self.is_empty() {
            let retained: usize = self.all.iter().map(|disk| disk.retained).sum();
            let sessions: usize = self.all.iter().map(|disk| disk.sessions).sum();
            return format!(
                "{} had {} and {}",
                if self.all.len() == 1 { "the disk" } else { "the disks" },
                counted(retained, "retained message"),
                counted(sessions, "session")
            );
        }
        match broker.role {
            // This is also true of a broker that has never run before.
            _ if !broker.persistent => {
                "the broker has no persistence, so it has restored nothing from a disk".to_owned()
            }
            _ if !broker.reports_status => {
                format!("the broker ({}) does not report what was on its disk", broker.engine)
            }
            Some(role) => format!("its role is \"{role}\""),
            None => "its disk had no retained message and no session".to_owned(),
        }
    }

    /// ", with 1 message queued for Card 2 monitor"; empty if no message was queued.
    fn queues(&self, snapshot: &Snapshot) -> String {
        let queues = || self.all.iter().flat_map(|disk| &disk.waiting);
        let clients: BTreeSet<_> =
            queues().map(|(client, _)| names::client(&snapshot.system, client.as_str())).collect();
        let names = match clients.len() {
            0 => return String::new(),
            1..=MAX_NAMES => joined(clients, "and"),
            count => counted(count, "client"),
        };
        let messages: usize = queues().map(|(_, count)| count).sum();
        format!(", with {} queued for {names}", counted(messages, "message"))
    }
}

/// What a program without sensors has got back.
fn session_text(snapshot: &Snapshot, start: &Entry, node: &NodeView) -> Option<String> {
    let NodeView::Program(program) = node else { return None };
    let ConnectionState::Online { session_present, .. } = program.state.connection else {
        return None;
    };
    let received = kept_messages(snapshot, start)
        .filter(|(_, event)| event.connection.cable.as_str() == program.name.as_str());
    let (retained, waiting): (Vec<_>, Vec<_>) =
        received.partition(|(kept, _)| *kept == Kept::Retained);
    let retained = counted(retained.len(), "retained message");
    Some(if session_present {
        format!(
            "it received {retained}, and {} from the queue of its session",
            counted(waiting.len(), "message")
        )
    } else {
        format!("it received {retained}, and has a new session")
    })
}

/// The messages that brokers sent after a start, and had from before it.
pub(crate) fn kept_messages<'a>(
    snapshot: &'a Snapshot,
    start: &Entry,
) -> impl Iterator<Item = (Kept, &'a PacketEvent)> + use<'a> {
    let until = start.at + RECONNECT_TIME;
    let first = start.number;
    let entries =
        snapshot.entries.since(first).take(MAX_ENTRIES).take_while(move |entry| entry.at < until);
    entries.filter_map(move |entry| {
        let Event::Packet(event) = &entry.event else { return None };
        let publish = event.message()?;
        if !event.outcome.arrived() || event.sender().as_board().is_none() {
            return None;
        }
        // Between brokers, live messages keep their retain flag, too.
        if publish.retain && event.receiver().as_board().is_none() {
            return Some((Kept::Retained, event));
        }
        // A message that the broker got before the start has waited in a session.
        let is_from_before = snapshot.lab.journeys.came_with(entry)? < first;
        if is_from_before { Some((Kept::Session, event)) } else { None }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::gui::fixtures::SimLab;
    use crate::system::Command;

    fn sentence(lab: &mut SimLab) -> String {
        Restore::default().update(&lab.snapshot()).map(|(_, text)| text).unwrap_or_default()
    }

    fn details(lab: &mut SimLab) -> String {
        Restore::default().explanation(&lab.snapshot()).map(|(_, text)| text).unwrap_or_default()
    }

    #[test]
    fn a_program_has_its_states_from_retained_messages_or_from_its_session() {
        let mut lab = SimLab::builtin("dual-board");
        assert_eq!(sentence(&mut lab), "", "a first start");
        assert_eq!(
            sentence(lab.act("card2_monitor", Action::Restart)),
            "Card 2 monitor started: sensors 1, 2, 3, 4, 5, 6 came from retained messages."
        );
        assert_eq!(sentence(lab.click("card1_monitor", 1)), "", "a click ends it");
        lab.act("card2_monitor", Action::Kill).click("card1_monitor", 3);
        assert_eq!(
            sentence(lab.act("card2_monitor", Action::Start)),
            "Card 2 monitor started: sensors 1, 2, 3 came from a queue, sensors 4, 5, 6 from retained messages."
        );
        assert_eq!(
            details(&mut lab).lines().nth(1),
            Some(
                "Card 2 monitor: sensors 1, 2, 3 came from the queue of its session, \
                 sensors 4, 5, 6 from the retained message on sensors/all."
            )
        );
    }

    #[test]
    fn a_sensor_that_comes_back_to_two_programs_is_named_once() {
        let mut lab = SimLab::builtin("dual-board");
        lab.act("global_display", Action::Kill).click("card2_monitor", 5).power("board2", false);
        assert_eq!(
            sentence(lab.power("board2", true)),
            "Board 2 started: sensors 1, 2, 3, 4, 5, 6 came from retained messages."
        );
    }

    #[test]
    fn a_board_and_a_broker_say_what_was_on_the_disk() {
        let mut lab = SimLab::builtin("dual-board");
        lab.cut("bridge_to_broker1").click("card1_monitor", 1).power("board1", false);
        assert_eq!(
            sentence(lab.power("board1", true)),
            "Board 1 started: sensors 1, 2, 3 came from retained messages."
        );
        assert_eq!(
            details(&mut lab).lines().nth(2),
            Some(
                "The disk had 2 retained messages and 2 sessions, with 1 message queued for bridge_to_broker1."
            )
        );
        assert_eq!(
            sentence(lab.act("board1", Action::Restart)),
            "Board 1's broker started: the disk had 2 retained messages and 2 sessions."
        );
    }

    #[test]
    fn a_node_that_has_never_run_has_lost_nothing() {
        let mut lab = SimLab::builtin("cluster");
        assert_eq!(
            sentence(lab.power("node4", true)),
            "Node 4 started: the broker has no persistence, so it has restored nothing from a disk."
        );
    }

    #[test]
    fn a_program_without_sensors_counts_what_waited() {
        let mut lab = SimLab::builtin("counting");
        lab.act("tally2", Action::Stop)
            .execute(Command::Publish { program: NodeName::new("counter"), count: 30 });
        assert_eq!(
            sentence(lab.act("tally2", Action::Start)),
            "Tally 2 started: it received 0 retained messages, and 30 messages from the queue of its session."
        );
    }
}
