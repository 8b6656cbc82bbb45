//! A blocking client for MQTT 3.1.1 and 5 that keeps its session state: the messages that the
//! broker has not acknowledged, and the QoS 2 messages it has received. Its connection may break at
//! any packet; the next one continues from there. It does not interpret payloads.

use std::collections::{BTreeSet, VecDeque};
use std::io::{self, ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use bytes::BytesMut;
use twinboard_messaging::mqtt::packet::{
    ConnAck, Connect, ProtocolLevel, Publish, Subscribe, Will,
};
use twinboard_messaging::mqtt::{
    ClientId, Filter, Message, Packet, PacketId, Properties, Property, QoS, Reason, Topic, codec,
};

/// The longest wait for an answer that must come.
const TIMEOUT: Duration = Duration::from_secs(30);

pub struct Client {
    name: String,
    clean_session: bool,
    level: ProtocolLevel,
    /// User name and password.
    login: Option<(String, String)>,
    pub will: Option<Message>,
    /// None ends the connection without DISCONNECT.
    pub connection: Option<Connection>,
    last_id: u16,
    /// Published messages whose handshake is not complete, in order.
    unfinished: VecDeque<Unfinished>,
    /// Received QoS 2 messages without a PUBREL yet. [MQTT-4.3.3-2]
    unreleased: BTreeSet<PacketId>,
    /// Messages that arrived before a SUBACK.
    early: VecDeque<Publish>,
    /// Whether the broker may use a packet id again that it has not released. mosquitto does so with a will.
    pub may_reuse_ids: bool,
    pub receive_maximum: Option<u16>,
}

struct Unfinished {
    id: PacketId,
    publish: Publish,
    /// Whether PUBREC came. Then PUBREL is sent again, not PUBLISH.
    released: bool,
}

/// What [`Client::receive`] or [`Client::poll`] received.
#[derive(Debug)]
pub enum ClientEvent {
    /// A message. With QoS 2, only its first copy.
    Arrived(Publish),
    /// The PUBACK or PUBREC of this message.
    Acknowledged(Publish),
    /// A PUBACK with an error.
    Refused,
    /// Another packet, or none before the timeout.
    Nothing,
}

pub struct Connection {
    stream: TcpStream,
    buffer: BytesMut,
    level: ProtocolLevel,
}

impl Client {
    pub fn new(name: &str, clean_session: bool) -> Self {
        Self {
            name: name.to_owned(),
            clean_session,
            level: ProtocolLevel::V311,
            login: None,
            will: None,
            connection: None,
            last_id: 0,
            unfinished: VecDeque::new(),
            unreleased: BTreeSet::new(),
            early: VecDeque::new(),
            may_reuse_ids: false,
            receive_maximum: None,
        }
    }

    /// Changes the version of MQTT from 3.1.1.
    pub fn with_version(self, level: ProtocolLevel) -> Self {
        Self { level, ..self }
    }

    /// Adds a user name and a password.
    pub fn with_login(self, user: &str, password: &str) -> Self {
        Self { login: Some((user.to_owned(), password.to_owned())), ..self }
    }

    /// Connects, and sends unfinished messages again in their order. [MQTT-4.4.0-1] Returns Session
    /// Present.
    pub fn connect(&mut self, address: SocketAddr) -> io::Result<bool> {
        let stream = TcpStream::connect_timeout(&address, TIMEOUT)?;
        stream.set_nodelay(true)?;
        let mut connection = Connection { stream, buffer: BytesMut::new(), level: self.level };
        let expiry = (!self.clean_session).then_some(Property::SessionExpiryInterval(u32::MAX));
        let properties: Vec<_> =
            expiry.into_iter().chain(self.receive_maximum.map(Property::ReceiveMaximum)).collect();
        connection.send(&Packet::Connect(Box::new(Connect {
            client_id: ClientId::new(&self.name),
            clean_start: self.clean_session,
            properties: Properties::of(&properties),
            will: self.will.clone().map(Will::from),
            username: self.login.as_ref().map(|(user, _)| user.clone()),
            password: self.login.as_ref().map(|(_, password)| password.clone().into()),
            // rumqttd refuses 0, and mosquitto 2.0.21 may drop a client with its maximum at once.
            keep_alive_s: 3600,
            ..Connect::unknown(self.level)
        })))?;
        let answer = connection.next(TIMEOUT)?;
        let Some(Packet::ConnAck(ConnAck { session_present, reason: Reason::Success, .. })) =
            answer
        else {
            return Err(io::Error::other(format!("{answer:?} in place of a CONNACK")));
        };
        if !session_present {
            // The broker may use the packet ids again. [MQTT-3.2.2-5]
            self.unreleased.clear();
        }
        for unfinished in &mut self.unfinished {
            if unfinished.released {
                connection.send(&Packet::PubRel(unfinished.id.into()))?;
            } else {
                unfinished.publish.dup = true;
                connection.send(&Packet::Publish(unfinished.publish.clone()))?;
            }
        }
        self.connection = Some(connection);
        Ok(session_present)
    }

    /// Subscribes, and waits for the SUBACK.
    pub fn subscribe(&mut self, filter: &str, qos: QoS) -> io::Result<()> {
        let id = self.next_id();
        let filter = Filter::parse(filter).expect("a filter");
        self.send(&Packet::Subscribe(Subscribe::new(id, vec![(filter, qos.into())])))?;
        loop {
            match self.read(TIMEOUT)? {
                Some(Packet::SubAck(answers)) if answers.id == id => {
                    assert_eq!(answers.reasons, [Reason::from_code(qos.level()).expect("a QoS")]);
                    return Ok(());
                }
                Some(packet) => {
                    if let ClientEvent::Arrived(publish) = self.handle(packet)? {
                        self.early.push_back(publish);
                    }
                }
                None => return Err(ErrorKind::TimedOut.into()),
            }
        }
    }

    /// Sends PINGREQ, and waits for the answer. Returns the messages that have arrived before it.
    pub fn ping(&mut self) -> io::Result<Vec<Publish>> {
        self.send(&Packet::PingReq)?;
        loop {
            let packet = self.read(TIMEOUT)?.ok_or(ErrorKind::TimedOut)?;
            if packet == Packet::PingResp {
                return Ok(self.early.drain(..).collect());
            }
            if let ClientEvent::Arrived(publish) = self.handle(packet)? {
                self.early.push_back(publish);
            }
        }
    }

    /// Publishes without waiting for an answer. After an error, the next connection sends the
    /// message.
    pub fn publish(
        &mut self,
        topic: &str,
        payload: &str,
        qos: QoS,
        retain: bool,
    ) -> io::Result<()> {
        let topic = Topic::parse(topic).expect("a topic");
        self.publish_message(&Message::new(topic, payload.to_owned(), qos, retain))
    }

    /// Like [`Self::publish`], for a message with properties.
    pub fn publish_message(&mut self, message: &Message) -> io::Result<()> {
        if message.qos == QoS::AtMostOnce {
            return self.send(&Packet::Publish(Publish::of(message, None)));
        }
        let id = self.next_id();
        let properties = message.properties.clone();
        let publish = Publish { properties, ..Publish::of(message, Some(id)) };
        self.unfinished.push_back(Unfinished { id, publish: publish.clone(), released: false });
        self.send(&Packet::Publish(publish))
    }

    /// The number of published messages whose handshake is not complete.
    pub fn unfinished(&self) -> usize {
        self.unfinished.len()
    }

    /// Waits for a packet that must come, and answers it.
    ///
    /// # Panics
    /// If none comes.
    pub fn receive(&mut self) -> io::Result<ClientEvent> {
        if let Some(publish) = self.early.pop_front() {
            return Ok(ClientEvent::Arrived(publish));
        }
        let packet = self.read(TIMEOUT)?;
        self.handle(packet.unwrap_or_else(|| panic!("{} received no packet", self.name)))
    }

    /// Waits until the handshakes of all published messages are complete.
    pub fn finish(&mut self) -> io::Result<()> {
        while self.unfinished() > 0 {
            self.receive()?;
        }
        Ok(())
    }

    /// Waits for a packet for a limited time, and answers it.
    pub fn poll(&mut self, timeout: Duration) -> io::Result<ClientEvent> {
        if let Some(publish) = self.early.pop_front() {
            return Ok(ClientEvent::Arrived(publish));
        }
        match self.read(timeout)? {
            Some(packet) => self.handle(packet),
            None => Ok(ClientEvent::Nothing),
        }
    }

    /// Answers a packet that [`Self::read`] has returned.
    pub fn handle(&mut self, packet: Packet) -> io::Result<ClientEvent> {
        match packet {
            Packet::Publish(publish) => match (publish.qos, publish.packet_id) {
                (QoS::AtLeastOnce, Some(id)) => {
                    self.send(&Packet::PubAck(id.into()))?;
                    Ok(ClientEvent::Arrived(publish))
                }
                (QoS::ExactlyOnce, Some(id)) => {
                    let new = self.unreleased.insert(id);
                    let new = new || self.may_reuse_ids && !publish.dup;
                    assert!(
                        new || publish.dup,
                        "a new message with a packet id in use: {publish:?}"
                    );
                    // The message has arrived, even if PUBREC cannot be sent.
                    if let Err(error) = self.send(&Packet::PubRec(id.into())) {
                        if !new {
                            return Err(error);
                        }
                        self.connection = None;
                    }
                    Ok(if new { ClientEvent::Arrived(publish) } else { ClientEvent::Nothing })
                }
                _ => Ok(ClientEvent::Arrived(publish)),
            },
            Packet::PubAck(ack) => {
                let index = self.unfinished.iter().position(|unfinished| unfinished.id == ack.id);
                let done = index.and_then(|index| self.unfinished.remove(index));
                let done = done.expect("a PUBACK for an unfinished message");
                let refused = ack.reason.is_error();
                Ok(if refused {
                    ClientEvent::Refused
                } else {
                    ClientEvent::Acknowledged(done.publish)
                })
            }
            Packet::PubRec(ack) => {
                let found = self.unfinished.iter_mut().find(|unfinished| unfinished.id == ack.id);
                let found = found.expect("a PUBREC for an unfinished message");
                let first = !std::mem::replace(&mut found.released, true);
                let publish = found.publish.clone();
                if self.send(&Packet::PubRel(ack.id.into())).is_err() {
                    self.connection = None;
                }
                Ok(if first { ClientEvent::Acknowledged(publish) } else { ClientEvent::Nothing })
            }
            Packet::PubRel(ack) => {
                self.unreleased.remove(&ack.id);
                self.send(&Packet::PubComp(ack.id.into()))?;
                Ok(ClientEvent::Nothing)
            }
            Packet::PubComp(ack) => {
                self.unfinished.retain(|unfinished| unfinished.id != ack.id);
                Ok(ClientEvent::Nothing)
            }
            // An MQTT 5 broker sends DISCONNECT when it ends.
            Packet::Disconnect(_) => Err(ErrorKind::ConnectionAborted.into()),
            other => panic!("{} received an unexpected {other:?}", self.name),
        }
    }

    pub fn send(&mut self, packet: &Packet) -> io::Result<()> {
        self.connection.as_mut().ok_or(ErrorKind::NotConnected)?.send(packet)
    }

    pub fn read(&mut self, timeout: Duration) -> io::Result<Option<Packet>> {
        self.connection.as_mut().ok_or(ErrorKind::NotConnected)?.next(timeout)
    }

    fn next_id(&mut self) -> PacketId {
        loop {
            self.last_id = self.last_id.wrapping_add(1);
            if let Some(id) = PacketId::new(self.last_id)
                && self.unfinished.iter().all(|unfinished| unfinished.id != id)
            {
                return id;
            }
        }
    }
}

impl Connection {
    fn send(&mut self, packet: &Packet) -> io::Result<()> {
        let mut bytes = BytesMut::new();
        codec::write(packet, self.level, &mut bytes);
        self.stream.write_all(&bytes)
    }

    fn next(&mut self, timeout: Duration) -> io::Result<Option<Packet>> {
        self.stream.set_read_timeout(Some(timeout))?;
        let mut chunk = [0; 4096];
        loop {
            let packet = codec::Reader::new(self.level, usize::MAX).read(&mut self.buffer);
            if let Some(packet) = packet.expect("a valid packet") {
                return Ok(Some(packet));
            }
            match self.stream.read(&mut chunk) {
                Ok(0) => return Err(ErrorKind::UnexpectedEof.into()),
                Ok(count) => self.buffer.extend_from_slice(&chunk[..count]),
                Err(error)
                    if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) =>
                {
                    return Ok(None);
                }
                Err(error) => return Err(error),
            }
        }
    }
}
