//! Whoever follows a piece of advice of `check` gets no new error, lets nobody in, and locks nobody out, unless the
//! advice says so. The advice is read from the answer, as a person would.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;
use twinboard_messaging::random::Random;

use crate::check::following_advice::reader::{self, Files, option};
use crate::common::answer::{OPEN, answer, answer_in, assert_says, compose, folder};

/// The user `u` with the password `p`.
pub const USER: &str = "u:$7$101$651vDr/beFTWbwZD$fcOiyt/v/VKTXnpcqEapFcNbpuib+DJOBeM+fo62UMKmymkdLtoNFJpQ93ui73rSpCQEjThsAViiOa2V0p/p8A==\n";
const SECURITY: [&str; 3] = ["allow_anonymous", "password_file", "acl_file"];

#[derive(Debug, Deserialize)]
struct Finding {
    id: String,
    severity: String,
    file: String,
    line: Option<usize>,
    cure: String,
}

/// The first broker has a bridge to the second one.
fn files(of_bridge: &str, second: &str, programs: [&str; 2]) -> Files {
    let first = format!(
        "listener 1883 127.0.0.1\nallow_anonymous true\nconnection up\naddress localhost:1884\n{of_bridge}"
    );
    let usual = if second.contains("listener 1884") {
        ""
    } else {
        "listener 1884 127.0.0.1\nallow_anonymous true\n"
    };
    let board = |name, programs| {
        format!("[[board]]\nname = '{name}'\nconf = '{name}.conf'\nprogram = [{programs}]\n")
    };
    let scenario = format!("title = 'T'\n{}{}", board("a", programs[0]), board("b", programs[1]));
    let all = [
        ("a.conf", &*first),
        ("b.conf", &format!("{usual}{second}")),
        ("users", USER),
        ("acl", "topic #\nuser u\ntopic read #"),
        ("readers", "topic read #\ntopic $SYS/#"),
    ];
    let all = all.into_iter().chain((programs != [""; 2]).then_some(("scenario.toml", &*scenario)));
    all.map(|(name, text)| (format!("./{name}"), text.lines().map(str::to_owned).collect()))
        .collect()
}

fn check(files: &Files) -> Vec<Finding> {
    let texts: Vec<_> = files.values().map(|lines| lines.join("\n") + "\n").collect();
    let files: Vec<_> = files.keys().zip(&texts).map(|(name, text)| (&**name, &**text)).collect();
    serde_json::from_str(
        &answer_in(folder(&files).path(), &["check", "--losses", "--format", "json"]).0,
    )
    .expect("JSON")
}

fn follow(finding: &Finding, files: &Files) -> Option<Files> {
    reader::follow(&finding.cure, (&finding.file, finding.line), files)
}

/// For each `listener` line, the line of each [`SECURITY`] option that holds there. [mosquitto.conf(5)]
fn access(files: &Files) -> BTreeMap<&str, [Option<&str>; 3]> {
    let mut all = BTreeMap::new();
    for lines in files.values() {
        let lines: Vec<_> = lines.iter().flat_map(|line| line.lines()).collect();
        for section in lines
            .chunk_by(|_, next| option(next) != "listener")
            .filter(|own| option(own[0]) == "listener")
        {
            let scope =
                if lines.contains(&"per_listener_settings true") { section } else { &lines };
            all.insert(
                section[0],
                SECURITY.map(|name| {
                    scope
                        .iter()
                        .rfind(|line| option(line) == name)
                        .copied()
                        .filter(|line| !line.ends_with("false"))
                }),
            );
        }
    }
    all
}

fn assert_nothing_is_worse(
    finding: &Finding,
    (old, found): (&Files, &[Finding]),
    new: &Files,
) -> Vec<Finding> {
    let (left, context) = (check(new), format!("{finding:?}\n{old:?}\n{new:?}"));
    let errors = |all: &[Finding]| all.iter().filter(|own| own.severity == "error").count();
    let says = |words: &[&str]| words.iter().any(|own| finding.cure.contains(own));
    assert!(
        errors(&left) <= errors(found) || says(&["reveals another", "also reports"]),
        "{context}\n{left:?}"
    );
    let before = access(old);
    for (listener, [anonymous, users, acl]) in access(new) {
        let [was_anonymous, old_users, old_acl] = before.get(listener).copied().unwrap_or_default();
        assert!(
            anonymous <= was_anonymous || says(&["lets everybody in", "opens the port"]),
            "{context}"
        );
        assert!(anonymous >= was_anonymous || says(&["needs a login"]), "{context}");
        assert!(users >= old_users && acl == old_acl, "{context}");
    }
    left
}

