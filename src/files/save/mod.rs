//! Writes a system: to its folder, to the user's own files, for real machines, or for a link.
//!
//! It owns how files are changed safely, and what must not leave with them.

pub(crate) mod in_place;
pub(crate) mod machines;
mod without_secrets;
pub(crate) mod zip;
