//! Records connections: CONNECT, CONNACK, subscriptions and DISCONNECT change the sessions at both
//! ends.

use std::sync::Arc;
use std::time::Duration;

use super::Ledger;
use super::causes::Cause;
use super::message::DeliveryProgress;
use super::outgoing::PublishPacket;
use super::session::{Content, Session, SessionKey, Subscription};
use crate::broker::peer;
use crate::cable::Direction;
use crate::mqtt::packet::{
    ConnAck, Connect, FilterAck, Notice, ProtocolLevel, Subscribe, SubscribeOptions, Unsubscribe,
};
use crate::mqtt::{ClientId, Filter, Packet, PacketId, QoS, Reason};
use crate::trace::{BridgeFacts, Connection, Endpoint, Entry, PacketEvent, PacketOutcome};

/// The time by which a broker's clock and the trace may differ.
const CLOCK_TOLERANCE: Duration = Duration::from_secs(1);

#[derive(Debug, Clone)]
pub struct ConnectionState {
    pub(super) connection: Arc<Connection>,
    /// The client's session at the target broker.
    target: SessionKey,
    /// If a bridge dialled: its session at its own broker.
    dialer: Option<SessionKey>,
    pub(super) connect_entry: u64,
    /// Whether the target broker still had the session.
    pub(super) session_present: bool,
    connect: Arc<Connect>,
    /// None after the broker has forgotten it.
    will: Option<Content>,
    pending_subscribes: Vec<(PacketId, Vec<(Filter, SubscribeOptions)>)>,
    pending_unsubscribes: Vec<(PacketId, Vec<Filter>)>,
    /// Whether a newer connection has taken over the session. Its packets do not count any more.
    replaced: bool,
    /// Whether a packet was dropped on it.
    pub dropped: bool,
}

/// The session at one end of a connection.
#[derive(Debug, Clone)]
pub(super) struct ConnectionEnd {
    pub(super) session: SessionKey,
    /// Whether this is the bridge's end, at the broker that dialled.
    pub(super) is_bridge: bool,
}

impl Ledger {
    /// Records a packet that ended at a cable.
    pub(super) fn record_packet(&mut self, entry: &Arc<Entry>, event: &PacketEvent) {
        let Some(packet) = event.packet() else { return };
        if matches!(event.connection.target, Endpoint::Balancer(_)) {
            return self.lost_before_balancer(event, packet);
        }
        if let Packet::Connect(connect) = packet {
            self.connect(&event.connection, connect, entry.number);
        }
        let number = event.connection.number;
        let Some(connection) =
            self.connections.get_mut(&number).filter(|connection| !connection.replaced)
        else {
            return;
        };
        connection.dropped |= event.outcome == PacketOutcome::Dropped;
        let server = Some(ConnectionEnd { session: connection.target.clone(), is_bridge: false });
        let dialer =
            connection.dialer.clone().map(|session| ConnectionEnd { session, is_bridge: true });
        let (sender, receiver) = match event.direction {
            Direction::Out => (dialer, server),
            Direction::In => (server, dialer),
        };
        if let Some(end) = &sender {
            self.session(&end.session).queue.packet_sent(packet, event.bytes.len());
        }
        if let Some(end) = &receiver {
            self.session(&end.session).queue.packet_received(packet);
        }
        match packet {
            Packet::ConnAck(answer) => self.connack(event, answer, entry),
            Packet::Subscribe(subscribe) => self.subscribe(number, subscribe, entry.number),
            Packet::SubAck(answers) => self.suback(number, answers, entry.number),
            Packet::Unsubscribe(unsubscribe) => self.unsubscribe(number, unsubscribe),
            Packet::UnsubAck(answers) => self.unsuback(number, answers, entry.number),
            Packet::Disconnect(notice)
                if event.direction == Direction::Out && event.outcome.arrived() =>
            {
                self.disconnect(number, notice, entry.number);
            }
            Packet::Publish(publish) => {
                let topic = event.topic().unwrap_or(&publish.topic);
                let arrived = event.outcome.arrived();
                let packet = PublishPacket { publish, topic, entry, connection: number, arrived };
                let delivery = sender.and_then(|end| self.sent_publish(&end.session, &packet));
                if arrived {
                    if let Some(end) = receiver {
                        self.publish_arrived(&end, &packet, delivery);
                    }
                } else if publish.qos == QoS::AtMostOnce {
                    self.counts.lost_on_the_way += 1;
                }
            }
            Packet::PubAck(_) | Packet::PubRec(_) | Packet::PubRel(_) | Packet::PubComp(_)
                if event.outcome.arrived() =>
            {
                self.handshake(sender.as_ref(), receiver.as_ref(), packet, entry);
            }
            _ => {}
        }
        self.update_queues(number);
    }

