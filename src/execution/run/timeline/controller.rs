//! The playback controls of a [`Timeline`]: play, pause, speed, jumps, sharing and saving.
//!
//! The [`Controller`] carries out the requests of a window, and makes the snapshots that it shows.
//! `worker.rs` drives it in a thread, and the web version once per frame. Long requests are done in
//! slices, so that they can be abandoned.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, Write as _};
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use twinboard_configuration::conf::scenario::StepAction;
use twinboard_configuration::conf::scenario::lesson::LESSON_FILE;
use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::system::command::to_step_action;
use twinboard_configuration::system::run_control::{
    FailureOutcome, RunControl, RunStatus, Shared, Speed,
};
use twinboard_configuration::system::{Command, System};

use super::marks::Marks;
use super::what_if::WhatIf;
use super::{Moment, Timeline};
use crate::run::spec::{HOST, ManualStep, RunSpec};
use crate::world::Snapshot;
use crate::world::request::{LiveRequest, Request};

/// How many earlier runs are kept.
pub const MAX_ARCHIVED: usize = 4;
/// The most real time that one call makes up for. If the machine is too slow for the speed,
/// simulated time falls behind.
const MAX_CATCH_UP: Duration = Duration::from_millis(100);

/// The note after an edit that is not a step.
const PLAYED_AGAIN: &str =
    "this edit applies to the whole run, which is played again from its start";

/// How many turns a slice of a long jump has.
const TURNS_PER_SLICE: usize = 100;

/// The rest of a request that takes long. It is done in slices, so that a browser can paint frames
/// meanwhile.
enum LongRequest {
    /// Plays the run until this time.
    CatchUp(Duration),
    WhatIf(WhatIf),
}

/// A timeline and how its time passes. It reads no clock: the caller passes the real time.
pub struct Controller {
    pub(super) timeline: Timeline,
    pub(super) playing: bool,
    speed: Speed,
    /// The requests that wait until `long_request` is done.
    requests: VecDeque<Request>,
    /// The long request that is in progress.
    long_request: Option<LongRequest>,
    /// The link to the run, and the result of saving it, after the user has asked for either.
    shared: Option<Arc<Shared>>,
    /// Why the last command failed.
    error: Option<String>,
    /// A warning that the run may differ from the one that was saved, or from the one before an edit. The
    /// next step ends it.
    note: Option<Arc<str>>,
    marks: Marks,
    /// The result of the last *What if*: what each failure would lose.
    what_if: Option<Arc<[FailureOutcome]>>,
    /// The runs before the last fresh starts, newest first, each with its name among the archived
    /// states.
    archived: Vec<(PathBuf, Timeline)>,
    fresh_starts: u64,
    /// The address of the web page, for links.
    pub page: String,
}

impl Controller {
    /// Plays the run, or waits at the moment that its specification names.
    pub fn new(mut timeline: Timeline) -> Self {
        let note = timeline.go_to_first_moment().map(Into::into);
        Self {
            playing: timeline.spec().moment == Moment::default(),
            timeline,
            speed: Speed::default(),
            requests: VecDeque::new(),
            long_request: None,
            shared: None,
            error: None,
            note,
            marks: Marks::default(),
            what_if: None,
            archived: Vec::new(),
            fresh_starts: 0,
            page: String::new(),
        }
    }

    /// Whether simulated time follows the real time.
    pub fn is_playing(&self) -> bool {
        self.playing
    }

    /// Lets simulated time follow the real time.
    pub fn play(&mut self) {
        self.playing = true;
    }

    /// The run as a string that also names the current moment. A link has the checksum of the
    /// trace, too.
    ///
    /// # Errors
    /// When it cannot be written; the text says why.
    pub fn string(&self, checksum: Option<u32>) -> Result<String, String> {
        let moment = self.timeline.moment();
        let spec = RunSpec { moment, checksum, ..self.timeline.spec().clone() };
        spec.to_compact_string().map_err(|why| why.to_string())
    }

    /// A link to the current moment of the run.
    fn link(&self) -> Result<String, String> {
        let run = self.string(Some(self.timeline.checksum()))?;
        Ok(format!("{}#{run}", self.page))
    }

