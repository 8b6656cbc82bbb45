//! Tests what the lines of the console print, and where their messages go. Lines are numbered from
//! 1, and their clients are called "mosquitto_sub 1" and so on.
//!
//! Most tests run the dual board in a [`SimLab`]. Its brokers have the ports 1883 and 1884, and its
//! bridge forwards `sensors/card1` from the first to the second.

use std::assert_matches;

use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::system::{Action, CableName, Command, NodeName, System};
use twinboard_messaging::mqtt::{Direction, Message, QoS, Topic};

use super::Printed;
use crate::verdict::journey::{Hop, HopState, Journey, Loss};
use crate::world::fixtures::SimLab;

const BRIDGE: &str = "bridge_to_broker1";

/// The simulated dual board after these lines.
fn lab(lines: &[&str]) -> SimLab {
    let mut lab = SimLab::builtin("dual-board");
    for line in lines {
        run(&mut lab, line);
    }
    lab
}

/// Runs a line, and returns what it has printed so far.
fn run(lab: &mut SimLab, line: &str) -> String {
    let count = lab.console(line).snapshot().lab.console.len();
    output_of_line(lab, count)
}

/// What the line with this number has printed.
fn output_of_line(lab: &mut SimLab, number: usize) -> String {
    let run = lab.snapshot().lab.console.remove(number - 1);
    let printed = run.output.iter().map(|(_, printed)| match printed {
        Printed::Message { text, .. } | Printed::Remark(text) | Printed::Error(text) => &**text,
    });
    printed.collect::<Vec<_>>().join("\n")
}

/// What has become of the message of the line with this number.
fn journey(lab: &mut SimLab, number: usize) -> Journey {
    let snapshot = lab.snapshot();
    snapshot.lab.console[number - 1].journey(&snapshot.follower()).expect("a message")
}

/// The state of the hop of a line's message to the bridge, the program or the client with this
/// name.
fn hop_state(lab: &mut SimLab, number: usize, to: &str) -> Option<HopState> {
    let leads_to_receiver = |hop: &Hop| {
        hop.to.cable() == Some(to) || hop.to.session().is_some_and(|id| id.as_str() == to)
    };
    Some(journey(lab, number).hops.into_iter().find(leads_to_receiver)?.state)
}

fn is_running(lab: &mut SimLab, name: &str) -> bool {
    lab.snapshot()
        .programs()
        .any(|(_, program)| program.name.as_str() == name && program.run.is_alive())
}

#[test]
fn a_subscriber_gets_what_a_publisher_sends() {
    let mut lab = lab(&["mosquitto_sub -t 'lamp/+' -v"]);
    run(&mut lab, "mosquitto_pub -t lamp/1 -m on");
    run(&mut lab, "mosquitto_pub -p 1884 -t lamp/2 -m on -q 1 -r");
    assert_eq!(hop_state(&mut lab, 2, "mosquitto_sub 1"), Some(HopState::Delivered));
    assert_matches!(
        hop_state(&mut lab, 2, BRIDGE),
        Some(HopState::NoRule { direction: Direction::In, .. })
    );
    assert!(journey(&mut lab, 3).stops().any(|hop| hop.state == HopState::NoSubscriber));
    assert_eq!(output_of_line(&mut lab, 1), "lamp/1 on");
    assert!(is_running(&mut lab, "mosquitto_sub 1") && !is_running(&mut lab, "mosquitto_pub 3"));
    assert!(lab.snapshot().verdict.is_kept());
}

#[test]
fn the_answer_follows_a_message_over_a_bridge() {
    let mut lab = lab(&[]);
    let line = r#"mosquitto_pub -q 2 -t sensors/card1 -m '{"sensor_2": false}'"#;
    run(lab.cut(BRIDGE), line);
    assert_eq!(hop_state(&mut lab, 1, BRIDGE), Some(HopState::Queued));
    assert_eq!(hop_state(lab.mend(BRIDGE), 1, "card2_monitor"), Some(HopState::Delivered));
}

#[test]
fn a_message_that_a_cable_has_dropped_is_lost_or_stalled() {
    let publish = |qos| format!("mosquitto_pub -q {qos} -t sensors/card1 -m '{{}}'");
    let mut lab = lab(&[]);
    run(lab.drop_next(BRIDGE), &publish(0));
    assert_eq!(hop_state(&mut lab, 1, BRIDGE), Some(HopState::Lost(Loss::OnCable)));
    run(lab.drop_next(BRIDGE), &publish(1));
    assert_eq!(hop_state(&mut lab, 2, BRIDGE), Some(HopState::Stalled(CableName::new(BRIDGE))));
    assert_eq!(hop_state(lab.execute(Command::Reconnect), 2, BRIDGE), Some(HopState::Delivered));
}

