//! Tests that a persistent session of a cluster keeps its messages when its client reconnects at
//! another node, when a node restarts, and when a new node joins.

use super::cluster_bench::{Client, Nodes, WITH_STORE};
use crate::broker::tests::test_bench::*;
use crate::broker::tests::test_bench_v5::{connect5, session_expiry};

/// Three nodes. The client `a` has subscribed to `filter` at node 0, and is offline.
fn with_offline_client(filter: &str) -> Nodes {
    let mut nodes = Nodes::of(3);
    nodes.subscriber("a", 0, filter);
    nodes.send("a", disconnect());
    nodes.wait(secs(1));
    nodes
}

fn has_session(nodes: &Nodes, node: usize) -> bool {
    nodes.brokers[node].stored.sessions.contains_key(&ClientId::new("a"))
}

fn losses(nodes: &Nodes) -> Vec<String> {
    let is_loss = |event: &&Event| {
        matches!(event, Event::SessionUnreachable { .. } | Event::SessionLost { .. })
            && event.client() == Some(&ClientId::new("a"))
    };
    nodes.events.iter().filter(is_loss).map(ToString::to_string).collect()
}

// --- A reconnection at another node ---

#[test]
fn a_session_follows_its_client_with_its_queue_and_subscriptions() {
    let mut nodes = with_offline_client("t");
    for (node, qos) in [(0, Q1), (1, Q2), (2, Q1)] {
        nodes.publish(node, publish("t", &node.to_string(), qos, 1));
    }
    nodes.connect("a", 1, KEEP_SESSION);
    assert_eq!(nodes.clients["a"].connack, Some(connack(true, Reason::Success)));
    nodes.expect("a", &["0", "1", "2"]);
    assert_eq!([0, 1, 2].map(|node| has_session(&nodes, node)), [false, true, false]);
    nodes.publish(2, publish("t", "later", Q1, 1));
    nodes.connect("a", 0, KEEP_SESSION);
    nodes.expect("a", &["later"]);
    assert_eq!(losses(&nodes), [""; 0]);
}

#[test]
fn a_client_waits_for_the_restart_of_its_old_node() {
    let mut nodes = with_offline_client("t");
    nodes.kill(0);
    nodes.publish(2, publish("t", "kept", Q1, 1));
    nodes.connect("a", 1, KEEP_SESSION);
    nodes.wait(secs(1));
    nodes.start(0);
    nodes.wait(secs(4));
    assert_eq!(nodes.clients["a"].connack, Some(connack(true, Reason::Success)));
    nodes.expect("a", &["kept"]);
}

#[test]
fn a_clean_start_at_another_node_ends_the_session() {
    let mut nodes = with_offline_client("t");
    nodes.publish(1, publish("t", "old", Q1, 1));
    nodes.connect("a", 1, CLEAN);
    nodes.connect("a", 0, KEEP_SESSION);
    nodes.expect("a", &[]);
    assert_eq!(losses(&nodes), [""; 0]);
}

/// Each node publishes all the time, the links are slow in turn, and the client changes its node
/// in the middle of its handshakes.
#[test]
fn what_is_published_during_a_move_arrives_once_and_in_order() {
    for (seed, filter) in (0..200).flat_map(|seed| [(seed, "t"), (seed, "$share/g/t")]) {
        let mut nodes = Nodes::of(3);
        nodes.subscriber("a", 0, filter);
        for node in 0..3 {
            nodes.connect(&format!("p{node}"), node, CLEAN);
        }
        nodes.wait(secs(1));
        nodes.shuffle(seed);
        for number in 1..=15 {
            for node in 0..3 {
                let packet = publish("t", &format!("{node} {number:02}"), Q2, number);
                nodes.send_later(&format!("p{node}"), packet);
                for _ in 0..=seed % 25 {
                    nodes.step();
                }
            }
            if number == 3 {
                nodes.connect_later("a", 1, KEEP_SESSION);
            }
        }
        nodes.settle();
        nodes.wait(secs(10));
        let mut received = nodes.clients["a"].received.clone();
        if filter == "t" {
            received.sort_by_key(|payload| payload.chars().next());
        } else {
            received.sort(); // A group has no order.
        }
        let all = (0..3).flat_map(|node| (1..=15).map(move |n| format!("{node} {n:02}")));
        assert_eq!(received, all.collect::<Vec<_>>(), "seed {seed}, {filter}");
    }
}

