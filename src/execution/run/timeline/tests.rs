//! Checks that a [`Timeline`] is deterministic: it has the same trace after going back, after being
//! saved and read, and as a plain run of the same steps. It plays the scenario's script, unless
//! `with_steps` replaces that.

use std::fmt::Write as _;

use twinboard_configuration::conf::scenario::StepAction;
use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::system::command::to_command;
use twinboard_configuration::system::run_control::{MarkKind, RunControl};
use twinboard_configuration::system::{Action, CableName, HostName, NodeName};
use twinboard_messaging::cable::fault::Drop;
use twinboard_messaging::cable::{CableCommand, Fault, PacketSelector};
use twinboard_messaging::mqtt::PacketKind;
use twinboard_messaging::program::SensorName;

use super::*;
use crate::run::explore;
use crate::run::player::ScriptPlayer;
use crate::trace::Event;
use crate::world::sim::World;

fn run_spec(name: &str, seed: u64) -> RunSpec {
    RunSpec::new(Folder::builtin(name).expect("a built-in scenario"), seed)
}

fn timeline(spec: RunSpec) -> Timeline {
    let system = spec.to_system().unwrap_or_else(|error| panic!("{error}"));
    Timeline::new(Arc::new(system), spec).expect("a valid system")
}

fn lines<'a>(entries: impl IntoIterator<Item = &'a Arc<Entry>>) -> String {
    let mut text = String::new();
    for entry in entries {
        writeln!(text, "{}", serde_json::to_string(&**entry).expect("JSON")).expect("text");
    }
    text
}

/// The trace up to the present position, as lines of JSON.
fn trace_text(timeline: &Timeline) -> String {
    lines(timeline.entries().iter().map(|entry| &entry.entry))
}

fn toggle(sensor: u8) -> Command {
    let program = if sensor < 4 { "card1_monitor" } else { "card2_monitor" };
    Command::Toggle { program: NodeName::new(program), sensor: SensorName::from(sensor) }
}

fn on_bridge(command: CableCommand) -> Command {
    Command::Cable { cable: CableName::new("bridge_to_broker1"), command }
}

const fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// The client's old connection ends after its new one has begun.
#[test]
fn a_restarted_client_has_one_connection() {
    for seed in 0..20 {
        let folder = Folder::builtin_lesson("retained").expect("a lesson");
        let mut timeline = timeline(RunSpec::new(folder, seed).with_steps(Vec::new()));
        timeline.jump_to_time(secs(1));
        let program = Command::Node { node: NodeName::new("early2"), action: Action::Restart };
        timeline.command(&program).expect("a step");
        timeline.jump_to_time(secs(5));
        let connects = timeline.entries().iter().filter(|entry| {
            let Event::Packet(event) = &entry.entry.event else { return false };
            let is_connect =
                event.packet().is_some_and(|packet| packet.kind() == PacketKind::CONNECT);
            is_connect && event.connection.cable == CableName::new("early2")
        });
        assert_eq!(connects.count(), 2, "seed {seed}");
    }
}

#[test]
fn a_script_plays_as_in_a_script_player() {
    for name in ["dual-board", "counting"] {
        let mut timeline = timeline(run_spec(name, 3));
        assert_ne!(timeline.script(), None);
        let system = Arc::clone(timeline.system());
        let mut world = World::new(Arc::clone(&system), 3).expect("a valid system");
        let Ok(mut player) = ScriptPlayer::new(&mut world);
        let Ok(()) = player.play(system.steps.clone(), |_, _, _, _| {});
        timeline.play_until(world.now());
        assert!(trace_text(&timeline) == lines(&world.take_entries()), "{name}");
        // The script notices its end at the next check.
        timeline.play_until(world.now() + Duration::from_millis(1));
        assert_eq!(timeline.script(), None, "the script has ended");
    }
}

#[test]
fn a_schedule_plays_as_in_the_explorer() {
    let spec = run_spec("dual-board", 5);
    let system = Arc::new(spec.to_system().expect("a valid scenario"));
    let steps = explore::schedule(&system, 5);
    let mut world = World::new(Arc::clone(&system), 5).expect("a valid system");
    let mut entries = Vec::new();
    for step in &steps {
        world.run_until(step.at.expect("a step with a time"));
        world.execute(to_command(&step.action));
        entries.extend(world.take_entries());
    }
    let mut timeline = timeline(spec.with_steps(steps));
    timeline.play_until(world.now());
    assert!(trace_text(&timeline) == lines(&entries));
}

