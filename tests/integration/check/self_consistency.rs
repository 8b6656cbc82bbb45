//! One answer agrees with itself, and with the broker that it names.

use crate::common::answer::{OPEN, answer, assert_says, compose};

const LOCAL: &str = "listener 1883 127.0.0.1\nallow_anonymous true\n";
const SAVES: &str = "persistence true\nautosave_on_changes true\nautosave_interval 1\n";

/// The cells of the first row of the table of losses with this beginning.
fn row(said: &str, start: &str) -> String {
    let row = said.lines().find_map(|line| line.trim_start().strip_prefix(start));
    row.unwrap_or_else(|| panic!("{start}:\n{said}"))
        .split_whitespace()
        .collect::<Vec<_>>()
        .join(" ")
}

fn in_container(tag: &str, conf: &str, arguments: &[&str]) -> String {
    let compose = compose(tag, &["./config:/mosquitto/config", "./data:/mosquitto/data"]);
    let users = "u:$6$AAAAAAAAAAAAAAAA$".to_owned() + &"A".repeat(86) + "==\n";
    answer(
        &[("compose.yaml", &compose), ("config/mosquitto.conf", conf), ("config/users", &users)],
        arguments,
    )
}

#[test]
fn one_line_gets_one_advice() {
    let hub = "listener 1884 127.0.0.1\nallow_anonymous true\n";
    for rules in [
        "topic t in",
        "topic t out",
        "topic t both",
        "topic t out\ncleansession true",
        "topic t both 0\ntry_private false",
        "topic t out 0 t/ x/\ntopic # out 2",
        "topic t/# out 0 t/ x/",
    ] {
        let edge = format!("{LOCAL}connection up\naddress 127.0.0.1:1884\n{rules}\n");
        let said = answer(&[("edge.conf", &edge), ("hub.conf", hub)], &["check", "--losses"]);
        let written =
            said.split("write `topic ").skip(1).filter_map(|rest| rest.split_once("` in "));
        let of_line_5 = written
            .filter(|(_, place)| place.starts_with("line 5") || place.starts_with("./edge.conf:5"));
        let mut advice: Vec<_> = of_line_5.map(|(rule, _)| rule).collect();
        advice.extend(said.contains("remove line 5").then_some("nothing"));
        advice.dedup();
        assert_eq!(advice.len(), 1, "{said}");
    }
}

#[test]
fn the_table_and_the_advice_obey_the_limits_of_a_service() {
    let of = |lines: &str, arguments: &[&str]| {
        let login = "remote_username u\nremote_password p\ntry_private false\nnotifications false";
        answer(
            &[("a.conf", &format!("{LOCAL}{SAVES}connection up\n{lines}\n{login}\n"))],
            arguments,
        )
    };
    for qos in ["", " 0", " 1"] {
        let said = of(
            &format!("address things\ntopic v3/app/devices/+/up in{qos}"),
            &["check", "--losses"],
        );
        assert!(row(&said, "bridge `up` is cut").ends_with("50 of 50 lost lost"), "{said}");
        assert_says(
            &said,
            &["the service sends all messages with QoS 0"],
            &["verified by simulation"],
        );
    }
    // Azure IoT Hub retains nothing, and RabbitMQ sends retained messages only to a subscription without a wildcard.
    let azure = "address x.azure-devices.net:8883\nremote_clientid d\nbridge_tls_use_os_certs true";
    for (lines, cells) in [
        (format!("{azure}\ntopic devices/d/messages/events/# out 1"), "- kept duplicated"),
        ("address rabbitmq\ntopic a/# in 2".to_owned(), "- kept duplicated"),
        ("address rabbitmq\ntopic a in 2".to_owned(), "kept kept duplicated"),
    ] {
        assert_eq!(
            row(&of(&lines, &["check", "--losses"]), "bridge `up` is cut"),
            cells,
            "{lines}"
        );
    }
    for (address, rule, better) in [
        (azure, "topic s/# out 2", "topic s/# out 1 \"\" devices/d/messages/events/"),
        (azure, "topic cmd/# in 1", "topic # in 1 cmd/ devices/d/messages/devicebound/"),
        ("address thingsboard", "topic s/+ out 1", "topic \"\" out 1 s/x v1/devices/me/telemetry"),
        (
            "address a.thethings.network",
            "topic down out 0",
            "topic \"\" out 0 down v3/APP@TENANT/devices/DEVICE/down/push",
        ),
    ] {
        assert_says(&of(&format!("{address}\n{rule}"), &["check"]), &[&format!("`{better}`")], &[]);
        assert_says(&of(&format!("{address}\n{better}"), &["check"]), &[], &["[service]"]);
    }
}

