//! Three brokers that share all messages, and the scenario with them.

use std::assert_matches;
use std::time::{Duration, Instant};

use crate::common::client::{Client, ClientEvent};
use crate::common::process::{Process, free_port};
use crate::common::twinboard;
use twinboard_messaging::mqtt::QoS;

const TIMEOUT: Duration = Duration::from_secs(30);

#[test]
fn the_script_passes_in_both_worlds() {
    let folder = tempfile::tempdir().expect("a folder");
    let data = folder.path().to_str().expect("text");
    twinboard(&["sim", "redundant-tree"]);
    twinboard(&["run", "--ports", "auto", "--data", data, "redundant-tree"]);
}

/// Three processes. Each has a bridge to both others.
fn peers(folder: &std::path::Path) -> [Process; 3] {
    let ports = [(); 3].map(|()| free_port());
    [0, 1, 2].map(|own| {
        let bridge = |other: &usize| {
            format!(
                "connection {own}_from_{other}\naddress localhost:{}\npeer true\ntopic # in 2\n\
                 remote_clientid {own}_from_{other}\nrestart_timeout 1\n",
                ports[*other]
            )
        };
        let others = [0, 1, 2].into_iter().filter(|other| *other != own).collect::<Vec<_>>();
        let conf = others.iter().map(bridge).collect::<String>();
        let program = env!("CARGO_BIN_EXE_twinboard");
        let mut process = Process::new(
            program,
            folder,
            &own.to_string(),
            ports[own],
            &format!("persistence true\n{conf}"),
        );
        process.start();
        process
    })
}

/// Receives until `count` messages have come.
fn receive(client: &mut Client, count: usize) -> Vec<String> {
    let (mut found, until) = (Vec::new(), Instant::now() + TIMEOUT);
    while found.len() < count {
        assert!(Instant::now() < until, "{} of {count} messages came: {found:?}", found.len());
        if let ClientEvent::Arrived(publish) =
            client.poll(Duration::from_millis(100)).expect("a connection")
        {
            found.push(String::from_utf8_lossy(&publish.payload).into_owned());
        }
    }
    found
}

/// Waits until the broker has acknowledged everything.
fn finish(client: &mut Client) {
    let until = Instant::now() + TIMEOUT;
    while client.unfinished() > 0 {
        assert!(Instant::now() < until, "{} messages are not acknowledged", client.unfinished());
        client.poll(Duration::from_millis(100)).expect("a connection");
    }
}

/// Each broker is killed in turn while clients publish at the other two.
#[test]
fn every_message_reaches_every_client_once_through_kills() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut brokers = peers(folder.path());
    let mut readers = [0, 1, 2].map(|at| {
        let mut reader = Client::new(&format!("reader{at}"), false);
        reader.connect(brokers[at].address()).expect("a connection");
        reader.subscribe("n/#", QoS::ExactlyOnce).expect("a subscription");
        reader
    });
    let mut writers = [0, 1, 2].map(|at| {
        let mut writer = Client::new(&format!("writer{at}"), false);
        writer.connect(brokers[at].address()).expect("a connection");
        writer
    });
    // The bridges are connected when a message of each broker has reached all. Each has its own topic, because a bridge
    // that connects late gets only the newest retained message of a topic.
    for (at, writer) in writers.iter_mut().enumerate() {
        writer.publish(&format!("n/first/{at}"), "first", QoS::ExactlyOnce, true).expect("sent");
        finish(writer);
    }
    for reader in &mut readers {
        receive(reader, 3);
    }
    for killed in 0..3 {
        let others = [0, 1, 2].into_iter().filter(|other| *other != killed).collect::<Vec<_>>();
        let mut expected = Vec::new();
        for number in 0..40 {
            if number == 20 {
                brokers[killed].end(false);
            }
            for at in &others {
                let payload = format!("{killed} {at} {number}");
                let topic = format!("n/{at}");
                writers[*at].publish(&topic, &payload, QoS::ExactlyOnce, false).expect("sent");
                expected.push(payload);
            }
        }
        expected.sort();
        for at in &others {
            finish(&mut writers[*at]);
        }
        brokers[killed].start();
        let address = brokers[killed].address();
        assert!(readers[killed].connect(address).expect("a connection"), "the session is kept");
        writers[killed].connect(address).expect("a connection");
        for (at, reader) in readers.iter_mut().enumerate() {
            let mut found = receive(reader, expected.len());
            found.sort();
            assert_eq!(found, expected, "at broker {at}, after broker {killed} was killed");
        }
    }
    for reader in &mut readers {
        let more = reader.poll(Duration::from_millis(300)).expect("a connection");
        assert_matches!(more, ClientEvent::Nothing);
        assert_eq!(reader.ping().expect("a connection"), [], "a busy broker had more to send");
    }
}
