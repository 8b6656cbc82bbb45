//! Tests which rule or bridge `check` advises to remove against a loop or a duplicate, and what it
//! says that this costs.

use crate::check::advice::{of_edge_and_hub, of_three};
use crate::common::answer::{OPEN, answer, assert_says};

/// Such a bridge gets back what it sends, so it cannot take over the other direction.
const ONE_WAY: &str = "try_private false";
const WEBSOCKETS: &str = "listener 1886\nprotocol websockets";

/// What it costs to remove the direct bridge, where the way through `far` is worse or not.
fn words_of(worse: Option<&str>) -> String {
    match worse {
        Some(how) => format!("then `a` reaches `hub` {how}"),
        None => "then messages to `hub` go through `far`".to_owned(),
    }
}

#[test]
fn of_two_ways_the_one_with_a_second_address_stays() {
    const COST: &str = "no longer uses the second address";
    for rule in ["topic a out 1", "topic a in 1"] {
        let ask = |first, second| {
            let bridges =
                format!("{first}\n{rule}\nconnection two\naddress hub:1884{second}\n{rule}");
            of_three(&bridges, "", "", &["check"])
        };
        let advice = [
            "begins in line 4; then `a` reaches",
            "only over a bridge that may move to another address",
        ];
        assert_says(&ask("", " far:1885"), &advice, &[COST]);
        assert_says(&ask(" far:1885", " far:1885"), &["begins in line 7\n"], &[COST]);
        assert_says(&ask(" 10.0.0.9:1999", " far:1885"), &[COST], &[]);
    }
}

#[test]
fn a_bridge_is_said_to_fail_only_if_it_fails_at_the_broker_that_the_message_must_reach() {
    const FAILS: &str = "only over a connection that always fails";
    let bridges = " far:1885\ntopic a out 1\nconnection two\naddress hub:1886\ntopic a out 1";
    let websockets = "protocol websockets";
    for (of_first_port, of_far, advice) in [
        (
            "",
            websockets,
            "begins in line 7; then `a` reaches `hub` only over a bridge that may move",
        ),
        (websockets, "", "begins in line 4; then `a` no longer uses the second address"),
    ] {
        let of_hub = format!("{of_first_port}\nlistener 1886");
        let said = of_three(bridges, &of_hub, of_far, &["check"]);
        assert_says(&said, &["never connects to one of its addresses", advice], &[FAILS]);
    }
}

#[test]
fn each_cost_of_the_remaining_way_is_named() {
    const MOVES: &str = "only over a bridge that may move to another address";
    for (option, costs) in [
        (
            "bridge_max_packet_size 500",
            format!("only over a bridge that a size limit can block, and {MOVES}"),
        ),
        ("start_type lazy", format!("{MOVES}, and only over a lazy bridge")),
        ("bridge_outgoing_retain false", format!("{MOVES}, and without the retain flag")),
        ("cleansession true", format!("{MOVES}, and only over a bridge that does not queue it")),
    ] {
        let bridges = format!(
            "\ntopic a out 1\nconnection two\naddress hub:1884 far:1885\ntopic a out 1\n{option}"
        );
        let said = of_three(&bridges, "", "", &["check"]);
        assert_says(&said, &[&format!("begins in line 4; then `a` reaches `hub` {costs}\n")], &[]);
    }
}

