//! The broker's network connections, from CONNECT to their end.
//!
//! This folder owns the limits that both sides have agreed on, and the packets that wait to be
//! handled or sent. It asks `access` whether a client may connect, and opens its session in
//! `sessions`.

pub(super) mod accept;
pub(super) mod blocked;
pub(super) mod connection;
pub(super) mod disconnect;
pub(super) mod flow_control;
pub mod http;
pub(super) mod http_requests;
mod keep_alive;
pub(super) mod mount_point;
mod send;
pub(super) mod topic_aliases;
