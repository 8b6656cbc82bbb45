//! The web version of the application. Each frame first advances a simulated run of the system, and
//! then shows it. So the page needs no other thread, no sockets and no files. The run and the
//! drafts are kept in the browser's storage, and survive a reload.
//!
//! ```text
//! App --- Command ---> Controller --- Snapshot ---> App
//! ```

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use crossbeam_channel::{Receiver, Sender, bounded};
use eframe::{Frame, Storage};
use egui::{Context, DroppedFileHandle, Ui, Visuals};
use twinboard_configuration::conf::builtin;
use twinboard_configuration::conf::scenario::lesson::LESSON_FILE;
use twinboard_configuration::files::discover::Choices;
use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::system::Command;
use twinboard_configuration::system::run_control::RunControl;
use twinboard_execution::run::lesson;
use twinboard_execution::run::spec::{HOST, RunSpec, RunSpecError};
use twinboard_execution::run::timeline::{Controller, Timeline};
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::request::{MAX_WAITING_REQUESTS, Request};
use twinboard_execution::world::snapshot_sender::SnapshotSender;

use super::App;
use crate::gui::dialogs::chooser::{Choice, Mode, Scenarios};
use crate::gui::dialogs::drafts::Drafts;
use crate::gui::dialogs::unclear_files::Question;
use crate::gui::editor::{self, Disk, Source};
use crate::gui::style::theme;
use crate::gui::texts::event_text::Level;
use crate::gui::widgets::dialog;
use crate::gui::widgets::job::FRAME_TIME;

/// The time between two saves of the run that is shown.
const SAVE_INTERVAL: Duration = Duration::from_secs(2);
/// The storage keys for the run that is shown, the unsaved systems, whether its time passes, the zoom, and the lessons
/// that were finished.
const RUN: &str = "run";
const DRAFTS: &str = "drafts";
const PLAYS: &str = "plays";
const ZOOM: &str = "zoom";
const LESSONS_DONE: &str = "lessons";
/// The error of everything that needs a disk. No button leads to it.
const NO_FILES: &str = "the web version cannot read files from the disk";

/// The names and texts of files. The names are paths in a folder.
pub type Files = BTreeMap<String, String>;

/// What a page needs from its browser.
#[derive(Clone, Copy)]
pub struct Browser {
    /// Shows the title of the page.
    pub set_title: fn(&str),
    /// Lets a screen reader say something.
    pub announce: fn(&str),
    /// The language of the user: `de-AT`.
    pub language: fn() -> String,
    /// The names of the lessons that are not built in.
    pub added_lessons: fn() -> Vec<String>,
    /// Opens one of the added lessons.
    pub open_lesson: fn(&str),
    /// Changes the part of the page's address after the `#`, and opens nothing.
    pub set_address: fn(&str),
    /// Lets the user choose a folder. Its files arrive as if they were dropped on the page.
    pub choose_folder: fn(),
    /// Lets the user download the files of a folder.
    pub save: fn(&Folder, &Path) -> Result<(), String>,
    /// Reads dropped files, and repaints then.
    pub read: fn(Vec<DroppedFileHandle>, Sender<Files>, Context),
}

/// A lab that plays its run itself.
pub struct Page {
    browser: Browser,
    title: String,
    /// The channel through which the browser hands over dropped files, once it has read them.
    files_sender: Sender<Files>,
    files_receiver: Receiver<Files>,
    /// The files that open when the user has said where their bridges lead.
    question: Option<(Files, Question)>,
    app: App,
    drafts: Drafts,
    /// Runs the simulation: it takes the requests of `app`, and makes its snapshots.
    controller: Controller,
    requests: Receiver<Request>,
    /// The newest request, until the controller has carried it out.
    last_request: Option<Request>,
    snapshots: SnapshotSender,
    /// Gets what the user wants to open next.
    next: Arc<OnceLock<Choice>>,
    /// When the last frame was, in seconds.
    last_frame: Option<f64>,
    /// How many edits there were, and the zoom, when the page was last saved.
    saved: (u64, f32),
}

