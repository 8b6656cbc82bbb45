//! One connection: what CONNECT and CONNACK agreed, and which packets wait for an answer.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use super::Transition;
use super::handshakes::{Handshakes, Receiving, SendContext, Sending, Violation};
use super::rule::ProtocolRule;
use super::session_key::SessionKey;
use crate::cable::Direction;
use crate::mqtt::packet::{
    ConnAck, Connect, FilterAck, ProtocolLevel, Publish, Subscribe, SubscribeOptions,
};
use crate::mqtt::{Filter, Packet, PacketId, QoS};
use crate::trace::Endpoint;
use crate::trace::{Connection, Entry, PacketEvent, PacketOutcome};

/// The filters that a broker has granted, each with its QoS.
pub(crate) type Subscriptions = BTreeMap<Filter, QoS>;

#[derive(Debug, Clone)]
pub(crate) struct TrackedConnection {
    pub ends: Arc<Connection>,
    /// The client's session at the target broker.
    pub session: Arc<SessionKey>,
    /// If a bridge dialled: its session at its own broker.
    pub bridge: Option<Arc<SessionKey>>,
    pub connect: Arc<Connect>,
    pub connect_entry: u64,
    /// The time of its CONNECT.
    pub began: Duration,
    /// The first CONNACK, and its session present flag.
    pub connack: Option<(Arc<Entry>, bool)>,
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
    /// Those from before this CONNECT. CONNACK decides whether they are still valid.
    earlier: Option<Handshakes>,
    /// Whether a broken rule would be certain.
    is_checked: bool,
    /// Whether the client sent other packets before CONNACK came, which is allowed.
    sent_before_connack: bool,
    receive_maximum: [Option<u16>; 2],
    /// The QoS 1 and 2 messages in flight, for each direction.
    in_flight: [BTreeSet<PacketId>; 2],
}

