//! The application decides which windows exist, and shows them: the Lab, and one window for each
//! program that has something to show. It knows the world only by its snapshots.
//!
//! ```text
//! world --- Snapshot ---> Feed ---> the Lab, and each program's window (deferred viewports)
//! world <-- Command ----- Outbox <--- clicks
//! ```
//!
//! This folder owns the windows of the desktop and the web page. It may use all other folders of `gui`.

pub(super) mod arrangement;
#[cfg(not(target_arch = "wasm32"))]
pub(super) mod desktop;
#[cfg(target_os = "linux")]
mod display_server;
mod earlier_places;
#[cfg(not(target_arch = "wasm32"))]
mod event_loop;
mod feed;
pub(super) mod geometries;
mod monitors;
#[cfg(not(target_arch = "wasm32"))]
mod platform;
#[cfg(not(target_arch = "wasm32"))]
pub(crate) mod screen;
#[cfg(not(target_arch = "wasm32"))]
pub(super) mod start;
#[cfg(test)]
pub(super) mod test_app;
pub(super) mod web_page;

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use crossbeam_channel::{Receiver, Sender};
use eframe::Storage;
use egui::{
    CentralPanel, Context, Event, Id, Key, Ui, ViewportBuilder, ViewportClass, ViewportCommand,
    ViewportId, ViewportInfo, Visuals,
};
use twinboard_configuration::conf::scenario::lesson::Lesson;
use twinboard_configuration::system::{Action, Command, NodeName};
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::request::Request;

use self::feed::Feed;
use self::geometries::{Geometries, is_fullscreen, viewport};
use super::boards::content::show_content;
use super::boards::keys;
use super::boards::open_windows::Windows;
use super::boards::program_window::ProgramWindow;
use super::context::outbox::{AppRequest, Outbox};
use super::dialogs::chooser::{Choice, Scenarios};
use super::editor::Source;
use super::lab::{FrameContext, Lab, LabRequest};
use super::style::theme;
use super::widgets::IN_BROWSER;
use crate::gui::context::view::ViewContext;

/// A storage key.
const ONE_WINDOW_FOR_SIZE_KEY: &str = "one window for size";

/// After a click, a program's window waits this long for the result, and shows it in the same frame.
const CLICK_WAIT: Duration = Duration::from_millis(25);

/// The state of all windows.
#[derive(Debug)]
pub(crate) struct App {
    feed: Arc<Feed>,
    requests: Receiver<AppRequest>,
    outbox: Outbox,
    /// The snapshot that the Lab shows.
    latest: Option<Arc<ViewContext>>,
    /// Which programs' windows are open.
    windows: Windows,
    pub(super) lab: Lab,
    /// The program whose window is shown in place of the Lab and all other windows.
    only_program: Option<NodeName>,
    /// Whether the Lab is the only window.
    is_one_window: bool,
    /// Whether the button *A+*, which enlarges everything for a projector, was on in the last frame,
    /// and whether the diagram of slow motion wanted the whole screen.
    enlargement: Option<(bool, bool)>,
    /// Whether the Lab is the only window just because the enlarged windows do not fit on the screen.
    is_one_window_for_size: bool,
    geometries: Geometries,
    quitting: bool,
    /// Whether the user knows that quitting loses the unsaved work.
    has_warned_of_loss: bool,
    /// The theme of the last frame.
    theme: Option<egui::Theme>,
    /// Gets the scenario that the user wants to open next.
    next: Arc<OnceLock<Choice>>,
}

