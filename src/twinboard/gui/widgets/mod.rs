//! The buttons, dialogs and other controls that several windows share.

pub(super) mod button;
pub(super) mod cable_buttons;
pub(super) mod comparison;
pub(super) mod controls;
pub(super) mod dialog;
pub(super) mod findings;
pub(super) mod handshake;
pub(super) mod job;
pub(super) mod node_switch;
pub(super) mod rule_switch;
pub(super) mod symbol;

/// Whether this is a web page. A browser has no files, no other windows and no real brokers.
pub(super) const IN_BROWSER: bool = cfg!(target_arch = "wasm32");
