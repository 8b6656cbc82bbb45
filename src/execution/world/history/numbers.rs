//! Records which numbers of a counter each program has received, and from which broker. Windows and
//! reports show with them what a failure has lost or repeated.
//!
//! The numbers are kept in batches: 1, 2, 3, 7, 8 is the two batches 1 to 3 and 7 to 8, with a gap
//! of three numbers.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use twinboard_configuration::system::{HostName, NodeName};
use twinboard_messaging::mqtt::{QoS, Topic};
use twinboard_messaging::program::count::{CountMessage, CounterRun};

use super::course::Course;
use crate::trace::{Endpoint, PacketEvent};

/// How many batches are kept for a program.
const MAX_BATCHES: usize = 200;
/// After a longer pause, a number begins a new batch.
const PAUSE: Duration = Duration::from_secs(1);

/// Numbers that follow each other without a gap or a pause, from one broker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Batch {
    /// The topic, and the id of the counter's run. Each such series has its own numbers.
    pub series: (Topic, CounterRun),
    pub first: u64,
    pub last: u64,
    /// When the first and the last one arrived.
    pub from: Duration,
    pub to: Duration,
    /// None for a broker outside the system.
    pub broker: Option<HostName>,
    /// Whether these numbers had arrived before.
    pub is_repeat: bool,
}

/// The numbers of all programs, for the windows and for reports. A copy shares all that has not
/// changed since.
#[derive(Debug, Clone, Default)]
pub(crate) struct NumbersByProgram(Arc<BTreeMap<NodeName, Arc<Numbers>>>);

impl NumbersByProgram {
    /// Records a packet, if it brings a counted message to a program.
    pub(crate) fn record(&mut self, at: Duration, packet: &PacketEvent) {
        let Endpoint::Program(program) = packet.receiver() else { return };
        let (Some(publish), Some(topic)) = (packet.publish(), packet.topic()) else { return };
        if !packet.outcome.arrived() || publish.retain || !publish.payload.starts_with(b"{\"n\"") {
            return;
        }
        let Ok(message) = CountMessage::parse(&publish.payload) else { return };
        let numbers = Arc::make_mut(&mut self.0).entry(program.clone()).or_default();
        let is_resent = publish.dup && publish.qos == QoS::ExactlyOnce;
        let broker = packet.connection.target.as_board();
        Arc::make_mut(numbers).add(at, topic, message, broker, is_resent);
    }

    pub(super) fn get(&self, program: &NodeName) -> Option<&Numbers> {
        self.0.get(program).map(Arc::as_ref)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&NodeName, &Numbers)> {
        self.0.iter().map(|(program, numbers)| (program, numbers.as_ref()))
    }
}

/// The numbers of one program.
#[derive(Debug, Clone, Default)]
pub struct Numbers {
    /// The last batches, oldest first.
    pub batches: VecDeque<Batch>,
    /// The points for a chart of the numbers over the whole run.
    pub course: Course,
    /// The lowest number of the whole run.
    pub lowest: Option<u64>,
}

impl Numbers {
    /// Adds a number to the last batch of its series, or begins a new batch. `is_resent` marks a
    /// QoS 2 PUBLISH with the DUP flag, which the receiver does not count twice.
    fn add(
        &mut self,
        at: Duration,
        topic: &Topic,
        message: CountMessage,
        broker: Option<&HostName>,
        is_resent: bool,
    ) {
        let series = (topic.clone(), message.run);
        let number = message.n;
        let is_repeat = self.has(&series, number);
        if is_repeat && is_resent {
            return;
        }
        self.lowest = Some(self.lowest.unwrap_or(number).min(number));
        self.course.add(at, number);
        let last = self.batches.iter_mut().rfind(|batch| batch.series == series);
        if let Some(batch) = last
            && batch.last + 1 == number
            && batch.broker.as_ref() == broker
            && batch.is_repeat == is_repeat
            && at <= batch.to + PAUSE
        {
            batch.last = number;
            batch.to = at;
            return;
        }
        if self.batches.len() == MAX_BATCHES {
            self.batches.pop_front();
        }
        self.batches.push_back(Batch {
            series,
            first: number,
            last: number,
            from: at,
            to: at,
            broker: broker.cloned(),
            is_repeat,
        });
    }

    fn has(&self, series: &(Topic, CounterRun), number: u64) -> bool {
        self.batches
            .iter()
            .any(|batch| (batch.first..=batch.last).contains(&number) && batch.series == *series)
    }

    /// If numbers just below this batch are missing: how many, and the batch with the number below
    /// them.
    pub fn gap_before(&self, batch: &Batch) -> Option<(u64, &Batch)> {
        if batch.is_repeat {
            return None;
        }
        let below = self
            .batches
            .iter()
            .filter(|other| other.first < batch.first && other.series == batch.series)
            .max_by_key(|other| other.last)?;
        if below.last + 1 >= batch.first {
            return None;
        }
        Some((batch.first - below.last - 1, below))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batches_end_at_a_gap_a_repeat_and_another_broker() {
        let mut numbers = Numbers::default();
        let topic = Topic::parse("jobs").expect("a topic");
        for (n, broker, is_resent) in [
            (1, "a", false),
            (2, "a", false),
            (2, "b", true),
            (3, "b", false),
            (2, "b", false),
            (3, "b", false),
            (7, "b", false),
            (4, "b", false),
        ] {
            let message = CountMessage { n, run: CounterRun::new(0) };
            numbers.add(Duration::ZERO, &topic, message, Some(&HostName::new(broker)), is_resent);
        }
        let gap = |batch| numbers.gap_before(batch).map_or(0, |(missing, _)| missing);
        let found: Vec<_> = numbers
            .batches
            .iter()
            .map(|batch| (batch.first, batch.last, batch.is_repeat, gap(batch)))
            .collect();
        // The first and the last number, whether they are repeats, and how many are missing before.
        let expected = [
            (1, 2, false, 0),
            (3, 3, false, 0),
            (2, 3, true, 0),
            (7, 7, false, 2),
            (4, 4, false, 0),
        ];
        assert_eq!(found, expected);
    }
}
