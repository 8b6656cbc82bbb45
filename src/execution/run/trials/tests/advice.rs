//! Checks the fixes that `twinboard test` suggests, and the list of problems at the end of its
//! report. Each case plays one trial with a model client that has one mistake, its `Habit`.

use super::lamp::{Habit, Model};
use super::{PERIODS, only, paho, plan, play};
use crate::run::trials::{Library, Plan, Results, Trial};

#[test]
fn a_fix_asks_only_for_what_the_program_lacks() {
    for (habit, trial, expected) in [
        (Habit::NoExpiry, Trial::Reset, "set a Session Expiry Interval in its CONNECT"),
        (Habit::AlwaysStartsClean, Trial::Reset, "if it needs them, turn Clean Start off"),
        (
            Habit::CleanSession,
            Trial::Reset,
            "if it needs them, turn Clean Start off and set a Session Expiry Interval in its CONNECT",
        ),
        (
            Habit::OnlineNotRetained,
            Trial::Reset,
            "set the retain flag of the status that it publishes after a connection",
        ),
        #[cfg(unix)]
        (
            Habit::FarewellNotRetained,
            Trial::Stop,
            "set the retain flag of the status that it publishes before DISCONNECT",
        ),
        (Habit::NeverNotices, Trial::Silence, "connect again if a PINGREQ gets no answer"),
    ] {
        // The trial before shows that the client id is fixed.
        let plan = Plan { trials: vec![Trial::LateBroker, trial], ..only(trial) };
        let outcomes = play(plan, paho(habit)).outcomes;
        assert_eq!(outcomes[1].fixes, [expected], "{habit:?}");
    }
}

/// MQTT.js 4.3.8 postpones its ping with each packet that it sends: `_shiftPingInterval` in
/// `lib/client.js`.
#[test]
fn a_javascript_program_that_misses_a_silent_link_is_told_of_its_option() {
    let plan = Plan { library: Some(Library::MqttJs), ..only(Trial::Silence) };
    let results = play(plan, Model { period: PERIODS[0], ..paho(Habit::NeverNotices) });
    assert!(results.outcomes[0].fixes[0].contains("`reschedulePings: false`"));
}

#[test]
fn each_problem_is_listed_once_and_the_worst_first() {
    let played = [
        (Habit::NeedsBroker, Trial::LateBroker),
        (Habit::CleanSession, Trial::Reset),
        (Habit::AddsTimers, Trial::Restart),
        (Habit::AddsHandlers, Trial::Refusal),
        (Habit::Correct, Trial::Silence),
        (Habit::NoWill, Trial::Kill),
        (Habit::NeedsUtf8, Trial::Payloads),
    ];
    let outcomes =
        played.into_iter().flat_map(|(habit, trial)| play(only(trial), paho(habit)).outcomes);
    let results = Results { outcomes: outcomes.collect(), ..Results::default() };
    let problems = results.listed_problems();
    let trials: Vec<_> = problems.iter().map(|problem| &problem.trials[..]).collect();
    assert_eq!(trials, [&[Trial::Payloads][..], &[Trial::Kill], &[Trial::Restart, Trial::Refusal]]);
    assert!(problems.iter().all(|problem| problem.fix.is_some()));
    assert_eq!(
        results.choices(),
        ["it ends if there is no broker at the start", "it misses messages while it is away"]
    );
}

#[test]
fn the_fix_for_a_session_includes_an_id_that_is_not_known_to_be_fixed() {
    let results = play(only(Trial::Reset), paho(Habit::CleanSession));
    assert!(results.outcomes[0].fixes[0].contains("fixed client id"));
}

#[test]
fn a_fix_names_only_the_error_of_the_known_library() {
    for (library, habit, expected) in [
        (None, Habit::NeedsBroker, [false, false]),
        (Some(Library::PahoPython), Habit::NeedsBroker, [true, false]),
        // This traceback leads through paho.
        (None, Habit::CrashesWithoutBroker, [true, false]),
        (Some(Library::Aiomqtt), Habit::CrashesWithoutBroker, [false, true]),
    ] {
        let results = play(Plan { library, ..only(Trial::LateBroker) }, paho(habit));
        let fix = &results.outcomes[0].fixes[0];
        assert_eq!(["OSError", "MqttError"].map(|error| fix.contains(error)), expected, "{fix}");
    }
}

#[test]
fn giving_up_at_the_start_and_later_is_one_problem_with_one_fix() {
    for (habit, text) in
        [(Habit::EndsClient, "It did not reconnect"), (Habit::CrashesWithoutBroker, "It ended")]
    {
        let results = play(plan(), paho(habit));
        let problems = results.listed_problems();
        let [problem] = &problems[..] else { panic!("{problems:?}") };
        assert!(problem.text.starts_with(text), "{problem:?}");
        assert_eq!(problem.trials[..2], [Trial::LateBroker, Trial::Reset]);
        let fix = problem.fix.as_ref().expect("a fix");
        assert!(fix.contains("also the first one"));
        assert_eq!(fix.starts_with("catch"), habit == Habit::CrashesWithoutBroker);
        assert!(results.choices().is_empty());
    }
}

#[test]
fn a_crash_or_a_program_that_hangs_is_never_a_choice() {
    for (habit, trial) in [
        (Habit::CrashesWithoutBroker, Trial::LateBroker),
        (Habit::CrashesWithoutBroker, Trial::Refusal),
        (Habit::GivesUpIfRefused, Trial::Refusal),
        (Habit::SmallBuffer, Trial::Payloads),
        #[cfg(unix)]
        (Habit::IgnoresSigterm, Trial::Stop),
    ] {
        let results = play(only(trial), paho(habit));
        assert_eq!((results.listed_problems().len(), results.choices()), (1, vec![]), "{habit:?}");
    }
}

#[test]
fn a_log_line_with_a_time_is_quoted_once_and_not_as_a_crash() {
    let problems = play(plan(), paho(Habit::OnlineOnce)).listed_problems();
    assert!(problems[0].trials.len() > 1);
    assert_eq!((problems[0].crashes.len(), problems[0].handled_errors.len()), (0, 1));
}

#[test]
fn a_status_that_is_published_only_once_is_one_problem_also_after_an_empty_disk() {
    let results = play(plan(), paho(Habit::OnlineOnce));
    assert!(results.listed_problems()[0].trials.contains(&Trial::EmptyDisk));
    assert!(results.choices().is_empty());
}

#[test]
fn a_program_that_has_crashed_gets_no_advice_for_slow_ones() {
    for (habit, has_crashed) in [(Habit::StopsPublishing, false), (Habit::LossEndsReadings, true)] {
        let results = play(Plan { trials: vec![Trial::Reset], ..plan() }, paho(habit));
        assert_eq!(results.summary(), "FAILED: 1 of 1 trial failed");
        assert_eq!(results.outcomes[0].fixes[0].contains("--patience"), !has_crashed);
    }
}

#[test]
fn an_error_that_the_program_handles_is_not_quoted() {
    let results = play(only(Trial::Payloads), paho(Habit::LogsErrors));
    assert_eq!(results.outcomes[0].error(), None);
}
