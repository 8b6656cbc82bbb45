//! Bridges between our broker and a real mosquitto, configured on either side, with MQTT 3.1.1 and
//! MQTT 5.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader};
use std::net::SocketAddr;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::common::client::{Client, ClientEvent};
use crate::common::ledger::{
    Publisher, Random, Shared, check_exactly_once, finish_both_directions, rounds_and_random,
    subscriber, update, wait_random_time, wait_until,
};
use crate::common::process::{Process, free_port};
use tokio::runtime::Runtime;
use twinboard_messaging::cable::CableCommand;
use twinboard_messaging::mqtt::packet::{ProtocolLevel, Publish};
use twinboard_messaging::mqtt::{Message, Properties, Property, QoS, Topic};
use twinboard_messaging::net::{CableListener, Observer, SharedCable, Target};

/// The longest wait for something that must happen.
const TIMEOUT: Duration = Duration::from_secs(20);
const TWINBOARD: &str = env!("CARGO_BIN_EXE_twinboard");
const STATE: &str = "$SYS/broker/connection/lab/state";

/// Values of `bridge_protocol_version`.
const V311: &str = "mqttv311";
const V5: &str = "mqttv50";

/// Our broker, mosquitto, and the cable between them.
struct Pair {
    /// The broker whose conf has the bridge.
    local: Process,
    remote: Process,
    cable: SharedCable,
    _end: CableListener,
    ours_bridges: bool,
    _runtime: Runtime,
    _folder: tempfile::TempDir,
}

impl Pair {
    /// Starts both brokers and waits for the bridge.
    fn start(ours_bridges: bool, version: &str) -> Self {
        let folder = tempfile::tempdir().expect("a folder");
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .expect("a runtime");
        let program_and_conf = |ours: bool| {
            // As root, mosquitto would change to a user who may not write to this folder.
            let user = if ours { "" } else { "user root\n" };
            let conf = format!("persistence true\nmax_queued_messages 100000\n{user}");
            (if ours { TWINBOARD } else { "mosquitto" }, conf)
        };
        let (program, conf) = program_and_conf(!ours_bridges);
        let mut remote = Process::new(program, folder.path(), "remote", free_port(), &conf);
        let context = runtime.enter();
        let (faults, to) = (SharedCable::default(), Target::Addr(remote.address()));
        let cable = CableListener::start(faults.clone(), to, Observer::disabled());
        let cable = cable.expect("a port");
        drop(context);
        let (program, conf) = program_and_conf(ours_bridges);
        // Mosquitto has this option since 2.1. And with only one number in `restart_timeout`, 2.0.11 waits 5 to 30 s.
        let session = if ours_bridges { "bridge_session_expiry_interval 3600\n" } else { "" };
        let conf = format!(
            "{conf}connection lab\naddress {}\nremote_clientid lab\nrestart_timeout 1 2\n\
             bridge_protocol_version {version}\n{session}topic out/# out 2\ntopic in/# in 2\ntopic both/# both 2\ntopic cap/# out 1\n\
             topic x/# out 2 here/ there/\ntopic y/# in 2 here/ there/\n",
            cable.address()
        );
        let mut local = Process::new(program, folder.path(), "local", free_port(), &conf);
        remote.start();
        local.start();
        let pair = Self {
            local,
            remote,
            cable: faults,
            _end: cable,
            ours_bridges,
            _runtime: runtime,
            _folder: folder,
        };
        pair.wait_for_states("1", "1");
        pair
    }

    fn ours(&mut self) -> &mut Process {
        if self.ours_bridges { &mut self.local } else { &mut self.remote }
    }

    fn mosquitto(&self) -> &Process {
        if self.ours_bridges { &self.remote } else { &self.local }
    }

    fn address(&self, local: bool) -> SocketAddr {
        if local { self.local.address() } else { self.remote.address() }
    }

    /// Waits until both brokers retain these bridge states (1 is connected, 0 is not).
    fn wait_for_states(&self, local: &str, remote: &str) {
        wait_for_state(&self.local, local);
        wait_for_state(&self.remote, remote);
    }
}

/// Waits until the broker retains this bridge state.
fn wait_for_state(broker: &Process, expected: &str) {
    let port = broker.address().port().to_string();
    let mut subscriber = Command::new("mosquitto_sub")
        .args(["-h", "127.0.0.1", "-p", &port, "-t", STATE, "-W", &TIMEOUT.as_secs().to_string()])
        .stdout(Stdio::piped())
        .spawn()
        .expect("mosquitto_sub starts");
    let mut states = BufReader::new(subscriber.stdout.take().expect("a pipe")).lines();
    let is_reached = states.any(|state| state.is_ok_and(|state| state == expected));
    subscriber.kill().and_then(|()| subscriber.wait()).expect("mosquitto_sub ends");
    let log = broker.log();
    let end: Vec<_> = log.lines().rev().take(30).collect();
    assert!(
        is_reached,
        "the state is not {expected}; the log, last line first:\n{}",
        end.join("\n")
    );
}

