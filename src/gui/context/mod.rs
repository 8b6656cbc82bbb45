//! What all windows share of the running system: the snapshot with what is derived from it, and the way back for commands.

pub(super) mod clock;
pub(super) mod outbox;
pub(super) mod truth;
pub(super) mod view;
