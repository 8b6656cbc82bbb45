//! What a broker does as a node of a [cluster](super::cluster).
//!
//! A node that starts holds its clients back until it has joined: it and the others have subscribed
//! at each other. It then repeats its clients' subscriptions at the other nodes. It also announces
//! each client that connects, so that the others end their older sessions of that client. A session
//! with `for_peer` belongs to another node's bridge.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::bridge::Link;
use super::cluster::{
    CONNECTED, Changes, Joining, KEEP_SESSION_S, WANTED_SESSION, bridge_name, connected,
    presubscribed_identifier, stays_at_its_node,
};
use super::peer;
use crate::broker::Broker;
use crate::broker::event::Event;
use crate::broker::ids::{BridgeNumber, ConnId, SessionKey};
use crate::broker::io::{BridgeCommand, Output};
use crate::broker::monitoring::state_change::StateChange;
use crate::broker::routing::route::Publisher;
use crate::broker::routing::subscribers::Subscriber;
use crate::broker::sessions::session::Session;
use crate::broker::settings::address::Address;
use crate::broker::storage::durable::{Expiry, Stage, Subscription};
use crate::broker::timers::Timer;
use crate::mqtt::packet::{Notice, Publish, RetainHandling, Subscribe, SubscribeOptions};
use crate::mqtt::{ClientId, Filter, Message, Packet, PacketId, Properties, Property, QoS, Reason};

/// How long a SUBACK waits for the other nodes.
const GRANT_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a node that starts waits for the others before it serves clients.
const JOIN_TIMEOUT: Duration = Duration::from_secs(3);
/// The other nodes are not found all at once. After this time without a new one, all are known.
const FIND_INTERVAL: Duration = Duration::from_secs(1);

impl Broker {
    /// Whether this is the session of a bridge of this node to another one.
    pub(in crate::broker) fn is_bridge_to_node(&self, key: SessionKey) -> bool {
        self.settings.cluster.is_some() && self.is_bridge_to_peer(key)
    }

    /// Lets clients wait until this node, which starts now, has joined the others.
    pub(in crate::broker) fn begin_joining(&mut self) {
        if self.settings.cluster.is_some() {
            let until = self.now + JOIN_TIMEOUT;
            self.timers.set(until, Timer::Joined);
            self.joining = Some(Joining { held: BTreeMap::new(), until, known_at: None });
        }
    }

    /// Handles a packet before this node has joined: those of clients are held back, and those of
    /// other nodes are handled at once.
    pub(in crate::broker) fn packet_while_joining(&mut self, conn: ConnId, packet: Packet) {
        let held = self.joining.as_mut().map(|joining| &mut joining.held);
        let Some(held) = held else { return self.packet_received(conn, packet) };
        match &packet {
            _ if held.contains_key(&conn) => {}
            Packet::Connect(connect) if !peer::is_peer(&connect.properties) => {
                self.outputs.push(Output::Pause { conn });
            }
            _ => return self.packet_received(conn, packet),
        }
        held.entry(conn).or_default().push(packet);
    }

    /// Serves the clients that wait, if this node has joined the others or they do not answer.
    pub(in crate::broker) fn try_to_join(&mut self) {
        let Some(joining) = &self.joining else { return };
        let are_known = joining.known_at.is_some_and(|at| at <= self.now);
        if self.now < joining.until && !(are_known && self.has_joined()) {
            return;
        }
        for (conn, packets) in self.joining.take().into_iter().flat_map(|joining| joining.held) {
            self.outputs.push(Output::Resume { conn });
            for packet in packets {
                self.packet_received(conn, packet);
            }
        }
    }

