//! Random inputs in random order: the broker does not panic, its records are consistent, it
//! continues from its store with the same state, and its trace agrees with the packets sent.
//!
//! The test is at the end. It applies a list of `Step`s to a `TestBench`, and compares the broker
//! with its disk before each restart.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use proptest::prelude::*;

use super::counts;
use super::test_bench::*;
use crate::broker::storage::durable::{Expiry, SessionKind};
use crate::mqtt::codec::DecodeError;
use crate::testing::sample;

/// One random input. A `usize` picks one of the open connections, and `Wait` has milliseconds.
#[derive(Debug, Clone)]
enum Step {
    Accept,
    Packet(usize, Packet),
    Malformed(usize),
    Closed(usize),
    Stalled(usize),
    Drained(usize),
    Dialled,
    DialFailed,
    Command(BridgeCommand),
    Commit,
    StoreFails,
    Wait(u64),
    Restart,
}

/// Any packet, whether or not it is allowed now. There are only a few ids and topics, so that they
/// often collide. `local.host.link` is the client id of the broker's own bridge.
fn packet() -> impl Strategy<Value = Packet> {
    let id = || (1_u16..5).prop_map(id);
    let topic = || prop::sample::select(vec!["t", "t/u", "v", "$SYS/x"]);
    let filter = || prop::sample::select(vec!["#", "t", "t/+", "+/u", "$SYS/#"]);
    let qos = || prop::sample::select(vec![Q0, Q1, Q2]);
    let published =
        (topic(), prop::sample::select(vec!["", "x", "y"]), qos(), 1_u16..5, any::<[bool; 2]>());
    let published = published.prop_map(|(topic, payload, qos, number, [dup, retain])| {
        let Packet::Publish(publish) = publish(topic, payload, qos, number) else { unreachable!() };
        let packet_id = if qos > Q0 { publish.packet_id } else { None };
        Packet::Publish(Publish { dup: dup && qos > Q0, retain, packet_id, ..publish })
    });
    let client = prop::sample::select(vec!["a", "b", "", "local.host.link"]);
    let will = proptest::option::of((topic(), qos(), any::<bool>()));
    let connects = (client, any::<[bool; 2]>(), will, 0_u16..3).prop_map(
        |(client, [clean, bridge], will, keep_alive_s)| {
            let will = will.map(|(topic, qos, retain)| {
                let topic = Topic::parse(topic).expect("a topic");
                Will::from(Message::new(topic, "gone", qos, retain))
            });
            let connect = connect(client, clean);
            Packet::Connect(Box::new(Connect { bridge, keep_alive_s, will, ..connect }))
        },
    );
    let reason = || prop::sample::select(vec![Reason::Success, Reason::QuotaExceeded]);
    let ack = move || (id(), reason()).prop_map(|(id, reason)| Ack::with_reason(id, reason));
    let filters = || proptest::collection::vec((filter(), qos()), 1..3);
    let parse = |text: &str| Filter::parse(text).expect("a filter");
    prop_oneof![
        4 => connects,
        6 => published,
        2 => (id(), filters()).prop_map(move |(id, filters)| {
            let filters = filters.iter().map(|(text, qos)| (parse(text), (*qos).into())).collect();
            Packet::Subscribe(Subscribe::new(id, filters))
        }),
        1 => (id(), filters()).prop_map(move |(id, filters)| {
            let filters = filters.iter().map(|(text, _)| parse(text)).collect();
            Packet::Unsubscribe(Unsubscribe::new(id, filters))
        }),
        8 => v5_packet(),
        1 => ack().prop_map(Packet::PubAck),
        1 => ack().prop_map(Packet::PubRec),
        1 => id().prop_map(|id| Packet::PubRel(id.into())),
        1 => id().prop_map(|id| Packet::PubComp(id.into())),
        1 => any::<bool>().prop_map(|present| connack(present, Reason::Success)),
        1 => id().prop_map(|id| suback(id.get(), &[Some(Q2), None])),
        1 => id().prop_map(|id| unsuback(id.get(), &[Reason::Success])),
        1 => prop::sample::select(vec![Packet::PingReq, Packet::PingResp, disconnect()]),
    ]
}

