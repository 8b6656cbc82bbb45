//! The words and colours that several windows use for the same things, so that a client, an event
//! or a bridge is described alike everywhere.

pub(super) mod account_text;
pub(super) mod clients;
pub(super) mod event_text;
pub(super) mod handshake_text;
pub(super) mod part_text;
pub(super) mod restore_text;
pub(super) mod scene_text;

pub(super) use twinboard_execution::trace::names;