    /// Real time has advanced by `passed`.
    pub fn advance(&mut self, passed: Duration) {
        if self.playing && self.long_request.is_none() {
            let simulated = self.speed.scale(passed.min(MAX_CATCH_UP));
            self.timeline.play_until(self.timeline.moment().at + simulated);
        }
    }

    /// Carries out the requests in order, each to its end.
    pub fn handle(&mut self, requests: impl IntoIterator<Item: Into<Request>>) -> ControlFlow<()> {
        self.submit(requests.into_iter().map(Into::into));
        self.work_while(|| true)
    }

    /// Adds requests to those that [`Self::work_while`] carries out. A pause or another jump
    /// abandons a long jump, and any request abandons *What if*. Of several jumps in a row only the
    /// last one is done, because dragging the slider sends many.
    pub fn submit(&mut self, requests: impl Iterator<Item = Request>) {
        let is_jump = |request: &Request| {
            matches!(request, Request::Command(Command::RunControl(RunControl::Jump(_))))
        };
        for request in requests {
            let stops_jump = is_jump(&request)
                || matches!(
                    request,
                    Request::Command(Command::Quit | Command::RunControl(RunControl::Pause))
                );
            // Requests that wait depend on the time at which the jump ends.
            if stops_jump && self.requests.is_empty()
                || matches!(self.long_request, Some(LongRequest::WhatIf(_)))
            {
                self.long_request = None;
            }
            if is_jump(&request) && self.requests.back().is_some_and(is_jump) {
                self.requests.pop_back();
            }
            self.requests.push_back(request);
        }
    }

    /// Whether a request is not carried out yet.
    pub fn is_busy(&self) -> bool {
        self.long_request.is_some() || !self.requests.is_empty()
    }

    /// Works on the requests until all are done, or until `has_time` says no after a slice. Breaks
    /// at [`Command::Quit`].
    pub fn work_while(&mut self, has_time: impl Fn() -> bool) -> ControlFlow<()> {
        loop {
            if let Some(task) = self.long_request.take() {
                self.long_request = self.work_on(task);
                if self.long_request.is_some() && !has_time() {
                    return ControlFlow::Continue(());
                }
                continue;
            }
            let result = match self.requests.pop_front() {
                None => return ControlFlow::Continue(()),
                Some(Request::Command(Command::Quit)) => return ControlFlow::Break(()),
                Some(Request::Command(command)) => self.carry_out(command),
                Some(Request::Live(_)) => Err(LiveRequest::NEEDS_REAL_TIME.to_owned()),
            };
            self.error = result.err();
        }
    }

    /// Does one slice of a task, and returns the rest.
    fn work_on(&mut self, task: LongRequest) -> Option<LongRequest> {
        match task {
            LongRequest::CatchUp(until) => {
                let is_behind = (0..TURNS_PER_SLICE).all(|_| self.timeline.advance(Some(until)));
                if is_behind { Some(task) } else { None }
            }
            LongRequest::WhatIf(mut what_if) => {
                if what_if.try_next(&self.timeline) {
                    return Some(LongRequest::WhatIf(what_if));
                }
                self.what_if = Some(what_if.outcomes.into());
                None
            }
        }
    }

    fn begin_jump(&mut self, to: Duration) {
        self.timeline.rewind_before(to);
        self.long_request = Some(LongRequest::CatchUp(to));
    }

    fn carry_out(&mut self, command: Command) -> Result<(), String> {
        match command {
            Command::RunControl(control) => self.run_control(control),
            Command::ChangeSystem(system, files) => self.change_system(system, &files)?,
            Command::FreshStart => self.fresh_start()?,
            Command::RestoreState { aside } => self.restore(&aside)?,
            command => self.take_step(to_step_action(&command, self.timeline.system())?)?,
        }
        Ok(())
    }

    fn take_step(&mut self, action: StepAction) -> Result<(), String> {
        self.note = None;
        // A later edit moves to this time, at which it may not be a step.
        if let Some((system, files)) = self.timeline.run.later_edit()
            && !self.timeline.takes_as_step(&system)
        {
            let now = self.timeline.moment().at;
            self.change_system(system, &files)?;
            self.timeline.play_until(now);
        }
        self.timeline.take_step(action)?;
        self.shared = None;
        self.what_if = None;
        Ok(())
    }

