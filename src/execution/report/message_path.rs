//! Prints the journey of a message through all brokers as a tree with all its packets, for `trace
//! --paths`.
//!
//! ```text
//! message 3: count = 3 (QoS 2) at board1, 12:00:00.120
//!   published by counter
//!         0.0 ms  counter -> board1: PUBLISH 3 count QoS 2 3
//!         0.4 ms  board1 -> counter: PUBREC 3 count
//!         …
//!   |- to tally1 (QoS 2): delivered
//!   |         1.2 ms  board1 -> tally1: PUBLISH 3 count QoS 2 3
//!   |         …
//!   `- to board2 (QoS 2) over the bridge `bridge_to_broker2` (rule `topic count out 2`): delivered
//!            queued for 12.3 ms: it is not connected
//!           13.4 ms  board1 -> board2: PUBLISH 3 count QoS 2 3
//!           …
//!      at board2, it is message 4: count (QoS 2)
//!        `- to tally2 (QoS 2): delivered
//!           …
//! ```
//!
//! A delivery that no broker has reported, and that the ledger has found by matching packets, is
//! marked as inferred.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::sync::Arc;
use std::time::Duration;

use time::UtcOffset;
use twinboard_configuration::system::name::HostName;
use twinboard_messaging::broker::{Event as BrokerEvent, MessageId};
use twinboard_messaging::mqtt::{ClientId, QoS, Topic};
use twinboard_messaging::program::fence::is_internal;
use twinboard_messaging::text::visible;

use crate::report::entry_text::{clock, event_text};
use crate::trace::wall_clock::WallClock;
use crate::trace::{Entry, Event, payload_summary};
use crate::verdict::account::{Account, Outcome, Via};
use crate::verdict::journey::{Hop, HopState, Journey, Journeys, Receiver, Visit, text::label};
use crate::verdict::ledger::{Ledger, Message, MessageKey};

/// The path of a message from the broker that it entered first. `key` may name it at any of its
/// brokers. Returns none if the ledger does not remember it. `offset` is the distance of local time
/// from UTC.
pub fn text(ledger: &Ledger, key: MessageKey, offset: UtcOffset) -> Option<String> {
    let journeys = ledger.journeys();
    let mut journey = journeys.get(journeys.key_of_message(key)?)?;
    journey.add_misses(&journeys, &ledger.final_account());
    Some(trees(&journey, &queue_reports(ledger), &ledger.wall_clock, offset, |_| true).concat())
}

/// The paths of all messages that clients published to topics that `wanted` accepts, oldest first.
pub fn texts<'a>(
    ledger: &'a Ledger,
    offset: UtcOffset,
    wanted: impl Fn(&Topic) -> bool + 'a,
) -> impl Iterator<Item = String> + 'a {
    let reports = queue_reports(ledger);
    let journeys = ledger.journeys();
    let forgotten = (ledger.counts().published + ledger.counts().bridged)
        .saturating_sub(ledger.messages().count() as u64);
    let note = if forgotten > 0 {
        Some(format!("{forgotten} older messages are left out: there are too many to remember.\n"))
    } else {
        None
    };
    let keys: Vec<_> = journeys.since(0).map(|journey| journey.key).collect();
    let account = ledger.final_account();
    let all = keys.into_iter().filter_map(move |key| {
        let mut journey = journeys.get(key)?;
        journey.add_misses(&journeys, &account);
        let mut text = trees(&journey, &reports, &ledger.wall_clock, offset, &wanted);
        let misses = other_misses(&journey, &journeys, &account);
        if let Some(last) = text.last_mut() {
            *last += &misses;
        } else if !misses.is_empty() && wanted(&journey.topic) {
            let what = if journey.is_will() { "will" } else { "message" };
            let payload = payload_summary(&journey.payload);
            let time = clock(ledger.wall_clock.time(journey.began), offset);
            text.push(
                visible(format_args!("{what}: {} = {payload}, {time}", journey.topic))
                    + "\n"
                    + &misses,
            );
        }
        Some(text)
    });
    all.flatten().chain(note)
}

