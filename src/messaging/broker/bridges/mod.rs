//! The connections that this broker opens to other brokers: bridges, also those to [`peer`]s and
//! within a [`cluster`]. The queue of a bridge is in `sessions`, and what it receives goes to
//! `routing`.

pub(super) mod bridge;
pub mod cluster;
mod cluster_arrival;
mod cluster_control;
mod cluster_departure;
pub(super) mod cluster_handover;
mod cluster_links;
mod cluster_nodes;
mod cluster_presubscribe;
pub(super) mod dial;
mod forward;
pub(super) mod link;
pub mod peer;
mod peer_retained;
mod subscriptions;
