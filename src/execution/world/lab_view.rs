//! The part of a snapshot that mostly the windows read: topics, history, diagnoses, the console,
//! and the state of the user's own programs.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use twinboard_configuration::system::{CableName, HostName, NodeName};
use twinboard_messaging::broker::status::TopicTable;
use twinboard_messaging::mqtt::ClientId;
use twinboard_messaging::text::{shortened, visible};

use super::console::Run;
use super::history::History;
use super::reading::conduct::{Attempts, Conduct};
use super::reading::lost_states::LastStates;
use super::request::Launch;
use super::snapshot::RunState;
use super::stored_data::{StartNote, Unassigned};
use crate::trace::wall_clock::WallClock;
use crate::trace::{Connection, PacketEvent};
use crate::verdict::account::Account;
use crate::verdict::journey::Journeys;
use crate::verdict::ledger::Totals;
use crate::verdict::{Breach, Client, Diagnosis};

/// The part of a snapshot that only Twinboard's own windows read.
#[derive(Debug, Clone, Default)]
pub struct LabView {
    /// The user names of all CONNECT packets so far.
    pub(crate) user_names: Arc<BTreeSet<String>>,
    /// The first topics and filters of all packets.
    pub(crate) first_topics: Arc<BTreeSet<String>>,
    /// Sentences about ports that are not those of the conf files.
    pub notes: Vec<String>,
    /// The topics of the brokers that run.
    pub topics: BTreeMap<HostName, TopicTable>,
    /// How each sensor and each part of the system has changed over time.
    pub history: History,
    /// The ways of the messages, as far as packets show them.
    /// [`Snapshot::follower`](super::Snapshot::follower) adds the rest.
    pub journeys: Journeys,
    /// What each subscriber got, at the time of the verdict.
    pub account: Arc<Account>,
    /// The bridges that are cut because of a loop, each with the note that says so.
    pub loop_cuts: BTreeMap<CableName, Arc<str>>,
    /// The first packets that wait in the cables, in order for each connection and direction.
    pub held: Vec<PacketEvent>,
    /// What a final verdict would find besides the packets: wrong states of programs, and wrong
    /// retained messages.
    pub breaches: Vec<Breach>,
    /// The user's own clients, in the order of their first connections.
    pub clients: Vec<Client>,
    /// The built-in programs whose places such clients have taken.
    pub(crate) successors: BTreeMap<NodeName, Successor>,
    /// The built-in programs whose successors have lost their connections without leaving.
    pub(crate) offline_successors: Vec<NodeName>,
    /// The usual mistakes that these clients have made, the newest first; for a program, since its
    /// last start.
    pub mistakes: Arc<[Diagnosis]>,
    /// All diagnoses: besides `mistakes`, those about config files and about earlier processes.
    pub causes: Arc<[Diagnosis]>,
    /// Counts of what happens too often to be traced each time, such as attempts to connect.
    pub totals: Arc<Totals>,
    /// The connections that balancers forward now.
    pub forwarded: Vec<Arc<Connection>>,
    /// The last lines of the console, oldest first.
    pub console: Vec<Arc<Run>>,
    /// Why the goal of the last command was not reached. Unlike the last error, this is none if the
    /// goal already held.
    pub(crate) why_not_done: Option<String>,
    pub wall_clock: WallClock,
    /// None in simulated time.
    pub live: Option<LiveView>,
}

/// What only a live world has.
#[derive(Debug, Clone)]
pub struct LiveView {
    pub programs: BTreeMap<NodeName, CommandView>,
    /// Whether the trace is ahead of the verdict, which is renewed less often than the snapshots.
    pub has_unjudged_entries: bool,
    /// Whether a cluster of nats-servers owes a publisher its PUBCOMP. It retains a message only just
    /// before that, which can be long after PUBREC.
    pub is_nats_storing: bool,
    /// What the sensors showed at the end of the lab's previous start.
    pub earlier_states: Arc<LastStates>,
    pub start_notes: Arc<[StartNote]>,
    pub unassigned: Arc<[Unassigned]>,
    /// The messages of text clients that each standby holds now.
    pub held_lines: BTreeMap<HostName, u64>,
    /// The nodes that start when the user allows what they execute.
    pub awaiting_consent: BTreeMap<NodeName, Launch>,
    /// The clients from outside that are cut off, each with the cable at whose ports it connects.
    pub cut_clients: BTreeSet<(CableName, ClientId)>,
    pub network: BTreeMap<HostName, NetworkView>,
    /// The ports that the listeners of each broker have now.
    pub ports: BTreeMap<HostName, Vec<u16>>,
    /// The status and the body of the answer to the user's last HTTP request to each board; none
    /// until it comes.
    pub http_answers: BTreeMap<HostName, Option<HttpAnswer>>,
}

/// A client from outside that is connected with the client id of a built-in program, which does not
/// run. Meanwhile, that program's view stands for the client: it runs, and has the states that the
/// client's packets show.
#[derive(Debug, Clone)]
pub struct Successor {
    pub client: Client,
    /// How the built-in program has ended.
    pub built_in: RunState,
    /// When it has connected; `None` if it has only come back after its broker or its cable had failed.
    pub(crate) started_at: Option<Duration>,
}

/// The status and the body of an HTTP response, or why there is none.
pub(crate) type HttpAnswer = Result<(u16, Arc<str>), String>;

/// One of the user's own programs (`kind = "command"`), which runs as a process.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct CommandView {
    /// The end of what it has printed.
    pub output: Arc<str>,
    /// The number of line breaks in all that it has printed.
    pub line_breaks: usize,
    /// False while the output has only lines of the lab, such as `[stopped]`.
    pub has_printed: bool,
    /// Whether it has crashed, and whether it connects.
    pub conduct: Conduct,
}

/// Whether devices on the network can connect to a board.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct NetworkView {
    /// Whether the user can open and close the board to the network. False if the config file has a
    /// listener on the network already.
    pub has_switch: bool,
    pub is_open: bool,
    /// Where devices can connect now.
    pub addresses: Vec<SocketAddr>,
    pub needs_password: bool,
}

impl CommandView {
    /// The last lines of the output that are not empty, as they can be shown.
    pub fn last_lines(&self, count: usize) -> Vec<String> {
        /// The most characters of a line.
        const MAX_LINE: usize = 300;
        let lines =
            self.output.rsplit(['\n', '\r']).filter(|line| !line.trim().is_empty()).take(count);
        let mut lines: Vec<_> =
            lines.map(|line| visible(shortened(line, MAX_LINE).replace('\t', "    "))).collect();
        lines.reverse();
        lines
    }
}

impl LabView {
    /// The output and behaviour of one of the user's programs; `None` for a built-in program, and
    /// in simulated time.
    pub fn command(&self, program: &NodeName) -> Option<&CommandView> {
        self.live.as_ref()?.programs.get(program)
    }

    /// How often a client has tried to connect through this cable.
    pub fn attempts(&self, cable: &str) -> Attempts {
        self.totals.attempts.get(&CableName::new(cable)).copied().unwrap_or_default()
    }

    /// The client of one of the user's programs: a connected one, or else its last one.
    pub fn client_of(&self, program: &NodeName) -> Option<&Client> {
        let clients = self.clients.iter().filter(|client| client.belongs_to(program));
        clients.max_by_key(|client| {
            (client.connection.is_some(), !client.subscriptions.is_empty(), client.since)
        })
    }
}
