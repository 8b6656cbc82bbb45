//! Plays whole demos in simulated time, without a window, and checks their notices.

use std::sync::Arc;
use std::time::Duration;

use twinboard_configuration::conf::builtin;
use twinboard_configuration::conf::node_switch::NodeSwitch::{
    self, Disk, PersistentSession, Qos, Retain,
};
use twinboard_configuration::files::folder::Folder;
use twinboard_execution::run::spec::RunSpec;
use twinboard_execution::run::timeline::{Controller, Timeline};
use twinboard_execution::world::condition::holds;
use twinboard_messaging::mqtt::QoS;

use super::*;
use crate::gui::context::outbox::Outbox;

/// Plays the demo of a system that has run for half a minute. Returns its last notice, and the snapshot then.
fn play(folder: Folder) -> (Notice, Snapshot) {
    play_and_watch(folder, |_| {})
}

/// As [`play`]. `watch` gets the notice of each frame.
fn play_and_watch(folder: Folder, mut watch: impl FnMut(&Notice)) -> (Notice, Snapshot) {
    let spec = RunSpec::new(folder, 0).with_steps(Vec::new());
    let mut timeline =
        Timeline::new(Arc::new(spec.to_system().expect("a system")), spec).expect("a run");
    timeline.play_until(Duration::from_secs(30));
    let mut controller = Controller::new(timeline);
    let mut demos = Demos::default();
    let (sender, commands) = crossbeam_channel::unbounded();
    let ctx = egui::Context::default();
    let (outbox, _requests) = Outbox::new(&egui::Context::default(), sender);
    for frame_number in 0..2_000 {
        let snapshot = controller.snapshot();
        let frame = FrameContext {
            cx: &crate::gui::fixtures::context(&snapshot),
            outbox: &outbox,
            is_one_window: true,
        };
        ctx.run_ui(egui::RawInput::default(), |ui| {
            if frame_number == 0 { demos.play(frame) } else { demos.advance(ui, frame, None) }
        })
        .textures_delta
        .clear();
        let notice = demos.notice(&snapshot, "fine").expect("a demo");
        assert_eq!(frame_number == 0, notice.title == "The demo begins.");
        watch(&notice);
        assert!(controller.handle(commands.try_iter()).is_continue());
        if frame_number > 0 && !notice.title.starts_with("Step ") {
            return (notice, controller.snapshot());
        }
        controller.advance(Duration::from_millis(100));
    }
    panic!("the demo does not end");
}

#[test]
fn each_demo_ends_as_its_scenario_expects() {
    for name in builtin::NAMES {
        let (notice, snapshot) = play(Folder::builtin(name).expect("built in"));
        assert_eq!(notice.title, "The demo is over.", "{name}: {}", notice.text);
        let unmet: Vec<_> = snapshot
            .system
            .expectations
            .iter()
            .filter(|expected| !holds(&expected.condition, &snapshot))
            .collect();
        assert!(unmet.is_empty(), "{name}: {unmet:?}");
        let cx = crate::gui::fixtures::context(&snapshot);
        let header =
            crate::gui::lab::verdict::Verdict::of(&cx, &cx.lab.account, &[], &[], |_, holds| holds);
        // These two show on purpose how numbers are lost, and how a repeated request duplicates
        // one.
        let shows =
            |count| snapshot.programs().any(|(_, it)| it.state.shown.number(count) > Some(0));
        assert_eq!(shows("missing"), *name == "backup-by-programs");
        assert_eq!(shows("doubled"), *name == "gateway");
        assert_eq!(header.level != Level::Good, shows("missing") || shows("doubled"), "{header:?}");
        if *name == "primary-backup" {
            assert_eq!(
                counts(&snapshot),
                "The publishers sent 400 messages, and no subscriber lacks one."
            );
            assert_eq!(received(&snapshot), 400);
        }
    }
}

/// What the programs themselves have counted.
fn received(snapshot: &Snapshot) -> u64 {
    snapshot.programs().filter_map(|(_, it)| it.state.shown.number("received")).sum()
}

