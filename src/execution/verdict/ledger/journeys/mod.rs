//! Answers the questions of windows and commands about journeys. [`Journeys`] is a cheap copy of
//! the parts of the ledger that this needs, so each snapshot has one. A journey is built only when
//! somebody calls [`Journeys::get`].

mod builder;
mod hop_state;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

pub(super) use self::hop_state::HopStates;
use twinboard_configuration::system::name::{CableName, HostName};
use twinboard_messaging::mqtt::packet::Publish;
use twinboard_messaging::mqtt::{ClientId, Topic};
use twinboard_messaging::program::fence::is_internal;

use super::account::SharedItems;
use super::journey_log::{JourneyLog, JourneyRecord};
use super::message::RECENT;
use super::{Ledger, Message, MessageKey, SessionKey};
use crate::trace::{Endpoint, Entry, EntryLog, PacketEvent};
use crate::verdict::account::{Account, Exception, Receipts, SubscriberAccount};
use crate::verdict::journey::{JourneyKey, Origin};
use crate::verdict::shared_map::SharedMap;

/// The data of all journeys at one moment. It shares nearly all its memory with the ledger.
#[derive(Debug, Clone, Default)]
pub struct Journeys {
    messages: SharedMap<Arc<Message>>,
    log: JourneyLog,
    entries: EntryLog,
    hops: HopStates,
    items: SharedItems,
    /// For each broker with a standby, the machine that has its queues.
    active_machines: BTreeMap<Endpoint, Endpoint>,
}

/// The start of a journey.
pub(crate) struct Publication<'a> {
    pub journey: JourneyKey,
    pub broker: &'a Endpoint,
    /// None if the client has no id, and for a will message.
    pub client: Option<&'a ClientId>,
    pub topic: &'a Topic,
    pub payload: &'a [u8],
    pub retain: bool,
    pub is_will: bool,
    /// Whether it is a will that was seen only on its way to a subscriber, perhaps long after newer
    /// messages.
    pub may_be_old: bool,
}

impl Ledger {
    /// The journey of a PUBLISH that the ledger has recorded.
    pub(crate) fn journey_of(&self, entry: &Entry) -> Option<JourneyKey> {
        self.journeys.log().key_of(entry)
    }

    /// The number of the entry with which a client first published the message in `entry`. `None`
    /// if that was before all that the ledger remembers.
    pub(crate) fn published_with(&self, entry: &Entry) -> Option<u64> {
        let JourneyKey(first) = self.journey_of(entry)?;
        match self.journeys.log().records.get(first)?.origin {
            Origin::Broker | Origin::Restored => None,
            Origin::Client(_) | Origin::Will(_) => Some(first),
        }
    }

    /// The message or the will that a client has published with this entry. Returns `None` for a
    /// repeated PUBLISH, and for the copies that brokers pass on.
    pub(crate) fn publication<'a>(&'a self, entry: &'a Entry) -> Option<Publication<'a>> {
        let record = self.journeys.log().records.get(entry.number)?;
        let (broker, client, payload, retain) = match (&record.origin, &record.will) {
            (Origin::Broker | Origin::Restored, _) => return None,
            (Origin::Will(_), Some(will)) => (&will.broker, None, &will.payload, will.retain),
            (Origin::Will(_), None) => {
                let (packet, publish) = entry.publish()?;
                (packet.sender(), None, &publish.payload, false)
            }
            (Origin::Client(_), _) => {
                let (packet, Publish { payload, retain, .. }) = entry.publish()?;
                (packet.receiver(), packet.connection.client.as_ref(), payload, *retain)
            }
        };
        Some(Publication {
            journey: JourneyKey(entry.number),
            broker,
            client,
            topic: &record.topic,
            payload,
            retain,
            is_will: matches!(record.origin, Origin::Will(_)),
            may_be_old: record.origin == Origin::Will(None),
        })
    }
}

impl Journeys {
    /// To whom a packet goes. A successor stands for the program whose place it has taken.
    pub(crate) fn receiver_of(&self, packet: &PacketEvent) -> Endpoint {
        self.log.stand_in(packet, packet.receiver())
    }

    pub(super) fn of(ledger: &Ledger) -> Self {
        Self {
            messages: ledger.messages.shared(),
            log: ledger.journeys.log().clone(),
            entries: ledger.entries.clone(),
            hops: HopStates::of(ledger),
            items: SharedItems::of(ledger),
            active_machines: ledger.active_machines(),
        }
    }

    /// How often each subscriber that should get a message has got it. The list is empty for what
    /// the account does not count, such as a fence.
    pub fn receipts(&self, key: JourneyKey) -> Vec<Receipts> {
        self.items.receipts(key)
    }

