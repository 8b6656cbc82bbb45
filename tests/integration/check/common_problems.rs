//! Problems that people have with their conf files, and what `check` and `sim` answer.

use crate::common::answer::{OPEN, answer, assert_says, compose};

/// What a command prints for one broker with a bridge, whose lines begin in line 4.
fn of_bridge(lines: &str, arguments: &[&str]) -> String {
    answer(&[("a.conf", &format!("{OPEN}connection up\n{lines}\n"))], arguments)
}

#[test]
fn a_volume_with_the_name_of_a_folder_is_not_that_folder() {
    for (volume, file, is_meant) in [
        ("config:/mosquitto/config/", "config/mosquitto.conf", true),
        ("mosquitto.conf:/mosquitto/config/mosquitto.conf:ro", "mosquitto.conf", true),
        ("./config:/mosquitto/config", "config/mosquitto.conf", false),
        ("filled_by_hand:/mosquitto/config", "config/mosquitto.conf", false),
    ] {
        let said = answer(&[("compose.yml", &compose("2.0", &[volume])), (file, OPEN)], &["check"]);
        assert_eq!(said.contains("is a named Docker volume"), is_meant, "{volume}:\n{said}");
    }
}

#[test]
fn a_cure_has_only_lines_that_the_broker_knows() {
    let conf = format!(
        "{OPEN}connection up\naddress far\nbridge_protocol_version mqttv50\ntopic a in 1\ncleansession true\n"
    );
    let losses = |tag| {
        let compose = compose(tag, &["./a.conf:/mosquitto/config/mosquitto.conf"]);
        answer(&[("compose.yml", &compose), ("a.conf", &conf)], &["check", "--losses"])
    };
    assert_says(
        &losses("2.0.17"),
        &["write `bridge_protocol_version mqttv311` in line 5, and write `cleansession false`"],
        &["86400"],
    );
    assert_says(
        &losses("2.1"),
        &["86400` below line 3, and write `cleansession false`", "; this needs mosquitto 2.1"],
        &[],
    );
}

#[test]
fn a_bridge_that_only_doubles_another_one_is_removed_as_a_whole() {
    let conf = |to, rules| format!("{OPEN}connection to_{to}\naddress {to}\n{rules}");
    let (a, b) = (
        conf("b", "topic a/# in 0\ntopic b/# out 0\n"),
        conf("a", "topic b/# in 0\ntopic a/# out 0\n"),
    );
    let files = [("a.conf", a.as_str()), ("b.conf", b.as_str())];
    let said = answer(&files, &["check"]);
    assert_eq!(said.matches("[two-ways]").count(), 1, "{said}");
    assert_says(&said, &["remove the bridge that begins in line 3\n"], &["remove line"]);
    assert_says(&answer(&files, &["check", "--topic", "a/x"]), &["So a gets `a/x` 2 times"], &[]);
}

#[test]
fn all_commands_know_the_limits_of_a_service() {
    let azure = "address hub.azure-devices.net:8883\nbridge_capath /etc/ssl/certs\nremote_username u\n\
                 remote_clientid pi\ntry_private false\nnotifications false\ntopic home/# out 1\ntopic jobs in 1";
    let topic = |name| of_bridge(azure, &["check", "--topic", name]);
    assert_says(
        &topic("home/lamp"),
        &["the service accepts no message on `home/lamp`"],
        &["gets `"],
    );
    assert_says(&topic("jobs"), &["refuses its subscription"], &["gets `"]);
    assert_says(
        &of_bridge(azure, &["sim"]),
        &["cause", "dropped a message on home/x from pi"],
        &[],
    );
    let rabbit = "address rabbitmq\ntry_private false\ntopic home/# both 2";
    assert_says(
        &of_bridge(rabbit, &["check", "--topic", "home/lamp"]),
        &["gets `home/lamp` with QoS 1"],
        &["can stop"],
    );
    assert_says(
        &of_bridge(rabbit, &["check", "--losses"]),
        &["[echo]"],
        &["[burst]", "remove `try_private false`"],
    );
    assert_says(&of_bridge(rabbit, &["sim"]), &["as an echo"], &["conduct"]);
    let three = format!("{rabbit}\ntopic b out 2\ntopic c out 2");
    assert_says(
        &of_bridge(&three, &["check"]),
        &["it lowers the QoS", "(3 times: also in lines 7 and 8)"],
        &[],
    );
}

