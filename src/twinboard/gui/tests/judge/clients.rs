//! The part of the [`Truth`](super::truth::Truth) that clients know: what their programs have got,
//! and when they were subscribed. A packet that a library discards as a repeat has not been got.
//!
//! A *watcher* is a subscriber from outside the system. Like paho and libmosquitto, it gives a
//! message with QoS 2 to its program only when the PUBREL comes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use twinboard_configuration::system::HostName;
use twinboard_messaging::mqtt::packet::Publish;
use twinboard_messaging::mqtt::{ClientId, Packet, PacketId, QoS, Topic};

use super::truth::Item;

/// The client id of a watcher is this, and the name of the board whose cable it uses.
pub(super) const WATCHER: &str = "watcher_";

pub(super) fn is_watcher(client: &ClientId) -> bool {
    client.as_str().starts_with(WATCHER)
}

/// One time that a program has got a message.
#[derive(Debug, Clone)]
pub(super) struct Receipt {
    /// Counts the starts of the program, and its moves to another broker. After either, it cannot
    /// recognize a message that it has got before.
    pub epoch: usize,
    pub topic: Topic,
    pub retain: bool,
}

/// Whether a client has subscriptions, from some time on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Standing {
    /// It has not had one in this start of the lab.
    New,
    Subscribed,
    /// A step has ended its session.
    Ended,
    /// A broker has accepted it without the subscriptions that it had.
    Forgotten,
}

/// All clients, in one start of the lab.
#[derive(Default)]
pub(super) struct Clients {
    pub got: BTreeMap<Item, Vec<Receipt>>,
    /// What was queued for sessions that a step has ended.
    pub discarded: BTreeSet<Item>,
    epochs: BTreeMap<ClientId, usize>,
    pub last_brokers: BTreeMap<ClientId, HostName>,
    /// The clients that have had sessions at different brokers.
    pub moved: BTreeSet<ClientId>,
    standings: BTreeMap<ClientId, Vec<(Duration, Standing)>>,
    /// The messages for which watchers await a PUBREL.
    unreleased: BTreeMap<(ClientId, PacketId), Publish>,
}

impl Clients {
    pub(super) fn note_start(&mut self, client: ClientId) {
        *self.epochs.entry(client).or_default() += 1;
    }

    pub(super) fn note_broker(&mut self, client: &ClientId, broker: &HostName) {
        if self
            .last_brokers
            .insert(client.clone(), broker.clone())
            .is_some_and(|last| last != *broker)
        {
            self.moved.insert(client.clone());
            self.note_start(client.clone());
        }
    }

    pub(super) fn note_receipt(
        &mut self,
        client: ClientId,
        topic: Topic,
        payload: Bytes,
        retain: bool,
    ) {
        let epoch = self.epochs.get(&client).copied().unwrap_or_default();
        self.got.entry((client, payload)).or_default().push(Receipt { epoch, topic, retain });
    }

    pub(super) fn hand_to_watcher(&mut self, client: &ClientId, packet: &Packet) {
        let released = match packet {
            Packet::Publish(publish) if publish.qos == QoS::ExactlyOnce => {
                let id = publish.packet_id.expect("QoS 2 has a packet id");
                self.unreleased.insert((client.clone(), id), publish.clone());
                None
            }
            Packet::Publish(publish) => Some(publish.clone()),
            Packet::PubRel(ack) => self.unreleased.remove(&(client.clone(), ack.id)),
            _ => None,
        };
        if let Some(publish) = released {
            self.note_receipt(client.clone(), publish.topic, publish.payload, publish.retain);
        }
    }

    /// Notes whether the broker that serves a client has subscriptions for it.
    pub(super) fn note_session(&mut self, client: ClientId, at: Duration, is_subscribed: bool) {
        let standing = match (self.standing(&client, at), is_subscribed) {
            (Standing::Subscribed, false) => Standing::Forgotten,
            (Standing::Subscribed, true) | (_, false) => return,
            (_, true) => Standing::Subscribed,
        };
        self.standings.entry(client).or_default().push((at, standing));
    }

    pub(super) fn note_ended_session(
        &mut self,
        client: ClientId,
        at: Duration,
        queued: Vec<Bytes>,
    ) {
        self.discarded.extend(queued.into_iter().map(|payload| (client.clone(), payload)));
        self.standings.entry(client).or_default().push((at, Standing::Ended));
    }

    pub(super) fn standing(&self, client: &ClientId, at: Duration) -> Standing {
        let mut changes = self.standings.get(client).into_iter().flatten();
        changes.rfind(|(since, _)| *since <= at).map_or(Standing::New, |(_, standing)| *standing)
    }

    /// Whether a client has had its subscriptions without a break since this time.
    pub(super) fn is_subscribed_since(&self, client: &ClientId, at: Duration) -> bool {
        let last = self.standings.get(client).and_then(|changes| changes.last());
        last.is_some_and(|(since, standing)| *standing == Standing::Subscribed && *since < at)
    }
}
