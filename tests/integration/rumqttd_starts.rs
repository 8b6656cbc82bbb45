//! A relay goes on after a new start of Twinboard as after a cut. Clients at both brokers count
//! what crosses it.

use std::collections::BTreeMap;

use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::system::{Action, CableName, Command, HostName, System};
use twinboard_execution::verdict::account::{Miss, Outcome, Reason};
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::snapshot::BridgeState;
use twinboard_messaging::cable::CableCommand;
use twinboard_messaging::mqtt::QoS;

use crate::common::client::Client;
use crate::common::ledger::{Random, seeded_rounds};
use crate::common::live;
use crate::common::world::{BRIDGE, World, bridge};
use crate::rumqttd::{PAIRS, act, at_rest, subscriber, topics_until_end, with_lines};
use crate::rumqttd_limits::{address, has_note, publish_many, wait_for_cause};

const RULES: &str = "topic n/# both 2\n";
const DIRECTIONS: [[&str; 2]; 2] = [["board1", "board2"], ["board2", "board1"]];

/// A client with a persistent session, which gets all that crosses the bridge.
fn witness(world: &World, board: &str) -> Client {
    let mut client = Client::new("witness", false);
    if !client.connect(address(world, board)).expect("it connects") {
        client.subscribe("n/#", QoS::ExactlyOnce).expect("it subscribes");
    }
    client
}

/// Sends a message through the bridge in each direction, and returns how many others the witness
/// at each board has got meanwhile. The second round follows whatever the first has overtaken.
fn count(world: &World, boards: [&str; 2]) -> [usize; 2] {
    let mut witnesses = boards.map(|board| witness(world, board));
    let mut counts = [0; 2];
    for board in [boards, boards].concat() {
        let mut writer = subscriber(world, board, "writer");
        publish_many(&mut writer, "n/end", 1, "end", QoS::ExactlyOnce, false);
        for (witness, count) in witnesses.iter_mut().zip(&mut counts) {
            *count += topics_until_end(witness).len();
        }
    }
    for witness in &mut witnesses {
        // The first answer follows the last PUBREL, and the second the PUBCOMP.
        (0..2).for_each(|_| drop(witness.ping().expect("an answer")));
    }
    counts
}

fn retained(world: &World, board: &str, topic: &str) -> String {
    let mut reader = subscriber(world, board, topic);
    loop {
        if let Some(copy) = reader.ping().expect("an answer").first() {
            return String::from_utf8_lossy(&copy.payload).into_owned();
        }
    }
}

fn cut(world: &mut World) {
    at_rest(world, Command::Cable { cable: CableName::new(BRIDGE), command: CableCommand::cut() });
    world.wait_until("it is down", |snapshot| {
        !matches!(bridge(snapshot).state, BridgeState::Connected { .. })
    });
}

fn assert_healthy(world: &mut World, case: &str) {
    world.execute_ok(Command::Judge);
    let snapshot = world.snapshot();
    let is_healthy = snapshot.verdict.is_kept() && !has_note(snapshot, &["subscribe anew"]);
    assert!(is_healthy, "{case}: {:#?}", snapshot.verdict);
    let warnings = snapshot.lab.account.exceptions(&Outcome::WARNINGS);
    assert!(warnings.is_empty(), "{case}: {warnings:#?}");
}

/// A retained value is replaced at `from` while the bridge is cut, before a backlog that fills a
/// window. The second start has the rules `later`.
fn check_second_start(engines: &[&str], [from, to]: [&str; 2], later: &str) {
    let data = tempfile::tempdir().expect("a folder");
    let system = |rules| with_lines(engines, rules).expect("a system");
    let case = format!("{engines:?}, from {from}, {later}");
    let mut world = World::start(system(RULES), data.path());
    count(&world, [from, to]);
    let mut writer = subscriber(&world, to, "old writer");
    publish_many(&mut writer, "n/valve", 1, "old", QoS::ExactlyOnce, true);
    publish_many(&mut writer, "n/lamp", 1, "on", QoS::ExactlyOnce, true);
    publish_many(&mut writer, "m", 1, "end", QoS::ExactlyOnce, true);
    assert_eq!(count(&world, [from, to]), [2, 2], "{case}");
    cut(&mut world);
    let mut writer = subscriber(&world, from, "writer");
    publish_many(&mut writer, "n/valve", 1, "new", QoS::ExactlyOnce, true);
    for _ in 0..11 {
        publish_many(&mut writer, "n/backlog", 10, "1", QoS::ExactlyOnce, false);
    }
    world.end();

    let mut world = World::of(live::start(system(later), data.path()));
    world.wait_until_connected();
    assert_eq!(count(&world, [from, to]), [111, 111], "{case}");
    assert_eq!([from, to].map(|board| retained(&world, board, "n/valve/0")), ["new"; 2], "{case}");
    if later != RULES {
        topics_until_end(&mut subscriber(&world, from, "m/#"));
    }
    assert_healthy(&mut world, &case);
    world.end();
}

