//! The description of a system that a world can run, and the commands that it takes.
//!
//! ```text
//! scenario.toml, *.conf ---> System: hosts, each with nodes, each with a role
//! windows, scripts ---> Command ---> a world that runs the system
//! ```
//!
//! A *host* is one simulated machine. Users and `scenario.toml` call it a *board*. A *node* is a
//! broker, a program or a balancer on a host, and can be started and stopped by itself.

mod addresses;
mod build;
pub mod command;
pub mod consent;
mod console;
pub mod name;
#[cfg(feature = "live")]
mod one_program;
#[cfg(feature = "live")]
mod reach;
mod relays;
mod remote;
mod rumqttd;
pub mod run_control;
mod secrets;
pub mod sensor_keys;
mod switches;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use crate::conf::reach::ListenerReach;
use crate::conf::scenario::{BreachKind, Expectation, ExploreLimits, Step};
use crate::conf::secrets::Secrets;
use crate::conf::{ConfText, Engine, Mistake};
use crate::finding::Finding;

use addresses::Addresses;
pub use build::{all_listen_addresses, listen_address};
pub use command::{Action, Command, DiskFault};
pub use name::{BridgeName, CableName, HostName, NodeName};
use twinboard_messaging::broker::acl::Acl;
use twinboard_messaging::broker::transport::Protocol;
use twinboard_messaging::broker::{Address, BridgeSettings, Settings, Transport};
use twinboard_messaging::program::{self, Link, SensorName, Setup};

/// A system to run: hosts, the nodes on them, and a script.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct System {
    /// The scenario's short name, which names its state's folder.
    pub name: String,
    /// The title, for people.
    pub title: String,
    /// What it is and what it shows, in a few sentences.
    pub description: String,
    /// How often a message may come back to a broker before the bridge that brings it is cut. Without it, there is
    /// a default, and a loop ends the script.
    pub fuse: Option<u32>,
    /// Whether each program has a window of its own from the start.
    pub windows: bool,
    /// Limits for the explorer, which runs the system with random schedules of faults.
    pub explore_limits: ExploreLimits,
    /// The hosts, in the order of the scenario.
    pub hosts: Vec<Host>,
    /// The script.
    pub steps: Vec<Step>,
    /// What must hold after the script.
    pub expectations: Vec<Expectation>,
    /// The kinds of violations, such as a lost message, that the scenario shows on purpose.
    pub breaches: Vec<BreachKind>,
    /// What the linter found in the scenario's files.
    pub findings: Arc<[Finding]>,
    /// See [`Folder::secrets_of_originals`](crate::files::folder::Folder::secrets_of_originals).
    pub secrets_of_originals: Arc<Secrets>,
}

/// The nodes of a host share its power and its disk.
#[derive(Debug, Clone, PartialEq)]
pub struct Host {
    /// The name, which names a folder for its state, too.
    pub name: HostName,
    /// The title, for people: "Board 1".
    pub title: String,
    /// Whether it has no power at the start.
    pub spare: bool,
    /// The nodes, in the order in which they start: the broker is first.
    pub nodes: Vec<Node>,
}

/// Something that runs on a host.
#[derive(Debug, Clone, PartialEq)]
pub struct Node {
    /// The name, unique in the system. A broker has its host's name.
    pub name: NodeName,
    /// What it does.
    pub role: Role,
}

/// What a node does.
#[derive(Debug, Clone, PartialEq)]
pub enum Role {
    /// An MQTT broker.
    Broker(Box<Broker>),
    /// A client of a broker.
    Program(Program),
    /// Forwards TCP connections.
    Balancer(Balancer),
}

