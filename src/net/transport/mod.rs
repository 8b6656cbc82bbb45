//! Streams of bytes: TCP, pipes, TLS and WebSocket. It changes no packet, and uses no other folder of `net`.

pub(super) mod accept;
pub(super) mod bind;
pub(super) mod dial;
pub(super) mod pipe;
pub(super) mod query;
pub(super) mod retained;
pub(super) mod stream;
pub(crate) mod tls;
pub(super) mod tls_websocket;
