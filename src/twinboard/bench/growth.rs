//! `twinboard bench growth`: measures whether a broker gets slower when it has more to keep.
//!
//! One broker is filled in steps of 1, 10, 100 … connections, retained topics or subscriptions.
//! Each step gives a point of a curve: the processor time of a message, and the memory per item.
//! A fourth curve has the time of a restart; only for that are new processes started.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use super::cleanup;
use super::curve::{Curve, Growth, Measure, Point};
use super::loads::stream::{self, Shape};
use super::loads::{flood, idle, traffic};
use super::net::{ConnectionId, Net};
use super::options::Options;
use super::packet::{PublishOptions, numbered_topic};
use super::target::{self, ProcessConfig, RunningTarget, Target};
use crate::bench::context::LoadContext;
use crate::bench::error::LoadError;
use crate::bench::process_usage;
use crate::bench::results::{LoadResult, Spread, to_f64};

const QOS: u8 = 1;
/// The measured traffic beside idle connections.
const ONE_TO_ONE: Shape = Shape { publishers: 1, subscribers: 1, qos: QOS };
const SUBSCRIBED_TOPIC: &str = "one/";
const FILTERS_PER_SUBSCRIBE: usize = 100;
/// Unacknowledged messages of the publisher that fills the broker.
const FILL_WINDOW: u16 = 1000;

/// Which brokers are measured, and how far they grow.
pub(crate) struct GrowthBench {
    pub options: Options,
    pub targets: Vec<Target>,
    /// Retained topics and subscriptions at the last step. Connections are in `options`.
    pub topics: u64,
}

/// 1, 10, 100 and so on, and at last `most`.
fn steps(most: u64) -> Vec<u64> {
    let mut steps: Vec<_> = std::iter::successors(Some(1_u64), |count| count.checked_mul(10))
        .take_while(|count| *count < most)
        .collect();
    steps.push(most.max(1));
    steps
}

impl GrowthBench {
    /// The number of points of all curves.
    pub(crate) fn points(&self) -> u64 {
        let points = |measure: Measure| {
            let targets = self.targets.iter().filter(|target| measure.applies_to(target)).count();
            targets * steps(self.max_count(measure)).len()
        };
        Measure::ALL.map(points).iter().sum::<usize>() as u64
    }

    fn max_count(&self, measure: Measure) -> u64 {
        match measure {
            Measure::Connections => self.options.connections as u64,
            _ => self.topics,
        }
    }

    /// Measures all curves, or those before the stop flag is set. Calls `on_point` for each point.
    pub(crate) fn run(
        &self,
        stop: &AtomicBool,
        mut on_point: impl FnMut(&Measure, &Target, &Point),
    ) -> Growth {
        let mut growth =
            Growth { options: self.options.clone(), curves: Vec::new(), errors: Vec::new() };
        for measure in Measure::ALL {
            for target in self.targets.iter().filter(|target| measure.applies_to(target)) {
                let mut curve = Curve { measure, target: target.to_string(), points: Vec::new() };
                let mut push = |point: Point| {
                    on_point(&measure, target, &point);
                    curve.points.push(point);
                };
                let outcome = match target.missing() {
                    Some(why) => Err(LoadError::Start(why.to_owned())),
                    None if measure == Measure::Restart => self.restarts(target, stop, &mut push),
                    None => target.start(&self.options, false, stop).and_then(|running| {
                        let grown = self.grow(measure, &running, stop, &mut push);
                        if let Err(left) = cleanup::remove_retained(&running, &self.options) {
                            growth.errors.push(format!("{} on {target}: {left}", measure.what()));
                        }
                        grown
                    }),
                };
                if let Err(error) = outcome
                    && !stop.load(Ordering::Relaxed)
                {
                    growth.errors.push(format!("{} on {target}: {error}", measure.what()));
                }
                growth.curves.push(curve);
            }
        }
        growth
    }

    /// Measures one curve, and passes each point to `push`.
    fn grow(
        &self,
        measure: Measure,
        running: &RunningTarget,
        stop: &AtomicBool,
        push: &mut impl FnMut(Point),
    ) -> Result<(), LoadError> {
        let context = &LoadContext { target: running, options: &self.options, stop };
        let mut net = Net::new()?;
        let mut memory = MemoryGrowth::default();
        let mut reached = 0;
        // With several subscribers, the number of messages per write would differ between the
        // steps.
        let subscriber = match measure {
            Measure::Subscriptions => {
                Some(context.connect(&mut net, &running.subscribe_at, "subscribes")?.0)
            }
            _ => None,
        };
        for count in steps(self.max_count(measure)) {
            let numbers = reached..count;
            reached = count;
            match subscriber {
                Some(subscriber) => subscribe(context, &mut net, subscriber, numbers)?,
                None if measure == Measure::Retained => fill(context, numbers)?,
                None => idle::connect(context, &mut net, numbers)?,
            }
            let (topic, retain) = match measure {
                Measure::Retained => (context.topic(flood::TOPIC), true),
                _ => (context.topic(SUBSCRIBED_TOPIC), false),
            };
            let options = context.publish_options(&topic, QOS, 0);
            let options = PublishOptions { retain, numbered: true, ..options };
            push(memory.point(context, count, || match measure {
                Measure::Connections => stream::run(context, ONE_TO_ONE),
                _ => traffic::run(context, &mut net, &options, count, subscriber),
            })?);
        }
        Ok(())
    }

