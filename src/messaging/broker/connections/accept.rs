//! Accepts or refuses new clients. `first_packet` checks the CONNECT and closes an older connection
//! with the same client id. `connect` then opens or resumes the session, and answers with a CONNACK
//! that has the broker's limits. [MQTT 5.0, sections 3.1 and 3.2]

use std::time::Duration;

use super::connection::{Connection, PeerKind};
use super::http::{HEALTH, is_for_http};
use super::keep_alive::keep_alive_s;
use super::topic_aliases::Aliases;
use crate::broker::Broker;
use crate::broker::access::acl::Action;
use crate::broker::access::service::Reaction;
use crate::broker::bridges::peer;
use crate::broker::event::Event;
use crate::broker::ids::{ConnId, SessionKey};
use crate::broker::io::Output;
use crate::broker::reasons::{Ending, Refusal};
use crate::broker::sessions::queue::Accepts;
use crate::broker::sessions::session::Session;
use crate::broker::settings::Limits;
use crate::broker::settings::differences::Difference;
use crate::broker::storage::durable::{BACKLOG, Expiry, Record, SessionKind};
use crate::defect;
use crate::defect::Defect;
use crate::mqtt::codec::MAX_PACKET_SIZE;
use crate::mqtt::packet::{ConnAck, Connect, ProtocolLevel};
use crate::mqtt::{ClientId, Packet, Properties, Property, Reason};

/// How long a connection may stay open without CONNECT. [MQTT 3.1.1, section 4.8: "a reasonable
/// amount of time"]
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// Size of a CONNACK without its properties, if these are short.
const CONNACK_FIXED_BYTES: usize = 5;
/// A client may be silent for one and a half times its keep-alive.
const TIMEOUT_MS_PER_KEEP_ALIVE_S: u64 = 1500;

impl Broker {
    /// Begins to wait for the CONNECT of a new connection, unless `max_connections` is reached.
    pub(in crate::broker) fn accepted(&mut self, conn: ConnId) {
        self.counters.sockets += 1;
        let limit = self.settings.limits.max_connections;
        if limit.is_some_and(|limit| self.connections.len() >= limit) {
            let reason = Refusal::MaxConnections.to_string();
            self.emit_event(Event::Refused { client: None, reason: reason.clone() });
            self.outputs.push(Output::Close { conn, reason });
            return;
        }
        let connection = Connection::new(PeerKind::Unidentified, self.now, Some(CONNECT_TIMEOUT));
        self.connections.insert(conn, connection);
        self.set_inactivity_timer(conn, Some(self.now + CONNECT_TIMEOUT));
    }

    /// Notes the port at which a connection came in, and closes it if the listener has too many.
    pub(in crate::broker) fn came_in_at(&mut self, conn: ConnId, port: u16) {
        let Some(connection) = self.connections.get_mut(&conn) else { return };
        connection.port = Some(port);
        let Some(limits) = self.settings.limits_by_port.get(&port) else { return };
        connection.mount_point.clone_from(&limits.mount_point);
        let count = || self.connections.values().filter(|other| other.port == Some(port)).count();
        if limits.max_connections.is_some_and(|limit| count() > limit) {
            let reason = Refusal::MaxConnections.to_string();
            self.emit_event(Event::Refused { client: None, reason: reason.clone() });
            self.close(conn, &reason);
        }
    }

    /// The limits of the listener at which a connection came in.
    pub(in crate::broker) fn limits_of(&self, conn: ConnId) -> &Limits {
        let port = self.connections.get(&conn).and_then(|connection| connection.port);
        let of_listener = port.and_then(|port| self.settings.limits_by_port.get(&port));
        of_listener.unwrap_or(&self.settings.limits)
    }

    /// Handles the first packet of a connection, which must be CONNECT. [MQTT-3.1.0-1]
    pub(in crate::broker) fn first_packet(&mut self, conn: ConnId, packet: Packet) {
        let Some(packet) = self.hold_for_arrival(conn, packet) else { return };
        let Packet::Connect(mut connect) = packet else {
            return self.close(conn, "the first packet is not CONNECT");
        };
        if let Some(connection) = self.connections.get_mut(&conn) {
            if let Some(user) = &connection.certified_user {
                connect.username = Some(user.to_string());
                connect.password = None;
            }
            connection.level = connect.level;
            connection.omits_reasons =
                self.settings.limits.has(Difference::Packets) && !is_for_http(&connect);
        }
        if let Some((reaction, reason, text)) = self.service_refusal(&connect) {
            let answer = if reaction == Reaction::Refuses { Some(reason) } else { None };
            return self.refuse_connect(conn, &connect, answer, &text);
        }
        match self.check_connect(conn, &connect) {
            Ok(client) => {
                self.close_previous_connection(&client, connect.clean_start);
                // The CONNECT waits while packets of the client's last connection are unhandled.
                match self.closing_session(&client) {
                    None if self.needs_handover(&client, &connect) => {
                        self.begin_arrival(conn, &client, *connect);
                    }
                    None => self.connect(conn, &client, &connect),
                    session => self.block(conn, Packet::Connect(connect), session),
                }
            }
            Err((reason, refusal)) => {
                self.refuse_connect(conn, &connect, Some(reason), refusal.text());
            }
        }
    }

