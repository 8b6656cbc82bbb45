//! Draws conclusions from a snapshot of a world, for the windows and the verdict. Nothing here
//! changes a world.

pub(crate) mod advice;
pub mod conduct;
pub(super) mod consistency;
pub mod crossing;
pub(crate) mod disconnected;
#[cfg(test)]
mod disconnected_tests;
pub mod follower;
pub mod handshake;
pub mod loss_text;
pub mod lost_states;
pub mod miss_text;
pub mod pending;
pub mod recovery;
mod stale_states;
mod successors;
mod takeovers;
pub mod truth;
mod unprocessed;
mod unpublished;
