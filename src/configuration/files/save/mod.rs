//! Writes the files of a system, in the form that their destination needs.
//!
//! ```text
//! in_place.rs          as they are, to a folder; or the changed lines, to the user's own files
//! machines/            for real machines, with their addresses, passwords and certificates
//! without_secrets/     for a link or a saved run that others may see
//! zip.rs               as one download, in the web version
//! ```

pub mod draft;
pub mod in_place;
pub mod machines;
pub mod origin;
mod summary;
pub mod without_secrets;
pub mod zip;
