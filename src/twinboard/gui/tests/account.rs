//! Tests who counts as a subscriber in the account, and how the window shows and dismisses it.
//! `table` has the failures of a bridge.

use twinboard_configuration::system::command::to_command;
use twinboard_execution::verdict::account::Outcome;

use super::*;

/// A built-in system, with these texts replaced in its files.
fn changed(system: &str, changes: &[(&str, &str)]) -> Folder {
    let mut folder = Folder::builtin(system).expect("built in");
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
    app.expect(&["The displays are right, but Card 2 monitor missed 2 of", "has a clean session"]);
    let painted = app.painted();
    assert!(painted.iter().any(|it| it.contains("are right") && it.contains('2')), "{painted:?}");
    assert!(painted.contains(&"2 missed"), "{painted:?}");

    app.click("Dismiss the count");
    app.expect(&["The displays show the truth", "Card 2 monitor: Connected, 2 missed"]);
    lab.execute(Command::FreshStart);
    assert_eq!(told(&mut lab), NOTHING);
    lab.cut("bridge_to_broker1").click("card1_monitor", 1).click("card1_monitor", 2);
    app.update(&lab.mend("bridge_to_broker1").snapshot());
    app.expect(&["Card 2 monitor missed 1 of"]);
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
        app.shows_part("are behind") && !app.shows_part("The way is open"),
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
    let mut lab = SimLab::of(&changed("primary-backup", &[("rate = 10", "rate = 0")]));
    lab.execute(Command::Publish { program: program("sensor"), count: 200 });
    let snapshot = lab.act("worker", Action::Stop).snapshot();
    let (_, worker) = snapshot.program(&program("worker")).expect("the worker");
    let left = 200 - worker.state.shown.number("received").expect("a count");
    TestApp::new(&lab.act("worker", Action::Start).snapshot()).expect(&[
        &format!("Worker received {left} messages that it never processed"),
        &format!("{left} never processed"),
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
        (&[CLEAN_BRIDGE], "--will-qos 1", "has a clean session", true),
    ] {
        let mut lab = SimLab::of(&changed("counting", changes));
        let will = format!("--will-topic count --will-payload gone {options}");
        lab.console(&format!("mosquitto_sub -h board1 -i device -t '#' {will}"));
        lab.console("mosquitto_sub -h board1 -t '$share/g/count'").cut("bridge_to_broker2");
        let said = sentences(lab.act("mosquitto_sub 1", Action::Kill));
        assert!(matches!(&said[..], [one] if one.contains(during_cut)), "{options}: {said:?}");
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