impl Page {
    /// Opens the run that the page's address has after a `#`. Without a valid one it opens the run that was
    /// shown before the page was closed, or the first scenario.
    ///
    /// # Errors
    /// When the first scenario cannot be simulated.
    pub fn new(
        ctx: &Context,
        storage: Option<&dyn Storage>,
        address: &str,
        browser: Browser,
    ) -> Result<Self, String> {
        theme::install(ctx);
        if let Some(zoom) = storage.and_then(|storage| eframe::get_value(storage, ZOOM)) {
            ctx.set_zoom_factor(zoom);
        }
        let (address, link) = address.split_once('#').unwrap_or((address, ""));
        let stored_string = |key| storage.and_then(|storage| storage.get_string(key));
        let stored = stored_string(RUN).and_then(|run| RunSpec::read(&run).ok());
        let drafts: Drafts =
            storage.and_then(|storage| eframe::get_value(storage, DRAFTS)).unwrap_or_default();
        // For any run but the stored one, none of the drafts is the one that is shown.
        let mut closed_drafts = drafts.clone();
        closed_drafts.open("");
        let lessons_done: Vec<String> = storage
            .and_then(|storage| eframe::get_value(storage, LESSONS_DONE))
            .unwrap_or_default();
        let open = |spec, drafts: &Drafts| {
            Self::open(ctx, storage, spec, drafts.clone(), lessons_done.clone(), browser, address)
        };
        let mut error = None;
        if !link.is_empty() {
            match read_link(link).and_then(|spec| open(spec, &closed_drafts)) {
                Ok(page) => return Ok(page),
                Err(why) => error = Some(format!("this link cannot be opened: {why}")),
            }
        }
        let mut page = match stored {
            Some(spec) => open(spec, &drafts)?,
            None => open(builtin_run(builtin::DUAL_BOARD, Mode::Simulated)?, &closed_drafts)?,
        };
        if stored_string(PLAYS).is_some() {
            page.controller.play();
        }
        if let Some(error) = error {
            page.app.show_error(error);
        }
        Ok(page)
    }

    /// Opens a page that plays `spec`. `address` is that of the page, without the part after the `#`.
    fn open(
        ctx: &Context,
        storage: Option<&dyn Storage>,
        spec: RunSpec,
        drafts: Drafts,
        lessons_done: Vec<String>,
        browser: Browser,
        address: &str,
    ) -> Result<Self, String> {
        let folder = spec.last_folder().map_err(|why| why.to_string())?;
        let project = folder.project.clone();
        // The editor gets the draft, which may have edits that the run does not have yet.
        let (mut folder, running) = match drafts.shown() {
            Some(draft) => (draft, Some(folder)),
            None => (folder, None),
        };
        folder.project = project;
        let folder = folder.in_language(&(browser.language)());
        let has_lesson = folder.files.contains_key(LESSON_FILE);
        let lesson = if has_lesson { Some(lesson::read(&folder)?) } else { None };
        let system = Arc::new(spec.to_system().map_err(|why| why.to_string())?);
        let mut controller = Controller::new(Timeline::new(system, spec)?);
        address.clone_into(&mut controller.page);
        let (sender, requests) = bounded(MAX_WAITING_REQUESTS);
        let (snapshots, receiver) = SnapshotSender::new(Box::new(|| {}));
        let mut app = App::new(ctx, receiver, sender, true, storage);
        app.edit_rules(Source {
            disk: Disk { save_as: browser.save, ..Disk::default() },
            page: address.to_owned(),
            ..Source::new(folder, HOST)
        });
        if lesson.is_none() {
            app.lab.editor.set_original(drafts.original());
        }
        if let Some(running) = running {
            app.lab.editor.set_running(&running);
        }
        if let Some(lesson) = lesson {
            app.teach(lesson);
        }
        let next = Arc::default();
        let scenarios = Scenarios {
            recent: drafts.labels(),
            read: |_| Err(NO_FILES.to_owned()),
            lessons_done,
            finish_lesson: |_| {},
            forget_lessons: || {},
            choose_folder: Some(browser.choose_folder),
            added_lessons: (browser.added_lessons)(),
            open_lesson: browser.open_lesson,
        };
        app.offer(scenarios, Arc::clone(&next));
        let (files_sender, files_receiver) = bounded(1);
        let mut page = Self {
            browser,
            title: String::new(),
            files_sender,
            files_receiver,
            question: None,
            drafts,
            app,
            controller,
            requests,
            last_request: None,
            snapshots,
            next,
            last_frame: None,
            saved: (0, ctx.zoom_factor()),
        };
        page.keep_draft();
        Ok(page)
    }

