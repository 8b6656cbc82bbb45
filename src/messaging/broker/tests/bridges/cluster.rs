//! Tests what the clients of a cluster get while all nodes are connected, during a partition and
//! after it. `assets/manual/redundancy.md` has the same cases.

use std::time::Duration;

use super::cluster_bench::{Client, Nodes, WITH_STORE, WITHOUT_STORE};
use crate::broker::tests::test_bench::*;

// --- While all nodes are connected ---

#[test]
fn subscribers_get_what_is_published_at_any_node() {
    let mut nodes = Nodes::of(3);
    nodes.subscriber("a", 0, "t/#");
    nodes.subscriber("b", 2, "t/1");
    for (node, qos) in [(0, Q0), (1, Q1), (2, Q2)] {
        nodes.publish(node, publish("t/1", &node.to_string(), qos, u16::from(qos > Q0)));
    }
    nodes.expect("a", &["0", "1", "2"]);
    nodes.expect("b", &["0", "1", "2"]);
}

#[test]
fn nodes_send_each_other_only_what_clients_want() {
    let mut nodes = Nodes::of(3);
    nodes.subscriber("a", 0, "t");
    nodes.subscriber("b", 0, "t");
    nodes.subscriber("c", 0, "+");
    nodes.publish(1, publish("other/topic", "x", Q1, 1));
    let before = nodes.sent_between;
    nodes.publish(1, publish("other/topic", "x", Q1, 1));
    nodes.wait(secs(3)); // Statistics stay at their node.
    assert_eq!(nodes.sent_between, before);
    // Several filters match, but the message comes once to the node, and once for each
    // subscription.
    nodes.publish(1, publish("t", "1", Q1, 1));
    assert_eq!(nodes.sent_between, before + 1);
    // One UNSUBSCRIBE takes nothing away from the others.
    nodes.send("a", unsubscribe(2, &["t"]));
    nodes.send("c", unsubscribe(2, &["+"]));
    nodes.publish(1, publish("t", "2", Q1, 1));
    nodes.expect("a", &["1"]);
    nodes.expect("b", &["1", "2"]);
    nodes.expect("c", &["1"]);
    nodes.send("b", unsubscribe(2, &["t"]));
    let before = nodes.sent_between;
    nodes.publish(1, publish("t", "3", Q1, 1));
    assert_eq!(nodes.sent_between, before);
}

#[test]
fn with_many_filters_a_node_asks_for_everything() {
    let mut nodes = Nodes::of(2);
    nodes.connect("a", 0, CLEAN);
    // How many subscriptions node 0 has at node 1.
    let asked = |nodes: &Nodes| {
        let status = nodes.brokers[1].broker.as_ref().expect("it runs").status();
        let session = status
            .sessions
            .into_iter()
            .find(|session| session.client.as_str() == "node0_from_node1");
        session.expect("the session of node 0").subscriptions.len()
    };
    for number in 0..1_200 {
        nodes.send("a", subscribe(1, &[(&format!("t/{number}"), Q1)]));
    }
    assert_eq!(asked(&nodes), 3, "everything, retained messages and notices");
    nodes.publish(1, publish("t/7", "x", Q1, 1));
    nodes.expect("a", &["x"]);
    for number in 0..1_199 {
        nodes.send("a", unsubscribe(1, &[&format!("t/{number}")]));
    }
    assert_eq!(asked(&nodes), 3, "one filter, retained messages and notices");
    nodes.publish(1, publish("t/7", "x", Q1, 1));
    nodes.publish(1, publish("t/1199", "y", Q1, 1));
    nodes.expect("a", &["y"]);
}

#[test]
fn a_suback_waits_for_the_other_nodes_but_not_for_long() {
    let mut nodes = Nodes::of(3);
    nodes.connect("a", 0, KEEP_SESSION);
    nodes.frozen.insert(2);
    nodes.send("a", subscribe(1, &[("t", Q2)]));
    nodes.wait(Duration::from_millis(900));
    assert_eq!(nodes.clients["a"].subacks, 0);
    nodes.wait(Duration::from_millis(100));
    assert_eq!(nodes.clients["a"].subacks, 1);
    nodes.frozen.clear();
    nodes.subscriber("b", 0, "u");
    assert_eq!(nodes.clients["b"].subacks, 1, "at once if all answer");
}

