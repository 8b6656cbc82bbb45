//! Fixed schedules after which a system must work again, and what its verdict must say then.

use std::sync::Arc;
use std::time::Duration;

use twinboard_configuration::system::BridgeName;
use twinboard_messaging::broker::status::BridgeState;
use twinboard_messaging::mqtt::ClientId;

use super::examples::{causes, play, view_after};
use super::schedule::{Lab, Step};
use super::{Run, finish, play_steps};
use crate::gui::context::view::ViewContext;

#[test]
fn the_cluster_heals_whatever_a_node_has_missed() {
    let lab = Lab::builtin("cluster");
    let obstacles =
        ["freeze = { broker = 'node2' }", "cut_silently = 'node2_from_N'", "cut = 'N_from_node2'"];
    for node in ["node3", "node4"] {
        for obstacle in obstacles {
            for end in ["restart = { broker = 'N' }", "kill = { broker = 'N' }"] {
                let steps =
                    ["power_on = 'node4'", obstacle, end].map(|step| step.replace('N', node));
                let mut run = play("cluster", &steps.each_ref().map(String::as_str));
                finish(&mut run, &lab, 1).unwrap_or_else(|found| panic!("{steps:?}: {found:?}"));
            }
        }
    }
}

/// The nodes keep their queues for each other for an hour.
#[test]
fn the_cluster_heals_after_a_partition_of_more_than_an_hour() {
    let mut run = play("cluster", &["cut = 'node2_from_node3'", "cut = 'node3_from_node2'"]);
    run.wait(Duration::from_mins(62));
    finish(&mut run, &Lab::builtin("cluster"), 1).expect("it heals");
}

#[test]
fn a_stopped_bridge_of_the_cluster_waits_for_the_user_or_for_its_own_broker() {
    for (step, stays_stopped) in [
        ("restart = { broker = 'node3' }", true),
        ("restart = { broker = 'node2' }", false),
        ("start = { bridge = 'node2_from_node3' }", false),
    ] {
        let cx = view_after("cluster", &["stop = { bridge = 'node2_from_node3' }", step]);
        let (_, bridge) = cx.bridge(&BridgeName::new("node2_from_node3")).expect("a bridge");
        assert_eq!(bridge.state == BridgeState::Stopped, stays_stopped, "{step}");
    }
}

/// Only the first CONNACK says that the session is new, and the bridge does not get that one.
#[test]
fn a_bridge_subscribes_again_although_the_erased_broker_restarts_before_its_connack() {
    for end in ["restart = { broker = 'board1' }", "kill = { broker = 'board1' }", "kill"] {
        let steps = [
            "stop = { broker = 'board1' }",
            "erase_disk = 'board1'",
            "fault = { cable = 'bridge_to_broker1', drop = { packet = 'CONNACK' } }",
            "start = { broker = 'board1' }",
            end,
        ];
        finish(&mut play("dual-board", &steps), &Lab::builtin("dual-board"), 1).expect(end);
    }
}

/// The standby dies while a cable holds a subscriber's answers to two messages. The primary starts
/// alone, and uses their packet ids for two others.
fn reuse_open_packet_ids(cable: &str) -> Run {
    let publish = |board, payload| {
        format!("console = 'mosquitto_pub -h {board} -q 2 -t topicC -m {payload}'; 0.5")
    };
    let steps = [
        "stop = { program = 'sensor' }; 3",
        "kill = { broker = 'primary' }; 9",
        &format!("fault = {{ cable = '{cable}', direction = 'out', hold = {{}} }}; 0.5"),
        &publish("backup", "a"),
        &publish("backup", "b"),
        "kill = { broker = 'backup' }; 0.5",
        &format!("mend = '{cable}'; 0.5"),
        "start = { broker = 'primary' }; 10",
        &publish("primary", "c"),
        &publish("primary", "d"),
    ];
    let lab = Lab::builtin("primary-backup");
    let mut run = Run::new(&lab, 1);
    run.add_watchers(&lab);
    play_steps(&mut run, &lab, 1, &steps.map(Step::parse)).expect("all is true");
    finish(&mut run, &lab, 1).expect("it heals");
    run
}

fn got(run: &Run, client: &str) -> Vec<&'static str> {
    let mut payloads = vec!["a", "b", "c", "d"];
    payloads.retain(|payload| {
        run.truth.clients.got.contains_key(&(ClientId::new(client), (*payload).into()))
    });
    payloads
}

#[test]
fn a_program_gets_a_new_message_under_an_open_packet_id() {
    let mut run = reuse_open_packet_ids("worker");
    assert_eq!(got(&run, "worker"), ["a", "b", "c", "d"]);
    assert_eq!(run.world.snapshot().verdict.counts.lost, 0);
}

#[test]
fn what_a_library_never_passes_on_is_counted_and_explained() {
    let mut run = reuse_open_packet_ids("primary");
    assert_eq!(got(&run, "watcher_primary"), ["c", "d"]);
    let cx = ViewContext::new(Arc::new(run.world.snapshot()));
    assert_eq!(cx.verdict.counts.lost, 2);
    assert!(causes(&cx).iter().any(|cause| cause.starts_with("`primary` started alone")));
}