#[test]
fn a_second_start_brings_no_old_retained_message() {
    for engines in PAIRS {
        for boards in DIRECTIONS {
            check_second_start(engines, boards, RULES);
        }
    }
}

#[test]
fn a_rule_that_is_added_between_two_starts_brings_only_its_own_retained_messages() {
    for engines in PAIRS {
        for boards in DIRECTIONS {
            check_second_start(engines, boards, &format!("{RULES}topic m/# both 2\n"));
        }
    }
}

#[test]
#[ignore = "needs mosquitto"]
fn a_second_start_brings_no_old_retained_message_from_mosquitto() {
    for engines in [["rumqttd", "board1=mosquitto"], ["rumqttd", "board2=mosquitto"]] {
        for boards in DIRECTIONS {
            check_second_start(&engines, boards, RULES);
        }
    }
}

/// The bridge resumes its session, so no packet of the second start shows a subscription.
#[test]
#[ignore = "needs mosquitto"]
fn a_loss_in_a_cut_has_the_same_cause_after_a_second_start() {
    for engine in ["native", "rumqttd", "mosquitto"] {
        let data = tempfile::tempdir().expect("a folder");
        let system = with_lines(&[engine, "board1=mosquitto"], RULES).expect("a system");
        for start in ["first", "second"] {
            let mut world = World::of(live::start(system.clone(), data.path()));
            world.wait_until_connected();
            let mut writer = subscriber(&world, "board1", "writer");
            publish_many(&mut writer, &format!("n/{start}"), 1, "end", QoS::ExactlyOnce, true);
            topics_until_end(&mut subscriber(&world, "board2", &format!("n/{start}/#")));
            let mut reader = subscriber(&world, "board2", "n/cut/#");
            cut(&mut world);
            publish_many(&mut writer, "n/cut/lost", 1, "1", QoS::AtMostOnce, false);
            publish_many(&mut writer, "n/cut/kept", 1, "end", QoS::ExactlyOnce, false);
            let cable = CableName::new(BRIDGE);
            at_rest(&mut world, Command::Cable { cable, command: CableCommand::Mend });
            assert!(topics_until_end(&mut reader).is_empty(), "{engine}, {start}");
            let causes = |snapshot: &Snapshot| {
                let missed = snapshot.lab.account.exceptions(&[Outcome::Missed]);
                missed.iter().map(|(_, it)| (it.cause.reason, it.messages)).collect::<Vec<_>>()
            };
            world.wait_until("the loss has a cause", |snapshot| !causes(snapshot).is_empty());
            let expected = [(Reason::Miss(Miss::Qos0Offline), 1)];
            assert_eq!(causes(world.snapshot()), expected, "{engine}, {start}");
            world.end();
        }
    }
}

/// The end of Twinboard falls between the loss of a session and the next connection.
#[test]
fn a_second_start_brings_the_retained_messages_to_a_broker_that_has_lost_them() {
    for engines in PAIRS {
        for [from, to] in DIRECTIONS {
            let data = tempfile::tempdir().expect("a folder");
            let system = with_lines(engines, RULES).expect("a system");
            let mut world = World::start(system.clone(), data.path());
            let mut writer = subscriber(&world, from, "writer");
            publish_many(&mut writer, "n", 1, "end", QoS::ExactlyOnce, true);
            topics_until_end(&mut subscriber(&world, to, "n/#"));
            at_rest(&mut world, Command::Power { board: HostName::new(to), on: false });
            world.end();
            let folder = data.path().join("dual-board/state").join(to);
            std::fs::remove_dir_all(folder).expect("the board has a state");
            let world = World::start(system, data.path());
            topics_until_end(&mut subscriber(&world, to, "n/#"));
            world.end();
        }
    }
}

/// Publishes retained values and other messages at one board, and returns their number.
fn publish_some(
    world: &World,
    board: &str,
    random: &mut Random,
    values: &mut BTreeMap<String, String>,
) -> usize {
    let mut writer = subscriber(world, board, "writer");
    let topics = random.pick(&[1, 2, 3]);
    let value = random.below(u64::MAX).to_string();
    for topic in publish_many(&mut writer, "n/valve", topics, &value, QoS::ExactlyOnce, true) {
        values.insert(topic, value.clone());
    }
    let others = random.pick(&[0, 1, 10]);
    publish_many(&mut writer, "n/other", others, "1", QoS::ExactlyOnce, false);
    topics + others
}

