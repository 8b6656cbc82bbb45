//! Compose files are read as `docker compose config` reads them.

use crate::common::answer::{OPEN, answer, answer_in, assert_says, folder};

const MOUNT: &str = "volumes: ['./mosquitto.conf:/mosquitto/config/mosquitto.conf']";

fn service(lines: &str) -> String {
    format!("services:\n  mqtt:\n    image: eclipse-mosquitto:2\n    {MOUNT}\n{lines}")
}

#[test]
fn included_and_extended_files_get_the_variables_of_the_project() {
    let inner = service("    ports: ['${BIND:-127.0.0.1}:1883:1883']\n");
    for (name, outer) in [
        ("mqtt/any.yaml", "include: [mqtt/any.yaml]\n"),
        ("mqtt/compose.yaml", "include:\n  - path: mqtt/compose.yaml\n"),
        ("mqtt/compose.yaml", "include:\n  - path: [mqtt/compose.yaml, compose.yaml]\n"),
        (
            "mqtt/base.yaml",
            "services:\n  mqtt:\n    extends: {file: mqtt/base.yaml, service: mqtt}\n",
        ),
    ] {
        for (env, is_open) in [("BIND=0.0.0.0", true), ("", false)] {
            let files = [
                ("compose.yaml", outer),
                (".env", env),
                (name, &inner),
                ("mqtt/mosquitto.conf", OPEN),
            ];
            let said = answer(&files, &["check"]);
            assert_says(&said, &["/mosquitto/data/` to ./mqtt/mosquitto.conf"], &["error["]);
            assert_eq!(said.contains("[open-listener]"), is_open, "{outer}{env}\n{said}");
        }
    }
}

#[test]
fn a_command_without_a_config_file_opens_no_port() {
    let conf = "/mosquitto/config/mosquitto.conf";
    for (lines, reads_it) in [
        ("command: mosquitto -v".to_owned(), false),
        ("entrypoint: mosquitto".to_owned(), false),
        ("command: [/usr/sbin/mosquitto, -p, '1883']".to_owned(), false),
        (format!("command: mosquitto -v -c {conf}"), true),
        (format!("entrypoint: mosquitto\n    command: -c {conf}"), true),
        (format!("command: [-c, {conf}]\n    entrypoint: [mosquitto, -v]"), true),
    ] {
        let compose = service(&format!("    ports: ['1883:1883']\n    {lines}\n"));
        let said = answer(&[("compose.yaml", &compose), ("mosquitto.conf", OPEN)], &["check"]);
        assert_eq!(
            (said.contains("[open-listener]"), said.contains("reads no config file")),
            (reads_it, !reads_it),
            "{lines}\n{said}"
        );
    }
}

#[test]
fn a_container_has_the_ports_of_the_service_whose_network_it_shares() {
    let compose = service(
        "    network_mode: service:vpn\n  vpn:\n    image: alpine\n    ports: ['1883:1883']\n",
    );
    assert_says(
        &answer(&[("compose.yaml", &compose), ("mosquitto.conf", OPEN)], &["check"]),
        &["[open-listener]"],
        &[],
    );
}

#[test]
fn a_bridge_reaches_a_container_by_the_names_that_its_own_container_knows() {
    let hub = "  hub:\n    image: eclipse-mosquitto:2\n    ports: ['1885:1883']\n";
    for (lines, address, said) in [
        ("", "hub:1883", "hub gets"),
        ("    links: ['hub:centre']\n", "centre:1883", "hub gets"),
        ("    extra_hosts: ['box:host-gateway']\n", "box:1885", "hub gets"),
        ("    extra_hosts: {box: 172.17.0.1}\n", "box:1885", "hub gets"),
        ("    network_mode: host\n", "hub:1883", "cannot resolve the service name `hub`"),
    ] {
        let conf = format!("{OPEN}connection up\naddress {address}\ntopic a out 1\n");
        let files = [("compose.yaml", &*(service(lines) + hub)), ("mosquitto.conf", &conf)];
        assert_says(&answer(&files, &["check", "--topic", "a"]), &[said], &["is assumed to be"]);
    }
}

#[test]
fn variables_are_filled_into_a_config_but_no_secret_is() {
    let compose = "services:\n  mqtt:\n    image: eclipse-mosquitto:2\n    ports: ['1884:1884']\n    \
                   configs: [{source: c, target: /mosquitto/config/mosquitto.conf}]\nconfigs:\n  c:\n    content: |\n      \
                   listener ${PORT}\n      allow_anonymous ${OPEN:-false}\n      connection up\n      address far\n      \
                   remote_username u\n      remote_password ${SECRET}\n      topic a out 1\n";
    let folder =
        folder(&[("compose.yaml", compose), (".env", "PORT=1884\nOPEN=true\nSECRET=hidden\n")]);
    assert_says(&answer_in(folder.path(), &["check"]).0, &["port 1884 accepts"], &["error["]);
    let copies =
        twinboard_configuration::files::folder::Folder::read(folder.path()).expect("a project");
    assert!(copies.files.values().all(|text| !text.contains("hidden")));
}

#[test]
fn a_closing_bracket_may_stand_below_its_key() {
    for lines in [
        "    ports: [\n      '1883:1883'\n    ]\n",
        "    ports: ['1883:1883']\n    labels: {\n      a: b,\n    } # end\n",
    ] {
        let said =
            answer(&[("compose.yaml", &service(lines)), ("mosquitto.conf", OPEN)], &["check"]);
        assert_says(&said, &["/mosquitto/data/", "[open-listener]"], &["error["]);
    }
}

