//! Runs the built-in broker on real sockets. Tasks accept clients, read and write connections, and
//! send events to the [`owner`]. Begin with `handle`, which starts all this.
//!
//! This module does not know `cable` and `balancer`.

pub(super) mod connection_task;
pub(super) mod connections;
pub(super) mod disk;
pub(super) mod durable_store;
pub(super) mod gossip;
pub(super) mod handle;
pub(super) mod inbox;
pub(super) mod known_nodes;
pub(super) mod outbox;
pub(super) mod owner;
pub(super) mod password_checker;
pub(super) mod ports;
pub(super) mod tasks;