/// A broker to run.
#[derive(Debug, Clone, PartialEq)]
pub struct Broker {
    /// Where it listens.
    pub listen: Vec<SocketAddr>,
    /// How clients outside of the lab reach each of these addresses. Missing ones are plain TCP, and
    /// so are all in simulated time.
    pub transports: Vec<Transport>,
    /// The listeners with `protocol text`, by their indexes.
    pub text_listeners: BTreeSet<usize>,
    /// Whether their clients can connect while the broker is a standby.
    pub holds_text_clients: bool,
    /// Who can reach each listener of the user's real file.
    pub reach: Vec<ListenerReach>,
    /// The authority of its certificate, if it runs outside the lab and has TLS.
    pub cafile: Option<PathBuf>,
    /// Whether rumqttd runs as it is, even with `persistence true`.
    pub is_without_journal: bool,
    /// The settings from its conf file.
    pub settings: Settings,
    /// Which broker it is.
    pub engine: Engine,
    /// The conf file, as it was written.
    pub conf: ConfText,
    /// What the engine does less well than the conf asks.
    pub warnings: Vec<String>,
    /// The lines with which it must not open real ports. It runs in simulated time all the same.
    pub start_refusals: Vec<Mistake>,
    /// The bridges, in the order of the settings.
    pub bridges: Vec<Bridge>,
}

/// A bridge to run.
#[derive(Debug, Clone, PartialEq)]
pub struct Bridge {
    /// The `connection` name.
    pub name: BridgeName,
    /// The broker at its remote end, where the system has it.
    pub remote: Option<NodeName>,
}

/// A program to run.
#[derive(Debug, Clone, PartialEq)]
pub struct Program {
    /// What it does.
    pub setup: Setup,
    /// The broker that it connects to.
    pub target: Target,
    /// The broker that it tries when the first one does not answer.
    pub second_target: Option<Target>,
    /// For each of the two targets, the index of the listener that its address names.
    pub listeners: [u16; 2],
    /// Whether it does not run until it is started.
    pub spare: bool,
    pub link: Link,
}

impl Program {
    /// The brokers that it may connect to.
    pub fn targets(&self) -> impl Iterator<Item = &Target> {
        std::iter::once(&self.target).chain(&self.second_target)
    }

    /// Its targets, each with its listener.
    pub fn destinations(&self) -> impl Iterator<Item = Destination> {
        let targets = self.targets().cloned().zip(self.listeners);
        targets.map(|(target, listener)| Destination { target, listener: listener.into() })
    }

    /// As [`System::new_program`]. `target` is the node to which it connects.
    pub fn start(&self, target: Option<&Node>, seed: u64) -> Box<dyn program::Program> {
        let bridge = target.and_then(Node::as_broker).and_then(Broker::notifying_bridge);
        self.setup.start(seed, bridge.map(|(_, bridge)| bridge.notification_topic()))
    }
}

/// A balancer to run. It forwards each connection to a healthy broker.
#[derive(Debug, Clone, PartialEq)]
pub struct Balancer {
    /// Where it listens.
    pub listen: SocketAddr,
    /// Where it answers HTTP.
    pub http: Option<SocketAddr>,
    /// Whether clients go to the brokers in turn, and not to the first one that is well.
    pub round_robin: bool,
    /// How often it checks each broker.
    pub check_every: Duration,
    /// The brokers, in the order in which it tries them, and its cables to them.
    pub targets: Vec<(NodeName, CableName)>,
}

/// Where a program connects.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Target {
    /// A broker or balancer of the system.
    Node(NodeName),
    /// A broker that is not part of the system.
    Outside(Address),
}

/// A [`Target`], and which of its listeners a client connects to. Each listener can have its own
/// logins, ACL and limits.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Destination {
    pub target: Target,
    /// The index in [`Broker::listen`]; 0 for any other target.
    pub listener: usize,
}

/// The place of a node in a [`System`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct NodeIndex {
    /// The index of its host.
    pub host: usize,
    /// Its index among the host's nodes.
    pub node: usize,
}

impl System {
    /// The places of all nodes, host by host.
    pub fn indexes(&self) -> impl Iterator<Item = NodeIndex> + use<> {
        let sizes: Vec<_> = self.hosts.iter().map(|host| host.nodes.len()).collect();
        let of_host = |(host, size)| (0..size).map(move |node| NodeIndex { host, node });
        sizes.into_iter().enumerate().flat_map(of_host)
    }

