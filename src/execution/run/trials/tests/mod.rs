//! Checks the trials of `twinboard test` by playing whole tests in simulated time.
//!
//! Each test gives `play` a plan, which chooses the trials, and the model of a [`Lamp`] with one
//! [`Habit`]. Most then look at the `first_finding`.

mod advice;
mod lamp;
mod network;
mod pubrel;
mod targets;

use std::time::Duration;

use strum::IntoEnumIterator;
use twinboard_configuration::system::{Action, HostName, NodeName};
use twinboard_messaging::mqtt::{Message, QoS, Topic};

use self::lamp::{Habit, LIBRARIES, Lamp, Library, Model};
use self::network::Network;
use super::player::Look;
use super::results::TestRuling;
use super::{Grade, Next, Plan, Results, Step, Subject, Tester, Trial, Who};
use crate::trace::Event;
use crate::trace::fact::Fact;
use crate::world::lab_view::CommandView;

const PAHO_PYTHON: Library = LIBRARIES[0];
const PUB_SUB_CLIENT: Library = LIBRARIES[10];
const TICK: Duration = Duration::from_millis(250);
/// Times between two readings of the lamp.
const PERIODS: [Duration; 4] = [
    Duration::from_millis(500),
    Duration::from_secs(3),
    Duration::from_secs(20),
    Duration::from_mins(1),
];

/// A full test with all trials, in which the lamp must answer `ON` on `lamp/set`.
fn plan() -> Plan {
    let subject =
        Subject { board: HostName::new("broker"), who: Who::Program(NodeName::new("lamp")) };
    let command =
        Message::new(Topic::parse("lamp/set").expect("a topic"), "ON", QoS::AtLeastOnce, false);
    Plan {
        is_thorough: true,
        sees_closed_ports: true,
        command: Some(command),
        ..Plan::new(subject, Trial::iter())
    }
}

/// A quick test with one trial.
fn only(trial: Trial) -> Plan {
    Plan { is_thorough: false, trials: vec![trial], ..plan() }
}

/// A lamp that uses paho Python, and has a reading every three seconds.
fn paho(habit: Habit) -> Model {
    Model { library: PAHO_PYTHON, period: PERIODS[1], habit }
}

fn play(plan: Plan, model: Model) -> Results {
    let (results, _) = play_timed(plan, model);
    results
}

/// Plays a test, and returns its results and the simulated time that it has taken.
fn play_timed(plan: Plan, model: Model) -> (Results, Duration) {
    play_watched(plan, model, |_, _, _| {})
}

/// Like `play_timed`. `watch` sees each answer of the tester, the results so far, and the time.
fn play_watched(
    plan: Plan,
    model: Model,
    mut watch: impl FnMut(&Next, &Results, Duration),
) -> (Results, Duration) {
    let program = plan.subject.program().expect("a program").clone();
    let mut network = Network::new(plan.subject.clone());
    let mut tester = Tester::new(plan);
    let mut process: Option<Lamp> = None;
    let mut was_on = false;
    loop {
        was_on = process.as_ref().map_or(was_on, |lamp| lamp.is_on);
        // Like the live world, it keeps only the end of the output.
        let tail = &network.output[network.output.len().saturating_sub(1_000)..];
        let view = CommandView {
            output: tail.into(),
            line_breaks: network.output.matches('\n').count(),
            ..CommandView::default()
        };
        let look = Look {
            entries: std::mem::take(&mut network.entries),
            now: network.now,
            program: Some(view),
        };
        let ended = |action| Event::Node { node: program.clone(), action };
        let next = tester.advance(look);
        watch(&next, &tester.results, network.now);
        let end = match next {
            Next::Done => return (tester.results, network.now),
            Next::Send(Step::StartProgram) => {
                process = Some(Lamp::start(model, network.now, was_on));
                network.record(Fact::ProgramStarted { program: program.clone() });
                None
            }
            Next::Send(Step::KillProgram) => Some(ended(Action::Kill)),
            Next::Send(Step::AskToStop) => {
                process.as_ref().filter(|lamp| lamp.stop(&mut network)).map(|_| ended(Action::Stop))
            }
            Next::Send(step) => {
                network.carry_out(step);
                None
            }
            Next::Wait => {
                network.pass(TICK / 2);
                let crash = process.as_mut().and_then(|lamp| lamp.run(&mut network).err());
                network.pass(TICK / 2);
                let is_success =
                    process.as_ref().is_some_and(|lamp| lamp.has_finished(network.now));
                let ending = Fact::ProgramEnded { program: program.clone(), is_success };
                if is_success || crash.is_some() { Some(ending.into()) } else { None }
            }
        };
        if let Some(event) = end {
            process = None;
            network.record(event);
            network.reset();
        }
    }
}