    /// Fills a durable broker, kills it and starts it again.
    fn restarts(
        &self,
        target: &Target,
        stop: &AtomicBool,
        push: &mut impl FnMut(Point),
    ) -> Result<(), LoadError> {
        let folder = target::folder(&self.options)?;
        let config = ProcessConfig::new(folder.path(), "one");
        let start = || target.start_process(&config, &self.options, stop);
        let mut process = start()?;
        let mut reached = 0;
        for count in steps(self.topics) {
            let mut running = RunningTarget::new(vec![process.address], vec![process], None);
            running.persistent_sessions = true;
            let context = LoadContext { target: &running, options: &self.options, stop };
            fill(&context, reached..count)?;
            reached = count;
            drop(running);
            let mut times = Vec::new();
            for _ in 0..self.options.rounds {
                let started_at = Instant::now();
                let started = start()?;
                times.push(started_at.elapsed().as_secs_f64());
                drop(started);
            }
            process = start()?;
            let memory = process_usage::memory(process.id()).map(|memory| memory.now);
            let spread = Spread::of(times).unwrap_or(Spread { median: 0.0, min: 0.0, max: 0.0 });
            push(Point {
                count,
                value: spread,
                per_second: None,
                memory_bytes: memory,
                bytes_each: None,
            });
        }
        Ok(())
    }
}

/// Makes the points of a curve, and compares the memory at each with that at the first.
#[derive(Default)]
struct MemoryGrowth {
    /// Count and bytes at the first step.
    first: Option<(u64, u64)>,
}

impl MemoryGrowth {
    /// Measures one step, once per round.
    fn point(
        &mut self,
        context: &LoadContext<'_>,
        count: u64,
        mut measure: impl FnMut() -> Result<LoadResult, LoadError>,
    ) -> Result<Point, LoadError> {
        let memory_bytes = context.memory();
        let rounds = (0..context.options.rounds).map(|_| measure());
        let rounds = rounds.collect::<Result<Vec<_>, _>>()?;
        if let Some(memory) = memory_bytes {
            self.first.get_or_insert((count, memory));
        }
        let per_item = |memory: u64| {
            let (from, before) = self.first.filter(|(from, _)| count > *from)?;
            Some(to_f64(memory.saturating_sub(before)) / to_f64(count - from))
        };
        let spread = |of: fn(&LoadResult) -> Option<f64>| Spread::of(rounds.iter().filter_map(of));
        let no_value = Spread { median: f64::NAN, min: f64::NAN, max: f64::NAN };
        Ok(Point {
            count,
            value: spread(|result| result.cpu_us_per_message).unwrap_or(no_value),
            per_second: spread(|result| Some(result.value)).map(|spread| spread.median),
            memory_bytes,
            bytes_each: memory_bytes.and_then(per_item),
        })
    }
}

/// Publishes retained messages with these numbers, as fast as possible.
fn fill(context: &LoadContext<'_>, numbers: std::ops::Range<u64>) -> Result<(), LoadError> {
    let options = Options { window: FILL_WINDOW, ..context.options.clone() };
    let context = LoadContext { options: &options, ..*context };
    flood::publish_retained(&context, &mut Net::new()?, numbers).map(|_| ())
}

/// Subscribes to the topics with these numbers.
fn subscribe(
    context: &LoadContext<'_>,
    net: &mut Net,
    subscriber: ConnectionId,
    numbers: std::ops::Range<u64>,
) -> Result<(), LoadError> {
    let topic = context.topic(SUBSCRIBED_TOPIC);
    let filters: Vec<_> = numbers.map(|number| numbered_topic(&topic, number)).collect();
    for chunk in filters.chunks(FILTERS_PER_SUBSCRIBE) {
        let chunk: Vec<_> = chunk.iter().map(String::as_str).collect();
        context.add_subscriptions(net, subscriber, &chunk, QOS)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::steps;

    #[test]
    fn steps_end_at_the_maximum() {
        for (most, expected) in
            [(0, &[1][..]), (1, &[1]), (10, &[1, 10]), (250, &[1, 10, 100, 250])]
        {
            assert_eq!(steps(most), expected, "{most}");
        }
    }
}
