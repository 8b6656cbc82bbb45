//! The client's end of an MQTT session: packet ids, handshakes, resends, and what a program wants to send. It
//! has no connection and no clock. [MQTT 3.1.1, sections 4.3 and 4.4]
//!
//! The simulated world uses it for all clients, and the driver for those with MQTT 5 and those of the console.
//!
//! The owner calls [`Session::connect`] for each new connection, gives each received packet to
//! [`Session::packet`], and sends what that and [`Session::send_pending`] return. A program's
//! requests go in through [`Session::push`], and their results come from [`Session::take_events`].

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use bytes::Bytes;

use super::console::SubscriberProgress;
use super::limits::{KEEP_ALIVE, MAX_IN_FLIGHT};
use super::unreleased::Unreleased;
use super::{ConnectOptions, Input, Link, Output, Token};
use crate::mqtt::packet::{
    Connect, ProtocolLevel, Publish, Subscribe, SubscribeOptions, Unsubscribe,
};
use crate::mqtt::{Filter, Message, Packet, PacketId, Properties, Property, QoS, Reason};

/// A session. Its handshakes survive its connections, but not a restart of its process.
#[derive(Debug, Clone)]
pub struct Session {
    pub options: ConnectOptions,
    /// The login, and whether the client stands for one that sends HTTP requests.
    pub link: Link,
    /// How long the broker keeps the session, in seconds. Only MQTT 5 has it.
    pub expiry_s: u32,
    /// The Receive Maximum that it sends, which only MQTT 5 has. It panics if the broker sends more messages
    /// of QoS 2 at once.
    pub receive_maximum: Option<u16>,
    /// Whether one of the lab's programs uses the session. If not, it has no in-flight limit of its
    /// own, and records its history in `received`, `acknowledged` and `sessions_present`. Programs
    /// do without that history, because their runs can be long and are copied often.
    pub is_program: bool,
    /// Whether it stays away after its connection ends.
    pub is_stopped: bool,
    /// The keep-alive interval of a program.
    pub keep_alive: Duration,
    /// For a `mosquitto_sub` of the console: whether it has received all that it waits for.
    pub(super) progress: Option<SubscriberProgress>,
    /// The broker's Receive Maximum.
    broker_window: usize,
    /// Whether it has a connection, with or without CONNACK.
    dialled: bool,
    online: bool,
    awaits_suback: bool,
    todo: VecDeque<Todo>,
    /// Messages of QoS 1 and 2 whose handshake has not ended, in order.
    in_flight: VecDeque<InFlight>,
    last_id: u16,
    /// Events for the program.
    events: Vec<Input>,
    /// It subscribes to these when it first connects, and again when the broker has no session for it.
    pub subscriptions: Vec<(Filter, QoS)>,
    unreleased: Unreleased,
    /// The ids in `unreleased` that came on this connection.
    open_inbound_ids: BTreeSet<PacketId>,
    /// Messages it received, in order. A QoS 2 message is here once, even if it was sent again.
    pub received: Vec<Publish>,
    /// Messages for which PUBACK or PUBREC came.
    pub acknowledged: Vec<Message>,
    /// Session Present of each CONNACK.
    pub sessions_present: Vec<bool>,
    /// The answers of the last SUBACK, by filter.
    pub granted: BTreeMap<Filter, Reason>,
}

/// A request that waits for a connection, or for room among the messages in flight.
#[derive(Debug, Clone)]
enum Todo {
    Publish(Message, Option<Token>),
    Subscribe(Vec<(Filter, QoS)>),
    Unsubscribe(Filter),
}

#[derive(Debug, Clone)]
struct InFlight {
    id: PacketId,
    message: Message,
    token: Option<Token>,
    pubrec_received: bool,
}

impl Session {
    /// A session that was never connected.
    pub fn new(options: ConnectOptions, link: Link) -> Self {
        Self {
            options,
            link,
            expiry_s: u32::MAX,
            receive_maximum: None,
            is_program: true,
            is_stopped: false,
            keep_alive: KEEP_ALIVE,
            progress: None,
            broker_window: usize::MAX,
            dialled: false,
            online: false,
            awaits_suback: false,
            todo: VecDeque::new(),
            in_flight: VecDeque::new(),
            last_id: 0,
            events: Vec::new(),
            subscriptions: Vec::new(),
            unreleased: Unreleased::default(),
            open_inbound_ids: BTreeSet::new(),
            received: Vec::new(),
            acknowledged: Vec::new(),
            sessions_present: Vec::new(),
            granted: BTreeMap::new(),
        }
    }