const BACK: &str = "connection back\naddress localhost:1883\ntopic t out 1";

/// A check, the lines of the bridge, and those of the second broker.
#[rustfmt::skip]
const EXAMPLES: [(&str, &str, &str); 18] = [
    ("misleading", "topic t out 1", "allow_anonymous false\npassword_file users"),
    ("loop", "topic t out 1", BACK),
    ("refused", "topic t out 1", "retain_available false"),
    ("echo", "topic t both 1\ntry_private false", ""),
    ("shadowed", "topic # out 0\ntopic t out 1", ""),
    ("overlap", "topic a/+ out 1\ntopic +/b out 1", ""),
    ("two-ways", "topic t in 1", BACK),
    ("dead-rule", "topic t out 2", "max_qos 1"),
    ("default-qos", "topic t out", ""),
    ("no-session", "topic t out 1\ncleansession true", ""),
    ("retained-deletes", "topic t out 0", ""),
    ("retain-flag", "topic t in 1\ntry_private false", ""),
    ("burst", "topic t out 2", ""),
    ("odd-name", "topic home/# out 1 home/ far/", ""),
    ("open-listener", "topic t out 1", "listener 1885"),
    ("refuses-all", "topic t out 1", "listener 1884"),
    ("memory-only", "topic t out 1", ""),
    ("second-address", "topic t out 1", "connection c\naddress one:1 two:1\ntopic u out 1"),
];

/// The same for advice that leaves a choice, with the text that a person replaces, and its replacement.
#[rustfmt::skip]
const CHOICES: [(&str, &str, &str, &str, &str); 18] = [
    ("mistake", "topic t out 1\ncleansesion false", "", "sesion", "session"),
    ("empty-prefix", "topic \"\" out 1 here \"\"", "", "here \"\"", "here there"),
    ("service", "topic t out 1", "connection c\naddress x.s1.eu.hivemq.cloud:8883\nbridge_tls_use_os_certs true\ntopic u out 1", "topic u", "try_private false\nnotifications false\nremote_username u\nremote_password p\ntopic u"),
    ("unreachable", "topic t out 1", "connection c\naddress far:8883\ntopic u out 1", "topic u", "bridge_tls_use_os_certs true\ntopic u"),
    ("one-way-peer", "peer true\ntopic # in 2", "#.", "#.", "connection back\naddress localhost:1883\npeer true\ntopic # in 2"),
    ("same-client-id", "clientid x\ntopic t out 1\nconnection two\naddress localhost:1884\nremote_clientid x\ntopic u out 1", "", "remote_clientid x", "remote_clientid y"),
    ("cluster", "topic t out 1\ncluster_node a\ncluster_secret one", "cluster_node b\ncluster_secret two", "secret two", "secret one"),
    ("stale-state", "notification_topic t\ntopic t out 1", "", "notification_topic t", "notification_topic link"),
    ("undone", "topic t in 1\ntopic t out 1", "", "topic t out 1", ""),
    ("split-group", "topic count out 2", "", "{name = 'far', kind = 'tally', topic = '$share/g/count'}", ""),
    ("idle-rule", "topic cuont out 2", "", "cuont", "count"),
    ("qos-cap", "topic count out 1", "", "out 1", "out 2"),
    ("never-queued", "topic t out 1", "", "topic t out 1", "topic t out 1\nqueue_qos0_messages true"),
    ("glued-prefix", "topic t out 1 \"\" far", "", "far", "far/"),
    ("no-publisher", "topic t in 1", "acl_file readers", "topic read #", "topic read #\ntopic write sensors/#"),
    ("nobody-there", "topic t out 1", "connection c\naddress localhost:1999\ntopic u out 1", "1999", "1883"),
    ("old-mosquitto", "topic t out 1", "global_max_clients 9", "global_max_clients 9", ""),
    ("unsupported", "topic t out 1\nidle_timeout 9\nwait_for_subscribers true", "", "idle_timeout 9", ""),
];

