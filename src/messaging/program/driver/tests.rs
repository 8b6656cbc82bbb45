//! Tests of the driver with a scripted broker. The tests write each packet of the broker, so that
//! they can trigger every known problem of rumqttc.
//!
//! A test holds both sides of the driver: a [`Bench`] for the program, and a [`Peer`] for the
//! broker.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use tokio::net::{TcpListener, TcpSocket};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep, timeout};

use super::peer::{
    CONNACK, CONNECT, DISCONNECT, LIMIT, PUBCOMP, PUBREC, PUBREL, Peer, SUBACK, SUBSCRIBE,
};
use super::{ClientKind, Command, Handle, Limits, Report, Session, spawn};
use crate::mqtt::{ClientId, Filter, Message, QoS, Topic};
use crate::net::RetainedQuery;
use crate::program::limits::{LIMITS, MAX_IN_FLIGHT};
use crate::program::{
    ConnectOptions, ConnectionState, Event, Input, Link, Output, Program, ProgramState, SensorName,
    Token,
};

/// A new process that resumes a session sends a PUBREL for each packet id that its predecessor may
/// have left open.
const INITIAL_PUBRELS: u16 = MAX_IN_FLIGHT;

// The flag Session Present of a CONNACK.
const RESUMED_SESSION: bool = true;
const NEW_SESSION: bool = false;

// The flag DUP of a PUBLISH.
const DUP: bool = true;
const NO_DUP: bool = false;

/// A program that passes all inputs to the test. `Toggle(n)` publishes "n" with token n, and
/// `Toggle(0)` subscribes. `PublishNumbers(n)` sets a deadline in `n` ms.
#[derive(Clone)]
struct Probe {
    state: ProgramState,
    deadline: Option<Duration>,
    inputs: mpsc::UnboundedSender<Input>,
}

impl Program for Probe {
    fn handle(&mut self, now: Duration, input: Input) -> Vec<Output> {
        match &input {
            Input::Connected { session_present } => {
                self.state.connection =
                    ConnectionState::Online { since: now, session_present: *session_present };
            }
            Input::Disconnected { reason } => {
                self.state.connection =
                    ConnectionState::Offline { since: now, reason: reason.clone() };
            }
            Input::PublishNumbers(ms) => self.deadline = Some(now + Duration::from_millis(*ms)),
            Input::Time => self.deadline = None,
            _ => {}
        }
        let outputs = match input.clone() {
            Input::Toggle(name) if name.number() == Some(0) => {
                let filter = Filter::parse("t/#").expect("a filter");
                vec![Output::Subscribe(vec![(filter, QoS::ExactlyOnce)])]
            }
            Input::Toggle(n) => {
                let topic = Topic::parse("t").expect("a topic");
                let message = Message::new(topic, n.to_string(), QoS::ExactlyOnce, true);
                vec![Output::Publish(Token(n.number().expect("a number").into()), message)]
            }
            _ => Vec::new(),
        };
        self.inputs.send(input).expect("the test listens");
        outputs
    }

    fn deadline(&self) -> Option<Duration> {
        self.deadline
    }

    fn state(&self) -> &ProgramState {
        &self.state
    }
}

/// A running [`Probe`], and the listener that it dials.
struct Bench {
    listener: TcpListener,
    addresses: watch::Sender<Vec<SocketAddr>>,
    handle: Handle,
    inputs: mpsc::UnboundedReceiver<Input>,
    reports: mpsc::UnboundedReceiver<Report>,
}

impl Bench {
    async fn new() -> Self {
        Self::with_limits(LIMITS).await
    }

    /// A probe that is connected with a new session.
    async fn connected() -> (Self, Peer) {
        let mut bench = Self::new().await;
        let peer = bench.accept(NEW_SESSION).await;
        (bench, peer)
    }

