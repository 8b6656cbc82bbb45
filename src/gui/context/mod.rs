//! Connects all windows to the running system. `view` holds its newest snapshot, `clock` and
//! `truth` derive the time and the outdated sensor states from that snapshot, and `outbox` takes
//! the user's commands back.

pub(super) mod clock;
pub(super) mod outbox;
pub(super) mod truth;
pub(super) mod view;
