//! Checks the built-in lessons. What they claim must also hold for mosquitto, both simulated and
//! real.

use twinboard_configuration::conf::builtin::LESSONS;
use twinboard_configuration::conf::scenario::SCENARIO_FILE;

use super::*;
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

#[test]
fn the_lesson_about_restoring_has_the_brokers_of_the_dual_board() {
    let options = |folder: Option<Folder>, file: &str| -> Vec<String> {
        let folder = folder.expect("built in");
        let lines = folder.files[file].lines();
        lines.filter(|line| !line.is_empty() && !line.starts_with('#')).map(str::to_owned).collect()
    };
    for file in ["board1.conf", "board2.conf"] {
        assert_eq!(
            options(Folder::builtin_lesson("restoring"), file),
            options(Folder::builtin("dual-board"), file)
        );
    }
}

/// No condition of the lesson can check this, because a monitor shows only its last state.
#[test]
fn only_a_persistent_session_brings_a_failure_that_is_over() {
    let receives_failure = |loaded: &LoadedLesson| {
        let story = finish(loaded.story(2)).expect("a run");
        story.end.entries.iter().any(|entry| {
            let Event::Packet(event) = &entry.event else { return false };
            let Some(message) = event.message() else { return false };
            let states = serde_json::from_slice::<serde_json::Value>(&message.payload);
            event.connection.cable.as_str() == "card2_monitor"
                && states.is_ok_and(|states| states["sensor_1"] == false)
        })
    };
    let built_in = Folder::builtin_lesson("restoring").expect("built in");
    for folder in [built_in, with_mosquitto("restoring")] {
        let clean = load(&folder).expect("a lesson");
        let otherwise = clean.extras[1].otherwise.as_ref().expect("a variant");
        let persistent = clean.variant(1, otherwise).expect("it fits");
        assert!(!receives_failure(&clean) && receives_failure(&persistent));
    }
}

#[cfg(all(feature = "live", target_os = "linux"))]
#[test]
#[ignore = "needs mosquitto 2.1, named by TWINBOARD_MOSQUITTO"]
fn each_part_holds_for_the_real_mosquitto() {
    use crate::run::player::COMMAND_TIMEOUT;
    use crate::run::real_mosquitto::RealMosquitto;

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
    // The questions of a series build on each other in one system. Each exercise gets its own.
    let mistakes: Vec<String> = std::thread::scope(|scope| {
        let mut threads = Vec::new();
        for (name, _) in LESSONS {
            let folder = with_mosquitto(name);
            let loaded = load(&folder).expect("a lesson");
            for series in loaded.all_series().expect("each change fits") {
                let mut questions = Vec::new();
                let tasks = series.parts.filter_map(|part| loaded.task(part));
                for task in tasks.filter(|task| task.engine.is_none()) {
                    let Answer::Change(solution) = &task.answer else {
                        questions.push(task.clone());
                        continue;
                    };
                    let (files, task) = solved(&folder, task, solution).expect("it fits");
                    threads.push(scope.spawn(move || play(name, files, vec![task])));
                }
                threads.push(scope.spawn(move || play(name, series.files, questions)));
            }
        }
        threads.into_iter().flat_map(|thread| thread.join().expect("no panic")).collect()
    });
    assert!(mistakes.is_empty(), "{}", mistakes.join("\n"));
}

/// Whether the running programs and the bridges have connected and subscribed. In simulated time
/// they all do so at the same moment, so lessons do not wait for each of them.
#[cfg(all(feature = "live", target_os = "linux"))]
fn is_ready(snapshot: &Snapshot) -> bool {
    use twinboard_messaging::mqtt::Packet;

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
    use twinboard_configuration::conf::scenario::{Condition, StepAction};

    let topic = "$SYS/broker/connection/board2/state";
    let subscribe = StepAction::Console(format!("mosquitto_sub -h board2 -R -t '{topic}'").into());
    let is_cut = |step: &Step| matches!(step.action, StepAction::Cable { .. });
    let cut = tasks[0].steps.iter().position(is_cut).expect("a cut");
    tasks[0].steps.insert(cut, subscribe.into());
    for task in tasks {
        let expected = task.expectations.iter_mut().chain(&mut task.wrong_answers);
        let mut conditions: Vec<_> = expected.map(|expected| &mut expected.condition).collect();
        for step in &mut task.steps {
            if let StepAction::WaitUntil { condition, .. } = &mut step.action
                && matches!(condition, Condition::Disconnected(_))
            {
                conditions.push(condition);
            }
        }
        for condition in conditions {
            let program = "mosquitto_sub 1".to_owned();
            let topic = topic.to_owned();
            let payload = Some("0".to_owned());
            match condition {
                Condition::Connected(_) => {
                    *condition = Condition::NotReceived { program, topic, payload };
                }
                Condition::Disconnected(_) => {
                    *condition = Condition::Received { program, topic, payload };
                }
                _ => {}
            }
        }
    }
}
