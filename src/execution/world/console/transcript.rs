//! The transcript of the console: the `mosquitto_pub` and `mosquitto_sub` lines that the user has
//! entered, each with its output. The output is worked out from the client's packets in the trace,
//! so it outlasts the client. Each snapshot has a copy of the lines.

use std::collections::VecDeque;
use std::sync::Arc;

use twinboard_configuration::system::{Action, NodeName};
use twinboard_messaging::cable::Direction;
use twinboard_messaging::mqtt::{Packet, QoS};
use twinboard_messaging::program::console::{Line, SubscriberProgress, Work};

use crate::trace::{Endpoint, Entry, Event, PacketEvent};
use crate::verdict::journey::{Journey, JourneyKey, text};
use crate::verdict::ledger::Ledger;
use crate::world::reading::follower::Follower;

/// How many command lines are kept.
const MAX_LINES: usize = 50;
/// How many lines of output are kept for each command line.
const MAX_OUTPUT: usize = 200;

/// The last command lines of a world, oldest first.
#[derive(Debug, Clone, Default)]
pub(in crate::world) struct Transcript {
    lines: VecDeque<Arc<Run>>,
    /// How many lines were entered, including those that are no longer kept.
    count: u64,
    /// The number of the last trace entry.
    entry: u64,
}

/// One command line that the user has entered, and the output of its client.
#[derive(Debug, Clone)]
pub struct Run {
    /// Counts the lines of a world, from 1.
    pub number: u64,
    /// The name of its client.
    pub name: NodeName,
    pub line: Arc<Line>,
    /// The number of the last trace entry before it.
    pub after: u64,
    /// Each with the number of its trace entry.
    pub output: VecDeque<(u64, Printed)>,
    /// How many earlier lines of output are not kept.
    pub dropped: u64,
    /// The number of its last trace entry.
    entry: u64,
    /// Decides which messages a subscriber prints; `None` for a publisher.
    progress: Option<SubscriberProgress>,
    is_subscribed: bool,
    /// Whether the client has ended, was refused, or has lost its connection.
    has_left: bool,
    /// The last message that it has published.
    published: Option<JourneyKey>,
}

/// A line of output: a received message, a remark of the lab, or an error.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Printed {
    Message { text: String, is_retained: bool },
    Remark(String),
    Error(String),
}

impl Transcript {
    pub(in crate::world) fn is_empty(&self) -> bool {
        self.lines.is_empty()
    }

    pub(super) fn next_number(&self) -> u64 {
        self.count + 1
    }

    /// Adds a command line whose client has this name.
    pub(super) fn begin(&mut self, name: NodeName, line: Arc<Line>) {
        if self.lines.len() == MAX_LINES {
            // The oldest line is forgotten, but if possible no subscriber that may still print.
            let oldest = self.lines.iter().position(|run| run.has_left || !run.is_subscribed);
            self.lines.remove(oldest.unwrap_or_default());
        }
        self.count += 1;
        self.lines.push_back(Arc::new(Run {
            number: self.count,
            name,
            progress: line.progress(),
            line,
            after: self.entry,
            entry: self.entry,
            output: VecDeque::new(),
            dropped: 0,
            is_subscribed: false,
            has_left: false,
            published: None,
        }));
    }

    /// Prints why the client with this name could not start.
    pub(super) fn fail(&mut self, name: &NodeName, why: &str) {
        if let Some(run) = self.run_mut(name) {
            run.print(Printed::Error(why.to_owned()));
        }
    }

    /// The line whose client has this name. What it prints next belongs to the last trace entry.
    fn run_mut(&mut self, name: &NodeName) -> Option<&mut Run> {
        let run = self.lines.iter_mut().rfind(|run| run.name == *name).map(Arc::make_mut)?;
        run.entry = self.entry;
        Some(run)
    }

    /// Follows an entry that the ledger has recorded already.
    pub(in crate::world) fn record(&mut self, entry: &Arc<Entry>, ledger: &Ledger) {
        self.entry = entry.number;
        if self.is_empty() {
            return;
        }
        let dialer = match &entry.event {
            Event::Packet(packet) => &packet.connection.dialer,
            Event::ConnectionEnded { connection, .. } => &connection.dialer,
            Event::Node { node, action } => {
                if let Some(run) = self.run_mut(node) {
                    run.act(*action);
                }
                return;
            }
            // The ledger numbers its messages anew.
            Event::Fresh => return self.lines.clear(),
            _ => return,
        };
        let Endpoint::Program(name) = dialer else { return };
        let Some(run) = self.run_mut(name) else { return };
        if let Event::Packet(packet) = &entry.event {
            run.packet(packet);
            if packet.direction == Direction::Out && matches!(run.line.work, Work::Publish { .. }) {
                run.published = ledger.journey_of(entry).or(run.published);
            }
        } else if !run.has_left {
            run.has_left = true;
            run.print(Printed::Error("The connection was lost.".to_owned()));
        }
    }

