//! The words that several windows use for the same things. Nothing here draws.

pub(super) mod clients;
pub(super) mod event_text;
pub(super) mod part_text;
pub(super) mod restore_text;
pub(super) mod scene_text;

pub(super) use crate::trace::names;
