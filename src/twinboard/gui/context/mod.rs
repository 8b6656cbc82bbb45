//! Connects all windows to the world: its newest snapshot, what is derived from that, and the way
//! back for the user's commands.

pub(super) mod clock;
pub(super) mod outbox;
pub(super) mod truth;
pub(super) mod view;
