//! Reads from a snapshot what each node of a [`cluster`](twinboard_messaging::broker::cluster) knows of the
//! others, and why a message has gone to one node and not to another.

use std::time::Duration;

use twinboard_configuration::system::CableName;
use twinboard_configuration::system::{HostName, System};
use twinboard_execution::trace::Event;
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::snapshot::CableState;
use twinboard_execution::world::snapshot::{BridgeState, HostView};
use twinboard_messaging::mqtt::{Filter, Topic};
use twinboard_messaging::program::fence::is_fence;

use crate::gui::texts::event_text::Level;
use crate::gui::texts::names;

/// This many entries of the trace are searched for the last message.
const MAX_SEARCHED: usize = 2_000;
/// A message that has not left its node after this time does not leave it any more.
const SEND_TIME: Duration = Duration::from_millis(300);

/// Another node, as one node knows it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Member {
    pub board: HostName,
    pub title: String,
    pub is_up: bool,
    /// The link to it, and whether that is cut.
    pub link: (CableName, bool),
    /// What it has subscribed to here, for its clients.
    pub filters: Vec<Filter>,
    /// How many messages wait here for it.
    pub queued: usize,
}

impl Member {
    pub(crate) fn state(&self) -> (&'static str, Level) {
        if self.is_up { ("up", Level::Good) } else { ("silent", Level::Bad) }
    }

    /// The subscription for which it gets a message on this topic.
    pub(crate) fn wants(&self, topic: &Topic) -> Option<&Filter> {
        self.filters.iter().find(|filter| filter.matches(topic))
    }
}

/// Whether the broker of this board belongs to a cluster.
pub(crate) fn is_node(system: &System, board: &HostName) -> bool {
    super::broker(system, board).is_some_and(|broker| broker.settings.cluster.is_some())
}

/// The other nodes that a node knows now.
pub(crate) fn members(snapshot: &Snapshot, host: &HostView) -> Vec<Member> {
    let Some(broker) = host.broker().filter(|broker| broker.run.is_alive()) else {
        return Vec::new();
    };
    let bridges = broker.bridges.iter().filter(|bridge| bridge.state != BridgeState::Stopped);
    let members = bridges.filter_map(|bridge| {
        let board = bridge.remote.clone().filter(|remote| is_node(&snapshot.system, remote))?;
        // The other node's bridge to this one is a client here, with that node's subscriptions.
        let opposite = snapshot.system.opposite_bridge(&bridge.name)?;
        let session = broker.sessions.iter().find(|session| session.client == opposite.as_str());
        let filters =
            session.iter().flat_map(|session| &session.subscriptions).map(|(filter, _)| filter);
        // The nodes have subscriptions for their own purposes, too.
        let is_of_client = |filter: &&Filter| {
            (!filter.as_str().starts_with('$') || filter.as_str().starts_with("$share/"))
                && !is_fence(filter.as_str())
        };
        Some(Member {
            title: names::board(&snapshot.system, board.as_str()),
            board,
            is_up: matches!(bridge.state, BridgeState::Connected { .. }),
            link: (CableName::new(bridge.name.as_str()), bridge.cable != CableState::Whole),
            filters: filters.filter(is_of_client).cloned().collect(),
            queued: session.map_or(0, |session| session.queued),
        })
    });
    members.collect()
}

/// The last message that a client has published at a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Forwarding {
    pub topic: Topic,
    pub origin: HostName,
    pub outcomes: Vec<(HostName, Outcome)>,
}

/// What has become of a message on its way to one node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// The message was sent, for this subscription. `None` if no subscription matches now.
    Sent(Option<Filter>),
    /// All nodes get retained messages.
    Retained,
    /// The node wants it, and is silent.
    Queued,
    NoSubscriber,
}

impl Outcome {
    /// The label above the receiving node, from the longest form to the shortest.
    pub(crate) fn texts(&self, node: &str) -> Vec<String> {
        match self {
            Self::Sent(Some(filter)) => vec![
                format!("forwarded here: a client subscribes to {filter}"),
                format!("forwarded here for {filter}"),
                "forwarded here".to_owned(),
            ],
            Self::Sent(None) => vec!["forwarded here".to_owned()],
            Self::Retained => vec![
                "forwarded here: all nodes get retained messages".to_owned(),
                "forwarded here: retained".to_owned(),
            ],
            Self::Queued => vec![format!("queued for {node}"), "queued".to_owned()],
            Self::NoSubscriber => vec![
                "not forwarded here: no subscriber".to_owned(),
                "no subscriber here".to_owned(),
            ],
        }
    }
}

/// The last message that a client has published at a node, and what became of it on the way to each other node.
/// None after a later command, which may have changed the subscriptions.
pub(crate) fn last_forwarding(snapshot: &Snapshot) -> Option<Forwarding> {
    let system = &snapshot.system;
    if !super::has_cluster(system) {
        return None;
    }
    let since = snapshot.lab.history.last_command.as_ref().map_or(0, |entry| entry.number);
    let entries = snapshot.entries.iter().rev().take(MAX_SEARCHED);
    // The search goes back in time. These are the later messages between nodes: sender, receiver and topic.
    let mut later = Vec::new();
    for entry in entries.take_while(|entry| entry.number > since) {
        let Event::Packet(packet) = &entry.event else { continue };
        let Some(publish) = packet.message() else { continue };
        let Some(topic) = packet.topic() else { continue };
        let Some(node) = packet.receiver().as_board() else { continue };
        if let Some(sender) = packet.sender().as_board() {
            later.push((sender, node, topic));
        } else if packet.outcome.arrived() && is_node(system, node) {
            let host = snapshot.hosts.iter().find(|host| host.name == *node)?;
            // Only after the message has had its time to leave does "not forwarded" mean anything.
            let is_settled =
                snapshot.verdict.counts.under_way == 0 || snapshot.now > entry.at + SEND_TIME;
            let outcomes = members(snapshot, host).into_iter().filter_map(|member| {
                let is_sent = later.contains(&(node, &member.board, topic));
                let outcome = match (is_sent, member.wants(topic)) {
                    (true, None) if publish.retain => Outcome::Retained,
                    (true, filter) => Outcome::Sent(filter.cloned()),
                    (false, None) if !publish.retain && is_settled => Outcome::NoSubscriber,
                    (false, _) if !member.is_up && member.queued > 0 => Outcome::Queued,
                    (false, _) => return None,
                };
                Some((member.board, outcome))
            });
            let outcomes = outcomes.collect();
            return Some(Forwarding { topic: topic.clone(), origin: node.clone(), outcomes });
        }
    }
    None
}
