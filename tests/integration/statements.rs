//! A report begins with the answer, tells each event once, and names only a cause that it has seen.

use std::io::{BufRead, BufReader, Write};
use std::process::{Command, Stdio};

use serde_json::Value;
use tempfile::TempDir;
use twinboard_execution::world::snapshot::RunState;

use crate::account::replace;
use crate::common::answer::{OPEN, answer, answer_in, assert_says, folder, with_script};
use crate::common::client::Client;
use crate::common::live;
use crate::common::world::{World, broker};
use crate::rumqttd_limits::{address, hub, wait_for_cause};

const RUN: [&str; 3] = ["run", "--ports=auto", "--data=data"];
const AGREE: &str = "wait_until = { agree = true }\nwithin = 60";
const QUIET: &str = "wait_until = { quiet = true }\nwithin = 60";

fn click(card: u8, sensor: u8) -> String {
    format!("toggle = {{ program = 'card{card}_monitor', sensor = {sensor} }}")
}

/// The report of a simulated run, without the steps.
fn report(folder: &TempDir, more: &[&str]) -> String {
    answer_in(folder.path(), &[&["sim", "--output=report"], more].concat());
    std::fs::read_to_string(folder.path().join("report")).expect("a report")
}

fn power_failure_without_a_disk() -> TempDir {
    let (off, on) = ("power_off = 'board2'", "power_on = 'board2'");
    let steps = ["wait = 2", &click(2, 5), "wait = 1", off, "wait = 1", on, "wait = 8"];
    let folder = with_script("dual-board", &steps);
    replace(&folder, "board2.conf", "\npersistence true", "\npersistence false");
    folder
}

#[test]
fn the_lost_sensor_comes_first_and_only_paths_has_a_second_diagram() {
    let folder = power_failure_without_a_disk();
    let text = report(&folder, &[]);
    assert_says(text.lines().next().expect("a line"), &["Sensor 5 has lost its KO", "Disk"], &[]);
    // Both programs of board 2 have lost their sessions.
    assert_says(&text, &["2 sessions lost", "1 more of the kind `forgot`"], &[]);
    assert_eq!(text.matches(" ms ").count(), 1, "{text}");
    let paths = report(&folder, &["--paths"]);
    assert_says(&paths, &["session of `card2_monitor`", "session of `global_display`"], &[]);

    let page = report(&folder, &["--format=html"]);
    let place = |words| page.find(words).expect(words);
    assert!(place("Sensor 5 has lost its KO") < place("</b> published"));
    assert_eq!(page.matches("<details open>").count(), 1);
}

#[test]
fn each_format_has_the_same_number_of_published_messages() {
    let folder = power_failure_without_a_disk();
    let json: Value = serde_json::from_str(&report(&folder, &["--format=json"])).expect("JSON");
    let published = &json["verdict"]["counts"]["published"];
    assert_says(&report(&folder, &[]), &[&format!(": {published} published")], &[]);
    assert_says(
        &report(&folder, &["--format=html"]),
        &[&format!(">{published}</b> published")],
        &[],
    );
}

#[test]
fn each_wrong_sensor_counts_and_a_missed_message_is_named_by_its_click() {
    let (cut, mend) = ("cut = 'bridge_to_broker1'", "mend = 'bridge_to_broker1'");
    let clicks = [1, 2, 3].map(|sensor| click(1, sensor));
    let [one, two, three] = clicks.each_ref().map(String::as_str);
    let steps = ["wait = 2", cut, "wait = 1", one, two, three, "wait = 1", mend, "wait = 8"];
    let folder = with_script("dual-board", &steps);
    replace(&folder, "scenario.toml", "kind = \"card1\"", "kind = 'card1'\nretain = false");
    replace(&folder, "board2.conf", "\nrestart_timeout", "\ncleansession true\nrestart_timeout");
    let missed = ["`card2_monitor` missed 3 messages: ", "The last one said \"sensor 3 KO\""];
    let text = report(&folder, &[]);
    assert_says(&text, &missed, &[]);
    assert_says(&text, &["3 wrong states", "sensor 1 as", "sensor 2 as", "sensor 3 as"], &[]);
    assert_says(&report(&folder, &["--paths"]), &["sensors/card1 = sensors 1, 2 KO"], &[]);
}

#[test]
fn a_wrong_direction_or_prefix_is_named_first() {
    for (old, new, cause) in [
        (
            "card1 in 2",
            "card1 out 2",
            "no rule that forwards sensors/card1 from `board1` to `board2`",
        ),
        (
            "card1 in 2",
            "card2 in 2",
            "no rule that forwards sensors/card1 from `board1` to `board2`",
        ),
        (
            "card1 in 2",
            "card1 in 2 far/ \"\"",
            "brings sensors/card1 to `board2` as far/sensors/card1",
        ),
    ] {
        let folder =
            with_script("dual-board", &["wait = 2", &click(1, 2), &click(2, 5), "wait = 2"]);
        assert_says(&report(&folder, &[]), &["PASSED"], &["cause"]);
        replace(&folder, "board2.conf", old, new);
        let text = report(&folder, &[]);
        assert!(text.lines().take(2).any(|line| line.contains(cause)), "{text}");
    }
}

#[test]
fn one_cause_has_one_line_for_all_its_subscribers() {
    let fault =
        "fault = { cable = 'counter', direction = 'in', cut_before = { packet = 'PUBACK' } }";
    let steps = ["wait = 2", fault, "publish = { program = 'counter', count = 1 }", "wait = 5"];
    let folder = with_script("counting", &steps);
    replace(&folder, "scenario.toml", "rate = 0\nqos = 2", "rate = 0\nqos = 1");
    let text = report(&folder, &[]);
    let line = text.lines().next().expect("a line");
    assert_says(line, &["`tally1` got 1 message twice", "`tally2` got 1", "the publisher"], &[]);
    assert_eq!(text.matches("PUBACK").count(), 1, "{text}");
}

