//! What a report says when a bridge has other rules or another address than its session had.

use tempfile::TempDir;

use crate::common::answer::{answer_in, assert_says, folder};

const QUIET: &str = "wait_until = { quiet = true }\nwithin = 60";
const CONNECTED: &str = "wait_until = { connected = 'link' }\nwithin = 60";

fn conf(port: u16, more: &str) -> String {
    format!("listener {port} 127.0.0.1\nallow_anonymous true\npersistence true\n{more}\n")
}

fn write(folder: &TempDir, file: &str, text: &str) {
    std::fs::write(folder.path().join(file), text).expect("a file");
}

fn with_steps(boards: &str, steps: &[&str]) -> String {
    [&[boards], steps].concat().join("\n[[step]]\n")
}

/// Two brokers, each with a client of all topics. It keeps its data from one run to the next.
struct Site(TempDir);

impl Site {
    fn new() -> Self {
        Self(folder(&[("far.conf", &conf(1884, ""))]))
    }

    /// Runs with these lines after the `address` of the bridge `link`; without any, there is no bridge.
    fn run(&self, engine: &str, bridge: &str, steps: &[&str]) -> String {
        let boards = ["near", "far"].map(|name| {
            format!(
                "[[board]]\nname = '{name}'\nconf = '{name}.conf'\n\
                 program = [{{ name = 'at_{name}', kind = 'client', topics = ['#'] }}]\n"
            )
        });
        let head =
            "connection link\naddress 127.0.0.1:1884\nremote_clientid link\nrestart_timeout 1";
        let mut more = if bridge.is_empty() { String::new() } else { format!("{head}\n{bridge}") };
        let mut engine = engine;
        if engine == "like mosquitto" {
            more.insert_str(0, "like_mosquitto true\n");
            engine = "native";
        }
        write(&self.0, "near.conf", &conf(1883, &more));
        let boards = format!("title = 'Site'\n{}", boards.concat());
        write(&self.0, "scenario.toml", &with_steps(&boards, steps));
        let run = ["run", "--ports", "auto", "--data", "data", "--engine", engine];
        let (said, status) = answer_in(self.0.path(), &run);
        assert_eq!(status, Some(0), "{said}");
        said
    }
}

fn message(from: &str, topic: &str) -> String {
    format!("message = {{ program = 'at_{from}', topic = '{topic}', payload = 'on', qos = 1 }}")
}

fn received(at: &str, topic: &str) -> String {
    format!(
        "wait_until = {{ received = {{ program = 'at_{at}', topic = '{topic}' }} }}\nwithin = 60"
    )
}

/// Both clients have subscribed, and so has the bridge.
fn when_ready<'a>(steps: &[&'a str]) -> Vec<&'a str> {
    const ONLINE: [&str; 2] = [
        "wait_until = { online = 'at_near' }\nwithin = 60",
        "wait_until = { online = 'at_far' }\nwithin = 60",
    ];
    [&ONLINE[..], &[CONNECTED, QUIET], steps].concat()
}

/// Mosquitto keeps the subscription of a rule that is gone, and takes what that brings.
fn check_old_subscription(engine: &str) {
    for new_rule in ["topic # both 1 \"\" house/", "topic other in 1", "topic other out 2"] {
        let site = Site::new();
        let steps = [message("far", "lamp"), received("near", "lamp")];
        let steps = when_ready(&[&steps[0], &steps[1], QUIET]);
        site.run(engine, "topic # both 1", &steps);
        let said = site.run(engine, new_rule, &steps);
        assert_says(&said, &["1 published, 1 bridged"], &["violat", "before this trace"]);
    }
}

#[test]
fn a_message_over_an_old_subscription_has_its_publisher() {
    check_old_subscription("like mosquitto");
}

#[test]
#[ignore = "needs mosquitto"]
fn a_message_over_an_old_subscription_of_mosquitto_has_its_publisher() {
    check_old_subscription("mosquitto");
}

