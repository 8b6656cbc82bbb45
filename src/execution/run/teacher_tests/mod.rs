//! Plays random classroom demos on Twinboard's broker and on mosquitto, and compares how they end.
//!
//! A demo clicks sensors of the dual board, edits its bridge and stops its nodes. Both engines must
//! end with the same displays and retained messages, unless the Lab says that mosquitto differs: in
//! the *label* that explains a wrong tile, or in its note about a lost state. [`comparison`] has
//! that rule. `TWINBOARD_DEMOS=0..200` chooses the seeds.
//!
//! At the start, the bridge's rule 0 is `sensors/card1 in 2`, and rule 1 is `sensors/all out 2`.
//! `Click(2)` turns sensor 2 from OK to KO, which must cross by rule 0 to reach `global_display`.

mod actions;
mod comparison;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use twinboard_configuration::conf::Engine;
use twinboard_configuration::conf::scenario::StepAction;
use twinboard_configuration::system::command::to_command;
use twinboard_configuration::system::{Command, NodeName};
use twinboard_messaging::cable::CableState;

use self::actions::{Act, BRIDGE, Files, NODES, sequence};
use self::comparison::{End, WrongTile, unexplained_difference};
use super::player::{ScriptPlayer, ScriptTarget, WaitFor};
use super::story::{Fate, Subject};
use crate::trace::Event;
use crate::world::Snapshot;
use crate::world::reading::lost_states::{LossReason, lost_states};
use crate::world::reading::truth;
use crate::world::sim::World;
use crate::world::snapshot::{BridgeState, RunState};

/// A system is at rest when no packet has passed for this long.
const QUIET: Duration = Duration::from_millis(700);

/// Whether all programs that can connect have done so, and the bridge is connected exactly if it
/// can be.
fn is_connected(snapshot: &Snapshot) -> bool {
    let runs = |board: Option<&_>| {
        let mut brokers = snapshot.brokers();
        brokers.any(|(host, broker)| Some(&host.name) == board && broker.run == RunState::Running)
    };
    let mut programs = snapshot.programs().map(|(_, program)| program);
    let are_programs_online = programs.all(|program| {
        program.is_online() || !program.run.is_alive() || !runs(snapshot.broker_of(program))
    });
    let mut bridges = snapshot.brokers().flat_map(|(_, broker)| &broker.bridges);
    let bridge = bridges.find(|bridge| bridge.name.as_str() == BRIDGE).expect("a bridge");
    let can_connect = bridge.cable == CableState::Whole
        && snapshot.hosts.iter().all(|host| runs(Some(&host.name)));
    are_programs_online && can_connect == matches!(bridge.state, BridgeState::Connected { .. })
}

/// The number of the last packet in the trace. Messages on `$SYS` do not count, because mosquitto
/// repeats its notification at each failed attempt of the bridge.
fn last_packet(snapshot: &Snapshot) -> Option<u64> {
    let mut packets = snapshot.entries.iter().filter(|entry| {
        let Event::Packet(packet) = &entry.event else { return false };
        packet.topic().is_none_or(|topic| !topic.as_str().starts_with("$SYS/"))
    });
    packets.next_back().map(|entry| entry.number)
}

/// Waits until the commands are done, all that can connect has, and no more packets pass.
fn come_to_rest(player: &mut ScriptPlayer<'_, impl ScriptTarget<Error = Infallible>>) {
    for _ in 0..100 {
        let before = Arc::clone(&player.snapshot);
        let Ok(next) = player.target.next_snapshot(QUIET, WaitFor::End);
        player.snapshot = next.unwrap_or_else(|| Arc::clone(&before));
        let now = &player.snapshot;
        let is_quiet = last_packet(now) == last_packet(&before);
        if before.commands_done >= player.commands_sent && is_connected(now) && is_quiet {
            return;
        }
    }
    let entries = player.snapshot.entries.iter().filter(|entry| !entry.event.is_fact());
    let lines: Vec<_> =
        entries.map(|entry| format!("{:?} {}", entry.at, entry.event.describe())).collect();
    panic!("the system does not come to rest:\n{}", lines.join("\n"));
}

fn execute(player: &mut ScriptPlayer<'_, impl ScriptTarget<Error = Infallible>>, command: Command) {
    let Ok(()) = player.target.send(command);
    player.commands_sent += 1;
    come_to_rest(player);
}

