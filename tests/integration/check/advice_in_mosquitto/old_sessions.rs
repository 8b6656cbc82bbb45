//! Advice is followed in brokers that have run with the old files. It asks for a clean session exactly
//! where the bridge's old session would defeat it.

use std::net::TcpListener;
use std::path::Path;

use twinboard_messaging::mqtt::QoS;

use super::settings::{pair, replace, wait_for};
use super::{assert_crosses, connect, mosquittos};
use crate::common::answer::{answer_in, assert_says, folder};
use crate::common::client::ClientEvent;
use crate::common::process::Process;

const NEW_SESSION: &str = "connect it once with `cleansession true`";
/// Rules with which a test can see that the bridge is connected, and that its messages have come back.
const MARKS: &str = "topic ping out 1\ntopic pong in 1";

/// How often a subscriber at the edge gets a message that is published at `from`.
fn copies(topic: &str, from: &Process, edge: &Process, hub: &Process) -> usize {
    let mut subscriber = connect("counter", edge);
    subscriber.subscribe("#", QoS::AtLeastOnce).expect("a subscription");
    let mut at_hub = connect("at_hub", hub);
    at_hub.subscribe("ping", QoS::AtLeastOnce).expect("a subscription");
    let mut publisher = connect("publisher", from);
    publisher.publish(topic, "counted", QoS::AtLeastOnce, false).expect("a connection");
    publisher.finish().expect("a handshake");
    // These two messages follow all copies, there and back.
    subscriber.publish("ping", "last", QoS::AtLeastOnce, false).expect("a connection");
    wait_for("last", &mut at_hub);
    at_hub.publish("pong", "end", QoS::AtLeastOnce, false).expect("a connection");
    let mut copies = 0;
    loop {
        match subscriber.receive().expect("a packet") {
            ClientEvent::Arrived(message) if message.payload == "end" => return copies,
            ClientEvent::Arrived(message) if message.payload == "counted" => copies += 1,
            _ => {}
        }
    }
}

/// Restarts the edge with a changed file, and waits until its bridge has subscribed.
fn restart(edge: &mut Process, hub: &Process, file: &Path, (old, new): (&str, &str)) {
    edge.end(true);
    replace(file, old, new);
    edge.start();
    wait_for_subscriptions(edge, hub);
}

/// A new retained message on the bridge's last `in` topic arrives when it has all its subscriptions.
fn wait_for_subscriptions(edge: &Process, hub: &Process) {
    let new = format!("for process {}", edge.id());
    let mut subscriber = connect("waiting", edge);
    subscriber.subscribe("pong", QoS::AtMostOnce).expect("a subscription");
    let mut publisher = connect("marking", hub);
    publisher.publish("pong", &new, QoS::AtLeastOnce, true).expect("a connection");
    wait_for(&new, &mut subscriber);
}

fn connect_once_with_a_clean_session(edge: &mut Process, hub: &Process, file: &Path) {
    restart(edge, hub, file, ("connection up\n", "connection up\ncleansession true\n"));
    restart(edge, hub, file, ("\ncleansession true\n", "\n"));
}

#[test]
#[ignore = "needs three versions of mosquitto"]
fn an_old_subscription_ends_with_the_advised_clean_session() {
    const SHADOWED: &str = "allow_duplicate_messages true";
    for (program, version) in mosquittos() {
        // The last value is the number of copies before the clean session.
        for (rules, of_hub, advice, edit, is_from_hub, stale_copies) in [
            (
                "topic t/# in 1\ntopic t/a in 1",
                SHADOWED,
                "remove line",
                ("topic t/a in 1\n", ""),
                true,
                2,
            ),
            (
                "topic t/a both 1\ntry_private false",
                "",
                "write `try_private true`",
                ("try_private false", "try_private true"),
                false,
                if version == "2.1" { 1 } else { 2 },
            ),
        ] {
            let folder = folder(&[]);
            let file = folder.path().join("edge.conf");
            let [mut edge, mut hub] =
                pair(&program, folder.path(), &format!("{rules}\n{MARKS}"), of_hub);
            assert_says(&answer_in(folder.path(), &["check"]).0, &[advice, NEW_SESSION], &[]);
            hub.start();
            edge.start();
            wait_for_subscriptions(&edge, &hub);
            let count =
                |edge: &Process| copies("t/a", if is_from_hub { &hub } else { edge }, edge, &hub);
            restart(&mut edge, &hub, &file, edit);
            assert_eq!(count(&edge), stale_copies, "{version}: {rules}");
            connect_once_with_a_clean_session(&mut edge, &hub, &file);
            assert_eq!(count(&edge), 1, "{version}: {rules}");
        }
    }
}

#[test]
#[ignore = "needs three versions of mosquitto"]
fn a_removed_out_rule_needs_no_clean_session() {
    for (program, version) in mosquittos() {
        let folder = folder(&[]);
        let lines = "topic t/# out 1\ntopic t/a out 1\ntopic ping in 1\ntopic pong out 1\n\
                     persistence true\nallow_duplicate_messages true";
        let [mut edge, mut hub] = pair(&program, folder.path(), lines, "");
        assert_says(&answer_in(folder.path(), &["check"]).0, &["remove line"], &[NEW_SESSION]);
        hub.start();
        edge.start();
        assert_crosses("t/connected", true, &edge, &hub);
        edge.end(true);
        replace(&folder.path().join("edge.conf"), "topic t/a out 1\n", "");
        edge.start();
        assert_eq!(copies("t/a", &edge, &hub, &edge), 1, "{version}");
    }
}

#[test]
#[ignore = "needs three versions of mosquitto"]
fn a_saved_message_that_the_hub_refuses_goes_with_the_advised_clean_session() {
    let cases = mosquittos()
        .into_iter()
        .flat_map(|it| [(it.clone(), ""), (it, "local_cleansession false")]);
    for ((program, version), local) in cases {
        let folder = folder(&[]);
        let file = folder.path().join("edge.conf");
        let lines = format!("topic t out 2\n{MARKS}\npersistence true\n{local}");
        let [mut edge, mut hub] = pair(&program, folder.path(), &lines, "max_qos 1");
        let (said, _) = answer_in(folder.path(), &["check"]);
        assert_says(&said, &["write `topic t out 1`", NEW_SESSION], &[]);
        // Mosquitto 2.1.2 can crash if it is stopped while it looks up the bridge's address. So the
        // bridge first gets a connection to another port, which never answers.
        let silent = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let [to_hub, to_silent] = [hub.address(), silent.local_addr().expect("an address")]
            .map(|it| format!("address {it}"));
        replace(&file, &to_hub, &to_silent);
        edge.start();
        let _connection = silent.accept().expect("the bridge connects");
        let mut publisher = connect("publisher", &edge);
        publisher.publish("t", "refused", QoS::ExactlyOnce, false).expect("a connection");
        publisher.finish().expect("a handshake");
        edge.end(true);
        replace(&file, &to_silent, &to_hub);
        hub.start();
        replace(&file, "topic t out 2", "topic t out 1");
        if said.contains("and `local_cleansession true`") {
            replace(&file, "local_cleansession false", "local_cleansession true");
        }
        connect_once_with_a_clean_session(&mut edge, &hub, &file);
        eprintln!("following {version}: {local}");
        assert_crosses("t", true, &edge, &hub);
    }
}