/// A line for each miss whose cause no tree has, such as that of a client without a session.
fn other_misses(journey: &Journey, journeys: &Journeys, account: &Account) -> String {
    let mut text = String::new();
    for (subscriber, miss) in journeys.exceptions(journey.key, account) {
        let is_in_tree = journey.hops.iter().any(|hop| {
            hop.miss.as_ref() == Some(&miss.cause)
                && journey.visit_of(hop).is_some_and(|visit| visit.message.is_some())
                && (miss.cause.via != Via::Subscriber
                    || hop.to.session() == Some(&subscriber.session.client))
        });
        if miss.outcome() == Outcome::Missed && !is_in_tree {
            text += &visible(format_args!("  missed by {}: {}", subscriber.name, miss.cause));
            text.push('\n');
        }
    }
    text
}

/// When and why native brokers queued messages, from their own events.
type QueueReports = BTreeMap<(HostName, MessageId, ClientId), (Duration, String)>;

fn queue_reports(ledger: &Ledger) -> QueueReports {
    let mut first = BTreeMap::new();
    for entry in ledger.entries().iter() {
        if let Event::Broker { board, event } = &entry.event
            && let BrokerEvent::Queued { message, client, behind, .. } = event
        {
            let key = (board.clone(), *message, client.clone());
            first.entry(key).or_insert_with(|| (entry.at, behind.to_string()));
        }
    }
    first
}

/// One tree for each message of the journey that has not come from another message. A will
/// message, for example, is a message of the ledger only after it has crossed a bridge.
fn trees(
    journey: &Journey,
    reports: &QueueReports,
    wall_clock: &WallClock,
    offset: UtcOffset,
    wanted: impl Fn(&Topic) -> bool,
) -> Vec<String> {
    let roots = journey.visits.iter().enumerate().filter(|(_, visit)| {
        let before = visit.hop.and_then(|hop| journey.visit_of(&journey.hops[hop]));
        before.is_none_or(|before| before.message.is_none()) && wanted(&visit.topic)
    });
    let trees = roots.filter_map(|(index, visit)| {
        let mut tree = Tree { journey, reports, text: String::new(), start: visit.at };
        tree.root(index, visit.message.as_ref()?, &clock(wall_clock.time(visit.at), offset));
        Some(tree.text)
    });
    trees.collect()
}

/// The text of one tree, while it is written.
struct Tree<'a> {
    journey: &'a Journey,
    reports: &'a QueueReports,
    text: String,
    start: Duration,
}

