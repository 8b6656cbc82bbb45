//! Finds a *twin*: a client that the lab cannot see, and that uses the same client id as one of the
//! lab's clients. That can happen at a remote broker, which runs outside the lab.
//!
//! MQTT 3.1.1 gives no reason for a takeover, so the only sign is that the broker accepts the lab's
//! client and soon closes its connection, again and again.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::mqtt::Packet;
use crate::trace::fact::SystemFacts;
use crate::trace::{Connection, Entry, Event};
use crate::verdict::causes::{Cause, Causes};
use crate::verdict::tracker::SessionKey;

/// The other client connects again within this time.
pub(crate) const TWIN_RETURNS_WITHIN: Duration = Duration::from_secs(30);

#[derive(Debug, Clone, Default)]
pub(super) struct UnseenTwins {
    /// When a remote broker has accepted each connection that neither its client nor the user has
    /// ended.
    accepted: BTreeMap<u64, Duration>,
}

impl UnseenTwins {
    pub(super) fn record(&mut self, entry: &Entry, lab: &SystemFacts, causes: &mut Causes) {
        match &entry.event {
            Event::Packet(event) if lab.is_remote(&event.connection.target) => {
                let number = event.connection.number;
                match event.packet() {
                    Some(Packet::ConnAck(answer)) if !answer.reason.is_error() => {
                        self.accepted.insert(number, entry.at);
                    }
                    Some(Packet::Disconnect(_)) if *event.receiver() == event.connection.target => {
                        self.forget(number);
                    }
                    _ => {}
                }
            }
            Event::ConnectionEnded { connection, .. } => {
                let accepted = self.accepted.remove(&connection.number);
                if accepted.is_some_and(|at| entry.at < at + TWIN_RETURNS_WITHIN) {
                    report(connection, causes);
                }
            }
            event if event.is_command() => self.accepted.clear(),
            _ => {}
        }
    }

    /// The client has closed this connection itself.
    pub(super) fn forget(&mut self, connection: u64) {
        self.accepted.remove(&connection);
    }
}

fn report(connection: &Connection, causes: &mut Causes) {
    let Some(client) = &connection.client else { return };
    let broker = &connection.target;
    let session = SessionKey { broker: broker.clone(), client: client.clone() };
    causes.add(Cause::SameId, &session, || {
        format!(
            "`{broker}` closed the connection of `{client}` soon after accepting it, as a broker \
             does when that client id is in use elsewhere"
        )
    });
}
