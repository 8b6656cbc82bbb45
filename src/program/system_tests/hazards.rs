//! One test for each known mistake of the original dual-board system.
//!
//! That system has two boards with bridged brokers. On each board a monitor program publishes three
//! sensors, and a display shows all six. The tests run Twinboard's versions of these programs on
//! the brokers of `model`.
//!
//! The monitors are card 1 (sensors 1 to 3) and card 2 (4 to 6). A sensor is OK (`true`), KO
//! (`false`) or unknown (`None`). `running(seed)` gives a system in which all parts run, and
//! sensors 1 and 4 are KO. `run` delivers all messages in a random order, and `check` asserts that
//! all programs and both brokers have the last acknowledged clicks.

use super::model::{BROKER1, BROKER2, CARD1_SLOT, CARD2_SLOT};
use super::*;
use crate::program::tests::{ALL_TOPIC, CARD1_TOPIC};
use crate::program::{Origin, SensorState};

fn kill(world: &mut World, parts: &[Part]) {
    for part in parts {
        world.kill(*part);
    }
}

fn start(world: &mut World, parts: &[Part]) {
    for part in parts {
        world.start(*part);
    }
}

fn states(sensors: &[SensorState]) -> Vec<Option<bool>> {
    sensors.iter().map(|sensor| sensor.state).collect()
}

/// The model fails on any publication that replaces a state with a default.
#[test]
fn a_restarted_card_2_publishes_no_defaults() {
    let mut world = running(1);
    for _ in 0..5 {
        kill(&mut world, &[Part::Card2]);
        world.run();
        start(&mut world, &[Part::Card2]);
        assert_eq!(
            states(&world.state(CARD2_SLOT).own_sensors),
            [None; 3],
            "unknown until it is restored"
        );
        world.run();
        world.check();
    }
    assert!(matches!(world.state(CARD2_SLOT).own_sensors[0].origin, Some((Origin::Restored, _))));
}

#[test]
fn broker_1_and_card_1_restart_before_the_bridge_is_back() {
    let mut world = running(2);
    kill(&mut world, &[Part::Bridge, Part::Card1, Part::Broker1]);
    start(&mut world, &[Part::Broker1, Part::Card1]);
    world.run();
    assert_eq!(states(&world.state(CARD1_SLOT).own_sensors), [Some(false), Some(true), Some(true)]);
    start(&mut world, &[Part::Bridge]);
    world.run();
    world.check();
}

#[test]
fn an_old_echo_does_not_overwrite_a_newer_click() {
    let mut world = running(3);
    kill(&mut world, &[Part::Bridge]);
    for _ in 0..4 {
        world.click(SensorName::from(2));
        world.run();
    }
    world.click(SensorName::from(2));
    world.run();
    // After the bridge is repaired, sensors/all brings back four older states of sensor 2.
    start(&mut world, &[Part::Bridge]);
    for _ in 0..200 {
        world.run_some();
        assert_eq!(world.state(CARD1_SLOT).own_sensors[1].state, Some(false));
    }
    world.run();
    world.check();
}

#[test]
fn a_click_with_the_bridge_cut_survives_a_restart_of_card_1() {
    let mut world = running(4);
    kill(&mut world, &[Part::Bridge]);
    world.click(SensorName::from(3));
    world.run();
    kill(&mut world, &[Part::Card1]);
    start(&mut world, &[Part::Card1]);
    world.run();
    assert_eq!(
        states(&world.state(CARD1_SLOT).own_sensors),
        [Some(false), Some(true), Some(false)]
    );
    assert_eq!(
        world.retained_states(BROKER1, ALL_TOPIC)(3),
        Some(true),
        "sensors/all is out of date and does not count"
    );
    start(&mut world, &[Part::Bridge]);
    world.run();
    world.check();
}