    /// Publishes a message as soon as it is connected.
    pub fn publish(&mut self, message: Message) {
        self.todo.push_back(Todo::Publish(message, None));
    }

    /// Does what a program wants.
    pub fn push(&mut self, output: Output) {
        match output {
            Output::Subscribe(filters) => self.todo.push_back(Todo::Subscribe(filters)),
            Output::Publish(token, message) => self.publish_as(message, token),
        }
    }

    /// Publishes for a program, which gets an event when PUBREC or PUBACK comes. A token that is in
    /// progress is not published again.
    fn publish_as(&mut self, message: Message, token: Token) {
        let waits = |todo: &Todo| matches!(todo, Todo::Publish(_, Some(other)) if *other == token);
        let is_in_flight = |item: &InFlight| item.token == Some(token);
        if self.todo.iter().any(waits) || self.in_flight.iter().any(is_in_flight) {
            return;
        }
        self.todo.push_back(Todo::Publish(message, Some(token)));
    }

    /// The events since the last call.
    pub fn take_events(&mut self) -> Vec<Input> {
        std::mem::take(&mut self.events)
    }

    /// Unsubscribes as soon as it is connected.
    ///
    /// # Panics
    /// If `filter` is not valid.
    pub fn unsubscribe(&mut self, filter: &str) {
        let filter = Filter::parse(filter).expect("a filter");
        self.subscriptions.retain(|(other, _)| *other != filter);
        self.todo.push_back(Todo::Unsubscribe(filter));
    }

    /// Forgets its handshakes and packet ids, as when its process restarts.
    pub fn reset_state(&mut self) {
        self.in_flight.clear();
        self.unreleased.clear();
        self.todo.clear();
        self.events.clear();
        self.last_id = 0;
        if let Some(progress) = &mut self.progress {
            progress.restart();
        }
    }

    /// The DISCONNECT with which the client leaves. An interrupted `mosquitto_sub` with MQTT 5 asks
    /// for its will to be published.
    pub fn farewell(&self) -> Packet {
        let is_interrupted = self.progress.as_ref().is_some_and(|progress| !progress.has_enough());
        let keeps_will = is_interrupted && self.options.level == ProtocolLevel::V5;
        Packet::Disconnect(
            if keeps_will { Reason::DisconnectWithWill } else { Reason::Success }.into(),
        )
    }

    /// Whether it is a `mosquitto_sub` that is about to end, and leaves further messages unacknowledged.
    pub fn ignores_messages(&self) -> bool {
        self.progress.as_ref().is_some_and(SubscriberProgress::has_enough)
    }

    /// Whether nothing waits to be sent or acknowledged.
    pub fn is_done(&self) -> bool {
        self.todo.is_empty() && self.in_flight.is_empty()
    }

    /// The payloads received on a topic, in order.
    pub fn payloads(&self, topic: &str) -> Vec<Bytes> {
        let publishes = self.received.iter().filter(|publish| publish.topic.as_str() == topic);
        publishes.map(|publish| publish.payload.clone()).collect()
    }

    /// Whether it has no connection, and needs one.
    pub fn wants_to_connect(&self) -> bool {
        !self.dialled && !self.is_stopped
    }

    /// Whether CONNACK has come on its connection.
    pub fn is_online(&self) -> bool {
        self.online
    }

    /// Whether the broker owes it an answer.
    pub fn awaits_answer(&self) -> bool {
        let awaits_connack = self.dialled && !self.online;
        awaits_connack || (self.online && (!self.in_flight.is_empty() || self.awaits_suback))
    }

    /// Whether the packet answers the oldest open request. Answers to later ones do not count,
    /// because the answer to the oldest may be lost.
    pub fn is_answer(&self, packet: &Packet) -> bool {
        match packet {
            Packet::PubAck(ack) | Packet::PubRec(ack) | Packet::PubComp(ack) => {
                self.in_flight.front().is_some_and(|oldest| oldest.id == ack.id)
            }
            Packet::Publish(_) | Packet::PubRel(_) | Packet::PingResp => false,
            _ => true,
        }
    }