#[test]
fn a_topic_that_goes_nowhere_gets_its_reason() {
    for (rule, topic, reason) in [
        ("topic a/# out 1", "/a/b", "the topic begins with a slash"),
        ("topic /a/# out 1", "a/b", "there is a rule for `/a/#`"),
        ("topic a/b out 1", "A/b", "there is a rule for `a/b`"),
        ("topic a/1/# in 1", "a/2/b", "If you have removed a rule that matched"),
        ("topic a out 1", "$SYS/broker/x", "only the broker itself publishes"),
        ("topic a out 1", "$share/g/a", "belongs only in a subscription"),
        ("topic # out 1", "$aws/a", "do not match a first level that begins with `$`"),
        ("topic a out 1\nmax_packet_size 2048", "b", "more than 2048 bytes ends its connection"),
        ("topic a out 1\nmessage_size_limit 9", "b", "a payload of more than 9 bytes is dropped"),
    ] {
        let said = of_bridge(&format!("address far\n{rule}"), &["check", "--topic", topic]);
        assert_says(&said, &[reason], &["gets `"]);
    }
    let clean =
        of_bridge("address far\ncleansession true\ntopic a in 1", &["check", "--topic", "b"]);
    assert_says(&clean, &["no `in` rule matches `b`"], &["earlier"]);
    let exact = of_bridge("address far\ntopic aws/a out 1", &["check", "--topic", "$aws/a"]);
    assert_says(&exact, &["no `out` rule matches `$aws/a`"], &["first level"]);
}

#[test]
fn losses_and_lines_get_the_cure_that_fits() {
    for (lines, cure) in [
        (
            "address one two\ntopic a out 1",
            "add `round_robin true` below line 3; then the bridge stays",
        ),
        (
            "address far\ncleansession true\ntopic a out 0",
            "`cleansession false` in line 5, and write `topic a out 1` in line 6;",
        ),
        (
            "address far\ntopic a out 1\npersistence true\nautosave_on_changes true",
            "after 1800 changes, not after 1800 seconds",
        ),
        ("address one:1883, two:1883\ntopic a out 1", "separate several addresses with spaces"),
        ("address far\ntopic # both \"\" \"\"", "write the QoS, 0, 1 or 2, before the prefixes"),
    ] {
        assert_says(&of_bridge(lines, &["check", "--losses"]), &[cure], &[]);
    }
    let bridge = format!("{OPEN}connection up\naddress b\ntopic a out 0\n");
    let files =
        [("a.conf", bridge.as_str()), ("b.conf", &format!("{OPEN}retain_available false\n"))];
    assert_says(
        &answer(&files, &["check"]),
        &["add `bridge_outgoing_retain false` below line 3 (verified by simulation)"],
        &[],
    );
}

#[test]
fn a_cure_is_not_taken_back_by_a_note_on_losses() {
    let bridge =
        format!("{OPEN}connection up\naddress b\ntopic a out 0\nbridge_outgoing_retain false\n");
    let files =
        [("a.conf", bridge.as_str()), ("b.conf", &format!("{OPEN}retain_available false\n"))];
    assert_says(&answer(&files, &["check", "--losses"]), &["[open-listener]"], &["[retain-flag]"]);
}

#[test]
fn a_fault_of_the_version_in_the_compose_file_is_a_warning() {
    let per_listener = format!("per_listener_settings true\n{OPEN}");
    let bridge = format!("{OPEN}persistence true\nconnection up\naddress far\n");
    let local = format!("{bridge}topic a out 1\ncleansession true\nlocal_cleansession false\n");
    let stalls = format!("{bridge}topic a out 2\n");
    for (conf, faulty, sound) in [
        (
            &per_listener,
            &["2.0.12", "2.0.15-openssl", "2.0.22"][..],
            &["2.0.11", "2.0.23", "2.0", "2.0-openssl", "2", "2.1"][..],
        ),
        (&local, &["2.0.11", "2.0.14"], &["2.0.16", "2.0"]),
        (&stalls, &["2.0.11"], &["latest"]),
    ] {
        let said = |tag, arguments| {
            let compose = compose(tag, &["./a.conf:/mosquitto/config/mosquitto.conf"]);
            let conf = format!("{conf}persistence_location /mosquitto/data/\n");
            answer(&[("compose.yml", &compose), ("a.conf", &conf)], arguments)
        };
        for tag in faulty {
            assert_says(&said(tag, &["check"]), &["warning[old-mosquitto]"], &[]);
        }
        for tag in sound {
            assert_says(&said(tag, &["check", "--losses"]), &[], &["[old-mosquitto]"]);
        }
        let unknown = |arguments| answer(&[("a.conf", conf)], arguments);
        assert_says(&unknown(&["check"]), &[], &["[old-mosquitto]"]);
        assert_says(&unknown(&["check", "--losses"]), &["note[old-mosquitto]"], &[]);
    }
}

