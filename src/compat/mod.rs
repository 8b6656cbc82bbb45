//! This crate's part of what only [released](twinboard_configuration::compat) programs and stored files need.

#[cfg(feature = "live")]
pub(crate) mod commands;
#[cfg(feature = "live")]
pub(crate) mod data_folders;
pub(crate) mod digests;
pub(crate) mod facts;
#[cfg(feature = "live")]
pub(crate) mod last_states;
mod methods;
pub mod preview;
mod requests;
#[cfg(not(target_arch = "wasm32"))]
pub(crate) mod windows;
