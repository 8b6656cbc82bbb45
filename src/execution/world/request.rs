//! All that can be asked of a world. The windows send these requests over one channel, in real and
//! in simulated time, and `commands` carries them out.

use std::path::PathBuf;
use std::sync::Arc;

use twinboard_configuration::system::consent::Code;
use twinboard_configuration::system::{CableName, Command, HostName, NodeName, System};
use twinboard_messaging::mqtt::Message;

use crate::verdict::ledger::SessionKey;

/// This many requests may wait for a world.
pub const MAX_WAITING_REQUESTS: usize = 256;

/// A request to a world. Its `Debug` leaves out the passwords of console lines and of HTTP calls.
#[derive(Debug, Clone, PartialEq)]
pub enum Request {
    Command(Command),
    Live(LiveRequest),
}

/// What only a person at a window or a test can ask for, and only of a live world. No script can do
/// it.
#[derive(Debug, Clone, PartialEq)]
pub enum LiveRequest {
    /// Allows this code until the world ends, and starts the nodes that wait for that.
    Allow(Vec<Launch>),
    /// Leaves the nodes that wait for consent stopped.
    Decline,
    /// Cuts off one client from outside the system, or lets it connect again.
    CutClient {
        session: SessionKey,
        is_cut: bool,
    },
    /// Lets a board's broker listen on the network, or only on this machine.
    OpenToNetwork {
        board: HostName,
        is_open: bool,
    },
    /// Sends a request to the HTTP listener of this board.
    SendHttp(HostName, HttpCall),
    /// After *Save as*: copies the state to this data folder, and goes on there.
    CopyDataTo {
        folder: PathBuf,
        /// Whether the old data folder keeps the state only as an archive.
        archives_old: bool,
    },
    /// Changes the system and its state while all nodes are stopped, so that no files run on the
    /// state of others.
    ChangeWithState(Arc<System>, StateSwap),
    /// Before a change adds these boards: archives the states of removed boards with their names.
    /// `change` is a number that no other change has.
    ArchiveNamesakes {
        change: u64,
        boards: Vec<HostName>,
    },
    /// After that change is undone, and before it is done again: exchanges the states of these
    /// boards with the archived ones.
    SwapWithNamesakes {
        change: u64,
        boards: Vec<HostName>,
    },
    Trial(TrialRequest),
}

/// How the brokers' state changes together with the files. The old state is archived.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StateSwap {
    /// The draft that gets a copy of the old state.
    pub copy_for: Option<PathBuf>,
    pub next: NextState,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NextState {
    Empty,
    /// That of the draft at this path, which runs from now on.
    OfDraft(PathBuf),
    /// That of a draft which keeps it, too.
    CopyOfDraft(PathBuf),
}

/// The steps that only `twinboard test` needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TrialRequest {
    /// Sends SIGTERM to a program of the user, and does not wait for its end.
    AskToStop(NodeName),
    /// Counts the program's next attempt to connect to this broker, which is down.
    WatchClosedPorts { broker: NodeName, program: NodeName },
    /// Resets the connections of a cable. Until it is mended, each CONNECT gets the answer "server
    /// unavailable".
    Refuse(CableName),
    /// Publishes messages at a broker, with a client of the test.
    Publish { broker: NodeName, messages: Vec<Message> },
}

impl TrialRequest {
    /// The client id of [`Self::Publish`].
    pub(crate) const PUBLISHER: &str = "twinboard-test";
}

impl From<TrialRequest> for Request {
    fn from(request: TrialRequest) -> Self {
        LiveRequest::Trial(request).into()
    }
}

/// An HTTP request without its host.
#[derive(Clone, PartialEq, Eq)]
pub struct HttpCall {
    /// The index of the listener among those of its broker.
    pub listener: usize,
    pub path: &'static str,
    /// With a body, the method is POST, and otherwise GET.
    pub body: Option<String>,
    /// `NAME:PASSWORD` or an API key; may be empty.
    pub login: String,
}

impl std::fmt::Debug for HttpCall {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("HttpCall").field("path", &self.path).finish_non_exhaustive()
    }
}

/// What a user allows to be executed.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Launch {
    pub folder: PathBuf,
    pub code: Code,
}

impl LiveRequest {
    /// The error of a simulated world.
    pub(crate) const NEEDS_REAL_TIME: &str = "this is possible only in real time";
}

impl From<Command> for Request {
    fn from(command: Command) -> Self {
        Self::Command(command)
    }
}

impl From<LiveRequest> for Request {
    fn from(request: LiveRequest) -> Self {
        Self::Live(request)
    }
}
