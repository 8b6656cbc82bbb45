//! The program kind `tally`: a test subscriber that checks the numbers of counters. It follows each
//! [run](super) on each topic separately, and shows these sums:
//!
//! - `received`: different numbers that arrived.
//! - `missing`: numbers between the lowest and the highest of a run that did not arrive. A number
//!   that arrives late is no longer missing.
//! - `doubled`: messages whose number had arrived before.
//! - `out_of_order`: numbers that arrived after a higher one.
//! - `retained`: messages with the retain flag. The broker sends them to each new subscription
//!   [MQTT-3.3.1-8], so they change none of the above. Live messages have no retain flag
//!   [MQTT-3.3.1-9].
//!
//! A tally cannot know of lost numbers before the first or after the last that arrived; compare
//! `received` for that. A bridge that resends its retained messages sends them as new ones, which
//! count as doubled. So use `retain = false` where no duplicates are allowed.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use serde::{Deserialize, Serialize};

use super::{CountMessage, CounterRun, DEFAULT_TOPIC};
use crate::mqtt::{Filter, QoS, Topic};
use crate::program::count::received_numbers::{Arrival, ReceivedNumbers};
use crate::program::keys::Keys;
use crate::program::kind::{Facts, Kind, Start, start};
use crate::program::resubscribe::Resubscribe;
use crate::program::state::{
    Count, DOUBLED, Level, Line, MISSING, OUT_OF_ORDER, RECEIVED, TO_PROCESS, group_digits,
};
use crate::program::{ConnectionState, Event, Input, Output, Program, ProgramState};
use crate::random::next_simple;
use crate::text::has_more_digits;

/// Shows which numbers arrived.
pub static TALLY: Kind = Kind {
    name: "tally",
    title: "a tally",
    about: "a test subscriber: counts the numbers that arrive, and reports missing ones and duplicates",
    keys: &["topic", "topics", "qos", "clean_session", "work_ms"],
    words: &["counted"],
    http: false,
    read,
};

/// How many runs are remembered. Then the run with the oldest last message is forgotten, but stays
/// in the sums.
const MAX_RUNS: usize = 64;
/// How many runs are shown.
const MAX_SHOWN_RUNS: usize = 3;
/// How many points the history has, and the shortest time between two of them.
const MAX_POINTS: usize = 600;
const POINT_EVERY: Duration = Duration::from_millis(100);

/// Reads a tally's settings in `scenario.toml`. Returns its description and its constructor, or
/// `None` after a mistake, which `keys` records.
fn read(keys: &mut Keys) -> Option<(Facts, Start)> {
    if keys.has("topic") && keys.has("topics") {
        let what = "this program has both `topic` and `topics`";
        keys.refuse("topics", what, Some("write all of them in `topics`"));
    }
    let texts = match (keys.take::<Vec<String>>("topics"), keys.take::<String>("topic")) {
        (Some(topics), _) => topics,
        (None, Some(topic)) => vec![topic],
        (None, None) => vec![DEFAULT_TOPIC.to_owned()],
    };
    if texts.is_empty() {
        let help = format!("add a topic, or remove `topics` to use `{DEFAULT_TOPIC}`");
        keys.refuse("topics", "a tally needs a topic", Some(&help));
    }
    let key = if keys.has("topics") { "topics" } else { "topic" };
    let topics =
        texts.iter().filter_map(|topic| keys.ok_or_mistake(key, Filter::parse(topic))).collect();
    let qos = keys.qos();
    let tally = Tally {
        topics,
        qos: qos?,
        clean_session: keys.flag("clean_session"),
        work: keys.work(),
        ..Tally::default()
    };
    let mut facts = Facts::new(keys.session(tally.clean_session), "tally");
    facts.subscribes = tally.subscriptions();
    let start = start(move |random, _| {
        let mut tally = Tally { random, ..tally.clone() };
        tally.show();
        tally
    });
    Some((facts, start))
}

/// What a tally has counted: sums over all runs, explained in the module.
#[derive(Debug, Clone, Default)]
struct Counted {
    received: u64,
    /// Numbers that are missing now.
    missing: u64,
    /// Numbers that are or were missing.
    skipped: u64,
    doubled: u64,
    out_of_order: u64,
    retained: u64,
    last_anomaly: Option<Anomaly>,
}

/// Numbers that are missing, doubled or out of order.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Anomaly {
    /// When the anomaly was found.
    pub at: Duration,
    /// The kind of anomaly.
    pub fault: AnomalyKind,
    /// The first and the last number of the range.
    pub numbers: (u64, u64),
    /// The run of the numbers.
    pub run: CounterRun,
    /// The topic of the messages.
    pub topic: Topic,
}

/// The kinds of anomalies.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AnomalyKind {
    /// A higher number arrived first.
    Missing,
    /// The number arrived again.
    Doubled,
    /// The number arrived after a higher one.
    OutOfOrder,
}