/// What `check` says about a conf file beside a certificate and a key.
fn with_tls(conf: &str) -> String {
    let conf = conf.replace("TLS", "cafile c.crt\ncertfile c.crt\nkeyfile c.key");
    answer(
        &[("a.conf", &conf), ("c.crt", "CERTIFICATE-----"), ("c.key", "PRIVATE KEY-----")],
        &["check"],
    )
}

#[test]
fn a_listener_that_no_certificate_can_enter_is_not_called_open() {
    for lines in [
        "use_identity_as_username true",
        "require_certificate false\nuse_identity_as_username true",
        "use_subject_as_username true",
    ] {
        let said = with_tls(&format!("listener 8883\nallow_anonymous true\nTLS\n{lines}\n"));
        let last = format!("a.conf:{}: warning[misleading]: no client", 5 + lines.lines().count());
        assert_says(&said, &[&last, "8883 TLS", "refuses all"], &["[open-listener]"]);
    }
    let taken_back = "use_identity_as_username true\nuse_identity_as_username false";
    let said = with_tls(&format!("listener 8883\nallow_anonymous true\nTLS\n{taken_back}\n"));
    assert_says(&said, &["[open-listener]"], &["no client"]);
}

#[test]
fn a_certificate_below_a_bridge_still_belongs_to_the_port() {
    let said =
        with_tls("connection a\naddress b\ntopic a\ncertfile c.crt\nkeyfile c.key\nport 8883\n");
    assert_says(&said, &["8883 TLS", "not to this bridge"], &["error["]);
}

#[test]
fn lines_for_tls_in_a_wrong_place_get_one_finding() {
    for (conf, expected) in [
        (
            "listener 8883\nlistener 8083\nTLS",
            Some("a.conf:1: warning[misleading]: this is the usual port for TLS"),
        ),
        ("listener 1883\nTLS\nlistener 8883", Some("apply only to port 1883")),
        ("listener 1883\nlistener 8883\nTLS", None),
        ("certfile c.crt\nkeyfile c.key\nport 8883\nlistener 8083\nTLS", None),
        ("psk_hint a\nport 8883\nlistener 8083\nTLS", None),
        ("listener 8883\nenable_proxy_protocol 2\nlistener 8083\nTLS", None),
        ("listener 8883\npsk_hint a\nlistener 8083\nTLS", None),
        ("cafile c.crt\nlistener 1", Some("error[mistake]: this option is before the `listener`")),
        (
            "connection a\naddress b\ntopic a\ntls_version tlsv1.2",
            Some("write `bridge_tls_version`"),
        ),
        ("connection a\naddress b\ntopic a\ncafile c.crt", Some("write `bridge_cafile`")),
    ] {
        let said = with_tls(&format!("{conf}\n"));
        let is_about_place =
            |line: &&str| line.contains("belongs to") || line.contains("port for TLS");
        assert_eq!(
            said.lines().filter(is_about_place).count(),
            usize::from(expected.is_some()),
            "{said}"
        );
        assert_says(&said, expected.as_slice(), &[]);
    }
}

#[test]
fn a_rule_of_an_access_list_that_does_not_hold_as_it_seems() {
    let (for_all, reserved) =
        ("applies to every client, and not only to `ann`", "only the broker itself");
    for (rules, expected) in [
        ("user ann\npattern readwrite #", Some(for_all)),
        ("user ann\ntopic read a\npattern write b", Some(for_all)),
        ("user ann\ntopic read a\n\npattern read b", None),
        ("user ann\npattern write %u/#", None),
        ("topic write $SYS/broker/disconnect/+", Some(reserved)),
        ("topic readwrite $SYS/broker/load/#", None),
        ("topic write $SYS/#", None),
        ("pattern write $SYS/broker/connection/%c/state", None),
    ] {
        let said =
            answer(&[("a.conf", &format!("{OPEN}acl_file acl\n")), ("acl", rules)], &["check"]);
        assert_eq!(said.contains("[misleading]"), expected.is_some(), "{said}");
        assert_says(&said, expected.as_slice(), &[]);
    }
}