    /// Closes a connection after CONNECT. Without an `answer`, the client gets none.
    pub(in crate::broker) fn refuse_connect(
        &mut self,
        conn: ConnId,
        connect: &Connect,
        answer: Option<Reason>,
        text: &str,
    ) {
        let client = Some(connect.client_id.clone());
        self.emit_event(Event::Refused { client, reason: text.to_owned() });
        if let Some(reason) = answer {
            let connection = &self.connections[&conn];
            let answer = ConnAck {
                session_present: false, // [MQTT-3.2.2-6]
                reason,
                properties: match self.health(connect) {
                    Some(health) => Properties::of(&[Property::UserProperty(HEALTH, &health)]),
                    None => connection.final_reason_string(text),
                },
            };
            self.send(conn, Packet::ConnAck(answer), false);
        }
        self.close(conn, text);
    }

    /// The client id for this client, or why its CONNECT is refused.
    fn check_connect(
        &mut self,
        conn: ConnId,
        connect: &Connect,
    ) -> Result<ClientId, (Reason, Refusal)> {
        if !self.limits_of(conn).levels.contains(&connect.level) {
            // [MQTT-3.1.2-2]
            return Err((Reason::UnsupportedProtocolVersion, Refusal::ProtocolLevel));
        }
        if connect.properties.authentication_method().is_some() {
            // [MQTT-4.12.0-1]
            return Err((Reason::BadAuthenticationMethod, Refusal::AuthenticationMethod));
        }
        if let Some(cluster) = &self.settings.cluster
            && peer::is_peer(&connect.properties)
            && !cluster.has_secret(connect)
        {
            return Err((Reason::NotAuthorized, Refusal::ClusterSecret));
        }
        if !self.accepts_login(conn, connect) {
            return Err((Reason::NotAuthorized, Refusal::Login));
        }
        if connect.level != ProtocolLevel::V5
            && keep_alive_s(&self.settings.limits, connect) != connect.keep_alive_s
        {
            // MQTT 3.1.1 cannot tell the client another keep-alive. Mosquitto refuses the client
            // too.
            return Err((Reason::ClientIdentifierNotValid, Refusal::KeepAlive));
        }
        self.check_will(conn, connect)?;
        let needs_store = expiry_of(connect) != Expiry::Seconds(0) || connect.will.is_some();
        if needs_store && self.commits.commit_error().is_some() {
            return Err((Reason::ServerUnavailable, Refusal::StoreFails));
        }
        self.choose_client_id(conn, connect)
    }

    /// The client id from CONNECT, the user name or a new id, as the settings demand; or why the client cannot have it.
    fn choose_client_id(
        &mut self,
        conn: ConnId,
        connect: &Connect,
    ) -> Result<ClientId, (Reason, Refusal)> {
        let client_id = if self.limits_of(conn).username_as_client_id {
            let user =
                connect.username.as_deref().ok_or((Reason::NotAuthorized, Refusal::NoUserName))?;
            ClientId::new(user)
        } else {
            connect.client_id.clone()
        };
        let prefix = &self.settings.limits.client_id_prefix;
        // An HTTP request has no client id, so only a login can stand for the prefix.
        let needs_login = !self.settings.access.at(self.connections[&conn].port).allow_anonymous;
        let is_exempt = is_for_http(connect) && needs_login;
        if !is_exempt && !client_id.as_str().starts_with(prefix) {
            return Err((Reason::NotAuthorized, Refusal::ClientIdPrefix));
        }
        if client_id.as_str().is_empty() {
            // MQTT 5 does not demand a clean start. [MQTT-3.1.3-6; 3.1.1: MQTT-3.1.3-7, -8]
            let clean = connect.clean_start || connect.level == ProtocolLevel::V5;
            let allowed = self.settings.limits.allow_zero_length_clientid || is_for_http(connect);
            if !allowed || !clean || connect.level == ProtocolLevel::V31 {
                let is_vague = connect.level == ProtocolLevel::V5
                    && self.settings.limits.has(Difference::Packets);
                let reason = if is_vague {
                    Reason::UnspecifiedError
                } else {
                    Reason::ClientIdentifierNotValid
                };
                return Err((reason, Refusal::EmptyClientId));
            }
            self.check_client_limit(false)?;
            let prefix = self.client_prefix(conn, connect);
            return Ok(self.new_client_id(&prefix));
        }
        if client_id.as_str() == BACKLOG {
            return Err((Reason::ClientIdentifierNotValid, Refusal::ClientIdOfBacklog));
        }
        let existing = self.sessions.find(&client_id);
        self.check_client_limit(existing.is_some())?;
        if existing.is_some_and(|key| self.sessions[key].bridge.is_some()) {
            return Err((Reason::ClientIdentifierNotValid, Refusal::ClientIdOfBridge));
        }
        Ok(client_id)
    }

