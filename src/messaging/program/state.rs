//! The state of a program, as its window, the map, the terminal and reports show it. No program has
//! another place for what it shows. All kinds share [`ProgramState`], and leave empty the parts
//! that they do not need.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use super::Event;
use super::sensor::{Liveness, SensorState};
use super::sensors::Clicks;
use crate::mqtt::Topic;

/// Everything that a program shows. All times are times of its world.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ProgramState {
    /// The connection to its broker.
    pub connection: ConnectionState,
    /// The program's own sensors, which can be clicked.
    pub own_sensors: Vec<SensorState>,
    /// Sensors of other boards, known from messages.
    pub remote_sensors: Vec<SensorState>,
    /// When a state last changed or was confirmed.
    pub updated: Option<Duration>,
    /// When the last live message with states of another board came, and its topic.
    pub last_received: Option<(Duration, Topic)>,
    /// The clicks that wait for the broker.
    pub clicks: Clicks,
    /// Whether all that the broker kept has arrived. Until then, own sensors may be unknown.
    pub restored: bool,
    /// Whether it waits for its [fence](super::fence). Until that is back, it shows no value that it
    /// has received on this connection.
    pub awaits_fence: bool,
    /// A sentence about what the program waits for; may be empty.
    pub note: String,
    /// Whether the bridge is connected, and since when; only for programs that show sensors of other boards.
    pub bridge: Option<(bool, Duration)>,
    /// What it shows besides sensors.
    pub shown: Shown,
    /// The last message that was ignored.
    pub ignored: Option<IgnoredMessage>,
    /// How many messages were ignored.
    pub ignored_count: u64,
}

/// What a program shows besides sensors.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Shown {
    /// Its settings in one line.
    pub about: Arc<str>,
    /// Numbers with their captions. The first one is the largest.
    pub counts: Vec<Count>,
    /// Lines of text about the numbers, or about what a program with sensors has done on request.
    pub lines: Vec<Line>,
    /// A number for the foot of the window, and what it means.
    pub foot: Option<(String, &'static str)>,
    /// When numbers came, for a chart. Only some of them if there are many.
    pub points: Arc<VecDeque<(Duration, u64)>>,
    /// The last messages that it received, newest first.
    pub messages: VecDeque<ReceivedMessage>,
    /// Whether a broker has answered its SUBSCRIBE. Earlier messages are not received.
    pub subscribed: bool,
    /// How many messages it still has to publish, or are not acknowledged.
    pub unsent: u64,
    /// How many acknowledgements it says that it got, if that can be compared with the packets.
    pub answered: Option<u64>,
    /// How many events the program has reported with [`Self::tell`], and the last one.
    pub told: (u64, Option<Event>),
}

/// A number with its caption, in lower case.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Count {
    pub name: &'static str,
    pub number: u64,
    pub level: Level,
    /// Whether a short text leaves it out, and a window while it is 0.
    pub is_minor: bool,
}

impl Count {
    /// The name, in the singular for one: "alarm".
    pub fn noun(&self) -> &'static str {
        match self.name.strip_suffix('s') {
            Some(singular) if self.number == 1 => singular,
            _ => self.name,
        }
    }

    pub fn new(name: &'static str, number: u64) -> Self {
        Self { name, number, level: Level::Normal, is_minor: false }
    }

    /// A number that should be 0.
    pub fn fault(name: &'static str, number: u64) -> Self {
        let level = if number == 0 { Level::Normal } else { Level::Bad };
        Self { level, ..Self::new(name, number) }
    }
}

/// A line of text about the numbers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Line {
    /// When it happened, if it is about one moment.
    pub at: Option<Duration>,
    pub text: String,
    pub level: Level,
}

/// How a number or a line is meant.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    Normal,
    /// Something is still to come.
    Pending,
    /// Something is wrong.
    Bad,
}

/// A message that a program received.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReceivedMessage {
    pub at: Duration,
    pub topic: Topic,
    /// Its payload as text, shortened.
    pub payload: String,
    pub retain: bool,
}

