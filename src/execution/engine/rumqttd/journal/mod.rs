//! The *journal* lets the rumqttd of a board with `persistence true` survive its end. rumqttd has no
//! disk, and forgets the open handshakes of each connection, so a disk alone would not be enough.
//!
//! rumqttd still accepts the connections, routes each message, and forwards the retained messages
//! to a subscription. The journal saves sessions, queues and retained messages in a [`Store`], and does
//! the handshakes of QoS 1 and 2. It also chooses the members of shared subscriptions, and answers
//! UNSUBSCRIBE, because rumqttd gets both wrong. The router sees only QoS 0, and no groups.
//!
//! ```text
//! client --> rumqttd's server --> codec --> state --> Store: commit
//!                                             |         \--> link --> rumqttd's router
//!                                             |                             |
//! client <-- rumqttd's server <-- codec <-- state <----- forwards ----------/
//! ```
//!
//! All of that runs in rumqttd's process. The lab has a [`JournalHandle`], which talks to that
//! process through its standard input and output (`control`).

mod codec;
mod control;
mod handle;
mod link;
mod queue;
mod records;
mod session;
mod state;
#[cfg(test)]
mod tests;

use std::io;
use std::path::Path;
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use rumqttd::local::LinkBuilder;
use rumqttd::{LinkType, Router, Server, ServerSettings};
use tokio::runtime::Runtime;
use tokio::sync::Notify;
use twinboard_messaging::broker::Record;
use twinboard_messaging::store::{Store, TableError};

use self::codec::JournalCodec;
pub(crate) use self::handle::{JournalEvent, JournalHandle, SavedState};
use self::link::RouterLink;
use self::state::State;

/// The name of the store in the engine's folder. The native broker's store cannot be shared,
/// because the session of a bridge means something else there.
pub(super) const FILE: &str = "journal.db";

/// What all connections share. They run on one thread, and `control` on a second one.
struct Journal {
    /// It is not locked during a commit, so the lab never waits for the disk. Lock it first.
    state: Mutex<State>,
    /// `None` once the process ends.
    store: Mutex<Option<Store>>,
    link: Mutex<RouterLink>,
    /// Why the broker cannot go on. From then on, no packet leaves it.
    failure: OnceLock<String>,
    must_end: Notify,
    /// The pipe to the lab.
    reports: io::Stdout,
}

impl Journal {
    /// Puts all changes on the disk, and then gives the new messages to the router. Only the thread
    /// of the connections may call this, so that commits keep their order.
    fn save_and_route(&self) {
        let changes = self.state.lock().take_changes();
        if self.has_failed() {
            return;
        }
        if let Some(store) = &mut *self.store.lock()
            && let Err(error) = commit(store, &changes.records)
        {
            let file = store.path().display();
            return self.fail(format!(
                "its journal {file} cannot be written: {error}; check that its disk has free space"
            ));
        }
        if let Err(error) = self.link.lock().publish(&changes.messages) {
            self.fail(format!("its router takes no messages: {error}"));
        }
        if changes.is_status_outdated {
            control::report_change(self);
        }
    }

    fn fail(&self, reason: String) {
        self.failure.get_or_init(|| reason);
        self.must_end.notify_one();
    }

    fn has_failed(&self) -> bool {
        self.failure.get().is_some()
    }
}

fn commit(store: &mut Store, records: &[Record]) -> Result<(), TableError> {
    if records.is_empty() {
        return Ok(());
    }
    store.commit(records)?;
    if store.has_free_pages() {
        store.release_pages()?;
    }
    Ok(())
}

/// Runs rumqttd with the journal in `file`, until it is told to stop, the lab is gone, or the file
/// cannot be written.
pub(super) fn run(
    runtime: Runtime,
    router: Router,
    mut settings: ServerSettings,
    file: &Path,
    reports: io::Stdout,
) -> io::Result<()> {
    let (store, stored) = Store::open(file).map_err(io::Error::other)?;
    let router = router.spawn();
    let for_links = router.clone();
    let mut link = RouterLink::open(Box::new(move |client, is_clean| {
        let builder = LinkBuilder::new(client, for_links.clone()).clean_session(is_clean);
        let (sender, receiver, _connack) = builder.build().map_err(link::error)?;
        Ok((sender, receiver))
    }))?;
    let state = State::restore(&stored);
    // In this order, the sessions do not get the retained messages again.
    for (client, session) in &stored.sessions {
        link.restore_session(client, session.subscriptions.keys())?;
    }
    link.publish(state.retained())?;
    drop(stored);
    let journal = Arc::new(Journal {
        state: Mutex::new(state),
        store: Mutex::new(Some(store)),
        link: Mutex::new(link),
        failure: OnceLock::new(),
        must_end: Notify::new(),
        reports,
    });
    control::answer_the_lab(Arc::clone(&journal), runtime.handle().clone())?;
    // rumqttd uses this only to end a batch of packets, which the codec must decide.
    settings.connections.max_inflight_count = usize::MAX;
    let mut server = Server::new(settings, router, JournalCodec::new(Arc::clone(&journal)));
    let outcome = runtime.block_on(async {
        tokio::select! {
            biased;
            stopped = stop_signal() => stopped,
            () = journal.must_end.notified() => Ok(()),
            ended = server.start(LinkType::Remote) => ended.map_err(link::error),
        }
    });
    // This ends all connections, whose wills are saved.
    drop(runtime);
    journal.store.lock().take();
    match journal.failure.get() {
        Some(reason) => Err(io::Error::other(reason.clone())),
        None => outcome,
    }
}

#[cfg(unix)]
async fn stop_signal() -> io::Result<()> {
    use tokio::signal::unix::{SignalKind, signal};
    signal(SignalKind::terminate())?.recv().await;
    Ok(())
}

/// Without signals, the lab kills the process.
#[cfg(not(unix))]
async fn stop_signal() -> io::Result<()> {
    std::future::pending().await
}
