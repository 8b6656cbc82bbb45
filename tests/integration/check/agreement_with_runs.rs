//! `check`, `--fix`, `--topic` and a run agree about the same files.

use crate::common::answer::{OPEN, answer, assert_says, compose};

const LOCAL: &str = "listener 1883 127.0.0.1\nallow_anonymous true\n";
const UP: &str = "connection up\naddress hub:1883\n";

#[test]
fn advice_names_the_harm_for_which_fix_holds_back() {
    for (lines, rule, harm) in [
        ("", "both 1", "would overwrite newer retained"),
        ("persistence false", "both 1", "would overwrite newer retained"),
        ("log_dest file /opt/homebrew/log", "both 1", "would overwrite newer retained"),
        ("persistence true\nmax_queued_messages 100", "out", "can be dropped or held back"),
        ("persistence true\nmax_queued_messages 100", "out 0", "can be dropped or held back"),
        ("persistence true\nmax_packet_size 900", "in", "limits the size"),
    ] {
        let conf = format!("{LOCAL}{lines}\n{UP}topic t {rule}\n");
        let said = answer(&[("edge.conf", &conf)], &["check", "--losses"]);
        let changes: Vec<_> = said
            .lines()
            .filter(|line| line.contains("fix: add `") || line.contains("fix: write `"))
            .collect();
        assert!(!changes.is_empty(), "{said}");
        for advice in changes {
            assert_says(advice, &[harm], &["verified"]);
        }
    }
}

#[test]
fn a_missing_rule_keeps_the_qos_of_its_publisher_with_the_lines_that_it_needs() {
    let scenario = "title = 'T'\n[[board]]\nname = 'a'\nconf = 'a.conf'\n\
        program = [{ name = 'n', kind = 'counter' }]\n[[board]]\nname = 'b'\nconf = 'b.conf'\n";
    for (lines, topic, rule, needs_cures) in [
        ("", "count", "`topic count out 2`", false),
        ("like_mosquitto true", "count", "`topic count out 2`", true),
        ("like_mosquitto true", "other", "`topic other out 1`", false),
    ] {
        let a = format!("{LOCAL}{lines}\nconnection up\naddress localhost:1884\ntopic t out 1\n");
        let b = LOCAL.replace("1883", "1884") + lines;
        let said = answer(
            &[("scenario.toml", scenario), ("a.conf", &a), ("b.conf", &b)],
            &["check", "--topic", topic],
        );
        assert_says(&said, &[rule], &["also reports `burst`"]);
        assert_eq!(said.contains("`max_inflight_messages 0` to ./b.conf"), needs_cures, "{said}");
    }
}

#[test]
fn a_bug_is_reported_until_the_receiver_has_its_cure() {
    const CURE: &str = "max_inflight_messages 0\n";
    for (at_edge, at_hub, is_reported) in [("", CURE, true), (CURE, "", false), (CURE, CURE, false)]
    {
        let edge = format!("{LOCAL}{at_edge}{UP}topic t in 2\n");
        let said = answer(
            &[("edge.conf", &edge), ("hub.conf", &format!("{OPEN}{at_hub}"))],
            &["check", "--losses"],
        );
        assert_eq!(said.contains("old-mosquitto"), is_reported, "{said}");
        assert_eq!(said.contains("fix: add `max_inflight_messages 0`"), is_reported, "{said}");
    }
}

#[test]
fn the_advice_for_2_0_names_what_it_costs() {
    for (tag, lines, said, not_said) in [
        ("2.0.21", "listener_allow_anonymous true", "`allow_anonymous`", "per_listener"),
        (
            "2.0.22-openssl",
            "listener_allow_anonymous true\nlistener 1884",
            "queue no messages",
            ":2.1`",
        ),
        ("2.0.11", "listener_allow_anonymous true\nlistener 1884", "per_listener", "queue no"),
        ("openssl", "global_plugin /usr/lib/login.so", "logins and its ACL", "remove this line"),
    ] {
        let files = [
            ("compose.yml", &*compose(tag, &[".:/mosquitto/config"])),
            ("mosquitto.conf", &format!("listener 1883\n{lines}\n")),
        ];
        assert_says(&answer(&files, &["check"]), &[said, ":2.1-alpine`"], &[not_said]);
    }
}

