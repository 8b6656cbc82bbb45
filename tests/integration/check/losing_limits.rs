//! Of the limits on a message's way, `check` names the one at which it is lost.

use crate::check::advice::of_edge_and_hub;
use crate::common::answer::{OPEN, answer, assert_says};

/// Mosquitto's default is 1,000 messages.
#[test]
fn a_shorter_queue_behind_a_bridge_is_named() {
    const LONG: &str = "max_queued_messages 200000";
    for (direction, of_edge, of_hub, named) in [
        ("out", LONG, "", Some("`hub` keeps only 1,000 messages")),
        ("out", "max_queued_messages 0", "", Some("`hub` keeps only 1,000 messages")),
        ("out", "", "max_queued_messages 100", Some("`hub` keeps only 100 messages")),
        ("out", "", "max_queued_bytes 9000", Some("or 9,000 bytes")),
        ("in", "", LONG, Some("`edge` keeps only 1,000 messages")),
        ("out", "", LONG, None),
    ] {
        let said =
            of_edge_and_hub(&format!("topic t {direction} 1\n{of_edge}"), of_hub, &["check"]);
        match named {
            Some(limit) => assert_says(&said, &[limit], &[]),
            None => assert_says(&said, &["`edge` keeps only"], &["`hub` keeps only"]),
        }
    }
    let edge = format!("{OPEN}{LONG}\nconnection up\naddress far:1883\ntopic t out 1\n");
    let said = answer(&[("edge.conf", &edge)], &["check"]);
    assert_says(&said, &["200,000", "`far:1883` keeps only 1,000 messages by default"], &[]);
}

/// With mosquitto 2.0 and 2.1, a message that is queued before the first CONNACK blocks the bridge.
#[test]
fn mqtt_5_does_not_excuse_a_rule_above_max_qos() {
    for (rule, of_hub, advice) in [
        ("topic t out 2", "max_qos 1", Some("write `topic t out 1`")),
        ("topic t both 2", "max_qos 1", Some("write `topic t both 1`")),
        ("topic t out 1\nnotifications false", "max_qos 0", Some("write `topic t out 0`")),
        ("topic t out 1", "max_qos 1", None),
        ("topic t in 2", "max_qos 1", None),
        ("topic t out 2\ncleansession true", "max_qos 1", None),
    ] {
        let bridge = format!("{rule}\nbridge_protocol_version mqttv50");
        let said = of_edge_and_hub(&bridge, of_hub, &["check"]);
        assert_eq!(said.contains("warning[dead-rule]"), advice.is_some(), "{said}");
        assert_says(&said, advice.as_slice(), &[]);
    }
}

/// Mosquitto acknowledges a message that it drops from a full queue. Twinboard's broker refuses it.
#[test]
fn only_mosquitto_is_said_to_lose_what_it_has_acknowledged_at_a_full_queue() {
    let hub = "listener 1883\nallow_anonymous true\nmax_queued_messages 5\n";
    let edge = "listener 1884\nallow_anonymous true\nconnection up\naddress localhost:1883\ntopic t in 1\n";
    let scenario = "title = 'Two'\n[[board]]\nname = 'hub'\nconf = 'hub.conf'\n\
                    [[board]]\nname = 'edge'\nconf = 'edge.conf'\n";
    let files = [("hub.conf", hub), ("edge.conf", edge), ("scenario.toml", scenario)];
    let [lost, refused] =
        ["45 of them are lost although they were acknowledged", "refused or lost"];
    assert_says(&answer(&files[..2], &["check", "--losses"]), &[lost], &[refused]);
    assert_says(&answer(&files, &["check", "--losses"]), &[refused], &[lost]);
}
