//! Lost state: the remote broker gets an empty disk, or the process of a client dies.

use std::time::Duration;

use twinboard_configuration::conf::scenario::BreachKind;
use twinboard_execution::world::sim::Sim;
use twinboard_execution::world::sim::client::Client;
use twinboard_messaging::broker::{BridgeSettings, Event};
use twinboard_messaging::cable::CableCommand;
use twinboard_messaging::mqtt::packet::ProtocolLevel;
use twinboard_messaging::mqtt::{Direction, QoS};

use crate::common::sim::events;

use super::brokers::{
    ONE, TWO, TwoBrokers, bridge, expect_no_breach, expect_only, message, numbers, retained,
};

const Q2: QoS = QoS::ExactlyOnce;

/// The MQTT version of the bridge, and whether the brokers trace.
const VARIANTS: [(ProtocolLevel, bool); 4] = [
    (ProtocolLevel::V311, true),
    (ProtocolLevel::V5, true),
    (ProtocolLevel::V311, false),
    (ProtocolLevel::V5, false),
];

fn brokers_with((level, trace): (ProtocolLevel, bool), bridge: BridgeSettings) -> TwoBrokers {
    TwoBrokers { trace, ..TwoBrokers::new(vec![BridgeSettings { level, ..bridge }]) }
}

fn has_lost_session(sim: &Sim) -> bool {
    events(sim, TWO).any(|event| matches!(event, Event::RemoteForgot { .. }))
}

/// An event reports the lost session.
#[test]
fn waiting_messages_arrive_after_the_remote_disk_was_replaced() {
    let prefixes = [("", ""), ("here/", "there/")];
    for ((local, remote), variant) in
        prefixes.into_iter().flat_map(|pair| VARIANTS.map(|variant| (pair, variant)))
    {
        let mut sim =
            brokers_with(variant, bridge(&[("t/#", Direction::Out, local, remote)])).start();
        let watched = format!("{remote}t/#");
        let watch = Client::new(ONE, "subscriber", false).with_subscription(&watched, Q2);
        let subscriber = sim.add_client(watch);
        let publisher = sim.add_client(Client::new(TWO, "publisher", false));
        sim.run_for(Duration::from_millis(100));
        sim.apply("bridge_to_broker1", CableCommand::cut());
        for number in 0..30 {
            let message = message(&format!("{local}t/x"), &number.to_string(), Q2, false);
            sim.client(publisher).publish(message);
        }
        sim.send_pending(publisher);
        sim.run_for(Duration::from_millis(100));
        sim.power_off(ONE);
        sim.empty_disk(ONE);
        sim.power_on_after(ONE, Duration::from_millis(10));
        sim.run_for(Duration::from_millis(200));
        assert!(!has_lost_session(&sim));
        sim.apply("bridge_to_broker1", CableCommand::Mend);
        sim.run_for(Duration::from_secs(2));
        assert!(has_lost_session(&sim));
        let got = numbers(&sim.client(subscriber).payloads(&format!("{remote}t/x")));
        assert_eq!(got, (0..30).collect::<Vec<_>>());
        expect_only(&sim, watched.as_str(), &[BreachKind::Forgot]);
    }
}

/// The disk can be replaced at any moment. Later messages from that broker arrive, although their
/// packet ids were used before.
#[test]
fn bridge_restores_retained_messages_on_a_replaced_disk() {
    for (step, variant) in
        crate::sample::of((0..60_u32).flat_map(|step| VARIANTS.map(|variant| (step, variant))))
    {
        let rules = [("o/#", Direction::Out, "", ""), ("i/#", Direction::In, "", "")];
        let mut sim = brokers_with(variant, bridge(&rules)).start();
        let watch = Client::new(TWO, "subscriber", false).with_subscription("i/#", Q2);
        let subscriber = sim.add_client(watch);
        let far = sim.add_client(Client::new(ONE, "far", true).with_level(variant.0));
        let near = sim.add_client(Client::new(TWO, "near", false).with_level(variant.0));
        sim.run_for(Duration::from_millis(100));
        for number in 0..3 {
            sim.client(near).publish(message(&format!("o/{number}"), "x", Q2, true));
            sim.client(far).publish(message("i/x", "1", Q2, false));
        }
        sim.send_pending(near);
        sim.send_pending(far);
        sim.run_for(Duration::from_micros(150) * step);
        sim.client(far).reset_state();
        sim.power_off(ONE);
        sim.empty_disk(ONE);
        sim.power_on_after(ONE, Duration::from_millis(5));
        sim.run_for(Duration::from_secs(1));
        assert!(has_lost_session(&sim), "step {step}");
        assert_eq!(retained(&sim, ONE, "o/").len(), 3, "step {step}");
        let before = sim.client(subscriber).received.len();
        for _ in 0..3 {
            sim.client(far).publish(message("i/x", "1", Q2, false));
        }
        sim.send_pending(far);
        sim.run_for(Duration::from_secs(1));
        assert_eq!(sim.client(subscriber).received.len(), before + 3, "step {step}");
        // Messages that the broker had acknowledged and not forwarded were lost with its disk.
        expect_only(
            &sim,
            &format!("step {step}, {variant:?}"),
            &[BreachKind::Forgot, BreachKind::Lost],
        );
    }
}

/// The client counts packet ids from 1 again and has only two different payloads.
#[test]
fn new_messages_of_a_killed_client_are_never_taken_for_repeats() {
    let second = ["KO", "KO", "OK", "KO"];
    for (step, variant) in
        crate::sample::of((0..100_u32).flat_map(|step| VARIANTS.map(|variant| (step, variant))))
    {
        let mut sim = brokers_with(variant, bridge(&[("t", Direction::In, "", "")])).start();
        let watch = |node| Client::new(node, "subscriber", false).with_subscription("t", Q2);
        let watchers = [ONE, TWO].map(|node| sim.add_client(watch(node)));
        let publisher = sim.add_client(Client::new(ONE, "publisher", false).with_level(variant.0));
        sim.run_for(Duration::from_millis(100));
        for payload in ["OK", "KO", "OK", "KO"] {
            sim.client(publisher).publish(message("t", payload, Q2, true));
        }
        sim.send_pending(publisher);
        sim.run_for(Duration::from_micros(100) * step);
        sim.kill_client(publisher);
        sim.run_for(Duration::from_millis(100));
        for payload in second {
            sim.client(publisher).publish(message("t", payload, Q2, true));
        }
        sim.send_pending(publisher);
        sim.run_for(Duration::from_secs(1));
        assert!(sim.client(publisher).is_done(), "step {step}");
        for watcher in watchers {
            let got = sim.client(watcher).payloads("t");
            assert!(got.ends_with(&second.map(bytes::Bytes::from)), "step {step}: {got:?}");
        }
        expect_no_breach(&sim, &format!("step {step}, {variant:?}"));
    }
}
