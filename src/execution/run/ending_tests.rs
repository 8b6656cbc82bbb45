//! Checks that a simulated run which ends while messages are still on their way does not report
//! them as lost.
//!
//! A fault on a cable holds the messages back, and then the run is judged. If the verdict has a
//! violation, the fault is repaired and the run goes on: what arrives then was not lost, and the
//! verdict was wrong.

use std::time::Duration;

use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::system::{
    Action, CableName, Command, DiskFault, HostName, NodeName, System,
};
use twinboard_messaging::cable::CableCommand;

use super::explore::repair_and_judge;
use super::player::ScriptPlayer;
use crate::testing::sample::is_full;
use crate::verdict::Verdict;
use crate::verdict::ledger::Ledger;
use crate::world::fixtures::{SimLab, doors};
use crate::world::sim::World;

/// Faults that delay or swallow packets, in the TOML of a scenario.
const FAULTS: [&str; 9] = [
    "hold = {}",
    "silent = {}",
    "hold = {}\ndirection = 'in'",
    "delay = { ms = 8000 }",
    "silent = {}\ndirection = 'out'",
    "bandwidth = { bytes_per_s = 5 }",
    "hold = {}\ndirection = 'out'",
    "lose = { chance = 0.5 }",
    "silent = {}\ndirection = 'in'",
];

fn fault(cable: &str, fault: &str) -> Command {
    let command = CableCommand::Set(toml::from_str(fault).expect(fault));
    Command::Cable { cable: CableName::new(cable), command }
}

/// The command that runs a line such as `mosquitto_pub …` as a simulated client.
fn console(line: &str) -> Command {
    Command::Console(line.into())
}

/// A copy of the world after these commands.
fn after(world: &World, commands: &[Command]) -> World {
    let mut world = world.clone();
    for command in commands {
        world.execute(command.clone());
        world.run_until(world.now() + Duration::from_millis(100));
    }
    world
}

/// Ends a run as a script does, with a shorter wait.
fn conclude(world: &mut World) -> Verdict {
    let Ok(outcome) = ScriptPlayer::new(world)
        .and_then(|mut player| player.conclude(&[], Duration::from_secs(3)));
    Verdict::clone(&outcome.verdict)
}

