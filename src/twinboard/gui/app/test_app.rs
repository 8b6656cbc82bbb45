//! [`TestApp`] runs the whole application without native windows. Tests operate it as a user does,
//! with pointer and keyboard, and find its elements by their accessible names. It shows either
//! snapshots that the test makes, or a system in simulated time.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use crossbeam_channel::{Receiver, Sender};
use eframe::Storage;
use egui::accesskit::Role;
use egui::{Context, Key, Modifiers, Pos2, Rect, Ui, UiBuilder, Vec2, vec2};
use egui_kittest::kittest::{NodeT, Queryable};
use egui_kittest::{Harness, Node};
use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::system::{Command, NodeName};
use twinboard_execution::run::lesson;
use twinboard_execution::run::spec::{HOST, RunSpec};
use twinboard_execution::run::timeline::{Controller, Timeline};
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::request::Request;

use super::arrangement::Screen;
use super::{App, show_window};
use crate::gui::boards::program_window::ProgramWindow;
use crate::gui::context::outbox::AppRequest;
use crate::gui::texts::event_text::Level;
use crate::gui::widgets::job::Runner;
use crate::gui::{Choice, Options, Scenarios, Source, fixtures};

pub(crate) const PHONE: Vec2 = vec2(390.0, 844.0);
pub(crate) const LAPTOP: Vec2 = vec2(1366.0, 768.0);
pub(crate) const DESKTOP: Vec2 = vec2(1920.0, 1080.0);

pub(crate) struct TestApp {
    pub harness: Harness<'static, App>,
    /// Sends snapshots to the application, in place of a running system.
    world: Sender<Arc<Snapshot>>,
    /// What the windows have sent.
    pub requests: Receiver<Request>,
    /// The simulated system, if there is one. It takes the commands, and makes the snapshots.
    controller: Option<Controller>,
}

impl TestApp {
    /// The Lab as the only window, on a large screen.
    pub(crate) fn new(snapshot: &Snapshot) -> Self {
        Self::sized(snapshot, DESKTOP)
    }

    pub(crate) fn sized(snapshot: &Snapshot, size: Vec2) -> Self {
        Self::build(snapshot, size, None, |_| {}, App::show)
    }

    /// The windows as they start on this screen. egui embeds all of them in one.
    pub(crate) fn on(screen: Screen, snapshot: &Snapshot) -> Self {
        let separate = |app: &mut App| {
            app.is_one_window = false;
            app.geometries.screen = Some(screen);
        };
        Self::build(snapshot, DESKTOP, None, separate, App::show)
    }

    /// Only the window of this program.
    pub(crate) fn window(snapshot: &Snapshot, program: &str, size: Vec2) -> Self {
        let program = NodeName::new(program);
        let show = move |app: &mut App, ui: &mut Ui| {
            let cx = app.latest.as_ref().expect("a snapshot");
            let window = ProgramWindow::find(cx, &program).expect("a program");
            show_window(ui, cx, &window, &app.outbox);
        };
        Self::build(snapshot, size, None, |_| {}, show)
    }

    /// The Lab with a built-in system or lesson in simulated time.
    pub(crate) fn playing(name: &str, size: Vec2) -> Self {
        let folder = Folder::builtin_lesson(name).or_else(|| Folder::builtin(name));
        Self::playing_files(folder.expect("built in"), size, None)
    }

    /// The Lab with the system or lesson in `folder`, in simulated time. `storage` has what an
    /// earlier start has saved.
    pub(crate) fn playing_files(folder: Folder, size: Vec2, storage: Option<&dyn Storage>) -> Self {
        let lesson = lesson::read(&folder).ok();
        let spec = match lesson {
            Some(_) => lesson::run(folder.clone()),
            None => RunSpec::new(folder.clone(), 0).with_steps(Vec::new()),
        };
        let system = Arc::new(spec.to_system().expect("a correct scenario"));
        let mut controller = Controller::new(Timeline::new(system, spec).expect("a simulation"));
        let prepare = |app: &mut App| {
            app.edit_rules(Source::new(folder, HOST));
            app.offer(scenarios(), Arc::default());
            if let Some(lesson) = lesson {
                app.teach(lesson);
            }
        };
        let mut app = Self::build(&controller.snapshot(), size, storage, prepare, App::show);
        app.controller = Some(controller);
        app.frames(4);
        app
    }

    /// The Lab as the command line opens it. The cell gets the scenario that the user opens next.
    pub(crate) fn opened(options: Options, snapshot: &Snapshot) -> (Self, Arc<OnceLock<Choice>>) {
        let next = Arc::default();
        let prepare = |app: &mut App| app.take_options(options, Arc::clone(&next));
        let app = Self::build(snapshot, DESKTOP, None, prepare, App::show);
        // A user does not wait for the editor's simulations either.
        Runner::Frames(Duration::ZERO).install(&app.harness.ctx);
        (app, next)
    }