    /// All that happens before a frame is drawn.
    fn tick(&mut self, ctx: &Context, storage: Option<&dyn Storage>) {
        let dropped = ctx.input(|input| input.raw.dropped_files.clone());
        if !dropped.is_empty() {
            (self.browser.read)(dropped, self.files_sender.clone(), ctx.clone());
        }
        self.open_next(ctx, storage);
        self.play(ctx);
        self.app.tick(ctx);
    }

    fn show(&mut self, ui: &mut Ui) {
        let counts =
            |app: &App| (app.lab.editor.edits(), app.lab.editor.files().map(|files| files.resets));
        let (edits_before, resets_before) = counts(&self.app);
        self.app.show(ui);
        let (edits, resets) = counts(&self.app);
        if resets != resets_before
            && let Some((original, _)) = self.app.lab.editor.folder()
        {
            let label = self.drafts.put_away(original);
            self.app.lab.chooser.remember(label);
        } else if edits != edits_before {
            self.keep_draft();
        }
        self.show_title();
        if let Some((_, question)) = &mut self.question {
            let shown = dialog::show(ui, question.title(), dialog::SMALL, |ui| question.show(ui));
            if shown.is_closed {
                self.question = None;
            }
        }
        let is_answered = self.question.as_ref().is_some_and(|(_, question)| question.is_answered);
        if is_answered || !self.requests.is_empty() {
            ui.ctx().request_repaint();
        }
    }

    /// Plays the run for the time since the last frame, and carries out the commands of that frame.
    fn play(&mut self, ctx: &Context) {
        let now = ctx.input(|input| input.time);
        let last = self.last_frame.replace(now);
        let passed = now - last.unwrap_or(now);
        self.controller.advance(Duration::from_secs_f64(passed.max(0.0)));
        let requests: Vec<_> = self.requests.try_iter().collect();
        if let Some(request) = requests.last() {
            self.last_request = Some(request.clone());
        }
        self.controller.submit(requests.into_iter());
        let began = web_time::Instant::now();
        // Tests count frames, so their work must not depend on the clock.
        let has_time = || cfg!(test) || began.elapsed() < FRAME_TIME;
        // Nothing runs on after `Quit`: another run takes the place of this one.
        let _ = self.controller.work_while(has_time);
        let is_busy = self.controller.is_busy();
        if last.is_none() || self.last_request.is_some() || self.controller.is_playing() {
            let snapshot = self.controller.snapshot();
            if !is_busy && let Some(request) = self.last_request.take() {
                self.show_link(&snapshot, &request);
            }
            self.snapshots.put(snapshot);
        }
        if is_busy || self.controller.is_playing() {
            ctx.request_repaint();
        }
    }

    /// Shows the verdict in the title of the page.
    fn show_title(&mut self) {
        let Some(snapshot) = &self.app.latest else { return };
        let verdict = &self.app.lab.verdict;
        let title = format!("{}: {}", snapshot.system.title, verdict.text);
        if self.title != title {
            (self.browser.set_title)(&title);
            // A good verdict counts the messages, so a screen reader would never stop announcing it.
            if verdict.level == Level::Bad {
                (self.browser.announce)(&verdict.text);
            }
            self.title = title;
        }
    }

    /// Puts the link to the run into the page's address after a request to share it. Any other
    /// request makes that link outdated, and so removes it; the browser's storage has the run then.
    fn show_link(&self, snapshot: &Snapshot, request: &Request) {
        let is_share = *request == Command::RunControl(RunControl::Share).into();
        let run = if is_share { snapshot.run_status.as_ref() } else { None };
        let link = run.and_then(|run| run.shared.as_ref()?.link.as_ref().ok()?.split_once('#'));
        (self.browser.set_address)(link.map_or("", |(_, link)| link));
    }

    /// Takes the files that were dropped on the page, with the user's answers to the questions about them.
    fn take_dropped(&mut self) -> Option<(Files, Choices)> {
        if let Some((files, question)) = self.question.take_if(|(_, question)| question.is_answered)
        {
            return Some((files, question.answers));
        }
        let files = self.files_receiver.try_recv().ok()?;
        Some((files, Choices::default()))
    }

