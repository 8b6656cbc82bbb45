//! Compares the diagram of slow motion with what a subscriber from outside has got: for each pair of
//! real brokers, each QoS, both kinds of session, and a break at each packet.

use std::cell::RefCell;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use twinboard_configuration::conf::scenario::Condition;
use twinboard_execution::world::condition::holds;

use super::slow_motion::{BESIDE_WINDOWS, SLOW_MOTION, Teacher, can_step, files, steps, waiting};
use super::table::cell::Example;
use super::table::other_engines::{self, PLAIN_RUMQTTD};
use super::*;
use crate::testing::sample;

const ENGINES: [&str; 4] = ["native", "mosquitto", "rumqttd", PLAIN_RUMQTTD];

/// Each QoS, with a packet at which its handshake breaks.
const BREAKS: [(u8, &str); 7] = [
    (0, "PUBLISH"),
    (1, "PUBLISH"),
    (1, "PUBACK"),
    (2, "PUBLISH"),
    (2, "PUBREC"),
    (2, "PUBREL"),
    (2, "PUBCOMP"),
];

#[derive(Debug, Clone, Copy)]
struct Case {
    /// Those of the sender and of the receiver.
    engines: [&'static str; 2],
    qos: u8,
    is_clean: bool,
    broken: &'static str,
}

/// A client with the id `outside`, which subscribes to `sensors/card1` with QoS 0.
struct Subscriber {
    stream: TcpStream,
    received: RefCell<Vec<u8>>,
}

impl Subscriber {
    fn new(port: u16) -> Self {
        let mut stream = TcpStream::connect(("127.0.0.1", port)).expect("it connects");
        stream.write_all(b"\x10\x13\0\x04MQTT\x04\x02\x01\0\0\x07outside").expect("CONNECT");
        stream.read_exact(&mut [0; 4]).expect("CONNACK");
        stream.write_all(b"\x82\x12\0\x01\0\x0dsensors/card1\0").expect("SUBSCRIBE");
        stream.set_nonblocking(true).expect("an open socket");
        Self { stream, received: RefCell::default() }
    }

    /// How many messages have had this text.
    fn count(&self, text: &str) -> usize {
        let mut received = self.received.borrow_mut();
        let mut buffer = [0; 1_024];
        while let Ok(size @ 1..) = (&self.stream).read(&mut buffer) {
            received.extend(&buffer[..size]);
        }
        String::from_utf8_lossy(&received).matches(text).count()
    }
}

/// How often the diagram says that the subscriber got the message, and how often a retained copy.
fn told_counts(app: &TestApp) -> Option<(usize, usize)> {
    let names = app.names();
    let result = names.iter().find(|name| name.contains("get it.") || name.contains(" got it "))?;
    let sentence = result.split('.').find(|it| it.to_lowercase().contains("outside"))?;
    let times = |text: &str| {
        let words = ["once", "twice", "3 times", "4 times"];
        words.iter().position(|word| text.contains(word)).map_or(0, |index| index + 1)
    };
    let (live, copies) = sentence.split_once("retained copy").unwrap_or((sentence, ""));
    (!sentence.contains("so far")).then(|| (times(live), times(copies)))
}

/// Clicks *Next* until it stops. Returns what is false then.
fn play(case: Case) -> Result<(), String> {
    let root = tempfile::tempdir().expect("a folder");
    let folder = files(Example::DualBoard, case.qos, case.is_clean);
    let world = other_engines::start_on(folder, case.engines, root.path());
    let first = world.snapshots.recv().expect("a first snapshot");
    let mut teacher =
        Teacher { app: TestApp::sized(&first, BESIDE_WINDOWS), live: Some((world, first)) };
    let is_at_rest = |snapshot: &Snapshot| {
        holds(&Condition::Connected("bridge_to_broker1".to_owned()), snapshot)
            && snapshot.lab.held.is_empty()
            && snapshot.lab.live.as_ref().is_some_and(|live| !live.has_unjudged_entries)
    };
    teacher.wait_until(|_, it| {
        is_at_rest(it) && holds(&Condition::Agree, it) && holds(&Condition::Quiet, it)
    });
    let subscriber = Subscriber::new(teacher.advance().hosts[1].broker().expect("a broker").port);
    teacher.wait_until(|_, _| subscriber.count("sensor_2") > 0);
    teacher.app.click(SLOW_MOTION);
    teacher.wait_until(|app, _| app.shows("Next packet"));
    teacher.app.click("Click sensor 2 of *");

    let mut has_broken = false;
    let deadline = Instant::now() + Duration::from_secs(40);
    let counts = loop {
        let snapshot = teacher.advance();
        let app = &mut teacher.app;
        let is_over = has_broken && !can_step(app) && is_at_rest(&snapshot);
        let counts = told_counts(app);
        let count = subscriber.count("false");
        if is_over && counts.is_some_and(|(live, copies)| live + copies == count) {
            break counts.ok_or_else(String::new);
        } else if Instant::now() > deadline {
            break Err(format!("it got {count}, and the diagram says {counts:?}"));
        } else if let Some(packet) = waiting(app) {
            let breaks = !has_broken && packet == case.broken;
            app.click(if breaks { "Break here" } else { "Next packet" });
            has_broken |= breaks;
        }
    };
    let Teacher { app, live } = teacher;
    live.expect("a world").0.end();
    let steps = steps(&app);
    let result = app.names().into_iter().find(|it| it.contains(" it") && it.contains("utside"));
    let fault = |what: &str| format!("{case:?}: {what}: {steps:#?} {result:?}");
    let (live, _) = counts.map_err(|what| fault(&what))?;
    let deliveries = steps.iter().filter(|step| step.contains("delivers it")).count();
    let claims_one = ["recognizes", "does not deliver", "only one copy"];
    if deliveries != live || live > 1 && claims_one.iter().any(|words| app.shows_part(words)) {
        return Err(fault("the steps do not explain the count"));
    }
    if !app.shows_part("Sensor 2 → KO. Handshake") || app.shows_part("is still to come") {
        return Err(fault("it has not ended with the click"));
    }
    Ok(())
}

fn check_sender(sender: &'static str) {
    let mut cases = Vec::new();
    for receiver in ENGINES {
        for is_clean in [false, true] {
            let engines = [sender, receiver];
            cases.extend(BREAKS.map(|(qos, broken)| Case { engines, qos, is_clean, broken }));
        }
    }
    // The fourth step of the README is always among them.
    let of_readme = |case: &&Case| case.broken == "PUBREC" && !case.is_clean;
    let others = sample::of(cases.iter().filter(|case| !of_readme(case)));
    let chosen = cases.iter().filter(of_readme).chain(others);
    let faults: Vec<_> = chosen.filter_map(|case| play(*case).err()).collect();
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

#[test]
#[ignore = "needs mosquitto"]
fn the_diagram_is_true_if_twinboards_broker_sends() {
    check_sender("native");
}

#[test]
#[ignore = "needs mosquitto"]
fn the_diagram_is_true_if_mosquitto_sends() {
    check_sender("mosquitto");
}

#[test]
#[ignore = "needs mosquitto"]
fn the_diagram_is_true_if_rumqttd_sends() {
    check_sender("rumqttd");
}

#[test]
#[ignore = "needs mosquitto"]
fn the_diagram_is_true_if_plain_rumqttd_sends() {
    check_sender(PLAIN_RUMQTTD);
}