#[test]
fn the_advice_of_each_check_removes_its_finding_and_makes_nothing_worse() {
    const PROGRAMS: [&str; 2] = [
        "{name = 'n', kind = 'counter'}, {name = 'near', kind = 'tally', topic = '$share/g/count'}",
        "{name = 'far', kind = 'tally', topic = '$share/g/count'}",
    ];
    let examples = EXAMPLES.map(|(id, of_bridge, second)| (id, of_bridge, second, "", ""));
    let mut left: BTreeSet<_> =
        twinboard_configuration::lint::CHECKS.iter().map(|check| check.id).collect();
    for (id, of_bridge, second, text, replacement) in examples.into_iter().chain(CHOICES) {
        let has_programs = ["split-group", "idle-rule", "qos-cap"].contains(&id);
        let old = files(of_bridge, second, if has_programs { PROGRAMS } else { [""; 2] });
        let found = check(&old);
        let Some(finding) = found.iter().find(|own| own.id == id) else { continue };
        let mut new = old.clone();
        if text.is_empty() {
            new = follow(finding, &old).unwrap_or(new);
        }
        new.values_mut().flatten().for_each(|line| *line = line.replace(text, replacement));
        if assert_nothing_is_worse(finding, (&old, &found), &new)
            .iter()
            .all(|own| own.cure != finding.cure)
        {
            left.remove(id);
        }
    }
    assert_eq!(left, BTreeSet::new(), "these checks have no example whose advice helps");
}

#[test]
fn no_advice_for_random_files_makes_anything_worse() {
    let mut followed = 0;
    for seed in crate::sample::of(0..100) {
        let mut random = Random(seed);
        let mut some = |choices: &[&str]| -> String {
            let lines =
                choices.iter().filter_map(|own| own.split('|').min_by_key(|_| random.next_u64()));
            lines.map(|line| format!("{line}\n")).collect()
        };
        let logins = [
            "allow_anonymous true|allow_anonymous false|",
            "password_file users|",
            "acl_file acl|acl_file readers||",
        ];
        let second = [
            some(&["per_listener_settings true|", "listener 1884|listener 1884 127.0.0.1"]),
            some(&logins),
            some(&["listener 1885|listener 1885 127.0.0.1"]),
            some(&logins),
            some(&["max_qos 1|retain_available false|persistence true|", &format!("{BACK}||")]),
        ];
        let bridge = some(&[
            "topic # both|topic t out 2|topic + in 0",
            "topic t both 1|",
            "cleansession true|try_private false|",
            "username u\npassword p|",
        ]);
        let old = files(&bridge, &second.concat(), [""; 2]);
        let found = check(&old);
        for (finding, new) in found.iter().filter_map(|own| Some((own, follow(own, &old)?))) {
            assert_nothing_is_worse(finding, (&old, &found), &new);
            followed += 1;
        }
    }
    assert!(followed > 10);
}

#[test]
fn the_advice_to_separate_the_ports_names_each_option_that_a_port_would_lose() {
    for lines in ["listener 1885\nallow_anonymous false", "per_listener_settings true"] {
        let found = check(&files("topic t out 1", &format!("acl_file acl\n{lines}"), [""; 2]));
        assert!(
            found.iter().any(|own| own.cure.contains("first line")
                && SECURITY.iter().all(|name| own.cure.contains(name))),
            "{found:?}"
        );
    }
}

/// Which version has which option is from mosquitto's change log.
#[test]
fn advice_names_only_options_that_the_image_has() {
    for (tag, lines, absent) in [
        ("2.0", "bridge_insecure true", "bridge_tls_use_os_certs"),
        ("2.0", "bridge_protocol_version mqttv50", "bridge_session_expiry_interval"),
        ("2.0", "try_private false", "bridge_session_expiry_interval"),
        ("2.0", "global_max_client 9", "`global_max_clients`"),
        ("1.6", "try_private false", "mqttv50"),
        ("2.1", "peers true", "`peer`"),
    ] {
        let compose = compose(tag, &[".:/mosquitto/config"]);
        let conf = format!("{OPEN}connection up\naddress far:1883\ntopic t in 1\n{lines}\n");
        let files = [("compose.yml", &*compose), ("mosquitto.conf", &conf)];
        assert_says(&answer(&files, &["check", "--losses"]), &["\n    fix: "], &[absent]);
    }
}

#[test]
fn max_keepalive_refuses_clients_only_from_2_0_12() {
    for (tag, refuses) in [("1.6", false), ("2.0.11", false), ("2.0.12", true), ("2.1", true)] {
        let compose = compose(tag, &["./hub.conf:/mosquitto/config/mosquitto.conf"]);
        let hub = format!("{OPEN}max_keepalive 30\n");
        let edge = "connection up\naddress hub:1883\ntopic t out 1\n";
        let files = [("compose.yml", &*compose), ("hub.conf", &hub), ("edge.conf", edge)];
        let said = answer(&files, &["check"]);
        for words in ["over 30 s", "warning[refused]"] {
            assert_eq!(said.contains(words), refuses, "{tag}\n{said}");
        }
    }
}