    /// The run that the user has chosen or dropped on the page, and the drafts for it. `None` if there is none, or if the
    /// user must first answer a question about the files.
    fn take_next_run(&mut self) -> Option<Result<(RunSpec, Drafts), String>> {
        let dropped = self.take_dropped();
        let choice = self.next.get().cloned();
        if dropped.is_none() && choice.is_none() {
            return None;
        }
        self.keep_draft();
        let mut drafts = self.drafts.clone();
        drafts.open(choice.as_ref().map_or("", |choice| &choice.scenario));
        // Dropped files come first, then a chosen draft, and last a built-in system or lesson.
        let spec = match (dropped, drafts.shown()) {
            (Some((files, choices)), _) => {
                let folder = to_folder(&files, &choices);
                self.question = folder
                    .as_ref()
                    .ok()
                    .and_then(|folder| Some((files, Question::about(folder, &choices)?)));
                if self.question.is_some() {
                    return None;
                }
                folder.map(|folder| {
                    drafts.update(&folder, &folder);
                    RunSpec::new(folder, 0)
                })
            }
            (None, Some(draft)) => Ok(RunSpec::new(draft, 0).with_steps(Vec::new())),
            (None, None) => choice.map(|choice| builtin_run(&choice.scenario, choice.mode))?,
        };
        Some(spec.map(|spec| (spec, drafts)))
    }

    /// Brings the drafts up to date with what the user has discarded and edited.
    fn keep_draft(&mut self) {
        let lab = &self.app.lab;
        for label in &lab.chooser.discarded {
            self.drafts.discard(label);
        }
        if !lab.is_teaching()
            && let Some((folder, _)) = lab.editor.folder()
            && let Some(original) = lab.editor.files().and_then(editor::Files::original)
        {
            self.drafts.update(folder, &original);
        }
    }

    /// Replaces this page by a new one if the user has chosen or dropped something to open.
    fn open_next(&mut self, ctx: &Context, storage: Option<&dyn Storage>) {
        let Some(next) = self.take_next_run() else { return };
        let lessons_done = self.app.lessons_done().to_vec();
        let address = self.controller.page.clone();
        let part_of_plan = self.next.get().and_then(|next| next.part_of_plan);
        let open = |(spec, drafts)| {
            Self::open(ctx, storage, spec, drafts, lessons_done, self.browser, &address)
        };
        match next.and_then(open) {
            Ok(page) => {
                *self = page;
                self.app.lab.begin_plan(part_of_plan);
            }
            Err(why) => self.app.show_error(why),
        }
    }
}

/// The run in a link. Only a program writes links, so a visitor cannot use a parser's details.
fn read_link(link: &str) -> Result<RunSpec, String> {
    RunSpec::read(link).map_err(|why| match why {
        RunSpecError::Damaged(_) | RunSpecError::Invalid(_) => {
            "it is damaged or incomplete. Copy all of it again".to_owned()
        }
        other => other.to_string(),
    })
}

/// The run of a built-in scenario or lesson.
fn builtin_run(scenario: &str, mode: Mode) -> Result<RunSpec, String> {
    let unknown = || format!("there is no scenario {scenario}");
    if mode == Mode::Lesson {
        let folder = Folder::builtin_lesson(scenario).ok_or_else(unknown)?;
        return Ok(lesson::run(folder));
    }
    Ok(RunSpec::new(Folder::builtin(scenario).ok_or_else(unknown)?, 0).with_steps(Vec::new()))
}

/// The folder with these files.
fn to_folder(files: &Files, choices: &Choices) -> Result<Folder, String> {
    // All files of a chosen folder have its name in front.
    let first = files.keys().next().and_then(|path| path.split_once('/'));
    let prefix = first.map(|(name, _)| format!("{name}/"));
    let prefix = prefix.filter(|prefix| files.keys().all(|path| path.starts_with(prefix)));
    let prefix = prefix.unwrap_or_default();
    let name = prefix.strip_suffix('/').unwrap_or("files");
    let files = files.iter().map(|(path, text)| (path[prefix.len()..].to_owned(), text.clone()));
    Folder::from_files_choosing(name, &files.collect(), choices).map_err(|why| why.to_string())
}

impl eframe::App for Page {
    fn logic(&mut self, ctx: &Context, frame: &mut Frame) {
        self.tick(ctx, frame.storage());
    }

