//! A sample of the [table](super) in real time, on brokers that do not report what they do.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use time::UtcOffset;
use twinboard_configuration::conf::scenario::Condition;
use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::system::{Action, BridgeName, Command, NodeName, System};
use twinboard_execution::verdict::account::{Reason, Wait};
use twinboard_execution::world::condition::holds;
use twinboard_execution::world::live::data::Data;
use twinboard_execution::world::live::{self, Options, PortChoice};
use twinboard_execution::world::snapshot::{BridgeState, CableState};
use twinboard_execution::world::{RunningWorld, Snapshot};

use super::cell::Failure::{BreakAt, Cut, FullQueue, RestartWithoutDisk, StoppedSubscriber};
use super::cell::{Cell, Example, Failure, MESSAGES, Source};
use super::screen::{self, Received};
use crate::gui::TestApp;
use crate::testing::built_program;

/// The name under which these tests know a rumqttd without a journal.
pub(in crate::gui::tests) const PLAIN_RUMQTTD: &str = "plain rumqttd";

pub(in crate::gui::tests) fn shown(snapshot: &Snapshot, program: &str, count: &str) -> u64 {
    let (_, view) = snapshot.program(&NodeName::new(program)).expect("a program");
    view.state.shown.number(count).unwrap_or_default()
}

/// Whether all is connected that can be, and this many messages have gone as far as they can.
pub(in crate::gui::tests) fn has_settled(snapshot: &Snapshot, published: u64) -> bool {
    let mut bridges = snapshot.brokers().flat_map(|(_, broker)| &broker.bridges);
    let mut running = snapshot.programs().filter(|(_, program)| program.run.is_alive());
    let mut brokers = snapshot.brokers().map(|(_, broker)| broker);
    bridges.all(|it| {
        matches!(it.state, BridgeState::Connected { .. }) == (it.cable == CableState::Whole)
    }) && brokers.all(|broker| broker.run.is_alive())
        && running.all(|(_, it)| it.is_online() && it.state.shown.subscribed == it.state.is_tally())
        && snapshot.cables.iter().all(|it| {
            it.state != CableState::Whole || it.unfinished.is_empty() || published == MESSAGES
        })
        && shown(snapshot, "tally1", "received") == published
        && snapshot.lab.live.as_ref().is_none_or(|live| !live.has_unjudged_entries)
        && !snapshot.lab.account.has_reason(Reason::Wait(Wait::InFlight))
}

/// Starts a system on an engine, with its data below `root`.
pub(in crate::gui::tests) fn start(folder: Folder, engine: &str, root: &Path) -> RunningWorld {
    start_on(folder, [engine; 2], root)
}

/// The same with an engine for each of the two boards.
pub(in crate::gui::tests) fn start_on(
    mut folder: Folder,
    engines: [&str; 2],
    root: &Path,
) -> RunningWorld {
    let mut choices = Vec::new();
    for (board, mut engine) in ["board1", "board2"].into_iter().zip(engines) {
        if engine == PLAIN_RUMQTTD {
            let conf = folder.files.get_mut(&format!("{board}.conf")).expect("a config file");
            *conf = conf.replace("\npersistence true", "\npersistence false");
            engine = "rumqttd";
        }
        choices.push(format!("{board}={engine}").parse().expect("an engine"));
    }
    let opened = folder.open_with("host", &choices);
    let system = System::build("lab", opened.expect("valid files")).expect("a system");
    let data = Data::new(Some(root), "lab").expect("a root is given");
    let options =
        Options { ports: PortChoice::Free, ..Options::new(data, built_program(), UtcOffset::UTC) };
    live::start(system, options).expect("threads")
}

