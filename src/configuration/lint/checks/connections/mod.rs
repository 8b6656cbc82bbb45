//! The checks of whether bridges, clients and the nodes of a cluster connect and stay connected.

pub(super) mod cluster;
pub(super) mod no_listener;
pub(super) mod one_way_peer;
pub(super) mod refused;
pub(super) mod same_client_id;
pub(super) mod service;
pub(super) mod unreachable;

use std::fmt::Display;

use crate::lint::system::Link;

/// The words for a bridge that fails at one address, which say nothing of its others.
fn never_connects(link: &Link<'_>, why: impl Display) -> String {
    let place = if link.has_second_address() { " to one of its addresses" } else { "" };
    format!("bridge {} never connects{place}: {why}", link.settings.name)
}
