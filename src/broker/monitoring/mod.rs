//! What the broker tells about itself: `$SYS`, its status, and events for the trace.
//!
//! It owns counters. It may read all other folders, and decides about no client's message.

pub(super) mod counters;
pub(crate) mod inventory;
mod make_inventory;
mod make_status;
pub(crate) mod state_change;
pub mod status;
pub(super) mod sys_topics;
pub(super) mod sys_values;
pub(crate) mod topics;
pub(super) mod trace;
