//! Marked messages that answer the linter's questions about topics. The brokers are those of all other runs.
//!
//! ```text
//! System --> examples --> walks: where a marked message goes, and why it ends --> checks
//! ```
//!
//! They need no clock, no programs and no verdict. So they use no `World`, which costs many times as much.

mod examples;
mod walks;

pub(super) use walks::{Hop, Walk, Walker, Walks};
