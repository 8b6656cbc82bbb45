//! Short simulated runs that answer the linter's questions. The brokers are those of all other runs.
//!
//! ```text
//! System --> examples --> walks: where a marked message goes, and why it ends ---.
//!        \                     \--- net: brokers joined by wires                 +--> checks
//!         `-> failures: what one bridge loses in a cut, a stop, a kill ---------'
//! ```
//!
//! Trials need no clock, no programs and no verdict. So they use no `World`, which costs many times as much.

mod examples;
mod failures;
mod net;
mod walks;

pub(super) use failures::{BURST, failures};
pub(super) use walks::{Hop, Walk, Walker, Walks};
