//! Tests who counts as a subscriber in the account, and how the window shows and dismisses it.
//! `table` has the failures of a bridge.

use std::assert_matches;

use twinboard_configuration::conf::node_switch::NodeSwitch;
use twinboard_configuration::system::HostName;
use twinboard_configuration::system::command::{DiskFault, to_command};
use twinboard_execution::run::story::{Fate, Subject};
use twinboard_execution::trace::Endpoint;
use twinboard_execution::verdict::account::{Outcome, Uncounted};
use twinboard_execution::verdict::journey::text::summary;
use twinboard_execution::verdict::{Cause, Diagnosis};
use twinboard_execution::world::reading::truth::tiles;
use twinboard_messaging::cable::CableCommand;
use twinboard_messaging::mqtt::QoS;

use super::*;
use crate::gui::texts::event_text::Level;

/// A built-in system, with these texts replaced in its files.
pub(super) fn changed(system: &str, changes: &[(&str, &str)]) -> Folder {
    with_changes(Folder::builtin(system).expect("built in"), changes)
}

fn with_changes(mut folder: Folder, changes: &[(&str, &str)]) -> Folder {
    for (old, new) in changes {
        assert!(folder.files.values().any(|text| text.contains(old)), "{old}");
        folder.files.values_mut().for_each(|text| *text = text.replace(old, new));
    }
    folder
}

const CLEAN_BRIDGE: (&str, &str) = ("\nrestart_timeout", "\ncleansession true\nrestart_timeout");
const NOTHING: [&str; 0] = [];

fn told(lab: &mut SimLab) -> Vec<String> {
    let account = lab.snapshot().lab.account;
    let all = account.exceptions(&Outcome::ALL).into_iter();
    all.map(|(subscriber, exception)| subscriber.statement(exception)).collect()
}

fn publish(lab: &mut SimLab, count: u64) -> &mut SimLab {
    lab.execute(Command::Publish { program: program("counter"), count })
}

#[test]
fn a_clean_bridge_leaves_the_displays_right_and_two_clicks_missed() {
    let mut lab = SimLab::of(&changed("dual-board", &[CLEAN_BRIDGE]));
    lab.cut("bridge_to_broker1").click("card1_monitor", 1);
    assert_eq!(told(&mut lab), ["`card2_monitor` still waits for 1 message"], "it is retained");
    lab.click("card1_monitor", 1).click("card1_monitor", 1);
    assert!(told(&mut lab)[0].contains("missed 2 of"), "that is certain before the repair");
    let mut app = TestApp::sized(&lab.mend("bridge_to_broker1").snapshot(), vec2(1028.0, 724.0));
    app.frames(30);
    app.expect(&[
        "The displays are up to date, but Card 2 monitor missed 2 messages",
        "had a clean session",
    ]);
    let painted = app.painted();
    let is_header = |text: &&str| text.to_lowercase().contains("up to date") && text.contains('2');
    assert!(painted.iter().any(is_header), "{painted:?}");
    assert!(painted.contains(&"2 missed"), "a narrow box has the short text: {painted:?}");
    let mut wide = TestApp::sized(&lab.snapshot(), vec2(1920.0, 1080.0));
    wide.frames(30);
    assert!(wide.painted().contains(&"2 messages missed"), "{:?}", wide.painted());

    app.click("Dismiss the count");
    assert!(app.shows("The displays are up to date") && !app.shows_part("missed"));
    lab.execute(Command::FreshStart);
    assert_eq!(told(&mut lab), NOTHING);
    lab.cut("bridge_to_broker1").click("card1_monitor", 1).click("card1_monitor", 2);
    app.update(&lab.mend("bridge_to_broker1").snapshot());
    app.expect(&["Card 2 monitor missed 1 message"]);
}