#[test]
fn a_node_that_joins_at_a_full_disk_misses_nothing() {
    let mut nodes = Nodes::of(1);
    nodes.publish(0, retain(publish("status/1", "on", Q1, 1)));
    nodes.input(0, Input::StoreFull { reason: Some("the disk is full".to_owned()) });
    let new = nodes.add(WITHOUT_STORE);
    nodes.subscriber("a", new, "t");
    nodes.subscriber("b", new, "status/#");
    nodes.input(0, Input::StoreFull { reason: None });
    nodes.publish(0, publish("t", "at once", Q1, 2));
    nodes.expect("a", &["at once"]);
    nodes.wait(secs(1));
    nodes.expect("b", &["on"]);
}

#[test]
fn retained_messages_are_at_all_nodes_also_at_one_that_joins_later() {
    let mut nodes = Nodes::of(2);
    nodes.publish(0, retain(publish("status/1", "old", Q0, 0)));
    nodes.publish(1, retain(publish("status/1", "on", Q1, 1)));
    nodes.publish(1, retain(publish("status/2", "deleted", Q1, 1)));
    nodes.publish(0, retain(publish("status/2", "", Q1, 1)));
    let new = nodes.add(WITHOUT_STORE);
    for node in [0, 1, new] {
        let name = format!("new at {node}");
        nodes.subscriber(&name, node, "#");
        nodes.expect(&name, &["on"]);
    }
}

#[test]
fn clients_of_a_new_node_wait_until_it_has_joined_the_others() {
    let mut nodes = Nodes::of(3);
    nodes.subscriber("a", 0, "t");
    for persistence in [false, true] {
        nodes.kill(2);
        nodes.brokers[2].settings.persistence = persistence;
        nodes.brokers[2].stored = StoredState::default();
        nodes.cut(1, 2); // It does not wait for nodes that do not answer.
        nodes.start_without_waiting(2);
        nodes.subscriber("b", 2, "u");
        nodes.publish(2, publish("t", "x", Q1, 1));
        assert_eq!(nodes.clients["b"].subacks, usize::from(persistence));
        nodes.wait(secs(2));
        nodes.publish(0, publish("u", "y", Q1, 1));
        nodes.expect("a", &["x"]);
        nodes.expect("b", &["y"]);
        nodes.mend();
    }
}

#[test]
fn a_node_with_an_old_store_gets_the_subscriptions_again() {
    let mut nodes = Nodes::of(2);
    let old = nodes.brokers[1].stored.clone();
    nodes.subscriber("a", 0, "t");
    nodes.subscriber("member", 0, "$share/g/u");
    nodes.stop(1);
    nodes.brokers[1].stored = old;
    nodes.start(1);
    nodes.wait(secs(10));
    nodes.publish(1, publish("t", "x", Q1, 1));
    nodes.publish(1, publish("u", "y", Q1, 2));
    nodes.expect("a", &["x"]);
    nodes.expect("member", &["y"]);
}

#[test]
fn a_client_that_connects_at_another_node_ends_its_older_connection() {
    let mut nodes = Nodes::of(2);
    nodes.connect("a", 0, CLEAN);
    let old = nodes.clients.remove("a").expect("a client");
    nodes.clients.insert("the old a".to_owned(), old);
    nodes.wait(secs(1));
    nodes.connect("a", 1, CLEAN);
    assert_eq!(nodes.clients["the old a"].at, None);
    assert!(nodes.clients["a"].at.is_some());
}

/// If it came back, it would get old commands after newer ones.
#[test]
fn without_shared_sessions_a_client_that_connects_at_another_node_ends_its_older_session() {
    let mut nodes = Nodes::of(2);
    nodes.kill(1);
    nodes.brokers[1].settings.cluster.as_mut().expect("a node").shares_sessions = false;
    nodes.start(1);
    nodes.subscriber("a", 0, "t");
    nodes.send("a", disconnect());
    nodes.publish(1, publish("t", "old", Q1, 1));
    nodes.wait(secs(1));
    nodes.connect("a", 1, KEEP_SESSION);
    nodes.connect("a", 0, KEEP_SESSION);
    nodes.expect("a", &[]);
}