/// Lamps with this habit, for each period with another library. A full run has three libraries for
/// each period.
fn models(habit: Habit) -> impl Iterator<Item = Model> {
    let libraries =
        LIBRARIES.into_iter().filter(|library| library.keep_alive > 0).cycle().skip(habit as usize);
    let count = PERIODS.len() * if crate::testing::sample::is_full() { 3 } else { 1 };
    libraries.zip(PERIODS.into_iter().cycle()).take(count).map(move |(library, period)| Model {
        library,
        period,
        habit,
    })
}

/// The first trial that is not `ok`, as "warn reset: …". Empty if all are.
fn first_finding(results: &Results) -> String {
    assert_eq!(results.failure, None);
    let found = results.outcomes.iter().find(|outcome| {
        // Most lamps subscribe with QoS 1.
        let has_no_qos2 = (outcome.trial, outcome.grade) == (Trial::Pubrel, Grade::Skipped);
        outcome.grade != Grade::Ok
            && !has_no_qos2
            && !(cfg!(windows) && outcome.trial == Trial::Stop)
    });
    found.map_or_default(|outcome| {
        format!("{} {}: {}", outcome.grade, outcome.trial.name(), outcome.text)
    })
}

/// Each case has a habit, the grade and trial of its first finding, and words from that finding.
fn assert_findings(cases: &[(Habit, &str, &str)]) {
    let mut wrong = Vec::new();
    for &(habit, start, words) in cases {
        for model in models(habit) {
            let results = play(plan(), model);
            let found = first_finding(&results);
            let has_failed = results.ruling() == TestRuling::Failed;
            if found.split(':').next() != Some(start)
                || !found.contains(words)
                || has_failed != start.starts_with("FAIL")
            {
                wrong.push(format!(
                    "{habit:?}, {}, {:?}: {found}; {}",
                    model.library.name,
                    model.period,
                    results.summary()
                ));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn a_correct_program_passes_with_each_library_and_period() {
    for (library, period) in
        LIBRARIES.into_iter().flat_map(|library| PERIODS.map(|period| (library, period)))
    {
        let results = play(plan(), Model { library, period, habit: Habit::Correct });
        let expected = if library.keep_alive == 0 {
            "warn silence: with a keep-alive of 0, it cannot notice a silent link"
        } else {
            ""
        };
        assert_eq!(
            (&*first_finding(&results), results.ruling()),
            (expected, TestRuling::Passed),
            "{} {period:?}",
            library.name
        );
    }
}

#[test]
fn harmless_habits_are_no_difference() {
    let habits = [
        Habit::StartUpTopic,
        Habit::IrregularTopic,
        Habit::ManyTopics,
        Habit::TwoConnections,
        Habit::RandomTopics,
        Habit::QuickBackOff,
    ];
    assert_findings(&habits.map(|habit| (habit, "", "")));
    for habit in habits {
        assert_eq!(
            first_finding(&play(Plan { command: None, ..only(Trial::Reset) }, paho(habit))),
            "",
            "{habit:?}"
        );
    }
}

#[test]
fn mistakes_in_connecting_are_found() {
    assert_findings(&[
        (Habit::NeedsBroker, "warn late-broker", "it ended"),
        (Habit::Crashes, "FAIL reset", "it ended"),
        (Habit::NeverReconnects, "FAIL reset", "did not reconnect"),
        (Habit::SecondConnectionDies, "FAIL reset", "1 of its 2 connections"),
        (Habit::NoPause, "FAIL reset", "tried to connect"),
        (Habit::ShortPause, "warn reset", "with none on a busy machine"),
        (Habit::GivesUpIfRefused, "warn refusal", "did not reconnect"),
    ]);
    let dropped = Model { library: PUB_SUB_CLIENT, ..paho(Habit::NoLoop) };
    assert!(first_finding(&play(plan(), dropped)).starts_with("FAIL reset"));
    // A lamp that publishes often may leave it to TCP to notice, and gets only a warning.
    let silence = |period| {
        first_finding(&play(only(Trial::Silence), Model { period, ..paho(Habit::NeverNotices) }))
    };
    assert!(
        silence(Duration::from_hours(1)).starts_with("FAIL")
            && silence(PERIODS[0]).starts_with("warn")
    );
}

#[test]
fn what_does_not_come_back_fails_and_other_differences_are_warnings() {
    assert_findings(&[
        (Habit::SubscribesOnce, "FAIL empty-disk", "subscribe to lamp/set"),
        (Habit::OnlineOnce, "FAIL reset", "says `offline`"),
        (Habit::QueuesOffline, "FAIL reset", "says `offline`"),
        (Habit::StopsPublishing, "FAIL reset", "no longer publishes on lamp/temperature"),
        (Habit::EventsDie, "FAIL reset", "topics that change"),
        (Habit::CleanSession, "warn reset", "clean session"),
        (Habit::StateOnce, "warn empty-disk", "lamp/state was not published"),
        (Habit::DropsReadings, "warn reset", "never arrived"),
        (Habit::AddsTimers, "warn reset", "more often"),
        (Habit::AddsSubscriptions, "warn restart", "more subscriptions"),
        (Habit::ChangesTopic, "warn reset", "lamp/None in place of lamp/temperature"),
    ]);
}

#[test]
fn the_command_shows_whether_it_still_works() {
    assert_findings(&[
        (Habit::AnswersOnOldConnection, "FAIL reset", "no longer answers"),
        (Habit::AddsHandlers, "warn reset", "with 2 messages"),
        (Habit::ResetsState, "warn reset", "overwrote `ON`"),
        (Habit::ForgetsState, "warn restore", "overwrote `ON`"),
    ]);
    let mut plan = only(Trial::Reset);
    plan.command.iter_mut().for_each(|command| command.payload = "unknown".into());
    let results = play(plan, paho(Habit::Correct));
    assert!(
        results.introduction[1].contains("has no answer")
            && results.not_checked().is_some_and(|text| text.contains("acts on"))
    );
}

#[test]
fn the_harmful_payload_is_named() {
    assert_eq!(
        first_finding(&play(only(Trial::Payloads), paho(Habit::LeavesAfterEachMessage))),
        ""
    );
    assert_findings(&[
        (Habit::NeedsUtf8, "FAIL payloads", "not UTF-8"),
        (Habit::DiesLater, "FAIL payloads", "after bytes that are not UTF-8"),
        (Habit::NeedsObject, "FAIL payloads", "`[1]`"),
        (Habit::DiesOfRequest, "FAIL payloads", "response topic"),
        (Habit::DiesOfBrokenRequest, "FAIL payloads", "a request with broken JSON"),
        (Habit::NeedsCorrelationData, "FAIL payloads", "without correlation data"),
        (Habit::HandlerDies, "FAIL payloads", "`null`"),
        (Habit::SmallBuffer, "warn payloads", "large"),
    ]);
}

#[test]
#[cfg_attr(windows, ignore = "Windows has no trial `stop`")]
fn a_false_status_and_a_slow_stop_are_found() {
    assert_findings(&[
        (Habit::NoWill, "warn kill", "no will"),
        (Habit::OnlyAnnounces, "warn kill", "is still `online`"),
        (Habit::Heartbeat, "skip kill", "no will"),
        (Habit::WillNotRetained, "FAIL kill", "not retained"),
        (Habit::LeavesSilently, "FAIL stop", "after DISCONNECT"),
        (Habit::IgnoresSigterm, "warn stop", "killed 10 s after"),
    ]);
}

#[test]
fn an_answer_on_a_regular_topic_is_found_by_its_time() {
    for period in PERIODS.into_iter().skip(1).chain([Duration::from_secs(1)]) {
        let model = |habit| Model { period, ..paho(habit) };
        let plan = Plan { trials: vec![Trial::Reset, Trial::Restart, Trial::Payloads], ..plan() };
        for habit in [Habit::RegularState, Habit::AnswerResetsTimer] {
            let results = play(plan.clone(), model(habit));
            assert_eq!(
                results.introduction[1], "It answers the command on lamp/state.",
                "{habit:?} {period:?}"
            );
            assert_eq!(first_finding(&results), "", "{habit:?} {period:?}");
        }
        let found = first_finding(&play(plan.clone(), model(Habit::RegularStateGoesDeaf)));
        assert!(
            found.starts_with("FAIL reset") && found.contains("no longer answers"),
            "{period:?}: {found}"
        );
        let command =
            plan.command.clone().map(|command| Message { payload: "unknown".into(), ..command });
        let ignored = play(Plan { command, ..plan }, model(Habit::RegularState));
        assert!(ignored.introduction[1].contains("has no answer"), "{period:?}");
    }
}

#[test]
fn a_persistent_session_under_a_random_id_is_found_once_by_any_trial() {
    for trials in [
        &Trial::iter().collect::<Vec<_>>()[..],
        &[Trial::Reset],
        &[Trial::Kill],
        &[Trial::Restart, Trial::Payloads],
    ] {
        for (habit, count) in [(Habit::RandomId, 1), (Habit::TwoConnections, 0)] {
            let results = play(Plan { trials: trials.to_vec(), ..plan() }, paho(habit));
            let found = results
                .outcomes
                .iter()
                .filter(|outcome| outcome.text.contains("client id changed"));
            assert_eq!(
                (found.count(), results.ruling()),
                (count, TestRuling::Passed),
                "{trials:?}"
            );
        }
    }
}

#[test]
fn a_traceback_that_ends_the_network_thread_is_shown_and_ends_the_wait() {
    let error = Some("ValueError: bad (at lamp.py:31)".to_owned());
    // The model with the second habit fails in the same way, but says nothing.
    for (trial, habit, silent) in [
        (Trial::Reset, Habit::LossEndsThread, Habit::NeverReconnects),
        (Trial::Payloads, Habit::PayloadEndsThread, Habit::HandlerDies),
    ] {
        let plan = Plan { trials: vec![trial], ..plan() };
        let model = |habit| Model { period: Duration::from_mins(1), ..paho(habit) };
        let (results, time) = play_timed(plan.clone(), model(habit));
        let outcome = &results.outcomes[0];
        assert_eq!(
            (outcome.grade, &outcome.error().map(ToString::to_string)),
            (Grade::Failed, &error),
            "{habit:?}"
        );
        assert!(outcome.fixes[0].contains("callback"), "{outcome:?}");
        let silent_time = play_timed(plan, model(silent)).1;
        assert!(
            time + Duration::from_mins(1) < silent_time,
            "{habit:?}: {time:?}, {silent_time:?}"
        );
    }
}

#[test]
fn a_program_that_prints_an_error_and_goes_on_is_not_at_fault() {
    for habit in [Habit::LogsErrors, Habit::RestartsThread] {
        assert_eq!(first_finding(&play(plan(), paho(habit))), "", "{habit:?}");
    }
}

#[test]
fn only_a_test_with_an_outage_says_that_long_ones_were_not_tried() {
    let says = |trial| {
        play(only(trial), paho(Habit::Correct))
            .not_checked()
            .is_some_and(|text| text.contains("long outages"))
    };
    assert_eq!([Trial::Restart, Trial::Kill].map(says), [true, false]);
}

#[test]
fn the_end_of_its_work_is_not_blamed_on_a_payload() {
    let plan =
        Plan { trials: vec![Trial::Reset, Trial::Payloads], command: None, ..only(Trial::Reset) };
    let results = play(plan, paho(Habit::FinishesOrHangs));
    let grades: Vec<_> = results.outcomes.iter().map(|outcome| outcome.grade).collect();
    assert_eq!(grades, [Grade::Failed, Grade::Skipped], "{:?}", results.outcomes);
}

#[test]
fn a_supervisor_makes_up_for_a_program_that_ends() {
    for habit in [Habit::NeedsBroker, Habit::Crashes] {
        assert_eq!(
            play(Plan { is_supervised: true, ..plan() }, paho(habit)).ruling(),
            TestRuling::Passed
        );
    }
}

#[test]
fn patience_serves_slow_programs_and_a_failure_for_being_late_names_it() {
    let patient = |plan| Plan { patience: Duration::from_mins(5), ..plan };
    let slow = Model {
        library: Library { first_pause: 120, longest_pause: 120, ..PAHO_PYTHON },
        ..paho(Habit::Correct)
    };
    assert!(play(only(Trial::Reset), slow).outcomes[0].fixes[0].contains("--patience"));
    assert_eq!(first_finding(&play(patient(plan()), slow)), "");
    let rare = |habit| {
        play(patient(plan()), Model { period: Duration::from_mins(5), ..paho(habit) }).ruling()
    };
    assert_eq!(
        [Habit::Correct, Habit::StopsPublishing].map(rare),
        [TestRuling::Passed, TestRuling::Failed]
    );
}

#[test]
fn a_usual_test_needs_five_simulated_minutes_and_a_hopeless_one_three() {
    let times = [Habit::Correct, Habit::NeverReconnects]
        .map(|habit| play_timed(Plan { command: None, ..plan() }, paho(habit)).1.as_secs());
    assert!(times[0] <= 300 && times[1] <= 180, "{times:?}");
}

#[test]
fn what_was_not_decided_does_not_pass() {
    let model =
        Model { library: Library { keep_alive: 3_600, ..PAHO_PYTHON }, ..paho(Habit::Correct) };
    assert_eq!(play(only(Trial::Silence), model).ruling(), TestRuling::NotDecided);
    let some = play(Plan { trials: vec![Trial::Reset, Trial::Silence], ..plan() }, model);
    assert_eq!(some.summary(), "PASSED: 1 of 2 trials passed, not decided: silence");
}

#[test]
fn a_will_that_equals_the_state_of_the_program_is_not_stale() {
    let trials = Trial::iter().filter(|trial| *trial != Trial::Restore).collect();
    let off = play(Plan { command: None, trials, ..plan() }, paho(Habit::WillIsOff));
    assert_eq!(first_finding(&off), "");
    assert!(off.not_checked().expect("a list").contains("replaces its will on lamp/state"));
    // The command switches the lamp on.
    assert_eq!(first_finding(&play(only(Trial::Reset), paho(Habit::WillIsOff))), "");
    let problems = play(only(Trial::Reset), paho(Habit::WillStaysOff)).listed_problems();
    let texts: Vec<_> = problems.iter().map(|problem| &problem.text).collect();
    assert_eq!(texts, ["Its status on lamp/state says `OFF` while it is connected"]);
}

#[test]
fn a_second_status_and_ctrl_c_are_named() {
    let results = play(plan(), paho(Habit::SecondStatus));
    assert_eq!(results.ruling(), TestRuling::Passed);
    assert_eq!(
        results.choices(),
        ["after its end, it still seems to be online on lamp/availability"]
    );
    assert!(results.not_checked().expect("a list").contains("Ctrl+C"));
}

#[test]
fn no_single_trial_fails_a_slow_program_that_the_full_test_passes() {
    for (habit, periods) in [
        (Habit::Correct, [15, 30, 60]),
        (Habit::NeverNotices, [15, 30, 50]),
        (Habit::StatusWithReadings, [15, 20, 30]),
    ] {
        for period in periods.map(Duration::from_secs) {
            for plan in Trial::iter().map(only).chain([plan()]) {
                let results = play(Plan { command: None, ..plan }, Model { period, ..paho(habit) });
                let found = first_finding(&results);
                assert_ne!(results.ruling(), TestRuling::Failed, "{habit:?} {period:?} {found}");
            }
        }
    }
}

#[test]
fn a_program_that_is_busy_with_its_start_has_time_for_it() {
    assert_findings(&[(Habit::BusyAtFirst, "", ""), (Habit::DeafAtFirst, "", "")]);
}
