//! Helpers around the operating system and the async runtime: they start child processes and read
//! their logs, pause tasks to imitate a process that hangs, and flush files to disk. They know
//! nothing of MQTT.

#[cfg(feature = "live")]
pub(crate) mod child_process;
#[cfg(feature = "live")]
pub(crate) mod freeze;
pub(crate) mod fsync;
