//! What each switch of the dual board does at a failure. The expected results follow from these
//! rules of MQTT, and the tiles, the header, the notice line, *Why?* and the report must agree.
//!
//! - A subscriber that was away gets all messages if its session is persistent, and both it and the
//!   publisher use QoS 1 or 2. [MQTT-3.1.2-5]
//! - Each SUBSCRIBE then brings the retained message. [MQTT-3.8.4-3]
//! - A message without the retain flag leaves the retained one as it is. [MQTT-3.3.1-12]

use std::collections::BTreeSet;

use twinboard_configuration::conf::node_switch::NodeSwitch::{
    self, Disk, PersistentSession, Qos, Retain,
};
use twinboard_configuration::conf::scenario::Condition;
use twinboard_configuration::system::System;
use twinboard_execution::trace::Event;
use twinboard_execution::verdict::account::Outcome;
use twinboard_execution::world::condition::unmet_reason;
use twinboard_execution::world::reading::lost_states::lost_states;
use twinboard_messaging::mqtt::QoS;
use twinboard_messaging::random::Random;

use super::*;
use crate::gui::texts::event_text::Level;

pub(super) const CARD1: &str = "card1_monitor";
pub(super) const CARD2: &str = "card2_monitor";
pub(super) const DISPLAY: &str = "global_display";
const BOTH: [bool; 2] = [true, false];
const LEVELS: [QoS; 3] = [QoS::ExactlyOnce, QoS::AtLeastOnce, QoS::AtMostOnce];

/// What a program shows, in the order of its sensors: `O` is OK, `K` is KO, and `?` is unknown.
pub(super) fn tiles(snapshot: &Snapshot, name: &str) -> String {
    let (_, view) = snapshot.program(&program(name)).expect("a program");
    let mut sensors: Vec<_> = view.state.sensors().collect();
    sensors.sort_by_key(|sensor| sensor.place);
    sensors.iter().map(|it| it.state.map_or('?', |is_ok| if is_ok { 'O' } else { 'K' })).collect()
}

/// A snapshot as a window gets it: with the findings about retained messages and tiles.
fn inspected(lab: &mut SimLab) -> Snapshot {
    let mut snapshot = lab.snapshot();
    lab.0.inspect(&mut snapshot);
    snapshot
}

/// The window, after the time for which a finding must last.
fn window(lab: &mut SimLab) -> TestApp {
    let mut app = TestApp::new(&inspected(lab));
    app.frames(8);
    app
}

fn change_to(files: &Folder) -> Command {
    let system = System::build("lab", files.open("lab").expect("valid files")).expect("a system");
    Command::ChangeSystem(Arc::new(system), Arc::new(files.clone()))
}

fn run_files(lab: &mut SimLab, files: &Folder) {
    lab.execute(change_to(files));
}

#[track_caller]
fn check_no_alarm(lab: &mut SimLab) {
    let snapshot = inspected(lab);
    let missed = snapshot.lab.account.exceptions(&[Outcome::Missed]);
    assert!(missed.is_empty(), "{missed:?}");
    assert!(snapshot.lab.mistakes.is_empty(), "{:?}", snapshot.lab.mistakes);
    let app = window(lab);
    assert_eq!(app.verdict_level(), Level::Good, "{:?}", app.names());
}

/// Runs the edited files, and checks that this changes no tile and raises no alarm.
fn edit(lab: &mut SimLab, files: &Folder) {
    let all_tiles = |lab: &mut SimLab| [CARD1, CARD2, DISPLAY].map(|it| tiles(&lab.snapshot(), it));
    let before = all_tiles(lab);
    run_files(lab, files);
    assert_eq!(all_tiles(lab), before);
    let after = inspected(lab);
    assert!(after.verdict.is_kept(), "{:?}", after.verdict);
    assert!(after.lab.breaches.is_empty(), "{:?}", after.lab.breaches);
    assert!(after.lab.mistakes.is_empty(), "{:?}", after.lab.mistakes);
    assert_eq!(lost_states(&after), []);
}

/// The dual board with these switches. If it `is_used`, it has first run without them.
fn lab_with(switches: &[(&str, NodeSwitch)], is_used: bool) -> SimLab {
    let mut files = Folder::builtin("dual-board").expect("it is built in");
    let mut lab = SimLab::of(&files);
    for (node, switch) in switches {
        files.set_switch(node, *switch).expect("it has this switch");
        if is_used {
            edit(&mut lab, &files);
        }
    }
    if is_used { lab } else { SimLab::of(&files) }
}

