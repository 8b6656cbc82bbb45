//! A stand-in for the live world in the tests of `twinboard test`: the real broker core in
//! simulated time, behind one cable.
//!
//! It carries out the tester's steps, offers connections to the model client in `lamp.rs`, and
//! writes the trace that a live world would.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use twinboard_messaging::broker::{
    Broker, ConnId, Input, Output, Settings, StateChange, StoredState,
};
use twinboard_messaging::cable::{CableCommand, Direction};
use twinboard_messaging::mqtt::packet::{ConnAck, Connect, ProtocolLevel, Publish};
use twinboard_messaging::mqtt::{Packet, PacketId, Properties, QoS, Reason, codec};

use crate::run::trials::{Step, Subject};
use crate::trace::fact::{Attempts, Fact};
use crate::trace::{
    CableEnds, Endpoint, Entry, Event, ObservedPacket, PacketOutcome, Trace, TraceBuilder,
};

pub(super) struct Network {
    pub now: Duration,
    /// The trace entries that the tester has not yet taken.
    pub entries: Vec<Arc<Entry>>,
    /// What the program has printed.
    pub output: String,
    subject: Subject,
    broker: Option<Broker>,
    disk: StoredState,
    /// The last step on the cable.
    cable: Step,
    attempts: u64,
    /// The open connections, each with the packets that its client has not read.
    inboxes: BTreeMap<u64, Vec<Packet>>,
    last_number: u64,
    builder: TraceBuilder,
    trace: Trace,
}

impl Network {
    pub(super) fn new(subject: Subject) -> Self {
        let mut network = Self {
            now: Duration::from_secs(1),
            entries: Vec::new(),
            output: String::new(),
            subject,
            broker: None,
            disk: StoredState::default(),
            cable: Step::Mend,
            attempts: 0,
            inboxes: BTreeMap::new(),
            last_number: 0,
            builder: TraceBuilder::default(),
            trace: Trace::default(),
        };
        network.carry_out(Step::StartBroker);
        network
    }

    pub(super) fn record(&mut self, event: impl Into<Event>) {
        self.entries.push(self.trace.add(self.now, event.into()));
    }

    pub(super) fn pass(&mut self, time: Duration) {
        self.now += time;
        if self.broker.as_ref().and_then(Broker::deadline).is_some_and(|at| at <= self.now) {
            self.input(Input::DeadlineReached);
        }
    }

    pub(super) fn carry_out(&mut self, step: Step) {
        match step {
            Step::StartBroker => {
                let settings = Settings { persistence: true, trace: true, ..Settings::default() };
                let broker = self.broker.insert(Broker::new(self.now, settings, &self.disk, 1));
                let change = StateChange::Restored(broker.inventory());
                self.record(Fact::Broker { board: self.subject.board.clone(), change });
            }
            Step::StopBroker => {
                self.input(Input::Shutdown);
                self.broker = None;
                self.reset();
            }
            Step::EraseDisk => self.disk = StoredState::default(),
            Step::EndSession(client) => {
                assert!(self.inboxes.is_empty(), "a world ends no session of a connected client");
                self.input(Input::EndSession { client });
            }
            Step::Reset => self.reset(),
            Step::Cut | Step::Refuse => {
                self.cable = step;
                self.reset();
            }
            Step::Silence | Step::CutBeforePubrel { .. } | Step::Mend => self.cable = step,
            Step::Publish(messages) => {
                let number = self.open(None, Connect::unknown(ProtocolLevel::V5));
                for message in messages {
                    let publish = Publish::of(&message, Some(PacketId::MIN));
                    self.send(
                        number,
                        Packet::Publish(Publish { properties: message.properties, ..publish }),
                    );
                    if message.qos == QoS::ExactlyOnce {
                        self.send(number, Packet::PubRel(PacketId::MIN.into()));
                    }
                }
                self.close(number);
            }
            Step::WatchClosedPorts | Step::StartProgram | Step::KillProgram | Step::AskToStop => {}
        }
    }