    /// Runs another system. Unless that is [a step](super::edits), what the user did so far is done
    /// in it, too, and it goes on at the same time. A lesson begins again, with those steps of the
    /// system that have a time.
    fn change_system(&mut self, system: Arc<System>, files: &Arc<Folder>) -> Result<(), String> {
        let is_lesson = files.files.contains_key(LESSON_FILE);
        // The system of a lesson's run has its placeholders already.
        let (system, files) = if is_lesson {
            (system, Arc::clone(files))
        } else {
            let edited = self.timeline.spec.edit_without_secrets(system, files);
            let (system, files) = edited.map_err(|why| why.to_string())?;
            (system, Arc::new(files))
        };
        if !is_lesson && self.timeline.takes_as_step(&system) {
            self.timeline.edit(system, files);
            self.note = None;
            self.shared = None;
            self.what_if = None;
            return Ok(());
        }
        let old = self.timeline.spec();
        let checked = files.open(HOST).map_err(|why| why.to_string())?;
        let is_possible = |step: &&ManualStep| {
            let text = step.step().to_toml();
            !is_lesson
                && step.edited_files().is_none()
                && text.is_ok_and(|text| checked.step(&text).is_ok())
        };
        let manual_steps = old.manual_steps.iter().filter(is_possible);
        // The turns of the new run have other numbers.
        let manual_steps = manual_steps.map(|step| ManualStep { after_turn: 0, ..step.clone() });
        let mut spec = RunSpec {
            manual_steps: manual_steps.collect(),
            steps: if is_lesson {
                Some(system.steps.iter().filter(|step| step.at.is_some()).cloned().collect())
            } else {
                old.steps.clone()
            },
            ..RunSpec::new(Folder::clone(&files), old.seed)
        };
        if !is_lesson {
            spec.keep_placeholders_of(old, &files);
        }
        let now = self.timeline.moment().at;
        let has_past = !now.is_zero() || !spec.manual_steps.is_empty();
        self.replace(Timeline::new(system, spec)?);
        if !is_lesson && has_past {
            self.begin_jump(now);
            self.note = Some(PLAYED_AGAIN.into());
        }
        self.playing |= is_lesson;
        Ok(())
    }

    /// Begins the run again, without what the user has done, and archives the old one.
    fn fresh_start(&mut self) -> Result<(), String> {
        let old = self.timeline.spec();
        let spec = RunSpec {
            scenario: old.last_scenario().map_err(|why| why.to_string())?,
            manual_steps: Vec::new(),
            moment: Moment::default(),
            checksum: None,
            ..old.clone()
        };
        let system = Arc::new(self.timeline.last_system().without_console());
        let old = self.replace(Timeline::new(system, spec)?);
        self.fresh_starts += 1;
        self.archived.insert(0, (format!("run {}", self.fresh_starts).into(), old));
        self.archived.truncate(MAX_ARCHIVED);
        self.playing = true;
        Ok(())
    }

    /// Goes on with the archived run of this name.
    fn restore(&mut self, name: &Path) -> Result<(), String> {
        let index = self.archived.iter().position(|(archived, _)| archived == name);
        let (_, old) = self.archived.remove(
            index.ok_or("a simulated run keeps only the runs before its last few fresh starts")?,
        );
        self.replace(old);
        Ok(())
    }

    /// Goes on with another timeline, and returns the old one.
    fn replace(&mut self, timeline: Timeline) -> Timeline {
        self.shared = None;
        self.what_if = None;
        self.note = None;
        self.marks = Marks::default();
        std::mem::replace(&mut self.timeline, timeline)
    }