#[test]
fn a_message_for_a_group_goes_to_one_member_and_first_to_a_local_one() {
    let mut nodes = Nodes::of(3);
    nodes.subscriber("all", 1, "t");
    for (name, node) in [("g0", 0), ("g1", 1), ("other", 1)] {
        let group = if name == "other" { "$share/other/t" } else { "$share/g/t" };
        nodes.subscriber(name, node, group);
    }
    nodes.publish(0, publish("t", "at 0", Q1, 1));
    nodes.publish(1, publish("t", "at 1", Q1, 1));
    nodes.expect("g0", &["at 0"]);
    nodes.expect("g1", &["at 1"]);
    nodes.expect("other", &["at 0", "at 1"]);
    nodes.expect("all", &["at 0", "at 1"]);
    // There is no member at node 2.
    for number in 0..10 {
        nodes.publish(2, publish("t", &number.to_string(), Q2, 1));
    }
    let received = |name: &str| nodes.clients[name].received.len();
    assert_eq!((received("g0"), received("g1"), received("all")), (5, 5, 10));
}

#[test]
fn a_node_needs_the_secret() {
    let mut nodes = Nodes::of(1);
    let other = nodes.add(WITH_STORE);
    nodes.kill(other);
    if let Some(cluster) = &mut nodes.brokers[other].settings.cluster {
        cluster.secret = "guessed".to_owned();
    }
    nodes.start(other);
    nodes.wait(secs(10));
    nodes.subscriber("a", 0, "t");
    nodes.publish(other, publish("t", "x", Q1, 1));
    nodes.expect("a", &[]);
}

// --- During a partition, and after it ---

#[test]
fn messages_of_a_partition_arrive_after_it_once_and_in_order() {
    let mut nodes = Nodes::of(3);
    nodes.subscriber("a", 0, "t");
    nodes.cut(0, 1);
    nodes.subscriber("b", 0, "u");
    for number in 1..=3 {
        nodes.publish(1, publish("t", &number.to_string(), Q2, number));
    }
    nodes.publish(1, publish("t", "lost", Q0, 0));
    nodes.publish(1, publish("u", "not subscribed yet", Q2, 4));
    nodes.publish(2, publish("t", "from 2", Q2, 1));
    nodes.expect("a", &["from 2"]);
    nodes.mend();
    nodes.publish(1, publish("u", "now", Q2, 5));
    nodes.expect("a", &["1", "2", "3"]);
    nodes.expect("b", &["now"]);
}

#[test]
fn a_group_without_a_member_on_its_side_gets_the_message_after_the_partition() {
    let mut nodes = Nodes::of(3);
    for (name, node) in [("g1", 1), ("g2", 2)] {
        nodes.subscriber(name, node, "$share/g/t");
    }
    nodes.cut(0, 1);
    nodes.cut(0, 2);
    nodes.publish(0, publish("t", "at 0", Q1, 1));
    nodes.publish(1, publish("t", "at 1", Q1, 1));
    nodes.expect("g1", &["at 1"]);
    nodes.expect("g2", &[]);
    nodes.mend();
    let received = |name: &str| nodes.clients[name].received.clone();
    assert_eq!([received("g1"), received("g2")].concat().len(), 1, "one of them gets it");
}

#[test]
fn after_a_partition_the_newest_retained_message_is_everywhere() {
    let mut nodes = Nodes::of(2);
    nodes.cut(0, 1);
    nodes.publish(0, retain(publish("t", "first", Q1, 1)));
    nodes.wait(secs(1));
    nodes.publish(1, retain(publish("t", "second", Q1, 1)));
    nodes.mend();
    for node in [0, 1] {
        let name = format!("new at {node}");
        nodes.subscriber(&name, node, "t");
        nodes.expect(&name, &["second"]);
    }
}

#[test]
fn after_a_partition_only_the_newer_connection_of_a_client_is_left() {
    let mut nodes = Nodes::of(2);
    nodes.cut(0, 1);
    nodes.connect("a", 0, CLEAN);
    let old = nodes.clients.remove("a").expect("a client");
    nodes.clients.insert("the old a".to_owned(), old);
    nodes.wait(secs(1));
    nodes.connect("a", 1, CLEAN);
    assert!(nodes.clients["the old a"].at.is_some());
    nodes.mend();
    assert_eq!(nodes.clients["the old a"].at, None);
    assert!(nodes.clients["a"].at.is_some());
}

