//! A live cable: it owns the connections that pass it, and applies its faults. It may use all of `net` but `balancer`.

pub(super) mod closed_ports;
pub(super) mod event;
pub(super) mod forwarder;
pub(super) mod listener;
pub(super) mod proxied_connection;
mod publisher;
mod refusal;
pub(super) mod shared_cable;
pub(super) mod switchboard;