    fn run_control(&mut self, control: RunControl) {
        if control != RunControl::WhatIf {
            self.what_if = None;
        }
        if let RunControl::Back
        | RunControl::Forward
        | RunControl::PreviousEntry
        | RunControl::NextEntry = control
        {
            self.playing = false;
        }
        match control {
            RunControl::Play => self.play(),
            RunControl::Pause => self.playing = false,
            RunControl::Speed(speed) => self.speed = speed,
            RunControl::Back => self.timeline.previous_entry(),
            RunControl::Forward => self.timeline.next_entry(),
            RunControl::PreviousEntry => self.timeline.previous_notable(),
            RunControl::NextEntry => {
                self.timeline.next_notable();
            }
            RunControl::Jump(at) => self.begin_jump(at),
            RunControl::WhatIf => {
                self.playing = false;
                self.long_request = Some(LongRequest::WhatIf(WhatIf::new(&self.timeline)));
            }
            RunControl::Share => self.shared = Some(Arc::new(self.shared(None))),
            RunControl::Save(path) => {
                let saved = save(self.timeline.spec(), &path);
                self.shared = Some(Arc::new(self.shared(Some(saved))));
            }
        }
    }

    /// What a user gets for sharing the run: its link, and a file name that is still free.
    fn shared(&self, saved: Option<Result<PathBuf, String>>) -> Shared {
        let spec = self.timeline.spec();
        let name = format!("{}-{}", spec.scenario.name(), spec.seed);
        let numbered = (2..).map(|number| format!("{name}-{number}.toml"));
        let names = std::iter::once(format!("{name}.toml")).chain(numbered);
        let unused = names.into_iter().find(|name| !Path::new(name).exists());
        Shared { link: self.link(), proposed: unused.unwrap_or_default(), saved }
    }

    /// The present state of the system, with that of the playback controls.
    pub fn snapshot(&mut self) -> Snapshot {
        let snapshot = self.timeline.snapshot();
        let Moment { position, at } = self.timeline.moment();
        let known = self.timeline.known();
        self.marks.update(&self.timeline, &snapshot.verdict);
        let run_status = RunStatus {
            seed: self.timeline.spec().seed,
            at,
            position,
            known_until: known.at,
            known_position: known.position,
            playing: self.playing,
            speed: self.speed,
            script: self.timeline.script(),
            shared: self.shared.clone(),
            marks: Arc::clone(&self.marks.all),
            what_if: self.what_if.clone(),
            note: self.note.clone(),
        };
        let error = self.error.clone().or(snapshot.last_error);
        let commands_done = self.timeline.commands_done();
        let archived_states = self.archived.iter().map(|(name, _)| name.clone()).collect();
        Snapshot {
            last_error: error,
            run_status: Some(run_status),
            commands_done,
            archived_states,
            ..snapshot
        }
    }
}

/// Writes a new file. An existing file is never overwritten.
fn save(spec: &RunSpec, path: &Path) -> Result<PathBuf, String> {
    // A file is played from the start.
    let spec = RunSpec { moment: Moment::default(), checksum: None, ..spec.clone() };
    let text = spec.text().map_err(|why| why.to_string())?;
    let written = File::create_new(path).and_then(|mut file| file.write_all(text.as_bytes()));
    match written {
        Ok(()) => Ok(std::path::absolute(path).unwrap_or_else(|_| path.to_owned())),
        Err(why) if why.kind() == io::ErrorKind::AlreadyExists => {
            Err(format!("{} already exists: choose another name", path.display()))
        }
        Err(why) => Err(format!("cannot write {}: {why}", path.display())),
    }
}

#[cfg(test)]
pub(super) mod tests {
    use twinboard_configuration::conf::node_switch::NodeSwitch;
    use twinboard_configuration::files::edit::Template;
    use twinboard_configuration::system::NodeName;
    use twinboard_messaging::program::SensorName;

    use super::*;
    use crate::world::condition::holds;

    fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    pub(crate) fn timeline() -> Timeline {
        let spec = RunSpec::new(Folder::builtin("dual-board").expect("a built-in scenario"), 7);
        let spec = spec.with_steps(Vec::new());
        let system = spec.to_system().expect("a valid scenario");
        Timeline::new(Arc::new(system), spec).expect("a valid system")
    }

    fn toggle(sensor: u8) -> Command {
        let program = NodeName::new("card1_monitor");
        Command::Toggle { program, sensor: SensorName::from(sensor) }
    }

    fn run_status(controller: &mut Controller) -> RunStatus {
        controller.snapshot().run_status.expect("a simulated run")
    }