// --- Nodes that fail, return and leave ---

#[test]
fn a_node_that_was_killed_gets_what_it_missed_for_an_hour() {
    for (away, expected, dropped) in [(secs(3000), &["x"][..], 0), (secs(3700), &[], 1)] {
        let mut nodes = Nodes::of(2);
        nodes.subscriber("a", 0, "t");
        nodes.kill(0);
        nodes.publish(1, publish("t", "x", Q1, 1));
        nodes.wait(away);
        assert_eq!(nodes.brokers[1].broker.as_ref().expect("it runs").counters.dropped, dropped);
        nodes.start(0);
        nodes.connect("a", 0, KEEP_SESSION);
        nodes.wait(secs(10));
        nodes.expect("a", expected);
        nodes.publish(1, publish("t", "y", Q1, 1));
        nodes.expect("a", &["y"]);
    }
}

#[test]
fn another_member_gets_what_a_lost_node_did_not() {
    let mut nodes = Nodes::of(2);
    let other = nodes.add(WITHOUT_STORE);
    nodes.subscriber("lost", other, "$share/g/t");
    nodes.subscriber("all", other, "t");
    nodes.kill(other);
    nodes.publish(1, publish("t", "x", Q1, 1));
    nodes.subscriber("a", 0, "$share/g/t");
    nodes.wait(secs(10));
    nodes.expect("a", &["x"]);
}

/// Without a store, a node knows nothing of its sessions after a restart. So it leaves when it
/// stops, and when its process has ended.
#[test]
fn a_node_that_leaves_ends_its_sessions() {
    for (persistence, stops) in [(false, true), (false, false), (true, true), (true, false)] {
        let mut nodes = Nodes::of(2);
        let other = nodes.add(persistence);
        if stops {
            nodes.stop(other);
        } else {
            nodes.kill(other);
            nodes.wait(secs(5));
        }
        let status = nodes.brokers[0].broker.as_ref().expect("it runs").status();
        let sessions: Vec<_> =
            status.sessions.iter().map(|session| session.client.as_str()).collect();
        assert_eq!(sessions.contains(&"node2_from_node0"), persistence, "{sessions:?}");
        let link = status
            .bridges
            .iter()
            .find(|bridge| bridge.name == "node0_from_node2")
            .expect("a bridge");
        let is_stopped = link.state == crate::broker::monitoring::status::BridgeState::Stopped;
        assert_eq!(is_stopped, !persistence, "{link:?}");
        nodes.start(other);
        nodes.wait(secs(10));
        nodes.subscriber("a", other, "t");
        nodes.publish(0, publish("t", "x", Q1, 1));
        nodes.expect("a", &["x"]);
    }
}

/// A message is neither lost nor doubled when a node is killed after any packet.
#[test]
fn qos_2_through_nodes_that_are_killed() {
    for steps in 1..60 {
        for victim in [0, 1] {
            let mut nodes = Nodes::of(2);
            nodes.subscriber("a", 0, "t");
            nodes.connect("b", 1, KEEP_SESSION);
            let (node, conn) = nodes.clients["b"].at.expect("it is connected");
            let packet = publish("t", "x", Q2, 1);
            nodes.waiting.push_back((node, Input::Packet { conn, packet: packet.clone() }));
            for _ in 0..steps {
                nodes.step();
            }
            nodes.kill(victim);
            nodes.start(victim);
            nodes.wait(secs(10));
            if victim == 0 {
                nodes.connect("a", 0, KEEP_SESSION);
            } else {
                nodes.connect("b", 1, KEEP_SESSION);
                // The publisher continues its handshake where the kill interrupted it.
                match nodes.clients["b"] {
                    Client { pubcomps: 1, .. } => {}
                    Client { pubrecs: 1, .. } => nodes.send("b", pubrel(1)),
                    _ => nodes.send("b", dup(packet)),
                }
            }
            nodes.wait(secs(10));
            nodes.expect("a", &["x"]);
        }
    }
}