    /// The node at a place.
    #[must_use]
    pub fn node(&self, index: NodeIndex) -> &Node {
        &self.hosts[index.host].nodes[index.node]
    }

    /// All brokers, with their hosts and places.
    pub fn brokers(&self) -> impl Iterator<Item = (NodeIndex, &Host, &Broker)> {
        self.indexes().filter_map(|index| match &self.node(index).role {
            Role::Broker(broker) => Some((index, &self.hosts[index.host], &**broker)),
            Role::Program(_) | Role::Balancer(_) => None,
        })
    }

    /// The user name and the password of a bridge or a program that the broker of this host accepts, if it does not
    /// accept clients without a password.
    #[must_use]
    pub fn known_login(&self, host: &HostName) -> Option<(&str, &str)> {
        let broker = self.hosts.iter().find(|other| other.name == *host)?.broker()?;
        let access = &broker.settings.access.common;
        if access.allow_anonymous {
            return None;
        }
        let users = access.users.as_ref()?;
        let bridges = self.brokers().flat_map(|(.., broker)| &broker.settings.bridges);
        let links = self.programs().map(|(.., program)| &program.link);
        let logins = bridges.filter_map(|bridge| {
            Some((bridge.remote_username.as_deref()?, bridge.remote_password.as_deref()?))
        });
        logins
            .chain(links.filter_map(|link| link.username.as_deref().zip(link.password.as_deref())))
            .find(|(user, password)| {
                users.get(*user).is_some_and(|hash| hash.is_of(password.as_bytes()))
            })
    }

    /// All programs, with their places and names.
    pub fn programs(&self) -> impl Iterator<Item = (NodeIndex, &NodeName, &Program)> {
        self.indexes().filter_map(|index| {
            let node = self.node(index);
            match &node.role {
                Role::Program(program) => Some((index, &node.name, program)),
                Role::Broker(_) | Role::Balancer(_) => None,
            }
        })
    }

    /// The standbys, each with its primary.
    #[must_use]
    pub fn standbys(&self) -> Vec<(HostName, HostName)> {
        let addresses = Addresses::of(&self.hosts);
        let standbys = self.brokers().filter_map(|(_, host, broker)| {
            let options = broker.settings.standby.as_ref().filter(|options| options.is_standby)?;
            let primary = self.node(addresses.broker(&options.other)?);
            Some((host.name.clone(), HostName::new(primary.name.as_str())))
        });
        standbys.collect()
    }

    /// The same system without the spare hosts and programs, and without the bridges to them.
    #[must_use]
    pub fn without_spares(&self) -> Self {
        let mut system = self.clone();
        system.hosts.retain(|host| !host.spare);
        for host in &mut system.hosts {
            host.nodes.retain(|node| !node.is_spare());
        }
        let brokers: BTreeSet<_> =
            system.brokers().map(|(.., host, _)| host.name.as_str().to_owned()).collect();
        for node in system.hosts.iter_mut().flat_map(|host| &mut host.nodes) {
            let Role::Broker(broker) = &mut node.role else { continue };
            broker.bridges.retain(|bridge| {
                let remote = bridge.remote.as_ref();
                remote.is_none_or(|remote| brokers.contains(remote.as_str()))
            });
        }
        system
    }

    /// The same system without the clients of the console.
    #[must_use]
    pub fn without_console(&self) -> Self {
        let mut system = self.clone();
        system.hosts.iter_mut().for_each(|host| host.nodes.retain(|node| !node.is_of_console()));
        system
    }

    /// The same system with those console clients of `old` that `stays` accepts, if it has their brokers.
    #[must_use]
    pub fn with_console_of(mut self, old: &Self, stays: impl Fn(NodeIndex) -> bool) -> Self {
        for (index, name, program) in old.programs() {
            if !old.node(index).is_of_console() {
                continue;
            }
            let Target::Node(target) = &program.target else { continue };
            if let Ok(target) = self.node_index(target)
                && stays(index)
                && self.find(name).is_none()
            {
                self.hosts[target.host].nodes.push(old.node(index).clone());
            }
        }
        self
    }

