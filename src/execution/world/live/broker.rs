//! Starts, freezes and ends a broker in the live world. The native engine runs in this process, and
//! mosquitto, rumqttd and nats-server as child processes. Nothing is run for an external broker.
//!
//! The ports of the config file belong to a cable in front of the broker, and each bridge connects
//! through a cable, too. So every engine can be traced and disturbed in the same way.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener};
use std::sync::Arc;

use tokio::runtime::Handle;
use twinboard_configuration::conf::{ConfError, Engine, relay};
use twinboard_configuration::system::HostName;
use twinboard_configuration::system::{Broker, Host, System};
use twinboard_messaging::broker::StateChange;
use twinboard_messaging::broker::durable::Digest;
use twinboard_messaging::broker::inventory::Inventory;
use twinboard_messaging::broker::status::TopicTable;
use twinboard_messaging::broker::transport::{Authorities, BridgeTls, TlsVersion};
use twinboard_messaging::broker::{
    AccessRules, Address, BridgeNumber, BridgeSettings, Settings, Status, StoredState,
};
use twinboard_messaging::net::{
    self, BrokerHandle, Disk, StartOptions, Target, TextHold, Translator,
};
use twinboard_messaging::standby::LINK;
use twinboard_messaging::store::Store;

use super::WorldContext;
use super::cables::{DialledCable, Entrance, FrontCable, ObserverFactory};
use super::ends::ENDED_BY_BUG;
use super::ports::{PortChoice, PublicPorts};
use super::private_port;
use super::rumqttd_relay::{LocalBroker, Relays, list_as_bridges};
use crate::engine::rumqttd::journal::{JournalEvent, JournalHandle, SavedState};
use crate::engine::{
    EngineError, Process, ProcessEvent, ProcessEventHandler, RunningBroker, free_ports, mosquitto,
    nats, rumqttd,
};
use crate::trace::Endpoint;
use crate::trace::fact::Fact;
use crate::world::live::reports::WorldReport;
use crate::world::snapshot::{BrokerCounts, RunState};

/// A broker with its ports and cables, which outlast its restarts.
pub(crate) struct BrokerNode {
    /// `None` while it does not run.
    pub running: Option<RunningBroker>,
    /// Set while it runs, if it is a rumqttd with a journal.
    pub journal: Option<JournalHandle>,
    pub run: RunState,
    /// How much it holds, or held when it last ran.
    pub counts: BrokerCounts,
    /// What the packets since its start show, if it reports no status.
    pub observed_topics: TopicTable,
    /// The cable at its public ports.
    pub front: FrontCable,
    /// The cables of its bridges, in the order of the settings.
    pub bridges: Vec<DialledCable>,
    /// The pairs of clients that run its bridges from or to a rumqttd.
    pub(super) relays: Relays,
    /// The cable between a primary and its standby, if this broker is one of the two. Both use the
    /// same cable.
    pub link: Option<DialledCable>,
    /// Whether its config file makes it the standby of that pair.
    pub is_standby: bool,
    /// The broker has the same name.
    host: HostName,
    pub ports: PublicPorts,
    /// A test may watch its ports while it does not run.
    pub closed_ports: Option<net::ClosedPorts>,
    /// Where the cables of programs and bridges connect to each listener; empty while it does not run.
    targets: Vec<Target>,
    /// Translates lines of text to MQTT, for the cables of the user's programs. Each start has its
    /// own.
    pub text: Arc<Translator>,
    /// Holds the lines of text clients while the broker is a standby. Each start has its own.
    pub text_hold: Option<Arc<TextHold>>,
    observers: ObserverFactory,
    /// Runs the broker and its cables.
    thread: Handle,
}

