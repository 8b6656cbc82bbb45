//! The sentence after a start of the system, a board, a broker or a program: what came back, and from where. It reads
//! only snapshots, and knows no window.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use super::names;
use crate::mqtt::Topic;
use crate::program::sensor::{Kept, StateMessage, list};
use crate::program::{ConnectionState, Origin, SensorName, SensorState};
use crate::system::{Action, NodeName};
use crate::text::counted;
use crate::trace::{Entry, Event, MAX_NOTABLE, PacketEvent};
use crate::world::Snapshot;
use crate::world::snapshot::{HostView, NodeView};

/// More sensors, topics or sessions than these are counted, not named.
const MAX_SENSORS: usize = 6;
const MAX_NAMES: usize = 2;
/// What a start brings back comes within this time and so many entries: a bridge may wait 30 seconds before it dials.
const RECONNECT_TIME: Duration = Duration::from_secs(35);
const MAX_ENTRIES: usize = 20_000;

/// Where a state came from after a start.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Source {
    Session,
    Retained(Topic),
    Default,
}

/// The last start, while nothing else was done.
#[derive(Debug, Default)]
pub(crate) struct Restore {
    /// The command, or the first entry of the trace.
    start: Option<Arc<Entry>>,
    /// They are collected, because a sensor that measures soon has a newer state.
    sources: BTreeMap<(NodeName, SensorName), Source>,
    /// The time of the last snapshot. Simulated time can go back.
    now: Duration,
    pub is_dismissed: bool,
}

impl Restore {
    /// The entry of the start, and the sentence. None if there is nothing to say.
    pub(crate) fn update(&mut self, snapshot: &Snapshot) -> Option<(Arc<Entry>, String)> {
        let start = last_start(snapshot);
        if start != self.start.as_ref() || snapshot.now < self.now {
            *self = Self { start: start.cloned(), ..Self::default() };
        }
        self.now = snapshot.now;
        let start = start?;
        let nodes =
            snapshot.hosts.iter().flat_map(|host| host.nodes.iter().map(move |node| (host, node)));
        let started = nodes.filter(|(host, node)| {
            node.run().is_alive()
                && match &start.event {
                    Event::Node { node: name, .. } => node.name() == name,
                    Event::Power { board, .. } => host.name == *board,
                    _ => true,
                }
        });
        let started: Vec<_> = started.collect();
        let (host, node) = *started.first()?;
        self.collect(snapshot, start, &started);
        let (disks, is_stored) = disks_text(snapshot, &started);
        let subject = match &start.event {
            Event::Node { .. } => names::part(&snapshot.system, node.name().as_str()),
            Event::Power { .. } => host.title.clone(),
            // A first start has nothing to bring back.
            _ if !is_stored && self.sources.values().all(|source| *source == Source::Default) => {
                return None;
            }
            _ => "The system".to_owned(),
        };
        let mut parts: Vec<_> =
            self.states_text(snapshot, &subject).into_iter().chain(disks).collect();
        if parts.is_empty() {
            parts.push(session_text(snapshot, start, node)?);
        }
        Some((Arc::clone(start), format!("{subject} started: {}.", parts.join("; "))))
    }

    /// The entry of the start, and two sentences: what came back, and why.
    pub(crate) fn explanation(&mut self, snapshot: &Snapshot) -> Option<(Arc<Entry>, String)> {
        let (start, first) = self.update(snapshot)?;
        let has = |fits: fn(&Source) -> bool| self.sources.values().any(fits);
        let started = snapshot.brokers().filter(|(host, broker)| match &start.event {
            Event::Node { node, .. } => broker.name == *node,
            Event::Power { board, .. } => host.name == *board,
            _ => true,
        });
        let disks: BTreeSet<_> = started.map(|(_, broker)| broker.persistent).collect();
        let reasons = [
            (disks.contains(&false), "a broker without persistence keeps nothing when it ends"),
            (
                disks.contains(&true),
                "a broker with persistence keeps its retained messages and sessions on its disk",
            ),
            (
                has(|own| matches!(own, Source::Retained(_))),
                "a broker sends the retained message of a topic to each new subscription",
            ),
            (
                has(|own| *own == Source::Session),
                "a persistent session queues the messages that arrive while its client is offline",
            ),
            (
                has(|own| *own == Source::Default),
                "a program uses a default when no broker has a state for it",
            ),
        ];
        let reasons: Vec<_> =
            reasons.into_iter().filter_map(|(fits, reason)| fits.then_some(reason)).collect();
        let second = if reasons.is_empty() {
            "No message has brought a state back".to_owned()
        } else {
            format!("That is because {}", reasons.join(", and "))
        };
        Some((start, format!("{first} {second}.")))
    }

