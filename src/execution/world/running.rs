//! The handle of a world that has its own thread. Its owner, such as a window, sends commands and
//! receives snapshots, and need not know whether the world runs in real time (`live::start`) or in
//! simulated time (`run::timeline`).

use std::io;
use std::sync::Arc;
use std::thread::{self, JoinHandle};

use crossbeam_channel::{Receiver, Sender};
use twinboard_configuration::system::Command;

use super::request::Request;
use super::snapshot::Snapshot;

/// The handle of a running world.
#[derive(Debug)]
pub struct RunningWorld {
    /// Takes [commands](Command), with `.into()`. The world ends when the last sender is dropped.
    pub requests: Sender<Request>,
    /// Gives the newest snapshot. Older ones are dropped.
    pub snapshots: Receiver<Arc<Snapshot>>,
    thread: JoinHandle<()>,
}

impl RunningWorld {
    /// Starts the thread of a world that reads `requests` and makes `snapshots`.
    pub(crate) fn spawn(
        name: &str,
        requests: Sender<Request>,
        snapshots: Receiver<Arc<Snapshot>>,
        run: impl FnOnce() + Send + 'static,
    ) -> io::Result<Self> {
        let thread = thread::Builder::new().name(name.to_owned()).spawn(run)?;
        Ok(Self { requests, snapshots, thread })
    }

    /// Ends the world and waits for its thread. A live world stops all nodes cleanly.
    ///
    /// # Panics
    /// If the world's thread panicked, which is a defect.
    pub fn end(self) {
        if self.requests.send(Command::Quit.into()).is_err() {
            tracing::debug!("the world has ended already");
        }
        if let Err(panic) = self.thread.join() {
            std::panic::resume_unwind(panic);
        }
    }
}
