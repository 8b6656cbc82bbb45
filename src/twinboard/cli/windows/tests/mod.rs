//! Tests the whole life of the application: a system comes back as it was left, whatever has
//! happened between two starts.
//!
//! ```text
//! steps ---> user: the application, with a real data folder ---> sensors, files, offers, notes
//!   |                                                                   ^
//!   +------> model: what the user expects ------------------------------+ equal after each step
//! ```
//!
//! `TWINBOARD_LIVES=0..1000` chooses the seeds.

mod drafts;
mod examples;
mod model;
mod options;
mod paths;
mod ports;
mod released;
mod saving;
mod user;

use twinboard_messaging::random::Random;

use self::model::{Engine, Model, Step};
use self::user::User;
use crate::testing::sample;

const STEPS: usize = 16;

/// Takes the steps, and fails at the first one after which the Lab differs from the model.
fn play(steps: &[Step]) -> User {
    let mut user = User::new();
    let mut model = Model::default();
    for (index, step) in steps.iter().enumerate() {
        user.take(step);
        model.apply(step);
        let Some(expected) = model.view() else { continue };
        let lab = user.lab();
        let done = &steps[..=index];
        lab.await_view(&expected);
        assert_eq!(lab.view(), expected, "the system after {done:?}");
        assert_eq!(lab.snapshot.last_error, None, "after {done:?}");
        let texts = lab.app.names();
        let says = |words: &str| texts.iter().any(|text| text.contains(words));
        for alarm in ["has lost its", "have lost their", "Not possible"] {
            let is_true = |text: &String| {
                alarm == "has lost its"
                    && model.lost.iter().any(|name| text.to_lowercase().contains(name))
            };
            let mut alarms = texts.iter().filter(|text| text.contains(alarm));
            assert!(alarms.all(is_true), "a false alarm after {done:?}: {texts:?}");
        }
        assert_eq!(lab.app.shows("edited"), model.is_edited(), "the title after {done:?}");
        if matches!(step, Step::Start { .. } | Step::Open(_)) {
            let offers = says("Continue the unsaved work");
            assert_eq!(offers, model.offered_draft.is_some(), "the offer after {done:?}");
            let names_edit = says("This system is edited");
            assert_eq!(names_edit, model.is_edited(), "the edit after {done:?}");
            let names_engine = says("Each engine has its own");
            assert_eq!(names_engine, model.has_other_engine, "the engine after {done:?}");
        }
        if matches!(step, Step::RenameSensor(_)) {
            assert!(says("does not get the state of"), "no word of the state after {done:?}");
        }
    }
    user
}

fn random_life(seed: u64, engines: &[Engine]) -> Vec<Step> {
    let mut random = Random(seed);
    let mut model = Model::default();
    let mut steps = Vec::new();
    for _ in 0..STEPS {
        let step = model.random_step(engines, &mut random);
        model.apply(&step);
        steps.push(step);
    }
    steps.extend(model.last_visits());
    steps
}

fn play_random_lives(count: u32, engines: &[Engine]) {
    let seeds = crate::testing::seeds("TWINBOARD_LIVES", sample::count(count));
    let fails =
        |seed: &u64| std::panic::catch_unwind(|| drop(play(&random_life(*seed, engines)))).is_err();
    let failed: Vec<_> = seeds.filter(fails).collect();
    assert!(failed.is_empty(), "these seeds fail: {failed:?}");
}

#[test]
fn random_lives_go_as_the_user_expects() {
    play_random_lives(18, &["native"]);
}

#[cfg(target_os = "linux")]
#[test]
#[ignore = "needs mosquitto"]
fn random_lives_with_two_engines_go_as_the_user_expects() {
    play_random_lives(6, &["native", "mosquitto"]);
}

#[test]
#[ignore = "needs the built program"]
fn random_lives_with_rumqttd_go_as_the_user_expects() {
    play_random_lives(6, &["native", "rumqttd"]);
}
