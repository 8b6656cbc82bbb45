//! Records what begins, changes and ends a session: CONNECT, CONNACK, DISCONNECT and the end of a
//! connection. [`Ledger::record_packet`] gets all packets, and passes the others on.
//!
//! The connection of a client has a session only at its broker. The connection of a bridge has one
//! at each end. The tracker has seen each packet first, and its [`Transition`] says what the packet
//! has meant for the connection. A `number` is that of a connection.

use std::sync::Arc;
use std::time::Duration;

use twinboard_configuration::system::{CableName, HostName};
use twinboard_messaging::broker::Event as BrokerEvent;
use twinboard_messaging::broker::peer;
use twinboard_messaging::cable::Direction;
use twinboard_messaging::mqtt::packet::{ConnAck, Connect, Notice};
use twinboard_messaging::mqtt::{Packet, QoS, Reason};
use twinboard_messaging::program::fence::is_internal;

use super::Ledger;
use super::journey_log::Recorder;
use super::message::DeliveryProgress;
use super::outgoing::PublishPacket;
use super::session::{Content, DeliveryKey, Session};
use crate::trace::{Connection, Endpoint, Entry, Event, PacketEvent};
use crate::verdict::causes::Cause;
use crate::verdict::journey::Loss;
use crate::verdict::quirks::Quirk;
use crate::verdict::tracker::{SessionKey, TrackedConnection, Transition};

/// The time by which a broker's clock and the trace may differ.
const CLOCK_TOLERANCE: Duration = Duration::from_secs(1);

/// The session at one end of a connection.
#[derive(Debug, Clone)]
pub(super) struct ConnectionEnd {
    pub(super) session: Arc<SessionKey>,
    /// Whether this is the bridge's end, at the broker that dialled.
    pub(super) is_bridge: bool,
}

impl Ledger {
    /// Records a packet that a cable has passed on or lost.
    pub(super) fn record_packet(
        &mut self,
        entry: &Arc<Entry>,
        event: &PacketEvent,
        transition: Option<Transition>,
    ) {
        let Some(packet) = event.packet() else { return };
        if matches!(event.connection.target, Endpoint::Balancer(_)) {
            return self.lost_before_balancer(entry, event);
        }
        let number = event.connection.number;
        if self.tracker().connection(number).is_some_and(|connection| connection.replaced) {
            return;
        }
        self.follow_rumqttd_client(event, packet);
        let Some(connection) = self.tracker().connection(number) else { return };
        let key = Arc::clone(&connection.session);
        let server = Some(ConnectionEnd { session: Arc::clone(&key), is_bridge: false });
        let dialer =
            connection.bridge.clone().map(|session| ConnectionEnd { session, is_bridge: true });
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
        if event.direction == Direction::In && !matches!(packet, Packet::ConnAck(_)) {
            self.brokers.take_unused_session(&key);
        }
        match (packet, transition) {
            (Packet::Connect(connect), Some(Transition::Connect)) => {
                self.connect(&key, &event.connection, connect);
            }
            (Packet::ConnAck(answer), Some(Transition::ConnAck)) => {
                self.connack(&key, number, answer, entry);
            }
            (Packet::Subscribe(subscribe), _) => {
                self.subscribe(&key, number, subscribe, entry.number);
            }
            (Packet::Unsubscribe(unsubscribe), _) => {
                self.interests_ended(number, &unsubscribe.filters);
                self.unsubscribe(&key, unsubscribe);
            }
            (
                Packet::SubAck(answers) | Packet::UnsubAck(answers),
                Some(Transition::Answer(request)),
            ) => match &*request {
                Packet::Subscribe(request) => {
                    self.suback(&key, number, request, answers, entry.number);
                }
                Packet::Unsubscribe(request) => self.unsuback(&key, request, entry.number),
                _ => {}
            },
            (Packet::Disconnect(notice), _)
                if event.direction == Direction::Out && event.outcome.arrived() =>
            {
                self.follow_library(event);
                self.disconnect(&key, number, notice, entry.number);
            }
            (Packet::Publish(publish), _) => {
                let topic = event.topic().unwrap_or(&publish.topic);
                let arrived = event.outcome.arrived();
                let packet = PublishPacket { publish, topic, entry, connection: number, arrived };
                self.publish(sender.as_ref(), receiver.as_ref(), &packet);
            }
            (Packet::PubAck(_) | Packet::PubRec(_) | Packet::PubRel(_) | Packet::PubComp(_), _)
                if event.outcome.arrived() =>
            {
                if receiver.is_none() {
                    self.follow_library(event);
                }
                self.handshake(sender.as_ref(), receiver.as_ref(), packet, entry);
            }
            _ => {}
        }
        self.update_queues(number);
    }

