//! The connections that this broker opens to other brokers.
//!
//! A bridge forwards the topics that its rules name, as in mosquitto. Peers are brokers that share
//! all messages by bridges. The nodes of a cluster are peers that come and go, and get only what
//! their clients want. The queue of a bridge is in `sessions`, and what it receives goes to
//! `routing`.

pub(super) mod bridge;
pub mod cluster;
mod cluster_nodes;
pub(super) mod dial;
mod forward;
pub(super) mod link;
pub mod peer;
mod peer_retained;
mod subscriptions;
