//! Describes each kind of [`Breach`] that the ledger finds in a sentence, and collects as evidence
//! the trace entries that show it: the packets of the message, and the faults and reconnections
//! around them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use twinboard_configuration::conf::scenario::BreachKind;
use twinboard_messaging::mqtt::{Packet, QoS, Topic};

use super::ledger::{
    Anomaly, Delivery, Ledger, Loop, Message, MessageKey, SessionKey, WrongDeliveryKind,
};
use crate::trace::{Endpoint, Entry, Event, PacketEvent, payload_summary};

/// A *breach* is a broken promise, such as a lost or duplicated message. Texts for users call it a
/// violation.
#[derive(Debug, Clone)]
pub struct Breach {
    pub kind: BreachKind,
    /// What happened, as a sentence.
    pub description: String,
    /// The trace entries that show it, in order.
    pub entries: Vec<Arc<Entry>>,
}

impl Breach {
    /// A breach that no single trace entry shows.
    pub(crate) fn without_entries(kind: BreachKind, description: String) -> Self {
        Self { kind, description, entries: Vec::new() }
    }
}

/// Once a breach has this many trace entries, no surrounding events are added.
const MAX_ENTRIES: usize = 60;

/// A message that a session never got.
pub(super) fn lost(ledger: &Ledger, message: &Message, delivery: &Delivery) -> Breach {
    let broker = message.machine_name();
    let receiver = session_name(ledger, &delivery.to);
    let description = if message.is_restored() {
        format!(
            "`{broker}` restored a message on {} ({}) from its disk, but did not deliver it to \
             {receiver}",
            message.topic, delivery.qos
        )
    } else {
        let failure = if delivery.has_reached_receiver() {
            format!("lost it before its handshake with {receiver} was complete")
        } else {
            format!("{receiver} never received it")
        };
        format!(
            "`{broker}` acknowledged {} ({}) from `{}`, but {failure}",
            describe(message),
            message.qos,
            message.publisher.client
        )
    };
    let mut excerpt = Excerpt::new(ledger);
    excerpt.add_message(message);
    excerpt.add_delivery(delivery);
    excerpt.add_connection_events(&delivery.to);
    Breach { kind: BreachKind::Lost, description, entries: excerpt.into_entries() }
}

/// A retained message that is lost because only one of a broker's two machines had it, and that
/// machine has stepped down.
pub(super) fn set_aside(ledger: &Ledger, message: &Message) -> Breach {
    let description = format!(
        "`{}` acknowledged the retained message {}, but set it aside when it stepped down: the \
         other machine never had it",
        message.machine_name(),
        describe(message)
    );
    let mut excerpt = Excerpt::new(ledger);
    excerpt.add_message(message);
    Breach { kind: BreachKind::Lost, description, entries: excerpt.into_entries() }
}

/// A message that a session got more than once.
pub(super) fn duplicate(ledger: &Ledger, duplicate: &Anomaly<MessageKey>) -> Breach {
    let mut excerpt = Excerpt::new(ledger);
    let mut description =
        format!("{} received a message more than once", session_name(ledger, &duplicate.session));
    if let Some(message) = ledger.message(duplicate.what) {
        description = format!(
            "{} received {} from `{}` more than once, although it was sent with {}",
            session_name(ledger, &duplicate.session),
            describe(message),
            message.broker.name(),
            delivery_qos(message, &duplicate.session),
        );
        excerpt.add_message_to(message, &duplicate.session);
    }
    excerpt.add_entry(&duplicate.entry);
    excerpt.add_connection_events(&duplicate.session);
    Breach { kind: BreachKind::Doubled, description, entries: excerpt.into_entries() }
}

/// A message that came after a newer one.
pub(super) fn out_of_order(ledger: &Ledger, order: &Anomaly<(MessageKey, MessageKey)>) -> Breach {
    let (late, early) = order.what;
    let mut excerpt = Excerpt::new(ledger);
    let text = |key| ledger.message(key).map_or_else(|| "a message".to_owned(), describe);
    let description = format!(
        "{} received {} after {}, which the same client published later with the same QoS",
        session_name(ledger, &order.session),
        text(late),
        text(early),
    );
    for message in [late, early].into_iter().filter_map(|key| ledger.message(key)) {
        excerpt.add_message_to(message, &order.session);
    }
    excerpt.add_entry(&order.entry);
    Breach { kind: BreachKind::Reordered, description, entries: excerpt.into_entries() }
}

