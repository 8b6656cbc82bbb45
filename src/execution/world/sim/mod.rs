//! Runs brokers, bridges, clients, connections and disks in virtual time, in one thread. [`Sim`] is
//! the event loop, which tests also use directly. [`World`] runs a whole scenario on it.
//!
//! ```text
//! event queue (time, order) --> SimEvent --> a broker or a client --> outputs --> event queue
//! ```
//!
//! The same inputs give the same run, byte for byte. Time jumps to the next event. A disk keeps
//! only what was committed, so a power failure is simulated by dropping the broker.
//!
//! ```
//! use std::time::Duration;
//! use twinboard_messaging::broker::Settings;
//! use twinboard_execution::world::sim::{PacketFault, Sim, client::Client};
//! use twinboard_messaging::mqtt::{Message, QoS, Topic};
//!
//! let mut sim = Sim::new();
//! let broker = sim.add_broker(1883, Settings { persistence: true, ..Settings::default() });
//! let reader = Client::new(broker, "reader", false).with_subscription("news", QoS::ExactlyOnce);
//! let reader = sim.add_client(reader);
//! let writer = sim.add_client(Client::new(broker, "writer", false));
//! sim.run_for(Duration::from_secs(1));
//!
//! // The broker loses its power when the next packet arrives: the PUBLISH.
//! sim.fault_at(sim.crossed() + 1, PacketFault::PowerOff(broker));
//! let news = Topic::parse("news").expect("a topic");
//! sim.client(writer).publish(Message::new(news, "hello", QoS::ExactlyOnce, false));
//! sim.send_pending(writer);
//! sim.run_for(Duration::from_secs(10));
//! assert_eq!(sim.client(reader).payloads("news"), ["hello"]);
//! ```

mod backend;
mod balancer;
mod choices;
pub mod client;
#[cfg(all(test, feature = "live"))]
mod client_agreement_tests;
mod clients;
#[cfg(test)]
mod cluster_tests;
mod connections;
pub mod disk;
mod latency;
mod nodes;
mod programs;
mod raw_clients;
mod reconnect;
#[cfg(test)]
mod standby_tests;
#[cfg(test)]
pub(crate) mod storm_tests;
#[cfg(test)]
mod tests;
mod view;
mod watch;
mod wiring;
pub mod witness;
mod world;

pub use connections::{ConnectionEnd, PacketFault};
pub use raw_clients::RawClientNumber;
pub use world::World;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use twinboard_configuration::system::name::HostName;
use twinboard_messaging::broker::{Address, BridgeNumber, Broker, Input, Settings, Status};
use twinboard_messaging::cable::Direction;
use twinboard_messaging::mqtt::Packet;
use twinboard_messaging::program::Program;
use twinboard_messaging::program::session::Session;
use twinboard_messaging::standby::Replica;

use client::Client;
use connections::SimConnections;
use disk::Disk;
use latency::LatencyModel;
use nodes::{Directory, NodeState};
use raw_clients::RawClient;

/// The number of a broker or balancer in a [`Sim`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct NodeNumber(pub usize);

/// The number of a client in a [`Sim`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ClientNumber(pub usize);

/// A simulation. Brokers, clients and connections are known by their numbers.
#[derive(Clone, Default)]
pub struct Sim {
    now: Duration,
    latency_model: LatencyModel,
    /// Counts the scheduled events. Those that are due at the same time happen in this order.
    order: u64,
    event_queue: BTreeMap<(Duration, u64), SimEvent>,
    nodes: Vec<NodeState>,
    /// Shared with copies, until one of them gets another system.
    directory: Arc<Directory>,
    clients: Vec<Client>,
    /// Each program by its client.
    programs: BTreeMap<ClientNumber, Box<dyn Program>>,
    /// The programs that get no `Input::Time` for now.
    held_timers: BTreeSet<ClientNumber>,
    /// The counters that do not dial yet, each with its [tallies](super::tallies) and the end of its wait.
    waiting_counters: BTreeMap<ClientNumber, (Vec<ClientNumber>, Duration)>,
    /// Events that wait until a client is thawed.
    frozen: BTreeMap<ClientNumber, Vec<SimEvent>>,
    /// When the next timer of each program is due.
    alarms: BTreeMap<ClientNumber, Duration>,
    raw_clients: BTreeMap<RawClientNumber, RawClient>,
    next_raw_client: u64,
    connections: SimConnections,
    /// Packets that have reached a cable.
    crossed: u64,
    /// The faults that single packets will meet, by the value of `crossed` at their arrival.
    faults: BTreeMap<u64, PacketFault>,
    /// The trace, if it is recorded.
    record: Option<watch::Recorded>,
    /// What a test has asked to see: none until it calls `World::take_sightings`.
    sightings: Option<Vec<witness::Sighting>>,
    /// The number of events since the time last advanced. The judge finds endless loops by it.
    events_at_once: u32,
}

