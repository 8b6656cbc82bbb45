//! Checks the trial `pubrel`: whom it concerns, whom it fails, and that it leaves nothing behind
//! for the later trials.

use super::lamp::Habit;
use super::{assert_findings, models, only, paho, plan, play};
use crate::run::trials::{Grade, Plan, Trial};

#[test]
fn a_program_must_get_past_the_repeated_pubrel() {
    assert_findings(&[
        (Habit::Qos2, "", ""),
        (Habit::HangsUpTwice, "", ""),
        (Habit::HangsUpAtPubrel, "FAIL pubrel", "closed its connection"),
        (Habit::DiesOfPubrel, "FAIL pubrel", "at the repeated PUBREL, it ended"),
        (Habit::IgnoresPubrel, "warn pubrel", "did not answer"),
    ]);
    for model in models(Habit::Qos2) {
        assert_eq!(play(only(Trial::Pubrel), model).outcomes[0].grade, Grade::Ok);
    }
}

#[test]
fn a_supervisor_does_not_help_and_the_next_trial_begins_with_a_new_session() {
    for habit in [Habit::HangsUpAtPubrel, Habit::HangsUpWithoutPause, Habit::DiesOfPubrel] {
        for is_supervised in [false, true] {
            let trials = vec![Trial::Pubrel, Trial::Kill];
            let outcomes = play(Plan { trials, is_supervised, ..plan() }, paho(habit)).outcomes;
            let grades: Vec<_> = outcomes.iter().map(|outcome| outcome.grade).collect();
            assert_eq!(grades, [Grade::Failed, Grade::Ok], "{habit:?} {outcomes:?}");
            assert!(outcomes[0].fixes[0].contains("PUBCOMP"), "{outcomes:?}");
        }
    }
}

#[test]
fn the_trial_says_why_it_does_not_apply() {
    for (has_command, habit, grade, words) in [
        (false, Habit::HangsUpAtPubrel, Grade::Skipped, "needs a message"),
        (true, Habit::Correct, Grade::Skipped, "with QoS 2"),
        (true, Habit::CleanSession, Grade::Skipped, "persistent session"),
        (true, Habit::AlwaysStartsClean, Grade::Undecided, "new session"),
    ] {
        let command = plan().command.filter(|_| has_command);
        let outcome = &play(Plan { command, ..only(Trial::Pubrel) }, paho(habit)).outcomes[0];
        assert!(outcome.grade == grade && outcome.text.contains(words), "{outcome:?}");
    }
}