#[test]
fn a_count_leaves_the_other_messages_in_the_queue() {
    for flags in ["-V 5 -q 1", "-V 311 -q 1", "-V 5 -q 2"] {
        // `-E` ends the client after its SUBACK, `-C n` after n messages, and `-W n` after n
        // seconds.
        let read = |end: &str| format!("mosquitto_sub -t job -c -i worker {flags} {end}");
        let mut lab = lab(&[&read("-E")]);
        for number in 1..=4 {
            run(&mut lab, &format!("mosquitto_pub -t job -q 2 -m {number}"));
        }
        assert_eq!(
            ["-C 1", "-C 2", "-W 1"]
                .map(|end| run(&mut lab, &read(end))
                    .replace("Connected; its session was kept.\n", "")),
            ["1", "2\n3", "4\nTimed out."],
            "{flags}"
        );
    }
}

#[test]
fn with_mqtt_5_a_subscriber_that_is_interrupted_keeps_its_will() {
    let with = |will: &str, flags: &str| {
        format!("mosquitto_sub -t a --will-topic gone --will-payload {will} {flags}")
    };
    let lines = [
        with("stopped", "-V 5"),
        with("late", "-V 5 -W 1"),
        with("old", "-W 1"),
        with("done", "-V 5 -E"),
    ];
    let mut lab = lab(&["mosquitto_sub -t gone"]);
    for line in lines {
        run(&mut lab, &line);
    }
    assert_eq!(output_of_line(lab.act("mosquitto_sub 2", Action::Stop), 1), "late\nstopped");
    assert!(lab.snapshot().verdict.is_kept());
}

#[test]
fn retained_messages_are_read_and_deleted() {
    let mut lab = lab(&["mosquitto_pub -t r/1 -m a -r", "mosquitto_pub -t r/2 -m b -r"]);
    assert_eq!(run(&mut lab, "mosquitto_sub -t 'r/#' -W 1"), "a\nb\nTimed out.");
    assert_eq!(run(&mut lab, "mosquitto_sub -t 'r/#' -C 1"), "a");
    assert_eq!(run(&mut lab, "mosquitto_sub -t 'r/#' -W 1 -T r/1"), "b\nTimed out.");
    assert_eq!(run(&mut lab, "mosquitto_sub -t 'r/#' -W 1 -R"), "Timed out.");
    run(&mut lab, "mosquitto_pub -t r/1 -n -r");
    assert_eq!(run(&mut lab, "mosquitto_sub -t 'r/#' --remove-retained --retained-only"), "b");
    assert_eq!(run(&mut lab, "mosquitto_sub -t 'r/#' -W 1"), "Timed out.");
    assert!((3..=9).all(|number| !is_running(&mut lab, &format!("mosquitto_sub {number}"))));
}

#[test]
fn a_persistent_session_gets_what_was_queued() {
    for version in ["31", "311", "5"] {
        let line = format!("mosquitto_sub -t job -q 1 -c -i worker -V {version}");
        let mut lab = lab(&[&line]);
        lab.act("mosquitto_sub 1", Action::Stop);
        run(&mut lab, "mosquitto_pub -t job -q 1 -m work --repeat 2");
        assert_eq!(hop_state(&mut lab, 2, "worker"), Some(HopState::Queued));
        let printed = run(&mut lab, &line);
        assert_eq!(printed.matches("work").count(), 2, "{version}: {printed}");
        assert!(lab.snapshot().lab.mistakes.is_empty());
    }
}

#[test]
fn only_a_killed_client_has_its_will_published() {
    let with_will = "mosquitto_sub -t a --will-topic gone --will-payload";
    let mut lab =
        lab(&["mosquitto_sub -t gone", &format!("{with_will} 2"), &format!("{with_will} 3")]);
    lab.act("mosquitto_sub 2", Action::Stop).act("mosquitto_sub 3", Action::Kill);
    assert_eq!(output_of_line(&mut lab, 1), "3");
}

#[test]
fn a_line_reaches_only_the_running_brokers_of_the_lab() {
    let mut lab = lab(&[]);
    for (flags, words) in [
        ("-h broker.example.org", "reaches only the lab's brokers, and not `broker.example.org`"),
        ("-p 22", "no broker has port 22. Write -p 1883 for Board 1"),
        ("-h board1 -p 1884", "`board1` has port 1883, and not 1884"),
    ] {
        let answer = run(&mut lab, &format!("mosquitto_pub -t a -m b {flags}"));
        assert!(answer.contains(words), "{answer}");
    }
    run(&mut lab, "mosquitto_pub -t a -m b -h 'board 2'");
    assert_eq!(journey(&mut lab, 4).visits[0].broker.name(), "board2");
    let refused = run(lab.act("board1", Action::Kill), "mosquitto_pub -t a -m b");
    assert_eq!(refused, "Connection refused: the broker of Board 1 does not run.");
}