/// Plays a cell of `counting`, until its subscriber has got what is expected and the Lab says so.
fn play(engine: &str, (qos, is_clean, failure, missed, extra): (u8, bool, Failure, u64, u64)) {
    let cell = Cell { example: Example::Counting, qos, is_clean, failure, source: Source::Click };
    let root = tempfile::tempdir().expect("a folder");
    let world = start(cell.folder(), engine, root.path());
    let deadline = Instant::now() + Duration::from_mins(2);
    let mut snapshot: Arc<Snapshot> = world.snapshots.recv().expect("a first snapshot");
    let mut wait_until_none = |faults: &dyn Fn(&Snapshot) -> Vec<String>| {
        while let faults @ [_, ..] = &faults(&snapshot)[..] {
            let next = world.snapshots.recv_deadline(deadline);
            snapshot = next.unwrap_or_else(|_| panic!("{engine}, {cell:?}: {faults:?}"));
        }
    };
    let mut published = 0;
    for (done, command) in (0..).zip(cell.commands()) {
        wait_until_none(&|snapshot| {
            let is_ready = snapshot.commands_done == done && has_settled(snapshot, published);
            if is_ready { Vec::new() } else { vec![format!("not ready for {command:?}")] }
        });
        published += u64::from(matches!(command, Command::Publish { .. }));
        world.requests.send(command.into()).expect("the world runs");
    }
    let steps = cell.commands().len() as u64;
    wait_until_none(&|snapshot| {
        let got = Received {
            missed: MESSAGES - shown(snapshot, "tally2", "received"),
            extra: shown(snapshot, "tally2", "doubled"),
        };
        if snapshot.commands_done < steps
            || !has_settled(snapshot, MESSAGES)
            || got != (Received { missed, extra })
        {
            return vec![format!("the subscriber has {got:?}: {:?}", snapshot.lab.account)];
        }
        screen::faults(cell, snapshot.clone(), &[(NodeName::new("tally2"), got)].into())
    });
    world.end();
}

// Each row has the QoS, whether the sessions are clean, the failure, and how many messages the
// subscriber misses and gets twice.

#[test]
#[ignore = "needs mosquitto"]
fn each_miss_and_duplicate_on_mosquitto_is_told() {
    for row in [
        (0, false, Cut, 3, 0),
        (1, false, BreakAt("PUBACK"), 0, 1),
        (1, false, FullQueue, 2, 0),
        (2, false, BreakAt("PUBREL"), 0, 0),
        (2, true, BreakAt("PUBREL"), 1, 0),
        (2, true, StoppedSubscriber, 3, 0),
        (2, false, RestartWithoutDisk, 3, 0),
    ] {
        play("mosquitto", row);
    }
}

#[test]
#[ignore = "needs the built program"]
fn each_miss_and_duplicate_on_plain_rumqttd_is_told() {
    for row in [
        (0, false, Cut, 0, 0),
        (1, false, BreakAt("PUBACK"), 0, 1),
        (2, true, Cut, 3, 0),
        (2, false, BreakAt("PUBREC"), 0, 0),
        (2, false, BreakAt("PUBREL"), 1, 0),
        (2, false, RestartWithoutDisk, 3, 0),
    ] {
        play(PLAIN_RUMQTTD, row);
    }
}

#[test]
#[ignore = "needs the built program"]
fn each_miss_and_duplicate_on_rumqttd_with_the_journal_is_told() {
    for row in [
        (0, false, Cut, 0, 0),
        (1, false, BreakAt("PUBACK"), 0, 1),
        (2, true, Cut, 3, 0),
        (2, false, BreakAt("PUBREL"), 0, 0),
        (2, true, BreakAt("PUBREL"), 0, 0),
        (2, true, StoppedSubscriber, 3, 0),
    ] {
        play("rumqttd", row);
    }
}

/// rumqttd counts from 1 on each connection, so it resends a first message under the same packet id.
#[test]
#[ignore = "needs the built program"]
fn the_header_names_a_missing_dup_flag_of_rumqttd_beside_the_allowed_duplicates() {
    let failure = BreakAt("PUBACK");
    let source = Source::Click;
    let cell = Cell { example: Example::DualBoard, qos: 1, is_clean: false, failure, source };
    let root = tempfile::tempdir().expect("a folder");
    let world = start(cell.folder(), PLAIN_RUMQTTD, root.path());
    let deadline = Instant::now() + Duration::from_mins(1);
    let mut snapshots = std::iter::from_fn(|| world.snapshots.recv_deadline(deadline).ok());
    assert!(snapshots.any(|snapshot| holds(&Condition::Agree, &snapshot)));
    let fault = cell.commands().into_iter().find(|it| matches!(it, Command::Cable { .. }));
    let fault = fault.expect("a break");
    let click = Command::Toggle { program: NodeName::new("card1_monitor"), sensor: 1.into() };
    let relay = |action| Command::Bridge { bridge: BridgeName::new("bridge_to_broker1"), action };
    world.requests.send(relay(Action::Stop).into()).expect("the world runs");
    assert!(snapshots.any(|snapshot| {
        snapshot
            .brokers()
            .flat_map(|(_, it)| &it.bridges)
            .all(|it| it.state == BridgeState::Stopped)
    }));
    for command in [fault, click, relay(Action::Start)] {
        world.requests.send(command.into()).expect("the world runs");
    }
    let last = snapshots
        .find(|it| !it.verdict.breaches.is_empty() && holds(&Condition::Agree, it))
        .expect("a violation");
    world.end();
    TestApp::new(&last).expect(&["rumqttd has sent a wrong DUP flag"]);
}