/// A session that the broker did not keep.
pub(super) fn forgotten_session(ledger: &Ledger, forgotten: &Anomaly<usize>) -> Breach {
    let owed = match forgotten.what {
        0 => "no message was queued for it".to_owned(),
        1 => "1 message was queued for it".to_owned(),
        owed => format!("{owed} messages were queued for it"),
    };
    let description = format!(
        "`{}` has lost the persistent session of {}; {owed}",
        forgotten.session.broker.name(),
        session_name(ledger, &forgotten.session),
    );
    let mut excerpt = Excerpt::new(ledger);
    excerpt.add_entry(&forgotten.entry);
    excerpt.add_session_start(&forgotten.session, &forgotten.entry);
    Breach { kind: BreachKind::Forgot, description, entries: excerpt.into_entries() }
}

/// A message that a broker should not have sent, or not in this way.
pub(super) fn wrong_delivery(ledger: &Ledger, wrong: &Anomaly<WrongDeliveryKind>) -> Breach {
    let sent = match &wrong.entry.event {
        Event::Packet(event) => format!("`{}` sent {}", event.sender(), event.describe()),
        event => event.describe(),
    };
    let to = session_name(ledger, &wrong.session);
    let why = match wrong.what {
        WrongDeliveryKind::NeverPublished => "but no client published it".to_owned(),
        WrongDeliveryKind::NotSubscribed => {
            format!("but {to} was not subscribed to it [MQTT-3.10.4-1]")
        }
        WrongDeliveryKind::LowerQos(due) => {
            format!("but it should have been sent with {due} [MQTT-3.8.4-8]")
        }
        WrongDeliveryKind::HigherQos(granted) => {
            format!("but SUBACK granted only {granted} [MQTT-3.8.4-8]")
        }
        WrongDeliveryKind::RetainSet => {
            "but the retain flag is only for new subscriptions [MQTT-3.3.1-9]".to_owned()
        }
        WrongDeliveryKind::Echo => "but the message had come from there".to_owned(),
        WrongDeliveryKind::PassedOn => {
            "but it came from a peer, which sends it to all others itself".to_owned()
        }
        WrongDeliveryKind::RetainMissing => {
            "but a retained message for a new subscription needs the retain flag [MQTT-3.3.1-8]"
                .to_owned()
        }
    };
    let description = format!("{sent} to {to}, {why}");
    let mut excerpt = Excerpt::new(ledger);
    excerpt.add_entry(&wrong.entry);
    Breach { kind: BreachKind::Conduct, description, entries: excerpt.into_entries() }
}

/// A message that went round a loop of bridges.
pub(super) fn looped(ledger: &Ledger, broker: &Endpoint, topic: &Topic, found: &Loop) -> Breach {
    let (first_return, last_return) = found.between;
    let seconds = last_return.saturating_sub(first_return).as_secs_f64();
    let count = found.messages;
    let rate = if seconds > 0.0 {
        let count = u32::try_from(count).map_or(f64::from(u32::MAX), f64::from);
        format!(" ({:.0} a second)", count / seconds)
    } else {
        String::new()
    };
    let path: Vec<String> =
        found.path.iter().map(|(sender, rule)| format!("{sender} --({rule})--> ")).collect();
    let description = format!(
        "`{topic}` is in a loop: messages on it came back to `{broker}` {count} times{rate}, and \
         the same message up to {} times; its path is {}{broker}",
        found.passes - 1,
        path.concat(),
    );
    let mut excerpt = Excerpt::new(ledger);
    // The evidence is the last round of the loop, followed backwards.
    let mut next = ledger.message(found.last);
    for _ in 0..=found.path.len() {
        let Some(message) = next else { break };
        excerpt.add_arrival(message);
        next = message.parent.and_then(|key| ledger.message(key));
    }
    Breach { kind: BreachKind::Loop, description, entries: excerpt.into_entries() }
}

fn delivery_qos(message: &Message, to: &SessionKey) -> QoS {
    message
        .deliveries
        .iter()
        .find(|delivery| delivery.to == *to)
        .map_or(message.qos, |delivery| delivery.qos)
}

fn describe(message: &Message) -> String {
    format!("{} = {}", message.topic, payload_summary(&message.payload))
}

/// The name of a session's client, or of the broker behind a bridge.
fn session_name(ledger: &Ledger, key: &SessionKey) -> String {
    match ledger.behind_bridge(key) {
        Some((remote, cable)) => format!("`{remote}` (over the bridge `{cable}`)"),
        None => format!("`{}`", key.client),
    }
}

