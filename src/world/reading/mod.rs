//! Draws conclusions from a snapshot of a world, for the windows and the verdict. Nothing here
//! changes a world.
//!
//! `truth`, `consistency` and `lost_states` check whether programs show the right sensor states.
//! `stale_states` finds the states that no change could reach now.
//! `crossing` knows the routes over bridges, `follower` where a message has gone, and `advice`
//! which bridge rule it lacks. `conduct` says whether the user's own programs run and connect.

pub(crate) mod advice;
pub(crate) mod conduct;
pub(super) mod consistency;
pub(crate) mod crossing;
pub(crate) mod follower;
pub(crate) mod lost_states;
pub(crate) mod pending;
mod stale_states;
mod takeovers;
pub(crate) mod truth;
