//! What the broker tells about itself: statistics under `$SYS` for its clients, a status for the
//! windows, and events and inventories for the trace.
//!
//! This folder owns the counters. It may read all other state, but never decides what happens to a
//! client's message.

pub(super) mod counters;
pub mod inventory;
mod make_inventory;
mod make_status;
pub(crate) mod state_change;
pub mod status;
pub(super) mod sys_topics;
pub(super) mod sys_values;
pub mod topics;
pub(super) mod trace;
