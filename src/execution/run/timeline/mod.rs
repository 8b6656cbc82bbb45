//! A simulated run in which a user can go forward and back. The windows and the terminal show it.
//!
//! ```text
//! RunSpec --> SimRun ---------------------- now ---- known
//!               ^       ^       ^            |
//!                  checkpoints               +--- Command: changes the run and its RunSpec
//! ```
//!
//! A [`RunSpec`] defines the run, which advances in [turns](SimRun::position). The *known* part is
//! what has been simulated, which reaches beyond the present after a step back.
//!
//! To go back, the run is restored from the nearest checkpoint and played forward. The trace
//! entries are kept, because the same run always has the same ones.
//!
//! Stepping skips facts. A *notable* entry is one that the trace does not class as a detail.

mod controller;
mod edits;
mod marks;
mod sim_run;
mod what_if;

#[cfg(test)]
mod tests;
#[cfg(feature = "live")]
mod worker;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use flate2::CrcWriter;
use twinboard_configuration::conf::scenario::StepAction;
use twinboard_configuration::system::command::{to_command, to_step_action};
use twinboard_configuration::system::{Command, System};

use super::explore::repair_and_judge;
use super::spec::RunSpec;
use crate::trace::Entry;
use crate::verdict::Verdict;
use crate::world::Snapshot;

pub use controller::Controller;
pub use controller::MAX_ARCHIVED;
pub use sim_run::SimRun;
#[cfg(feature = "live")]
pub use worker::play;

/// The first distance between checkpoints, in turns: see [`SimRun::position`].
const SPACING: u64 = 256;
/// With more checkpoints than this, every second one is removed.
const MAX_CHECKPOINTS: usize = 48;
/// After a step back, another step back is likely. So a checkpoint is made this many turns before.
const NEAR_CHECKPOINT_DISTANCE: u64 = 64;
/// The furthest moment that can be shown first. A damaged run must not let the user wait for hours.
const FURTHEST: Moment = Moment { position: 1_000_000, at: Duration::from_hours(1) };
/// How far [`Timeline::next_notable`] searches, in simulated time.
const MAX_SEARCH_TIME: Duration = Duration::from_mins(1);

#[derive(Clone)]
pub struct Timeline {
    spec: RunSpec,
    run: SimRun,
    /// Sorted by position. The first one is the start of the run.
    checkpoints: Vec<Arc<SimRun>>,
    spacing: u64,
    /// A checkpoint shortly before the last position to which the user went back.
    near_checkpoint: Option<Arc<SimRun>>,
    /// All known entries. Entry number 1 has index 0.
    entries: Vec<TimelineEntry>,
    known: Moment,
}

/// A trace entry and its position in the run.
#[derive(Debug, Clone, PartialEq)]
pub struct TimelineEntry {
    /// The position of the run after the turn that made the entry.
    pub position: u64,
    pub entry: Arc<Entry>,
}

impl TimelineEntry {
    fn is_notable(&self) -> bool {
        !self.entry.event.is_detail()
    }
}

/// A position in a run, and its time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct Moment {
    /// See [`SimRun::position`].
    pub position: u64,
    pub at: Duration,
}

impl Timeline {
    /// A timeline at the start of the run. `system` must be that of `spec`.
    ///
    /// # Errors
    /// When the system cannot be simulated.
    pub fn new(system: Arc<System>, spec: RunSpec) -> Result<Self, String> {
        let mut run = SimRun::new(system, &spec)?;
        let entries = run.take_entries().into_iter();
        let position = run.position();
        let entries = entries.map(|entry| TimelineEntry { position, entry }).collect();
        let checkpoints = vec![Arc::new(run.clone())];
        let known = Moment { position, at: run.now() };
        Ok(Self { spec, run, checkpoints, spacing: SPACING, near_checkpoint: None, entries, known })
    }

    /// Goes to the moment that windows show first. Returns a note if the run differs from the one
    /// that was saved, or may differ.
    pub fn go_to_first_moment(&mut self) -> Option<String> {
        let RunSpec { moment, checksum, is_changed, .. } = self.spec;
        self.jump_to(moment.position.min(FURTHEST.position));
        // No turn is due until this time.
        self.play_until(moment.at.min(FURTHEST.at));
        let differs = checksum.map(|checksum| checksum != self.checksum());
        let name = self.spec.scenario.name();
        match (is_changed, differs) {
            (_, Some(false)) | (false, None) => None,
            (true, _) => Some(format!(
                "the built-in scenario {name} has changed since this run was saved, so the run {} \
                 another one",
                if differs.is_some() { "is" } else { "may be" }
            )),
            (false, Some(true)) => {
                let note = "this replay differs from the original run, because that run was saved \
                            by another version of Twinboard";
                Some(note.to_owned())
            }
        }
    }