#[test]
fn a_comment_allows_a_finding_for_each_command_and_in_each_file() {
    let scenario = (
        "scenario.toml",
        "title = 'T'\nstep = [{ wait = 1 }]\n[[board]]\nname = 'a'\nconf = 'a.conf'\n",
    );
    let main = ("a.conf", "include_dir conf.d\n");
    for comment in ["", "# twinboard: allow open-listener\n"] {
        let conf = format!("{comment}{OPEN}");
        let service = format!(
            "services:\n  hub:\n{comment}    image: eclipse-mosquitto:2\n    ports: ['1883:1883']\n"
        );
        for files in [
            &[("a.conf", &*conf)][..],
            &[main, ("conf.d/b.conf", &conf)],
            &[scenario, main, ("conf.d/b.conf", &conf)],
            &[("compose.yml", &service)],
        ] {
            for command in ["check", "sim"] {
                let said = answer(files, &[command, "--format", "json"]);
                assert_eq!(said.contains("open-listener"), comment.is_empty(), "{files:?}\n{said}");
            }
        }
    }
}

/// The expected lines are those with which mosquitto 2.0.21 and 2.1.2 lose nothing.
#[test]
fn the_cure_for_qos_2_harms_no_other_bridge_and_no_reader_of_the_state() {
    const LIFT: &str = "add `max_inflight_messages 0` to";
    const NO_STATE: &str = "add `notifications_local_only true`";
    let onward = |lines| format!("connection on\naddress far.invalid:9\n{lines}");
    for (of_edge, of_hub, cure) in [
        ("", String::new(), &*format!("{LIFT} ./hub.conf;")),
        ("topic u in 2", String::new(), &format!("{LIFT} ./edge.conf, and {LIFT} ./hub.conf;")),
        ("", onward("topic u out 2"), NO_STATE),
        ("", "max_inflight_messages 1".to_owned(), "write `topic t out 1`"),
        ("notifications true", onward("topic u out 2"), "write `topic t out 1`"),
        ("", onward("topic u out 1\nbridge_protocol_version mqttv50"), NO_STATE),
        ("notification_topic state", onward("topic u out 2"), "write `topic t out 1`"),
        ("", onward("topic broker/# out 2 $SYS/ hub/"), "write `topic t out 1`"),
    ] {
        let edge = format!("{LOCAL}{UP}topic t out 2\n{of_edge}\n");
        let said =
            answer(&[("edge.conf", &edge), ("hub.conf", &format!("{OPEN}{of_hub}\n"))], &["check"]);
        let (_, row) = said.split_once("bridge `up` is cut").expect(&said);
        assert!(row.split_once("fix: ").is_some_and(|(_, fix)| fix.starts_with(cure)), "{said}");
    }
}

#[test]
fn persistence_is_advised_with_a_folder() {
    const FOLDER: &str = "persistence_location /var/lib/mosquitto/";
    for (file, lines, advice, added) in [
        ("etc/mosquitto/mosquitto.conf", "", FOLDER, 2),
        ("pi/root/etc/mosquitto/mosquitto.conf", "", FOLDER, 2),
        ("usr/local/etc/mosquitto/mosquitto.conf", "", "needs a `persistence_location`", 0),
        ("mosquitto.conf", "user mosquitto\n", "needs a `persistence_location`", 0),
        ("mosquitto.conf", "", FOLDER, 1),
    ] {
        let files = [(file, &*format!("{LOCAL}{lines}"))];
        assert_says(&answer(&files, &["check"]), &[advice], &[]);
        let patch = answer(&files, &["check", "--diff"]);
        assert_eq!(patch.matches("\n+persistence").count(), added, "{patch}");
    }
}

#[test]
fn a_broker_keeps_its_limit_if_its_bridge_may_fall_back_on_an_unknown_one() {
    let edge = format!("{LOCAL}connection up\naddress hub spare.invalid\ntopic t both 2\n");
    let said = answer(&[("edge.conf", &edge), ("hub.conf", OPEN)], &["check"]);
    assert_says(&said, &["`notifications_local_only true`"], &["max_inflight_messages"]);
}
