//! Builds a [`System`] from a scenario and its conf files.
//!
//! The files refer to brokers by their addresses, which this file resolves to nodes. So it first
//! makes the brokers, and then their bridges and standbys, the balancers and the programs. It
//! refuses what a broker's engine cannot do.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs};
use std::time::Duration;

use twinboard_messaging::broker::{Address, Settings, Standby, Transport};
use twinboard_messaging::program::Link;

use super::addresses::Addresses;
use super::{
    Balancer, Bridge, BridgeName, Broker, CableName, Host, HostName, Node, NodeIndex, NodeName,
    Program, Role, System, Target,
};
use crate::conf::mosquitto::line_numbers::BridgeLineNumbers;
use crate::conf::mosquitto::{Config, DEFAULT_PORT, Listener, Start, parse_lines, standby};
use crate::conf::relay;
use crate::conf::scenario::{self};
use crate::conf::{ConfError, ConfText, Engine, Mistake, MistakeKind, compatibility};
use crate::files::folder::{CheckedScenario, PartialScenario};

/// Why a scenario makes no system.
#[derive(Debug, thiserror::Error)]
enum Refusal {
    #[error(transparent)]
    OfLines(#[from] ConfError),
    #[error("{0}")]
    OfScenario(String),
}

impl From<String> for Refusal {
    fn from(why: String) -> Self {
        Self::OfScenario(why)
    }
}

impl PartialScenario {
    /// Why a run would refuse a scenario whose files have no mistakes. `file` is the name of its
    /// `scenario.toml` in messages.
    pub fn refusals(&self, file: &str) -> Vec<Mistake> {
        if !self.mistakes.is_empty() {
            return Vec::new();
        }
        let Self { scenario, confs, texts, .. } = self.clone();
        let mut confs: Vec<_> = confs.into_iter().flatten().collect();
        // No host name may be looked up.
        for listener in confs.iter_mut().flat_map(|conf| &mut conf.listeners) {
            listener.bind_address = None;
        }
        match System::assemble(file, CheckedScenario { scenario, confs, texts }) {
            Ok(system) => {
                system.brokers().flat_map(|(.., broker)| broker.start_refusals.clone()).collect()
            }
            Err(Refusal::OfLines(error)) => error.mistakes,
            Err(Refusal::OfScenario(why)) => {
                vec![Mistake::of_file(file, why, "correct that, or the scenario does not start")]
            }
        }
    }
}

impl System {
    /// Builds the system, or says what is wrong with it. Unlike [`System::new`], it leaves out the
    /// linter's findings.
    pub fn build(name: &str, scenario: CheckedScenario) -> Result<Self, String> {
        Self::assemble(name, scenario).map_err(|why| why.to_string())
    }

