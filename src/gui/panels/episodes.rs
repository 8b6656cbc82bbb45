//! Groups the events of a trace: each thing that happened, with its consequences. The trace does not name causes, so
//! kind and time decide. It knows no window.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use crate::broker::Event as BrokerEvent;
use crate::gui::widgets::event_text::is_internal;
use crate::mqtt::ClientId;
use crate::program::Event as ProgramEvent;
use crate::system::NodeName;
use crate::trace::{Entry, Event, MAX_NOTABLE};
use crate::world::Snapshot;

/// The longest pause between an event and its consequence: for messages, for clients that connect again, and for bridges.
const MESSAGE_PAUSE: Duration = Duration::from_secs(1);
const CLIENT_PAUSE: Duration = Duration::from_secs(3);
const BRIDGE_PAUSE: Duration = Duration::from_secs(35);

/// A thing that happened.
#[derive(Debug)]
pub(crate) struct Episode {
    pub cause: Arc<Entry>,
    pub consequences: Vec<Arc<Entry>>,
}

impl Episode {
    fn end(&self) -> Duration {
        self.consequences.last().unwrap_or(&self.cause).at
    }
}

/// The episodes that later events can belong to.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Open<'a> {
    /// The one with the newest event.
    Newest,
    /// The last command, or change of a connection.
    Connections,
    /// The messages of a client without sensors.
    Stream(&'a ClientId),
}

/// The episodes of a snapshot, oldest first.
pub(crate) fn of(snapshot: &Snapshot) -> Vec<Episode> {
    let mut entries: Vec<_> =
        snapshot.trace.iter().filter(|entry| !is_internal(&entry.event)).collect();
    // Threads report in any order.
    entries.sort_by_key(|entry| entry.at);
    let (mut episodes, mut open) = (Vec::new(), BTreeMap::new());
    if let Some(first) = entries.first().filter(|_| entries.len() < MAX_NOTABLE) {
        let start =
            Entry { number: 0, at: first.at, event: Event::Note("the system starts".to_owned()) };
        episodes.push(Episode { cause: Arc::new(start), consequences: Vec::new() });
        open.extend([(Open::Newest, 0), (Open::Connections, 0)]);
    }
    let reacting = reacting_clients(snapshot);
    for (at, entry) in entries.iter().enumerate() {
        let (kind, pause) = match &entry.event {
            event if event.is_command() => (Open::Connections, None),
            Event::Fresh => (Open::Connections, None),
            Event::Note(_) | Event::Missed { .. } => (Open::Newest, None),
            Event::Program { program, event: ProgramEvent::Sensor { sensor, .. } }
                if snapshot.system.has_button(program, sensor)
                    && !is_restoring(program, &entries[at..]) =>
            {
                (Open::Newest, None)
            }
            Event::Broker {
                event: BrokerEvent::Published { client: Some(client), packet: Some(_), .. },
                ..
            } if !reacting.contains(client) => (Open::Stream(client), Some(MESSAGE_PAUSE)),
            Event::Broker { event, .. } => match event {
                BrokerEvent::BridgeDials { .. } => (Open::Connections, Some(BRIDGE_PAUSE)),
                BrokerEvent::Published { .. }
                | BrokerEvent::Dropped { .. }
                | BrokerEvent::Outdated { .. } => (Open::Newest, Some(MESSAGE_PAUSE)),
                _ => (Open::Connections, Some(CLIENT_PAUSE)),
            },
            Event::Program {
                event: ProgramEvent::Connected { .. } | ProgramEvent::Disconnected { .. },
                ..
            }
            | Event::ConnectionEnded { .. } => (Open::Connections, Some(CLIENT_PAUSE)),
            _ => (Open::Newest, Some(MESSAGE_PAUSE)),
        };
        let follows =
            |index: &usize| pause.is_some_and(|pause| entry.at <= episodes[*index].end() + pause);
        let index = open.get(&kind).copied().filter(follows).unwrap_or(episodes.len());
        match episodes.get_mut(index) {
            Some(episode) => episode.consequences.push(Arc::clone(entry)),
            None => episodes.push(Episode { cause: Arc::clone(entry), consequences: Vec::new() }),
        }
        open.extend([(kind, index), (Open::Newest, index)]);
    }
    episodes
}

/// The clients that publish because of another event: bridges, and programs that have sensors or subscriptions.
fn reacting_clients(snapshot: &Snapshot) -> BTreeSet<&ClientId> {
    let bridges = snapshot.system.brokers().flat_map(|(.., broker)| &broker.settings.bridges);
    let bridges = bridges.flat_map(|bridge| [&bridge.local_clientid, &bridge.remote_clientid]);
    let programs = snapshot.programs().map(|(_, program)| &program.setup.facts);
    let programs = programs.filter(|facts| {
        !facts.sensors.is_empty() || !facts.subscribes.is_empty() && !facts.publishes.is_empty()
    });
    bridges.chain(programs.map(|facts| &facts.session.client_id)).collect()
}

/// Whether the first of these entries is among the states that a program gets at its start.
fn is_restoring(name: &NodeName, entries: &[&Arc<Entry>]) -> bool {
    let soon =
        entries.iter().take_while(|entry| entry.at < entries[0].at + MESSAGE_PAUSE).take(200);
    let mut own = soon.filter_map(|entry| match &entry.event {
        Event::Program { program, event } if program == name => Some(event),
        _ => None,
    });
    own.find(|event| !matches!(event, ProgramEvent::Sensor { .. })) == Some(&ProgramEvent::Restored)
}

#[cfg(test)]
mod tests {
    use crate::gui::fixtures::SimLab;
    use crate::system::Action;

    #[test]
    fn each_thing_that_was_done_is_one_line_with_its_consequences() {
        let mut lab = SimLab::builtin("dual-board");
        lab.cut("bridge_to_broker1").click("card1_monitor", 1).mend("bridge_to_broker1");
        let snapshot = lab.act("card2_monitor", Action::Restart).snapshot();
        let episodes = super::of(&snapshot);
        let causes: Vec<_> =
            episodes.iter().map(|episode| episode.cause.event.describe()).collect();
        let expected = [
            "the system starts",
            "bridge_to_broker1: cut",
            "card1_monitor: sensor 1 is KO",
            "bridge_to_broker1: mend",
            "card2_monitor: restart",
        ];
        assert_eq!(causes, expected);
        let mut after_mend = episodes[3].consequences.iter().map(|entry| entry.event.describe());
        assert!(after_mend.any(|text| text == "global_display: sensor 1 is KO"));
        let listed: usize = episodes.iter().map(|episode| 1 + episode.consequences.len()).sum();
        assert_eq!(listed, snapshot.trace.len() + 1, "no event is left out");
    }
}