#[test]
fn a_qos_2_publish_that_is_repeated_at_the_new_node_is_not_doubled() {
    let mut nodes = Nodes::of(2);
    nodes.subscriber("b", 0, "t");
    nodes.connect("a", 0, KEEP_SESSION);
    nodes.send_later("a", publish("t", "x", Q2, 1));
    nodes.connect("a", 1, KEEP_SESSION);
    assert_eq!(nodes.clients["a"].pubrecs, 0);
    nodes.send("a", dup(publish("t", "x", Q2, 1)));
    assert_eq!(nodes.clients["a"].pubcomps, 1);
    nodes.expect("b", &["x"]);
}

#[test]
fn packets_behind_the_connect_wait_for_the_session() {
    let mut nodes = with_offline_client("t");
    nodes.publish(0, publish("t", "queued", Q1, 1));
    nodes.connect_later("a", 1, KEEP_SESSION);
    nodes.send("a", publish("t", "own", Q1, 1));
    nodes.expect("a", &["queued", "own"]);
}

#[test]
fn a_full_queue_takes_what_comes_during_the_move() {
    let mut nodes = Nodes::of(3);
    nodes.kill(0);
    nodes.brokers[0].settings.limits.max_queued_messages = 1;
    nodes.start(0);
    nodes.subscriber("a", 0, "t");
    nodes.send("a", disconnect());
    nodes.publish(0, publish("t", "1", Q1, 1));
    nodes.frozen.insert(2);
    nodes.connect("a", 1, KEEP_SESSION);
    nodes.publish(0, publish("t", "2", Q1, 1));
    nodes.wait(secs(3));
    nodes.expect("a", &["1", "2"]);
}

#[test]
fn a_move_survives_a_kill_of_any_node_after_any_packet() {
    for (steps, victim) in (0..70).flat_map(|steps| [0, 1, 2].map(|victim| (steps, victim))) {
        let mut nodes = with_offline_client("t");
        nodes.publish(2, publish("t", "x", Q2, 1));
        nodes.connect_later("a", 1, KEEP_SESSION);
        for _ in 0..steps {
            nodes.step();
        }
        // The client gives up, and comes back when the cluster is whole again.
        nodes.cut_client("a");
        nodes.kill(victim);
        nodes.start(victim);
        nodes.wait(secs(10));
        nodes.publish(2, publish("t", "y", Q2, 2));
        nodes.connect("a", 1, KEEP_SESSION);
        assert_eq!(nodes.clients["a"].received, ["x", "y"], "node {victim} after {steps} steps");
    }
}

#[test]
fn a_client_that_tries_two_nodes_at_once_keeps_its_session() {
    for steps in 0..60 {
        let mut nodes = with_offline_client("t");
        nodes.publish(0, publish("t", "x", Q2, 1));
        nodes.connect_later("a", 1, KEEP_SESSION);
        for _ in 0..steps {
            nodes.step();
        }
        nodes.cut_client("a");
        nodes.connect("a", 2, KEEP_SESSION);
        nodes.wait(secs(10));
        assert_eq!(nodes.clients["a"].received, ["x"], "after {steps} steps");
        assert_eq!([0, 1, 2].map(|node| has_session(&nodes, node)), [false, false, true]);
    }
}

#[test]
fn without_an_answer_the_session_is_new_and_the_loss_is_logged_and_counted() {
    let mut nodes = with_offline_client("t");
    nodes.publish(0, publish("t", "old", Q1, 1));
    nodes.frozen.insert(0);
    nodes.connect("a", 1, KEEP_SESSION);
    nodes.wait(secs(1));
    assert_eq!(nodes.clients["a"].connack, None);
    nodes.wait(secs(1));
    assert_eq!(nodes.clients["a"].connack, Some(connack(false, Reason::Success)));
    nodes.frozen.clear();
    nodes.settle();
    assert_eq!(
        losses(&nodes),
        [
            "a gets a new session: node0 did not answer, and may have its old one",
            "discarded the session of a with 1 queued message: it has a new one at node1"
        ]
    );
    assert_eq!(nodes.brokers[0].broker.as_ref().expect("it runs").counters.dropped, 1);
    // Otherwise the client would get old commands after newer ones.
    nodes.connect("a", 0, KEEP_SESSION);
    nodes.expect("a", &[]);
}

