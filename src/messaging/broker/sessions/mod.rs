//! The sessions of clients and bridges. This folder owns their queues, QoS handshakes and wills. It
//! gets messages from `routing`, records changes in `storage`, and sends packets through
//! `connections`.

pub(super) mod deliver;
mod expiry;
mod incoming_qos2;
mod last_will;
pub(super) mod late_qos2;
pub(super) mod pending_delivery;
pub(super) mod queue;
pub(super) mod session;
pub(super) mod table;
mod transfer;
