//! Compares how a demo ends on Twinboard's broker and on mosquitto.
//!
//! The Lab excuses a difference only for the sensor that it speaks of. A label about sensor 2 says
//! nothing about sensor 4, and nothing about another tile of sensor 2 that is right.

use std::collections::BTreeMap;

use crate::run::story::AboutMosquitto::{self, HasResentOldMessage, WouldDeliver};
use crate::verdict::journey::InMosquitto;

/// How a sequence ends, when all parts run and the bridge is whole again.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct End {
    /// What each program shows of each sensor, by keys such as `global_display 2`.
    pub displays: BTreeMap<String, String>,
    /// The payloads by broker and topic, such as `board1 sensors/all`.
    pub retained: BTreeMap<String, String>,
    pub wrong_tiles: Vec<WrongTile>,
    /// The sensors of which the Lab says that mosquitto's bridge has replaced their state. Their
    /// owners have restored the old state, so no tile is wrong.
    pub replaced_sensors: Vec<String>,
}

/// A tile that does not show the true state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct WrongTile {
    pub viewer: String,
    pub sensor: String,
    /// The Lab's explanation.
    pub label: String,
    pub about_mosquitto: Option<AboutMosquitto>,
}

/// Whether two payloads agree, except in these sensors. A client shortens long payloads, so a field
/// at the end that has lost its value does not count.
fn agree_except(sensors: &[&String], ours: &str, theirs: &str) -> bool {
    let counts = |field: &&str| {
        field.contains(':')
            && !sensors.iter().any(|sensor| field.contains(&format!("sensor_{sensor}")))
    };
    ours.split(',').filter(counts).eq(theirs.split(',').filter(counts))
}

/// What differs although the Lab does not say why.
pub(super) fn unexplained_difference(ours: &End, mosquitto: &End) -> Option<String> {
    let would_arrive = |tile: &&WrongTile| matches!(tile.about_mosquitto, Some(WouldDeliver(_)));
    let is_overwritten = |tile: &&WrongTile| tile.about_mosquitto == Some(HasResentOldMessage);
    let mut excused: Vec<_> = ours.wrong_tiles.iter().filter(would_arrive).collect();
    excused.extend(mosquitto.wrong_tiles.iter().filter(is_overwritten));
    let replaced = &mosquitto.replaced_sensors;
    let mut lines = Vec::new();
    for (key, state) in &ours.displays {
        let (viewer, sensor) = key.split_once(' ').expect("a program and a sensor");
        let is_explained = replaced.iter().any(|replaced| replaced == sensor)
            || excused.iter().any(|tile| tile.viewer == viewer && tile.sensor == sensor);
        if *state != mosquitto.displays[key] && !is_explained {
            lines.push(format!("{key}: {state}, mosquitto: {}", mosquitto.displays[key]));
        }
    }
    let sensors: Vec<_> = excused.iter().map(|tile| &tile.sensor).chain(replaced).collect();
    // Mosquitto also sends back what has come over its bridge. That leaves copies under prefixes,
    // which nobody reads, and can replace a copy by an older one.
    for (topic, publisher) in [("sensors/card1", "board1"), ("sensors/all", "board2")] {
        let newest = ours.retained.get(&format!("{publisher} {topic}"));
        for key in ["board1", "board2"].map(|board| format!("{board} {topic}")) {
            let our_payload = ours.retained.get(&key);
            let their_payload = mosquitto.retained.get(&key);
            if !sensors.is_empty()
                && let (Some(ours), Some(theirs)) = (our_payload, their_payload)
                && agree_except(&sensors, ours, theirs)
            {
                continue;
            }
            // At the receiving broker, a difference is accepted if ours has the newest payload.
            if our_payload != their_payload && (our_payload != newest || key.starts_with(publisher))
            {
                lines.push(format!("{key}: {our_payload:?}, mosquitto: {their_payload:?}"));
            }
        }
    }
    if lines.is_empty() {
        return None;
    }
    for (engine, end) in [("ours", ours), ("mosquitto", mosquitto)] {
        for WrongTile { viewer, label, .. } in &end.wrong_tiles {
            lines.push(format!("label at {viewer} ({engine}): {label}"));
        }
    }
    Some(lines.join("\n"))
}

/// An end in which these tiles show KO, and board 2 retains these states of the sensors 1 and 2.
fn end(ko: &[&str], [one, two]: [bool; 2]) -> End {
    let state = |key| if ko.contains(&key) { "KO" } else { "OK" };
    let tiles = ["global_display 1", "global_display 2", "card2_monitor 2"];
    let payload = format!(r#"{{"sensor_1":{one},"sensor_2":{two}}}"#);
    End {
        displays: tiles.map(|key| (key.to_owned(), state(key).to_owned())).into(),
        retained: [("board2 sensors/card1".to_owned(), payload)].into(),
        ..End::default()
    }
}

#[test]
fn a_label_excuses_only_the_difference_that_it_names() {
    let would_deliver = WouldDeliver(InMosquitto::OldSubscription);
    let with_label = |end: &End, about_mosquitto| {
        let tile = WrongTile {
            viewer: "global_display".to_owned(),
            sensor: "2".to_owned(),
            label: "This text names mosquitto.".to_owned(),
            about_mosquitto,
        };
        End { wrong_tiles: vec![tile], ..end.clone() }
    };
    let ours = end(&[], [true, true]);
    let named = end(&["global_display 2"], [true, false]);
    let other_sensor = end(&["global_display 1", "global_display 2"], [true, false]);
    let other_viewer = end(&["card2_monitor 2", "global_display 2"], [true, false]);
    let other_field = end(&["global_display 2"], [false, false]);
    // Columns: mosquitto's end, what our label and mosquitto's say, and whether that excuses it.
    for (mosquitto, our_label, their_label, is_excused) in [
        (&named, Some(would_deliver), None, true),
        (&named, None, Some(HasResentOldMessage), true),
        (&named, None, None, false),
        // That mosquitto would deliver a message does not explain why it has not.
        (&named, None, Some(would_deliver), false),
        (&other_sensor, Some(would_deliver), Some(HasResentOldMessage), false),
        (&other_viewer, Some(would_deliver), Some(HasResentOldMessage), false),
        (&other_field, Some(would_deliver), Some(HasResentOldMessage), false),
    ] {
        let (ours, mosquitto) = (with_label(&ours, our_label), with_label(mosquitto, their_label));
        let difference = unexplained_difference(&ours, &mosquitto);
        assert_eq!(difference.is_none(), is_excused, "{ours:?}\n{mosquitto:?}\n{difference:?}");
    }
}