#[test]
#[ignore = "needs mosquitto"]
fn mosquitto_sub_receives_our_sys_topics() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut ours = Process::new(TWINBOARD, folder.path(), "ours", free_port(), "sys_interval 1\n");
    ours.start();
    let port = ours.address().port().to_string();
    let receive = |filter: &str, count: &str, options: &[&str]| {
        let output = Command::new("mosquitto_sub")
            .args(["-h", "127.0.0.1", "-p", &port, "-W", "20", "-v", "-t", filter, "-C", count])
            .args(options)
            .output()
            .expect("mosquitto_sub starts");
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).expect("text")
    };
    let version = format!("$SYS/broker/version twinboard version {}", env!("CARGO_PKG_VERSION"));
    for options in [&["-q", "0"][..], &["-q", "2"], &["-q", "2", "-V", "5"]] {
        let all = receive("$SYS/#", "52", options);
        assert!(all.lines().any(|line| line == version), "{all}");
        assert!(all.lines().any(|line| line.starts_with("$SYS/broker/load/bytes/sent/15min ")));
    }
    // The retained value comes first, then a new one.
    let twice = receive("$SYS/broker/uptime", "2", &[]);
    assert!(twice.lines().all(|line| line.ends_with(" seconds")), "{twice}");
}

fn client(name: &str, address: SocketAddr) -> Client {
    let mut client = Client::new(name, true);
    client.connect(address).expect("the broker runs");
    client
}

fn next(client: &mut Client) -> Publish {
    let until = Instant::now() + TIMEOUT;
    while Instant::now() < until {
        if let ClientEvent::Arrived(publish) = client.receive().expect("the broker runs") {
            return publish;
        }
    }
    panic!("nothing arrived");
}

/// The payload of the topic's retained message; empty if there is none.
fn retained(topic: &str, address: SocketAddr) -> String {
    let mut reader = client("reader", address);
    reader.subscribe(topic, QoS::ExactlyOnce).expect("the broker runs");
    reader.subscribe("fence", QoS::ExactlyOnce).expect("the broker runs");
    reader.publish("fence", "", QoS::ExactlyOnce, false).expect("the broker runs");
    let first = next(&mut reader);
    assert!(first.retain || first.topic.as_str() == "fence", "{first:?}");
    String::from_utf8(first.payload.to_vec()).expect("text")
}

/// Messages arrive at the other broker with the right topic, QoS and retained state. No message
/// comes back to the broker where it was published.
fn forwards_messages(ours_bridges: bool, version: &str) {
    let pair = Pair::start(ours_bridges, version);
    let (here, there) = (true, false);
    let cases = [
        (here, "out/a", "out/a", QoS::ExactlyOnce),
        (there, "in/a", "in/a", QoS::ExactlyOnce),
        (here, "both/a", "both/a", QoS::ExactlyOnce),
        (there, "both/b", "both/b", QoS::ExactlyOnce),
        (here, "cap/a", "cap/a", QoS::AtLeastOnce),
        (here, "here/x/a", "there/x/a", QoS::ExactlyOnce),
        (there, "there/y/a", "here/y/a", QoS::ExactlyOnce),
    ];
    let mut ends = [here, there].map(|local| {
        let mut end = client("subscriber", pair.address(local));
        for filter in ["out/#", "in/#", "both/#", "cap/#", "here/#", "there/#"] {
            end.subscribe(filter, QoS::ExactlyOnce).expect("the broker runs");
        }
        end
    });
    let [local, remote] = &mut ends;
    for (from_local, topic, arrives_as, qos) in cases {
        let (from, to) =
            if from_local { (&mut *local, &mut *remote) } else { (&mut *remote, &mut *local) };
        let not_forwarded = if from_local { "in/not" } else { "out/not" };
        for topic in [not_forwarded, topic] {
            from.publish(topic, topic, QoS::ExactlyOnce, true).expect("the broker runs");
            let own = next(from);
            assert_eq!(
                (own.topic.as_str(), own.qos),
                (topic, QoS::ExactlyOnce),
                "a message came back"
            );
        }
        let received = next(to);
        assert_eq!((received.topic.as_str(), received.qos), (arrives_as, qos));
        assert_eq!((&received.payload[..], received.retain), (topic.as_bytes(), false));
        assert_eq!(retained(arrives_as, pair.address(!from_local)), topic);
        from.publish(topic, "", QoS::ExactlyOnce, true).expect("the broker runs");
        assert_eq!(next(from).topic.as_str(), topic);
        let deletion = next(to);
        assert_eq!((deletion.topic.as_str(), &deletion.payload[..]), (arrives_as, &b""[..]));
        assert_eq!(
            retained(arrives_as, pair.address(!from_local)),
            "",
            "{arrives_as} is still retained"
        );
    }
}

