//! Tests brokers and cables with real sockets on loopback. `authority`, `client` and `store` are
//! helpers for the other files.

mod authority;
mod broker;
mod cable;
mod client;
mod http;
mod outside;
mod power;
mod store;
