//! The formats of the files that users write: `mosquitto.conf` and its relatives, `scenario.toml`
//! and lessons.
//!
//! ```text
//! scenario.toml ---> scenario::Scenario
//! *.conf        ---> mosquitto::Config
//! a mistake     ---> ConfError (file, line, text, what to do)
//! ```
//!
//! This module depends on the broker's settings and the types of MQTT, and not on the modules that
//! use it: names of boards, programs and bridges are plain strings here. A `Folder` has all files
//! of one system.

pub mod advice;
pub mod builtin;
pub mod characters;
pub(crate) mod cluster_toml;
pub mod compatibility;
mod conf_text;
pub mod engine;
pub mod environment;
pub mod error;
pub mod mosquitto;
pub mod nearest;
pub mod node_switch;
pub mod paths;
pub mod reach;
pub mod relay;
pub mod remote;
#[cfg(feature = "live")]
mod restrictions;
pub mod rumqttd;
pub mod scenario;
pub mod secrets;
pub mod site;
pub mod text_file;
pub mod toml_error;
pub(crate) mod vernemq;

pub use conf_text::ConfText;
pub use engine::{Engine, EngineOverride};
pub use error::{ConfError, Mistake, MistakeKind};
pub use scenario::Scenario;
