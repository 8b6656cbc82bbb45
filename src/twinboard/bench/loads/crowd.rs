//! The loads of `twinboard bench` in which publishers take turns, with one message each.
//!
//! [`run`] has thousands of clients. It measures the latency at a fixed rate, or the throughput
//! when messages are sent as fast as the subscribers receive. [`one_at_a_time`] measures the
//! latency between one publisher and one subscriber. Both use the clients of `stream`.

use std::time::{Duration, Instant};

use super::stream::{Shape, StreamLoad};
use crate::bench::context::{LoadContext, POLL_INTERVAL};
use crate::bench::error::LoadError;
use crate::bench::frame::ReceivedPublish;
use crate::bench::results::{Latency, LoadResult, Measurement, nanoseconds};

/// Without a rate, this many messages may be on their way to all subscribers together. With 100
/// subscribers that is 500 for each. By default, brokers keep 1,000 for each, and drop the rest.
const MAX_ON_THE_WAY: u64 = 50_000;
/// How many messages are sent one at a time before the measurement.
const WARM_UP: u64 = 100;
/// After this time a message of QoS 0 that is sent alone is lost.
const LOST_AFTER: Duration = Duration::from_secs(crate::bench::context::SLOWDOWN);
/// More latencies than a run has. Their memory is allocated before the measurement.
const MAX_SAMPLES: usize = 1 << 20;
/// How long a message may wait at most before it is sent, with a rate.
const RATE_INTERVAL: Duration = Duration::from_millis(1);

struct Crowd<'a> {
    load: StreamLoad<'a>,
    /// Messages a second, of all publishers.
    rate: Option<u32>,
    /// How many messages the publishers may be ahead of the slowest subscriber, without a rate.
    lag: u64,
    sent: u64,
    started: Instant,
}

/// Runs this load: connect, warm up, measure, drain. With a rate, the value is the median latency.
pub(crate) fn run(
    context: &LoadContext<'_>,
    shape: Shape,
    rate: Option<u32>,
) -> Result<LoadResult, LoadError> {
    let mut crowd = Crowd::connect(context, shape, rate)?;
    // nats-server needs seconds for the first handshakes of QoS 2 with all subscribers.
    crowd.publish_next()?;
    crowd.load.drain()?;
    while shape.qos == 2 && crowd.load.clients.released < shape.subscribers.into() {
        crowd.load.poll(POLL_INTERVAL)?;
    }
    crowd.started = Instant::now();
    crowd.publish(context.options.warm_up())?;
    let received_before = crowd.load.clients.ledger.received;
    if rate.is_some() {
        crowd.load.clients.timing = Some(Timing::new(shape.publishers, crowd.sent));
    }
    let measurement = Measurement::begin(context);
    crowd.publish(context.options.duration())?;
    let (elapsed, cpu) = measurement.end(context);
    let delivered = crowd.load.clients.ledger.received - received_before;
    crowd.load.drain()?;
    Ok(crowd.result(delivered, elapsed, cpu))
}

/// Runs this load with one publisher and one subscriber. The next message starts when both
/// handshakes of the last one are complete. The value is the median latency.
pub(crate) fn one_at_a_time(context: &LoadContext<'_>, qos: u8) -> Result<LoadResult, LoadError> {
    let mut crowd = Crowd::connect(context, Shape { publishers: 1, subscribers: 1, qos }, None)?;
    while crowd.sent < WARM_UP {
        crowd.exchange(qos)?;
    }
    let received_before = crowd.load.clients.ledger.received;
    crowd.load.clients.timing = Some(Timing::new(1, crowd.sent));
    let measurement = Measurement::begin(context);
    while measurement.elapsed() < context.options.duration() {
        crowd.exchange(qos)?;
    }
    let (elapsed, cpu) = measurement.end(context);
    let delivered = crowd.load.clients.ledger.received - received_before;
    Ok(crowd.result(delivered, elapsed, cpu))
}

impl<'a> Crowd<'a> {
    fn connect(
        context: &'a LoadContext<'a>,
        shape: Shape,
        rate: Option<u32>,
    ) -> Result<Self, LoadError> {
        let load = StreamLoad::connect(context, shape)?;
        let lag = MAX_ON_THE_WAY / u64::from(shape.subscribers.max(1));
        Ok(Self { load, rate, lag, sent: 0, started: Instant::now() })
    }

    fn result(self, delivered: u64, took: Duration, cpu: Option<Duration>) -> LoadResult {
        let mut result = LoadResult::of(delivered, took, self.load.counts(), cpu);
        if let Some(mut timing) = self.load.clients.timing {
            result.latency = Latency::of(&mut timing.latencies_ns);
            result.value = result.latency.map_or(f64::NAN, |latency| latency.p50_us);
        }
        result
    }

    /// Sends one message and waits until its handshakes are complete, or until it is lost.
    fn exchange(&mut self, qos: u8) -> Result<(), LoadError> {
        let started = Instant::now();
        self.publish_next()?;
        let is_released = |load: &StreamLoad<'_>, sent| qos < 2 || load.clients.released >= sent;
        while !self.load.is_complete() || !is_released(&self.load, self.sent) {
            self.load.poll(POLL_INTERVAL)?;
            if qos == 0 && started.elapsed() > LOST_AFTER {
                break;
            }
        }
        Ok(())
    }

    fn publish(&mut self, duration: Duration) -> Result<(), LoadError> {
        let started = Instant::now();
        while started.elapsed() < duration {
            while self.sent < self.allowed() && self.publish_next()? {}
            self.load.poll(if self.rate.is_some() { RATE_INTERVAL } else { POLL_INTERVAL })?;
        }
        Ok(())
    }

    /// How many messages may have been sent by now.
    fn allowed(&self) -> u64 {
        let Some(rate) = self.rate else {
            return self.load.clients.ledger.passed_by_slowest() + self.lag;
        };
        let milliseconds = u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX);
        // The first message was sent before.
        1 + milliseconds.saturating_mul(rate.into()) / 1000
    }

    /// Lets the publisher whose turn it is send a message. Returns false if it must wait.
    fn publish_next(&mut self) -> Result<bool, LoadError> {
        let publishers = self.load.clients.publishers.len() as u64;
        let publisher = usize::try_from(self.sent % publishers).unwrap_or_default();
        let now = Instant::now();
        let is_sent = self.load.publish_one(publisher)?;
        if is_sent {
            self.sent += 1;
            if let Some(timing) = &mut self.load.clients.timing {
                timing.sent_at.push(now);
            }
        }
        Ok(is_sent)
    }
}

/// Measures how long messages take from publishers that take turns.
pub(crate) struct Timing {
    publishers: u64,
    /// The number of messages that were sent before the first one that is measured.
    first: u64,
    sent_at: Vec<Instant>,
    latencies_ns: Vec<u64>,
}

impl Timing {
    fn new(publishers: u16, first: u64) -> Self {
        let sent_at = Vec::with_capacity(MAX_SAMPLES);
        let latencies_ns = Vec::with_capacity(MAX_SAMPLES);
        Self { publishers: publishers.into(), first, sent_at, latencies_ns }
    }

    /// Records the latency of a message that has arrived. Because publishers take turns, its place
    /// among all messages follows from its own number and that of its publisher.
    pub(crate) fn record(&mut self, message: &ReceivedPublish) {
        let number = message.number * self.publishers + u64::from(message.publisher);
        let index = number.checked_sub(self.first).and_then(|index| usize::try_from(index).ok());
        if let Some(sent_at) = index.and_then(|index| self.sent_at.get(index)) {
            self.latencies_ns.push(nanoseconds(sent_at.elapsed()));
        }
    }
}
