//! The counting programs, [`COUNTER`] and [`TALLY`]. They exist because sensor states cannot show a
//! duplicate, and numbers can.
//!
//! ```text
//! Counter: {"n": 17, "run": "3f9a07c1"} ---> brokers, bridges ---> Tally: ReceivedNumbers per run
//! ```
//! A new process has no memory, so each start of a counter begins a new run with 1. These programs
//! know nothing of sensors.

pub mod counter;
pub mod number;
mod received_numbers;
pub mod tally;

#[cfg(test)]
mod tests;

pub use counter::COUNTER;
pub use number::{CountMessage, CounterRun};
pub use tally::{Anomaly, AnomalyKind, TALLY, longest_gap};

/// The topic of counters and tallies that name none.
pub(super) const DEFAULT_TOPIC: &str = "count";

/// The key for [`super::Setup::waits_for_tallies`].
pub(super) const WAITS_FOR_TALLIES: &str = "waits_for_tallies";
