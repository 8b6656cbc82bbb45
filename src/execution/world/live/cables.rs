//! Opens the cables of the live world, and points them at their targets.
//!
//! Each program and each bridge connects to ("dials") a port of its own [`DialledCable`] instead of
//! its broker. Clients from outside come through the [`FrontCable`] at the public ports of a broker
//! or balancer. A translator at a port turns another protocol, such as HTTP, into plain MQTT.
//! Cables stay when a node ends: a fault lasts until it is repaired.
//!
//! Two types are called `Target`: that of `system` is the node or address in the scenario, and
//! `net::Target` is where a listener forwards its connections now.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener};
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::runtime::Handle;
use twinboard_configuration::system::{
    CableName, Destination, HostName, Node, NodeName, System, Target,
};
use twinboard_messaging::broker::Transport;
use twinboard_messaging::broker::transport::{BridgeTls, Protocol};
use twinboard_messaging::mqtt::ClientId;
use twinboard_messaging::net::{
    self, AnswerHandler, CableListener, Clock, ConnectionCounter, Observer, Ownership,
    ProgramRoute, SharedCable, Switchboard, Translator,
};
use twinboard_messaging::text::shortened;

use crate::engine::free_ports;
use crate::trace::{CableEnds, Endpoint};
use crate::world::live::reports::{ReportSender, WorldReport};

/// The method and the path of a request are shortened to this many characters.
const MAX_REQUEST_LINE: usize = 60;

/// The faults of a cable, with the names that the trace has for it and for its ends.
pub(crate) struct NamedCable {
    pub cable: SharedCable,
    pub cable_ends: Arc<CableEnds>,
}

/// The cable of a program or a bridge, with a listener for each address of the target.
pub(crate) struct DialledCable {
    pub named: NamedCable,
    /// The listeners to dial instead of the targets.
    listeners: Vec<(Destination, CableListener)>,
    /// What the trace says of the connections of each listener.
    ends: Vec<Arc<CableEnds>>,
    /// The indexes of the listeners that [`Self::set_open`] has closed.
    closed: BTreeSet<usize>,
    /// For a dialer that sends lines of text: the translator of each listener, by its index.
    translators: BTreeMap<usize, Arc<Translator>>,
    /// Listeners that were replaced. Their connections may not have ended yet.
    retired: Vec<CableListener>,
    runtime: Handle,
}

/// The cable at the public ports of a broker or balancer.
pub(crate) struct FrontCable {
    pub named: NamedCable,
    /// Empty while the node does not run.
    listeners: Vec<CableListener>,
    /// Listeners of earlier runs. Their connections may not have ended yet.
    retired: Vec<CableListener>,
    /// One for each of `listeners`.
    entrances: Vec<Entrance>,
    /// More listeners for the same ports, at this machine's addresses in its networks.
    network: Vec<CableListener>,
}

/// Where a public port leads.
#[derive(Clone)]
pub(crate) struct Entrance {
    /// For a port with TLS, WebSocket, HTTP or lines of text.
    pub translator: Option<Arc<Translator>>,
    pub target: net::Target,
    /// See [`CableEnds::acl_port`].
    pub acl_port: Option<u16>,
}

/// Makes the observers that report a cable's events to the world.
#[derive(Clone)]
pub(crate) struct ObserverFactory {
    pub clock: Clock,
    /// Numbers the connections of all cables.
    pub connection_counter: ConnectionCounter,
    pub report_sender: ReportSender,
    /// All cables. A node that is replaced finds its cable here, with the faults.
    pub cables: Arc<Mutex<BTreeMap<CableName, SharedCable>>>,
    /// The switchboards at public ports, which cut off single clients, or divert them to the cable
    /// of their program. They also outlast a node that is replaced.
    pub switchboards: Arc<Mutex<BTreeMap<CableName, Switchboard>>>,
}

impl ObserverFactory {
    pub(crate) fn observer(&self, ends: &Arc<CableEnds>) -> Observer {
        let report_sender = self.report_sender.clone();
        let ends = Arc::clone(ends);
        Observer {
            clock: self.clock,
            connection_counter: Arc::clone(&self.connection_counter),
            on_event: Arc::new(move |event| report_sender.send_cable_event(&ends, event)),
        }
    }