#[test]
fn an_env_file_that_cannot_be_read_is_the_only_finding_about_the_compose_file() {
    let compose = service("").replace("./mosquitto.conf", "./${DIR}/mosquitto.conf");
    let folder = folder(&[
        ("compose.yaml", &compose),
        ("hub/mosquitto.conf", "listener 1883 127.0.0.1\nallow_anonymous true\n"),
    ]);
    let utf_16: Vec<_> = "\u{feff}DIR=hub\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
    std::fs::write(folder.path().join(".env"), utf_16).expect("a file");
    assert_says(
        &answer_in(folder.path(), &["check"]).0,
        &[".env: error[mistake]", "UTF-16", "1 error in"],
        &[],
    );
}

#[test]
fn keys_and_variables_that_are_not_followed_are_named() {
    let compose = service("    volumes_from: [other]\n    ports: ['${PORT}:1883']\n");
    let said = answer(&[("compose.yaml", &compose), ("mosquitto.conf", OPEN)], &["check"]);
    assert_says(
        &said,
        &[
            "compose.yaml:5: the compose key `volumes_from`",
            "variable `PORT`",
            "simulated as mosquitto 2.1",
        ],
        &[],
    );
}

#[test]
fn a_container_that_cannot_stay_up_is_reported() {
    let conf = "/mosquitto/config/mosquitto.conf";
    for (lines, listener, problem) in [
        (format!("command: mosquitto -d -c {conf}"), "", Some("main process ends")),
        (format!("command: sh -c 'mosquitto -d -c {conf} && sleep 999'"), "", None),
        (format!("command: -c {conf}"), "", Some("names no program")),
        ("restart: always".to_owned(), "192.168.1.10", Some("itself has the address")),
        ("restart: always".to_owned(), "0.0.0.0", None),
        ("network_mode: host".to_owned(), "192.168.1.10", None),
        ("networks: {lan: {ipv4_address: 10.0.0.2}}".to_owned(), "10.0.0.2", None),
    ] {
        let compose = service(&format!("    {lines}\n"));
        let conf = format!("listener 1883 {listener}\nallow_anonymous true\n");
        let said = answer(&[("compose.yaml", &compose), ("mosquitto.conf", &conf)], &["check"]);
        let others = ["stops at once", "does not start"];
        assert_says(&said, problem.as_slice(), if problem.is_some() { &[] } else { &others });
    }
}

#[test]
fn a_dockerfile_is_read_with_its_continued_lines() {
    let compose = "services:\n  mqtt:\n    build: .\n    ports: ['1883:1883']\n";
    let copy = "COPY mosquitto.conf \\\n  /mosquitto/config/\n";
    let elsewhere = "COPY mosquitto.conf /etc/mosquitto/mosquitto.conf\n";
    for (first, more, reads_it) in [
        (copy, "", true),
        (
            copy,
            "CMD [\"mosquitto\", \\\n# why\n  \"-c\", \"/mosquitto/config/mosquitto.conf\"]\n",
            true,
        ),
        (copy, "HEALTHCHECK --interval=5s \\\r\n  CMD mosquitto_sub -t a -C 1\n", true),
        (elsewhere, "", false),
        (elsewhere, "CMD mosquitto -c /etc/mosquitto/mosquitto.conf\n", true),
    ] {
        let dockerfile = format!("FROM eclipse-mosquitto:2.0.18\n{first}{more}");
        let files =
            [("compose.yaml", compose), ("Dockerfile", &dockerfile), ("mosquitto.conf", OPEN)];
        let said = answer(&files, &["check"]);
        assert_says(&said, &["simulated as mosquitto 2.0"], &[]);
        assert_eq!(said.contains("refuses all clients"), !reads_it, "{dockerfile}{said}");
    }
    // The answer does not repeat the tag's patch version, but warns only of that version's bugs.
    let conf = format!("{OPEN}mount_point a/\n");
    for (version, has_bug) in [("2.0.11", true), ("2.0.12", false)] {
        let dockerfile = format!("FROM \\\n  eclipse-mosquitto:{version}\n{copy}");
        let files =
            [("compose.yaml", compose), ("Dockerfile", &dockerfile), ("mosquitto.conf", &conf)];
        let said = answer(&files, &["check"]);
        assert_eq!(said.contains("do not remove the `mount_point`"), has_bug, "{dockerfile}{said}");
    }
}

#[test]
fn no_broker_vanishes_behind_include_or_extends() {
    let hub = service("    ports: ['1883:1883']\n  base:\n    restart: always\n");
    let extends = "services:\n  app:\n    extends: {file: ../hub/compose.yaml, service: base}\n";
    let moved = "include:\n  - {path: ../parts/mqtt.yaml, project_directory: ../hub}\n";
    for (outer, name) in [(extends, "hub/compose.yaml"), (moved, "parts/mqtt.yaml")] {
        let files = [("app/compose.yaml", outer), (name, &hub), ("hub/mosquitto.conf", OPEN)];
        assert_says(
            &answer(&files, &["check"]),
            &["[open-listener]", "/mosquitto/data/"],
            &["error["],
        );
    }
    let files = [("compose.yaml", "include: ['oci://example.org/mqtt:1']\n"), ("a.conf", OPEN)];
    assert_says(
        &answer(&files, &["check"]),
        &["compose.yaml:1: warning[unsupported]"],
        &["error["],
    );
}