#[test]
fn a_way_over_a_third_broker_is_left_with_what_that_broker_loses() {
    const REMOVES_DIRECT: &str = "remove the bridge that begins in ./edge.conf:4";
    const SMALLER: Option<&str> = Some("only over a way with a lower size limit");
    let bridges =
        "\ntopic a out 1\nconnection side\naddress far:1885\ntopic a out 1\nnotifications false";
    for (of_hub, of_far, cost) in [
        ("", "message_size_limit 500", SMALLER),
        ("message_size_limit 900", "message_size_limit 500", SMALLER),
        ("", "bridge_max_packet_size 500", Some("only over a bridge that a size limit can block")),
        ("", "retain_available false", Some("without the retain flag")),
        ("", "max_queued_messages 5", Some("only over a broker with a shorter queue")),
        ("message_size_limit 500", "message_size_limit 900", None),
        ("", "", None),
    ] {
        // Each other removal would stop messages for `far`, or from there.
        let of_far = format!("connection on\naddress hub:1884\ntopic # out 1\n{of_far}");
        let said = of_three(bridges, of_hub, &of_far, &["check"]);
        assert_says(&said, &[&format!("{REMOVES_DIRECT}; {}\n", words_of(cost))], &[]);
    }
}

#[test]
fn a_way_over_a_third_broker_is_left_with_its_real_qos_and_queue() {
    for (direct, on, cost) in [
        ("1\ncleansession true", "0", "; then `a` reaches `hub` with QoS 0\n"),
        ("1", "0", "`hub` only over a bridge that does not queue it, and with QoS 0\n"),
        (
            "1",
            "0\nqueue_qos0_messages true",
            "`hub` only over a broker with another limit on its queue, and with QoS 0\n",
        ),
    ] {
        let bridges =
            format!("\ntopic a out {direct}\nconnection side\naddress far:1885\ntopic a out 1");
        let of_far = format!("connection on\naddress hub:1884\ntopic # out {on}");
        assert_says(&of_three(&bridges, "", &of_far, &["check"]), &[cost], &[]);
    }
}

#[test]
fn a_cost_for_several_brokers_is_called_an_example() {
    let of_hub = "message_size_limit 50\nconnection on\naddress far:1885\ntopic a both 2";
    let of_far = "connection home\naddress edge:1883\ntopic a both 1";
    // Any removal in this ring leaves two brokers a worse way to each other.
    let said = of_three("\ntopic a both 2", of_hub, of_far, &["check"]);
    assert_says(&said, &["; then, for example, `a` reaches"], &[]);
}

#[test]
fn a_lazy_bridge_does_not_connect_for_the_messages_that_come_in() {
    const WAITS: &str =
        "then `a` reaches `edge` only when a lazy bridge connects for other messages";
    let lazy = "topic a both 1\nstart_type lazy";
    let down = "connection down\naddress edge:1883\ntopic a both 1\nbridge_outgoing_retain false";
    let advice = "begins in ./edge.conf:4; then `a` reaches `edge` without the retain flag\n";
    assert_says(&of_edge_and_hub(lazy, down, &["check"]), &[advice], &[WAITS]);
    let lazy = format!("{lazy}\ntopic b out 1");
    assert_says(&of_edge_and_hub(&lazy, down, &["check"]), &[WAITS], &[]);
}

#[test]
fn of_two_ways_the_better_one_stays() {
    let down = |lines| format!("connection down\naddress edge:1883\n{lines}");
    for (up, of_hub, removed) in [
        ("topic a out 0", down("topic a in 1"), "./edge.conf:4"),
        ("topic a out 1\ncleansession true", down("topic a in 1"), "./edge.conf:4"),
        ("topic a out 1\nlocal_cleansession true", down("topic a in 2"), "./edge.conf:4"),
        ("topic a out 1\nstart_type lazy", down("topic a in 1"), "./edge.conf:4"),
        ("topic a out 1", down("topic a in 2"), "./edge.conf:4"),
        ("topic a out 1", down("topic a in 1\nnotification_topic state"), "./edge.conf:4"),
        ("topic a out 1\nbridge_outgoing_retain false", down("topic a in 1"), "./edge.conf:4"),
        ("topic a out 1\nbridge_max_packet_size 200", down("topic a in 1"), "./edge.conf:4"),
        ("topic a out 1\nbridge_tls_use_os_certs true", down("topic a in 1"), "./edge.conf:4"),
        (
            "topic a out 1",
            format!("allow_anonymous false\n{}", down("topic a in 1")),
            "./edge.conf:4",
        ),
        ("topic a out 1", down("topic a in 1\ntry_private false"), "line 4"),
        ("topic a out 0", down("topic a in 1\nstart_type lazy"), "line 4"),
        ("topic a out 1", down("topic a in 0"), "line 4"),
        ("topic a out 1", down("topic a in 1\ncleansession true"), "line 4"),
    ] {
        let advice = format!("fix: remove the bridge that begins in {removed}\n");
        assert_says(&of_edge_and_hub(up, &of_hub, &["check"]), &[&advice], &[]);
    }
}

