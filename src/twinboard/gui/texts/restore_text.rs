//! Tells the user what came back after a start of the system, a board or a node, and from where. It
//! has the sentences for a [`Recovery`].
//!
//! [`Restore::update`] makes the one for the status bar of the Lab, such as "Board 1
//! started: sensors 1, 2, 3 came from Board 1's disk."
//!
//! A `start` is the trace entry with which the parts started.

use std::collections::BTreeSet;
use std::sync::Arc;

use twinboard_configuration::system::System;
use twinboard_execution::trace::{Endpoint, Entry, Event, PacketEvent};
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::reading::recovery::{
    KeptAs, MAX_ENTRIES, RECONNECT_TIME, Recovery, RestoredTile, Source, is_started_by, last_start,
    one_per_sensor,
};
use twinboard_execution::world::snapshot::{BrokerView, HostView, NodeView};
use twinboard_messaging::broker::status::FromDisk;
use twinboard_messaging::program::sensor::{Kept, list};
use twinboard_messaging::program::{ConnectionState, SensorName, SensorState};
use twinboard_messaging::text::{capitalized, counted, joined, visible};

use super::names;

/// More sensors or sessions than these are counted, not named.
const MAX_SENSORS: usize = 6;
/// The topics from which states have come are named, unless they are more than these.
const MAX_TOPICS: usize = 2;
const MAX_NAMES: usize = 2;

/// Follows the last start for the status bar of the Lab.
#[derive(Debug, Default)]
pub(crate) struct Restore {
    recovery: Option<Recovery>,
    pub is_dismissed: bool,
}

/// The parts that a start has started, and that still run.
type Started<'a> = Vec<(&'a HostView, &'a NodeView)>;

fn started_by<'a>(snapshot: &'a Snapshot, start: &Entry) -> Started<'a> {
    let nodes =
        snapshot.hosts.iter().flat_map(|host| host.nodes.iter().map(move |node| (host, node)));
    let running = nodes.filter(|(_, node)| node.run().is_alive());
    running.filter(|(host, node)| is_started_by(start, &host.name, node.name().as_str())).collect()
}

impl Restore {
    /// Follows the last start in a new snapshot. Returns the entry of that start and one short
    /// sentence, or `None` if there is nothing to say, or a command or a click has come since.
    pub(crate) fn update(&mut self, snapshot: &Snapshot) -> Option<(Arc<Entry>, String)> {
        self.follow(snapshot);
        let recovery = self.recovery.as_ref()?;
        if !recovery.starts.is_last_action(snapshot) {
            return None;
        }
        let start = &recovery.starts.last;
        let summary = summary(snapshot, recovery)?;
        Some((
            Arc::clone(start),
            format!("{} started: {summary}.", subject(&snapshot.system, start)),
        ))
    }

    /// What the last start has brought back, for *Why?*. Later clicks do not change it.
    pub(crate) fn explanation(&mut self, snapshot: &Snapshot) -> Option<Recovery> {
        self.follow(snapshot);
        self.recovery.clone()
    }

    fn follow(&mut self, snapshot: &Snapshot) {
        let Some(start) = last_start(snapshot) else { return };
        match &mut self.recovery {
            Some(known) if known.starts.last == *start && !known.is_ahead_of(snapshot) => {
                known.follow(snapshot);
            }
            _ => {
                *self = Self { recovery: Some(Recovery::new(snapshot, start)), is_dismissed: false }
            }
        }
    }
}

/// Two topics had different states of the same sensors at a start. Payloads have no time, so neither
/// is called newer.
pub(crate) struct Difference {
    /// The topic from which the program has restored.
    pub taken: String,
    pub other: String,
    pub sensors: String,
}

impl Difference {
    /// The first difference among the sensors of one program.
    pub(crate) fn among<'a>(sensors: impl Iterator<Item = &'a SensorState>) -> Option<Self> {
        let differing = sensors.filter_map(|sensor| {
            let message = sensor.message.as_ref()?;
            Some(((&message.topic, message.differs_from.as_ref()?), &sensor.name))
        });
        let differing: Vec<_> = differing.collect();
        let (topics, _) = differing.first()?;
        let names = differing.iter().filter(|(other, _)| other == topics).map(|(_, name)| *name);
        Some(Self { taken: visible(topics.0), other: visible(topics.1), sensors: list(names) })
    }
}