    async fn with_limits(limits: Limits) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let (addresses, seen) = watch::channel(Vec::from_iter(listener.local_addr()));
        let (sender, inputs) = mpsc::unbounded_channel();
        let (reporter, reports) = mpsc::unbounded_channel();
        let report = move |report| reporter.send(report).expect("the test listens");
        let start = Instant::now();
        let probe =
            Box::new(Probe { state: ProgramState::default(), deadline: None, inputs: sender });
        let session =
            ConnectOptions { client_id: ClientId::new("probe"), ..ConnectOptions::default() };
        let link = Link::default();
        let clock = move || start.elapsed();
        let kind = ClientKind::Rumqttc;
        let handle = spawn(limits, probe, Session::new(session, link), kind, seen, clock, report);
        Self { listener, addresses, handle, inputs, reports }
    }

    /// Accepts the next connection, and answers its CONNECT.
    async fn accept(&mut self, session_present: bool) -> Peer {
        self.accept_with_pubrels(session_present, 0).await
    }

    /// Accepts the next connection, and answers its CONNECT and this many PUBRELs.
    async fn accept_with_pubrels(&mut self, session_present: bool, pubrels: u16) -> Peer {
        let mut peer = self.accept_unanswered().await;
        peer.send(&[CONNACK, 2, u8::from(session_present), 0]).await;
        for id in 1..=pubrels {
            assert_eq!(peer.receive().await, (PUBREL, id.to_be_bytes().to_vec()));
            peer.answer(PUBCOMP, id).await;
        }
        assert_eq!(self.input().await, Input::Connected { session_present });
        peer
    }

    /// Closes the connection, and accepts the next one.
    async fn reconnect(&mut self, peer: Peer, session_present: bool) -> Peer {
        drop(peer);
        self.expect_disconnected().await;
        self.accept(session_present).await
    }

    /// Accepts the next connection and reads its CONNECT, without an answer.
    async fn accept_unanswered(&mut self) -> Peer {
        let accepted = timeout(LIMIT, self.listener.accept()).await.expect("it dials");
        let mut peer = Peer(accepted.expect("a connection").0);
        let (kind, body) = peer.receive().await;
        // Level 4, clean session 0, keep-alive 60, client id "probe". [MQTT 3.1.1, section 3.1]
        assert_eq!((kind, &body[..]), (CONNECT, &b"\0\x04MQTT\x04\0\0\x3c\0\x05probe"[..]));
        peer
    }

    /// Waits for the next input that the driver gives the program.
    async fn input(&mut self) -> Input {
        timeout(LIMIT, self.inputs.recv()).await.expect("an input").expect("it runs")
    }

    /// Makes the program publish `number`, and does not wait for that.
    fn toggle(&self, number: u8) {
        self.handle
            .send(Command::Input(Input::Toggle(SensorName::from(number))))
            .expect("it accepts commands");
    }

    /// Makes the program publish `number`, and takes the input that it reports.
    async fn publish(&mut self, number: u8) {
        self.toggle(number);
        assert_eq!(self.input().await, Input::Toggle(SensorName::from(number)));
    }

    /// Makes the program subscribe, which is what the number 0 means to a [`Probe`].
    async fn subscribe(&mut self) {
        self.publish(0).await;
    }

    /// Makes the program publish `number`, and completes the handshake.
    async fn publish_and_complete(&mut self, peer: &mut Peer, number: u8) {
        self.publish(number).await;
        let id = peer.expect_publish(NO_DUP, number).await;
        peer.complete(id).await;
        assert_eq!(self.input().await, Input::Acknowledged(Token(number.into())));
    }

    async fn expect_disconnected(&mut self) -> String {
        match self.input().await {
            Input::Disconnected { reason } => reason,
            other => panic!("expected a lost connection, got {other:?}"),
        }
    }
}

fn message(payload: &'static [u8]) -> Input {
    let topic = Topic::parse("t").expect("a topic");
    Input::Message { topic, payload: Bytes::from_static(payload), retain: false }
}

#[tokio::test]
async fn a_pubrel_that_an_earlier_process_left_is_completed() {
    let mut bench = Bench::new().await;
    let mut peer = bench.accept_with_pubrels(RESUMED_SESSION, INITIAL_PUBRELS).await;
    for id in [7, 1, 65_535, 7] {
        peer.answer(PUBREL, id).await;
        peer.expect(PUBCOMP, id).await;
    }
    // The same connection still works.
    peer.send_publish(NO_DUP, 1, b"on").await;
    peer.expect(PUBREC, 1).await;
    assert_eq!(bench.input().await, message(b"on"));
}

