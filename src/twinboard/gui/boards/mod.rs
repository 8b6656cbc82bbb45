//! The windows of the programs. Each shows the state of one program: its sensors (`sensors`), or
//! else its counts and messages (`numbers`).

mod activity;
pub(super) mod content;
mod foot;
pub(super) mod keys;
mod number_chart;
mod number_tile;
mod numbers;
pub(super) mod open_windows;
pub(super) mod program_window;
pub(super) mod sensor;
pub(super) mod sensors;
