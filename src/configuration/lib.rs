//! Twinboard's files and their checks. This crate reads, edits and saves config files and
//! scenarios, makes a [`system::System`] of them, and finds their problems.
//!
//! It starts no system, and knows no trace and no window. Programs use the crate `twinboard`, which
//! re-exports what is released; nothing else here is promised to stay.

#![warn(unreachable_pub)]

pub mod compat;
pub mod conf;
pub mod experiment;
pub mod files;
mod finding;
pub mod lint;
pub mod system;
#[cfg(test)]
#[path = "../../tests/testing/mod.rs"]
mod testing;
