//! Finds out where messages go, by sending test messages through the cores of the system's brokers.
//! The checks read the results, so that none of them has to imitate a broker.
//!
//! ```text
//! System --> examples: the topics to try --> walks: where each message goes --> checks
//! ```
//!
//! The test messages need no clock, no programs and no verdict. So they run on the small network of
//! `experiment`, and not in a `World`, which costs many times as much.

mod examples;
mod walker;
mod walks;

pub(super) use walker::Walker;
pub(super) use walks::{Delivery, Denial, Hop, Walk, Walks};