    fn run_controls(
        controller: &mut Controller,
        controls: impl IntoIterator<Item = RunControl>,
    ) -> RunStatus {
        assert_eq!(
            controller.handle(controls.into_iter().map(Command::RunControl)),
            ControlFlow::Continue(())
        );
        run_status(controller)
    }

    #[test]
    fn simulated_time_is_real_time_times_the_speed() {
        let check = |speed, passed, expected| {
            let mut controller = Controller::new(timeline());
            run_controls(&mut controller, [RunControl::Speed(speed)]);
            controller.advance(ms(passed));
            assert_eq!(run_status(&mut controller).at, ms(expected), "{speed:?}");
        };
        check(Speed::Tenth, 20, 2);
        check(Speed::Real, 20, 20);
        check(Speed::Ten, 20, 200);
        check(Speed::Hundred, 20, 2_000);
        // After a long pause, simulated time does not catch up.
        check(Speed::Real, 60_000, 100);
        check(Speed::Hundred, 60_000, 10_000);
    }

    #[test]
    fn play_pause_and_back() {
        let mut controller = Controller::new(timeline());
        controller.advance(ms(50));
        assert_eq!(run_status(&mut controller).at, ms(50));
        let paused =
            run_controls(&mut controller, [RunControl::Speed(Speed::Hundred), RunControl::Pause]);
        assert!(!paused.playing && paused.speed == Speed::Hundred);
        controller.advance(ms(50));
        assert_eq!(run_status(&mut controller), paused, "the run is paused");
        run_controls(&mut controller, [RunControl::Play]);
        controller.advance(ms(50));
        let later = run_status(&mut controller);
        assert_eq!((later.at, later.known_until, later.is_behind()), (ms(5_050), ms(5_050), false));
        let back = run_controls(&mut controller, [RunControl::Back]);
        assert_eq!((back.position, back.playing), (later.position - 1, false));
        assert_eq!((back.known_until, back.known_position), (ms(5_050), later.position));
        assert!(back.is_behind());
        assert_eq!(run_controls(&mut controller, [RunControl::Forward]).position, later.position);
        let jumped =
            run_controls(&mut controller, [ms(1), ms(5_000), ms(2_000)].map(RunControl::Jump));
        assert_eq!((jumped.at, jumped.known_until), (ms(2_000), ms(5_050)));
    }

    #[test]
    fn a_long_jump_is_done_in_slices_and_a_pause_abandons_it() {
        let request = |control| [Request::from(Command::RunControl(control))].into_iter();
        let hour = Duration::from_hours(1);
        let mut controller = Controller::new(timeline());
        controller.submit(request(RunControl::Jump(hour)));
        assert!(controller.work_while(|| false).is_continue());
        let reached = run_status(&mut controller).at;
        assert!(controller.is_busy() && reached > Duration::ZERO && reached < hour);
        controller.submit(request(RunControl::Pause));
        assert!(controller.work_while(|| true).is_continue());
        assert_eq!(run_status(&mut controller).at, reached);

        controller.submit(request(RunControl::WhatIf));
        assert!(controller.work_while(|| false).is_continue());
        assert!(controller.is_busy());
        assert!(controller.handle(request(RunControl::Pause)).is_continue());
        assert_eq!(run_status(&mut controller).what_if, None);
    }

    #[test]
    fn notable_entries_are_found_in_both_directions() {
        let mut controller = Controller::new(timeline());
        controller.timeline.jump_to_time(ms(3_000));
        let last = |controller: &Controller| {
            let notable =
                controller.timeline.entries().iter().rev().find(|entry| entry.is_notable());
            notable.map(|entry| entry.entry.number)
        };
        let mut numbers = Vec::new();
        while controller.timeline.position() > 0 {
            run_controls(&mut controller, [RunControl::PreviousEntry]);
            numbers.push(last(&controller));
            assert!(numbers.len() < 1_000, "the search does not reach the start");
        }
        assert!(numbers.len() > 10 && numbers.is_sorted_by(|one, next| one > next), "{numbers:?}");
        for expected in numbers.iter().rev().skip(1) {
            run_controls(&mut controller, [RunControl::NextEntry]);
            assert_eq!(last(&controller), *expected);
        }
    }

