//! Finds the built-in programs and the bridges that a broker disconnects for what they send, or for
//! `max_connections`. They connect again and do the same, so they never work. `clients` does this
//! for the user's clients.
//!
//! Before MQTT 5, no packet says why a connection ends. The reason comes from the events of a
//! native broker, or from the log of another one. Both may follow the end of the connection in the
//! trace, so a refusal is counted when its client comes back.

mod waiting_machines;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use twinboard_configuration::system::{CableName, HostName};
use twinboard_messaging::broker;
use twinboard_messaging::broker::reasons::{Ending, Refusal};
use twinboard_messaging::cable::Direction;
use twinboard_messaging::mqtt::Packet;
use twinboard_messaging::program::state::group_digits;

use self::waiting_machines::WaitingMachines;
use super::causes::{Cause, Causes};
use super::protocol::ProtocolChecker;
use super::tracker::SessionKey;
use crate::trace::fact::SystemFacts;
use crate::trace::{Connection, Endpoint, Entry, Event, PacketEvent};

/// A broker that does not accept a packet closes the connection within this time.
pub(super) const REFUSAL_TIME: Duration = Duration::from_secs(1);

#[derive(Debug, Clone, Default)]
pub(super) struct Refusals {
    /// The last connection through the cable of each program and bridge, unless its end is
    /// explained.
    last: BTreeMap<CableName, LastConnection>,
    /// When each broker has last refused a connection for `max_connections`.
    full_at: BTreeMap<HostName, Duration>,
    machines: WaitingMachines,
}

#[derive(Debug, Clone)]
struct LastConnection {
    ends: Arc<Connection>,
    session: Arc<SessionKey>,
    last_packet_at: Duration,
    /// Its last packet that exceeds the `max_packet_size` of its receiver, and that limit.
    too_large: Option<(PacketEvent, usize)>,
    /// Whether its broker has sent any packet.
    is_answered: bool,
    has_ended: bool,
    /// The first native broker that has given it up, and its reason.
    reported: Option<(HostName, String)>,
    /// The last line about its client in the log of another broker.
    logged: Option<String>,
}

impl Refusals {
    /// Follows the next entry, which `protocol` has seen already.
    pub(super) fn record(
        &mut self,
        entry: &Entry,
        protocol: &ProtocolChecker,
        system: &SystemFacts,
        causes: &mut Causes,
    ) {
        match &entry.event {
            Event::Packet(event)
                if event.outcome.arrived() && !system.is_users_client(&event.connection) =>
            {
                if matches!(event.packet(), Some(Packet::Connect(_))) {
                    self.begin(&event.connection, protocol, causes);
                }
                self.packet(entry.at, event, system);
            }
            Event::ConnectionEnded { connection, .. } => {
                self.end(entry.at, connection, protocol, causes);
                // A broker outside the lab gives no reason, and may only have restarted.
                if system.is_remote(&connection.target) {
                    self.explained(connection);
                }
            }
            Event::Broker { board, event: broker::Event::Refused { reason, .. } }
                if Refusal::parse(reason) == Some(Refusal::MaxConnections) =>
            {
                self.limit_reached(board, entry.at, causes);
            }
            Event::Broker { board, event } => self.broker_event(board, event),
            Event::EngineSays { board, line } => {
                // The address of a connection would make each line different.
                let words = || line.split(' ').filter(|word| !word.starts_with('['));
                for last in self.last.values_mut().filter(|last| last.ends.has_end_at(board)) {
                    if line.contains(last.session.client.as_str()) {
                        let line = words().collect::<Vec<_>>().join(" ");
                        last.logged =
                            Some(format!("`{board}` logs: {}", line.trim_end_matches('.')));
                    }
                }
            }
            // A command may be the reason why any connection ends.
            event if event.is_command() => self.last.retain(|_, last| last.has_ended),
            _ => {}
        }
    }

    /// A broker has refused a connection before it knew whose it was. The trace may have no packet
    /// of it.
    pub(super) fn limit_reached(&mut self, board: &HostName, at: Duration, causes: &mut Causes) {
        self.full_at.insert(board.clone(), at);
        let broker = SessionKey::of_whole_broker(&Endpoint::Board(board.clone()));
        causes.add(Cause::ClosedAgain, &broker, || {
            format!("`{board}` refused a connection: {}", Refusal::MaxConnections)
        });
    }

    pub(super) fn state_changed(
        &mut self,
        board: &HostName,
        change: &broker::StateChange,
        at: Duration,
    ) {
        self.machines.state_changed(board, change, at);
    }

    /// The end of this connection has another cause.
    pub(super) fn explained(&mut self, connection: &Connection) {
        if self.find(connection).is_some() {
            self.last.remove(&connection.cable);
        }
    }

    fn find(&mut self, connection: &Connection) -> Option<&mut LastConnection> {
        self.last.get_mut(&connection.cable).filter(|last| last.ends.number == connection.number)
    }