/// Something that is due at a virtual time. `start` numbers the starts of a node, so that an event
/// from before a restart is ignored.
#[derive(Debug, Clone)]
enum SimEvent {
    /// A packet reaches the cable of its connection, where faults act on it.
    Arrive {
        connection: u64,
        to: ConnectionEnd,
        bytes: BytesMut,
    },
    /// The close of a connection reaches its cable.
    Close {
        connection: u64,
        to: ConnectionEnd,
    },
    /// A packet that a cable has delayed may go on.
    QueueDue {
        connection: u64,
        direction: Direction,
    },
    /// A broker's disk has finished a write.
    Committed {
        node: NodeNumber,
        start: u64,
    },
    /// A broker's timer.
    Wake {
        node: NodeNumber,
        start: u64,
    },
    /// This end can read again.
    Read {
        connection: u64,
        to: ConnectionEnd,
    },
    /// A bridge's attempt to connect reaches its address.
    Dialled {
        node: NodeNumber,
        start: u64,
        bridge: BridgeNumber,
        address: Address,
    },
    ClientDials(ClientNumber),
    /// This event and `ClientIsCutOff` are never scheduled. They only wait for a frozen client.
    ClientGets(ClientNumber, Packet),
    ClientIsCutOff(ClientNumber),
    /// The keep alive is due. Ignored if the client has dialled again.
    Ping {
        client: ClientNumber,
        dials: u64,
    },
    /// The wait for an answer may be too long. Ignored if the client has dialled again.
    Unanswered {
        client: ClientNumber,
        dials: u64,
    },
    /// A program's timer.
    Alarm(ClientNumber),
    PowerOn(NodeNumber),
    /// Does nothing here. A [`World`] looks at its own timer after each event.
    WakeWorld,
    /// A balancer checks its brokers.
    CheckTargets {
        node: NodeNumber,
        start: u64,
    },
}

impl Sim {
    /// An empty simulation with fixed latencies.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a broker that listens on `port`, and starts it.
    pub fn add_broker(&mut self, port: u16, settings: Settings) -> NodeNumber {
        let name = HostName::new(&format!("board{}", self.nodes.len() + 1));
        let number = self.set_node(name, &[port], settings);
        self.power_on(number);
        number
    }

    /// Adds a client. It dials at once, and again after each disconnect.
    pub fn add_client(&mut self, client: Client) -> ClientNumber {
        let number = ClientNumber(self.clients.len());
        self.clients.push(client);
        self.dial_soon(number);
        number
    }

    /// A client, to read or to give it work. Call [`Sim::send_pending`] afterwards.
    pub fn client(&mut self, number: ClientNumber) -> &mut Session {
        &mut self.clients[number.0].session
    }

    /// Sends what a client has to send.
    pub fn send_pending(&mut self, number: ClientNumber) {
        let packets = self.clients[number.0].session.send_pending();
        self.send_from_client(number, packets);
    }

    /// How many packets have reached a cable.
    pub fn crossed(&self) -> u64 {
        self.crossed
    }

    /// The virtual time.
    pub fn now(&self) -> Duration {
        self.now
    }

    /// A broker, while it has power and serves clients.
    pub fn broker(&self, node: NodeNumber) -> Option<&Broker> {
        self.nodes[node.0].broker.as_ref()?.broker()
    }

    /// The status of a broker or a standby, while it has power.
    pub fn status(&self, node: NodeNumber) -> Option<Status> {
        self.nodes[node.0].broker.as_ref().map(Replica::status)
    }

    /// A broker's disk.
    pub fn disk(&self, node: NodeNumber) -> &Disk {
        &self.nodes[node.0].disk
    }

    /// Processes all events that are due within `time` from now.
    pub fn run_for(&mut self, time: Duration) {
        let until = self.now + time;
        while self.step_until(until) {}
    }

    /// The time of the next event.
    fn next_at(&self) -> Option<Duration> {
        self.event_queue.first_key_value().map(|((at, _), _)| *at)
    }

    /// Processes the next event if it is due by `until`. If none is, the clock advances to `until`.
    fn step_until(&mut self, until: Duration) -> bool {
        match self.event_queue.first_entry() {
            Some(entry) if entry.key().0 <= until => {
                let ((at, _), event) = entry.remove_entry();
                self.witness_event(at, &event);
                self.now = at;
                self.process(event);
                true
            }
            _ => {
                self.now = self.now.max(until);
                false
            }
        }
    }

    fn process(&mut self, event: SimEvent) {
        match event {
            SimEvent::Arrive { connection, to, bytes } => self.arrive(connection, to, bytes),
            SimEvent::Close { connection, to } => self.close_arrived(connection, to),
            SimEvent::QueueDue { connection, direction } => self.run_queue(connection, direction),
            SimEvent::Committed { node, start } => self.committed(node, start),
            SimEvent::Wake { node, start } => {
                if self.nodes[node.0].still_runs(start) {
                    // An event whose timer was moved must not clear it: each would set a further one.
                    self.nodes[node.0].wake.take_if(|at| *at <= self.now);
                    self.input(node, Input::DeadlineReached);
                }
            }
            SimEvent::Read { connection, to } => self.read(connection, to),
            SimEvent::Dialled { node, start, bridge, address } => {
                if self.nodes[node.0].still_runs(start) {
                    self.dial(node, bridge, &address);
                }
            }
            SimEvent::ClientDials(client) => self.client_dials(client),
            SimEvent::ClientGets(client, packet) => self.hand_to_client(client, packet),
            SimEvent::ClientIsCutOff(client) => self.client_is_cut_off(client),
            SimEvent::Ping { client, dials } => self.ping(client, dials),
            SimEvent::Unanswered { client, dials } => self.unanswered(client, dials),
            SimEvent::Alarm(program) => self.alarm(program),
            SimEvent::WakeWorld => {}
            SimEvent::PowerOn(node) => self.power_on(node),
            SimEvent::CheckTargets { node, start } => {
                if self.nodes[node.0].still_runs(start) {
                    self.check_targets(node, start);
                }
            }
        }
    }

    fn schedule(&mut self, after: Duration, event: SimEvent) {
        self.order += 1;
        self.event_queue.insert((self.now + after, self.order), event);
    }
}
