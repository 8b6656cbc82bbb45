//! Advice holds in each setting that the files allow: a lone file may lie in `conf.d`, a bridge publishes its own
//! state, and a rule may be turned round.

use std::path::Path;
use std::process::Command;

use twinboard_messaging::mqtt::QoS;

use super::{assert_crosses, connect, mosquittos};
use crate::check::advice::USER;
use crate::common::answer::{answer, answer_in, assert_says, folder, shown};
use crate::common::client::{Client, ClientEvent};
use crate::common::process::{Process, free_port};

/// Writes the files of an edge with a bridge, and of its hub. Starts nothing.
pub(super) fn pair(program: &str, folder: &Path, of_bridge: &str, of_hub: &str) -> [Process; 2] {
    let new = |name, lines: &str| {
        Process::new(program, folder, name, free_port(), &format!("user root\n{lines}"))
    };
    let hub = new("hub", of_hub);
    let bridge =
        format!("connection up\naddress {}\nrestart_timeout 1\n{of_bridge}", hub.address());
    [new("edge", &bridge), hub]
}

pub(super) fn replace(file: &Path, old: &str, new: &str) {
    let text = std::fs::read_to_string(file).expect("a file");
    std::fs::write(file, text.replace(old, new)).expect("a file");
}

pub(super) fn wait_for(payload: &str, subscriber: &mut Client) {
    while !matches!(subscriber.receive().expect("a packet"), ClientEvent::Arrived(message) if message.payload == payload)
    {
    }
}

#[test]
#[ignore = "needs three versions of mosquitto"]
fn a_fixed_lone_file_works_as_the_main_file_and_in_conf_d() {
    for name in ["mosquitto.conf", "shed.conf"] {
        for login in ["allow_anonymous true", "password_file /etc/mosquitto/users"] {
            let port = free_port();
            let own = folder(&[
                (name, &format!("listener {port} 127.0.0.1\n{login}\n")),
                ("users", USER),
            ]);
            let (said, _) = answer_in(own.path(), &["check", "--fix"]);
            for advice in said
                .lines()
                .filter(|line| line.contains("fix: ") && line.contains("persistence_location"))
            {
                assert!(advice.contains(" main "), "{advice}");
            }
            let path = shown(own.path());
            replace(&own.path().join(name), "/etc/mosquitto", &path);
            let fixed = std::fs::read_to_string(own.path().join(name)).expect("a file");
            // A service gets the location that the advice names, and Debian's main file has one.
            let service = format!("user root\npersistence_location {path}/\n");
            for main in
                [format!("{service}persistence true\ninclude_dir {path}\n"), service + &fixed]
            {
                for (program, _) in mosquittos() {
                    let etc = folder(&[]);
                    let mut broker =
                        Process::with_file(&program, etc.path(), "main.conf", port, &main);
                    broker.start();
                    assert_crosses("t", true, &broker, &broker);
                }
            }
        }
    }
}

#[test]
#[ignore = "needs three versions of mosquitto"]
fn conf_d_is_warned_of_each_option_that_its_main_file_may_have_too() {
    for (option, value, is_refused) in [
        ("persistence_location", "DIR/", true),
        ("log_dest file", "DIR/log", true),
        ("pid_file", "DIR/pid", true),
        ("log_dest", "stderr", false),
    ] {
        let port = free_port();
        let etc = folder(&[("conf.d/a.conf", "")]);
        let path = shown(etc.path());
        let line = format!("{option} {}", value.replace("DIR", &path));
        let text =
            format!("listener {port} 127.0.0.1\n{line}\nlog_dest stdout\nallow_anonymous true\n");
        std::fs::write(etc.path().join("conf.d/a.conf"), text).expect("a file");
        let (said, _) = answer_in(etc.path(), &["check"]);
        let warning = format!("a.conf:2: warning[mistake]: if the main file has `{option}` too");
        assert_eq!(said.contains(&warning), is_refused, "{said}");
        for (program, _) in mosquittos() {
            let start = |line: &str| {
                let main = format!("user root\n{line}\ninclude_dir {path}/conf.d\n");
                Process::with_file(&program, etc.path(), "main", port, &main).try_start()
            };
            assert_eq!(start(&line).is_err(), is_refused, "{program}: {line}");
            assert_eq!(start(""), Ok(()), "{program}: {line}");
        }
    }
}

#[test]
#[ignore = "needs three versions of mosquitto"]
fn a_new_password_keeps_the_other_users() {
    let port = free_port();
    let folder = folder(&[("users", &format!("# A comment\n\n{USER}bob:secret\n"))]);
    let users = folder.path().join("users");
    let conf = format!("user root\nlistener {port} 127.0.0.1\npassword_file {}\n", shown(&users));
    std::fs::write(folder.path().join("a.conf"), &conf).expect("a file");
    let (said, _) = answer_in(folder.path(), &["check"]);
    assert_says(&said, &["replace this line: run `mosquitto_passwd -c NEW_FILE USER`"], &[]);
    let new = folder.path().join("new");
    let made =
        Command::new("mosquitto_passwd").args(["-c", "-b"]).arg(&new).args(["bob", "b"]).status();
    assert!(made.expect("it is installed").success());
    replace(&users, "bob:secret\n", &std::fs::read_to_string(new).expect("a file"));
    for (program, _) in mosquittos() {
        let mut broker = Process::with_file(&program, folder.path(), "a.conf", port, &conf);
        broker.start();
        connect("old", &broker);
        let mut bob = Client::new("bob", true).with_login("bob", "b");
        bob.connect(broker.address()).expect("a connection");
    }
}