#[test]
fn a_click_in_a_silent_cable_is_on_its_way_until_the_connection_ends() {
    let mut lab = SimLab::of(&changed("dual-board", &[("card1 in 2", "card1 in 0")]));
    let step = Folder::builtin("dual-board")
        .expect("built in")
        .open("host")
        .expect("valid files")
        .step("cut_silently = 'bridge_to_broker1'");
    lab.execute(to_command(&step.expect("a step").action));
    let mut app = TestApp::new(&lab.click("card1_monitor", 1).click("card1_monitor", 2).snapshot());
    app.frames(30);
    assert!(
        app.shows_part("are behind") && !app.shows_part("another state than its sensor"),
        "{:?}",
        app.names()
    );
    assert_eq!(told(lab.clone().mend("bridge_to_broker1")), NOTHING);
    app.update(
        &lab.wait(Duration::from_mins(3))
            .mend("bridge_to_broker1")
            .wait(Duration::from_mins(2))
            .snapshot(),
    );
    app.frames(30);
    app.click("The displays *");
    app.expect(&["Card 2 monitor missed", "QoS 0 messages are neither queued nor resent"]);
}

#[test]
fn an_edit_that_restarts_a_broker_without_a_disk_causes_no_miss() {
    let no_disk = ("persistence true", "persistence false");
    let mut lab = SimLab::of(&changed("dual-board", &[no_disk]));
    let folder = changed("dual-board", &[no_disk, ("card1 in 2", "card1 in 1")]);
    lab.execute(Command::ChangeSystem(SimLab::of(&folder).snapshot().system, Arc::new(folder)));
    assert_eq!(lab.snapshot().lab.account.count(Outcome::Missed), 0, "{:?}", told(&mut lab));
    let uncounted = lab.snapshot().lab.account.uncounted_text();
    assert_eq!(uncounted.as_deref(), Some("messages during an edit are not counted"));
}

#[test]
fn clicks_under_a_wrong_direction_are_named_as_not_counted_when_it_is_set_back() {
    for (clicks, expected) in [(0, false), (2, true)] {
        let mut lab = SimLab::of(&changed("dual-board", &[]));
        let apply = |lab: &mut SimLab, changes| {
            let folder = changed("dual-board", changes);
            lab.execute(Command::ChangeSystem(
                SimLab::of(&folder).snapshot().system,
                Arc::new(folder),
            ));
            lab.snapshot().lab.account.uncounted.contains(&Uncounted::BeforeRule)
        };
        assert!(!apply(&mut lab, &[("card1 in 2", "card1 out 2")]));
        for _ in 0..clicks {
            lab.click("card1_monitor", 1);
        }
        assert_eq!(apply(&mut lab, &[]), expected, "{clicks} clicks");
        assert_eq!(lab.snapshot().lab.account.count(Outcome::Missed), 0);
    }
}

#[test]
fn a_dismissed_miss_is_not_denied() {
    let mut lab = SimLab::of(&changed("counting", &[CLEAN_BRIDGE]));
    publish(lab.cut("bridge_to_broker2"), 100).mend("bridge_to_broker2");
    let mut app = TestApp::new(&lab.snapshot());
    app.frames(30);
    app.expect(&["Tally 2 missed 100 of 100 messages"]);
    app.click("Dismiss the count");
    app.update(&publish(&mut lab, 1).snapshot());
    app.expect(&["No further miss"]);
}

#[test]
fn the_steps_of_the_guide_cause_no_warning() {
    let mut lab = SimLab::builtin("dual-board");
    lab.console("mosquitto_sub -p 1883 -t sensors/# -v").click("card1_monitor", 2);
    lab.act("global_display", Action::Restart).act("card2_monitor", Action::Stop);
    lab.click("card1_monitor", 3).act("card2_monitor", Action::Start);
    lab.power("board2", false).power("board2", true).cut("bridge_to_broker1");
    lab.click("card1_monitor", 1).act("card1_monitor", Action::Restart).mend("bridge_to_broker1");
    assert_eq!(told(&mut lab), NOTHING);
}

#[test]
fn only_what_is_meant_for_a_subscriber_can_be_missed() {
    let mut lab = SimLab::builtin("counting");
    lab.console("mosquitto_sub -h board2 -t local")
        .console("mosquitto_pub -h board1 -t local -m m");
    publish(&mut lab, 2).console("mosquitto_sub -h board2 -t count -q 1 -i later -C 1");
    publish(&mut lab, 50).console("mosquitto_sub -h board2 -t count -q 1 -C 1");
    publish(&mut lab, 50).console("mosquitto_sub -h board2 -t other -i later");
    assert_eq!(told(publish(&mut lab, 2)), NOTHING);
    let app = TestApp::new(&lab.snapshot());
    app.expect(&["105 messages, none lost or duplicated"]);
}