    /// The user's own programs, each with its program and arguments.
    pub fn commands(&self) -> impl Iterator<Item = (&NodeName, &[String])> {
        self.programs()
            .filter_map(|(_, name, program)| Some((name, &*program.setup.command()?.words)))
    }

    /// Says that the user's own programs do not run in simulated time; none if it has none.
    pub fn left_out(&self) -> Option<String> {
        program::command::left_out(self.commands().map(|(name, _)| name.as_str()))
    }

    /// Whether this node does not run until it is started, or until its board gets power.
    pub fn is_spare(&self, name: &NodeName) -> bool {
        self.node_index(name)
            .is_ok_and(|index| self.hosts[index.host].spare || self.node(index).is_spare())
    }

    /// Brokers that are one for their clients, each with the one that it counts as: a standby and
    /// its primary, and nats-servers in a cluster.
    #[must_use]
    pub fn same_brokers(&self) -> Vec<(HostName, HostName)> {
        let in_cluster =
            |broker: &Broker| broker.engine == Engine::Nats && broker.settings.cluster.is_some();
        let mut nodes =
            self.brokers().filter(|(.., broker)| in_cluster(broker)).map(|(_, host, _)| &host.name);
        let first = nodes.next();
        let nodes = nodes.filter_map(|node| Some((node.clone(), first?.clone())));
        self.standbys().into_iter().chain(nodes).collect()
    }

    /// The ACLs at the first listeners of brokers that do not report what they refuse.
    pub fn access_lists(&self) -> Vec<(HostName, Acl)> {
        let brokers = self.brokers().filter(|(.., broker)| broker.engine != Engine::Native);
        let lists = brokers.filter_map(|(_, host, broker)| {
            Some((host.name.clone(), broker.settings.access.common.acl.clone()?))
        });
        lists.collect()
    }

    /// All programs that connect to a node, or to a balancer that may forward them there.
    #[must_use]
    pub fn programs_of(&self, node: &NodeName) -> Vec<NodeIndex> {
        self.programs_by_target().remove(node).unwrap_or_default()
    }

    /// [`Self::programs_of`] for all nodes.
    pub fn programs_by_target(&self) -> BTreeMap<NodeName, Vec<NodeIndex>> {
        let mut behind = BTreeMap::new();
        for node in self.hosts.iter().flat_map(|host| &host.nodes) {
            if let Role::Balancer(balancer) = &node.role {
                behind.insert(&node.name, &balancer.targets);
            }
        }
        let mut programs: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (index, _, program) in self.programs() {
            let mut reached = BTreeSet::new();
            for target in program.targets() {
                let Target::Node(target) = target else { continue };
                reached.insert(target);
                reached.extend(behind.get(target).copied().into_iter().flatten().map(|(to, _)| to));
            }
            for node in reached {
                programs.entry(node.clone()).or_default().push(index);
            }
        }
        programs
    }

    /// Whether the window of a program has a button for this sensor.
    #[must_use]
    pub fn has_button(&self, program: &NodeName, sensor: &SensorName) -> bool {
        match self.find(program).map(|node| &node.role) {
            Some(Role::Program(program)) => {
                program.setup.facts.buttons().any(|button| button == sensor)
            }
            Some(Role::Broker(_) | Role::Balancer(_)) | None => false,
        }
    }

    /// The node of that name.
    #[must_use]
    pub fn find(&self, name: &NodeName) -> Option<&Node> {
        self.hosts.iter().flat_map(|host| &host.nodes).find(|node| node.name == *name)
    }

    /// Whether the system has this node with the same role and settings. The native engine does not
    /// read the text of the conf, so a changed comment there makes no difference.
    #[must_use]
    pub fn has_same(&self, node: &Node) -> bool {
        let Some(known) = self.find(&node.name) else { return false };
        match (&known.role, &node.role) {
            (Role::Broker(known), Role::Broker(broker)) if known.engine == Engine::Native => {
                let (conf, reach) = (known.conf.clone(), known.reach.clone());
                **known == Broker { reach, conf, ..Broker::clone(broker) }
            }
            _ => known == node,
        }
    }