impl BrokerNode {
    /// A broker that does not run yet.
    ///
    /// # Errors
    /// If there is no free port.
    pub(crate) fn new(
        system: &System,
        host: HostName,
        broker: &Broker,
        ports: PortChoice,
        observers: ObserverFactory,
        thread: Handle,
    ) -> io::Result<Self> {
        let dialer = || Endpoint::Board(host.clone());
        let bridges = broker.settings.bridges.iter().map(|bridge| {
            let targets = bridge.addresses.iter().map(|address| system.destination(address));
            // Mosquitto does TLS itself.
            let tls = if broker.engine == Engine::Native { bridge.tls.clone() } else { None };
            DialledCable::new(system, &bridge.name, dialer(), targets.collect(), tls, &observers)
        });
        let bridges = bridges.collect::<io::Result<_>>()?;
        let link = broker.settings.standby.as_ref().map(|standby| {
            let target = system.destination(&standby.other);
            DialledCable::new(system, &standby.cable, dialer(), vec![target], None, &observers)
        });
        Ok(Self {
            running: None,
            journal: None,
            run: RunState::Stopped,
            counts: BrokerCounts::default(),
            observed_topics: TopicTable::default(),
            front: FrontCable::new(host.as_str(), dialer(), &observers),
            bridges,
            relays: Relays::default(),
            link: link.transpose()?,
            is_standby: broker.settings.standby.as_ref().is_some_and(|options| options.is_standby),
            host,
            ports: PublicPorts::new(broker.listen.clone(), ports)?
                .with_text(&broker.text_listeners),
            targets: Vec::new(),
            text: Translator::for_text(None),
            text_hold: None,
            closed_ports: None,
            observers,
            thread,
        })
    }

    /// Lets devices connect at these addresses of this machine, if the broker runs.
    ///
    /// # Errors
    /// If there is no address, or a port is taken there.
    pub(crate) fn open_network(&mut self, addresses: &[IpAddr]) -> Result<(), String> {
        if addresses.is_empty() {
            return Err("this machine is not connected to a network".to_owned());
        }
        let _runtime_guard = self.thread.enter();
        self.front.open_network(addresses, &self.observers)
    }

    /// Where cables connect to each of its listeners now.
    pub(crate) fn targets(&self) -> &[Target] {
        &self.targets
    }

    /// Starts the broker. If that fails, `run` says why.
    pub(crate) async fn start(&mut self, broker: &Broker, disk: &Disk, context: &WorldContext<'_>) {
        if self.running.is_some() {
            return;
        }
        self.observed_topics = TopicTable::default();
        match self.open(broker, disk, context).await {
            Ok(running) => {
                if let RunningBroker::Native(handle) = &running {
                    // It answers once it accepts connections. Programs and bridges dial right after
                    // this.
                    handle.status().await;
                    context.reports.follow(handle.changes());
                }
                if let Some(address) = running.address() {
                    let local = LocalBroker { board: &self.host, broker, address };
                    self.relays = Relays::start(local, &self.bridges, context, &self.thread).await;
                }
                self.running = Some(running);
                self.run = RunState::Running;
            }
            Err(why) => {
                self.journal = None;
                self.run = RunState::Failed(why);
            }
        }
    }

    /// What the broker holds; `None` if it does not run, or its engine does not tell.
    pub(crate) async fn status(&self) -> Option<Status> {
        if let Some(RunningBroker::Native(handle)) = &self.running {
            return handle.status().await;
        }
        let journal = self.journal.as_ref()?;
        if self.run != RunState::Frozen {
            journal.refresh().await;
        }
        Some(journal.status())
    }

    /// Opens the public ports, starts the engine, and lets the ports lead to it.
    async fn open(
        &mut self,
        broker: &Broker,
        disk: &Disk,
        context: &WorldContext<'_>,
    ) -> Result<RunningBroker, String> {
        if !broker.start_refusals.is_empty() {
            return Err(ConfError { mistakes: broker.start_refusals.clone() }.to_string());
        }
        self.closed_ports = None;
        let public = self.ports.open()?;
        let ports =
            public.iter().map(|socket| socket.local_addr().map_or(0, |address| address.port()));
        let listeners: Vec<_> = ports.zip(&broker.transports).collect();
        let hold = if broker.holds_text_clients { TextHold::new(&broker.settings) } else { None };
        // Only a gateway that is configured by environment variables can be disabled.
        let is_disabled = false;
        let translators = Translator::for_listeners(
            &listeners,
            &broker.text_listeners,
            hold.as_ref(),
            &broker.settings,
            is_disabled,
        )?;
        for translator in translators.iter().flatten() {
            translator.report_answers(|| self.observers.answer_handler(self.host.as_str()));
        }
        self.text = Translator::for_text(hold.clone());
        self.text_hold.clone_from(&hold);
        if let Some(hold) = &hold {
            context.reports.follow(hold.changes());
        }
        let running = match &broker.engine {
            Engine::Native => RunningBroker::Native(self.open_native(broker, disk, hold, context)?),
            Engine::Remote(address) => RunningBroker::Remote(remote_target(address, broker)),
            Engine::Rumqttd if broker.has_journal() => self.open_journal(broker, context).await?,
            engine => {
                if self.starts_empty(broker, context) {
                    let mut report_change = self.change_reporter(context);
                    report_change(context.clock.now(), StateChange::Restored(Inventory::default()));
                }
                let (process, addresses) = match engine {
                    Engine::Mosquitto => self.open_mosquitto(broker, public.len(), context).await,
                    Engine::Nats => self.open_nats(broker, context).await,
                    _ => self.open_rumqttd(broker, context).await,
                }
                .map_err(|error| error.to_string())?;
                RunningBroker::Process { engine: engine.clone(), process, addresses }
            }
        };
        let listeners = 0..broker.listen.len();
        self.targets = listeners.map(|at| running.target(at, broker.port_of_rules(at))).collect();
        let entrance = |at: usize| Entrance {
            translator: translators.get(at).cloned().flatten(),
            target: running.target(at, Some(broker.listen[at].port())),
            acl_port: broker.port_with_own_acl(at),
        };
        let _runtime_guard = self.thread.enter();
        self.front.open(public, entrance, &self.observers).map_err(|error| error.to_string())?;
        Ok(running)
    }

