//! Checks on which topics the trial `payloads` publishes, and what the user is told of them.

use std::time::Duration;

use strum::IntoEnumIterator;
use twinboard_messaging::mqtt::Topic;

use super::lamp::Habit;
use super::{first_finding, only, paho, plan, play, play_watched};
use crate::run::trials::targets::{folded, has_only_new_id};
use crate::run::trials::{Grade, Next, Plan, Step, Trial};

#[test]
fn the_other_trials_publish_nothing_without_a_command_and_name_the_gap() {
    let trials = Trial::iter().filter(|trial| *trial != Trial::Payloads).collect();
    let without_payloads = Plan { trials, command: None, ..plan() };
    let (results, _) = play_watched(without_payloads, paho(Habit::Wildcard), |next, _, _| {
        assert!(!matches!(next, Next::Send(Step::Publish(_))));
    });
    assert!(results.unchecked.iter().any(|what| what.contains("`--with payloads`")));
    let results = play(only(Trial::Payloads), paho(Habit::Wildcard));
    assert!(!results.unchecked.iter().any(|what| what.contains("`--with payloads`")));
}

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

#[test]
fn only_an_id_from_connect_may_change_in_an_announced_topic() {
    for (habit, grade) in
        [(Habit::ReplacesSubscription, Grade::Undecided), (Habit::IdInTopic, Grade::Ok)]
    {
        let plan =
            Plan { trials: vec![Trial::LateBroker, Trial::Payloads], command: None, ..plan() };
        assert_eq!(play(plan, paho(habit)).outcomes[1].grade, grade, "{habit:?}");
    }
    for (topics, ids, is_same) in [
        (["a/pi-17/set", "a/pi-42/set"], ["17", "42"], true),
        (["a/17/set", "a/42/set"], ["pi-17", "pi-42"], true),
        (["a/17/status", "a/42/reboot"], ["17", "42"], false),
        (["relay/1", "relay/2"], ["pi", "pi"], false),
        (["relay/1", "relay/2"], ["pi-17", "pi-42"], false),
        (["a/17", "a/42/off"], ["17", "42"], false),
    ] {
        let topics = topics.map(|name| Topic::parse(name).expect("a topic"));
        assert_eq!(has_only_new_id(topics.each_ref(), ids), is_same, "{topics:?} {ids:?}");
    }
}

#[test]
fn a_topic_on_which_each_payload_does_harm_is_blamed() {
    for command in [plan().command, None] {
        let results = play(Plan { command, ..only(Trial::Payloads) }, paho(Habit::DiesOfTopic));
        assert_eq!(
            first_finding(&results),
            "FAIL payloads: after each message on the guessed topic lamp/test, it ended"
        );
        assert!(results.outcomes[0].fixes[0].contains("check the topic"));
    }
}

#[test]
fn topics_that_differ_in_one_level_are_announced_together() {
    let topics = ["a/1/set", "b", "a/2/set", "a/3/set", "a/4/set", "a/5,6/set", "a/1/get"];
    let topics = topics.map(|name| Topic::parse(name).expect("a topic"));
    assert_eq!(
        folded(topics.iter().collect()),
        ["a/{1, 2, 3, 4}/set", "b", "a/5,6/set", "a/1/get"]
    );
}
