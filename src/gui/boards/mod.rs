//! The windows of the boards' programs. Each knows only the state of its program.
//!
//! It owns which of them are open, and may use `widgets`.

pub(super) mod content;
pub(super) mod keys;
mod number_chart;
mod number_tile;
mod numbers;
pub(super) mod open_windows;
pub(super) mod program_window;
pub(super) mod sensor;
pub(super) mod sensors;
