//! What `check` says about brokers that run elsewhere: in containers, as services, and with parts
//! that it does not understand.

use crate::common::answer::{OPEN, answer, answer_in, assert_says, compose, folder};

const MOUNT: &str = "./mosquitto.conf:/mosquitto/config/mosquitto.conf";
/// Mosquitto does not start with its first line, and its bridge loops.
const WRONG: &str = "nonsense 1\nlistener 1883\nallow_anonymous true\n\
    connection up\naddress localhost:1883\ntopic t out 1\n";

#[test]
fn an_unknown_key_or_step_leaves_no_error_and_no_unconditional_claim() {
    for (key, step, is_known) in [
        ("restart: always", "", true),
        ("environment: [TZ=UTC]", "", true),
        ("x-note: a", "", true),
        ("build: .", "EXPOSE 1883", true),
        ("not_invented_yet: a", "", false),
        ("post_start: [{command: /a}]", "", false),
        ("network_mode: 'container:vpn'", "", false),
        ("build: .", "ONBUILD RUN /a", false),
    ] {
        let files = [
            ("compose.yml", &*format!("{}    {key}\n", compose("2", &[MOUNT]))),
            ("Dockerfile", &format!("FROM eclipse-mosquitto:2\n{step}\n")),
            ("mosquitto.conf", WRONG),
        ];
        let said = answer(&files, &["check", "--losses"]);
        assert_eq!(said.matches("error[").count(), if is_known { 2 } else { 0 }, "{key}\n{said}");
        assert_eq!(said.contains("Not checked"), !is_known, "{key}\n{said}");
        for claim in
            said.lines().filter(|line| line.contains("]: ") || line.contains("saves nothing"))
        {
            assert_eq!(claim.contains("what is not checked in"), !is_known, "{key}\n{claim}");
        }
    }
}

#[test]
fn a_config_in_a_volume_or_in_an_unknown_image_is_not_judged() {
    for (tag, volume, named) in [
        ("2.0.21", "settings:/mosquitto/config", "volume"),
        ("2", "all:/mosquitto", "volume"),
        ("2", "/srv/not-here:/mosquitto/config", "volume"),
        ("2", "~/not-here:/mosquitto/config", "volume"),
        ("2", "${BASE}/not-here:/mosquitto/config", "volume"),
        ("${TAG}", "data:/mosquitto/data", "version"),
        ("nightly", "data:/mosquitto/data", "version"),
        ("2@sha256:12ab", "data:/mosquitto/data", "version"),
    ] {
        let said = answer(&[("compose.yml", &compose(tag, &[volume]))], &["check"]);
        assert_says(&said, &["Not checked", named, "no mistake found"], &["saves nothing"]);
    }
}

#[test]
fn a_claim_about_the_logins_names_what_may_change_them() {
    let hash = "RUN mosquitto_passwd -U /mosquitto/config/users";
    let start = "CMD mosquitto -c /mosquitto/config/mosquitto.conf";
    for (image, step, users, expected) in [
        ("eclipse-mosquitto:2", "", "u:plain", ["error[mistake]", "2.1 does not start"]),
        ("eclipse-mosquitto:2.0", "", "u:plain", ["warning[misleading]", "cannot connect"]),
        ("eclipse-mosquitto:2", hash, "u:plain", ["note[mistake]", "if the commands in"]),
        ("eclipse-mosquitto:2", hash, "", ["note[refuses-all]", "if the commands in"]),
        ("alpine:3.12", start, "", ["warning[refuses-all]", "if the image has mosquitto 1"]),
    ] {
        let files = [
            (
                "Dockerfile",
                &*format!("FROM {image}\nCOPY mosquitto.conf users /mosquitto/config/\n{step}\n"),
            ),
            ("mosquitto.conf", "listener 1883\npassword_file /mosquitto/config/users\n"),
            ("users", users),
        ];
        assert_says(&answer(&files, &["check"]), &expected, &[]);
    }
}

#[test]
fn the_file_of_another_broker_is_not_checked() {
    for file in [
        ("gateway.conf", "listener 1885 INADDR_ANY mqtts\n  ipv6 true\n"),
        (
            "moquette.conf",
            "port 1885\nwebsocket_port 8080\nimmediate_buffer_flush true\nallow_anonymous true\n",
        ),
        ("fast.conf", "allow_anonymous true\nlisten {\n  port 1885\n}\n"),
        ("own.conf", "listener 1885\nthread_count 2\nstorage_dir /a\nqueue_depth 3\n"),
    ] {
        let said = answer(&[("mosquitto.conf", OPEN), file], &["check"]);
        assert_says(&said, &[&format!("Not checked: ./{}", file.0)], &["error["]);
    }
}

