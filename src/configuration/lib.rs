//! Twinboard's files and their checks. This crate reads, edits and saves config files and
//! scenarios, makes a [`system::System`] of them, and finds their problems.
//!
//! It starts no system, and knows no trace and no window. Programs use the crate `twinboard`, which
//! lists the promised names. This crate is internal.

#![warn(unreachable_pub)]

pub mod conf;
pub mod experiment;
pub mod files;
mod finding;
pub mod lint;
pub mod system;
#[cfg(test)]
#[path = "../../tests/testing/mod.rs"]
mod testing;