/// The payload and the retain flag of each message that a program has got on `topic` since a trace entry.
fn received(lab: &mut SimLab, since: u64, name: &str, topic: &str) -> Vec<(String, bool)> {
    let snapshot = lab.snapshot();
    let messages = snapshot.entries.since(since).filter_map(|entry| {
        let Event::Packet(packet) = &entry.event else { return None };
        let publish = packet.publish().filter(|it| it.topic.as_str() == topic)?;
        let payload = String::from_utf8_lossy(&publish.payload).into_owned();
        (packet.receiver().name() == name).then_some((payload, publish.retain))
    });
    messages.collect()
}

/// Sets sensors 1 to 3 to KO while a program of board 2 is down. Returns how many of these three
/// changes it then receives on `topic`, and whether its last message there has them all.
fn click_while_down(lab: &mut SimLab, name: &str, is_power: bool, topic: &str) -> (usize, bool) {
    let since = lab.snapshot().entries.last_number();
    if is_power {
        lab.power("board2", false)
    } else {
        lab.act(name, Action::Stop)
    };
    for sensor in 1..=3 {
        lab.execute(Command::Set {
            program: program(CARD1),
            sensor: sensor.into(),
            value: false.into(),
        });
    }
    if is_power {
        lab.power("board2", true)
    } else {
        lab.act(name, Action::Start)
    };
    let payloads: Vec<_> =
        received(lab, since, name, topic).into_iter().map(|(it, _)| it).collect();
    let changes: BTreeSet<_> = payloads.iter().filter(|it| it.contains("1\": false")).collect();
    (changes.len(), payloads.last().is_some_and(|it| it.contains("3\": false")))
}

/// Checks that the window, *Why?* and the report have each text exactly if its flag is set, and
/// that the header is then yellow, and else green.
#[track_caller]
fn check_texts(lab: &mut SimLab, case: &str, texts: &[(&str, bool)]) {
    let mut app = window(lab);
    let level = if texts.iter().any(|(_, is_said)| *is_said) { Level::Warn } else { Level::Good };
    assert_eq!(app.verdict_level(), level, "{case}: {:?}", app.names());
    let window = app.names();
    app.click("Why?");
    // The dialog from its title on, without the table of simulated restarts.
    let dialog = app.names().into_iter().skip_while(|it| !it.ends_with("each state come from?"));
    let why: Vec<_> = dialog.take_while(|it| !it.starts_with("The same restart")).collect();
    let end = lab.execute(Command::Judge).snapshot();
    let missed = end.lab.account.exceptions(&[Outcome::Missed]);
    let report: Vec<_> = missed
        .iter()
        .map(|(_, miss)| miss.why())
        .chain(end.verdict.notes.iter().map(ToString::to_string))
        .collect();
    for (place, said) in [("window", window), ("Why?", why), ("report", report)] {
        for (text, is_said) in texts {
            assert_eq!(said.concat().contains(text), *is_said, "{case}, {place}, {text}: {said:?}");
        }
    }
}

/// The cause of a lost state, and that of a wrong tile.
const RETAIN_WAS_OFF: &str = "\"Retain\" was off";
const RETAIN_IS_OFF: &str = "\"Retain\" is off";