    fn begin(&mut self, connection: &Connection, protocol: &ProtocolChecker, causes: &mut Causes) {
        let Some(tracked) = protocol.tracker.connection(connection.number) else { return };
        let is_of_system = matches!(connection.dialer, Endpoint::Program(_) | Endpoint::Board(_));
        let is_standby_link =
            protocol.tracker.same_brokers.broker(&connection.dialer) == tracked.session.broker;
        if !is_of_system || is_standby_link {
            return;
        }
        let new = LastConnection {
            ends: Arc::clone(&tracked.ends),
            session: Arc::clone(&tracked.session),
            last_packet_at: tracked.began,
            too_large: None,
            is_answered: false,
            has_ended: false,
            reported: None,
            logged: None,
        };
        if let Some(last) = self.last.insert(connection.cable.clone(), new)
            && last.has_ended
        {
            let full_at = last.ends.target.as_board().and_then(|board| self.full_at.get(board));
            let was_full = full_at.is_some_and(|at| *at + REFUSAL_TIME > last.last_packet_at);
            if !was_full || last.reported.is_some() {
                last.report_reason(causes);
            }
        }
    }

    fn packet(&mut self, at: Duration, event: &PacketEvent, system: &SystemFacts) {
        let Some(last) = self.find(&event.connection) else { return };
        last.last_packet_at = at;
        last.is_answered |= event.direction == Direction::In;
        let limit = event.receiver().as_board().and_then(|board| system.packet_limits.get(board));
        if let Some(limit) = limit
            && event.bytes.len() > *limit
        {
            last.too_large = Some((event.clone(), *limit));
        }
        match event.packet() {
            Some(Packet::Disconnect(notice))
                if event.direction == Direction::Out && !notice.reason.is_error() =>
            {
                self.explained(&event.connection);
            }
            Some(Packet::ConnAck(answer)) if answer.reason.is_error() => {
                self.explained(&event.connection);
            }
            // A program ends its connection itself then.
            Some(Packet::SubAck(answers))
                if answers.reasons.iter().any(|reason| reason.is_error()) =>
            {
                self.explained(&event.connection);
            }
            // A broker allows another broker somewhat larger packets.
            Some(Packet::PubAck(ack) | Packet::PubRec(ack)) => {
                last.too_large.take_if(|(large, _)| {
                    large.publish().is_some_and(|publish| publish.packet_id == Some(ack.id))
                });
            }
            _ => {}
        }
    }

    fn end(
        &mut self,
        at: Duration,
        connection: &Connection,
        protocol: &ProtocolChecker,
        causes: &mut Causes,
    ) {
        let Some(last) = self.find(connection) else { return };
        let is_by_fault = protocol.may_be_delayed(connection)
            || protocol.cables().is_disturbed(connection.cable.as_str());
        let mut others = protocol.tracker.connections();
        let is_taken_over = others
            .any(|other| other.session == last.session && other.ends.cable != connection.cable);
        if is_by_fault || is_taken_over || at > last.last_packet_at + REFUSAL_TIME {
            return self.explained(connection);
        }
        if last.too_large.is_some() {
            last.report_size(causes);
            return self.explained(connection);
        }
        last.has_ended = true;
        if !last.is_answered && self.machines.has_turned_away(connection, at, protocol, causes) {
            self.explained(connection);
        }
    }

    fn broker_event(&mut self, board: &HostName, event: &broker::Event) {
        let (last, reason) = match event {
            broker::Event::Disconnected { client, reason } => {
                let mut all = self.last.values_mut();
                (
                    all.find(|last| last.session.client == *client && last.ends.has_end_at(board)),
                    reason,
                )
            }
            broker::Event::BridgeDown { bridge, reason } => {
                (self.last.get_mut(&CableName::new(bridge)), reason)
            }
            _ => return,
        };
        let Some(last) = last else { return };
        if matches!(Ending::parse(reason), Some(Ending::TakenOver | Ending::Shutdown)) {
            let connection = Arc::clone(&last.ends);
            return self.explained(&connection);
        }
        last.reported.get_or_insert_with(|| (board.clone(), reason.clone()));
    }
}

impl LastConnection {
    fn subject(&self) -> String {
        match &self.ends.dialer {
            Endpoint::Board(_) => format!("the bridge `{}`", self.ends.cable),
            program => format!("`{program}`"),
        }
    }

    fn report_size(&self, causes: &mut Causes) {
        let Some((packet, limit)) = &self.too_large else { return };
        causes.add(Cause::PacketLimit, &self.session, || {
            let what = match packet.topic() {
                Some(topic) => format!("a message on {topic}"),
                None => format!("its {}", packet.packet().map_or("packet", Packet::name)),
            };
            format!(
                "`{}` closed the connection of {}, because {what} is too large for its limit of \
                 {} bytes",
                packet.receiver(),
                self.subject(),
                group_digits(*limit as u64)
            )
        });
    }

    /// What a native broker has said about its end.
    fn broker_report(&self, causes: &Causes) -> Option<String> {
        let (board, reason) = self.reported.as_ref()?;
        let explain = |reason| causes.explain(&self.session.broker, reason);
        // A bridge quotes the Reason String of its remote broker in parentheses.
        Some(match reason.strip_suffix(')').and_then(|rest| rest.rsplit_once(" (")) {
            Some((own, quoted)) => format!("`{board}` reports: {own} ({})", explain(quoted)),
            None => format!("`{board}` reports: {}", explain(reason.as_str())),
        })
    }

    fn report_reason(&self, causes: &mut Causes) {
        let reported = self.broker_report(causes);
        causes.add(Cause::ClosedAgain, &self.session, || {
            let reasons: Vec<_> = self.logged.iter().chain(&reported).map(String::as_str).collect();
            let why = if reasons.is_empty() {
                "the broker gives no reason".to_owned()
            } else {
                reasons.join("; ")
            };
            format!("{} lost its connection to `{}`; {why}", self.subject(), self.ends.target)
        });
    }
}