impl Tree<'_> {
    fn root(&mut self, visit: usize, message: &Message, came: &str) {
        let Message { key, topic, payload, qos, broker, publisher, .. } = message;
        let number = key.0;
        let payload = payload_summary(payload);
        let retained = if message.retain { ", retained" } else { "" };
        self.line(
            "",
            format_args!(
                "message {number}: {topic} = {payload} ({qos}{retained}) at {broker}, {came}"
            ),
        );
        let by = &publisher.client;
        let origin = match &publisher.rule {
            Some((rule, before)) => format!(
                "brought in by the bridge `{by}` (rule `{rule}`); its original topic was {before}"
            ),
            None if message.is_restored() => {
                "restored from the disk: it was queued before this trace began".to_owned()
            }
            None if is_internal(topic) => {
                format!("published by {by}; Twinboard uses this topic internally")
            }
            None => format!("published by {by}"),
        };
        self.line("  ", format_args!("{origin}"));
        let first = self.journey.visits[visit]
            .hop
            .map(|hop| &self.journey.hops[hop])
            .filter(|hop| hop.visit.is_none());
        self.packets(first.map_or(&message.incoming_packets, |hop| &hop.entries), "  ");
        self.visit(visit, message, "  ");
    }

    fn line(&mut self, indent: &str, what: std::fmt::Arguments<'_>) {
        self.text += visible(format_args!("{indent}{what}")).trim_end();
        self.text.push('\n');
    }

    fn visit(&mut self, visit: usize, message: &Message, indent: &str) {
        let hops = self.journey.hops.iter().enumerate().filter(|(_, hop)| hop.visit == Some(visit));
        let (ends, mut hops): (Vec<_>, Vec<_>) =
            hops.partition(|(_, hop)| hop.to == Receiver::Nobody);
        hops.retain(|(_, hop)| !(is_internal(&message.topic) && hop.state.is_unwanted()));
        let is_refused = ends.iter().any(|(_, hop)| hop.state.is_loss());
        if message.qos > QoS::AtMostOnce && !message.promised && !is_refused {
            self.line(indent, format_args!("{} has not acknowledged it", message.broker));
        }
        for (_, hop) in ends {
            self.line(indent, format_args!("at {}: {}", message.broker, label(&hop.state)));
        }
        for (count, (index, _)) in hops.iter().enumerate() {
            let (branch, below) =
                if count + 1 == hops.len() { ("`- ", "   ") } else { ("|- ", "|  ") };
            self.hop(message, *index, &format!("{indent}{branch}"), &format!("{indent}{below}"));
        }
    }

    /// Writes a hop and all that follows it. `branch` indents its first line, and `below` the
    /// others.
    fn hop(&mut self, message: &Message, index: usize, branch: &str, below: &str) {
        let hop = &self.journey.hops[index];
        let (to, bridge) = match &hop.to {
            Receiver::Bridge { cable, to, .. } => {
                (to.to_string(), format!(" over the bridge `{cable}`"))
            }
            other => (other.session().map_or_default(ToString::to_string), String::new()),
        };
        let mut words = format!("to {to} ({}{}){bridge}", hop.qos, changed_flags(message, hop));
        if let Some(rule) = &hop.rule {
            write!(words, " (rule `{rule}`)").expect("writing to a string cannot fail");
        }
        if hop.topic != message.topic {
            write!(words, ", as {}", hop.topic).expect("writing to a string cannot fail");
        }
        let retained = if hop.is_retained { ", as the retained message" } else { "" };
        let how = if hop.is_inferred { " [inferred from the packets]" } else { "" };
        let state = hop.miss.as_ref().map_or_else(|| label(&hop.state), |it| format!("lost: {it}"));
        self.line(branch, format_args!("{words}: {state}{retained}{how}"));
        if !hop.state.is_loss()
            && hop.miss.is_none()
            && !hop.is_retained
            && let Some(waited) = self.waited(message, hop)
        {
            self.line(below, format_args!("      {waited}"));
        }
        self.packets(&hop.entries, below);
        for (next, Visit { message, .. }) in
            self.journey.visits.iter().enumerate().filter(|(_, visit)| visit.hop == Some(index))
        {
            let Some(message) = message.as_deref() else { continue };
            let Message { key, broker, topic, qos, publisher, .. } = message;
            if let Some((rule, before)) = &publisher.rule {
                let renamed = if before == topic { String::new() } else { format!(" as {topic}") };
                self.line(below, format_args!("{broker} received it{renamed} (rule `{rule}`)"));
            }
            self.line(below, format_args!("at {broker}, it is message {}: {topic} ({qos})", key.0));
            self.visit(next, message, &format!("{below}  "));
        }
    }

    /// Why and how long a message waited; none if it did not wait.
    fn waited(&self, message: &Message, hop: &Hop) -> Option<String> {
        let (board, client) = message.broker.as_board().zip(hop.to.session()).unzip();
        let report = message
            .number
            .iter()
            .chain(&message.other_numbers)
            .find_map(|number| self.reports.get(&(board?.clone(), *number, client?.clone())));
        match (report, hop.publishes().next()) {
            (Some((since, why)), Some((sent, _))) => {
                Some(format!("queued for {:.1} ms: {why}", ms_between(*since, sent.at)))
            }
            (Some((_, why)), None) => Some(format!("still queued: {why}")),
            // Without such an event, only a message that still waits is known to wait.
            (None, _) if hop.state == HopState::Queued => {
                Some("still queued: it is not connected".to_owned())
            }
            (None, _) => None,
        }
    }

    fn packets(&mut self, entries: &[Arc<Entry>], indent: &str) {
        for entry in entries.iter().filter(|entry| matches!(entry.event, Event::Packet(_))) {
            let ms = ms_between(self.start, entry.at);
            self.line(indent, format_args!("{ms:>10.1} ms  {}", event_text(&entry.event)));
        }
    }
}

fn ms_between(from: Duration, to: Duration) -> f64 {
    to.saturating_sub(from).as_secs_f64() * 1_000.0
}