    /// Replaces each rumqttd that has a journal by Twinboard's own broker, which can be simulated and
    /// keeps the same through a restart.
    #[must_use]
    pub fn with_simulated_journals(mut self) -> Self {
        for node in self.hosts.iter_mut().flat_map(|host| &mut host.nodes) {
            if let Role::Broker(broker) = &mut node.role
                && broker.has_journal()
            {
                broker.engine = Engine::Native;
                broker.settings.limits.queue_qos0_messages = true;
            }
        }
        self
    }

    /// Lets each rumqttd run as it is, to show or measure what it does by itself.
    #[must_use]
    pub fn without_journals(mut self) -> Self {
        for node in self.hosts.iter_mut().flat_map(|host| &mut host.nodes) {
            if let Role::Broker(broker) = &mut node.role {
                broker.is_without_journal = true;
            }
        }
        self
    }

    /// The place of a host.
    ///
    /// # Errors
    /// In words, where there is none of that name.
    pub fn host_index(&self, name: &HostName) -> Result<usize, String> {
        let found = self.hosts.iter().position(|host| host.name == *name);
        found.ok_or_else(|| format!("there is no board {name}"))
    }

    /// The place of a node.
    ///
    /// # Errors
    /// In words, where there is none of that name.
    pub fn node_index(&self, name: &NodeName) -> Result<NodeIndex, String> {
        let found = self.indexes().find(|index| self.node(*index).name == *name);
        found.ok_or_else(|| format!("there is no program, broker or balancer {name}"))
    }

    /// The place of a bridge: that of its broker, and its own among the broker's bridges.
    ///
    /// # Errors
    /// In words, where there is none of that name.
    pub fn bridge_index(&self, name: &BridgeName) -> Result<(NodeIndex, usize), String> {
        let found = self.brokers().find_map(|(index, _, broker)| {
            Some((index, broker.bridges.iter().position(|bridge| bridge.name == *name)?))
        });
        found.ok_or_else(|| format!("there is no bridge {name}"))
    }

    /// The bridge in the other direction, if this one is between two peers.
    #[must_use]
    pub fn opposite_bridge(&self, name: &BridgeName) -> Option<&BridgeName> {
        let mut peers = Vec::new();
        for (_, host, broker) in self.brokers() {
            for (bridge, settings) in broker.bridges.iter().zip(&broker.settings.bridges) {
                if settings.peer
                    && let Some(remote) = &bridge.remote
                {
                    peers.push((host.name.as_str(), remote.as_str(), &bridge.name));
                }
            }
        }
        let (from, to, _) = peers.iter().find(|(.., bridge)| *bridge == name)?;
        let (.., opposite) =
            peers.iter().find(|(local, remote, _)| (local, remote) == (to, from))?;
        Some(opposite)
    }

    /// The broker of the system that listens at an address, or what is outside.
    #[must_use]
    pub fn broker_at(&self, address: &Address) -> Target {
        match Addresses::of(&self.hosts).broker(address) {
            Some(index) => Target::Node(self.node(index).name.clone()),
            None => Target::Outside(address.clone()),
        }
    }

    /// Where a bridge or a standby with this address connects.
    pub fn destination(&self, address: &Address) -> Destination {
        let listener = Addresses::of(&self.hosts).listener_index(&self.hosts, address).into();
        Destination { target: self.broker_at(address), listener }
    }

    /// A new process of a program, which knows nothing yet. `seed` differs from process to process.
    #[must_use]
    pub fn new_program(&self, program: &Program, seed: u64) -> Box<dyn program::Program> {
        let target = match &program.target {
            Target::Node(name) => self.find(name),
            Target::Outside(_) => None,
        };
        program.start(target, seed)
    }
}

impl Broker {
    /// Whether it is mosquitto, or Twinboard's broker that behaves like it, as in a simulation.
    pub fn acts_as_mosquitto(&self) -> bool {
        self.engine == Engine::Mosquitto
            || self.engine == Engine::Native && self.settings.limits.like_mosquitto
    }

