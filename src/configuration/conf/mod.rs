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

#[doc(hidden)]
pub mod advice;
pub mod builtin;
#[doc(hidden)]
pub mod characters;
pub(crate) mod cluster_toml;
pub mod compatibility;
mod conf_text;
pub mod engine;
pub mod environment;
pub mod error;
pub mod mosquitto;
#[doc(hidden)]
pub mod nearest;
#[doc(hidden)]
pub mod node_switch;
#[doc(hidden)]
pub mod paths;
#[doc(hidden)]
pub mod reach;
#[doc(hidden)]
pub mod relay;
pub mod remote;
#[cfg(feature = "live")]
mod restrictions;
#[doc(hidden)]
pub mod rumqttd;
pub mod scenario;
pub mod secrets;
#[doc(hidden)]
pub mod site;
pub mod text_file;
#[doc(hidden)]
pub mod toml_error;
pub(crate) mod vernemq;

pub use crate::compat::paths::*;
pub use conf_text::ConfText;
pub use engine::{Engine, EngineOverride};
pub use error::{ConfError, Mistake, MistakeKind};
pub use scenario::Scenario;
