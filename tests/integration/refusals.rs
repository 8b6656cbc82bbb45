//! A broker that turns away a built-in program or a bridge again and again is named, with its reason.

use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::system::{Command, System};

use crate::common::answer::{BOTH_WORLDS, answer_in, assert_says, with_script};
use crate::common::live;
use crate::common::process::free_port;
use crate::common::world::{BRIDGE, World};

/// The causes in the report of a built-in system whose config file has more lines.
fn causes(system: &str, (conf, lines): (&str, &str), steps: &[&str], command: &[&str]) -> String {
    let folder = with_script(system, steps);
    let file = folder.path().join(conf);
    let text = std::fs::read_to_string(&file).expect("a config file");
    std::fs::write(
        file,
        text.replacen("\nallow_anonymous", &format!("\n{lines}\nallow_anonymous"), 1),
    )
    .expect("a file");
    let (said, _) = answer_in(folder.path(), command);
    assert_says(&said, &["published"], &[]);
    let causes = said.lines().filter(|line| line.trim_start().starts_with("cause"));
    causes.collect::<Vec<_>>().join("\n")
}

fn check_limits(command: &[&str]) {
    let said = causes("dual-board", ("board2.conf", "max_packet_size 100"), &["wait = 3"], command);
    assert_says(&said, &["`card2_monitor`", "SUBSCRIBE", "100 bytes", "max_packet_size"], &[]);
    // Mosquitto 2.0.11 lets in some clients more than its limit.
    let mut steps = vec!["console = 'mosquitto_sub -h board2 -t a'"; 4];
    steps.push("wait = 4");
    let said = causes("dual-board", ("board2.conf", "max_connections 1"), &steps, command);
    assert_says(&said, &["times: `board2` refused a connection: max_connections"], &["no reason"]);
}

#[test]
fn a_limit_that_keeps_a_program_out_is_named() {
    BOTH_WORLDS.into_iter().for_each(check_limits);
}

#[test]
#[ignore = "needs mosquitto"]
fn a_limit_of_mosquitto_that_keeps_a_program_out_is_named() {
    check_limits(&[BOTH_WORLDS[1], &["--engine", "mosquitto"]].concat());
}

#[test]
fn a_bridge_whose_packet_is_too_large_is_named() {
    let publish =
        format!("console = 'mosquitto_pub -h board1 -q 1 -t count -m {}'", "x".repeat(1_500));
    let steps = ["wait = 2", &publish, "wait = 60"];
    let said = causes("counting", ("board2.conf", "max_packet_size 200"), &steps, &["sim"]);
    assert_says(&said, &["the bridge `bridge_to_broker2`", "200 bytes"], &[]);
}

#[test]
fn another_refusal_has_the_reason_of_the_broker() {
    for (line, reason) in [("retain_available false", "retained"), ("max_qos 1", "QoS")] {
        let said = causes("dual-board", ("board2.conf", line), &["wait = 10"], &["sim"]);
        let mut lines = said.lines().filter(|line| line.contains("`card2_monitor` lost its"));
        assert!(lines.any(|line| line.contains(reason)), "{line}: {said}");
    }
}

#[test]
fn only_equal_refusals_are_merged() {
    let steps = ["a", "b", "a"].map(|topic| {
        format!("console = 'mosquitto_pub -h board1 -i p -q 1 -t {topic} -m {}'", "x".repeat(900))
    });
    let steps: Vec<_> = steps.iter().flat_map(|step| [step, "wait = 2"]).collect();
    let said = causes("counting", ("board1.conf", "message_size_limit 200"), &steps, &["sim"]);
    let [twice, once] = said.lines().collect::<Vec<_>>()[..] else { panic!("{said}") };
    assert_says(twice, &["2 times", "on a "], &[]);
    assert_says(once, &["on b "], &["times"]);
}

#[test]
fn restarts_and_cuts_are_no_refusals() {
    let round =
        ["restart = { broker = 'board1' }", "wait = 1", "reset = 'card2_monitor'", "wait = 0.5"];
    for world in BOTH_WORLDS {
        assert_eq!(causes("dual-board", ("board1.conf", ""), &round.repeat(3), world), "");
    }
}

/// No script can wait for a failed attempt, and Windows takes seconds to refuse a connection.
fn check_mistyped_port(engine: &str) {
    let address = format!("localhost:{}", free_port());
    let mut folder = Folder::builtin("dual-board").expect("a built-in scenario");
    let conf = folder.files.get_mut("board2.conf").expect("a config file");
    *conf = conf.replace("localhost:1883", &address);
    let opened = folder.open_with("host", &[engine.parse().expect("an engine")]);
    let system = System::new("dual-board", opened.expect("a scenario")).expect("a valid system");
    let data = tempfile::tempdir().expect("a folder");
    let mut world = World::of(live::start(system, data.path()));
    world.wait_until("the bridge has failed", |snapshot| {
        snapshot.disconnected_parts().iter().any(|part| part.name == BRIDGE)
    });
    world.execute_ok(Command::Judge);
    let notes = world.snapshot().verdict.notes_text();
    world.end();
    let cause = notes.lines().find_map(|note| note.strip_prefix("cause: ")).expect(&notes);
    assert_says(cause, &["the bridge `bridge_to_broker1` is not connected", &address], &[]);
}

#[test]
fn a_bridge_to_a_mistyped_port_is_named() {
    check_mistyped_port("native");
    check_mistyped_port("rumqttd");
}

#[test]
#[ignore = "needs mosquitto"]
fn a_bridge_of_mosquitto_to_a_mistyped_port_is_named() {
    check_mistyped_port("mosquitto");
}

#[test]
fn a_drop_by_message_size_limit_blames_no_other_option() {
    let publish =
        format!("console = 'mosquitto_pub -h board1 -q 1 -t count -m {}'", "x".repeat(900));
    let folder = with_script("counting", &["wait = 2", &publish, "wait = 2"]);
    let file = folder.path().join("board1.conf");
    let text = std::fs::read_to_string(&file).expect("a config file");
    std::fs::write(file, format!("message_size_limit 200\n{text}")).expect("a file");
    let (said, _) = answer_in(folder.path(), &["sim"]);
    assert_says(&said, &["message_size_limit"], &["max_packet_size"]);
}