/// A config file replaces that of the image, and the first `listener` line switches off `allow_anonymous`.
#[test]
fn advice_keeps_the_clients_that_a_default_lets_in() {
    let compose = compose("2.1", &["./data:/mosquitto/data"]) + "    ports: ['1883:1883']\n";
    let expected =
        ["a copy of its image's config file", "`listener 1883`, `allow_anonymous false`"];
    assert_says(&answer(&[("compose.yml", &compose)], &["check"]), &expected, &[]);
    let edge = "connection up\naddress hub:1883\ntopic t out 1\n";
    let said = answer(&[("hub.conf", "persistence true\n"), ("edge.conf", edge)], &["check"]);
    assert_says(&said, &["add `listener 1883` and `allow_anonymous true`"], &[]);
}

#[test]
fn line_numbers_are_those_of_the_file_on_the_disk() {
    let bridge = "connection up\naddress far:1883\n";
    for (lines, expected) in [
        ("cleansession true\ntopic t out 1", "`cleansession false` in ./mosquitto.conf:5"),
        ("topic t out 0", "`topic t out 1` in ./mosquitto.conf:5"),
        ("topic home/# out 0 home/ far/", "./mosquitto.conf:5 has the finding"),
    ] {
        let folder = folder(&[("mosquitto.conf", &format!("{OPEN}{bridge}{lines}\n"))]);
        let (said, _) = answer_in(folder.path(), &["check", "--diff"]);
        assert_says(&said, &["+persistence true", expected], &[]);
        let (said, _) = answer_in(folder.path(), &["check", "--fix"]);
        assert_says(&said, &[&expected.replace(":5", ":6")], &[]);
    }
    let main = format!("{OPEN}include_dir conf.d\n");
    for (rules, expected) in [
        ("topic t in 1\ntopic t out 1", "line 4 (`topic t out 1`)"),
        ("topic t in 1\ntopic t in 1", "repetition of line 3"),
    ] {
        let files = [("mosquitto.conf", &*main), ("conf.d/a.conf", &format!("{bridge}{rules}\n"))];
        assert_says(&answer(&files, &["check"]), &[expected], &[]);
    }
}

#[test]
fn no_rule_is_advised_for_the_state_of_a_bridge() {
    let bridge = "listener 1883\nconnection up\naddress hub\nnotification_topic shed/link\n";
    for (rule, is_forwarded) in [("topic data/# out 1", false), ("topic shed/# out 1", true)] {
        let files = [("edge.conf", &*format!("{bridge}{rule}\n"))];
        assert!(
            !answer(&files, &["check", "--topic", "shed/link"]).contains("add `topic shed/link")
        );
        assert_eq!(answer(&files, &["check"]).contains("[stale-state]"), is_forwarded);
    }
}

#[test]
fn a_stray_slash_gets_no_rule_for_a_service() {
    let bridge = "connection azure\naddress example.azure-devices.net:8883\nremote_clientid pump\n\
                  try_private false\nnotifications false\ntopic devices/pump/messages/events/# out 1\n";
    let said =
        answer(&[("bridge.conf", bridge)], &["check", "--topic", "/devices/pump/messages/events/"]);
    assert!(said.contains("correct the topic") && !said.contains("add `topic"), "{said}");
}

#[test]
fn a_file_is_copied_into_the_folder_of_an_installed_package() {
    for install in
        ["apk add --no-cache mosquitto", "apt-get update && apt-get install -y mosquitto"]
    {
        let dockerfile = format!(
            "FROM base\nRUN {install}\nCOPY mosquitto.conf /etc/mosquitto\n\
             CMD [\"mosquitto\", \"-c\", \"/etc/mosquitto/mosquitto.conf\"]\n"
        );
        let files = [
            ("Dockerfile", &*dockerfile),
            ("mosquitto.conf", "listener 1883\nallow_anonymous true\n"),
            ("compose.yml", "services:\n  hub:\n    build: .\n"),
        ];
        let said = answer(&files, &["check"]);
        assert!(said.contains("mosquitto.conf") && !said.contains("error["), "{said}");
    }
}

