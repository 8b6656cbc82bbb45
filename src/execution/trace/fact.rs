//! A *fact* is something that the verdict must know and no packet shows: for example, that a broker
//! has crashed or a disk was erased. Facts are recorded in the trace, so that a saved trace gives
//! the same verdict as its run. Lists for people leave them out.
//!
//! A trace file has each fact as a note that begins with `$fact `, and goes on in JSON.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::SocketAddr;
use std::time::Duration;

use serde::ser::Error as _;
use serde::{Deserialize, Serialize, Serializer};
use twinboard_configuration::conf::Engine;
use twinboard_configuration::conf::rumqttd::{MAX_RETAINED, Refusal};
use twinboard_configuration::conf::scenario::BreachKind;
use twinboard_configuration::system::{Broker, CableName, HostName, NodeName, System};
use twinboard_messaging::broker::StateChange;
use twinboard_messaging::broker::acl::Acl;
use twinboard_messaging::broker::inventory::PayloadDigest;
use twinboard_messaging::mqtt::{ClientId, Filter, PacketId};

use super::{Endpoint, Note};

const NOTE_START: &str = "$fact ";

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Fact {
    /// The JSON of a fact that only a later version knows.
    #[serde(skip)]
    Unknown(String),
    /// The system from now on.
    System(Box<SystemFacts>),
    Broker {
        board: HostName,
        change: StateChange,
    },
    /// A journal starts with this QoS 2 message, whose PUBREL has not come. The digest is that of
    /// its PUBLISH, and tells a resend from a new message with the same id.
    Unreleased {
        board: HostName,
        client: ClientId,
        packet_id: PacketId,
        digest: u64,
    },
    /// A broker has ended by itself. The first line of `why` says how, and any others are the end
    /// of its log.
    BrokerCrashed {
        board: HostName,
        why: String,
    },
    /// A broker could not be started.
    BrokerNotStarted {
        board: HostName,
        why: String,
    },
    DiskErased {
        board: HostName,
    },
    /// A standby has dropped this number of further messages of text clients, because it has not
    /// taken over.
    LinesDropped {
        board: HostName,
        count: u64,
    },
    /// A broker without events of its own has refused a connection for `max_connections`.
    ConnectionLimit {
        board: HostName,
    },
    /// A relay has not brought something across, because of a limit of rumqttd. `board` has the
    /// relay.
    RelayGap {
        board: HostName,
        bridge: String,
        gap: RelayGap,
    },
    /// Where a client's connection comes from. Its CONNECT follows.
    Address {
        connection: u64,
        address: SocketAddr,
    },
    /// A client closes its connection before its broker does.
    ClosedByClient {
        connection: u64,
    },
    /// The next entry is a PUBLISH that has passed its cable, but whose receiver has closed the
    /// connection, or closes it without reading further messages.
    ReceiverClosed,
    /// A PUBLISH that a broker has sent to a balancer has also reached the client.
    Forwarded {
        client: Option<ClientId>,
        payload: PayloadDigest,
    },
    /// The attempts to connect through a cable, in the whole run so far.
    Attempts {
        cable: CableName,
        attempts: Attempts,
    },
    /// One of the user's programs is a new process.
    ProgramStarted {
        program: NodeName,
    },
    /// A program with sensors restarts with other settings, and keeps its states. Only the verdict
    /// takes that for a restart.
    ProgramEdited {
        program: NodeName,
    },
    /// An edit has waited in vain, and goes on.
    EditWaitExpired {
        awaited: EditWait,
        timeout_ms: u64,
    },
    /// One of the user's programs has ended by itself, and not by a step of the script.
    ProgramEnded {
        program: NodeName,
        is_success: bool,
    },
    /// The connection of a client from outside that has taken the place of a built-in program; none
    /// when it has ended, or the program runs again.
    Successor {
        program: NodeName,
        connection: Option<u64>,
    },
    /// A built-in program has ended before it processed this number of received messages.
    Unprocessed {
        program: NodeName,
        count: u64,
    },
    /// The user has changed a sensor of one of their own programs.
    Click {
        program: NodeName,
    },
    /// The computer has slept, or its clock was set. For later entries, the
    /// [time of day](super::wall_clock) is so far ahead of their times.
    ClockJumped {
        ahead_ms: i64,
    },
    /// The final verdict was given at this point. It stands unless a command follows.
    Concluded(Conclusion),
}

