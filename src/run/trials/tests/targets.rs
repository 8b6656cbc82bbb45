//! Checks on which topics the trial `payloads` publishes, and what the user is told of them.

use std::time::Duration;

use super::lamp::Habit;
use super::{first_finding, only, paho, plan, play, play_watched};
use crate::run::trials::{Grade, Next, Plan, Step, Trial};

#[test]
fn each_topic_is_announced_before_the_first_trial_and_with_time_to_stop() {
    for plan in [plan(), only(Trial::Payloads)] {
        let mut announcement = None;
        let mut published = 0;
        let plan = Plan { command: None, ..plan };
        play_watched(plan, paho(Habit::Wildcard), |next, results, now| {
            let text = results.introduction.join(" ");
            if text.contains("`--skip payloads`") && results.outcomes.is_empty() {
                announcement.get_or_insert((text, now));
            }
            if let Next::Send(Step::Publish(messages)) = next {
                let (text, at) = announcement.as_ref().expect("an announcement");
                assert!(now >= *at + Duration::from_secs(5));
                assert!(messages.iter().all(|message| text.contains(message.topic.as_str())));
                published += messages.len();
            }
        });
        assert!(published > 0);
    }
    let without_payloads = play(only(Trial::Reset), paho(Habit::Wildcard));
    assert!(!without_payloads.introduction.concat().contains("payloads"));
}

#[test]
fn a_subscription_that_was_not_announced_gets_no_payloads() {
    let plan = Plan { trials: vec![Trial::Reset, Trial::Payloads], ..plan() };
    let results = play(plan, paho(Habit::SubscribesLater));
    assert_eq!(first_finding(&results), "");
    assert!(results.not_checked().expect("a list").contains("payloads on lamp/poweroff"));
}

#[test]
fn payloads_reach_the_handler_behind_a_wildcard_and_a_guess_is_named() {
    for command in [plan().command, None] {
        let is_guess = command.is_none();
        let plan = Plan { command, ..only(Trial::Payloads) };
        let found = first_finding(&play(plan.clone(), paho(Habit::DiesBehindWildcard)));
        assert!(found.starts_with("FAIL payloads: after an empty payload"), "{found}");
        let outcome = &play(plan, paho(Habit::Wildcard)).outcomes[0];
        assert_eq!(outcome.grade, Grade::Ok);
        assert_eq!(["guessed", "`--send`"].map(|word| outcome.text.contains(word)), [is_guess; 2]);
    }
}
