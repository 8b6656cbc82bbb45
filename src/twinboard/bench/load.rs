//! Lists the loads of [`bench`](mod@crate::bench). It knows the unit of each load's result, and
//! which losses violate MQTT. The clients that make the traffic are in `loads`.

use serde::Serialize;

use super::loads::stream::{self, Shape};
use super::loads::{crowd, flood, idle, storm};
use crate::bench::context::LoadContext;
use crate::bench::error::LoadError;
use crate::bench::process_usage;
use crate::bench::results::LoadResult;

/// One kind of traffic to measure.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Load {
    pub name: &'static str,
    pub what: &'static str,
    pub kind: Kind,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    /// Publishers send for a fixed time, as fast as the slowest subscriber receives.
    Stream(Shape),
    /// Each publisher sends this number of messages and does not wait for subscribers.
    Burst(Shape, u64),
    /// Publishers take turns. With a rate, in messages a second of all publishers, the value is the
    /// latency.
    Crowd(Shape, Option<u32>),
    /// Publishes to one broker and subscribes at another; a bridge connects them.
    Bridge(Shape),
    /// One message at a time, at this QoS.
    Latency(u8),
    /// Clients connect, and disconnect at once.
    Storm,
    /// One new subscriber receives many retained messages.
    Flood,
    /// Many clients stay connected, and send nothing.
    Idle,
}

/// The unit of a load's value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub(crate) enum Unit {
    #[serde(rename = "messages/s")]
    MessagesPerSecond,
    #[serde(rename = "connections/s")]
    ConnectionsPerSecond,
    #[serde(rename = "us")]
    Microseconds,
    #[serde(rename = "bytes/connection")]
    BytesPerConnection,
}

const fn shape(publishers: u16, subscribers: u16, qos: u8) -> Shape {
    Shape { publishers, subscribers, qos }
}

const fn crowd(publishers: u16, subscribers: u16, qos: u8, rate: Option<u32>) -> Kind {
    Kind::Crowd(shape(publishers, subscribers, qos), rate)
}

const fn load(name: &'static str, what: &'static str, kind: Kind) -> Load {
    Load { name, what, kind }
}

/// All loads, in the order in which they run.
pub(crate) const LOADS: &[Load] = &[
    load("qos0-1-1", "QoS 0, 1 publisher to 1 subscriber", Kind::Stream(shape(1, 1, 0))),
    load("qos0-4-1", "QoS 0, 4 publishers to 1 subscriber", Kind::Stream(shape(4, 1, 0))),
    load("qos0-1-20", "QoS 0, 1 publisher to 20 subscribers", Kind::Stream(shape(1, 20, 0))),
    load("qos1-4-4", "QoS 1, 4 publishers, each to 4 subscribers", Kind::Stream(shape(4, 4, 1))),
    load("qos2-4-4", "QoS 2, 4 publishers, each to 4 subscribers", Kind::Stream(shape(4, 4, 2))),
    load("burst-qos0", "100,000 at once, QoS 0, 1 to 1", Kind::Burst(shape(1, 1, 0), 100_000)),
    load("burst-qos1", "4 x 20,000 at once, QoS 1, to 4", Kind::Burst(shape(4, 4, 1), 20_000)),
    load("burst-qos2", "4 x 20,000 at once, QoS 2, to 4", Kind::Burst(shape(4, 4, 2), 20_000)),
    load("burst-devices", "200 x 30 at once, QoS 1, to 1", Kind::Burst(shape(200, 1, 1), 30)),
    load("qos0-2000-100", "QoS 0, 2,000 publishers to 100 subscribers", crowd(2000, 100, 0, None)),
    load("qos2-2000-100", "QoS 2, 2,000 publishers to 100 subscribers", crowd(2000, 100, 2, None)),
    load("qos0-100-2000", "QoS 0, 100 publishers to 2,000 subscribers", crowd(100, 2000, 0, None)),
    load("qos2-100-2000", "QoS 2, 100 publishers to 2,000 subscribers", crowd(100, 2000, 2, None)),
    load(
        "rate-qos0-2000-100",
        "50 messages/s, QoS 0, 2,000 to 100, median",
        crowd(2000, 100, 0, Some(50)),
    ),
    load(
        "rate-qos2-2000-100",
        "50 messages/s, QoS 2, 2,000 to 100, median",
        crowd(2000, 100, 2, Some(50)),
    ),
    load(
        "rate-qos0-100-2000",
        "2 messages/s, QoS 0, 100 to 2,000, median",
        crowd(100, 2000, 0, Some(2)),
    ),
    load(
        "rate-qos2-100-2000",
        "2 messages/s, QoS 2, 100 to 2,000, median",
        crowd(100, 2000, 2, Some(2)),
    ),
    load("latency-qos0", "QoS 0, one at a time, median", Kind::Latency(0)),
    load("latency-qos1", "QoS 1, one at a time, median", Kind::Latency(1)),
    load("latency-qos2", "QoS 2, one at a time, median", Kind::Latency(2)),
    load("bridge-qos0", "bridge, QoS 0, 4 publishers", Kind::Bridge(shape(4, 1, 0))),
    load("bridge-qos2", "bridge, QoS 2, 4 publishers", Kind::Bridge(shape(4, 1, 2))),
    load("connect-storm", "clients that connect and leave", Kind::Storm),
    load("retained-flood", "retained messages sent to one new subscriber", Kind::Flood),
    load("idle", "memory of an idle connection", Kind::Idle),
];