/// Packets that exist only in MQTT 5.
fn v5_packet() -> impl Strategy<Value = Packet> {
    let topic = || prop::sample::select(vec!["t", "t/u", "v", ""]);
    let expiry_s = || prop::sample::select(vec![0_u32, 3, u32::MAX]);
    let connects = (any::<[bool; 2]>(), expiry_s(), expiry_s(), 1_u16..4).prop_map(
        |([clean, will], expiry_s, delay_s, receive_maximum)| {
            let properties = Properties::of(&[
                Property::SessionExpiryInterval(expiry_s),
                Property::ReceiveMaximum(receive_maximum),
                Property::TopicAliasMaximum(receive_maximum),
                Property::MaximumPacketSize(20),
            ]);
            let message = Message::new(Topic::parse("t").expect("a topic"), "gone", Q1, true);
            let will = will.then_some(Will { message, delay_s, expiry_s: Some(2) });
            let level = ProtocolLevel::V5;
            Packet::Connect(Box::new(Connect { level, will, properties, ..connect("a", clean) }))
        },
    );
    let published = (topic(), 0_u16..12, 0_u32..4, 1_u16..5, any::<bool>()).prop_map(
        |(topic, alias, expiry_s, number, retain)| {
            let Packet::Publish(publish) = publish("x", "y", Q2, number) else { unreachable!() };
            let topic = Topic::parse(topic).unwrap_or(Topic::omitted());
            let mut properties = Properties::of(&[Property::MessageExpiryInterval(expiry_s)]);
            if alias > 0 || topic.is_omitted() {
                properties = properties.with(&[Property::TopicAlias(alias)]);
            }
            Packet::Publish(Publish { retain, topic, properties, ..publish })
        },
    );
    let filters = prop::sample::select(vec!["t/#", "$share/g/t", "$share/g/#", "$share/h/t"]);
    let subscribes = (filters, 1_u32..3, any::<[bool; 2]>()).prop_map(|(text, number, options)| {
        let [no_local, retain_as_published] = options;
        let shared = text.starts_with("$share");
        let options = SubscribeOptions {
            qos: Q2,
            no_local: no_local && !shared,
            retain_as_published,
            retain_handling: RetainHandling::SendIfNew,
        };
        let mut packet = Subscribe::new(id(9), vec![(filter(text), options)]);
        packet.properties = Properties::of(&[Property::SubscriptionIdentifier(number)]);
        Packet::Subscribe(packet)
    });
    let notice = (any::<bool>(), proptest::option::of(expiry_s())).prop_map(|(will, expiry_s)| {
        let reason = if will { Reason::DisconnectWithWill } else { Reason::Success };
        let expiry = expiry_s.map(Property::SessionExpiryInterval);
        let properties = Properties::of(expiry.as_slice());
        Packet::Disconnect(Notice { reason, properties })
    });
    prop_oneof![
        3 => connects,
        4 => published,
        2 => subscribes,
        1 => notice,
        1 => Just(Packet::Auth(Notice::default())),
    ]
}

fn step() -> impl Strategy<Value = Step> {
    let commands =
        vec![BridgeCommand::Start, BridgeCommand::Stop, BridgeCommand::Kill, BridgeCommand::Retry];
    prop_oneof![
        3 => Just(Step::Accept),
        20 => (any::<usize>(), packet()).prop_map(|(conn, packet)| Step::Packet(conn, packet)),
        1 => any::<usize>().prop_map(Step::Malformed),
        1 => any::<usize>().prop_map(Step::Closed),
        1 => any::<usize>().prop_map(Step::Stalled),
        1 => any::<usize>().prop_map(Step::Drained),
        2 => Just(Step::Dialled),
        1 => Just(Step::DialFailed),
        1 => prop::sample::select(commands).prop_map(Step::Command),
        4 => Just(Step::Commit),
        1 => Just(Step::StoreFails),
        2 => (0_u64..20_000).prop_map(Step::Wait),
        1 => Just(Step::Restart),
    ]
}

/// A broker with small limits and a bridge, and its open connections. Its changes reach the disk
/// only at `Step::Commit` and `Step::Restart`.
struct RandomRun {
    bench: TestBench,
    open: Vec<ConnId>,
}

impl RandomRun {
    fn new() -> Self {
        let mut bench = TestBench::with(|settings| {
            settings.limits.max_queued_messages = 5;
            settings.limits.max_inflight_messages = 2;
            settings.limits.memory_limit = 4000;
            let both = ("t/#", Direction::Both, Q2, "", "");
            settings.bridges = vec![bridge(&[both, ("v", Direction::Out, Q1, "", "far/")])];
            settings.sys_interval = secs(7);
            settings.trace = true;
        });
        bench.hold_commits();
        Self { bench, open: Vec::new() }
    }

