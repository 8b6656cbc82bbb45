//! The settings of a broker: its limits and its bridges.
//!
//! Names and defaults are those of mosquitto 2.1's `mosquitto.conf` manual.
//!
//! This folder has plain data, and decides nothing.

pub(super) mod address;
pub mod differences;
pub mod transport;

use core::num::NonZeroU16;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use self::differences::{Difference, MosquittoVersion};
use self::transport::BridgeTls;
use super::access::AccessRules;
use super::access::service::AsService;
use super::bridges::peer;
use crate::mqtt::packet::ProtocolLevel;
use crate::mqtt::{BridgeRules, ClientId, QoS, Topic};

pub use self::address::{Address, is_loopback};

/// All options of one broker. The module `conf` reads them from a config file.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Settings {
    pub limits: Limits,
    /// The limits of the listeners, by their ports, where they differ.
    pub limits_by_port: BTreeMap<u16, Limits>,
    pub access: Arc<AccessRules>,
    /// `persistence`: whether sessions and messages survive a restart.
    pub persistence: bool,
    /// When a broker like mosquitto saves its state.
    pub autosave: Autosave,
    /// The bridges that this broker connects, in the order of the file.
    pub bridges: Vec<BridgeSettings>,
    /// `sys_interval`: how often changed statistics are published under `$SYS`; zero means never.
    pub sys_interval: Duration,
    /// Whether there are trace events for every message. Off where no trace is needed.
    pub trace: bool,
    /// The other machine, if this broker has a standby or is one.
    pub standby: Option<Standby>,
    /// Set if this broker stands for a public service.
    pub service: Option<Arc<AsService>>,
    /// Set if this broker is a node of a cluster.
    pub cluster: Option<Cluster>,
    /// `work_ms`: how long the broker computes on each message, at least and at most.
    pub work: Option<(Duration, Duration)>,
}

impl Settings {
    pub fn set_like_mosquitto(&mut self) {
        for limits in self.limits_by_port.values_mut().chain([&mut self.limits]) {
            limits.like_mosquitto = true;
        }
    }

    /// Takes over what can change while the broker runs.
    pub fn reload(&mut self, new: &Self) {
        self.limits = new.limits.clone();
        self.limits_by_port = new.limits_by_port.clone();
        self.access = Arc::clone(&new.access);
        self.trace = new.trace;
    }
}

/// When a broker like mosquitto saves its state, in addition to a proper stop.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Autosave {
    /// `autosave_interval`, in seconds or changes; 0 means never.
    pub interval: u32,
    /// `autosave_on_changes`: whether changes count, and not seconds.
    pub on_changes: bool,
}

impl Default for Autosave {
    fn default() -> Self {
        Self { interval: 1800, on_changes: false }
    }
}

/// A broker's place in a cluster (not in mosquitto). See `cluster.rs`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cluster {
    /// `cluster_share_sessions`: whether this node fetches the sessions of its clients from other
    /// nodes, and tells new nodes of stopped ones.
    pub shares_sessions: bool,
    /// `cluster_node`: the name of this node.
    pub node: String,
    /// `cluster_secret`: the same at all nodes. It is also their MQTT password.
    pub secret: String,
}

/// A broker's options about its standby (not in mosquitto): see [`crate::standby`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Standby {
    /// `standby` or `standby_of`: where the broker of the other machine listens.
    pub other: Address,
    /// Whether this machine is the standby at the first start: it has `standby_of`.
    pub is_standby: bool,
    /// `standby_secret`: the same at both machines; empty if there is none.
    pub secret: String,
    /// `without_standby refuse`: whether clients are refused while the other machine has no copy.
    pub refuse_alone: bool,
    /// `takeover_after`: how long the primary may be silent, in seconds.
    pub takeover_after_s: u32,
    /// The name of the cable between the two machines: the connection on which the lab sets faults.
    pub cable: String,
}

