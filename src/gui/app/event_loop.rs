//! eframe's event loop on Linux, which paints two kinds of frames that eframe would not:
//!
//! - A window that has got a click or a key is painted before all others. If a window has to wait 250 ms for its frame,
//!   eframe 0.37 takes it for hidden, and drops its input or gives it to another window. That happens on a busy machine.
//! - A Wayland compositor asks a window that is out of sight for no frames. But egui opens and closes the other windows only
//!   in a frame of the first one, the Lab.

use std::cell::Cell;

use eframe::{AppCreator, EframeWinitApplication, NativeOptions, UserEvent};
use winit::application::ApplicationHandler;
use winit::error::EventLoopError;
use winit::event::{DeviceEvent, DeviceId, StartCause, WindowEvent};
use winit::event_loop::{ActiveEventLoop, EventLoop};
use winit::platform::run_on_demand::EventLoopExtRunOnDemand;
use winit::window::WindowId;

/// Runs the windows, as [`eframe::run_native`] does. The window that is put into `needs_frame` gets one frame.
pub(crate) fn run<'a>(
    name: &str,
    mut options: NativeOptions,
    create: AppCreator<'a>,
    needs_frame: &'a Cell<Option<WindowId>>,
) -> eframe::Result {
    // A process can make only one.
    thread_local!(static EVENT_LOOP: Cell<Option<EventLoop<UserEvent>>> = const { Cell::new(None) });
    let mut builder = EventLoop::with_user_event();
    if let Some(prepare) = options.event_loop_builder.take() {
        prepare(&mut builder);
    }
    let mut event_loop = match EVENT_LOOP.take().map_or_else(|| builder.build(), Ok) {
        // A program that uses this library had windows before, and eframe has kept their event loop.
        Err(EventLoopError::RecreationAttempt) => return eframe::run_native(name, options, create),
        built => built?,
    };
    let eframe = eframe::create_native(name, options, create, &event_loop);
    let result =
        event_loop.run_app_on_demand(&mut Handler { eframe, needs_frame, has_input: None });
    EVENT_LOOP.set(Some(event_loop));
    Ok(result?)
}

struct Handler<'a> {
    eframe: EframeWinitApplication<'a>,
    needs_frame: &'a Cell<Option<WindowId>>,
    /// The window with a click or a key that no frame has seen.
    has_input: Option<WindowId>,
}

impl ApplicationHandler<UserEvent> for Handler<'_> {
    fn about_to_wait(&mut self, event_loop: &ActiveEventLoop) {
        for window in [self.has_input.take(), self.needs_frame.take()].into_iter().flatten() {
            self.eframe.window_event(event_loop, window, WindowEvent::RedrawRequested);
        }
        self.eframe.about_to_wait(event_loop);
    }

    fn new_events(&mut self, event_loop: &ActiveEventLoop, cause: StartCause) {
        self.eframe.new_events(event_loop, cause);
    }

    fn resumed(&mut self, event_loop: &ActiveEventLoop) {
        self.eframe.resumed(event_loop);
    }

    fn user_event(&mut self, event_loop: &ActiveEventLoop, event: UserEvent) {
        self.eframe.user_event(event_loop, event);
    }

    fn window_event(&mut self, event_loop: &ActiveEventLoop, window: WindowId, event: WindowEvent) {
        let is_frame = event == WindowEvent::RedrawRequested;
        let is_input = matches!(
            event,
            WindowEvent::MouseInput { .. }
                | WindowEvent::KeyboardInput { .. }
                | WindowEvent::Touch(_)
        );
        if let Some(other) =
            self.has_input.take_if(|_| is_frame || is_input).filter(|other| *other != window)
        {
            self.eframe.window_event(event_loop, other, WindowEvent::RedrawRequested);
        }
        if is_input {
            // If the window's time is up already, eframe must notice that before it gets the input.
            self.eframe.new_events(event_loop, StartCause::Poll);
            self.has_input = Some(window);
        }
        self.eframe.window_event(event_loop, window, event);
    }

    fn device_event(&mut self, event_loop: &ActiveEventLoop, device: DeviceId, event: DeviceEvent) {
        self.eframe.device_event(event_loop, device, event);
    }

    fn exiting(&mut self, event_loop: &ActiveEventLoop) {
        self.eframe.exiting(event_loop);
    }
}