    fn collect(&mut self, snapshot: &Snapshot, start: &Entry, started: &[(&HostView, &NodeView)]) {
        let is_system = !start.event.is_command();
        for (_, program) in snapshot.programs() {
            let has_started = started.iter().any(|(_, node)| *node.name() == program.name);
            for sensor in program.state.sensors() {
                let key = (program.name.clone(), sensor.name.clone());
                if sensor.origin.is_some_and(|(_, at)| is_system || at >= start.at) && let Some(source) = source(sensor)
                    // Of a whole system, each sensor is named once: at its own board.
                    && (source == Source::Session || has_started && (sensor.of.is_none() || !is_system))
                {
                    self.sources.entry(key).or_insert(source);
                }
            }
        }
    }

    /// "sensors 1, 2 came from the queue of its session, sensor 4 from a default".
    fn states_text(&self, snapshot: &Snapshot, subject: &str) -> Option<String> {
        let retained = self.sources.values().filter(|source| matches!(source, Source::Retained(_)));
        let topics = retained.collect::<BTreeSet<_>>().len();
        let mut groups: Vec<(String, BTreeSet<&SensorName>)> = Vec::new();
        let mut first_sources = BTreeMap::new();
        for ((program, sensor), source) in &self.sources {
            let program = names::part(&snapshot.system, program.as_str());
            let from = match source {
                Source::Session if program == subject => "the queue of its session".to_owned(),
                Source::Session => format!("the queue of {program}'s session"),
                Source::Retained(_) if topics > MAX_NAMES => counted(topics, "retained message"),
                Source::Retained(topic) => format!("the retained message on {topic}"),
                Source::Default => "a default".to_owned(),
            };
            // A sensor is named once, unless a queue has brought it to a second program.
            let is_second = *first_sources.entry(sensor).or_insert(source) != source;
            let from = match source {
                Source::Session if is_second => format!("{from}, for its window"),
                _ if is_second && sensor.number().is_some() => continue,
                _ => from,
            };
            match groups.iter_mut().find(|(known, _)| *known == from) {
                Some((_, sensors)) => sensors.extend([sensor]),
                None => groups.push((from, [sensor].into())),
            }
        }
        let parts = groups.into_iter().enumerate().map(|(index, (from, sensors))| {
            let names = if sensors.len() > MAX_SENSORS {
                counted(sensors.len(), "state")
            } else {
                list(sensors)
            };
            format!("{names} {}from {from}", if index == 0 { "came " } else { "" })
        });
        Some(parts.collect::<Vec<_>>().join(", ")).filter(|text| !text.is_empty())
    }
}

/// The last start, unless a command or a click came after it.
fn last_start(snapshot: &Snapshot) -> Option<&Arc<Entry>> {
    let trace = &snapshot.trace;
    let command = trace
        .iter()
        .rev()
        .find(|entry| entry.event.is_command() || matches!(entry.event, Event::Fresh));
    let start = match command.map(|entry| &entry.event) {
        None => trace.front().filter(|_| trace.len() < MAX_NOTABLE),
        Some(
            Event::Fresh
            | Event::Power { on: true, .. }
            | Event::Node { action: Action::Start | Action::Restart, .. },
        ) => command,
        Some(_) => None,
    }?;
    let mut sensors = snapshot.programs().flat_map(|(_, program)| &program.state.own_sensors);
    let is_later = |sensor: &SensorState| matches!(sensor.origin, Some((Origin::Clicked, at)) if at > start.at);
    (!sensors.any(is_later)).then_some(start)
}

fn source(sensor: &SensorState) -> Option<Source> {
    match &sensor.message {
        Some(StateMessage { topic, kept: Some(Kept::Retained) }) => {
            Some(Source::Retained(topic.clone()))
        }
        Some(StateMessage { kept: Some(Kept::Session), .. }) => Some(Source::Session),
        _ => matches!(sensor.origin, Some((Origin::Assumed, _))).then_some(Source::Default),
    }
}