#[test]
fn the_client_id_of_a_bridge_has_the_host_name_of_its_container() {
    for (keys, line, is_same, changes) in [
        (["", ""], "", false, true),
        (["container_name: a", "container_name: b"], "", false, true),
        (["hostname: a", "hostname: b"], "", false, false),
        (["hostname: a", "hostname: a"], "", true, false),
        (["network_mode: host"; 2], "", true, false),
        (["", ""], "remote_clientid edge", true, false),
        (["", ""], "cleansession true", false, false),
    ] {
        let service = |name, key| {
            format!(
                "  {name}:\n    image: eclipse-mosquitto:2\n    volumes: ['{MOUNT}']\n    {key}\n"
            )
        };
        let compose =
            format!("services:\n{}{}", service("east", keys[0]), service("west", keys[1]));
        let conf =
            format!("{OPEN}connection up\naddress far.example.net:1999\ntopic t in 1\n{line}\n");
        let said =
            answer(&[("compose.yml", &compose), ("mosquitto.conf", &conf)], &["check", "--losses"]);
        assert_eq!(said.contains("[same-client-id]"), is_same, "{keys:?}\n{said}");
        assert_eq!(said.contains("with each new container"), changes, "{keys:?}\n{said}");
        assert_says(&said, &[], &["add `remote_clientid"]);
    }
}

#[test]
fn a_relative_path_of_a_certificate_is_a_warning_only_for_a_deployed_broker() {
    let in_folder = compose("2", &[".:/mosquitto/config"]) + "    working_dir: /mosquitto/config\n";
    for (line, path, docker, expected) in [
        ("", "ca.pem", ("x", ""), Some("note")),
        ("pid_file /run/mosquitto.pid", "ca.pem", ("x", ""), Some("warning")),
        ("persistence_location /var/lib/mosquitto", "./ca.pem", ("x", ""), Some("warning")),
        ("pid_file /run/mosquitto.pid", "/etc/mosquitto/ca.pem", ("x", ""), None),
        ("", "ca.pem", ("compose.yml", &compose("2", &[".:/mosquitto/config"])), Some("warning")),
        (
            "",
            "ca.pem",
            ("Dockerfile", "FROM eclipse-mosquitto:2\nCOPY . /mosquitto/config/"),
            Some("warning"),
        ),
        ("", "ca.pem", ("compose.yml", &in_folder), None),
    ] {
        let conf = format!(
            "{OPEN}{line}\nconnection up\naddress far.example.net:8883\nbridge_cafile {path}\ntopic t out 1\n"
        );
        let files = [("mosquitto.conf", &*conf), ("ca.pem", "-----BEGIN CERTIFICATE-----"), docker];
        let said = answer(&files, &["check"]);
        let finding = said.lines().find_map(|line| line.strip_prefix("./mosquitto.conf:6: "));
        assert_eq!(finding.and_then(|finding| finding.split('[').next()), expected, "{said}");
        assert_eq!(said.contains("relative path"), expected.is_some(), "{said}");
    }
}

#[test]
fn the_secrets_that_a_clone_lacks_are_one_warning_after_the_others() {
    let conf = format!(
        "{OPEN}password_file /srv/m/users\nlistener 8883\ncertfile /srv/m/crt\nkeyfile /srv/m/key\n\
         connection up\naddress far.example.net:8883\nbridge_cafile /srv/m/ca\ntopic t out 1 \"\" far\n"
    );
    let folder = folder(&[("mosquitto.conf", &conf)]);
    let (said, status) = answer_in(folder.path(), &["check"]);
    let warnings: Vec<_> = said.lines().filter(|line| line.contains(": warning[")).collect();
    let [_glued, _open, absent] = warnings[..] else { panic!("{said}") };
    assert_says(absent, &["mosquitto.conf:3: ", "m/users`", "m/crt`", "m/key`", "m/ca`"], &[]);
    let (json, json_status) = answer_in(folder.path(), &["check", "--format", "json"]);
    assert_eq!(
        (json.matches("` cannot be read").count(), status, json_status),
        (4, Some(1), Some(1))
    );
}