    fn ui(&mut self, ui: &mut Ui, frame: &mut Frame) {
        self.show(ui);
        // A page can end at any time, and it saves by itself only while it paints frames.
        let current = (self.app.lab.editor.edits(), ui.ctx().zoom_factor());
        // An edit is saved only when the simulation has carried out its command, so that the stored
        // run has it.
        let is_settled = self.requests.is_empty() && !self.controller.is_busy();
        let is_changed = is_settled && std::mem::replace(&mut self.saved, current) != current;
        if let Some(storage) = frame.storage_mut()
            && (self.app.lab.note_answers() || is_changed)
        {
            self.save(storage);
            storage.flush();
        }
    }

    fn clear_color(&self, visuals: &Visuals) -> [f32; 4] {
        App::clear_color(visuals)
    }

    fn save(&mut self, storage: &mut dyn Storage) {
        self.app.save(storage);
        eframe::set_value(storage, ZOOM, &self.saved.1);
        self.keep_draft();
        eframe::set_value(storage, DRAFTS, &self.drafts);
        eframe::set_value(storage, LESSONS_DONE, &self.app.lessons_done());
        // A lesson plays its own runs, from the files as they were opened.
        let lesson = self.app.lab.lesson_files().map(|files| {
            lesson::run(files.clone()).to_compact_string().map_err(|why| why.to_string())
        });
        match lesson.unwrap_or_else(|| self.controller.string(None)) {
            Ok(run) => storage.set_string(RUN, run),
            Err(error) => tracing::debug!(%error, "this run cannot be opened again"),
        }
        if self.controller.is_playing() {
            storage.set_string(PLAYS, "yes".to_owned());
        } else {
            storage.remove_string(PLAYS);
        }
    }

    fn auto_save_interval(&self) -> Duration {
        SAVE_INTERVAL
    }
}

#[cfg(test)]
mod tests {
    use egui::accesskit::Role;
    use egui_kittest::Harness;
    use egui_kittest::kittest::{NodeT as _, Queryable as _};

    use super::*;
    use crate::gui::fixtures::{self, Dropped};

    /// A page in a browser. Each helper runs 20 frames after its action.
    struct TestPage {
        harness: Harness<'static, Page>,
    }

    impl TestPage {
        fn open(address: &str) -> Self {
            Self::with_storage(address, None)
        }

        /// The page after a reload.
        fn reloaded(&mut self) -> Self {
            self.left_for("http://localhost/")
        }

        /// The page at another address, in the same browser.
        fn left_for(&mut self, address: &str) -> Self {
            let mut storage = fixtures::MemoryStorage::default();
            eframe::App::save(self.harness.state_mut(), &mut storage);
            Self::with_storage(address, Some(&storage))
        }

        fn with_storage(address: &str, storage: Option<&dyn Storage>) -> Self {
            let browser = Browser {
                set_title: |_| {},
                announce: |_| {},
                language: String::new,
                set_address: |_| {},
                save: |_, _| Ok(()),
                choose_folder: || {},
                added_lessons: Vec::new,
                open_lesson: |_| {},
                read: |files, sender, _| {
                    let text = |file: &DroppedFileHandle| {
                        let path = file.path().display().to_string();
                        (path, String::from_utf8(file.bytes().expect("a file")).expect("a text"))
                    };
                    sender.send(files.iter().map(text).collect()).expect("the page waits");
                },
            };
            let page = Page::new(&Context::default(), storage, address, browser).expect("a page");
            let harness = fixtures::harness(egui::vec2(1340.0, 1060.0)).build_ui_state(
                |ui: &mut Ui, page: &mut Page| {
                    page.tick(ui.ctx(), None);
                    page.show(ui);
                },
                page,
            );
            let mut page = Self { harness };
            page.harness.run_steps(20);
            page
        }

        /// Drops files, given by name and text, on the page. Returns the snapshot that is shown
        /// then.
        fn drop_files(&mut self, files: &[(&'static str, &'static str)]) -> Snapshot {
            let files = files.iter().map(|(name, text)| Arc::new(Dropped(name, text)) as _);
            self.harness.input_mut().dropped_files = files.collect();
            self.harness.run_steps(20);
            self.harness.state_mut().controller.snapshot()
        }

        fn shows(&self, text: &str) -> bool {
            self.harness.query_all_by_label_contains(text).next().is_some()
        }

        fn click(&mut self, name: &str) {
            self.buttons(name, true);
        }

        fn count_buttons(&mut self, name: &str) -> usize {
            self.buttons(name, false)
        }

