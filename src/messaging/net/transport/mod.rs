//! Opens and carries the byte streams that the rest of `net` uses: TCP, in-process pipes, TLS and
//! WebSocket. `query` and `retained` are small MQTT clients on such a stream. This module changes
//! no packet, and uses no other folder of `net`.

pub(super) mod accept;
pub(super) mod bind;
pub(super) mod dial;
pub(super) mod pipe;
pub(super) mod port_guard;
pub(super) mod query;
pub(super) mod retained;
pub(super) mod stream;
pub mod tls;
pub(super) mod tls_websocket;
