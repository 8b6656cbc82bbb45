//! Tests of the broker core: packets and time go in, packets and records come out. Most drive one
//! broker through `test_bench`, and play its clients, its disk and the remote brokers of its
//! bridges.

mod access;
mod backlog;
mod bridges;
mod clock;
mod connections;
mod counts;
mod differences;
mod hostile;
mod like_mosquitto;
mod limits;
mod qos;
mod reasons;
mod routing;
mod service;
mod session;
mod session_expiry;
mod store_trouble;
mod sys;
mod test_bench;
mod test_bench_v5;
mod trace;
mod trace_checker;
mod traffic;
