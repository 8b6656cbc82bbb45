//! Tests of bridges, peers and clusters.

mod bridge;
mod bridge5;
mod bridge_link;
mod cluster;
mod cluster_bench;
mod cluster_sessions;
mod peer;