    /// Starts the application. `prepare` runs once before the first frame, and `show` draws each.
    fn build(
        snapshot: &Snapshot,
        size: Vec2,
        storage: Option<&dyn Storage>,
        prepare: impl FnOnce(&mut App),
        show: impl Fn(&mut App, &mut Ui) + 'static,
    ) -> Self {
        let (world, snapshots) = crossbeam_channel::unbounded();
        let (sender, requests) = crossbeam_channel::unbounded();
        world.send(Arc::new(snapshot.clone())).expect("the application listens");
        // The harness makes its own context, so requests wake no window here.
        let mut app = App::new(&Context::default(), snapshots, sender, true, storage);
        prepare(&mut app);
        let frame = move |ui: &mut Ui, app: &mut App| {
            app.tick(ui.ctx());
            // The harness has a margin, and a window has none.
            let all = ui.ctx().content_rect();
            let mut ui = ui.new_child(UiBuilder::new().max_rect(all));
            ui.set_clip_rect(all);
            show(app, &mut ui);
        };
        let harness = fixtures::harness(size).with_max_steps(1).build_ui_state(frame, app);
        let mut app = Self { harness, world, requests, controller: None };
        // The program has asked for another size of its window.
        app.harness.set_size(size);
        app.frames(3);
        app
    }

    /// Runs a fixed number of frames, because a countdown never stops asking for frames. A
    /// simulated system gets 100 ms for each.
    pub(crate) fn frames(&mut self, count: usize) {
        for _ in 0..count {
            self.harness.step();
            if let Some(controller) = &mut self.controller {
                assert!(controller.handle(self.requests.try_iter()).is_continue());
                controller.advance(Duration::from_millis(100));
                self.world.send(Arc::new(controller.snapshot())).expect("the application listens");
            }
        }
    }

    /// Shows another snapshot.
    pub(crate) fn update(&mut self, snapshot: &Snapshot) {
        self.world.send(Arc::new(snapshot.clone())).expect("the application listens");
        self.frames(4);
    }

    /// The state of the simulated system.
    pub(crate) fn snapshot(&mut self) -> Snapshot {
        self.controller.as_mut().expect("a simulated system").snapshot()
    }

    pub(crate) fn take_commands(&self) -> Vec<Command> {
        let command = |request| match request {
            Request::Command(command) => command,
            Request::Live(live) => panic!("{live:?} is no command"),
        };
        self.requests.try_iter().map(command).collect()
    }

    /// Offers these scenarios. The result gets the one that the user opens.
    pub(crate) fn offer(&mut self, scenarios: Scenarios) -> Arc<OnceLock<Choice>> {
        let next = Arc::default();
        self.harness.state_mut().offer(scenarios, Arc::clone(&next));
        self.frames(2);
        next
    }

    /// Tells the application its screen, as a desktop does in each frame.
    pub(crate) fn set_screen(&mut self, screen: Screen) {
        self.harness.state_mut().geometries.screen = Some(screen);
    }

    /// Shows the Lab as it is beside the programs' own windows, but without these.
    pub(crate) fn leave_room_for_windows(&mut self) {
        let size = self.harness.ctx.content_rect().size();
        let app = self.harness.state_mut();
        app.is_one_window = false;
        for (_, program) in app.latest.iter().flat_map(|latest| latest.programs()) {
            app.windows.hide(&program.name);
        }
        self.harness.set_size(size);
        self.frames(4);
    }

    pub(crate) fn close_window(&mut self, program: &str) {
        self.harness.state().outbox.request(AppRequest::WindowClosed(NodeName::new(program)));
        self.frames(2);
    }

    /// The colour of the header's badge.
    pub(crate) fn verdict_level(&self) -> Level {
        self.harness.state().lab.verdict.level
    }

    /// As [`Self::find`], but the test fails if there is no such element.
    #[track_caller]
    pub(crate) fn target<'a>(&'a self, name: &'a str) -> Node<'a> {
        self.find(name).unwrap_or_else(|| panic!("there is no {name:?} in {:?}", self.names()))
    }

    /// The last element with this name that is not just a label. A `*` at the end of the name
    /// stands for any text.
    pub(crate) fn find<'a>(&'a self, name: &'a str) -> Option<Node<'a>> {
        let is_meant = move |label: String| {
            name.strip_suffix('*').map_or(label == name, |start| label.starts_with(start))
        };
        let all = self.harness.query_all_by(move |node| {
            node.role() != Role::Label && node.label().is_some_and(is_meant)
        });
        all.last()
    }

    #[track_caller]
    pub(crate) fn place(&self, name: &str) -> Rect {
        self.target(name).rect()
    }

