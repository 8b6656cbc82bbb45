//! The event loop of the windows on a desktop. It paints three kinds of frames that eframe would not:
//!
//! - Each click and each key gets a frame of its own, at once. egui applies all clicks of a frame to the last position of
//!   the pointer. And if a window has to wait 250 ms for its frame, eframe 0.37 takes it for hidden, and drops its input
//!   or gives it to another window. Both happen on a busy machine. Only the characters that wait for a text field share a
//!   frame, so that fast typing does not hold up the other windows.
//! - Windows paints only the topmost window that needs it. While that one is animated, the others would get no frame.
//! - A Wayland compositor asks a window that is out of sight for no frames. But egui opens and closes the other windows only
//!   in a frame of the first one, the Lab.

use std::cell::{Cell, OnceCell};
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use eframe::{AppCreator, EframeWinitApplication, NativeOptions, UserEvent};
use egui::{Context, ViewportId};
use winit::application::ApplicationHandler;
use winit::error::EventLoopError;
use winit::event::{DeviceEvent, DeviceId, StartCause, WindowEvent};
use winit::event_loop::{ActiveEventLoop, EventLoop};
use winit::keyboard::{Key, NamedKey};
use winit::platform::run_on_demand::EventLoopExtRunOnDemand;
use winit::window::WindowId;

/// Whether the system can leave a visible window without its frame.
const STARVES_WINDOWS: bool = cfg!(windows);
/// On such a system, all windows are painted when a requested frame is this late.
const OVERDUE: Duration = Duration::from_millis(100);
/// The debug log names each frame that takes longer.
const LONG_FRAME: Duration = Duration::from_millis(50);

/// Runs the windows, as [`eframe::run_native`] does. The window that is put into `needs_frame` gets one frame.
pub(crate) fn run(
    name: &str,
    mut options: NativeOptions,
    create: AppCreator<'_>,
    needs_frame: &Cell<Option<WindowId>>,
) -> eframe::Result {
    // winit lets a process make only one event loop, so it is kept for the next call.
    thread_local! {
        static EVENT_LOOP: Cell<Option<EventLoop<UserEvent>>> = const { Cell::new(None) };
    }
    let mut builder = EventLoop::with_user_event();
    if let Some(prepare) = options.event_loop_builder.take() {
        prepare(&mut builder);
    }
    let mut event_loop = match EVENT_LOOP.take().map_or_else(|| builder.build(), Ok) {
        // A program that uses this library had windows before, and eframe has kept their event loop.
        Err(EventLoopError::RecreationAttempt) => return eframe::run_native(name, options, create),
        built => built?,
    };
    let ctx = OnceCell::new();
    let create: AppCreator<'_> = Box::new(|creation| {
        ctx.get_or_init(|| creation.egui_ctx.clone());
        create(creation)
    });
    let mut handler = Handler {
        eframe: eframe::create_native(name, options, create, &event_loop),
        ctx: &ctx,
        needs_frame,
        press: None,
        text_window: None,
        characters: Vec::new(),
        windows: BTreeSet::new(),
        requested: BTreeMap::new(),
    };
    let result = event_loop.run_app_on_demand(&mut handler);
    drop(handler);
    EVENT_LOOP.set(Some(event_loop));
    Ok(result?)
}

/// What an event means for the order of frames.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Input {
    Press,
    /// The beginning and the end of a touch count as releases, too.
    Release,
    /// Anything that may share a frame, or be lost.
    Other,
}

impl Input {
    fn of(event: &WindowEvent) -> Self {
        let state = match event {
            WindowEvent::MouseInput { state, .. } => state,
            WindowEvent::KeyboardInput { event, .. } if !event.repeat => &event.state,
            WindowEvent::Touch(touch) if touch.phase != winit::event::TouchPhase::Moved => {
                return Self::Release;
            }
            _ => return Self::Other,
        };
        if state.is_pressed() { Self::Press } else { Self::Release }
    }
}

/// Whether this is a key that leaves the focus in a text field, unlike Enter, Tab or Escape.
fn is_character(event: &WindowEvent) -> bool {
    let WindowEvent::KeyboardInput { event, .. } = event else { return false };
    matches!(
        event.logical_key,
        Key::Character(_) | Key::Named(NamedKey::Space | NamedKey::Backspace)
    )
}

/// A frame that egui has asked for.
#[derive(Debug, Clone, Copy)]
struct RequestedFrame {
    due: Instant,
    /// How many passes its window had at that time.
    passes: u64,
}

/// Passes winit's events on to eframe, and adds the frames that the head of this file describes.
struct Handler<'a> {
    eframe: EframeWinitApplication<'a>,
    /// Empty until the first window is open.
    ctx: &'a OnceCell<Context>,
    needs_frame: &'a Cell<Option<WindowId>>,
    /// A press that eframe has not got yet. If its release is the next event, both share a frame.
    press: Option<(WindowId, WindowEvent)>,
    /// The window that had a text field in focus after its last click or key.
    text_window: Option<WindowId>,
    /// The keys with characters for that field that eframe has not got yet.
    characters: Vec<WindowEvent>,
    /// All open windows. eframe does not tell which viewport each has.
    windows: BTreeSet<WindowId>,
    /// The frames that windows wait for. It stays empty unless [`STARVES_WINDOWS`] is true.
    requested: BTreeMap<ViewportId, RequestedFrame>,
}

