//! What the windows get to know about stored data, besides the system's own archives. Only a live
//! world has any.

use std::collections::BTreeSet;
use std::path::PathBuf;

use twinboard_configuration::system::HostName;
use twinboard_configuration::system::sensor_keys::RenamedSensor;

/// Why the states after a start may not be those that the user has left.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StartNote {
    /// The names of the engines, on the boards where they have changed.
    OtherEngine {
        before: BTreeSet<String>,
        now: BTreeSet<String>,
    },
    /// `twinboard run --data` has used the data since the windows did.
    ScriptRan,
    /// Another program has changed the system's files since they made the data.
    FilesChanged,
    Renamed(RenamedSensor),
    /// Another program has added this board, and the state of a removed one with its name is archived.
    NamesakeArchived(HostName),
    /// The system began without data, and a folder with the same boards has vanished.
    MayHaveMoved(Unassigned),
}

/// A stored state whose system is gone, or is not known.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unassigned {
    /// The last path of its system, or else what is known of it.
    pub label: String,
    pub state: PathBuf,
    /// The draft that has made this state.
    pub draft: Option<PathBuf>,
    /// Whether that draft reaches further beyond the lab than its saved files.
    pub reaches_out: bool,
}
