//! Lists the targets of [`bench`](mod@crate::bench), and starts them.
//!
//! For each run, a target gets a temporary folder, generated config files, and new processes on
//! free ports. Some targets measure what a feature of Twinboard costs, such as a standby or a
//! cable.

use std::cell::Cell;
use std::fmt;
use std::hash::{BuildHasher, RandomState};
use std::io;
use std::net::{SocketAddr, ToSocketAddrs};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::str::FromStr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use tempfile::TempDir;

use super::load::Kind;
use super::options::{Options, Protocol};
use super::process::{Process, ProcessSpec, free_address};
use crate::bench::error::LoadError;

/// The nodes of [`Target::Cluster`].
const NODES: [&str; 3] = ["node1", "node2", "node3"];
/// How long the nodes may need to find each other.
const JOIN_TIMEOUT: Duration = Duration::from_secs(20);

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Target {
    /// This program's broker, in memory.
    Native,
    /// This program's broker. It writes every message to disk before it acknowledges it.
    Durable,
    /// Like [`Target::Durable`], with a standby that gets every change before it is acknowledged.
    Standby,
    /// Three of this program's brokers in memory, as the nodes of a cluster.
    Cluster,
    Rumqttd,
    Mosquitto,
    Nats,
    /// This program's broker in memory, behind a cable in the same process, as in a lab.
    BehindCable {
        /// Whether the cable reports the packets.
        observed: bool,
    },
    /// This program's broker in memory, behind a cable in a separate process, as a lab has for
    /// brokers that are processes.
    BehindCableProcess,
    /// Any broker that already runs at `HOST:PORT`, or the nodes of a cluster:
    /// `HOST:PORT,HOST:PORT`.
    Address(String),
}

/// A started target: one broker, two with a bridge from the first to the second, or the nodes of a
/// cluster, over which the clients are distributed.
pub(crate) struct RunningTarget {
    pub publish_to: Vec<SocketAddr>,
    pub subscribe_at: Vec<SocketAddr>,
    /// The brokers' processes. Empty when the target is an address.
    pub processes: Vec<Process>,
    /// Whether sessions are persistent. A durable broker stores nothing for clean sessions.
    pub persistent_sessions: bool,
    /// The beginning of all topics, and that of all client ids.
    pub topic_prefix: String,
    pub client_prefix: String,
    /// How many of the numbered topics may have got a retained message.
    pub retained_topics: Cell<u64>,
    /// Last, so that it is removed after the processes have ended.
    _folder: Option<TempDir>,
}

impl RunningTarget {
    /// Publishers and subscribers connect to the same nodes, and their sessions end with the
    /// connections.
    pub(crate) fn new(
        nodes: Vec<SocketAddr>,
        processes: Vec<Process>,
        folder: Option<TempDir>,
    ) -> Self {
        Self {
            publish_to: nodes.clone(),
            subscribe_at: nodes,
            processes,
            persistent_sessions: false,
            topic_prefix: "load/".to_owned(),
            client_prefix: String::new(),
            retained_topics: Cell::new(0),
            _folder: folder,
        }
    }

    /// A broker of the user. With a random part in topics and client ids, a load cannot replace the
    /// retained message or the session of anybody else.
    fn of_user(nodes: Vec<SocketAddr>) -> Self {
        let random = RandomState::new().hash_one(()) >> 32;
        Self {
            topic_prefix: format!("load/{random:08x}/"),
            client_prefix: format!("tb{random:08x}"),
            ..Self::new(nodes, Vec::new(), None)
        }
    }

    /// The sum of a value over all processes; none if one is not known, or there are no processes.
    pub(crate) fn sum<T: std::iter::Sum>(&self, of: fn(u32) -> Option<T>) -> Option<T> {
        if self.processes.is_empty() {
            return None;
        }
        self.processes.iter().map(|process| of(process.id())).sum()
    }
}

