//! Tests slow motion as a teacher uses it: *Next*, *Break here*, and what the diagram says then.
//!
//! The expected counts are those of MQTT 3.1.1, section 4.3, and of rumqttd's known loss. The test
//! subscriber of `counting`, which counts for itself, must agree with them.

use twinboard_execution::trace::Event;
use twinboard_execution::world::RunningWorld;

use super::table::cell::{Cell, Example, Failure, Source};
use super::table::other_engines;
use super::truth::wait;
use super::*;

/// The Lab beside the three windows, on a screen of 1366x768.
const BESIDE_WINDOWS: egui::Vec2 = vec2(1028.0, 724.0);

fn files(example: Example, qos: u8, is_clean: bool) -> Folder {
    Cell { example, qos, is_clean, failure: Failure::None, source: Source::Click }.folder()
}

fn simulated(mut folder: Folder, engine: &str) -> TestApp {
    let scenario = folder.files.get_mut("scenario.toml").expect("a scenario");
    *scenario = scenario.replace("\nconf = ", &format!("\nengine = '{engine}'\nconf = "));
    let mut app = TestApp::playing_files(folder, BESIDE_WINDOWS, None);
    app.frames(30);
    app
}

/// The dual board in slow motion, after a click on sensor 2.
fn dual_board(qos: u8, engine: &str) -> TestApp {
    let mut app = simulated(files(Example::DualBoard, qos, false), engine);
    app.click_all(&["Slow motion on bridge_to_broker1", "Click sensor 2 of *"]);
    app
}

/// What a screen reader says about each step of the diagram.
fn steps(app: &TestApp) -> Vec<String> {
    let is_step = |name: &String| name.get(1..).is_some_and(|rest| rest.starts_with(" PUB"));
    app.names().into_iter().filter(is_step).collect()
}

/// The packet that waits in the diagram.
fn waiting(app: &TestApp) -> Option<String> {
    let step = steps(app).into_iter().find(|step| step.contains(", waits."))?;
    step.split([' ', ',']).nth(1).map(str::to_owned)
}

/// The Lab with `counting`, in simulated or in real time.
struct Teacher {
    app: TestApp,
    live: Option<(RunningWorld, Arc<Snapshot>)>,
}

impl Teacher {
    #[track_caller]
    fn wait_until(&mut self, is_reached: impl Fn(&TestApp, &Snapshot) -> bool) {
        for _ in 0..600 {
            let snapshot = if let Some((world, last)) = &mut self.live {
                for command in self.app.take_commands() {
                    world.commands.send(command).expect("the world runs");
                }
                if let Ok(next) = world.snapshots.recv_timeout(Duration::from_millis(200)) {
                    *last = next;
                }
                self.app.update(last);
                Snapshot::clone(last)
            } else {
                self.app.frames(1);
                self.app.snapshot()
            };
            if is_reached(&self.app, &snapshot) {
                return;
            }
        }
        panic!("waited in vain: {:#?}", self.app.names());
    }

    /// Steps through one message. `packets` are those that must wait in turn; a `!` breaks at one.
    fn play(&mut self, packets: &str, count: u64) {
        self.wait_until(|_, snapshot| other_engines::has_settled(snapshot, 0));
        self.app.click("Slow motion on bridge_to_broker2");
        self.wait_until(|app, _| app.shows("Next packet"));
        self.app.click("Publish a message of Counter");
        for (index, packet) in packets.split(' ').enumerate() {
            let name = packet.trim_end_matches('!');
            self.wait_until(|app, _| {
                steps(app)
                    .get(index)
                    .is_some_and(|step| step.contains(name) && step.contains(", waits."))
            });
            self.app.click(if packet == name { "Next packet" } else { "Break here" });
        }
        let words = ["did not get it.", "got it once.", "got it twice."];
        let words = words[usize::try_from(count).expect("small")];
        self.wait_until(|app, snapshot| {
            let counted = |what| other_engines::shown(snapshot, "tally2", what);
            counted("received") + counted("doubled") == count
                && app.shows_part(words)
                && waiting(app).is_none()
                && !app.shows_part("is still to come")
        });
        let steps = steps(&self.app);
        let deliveries = steps.iter().filter(|step| step.contains("delivers it"));
        assert_eq!(deliveries.count() as u64, count, "{steps:#?}");
        assert_eq!(steps.len(), packets.split(' ').count(), "{steps:#?}");
    }
}

const BREAK_AT_PUBREL: &str = "PUBLISH PUBREC PUBREL! PUBREL PUBCOMP";
const BREAK_AT_PUBCOMP: &str = "PUBLISH PUBREC PUBREL PUBCOMP! PUBREL PUBCOMP";

