//! Helpers for the tests of all modules.

pub(crate) mod manual;
pub(crate) mod sample;