/// Both brokers retain the right bridge state after cuts and restarts, and the bridge forwards
/// messages that were published during a cut.
fn publishes_its_state(ours_bridges: bool, version: &str) {
    let mut pair = Pair::start(ours_bridges, version);
    pair.cable.apply(CableCommand::cut());
    pair.wait_for_states("0", "0");
    for (local, topic) in [(true, "out/kept"), (false, "in/kept")] {
        let mut publisher = client("publisher", pair.address(local));
        for number in ["1", "2"] {
            publisher.publish(topic, number, QoS::ExactlyOnce, true).expect("the broker runs");
        }
        publisher.finish().expect("the broker runs");
    }
    pair.cable.apply(CableCommand::Mend);
    pair.wait_for_states("1", "1");
    for (local, topic) in [(true, "in/kept"), (false, "out/kept")] {
        // The bridge may still be delivering, so the messages arrive either retained or live.
        let mut waiting = client("waiting", pair.address(local));
        waiting.subscribe(topic, QoS::ExactlyOnce).expect("the broker runs");
        while *next(&mut waiting).payload != *b"2" {}
        assert_eq!(retained(topic, pair.address(local)), "2");
    }
    for gracefully in [false, true] {
        if gracefully && !ours_bridges && version == V5 {
            continue; // After a DISCONNECT, mosquitto 2.0 does not change its state to 0.
        }
        pair.ours().end(gracefully);
        let mosquitto = if ours_bridges { &pair.remote } else { &pair.local };
        wait_for_state(mosquitto, "0");
        pair.ours().start();
        pair.wait_for_states("1", "1");
    }
}

/// Cuts the cable, or restarts our broker. Returns when the bridge is connected again: if mosquitto 2.0.11 loses the
/// connection while it repeats a PUBREL, it sends the PUBLISH again, which doubles the message.
fn interrupt(pair: &mut Pair, random: &mut Random) {
    let kind = random.below(4);
    match kind {
        0 => pair.cable.apply(CableCommand::cut()),
        1 => {
            pair.cable.apply(CableCommand::cut_silently());
            std::thread::sleep(Duration::from_millis(random.below(20)));
            pair.cable.apply(CableCommand::cut());
        }
        _ => pair.ours().end(kind == 3),
    }
    // After a DISCONNECT, mosquitto 2.0 does not change its state to 0. Our broker does.
    if kind != 3 {
        wait_for_state(pair.mosquitto(), "0");
    }
    if kind >= 2 {
        pair.ours().start();
    }
    pair.cable.apply(CableCommand::Mend);
    pair.wait_for_states("1", "1");
}

/// Each message arrives once and in order, in both directions, while the cable is cut and our
/// broker is restarted.
fn exactly_once(ours_bridges: bool, version: &str) {
    let mut pair = Pair::start(ours_bridges, version);
    let (rounds, mut random) = rounds_and_random(8);
    let shared = Shared::default();
    let shared_out = if ours_bridges { Arc::clone(&shared) } else { Shared::default() };
    let (here, there) = (pair.address(true), pair.address(false));
    let out = subscriber("out/x", QoS::ExactlyOnce, there, random.level(), &shared_out);
    let into = subscriber("in/x", QoS::ExactlyOnce, here, random.level(), &shared);
    update(&shared, |ledger| ledger.publishing = true);
    update(&shared_out, |ledger| ledger.publishing = true);
    // Mosquitto's bridge publishes retained messages again on each connection.
    let retain = ours_bridges;
    let mut publisher = |index, topic, address, shared| {
        let (qos, level) = (QoS::ExactlyOnce, random.level());
        Publisher { index, topic, qos, retain, address, level }.spawn(shared)
    };
    let publishers =
        [publisher(0, "out/x", here, &shared_out), publisher(1, "in/x", there, &shared)];
    for _ in 0..rounds {
        wait_random_time(&shared, &mut random);
        interrupt(&mut pair, &mut random);
    }
    if ours_bridges {
        return finish_both_directions(&shared, publishers, [out, into]);
    }
    // When its connection ends, the bridge of mosquitto 2.0.11 may lose its queue, with any remote
    // broker. A message that comes while it connects may be sent before the queue. The messages that
    // it does send arrive once.
    for shared in [&shared, &shared_out] {
        update(shared, |ledger| ledger.finishing = true);
    }
    let [_, count] = publishers.map(|publisher| publisher.join().expect("no panic"));
    wait_until(&shared, "all messages arrive", |ledger| ledger.arrived >= count as usize);
    for shared in [&shared, &shared_out] {
        update(shared, |ledger| ledger.stopped = true);
    }
    check_exactly_once("in", &into.join().expect("no panic"), count);
    let mut out = out.join().expect("no panic");
    out.sort_unstable();
    assert!(!out.is_empty() && out.is_sorted_by(|one, next| one < next), "{out:?}");
}