    fn assemble(name: &str, scenario: CheckedScenario) -> Result<Self, Refusal> {
        let mut hosts = Vec::new();
        let mut mistakes = Vec::new();
        let mut bridge_lines = Vec::new();
        let confs = scenario.confs.into_iter().zip(scenario.texts);
        for (board, (conf, text)) in scenario.scenario.boards.iter().zip(confs) {
            bridge_lines.push(conf.lines.bridges.clone());
            let mut nodes = Vec::new();
            if board.has_broker() {
                nodes.push(broker_node(board, conf, text, &mut mistakes)?);
            }
            let name = HostName::new(&board.name);
            let title = board.title.clone();
            hosts.push(Host { name, title, spare: board.spare, nodes });
        }
        let addresses = Addresses::of(&hosts);
        add_bridges(&mut hosts, &addresses);
        name_standby_cables(&mut hosts, &addresses)?;
        for (host, board) in scenario.scenario.boards.iter().enumerate() {
            if let Some(settings) = &board.balancer {
                let balancer = balancer(settings);
                let name = NodeName::new(&settings.name);
                hosts[host].nodes.push(Node { name, role: Role::Balancer(balancer) });
            }
        }
        // Programs may also connect to the balancers that were just added.
        let addresses = Addresses::of(&hosts);
        for (host, board) in scenario.scenario.boards.iter().enumerate() {
            for program in &board.programs {
                let program_node = program_node(&hosts, &addresses, &hosts[host], program)?;
                let name = NodeName::new(&program.name);
                let role = Role::Program(program_node);
                hosts[host].nodes.push(Node { name, role });
            }
        }
        mistakes.extend(refused_bridges(&hosts, &addresses, &bridge_lines));
        if !mistakes.is_empty() {
            return Err(ConfError { mistakes }.into());
        }
        let scenario::Scenario {
            title,
            description,
            fuse,
            windows,
            explore_limits,
            steps,
            expectations,
            breaches,
            ..
        } = scenario.scenario;
        let name = name.to_owned();
        let system = Self {
            name,
            title,
            description,
            fuse,
            windows,
            explore_limits,
            hosts,
            steps,
            expectations,
            breaches,
            findings: [].into(),
            secrets_of_originals: std::sync::Arc::default(),
        };
        system.check_rumqttd_clients()?;
        system.check_console_steps()?;
        Ok(system)
    }
}

/// The broker of a board, without its bridges. What its engine cannot do is added to `mistakes`.
fn broker_node(
    board: &scenario::Board,
    conf: Config,
    text: ConfText,
    mistakes: &mut Vec<Mistake>,
) -> Result<Node, String> {
    let compatibility = compatibility::check_conf(&board.engine, &text);
    let warnings = compatibility.warnings.iter().map(ToString::to_string).collect();
    let start_refusals =
        if board.engine == Engine::Native { conf.refusals(Start::InLab) } else { Vec::new() };
    mistakes.extend(compatibility.mistakes);
    let listen = match &board.conf {
        Some(_) => listen_addresses(&conf.listeners)?,
        // The address of an external broker is its own: any port does in front of it.
        None => vec![(Ipv4Addr::LOCALHOST, 0).into()],
    };
    let broker = Broker {
        listen,
        transports: transports(&board.engine, &conf.listeners),
        text_listeners: conf.text_listeners,
        holds_text_clients: conf.holds_text_clients,
        reach: conf.deployment.reach,
        cafile: board.cafile.clone(),
        is_without_journal: false,
        settings: Settings { trace: true, ..conf.settings },
        engine: board.engine.clone(),
        conf: text,
        warnings,
        start_refusals,
        bridges: Vec::new(),
    };
    Ok(Node { name: NodeName::new(&board.name), role: Role::Broker(Box::new(broker)) })
}

/// Gives each broker its bridges, each with the broker of the system that it leads to.
fn add_bridges(hosts: &mut [Host], addresses: &Addresses) {
    for host in 0..hosts.len() {
        let Some(broker) = hosts[host].broker() else { continue };
        let bridges = broker.settings.bridges.iter().map(|settings| {
            let remote = settings.addresses.iter().find_map(|address| addresses.broker(address));
            Bridge {
                name: BridgeName::new(&settings.name),
                remote: remote.map(|index| node(hosts, index).name.clone()),
            }
        });
        let bridges = bridges.collect();
        if let Some(Node { role: Role::Broker(broker), .. }) = hosts[host].nodes.first_mut() {
            broker.bridges = bridges;
        }
    }
}

/// Gives both machines of a broker with a standby the name of the cable between them.
///
/// # Errors
/// When the options of the two machines do not fit together.
fn name_standby_cables(hosts: &mut [Host], addresses: &Addresses) -> Result<(), ConfError> {
    for index in 0..hosts.len() {
        let host = &hosts[index];
        let Some(options) = host.broker().and_then(|broker| broker.settings.standby.clone()) else {
            continue;
        };
        let other = addresses.listener(&options.other).filter(|other| other.host != index);
        let other = other.map(|other| &hosts[other.host]);
        let (own_name, other_name) = match other.and_then(|other| Some((other, other.broker()?))) {
            Some((other, broker)) => {
                let leads_back = |address: &Address| {
                    host.broker().is_some_and(|broker| broker.listens_at(address))
                };
                let partner = (other.name.as_str(), broker.settings.standby.as_ref());
                if let Some(mistake) =
                    standby::misfit((host.name.as_str(), &options), partner, leads_back)
                {
                    let conf = &broker.conf;
                    let mistake = match parse_lines(&conf.text)
                        .find(|line| standby::ROLES.contains(&line.option))
                    {
                        Some(line) => conf.mistake(&line, mistake),
                        None => Mistake { file: conf.file.clone(), ..mistake },
                    };
                    return Err(mistake.into());
                }
                (host.name.to_string(), other.name.to_string())
            }
            None => (host.name.to_string(), options.other.host.clone()),
        };
        let cable = options.cable_between(&own_name, &other_name);
        if let Some(Node { role: Role::Broker(broker), .. }) = hosts[index].nodes.first_mut() {
            broker.settings.standby = Some(Standby { cable, ..options });
        }
    }
    Ok(())
}

/// A balancer, whose targets were checked with the scenario.
fn balancer(settings: &scenario::Balancer) -> Balancer {
    let targets = settings.targets.iter().zip(settings.cables());
    let targets = targets.map(|(target, cable)| (NodeName::new(target), CableName::new(&cable)));
    let address = |port| (Ipv4Addr::LOCALHOST, port).into();
    Balancer {
        listen: address(settings.port),
        http: settings.http.map(address),
        round_robin: settings.round_robin,
        check_every: Duration::from_secs(settings.check_every),
        targets: targets.collect(),
    }
}

fn node(hosts: &[Host], index: NodeIndex) -> &Node {
    &hosts[index.host].nodes[index.node]
}

/// A program, with the broker that it connects to.
fn program_node(
    hosts: &[Host],
    addresses: &Addresses,
    host: &Host,
    program: &scenario::Program,
) -> Result<Program, String> {
    let target = program_target(hosts, addresses, host, program.address.as_ref())
        .map_err(|why| format!("program {}: {why}", program.name))?;
    let second = program.second_address.as_ref();
    let second =
        second.map(|second| program_target(hosts, addresses, host, Some(second))).transpose()?;
    let listener_is = |is_kind: fn(&Broker, u16) -> bool| {
        program.address.as_ref().is_some_and(|address| {
            let index = addresses.listener(address);
            let broker = index.and_then(|index| node(hosts, index).as_broker());
            broker.is_some_and(|broker| is_kind(broker, address.port))
        })
    };
    let http = listener_is(Broker::is_http);
    if http && (!program.setup.kind.http || second.is_some()) {
        return Err(format!(
            "program {}: only a counter with one address can use a listener for HTTP: choose \
             another `address`",
            program.name
        ));
    }
    let link = Link { http, ..program.link.clone() };
    let mut setup = program.setup.clone();
    let spare = program.spare;
    setup.sends_text = setup.command().is_some() && listener_is(Broker::is_text);
    let listeners = [&program.address, &program.second_address].map(|address| {
        address.as_ref().map_or(0, |address| addresses.listener_index(hosts, address))
    });
    Ok(Program { setup, target, second_target: second, listeners, spare, link })
}

/// The broker or balancer at the address that a program names, or the broker of its own host.
fn program_target(
    hosts: &[Host],
    addresses: &Addresses,
    host: &Host,
    address: Option<&Address>,
) -> Result<Target, String> {
    match address {
        Some(address) => {
            Ok(match addresses.broker(address).or_else(|| addresses.balancer(address)) {
                Some(index) => Target::Node(node(hosts, index).name.clone()),
                None => Target::Outside(address.clone()),
            })
        }
        None if host.broker().is_some() => Ok(Target::Node(NodeName::new(host.name.as_str()))),
        None => {
            Err(format!("{} has no broker to connect to: add `address = \"HOST:PORT\"`", host.name))
        }
    }
}

/// Mistakes for bridges that the engines at their remote ends refuse. `lines` are those of the bridges.
fn refused_bridges(
    hosts: &[Host],
    addresses: &Addresses,
    lines: &[Vec<BridgeLineNumbers>],
) -> Vec<Mistake> {
    let mut mistakes = Vec::new();
    for (broker, lines) in hosts.iter().map(Host::broker).zip(lines) {
        let Some(broker) = broker else { continue };
        let bridges = broker.bridges.iter().zip(&broker.settings.bridges).zip(lines);
        for ((bridge, settings), line) in bridges {
            let mut all = settings.addresses.iter();
            let balancer = all.clone().find_map(|address| addresses.balancer(address));
            let remote = balancer.or_else(|| all.find_map(|address| addresses.broker(address)));
            let remote = remote.map(|index| node(hosts, index));
            let remote_broker = remote.and_then(Node::as_broker);
            // Where rumqttd cannot run or accept a bridge, a relay runs it. Then the limits of the
            // relay apply.
            if balancer.is_none()
                && !broker.is_remote()
                && super::relays::needs_relay(broker, remote_broker, settings)
            {
                let allows_anonymous = broker
                    .settings
                    .access
                    .at(broker.listen.first().map(SocketAddr::port))
                    .allow_anonymous;
                mistakes.extend(relay::check(
                    &broker.conf,
                    settings,
                    line,
                    &broker.engine,
                    remote_broker.map(|remote| &remote.engine),
                    allows_anonymous,
                ));
                continue;
            }
            let Some(remote) = remote else { continue };
            let refusal = match &remote.role {
                Role::Broker(remote) if broker.is_remote() && !remote.is_remote() => {
                    Some(compatibility::bridge_of_remote(&broker.conf))
                }
                Role::Broker(remote) => {
                    compatibility::bridge_refusal(&remote.engine, &remote.conf, settings)
                }
                Role::Balancer(_) => Some((
                    "a bridge cannot go through a balancer".to_owned(),
                    "write the addresses of the brokers behind it".to_owned(),
                )),
                Role::Program(_) => None,
            };
            let Some((reason, help)) = refusal else { continue };
            let (file, line) = broker.conf.origins.locate(&broker.conf.file, line.connection);
            mistakes.push(Mistake {
                kind: MistakeKind::Unsupported,
                file: file.to_owned(),
                line: Some(line),
                text: format!("connection {}", bridge.name),
                ..Mistake::new(format!("it leads to {}: {reason}", remote.name)).with_help(help)
            });
        }
    }
    mistakes
}

fn listen_addresses(listeners: &[Listener]) -> Result<Vec<SocketAddr>, String> {
    if listeners.is_empty() {
        return Ok(vec![(Ipv4Addr::LOCALHOST, DEFAULT_PORT).into()]);
    }
    listeners.iter().map(listen_address).collect()
}

/// What the lab does for clients from outside. Mosquitto does TLS and WebSocket itself.
fn transports(engine: &Engine, listeners: &[Listener]) -> Vec<Transport> {
    if *engine == Engine::Mosquitto {
        return Vec::new();
    }
    listeners.iter().map(|listener| listener.transport.clone()).collect()
}

/// The first address of a listener.
///
/// # Errors
/// In words, when the host it names is not known.
pub fn listen_address(listener: &Listener) -> Result<SocketAddr, String> {
    Ok(all_listen_addresses(listener)?[0])
}

/// The addresses of a listener, at least one: those of the name in the conf, or every interface. Those of IPv4 come
/// first.
///
/// # Errors
/// In words, when the host it names is not known.
pub fn all_listen_addresses(listener: &Listener) -> Result<Vec<SocketAddr>, String> {
    let Some(host) = &listener.bind_address else {
        let port = listener.port;
        return Ok(vec![
            (Ipv4Addr::UNSPECIFIED, port).into(),
            (Ipv6Addr::UNSPECIFIED, port).into(),
        ]);
    };
    let unknown = |why: String| {
        format!(
            "the listener on port {} names {host:?}, which is not a valid address: {why}",
            listener.port
        )
    };
    let found =
        (host.as_str(), listener.port).to_socket_addrs().map_err(|e| unknown(e.to_string()))?;
    let mut found: Vec<_> = found.collect();
    found.sort_by_key(SocketAddr::is_ipv6);
    found.dedup();
    if found.is_empty() { Err(unknown("the name has no IP address".to_owned())) } else { Ok(found) }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::collections::BTreeMap;

    use twinboard_messaging::broker::transport::Protocol;

    use super::*;
    use crate::files::folder::Folder;

    /// Board 1 has a broker; board 2 has a counter with these options.
    fn system(options: &str) -> Result<System, String> {
        let scenario = format!(
            "title = \"Two\"\n[[board]]\nname = \"one\"\nconf = \"one.conf\"\n\
             [[board]]\nname = \"two\"\n\
             program = [{{ name = \"counter\", kind = \"counter\", {options} }}]\n"
        );
        let files = [("scenario.toml", &*scenario), ("one.conf", "allow_anonymous true\n")];
        let files = files.map(|(name, text)| (name.to_owned(), text.to_owned()));
        let folder = Folder::of("two", BTreeMap::from(files));
        System::build("two", folder.open("host").map_err(|error| error.to_string())?)
    }

    /// Mosquitto does TLS and WebSocket itself.
    #[test]
    fn the_lab_does_the_transport_of_a_native_broker() {
        let transports = |engine: &str| {
            let scenario = format!(
                "title = \"One\"\n[[board]]\nname = \"one\"\nconf = \"one.conf\"\n\
                 engine = \"{engine}\"\n"
            );
            let conf = "listener 1\nlistener 2\nprotocol websockets\nallow_anonymous true\n";
            let files = [("scenario.toml", &*scenario), ("one.conf", conf)];
            let files = files.map(|(name, text)| (name.to_owned(), text.to_owned()));
            let folder = Folder::of("one", BTreeMap::from(files));
            let system = System::build("one", folder.open("host").expect("a scenario"));
            let system = system.expect("it fits");
            let broker = system.hosts[0].broker().expect("a broker");
            broker.transports.iter().map(|transport| transport.protocol).collect::<Vec<_>>()
        };
        assert_eq!(transports("native"), [Protocol::Mqtt, Protocol::WebSockets]);
        assert!(transports("mosquitto").is_empty());
    }

    #[test]
    fn a_new_client_can_log_in_as_a_bridge() {
        let login = |scenario: &str, host: &str| {
            let folder = Folder::builtin(scenario).expect("a built-in scenario");
            let system = System::build(scenario, folder.open("host").expect("no mistakes"));
            let system = system.expect("it fits");
            let login = system.known_login(&HostName::new(host));
            login.map(|(user, password)| (user.to_owned(), password.to_owned()))
        };
        let expected = Some(("gateway".to_owned(), "secret".to_owned()));
        assert_eq!(login("gateway", "office"), expected);
        assert_eq!(login("dual-board", "board1"), None);
    }

    #[test]
    fn a_host_without_a_broker_has_programs_that_connect_elsewhere() {
        let system_at =
            |address: &str| system(&format!("address = \"{address}\"")).expect("it fits");
        let target =
            |system: &System| system.programs().next().expect("a program").2.target.clone();
        let inside = system_at("localhost:1883");
        assert!(inside.hosts[1].broker().is_none());
        assert_eq!(target(&inside), Target::Node(NodeName::new("one")));
        let outside = system_at("localhost:1999");
        assert_matches!(target(&outside), Target::Outside(address) if address.port == 1999);
        let why = system("rate = 1").expect_err("it has nowhere to connect");
        assert!(
            why.contains("this board has no config file") && why.contains("`address`"),
            "{why}"
        );
    }
}
