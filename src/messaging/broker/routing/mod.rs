//! Handles PUBLISH and SUBSCRIBE, and decides who gets each message.
//!
//! This folder owns the tree of subscriptions and the retained messages. It asks `access` whether a
//! client may publish, and gives a copy for each subscriber to `sessions`, which sends or queues
//! it.

pub(super) mod pending_retained;
pub(super) mod publish;
pub(super) mod retained;
pub(super) mod route;
mod shared;
pub(super) mod subscribe;
pub(super) mod subscribers;
pub(super) mod topic_tree;
