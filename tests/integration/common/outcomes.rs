//! Reads from a trace which sessions got each promised message, in a form that is equal for all
//! runs of a scenario.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use twinboard_execution::report::jsonl::Reader;
use twinboard_execution::verdict::judge;
use twinboard_execution::verdict::ledger::{Ledger, Message};

pub struct Outcomes {
    /// The names of the kinds of breaches.
    pub breaches: BTreeSet<&'static str>,
    /// For each message, the sessions it was promised to and whether it arrived.
    pub messages: BTreeMap<String, BTreeSet<String>>,
}

/// Reads a trace in JSON lines.
pub fn outcomes(trace: &[u8]) -> Outcomes {
    let reader = Reader::new(trace).expect("a header");
    let mut ledger = Ledger::default();
    for entry in reader {
        ledger.record(&Arc::new(entry.expect("a line")));
    }
    let breaches = judge(&ledger, true).breaches.iter().map(|breach| breach.kind.name()).collect();
    let mut messages: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for message in ledger.messages().filter(|message| message.parent.is_none() && message.promised)
    {
        // How many fence messages a program sends to itself depends on when it connects, and so does who gets
        // the first states, in which some sensors are still unknown.
        let is_fence = message.topic.as_str().starts_with("twinboard/");
        let has_unknown = String::from_utf8_lossy(&message.payload).contains("null");
        if !message.topic.is_dollar() && !is_fence && !has_unknown {
            add_deliveries(&ledger, message, messages.entry(name(message)).or_default());
        }
    }
    Outcomes { breaches, messages }
}

/// Publisher, broker, topic and payload, without the random name of the program's process.
fn name(message: &Message) -> String {
    let payload = String::from_utf8_lossy(&message.payload);
    let payload = payload.split(", \"run\"").next().unwrap_or_default();
    format!("{} at {:?}: {} = {payload}", message.publisher.client, message.broker, message.topic)
}

/// Adds all deliveries of the message, also those behind bridges.
fn add_deliveries(ledger: &Ledger, message: &Message, found: &mut BTreeSet<String>) {
    for delivery in message.deliveries.iter().filter(|delivery| delivery.owed) {
        if let Some(child) = delivery.child.and_then(|child| ledger.message(child)) {
            add_deliveries(ledger, child, found);
            continue;
        }
        let result = if delivery.progress.arrived() { "arrived" } else { "did not arrive" };
        let (client, broker, qos) = (&delivery.to.client, &delivery.to.broker, delivery.qos);
        found.insert(format!("{client} at {broker:?} ({qos:?}): {result}"));
    }
}
