//! Tests brokers and cables (the proxies that inject faults) with real sockets on loopback.
//! `client` and `store` are helpers for the other files.

mod broker;
mod cable;
mod client;
mod http;
mod outside;
mod power;
mod store;
