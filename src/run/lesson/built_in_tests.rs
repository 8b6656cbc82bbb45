//! Checks the built-in lessons. What they claim must also hold for mosquitto, both simulated and
//! real. And each exercise must reject typical wrong solutions with one sentence that says what is
//! missing.
//!
//! A lesson has *tasks*: questions, and exercises (`Answer::Change`), whose solution replaces a
//! text in a file or is a line for the console. `check` and `Checker` play tasks, and report each
//! claim that does not hold.

use super::*;
use crate::conf::builtin::LESSONS;
use crate::conf::scenario::SCENARIO_FILE;
use crate::run::loaded_lesson::play;
use crate::run::slices::finish;

/// The files of a built-in lesson, with mosquitto as each of its brokers.
fn with_mosquitto(name: &str) -> Folder {
    let mut folder = Folder::builtin_lesson(name).expect("built in");
    let scenario = folder.files.get_mut(SCENARIO_FILE).expect("a scenario");
    *scenario = scenario.replace("\nconf = ", "\nengine = \"mosquitto\"\nconf = ");
    folder
}

#[test]
fn each_part_holds_for_the_simulated_mosquitto() {
    let mut mistakes = Vec::new();
    for (name, _) in LESSONS {
        let found = check(&with_mosquitto(name)).expect("a lesson");
        mistakes.extend(found.iter().map(|mistake| format!("{name}: {mistake}")));
    }
    assert!(mistakes.is_empty(), "{}", mistakes.join("\n"));
}

#[cfg(all(feature = "live", target_os = "linux"))]
#[test]
#[ignore = "needs mosquitto 2.1, named by TWINBOARD_MOSQUITTO"]
fn each_part_holds_for_the_real_mosquitto() {
    use crate::run::player::COMMAND_TIMEOUT;
    use crate::testing::real_mosquitto::RealMosquitto;

    // The systems run side by side, because they mostly wait. They start one by one: otherwise the
    // first steps of each would compete with the starts of all others.
    let starting = std::sync::Mutex::new(());
    let play = |name: &str, folder: Folder, mut tasks: Vec<Task>| {
        if name == "silent-cut" {
            ask_for_notification(&mut tasks);
        }
        let turn = starting.lock().expect("no start has failed");
        let mut world = RealMosquitto::start(system(&folder).expect("a system"));
        let Ok(mut player) = ScriptPlayer::new(&mut world);
        assert_eq!(player.start_error(), None, "{name}");
        let Ok(()) = player.wait_until(player.target.now() + COMMAND_TIMEOUT, is_ready);
        assert!(is_ready(&player.snapshot), "{name} has not started");
        drop(turn);

        let mut mistakes = Vec::new();
        for task in &tasks {
            let Ok(()) =
                Checker { folder: &folder, task, mistakes: &mut mistakes }.play(&mut player);
        }
        mistakes.iter().map(|mistake| format!("{name}: {mistake}")).collect::<Vec<_>>()
    };
    // The questions of a lesson build on each other in one system. Each exercise gets its own.
    let mistakes: Vec<String> = std::thread::scope(|scope| {
        let mut threads = Vec::new();
        for (name, _) in LESSONS {
            let folder = with_mosquitto(name);
            let mut questions = Vec::new();
            for task in
                read(&folder).expect("a lesson").tasks().filter(|task| task.engine.is_none())
            {
                let Answer::Change(solution) = &task.answer else {
                    questions.push(task.clone());
                    continue;
                };
                let (files, task) = solved(&folder, task, solution).expect("it fits");
                threads.push(scope.spawn(move || play(name, files, vec![task])));
            }
            threads.push(scope.spawn(move || play(name, folder, questions)));
        }
        threads.into_iter().flat_map(|thread| thread.join().expect("no panic")).collect()
    });
    assert!(mistakes.is_empty(), "{}", mistakes.join("\n"));
}

/// Whether the running programs and the bridges have connected and subscribed. In simulated time
/// they all do so at the same moment, so lessons do not wait for each of them.
#[cfg(all(feature = "live", target_os = "linux"))]
fn is_ready(snapshot: &Snapshot) -> bool {
    use crate::mqtt::Packet;

    // For an `out` rule, the bridge of mosquitto unsubscribes.
    let has_subscribed = |cable: &str| {
        snapshot.entries.iter().any(|entry| {
            let Event::Packet(event) = &entry.event else { return false };
            event.connection.cable.as_str() == cable
                && matches!(event.packet(), Some(Packet::SubAck(_) | Packet::UnsubAck(_)))
        })
    };
    for (_, program) in snapshot.programs().filter(|(_, program)| program.run.is_alive()) {
        let subscribes = !program.setup.facts.subscribes.is_empty();
        if !program.is_online() || (subscribes && !has_subscribed(program.name.as_str())) {
            return false;
        }
    }
    let mut bridges = snapshot.brokers().flat_map(|(_, broker)| &broker.bridges);
    bridges.all(|bridge| has_subscribed(bridge.name.as_str()))
}

/// A silent cable does not show when a real mosquitto closes its connection. So these tasks read
/// the notification of its bridge, in place of the state of that bridge.
#[cfg(all(feature = "live", target_os = "linux"))]
fn ask_for_notification(tasks: &mut [Task]) {
    use crate::conf::scenario::{Condition, PrivateStep};

    let topic = "$SYS/broker/connection/board2/state";
    let subscribe = PrivateStep::Console(format!("mosquitto_sub -h board2 -R -t '{topic}'"));
    let is_cut = |step: &Step| matches!(step.action, StepAction::Cable { .. });
    let cut = tasks[0].steps.iter().position(is_cut).expect("a cut");
    tasks[0].steps.insert(cut, StepAction::from(subscribe).into());
    for task in tasks {
        for expected in task.expectations.iter_mut().chain(&mut task.wrong_answers) {
            let program = "mosquitto_sub 1".to_owned();
            let topic = topic.to_owned();
            let payload = Some("0".to_owned());
            match expected.condition {
                Condition::Connected(_) => {
                    expected.condition = Condition::NotReceived { program, topic, payload };
                }
                Condition::Disconnected(_) => {
                    expected.condition = Condition::Received { program, topic, payload };
                }
                _ => {}
            }
        }
    }
}