    /// Connects, and returns the number of the connection. The error says whether a CONNACK has
    /// refused the client.
    pub(super) fn dial(&mut self, connect: Connect) -> Result<u64, bool> {
        if self.broker.is_none() || matches!(self.cable, Step::Cut | Step::Silence) {
            self.attempts += 1;
            let attempts = Attempts { count: self.attempts, most_per_second: 1 };
            self.record(Fact::Attempts { cable: self.subject.cable(), attempts });
            return Err(false);
        }
        let number = self.open(self.subject.program().cloned().map(Endpoint::Program), connect);
        if self.cable == Step::Refuse {
            let answer = ConnAck {
                session_present: false,
                reason: Reason::ServerUnavailable,
                properties: Properties::default(),
            };
            self.trace_packet(number, Direction::In, &Packet::ConnAck(answer));
            self.close(number);
            return Err(true);
        }
        Ok(number)
    }

    pub(super) fn send(&mut self, number: u64, packet: Packet) {
        if !self.is_silent() && self.inboxes.contains_key(&number) {
            self.trace_packet(number, Direction::Out, &packet);
            if self.cable != Step::Refuse {
                self.input(Input::Packet { conn: ConnId(number), packet });
            }
        }
    }

    /// Takes the packets that have arrived on a connection. None after its end.
    pub(super) fn receive(&mut self, number: u64) -> Option<Vec<Packet>> {
        self.inboxes.get_mut(&number).map(std::mem::take)
    }

    pub(super) fn is_silent(&self) -> bool {
        self.cable == Step::Silence
    }

    /// Closes all connections.
    pub(super) fn reset(&mut self) {
        self.record(Event::Cable { cable: self.subject.cable(), command: CableCommand::Reset });
        while let Some(&number) = self.inboxes.keys().next() {
            self.close(number);
        }
    }

    pub(super) fn close(&mut self, number: u64) {
        if self.end(number) {
            self.input(Input::Closed { conn: ConnId(number), reason: String::new() });
        }
    }

    fn open(&mut self, dialer: Option<Endpoint>, connect: Connect) -> u64 {
        self.last_number += 1;
        let number = self.last_number;
        let target = Endpoint::Board(self.subject.board.clone());
        self.builder.connection_opened(
            number,
            &CableEnds::new(self.subject.cable(), dialer, target),
            String::new(),
        );
        self.inboxes.insert(number, Vec::new());
        self.input(Input::Accepted { conn: ConnId(number) });
        self.send(number, Packet::Connect(Box::new(connect)));
        number
    }

    /// Ends a connection without telling the broker. Returns whether it was open.
    fn end(&mut self, number: u64) -> bool {
        if let Some(event) = self.builder.connection_closed(number, String::new()) {
            self.record(event);
        }
        self.inboxes.remove(&number).is_some()
    }

    /// Ends a connection in place of a packet of the broker, once.
    fn cut_before(&mut self, number: u64, packet: &Packet) {
        let mut bytes = BytesMut::new();
        codec::write(packet, ProtocolLevel::V5, &mut bytes);
        let arrived = ObservedPacket::arrived(Direction::In, self.now, bytes.freeze());
        let cut = ObservedPacket { outcome: PacketOutcome::Cut, ..arrived };
        let event = self.builder.packet(number, cut).expect("an open connection");
        self.record(event);
        self.cable = Step::Mend;
        self.close(number);
    }

    fn trace_packet(&mut self, number: u64, direction: Direction, packet: &Packet) {
        let mut bytes = BytesMut::new();
        codec::write(packet, ProtocolLevel::V5, &mut bytes);
        for event in self.builder.bytes_forwarded(number, direction, self.now, &bytes.freeze()) {
            self.record(event);
        }
    }

    /// Gives the broker an input, saves its records at once, and carries out its outputs.
    fn input(&mut self, input: Input) {
        let Some(broker) = &mut self.broker else { return };
        let mut outputs = Vec::new();
        broker.handle(self.now, input, &mut outputs);
        while let Some(commit) = broker.take_commit() {
            commit.records.iter().for_each(|record| self.disk.apply(record));
            broker.handle(self.now, Input::Committed { number: commit.number }, &mut outputs);
        }
        for output in outputs {
            match output {
                Output::Send { conn, packet: packet @ Packet::PubRel(_) }
                    if matches!(self.cable, Step::CutBeforePubrel { .. }) =>
                {
                    self.cut_before(conn.0, &packet);
                }
                Output::Send { conn, packet } => {
                    self.trace_packet(conn.0, Direction::In, &packet);
                    self.inboxes.entry(conn.0).and_modify(|inbox| inbox.push(packet));
                }
                Output::Close { conn, .. } => drop(self.end(conn.0)),
                Output::Event(event) => {
                    self.record(Event::Broker { board: self.subject.board.clone(), event });
                }
                _ => {}
            }
        }
    }
}
