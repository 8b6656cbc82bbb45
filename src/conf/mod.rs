//! Parses the files that users write: the boards' `mosquitto.conf` files and `scenario.toml`.
//!
//! ```text
//! builtin, a folder on disk ---> Folder ---> scenario::Scenario     (scenario.toml)
//!                                       +--> mosquitto::Config      (one for each board)
//!                                       +--> ConfError              (file, line, text, what to do)
//! a folder without scenario.toml ---> project ---> without_scenario ---> Folder with copies
//! edit ---> Folder ---> save, machines, security, originals ---> transaction ---> the disk
//! ```
//!
//! Only a few functions read or write files; all others are pure. This module depends on the
//! broker's settings and the types of MQTT, and not on the modules that use it: names of boards,
//! programs and bridges are plain strings here.

pub mod builtin;
pub(crate) mod characters;
mod cluster_toml;
pub mod compatibility;
pub mod edit;
pub mod engine;
pub mod environment;
pub mod error;
pub mod folder;
pub mod machines;
pub mod mosquitto;
mod nearest;
mod originals;
pub(crate) mod project;
pub(crate) mod reach;
pub mod remote;
pub mod save;
pub mod scenario;
pub(crate) mod security;
pub mod text_file;
pub(crate) mod toml_error;
pub(crate) mod transaction;
mod vernemq;
mod without_scenario;
mod without_secrets;
pub mod zip;

pub use engine::{Engine, EngineOverride};
pub use error::{ConfError, Mistake, MistakeKind};
pub use folder::{CheckedScenario, ConfText, Folder, PartialScenario};
pub use project::{KnownAddress, UnclearAddress};
pub use scenario::Scenario;
