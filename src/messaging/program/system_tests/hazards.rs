//! One test for each known mistake of the original dual-board system. The tests run Twinboard's
//! versions of its programs in the [model](super::model).
//!
//! Most begin with [`running`], in which sensors 1 and 4 are KO.

use std::assert_matches;

use super::model::{BROKER1, BROKER2, CARD1_SLOT, CARD2_SLOT};
use super::*;
use crate::program::tests::{ALL_TOPIC, CARD1_TOPIC};
use crate::program::{Origin, SensorState};

fn kill(model: &mut Model, parts: &[Part]) {
    for part in parts {
        model.kill(*part);
    }
}

fn start(model: &mut Model, parts: &[Part]) {
    for part in parts {
        model.start(*part);
    }
}

fn states(sensors: &[SensorState]) -> Vec<Option<bool>> {
    sensors.iter().map(|sensor| sensor.state).collect()
}

/// The model fails on any publication that replaces a state with a default.
#[test]
fn a_restarted_card_2_publishes_no_defaults() {
    let mut model = running(1);
    for _ in 0..5 {
        kill(&mut model, &[Part::Card2]);
        model.run();
        start(&mut model, &[Part::Card2]);
        assert_eq!(
            states(&model.state(CARD2_SLOT).own_sensors),
            [None; 3],
            "unknown until it is restored"
        );
        model.run();
        model.check();
    }
    assert_matches!(model.state(CARD2_SLOT).own_sensors[0].origin, Some((Origin::Restored, _)));
}

#[test]
fn broker_1_and_card_1_restart_before_the_bridge_is_back() {
    let mut model = running(2);
    kill(&mut model, &[Part::Bridge, Part::Card1, Part::Broker1]);
    start(&mut model, &[Part::Broker1, Part::Card1]);
    model.run();
    assert_eq!(states(&model.state(CARD1_SLOT).own_sensors), [Some(false), Some(true), Some(true)]);
    start(&mut model, &[Part::Bridge]);
    model.run();
    model.check();
}

#[test]
fn an_old_echo_does_not_overwrite_a_newer_click() {
    let mut model = running(3);
    kill(&mut model, &[Part::Bridge]);
    for _ in 0..4 {
        model.click(SensorName::from(2));
        model.run();
    }
    model.click(SensorName::from(2));
    model.run();
    // After the bridge is repaired, sensors/all brings back four older states of sensor 2.
    start(&mut model, &[Part::Bridge]);
    for _ in 0..200 {
        model.run_some();
        assert_eq!(model.state(CARD1_SLOT).own_sensors[1].state, Some(false));
    }
    model.run();
    model.check();
}

#[test]
fn a_click_with_the_bridge_cut_survives_a_restart_of_card_1() {
    let mut model = running(4);
    kill(&mut model, &[Part::Bridge]);
    model.click(SensorName::from(3));
    model.run();
    kill(&mut model, &[Part::Card1]);
    start(&mut model, &[Part::Card1]);
    model.run();
    assert_eq!(
        states(&model.state(CARD1_SLOT).own_sensors),
        [Some(false), Some(true), Some(false)]
    );
    assert_eq!(
        model.retained_states(BROKER1, ALL_TOPIC)(3),
        Some(true),
        "sensors/all is out of date and does not count"
    );
    start(&mut model, &[Part::Bridge]);
    model.run();
    model.check();
}

#[test]
fn at_the_first_start_sensors_wait_for_the_other_board_and_then_get_their_defaults() {
    let mut model = Model::new(5);
    start(&mut model, &[Part::Broker1, Part::Card1]);
    model.run();
    assert_eq!(states(&model.state(CARD1_SLOT).own_sensors), [None; 3]);
    assert!(!model.state(CARD1_SLOT).restored);
    assert!(
        model.state(CARD1_SLOT).note.contains("waiting for a message on sensors/all"),
        "{}",
        model.state(CARD1_SLOT).note
    );
    assert_eq!(model.retained_states(BROKER1, CARD1_TOPIC)(1), None);
    start(&mut model, &PARTS);
    model.run();
    model.check();
    assert_matches!(model.state(CARD1_SLOT).own_sensors[0].origin, Some((Origin::Assumed, _)));
    assert_eq!(model.state(CARD1_SLOT).note, "");
}