#[test]
fn a_lazy_bridge_keeps_the_rule_that_lets_it_connect() {
    let advice =
        "fix: remove the bridge that begins in line 4; then `a` reaches `hub` only over a lazy";
    for other_rules in
        ["topic b in 1", "topic b in 1\ntopic rare out 1", "topic log out 0", "topic rare out 1"]
    {
        let up = format!("topic a out 1\nstart_type lazy\n{other_rules}");
        let down = "connection down\naddress edge:1883\ntopic a in 1";
        assert_says(&of_edge_and_hub(&up, down, &["check"]), &[advice], &[]);
    }
}

#[test]
fn the_way_that_no_large_message_blocks_is_not_removed_without_a_word() {
    const HARM: &str = "only over a bridge that a size limit can block";
    let down = "connection down\naddress edge:1883\ntopic a in 0";
    let ask = |limit| of_edge_and_hub("topic a out 1", &format!("{limit}\n{down}"), &["check"]);
    assert_says(&ask("max_packet_size 200"), &[HARM], &[]);
    assert_says(&ask(""), &["[two-ways]"], &[HARM]);
}

#[test]
fn a_removed_bridge_names_the_state_that_stays_behind() {
    let up = "topic a out 1\nnotification_topic up";
    let down = "connection down\naddress edge:1883\ntopic a in 1\nnotification_topic down";
    assert_says(&of_edge_and_hub(up, down, &["check"]), &["its state on `down` stays 0"], &[]);
}

/// The answer for an edge that sends `a` to the hub: over the bridge in line 4, and through `far`.
fn through_far(of_side: &str, of_hub: &str, of_far_bridge: &str) -> String {
    let bridges =
        format!("\ntopic a out 1\nconnection side\naddress far:1885\ntopic a out 1\n{of_side}");
    let of_far = format!("connection on\naddress hub:1884\n{of_far_bridge}");
    of_three(&bridges, of_hub, &of_far, &["check"])
}

/// Debian's mosquitto 2.0.11, 2.0.21 and 2.1 deliver nothing over the bridges that are to be
/// removed here, and all over the others.
#[test]
fn a_lazy_bridge_connects_only_for_what_it_queues() {
    for (on, connects) in [
        ("1", true),
        ("0", false),
        ("0\nmax_queued_messages 0", true),
        ("0\nmax_queued_messages 0\nmax_queued_bytes 100000", false),
        ("0\nqueue_qos0_messages true", true),
        ("1\ncleansession true", false),
        ("1\ncleansession true\nlocal_cleansession false", true),
        ("1\nmax_queued_messages 2", false),
    ] {
        let said = through_far("", "", &format!("topic # out {on}\nstart_type lazy\nthreshold 3"));
        let advice = if connects {
            "./edge.conf:4; then `a` reaches `hub` only over a lazy bridge"
        } else {
            "line 4; then no rule brings `x` from `far` to `hub`\n"
        };
        assert_says(&said, &[advice], &["may never connect"]);
    }
}