/// What an edit waits for, so that it loses no message and no state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum EditWait {
    /// The messages that are under way arrive before a program ends.
    EarlierMessages,
    /// The bridges connect again after a broker's persistence was switched.
    Bridges,
    /// The other clients of that broker connect again.
    Clients,
    /// The restarted programs know the states of their sensors.
    RestoredPrograms,
    /// What these programs publish at their start arrives.
    FirstMessages,
}

/// What the verdict must know about the configuration of a system.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct SystemFacts {
    /// The user's own programs, and the clients of the console.
    pub own_programs: BTreeSet<NodeName>,
    /// The programs that run on each board.
    #[serde(default)]
    pub programs: BTreeMap<HostName, BTreeSet<NodeName>>,
    /// The `max_packet_size` of each broker.
    pub packet_limits: BTreeMap<HostName, usize>,
    /// The brokers that lose their state when they end.
    pub without_persistence: BTreeSet<HostName>,
    /// The brokers that are rumqttd, whose losses have known causes.
    #[serde(default)]
    pub rumqttd: BTreeSet<HostName>,
    /// The rumqttd hosts that have Twinboard's journal.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub with_journal: BTreeSet<HostName>,
    /// The brokers that run outside the lab, and have clients that it does not see.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub remote: BTreeSet<HostName>,
    /// The built-in programs that subscribe.
    #[serde(default)]
    pub subscribers: BTreeMap<NodeName, SubscriberFacts>,
    /// The bridges between peers.
    #[serde(default)]
    pub peer_links: BTreeSet<CableName>,
    #[serde(default)]
    pub cluster_nodes: BTreeSet<HostName>,
    /// The ACLs of native brokers. The others are in an event of their own.
    #[serde(default)]
    pub access_lists: BTreeMap<HostName, Acl>,
    /// The listeners whose ACL differs from that of their broker's first one, by their ports. `None`
    /// allows everything.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub listener_acls: BTreeMap<HostName, Vec<(u16, Option<Acl>)>>,
    /// The `max_queued_messages` of each mosquitto that has such a limit.
    #[serde(default)]
    pub queue_limits: BTreeMap<HostName, u64>,
    /// The brokers that have `queue_qos0_messages`.
    #[serde(default)]
    pub queue_qos0: BTreeSet<HostName>,
    /// The brokers whose bridges accept what the subscriptions of earlier rules still bring.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub with_old_subscriptions: BTreeSet<HostName>,
    /// The brokers that have `work_ms`, with the longest time for one message.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub computing: BTreeMap<HostName, Duration>,
}

/// What the settings of a program say about its session.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SubscriberFacts {
    pub client: ClientId,
    pub filters: BTreeSet<Filter>,
    /// Its board, if that is a spare one, which may leave the system.
    pub spare_board: Option<HostName>,
    /// Whether it is a tally. That counts messages of any kind, and also checks those with a number.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_tally: bool,
}

/// What a relay has not brought across.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RelayGap {
    /// A message at which rumqttd would close the relay's connection.
    Message(Refusal),
    /// The retained messages for this filter beyond those that rumqttd sends, if there are any.
    Retained(Filter),
    /// The newest retained messages for this filter, if a renewed subscription has replaced them.
    Renewed(Filter),
}

impl fmt::Display for RelayGap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Message(refusal) => write!(f, "a message is dropped, because {refusal}"),
            Self::Retained(filter) => write!(
                f,
                "retained messages for {filter} may be missing, because rumqttd sends only \
                 {MAX_RETAINED} for a filter"
            ),
            Self::Renewed(filter) => write!(
                f,
                "old retained messages for {filter} may have replaced newer ones, because the \
                 relay had to subscribe anew"
            ),
        }
    }
}

/// The attempts to connect through a cable while it was cut or silent, or while its broker outside
/// the lab could not be reached.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Attempts {
    pub count: u64,
    pub most_per_second: u32,
}

/// What was found at the end of a run by asking its brokers, programs and cables.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Conclusion {
    /// Whether the cables were known to hold no packet.
    pub is_settled: bool,
    pub breaches: Vec<(BreachKind, String)>,
    pub notes: Vec<Note>,
}

