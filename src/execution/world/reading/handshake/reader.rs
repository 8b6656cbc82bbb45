//! Sorts the packets of some cables into [`Handshake`]s. It reads each entry of the trace once.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use twinboard_configuration::system::{Action, CableName, NodeName, System, Target};
use twinboard_messaging::cable::fault::is_of_message;
use twinboard_messaging::cable::{Direction, PacketOutcome};
use twinboard_messaging::mqtt::packet::{Ack, ProtocolLevel, Publish};
use twinboard_messaging::mqtt::{Packet, PacketKind};

use super::{
    Handshake, HandshakeKey, Passage, ReceiverHistory, Stop, Transfer, goes_forward, occasion,
};
use crate::trace::{Entry, Event, PacketEvent};
use crate::world::Snapshot;

/// Beyond this number, the oldest handshakes are forgotten, the finished ones first.
const MAX_HANDSHAKES: usize = 200;
/// A handshake that breaks again and again keeps its first and its last packets, this many in all.
const MAX_TRANSFERS: usize = 40;
/// A broker sends its retained copies within this time after a CONNACK or a subscription.
const COPY_TIME: Duration = Duration::from_secs(2);

#[derive(Debug, Clone)]
pub struct Reader {
    cables: BTreeSet<CableName>,
    /// Only the handshakes of this message are wanted. `None` is all that slow motion holds.
    only: Option<PacketEvent>,
    /// Oldest first.
    handshakes: Vec<Handshake>,
    /// How many handshakes have begun in each direction of each open connection.
    begun: BTreeMap<(u64, Direction), u64>,
    /// The open connections that have begun or subscribed since the first entry.
    connections: BTreeMap<u64, Opening>,
    next_entry: u64,
}

/// What the first packets of a connection have shown.
#[derive(Debug, Clone, Copy, Default)]
struct Opening {
    /// Whether its CONNECT asks for a session in MQTT 3.1, whose CONNACK has no Session Present flag.
    resumes_silently: bool,
    is_retained_query: bool,
    /// When its last CONNACK, SUBSCRIBE or SUBACK has passed.
    subscribed_at: Option<Duration>,
}

fn acknowledgement(packet: &Packet) -> Option<&Ack> {
    match packet {
        Packet::PubAck(ack) | Packet::PubRec(ack) | Packet::PubRel(ack) | Packet::PubComp(ack) => {
            Some(ack)
        }
        _ => None,
    }
}

impl Reader {
    /// Follows the messages on these cables, from the entry `since` on.
    pub fn of_cables(cables: BTreeSet<CableName>, since: u64) -> Self {
        Self {
            cables,
            only: None,
            handshakes: Vec::new(),
            begun: BTreeMap::new(),
            connections: BTreeMap::new(),
            next_entry: since,
        }
    }

    /// Follows the message of one PUBLISH on its hop, from the entry `since` on.
    pub fn of_message(publish: &PacketEvent, since: u64) -> Self {
        let cables = BTreeSet::from([publish.connection.cable.clone()]);
        Self { only: Some(publish.clone()), ..Self::of_cables(cables, since) }
    }

    pub fn cables(&self) -> &BTreeSet<CableName> {
        &self.cables
    }

    /// Reads the new entries. Returns all handshakes, oldest first, with the packets that are held.
    pub fn read(&mut self, snapshot: &Snapshot) -> Vec<Handshake> {
        for entry in snapshot.entries.since(self.next_entry) {
            self.record(entry, &snapshot.system);
        }
        occasion::find_all(&mut self.handshakes, snapshot);
        let mut ahead = self.clone();
        // The snapshot has them queue by queue.
        let mut held: Vec<_> = snapshot.lab.held.iter().enumerate().collect();
        held.sort_by_key(|(_, packet)| packet.received_at);
        for (index, packet) in held {
            ahead.add(packet, Passage::Held(index), None);
        }
        occasion::find_all(&mut ahead.handshakes, snapshot);
        // A PUBLISH may pass before an older one of the other direction.
        ahead.handshakes.sort_by_key(|handshake| handshake.first.received_at);
        ahead.handshakes
    }

    /// Reads as far as the handshake that has the entry with this number goes, and returns it.
    pub fn read_one(&mut self, snapshot: &Snapshot, number: u64) -> Option<&Handshake> {
        for entry in snapshot.entries.since(self.next_entry) {
            let is_over = |found: &Handshake| !found.is_open() && !found.can_be_resumed();
            if entry.number > number && self.with_entry(number).is_none_or(is_over) {
                break;
            }
            self.record(entry, &snapshot.system);
        }
        occasion::find_all(&mut self.handshakes, snapshot);
        self.with_entry(number)
    }