    /// Records a PUBLISH. An end is none if it is a client.
    fn publish(
        &mut self,
        sender: Option<&ConnectionEnd>,
        receiver: Option<&ConnectionEnd>,
        packet: &PublishPacket<'_>,
    ) {
        let delivery = sender.and_then(|end| self.sent_publish(&end.session, packet));
        if let Some((message, index)) = delivery {
            self.follow_rumqttd_delivery((message, index));
            Recorder::of(self).tag_with_message(packet.entry, message);
        }
        if sender.is_some() && packet.arrived {
            self.follow_to_client(packet, delivery);
        }
        match (sender, receiver) {
            (_, Some(end)) if packet.arrived => self.publish_arrived(end, packet, delivery),
            (None, Some(end)) => self.publish_lost(&end.session, packet),
            _ => {}
        }
        // A client that has just left does not miss what was on its way.
        let entry = packet.entry;
        let has_left = self.unread.is_unread_publish(entry)
            && matches!(&entry.event, Event::Packet(event) if event.received_at == entry.at);
        if !packet.arrived && packet.publish.qos == QoS::AtMostOnce && !has_left {
            self.count_lost_on_the_way(packet.topic);
        }
    }

    /// Follows a broker's PUBLISH that has passed its cable. Behind a balancer, it has a second
    /// one to pass.
    fn follow_to_client(&mut self, packet: &PublishPacket<'_>, delivery: Option<DeliveryKey>) {
        let Event::Packet(event) = &packet.entry.event else { return };
        if !self.journeys.is_at_balancer(event) {
            self.publish_reached_client(packet.entry, delivery);
        } else if let Some(oldest) =
            self.journeys.await_forward(packet, &event.connection, delivery)
        {
            self.publish_reached_client(&oldest.entry, oldest.delivery);
        }
    }

    /// Records a client's PUBLISH that has not reached its broker.
    fn publish_lost(&mut self, from: &SessionKey, packet: &PublishPacket<'_>) {
        Recorder::of(self).follow_attempt(from, packet);
        self.open_items(from, packet.topic, packet.entry);
    }

    /// Records a packet that was lost between a client and a balancer.
    fn lost_before_balancer(&mut self, entry: &Arc<Entry>, event: &PacketEvent) {
        let Some((publish, topic)) = event.publish().zip(event.topic()) else { return };
        if publish.qos > QoS::AtMostOnce {
            return;
        }
        self.count_lost_on_the_way(topic);
        let Connection { cable, client, .. } = &*event.connection;
        let forwarded = self
            .tracker()
            .connections()
            .find(|open| open.ends.cable == *cable && open.ends.client == *client);
        if let Some(forwarded) = forwarded
            && event.direction == Direction::Out
        {
            let session = Arc::clone(&forwarded.session);
            let connection = forwarded.ends.number;
            self.publish_lost(
                &session,
                &PublishPacket { publish, topic, entry, connection, arrived: false },
            );
        }
    }

    /// Updates whether the brokers at both ends could send more.
    fn update_queues(&mut self, number: u64) {
        let Some(connection) = self.protocol.tracker.connection(number) else { return };
        let ends = [Some(&connection.session), connection.bridge.as_ref()];
        // A broker can be expected to send only while no fault holds up the connection.
        let open = !connection.dropped
            && !self.protocol.may_be_delayed(&connection.ends)
            && !ends.iter().flatten().any(|key| self.awaits_standby(&key.broker));
        for key in ends.into_iter().flatten() {
            let held_until = self.held_until(&key.broker);
            if let Some(session) = self.brokers.find_session_mut(key)
                && session.connection == Some(number)
            {
                session.queue.held_until = held_until;
                session.queue.update(open && session.is_online(), self.now);
            }
        }
    }