#[test]
fn the_clients_and_their_output_are_limited() {
    let mut lab = lab(&["mosquitto_sub -t a", "mosquitto_pub -t a -m b --repeat 500"]);
    let first = lab.snapshot().lab.console.remove(0);
    assert_eq!((first.output.len(), first.dropped), (200, 300));
    for _ in 1..super::MAX_RUNNING {
        assert_eq!(run(&mut lab, "mosquitto_sub -t a"), "");
    }
    assert!(run(&mut lab, "mosquitto_sub -t a").ends_with("Stop one of them first."));
}

#[test]
fn a_payload_that_a_board_ignores_is_named_but_an_extra_key_is_no_reason() {
    let publish = |payload: &str| format!("mosquitto_pub -t sensors/card1 -q 1 -m '{payload}'");
    let mut lab = lab(&[]);
    // It would publish its own state again.
    lab.act("card1_monitor", Action::Stop);
    run(&mut lab, &publish(r#"{"sensor_2": false, "rssi": -60}"#));
    let snapshot = lab.snapshot();
    let (_, display) = snapshot.programs().last().expect("the display");
    assert!(
        display
            .state
            .sensors()
            .any(|sensor| sensor.name == 2.into() && sensor.state == Some(false))
    );
    assert!(snapshot.lab.mistakes.is_empty());
    run(&mut lab, &publish("sensor 2 is broken"));
    let mistakes = lab.snapshot().lab.mistakes;
    assert!(mistakes.iter().any(|mistake| mistake.what.contains("ignored")), "{mistakes:?}");
}

#[test]
fn a_payload_of_a_built_in_program_is_no_mistake_of_the_user() {
    let topic = Topic::parse("sensors/card1").expect("a topic");
    let message = Message::new(topic, "an old format", QoS::AtLeastOnce, false);
    let command = Command::Message { program: NodeName::new("card1_monitor"), message };
    let snapshot = lab(&[]).execute(command).snapshot();
    assert!(snapshot.programs().any(|(_, program)| program.state.ignored.is_some()));
    assert!(snapshot.lab.mistakes.is_empty(), "{:?}", snapshot.lab.mistakes);
}

#[test]
fn the_greenhouse_obeys_a_command_over_its_bridge() {
    let mut lab = SimLab::builtin("greenhouse");
    let set = |value: &str| format!("mosquitto_pub -p 1885 -t greenhouse/window/set -m {value}");
    run(&mut lab, "mosquitto_sub -p 1885 -t greenhouse/window -t greenhouse/status -R");
    run(&mut lab, &set("ajar"));
    run(&mut lab, &set("broken"));
    lab.act("climate", Action::Kill);
    assert_eq!(output_of_line(&mut lab, 1), "ajar\noffline");
    let mistakes = lab.snapshot().lab.mistakes;
    assert!(
        mistakes.iter().any(|mistake| mistake.what.contains("cannot be \"broken\"")),
        "{mistakes:?}"
    );
}

#[test]
fn a_script_with_a_line_for_no_broker_is_refused() {
    let mut folder = Folder::builtin("dual-board").expect("a built-in scenario");
    let step = "\n[[step]]\nconsole = 'mosquitto_pub -p 9 -t a -m b'\n";
    folder.files.get_mut("scenario.toml").expect("a scenario").push_str(step);
    let error =
        System::build("lab", folder.open("host").expect("a scenario")).expect_err("no broker");
    assert!(error.contains("no broker has port 9"), "{error}");
}

#[test]
fn a_client_with_the_id_of_a_built_in_program_is_told_to_stop_that_and_the_newest_is_first() {
    let ids = ["card2_monitor", "global_display"];
    for order in [[0, 1], [1, 0]] {
        let mut lab = lab(&[]);
        for id in order.map(|index| ids[index]) {
            run(&mut lab, &format!("mosquitto_sub -p 1884 -t a -i {id}"));
            lab.wait(std::time::Duration::from_secs(20));
            let newest = &lab.snapshot().lab.mistakes[0];
            assert_eq!(newest.session.client.as_str(), id);
            assert!(newest.to_string().contains("stop the built-in program"), "{newest}");
        }
    }
}
