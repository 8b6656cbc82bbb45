//! Follows one connection packet by packet: what CONNECT and CONNACK agreed, what it subscribes to,
//! and which packets wait for an answer. On the way, it finds the rules of the standard that a
//! packet breaks.
//!
//! A cable may drop or repeat packets, so one that was sent need not have arrived. Arrays of two
//! are indexed by the [`Direction`].

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use twinboard_messaging::cable::Direction;
use twinboard_messaging::mqtt::packet::{
    ConnAck, Connect, FilterAck, ProtocolLevel, Publish, Subscribe, SubscribeOptions,
};
use twinboard_messaging::mqtt::{Filter, Packet, PacketId, QoS};

use super::Transition;
use super::handshakes::{Handshakes, Receiving, SendContext, Sending, Violation};
use super::rule::ProtocolRule;
use super::session_key::SessionKey;
use crate::trace::Endpoint;
use crate::trace::{Connection, Entry, PacketEvent, PacketOutcome};

/// The filters that a broker has granted, each with its QoS.
pub(crate) type Subscriptions = BTreeMap<Filter, QoS>;

#[derive(Debug, Clone)]
pub(crate) struct TrackedConnection {
    /// Its number, its cable, and who is at each end.
    pub ends: Arc<Connection>,
    /// The client's session at the target broker.
    pub session: Arc<SessionKey>,
    /// If a bridge dialled: its session at its own broker.
    pub bridge: Option<Arc<SessionKey>>,
    pub connect: Arc<Connect>,
    /// The number of the trace entry with its CONNECT.
    pub connect_entry: u64,
    /// The time of its CONNECT.
    pub began: Duration,
    /// The broker's answer to CONNECT, once it was sent.
    pub connack: Option<FirstConnAck>,
    /// Whether that CONNACK has accepted the client.
    pub is_accepted: bool,
    /// Whether a newer connection has taken over the session.
    pub replaced: bool,
    /// Whether a packet was dropped on it.
    pub dropped: bool,
    /// Whether the client subscribed on this connection.
    pub subscribed: bool,
    /// The SUBSCRIBE and UNSUBSCRIBE packets that have arrived, and have no answer yet.
    pub requests: Vec<Packet>,
    /// The subscriptions of its session. A new one counts from its SUBACK on.
    pub subscriptions: Arc<Subscriptions>,
    /// The subscriptions from before this CONNECT. CONNACK decides whether they are still valid.
    pub(super) earlier_subscriptions: Arc<Subscriptions>,
    /// The handshakes of its session, from CONNACK until another connection asks for that session.
    pub(in crate::verdict) handshakes: Option<Handshakes>,
    /// The handshakes from before this CONNECT. CONNACK decides whether they are still valid.
    pub(super) earlier_handshakes: Option<Handshakes>,
    /// Whether violations are reported. False once they could be false alarms, such as after an
    /// invalid packet or a gap in the trace.
    checks_rules: bool,
    /// Whether the client sent other packets before CONNACK came, which is allowed.
    sent_before_connack: bool,
    receive_maximum: [Option<u16>; 2],
    /// The QoS 1 and 2 messages in flight, for each direction.
    in_flight: [BTreeSet<PacketId>; 2],
}

/// The first CONNACK of a connection. A second one breaks a rule, and changes nothing.
#[derive(Debug, Clone)]
pub(crate) struct FirstConnAck {
    pub entry: Arc<Entry>,
    pub session_present: bool,
}

impl TrackedConnection {
    pub(super) fn new(
        entry: &Entry,
        event: &PacketEvent,
        connect: &Connect,
        session: SessionKey,
        bridge: Option<Arc<SessionKey>>,
        earlier_handshakes: Option<Handshakes>,
    ) -> Self {
        Self {
            ends: Arc::clone(&event.connection),
            session: Arc::new(session),
            bridge,
            connect: Arc::new(connect.clone()),
            connect_entry: entry.number,
            began: entry.at,
            connack: None,
            is_accepted: false,
            replaced: false,
            dropped: event.outcome == PacketOutcome::Dropped,
            subscribed: false,
            requests: Vec::new(),
            subscriptions: Arc::default(),
            earlier_subscriptions: Arc::default(),
            handshakes: None,
            earlier_handshakes,
            checks_rules: true,
            sent_before_connack: false,
            receive_maximum: [None, connect.properties.receive_maximum()],
            in_flight: Default::default(),
        }
    }

