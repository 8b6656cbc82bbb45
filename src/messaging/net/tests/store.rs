//! Replaces a broker's SQLite store with one in memory. A test can hold back its commits, to see
//! what the broker does while they are not durable yet.

use std::sync::{Arc, Mutex};

use crate::broker::Commit;
use crate::broker::durable::StoredState;
use crate::net::{DurableStore, OpenStore, StoreReporter};
use crate::store::WriterEvent;

/// The store, and the test's access to it. Clones are the same store.
#[derive(Clone, Default)]
pub(crate) struct Store(Arc<Mutex<Inner>>);

#[derive(Default)]
struct Inner {
    stored_state: StoredState,
    reporter: Option<StoreReporter>,
    waiting: Vec<Commit>,
    holding: bool,
    ended: Option<&'static str>,
}

impl Store {
    pub(crate) fn open(&self) -> OpenStore {
        let store = self.clone();
        Box::new(move |reporter| {
            store.with_inner(|inner| inner.reporter = Some(reporter));
            Ok(Box::new(store))
        })
    }

    fn with_inner<T>(&self, work: impl FnOnce(&mut Inner) -> T) -> T {
        work(&mut self.0.lock().expect("no panic"))
    }

    /// Holds back all commits until [`Self::release`] is called.
    pub(crate) fn hold(&self) {
        self.with_inner(|inner| inner.holding = true);
    }

    /// Completes the waiting commits, and holds back no later ones.
    pub(crate) fn release(&self) {
        self.with_inner(|inner| {
            inner.holding = false;
            inner.commit();
        });
    }

    pub(crate) fn stored_state(&self) -> StoredState {
        self.with_inner(|inner| inner.stored_state.clone())
    }

    /// Whether a commit was submitted that is held back.
    pub(crate) fn has_waiting_commit(&self) -> bool {
        self.with_inner(|inner| !inner.waiting.is_empty())
    }

    /// How the broker has ended the store: "stopped" or "abandoned".
    pub(crate) fn ended(&self) -> Option<&'static str> {
        self.with_inner(|inner| inner.ended)
    }
}

impl Inner {
    fn commit(&mut self) {
        for commit in self.waiting.drain(..) {
            commit.records.iter().for_each(|record| self.stored_state.apply(record));
            if let Some(reporter) = &self.reporter {
                reporter.report(WriterEvent::Committed { number: commit.number });
            }
        }
    }
}

impl DurableStore for Store {
    fn submit(&mut self, commit: Commit) {
        self.with_inner(|inner| {
            assert!(inner.waiting.is_empty(), "one commit at a time");
            inner.waiting.push(commit);
            if !inner.holding {
                inner.commit();
            }
        });
    }

    fn stop(self: Box<Self>) -> Result<(), String> {
        self.with_inner(|inner| {
            inner.ended = Some("stopped");
            if inner.waiting.is_empty() { Ok(()) } else { Err("the disk is full".to_owned()) }
        })
    }

    fn abandon(self: Box<Self>) {
        self.with_inner(|inner| inner.ended = Some("abandoned"));
    }
}