impl Handler<'_> {
    fn paint(&mut self, event_loop: &ActiveEventLoop, window: WindowId) {
        let began = Instant::now();
        self.eframe.window_event(event_loop, window, WindowEvent::RedrawRequested);
        if began.elapsed() > LONG_FRAME {
            tracing::debug!(ms = began.elapsed().as_millis(), "a long frame");
        }
    }

    /// Gives a window a frame with these events.
    fn paint_with(
        &mut self,
        event_loop: &ActiveEventLoop,
        window: WindowId,
        events: impl IntoIterator<Item = WindowEvent>,
    ) {
        // If the window's time is up already, eframe must notice that before it gets the input.
        self.eframe.new_events(event_loop, StartCause::Poll);
        for event in events {
            self.eframe.window_event(event_loop, window, event);
        }
        let Some(ctx) = self.ctx.get() else { return self.paint(event_loop, window) };
        let passes = ctx.cumulative_pass_nr_for(ViewportId::ROOT);
        self.paint(event_loop, window);
        // Only the first window has text fields.
        let is_first_window = ctx.cumulative_pass_nr_for(ViewportId::ROOT) > passes;
        self.text_window =
            if is_first_window && ctx.text_edit_focused() { Some(window) } else { None };
    }

    /// Gives the characters or the press that were held back a frame.
    fn paint_held_input(&mut self, event_loop: &ActiveEventLoop) {
        if let Some(window) = self.text_window
            && !self.characters.is_empty()
        {
            let characters = std::mem::take(&mut self.characters);
            self.paint_with(event_loop, window, characters);
        }
        if let Some((window, press)) = self.press.take() {
            self.paint_with(event_loop, window, [press]);
        }
    }

    fn note_request(&mut self, viewport: ViewportId, due: Instant) {
        let Some(ctx) = self.ctx.get() else { return };
        let new = RequestedFrame { due, passes: ctx.cumulative_pass_nr_for(viewport) };
        let pending = self.requested.entry(viewport).or_insert(new);
        if pending.passes < new.passes || due < pending.due {
            *pending = new;
        }
    }

    /// Paints all windows if one of them has waited too long.
    fn paint_overdue(&mut self, event_loop: &ActiveEventLoop) {
        let Some(ctx) = self.ctx.get() else { return };
        // A window that has had a pass since its request has got its frame.
        self.requested
            .retain(|viewport, frame| ctx.cumulative_pass_nr_for(*viewport) == frame.passes);
        let waiting = self.requested.len();
        self.requested.retain(|_, frame| frame.due.elapsed() < OVERDUE);
        if self.requested.len() < waiting {
            for window in self.windows.clone() {
                self.paint(event_loop, window);
            }
        }
    }
}

impl ApplicationHandler<UserEvent> for Handler<'_> {
    fn about_to_wait(&mut self, event_loop: &ActiveEventLoop) {
        self.paint_held_input(event_loop);
        if let Some(window) = self.needs_frame.take() {
            self.paint(event_loop, window);
        }
        self.paint_overdue(event_loop);
        self.eframe.about_to_wait(event_loop);
    }

    fn new_events(&mut self, event_loop: &ActiveEventLoop, cause: StartCause) {
        self.eframe.new_events(event_loop, cause);
    }

    fn resumed(&mut self, event_loop: &ActiveEventLoop) {
        self.eframe.resumed(event_loop);
    }

    fn user_event(&mut self, event_loop: &ActiveEventLoop, event: UserEvent) {
        if STARVES_WINDOWS && let UserEvent::RequestRepaint { viewport_id, when, .. } = &event {
            self.note_request(*viewport_id, *when);
        }
        self.eframe.user_event(event_loop, event);
    }

    fn window_event(&mut self, event_loop: &ActiveEventLoop, window: WindowId, event: WindowEvent) {
        if event == WindowEvent::Destroyed {
            self.windows.remove(&window);
        } else {
            self.windows.insert(window);
        }
        if self.text_window == Some(window) && self.press.is_none() && is_character(&event) {
            return self.characters.push(event);
        }
        let input = Input::of(&event);
        if input == Input::Release
            && let Some((_, press)) = self.press.take_if(|(pressed_in, _)| *pressed_in == window)
        {
            return self.paint_with(event_loop, window, [press, event]);
        }
        self.paint_held_input(event_loop);
        match input {
            Input::Press => self.press = Some((window, event)),
            Input::Release => self.paint_with(event_loop, window, [event]),
            Input::Other if event == WindowEvent::RedrawRequested => self.paint(event_loop, window),
            Input::Other => self.eframe.window_event(event_loop, window, event),
        }
    }

    fn device_event(&mut self, event_loop: &ActiveEventLoop, device: DeviceId, event: DeviceEvent) {
        self.eframe.device_event(event_loop, device, event);
    }

    fn exiting(&mut self, event_loop: &ActiveEventLoop) {
        self.eframe.exiting(event_loop);
    }
}