    pub(in crate::world) fn runs(&self) -> Vec<Arc<Run>> {
        self.lines.iter().cloned().collect()
    }
}

impl Run {
    /// The way of the client's last message to its receivers; `None` if it has published nothing,
    /// or the message is too old to be known.
    pub fn journey(&self, follower: &Follower<'_>) -> Option<Journey> {
        follower.journey(self.published?)
    }

    /// What has become of that message so far, in a few sentences for each broker.
    pub fn outcome(&self, follower: &Follower<'_>) -> Vec<String> {
        match self.journey(follower) {
            Some(journey) => text::summary(&journey, &follower.snapshot.system),
            None if self.published.is_some() => vec![text::FORGOTTEN.to_owned()],
            None => Vec::new(),
        }
    }

    /// Whether its client has ended, or could not start.
    #[cfg(feature = "live")]
    pub fn has_ended(&self) -> bool {
        self.has_left
    }

    /// Whether its output has this error.
    pub fn has_error(&self, text: &str) -> bool {
        self.output
            .iter()
            .any(|(_, printed)| matches!(printed, Printed::Error(error) if error == text))
    }

    /// The last error in its output.
    pub(crate) fn last_error(&self) -> Option<&str> {
        self.output.iter().rev().find_map(|(_, printed)| match printed {
            Printed::Error(error) => Some(error.as_str()),
            Printed::Message { .. } | Printed::Remark(_) => None,
        })
    }

    fn print(&mut self, printed: Printed) {
        // A client that is refused tries again and again.
        if matches!(printed, Printed::Error(_))
            && self.output.back().is_some_and(|(_, last)| *last == printed)
        {
            return;
        }
        if self.output.len() == MAX_OUTPUT {
            self.output.pop_front();
            self.dropped += 1;
        }
        self.output.push_back((self.entry, printed));
    }

    /// Prints that the user has stopped, killed or restarted the client.
    fn act(&mut self, action: Action) {
        let text = match action {
            Action::Stop => "Stopped, with DISCONNECT.",
            Action::Kill => "Killed, without DISCONNECT.",
            Action::Start | Action::Restart => "Started again.",
            Action::Freeze | Action::Thaw => return,
        };
        self.is_subscribed = false;
        self.has_left = true;
        self.progress.iter_mut().for_each(SubscriberProgress::restart);
        self.print(Printed::Remark(text.to_owned()));
    }

    /// Prints what the client would print for a packet that it sends or receives.
    fn packet(&mut self, event: &PacketEvent) {
        let is_sent = event.direction == Direction::Out;
        let line = Arc::clone(&self.line);
        let Some(packet) = event.packet() else { return };
        if !is_sent && !event.outcome.arrived() {
            return;
        }
        if line.prints_packets {
            let verb = if is_sent { "sending" } else { "received" };
            self.print(Printed::Remark(format!("{verb} {}", event.describe())));
        }
        match (packet, &line.work) {
            (Packet::Connect(_), _) => self.has_left = false,
            (Packet::ConnAck(answer), _) if answer.reason.is_error() => {
                self.has_left = true;
                self.print(Printed::Error(format!("Connection refused: {}.", answer.reason)));
            }
            (Packet::ConnAck(answer), _) if self.is_subscribed || answer.session_present => {
                let session = if answer.session_present {
                    "its session was kept"
                } else {
                    "it has a new session"
                };
                self.print(Printed::Remark(format!("Connected; {session}.")));
            }
            (Packet::SubAck(answers), _) => {
                self.is_subscribed = true;
                if let Some(reason) = answers.reasons.iter().find(|reason| reason.is_error()) {
                    self.has_left = true;
                    self.print(Printed::Error(format!(
                        "The broker refused a subscription: {reason}."
                    )));
                }
            }
            (Packet::Disconnect(notice), _) => {
                let was_stopped = std::mem::replace(&mut self.has_left, true);
                if is_sent
                    && !was_stopped
                    && self.progress.as_ref().is_some_and(SubscriberProgress::has_timed_out)
                {
                    self.print(Printed::Remark("Timed out.".to_owned()));
                } else if !is_sent {
                    self.print(Printed::Error(format!(
                        "The broker closed the connection: {}.",
                        notice.reason
                    )));
                }
            }
            (Packet::Publish(publish), Work::Subscribe(subscriber)) if !is_sent => {
                let topic = event.topic().unwrap_or(&publish.topic);
                let text = subscriber.print(topic, publish);
                let printed = Printed::Message { text, is_retained: publish.retain };
                // A client hands a resent QoS 2 message to its user only once.
                let is_resent = publish.dup
                    && publish.qos == QoS::ExactlyOnce
                    && self.output.iter().any(|(_, earlier)| *earlier == printed);
                if !is_resent
                    && self
                        .progress
                        .as_mut()
                        .is_some_and(|progress| progress.read(topic, publish.retain))
                {
                    self.print(printed);
                }
            }
            _ => {}
        }
    }
}