impl ReceivedMessage {
    /// How many received messages are shown.
    const MOST: usize = 20;
    /// How many characters of a payload are kept.
    const MAX_PAYLOAD_CHARS: usize = 100;

    /// Adds a message, as the newest one.
    pub fn push(
        list: &mut VecDeque<Self>,
        at: Duration,
        topic: Topic,
        payload: &[u8],
        retain: bool,
    ) {
        let payload =
            String::from_utf8_lossy(payload).chars().take(Self::MAX_PAYLOAD_CHARS).collect();
        list.push_front(Self { at, topic, payload, retain });
        list.truncate(Self::MOST);
    }
}

impl Shown {
    /// The number with this caption.
    pub fn number(&self, name: &str) -> Option<u64> {
        self.counts.iter().find(|count| count.name == name).map(|count| count.number)
    }

    /// The numbers in one line, and whether something is wrong: "1,000 received · 3 missing".
    pub fn summary(&self) -> Option<(String, Level)> {
        let (parts, level) = self.summary_parts()?;
        Some((parts.join(" · "), level))
    }

    /// The [`summary`](Self::summary), with a text for each number.
    pub fn summary_parts(&self) -> Option<(Vec<String>, Level)> {
        let mut counts = self.counts.iter();
        let first = counts.next()?;
        let others = counts.filter(|count| count.level > Level::Normal && !count.is_minor);
        let shown = || std::iter::once(first).chain(others.clone());
        let parts = shown()
            .map(|count| format!("{} {}", group_digits(count.number), count.noun()))
            .collect();
        let worst = shown().map(|count| count.level).max().unwrap_or(Level::Normal);
        Some((parts, worst))
    }

    /// Shows how many messages were published, received, and not acknowledged.
    pub fn set_traffic(&mut self, published: u64, received: u64, unacknowledged: usize) {
        let published = group_digits(published);
        let received = group_digits(received);
        self.foot = Some((format!("Published: {published} | Received: {received}"), ""));
        let text = format!("Not acknowledged: {unacknowledged}");
        let line = Line { at: None, text, level: Level::Pending };
        self.lines = if unacknowledged > 0 { vec![line] } else { Vec::new() };
    }

    /// Reports an event that only this kind of program has, such as a counter reaching its limit.
    pub fn tell(&mut self, event: Event) {
        self.told = (self.told.0 + 1, Some(event));
    }
}