impl Fact {
    /// Writes the text of its note.
    pub(super) fn write<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let json = match self {
            Self::Unknown(json) => json.clone(),
            known => serde_json::to_string(known).map_err(S::Error::custom)?,
        };
        serializer.serialize_str(&format!("{NOTE_START}{json}"))
    }

    /// The fact in a note of a trace file, if it has one.
    pub(super) fn read(note: &str) -> Option<Self> {
        let json = note.strip_prefix(NOTE_START)?;
        Some(serde_json::from_str(json).unwrap_or_else(|_| Self::Unknown(json.to_owned())))
    }
}

impl SystemFacts {
    pub(crate) fn of(system: &System) -> Self {
        let mut facts = Self::default();
        let own_programs = system.programs().filter(|(.., program)| !program.setup.is_built_in());
        facts.own_programs.extend(own_programs.map(|(_, name, _)| name.clone()));
        for (index, name, program) in system.programs() {
            let host = &system.hosts[index.host];
            facts.programs.entry(host.name.clone()).or_default().insert(name.clone());
            let settings = &program.setup.facts;
            if program.setup.is_built_in() && !settings.subscribes.is_empty() {
                let client = settings.session.client_id.clone();
                let filters =
                    settings.subscribes.iter().map(|(filter, _)| filter.clone()).collect();
                let spare_board = if host.spare { Some(host.name.clone()) } else { None };
                let is_tally = program.setup.can("counted");
                let subscriber = SubscriberFacts { client, filters, spare_board, is_tally };
                facts.subscribers.insert(name.clone(), subscriber);
            }
        }
        for (_, host, broker) in system.brokers() {
            facts.packet_limits.insert(host.name.clone(), broker.settings.limits.max_packet_size);
            if broker.engine == Engine::Rumqttd {
                facts.rumqttd.insert(host.name.clone());
            }
            if broker.has_journal() {
                facts.with_journal.insert(host.name.clone());
            }
            if broker.is_remote() {
                facts.remote.insert(host.name.clone());
                continue;
            }
            facts.add_routing(&host.name, broker);
            // A broker with a standby may get its state back from it.
            if !broker.settings.persistence && broker.settings.standby.is_none() {
                facts.without_persistence.insert(host.name.clone());
            }
        }
        facts
    }

    /// The ACL of a listener that has [one of its own](super::Connection::acl_port).
    pub(crate) fn listener_acl(&self, broker: &Endpoint, port: u16) -> Option<&Acl> {
        let listeners = self.listener_acls.get(broker.as_board()?)?;
        listeners.iter().find(|(other, _)| *other == port)?.1.as_ref()
    }

    /// Adds the settings that decide who gets the messages of a broker.
    fn add_routing(&mut self, board: &HostName, broker: &Broker) {
        let settings = &broker.settings;
        let peers = settings.bridges.iter().filter(|bridge| bridge.peer);
        self.peer_links.extend(peers.map(|bridge| CableName::new(&bridge.name)));
        if settings.cluster.is_some() {
            self.cluster_nodes.insert(board.clone());
        }
        if broker.engine == Engine::Native
            && let Some(acl) = &settings.access.common.acl
        {
            self.access_lists.insert(board.clone(), acl.clone());
        }
        for (port, access) in &settings.access.by_port {
            if settings.access.has_own_acl(*port) {
                self.listener_acls
                    .entry(board.clone())
                    .or_default()
                    .push((*port, access.acl.clone()));
            }
        }
        if broker.engine == Engine::Mosquitto && settings.limits.max_queued_messages > 0 {
            self.queue_limits.insert(board.clone(), settings.limits.max_queued_messages as u64);
        }
        if broker.acts_as_mosquitto() {
            self.with_old_subscriptions.insert(board.clone());
        }
        if let Some((_, most)) = broker.settings.work {
            self.computing.insert(board.clone(), most);
        }
        if settings.limits.queue_qos0_messages {
            self.queue_qos0.insert(board.clone());
        }
    }

    pub(crate) fn is_remote(&self, broker: &Endpoint) -> bool {
        broker.as_board().is_some_and(|board| self.remote.contains(board))
    }

    pub(crate) fn has_journal(&self, broker: &Endpoint) -> bool {
        broker.as_board().is_some_and(|board| self.with_journal.contains(board))
    }

    pub(crate) fn is_rumqttd(&self, broker: &Endpoint) -> bool {
        broker.as_board().is_some_and(|board| self.rumqttd.contains(board))
    }
}
