//! Connections that the broker dials: bridges, peers and the nodes of a cluster.
//!
//! It owns their links. Their queues are in `sessions`, and what they bring goes to `routing`.

pub(super) mod bridge;
pub mod cluster;
mod cluster_nodes;
pub(super) mod dial;
mod forward;
pub(super) mod link;
pub mod peer;
mod peer_retained;
mod subscriptions;
