//! The windows of the programs. A board is one computer of the system, and a program is an MQTT
//! client that runs on it, such as a panel of sensor buttons. Each window shows the state of one
//! program: its sensors (`sensors`), or else its counts and messages (`numbers`).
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
