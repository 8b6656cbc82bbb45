//! The broker's side of persistence; begin with [`journal`]. This folder does no I/O, which is left
//! to the module `store`, and decides nothing about MQTT.

pub mod durable;
pub mod encode;
pub(super) mod journal;
pub(super) mod message_refs;
pub(super) mod numbered;
