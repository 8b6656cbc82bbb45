//! Says in a few words what a packet on the [link](super::link) carries, for lists of packets.

use super::link::{self, LinkMessage};
use crate::broker::Record;
use crate::broker::durable::BACKLOG;
use crate::mqtt::packet::Publish;

/// A label names the payloads of at most this many copies, and counts more.
const MAX_NAMED: usize = 2;

/// Words such as "copy 249", "clear" or "stored". `preview` shows the payload of a message. Returns
/// `None` for other packets, and for a piece of a large commit or state.
pub fn label(publish: &Publish, preview: impl Fn(&[u8]) -> String) -> Option<String> {
    let mut words = Vec::new();
    for message in link_messages(publish)? {
        match message {
            LinkMessage::Commit(records) => words.extend(of_commit(&records, &preview)),
            LinkMessage::Part(_) | LinkMessage::State(_) => words.push("state".to_owned()),
            LinkMessage::MayTakeOver => words.push("may take over".to_owned()),
            LinkMessage::Stored { .. } => words.push("stored".to_owned()),
            LinkMessage::HandOver => words.push("take over".to_owned()),
        }
    }
    words.dedup();
    if words.is_empty() { None } else { Some(words.join(", ")) }
}

/// Whether a packet on the link only confirms or updates something, and neither copies nor clears a message.
pub fn is_routine(publish: &Publish) -> bool {
    let is_routine = |message: &LinkMessage| match message {
        LinkMessage::Commit(records) => copies_and_clears(records) == (Vec::new(), 0),
        message => matches!(message, LinkMessage::Stored { .. }),
    };
    link_messages(publish).is_some_and(|messages| messages.iter().all(is_routine))
}

fn link_messages(publish: &Publish) -> Option<Vec<LinkMessage>> {
    if publish.topic.as_str() != link::TOPIC {
        return None;
    }
    link::whole_messages(&publish.payload)
}

/// The payloads that a commit copies, and the number of messages that it clears.
fn copies_and_clears(records: &[Record]) -> (Vec<&[u8]>, usize) {
    let (mut copies, mut clears) = (Vec::new(), 0);
    for record in records {
        match record {
            Record::Message { message, .. } => copies.push(&message.payload[..]),
            Record::Dequeue { client, .. } if client.as_str() == BACKLOG => clears += 1,
            _ => {}
        }
    }
    (copies, clears)
}

fn of_commit(records: &[Record], preview: impl Fn(&[u8]) -> String) -> Vec<String> {
    let (copies, clears) = copies_and_clears(records);
    let mut words = if copies.len() > MAX_NAMED {
        vec![format!("copy {} messages", copies.len())]
    } else {
        copies.iter().map(|payload| format!("copy {}", preview(payload))).collect()
    };
    match clears {
        0 if words.is_empty() => words.push("update".to_owned()),
        0 => {}
        1 => words.push("clear".to_owned()),
        count => words.push(format!("clear {count} messages")),
    }
    words
}