fn check_card2(is_power: bool, is_used: bool) {
    for (qos, retain, session) in LEVELS.into_iter().flat_map(|qos| {
        BOTH.into_iter().flat_map(move |retain| BOTH.map(|session| (qos, retain, session)))
    }) {
        let switches = [Qos(qos), Retain(retain), PersistentSession(session)].map(|it| (CARD2, it));
        let case = format!("{switches:?}");
        let mut lab = lab_with(&switches, is_used);
        lab.click(CARD2, 5);
        let (received, _) = click_while_down(&mut lab, CARD2, is_power, "sensors/card1");
        let is_queued = session && qos != QoS::AtMostOnce;
        // After a power failure, it depends on whether the bridge or the monitor connects first.
        if is_queued || !is_power {
            assert_eq!(received, if is_queued { 3 } else { 1 }, "{case}");
        }
        assert_eq!(
            tiles(&lab.snapshot(), CARD2),
            if retain { "KKKOKO" } else { "KKKOOO" },
            "{case}"
        );
        let why_missed = if session { "QoS 0 messages are neither" } else { "had a clean session" };
        let texts = [
            ("Sensor 5 has lost its KO", !retain),
            (RETAIN_WAS_OFF, !retain),
            (why_missed, received < 3),
        ];
        check_texts(&mut lab, &case, &texts);

        let mut lab = lab_with(&[&switches[..], &[(CARD1, Retain(false))]].concat(), is_used);
        for sensor in 1..=3 {
            lab.execute(Command::Set {
                program: program(CARD1),
                sensor: sensor.into(),
                value: true.into(),
            });
        }
        let (received, is_up_to_date) =
            click_while_down(&mut lab, CARD2, is_power, "sensors/card1");
        let last = match (is_used, is_queued, retain) {
            // After a power failure, the bridge may bring the clicks after the monitor has subscribed.
            _ if is_power && is_up_to_date => "KKK",
            (false, true, _) => "KKK",
            (false, false, false) => "???",
            _ => "OOO",
        };
        assert_eq!(&tiles(&lab.snapshot(), CARD2)[..3], last, "{case}, without card 1's retain");
        let mut texts = vec![(RETAIN_IS_OFF, last != "KKK")];
        if last == "KKK" {
            texts.push((why_missed, received < 3));
        }
        check_texts(&mut lab, &format!("{case}, without card 1's retain"), &texts);
    }
}

#[test]
fn card_2_is_stopped() {
    check_card2(false, false);
}

#[test]
fn card_2_is_stopped_with_used_data() {
    check_card2(false, true);
}

#[test]
fn card_2_loses_its_power() {
    check_card2(true, false);
}

#[test]
fn card_2_loses_its_power_with_used_data() {
    check_card2(true, true);
}

#[test]
fn the_display_gets_all_changes_only_with_a_session_and_qos_on_both_sides() {
    for (node, switch, cause) in [
        (DISPLAY, Qos(QoS::AtLeastOnce), None),
        (DISPLAY, Qos(QoS::AtMostOnce), Some("QoS 0 messages are neither")),
        (CARD2, Qos(QoS::AtMostOnce), Some("QoS 0 messages are neither")),
        (DISPLAY, PersistentSession(false), Some("had a clean session")),
    ] {
        let mut lab = lab_with(&[(node, switch)], true);
        let (received, _) = click_while_down(&mut lab, DISPLAY, false, "sensors/all");
        assert_eq!(
            (received, &*tiles(&lab.snapshot(), DISPLAY)),
            (cause.map_or(3, |_| 1), "KKKOOO")
        );
        let texts = [(cause.unwrap_or("was disconnected"), cause.is_some()), ("has lost", false)];
        check_texts(&mut lab, &format!("{node} {switch:?}"), &texts);
    }
}

#[test]
fn card_1_restores_from_the_copy_whichever_of_its_switches_is_off() {
    for (switch, is_used, source) in [
        (Retain(false), false, "from the retained sensors/all"),
        (Retain(false), true, "took sensors/all"),
        (PersistentSession(false), true, "from the retained sensors/all"),
        (Qos(QoS::AtMostOnce), true, "from the retained sensors/all"),
    ] {
        for is_power in BOTH {
            let case = format!("{switch:?}, used: {is_used}, power: {is_power}");
            let mut lab = lab_with(&[(CARD1, switch)], is_used);
            lab.click(CARD1, 2);
            if is_power {
                lab.power("board1", false).power("board1", true)
            } else {
                lab.act(CARD1, Action::Restart)
            };
            assert_eq!(tiles(&lab.snapshot(), CARD1), "OKO", "{case}");
            let card_1 = TestApp::window(&lab.snapshot(), CARD1, DESKTOP);
            assert!(card_1.shows_part(source), "{case}: {:?}", card_1.names());
            check_texts(&mut lab, &case, &[(RETAIN_WAS_OFF, false)]);
        }
    }
}

