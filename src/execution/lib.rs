//! Runs Twinboard's systems, in real or simulated time, and judges what happened: worlds, traces,
//! verdicts, scripts and reports.
//!
//! It knows no window and no command line. Programs use the crate `twinboard`, which lists the
//! promised names. This crate is internal.

#![warn(unreachable_pub)]

#[cfg(feature = "live")]
pub mod engine;
pub mod report;
pub mod run;
#[cfg(test)]
#[path = "../../tests/testing/mod.rs"]
mod testing;
pub mod trace;
pub mod verdict;
pub mod world;
