//! `check` states no guess as a fact: where an address leads, what a build does, and which services run together.

use crate::common::answer::{OPEN, answer, answer_in, assert_says, compose, folder, shown};

const LOCAL: &str = "listener 1883 127.0.0.1\nallow_anonymous true\n";
const CONF: &str = "/mosquitto/config/mosquitto.conf";

fn bridge(name: &str, host: &str) -> String {
    format!("connection {name}\naddress {host}:1883\ntopic t out 1\n")
}

#[test]
fn two_hosts_are_one_broker_only_if_their_names_or_the_user_say_so() {
    for (first, second, is_one) in [
        ("hub", "backup.invalid", false),
        ("hub", "10.0.0.1", false),
        ("10.0.0.1", "10.0.0.2", false),
        ("hub.east.invalid", "hub.west.invalid", false),
        ("hub", "hub.backup.invalid", false),
        ("hub", "hub.local", true),
    ] {
        let edge = format!("{LOCAL}{}{}", bridge("a", first), bridge("b", second));
        let files = [("hub.conf", OPEN), ("edge.conf", &edge)];
        let said = answer(&files, &["check"]);
        assert_eq!(said.contains("[two-ways]"), is_one, "{said}");
        let [first, second] = [first, second].map(|host| format!("{host}:1883=hub"));
        assert_eq!(said.contains(&second), !is_one, "{said}");
        let told = answer(&files, &["check", "--address", &first, "--address", &second]);
        assert_says(&told, &["[two-ways]: a message"], &[]);
    }
}

#[test]
fn a_guessed_address_is_the_condition_of_only_those_findings_that_rest_on_it() {
    let back = bridge("back", "edge");
    for (of_hub, of_edge, said) in [
        (&*back, "", "warning[loop]: if 10.0.0.1:1883 is `hub`, a message"),
        ("retain_available false", "", "warning[refused]: if 10.0.0.1:1883 is `hub`, bridge"),
        ("max_queued_messages 5", "topic u in 1", ", if 10.0.0.1:1883 is `hub`\n"),
        ("", "topic u out 1 a b", "warning[glued-prefix]: the prefix"),
    ] {
        let edge = format!("{OPEN}{}{of_edge}\n", bridge("up", "10.0.0.1"));
        let files = [("hub.conf", &*format!("{OPEN}{of_hub}\n")), ("edge.conf", &edge)];
        assert_says(&answer(&files, &["check"]), &[said], &["error["]);
        assert_says(
            &answer(&files, &["check", "--address", "10.0.0.1:1883=hub"]),
            &[],
            &["is `hub`"],
        );
    }
}

#[test]
fn the_cloud_behind_a_hub_is_not_guessed_to_be_its_edge() {
    for (host, bound_to, is_guessed) in [
        ("mqtt.example.com", "", false),
        ("203.0.113.7", "", false),
        ("10.0.0.9", "10.0.0.1", false),
        ("10.0.0.9", "0.0.0.0", true),
        ("pi.lan", "", true),
        ("edge.example.com", "", true),
    ] {
        let edge =
            format!("listener 1883 {bound_to}\nallow_anonymous true\n{}", bridge("up", "hub"));
        let hub = format!("{OPEN}{}", bridge("cloud", host));
        let said = answer(&[("edge.conf", &edge), ("hub.conf", &hub)], &["check"]);
        assert_eq!(
            ["[loop]", "warning[loop]: if "].map(|words| said.contains(words)),
            [is_guessed; 2],
            "{said}"
        );
    }
}

/// The answer for a service whose Dockerfile copies a wrong config file, unless `CONF` is `good.txt`.
fn of_build(service: &str, flags: &str) -> String {
    let dockerfile =
        format!("FROM eclipse-mosquitto\nARG CONF=bad.txt\nCOPY {flags} $CONF {CONF}\n");
    let files = [
        ("compose.yml", &*format!("services:\n  hub:\n    {service}\n")),
        ("Dockerfile", &dockerfile),
        (".env", "CONF=good.txt\n"),
        ("good.txt", OPEN),
        ("bad.txt", &format!("{OPEN}nonsense 1\n")),
    ];
    answer(&files, &["check"])
}

#[test]
fn the_arguments_of_a_build_choose_the_config_file() {
    for args in
        ["{CONF: good.txt}", "[CONF=good.txt]", "[CONF]", "{CONF: }", "['CONF=${X:-good.txt}']"]
    {
        let said = of_build(&format!("build: {{context: ., args: {args}}}"), "");
        assert_says(&said, &["good.txt"], &["nonsense", "Not checked"]);
    }
    assert_says(&of_build("build: {context: ., args: [OTHER=1]}", "--chmod=644"), &["error["], &[]);
}