    /// Whether this node and each other one that answers have subscribed at each other.
    fn has_joined(&self) -> bool {
        let Some(cluster) = &self.settings.cluster else { return true };
        let prefix = bridge_name(&cluster.node, "");
        self.settings.bridges.iter().zip(&self.bridges).all(|(settings, bridge)| {
            let Some(other) = settings.name.strip_prefix(&prefix) else { return true };
            let has_subscribed = || {
                let client = ClientId::new(&bridge_name(other, &cluster.node));
                let session = self.sessions.find(&client).map(|key| &self.sessions[key]);
                session.is_some_and(|session| {
                    session.conn.is_some() && !session.subscriptions.is_empty()
                })
            };
            match bridge.link {
                Link::Stopped | Link::Waiting { .. } => true,
                Link::Dialling | Link::AwaitingConnack { .. } => false,
                Link::Up { .. } => bridge.pending_subscribes.is_empty() && has_subscribed(),
            }
        })
    }

    /// Notes that another node was found. Unless one more is found, all nodes count as known from `at` on.
    pub(super) fn expect_more_nodes_until(&mut self, at: Duration) {
        if let Some(joining) = &mut self.joining {
            joining.known_at = joining.known_at.max(Some(at));
            self.timers.set(at, Timer::Joined);
        }
    }

    /// Connects a bridge to a node that was discovered, or that has a new address.
    pub(in crate::broker) fn node_found(&mut self, node: &str, address: Address) {
        let Some(cluster) = &self.settings.cluster else { return };
        if cluster.node == node {
            return;
        }
        let new = cluster.bridge_to(node, address);
        let settings = Arc::make_mut(&mut self.settings);
        let existing = settings.bridges.iter_mut().position(|bridge| bridge.name == new.name);
        let index = existing.unwrap_or(settings.bridges.len());
        if existing.is_none() {
            settings.bridges.push(new);
            self.make_bridge(BridgeNumber(index));
        } else if settings.bridges[index].addresses != new.addresses {
            settings.bridges[index].addresses = new.addresses;
            if let Link::Up { conn, .. } | Link::AwaitingConnack { conn } = self.bridges[index].link
            {
                self.close(conn, "the node has another address");
            }
        }
        if !matches!(self.bridges[index].link, Link::Up { .. }) {
            self.expect_more_nodes_until(self.now + FIND_INTERVAL);
        }
        self.command_bridge(BridgeNumber(index), BridgeCommand::Start);
        self.command_bridge(BridgeNumber(index), BridgeCommand::Retry);
    }

    /// Stops the bridge to a node whose session here has ended: the node has left, or was away for
    /// too long. `client` is the client id of that session, `OTHER_from_THIS`.
    pub(in crate::broker) fn node_left(&mut self, client: &ClientId) {
        let Some(cluster) = &self.settings.cluster else { return };
        let suffix = bridge_name("", &cluster.node);
        let Some(node) = client.as_str().strip_suffix(&suffix) else { return };
        let name = bridge_name(&cluster.node, node);
        let bridge = self.settings.bridges.iter().position(|bridge| bridge.name == name);
        let Some(bridge) = bridge.map(BridgeNumber) else { return };
        if let Link::Up { conn, .. } | Link::AwaitingConnack { conn } = self.bridges[bridge.0].link
        {
            self.bridges[bridge.0].link = Link::Stopped;
            self.close(conn, "the node has left the cluster");
        }
        self.command_bridge(bridge, BridgeCommand::Stop);
        let key = self.bridges[bridge.0].session;
        self.sessions[key].forget_received(&mut self.commits);
        self.forget_granted(key);
        self.presubscriptions.left.insert(bridge.0);
    }

    /// Whether the bridge to another node asks for a clean start. It does if it remembers no
    /// subscriptions, because it would not know what an earlier session sends; but not if the other
    /// node may have queued messages for this one before they met.
    pub(super) fn starts_anew_at_node(&self, bridge: BridgeNumber) -> bool {
        let key = self.bridges[bridge.0].session;
        let may_have_queue = self.shares_sessions() && self.presubscriptions.are_possible(bridge.0);
        self.is_bridge_to_node(key)
            && self.sessions[key].subscriptions.is_empty()
            && !may_have_queue
    }

