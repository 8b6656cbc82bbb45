//! Tests the scripts in the folder of a [machine](super::machine): the installation and the way back, the services, and
//! the script for real pins, with gpiozero's mock pins.

use std::fs;

use super::machine::{Machine, NO_PAUSES, Process, save};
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
        display.shows("oooooo");
        write(one, "wires/17", "1");
        display.shows("xooooo");

        let log = kill(card1);
        assert!(log.iter().all(|line| !line.contains("false")), "no state is logged: {log:#?}");
        one.paste("echo 0 >wires/17; rm wires/27");
        let _card1 = start_unit(one, CARD1, "");
        display.shows("oxoooo");
    });
}

#[test]
#[ignore = "needs user namespaces and mosquitto"]
fn states_are_not_confirmed_until_the_script_has_printed_each_sensor() {
    with_machines(false, |one, two| {
        let _brokers = [one.broker(), two.broker()];
        one.paste("mkfifo lines; echo 'cat <>lines' >pins/card1_monitor.sh");
        let card1 = start_unit(one, CARD1, "");
        one.paste(r#"printf '{"sensor_1": false}\n{"sensor2": true, "sensor_3": true}\n' >lines"#);
        let display = start_unit(two, "global_display", "");
        card1.logs("no value for sensor_2 and sensor_3 yet, so card1_monitor sends no heartbeat");

        // When the first heartbeat of this one comes, several of card 1 are overdue.
        let _card2 = start_unit(two, "card2_monitor", "");
        display.shows("xooooo");
        display
            .logs("sensors 1, 2, 3 not confirmed (no heartbeat yet); sensors 4, 5, 6 up to date");
        one.paste(r#"echo '{"sensor_2": true, "sensor_3": null}' >lines"#);
        display.logs("sensors 1, 2, 3, 4, 5, 6 up to date");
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
    with_machines(false, |one, two| {
        two.run(&one.own_commands()).logs("has no program card1_monitor");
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
