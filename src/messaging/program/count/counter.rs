//! The program kind `counter`: a test publisher that sends 1, 2, 3 … at a rate or on request, so
//! that a tally can detect losses and duplicates.
//!
//! ```text
//! rate, PublishNumbers ---> next number ---> unacknowledged ---> Acknowledged
//!                                                 |
//!                           Connected ------------+--> published again, in order
//! ```
//! On each connection, the counter publishes all unacknowledged numbers again, so the client's
//! queue is never the only copy. Therefore a clean session, or a broker that forgets the session,
//! causes duplicates of QoS 1 and 2; the counter exists to show this. With QoS 0, each number is
//! published once, and only during a connection. So a missing one was lost on its way.

use std::collections::VecDeque;
use std::time::Duration;

use super::{CountMessage, CounterRun, DEFAULT_TOPIC, WAITS_FOR_TALLIES};
use crate::defect::{self, Defect};
use crate::mqtt::{Message, QoS, Topic};
use crate::program::keys::Keys;
use crate::program::kind::{Facts, Kind, Start, start};
use crate::program::state::{ACKNOWLEDGED, Count, Level, PUBLISHED, group_digits};
use crate::program::{ConnectionState, Event, Input, Output, Program, ProgramState, Token};

/// Publishes 1, 2, 3 …
pub static COUNTER: Kind = Kind {
    name: "counter",
    title: "a counter",
    about: "publishes 1, 2, 3 …",
    keys: &[
        "topic",
        "rate",
        "qos",
        "retain",
        "limit",
        "clean_session",
        "resend_last",
        WAITS_FOR_TALLIES,
    ],
    words: &["publish", "published"],
    http: true,
    read,
};

/// The highest rate of a counter, in numbers per second.
const MAX_RATE: f64 = 10_000.0;
/// The lowest rate: one number per day.
const MIN_RATE: f64 = 1.0 / 86_400.0;

/// From this number on, unacknowledged messages are shown as a warning. A few are normal.
const UNACKNOWLEDGED_WARNING: u64 = 20;

/// How many numbers may be unacknowledged before counting waits for the broker. Requested numbers
/// are also published in portions of this size.
pub const MAX_UNACKNOWLEDGED: usize = 1_000;

impl ProgramState {
    /// Corrects the counts of a counter that sends HTTP requests. Its broker publishes for it, so a
    /// number is published only when its request has succeeded.
    pub fn count_only_accepted_requests(&mut self) {
        let Some(accepted) = self.shown.number(ACKNOWLEDGED) else { return };
        for count in &mut self.shown.counts {
            match count.name {
                PUBLISHED => count.number = accepted,
                "unacknowledged" if count.number > 0 => count.level = Level::Pending,
                _ => {}
            }
        }
    }

    /// Whether it is a counter that has stopped at its limit.
    pub fn is_at_limit(&self) -> bool {
        let (_, last_event) = &self.shown.told;
        matches!(last_event, Some(Event::LimitReached { .. }))
    }
}

/// Reads a counter's settings in `scenario.toml`. Returns its description and its constructor, or
/// `None` after a mistake, which `keys` records.
fn read(keys: &mut Keys) -> Option<(Facts, Start)> {
    let topic = keys.parse("topic", DEFAULT_TOPIC, Topic::parse);
    let every = interval(keys);
    let qos = keys.qos();
    // This only checks the value. The world does the waiting.
    keys.flag(WAITS_FOR_TALLIES);
    let limit = keys.take("limit");
    if limit == Some(0) {
        let help =
            "remove `limit` to count without end; with `rate = 0`, the program counts only by hand";
        keys.refuse("limit", "`limit` must be at least 1", Some(help));
    }
    let counter = Counter {
        topic: topic?,
        every,
        qos: qos?,
        retain: keys.flag("retain"),
        limit,
        clean_session: keys.flag("clean_session"),
        resend_last: keys.take("resend_last"),
        state: ProgramState::default(),
        run: CounterRun::new(0),
        published: 0,
        acknowledged: 0,
        waiting: 0,
        unacknowledged: VecDeque::new(),
        next: None,
        could_count: false,
    };
    let mut facts = Facts::new(keys.session(counter.clean_session), "counter");
    facts.publishes = vec![(counter.topic.clone(), counter.qos)];
    let start = start(move |seed, _| {
        let mut counter = Counter { run: CounterRun::new(seed), ..counter.clone() };
        counter.state.shown.about = counter.about().into();
        counter.show();
        counter
    });
    Some((facts, start))
}

/// The time between two numbers: one second by default, `None` for rate 0.
fn interval(keys: &mut Keys) -> Option<Duration> {
    let per_second = if keys.has("rate") { keys.take::<f64>("rate")? } else { 1.0 };
    if per_second == 0.0 {
        return None;
    }
    if (MIN_RATE..=MAX_RATE).contains(&per_second) {
        return Some(Duration::from_secs_f64(per_second.recip()));
    }
    let help = "0.5 is one number in two seconds; with 0, the program counts only by hand";
    let what = format!("`rate` must be from 0 to {MAX_RATE} per second, not {per_second}");
    keys.refuse("rate", what, Some(help));
    None
}