    /// Whether the broker still had the session, or may have had it: MQTT 3.1 has no session
    /// present flag.
    pub(crate) fn may_be_resumed(&self) -> bool {
        let is_unknown = self.connect.level == ProtocolLevel::V31;
        self.connack.as_ref().is_some_and(|connack| connack.session_present || is_unknown)
    }

    /// The brokers at its ends.
    pub(super) fn brokers(&self) -> impl Iterator<Item = &Endpoint> {
        self.bridge.iter().chain([&self.session]).map(|session| &session.broker)
    }

    /// Whether CONNACK began a new session.
    pub(crate) fn is_new_session(&self) -> bool {
        let is_clean = self.connect.clean_start;
        self.connack
            .as_ref()
            .is_some_and(|connack| !connack.session_present && (is_clean || !self.may_be_resumed()))
    }

    /// Stops looking for broken rules, and forgets the handshakes, because they are no longer
    /// certain.
    pub(super) fn stop_checking(&mut self) {
        self.checks_rules = false;
        self.handshakes = None;
        self.earlier_handshakes = None;
    }

    /// Records that the broker has accepted the connection, which takes over what is left of its
    /// session. `is_first` says that its client was not connected before.
    pub(super) fn accept(&mut self, answer: &ConnAck, is_first: bool) {
        self.is_accepted = true;
        let earlier_subscriptions = std::mem::take(&mut self.earlier_subscriptions);
        if !self.is_new_session() {
            self.subscriptions = earlier_subscriptions;
        }
        self.receive_maximum[Direction::Out as usize] = answer.properties.receive_maximum();
        self.resume_handshakes(answer, is_first);
    }

    /// Keeps those of the session's earlier handshakes that are still valid after this CONNACK.
    ///
    /// An acknowledgement for an unknown packet is a violation only if the record of what that side
    /// has received is `complete`. `Receiving::of_new_session()` is complete ("it has received
    /// nothing"), and `Receiving::default()` is not ("it may have received anything").
    fn resume_handshakes(&mut self, answer: &ConnAck, is_first: bool) {
        let to_broker = Direction::Out as usize;
        let from_broker = Direction::In as usize;
        let mut handshakes = self.earlier_handshakes.take().unwrap_or_default();
        if !answer.session_present {
            handshakes.sending[from_broker] = Sending::default();
            handshakes.receiving[to_broker] = if self.is_new_session() {
                Receiving::of_new_session()
            } else {
                // MQTT 3.1 does not tell whether the broker has kept the session.
                Receiving::default()
            };
            // A client that was connected before may still acknowledge messages from then.
            if is_first {
                handshakes.receiving[from_broker] = Receiving::of_new_session();
            }
        }
        // What the client sent before CONNACK is missing from the record.
        handshakes.receiving[to_broker].complete &= !self.sent_before_connack;
        // The client may have lost its session state.
        handshakes.sending[to_broker] = Sending::default();
        self.handshakes = if self.checks_rules { Some(handshakes) } else { None };
    }