    /// Checks `global_max_clients`. A client with an existing session needs no new place.
    pub(in crate::broker) fn check_client_limit(
        &self,
        has_session: bool,
    ) -> Result<(), (Reason, Refusal)> {
        let limit = self.settings.limits.global_max_clients;
        if !has_session && limit.is_some_and(|limit| self.clients() >= limit) {
            return Err((Reason::ServerBusy, Refusal::MaxClients));
        }
        Ok(())
    }

    /// A random client id that no session has. [MQTT-3.1.3-6]
    fn new_client_id(&mut self, prefix: &str) -> ClientId {
        loop {
            let mut digits = format!("{:016x}", self.random.next_u64());
            if self.settings.limits.has(Difference::Packets) {
                // It has the form of a UUID.
                digits = format!("{digits}{:016x}", self.random.next_u64()).to_uppercase();
                for at in [20, 16, 12, 8] {
                    digits.insert(at, '-');
                }
            }
            let id = ClientId::new(&format!("{prefix}{digits}"));
            if self.sessions.find(&id).is_none() {
                return id;
            }
        }
    }

    /// Closes the connection that has this client id so far. [MQTT-3.1.4-3]
    pub(in crate::broker) fn close_previous_connection(&mut self, client: &ClientId, clean: bool) {
        let Some(key) = self.sessions.find(client) else { return };
        let session = &mut self.sessions[key];
        let is_delayed = session.will.as_ref().is_some_and(|will| will.stored.delay_s > 0);
        // Mosquitto discards the old will if it has a delay, or if the session goes on.
        if (is_delayed || !clean && session.expiry != Expiry::Seconds(0))
            && self.settings.limits.has(Difference::NoWillAtTakeover)
        {
            session.set_will(None, &mut self.commits);
        }
        if let Some(old) = session.conn {
            self.close_with_reason(old, Reason::SessionTakenOver, Ending::TakenOver.text());
        }
    }

