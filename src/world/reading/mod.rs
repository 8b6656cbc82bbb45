//! Draws conclusions from a snapshot of a world, for the windows and the verdict. Nothing here
//! changes a world.

pub(crate) mod advice;
pub(crate) mod conduct;
pub(super) mod consistency;
pub(crate) mod crossing;
pub(crate) mod disconnected;
#[cfg(test)]
mod disconnected_tests;
pub(crate) mod follower;
pub(crate) mod handshake;
pub(crate) mod lost_states;
pub(crate) mod pending;
pub(crate) mod recovery;
mod stale_states;
mod takeovers;
pub(crate) mod truth;
mod unprocessed;
mod unpublished;
