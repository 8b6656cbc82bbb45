//! What a [`Config`](super::Config) knows besides the values of its options: which lines have
//! decided something, and where the real broker runs. Line numbers count through the joined text.

pub(super) mod origins;
pub(crate) mod outside;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::conf::advice::allow::AllowedLine;
use crate::conf::reach::ListenerReach;
use crate::conf::site::{Image, Site};

/// The lines and files that decide who can connect.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AccessSources {
    /// The line that decides how clients log in, by the line of their listener.
    pub logins: BTreeMap<usize, usize>,
    /// The lines of the listeners that `bind_interface` keeps on the loopback.
    pub on_loopback_interface: BTreeSet<usize>,
    /// The lines of the listeners whose loopback address some builds of mosquitto ignore.
    pub doubtful_addresses: BTreeSet<usize>,
    /// The line with `per_listener_settings true`.
    pub per_listener: Option<usize>,
    /// The line of a certificate without its key, or of a key without its certificate, by the line
    /// of their listener.
    pub half_certificates: BTreeMap<usize, usize>,
    /// The names of the password files and ACLs, as mistakes have them.
    pub files: BTreeSet<String>,
}

/// The lines whose effect is not known.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Unread {
    /// The `include_dir` lines whose files cannot be read.
    pub includes: Vec<usize>,
    /// The lines of another broker's config file that are not translated, each with the name of its
    /// option. These numbers count through that file.
    pub options: Vec<(usize, String)>,
}

/// Which findings the user has silenced, and what else advice must know.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Advice {
    /// What the comments in all files of the broker allow, also in its ACL and its compose file.
    pub allowed: Vec<AllowedLine>,
    /// The line of `log_dest file`. The line numbers of the options have only the last `log_dest`.
    pub log_file_line: Option<usize>,
    /// Whether `max_keepalive` is below 10. The settings lack the value for a version that ignores it.
    pub has_short_max_keepalive: bool,
}

/// Which software the real broker is, where it runs, and how it is reached.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Deployment {
    /// None for the broker of a scenario.
    pub site: Option<Arc<Site>>,
    /// The mosquitto of its container; none if it has no container, or another image.
    pub image: Option<Image>,
    /// Its name, if it is neither Twinboard's nor mosquitto. Its failures cannot be simulated.
    pub other_broker: Option<&'static str>,
    /// Whether the file only describes a broker that runs outside the lab.
    pub is_external: bool,
    /// Who can reach the listeners of a scenario's board.
    pub reach: Vec<ListenerReach>,
}

/// The programs of a scenario that connect to the broker.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Programs {
    /// The user name and the port with which each program connects.
    pub logins: BTreeMap<String, (Option<String>, u16)>,
    /// The names of the programs that the user has written. What they publish is not known.
    pub commands: Vec<String>,
}
