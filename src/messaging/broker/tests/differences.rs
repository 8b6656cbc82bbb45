//! Tests the option `like_mosquitto`. Each `Difference` has a short scene that provokes it. It must
//! show when the broker imitates a version of mosquitto that has it, and never otherwise.

use super::test_bench::*;
use crate::broker::MosquittoVersion::{self, V2_0, V2_1};
use crate::broker::event::DropReason;
use crate::broker::reasons::ConnectFailure;
use crate::broker::settings::StartType;
use crate::broker::settings::differences::Difference;

/// The setup of each scenario: a broker, a publisher, and a persistent subscriber of `t`. The
/// broker's bridge sends the topic `out`, and has dialled the first of its two addresses.
struct Scene {
    bench: TestBench,
    publisher: ConnId,
    subscriber: ConnId,
}

impl Scene {
    /// `like` is the mosquitto to imitate; `None` gives Twinboard's own behaviour.
    fn new(like: Option<MosquittoVersion>) -> Self {
        let mut bench = TestBench::with(|settings| {
            settings.limits.like_mosquitto = like.is_some();
            settings.limits.mosquitto_version = like.unwrap_or_default();
            settings.limits.queue_qos0_messages = true;
            settings.limits.allow_duplicate_messages = false;
            let mut bridge = bridge(&[("out", Direction::Out, Q2, "", "")]);
            bridge.addresses.push(Address { host: "second".to_owned(), port: 1 });
            settings.bridges = vec![BridgeSettings { level: ProtocolLevel::V5, ..bridge }];
        });
        let publisher = bench.connect5("from", CLEAN, &[]);
        let subscriber = bench.connect("to", KEEP_SESSION);
        bench.subscribe(subscriber, "t", Q2);
        Self { bench, publisher, subscriber }
    }

    fn publish(&mut self, count: usize, topic: &str, qos: QoS) {
        for _ in 0..count {
            self.bench.publish(self.publisher, publish(topic, "x", qos, u16::from(qos > Q0)));
        }
    }

    /// How many messages on `topic` a connection has received since the last call.
    fn count(&mut self, conn: ConnId, topic: &str) -> usize {
        let is_wanted = |packet: &&Packet| match packet {
            Packet::Publish(publish) => publish.topic.as_str() == topic,
            _ => false,
        };
        self.bench.take_sent(conn).iter().filter(is_wanted).count()
    }

    /// How many messages on `t` the subscriber has received since the last call.
    fn arrived(&mut self) -> usize {
        self.count(self.subscriber, "t")
    }

    fn connect_with_will(&mut self, expiry_s: u32, delay_s: u32) -> ConnId {
        let will = Some(Will { delay_s, ..message("t", "gone", Q2, false).into() });
        self.bench.send_connect(Connect {
            will,
            ..connect5("will", KEEP_SESSION, &[session_expiry(expiry_s)])
        })
    }

    fn fail_dial(&mut self, reason: &str) {
        self.bench.dials.clear();
        self.bench.input(Input::DialFailed { bridge: BRIDGE, reason: reason.to_owned() });
    }