    /// How many messages of QoS 1 and 2 may be in flight.
    fn window(&self) -> usize {
        let own_window = if self.link.http {
            1
        } else if self.is_program {
            usize::from(MAX_IN_FLIGHT)
        } else {
            usize::MAX
        };
        own_window.min(self.broker_window)
    }

    /// It has a new connection: the CONNECT that it sends.
    pub fn connect(&mut self) -> Connect {
        self.dialled = true;
        let ConnectOptions { client_id, clean_session, will, level } = self.options.clone();
        let mut properties = Vec::new();
        if level == ProtocolLevel::V5 {
            let expires = !clean_session || self.expiry_s < u32::MAX;
            if expires {
                properties.push(Property::SessionExpiryInterval(self.expiry_s));
            }
            if let Some(maximum) = self.receive_maximum {
                properties.push(Property::ReceiveMaximum(maximum));
            }
        }
        let keep_alive = if self.is_program { self.keep_alive } else { Duration::ZERO };
        Connect {
            client_id,
            clean_start: clean_session,
            will: will.map(Into::into),
            username: self.link.username.clone(),
            password: self.link.password.clone().map(Bytes::from),
            keep_alive_s: u16::try_from(keep_alive.as_secs()).unwrap_or(u16::MAX),
            properties: Properties::of(&properties),
            ..Connect::unknown(level)
        }
    }

    /// Its connection has ended.
    pub fn disconnected(&mut self, reason: &str) {
        self.dialled = false;
        self.online = false;
        self.awaits_suback = false;
        self.open_inbound_ids.clear();
        self.events.push(Input::Disconnected { reason: reason.to_owned() });
    }

    /// The packets that it can send now.
    pub fn send_pending(&mut self) -> Vec<Packet> {
        let mut packets = Vec::new();
        let window = self.window();
        // [MQTT 5.0, section 4.9]
        let limited = |todo: &Todo| match todo {
            Todo::Publish(message, _) => message.qos > QoS::AtMostOnce,
            Todo::Subscribe(_) | Todo::Unsubscribe(_) => false,
        };
        while self.online
            && let Some(todo) =
                self.todo.pop_front_if(|todo| !limited(todo) || self.in_flight.len() < window)
        {
            match todo {
                Todo::Publish(message, token) => packets.push(self.first_publish(message, token)),
                Todo::Subscribe(filters) => {
                    packets.push(self.subscribe_packet(filters));
                }
                Todo::Unsubscribe(filter) => {
                    let packet = Unsubscribe::new(self.fresh_id(), vec![filter]);
                    packets.push(Packet::Unsubscribe(packet));
                }
            }
        }
        packets
    }

    /// Handles a packet of the broker, and returns the answers.
    pub fn packet(&mut self, packet: Packet) -> Vec<Packet> {
        match packet {
            Packet::ConnAck(answer) if answer.reason == Reason::Success => {
                let window = answer.properties.receive_maximum();
                self.broker_window = window.map_or(usize::MAX, usize::from);
                self.accepted(answer.session_present)
            }
            Packet::Publish(_) if self.ignores_messages() => Vec::new(),
            Packet::Publish(publish) => self.receive(publish),
            // A refusal: it publishes again on the next connection.
            Packet::PubAck(ack) | Packet::PubRec(ack)
                if self.link.http && ack.reason.is_error() =>
            {
                Vec::new()
            }
            Packet::PubRec(ack) if !ack.reason.is_error() => {
                let mut items = self.in_flight.iter_mut();
                if let Some(item) = items.find(|item| item.id == ack.id && !item.pubrec_received) {
                    item.pubrec_received = true;
                    self.events.extend(item.token.map(Input::Acknowledged));
                    if !self.is_program {
                        self.acknowledged.push(item.message.clone());
                    }
                }
                vec![Packet::PubRel(ack.id.into())]
            }
            // The end of QoS 1, or a refusal: there is nothing to release. [MQTT 5.0, section 4.3.3]
            Packet::PubAck(ack) | Packet::PubRec(ack) => {
                self.finish(ack.id);
                self.send_pending()
            }
            Packet::PubRel(ack) => {
                self.unreleased.release(ack.id.get());
                self.open_inbound_ids.remove(&ack.id);
                vec![Packet::PubComp(ack.id.into())]
            }
            Packet::PubComp(ack) => {
                self.in_flight.retain(|item| item.id != ack.id);
                self.send_pending()
            }
            Packet::SubAck(answers) => {
                let filters = self.subscriptions.iter().map(|(filter, _)| filter.clone());
                self.granted = filters.zip(answers.reasons).collect();
                self.awaits_suback = false;
                self.events.push(Input::Subscribed);
                Vec::new()
            }
            _ => Vec::new(),
        }
    }

