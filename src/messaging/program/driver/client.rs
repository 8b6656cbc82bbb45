//! The MQTT connection of one program, with workarounds for rumqttc. Only this file and `outbox`
//! use rumqttc.
//!
//! ```text
//! Output -> Outbox -> AsyncClient -> EventLoop -> TCP
//!                                       |
//!     ClientEvent <- Client::take <- Polled
//! ```
//! Problems of rumqttc 0.25, and the workarounds:
//! - On every reconnect it forgets which inbound QoS 2 ids are open. It then treats the PUBREL of a
//!   resumed session as a protocol error and reconnects, forever. So every id is registered as open
//!   when a session is resumed, and again after its PUBREL: each PUBREL gets its PUBCOMP.
//! - It delivers a resent QoS 2 PUBLISH twice. So [`Unreleased`] recognizes it.
//! - After an error, its buffered events stay and would mix with those of the next connection. So
//!   they are handled before the disconnection.
//! - Its channel keeps requests over a reconnect, and on session present = 0 it drops everything.
//!   So only packets with an id are resent from here. On every connection, the programs repeat their
//!   unacknowledged clicks and publish their state; `outbox` leaves out what is still in flight.
//! - Its resends have DUP 0. DUP is set here [MQTT-3.3.1-1].
//! - It assigns ids that may still be in use, and then stalls in a "collision" that survives a
//!   reconnect. So it gets a publication only when the next id is free; the rest waits in `outbox`.
//! - It resends QoS 2 publications in the order of their ids, which restart at 1. Here they are
//!   sorted in the order in which they were first sent [MQTT-4.6.0-1].
//! - Its ids start at 1 in each process, and it forgets on exit that a PUBREL is due. Some brokers
//!   deliver a message only at its PUBREL, although the PUBREC already confirmed the click. So a
//!   new process first sends a PUBREL for each id that may be in use, before it subscribes.
//!   [MQTT-4.4.0-1]
//! - It ends the connection on packets above 10 KiB, and would receive the same retained message
//!   again. So all sizes of MQTT are allowed, and the program ignores the message with a reason.
//! - It sends PUBREC before the program has handled the message. That is correct here: the
//!   program's memory is lost with its process, and the next process asks for the kept messages.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use rumqttc::{
    AsyncClient, ConnectionError, EventLoop, LastWill, MqttOptions, Outgoing, Packet, PubRel,
    Publish, Request, StateError, SubAck, SubscribeReasonCode, mqttbytes,
};
use tokio::time::Instant;

use super::Connection;
use super::outbox::{Outbox, to_rumqttc};
use crate::mqtt::Reason;
use crate::mqtt::Topic;
use crate::program::limits::MAX_IN_FLIGHT;
use crate::program::unreleased::Unreleased;
use crate::program::{ConnectOptions, Input, Link};

/// The longest remaining length of an MQTT packet, in bytes. [MQTT 3.1.1, section 2.2.3]
const MAX_PACKET_BYTES: usize = 268_435_455;
/// Why a connection ends after an answer did not come in time.
pub(super) const UNANSWERED: &str =
    "the broker left a packet unanswered: connecting again to resend it";
/// How often a PUBREL is sent if the broker closes the connection each time.
pub(super) const MAX_PUBRELS: u8 = 3;

/// An event of the connection.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum ClientEvent {
    /// For the program.
    Input(Input),
    /// A message with an invalid topic.
    InvalidMessage { topic: String, reason: String },
}

/// The connection of one program.
pub(super) struct Client {
    connect_options: ConnectOptions,
    link: Link,
    keep_alive: Duration,
    address: SocketAddr,
    events: EventLoop,
    outbox: Outbox,
    unreleased: Unreleased,
    /// Whether an earlier process may have left handshakes open.
    pub(super) releases_old_ids: bool,
}

impl Connection for Client {
    type Event = Result<rumqttc::Event, ConnectionError>;
    type Outbox = Outbox;

    fn dial(&mut self, address: SocketAddr) {
        self.address = address;
        self.events.mqtt_options = options(&self.connect_options, &self.link, address);
        self.events.mqtt_options.set_keep_alive(self.keep_alive);
        if self.releases_old_ids {
            // Completes what an earlier process left open. rumqttc drops this for a new session.
            let pubrels = (1..=MAX_IN_FLIGHT).map(|id| Request::PubRel(PubRel::new(id)));
            self.events.pending = pubrels.collect();
        }
    }

    fn parts(&mut self) -> (impl Future<Output = Self::Event> + Send, &mut Self::Outbox) {
        (self.events.poll(), &mut self.outbox)
    }

    fn outbox(&mut self) -> &mut Self::Outbox {
        &mut self.outbox
    }

