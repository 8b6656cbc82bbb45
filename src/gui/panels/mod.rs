//! What is beside the map: the inspector for the selected part, and the tabs with the timeline, topics and packets.
//!
//! Each owns its filters and its place in a list.

pub(super) mod console;
pub(super) mod inspector;
pub(super) mod ladder;
pub(super) mod timeline;
pub(super) mod topics;
