//! A small network of broker cores, joined by wires, on which the linter and the experiments send
//! their test messages. No time passes, packets keep their order, and each commit is durable at once.
//!
//! A call such as [`Net::publish`] passes packets between the cores until none is left. The caller
//! then reads `events` and `received`.

use std::collections::VecDeque;
use std::time::Duration;

use twinboard_messaging::broker::{
    BridgeCommand, BridgeNumber, Broker, ConnId, Event, Input, Output, Settings, StoredState,
};
use twinboard_messaging::mqtt::packet::{Connect, ProtocolLevel, Publish};
use twinboard_messaging::mqtt::{Direction, Message, Packet, QoS, codec};

use super::Ending;

const NOW: Duration = Duration::ZERO;
/// A bridge that is refused tries again without MQTT 5, the bridge bit or a retained will.
const TRIES: usize = 4;

#[derive(Debug, Clone, Default)]
pub(crate) struct Net {
    sites: Vec<Site>,
    /// The wire `n` has the connections `2n`, which has dialled, and `2n + 1`.
    wires: Vec<Wire>,
    /// What the brokers have not handled yet, each with the index of its site.
    inputs: VecDeque<(usize, Input)>,
    is_cut: bool,
    /// If set, messages between brokers wait here.
    pub held: Option<VecDeque<(ConnId, Publish)>>,
    /// What the brokers have reported, with their numbers.
    pub events: Vec<(usize, Event)>,
    /// What the clients have got.
    pub received: Vec<(ConnId, Publish)>,
}

/// A broker with its disk. Callers name it by its index.
#[derive(Debug, Clone)]
struct Site {
    settings: Settings,
    broker: Broker,
    disk: StoredState,
    /// Where each of the broker's bridges connects.
    targets: Vec<Target>,
}

/// Where a bridge or a client connects.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Target {
    /// The caller's number for the bridge or the client.
    pub number: usize,
    pub site: usize,
    pub port: u16,
    /// Whether it gets in without a valid login.
    pub is_trusted: bool,
}

/// A connection from a bridge or a client to a broker.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Wire {
    /// The site whose bridge has opened the connection; `None` if a client has.
    pub dialer: Option<usize>,
    pub target: Target,
    level: ProtocolLevel,
}

impl Net {
    /// Adds a broker, without what needs a clock or further machines.
    pub(crate) fn add(&mut self, settings: Settings, targets: Vec<Target>) {
        let mut settings = Settings {
            trace: true,
            sys_interval: Duration::ZERO,
            standby: None,
            cluster: None,
            work: None,
            ..settings
        };
        for limits in settings.limits_by_port.values_mut().chain([&mut settings.limits]) {
            // A test message does not have the size of a real one, and held messages may overtake each other.
            limits.wait_for_subscribers = false;
            limits.message_size_limit = 0;
            limits.max_topic_alias_broker = 0;
        }
        let disk = StoredState::default();
        self.sites.push(Site {
            broker: Broker::new(NOW, settings.clone(), &disk, 0),
            settings,
            disk,
            targets,
        });
    }

    pub(crate) fn broker(&self, site: usize) -> &Broker {
        &self.sites[site].broker
    }

    pub(crate) fn wire(&self, conn: ConnId) -> Wire {
        self.wires[wire_of(conn)]
    }

    /// The direction of what is sent on a connection.
    pub(crate) fn direction(conn: ConnId) -> Direction {
        if conn.0.is_multiple_of(2) { Direction::Out } else { Direction::In }
    }

    /// Connects all bridges that can connect.
    pub(crate) fn mend(&mut self) {
        self.is_cut = false;
        for _ in 0..TRIES {
            (0..self.sites.len()).for_each(|site| self.retry(site));
        }
    }

    /// Lets all bridges in from now on, whatever their logins are.
    pub(crate) fn trust_bridges(&mut self) {
        let targets = self.sites.iter_mut().flat_map(|site| &mut site.targets);
        targets.for_each(|target| target.is_trusted = true);
    }

    /// Makes each bridge of a site that waits for its next attempt connect now.
    pub(crate) fn retry(&mut self, site: usize) {
        for bridge in (0..self.sites[site].targets.len()).map(BridgeNumber) {
            self.inputs.push_back((site, Input::Bridge { bridge, command: BridgeCommand::Retry }));
            self.settle();
        }
    }

    /// Closes all connections. Bridges cannot connect again until [`Net::mend`].
    pub(crate) fn cut(&mut self) {
        self.is_cut = true;
        for conn in 0..2 * self.wires.len() as u64 {
            self.close(ConnId(conn), "cut".to_owned());
        }
        self.settle();
    }

    /// Publishes a message, and cuts the wires while it is on one. If it `is_delivered`, only its acknowledgement is lost.
    pub(super) fn cut_in_flight(&mut self, site: usize, message: Message, is_delivered: bool) {
        self.held = Some(VecDeque::new());
        self.publish(site, message);
        let held = self.held.take().unwrap_or_default();
        if is_delivered {
            for (conn, publish) in held {
                self.pass(conn, Packet::Publish(publish));
            }
        }
        self.cut();
    }

    /// Starts a broker again from its disk, while the wires are cut.
    pub(super) fn restart(&mut self, site: usize, ending: Ending) {
        if ending != Ending::Kill {
            self.inputs.push_back((site, Input::Shutdown));
        }
        self.settle();
        let Site { settings, broker, disk, .. } = &mut self.sites[site];
        if ending == Ending::StoreRemoved {
            *disk = StoredState::default();
        }
        disk.role.start_count += 1;
        *broker = Broker::new(NOW, settings.clone(), disk, 0);
    }

