//! Judges a run by its trace: what the brokers have promised, and whether they have kept it.
//!
//! ```text
//! Ledger ---> judge(settled) ---> Verdict: counts, breaches (each with its trace entries), notes
//! ```
//!
//! A broker promises to deliver a message when its acknowledgement arrives at the publisher. A
//! message that waits for a session without a connection is not lost. A message that the broker
//! refused, and said so, counts as dropped. A QoS 1 message may come twice, and a retained one
//! comes again with each new subscription. If the trace is incomplete, a breach is only what was
//! certain before the gap.
//!
//! `tracker`, `protocol`, `clients` and `ledger` may each use only those before them.

pub mod account;
mod breach;
mod causes;
mod clients;
pub mod journey;
pub mod ladder;
pub mod ledger;
pub mod protocol;
mod quirks;
mod refusals;
mod retained;
mod shared_map;
mod tracker;

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};

pub use crate::trace::Note;
pub use breach::Breach;
pub use causes::{Cause, Diagnosis, RumqttdLimit};
pub use clients::Client;
pub use protocol::UnfinishedMessage;
pub use retained::{RetainedTopics, disagreements, stale_retained};
pub(crate) use tracker::{Subscriptions, TrackedConnection, Tracker, Transition};

use twinboard_configuration::conf::scenario::BreachKind;
use twinboard_messaging::broker::event::DropReason;
use twinboard_messaging::mqtt::Topic;

use self::ledger::{Delivery, DeliveryStatus, Ledger, Message, Transit};
use crate::trace::Endpoint;

/// If a broker could send an acknowledged message for this time, but does not, the message counts
/// as lost.
pub const LOST_AFTER: Duration = Duration::from_secs(2);

/// The number of breaches of one kind that are described. [`Counts`] has all, for some kinds.
pub(crate) const MAX_PER_KIND: usize = 5;

#[derive(Debug, Clone, Default)]
pub struct Verdict {
    pub counts: Counts,
    /// The broken promises, the most serious kind first.
    pub breaches: Vec<Breach>,
    pub notes: Vec<Note>,
}

/// The result of a verdict or of a whole report.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Ruling {
    /// Every promise was kept.
    Kept,
    /// A promise was broken.
    Broken,
    /// No broken promise was seen, but the trace is incomplete.
    Incomplete,
}

/// A run in numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Counts {
    /// Messages that clients published.
    pub published: u64,
    /// Messages that bridges brought to another broker.
    pub bridged: u64,
    pub delivered: u64,
    /// Owed deliveries that wait for a session without a connection.
    pub waiting: u64,
    /// Owed deliveries that may still come.
    pub under_way: u64,
    /// Owed deliveries that wait because a packet was dropped on an open connection.
    pub stalled: u64,
    /// Owed deliveries that did not come.
    pub lost: u64,
    /// QoS 2 and QoS 0 messages that came more than once.
    pub doubled: u64,
    /// Messages that came after a newer one.
    pub reordered: u64,
    /// Deliveries that a broker refused or dropped, for example because a queue was full.
    #[serde(rename = "over_limit")]
    pub dropped: u64,
    /// Sessions that a broker did not keep, although it should.
    pub forgot: u64,
    /// Messages that came back to a broker.
    pub looped: u64,
    /// QoS 1 messages that came more than once, which is allowed.
    pub repeats: u64,
    /// Retained messages that came because a client subscribed or a bridge connected.
    #[serde(rename = "refreshed")]
    pub sent_as_retained: u64,
    /// QoS 0 messages that were lost at a cable.
    pub lost_on_the_way: u64,
    /// Messages that match no PUBLISH in the trace, such as wills.
    pub unexplained: u64,
    /// Deliveries that the ledger had to forget before they were finished, because there were too
    /// many messages.
    pub unjudged: u64,
    /// Packets that the trace does not contain. What follows the first of them is not judged.
    pub missed: u64,
}

impl Verdict {
    pub fn ruling(&self) -> Ruling {
        match (self.breaches.is_empty(), self.counts.missed) {
            (false, _) => Ruling::Broken,
            (true, 0) => Ruling::Kept,
            (true, _) => Ruling::Incomplete,
        }
    }

    /// All notes, one in each line.
    pub fn notes_text(&self) -> String {
        self.notes.iter().map(|note| format!("{note}\n")).collect()
    }

    /// Whether all promises were kept and the trace is complete.
    pub fn is_kept(&self) -> bool {
        self.ruling() == Ruling::Kept
    }
}

/// Judges a ledger. `settled` says that no more packets are expected: an owed delivery to a
/// connected session is then lost.
pub fn judge(ledger: &Ledger, settled: bool) -> Verdict {
    judge_deliveries(ledger, settled, |message, delivery, present| {
        if settled { ledger.final_delivery_status(message, delivery) } else { present }
    })
}