#[test]
fn the_fix_for_the_retain_flag_that_keeps_the_queue_comes_first() {
    let compose = "services:\n  broker:\n    image: eclipse-mosquitto:2.0.21\n    volumes:\n      \
                   - ./mosquitto.conf:/mosquitto/config/mosquitto.conf\n";
    let conf = "listener 1883\nconnection up\naddress 10.1.2.3\ntry_private false\ntopic a in 1\n";
    let said = answer(&[("compose.yaml", compose), ("mosquitto.conf", conf)], &["check"]);
    assert!(said.contains("fix: if the remote broker is mosquitto, remove `try_private"), "{said}");
}

/// The expected values are those of mosquitto 2.0.11, 2.0.21 and 2.1.2. They need port 1883, so no test starts them.
#[test]
fn a_default_value_above_a_listener_stops_only_mosquitto_2_1() {
    for (lines, starts_in_2_0) in [
        ("max_connections -1\nprotocol mqtt\nmax_qos 2\nrequire_certificate false", true),
        ("use_username_as_clientid false", true),
        ("protocol mqtt\nmax_connections 0", false),
        ("max_qos 1", false),
        ("socket_domain ipv4", false),
        ("per_listener_settings true\nallow_zero_length_clientid false", false),
    ] {
        let conf = ("m.conf", &*format!("{lines}\n{OPEN}"));
        for (tag, starts) in [("2.0.21", starts_in_2_0), ("2.1", false)] {
            let compose = compose(tag, &["./m.conf:/mosquitto/config/mosquitto.conf"]);
            let said = answer(&[conf, ("compose.yml", &compose)], &["check"]);
            assert_eq!(said.contains("[mistake]"), !starts, "{lines}\n{said}");
        }
        assert_eq!(answer(&[conf], &["check"]).contains("error["), !starts_in_2_0, "{lines}");
    }
}

#[test]
fn no_advice_closes_the_port_that_an_early_option_opens() {
    for lines in [
        "max_connections 100",
        "certfile /x/crt\nkeyfile /x/key",
        "per_listener_settings true\npassword_file /x/users",
    ] {
        let conf = format!("{lines}\nlistener 9001\nallow_anonymous true\n");
        assert_says(
            &answer(&[("m.conf", &conf)], &["check"]),
            &["add `listener 1883`"],
            &["fix: move it"],
        );
    }
}

fn answer_for_bridge(lines: &str, arguments: &[&str]) -> String {
    answer(&[("b.conf", &format!("connection up\naddress far\n{lines}\n"))], arguments)
}

#[test]
fn the_advice_for_one_direction_names_the_wide_rule() {
    for (rules, place) in [
        ("topic a in 1\ntopic b/set in 1\ntopic b/# out 1", "b.conf:5 overlaps line 4)"),
        ("topic # in 1\ntopic b out 1", "b.conf:3 overlaps line 4)"),
        ("topic a in 1\ntopic b both 1", "b.conf:4)"),
    ] {
        assert_says(&answer_for_bridge(rules, &["check"]), &[place], &[]);
    }
}

#[test]
fn a_loss_in_flight_has_a_cause_and_a_fix() {
    let said = answer_for_bridge("topic a out 0\nqueue_qos0_messages true", &["check"]);
    assert_says(&said, &["is not sent again", "`topic a out 1`"], &[]);
}

#[test]
fn a_fix_names_what_it_needs_of_an_unknown_broker() {
    for (lines, said) in [
        ("topic a out 1\nbridge_outgoing_retain false", "must accept retained messages"),
        ("topic a in 1\ntry_private false", "fix: if the remote broker is mosquitto, remove"),
    ] {
        assert_says(&answer_for_bridge(lines, &["check", "--losses"]), &[said], &[]);
    }
}

#[test]
fn a_client_id_that_fits_into_no_topic_is_no_crash() {
    for arguments in [&["check"][..], &["check", "--topic", "b"]] {
        for more in ["", "notifications false"] {
            let said = answer_for_bridge(
                &format!("remote_clientid a#1\ntopic a out 1\n{more}"),
                arguments,
            );
            assert_says(&said, &["Assumed"], &["panicked"]);
        }
    }
}

#[test]
fn a_broker_that_a_placeholder_hides_is_named_first() {
    let files =
        [("hub.conf", OPEN), ("edge.conf", "connection up\naddress ${HUB}\ntopic a out 1\n")];
    for arguments in [&["check"][..], &["check", "--topic", "a"]] {
        let said = answer(&files, arguments);
        assert!(said.starts_with("Left out: the whole file of edge.conf:2"), "{said}");
    }
}