    /// The specification of this run, with the steps that the user did so far.
    pub fn spec(&self) -> &RunSpec {
        &self.spec
    }

    pub fn system(&self) -> &Arc<System> {
        self.run.world().system()
    }

    pub fn moment(&self) -> Moment {
        Moment { position: self.run.position(), at: self.run.now() }
    }

    /// The current position: the number of turns so far.
    pub fn position(&self) -> u64 {
        self.run.position()
    }

    /// The furthest moment that was simulated.
    pub fn known(&self) -> Moment {
        self.known
    }

    /// The number of script steps that are done, and of all. `None` after the end of the script.
    pub fn script(&self) -> Option<(usize, usize)> {
        self.run.script()
    }

    /// The entries up to the current position.
    pub fn entries(&self) -> &[TimelineEntry] {
        let position = self.position();
        let count = self.entries.partition_point(|entry| entry.position <= position);
        &self.entries[..count]
    }

    /// The checksum of the entries up to the current position: the same on every machine. Links
    /// store it, so it leaves out the facts, and numbers the other entries without them.
    pub fn checksum(&self) -> u32 {
        let mut crc = CrcWriter::new(io::sink());
        let entries = self.entries().iter().map(|placed| &*placed.entry);
        for (number, entry) in (1..).zip(entries.filter(|entry| !entry.event.is_fact())) {
            // Nothing can fail here: see `trace::Entry`.
            let _ = serde_json::to_writer(&mut crc, &Entry { number, ..entry.clone() });
        }
        crc.crc().sum()
    }

    /// All known entries, also those after the current position.
    pub fn known_entries(&self) -> &[TimelineEntry] {
        &self.entries
    }

    pub fn snapshot(&mut self) -> Snapshot {
        let mut snapshot = self.run.snapshot();
        self.run.world().inspect(&mut snapshot);
        snapshot
    }

    /// Goes one turn forward. Returns false if nothing more will happen.
    pub fn step(&mut self) -> bool {
        self.advance(None)
    }

    /// Goes forward until the trace has a new entry, at most one minute.
    pub fn next_entry(&mut self) {
        let until = self.run.now() + MAX_SEARCH_TIME;
        let count_before = self.entries().len();
        while self.entries()[count_before..].iter().all(|new| new.entry.event.is_fact())
            && self.advance(Some(until))
        {}
    }

    /// Goes back to the entry before the last one, or to the start.
    pub fn previous_entry(&mut self) {
        let position = self.position();
        let earlier = self
            .entries()
            .iter()
            .rfind(|placed| placed.position < position && !placed.entry.event.is_fact());
        self.jump_to(earlier.map_or(0, |placed| placed.position));
    }

    /// Goes to this position, or to the last turn if there are fewer.
    pub fn jump_to(&mut self, position: u64) {
        if position < self.position() {
            self.restore(
                |checkpoint| checkpoint.position() <= position,
                position.checked_sub(NEAR_CHECKPOINT_DISTANCE),
            );
        }
        while self.position() < position && self.advance(None) {}
    }

    /// Goes to this time, after all events that are due then.
    pub fn jump_to_time(&mut self, at: Duration) {
        self.rewind_before(at);
        self.play_until(at);
    }

    /// Goes back to the last checkpoint that is not later than `at`, if the run is later.
    fn rewind_before(&mut self, at: Duration) {
        if at < self.run.now() {
            self.restore(|checkpoint| checkpoint.now() <= at, None);
        }
    }

    /// Plays until this time, if it is later than now.
    pub fn play_until(&mut self, at: Duration) {
        while self.advance(Some(at)) {}
    }

    /// Goes to the next entry that is not a detail. If there is none within a minute, goes
    /// a minute forward and returns false.
    pub fn next_notable(&mut self) -> bool {
        let until = self.run.now() + MAX_SEARCH_TIME;
        let mut seen = self.entries().len();
        loop {
            if let Some(found) = self.entries[seen..].iter().find(|entry| entry.is_notable()) {
                self.jump_to(found.position);
                return true;
            }
            seen = self.entries.len();
            if !self.advance(Some(until)) {
                return false;
            }
        }
    }

    /// Goes back to the previous entry that is not a detail, or to the start.
    pub fn previous_notable(&mut self) {
        let Moment { position, at } = self.moment();
        let is_before = |entry: &&TimelineEntry| entry.position < position || entry.entry.at < at;
        let found = self.entries().iter().rev().filter(is_before).find(|entry| entry.is_notable());
        match found.map(|entry| (entry.position, entry.entry.at)) {
            // No turn has happened since the entry, only time has passed.
            Some((found, at)) if found == position => self.jump_to_time(at),
            Some((found, _)) => self.jump_to(found),
            None if position == 0 => self.jump_to_time(Duration::ZERO),
            None => self.jump_to(0),
        }
    }

