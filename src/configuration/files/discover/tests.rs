//! Tests the search for brokers with folders as people have them, with compose files, examples and
//! unrelated files: which brokers are found, where their bridges lead, and who can reach them.
//!
//! Each test gives [`project`] a folder as pairs of a path and a text.

use super::*;
use crate::conf::Engine;
use crate::files::folder::Folder;

const OPEN: &str = "listener 1883\nallow_anonymous true\n";

fn files(files: &[(&str, &str)]) -> BTreeMap<String, String> {
    files.iter().map(|(path, text)| ((*path).to_owned(), (*text).to_owned())).collect()
}

/// Searches these files, and checks that the result is the same on the disk and in memory.
fn project(given: &[(&str, &str)]) -> Project {
    let root = tempfile::tempdir().expect("a folder");
    Folder::of("", files(given)).save_as(root.path()).expect("the files");
    let on_disk = Project::read(&[root.path()], &Choices::default(), "host").expect("a project");
    let in_memory =
        Project::search(&[(Tree::in_memory(&files(given)), None)], &Choices::default(), "host")
            .expect("a project");
    assert_eq!(on_disk.summary(), in_memory.summary());
    in_memory
}

/// A config file with an open listener, and a bridge to this address.
fn bridge(address: &str) -> String {
    format!("{OPEN}connection up\naddress {address}\ntopic # out 1\n")
}

/// The line of a compose file for a mosquitto container with these further keys.
fn service(name: &str, keys: &str) -> String {
    format!("  {name}: {{ image: eclipse-mosquitto, {keys} }}\n")
}

#[test]
fn only_the_files_of_brokers_are_taken() {
    let found = project(&[
        (
            "edge/mosquitto/config/mosquitto.conf",
            "listener 1\nacl_file /mosquitto/config/a.conf\ninclude_dir /x/more\n",
        ),
        ("edge/mosquitto/config/a.conf", "user ann\n"),
        ("edge/mosquitto/config/more/b.conf", "listener 2\n"),
        ("pi/conf.d/bridge.conf", "connection a\naddress x\ntopic #\n"),
        ("node.toml", "[[cluster]]\nsecret = 'x'\n"),
        ("Cargo.toml", "[package]\n"),
        ("rights.conf", "user ann\ntopic #\n"),
        ("web/nginx.conf", "user www;\nhttp {\n}\n"),
        ("mosquitto.conf.example", OPEN),
        ("roles/mosquitto.conf", "listener {{ port }}\n"),
        ("node_modules/a/mosquitto.conf", OPEN),
    ]);
    assert_eq!(
        found.brokers.iter().map(|broker| &broker.name).collect::<Vec<_>>(),
        ["edge", "node", "pi"]
    );
    assert!(found.brokers[2].conf.settings.persistence, "as in Debian's package");
    let left_out = [
        "mosquitto.conf.example (an example)",
        "rights.conf (an ACL)",
        "web/nginx.conf (of another program)",
    ];
    assert_eq!(found.left_out, left_out);
    assert_eq!(found.placeholders, ["roles/mosquitto.conf:1"]);
}

/// Each case has the file that is taken by default, another file with its text, and the number of
/// brokers.
#[test]
fn variants_are_one_broker_unless_a_bridge_tells_them_apart() {
    for (usual, other, text, brokers) in [
        ("mosquitto.conf", "mosquitto2.conf", OPEN.to_owned(), 1),
        ("mosquitto.conf", "mosquitto.prod.conf", bridge("cloud.example.org"), 1),
        ("dev/mosquitto.conf", "prod/mosquitto.conf", "listener 8883".to_owned(), 1),
        ("mosquitto.conf", "mosquitto2.conf", bridge("10.0.0.1"), 2),
        ("dev/mosquitto.conf", "prod/mosquitto.conf", bridge("dev"), 2),
        ("east.conf", "west.conf", OPEN.to_owned(), 2),
    ] {
        let given = [(usual, OPEN), (other, &text)];
        let found = project(&given);
        assert_eq!(
            (found.brokers.len(), &*found.brokers[0].relative()),
            (brokers, usual),
            "{other}: {text}"
        );
        let choices = Choices { variants: vec![other.to_owned()], ..Choices::default() };
        let chosen = Project::search(&[(Tree::in_memory(&files(&given)), None)], &choices, "host")
            .expect("a project");
        assert_eq!(chosen.brokers[brokers - 1].relative(), other);
    }
}