    /// Records a packet that was lost between a client and a balancer.
    fn lost_before_balancer(&mut self, event: &PacketEvent, packet: &Packet) {
        let Connection { cable, client, .. } = &*event.connection;
        let mut connections = self.connections.values_mut();
        let forwarded = connections
            .find(|state| state.connection.cable == *cable && state.connection.client == *client);
        if let Some(forwarded) = forwarded {
            forwarded.dropped |= event.outcome == PacketOutcome::Dropped;
        }
        if matches!(packet, Packet::Publish(publish) if publish.qos == QoS::AtMostOnce) {
            self.counts.lost_on_the_way += 1;
        }
    }

    /// Updates whether the brokers at both ends could send more.
    fn update_queues(&mut self, number: u64) {
        let Some(connection) = self.connections.get(&number) else { return };
        let open = !connection.dropped && !self.protocol.may_be_delayed(&connection.connection);
        let ends = [Some(&connection.target), connection.dialer.as_ref()];
        for key in ends.into_iter().flatten() {
            let broker = self.brokers.get_mut(&key.broker);
            if let Some(session) = broker.and_then(|broker| broker.sessions.get_mut(&key.client))
                && session.connection == Some(number)
            {
                session.queue.update(open, self.now);
            }
        }
    }

    /// Updates all queues after a fault was set or cleared.
    pub(super) fn update_all_queues(&mut self) {
        for number in self.connections.keys().copied().collect::<Vec<_>>() {
            self.update_queues(number);
        }
    }

    fn connect(&mut self, connection: &Arc<Connection>, connect: &Connect, connect_entry: u64) {
        let bridge = self.bridges.iter().find(|bridge| bridge.cable == connection.cable);
        let dialer = bridge.map(BridgeFacts::local_key);
        let target = SessionKey::of(connection, &self.same_brokers);
        let old = self
            .find_session(&target)
            .and_then(|session| self.connections.get(&session.connection?));
        // A program or a bridge of the system may replace its own connection.
        if old.is_some_and(|old| {
            old.connection.cable != connection.cable
                || matches!(connection.dialer, Endpoint::Client(_))
        }) {
            self.causes.add(Cause::TakenOver, &target, String::new);
        }
        if !connect.clean_start && !connect.keeps_session() {
            self.causes.add(Cause::NoExpiry, &target, String::new);
        }
        let will = connect.will.as_ref().map(|will| &will.message);
        let will = will.map(|will| (will.topic.clone(), will.payload.clone()));
        if let Some(will) = will.clone() {
            let broker = self.brokers.entry(target.broker.clone()).or_default();
            if broker.add_will(will, connection.number) {
                self.messages.mark_incomplete();
            }
        }
        let state = ConnectionState {
            connection: Arc::clone(connection),
            target,
            dialer,
            connect_entry,
            session_present: false,
            connect: Arc::new(connect.clone()),
            will,
            pending_subscribes: Vec::new(),
            pending_unsubscribes: Vec::new(),
            replaced: false,
            dropped: false,
        };
        self.connections.insert(connection.number, state);
    }

    pub(super) fn find_session(&self, key: &SessionKey) -> Option<&Session> {
        self.brokers.get(&key.broker)?.sessions.get(&key.client)
    }

    /// Returns a session, and adds it if it is not known.
    pub(super) fn session(&mut self, key: &SessionKey) -> &mut Session {
        let broker = self.brokers.entry(key.broker.clone()).or_default();
        broker.sessions.entry(key.client.clone()).or_default()
    }