#[test]
fn the_trace_is_the_same_after_going_back() {
    let mut timeline = timeline(run_spec("dual-board", 1));
    // For each position, this has the moment and the length of the trace on the first pass.
    let mut expected = vec![(timeline.moment(), trace_text(&timeline).len())];
    while timeline.run.now() < secs(20) && timeline.step() {
        assert_eq!(timeline.position(), expected.len() as u64, "one turn is one step");
        let bytes = trace_bytes(&timeline);
        expected.push((timeline.moment(), bytes));
    }
    let full_trace = trace_text(&timeline);
    let end = timeline.position();
    assert!(end > 2 * SPACING, "{end}: the run is too short for this test");
    // `SPACING` is the distance between the checkpoints from which a run is restored.
    for position in [end - 1, end / 2, 3, 0, end / 3, end - 2, SPACING, SPACING + 1, end] {
        timeline.jump_to(position);
        let (moment, bytes) = expected[usize::try_from(position).expect("small")];
        assert_eq!(timeline.moment(), moment);
        assert!(trace_text(&timeline) == full_trace[..bytes], "{position}");
    }
    for _ in 0..100 {
        timeline.jump_to(timeline.position() - 1);
    }
    assert_eq!(timeline.position(), end - 100);
    timeline.jump_to_time(secs(7));
    let until = timeline.entries().last().expect("an entry").entry.at;
    assert!(until <= secs(7) && timeline.run.now() == secs(7));
    timeline.jump_to(end);
    assert!(trace_text(&timeline) == full_trace);
    assert_eq!(timeline.known().position, end);
    timeline.jump_to(0);
    timeline.previous_entry();
    assert_eq!(timeline.position(), 0, "there is nothing before the beginning");
}

/// The length of [`trace_text`] in bytes. Faster, because sums are kept.
fn trace_bytes(timeline: &Timeline) -> usize {
    thread_local! {
        static SUMS: std::cell::RefCell<Vec<usize>> = const { std::cell::RefCell::new(Vec::new()) };
    }
    SUMS.with_borrow_mut(|sums| {
        let entries = timeline.entries();
        for at in sums.len()..entries.len() {
            let before = if at == 0 { 0 } else { sums[at - 1] };
            sums.push(before + lines([&entries[at].entry]).len());
        }
        entries.len().checked_sub(1).map_or(0, |last| sums[last])
    })
}

#[test]
fn a_copy_has_the_same_past_and_can_be_repeated() {
    let mut first = timeline(run_spec("dual-board", 2));
    first.play_until(secs(12));
    let original = trace_text(&first);
    let mut fork = first.clone();
    fork.jump_to_time(secs(5));
    let before = trace_text(&fork);
    // Several commands at one time keep their order, also between events.
    fork.command(&on_bridge(CableCommand::Set(Fault::both(Drop(PacketSelector::next_of(
        PacketKind::PUBREC,
    ))))))
    .expect("a step can do this");
    fork.command(&toggle(5)).expect("a step can do this");
    for _ in 0..7 {
        fork.step();
    }
    fork.command(&toggle(4)).expect("a step can do this");
    fork.command(&toggle(6)).expect("a step can do this");
    fork.jump_to_time(secs(8));
    let board = HostName::new("board1");
    fork.command(&Command::Node { node: NodeName::new(board.as_str()), action: Action::Kill })
        .expect("a step can do this");
    fork.play_until(secs(12));
    let forked = trace_text(&fork);
    assert!(original.starts_with(&before) && forked.starts_with(&before));
    assert_ne!(original[before.len()..], forked[before.len()..]);
    assert_eq!(trace_text(&first), original, "the fork does not change the original");
    assert_eq!(fork.spec().manual_steps.len(), 5);

    let text = fork.spec().text().expect("a valid run");
    let read = RunSpec::read(&text).expect("the same run");
    assert_eq!(read, *fork.spec());
    let mut again = timeline(read);
    again.play_until(secs(12));
    assert!(trace_text(&again) == forked, "{text}");

    // Back to before the fork, and forward again.
    fork.jump_to_time(secs(2));
    fork.play_until(secs(12));
    assert!(trace_text(&fork) == forked);
}

