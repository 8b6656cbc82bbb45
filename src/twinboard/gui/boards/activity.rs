//! Finds out what a program with sensors did last, for the line at the bottom of its window. It
//! reads only the program's own state and settings.

use std::time::Duration;

use twinboard_execution::world::snapshot::ProgramView;
use twinboard_messaging::mqtt::{QoS, Topic};
use twinboard_messaging::program::sensor::{self, Kept};
use twinboard_messaging::program::sensors::SensorTopic;
use twinboard_messaging::program::state::Line;
use twinboard_messaging::program::{Origin, SensorState};
use twinboard_messaging::text::{counted, joined, visible};

use crate::gui::texts::restore_text::Difference;

/// More queued changes than these are counted, not named.
const MAX_CHANGES: usize = 8;

/// The last thing that a program has done with its states.
pub(super) struct Activity {
    pub at: Duration,
    /// From the longest wording to the shortest.
    pub texts: Vec<String>,
}

impl Activity {
    /// `None` until the program knows a state.
    pub(super) fn of(program: &ProgramView) -> Option<Self> {
        let state = &program.state;
        let changes = state.sensors().filter_map(|sensor| Some((sensor, sensor.origin?)));
        // In simulated time, a click can have the time of the start before it.
        let (last, (origin, changed_at)) =
            changes.max_by_key(|(_, (origin, at))| (*at, !is_of_start(*origin)))?;
        let received = state.last_received.as_ref().filter(|(at, _)| *at > changed_at);
        if let Some(Line { at: Some(at), text, .. }) = state.shown.lines.last()
            && *at >= received.map_or(changed_at, |(received_at, _)| *received_at)
        {
            return Some(Self { at: *at, texts: vec![text.clone(), "Published.".to_owned()] });
        }
        // A message that confirms the states changes no tile, but it has been received or published.
        if let Some((at, topic)) = received {
            return Some(Self { at: *at, texts: confirmation_texts(program, topic) });
        }
        let confirmed_at = state.updated.unwrap_or(changed_at).max(changed_at);
        let (at, texts) = match origin {
            Origin::Restored | Origin::Assumed => (changed_at, start_texts(program, changed_at)),
            Origin::Clicked | Origin::Measured if state.remote_sensors.is_empty() => {
                (confirmed_at, publication_texts(program, last))
            }
            Origin::Clicked | Origin::Measured => (changed_at, publication_texts(program, last)),
            Origin::Live => (changed_at, arrival_texts(program, last)),
        };
        Some(Self { at, texts })
    }
}

fn is_of_start(origin: Origin) -> bool {
    matches!(origin, Origin::Restored | Origin::Assumed)
}

/// The first topic on which the program publishes this sensor.
fn published_topic<'a>(program: &'a ProgramView, sensor: &SensorState) -> Option<&'a SensorTopic> {
    program.setup.sensor_topics.iter().find(|topic| topic.publish && topic.has(sensor.place))
}

fn publication_texts(program: &ProgramView, sensor: &SensorState) -> Vec<String> {
    let Some(SensorTopic { topic, qos, .. }) = published_topic(program, sensor) else {
        return vec![format!("Changed {}.", sensor.name.title())];
    };
    let topic = visible(topic);
    let is_click = matches!(sensor.origin, Some((Origin::Clicked, _)));
    let published = format!("Published {topic}.");
    if sensor.unsent {
        vec![
            format!("Published {topic}. No acknowledgement yet."),
            "No acknowledgement yet.".into(),
        ]
    } else if *qos == QoS::AtMostOnce {
        vec![
            format!("Published {topic} with QoS 0, so unconfirmed."),
            published,
            "Published.".into(),
        ]
    } else if is_click {
        vec![format!("Published {topic}. Its broker has it."), published, "Published.".into()]
    } else {
        vec![published, "Published.".into()]
    }
}

fn arrival_texts(program: &ProgramView, sensor: &SensorState) -> Vec<String> {
    let Some(message) = &sensor.message else { return vec!["Received a state.".to_owned()] };
    reception_texts(&message.topic, published_topic(program, sensor))
}

