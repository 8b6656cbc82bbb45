//! Helpers around the operating system and the async runtime. They know nothing of MQTT.

#[cfg(feature = "live")]
pub(crate) mod child_process;
#[cfg(feature = "live")]
pub(crate) mod freeze;
pub(crate) mod fsync;
#[cfg(feature = "live")]
pub(crate) mod ports;