/// Each start may have a further rule, and may end with messages behind a cut bridge.
fn play_starts(engines: &[&str], random: &mut Random) {
    let data = tempfile::tempdir().expect("a folder");
    let mut rules = RULES.to_owned();
    let mut values: BTreeMap<String, String> = BTreeMap::new();
    let mut queued = 0;
    for start in 0..4 {
        if random.below(3) == 0 {
            rules = format!("{rules}topic m{start}/# {} 1\n", random.pick(&["in", "out", "both"]));
        }
        let case = format!("{engines:?}, start {start}, {rules}");
        let system = with_lines(engines, &rules).expect("a system");
        let mut world = World::of(live::start(system, data.path()));
        world.wait_until_connected();
        let boards = DIRECTIONS[0];
        assert_eq!(count(&world, boards), [queued; 2], "{case}");
        for (topic, value) in &values {
            assert_eq!(
                boards.map(|board| retained(&world, board, topic)),
                [value; 2].map(String::clone),
                "{case}"
            );
        }
        let sent = publish_some(&world, random.pick(&boards), random, &mut values);
        assert_eq!(count(&world, boards), [sent; 2], "{case}");
        assert_healthy(&mut world, &case);
        queued = 0;
        if random.below(3) > 0 {
            cut(&mut world);
            queued = publish_some(&world, random.pick(&boards), random, &mut values);
        }
        world.end();
    }
}

#[test]
fn each_message_crosses_once_through_random_starts() {
    for (mut random, engines) in seeded_rounds(3).zip(PAIRS.iter().cycle()) {
        play_starts(engines, &mut random);
    }
}

#[test]
#[ignore = "needs mosquitto"]
fn each_message_crosses_once_through_random_starts_with_mosquitto() {
    let pairs = [["rumqttd", "board1=mosquitto"], ["rumqttd", "board2=mosquitto"]];
    for (mut random, engines) in seeded_rounds(2).zip(pairs.iter().cycle()) {
        play_starts(engines, &mut random);
    }
}

#[test]
fn a_relay_that_must_subscribe_anew_says_that_old_retained_messages_may_win() {
    for (engines, later, has_file) in [
        (PAIRS[1], RULES, false),
        (PAIRS[2], RULES, false),
        (PAIRS[2], "topic n/# both 1\n", true),
        (PAIRS[0], "topic n/# both 2\nlocal_clientid other\n", true),
    ] {
        let data = tempfile::tempdir().expect("a folder");
        World::start(with_lines(engines, RULES).expect("a system"), data.path()).end();
        if !has_file {
            let file = data.path().join("dual-board/state/board2/relays.json");
            std::fs::remove_file(file).expect("the relay has written it");
        }
        let system = with_lines(engines, later).expect("a system");
        let mut world = World::of(live::start(system, data.path()));
        wait_for_cause(&mut world, &["n/#", "subscribe anew"]);
        world.end();
    }
}

/// The dual board with mosquitto on one board, where it saves only when it is stopped.
fn with_rare_saves(board: &str, rules: &str) -> System {
    let mut folder = Folder::builtin("dual-board").expect("built in");
    folder.files.get_mut("board2.conf").expect("a config file").push_str(rules);
    let conf = folder.files.get_mut(&format!("{board}.conf")).expect("a config file");
    *conf = conf.replace("\nautosave_", "\n# autosave_");
    let engines =
        ["rumqttd", &format!("{board}=mosquitto")].map(|it| it.parse().expect("an engine"));
    System::new("dual-board", folder.open_with("host", &engines).expect("valid files"))
        .expect("a system")
}

#[test]
#[ignore = "needs mosquitto"]
fn the_relay_renews_only_the_subscriptions_that_a_killed_mosquitto_has_not_saved() {
    for [from, to] in DIRECTIONS {
        for is_new_start in [true, false] {
            let data = tempfile::tempdir().expect("a folder");
            let world = World::start(with_rare_saves(from, RULES), data.path());
            count(&world, [from, to]);
            publish_many(
                &mut subscriber(&world, from, "writer"),
                "n",
                1,
                "1",
                QoS::ExactlyOnce,
                true,
            );
            assert_eq!(count(&world, [from, to]), [1, 1]);
            world.end();

            let system = with_rare_saves(from, &format!("{RULES}topic m/# both 2\n"));
            let mut world = World::start(system.clone(), data.path());
            count(&world, [from, to]);
            act(&mut world, from, Action::Kill);
            if is_new_start {
                world.end();
                world = World::of(live::start(system, data.path()));
            } else {
                act(&mut world, from, Action::Start);
            }
            world.wait_until_connected();
            assert_eq!(count(&world, [from, to]), [0, 0], "{from}, {is_new_start}");
            let mut reader = subscriber(&world, to, "m/#");
            publish_many(
                &mut subscriber(&world, from, "writer"),
                "m",
                1,
                "end",
                QoS::ExactlyOnce,
                false,
            );
            topics_until_end(&mut reader);
            world.end();
        }
    }
}