    /// Ends the session of a node whose process has ended, if it had no store: nothing must be kept for it.
    pub(super) fn forget_dead_node(&mut self, bridge: BridgeNumber) {
        let Some(cluster) = &self.settings.cluster else { return };
        let prefix = bridge_name(&cluster.node, "");
        let Some(node) = self.bridge_settings(bridge).name.strip_prefix(&prefix) else { return };
        let client = ClientId::new(&bridge_name(node, &cluster.node));
        if let Some(key) = self.sessions.find(&client)
            && self.sessions[key].conn.is_none()
            && self.sessions[key].has_no_store
        {
            self.note_ended_session(key);
            self.end_expired_session(key);
        }
    }

    /// The content of a bridge's DISCONNECT. A stopping node without a store ends its remote
    /// session, because it would not know that session after a restart.
    pub(super) fn disconnect_notice(&self) -> Notice {
        let leaves = self.settings.cluster.is_some()
            && !self.settings.persistence
            && self.flow.shutting_down;
        if !leaves {
            return Notice::default();
        }
        let properties = Properties::of(&[Property::SessionExpiryInterval(0)]);
        Notice { properties, ..Notice::default() }
    }

    /// How long the session of a bridge outlives its connection.
    pub(super) fn bridge_expiry_s(&self) -> u32 {
        if self.settings.cluster.is_some() { KEEP_SESSION_S } else { u32::MAX }
    }

    /// Tells the other nodes about the first subscriber of a filter.
    pub(in crate::broker) fn subscriber_added(&mut self, filter: &Filter, session: SessionKey) {
        if self.is_of_interest(filter, session) {
            let changes = self.interest.add(filter);
            self.ask_nodes(&changes);
        }
    }

    /// Tells the other nodes that a filter has no subscriber any more. A bridge may have had
    /// several.
    pub(in crate::broker) fn subscribers_removed(
        &mut self,
        filter: &Filter,
        session: SessionKey,
        count: usize,
    ) {
        if self.is_of_interest(filter, session) {
            let changes = self.interest.remove(filter, count);
            self.ask_nodes(&changes);
        }
    }

    /// Whether a subscription must be repeated at the other nodes. That excludes the subscriptions
    /// of those nodes themselves, and topics that begin with `$`, which stay at their node.
    fn is_of_interest(&self, filter: &Filter, session: SessionKey) -> bool {
        self.settings.cluster.is_some()
            && !self.sessions[session].outgoing.for_peer
            && !stays_at_its_node(filter)
    }

    /// Subscribes at the other nodes for a session that is about to arrive.
    pub(super) fn subscribe_in_advance(&mut self, filters: &[Filter]) {
        for filter in filters.iter().filter(|filter| !stays_at_its_node(filter)) {
            let changes = self.interest.add(filter);
            self.ask_nodes(&changes);
        }
    }

    pub(super) fn end_advance_subscriptions(&mut self, filters: &[Filter]) {
        for filter in filters.iter().filter(|filter| !stays_at_its_node(filter)) {
            let changes = self.interest.remove(filter, 1);
            self.ask_nodes(&changes);
        }
    }

    /// Changes this node's subscriptions at each connected node.
    fn ask_nodes(&mut self, changes: &Changes) {
        for index in 0..self.bridges.len() {
            if let Link::Up { conn, .. } = self.bridges[index].link
                && self.settings.bridges[index].peer
            {
                self.subscribe_at_node(BridgeNumber(index), conn, changes.subscribe.clone());
                self.unsubscribe_remote(BridgeNumber(index), conn, changes.unsubscribe.clone());
            }
        }
    }

    /// Brings the subscriptions at another node in line with what the clients here want. Granted
    /// filters are repeated, too: that node's store may be an old copy, or another node may have
    /// had the same name.
    pub(super) fn subscribe_all_at_node(&mut self, bridge: BridgeNumber, conn: ConnId) {
        let granted = &self.sessions[self.bridges[bridge.0].session].subscriptions;
        let wanted = self.interest.wanted();
        let stale = granted.keys().filter(|filter| !wanted.contains(filter)).cloned().collect();
        self.subscribe_at_node(bridge, conn, wanted);
        self.unsubscribe_remote(bridge, conn, stale);
    }