#[test]
fn a_container_gets_the_answer_of_its_version() {
    let no_slash = "listener 1883\nallow_anonymous true\npersistence true\npersistence_location /mosquitto/data\n";
    let mounted = format!("{OPEN}mount_point tenant/\n");
    let early = |port| {
        format!(
            "per_listener_settings true\npassword_file /mosquitto/config/users\nlistener {port}\n"
        )
    };
    let own_sys =
        format!("{OPEN}connection up\naddress far\ntopic broker/uptime in 0 $SYS/ $SYS/\n");
    for (tag, conf, said, not_said) in [
        ("1.6", no_slash, "`/mosquitto/datamosquitto.db`", "nothing found"),
        ("1.6", no_slash, "gets a new container", "mosquitto 2.1"),
        ("2.0", no_slash, "has mosquitto 2.0", "datamosquitto"),
        ("2.0.11", &mounted, "do not remove the `mount_point`", "mosquitto 2.1:"),
        ("2.0.12", &mounted, "simulated as mosquitto 2.0.21", "do not remove"),
        ("2.0.11", &early(1884), "opens another listener for it", "does not start"),
        ("2.0.11", &early(1883), "mosquitto 2.0 does not start", "refuses-all"),
        ("2.1", &early(1884), "mosquitto 2.1 does not start", "opens another listener"),
        (
            "2.0.11",
            "per_listener_settings true\nallow_anonymous true\nport 1884\n",
            "no password",
            "[mistake]",
        ),
        (
            "1.6",
            "listener 1883\npassword_file /mosquitto/config/users\n",
            "(password)",
            "no password",
        ),
        ("1.6", &own_sys, "mosquitto 1 drops them", "mixed"),
        ("2.1", &own_sys, "`topic broker/uptime in 0 remote/ $SYS/`", "drops them"),
        (
            "2.1",
            &format!("{OPEN}wait_for_subscribers true\n"),
            "does not know `wait_for_subscribers`",
            "Twinboard's broker:",
        ),
    ] {
        assert_says(&in_container(tag, conf, &["check"]), &[said], &[not_said]);
    }
}

#[test]
fn the_table_agrees_with_the_findings_about_a_store() {
    let saves = |port, more| {
        format!("listener {port} 127.0.0.1\nallow_anonymous true\npersistence true\n{more}")
    };
    let said = answer(&[("a.conf", &saves(1883, "persistence_location data/\n"))], &["check"]);
    assert_says(&said, &["so mosquitto saves nothing", "loses everything while"], &[]);
    let said = answer(&[("a.conf", &saves(1883, "")), ("b.conf", &saves(1884, ""))], &["check"]);
    assert_says(&said, &["Assumed: each has a folder or a machine of its own"], &[]);

    let conf = format!("{OPEN}persistence true\npersistence_location /mosquitto/data\n");
    let volumes = ["./a.conf:/mosquitto/config/mosquitto.conf", "./data:/mosquitto/data"];
    let said = answer(&[("compose.yml", &compose("1.6", &volumes)), ("a.conf", &conf)], &["check"]);
    assert_eq!(said.matches("write `persistence_location /mosquitto/data/`").count(), 2, "{said}");
    assert_says(&said, &[], &["mount a volume"]);
}

#[test]
fn a_persistence_plugin_counts_as_persistence() {
    let conf = format!("{OPEN}plugin /usr/lib/mosquitto_persist_sqlite.so\n");
    for place in
        ["persistence_location /mosquitto/data/", "plugin_opt_db_file /mosquitto/data/m.db"]
    {
        for command in ["check", "sim"] {
            let said = in_container("2.1", &format!("{conf}{place}\n"), &[command]);
            assert_says(&said, &["loses what the plugin"], &["broker `hub` restarts"]);
            assert_says(
                &said,
                &[],
                &["add `persistence true`", "autosave", "plugin (not supported)"],
            );
        }
    }
    let said = in_container("2.1", &conf, &["check"]);
    assert_eq!(row(&said, "broker `hub` restarts"), "lost 50 of 50 lost -");
    assert_says(&said, &["this plugin is not active"], &["add `persistence true`"]);
}