    fn with_entry(&self, number: u64) -> Option<&Handshake> {
        self.handshakes.iter().find(|handshake| handshake.entries().any(|own| own == number))
    }

    fn record(&mut self, entry: &Entry, system: &System) {
        self.next_entry = entry.number + 1;
        match &entry.event {
            Event::Packet(packet) => {
                let passage = match packet.outcome {
                    PacketOutcome::Arrived | PacketOutcome::ArrivedAndCut => Passage::Passed,
                    PacketOutcome::Dropped => Passage::Dropped,
                    PacketOutcome::Cut => Passage::Broken,
                };
                self.add(packet, passage, Some((entry.number, entry.at)));
            }
            Event::ConnectionEnded { connection, .. } => {
                self.end_connection(connection.number, system);
            }
            Event::Node { node, action: Action::Stop | Action::Kill | Action::Restart } => {
                self.note_restart(|handshake| handshake.first.receiver().name() == node.as_str());
            }
            // The trace does not say on which board a program runs.
            Event::Power { board, on: false } => self.note_restart(|handshake| {
                handshake.first.receiver().as_board().is_none_or(|receiver| receiver == board)
            }),
            Event::Fresh if self.only.is_none() => self.handshakes.clear(),
            _ => {}
        }
    }

    fn note_restart(&mut self, is_affected: impl Fn(&Handshake) -> bool) {
        for handshake in self.handshakes.iter_mut().filter(|handshake| is_affected(handshake)) {
            handshake.note(ReceiverHistory::MayHaveRestarted);
        }
    }

    fn end_connection(&mut self, number: u64, system: &System) {
        self.begun.retain(|(connection, _), _| *connection != number);
        self.connections.remove(&number);
        for handshake in self.handshakes.iter_mut().filter(|it| it.last().connection == number) {
            handshake.interrupt();
            if handshake.to_come().first() == Some(&PacketKind::PUBREL)
                && handshake.is_relayed_to_rumqttd(system)
            {
                handshake.stop = Some(Stop::EndedByRelay);
            }
        }
    }

    fn add(&mut self, event: &PacketEvent, passage: Passage, entry: Option<(u64, Duration)>) {
        if !self.cables.contains(&event.connection.cable) {
            return;
        }
        let Some(packet) = event.packet() else { return };
        let transfer = Transfer {
            kind: packet.kind(),
            id: acknowledgement(packet).map(|ack| ack.id),
            passage,
            error: acknowledgement(packet).map(|ack| ack.reason).filter(|it| it.is_error()),
            entry,
            connection: event.connection.number,
            receiver_history: ReceiverHistory::Undisturbed,
        };
        if let Packet::Publish(publish) = packet {
            self.add_publish(event, publish, Transfer { id: publish.packet_id, ..transfer });
        } else if acknowledgement(packet).is_some() {
            self.add_acknowledgement(event, transfer);
        } else if let Some((_, at)) = entry.filter(|_| passage == Passage::Passed) {
            self.follow_opening(event, packet, at);
        }
    }

    fn follow_opening(&mut self, event: &PacketEvent, packet: &Packet, at: Duration) {
        let opening = self.connections.entry(event.connection.number).or_default();
        match packet {
            Packet::Connect(connect) => {
                opening.resumes_silently =
                    connect.level == ProtocolLevel::V31 && !connect.clean_start;
                opening.is_retained_query = connect.is_of_retained_query();
            }
            Packet::ConnAck(answer) if !answer.reason.is_error() => {
                opening.subscribed_at = Some(at);
                let is_resumed = answer.session_present || opening.resumes_silently;
                self.begin_connection(event, is_resumed);
            }
            Packet::Subscribe(_) | Packet::SubAck(_) => opening.subscribed_at = Some(at),
            _ => {}
        }
    }

    fn begin_connection(&mut self, connack: &PacketEvent, is_session_present: bool) {
        let earlier = self.handshakes.iter_mut().filter(|handshake| {
            handshake.has_client_of(connack)
                && handshake.last().connection != connack.connection.number
                && handshake.is_open()
        });
        for handshake in earlier {
            // After a silent cut, the old connection has not ended yet.
            handshake.interrupt();
            handshake.is_resumed = is_session_present;
            if !is_session_present {
                handshake.stop = Some(Stop::SessionLost);
                handshake.note(ReceiverHistory::SessionLost);
            }
        }
    }