/// Plays a demo and repairs everything. Then it reads the displays, and each broker's retained
/// messages with a new subscriber.
fn play(target: &mut impl ScriptTarget<Error = Infallible>, mut files: Files, acts: &[Act]) -> End {
    let Ok(mut player) = ScriptPlayer::new(target);
    assert_eq!(player.start_error(), None);
    come_to_rest(&mut player);
    let repairs = NODES.into_iter().map(Act::Start).chain([Act::Mend]);
    for act in acts.iter().copied().chain(repairs) {
        let runs = |name| {
            player
                .snapshot
                .node(&NodeName::new(name))
                .is_some_and(|(_, node)| node.run().is_alive())
        };
        if matches!(act, Act::Start(name) if runs(name)) {
            continue;
        }
        if let Some(command) = files.command(act) {
            execute(&mut player, command);
        }
    }
    let end = Arc::clone(&player.snapshot);
    let mut displays = BTreeMap::new();
    for (_, program) in end.programs() {
        for sensor in program.state.sensors() {
            displays.insert(format!("{} {}", program.name, sensor.name), sensor.words().to_owned());
        }
    }
    let mut retained = BTreeMap::new();
    for (number, board) in [(1, "board1"), (2, "board2")] {
        let line = StepAction::Console(format!("mosquitto_sub -h {board} -t '#'").into());
        execute(&mut player, to_command(&line));
        let client = NodeName::new(&format!("mosquitto_sub {number}"));
        let (_, client) = player.snapshot.program(&client).expect("a client");
        for message in &client.state.shown.messages {
            retained.insert(format!("{board} {}", message.topic), message.payload.clone());
        }
    }
    let mut losses = lost_states(&end);
    losses.retain(|loss| loss.reason == LossReason::ReplacedByMosquitto);
    let replaced_sensors = losses.iter().map(|loss| loss.sensor.to_string()).collect();
    End { displays, retained, wrong_tiles: wrong_tiles(&end), replaced_sensors }
}

fn wrong_tiles(snapshot: &Snapshot) -> Vec<WrongTile> {
    let tiles = truth::tiles(snapshot);
    let wrong = tiles.iter().filter(|tile| tile.is_wrong()).map(|tile| {
        let fate = Fate::of(&snapshot.follower(), &tiles, &Subject::of(tile));
        WrongTile {
            viewer: tile.viewer.name.to_string(),
            sensor: tile.shown.name.to_string(),
            about_mosquitto: fate.as_ref().and_then(|fate| fate.caption.about_mosquitto),
            label: fate.map_or_else(String::new, |Fate { subject, caption, .. }| {
                format!("{subject}{}. {}", caption.words, caption.why)
            }),
        }
    });
    wrong.collect()
}

fn simulate(engine: Engine, acts: &[Act]) -> End {
    let files = Files::new(engine);
    let mut world = World::new(Arc::new(files.system().0), 1).expect("a world");
    play(&mut world, files, acts)
}

fn simulated_difference(acts: &[Act]) -> Option<String> {
    unexplained_difference(&simulate(Engine::Native, acts), &simulate(Engine::Mosquitto, acts))
}

/// The sequence without the acts that the difference does not need.
fn shortest(mut acts: Vec<Act>) -> Vec<Act> {
    for index in (0..acts.len()).rev() {
        let mut fewer = acts.clone();
        fewer.remove(index);
        if simulated_difference(&fewer).is_some() {
            acts = fewer;
        }
    }
    acts
}

fn seeds(count: u32) -> Range<u64> {
    crate::testing::seeds("TWINBOARD_DEMOS", count)
}