#[test]
fn a_file_for_twinboards_broker_gets_no_note_about_mosquitto() {
    for lines in [
        "cluster_node a\ncluster_secret 0123456789abcdef",
        "standby 127.0.0.1:1884",
        "listener 8080 127.0.0.1\nprotocol text",
        "connection p\naddress far\npeer true\ntopic # in 2",
    ] {
        let conf = format!("{LOCAL}persistence true\n{lines}\naccept_protocol_versions 4,5\n");
        let said = answer(&[("a.conf", &conf)], &["check", "--losses"]);
        assert_says(&said, &["simulated as Twinboard's broker"], &["mosquitto"]);
    }
}

#[test]
fn a_topic_is_followed_through_a_cluster_and_between_peers() {
    let node = |name: &str, port: u16, secret: char| {
        let secret = secret.to_string().repeat(16);
        let text = format!(
            "listener {port} 127.0.0.1\npassword_file users\ncluster_node {name}\ncluster_secret {secret}\n"
        );
        (format!("{name}.conf"), text)
    };
    let nodes = [
        node("a", 1883, 's'),
        node("b", 1884, 's'),
        node("c", 1885, 'x'),
        ("users".to_owned(), String::new()),
    ];
    let said = answer(
        &nodes.each_ref().map(|(name, text)| (&**name, &**text)),
        &["check", "--topic", "t"],
    );
    assert_says(
        &said,
        &["at a with QoS 2:\n  b gets `t`", "at b with QoS 2:\n  a gets `t`"],
        &["c gets"],
    );

    let peer = |port, to: &[u16]| {
        let bridges = to.iter().map(|to| {
            format!("connection to{to}\naddress 127.0.0.1:{to}\npeer true\ntopic a/# in 2\n")
        });
        format!("listener {port} 127.0.0.1\nallow_anonymous true\n{}", bridges.collect::<String>())
    };
    let chain =
        [("a.conf", peer(1, &[2])), ("b.conf", peer(2, &[1, 3])), ("c.conf", peer(3, &[2]))];
    let about = |topic| {
        answer(&chain.each_ref().map(|(name, text)| (*name, &**text)), &["check", "--topic", topic])
    };
    assert_says(
        &about("a/x"),
        &[
            "does not pass on to a peer what it has received from another",
            "fix: add a bridge with `peer true` from c to a",
        ],
        &["no `out` rule"],
    );
    assert_says(&about("b/x"), &["fix: add `topic b/x in 2` below ./b.conf:6"], &["no `out` rule"]);
}

#[test]
fn the_missing_rule_is_offered_unless_it_makes_a_loop() {
    let about = |rules: &str, of_hub: &str| {
        let edge = format!("{LOCAL}connection up\naddress 127.0.0.1:1884\n{rules}\n");
        let hub = format!("listener 1884 127.0.0.1\nallow_anonymous true\n{of_hub}\n");
        answer(&[("edge.conf", &edge), ("hub.conf", &hub)], &["check", "--topic", "R/x"])
    };
    assert_says(
        &about("topic N/# in 0\ntopic R/# in 0", ""),
        &["write `topic R/# both 1` in ./edge.conf:6", "can overwrite a newer one"],
        &[],
    );
    assert_says(&about("topic N/# in 0", ""), &["add `topic R/x out 1` below ./edge.conf:5"], &[]);
    let back = "connection down\naddress 127.0.0.1:1883\ntopic R/# out 1";
    assert_says(&about("topic N/# out 1", back), &["would make a loop"], &["`topic R/x out 1`"]);
}