    /// Reports the answers of a board's HTTP listener.
    pub(crate) fn answer_handler(&self, board: &str) -> AnswerHandler {
        let reports = self.report_sender.clone();
        let clock = self.clock;
        let board = HostName::new(board);
        Arc::new(move |client, line, status| {
            let at = clock.now();
            let board = board.clone();
            let line = shortened(&line, MAX_REQUEST_LINE);
            reports.send(WorldReport::Answer { at, board, client, line, status });
        })
    }

    /// The switchboard at the public ports of a broker or balancer.
    pub(crate) fn switchboard(&self, node: &str) -> Switchboard {
        self.switchboards.lock().entry(CableName::new(node)).or_default().clone()
    }

    fn cable(&self, name: &CableName) -> SharedCable {
        let mut cables = self.cables.lock();
        let cable = cables.entry(name.clone()).or_insert_with(|| {
            let cable = SharedCable::default();
            // A held packet makes no report.
            self.report_sender.follow(cable.watch());
            cable
        });
        cable.clone()
    }
}

impl NamedCable {
    /// The cable of that name, in a tokio runtime.
    pub(crate) fn new(
        name: &str,
        dialer: Option<Endpoint>,
        target: Endpoint,
        observers: &ObserverFactory,
    ) -> Self {
        let name = CableName::new(name);
        let cable = observers.cable(&name);
        Self { cable, cable_ends: Arc::new(CableEnds::new(name, dialer, target)) }
    }
}

impl DialledCable {
    /// The cable from `dialer` to these targets. To a node of the system, it leads nowhere until
    /// that node runs. Outside of the system, the connections use TLS if it is given.
    ///
    /// # Errors
    /// If there is no free port on loopback.
    pub(crate) fn new(
        system: &System,
        name: &str,
        dialer: Endpoint,
        destinations: Vec<Destination>,
        tls: Option<BridgeTls>,
        observers: &ObserverFactory,
    ) -> io::Result<Self> {
        // The trace names one target for the whole cable: a node of the system, if there is one.
        let targets = || destinations.iter().map(|destination| &destination.target);
        let inside = targets().find(|target| matches!(target, Target::Node(_)));
        let target = inside.or(targets().next()).map(|target| Endpoint::of_target(system, target));
        let target = target.unwrap_or_else(|| Endpoint::Outside(String::new()));
        let is_from_broker = matches!(dialer, Endpoint::Board(_));
        let named = NamedCable::new(name, Some(dialer), target, observers);
        let tls = tls.map(Arc::new);
        if is_from_broker {
            named.cable.set_bridge_tls(tls.clone());
        }
        let ends = destinations.iter().map(|Destination { target, listener }| {
            let broker = system.target_broker(target);
            Arc::new(CableEnds {
                target: Endpoint::of_target(system, target),
                acl_port: broker.and_then(|broker| broker.port_with_own_acl(*listener)),
                ..CableEnds::clone(&named.cable_ends)
            })
        });
        let ends: Vec<_> = ends.collect();
        let listeners = destinations.into_iter().zip(&ends).map(|(destination, ends)| {
            let address = match &destination.target {
                Target::Node(_) => net::Target::Nowhere,
                Target::Outside(address) => match &tls {
                    Some(tls) => net::Target::Tls(address.clone(), Arc::clone(tls)),
                    None => net::Target::Host(address.clone()),
                },
            };
            let observer = observers.observer(ends);
            Ok((destination, CableListener::start(named.cable.clone(), address, observer)?))
        });
        let listeners = listeners.collect::<io::Result<_>>()?;
        Ok(Self {
            named,
            listeners,
            ends,
            closed: BTreeSet::new(),
            translators: BTreeMap::new(),
            retired: Vec::new(),
            runtime: Handle::current(),
        })
    }