#[test]
fn check_reports_a_standby_that_a_run_refuses() {
    let conf = |port, line| {
        format!("listener {port} 127.0.0.1\nallow_anonymous true\npersistence true\n{line}\n")
    };
    let scenario = "title = 'T'\n[[board]]\nname = 'a'\nconf = 'a.conf'\n[[board]]\nname = 'b'\nconf = 'b.conf'\n";
    for (line, is_refused) in [
        ("standby_of localhost:1883", false),
        ("standby_of localhost:1838", true),
        ("standby localhost:1883", true),
        ("", true),
    ] {
        let files = [
            ("a.conf", &*conf(1883, "standby localhost:1884")),
            ("b.conf", &conf(1884, line)),
            ("scenario.toml", scenario),
        ];
        for files in [&files[..], &files[..2]] {
            for command in ["sim", "check"] {
                let said = answer(files, &[command]);
                assert_eq!(
                    said.matches("do not fit together").count(),
                    usize::from(is_refused),
                    "{command}, {line}: {said}"
                );
            }
        }
    }
}

#[test]
fn a_plugin_makes_no_other_line_an_ignored_one() {
    for login in ["", "allow_anonymous false\n"] {
        let conf = format!("listener 1883 127.0.0.1\n{login}plugin /x/auth.so\n");
        let said = answer(&[("m.conf", &conf)], &["check"]);
        assert_says(&said, &["plugin"], &["ignores this option"]);
    }
}

/// Two brokers whose bridges have public addresses. The edge's address has another port than `hub`, as behind a router.
fn with_unknown_address(rule: &str, of_hub: &str, arguments: &[&str]) -> String {
    let edge =
        format!("{OPEN}persistence true\nconnection up\naddress one.example.org:8884\n{rule}\n");
    let hub = format!(
        "listener 1884\nallow_anonymous true\npersistence true\n{of_hub}\n\
         connection down\naddress two.example.org:1883\ntopic b out 1\n"
    );
    answer(&[("edge.conf", &edge), ("hub.conf", &hub)], arguments)
}

#[test]
fn qos_1_is_not_applied_where_an_unknown_address_may_be_a_broker_with_limits() {
    const CONDITION: &str = "if one.example.org:8884 is `hub`";
    const APPLIED: &str = "+topic a out 1";
    for limit in ["max_packet_size 1000", "max_queued_messages 5", "max_qos 0"] {
        let fixed = with_unknown_address("topic a out", limit, &["check", "--fix"]);
        assert_says(&fixed, &[CONDITION], &[APPLIED]);
        let arguments = ["check", "--fix", "--address=one.example.org:8884=simulated"];
        assert_says(
            &with_unknown_address("topic a out", limit, &arguments),
            &[APPLIED],
            &[CONDITION],
        );
    }
    assert_says(
        &with_unknown_address("topic a out", "", &["check", "--fix"]),
        &[APPLIED],
        &[CONDITION],
    );
}

/// The answer for an edge whose bridge leads to a hub.
pub fn of_edge_and_hub(of_bridge: &str, of_hub: &str, arguments: &[&str]) -> String {
    let edge = format!("{OPEN}persistence true\nconnection up\naddress hub:1884\n{of_bridge}\n");
    let hub = format!("listener 1884\nallow_anonymous true\npersistence true\n{of_hub}\n");
    answer(&[("edge.conf", &edge), ("hub.conf", &hub)], arguments)
}

#[test]
fn a_new_rule_or_direction_names_the_size_limit_that_can_block_its_bridge() {
    const HARM: &str = "but broker `hub` limits the size of messages";
    for (rule, advice) in
        [("topic a out 1", "`topic b out 1`"), ("topic b in 1", "`topic b both 1`")]
    {
        let ask = |of_hub| of_edge_and_hub(rule, of_hub, &["check", "--topic", "b"]);
        assert_says(&ask("max_packet_size 1000"), &[advice, HARM], &[]);
        assert_says(&ask(""), &[advice], &[HARM]);
    }
}

#[test]
fn qos_1_is_not_applied_to_a_bridge_that_its_own_size_limit_would_block() {
    const HARM: &str = "above `bridge_max_packet_size`";
    let fixed = |rule| {
        of_edge_and_hub(&format!("{rule}\nbridge_max_packet_size 200"), "", &["check", "--fix"])
    };
    assert_says(&fixed("topic a out"), &[HARM], &["+topic a out 1"]);
    assert_says(&fixed("topic a in"), &["+topic a in 1"], &[HARM]);
}