#[test]
fn what_is_not_understood_inside_a_known_key_or_step_is_unknown() {
    for (service, flags) in [
        ("build: {context: ., args: {CONF: $OF_THE_SHELL}}", ""),
        ("build: {context: ., additional_contexts: [a=b]}", ""),
        ("build: {context: ., dockerfile_inline: FROM alpine}", ""),
        ("build: .\n    volumes: [{source: a, target: /a, volume: {subpath: b}}]", ""),
        ("build: .\n    volumes: [{type: image, source: a, target: /a}]", ""),
        (&format!("build: .\n    command: mosquitto -c {CONF} -p 1884"), ""),
        ("build: .", "--exclude=*.txt"),
    ] {
        assert_says(&of_build(service, flags), &["nonsense", "Not checked"], &["error["]);
    }
}

#[test]
fn services_run_together_only_with_a_common_profile_or_without_one() {
    let conf = format!(
        "{OPEN}persistence true\npersistence_location /mosquitto/data/\n{}remote_clientid id\n",
        bridge("up", "far.invalid")
    );
    for (profiles, are_together) in [("live", false), ("live, trial", true), ("", true)] {
        let service = |name, profiles| {
            format!(
                "  {name}:\n    image: eclipse-mosquitto\n    profiles: [{profiles}]\n    \
                 volumes: ['./a.conf:{CONF}', './data:/mosquitto/data']\n"
            )
        };
        let compose = format!("services:\n{}{}", service("a", "trial"), service("b", profiles));
        let folder = folder(&[("compose.yml", &compose), ("a.conf", &conf)]);
        let (said, status) = answer_in(folder.path(), &["check"]);
        let facts = ["in the same file", "error[same-client-id]"].map(|words| said.contains(words));
        assert_eq!((facts, status), ([are_together; 2], Some(are_together.into())), "{said}");
    }
}

#[test]
fn a_file_that_was_read_outside_the_folder_is_an_assumption() {
    let machine = folder(&[("empty/README", ""), ("parts/a.conf", LOCAL), ("rights", "topic #\n")]);
    let outside = |name| shown(&machine.path().join(name));
    for (lines, name) in [
        ("include_dir PATH", "empty"),
        ("include_dir PATH", "parts"),
        ("listener 1883\ninclude_dir PATH", "empty"),
        ("listener 1883\nallow_anonymous true\nacl_file PATH", "rights"),
    ] {
        let conf = lines.replace("PATH", &outside(name));
        let said = answer(&[("mosquitto.conf", &conf)], &["check"]);
        let assumed = format!("`{}` as this computer has", outside(name));
        assert_says(&said, &[&assumed], &["add `listener 1883`", "warning[refuses-all]"]);
    }
    let mount = format!("{}:{CONF}", outside("parts/a.conf"));
    let said = answer(&[("compose.yml", &compose("2.0.21", &[&mount]))], &["check"]);
    assert_says(&said, &[&format!("`{}` as this computer has", outside("parts/a.conf"))], &[]);

    let own = [("mosquitto.conf", "include_dir /etc/mosquitto/conf.d\n"), ("conf.d/README", "")];
    assert_says(&answer(&own, &["check"]), &["add `listener 1883`"], &["as this computer has"]);
}

#[test]
fn a_file_that_was_read_outside_a_scenario_is_an_assumption() {
    for (line, outside) in [
        ("include_dir ../parts", Some("parts")),
        ("acl_file ../rights", Some("rights")),
        ("acl_file ../lab/rights", None),
        ("acl_file ../absent", None),
    ] {
        let machine = folder(&[
            ("lab/scenario.toml", "title = \"A\"\n[[board]]\nname = \"a\"\nconf = \"a.conf\"\n"),
            ("lab/a.conf", &format!("{LOCAL}{line}\n")),
            ("lab/rights", "topic #\n"),
            ("parts/b.conf", "max_queued_messages 5000\n"),
            ("rights", "topic #\n"),
        ]);
        let (said, _) = answer_in(&machine.path().join("lab"), &["check"]);
        match outside {
            Some(name) => assert_says(&said, &[&format!("/{name}` as this computer has")], &[]),
            None => assert_says(&said, &[], &["as this computer has"]),
        }
    }
}

#[test]
fn a_word_that_resembles_an_option_does_not_make_a_broker_of_another_programs_file() {
    for (path, text, is_broker) in [
        ("etc/dnsmasq.d/local.conf", "bind-interfaces", false),
        ("local.conf", "bind-interfaces", false),
        ("etc/apache2/ports.conf", "Listen 80", false),
        ("etc/ssh/sshd_config.d/port.conf", "Port 2222", false),
        ("etc/redis/local.conf", "port 6379", false),
        ("etc/openvpn/server.conf", "port 1194\nuser nobody\nproto udp", false),
        ("redis.conf", "port 6379", false),
        ("sentinel.conf", "port 26379", false),
        ("openvpn.conf", "port 1194\nuser nobody\nproto udp", false),
        ("httpd.conf", "Listen 80\nUser www", false),
        ("sshd.conf", "Port 22\nProtocol 2", false),
        ("squid.conf", "http_port 3128", false),
        ("mpd.conf", "port \"6600\"\nuser \"mpd\"", false),
        ("edge.conf", "port 11883", true),
        ("edge.conf", "port 5000\npersistence true", true),
        ("broker.conf", "port 5000", true),
        ("edge.conf", "listner 1884", true),
        ("edge.conf", "port 1884", true),
        ("brokers/edge.conf", "port 1884", true),
        ("shed/edge.conf", "port 1884\npersistence true", true),
    ] {
        let said = answer(&[("etc/mosquitto/mosquitto.conf", LOCAL), (path, text)], &["check"]);
        assert_eq!(!said.contains(&format!("{path} (of another program)")), is_broker, "{said}");
    }
}

