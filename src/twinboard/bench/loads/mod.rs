//! Makes the traffic of `twinboard bench`, with a file for each kind; `clients` has what they
//! share. Each load opens its own sockets to brokers that are already running.

pub(super) mod clients;
pub(super) mod crowd;
pub(super) mod flood;
pub(super) mod idle;
pub(super) mod storm;
pub(super) mod stream;
pub(super) mod traffic;