/// The options that limit clients and their messages, for a whole broker or for one listener.
#[derive(Debug, Clone, PartialEq)]
#[expect(clippy::struct_excessive_bools, reason = "each is an option of mosquitto's")]
pub struct Limits {
    /// `like_mosquitto` (not in mosquitto): whether the broker does what mosquitto does, also where its own way is
    /// better. It saves its state only now and then.
    pub like_mosquitto: bool,
    /// `like_mosquitto 2.0` or `2.1`.
    pub mosquitto_version: MosquittoVersion,
    /// `max_inflight_messages`: QoS 1 and 2 messages in flight to one client. 0 means 65,520.
    pub max_inflight_messages: u16,
    /// `max_inflight_bytes`: their size. 0 means no limit.
    pub max_inflight_bytes: usize,
    /// `max_queued_messages`: messages queued for one client, without those in flight. 0 means no
    /// limit.
    pub max_queued_messages: usize,
    /// Messages queued for one bridge. If `max_queued_messages` is not set, it is as long as the queue for a peer.
    pub max_queued_for_bridge: usize,
    /// `max_queued_bytes`: the size of the messages in one queue. 0 means no limit.
    pub max_queued_bytes: usize,
    /// `max_packet_size`, in bytes: a client that sends a larger packet is disconnected. What
    /// goes out can be larger.
    pub max_packet_size: usize,
    /// `message_size_limit`: the largest payload that is published, in bytes. 0 means no limit.
    pub message_size_limit: usize,
    /// `max_connections`; `None` means no limit.
    pub max_connections: Option<usize>,
    /// `global_max_clients`: sessions of clients, connected or not; `None` means no limit.
    pub global_max_clients: Option<usize>,
    /// `memory_limit`, in bytes, for messages that are retained, queued, in flight or a will. Each
    /// counts once, with its topic, its properties, and an estimate for the message and each
    /// reference to it. Not counted: the allocator's overhead, and the rest of the read buffer that
    /// a large payload shares. Messages beyond the limit are refused. 0 means no limit. (Mosquitto
    /// counts the whole heap.)
    pub memory_limit: usize,
    /// `max_qos`: the highest QoS a client may publish with.
    pub max_qos: QoS,
    /// `retain_available`: whether retained messages are kept at all.
    pub retain_available: bool,
    /// `allow_zero_length_clientid`: whether the broker assigns an id to a client without one.
    pub allow_zero_length_clientid: bool,
    /// `clientid_prefixes`: the beginning of all client ids.
    pub client_id_prefix: String,
    /// `auto_id_prefix`: the beginning of assigned client ids.
    pub auto_id_prefix: String,
    /// `queue_qos0_messages`: whether QoS 0 messages wait for a persistent session that is offline.
    pub queue_qos0_messages: bool,
    /// `upgrade_outgoing_qos`: deliver with the subscription's QoS even if the message was
    /// published with a lower one.
    pub upgrade_outgoing_qos: bool,
    /// `allow_duplicate_messages`: whether a message that matches several subscriptions of one
    /// client is sent once for each.
    pub allow_duplicate_messages: bool,
    /// `wait_for_subscribers` (not in mosquitto): whether publishers wait while a subscriber that
    /// reads has a long queue. Without it the subscriber loses messages, as with mosquitto.
    pub wait_for_subscribers: bool,
    /// `max_subscriptions_per_client` (not in mosquitto): 0 means no limit.
    pub max_subscriptions_per_client: usize,
    /// `max_keepalive`, in seconds: the longest keep-alive of a client. 0 means no limit.
    pub max_keepalive_s: u16,
    /// `persistent_client_expiration`, in seconds: the longest that a session outlives its
    /// connection; `None` means no limit.
    pub persistent_client_expiration_s: Option<u32>,
    /// `accept_protocol_versions`: the versions of MQTT that clients may use.
    pub levels: Vec<ProtocolLevel>,
    /// `use_username_as_clientid`: a client's session belongs to its user, whatever its client id.
    pub username_as_client_id: bool,
    /// `mount_point`: stands before the topics of clients. See `mount_point.rs`.
    pub mount_point: Option<Arc<str>>,
    /// `max_topic_alias`: how many topic aliases a client may use.
    pub max_topic_alias: u16,
    /// `max_topic_alias_broker`: how many the broker uses for a client that allows them.
    pub max_topic_alias_broker: u16,
}

