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
//! use it: names of boards, programs and bridges are plain strings here. A [`Folder`] has all files
//! of one system.

pub(crate) mod advice;
pub mod builtin;
pub(crate) mod characters;
pub(crate) mod cluster_toml;
pub mod compatibility;
mod conf_text;
pub mod engine;
pub mod environment;
pub mod error;
pub mod mosquitto;
pub(crate) mod nearest;
pub(crate) mod paths;
pub(crate) mod reach;
pub(crate) mod relay;
pub mod remote;
#[cfg(feature = "live")]
mod restrictions;
pub(crate) mod rumqttd;
pub mod scenario;
pub(crate) mod site;
pub mod text_file;
pub(crate) mod toml_error;
pub(crate) mod vernemq;

pub use crate::compat::paths::*;
pub use conf_text::ConfText;
pub use engine::{Engine, EngineOverride};
pub use error::{ConfError, Mistake, MistakeKind};
pub use scenario::Scenario;