#[test]
fn a_click_before_the_first_state_sets_only_its_sensor() {
    let mut model = Model::new(6);
    start(&mut model, &[Part::Broker1, Part::Card1]);
    model.click(SensorName::from(1));
    assert!(model.state(CARD1_SLOT).own_sensors[0].unsent);
    model.run();
    assert!(!model.state(CARD1_SLOT).own_sensors[0].unsent);
    model.click(SensorName::from(1));
    model.run();
    assert_eq!(states(&model.state(CARD1_SLOT).own_sensors), [Some(false), None, None]);
    start(&mut model, &PARTS);
    model.run();
    model.check();
}

#[test]
fn board_2_restores_what_an_erased_broker_1_lost() {
    for bridge_first in [true, false] {
        let mut model = running(7);
        kill(&mut model, &[Part::Bridge, Part::Card1, Part::Broker1]);
        model.erase(BROKER1);
        if bridge_first {
            start(&mut model, &[Part::Bridge, Part::Broker1]);
            model.run();
        }
        start(&mut model, &[Part::Broker1, Part::Card1]);
        model.run();
        if !bridge_first {
            assert_eq!(
                states(&model.state(CARD1_SLOT).own_sensors),
                [None; 3],
                "board 2 may know a KO"
            );
        }
        start(&mut model, &[Part::Bridge]);
        model.run();
        model.check();
    }
}

#[test]
fn running_programs_restore_what_erased_brokers_lost() {
    for erased in [&[BROKER1][..], &[BROKER2], &[BROKER1, BROKER2]] {
        let mut model = running(8);
        for broker in erased {
            kill(&mut model, &[[Part::Broker1, Part::Broker2][*broker]]);
            model.erase(*broker);
        }
        start(&mut model, &PARTS);
        model.run();
        model.check();
    }
}

#[test]
fn own_states_that_cannot_be_restored_are_defaults_and_a_note_names_the_others() {
    // An erased broker 2 looks like a new one. Broker 1 has sensors/all, but the bridge sends it
    // only from broker 2 to broker 1.
    let mut model = Model::new(9);
    start(&mut model, &[Part::Broker2, Part::Card2]);
    model.run();
    let state = model.state(CARD2_SLOT);
    let origins = state.own_sensors.iter().map(|sensor| sensor.origin.map(|(origin, _)| origin));
    assert_eq!(origins.collect::<Vec<_>>(), [Some(Origin::Assumed); 3]);
    assert_eq!(state.note, "Waiting for sensors/card1 from board 1: sensors 1, 2, 3 unknown.");
}

/// The old state of a broker is restored while its program waits with unknown sensors.
#[test]
fn a_waiting_card_1_does_not_overwrite_a_restored_state() {
    let mut model = running(10);
    kill(&mut model, &[Part::Bridge, Part::Card1, Part::Broker1]);
    let kept = model.take_data(BROKER1);
    start(&mut model, &[Part::Broker1, Part::Card1]);
    model.click(SensorName::from(2));
    model.run();
    assert_eq!(states(&model.state(CARD1_SLOT).own_sensors), [None, Some(true), None]);
    kill(&mut model, &[Part::Broker1]);
    model.restore_data(BROKER1, kept);
    start(&mut model, &[Part::Broker1]);
    model.run();
    assert_eq!(states(&model.state(CARD1_SLOT).own_sensors), [Some(false), Some(true), Some(true)]);
    start(&mut model, &[Part::Bridge]);
    model.run();
    model.check();
}
