//! Runs rumqttd 0.20, in one of three ways. It does not depend on boards and cables.
//!
//! - To be measured, it runs as it is, with settings for high load: large segments, so that a slow
//!   subscriber still finds old messages, and one thread for each processor, which is faster for
//!   most loads than the single one of its own program.
//! - For a board, it has small segments, accepts the lab's relays (`bridge_flag`, `held_acks`), and
//!   is kept from known crashes (`guard`).
//! - For a board with `persistence true`, the `journal` does that, and also saves its state.
//!
//! rumqttd has no call to stop it, so its process is ended. It refuses keep-alive 0. A listener
//! accepts one version of MQTT: for a board 3.1.1, the default of the boards' programs and bridges.

mod ack_order;
mod bridge_flag;
mod bridge_qos;
mod guard;
mod held_acks;
pub(crate) mod journal;

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::process::Stdio;

use rumqttd::protocol::Protocol;
use rumqttd::protocol::v4::V4;
use rumqttd::protocol::v5::V5;
use rumqttd::{ConnectionSettings, LinkType, Router, RouterConfig, Server, ServerSettings};
use tokio::runtime::{Builder, Runtime};

pub(crate) use self::ack_order::AckOrder;
use twinboard_configuration::conf::rumqttd::{
    MAX_INFLIGHT, MAX_PACKET_BYTES, MAX_RETAINED, SEGMENT_BYTES, SEGMENTS,
};

use self::held_acks::WithoutHeldAcks;
use super::process::{Process, ProcessEventHandler, ProcessOptions};
use super::{EngineError, free_ports, io_error};

pub const VERSION: &str = "rumqttd 0.20";

const CONNECTIONS: usize = 100_000;
const CONNECT_TIMEOUT_MS: u16 = 60_000;

/// How much rumqttd keeps for each filter.
#[derive(Clone, Copy)]
struct Segments {
    count: usize,
    bytes: usize,
}

/// These are the values of rumqttd.toml, which comes with rumqttd.
const LARGE_SEGMENTS: Segments = Segments { count: 10, bytes: 100 * 1024 * 1024 };
const BOARD_SEGMENTS: Segments = Segments { count: SEGMENTS, bytes: SEGMENT_BYTES };

/// What rumqttd is started for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    Board,
    BoardWithJournal,
    Measurement,
}

/// Runs rumqttd in this process on `port` of loopback, for MQTT 5 if `mqtt5`, else for MQTT 3.1.1.
///
/// # Errors
/// When rumqttd cannot start.
pub fn run(port: u16, mqtt5: bool) -> io::Result<()> {
    let runtime = Builder::new_multi_thread().enable_all().build()?;
    if mqtt5 {
        runtime.block_on(serve(port, V5, LARGE_SEGMENTS))
    } else {
        runtime.block_on(serve(port, V4, LARGE_SEGMENTS))
    }
}

/// As [`run`] for MQTT 3.1.1, but for a board.
pub fn run_for_board(port: u16) -> io::Result<()> {
    runtime_for_board()?.block_on(serve(port, WithoutHeldAcks::default(), BOARD_SEGMENTS))
}

/// As [`run_for_board`], with a journal in the working folder. It returns after a stop.
pub fn run_with_journal(port: u16, reports: io::Stdout) -> io::Result<()> {
    let file = std::env::current_dir()?.join(journal::FILE);
    journal::run(
        runtime_for_board()?,
        router(BOARD_SEGMENTS),
        server_settings(port),
        &file,
        reports,
    )
}

fn runtime_for_board() -> io::Result<Runtime> {
    // A new connection blocks its thread until the router has accepted it. With a second thread,
    // another connection could take it over or close it meanwhile, and rumqttd would panic at the
    // next CONNECT with that client id.
    Builder::new_current_thread().enable_all().build()
}

/// Starts rumqttd as a second process of this program, whose file is `own_executable`,
/// on a free port and in the folder `state`.
///
/// # Errors
/// When rumqttd does not start.
pub async fn start(
    purpose: Purpose,
    own_executable: &Path,
    state: &Path,
    on_event: ProcessEventHandler,
) -> Result<(Process, SocketAddr), EngineError> {
    twinboard_messaging::os::private::create_folder(state)
        .map_err(io_error(format!("cannot make the folder {}", state.display())))?;
    let port = free_ports(1)?[0];
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
    let mut arguments = ["rumqttd", "--port", &port.to_string()].map(Into::into).to_vec();
    match purpose {
        Purpose::Board => arguments.push("--board".into()),
        Purpose::BoardWithJournal => arguments.extend(["--board".into(), "--journal".into()]),
        Purpose::Measurement => {}
    }
    let process = ProcessOptions {
        engine: "rumqttd",
        program: own_executable,
        arguments,
        folder: state,
        own_executable,
        addresses: vec![address],
        on_event,
        stdio: if purpose == Purpose::BoardWithJournal { Stdio::piped } else { Stdio::null },
    };
    Ok((Process::start(process).await?, address))
}

async fn serve<P: Protocol + Clone + Send + 'static>(
    port: u16,
    protocol: P,
    segments: Segments,
) -> io::Result<()> {
    let mut server = Server::new(server_settings(port), router(segments).spawn(), protocol);
    server.start(LinkType::Remote).await.map_err(|error| io::Error::other(error.to_string()))
}

fn router(segments: Segments) -> Router {
    let config = RouterConfig {
        max_connections: CONNECTIONS,
        max_outgoing_packet_count: MAX_RETAINED as u64,
        max_segment_size: segments.bytes,
        max_segment_count: segments.count,
        ..RouterConfig::default()
    };
    Router::new(0, config)
}

fn server_settings(port: u16) -> ServerSettings {
    ServerSettings {
        name: "rumqttd".to_owned(),
        listen: SocketAddr::from((Ipv4Addr::LOCALHOST, port)),
        tls: None,
        next_connection_delay_ms: 0,
        connections: ConnectionSettings {
            connection_timeout_ms: CONNECT_TIMEOUT_MS,
            max_payload_size: MAX_PACKET_BYTES,
            max_inflight_count: MAX_INFLIGHT,
            auth: None,
            external_auth: None,
            dynamic_filters: true,
        },
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_version_matches_cargo_lock() {
        let locked = include_str!("../../../../Cargo.lock");
        let version = super::VERSION.strip_prefix("rumqttd ").expect("a name and a version");
        assert!(locked.contains(&format!("name = \"rumqttd\"\nversion = \"{version}.")));
    }
}
