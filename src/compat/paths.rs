//! The released paths in `conf` of items that are now in modules above it: folders, their editing and their saving. The
//! crate's own code uses those modules directly.

pub use crate::folder::{CheckedScenario, Folder, PartialScenario};
pub use crate::project::{KnownAddress, UnclearAddress};

/// What [`Folder`]'s functions for editing take.
pub mod edit {
    pub use crate::edit::{SensorText, Template};
}

/// A scenario's folder: `scenario.toml` and the boards' config files.
pub mod folder {
    pub use crate::conf::ConfText;
    pub use crate::conf::paths::is_conf;
    pub use crate::conf::scenario::SCENARIO_FILE;
    pub use crate::folder::{CheckedScenario, Folder, PartialScenario, conf_paths};
}

/// The config files for the real machines; see [`Folder::machine_confs`].
pub mod machines {
    pub use crate::saving::machines::FOLDER;
}

/// Saves the files of a scenario.
pub mod save {
    pub use crate::folder::DRAFT;
    pub use crate::saving::save::{forget, merge, replace_text};
}

/// Writes texts as a zip file.
pub mod zip {
    pub use crate::saving::zip::zip;
}