#[tokio::test]
async fn a_resent_message_is_delivered_once() {
    let (mut bench, mut peer) = Bench::connected().await;
    peer.send_publish(NO_DUP, 9, b"first").await;
    peer.expect(PUBREC, 9).await;
    assert_eq!(bench.input().await, message(b"first"));

    let mut peer = bench.reconnect(peer, RESUMED_SESSION).await;
    peer.send_publish(DUP, 9, b"first").await;
    peer.expect(PUBREC, 9).await;
    peer.answer(PUBREL, 9).await;
    peer.expect(PUBCOMP, 9).await;
    // After its PUBREL the id is free for an equal message …
    peer.send_publish(NO_DUP, 9, b"first").await;
    assert_eq!(bench.input().await, message(b"first"));
    // … and a broker that lost its state may use it for another message at any time.
    peer.send_publish(NO_DUP, 9, b"other").await;
    assert_eq!(bench.input().await, message(b"other"));
}

#[tokio::test]
async fn a_new_session_knows_no_delivered_ids() {
    let mut bench = Bench::new().await;
    for _ in 0..2 {
        let mut peer = bench.accept(NEW_SESSION).await;
        peer.send_publish(NO_DUP, 1, b"equal").await;
        peer.expect(PUBREC, 1).await;
        assert_eq!(bench.input().await, message(b"equal"));
        drop(peer);
        bench.expect_disconnected().await;
    }
}

#[tokio::test]
async fn messages_before_a_lost_connection_are_delivered_first() {
    let (mut bench, mut peer) = Bench::connected().await;
    // A valid message and a protocol error in one segment: rumqttc reads both at once.
    peer.send(b"\x34\x07\0\x01t\0\x09in\x20\x02\0\0").await;
    assert_eq!(bench.input().await, message(b"in"));
    bench.expect_disconnected().await;
    bench.accept(NEW_SESSION).await;
}

#[tokio::test]
async fn without_a_session_nothing_is_resent() {
    let (mut bench, mut peer) = Bench::connected().await;
    bench.publish(1).await;
    bench.publish(2).await;
    peer.expect_publish(NO_DUP, 1).await;

    let mut peer = bench.reconnect(peer, NEW_SESSION).await;
    bench.publish_and_complete(&mut peer, 3).await;
}

#[tokio::test]
async fn with_a_session_a_publication_is_resent_as_a_duplicate_and_first() {
    let (mut bench, mut peer) = Bench::connected().await;
    bench.publish(1).await;
    let id = peer.expect_publish(NO_DUP, 1).await;

    let mut peer = bench.reconnect(peer, RESUMED_SESSION).await;
    bench.publish(2).await;
    assert_eq!(peer.expect_publish(DUP, 1).await, id);
    let next = peer.expect_publish(NO_DUP, 2).await;
    for (id, token) in [(id, 1), (next, 2)] {
        peer.complete(id).await;
        assert_eq!(bench.input().await, Input::Acknowledged(Token(token)));
    }
}

#[tokio::test]
async fn publications_in_flight_are_limited_and_in_order() {
    let (mut bench, mut peer) = Bench::connected().await;
    let limit = u8::try_from(MAX_IN_FLIGHT).expect("it is small");
    (1..=100).for_each(|number| bench.toggle(number));
    let mut open = VecDeque::new();
    for number in 1..=100 {
        if number > limit {
            // This expects PUBREL next. A publication above the limit would come before it.
            peer.complete(open.pop_front().expect("the limit is reached")).await;
        }
        let id = peer.expect_publish(NO_DUP, number).await;
        assert!(
            (1..=MAX_IN_FLIGHT).contains(&id) && !open.contains(&id),
            "{id} is in use: {open:?}"
        );
        open.push_back(id);
    }
    for id in open {
        peer.complete(id).await;
    }
    let mut sent = 0;
    while sent < 100 {
        if let Input::Acknowledged(token) = bench.input().await {
            sent += 1;
            assert_eq!(token, Token(sent));
        }
    }
}

