//! A *cable* is the lab's model of the network between a client or bridge and its broker: a proxy
//! that reports each packet. It forwards packets, unless a *fault* that was set on it drops, delays
//! or repeats them, or ends the connection. Network faults happen nowhere else. The *dialer* is the
//! end that opens a connection, and the *target* is the end that accepts it.
//!
//! The live world sends the bytes of its sockets through this code, and the simulated world sends
//! its packets.
//!
//! ```text
//! bytes ---> frame::first ---> PacketQueue::push
//!                                 |
//!                              PacketQueue::poll(now, Cable) ---> QueueOutput
//!                                                      |
//!                                     the cable's faults in order: each a FaultEffect
//! ```
//!
//! Each fault is a struct in `fault/kinds.rs`, which implements [`FaultEffect`]. Nothing here knows
//! of sockets, clocks, brokers, or what a message means.

pub mod connection;
pub mod effect;
pub mod fault;
pub mod frame;
pub mod queue;
pub mod selector;
pub mod state;

pub use connection::ConnectionTracker;
pub use effect::{Direction, FaultEffect, PacketAction, PacketContext};
pub use fault::{Fault, FaultKind};
pub use frame::{Frame, NotMqtt};
pub use queue::{PacketQueue, QueueOutput};
pub use selector::PacketSelector;
pub use state::{Cable, CableCommand, CableState, Decision, PacketOutcome};

/// Why a connection ended, if nothing went wrong. Stored traces have this text, so it must not change.
pub const CLOSED_BY_BOTH: &str = "both ends closed the connection";
/// Why a connection ended whose dialer has not reacted when the other end closed it.
pub const CLOSED_BY_TARGET: &str = "the broker closed the connection, and the client did not react";