impl App {
    /// An application that shows `snapshots`, and sends the user's requests to `world`. `storage` has what the last
    /// start has saved.
    pub(crate) fn new(
        ctx: &Context,
        snapshots: Receiver<Arc<Snapshot>>,
        world: Sender<Request>,
        one_window: bool,
        storage: Option<&dyn Storage>,
    ) -> Self {
        let (outbox, requests) = Outbox::new(ctx, world);
        Self {
            feed: Feed::new(snapshots),
            requests,
            outbox,
            latest: None,
            windows: Windows::default(),
            lab: Lab::load(storage),
            only_program: None,
            is_one_window: one_window,
            enlargement: None,
            is_one_window_for_size: storage
                .and_then(|storage| eframe::get_value(storage, ONE_WINDOW_FOR_SIZE_KEY))
                .unwrap_or_default(),
            geometries: Geometries::load(storage),
            quitting: false,
            has_warned_of_loss: false,
            theme: None,
            next: Arc::default(),
        }
    }

    /// Lets the user open one of these scenarios. `next` gets the choice, and all windows close.
    pub(crate) fn offer(&mut self, scenarios: Scenarios, next: Arc<OnceLock<Choice>>) {
        self.lab.offer(scenarios);
        self.next = next;
    }

    /// Lets the Lab edit these files: the bridge rules, and everything else in them.
    pub(crate) fn edit_rules(&mut self, source: Source) {
        self.lab.edit_rules(source);
    }

    /// Shows a lesson beside the map, and no other windows.
    pub(crate) fn teach(&mut self, lesson: Lesson) {
        self.lab.teach(lesson);
        self.is_one_window = false;
    }

    /// Shows an error in the status bar.
    pub(crate) fn show_error(&mut self, text: String) {
        self.lab.command_failed(text);
    }

    /// The names of the lessons that were finished.
    pub(crate) fn lessons_done(&self) -> &[String] {
        self.lab.lessons_done()
    }

    /// Handles snapshots, requests and theme changes since the last frame. Draws nothing.
    pub(crate) fn tick(&mut self, ctx: &Context) {
        self.receive(ctx);
        self.geometries.update(ctx, &self.feed.windows());
        self.follow_theme(ctx);
        while let Ok(request) = self.requests.try_recv() {
            self.handle_request(ctx, request);
        }
        // A minimized window gets no frame in which it could see that it is closed.
        for program in self.feed.windows() {
            let id = viewport(&program);
            let is_closed = ctx.input(|input| {
                input.raw.viewports.get(&id).is_some_and(ViewportInfo::close_requested)
            });
            if is_closed {
                self.handle_request(ctx, AppRequest::WindowClosed(program));
            }
        }
        if ctx.input(|input| input.viewport().close_requested()) {
            if self.may_quit() {
                self.quit();
            } else {
                ctx.send_viewport_cmd(ViewportCommand::CancelClose);
            }
        }
    }

    /// The first attempt to quit is refused, with a warning, if it would lose unsaved work.
    fn may_quit(&mut self) -> bool {
        if self.quitting || self.has_warned_of_loss || self.lab.editor.flush_draft() {
            return true;
        }
        self.has_warned_of_loss = true;
        let text = "your changes cannot be written to the disk. Free some space, or use \"Save as…\". \
                    Repeat this to go on without them";
        self.lab.command_failed(text.to_owned());
        false
    }

    /// Draws the Lab and, unless it is the only one, opens the other windows.
    pub(crate) fn show(&mut self, ui: &mut Ui) {
        if !IN_BROWSER && ui.input(|input| input.key_pressed(Key::F9)) {
            self.outbox.request(AppRequest::ToggleWindows);
        }
        repaint_after_resize(ui.ctx());
        let panel = CentralPanel::default().frame(egui::Frame::NONE);
        let Some(cx) = self.latest.clone().filter(|_| !self.geometries.awaits_frame) else {
            panel.show(ui, |ui| ui.centered_and_justified(|ui| ui.label("Starting…")));
            return;
        };
        if let Some(name) = &self.only_program
            && let Some(window) = ProgramWindow::find(&cx, name)
        {
            return show_window(ui, &cx, &window, &self.outbox);
        }
        if !self.geometries.are_placed() {
            self.place_windows(ui.ctx(), &cx);
        }
        self.follow_enlargement(ui.ctx(), &cx);
        toggle_fullscreen(ui, &[Key::F11]);
        let frame =
            FrameContext { cx: &cx, outbox: &self.outbox, is_one_window: self.is_one_window };
        let request = panel.show(ui, |ui| self.lab.show(ui, frame)).inner;
        match request {
            Some(LabRequest::Arrange) => {
                self.geometries.arrange(ui.ctx(), &cx, &self.feed.windows());
            }
            Some(LabRequest::Open(next)) if self.may_quit() => {
                // The first choice stands: the windows are closing already.
                self.next.get_or_init(|| next);
                self.quit();
            }
            Some(LabRequest::Open(_)) | None => {}
        }
        self.show_own_windows(ui.ctx(), &cx);
    }

