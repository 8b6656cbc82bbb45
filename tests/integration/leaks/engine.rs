//! Brokers that run as processes leave no threads, open files or ports behind, whether they are
//! stopped, killed, frozen or dropped.

use std::net::{SocketAddr, TcpListener};
use std::path::Path;

use super::{alone, counts, wait_until_at_most};
use twinboard_configuration::conf::ConfText;
use twinboard_execution::engine::{EngineError, Process, RunningBroker, mosquitto, nats, rumqttd};

const ROUNDS: usize = 20;

/// Starts the broker with the state that its last run left.
async fn start(engine: &str, state: &Path) -> Result<(Process, Vec<SocketAddr>), EngineError> {
    let on_event = Box::new(|_| {});
    let own = Path::new(env!("CARGO_BIN_EXE_twinboard"));
    if engine == "rumqttd" {
        return rumqttd::start(rumqttd::Purpose::Board, own, state, on_event)
            .await
            .map(|(process, at)| (process, vec![at]));
    }
    if engine == "nats" {
        let start = nats::StartOptions {
            name: "board1",
            state,
            cluster: None,
            own_executable: own,
            on_event,
        };
        return nats::start(start, None).await.map(|(process, at)| (process, vec![at]));
    }
    let text = "listener 1\nlistener 2\nallow_anonymous true\npersistence true\n".to_owned();
    let conf = ConfText { file: "b.conf".to_owned(), text, ..ConfText::default() };
    mosquitto::start(mosquitto::StartOptions {
        conf: &conf,
        listeners: 2,
        bridges: &[],
        state,
        own_executable: own,
        on_event,
    })
    .await
}

async fn round(number: usize, engine: &str, state: &Path) {
    let (process, addresses) = start(engine, state).await.expect("the broker starts");
    let id = process.id();
    let engine = "rumqttd".parse().expect("an engine");
    let running = RunningBroker::Process { engine, process, addresses: addresses.clone() };
    match number % 4 {
        0 => running.stop().await.expect("the broker stops"),
        1 => running.kill().await,
        2 => {
            running.freeze(true).await.expect("the broker can be frozen");
            running.stop().await.expect("a frozen broker stops");
        }
        _ => drop(running),
    }
    assert!(
        !Path::new(&format!("/proc/{id}")).exists(),
        "round {number}: the process still exists"
    );
    for address in addresses {
        TcpListener::bind(address).expect("the port is free");
    }
}

fn check(engine: &str) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.expect("a runtime");
    let state = tempfile::tempdir().expect("a folder");
    runtime.block_on(round(0, engine, state.path()));
    let before = counts();
    for number in 0..ROUNDS {
        runtime.block_on(round(number, engine, state.path()));
        wait_until_at_most(before, &format!("round {number}"));
    }
}

#[test]
fn rumqttd_leaves_no_threads_files_or_ports() {
    alone(|| check("rumqttd"));
}

#[test]
#[ignore = "needs mosquitto"]
fn mosquitto_leaves_no_threads_files_or_ports() {
    alone(|| check("mosquitto"));
}

#[test]
#[ignore = "needs nats-server"]
fn nats_leaves_no_threads_files_or_ports() {
    alone(|| check("nats"));
}