/// A sentence for each program that had to choose between two topics.
pub(crate) fn differences(system: &System, recovery: &Recovery) -> Vec<String> {
    let sentences = system.programs().filter_map(|(_, name, _)| {
        let tiles = recovery.tiles().filter(|tile| tile.program == *name && tile.topic().is_some());
        let Difference { taken, other, sensors } = Difference::among(tiles.map(|it| &it.sensor))?;
        let name = names::part(system, name.as_str());
        Some(format!("{other} and {taken} differed for {sensors}. {name} took {taken}."))
    });
    sentences.collect()
}

/// The name of what has started.
pub(crate) fn subject(system: &System, start: &Entry) -> String {
    match &start.event {
        Event::Node { node, .. } => names::part(system, node.as_str()),
        Event::Power { board, .. } => names::board(system, board.as_str()),
        _ => "The system".to_owned(),
    }
}

/// "Board 2's disk".
pub(crate) fn disk(system: &System, broker: &Endpoint) -> String {
    format!("{}'s disk", names::endpoint(system, broker))
}

/// What the last of the starts has brought back.
fn summary(snapshot: &Snapshot, recovery: &Recovery) -> Option<String> {
    let start = &recovery.starts.last;
    let is_of_system = recovery.starts.is_of_system();
    let started = started_by(snapshot, start);
    let (_, first_node) = *started.first()?;
    // After the start of a whole system, each sensor is named at its own board. A state from a queue
    // counts even at a program that kept running.
    let tiles = one_per_sensor(recovery.tiles().filter(|tile| {
        if started.iter().any(|(_, node)| *node.name() == tile.program) {
            return tile.is_own() || !is_of_system;
        }
        tile.is_from_queue() && tile.sensor.origin.is_some_and(|(_, at)| at >= start.at)
    }));
    let disks = Disks::of(snapshot, &started);
    // The very first start of a system finds empty disks, and gets no sentence.
    let was_kept =
        |tile: &&RestoredTile| matches!(tile.source, Source::Disk(..) | Source::Broker(..));
    if is_of_system && disks.as_ref().is_none_or(Disks::is_empty) && !tiles.iter().any(was_kept) {
        return None;
    }
    let has_program = started.iter().any(|(_, node)| matches!(node, NodeView::Program(_)));
    let states = sources(&snapshot.system, tiles.iter().copied()).filter(|_| has_program);
    let names_disk = tiles.iter().any(|tile| tile.is_from_disk());
    match (states, disks) {
        (Some(states), Some(disks)) if !names_disk && !disks.is_empty() => {
            Some(format!("{states}; {}", disks.text()))
        }
        (Some(states), _) => Some(states),
        (None, Some(disks)) => Some(disks.text()),
        (None, None) => session_text(snapshot, start, first_node),
    }
}

/// A sentence about what no tile shows: the disks, if no state came from them, or the messages of a
/// program without sensors.
pub(crate) fn remark(snapshot: &Snapshot, recovery: &Recovery) -> Option<String> {
    if recovery.tiles().any(RestoredTile::is_from_disk) {
        return None;
    }
    let started: Started<'_> =
        recovery.starts.all().flat_map(|start| started_by(snapshot, start)).collect();
    if let Some(disks) = Disks::of(snapshot, &started) {
        return Some(format!("{}{}.", capitalized(&disks.text()), disks.queues(snapshot)));
    }
    if recovery.tiles().next().is_some() {
        return None;
    }
    let (_, node) = started.last()?;
    let received = session_text(snapshot, &recovery.starts.last, node)?;
    Some(format!("A program has no disk, so it has only what its broker sends: {received}."))
}

