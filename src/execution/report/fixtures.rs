//! Sample traces and reports for the tests of the report formats. One trace has packets of both
//! MQTT versions, some of which the cable between client and broker drops, delays, repeats or cuts.
//! Another has every kind of event.

use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use twinboard_configuration::conf::scenario::BreachKind;
use twinboard_configuration::system::{Action, CableName, DiskFault, HostName, NodeName};
use twinboard_messaging::broker;
use twinboard_messaging::broker::{Address, BridgeSettings, Settings};
use twinboard_messaging::cable::fault::{Delay, Drop};
use twinboard_messaging::cable::{CableCommand, Direction, Fault, PacketSelector};
use twinboard_messaging::mqtt;
use twinboard_messaging::mqtt::packet::{
    Ack, ConnAck, Connect, FilterAck, ProtocolLevel, Publish, Subscribe, Unsubscribe,
};
use twinboard_messaging::mqtt::{
    BridgeRule, ClientId, Filter, Packet, PacketId, Properties, Property, QoS, Reason, Topic, codec,
};
use twinboard_messaging::program::{Event as ProgramEvent, SensorName};

use crate::report::verdict::BreachReport;
use crate::report::{ExpectationReport, Report, StepReport, VerdictReport};
use crate::trace::{
    CableEnds, Endpoint, Entry, Event, ObservedPacket, PacketOutcome, TraceBuilder,
};
use crate::verdict::Verdict;
use crate::verdict::ladder::Ladder;
use crate::world::sim::client::Client;
use crate::world::sim::{ClientNumber, NodeNumber, Sim};

/// When the fixtures' traces begin: 2026-01-01, 12:00:00 UTC.
pub(crate) const NOON: Duration = Duration::from_hours(490_908);

/// Builds a trace packet by packet.
pub(crate) struct TraceWriter {
    builder: TraceBuilder,
    pub entries: Vec<Arc<Entry>>,
}

impl TraceWriter {
    pub(crate) fn new() -> Self {
        Self { builder: TraceBuilder::default(), entries: Vec::new() }
    }

    pub(crate) fn add(&mut self, event: Event) {
        let number = self.entries.len() as u64 + 1;
        let at = NOON + Duration::from_millis(number);
        self.entries.push(Arc::new(Entry { number, at, event }));
    }

    /// A program connects to board1.
    pub(crate) fn connect(&mut self, connection: u64, name: &str, level: ProtocolLevel) {
        let dialer = Some(Endpoint::Program(NodeName::new(name)));
        let ends = CableEnds::new(CableName::new(name), dialer, board1());
        self.builder.connection_opened(connection, &ends, "client".to_owned());
        let connect = Connect { client_id: ClientId::new(name), ..Connect::unknown(level) };
        self.send(connection, level, &Packet::Connect(Box::new(connect)));
        self.receive(connection, level, &Packet::ConnAck(ConnAck::default()));
    }

    pub(crate) fn send(&mut self, connection: u64, level: ProtocolLevel, packet: &Packet) {
        self.packet(connection, Direction::Out, bytes(packet, level), PacketOutcome::Arrived, &[]);
    }

    pub(crate) fn receive(&mut self, connection: u64, level: ProtocolLevel, packet: &Packet) {
        self.packet(connection, Direction::In, bytes(packet, level), PacketOutcome::Arrived, &[]);
    }

    pub(crate) fn packet(
        &mut self,
        connection: u64,
        direction: Direction,
        bytes: Bytes,
        outcome: PacketOutcome,
        faults: &[&str],
    ) {
        let faults: Vec<String> = faults.iter().map(|fault| (*fault).to_owned()).collect();
        let repeated = faults.iter().any(|fault| fault == "repeat");
        let packet =
            ObservedPacket { direction, received_at: NOON, outcome, faults, repeated, bytes };
        let event = self.builder.packet(connection, packet).expect("a connection that began");
        self.add(event);
    }

    pub(crate) fn close(&mut self, connection: u64, how: &str) {
        let event =
            self.builder.connection_closed(connection, how.to_owned()).expect("it was there");
        self.add(event);
    }
}

pub(crate) fn bytes(packet: &Packet, level: ProtocolLevel) -> Bytes {
    let mut bytes = BytesMut::new();
    codec::write(packet, level, &mut bytes);
    bytes.freeze()
}

pub(crate) fn id(number: u16) -> PacketId {
    PacketId::new(number).expect("not 0")
}

pub(crate) fn publish(topic: &str, number: u16, payload: &[u8]) -> Publish {
    Publish {
        dup: false,
        qos: QoS::ExactlyOnce,
        retain: false,
        topic: Topic::parse(topic).expect("a topic"),
        packet_id: Some(id(number)),
        properties: Properties::NONE,
        payload: Bytes::copy_from_slice(payload),
    }
}