    /// Lets the dialer send HTTP requests. They become MQTT on the cable.
    ///
    /// # Errors
    /// If there is no free port on loopback.
    pub(crate) fn serve_http(
        &mut self,
        system: &System,
        observers: &ObserverFactory,
    ) -> io::Result<()> {
        for ((destination, listener), ends) in self.listeners.iter_mut().zip(&self.ends) {
            let Target::Node(name) = &destination.target else { continue };
            let Some(broker) = system.find(name).and_then(Node::as_broker) else { continue };
            let socket = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
            let http = Transport { protocol: Protocol::Http, tls: None };
            let port = socket.local_addr()?.port();
            let translator = Translator::for_listener(port, &http, &broker.settings)
                .map_err(io::Error::other)?;
            if let Some(translator) = &translator {
                translator.report_answers(|| observers.answer_handler(name.as_str()));
            }
            let cable = self.named.cable.clone();
            let observer = observers.observer(ends);
            *listener = CableListener::listen(
                socket,
                translator,
                None,
                cable,
                net::Target::Nowhere,
                observer,
            )?;
        }
        Ok(())
    }

    /// Gives the listeners ports that no other program gets by chance while [`Self::set_open`] has
    /// closed them.
    ///
    /// # Errors
    /// If there is no free port on loopback.
    pub(crate) fn use_lasting_ports(&mut self, observers: &ObserverFactory) -> io::Result<()> {
        for index in 0..self.listeners.len() {
            if matches!(self.listeners[index].0.target, Target::Node(_)) {
                let port = free_ports(1).map_or(0, |ports| ports[0]);
                self.listeners[index].1 = self
                    .listen_at(index, port, observers)
                    .or_else(|_| self.listen_at(index, 0, observers))?;
            }
        }
        Ok(())
    }

    /// A new listener at `port` for the target with this index. It leads nowhere yet.
    fn listen_at(
        &self,
        index: usize,
        port: u16,
        observers: &ObserverFactory,
    ) -> io::Result<CableListener> {
        let socket = net::bind((Ipv4Addr::LOCALHOST, port).into()).map_err(io::Error::other)?;
        let _runtime_guard = self.runtime.enter();
        let observer = observers.observer(&self.ends[index]);
        CableListener::listen(
            socket,
            self.translators.get(&index).cloned(),
            None,
            self.named.cable.clone(),
            net::Target::Nowhere,
            observer,
        )
    }

    /// Opens the port for `node` and lets it lead to its one of `targets`. Without any, it closes the
    /// port, which then refuses connections as that of a stopped broker does. With a `translator`,
    /// the open port expects lines of text.
    ///
    /// # Errors
    /// If another program has taken the port meanwhile.
    pub(crate) async fn set_open(
        &mut self,
        node: &NodeName,
        targets: &[net::Target],
        translator: Option<&Arc<Translator>>,
        observers: &ObserverFactory,
    ) -> io::Result<()> {
        for index in 0..self.listeners.len() {
            let (destination, listener) = &self.listeners[index];
            if !matches!(&destination.target, Target::Node(name) if name == node) {
                continue;
            }
            let target = targets.get(destination.listener);
            // Each start of a broker has a new translator, which needs a new listener.
            let is_outdated =
                translator.map(Arc::as_ptr) != self.translators.get(&index).map(Arc::as_ptr);
            if (target.is_none() || is_outdated) && self.closed.insert(index) {
                listener.stop_listening().await;
            }
            if let Some(target) = target
                && self.closed.contains(&index)
            {
                let port = listener.address().port();
                if let Some(translator) = translator {
                    self.translators.insert(index, Arc::clone(translator));
                }
                let new = self.listen_at(index, port, observers)?;
                new.set_target(target.clone());
                self.closed.remove(&index);
                self.retired.retain(CableListener::is_running);
                self.retired.push(std::mem::replace(&mut self.listeners[index].1, new));
            }
        }
        Ok(())
    }

    /// Diverts a program into this cable even if it connects to the public port of its broker. A
    /// connection is the program's if it has this client id, or if `owns` says so. With `None` for
    /// `owns`, the diversion ends.
    pub(crate) fn route_client(
        &self,
        client: &ClientId,
        owns: Option<&Ownership>,
        observers: &ObserverFactory,
    ) {
        for (index, (destination, _)) in self.listeners.iter().enumerate() {
            let Target::Node(node) = &destination.target else { continue };
            let route = owns.cloned().map(|owns| ProgramRoute {
                cable: self.named.cable.clone(),
                observer: observers.observer(&self.ends[index]),
                owns,
            });
            observers.switchboard(node.as_str()).set_program(client, route);
        }
    }