impl Load {
    pub(crate) fn named(name: &str) -> Option<Self> {
        LOADS.iter().find(|load| load.name == name).copied()
    }

    pub(crate) fn unit(&self) -> Unit {
        match self.kind {
            Kind::Stream(_)
            | Kind::Burst(..)
            | Kind::Crowd(_, None)
            | Kind::Bridge(_)
            | Kind::Flood => Unit::MessagesPerSecond,
            Kind::Latency(_) | Kind::Crowd(_, Some(_)) => Unit::Microseconds,
            Kind::Storm => Unit::ConnectionsPerSecond,
            Kind::Idle => Unit::BytesPerConnection,
        }
    }

    /// Runs the load once.
    ///
    /// # Errors
    /// When the broker or the operating system fails.
    pub(crate) fn run(&self, context: &LoadContext<'_>) -> Result<LoadResult, LoadError> {
        let result = match self.kind {
            Kind::Stream(shape) | Kind::Bridge(shape) => stream::run(context, shape),
            Kind::Burst(shape, count) => stream::burst(context, shape, count),
            Kind::Crowd(shape, rate) => crowd::run(context, shape, rate),
            Kind::Latency(qos) => crowd::one_at_a_time(context, qos),
            Kind::Storm => storm::run(context),
            Kind::Flood => flood::run(context),
            Kind::Idle => idle::run(context),
        };
        let peak_memory_bytes = context.target.sum(|id| Some(process_usage::memory(id)?.peak));
        Ok(LoadResult { peak_memory_bytes, ..result? })
    }

    /// Losses and duplicates that MQTT does not allow: a loss at QoS 1, a loss or a duplicate at
    /// QoS 2. [MQTT-4.3.2-1] [MQTT-4.3.3-1]
    pub(crate) fn breach(&self, result: &LoadResult) -> Option<String> {
        let qos = match self.kind {
            Kind::Stream(shape)
            | Kind::Bridge(shape)
            | Kind::Burst(shape, _)
            | Kind::Crowd(shape, _) => shape.qos,
            Kind::Latency(qos) => qos,
            Kind::Flood => 1,
            Kind::Storm | Kind::Idle => 0,
        };
        let mut violations = Vec::new();
        if qos > 0 && result.lost > 0 {
            violations.push(format!("{} lost", result.lost));
        }
        if qos == 2 && result.duplicated > 0 {
            violations.push(format!("{} duplicated", result.duplicated));
        }
        if violations.is_empty() {
            return None;
        }
        Some(format!("at QoS {qos}: {}", violations.join(", ")))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::super::ledger::Counts;
    use super::*;

    #[test]
    fn each_load_has_a_unique_name() {
        for load in LOADS {
            assert_eq!(Load::named(load.name), Some(*load));
        }
        assert_eq!(Load::named("qos3"), None);
    }

    #[test]
    fn losses_and_duplicates_are_breaches_by_qos() {
        let check = |name: &str, lost, duplicated, expected: Option<&str>| {
            let counts = Counts { due: 9, lost, duplicated, reordered: 0 };
            let result = LoadResult::of(9, Duration::from_secs(1), counts, None);
            let load = Load::named(name).expect("there is one");
            assert_eq!(load.breach(&result).as_deref(), expected, "{name}");
        };
        check("qos0-1-1", 5, 5, None);
        check("qos1-4-4", 0, 5, None);
        check("qos1-4-4", 5, 0, Some("at QoS 1: 5 lost"));
        check("qos2-4-4", 0, 5, Some("at QoS 2: 5 duplicated"));
        check("bridge-qos2", 1, 2, Some("at QoS 2: 1 lost, 2 duplicated"));
        check("latency-qos2", 0, 0, None);
        check("retained-flood", 1, 0, Some("at QoS 1: 1 lost"));
    }
}