        /// The number of buttons whose names begin so. Clicks the first one if `click` is set.
        fn buttons(&mut self, name: &str, click: bool) -> usize {
            let found = self.harness.query_all_by_role(Role::Button).filter(|node| {
                node.accesskit_node().label().is_some_and(|label| label.starts_with(name))
            });
            let found: Vec<_> = found.collect();
            if click {
                found.first().expect("a button").click_accesskit();
            }
            let count = found.len();
            drop(found);
            self.harness.run_steps(20);
            count
        }
    }

    #[test]
    fn the_worker_of_primary_backup_processes_every_number() {
        let spec = builtin_run("primary-backup", Mode::Simulated).expect("built in");
        let system = Arc::new(spec.to_system().expect("a system"));
        let mut world =
            twinboard_execution::world::sim::World::new(system, spec.seed).expect("a world");
        world.run_until(Duration::from_secs(50));
        let processed =
            world.program_states().find_map(|(_, state)| state.shown.number("received"));
        assert_eq!(processed, Some(400));
    }

    #[test]
    fn a_page_plays_its_run_and_a_link_opens_it_at_the_same_moment() {
        let mut page = TestPage::open("http://localhost/");
        page.click("Click sensor 2 of Card 1 monitor, now OK");
        assert!(
            page.count_buttons("Click sensor 2 of Card 1 monitor, now KO") > 0,
            "the click has reached the program"
        );
        page.click("Pause the run");
        let was = page.harness.state_mut().controller.snapshot();
        page.click("Save run");
        let shared =
            page.harness.state_mut().controller.snapshot().run_status.and_then(|run| run.shared);
        let link = shared.expect("a link").link.clone().expect("a link");
        assert!(link.starts_with("http://localhost/#tb1:"), "{link}");
        let mut opened = TestPage::open(&link);
        let is = opened.harness.state_mut().controller.snapshot();
        let programs = |snapshot: &Snapshot| {
            let states = snapshot.programs().map(|(_, program)| program.state.clone());
            states.collect::<Vec<_>>()
        };
        assert_eq!((is.now, programs(&is)), (was.now, programs(&was)));
    }

    #[test]
    fn the_last_step_of_the_plan_opens_from_a_lesson_with_its_hint() {
        let mut page = TestPage::open("http://localhost/");
        for step in [4, 5] {
            page.click("Lessons");
            page.click(&format!("Step {step} of the plan"));
        }
        assert!(page.shows("To see what \"Retain\" saves"));
    }

    #[test]
    fn dropped_conf_files_become_a_system() {
        let mut page = TestPage::open("http://localhost/");
        let bridge = "connection link\naddress hub.example.org\ntopic a out\n";
        let snapshot =
            page.drop_files(&[("site/edge.conf", bridge), ("site/hub.conf", "listener 1883\n")]);
        assert_eq!(snapshot.system.name, "site");
        assert_eq!(snapshot.hosts.len(), 2);
        page.drop_files(&[("notes.txt", "nothing")]);
        assert!(page.shows("no .conf file of a broker"));
        page.drop_files(&[
            ("edge.conf", bridge),
            ("one.conf", "listener 1883"),
            ("two.conf", "listener 1883"),
        ]);
        page.harness.get_by_label("two").click();
        page.harness.run_steps(20);
        page.harness
            .get_all_by_role_and_label(Role::Button, "Open")
            .last()
            .expect("a button")
            .click();
        page.harness.run_steps(20);
        let snapshot = page.harness.state_mut().controller.snapshot();
        // There would be a fourth host for a simulated broker.
        assert_eq!((&*snapshot.system.name, snapshot.hosts.len()), ("files", 3));
    }

