//! Finds a *twin*: a client that the lab cannot see, and that uses the same client id as one of the
//! lab's clients. That can happen at a broker outside the lab.
//!
//! MQTT 3.1.1 gives no reason for a takeover, so the only sign is that the broker accepts the lab's
//! client and soon closes its connection, again and again. A broker that restarts does that too,
//! but it cannot be reached in between.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::mqtt::{ClientId, Packet};
use crate::system::CableName;
use crate::trace::fact::{Fact, SystemFacts};
use crate::trace::{Endpoint, Entry, Event};
use crate::verdict::causes::{Cause, Causes};
use crate::verdict::tracker::SessionKey;

/// The other client connects again within this time.
pub(crate) const TWIN_RETURNS_WITHIN: Duration = Duration::from_secs(30);

#[derive(Debug, Clone, Default)]
pub(super) struct UnseenTwins {
    /// When a broker outside the lab has accepted each connection that neither its client nor the
    /// user has ended.
    accepted: BTreeMap<u64, Duration>,
    /// The clients whose last connection was closed soon, by their cables. That counts as a
    /// takeover if their next attempt is accepted.
    closed_soon: BTreeMap<CableName, BTreeSet<ClientId>>,
}

impl UnseenTwins {
    pub(super) fn record(&mut self, entry: &Entry, system: &SystemFacts, causes: &mut Causes) {
        match &entry.event {
            Event::Packet(event) if system.is_remote(&event.connection.target) => {
                let number = event.connection.number;
                match event.packet() {
                    Some(Packet::ConnAck(answer)) if !answer.reason.is_error() => {
                        self.accepted.insert(number, entry.at);
                        if let Some(clients) = self.closed_soon.get_mut(&event.connection.cable)
                            && let Some(client) = &event.connection.client
                            && clients.remove(client)
                        {
                            report(&event.connection.target, client, causes);
                        }
                    }
                    Some(Packet::Disconnect(_)) if *event.receiver() == event.connection.target => {
                        self.accepted.remove(&number);
                    }
                    _ => {}
                }
            }
            Event::ConnectionEnded { connection, .. } => {
                let accepted = self.accepted.remove(&connection.number);
                if accepted.is_some_and(|at| entry.at < at + TWIN_RETURNS_WITHIN) {
                    let clients = self.closed_soon.entry(connection.cable.clone()).or_default();
                    clients.extend(connection.client.clone());
                }
            }
            event if event.is_command() => self.accepted.clear(),
            _ => {}
        }
    }

    /// Forgets the connections whose end has another explanation.
    pub(super) fn record_fact(&mut self, fact: &Fact) {
        match fact {
            Fact::ClosedByClient { connection } => {
                self.accepted.remove(connection);
            }
            Fact::Attempts { cable, .. } => {
                self.closed_soon.remove(cable);
            }
            _ => {}
        }
    }
}

fn report(broker: &Endpoint, client: &ClientId, causes: &mut Causes) {
    let session = SessionKey { broker: broker.clone(), client: client.clone() };
    causes.add(Cause::SameId, &session, || {
        format!(
            "`{broker}` closed the connection of `{client}` soon after accepting it, as a broker \
             does when that client id is in use elsewhere"
        )
    });
}
