//! Tests that a program cannot tell the simulated MQTT client from the live one. Each test plays
//! the broker's side of an exchange, with cuts and resumed sessions: once against the simulated
//! client, and once over TCP against the live client. Both must give the program the same inputs.

use std::collections::{BTreeSet, VecDeque};
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::BytesMut;
use tokio::runtime::Runtime;
use tokio::sync::watch;
use twinboard_messaging::mqtt::codec::{self, MAX_PACKET_SIZE, Reader};
use twinboard_messaging::mqtt::packet::{ConnAck, ProtocolLevel, Publish};
use twinboard_messaging::mqtt::{
    ClientId, Message, Packet, PacketId, PacketKind, Properties, QoS, Reason, Topic,
};
use twinboard_messaging::program::driver::ClientKind;
use twinboard_messaging::program::session::Session;
use twinboard_messaging::program::{
    ConnectOptions, Input, Link, Output, Program, ProgramState, Token, driver,
};

/// A wait of this length means that the test has failed.
const LIMIT: Duration = Duration::from_secs(20);

// The values of `publishes`: whether the program sends a message of its own.
const PUBLISHES: bool = true;
const ONLY_RECEIVES: bool = false;
// The values of `session_present` in a CONNACK.
const NEW_SESSION: bool = false;
const RESUMED_SESSION: bool = true;

/// A program that notes what it is told. On each connection it may publish "x" until that is
/// acknowledged.
#[derive(Clone, Default)]
struct Recorder {
    state: ProgramState,
    told: Arc<Mutex<Vec<String>>>,
    acknowledged: BTreeSet<Token>,
    publishes: bool,
}

impl Program for Recorder {
    fn handle(&mut self, _: Duration, input: Input) -> Vec<Output> {
        let mut outputs = Vec::new();
        let told = match input {
            Input::Connected { session_present } => {
                if self.publishes && !self.acknowledged.contains(&Token(1)) {
                    let message = Message::new(topic(), "x", QoS::ExactlyOnce, false);
                    outputs.push(Output::Publish(Token(1), message));
                }
                format!("connected, session present: {session_present}")
            }
            Input::Disconnected { .. } => "disconnected".to_owned(),
            Input::Acknowledged(token) => {
                self.acknowledged.insert(token);
                format!("acknowledged {}", token.0)
            }
            Input::Message { payload, .. } => String::from_utf8_lossy(&payload).into_owned(),
            other => format!("{other:?}"),
        };
        self.told.lock().unwrap_or_else(PoisonError::into_inner).push(told);
        outputs
    }

    fn state(&self) -> &ProgramState {
        &self.state
    }
}

/// The broker's end of the connection of one of the clients.
trait Peer {
    /// Waits for the client's next connection.
    fn accept(&mut self);
    fn send(&mut self, packet: &Packet);
    fn receive(&mut self) -> Packet;
    /// Ends the connection.
    fn cut(&mut self);
}

/// The broker's end for the simulated client, which it calls directly.
struct SimPeer {
    session: Session,
    program: Recorder,
    packets: VecDeque<Packet>,
}

impl SimPeer {
    /// Gives the client's events to the program, and what that wants to the client.
    fn notify(&mut self, packets: Vec<Packet>) {
        self.packets.extend(packets);
        for event in self.session.take_events() {
            for output in self.program.handle(Duration::ZERO, event) {
                self.session.push(output);
            }
        }
        self.packets.extend(self.session.send_pending());
    }
}

impl Peer for SimPeer {
    fn accept(&mut self) {
        self.packets = [Packet::Connect(Box::new(self.session.connect()))].into();
    }

    fn send(&mut self, packet: &Packet) {
        let packets = self.session.packet(packet.clone());
        self.notify(packets);
    }

    fn receive(&mut self) -> Packet {
        self.packets.pop_front().expect("a packet")
    }

    fn cut(&mut self) {
        self.session.disconnected("cut");
        self.notify(Vec::new());
    }
}

/// The broker's end for the live client, on a real socket.
struct LivePeer {
    level: ProtocolLevel,
    listener: TcpListener,
    connection: Option<(TcpStream, Reader, BytesMut)>,
}

