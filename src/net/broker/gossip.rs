//! The nodes of a cluster find each other by gossip over UDP, and name each other to their brokers.
//!
//! ```text
//! seeds --- addresses ---> chitchat <--- signed datagrams ---> the other nodes
//!                             |
//!                             +--- Input::Node (name, MQTT address) ---> the broker of this node
//! ```
//!
//! Each datagram ends with a code that is made from `cluster_secret`. Others are ignored.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use chitchat::transport::{Socket, Transport};
use chitchat::{
    ChitchatConfig, ChitchatHandle, ChitchatId, ChitchatMessage, Deserializable,
    FailureDetectorConfig, NodeState, Serializable, spawn_chitchat,
};
use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;
use time::OffsetDateTime;
use tokio::net::{UdpSocket, lookup_host};
use tokio::sync::watch;
use tokio::task::JoinHandle;

use super::handle::BrokerHandle;
use super::inbox::{InternalEvent, InternalSender};
use super::known_nodes::KnownNodes;
use crate::broker::{Address, Cluster, Input};

/// How often a node speaks with some of the others.
const GOSSIP_EVERY: Duration = Duration::from_millis(500);
/// How often all nodes are named again, for connections that were given up.
const REPEAT_EVERY: Duration = Duration::from_secs(10);
/// How often a node that is alone looks up the names of its seeds. chitchat does that only once a minute.
const LOOK_UP_EVERY: Duration = Duration::from_secs(2);
/// How long a failed node is remembered. Its sessions are kept as long.
const KEEP_FAILED: Duration = Duration::from_hours(1);
/// The largest datagram.
const MAX_DATAGRAM: usize = 65_507;
/// The length of the code at the end of each datagram.
const CODE_BYTES: usize = 32;
/// The key under which each node publishes the address of its MQTT listener.
const MQTT: &str = "mqtt";
/// An address of no machine [RFC 5737]. It shows which address this machine uses for others.
const ELSEWHERE: (Ipv4Addr, u16) = (Ipv4Addr::new(192, 0, 2, 1), 9);

/// Writes a line about the nodes to the log.
pub type NodeLog = Arc<dyn Fn(&str) + Send + Sync>;

/// The membership in a cluster. It ends when this is dropped.
pub struct Membership {
    gossip: Arc<ChitchatHandle>,
    seeking: JoinHandle<()>,
    naming: JoinHandle<()>,
}

impl Drop for Membership {
    fn drop(&mut self) {
        self.gossip.abort();
        self.seeking.abort();
        self.naming.abort();
    }
}

/// Looks for the other nodes, and names them to the broker while it runs. `listen` is a UDP
/// address. The others connect to the first listener of the broker. `known` are nodes of an earlier run. `log` gets a
/// line when nodes come and go, and when something is wrong.
///
/// # Errors
/// When `listen` cannot be bound.
pub async fn join_cluster(
    cluster: &Cluster,
    listen: SocketAddr,
    seeds: &[Address],
    known: KnownNodes,
    broker: &BrokerHandle,
    log: NodeLog,
) -> io::Result<Membership> {
    let ip = match listen.ip() {
        ip if ip.is_unspecified() => own_ip(seeds).await,
        ip => ip,
    };
    let mut mqtt = broker.addresses()[0];
    if mqtt.ip().is_unspecified() {
        mqtt.set_ip(ip);
    }
    // A node that was started again is a new one.
    let generation = OffsetDateTime::now_utc().unix_timestamp_nanos() / 1000;
    let generation = u64::try_from(generation).unwrap_or_default();
    let own = ChitchatId::new(cluster.node.as_str(), generation, (ip, listen.port()).into());
    let config = ChitchatConfig {
        chitchat_id: own.clone(),
        cluster_id: "twinboard".to_owned(),
        gossip_interval: GOSSIP_EVERY,
        listen_addr: listen,
        seed_nodes: seeds
            .iter()
            .map(ToString::to_string)
            .chain(known.addresses().iter().cloned())
            .collect(),
        failure_detector_config: FailureDetectorConfig {
            initial_interval: GOSSIP_EVERY,
            dead_node_grace_period: KEEP_FAILED,
            ..FailureDetectorConfig::default()
        },
        marked_for_deletion_grace_period: KEEP_FAILED,
        catchup_callback: None,
        extra_liveness_predicate: None,
    };
    let transport = SignedTransport { code: code(&cluster.secret), log: Arc::clone(&log) };
    let published = vec![(MQTT.to_owned(), mqtt.to_string())];
    let gossip = spawn_chitchat(config, published, &transport).await;
    let gossip = gossip.map_err(|error| io::Error::other(format!("{error:#}")))?;
    let live = gossip.with_chitchat(|chitchat| chitchat.live_nodes_watcher()).await;
    let gossip = Arc::new(gossip);
    let seeking = tokio::spawn(seek_seeds(Arc::clone(&gossip), seeds.to_vec()));
    let seeds = seeds.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
    let broker = broker.internal_sender.clone();
    let naming = tokio::spawn(name_nodes(own, live, broker, seeds, known, log));
    Ok(Membership { gossip, seeking, naming })
}

/// The addresses that the seeds have now.
async fn look_up(seeds: &[Address]) -> Vec<SocketAddr> {
    let mut addresses = Vec::new();
    for Address { host, port } in seeds {
        addresses.extend(lookup_host((host.as_str(), *port)).await.into_iter().flatten());
    }
    addresses
}