    /// Updates the queues that a cable can hold up. The cable to a standby holds up its whole broker.
    pub(super) fn update_queues_through(&mut self, cable: &CableName) {
        let all = self.tracker().connections();
        let through: Vec<_> = all.filter(|it| it.ends.cables().any(|own| own == cable)).collect();
        if through.iter().any(|connection| self.is_standby_link(connection)) {
            return self.update_all_queues();
        }
        let numbers: Vec<_> = through.iter().map(|connection| connection.ends.number).collect();
        for number in numbers {
            self.update_queues(number);
        }
    }

    /// Updates all queues after a fault was set or cleared.
    pub(super) fn update_all_queues(&mut self) {
        let numbers: Vec<_> =
            self.tracker().connections().map(|connection| connection.ends.number).collect();
        for number in numbers {
            self.update_queues(number);
        }
    }

    /// Records a CONNECT: its will, a takeover of the client id, and a missing session expiry.
    fn connect(&mut self, key: &SessionKey, connection: &Connection, connect: &Connect) {
        self.wake_queue(key);
        let tracked = self.tracker().connection(connection.number);
        if let Some(bridge) = tracked.and_then(|it| it.bridge.clone()) {
            self.wake_queue(&bridge);
        }
        // The broker may have lost messages with its power before it numbered them.
        if let Some(session) = self.brokers.find_session_mut(key) {
            session.unnumbered.clear();
        }
        let old = self.connection_of(key);
        let SessionKey { broker, client } = key;
        let is_same_connect = old.is_some_and(|old| *old.connect == *connect);
        // A program or a bridge of the system may replace its own connection.
        if let Some(old) = old.map(|old| Arc::clone(&old.ends))
            && (old.cable != connection.cable || self.system.is_users_client(connection))
        {
            self.clients.twins.taken_over(self.now, key, &old);
            self.clients.take_over(
                key,
                &old,
                connection,
                is_same_connect,
                &self.system,
                &mut self.causes,
            );
        }
        if !connect.clean_start && !connect.keeps_session() && !self.clients.has_started_clean(key)
        {
            self.causes.add(Cause::NoExpiry, key, || {
                format!(
                    "`{client}` asks `{broker}` to continue its session, but with MQTT 5 a session \
                     without an expiry interval ends with the connection"
                )
            });
        }
        if let Some(will) = will_of(connect) {
            let owner = SessionKey { broker: broker.clone(), client: connect.client_id.clone() };
            if owner != *key {
                self.brokers.add_will_of(key.clone(), will.clone());
            }
            self.brokers.add_will_of(owner, will.clone());
            let broker = self.brokers.get_or_add(&key.broker);
            if broker.add_will(will, connection.number) {
                self.messages.mark_incomplete();
            }
        }
    }

    /// Notes why a CONNACK refuses a client, or that this is over. All clients without an id count as
    /// one here, and their broker's own report cannot name them.
    fn note_refusal(&mut self, key: &SessionKey, number: u64, reason: Reason) {
        let connection = self.tracker().connection(number);
        let has_no_id = connection.is_some_and(|it| it.connect.client_id.as_str().is_empty());
        let client = if has_no_id { &SessionKey::of_whole_broker(&key.broker) } else { key };
        if !reason.is_error() {
            self.causes.connected(client);
        } else if has_no_id || !self.brokers.reports(&key.broker) {
            self.causes.refused(client, &reason);
        }
    }