#[test]
fn a_bridge_ends_with_its_file() {
    let files = [
        ("mosquitto.conf", "include_dir conf.d\n"),
        ("conf.d/1.conf", "connection up\naddress far\n"),
        ("conf.d/2.conf", "topic # both 0\n"),
    ];
    assert_says(
        &answer(&files, &["check"]),
        &["does not continue in another file", "1.conf:1"],
        &["NAME"],
    );
}

#[test]
fn check_and_sim_agree_on_a_store_that_a_container_cannot_write() {
    let said = |folder, command| {
        let compose = compose("2", &["./config:/mosquitto/config", "/unnamed"]);
        let conf = format!("{OPEN}persistence true\npersistence_location {folder}\n");
        answer(&[("compose.yml", &compose), ("config/mosquitto.conf", &conf)], &[command])
    };
    for folder in ["/data", "C:/mosquitto/"] {
        assert_says(&said(folder, "check"), &["saves nothing", "mount a volume there"], &[]);
        assert_says(&said(folder, "sim"), &["saves nothing", "50 of 50 lost"], &[]);
    }
    for folder in ["/mosquitto/data", "/mosquitto/", "/mosquitto/config", "/unnamed/"] {
        assert_says(&said(folder, "sim"), &["PASSED"], &["saves nothing"]);
    }
}

#[cfg(not(windows))]
#[test]
fn a_path_with_a_drive_letter_is_not_called_missing() {
    let conf = format!("{OPEN}persistence true\npersistence_location C:\\mosquitto\\\n");
    assert_says(&answer(&[("a.conf", &conf)], &["check"]), &["in 1 file"], &["saves nothing"]);
}

#[test]
fn a_bridge_to_its_own_broker_is_not_removed_but_gets_the_advice_on_its_address() {
    let edge = format!("{OPEN}connection up\naddress localhost:1883\ntopic a/# out 1\n");
    let compose = compose("2.1", &["./edge.conf:/mosquitto/config/mosquitto.conf"]);
    for (files, advice) in [
        (&[("edge.conf", &*edge)][..], "correct its `address`"),
        (&[("edge.conf", &edge), ("compose.yml", &compose)], "the name of the other service"),
    ] {
        assert_says(&answer(files, &["check"]), &["error[loop]", advice], &["remove "]);
        assert_says(&answer(files, &["check", "--diff"]), &[], &["-connection", "-topic"]);
    }
}

#[test]
fn a_wrong_port_of_a_broker_in_the_folder_is_named() {
    let check = |port: u16| {
        let edge = format!("{OPEN}connection up\naddress hub:{port}\ntopic a/# out 1\n");
        answer(&[("edge.conf", &edge), ("hub.conf", OPEN)], &["check"])
    };
    assert_says(&check(1833), &["`hub` does not listen on port 1833", "use its port 1883"], &[]);
    assert_says(&check(1883), &[], &["does not listen"]);
}

#[test]
fn advice_names_only_what_is_missing() {
    let check = |conf: &str| answer(&[("a.conf", conf), ("crt", "")], &["check"]);
    assert_says(&check("listener 8883\ncertfile crt\n"), &["use TLS, add `keyfile FILE`;"], &[]);
    assert_says(&check(&format!("port 99999\n{OPEN}")), &["99999"], &["is before the `listener`"]);
    let edge = format!("{OPEN}connection up\naddress hub:1883\ntopic a/# out 1\n");
    let hub = format!("{OPEN}acl_file acl\n");
    let files = [("edge.conf", &*edge), ("hub.conf", &hub), ("acl", "topic b/#\n")];
    assert_says(&answer(&files, &["check"]), &["write `a/#`"], &["`a/#` with QoS"]);
}

#[test]
fn the_table_says_that_it_ignores_a_bridge_that_never_connects() {
    let check = |hub: &str| {
        let edge = format!("{OPEN}connection up\naddress hub:1883\ntopic a/# out 1\n");
        answer(&[("edge.conf", &edge), ("hub.conf", hub)], &["check", "--losses"])
    };
    assert_says(
        &check("listener 1883 127.0.0.1\nallow_anonymous true\n"),
        &["The table assumes"],
        &[],
    );
    assert_says(&check(OPEN), &[], &["The table assumes"]);
}