impl LivePeer {
    fn connection(&mut self) -> &mut (TcpStream, Reader, BytesMut) {
        self.connection.as_mut().expect("the client is connected")
    }
}

impl Peer for LivePeer {
    fn accept(&mut self) {
        let (stream, _) = self.listener.accept().expect("the client connects");
        stream.set_read_timeout(Some(LIMIT)).expect("a timeout");
        let reader = Reader::new(self.level, MAX_PACKET_SIZE);
        self.connection = Some((stream, reader, BytesMut::new()));
    }

    fn send(&mut self, packet: &Packet) {
        let mut bytes = BytesMut::new();
        codec::write(packet, self.level, &mut bytes);
        self.connection().0.write_all(&bytes).expect("the client reads");
    }

    fn receive(&mut self) -> Packet {
        let (stream, reader, buffer) = self.connection();
        loop {
            if let Some(packet) = reader.read(buffer).expect("a valid packet") {
                return packet;
            }
            let mut bytes = [0; 1_000];
            let length = stream.read(&mut bytes).expect("a packet in time");
            assert!(length > 0, "the client has closed the connection");
            buffer.extend_from_slice(&bytes[..length]);
        }
    }

    fn cut(&mut self) {
        self.connection = None;
    }
}

fn topic() -> Topic {
    Topic::parse("t").expect("a topic")
}

fn id(number: u16) -> PacketId {
    PacketId::new(number).expect("not 0")
}

impl dyn Peer + '_ {
    /// Accepts a connection and answers CONNECT.
    fn connect(&mut self, session_present: bool) {
        self.accept();
        self.expect(PacketKind::CONNECT);
        let reason = Reason::Success;
        let properties = Properties::NONE;
        self.send(&Packet::ConnAck(ConnAck { session_present, reason, properties }));
    }

    /// The next packet of this kind. A new process of the live client completes the handshakes of
    /// an earlier one first: such PUBRELs are answered.
    fn expect(&mut self, kind: PacketKind) -> Packet {
        loop {
            match self.receive() {
                packet if packet.kind() == kind => return packet,
                Packet::PubRel(pubrel) => self.send(&Packet::PubComp(pubrel)),
                other => panic!("{other:?} instead of {kind:?}"),
            }
        }
    }

    /// Sends a PUBLISH with the packet id `number`. `dup` marks it as resent.
    fn publish(&mut self, number: u16, payload: &str, qos: QoS, dup: bool) {
        let message = Message::new(topic(), payload.to_owned(), qos, false);
        let publish = Publish::of(&message, Some(id(number)));
        self.send(&Packet::Publish(Publish { dup, ..publish }));
    }

    /// Waits for the client's next PUBLISH, and returns its packet id.
    fn id_of_publish(&mut self) -> PacketId {
        match self.expect(PacketKind::PUBLISH) {
            Packet::Publish(publish) => publish.packet_id.expect("QoS 2"),
            other => unreachable!("{other:?}"),
        }
    }
}

/// The inputs that the program gets while its broker behaves like `broker`. Asserts that they are
/// the same with both clients, and with MQTT 3.1.1 and 5.
fn agreed_inputs(publishes: bool, broker: fn(&mut dyn Peer)) -> Vec<String> {
    let [old, new] = [ProtocolLevel::V311, ProtocolLevel::V5].map(|level| {
        let options = ConnectOptions {
            client_id: ClientId::new("recorder"),
            level,
            ..ConnectOptions::default()
        };
        let simulated = simulated(publishes, options.clone(), broker);
        let live = live(publishes, options, broker);
        assert_eq!(simulated, live, "the simulated client and the live one");
        live
    });
    assert_eq!(old, new, "the versions of MQTT");
    old
}

fn simulated(publishes: bool, options: ConnectOptions, broker: fn(&mut dyn Peer)) -> Vec<String> {
    let program = Recorder { publishes, ..Recorder::default() };
    let told = Arc::clone(&program.told);
    let session = Session::new(options, Link::default());
    broker(&mut SimPeer { session, program, packets: VecDeque::new() });
    take(&told)
}