/// Gives the final verdict of a run. An owed delivery to a connected session is lost, unless it may
/// still be on its way. `settled` says that no cable holds a packet.
fn conclude(ledger: &Ledger, settled: bool) -> Verdict {
    let transit = Transit::of(ledger, !settled);
    let mut verdict = judge_deliveries(ledger, settled, |message, delivery, _| {
        transit.final_status(message, delivery)
    });
    if verdict.counts.under_way > 0 {
        let deliveries = count_with_verb(verdict.counts.under_way, "delivery");
        verdict.notes.push(Note::OnHops(format!(
            "{deliveries} still in flight at the end; that does not count as a loss"
        )));
    }
    verdict
}

/// For tests: the owed deliveries that a final verdict counts as not done, each with its status.
pub fn counted_deliveries(
    ledger: &Ledger,
    settled: bool,
) -> Vec<(&Message, &Delivery, DeliveryStatus)> {
    let transit = Transit::of(ledger, !settled);
    let mut counted = Vec::new();
    for message in ledger.unfulfilled() {
        for delivery in message.deliveries.iter().filter(|delivery| delivery.owed) {
            counted.push((message, delivery, transit.final_status(message, delivery)));
        }
    }
    counted.retain(|(.., status)| *status != DeliveryStatus::Fulfilled);
    counted
}

/// Judges a ledger in which each owed delivery has the status that `status_of` makes of its present
/// one.
fn judge_deliveries(
    ledger: &Ledger,
    settled: bool,
    status_of: impl Fn(&Message, &Delivery, DeliveryStatus) -> DeliveryStatus,
) -> Verdict {
    let mut verdict = Verdict { counts: initial_counts(ledger), ..Verdict::default() };
    let mut dropped: BTreeMap<DropReason, u64> = BTreeMap::new();
    for (message, index) in &ledger.anomalies().lost.kept {
        verdict.add_breach(BreachKind::Lost, || {
            breach::lost(ledger, message, &message.deliveries[*index])
        });
    }
    verdict.counts.waiting += ledger.resting_deliveries();
    let mut sessions = Vec::new();
    for message in ledger.awake() {
        for (delivery, present) in ledger.statuses(message, &mut sessions) {
            match status_of(message, delivery, present) {
                DeliveryStatus::Fulfilled => {}
                // The account has these as in doubt, until their client is back.
                DeliveryStatus::Waiting if ledger.is_beyond_queue_limit(message, delivery) => {}
                DeliveryStatus::Waiting => verdict.counts.waiting += 1,
                DeliveryStatus::UnderWay => verdict.counts.under_way += 1,
                DeliveryStatus::Stalled => verdict.counts.stalled += 1,
                DeliveryStatus::Dropped(reason) => {
                    verdict.counts.dropped += 1;
                    *dropped.entry(reason).or_default() += 1;
                }
                DeliveryStatus::Lost => {
                    verdict.counts.lost += 1;
                    verdict
                        .add_breach(BreachKind::Lost, || breach::lost(ledger, message, delivery));
                }
            }
        }
    }
    for message in &ledger.retained_set_aside().kept {
        verdict.add_breach(BreachKind::Lost, || breach::set_aside(ledger, message));
    }
    let diagnoses = ledger.diagnoses();
    verdict.notes.extend(diagnoses.iter().map(Note::cause));
    verdict.add_anomalies(ledger);
    verdict.add_protocol_violations(ledger, settled);
    for (reason, count) in dropped {
        verdict.notes.push(Note::OnHops(format!(
            "{} dropped: {reason}",
            count_with_verb(count, "delivery")
        )));
    }
    verdict.add_notes(
        ledger,
        diagnoses.iter().any(|diagnosis| diagnosis.cause == Cause::RetainedCommand),
    );
    verdict.breaches.sort_by_key(|breach| breach.kind);
    verdict
}

/// "1 delivery was", "2 deliveries were".
fn count_with_verb(count: u64, noun: &str) -> String {
    match (count, noun.strip_suffix('y')) {
        (1, _) => format!("1 {noun} was"),
        (_, Some(stem)) => format!("{count} {stem}ies were"),
        (_, None) => format!("{count} {noun}s were"),
    }
}

/// The ledger's own counts, with its anomalies added. The open deliveries are not counted yet.
fn initial_counts(ledger: &Ledger) -> Counts {
    let anomalies = ledger.anomalies();
    Counts {
        lost: anomalies.lost.count + ledger.retained_set_aside().count,
        doubled: anomalies.duplicates.count,
        reordered: anomalies.out_of_order.count,
        forgot: anomalies.forgotten_sessions.count,
        looped: anomalies.loops.values().map(|found| found.messages).sum(),
        ..ledger.counts()
    }
}

