//! The data of one simulated MQTT client: its [`Session`], and the brokers that it connects to.
//!
//! A test drives a client directly, or the client belongs to a program of the system. `clients.rs`
//! has what happens to clients while the simulation runs.

use std::collections::VecDeque;

use twinboard_configuration::system::name::CableName;
use twinboard_messaging::broker::http;
use twinboard_messaging::mqtt::packet::ProtocolLevel;
use twinboard_messaging::mqtt::{ClientId, Filter, Message, Packet, QoS};
use twinboard_messaging::program::session::Session;
use twinboard_messaging::program::{ConnectOptions, Link};

use super::NodeNumber;
use crate::trace::Endpoint;
use crate::world::sim::reconnect::ReconnectPolicy;

/// A simulated MQTT client.
#[derive(Debug, Clone)]
pub struct Client {
    pub session: Session,
    /// The brokers that it may connect to, each with the port of a listener other than its first one.
    /// It dials the first broker.
    nodes: VecDeque<(NodeNumber, Option<u16>)>,
    /// Its name in the trace.
    pub(super) endpoint: Endpoint,
    /// The cable that its connections go through.
    pub(super) cable: CableName,
    /// The timers of a program's client. Other clients have none: they send no pings, and reconnect
    /// after a fixed pause.
    pub(super) reconnect_policy: Option<ReconnectPolicy>,
}

impl Client {
    /// A client of that broker, with MQTT 3.1.1. `clean` is its Clean Session flag.
    pub fn new(node: NodeNumber, id: &str, clean: bool) -> Self {
        let client_id = ClientId::new(id);
        let options =
            ConnectOptions { client_id, clean_session: clean, ..ConnectOptions::default() };
        let mut session = Session::new(options, Link::default());
        session.is_program = false;
        Self::with_session([(node, None)].into(), session)
    }

    /// A client of these brokers, with a session that the caller has set up.
    pub(super) fn with_session(
        nodes: VecDeque<(NodeNumber, Option<u16>)>,
        session: Session,
    ) -> Self {
        let id = session.options.client_id.clone();
        Self {
            session,
            nodes,
            cable: CableName::new(id.as_str()),
            endpoint: Endpoint::Client(id),
            reconnect_policy: None,
        }
    }

    /// Makes it the client of a program, with a cable of that name. HTTP requests come one after
    /// the other, and share a connection here.
    pub(super) fn of_program(mut self, endpoint: Endpoint, cable: CableName) -> Self {
        let mut policy = ReconnectPolicy::new();
        policy.answer_limit = self.session.link.limits().answer;
        if self.session.link.http {
            let options = &mut self.session.options;
            options.clean_session = true;
            options.level = ProtocolLevel::V5;
            policy.answer_limit = http::ANSWER_LIMIT;
        }
        self.endpoint = endpoint;
        self.cable = cable;
        self.reconnect_policy = Some(policy);
        self.session.is_program = true;
        self
    }

    /// Adds a broker. After a connection has failed or ended, the next broker is dialled.
    #[must_use]
    pub fn with_other_broker(mut self, node: NodeNumber) -> Self {
        self.nodes.push_back((node, None));
        self
    }

    /// Uses that version of MQTT.
    #[must_use]
    pub fn with_level(mut self, level: ProtocolLevel) -> Self {
        self.session.options.level = level;
        self
    }

    /// Sets its will.
    #[must_use]
    pub fn with_will(mut self, will: Message) -> Self {
        self.session.options.will = Some(will);
        self
    }

    /// Sets the Receive Maximum, which only MQTT 5 has.
    ///
    /// # Panics
    /// Later, if the broker sends more messages of QoS 2 at once.
    #[must_use]
    pub fn with_receive_maximum(mut self, receive_maximum: u16) -> Self {
        self.session.receive_maximum = Some(receive_maximum);
        self
    }

    /// Subscribes when it first connects, and again when the broker has no session for it.
    ///
    /// # Panics
    /// If `filter` is not valid.
    #[must_use]
    pub fn with_subscription(mut self, filter: &str, qos: QoS) -> Self {
        self.session.subscriptions.push((Filter::parse(filter).expect("a filter"), qos));
        self
    }

    /// Dials the next broker from now on.
    pub(super) fn choose_next_broker(&mut self) {
        self.nodes.rotate_left(1);
    }

    /// The broker that it is connected to, or tries next, and the port there.
    pub(super) fn destination(&self) -> (NodeNumber, Option<u16>) {
        self.nodes[0]
    }

    /// Tells the session of a new connection, and returns the CONNECT to send.
    pub(super) fn connect(&mut self) -> Packet {
        let mut connect = self.session.connect();
        if self.session.link.http {
            connect.properties = connect.properties.with(&[http::PROPERTY]);
        }
        Packet::Connect(Box::new(connect))
    }
}