/// The guide's experiment with the second rule.
#[test]
fn without_its_retain_flag_card_1_gets_a_ko_back_only_by_the_rule_for_sensors_all() {
    let mut lab = lab_with(&[(CARD1, Retain(false))], true);
    lab.click(CARD1, 2).act(CARD1, Action::Restart);
    assert_eq!(tiles(&lab.snapshot(), CARD1), "OKO");

    let mut files = Folder::builtin("dual-board").expect("it is built in");
    files.set_switch(CARD1, Retain(false)).expect("it has this switch");
    let conf = files.files.get_mut("board2.conf").expect("a file");
    *conf = conf.replace("sensors/all out 2", "sensors/all in 2");
    run_files(&mut lab, &files);
    lab.wait(Duration::from_secs(10)).click(CARD1, 3).act(CARD1, Action::Restart);
    assert_eq!(&tiles(&lab.snapshot(), CARD1)[2..], "O");
    window(&mut lab).expect(&["Sensor 3 has lost its KO."]);
}

#[test]
fn a_ko_that_is_undone_while_its_broker_is_down_reaches_the_display() {
    for (monitor, sensor, broker) in [(CARD1, 1, "board1"), (CARD2, 5, "board2")] {
        for action in [Action::Stop, Action::Kill, Action::Freeze] {
            let mut lab = lab_with(&[], false);
            let since = lab.snapshot().entries.last_number();
            lab.act(broker, action);
            for _ in 0..30 {
                lab.click(monitor, sensor);
            }
            lab.act(broker, if action == Action::Freeze { Action::Thaw } else { Action::Start });
            lab.wait(Duration::from_secs(20));
            let ko = format!("\"sensor_{sensor}\": false");
            let mut are_ko = vec![false];
            let messages = received(&mut lab, since, DISPLAY, "sensors/all");
            let live = messages.iter().filter(|(_, is_retained)| !is_retained);
            are_ko.extend(live.map(|(payload, _)| payload.contains(&ko)));
            are_ko.dedup();
            assert_eq!(are_ko.len() - 1, 30, "{monitor}, {action}");
            check_no_alarm(&mut lab);
        }
    }
}

#[test]
fn clicks_that_an_edit_has_kept_arrive_and_are_not_called_lost() {
    let mut files = Folder::builtin("dual-board").expect("it is built in");
    let mut lab = SimLab::of(&files);
    let since = lab.snapshot().entries.last_number();
    lab.act("board1", Action::Kill).click(CARD1, 3).click(CARD1, 3);
    files.set_switch(CARD1, PersistentSession(false)).expect("it has this switch");
    run_files(&mut lab, &files);
    lab.act("board1", Action::Start).wait(Duration::from_secs(20)).act(CARD1, Action::Restart);
    let messages = received(&mut lab, since, DISPLAY, "sensors/all");
    assert!(messages.iter().any(|(payload, _)| payload.contains("3\": false")), "{messages:?}");
    assert_eq!(lost_states(&inspected(&mut lab)), []);
}

#[test]
fn a_click_with_qos_0_waits_only_for_a_connection() {
    for (monitor, sensor) in [(CARD1, 1), (CARD2, 5)] {
        let mut lab = lab_with(&[(monitor, Qos(QoS::AtMostOnce))], false);
        let waits = |lab: &mut SimLab| unmet_reason(&Condition::Quiet, &lab.snapshot());
        let why = waits(lab.cut(monitor).click(monitor, sensor)).expect("the click waits");
        assert!(why.contains("is not sent yet"), "{why}");
        assert_eq!(waits(lab.mend(monitor)), None);
        assert_eq!(waits(lab.click(monitor, sensor)), None);
    }
}

#[test]
fn a_disk_matters_only_when_its_broker_ends() {
    for is_used in BOTH {
        let mut lab = lab_with(&[("board2", Disk(false))], is_used);
        lab.click(CARD2, 5).click(CARD1, 2).act(CARD2, Action::Restart);
        assert_eq!(tiles(&lab.snapshot(), DISPLAY), "OKOOKO");
        check_texts(&mut lab, "a restart", &[("has lost", false)]);
        lab.power("board2", false).power("board2", true);
        assert_eq!(tiles(&lab.snapshot(), DISPLAY), "OKOOOO");
        check_texts(
            &mut lab,
            "power",
            &[("Sensor 5 has lost its KO", true), ("\"Disk\" was off", true)],
        );
        assert!(!lab.snapshot().verdict.is_kept(), "a lost session is a violation");

        let mut lab = lab_with(&[("board1", Disk(false))], is_used);
        lab.click(CARD1, 2).power("board1", false).power("board1", true);
        assert_eq!(tiles(&lab.snapshot(), CARD1), "OKO");
        let app = window(&mut lab);
        assert!(
            app.shows_part("Board 2's retained sensors/all") && app.shows_part("\"Disk\" is off")
        );
        assert_eq!(app.verdict_level(), Level::Warn);
    }
}