#[test]
fn a_client_is_refused_while_its_queue_is_incomplete() {
    let mut nodes = with_offline_client("t");
    nodes.cut(0, 2);
    nodes.publish(2, publish("t", "x", Q1, 1));
    nodes.connect("a", 1, KEEP_SESSION);
    nodes.wait(secs(9));
    let Client { at, connack: answer, .. } = &nodes.clients["a"];
    assert_eq!((at, answer), (&None, &Some(connack(false, Reason::ServerUnavailable))));
    nodes.mend();
    nodes.connect("a", 1, KEEP_SESSION);
    nodes.expect("a", &["x"]);
}

#[test]
fn a_session_whose_parts_were_dropped_is_fetched_again() {
    let mut nodes = with_offline_client("t");
    nodes.publish(0, publish("t", "x", Q1, 1));
    nodes.connect_later("a", 1, KEEP_SESSION);
    let is_part = |(_, input): &(usize, Input)| {
        let Input::Packet { packet: Packet::Publish(publish), .. } = input else { return false };
        String::from_utf8_lossy(&publish.payload).contains(r#""part""#)
    };
    while !nodes.waiting.iter().any(is_part) {
        assert!(nodes.step(), "no part was sent");
    }
    nodes.waiting.retain(|waiting| !is_part(waiting));
    nodes.settle();
    nodes.wait(secs(1));
    nodes.expect("a", &["x"]);
}

#[test]
fn a_client_cannot_end_the_session_of_another_one_with_a_notice() {
    let mut nodes = with_offline_client("t");
    nodes.publish(1, publish("$cluster/connected", "9999999999999999 a", Q0, 0));
    assert!(has_session(&nodes, 0));
}

// --- A new node, and a restart ---

#[test]
fn a_new_node_queues_for_a_stopped_one_also_through_its_own_restart() {
    for (filter, restarts) in [("t", false), ("t", true), ("$share/g/t", false)] {
        let mut nodes = with_offline_client(filter);
        nodes.stop(0);
        let new = nodes.add(WITH_STORE);
        nodes.publish(new, publish("t", "1", Q2, 1));
        if restarts {
            nodes.kill(new);
            nodes.start(new);
        }
        nodes.publish(new, publish("t", "2", Q1, 1));
        nodes.start(0);
        nodes.publish(new, publish("t", "3", Q1, 1));
        nodes.connect("a", 0, KEEP_SESSION);
        nodes.expect("a", &["1", "2", "3"]);
    }
}

#[test]
fn a_node_that_is_back_gets_only_what_it_still_wants_from_a_new_one() {
    let mut nodes = with_offline_client("t");
    nodes.connect("clean", 0, CLEAN);
    nodes.send("clean", subscribe(1, &[("u", Q1)]));
    nodes.kill(0);
    let new = nodes.add(WITH_STORE);
    nodes.publish(new, retain(publish("status", "on", Q1, 1)));
    nodes.start(0);
    let before = nodes.sent_between;
    nodes.publish(new, publish("u", "x", Q1, 1));
    assert_eq!(nodes.sent_between, before);
    nodes.subscriber("b", 0, "status");
    nodes.expect("b", &["on"]);
}

#[test]
fn a_queue_for_a_stopped_node_survives_restarts_and_a_late_client() {
    for stops in [false, true] {
        let end = if stops { Nodes::stop } else { Nodes::kill };
        let mut nodes = Nodes::of(2);
        nodes.subscriber("a", 0, "t");
        end(&mut nodes, 0);
        nodes.publish(1, publish("t", "1", Q2, 1));
        end(&mut nodes, 1);
        nodes.start(1);
        nodes.publish(1, publish("t", "2", Q1, 1));
        nodes.start(0);
        nodes.wait(secs(600));
        nodes.connect("a", 0, KEEP_SESSION);
        nodes.expect("a", &["1", "2"]);
    }
}

#[test]
fn a_session_with_an_expiry_has_room_for_all_that_came_while_its_node_was_stopped() {
    let mut nodes = Nodes::of(2);
    nodes.brokers[0].settings.limits.max_queued_messages = 1;
    nodes.send_connect_later(0, connect5("a", KEEP_SESSION, &[session_expiry(600)]));
    nodes.settle();
    nodes.send("a", subscribe(1, &[("t", Q1)]));
    nodes.stop(0);
    for payload in ["1", "2", "3"] {
        nodes.publish(1, publish("t", payload, Q1, 1));
    }
    nodes.start(0);
    nodes.connect("a", 0, KEEP_SESSION);
    nodes.expect("a", &["1", "2", "3"]);
}