impl Target {
    /// Why this target cannot be measured on this machine, if so.
    pub(crate) fn missing(&self) -> Option<&'static str> {
        let program = match self {
            Self::Mosquitto => mosquitto(),
            Self::Nats => NATS.into(),
            _ => return None,
        };
        let help =
            Command::new(program).arg("-h").stdout(Stdio::null()).stderr(Stdio::null()).status();
        if help.is_err() { Some("not installed") } else { None }
    }

    /// Whether the target is this program's broker. Its losses are errors.
    pub(crate) fn is_ours(&self) -> bool {
        !matches!(self, Self::Rumqttd | Self::Mosquitto | Self::Nats | Self::Address(_))
    }

    /// Why this target cannot run such a load, if so.
    pub(crate) fn unsupported(&self, load: Kind) -> Option<&'static str> {
        match (self, load) {
            (Self::Rumqttd | Self::Nats, Kind::Bridge(_)) => Some("no bridge"),
            // rumqttd sends no more retained messages for a subscription than may be in flight.
            // [rumqttd 0.20, router/routing.rs]
            (Self::Rumqttd, Kind::Flood) => Some("sends 100 at most"),
            (Self::Address(_), Kind::Bridge(_)) => Some("one address"),
            (Self::Standby | Self::Cluster, Kind::Bridge(_)) => Some("not measured"),
            _ => None,
        }
    }

    /// Starts the target without stored state.
    pub(super) fn start(
        &self,
        options: &Options,
        with_bridge: bool,
        stop: &AtomicBool,
    ) -> Result<RunningTarget, LoadError> {
        if let Self::Address(addresses) = self {
            let nodes = addresses.split(',').map(resolve).collect::<Result<_, _>>()?;
            return Ok(RunningTarget::of_user(nodes));
        }
        let folder = folder(options)?;
        if *self == Self::Cluster {
            return self.start_cluster(folder, options, stop);
        }
        let standby = if *self == Self::Standby { Some(free_address()?) } else { None };
        let start = |name, bridge_to: Option<SocketAddr>| {
            let config =
                ProcessConfig { bridge_to, standby, ..ProcessConfig::new(folder.path(), name) };
            self.start_process(&config, options, stop)
        };
        // Subscribers connect to `remote`. With a bridge, publishers connect to a second broker.
        let remote = start("remote", None)?;
        let mut subscribe_at = remote.address;
        let mut publish_to = remote.address;
        let mut processes = vec![remote];
        if with_bridge {
            let local = start("local", Some(subscribe_at))?;
            publish_to = local.address;
            processes.push(local);
        }
        if *self == Self::BehindCableProcess {
            let cable = |to| Process::start(&cable_spec(to, folder.path(), options)?, stop);
            let mut cables = vec![cable(publish_to)?];
            if subscribe_at != publish_to {
                cables.push(cable(subscribe_at)?);
            }
            publish_to = cables[0].address;
            subscribe_at = cables[cables.len() - 1].address;
            processes.extend(cables);
        }
        if let Some(address) = standby {
            let config = ProcessConfig::new(folder.path(), "standby");
            let config = ProcessConfig { standby_of: Some(publish_to), ..config };
            processes.push(Process::launch(&self.spec(address, &config, options)?)?);
        }
        let persistent_sessions = matches!(self, Self::Durable | Self::Standby);
        Ok(RunningTarget {
            subscribe_at: vec![subscribe_at],
            persistent_sessions,
            ..RunningTarget::new(vec![publish_to], processes, Some(folder))
        })
    }

    fn start_cluster(
        &self,
        folder: TempDir,
        options: &Options,
        stop: &AtomicBool,
    ) -> Result<RunningTarget, LoadError> {
        let seed = free_address()?;
        let mut processes = Vec::new();
        for name in NODES {
            let listener = if processes.is_empty() { seed } else { free_address()? };
            let config = ProcessConfig {
                cluster: Some((listener, seed)),
                ..ProcessConfig::new(folder.path(), name)
            };
            processes.push(self.start_process(&config, options, stop)?);
        }
        let started = Instant::now();
        while processes.iter().any(|node| node.bridges_up() < NODES.len() - 1) {
            if stop.load(Ordering::Relaxed) {
                return Err(LoadError::Stopped);
            }
            if started.elapsed() > JOIN_TIMEOUT {
                return Err(LoadError::Start("the nodes do not find each other".to_owned()));
            }
            std::thread::sleep(Duration::from_millis(10));
        }
        let nodes = processes.iter().map(|process| process.address).collect();
        Ok(RunningTarget::new(nodes, processes, Some(folder)))
    }

    /// Starts one process of the target. It continues with the state that it finds in its folder.
    pub(super) fn start_process(
        &self,
        config: &ProcessConfig<'_>,
        options: &Options,
        stop: &AtomicBool,
    ) -> Result<Process, LoadError> {
        Process::start(&self.spec(free_address()?, config, options)?, stop)
    }

    /// How to start a process that listens at this address. Writes its conf file.
    fn spec<'a>(
        &self,
        address: SocketAddr,
        config: &ProcessConfig<'a>,
        options: &Options,
    ) -> Result<ProcessSpec<'a>, LoadError> {
        let ProcessConfig { folder, name, .. } = *config;
        let write_conf = || {
            let path = folder.join(format!("{name}.conf"));
            let text = self.conf(address, config);
            let written = std::fs::write(&path, text).map(|()| path.display().to_string());
            written.map_err(|error| LoadError::Io("cannot write the config file", error))
        };
        let (program, arguments) = match self {
            Self::Rumqttd => {
                let is_v5 = options.protocol == Protocol::V5;
                let port = address.port().to_string();
                let mut arguments = vec!["rumqttd".to_owned(), "--port".to_owned(), port];
                if is_v5 {
                    arguments.push("--v5".to_owned());
                }
                (own_program()?, arguments)
            }
            Self::Mosquitto => (mosquitto(), vec!["-c".to_owned(), write_conf()?]),
            Self::Nats => (NATS.into(), vec!["-c".to_owned(), write_conf()?]),
            Self::BehindCable { observed } => {
                let port = address.port().to_string();
                let mut arguments: Vec<_> =
                    ["cable", "--port", &port, "-c"].map(str::to_owned).into();
                arguments.push(write_conf()?);
                if *observed {
                    arguments.push("--seen".to_owned());
                }
                (own_program()?, arguments)
            }
            _ => (own_program()?, vec!["broker".to_owned(), "-c".to_owned(), write_conf()?]),
        };
        let protocol = options.protocol;
        Ok(ProcessSpec { program, arguments, address, folder, name, protocol })
    }

    /// The text of a process's config file.
    fn conf(&self, address: SocketAddr, config: &ProcessConfig<'_>) -> String {
        let ProcessConfig { folder, name, bridge_to, standby, standby_of, cluster } = config;
        if *self == Self::Nats {
            // Port -1 is any free one: for clients that speak the protocol of NATS. The default
            // limit of consumers allows 500 subscriptions of QoS 1 and 2 that end with `#`.
            // [nats-server 2.15, `jetstream_api.go`]
            return format!(
                "listen: \"127.0.0.1:-1\"\n\
                 jetstream {{ store_dir: \"{}\", limits {{ default_max_consumers: 1000000 }} }}\n\
                 mqtt {{ listen: \"{address}\" }}\n",
                folder.display()
            );
        }
        let mut lines = vec![format!("listener {} {}", address.port(), address.ip())];
        lines.push("allow_anonymous true".to_owned());
        lines.push(match cluster {
            // The log says when the nodes are connected.
            Some((listener, seed)) => format!(
                "connection_messages false\ncluster_node {name}\ncluster_secret bench\n\
                 cluster_listener {} {}\ncluster_seeds {seed}",
                listener.port(),
                listener.ip()
            ),
            None => "log_type none".to_owned(),
        });
        if matches!(self, Self::Durable | Self::Standby) {
            lines.push("persistence true".to_owned());
            lines.push(format!("persistence_location {}/", folder.display()));
            lines.push(format!("persistence_file {name}.db"));
        }
        lines.push(match self {
            // Without this option an answer may be delayed by 40 ms (Nagle's algorithm). And by
            // default, mosquitto drops what exceeds 1,000 queued messages for a client.
            Self::Mosquitto => "set_tcp_nodelay true\nmax_queued_messages 0".to_owned(),
            // `bench growth` needs more subscriptions than the default allows.
            _ => "max_subscriptions_per_client 0".to_owned(),
        });
        if let Some(standby) = standby {
            lines.push(format!("standby {standby}\nwithout_standby alone"));
        }
        if let Some(primary) = standby_of {
            lines.push(format!("standby_of {primary}\nwithout_standby alone"));
        }
        if let Some(to) = bridge_to {
            lines.push(format!("connection bench\naddress {to}\nremote_clientid bench"));
            lines.push("restart_timeout 1 2\ntopic load/# out 2".to_owned());
        }
        lines.join("\n") + "\n"
    }
}