    /// Whether the next frame of the Lab would open or close a window.
    #[cfg(not(target_arch = "wasm32"))]
    fn has_windows_to_open_or_close(&self) -> bool {
        self.own_windows() != self.feed.windows()
    }

    fn clear_color(visuals: &Visuals) -> [f32; 4] {
        visuals.panel_fill.to_normalized_gamma_f32()
    }

    /// Saves what the next start needs.
    pub(crate) fn save(&self, storage: &mut dyn Storage) {
        self.geometries.save(storage, self.is_one_window);
        eframe::set_value(storage, ONE_WINDOW_FOR_SIZE_KEY, &self.is_one_window_for_size);
        self.lab.save(storage);
    }

    /// Sends [`Command::Quit`], but only once.
    pub(crate) fn quit(&mut self) {
        if !self.quitting {
            self.quitting = true;
            self.outbox.send_quit();
        }
    }

    fn receive(&mut self, ctx: &Context) {
        self.feed.receive(ctx);
        self.latest = self.feed.newest();
        if let Some(snapshot) = &self.latest {
            for added in self.windows.update(snapshot) {
                if arrangement::can_separate(snapshot, self.geometries.screen) {
                    self.geometries.make_room_for(ctx, &added, snapshot, &self.feed.windows());
                } else {
                    self.windows.hide(&added);
                }
            }
        }
        if self.feed.has_ended() {
            // There is nothing left to show.
            self.quitting = true;
            ctx.send_viewport_cmd_to(ViewportId::ROOT, ViewportCommand::Close);
        }
    }

    /// Decides between one window and several, and finds their places.
    fn place_windows(&mut self, ctx: &Context, snapshot: &Snapshot) {
        let is_lesson = self.lab.is_teaching();
        let had_windows = self.geometries.known_programs();
        // The choice of the last start holds. Without one, the room on the screen decides.
        let was_one_window = self.geometries.restore(snapshot, is_lesson);
        // Unless this start asks for one window, the windows come back when there is room again.
        self.is_one_window_for_size &= was_one_window == Some(true) && !self.is_one_window;
        let can_separate = || arrangement::can_separate(snapshot, self.geometries.screen);
        if !is_lesson && !self.is_one_window {
            self.is_one_window = was_one_window.unwrap_or_else(|| !can_separate());
            self.lab.hints.tells_of_one_window = self.is_one_window && was_one_window.is_none();
        }
        // A board that was added without room for its windows does not get them now either.
        if was_one_window == Some(false) && !had_windows.is_empty() && !can_separate() {
            let names = snapshot.programs().map(|(_, program)| &program.name);
            for name in names.filter(|name| !had_windows.contains(*name)) {
                self.windows.hide(name);
            }
        }
        if was_one_window != Some(self.is_one_window) || !self.geometries.has_lab_place(ctx) {
            self.geometries.place_lab(ctx, snapshot, self.is_one_window || is_lesson);
        }
    }

