//! Helpers around the operating system and the async runtime. They know nothing of MQTT.

#[cfg(feature = "live")]
pub mod child_process;
#[cfg(feature = "live")]
pub(crate) mod freeze;
pub mod fsync;
#[cfg(feature = "live")]
pub mod ports;
pub mod private;