#[test]
fn a_remaining_way_that_may_not_connect_is_named() {
    const ALL: &str = "topic # out 1";
    for (of_side, on, cost) in [
        ("bridge_tls_use_os_certs true", ALL, "only over a connection that always fails\n"),
        (
            "start_type lazy\ncleansession true",
            ALL,
            "only over a lazy bridge that may never connect\n",
        ),
        (
            "start_type once\nmax_subscriptions_per_client 100",
            ALL,
            "only over a bridge that does not reconnect; ",
        ),
        (
            "",
            "topic a out 0\ntopic b out 1\nstart_type lazy",
            "only when a lazy bridge connects for other messages; ",
        ),
    ] {
        let advice = format!("./edge.conf:4; then `a` reaches `hub` {cost}");
        assert_says(&through_far(of_side, "", on), &[&advice], &[]);
    }
}

#[test]
fn of_two_ways_the_one_that_does_not_connect_is_removed() {
    const ADVICE: &str = "begins in line 7; then no rule brings `x` from `edge` to `hub`\n";
    for dead_end in ["hub:1886", "hub:1884\nstart_type lazy\ncleansession true"] {
        let up = format!("topic a out 1\nconnection two\naddress {dead_end}\ntopic # out 1");
        assert_says(&of_edge_and_hub(&up, WEBSOCKETS, &["check"]), &[ADVICE], &[]);
    }
}

#[test]
fn a_way_that_does_not_connect_hides_no_cost() {
    for obstacle in ["bridge_tls_use_os_certs true", "start_type lazy\nthreshold 5000"] {
        let of_hub =
            format!("connection third\naddress edge:1883\ntopic a in 1\ntopic z out 1\n{obstacle}");
        for (on, cost) in [
            ("bridge_outgoing_retain false", "without the retain flag"),
            ("cleansession true", "only over a bridge that does not queue it"),
            ("start_type lazy", "only over a lazy bridge"),
        ] {
            let said = through_far("", &of_hub, &format!("topic # out 1\n{on}"));
            assert_says(&said, &[&format!("./edge.conf:4; then `a` reaches `hub` {cost}\n")], &[]);
        }
    }
}

#[test]
fn a_way_over_a_third_broker_is_left_with_the_queue_of_that_broker() {
    for (of_edge, of_far, cost) in [
        ("max_queued_messages 100000", "", Some("only over a broker with a shorter queue")),
        (
            "max_queued_messages 0",
            "max_queued_messages 5000",
            Some("only over a broker with a shorter queue"),
        ),
        (
            "max_queued_messages 50",
            "max_queued_messages 5",
            Some("only over a broker with a shorter queue"),
        ),
        ("max_queued_messages 5", "max_queued_messages 50", None),
        ("", "max_queued_bytes 9000", Some("only over a broker with another limit on its queue")),
        // Twinboard's broker has a long queue for a bridge.
        (
            "max_subscriptions_per_client 100",
            "max_queued_messages 5000",
            Some("only over a broker with a shorter queue"),
        ),
        ("", "persistence false", Some("only over a broker without persistence")),
        ("persistence false", "persistence false", None),
        ("queue_qos0_messages true", "", Some("only over a broker that does not queue QoS 0")),
    ] {
        let said = through_far(of_edge, "", &format!("topic # out 1\n{of_far}"));
        let advice = format!("begins in ./edge.conf:4; {}\n", words_of(cost));
        assert_says(&said, &[&advice], &[]);
    }
}

#[test]
fn of_two_lazy_bridges_the_one_that_connects_sooner_stays() {
    const LATER: &str = "then `a` reaches `hub` only over a lazy bridge with a higher `threshold`";
    let ask = |first_rule| {
        let up = format!(
            "topic {first_rule} out 1\nstart_type lazy\nthreshold 50\n\
             connection alarms\naddress hub:1884\ntopic a out 1\nstart_type lazy\nthreshold 1"
        );
        of_edge_and_hub(&up, "", &["check"])
    };
    assert_says(&ask("a"), &["begins in line 4\n"], &[LATER]);
    assert_says(&ask("#"), &[LATER], &[]);
}