    /// Handles also all events that rumqttc has buffered.
    fn take(&mut self, event: Option<Self::Event>) -> Vec<ClientEvent> {
        let (first, disconnect_reason) = match event {
            Some(Ok(event)) => (Some(event), None),
            Some(Err(error)) => (None, Some(describe_error(&error, self.address, &self.link))),
            None => {
                self.events.clean();
                (None, Some(UNANSWERED.to_owned()))
            }
        };
        // From here on, outputs would wait in rumqttc's channel, and be sent in addition to what
        // the program publishes on the next connection.
        self.outbox.broken |= disconnect_reason.is_some();
        let mut events: Vec<_> = first.and_then(|event| self.event(event)).into_iter().collect();
        while let Some(event) = self.events.state.events.pop_front() {
            events.extend(self.event(event));
        }
        if let Some(reason) = disconnect_reason {
            events.push(ClientEvent::Input(self.disconnected(reason)));
        }
        events
    }
}

impl Client {
    pub(super) fn new(connect_options: ConnectOptions, link: Link, keep_alive: Duration) -> Self {
        // A placeholder: `dial` sets the address before the first poll.
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        let mut options = options(&connect_options, &link, address);
        options.set_inflight(MAX_IN_FLIGHT);
        let (requests, mut events) = AsyncClient::new(options, 2 * usize::from(MAX_IN_FLIGHT));
        events.network_options.set_tcp_nodelay(true);
        let outbox = Outbox::new(requests);
        let unreleased = Unreleased::default();
        Self {
            connect_options,
            link,
            keep_alive,
            address,
            events,
            outbox,
            unreleased,
            releases_old_ids: true,
        }
    }

    fn event(&mut self, event: rumqttc::Event) -> Option<ClientEvent> {
        let packet = match event {
            rumqttc::Event::Incoming(packet) => packet,
            rumqttc::Event::Outgoing(Outgoing::Publish(id) | Outgoing::Subscribe(id)) => {
                self.outbox.id_assigned(id);
                return None;
            }
            rumqttc::Event::Outgoing(_) => return None,
        };
        let input = match packet {
            // A second CONNACK is a protocol error. rumqttc passes it on before it fails.
            Packet::ConnAck(_) if self.outbox.online => None,
            Packet::ConnAck(connack) => Some(self.connected(connack.session_present)),
            Packet::SubAck(suback) => Some(self.subscribed(&suback)),
            Packet::Publish(publish) => return self.publish(publish),
            Packet::PubRel(pubrel) => {
                self.unreleased.release(pubrel.pkid);
                self.register(pubrel.pkid);
                None
            }
            Packet::PubRec(pubrec) => {
                self.outbox.acknowledged(pubrec.pkid).map(Input::Acknowledged)
            }
            Packet::PubAck(puback) => {
                let token = self.outbox.acknowledged(puback.pkid);
                self.outbox.completed(puback.pkid);
                token.map(Input::Acknowledged)
            }
            Packet::PubComp(pubcomp) => {
                // Without PUBREC, this answers the PUBREL for an earlier process with the same id.
                if self.outbox.is_pubrec_received(pubcomp.pkid) {
                    self.outbox.completed(pubcomp.pkid);
                }
                None
            }
            _ => None,
        };
        input.map(ClientEvent::Input)
    }

    fn connected(&mut self, session_present: bool) -> Input {
        if session_present {
            (1..=u16::MAX).for_each(|id| self.register(id));
        } else {
            self.unreleased.clear();
            self.outbox.in_flight.clear();
            self.outbox.resent.clear();
        }
        self.outbox.online = true;
        self.outbox.broken = false;
        self.outbox.subscribing = false;
        self.outbox.waiting_since = Instant::now();
        self.releases_old_ids = false;
        Input::Connected { session_present }
    }

    /// Makes rumqttc answer a PUBREL of this id with PUBCOMP. rumqttc records an id only when a
    /// PUBLISH comes. So this simulates one, and discards the resulting events and answer.
    fn register(&mut self, id: u16) {
        let publish = Publish { pkid: id, ..Publish::new("", rumqttc::QoS::ExactlyOnce, []) };
        let before = self.events.state.events.len();
        let answer = self.events.state.handle_incoming_packet(Packet::Publish(publish));
        debug_assert!(answer.is_ok(), "a PUBLISH is never refused: {answer:?}");
        self.events.state.events.truncate(before);
    }

    /// Handles SUBACK. A refusal ends the connection, because the program would wait forever.
    fn subscribed(&mut self, suback: &SubAck) -> Input {
        if !suback.return_codes.contains(&SubscribeReasonCode::Failure) {
            self.outbox.subscribing = false;
            self.outbox.waiting_since = Instant::now();
            return Input::Subscribed;
        }
        self.events.clean();
        self.events.state.events.clear();
        let filters = &self.outbox.subscribed_filters;
        let reason =
            format!("the broker refused a subscription: check its access rules for {filters}");
        self.disconnected(reason)
    }