/// A bridge `up` with one rule from board 2 to board 1, and two clients: `inbox` at board 1
/// subscribes to what the bridge brings, and `paper` is at board 2.
pub(crate) fn bridged(rule: BridgeRule) -> (Sim, [NodeNumber; 2], [ClientNumber; 2]) {
    let mut sim = Sim::new();
    let settings = Settings { persistence: true, trace: true, ..Settings::default() };
    let broker1 = sim.add_broker(1883, settings.clone());
    let mut bridge = BridgeSettings::new("up", "here");
    bridge.addresses = vec![Address { host: "localhost".to_owned(), port: 1883 }];
    let topics = format!("{}#", rule.remote_prefix());
    bridge.rules = vec![rule].into();
    let broker2 = sim.add_broker(1884, Settings { bridges: vec![bridge], ..settings });
    sim.watch();
    let inbox = Client::new(broker1, "inbox", false).with_subscription(&topics, QoS::ExactlyOnce);
    let clients =
        [inbox, Client::new(broker2, "paper", false)].map(|client| sim.add_client(client));
    sim.run_for(Duration::from_secs(5));
    (sim, [broker1, broker2], clients)
}

/// A report with one step and one expectation, without breaches.
pub(crate) fn report(kept: bool) -> Report {
    Report {
        scenario: "dual-board".to_owned(),
        passed: kept,
        seconds: 1.25,
        findings: Vec::new(),
        steps: vec![step(1, "toggle", 0.5, None)],
        expectations: vec![ExpectationReport {
            what: "all agree".to_owned(),
            kept,
            why: if kept { None } else { Some("one does not".to_owned()) },
        }],
        verdict: VerdictReport::from(&Verdict::default()),
        detail: None,
        account: None,
        misses: super::MissTexts::default(),
        disconnected: Vec::new(),
        secrets: twinboard_configuration::conf::secrets::Secrets::default(),
    }
}

pub(crate) fn step(number: usize, what: &str, at_seconds: f64, failed: Option<&str>) -> StepReport {
    StepReport { number, what: what.to_owned(), at_seconds, failed: failed.map(str::to_owned) }
}

pub(crate) fn breach(kind: BreachKind, what: &str, entries: &[Arc<Entry>]) -> BreachReport {
    let ladder = Ladder::of(entries);
    BreachReport { kind, what: what.to_owned(), expected: false, ladder }
}

fn board1() -> Endpoint {
    Endpoint::Board(HostName::new("board1"))
}

/// MQTT 3.1.1 and 5, the kinds of packets that formats must handle, and all faults of a cable.
pub(crate) fn both_versions() -> Vec<Arc<Entry>> {
    let mut trace = TraceWriter::new();
    trace.connect(1, "old", ProtocolLevel::V311);
    conversation(&mut trace, 1, ProtocolLevel::V311);
    trace.connect(2, "new", ProtocolLevel::V5);
    conversation(&mut trace, 2, ProtocolLevel::V5);
    let alias = |topic: Topic, number| Publish {
        topic,
        properties: Properties::of(&[Property::TopicAlias(3)]),
        ..publish("x", number, b"by alias")
    };
    let named = alias(Topic::parse("a/long/name").expect("a topic"), 31);
    trace.send(2, ProtocolLevel::V5, &Packet::Publish(named));
    trace.send(2, ProtocolLevel::V5, &Packet::Publish(alias(Topic::omitted(), 32)));
    trace.receive(2, ProtocolLevel::V5, &Packet::PubRec(id(32).into()));
    let refused = Ack::with_reason(id(31), Reason::QuotaExceeded);
    trace.receive(2, ProtocolLevel::V5, &Packet::PubRec(refused));

    let cable = CableName::new("old");
    let drop = Fault::both(Drop(PacketSelector::default()));
    trace.add(Event::Cable { cable, command: CableCommand::Set(drop) });
    let sent = bytes(&Packet::Publish(publish("lost", 40, b"x")), ProtocolLevel::V311);
    trace.packet(1, Direction::Out, sent.clone(), PacketOutcome::Dropped, &["drop"]);
    trace.packet(1, Direction::Out, sent.clone(), PacketOutcome::Arrived, &["delay"]);
    trace.packet(1, Direction::Out, sent.clone(), PacketOutcome::Arrived, &["repeat"]);
    trace.packet(1, Direction::Out, sent, PacketOutcome::ArrivedAndCut, &["cut_after"]);
    trace.close(1, "cut");
    trace.send(2, ProtocolLevel::V5, &Packet::Disconnect(Reason::Success.into()));
    trace.close(2, "both ends closed the connection");
    trace.entries
}

