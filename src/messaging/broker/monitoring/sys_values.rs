//! The state behind the statistics that `sys_topics.rs` publishes under `$SYS/broker`: the last
//! value of each topic, so that only changes are published, and the moving averages under `load/`.
//!
//! This file also says which topics are reserved for the broker.

use std::collections::BTreeMap;
use std::time::Duration;

use super::counters::Counters;
use crate::mqtt::Topic;

type Count = fn(&Counters) -> u64;

/// The counters with load averages, by topic.
const LOADS: [(&str, Count); 9] = [
    ("messages/received", |counters| counters.packets.received),
    ("messages/sent", |counters| counters.packets.sent),
    ("publish/dropped", |counters| counters.dropped),
    ("publish/received", |counters| counters.publishes.received),
    ("publish/sent", |counters| counters.publishes.sent),
    ("bytes/received", |counters| counters.bytes.received),
    ("bytes/sent", |counters| counters.bytes.sent),
    ("sockets", |counters| counters.sockets),
    ("connections", |counters| counters.connects),
];

/// The spans of the averages, in minutes.
const SPANS_MINUTES: [u32; 3] = [1, 5, 15];

/// One rate per minute as moving averages over [`SPANS_MINUTES`], like the load average of Unix.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
struct Load([f64; 3]);

impl Load {
    /// Adds `count` events that happened within `time`.
    pub(super) fn add(&mut self, count: u64, time: Duration) {
        let minutes = time.as_secs_f64() / 60.0;
        if minutes <= 0.0 {
            return;
        }
        #[expect(clippy::cast_precision_loss, reason = "53 bits are enough for two decimals")]
        let rate = count as f64 / minutes;
        for (average, span) in self.0.iter_mut().zip(SPANS_MINUTES) {
            let decay = (-minutes / f64::from(span)).exp();
            *average = rate + decay * (*average - rate);
        }
    }
}

/// What was published so far.
#[derive(Debug, Clone, Default)]
pub(crate) struct Sys {
    pub(super) started_at: Duration,
    /// Time and counters of the last publication.
    last: (Duration, Counters),
    loads: [Load; LOADS.len()],
    /// The last value of each topic below `$SYS/broker`.
    published: BTreeMap<String, String>,
}

impl Sys {
    /// For a broker that starts at `now`.
    pub(crate) fn new(now: Duration) -> Self {
        Self { started_at: now, last: (now, Counters::default()), ..Self::default() }
    }

    /// Updates the load averages. Returns their topics and values.
    pub(super) fn loads(&mut self, now: Duration, counters: &Counters) -> Vec<(String, String)> {
        let (previous_at, previous) = std::mem::replace(&mut self.last, (now, *counters));
        let mut values = Vec::new();
        for ((name, count), load) in LOADS.iter().zip(&mut self.loads) {
            // A counter falls when a connection turns out to be that of an HTTP request.
            let increase = count(counters).saturating_sub(count(&previous));
            load.add(increase, now.saturating_sub(previous_at));
            for (average, span) in load.0.into_iter().zip(SPANS_MINUTES) {
                values.push((format!("load/{name}/{span}min"), format!("{average:.2}")));
            }
        }
        values
    }

    /// Stores a value. Returns whether it has changed.
    pub(super) fn update_value(&mut self, topic: &str, value: &str) -> bool {
        let is_new = self.published.get(topic).is_none_or(|previous| previous != value);
        if is_new {
            self.published.insert(topic.to_owned(), value.to_owned());
        }
        is_new
    }
}

/// Whether only the broker itself may publish to a topic: all of `$SYS` but the connection states
/// of bridges, which other brokers publish here. [MQTT 3.1.1, section 4.7.2]
pub fn is_reserved_topic(topic: &Topic) -> bool {
    let Some(rest) = topic.as_str().strip_prefix("$SYS") else { return false };
    let bridge =
        rest.strip_prefix("/broker/connection/").and_then(|rest| rest.strip_suffix("/state"));
    // A bridge's name is one level, so with a slash in it the topic is not a bridge's state.
    (rest.is_empty() || rest.starts_with('/')) && bridge.is_none_or(|name| name.contains('/'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_counter_that_falls_is_no_load() {
        let before = Counters { sockets: 1, ..Counters::default() };
        let mut sys = Sys { last: (Duration::ZERO, before), ..Sys::new(Duration::ZERO) };
        let loads = sys.loads(Duration::from_secs(10), &Counters::default());
        assert!(loads.contains(&("load/sockets/1min".to_owned(), "0.00".to_owned())), "{loads:?}");
    }

    #[test]
    fn only_the_states_of_bridges_are_not_reserved() {
        let is_reserved = |name: &str| is_reserved_topic(&Topic::parse(name).expect("a topic"));
        let reserved =
            ["$SYS", "$SYS/", "$SYS/broker/connection/state", "$SYS/broker/connection/a/b/state"];
        let free =
            ["a", "$SYSTEM/a", "$SYS/broker/connection/a/state", "$SYS/broker/connection//state"];
        assert_eq!((reserved.map(is_reserved), free.map(is_reserved)), ([true; 4], [false; 4]));
    }
    use std::time::Duration;

    #[test]
    fn a_steady_rate_is_reached_in_time() {
        let check = |updates: u32, every_s: u64, expected: [&str; 3]| {
            let mut load = Load::default();
            for _ in 0..updates {
                load.add(every_s, Duration::from_secs(every_s));
            }
            assert_eq!(load.0.map(|rate| format!("{rate:.2}")), expected, "{updates}");
        };
        check(0, 10, ["0.00", "0.00", "0.00"]);
        // One event per second: one span reaches 1 - 1/e of 60, however many updates there are.
        check(6, 10, ["37.93", "10.88", "3.87"]);
        check(60, 1, ["37.93", "10.88", "3.87"]);
        check(30, 10, ["59.60", "37.93", "17.01"]);
        check(90, 10, ["60.00", "57.01", "37.93"]);
        check(900, 10, ["60.00", "60.00", "60.00"]);
    }

    #[test]
    fn an_update_without_time_changes_nothing() {
        let mut load = Load::default();
        load.add(7, Duration::ZERO);
        assert_eq!(load, Load::default());
    }
}