/// With MQTT 5, the bridge of mosquitto 2.0 asks for a session that ends with its connection. So
/// each message arrives, but some arrive twice.
fn at_least_once() {
    let mut pair = Pair::start(false, V5);
    let (rounds, mut random) = rounds_and_random(8);
    let shared = Shared::default();
    let (qos, topic) = (QoS::ExactlyOnce, "out/x");
    let out = subscriber(topic, qos, pair.address(false), random.level(), &shared);
    update(&shared, |ledger| ledger.publishing = true);
    let (address, level) = (pair.address(true), random.level());
    let publisher = Publisher { index: 0, topic, qos, retain: false, address, level };
    let publisher = publisher.spawn(&shared);
    for _ in 0..rounds {
        wait_random_time(&shared, &mut random);
        interrupt(&mut pair, &mut random);
    }
    update(&shared, |ledger| ledger.finishing = true);
    let count = publisher.join().expect("no panic");
    // The last message can overtake mosquitto's queue, so its arrival says nothing about the others.
    wait_until(&shared, "all messages arrive", |ledger| ledger.arrived >= count as usize);
    update(&shared, |ledger| ledger.stopped = true);
    let arrived: BTreeSet<_> = out.join().expect("no panic").into_iter().collect();
    let lost: Vec<_> = (1..=count).filter(|number| !arrived.contains(number)).collect();
    assert!(lost.is_empty(), "lost: {lost:?}");
}

/// A command for one of mosquitto's clients, with MQTT 5 and QoS 2.
fn tool(name: &str, address: SocketAddr, arguments: &[&str]) -> Command {
    let mut command = Command::new(name);
    let port = address.port().to_string();
    command.args(["-V", "5", "-h", "127.0.0.1", "-p", &port, "-q", "2"]).args(arguments);
    command
}

/// The next or retained message of a topic with its properties, in the format of `mosquitto_sub
/// -F`.
fn receive_with_properties(topic: &str, address: SocketAddr) -> String {
    let arguments = ["-t", topic, "-C", "1", "-W", "20", "-F", "%p|%q|%r|%P|%C|%R|%D|%F"];
    let output = tool("mosquitto_sub", address, &arguments).output().expect("mosquitto_sub starts");
    String::from_utf8(output.stdout).expect("text").trim().to_owned()
}

/// The bridge forwards the properties of messages in both directions.
fn forwards_properties(ours_bridges: bool) {
    let pair = Pair::start(ours_bridges, V5);
    for (from_local, topic, arrives_as) in [
        (true, "out/a", "out/a"),
        (false, "in/a", "in/a"),
        (true, "here/x/a", "there/x/a"),
        (false, "there/y/a", "here/y/a"),
    ] {
        let properties = [
            "-D PUBLISH user-property k 1",
            "-D PUBLISH user-property a b",
            "-D PUBLISH user-property k 2",
            "-D PUBLISH content-type text",
            "-D PUBLISH response-topic answers",
            "-D PUBLISH correlation-data seven",
            "-D PUBLISH payload-format-indicator 1",
            "-D PUBLISH message-expiry-interval 1000",
        ];
        let mut arguments = vec!["-r", "-m", "hello", "-t", topic];
        arguments.extend(properties.iter().flat_map(|property| property.split(' ')));
        let published = tool("mosquitto_pub", pair.address(from_local), &arguments).status();
        assert!(published.expect("mosquitto_pub starts").success());
        let received = receive_with_properties(arrives_as, pair.address(!from_local));
        // The retain flag is 0 if the message arrives after the subscription.
        let received = received.replacen("|2|0|", "|2|1|", 1);
        assert_eq!(received, "hello|2|1|k:1 a:b k:2|text|answers|seven|1", "{topic}");
        let mut expiry = tool(
            "mosquitto_sub",
            pair.address(!from_local),
            &["-t", arrives_as, "-C", "1", "-W", "20", "-F", "%E"],
        );
        let expiry = expiry.output().expect("mosquitto_sub starts").stdout;
        let expiry: u32 = String::from_utf8_lossy(&expiry).trim().parse().expect("an expiry");
        assert!((900..=1000).contains(&expiry), "{expiry}");
    }
}

