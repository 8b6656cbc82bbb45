//! A test bench for one broker: tests send packets by hand and check the answers. The bench plays
//! the network, the clock and the disk. Each commit is durable at once, unless a test holds commits
//! back. The functions at the end build packets.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

pub(crate) use super::test_bench_v5::*;
use super::trace_checker::TraceChecker;
pub(crate) use crate::broker::{
    Address, BridgeCommand, BridgeNumber, BridgeSettings, Broker, Commit, ConnId, Event, Input,
    Output, Settings, StoredState,
};
pub(crate) use crate::mqtt::packet::{
    Ack, ConnAck, Connect, FilterAck, Notice, ProtocolLevel, Publish, RetainHandling, Subscribe,
    SubscribeOptions, Unsubscribe, Will,
};
pub(crate) use crate::mqtt::{
    BridgeRule, ClientId, Direction, Filter, Message, Packet, PacketId, Properties, Property, QoS,
    Reason, Topic,
};

pub(crate) const Q0: QoS = QoS::AtMostOnce;
pub(crate) const Q1: QoS = QoS::AtLeastOnce;
pub(crate) const Q2: QoS = QoS::ExactlyOnce;
/// The broker's first bridge.
pub(crate) const BRIDGE: BridgeNumber = BridgeNumber(0);

// The values of CONNECT's flag Clean Session, which MQTT 5 calls Clean Start.
pub(crate) const CLEAN: bool = true;
pub(crate) const KEEP_SESSION: bool = false;

// The values of CONNACK's flag Session Present.
pub(crate) const SESSION_PRESENT: bool = true;
pub(crate) const NO_SESSION: bool = false;

/// A broker, its outputs, and the disk that keeps its commits.
#[derive(Default)]
pub(crate) struct TestBench {
    pub broker: Broker,
    pub settings: Settings,
    pub now: Duration,
    /// What is on the disk.
    pub stored: StoredState,
    pub events: Vec<Event>,
    /// The addresses to which a bridge has asked to be connected.
    pub dials: VecDeque<Address>,
    /// Compares the trace events with the packets sent, if the broker traces.
    pub trace_checker: TraceChecker,
    pub(super) sent: BTreeMap<ConnId, VecDeque<Packet>>,
    closed: BTreeMap<ConnId, String>,
    /// Connections that the broker does not want to read now.
    pub paused: BTreeSet<ConnId>,
    next_conn: u64,
    holds_commits: bool,
    /// A commit that the store has and that is not durable yet.
    pending_commit: Option<Commit>,
}

impl TestBench {
    /// A broker with mosquitto's default limits and with persistence.
    pub(crate) fn new() -> Self {
        Self::with(|_| {})
    }

    /// A broker with persistence, whose default settings `change` adjusts.
    pub(crate) fn with(change: impl FnOnce(&mut Settings)) -> Self {
        let mut settings = Settings { persistence: true, ..Settings::default() };
        change(&mut settings);
        let mut bench = Self { settings, ..Self::default() };
        bench.power_cycle(|_| {});
        bench
    }

    /// The power fails and returns: the broker starts with what was committed.
    pub(crate) fn power_cycle(&mut self, change: impl FnOnce(&mut Settings)) {
        change(&mut self.settings);
        self.stored.role.start_count += 1;
        self.broker = Broker::new(self.now, self.settings.clone(), &self.stored, 7);
        self.trace_checker.add_known(self.stored.messages.keys());
        self.holds_commits = false;
        self.pending_commit = None;
        self.input(Input::DeadlineReached);
    }

    pub(crate) fn new_conn(&mut self) -> ConnId {
        self.next_conn += 1;
        ConnId(self.next_conn)
    }

    /// Handles one input and, unless they are held back, all commits it leads to.
    pub(crate) fn input(&mut self, input: Input) {
        let mut next = Some(input);
        while let Some(input) = next.take() {
            let mut outputs = Vec::new();
            self.broker.handle(self.now, input, &mut outputs);
            if self.settings.trace {
                self.trace_checker.read(&self.broker, &outputs);
            }
            for output in outputs {
                self.record_output(output);
            }
            if !self.holds_commits
                && let Some(commit) = self.broker.take_commit()
            {
                commit.records.iter().for_each(|record| self.stored.apply(record));
                next = Some(Input::Committed { number: commit.number });
            }
        }
    }

    fn record_output(&mut self, output: Output) {
        match output {
            Output::Send { conn, packet } => {
                assert!(
                    !self.closed.contains_key(&conn),
                    "{packet:?} was sent on a closed connection"
                );
                self.sent.entry(conn).or_default().push_back(packet);
            }
            Output::Close { conn, reason } => {
                let before = self.closed.insert(conn, reason);
                assert_eq!(before, None, "{conn:?} was closed twice");
            }
            Output::Pause { conn } => {
                assert!(self.paused.insert(conn), "{conn:?} was paused twice");
            }
            Output::Resume { conn } => {
                assert!(self.paused.remove(&conn), "{conn:?} was not paused");
            }
            Output::Dial { address, .. } => self.dials.push_back(address),
            Output::Event(event) => self.events.push(event),
        }
    }

