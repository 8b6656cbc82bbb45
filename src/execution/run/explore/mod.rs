//! Searches for simulated runs in which a system breaks a promise.
//!
//! A *schedule* is a list of user actions and failures with their times. [`search`] tries a random
//! one for each seed, and [`shrink`] reduces one that fails. [`exhaustive`] tries every order of
//! the next few deliveries, with every cut.
//!
//! ```text
//! seed ---> schedule (steps with times) ---> attempt: World, repair, settle, judge ---> Attempt
//!                                              |                     |
//!          search: many seeds ----------------+                     +---> shrink: fewer steps
//! ```
//!
//! Searches advance in short steps, so that the caller can show progress and stop them. The result
//! does not depend on the number of threads. An [`Attempt`] depends on system, seed and steps only.

mod attempt;
#[cfg(test)]
mod defect_tests;
pub mod exhaustive;
mod parallel;
mod schedule;
pub mod search;
pub mod shrink;
#[cfg(test)]
mod tests;

pub use attempt::{Attempt, Failure, FalseClaims, attempt_unless, repair_and_judge};
pub use schedule::schedule;
#[cfg(test)]
pub(crate) use tests::attempt;
