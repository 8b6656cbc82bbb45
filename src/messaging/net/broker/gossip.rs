//! Lets the nodes of a cluster find each other, by gossip over UDP with the crate chitchat. A node
//! begins with its seeds, the addresses in its config file. Each node that it finds is announced to
//! the local broker, which then connects to it over MQTT.
//!
//! ```text
//! seeds --- addresses ---> chitchat <--- signed datagrams ---> the other nodes
//!                             |
//!                             +--- Input::Node (name, MQTT address) ---> the broker of this node
//! ```
//!
//! Each datagram is signed with an HMAC of `cluster_secret`. Without it, a datagram is ignored.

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
/// How often all nodes are announced again, so that the broker retries those it has given up.
const REPEAT_EVERY: Duration = Duration::from_secs(10);
/// How often a node that is alone looks up the names of its seeds. chitchat does that only once a
/// minute.
const LOOK_UP_EVERY: Duration = Duration::from_secs(2);
/// How long a failed node is remembered. Its sessions are kept as long.
const KEEP_FAILED: Duration = Duration::from_hours(1);
/// The largest datagram.
const MAX_DATAGRAM: usize = 65_507;
/// The length of the signature at the end of each datagram.
const SIGNATURE_BYTES: usize = 32;
/// The key under which each node publishes the address of its MQTT listener.
const MQTT_ADDRESS_KEY: &str = "mqtt";
/// An address of no machine [RFC 5737]. It shows which address this machine uses for others.
const ELSEWHERE: (Ipv4Addr, u16) = (Ipv4Addr::new(192, 0, 2, 1), 9);

/// Writes a line about the nodes to the log.
pub type NodeLog = Arc<dyn Fn(&str) + Send + Sync>;

/// The membership in a cluster. It ends when this is dropped.
pub struct Membership {
    gossip: Arc<ChitchatHandle>,
    seeking: JoinHandle<()>,
    announcing: JoinHandle<()>,
}

impl Drop for Membership {
    fn drop(&mut self) {
        self.gossip.abort();
        self.seeking.abort();
        self.announcing.abort();
    }
}

/// Looks for the other nodes, and announces them to the broker while it runs. `listen` is the UDP
/// address for gossip; for MQTT, the others connect to the broker's first listener. `known` has the
/// nodes of earlier runs. `log` gets a line when nodes come and go, and when something is wrong.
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
    let own_id = ChitchatId::new(cluster.node.as_str(), generation, (ip, listen.port()).into());
    let config = gossip_config(own_id.clone(), listen, seeds, &known);
    let transport = SignedTransport { signer: signer(&cluster.secret), log: Arc::clone(&log) };
    let published = vec![(MQTT_ADDRESS_KEY.to_owned(), mqtt.to_string())];
    let gossip = spawn_chitchat(config, published, &transport).await;
    let gossip = gossip.map_err(|error| io::Error::other(format!("{error:#}")))?;
    let live = gossip.with_chitchat(|chitchat| chitchat.live_nodes_watcher()).await;
    let gossip = Arc::new(gossip);
    let seeking = tokio::spawn(seek_seeds(Arc::clone(&gossip), seeds.to_vec()));
    let seeds = seeds.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
    let broker = broker.internal_sender.clone();
    let announcing = tokio::spawn(announce_nodes(own_id, live, broker, seeds, known, log));
    Ok(Membership { gossip, seeking, announcing })
}

fn gossip_config(
    own_id: ChitchatId,
    listen: SocketAddr,
    seeds: &[Address],
    known_nodes: &KnownNodes,
) -> ChitchatConfig {
    let seeds = seeds.iter().map(ToString::to_string);
    ChitchatConfig {
        chitchat_id: own_id,
        cluster_id: "twinboard".to_owned(),
        gossip_interval: GOSSIP_EVERY,
        listen_addr: listen,
        seed_nodes: seeds.chain(known_nodes.addresses().iter().cloned()).collect(),
        failure_detector_config: FailureDetectorConfig {
            initial_interval: GOSSIP_EVERY,
            dead_node_grace_period: KEEP_FAILED,
            ..FailureDetectorConfig::default()
        },
        marked_for_deletion_grace_period: KEEP_FAILED,
        catchup_callback: None,
        extra_liveness_predicate: None,
    }
}

/// The addresses that the seeds have now.
async fn look_up(seeds: &[Address]) -> Vec<SocketAddr> {
    let mut addresses = Vec::new();
    for Address { host, port } in seeds {
        if let Ok(resolved) = lookup_host((host.as_str(), *port)).await {
            addresses.extend(resolved);
        }
    }
    addresses
}