    fn add_publish(&mut self, event: &PacketEvent, publish: &Publish, transfer: Transfer) {
        let repeated =
            self.handshakes.iter_mut().rev().filter(|it| it.is_repeated_by(event, publish));
        if let Some(handshake) = repeated.min_by_key(|it| it.last().id != transfer.id) {
            return handshake.push(transfer);
        }
        for earlier in &mut self.handshakes {
            if earlier.last().id == transfer.id
                && earlier.is_on_way_of(event, transfer.kind)
                && earlier.stop == Some(Stop::SessionLost)
            {
                earlier.stop = Some(Stop::IdReused);
            }
        }
        let opening = self.connections.get(&transfer.connection).copied().unwrap_or_default();
        let is_wanted = match &self.only {
            Some(only) => only.publish().is_some_and(|only| only.payload == publish.payload),
            None => is_of_message(transfer.kind, event.topic()) && !opening.is_retained_query,
        };
        if !is_wanted {
            return;
        }
        if self.handshakes.len() == MAX_HANDSHAKES {
            let finished = self.handshakes.iter().position(|handshake| !handshake.is_open());
            self.handshakes.remove(finished.unwrap_or_default());
        }
        let connection = transfer.connection;
        let number = self.begun.entry((connection, event.direction)).or_default();
        *number += 1;
        self.handshakes.push(Handshake {
            key: HandshakeKey { connection, direction: event.direction, number: *number },
            first: event.clone(),
            publish: publish.clone(),
            transfers: vec![transfer],
            occasion: None,
            journey: None,
            change: None,
            follows_subscription: opening
                .subscribed_at
                .is_some_and(|at| event.received_at < at + COPY_TIME),
            is_resumed: false,
            stop: None,
            receiver_history: ReceiverHistory::Undisturbed,
        });
    }

    fn add_acknowledgement(&mut self, event: &PacketEvent, transfer: Transfer) {
        let fitting = self.handshakes.iter_mut().filter(|handshake| {
            handshake.last().id == transfer.id
                && handshake.is_on_way_of(event, transfer.kind)
                && handshake.expects(&transfer)
        });
        // rumqttd can have two open handshakes with one packet id.
        let best =
            fitting.min_by_key(|handshake| handshake.to_come().first() != Some(&transfer.kind));
        let Some(handshake) = best else { return };
        handshake.push(transfer);
        if transfer.error.is_some() && transfer.kind < PacketKind::PUBREL {
            handshake.stop = Some(Stop::Refused);
        }
    }
}

impl Handshake {
    fn is_relayed_to_rumqttd(&self, system: &System) -> bool {
        let connection = &self.first.connection;
        self.first.direction == Direction::Out
            && connection.dialer.as_board().is_some()
            && system.is_plain_rumqttd(&Target::Node(NodeName::new(connection.target.name())))
    }

    /// A client may go on with a handshake although its broker has lost the session.
    fn can_be_resumed(&self) -> bool {
        self.stop == Some(Stop::SessionLost) && self.first.direction == Direction::Out
    }

    fn is_repeated_by(&self, event: &PacketEvent, publish: &Publish) -> bool {
        if !self.has_message_of(event) || publish.qos != self.publish.qos {
            return false;
        }
        if publish.dup {
            let may_go_on = event.repeated || self.is_open() || self.can_be_resumed();
            return may_go_on && publish.packet_id == self.last().id;
        }
        // rumqttd resends without the flag, and with a new packet id. A client that does so has
        // lost its state, and sends a new message.
        (publish.packet_id == self.last().id || event.sender().as_board().is_some())
            && self.to_come().first() == Some(&PacketKind::PUBLISH)
            && event.connection.number != self.last().connection
    }

    /// Whether an acknowledgement with its packet id can belong to it.
    fn expects(&self, transfer: &Transfer) -> bool {
        if transfer.kind == PacketKind::PUBREL {
            let may_go_on = self.is_open() || self.can_be_resumed();
            return may_go_on && self.has_passed(PacketKind::PUBREC);
        }
        self.is_open()
            && self.plan().contains(&transfer.kind)
            && transfer.connection == self.last().connection
    }

    fn push(&mut self, mut transfer: Transfer) {
        transfer.receiver_history = self.receiver_history;
        if goes_forward(transfer.kind) && transfer.passage == Passage::Passed {
            self.receiver_history = ReceiverHistory::Undisturbed;
        }
        if self.transfers.len() == MAX_TRANSFERS {
            self.transfers.remove(MAX_TRANSFERS / 2);
        }
        self.transfers.push(transfer);
        self.stop = None;
        self.is_resumed = false;
    }

    fn note(&mut self, history: ReceiverHistory) {
        self.receiver_history = self.receiver_history.max(history);
    }

    /// Its connection has ended. The trace lacks the packets that were still in the cable then.
    fn interrupt(&mut self) {
        if self.last().passage == Passage::Passed
            && let Some(&kind) = self.to_come().first()
        {
            self.push(Transfer { kind, passage: Passage::Broken, entry: None, ..*self.last() });
        }
        self.is_resumed = false;
        self.note(ReceiverHistory::Reconnected);
    }
}
