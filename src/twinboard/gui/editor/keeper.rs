//! What the windows know of the places where systems keep their data and their drafts. The command
//! line chooses those. A browser and a lesson have none.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::files::save::draft::Draft;

pub(crate) trait DataKeeper: std::fmt::Debug + Send + Sync {
    /// Whether brokers run on the system's data. In simulated time, they do not.
    fn is_live(&self) -> bool;

    /// The draft of this system that runs since the start, or is offered.
    fn found_draft(&self) -> Option<&FoundDraft>;

    /// The name or the path of another system that this start offers.
    fn last_work(&self) -> Option<&str>;

    /// Whether the draft of the last work reaches further beyond the lab than its first files.
    fn last_work_reaches_out(&self, draft: &Draft) -> bool;

    /// Notes that the last work was on this system.
    fn note_work(&self);

    /// Notes that the user has accepted or declined the data of a folder that has vanished.
    fn end_offer_of_data(&self);

    /// The folder for a draft that begins now.
    fn new_draft(&self) -> PathBuf;

    /// Notes that the Lab has written these files into the system's folder.
    fn saved(&self, files: &Folder);

    /// The boards that were added since then, and have run on the present data.
    fn added_boards(&self) -> BTreeSet<String>;

    /// Makes room for the data of a system that was just saved in a new folder.
    fn saved_as(&self, folder: &Path) -> Result<NewData, String>;

    /// Whether another process runs the system with this name or path in real time.
    fn runs_elsewhere(&self, scenario: &str) -> bool;

    /// Whether a broker of the system could not listen at this address, because a program does.
    fn is_port_in_use(&self, address: SocketAddr) -> bool;

    /// The options that a later start needs to find the present data.
    fn options(&self) -> Vec<String>;
}

/// Where a system's data is after *Save as*.
#[derive(Debug)]
pub(crate) struct NewData {
    pub folder: PathBuf,
    /// Whether the old data folder stays that of a system which can start again.
    pub leaves_original: bool,
}

/// The draft that a start has found for its system.
#[derive(Debug)]
pub(crate) struct FoundDraft {
    pub path: PathBuf,
    pub draft: Draft,
    /// `None` if it runs.
    pub not_started: Option<NotStarted>,
}

/// Why a draft is only offered.
#[derive(Debug)]
#[cfg_attr(not(feature = "live"), expect(dead_code, reason = "only a desktop has a keeper"))]
pub(crate) enum NotStarted {
    /// With the mistakes in its files.
    CannotStart(String),
    /// It reaches further beyond the lab than the saved files do.
    ReachesOut,
    /// The saved or built-in files have changed since it ran.
    FilesChanged,
    /// The user has asked for the saved files, or it is not known to have run last.
    OtherFilesRun,
}