/// [mosquitto.conf manual, `max_queued_messages`]
pub(super) const DEFAULT_QUEUED_MESSAGES: usize = 1000;

impl Limits {
    /// The size limit of a [long queue](Self::has_long_queues).
    pub const LONG_QUEUE_BYTES: usize = 64 << 20;
    /// What a message needs there besides its topic and its payload, about.
    pub const MESSAGE_BYTES: usize = 256;

    /// Whether a client gets a *long queue* while it is offline, or *pauses*: it is connected, and
    /// does not read. That is so unless the config file sets a limit.
    pub fn has_long_queues(&self) -> bool {
        let queues = (self.max_queued_messages, self.max_queued_for_bridge, self.max_queued_bytes);
        queues == (DEFAULT_QUEUED_MESSAGES, peer::MAX_QUEUED, 0) && self.waits_for_subscribers()
    }

    /// How many topic aliases the broker uses at most.
    pub(super) fn outgoing_aliases(&self) -> u16 {
        if self.has(Difference::NoAliases) { 0 } else { self.max_topic_alias_broker }
    }

    pub(super) fn waits_for_subscribers(&self) -> bool {
        self.wait_for_subscribers && !self.has(Difference::ShortQueues)
    }
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            like_mosquitto: false,
            mosquitto_version: MosquittoVersion::default(),
            max_inflight_messages: 20,
            max_inflight_bytes: 0,
            max_queued_messages: DEFAULT_QUEUED_MESSAGES,
            max_queued_for_bridge: peer::MAX_QUEUED,
            max_queued_bytes: 0,
            max_packet_size: 2_000_000,
            message_size_limit: 0,
            max_connections: None,
            global_max_clients: None,
            memory_limit: 0,
            max_qos: QoS::ExactlyOnce,
            retain_available: true,
            allow_zero_length_clientid: true,
            client_id_prefix: String::new(),
            auto_id_prefix: "auto-".to_owned(),
            queue_qos0_messages: false,
            upgrade_outgoing_qos: false,
            allow_duplicate_messages: true,
            wait_for_subscribers: true,
            max_subscriptions_per_client: 10_000,
            max_keepalive_s: 0,
            persistent_client_expiration_s: None,
            levels: vec![ProtocolLevel::V31, ProtocolLevel::V311, ProtocolLevel::V5],
            username_as_client_id: false,
            mount_point: None,
            max_topic_alias: 10,
            max_topic_alias_broker: 10,
        }
    }
}

/// One bridge: a `connection` section.
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "each is an option of mosquitto's")]
pub struct BridgeSettings {
    /// `connection`: the bridge's name.
    pub name: String,
    /// `address`: the remote broker's address, and alternative ones.
    pub addresses: Vec<Address>,
    /// `topic` lines.
    pub rules: BridgeRules,
    pub remote_clientid: ClientId,
    pub local_clientid: ClientId,
    pub remote_username: Option<String>,
    pub remote_password: Option<String>,
    /// `cleansession`: the session at the remote broker ends with the connection.
    pub cleansession: bool,
    /// `local_cleansession`: the local session ends with the connection.
    pub local_cleansession: bool,
    pub keepalive_interval: Duration,
    /// `restart_timeout`.
    pub restart: Restart,
    /// `start_type`.
    pub start: StartType,
    /// `threshold`, for `start_type lazy`.
    pub threshold: usize,
    /// `bridge_protocol_version`.
    pub level: ProtocolLevel,
    /// `bridge_session_expiry_interval`, in seconds: how long the remote broker keeps the session with MQTT 5.
    pub session_expiry_s: u32,
    /// `bridge_receive_maximum`: messages of QoS 1 and 2 in flight to this broker with MQTT 5.
    pub receive_maximum: Option<NonZeroU16>,
    /// `bridge_max_packet_size`: larger packets are not sent, in bytes.
    pub max_packet_size: Option<usize>,
    /// `bridge_max_topic_alias`: how many topic aliases each side may use.
    pub max_topic_alias: u16,
    /// `try_private`: tell the remote broker that this is a bridge.
    pub try_private: bool,
    pub notifications: bool,
    pub notifications_local_only: bool,
    /// `notification_topic`; `None` means `$SYS/broker/connection/<remote_clientid>/state`.
    pub notification_topic: Option<Topic>,
    /// `round_robin`: no address is preferred. Without it, the first one is.
    pub round_robin: bool,
    /// `bridge_attempt_unsubscribe`: unsubscribe at the remote broker from the topics of `out`
    /// rules.
    pub attempt_unsubscribe: bool,
    /// `bridge_outgoing_retain`: messages to the remote broker keep their retain flag.
    pub outgoing_retain: bool,
    /// `peer` (not in mosquitto): both brokers share all messages. See [`super::bridges::peer`].
    pub peer: bool,
    /// `bridge_cafile` and similar options. The core does not read them.
    pub tls: Option<BridgeTls>,
}