    /// Records the first CONNACK of a connection. If that accepts the client, its session is
    /// resumed or begins anew.
    fn connack(&mut self, key: &SessionKey, number: u64, answer: &ConnAck, entry: &Arc<Entry>) {
        self.note_refusal(key, number, answer.reason);
        if answer.reason.is_error() {
            return;
        }
        self.unread.awaiting_connack.remove(key);
        let Some(connection) = self.tracker().connection(number) else { return };
        let connect = Arc::clone(&connection.connect);
        let bridge_session = connection.bridge.clone();
        let may_be_resumed = connection.may_be_resumed();
        let ends = Arc::clone(&connection.ends);
        let early_requests = connection.requests.clone();
        let bridge = bridge_session.as_ref().and_then(|session| self.bridges.local(session));
        if bridge.is_some_and(|bridge| bridge.remote != key.broker) {
            self.set_bridges(&self.bridges.configured.clone());
        }
        // With MQTT 5, this packet tells the id that the broker has assigned.
        if ends.client.as_ref().is_some_and(|id| *id != connect.client_id)
            && let Some(will) = will_of(&connect)
        {
            self.brokers.add_will_of(key.clone(), will);
        }
        let lost_messages = self.restarts.take_lost_session(key);
        let queued_at_end = self.restarts.queued_at_end.remove(key);
        // The broker's other machine may have the session. A session that the broker has lost is
        // new, even if an unanswered CONNECT has begun it.
        let may_be_elsewhere = self.is_diverged(&key.broker) && !connect.clean_start;
        let session_present = (may_be_resumed || may_be_elsewhere) && lost_messages.is_none();
        let was_unused = self.brokers.take_unused_session(key);
        let is_peer = peer::is_peer(&connect.properties);
        if !session_present && (connect.bridge || is_peer) {
            self.brokers.add_unused_session(key);
        }
        // A peer without persistence comes back as a new one. That does no harm unless it has owed
        // a message.
        let is_new_peer = is_peer && lost_messages == Some(0) && self.is_in_memory(&key.broker);
        let session = self.session(key);
        // The broker has forgotten a session if the client asks for one that should still exist,
        // and does not get it.
        let is_missing = !connect.clean_start
            && !was_unused
            && !is_new_peer
            && !session_present
            && session.persistent
            && !session.has_expired(entry.at);
        let forgotten =
            is_missing && !std::mem::take(&mut session.may_be_forgotten) && self.saw_all_packets();
        let had_no_disk =
            self.restarts.sessions_without_disk.remove(key) || self.saves_nothing(&key.broker);
        if forgotten {
            let totals = Arc::make_mut(&mut self.totals);
            totals.sessions_without_disk += u64::from(had_no_disk);
            totals.are_sessions_kept_since_switch = false;
            let owed = lost_messages.or(queued_at_end);
            let owed = owed.unwrap_or_else(|| self.open_deliveries(key).count());
            self.anomalies.forgotten_sessions.add(owed, key, entry);
            if answer.session_present {
                self.clients.lose_subscriptions(number);
            }
        }
        if !connect.clean_start {
            self.reopen_unfinished(key, &ends, forgotten);
        }
        if !session_present {
            self.begin_new_session(key, number, forgotten);
        }
        self.subscriber_connected(number);
        if !session_present {
            for request in &early_requests {
                if let Packet::Subscribe(subscribe) = request {
                    self.subscribe(key, number, subscribe, entry.number);
                }
            }
        }
        // The session takes over what CONNECT and CONNACK have agreed.
        let max_packet_size = connect.properties.maximum_packet_size();
        let expires_s = answer.properties.session_expiry_s();
        let expires_s = expires_s.or_else(|| connect.properties.session_expiry_s());
        let session = self.session(key);
        session.peer = is_peer;
        (session.user, session.acl_port) = (connect.username.clone(), ends.acl_port);
        // A client without a client id cannot resume its session.
        session.persistent = connect.keeps_session() && ends.client.is_some();
        session.connection = Some(number);
        session.max_packet_size = max_packet_size.and_then(|size| usize::try_from(size).ok());
        session.queue.connect(connect.properties.receive_maximum(), entry.at);
        session.seen_from_start |= !session_present;
        session.expires_s = expires_s.filter(|seconds| *seconds < u32::MAX);
        session.away_since = None;
        // A relay reads such a broker's retained messages on a second connection, with a client id
        // of its own.
        let is_retained_reader = connect.clean_start
            && self.has_quirk(&key.broker, Quirk::RetainedOnlyOnce)
            && self.behind_bridge(key).is_none();
        if let Some(bridge_session) = bridge_session
            && !is_retained_reader
        {
            self.assume_filters(key, &bridge_session, &connect, entry.number);
            let session = self.session(&bridge_session);
            session.peer = is_peer;
            session.connection = Some(number);
            session.away_since = None;
            session.queue.connect(answer.properties.receive_maximum(), entry.at);
            session.unnumbered.clear();
            if !session_present {
                // The remote broker has forgotten the packet ids.
                session.incoming.clear();
                self.requeue_deliveries(&bridge_session);
            }
        }
    }

