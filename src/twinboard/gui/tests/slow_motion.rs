//! Tests slow motion as a teacher uses it: *Next*, *Break here*, and what the diagram says then.
//!
//! The expected counts are those of MQTT 3.1.1, section 4.3. The test subscriber of `counting`, which
//! counts for itself, must agree with them. `slow_motion_engines.rs` has the real brokers.

use egui_kittest::kittest::{NodeT, Queryable};
use twinboard_execution::trace::Event;
use twinboard_execution::world::RunningWorld;
use twinboard_messaging::cable::fault::Hold;
use twinboard_messaging::cable::{CableCommand, Direction, Fault};

use super::table::cell::{Cell, Example, Failure, Source};
use super::table::other_engines;
use super::truth::wait;
use super::*;
use crate::gui::app::arrangement::Screen;

/// The Lab beside the three windows, on a screen of 1366x768.
pub(super) const BESIDE_WINDOWS: egui::Vec2 = vec2(1028.0, 724.0);

pub(super) fn files(example: Example, qos: u8, is_clean: bool) -> Folder {
    Cell { example, qos, is_clean, failure: Failure::None, source: Source::Click }.folder()
}

fn simulated(mut folder: Folder, engine: &str) -> TestApp {
    let scenario = folder.files.get_mut("scenario.toml").expect("a scenario");
    *scenario = scenario.replace("\nconf = ", &format!("\nengine = '{engine}'\nconf = "));
    let mut app = TestApp::playing_files(folder, BESIDE_WINDOWS, None);
    app.frames(30);
    app
}

pub(super) const SLOW_MOTION: &str = "Slow motion on bridge_to_broker1";

pub(super) fn can_step(app: &TestApp) -> bool {
    app.find("Next packet").is_some_and(|next| !next.accesskit_node().is_disabled())
}

/// Clicks *Next* until it stops, and returns how often.
fn finish(app: &mut TestApp) -> usize {
    let mut clicks = 0;
    for _ in 0..20 {
        wait(app, 2);
        if !can_step(app) {
            return clicks;
        }
        clicks += usize::from(waiting(app).is_some());
        app.click("Next packet");
    }
    panic!("it does not stop: {:?}", app.names());
}

/// The dual board in slow motion, after a click on sensor 2.
fn dual_board(qos: u8, engine: &str) -> TestApp {
    let mut app = simulated(files(Example::DualBoard, qos, false), engine);
    app.click_all(&["Slow motion on bridge_to_broker1", "Click sensor 2 of *"]);
    app
}

/// What a screen reader says about each step of the diagram.
pub(super) fn steps(app: &TestApp) -> Vec<String> {
    let is_step = |name: &String| name.get(1..).is_some_and(|rest| rest.starts_with(" PUB"));
    app.names().into_iter().filter(is_step).collect()
}

/// The packet that waits in the diagram.
pub(super) fn waiting(app: &TestApp) -> Option<String> {
    let step = steps(app).into_iter().find(|step| step.contains(", waits."))?;
    step.split([' ', ',']).nth(1).map(str::to_owned)
}

/// The Lab, in simulated or in real time.
pub(super) struct Teacher {
    pub app: TestApp,
    pub live: Option<(RunningWorld, Arc<Snapshot>)>,
}

impl Teacher {
    /// Gives the world the commands, and the Lab the next snapshot, which it returns.
    pub(super) fn advance(&mut self) -> Snapshot {
        let Some((world, last)) = &mut self.live else {
            self.app.frames(1);
            return self.app.snapshot();
        };
        for command in self.app.take_commands() {
            world.requests.send(command.into()).expect("the world runs");
        }
        if let Ok(next) = world.snapshots.recv_timeout(Duration::from_millis(200)) {
            *last = next;
        }
        self.app.update(last);
        Snapshot::clone(last)
    }