#[test]
fn a_client_that_subscribes_again_has_missed_its_gap_unless_it_only_fetches_a_state() {
    let mut lab = SimLab::builtin("counting");
    let subscribe = "mosquitto_sub -h board2 -t count -i reader -C 1";
    publish(publish(lab.console(subscribe), 1), 3);
    assert_eq!(told(&mut lab), NOTHING);
    assert!(told(lab.console(subscribe))[0].ends_with("missed 3 of 4 messages"));

    let mut lab = SimLab::builtin("dual-board");
    let fetch = "mosquitto_sub -h board2 -t sensors/all -i reader -C 1";
    lab.console(fetch).click("card1_monitor", 1).click("card1_monitor", 2).console(fetch);
    assert_eq!(told(&mut lab), NOTHING);

    // A client that waits in vain for a change has not only fetched the state.
    let listen = "mosquitto_sub -h board2 -t sensors/all -i phone -q 1 -W 6";
    lab.console(listen).wait(Duration::from_secs(7));
    lab.click("card1_monitor", 1).click("card1_monitor", 2).click("card1_monitor", 3);
    let told = told(lab.console(listen));
    assert_matches!(&told[..], [one] if one.ends_with("missed 2 of 3 messages"));
}

#[test]
fn a_client_without_an_id_is_one_subscriber() {
    let mut lab = SimLab::builtin("counting");
    publish(lab.console("mosquitto_sub -h board2 -t count -q 1").cut("bridge_to_broker2"), 300);
    let snapshot = lab.mend("bridge_to_broker2").snapshot();
    let got: Vec<_> = snapshot.lab.account.subscribers.iter().map(|it| it.once).collect();
    assert_eq!(got, [300; 3]);
    let journeys = &snapshot.lab.journeys;
    for journey in journeys.since(0).filter_map(|beginning| journeys.get(beginning.key)) {
        assert!(journey.stops().next().is_none(), "{:?}", journey.stops().next());
    }
}

#[test]
fn a_shared_subscription_is_one_subscriber() {
    let mut lab = SimLab::of(&changed("counting", &[CLEAN_BRIDGE]));
    let join = |board| format!("mosquitto_sub -h {board} -q 1 -t '$share/g/count'");
    publish(lab.console(&join("board2")).console(&join("board2")), 10);
    let expected =
        ["`tally2` missed 3 of 13 messages", "the group `$share/g/count` missed 3 of 13 messages"];
    assert_eq!(told(publish(lab.cut("bridge_to_broker2"), 3)), expected);

    let mut lab = SimLab::builtin("cluster");
    lab.console(&join("node1")).console(&join("node2"));
    assert_eq!(told(lab.console("mosquitto_pub -h node3 -q 1 -t count -m m")), NOTHING);
}

#[test]
fn a_program_misses_nothing_on_a_topic_that_it_no_longer_has() {
    let name = "name = \"tally2\"";
    let with = |keys| changed("counting", &[(name, &format!("{name}\n{keys}"))]);
    let mut lab = SimLab::of(&with("clean_session = true"));
    let folder = with("clean_session = true\ntopic = 'other'");
    lab.execute(Command::ChangeSystem(SimLab::of(&folder).snapshot().system, Arc::new(folder)));
    assert_eq!(told(publish(&mut lab, 2)), NOTHING);
}

#[test]
fn the_counts_outlast_the_messages_that_the_ledger_forgets() {
    let mut lab = SimLab::of(&changed("counting", &[CLEAN_BRIDGE, ("qos = 2", "qos = 0")]));
    lab.cut("bridge_to_broker2");
    for _ in 0..50 {
        publish(&mut lab, 1_000).0.take_entries();
    }
    assert_eq!(told(&mut lab), ["`tally2` missed 50000 of 50000 messages"]);
    assert!(lab.0.ledger().messages_in_account() < 2 * lab.0.ledger().messages().count());
}

#[test]
fn the_header_names_a_part_that_cannot_connect_and_a_pair_that_does_not_serve() {
    let mut lab = SimLab::of(&changed("dual-board", &[("localhost:1883", "localhost:1893")]));
    TestApp::new(&lab.snapshot()).expect(&["\"bridge_to_broker1\" is not connected", "1893"]);

    let mut lab = SimLab::builtin("primary-backup");
    lab.power("backup", false).power("primary", false).power("backup", true);
    TestApp::new(&lab.snapshot()).expect(&["Nobody serves: Backup waits for Primary"]);
}

