//! A relay goes on after a new start of Twinboard as after a cut. Clients at both brokers count
//! what crosses it.

use twinboard::cable::CableCommand;
use twinboard::mqtt::QoS;
use twinboard::system::{CableName, Command, HostName};
use twinboard::world::snapshot::BridgeState;
use twinboard_execution::verdict::account::Outcome;

use crate::common::client::Client;
use crate::common::live;
use crate::common::world::{BRIDGE, World, bridge};
use crate::rumqttd::{PAIRS, at_rest, subscriber, topics_until_end, with_lines};
use crate::rumqttd_limits::{address, publish_many};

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
    let cut = Command::Cable { cable: CableName::new(BRIDGE), command: CableCommand::cut() };
    at_rest(&mut world, cut);
    world.wait_until("it is down", |snapshot| {
        !matches!(bridge(snapshot).state, BridgeState::Connected { .. })
    });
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
    world.execute_ok(Command::Judge);
    let snapshot = world.snapshot();
    assert!(snapshot.verdict.is_kept(), "{case}: {:#?}", snapshot.verdict);
    let warnings = snapshot.lab.account.exceptions(&Outcome::WARNINGS);
    assert!(warnings.is_empty(), "{case}: {warnings:#?}");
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