#[test]
fn at_the_first_start_sensors_are_ok_with_a_note() {
    let mut world = World::new(5);
    start(&mut world, &[Part::Broker1, Part::Card1]);
    world.run();
    assert_eq!(states(&world.state(CARD1_SLOT).own_sensors), [None; 3]);
    assert!(!world.state(CARD1_SLOT).restored);
    assert!(
        world.state(CARD1_SLOT).note.contains("waiting for a message on sensors/all"),
        "{}",
        world.state(CARD1_SLOT).note
    );
    assert_eq!(world.retained_states(BROKER1, CARD1_TOPIC)(1), None);
    start(&mut world, &PARTS);
    world.run();
    world.check();
    assert!(matches!(world.state(CARD1_SLOT).own_sensors[0].origin, Some((Origin::Assumed, _))));
    assert!(
        world.state(CARD1_SLOT).note.contains("started with OK"),
        "{}",
        world.state(CARD1_SLOT).note
    );
}

#[test]
fn a_click_before_the_first_state_sets_only_its_sensor() {
    let mut world = World::new(6);
    start(&mut world, &[Part::Broker1, Part::Card1]);
    world.click(SensorName::from(1));
    assert!(world.state(CARD1_SLOT).own_sensors[0].unsent);
    world.run();
    assert!(!world.state(CARD1_SLOT).own_sensors[0].unsent);
    world.click(SensorName::from(1));
    world.run();
    assert_eq!(states(&world.state(CARD1_SLOT).own_sensors), [Some(false), None, None]);
    start(&mut world, &PARTS);
    world.run();
    world.check();
}

#[test]
fn board_2_restores_what_an_erased_broker_1_lost() {
    for bridge_first in [true, false] {
        let mut world = running(7);
        kill(&mut world, &[Part::Bridge, Part::Card1, Part::Broker1]);
        world.erase(BROKER1);
        if bridge_first {
            start(&mut world, &[Part::Bridge, Part::Broker1]);
            world.run();
        }
        start(&mut world, &[Part::Broker1, Part::Card1]);
        world.run();
        if !bridge_first {
            assert_eq!(
                states(&world.state(CARD1_SLOT).own_sensors),
                [None; 3],
                "board 2 may know a KO"
            );
        }
        start(&mut world, &[Part::Bridge]);
        world.run();
        world.check();
    }
}

#[test]
fn running_programs_restore_what_erased_brokers_lost() {
    for erased in [&[BROKER1][..], &[BROKER2], &[BROKER1, BROKER2]] {
        let mut world = running(8);
        for broker in erased {
            kill(&mut world, &[[Part::Broker1, Part::Broker2][*broker]]);
            world.erase(*broker);
        }
        start(&mut world, &PARTS);
        world.run();
        world.check();
    }
}

#[test]
fn a_note_names_states_that_cannot_be_restored() {
    // An erased broker 2 looks like a new one. Broker 1 has sensors/all, but the bridge sends it
    // only from broker 2 to broker 1.
    let mut world = World::new(9);
    start(&mut world, &[Part::Broker2, Part::Card2]);
    world.run();
    let note = &world.state(CARD2_SLOT).note;
    assert!(note.contains("Nothing to restore, so sensors 4, 5, 6 started with OK"), "{note}");
    assert!(note.contains("Waiting for sensors/card1 from board 1"), "{note}");
}

/// The old state of a broker is restored while its program waits with unknown sensors.
#[test]
fn a_waiting_card_1_does_not_overwrite_a_restored_state() {
    let mut world = running(10);
    kill(&mut world, &[Part::Bridge, Part::Card1, Part::Broker1]);
    let kept = world.take_data(BROKER1);
    start(&mut world, &[Part::Broker1, Part::Card1]);
    world.click(SensorName::from(2));
    world.run();
    assert_eq!(states(&world.state(CARD1_SLOT).own_sensors), [None, Some(true), None]);
    kill(&mut world, &[Part::Broker1]);
    world.restore_data(BROKER1, kept);
    start(&mut world, &[Part::Broker1]);
    world.run();
    assert_eq!(states(&world.state(CARD1_SLOT).own_sensors), [Some(false), Some(true), Some(true)]);
    start(&mut world, &[Part::Bridge]);
    world.run();
    world.check();
}