#[test]
fn a_command_removes_later_ones() {
    let mut timeline = timeline(run_spec("dual-board", 2));
    timeline.jump_to_time(secs(5));
    timeline.command(&toggle(5)).expect("a step can do this");
    timeline.jump_to_time(secs(4));
    timeline.command(&toggle(1)).expect("a step can do this");
    let steps: Vec<_> =
        timeline.spec().manual_steps.iter().map(|step| step.action.to_string()).collect();
    assert_eq!(steps, ["toggle sensor 1 on card1_monitor"]);
    assert_eq!(timeline.known(), timeline.moment());
    let error = timeline.command(&Command::FreshStart).expect_err("no step can do this");
    assert!(error.contains("no step of a script"), "{error}");
}

#[test]
fn a_command_comes_before_the_scripts_check() {
    // The script gets a snapshot every 16 ms. Users who step through frames act at these times.
    for ms in [2_000, 2_016, 2_032, 3_008, 4_016] {
        let mut original = timeline(run_spec("dual-board", 4));
        original.jump_to_time(Duration::from_millis(ms));
        original.command(&toggle(6)).expect("a step can do this");
        original.play_until(secs(9));
        let mut again = timeline(original.spec().clone());
        again.play_until(secs(9));
        assert!(trace_text(&again) == trace_text(&original), "{ms}");
    }
}

#[test]
fn a_step_with_an_unreachable_turn_is_done_at_its_time() {
    let mut spec = run_spec("dual-board", 4);
    let action = StepAction::PowerOff("board1".to_owned());
    spec.manual_steps.push(crate::run::spec::ManualStep {
        at: secs(1),
        after_turn: 1_000_000,
        action,
    });
    let mut timeline = timeline(spec);
    timeline.play_until(secs(2));
    assert!(!timeline.snapshot().hosts[0].power);
    let is_off = |entry: &Entry| matches!(entry.event, Event::Power { on: false, .. });
    let off =
        timeline.entries().iter().find(|entry| is_off(&entry.entry)).expect("a power failure");
    assert_eq!(off.entry.at, secs(1));
}

#[test]
fn each_step_ends_at_an_entry_and_goes_back_by_one() {
    let mut timeline = timeline(run_spec("dual-board", 1).with_steps(Vec::new()));
    timeline.play_until(secs(3));
    let mut seen = vec![(timeline.position(), timeline.entries().len())];
    for _ in 0..30 {
        timeline.next_entry();
        seen.push((timeline.position(), timeline.entries().len()));
    }
    assert!(seen.is_sorted_by(|one, next| one.1 < next.1), "{seen:?}");
    for expected in seen[1..30].iter().rev() {
        timeline.previous_entry();
        assert_eq!((timeline.position(), timeline.entries().len()), *expected);
    }
}

#[test]
fn failures_are_tried_without_a_change_of_the_run() {
    let mut controller = Controller::new(timeline(run_spec("counting", 1).with_steps(Vec::new())));
    let run = |controller: &mut Controller, command| {
        assert!(controller.handle([command]).is_continue());
    };
    run(&mut controller, Command::RunControl(RunControl::Jump(secs(5))));
    let cable = CableName::new("bridge_to_broker2");
    let command = CableCommand::cut();
    run(&mut controller, Command::Cable { cable, command });
    run(&mut controller, Command::RunControl(RunControl::WhatIf));
    let before = controller.timeline.moment();
    let status = controller.snapshot().run_status.expect("a simulated run");
    let marks: Vec<_> = status.marks.iter().map(|mark| (mark.at, mark.kind)).collect();
    assert_eq!(marks, [(secs(5), MarkKind::Fault)]);
    let outcomes = status.what_if.expect("the outcomes");
    let texts: Vec<_> = outcomes.iter().map(|outcome| outcome.failure.as_str()).collect();
    let expected = [
        "broker `board1` is killed",
        "broker `board2` is killed",
        "bridge `bridge_to_broker2` is cut",
    ];
    assert_eq!(texts, expected);
    assert!(outcomes.iter().all(|outcome| (outcome.lost, outcome.doubled) == (0, 0)));
    assert_eq!(controller.timeline.moment(), before);
}