/// The name of a seed may get its addresses late, as that of a headless service of Kubernetes does.
async fn seek_seeds(gossip: Arc<ChitchatHandle>, seeds: Vec<Address>) {
    loop {
        tokio::time::sleep(LOOK_UP_EVERY).await;
        if gossip.with_chitchat(|chitchat| chitchat.live_nodes().count()).await > 1 {
            continue;
        }
        let own = gossip.chitchat_id().gossip_advertise_addr;
        for address in look_up(&seeds).await {
            if address != own && gossip.gossip(address).is_err() {
                return;
            }
        }
    }
}

/// The address that other machines see when this one speaks with the seeds.
async fn own_ip(seeds: &[Address]) -> IpAddr {
    let mut others = look_up(seeds).await;
    others.push(ELSEWHERE.into());
    for other in others {
        // This sends nothing.
        let wildcard: IpAddr =
            if other.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { [0u16; 8].into() };
        if let Ok(socket) = UdpSocket::bind((wildcard, 0)).await
            && socket.connect(other).await.is_ok()
            && let Ok(own) = socket.local_addr()
        {
            return own.ip();
        }
    }
    Ipv4Addr::LOCALHOST.into()
}

/// Names the other nodes to the broker when they come or change, and from time to time.
async fn name_nodes(
    own: ChitchatId,
    mut live: watch::Receiver<BTreeMap<ChitchatId, NodeState>>,
    broker: InternalSender,
    seeds: String,
    mut remembered: KnownNodes,
    log: NodeLog,
) {
    let (mut repeat, mut known) = (tokio::time::interval(REPEAT_EVERY), BTreeMap::new());
    let mut rounds = 0;
    loop {
        let mut nodes = BTreeMap::new();
        let (mut others, mut addresses) = (0, Vec::new());
        // Of a node that was started again, the newest run comes last.
        for (id, state) in live.borrow_and_update().iter().filter(|(id, _)| **id != own) {
            others += 1;
            if id.node_id == own.node_id {
                // An earlier run of this node may seem to live for some seconds.
                if id.generation_id > own.generation_id || rounds > 1 {
                    log(&format!(
                        "the node at {} has the same name as this one, {}: give each its own \
                         `cluster_node`",
                        id.gossip_advertise_addr, own.node_id
                    ));
                }
            } else if let Some(address) = state.get(MQTT).and_then(|text| text.parse().ok()) {
                addresses.push(id.gossip_advertise_addr.to_string());
                let address: SocketAddr = address;
                let address = Address { host: address.ip().to_string(), port: address.port() };
                nodes.insert(id.node_id.to_string(), address);
            }
        }
        if let Err(error) = remembered.add(addresses) {
            log(&format!("the addresses of the nodes cannot be saved: {error}"));
        }
        for (name, address) in &nodes {
            if known.get(name) != Some(address) {
                log(&format!("found the node {name} at {address}"));
            }
            let (name, address) = (name.clone(), address.clone());
            broker.send(InternalEvent::Input(Input::Node { name, address }));
        }
        for name in known.keys().filter(|name| !nodes.contains_key(*name)) {
            log(&format!("the node {name} does not answer any more"));
        }
        known = nodes;
        tokio::select! {
            changed = live.changed() => if changed.is_err() {
                return log("the search for other nodes has ended: restart this broker to find new ones");
            },
            _ = repeat.tick() => {
                rounds += 1;
                // The first tick comes at once.
                if rounds == 2 && others == 0 && !seeds.is_empty() {
                    log(&format!("no other node answers yet at {seeds}"));
                }
            }
        }
    }
}

type Code = Hmac<Sha256>;

fn code(secret: &str) -> Code {
    Code::new_from_slice(secret.as_bytes()).expect("a secret of any length can be used")
}

/// UDP with a code at the end of each datagram.
struct SignedTransport {
    code: Code,
    log: NodeLog,
}

#[async_trait::async_trait]
impl Transport for SignedTransport {
    async fn open(&self, listen: SocketAddr) -> anyhow::Result<Box<dyn Socket>> {
        let socket = UdpSocket::bind(listen).await?;
        Ok(Box::new(SignedSocket {
            socket,
            code: self.code.clone(),
            log: Arc::clone(&self.log),
            refused: None,
            buffer: vec![0; MAX_DATAGRAM],
        }))
    }
}

struct SignedSocket {
    socket: UdpSocket,
    code: Code,
    log: NodeLog,
    /// The last sender with another secret. It is reported once.
    refused: Option<IpAddr>,
    buffer: Vec<u8>,
}

#[async_trait::async_trait]
impl Socket for SignedSocket {
    async fn send(&mut self, to: SocketAddr, message: ChitchatMessage) -> anyhow::Result<()> {
        let mut datagram = message.serialize_to_vec();
        let code = self.code.clone().chain_update(&datagram).finalize();
        datagram.extend_from_slice(&code.into_bytes());
        // A node that cannot be reached now is asked again later.
        if let Err(error) = self.socket.send_to(&datagram, to).await {
            tracing::debug!(%error, "cannot send to the node at {to}");
        }
        Ok(())
    }

    async fn recv(&mut self) -> anyhow::Result<(SocketAddr, ChitchatMessage)> {
        loop {
            // An error tells about an earlier datagram that could not be delivered.
            let Ok((length, from)) = self.socket.recv_from(&mut self.buffer).await else {
                continue;
            };
            let datagram = &self.buffer[..length];
            let Some((mut message, code)) = datagram.split_last_chunk::<CODE_BYTES>() else {
                continue;
            };
            if self.code.clone().chain_update(message).verify_slice(code).is_err() {
                if self.refused.replace(from.ip()) != Some(from.ip()) {
                    (self.log)(&format!("the node at {from} has another `cluster_secret`"));
                }
            } else if let Ok(message) = ChitchatMessage::deserialize(&mut message) {
                return Ok((from, message));
            }
        }
    }
}