#[test]
fn a_rule_with_qos_0_is_not_kept_to_make_a_lazy_bridge_connect() {
    let up = "topic a out 1\ntopic b out 0\nstart_type lazy";
    let down = "connection down\naddress edge:1883\ntopic b in 0\ntopic z in 0";
    assert_says(&of_edge_and_hub(up, down, &["check"]), &["fix: remove ./edge.conf:7\n"], &[]);
}

#[test]
fn a_loss_of_one_message_hides_no_milder_loss_of_another() {
    let edge = format!("{OPEN}connection side\naddress far:1885\ntopic a out 2\ntopic b out 2");
    // The direct bridge is the last one, so both of its rules get one finding.
    let hub = "listener 1884\nallow_anonymous true\n\
               connection down\naddress edge:1883\ntopic a in 2\ntopic b in 2";
    for (of_a, of_b, milder) in [
        ("0", "1", "with a lower QoS"),
        ("2\ncleansession true", "2\nmax_queued_messages 5", "only over a broker with a shorter"),
        (
            "2\nbridge_max_packet_size 500",
            "2\nmessage_size_limit 900",
            "only over a way with a lower",
        ),
        ("0\ntopic c out 1\nstart_type lazy", "2\nstart_type lazy", "only over a lazy bridge;"),
    ] {
        let far = format!(
            "listener 1885\nallow_anonymous true\n\
             connection one\naddress hub:1884\ntopic a out {of_a}\n\
             connection two\naddress hub:1884\ntopic b out {of_b}"
        );
        let said =
            answer(&[("edge.conf", &edge), ("far.conf", &far), ("hub.conf", hub)], &["check"]);
        let milder = format!("then `b` reaches `hub` {milder}");
        assert_says(&said, &["then `a` reaches `hub` only ", &milder], &[]);
    }
}

#[test]
fn a_message_that_stops_hides_no_other_cost() {
    for (up, down, cost) in [
        ("\ntopic # out 1", "\ntopic # both 1 \"\" x/", "at `hub` under topics such as `x/x0`"),
        (
            " far:1885\ntopic a/+ out 1",
            " far:1885\ntopic +/b in 1",
            "`a/b` no longer uses the second address",
        ),
    ] {
        let down = format!("connection down\naddress edge:1883{down}");
        assert_says(&of_three(up, &down, "", &["check"]), &["no longer get from", cost], &[]);
    }
}

#[test]
fn the_narrow_rules_are_removed_and_the_wide_one_stays() {
    const BRIDGE: &str = "fix: remove the bridge that begins in ./edge.conf:4";
    for (up, down, advice) in [
        ("topic sensors/# out 1\ntopic cmd/# in 1", "topic # both 1", format!("{BRIDGE}\n")),
        ("topic a out 1\ntopic b out 1", "topic # in 1", format!("{BRIDGE}\n")),
        (
            "topic site/a out 1\ntopic site/b out 1\ntopic other out 1",
            "topic site/# in 1",
            "fix: remove ./edge.conf:6, and remove line 7".to_owned(),
        ),
        // A rule with a prefix and `#` also forwards the prefix itself, under a doubled name.
        ("topic # out 1 sensors/ edge/sensors/", "topic # in 1 edge/ \"\"", BRIDGE.to_owned()),
        ("topic # both 1 sensors/ sensors/", "topic # both 1", BRIDGE.to_owned()),
    ] {
        let down = format!("connection down\naddress edge:1883\n{down}");
        assert_says(&of_edge_and_hub(up, &down, &["check"]), &[&advice], &["no longer get from"]);
    }
}

#[test]
fn two_fixes_never_remove_both_ways_of_a_message() {
    let down = "connection down\naddress edge:1883\ntopic # in 1";
    let said = of_edge_and_hub("topic sensors/# out 1\ntopic cmd/# in 1", down, &["check"]);
    assert_says(&said, &["[two-ways]", "fix: first correct the finding `loop`"], &[]);
    let said =
        through_far("", "connection third\naddress edge:1883\ntopic a in 1", "topic # out 1");
    assert_says(&said, &["fix: first correct the finding `two-ways`"], &[]);

    // The fixes for different messages go together.
    let down = "connection down\naddress edge:1883\ntopic a in 1\ntopic b in 1\ntopic c in 1";
    let said = of_edge_and_hub("topic a out 1\ntopic b out 1", down, &["check"]);
    assert_says(&said, &["fix: remove line 6", "fix: remove line 7"], &["first correct"]);
}

