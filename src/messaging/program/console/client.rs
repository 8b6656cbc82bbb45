//! The program that imitates one `mosquitto_pub` or `mosquitto_sub`. It publishes or subscribes as
//! the [`Line`] says, and finishes when the real tool would exit. It prints nothing:
//! `world/console` derives the tool's output from the recorded packets.

use std::sync::Arc;
use std::time::Duration;

use super::{Line, SubscriberProgress, Work};
use crate::mqtt::{Message, QoS, Topic};
use crate::program::state::ReceivedMessage;
use crate::program::{ConnectionState, Input, Output, Program, ProgramState, Token};

/// The least time between two repeated messages, so that a line cannot stop simulated time.
const MIN_DELAY: Duration = Duration::from_millis(1);

#[derive(Debug, Clone)]
pub(super) struct Client {
    line: Arc<Line>,
    state: ProgramState,
    published: u64,
    /// `None` for a `mosquitto_pub`.
    progress: Option<SubscriberProgress>,
    /// When the next message is published, or when a subscriber ends.
    due: Option<Duration>,
    is_finished: bool,
}

impl Client {
    pub(super) fn new(line: Arc<Line>) -> Self {
        let mut state = ProgramState::default();
        if let Work::Publish { count, .. } = line.work {
            state.shown.unsent = count;
        }
        Self { progress: line.progress(), line, state, published: 0, due: None, is_finished: false }
    }

    fn publish(&mut self, message: Message) -> Vec<Output> {
        self.published += 1;
        vec![Output::Publish(Token(self.published), message)]
    }

    /// One more message has left, or is acknowledged.
    fn sent(&mut self, now: Duration, delay: Duration) {
        self.state.shown.unsent = self.state.shown.unsent.saturating_sub(1);
        self.is_finished = self.state.shown.unsent == 0;
        self.due = Some(now + delay.max(MIN_DELAY));
    }

    /// Deletes the retained message of a topic, for `--remove-retained`.
    fn delete(&mut self, topic: Topic) -> Vec<Output> {
        self.publish(Message::new(topic, "", QoS::AtLeastOnce, true))
    }
}

impl Program for Client {
    fn handle(&mut self, now: Duration, input: Input) -> Vec<Output> {
        match &input {
            Input::Connected { session_present } => {
                self.state.connection =
                    ConnectionState::Online { since: now, session_present: *session_present };
            }
            Input::Disconnected { reason } => {
                self.state.connection.set_offline(now, reason.clone());
                // Only a subscriber that has been at work connects again.
                self.is_finished |= !self.state.shown.subscribed;
            }
            _ => {}
        }
        if self.is_finished {
            return Vec::new();
        }
        match (&Arc::clone(&self.line).work, input) {
            (Work::Publish { message, delay, .. }, Input::Connected { .. } | Input::Time) => {
                self.due = None;
                if message.qos == QoS::AtMostOnce {
                    self.sent(now, *delay);
                }
                return self.publish(message.clone());
            }
            (Work::Publish { delay, .. }, Input::Acknowledged(_)) => self.sent(now, *delay),
            (Work::Subscribe(subscriber), Input::Connected { .. }) => {
                self.due = self.due.or(subscriber.timeout.map(|timeout| now + timeout));
                return vec![Output::Subscribe(subscriber.filters.clone())];
            }
            (Work::Subscribe(subscriber), Input::Subscribed) => {
                self.state.shown.subscribed = true;
                self.is_finished = subscriber.count == Some(0);
            }
            (Work::Subscribe(subscriber), Input::Message { topic, payload, retain }) => {
                let prints =
                    self.progress.as_mut().is_some_and(|progress| progress.read(&topic, retain));
                self.is_finished =
                    self.progress.as_ref().is_some_and(SubscriberProgress::has_enough);
                // The queued messages of its session can end it before its SUBACK comes.
                self.state.shown.subscribed |= self.is_finished;
                if prints {
                    ReceivedMessage::push(
                        &mut self.state.shown.messages,
                        now,
                        topic.clone(),
                        &payload,
                        retain,
                    );
                    if retain && subscriber.removes_retained {
                        return self.delete(topic);
                    }
                }
            }
            (Work::Subscribe(_), Input::Time) => self.is_finished = true,
            _ => {}
        }
        Vec::new()
    }

    fn deadline(&self) -> Option<Duration> {
        if self.is_finished { None } else { self.due }
    }

    fn is_finished(&self) -> bool {
        self.is_finished
    }

    fn state(&self) -> &ProgramState {
        &self.state
    }
}