    /// Runs the scenario of a difference, and returns whether the broker behaved as mosquitto does.
    /// Each comment says what mosquitto does. By default 20 messages may be in flight.
    #[expect(clippy::too_many_lines, reason = "one arm for each difference")]
    fn shows(mut self, difference: Difference) -> bool {
        let Self { publisher, subscriber, .. } = self;
        match difference {
            // It has not saved the subscriber's session yet.
            Difference::RareSaves => self.bench.stored.sessions.is_empty(),
            // It queues only 1,000 messages, even for a bridge.
            Difference::ShortQueues => {
                self.publish(1100, "out", Q1);
                self.bench.dropped(DropReason::QueueFull) == 100
            }
            // It delivers only after PUBREL.
            Difference::LateQos2 => {
                self.bench.send(publisher, publish("t", "x", Q2, 1));
                self.arrived() == 0
            }
            // It sends one more message for a PUBACK that belongs to none.
            Difference::MiscountedWindow => {
                self.publish(30, "out", Q2);
                let link = self.bench.connect_bridge(SESSION_PRESENT);
                self.bench.send(link, puback(999));
                self.count(link, "out") == 21
            }
            // It uses a client's higher limit, and tolerates a publisher that exceeds 20.
            Difference::ReceiveMaximum => {
                let wide = self.bench.connect5("wide", CLEAN, &[Property::ReceiveMaximum(25)]);
                self.bench.subscribe(wide, "t", Q1);
                self.publish(30, "t", Q1);
                for id in 1..=21 {
                    self.bench.send(publisher, publish("other", "x", Q2, id));
                }
                assert_eq!(self.count(wide, "t") == 25, self.bench.is_open(publisher));
                self.bench.is_open(publisher)
            }
            // It sends QoS 0 ahead of the ten queued messages.
            Difference::Qos0Overtakes => {
                self.publish(30, "t", Q1);
                self.publish(1, "t", Q0);
                self.arrived() == 21
            }
            // It gives an offline member its half.
            Difference::StrictRotation => {
                let away = self.bench.connect("away", KEEP_SESSION);
                for member in [subscriber, away] {
                    self.bench.subscribe(member, "$share/g/s", Q1);
                }
                self.bench.cut(away);
                self.publish(10, "s", Q1);
                self.count(subscriber, "s") == 5
            }
            // It saves only the subscription to `t`.
            Difference::GroupsAreNotSaved => {
                self.bench.subscribe(subscriber, "$share/g/s", Q1);
                self.bench.input(Input::Shutdown);
                self.bench.stored.sessions[&ClientId::new("to")].subscriptions.len() == 1
            }
            // It sends an MQTT 5 client a copy for each subscription.
            Difference::FirstSubscription => {
                for filter in ["s", "+"] {
                    self.bench.subscribe(publisher, filter, Q0);
                }
                self.publish(1, "s", Q0);
                self.count(publisher, "s") == 2
            }
            Difference::NoWillAtTakeover => {
                self.connect_with_will(60, 0);
                self.connect_with_will(60, 0);
                self.arrived() == 0
            }
            Difference::WillOutlivesSession => {
                let conn = self.connect_with_will(0, 3);
                self.bench.cut(conn);
                let early = self.arrived();
                self.bench.wait(secs(3));
                (early, self.arrived()) == (0, 1)
            }
            // It publishes the wills while the subscriber is still connected.
            Difference::WillsAtStop => {
                self.connect_with_will(0, 0);
                self.bench.subscribe(subscriber, "t", Q0);
                self.bench.input(Input::Shutdown);
                self.arrived() == 1
            }
            // It takes an expiry of 0 for none.
            Difference::ExpiryZero => {
                self.bench.cut(subscriber);
                self.bench.publish(publisher, with(publish("t", "x", Q1, 1), &[message_expiry(0)]));
                self.bench.wait(secs(2));
                self.subscriber = self.bench.connect("to", KEEP_SESSION);
                self.arrived() == 1
            }
            Difference::RetainedAgain => {
                let link = self.bench.connect_bridge(SESSION_PRESENT);
                self.bench.publish(publisher, retain(publish("out", "x", Q0, 0)));
                self.bench.cut(link);
                let link = self.bench.connect_bridge(SESSION_PRESENT);
                self.count(link, "out") > 0
            }
            // It accepts a message that no `in` rule matches.
            Difference::OldSubscriptions => {
                let link = self.bench.connect_bridge(SESSION_PRESENT);
                self.bench.send(link, publish("t", "x", Q0, 0));
                self.arrived() == 1
            }
            Difference::RefusalIsFinal => {
                let link = self.bench.connect_bridge(SESSION_PRESENT);
                self.bench.take_sent(link);
                self.publish(1, "out", Q1);
                let id = self.bench.take_publishes(link)[0].packet_id.expect("an id");
                self.bench.send(link, with_reason(puback(id.get()), Reason::QuotaExceeded));
                self.bench.broker.status().bridges[0].queued == 0
            }
            Difference::NextAddress => {
                let link = self.bench.connect_bridge(SESSION_PRESENT);
                self.bench.cut(link);
                self.bench.wait(secs(30));
                self.bench.dials[0].host == "second"
            }
            // It leaves the second address as soon as the first one does not refuse.
            Difference::HastyReturn => {
                self.fail_dial(ConnectFailure::Refused.text());
                let link = self.bench.connect_bridge(SESSION_PRESENT);
                for reason in
                    [ConnectFailure::Refused, ConnectFailure::Refused, ConnectFailure::NoAnswer]
                        .map(ConnectFailure::text)
                {
                    self.bench.wait(secs(5));
                    assert!(self.bench.is_open(link));
                    self.fail_dial(reason);
                }
                self.bench.wait(secs(1));
                !self.bench.is_open(link)
            }
            Difference::NeverOnce => {
                self.bench.dials.clear();
                self.bench.power_cycle(|settings| settings.bridges[0].start = StartType::Once);
                self.bench.dials.is_empty()
            }
            // Its DISCONNECT has no reason string.
            Difference::Packets => {
                self.bench.connect5("from", CLEAN, &[]);
                self.bench.take_sent(publisher)
                    == [Packet::Disconnect(Reason::SessionTakenOver.into())]
            }
            Difference::NoAliases => self.bench.dial().1.properties.topic_alias_maximum().is_none(),
        }
    }
}