    fn connack(&mut self, event: &PacketEvent, answer: &ConnAck, entry: &Arc<Entry>) {
        let (number, session) =
            (event.connection.number, SessionKey::of(&event.connection, &self.same_brokers));
        if !answer.reason.is_error() {
            self.causes.connected(&session);
        } else if self.brokers.get(&session.broker).is_none_or(|broker| !broker.reports_refusals) {
            self.causes.add(Cause::Refused, &session, || answer.reason.to_string());
        }
        let Some(connection) =
            self.connections.get_mut(&number).filter(|_| !answer.reason.is_error())
        else {
            return;
        };
        // The broker may have assigned the client id. [MQTT 5.0, section 3.2.2.3.7]
        (connection.connection, connection.target) =
            (Arc::clone(&event.connection), SessionKey::of(&event.connection, &self.same_brokers));
        let connect = Arc::clone(&connection.connect);
        let (key, dialer) = (connection.target.clone(), connection.dialer.clone());
        // MQTT 3.1 has no session present flag.
        let session_present = answer.session_present || connect.level == ProtocolLevel::V31;
        connection.session_present = session_present;
        let session = self.session(&key);
        let forgotten = !connect.clean_start
            && !session_present
            && session.persistent
            && !session.has_expired(entry.at);
        let forgotten =
            forgotten && !std::mem::take(&mut session.may_be_forgotten) && self.saw_all_packets();
        if forgotten {
            let owed = self.session(&key).pending.len() + self.session(&key).outgoing.len();
            self.anomalies.forgotten_sessions.add(owed, &key, entry);
        }
        let old = self.session(&key).connection.filter(|old| *old != number);
        if let Some(old) = old.and_then(|old| self.connections.get_mut(&old)) {
            old.replaced = true;
        }
        if !session_present {
            // A client may publish before CONNACK arrives.
            let mut incoming = std::mem::take(&mut self.session(&key).incoming);
            incoming.retain(|_, publish| publish.connection == number);
            self.end_session(&key, forgotten);
            self.session(&key).incoming = incoming;
            let subscribes = self
                .connections
                .get(&number)
                .map(|connection| connection.pending_subscribes.clone())
                .unwrap_or_default();
            for (_, filters) in subscribes {
                self.add_subscriptions(&key, filters, entry.number);
            }
        }
        let peer = peer::is_peer(&connect.properties);
        let max_packet_size = connect.properties.maximum_packet_size();
        let expires_s = answer.properties.session_expiry_s();
        let expires_s = expires_s.or_else(|| connect.properties.session_expiry_s());
        let session = self.session(&key);
        session.peer = peer;
        session.user.clone_from(&connect.username);
        // A client without a client id cannot resume its session.
        session.persistent = connect.keeps_session() && event.connection.client.is_some();
        session.connection = Some(number);
        session.max_packet_size = max_packet_size.and_then(|size| usize::try_from(size).ok());
        session.queue.connect(connect.properties.receive_maximum(), entry.at);
        session.seen_from_start |= !session_present;
        session.expires_s = expires_s.filter(|seconds| *seconds < u32::MAX);
        session.away_since = None;
        if let Some(dialer) = dialer {
            let session = self.session(&dialer);
            (session.peer, session.connection) = (peer, Some(number));
            session.queue.connect(answer.properties.receive_maximum(), entry.at);
            if !session_present {
                // The remote broker has forgotten the packet ids.
                session.incoming.clear();
                self.requeue_deliveries(&dialer);
            }
        }
    }

    /// Ends a session and its open deliveries. If the broker has `forgotten` it, these are lost.
    pub(super) fn end_session(&mut self, key: &SessionKey, forgotten: bool) {
        let session = self.session(key);
        let rules = session.rules.take();
        let ended = std::mem::replace(session, Session { rules, ..Session::default() });
        let end = if forgotten { DeliveryProgress::Lost } else { DeliveryProgress::SessionEnded };
        for delivery in ended.pending.iter().chain(ended.outgoing.values()) {
            self.messages.close(*delivery, end, &ended, self.now);
        }
    }

    /// Records a native broker's event that a session has expired.
    pub(super) fn session_ended(
        &mut self,
        broker: &Endpoint,
        client: &ClientId,
        entry: &Arc<Entry>,
    ) {
        let key = SessionKey { broker: broker.clone(), client: client.clone() };
        let saw_all = self.saw_all_packets();
        let session = self.session(&key);
        let may_expire = session.expires_s.is_some() && session.away_since.is_some();
        if may_expire && saw_all && !session.has_expired(entry.at + CLOCK_TOLERANCE) {
            let owed = session.pending.len() + session.outgoing.len();
            self.anomalies.forgotten_sessions.add(owed, &key, entry);
        }
        self.end_session(&key, false);
    }

    /// A DISCONNECT removes the will, and may change the Session Expiry Interval.
    fn disconnect(&mut self, number: u64, notice: &Notice, at: u64) {
        let Some(connection) = self.connections.get(&number) else { return };
        let key = connection.target.clone();
        if notice.reason == Reason::Success {
            self.end_will(number, Some(at));
        }
        if let Some(seconds) = notice.properties.session_expiry_s() {
            let session = self.session(&key);
            session.persistent = seconds > 0;
            session.expires_s = session.expires_s.into_iter().chain([seconds]).min();
        }
    }