/// Mosquitto does not start with a bridge that has no rule.
#[test]
fn two_fixes_never_remove_the_last_two_rules_of_a_bridge() {
    // The prefixes keep the two bridges from being joined.
    let up = "topic a out 1\ntopic b in 1\ntopic c out 1 x/ y/";
    let down = "connection down\naddress edge:1883\ntopic a in 1\ntopic b in 1";
    let advice = ["fix: remove line 7", "fix: first correct the other findings about this bridge"];
    assert_says(&of_edge_and_hub(up, down, &["check"]), &advice, &["remove line 6"]);

    let said = of_edge_and_hub(up, &format!("{down}\ntopic d in 1"), &["check"]);
    assert_says(&said, &["fix: remove line 7", "fix: remove line 6"], &["first correct"]);
}

/// The answer for a hub and two edges, each with these bridges.
fn of_hub_and_edges(of_hub: &str, [of_east, of_west]: [&str; 2]) -> String {
    let [east, hub, west] = [of_east, of_hub, of_west].map(|bridges| format!("{OPEN}{bridges}\n"));
    answer(&[("east.conf", &east), ("hub.conf", &hub), ("west.conf", &west)], &["check"])
}

#[test]
fn a_loop_between_two_edges_is_not_broken_at_their_bridges_to_the_hub() {
    let edge = |other| {
        format!(
            "connection up\naddress hub\ntopic sensors/# out 1\ntopic cmd/# in 1\n\
             connection side\naddress {other}\ntopic sensors/# out 1\n{ONE_WAY}"
        )
    };
    let said = of_hub_and_edges("", [&edge("west"), &edge("east")]);
    let advice = "fix: remove the bridge that begins in line 7; then messages on topics such as \
                  `sensors` no longer get from `west` to `east`; then `check` also reports `two-ways`";
    assert_says(&said, &[advice], &[]);
}

#[test]
fn the_example_of_what_stops_is_not_the_message_that_loops() {
    let down = |edge| format!("connection to_{edge}\naddress {edge}\ntopic # out 1\n{ONE_WAY}\n");
    let up = &format!("connection up\naddress hub\ntopic sensors/# out 1\n{ONE_WAY}");
    let said = of_hub_and_edges(&(down("east") + &down("west")), [up, up]);
    assert_says(
        &said,
        &["then, for example, messages on topics such as `x` no longer get from `hub`"],
        &[],
    );
}

/// Mosquitto 2.0.11, 2.0.21 and 2.1 send two copies with MQTT 5, and of a retained message.
#[test]
fn one_copy_is_advised_only_where_mosquitto_sends_one() {
    const OPTION: &str = "add `allow_duplicate_messages false`";
    for direction in ["out", "in"] {
        let rules = format!("topic a/+ {direction} 1\ntopic +/b {direction} 1");
        let said = of_edge_and_hub(&rules, "", &["check"]);
        assert_says(&said, &[OPTION, "; retained messages can still go twice"], &[]);
        let with_mqtt_5 = format!("{rules}\nbridge_protocol_version mqttv50");
        assert_says(&of_edge_and_hub(&with_mqtt_5, "", &["check"]), &["[overlap]"], &[OPTION]);
    }
}

#[test]
fn the_topics_that_a_loop_makes_are_no_cost() {
    let down = format!("connection down\naddress edge:1883\ntopic # out 1\n{ONE_WAY}");
    let said = of_edge_and_hub(&format!("topic # out 1 \"\" x/\n{ONE_WAY}"), &down, &["check"]);
    assert_says(&said, &["[loop]", "no longer get from `hub` to `edge`\n"], &[]);
}

