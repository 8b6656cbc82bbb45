//! Connects a running broker with its store. The broker submits a commit through [`DurableStore`],
//! and learns through [`StoreReporter`] when it is durable. The trait lets tests and `disk.rs`
//! replace or wrap the SQLite store.

use std::io;

use super::inbox::{InternalEvent, InternalSender};
use crate::broker::{Commit, Input, Settings, StoredState};
use crate::standby::take_over_by_hand;
use crate::store::{Store, TableError, Writer, WriterEvent};

/// A broker's store, which works on a thread of its own.
pub trait DurableStore: Send {
    /// Starts a commit without waiting for it. The result goes to the [`StoreReporter`]. The broker
    /// submits the next commit only after this one is reported as committed.
    fn submit(&mut self, commit: Commit);

    /// Commits everything that was submitted, and closes the store. Blocks until that is done.
    ///
    /// # Errors
    /// With the reason, when a submitted commit could not be made durable.
    fn stop(self: Box<Self>) -> Result<(), String>;

    /// Ends the store as a power failure does: nothing more is written. Blocks for a short time.
    fn abandon(self: Box<Self>);
}

/// Opens a broker's store, which will report to the given reporter.
pub type OpenStore = Box<dyn FnOnce(StoreReporter) -> io::Result<Box<dyn DurableStore>> + Send>;

/// Sends reports from a store's thread to its broker. If the broker has ended, they are ignored.
#[derive(Debug, Clone)]
pub struct StoreReporter(pub(super) InternalSender);

impl StoreReporter {
    pub fn report(&self, event: WriterEvent) {
        self.0.send(match event {
            WriterEvent::Committed { number } => InternalEvent::Committed { number },
            WriterEvent::Failing { number: _, reason } => {
                InternalEvent::Input(Input::StoreFails { reason })
            }
            WriterEvent::Full { reason } => InternalEvent::Input(Input::StoreFull { reason }),
        });
    }
}

/// Completes a takeover by hand; call it before a broker starts. If the store was written by a
/// standby, and the settings have no `standby` any more, the copy of the primary's state becomes
/// this broker's own state.
///
/// # Errors
/// If the store cannot save that.
pub fn adopt_copy(
    settings: &Settings,
    store: &mut Store,
    state: &mut StoredState,
) -> Result<(), TableError> {
    if settings.standby.is_none()
        && let Some(new_role) = take_over_by_hand(state)
    {
        store.commit(&[new_role])?;
    }
    Ok(())
}

/// Saves a broker's state in `store`, on a thread that is named after the broker.
pub fn sqlite_store(store: Store, name: &str) -> OpenStore {
    let name = name.to_owned();
    Box::new(move |reporter| {
        Ok(Box::new(Writer::spawn(&name, store, move |event| reporter.report(event))?))
    })
}

impl DurableStore for Writer {
    fn submit(&mut self, commit: Commit) {
        Self::submit(self, commit);
    }

    fn stop(self: Box<Self>) -> Result<(), String> {
        Self::stop(*self).map_err(|error| error.to_string())
    }

    fn abandon(self: Box<Self>) {
        Self::abandon(*self);
    }
}