    /// Replaces a session with a new one. What the client has published on this connection stays,
    /// because a client may publish before CONNACK arrives.
    fn begin_new_session(&mut self, key: &SessionKey, connection: u64, forgotten: bool) {
        let mut incoming = std::mem::take(&mut self.session(key).incoming);
        incoming.retain(|_, publish| publish.connection == connection);
        let unnumbered = std::mem::take(&mut self.session(key).unnumbered);
        self.end_session(key, forgotten);
        self.session(key).incoming = incoming;
        self.session(key).unnumbered = unnumbered;
    }

    /// Ends a session and its open deliveries. If the broker has `forgotten` it, these are lost.
    pub(super) fn end_session(&mut self, key: &SessionKey, forgotten: bool) {
        self.wake_queue(key);
        if !forgotten {
            let stored = self.open_deliveries(key).filter(|(_, message)| message.is_restored());
            let stored = stored.filter(|(_, message)| !is_internal(&message.topic)).count();
            self.causes.stored_queue_discarded(key, stored);
            self.lose_queue_of_peer(key);
            self.subscriber_left(key);
        }
        self.unread.clear_subscriptions(key);
        self.restarts.take_lost_session(key);
        self.rumqttd.session_ended(key);
        let session = self.session(key);
        let rules = session.rules.take();
        let ended = std::mem::replace(session, Session { rules, ..Session::default() });
        if ended.persistent {
            self.journeys.lose_wills(
                key,
                if forgotten { Loss::QueueGone } else { Loss::SessionEnded },
                |_| false,
            );
        }
        let end = if forgotten { DeliveryProgress::Lost } else { DeliveryProgress::SessionEnded };
        for delivery in ended.pending.iter().chain(ended.outgoing.values()) {
            self.messages.close(*delivery, end, &ended, self.now);
        }
        if !forgotten && key.broker.as_board().is_none() {
            self.excuse_unreleased_messages(&ended);
        }
    }

    /// A bridge with a clean session keeps its rules beyond a connection, but not its queue.
    fn discard_queue_of_clean_bridge(&mut self, key: &SessionKey) {
        if self.session(key).persistent {
            return;
        }
        let open = self
            .open_deliveries(key)
            .filter(|((_, index), message)| message.deliveries[*index].progress.is_open());
        for delivery in open.map(|(delivery, _)| delivery).collect::<Vec<_>>() {
            self.end_delivery(key, delivery, DeliveryProgress::SessionEnded, Loss::SessionEnded);
            // It is not owed again if the broker reads its message only now.
            if let Some(delivery) = self.messages.delivery_mut(delivery) {
                delivery.owed = false;
            }
        }
    }

    /// Nobody can send the PUBREL for the open QoS 2 messages of an ended session. A broker outside
    /// the system need not deliver them without it, so they are no longer owed.
    fn excuse_unreleased_messages(&mut self, ended: &Session) {
        for publish in ended.incoming.values() {
            if let Some(message) = self.messages.get_mut(publish.message)
                && message.qos == QoS::ExactlyOnce
            {
                for delivery in &mut message.deliveries {
                    delivery.owed &= delivery.due.is_some();
                }
            }
        }
    }