/// The files and the bridge of one process of a target.
pub(crate) struct ProcessConfig<'a> {
    pub folder: &'a Path,
    pub name: &'a str,
    pub bridge_to: Option<SocketAddr>,
    /// Where its standby will listen.
    pub standby: Option<SocketAddr>,
    /// The broker whose standby it is.
    pub standby_of: Option<SocketAddr>,
    /// Where it finds the other nodes of its cluster: its own UDP address, and that of the first
    /// node.
    pub cluster: Option<(SocketAddr, SocketAddr)>,
}

impl<'a> ProcessConfig<'a> {
    pub(crate) fn new(folder: &'a Path, name: &'a str) -> Self {
        Self { folder, name, bridge_to: None, standby: None, standby_of: None, cluster: None }
    }
}

impl FromStr for Target {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let with_name = [
            Self::Native,
            Self::Durable,
            Self::Standby,
            Self::Cluster,
            Self::Rumqttd,
            Self::Mosquitto,
            Self::Nats,
            Self::BehindCable { observed: false },
            Self::BehindCable { observed: true },
            Self::BehindCableProcess,
        ];
        if let Some(target) = with_name.into_iter().find(|target| target.to_string() == text) {
            return Ok(target);
        }
        if let Some((_, port)) = text.rsplit_once(':')
            && port.parse::<u16>().is_ok()
        {
            return Ok(Self::Address(text.to_owned()));
        }
        let help = "the targets are native, durable, standby, cluster, rumqttd, mosquitto, nats, \
                    cabled, cabled-seen, cabled-apart or HOST:PORT";
        Err(help.to_owned())
    }
}