fn live(publishes: bool, options: ConnectOptions, broker: fn(&mut dyn Peer)) -> Vec<String> {
    let program = Recorder { publishes, ..Recorder::default() };
    let told = Arc::clone(&program.told);
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let runtime = Runtime::new().expect("threads");
    let level = options.level;
    let handle = {
        let _within = runtime.enter();
        let address = listener.local_addr().expect("an address");
        let (_, address) = watch::channel(vec![address]);
        let program = Box::new(program);
        let link = Link::default();
        let kind =
            if level == ProtocolLevel::V5 { ClientKind::Session } else { ClientKind::Rumqttc };
        driver::spawn(
            link.limits(),
            program,
            Session::new(options, link),
            kind,
            address,
            || Duration::ZERO,
            |_| {},
        )
    };
    let mut peer = LivePeer { level, listener, connection: None };
    broker(&mut peer);
    runtime.block_on(handle.kill());
    // The socket closes only after the kill, or the program would note a disconnection.
    drop(peer);
    take(&told)
}

fn take(told: &Mutex<Vec<String>>) -> Vec<String> {
    std::mem::take(&mut *told.lock().unwrap_or_else(PoisonError::into_inner))
}

/// Ends an exchange: the program has handled everything before this message.
fn end(peer: &mut dyn Peer) {
    peer.publish(99, "end", QoS::AtLeastOnce, false);
    peer.expect(PacketKind::PUBACK);
}

#[test]
fn qos_2_message_that_is_resent_after_a_cut_is_told_once() {
    let told = agreed_inputs(ONLY_RECEIVES, |peer| {
        peer.connect(NEW_SESSION);
        peer.publish(1, "a", QoS::ExactlyOnce, false);
        peer.expect(PacketKind::PUBREC);
        peer.cut();
        peer.connect(RESUMED_SESSION);
        peer.publish(1, "a", QoS::ExactlyOnce, true);
        peer.expect(PacketKind::PUBREC);
        peer.send(&Packet::PubRel(id(1).into()));
        peer.expect(PacketKind::PUBCOMP);
        end(peer);
    });
    assert_eq!(told.iter().filter(|told| *told == "a").count(), 1);
}

#[test]
fn qos_1_message_that_is_resent_after_a_cut_is_told_twice() {
    let told = agreed_inputs(ONLY_RECEIVES, |peer| {
        peer.connect(NEW_SESSION);
        peer.publish(1, "a", QoS::AtLeastOnce, false);
        peer.expect(PacketKind::PUBACK);
        peer.cut();
        peer.connect(RESUMED_SESSION);
        peer.publish(1, "a", QoS::AtLeastOnce, true);
        peer.expect(PacketKind::PUBACK);
        end(peer);
    });
    assert_eq!(told.iter().filter(|told| *told == "a").count(), 2);
}

#[test]
fn publication_is_resent_until_it_is_acknowledged() {
    for session_present in [true, false] {
        let broker: fn(&mut dyn Peer) = if session_present {
            |peer| cut_before_pubrec(peer, true)
        } else {
            |peer| cut_before_pubrec(peer, false)
        };
        let told = agreed_inputs(PUBLISHES, broker);
        assert_eq!(told.iter().filter(|told| *told == "acknowledged 1").count(), 1);
    }
}

fn cut_before_pubrec(peer: &mut dyn Peer, session_present: bool) {
    peer.connect(NEW_SESSION);
    peer.id_of_publish();
    peer.cut();
    peer.connect(session_present);
    let number = peer.id_of_publish();
    peer.send(&Packet::PubRec(number.into()));
    peer.expect(PacketKind::PUBREL);
    peer.send(&Packet::PubComp(number.into()));
    end(peer);
}

#[test]
fn acknowledgement_is_told_once_although_pubrel_is_resent() {
    let told = agreed_inputs(PUBLISHES, |peer| {
        peer.connect(NEW_SESSION);
        let number = peer.id_of_publish();
        peer.send(&Packet::PubRec(number.into()));
        peer.expect(PacketKind::PUBREL);
        peer.cut();
        peer.connect(RESUMED_SESSION);
        peer.expect(PacketKind::PUBREL);
        peer.send(&Packet::PubComp(number.into()));
        end(peer);
    });
    assert_eq!(told.iter().filter(|told| *told == "acknowledged 1").count(), 1);
}
