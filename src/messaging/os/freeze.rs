//! Imitates SIGSTOP for a node that runs as tasks inside this process. While the node is frozen,
//! its tasks are not polled. Its sockets stay open, the system accepts bytes until its buffers are
//! full, and time passes. So the other ends see a process that hangs.

use std::future::{Future, poll_fn};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::sync::Notify;

/// Freezes and thaws the tasks of one node. Clones belong to the same node.
#[derive(Debug, Clone, Default)]
pub struct FreezeGate(Arc<Inner>);

#[derive(Debug, Default)]
struct Inner {
    frozen: AtomicBool,
    thawed: Notify,
}

impl FreezeGate {
    /// Stops the tasks without ending them, or lets them continue.
    pub fn freeze(&self, frozen: bool) {
        self.0.frozen.store(frozen, Ordering::Release);
        if !frozen {
            self.0.thawed.notify_waiters();
        }
    }

    #[must_use]
    pub fn is_frozen(&self) -> bool {
        self.0.frozen.load(Ordering::Acquire)
    }

    /// Runs `task`, and does not poll it while the gate is frozen. The task is polled again
    /// afterwards, so it misses no wake-up.
    pub(crate) async fn run<F: Future>(self, task: F) -> F::Output {
        let mut task = pin!(task);
        loop {
            // Created before `is_frozen` is read, so that no thaw is missed.
            let mut thawed = pin!(self.0.thawed.notified());
            let result = poll_fn(|context| {
                if self.is_frozen() {
                    return thawed.as_mut().poll(context).map(|()| None);
                }
                task.as_mut().poll(context).map(Some)
            });
            if let Some(output) = result.await {
                return output;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::mpsc;

    use super::*;

    #[tokio::test]
    async fn a_frozen_task_stops_and_continues() {
        let gate = FreezeGate::default();
        let (sender, mut receiver) = mpsc::unbounded_channel();
        let (output, mut results) = mpsc::unbounded_channel();
        let echo = async move {
            while let Some(number) = receiver.recv().await {
                output.send(number).expect("the test receives");
            }
        };
        let task = tokio::spawn(gate.clone().run(echo));
        for round in 0..3 {
            sender.send(round).expect("the task runs");
            assert_eq!(results.recv().await, Some(round));
            gate.freeze(true);
            sender.send(round).expect("the task runs");
            for _ in 0..10 {
                tokio::task::yield_now().await;
            }
            assert!(results.try_recv().is_err(), "the task is frozen");
            gate.freeze(false);
            assert_eq!(results.recv().await, Some(round));
        }
        gate.freeze(true);
        gate.freeze(false);
        drop(sender);
        task.await.expect("no panic");
    }
}