#[tokio::test]
async fn publications_are_resent_in_order() {
    let (mut bench, mut peer) = Bench::connected().await;
    let limit = u8::try_from(MAX_IN_FLIGHT).expect("it is small");
    // The packet ids restart at 1 in the middle.
    let first = limit / 2 + 1;
    let last = limit / 2 + limit;
    (1..=last).for_each(|number| bench.toggle(number));
    let mut open = VecDeque::new();
    for number in 1..=last {
        if number > limit {
            peer.complete(open.pop_front().expect("the limit is reached")).await;
        }
        open.push_back(peer.expect_publish(NO_DUP, number).await);
    }
    drop(peer);
    while !matches!(bench.input().await, Input::Disconnected { .. }) {}
    let mut peer = bench.accept(RESUMED_SESSION).await;
    for number in first..=last {
        assert_eq!(Some(peer.expect_publish(DUP, number).await), open.pop_front());
    }
}

#[tokio::test]
async fn qos_0_waits_for_no_answer() {
    let (bench, mut peer) = Bench::connected().await;
    for number in 0..200_u8 {
        let topic = Topic::parse("t").expect("a topic");
        let message = Message::new(topic, vec![number], QoS::AtMostOnce, false);
        bench.handle.send(Command::Publish(message)).expect("it accepts commands");
    }
    for number in 0..200 {
        assert_eq!(peer.receive().await, (0x30, vec![0, 1, b't', number]));
    }
}

#[tokio::test]
async fn a_lost_answer_is_noticed_in_spite_of_later_answers() {
    let mut bench =
        Bench::with_limits(Limits { answer: Duration::from_millis(200), ..LIMITS }).await;
    let mut peer = bench.accept(NEW_SESSION).await;
    bench.toggle(1);
    let lost = peer.expect_publish(NO_DUP, 1).await;
    let mut number = 1;
    loop {
        number += 1;
        bench.toggle(number);
        // PUBLISH is answered by PUBREC, and PUBREL by PUBCOMP.
        for answer in [PUBREC, PUBCOMP] {
            let Some((_, body)) = peer.try_receive().await else {
                assert!(
                    u16::from(number) < MAX_IN_FLIGHT,
                    "noticed only when no packet id was free"
                );
                return;
            };
            let id = if answer == PUBREC { &body[3..5] } else { &body[..] };
            let id = u16::from_be_bytes([id[0], id[1]]);
            assert_ne!(id, lost);
            peer.answer(answer, id).await;
        }
        sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test]
async fn a_publication_in_flight_is_not_sent_twice() {
    let (mut bench, mut peer) = Bench::connected().await;
    bench.publish(1).await;
    let id = peer.expect_publish(NO_DUP, 1).await;

    // With the session, 1 is resent by rumqttc, and another output of it changes nothing.
    let mut peer = bench.reconnect(peer, RESUMED_SESSION).await;
    bench.publish(1).await;
    bench.publish(2).await;
    assert_eq!(peer.expect_publish(DUP, 1).await, id);
    peer.expect_publish(NO_DUP, 2).await;
    peer.complete(id).await;
    assert_eq!(bench.input().await, Input::Acknowledged(Token(1)));

    // Without the session, nothing is in flight.
    let mut peer = bench.reconnect(peer, NEW_SESSION).await;
    bench.publish_and_complete(&mut peer, 2).await;
}

#[tokio::test]
async fn deadlines_work_with_and_without_a_connection() {
    let mut bench = Bench::new().await;
    let peer = bench.accept(NEW_SESSION).await;
    let wait = async |bench: &mut Bench| {
        bench.handle.send(Command::Input(Input::PublishNumbers(5))).expect("it accepts commands");
        assert_eq!(bench.input().await, Input::PublishNumbers(5));
        assert_eq!(bench.input().await, Input::Time);
    };
    wait(&mut bench).await;
    bench.addresses.send(Vec::new()).expect("it runs");
    drop(peer);
    bench.expect_disconnected().await;
    assert!(bench.expect_disconnected().await.contains("could not start"));
    wait(&mut bench).await;
    let silent = timeout(Duration::from_millis(50), bench.inputs.recv()).await;
    assert!(silent.is_err(), "expected one Time, got {silent:?}");
}

/// An injected message is one that `Command::Publish` sends over the program's connection.
#[tokio::test]
async fn a_program_does_not_notice_injected_messages() {
    let mut bench = Bench::new().await;
    let topic = Topic::parse("t").expect("a topic");
    let inject = |bench: &Bench, payload: &'static str, qos| {
        let message = Message::new(topic.clone(), payload, qos, true);
        bench.handle.send(Command::Publish(message)).expect("it accepts commands");
    };
    let mut peer = bench.accept(NEW_SESSION).await;
    inject(&bench, "7", QoS::ExactlyOnce);
    inject(&bench, "", QoS::AtMostOnce);
    inject(&bench, "8", QoS::ExactlyOnce);
    bench.publish(1).await;
    let first = peer.expect_publish(NO_DUP, 7).await;
    assert_eq!(peer.receive().await, (0x31, b"\0\x01t".to_vec()), "a deletion");
    let second = peer.expect_publish(NO_DUP, 8).await;
    let own = peer.expect_publish(NO_DUP, 1).await;
    peer.complete(first).await;
    // An injected message is resent with the session like any other.
    let mut peer = bench.reconnect(peer, RESUMED_SESSION).await;
    assert_eq!(peer.expect_publish(DUP, 8).await, second);
    assert_eq!(peer.expect_publish(DUP, 1).await, own);
    peer.complete(second).await;
    peer.complete(own).await;
    assert_eq!(bench.input().await, Input::Acknowledged(Token(1)));
}