fn conversation(trace: &mut TraceWriter, connection: u64, level: ProtocolLevel) {
    let filter = Filter::parse("news/#").expect("a filter");
    let asked = vec![(filter.clone(), QoS::ExactlyOnce.into())];
    trace.send(connection, level, &Packet::Subscribe(Subscribe::new(id(1), asked)));
    let granted = FilterAck::new(id(1), vec![Reason::GrantedQos2]);
    trace.receive(connection, level, &Packet::SubAck(granted));
    trace.send(connection, level, &Packet::Publish(publish("news/1", 2, b"hello")));
    trace.receive(connection, level, &Packet::PubRec(id(2).into()));
    trace.send(connection, level, &Packet::PubRel(id(2).into()));
    trace.receive(connection, level, &Packet::PubComp(id(2).into()));
    let once = Publish { qos: QoS::AtLeastOnce, retain: true, ..publish("news/2", 3, &[0; 9]) };
    trace.receive(connection, level, &Packet::Publish(once));
    trace.send(connection, level, &Packet::PubAck(id(3).into()));
    let long = Publish {
        qos: QoS::AtMostOnce,
        packet_id: None,
        ..publish("news/long", 1, &vec![b'l'; 150_000])
    };
    trace.receive(connection, level, &Packet::Publish(long));
    trace.send(connection, level, &Packet::Unsubscribe(Unsubscribe::new(id(4), vec![filter])));
    let gone = FilterAck::new(id(4), vec![Reason::Success]);
    trace.receive(connection, level, &Packet::UnsubAck(gone));
    trace.send(connection, level, &Packet::PingReq);
    trace.receive(connection, level, &Packet::PingResp);
}

/// Every kind of event, and texts that are hard to escape.
pub(crate) fn every_event() -> Vec<Arc<Entry>> {
    let mut trace = TraceWriter::new();
    let board = HostName::new("board1");
    let cable = CableName::new("bridge");
    let program = NodeName::new("card1_monitor");
    let client = ClientId::new("it \"says\"\n\u{1f600}");
    let brokers = [
        broker::Event::SessionExpired { client: client.clone() },
        broker::Event::StoreWorks,
        broker::Event::Refused { client: None, reason: "no".to_owned() },
        broker::Event::Dropped {
            message: Some(broker::MessageId(u64::MAX)),
            client,
            topic: Topic::parse("a b/ü").expect("a topic"),
            qos: QoS::AtLeastOnce,
            reason: broker::event::DropReason::QueueFull,
        },
    ];
    for event in brokers {
        trace.add(Event::Broker { board: board.clone(), event });
    }
    let programs = [
        ProgramEvent::Restored,
        ProgramEvent::Sensor { sensor: SensorName::from(2), state: None, value: None },
        ProgramEvent::Connected { session_present: true },
    ];
    for event in programs {
        trace.add(Event::Program { program: program.clone(), event });
    }
    let delay = Delay { ms: 20, jitter_ms: 5, ..Delay::default() };
    let commands = [
        CableCommand::cut(),
        CableCommand::Set(Fault::one_way(Direction::In, delay)),
        CableCommand::Set(Fault::both(Drop(PacketSelector::next_of(mqtt::PacketKind::PUBREC)))),
        CableCommand::Clear("delay".to_owned()),
        CableCommand::Release { direction: Some(Direction::Out), packets: 3 },
        CableCommand::Release { direction: None, packets: 1 },
        CableCommand::Reset,
        CableCommand::Mend,
    ];
    for command in commands {
        trace.add(Event::Cable { cable: cable.clone(), command });
    }
    trace.add(Event::Power { board: board.clone(), on: false });
    for fault in [None, Some(DiskFault::Full), Some(DiskFault::Slow { ms: 5 })] {
        trace.add(Event::Disk { board: board.clone(), fault });
    }
    for action in [Action::Start, Action::Kill, Action::Freeze] {
        trace.add(Event::Node { node: NodeName::new("board1"), action });
    }
    let line = "1: mosquitto says".to_owned();
    trace.add(Event::EngineSays { board: board.clone(), line });
    trace.add(Event::EngineDrops { board, client: ClientId::new("slow") });
    trace.add(Event::Fresh);
    trace.add(Event::Missed { packets: 17 });
    trace.add(Event::Note("a \"line\"\nof two".to_owned()));
    // A malformed PUBLISH, on a connection of MQTT 3.1.
    trace.connect(1, "odd", ProtocolLevel::V31);
    let malformed = Bytes::from_static(&[0x36, 3, 0, 1, b'a']);
    trace.packet(1, Direction::Out, malformed, PacketOutcome::Cut, &["cut_before", "delay"]);
    trace.close(1, "cut");
    trace.entries
}
