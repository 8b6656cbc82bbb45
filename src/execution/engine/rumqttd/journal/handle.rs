//! What the lab knows of a rumqttd with a journal: what it has on its disk at its start, and its
//! status while it runs. Both have the form in which Twinboard's own broker gives them.

use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader};
use std::path::Path;
use std::process::{ChildStdin, ChildStdout};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::timeout;
use twinboard_messaging::broker::durable::Digest;
use twinboard_messaging::broker::inventory::Inventory;
use twinboard_messaging::broker::status::MAX_RETAINED;
use twinboard_messaging::broker::topics::TopicMessage;
use twinboard_messaging::broker::{Broker, Settings, Status};
use twinboard_messaging::mqtt::{ClientId, Message, PacketId, Topic};
use twinboard_messaging::net::Clock;
use twinboard_messaging::store::{Store, StoreError};

use super::FILE;
use super::control::{Report, Request, SessionReport, StatusUpdate, write_line};
use super::state::changes_retained;

/// The lab waits this long for a status. After that, it shows the last one until the answer comes.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);

/// What a journal has before its broker starts.
pub(crate) struct SavedState {
    pub inventory: Inventory,
    /// The QoS 2 messages whose PUBREL has not come.
    pub unreleased: Vec<(ClientId, PacketId, Digest)>,
    mirror: Mirror,
}

impl SavedState {
    /// Reads the journal in the engine's folder, or creates an empty one.
    pub(crate) fn read(folder: &Path) -> Result<Self, StoreError> {
        let (_store, stored) = Store::open(&folder.join(FILE))?;
        // This core never runs. It only lists the state, with the usual limits.
        let settings = Settings { persistence: true, trace: true, ..Settings::default() };
        let lister = Broker::new(Duration::ZERO, settings, &stored, 0);
        let retained = stored
            .retained
            .iter()
            .map(|(topic, retained)| (topic.clone(), Arc::clone(&stored.messages[&retained.id])));
        let mirror =
            Mirror { status: lister.status(), retained: retained.collect(), answer: Answer::Here };
        let unreleased = stored.sessions.iter().flat_map(|(client, session)| {
            session.received.iter().map(|(id, digest)| (client.clone(), *id, *digest))
        });
        Ok(Self { inventory: lister.inventory(), unreleased: unreleased.collect(), mirror })
    }
}

/// The lab's copy of the broker's status.
struct Mirror {
    status: Status,
    retained: BTreeMap<Topic, Arc<Message>>,
    answer: Answer,
}

/// Where the answer to the last request for the status is.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Answer {
    Here,
    Awaited,
    Late,
}

impl Mirror {
    fn update(&mut self, update: StatusUpdate, now: Duration) -> io::Result<()> {
        let status = &mut self.status;
        status.sessions = update.sessions.into_iter().map(SessionReport::into_status).collect();
        for report in update.last_messages {
            let message = report.message()?;
            let topic = message.topic.clone();
            status.topics.publish(&topic, TopicMessage::new(&message, Some(now), report.publisher));
            if !changes_retained(&message) {
                continue;
            }
            status.topics.retain_last(&topic);
            if message.payload.is_empty() {
                self.retained.remove(&topic);
            } else {
                self.retained.insert(topic, Arc::new(message));
            }
        }
        status.retained = self.retained.len();
        status.retained_messages = self.retained.values().take(MAX_RETAINED).cloned().collect();
        Ok(())
    }
}

pub(crate) enum JournalEvent {
    StatusChanged,
    /// [`JournalHandle::end_session`] has had its effect.
    SessionEnded(ClientId),
}

/// The lab's end of the pipes. The broker stops when this is dropped.
pub(crate) struct JournalHandle {
    requests: ChildStdin,
    mirror: watch::Sender<Mirror>,
}

impl JournalHandle {
    /// `on_event` is called from another thread, which ends with the process.
    pub(crate) fn new(
        (requests, reports): (ChildStdin, ChildStdout),
        saved: SavedState,
        clock: Clock,
        on_event: impl FnMut(JournalEvent) + Send + 'static,
    ) -> io::Result<Self> {
        let mirror = watch::Sender::new(saved.mirror);
        let handle = Self { requests, mirror: mirror.clone() };
        std::thread::Builder::new().name("rumqttd status".to_owned()).spawn(move || {
            if let Err(error) = read_reports(reports, &mirror, clock, on_event) {
                // A killed rumqttd may leave half a line.
                if error.kind() != io::ErrorKind::UnexpectedEof {
                    tracing::error!(%error, "the status of rumqttd cannot be read");
                }
            }
            mirror.send_modify(|mirror| mirror.answer = Answer::Late);
        })?;
        Ok(handle)
    }

    /// Asks the broker, which must not be frozen, for its present status.
    pub(crate) async fn refresh(&self) {
        if !self.change_answer(Answer::Here, Answer::Awaited) {
            return;
        }
        if let Err(error) = write_line(&self.requests, &Request::Status) {
            return tracing::debug!(%error, "rumqttd has ended, which the lab notices by itself");
        }
        let mut changes = self.mirror.subscribe();
        let answered = changes.wait_for(|mirror| mirror.answer != Answer::Awaited);
        if timeout(ANSWER_TIMEOUT, answered).await.is_err() {
            self.change_answer(Answer::Awaited, Answer::Late);
        }
    }

    /// Returns whether the answer was `from`. Otherwise it stays as it is.
    fn change_answer(&self, from: Answer, to: Answer) -> bool {
        self.mirror.send_if_modified(|mirror| {
            let is_expected = mirror.answer == from;
            if is_expected {
                mirror.answer = to;
            }
            is_expected
        })
    }

    /// The status at the last [`Self::refresh`].
    pub(crate) fn status(&self) -> Status {
        self.mirror.borrow().status.clone()
    }

    /// Ends a session, unless its client is connected.
    pub(crate) fn end_session(&self, client: ClientId) -> io::Result<()> {
        write_line(&self.requests, &Request::EndSession(client))
    }
}

fn read_reports(
    reports: ChildStdout,
    mirror: &watch::Sender<Mirror>,
    clock: Clock,
    mut on_event: impl FnMut(JournalEvent),
) -> io::Result<()> {
    for line in BufReader::new(reports).lines() {
        let update = match serde_json::from_str(&line?)? {
            Report::Status(update) => update,
            Report::Changed => {
                on_event(JournalEvent::StatusChanged);
                continue;
            }
            Report::SessionEnded(client) => {
                on_event(JournalEvent::SessionEnded(client));
                continue;
            }
        };
        let mut result = Ok(());
        mirror.send_modify(|mirror| {
            if let Some(update) = update {
                result = mirror.update(update, clock.now());
            }
            if std::mem::replace(&mut mirror.answer, Answer::Here) == Answer::Late {
                on_event(JournalEvent::StatusChanged);
            }
        });
        result?;
    }
    Ok(())
}