/// Collects the trace entries that show what happened to a message, without duplicates.
struct Excerpt<'a> {
    ledger: &'a Ledger,
    entries: BTreeMap<u64, Arc<Entry>>,
}

impl<'a> Excerpt<'a> {
    fn new(ledger: &'a Ledger) -> Self {
        Self { ledger, entries: BTreeMap::new() }
    }

    fn add_entry(&mut self, entry: &Arc<Entry>) {
        self.entries.insert(entry.number, Arc::clone(entry));
    }

    /// Adds the message's way to its broker, from the broker that it entered first.
    fn add_message(&mut self, message: &Message) {
        self.add_arrival(message);
        let mut child = message;
        for _ in 0..MAX_ENTRIES {
            let parent = child.parent.and_then(|key| self.ledger.message(key));
            let Some(parent) = parent else { break };
            self.add_arrival(parent);
            for delivery in
                parent.deliveries.iter().filter(|delivery| delivery.child == Some(child.key))
            {
                self.add_delivery(delivery);
            }
            child = parent;
        }
    }

    /// Adds the message's way to its broker, and from there to a session.
    fn add_message_to(&mut self, message: &Message, to: &SessionKey) {
        self.add_message(message);
        for delivery in message.deliveries.iter().filter(|delivery| delivery.to == *to) {
            self.add_delivery(delivery);
        }
    }

    /// Adds only the packets by which the message came to its broker.
    fn add_arrival(&mut self, message: &Message) {
        for entry in &message.incoming_packets {
            self.add_entry(entry);
        }
    }

    fn add_delivery(&mut self, delivery: &Delivery) {
        for entry in &delivery.packets {
            self.add_entry(entry);
        }
    }

    /// Adds what happened after the first collected entry: to the session's connections, to the
    /// connections of the collected packets, and to the whole system.
    fn add_connection_events(&mut self, session: &SessionKey) {
        let Some(first) = self.entries.keys().next().copied() else { return };
        let mut connections = BTreeSet::new();
        let mut cables = BTreeSet::new();
        for entry in self.entries.values() {
            if let Event::Packet(event) = &entry.event {
                connections.insert(event.connection.number);
                cables.insert(event.connection.cable.clone());
            }
        }
        let limit = MAX_ENTRIES.saturating_sub(self.entries.len());
        let entries = self.ledger.entries().since(first + 1);
        let events = entries.filter(|entry| match &entry.event {
            Event::Packet(event) => {
                let is_related = connections.contains(&event.connection.number)
                    || cables.contains(&event.connection.cable)
                    || self.belongs_to(event, session);
                is_related && (is_connection_packet(event) || !event.outcome.arrived())
            }
            Event::ConnectionEnded { connection, .. } => {
                connections.contains(&connection.number)
                    || connection.client.as_ref() == Some(&session.client)
            }
            Event::Cable { .. }
            | Event::Power { .. }
            | Event::Disk { .. }
            | Event::Node { .. }
            | Event::Bridge { .. }
            | Event::Missed { .. } => true,
            _ => false,
        });
        let events: Vec<_> = events.take(limit).cloned().collect();
        for entry in &events {
            self.add_entry(entry);
        }
    }

    /// Adds the CONNACK before `entry` that began the session, and what happened in between.
    fn add_session_start(&mut self, session: &SessionKey, entry: &Arc<Entry>) {
        let earlier =
            self.ledger.entries().iter().take_while(|earlier| earlier.number < entry.number);
        let connacks = earlier.filter(|entry| match &entry.event {
            Event::Packet(event) => {
                let connack = matches!(event.packet(), Some(Packet::ConnAck(_)));
                connack && self.belongs_to(event, session)
            }
            _ => false,
        });
        if let Some(last) = connacks.last() {
            self.add_entry(last);
            self.add_connection_events(session);
            self.entries.retain(|number, _| *number <= entry.number);
        }
    }

    fn belongs_to(&self, event: &PacketEvent, session: &SessionKey) -> bool {
        self.ledger.broker_of(&event.connection.target) == session.broker
            && event.connection.client.as_ref() == Some(&session.client)
    }

    /// The collected entries, in order.
    fn into_entries(self) -> Vec<Arc<Entry>> {
        self.entries.into_values().filter(|entry| !entry.event.is_fact()).collect()
    }
}

fn is_connection_packet(event: &PacketEvent) -> bool {
    matches!(event.packet(), Some(Packet::Connect(_) | Packet::ConnAck(_) | Packet::Disconnect(_)))
}
