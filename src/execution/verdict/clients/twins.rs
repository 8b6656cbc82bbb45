//! Follows which clients have a *twin* now: another client with the same client id. That diagnosis
//! lasts only while the takeovers go on.
//!
//! At an external broker, the lab cannot see the twin, and MQTT 3.1.1 gives no reason for a
//! takeover. The only sign is that the broker accepts the lab's client and soon closes its
//! connection, several times in a row. A broker that restarts between two attempts to connect looks
//! the same, so the diagnosis names both causes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use twinboard_configuration::system::CableName;
use twinboard_messaging::mqtt::Packet;

use crate::trace::fact::{Fact, SystemFacts};
use crate::trace::{Connection, Endpoint, Entry, Event};
use crate::verdict::causes::{Cause, Causes, MIN_TAKEOVERS};
use crate::verdict::tracker::SessionKey;

/// The other client connects again within this time.
const TWIN_RETURNS_WITHIN: Duration = Duration::from_secs(30);

#[derive(Debug, Clone, Default)]
pub(in crate::verdict) struct Twins {
    /// The connections whose clients still wait for the CONNACK of an external broker. One that has
    /// hung also answers those that their clients have given up.
    unanswered: BTreeSet<u64>,
    /// When an external broker has accepted each connection that neither its client nor the user
    /// has ended.
    accepted: BTreeMap<u64, Duration>,
    series: BTreeMap<SessionKey, Series>,
}

/// The connections of one client that were taken over, or closed soon, one after the other.
#[derive(Debug, Clone)]
struct Series {
    cable: CableName,
    /// It is over at this time, unless another connection ends.
    until: Duration,
    /// The connections that were closed soon, and are not among the causes yet.
    unreported: u64,
    /// Whether a takeover was seen, or enough connections were closed.
    is_evidence: bool,
}

impl Series {
    fn shows_twin(&self, now: Duration) -> bool {
        self.is_evidence && now < self.until
    }
}