    /// Records a native broker's event that a session has expired.
    pub(super) fn session_expired(&mut self, key: &SessionKey, entry: &Arc<Entry>) {
        let (saw_all, owed) = (self.saw_all_packets(), self.open_deliveries(key).count());
        let session = self.session(key);
        let may_expire = session.expires_s.is_some() && session.away_since.is_some();
        if may_expire && saw_all && !session.has_expired(entry.at + CLOCK_TOLERANCE) {
            self.anomalies.forgotten_sessions.add(owed, key, entry);
        }
        if self.is_split(&key.broker) {
            // The other machine may still have the session. Their next meeting shows whose state counts.
            self.session(key).may_be_forgotten = true;
        } else {
            self.end_session(key, false);
        }
    }

    /// A DISCONNECT removes the will, and may change the Session Expiry Interval.
    fn disconnect(&mut self, key: &SessionKey, number: u64, notice: &Notice, entry_number: u64) {
        if notice.reason == Reason::Success
            && let Some(will) =
                self.tracker().connection(number).and_then(|it| will_of(&it.connect))
        {
            self.brokers.get_or_add(&key.broker).end_will(&will, number, Some(entry_number));
        }
        if let Some(seconds) = notice.properties.session_expiry_s() {
            let session = self.session(key);
            session.persistent = seconds > 0;
            session.expires_s = session.expires_s.into_iter().chain([seconds]).min();
        }
    }

    /// Whether a connection has a will that no DISCONNECT has removed.
    pub(super) fn has_will(&self, connection: &TrackedConnection) -> bool {
        let broker = self.brokers.get(&connection.session.broker);
        let will = will_of(&connection.connect).and_then(|content| broker?.wills.get(&content));
        will.is_some_and(|will| will.connections.contains(&connection.ends.number))
    }

    /// Follows whether a native broker has given up a connection that its cable still shows as
    /// open.
    pub(super) fn follow_presence(&mut self, board: &HostName, event: &BrokerEvent) {
        if let BrokerEvent::Disconnected { client, .. } = event {
            let broker = self.broker_of(&Endpoint::Board(board.clone()));
            self.hang_up(board, &SessionKey { broker, client: client.clone() });
        } else if let BrokerEvent::BridgeDown { bridge, .. } = event
            && let Some(facts) = self.bridges.named(bridge)
        {
            self.hang_up(board, &facts.local_key());
        }
    }

    /// Marks a session as offline if its connection has an end at `board`, which has given that
    /// connection up.
    pub(super) fn hang_up(&mut self, board: &HostName, key: &SessionKey) {
        self.unread.awaiting_connack.remove(key);
        if self.connection_of(key).is_some_and(|open| open.ends.has_end_at(board)) {
            let session = self.brokers.session(key);
            session.away_since.get_or_insert(self.now);
            session.queue.update(false, self.now);
        }
    }

    /// Marks the sessions of a connection as offline, and ends those that do not outlive it.
    pub(super) fn connection_ended(&mut self, connection: &TrackedConnection, at: Duration) {
        let number = connection.ends.number;
        if let Some(will) = will_of(&connection.connect) {
            self.brokers.get_or_add(&connection.session.broker).end_will(&will, number, None);
        }
        for key in [Some(&connection.session), connection.bridge.as_ref()].into_iter().flatten() {
            self.wake_queue(key);
            let is_taken_over = self.unread.awaiting_connack.contains(&**key);
            let session = self.session(key);
            if session.connection != Some(number) {
                continue;
            }
            session.connection = None;
            session.away_since = session.away_since.or(Some(at));
            // After a takeover, the reported packets are those of the new connection.
            if !is_taken_over {
                session.expected.clear();
            }
            session.queue.update(false, at);
            let has_ended = !session.persistent && session.rules.is_none();
            self.cut_handshakes(key);
            if has_ended {
                self.end_session(key, false);
                self.brokers.get_or_add(&key.broker).sessions.remove(&key.client);
            } else {
                self.discard_queue_of_clean_bridge(key);
                self.lose_unsaved(key);
                self.lose_refused_copies(key);
            }
            self.rumqttd.connection_ended(key);
        }
        // The broker no longer waits for a standby at the other end of this connection.
        if self.is_standby_link(connection) {
            self.update_all_queues();
        }
    }
}

fn will_of(connect: &Connect) -> Option<Content> {
    let will = &connect.will.as_ref()?.message;
    Some((will.topic.clone(), will.payload.clone()))
}
