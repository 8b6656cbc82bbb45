//! How the lab talks to the process of a rumqttd with a journal: each [`Request`] is a line of JSON
//! on its standard input, and each [`Report`] one on its standard output. This file has the format,
//! and the end in that process. Both ends are the same program, so the format may change.

use std::io::{self, Write};
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};
use tokio::runtime::Handle;
use twinboard_messaging::broker::durable::{Stage, Subscription};
use twinboard_messaging::broker::status::{MAX_WAITING, SessionStatus, WaitingMessage};
use twinboard_messaging::mqtt::{ClientId, Filter, Message, PacketId, QoS, Topic};

use super::Journal;
use super::records::Accepted;
use super::session::Session;

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Request {
    Status,
    EndSession(ClientId),
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Report {
    /// The last status is out of date.
    Changed,
    /// The answer to [`Request::Status`]; `None` if the last one still holds.
    Status(Option<StatusUpdate>),
    SessionEnded(ClientId),
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct StatusUpdate {
    pub sessions: Vec<SessionReport>,
    /// See [`State::take_last_messages`](super::state::State::take_last_messages).
    pub last_messages: Vec<MessageReport>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct SessionReport {
    client: ClientId,
    is_connected: bool,
    is_persistent: bool,
    is_bridge: bool,
    subscriptions: Vec<(Filter, QoS)>,
    queued: usize,
    first_queued: Vec<DeliveryReport>,
}

#[derive(Debug, Serialize, Deserialize)]
struct DeliveryReport(Topic, QoS, #[serde(with = "StageFormat")] Stage);

#[derive(Serialize, Deserialize)]
#[serde(remote = "Stage")]
enum StageFormat {
    Queued,
    Published(PacketId),
    Released(PacketId),
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct MessageReport {
    topic: Topic,
    base64: String,
    qos: QoS,
    retain: bool,
    pub publisher: Option<ClientId>,
}

impl SessionReport {
    fn of(session: &Session) -> Self {
        let first_queued = session.queue.deliveries().take(MAX_WAITING).map(|delivery| {
            DeliveryReport(delivery.accepted.message.topic.clone(), delivery.qos, delivery.stage)
        });
        let subscriptions = session.subscriptions.iter();
        Self {
            client: session.client.clone(),
            is_connected: session.connection.is_some(),
            is_persistent: session.is_persistent,
            is_bridge: session.subscriptions.values().any(Subscription::is_of_bridge),
            subscriptions: subscriptions.map(|(filter, it)| (filter.clone(), it.qos)).collect(),
            queued: session.queue.len(),
            first_queued: first_queued.collect(),
        }
    }

    pub(super) fn into_status(self) -> SessionStatus {
        let waiting = |DeliveryReport(topic, qos, stage)| WaitingMessage { topic, qos, stage };
        SessionStatus {
            client: self.client,
            connected: self.is_connected,
            persistent: self.is_persistent,
            is_link: self.is_bridge,
            queued: self.queued,
            waiting: self.first_queued.into_iter().map(waiting).collect(),
            subscriptions: self.subscriptions,
            waits_for: None,
        }
    }
}

impl MessageReport {
    fn of(Accepted { message, publisher, .. }: Accepted) -> Self {
        Self {
            topic: message.topic.clone(),
            base64: STANDARD.encode(&message.payload),
            qos: message.qos,
            retain: message.retain,
            publisher,
        }
    }

    pub(super) fn message(&self) -> io::Result<Message> {
        let payload = STANDARD.decode(&self.base64).map_err(io::Error::other)?;
        Ok(Message::new(self.topic.clone(), payload, self.qos, self.retain))
    }
}

pub(super) fn write_line(mut pipe: impl Write, value: &impl Serialize) -> io::Result<()> {
    let mut line = serde_json::to_vec(value)?;
    line.push(b'\n');
    pipe.write_all(&line)
}

pub(super) fn report_change(journal: &Journal) {
    if let Err(error) = write_line(&journal.reports, &Report::Changed) {
        tracing::debug!(%error, "the lab is gone");
    }
}

/// Starts a thread that answers requests. When the lab is gone, it ends the broker, so that the next
/// lab can open the journal. `connections` is the runtime of rumqttd's server.
pub(super) fn answer_the_lab(journal: Arc<Journal>, connections: Handle) -> io::Result<()> {
    let thread = std::thread::Builder::new().name("requests of the lab".to_owned());
    let answer = move || match answer_requests(&journal, &connections) {
        Ok(()) => journal.must_end.notify_one(),
        Err(error) => journal.fail(format!("it cannot answer the lab: {error}")),
    };
    // A read of the standard input cannot be interrupted, so the thread ends with the process.
    thread.spawn(answer).map(drop)
}

fn answer_requests(journal: &Arc<Journal>, connections: &Handle) -> io::Result<()> {
    for line in io::stdin().lines() {
        match serde_json::from_str(&line?)? {
            Request::Status => write_line(&journal.reports, &Report::Status(status(journal)))?,
            Request::EndSession(client) => {
                let mut state = journal.state.lock();
                if state.end_session(&client) {
                    journal.link.lock().end_session(&client)?;
                    let for_task = Arc::clone(journal);
                    connections.spawn(async move { for_task.save_and_route() });
                    write_line(&journal.reports, &Report::SessionEnded(client))?;
                }
            }
        }
    }
    Ok(())
}

fn status(journal: &Journal) -> Option<StatusUpdate> {
    let mut state = journal.state.lock();
    let last_messages = state.take_last_messages()?;
    let sessions = state.sessions().map(SessionReport::of).collect();
    drop(state);
    Some(StatusUpdate {
        sessions,
        last_messages: last_messages.into_iter().map(MessageReport::of).collect(),
    })
}