/// A rate in words: "10 a second", "one in 2.5 s".
fn rate_text(every: Duration) -> String {
    let decimal = |number: f64| {
        let text = format!("{number:.2}");
        text.trim_end_matches('0').trim_end_matches('.').to_owned()
    };
    match every.as_secs_f64() {
        seconds if seconds > 1.0 => format!("one in {} s", decimal(seconds)),
        seconds => format!("{} a second", decimal(seconds.recip())),
    }
}

/// The program `counter`.
#[derive(Debug, Clone)]
struct Counter {
    /// The topic that it publishes.
    topic: Topic,
    /// The time from one number to the next; `None` publishes only on request.
    every: Option<Duration>,
    qos: QoS,
    retain: bool,
    /// The number at which it stops counting at the rate. Requests still count further.
    limit: Option<u64>,
    clean_session: bool,
    /// On each connection, publish this many of the last numbers again, and not those that are not
    /// acknowledged. So numbers can be lost.
    resend_last: Option<usize>,
    state: ProgramState,
    /// Names this process in each payload, so that a restart at 1 is not taken for duplicates.
    run: CounterRun,
    /// The last number that was counted.
    published: u64,
    /// How many numbers are acknowledged. With `QoS` 0, which has no acknowledgements, all are.
    acknowledged: u64,
    /// How many requested numbers are still to be counted.
    waiting: u64,
    unacknowledged: VecDeque<u64>,
    /// When the next number is due at the rate; `None` before the first connection.
    next: Option<Duration>,
    /// Whether another number could be counted after the last input.
    could_count: bool,
}

impl Counter {
    /// Its settings in one line: "count · QoS 2 · 10 a second up to 400".
    fn about(&self) -> String {
        let mut parts = vec![format!("{} · QoS {}", self.topic, self.qos.level())];
        if self.retain {
            parts.push("retained".to_owned());
        }
        if self.clean_session {
            parts.push("clean session".to_owned());
        }
        parts.push(match (self.every, self.limit) {
            (None, _) => "by hand".to_owned(),
            (Some(every), None) => rate_text(every),
            (Some(every), Some(limit)) => {
                format!("{} up to {}", rate_text(every), group_digits(limit))
            }
        });
        parts.join(" · ")
    }

    /// Updates the numbers in the counter's window.
    fn show(&mut self) {
        let Self { state, run, published, acknowledged, waiting, .. } = self;
        let open = *published - *acknowledged;
        let pending = |is_pending| if is_pending { Level::Pending } else { Level::Normal };
        let shown = &mut state.shown;
        shown.counts = vec![
            Count::new(PUBLISHED, *published),
            Count::new(ACKNOWLEDGED, *acknowledged),
            Count {
                level: pending(open >= UNACKNOWLEDGED_WARNING),
                ..Count::new("unacknowledged", open)
            },
            Count {
                level: pending(*waiting > 0),
                is_minor: true,
                ..Count::new("waiting", *waiting)
            },
        ];
        shown.foot = Some((
            format!("Run {run}"),
            "Each time the program starts, it counts from 1 again, under a new \
             run id.",
        ));
        shown.unsent = open + *waiting;
        // With `resend_last`, it gives up on numbers.
        let counts_answers = self.qos > QoS::AtMostOnce && self.resend_last.is_none();
        shown.answered = counts_answers.then_some(*acknowledged);
    }

    fn is_online(&self) -> bool {
        self.state.connection.is_online()
    }

    fn needs_acknowledgement(&self) -> bool {
        self.qos > QoS::AtMostOnce
    }

    /// Whether another number may be counted.
    fn can_count(&self) -> bool {
        let can_publish = self.is_online() || self.needs_acknowledgement();
        self.next.is_some() && can_publish && self.unacknowledged.len() < MAX_UNACKNOWLEDGED
    }

    fn is_at_limit(&self) -> bool {
        self.limit.is_some_and(|limit| self.published >= limit)
    }

    /// When the next number is due at the rate; `None` without a rate or at the limit.
    fn due(&self) -> Option<Duration> {
        if self.every.is_none() || self.is_at_limit() {
            return None;
        }
        self.next
    }

    /// Counts the requested numbers, as far as possible now.
    fn count_requested(&mut self, now: Duration, outputs: &mut Vec<Output>) {
        for _ in 0..MAX_UNACKNOWLEDGED {
            if self.waiting == 0 || !self.can_count() {
                break;
            }
            self.waiting -= 1;
            outputs.extend(self.count_one(now));
        }
    }

    /// Counts the numbers that are due at the rate, as far as possible now.
    fn count_due(&mut self, now: Duration, outputs: &mut Vec<Output>) {
        let every = self.every.unwrap_or_default();
        for _ in 0..MAX_UNACKNOWLEDGED {
            let Some(due) = self.due() else { break };
            if !self.can_count() || due > now {
                break;
            }
            self.next = Some(due + every);
            outputs.extend(self.count_one(now));
        }
    }