    /// Connects a client that completes all handshakes.
    pub(crate) fn connect(&mut self, target: Target, connect: Connect) -> ConnId {
        let conn = self.open(None, target);
        self.send(conn, Packet::Connect(Box::new(connect)));
        conn
    }

    /// Publishes a message as the broker itself, so that no ACL applies.
    pub(crate) fn publish(&mut self, site: usize, message: Message) {
        let mut outputs = Vec::new();
        self.sites[site].broker.publish_own(message, &mut outputs);
        self.apply(site, &mut outputs);
        self.settle();
    }

    /// Gives a packet to the other end of a connection.
    pub(crate) fn send(&mut self, from: ConnId, packet: Packet) {
        self.pass(from, packet);
        self.settle();
    }

    /// Acknowledges a held message, which never arrives.
    pub(crate) fn swallow(&mut self, from: ConnId, publish: &Publish) {
        self.acknowledge(from, publish);
        self.settle();
    }

    fn acknowledge(&mut self, from: ConnId, publish: &Publish) {
        let answer = if publish.qos == QoS::ExactlyOnce { Packet::PubRec } else { Packet::PubAck };
        if let Some(id) = publish.packet_id {
            self.pass(other_end(from), answer(id.into()));
        }
    }

    /// The site at this end of a wire; `None` if a client is there.
    fn site_of(&self, conn: ConnId) -> Option<usize> {
        let wire = self.wire(conn);
        if Self::direction(conn) == Direction::Out { wire.dialer } else { Some(wire.target.site) }
    }

    /// Adds a wire, and returns its dialling end.
    fn open(&mut self, dialer: Option<usize>, target: Target) -> ConnId {
        let conn = ConnId(2 * self.wires.len() as u64 + 1);
        self.wires.push(Wire { dialer, target, level: ProtocolLevel::V311 });
        self.inputs.push_back((target.site, Input::Accepted { conn }));
        self.inputs.push_back((target.site, Input::Port { conn, port: target.port }));
        if target.is_trusted {
            self.inputs.push_back((target.site, Input::PasswordChecked { conn, is_correct: true }));
        }
        other_end(conn)
    }

    fn close(&mut self, conn: ConnId, reason: String) {
        if let Some(site) = self.site_of(conn) {
            self.inputs.push_back((site, Input::Closed { conn, reason }));
        }
    }

    /// Queues a packet for the broker at the other end of a wire. If a client is there, this
    /// function plays it: it records messages, and completes their handshakes.
    fn pass(&mut self, from: ConnId, mut packet: Packet) {
        let conn = other_end(from);
        let level = &mut self.wires[wire_of(from)].level;
        match &packet {
            Packet::Connect(connect) => *level = connect.level,
            // Encoding and decoding removes the fields that the wire's MQTT version cannot carry.
            Packet::ConnAck(_) | Packet::Subscribe(_) => {
                let mut bytes = bytes::BytesMut::new();
                codec::write(&packet, *level, &mut bytes);
                packet = codec::decode(&bytes.freeze(), *level).unwrap_or(packet);
            }
            _ => {}
        }
        match (self.site_of(conn), packet) {
            (Some(site), packet) => self.inputs.push_back((site, Input::Packet { conn, packet })),
            (None, Packet::Publish(publish)) => {
                self.acknowledge(from, &publish);
                self.received.push((conn, publish));
            }
            (None, Packet::PubRec(ack)) => self.pass(conn, Packet::PubRel(ack.id.into())),
            (None, Packet::PubRel(ack)) => self.pass(conn, Packet::PubComp(ack.id.into())),
            (None, _) => {}
        }
    }

    /// Gives the brokers their inputs, until none is left.
    fn settle(&mut self) {
        let mut outputs = Vec::new();
        while let Some((site, input)) = self.inputs.pop_front() {
            self.sites[site].broker.handle(NOW, input, &mut outputs);
            self.apply(site, &mut outputs);
        }
    }

    /// Commits a broker's records to its disk, and carries out its outputs.
    fn apply(&mut self, site: usize, outputs: &mut Vec<Output>) {
        let Site { broker, disk, .. } = &mut self.sites[site];
        while let Some(commit) = broker.take_commit() {
            commit.records.iter().for_each(|record| disk.apply(record));
            broker.handle(NOW, Input::Committed { number: commit.number }, outputs);
        }
        for output in outputs.drain(..) {
            match output {
                Output::Send { conn, packet } => {
                    match (self.wire(conn).dialer, &mut self.held, packet) {
                        (Some(_), Some(held), Packet::Publish(publish)) => {
                            held.push_back((conn, publish));
                        }
                        (_, _, packet) => self.pass(conn, packet),
                    }
                }
                Output::Close { conn, reason } => self.close(other_end(conn), reason),
                Output::Dial { bridge, .. } if self.is_cut => {
                    self.inputs
                        .push_back((site, Input::DialFailed { bridge, reason: "cut".to_owned() }));
                }
                Output::Dial { bridge, .. } => {
                    let conn = self.open(Some(site), self.sites[site].targets[bridge.0]);
                    self.inputs.push_back((site, Input::Dialled { bridge, conn }));
                }
                Output::Event(event) => self.events.push((site, event)),
                Output::Pause { .. } | Output::Resume { .. } => {}
            }
        }
    }
}

fn wire_of(conn: ConnId) -> usize {
    usize::try_from(conn.0 / 2).expect("the index of a wire")
}

/// The other end of the same wire.
fn other_end(conn: ConnId) -> ConnId {
    ConnId(conn.0 ^ 1)
}