/// The QoS, the packets, and how often the subscriber gets the message with persistent sessions.
const BREAKS: [(u8, &str, u64); 8] = [
    (0, "PUBLISH", 1),
    (0, "PUBLISH!", 0),
    (1, "PUBLISH! PUBLISH PUBACK", 1),
    (1, "PUBLISH PUBACK! PUBLISH PUBACK", 2),
    (2, "PUBLISH! PUBLISH PUBREC PUBREL PUBCOMP", 1),
    (2, "PUBLISH PUBREC! PUBLISH PUBREC PUBREL PUBCOMP", 1),
    (2, BREAK_AT_PUBREL, 1),
    (2, BREAK_AT_PUBCOMP, 1),
];

#[test]
fn a_break_at_each_packet_ends_with_what_the_subscriber_got() {
    for engine in ["native", "mosquitto"] {
        for (qos, packets, count) in BREAKS {
            let app = simulated(files(Example::Counting, qos, false), engine);
            Teacher { app, live: None }.play(packets, count);
        }
    }
}

#[test]
fn a_clean_session_resumes_no_handshake() {
    for (engine, packets, count) in [
        ("native", "PUBLISH!", 0),
        ("native", "PUBLISH PUBREC!", 1),
        ("mosquitto", "PUBLISH PUBREC!", 0),
    ] {
        let mut teacher =
            Teacher { app: simulated(files(Example::Counting, 2, true), engine), live: None };
        teacher.play(packets, count);
        teacher.app.expect(&["has a new session"]);
    }
}

fn break_in_real_time(engine: &str) {
    for (qos, packets, count) in BREAKS {
        let root = tempfile::tempdir().expect("a folder");
        let world = other_engines::start(files(Example::Counting, qos, false), engine, root.path());
        let first = world.snapshots.recv().expect("a first snapshot");
        let mut teacher =
            Teacher { app: TestApp::sized(&first, BESIDE_WINDOWS), live: Some((world, first)) };
        // Towards plain rumqttd, the relay resends no PUBREL.
        let (packets, count) = match (engine, packets) {
            (other_engines::PLAIN_RUMQTTD, BREAK_AT_PUBREL) => ("PUBLISH PUBREC PUBREL!", 0),
            (other_engines::PLAIN_RUMQTTD, BREAK_AT_PUBCOMP) => {
                ("PUBLISH PUBREC PUBREL PUBCOMP!", 1)
            }
            _ => (packets, count),
        };
        teacher.play(packets, count);
        teacher.live.expect("a world").0.end();
    }
}

#[test]
#[ignore = "needs mosquitto"]
fn the_diagram_agrees_with_real_mosquitto() {
    break_in_real_time("mosquitto");
}

#[test]
#[ignore = "needs the built program"]
fn the_diagram_agrees_with_real_rumqttd() {
    break_in_real_time("rumqttd");
    break_in_real_time(other_engines::PLAIN_RUMQTTD);
}

#[test]
fn next_finishes_the_oldest_message_as_far_as_the_order_of_tcp_allows() {
    let mut app = dual_board(2, "native");
    let since = app.snapshot().entries.last_number();
    let places = |app: &TestApp| ["Next packet", "Break here"].map(|name| app.place(name));
    let first_places = places(&app);
    for (packet, meaning) in [
        ("PUBLISH", "Board 1 sends the message"),
        ("PUBREC", "Board 2 says that it has the message"),
        ("PUBREL", "Board 1 says that it will not send"),
        ("PUBCOMP", "Board 2 says that it has forgotten"),
    ] {
        assert_eq!((waiting(&app).as_deref(), steps(&app).len()), (Some(packet), 4));
        app.expect(&[meaning]);
        app.press(Key::N);
        wait(&mut app, 1);
        assert_eq!(places(&app), first_places);
    }
    app.expect(&["Card 2 monitor got it once.", "sensors/card1: done", "sensors/all: 2 of 4"]);
    app.click_all(&["Next packet"; 3]);
    app.expect(&["Card 1 monitor got it once.", "sensors/all: done"]);

    let snapshot = app.snapshot();
    let passed = snapshot.entries.since(since).filter_map(|entry| match &entry.event {
        Event::Packet(packet) if packet.connection.cable.as_str() == "bridge_to_broker1" => {
            packet.topic()?.as_str().strip_prefix("sensors/")
        }
        _ => None,
    });
    assert_eq!(passed.collect::<Vec<_>>().join(" "), "card1 card1 card1 all card1 all all all");
    app.click("Show the packets of all connections");
    assert!(app.shows_part("Board 2 -> Board 1: PUBLISH") && steps(&app).is_empty());
}

#[test]
fn the_message_is_delivered_at_the_step_that_says_so() {
    for (engine, at) in [("native", 0), ("mosquitto", 2)] {
        let mut app = dual_board(2, engine);
        assert_eq!(steps(&app).iter().position(|step| step.contains("delivers it")), Some(at));
        for step in 0..4 {
            app.click("Next packet");
            let snapshot = app.snapshot();
            let (_, monitor) = snapshot.program(&program("card2_monitor")).expect("the monitor");
            let shows_ko = monitor.state.remote_sensors[1].state == Some(false);
            assert_eq!([shows_ko, app.shows_part("got it once.")], [step >= at; 2], "{engine}");
        }
    }
}