    #[test]
    fn a_system_is_built_from_an_empty_map() {
        let mut page = TestPage::open("http://localhost/");
        page.click("Open");
        page.click("New system");
        for name in ["Garden", "House"] {
            page.click("Add board");
            page.harness.get_by_label("Name of the board").type_text(name);
            page.harness.run_steps(2);
            page.harness.key_press(egui::Key::Enter);
            page.harness.run_steps(20);
        }
        page.click("Bridge from House");
        page.click("Bridge to Garden");
        // The other direction, too.
        page.harness.get_by_label("Add the rule garden/sensor1 in").click_accesskit();
        page.harness.run_steps(100);
        page.click("Click sensor1 of Garden sensors");
        page.harness.run_steps(100);
        let way = "House reader received garden/sensor1: false, live";
        assert_eq!(page.count_buttons(way), 1);
        // Undo all four edits, and do them again. A shape is the number of boards and of bridge
        // rules.
        let shape = |page: &mut TestPage| {
            let system = page.harness.state_mut().controller.snapshot().system;
            let bridges = system.brokers().flat_map(|(.., broker)| &broker.settings.bridges);
            (system.hosts.len(), bridges.map(|bridge| bridge.rules.iter().count()).sum::<usize>())
        };
        let expected = [(2, 1), (2, 0), (1, 0), (0, 0)];
        for expected in expected {
            page.harness.key_press_modifiers(egui::Modifiers::COMMAND, egui::Key::Z);
            page.harness.run_steps(20);
            assert_eq!(shape(&mut page), expected);
        }
        for expected in [(1, 0), (2, 0), (2, 1), (2, 2)] {
            page.harness.key_press_modifiers(egui::Modifiers::COMMAND, egui::Key::Y);
            page.harness.run_steps(20);
            assert_eq!(shape(&mut page), expected);
        }
    }

    #[test]
    fn reset_keeps_an_unsaved_system_under_open() {
        let mut page = TestPage::open("http://localhost/");
        for button in ["Open", "New system", "Add board", "Sensor board", "Reset"] {
            page.click(button);
        }
        assert_eq!(page.count_buttons("Click "), 0);
        page.click("Open");
        page.click("Unsaved, from ");
        assert_eq!(page.count_buttons("Click "), 1);
    }

    #[test]
    fn the_same_change_can_be_made_twice() {
        let mut page = TestPage::open("http://localhost/");
        for button in ["Open", "New system", "Add board", "Sensor board"] {
            page.click(button);
        }
        for sensors in [1, 2, 3] {
            assert_eq!(page.count_buttons("Remove sensor "), sensors);
            page.click("Add sensor to ");
        }
    }

    #[test]
    fn a_link_from_another_version_is_opened_with_a_warning() {
        let spec = builtin_run(builtin::DUAL_BOARD, Mode::Simulated).expect("a scenario");
        let spec = RunSpec { checksum: Some(1), ..spec };
        let run = spec.to_compact_string().expect("a string");
        let mut page = TestPage::open(&format!("http://localhost/#{run}"));
        assert_eq!(page.count_buttons("Dismiss Note"), 1);
        let status = page.harness.state_mut().controller.snapshot().run_status.expect("a run");
        let note = status.note.expect("a note");
        assert!(note.starts_with("this replay differs from the original run"), "{note}");
    }

    #[test]
    fn a_damaged_link_is_an_error_beside_the_first_scenario() {
        let whole = builtin_run("counting", Mode::Simulated).expect("built in");
        let whole = whole.to_compact_string().expect("a string");
        for link in ["tb1:damaged", "tb1:", "tb1:%%%", "top", &whole[..whole.len() - 9]] {
            let mut page = TestPage::open(&format!("http://localhost/#{link}"));
            assert!(
                page.shows("this link cannot be opened: it is damaged or incomplete. Copy"),
                "{link}"
            );
            assert!(page.count_buttons("Click sensor 2") > 0);
        }
    }

    #[test]
    fn a_damaged_link_keeps_the_stored_run() {
        let mut page = TestPage::open("http://localhost/");
        page.click("Click sensor 2 of Card 1 monitor");
        let mut page = page.left_for("http://localhost/#tb1:damaged");
        page.harness.run_steps(40);
        assert!(page.shows("this link cannot be opened"));
        assert!(page.shows("Global display shows sensor 2 as KO"));
    }

    #[test]
    fn a_changed_rule_restarts_its_broker_now_and_the_past_stays() {
        let mut page = TestPage::open("http://localhost/");
        page.click("Click sensor 2 of Card 1 monitor");
        page.click("Direction out for sensors/card1 on the map");
        assert!(page.shows("Restarted Board 2's broker"));
        let mut reloaded = page.reloaded();
        reloaded.harness.run_steps(40);
        assert!(reloaded.shows("Click \"Stop\""), "no hint is skipped");
        for page in [&reloaded, &page] {
            assert!(
                page.shows("Board 2's broker retains on sensors/card1: sensor 1 OK, sensor 2 KO")
            );
            assert!(
                page.shows("Global display shows sensor 2 as KO") && !page.shows("not forwarded")
            );
        }
    }

