//! Runs the saved dual board on two [machines](super::machine), with real mosquitto and with programs without a display.

use std::process::Command;

use rustix::process::Signal;

use super::machine::{Machine, save, wait_for};
use super::terminal::in_own_network;

fn no_state_is_lost(is_secure: bool) {
    let root = tempfile::tempdir().expect("a folder");
    let [one, two] = save(root.path(), is_secure);
    let mut card1 = one.program("card1_monitor");
    card1.logs("runs without a window");
    card1.logs("localhost:2883: connection refused");
    // This line comes before the state is restored.
    card1.type_line(r#"{"sensor_2": false}"#);
    let broker1 = one.broker();
    let broker2 = two.broker();
    let mut card2 = two.program("card2_monitor");
    let display = two.program("global_display");
    display.shows("oxoooo");
    card2.type_line("sensor 5 is broken");
    card2.logs("line 1 of the input");
    card2.type_line(r#"{"sensor_5": false}"#);
    display.shows("oxooxo");

    // The card 2 monitor misses a change, and restores all states.
    drop(card2);
    card1.type_line(r#"{"sensor_3": false}"#);
    card1.shows("oxx");
    let mut card2 = two.program("card2_monitor");
    card2.shows("oxxoxo");
    display.shows("oxxoxo");

    // The first machine loses its power.
    drop((broker1, card1));
    display.logs("sensors 1, 2, 3 may be out of date");
    card2.type_line(r#"{"sensor_4": false}"#);
    display.shows("oxxxxo");
    let _broker1 = one.broker();
    let mut card1 = one.program("card1_monitor");
    card1.shows("oxx");

    // The second one does, and more changes are queued for it than mosquitto has in flight.
    drop((broker2, card2, display));
    for _ in 0..30 {
        card1.type_line(r#"{"sensor_1": false}"#);
        card1.shows("xxx");
        card1.type_line(r#"{"sensor_1": true}"#);
        card1.shows("oxx");
    }
    card1.type_line(r#"{"sensor_2": true}"#);
    drop(card1.child.stdin.take());
    card1.logs("The input has ended");
    let _broker2 = two.broker();
    let card2 = two.program("card2_monitor");
    let display = two.program("global_display");
    card2.shows("ooxxxo");
    display.shows("ooxxxo");
    assert!(
        card1.child.try_wait().expect("a process").is_none(),
        "the end of the input ends nothing"
    );
}

#[test]
#[ignore = "needs user namespaces and mosquitto"]
fn the_dual_board_runs_on_two_machines() {
    in_own_network(|| no_state_is_lost(false));
}

#[test]
#[ignore = "needs user namespaces and mosquitto"]
fn the_dual_board_runs_on_two_machines_with_passwords_and_tls() {
    in_own_network(|| no_state_is_lost(true));
}

#[test]
#[ignore = "needs user namespaces and mosquitto"]
fn a_program_says_why_it_cannot_connect() {
    in_own_network(|| {
        let root = tempfile::tempdir().expect("a folder");
        let [one, _] = save(root.path(), true);
        let other = tempfile::tempdir().expect("a folder");
        let [stranger, _] = save(other.path(), true);
        let broker = one.broker();
        stranger.program("card1_monitor").logs("localhost:2883: the certificate of the other side");

        let certificate = |machine: &Machine| machine.folder.join("programs/ca.crt");
        std::fs::copy(certificate(&one), certificate(&stranger)).expect("a file");
        let wrong_password = stranger.program("card1_monitor");
        wrong_password.logs("localhost:2883: the broker refused the connection: not authorized");

        let scenario = one.folder.join("programs/scenario.toml");
        let text = std::fs::read_to_string(&scenario).expect("a file");
        for (old, new, words) in [
            ("cafile =", "# cafile =", "give its board in `scenario.toml` a `cafile`"),
            ("localhost:", "127.0.0.9:", "is not for 127.0.0.9 but for 127.0.0.2"),
        ] {
            std::fs::write(&scenario, text.replace(old, new)).expect("a file");
            wait_for(&one.program("card1_monitor").log, words, |line| {
                assert!(!line.contains("was cut") && !line.contains("bridge_"), "{line}");
                line.contains(words)
            });
        }

        for machine in [&one, &stranger] {
            std::fs::write(machine.folder.join("programs/scenario.toml"), &text).expect("a file");
        }
        drop(wrong_password);
        let twins = [&one, &stranger].map(|machine| machine.program("card1_monitor"));
        twins[0].logs("another client uses the client id `card1_monitor`");
        drop(broker);
        twins[0].logs("is not connected to localhost:2883: connection refused");
    });
}

#[test]
#[ignore = "needs user namespaces and mosquitto"]
fn states_are_marked_while_their_source_is_frozen() {
    const HEALTHY: &str = "reports: sensors 1, 2, 3, 4, 5, 6 up to date";
    in_own_network(|| {
        let root = tempfile::tempdir().expect("a folder");
        let [one, two] = save(root.path(), true);
        let brokers = [one.broker(), two.broker()];
        let mut card1 = one.program("card1_monitor");
        card1.type_line(r#"{"sensor_1": true, "sensor_2": true, "sensor_3": true}"#);
        let mut card2 = two.program("card2_monitor");
        card2.type_line(r#"{"sensor_4": true, "sensor_5": true, "sensor_6": true}"#);
        let display = two.program("global_display");
        display.logs(HEALTHY);

        brokers[0].signal(Signal::STOP);
        display.logs("sensors 1, 2, 3 may be out of date; sensors 4, 5, 6 up to date");
        card2.logs("sensors 1, 2, 3 may be out of date");
        brokers[0].signal(Signal::CONT);
        display.logs(HEALTHY);
        card2.logs("sensors 1, 2, 3 up to date");

        card2.signal(Signal::STOP);
        display.logs("sensors 1, 2, 3, 4, 5, 6 may be out of date");
        card2.signal(Signal::CONT);
        display.logs(HEALTHY);

        drop(card1.child.stdin.take());
        display.logs("sensors 1, 2, 3 not confirmed; sensors 4, 5, 6 up to date");
    });
}

#[test]
#[ignore = "needs user namespaces and mosquitto"]
fn a_failure_is_published_behind_a_flood_of_input_lines() {
    in_own_network(|| {
        let root = tempfile::tempdir().expect("a folder");
        let [one, _] = save(root.path(), false);
        let _broker = one.run("exec mosquitto -p 2883");
        let card1 = one.run(
            r#"flood() { yes $'{"sensor_1": false}\n{"sensor_1": true}' | head -n 200000; }
            { flood; echo '{"sensor_2": false}'; cat; } | twinboard ./programs --program card1_monitor"#,
        );
        card1.logs("its oldest lines are merged");
        assert!(card1.shows("ox").len() < 100_000);
        one.run("exec mosquitto_sub -p 2883 -t sensors/card1").shows("ox");
    });
}

#[test]
#[ignore = "needs user namespaces and mosquitto"]
fn an_output_that_nobody_reads_does_not_stop_the_input() {
    in_own_network(|| {
        let root = tempfile::tempdir().expect("a folder");
        let [one, _] = save(root.path(), false);
        let _broker = one.run("exec mosquitto -p 2883");
        let mut card1 = one.run("twinboard ./programs --program card1_monitor | sleep infinity");
        card1.logs("is connected");
        let subscriber = one.run("exec mosquitto_sub -p 2883 -t sensors/card1");
        // These lines fill the pipe, and the program's queue for it.
        for _ in 0..1_300 {
            card1.type_line(r#"{"sensor_2": false}"#);
            subscriber.shows("?x");
            card1.type_line(r#"{"sensor_2": true}"#);
            subscriber.shows("?o");
        }
        card1.logs("the reader of the output is too slow");
    });
}

#[test]
#[ignore = "needs user namespaces and mosquitto"]
fn a_change_costs_a_program_without_a_window_no_memory_and_no_write() {
    in_own_network(|| {
        let root = tempfile::tempdir().expect("a folder");
        let [one, _] = save(root.path(), false);
        let _broker = one.run("exec mosquitto -p 2883");
        let mut card1 = one.program("card1_monitor");
        card1.logs("is connected");
        let subscriber = one.run("exec mosquitto_sub -p 2883 -t sensors/card1");
        let status = format!("/proc/{}/smaps_rollup", card1.child.id());
        let mut after_changes = |count: u32| {
            // Changes that wait for the broker do need memory, so each batch must arrive first.
            for _ in 0..count / 100 {
                for value in [false, true].repeat(49) {
                    card1.type_line(&format!(r#"{{"sensor_1": {value}}}"#));
                }
                card1.type_line(r#"{"sensor_2": false}"#);
                subscriber.shows("ox");
                card1.type_line(r#"{"sensor_2": true}"#);
            }
            let status = std::fs::read_to_string(&status).expect("it runs");
            let mut words = status.split_whitespace().skip_while(|word| *word != "Anonymous:");
            let kilobytes: u32 = words.nth(1).and_then(|word| word.parse().ok()).expect("a size");
            let listing = one.run("find ../data -printf '%p %T@\\n'");
            (kilobytes, listing.output.iter().collect::<Vec<_>>())
        };
        let (memory_before, files_before) = after_changes(500);
        let (memory, files) = after_changes(3_000);
        assert!(memory < memory_before + 1_000, "from {memory_before} kB to {memory} kB");
        assert_eq!(files, files_before);
        assert!(!files.is_empty());
    });
}

#[test]
fn an_unusable_display_leads_to_the_program_without_a_window() {
    let root = tempfile::tempdir().expect("a folder");
    let mut command = Command::new(env!("CARGO_BIN_EXE_twinboard"));
    command.args(["--program", "card1_monitor", "--engine", "remote:127.0.0.1:1"]);
    command.env("TWINBOARD_DATA", root.path()).env("DISPLAY", root.path().join("none:0"));
    let output = command.env_remove("WAYLAND_DISPLAY").output().expect("it starts");
    let log = String::from_utf8_lossy(&output.stderr);
    assert!(log.contains("env -u DISPLAY") && !log.contains("twinboard run"), "{log}");
}

#[test]
fn the_script_for_the_package_names_all_missing_tools_before_it_builds() {
    let tools = tempfile::tempdir().expect("a folder");
    let commands = r#"
        ln -s $(type -P bash dirname head sed tail tr uname) "$0"
        for tool in cargo rustc python3 dpkg-deb gcc; do ln -s "$(type -P true)" "$0/$tool"; done
        PATH=$0 assets/package.sh --raspberry-pi"#;
    let mut command = Command::new("bash");
    command.args(["-c", commands]).arg(tools.path()).current_dir(env!("CARGO_MANIFEST_DIR"));
    let output = command.output().expect("bash starts");
    let log = String::from_utf8_lossy(&output.stderr);
    let packages =
        "make gcc-aarch64-linux-gnu binutils-aarch64-linux-gnu libc6-dev-arm64-cross qemu-user";
    assert!(log.ends_with(&format!("sudo apt install {packages}\n")), "{log}");
    assert!(!output.status.success());
}

/// Debian 12 has glibc 2.36, and Debian 13 has 2.41.
#[test]
fn the_script_for_the_package_names_each_system_whose_c_library_is_too_old() {
    let commands = r#"eval "$(sed -n '/^warn_of_older_pis()/,/^}/p' assets/package.sh)"; warn_of_older_pis "$0" x"#;
    for (glibc, expected) in
        [("2.36", [false, false]), ("2.41", [true, false]), ("2.43", [true, true])]
    {
        let mut command = Command::new("bash");
        command.args(["-c", commands, glibc]).current_dir(env!("CARGO_MANIFEST_DIR"));
        let output = command.output().expect("bash starts");
        let log = String::from_utf8_lossy(&output.stderr);
        assert_eq!(["OS 12", "OS 13"].map(|system| log.contains(system)), expected, "{log}");
    }
}
