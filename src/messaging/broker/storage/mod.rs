//! The broker's side of persistence; begin with [`commit_buffer`]. This folder does no I/O, which is left
//! to the module `store`, and decides nothing about MQTT.

pub(super) mod commit_buffer;
pub mod durable;
pub mod encode;
pub(super) mod message_refs;
pub(super) mod numbered;
