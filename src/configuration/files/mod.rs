//! The files of a system. They pass these steps in this order, and a step imports only those before
//! it.
//!
//! ```text
//! discover/   finds the brokers and containers in somebody's folder
//! localize/   adapts copies of their config files to this machine
//! folder/     holds the texts of one system
//! edit/       changes them as a person would
//! save/       writes them: in place, for real machines, or without secrets for a link
//! ```

pub mod discover;
pub mod edit;
pub mod folder;
pub mod localize;
pub mod save;
