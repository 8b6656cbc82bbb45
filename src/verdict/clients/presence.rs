//! What happens to the connections of a client: its broker ends them, or its status is wrong after one has ended.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;

use super::{Accepted, Client};
use crate::mqtt::Topic;
use crate::trace::{Endpoint, payload_preview};
use crate::verdict::LOST_AFTER;
use crate::verdict::causes::{Cause, Causes};
use crate::verdict::tracker::SessionKey;

/// So many retained will messages are followed.
const MAX_WILLS: usize = 1_000;

/// The will messages that brokers have published and still retain, each with the session whose will it was.
#[derive(Debug, Clone, Default)]
pub(super) struct RetainedWills(BTreeMap<(Endpoint, Topic), (Bytes, SessionKey)>);

impl RetainedWills {
    /// The connection of this client has ended without DISCONNECT.
    pub(super) fn publish(&mut self, client: &Client) {
        let will = client.connect.will.as_ref().filter(|will| will.delay_s == 0);
        let message =
            will.map(|will| &will.message).filter(|own| own.retain && !own.payload.is_empty());
        if let Some(message) = message.filter(|_| self.0.len() < MAX_WILLS) {
            let place = (client.session.broker.clone(), message.topic.clone());
            self.0.insert(place, (message.payload.clone(), client.session.clone()));
        }
    }

    /// A broker has accepted a message, which may replace a will message.
    pub(super) fn message(&mut self, message: &Accepted<'_>) {
        if message.publish.retain && !self.0.is_empty() {
            self.0.remove(&(message.publisher.broker.clone(), message.topic.clone()));
        }
    }

    pub(super) fn restart(&mut self, broker: &Endpoint) {
        self.0.retain(|(own, _), _| own != broker);
    }

    /// Reports a will message that says that this connected client is gone.
    pub(super) fn add_stale(&self, client: &Client, now: Duration, causes: &mut Causes) {
        let will = client.connect.will.as_ref().filter(|_| now >= client.since + LOST_AFTER);
        let Some(topic) = will.map(|will| &will.message.topic) else { return };
        let place = (client.session.broker.clone(), topic.clone());
        let Some((payload, owner)) = self.0.get(&place) else { return };
        client.report(causes, Cause::StaleWill, || {
            let payload = payload_preview(payload);
            let whose = if *owner == client.session || client.is_anonymous() {
                format!("is connected, but its will `{payload}`")
            } else {
                let (new, old) = (&client.session.client, &owner.client);
                format!(
                    "is connected with the id `{new}`, but the will `{payload}` of the id `{old}`"
                )
            };
            let why = match client.topics.get(topic).filter(|last| **last >= client.since) {
                Some(_) => ": it has published its status there without the retain flag",
                None => "",
            };
            format!("{whose} is still retained on {topic}{why}")
        });
    }
}

/// Whether a payload says that a client is there or gone. Such payloads are meant to replace each other.
pub(super) fn is_presence(payload: &str) -> bool {
    const WORDS: [&str; 4] = ["online", "offline", "connected", "disconnected"];
    WORDS.iter().any(|word| word.eq_ignore_ascii_case(payload.trim()))
}

/// The broker has ended the connection of a client. `reason` is what the broker has said, if it is Twinboard's.
pub(super) fn report_drop(
    client: &Client,
    at: Duration,
    reason: Option<&str>,
    causes: &mut Causes,
) {
    let keep_alive = client.keep_alive();
    // A broker waits for one and a half times the keep-alive, by its own clock.
    if !keep_alive.is_zero() && at >= client.last_sent + keep_alive.mul_f32(1.4) {
        client.report(causes, Cause::KeepAlive, || {
            let seconds = keep_alive.as_secs();
            format!("sent nothing for longer than its keep-alive of {seconds} s, so its broker disconnected it")
        });
    } else if let Some(reason) = reason {
        client.report(causes, Cause::Disconnected, || {
            format!("was disconnected by its broker: {reason}")
        });
    }
}

/// Reports that a client receives messages, but does not acknowledge them.
pub(super) fn add_unacknowledged(client: &Client, now: Duration, causes: &mut Causes) {
    if client.is_stuck(now) {
        client.report(causes, Cause::Unacknowledged, || {
            let messages = crate::text::counted(client.unacknowledged(), "message");
            format!("has not acknowledged {messages} and sends nothing, so its broker holds further ones back")
        });
    }
}

/// Reports the persistent sessions that a program has left behind when it came back with another client id.
pub(super) fn add_abandoned<'a>(
    clients: &(impl Iterator<Item = &'a Client> + Clone),
    causes: &mut Causes,
) {
    let has_session = |client: &&Client| client.program.is_some() && client.connect.keeps_session();
    let sessions = || clients.clone().filter(has_session);
    for old in sessions().filter(|old| old.connection.is_none() && !old.subscriptions.is_empty()) {
        let replaces = |new: &&Client| {
            (&new.program, &new.subscriptions) == (&old.program, &old.subscriptions)
                && new.session.broker == old.session.broker
                && new.connection.is_some()
        };
        if let Some(new) = sessions().find(replaces) {
            new.report(causes, Cause::AbandonedSession, || {
                let (old, new) = (&old.session.client, &new.session.client);
                format!(
                    "came back with the id `{new}`, and has abandoned its persistent session `{old}`, in which messages are queued for nobody"
                )
            });
        }
    }
}