#[test]
fn a_demo_that_a_wrong_setting_stops_says_who_has_missed_how_many() {
    let mut folder = Folder::builtin("counting").expect("built in");
    folder.files.get_mut("board1.conf").expect("a file").push_str("cleansession true\n");
    let (notice, snapshot) = play(folder);
    let (_, tally) = snapshot
        .program(&twinboard_configuration::system::NodeName::new("tally2"))
        .expect("a tally");
    let missed = 150 - tally.state.shown.number("received").expect("a count");
    assert!(notice.text.contains(&format!("Tally 2 missed {missed} of 150")), "{}", notice.text);
    assert!(notice.text.contains("had a clean session") && snapshot.verdict.is_kept());
}

#[test]
fn the_demo_of_a_folder_ends_with_its_counts() {
    let bridge = "listener 1884\nallow_anonymous true\n\
                  connection up\naddress localhost:1883\ntopic a/# out 1\n";
    let files = [("edge.conf", bridge), ("hub.conf", "listener 1883\nallow_anonymous true\n")];
    let files = files.map(|(name, text)| (name.to_owned(), text.to_owned())).into();
    let (notice, snapshot) = play(Folder::from_files("site", &files, &[]).expect("a folder"));
    assert_eq!(notice.title, "The demo is over.");
    assert_eq!(
        notice.text,
        "The publishers sent 5 messages, and no subscriber lacks one. Result: fine."
    );
    assert_eq!(received(&snapshot), 5);
}

const CARD1: &str = "card1_monitor";
const CARD2: &str = "card2_monitor";
const DISPLAY: &str = "global_display";

fn dual_board_with(switches: &[(&str, NodeSwitch)]) -> Folder {
    let mut folder = Folder::builtin("dual-board").expect("built in");
    for (node, switch) in switches {
        folder.set_switch(node, *switch).expect("it has this switch");
    }
    folder
}

/// The dual board with another `rule` in place of the one for the same topic.
fn dual_board_with_rule(rule: &str) -> Folder {
    let mut folder = dual_board_with(&[]);
    let old =
        if rule.starts_with("sensors/all") { "sensors/all out 2" } else { "sensors/card1 in 2" };
    let conf = folder.files.get_mut("board2.conf").expect("a file");
    *conf = conf.replace(old, rule);
    folder
}

/// The steps at which the demo names a switch with these `words`, and whether it then stops: "4 7 stop".
/// All parts must run afterwards.
fn steps_that_name(words: &str, folder: Folder) -> String {
    let mut named = Vec::new();
    let mut frames_of_last_step = 0;
    let mut title = String::new();
    let (last, end) = play_and_watch(folder, |notice| {
        let Some(number) = notice.title.strip_prefix("Step ") else { return };
        if title != notice.title {
            title.clone_from(&notice.title);
            frames_of_last_step = 0;
            if notice.text.contains(words) {
                named.extend(number.split(' ').next().map(str::to_owned));
            }
        }
        frames_of_last_step += 1;
    });
    // The last sentence sums up the others, so it names a switch exactly if one of them has.
    let is_summed_up = named.pop_if(|step| step == "12").is_some();
    if last.title == STOPS_HERE {
        let is_quick_and_named = frames_of_last_step < 80 && last.text.contains(words);
        named.push(if is_quick_and_named { "stop".to_owned() } else { last.text });
    } else {
        assert_eq!(
            (is_summed_up, last.text.contains(words)),
            (!named.is_empty(), is_summed_up),
            "{words}"
        );
    }
    assert!(end.cables.iter().all(|cable| cable.faults.is_empty()), "{words}");
    assert!(end.hosts.iter().flat_map(|host| &host.nodes).all(|node| node.run().is_alive()));
    named.join(" ")
}