#[test]
fn random_demos_end_as_with_mosquitto_or_a_label_says_why_not() {
    let mut failures = Vec::new();
    for seed in seeds(20) {
        if simulated_difference(&sequence(seed)).is_some() {
            let acts = shortest(sequence(seed));
            let difference = simulated_difference(&acts).unwrap_or_default();
            failures.push(format!("seed {seed}: {acts:?}\n{difference}"));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
}

#[test]
fn an_undone_prefix_heals_the_displays() {
    let prefix = Act::SetPrefixes(0, "b1/ \"\"");
    let outgoing_prefix = Act::SetPrefixes(1, "\"\" b2/");
    for acts in [
        &[prefix, Act::Click(2), Act::Undo][..],
        &[prefix, Act::Click(2), Act::Cut, Act::Undo],
        &[prefix, Act::Click(2), Act::Stop("board2"), Act::Undo],
        &[Act::SetQos(1, 0), prefix, Act::Click(2), Act::Cut, Act::Click(4), Act::Undo],
        &[Act::Cut, outgoing_prefix, Act::Click(2), Act::Click(4), Act::Undo],
    ] {
        let ours = simulate(Engine::Native, acts);
        assert_eq!(ours.displays["global_display 2"], "KO", "{acts:?}");
        assert_eq!(ours, simulate(Engine::Mosquitto, acts), "{acts:?}");
    }
}

#[test]
fn the_label_says_that_mosquitto_keeps_a_removed_rule_only_where_it_does() {
    // `is_kept` says whether the click still crosses mosquitto's bridge without its rule.
    for (acts, is_kept) in [
        (&[Act::RemoveRule(0), Act::Click(2)][..], true),
        (&[Act::Cut, Act::Click(2), Act::SetDirection(0, "out")], true),
        (&[Act::SetDirection(0, "out"), Act::Click(2)], false),
        (&[Act::SetDirection(0, "out"), Act::RemoveRule(0), Act::Click(2)], false),
        (&[Act::SwitchCleanSession, Act::RemoveRule(0), Act::Click(2)], false),
    ] {
        let mosquitto = simulate(Engine::Mosquitto, acts);
        assert_eq!(mosquitto.displays["global_display 2"] == "KO", is_kept, "{acts:?}");
        let ours = simulate(Engine::Native, acts);
        let WrongTile { label, about_mosquitto, .. } = &ours.wrong_tiles[0];
        assert_eq!(about_mosquitto.is_some(), is_kept, "{label}");
        assert_eq!(label.contains("Mosquitto would still forward it"), is_kept, "{label}");
    }
}

#[test]
fn the_lab_says_that_mosquittos_bridge_has_replaced_the_state_of_a_stopped_program() {
    // Board 2 misses the click, and its bridge then sends the old `sensors/card1` back.
    let missed_click = vec![
        Act::SetDirection(0, "both"),
        Act::SetQos(0, 0),
        Act::Stop("board2"),
        Act::Click(1),
        Act::Stop("card1_monitor"),
    ];
    // In the random demo, a prefix keeps the click from board 2's `sensors/card1`.
    for acts in [missed_click, sequence(198)] {
        let ours = simulate(Engine::Native, &acts);
        assert_eq!(ours.displays["card1_monitor 1"], "KO", "{acts:?}");
        assert_eq!(ours.replaced_sensors, [""; 0], "{acts:?}");
        let mosquitto = simulate(Engine::Mosquitto, &acts);
        assert_eq!(mosquitto.displays["card1_monitor 1"], "OK", "{acts:?}");
        assert_eq!(mosquitto.replaced_sensors, ["1"], "{acts:?}");
        assert_eq!(unexplained_difference(&ours, &mosquitto), None, "{acts:?}");
    }
}

#[cfg(all(feature = "live", target_os = "linux"))]
#[test]
#[ignore = "needs mosquitto 2.1, named by TWINBOARD_MOSQUITTO"]
fn random_demos_end_alike_with_the_real_mosquitto() {
    use crate::run::real_mosquitto::RealMosquitto;

    /// The sequences wait most of the time.
    const AT_ONCE: usize = 10;
    let compare = |seed: u64| {
        let acts = sequence(seed);
        let files = Files::new(Engine::Mosquitto);
        let real = play(&mut RealMosquitto::start(files.system().0), files, &acts);
        let difference = unexplained_difference(&simulate(Engine::Native, &acts), &real)?;
        Some(format!("seed {seed}: {acts:?}\n{difference}"))
    };
    let mut failures = Vec::new();
    for seeds in seeds(10).collect::<Vec<_>>().chunks(AT_ONCE) {
        std::thread::scope(|scope| {
            let threads: Vec<_> = seeds.iter().map(|seed| scope.spawn(|| compare(*seed))).collect();
            failures
                .extend(threads.into_iter().filter_map(|thread| thread.join().expect("no panic")));
        });
    }
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
}