    #[test]
    fn a_command_removes_the_future_and_errors_are_shown() {
        let mut controller = Controller::new(timeline());
        run_controls(
            &mut controller,
            [RunControl::Jump(ms(5_000)), RunControl::Pause, RunControl::Jump(ms(3_000))],
        );
        assert!(controller.handle([toggle(1)]).is_continue());
        let now = run_status(&mut controller);
        assert_eq!((now.at, now.known_until, now.is_behind()), (ms(3_000), ms(3_000), false));
        assert!(controller.handle([Command::Judge]).is_continue());
        assert!(
            controller
                .snapshot()
                .last_error
                .is_some_and(|error| error.contains("no step of a script"))
        );
        run_controls(&mut controller, [RunControl::Play]);
        assert_eq!(controller.snapshot().last_error, None);
        assert!(controller.handle([Command::Quit]).is_break());
    }

    #[test]
    fn a_changed_system_goes_on_with_what_the_user_did() {
        let mut controller = Controller::new(timeline());
        controller.timeline.jump_to_time(ms(3_000));
        assert!(controller.handle([toggle(1)]).is_continue());
        controller.timeline.jump_to_time(ms(5_000));
        let mut files = Folder::builtin("dual-board").expect("a built-in scenario");
        files.add_board(Template::Sensors, "Garden").expect("a new board");
        let system = System::new("dual-board", files.open(HOST).expect("no mistake"));
        let change = Command::ChangeSystem(Arc::new(system.expect("it fits")), Arc::new(files));
        assert!(controller.handle([change]).is_continue());
        let snapshot = controller.snapshot();
        assert_eq!((snapshot.last_error.clone(), snapshot.now), (None, ms(5_000)));
        assert_eq!(snapshot.hosts.len(), 3);
        let (_, program) = snapshot.program(&NodeName::new("card1_monitor")).expect("it is there");
        assert_eq!(program.state.own_sensors[0].state, Some(false), "it was clicked");
        // It can be shared, and runs in the same way elsewhere.
        let spec = RunSpec::read(&controller.string(None).expect("a string")).expect("a run");
        let mut opened = Controller::new(
            Timeline::new(Arc::new(spec.to_system().expect("a system")), spec).expect("a run"),
        );
        let states = |snapshot: &Snapshot| {
            snapshot.programs().map(|(_, program)| program.state.clone()).collect::<Vec<_>>()
        };
        assert_eq!(states(&opened.snapshot()), states(&snapshot));
    }

    /// Switches card 1's *Retain* off and adds sensor 7 at 3 s, clicks it, and switches a disk off.
    fn edited_run() -> (Controller, Folder) {
        let mut controller = Controller::new(timeline());
        let mut files = Folder::builtin("dual-board").expect("a built-in scenario");
        files.add_preset_sensor("card1_monitor", |_| false).expect("added");
        for (at, node, switch) in [
            (3_000, "card1_monitor", NodeSwitch::Retain(false)),
            (5_000, "board2", NodeSwitch::Disk(false)),
        ] {
            controller.timeline.jump_to_time(ms(at));
            files.set_switch(node, switch).expect("switched");
            let system = RunSpec::new(files.clone(), 0).to_system().expect("a system");
            let change = Command::ChangeSystem(Arc::new(system), Arc::new(files.clone()));
            assert!(controller.handle([change, toggle(7)]).is_continue());
        }
        controller.timeline.jump_to_time(ms(9_000));
        (controller, files)
    }

    #[test]
    fn a_link_repeats_the_switches_at_their_times() {
        let (controller, files) = edited_run();
        let spec = RunSpec::read(&controller.string(None).expect("a string")).expect("a run");
        assert_eq!(spec.last_folder().expect("files").files, files.files);
        let system = Arc::new(spec.to_system().expect("a system"));
        let opened = Controller::new(Timeline::new(system, spec).expect("a run"));
        assert!(opened.timeline.entries() == controller.timeline.entries());

        let text = controller.timeline.spec().text().expect("a text");
        for (right, wrong) in
            [("at = 3.0\n", "at = -3\n"), ("at = 3.0\n", ""), ("retain = false", "retain = 7")]
        {
            RunSpec::read(&text.replacen(right, wrong, 1)).expect_err(wrong);
        }
    }