    /// Whether a broker that is another program is known to have no state. What it restores
    /// otherwise is not known.
    fn starts_empty(&self, broker: &Broker, context: &WorldContext<'_>) -> bool {
        match broker.engine {
            Engine::Rumqttd => true,
            // The other nodes of its cluster have the state, too.
            Engine::Nats if broker.settings.cluster.is_some() => false,
            _ => !context.data.engine(&self.host, broker.engine.name()).exists(),
        }
    }

    /// A function that tells the trace of a change in the broker's state.
    fn change_reporter(&self, context: &WorldContext<'_>) -> net::StateHandler {
        let board = self.host.clone();
        let reports = context.reports.clone();
        Box::new(move |at, change| {
            let fact = Box::new(Fact::Broker { board: board.clone(), change });
            reports.send(WorldReport::Fact { at, fact });
        })
    }

    /// Starts mosquitto, with its bridges led through their cables. Returns the process, and the
    /// private addresses of its listeners.
    async fn open_mosquitto(
        &self,
        broker: &Broker,
        listeners: usize,
        context: &WorldContext<'_>,
    ) -> Result<(Process, Vec<SocketAddr>), EngineError> {
        let bridges =
            self.own_bridges(broker, context.system).map(|(_, cable)| cable.addresses().collect());
        let bridges: Vec<Vec<_>> = bridges.collect();
        let start = mosquitto::StartOptions {
            conf: &relay::without_relays(&broker.conf, |index| {
                index < broker.bridges.len() && context.system.is_relay(broker, index)
            }),
            listeners,
            bridges: &bridges,
            state: &context.data.engine(&self.host, broker.engine.name()),
            own_executable: context.program_path,
            on_event: self.log_forwarder(context),
        };
        mosquitto::start(start).await
    }

