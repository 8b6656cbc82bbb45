//! Tests the three programs of the scenario `dual-board`, one at a time. A test plays the broker:
//! it gives a program inputs, and checks what the program publishes and shows.
//!
//! - `card1` has sensors 1 to 3, and publishes them on `sensors/card1`.
//! - `card2` has sensors 4 to 6. It adds those of `card1`, and publishes all on `sensors/all`.
//! - The display only shows `sensors/all`.
//!
//! The two cards are also called *monitors*.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;

use super::sensors::handover::Handover;
use super::sensors::{CARD1, CARD2, DISPLAY};
use super::{
    ConnectionState, Event, Input, Kind, Origin, Output, Program, ProgramState, SensorName, Setup,
    Token,
};
use crate::mqtt::{Message, QoS, Topic};

pub(crate) const CARD1_TOPIC: &str = "sensors/card1";
pub(crate) const ALL_TOPIC: &str = "sensors/all";

/// The topic on which the broker says whether its bridge is connected (1) or not (0).
const BRIDGE_STATE_TOPIC: &str = "$SYS/broker/connection/bridge/state";
/// Makes the fences of one process differ from those of another. Any number will do here.
const SEED: u64 = 1;

/// The topic and the payload of each message that a program publishes after one input.
type Publications = Vec<(String, String)>;

impl Kind {
    /// Starts a program of a kind that needs no settings in `scenario.toml`.
    pub(super) fn start(&'static self, seed: u64, bridge_topic: Option<Topic>) -> Box<dyn Program> {
        Setup::parse(self, self.name, "").expect("it needs no keys").start(seed, bridge_topic)
    }
}

/// A program, and a clock that moves one second with each input.
struct Bench {
    program: Box<dyn Program>,
    now: Duration,
}

impl Bench {
    fn card1() -> Self {
        Self { program: CARD1.start(SEED, None), now: Duration::ZERO }
    }

    fn card2() -> Self {
        Self { program: CARD2.start(SEED, None), now: Duration::ZERO }
    }

    fn display() -> Self {
        let bridge = Topic::parse(BRIDGE_STATE_TOPIC).expect("a topic");
        Self { program: DISPLAY.start(SEED, Some(bridge)), now: Duration::ZERO }
    }

    fn input(&mut self, input: Input) -> Vec<Output> {
        self.now += Duration::from_secs(1);
        self.program.handle(self.now, input)
    }

    /// Handles an input, and checks that each resulting publication is retained and has QoS 2.
    fn publications(&mut self, input: Input) -> Publications {
        let outputs = self.input(input);
        let publication = |output| match output {
            Output::Publish(_, Message { topic, payload, qos, retain, .. }) => {
                assert_eq!((qos, retain), (QoS::ExactlyOnce, true));
                Some((topic.to_string(), String::from_utf8_lossy(&payload).into_owned()))
            }
            Output::Subscribe(_) => None,
        };
        outputs.into_iter().filter_map(publication).collect()
    }

    /// Delivers a retained message to the program.
    fn receive(&mut self, topic: &str, payload: &str) -> Publications {
        self.publications(retained_message(topic, payload))
    }

    /// Clicks the button of a sensor.
    fn toggle(&mut self, number: u8) -> Publications {
        self.publications(Input::Toggle(SensorName::from(number)))
    }

    fn connect(&mut self) -> Publications {
        self.publications(Input::Connected { session_present: false })
    }

    fn disconnect(&mut self) {
        assert_eq!(self.input(Input::Disconnected { reason: "cut".to_owned() }), []);
    }

    /// Answers SUBSCRIBE, and sends the fence back.
    fn return_fence(&mut self) -> Publications {
        match &self.input(Input::Subscribed)[..] {
            [Output::Publish(_, Message { topic, payload, qos, retain: false, .. })] => {
                assert_eq!(*qos, QoS::ExactlyOnce);
                let topic = topic.clone();
                let payload = payload.clone();
                self.publications(Input::Message { topic, payload, retain: false })
            }
            other => panic!("expected a fence, got {other:?}"),
        }
    }