/// Looks up the seeds and contacts them while this node is alone. The name of a seed may get its
/// addresses late, as that of a headless service of Kubernetes does.
async fn seek_seeds(gossip: Arc<ChitchatHandle>, seeds: Vec<Address>) {
    loop {
        tokio::time::sleep(LOOK_UP_EVERY).await;
        if gossip.with_chitchat(|chitchat| chitchat.live_nodes().count()).await > 1 {
            continue;
        }
        let own_address = gossip.chitchat_id().gossip_advertise_addr;
        for address in look_up(&seeds).await {
            if address != own_address && gossip.gossip(address).is_err() {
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
        // Connecting a UDP socket sends nothing: the system only chooses the local address.
        let wildcard: IpAddr =
            if other.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { [0u16; 8].into() };
        if let Ok(socket) = UdpSocket::bind((wildcard, 0)).await
            && socket.connect(other).await.is_ok()
            && let Ok(local_address) = socket.local_addr()
        {
            return local_address.ip();
        }
    }
    Ipv4Addr::LOCALHOST.into()
}

/// The other nodes that gossip takes to be alive at one moment.
#[derive(Default)]
struct OtherNodes {
    /// Also counts the nodes that cannot be used, such as one with the name of this node.
    count: usize,
    gossip_addresses: Vec<String>,
    /// The MQTT listener of each node, by its name.
    listeners: BTreeMap<String, Address>,
}

impl OtherNodes {
    /// Reads the nodes in `live`, and logs those with the name of this node. While this node
    /// `is_starting`, an older one is not logged: an earlier run may seem to live for some seconds.
    fn read(
        live: &BTreeMap<ChitchatId, NodeState>,
        own_id: &ChitchatId,
        is_starting: bool,
        log: &NodeLog,
    ) -> Self {
        let mut others = Self::default();
        // Of a node that was started again, the newest run comes last.
        for (id, state) in live.iter().filter(|(id, _)| *id != own_id) {
            others.count += 1;
            if id.node_id == own_id.node_id {
                if id.generation_id > own_id.generation_id || !is_starting {
                    log(&format!(
                        "the node at {} has the same name as this one, {}: give each its own \
                         `cluster_node`",
                        id.gossip_advertise_addr, own_id.node_id
                    ));
                }
            } else if let Some(text) = state.get(MQTT_ADDRESS_KEY)
                && let Ok(address) = text.parse::<SocketAddr>()
            {
                others.gossip_addresses.push(id.gossip_advertise_addr.to_string());
                let address = Address { host: address.ip().to_string(), port: address.port() };
                others.listeners.insert(id.node_id.to_string(), address);
            }
        }
        others
    }
}

/// Announces the other nodes to the broker when they come or change, and from time to time.
async fn announce_nodes(
    own_id: ChitchatId,
    mut live: watch::Receiver<BTreeMap<ChitchatId, NodeState>>,
    broker: InternalSender,
    seeds: String,
    mut remembered: KnownNodes,
    log: NodeLog,
) {
    let mut repeat = tokio::time::interval(REPEAT_EVERY);
    let mut announced = BTreeMap::new();
    let mut ticks = 0;
    loop {
        let is_starting = ticks <= 1;
        let others = OtherNodes::read(&live.borrow_and_update(), &own_id, is_starting, &log);
        if let Err(error) = remembered.add(others.gossip_addresses) {
            log(&format!("the addresses of the nodes cannot be saved: {error}"));
        }
        for (name, address) in &others.listeners {
            if announced.get(name) != Some(address) {
                log(&format!("found the node {name} at {address}"));
            }
            let node = Input::Node { name: name.clone(), address: address.clone() };
            broker.send(InternalEvent::Input(node));
        }
        for name in announced.keys().filter(|name| !others.listeners.contains_key(*name)) {
            log(&format!("the node {name} does not answer any more"));
        }
        announced = others.listeners;
        tokio::select! {
            changed = live.changed() => if changed.is_err() {
                log("the search for other nodes has ended: restart this broker to find new ones");
                return;
            },
            _ = repeat.tick() => {
                ticks += 1;
                // The first tick comes at once.
                if ticks == 2 && others.count == 0 && !seeds.is_empty() {
                    log(&format!("no other node answers yet at {seeds}"));
                }
            }
        }
    }
}

type Signer = Hmac<Sha256>;

fn signer(secret: &str) -> Signer {
    Signer::new_from_slice(secret.as_bytes()).expect("a secret of any length can be used")
}

/// UDP with a signature at the end of each datagram.
struct SignedTransport {
    signer: Signer,
    log: NodeLog,
}

#[async_trait::async_trait]
impl Transport for SignedTransport {
    async fn open(&self, listen: SocketAddr) -> anyhow::Result<Box<dyn Socket>> {
        let socket = UdpSocket::bind(listen).await?;
        Ok(Box::new(SignedSocket {
            socket,
            signer: self.signer.clone(),
            log: Arc::clone(&self.log),
            refused: None,
            buffer: vec![0; MAX_DATAGRAM],
        }))
    }
}

struct SignedSocket {
    socket: UdpSocket,
    signer: Signer,
    log: NodeLog,
    /// The last sender with another secret. It is reported once.
    refused: Option<IpAddr>,
    buffer: Vec<u8>,
}

#[async_trait::async_trait]
impl Socket for SignedSocket {
    async fn send(&mut self, to: SocketAddr, message: ChitchatMessage) -> anyhow::Result<()> {
        let mut datagram = message.serialize_to_vec();
        let signature = self.signer.clone().chain_update(&datagram).finalize();
        datagram.extend_from_slice(&signature.into_bytes());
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
            let Some((mut message, signature)) = datagram.split_last_chunk::<SIGNATURE_BYTES>()
            else {
                continue;
            };
            if self.signer.clone().chain_update(message).verify_slice(signature).is_err() {
                if self.refused.replace(from.ip()) != Some(from.ip()) {
                    (self.log)(&format!("the node at {from} has another `cluster_secret`"));
                }
            } else if let Ok(message) = ChitchatMessage::deserialize(&mut message) {
                return Ok((from, message));
            }
        }
    }
}
