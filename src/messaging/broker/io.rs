//! The inputs and outputs of a broker, which does no I/O itself. Its caller owns the sockets, the
//! clock and the store, real or simulated.
//!
//! ```text
//! caller: Input ---> Broker::handle ---> Output ---> caller
//!                         |
//!                         +--- take_commit() ---> store ---> Input::Committed
//! ```

use super::event::Event;
use super::settings::address::Address;
use crate::mqtt::codec::DecodeError;
use crate::mqtt::packet::ProtocolLevel;
use crate::mqtt::{ClientId, Packet};

pub use super::ids::{BridgeNumber, ConnId};

/// The reason that a broker shows while its disk is full. The checksums of saved runs depend on these words.
pub const DISK_FULL: &str = "the disk is full";

/// What the caller reports to a broker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Input {
    /// A listener accepted a connection. Its packets have the protocol level of its CONNECT.
    Accepted { conn: ConnId },
    /// The listener's port of an accepted connection. It matters with `per_listener_settings`.
    Port { conn: ConnId, port: u16 },
    /// Whether the password is right in the CONNECT that comes next. Without this input, the broker
    /// checks it itself, and meanwhile handles nothing else.
    PasswordChecked { conn: ConnId, is_correct: bool },
    /// A complete packet came.
    Packet { conn: ConnId, packet: Packet },
    /// The received bytes are not a valid packet, or the packet is too large.
    Malformed { conn: ConnId, error: DecodeError },
    /// The connection ended. No input with this number follows.
    Closed { conn: ConnId, reason: String },
    /// Too many bytes wait to be written to this connection.
    Stalled { conn: ConnId },
    /// Some of the bytes that wait on a stalled connection were written.
    Written { conn: ConnId },
    /// Most of the bytes that waited were written: the connection is not stalled any more.
    Drained { conn: ConnId },
    /// A bridge's connection is open.
    Dialled { bridge: BridgeNumber, conn: ConnId },
    /// A bridge's connection could not be opened.
    DialFailed { bridge: BridgeNumber, reason: String },
    /// A command for a bridge.
    Bridge { bridge: BridgeNumber, command: BridgeCommand },
    /// Remove the session of a client that is not connected, with everything in it.
    EndSession { client: ClientId },
    /// Another node of the cluster is there, or has a new address.
    Node { name: String, address: Address },
    /// All records up to and including this commit are durable.
    Committed { number: u64 },
    /// The oldest commit fails. The store tries it again.
    StoreFails { reason: String },
    /// The disk is full for this reason, or has space again (`None`). While it is full, new
    /// messages are refused, and a reserve lets clients connect and empty their queues.
    StoreFull { reason: Option<String> },
    /// Bytes since the last such input. It need only come right before [`Input::DeadlineReached`].
    Traffic { received_bytes: u64, sent_bytes: u64 },
    /// The time of `Broker::deadline` has come.
    DeadlineReached,
    /// Close all connections. A last commit may follow.
    Shutdown,
}

/// Starts or stops one bridge while its broker runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BridgeCommand {
    /// Dial, and dial again after each failure.
    Start,
    /// Send DISCONNECT, close the connection, and do not dial again.
    Stop,
    /// Close the connection without DISCONNECT, and do not dial again.
    Kill,
    /// Dial now, if the bridge waits for its next dial.
    Retry,
}

/// What the caller must do, in order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Output {
    /// Send a packet.
    Send { conn: ConnId, packet: Packet },
    /// Write what is waiting, then close. [`Input::Closed`] must not follow.
    Close { conn: ConnId, reason: String },
    /// Do not read the connection until [`Output::Resume`]. Packets already read may still follow.
    Pause { conn: ConnId },
    /// Read the connection again.
    Resume { conn: ConnId },
    /// Dial, with the caller's own time limit. [`Input::Dialled`] or [`Input::DialFailed`] must
    /// follow. The remote broker's packets are decoded by protocol level `level`.
    Dial { bridge: BridgeNumber, address: Address, level: ProtocolLevel },
    /// Add this event to the trace.
    Event(Event),
}