    #[test]
    fn the_mark_edited_follows_the_original_through_reloads_and_a_reset() {
        let is_marked = |page: &TestPage| page.harness.query_by_label("edited").is_some();
        let conf =
            "listener 1883\nconnection link\naddress hub.example.org\ntopic sensors/card1 in\n";
        for files in [&[][..], &[("edge.conf", conf)]] {
            let mut page = TestPage::open("http://localhost/");
            page.drop_files(files);
            page = page.reloaded();
            assert!(!is_marked(&page));
            page.click("Direction out for sensors/card1 on the map");
            assert!(is_marked(&page));
            page = page.reloaded();
            assert!(is_marked(&page), "{files:?}");
            page.click("Reset");
            assert!(!is_marked(&page) && !is_marked(&page.reloaded()), "{files:?}");
        }
    }

    #[test]
    fn a_link_to_an_edited_system_is_marked_but_is_no_draft_until_the_next_edit() {
        let mut folder = Folder::builtin(builtin::DUAL_BOARD).expect("built in");
        let conf = folder.files.get_mut("board2.conf").expect("a config file");
        *conf = conf.replace("card1 in 2", "card1 in 1");
        let run =
            RunSpec::new(folder, 0).with_steps(Vec::new()).to_compact_string().expect("a string");
        let mut page = TestPage::open(&format!("http://localhost/#{run}")).reloaded();
        assert!(page.harness.query_by_label("edited").is_some());
        assert_eq!(page.harness.state().drafts.labels(), [""; 0]);
        page.click("Direction out for sensors/card1 on the map");
        assert_eq!(page.harness.state().drafts.labels().len(), 1);
    }

    #[test]
    fn a_draft_that_was_stored_without_its_original_keeps_its_label() {
        let mut folder = Folder::builtin(builtin::DUAL_BOARD).expect("built in");
        folder.files.get_mut("board2.conf").expect("a config file").push_str("# mine\n");
        let draft =
            format!("(label: \"Unsaved, old\", name: \"dual-board\", files: {:?})", folder.files);
        let mut storage = fixtures::MemoryStorage::default();
        storage.set_string(DRAFTS, format!("(all: [{draft}], shown: Some({draft}))"));
        storage.set_string(RUN, RunSpec::new(folder, 0).to_compact_string().expect("a string"));
        let page = TestPage::with_storage("http://localhost/", Some(&storage)).reloaded();
        assert_eq!(page.harness.state().drafts.labels(), ["Unsaved, old"]);
        assert!(page.harness.query_by_label("edited").is_some());
    }

    #[test]
    fn an_edit_at_the_start_says_that_the_later_steps_are_played_again() {
        let mut page = TestPage::open("http://localhost/");
        page.click("Click sensor 2 of Card 1 monitor");
        let back = [RunControl::Pause, RunControl::Jump(Duration::ZERO)].map(Command::RunControl);
        page.harness.state_mut().controller.submit(back.into_iter().map(Into::into));
        page.harness.run_steps(5);
        page.click("Direction out for sensors/card1 on the map");
        assert!(page.shows("played again from its start"));
    }

    #[test]
    fn what_if_leaves_the_time_as_it_was_and_a_pause_is_no_fault() {
        let mut page = TestPage::open("http://localhost/");
        for plays in [true, false] {
            page.click("What if");
            assert!(!page.harness.state().controller.is_playing());
            page.harness.key_press(egui::Key::Escape);
            page.harness.run_steps(20);
            assert_eq!(page.harness.state().controller.is_playing(), plays);
            if plays {
                page.click("Pause the run");
            }
        }
        page.click("Click sensor 2 of Card 1 monitor");
        assert!(page.shows("not delivered yet. The run is paused.") && !page.shows("No message"));
        assert_eq!(page.harness.state().app.lab.verdict.level, Level::Normal);
    }

    #[test]
    fn a_lesson_takes_the_place_of_a_scenario() {
        let mut page = TestPage::open("");
        page.click("Lessons");
        page.click("2. ");
        assert_eq!(page.harness.state_mut().controller.snapshot().system.name, "topics");
        assert!(page.count_buttons("Next") > 0);
    }
}
