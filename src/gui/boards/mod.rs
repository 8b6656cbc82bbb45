//! The windows of the programs that run on the boards. Each window knows only the state of its program: it shows sensors
//! (`sensors`), or else counts and messages (`numbers`).
//!
//! `open_windows` keeps track of which windows are open.

pub(super) mod content;
pub(super) mod keys;
mod number_chart;
mod number_tile;
mod numbers;
pub(super) mod open_windows;
pub(super) mod program_window;
pub(super) mod sensor;
pub(super) mod sensors;