/// The expected steps follow from the script and from MQTT. Step 4 empties the queue of card 2, step
/// 7 that of the bridge at board 1, step 9 the one at board 2, and step 10 the one at board 1 again.
/// A message is queued only for a persistent session, and only if its publisher and the subscription
/// have QoS 1 or 2. [MQTT-3.1.2-5] A monitor restores its own states from its retained message:
/// card 2 in step 4, and card 1 in step 6. Board 1's broker starts in steps 9 and 11, and board 2's in 10.
#[test]
fn the_demo_names_a_switch_of_a_node_at_the_steps_that_it_changes() {
    let (qos0, qos1) = (Qos(QoS::AtMostOnce), Qos(QoS::AtLeastOnce));
    let mut faults = Vec::new();
    for (node, switch, words, expected) in [
        (CARD1, qos0, "\"QoS\" is 0 on Card 1 monitor", "4 7 10"),
        (CARD1, qos1, "\"QoS\" is 1", ""),
        (CARD1, Retain(false), "\"Retain\" is off on Card 1 monitor", "6 stop"),
        (CARD1, PersistentSession(false), "\"Persistent session\" is off", ""),
        (CARD2, qos0, "\"QoS\" is 0 on Card 2 monitor", "4 9"),
        (CARD2, qos1, "\"QoS\" is 1", ""),
        (CARD2, Retain(false), "\"Retain\" is off on Card 2 monitor", "4 stop"),
        (CARD2, PersistentSession(false), "\"Persistent session\" is off on Card 2 monitor", "4"),
        (DISPLAY, qos0, "\"QoS\" is 0", ""),
        (DISPLAY, qos1, "\"QoS\" is 1", ""),
        (DISPLAY, PersistentSession(false), "\"Persistent session\" is off", ""),
        ("board1", Disk(false), "\"Disk\" is off on Board 1's broker", "9 11"),
        ("board2", Disk(false), "\"Disk\" is off on Board 2's broker", "10"),
    ] {
        let named = steps_that_name(words, dual_board_with(&[(node, switch)]));
        if named != expected {
            faults.push(format!("{node}, {switch:?}: {named:?} instead of {expected:?}"));
        }
    }
    assert!(faults.is_empty(), "{faults:#?}");
}

/// See the test above for the expected steps. With a wrong direction, `twinboard sim` fails in step 1.
#[test]
fn the_demo_names_a_rule_at_the_steps_that_it_changes() {
    let mut faults = Vec::new();
    for (rule, words, expected) in [
        ("sensors/card1 out 2", "sensors/card1 has the direction \"out\"", "1 stop"),
        ("sensors/card1 both 2", "rule for", ""),
        ("sensors/card1 in 1", "rule for", ""),
        ("sensors/card1 in 0", "sensors/card1 has QoS 0", "4 7 10"),
        ("sensors/all in 2", "sensors/all has the direction \"in\"", "1 stop"),
        ("sensors/all both 2", "rule for", ""),
        ("sensors/all out 1", "rule for", ""),
        ("sensors/all out 0", "sensors/all has QoS 0", "9"),
    ] {
        let named = steps_that_name(words, dual_board_with_rule(rule));
        if named != expected {
            faults.push(format!("{rule}: {named:?} instead of {expected:?}"));
        }
    }
    assert!(faults.is_empty(), "{faults:#?}");
}

#[test]
fn of_several_switches_each_is_named_at_its_own_step_also_in_a_saved_copy() {
    let mut folder = dual_board_with(&[
        (CARD2, PersistentSession(false)),
        (DISPLAY, Qos(QoS::AtLeastOnce)),
        ("board2", Disk(false)),
    ]);
    folder.name = "my-copy".to_owned();
    let mut named = Vec::new();
    play_and_watch(folder, |notice| {
        for switch in ["\"Persistent session\"", "\"QoS\"", "\"Disk\""] {
            if notice.text.contains(switch) {
                named.push(format!("{} {switch}", notice.title));
            }
        }
    });
    named.dedup();
    assert_eq!(named[..2], ["Step 4 of 12. \"Persistent session\"", "Step 10 of 12. \"Disk\""]);
    assert!(named[2].starts_with("Step 12 of 12."), "{named:?}");
}

/// Runs on the simulated mosquitto, whose script has further steps.
#[test]
fn the_demo_names_a_switch_on_mosquitto() {
    let mut folder = dual_board_with(&[(CARD1, Retain(false))]);
    let scenario = folder.files.get_mut("scenario.toml").expect("a scenario");
    *scenario = scenario.replace("\nconf = ", "\nengine = 'mosquitto'\nconf = ");
    assert_eq!(steps_that_name("\"Retain\" is off on Card 1 monitor", folder), "6 stop");
}