/// A message that changes nothing is passed on only if its topic has the setting `always`.
fn confirmation_texts(program: &ProgramView, received: &Topic) -> Vec<String> {
    let topics = || program.setup.sensor_topics.iter();
    let is_passed_on = topics().any(|topic| topic.topic == *received && topic.always);
    reception_texts(received, topics().find(|topic| topic.publish && is_passed_on))
}

fn reception_texts(received: &Topic, published: Option<&SensorTopic>) -> Vec<String> {
    let topic = visible(received);
    let mut texts = vec![format!("Received {topic}."), "Received a state.".to_owned()];
    if let Some(published) = published {
        texts.insert(0, format!("Received {topic}, and published {}.", visible(&published.topic)));
    }
    texts
}

/// Where the states have come from that the program took `at` the end of a start or a reconnection.
fn start_texts(program: &ProgramView, at: Duration) -> Vec<String> {
    let state = &program.state;
    let sensors = || state.own_sensors.iter().chain(&state.remote_sensors);
    let restored = || sensors().filter(|sensor| sensor.origin == Some((Origin::Restored, at)));
    let topics = |kept| {
        let mut topics: Vec<&Topic> = Vec::new();
        for message in restored().filter_map(|sensor| sensor.message.as_ref()) {
            if message.kept == kept && !topics.contains(&&message.topic) {
                topics.push(&message.topic);
            }
        }
        (!topics.is_empty()).then(|| joined(topics.into_iter().map(visible), "and"))
    };
    let assumed = sensors().filter(|sensor| sensor.origin == Some((Origin::Assumed, at)));
    let assumed: Vec<_> = assumed.map(|sensor| &sensor.name).collect();
    if !assumed.is_empty() {
        let long = format!("Started with the default for {}.", sensor::list(assumed));
        return vec![long, "Started with defaults.".to_owned()];
    }
    if let Some(Difference { taken, other, sensors }) = Difference::among(restored()) {
        return vec![
            format!("{other} and {taken} differ for {sensors}. It took {taken}."),
            format!("{other} differs, so it took {taken}."),
            format!("It took {taken}."),
        ];
    }
    let retained = topics(Some(Kept::Retained));
    let mut texts = Vec::new();
    if let Some(changes) = queued_changes(restored()) {
        if let Some(retained) = &retained {
            texts.push(format!("Queued: {changes}. Restored from the retained {retained}."));
            texts.push(format!("Queued: {changes}. Restored from {retained}."));
        }
        texts.push(format!("Queued: {changes}."));
    }
    texts.extend(match (retained, topics(Some(Kept::Session))) {
        (Some(retained), Some(queued)) => vec![
            format!("Restored from the retained {retained} and the queued {queued}."),
            format!("Restored from the retained {retained} and its queue."),
            format!("Restored from {retained} and its queue."),
        ],
        (Some(retained), None) => {
            vec![
                format!("Restored from the retained {retained}."),
                format!("Restored from {retained}."),
            ]
        }
        (None, Some(queued)) => {
            vec![
                format!("Restored from the queued {queued}."),
                "Restored from its queue.".to_owned(),
            ]
        }
        (None, None) => Vec::from_iter(topics(None).map(|live| format!("Restored from {live}."))),
    });
    texts.push("Restored its states.".to_owned());
    texts
}

/// The changes that the queue of the session has brought, in their order: "sensor 1 KO, then OK".
fn queued_changes<'a>(sensors: impl Iterator<Item = &'a SensorState>) -> Option<String> {
    let mut changes = Vec::new();
    for sensor in sensors {
        let message = sensor.message.iter().filter(|it| it.kept == Some(Kept::Session));
        changes.extend(message.flat_map(|it| it.queued.iter()).map(|it| (it, &sensor.name)));
    }
    if changes.len() > MAX_CHANGES {
        return Some(counted(changes.len(), "change"));
    }
    changes.sort_by_key(|(change, _)| change.order);
    let mut last = None;
    let texts = changes.into_iter().map(|(change, name)| {
        if last.replace(name) == Some(name) {
            format!("then {}", change.words)
        } else {
            format!("{} {}", name.title(), change.words)
        }
    });
    texts.reduce(|text, next| format!("{text}, {next}"))
}