    fn end_will(&mut self, number: u64, disconnect: Option<u64>) {
        let Some(connection) = self.connections.get_mut(&number) else { return };
        if let Some(will) = connection.will.take()
            && let Some(broker) = self.brokers.get_mut(&connection.target.broker)
        {
            broker.end_will(&will, number, disconnect);
        }
    }

    pub(super) fn connection_ended(&mut self, number: u64, at: Duration) {
        self.end_will(number, None);
        let Some(connection) = self.connections.remove(&number) else { return };
        for key in [Some(connection.target), connection.dialer].into_iter().flatten() {
            let session = self.session(&key);
            if session.connection != Some(number) {
                continue;
            }
            (session.connection, session.away_since) = (None, Some(at));
            session.expected.clear();
            session.queue.update(false, at);
            if !session.persistent && session.rules.is_none() {
                self.end_session(&key, false);
                self.brokers.entry(key.broker).or_default().sessions.remove(&key.client);
            }
        }
    }

    fn subscribe(&mut self, number: u64, subscribe: &Subscribe, at: u64) {
        let Some(connection) = self.connections.get_mut(&number) else { return };
        let bridge = connection.connect.bridge;
        // The bridge bit of CONNECT implies these options. [mosquitto.conf manual, `try_private`]
        let options = |options: SubscribeOptions| SubscribeOptions {
            no_local: options.no_local || bridge,
            retain_as_published: options.retain_as_published || bridge,
            ..options
        };
        let filters: Vec<_> = subscribe
            .filters
            .iter()
            .map(|(filter, requested)| (filter.clone(), options(*requested)))
            .collect();
        connection.pending_subscribes.push((subscribe.id, filters.clone()));
        let key = connection.target.clone();
        self.add_subscriptions(&key, filters, at);
    }

    fn add_subscriptions(
        &mut self,
        key: &SessionKey,
        filters: Vec<(Filter, SubscribeOptions)>,
        at: u64,
    ) {
        for (filter, options) in filters {
            let session = self.session(key);
            session.add_subscription(&filter, options, at);
            // Before SUBACK, the broker may deliver messages but need not.
            session.subscriptions.entry(filter).or_insert(Subscription { options, since: None });
        }
    }

    fn suback(&mut self, number: u64, answers: &FilterAck, at: u64) {
        let Some(connection) = self.connections.get_mut(&number) else { return };
        let Some(filters) = take_request(&mut connection.pending_subscribes, answers.id) else {
            return;
        };
        let key = connection.target.clone();
        for ((filter, options), reason) in filters.into_iter().zip(&answers.reasons) {
            let Session { subscriptions, history, .. } = self.session(&key);
            match QoS::from_level(reason.code()) {
                Some(qos) => {
                    let mut periods = history.iter_mut().rev();
                    if let Some(period) = periods.find(|period| period.filter == filter) {
                        period.granted = Some(qos);
                    }
                    let options = SubscribeOptions { qos, ..options };
                    let since = subscriptions
                        .get(&filter)
                        .and_then(|subscription| subscription.since)
                        .or(Some(at));
                    subscriptions.insert(filter, Subscription { options, since });
                }
                // MQTT does not say whether the earlier subscription stays.
                None => {
                    if let Some(refused) = subscriptions.get_mut(&filter) {
                        refused.since = None;
                    }
                }
            }
        }
    }

    fn unsubscribe(&mut self, number: u64, unsubscribe: &Unsubscribe) {
        let Some(connection) = self.connections.get_mut(&number) else { return };
        connection.pending_unsubscribes.push((unsubscribe.id, unsubscribe.filters.clone()));
        let key = connection.target.clone();
        for filter in &unsubscribe.filters {
            if let Some(subscribed) = self.session(&key).subscriptions.get_mut(filter) {
                subscribed.since = None;
            }
        }
    }

    fn unsuback(&mut self, number: u64, answers: &FilterAck, at: u64) {
        let Some(connection) = self.connections.get_mut(&number) else { return };
        let Some(filters) = take_request(&mut connection.pending_unsubscribes, answers.id) else {
            return;
        };
        let key = connection.target.clone();
        for filter in filters {
            let session = self.session(&key);
            session.subscriptions.remove(&filter);
            for period in session.history.iter_mut().filter(|period| period.filter == filter) {
                period.until.get_or_insert(at);
            }
        }
    }
}

/// Removes and returns the request with this packet id.
fn take_request<T>(pending: &mut Vec<(PacketId, T)>, id: PacketId) -> Option<T> {
    let index = pending.iter().position(|(pending, _)| *pending == id)?;
    Some(pending.remove(index).1)
}