#[tokio::test]
async fn after_a_lost_connection_pubrel_follows_pubrec() {
    let (mut bench, mut peer) = Bench::connected().await;
    bench.publish(1).await;
    let id = peer.expect_publish(NO_DUP, 1).await;
    peer.answer(PUBREC, id).await;
    assert_eq!(bench.input().await, Input::Acknowledged(Token(1)));
    peer.expect(PUBREL, id).await;

    let mut peer = bench.reconnect(peer, RESUMED_SESSION).await;
    peer.expect(PUBREL, id).await;
    peer.answer(PUBCOMP, id).await;
    bench.publish(2).await;
    assert_ne!(peer.expect_publish(NO_DUP, 2).await, id);
}

#[tokio::test]
async fn a_pubrel_that_always_ends_the_connection_is_given_up() {
    let (mut bench, mut peer) = Bench::connected().await;
    bench.publish(1).await;
    let id = peer.expect_publish(NO_DUP, 1).await;
    peer.answer(PUBREC, id).await;
    assert_eq!(bench.input().await, Input::Acknowledged(Token(1)));
    for _ in 0..super::client::MAX_PUBRELS {
        peer.expect(PUBREL, id).await;
        drop(peer);
        bench.expect_disconnected().await;
        peer = bench.accept(RESUMED_SESSION).await;
    }
    bench.publish(2).await;
    peer.expect_publish(NO_DUP, 2).await;
}

#[tokio::test]
async fn a_subscription_is_one_packet_and_its_refusal_ends_the_connection() {
    let (mut bench, mut peer) = Bench::connected().await;
    bench.subscribe().await;
    let (kind, body) = peer.receive().await;
    assert_eq!((kind, &body[2..]), (SUBSCRIBE, &b"\0\x03t/#\x02"[..]));
    peer.send(&[SUBACK, 3, body[0], body[1], 2]).await;
    assert_eq!(bench.input().await, Input::Subscribed);

    bench.subscribe().await;
    let (_, body) = peer.receive().await;
    peer.send(&[SUBACK, 3, body[0], body[1], 0x80]).await; // failure
    assert!(bench.expect_disconnected().await.contains("access rules"));
    assert_eq!(peer.try_receive().await, None);
}

#[tokio::test]
async fn a_large_message_does_not_end_the_connection() {
    let (mut bench, mut peer) = Bench::connected().await;
    let large: &'static [u8] = vec![b'x'; 3_000_000].leak();
    peer.send_publish(NO_DUP, 1, large).await;
    peer.expect(PUBREC, 1).await;
    assert_eq!(bench.input().await, message(large));
}