impl fmt::Display for Target {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        to.write_str(match self {
            Self::Native => "native",
            Self::Durable => "durable",
            Self::Standby => "standby",
            Self::Cluster => "cluster",
            Self::Rumqttd => "rumqttd",
            Self::Mosquitto => "mosquitto",
            Self::Nats => "nats",
            Self::BehindCable { observed: false } => "cabled",
            Self::BehindCable { observed: true } => "cabled-seen",
            Self::BehindCableProcess => "cabled-apart",
            Self::Address(address) => address,
        })
    }
}

fn own_program() -> Result<PathBuf, LoadError> {
    std::env::current_exe()
        .map_err(|error| LoadError::Io("cannot find the path of this program", error))
}

/// How to start a cable to this address as a separate process.
fn cable_spec<'a>(
    to: SocketAddr,
    folder: &'a Path,
    options: &Options,
) -> Result<ProcessSpec<'a>, LoadError> {
    let program = own_program()?;
    let address = free_address()?;
    let port = address.port().to_string();
    let to = to.to_string();
    let arguments = ["cable", "--port", &port, "--to", &to].map(str::to_owned).into();
    let protocol = options.protocol;
    Ok(ProcessSpec { program, arguments, address, folder, name: "cable", protocol })
}

/// A temporary folder where the options want it. It is removed when the value is dropped.
pub(super) fn folder(options: &Options) -> Result<TempDir, LoadError> {
    let mut builder = tempfile::Builder::new();
    builder.prefix("twinboard-bench-");
    let created = match &options.folder {
        Some(folder) => builder.tempdir_in(folder),
        None => builder.tempdir(),
    };
    created.map_err(|error| LoadError::Io("cannot create a folder for the brokers' files", error))
}

/// Found on `PATH`.
const NATS: &str = "nats-server";

/// Debian installs mosquitto in /usr/sbin, which is not in a user's PATH.
fn mosquitto() -> PathBuf {
    let debian_path = Path::new("/usr/sbin/mosquitto");
    if debian_path.exists() { debian_path.to_owned() } else { "mosquitto".into() }
}

fn resolve(address: &str) -> Result<SocketAddr, LoadError> {
    let to_error = |error| LoadError::Io("cannot resolve the address", error);
    let mut found = address.to_socket_addrs().map_err(to_error)?;
    found.next().ok_or_else(|| to_error(io::ErrorKind::NotFound.into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_parsed_and_displayed() {
        for name in [
            "native",
            "durable",
            "standby",
            "cluster",
            "rumqttd",
            "mosquitto",
            "nats",
            "cabled",
            "cabled-seen",
            "cabled-apart",
            "localhost:1883",
            "[::1]:1883",
            "one:1883,two:1883",
        ] {
            assert_eq!(
                name.parse::<Target>().map(|target| target.to_string()),
                Ok(name.to_owned())
            );
        }
        for name in ["", "nativ", "host", "host:", "host:99999"] {
            assert!(name.parse::<Target>().is_err(), "{name}");
        }
    }

    #[test]
    fn a_conf_has_listener_persistence_and_bridge() {
        let address = ([127, 0, 0, 1], 7).into();
        let config = ProcessConfig::new(Path::new("/f"), "a");
        let conf = Target::Durable.conf(address, &config);
        assert!(conf.starts_with("listener 7 127.0.0.1\n") && conf.contains("_location /f/\n"));
        let bridge = ProcessConfig { bridge_to: Some(([127, 0, 0, 1], 8).into()), ..config };
        let conf = Target::Mosquitto.conf(address, &bridge);
        assert!(conf.contains("address 127.0.0.1:8\n") && !conf.contains("persistence"));
    }
}