#[test]
fn jobs_that_a_stopped_worker_has_not_processed_are_not_called_none_lost() {
    let folder = with_changes(fixtures::pair_with_slow_worker(), &[("rate = 10", "rate = 0")]);
    let mut lab = SimLab::of(&folder);
    lab.execute(Command::Publish { program: program("sensor"), count: 200 });
    let snapshot = lab.act("worker", Action::Stop).snapshot();
    let (_, worker) = snapshot.program(&program("worker")).expect("the worker");
    let left = 200 - worker.state.shown.number("received").expect("a count");
    TestApp::new(&lab.act("worker", Action::Start).snapshot()).expect(&[
        &format!("Worker received {left} messages that it never processed"),
        &format!("{left} messages never processed"),
    ]);
}

#[test]
fn a_world_without_an_account_gives_the_same_verdict() {
    let mut folder = Folder::builtin("counting").expect("built in");
    folder.files.get_mut("board1.conf").expect("a file").push_str("cleansession true\n");
    let keeping = SimLab::of(&folder);
    let mut skipping = keeping.clone();
    skipping.0.skip_account();
    let [kept, skipped] = [keeping, skipping].map(|mut lab| {
        let publish = || Command::Publish { program: program("counter"), count: 1 };
        lab.execute(publish()).cut("bridge_to_broker2").execute(publish());
        lab.mend("bridge_to_broker2").execute(publish()).execute(Command::Judge).snapshot()
    });
    assert_eq!((kept.lab.account.published, skipped.lab.account.published), (3, 0));
    assert_eq!(kept.verdict.counts, skipped.verdict.counts);
    assert_eq!(kept.verdict.notes, skipped.verdict.notes);
}

/// Who, how many and why.
fn sentences(lab: &mut SimLab) -> Vec<String> {
    let account = lab.snapshot().lab.account;
    let all = account.exceptions(&Outcome::ALL).into_iter();
    all.map(|(subscriber, exception)| subscriber.sentence(exception)).collect()
}

#[test]
fn a_member_of_groups_gets_a_copy_for_each_of_them_and_for_its_own_filter() {
    for qos in 0..=2 {
        for filters in
            ["-t '$share/g/count' -t '#'", "-t count -t '$share/g/+' -t '$share/h/count'"]
        {
            let mut lab = SimLab::builtin("counting");
            for id in ["-i one", "-i two", ""] {
                lab.console(&format!("mosquitto_sub -h board2 -q {qos} {id} {filters}"));
                assert_eq!(told(publish(&mut lab, 4)), NOTHING, "{qos} {id} {filters}");
            }
        }
    }
}

#[test]
fn a_will_at_a_cut_bridge_is_missed_unless_it_is_queued_or_retained() {
    for (changes, options, during_cut, is_missed) in [
        (&[][..], "", "QoS 0 messages are neither queued", true),
        (&[], "--will-qos 1", "queued for the bridge", false),
        (&[], "--will-qos 2 --will-retain", "queued for the bridge", false),
        (&[], "--will-retain", "but retained by", false),
        (&[CLEAN_BRIDGE], "--will-qos 1", "had a clean session", true),
    ] {
        let mut lab = SimLab::of(&changed("counting", changes));
        let will = format!("--will-topic count --will-payload gone {options}");
        lab.console(&format!("mosquitto_sub -h board1 -i device -t '#' {will}"));
        lab.console("mosquitto_sub -h board1 -t '$share/g/count'").cut("bridge_to_broker2");
        let said = sentences(lab.act("mosquitto_sub 1", Action::Kill));
        assert_matches!(&said[..], [one] if one.contains(during_cut), "{options}: {said:?}");
        let missed = Vec::from_iter(is_missed.then_some("`tally2` missed 1 of 1 message"));
        assert_eq!(told(lab.mend("bridge_to_broker2")), missed, "{options}");
        assert_eq!(lab.snapshot().lab.account.published, 1);
    }
}