#[tokio::test]
async fn an_invalid_topic_is_reported() {
    let (mut bench, mut peer) = Bench::connected().await;
    peer.send(b"\x30\x05\0\x01+no").await;
    loop {
        let report = timeout(LIMIT, bench.reports.recv()).await.expect("a report");
        if let Some(Report::Event { event: Event::Ignored { topic, reason }, .. }) = report {
            assert_eq!(topic, "+");
            assert!(reason.contains("wildcard") || reason.contains('+'), "{reason}");
            break;
        }
    }
}

#[tokio::test]
async fn waits_grow_while_connections_are_lost_at_once() {
    let mut bench = Bench::new().await;
    let mut dialled = Vec::new();
    for _ in 0..4 {
        drop(bench.accept(RESUMED_SESSION).await);
        bench.expect_disconnected().await;
        dialled.push(Instant::now());
    }
    let waits: Vec<_> = dialled.windows(2).map(|pair| pair[1] - pair[0]).collect();
    assert!(waits[0] >= Duration::from_millis(250), "{waits:?}");
    assert!(waits[2] >= Duration::from_secs(1), "{waits:?}");
}

#[tokio::test]
async fn reasons_are_readable() {
    let mut bench = Bench::new().await;
    let mut peer = bench.accept_unanswered().await;
    peer.send(&[CONNACK, 2, 0, 5]).await; // not authorized
    let reason = bench.expect_disconnected().await;
    assert!(reason.contains("allow_anonymous true"), "{reason}");
    drop(bench.accept(NEW_SESSION).await);
    let reason = bench.expect_disconnected().await;
    assert!(reason.contains("closed the connection") || reason.contains("cut"), "{reason}");
}

#[tokio::test]
async fn a_change_of_address_and_retry_now_end_the_wait() {
    let hour = Duration::from_hours(1);
    let mut bench =
        Bench::with_limits(Limits { first_wait: hour, longest_wait: hour, ..LIMITS }).await;
    // This port is reserved by a socket that never listens.
    let other = TcpSocket::new_v4().expect("a socket");
    other.bind(SocketAddr::from(([127, 0, 0, 1], 0))).expect("a free port");
    let unused = other.local_addr().expect("it is bound");
    drop(bench.accept(NEW_SESSION).await);
    bench.expect_disconnected().await;
    bench.addresses.send(vec![unused]).expect("it runs");
    let reason = format!("no broker listens at {unused}: start it");
    assert_eq!(bench.expect_disconnected().await, reason);
    bench.handle.send(Command::RetryNow).expect("it accepts commands");
    assert_eq!(bench.expect_disconnected().await, reason);
    let listening = bench.listener.local_addr().expect("it is bound");
    bench.addresses.send(vec![listening]).expect("it runs");
    bench.accept(NEW_SESSION).await;
}

#[tokio::test]
async fn a_polite_stop_waits_for_what_was_published() {
    let mut bench = Bench::with_limits(Limits { stop: Duration::from_hours(1), ..LIMITS }).await;
    let mut peer = bench.accept(NEW_SESSION).await;
    bench.publish(1).await;
    bench.publish(2).await;
    let stopped = tokio::spawn(bench.handle.stop());
    let open = [peer.expect_publish(NO_DUP, 1).await, peer.expect_publish(NO_DUP, 2).await];
    for id in open {
        peer.complete(id).await;
    }
    assert_eq!(peer.receive().await, (DISCONNECT, Vec::new()));
    drop(peer);
    timeout(LIMIT, stopped).await.expect("it ends").expect("without a panic");
}

#[tokio::test]
async fn a_polite_stop_does_not_wait_for_ever() {
    let (mut bench, mut peer) = Bench::connected().await;
    bench.publish(1).await;
    peer.expect_publish(NO_DUP, 1).await;
    timeout(LIMIT, bench.handle.stop()).await.expect("it ends");
    assert_eq!(peer.try_receive().await, None);
}

#[tokio::test]
async fn a_stop_without_a_connection_ends_at_once() {
    let bench = Bench::with_limits(Limits { stop: Duration::from_hours(1), ..LIMITS }).await;
    timeout(LIMIT, bench.handle.stop()).await.expect("it does not wait");
}