    fn state(&self) -> &ProgramState {
        self.program.state()
    }

    /// The states of all sensors that the program shows, beginning with sensor 1.
    fn sensor_states(&self) -> Vec<Option<bool>> {
        self.state().sensors().map(|sensor| sensor.state).collect()
    }

    /// Where the program has a sensor's state from, and since when. `Assumed` means that no message
    /// had a state, so the sensor started as OK.
    fn origin(&self, number: u8) -> Option<(Origin, Duration)> {
        let mut sensors = self.state().sensors();
        sensors.find(|sensor| sensor.name.number() == Some(number)).and_then(|sensor| sensor.origin)
    }
}

fn retained_message(topic: &str, payload: &str) -> Input {
    let topic = Topic::parse(topic).expect("a topic");
    Input::Message { topic, payload: Bytes::copy_from_slice(payload.as_bytes()), retain: true }
}

fn published_on_card1(payload: &str) -> Publications {
    vec![(CARD1_TOPIC.to_owned(), payload.to_owned())]
}

fn published_on_all(payload: &str) -> Publications {
    vec![(ALL_TOPIC.to_owned(), payload.to_owned())]
}

/// A payload of `card1` in which only sensor 2 is KO.
const OK_KO_OK: &str = r#"{"sensor_1": true, "sensor_2": false, "sensor_3": true}"#;

#[test]
fn connect_options_and_subscriptions() {
    let check = |kind: &'static Kind, mut bench: Bench, client_id: &str, topics: &[&str]| {
        let setup = Setup::parse(kind, kind.name, "").expect("it needs no keys");
        let options = &setup.facts.session;
        assert_eq!((options.client_id.as_str(), options.clean_session), (client_id, false));
        let outputs = bench.input(Input::Connected { session_present: true });
        let [Output::Subscribe(filters)] = &outputs[..] else {
            panic!("expected one SUBSCRIBE, got {outputs:?}");
        };
        assert!(filters.iter().all(|(_, qos)| *qos == QoS::ExactlyOnce));
        assert_eq!(filters.iter().map(|(f, _)| f.as_str()).collect::<Vec<_>>(), topics);
    };
    let fence = "twinboard/fence/card1_monitor";
    check(&CARD1, Bench::card1(), "card1_monitor", &[CARD1_TOPIC, ALL_TOPIC, fence]);
    check(
        &CARD2,
        Bench::card2(),
        "card2_monitor",
        &[CARD1_TOPIC, ALL_TOPIC, "twinboard/fence/card2_monitor"],
    );
    check(
        &DISPLAY,
        Bench::display(),
        "global_display",
        &[ALL_TOPIC, BRIDGE_STATE_TOPIC, "twinboard/fence/global_display"],
    );
}

#[test]
fn a_program_awaits_its_fence_on_each_connection() {
    let mut bench = Bench::card2();
    for _ in 0..2 {
        bench.connect();
        assert!(bench.state().awaits_fence);
        bench.return_fence();
        assert!(!bench.state().awaits_fence);
        bench.disconnect();
    }
}

