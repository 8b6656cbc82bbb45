//! Opens the windows on a desktop with eframe, and runs them until they close. The world is on
//! another thread: it sends snapshots, and then calls a [`Waker`] so that the windows repaint.
//! `web_page` is the counterpart for a browser.

use std::cell::Cell;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use crossbeam_channel::{Receiver, Sender};
use eframe::{AppCreator, CreationContext, Frame, Storage};
use egui::{Context, ThemePreference, Ui, ViewportBuilder, ViewportId, Visuals};
use twinboard_configuration::conf::scenario::lesson::Lesson;
use twinboard_configuration::system::NodeName;
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::request::Request;
use twinboard_messaging::program::kind::Window;

use super::App;
use super::feed::Feed;
use super::platform::{self, Platform};
use super::screen::{DisplayError, display_available};
use crate::gui::dialogs::chooser::PlanPart;
use crate::gui::editor::DataKeeper;
use crate::gui::style::theme;
use crate::gui::{Choice, ENLARGED, Scenarios, Source, THEME, icon};

/// How long the world may be silent while it stops its brokers.
const STOP_TIMEOUT: Duration = Duration::from_secs(30);

/// How often, and how long each time, the windows wait for the desktop to put a frame around the
/// Lab. Some desktops never do.
const FRAME_WAITS: u64 = 10;
const FRAME_WAIT: Duration = Duration::from_millis(35);

/// How the windows open.
#[derive(Default)]
pub(crate) struct Options {
    /// The scenario's name, for the Lab's title bar: "Twinboard - NAME".
    pub title: String,
    /// Whether the Lab starts as the only window.
    pub one_window: bool,
    /// The file for window sizes and positions. `None` is the default place of the system.
    pub settings_file: Option<PathBuf>,
    /// The scenario's files, for the editor of bridge rules. `None` in simulated time without a lesson.
    pub source: Option<Source>,
    /// The scenarios that can be opened from here.
    pub scenarios: Option<Scenarios>,
    /// The lesson about the scenario, which is shown beside the map.
    pub lesson: Option<Lesson>,
    /// The program whose window takes the place of the Lab. No other window opens then.
    pub only: Option<(NodeName, Window)>,
    pub data_keeper: Option<Arc<dyn DataKeeper>>,
    /// The part of the plan for a class with whose hints the Lab begins.
    pub part_of_plan: Option<PlanPart>,
}

/// Wakes the windows after a snapshot was sent. It is cheap, and any thread may have a clone.
#[derive(Debug, Clone)]
pub(crate) struct Waker {
    ctx: Context,
    feed: Arc<Feed>,
}

impl Waker {
    /// Lets the windows look for new snapshots.
    pub(crate) fn wake(&self) {
        self.feed.receive(&self.ctx);
        self.ctx.request_repaint_after_for(self.feed.delay_of_lab(), ViewportId::ROOT);
    }
}

/// Opens the Lab and the windows of the programs, and blocks until they close. Returns the scenario
/// that the user wants to open next, or `None` if the user quits.
///
/// Only the main thread may call it. `on_ready` gets the waker before the first frame. Closing the Lab
/// sends `Quit`, and the windows close if the world drops its end of `snapshots`.
pub(crate) fn open(
    options: Options,
    snapshots: Receiver<Arc<Snapshot>>,
    requests: Sender<Request>,
    on_ready: impl FnOnce(Waker) + 'static,
) -> Result<Option<Choice>, DisplayError> {
    display_available()?;
    let title = options.title.clone();
    let one_window = options.one_window;
    let chosen: Arc<OnceLock<Choice>> = Arc::default();
    let next = Arc::clone(&chosen);
    let platform = &Platform::find();
    let points = |(width, height): (u16, u16)| [f32::from(width), f32::from(height)];
    let (title, size, min_size) = match &options.only {
        Some((_, window)) => (title, points(window.size), points(window.least)),
        // The Lab gets its size with the first snapshot. A desktop would maximize a window that opens too large.
        None => (format!("Twinboard - {title}"), [480.0, 300.0], [320.0, 200.0]),
    };
    let mut native_options = eframe::NativeOptions {
        viewport: ViewportBuilder::default()
            .with_title(title)
            .with_app_id("twinboard")
            .with_icon(icon())
            .with_inner_size(size)
            .with_min_inner_size(min_size),
        renderer: eframe::Renderer::Glow,
        persistence_path: options.settings_file.clone(),
        // There are no gradients, and dithering is slow on a software renderer.
        dithering: false,
        ..eframe::NativeOptions::default()
    };
    if options.only.is_none() {
        platform.size_lab(&mut native_options.viewport);
    }
    let has_opened = &Cell::new(false);
    let create: AppCreator<'_> = Box::new(move |creation| {
        has_opened.set(true);
        theme::install(&creation.egui_ctx);
        if platform.is_unscaled() {
            undo_guessed_scale(creation);
        }
        set_first_look(&creation.egui_ctx);
        let mut app =
            App::new(&creation.egui_ctx, snapshots, requests, one_window, creation.storage);
        on_ready(Waker { ctx: creation.egui_ctx.clone(), feed: Arc::clone(&app.feed) });
        let title = options.title.clone();
        app.take_options(options, next);
        Ok(Box::new(DesktopApp { app, platform, title, window_title: String::new() }))
    });
    platform.run(native_options, create).map_err(|error| DisplayError::from_eframe(&error))?;
    // eframe only logs why no window opened.
    if !has_opened.get() {
        return Err(DisplayError::no_opengl());
    }
    Ok(chosen.get().cloned())
}