/// 1234567 as 1,234,567.
pub fn group_digits(count: u64) -> String {
    let digits = count.to_string();
    let mut text = String::new();
    for (at, digit) in digits.chars().enumerate() {
        if at > 0 && (digits.len() - at).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// The count of a tally that needs time for each message: how many have arrived, and wait for that.
pub const TO_PROCESS: &str = "to process";
/// The key of a tally's count of the gaps in its numbers.
pub const MISSING: &str = "missing";
/// The key of a tally's count of the numbers that it got again.
pub const DOUBLED: &str = "doubled";
/// The key of a tally's count of the numbers that it got.
pub const RECEIVED: &str = "received";
/// The key of a tally's count of the numbers that came after a higher one.
pub const OUT_OF_ORDER: &str = "out of order";
/// The key of a counter's count of the numbers that it has sent.
pub const PUBLISHED: &str = "published";
/// The key of a counter's count of the numbers that its broker has answered.
pub const ACKNOWLEDGED: &str = "acknowledged";

impl ProgramState {
    /// Whether the program checks numbered messages.
    pub fn is_tally(&self) -> bool {
        self.shown.number(MISSING).is_some()
    }

    /// The counts, with names for people. Scripts know a tally's first count as `received`, but it
    /// lacks the messages that are not processed yet, and those without a number.
    pub fn captioned_counts(&self) -> Vec<Count> {
        let mut counts = self.shown.counts.clone();
        if let Some(count) = counts.iter_mut().find(|count| count.name == DOUBLED) {
            count.name = "duplicated";
        }
        if self.is_tally() {
            if self.shown.number(TO_PROCESS).is_some() {
                counts[0].name = "processed";
            } else if self.ignored_count > 0 {
                counts[0].name = "numbered";
            }
        }
        counts
    }

    /// Its own sensors and those of other boards, in the order of the window.
    pub fn sensors(&self) -> impl Iterator<Item = &SensorState> {
        let mut all: Vec<_> = self.own_sensors.iter().chain(&self.remote_sensors).collect();
        all.sort_by_key(|sensor| sensor.place);
        all.into_iter()
    }

    /// The sensors of other boards that pass a test, such as "sensors 1, 2, 3"; none if none does.
    pub fn list_remote(&self, test: impl Fn(&SensorState) -> bool) -> Option<String> {
        let chosen = self.remote_sensors.iter().filter(|sensor| test(sensor));
        let names = super::sensor::list(chosen.map(|sensor| &sensor.name));
        if names.is_empty() { None } else { Some(names) }
    }

    /// What the program itself knows that could keep a change of another board's sensor from it.
    pub fn doubt(&self, sensor: &SensorState) -> Option<Doubt> {
        if sensor.of.is_none() || sensor.state.is_none() {
            return None;
        }
        let (reason, since) = match (sensor.liveness(), &self.connection, self.bridge) {
            (Liveness::Gone { since }, ..) => (DoubtReason::NoHeartbeat, since),
            (_, ConnectionState::Offline { since, .. }, _) => (DoubtReason::Offline, *since),
            (.., Some((false, since))) if sensor.needs_bridge => (DoubtReason::BridgeIsDown, since),
            _ => return None,
        };
        Some(Doubt { reason, since })
    }

    /// How many sensors are OK, KO and unknown.
    pub fn counts(&self) -> (usize, usize, usize) {
        let count = |state| self.sensors().filter(|sensor| sensor.state == state).count();
        (count(Some(true)), count(Some(false)), count(None))
    }

    /// Records an ignored message.
    pub(super) fn ignore(&mut self, at: Duration, topic: &str, reason: String) {
        self.ignored = Some(IgnoredMessage { at, topic: topic.to_owned(), reason });
        self.ignored_count += 1;
    }
}

/// Why a state that a program shows may be out of date, and since when.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Doubt {
    pub reason: DoubtReason,
    pub since: Duration,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DoubtReason {
    NoHeartbeat,
    Offline,
    /// The program's broker has said so on its `$SYS` topic.
    BridgeIsDown,
}

/// A program's connection to its broker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ConnectionState {
    /// Not connected.
    Offline { since: Duration, reason: String },
    /// Connected.
    Online { since: Duration, session_present: bool },
}

impl ConnectionState {
    pub fn is_online(&self) -> bool {
        matches!(self, Self::Online { .. })
    }

    /// The connection ended, or a dial failed. `since` stays the time of the first of these.
    pub(super) fn set_offline(&mut self, now: Duration, reason: String) {
        let is_initial = *self == Self::default();
        let since = match self {
            Self::Offline { since, .. } if !is_initial => *since,
            _ => now,
        };
        *self = Self::Offline { since, reason };
    }
}

impl Default for ConnectionState {
    fn default() -> Self {
        Self::Offline { since: Duration::ZERO, reason: "not connected yet".to_owned() }
    }
}

/// A message that was ignored.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IgnoredMessage {
    /// When the message came.
    pub at: Duration,
    /// The topic of the message.
    pub topic: String,
    /// Why the message was ignored.
    pub reason: String,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn digits_are_grouped_by_three() {
        for (count, expected) in
            [(0, "0"), (999, "999"), (1_000, "1,000"), (1_234_567, "1,234,567")]
        {
            assert_eq!(group_digits(count), expected);
        }
    }

    #[test]
    fn the_summary_names_what_is_wrong() {
        let mut shown = Shown::default();
        assert_eq!(shown.summary(), None);
        shown.counts = vec![Count::new("received", 1_000), Count::fault("missing", 0)];
        assert_eq!(shown.summary(), Some(("1,000 received".to_owned(), Level::Normal)));
        shown.counts[1] = Count::fault("missing", 3);
        assert_eq!(shown.summary(), Some(("1,000 received · 3 missing".to_owned(), Level::Bad)));
    }
}
