//! Both brokers have the same retained messages after any fault.

use std::time::Duration;

use crate::sample;
use twinboard_execution::world::sim::client::Client;
use twinboard_execution::world::sim::{NodeNumber, PacketFault};
use twinboard_messaging::broker::Event;
use twinboard_messaging::cable::CableCommand;
use twinboard_messaging::mqtt::packet::ProtocolLevel;
use twinboard_messaging::mqtt::{Direction, QoS};

use crate::common::sim::events;

use super::brokers::{ONE, TWO, TwoBrokers, bridge, expect_no_breach, message, retained};

/// Direction of the rule, broker of the publisher, local prefix and remote prefix.
type Case = (Direction, NodeNumber, &'static str, &'static str);

const CASES: [Case; 6] = [
    (Direction::Out, TWO, "", ""),
    (Direction::In, ONE, "", ""),
    (Direction::Both, ONE, "", ""),
    (Direction::Both, TWO, "here/", "there/"),
    (Direction::Out, TWO, "here/", "there/"),
    (Direction::In, ONE, "here/", "there/"),
];

fn run(
    (direction, publisher, local, remote): Case,
    level: ProtocolLevel,
    qos: QoS,
    fault: Option<(u64, PacketFault)>,
) -> u64 {
    let mut bridge = bridge(&[("t/#", direction, local, remote)]);
    bridge.level = level;
    // Every second run has no trace, so that the ledger infers what the brokers did.
    let trace = fault.is_none_or(|(at, _)| at % 2 == 0);
    let mut sim = TwoBrokers { trace, ..TwoBrokers::new(vec![bridge]) }.start();
    if let Some((at, fault)) = fault {
        sim.fault_at(at, fault);
    }
    let prefix = if publisher == TWO { local } else { remote };
    let publisher = sim.add_client(Client::new(publisher, "publisher", false).with_level(level));
    // Some messages before the bridge is connected, some after.
    for (at, (topic, payload)) in
        [("a", "1"), ("b", "2"), ("c", "3"), ("a", "4"), ("b", "")].into_iter().enumerate()
    {
        let topic = format!("{prefix}t/{topic}");
        sim.client(publisher).publish(message(&topic, payload, qos, true));
        sim.send_pending(publisher);
        sim.run_for(Duration::from_millis(if at == 2 { 40 } else { 0 }));
    }
    sim.run_for(Duration::from_secs(3));
    let expected = [("t/a", "4"), ("t/c", "3")];
    let expected = expected.map(|(topic, payload)| (topic.to_owned(), payload.to_owned()));
    for (node, prefix) in [(ONE, remote), (TWO, local)] {
        let kept: Vec<_> = retained(&sim, node, prefix).into_iter().collect();
        assert_eq!(kept, expected, "{direction}, {level:?}, {qos}, {fault:?}, {node:?}");
    }
    expect_no_breach(&sim, &format!("{direction}, {level:?}, {qos}, {fault:?}"));
    sim.crossed()
}

fn expect_agreement_after_any_fault(level: ProtocolLevel) {
    for case in CASES {
        for qos in [QoS::ExactlyOnce, QoS::AtLeastOnce] {
            let packets = run(case, level, qos, None);
            let faults = [
                PacketFault::CutBefore,
                PacketFault::CutAfter,
                PacketFault::PowerOff(ONE),
                PacketFault::PowerOff(TWO),
            ];
            for fault in sample::of((1..=packets).flat_map(|at| faults.map(|fault| (at, fault)))) {
                run(case, level, qos, Some(fault));
            }
        }
    }
}

#[test]
fn brokers_agree_on_retained_messages_after_any_single_fault() {
    expect_agreement_after_any_fault(ProtocolLevel::V311);
}

#[test]
fn brokers_agree_on_retained_messages_after_any_single_fault_in_mqtt_5() {
    expect_agreement_after_any_fault(ProtocolLevel::V5);
}

/// The queue is full while the cable is cut, at either broker. The other messages are refused, and the retained messages
/// agree after the next connect.
#[test]
fn brokers_agree_on_retained_messages_after_a_full_queue() {
    let cases = [
        (Direction::Out, TWO, true),
        (Direction::In, ONE, true),
        (Direction::Out, TWO, false),
        (Direction::In, ONE, false),
        (Direction::Both, ONE, false),
    ];
    let cases =
        cases.into_iter().flat_map(|case| [(case, ProtocolLevel::V311), (case, ProtocolLevel::V5)]);
    for ((direction, publisher, power_off), level) in cases {
        let mut bridge = bridge(&[("t/#", direction, "", "")]);
        bridge.level = level;
        let mut brokers = TwoBrokers::new(vec![bridge]);
        (brokers.limits.max_queued_messages, brokers.limits.max_queued_for_bridge) = (3, 3);
        brokers.trace = level == ProtocolLevel::V5;
        let mut sim = brokers.start();
        let client = Client::new(publisher, "publisher", false).with_level(ProtocolLevel::V5);
        let client = sim.add_client(client);
        sim.run_for(Duration::from_millis(100));
        sim.apply("bridge_to_broker1", CableCommand::cut());
        for number in 0..10 {
            let topic = format!("t/{}", number % 6);
            sim.client(client).publish(message(
                &topic,
                &number.to_string(),
                QoS::ExactlyOnce,
                true,
            ));
            sim.send_pending(client);
            sim.run_for(Duration::from_millis(10));
        }
        let dropped = |event: &&Event| matches!(event, Event::Dropped { .. });
        assert_eq!(events(&sim, publisher).filter(dropped).count(), 7);
        if power_off {
            sim.power_off(publisher);
            sim.power_on_after(publisher, Duration::ZERO);
        }
        sim.apply("bridge_to_broker1", CableCommand::Mend);
        sim.run_for(Duration::from_secs(2));
        let kept = retained(&sim, ONE, "t/");
        assert_eq!(kept.len(), 3, "{direction}");
        assert_eq!(kept, retained(&sim, TWO, "t/"), "{direction}");
        expect_no_breach(&sim, &format!("{direction}, {publisher:?}, {power_off}, {level:?}"));
    }
}