impl TrackedConnection {
    pub(super) fn new(
        entry: &Entry,
        event: &PacketEvent,
        connect: &Connect,
        (session, bridge): (SessionKey, Option<Arc<SessionKey>>),
        earlier: Option<Handshakes>,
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
            earlier,
            is_checked: true,
            sent_before_connack: false,
            receive_maximum: [None, connect.properties.receive_maximum()],
            in_flight: Default::default(),
        }
    }

    /// Whether the broker still had the session, or may have had it: MQTT 3.1 has no session present flag.
    pub(crate) fn may_be_resumed(&self) -> bool {
        let is_unknown = self.connect.level == ProtocolLevel::V31;
        self.connack.as_ref().is_some_and(|(_, present)| *present || is_unknown)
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
            .is_some_and(|(_, present)| !present && (is_clean || !self.may_be_resumed()))
    }

    /// From now on, it breaks no rule, and its handshakes are not known.
    pub(super) fn stop_checking(&mut self) {
        (self.is_checked, self.handshakes, self.earlier) = (false, None, None);
    }

    /// The broker has accepted it. `is_first` says that its client was not connected before.
    pub(super) fn accept(&mut self, answer: &ConnAck, is_first: bool) {
        self.is_accepted = true;
        let earlier_subscriptions = std::mem::take(&mut self.earlier_subscriptions);
        if !self.is_new_session() {
            self.subscriptions = earlier_subscriptions;
        }
        let (to, from) = (Direction::Out as usize, Direction::In as usize);
        self.receive_maximum[to] = answer.properties.receive_maximum();
        let mut handshakes = self.earlier.take().unwrap_or_default();
        if !answer.session_present {
            handshakes.sending[from] = Sending::default();
            handshakes.receiving[to] =
                if self.is_new_session() { Receiving::new() } else { Receiving::default() };
            if is_first {
                handshakes.receiving[from] = Receiving::new();
            }
        }
        handshakes.receiving[to].complete &= !self.sent_before_connack;
        // The client may have lost its session state.
        handshakes.sending[to] = Sending::default();
        self.handshakes = self.is_checked.then_some(handshakes);
    }

    /// Follows a packet after its CONNECT.
    pub(super) fn follow(
        &mut self,
        entry: &Arc<Entry>,
        event: &PacketEvent,
        packet: &Packet,
        violations: &mut Vec<Violation>,
    ) -> Option<Transition> {
        self.dropped |= event.outcome == PacketOutcome::Dropped;
        let (is_first, is_by_broker) = (self.connack.is_none(), event.direction == Direction::In);
        self.sent_before_connack |= is_first && !is_by_broker;
        let mut transition = None;
        let rule = match packet {
            // The cable repeated it, not the client. The broker closes the connection.
            Packet::Connect(_) if event.repeated => {
                self.stop_checking();
                None
            }
            _ if event.repeated => None,
            Packet::Connect(connect) => {
                // A broker that takes it in spite of the rule has its will.
                self.connect = Arc::new(Connect::clone(connect));
                transition = Some(Transition::Connect);
                Some(ProtocolRule::ConnectOnce)
            }
            Packet::ConnAck(_) if is_by_broker && !is_first => Some(ProtocolRule::ConnackOnce),
            Packet::ConnAck(answer) if is_by_broker => {
                self.connack = Some((Arc::clone(entry), answer.session_present));
                transition = Some(Transition::ConnAck);
                let has_none = answer.reason.is_error() || self.connect.clean_start;
                (answer.session_present && has_none).then_some(ProtocolRule::FalseSessionPresent)
            }
            Packet::Auth(_) => None,
            _ if is_by_broker && is_first => Some(ProtocolRule::ConnackFirst),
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
        if self.is_checked {
            violations.extend(rule.map(|rule| (rule, None)));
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
        let at = self.requests.iter().position(|request| match (request, answer) {
            (Packet::Subscribe(request), Packet::SubAck(answer)) => request.id == answer.id,
            (Packet::Unsubscribe(request), Packet::UnsubAck(answer)) => request.id == answer.id,
            _ => false,
        })?;
        Some(self.requests.remove(at))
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
        let most: Vec<_> = match request {
            Some(Packet::Subscribe(request)) => {
                request.filters.iter().map(|(_, options)| options.qos).collect()
            }
            // It has no reason codes.
            Some(_) if self.connect.level != ProtocolLevel::V5 => return None,
            Some(Packet::Unsubscribe(request)) => vec![QoS::ExactlyOnce; request.filters.len()],
            _ => return Some(ProtocolRule::UnexpectedSuback),
        };
        if most.len() != answers.reasons.len() {
            return Some(ProtocolRule::WrongReasonCount);
        }
        let granted = answers.reasons.iter().map(|reason| QoS::from_level(reason.code()));
        let is_higher = most.into_iter().zip(granted).any(|(most, granted)| granted > Some(most));
        is_higher.then_some(ProtocolRule::GrantedHigherQos)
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
                let early = sending.pubrel_sent(ack.id, self.ends.number, entry);
                violations
                    .extend(early.map(|before| (ProtocolRule::PubrelBeforePubrec, Some(before))));
            }
            (_, Some(handshakes)) => {
                let fits = handshakes.receiving[direction.opposite() as usize].acknowledge(packet);
                violations.extend((!fits).then_some((ProtocolRule::UnexpectedAck, None)));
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
        let most = self.receive_maximum[direction].map_or(usize::MAX, usize::from);
        // mosquitto 2.0 exceeds it with repeated messages.
        if in_flight.insert(id) && !publish.dup && in_flight.len() > most {
            violations.push((ProtocolRule::ReceiveMaximum, None));
        }
        let context = SendContext {
            connection: self.ends.number,
            new_session: self.is_new_session() && event.direction == Direction::In,
            may_repeat: self.connect.level != ProtocolLevel::V5,
        };
        let Some(handshakes) = &mut self.handshakes else { return };
        let sending = &mut handshakes.sending[direction];
        match event.topic() {
            Some(topic) => violations.extend(sending.publish(id, publish, topic, context, entry)),
            None => sending.finish(id),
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
