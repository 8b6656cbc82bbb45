//! Runs cables on real sockets. A cable is a proxy between a client or bridge (the dialer) and a
//! broker (the target). It reports each packet, and applies the faults that the user sets, such as
//! a cut or a delay. [`crate::cable`] has the rules of the faults.
//!
//! A `listener` accepts connections. Each becomes a `proxied_connection`, with a `forwarder` for
//! each direction. This module may use all of `net` but `balancer`.

pub(super) mod closed_ports;
pub(super) mod event;
pub(super) mod forwarder;
pub(super) mod listener;
pub(super) mod proxied_connection;
mod publisher;
mod refusal;
pub(super) mod shared_cable;
pub(super) mod switchboard;