    /// The subscribers that have not got a message exactly once, each with the exception in which
    /// the account counts it.
    pub fn exceptions<'a>(
        &'a self,
        key: JourneyKey,
        account: &'a Account,
    ) -> impl Iterator<Item = (&'a SubscriberAccount, &'a Exception)> {
        self.items.causes(key, account).filter_map(|(id, cause)| {
            let index = account.subscribers.binary_search_by_key(&id, |it| it.id).ok()?;
            let subscriber = &account.subscribers[index];
            Some((subscriber, subscriber.exceptions.iter().find(|it| it.cause == *cause)?))
        })
    }

    /// The cable through which a client waits for its CONNACK.
    pub(crate) fn cable_of_connecting(&self, client: &ClientId) -> Option<&CableName> {
        self.hops
            .connecting
            .iter()
            .find(|(session, _)| session.client == *client)
            .map(|(_, cable)| cable)
    }

    /// How many messages a board's broker still has to send to a client, as far as the packets show
    /// it.
    pub fn queued_for(&self, board: &str, client: &ClientId) -> usize {
        let broker = Endpoint::Board(HostName::new(board));
        let key = SessionKey { broker, client: client.clone() };
        self.hops.queue_lengths.get(&key).copied().unwrap_or_default()
    }

    /// The journey of a PUBLISH, or of a native broker's report that it has published or dropped a
    /// message.
    pub fn key_of(&self, entry: &Entry) -> Option<JourneyKey> {
        self.log.key_of(entry)
    }

    /// For an entry in which a broker sends or reports a message: the number of the entry with
    /// which that broker got the message; 0 if it is not known.
    pub fn came_with(&self, entry: &Entry) -> Option<u64> {
        Some(self.log.tags.get(entry.number)?.came)
    }

    pub(crate) fn key_of_message(&self, message: MessageKey) -> Option<JourneyKey> {
        self.log.of_message.get(message.0).copied()
    }

    pub fn origin(&self, key: JourneyKey) -> Option<&Origin> {
        Some(&self.log.records.get(key.0)?.origin)
    }

    /// Whether an entry is about a will message.
    pub fn is_will(&self, entry: &Entry) -> bool {
        self.log.is_will(entry)
    }

    /// The journeys that began with this entry or later, oldest first.
    pub fn since(&self, number: u64) -> impl DoubleEndedIterator<Item = Beginning<'_>> {
        self.log.records.since(number).map(|(key, record)| Beginning {
            key: JourneyKey(key),
            origin: &record.origin,
            at: record.at,
            topic: &record.topic,
        })
    }

    /// The last message that has come to a broker on this topic.
    pub fn last_on(&self, broker: &Endpoint, topic: &Topic) -> Option<JourneyKey> {
        let mut newest = self.messages.values().rev();
        let message = newest.find(|message| {
            message.topic == *topic && message.broker == *broker && message.refused.is_none()
        });
        let since = message.map_or(0, |message| message.first_entry());
        let is_will = |(_, record): &(u64, &Arc<JourneyRecord>)| {
            record.topic == *topic
                && record.will.as_ref().is_some_and(|will| will.broker == *broker)
        };
        if self.log.will_topics.contains(topic)
            && let Some((key, _)) = self.log.records.since(since).rfind(is_will)
        {
            return Some(JourneyKey(key));
        }
        self.key_of_message(message?.key)
    }

    /// A broker's recent messages with this payload, newest first.
    pub(crate) fn all_with(
        &self,
        broker: &Endpoint,
        payload: &[u8],
    ) -> impl Iterator<Item = JourneyKey> {
        let recent = self.messages.values().rev().take(RECENT);
        let equal = recent.filter(move |it| it.payload == payload && it.broker == *broker);
        equal.filter_map(|message| self.key_of_message(message.key))
    }

    /// Whether the last message that has come to a broker on this topic is a will message.
    pub fn ends_with_will(&self, broker: &Endpoint, topic: &Topic) -> bool {
        self.log.will_topics.contains(topic)
            && matches!(
                self.last_on(broker, topic).and_then(|key| self.origin(key)),
                Some(Origin::Will(_))
            )
    }
}

/// How a journey began.
#[derive(Debug, Clone, Copy)]
pub struct Beginning<'a> {
    pub key: JourneyKey,
    pub origin: &'a Origin,
    pub at: Duration,
    pub topic: &'a Topic,
}

impl Beginning<'_> {
    /// False for the topics that brokers and programs use only for themselves.
    pub fn is_message(&self) -> bool {
        !is_internal(self.topic)
    }
}