/// Tries each fault on each cable, and each of `others`, before the commands in `work`. Checks that
/// no violation is reported that goes away after a repair. Returns the number of runs that have
/// ended with something in flight.
fn check(world: &World, cables: &[&str], others: &[Command], work: &[Command]) -> usize {
    let mut faults = others.to_vec();
    for (index, cable) in cables.iter().enumerate() {
        let kinds = FAULTS.iter().enumerate();
        // Except in a full test run, each cable gets the first two faults and a third of the rest.
        let sample = kinds.filter(|(kind, _)| is_full() || *kind < 2 || kind % 3 == index % 3);
        faults.extend(sample.map(|(_, kind)| fault(cable, kind)));
    }
    let mut unfinished = 0;
    let mut wrong = Vec::new();
    for fault in faults {
        let mut world = after(&after(world, std::slice::from_ref(&fault)), work);
        let verdict = conclude(&mut world);
        unfinished += usize::from(verdict.notes_text().contains("in flight"));
        let Some(breach) = verdict.breaches.first() else { continue };
        repair_and_judge(&mut world, &mut |_| true);
        if world.verdict().breaches.iter().all(|later| later.kind != breach.kind) {
            wrong.push(format!("{fault:?}: {}", breach.description));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
    unfinished
}

#[test]
fn a_click_that_a_fault_keeps_back_is_no_violation() {
    let clicks = [("card1_monitor", 2), ("card2_monitor", 5)].map(|(program, sensor): (_, u8)| {
        Command::Toggle { program: NodeName::new(program), sensor: sensor.into() }
    });
    let others = [
        Command::Node { node: NodeName::new("board1"), action: Action::Freeze },
        Command::Node { node: NodeName::new("global_display"), action: Action::Freeze },
        Command::Disk {
            board: HostName::new("board2"),
            fault: Some(DiskFault::Slow { ms: 8_000 }),
        },
    ];
    let cables = ["bridge_to_broker1", "card1_monitor", "global_display"];
    for engine in ["native", "mosquitto"] {
        let engines = [engine.parse().expect("an engine")];
        let opened = Folder::builtin("dual-board").expect("built in").open_with("host", &engines);
        let system = System::build("dual-board", opened.expect("valid files"));
        let mut world = World::new(system.expect("a system").into(), 1).expect("a world");
        world.run_until(Duration::from_secs(8));
        assert!(check(&world, &cables, &others, &clicks) > 0, "{engine}");
    }
}

#[test]
fn a_state_with_qos_0_that_a_fault_keeps_back_is_no_violation() {
    let sensor = serde_json::from_value("door".into()).expect("a name");
    let click = [Command::Toggle { program: NodeName::new("east_sensors"), sensor }];
    let world = SimLab::of(&doors("topic # out 0")).0;
    for kind in ["hold = {}", "silent = {}", "delay = { ms = 8000 }"] {
        let verdict = conclude(&mut after(&after(&world, &[fault("east_up", kind)]), &click));
        assert!(verdict.is_kept(), "{kind}: {:?}", verdict.breaches);
    }
}

#[test]
fn a_retained_message_that_has_reached_only_some_nodes_is_no_violation() {
    let work =
        [0, 1].map(|qos| console(&format!("mosquitto_pub -h node1 -t t/{qos} -m a -r -q {qos}")));
    let cut = fault("node2_from_node1", "cut = {}");
    let world = SimLab::builtin("cluster").0;
    assert!(check(&world, &["node2_from_node1"], &[cut], &work) > 0);
}

#[test]
fn a_fault_between_a_broker_and_its_standby_loses_nothing_by_itself() {
    let world = SimLab::builtin("primary-backup").0;
    let work = [console("mosquitto_pub -h primary -t t -m a -r -q 2")];
    assert!(check(&world, &["backup_to_primary", "worker"], &[], &work) > 0);
}

/// A world whose bridge has just begun to deliver 500 queued messages, 100 at a time, over a slow
/// cable.
fn with_backlog() -> World {
    let mut lab = SimLab::builtin("counting");
    lab.cut("bridge_to_broker2");
    lab.execute(Command::Publish { program: NodeName::new("counter"), count: 500 });
    lab.execute(fault("bridge_to_broker2", "delay = { ms = 300 }"));
    let cable = CableName::new("bridge_to_broker2");
    let mut world = lab.0;
    world.execute(Command::Cable { cable, command: CableCommand::Clear("cut".to_owned()) });
    while world.snapshot().verdict.counts.under_way == 0 {
        assert!(world.now() < Duration::from_mins(5), "the bridge does not connect");
        world.run_until(world.now() + Duration::from_millis(200));
    }
    world
}

#[test]
fn a_run_waits_for_a_backlog_that_shrinks() {
    let mut world = with_backlog();
    let began = world.now();
    let verdict = conclude(&mut world);
    assert_eq!((verdict.counts.bridged, verdict.counts.lost), (500, 0));
    assert!(
        world.now() > began + Duration::from_secs(3),
        "the backlog was too small for this test"
    );
}

#[test]
fn a_backlog_is_in_flight_in_a_run_that_ends_at_once_and_in_its_trace() {
    let mut world = with_backlog();
    world.execute(Command::Judge);
    let counts = world.verdict().counts;
    assert!(counts.under_way > 0 && counts.lost == 0, "{counts:?}");
    // A new ledger must find the same in the trace.
    let mut ledger = Ledger::default();
    let entries = world.take_entries();
    for entry in &entries {
        ledger.record(entry);
    }
    let again = entries.iter().rev().find_map(|entry| ledger.verdict_given_by(entry));
    assert_eq!(again.expect("a final verdict").counts, counts);
}