impl App {
    /// Takes the files, the lesson and the scenarios. `next` gets the scenario that the user opens.
    pub(super) fn take_options(&mut self, options: Options, next: Arc<OnceLock<Choice>>) {
        self.only_program = options.only.map(|(name, _)| name);
        self.lab.begin_plan(options.part_of_plan);
        if let Some(source) = options.source {
            self.edit_rules(source);
            self.lab.editor.set_data_keeper(options.data_keeper);
        }
        if let Some(lesson) = options.lesson {
            self.teach(lesson);
        }
        if let Some(scenarios) = options.scenarios {
            self.offer(scenarios, next);
        }
    }
}

/// Takes *A+* from the environment variable [`ENLARGED`], and the theme from [`THEME`]. Without
/// its variable, each stays as it was stored.
fn set_first_look(ctx: &Context) {
    if std::env::var(ENLARGED).is_ok_and(|wanted| wanted.parse() == Ok(!theme::is_enlarged(ctx))) {
        theme::toggle_enlarged(ctx);
    }
    let wanted = std::env::var(THEME).unwrap_or_default();
    let themes = [ThemePreference::Dark, ThemePreference::Light, ThemePreference::System];
    if let Some(theme) = themes.into_iter().find(|theme| format!("{theme:?}") == wanted) {
        ctx.set_theme(theme);
    }
}

/// Zooms so that the scale which winit has guessed has no effect. A zoom that the user has chosen stays.
fn undo_guessed_scale(creation: &CreationContext<'_>) {
    let has_no_zoom = (creation.egui_ctx.zoom_factor() - 1.0).abs() < f32::EPSILON;
    if has_no_zoom && let Some(window) = creation.winit_window() {
        #[expect(clippy::cast_possible_truncation, reason = "scales are small numbers")]
        creation.egui_ctx.set_zoom_factor(window.scale_factor().recip() as f32);
    }
}

/// Connects the application to eframe.
struct DesktopApp<'a> {
    app: App,
    platform: &'a Platform,
    /// The title of the system, and the text that the Lab's title bar has now.
    title: String,
    window_title: String,
}

impl eframe::App for DesktopApp<'_> {
    /// This also runs while the Lab is out of sight, and `ui` does not.
    fn logic(&mut self, ctx: &Context, frame: &mut Frame) {
        let has_frame = self.platform.measure_frame(frame);
        let geometries = &mut self.app.geometries;
        geometries.screen = self.platform.screen(ctx, frame);
        if !geometries.are_placed() && self.app.only_program.is_none() {
            geometries.monitors = platform::monitors(ctx, frame);
            geometries.awaits_frame = !has_frame
                && geometries.screen.is_some_and(|screen| screen.can_place)
                && ctx.cumulative_frame_nr() < FRAME_WAITS;
            if geometries.awaits_frame {
                ctx.request_repaint_after(FRAME_WAIT);
            }
        }
        self.app.tick(ctx);
        self.platform.need_frame(frame, self.app.has_windows_to_open_or_close());
    }

    fn ui(&mut self, ui: &mut Ui, frame: &mut Frame) {
        self.platform.need_frame(frame, false);
        self.app.show(ui);
        // The system may have started with an edited title.
        if self.app.lab.editor.data_keeper().is_some_and(DataKeeper::is_live)
            && let Some(latest) = &self.app.latest
        {
            self.title.clone_from(&latest.system.title);
        }
        let window_title = self.app.lab.window_title(&self.title);
        if self.app.only_program.is_none() && window_title != self.window_title {
            ui.ctx().send_viewport_cmd(egui::ViewportCommand::Title(window_title.clone()));
            self.window_title = window_title;
        }
        if let Some(storage) = frame.storage_mut()
            && self.app.lab.note_answers()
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
    }

    fn on_exit(&mut self, _gl: Option<&eframe::glow::Context>) {
        self.app.quit();
        self.app.lab.editor.flush_draft();
        // After Cmd+Q the process ends as soon as this returns, and brokers with a process of their own would go on.
        if cfg!(target_os = "macos") {
            self.app.feed.wait_for_end(STOP_TIMEOUT);
        }
    }
}