    #[track_caller]
    pub(super) fn wait_until(&mut self, is_reached: impl Fn(&TestApp, &Snapshot) -> bool) {
        for _ in 0..600 {
            let snapshot = self.advance();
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

/// The QoS, the packets, and how often the subscriber gets the message with persistent sessions.
const BREAKS: [(u8, &str, u64); 8] = [
    (0, "PUBLISH", 1),
    (0, "PUBLISH!", 0),
    (1, "PUBLISH! PUBLISH PUBACK", 1),
    (1, "PUBLISH PUBACK! PUBLISH PUBACK", 2),
    (2, "PUBLISH! PUBLISH PUBREC PUBREL PUBCOMP", 1),
    (2, "PUBLISH PUBREC! PUBLISH PUBREC PUBREL PUBCOMP", 1),
    (2, "PUBLISH PUBREC PUBREL! PUBREL PUBCOMP", 1),
    (2, "PUBLISH PUBREC PUBREL PUBCOMP! PUBREL PUBCOMP", 1),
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
        teacher.wait_until(|app, _| app.shows_part("has a new session"));
    }
}

#[test]
fn a_clean_session_announces_no_resend() {
    let mut app = simulated(files(Example::DualBoard, 2, true), "native");
    app.click_all(&[SLOW_MOTION, "Click sensor 2 of *", "Next packet"]);
    app.harness.key_press(Key::B);
    for _ in 0..40 {
        app.frames(1);
        assert!(!app.shows_part("PUBLISH again") && !app.shows_part("recognizes"));
    }
    app.expect(&["has a new session"]);
}

fn with_change(mut folder: Folder, file: &str, old: &str, new: &str) -> Folder {
    let text = folder.files.get_mut(file).expect("a file");
    assert!(text.contains(old), "{old}");
    *text = text.replace(old, new);
    folder
}

/// The CONNACK of MQTT 3.1 has no Session Present flag.
#[test]
fn a_session_of_mqtt_3_1_is_resumed() {
    let old = "\nrestart_timeout";
    let new = "\nbridge_protocol_version mqttv31\nrestart_timeout";
    let folder = with_change(files(Example::Counting, 2, false), "board1.conf", old, new);
    let mut teacher = Teacher { app: simulated(folder, "mosquitto"), live: None };
    teacher.play("PUBLISH PUBREC! PUBLISH PUBREC PUBREL PUBCOMP", 1);
    teacher.app.expect(&["recognizes the resent PUBLISH"]);
}

/// [MQTT-4.3.3-9]
#[test]
fn an_error_in_a_pubrec_ends_the_handshake() {
    let old = "\nrestart_timeout";
    let new = "\nbridge_protocol_version mqttv50\nrestart_timeout";
    let folder = with_change(files(Example::Counting, 2, false), "board1.conf", old, new);
    let mut folder = with_change(folder, "board2.conf", "\npersistence true", "\nacl_file acl");
    folder.files.insert("acl".to_owned(), "topic read count\n".to_owned());
    let mut app = simulated(folder, "native");
    app.click_all(&["Slow motion on bridge_to_broker2", "Publish a message of Counter"]);
    app.click("Next packet");
    app.expect(&["Board 2 says that it refuses the message"]);
    app.click("Next packet");
    app.expect(&["gives up the message", "has not accepted the message"]);
    assert!(steps(&app).len() == 2 && !app.shows_part("must keep"), "{:?}", steps(&app));
}

#[test]
fn the_answer_of_card_2_passes_by_itself_as_far_as_the_order_of_tcp_allows() {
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
    app.expect(&["Card 2 monitor got it once.", "Message 1, Sensor 2 → KO: done"]);
    assert!(!can_step(&app) && !app.shows_part("Message 2"));

    let snapshot = app.snapshot();
    let passed = snapshot.entries.since(since).filter_map(|entry| match &entry.event {
        Event::Packet(packet) if packet.connection.cable.as_str() == "bridge_to_broker1" => {
            packet.topic()?.as_str().strip_prefix("sensors/")
        }
        _ => None,
    });
    assert_eq!(passed.collect::<Vec<_>>().join(" "), "card1 card1 all card1 all card1 all all");
    app.click("Show the packets of all connections");
    assert!(app.shows_part("Board 2 -> Board 1: PUBLISH") && steps(&app).is_empty());
}

#[test]
fn the_message_is_delivered_at_the_step_that_says_so() {
    for (engine, at) in [("native", 0), ("mosquitto", 2)] {
        let mut app = dual_board(2, engine);
        for step in 0..4 {
            let with_notes = steps(&app).into_iter().filter(|step| step.contains(" Board "));
            assert_eq!(with_notes.count(), step, "a class can guess first");
            app.click("Next packet");
            let snapshot = app.snapshot();
            let (_, monitor) = snapshot.program(&program("card2_monitor")).expect("the monitor");
            let shows_ko = monitor.state.remote_sensors[1].state == Some(false);
            assert_eq!([shows_ko, app.shows_part("got it once.")], [step >= at; 2], "{engine}");
        }
        assert_eq!(steps(&app).iter().position(|step| step.contains("delivers it")), Some(at));
    }
}

#[test]
fn a_retained_copy_is_counted_apart() {
    for (engine, is_clean) in [("mosquitto", false), ("native", true)] {
        let mut app = simulated(files(Example::DualBoard, 0, is_clean), engine);
        app.click_all(&[SLOW_MOTION, "Click sensor 2 of *"]);
        app.press(Key::B);
        wait(&mut app, 8);
        app.expect(&[
            "Sensor 2 → KO. Handshake",
            "Card 2 monitor got it only as a retained copy, once.",
        ]);
        assert!(!can_step(&app));
    }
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
    assert!(painted_at(&app, "1 PUBLISH").1 >= LAPTOP.y / 40.0);
    let mut finished = 0;
    let mut clicks = 0;
    while app.shows("Next packet") {
        clicks += 1;
        if app.shows_part("4 PUBCOMP, has passed") {
            app.expect(&["got it once."]);
            finished += 1;
        }
        app.click("Next packet");
    }
    assert_eq!((finished, clicks), (4, 11));
    app.expect(&["is right"]);

    app.click("Next");
    app.write("Your answer", "1");
    app.click("Answer");
    app.frames(10);
    let mut repeats = 0;
    while app.shows("Next packet") {
        repeats += usize::from(app.shows_part("delivers it again"));
        assert!(!app.shows_part("delivers it again") || !app.shows_part("got it once."));
        app.click("Next packet");
    }
    assert!(repeats > 0);
}

#[test]
fn the_copies_of_a_new_connection_pass_and_an_older_click_comes_first() {
    let mut app = simulated(files(Example::DualBoard, 2, false), "mosquitto");
    app.click_all(&[SLOW_MOTION, "Restart Board 2's broker on the map"]);
    app.frames(80);
    assert!(app.snapshot().lab.held.is_empty() && !app.shows_part("Message 1"));
    app.click_all(&["Click sensor 2 of *", "Click sensor 3 of *"]);
    app.expect(&["Sensor 2 → KO. Handshake: Board 1 sends sensors/card1: sensor 2 KO"]);
}

/// The fourth step of the README.
#[test]
fn next_stops_at_the_result_of_the_click() {
    for engine in ["native", "mosquitto"] {
        let mut app = dual_board(2, engine);
        app.click_all(&["Next packet", "Break here"]);
        assert_eq!(finish(&mut app), 4, "{engine}");
        app.expect(&["Sensor 2 → KO. Handshake", "got it once", "recognizes the resent PUBLISH"]);
        assert!(steps(&app).len() == 6 && app.snapshot().lab.held.is_empty(), "{engine}");
    }
}

#[test]
fn the_result_says_what_keeps_a_message_from_a_subscriber_beyond_the_hop() {
    let (stop, session) =
        ("Stop Card 2 monitor on the map", "Persistent session of Card 2 monitor");
    let after = "so far. It has reached Board 2. After that:";
    let queued = format!(
        "{after} queued for Card 2 monitor at the broker of Board 2, because Card 2 monitor is not connected"
    );
    let not_queued = format!(
        "{after} not queued for Card 2 monitor, which was disconnected and had a clean session"
    );
    let cases: [(&[&str], &[&str], &str); 2] = [
        (&[stop], &[&queued], "Card 2 monitor got it once"),
        (&[session, stop], &[&not_queued], "but Card 2 monitor was disconnected and had a clean"),
    ];
    for (clicks, before_start, after_start) in cases {
        let mut app = simulated(files(Example::DualBoard, 2, false), "native");
        for name in clicks {
            app.click(name);
            wait(&mut app, 5);
        }
        app.click_all(&[SLOW_MOTION, "Click sensor 2 of *"]);
        finish(&mut app);
        app.expect(before_start);
        app.click("Start Card 2 monitor on the map");
        wait(&mut app, 5);
        finish(&mut app);
        // What the monitor publishes at its start is not a click.
        app.expect(&["Sensor 2 → KO. Handshake", after_start]);
    }
}

#[test]
fn each_click_has_its_own_title_also_with_an_equal_message() {
    let mut app = dual_board(2, "native");
    app.click_all(&["Click sensor 1 of *", "Click sensor 1 of *", "Click sensor 5 of *"]);
    app.expect(&[
        "Message 1, Sensor 2 → KO",
        "Message 2, Sensor 1 → KO",
        "Message 3, Sensor 1 → OK",
    ]);
    finish(&mut app);
    app.expect(&["Message 4, Sensor 5 → KO: done"]);
    assert!(!app.shows_part("Message 5"), "{:?}", app.names());
}

/// The place of a text that is painted once.
fn painted_at(app: &TestApp, words: &str) -> (egui::Rect, f32) {
    let found = app.harness.output().shapes.iter().find_map(|clipped| match &clipped.shape {
        egui::Shape::Text(text) if text.galley.text().starts_with(words) => {
            let rect = text.visual_bounding_rect();
            let size = text.galley.job.sections[0].format.font_id.size;
            clipped.clip_rect.contains_rect(rect).then_some((rect, size))
        }
        _ => None,
    });
    found.unwrap_or_else(|| panic!("{words} is not in view: {:?}", app.painted()))
}

#[test]
fn each_board_stays_on_its_side() {
    for (sensor, left, right) in
        [(2, "Board 1 sends", "Board 2 receives"), (5, "Board 1 receives", "Board 2 sends")]
    {
        let mut app = simulated(files(Example::DualBoard, 2, false), "native");
        app.click_all(&[SLOW_MOTION, &format!("Click sensor {sensor} of *")]);
        assert!(painted_at(&app, left).0.right() < painted_at(&app, right).0.left());
    }
}

#[test]
fn the_message_of_another_client_is_stepped_and_its_answer_is_not() {
    let mut app = simulated(files(Example::DualBoard, 2, false), "native");
    app.click_all(&[SLOW_MOTION, "Console"]);
    app.harness.event(egui::Event::Text(
        r#"mosquitto_pub -h board1 -t sensors/card1 -q 2 -m '{"sensor_1":false}'"#.to_owned(),
    ));
    app.press(Key::Enter);
    assert_eq!(finish(&mut app), 4);
    app.expect(&["Handshake: Board 1 sends sensors/card1", "Card 2 monitor got it once."]);
    assert!(app.snapshot().lab.held.is_empty());
}

#[test]
fn the_lab_releases_nothing_that_a_script_holds() {
    let mut lab = SimLab::builtin("dual-board");
    let cable = CableName::new("bridge_to_broker1");
    let command = CableCommand::Set(Fault::both(Hold::SLOW_MOTION));
    lab.execute(Command::Cable { cable: cable.clone(), command }).click("card1_monitor", 2);
    for direction in [Direction::In, Direction::Out] {
        let command = CableCommand::Release { direction: Some(direction), packets: 1 };
        lab.execute(Command::Cable { cable: cable.clone(), command });
    }
    let snapshot = lab.snapshot();
    assert!(snapshot.lab.held.iter().any(|it| it.publish().is_some()), "the answer waits");
    let mut app = TestApp::sized(&snapshot, BESIDE_WINDOWS);
    app.frames(10);
    assert!(app.take_commands().is_empty());
}

#[test]
fn a_client_is_held_whatever_its_id() {
    let mut lab = SimLab::builtin("counting");
    lab.console("mosquitto_sub -h board2 -t count -i all-retained");
    let command = CableCommand::Set(Fault::both(Hold::SLOW_MOTION));
    lab.execute(Command::Cable { cable: CableName::new("mosquitto_sub 1"), command });
    lab.execute(Command::Publish { program: program("counter"), count: 1 });
    assert_eq!(lab.snapshot().lab.held.len(), 1);
}

/// The sizes are those of the Lab as the only window, which has a bar for the time here.
#[test]
fn with_a_plus_the_whole_handshake_and_all_sensors_are_in_view() {
    for screen in [vec2(1280.0, 720.0), LAPTOP, DESKTOP] {
        let mut app = simulated(files(Example::DualBoard, 2, false), "native");
        app.press(Key::F5);
        app.harness.set_size((screen - vec2(12.0, 44.0)) / 1.5);
        app.frames(4);
        app.click_all(&[SLOW_MOTION, "Click sensor 2 of *"]);
        let sensors = |app: &TestApp| {
            [1, 2, 3, 4, 5, 6].map(|number| app.place(&format!("Click sensor {number} of *")))
        };
        let first_places = sensors(&app);
        app.click_all(&["Next packet", "Break here"]);
        finish(&mut app);
        for words in ["Sensor 2 → KO", "1 PUBLISH, id", "4 PUBCOMP", "Card 2 monitor got it once"]
        {
            let pixels = painted_at(&app, words).1 * 1.5;
            assert!(pixels >= screen.y / 40.0, "{screen}: {words} has {pixels}");
        }
        let window = app.harness.ctx.content_rect();
        assert!(
            sensors(&app) == first_places
                && first_places.iter().all(|it| window.contains_rect(*it))
        );
        assert_eq!(layout_faults::faults(&app.harness, layout_faults::MOUSE), [""; 0], "{screen}");
        app.click_all(&["QoS 1 for sensors/card1"]);
        wait(&mut app, 5);
        app.click("Click sensor 2 of *");
        wait(&mut app, 1);
        app.expect(&["Sensor 2 → OK. Handshake"]);
        assert_eq!(finish(&mut app), 2, "{:?}", app.names());
        app.click(SLOW_MOTION);
        assert!(app.find("Timeline").is_some());
    }
}

#[test]
fn the_enlarged_diagram_has_the_screen_to_itself() {
    let title = "Board 2 - Global display";
    let mut lab = SimLab::builtin("dual-board");
    let mut app = TestApp::on(Screen::plain(DESKTOP), &lab.snapshot());
    app.set_screen(Screen { size: DESKTOP, ..Screen::plain(DESKTOP / 1.5) });
    app.press(Key::F5);
    let cable = || CableName::new("bridge_to_broker1");
    for (command, has_windows) in
        [(CableCommand::Set(Fault::both(Hold::SLOW_MOTION)), false), (CableCommand::Mend, true)]
    {
        app.update(&lab.execute(Command::Cable { cable: cable(), command }).snapshot());
        assert_eq!(app.shows(title), has_windows);
    }
}

#[test]
fn the_keys_step_in_the_window_of_a_program() {
    let snapshot = dual_board(2, "native").snapshot();
    for (key, commands) in [(Key::N, 1), (Key::B, 2)] {
        let mut app = TestApp::window(&snapshot, "card1_monitor", vec2(400.0, 350.0));
        app.press(key);
        assert_eq!(app.take_commands().len(), commands);
    }
}

#[test]
fn a_maximized_display_fills_its_window_with_larger_names() {
    let snapshot = SimLab::builtin("dual-board").snapshot();
    let [usual, large] = [vec2(500.0, 550.0), DESKTOP]
        .map(|size| TestApp::window(&snapshot, "global_display", size));
    assert!(painted_at(&large, "Sensor 6").1 >= 2.0 * painted_at(&usual, "Sensor 6").1);
    let last = large.harness.get_by_label_contains("Sensor 6: OK").rect();
    assert!(last.bottom() > 0.9 * DESKTOP.y, "{last}");
}

#[test]
fn a_laptop_has_room_for_six_rows_of_packets_without_those_of_the_bridge_itself() {
    let mut lab = SimLab::builtin("dual-board");
    for sensor in [1, 2, 3] {
        lab.click("card1_monitor", sensor);
    }
    lab.cut("bridge_to_broker1").mend("bridge_to_broker1");
    let mut app = TestApp::sized(&lab.snapshot(), BESIDE_WINDOWS);
    app.click("Packets");
    let times = app.painted().into_iter().filter(|text| text.starts_with("00:00:"));
    assert!(times.count() >= 6, "{:?}", app.painted());
    assert!(!app.shows_part("/state"), "{:?}", app.names());
    app.click("Pings, logs");
    assert!(app.shows_part("/state"));
}

#[test]
fn slow_motion_goes_on_after_cut_and_mend() {
    let mut app = dual_board(2, "native");
    app.click_all(&["Next packet", "Cut cable *"]);
    wait(&mut app, 1);
    let asks_for_mend = app.shows_part("Click \"Mend\"");
    app.click("Mend cable *");
    wait(&mut app, 7);
    assert_eq!(waiting(&app).as_deref(), Some("PUBLISH"));
    assert!(asks_for_mend && !app.shows_part("Click \"Mend\""));
    assert_eq!(finish(&mut app), 4);
    app.expect(&["Sensor 2 → KO. Handshake", "Card 2 monitor got it once."]);
}

#[test]
fn a_retained_copy_besides_the_message_has_its_reason() {
    let mut app = dual_board(2, "mosquitto");
    app.click_all(&["Next packet", "Break here"]);
    finish(&mut app);
    app.expect(&["got it once, and a retained copy once", "The retained copy came because"]);
}

/// What stands below the diagram.
fn result(app: &TestApp) -> String {
    let mut names = app.names().into_iter();
    names.find(|name| name.contains(" got it ") || name.contains(" get it")).expect("a result")
}

#[test]
fn a_change_of_qos_leaves_a_finished_diagram_as_it_is() {
    for engine in ["native", "mosquitto"] {
        let mut app = simulated(files(Example::DualBoard, 2, false), engine);
        // After a switch, a simulated run takes each edit as real time does: from its time on.
        app.click("Persistent session of Global display");
        wait(&mut app, 2);
        app.click_all(&[SLOW_MOTION, "Click sensor 2 of *"]);
        finish(&mut app);
        let before = result(&app);
        app.click("QoS 1 for sensors/card1*");
        wait(&mut app, 8);
        assert_eq!(result(&app), before, "{engine}");
    }
}

#[test]
fn the_label_and_the_diagram_agree_on_a_queue_that_the_disk_switch_discards() {
    let mut app = simulated(files(Example::DualBoard, 2, false), "native");
    for name in [
        SLOW_MOTION,
        "Stop Card 2 monitor on the map",
        "Click sensor 2 of *",
        "Disk of Board 2's broker",
        "Start Card 2 monitor on the map",
    ] {
        app.click(name);
        finish(&mut app);
    }
    app.expect(&[
        "Card 2 monitor did not get it.",
        "Sensor 2 = KO: missed by Card 2 monitor, but brought by another message",
    ]);
    app.click("Undo*");
    assert!(result(&app).contains("saved nothing to disk"), "{}", result(&app));
}