    /// Subscribes at another node. Each shared subscription gets its own SUBSCRIBE and identifier,
    /// by which `publish_from_node` finds the group of a message.
    pub(super) fn subscribe_at_node(
        &mut self,
        bridge: BridgeNumber,
        conn: ConnId,
        filters: Vec<Filter>,
    ) {
        let (shared, single): (Vec<_>, Vec<_>) =
            filters.into_iter().partition(|filter| filter.group().is_some());
        let options = Subscription { qos: QoS::ExactlyOnce, ..Subscription::default() };
        if !single.is_empty() {
            let filters = single.into_iter().map(|filter| (filter, options)).collect();
            self.send_node_subscribe(bridge, conn, filters);
        }
        for filter in shared {
            let granted = || self.granted_by_node(bridge);
            let existing = granted().find(|(granted, _)| **granted == filter);
            let highest_used = granted().filter_map(|(_, options)| options.identifier).max();
            let identifier = existing.and_then(|(_, options)| options.identifier);
            // A filter keeps its identifier, and a new filter gets the next free one.
            let identifier = identifier.or(Some(highest_used.unwrap_or(0) + 1));
            self.send_node_subscribe(
                bridge,
                conn,
                vec![(filter, Subscription { identifier, ..options })],
            );
        }
    }

    fn send_node_subscribe(
        &mut self,
        bridge: BridgeNumber,
        conn: ConnId,
        filters: Vec<(Filter, Subscription)>,
    ) {
        let key = self.bridges[bridge.0].session;
        let id = self.sessions[key].outgoing.new_packet_id();
        let identifier = filters.first().and_then(|(_, options)| options.identifier);
        let identifier = identifier.map(Property::SubscriptionIdentifier);
        let with_options = filters.iter().map(|(filter, options)| {
            let is_retained = *filter == self.interest.retained;
            let options = SubscribeOptions {
                qos: options.qos,
                no_local: filter.group().is_none(), // [MQTT-3.8.3-4]
                retain_as_published: false,
                retain_handling: if is_retained {
                    RetainHandling::SendIfNew
                } else {
                    RetainHandling::DoNotSend
                },
            };
            (filter.clone(), options)
        });
        let mut packet = Subscribe::new(id, with_options.collect());
        packet.properties = Properties::of(identifier.as_slice());
        self.bridges[bridge.0].pending_subscribes.push_back((id, filters));
        self.send(conn, Packet::Subscribe(packet), true);
    }

    /// What a remote broker has granted, or will grant.
    fn granted_by_node(
        &self,
        bridge: BridgeNumber,
    ) -> impl Iterator<Item = (&Filter, &Subscription)> {
        let state = &self.bridges[bridge.0];
        let pending = state.pending_subscribes.iter().flat_map(|(_, filters)| filters);
        let pending = pending.map(|(filter, options)| (filter, options));
        self.sessions[state.session].subscriptions.iter().chain(pending)
    }

    /// Holds the next SUBACK of a client back until the connected nodes have answered, so that the
    /// client misses nothing that is published there afterwards.
    pub(in crate::broker) fn await_nodes(&mut self, conn: ConnId, key: SessionKey) {
        if self.settings.cluster.is_none() || self.sessions[key].outgoing.for_peer {
            return;
        }
        let awaited = self.bridges.iter().enumerate().filter_map(|(index, bridge)| {
            let (id, _) = bridge.pending_subscribes.back()?;
            matches!(bridge.link, Link::Up { .. }).then_some((BridgeNumber(index), *id))
        });
        let Some(connection) = self.connections.get_mut(&conn) else { return };
        let did_wait = !connection.awaited_nodes.is_empty();
        connection.awaited_nodes.extend(awaited);
        if !did_wait && !connection.awaited_nodes.is_empty() {
            self.timers.set(self.now + GRANT_TIMEOUT, Timer::Granted(conn));
        }
    }