    /// Updates the state with the next packet after CONNECT, and adds the rules that it breaks to
    /// `violations`. Returns a [`Transition`] if the packet is a step that the caller must know of:
    /// a second CONNECT, the first CONNACK, or the answer to a SUBSCRIBE or UNSUBSCRIBE.
    pub(super) fn follow(
        &mut self,
        entry: &Arc<Entry>,
        event: &PacketEvent,
        packet: &Packet,
        violations: &mut Vec<Violation>,
    ) -> Option<Transition> {
        self.dropped |= event.outcome == PacketOutcome::Dropped;
        let awaits_connack = self.connack.is_none();
        let is_by_broker = event.direction == Direction::In;
        self.sent_before_connack |= awaits_connack && !is_by_broker;
        let mut transition = None;
        let broken_rule = match packet {
            // The cable repeated it, not the client. The broker closes the connection.
            Packet::Connect(_) if event.repeated => {
                self.stop_checking();
                None
            }
            _ if event.repeated => None,
            Packet::Connect(connect) => {
                // A broker that accepts a second CONNECT uses the will of that packet.
                self.connect = Arc::new(Connect::clone(connect));
                transition = Some(Transition::Connect);
                Some(ProtocolRule::ConnectOnce)
            }
            Packet::ConnAck(_) if is_by_broker && !awaits_connack => {
                Some(ProtocolRule::ConnackOnce)
            }
            Packet::ConnAck(answer) if is_by_broker => {
                self.connack = Some(FirstConnAck {
                    entry: Arc::clone(entry),
                    session_present: answer.session_present,
                });
                transition = Some(Transition::ConnAck);
                let cannot_have_session = answer.reason.is_error() || self.connect.clean_start;
                if answer.session_present && cannot_have_session {
                    Some(ProtocolRule::FalseSessionPresent)
                } else {
                    None
                }
            }
            Packet::Auth(_) => None,
            _ if is_by_broker && awaits_connack => Some(ProtocolRule::ConnackFirst),
            Packet::SubAck(answers) | Packet::UnsubAck(answers) if is_by_broker => {
                let request = self.take_request(packet);
                let rule = self.check_answer(request.as_ref(), answers);
                if let Some(request) = &request {
                    self.apply_answer(request, answers);
                }
                transition = request.map(|request| Transition::Answer(Box::new(request)));
                rule
            }
            Packet::Subscribe(_) | Packet::Unsubscribe(_) if !is_by_broker => {
                self.subscribed |= matches!(packet, Packet::Subscribe(_));
                if event.outcome.arrived() {
                    self.requests.push(packet.clone());
                    // The client may leave without waiting for UNSUBACK.
                    if let Packet::Unsubscribe(request) = packet {
                        self.unsubscribe(&request.filters);
                    }
                }
                None
            }
            _ => None,
        };
        if self.checks_rules {
            if let Some(rule) = broken_rule {
                violations.push(Violation::of(rule));
            }
            if !event.repeated {
                self.sent(entry, event, packet, violations);
            }
            if event.outcome.arrived() {
                self.arrived(event.direction, packet);
            }
        }
        transition
    }

    /// Removes the request that a SUBACK or UNSUBACK answers.
    fn take_request(&mut self, answer: &Packet) -> Option<Packet> {
        let index = self.requests.iter().position(|request| match (request, answer) {
            (Packet::Subscribe(request), Packet::SubAck(answer)) => request.id == answer.id,
            (Packet::Unsubscribe(request), Packet::UnsubAck(answer)) => request.id == answer.id,
            _ => false,
        })?;
        Some(self.requests.remove(index))
    }

    /// Changes the subscriptions as a SUBACK or UNSUBACK says.
    fn apply_answer(&mut self, request: &Packet, answers: &FilterAck) {
        match request {
            Packet::Subscribe(request) => {
                let new = granted(request, answers).map(|(filter, options)| (filter, options.qos));
                Arc::make_mut(&mut self.subscriptions).extend(new);
            }
            // The SUBACK of an earlier request may have come in between.
            Packet::Unsubscribe(request) => self.unsubscribe(&request.filters),
            _ => {}
        }
    }

    fn unsubscribe(&mut self, filters: &[Filter]) {
        let subscriptions = Arc::make_mut(&mut self.subscriptions);
        for filter in filters {
            subscriptions.remove(filter);
        }
    }

    /// The rule that a SUBACK or UNSUBACK breaks.
    fn check_answer(&self, request: Option<&Packet>, answers: &FilterAck) -> Option<ProtocolRule> {
        let requested: Vec<_> = match request {
            Some(Packet::Subscribe(request)) => {
                request.filters.iter().map(|(_, options)| options.qos).collect()
            }
            // Before MQTT 5, an UNSUBACK has no reason codes.
            Some(_) if self.connect.level != ProtocolLevel::V5 => return None,
            // UNSUBSCRIBE has no QoS. Nothing exceeds QoS 2, so only the count is checked below.
            Some(Packet::Unsubscribe(request)) => vec![QoS::ExactlyOnce; request.filters.len()],
            _ => return Some(ProtocolRule::UnexpectedSuback),
        };
        if requested.len() != answers.reasons.len() {
            return Some(ProtocolRule::WrongReasonCount);
        }
        let granted = answers.reasons.iter().map(|reason| QoS::from_level(reason.code()));
        let is_higher = requested
            .into_iter()
            .zip(granted)
            .any(|(requested, granted)| granted > Some(requested));
        if is_higher { Some(ProtocolRule::GrantedHigherQos) } else { None }
    }