#[tokio::test]
async fn a_killed_program_sends_nothing() {
    let (bench, mut peer) = Bench::connected().await;
    let commands = bench.handle.commands.clone();
    timeout(LIMIT, bench.handle.kill()).await.expect("it ends");
    assert_eq!(peer.try_receive().await, None);
    assert!(commands.is_closed());

    let (bench, mut peer) = Bench::connected().await;
    drop(bench.handle);
    assert_eq!(peer.try_receive().await, None);
}

#[tokio::test]
async fn without_an_address_the_program_does_not_dial() {
    let mut bench = Bench::new().await;
    let addresses = bench.addresses.send_replace(Vec::new());
    assert!(bench.expect_disconnected().await.contains("could not start"));
    bench.handle.send(Command::RetryNow).expect("it runs");
    bench.subscribe().await;
    let dialled = timeout(Duration::from_millis(100), bench.accept_unanswered()).await;
    assert!(dialled.is_err(), "it dialled without an address");
    bench.addresses.send_replace(addresses);
    bench.accept(NEW_SESSION).await;
}

#[tokio::test]
async fn after_a_lost_answer_the_program_reconnects() {
    let mut bench = Bench::with_limits(Limits { answer: Duration::from_secs(1), ..LIMITS }).await;
    let mut peer = bench.accept(NEW_SESSION).await;
    bench.subscribe().await;
    assert_eq!(peer.receive().await.0, SUBSCRIBE);
    assert!(bench.expect_disconnected().await.contains("unanswered"), "no SUBACK");
    let mut peer = bench.accept(RESUMED_SESSION).await;
    bench.publish(1).await;
    let id = peer.expect_publish(NO_DUP, 1).await;
    assert!(bench.expect_disconnected().await.contains("unanswered"), "no PUBREC");
    let mut peer = bench.accept(RESUMED_SESSION).await;
    peer.expect_publish(DUP, 1).await;
    peer.answer(PUBREC, id).await;
    assert_eq!(bench.input().await, Input::Acknowledged(Token(1)));
    assert!(bench.expect_disconnected().await.contains("unanswered"), "no PUBCOMP");
    let mut peer = bench.accept(RESUMED_SESSION).await;
    peer.expect(PUBREL, id).await;
    peer.answer(PUBCOMP, id).await;
    bench.publish_and_complete(&mut peer, 2).await;
    let silent = timeout(Duration::from_millis(1_500), bench.inputs.recv()).await;
    assert!(silent.is_err(), "no answer is missing, but got {silent:?}");
}

#[tokio::test]
async fn an_injected_message_is_published_until_it_is_acknowledged() {
    let mut bench = Bench::new().await;
    // There is no connection yet.
    let message = Message::new(Topic::parse("t").expect("a topic"), "7", QoS::ExactlyOnce, true);
    bench.handle.send(Command::Publish(message)).expect("it accepts commands");
    let mut peer = bench.accept(NEW_SESSION).await;
    peer.expect_publish(NO_DUP, 7).await;
    // The broker has lost the session, and the message with it.
    let mut peer = bench.reconnect(peer, NEW_SESSION).await;
    let id = peer.expect_publish(NO_DUP, 7).await;
    peer.complete(id).await;
    let mut peer = bench.reconnect(peer, NEW_SESSION).await;
    bench.publish(1).await;
    peer.expect_publish(NO_DUP, 1).await;
}

#[tokio::test]
async fn a_refusal_is_not_taken_for_a_broker_without_retained_messages() {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = listener.local_addr().expect("bound");
    tokio::spawn(async move {
        let mut peer = Peer(listener.accept().await.expect("a connection").0);
        // CONNACK, SUBACK with a failure, and PINGRESP.
        for answer in [&[CONNACK, 2, 0, 0][..], &[SUBACK, 3, 0, 1, 0x80], &[0xd0, 0]] {
            if peer.try_receive().await.is_some() {
                peer.send(answer).await;
            }
        }
    });
    let filters = vec![Filter::parse("t").expect("a filter")];
    let read = RetainedQuery::on_behalf_of(&ClientId::new("probe"), filters).ask(address).await;
    assert!(read.is_err_and(|error| error.to_string().contains("refused a subscription")));
}