/// After its resend, the monitor publishes its states once more, so three equal messages cross.
#[test]
fn a_resend_among_equal_messages_is_not_blamed_on_the_bridge() {
    for (card, sensor) in [(1, 1), (2, 4)] {
        let fault = format!(
            "fault = {{ cable = 'card{card}_monitor', direction = 'in', cut_before = {{ packet = 'PUBACK' }} }}"
        );
        let steps = [AGREE, QUIET, &fault, &click(card, sensor), AGREE, QUIET];
        let folder = with_script("dual-board", &steps);
        let kind = format!("kind = \"card{card}\"");
        replace(&folder, "scenario.toml", &kind, &format!("{kind}\nqos = 1"));
        let (said, _) = answer_in(folder.path(), &[&RUN[..], &["--engine=rumqttd"]].concat());
        let cause = "a PUBACK did not arrive on the connection of the publisher";
        assert_says(&said, &[cause], &["the bridge `", "sent it to"]);
    }
}

#[test]
fn a_start_without_persistence_says_that_the_stored_data_is_not_used() {
    let folder = with_script("dual-board", &[AGREE]);
    let run = || answer_in(folder.path(), &RUN).0;
    assert_says(&run(), &["PASSED"], &["cause"]);
    replace(&folder, "board2.conf", "\npersistence true", "\npersistence false");
    let cause = "`board2` has no persistence, so it has started without its earlier sessions";
    assert_says(&run(), &[cause], &["restored", "`board1` has no"]);
}

#[test]
fn a_run_says_that_it_has_not_read_an_edited_file() {
    let folder = with_script("dual-board", &[AGREE]);
    let mut run = Command::new(env!("CARGO_BIN_EXE_twinboard"));
    run.args(RUN).args([".", "--by-hand"]).current_dir(folder.path());
    let run = run.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
    let mut run = run.spawn().expect("it starts");
    let mut input = run.stdin.take().expect("a pipe");
    let mut lines =
        BufReader::new(run.stdout.take().expect("a pipe")).lines().map_while(Result::ok);
    writeln!(input, "wait = 0.1").expect("it reads");
    assert!(lines.next().is_some_and(|line| line.starts_with("done")));
    replace(&folder, "board2.conf", "card1 in 2", "card1 in 0");
    drop(input);
    assert_says(&lines.collect::<String>(), &["files were edited during this run"], &[]);
    run.wait().expect("it ends");
}

#[test]
fn a_restarted_program_that_rumqttd_sends_no_retained_message_gets_that_cause() {
    let scenario = "title = 'T'\nstep = [{ wait_until = { online = 'panel' } }, \
        { message = { program = 'door', topic = 'state', payload = 'on', qos = 1, retain = true } }, \
        { wait_until = { received = { program = 'panel', topic = 'state' } } }, \
        { restart = { program = 'panel' } }, { wait_until = { online = 'panel' } }, { wait = 1 }]\n\
        [[board]]\nname = 'b'\nconf = 'b.conf'\nprogram = [{ name = 'door', kind = 'client' }, \
        { name = 'panel', kind = 'client', topics = ['state'], qos = 1, clean_session = false }]\n";
    for (engine, has_limit) in [("--engine=rumqttd", true), ("--engine=native", false)] {
        let files = [("scenario.toml", scenario), ("b.conf", OPEN)];
        let said = answer(&files, &[&RUN[..], &[engine]].concat());
        assert_eq!(said.contains("rumqttd sends no retained message"), has_limit, "{said}");
    }
}

#[test]
fn clients_without_an_id_that_are_refused_get_one_cause() {
    let data = tempfile::tempdir().expect("a folder");
    let mut world = World::of(live::start(hub("native", "", "").expect("a system"), data.path()));
    world.wait_until("the broker runs", |it| broker(it, "hub").run == RunState::Running);
    for _ in 0..3 {
        // A persistent session needs an id. [MQTT-3.1.3-8]
        Client::new("", false).connect(address(&world, "hub")).expect_err("it is refused");
    }
    wait_for_cause(&mut world, &["3 times", "refuses a client without an id", "identifier"]);
    world.end();
}

#[test]
fn check_advises_mqtt_5_only_with_a_session_that_outlasts_a_cut() {
    let bridge = "connection down\naddress far.example.org:1883\ntry_private false\ncleansession true\n\
                  topic room/count in 0\n";
    let said = answer(&[("pi.conf", &format!("{OPEN}{bridge}"))], &["check"]);
    assert_says(&said, &["mqttv50", "cleansession false", "bridge_session_expiry_interval"], &[]);
}

#[test]
fn check_advises_no_other_store_for_a_file_whose_main_file_it_has_not_seen() {
    let shed = format!("{OPEN}acl_file /etc/mosquitto/acl\n");
    let bridge = "connection up\naddress far.example.org:1883\ntopic plant/# out 1\n";
    let folder = folder(&[("shed.conf", &shed), ("bridge.conf", bridge), ("acl", "topic #\n")]);
    let mut check = Command::new(env!("CARGO_BIN_EXE_twinboard"));
    let output =
        check.args(["check", "shed.conf", "bridge.conf"]).current_dir(folder.path()).output();
    let said = String::from_utf8(output.expect("it ends").stdout).expect("text");
    assert_says(&said, &["saves nothing to disk"], &["persistence_file"]);
}