    /// Starts Twinboard's own broker on the host's thread, with its stored state if it has
    /// persistence.
    fn open_native(
        &self,
        broker: &Broker,
        disk: &Disk,
        text_hold: Option<Arc<TextHold>>,
        context: &WorldContext<'_>,
    ) -> Result<BrokerHandle, String> {
        let WorldContext { data, clock, reports, .. } = *context;
        // Cables reach the broker inside this process. Only relays and trials use this port.
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0));
        let listener = listener.map_err(|error| error.to_string())?;
        let port = listener.local_addr().map_err(|error| error.to_string())?.port();
        let mut access = AccessRules::clone(&broker.settings.access);
        access.by_port.insert(port, private_port::access());
        let bridges =
            self.own_bridges(broker, context.system).map(|(bridge, _)| bridge.clone()).collect();
        let settings = Settings { access: Arc::new(access), bridges, ..broker.settings.clone() };
        let (stored_state, durable) = if broker.settings.persistence {
            let (mut store, mut stored_state) =
                Store::open(&data.store(&self.host)).map_err(|error| error.to_string())?;
            net::adopt_copy(&broker.settings, &mut store, &mut stored_state)
                .map_err(|error| error.to_string())?;
            let saved = net::sqlite_store(store, self.host.as_str());
            (stored_state, Some(net::on_disk(disk.clone(), saved)))
        } else {
            (StoredState::default(), None)
        };
        let name = self.host.clone();
        let reports = reports.clone();
        let start = StartOptions {
            name: name.to_string(),
            settings,
            stored_state,
            store: durable,
            listeners: vec![listener],
            translators: Vec::new(),
            seed: seed(),
            clock,
            route: self.route(broker, context.system),
            on_event: Box::new(move |at, event, _| {
                reports.send(WorldReport::Broker { at, board: name.clone(), event });
            }),
            on_change: Some(self.change_reporter(context)),
            text_hold,
        };
        let _runtime_guard = self.thread.enter();
        BrokerHandle::start(start).map_err(|error| error.to_string())
    }

    /// The bridges that the broker runs itself, with their cables.
    fn own_bridges<'a>(
        &'a self,
        broker: &'a Broker,
        system: &'a System,
    ) -> impl Iterator<Item = (&'a BridgeSettings, &'a DialledCable)> {
        let indexes = (0..self.bridges.len()).filter(|index| !system.is_relay(broker, *index));
        indexes.map(|index| (&broker.settings.bridges[index], &self.bridges[index]))
    }

    /// Lets bridges dial the listeners of their cables instead of the configured addresses.
    fn route(&self, broker: &Broker, system: &System) -> net::Route {
        let listeners = self.own_bridges(broker, system).map(|(settings, bridge)| {
            settings.addresses.iter().cloned().zip(bridge.addresses()).collect()
        });
        let listeners: Vec<Vec<(Address, SocketAddr)>> = listeners.collect();
        let link = self.link.as_ref().and_then(|link| link.addresses().next());
        Box::new(move |bridge: BridgeNumber, address: &Address| {
            if bridge == LINK {
                return link;
            }
            let mut dialled = listeners[bridge.0].iter();
            dialled.find(|(to, _)| to == address).map(|(_, listener)| *listener)
        })
    }

    async fn open_rumqttd(
        &self,
        broker: &Broker,
        context: &WorldContext<'_>,
    ) -> Result<(Process, Vec<SocketAddr>), EngineError> {
        let state = context.data.engine(&self.host, broker.engine.name());
        let on_event = self.log_forwarder(context);
        let (process, address) =
            rumqttd::start(context.rumqttd, context.program_path, &state, on_event).await?;
        Ok((process, vec![address]))
    }

    /// Starts rumqttd with what its journal has saved, and tells the trace what that is.
    async fn open_journal(
        &mut self,
        broker: &Broker,
        context: &WorldContext<'_>,
    ) -> Result<RunningBroker, String> {
        let folder = context.data.engine(&self.host, broker.engine.name());
        let mut saved = SavedState::read(&folder).map_err(|error| error.to_string())?;
        let purpose = rumqttd::Purpose::BoardWithJournal;
        let (mut process, address) =
            rumqttd::start(purpose, context.program_path, &folder, self.log_forwarder(context))
                .await
                .map_err(|error| error.to_string())?;
        let mut inventory = std::mem::take(&mut saved.inventory);
        list_as_bridges(&mut inventory, broker);
        let clock = context.clock;
        let mut report_change = self.change_reporter(context);
        report_change(clock.now(), StateChange::Restored(inventory));
        for (client, packet_id, Digest(digest)) in std::mem::take(&mut saved.unreleased) {
            let fact = Fact::Unreleased { board: self.host.clone(), client, packet_id, digest };
            context.reports.send(WorldReport::Fact { at: clock.now(), fact: Box::new(fact) });
        }
        let reports = context.reports.clone();
        let on_event = move |event| match event {
            JournalEvent::StatusChanged => reports.signal_change(),
            JournalEvent::SessionEnded(client) => {
                report_change(clock.now(), StateChange::SessionEnded(client));
            }
        };
        let pipes = process.take_pipes().expect("it was started with pipes");
        let journal = JournalHandle::new(pipes, saved, clock, on_event);
        self.journal = Some(journal.map_err(|error| error.to_string())?);
        Ok(RunningBroker::Process { engine: Engine::Rumqttd, process, addresses: vec![address] })
    }

    async fn open_nats(
        &self,
        broker: &Broker,
        context: &WorldContext<'_>,
    ) -> Result<(Process, Vec<SocketAddr>), EngineError> {
        let nodes = context.nats_nodes;
        let start = nats::StartOptions {
            cluster: nodes.get(&self.host).map(|this_node| nats::ClusterPorts {
                own: this_node.address,
                all: nodes
                    .values()
                    .filter(|node| !node.spare || node.address == this_node.address)
                    .map(|node| node.address)
                    .collect(),
            }),
            name: self.host.as_str(),
            state: &context.data.engine(&self.host, broker.engine.name()),
            own_executable: context.program_path,
            on_event: self.log_forwarder(context),
        };
        let monitor = nodes.get(&self.host).map(|node| node.monitor);
        let (process, address) = nats::start(start, monitor).await?;
        Ok((process, vec![address]))
    }

    /// Sends the log of a broker that is another program to the world.
    fn log_forwarder(&self, context: &WorldContext<'_>) -> ProcessEventHandler {
        let name = self.host.clone();
        let clock = context.clock;
        let reports = context.reports.clone();
        Box::new(move |event| match event {
            ProcessEvent::Line(line) => {
                let at = clock.now();
                let board = name.clone();
                reports.send(WorldReport::EngineLog { at, board, line });
            }
            ProcessEvent::Ended => reports.signal_change(),
        })
    }

    /// Stops the broker cleanly or kills it.
    pub(crate) async fn end(&mut self, cleanly: bool) {
        self.ports.release();
        self.run = RunState::ended(cleanly);
        let Some(running) = self.running.take() else { return };
        self.targets.clear();
        std::mem::take(&mut self.relays).end(cleanly).await;
        if cleanly {
            if let Err(why) = running.stop().await {
                self.run = RunState::Failed(why);
            }
        } else {
            running.kill().await;
        }
        self.journal = None;
        self.front.close().await;
    }

    /// Freezes or thaws the broker.
    ///
    /// # Errors
    /// If it cannot be frozen.
    pub(crate) async fn freeze(&mut self, frozen: bool) -> Result<(), String> {
        let Some(running) = &self.running else { return Ok(()) };
        if (self.run == RunState::Frozen) == frozen {
            return Ok(());
        }
        running.freeze(frozen).await.map_err(|error| error.to_string())?;
        self.run = if frozen { RunState::Frozen } else { RunState::Running };
        Ok(())
    }

    /// Why the broker or one of its relays has ended by itself; none while they run.
    pub(crate) fn exit_reason(&mut self) -> Option<String> {
        if self.relays.has_ended() {
            return Some(format!("a bridge of the broker {ENDED_BY_BUG}"));
        }
        self.running.as_mut()?.crash()
    }

    /// Marks the broker as failed and closes its ports, after it has ended by itself.
    pub(crate) async fn mark_failed(&mut self, why: String) {
        self.running = None;
        self.journal = None;
        self.relays = Relays::default();
        self.targets.clear();
        self.run = RunState::Failed(why);
        self.front.close().await;
    }
}