impl fmt::Display for Anomaly {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { numbers: (from, to), run, topic, .. } = self;
        let what = match self.fault {
            AnomalyKind::Missing if from < to => {
                return write!(f, "{from} to {to} are missing (run {run} on {topic})");
            }
            AnomalyKind::Missing => "is missing",
            AnomalyKind::Doubled => {
                return write!(f, "number {from} came again (run {run} on {topic})");
            }
            AnomalyKind::OutOfOrder => "came after a higher one",
        };
        write!(f, "{from} {what} (run {run} on {topic})")
    }
}

impl Counted {
    /// How many anomalies of this kind there were. This number never decreases.
    fn anomaly_count(&self, fault: AnomalyKind) -> u64 {
        match fault {
            AnomalyKind::Missing => self.skipped,
            AnomalyKind::Doubled => self.doubled,
            AnomalyKind::OutOfOrder => self.out_of_order,
        }
    }
}

/// The longest time between two numbers, if it is a second or more: its beginning and its end.
pub fn longest_gap(times: impl Iterator<Item = Duration> + Clone) -> Option<(Duration, Duration)> {
    let gap = times.clone().zip(times.skip(1)).max_by_key(|(from, to)| to.saturating_sub(*from));
    gap.filter(|(from, to)| *to >= *from + Duration::from_secs(1))
}

/// The program `tally`.
#[derive(Debug, Clone, Default)]
struct Tally {
    /// The filters it subscribes to. If two of them match a topic, a broker may deliver each
    /// message twice [MQTT-3.3.5-1], which counts as doubled.
    topics: Vec<Filter>,
    /// The `QoS` of the subscriptions.
    qos: QoS,
    clean_session: bool,
    /// How long it works on each message before it counts the number: at least, and at most.
    work: Option<(Duration, Duration)>,
    state: ProgramState,
    resubscribe: Resubscribe,
    count: Counted,
    runs: BTreeMap<(Topic, CounterRun), KnownRun>,
    /// How many messages came, to know which run had the last one.
    messages: u64,
    /// The topic, payload and retain flag of each message that has not been counted yet.
    waiting: VecDeque<(Topic, Bytes, bool)>,
    /// When the work on the first of them is done.
    done_at: Option<Duration>,
    random: u64,
}

#[derive(Debug, Clone)]
struct KnownRun {
    numbers: ReceivedNumbers,
    /// The value of [`Tally::messages`] at the last message of the run.
    last_message: u64,
}

impl Tally {
    fn subscriptions(&self) -> Vec<(Filter, QoS)> {
        self.topics.iter().map(|filter| (filter.clone(), self.qos)).collect()
    }

    /// Its settings in one line: "count · QoS 2".
    fn about(&self) -> String {
        let filters: Vec<_> = self.topics.iter().map(Filter::as_str).collect();
        let clean = if self.clean_session { " · clean session" } else { "" };
        format!("{} · QoS {}{clean}", filters.join(", "), self.qos.level())
    }

    /// Updates what the tally's window shows.
    fn show(&mut self) {
        let Counted { received, missing, doubled, out_of_order, retained, last_anomaly, .. } =
            &self.count;
        let mut lines = self.run_lines();
        if let Some(anomaly) = last_anomaly {
            lines.push(Line { at: Some(anomaly.at), text: anomaly.to_string(), level: Level::Bad });
        }
        let about = self.about();
        let shown = &mut self.state.shown;
        shown.counts = vec![
            Count::new(RECEIVED, *received),
            Count::fault(MISSING, *missing),
            Count::fault(DOUBLED, *doubled),
            Count::fault(OUT_OF_ORDER, *out_of_order),
        ];
        if self.work.is_some() {
            let count =
                Count::new(TO_PROCESS, u64::try_from(self.waiting.len()).unwrap_or(u64::MAX));
            // It works on the first one now.
            let level = if self.waiting.len() > 1 { Level::Pending } else { Level::Normal };
            shown.counts.push(Count { level, ..count });
        }
        shown.lines = lines;
        shown.about = about.into();
        let meaning = "Retained messages that the broker sent again when this program subscribed. They are not \
             duplicates.";
        shown.foot = Some((format!("Refreshed: {}", group_digits(*retained)), meaning));
    }

    /// Begins to work on the next message, if there is one.
    fn start_work(&mut self, now: Duration) {
        let (least, most) = self.work.unwrap_or_default();
        let range_ms = u64::try_from(most.saturating_sub(least).as_millis()).unwrap_or(u64::MAX);
        // The shift takes the upper 31 bits of the random number.
        let more = Duration::from_millis(
            (next_simple(&mut self.random) >> 33) % range_ms.saturating_add(1),
        );
        self.done_at = if self.waiting.is_empty() { None } else { Some(now + least + more) };
    }

    /// Adds a point to the chart in the window, unless the last point is too recent.
    fn add_to_history(&mut self, now: Duration, n: u64) {
        let points = &mut self.state.shown.points;
        let is_due = points.back().is_none_or(|(last, _)| now >= *last + POINT_EVERY);
        if is_due {
            let history = Arc::make_mut(points);
            history.push_back((now, n));
            if history.len() > MAX_POINTS {
                history.pop_front();
            }
        }
    }