impl Twins {
    pub(in crate::verdict) fn record(
        &mut self,
        entry: &Entry,
        system: &SystemFacts,
        causes: &mut Causes,
    ) {
        match &entry.event {
            Event::Packet(event) if system.is_remote(&event.connection.target) => {
                let connection = &event.connection;
                match event.packet() {
                    Some(Packet::Connect(_)) => {
                        self.unanswered.insert(connection.number);
                    }
                    Some(Packet::ConnAck(answer))
                        if !answer.reason.is_error()
                            && self.unanswered.remove(&connection.number) =>
                    {
                        self.accepted.insert(connection.number, entry.at);
                        self.report_closed(connection, causes);
                    }
                    Some(Packet::Disconnect(_)) if *event.receiver() == connection.target => {
                        self.accepted.remove(&connection.number);
                    }
                    _ => {}
                }
            }
            Event::ConnectionEnded { connection, .. } if system.is_remote(&connection.target) => {
                self.unanswered.remove(&connection.number);
                let accepted = self.accepted.remove(&connection.number);
                let Some(session) = session_of(connection) else { return };
                if accepted.is_some_and(|at| entry.at < at + TWIN_RETURNS_WITHIN) {
                    self.extend_series(entry.at, session, connection).unreported += 1;
                } else {
                    self.series.remove(&session);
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
                self.unanswered.remove(connection);
                self.accepted.remove(connection);
            }
            // An attempt to connect has failed.
            Fact::Attempts { cable, .. } => self.series.retain(|_, series| series.cable != *cable),
            _ => {}
        }
    }

    /// Notes a takeover of which the lab has seen both connections.
    pub(in crate::verdict) fn taken_over(
        &mut self,
        at: Duration,
        session: &SessionKey,
        old: &Connection,
    ) {
        self.extend_series(at, session.clone(), old).is_evidence = true;
    }

    pub(super) fn broker_ended(&mut self, broker: &Endpoint) {
        self.series.retain(|session, _| session.broker != *broker);
    }

    pub(super) fn has_twin(&self, session: &SessionKey, now: Duration) -> bool {
        self.series.get(session).is_some_and(|series| series.shows_twin(now))
    }

    pub(super) fn has_any(&self, now: Duration) -> bool {
        self.series.values().any(|series| series.shows_twin(now))
    }

    fn extend_series(
        &mut self,
        at: Duration,
        session: SessionKey,
        ended: &Connection,
    ) -> &mut Series {
        self.series.retain(|_, series| at < series.until);
        let until = at + TWIN_RETURNS_WITHIN;
        let new = Series { cable: ended.cable.clone(), until, unreported: 0, is_evidence: false };
        self.series.entry(session).and_modify(|series| series.until = until).or_insert(new)
    }

    /// Closed connections count when the next one is accepted, which shows that the broker runs.
    fn report_closed(&mut self, accepted: &Connection, causes: &mut Causes) {
        let Some(session) = session_of(accepted) else { return };
        let Some(series) = self.series.get_mut(&session) else { return };
        series.is_evidence |= series.unreported >= MIN_TAKEOVERS;
        if !series.is_evidence {
            return;
        }
        let SessionKey { broker, client } = &session;
        for _ in 0..std::mem::take(&mut series.unreported) {
            causes.add(Cause::SameId, &session, || {
                format!(
                    "`{broker}` closed the connection of `{client}` soon after accepting it. A broker \
                     does that when it restarts, or when that client id is in use elsewhere"
                )
            });
        }
    }
}

fn session_of(connection: &Connection) -> Option<SessionKey> {
    Some(SessionKey { broker: connection.target.clone(), client: connection.client.clone()? })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use twinboard_configuration::system::{Action, HostName, NodeName};
    use twinboard_messaging::cable::CLOSED_BY_BOTH;

    use super::*;
    use crate::trace::fact::Attempts;
    use crate::verdict::tests::{TestTrace, board};

    /// Whether the diagnosis is a present one; `None` if it was never made.
    fn diagnosis(trace: &mut TestTrace) -> Option<bool> {
        trace.ledger.advance_time(trace.now);
        let found = trace.ledger.diagnoses().into_iter().find(|found| found.cause == Cause::SameId);
        found.map(|found| !found.is_outdated)
    }

    #[test]
    fn an_unseen_twin_is_named_only_while_connections_are_closed_in_a_row() {
        // A connection is accepted at `(` and closed at `)`. At `?`, one is closed without a CONNACK.
        // At `!`, the broker is not reached. A dot stands for 11 seconds. At `[`, a connection is
        // accepted that its client has given up.
        for (events, expected) in [
            ("()()()(", Some(true)),
            ("(..)(..)(..)(..", Some(true)),
            ("()()(", None),
            ("[)[)[)[)(", None),
            ("()()()", None),
            ("()()!()()(", None),
            ("()(...)()(...)()(", None),
            ("()()()(...", Some(false)),
            ("()()()(...)", Some(false)),
            ("()()()()!", Some(false)),
            ("()()()()?", Some(false)),
            ("()()()(...)()(", Some(false)),
            ("()()()()!()()()(", Some(true)),
        ] {
            let mut trace = TestTrace::new();
            Arc::make_mut(&mut trace.ledger.system).remote.insert(HostName::new("one"));
            let open = |trace: &mut TestTrace| {
                let connect = trace.connect_packet("card", false);
                trace.open(
                    "card",
                    Some(Endpoint::Program(NodeName::new("card"))),
                    board("one"),
                    connect,
                )
            };
            let mut connection = None;
            for event in events.chars() {
                match event {
                    '(' | '[' => {
                        let new = open(&mut trace);
                        if event == '[' {
                            let open = trace.ledger.tracker().connections().next();
                            let connection = open.expect("it is open").ends.number;
                            trace.add_event(Fact::ClosedByClient { connection }.into());
                        }
                        trace.accept(new, false);
                        connection = Some(new);
                    }
                    ')' => trace.end(connection.take().expect("it is open"), CLOSED_BY_BOTH),
                    '?' => {
                        let unanswered = open(&mut trace);
                        trace.end(unanswered, CLOSED_BY_BOTH);
                    }
                    '!' => {
                        let attempts = Attempts { count: 1, most_per_second: 1 };
                        trace.add_event(
                            Fact::Attempts { cable: CableName::new("card"), attempts }.into(),
                        );
                    }
                    _ => trace.now += Duration::from_secs(11),
                }
            }
            assert_eq!(diagnosis(&mut trace), expected, "{events}");
            let needs_new_verdict = trace.ledger.clients.is_waiting(trace.ledger.now());
            assert_eq!(needs_new_verdict, expected == Some(true), "{events}");
        }
    }

    #[test]
    fn seen_takeovers_are_outdated_after_a_quiet_time_or_when_the_broker_stops() {
        let mut trace = TestTrace::new();
        let mut old = trace.clean_client("lamp");
        for _ in 0..4 {
            let new = trace.clean_client("lamp");
            trace.end(std::mem::replace(&mut old, new), CLOSED_BY_BOTH);
        }
        assert_eq!(diagnosis(&mut trace), Some(true));

        let mut quiet = trace.clone();
        quiet.now += Duration::from_secs(31);
        assert_eq!(diagnosis(&mut quiet), Some(false));
        trace.add_event(Event::Node { node: NodeName::new("one"), action: Action::Stop });
        assert_eq!(diagnosis(&mut trace), Some(false));
    }
}