/// `start_type`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum StartType {
    /// Connect at the start, and again whenever the connection ends.
    #[default]
    Automatic,
    /// Connect at the start only.
    Once,
    /// Connect when `threshold` messages wait.
    Lazy,
}

impl BridgeSettings {
    /// A bridge with mosquitto's defaults. `host` is the name of this machine: the default
    /// `remote_clientid` contains it, as in mosquitto.
    pub fn new(name: &str, host: &str) -> Self {
        let remote = format!("{host}.{name}");
        Self {
            name: name.to_owned(),
            addresses: Vec::new(),
            rules: BridgeRules::default(),
            local_clientid: ClientId::new(&format!("local.{remote}")),
            remote_clientid: ClientId::new(&remote),
            remote_username: None,
            remote_password: None,
            cleansession: false,
            local_cleansession: false,
            keepalive_interval: Duration::from_mins(1),
            restart: Restart {
                base: Duration::from_secs(5),
                cap: Duration::from_secs(30),
                stable: Duration::from_secs(30),
            },
            start: StartType::Automatic,
            threshold: 10,
            level: ProtocolLevel::V311,
            session_expiry_s: 0,
            receive_maximum: None,
            max_packet_size: None,
            max_topic_alias: 10,
            try_private: true,
            notifications: true,
            notifications_local_only: false,
            notification_topic: None,
            round_robin: false,
            attempt_unsubscribe: true,
            outgoing_retain: true,
            peer: false,
            tls: None,
        }
    }

    /// Whether the remote broker knows that this is a bridge. With MQTT 5, subscriptions always say so. [mosquitto 2.1.2,
    /// `src/bridge.c`]
    pub fn is_known_as_bridge(&self) -> bool {
        self.try_private || self.level == ProtocolLevel::V5
    }

    /// The topic for the state of the bridge's connection: a retained 1 or 0.
    ///
    /// # Panics
    /// Never for settings from `conf`, which checks that the name is a valid topic.
    pub fn notification_topic(&self) -> Topic {
        self.notification_topic.clone().unwrap_or_else(|| {
            let name = format!("$SYS/broker/connection/{}/state", self.remote_clientid);
            Topic::parse(&name).expect("`conf` checks that remote_clientid is valid in a topic")
        })
    }
}

/// `restart_timeout`: how long a bridge waits before it connects again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Restart {
    /// The first and shortest wait.
    pub base: Duration,
    /// The longest wait. If it equals `base`, the wait is constant.
    pub cap: Duration,
    /// After a connection of at least this length, the waits begin at `base` again.
    pub stable: Duration,
}

impl Limits {
    /// Whether the broker does this as mosquitto does, which needs `like_mosquitto`.
    #[inline]
    pub fn has(&self, difference: Difference) -> bool {
        self.like_mosquitto && difference.is_in(self.mosquitto_version)
    }
}

impl Standby {
    /// The name of the cable between the machine with these options and the other one.
    pub fn cable_between(&self, own: &str, other: &str) -> String {
        if self.is_standby { format!("{own}_to_{other}") } else { format!("{other}_to_{own}") }
    }
}