    /// From now on, commits wait for [`TestBench::commit`].
    pub(crate) fn hold_commits(&mut self) {
        self.holds_commits = true;
    }

    /// Makes the waiting commit durable and tells the broker.
    pub(crate) fn commit(&mut self) {
        if let Some(commit) = self.pending_commit.take().or_else(|| self.broker.take_commit()) {
            commit.records.iter().for_each(|record| self.stored.apply(record));
            self.input(Input::Committed { number: commit.number });
        }
    }

    /// The store fails to write the waiting commit.
    pub(crate) fn store_fails(&mut self) {
        if self.pending_commit.is_none() {
            self.pending_commit = self.broker.take_commit();
        }
        self.input(Input::StoreFails { reason: "the disk is full".to_owned() });
    }

    /// Lets time pass. Each deadline on the way is handled at its time.
    pub(crate) fn wait(&mut self, time: Duration) {
        let until = self.now + time;
        while let Some(at) = self.broker.deadline().filter(|at| *at <= until) {
            self.now = self.now.max(at);
            self.input(Input::DeadlineReached);
        }
        self.now = until;
    }

    /// Connects a client, which the broker must accept.
    pub(crate) fn connect(&mut self, id: &str, clean: bool) -> ConnId {
        let conn = self.send_connect(connect(id, clean));
        self.expect_accepted(conn);
        conn
    }

    /// Opens a connection and sends this CONNECT.
    pub(crate) fn send_connect(&mut self, connect: Connect) -> ConnId {
        let conn = self.new_conn();
        self.input(Input::Accepted { conn });
        self.send(conn, Packet::Connect(Box::new(connect)));
        conn
    }

    pub(crate) fn send(&mut self, conn: ConnId, packet: Packet) {
        self.input(Input::Packet { conn, packet });
    }

    /// The connection breaks.
    pub(crate) fn cut(&mut self, conn: ConnId) {
        self.input(Input::Closed { conn, reason: "cut".to_owned() });
    }

    /// Takes the packets that were sent on a connection since the last call.
    pub(crate) fn take_sent(&mut self, conn: ConnId) -> Vec<Packet> {
        self.sent.remove(&conn).unwrap_or_default().into()
    }

    /// Exactly these packets were sent on a connection since the last call.
    #[track_caller]
    pub(crate) fn expect<const N: usize>(&mut self, conn: ConnId, packets: [Packet; N]) {
        assert_eq!(self.take_sent(conn), Vec::from(packets));
    }

    /// The broker closed the connection for a reason that contains `reason`.
    #[track_caller]
    pub(crate) fn expect_closed(&self, conn: ConnId, reason: &str) {
        let closed = self.closed.get(&conn);
        assert!(closed.is_some_and(|text| text.contains(reason)), "{conn:?}: {closed:?}");
    }

    /// Whether the broker has not closed the connection.
    pub(crate) fn is_open(&self, conn: ConnId) -> bool {
        !self.closed.contains_key(&conn)
    }

    /// Subscribes and takes the SUBACK, which must grant `qos`.
    #[track_caller]
    pub(crate) fn subscribe(&mut self, conn: ConnId, filter: &str, qos: QoS) {
        self.subscribe5(conn, filter, qos, &[]);
    }

    /// Publishes, completes the handshake, and takes its packets except errors.
    pub(crate) fn publish(&mut self, conn: ConnId, packet: Packet) {
        let Packet::Publish(publish) = &packet else { panic!("{packet:?} is not a PUBLISH") };
        let qos = publish.qos;
        let number = publish.packet_id;
        self.send(conn, packet);
        if qos == Q2
            && let Some(number) = number
        {
            self.send(conn, Packet::PubRel(number.into()));
        }
        if let Some(sent) = self.sent.get_mut(&conn) {
            sent.retain(|packet| match packet {
                Packet::PubAck(ack) | Packet::PubRec(ack) | Packet::PubComp(ack) => {
                    Some(ack.id) != number || ack.reason.is_error()
                }
                _ => true,
            });
        }
    }

    /// Waits until the bridge dials, opens its connection and takes its CONNECT.
    #[track_caller]
    pub(crate) fn dial(&mut self) -> (ConnId, Connect) {
        while self.dials.is_empty() {
            let at = self.broker.deadline().expect("the bridge will dial");
            self.wait(at.saturating_sub(self.now));
        }
        self.dials.pop_front();
        let conn = self.new_conn();
        self.input(Input::Dialled { bridge: BRIDGE, conn });
        match self.take_sent(conn).as_slice() {
            [Packet::Connect(connect)] => (conn, (**connect).clone()),
            other => panic!("expected CONNECT, got {other:?}"),
        }
    }

    /// Connects the bridge. The remote broker accepts it.
    #[track_caller]
    pub(crate) fn connect_bridge(&mut self, session_present: bool) -> ConnId {
        let (conn, _) = self.dial();
        self.send(conn, connack(session_present, Reason::Success));
        conn
    }

