//! The [`Outbox`] is how a window acts on a click. It has one channel to the world, and one to the
//! application, which opens and closes the windows. Only [`Outbox::send_quit`] may block.
//!
//! ```text
//! window --- Request ----> world
//!        --- AppRequest -> application: this window was closed, show only one window
//! ```

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crossbeam_channel::{Receiver, SendTimeoutError, Sender, TrySendError};
use egui::{Context, ViewportId};
use twinboard_configuration::system::{Command, HostName, NodeName};
use twinboard_execution::world::request::{LiveRequest, Request};

/// How long to wait until a busy world takes the last command.
const QUIT_TIMEOUT: Duration = Duration::from_secs(5);
const WORLD_IS_BUSY: &str =
    "too many commands are waiting, so the last one was not sent. Try again in a moment";

/// What a window asks of the application, not of the world.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum AppRequest {
    /// The user closed this program's window.
    WindowClosed(NodeName),
    /// Show this program's window again, if the user had it open.
    Reopen(NodeName),
    /// Show this program in a window of its own.
    OwnWindow(NodeName),
    /// Add a client to this host's broker.
    AddClient(HostName),
    /// Switch between the Lab as the only window, and a window for each program.
    ToggleWindows,
    /// Switch between the normal size and that for a projector.
    ToggleEnlarged,
    /// Act on the packet that waits in slow motion.
    Step(Step),
    /// Show the Lab's list of keys.
    Help,
    /// Show why the user's last action had no effect.
    Failed(String),
}

/// What the user does with the packet that waits in slow motion.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Step {
    Next,
    Break,
}

/// Sends requests. Every window has a clone.
#[derive(Debug, Clone)]
pub(crate) struct Outbox {
    world: Sender<Request>,
    app: Sender<AppRequest>,
    ctx: Context,
    /// See [`Self::sent`].
    sent: Arc<AtomicU64>,
    /// See [`Self::has_just_published`].
    has_just_published: Arc<AtomicBool>,
    /// See [`Self::publisher`].
    publisher: Arc<Mutex<Option<NodeName>>>,
}

impl Outbox {
    /// An outbox that sends to `world`, and the receiver of the application's requests.
    pub(crate) fn new(ctx: &Context, world: Sender<Request>) -> (Self, Receiver<AppRequest>) {
        let (app, receiver) = crossbeam_channel::unbounded();
        let sent = Arc::default();
        let publisher = Arc::default();
        (
            Self {
                world,
                app,
                ctx: ctx.clone(),
                sent,
                has_just_published: Arc::default(),
                publisher,
            },
            receiver,
        )
    }

    /// Sends a request to the world without waiting. If the channel is full, the Lab shows an error.
    pub(crate) fn send(&self, request: impl Into<Request>) {
        self.try_send(request);
    }

    /// As [`Self::send`]. Returns whether the world has taken the request.
    pub(crate) fn try_send(&self, request: impl Into<Request>) -> bool {
        let request = request.into();
        self.sent.fetch_add(1, Ordering::Relaxed);
        if let Request::Command(command) = &request {
            let publishes = matches!(
                command,
                Command::Publish { .. }
                    | Command::Message { .. }
                    | Command::Toggle { .. }
                    | Command::Set { .. }
            );
            self.has_just_published.store(publishes, Ordering::Relaxed);
            match command {
                Command::Publish { program, .. } | Command::Message { program, .. } => {
                    *self.publisher() = Some(program.clone());
                }
                Command::Toggle { .. } | Command::Set { .. } | Command::FreshStart => {
                    *self.publisher() = None;
                }
                _ => {}
            }
        }
        if matches!(request, Request::Live(LiveRequest::ChangeWithState(..))) {
            self.has_just_published.store(false, Ordering::Relaxed);
            *self.publisher() = None;
        }
        self.send_unasked(request)
    }

    /// As [`Self::try_send`], for a request that does not count as something that the user has done.
    pub(crate) fn send_unasked(&self, request: Request) -> bool {
        match self.world.try_send(request) {
            Ok(()) => return true,
            Err(TrySendError::Full(_)) => {
                self.request(AppRequest::Failed(WORLD_IS_BUSY.to_owned()));
            }
            // The windows close by themselves after the world has ended.
            Err(TrySendError::Disconnected(_)) => tracing::debug!("the world has ended already"),
        }
        false
    }

    /// The program that the user has last told to publish, unless a sensor was clicked since.
    pub(crate) fn publisher(&self) -> MutexGuard<'_, Option<NodeName>> {
        self.publisher.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether the last command has told a program to publish, or has changed a sensor.
    pub(crate) fn has_just_published(&self) -> bool {
        self.has_just_published.load(Ordering::Relaxed)
    }

    /// How many requests all windows have sent to the world for the user.
    pub(crate) fn sent(&self) -> u64 {
        self.sent.load(Ordering::Relaxed)
    }

    /// Tells the world to end. This waits if the channel is full, because the program waits for the
    /// world and would hang if the command were lost.
    #[cfg_attr(
        target_arch = "wasm32",
        expect(clippy::disallowed_methods, reason = "a page returns before it")
    )]
    pub(crate) fn send_quit(&self) {
        // A page must not wait, and need not: it drops its run together with the windows.
        if self.world.try_send(Command::Quit.into()).is_ok() || cfg!(target_arch = "wasm32") {
            return;
        }
        match self.world.send_timeout(Command::Quit.into(), QUIT_TIMEOUT) {
            Ok(()) => {}
            Err(SendTimeoutError::Timeout(_)) => {
                tracing::error!(
                    "the system accepted no command for 5 s, so it could not be stopped"
                );
            }
            Err(SendTimeoutError::Disconnected(_)) => {
                tracing::debug!("the world has ended already");
            }
        }
    }

    /// Sends a request to the application and wakes it.
    pub(crate) fn request(&self, request: AppRequest) {
        // The application holds the receiver while there are windows.
        if let Err(error) = self.app.send(request) {
            tracing::debug!(%error, "the application has ended already");
        }
        self.ctx.request_repaint_of(ViewportId::ROOT);
    }
}

#[cfg(test)]
mod tests {
    use twinboard_execution::world::request::LiveRequest;

    use super::*;

    #[test]
    fn a_full_channel_is_an_error_and_an_ended_world_is_not() {
        let (sender, commands) = crossbeam_channel::bounded(1);
        let (outbox, requests) = Outbox::new(&Context::default(), sender);
        outbox.send(Command::FreshStart);
        assert!(requests.try_recv().is_err());
        outbox.send(Command::Console("mosquitto_sub -t a -u ann -P secret".into()));
        outbox.send(LiveRequest::Decline);
        let failed = AppRequest::Failed(WORLD_IS_BUSY.to_owned());
        assert_eq!(requests.try_iter().collect::<Vec<_>>(), [failed.clone(), failed]);
        assert_eq!(commands.try_iter().count(), 1);
        drop(commands);
        outbox.send(Command::FreshStart);
        outbox.send_quit();
        assert!(requests.try_recv().is_err());
    }
}
