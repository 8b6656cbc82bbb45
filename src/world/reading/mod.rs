//! What can be concluded from a snapshot of a world: whether the displays are right, where a message has gone, and
//! whether the programs behave. Nothing here changes a world.

pub(crate) mod advice;
pub(crate) mod conduct;
pub(super) mod consistency;
pub(crate) mod crossing;
pub(crate) mod follower;
pub(crate) mod lost_states;
pub(crate) mod truth;
