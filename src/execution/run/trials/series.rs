//! Records when the client under test has published on a topic (a [`Series`]), and finds out
//! whether it does so regularly (a [`Rhythm`]).
//!
//! A thermometer that publishes every five seconds must go on doing that after a failure. Its
//! rhythm says how long a test has to wait for the next reading, and which messages are extra.
//!
//! Messages that follow each other closely count as one *beat*. Rhythms are learned only from the
//! *calm* times, in which the test did not disturb the client.

use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use twinboard_messaging::mqtt::packet::Publish;
use twinboard_messaging::mqtt::{QoS, Topic};

/// Messages within this time are one beat.
pub(super) const BEAT: Duration = Duration::from_millis(200);
/// What a client publishes within this time after it has connected may be a backlog, or come from
/// its connect callback.
pub(super) const GREETING: Duration = Duration::from_secs(1);
/// Only this many bytes of a payload are kept, which is enough for a status or a discovery message.
const MAX_PAYLOAD: usize = 16 * 1_024;
/// The name of the series that counts the topics with a new id for each message.
pub(super) const CHANGING_TOPICS: &str = "topics that change";

/// The messages that the client has published on one topic.
#[derive(Debug, Clone)]
pub(super) struct Series {
    /// If the topic contains a random id that changes, this is its newest form.
    pub topic: Topic,
    beats: Vec<Beat>,
    /// Whether the last message is to be retained.
    pub is_retained: bool,
    /// The QoS of the last message, and the first [`MAX_PAYLOAD`] bytes of its payload.
    pub qos: QoS,
    pub payload: Bytes,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Beat {
    pub at: Duration,
    messages: u32,
}

impl Series {
    pub(super) fn new(topic: Topic) -> Self {
        Self {
            topic,
            beats: Vec::new(),
            is_retained: false,
            qos: QoS::AtMostOnce,
            payload: Bytes::new(),
        }
    }

    pub(super) fn is_one_topic(&self) -> bool {
        self.topic.as_str() != CHANGING_TOPICS
    }

    pub(super) fn add_message(&mut self, at: Duration, publish: &Publish) {
        self.add(at);
        self.is_retained = publish.retain && !publish.payload.is_empty();
        self.qos = publish.qos;
        self.payload =
            Bytes::copy_from_slice(&publish.payload[..publish.payload.len().min(MAX_PAYLOAD)]);
    }

    pub(super) fn add(&mut self, at: Duration) {
        match self.beats.last_mut() {
            Some(beat) if at < beat.at + BEAT => beat.messages += 1,
            _ => self.beats.push(Beat { at, messages: 1 }),
        }
    }

    /// The time of the last beat.
    pub(super) fn last(&self) -> Duration {
        self.beats.last().map_or(Duration::ZERO, |beat| beat.at)
    }

    pub(super) fn beats(&self, time: Range<Duration>) -> &[Beat] {
        let later = &self.beats[self.beats.partition_point(|beat| beat.at < time.start)..];
        &later[..later.partition_point(|beat| beat.at < time.end)]
    }

    pub(super) fn messages(&self, time: Range<Duration>) -> u32 {
        self.beats(time).iter().map(|beat| beat.messages).sum()
    }

    /// Whether the series has had several beats that neither a connection nor the test has caused.
    pub(super) fn is_spontaneous(&self, calm: &[Range<Duration>]) -> bool {
        calm.iter().any(|time| self.beats(time.start + GREETING..time.end).len() > 1)
    }
}

/// How a client publishes on a topic again and again.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct Rhythm {
    /// The median and the longest time between two beats.
    pub period: Duration,
    pub longest: Duration,
    /// The longest time from a connection to the first beat.
    lead: Duration,
    /// Messages per second, if they come so evenly that they can be counted.
    pub rate: Option<f64>,
}

