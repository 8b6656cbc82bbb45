//! The handle of a running program: sends commands, shows the state, and ends the program.
//!
//! This file knows nothing of MQTT except messages.

use std::panic;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use thiserror::Error;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;

use crate::mqtt::Message;
use crate::os::freeze::FreezeGate;
use crate::program::{Input, ProgramState};

/// How many commands may wait. The task takes them faster than a person can click.
pub(super) const MAX_COMMANDS: usize = 256;

/// A command was not accepted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("the program accepts no commands: it has ended, or {MAX_COMMANDS} commands already wait")]
pub struct CommandError;

/// The handle of a running program. Dropping it kills the program.
#[derive(Debug)]
pub struct Handle {
    pub(super) commands: mpsc::Sender<Command>,
    pub(super) state: watch::Receiver<Arc<ProgramState>>,
    pub(super) is_finished: Arc<AtomicBool>,
    pub(super) is_timer_held: Arc<AtomicBool>,
    /// Pauses the program's task. Meanwhile the connection stays open, and what the broker sends waits.
    pub gate: FreezeGate,
    pub(super) task: JoinHandle<()>,
}

/// A command to the program's task.
#[derive(Debug)]
pub enum Command {
    /// An input from a person: a click or a request for numbers.
    Input(Input),
    /// Publishes a message over the program's connection. The program does not notice this. Without
    /// a connection, the message waits for the next one.
    Publish(Message),
    /// Ends the wait before the next dial.
    RetryNow,
    /// Ends the program: see [`Handle::stop`].
    Stop,
}

impl Handle {
    /// Gives the program's task a command.
    ///
    /// # Errors
    /// The program has ended, or too many commands wait. The command is dropped.
    pub fn send(&self, command: Command) -> Result<(), CommandError> {
        self.commands.try_send(command).map_err(|_| CommandError)
    }

    /// Holds the program's timer, or releases it. While it is held, the program gets no
    /// [`Input::Time`], but all other inputs.
    pub fn hold_timer(&self, is_held: bool) -> Result<(), CommandError> {
        self.is_timer_held.store(is_held, Ordering::Release);
        if is_held { Ok(()) } else { self.send(Command::Input(Input::Time)) }
    }

    /// The current state of the program.
    pub fn state(&self) -> Arc<ProgramState> {
        self.state.borrow().clone()
    }

    /// The state of the program, also after its end.
    pub fn watch_state(&self) -> watch::Receiver<Arc<ProgramState>> {
        self.state.clone()
    }

    /// See [`Program::is_finished`](crate::program::Program::is_finished).
    pub fn is_finished(&self) -> bool {
        self.is_finished.load(Ordering::Acquire)
    }

    /// Whether its task has ended without being asked to, which only happens after a defect.
    pub fn has_ended(&self) -> bool {
        self.task.is_finished()
    }

    /// Ends the program politely: waits until the broker has acknowledged all publications, sends
    /// DISCONNECT, and lets the broker close the connection. This takes at most one second.
    ///
    /// # Panics
    /// If the program's task panicked.
    pub async fn stop(mut self) {
        self.gate.freeze(false);
        // Sending fails only if the task has already ended.
        if self.commands.send(Command::Stop).await.is_ok() {
            tracing::debug!("asked the program to stop");
        }
        self.wait_for_end().await;
    }

    /// Ends the program like a killed process: the connection closes without DISCONNECT.
    ///
    /// # Panics
    /// If the program's task panicked.
    pub async fn kill(mut self) {
        self.task.abort();
        self.wait_for_end().await;
    }

    async fn wait_for_end(&mut self) {
        if let Err(error) = (&mut self.task).await
            && error.is_panic()
        {
            panic::resume_unwind(error.into_panic());
        }
    }
}

impl Drop for Handle {
    fn drop(&mut self) {
        self.task.abort();
    }
}
