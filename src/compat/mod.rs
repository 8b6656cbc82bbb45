//! What exists only because released programs and stored files must keep working. `assets/manual/contributing.md` states
//! these two promises.
//!
//! A released struct or enum cannot get a field or a variant. So the rest of the crate uses private types, and this module
//! translates between them and the released ones. It may import every module, and every module may import it.
//!
//! *Released* means part of the public Rust API, or of a file format, of a published version.

#[cfg(feature = "live")]
pub(crate) mod commands;
#[cfg(feature = "live")]
pub(crate) mod data_folders;
pub(crate) mod digests;
pub(crate) mod facts;
#[cfg(feature = "live")]
pub(crate) mod last_states;
pub(crate) mod markers;
mod methods;
pub(crate) mod paths;
pub mod preview;
mod requests;
mod steps;
#[cfg(not(target_arch = "wasm32"))]
pub(crate) mod windows;