impl Verdict {
    /// Adds a breach, if there are fewer than [`MAX_PER_KIND`] of its kind.
    fn add_breach(&mut self, kind: BreachKind, breach: impl FnOnce() -> Breach) {
        if self.breaches.iter().filter(|breach| breach.kind == kind).count() < MAX_PER_KIND {
            self.breaches.push(breach());
        }
    }

    fn add_anomalies(&mut self, ledger: &Ledger) {
        let anomalies = ledger.anomalies();
        for duplicate in &anomalies.duplicates.kept {
            self.add_breach(BreachKind::Doubled, || breach::duplicate(ledger, duplicate));
        }
        for out_of_order in &anomalies.out_of_order.kept {
            self.add_breach(BreachKind::Reordered, || breach::out_of_order(ledger, out_of_order));
        }
        for forgotten in &anomalies.forgotten_sessions.kept {
            self.add_breach(BreachKind::Forgot, || breach::forgotten_session(ledger, forgotten));
        }
        let mut reported_loops: Vec<(&Topic, BTreeSet<&(Endpoint, String)>)> = Vec::new();
        for ((broker, topic), found) in &anomalies.loops {
            // The same loop is found at each of its brokers.
            let path = (topic, found.path.iter().collect());
            if !reported_loops.contains(&path) {
                reported_loops.push(path);
                self.add_breach(BreachKind::Loop, || breach::looped(ledger, broker, topic, found));
            }
        }
    }

    /// Adds what the standard forbids. If no more packets are expected (`settled`), this includes
    /// the packets that should have been sent.
    fn add_protocol_violations(&mut self, ledger: &Ledger, settled: bool) {
        for wrong in &ledger.anomalies().wrong_deliveries.kept {
            self.add_breach(BreachKind::Conduct, || breach::wrong_delivery(ledger, wrong));
        }
        let protocol = ledger.protocol();
        let omitted = if settled { protocol.omitted(ledger.now()) } else { Vec::new() };
        for (_, violation) in protocol.violations().iter().chain(&omitted) {
            self.add_breach(BreachKind::Conduct, || violation.clone());
        }
    }

    /// Explains numbers that may look like a breach.
    /// `has_retained_command` says that a retained message has done harm, so that no note may call
    /// it harmless.
    fn add_notes(&mut self, ledger: &Ledger, has_retained_command: bool) {
        let sent_wills = ledger.sent_wills;
        let Counts {
            waiting,
            stalled,
            repeats,
            sent_as_retained,
            lost_on_the_way,
            missed,
            unjudged,
            unexplained,
            ..
        } = self.counts;
        let of_hops = [
            (
                waiting,
                "delivery",
                "still queued at the end, for a client that is offline or does not acknowledge; \
                 that does not count as a loss",
            ),
            (
                stalled,
                "delivery",
                "stalled: a packet was dropped, and MQTT repeats it only on the next connection \
                 [MQTT-4.4.0-1]",
            ),
            (repeats, "QoS 1 message", "delivered more than once, which QoS 1 allows"),
            (
                if has_retained_command { 0 } else { sent_as_retained },
                "retained message",
                "sent again for a new subscription or connection; MQTT requires that, so it does \
                 not count as a duplicate",
            ),
            (sent_wills, "will message", "delivered, for a client that had lost its connection"),
            (lost_on_the_way, "QoS 0 message", "lost on the way, which QoS 0 allows"),
        ];
        let others = [
            (
                unexplained.saturating_sub(sent_wills),
                "message",
                if ledger.is_complete() {
                    "delivered, but published before this trace began, or where it could not be seen"
                } else {
                    "delivered, but not found among the messages that the verdict remembers"
                },
            ),
            (unjudged, "delivery", "not judged, because there were too many messages to remember"),
            (missed, "packet", "too fast to be recorded, so later packets are not judged"),
        ];
        let note = |(count, noun, text): (u64, &str, &str)| {
            (count > 0).then(|| format!("{} {text}", count_with_verb(count, noun)))
        };
        self.notes.extend(of_hops.into_iter().filter_map(note).map(Note::OnHops));
        self.notes.extend(others.into_iter().filter_map(note).map(Note::Other));
    }

    /// Adds breaches that the ledger cannot find, such as those of [`disagreements`].
    pub fn add(&mut self, breaches: impl IntoIterator<Item = Breach>) {
        self.breaches.extend(breaches);
        self.breaches.sort_by_key(|breach| breach.kind);
    }
}

/// Whether no delivery is under way or stalled, so that a run need not wait any longer.
pub fn is_quiet(ledger: &Ledger) -> bool {
    ledger.awake().all(|message| {
        let under_way = [DeliveryStatus::UnderWay, DeliveryStatus::Stalled];
        message
            .deliveries
            .iter()
            .all(|delivery| !under_way.contains(&ledger.delivery_status(message, delivery)))
    })
}
