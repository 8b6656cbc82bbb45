//! The checks of `check --losses`. Most of them ask `experiment`, which simulates a restart of a
//! broker or a cut of a bridge.

pub(super) mod burst;
pub(super) mod default_qos;
pub(super) mod memory_only;
pub(super) mod never_queued;
pub(super) mod no_session;
pub(super) mod older_mosquitto;
pub(super) mod qos_cap;
pub(super) mod retain_flag;
pub(super) mod retained_deletes;
pub(super) mod second_address;