    /// Counts the next number. Without a connection, it is published on the next one.
    fn count_one(&mut self, now: Duration) -> Option<Output> {
        self.published += 1;
        self.state.updated = Some(now);
        // Only tests plant this bug, to check that the lab detects it.
        if defect::is_planted(Defect::CountsUnacknowledged) {
            self.acknowledged += 1;
        }
        if self.needs_acknowledgement() {
            self.unacknowledged.push_back(self.published);
        } else {
            self.acknowledged += 1;
        }
        self.is_online().then(|| self.publication(self.published))
    }

    fn publication(&self, n: u64) -> Output {
        let payload = CountMessage { n, run: self.run.clone() }.encode();
        Output::Publish(Token(n), Message::new(self.topic.clone(), payload, self.qos, self.retain))
    }

    fn acknowledge(&mut self, Token(n): Token) {
        if let Some(index) = self.unacknowledged.iter().position(|number| *number == n) {
            self.unacknowledged.remove(index);
            self.acknowledged += u64::from(!defect::is_planted(Defect::CountsUnacknowledged));
        }
    }

    /// The sentence in the window that says why the counter does not count; empty if nothing stops
    /// it.
    fn note(&self) -> String {
        if self.next.is_none() {
            return "Counting begins with the first connection.".to_owned();
        }
        if self.unacknowledged.len() >= MAX_UNACKNOWLEDGED {
            return format!(
                "{MAX_UNACKNOWLEDGED} numbers are not acknowledged: counting waits for the broker."
            );
        }
        if !self.can_count() {
            return "With QoS 0, the program does not count while it is offline.".to_owned();
        }
        match (self.limit, self.waiting) {
            (Some(limit), 0) if self.is_at_limit() => format!("The limit of {limit} is reached."),
            _ => String::new(),
        }
    }
}

impl Program for Counter {
    fn handle(&mut self, now: Duration, input: Input) -> Vec<Output> {
        let mut outputs = Vec::new();
        let published_before = self.published;
        match input {
            Input::Connected { session_present } => {
                self.state.connection = ConnectionState::Online { since: now, session_present };
                self.next.get_or_insert(now);
                if let Some(last) = self.resend_last {
                    let first = self.published.saturating_sub(last as u64);
                    self.unacknowledged = (first + 1..=self.published).collect();
                    self.acknowledged = first;
                }
                outputs.extend(self.unacknowledged.iter().map(|n| self.publication(*n)));
            }
            Input::Disconnected { reason } => self.state.connection.set_offline(now, reason),
            Input::Acknowledged(token) => self.acknowledge(token),
            Input::KeepCounting => {
                self.limit = None;
                // Withdraws the event `LimitReached`.
                self.state.shown.told.1 = None;
                self.next = self.next.map(|due| due.max(now));
                self.state.shown.about = self.about().into();
            }
            Input::PublishNumbers(more) => {
                self.waiting = self.waiting.saturating_add(more);
                self.count_requested(now, &mut outputs);
            }
            Input::Time => {
                self.count_requested(now, &mut outputs);
                self.count_due(now, &mut outputs);
            }
            Input::Message { topic, .. } => {
                self.state.ignore(
                    now,
                    topic.as_str(),
                    "the program has no subscription for this topic".to_owned(),
                );
            }
            Input::Subscribed | Input::Toggle(_) | Input::Set(..) => {}
        }
        // After a time in which counting was impossible, it continues from now, without the numbers that
        // were due in that time.
        if self.can_count() && !self.could_count {
            self.next = self.next.max(Some(now));
        }
        self.could_count = self.can_count();
        self.state.note = self.note();
        self.show();
        if let Some(limit) = self.limit
            && (published_before + 1..=self.published).contains(&limit)
        {
            self.state.shown.tell(Event::LimitReached { limit });
        }
        outputs
    }

    fn deadline(&self) -> Option<Duration> {
        if !self.can_count() {
            return None;
        }
        if self.waiting > 0 { Some(Duration::ZERO) } else { self.due() }
    }

    fn state(&self) -> &ProgramState {
        &self.state
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::program::Setup;

    #[test]
    fn settings_are_one_line() {
        let check = |keys: &str, expected: &str| {
            let setup = Setup::parse(&COUNTER, "counter", keys).expect("valid keys");
            assert_eq!(&*setup.start(0, None).state().shown.about, expected, "{keys}");
        };
        check("", "count · QoS 2 · 1 a second");
        check("rate = 333.33\nlimit = 4000", "count · QoS 2 · 333.33 a second up to 4,000");
        check("rate = 0.4\nretain = true", "count · QoS 2 · retained · one in 2.5 s");
        let by_hand = "rate = 0\nlimit = 9\nclean_session = true";
        check(by_hand, "count · QoS 2 · clean session · by hand");
    }
}
