//! Keeps old import paths such as `twinboard::conf::Folder` working for users of the library. These
//! items have moved, most of them to `files`, which `conf` must not import. So `conf` re-exports
//! them from here. The crate's own code uses the new paths.

pub use crate::files::discover::{KnownAddress, UnclearAddress};
pub use crate::files::folder::{CheckedScenario, Folder, PartialScenario};

/// What [`Folder`]'s functions for editing take.
pub mod edit {
    pub use crate::files::edit::{SensorText, Template};
}

/// A scenario's folder: `scenario.toml` and the boards' config files.
pub mod folder {
    pub use crate::conf::ConfText;
    pub use crate::conf::paths::is_conf;
    pub use crate::conf::scenario::SCENARIO_FILE;
    pub use crate::files::folder::{CheckedScenario, Folder, PartialScenario, conf_paths};
}

/// The config files for the real machines; see [`Folder::machine_confs`].
pub mod machines {
    pub use crate::files::save::machines::FOLDER;
}

/// Saves the files of a scenario.
pub mod save {
    pub use crate::files::folder::DRAFT;
    pub use crate::files::save::in_place::{forget, merge, replace_text};
}

/// Writes texts as a zip file.
pub mod zip {
    pub use crate::files::save::zip::zip;
}