    /// If the screen has no room for all windows at the size of *A+*, or beside the enlarged diagram of
    /// slow motion, the Lab is the only one for that time.
    fn follow_enlargement(&mut self, ctx: &Context, snapshot: &Snapshot) {
        let now = (theme::is_enlarged(ctx), self.lab.wants_screen(ctx, snapshot));
        let before = self.enlargement.replace(now);
        self.geometries.follow_zoom(ctx, self.is_one_window);
        if before == Some(now) || before.is_none() && !self.is_one_window_for_size {
            return;
        }
        let (is_enlarged, wants_screen) = now;
        let has_no_room = wants_screen
            || is_enlarged && !arrangement::can_separate(snapshot, self.geometries.screen);
        if !has_no_room && std::mem::take(&mut self.is_one_window_for_size) {
            self.is_one_window = false;
            self.geometries.arrange(ctx, snapshot, &BTreeSet::new());
        } else if has_no_room && !self.own_windows().is_empty() {
            self.is_one_window = true;
            self.is_one_window_for_size = true;
            self.geometries.forget_places(snapshot);
            self.geometries.place_lab(ctx, snapshot, true);
        }
    }

    /// Repaints all windows after a theme change. An idle window would keep the old colours.
    fn follow_theme(&mut self, ctx: &Context) {
        if self.theme.replace(ctx.theme()) != Some(ctx.theme()) {
            for name in self.feed.windows() {
                ctx.request_repaint_of(viewport(&name));
            }
        }
    }

    fn handle_request(&mut self, ctx: &Context, request: AppRequest) {
        match request {
            AppRequest::WindowClosed(_) | AppRequest::ToggleWindows
                if self.only_program.is_some() => {}
            AppRequest::WindowClosed(program) => {
                let Some(snapshot) = &self.latest else { return };
                self.geometries.on_closed(&program);
                // Only in a system whose programs start with windows does closing one stop its
                // program.
                if !snapshot.system.windows {
                    self.windows.hide(&program);
                } else if self.windows.close(&program, snapshot) {
                    self.lab.window_closed(program.clone());
                    self.outbox.send(Command::Node { node: program, action: Action::Stop });
                }
            }
            AppRequest::Reopen(program) => self.windows.reopen(&program),
            AppRequest::OwnWindow(program) => {
                let Some(snapshot) = &self.latest else { return };
                self.geometries.make_room_for(ctx, &program, snapshot, &self.feed.windows());
                self.windows.open(&program);
            }
            AppRequest::ToggleWindows => {
                let Some(snapshot) = &self.latest else { return };
                self.is_one_window = !self.is_one_window;
                self.lab.hints.tells_of_one_window = false;
                self.is_one_window_for_size = false;
                if self.is_one_window {
                    self.geometries.enlarge_lab(ctx);
                } else {
                    self.geometries.make_room(ctx, snapshot);
                }
                ctx.request_repaint();
            }
            AppRequest::ToggleEnlarged => theme::toggle_enlarged(ctx),
            AppRequest::Step(step) => {
                let Some(cx) = &self.latest else { return };
                let is_one_window = self.is_one_window;
                self.lab.step_by_key(
                    ctx,
                    step,
                    FrameContext { cx, outbox: &self.outbox, is_one_window },
                );
            }
            AppRequest::Help => {
                self.lab.shows_help = true;
                ctx.send_viewport_cmd_to(ViewportId::ROOT, ViewportCommand::Minimized(false));
                ctx.send_viewport_cmd_to(ViewportId::ROOT, ViewportCommand::Focus);
            }
            AppRequest::AddClient(host) => self.lab.add_client(&host, &self.outbox),
            AppRequest::Failed(why) => self.lab.command_failed(why),
        }
    }

    /// The programs that are to have a window of their own.
    fn own_windows(&self) -> BTreeSet<NodeName> {
        let is_alone = self.is_one_window || self.only_program.is_some() || self.lab.is_teaching();
        if is_alone || self.geometries.awaits_frame {
            return BTreeSet::new();
        }
        let Some(cx) = &self.latest else { return BTreeSet::new() };
        let names = cx.programs().map(|(_, program)| &program.name);
        names.filter(|name| self.windows.is_open(name)).cloned().collect()
    }