    /// What to dial instead of each target.
    pub(crate) fn addresses(&self) -> impl Iterator<Item = SocketAddr> {
        self.listeners.iter().map(|(_, listener)| listener.address())
    }

    /// Lets connections to a node lead to where its listeners are now. Without `targets`, they lead
    /// nowhere.
    pub(crate) fn set_targets(&self, node: &NodeName, targets: &[net::Target]) {
        for (destination, listener) in &self.listeners {
            if matches!(&destination.target, Target::Node(name) if name == node) {
                let target = targets.get(destination.listener).cloned();
                listener.set_target(target.unwrap_or(net::Target::Nowhere));
            }
        }
    }

    /// Ends all connections and frees all ports.
    pub(crate) async fn stop(self) {
        for listener in self.listeners.into_iter().map(|(_, listener)| listener).chain(self.retired)
        {
            listener.stop().await;
        }
    }
}

impl FrontCable {
    /// The cable of a broker or balancer that does not run yet.
    pub(crate) fn new(name: &str, target: Endpoint, observers: &ObserverFactory) -> Self {
        let named = NamedCable::new(name, None, target, observers);
        Self {
            named,
            listeners: Vec::new(),
            retired: Vec::new(),
            entrances: Vec::new(),
            network: Vec::new(),
        }
    }

    /// Lets the public ports, which are open already, lead to the node. `entrance` gets the index of
    /// a port.
    ///
    /// # Errors
    /// If a listener cannot be used.
    pub(crate) fn open(
        &mut self,
        listeners: Vec<TcpListener>,
        entrance: impl Fn(usize) -> Entrance,
        observers: &ObserverFactory,
    ) -> io::Result<()> {
        for (at, listener) in listeners.into_iter().enumerate() {
            self.entrances.push(entrance(at));
            self.listeners.push(self.listen(listener, at, observers)?);
        }
        Ok(())
    }

    /// Lets `socket` lead to the same target as the public port with this index.
    fn listen(
        &self,
        socket: TcpListener,
        index: usize,
        observers: &ObserverFactory,
    ) -> io::Result<CableListener> {
        let Entrance { translator, target, acl_port } = self.entrances[index].clone();
        let ends = &Arc::new(CableEnds { acl_port, ..CableEnds::clone(&self.named.cable_ends) });
        let switchboard = observers.switchboard(ends.cable.as_str());
        CableListener::listen(
            socket,
            translator,
            Some(switchboard),
            self.named.cable.clone(),
            target,
            observers.observer(ends),
        )
    }

    /// Opens each port that listens on the loopback at these addresses, too.
    ///
    /// # Errors
    /// If a port is taken there. The text says by whom.
    pub(crate) fn open_network(
        &mut self,
        addresses: &[IpAddr],
        observers: &ObserverFactory,
    ) -> Result<(), String> {
        for index in 0..self.listeners.len() {
            let address = self.listeners[index].address();
            if !address.ip().is_loopback() {
                continue;
            }
            for ip in addresses {
                let socket =
                    net::bind((*ip, address.port()).into()).map_err(|error| error.to_string())?;
                let listener =
                    self.listen(socket, index, observers).map_err(|error| error.to_string())?;
                self.network.push(listener);
            }
        }
        Ok(())
    }

    /// Closes what [`Self::open_network`] has opened, and ends the connections there.
    pub(crate) async fn close_network(&mut self) {
        for listener in self.network.drain(..) {
            listener.stop().await;
        }
    }

    /// Where it listens for devices on the network now.
    pub(crate) fn network_addresses(&self) -> impl Iterator<Item = SocketAddr> {
        let configured =
            self.listeners.iter().filter(|listener| !listener.address().ip().is_loopback());
        configured.chain(&self.network).map(CableListener::address)
    }

    /// Frees the public ports. Connections end when they notice that the node is gone.
    pub(crate) async fn close(&mut self) {
        self.entrances.clear();
        for listener in self.listeners.drain(..).chain(self.network.drain(..)) {
            listener.stop_listening().await;
            self.retired.push(listener);
        }
        self.retired.retain(CableListener::is_running);
    }

    /// Ends all connections and frees all ports.
    pub(crate) async fn stop(self) {
        for listener in self.listeners.into_iter().chain(self.network).chain(self.retired) {
            listener.stop().await;
        }
    }
}