    /// Accepts a checked CONNECT: opens the session, answers with CONNACK, and sends what waits for the client.
    pub(in crate::broker) fn connect(
        &mut self,
        conn: ConnId,
        client: &ClientId,
        connect: &Connect,
    ) {
        self.forget_departure(client);
        let expiry = self.limit_expiry(expiry_of(connect));
        let records_before = self.commits.waiting();
        let is_peer = connect.level == ProtocolLevel::V5 && peer::is_peer(&connect.properties);
        self.has_peers |= is_peer;
        let is_bridge = (is_peer || connect.bridge) && !self.settings.limits.like_mosquitto;
        if is_bridge && !connect.clean_start {
            self.end_unknown_session(client);
        }
        // A node that starts anew gives up its queue here, whether or not it gets the CONNACK.
        if is_peer
            && connect.clean_start
            && let Some(old) = self.sessions.find(client)
        {
            self.note_ended_session(old);
        }
        let (key, session_present) =
            self.open_session(client, connect.clean_start, expiry, is_peer);
        self.sessions[key].set_unconfirmed(is_bridge && !session_present, &mut self.commits);
        self.sessions[key].begin_connection(conn);
        self.sessions[key].is_v5 = connect.level == ProtocolLevel::V5;
        self.sessions[key].connected_at = self.now;
        self.sessions[key].has_no_store = is_peer && peer::has_no_store(&connect.properties);
        self.sessions[key].set_expiry(expiry, None, &mut self.commits);
        self.set_session_timer(key);
        self.sessions[key].login = self.login_of(conn, connect);
        let will = connect.will.as_ref().filter(|will| {
            // The ACL is checked now, because the login is not known after a restart.
            self.is_allowed(key, Action::Write, &will.message.topic)
        });
        let will = will.map(|will| self.will_of(will));
        self.sessions[key].set_will(will, &mut self.commits);
        self.set_up_connection(conn, key, connect);
        let clean_session = expiry == Expiry::Seconds(0);
        if !connect.clean_start {
            self.commits.count_change();
        }
        self.emit_event(Event::Connected {
            client: client.clone(),
            conn,
            session_present,
            clean_session,
        });
        if !is_peer && !connect.client_id.as_str().is_empty() {
            self.announce_client(client, connect.clean_start);
        }
        let mut properties = self.connack_properties(conn, connect, client, expiry);
        let max_packet_size = self.connections[&conn].max_packet_size;
        if properties.as_bytes().len() + CONNACK_FIXED_BYTES > max_packet_size {
            // The client could not receive them in a packet of this size. [MQTT-3.1.2-24]
            properties = Properties::NONE;
        }
        let answer = ConnAck {
            // This byte of CONNACK is reserved in MQTT 3.1. [MQTT 3.1, section 3.2]
            session_present: session_present && connect.level != ProtocolLevel::V31,
            reason: Reason::Success,
            properties,
        };
        // A new session that is not stored has no commit to wait for. So its client learns what is
        // refused even while the store fails.
        let after_commit = session_present || self.commits.waiting() != records_before;
        self.send(conn, Packet::ConnAck(answer), after_commit);
        self.brief_node(key);
        let (outgoing, mut commits) = self.sessions[key].outgoing_and_commits(&mut self.commits);
        outgoing.resume(Accepts::of(&connect.properties), &mut commits);
        self.send_waiting(key);
        self.resend_missed_retained(key);
        self.send_waiting(key);
    }

    /// Ends the empty session of a bridge that may not know of it, because the CONNACK that called it new was lost. The
    /// bridge would take it for an earlier session, and never subscribe again.
    /// Mosquitto's bridges subscribe on each connection, and need none of this.
    /// A broker may discard a session under conditions of its own. [MQTT 3.1.1, section 4.1]
    fn end_unknown_session(&mut self, client: &ClientId) {
        let Some(key) = self.sessions.find(client) else { return };
        let session = &self.sessions[key];
        let is_unsubscribed_peer = session.outgoing.for_peer && session.subscriptions.is_empty();
        if session.is_unconfirmed || is_unsubscribed_peer {
            self.note_ended_session(key);
            self.end_session(key);
        }
    }

    /// Binds a connection to its session, and sets the limits that hold for it.
    fn set_up_connection(&mut self, conn: ConnId, key: SessionKey, connect: &Connect) {
        let limits = self.limits_of(conn).clone();
        let limits = &limits;
        // [MQTT-3.1.2-21, -22; 3.1.1: MQTT-3.1.2-24]
        let timeout = match keep_alive_s(limits, connect) {
            0 => None,
            seconds => {
                Some(Duration::from_millis(u64::from(seconds) * TIMEOUT_MS_PER_KEEP_ALIVE_S))
            }
        };
        let properties = &connect.properties;
        let incoming = if connect.level == ProtocolLevel::V5 { limits.max_topic_alias } else { 0 };
        let outgoing = properties.topic_alias_maximum().unwrap_or(0).min(limits.outgoing_aliases());
        let connection = self.connections.get_mut(&conn).expect("the connection is open");
        connection.peer = PeerKind::Client(key);
        connection.inactivity_timeout = timeout;
        connection.bridge_bit = connect.bridge;
        connection.set_max_packet_size(properties);
        // Mosquitto's bridge, recognized by its will `0`, is exempt from the Receive Maximum: its
        // notification makes it send one message too many on each connection.
        let is_bridge = connect.will.as_ref().is_some_and(|will| will.message.payload == "0");
        let is_checked = !is_bridge && !limits.has(Difference::ReceiveMaximum);
        connection.receive_maximum = if is_checked { limits.max_inflight_messages } else { 0 };
        connection.wants_reasons = properties.request_problem_information() != Some(0);
        connection.aliases = Aliases::new(incoming, outgoing);
        connection.is_for_http = is_for_http(connect);
        if is_for_http(connect) {
            self.counters.http_client_connected();
        } else {
            self.counters.client_connected();
        }
        self.set_inactivity_timer(conn, timeout.map(|timeout| self.now + timeout));
    }