#[test]
fn a_retained_copy_is_counted_apart() {
    let mut app = dual_board(0, "mosquitto");
    app.press(Key::B);
    wait(&mut app, 8);
    app.expect(&["Card 2 monitor did not get it.", "A retained copy of it is on its way."]);
    app.click("Next packet");
    app.expect(&["Board 1 sends a retained copy"]);
    app.expect(&["Card 2 monitor got it only as a retained copy, once."]);
}

#[test]
fn an_old_click_cannot_overwrite_a_newer_one() {
    let mut app = dual_board(2, "native");
    app.click_all(&["Break here", "Slow motion on bridge_to_broker1", "Click sensor 2 of *"]);
    app.click_all(&["Cut cable *", "Mend cable *"]);
    wait(&mut app, 12);
    app.expect(&["The displays are up to date"]);
}

#[test]
fn a_chosen_message_is_broken_behind_the_packets_of_an_older_one() {
    let mut app = dual_board(0, "native");
    app.click_all(&["Click sensor 3 of *", "Message 2*", "Break here"]);
    app.expect(&["sensors 2, 3 KO", "Card 2 monitor did not get it."]);
    app.click("Message 1*");
    app.expect(&["sensor 2 KO", "Card 2 monitor got it once."]);
}

#[test]
fn a_double_click_releases_one_packet() {
    let mut app = TestApp::sized(&dual_board(2, "native").snapshot(), BESIDE_WINDOWS);
    app.click_all(&["Next packet"; 2]);
    assert_eq!(app.take_commands().len(), 1);
}

#[test]
fn a_phone_turns_to_the_diagram_when_a_packet_waits() {
    let mut app = TestApp::playing("dual-board", PHONE);
    app.frames(30);
    app.click_all(&["Slow motion on bridge_to_broker1", "Click sensor 2 of *"]);
    assert_eq!(waiting(&app).as_deref(), Some("PUBLISH"));
    assert!(app.painted().contains(&"Break here"));
}

#[test]
fn each_hop_of_a_click_is_in_view_and_opens_its_handshake() {
    let snapshot = SimLab::builtin("dual-board").click("card1_monitor", 2).snapshot();
    let mut app = TestApp::sized(&snapshot, BESIDE_WINDOWS);
    app.click("Packets");
    let name_of = |app: &TestApp, hop: &str| {
        let mut names = app.names().into_iter();
        names.find(|name| name.contains(hop) && name.contains("sensor 2 KO")).expect(hop)
    };
    for hop in [
        "Card 1 monitor -> Board 1",
        "Board 1 -> Board 2",
        "Board 2 -> Card 2 monitor",
        "Card 2 monitor -> Board 2",
        "Board 2 -> Global display",
        "Board 2 -> Board 1",
        "Board 1 -> Card 1 monitor",
    ] {
        let name = name_of(&app, hop);
        // Unlike `click`, this does not scroll.
        app.target(&name).click();
        app.frames(4);
        let (from, to) = hop.split_once(" -> ").expect("two ends");
        app.expect(&[
            &format!("Handshake: {from} sends"),
            &format!("QoS 2 to {to}"),
            "got it once.",
        ]);
        assert_eq!(steps(&app).len(), 4);
        app.press(Key::Escape);
    }
}

#[test]
fn the_learner_of_four_packets_sets_the_pace() {
    let mut app = TestApp::playing("four-packets", LAPTOP);
    app.click("Next");
    app.write("Your answer", "0");
    app.click("Answer");
    app.frames(10);
    let first = steps(&app);
    app.frames(100);
    assert!(steps(&app) == first && app.shows("Message 1 of 4"));
    assert!(first[1].starts_with("2 PUBREC: connection broke"), "{first:#?}");
    let mut finished = 0;
    while app.shows("Next packet") {
        if app.shows_part("4 PUBCOMP, has passed") {
            app.expect(&["got it once."]);
            finished += 1;
        }
        app.click("Next packet");
    }
    assert_eq!(finished, 4);
    app.expect(&["is right"]);
}

#[test]
fn a_click_is_shown_before_the_copies_of_a_new_connection_but_not_before_an_older_click() {
    let mut app = simulated(files(Example::DualBoard, 2, false), "mosquitto");
    app.click_all(&["Slow motion on bridge_to_broker1", "Restart Board 2's broker on the map"]);
    app.frames(80);
    app.expect(&["sensors/card1 (copy)"]);
    app.click_all(&["Click sensor 2 of *", "Click sensor 3 of *"]);
    app.expect(&["Handshake: Board 1 sends sensors/card1: sensor 2 KO"]);
}
