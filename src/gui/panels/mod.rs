//! The panels around the map in the Lab, the main window. The `inspector` shows the selected part.
//! The others are tabs: `timeline` (states over time), `topics` (the last messages at each broker),
//! `ladder` (the packets as a sequence diagram) and `console` (`mosquitto_pub` and
//! `mosquitto_sub`).
//!
//! Each panel reads a snapshot of the system, and keeps its own filters and scroll position.

pub(super) mod console;
pub(super) mod inspector;
pub(super) mod ladder;
pub(super) mod timeline;
pub(super) mod topics;