/// What the started brokers have read from their disks, and whether that was anything.
fn disks_text(snapshot: &Snapshot, started: &[(&HostView, &NodeView)]) -> (Option<String>, bool) {
    let brokers = started.iter().filter_map(|(host, node)| match node {
        NodeView::Broker(broker) => Some((broker, snapshot.lab.topics.get(&host.name)?)),
        NodeView::Program(_) | NodeView::Balancer(_) => None,
    });
    let brokers: Vec<_> = brokers.collect();
    let Some((first, _)) = brokers.first() else { return (None, false) };
    let disks = || brokers.iter().map(|(_, table)| &table.from_disk);
    let retained: usize = disks().map(|disk| disk.retained).sum();
    let sessions: usize = disks().map(|disk| disk.sessions).sum();
    if retained + sessions == 0 {
        let text = match first.role {
            _ if !first.reports_status && !first.persistent => format!(
                "{} has no disk here, so it starts without retained messages and sessions",
                first.engine
            ),
            _ if !first.reports_status => {
                format!("{} does not report what was on its disk", first.engine)
            }
            Some(role) => format!("its role is \"{role}\""),
            None if first.persistent => {
                "its disk had no retained message and no session".to_owned()
            }
            None => "without persistence, its retained messages and sessions are gone".to_owned(),
        };
        return (Some(text), false);
    }
    let disk = if brokers.len() == 1 { "the disk" } else { "the disks" };
    let mut text = format!(
        "{disk} had {} and {}",
        counted(retained, "retained message"),
        counted(sessions, "session")
    );
    let waiting = || disks().flat_map(|disk| &disk.waiting);
    let clients: BTreeSet<_> =
        waiting().map(|(client, _)| names::client(&snapshot.system, client.as_str())).collect();
    if !clients.is_empty() {
        let names = if clients.len() > MAX_NAMES {
            counted(clients.len(), "client")
        } else {
            crate::text::joined(clients, "and")
        };
        text += &format!(
            ", with {} queued for {names}",
            counted(waiting().map(|(_, count)| count).sum::<usize>(), "message")
        );
    }
    (Some(text), true)
}

/// What a program without sensors has got back.
fn session_text(snapshot: &Snapshot, start: &Entry, node: &NodeView) -> Option<String> {
    let NodeView::Program(program) = node else { return None };
    let ConnectionState::Online { session_present, .. } = program.state.connection else {
        return None;
    };
    let own = kept_messages(snapshot, start)
        .filter(|(_, event)| event.connection.cable.as_str() == program.name.as_str());
    let (retained, waiting): (Vec<_>, Vec<_>) = own.partition(|(kept, _)| *kept == Kept::Retained);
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
        let publish = event.message().filter(|_| event.outcome.arrived())?;
        event.sender().as_board()?;
        // Between brokers, live messages keep their retain flag, too.
        if publish.retain && event.receiver().as_board().is_none() {
            return Some((Kept::Retained, event));
        }
        (snapshot.lab.journeys.came_with(entry)? < first).then_some((Kept::Session, event))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::files::folder::Folder;
    use crate::gui::fixtures::SimLab;
    use crate::system::Command;

    fn sentence(lab: &mut SimLab) -> String {
        Restore::default().update(&lab.snapshot()).map(|(_, text)| text).unwrap_or_default()
    }

    #[test]
    fn a_program_has_its_states_from_retained_messages_or_from_its_session() {
        let mut lab = SimLab::builtin("dual-board");
        assert_eq!(sentence(&mut lab), "", "a first start");
        assert_eq!(
            sentence(lab.act("card2_monitor", Action::Restart)),
            "Card 2 monitor started: sensors 1, 2, 3 came from the retained message on sensors/card1, \
             sensors 4, 5, 6 from the retained message on sensors/all."
        );
        assert_eq!(sentence(lab.click("card1_monitor", 1)), "", "a click ends it");
        lab.act("card2_monitor", Action::Kill).click("card1_monitor", 3);
        assert_eq!(
            sentence(lab.act("card2_monitor", Action::Start)),
            "Card 2 monitor started: sensors 1, 2, 3 came from the queue of its session, \
             sensors 4, 5, 6 from the retained message on sensors/all."
        );
    }

    #[test]
    fn a_board_and_a_broker_say_what_was_on_the_disk() {
        let mut lab = SimLab::builtin("dual-board");
        lab.cut("bridge_to_broker1").click("card1_monitor", 1).power("board1", false);
        assert_eq!(
            sentence(lab.power("board1", true)),
            "Board 1 started: sensors 1, 2, 3 came from the retained message on sensors/card1; \
             the disk had 2 retained messages and 2 sessions, with 1 message queued for bridge_to_broker1."
        );
        let mut folder = Folder::builtin("dual-board").expect("a built-in scenario");
        for text in folder.files.values_mut() {
            *text = text.replace("persistence true", "persistence false");
        }
        assert_eq!(
            sentence(SimLab::of(&folder).act("board1", Action::Restart)),
            "Board 1's broker started: without persistence, its retained messages and sessions are gone."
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