/// Cuts the bridge, and returns what the hub retains on `shed/link` when it is connected again.
fn state_after_a_cut([edge, hub]: &mut [Process; 2]) -> String {
    hub.start();
    edge.start();
    let mut watcher = connect("watcher", edge);
    watcher.subscribe("shed/link", QoS::AtMostOnce).expect("a subscription");
    wait_for("1", &mut watcher);
    hub.end(false);
    wait_for("0", &mut watcher);
    hub.start();
    wait_for("1", &mut watcher);
    // This message follows all that was queued.
    let mut reader = connect("reader", hub);
    reader.subscribe("shed/data", QoS::AtMostOnce).expect("a subscription");
    watcher.publish("shed/data", "last", QoS::AtLeastOnce, false).expect("a connection");
    wait_for("last", &mut reader);
    reader.subscribe("shed/link", QoS::AtMostOnce).expect("a subscription");
    let Ok(ClientEvent::Arrived(state)) = reader.receive() else { panic!("{}", hub.log()) };
    String::from_utf8_lossy(&state.payload).into_owned()
}

#[test]
#[ignore = "needs three versions of mosquitto"]
fn stale_state_is_reported_where_a_connected_bridge_is_shown_as_down() {
    let compare = |program: &str, rules: &str, state: &str| {
        let folder = folder(&[]);
        let bridge = format!("notification_topic shed/link\n{rules}");
        let mut brokers = pair(program, folder.path(), &bridge, "");
        let (said, _) = answer_in(folder.path(), &["check", "--fix"]);
        assert_eq!(state_after_a_cut(&mut brokers), state, "{program}: {rules}");
        assert_eq!(said.contains("[stale-state]"), state == "0", "{said}");
    };
    // Each bridge waits a second or two before it connects again, so they wait together.
    let programs = mosquittos();
    std::thread::scope(|scope| {
        for (program, _) in &programs {
            for (rules, state) in [
                ("topic shed/# out 1", "0"),
                ("topic shed/# out 0\nqueue_qos0_messages true", "0"),
                ("topic shed/data out 1", "1"),
                ("topic shed/# out", "1"),
                ("topic shed/# out 1\ncleansession true", "1"),
            ] {
                scope.spawn(move || compare(program, rules, state));
            }
        }
    });
}

#[test]
#[ignore = "needs three versions of mosquitto"]
fn a_second_direction_stays_within_the_qos_of_the_remote_broker() {
    for (program, _) in mosquittos() {
        let folder = folder(&[]);
        let [mut edge, mut hub] = pair(&program, folder.path(), "topic t/# in 2", "max_qos 1");
        let (said, _) = answer_in(folder.path(), &["check", "--topic", "t/out"]);
        let rule = said.split('`').find(|code| code.starts_with("topic t/# both")).expect(&said);
        replace(&folder.path().join("edge.conf"), "topic t/# in 2", rule);
        hub.start();
        edge.start();
        assert_crosses("t/in", true, &hub, &edge);
        let mut subscriber = connect("subscriber", &hub);
        subscriber.subscribe("t/out", QoS::AtMostOnce).expect("a subscription");
        let mut publisher = connect("publisher", &edge);
        publisher.publish("t/out", "new", QoS::ExactlyOnce, false).expect("a connection");
        publisher.finish().expect("a handshake");
        wait_for("new", &mut subscriber);
    }
}

#[test]
#[ignore = "needs three versions of mosquitto"]
fn a_rule_for_an_unknown_address_names_the_loop_that_it_can_make() {
    let ports = [free_port(), free_port()];
    let conf = |own: usize, host: &str, rule: &str| {
        format!(
            "user root\nlistener {}\nallow_anonymous true\nconnection b{own}\naddress {host}:{}\nrestart_timeout 1\n{rule}\n",
            ports[own],
            ports[1 - own]
        )
    };
    let files = [
        ("shed.conf", &*conf(0, "one.example.org", "topic other out 1")),
        ("house.conf", &conf(1, "two.example.org", "topic t out 1")),
    ];
    let condition = format!("a loop if one.example.org:{} is `house`", ports[1]);
    assert_says(
        &answer(&files, &["check", "--topic", "t"]),
        &["add `topic t out 1`", &condition],
        &[],
    );
    for (program, _) in mosquittos() {
        let folder = folder(&[]);
        let brokers = [0, 1].map(|own| {
            let text =
                conf(own, "127.0.0.1", "topic t out 1").replace("\nallow", " 127.0.0.1\nallow");
            let mut broker = Process::with_file(
                &program,
                folder.path(),
                &format!("{own}.conf"),
                ports[own],
                &text,
            );
            broker.start();
            broker
        });
        let mut client = connect("client", &brokers[0]);
        client.subscribe("t", QoS::AtMostOnce).expect("a subscription");
        client.publish("t", "once", QoS::AtLeastOnce, true).expect("a connection");
        for _ in 0..5 {
            wait_for("once", &mut client);
        }
    }
}