#[test]
fn a_deletion_is_named_and_blames_no_program() {
    let delete = "mosquitto_pub -h board2 -t sensors/all -q 2 -r -n";
    let mut lab = SimLab::builtin("dual-board");
    let snapshot = lab.click(CARD2, 5).console(delete).snapshot();
    assert!(snapshot.programs().all(|(_, program)| program.state.ignored_count == 0));
    assert!(TestApp::new(&snapshot).shows_part("Card 2 monitor has published it again"));
    lab.act(CARD2, Action::Stop).console(delete).act(CARD2, Action::Start);
    check_texts(&mut lab, "", &[("sensors/all was deleted", true)]);
    assert!(lab.snapshot().verdict.is_kept());
}

#[test]
fn random_switches_and_clicks_change_no_sensor_and_raise_no_alarm() {
    for seed in 0..12 {
        let mut random = Random(seed);
        let mut pick =
            |count: u8| u8::try_from(random.next_u64() % u64::from(count)).expect("small");
        let mut files = Folder::builtin("dual-board").expect("it is built in");
        let mut lab = SimLab::of(&files);
        for _ in 0..15 {
            let sensor = pick(6);
            lab.click([CARD1, CARD2][usize::from(sensor / 3)], sensor + 1);
            let is_on = pick(2) == 0;
            let (nodes, switch): (&[_], _) = match pick(4) {
                0 => (&[CARD1, CARD2, DISPLAY], Qos(LEVELS[usize::from(pick(3))])),
                1 => (&[CARD1, CARD2, DISPLAY], PersistentSession(is_on)),
                2 => (&[CARD1, CARD2], Retain(is_on)),
                _ => (&["board1", "board2"], Disk(is_on)),
            };
            let node = nodes[usize::from(pick(6)) % nodes.len()];
            println!("seed {seed}: {node} {switch:?}");
            files.set_switch(node, switch).expect("it has this switch");
            edit(&mut lab, &files);
            let account = lab.snapshot().lab.account;
            let missed = account.exceptions(&[Outcome::Missed]);
            assert!(missed.is_empty(), "{missed:?}");
        }
        let verdict = lab.execute(Command::Judge).snapshot().verdict;
        assert!(verdict.is_kept(), "{verdict:?}");
    }
}

#[test]
fn a_removed_sensor_comes_back_without_an_alarm_and_a_stopped_program_keeps_its_tiles() {
    let original = Folder::builtin("dual-board").expect("it is built in");
    let mut files = original.clone();
    let mut lab = SimLab::of(&files);
    files.remove_preset_sensor(CARD1, 1).expect("removed");
    run_files(lab.click(CARD1, 2).click(CARD2, 5), &files);
    run_files(&mut lab, &original);
    assert_eq!(tiles(&lab.snapshot(), DISPLAY), "OKOOKO");
    assert!(lab.execute(Command::Judge).snapshot().verdict.is_kept());
    let mut files = original;
    files.set_switch(CARD2, Retain(false)).expect("it has this switch");
    edit(lab.act(CARD2, Action::Stop), &files);
}

/// The dual board with a further program on board 1.
fn with_program(keys: &str) -> Folder {
    let mut files = Folder::builtin("dual-board").expect("it is built in");
    let new =
        format!("kind = 'card1'\n[[board.program]]\nname = 'panel'\nkind = 'sensors'\n{keys}");
    let scenario = files.scenario().replace("kind = \"card1\"", &new);
    files.files.insert("scenario.toml".to_owned(), scenario);
    files
}