    /// Scrolls to the element if that is needed, and clicks it.
    #[track_caller]
    pub(crate) fn click(&mut self, name: &str) {
        if !self.is_visible(name) {
            self.target(name).scroll_to_me();
            self.frames(4);
        }
        self.target(name).click();
        self.frames(4);
    }

    /// Clicks an element that may end the simulated system, which therefore gets no more requests.
    #[track_caller]
    pub(crate) fn click_last(&mut self, name: &str) {
        self.controller = None;
        self.click(name);
    }

    #[track_caller]
    fn is_visible(&self, name: &str) -> bool {
        let place = self.place(name);
        self.harness.ctx.viewport(|viewport| {
            let mut all = viewport.prev_pass.widgets.layers().flat_map(|(_, widgets)| widgets);
            all.any(|widget| widget.rect == place && widget.interact_rect.contains(place.center()))
        })
    }

    #[track_caller]
    pub(crate) fn click_all(&mut self, names: &[&str]) {
        for name in names {
            self.click(name);
        }
    }

    /// Clicks a button of the header, or of its menu.
    #[track_caller]
    pub(crate) fn choose(&mut self, name: &str) {
        if self.find(name).is_none() {
            self.click("Menu");
        }
        self.click(name);
    }

    /// In a small window, the map is one of the tabs.
    pub(crate) fn show_map(&mut self) {
        if self.find("Map").is_some() {
            self.click("Map");
        }
    }

    /// Selects a part on the map, so that its details are shown.
    #[track_caller]
    pub(crate) fn select(&mut self, part: &str) {
        let name = format!("Select {part}: *");
        self.show_map();
        // The middle of a card may be one of its buttons.
        self.target(&name).click_accesskit();
        self.frames(4);
    }

    /// Replaces the text of a field.
    #[track_caller]
    pub(crate) fn write(&mut self, field: &str, text: &str) {
        self.click(field);
        self.harness.key_press_modifiers(Modifiers::COMMAND, Key::A);
        self.target(field).type_text(text);
        self.frames(2);
    }

    pub(crate) fn drag(&mut self, from: Pos2, to: Pos2) {
        self.harness.hover_at(from);
        self.harness.drag_at(from);
        self.harness.hover_at(from.lerp(to, 0.5));
        self.harness.hover_at(to);
        self.harness.drop_at(to);
        self.frames(4);
    }

    pub(crate) fn press(&mut self, key: Key) {
        self.harness.key_press(key);
        self.frames(4);
    }

    /// The names of all elements, and the texts of all labels.
    pub(crate) fn names(&self) -> Vec<String> {
        let all = self.harness.query_all_by(|node| node.role() != Role::TextRun);
        all.filter_map(|node| node.accesskit_node().label().or_else(|| node.value())).collect()
    }

    /// Whether an element has exactly this name.
    pub(crate) fn shows(&self, text: &str) -> bool {
        self.names().iter().any(|name| name == text)
    }

    /// Whether the name of an element contains this text.
    pub(crate) fn shows_part(&self, text: &str) -> bool {
        self.names().iter().any(|name| name.contains(text))
    }

    /// Fails unless each of these texts is part of a name.
    #[track_caller]
    pub(crate) fn expect(&self, texts: &[&str]) {
        let missing: Vec<_> = texts.iter().filter(|text| !self.shows_part(text)).collect();
        assert!(missing.is_empty(), "there is no {missing:?} in {:?}", self.names());
    }

    /// Each painted text with its font size, in points.
    pub(crate) fn font_sizes(&self) -> Vec<(&str, f32)> {
        let texts = self.harness.output().shapes.iter().filter_map(|clipped| {
            let egui::Shape::Text(text) = &clipped.shape else { return None };
            Some((text.galley.text(), text.galley.job.sections.first()?.format.font_id.size))
        });
        texts.collect()
    }

    /// The texts that are painted whole, where they can be seen.
    pub(crate) fn painted(&self) -> Vec<&str> {
        let texts = self.harness.output().shapes.iter().filter_map(|clipped| {
            let egui::Shape::Text(text) = &clipped.shape else { return None };
            let is_inside = clipped.clip_rect.contains_rect(text.visual_bounding_rect());
            (is_inside && !text.galley.elided).then(|| text.galley.text())
        });
        texts.collect()
    }
}

/// The built-in scenarios, and a recent folder that is gone.
pub(crate) fn scenarios() -> Scenarios {
    Scenarios {
        recent: vec!["gone".to_owned()],
        read: |path| Folder::builtin(path).ok_or_else(|| format!("no folder {path}")),
        lessons_done: Vec::new(),
        finish_lesson: |_| {},
        forget_lessons: || {},
        choose_folder: None,
        added_lessons: Vec::new(),
        open_lesson: |_| {},
    }
}