/// One row for each exercise, in order: its lesson, and two wrong solutions. Each of those is a
/// text in place of the right one, and the end of the sentence that must reject it.
const WRONG_SOLUTIONS: [(&str, [(&str, &str); 2]); 16] = [
    (
        "first-message",
        [
            (r#"topics = ["window"]"#, r#"Ben has not received "open" on door"#),
            (r#"topics = ["door window"]"#, r#"Ben has not received "shut" on window"#),
        ],
    ),
    (
        "topics",
        [
            ("House/+", r#"Carla has not received "21" on house/kitchen/temperature"#),
            ("/house/kitchen", r#"Carla has not received "21" on house/kitchen/temperature"#),
        ],
    ),
    (
        "last-will",
        [
            (
                r#"payload = "gone" }, topics = ["pump/state"]"#,
                r#"Late has not received "gone" on pump/state"#,
            ),
            (r#"payload = "gone" }, qos = 1"#, r#"Late has not received "gone" on pump/state"#),
        ],
    ),
    (
        "last-will",
        [
            (
                "mosquitto_sub -t other --will-topic pump/state --will-payload stuck",
                r#"mosquitto_sub 1 has not received "off" on pump/set"#,
            ),
            (
                "mosquitto_sub -t pump/set --will-topic pump/set --will-payload stuck",
                r#"Watcher has not received "stuck" on pump/state"#,
            ),
        ],
    ),
    (
        "lower-qos",
        [
            (
                r#"name = "anna", kind = "tally", topic = "careful", qos = 1, clean_session = true"#,
                "Anna has missed 10 messages",
            ),
            (
                r#"name = "anna", kind = "tally", topic = "fast", qos = 1"#,
                "Anna has received no message",
            ),
        ],
    ),
    (
        "who-remembers",
        [
            ("max_queued_messages 40", "Persistent has missed 10 messages"),
            ("max_queued_messages 49", "Persistent has missed 1 message"),
        ],
    ),
    (
        "same-id",
        [
            (
                "name = \"second\"\nkind = \"sensors\"\nclient_id = \"sensor\"\nforgets = true",
                " is not connected",
            ),
            ("name = \"second\"\nkind = \"sensors\"\nclient_id = \"sensor\"", " is not connected"),
        ],
    ),
    (
        "passwords",
        [("", "Ben is not connected"), ("# allow_anonymous true", "Ben is not connected")],
    ),
    (
        "whose-in",
        [
            ("sensors/# out", r#"Ben has not received "open" on sensors/door"#),
            ("sensors/door both", r#"Anna has not received "open" on sensors/window"#),
        ],
    ),
    (
        "qos",
        [
            ("topic qos0 in 1", "Tally 0 has received no message"),
            ("topic qos0 both 0", "Tally 0 has missed 50 messages"),
        ],
    ),
    (
        "retained",
        [
            (
                "bridge_outgoing_retain true\ntopic room/# out 1",
                r#"Late 2 has received "21" on room/temperature"#,
            ),
            ("topic room/# in 1", r#"Early 2 has not received "21" on room/temperature"#),
        ],
    ),
    (
        "both-wrote",
        [
            ("light in", r#"Lamp 1 has not received "off" on light"#),
            ("other both", r#"Lamp 1 has not received "off" on light"#),
        ],
    ),
    (
        "silent-cut",
        [
            ("keepalive_interval 10", "the bridge has not noticed the cut"),
            ("keepalive_interval 12", "the bridge has not noticed the cut"),
        ],
    ),
    ("triangle", [("topic news out 1", " duplicates"), ("topic news both 2", " duplicates")]),
    (
        "renamed",
        [
            (
                "topic light out 1 house/ garden/house/",
                r#"Reader has not received "21" on garden/house/temperature"#,
            ),
            (
                "topic + out 1 house/ garden/house/",
                r#"Reader has not received "off" on garden/house/kitchen/oven"#,
            ),
        ],
    ),
    (
        "false-defaults",
        [
            (", forgets = true", "Display shows sensor 2 as OK"),
            (r#", forgets = true, address = "localhost:1884""#, "Display shows sensor 2 as OK"),
        ],
    ),
];

#[test]
fn each_exercise_rejects_wrong_solutions_in_one_sentence() {
    let mut table = WRONG_SOLUTIONS.into_iter();
    let mut failures = Vec::new();
    for (name, _) in LESSONS {
        let folder = Folder::builtin_lesson(name).expect("built in");
        for task in read(&folder).expect("a lesson").tasks() {
            let Answer::Change(solution) = &task.answer else { continue };
            let (lesson, wrong_solutions) = table.next().expect("each exercise is in the table");
            assert_eq!(lesson, *name);
            for (new, expected) in wrong_solutions {
                let wrong = Solution { new: new.to_owned(), ..solution.clone() };
                let (files, task) = solved(&folder, task, &wrong).expect("it fits");
                let unmet = finish(play(&files, &[&task])).map(|story| story.unmet);
                if !matches!(&unmet, Ok(Some(why)) if why.ends_with(expected) && !why.contains(';'))
                {
                    failures.push(format!("{name}, {new}: {unmet:?}"));
                }
            }
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}
