//! The client that is tested, and what a snapshot shows of it. A program may have several connections.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::mqtt::{ClientId, Filter, QoS, Topic};
use crate::system::{HostName, NodeName};
use crate::verdict::{Client, Published};
use crate::world::Snapshot;
use crate::world::conduct::{Conduct, Exit};
use crate::world::snapshot::RunState;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Subject {
    /// The board whose broker it connects to.
    pub board: HostName,
    pub who: Who,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Who {
    /// A program of the kind `command`.
    Program(NodeName),
    /// The client from outside with this id, or all of them.
    Outside(Option<ClientId>),
}

impl Subject {
    pub(crate) fn program(&self) -> Option<&NodeName> {
        match &self.who {
            Who::Program(name) => Some(name),
            Who::Outside(_) => None,
        }
    }

    /// The cable that its connections pass.
    pub(super) fn cable(&self) -> &str {
        self.program().map_or(self.board.as_str(), NodeName::as_str)
    }

    fn has(&self, client: &Client) -> bool {
        client.session.broker.as_board() == Some(&self.board)
            && client.program.as_ref() == self.program()
            && match &self.who {
                Who::Outside(Some(id)) => client.connect.client_id == *id,
                Who::Outside(None) | Who::Program(_) => true,
            }
    }
}

/// A subject at one moment.
#[derive(Clone, Copy)]
pub(super) struct Seen<'a> {
    pub subject: &'a Subject,
    pub snapshot: &'a Snapshot,
}

impl<'a> Seen<'a> {
    pub(super) fn clients(self) -> impl Iterator<Item = &'a Client> {
        self.snapshot.lab.clients.iter().filter(|client| self.subject.has(client))
    }

    pub(super) fn connected(self) -> impl Iterator<Item = &'a Client> {
        self.clients().filter(|client| client.connection.is_some())
    }

    /// Its connection with a will, or else one with subscriptions.
    pub(super) fn main(self) -> Option<&'a Client> {
        self.clients().max_by_key(|client| {
            (
                client.connection.is_some(),
                client.connect.will.is_some(),
                !client.subscriptions.is_empty(),
                client.connected_at,
            )
        })
    }

    pub(super) fn is_connected(self) -> bool {
        self.connected().next().is_some()
    }

    /// When it connected after this time.
    pub(super) fn connected_after(self, time: Duration) -> Option<Duration> {
        self.clients().map(|client| client.connected_at).filter(|at| *at > time).min()
    }

    pub(super) fn subscriptions(self) -> BTreeMap<Filter, QoS> {
        let all = self.connected().flat_map(|client| client.subscriptions.iter());
        all.map(|(filter, qos)| (filter.clone(), *qos)).collect()
    }

    pub(super) fn topics(self) -> impl Iterator<Item = (&'a Topic, &'a Published)> {
        self.clients().flat_map(|client| client.topics.iter())
    }

    pub(super) fn received(self) -> u64 {
        self.clients().map(|client| client.received).sum()
    }

    /// How often it has tried to connect while its cable was cut or silent.
    pub(super) fn attempts(self) -> u64 {
        self.snapshot.lab.attempts(self.subject.cable()).count
    }

    /// The first bytes of the payload that its broker retains on a topic.
    pub(super) fn retained(self, topic: &Topic) -> Option<&'a [u8]> {
        let state = self.snapshot.lab.topics.get(&self.subject.board)?.get(topic)?;
        Some(&state.retained.as_ref()?.payload)
    }

    pub(super) fn conduct(self) -> Option<&'a Conduct> {
        Some(&self.snapshot.lab.command(self.subject.program()?)?.conduct)
    }

    /// How its last process has ended by itself; none while it runs, and after a step has ended it.
    pub(super) fn exit(self) -> Option<&'a Exit> {
        self.conduct()?.last_exit()
    }

    /// How long its last process has run, if that has ended by itself with the exit status 0.
    pub(super) fn lifetime(self) -> Option<Duration> {
        Some(
            self.exit().filter(|exit| exit.is_success)?.at.saturating_sub(self.conduct()?.started?),
        )
    }

    /// The first time after `time` that it ended by itself.
    pub(super) fn exit_after(self, time: Duration) -> Option<&'a Exit> {
        self.conduct()?.exits.iter().find(|exit| exit.at > time)
    }

    /// Why its program could not be started.
    pub(super) fn start_error(self) -> Option<&'a str> {
        match &self.snapshot.program(self.subject.program()?)?.1.run {
            RunState::Failed(why) if self.exit().is_none() => Some(why),
            _ => None,
        }
    }

    /// A client from outside counts as running.
    pub(super) fn runs(self) -> bool {
        let is_alive =
            |name| self.snapshot.program(name).is_some_and(|(_, own)| own.run.is_alive());
        self.subject.program().is_none_or(is_alive)
    }
}