#[test]
fn the_header_does_not_add_up_what_two_subscribers_have_missed() {
    let mut lab = SimLab::of(&changed("counting", &[CLEAN_BRIDGE]));
    publish(lab.console("mosquitto_sub -h board2 -t count").cut("bridge_to_broker2"), 3);
    let mut app = TestApp::new(&lab.mend("bridge_to_broker2").snapshot());
    app.frames(30);
    app.expect(&["2 subscribers missed messages", "Tally 2 missed 3 of 3"]);
}

fn window(lab: &mut SimLab) -> TestApp {
    let mut app = TestApp::new(&lab.snapshot());
    app.frames(30);
    app
}

#[test]
fn only_a_viewer_with_qos_0_that_leaves_properly_turns_nothing_yellow() {
    for (options, end, level) in [
        ("", Action::Stop, Level::Good),
        ("-V 5", Action::Stop, Level::Good),
        ("", Action::Kill, Level::Warn),
        ("-q 1", Action::Stop, Level::Warn),
        ("-c", Action::Stop, Level::Warn),
    ] {
        let mut lab = SimLab::builtin("counting");
        let subscribe = format!("mosquitto_sub -h board2 -t count -i viewer {options}");
        publish(lab.console(&subscribe), 1).act("mosquitto_sub 1", end);
        let mut app = window(publish(&mut lab, 3).console(&subscribe));
        assert_eq!(app.verdict_level(), level, "{options} {end:?}");
        if level == Level::Good {
            assert!(!app.shows_part("3 missed") && !app.shows_part("Connected, 3 messages"));
            assert!(!app.shows("Dismiss the count"));
            app.click("No failure*");
        }
        app.expect(&["missed 3 of 4 messages"]);
    }
}

#[test]
fn a_group_misses_the_jobs_while_its_only_worker_is_away() {
    let join = |id| format!("mosquitto_sub -h board2 -q 1 -t '$share/g/count' -i {id}");
    for has_colleague in [false, true] {
        let mut lab = SimLab::builtin("counting");
        lab.console(&join("worker"));
        if has_colleague {
            lab.console(&join("colleague"));
        }
        publish(&mut lab, 1).act("mosquitto_sub 1", Action::Kill);
        publish(&mut lab, 3).console(&join("worker"));
        let missed =
            (!has_colleague).then_some("the group `$share/g/count` missed 3 of 5 messages");
        assert_eq!(told(publish(&mut lab, 1)), Vec::from_iter(missed));
    }
}

#[test]
fn each_missed_message_has_the_cause_of_the_report() {
    let no_disk = ("persistence true", "persistence false");
    for (changes, cause) in [
        (&[CLEAN_BRIDGE, no_disk][..], "was disconnected, and had a clean session"),
        (&[no_disk], "saved nothing to disk"),
    ] {
        let mut lab = SimLab::of(&changed("counting", changes));
        publish(lab.cut("bridge_to_broker2"), 3).act("board1", Action::Restart);
        assert!(sentences(lab.mend("bridge_to_broker2"))[0].contains(cause));
        let snapshot = lab.snapshot();
        let follower = snapshot.follower();
        let journeys = snapshot.lab.journeys.since(0).filter_map(|it| follower.journey(it.key));
        let texts: Vec<_> = journeys.map(|it| summary(&it, &snapshot.system).concat()).collect();
        assert_eq!(texts.iter().filter(|text| text.contains(cause)).count(), 3, "{texts:?}");
    }
}

#[test]
fn a_broker_that_refuses_a_message_by_closing_is_named() {
    for (setting, options, cause) in [
        ("max_qos 1", "-q 2 -m m", "QoS not supported"),
        ("retain_available false", "-r -m m", "retain not supported"),
        ("retain_available false", "-q 1 -r -m m", "retain not supported"),
        ("max_packet_size 200", &format!("-m {}", "m".repeat(300)), "packet too large"),
    ] {
        let setting = format!("\n{setting}\npersistence true");
        let mut lab = SimLab::of(&changed("counting", &[("\npersistence true", &setting)]));
        let said = sentences(lab.console(&format!("mosquitto_pub -h board2 -t count {options}")));
        assert_matches!(&said[..], [one] if one.contains(cause), "{setting}: {said:?}");
    }
}

