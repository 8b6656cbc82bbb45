//! This crate's part of what only [released](twinboard_configuration::compat) programs and stored files need.

pub(crate) mod cluster_runs;
pub(crate) mod digests;
pub(crate) mod facts;
#[cfg(feature = "live")]
pub(crate) mod last_states;