/// Where cables connect to an external broker: with TLS if its board has a `cafile`.
fn remote_target(address: &Address, broker: &Broker) -> Target {
    let Some(cafile) = &broker.cafile else {
        return Target::Host(address.clone());
    };
    let tls = BridgeTls {
        authorities: Authorities { file: Some(cafile.clone()), ..Authorities::default() },
        certificate: None,
        any_host: false,
        oldest: TlsVersion::default(),
        protocol: None,
    };
    Target::Tls(address.clone(), Arc::new(tls))
}

/// Where a nats-server listens for the other nodes of its cluster.
#[derive(Debug, Clone, Copy)]
pub(crate) struct NatsNode {
    address: SocketAddr,
    /// Where it reports its state.
    pub(super) monitor: SocketAddr,
    /// Whether it may never start. The others do not wait for it.
    pub(super) spare: bool,
}

/// Gives each nats-server that is a node of a cluster its private ports. It keeps
/// those that it had in `old`.
///
/// # Errors
/// If there is no free port.
pub(crate) fn nats_nodes(
    system: &System,
    old: &BTreeMap<HostName, NatsNode>,
) -> io::Result<BTreeMap<HostName, NatsNode>> {
    let nodes = system
        .brokers()
        .filter(|(.., broker)| broker.engine == Engine::Nats && broker.settings.cluster.is_some());
    let nodes: Vec<_> = nodes.map(|(_, host, _)| host).collect();
    let ports = free_ports(2 * nodes.len()).map_err(io::Error::other)?;
    let node = |(host, ports): (&Host, &[u16; 2])| {
        let new = ports.map(|port| SocketAddr::from((Ipv4Addr::LOCALHOST, port)));
        let [address, monitor] = old.get(&host.name).map_or(new, |old| [old.address, old.monitor]);
        (host.name.clone(), NatsNode { address, monitor, spare: host.spare })
    };
    Ok(nodes.into_iter().zip(ports.as_chunks().0).map(node).collect())
}

/// A random number, different at each call.
pub fn seed() -> u64 {
    use std::hash::{BuildHasher, RandomState};
    RandomState::new().hash_one(0)
}
