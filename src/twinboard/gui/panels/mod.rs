//! The panels around the map in the Lab: the inspector and the tabs. Each reads a snapshot, and
//! keeps its own filters and scroll position.

pub(super) mod console;
pub(super) mod inspector;
pub(super) mod ladder;
pub(super) mod slow_motion;
pub(super) mod timeline;
pub(super) mod topics;