    /// Releases the SUBACKs of clients that waited for a node. The node has answered the SUBSCRIBE
    /// with this packet id, or (`None`) its connection has ended.
    pub(super) fn node_answered(&mut self, bridge: BridgeNumber, answered: Option<PacketId>) {
        if self.settings.cluster.is_none() {
            return;
        }
        for conn in &self.awaiting_commit {
            if let Some(connection) = self.connections.get_mut(conn) {
                let is_still_awaited = |(node, id): &(BridgeNumber, PacketId)| {
                    *node != bridge || answered.is_some_and(|answered| answered != *id)
                };
                connection.awaited_nodes.retain(is_still_awaited);
            }
        }
        self.send_held();
        self.advance_subscribing_arrivals();
    }

    /// Sends a client's SUBACK after [`GRANT_TIMEOUT`], even if some nodes have not answered.
    pub(in crate::broker) fn stop_awaiting_nodes(&mut self, conn: ConnId) {
        if let Some(connection) = self.connections.get_mut(&conn) {
            connection.awaited_nodes.clear();
            self.send_held();
        }
    }

    /// Adds the nodes that get a message because it is retained, and leaves one copy for each node.
    pub(in crate::broker) fn adjust_recipients_for_nodes(
        &mut self,
        message: &Message,
        origin: Option<&Publisher>,
        found: &mut crate::broker::routing::route::Recipients,
    ) {
        if message.retain
            && !message.topic.is_dollar()
            && let Some(subscribers) = self.subscribers.get_mut(self.interest.retained.levels())
        {
            let subscribers = subscribers.single().iter();
            let is_node = |to: &&Subscriber| self.sessions[to.session].outgoing.for_peer;
            found.extend(subscribers.filter(is_node).copied());
        }
        // A client must not end the sessions of others with a notice of its own.
        if origin.is_some() && message.topic.as_str() == CONNECTED {
            found.retain(|to| !self.sessions[to.session].outgoing.for_peer);
        }
        let mut nodes: Vec<SessionKey> = Vec::new();
        found.retain(|Subscriber { session, options, rule }| {
            if !self.sessions[*session].outgoing.for_peer {
                return true;
            }
            if let Some(identifier) = options.identifier {
                // A copy for one member of a group is never merged with another copy.
                *rule = usize::try_from(identifier).unwrap_or(usize::MAX);
                return true;
            }
            let is_first = !nodes.contains(session);
            nodes.push(*session);
            is_first
        });
    }

    /// Delivers a message that another node has sent for one shared subscription. Returns `false`,
    /// and does nothing, for an ordinary message, which has no subscription identifier.
    pub(super) fn publish_from_node(
        &mut self,
        bridge: BridgeNumber,
        publish: &Publish,
        message: &Message,
        origin: &Publisher,
    ) -> bool {
        let Some(identifier) = publish.properties.subscription_identifier() else { return false };
        let granted = self
            .granted_by_node(bridge)
            .find(|(_, options)| options.identifier == Some(identifier));
        let presubscribed = || {
            let mut filters = self.interest.subscribers.keys();
            filters.find(|it| it.group().is_some() && presubscribed_identifier(it) == identifier)
        };
        let group = granted.map(|(filter, _)| filter).or_else(presubscribed).cloned();
        let numbered = self.assign_id(message.clone());
        self.emit_published(&numbered, Some(origin));
        if let Some(filter) = group
            && !self.deliver_to_group(&filter, &numbered, false)
            && self.shares_sessions()
        {
            // The member has moved to another node, or has not arrived here yet.
            self.deliver_to_group(&filter, &numbered, true);
        }
        true
    }

    /// Tells the other nodes that a client has connected here.
    pub(in crate::broker) fn announce_client(&mut self, client: &ClientId, clean_start: bool) {
        if self.settings.cluster.is_some() {
            let wanted_session = self.shares_sessions() && !clean_start;
            self.publish_message(connected(client, self.now, wanted_session), None);
        }
    }

