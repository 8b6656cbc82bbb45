//! Gives each host of the live world one thread with a tokio runtime. It runs the host's broker,
//! its balancer, and their cables.
//!
//! A packet on its way through cable and broker then wakes no other thread. That saves more time
//! than a second thread could, and hosts do not wait for each other.

use std::io;
use std::thread::{self, JoinHandle};

use tokio::runtime::{Builder, Handle};
use tokio::sync::oneshot;

/// Dropping this ends the thread and its tasks.
pub(crate) struct HostThread {
    pub handle: Handle,
    /// Dropping this sender ends the thread. It and `thread` are `None` only during `drop`.
    end: Option<oneshot::Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl HostThread {
    /// # Errors
    /// If the operating system gives no thread.
    pub(crate) fn start() -> io::Result<Self> {
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let handle = runtime.handle().clone();
        let (end, ended) = oneshot::channel();
        // Ends when the sender is dropped.
        let work = move || drop(runtime.block_on(ended));
        let thread = thread::Builder::new().name("board".to_owned()).spawn(work)?;
        Ok(Self { handle, end: Some(end), thread: Some(thread) })
    }
}

impl Drop for HostThread {
    fn drop(&mut self) {
        drop(self.end.take());
        if let Some(thread) = self.thread.take()
            && thread.join().is_err()
        {
            // A task's panic is passed on where the task is awaited.
            tracing::error!("the thread of a host panicked");
        }
    }
}