    fn show_own_windows(&self, ctx: &Context, cx: &ViewContext) {
        let names = self.own_windows();
        for (board, program) in cx.programs().filter(|(_, view)| names.contains(&view.name)) {
            let title = ProgramWindow::new(cx, board, program).title();
            let geometry = self.geometries.initial(program);
            let mut builder = ViewportBuilder::default()
                .with_title(title)
                .with_app_id("twinboard")
                .with_icon(super::icon())
                .with_inner_size(geometry.size)
                // An added sensor must not make it grow over its neighbours.
                .with_min_inner_size(arrangement::min_size(program).min(geometry.size));
            builder.position = geometry.pos;
            let name = program.name.clone();
            let feed = Arc::clone(&self.feed);
            let outbox = self.outbox.clone();
            ctx.show_viewport_deferred(viewport(&program.name), builder, move |ui, class| {
                show_deferred_window(ui, class, &name, &feed, &outbox);
            });
        }
        if !ctx.embed_viewports() {
            self.feed.set_windows(names);
        }
    }
}

/// Draws one frame of a program's own window. egui calls this independently of the Lab's frames.
fn show_deferred_window(
    ui: &mut Ui,
    class: ViewportClass,
    program: &NodeName,
    feed: &Feed,
    outbox: &Outbox,
) {
    let Some(cx) = feed.newest() else { return };
    // Only a real window waits for the result of a click. A browser cannot wait, and there all windows are part of one frame.
    let is_clicked =
        class == ViewportClass::Deferred && ui.input(|input| input.pointer.any_click());
    if is_clicked {
        feed.note_click();
    }
    if let Some(window) = ProgramWindow::find(&cx, program) {
        show_window(ui, &cx, &window, outbox);
    }
    if is_clicked && feed.wait_for_newer(&cx, CLICK_WAIT) {
        ui.ctx().request_discard("the result of a click has come");
    }
}

/// Asks for one more frame when a window's size has changed. On Wayland, the first frame of a new size can go into a
/// buffer of the old size.
fn repaint_after_resize(ctx: &Context) {
    let id = Id::unique((ctx.viewport_id(), "last size"));
    let size = ctx.viewport_rect().size();
    let last_size = ctx.data_mut(|data| std::mem::replace(data.get_temp_mut_or(id, size), size));
    if last_size != size {
        ctx.request_repaint();
    }
}

/// At one of these keys, the window fills the screen, or returns to its place. A browser does that itself.
fn toggle_fullscreen(ui: &Ui, keys: &[Key]) {
    let is_first_press = |event: &Event| matches!(event, Event::Key { key, pressed: true, repeat: false, .. } if keys.contains(key));
    if !IN_BROWSER && ui.input(|input| input.events.iter().any(is_first_press)) {
        let ctx = ui.ctx();
        ctx.send_viewport_cmd(ViewportCommand::Fullscreen(!is_fullscreen(ctx, ctx.viewport_id())));
    }
}

fn show_window(ui: &mut Ui, snapshot: &Snapshot, window: &ProgramWindow<'_>, outbox: &Outbox) {
    repaint_after_resize(ui.ctx());
    if ui.input(|input| input.viewport().close_requested()) {
        outbox.request(AppRequest::WindowClosed(window.program.name.clone()));
    }
    if ui.input(|input| input.key_pressed(Key::F9)) {
        outbox.request(AppRequest::ToggleWindows);
    }
    if !IN_BROWSER && keys::is_pressed(ui, Key::F5) {
        outbox.request(AppRequest::ToggleEnlarged);
    }
    let fills_screen = is_fullscreen(ui.ctx(), ui.ctx().viewport_id());
    toggle_fullscreen(ui, if fills_screen { &[Key::F11, Key::Escape] } else { &[Key::F11] });
    if keys::is_pressed(ui, Key::Questionmark) {
        outbox.request(AppRequest::Help);
    }
    keys::handle(ui, snapshot, Some(&window.program.name), None, outbox);
    let panel = CentralPanel::default().frame(theme::window_frame());
    panel.show(ui, |ui| show_content(ui, window, outbox));
}
