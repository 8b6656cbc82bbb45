//! Runs rumqttd 0.20 with settings for high load: large segments, so that a slow subscriber still
//! finds old messages, and a high limit of connections. Does not depend on boards and cables.
//!
//! rumqttd's own program serves a listener on one thread. Here the connections share one thread for
//! each processor, which is faster for most loads.
//!
//! rumqttd has no call to stop it, so its process is ended. It refuses keep-alive 0. A listener
//! accepts one version of MQTT: for a board 3.1.1, the default of the boards' programs and bridges.

mod ack_order;
mod bridge_flag;

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;

use rumqttd::protocol::Protocol;
use rumqttd::protocol::v4::V4;
use rumqttd::protocol::v5::V5;
use rumqttd::{ConnectionSettings, LinkType, Router, RouterConfig, Server, ServerSettings};
use tokio::runtime::Builder;

pub(crate) use self::ack_order::AckOrder;
use super::process::{Process, ProcessEventHandler, ProcessOptions};
use super::{EngineError, free_ports, io_error};

pub const VERSION: &str = "rumqttd 0.20";

// As in rumqttd.toml, which comes with rumqttd, but with more connections and larger payloads.
const SEGMENT_BYTES: usize = 100 * 1024 * 1024;
const SEGMENTS: usize = 10;
const OUTGOING_PACKETS: u64 = 200;
const INFLIGHT: usize = 100;
const CONNECTIONS: usize = 100_000;
pub(crate) const PAYLOAD_BYTES: usize = 1024 * 1024;
const CONNECT_TIMEOUT_MS: u16 = 60_000;

/// Runs rumqttd in this process on `port` of loopback, for MQTT 5 if `mqtt5`, else for MQTT 3.1.1.
///
/// # Errors
/// When rumqttd cannot start.
pub fn run(port: u16, mqtt5: bool) -> io::Result<()> {
    let runtime = Builder::new_multi_thread().enable_all().build()?;
    let result = runtime
        .block_on(async { if mqtt5 { serve(port, V5).await } else { serve(port, V4).await } });
    result.map_err(io::Error::other)
}

/// As [`run`] for MQTT 3.1.1, but it also accepts the lab's relays.
pub(crate) fn run_for_board(port: u16) -> io::Result<()> {
    let runtime = Builder::new_multi_thread().enable_all().build()?;
    runtime.block_on(serve(port, bridge_flag::WithBridgeFlag::default())).map_err(io::Error::other)
}

/// Starts rumqttd as a second process of this program, whose file is `own_executable`, on a free
/// port and in the folder `state`.
///
/// # Errors
/// When rumqttd does not start.
pub async fn start(
    own_executable: &Path,
    state: &Path,
    on_event: ProcessEventHandler,
) -> Result<(Process, SocketAddr), EngineError> {
    std::fs::create_dir_all(state)
        .map_err(io_error(format!("cannot make the folder {}", state.display())))?;
    let port = free_ports(1)?[0];
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
    let process = ProcessOptions {
        engine: "rumqttd",
        program: own_executable,
        arguments: ["rumqttd", "--board", "--port", &port.to_string()].map(Into::into).to_vec(),
        folder: state,
        own_executable,
        addresses: vec![address],
        on_event,
    };
    Ok((Process::start(process).await?, address))
}

async fn serve<P: Protocol + Clone + Send + 'static>(port: u16, protocol: P) -> Result<(), String> {
    let router = RouterConfig {
        max_connections: CONNECTIONS,
        max_outgoing_packet_count: OUTGOING_PACKETS,
        max_segment_size: SEGMENT_BYTES,
        max_segment_count: SEGMENTS,
        ..RouterConfig::default()
    };
    let settings = ServerSettings {
        name: "rumqttd".to_owned(),
        listen: SocketAddr::from((Ipv4Addr::LOCALHOST, port)),
        tls: None,
        next_connection_delay_ms: 0,
        connections: ConnectionSettings {
            connection_timeout_ms: CONNECT_TIMEOUT_MS,
            max_payload_size: PAYLOAD_BYTES,
            max_inflight_count: INFLIGHT,
            auth: None,
            external_auth: None,
            dynamic_filters: true,
        },
    };
    let mut server = Server::new(settings, Router::new(0, router).spawn(), protocol);
    server.start(LinkType::Remote).await.map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_version_matches_cargo_lock() {
        let locked = include_str!("../../../Cargo.lock");
        let version = super::VERSION.strip_prefix("rumqttd ").expect("a name and a version");
        assert!(locked.contains(&format!("name = \"rumqttd\"\nversion = \"{version}.")));
    }
}