    /// Handles a successful CONNACK: subscribes if necessary, and resends what is in flight.
    fn accepted(&mut self, session_present: bool) -> Vec<Packet> {
        self.online = true;
        if !self.is_program {
            self.sessions_present.push(session_present);
        }
        self.events.push(Input::Connected { session_present });
        let mut packets = Vec::new();
        if !session_present {
            self.unreleased.clear();
            if !self.subscriptions.is_empty() {
                packets.push(self.subscribe_packet(self.subscriptions.clone()));
            }
        } else if self.granted.len() < self.subscriptions.len() {
            packets.push(self.subscribe_packet(self.subscriptions.clone()));
        }
        for InFlight { id, message, pubrec_received, .. } in &self.in_flight {
            packets.push(if *pubrec_received {
                Packet::PubRel((*id).into())
            } else {
                publish(message, Some(*id), true)
            });
        }
        packets.extend(self.send_pending());
        packets
    }

    fn receive(&mut self, publish: Publish) -> Vec<Packet> {
        match (publish.qos, publish.packet_id) {
            (QoS::AtLeastOnce, Some(id)) => {
                self.store_message(publish);
                vec![Packet::PubAck(id.into())]
            }
            (QoS::ExactlyOnce, Some(id)) => {
                self.open_inbound_ids.insert(id);
                let is_checked = self.options.level == ProtocolLevel::V5 && self.progress.is_none();
                let limit = match self.receive_maximum {
                    Some(maximum) if is_checked => usize::from(maximum),
                    _ => usize::MAX,
                };
                assert!(
                    self.open_inbound_ids.len() <= limit,
                    "{}: the broker sent more than {limit} messages at once",
                    self.options.client_id
                );
                // The client of a test goes by the id alone, so that a broker's mistake shows.
                let is_id_taken = !self.is_program && self.unreleased.contains(id.get());
                let Publish { topic, payload, retain, .. } = &publish;
                if !is_id_taken
                    && self.unreleased.receive(id.get(), topic.as_str(), payload, *retain)
                {
                    self.store_message(publish);
                }
                vec![Packet::PubRec(id.into())]
            }
            _ => {
                self.store_message(publish);
                Vec::new()
            }
        }
    }

    fn store_message(&mut self, publish: Publish) {
        if let Some(progress) = &mut self.progress {
            progress.read(&publish.topic, publish.retain);
        }
        if !self.is_program {
            self.received.push(publish.clone());
        }
        let Publish { topic, payload, retain, .. } = publish;
        self.events.push(Input::Message { topic, payload, retain });
    }

    fn first_publish(&mut self, message: Message, token: Option<Token>) -> Packet {
        if message.qos == QoS::AtMostOnce {
            return publish(&message, None, false);
        }
        let id = self.fresh_id();
        let packet = publish(&message, Some(id), false);
        self.in_flight.push_back(InFlight { id, message, token, pubrec_received: false });
        packet
    }

    fn finish(&mut self, id: PacketId) {
        if let Some(at) = self.in_flight.iter().position(|item| item.id == id) {
            let item = self.in_flight.remove(at).expect("a position just found");
            self.events.extend(item.token.map(Input::Acknowledged));
            if !self.is_program {
                self.acknowledged.push(item.message);
            }
        }
    }

    fn subscribe_packet(&mut self, filters: Vec<(Filter, QoS)>) -> Packet {
        self.awaits_suback = true;
        let options =
            filters.into_iter().map(|(filter, qos)| (filter, SubscribeOptions::from(qos)));
        Packet::Subscribe(Subscribe::new(self.fresh_id(), options.collect()))
    }

    fn fresh_id(&mut self) -> PacketId {
        loop {
            self.last_id = self.last_id.checked_add(1).unwrap_or(1);
            let id = PacketId::new(self.last_id).expect("counted from 1");
            if !self.in_flight.iter().any(|item| item.id == id) {
                return id;
            }
        }
    }
}

fn publish(message: &Message, packet_id: Option<PacketId>, dup: bool) -> Packet {
    let properties = message.properties.clone();
    Packet::Publish(Publish { dup, properties, ..Publish::of(message, packet_id) })
}