/// "sensors 1, 2 came from the queued sensors/card1, sensor 4 from defaults". Returns `None` if none of the states
/// has come back.
pub(crate) fn sources<'a>(
    system: &System,
    tiles: impl Iterator<Item = &'a RestoredTile> + Clone,
) -> Option<String> {
    let disks = tiles.clone().filter_map(|tile| match &tile.source {
        Source::Disk(broker, _) => Some(broker),
        _ => None,
    });
    let has_many_disks = disks.collect::<BTreeSet<_>>().len() > 1;
    let topics: BTreeSet<_> = tiles.clone().filter_map(RestoredTile::topic).collect();
    let mut groups: Vec<(String, Vec<&SensorName>)> = Vec::new();
    for tile in tiles {
        let named = tile.topic().filter(|_| topics.len() <= MAX_TOPICS).map(visible);
        let what = named.as_deref().unwrap_or("messages");
        let from = match &tile.source {
            Source::Disk(..) if has_many_disks => "the brokers' disks".to_owned(),
            Source::Disk(broker, _) => disk(system, broker),
            Source::Broker(broker, KeptAs::Retained) if tile.bridges > 0 => {
                format!("{}'s retained {what}", names::endpoint(system, broker))
            }
            Source::Broker(_, KeptAs::Retained) => format!("the retained {what}"),
            Source::Broker(broker, KeptAs::Unknown) => names::broker(system, broker),
            Source::Broker(..) => format!("the queued {what}"),
            Source::Publisher(_) => "new messages".to_owned(),
            Source::Default => "defaults".to_owned(),
            Source::Memory | Source::Changed | Source::Missing | Source::Untraced => continue,
        };
        let from = match tile.topic() {
            // The copy of an own sensor on its own disk is no news.
            Some(_) if tile.is_from_disk() && tile.bridges == 0 => from,
            Some(_)
                if named.is_some()
                    && matches!(tile.source, Source::Broker(_, kept) if kept != KeptAs::Unknown) =>
            {
                from
            }
            Some(topic) if tile.is_own() && tile.sensor.topic.as_ref() != Some(topic) => {
                format!("{from} (the copy on {})", visible(topic))
            }
            _ => from,
        };
        match groups.iter_mut().find(|(known, _)| *known == from) {
            Some((_, sensors)) => sensors.push(&tile.sensor.name),
            None => groups.push((from, vec![&tile.sensor.name])),
        }
    }
    let all: Vec<_> = groups.iter().flat_map(|(_, sensors)| sensors).collect();
    // Two boards may each have a sensor with the same name.
    let can_name =
        all.len() <= MAX_SENSORS && all.iter().collect::<BTreeSet<_>>().len() == all.len();
    let parts = groups.into_iter().enumerate().map(|(index, (from, sensors))| {
        let names = if can_name { list(sensors) } else { counted(sensors.len(), "state") };
        format!("{names} {}from {from}", if index == 0 { "came " } else { "" })
    });
    parts.reduce(|text, part| format!("{text}, {part}"))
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
    use twinboard_configuration::system::{Action, Command, NodeName};

    use super::*;
    use crate::gui::fixtures::SimLab;

    fn sentence(lab: &mut SimLab) -> String {
        Restore::default().update(&lab.snapshot()).map_or_default(|(_, text)| text)
    }

    #[test]
    fn a_program_has_its_states_from_retained_messages_or_from_its_session() {
        let mut lab = SimLab::builtin("dual-board");
        assert_eq!(sentence(&mut lab), "", "a first start");
        assert_eq!(
            sentence(lab.act("card2_monitor", Action::Restart)),
            "Card 2 monitor started: sensors 1, 2, 3 came from the retained sensors/card1, sensors 4, 5, 6 from the retained sensors/all."
        );
        assert_eq!(sentence(lab.click("card1_monitor", 1)), "", "a click ends it");
        lab.act("card2_monitor", Action::Kill).click("card1_monitor", 3);
        assert_eq!(
            sentence(lab.act("card2_monitor", Action::Start)),
            "Card 2 monitor started: sensors 1, 2, 4, 5, 6 came from the retained sensors/all, sensor 3 from the queued sensors/card1."
        );
    }

    #[test]
    fn a_sensor_that_comes_back_to_two_programs_is_named_once() {
        let mut lab = SimLab::builtin("dual-board");
        lab.act("global_display", Action::Kill).click("card2_monitor", 5).power("board2", false);
        assert_eq!(
            sentence(lab.power("board2", true)),
            "Board 2 started: sensors 1, 2, 3, 4, 5, 6 came from Board 2's disk."
        );
    }

    #[test]
    fn a_board_and_a_broker_say_what_was_on_the_disk() {
        let mut lab = SimLab::builtin("dual-board");
        lab.cut("bridge_to_broker1").click("card1_monitor", 1).power("board1", false);
        assert_eq!(
            sentence(lab.power("board1", true)),
            "Board 1 started: sensors 1, 2, 3 came from Board 1's disk."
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