/// `mosquitto_rr` sends a request to one broker. A client at the other broker answers with the
/// response topic and the correlation data of the request.
fn forwards_requests(ours_bridges: bool) {
    let pair = Pair::start(ours_bridges, V5);
    for (from_local, request, response) in
        [(true, "out/ask", "in/answer"), (false, "in/ask", "out/answer")]
    {
        let mut responder = Client::new("responder", true).with_version(ProtocolLevel::V5);
        responder.connect(pair.address(!from_local)).expect("the broker runs");
        responder.subscribe(request, QoS::ExactlyOnce).expect("the broker runs");
        let arguments = ["-t", request, "-e", response, "-m", "what?", "-W", "20"];
        let requester = tool("mosquitto_rr", pair.address(from_local), &arguments)
            .args(["-D", "PUBLISH", "correlation-data", "seven", "-F", "%p|%D"])
            .stdout(Stdio::piped())
            .spawn();
        let requester: Child = requester.expect("mosquitto_rr starts");
        let request = next(&mut responder);
        let mut response_topic = None;
        let mut correlation_data = Vec::new();
        for property in request.properties.iter() {
            match property {
                Property::ResponseTopic(topic) => response_topic = Topic::parse(topic).ok(),
                Property::CorrelationData(data) => correlation_data = data.to_vec(),
                _ => {}
            }
        }
        let topic = response_topic.expect("a response topic");
        assert_eq!(topic.as_str(), response);
        let mut answer = Message::new(topic, "that", QoS::ExactlyOnce, false);
        answer.properties = Properties::of(&[Property::CorrelationData(&correlation_data)]);
        responder.publish_message(&answer).expect("the broker runs");
        responder.finish().expect("the broker runs");
        let output = requester.wait_with_output().expect("mosquitto_rr ends");
        assert_eq!(String::from_utf8_lossy(&output.stdout).trim(), "that|seven");
    }
}

#[test]
#[ignore = "needs mosquitto"]
fn our_bridge_forwards_to_and_from_mosquitto() {
    forwards_messages(true, V311);
    forwards_messages(true, V5);
}

#[test]
#[ignore = "needs mosquitto"]
fn mosquittos_bridge_forwards_to_and_from_our_broker() {
    forwards_messages(false, V311);
    forwards_messages(false, V5);
}

#[test]
#[ignore = "needs mosquitto"]
fn our_bridge_publishes_its_state_on_both_brokers() {
    publishes_its_state(true, V311);
    publishes_its_state(true, V5);
}

#[test]
#[ignore = "needs mosquitto"]
fn mosquittos_bridge_publishes_its_state_on_both_brokers() {
    publishes_its_state(false, V311);
    publishes_its_state(false, V5);
}

#[test]
#[ignore = "needs mosquitto"]
fn our_bridge_to_mosquitto_is_exactly_once() {
    exactly_once(true, V311);
}

#[test]
#[ignore = "needs mosquitto"]
fn our_bridge_to_mosquitto_is_exactly_once_in_mqtt_5() {
    exactly_once(true, V5);
}

#[test]
#[ignore = "needs mosquitto"]
fn mosquittos_bridge_to_ours_is_exactly_once() {
    exactly_once(false, V311);
}

#[test]
#[ignore = "needs mosquitto"]
fn mosquittos_bridge_to_ours_is_at_least_once_in_mqtt_5() {
    at_least_once();
}

#[test]
#[ignore = "needs mosquitto"]
fn our_bridge_forwards_mqtt_5_properties() {
    forwards_properties(true);
}

#[test]
#[ignore = "needs mosquitto"]
fn mosquittos_bridge_forwards_mqtt_5_properties() {
    forwards_properties(false);
}

#[test]
#[ignore = "needs mosquitto"]
fn our_bridge_forwards_requests_and_responses() {
    forwards_requests(true);
}

#[test]
#[ignore = "needs mosquitto"]
fn mosquittos_bridge_forwards_requests_and_responses() {
    forwards_requests(false);
}
