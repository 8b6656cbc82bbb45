//! Runs [cables](crate::cable) on real sockets. A `listener` accepts connections. Each becomes a
//! `proxied_connection`, with a `forwarder` for each direction. This module may use all of `net`
//! but `balancer`.

pub(super) mod closed_ports;
pub(super) mod event;
pub(super) mod forwarder;
pub(super) mod listener;
pub(super) mod proxied_connection;
mod publisher;
mod refusal;
pub(super) mod shared_cable;
pub(super) mod switchboard;