    /// Takes what the bridge sent, without its notification. Each SUBSCRIBE is granted.
    pub(crate) fn take_bridge_sent(&mut self, conn: ConnId) -> Vec<Packet> {
        let mut packets = self.take_sent(conn);
        for packet in &packets {
            if let Packet::Subscribe(packet) = packet {
                let reasons =
                    packet.filters.iter().map(|(_, options)| granted(options.qos)).collect();
                self.send(conn, Packet::SubAck(FilterAck::new(packet.id, reasons)));
            }
        }
        packets.retain(|packet| {
            !matches!(packet, Packet::Subscribe(..))
                && !matches!(packet, Packet::Publish(publish) if publish.topic.is_dollar())
        });
        packets
    }
}

/// A bridge with these rules, each `(pattern, direction, QoS, local prefix, remote prefix)`.
pub(crate) fn bridge(rules: &[(&str, Direction, QoS, &str, &str)]) -> BridgeSettings {
    let mut bridge = BridgeSettings::new("link", "host");
    bridge.addresses = vec![Address { host: "first".to_owned(), port: 1883 }];
    let make = |(pattern, direction, qos, local, remote): &(&str, Direction, QoS, &str, &str)| {
        BridgeRule::new(pattern, *direction, *qos, local, remote).expect("a rule")
    };
    bridge.rules = rules.iter().map(make).collect();
    bridge
}

pub(crate) fn id(number: u16) -> PacketId {
    PacketId::new(number).expect("not 0")
}

pub(crate) fn connect(id: &str, clean_session: bool) -> Connect {
    Connect {
        client_id: ClientId::new(id),
        clean_start: clean_session,
        ..Connect::unknown(ProtocolLevel::V311)
    }
}

pub(crate) fn connack(session_present: bool, reason: Reason) -> Packet {
    Packet::ConnAck(ConnAck { session_present, reason, properties: Properties::NONE })
}

/// PUBLISH; a packet id of 0 means none.
pub(crate) fn publish(topic: &str, payload: &str, qos: QoS, packet_id: u16) -> Packet {
    Packet::Publish(Publish {
        dup: false,
        qos,
        retain: false,
        topic: Topic::parse(topic).expect("a topic"),
        packet_id: PacketId::new(packet_id),
        properties: Properties::NONE,
        payload: payload.as_bytes().to_vec().into(),
    })
}

/// Sets the RETAIN flag.
pub(crate) fn retain(mut packet: Packet) -> Packet {
    if let Packet::Publish(publish) = &mut packet {
        publish.retain = true;
    }
    packet
}

/// Sets the DUP flag.
pub(crate) fn dup(mut packet: Packet) -> Packet {
    if let Packet::Publish(publish) = &mut packet {
        publish.dup = true;
    }
    packet
}

pub(crate) fn message(topic: &str, payload: &str, qos: QoS, retain: bool) -> Message {
    Message::new(Topic::parse(topic).expect("a topic"), payload.to_owned(), qos, retain)
}

pub(crate) fn filter(text: &str) -> Filter {
    Filter::parse(text).expect("a filter")
}

pub(crate) fn subscribe(number: u16, filters: &[(&str, QoS)]) -> Packet {
    let filters = filters.iter().map(|(text, qos)| (filter(text), (*qos).into())).collect();
    Packet::Subscribe(Subscribe::new(id(number), filters))
}

/// SUBACK with the granted QoS of each filter; `None` refuses one.
pub(crate) fn suback(number: u16, codes: &[Option<QoS>]) -> Packet {
    let reasons = codes.iter().map(|qos| qos.map_or(Reason::QuotaExceeded, granted)).collect();
    Packet::SubAck(FilterAck::new(id(number), reasons))
}

/// The reason code in SUBACK for a subscription that is granted.
pub(crate) fn granted(qos: QoS) -> Reason {
    [Reason::Success, Reason::GrantedQos1, Reason::GrantedQos2][usize::from(qos.level())]
}

pub(crate) fn unsubscribe(number: u16, filters: &[&str]) -> Packet {
    let filters = filters.iter().map(|text| filter(text)).collect();
    Packet::Unsubscribe(Unsubscribe::new(id(number), filters))
}

pub(crate) fn unsuback(number: u16, reasons: &[Reason]) -> Packet {
    Packet::UnsubAck(FilterAck::new(id(number), reasons.to_vec()))
}

pub(crate) fn puback(number: u16) -> Packet {
    Packet::PubAck(id(number).into())
}

pub(crate) fn pubrec(number: u16) -> Packet {
    Packet::PubRec(id(number).into())
}

pub(crate) fn pubrel(number: u16) -> Packet {
    Packet::PubRel(id(number).into())
}

pub(crate) fn pubcomp(number: u16) -> Packet {
    Packet::PubComp(id(number).into())
}

pub(crate) fn disconnect() -> Packet {
    Packet::Disconnect(Notice::default())
}

pub(crate) fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}
