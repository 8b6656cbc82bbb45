//! Finds the mistakes that a user's client makes around its connections:
//!
//! - It is connected again, but its retained will still says that it is gone.
//! - Its broker disconnects it, for example because it has missed its keep-alive.
//! - It stops acknowledging messages.
//! - It comes back with another client id, and leaves a persistent session behind.
//!
//! A client has [`LOST_AFTER`] for what is expected of it.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use twinboard_messaging::mqtt::Topic;

use super::{Accepted, Client};
use crate::trace::{Endpoint, payload_preview};
use crate::verdict::LOST_AFTER;
use crate::verdict::causes::{Cause, Causes};
use crate::verdict::tracker::SessionKey;

/// At most this many retained will messages are followed.
const MAX_WILLS: usize = 1_000;

/// The will messages that brokers have published and still retain, by broker and topic.
#[derive(Debug, Clone, Default)]
pub(super) struct RetainedWills(BTreeMap<(Endpoint, Topic), RetainedWill>);

#[derive(Debug, Clone)]
struct RetainedWill {
    payload: Bytes,
    owner: SessionKey,
}

impl RetainedWills {
    /// Notes the will of a client whose connection has ended without DISCONNECT, if the broker
    /// retains it at once.
    pub(super) fn publish(&mut self, client: &Client) {
        let Some(will) = &client.connect.will else { return };
        let message = &will.message;
        let is_retained_now = will.delay_s == 0 && message.retain && !message.payload.is_empty();
        if is_retained_now && self.0.len() < MAX_WILLS {
            let place = (client.session.broker.clone(), message.topic.clone());
            let owner = client.session.clone();
            self.0.insert(place, RetainedWill { payload: message.payload.clone(), owner });
        }
    }

    /// A broker has accepted a message, which may replace a will message.
    pub(super) fn message(&mut self, message: &Accepted<'_>) {
        if message.publish.retain && !self.0.is_empty() {
            self.0.remove(&(message.publisher.broker.clone(), message.topic.clone()));
        }
    }

    pub(super) fn restart(&mut self, broker: &Endpoint) {
        self.0.retain(|(holder, _), _| holder != broker);
    }

    /// Reports a will message that says that this connected client is gone.
    pub(super) fn add_stale(&self, client: &Client, now: Duration, causes: &mut Causes) {
        let Some(will) = &client.connect.will else { return };
        // The client still has time to publish its status.
        if now < client.since + LOST_AFTER {
            return;
        }
        let topic = &will.message.topic;
        let place = (client.session.broker.clone(), topic.clone());
        let Some(RetainedWill { payload, owner }) = self.0.get(&place) else { return };
        client.report(causes, Cause::StaleWill, || {
            let payload = payload_preview(payload);
            let whose = if *owner == client.session || client.is_anonymous() {
                format!("is connected, but its will `{payload}`")
            } else {
                let new = &client.session.client;
                let old = &owner.client;
                format!(
                    "is connected with the id `{new}`, but the will `{payload}` of the id `{old}`"
                )
            };
            let why = match client.topics.get(topic) {
                Some(last) if *last >= client.since => {
                    ": it has published its status there without the retain flag"
                }
                _ => "",
            };
            format!("{whose} is still retained on {topic}{why}")
        });
    }
}

/// Whether a payload says that a client is there or gone. Such payloads are meant to replace each
/// other.
pub(super) fn is_presence(payload: &str) -> bool {
    const WORDS: [&str; 4] = ["online", "offline", "connected", "disconnected"];
    WORDS.iter().any(|word| word.eq_ignore_ascii_case(payload.trim()))
}

/// The broker has ended the connection of a client. `reason` is what the broker has said, if it is
/// Twinboard's.
pub(super) fn report_drop(
    client: &Client,
    at: Duration,
    reason: Option<&str>,
    causes: &mut Causes,
) {
    let keep_alive = client.keep_alive();
    // A broker waits for one and a half times the keep-alive, by its own clock.
    // The factor 1.4 leaves a margin for that clock.
    if !keep_alive.is_zero() && at >= client.last_sent + keep_alive.mul_f32(1.4) {
        client.report(causes, Cause::KeepAlive, || {
            let seconds = keep_alive.as_secs();
            format!(
                "sent nothing for longer than its keep-alive of {seconds} s, so its broker \
                 disconnected it"
            )
        });
    } else if let Some(reason) = reason {
        let reason = causes.explain(&client.session.broker, reason);
        client.report(causes, Cause::Disconnected, || {
            format!("was disconnected by its broker: {reason}")
        });
    }
}

/// Reports that a client receives messages, but does not acknowledge them.
pub(super) fn add_unacknowledged(client: &Client, now: Duration, causes: &mut Causes) {
    if client.is_stuck(now) {
        client.report(causes, Cause::Unacknowledged, || {
            let messages = twinboard_messaging::text::counted(client.unacknowledged(), "message");
            format!(
                "has not acknowledged {messages} and sends nothing, so its broker holds further \
                 ones back"
            )
        });
    }
}

/// Reports the persistent sessions that a program has left behind when it came back with another
/// client id.
pub(super) fn add_abandoned<'a>(
    clients: &(impl Iterator<Item = &'a Client> + Clone),
    causes: &mut Causes,
) {
    let has_session = |client: &&Client| client.program.is_some() && client.connect.keeps_session();
    let sessions = || clients.clone().filter(has_session);
    for old in sessions().filter(|old| old.connection.is_none() && !old.subscriptions.is_empty()) {
        let replaces = |new: &&Client| {
            new.program == old.program
                && new.subscriptions == old.subscriptions
                && new.session.broker == old.session.broker
                && new.connection.is_some()
        };
        if let Some(new) = sessions().find(replaces) {
            new.report(causes, Cause::AbandonedSession, || {
                let old = &old.session.client;
                let new = &new.session.client;
                format!(
                    "came back with the id `{new}`, and has abandoned its persistent session \
                     `{old}`, in which messages are queued for nobody"
                )
            });
        }
    }
}
