//! Gives the cores of brokers, cables and balancers tokio's sockets, timers and tasks.
//!
//! ```text
//! listeners, LocalConnector --> connections (task, outbox) <--> owner task <--> store's thread
//!      ^                                                         Broker |
//!      | pipe                                                           |
//!      +------- cable (ProxiedConnection, Forwarder) <----- dial -------+
//! ```
//!
//! Outside of the cables, clients and bridges can use TLS, WebSocket and lines of text: see
//! `handshakes`.
//!
//! Each part may use those after it: `balancer`, `cable`, `broker`, `handshakes`, `http`, `text`,
//! `transport`, `clock`, `join`.
//!
//! This module encodes and transports packets; `broker` decides what they mean. A handle ends all
//! tasks that it started.

mod balancer;
mod broker;
mod cable;
mod clock;
mod handshakes;
mod http;
mod join;
mod text;
mod transport;

pub use self::broker::disk::{Disk, DiskState, on_disk};
pub use self::broker::durable_store::{
    DurableStore, OpenStore, StoreReporter, adopt_copy, sqlite_store,
};
pub use self::broker::gossip::{Membership, NodeLog, join_cluster};
pub use self::broker::handle::StateHandler;
pub use self::broker::handle::{BrokerHandle, EventHandler, StartOptions, StopError};
pub use self::broker::inbox::LocalConnector;
pub use self::broker::known_nodes::KnownNodes;
pub use self::cable::closed_ports::ClosedPorts;
pub use self::cable::event::{
    CableEvent, CableEventHandler, CableEventKind, ConnectionCounter, Observer,
};
pub use self::cable::listener::{CableConnector, CableListener, Target};
pub use self::cable::shared_cable::Contact;
pub use self::cable::shared_cable::{CableStatus, SharedCable};
pub use self::cable::switchboard::{Ownership, ProgramRoute, Switchboard};
pub use self::http::server::AnswerHandler;
pub use self::text::hold::TextHold;
pub use self::transport::bind::{BindError, PAGE_PORT, PortOwner, bind, page_address};
pub use self::transport::dial::Route;
pub use self::transport::port_guard::PortGuard;
pub use self::transport::query::QueryClient;
pub use self::transport::retained::RetainedQuery;
pub use self::transport::tls;
pub use balancer::{BalancedBroker, Balancer, BalancerOptions, ChangeHandler};
pub use clock::Clock;
pub use clock::JumpDetector;
pub use handshakes::Translator;

#[cfg(test)]
mod tests;
