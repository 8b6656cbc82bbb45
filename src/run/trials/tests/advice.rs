//! Checks the fixes that `twinboard test` suggests, and the list of problems at the end of its
//! report. Each case plays one trial with a model client that has one mistake, its `Habit`.

use super::lamp::{Habit, Model};
use super::{PERIODS, only, paho, play};
use crate::run::trials::{Language, Plan, Results, Trial};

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
        assert_eq!(play(only(trial), paho(habit)).outcomes[0].fixes, [expected], "{habit:?}");
    }
}

/// MQTT.js 4.3.8 postpones its ping with each packet that it sends: `_shiftPingInterval` in
/// `lib/client.js`.
#[test]
fn a_javascript_program_that_misses_a_silent_link_is_told_of_its_option() {
    let plan = Plan { language: Some(Language::JavaScript), ..only(Trial::Silence) };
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