    /// This broker's limits where they differ from the defaults. [MQTT 5.0, section 3.2.2.3]
    fn connack_properties(
        &self,
        conn: ConnId,
        connect: &Connect,
        client: &ClientId,
        expiry: Expiry,
    ) -> Properties {
        if connect.level != ProtocolLevel::V5 {
            return Properties::NONE;
        }
        let limits = self.limits_of(conn);
        let health = self.health(connect);
        let mut all = Vec::new();
        if let Some(health) = &health {
            all.push(Property::UserProperty(HEALTH, health));
        }
        if connect.client_id.as_str().is_empty() {
            all.push(Property::AssignedClientIdentifier(client.as_str())); // [MQTT-3.2.2-16]
        }
        if let Expiry::Seconds(seconds) = expiry
            && expiry != expiry_of(connect)
        {
            all.push(Property::SessionExpiryInterval(seconds));
        }
        if limits.max_topic_alias > 0 {
            all.push(Property::TopicAliasMaximum(limits.max_topic_alias));
        }
        if limits.max_inflight_messages > 0 {
            all.push(Property::ReceiveMaximum(limits.max_inflight_messages));
        }
        if let Ok(size) = u32::try_from(limits.max_packet_size) {
            all.push(Property::MaximumPacketSize(size));
        }
        if limits.max_qos.level() < 2 {
            all.push(Property::MaximumQos(limits.max_qos.level()));
        }
        if !limits.retain_available {
            all.push(Property::RetainAvailable(0));
        }
        let seconds = keep_alive_s(limits, connect);
        if seconds != connect.keep_alive_s {
            all.push(Property::ServerKeepAlive(seconds)); // [MQTT-3.1.2-21]
        }
        if limits.has(Difference::Packets) {
            all.retain(|property| place_in_connack(property).is_some());
            all.sort_by_key(place_in_connack);
        }
        Properties::of(&all)
    }

    /// The client's session, and whether it existed before. [MQTT-3.1.2-4 to -6]
    fn open_session(
        &mut self,
        client: &ClientId,
        clean: bool,
        expiry: Expiry,
        is_peer: bool,
    ) -> (SessionKey, bool) {
        if let Some(key) = self.sessions.find(client) {
            let session = &mut self.sessions[key];
            // A session with an expiry of 0 may still be here, but only to wait with its will.
            let expired = session.ends_at.is_some_and(|at| at <= self.now)
                || session.expiry == Expiry::Seconds(0)
                    && (session.is_restored() || session.ends_at.is_some());
            if session.will_awaits_client {
                session.set_will(None, &mut self.commits);
            }
            let clean = clean && !defect::is_planted(Defect::KeepsCleanSession);
            if !expired && !clean && self.sessions[key].outgoing.for_peer == is_peer {
                return (key, true);
            }
            self.end_session(key);
        }
        let persistent = expiry != Expiry::Seconds(0);
        if persistent {
            let client = client.clone();
            let kind = if is_peer { SessionKind::Peer } else { SessionKind::Client };
            self.commits.record(Record::OpenSession { client, kind });
        }
        let mut session = Session::new(client.clone(), persistent, None);
        session.outgoing.for_peer = is_peer;
        (self.sessions.add(session), false)
    }

    /// Limits an expiry to `persistent_client_expiration`.
    pub(super) fn limit_expiry(&self, expiry: Expiry) -> Expiry {
        match self.settings.limits.persistent_client_expiration_s {
            Some(max_s) => expiry.min(Expiry::Seconds(max_s)),
            None => expiry,
        }
    }
}

/// The position of a property in mosquitto's CONNACK; `None` if mosquitto leaves it out.
fn place_in_connack(property: &Property<'_>) -> Option<u8> {
    Some(match property {
        Property::SessionExpiryInterval(_) => return None,
        Property::MaximumPacketSize(size) if *size as usize >= MAX_PACKET_SIZE => return None,
        Property::ServerKeepAlive(_) => 0,
        Property::TopicAliasMaximum(_) => 1,
        Property::AssignedClientIdentifier(_) => 2,
        Property::RetainAvailable(_) => 3,
        Property::MaximumPacketSize(_) => 4,
        _ => 5,
    })
}

/// How long the client asks its session to outlive the connection.
fn expiry_of(connect: &Connect) -> Expiry {
    match (connect.level, connect.clean_start) {
        (ProtocolLevel::V5, _) => {
            Expiry::from_interval(connect.properties.session_expiry_s().unwrap_or(0))
        }
        (_, true) => Expiry::Seconds(0),
        (_, false) => Expiry::Never,
    }
}
