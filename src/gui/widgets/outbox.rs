//! What windows send: commands to the world, and requests to the application. Only
//! [`Outbox::send_quit`] may block.
//!
//! ```text
//! window --- Command ----> world
//!        --- AppRequest -> application: this window was closed, show only one window
//! ```

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crossbeam_channel::{Receiver, SendTimeoutError, Sender, TrySendError};
use egui::{Context, ViewportId};

use crate::system::{Command, HostName, NodeName};

/// How long to wait until a busy world takes the last command.
const QUIT_TIMEOUT: Duration = Duration::from_secs(5);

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
    /// A command could not be sent; the text says why.
    CommandFailed(String),
}

/// Sends commands and requests. Every window has a clone.
#[derive(Debug, Clone)]
pub(crate) struct Outbox {
    commands: Sender<Command>,
    requests: Sender<AppRequest>,
    ctx: Context,
    sent: Arc<AtomicU64>,
    publisher: Arc<Mutex<Option<NodeName>>>,
}

impl Outbox {
    /// An outbox that sends to `commands`, and the receiver of the application's requests.
    pub(crate) fn new(ctx: &Context, commands: Sender<Command>) -> (Self, Receiver<AppRequest>) {
        let (sender, receiver) = crossbeam_channel::unbounded();
        (
            Self {
                commands,
                requests: sender,
                ctx: ctx.clone(),
                sent: Arc::default(),
                publisher: Arc::default(),
            },
            receiver,
        )
    }

    /// Sends `command` without waiting. If the channel is full, the Lab shows an error.
    pub(crate) fn send(&self, command: Command) {
        self.sent.fetch_add(1, Ordering::Relaxed);
        match &command {
            Command::Publish { program, .. } | Command::Message { program, .. } => {
                *self.publisher() = Some(program.clone());
            }
            Command::Toggle { .. } | Command::Set { .. } | Command::FreshStart => {
                *self.publisher() = None;
            }
            _ => {}
        }
        match self.commands.try_send(command) {
            Ok(()) => {}
            Err(TrySendError::Full(command)) => self.request(AppRequest::CommandFailed(format!(
                "too many commands are waiting, so this one was not sent: {command:?}. Try again \
                 in a moment."
            ))),
            // The windows close by themselves after the world has ended.
            Err(TrySendError::Disconnected(command)) => {
                tracing::debug!(?command, "the world has ended already");
            }
        }
    }

    /// The program that the user has last told to publish, unless a sensor was clicked since.
    pub(crate) fn publisher(&self) -> MutexGuard<'_, Option<NodeName>> {
        self.publisher.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// How many commands all windows have sent.
    pub(crate) fn sent(&self) -> u64 {
        self.sent.load(Ordering::Relaxed)
    }

    /// Tells the world to end. This waits if the channel is full, because the program waits for the
    /// world and would hang if the command were lost.
    pub(crate) fn send_quit(&self) {
        // A browser has no clock for the timeout, and its channel has room here.
        if self.commands.try_send(Command::Quit).is_ok() {
            return;
        }
        match self.commands.send_timeout(Command::Quit, QUIT_TIMEOUT) {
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
        if let Err(error) = self.requests.send(request) {
            tracing::debug!(%error, "the application has ended already");
        }
        self.ctx.request_repaint_of(ViewportId::ROOT);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_channel_is_an_error_and_an_ended_world_is_not() {
        let (sender, commands) = crossbeam_channel::bounded(1);
        let (outbox, requests) = Outbox::new(&Context::default(), sender);
        outbox.send(Command::FreshStart);
        assert!(requests.try_recv().is_err());
        outbox.send(Command::FreshStart);
        let Ok(AppRequest::CommandFailed(reason)) = requests.try_recv() else {
            panic!("no request was sent")
        };
        assert!(reason.contains("FreshStart") && reason.contains("Try again"), "{reason}");
        assert_eq!(commands.try_iter().count(), 1);
        drop(commands);
        outbox.send(Command::FreshStart);
        outbox.send_quit();
        assert!(requests.try_recv().is_err());
    }
}