    fn publish(&mut self, publish: Publish) -> Option<ClientEvent> {
        let Publish { topic, payload, retain, qos, pkid, .. } = publish;
        if qos == rumqttc::QoS::ExactlyOnce
            && !self.unreleased.receive(pkid, &topic, &payload, retain)
        {
            return None;
        }
        Some(match Topic::parse(&topic) {
            Ok(topic) => ClientEvent::Input(Input::Message { topic, payload, retain }),
            Err(error) => ClientEvent::InvalidMessage { topic, reason: error.to_string() },
        })
    }

    /// Keeps only packets with an id for the next connection.
    fn disconnected(&mut self, reason: String) -> Input {
        // A publication in a collision is not resent; the program publishes it again.
        self.events.state.collision = None;
        let outbox = &mut self.outbox;
        outbox.disconnected();
        let pending = &mut self.events.pending;
        pending.retain_mut(|request| match request {
            Request::Publish(publish) if outbox.position(publish.pkid).is_some() => {
                publish.dup = true;
                outbox.resent.insert(publish.pkid)
            }
            Request::PubRel(pubrel) => outbox.position(pubrel.pkid).is_some(),
            _ => false,
        });
        pending.make_contiguous().sort_by_key(|request| match request {
            Request::Publish(publish) => outbox.position(publish.pkid),
            Request::PubRel(pubrel) => outbox.position(pubrel.pkid),
            _ => None,
        });
        Input::Disconnected { reason }
    }
}

fn options(connect_options: &ConnectOptions, link: &Link, address: SocketAddr) -> MqttOptions {
    let host = match address {
        SocketAddr::V4(v4) => v4.ip().to_string(),
        SocketAddr::V6(v6) => format!("[{}]", v6.ip()),
    };
    let mut options = MqttOptions::new(connect_options.client_id.as_str(), host, address.port());
    // A session without a client id cannot be kept [MQTT-3.1.3-8].
    options.set_clean_session(
        connect_options.clean_session || connect_options.client_id.as_str().is_empty(),
    );
    options.set_max_packet_size(MAX_PACKET_BYTES, MAX_PACKET_BYTES);
    if let Some(name) = &link.username {
        options.set_credentials(name, link.password.as_deref().unwrap_or_default());
    }
    if let Some(will) = &connect_options.will {
        let qos = to_rumqttc(will.qos);
        options.set_last_will(LastWill::new(
            will.topic.as_str(),
            will.payload.clone(),
            qos,
            will.retain,
        ));
    }
    options
}

/// Says why there is no connection and what to check, for the program's window.
fn describe_error(error: &ConnectionError, address: SocketAddr, link: &Link) -> String {
    match error {
        ConnectionError::Io(error)
        | ConnectionError::MqttState(
            StateError::Io(error) | StateError::Deserialization(mqttbytes::Error::Io(error)),
        ) => describe_io(error, address),
        ConnectionError::MqttState(StateError::ConnectionAborted) => {
            "the broker closed the connection".to_owned()
        }
        ConnectionError::MqttState(StateError::AwaitPingResp) => {
            "the broker no longer answers pings".to_owned()
        }
        ConnectionError::NetworkTimeout => {
            format!("{address} did not answer in time: check the broker and its cable")
        }
        ConnectionError::ConnectionRefused(rumqttc::ConnectReturnCode::NotAuthorized) => {
            describe_refusal(Reason::NotAuthorized, link.username.is_some())
        }
        ConnectionError::ConnectionRefused(code) => {
            format!("the broker refused the connection: {code:?}")
        }
        other => other.to_string(),
    }
}

/// Says what an error of the socket means, for the program's window.
pub fn describe_io(error: &io::Error, address: SocketAddr) -> String {
    match error.kind() {
        io::ErrorKind::ConnectionRefused => {
            format!("no broker listens at {address}: start it")
        }
        io::ErrorKind::UnexpectedEof => "the broker closed the connection".to_owned(),
        io::ErrorKind::ConnectionReset | io::ErrorKind::BrokenPipe => {
            "the connection was cut".to_owned()
        }
        _ => format!("the connection to {address} failed: {error}"),
    }
}

/// Says what the error in a CONNACK means, for the program's window.
pub fn describe_refusal(reason: Reason, has_login: bool) -> String {
    if reason == Reason::NotAuthorized && !has_login {
        "not authorized: the broker needs `allow_anonymous true`, or the client a password"
            .to_owned()
    } else {
        format!("the broker refused the connection: {reason}")
    }
}