    /// Tells a node that has subscribed to it about all clients that are connected here. It missed
    /// what was published while it was away.
    pub(in crate::broker) fn announce_clients(&mut self, node: SessionKey) {
        let subscribers = self.subscribers.get_mut(self.interest.connected.levels());
        let mut subscribers = subscribers.into_iter().flat_map(|found| found.single());
        let Some(node) = subscribers.find(|found| found.session == node).copied() else { return };
        let is_client = |session: &&Session| {
            session.conn.is_some() && session.bridge.is_none() && !session.outgoing.for_peer
        };
        let clients = self.sessions.iter().filter(is_client);
        let clients = clients.map(|session| {
            let wanted_session = self.shares_sessions() && session.persistent;
            connected(&session.client, session.connected_at, wanted_session)
        });
        for message in clients.collect::<Vec<_>>() {
            let numbered = self.assign_id(message);
            self.emit_published(&numbered, None);
            self.deliver_copy(node, &numbered, Vec::new());
        }
    }

    /// Handles the notice that a client has connected at `node`.
    pub(super) fn client_announced(&mut self, node: &str, publish: &Publish) {
        let text = std::str::from_utf8(&publish.payload).ok().and_then(|text| text.split_once(' '));
        let Some((time_us, client)) = text else { return };
        let client = ClientId::new(client);
        // During a handover, the notice can overtake the word that the session is saved.
        if let Ok(since) = time_us.parse().map(Duration::from_micros)
            && let Some(key) = self.sessions.find(&client)
            && self.sessions[key].bridge.is_none()
            && self.sessions[key].connected_at < since
            && !self.sessions[key].closing
            && !self.awaits_saved(&client)
        {
            if publish.properties.iter().any(|property| property == WANTED_SESSION)
                && self.movable_session(&client).is_some()
            {
                self.report_lost_session(key, node);
            }
            self.end_moved_session(key);
        }
    }

    /// Logs and counts what a client loses that has got a new session at `node`.
    fn report_lost_session(&mut self, key: SessionKey, node: &str) {
        let session = &self.sessions[key];
        let items = session.outgoing.items();
        let queued = items.filter(|item| !matches!(item.stage, Stage::Released(_))).count();
        let client = session.client.clone();
        self.counters.dropped += queued as u64;
        self.note_state_change(StateChange::SessionLost(client.clone()));
        self.emit_event(Event::SessionLost { client, node: node.to_owned(), queued });
    }

    /// Logs and counts what waits in an expiring session, if that belongs to another node. The copies
    /// for shared subscriptions go to other members.
    pub(in crate::broker) fn report_lost_queue_of_node(&mut self, key: SessionKey) {
        let session = &self.sessions[key];
        if self.settings.cluster.is_none() || !session.outgoing.for_peer {
            return;
        }
        let waiting = session.outgoing.undelivered(self.now).into_iter();
        let queued = waiting.filter(|delivery| delivery.subscription_ids.is_empty()).count();
        if queued > 0 {
            self.counters.dropped += queued as u64;
            self.emit_event(Event::NodeQueueLost { client: session.client.clone(), queued });
        }
    }

    /// Ends the session of a client that has a newer one at another node. If it came back later, it would get what waits
    /// here after newer messages.
    fn end_moved_session(&mut self, key: SessionKey) {
        let session = &mut self.sessions[key];
        if let Some(conn) = session.conn {
            session.set_expiry(Expiry::Seconds(0), None, &mut self.commits);
            let text = "the client has connected at another node";
            self.note_ended_session(key);
            self.close_with_reason(conn, Reason::SessionTakenOver, text);
        } else {
            session.set_will(None, &mut self.commits);
            self.note_ended_session(key);
            self.end_session(key);
        }
    }

    pub(in crate::broker) fn note_ended_session(&mut self, key: SessionKey) {
        self.note_state_change(StateChange::SessionEnded(self.sessions[key].client.clone()));
    }

    /// Remembers a change for `take_state_changes`.
    pub(super) fn note_state_change(&mut self, change: StateChange) {
        if let Some(changes) = &mut self.state_changes {
            changes.push(change);
        }
    }

    /// The sessions that have begun, moved or ended without a packet since the last call.
    pub(crate) fn take_state_changes(&mut self) -> Vec<StateChange> {
        self.report_arrived_sessions();
        self.state_changes.replace(Vec::new()).unwrap_or_default()
    }
}
