//! The checks of whether bridges, clients and the nodes of a cluster connect and stay connected.

pub(super) mod cluster;
pub(super) mod no_listener;
pub(super) mod one_way_peer;
pub(super) mod refused;
pub(super) mod same_client_id;
pub(super) mod service;
pub(super) mod unreachable;
