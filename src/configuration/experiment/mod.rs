//! The experiment that answers "what does this failure lose?". `check`, `sim`, `run` and the windows choose failures
//! here and show the outcomes, so they give the same numbers.
//!
//! ```text
//! settings of a broker, or of a bridge's two brokers --.
//! probes: a retained message, 50 queued, 2 in flight --+--> Net ---> Outcome, with its LossCause
//! one Failure -----------------------------------------'
//! ```
//!
//! The test messages, called *probes*, run on `net`. That takes a fraction of a millisecond, so
//! the linter can repeat it for each fix that it tries. A test compares the outcomes with those of
//! a simulated world.

mod failure;
pub(crate) mod net;
mod outcome;
mod probes;

pub use failure::Failure;
pub(crate) use outcome::Retained;
pub use outcome::{InFlight, LossCause, Outcome, QUEUED};
pub(crate) use probes::{Ending, Way, of_bridge, of_broker, rule_back, stand_in};
