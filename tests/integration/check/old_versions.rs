//! `check` knows each bug of mosquitto for all versions that have it. The expected versions are those of
//! mosquitto's change log, and of builds of its tags.

use crate::common::answer::{OPEN, answer, assert_says, compose};

const BRIDGE: &str = "connection up\naddress far\n";

fn of_image(tag: &str, lines: &str) -> String {
    let conf = format!("{OPEN}persistence true\npersistence_location /mosquitto/data/\n{lines}\n");
    let compose = compose(tag, &["./a.conf:/mosquitto/config/mosquitto.conf", "d:/mosquitto/data"]);
    answer(&[("compose.yml", &compose), ("a.conf", &conf)], &["check", "--losses"])
}

#[test]
fn a_stalled_bridge_gets_no_fix_that_only_cures_newer_versions() {
    const FOR_NEWER: &str = "add `notifications_local_only true`";
    let bridge = format!("{BRIDGE}topic t out 2");
    for tag in ["2.0.0", "2.0.10", "2.0.11", "2.0.12"] {
        let said = of_image(tag, &bridge);
        assert_says(&said, &["warning[old-mosquitto]", "the table does not show"], &[FOR_NEWER]);
    }
    for tag in ["2.0.13", "2.0", "2.1-alpine"] {
        assert_says(
            &of_image(tag, &bridge),
            &[FOR_NEWER],
            &["[old-mosquitto]", "2.0.11", "2.0.12"],
        );
    }
}

#[test]
fn a_line_is_refused_only_by_the_versions_that_refuse_it() {
    let with_space = format!("{BRIDGE}topic \"a b\" out 1");
    for (lines, refusing, accepting) in [
        ("max_keepalive 0", &["1.6", "2.0.0", "2.0.12"][..], &["2.0.13", "2.1-alpine"][..]),
        (&with_space, &["1.6", "2.0.22"], &["2.1-alpine"]),
    ] {
        for tag in refusing {
            assert_says(&of_image(tag, lines), &["warning[old-mosquitto]", "does not start"], &[]);
        }
        for tag in accepting {
            assert_says(&of_image(tag, lines), &[], &["does not start"]);
        }
    }
}

/// With `max_inflight_messages 0` only at the sender, 20 of 100 messages arrive.
#[test]
fn the_remote_brokers_limit_excuses_only_what_goes_out() {
    const EXCUSE: &str = "ignore this if the remote broker has";
    for (rules, is_excused) in [
        ("topic a out 2", true),
        ("topic a out 2\ntopic b in 1", true),
        ("topic a out 2\ntopic b in 2", false),
        ("topic b in 2\ntopic a out 2", false),
        ("topic a both 2", false),
    ] {
        let said = of_image("2.0.11", &format!("{BRIDGE}{rules}"));
        assert_eq!(said.contains(EXCUSE), is_excused, "{said}");
    }
}

#[test]
fn an_overwritten_message_does_not_depend_on_the_remote_brokers_limit() {
    let said = of_image("2.1-alpine", &format!("{BRIDGE}topic t both 2"));
    assert_says(&said, &["with its default limit", "overwrites a newer one"], &["newer one, if"]);
}

/// After a restart of 2.0.15, 0 of 100 queued messages arrive, whatever `cleansession` is.
#[test]
fn a_persistent_session_is_no_fix_for_the_version_that_expires_it() {
    for session in ["", "cleansession true\nlocal_cleansession false"] {
        let bridge = format!("{BRIDGE}topic t out 1\n{session}");
        let said = of_image("2.0.15", &bridge);
        assert_says(&said, &["warning[old-mosquitto]: mosquitto 2.0.15 drops"], &[]);
        assert_says(&of_image("2.0.16", &bridge), &[], &["[old-mosquitto]"]);
    }
}

/// Of 100 queued messages, 2.0.16 as the receiver gets 5 with each of these lines, and all with QoS 1.
#[test]
fn no_line_is_advised_for_the_version_that_ignores_its_inflight_limit() {
    const BUG: &str = "mosquitto 2.0.16 drops";
    const CURES: [&str; 3] =
        ["add `max_inflight_messages 0`", "add `notifications_local_only true`", "that keep QoS 2"];
    let of_tags = |edge: &str, hub: &str, rule: &str, of_hub: &str| {
        let service = |name: &str, tag: &str| {
            format!(
                "  {name}:\n    image: eclipse-mosquitto:{tag}\n    \
                 volumes: [./{name}.conf:/mosquitto/config/mosquitto.conf]\n"
            )
        };
        let compose = format!("services:\n{}{}", service("edge", edge), service("hub", hub));
        let edge = format!("{OPEN}connection up\naddress hub\n{rule}\n");
        let hub = format!("{OPEN}{of_hub}\n");
        let files = [("compose.yml", &*compose), ("edge.conf", &edge), ("hub.conf", &hub)];
        answer(&files, &["check"]) + &answer(&files, &["check", "--losses"])
    };
    for (edge, hub, rule, of_hub) in [
        ("2.0.22", "2.0.16", "topic t out 2", ""),
        ("2.0.22", "2.0.16", "topic t out 2", "max_inflight_messages 0"),
        ("2.0.11", "2.0.16", "topic t out 2", ""),
        ("2.0.16", "2.0.22", "topic t in 2", ""),
    ] {
        assert_says(&of_tags(edge, hub, rule, of_hub), &[BUG, "the table does not show"], &CURES);
    }
    for (edge, hub) in [("2.0.22", "2.0.17"), ("2.0.16", "2.0.22")] {
        assert_says(&of_tags(edge, hub, "topic t out 2", ""), &CURES[..1], &[BUG]);
    }
    assert_says(&of_tags("2.0.22", "2.0.16", "topic t out 1", ""), &[], &[BUG]);
}
