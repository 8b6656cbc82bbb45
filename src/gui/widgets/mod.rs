//! What all windows share: the look, buttons, texts, and the way of commands. It uses no other folder of `gui`.

pub(super) mod button;
pub(super) mod clients;
pub(super) mod clock;
pub(super) mod comparison;
pub(super) mod context;
pub(super) mod controls;
pub(super) mod dialog;
pub(super) mod event_text;
pub(super) mod findings;
pub(super) mod job;
pub(super) mod outbox;
pub(super) mod part_text;
pub(super) mod restore_text;
pub(super) mod rule_switch;
pub(super) mod scene_text;
pub(super) mod symbol;
pub(super) mod text;
pub(super) mod theme;
pub(super) mod tokens;
pub(super) mod truth;

/// Whether this is a web page. A browser has no files, no other windows and no real brokers.
pub(super) const IN_BROWSER: bool = cfg!(target_arch = "wasm32");

pub(super) use crate::trace::names;
