//! The path of a message through all brokers, as a tree of text.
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
//! A delivery that no broker has reported, and that the ledger has found by matching packets, is marked as inferred.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::sync::Arc;
use std::time::Duration;

use time::UtcOffset;

use crate::broker::{Event as BrokerEvent, MessageId};
use crate::mqtt::{ClientId, Packet, QoS, Topic};
use crate::program::fence::is_internal;
use crate::report::entry_text::{clock, event_text};
use crate::system::name::HostName;
use crate::text::visible;
use crate::trace::{Entry, Event, payload_preview};
use crate::verdict::ledger::DeliveryStatus;
use crate::verdict::ledger::{Delivery, DeliveryProgress, Ledger, Message, MessageKey};

/// The path of a message from the broker that it entered first. `key` may name it at any of its
/// brokers. Returns none if the ledger does not remember it. `offset` is the distance of local time
/// from UTC.
pub fn text(ledger: &Ledger, key: MessageKey, offset: UtcOffset) -> Option<String> {
    let mut first = ledger.message(key)?;
    // `seen` makes sure that the search ends.
    let mut seen = BTreeSet::from([key]);
    while let Some(parent) = first.parent.and_then(|key| ledger.message(key))
        && seen.insert(parent.key)
    {
        first = parent;
    }
    Some(tree(ledger, &queue_reports(ledger), first, offset))
}

/// The paths of all messages that clients published to topics that `wanted` accepts, oldest first.
pub fn texts<'a>(
    ledger: &'a Ledger,
    offset: UtcOffset,
    wanted: impl Fn(&Topic) -> bool + 'a,
) -> impl Iterator<Item = String> + 'a {
    let reports = queue_reports(ledger);
    let forgotten = (ledger.counts().published + ledger.counts().bridged)
        .saturating_sub(ledger.messages().count() as u64);
    let note = (forgotten > 0).then(|| {
        format!("{forgotten} older messages are left out: there are too many to remember.\n")
    });
    ledger
        .messages()
        .filter(|message| message.parent.and_then(|key| ledger.message(key)).is_none())
        .filter(move |message| wanted(&message.topic))
        .map(move |message| tree(ledger, &reports, message, offset))
        .chain(note)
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

fn tree(ledger: &Ledger, reports: &QueueReports, message: &Message, offset: UtcOffset) -> String {
    let came = message.incoming_packets.first().map(|entry| entry.at);
    let (text, start, seen) = (String::new(), came.unwrap_or_default(), BTreeSet::new());
    let mut tree = Tree { ledger, reports, text, start, seen };
    let Message { key, topic, payload, qos, broker, publisher, .. } = message;
    let (number, payload) = (key.0, payload_preview(payload));
    let retained = if message.retain { ", retained" } else { "" };
    let came = came.map_or_else(String::new, |at| format!(", {}", clock(at, offset)));
    tree.line(
        "",
        format_args!("message {number}: {topic} = {payload} ({qos}{retained}) at {broker}{came}"),
    );
    let by = &publisher.client;
    match &publisher.rule {
        Some((rule, before)) => {
            tree.line(
                "  ",
                format_args!(
                    "brought in by the bridge `{by}` (rule `{rule}`); its original topic was \
                 {before}"
                ),
            );
        }
        None if is_internal(topic) => {
            tree.line(
                "  ",
                format_args!("published by {by}; Twinboard uses this topic internally"),
            );
        }
        None => tree.line("  ", format_args!("published by {by}")),
    }
    tree.packets(&message.incoming_packets, "  ");
    tree.message(message, "  ");
    tree.text
}

struct Tree<'a> {
    ledger: &'a Ledger,
    reports: &'a QueueReports,
    text: String,
    start: Duration,
    /// The messages that are in the tree. A loop comes back to one of them.
    seen: BTreeSet<MessageKey>,
}