    /// Whether it keeps its state in the data folder.
    pub fn uses_disk(&self) -> bool {
        match self.engine {
            Engine::Native | Engine::Mosquitto => self.settings.persistence,
            Engine::Nats => true,
            Engine::Rumqttd => self.has_journal(),
            Engine::Remote(_) => false,
        }
    }

    /// Whether it is a rumqttd whose state Twinboard saves.
    pub fn has_journal(&self) -> bool {
        self.engine == Engine::Rumqttd && self.settings.persistence && !self.is_without_journal
    }

    /// Whether it is a rumqttd without a journal, which forgets the handshakes of each connection.
    pub fn is_plain_rumqttd(&self) -> bool {
        self.engine == Engine::Rumqttd && !self.has_journal()
    }

    /// Its warnings without the lines of the config file that they quote.
    pub fn short_warnings(&self) -> impl Iterator<Item = &str> {
        self.warnings.iter().filter_map(|warning| warning.lines().next())
    }

    /// The bridge whose state its programs follow, with its index.
    pub fn notifying_bridge(&self) -> Option<(usize, &BridgeSettings)> {
        self.settings.bridges.iter().enumerate().find(|(_, bridge)| bridge.notifications)
    }

    /// Whether it has a listener at an address of this machine.
    #[must_use]
    pub fn listens_at(&self, address: &Address) -> bool {
        address.is_loopback() && self.listen.iter().any(|listen| listen.port() == address.port)
    }

    /// The index of its listener with this port in the config file; 0 if there is none.
    pub fn listener_at(&self, port: u16) -> u16 {
        let mut listeners = (0..=u16::MAX).zip(&self.listen);
        listeners.find(|(_, listen)| listen.port() == port).map_or(0, |(index, _)| index)
    }

    /// The port by which its settings know the listener with this index, for a program or a bridge
    /// of the lab. The first listener has none: its rules are the common ones, and the lab's clients
    /// see its topics without a mount point.
    pub fn port_of_rules(&self, listener: usize) -> Option<u16> {
        if listener == 0 { None } else { self.listen.get(listener).map(SocketAddr::port) }
    }

    /// The port of the listener with this index, if its ACL differs from that of the first one.
    pub fn port_with_own_acl(&self, listener: usize) -> Option<u16> {
        self.port_of_rules(listener).filter(|port| self.settings.access.has_own_acl(*port))
    }

    /// Whether its listener at this port is for HTTP.
    #[must_use]
    pub fn is_http(&self, port: u16) -> bool {
        let mut listeners = self.listen.iter().zip(&self.transports);
        listeners.any(|(listen, transport)| {
            listen.port() == port && transport.protocol == Protocol::Http
        })
    }

    /// Whether its listener at this port is for lines of text.
    pub(crate) fn is_text(&self, port: u16) -> bool {
        let mut text = self.text_listeners.iter();
        text.any(|index| self.listen.get(*index).is_some_and(|listen| listen.port() == port))
    }
}

impl Host {
    /// The broker, if the host has one.
    #[must_use]
    pub fn broker(&self) -> Option<&Broker> {
        self.nodes.iter().find_map(Node::as_broker)
    }
}

impl Node {
    pub fn as_broker(&self) -> Option<&Broker> {
        match &self.role {
            Role::Broker(broker) => Some(broker),
            Role::Program(_) | Role::Balancer(_) => None,
        }
    }

    pub(crate) fn is_of_console(&self) -> bool {
        matches!(&self.role, Role::Program(program) if program.setup.line().is_some())
    }

    /// Whether it is a program that does not run until it is started.
    pub fn is_spare(&self) -> bool {
        matches!(&self.role, Role::Program(program) if program.spare)
    }
}

impl ConfText {
    /// The name of the file, without its folder.
    pub fn file_name(&self) -> &str {
        self.file.rsplit(['/', '\\']).next().unwrap_or_default()
    }
}
