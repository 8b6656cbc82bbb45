//! Live brokers and cables on tokio: sockets, time and tasks around the pure cores.
//!
//! ```text
//! listeners, LocalConnector --> connections (task, outbox) <--> owner task <--> store's thread
//!      ^                                                         Broker |
//!      | pipe                                                           |
//!      +------- cable (ProxiedConnection, Forwarder) <----- dial -------+
//! ```
//!
//! Outside of the cables, clients and bridges can use TLS and WebSocket: see `translator`.
//!
//! This module encodes and transports packets; `broker` decides what they mean. A handle ends all
//! tasks that it started.

mod accept;
mod balancer;
mod bind;
mod cable;
mod cable_event;
mod clock;
mod cluster;
mod connection_task;
mod connections;
mod dial;
mod disk;
mod durable_store;
mod forwarder;
mod handle;
mod http;
mod inbox;
mod known_nodes;
mod outbox;
mod owner;
mod password_checker;
mod pipe;
mod ports;
mod proxied_connection;
mod query;
mod relay;
mod shared_cable;
mod stream;
mod tasks;
pub(crate) mod tls;
mod translator;

pub use balancer::{BalancedBroker, Balancer, BalancerOptions, ChangeHandler};
pub use bind::{BindError, PAGE_PORT, PortOwner, bind, page_address};
pub use cable::{CableConnector, CableListener, Target};
pub use cable_event::{CableEvent, CableEventHandler, CableEventKind, ConnectionCounter, Observer};
pub use clock::Clock;
pub use cluster::{Membership, NodeLog, join_cluster};
pub use dial::Route;
pub use disk::{Disk, DiskState, on_disk};
pub use durable_store::{DurableStore, OpenStore, StoreReporter, adopt_copy, sqlite_store};
pub use handle::{BrokerHandle, EventHandler, StartOptions, StopError};
pub use inbox::LocalConnector;
pub use known_nodes::KnownNodes;
pub use query::QueryClient;
pub use shared_cable::{CableStatus, SharedCable};
pub use translator::Translator;

#[cfg(test)]
mod tests;