    /// Counts one message: finds out how its number fits into its run, and updates the sums.
    fn receive(&mut self, now: Duration, topic: &Topic, payload: &[u8], retain: bool) {
        let CountMessage { n, run } = match CountMessage::parse(payload) {
            Ok(message) => message,
            Err(reason) => return self.state.ignore(now, topic.as_str(), reason),
        };
        self.state.updated = Some(now);
        if retain {
            self.count.retained += 1;
            return;
        }
        self.add_to_history(now, n);
        let arrival = self.record_number(n, topic, &run);
        // With a shared subscription, skipped numbers are not missing: other members of the group get them.
        let is_shared = self.topics.iter().all(|filter| filter.group().is_some());
        let anomaly =
            |fault, numbers| Some(Anomaly { at: now, fault, numbers, run, topic: topic.clone() });
        let count = &mut self.count;
        let skipped = match arrival {
            Arrival::InOrder { skipped } => {
                let skipped = if is_shared { None } else { skipped };
                count.received += 1;
                if let Some(numbers) = skipped {
                    count.last_anomaly = anomaly(AnomalyKind::Missing, numbers);
                }
                skipped
            }
            Arrival::Late { was_missing, skipped } => {
                count.received += 1;
                count.missing = count.missing.saturating_sub(u64::from(was_missing));
                count.out_of_order += 1;
                count.last_anomaly = anomaly(AnomalyKind::OutOfOrder, (n, n));
                if is_shared { None } else { skipped }
            }
            Arrival::Duplicate => {
                count.doubled += 1;
                count.last_anomaly = anomaly(AnomalyKind::Doubled, (n, n));
                None
            }
            Arrival::TooOld => {
                let reason = format!("{n} is too far back to tell whether it came before");
                return self.state.ignore(now, topic.as_str(), reason);
            }
        };
        if let Some((from, to)) = skipped {
            count.missing = count.missing.saturating_add(to - from + 1);
            count.skipped = count.skipped.saturating_add(to - from + 1);
        }
    }

    /// The event for a new anomaly: the first, the tenth, the hundredth … of its kind, because a faulty broker may cause
    /// one with every message.
    fn anomaly_event(&self, before: &Counted) -> Option<Event> {
        let odd = self.count.last_anomaly.as_ref()?;
        let old = before.anomaly_count(odd.fault);
        let so_far = self.count.anomaly_count(odd.fault);
        has_more_digits(so_far, old).then(|| Event::Odd { odd: odd.clone(), so_far })
    }

    /// Records a number of a run.
    fn record_number(&mut self, n: u64, topic: &Topic, run: &CounterRun) -> Arrival {
        self.messages += 1;
        let key = (topic.clone(), run.clone());
        if let Some(known) = self.runs.get_mut(&key) {
            known.last_message = self.messages;
            return known.numbers.receive(n);
        }
        let oldest =
            self.runs.iter().min_by_key(|(_, known)| known.last_message).map(|(key, _)| key);
        if self.runs.len() >= MAX_RUNS
            && let Some(oldest) = oldest.cloned()
        {
            self.runs.remove(&oldest);
        }
        self.runs.insert(
            key,
            KnownRun { numbers: ReceivedNumbers::new(n), last_message: self.messages },
        );
        Arrival::InOrder { skipped: None }
    }

    /// A line for each run with the last messages.
    fn run_lines(&self) -> Vec<Line> {
        let mut runs: Vec<_> = self.runs.iter().collect();
        runs.sort_by_key(|(_, known)| std::cmp::Reverse(known.last_message));
        let lines = runs.into_iter().take(MAX_SHOWN_RUNS).map(|((topic, run), known)| {
            let (first, last) = known.numbers.span();
            let text =
                format!("Run {run} on {topic}: {} to {}", group_digits(first), group_digits(last));
            Line { at: None, text, level: Level::Normal }
        });
        lines.collect()
    }
}

impl Program for Tally {
    fn handle(&mut self, now: Duration, input: Input) -> Vec<Output> {
        let mut output = None;
        if self.resubscribe.is_needed_after(&input) {
            output = Some(Output::Subscribe(self.subscriptions()));
        }
        let before = self.count.clone();
        match input {
            Input::Connected { session_present } => {
                self.state.connection = ConnectionState::Online { since: now, session_present };
            }
            Input::Disconnected { reason } => self.state.connection.set_offline(now, reason),
            Input::Subscribed => self.state.shown.subscribed = true,
            Input::Message { topic, payload, retain } if self.work.is_some() => {
                self.waiting.push_back((topic, payload, retain));
                if self.done_at.is_none() {
                    self.start_work(now);
                }
            }
            Input::Message { topic, payload, retain } => {
                self.receive(now, &topic, &payload, retain);
            }
            Input::Time if self.done_at.is_some_and(|at| at <= now) => {
                if let Some((topic, payload, retain)) = self.waiting.pop_front() {
                    self.receive(now, &topic, &payload, retain);
                }
                self.start_work(now);
            }
            _ => {}
        }
        self.show();
        if let Some(event) = self.anomaly_event(&before) {
            self.state.shown.tell(event);
        }
        output.into_iter().collect()
    }

    fn deadline(&self) -> Option<Duration> {
        self.done_at
    }

    fn state(&self) -> &ProgramState {
        &self.state
    }
}