/// The answer for three brokers, of which the edge's bridge leads to the hub.
pub fn of_three(of_bridge: &str, of_hub: &str, of_far: &str, arguments: &[&str]) -> String {
    let broker = |port| format!("listener {port}\nallow_anonymous true\npersistence true");
    let edge = format!("{}\nconnection up\naddress hub:1884{of_bridge}\n", broker(1883));
    let hub = format!("{}\n{of_hub}\n", broker(1884));
    let far = format!("{}\n{of_far}\n", broker(1885));
    answer(&[("edge.conf", &edge), ("hub.conf", &hub), ("far.conf", &far)], arguments)
}

#[test]
fn qos_1_is_not_applied_where_it_can_block_a_later_bridge_or_a_second_address() {
    const RULE: &str = "\ntopic a/# out";
    const LIMIT: &str = "max_packet_size 200";
    const AT_FAR: Option<&str> = Some("but broker `far` limits the size");
    let on = |rule| format!("connection on\naddress far:1885\n{rule}");
    let pull = format!("{LIMIT}\nconnection pull\naddress hub:1884\ntopic a/b in 1");
    for (of_bridge, of_hub, of_far, harm) in [
        (RULE, on("topic a/+ out 1\nbridge_max_packet_size 200"), "", Some("block bridge `on`")),
        (RULE, on("topic # out 1"), LIMIT, AT_FAR),
        (RULE, String::new(), &pull, AT_FAR),
        (" far:1885\ntopic a/# out", String::new(), LIMIT, AT_FAR),
        (RULE, on("topic b out 1"), LIMIT, None),
        (RULE, on("topic a/# out 0"), LIMIT, None),
    ] {
        let said = of_three(of_bridge, &of_hub, of_far, &["check", "--fix"]);
        match harm {
            Some(harm) => assert_says(&said, &[harm], &["+topic a/# out 1"]),
            None => assert_says(&said, &["+topic a/# out 1"], &[]),
        }
    }
}

#[test]
fn a_higher_qos_is_not_applied_where_a_second_address_or_a_later_bridge_refuses_it() {
    const HARM: &str = "in line 6; but a message with that QoS would then disconnect bridge";
    const RULE: &str = "\ntopic a out\nnotifications false";
    let on = |to, lines| format!("connection on\naddress {to}\nnotifications false\n{lines}");
    let second = format!(" far:1885{RULE}");
    for (of_bridge, of_hub, of_far, is_harmful) in [
        (RULE, "max_qos 0".to_owned(), "", true),
        (&second, String::new(), "max_qos 0", true),
        (&second, String::new(), "max_qos 0\nlistener 1886", true),
        (&second.replace("1885", "1886"), String::new(), "listener 1886\nmax_qos 0", true),
        (RULE, on("far:1885", "topic a out 1"), "max_qos 0", true),
        (RULE, on("10.0.0.9:1999 far:1885", "topic a out 2"), "max_qos 0", true),
        (RULE, on("far:1885", "topic a out 0"), "max_qos 0", false),
        (RULE, on("far:1885", "topic a out 1"), "max_qos 1", false),
        (RULE, on("far:1885", "topic a out 1\nbridge_protocol_version mqttv50"), "max_qos 0", true),
    ] {
        let said = of_three(of_bridge, &of_hub, of_far, &["check", "--losses"]);
        assert_eq!(said.contains(HARM), is_harmful, "{said}");
        let said = of_three(of_bridge, &of_hub, of_far, &["check", "--fix"]);
        assert_eq!(said.contains("+topic a out 1"), !is_harmful, "{said}");
    }
}

#[test]
fn an_address_that_is_not_simulated_is_named_and_stops_the_fix() {
    const GAP: &str = "Not checked: ./edge.conf:5: the bridge is simulated only with `hub`";
    for second in [" far:1885", " backup.example.org:1999"] {
        let said = of_three(&format!("{second}\ntopic a out"), "", "", &["check", "--fix"]);
        assert_says(&said, &[GAP], &["+topic a out 1"]);
    }
    assert_says(
        &of_three("\ntopic a out", "", "", &["check", "--fix"]),
        &["+topic a out 1"],
        &[GAP],
    );

    let edge =
        format!("{OPEN}connection up\naddress one.example.org two.example.org\ntopic a out 1");
    let assumed =
        "`one.example.org:1883`, `two.example.org:1883`: this broker has default settings";
    assert_says(&answer(&[("edge.conf", &edge)], &["check"]), &[assumed], &[]);
}