    /// The number of commands that were carried out, also by hand.
    pub fn commands_done(&self) -> u64 {
        self.run.world().commands_done()
    }

    /// Carries out a command now. The known future and the user's later steps are removed; the
    /// script or the schedule continues.
    ///
    /// # Errors
    /// When no step of a script can send this command.
    pub fn command(&mut self, command: &Command) -> Result<(), String> {
        self.take_step(to_step_action(command, self.system())?)
    }

    /// Like [`Self::command`], for the action of a step.
    fn take_step(&mut self, action: StepAction) -> Result<(), String> {
        let action = self.spec.step_without_secrets(action).map_err(|why| why.to_string())?;
        // The editor has the last files, so a step in the past must not remove their edit.
        if let Some((system, files)) = self.run.later_edit() {
            self.edit(system, files);
        }
        let command = to_command(&action);
        self.add_step(action, command);
        Ok(())
    }

    fn add_step(&mut self, action: StepAction, command: Command) {
        let position = self.position();
        self.entries.truncate(self.entries().len());
        self.checkpoints.retain(|checkpoint| checkpoint.position() <= position);
        self.near_checkpoint = None;
        self.run.execute_manual(action, command);
        self.known = Moment::default();
        self.record_progress();
        self.spec.manual_steps = self.run.manual_steps_done();
    }

    /// The verdict if everything were repaired now, and what would not settle. The run stays the
    /// same.
    pub fn conclusion(&self) -> (Arc<Verdict>, Option<String>) {
        let (snapshot, unsettled) = self.after_repairs();
        (snapshot.verdict, unsettled)
    }

    /// As [`Self::conclusion`], with the whole snapshot.
    pub fn after_repairs(&self) -> (Snapshot, Option<String>) {
        let mut run = self.run.clone();
        let unsettled = repair_and_judge(run.world_mut(), &mut |_| true);
        (run.world_mut().snapshot(), unsettled)
    }

    /// The verdict if this command were carried out now, and everything were repaired after a
    /// while. The run stays the same.
    pub fn verdict_after(&self, command: Command, failure_time: Duration) -> Arc<Verdict> {
        let mut run = self.run.clone();
        run.execute(command);
        run.run_until(run.now() + failure_time);
        repair_and_judge(run.world_mut(), &mut |_| true);
        run.world().verdict()
    }

    /// Goes one turn forward if one is due by `until`, and returns whether it did.
    fn advance(&mut self, until: Option<Duration>) -> bool {
        let advanced = self.run.step_until(until);
        self.record_progress();
        if advanced {
            self.add_checkpoint();
        }
        advanced
    }

    /// Adds the new entries of the run, and updates the known moment.
    fn record_progress(&mut self) {
        let position = self.position();
        for entry in self.run.take_entries() {
            if entry.number > self.entries.len() as u64 {
                self.entries.push(TimelineEntry { position, entry });
            }
        }
        self.known = self.known.max(self.moment());
    }

    /// Adds a checkpoint if the last one is `spacing` turns ago.
    fn add_checkpoint(&mut self) {
        let newest = self.checkpoints.last().map_or(0, |checkpoint| checkpoint.position());
        if self.position() < newest + self.spacing {
            return;
        }
        self.checkpoints.push(Arc::new(self.run.clone()));
        if self.checkpoints.len() > MAX_CHECKPOINTS {
            self.spacing *= 2;
            let mut number = 0;
            self.checkpoints.retain(|_| {
                number += 1;
                number % 2 == 1
            });
        }
    }

    /// Restores the latest checkpoint that `is_allowed` accepts. If `near` is given, plays up to
    /// that position and makes a checkpoint there.
    fn restore(&mut self, is_allowed: impl Fn(&SimRun) -> bool, near: Option<u64>) {
        let checkpoints = self
            .checkpoints
            .iter()
            .rev()
            .chain(&self.near_checkpoint)
            .filter(|checkpoint| is_allowed(checkpoint));
        let Some(checkpoint) =
            checkpoints.max_by_key(|checkpoint| checkpoint.position()).map(Arc::clone)
        else {
            return;
        };
        let mut run = SimRun::clone(&checkpoint);
        run.copy_manual_steps(&self.run);
        self.run = run;
        if let Some(near) = near
            && self.position() < near
        {
            while self.position() < near && self.advance(None) {}
            self.near_checkpoint = Some(Arc::new(self.run.clone()));
        }
    }
}