    fn new_conn(&mut self) -> ConnId {
        let conn = self.bench.new_conn();
        self.open.push(conn);
        conn
    }

    /// One of the open connections, if there are any.
    fn pick(&mut self, number: usize) -> Option<ConnId> {
        self.open.retain(|conn| self.bench.is_open(*conn));
        (!self.open.is_empty()).then(|| self.open[number % self.open.len()])
    }

    fn step(&mut self, step: Step) {
        let bridge = BRIDGE;
        match step {
            Step::Accept => {
                let conn = self.new_conn();
                self.bench.input(Input::Accepted { conn });
            }
            Step::Dialled => {
                let conn = self.new_conn();
                self.bench.input(Input::Dialled { bridge, conn });
            }
            Step::DialFailed => {
                self.bench.input(Input::DialFailed { bridge, reason: "x".to_owned() });
            }
            Step::Command(command) => self.bench.input(Input::Bridge { bridge, command }),
            Step::Commit => self.bench.commit(),
            Step::StoreFails => self.bench.input(Input::StoreFails { reason: "full".to_owned() }),
            Step::Wait(time_ms) => {
                self.bench.now += Duration::from_millis(time_ms);
                self.bench.input(Input::DeadlineReached);
            }
            Step::Restart => {
                self.bench.commit();
                self.check();
                self.bench.power_cycle(|_| {});
                self.bench.hold_commits();
                self.open.clear();
            }
            Step::Packet(at, packet) => self.input_on(at, |conn| Input::Packet { conn, packet }),
            Step::Malformed(at) => {
                self.input_on(at, |conn| Input::Malformed { conn, error: DecodeError::Length });
            }
            Step::Stalled(at) => self.input_on(at, |conn| Input::Stalled { conn }),
            Step::Drained(at) => self.input_on(at, |conn| Input::Drained { conn }),
            Step::Closed(at) => {
                if let Some(conn) = self.pick(at) {
                    self.open.retain(|open| *open != conn);
                    self.bench.input(Input::Closed { conn, reason: "x".to_owned() });
                }
            }
        }
    }

    fn input_on(&mut self, at: usize, input: impl FnOnce(ConnId) -> Input) {
        if let Some(conn) = self.pick(at) {
            self.bench.input(input(conn));
        }
    }

    /// Asserts that the disk has the broker's sessions, queues and retained messages, and no
    /// others.
    fn check(&self) {
        let status = self.bench.broker.status();
        let disk = &self.bench.stored;
        let in_broker: BTreeMap<_, _> = status
            .sessions
            .iter()
            .filter(|session| session.persistent)
            .map(|session| (session.client.clone(), session.queued))
            .collect();
        // The store may have the will of a session that it does not have otherwise.
        let clients = disk.sessions.iter().filter(|(client, session)| {
            session.kind == SessionKind::Client
                && (session.expiry != Expiry::Seconds(0) || in_broker.contains_key(client))
        });
        let in_store: BTreeMap<_, _> =
            clients.map(|(client, session)| (client.clone(), session.deliveries.len())).collect();
        assert_eq!(in_broker, in_store);
        assert_eq!(status.retained, disk.retained.len());
        let referred = disk.retained.values().map(|entry| entry.id);
        let queued = disk.sessions.values().flat_map(|session| session.deliveries.values());
        let wills = disk.sessions.values().filter_map(|session| session.will.map(|will| will.id));
        let referred: BTreeSet<_> =
            referred.chain(queued.map(|entry| entry.id)).chain(wills).collect();
        let bodies: BTreeSet<_> = disk.messages.keys().copied().collect();
        counts::assert_consistent(&self.bench.broker);
        assert_eq!(
            bodies, referred,
            "a message body is stored exactly while something refers to it"
        );
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(sample::count(400)))]

    #[test]
    fn random_inputs_do_not_break_the_broker(steps in proptest::collection::vec(step(), 1..150)) {
        let mut run = RandomRun::new();
        for step in steps {
            run.step(step);
        }
        run.step(Step::Restart);
        run.step(Step::Restart);
    }
}