#[test]
fn the_retain_flag_is_advised_with_the_later_bridge_that_it_disconnects() {
    const HARM: &str = "but a retained message would then disconnect bridge `on`";
    let on = "connection on\naddress far:1885\ntopic a out 1\nnotifications false";
    let down = format!("{on}\nconnection down\naddress edge:1883\ntopic a in 1\ntry_private false");
    for (of_bridge, of_hub) in
        [("\ntopic b out 1", &*down), ("\ntopic a out 1\nbridge_outgoing_retain false", on)]
    {
        let ask = |of_far| of_three(of_bridge, of_hub, of_far, &["check", "--losses"]);
        assert_says(&ask("retain_available false"), &[HARM], &[]);
        assert_says(&ask(""), &["[retain-flag]"], &[HARM]);
    }
}

#[test]
fn a_refusal_at_one_address_says_nothing_of_the_others() {
    let said = of_three(" far:1885\ntopic a out 1", "retain_available false", "", &["check"]);
    assert_says(&said, &["bridge up never connects to one of its addresses: hub refuses"], &[]);
    let said = of_three(" far:1885\ntopic a out 1", "protocol websockets", "", &["check"]);
    assert_says(&said, &["[unreachable]: bridge up never connects to one of its addresses"], &[]);
}

#[test]
fn a_bridge_to_a_broker_that_retains_nothing_forwards_other_messages() {
    const REFUSES: &str = "retain_available false";
    let out = "topic a out 1\nnotifications false";
    for (of_bridge, of_hub, verb) in [
        (out.to_owned(), REFUSES, Some("sends")),
        (format!("{out}\nbridge_outgoing_retain false"), REFUSES, None),
        (format!("{out}\nbridge_protocol_version mqttv50"), REFUSES, None),
        (format!("{out}\n{REFUSES}"), "", None),
        (format!("topic a in 1\ntry_private false\n{REFUSES}"), "", Some("receives")),
        ("topic a in 1\ntry_private false\nnotifications false".to_owned(), REFUSES, None),
    ] {
        let said = of_edge_and_hub(&of_bridge, of_hub, &["check", "--losses"]);
        assert_says(&said, &[], &["forwards nothing", "receives changes", "sends messages"]);
        match verb {
            Some(verb) => assert_says(&said, &[&format!("if bridge up {verb} a retained")], &[]),
            None => assert_says(&said, &[], &["[retain-flag]"]),
        }
    }
}

#[test]
fn the_advice_to_separate_the_ports_names_the_releases_that_then_queue_nothing() {
    let conf = "allow_anonymous false\nlistener 1883\nlistener 1884\nallow_anonymous true\n";
    let compose = "services:\n  hub:\n    image: eclipse-mosquitto\n    volumes:\n      \
                   - ./mosquitto.conf:/mosquitto/config/mosquitto.conf\n";
    let files = [("mosquitto.conf", conf), ("compose.yml", compose)];
    for files in [&files[..1], &files] {
        let price = "the first line (then mosquitto 2.0.12 to 2.0.22 queue no messages";
        assert_says(&answer(files, &["check"]), &[price], &[]);
    }
}

#[test]
fn the_advice_for_logins_fits_the_listeners() {
    let tls = "listener 8883\ncafile /ca\ncertfile /crt\nkeyfile /key\n";
    for (conf, said, not_said) in [
        (format!("{tls}require_certificate true"), "`use_identity_as_username true`", "everybody"),
        (tls.to_owned(), "lets everybody in", "use_identity"),
        (format!("per_listener_settings true\n{OPEN}"), "below each such", "each `listener`"),
    ] {
        assert_says(&answer(&[("a.conf", &conf)], &["check"]), &[said], &[not_said]);
    }
}

#[test]
fn mqtt_3_is_not_advised_where_the_hub_would_refuse_it() {
    let bridge = "bridge_protocol_version mqttv50\ntopic a in 1\ntopic b out 2";
    let expiry = "fix: add `bridge_session_expiry_interval 86400`";
    for limit in ["max_keepalive 30", "retain_available false", "max_qos 1"] {
        assert_says(&of_edge_and_hub(bridge, limit, &["check"]), &[expiry], &["mqttv311"]);
    }
}