    #[test]
    fn a_script_that_plays_follows_a_rename_after_a_switch() {
        for renamed_at in [300, 100_000] {
            let mut files = Folder::builtin("dual-board").expect("a built-in scenario");
            let spec = |files: &Folder| RunSpec::new(files.clone(), 7);
            let system = |files: &Folder| Arc::new(spec(files).to_system().expect("a system"));
            let edit = |files: &Folder| Command::ChangeSystem(system(files), files.clone().into());
            let timeline = Timeline::new(system(&files), spec(&files)).expect("a run");
            let mut controller = Controller::new(timeline);
            let mut execute_at = |at, command| {
                controller.timeline.jump_to_time(ms(at));
                assert!(controller.handle([command]).is_continue());
                assert_eq!(controller.error, None);
                controller.note.is_some()
            };
            files.set_switch("global_display", NodeSwitch::PersistentSession(false)).expect("set");
            assert!(!execute_at(0, edit(&files)));
            files.rename_preset_sensor("card1_monitor", 1, "door").expect("renamed");
            let is_played_again = execute_at(renamed_at, edit(&files));
            assert_eq!(is_played_again, renamed_at == 300, "only a playing script needs a new run");
            execute_at(
                300,
                Command::Toggle { program: NodeName::new("card2_monitor"), sensor: 6.into() },
            );
            assert!(controller.timeline.script().is_some());
            controller.timeline.jump_to_time(ms(100_000));
            let end = controller.snapshot();
            for expected in &end.system.expectations {
                assert!(holds(&expected.condition, &end), "{renamed_at}: {expected:?}");
            }
        }
    }

    #[test]
    fn the_edits_stay_after_a_step_in_the_past_and_after_a_fresh_start() {
        let sensors = |controller: &Controller| {
            let (.., card1) = controller.timeline.system().programs().next().expect("card 1");
            card1.setup.sensors.len()
        };
        for command in [toggle(1), Command::FreshStart] {
            let (mut controller, files) = edited_run();
            controller.timeline.jump_to_time(ms(2_000));
            assert_eq!(sensors(&controller), 3);
            assert!(controller.handle([command]).is_continue());
            assert_eq!(sensors(&controller), 4);
            assert_eq!(controller.timeline.spec().last_folder().expect("files").files, files.files);
        }
    }

    #[test]
    fn a_saved_run_is_the_same_and_is_not_overwritten() {
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path().join("run.toml");
        let mut controller = Controller::new(timeline());
        controller.page = "http://localhost:8000/".to_owned();
        controller.timeline.jump_to_time(ms(3_000));
        assert!(controller.handle([toggle(1)]).is_continue());
        let shared = run_controls(&mut controller, [RunControl::Save(path.clone())])
            .shared
            .expect("a written run");
        assert_eq!(shared.saved, Some(Ok(path.clone())));
        assert!(shared.proposed.starts_with("dual-board-7"), "{}", shared.proposed);
        let text = std::fs::read_to_string(&path).expect("the new file");
        assert_eq!(RunSpec::read(&text).expect("a run"), *controller.timeline.spec());
        let link = RunSpec::read(shared.link.as_deref().expect("a link")).expect("a run");
        let mut opened = Controller::new(
            Timeline::new(Arc::new(link.to_system().expect("a valid scenario")), link)
                .expect("a run"),
        );
        let original = controller.snapshot();
        let replayed = opened.snapshot();
        assert_eq!(
            (replayed.now, replayed.verdict.counts, opened.is_playing()),
            (original.now, original.verdict.counts, false)
        );
        assert_eq!(opened.timeline.entries(), controller.timeline.entries());
        let again =
            run_controls(&mut controller, [RunControl::Save(path)]).shared.expect("a written run");
        let why = again.saved.clone().expect("an answer").expect_err("the file exists");
        assert!(why.contains("already exists"), "{why}");
        assert!(controller.handle([toggle(2)]).is_continue());
        assert_eq!(run_status(&mut controller).shared, None, "the command has changed the run");
    }
}