impl Rhythm {
    /// The rhythm of a series in the `calm` times. None if its messages are irregular, or have
    /// ended by themselves.
    pub(super) fn of(series: &Series, calm: &[Range<Duration>]) -> Option<Self> {
        /// This many gaps show a rhythm even if they are uneven.
        const MANY: usize = 10;
        /// A busy machine may delay a beat by this much.
        const DELAY: Duration = Duration::from_secs(3);

        // For each beat, the time since the previous one, and the number of its messages.
        let mut gaps = Vec::new();
        // The longest silences at the start and at the end of a calm time.
        let mut lead = Duration::ZERO;
        let mut tail = Duration::ZERO;
        for time in calm {
            let beats = series.beats(time.clone());
            let Some((first, last)) = beats.first().zip(beats.last()) else { continue };
            lead = lead.max(first.at.saturating_sub(time.start));
            tail = tail.max(time.end.saturating_sub(last.at));
            // A beat right after the connection is left out, if enough others remain.
            let is_greeting = beats.len() > 3 && first.at < time.start + GREETING;
            let pairs = beats.windows(2).skip(is_greeting.into());
            gaps.extend(
                pairs.map(|pair| (pair[1].at.saturating_sub(pair[0].at), pair[1].messages)),
            );
        }
        // Many programs sleep for one period before their first message.
        if let [(_, messages)] = gaps[..] {
            gaps.push((lead, messages));
        }
        gaps.sort_unstable();
        let &(period, _) = gaps.get(gaps.len() / 2)?;
        let &(longest, _) = gaps.last()?;
        // A few gaps are easily alike by chance.
        let tolerance = BEAT + period / if gaps.len() < 4 { 20 } else { 7 };
        let even: Vec<_> =
            gaps.iter().filter(|(gap, _)| gap.abs_diff(period) <= tolerance).collect();
        // The series is even if four of five gaps are near the median.
        let is_even = 5 * even.len() >= 4 * gaps.len();
        let time: Duration = even.iter().map(|(gap, _)| *gap).sum();
        let messages: f64 = even.iter().map(|(_, messages)| f64::from(*messages)).sum();
        let is_regular = (is_even || gaps.len() >= MANY) && longest <= 3 * period + DELAY;
        let rate = if is_even { Some(messages / time.as_secs_f64()) } else { None };
        let rhythm = Self { period, longest, lead, rate };
        if is_regular && rhythm.allows(tail) { Some(rhythm) } else { None }
    }

    /// Whether this time without a message still fits the rhythm.
    pub(super) fn allows(self, silence: Duration) -> bool {
        silence <= self.longest * 3 / 2 + GREETING
    }

    /// A message is overdue this long after a connection: the longest wait seen so far, and a
    /// margin that is larger for an uneven series.
    pub(super) fn due(self) -> Duration {
        self.lead.max(self.longest) + self.longest * if self.rate.is_some() { 1 } else { 3 }
    }

    /// A shorter time between two beats is out of the rhythm.
    fn shortest(self) -> Duration {
        self.period * 7 / 10
    }

    /// Whether a series has messages out of this rhythm in a time: a beat that comes early, or has
    /// more messages.
    pub(super) fn has_extra(self, series: &Series, time: Range<Duration>) -> bool {
        let usual = (self.rate.unwrap_or_default() * self.period.as_secs_f64()).round();
        let beats = series.beats(Duration::ZERO..time.end);
        // A message may have joined the last beat before this time.
        let first = beats.partition_point(|beat| beat.at + BEAT <= time.start);
        beats[first.saturating_sub(1)..].windows(2).any(|pair| {
            let is_early = pair[1].at >= time.start && pair[1].at < pair[0].at + self.shortest();
            is_early || f64::from(pair[1].messages) > usual
        })
    }

    /// Whether this is a good moment to make the client answer: the series is in its rhythm, and a
    /// prompt answer would come too early to be taken for the next regular message.
    pub(super) fn has_room(self, series: &Series, now: Duration) -> bool {
        let reaction = (self.period * 3 / 10).min(2 * GREETING);
        now + reaction <= series.last() + self.shortest()
            && !self.has_extra(series, series.last()..Duration::MAX)
    }

    /// The time over which the rate is measured: whole periods, and at least a second.
    pub(super) fn window(self) -> Duration {
        self.period.mul_f64(self.period.as_secs_f64().recip().ceil())
    }
}

/// The number of levels in which two topics or filters differ, if all of those look like random
/// ids. It is 1 for `lamp/a3f9/state` and `lamp/77c0/state`, and None for `lamp/in` and `lamp/out`.
pub(super) fn differing_ids(one: &str, other: &str) -> Option<usize> {
    /// A shorter level without a digit is a word.
    const MIN_LETTERS: usize = 6;
    let has_digit = |level: &str| level.contains(|letter: char| letter.is_ascii_digit());
    let are_ids = |(one, other): (&str, &str)| {
        if one.len() == other.len() {
            one.len() >= MIN_LETTERS || has_digit(one) || has_digit(other)
        } else {
            has_digit(one) && has_digit(other)
        }
    };
    let pairs = || one.split('/').zip(other.split('/')).filter(|(one, other)| one != other);
    if pairs().all(are_ids) && one.split('/').count() == other.split('/').count() {
        Some(pairs().count())
    } else {
        None
    }
}