#[test]
fn compose_files_name_brokers_files_and_ports() {
    let compose = "x-all: &all\n  image: eclipse-mosquitto:${TAG:-2}\nservices:\n  north:\n    <<: *all\n    command: sh -c 'mosquitto -c /c/1.conf'\n    volumes: ['.:/c:ro']\n  south:\n    <<: *all\n    container_name: Hub\n    volumes:\n      - { type: bind, source: '${FILE}', target: /mosquitto/config/mosquitto.conf }\n      - ./secrets:/auth\n";
    let given = [
        ("compose.yaml", compose),
        ("compose.override.yaml", "services:\n  south:\n    ports: ['127.0.0.1:${PORT}:1883']\n"),
        (".env", "export FILE=\"./2.conf\"\r\nPORT=41234 # secret\r\n"),
        ("1.conf", &bridge("HUB host.docker.internal:41234 localhost:7")),
        ("2.conf", "listener 1883\npassword_file /auth/users\n"),
        ("secrets/users", ""),
    ];
    let found = project(&given);
    let [north, south] = &found.brokers[..] else { panic!("{:?}", found.summary()) };
    assert_eq!(
        (&*north.name, &*south.name, south.old_name.as_deref(), south.mistakes.len()),
        ("north", "south", Some("2"), 0)
    );
    assert_eq!(
        // The first two addresses lead to `south` (index 1), and the third to no known broker.
        north.addresses().map(|address| north.lead(address).broker()).collect::<Vec<_>>(),
        [Some((1, 1883)), Some((1, 1883)), None]
    );
    assert_eq!(
        // The port; whether localhost, containers and the network reach it; the login; and the
        // lines that decide this.
        north.conf.reach()[0].cells(),
        ["1883", "no", "yes", "no", "no password", "1.conf:1,2"]
    );
    assert_eq!(
        south.conf.reach()[0].cells(),
        [
            "1883 (127.0.0.1:${PORT}:1883)",
            "yes",
            "yes",
            "no",
            "refuses all",
            "2.conf:1,2; compose.override.yaml:3"
        ]
    );
    // Earlier releases called `south` after its file, `2`. That name must still select it.
    let folder = Folder::from_files("site", &files(&given), &[]).expect("a scenario");
    assert!(folder.without_secrets().files.values().all(|text| !text.contains("41234")));
    let opened = folder
        .open_with("host", &["2=mosquitto".parse().expect("an engine")])
        .expect("its old name works");
    assert_eq!(opened.scenario.boards[1].engine, Engine::Mosquitto);
}

#[test]
fn each_image_has_its_own_conf_file() {
    for (tag, is_open) in [("1.6", true), ("2.0.21", false), ("2.1-alpine", true), ("latest", true)]
    {
        let compose = format!(
            "services:\n{}",
            service("a", "ports: ['1883:1883']").replace("mosquitto", &format!("mosquitto:{tag}"))
        );
        assert_eq!(
            project(&[("docker-compose.yml", &compose)]).brokers[0].conf.reach()[0].from_network,
            is_open,
            "{tag}"
        );
    }
}

#[test]
fn yaml_without_an_end_is_refused() {
    // The "billion laughs": each level of aliases doubles the size.
    let laughs: String =
        (1..40).map(|level| format!("a{level}: &a{level} [*a{0}, *a{0}]\n", level - 1)).collect();
    for text in [format!("a0: &a0 x\n{laughs}"), "a: &a [*a]".to_owned(), "- ".repeat(10_000)] {
        let found = project(&[("compose.yml", &text)]);
        assert!(found.mistakes[0].message.contains("unpacks to more than"), "{:?}", found.mistakes);
    }
}

#[cfg(unix)]
#[test]
fn a_link_that_goes_round_is_left_out() {
    let root = tempfile::tempdir().expect("a folder");
    std::fs::write(root.path().join("mosquitto.conf"), OPEN).expect("a file");
    std::os::unix::fs::symlink(".", root.path().join("again")).expect("a link");
    let found = Project::read(&[root.path()], &Choices::default(), "host").expect("a project");
    assert_eq!(
        (found.brokers.len(), found.left_out),
        (1, vec!["again (a circular link)".to_owned()])
    );
}

/// The scenario that is made from the files keeps `max_qos 1` at the first listener, although an
/// included listener comes in between. `max_clients` in line 5 is a mistake.
#[test]
fn a_copy_means_what_its_files_mean() {
    let main = "per_listener_settings true\nlistener 1\ninclude_dir d\nmax_qos 1\nmax_clients 3\n";
    let folder =
        Folder::from_files("site", &files(&[("m.conf", main), ("d/a.conf", "listener 2\n")]), &[])
            .expect("a scenario");
    let opened = folder.open("host").expect("the wrong line is left out");
    assert!(
        opened.scenario.description.starts_with("The real broker `m` would not start: m.conf:5"),
        "{}",
        opened.scenario.description
    );
    assert_eq!(
        opened.confs[0]
            .settings
            .limits_by_port
            .values()
            .map(|limits| limits.max_qos.level())
            .collect::<Vec<_>>(),
        [1, 2]
    );
}

#[test]
fn a_port_that_may_be_open_counts_as_open() {
    let prod = "services:\n  mq: { ports: ['1883:1883'] }\n";
    let command = "ports: ['1883'], command: 'sh -c \"chown x /mosquitto && mosquitto_passwd -c pw && mosquitto\"'";
    // The keys of the service, a second compose file, and whether the network reaches the broker.
    for (keys, other, is_open) in [
        ("tty: true", "", false),
        ("tty: true", prod, true),
        ("ports: ['${P}:${P}']", "", true),
        ("networks: [lan]", "", true),
        (command, "", true),
    ] {
        let services = service("mq", &format!("volumes: ['./c:/mosquitto/config'], {keys}"))
            + &service("init", "command: chown x /mosquitto");
        let compose = format!("networks: {{ lan: {{ driver: macvlan }} }}\nservices:\n{services}");
        let found = project(&[
            ("c/mosquitto.conf", OPEN),
            ("compose.yml", &compose),
            ("compose.prod.yml", other),
        ]);
        assert_eq!(
            found
                .brokers
                .iter()
                .map(|broker| broker.conf.reach()[0].from_network)
                .collect::<Vec<_>>(),
            [is_open],
            "{keys}"
        );
    }
}
