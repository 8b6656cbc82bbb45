//! The state of a bridge and of its *link*, its connection to the remote broker.
//!
//! A bridge has a session in its own broker. The session stores the messages that wait for the
//! remote broker, and the QoS 2 handshakes of both directions. So a bridge delivers exactly once,
//! even if the connection is cut or the process is killed.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use crate::broker::ids::{ConnId, SessionKey};
use crate::broker::storage::durable::{MessageId, Subscription};
use crate::mqtt::{Filter, PacketId};

/// What changes in a bridge while the broker runs. Its options are in `BridgeSettings`.
#[derive(Debug, Clone)]
pub(crate) struct Bridge {
    pub session: SessionKey,
    pub link: Link,
    /// When the link's timer is due.
    pub deadline: Option<Duration>,
    /// Index of the address in use, or of the last one tried.
    pub address_index: usize,
    /// By the index of an address: the retained messages that needed no sending when the bridge
    /// last left it. It is not stored, so after a restart each other address gets all of them.
    pub retained_when_left: BTreeMap<usize, BTreeSet<MessageId>>,
    /// When [`Timer::Probe`](crate::broker::timers::Timer::Probe) is due.
    pub probe_at: Option<Duration>,
    /// While the bridge uses a fallback address: a connection that only tests the first address.
    pub probe: Option<ConnId>,
    pub has_dialled: bool,
    /// The last wait between two dials. The next wait grows from it.
    pub last_wait: Duration,
    /// Whether the bridge dials again at once if the present try fails.
    pub retries_at_once: bool,
    /// False once the remote broker has refused the bridge bit, by which a CONNECT with
    /// `try_private` says that it comes from a bridge.
    pub accepts_bridge_bit: bool,
    /// False once the remote broker has refused MQTT 5.
    pub accepts_v5: bool,
    /// False once the remote broker has refused a retained will.
    pub accepts_retained_will: bool,
    /// SUBSCRIBE packets without SUBACK, and their filters.
    pub pending_subscribes: VecDeque<(PacketId, Vec<(Filter, Subscription)>)>,
    /// The filters that the remote broker has refused on this connection, and has not granted since.
    pub refused: BTreeSet<Filter>,
    /// When [`Timer::Resubscribe`](crate::broker::timers::Timer::Resubscribe) is due.
    pub resubscribe_at: Option<Duration>,
    /// UNSUBSCRIBE packets without UNSUBACK, and their filters.
    pub pending_unsubscribes: VecDeque<(PacketId, Vec<Filter>)>,
    /// The remote broker's keep-alive, which replaces `keepalive_interval`.
    pub server_keep_alive: Option<Duration>,
    /// Messages delivered to the remote broker.
    pub sent: u64,
    /// Messages accepted from the remote broker.
    pub received: u64,
}

/// The state of a bridge's connection. To dial is to open the connection: see `dial.rs`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Link {
    /// The bridge does not dial until it is started.
    Stopped,
    /// The bridge dials at its `deadline`.
    Waiting { reason: String },
    /// A dial is in progress.
    Dialling,
    /// CONNECT is sent, and CONNACK has not come.
    AwaitingConnack { conn: ConnId },
    /// The remote broker has accepted the bridge.
    Up {
        conn: ConnId,
        since: Duration,
        /// When the unanswered PINGREQ was sent.
        pinged: Option<Duration>,
        /// Whether the first address is dialled while another one is in use.
        probing: bool,
    },
}

impl Bridge {
    /// A bridge that has not dialled yet.
    pub(crate) fn new(session: SessionKey) -> Self {
        Self {
            session,
            link: Link::Waiting { reason: "not dialled yet".to_owned() },
            deadline: None,
            address_index: 0,
            retained_when_left: BTreeMap::new(),
            probe_at: None,
            probe: None,
            has_dialled: false,
            last_wait: Duration::ZERO,
            retries_at_once: false,
            accepts_bridge_bit: true,
            accepts_v5: true,
            accepts_retained_will: true,
            pending_subscribes: VecDeque::new(),
            refused: BTreeSet::new(),
            resubscribe_at: None,
            pending_unsubscribes: VecDeque::new(),
            server_keep_alive: None,
            sent: 0,
            received: 0,
        }
    }
}