#[test]
fn a_queue_rests_until_its_subscriber_is_back() {
    let mut lab = SimLab::builtin("counting");
    publish(lab.act("tally1", Action::Stop).cut("bridge_to_broker2"), 20)
        .wait(Duration::from_mins(1));
    let waits = ["tally1", "tally2"].map(|it| format!("`{it}` still waits for 20 messages"));
    assert!(waits.iter().all(|wait| told(&mut lab).contains(wait)));
    assert_eq!(lab.0.ledger().open_messages(), 0, "none is searched again");
    window(&mut lab).expect(&["2 subscribers have messages queued"]);
    assert_eq!(told(lab.mend("bridge_to_broker2")), waits[..1]);
    assert_eq!(told(lab.act("tally1", Action::Start)), NOTHING);
}

#[test]
fn nothing_is_claimed_of_the_messages_from_an_earlier_start() {
    let mut lab = SimLab::builtin("counting");
    publish(lab.cut("bridge_to_broker2"), 2);
    lab.0 = lab.0.restarted(true, 1);
    window(lab.wait(Duration::from_secs(5))).expect(&["No new messages yet"]);
    window(publish(&mut lab, 1)).expect(&["messages from an earlier start are not counted"]);
}

#[test]
fn the_details_of_the_header_are_a_list_with_the_worst_first() {
    let mut lab = SimLab::of(&changed("counting", &[CLEAN_BRIDGE]));
    publish(lab.cut("bridge_to_broker2"), 3).mend("bridge_to_broker2");
    let mut app = window(publish(lab.act("tally1", Action::Stop), 5));
    app.click("Tally 2 missed 3 of 8 messages");
    app.expect(&["\n• Tally 2 missed 3 of 8", "clean session.\n• Tally 1 still waits for 5"]);
    app.expect(&["Tally 2 did not get it"]);
}

#[test]
fn a_message_in_flight_on_healthy_cables_is_no_warning() {
    let mut lab = SimLab::builtin("counting");
    lab.0.execute(Command::Publish { program: program("counter"), count: 50 });
    let mut waits = 0;
    for _ in 0..5 {
        waits += told(lab.wait(Duration::from_millis(2))).len();
        assert_ne!(window(&mut lab).verdict_level(), Level::Warn);
    }
    assert!(waits > 0);
}

#[test]
fn the_header_names_a_node_that_is_cut_off_from_its_cluster() {
    let mut lab = SimLab::builtin("cluster");
    let cables = lab.snapshot().cables.into_iter().map(|cable| cable.name.to_string());
    let links: Vec<_> = cables.filter(|it| it.contains("node3") && it.contains("_from_")).collect();
    assert!(!window(lab.cut(&links[0])).shows_part("cut off"));
    for link in &links {
        lab.cut(link);
    }
    window(&mut lab).expect(&["Node 3 is cut off from the cluster"]);
}

fn click_fate(lab: &mut SimLab) -> Fate {
    let snapshot = lab.snapshot();
    let subject = Subject::Sensor(program("card1_monitor"), 1.into());
    Fate::of(&snapshot.follower(), &tiles(&snapshot), &subject).expect("a fate")
}

#[test]
fn a_label_keeps_its_time_after_a_power_failure() {
    for is_delayed in [false, true] {
        let mut lab = SimLab::builtin("dual-board");
        if is_delayed {
            lab.cut("bridge_to_broker1");
        }
        let before = click_fate(lab.click("card1_monitor", 1).mend("bridge_to_broker1"));
        assert_eq!(click_fate(lab.power("board2", false).power("board2", true)), before);
    }
}

#[test]
fn a_click_with_qos_0_is_refused_by_a_broker_whose_disk_is_full() {
    let mut folder = Folder::builtin("dual-board").expect("built in");
    folder.set_switch("card1_monitor", NodeSwitch::Qos(QoS::AtMostOnce)).expect("switched");
    for is_restarted in [false, true] {
        let mut lab = SimLab::of(&folder);
        lab.execute(Command::Disk { board: HostName::new("board1"), fault: Some(DiskFault::Full) });
        if is_restarted {
            lab.act("board1", Action::Restart);
        }
        // The broker notices the full disk only when it has something to write.
        let fate = click_fate(lab.click("card1_monitor", 2).click("card1_monitor", 1));
        assert_eq!(fate.caption.words, ": refused by Board 1's broker", "{fate:?}");
    }
}