#[test]
fn a_removal_does_not_wait_for_a_fix_that_only_joins_two_rules() {
    let down = "connection down\naddress edge:1883\ntopic s/# in 1";
    let said = of_edge_and_hub("topic s/# out 1\ntopic s/alarm/# out 2", down, &["check"]);
    assert_says(&said, &["[shadowed]", "[two-ways]"], &["first correct"]);
}

#[test]
fn two_bridges_that_make_a_loop_become_one_that_forwards_the_same() {
    let down = |rules| format!("connection down\naddress edge:1883\n{rules}");
    for (up, of_hub, rule) in [
        ("topic # out 1", down("topic # out 1"), "write `topic # both 1`"),
        ("topic # out 1", down("topic cmd/# out 2"), "add `topic cmd/# in 2`"),
        ("topic # out 1 \"\" e/", down("topic # out 1 e/ \"\""), "write `topic # both 1 \"\" e/`"),
        (
            "topic sensors/# out 1\ntopic cmd/# in 1",
            down("topic # in 1"),
            "add `topic cmd/# out 1`",
        ),
        (
            "topic sensors/# out 1\nconnection two\naddress hub:1884\ntopic # in 1",
            String::new(),
            "add `topic # in 1`",
        ),
    ] {
        let said = of_edge_and_hub(up, &of_hub, &["check"]);
        assert_says(&said, &["[loop]", "remove the bridge that", rule], &["no longer"]);
    }
}

#[test]
fn a_bridge_takes_no_rules_that_it_may_forward_differently() {
    for (of_up, of_down) in [
        (" \"\" e/", ""),
        ("", "acl_file /etc/mosquitto/rights"),
        ("", "plugin /usr/lib/mosquitto_dynamic_security.so"),
        ("", "bridge_tls_use_os_certs true"),
    ] {
        let down = format!("connection down\naddress edge:1883\ntopic # out 1\n{of_down}");
        let said = of_edge_and_hub(&format!("topic # out 1{of_up}"), &down, &["check"]);
        assert_says(&said, &["[loop]", "fix: remove the bridge that"], &["`topic "]);
    }
}

/// `allow_duplicate_messages false` ends any number of overlaps, and each removal would stop messages.
#[test]
fn no_rule_is_removed_because_the_simulations_have_run_out() {
    let rules = |count, rule: &str| -> String {
        (0..count).map(|number| rule.replace('N', &number.to_string()) + "\n").collect()
    };
    for count in [6, 16, 17, 18, 40] {
        for overlapping in [
            format!("topic room/total/# out 1\n{}", rules(count, "topic room/+/vN out 1")),
            rules(count, "topic rN/a/+ out 1\ntopic rN/+/b out 1"),
            rules(count, "topic rN/a/+ in 1\ntopic rN/+/b in 1"),
        ] {
            let covered = "topic info/# out 1\ntopic info/ack both 1";
            let said = of_edge_and_hub(&format!("{overlapping}{covered}"), "", &["check"]);
            assert_says(&said, &["[shadowed]"], &["remove"]);
            assert_eq!(said.matches("[overlap]").count(), 1, "{said}");
        }
    }
}

#[test]
fn advice_that_was_not_simulated_removes_nothing() {
    // Each of these needs a simulation of its own, so none is left for the last findings.
    let many = (0..60).map(|number| format!("topic n{number}/# out 1\ntopic n{number}/a out 1\n"));
    let up = many.collect::<String>() + "topic t out 1\ntopic t out 1\ntopic t out 1 x/ y/";
    let json = of_edge_and_hub(&up, "", &["check", "--format", "json"]);
    let found: Vec<serde_json::Value> = serde_json::from_str(&json).expect("JSON");
    for finding in found {
        let advice = finding["cure"].as_str().expect("advice");
        assert!(!advice.contains("remove") || advice.starts_with("remove line "), "{finding}");
    }
}