#[test]
fn the_next_start_says_how_many_stored_messages_a_changed_bridge_has_lost() {
    let cut = ["cut = 'link'", "wait_until = { disconnected = 'link' }\nwithin = 60"];
    for (from, at_start, discarded) in [
        ("near", "topic # both 1\ncleansession true", Some("`near` discarded 2 messages")),
        ("far", "topic # both 1\ncleansession true", Some("`far` discarded 2 messages")),
        ("near", "topic # both 1\nlocal_clientid other", Some("`near` discarded 2 messages")),
        ("near", "", Some("`near` discarded 2 messages")),
        ("near", "topic # both 1", None),
    ] {
        let site = Site::new();
        let steps = [message(from, "a"), message(from, "b"), received(from, "b")];
        let steps = when_ready(&[cut[0], cut[1], &steps[0], &steps[1], &steps[2]]);
        site.run("native", "topic # both 1", &steps);
        let steps = if at_start.is_empty() { vec![QUIET] } else { when_ready(&[]) };
        let said = site.run("native", at_start, &steps);
        match discarded {
            Some(sentence) => assert_says(&said, &[sentence], &[]),
            None => assert_says(&said, &[], &["discarded"]),
        }
    }
}

#[test]
fn a_retained_message_against_the_direction_of_its_rule_breaks_no_promise() {
    for (from, rule) in [("near", "topic lamp in 2"), ("far", "topic lamp out 2")] {
        let other = if from == "near" { "far" } else { "near" };
        let site = Site::new();
        let retained = |from, payload| {
            format!(
                "message = {{ program = 'at_{from}', topic = 'lamp', payload = '{payload}', qos = 2, retain = true }}"
            )
        };
        let steps = [retained(other, "old"), received(from, "lamp")];
        site.run("native", rule, &when_ready(&[&steps[0], &steps[1], QUIET]));
        let said = site.run("native", rule, &when_ready(&[&retained(from, "new"), QUIET]));
        assert_says(&said, &["link has no rule that forwards it from there"], &["violat"]);
    }
}

/// `leaf` has the addresses of `hub` and `spare`, and its counter sends ten numbers to the tally at `hub`.
fn with_second_address(spare_bridge: &str, steps: &[&str]) -> String {
    let bridge = |name, address| {
        format!("connection {name}\naddress {address}\ntopic # both 2\nrestart_timeout 1")
    };
    let spare = if spare_bridge.is_empty() {
        String::new()
    } else {
        bridge(spare_bridge, "localhost:1883")
    };
    let boards = "title = 'Two addresses'\nboard = [\n\
        { name = 'hub', conf = 'hub.conf', program = [{ name = 'tally', kind = 'tally', topic = 'n' }] },\n\
        { name = 'spare', conf = 'spare.conf' },\n\
        { name = 'leaf', conf = 'leaf.conf', program = [{ name = 'counter', kind = 'counter', topic = 'n', rate = 0 }] },\n]";
    let steps = [&["wait = 3", "kill = { broker = 'hub' }"], steps].concat();
    let files = folder(&[
        ("hub.conf", &conf(1883, "")),
        ("spare.conf", &conf(1884, &spare)),
        ("leaf.conf", &conf(1885, &bridge("link", "localhost:1883 localhost:1884"))),
        ("scenario.toml", &with_steps(boards, &steps)),
    ]);
    answer_in(files.path(), &["sim"]).0
}

#[test]
fn a_message_is_followed_to_the_second_address_of_its_bridge() {
    const PUBLISH: &str = "publish = { program = 'counter', count = 10 }";
    // They are published before the bridge has changed its address, or after that.
    for steps in [[PUBLISH, "wait = 5", "wait = 2"], ["wait = 5", PUBLISH, "wait = 2"]] {
        let said = with_second_address("up", &steps);
        assert_says(&said, &["pending", "10 messages", "`up`"], &["missed"]);
        let healed = [&steps[..], &["start = { broker = 'hub' }", "wait = 20"]].concat();
        assert_says(&with_second_address("up", &healed), &[], &["missed", "pending"]);

        let said = with_second_address("", &steps);
        let sentence =
            "missed 10 of 10 messages: the bridge `link` sent it to another of its addresses";
        assert_says(&said, &[sentence], &["rules"]);
    }
}