    /// Follows a packet of a handshake that was sent, even if it did not arrive.
    fn sent(
        &mut self,
        entry: &Arc<Entry>,
        event: &PacketEvent,
        packet: &Packet,
        violations: &mut Vec<Violation>,
    ) {
        let direction = event.direction;
        match (packet, &mut self.handshakes) {
            (Packet::Publish(publish), _) => self.publish(entry, event, publish, violations),
            (Packet::PubRel(ack), Some(handshakes)) => {
                let sending = &mut handshakes.sending[direction as usize];
                if let Some(before) = sending.pubrel_sent(ack.id, self.ends.number, entry) {
                    let rule = ProtocolRule::PubrelBeforePubrec;
                    violations.push(Violation { rule, before: Some(before) });
                }
            }
            (_, Some(handshakes)) => {
                let receiving = &mut handshakes.receiving[direction.opposite() as usize];
                if !receiving.acknowledge(packet) {
                    violations.push(Violation::of(ProtocolRule::UnexpectedAck));
                }
            }
            (_, None) => {}
        }
    }

    fn publish(
        &mut self,
        entry: &Arc<Entry>,
        event: &PacketEvent,
        publish: &Publish,
        violations: &mut Vec<Violation>,
    ) {
        let Some(id) = publish.packet_id else { return };
        let direction = event.direction as usize;
        let in_flight = &mut self.in_flight[direction];
        let limit = self.receive_maximum[direction].map_or(usize::MAX, usize::from);
        // mosquitto 2.0 exceeds it with repeated messages.
        if in_flight.insert(id) && !publish.dup && in_flight.len() > limit {
            violations.push(Violation::of(ProtocolRule::ReceiveMaximum));
        }
        let context = SendContext {
            connection: self.ends.number,
            new_session: self.is_new_session() && event.direction == Direction::In,
            may_repeat: self.connect.level != ProtocolLevel::V5,
        };
        let Some(handshakes) = &mut self.handshakes else { return };
        let sending = &mut handshakes.sending[direction];
        let Some(topic) = event.topic() else {
            // Without its topic, the message cannot be compared with a repeat.
            sending.finish(id);
            return;
        };
        if let Some(violation) = sending.publish(id, publish, topic, context, entry) {
            violations.push(violation);
        }
    }

    /// Follows a packet that arrived: the receiver may answer it now.
    fn arrived(&mut self, direction: Direction, packet: &Packet) {
        if let Some(handshakes) = &mut self.handshakes {
            handshakes.receiving[direction as usize].packet_arrived(packet);
        }
        let (id, is_final) = match packet {
            Packet::PubAck(ack) | Packet::PubComp(ack) => (ack.id, true),
            Packet::PubRec(ack) => (ack.id, ack.reason.is_error()),
            _ => return,
        };
        let opposite = direction.opposite() as usize;
        if is_final {
            self.in_flight[opposite].remove(&id);
        }
        if let Some(handshakes) = &mut self.handshakes {
            let sending = &mut handshakes.sending[opposite];
            if is_final { sending.finish(id) } else { sending.pubrec_received(id) }
        }
    }
}

/// The filters of a SUBSCRIBE that its SUBACK accepts, each with the QoS that was granted.
pub(in crate::verdict) fn granted(
    request: &Subscribe,
    answers: &FilterAck,
) -> impl Iterator<Item = (Filter, SubscribeOptions)> {
    request.filters.iter().zip(&answers.reasons).filter_map(|((filter, options), reason)| {
        let qos = QoS::from_level(reason.code())?;
        Some((filter.clone(), SubscribeOptions { qos, ..*options }))
    })
}
