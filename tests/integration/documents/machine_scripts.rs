//! Tests the scripts in the folder of a [machine](super::machine): the installation and the way back, the services, and
//! the script for real pins, with gpiozero's mock pins.

use std::fs;

use rustix::process::Signal;

use super::machine::{Machine, NO_PAUSES, Process, save, save_with_config_folder, wait_for};
use super::terminal::in_own_network;

const CARD1: &str = "card1_monitor";

/// Starts the command line of an installed unit, after the commands `before`. The states in its status are its output.
/// All its processes end together, as under systemd, because they have a PID namespace.
fn start_unit(machine: &Machine, name: &str, before: &str) -> Process {
    let unit = read(machine, &format!("../units/twinboard@{name}.service"));
    let value = |key: &str| {
        let value = unit.lines().find_map(|line| line.strip_prefix(key)).expect(key);
        assert!(!value.replace("%%", "").contains('%'), "systemd would replace a part of {value}");
        value.replace("%%", "%")
    };
    // systemd reads a quoted text much as JSON does.
    let variable: String = serde_json::from_str(&value("Environment=")).expect("a quoted text");
    let [folder, variable] = [value("WorkingDirectory="), variable]
        .map(|word| shlex::try_quote(&word).expect("a word").into_owned());
    machine.run(&format!(
        r#"{before}
        systemd-notify() {{ if [[ $1 == --status={{* ]]; then echo "${{1#--status=}}" >&3; fi; }}
        export -f systemd-notify
        export NOTIFY_SOCKET=none {variable}
        cd {folder}
        exec unshare --pid --fork {} 3>&1 >&2"#,
        value("ExecStart=")
    ))
}

/// Kills a unit, and returns the rest of its log.
fn kill(unit: Process) -> Vec<String> {
    let log = unit.log.clone();
    drop(unit);
    log.iter().collect()
}

fn read(machine: &Machine, path: &str) -> String {
    fs::read_to_string(machine.folder.join(path)).expect(path)
}

fn write(machine: &Machine, path: &str, text: &str) {
    fs::write(machine.folder.join(path), text).expect(path);
}

fn with_machines(is_secure: bool, test: impl FnOnce(&Machine, &Machine)) {
    in_own_network(|| {
        let root = tempfile::tempdir().expect("a folder");
        let [one, two] = save(root.path(), is_secure);
        test(&one, &two);
    });
}

#[test]
#[ignore = "needs user namespaces, mosquitto and gpiozero"]
fn a_pin_that_fails_while_its_service_is_down_reaches_the_display() {
    with_machines(false, |one, two| {
        let _brokers = [one.broker(), two.broker()];
        let card2 = start_unit(two, "card2_monitor", "");
        let display = start_unit(two, "global_display", "");
        // The pins of board 2 are not wired, and would be KO.
        card2.logs("reads no pins");
        one.paste("mkdir wires; for pin in 17 27 22; do echo 0 >wires/$pin; done");
        one.paste(&one.commands("The pins of `card1_monitor`"));
        let card1 = start_unit(one, CARD1, "");
        display.shows("oooccc");
        write(one, "wires/17", "1");
        display.shows("xooccc");

        let log = kill(card1);
        assert!(log.iter().all(|line| !line.contains("false")), "no state is logged: {log:#?}");
        one.paste("echo 0 >wires/17; rm wires/27");
        let _card1 = start_unit(one, CARD1, "");
        display.shows("oxoccc");
    });
}

#[test]
#[ignore = "needs user namespaces and mosquitto"]
fn a_status_has_only_states_that_are_read_and_current() {
    with_machines(false, |one, two| {
        let _brokers = [one.broker(), two.broker()];
        let print = |line: &str| write(one, "lines", &format!("{line}\n"));
        one.paste("mkfifo lines; echo 'cat <>lines' >pins/card1_monitor.sh");
        two.paste("cp pins/card2_monitor.example.py pins/card2-monitor.py");
        let card1 = start_unit(one, CARD1, "");
        let card2 = start_unit(two, "card2_monitor", "");
        let display = start_unit(two, "global_display", "");
        print(r#"{"sensor_1": false}"#);
        card1.logs("no value for sensor_2 and sensor_3 yet");
        card2.shows("xccrrr");
        display.shows("xccccc");
        for (line, own, shown) in [
            (r#"{"sensor_2": true, "sensor_3": null}"#, "xor", "xocccc"),
            (r#"{"sensor_2": 0}"#, "rrr", "cccccc"),
            (r#"{"sensor_1": true, "sensor_2": false, "sensor_3": true}"#, "oxo", "oxoccc"),
        ] {
            print(line);
            card1.shows(own);
            display.shows(shown);
        }
        kill(card1);
        display.shows("dddccc");
        let log = kill(display);
        assert!(log.iter().all(|line| !line.contains("pins")), "{log:#?}");
    });
}

#[test]
#[ignore = "needs user namespaces and mosquitto"]
fn a_failed_pin_is_never_ok_while_a_backlog_is_replayed() {
    with_machines(false, |one, two| {
        let [broker1, broker2] = [one.broker(), two.broker()];
        let mut card1 = one.program(CARD1);
        card1.type_line(r#"{"sensor_1": true, "sensor_2": true, "sensor_3": true}"#);
        let card2 = two.program("card2_monitor");
        let display = start_unit(two, "global_display", "");
        display.shows("ooo");

        // The heartbeats of board 1 go on reaching the display, but its states wait for this monitor.
        card2.signal(Signal::STOP);
        card1.type_line(r#"{"sensor_2": false}"#);
        for value in [true, false].repeat(40) {
            card1.type_line(&format!(r#"{{"sensor_2": {value}}}"#));
        }
        card1.type_line(r#"{"sensor_3": false}"#);
        display.shows("ccc");
        card2.signal(Signal::CONT);
        let before = display.shows("oxx");
        assert!(before.iter().all(|status| !status.contains("true")), "{before:#?}");
        for log in [broker1, broker2].map(kill) {
            assert!(log.iter().all(|line| !line.contains("Saving")), "{log:#?}");
            assert!(log.iter().any(|line| line.contains("New client")), "{log:#?}");
        }
    });
}

#[test]
#[ignore = "needs user namespaces and mosquitto"]
fn the_status_of_a_program_that_hangs_has_no_states() {
    with_machines(false, |one, _| {
        write(one, "hangs", "#!/bin/sh\necho '{\"sensor_1\": true}'; exec sleep 600\n");
        let unit = one.run(
            r#"chmod +x hangs; systemd-notify() { echo "$1" >&2; }; export -f systemd-notify
            NOTIFY_SOCKET=none TWINBOARD=./hangs exec unshare --pid --fork bash run-program.sh card1_monitor"#,
        );
        unit.logs(r#"--status={"sensor_1": true}"#);
        unit.logs("--status=card1_monitor does not answer");
    });
}

#[test]
#[ignore = "needs user namespaces and mosquitto"]
fn a_plain_heartbeat_on_a_custom_topic_waits_for_the_pins_and_is_not_traced() {
    with_machines(false, |one, _| {
        let _broker = one.broker();
        one.paste("sed -i '/^heartbeat_states/d; s|twinboard/heartbeat/card1_monitor|alive|' programs/scenario.toml");
        let mut card1 = one.run("TWINBOARD_HAS_PIN_SCRIPT=1 exec twinboard ./programs --program card1_monitor --trace t.jsonl");
        card1.type_line(r#"{"sensor_1": true, "sensor_2": true}"#);
        card1.logs("is connected");
        // Two heartbeats are due within this time.
        assert_eq!(one.paste("mosquitto_sub -p 2883 -t alive -W 13 || test $? = 27"), "");
        card1.type_line(r#"{"sensor_3": null}"#);
        let subscriber = one.run("exec mosquitto_sub -p 2883 -t alive");
        wait_for(&subscriber.output, "a heartbeat", |payload| payload == "1");
        card1.signal(Signal::TERM);
        card1.ends();
        let packets = one.paste("twinboard trace t.jsonl | grep PUBLISH");
        assert!(!packets.contains("alive"), "{packets}");
    });
}

#[test]
#[ignore = "needs user namespaces and mosquitto"]
fn another_config_folder_gets_the_passwords_and_certificates_and_is_restored() {
    in_own_network(|| {
        let root = tempfile::tempdir().expect("a folder");
        let pattern = root.path().join("my {board}");
        let [one, two] =
            save_with_config_folder(root.path(), true, pattern.to_str().expect("a path"));
        // Only one of the two folders exists already.
        one.paste("mkdir '../../my board1'");
        write(&one, "../../my board1/passwords", "the owner's");
        let _brokers = [one.broker(), two.broker()];
        let mut card1 = one.program(CARD1);
        card1.type_line(r#"{"sensor_1": false}"#);
        two.program("card2_monitor").shows("x");
        assert!(!one.folder.join("../etc/passwords").exists());
        assert!(root.path().join("my board1/server.key").exists());

        one.paste(&one.commands("Going back"));
        assert_eq!(read(&one, "../../my board1/passwords"), "the owner's");
        assert!(!root.path().join("my board1/server.key").exists());
    });
}

#[test]
#[ignore = "needs user namespaces and mosquitto"]
fn the_folder_of_another_machine_leaves_the_broker_alone() {
    with_machines(false, |one, two| {
        let refuses = |commands: &str, reason: &str| {
            let installation = two.run(commands);
            installation.logs(reason);
            assert_eq!(
                installation.output.iter().collect::<Vec<_>>(),
                [""; 0],
                "no call of systemctl"
            );
        };
        refuses(&one.own_commands(), "is the folder of board2, and not of board1");
        assert_eq!(two.paste("ls ../etc"), "");

        two.paste(&two.own_commands());
        fs::rename(&one.folder, two.folder.join("../other")).expect("a folder");
        let other = format!("cd ../other\n{}", one.own_commands());
        refuses(&other, "is the broker of another board");
        assert_eq!(read(two, "../etc/mosquitto.conf"), read(two, "mosquitto.conf"));
        two.paste(&format!("bash uninstall.sh\n{other}"));
    });
}

#[test]
#[ignore = "needs user namespaces, mosquitto and gpiozero"]
fn a_bouncing_pin_prints_only_its_last_state() {
    with_machines(false, |one, _| {
        one.paste("mkdir wires");
        // One contact gets loose, one has only glitches, also at the start, and one closes later.
        write(one, "wires/17", &format!("000000{}", "11110".repeat(1_000)));
        write(one, "wires/27", "1000001111000010100");
        write(one, "wires/22", "11111111111111111111010010");
        let script = one.run("exec python3 pins/card1_monitor.example.py");
        for states in ["oox", "xox", "xoo"] {
            assert_eq!(script.shows(states), [""; 0], "before {states}");
        }
    });
}

#[test]
#[ignore = "needs user namespaces, mosquitto and gpiozero"]
fn a_unit_runs_each_kind_of_script_and_names_other_files() {
    with_machines(false, |one, _| {
        one.paste(&one.own_commands());
        let shell = "#!/bin/sh\necho '{\"sensor_2\": false}'; exec sleep 600\n";
        let python = "\u{feff}import time\r\nprint('{\"sensor_2\": false}')\r\ntime.sleep(600)\r\n";
        for (ending, text, mode) in [(".py", python, 644), (".sh", shell, 644), ("", shell, 755)] {
            let path = format!("pins/{CARD1}{ending}");
            write(one, &path, text);
            let unit = start_unit(one, CARD1, &format!("chmod {mode} {path}"));
            unit.shows("?x?");
            kill(unit);
            one.paste(&format!("mv {path} pins/Card1-monitor.py"));
        }
        start_unit(one, CARD1, "").logs("It does not use pins/Card1-monitor.py.");
    });
}

#[test]
#[ignore = "needs user namespaces and mosquitto"]
fn a_unit_waits_longer_each_time_that_its_script_or_its_program_ends() {
    with_machines(false, |one, _| {
        one.paste(&one.own_commands());
        one.paste(
            r#"
            mv ../bin/twinboard ../bin/real
            printf '#!/bin/sh\necho $$ >program.id; exec real "$@"' >../bin/twinboard
            chmod +x ../bin/twinboard"#,
        );
        // The second script gets its lock only after its previous run has ended.
        let kills_program = "until test -s program.id; do :; done; exec 9>lock; flock 9
            id=$(cat program.id); rm program.id; kill -9 $id; exec sleep 600";
        for script in ["exit 3", kills_program] {
            write(one, "pins/card1_monitor.sh", script);
            let unit = start_unit(one, CARD1, &format!("rm -f program.id; {NO_PAUSES}"));
            for seconds in [2, 4, 8] {
                unit.logs(&format!("starts again in {seconds} seconds"));
            }
            kill(unit);
        }
    });
}

#[test]
#[ignore = "needs user namespaces and mosquitto"]
fn a_unit_that_cannot_work_fails_and_says_why() {
    with_machines(false, |one, _| {
        one.paste(&one.own_commands());
        // Each mistake is found before those above it.
        for (mistake, reason) in [
            ("echo 'colour = 1' >>programs/scenario.toml", "colour"),
            ("touch pins/card1_monitor", "chmod +x pins/card1_monitor"),
            ("touch pins/card1_monitor.py", "has two scripts"),
            ("rm ../bin/twinboard", "twinboard is missing"),
        ] {
            let mut unit = start_unit(one, CARD1, mistake);
            unit.logs(reason);
            unit.ends();
            assert_eq!(unit.child.wait().expect("it has ended").code(), Some(1), "{mistake}");
        }
    });
}

#[test]
#[ignore = "needs user namespaces and mosquitto"]
fn a_machine_gets_only_services_that_can_start_there() {
    with_machines(false, |_, two| {
        two.run("bash install-services.sh card1_monitor").logs("has no program card1_monitor");
        two.run("sh install-services.sh board2").logs("has no program board2");
        let without_twinboard = "mkdir few; ln -s $(type -P dirname grep sed) few
            PATH=$PWD/few /bin/bash install-services.sh card2_monitor";
        two.run(without_twinboard).logs("twinboard is not on the PATH");
        assert_eq!(two.paste("ls ../units"), "");
        let units = "twinboard@card2_monitor.service twinboard@global_display.service";
        let calls = two.paste(&two.own_commands());
        assert!(calls.contains(&format!("enable {units}\nsystemctl restart {units}\n")), "{calls}");
    });
}

#[test]
#[ignore = "needs user namespaces and mosquitto"]
fn a_machine_in_use_gets_its_latest_files_back_each_time() {
    with_machines(true, |one, _| {
        let own = ["../etc/mosquitto.conf", "../etc/passwords", "../lib/mosquitto.db"];
        one.paste("cd ../units; mkdir multi-user.target.wants; touch $_/twinboard@old.service");
        // After the second installation, the owner goes back by hand, with the third files.
        for (text, uses_script) in [("first", true), ("second", false), ("third", true)] {
            for path in own {
                write(one, path, text);
            }
            for _ in 0..2 {
                one.paste(&one.own_commands());
                assert_eq!(read(one, own[0]), read(one, "mosquitto.conf"));
                write(one, own[2], "sensor states");
                one.paste("sed -i '1s/.*/# My title/' ../etc/mosquitto.conf");
            }
            if !uses_script {
                one.paste("rm ../etc/server.key");
                continue;
            }
            let calls = one.paste(&one.commands("Going back"));
            let expected = "systemctl disable twinboard@old.service\nsystemctl stop twinboard@*\n";
            assert!(calls.starts_with(expected), "{calls}");
            assert!(!one.folder.join("../units/twinboard@card1_monitor.service").exists());
            // A second time changes nothing.
            one.paste(&one.commands("Going back"));
            assert_eq!(own.map(|path| read(one, path)), [text; 3]);
            assert_eq!(read(one, "../lib/mosquitto.db.twinboard"), "sensor states");
            assert!(!one.folder.join("../etc/server.key").exists());
        }
    });
}

#[test]
#[ignore = "needs user namespaces and mosquitto"]
fn the_store_of_an_earlier_release_is_taken_over_once() {
    with_machines(false, |one, _| {
        write(
            one,
            "../etc/mosquitto.conf",
            "# The broker of Board 1.\npersistence_file board1.db\n",
        );
        write(one, "../lib/board1.db", "earlier states");
        for expected in ["earlier states", "later states"] {
            one.paste(&one.own_commands());
            assert_eq!(read(one, "../lib/mosquitto.db"), expected);
            write(one, "../lib/mosquitto.db", "later states");
        }
        assert_eq!(read(one, "../lib/board1.db"), "earlier states");
    });
}