impl Tree<'_> {
    fn line(&mut self, indent: &str, what: std::fmt::Arguments<'_>) {
        self.text += visible(format_args!("{indent}{what}")).trim_end();
        self.text.push('\n');
    }

    fn message(&mut self, message: &Message, indent: &str) {
        self.seen.insert(message.key);
        let broker = &message.broker;
        if let Some(why) = message.refused {
            self.line(indent, format_args!("{broker} refused it: {why}"));
        } else if message.qos > QoS::AtMostOnce && !message.promised {
            self.line(indent, format_args!("{broker} has not acknowledged it"));
        }
        // A refused message has only the deliveries that were begun before.
        let is_sent = |delivery: &&Delivery| {
            message.refused.is_none() || delivery.progress != DeliveryProgress::NotSent
        };
        let mut deliveries = message.deliveries.iter().filter(is_sent).peekable();
        if deliveries.peek().is_none() && message.refused.is_none() {
            self.line(indent, format_args!("no session was subscribed to it"));
        }
        while let Some(delivery) = deliveries.next() {
            let is_last = deliveries.peek().is_none();
            let (branch, below) = if is_last { ("`- ", "   ") } else { ("|- ", "|  ") };
            let (branch, below) = (format!("{indent}{branch}"), format!("{indent}{below}"));
            self.delivery(message, delivery, &branch, &below);
        }
    }

    fn delivery(&mut self, message: &Message, delivery: &Delivery, branch: &str, below: &str) {
        let ledger = self.ledger;
        let (to, bridge) = match ledger.behind_bridge(&delivery.to) {
            Some((remote, cable)) => (remote.to_string(), format!(" over the bridge `{cable}`")),
            None => (delivery.to.client.to_string(), String::new()),
        };
        let mut words =
            format!("to {to} ({}{}){bridge}", delivery.qos, changed_flags(message, delivery));
        if let Some(rule) = &delivery.rule {
            write!(words, " (rule `{rule}`)").expect("writing to a string cannot fail");
        }
        if delivery.topic != message.topic {
            write!(words, ", as {}", delivery.topic).expect("writing to a string cannot fail");
        }
        let how = if delivery.exact { "" } else { " [inferred from the packets]" };
        let is_lost = ledger.delivery_status(message, delivery) == DeliveryStatus::Lost;
        let waited = self.waited(message, delivery).filter(|_| !is_lost);
        let does_not_wait = delivery.qos == QoS::AtMostOnce && waited.is_none();
        let progress = match delivery.progress {
            DeliveryProgress::NotSent if is_lost => "lost: the broker never sent it".to_owned(),
            DeliveryProgress::NotSent if does_not_wait => {
                "lost: QoS 0 messages are not queued".to_owned()
            }
            progress => progress_text(progress),
        };
        self.line(branch, format_args!("{words}: {progress}{how}"));
        if let Some(waited) = waited {
            self.line(below, format_args!("      {waited}"));
        }
        self.packets(&delivery.packets, below);
        let next = delivery.child.and_then(|key| ledger.message(key));
        let Some(next) = next.filter(|next| !self.seen.contains(&next.key)) else { return };
        let Message { key, broker, topic, qos, publisher, .. } = next;
        if let Some((rule, before)) = &publisher.rule {
            let renamed = if before == topic { String::new() } else { format!(" as {topic}") };
            self.line(below, format_args!("{broker} received it{renamed} (rule `{rule}`)"));
        }
        self.line(below, format_args!("at {broker}, it is message {}: {topic} ({qos})", key.0));
        self.message(next, &format!("{below}  "));
    }

    /// Why and how long a message waited; none if it did not wait.
    fn waited(&self, message: &Message, delivery: &Delivery) -> Option<String> {
        let sent = delivery.packets.iter().find(|entry| matches!(entry.event, Event::Packet(_)));
        let mut numbers = message.number.iter().chain(&message.other_numbers);
        let report = delivery.to.broker.as_board().and_then(|board| {
            numbers.find_map(|number| {
                self.reports.get(&(board.clone(), *number, delivery.to.client.clone()))
            })
        });
        if let Some((since, why)) = report {
            return Some(match sent {
                Some(sent) => format!("queued for {:.1} ms: {why}", ms_between(*since, sent.at)),
                None => format!("still queued: {why}"),
            });
        }
        // Without such an event, only a message that still waits is known to wait.
        let is_waiting = delivery.progress == DeliveryProgress::NotSent && sent.is_none();
        if !is_waiting || delivery.qos == QoS::AtMostOnce {
            return None;
        }
        let broker = self.ledger.broker(&delivery.to.broker)?;
        let session = broker.sessions.get(&delivery.to.client);
        let is_connected = session.is_some_and(|session| session.connection.is_some());
        let why = if is_connected { "it was not sent yet" } else { "it is not connected" };
        Some(format!("still queued: {why}"))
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
fn changed_flags(message: &Message, delivery: &Delivery) -> String {
    let qos =
        if delivery.qos == message.qos { String::new() } else { format!(", was {}", message.qos) };
    let retain = delivery.packets.iter().find_map(|entry| match &entry.event {
        Event::Packet(event) => match event.packet() {
            Some(Packet::Publish(publish)) => Some(publish.retain),
            _ => None,
        },
        _ => None,
    });
    let retain = match (message.retain, retain) {
        (true, Some(true)) => ", retained",
        (true, Some(false)) => ", no longer flagged as retained",
        (false, Some(true)) => ", flagged as retained",
        (_, _) => "",
    };
    qos + retain
}

fn progress_text(progress: DeliveryProgress) -> String {
    match progress {
        DeliveryProgress::NotSent => "not sent yet".to_owned(),
        DeliveryProgress::Sent => "sent, but it has not arrived".to_owned(),
        DeliveryProgress::Arrived => "arrived".to_owned(),
        DeliveryProgress::Done => "delivered".to_owned(),
        DeliveryProgress::Refused(why) => format!("refused: {why}"),
        DeliveryProgress::SessionEnded => "not delivered: the session ended first".to_owned(),
        DeliveryProgress::Lost => "lost on the way".to_owned(),
        DeliveryProgress::Unknown => {
            "not known, because packets came too fast to be recorded".to_owned()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cable::CableCommand;
    use crate::mqtt::{BridgeRule, Direction, Message};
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
        assert_eq!(text.matches("board1 refused it: quota exceeded (0x97)").count(), 1);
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
