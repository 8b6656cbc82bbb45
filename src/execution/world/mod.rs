//! A *world* runs a [`system`](twinboard_configuration::system): it takes commands, records a trace of what happens,
//! and gives [`Snapshot`]s to the windows and the command line. There are two. The *live* world
//! runs in real time, with real sockets and disks. The *simulated* world (`sim`) simulates all
//! three.
//!
//! Both share the requests (`request`, `commands`), the trace and the verdict (`record`), and the
//! snapshots (`view`). Each has its own actions on nodes and cables (`backend`).

mod backend;
#[cfg(feature = "live")]
mod cable_events;
#[cfg(test)]
mod cable_faults_tests;
mod commands;
pub mod condition;
pub mod console;
pub mod fixtures;
pub mod history;
pub mod lab_view;
mod last_action;
#[cfg(feature = "live")]
pub mod live;
mod observed;
pub(crate) mod printed_error;
pub mod reading;
mod record;
pub mod request;
#[cfg(feature = "live")]
pub mod running;
pub mod sim;
pub mod snapshot;
pub mod snapshot_sender;
pub mod stored_data;
mod tallies;
mod view;
#[cfg(feature = "live")]
pub mod watch;

pub use reading::consistency::is_at_rest;
pub use reading::consistency::{check_programs, false_claims};
pub use record::Memory;
#[cfg(feature = "live")]
pub use running::RunningWorld;
pub use snapshot::Snapshot;