#[test]
fn card1_restores_from_its_own_topic_and_then_from_all() {
    let mut bench = Bench::card1();
    assert_eq!(bench.connect(), []);
    bench.receive(CARD1_TOPIC, r#"{"sensor_1": false, "sensor_2": null}"#);
    bench.receive(
        ALL_TOPIC,
        r#"{"sensor_1": true, "sensor_2": false, "sensor_3": null, "sensor_4": true}"#,
    );
    assert_eq!(bench.sensor_states(), [None; 3], "all states are unknown before the fence");
    let expected = r#"{"sensor_1": false, "sensor_2": false, "sensor_3": true}"#;
    assert_eq!(bench.return_fence(), published_on_card1(expected));
    assert_eq!(bench.origin(1), Some((Origin::Restored, bench.now)));
    assert_eq!(bench.origin(2), Some((Origin::Restored, bench.now)));
    assert_eq!(bench.origin(3), Some((Origin::Assumed, bench.now)));
    assert!(bench.state().restored);
    assert_eq!(bench.state().updated, Some(bench.now));
}

#[test]
fn the_last_message_before_the_fence_counts() {
    let mut bench = Bench::card1();
    bench.connect();
    bench.receive(CARD1_TOPIC, r#"{"sensor_1": false, "sensor_2": true, "sensor_3": true}"#);
    bench.receive(CARD1_TOPIC, OK_KO_OK);
    assert_eq!(bench.return_fence(), published_on_card1(OK_KO_OK));
}

/// An echo is a message that brings a program's own sensors back to it, perhaps with old states.
/// `updated` is the time when a state last changed or was confirmed.
#[test]
fn no_echo_changes_a_known_own_sensor() {
    let mut bench = Bench::card1();
    bench.connect();
    bench.receive(CARD1_TOPIC, OK_KO_OK);
    bench.return_fence();
    let updated = bench.state().updated;
    for (topic, payload) in [
        (ALL_TOPIC, r#"{"sensor_1": false, "sensor_2": true}"#),
        (CARD1_TOPIC, r#"{"sensor_1": false, "sensor_2": null}"#),
    ] {
        // It publishes again only after a message from another client on its own topic.
        let expected = if topic == CARD1_TOPIC { published_on_card1(OK_KO_OK) } else { Vec::new() };
        assert_eq!(bench.receive(topic, payload), expected);
        assert_eq!(bench.sensor_states(), [Some(true), Some(false), Some(true)]);
        assert_eq!(bench.state().updated, updated, "an old echo confirms nothing");
    }
    assert_eq!(bench.receive(CARD1_TOPIC, OK_KO_OK), []);
    bench.receive(ALL_TOPIC, OK_KO_OK);
    assert_eq!(bench.state().updated, Some(bench.now));
}

/// A message from another client on a monitor's topic replaces the retained message, even if it is
/// invalid or empty. The next process would restore from it, so the monitor publishes again.
#[test]
fn a_foreign_message_on_its_own_topic_is_corrected() {
    let mut bench = Bench::card1();
    bench.connect();
    bench.receive(CARD1_TOPIC, OK_KO_OK);
    bench.return_fence();
    for payload in ["", "invalid", r#"{"sensor_2": true}"#] {
        assert_eq!(
            bench.receive(CARD1_TOPIC, payload),
            published_on_card1(OK_KO_OK),
            "{payload:?}"
        );
        assert_eq!(bench.receive(CARD1_TOPIC, OK_KO_OK), [], "its own message needs no correction");
    }
    let mut bench = Bench::display();
    bench.connect();
    bench.return_fence();
    assert_eq!(bench.receive(ALL_TOPIC, "invalid"), [], "the display publishes no topic");
}

/// Another client may write exactly what the monitor wrote earlier.
#[test]
fn an_old_payload_from_another_client_is_corrected() {
    let mut bench = Bench::card1();
    bench.connect();
    bench.receive(CARD1_TOPIC, OK_KO_OK);
    bench.return_fence();
    let old = r#"{"sensor_1": true, "sensor_2": true, "sensor_3": true}"#;
    for payload in [old, OK_KO_OK] {
        assert_eq!(bench.toggle(2), published_on_card1(payload));
        assert_eq!(bench.receive(CARD1_TOPIC, payload), [], "its own message comes back");
    }
    assert_eq!(bench.receive(CARD1_TOPIC, old), published_on_card1(OK_KO_OK));
}

#[test]
fn for_card2_the_topic_card1_counts_more_than_all() {
    let mut bench = Bench::card2();
    bench.connect();
    bench.receive(CARD1_TOPIC, r#"{"sensor_1": false, "sensor_2": null, "sensor_3": null}"#);
    bench.receive(
        ALL_TOPIC,
        r#"{"sensor_1": true, "sensor_2": false, "sensor_3": null, "sensor_4": false}"#,
    );
    let expected = r#"{"sensor_1": false, "sensor_2": false, "sensor_3": null, "sensor_4": false, "sensor_5": true, "sensor_6": true}"#;
    assert_eq!(bench.return_fence(), published_on_all(expected));
    assert_eq!(bench.origin(5).map(|(origin, _)| origin), Some(Origin::Assumed));
    assert_eq!(bench.origin(6).map(|(origin, _)| origin), Some(Origin::Assumed));
    assert!(bench.state().note.contains("sensor 3 unknown"), "{}", bench.state().note);
    // Its own message changes nothing, and sensors/all never overwrites a known state.
    assert_eq!(bench.receive(ALL_TOPIC, expected), []);
    let other = r#"{"sensor_1": true, "sensor_2": true, "sensor_4": true}"#;
    assert_eq!(bench.receive(ALL_TOPIC, other), published_on_all(expected));
    assert_eq!(bench.sensor_states()[..4], [Some(false), Some(false), None, Some(false)]);
}

#[test]
fn card2_publishes_after_every_card1_message() {
    let mut bench = Bench::card2();
    bench.connect();
    bench.return_fence();
    let expected = r#"{"sensor_1": true, "sensor_2": false, "sensor_3": true, "sensor_4": true, "sensor_5": true, "sensor_6": true}"#;
    for _ in 0..2 {
        assert_eq!(bench.receive(CARD1_TOPIC, OK_KO_OK), published_on_all(expected));
    }
    assert_eq!(bench.origin(2).map(|(origin, _)| origin), Some(Origin::Live));
    // Null never overwrites a known state.
    assert_eq!(bench.receive(CARD1_TOPIC, r#"{"sensor_2": null}"#), published_on_all(expected));
}

#[test]
fn queued_messages_of_a_resumed_session_are_not_shown_one_by_one() {
    let mut bench = Bench::card2();
    bench.connect();
    bench.receive(CARD1_TOPIC, OK_KO_OK);
    bench.return_fence();
    bench.disconnect();
    let known = r#"{"sensor_1": true, "sensor_2": false, "sensor_3": true, "sensor_4": true, "sensor_5": true, "sensor_6": true}"#;
    assert_eq!(bench.connect(), published_on_all(known), "known states are published at once");
    for queued in ["true", "false", "true"] {
        assert_eq!(bench.receive(CARD1_TOPIC, &format!(r#"{{"sensor_2": {queued}}}"#)), []);
        assert_eq!(bench.sensor_states()[1], Some(false));
    }
    assert_eq!(bench.return_fence(), published_on_all(&known.replace("false", "true")));
    bench.disconnect();
    bench.connect();
    assert_eq!(bench.return_fence(), [], "nothing new to publish");
}

#[test]
fn clicks_before_the_fence_wait() {
    let mut bench = Bench::card2();
    assert_eq!(bench.toggle(4), []);
    bench.connect();
    assert_eq!(bench.toggle(4), []);
    assert!(bench.state().own_sensors[0].unsent);
    assert!(!bench.state().restored);
    bench.receive(ALL_TOPIC, r#"{"sensor_4": true, "sensor_5": false, "sensor_6": true}"#);
    let expected = r#"{"sensor_1": null, "sensor_2": null, "sensor_3": null, "sensor_4": false, "sensor_5": false, "sensor_6": true}"#;
    let first = expected.replace(r#"_4": false"#, r#"_4": true"#);
    assert_eq!(
        bench.return_fence(),
        [published_on_all(&first), published_on_all(expected)].concat()
    );
    assert_eq!(bench.origin(4).map(|(origin, _)| origin), Some(Origin::Clicked));
}

/// Card 1, connected and with all sensors OK. It has made the publication with the token 1.
fn running_card1() -> Bench {
    let mut bench = Bench::card1();
    bench.connect();
    bench.receive(CARD1_TOPIC, r#"{"sensor_1": true, "sensor_2": true, "sensor_3": true}"#);
    bench.return_fence();
    bench
}

/// The sensors of each payload: `O` for OK, and `K` for KO.
fn letters(publications: &Publications) -> Vec<String> {
    let letter = |value: &str| if value.starts_with("true") { 'O' } else { 'K' };
    publications.iter().map(|(_, json)| json.split(": ").skip(1).map(letter).collect()).collect()
}

#[test]
fn each_click_of_an_outage_is_published_in_order() {
    for (clicks, expected) in [
        (&[][..], &["OOO"][..]),
        (&[1], &["KOO"]),
        (&[1, 1], &["KOO", "OOO"]),
        (&[1, 1, 1], &["KOO", "OOO", "KOO"]),
        (&[2, 3, 2], &["OKO", "OKK", "OOK"]),
    ] {
        let mut bench = running_card1();
        bench.disconnect();
        for sensor in clicks {
            assert_eq!(bench.toggle(*sensor), []);
        }
        assert_eq!(letters(&bench.connect()), expected, "{clicks:?}");
    }
}

/// A client drops what it has not sent when its connection ends. It recognizes the rest by the tokens.
#[test]
fn a_new_connection_repeats_the_unacknowledged_clicks_with_their_tokens() {
    let mut bench = running_card1();
    for sensor in [1, 2, 3, 1] {
        bench.toggle(sensor);
    }
    bench.input(Input::Acknowledged(Token(2)));
    bench.disconnect();
    let outputs = bench.input(Input::Connected { session_present: true });
    let tokens = outputs.iter().filter_map(|output| match output {
        Output::Publish(Token(number), _) => Some(*number),
        Output::Subscribe(_) => None,
    });
    assert_eq!(tokens.collect::<Vec<_>>(), [3, 4, 5, 6], "the last one is the current state");
    bench.disconnect();
    bench.toggle(2);
    assert_eq!(letters(&bench.connect()), ["KKO", "KKK", "OKK", "OOK"]);
}

/// A fault can drop one PUBLISH, and let the next one pass.
#[test]
fn a_later_acknowledgement_does_not_count_for_an_earlier_click() {
    let mut bench = running_card1();
    bench.toggle(1); // publication 2
    bench.toggle(1); // publication 3
    bench.input(Input::Acknowledged(Token(3)));
    assert!(bench.state().own_sensors[0].unsent);
    bench.disconnect();
    assert_eq!(letters(&bench.connect()), ["KOO", "OOO"]);
    bench.input(Input::Acknowledged(Token(2)));
    assert!(!bench.state().own_sensors[0].unsent);
}

#[test]
fn no_click_shows_before_its_turn_although_its_sensor_was_unknown() {
    let mut bench = Bench::card1();
    // The first click on an unknown sensor makes it OK.
    for sensor in [1, 1, 2, 2] {
        bench.toggle(sensor);
    }
    bench.connect();
    bench.receive(CARD1_TOPIC, r#"{"sensor_1": true, "sensor_2": true, "sensor_3": false}"#);
    assert_eq!(letters(&bench.return_fence()), ["OOK", "KOK", "KOK", "KKK"]);
}

#[test]
fn an_edited_program_publishes_the_clicks_of_the_old_one_once() {
    let mut old = running_card1();
    old.toggle(1);
    old.disconnect();
    for sensor in [1, 2, 3] {
        old.toggle(sensor);
    }
    let setup = Setup::parse(&CARD1, CARD1.name, "").expect("it needs no keys");
    let mut new = Bench::card1();
    new.program.take_over(Handover::new(&setup, old.state(), false, &setup));
    assert_eq!(letters(&new.connect()), ["KOO", "OOO", "OKO", "OKK"]);
}

#[test]
fn of_too_many_clicks_the_oldest_are_dropped_and_counted() {
    let mut bench = running_card1();
    bench.disconnect();
    let before = bench.state().clone();
    bench.toggle(3);
    for _ in 0..1010 {
        bench.toggle(1);
    }
    bench.toggle(2);
    let during = bench.state().clone();
    assert_eq!(during.clicks.dropped, 12);
    let published = letters(&bench.connect());
    assert_eq!((published.len(), &*published[0], &*published[999]), (1000, "OOK", "OKK"));
    for (before, after, count) in [(&before, &during, 10), (&during, bench.state(), 12)] {
        let events = Event::between(before, after);
        let text = format!(
            "dropped its {count} oldest changes, because 1,000 newer ones waited for the broker"
        );
        assert!(events.iter().any(|event| event.to_string() == text), "{events:?}");
    }
}

#[test]
fn the_echoes_of_many_clicks_cause_no_further_publication() {
    let mut bench = running_card1();
    bench.disconnect();
    for sensor in [1, 2, 3].repeat(10) {
        bench.toggle(sensor);
    }
    let published = bench.connect();
    bench.return_fence();
    for (topic, payload) in published {
        assert_eq!(bench.receive(&topic, &payload), []);
    }
}

/// A clicked sensor is marked `unsent` until the broker has acknowledged the publication of each
/// click. Tokens number a program's publications from 1.
#[test]
fn a_click_is_sent_when_its_publication_is_acknowledged() {
    let mut bench = Bench::card1();
    bench.connect();
    bench.receive(CARD1_TOPIC, OK_KO_OK);
    bench.return_fence(); // publication 1
    bench.toggle(1); // publication 2
    bench.toggle(1); // publication 3
    let is_sensor_1_unsent = |bench: &Bench| bench.state().own_sensors[0].unsent;
    // The highest bit marks the token of a fence, which carries no click.
    let fence = Token(u64::MAX);
    for (token, stays_unsent) in
        [(fence, true), (Token(1), true), (Token(2), true), (Token(3), false)]
    {
        bench.input(Input::Acknowledged(token));
        assert_eq!(is_sensor_1_unsent(&bench), stays_unsent, "{token:?}");
    }
    bench.toggle(2); // publication 4
    bench.disconnect();
    assert_eq!(bench.toggle(1), []);
    bench.input(Input::Acknowledged(Token(4)));
    assert!(is_sensor_1_unsent(&bench), "clicked without a connection");
    assert!(!bench.state().own_sensors[1].unsent);
    let known = r#"{"sensor_1": false, "sensor_2": true, "sensor_3": true}"#;
    assert_eq!(bench.connect(), published_on_card1(known)); // publication 5
    bench.input(Input::Acknowledged(Token(5)));
    assert!(!is_sensor_1_unsent(&bench));
}

#[test]
fn toggling_and_setting() {
    let mut bench = Bench::card1();
    let check = |bench: &mut Bench, input: Input, expected: [Option<bool>; 3]| {
        bench.input(input);
        assert_eq!(bench.sensor_states(), expected);
    };
    check(&mut bench, Input::Toggle(SensorName::from(1)), [Some(true), None, None]);
    check(&mut bench, Input::Toggle(SensorName::from(1)), [Some(false), None, None]);
    check(
        &mut bench,
        Input::Set(SensorName::from(2), false.into()),
        [Some(false), Some(false), None],
    );
    check(
        &mut bench,
        Input::Set(SensorName::from(2), false.into()),
        [Some(false), Some(false), None],
    );
    // `card1` does not have these sensors, so the clicks change nothing.
    for foreign in [0, 4, 7] {
        let states = [Some(false), Some(false), None];
        check(&mut bench, Input::Toggle(SensorName::from(foreign)), states);
    }
}

#[test]
fn invalid_messages_change_nothing_and_are_shown() {
    let benches = [Bench::card1(), Bench::card2(), Bench::display()];
    for mut bench in benches {
        bench.connect();
        bench.receive(ALL_TOPIC, r#"{"sensor_1": true, "sensor_4": true}"#);
        bench.return_fence();
        let states = bench.sensor_states();
        let updated = bench.state().updated;
        // The deletion of a retained message is not a mistake.
        bench.receive(ALL_TOPIC, "");
        // The topic, the payload, and a part of the reason that the program shows.
        let invalid = [
            (ALL_TOPIC, r#"{"sensor_1": false, "sensor_2": 2}"#, "sensor_2 is 2"),
            (ALL_TOPIC, r#"{"sensor_7": true}"#, "sensor_7"),
            ("elsewhere", "{}", "no subscription"),
        ];
        for (count, (topic, payload, reason)) in (1..).zip(invalid) {
            bench.receive(topic, payload);
            assert_eq!((bench.sensor_states(), bench.state().updated), (states.clone(), updated));
            let ignored = bench.state().ignored.as_ref().expect("it is shown");
            assert_eq!((ignored.at, &ignored.topic[..]), (bench.now, topic));
            assert!(ignored.reason.contains(reason), "{}", ignored.reason);
            assert_eq!(bench.state().ignored_count, count);
        }
    }
}

#[test]
fn the_display_shows_states_and_their_times() {
    let mut bench = Bench::display();
    bench.connect();
    bench.receive(ALL_TOPIC, r#"{"sensor_1": false}"#);
    bench.receive(BRIDGE_STATE_TOPIC, "1");
    assert_eq!(bench.sensor_states(), [None; 6]);
    bench.return_fence();
    let restored_at = bench.now;
    assert_eq!(bench.origin(1), Some((Origin::Restored, restored_at)));
    assert_eq!(bench.state().bridge, Some((true, restored_at)));
    bench.receive(ALL_TOPIC, r#"{"sensor_1": null, "sensor_2": true}"#);
    assert_eq!(bench.sensor_states()[..3], [Some(false), Some(true), None]);
    assert_eq!(bench.origin(1), Some((Origin::Restored, restored_at)));
    assert_eq!(bench.origin(2), Some((Origin::Live, bench.now)));
    let (ok, ko, unknown) = bench.state().counts();
    assert_eq!((ok, ko, unknown), (1, 1, 4));
    bench.receive(BRIDGE_STATE_TOPIC, "1");
    assert_eq!(bench.state().bridge, Some((true, restored_at)), "the time of the change stays");
    bench.receive(BRIDGE_STATE_TOPIC, "0");
    assert_eq!(bench.state().bridge, Some((false, bench.now)));
    bench.receive(BRIDGE_STATE_TOPIC, "maybe");
    assert_eq!(bench.state().ignored_count, 1);
}

#[test]
fn notes_say_what_the_program_waits_for() {
    let check = |mut bench: Bench, expected: &str| {
        assert_eq!(bench.state().note, "");
        bench.connect();
        bench.return_fence();
        assert!(bench.state().note.contains(expected), "{}", bench.state().note);
        bench.disconnect();
        assert_eq!(bench.state().note, "", "no note without a connection");
    };
    check(Bench::card1(), "waiting for a message on sensors/all from board 2");
    check(Bench::card2(), "Waiting for sensors/card1 from board 1");
    check(Bench::display(), "Waiting for sensors/all");
}

#[test]
fn the_connection_state_has_a_time_and_a_reason() {
    let mut bench = Bench::card1();
    assert_eq!(bench.state().connection, ConnectionState::default());
    bench.input(Input::Disconnected { reason: "no broker".to_owned() });
    let since = bench.now;
    bench.input(Input::Disconnected { reason: "no answer".to_owned() });
    let reason = "no answer".to_owned();
    assert_eq!(bench.state().connection, ConnectionState::Offline { since, reason });
    bench.connect();
    assert_eq!(
        bench.state().connection,
        ConnectionState::Online { since: bench.now, session_present: false }
    );
}

/// The manual must mention every kind of program, and each of its keys in `scenario.toml`.
#[test]
fn the_pages_for_users_have_each_kind_and_key() {
    let pages = [
        include_str!("../../../assets/manual/scenario.md"),
        include_str!("../../../assets/manual/sensors.md"),
    ];
    let words: BTreeSet<_> = pages
        .iter()
        .flat_map(|page| page.split(|c: char| !c.is_alphanumeric() && c != '_'))
        .collect();
    for kind in super::KINDS {
        let missing: Vec<_> =
            kind.keys.iter().chain([&kind.name]).filter(|word| !words.contains(*word)).collect();
        assert!(missing.is_empty(), "describe the keys of {kind:?}: {missing:?}");
    }
}