#[test]
fn a_switch_does_not_explain_the_loss_of_another_message() {
    let mut folder = changed("dual-board", &[CLEAN_BRIDGE]);
    folder.set_switch("card1_monitor", NodeSwitch::Retain(false)).expect("switched");
    folder.set_switch("global_display", NodeSwitch::PersistentSession(false)).expect("switched");
    let mut lab = SimLab::of(&folder);
    lab.cut("bridge_to_broker1").click("card1_monitor", 1).act("global_display", Action::Stop);
    let fate = click_fate(lab.click("card2_monitor", 4).click("card2_monitor", 5));
    assert!(fate.caption.why.contains("bridge") && !fate.caption.is_of_switch, "{fate:?}");
}

#[test]
fn the_note_about_the_retained_copies_of_an_edit_ends_with_the_next_click() {
    let mut lab = SimLab::builtin("dual-board");
    let folder = changed("dual-board", &[("card1 in 2", "card1 in 1")]);
    lab.execute(Command::ChangeSystem(SimLab::of(&folder).snapshot().system, Arc::new(folder)));
    let mut app = window(&mut lab);
    app.click("Close what came back");
    app.expect(&["retained message again"]);
    app.update(&lab.click("card1_monitor", 1).snapshot());
    assert!(!app.shows_part("retained message again"));
}

#[test]
fn a_queue_wakes_when_its_session_connects() {
    for cable in ["tally2", "bridge_to_broker2"] {
        let mut lab = SimLab::builtin("counting");
        publish(lab.cut(cable), 100).wait(Duration::from_mins(1)).snapshot();
        lab.0.execute(Command::Cable { cable: CableName::new(cable), command: CableCommand::Mend });
        let delivered = lab.0.ledger().counts().delivered;
        let until = lab.0.now() + Duration::from_mins(1);
        while lab.0.ledger().counts().delivered == delivered && lab.0.step_until(until) {}
        let said = sentences(&mut lab).concat();
        assert!(said.contains("in flight") && !said.contains("queued"), "{said}");
        assert_eq!(lab.snapshot().verdict.counts.waiting, 0);
    }
}

const DEVICE: &str = "mosquitto_sub -h board1 -t other --will-topic count --will-payload gone";

#[test]
fn a_queued_will_is_not_taken_for_an_equal_message() {
    let mut lab = SimLab::builtin("counting");
    lab.console(&format!("{DEVICE} --will-qos 1")).cut("bridge_to_broker2");
    lab.act("mosquitto_sub 1", Action::Kill).console("mosquitto_pub -h board1 -t count -m gone");
    lab.console(&format!("{DEVICE} --will-qos 1")).act("mosquitto_sub 3", Action::Kill);
    assert_eq!(lab.snapshot().lab.account.published, 3);
    let said = sentences(lab.mend("bridge_to_broker2").wait(Duration::from_secs(5)));
    assert_matches!(&said[..], [one] if one.contains("QoS 0"));
}

#[test]
fn a_client_that_returns_has_not_missed_its_own_will() {
    for filter in ["count", "'$share/g/count'"] {
        let mut lab = SimLab::builtin("counting");
        let device = format!("{DEVICE} -i device -t {filter}");
        assert_eq!(
            told(lab.console(&device).act("mosquitto_sub 1", Action::Kill).console(&device)),
            NOTHING
        );
    }
}

fn switched(switches: &[(&str, NodeSwitch)]) -> Folder {
    let mut folder = changed("dual-board", &[]);
    for (node, switch) in switches {
        folder.set_switch(node, *switch).expect("switched");
    }
    folder
}

const CARD1_WITHOUT_RETAIN: (&str, NodeSwitch) = ("card1_monitor", NodeSwitch::Retain(false));

#[test]
fn a_missing_retain_flag_explains_an_old_retained_message() {
    let mut lab = SimLab::builtin("dual-board");
    let folder = switched(&[CARD1_WITHOUT_RETAIN]);
    lab.execute(Command::ChangeSystem(SimLab::of(&folder).snapshot().system, Arc::new(folder)));
    let fate = click_fate(lab.click("card1_monitor", 1).act("card2_monitor", Action::Restart));
    assert!(fate.caption.words.contains("older message") && fate.caption.is_of_switch, "{fate:?}");
    assert_eq!(window(&mut lab).verdict_level(), Level::Warn);
}