#[test]
fn a_switch_keeps_values_that_are_too_long_for_a_tile() {
    let [own, received] = ["own ", "received "].map(|word| word.repeat(40) + "end");
    let mut files = with_program(&format!(
        "sensors = [{{ name = 'a', values = ['x', '{own}'] }}, {{ name = 'b', of = 'far', values = 'any' }}]
         topics = [{{ topic = 'in', from = 'far' }}, {{ topic = 'out', publish = true, sensors = ['a', 'b'] }}]
         retain = false"
    ));
    let mut lab = SimLab::of(&files);
    lab.toggle("panel", "a")
        .console(&format!("mosquitto_pub -h board1 -t in -m '{{\"b\": \"{received}\"}}'"));
    files.set_switch("panel", Retain(true)).expect("it has this switch");
    edit(&mut lab, &files);
    let snapshot = lab.snapshot();
    let retained = &snapshot.hosts[0].broker().expect("a broker").retained;
    let payload = format!(r#"{{"a": "{own}", "b": "{received}"}}"#);
    assert!(retained.iter().any(|message| message.payload == payload), "{retained:?}");
}

#[test]
fn a_panel_does_not_show_an_unknown_sensor_of_card_1_as_failed() {
    let mut files = with_program(
        "sensors = [{ name = 1, key = 'sensor_1', of = 'board 1' }, { name = 2, key = 'sensor_2', of = 'board 1' }]
         topics = [{ topic = 'sensors/card1', from = 'board 1' }]",
    );
    files.set_switch("board1", Disk(false)).expect("it has this switch");
    let mut lab = SimLab::of(&files);
    lab.power("board2", false).power("board1", false).power("board1", true).click(CARD1, 1);
    assert_eq!([CARD1, "panel"].map(|it| tiles(&lab.snapshot(), it)), ["O??", "O?"]);
}

#[test]
fn a_disk_that_was_off_does_not_excuse_a_later_loss() {
    let mut lab = lab_with(&[("board2", Disk(false))], true);
    lab.power("board2", false).power("board2", true);
    run_files(&mut lab, &Folder::builtin("dual-board").expect("it is built in"));
    assert_eq!(window(&mut lab).verdict_level(), Level::Good);
    let erase = Command::EraseDisk { board: HostName::new("board2") };
    lab.power("board2", false).execute(erase).power("board2", true);
    assert_eq!(window(&mut lab).verdict_level(), Level::Bad);
}

#[test]
fn a_state_that_is_lost_behind_a_balancer_has_its_cause() {
    for (node, switch, cause) in
        [("panel", Retain(false), RETAIN_WAS_OFF), ("board1", Disk(false), "\"Disk\" was off")]
    {
        let mut files = with_program(
            "address = 'localhost:8883'
             sensors = [{ name = 'door' }]
             topics = [{ topic = 'door', publish = true }]
             [[board]]
             name = 'entrance'
             balancer = { name = 'balancer', port = 8883, targets = ['board1'] }",
        );
        files.set_switch(node, switch).expect("it has this switch");
        let mut lab = SimLab::of(&files);
        lab.toggle("panel", "door")
            .power("board1", false)
            .power("board1", true)
            .wait(Duration::from_secs(30));
        let notes = lab.execute(Command::Judge).snapshot().verdict.notes_text();
        assert!(notes.contains(cause), "{notes}");
    }
}

#[test]
fn switches_miss_no_change_of_a_busy_sensor_and_blame_no_watcher() {
    let mut files = Folder::builtin("dual-board").expect("it is built in");
    files.write_preset_sensors().expect("written");
    let scenario = files.scenario().replacen("\"sensor_3\"", "\"sensor_3\", every = 0.13", 1);
    files.files.insert("scenario.toml".to_owned(), scenario);
    let mut lab = SimLab::of(&files);
    lab.console("mosquitto_sub -h board2 -q 2 -t 'sensors/#'");
    for is_on in [false, true] {
        for (node, switch) in [
            ("board1", Disk(is_on)),
            (CARD2, Retain(is_on)),
            ("board2", Disk(is_on)),
            (CARD2, PersistentSession(is_on)),
            (CARD1, Retain(is_on)),
        ] {
            files.set_switch(node, switch).expect("it has this switch");
            run_files(&mut lab, &files);
        }
    }
    let snapshot = lab.snapshot();
    check_no_alarm(&mut lab);
    let lane = snapshot.lab.history.part("board2");
    assert!(lane.iter().all(|change| change.command().is_some()), "{lane:?}");
}

#[test]
fn switches_without_a_pause_between_them_raise_no_alarm() {
    let mut files = Folder::builtin("dual-board").expect("it is built in");
    let mut lab = SimLab::of(&files);
    lab.console("mosquitto_sub -h board1 -t 'sensors/#'").click(CARD1, 2);
    for (node, switch) in [
        (CARD1, Retain(false)),
        (CARD2, Retain(false)),
        ("board1", Disk(false)),
        ("board2", Disk(false)),
        (CARD1, PersistentSession(false)),
        (DISPLAY, PersistentSession(false)),
        ("board1", Disk(true)),
        ("board2", Disk(true)),
    ] {
        files.set_switch(node, switch).expect("it has this switch");
        lab.0.execute(change_to(&files));
        let snapshot = lab.snapshot();
        for name in [CARD1, CARD2, DISPLAY] {
            let (_, view) = snapshot.program(&program(name)).expect("a program");
            assert!(view.state.restored, "{name} is still starting after {switch:?}");
        }
    }
    let snapshot = lab.wait(Duration::from_secs(10)).snapshot();
    assert_eq!(tiles(&snapshot, DISPLAY), "OKOOOO");
    check_no_alarm(&mut lab);
    assert!(snapshot.programs().all(|(_, program)| !program.state.note.contains("Waiting")));
}

#[test]
fn a_retained_message_that_is_lost_without_a_disk_is_yellow() {
    let mut lab = lab_with(&[("board1", Disk(false)), (CARD1, Retain(false))], true);
    lab.power("board1", false).power("board1", true);
    assert_eq!(inspected(&mut lab).lab.breaches.len(), 1);
    assert_eq!(window(&mut lab).verdict_level(), Level::Warn);
}

#[test]
fn a_missing_disk_explains_no_loss_of_another_broker() {
    let mut lab = lab_with(&[("board1", Disk(false)), (CARD1, Retain(false))], true);
    let mut snapshot = inspected(lab.power("board1", false).power("board1", true));
    broker_mut(&mut snapshot, 0).persistent = true;
    broker_mut(&mut snapshot, 1).persistent = false;
    let mut app = TestApp::new(&snapshot);
    app.frames(8);
    assert_eq!(app.verdict_level(), Level::Bad);
}

#[test]
fn a_switch_loses_no_message_that_is_under_way() {
    let changes = |snapshot: &Snapshot| {
        [(CARD1, 1), (CARD2, 4)]
            .map(|(card, sensor)| snapshot.lab.history.sensor(&program(card), &sensor.into()).len())
    };
    for (node, switch) in [
        ("board1", Disk(false)),
        ("board2", Disk(false)),
        (CARD2, PersistentSession(false)),
        (DISPLAY, PersistentSession(false)),
    ] {
        // The sensors of both cards change by themselves, at each phase of the edit.
        for delay in (0..100).step_by(7) {
            let mut files = Folder::builtin("dual-board").expect("it is built in");
            files.write_preset_sensors().expect("written");
            let mut lab = SimLab::of(&files);
            for card in [CARD1, CARD2] {
                files.set_sensor_key(card, 0, "every", "0.1").expect("set");
            }
            lab.0.execute(change_to(&files));
            lab.wait(Duration::from_millis(delay));
            lab.0.execute(Command::Toggle { program: program(CARD1), sensor: 2.into() });
            files.set_switch(node, switch).expect("it has this switch");
            let before = changes(&lab.snapshot());
            lab.0.execute(change_to(&files));
            assert_eq!(changes(&lab.snapshot()), before);
            let end = lab.wait(Duration::from_secs(1)).snapshot();
            let missed = end.lab.account.exceptions(&[Outcome::Missed]);
            assert!(missed.is_empty(), "{node} after {delay} ms: {missed:?}");
            assert!(changes(&end).iter().all(|count| *count > 10));
        }
    }
}

#[test]
fn a_disk_that_is_switched_during_a_cut_changes_no_tile() {
    for (board, card) in [("board1", CARD1), ("board2", CARD2)] {
        let mut files = Folder::builtin("dual-board").expect("it is built in");
        files.set_switch(card, Retain(false)).expect("it has this switch");
        let mut lab = SimLab::of(&files);
        lab.click(CARD1, 2).click(CARD2, 5).cut("bridge_to_broker1");
        files.set_switch(board, Disk(false)).expect("it has this switch");
        edit(&mut lab, &files);
        lab.mend("bridge_to_broker1").wait(Duration::from_secs(30));
        assert_eq!(tiles(&lab.snapshot(), DISPLAY), "OKOOKO");
        check_no_alarm(&mut lab);
    }
}

#[test]
fn an_edit_that_cannot_run_leaves_the_states() {
    let mut lab = lab_with(&[(CARD2, Retain(false))], false);
    let mut files = Folder::builtin("dual-board").expect("it is built in");
    files.remove_preset_sensor(CARD2, 0).expect("removed");
    files.set_program_key(DISPLAY, "address", "127.0.0.1:1".into()).expect("set");
    edit(lab.click(CARD2, 5), &files);
    assert!(window(&mut lab).shows_part("cannot be simulated"));
}

#[test]
fn a_watcher_is_not_blamed_for_a_retained_message_that_a_disk_has_discarded() {
    let mut files = Folder::builtin("dual-board").expect("it is built in");
    let mut lab = SimLab::of(&files);
    lab.console("mosquitto_sub -h board1 -t note");
    for is_on in [false, true] {
        lab.console("mosquitto_pub -h board1 -t note -q 1 -r -m old");
        files.set_switch("board1", Disk(is_on)).expect("it has this switch");
        edit(&mut lab, &files);
    }
    check_no_alarm(&mut lab);
}

#[test]
fn the_timeline_has_a_lost_session_after_the_edit_of_a_program() {
    let mut lab = lab_with(&[(DISPLAY, Qos(QoS::AtLeastOnce))], true);
    let erase = Command::EraseDisk { board: HostName::new("board1") };
    let end = lab.power("board1", false).execute(erase).power("board1", true).snapshot();
    assert!(end.lab.history.part("board2").iter().any(|change| change.command().is_none()));
}

#[test]
fn what_a_display_has_missed_ranks_above_the_mistake_of_a_watcher() {
    let mut lab = lab_with(&[(CARD2, PersistentSession(false))], true);
    lab.console("mosquitto_sub -h board1 -q 1 -t note").act("board1", Action::Stop);
    lab.0.execute(Command::Node { node: program("board1"), action: Action::Start });
    lab.console("mosquitto_pub -h board1 -q 1 -t note -m early");
    click_while_down(&mut lab, CARD2, false, "sensors/card1");
    assert!(!lab.snapshot().lab.mistakes.is_empty());
    assert!(window(&mut lab).shows_part("\"Persistent session\" is off on Card 2 monitor."));
}

/// In real time, it is a client from outside that misses messages while the broker restarts.
#[test]
fn a_miss_after_a_changed_rule_is_told_only_until_the_next_click() {
    let mut files = Folder::builtin("dual-board").expect("it is built in");
    files.set_switch(DISPLAY, PersistentSession(false)).expect("it has this switch");
    let mut lab = SimLab::of(&files);
    let mut app = window(&mut lab);
    let conf = files.files.get_mut("board2.conf").expect("a config file");
    *conf = conf.replace("card1 in 2", "card1 in 1");
    run_files(&mut lab, &files);
    app.update(&inspected(&mut lab));
    lab.cut(DISPLAY).click(CARD1, 1).click(CARD1, 1).mend(DISPLAY).wait(Duration::from_secs(10));
    app.update(&inspected(&mut lab));
    assert!(app.shows_part("missed"), "{:?}", app.names());
    app.click("Click sensor 2*");
    assert!(!app.shows_part("missed"), "{:?}", app.names());
}

#[test]
fn a_new_board_with_the_name_of_a_removed_one_starts_empty() {
    let without = Folder::builtin("dual-board").expect("it is built in");
    let mut with = without.clone();
    with.add_board(twinboard_configuration::files::edit::Template::Sensors, "Garden")
        .expect("a board");
    let mut lab = SimLab::of(&with);
    let port = lab.snapshot().hosts[2].broker().expect("a broker").port;
    let is_kept = |lab: &mut SimLab| {
        let retained = lab.snapshot().hosts[2].broker().expect("a broker").retained.clone();
        retained.iter().any(|message| message.topic.as_str() == "old")
    };
    lab.console(&format!("mosquitto_pub -p {port} -t old -m 1 -r -q 1"));
    let board = lab.snapshot().hosts[2].name.to_string();
    assert!(is_kept(lab.act(&board, Action::Restart)));
    run_files(&mut lab, &without);
    run_files(&mut lab, &with);
    assert!(!is_kept(&mut lab));
}
