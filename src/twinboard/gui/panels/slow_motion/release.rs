//! Releases held packets, and follows them until the trace has them. A cable counts releases, and
//! does not know for which packet one is meant.

use twinboard_configuration::system::Command;
use twinboard_execution::trace::{Event, PacketEvent};
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::reading::handshake::HandshakeKey;
use twinboard_messaging::cable::fault::{CutBefore, Hold};
use twinboard_messaging::cable::{CableCommand, Fault, FaultKind, PacketSelector};
use twinboard_messaging::mqtt::PacketKind;

use crate::gui::context::outbox::{Outbox, Step};

/// A held packet, and its place in its queue.
#[derive(Debug, Clone)]
pub(crate) struct NextPacket {
    pub packet: PacketEvent,
    pub kind: PacketKind,
    /// How many packets must be released before it.
    pub ahead: u64,
    /// Which packet of its kind it is in its queue, from 1.
    nth: u64,
    pub(super) handshake: Option<HandshakeKey>,
}

impl NextPacket {
    /// The held packet with this index.
    pub(super) fn at(
        snapshot: &Snapshot,
        index: usize,
        handshake: Option<HandshakeKey>,
    ) -> Option<Self> {
        let packet = snapshot.lab.held.get(index)?;
        let kind = packet.packet()?.kind();
        let mut next = Self { packet: packet.clone(), kind, ahead: 0, nth: 1, handshake };
        for other in snapshot.lab.held[..index].iter().filter(|it| is_in_same_queue(it, packet)) {
            next.ahead += u64::from(needs_release(snapshot, other));
            next.nth += u64::from(other.packet().is_some_and(|other| other.kind() == kind));
        }
        Some(next)
    }

    fn command(&self, command: CableCommand) -> Command {
        Command::Cable { cable: self.packet.connection.cable.clone(), command }
    }

    fn release(&self) -> Command {
        let direction = Some(self.packet.direction);
        self.command(CableCommand::Release { direction, packets: self.ahead + 1 })
    }
}

/// The release of a packet and of those ahead of it, which has been sent to the world.
#[derive(Debug)]
pub(super) struct Release {
    last: NextPacket,
    /// The last entry of the trace before it.
    after: u64,
    pub is_of_followers: bool,
}

impl Release {
    /// Passes a packet, or ends the connection at it. All that waits behind it is lost then.
    /// Returns `None` if the world is too busy for the command.
    pub(super) fn of_step(
        step: Step,
        next: &NextPacket,
        snapshot: &Snapshot,
        outbox: &Outbox,
    ) -> Option<Self> {
        if step == Step::Break {
            let selector = PacketSelector { nth: next.nth, ..PacketSelector::next_of(next.kind) };
            let fault = Fault::one_way(next.packet.direction, CutBefore(selector));
            outbox.send(next.command(CableCommand::Set(fault)));
        }
        outbox.try_send(next.release()).then(|| Self::new(next, snapshot, false))
    }

    /// As [`Self::of_step`], for packets that pass by themselves.
    pub(super) fn of_followers(
        last: &NextPacket,
        snapshot: &Snapshot,
        outbox: &Outbox,
    ) -> Option<Self> {
        outbox.send_unasked(last.release().into()).then(|| Self::new(last, snapshot, true))
    }

    fn new(last: &NextPacket, snapshot: &Snapshot, is_of_followers: bool) -> Self {
        Self { last: last.clone(), after: snapshot.entries.last_number(), is_of_followers }
    }

    /// Whether the trace has as many packets as were released, or shows that it never will.
    pub(super) fn is_over(&self, snapshot: &Snapshot) -> bool {
        let own = &self.last.packet;
        let mut passed = 0;
        for entry in snapshot.entries.since(self.after + 1) {
            match &entry.event {
                // At a public port, the packet of another client may use up the release.
                Event::Packet(packet) => {
                    passed += u64::from(
                        packet.connection.cable == own.connection.cable
                            && packet.direction == own.direction
                            && needs_release(snapshot, packet),
                    );
                }
                Event::ConnectionEnded { connection, .. }
                    if connection.number == own.connection.number =>
                {
                    return true;
                }
                Event::Missed { .. } | Event::Fresh => return true,
                _ => {}
            }
        }
        passed > self.last.ahead || snapshot.entries.first_number() > self.after + 1
    }

    /// Whether its last packet no longer waits in its cable.
    pub(super) fn has_left(&self, snapshot: &Snapshot) -> bool {
        let own = &self.last.packet;
        !snapshot.lab.held.iter().any(|it| is_in_same_queue(it, own) && it.bytes == own.bytes)
    }
}

/// Takes back the releases that no packet has used. They would pass the next message unseen.
pub(super) fn take_back_unused(snapshot: &Snapshot, outbox: &Outbox) {
    for cable in &snapshot.cables {
        for fault in &cable.faults {
            if let FaultKind::Hold(hold) = fault.kind
                && hold.only_messages
                && hold != Hold::SLOW_MOTION
            {
                let command =
                    CableCommand::Set(Fault { kind: FaultKind::Hold(Hold::SLOW_MOTION), ..*fault });
                outbox.send_unasked(Command::Cable { cable: cable.name.clone(), command }.into());
            }
        }
    }
}

fn is_in_same_queue(one: &PacketEvent, other: &PacketEvent) -> bool {
    one.connection.number == other.connection.number && one.direction == other.direction
}

/// Whether a waiting packet passes only when it is released.
pub(super) fn needs_release(snapshot: &Snapshot, event: &PacketEvent) -> bool {
    let Some(packet) = event.packet() else { return false };
    let cable = snapshot.cables.iter().find(|cable| cable.name == event.connection.cable);
    cable.into_iter().flat_map(|cable| &cable.faults).any(|fault| match fault.kind {
        _ if !fault.applies_to(event.direction) => false,
        FaultKind::Hold(hold) => hold.needs_release(packet.kind(), event.topic()),
        _ => false,
    })
}