/// How QoS and retain flag changed on the way to a session.
fn changed_flags(message: &Message, hop: &Hop) -> String {
    let qos = if hop.qos == message.qos { String::new() } else { format!(", was {}", message.qos) };
    let retain = hop.publishes().find_map(|(_, packet)| Some(packet.publish()?.retain));
    let retain = match (message.retain, retain) {
        (true, Some(true)) => ", retained",
        (true, Some(false)) => ", no longer flagged as retained",
        (false, Some(true)) => ", flagged as retained",
        (_, _) => "",
    };
    qos + retain
}

#[cfg(test)]
mod tests {
    use twinboard_messaging::cable::CableCommand;
    use twinboard_messaging::mqtt::{BridgeRule, Direction, Message};

    use super::*;
    use crate::report::fixtures;
    use crate::world::sim::Sim;

    /// A bridge forwards messages from board 2 to board 1 with QoS 1 and another topic. Its cable
    /// is cut at first.
    fn world() -> Sim {
        let rule = BridgeRule::new("#", Direction::Out, QoS::AtLeastOnce, "a/", "b/");
        let (mut sim, _, [inbox, paper]) = fixtures::bridged(rule.expect("a rule"));
        sim.apply("up", CableCommand::cut());
        sim.run_for(Duration::from_secs(1));
        let topic = Topic::parse("a/x").expect("a topic");
        sim.client(paper).publish(Message::new(topic, "hello", QoS::ExactlyOnce, true));
        sim.send_pending(paper);
        sim.run_for(Duration::from_secs(1));
        sim.apply("up", CableCommand::Mend);
        sim.run_for(Duration::from_secs(30));
        assert_eq!(sim.client(inbox).payloads("b/x"), ["hello"]);
        sim
    }

    /// The tree without times and packets.
    fn tree_without_times(ledger: &Ledger) -> Vec<String> {
        let paths: Vec<String> =
            texts(ledger, UtcOffset::UTC, |topic| topic.as_str().starts_with("a/")).collect();
        let [text] = paths.as_slice() else { panic!("one message: {paths:?}") };
        let lines = text.lines().filter(|line| !line.contains(" ms  "));
        lines.map(|line| line.split(", 00:").next().unwrap_or_default().to_owned()).collect()
    }

    #[test]
    fn a_refused_message() {
        let mut ledger = Ledger::default();
        for entry in &fixtures::both_versions() {
            ledger.record(entry);
        }
        let text: String =
            texts(&ledger, UtcOffset::UTC, |topic| topic.as_str() == "a/long/name").collect();
        assert_eq!(text.matches("at board1: refused: quota exceeded (0x97)").count(), 1);
        assert!(!text.contains("has not acknowledged"), "the other one was taken: {text}");
    }

    #[test]
    fn a_path_across_a_bridge() {
        let sim = world();
        let lines = tree_without_times(sim.ledger().expect("it was watched"));
        let (waited, lines): (Vec<_>, Vec<_>) =
            lines.into_iter().partition(|line| line.contains("queued for"));
        assert_eq!(waited.len(), 1, "{waited:?}");
        assert!(waited[0].ends_with("ms: it is not connected"), "{waited:?}");
        let expected = |mark: &str| {
            [
                "message 1: a/x = hello (QoS 2, retained) at board2".to_owned(),
                "  published by paper".to_owned(),
                format!(
                    "  `- to board1 (QoS 1, was QoS 2, retained) over the bridge `up` (rule `topic # out 1 a/ b/`), as \
                     b/x: delivered{mark}"
                ),
                "     at board1, it is message 2: b/x (QoS 1)".to_owned(),
                format!(
                    "       `- to inbox (QoS 1, no longer flagged as retained): delivered{mark}"
                ),
            ]
        };
        assert_eq!(lines, expected(""));
        // From the packets alone, as with brokers that report no events.
        let mut ledger = Ledger::default();
        let packets =
            sim.trace().iter().filter(|entry| !matches!(entry.event, Event::Broker { .. }));
        packets.for_each(|entry| ledger.record(&Arc::clone(entry)));
        assert_eq!(tree_without_times(&ledger), expected(" [inferred from the packets]"));
    }
}