#[test]
fn each_difference_shows_only_where_the_table_says() {
    for (difference, ..) in Difference::ALL {
        let shown = [None, Some(V2_0), Some(V2_1)].map(|like| Scene::new(like).shows(*difference));
        assert_eq!(
            shown,
            [false, difference.is_in(V2_0), difference.is_in(V2_1)],
            "{difference:?}"
        );
    }
}

#[test]
fn the_manual_has_the_table() {
    let mut text = "\n| mosquitto | Twinboard's broker |\n| --- | --- |\n".to_owned();
    for (difference, mosquitto, twinboard) in Difference::ALL {
        let version = match (difference.is_in(V2_0), difference.is_in(V2_1)) {
            (true, false) => "Only 2.0: ",
            (false, true) => "Only 2.1: ",
            _ => "",
        };
        text += &format!("| {version}{mosquitto} | {twinboard} |\n");
    }
    crate::testing::manual::assert_ends_with("mosquitto-differences.md", &text);
}

#[test]
fn the_own_broker_keeps_all_for_a_subscriber_that_pauses() {
    for qos in [Q0, Q1] {
        let mut scene = Scene::new(None);
        let subscriber = scene.bench.connect("pauses", CLEAN);
        let other = scene.bench.connect("other", CLEAN);
        scene.bench.subscribe(subscriber, "s", qos);
        scene.bench.subscribe(other, "s", Q0);
        scene.bench.input(Input::Stalled { conn: subscriber });
        scene.publish(1, "s", qos);
        scene.bench.wait(secs(2));
        scene.publish(4999, "s", qos);
        assert_eq!(scene.count(other, "s"), 5000, "nobody waits for it");
        // 64 MiB are the limit, and half of that for QoS 0.
        let large = publish("s", &"x".repeat(1 << 20), qos, u16::from(qos > Q0));
        for _ in 0..100 {
            scene.bench.publish(scene.publisher, large.clone());
        }
        scene.bench.input(Input::Drained { conn: subscriber });
        let mut count = 0;
        while let Some(Packet::Publish(message)) =
            scene.bench.sent.entry(subscriber).or_default().pop_front()
        {
            count += 1;
            if let Some(id) = message.packet_id {
                scene.bench.send(subscriber, puback(id.get()));
            }
        }
        // All 5,000 small messages arrive, and as many of 1 MiB as fitted.
        assert_eq!(count, if qos == Q0 { 5030 } else { 5062 }, "{qos}");
    }
}

#[test]
fn the_own_broker_takes_the_21st_message_of_mosquittos_bridge() {
    let mut scene = Scene::new(None);
    scene.bench.subscribe(scene.subscriber, "t", Q0);
    let will = Some(message("$SYS/broker/connection/b/state", "0", Q1, true).into());
    let bridge = scene.bench.send_connect(Connect { will, ..connect5("b", KEEP_SESSION, &[]) });
    for id in 1..=21 {
        scene.bench.send(bridge, publish("t", "x", Q2, id));
    }
    assert_eq!((scene.arrived(), scene.bench.is_open(bridge)), (21, true));
}

#[test]
fn qos_0_for_a_subscriber_that_pauses_takes_no_room_from_its_session() {
    let mut bench = TestBench::new();
    let publisher = bench.connect("from", CLEAN);
    let subscriber = bench.connect("to", KEEP_SESSION);
    bench.subscribe(subscriber, "t", Q1);
    bench.input(Input::Stalled { conn: subscriber });
    bench.wait(secs(2));
    for _ in 0..2000 {
        bench.publish(publisher, publish("t", "0", Q0, 0));
    }
    assert_eq!(bench.stored.messages.len(), 0);
    bench.cut(subscriber);
    bench.publish(publisher, publish("t", "1", Q1, 1));
    let subscriber = bench.connect("to", KEEP_SESSION);
    assert_eq!(bench.take_payloads(subscriber), ["1"]);
}