#[test]
fn the_last_line_of_a_run_does_not_hide_the_table_of_losses() {
    let last = |conf: &str| {
        answer(&[("a.conf", conf)], &["sim"]).lines().last().expect("a line").to_owned()
    };
    assert_says(
        &last(LOCAL),
        &["PASSED", "has no failure, and messages are lost in 1 simulated failure"],
        &[],
    );
    assert_says(&last(&format!("{LOCAL}{SAVES}")), &["PASSED"], &["lost"]);
}

#[test]
fn a_finding_names_the_line_that_the_user_must_change() {
    let program =
        "title = 'T'\n[[board]]\nname = 'b'\nconf = 'b.conf'\n[[board.program]]\nname = 'p'\n";
    for (rest, line, help) in [
        ("knid = 'client'", 7, "`kind`?"),
        ("kind = 'command'\ncomand = ['a']", 8, "`command`?"),
        ("kind = 'command'", 5, "each word"),
        (
            "kind = 'sensors'\n[[board.program.sensors]]\nname = 'a'\n# unti = 1\nunti = 'C'",
            11,
            "`unit`?",
        ),
        ("kind = 'client'\n[[step]]\nwiat = 1", 9, "`wait`?"),
        ("kind = 'client'\n[[step]]\n[step.message]\nprogram = 'p'\ntopci = 'a'", 11, "`topic`?"),
    ] {
        let said = answer(
            &[("scenario.toml", &format!("{program}{rest}\n")), ("b.conf", LOCAL)],
            &["check"],
        );
        assert_says(&said, &[&format!("scenario.toml:{line}: error"), help, "1 error in"], &[]);
    }
    let certificate = ("a.crt", "-----BEGIN CERTIFICATE-----\n");
    for login in ["", "allow_anonymous true"] {
        let hub = format!("listener 8883\ncafile a.crt\ncertfile a.crt\n{login}\n");
        let edge =
            format!("{LOCAL}connection up\naddress hub:8883\nbridge_cafile a.crt\ntopic a out 1\n");
        let said = answer(&[("hub.conf", &hub), ("edge.conf", &edge), certificate], &["check"]);
        assert_says(
            &said,
            &["hub.conf:3: error", "hub.conf:1,3", "\n1 error"],
            &["refuses", "never connects"],
        );
    }
    let edge = format!(
        "{LOCAL}connection up\naddress far\nbridge_cafile a.crt\nbridge_certfile a.crt\ntopic a out 1\n"
    );
    assert_says(
        &answer(&[("a.conf", &edge), certificate], &["check"]),
        &["a.conf:6: warning"],
        &[],
    );
    let included =
        [("conf.d/up.conf", "allow_anonymous true\nconnection up\naddress far\ntopic a out 1\n")];
    assert_says(
        &answer(&included, &["check", "--losses"]),
        &["up.conf:2: note[memory-only]"],
        &["conf.d:"],
    );
}

#[test]
fn an_engine_refuses_only_lines_that_the_user_has_written() {
    let main = format!("{LOCAL}include_dir conf.d\n");
    let files = [("mosquitto.conf", &*main), ("conf.d/more.conf", "\nretain_available false\n")];
    let said = answer(&files, &["run", "--engine", "rumqttd", "--show-conf", "mosquitto"]);
    assert_says(
        &said,
        &["more.conf:2: rumqttd does not support `retain_available`"],
        &["like_mosquitto"],
    );
}

#[test]
fn a_simulated_broker_refuses_a_packet_over_its_limit() {
    for (bytes, arrives) in [(900, true), (1100, false)] {
        let scenario = format!(
            "title = 'T'\n[[board]]\nname = 'b'\nconf = 'b.conf'\n\
             program = [{{ name = 'camera', kind = 'client' }}, {{ name = 'screen', kind = 'client', topics = ['a'] }}]\n\
             [[step]]\nwait = 1\n[[step]]\nmessage = {{ program = 'camera', topic = 'a', payload = '{}' }}\n\
             [[step]]\nwait = 1\n[[expect]]\nreceived = {{ program = 'screen', topic = 'a' }}\n",
            "x".repeat(bytes)
        );
        let said = answer(
            &[("scenario.toml", &scenario), ("b.conf", &format!("{LOCAL}max_packet_size 1000\n"))],
            &["sim"],
        );
        assert_eq!(said.contains("PASSED"), arrives, "{said}");
    }
}
