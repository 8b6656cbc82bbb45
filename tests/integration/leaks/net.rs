//! Live brokers and cables leave no threads or open files behind, in whatever order they end.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use super::{alone, counts};
use twinboard_messaging::broker::{Address, BridgeSettings, Settings};
use twinboard_messaging::cable::CableCommand;
use twinboard_messaging::net::{
    BrokerHandle, CableListener, Observer, SharedCable, StartOptions, Target, bind,
};

const CONNECT: [u8; 15] = [0x10, 13, 0, 4, b'M', b'Q', b'T', b'T', 4, 2, 0, 0, 0, 1, b'c'];
const CONNACK: [u8; 4] = [0x20, 2, 0, 0];

fn start(address: SocketAddr, bridge_to: Option<SocketAddr>) -> BrokerHandle {
    let mut settings = Settings::default();
    if let Some(to) = bridge_to {
        let mut bridge = BridgeSettings::new("bridge", "host");
        bridge.addresses = vec![Address { host: to.ip().to_string(), port: to.port() }];
        settings.bridges = vec![bridge];
    }
    let listeners = vec![bind(address).expect("the port is free again")];
    BrokerHandle::start(StartOptions::in_memory("test", settings, listeners)).expect("a listener")
}

fn client(address: SocketAddr) -> TcpStream {
    let mut client = TcpStream::connect(address).expect("the broker listens");
    client.set_read_timeout(Some(Duration::from_secs(20))).expect("an option");
    client.write_all(&CONNECT).expect("the connection is open");
    let mut answer = [0; 4];
    client.read_exact(&mut answer).expect("a CONNACK");
    assert_eq!(answer, CONNACK);
    client
}

async fn round(number: usize, address: SocketAddr) {
    let remote = start(address, None);
    let (faults, to) = (SharedCable::default(), Target::Addr(address));
    let cable = CableListener::start(faults.clone(), to, Observer::disabled()).expect("a port");
    let local = start(SocketAddr::from(([127, 0, 0, 1], 0)), Some(cable.address()));
    let (through, to) = (cable.address(), local.addresses()[0]);
    let clients = tokio::task::spawn_blocking(move || (client(to), client(through)));
    let clients = clients.await.expect("no panic");
    match number % 4 {
        0 => {
            drop(clients);
            local.stop().await.expect("an in-memory broker stops");
            remote.stop().await.expect("an in-memory broker stops");
            cable.stop().await;
        }
        1 => {
            faults.apply(CableCommand::cut_silently());
            remote.kill().await;
            local.kill().await;
            cable.stop().await;
        }
        2 => {
            faults.apply(CableCommand::cut());
            cable.stop().await;
            local.kill().await;
            remote.kill().await;
        }
        _ => {
            cable.stop().await;
            local.kill().await;
            drop(clients);
            remote.stop().await.expect("an in-memory broker stops");
        }
    }
}

#[test]
fn brokers_and_cables_leave_no_threads_or_files() {
    alone(|| {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(2)
            .max_blocking_threads(1)
            .thread_keep_alive(Duration::from_hours(1))
            .enable_all()
            .build()
            .expect("a runtime");
        let address = SocketAddr::from(([127, 0, 0, 1], crate::common::process::free_port()));
        runtime.block_on(round(0, address));
        let before = counts();
        for number in 0..50 {
            runtime.block_on(round(number, address));
            assert_eq!(counts(), before, "after round {number}");
        }
    });
}