#[test]
fn a_missing_retain_flag_does_not_explain_the_message_of_another_client() {
    let mut lab = SimLab::of(&switched(&[CARD1_WITHOUT_RETAIN]));
    lab.click("card1_monitor", 1)
        .console(r#"mosquitto_pub -h board2 -t sensors/card1 -q 2 -m '{"sensor_1":true}'"#);
    let fate = click_fate(&mut lab);
    assert!(
        fate.caption.words.contains("another client") && !fate.caption.is_of_switch,
        "{fate:?}"
    );
    let app = window(&mut lab);
    assert!(app.verdict_level() == Level::Bad && !app.shows_part("is off"), "{:?}", app.names());
}

/// The other client's message is published first, and waits in a second bridge.
#[test]
fn a_missing_retain_flag_does_not_explain_a_late_live_message() {
    let mut folder = switched(&[CARD1_WITHOUT_RETAIN]);
    folder.files.get_mut("board2.conf").expect("a file").push_str(
        "connection second\naddress localhost:1883\nrestart_timeout 1\n\
         topic card1 in 2 sensors/ old/\n",
    );
    let mut lab = SimLab::of(&folder);
    lab.cut("second")
        .console(r#"mosquitto_pub -h board1 -t old/card1 -q 2 -m '{"sensor_1":true}'"#);
    let fate = click_fate(lab.click("card1_monitor", 1).mend("second"));
    assert!(fate.caption.words.contains("older message") && !fate.caption.is_of_switch, "{fate:?}");
}

#[test]
fn the_header_names_only_the_subscribers_whose_messages_are_queued() {
    let mut lab = SimLab::builtin("counting");
    let step = Folder::builtin("counting").expect("built in").open("host").expect("valid files");
    let hold = step.step("cut_silently = 'tally1'").expect("a step");
    publish(lab.act("tally2", Action::Stop).execute(to_command(&hold.action)), 3);
    window(&mut lab).expect(&["3 messages are queued"]);
}

#[test]
fn a_short_header_does_not_claim_what_is_not_counted() {
    let mut snapshot = publish(&mut SimLab::builtin("counting"), 3).snapshot();
    Arc::make_mut(&mut snapshot.lab.account).uncounted.insert(Uncounted::Wills);
    let mut claims = Vec::new();
    for width in (400..1400_u16).step_by(100) {
        let mut app = TestApp::sized(&snapshot, vec2(width.into(), 724.0));
        app.frames(3);
        let painted = app.painted().into_iter().map(str::to_lowercase);
        claims.extend(painted.filter(|it| it.contains("none lost") || it.contains(" loss")));
    }
    assert!(claims.len() == 10 && claims.iter().all(|it| it.contains("counted")), "{claims:?}");
}

#[test]
fn a_violation_has_the_cause_of_its_own_broker() {
    let mut folder = changed("counting", &[]);
    let conf = folder.files.get_mut("board2.conf").expect("a file");
    *conf = conf.replace("persistence true", "persistence false");
    let mut lab = SimLab::of(&folder);
    let mut snapshot = lab.act("board2", Action::Restart).snapshot();
    let own = snapshot.lab.causes.first().expect("a cause").clone();
    let mut other = Diagnosis { what: "of another broker".to_owned(), ..own.clone() };
    other.session.broker = Endpoint::Board(HostName::new("board1"));
    snapshot.lab.causes = [other, own].into();
    let mut app = TestApp::new(&snapshot);
    app.frames(30);
    app.click("A broker has lost a session*");
    assert!(app.shows_part("Fix: write") && !app.shows_part("another broker"), "{:?}", app.names());
}

#[test]
fn a_client_that_misses_only_a_will_gets_a_fix() {
    let mut lab = SimLab::builtin("counting");
    lab.console(&format!("{DEVICE} --will-qos 1").replace("topic count", "topic status"));
    let logger = "mosquitto_sub -h board1 -t status -q 1 -i logger";
    lab.console(logger).act("mosquitto_sub 2", Action::Kill).act("mosquitto_sub 1", Action::Kill);
    assert_eq!(told(lab.console(logger)).len(), 1);
    let causes: Vec<_> = lab.snapshot().lab.mistakes.iter().map(|it| it.cause).collect();
    assert_eq!(causes, [Cause::CleanSession]);
}
