//! Plays a few schedules of the [judge](super) in the live world. Whenever the lab is closed, each
//! message that its last snapshot calls queued must be in the brokers' files.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use time::UtcOffset;
use twinboard_execution::verdict::journey::HopState;
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::live::data::Data;
use twinboard_execution::world::live::{self, Options, PortChoice};

use super::claims::{self, Falsehood, ensure};
use super::schedule::{Action, Lab, Step};
use super::truth::Truth;
use super::{generator, print_trace, seeds_or};
use crate::gui::context::view::ViewContext;

fn data(root: &Path) -> Data {
    Data::new(Some(root), "lab").expect("a root is given")
}

/// Starts the lab, plays the steps, and closes it. Returns its last snapshot.
fn run(lab: &Lab, root: &Path, steps: &[Step], truth: &mut Truth) -> Arc<Snapshot> {
    let data = data(root);
    let options =
        Options { ports: PortChoice::Free, ..Options::new(data, PathBuf::new(), UtcOffset::UTC) };
    let world = live::start((*lab.system).clone(), options).expect("threads");
    let receiver = world.snapshots.clone();
    let deadline = Instant::now() + Duration::from_mins(3);
    let mut snapshots = std::iter::from_fn(|| receiver.recv_deadline(deadline).ok());
    let is_ready =
        |snapshot: &Arc<Snapshot>| snapshot.programs().all(|(_, program)| program.is_online());
    snapshots.find(is_ready).expect("the programs connect");
    for (done, step) in (1..).zip(steps) {
        let Action::Script(text) = &step.action else { continue };
        let command = lab.command(text).expect("a valid step");

        truth.note_command(&command);
        world.requests.send(command.into()).expect("the world runs");
        assert!(snapshots.any(|snapshot| snapshot.commands_done >= done), "no end of `{text}`");
    }
    world.end();
    receiver.try_iter().last().expect("a last snapshot")
}

/// Checks the snapshot against the brokers' files, in both directions. Returns how many messages
/// are called queued.
fn compare_with_files(
    lab: &Lab,
    root: &Path,
    cx: &ViewContext,
    truth: &mut Truth,
) -> Result<usize, Falsehood> {
    truth.held.clear();
    for (_, host, _) in lab.system.brokers() {
        let disk = data(root).stored_state(&host.name);
        truth.read_disk(&host.name, &disk);
    }
    claims::check_breaches(&cx.verdict, truth)?;
    let mut queued = 0;
    for journey in claims::journeys(cx) {
        let hops = || journey.hops.iter().filter_map(|hop| Some((hop.to.session()?, &hop.state)));
        for (client, _) in hops().filter(|(_, state)| **state == HopState::Queued) {
            let item = (client.clone(), journey.payload.clone());
            ensure(truth.holds(&item), "called queued, but in no file", (journey.key, item))?;
            queued += 1;
        }
        // Only the messages that a schedule makes up (`m0`, `m1`, ...) have unique payloads.
        if journey.payload.starts_with(b"m")
            && journey.visits.iter().all(|visit| visit.is_new() && !visit.retain)
        {
            for held in truth.held.iter().filter(|held| held.item.1 == journey.payload) {
                let is_claimed =
                    hops().any(|(client, state)| *client == held.item.0 && !state.is_loss());
                ensure(is_claimed, "in a file, but not called queued", (journey.key, held))?;
            }
        }
    }
    Ok(queued)
}

#[test]
fn what_is_called_queued_is_in_the_brokers_files() {
    let lab = Lab::builtin("dual-board");
    let mut queued = 0;
    for seed in seeds_or(4) {
        let root = tempfile::tempdir().expect("a folder");
        let mut truth = Truth::new(&lab.system);
        // A first start without steps puts the sessions on the disks.
        run(&lab, root.path(), &[], &mut truth);
        let steps = generator::schedule(&lab, seed).steps;
        for steps in steps.split(|step| matches!(step.action, Action::RestartLab { .. })) {
            let cx = ViewContext::new(run(&lab, root.path(), steps, &mut truth));
            queued +=
                compare_with_files(&lab, root.path(), &cx, &mut truth).unwrap_or_else(|found| {
                    // The seed does not repeat the timing, so the trace is the only evidence.
                    print_trace(&cx.entries);
                    panic!("seed {seed}: {}: {}", found.kind, found.details)
                });
        }
    }
    assert!(queued > 0, "the schedules queue nothing");
}
