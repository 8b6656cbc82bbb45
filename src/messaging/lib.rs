//! Twinboard's lowest crate: MQTT, and what sends, carries and stores its messages. These are the
//! brokers, the programs of the boards, cables and balancers, with their sockets and disks.
//!
//! It knows no config file, no whole system and no window. Programs use the crate `twinboard`, which
//! lists the promised names. This crate is internal.

#![warn(unreachable_pub)]

pub mod balancer;
pub mod broker;
pub mod cable;
pub mod defect;
pub mod mqtt;
#[cfg(feature = "live")]
pub mod net;
pub mod os;
pub mod program;
pub mod random;
pub mod standby;
#[cfg(feature = "live")]
pub mod store;
#[cfg(test)]
#[path = "../../tests/testing/mod.rs"]
mod testing;
pub mod text;