/// The expected values are the addresses on which Debian's mosquitto 2.0.11 and 2.1.2 listen.
#[test]
fn a_listener_on_the_loopback_interface_is_not_open_to_the_network() {
    for (lines, is_open, at_start) in [
        ("listener 9001 lo\nprotocol websockets", false, Some("(mosquitto 2.0 starts)")),
        ("listener 9001 lo", false, Some("error[mistake]")),
        ("listener 9001\nbind_interface lo", false, None),
        ("listener 9001\nbind_interface lo\nlistener 9002\nbind_interface lo", false, None),
        ("listener 9001 ip6-localhost", false, None),
        ("listener 9001\nbind_interface eth0", true, None),
        ("listener 9002\nbind_interface lo\nlistener 9001", true, None),
        // Mosquitto 2.0 ignores the option for a WebSocket listener.
        ("listener 9001\nbind_interface lo\nprotocol websockets", true, None),
    ] {
        let said = answer(&[("mosquitto.conf", &format!("{LOCAL}{lines}\n"))], &["check"]);
        assert_eq!(said.contains("[open-listener]: port 9001"), is_open, "{lines}\n{said}");
        assert_eq!(said.contains("does not start"), at_start.is_some(), "{lines}\n{said}");
        assert_says(&said, at_start.as_slice(), &[]);
    }
}

/// Without that line, Debian's mosquitto 2.0.11 listens on all addresses.
#[test]
fn a_websocket_listener_is_closed_with_its_socket_domain() {
    for address in ["", "lo"] {
        let conf = format!("{LOCAL}listener 9001 {address}\nprotocol websockets\n");
        assert_says(&answer(&[("a.conf", &conf)], &["check"]), &["`socket_domain ipv4`"], &[]);
    }
}

/// Debian's mosquitto 2.0.11 listens on all addresses in the doubtful cases, and its 2.0.21 does not.
#[test]
fn a_websocket_listener_is_called_local_only_if_each_build_keeps_its_address() {
    const DOUBT: &str = "open this WebSocket port on all addresses";
    const WEBSOCKET: &str = "listener 9001 127.0.0.1\nprotocol websockets\n";
    for (lines, is_doubtful) in [
        (WEBSOCKET, true),
        (&format!("{WEBSOCKET}socket_domain ipv6"), true),
        (&format!("{WEBSOCKET}listener 9002 127.0.0.1\nsocket_domain ipv4"), true),
        (&format!("{WEBSOCKET}socket_domain ipv4"), false),
        ("listener 9001 ::1\nprotocol websockets", false),
        ("listener 9001 127.0.0.1", false),
    ] {
        let said = answer(&[("a.conf", &format!("{LOCAL}{lines}\n"))], &["check"]);
        let doubts = [DOUBT, "at least this machine on port 9001"].map(|text| said.contains(text));
        assert_eq!(doubts, [is_doubtful; 2], "{lines}\n{said}");
    }
    for (tag, is_doubtful) in [("2.0.12", true), ("2.0.13", false), ("2.1-alpine", false)] {
        let compose = compose(tag, &[&format!("./a.conf:{CONF}")]) + "    ports: ['9001:9001']\n";
        let conf = format!("{OPEN}{WEBSOCKET}");
        let said = answer(&[("compose.yml", &compose), ("a.conf", &conf)], &["check"]);
        let doubts = [DOUBT, " unknown ", "ignores that address"].map(|text| said.contains(text));
        assert_eq!(doubts, [is_doubtful; 3], "{tag}\n{said}");
    }
}

/// The ranges are those of RFC 6598, RFC 4193 and RFC 5737.
#[test]
fn two_brokers_that_may_bridge_to_each_other_get_a_loop_or_the_option_that_shows_it() {
    for (of_shed, of_house, is_private) in [
        ("100.70.1.1", "100.70.1.2", true),
        ("[fd7a:115c::1]", "[fd7a:115c::2]", true),
        ("pi.tail1.ts.net", "nas.tail1.ts.net", true),
        ("203.0.113.1", "203.0.113.2", false),
        ("a.example.org", "b.example.org", false),
    ] {
        let [shed, house] = [of_house, of_shed].map(|host| OPEN.to_owned() + &bridge("b", host));
        let said = answer(&[("shed.conf", &shed), ("house.conf", &house)], &["check"]);
        assert_eq!(said.contains("warning[loop]: if "), is_private, "{said}");
        assert_eq!(said.contains(":1883=house`"), !is_private, "{said}");
    }
}
