//! Tests the driver and the built-in programs, mostly those of the dual board, against a real
//! mosquitto: states must survive when programs are stopped or killed.

use std::fs;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use tempfile::TempDir;
use tokio::sync::watch;
use tokio::time::timeout;

use super::{ClientKind, Command as Order, Handle, Session, spawn};
use crate::os::ports::free_address;
use crate::program::client::CLIENT;
use crate::program::sensors::{CARD1, CARD2, DISPLAY};
use crate::program::{Input, Kind, Link, ProgramState, SensorName, Setup};

const LIMIT: Duration = Duration::from_secs(20);

/// A running mosquitto with its own port.
struct Mosquitto {
    child: Child,
    address: SocketAddr,
    _folder: TempDir,
}

impl Mosquitto {
    fn start() -> Self {
        let folder = tempfile::tempdir().expect("a folder");
        let address = free_address();
        let conf = folder.path().join("mosquitto.conf");
        let port = address.port();
        let text = format!("listener {port} 127.0.0.1\nallow_anonymous true\npersistence false\n");
        fs::write(&conf, text).expect("the folder takes a file");
        let mut command = Command::new("mosquitto");
        command.arg("-c").arg(conf).stdout(Stdio::null()).stderr(Stdio::null());
        let child = command.spawn().expect("mosquitto is installed");
        let mut broker = Self { child, address, _folder: folder };
        broker.connect();
        assert_eq!(broker.child.try_wait().expect("it is ours"), None, "mosquitto ended");
        broker
    }

    /// Connects as soon as mosquitto listens.
    fn connect(&self) -> TcpStream {
        let start = Instant::now();
        loop {
            match TcpStream::connect(self.address) {
                Ok(stream) => return stream,
                Err(error) => assert!(start.elapsed() < LIMIT, "{error}"),
            }
            std::thread::yield_now();
        }
    }

    fn run(&self, kind: &'static Kind, seed: u64) -> Handle {
        self.run_as(kind, kind.name, "", seed)
    }

    /// Runs a program with that name and these keys.
    fn run_as(&self, kind: &'static Kind, name: &str, keys: &str, seed: u64) -> Handle {
        let (_sender, address) = watch::channel(vec![self.address]);
        let start = Instant::now();
        let setup = Setup::parse(kind, name, keys).expect("valid keys");
        let session = setup.facts.session.clone();
        let link = Link::default();
        let program = setup.start(seed, None);
        spawn(
            link.limits(),
            program,
            Session::new(session, link),
            ClientKind::Rumqttc,
            address,
            move || start.elapsed(),
            |_| {},
        )
    }
}

impl Drop for Mosquitto {
    fn drop(&mut self) {
        self.child.kill().expect("it is ours");
        self.child.wait().expect("it ends");
    }
}

/// Waits until the state of a program meets a condition.
async fn until(handle: &Handle, condition: impl Fn(&ProgramState) -> bool) {
    let mut states = handle.state.clone();
    let reached = timeout(LIMIT, states.wait_for(|state| condition(state))).await.is_ok();
    assert!(reached, "the program did not reach the expected state: {:#?}", handle.state());
}

/// For each sensor, whether it is OK; `None` while it is unknown.
fn states(program: &ProgramState) -> Vec<Option<bool>> {
    program.sensors().map(|sensor| sensor.state).collect()
}

#[tokio::test]
#[ignore = "needs mosquitto"]
async fn states_arrive_and_survive_restarts() {
    let broker = Mosquitto::start();
    let card1 = broker.run(&CARD1, 1);
    until(&card1, |program| program.note.contains("waiting for a message on sensors/all")).await;
    let card2 = broker.run(&CARD2, 2);
    let display = broker.run(&DISPLAY, 3);
    let mut expected = vec![Some(true); 6];
    until(&display, |program| states(program) == expected).await;

    for (sensor, card) in [(2, &card1), (5, &card2)] {
        card.send(Order::Input(Input::Toggle(SensorName::from(sensor)))).expect("it runs");
        expected[usize::from(sensor) - 1] = Some(false);
        until(card, |program| {
            program.own_sensors[1].state == Some(false) && !program.own_sensors[1].unsent
        })
        .await;
        until(&display, |program| states(program) == expected).await;
    }
    card1.kill().await;
    card2.stop().await;
    let card1 = broker.run(&CARD1, 4);
    let card2 = broker.run(&CARD2, 5);
    until(&card1, |program| program.restored && states(program) == expected[..3]).await;
    until(&card2, |program| program.restored && states(program) == expected).await;
    display.kill().await;
    let display = broker.run(&DISPLAY, 6);
    until(&display, |program| states(program) == expected).await;
}

#[tokio::test]
#[ignore = "needs mosquitto"]
async fn programs_with_mqtt_5_get_what_waited_and_say_goodbye() {
    let broker = Mosquitto::start();
    let reader = |seed| broker.run_as(&CLIENT, "reader", "mqtt = 5\ntopics = ['a', 'gone']", seed);
    let got = |program: &ProgramState, expected: &[&str]| {
        let messages = program.shown.messages.iter().rev();
        messages.map(|message| &*message.payload).eq(expected.iter().copied())
    };
    let first = reader(1);
    until(&first, |program| program.shown.subscribed).await;
    first.kill().await;
    let keys = "mqtt = 5\nwill = { topic = 'gone', payload = 'x' }\n\
                publish = [{ topic = 'a', payload = 'late', expiry = 60 }]";
    let writer = broker.run_as(&CLIENT, "writer", keys, 2);
    let foot = |program: &ProgramState| program.shown.foot.clone().unwrap_or_default().0;
    until(&writer, |program| foot(program).starts_with("Published: 1")).await;
    writer.stop().await;
    let again = reader(3);
    until(&again, |program| got(program, &["late"])).await;
    let writer = broker.run_as(&CLIENT, "writer", keys, 4);
    until(&again, |program| got(program, &["late", "late"])).await;
    writer.kill().await;
    // Only the client that said no goodbye has a last will.
    until(&again, |program| got(program, &["late", "late", "x"])).await;
}

/// mosquitto delivers a message only at its PUBREL, which a killed process never sends. But the
/// PUBREC already confirmed the click.
#[tokio::test]
#[ignore = "needs mosquitto"]
async fn a_click_whose_pubrel_was_never_sent_counts() {
    let broker = Mosquitto::start();
    for id in [1, 2, 3, 4] {
        let mut earlier = broker.connect();
        earlier.set_read_timeout(Some(LIMIT)).expect("a timeout");
        // Play the killed process: CONNECT as `card1_monitor` with a persistent session, send a
        // retained PUBLISH of QoS 2 with this packet id, and vanish after PUBREC.
        earlier.write_all(b"\x10\x19\0\x04MQTT\x04\0\0\x3c\0\x0dcard1_monitor").expect("it reads");
        earlier.read_exact(&mut [0; 4]).expect("CONNACK");
        let state = id % 2 == 0;
        let payload = format!("{{\"sensor_1\": {state}, \"sensor_2\": false, \"sensor_3\": true}}");
        let mut publish = vec![0x35, u8::try_from(17 + payload.len()).expect("short")];
        publish.extend(b"\0\x0dsensors/card1\0");
        publish.push(id);
        publish.extend(payload.as_bytes());
        earlier.write_all(&publish).expect("it reads");
        earlier.read_exact(&mut [0; 4]).expect("PUBREC");
        drop(earlier);

        let card1 = broker.run(&CARD1, id.into());
        let expected = [Some(state), Some(false), Some(true)];
        until(&card1, |program| program.restored && states(program) == expected).await;
        card1.stop().await;
    }
}
