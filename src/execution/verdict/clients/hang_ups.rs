//! Finds a user's client that closes its connection at each repeated PUBREL.
//!
//! If a connection ends between the client's PUBREC and its PUBCOMP, the broker repeats the PUBREL
//! after each CONNACK of that session [MQTT-4.4.0-1]. The client must answer, even if it has
//! forgotten the packet id [MQTT-4.3.3-2]. rumqttc 0.25 closes the connection instead
//! (`handle_incoming_pubrel` in `state.rs`), so it never stays connected again.
//!
//! Only a connection that the client itself is seen to end counts as a *hang-up*.

use std::collections::BTreeSet;
use std::time::Duration;

use twinboard_messaging::cable::Direction;
use twinboard_messaging::mqtt::{Packet, PacketId};

use super::Client;
use crate::trace::PacketEvent;
use crate::verdict::LOST_AFTER;
use crate::verdict::causes::{Cause, Causes};

#[derive(Debug, Clone, Default)]
pub(super) struct HangUps {
    /// The open handshakes for which it has sent PUBREC on this connection.
    received: BTreeSet<PacketId>,
    /// The repeated PUBREL packets of this connection that it has not answered.
    unanswered: BTreeSet<PacketId>,
    /// When the last repeated PUBREL has reached it.
    repeated_at: Duration,
    /// Its hang-ups since it last got past a repeated PUBREL.
    in_a_row: u64,
    /// Whether its present or last connection has ended with a hang-up.
    pub has_hung_up: bool,
}

impl HangUps {
    /// A new connection. A new session has no PUBREL to repeat.
    pub(super) fn connect(&mut self, is_resumed: bool) {
        let in_a_row = if is_resumed { self.in_a_row } else { 0 };
        *self = Self { in_a_row, ..Self::default() };
    }

    pub(super) fn packet(&mut self, at: Duration, event: &PacketEvent, packet: &Packet) {
        match (event.direction, packet) {
            (Direction::Out, Packet::PubRec(ack)) => {
                self.received.insert(ack.id);
            }
            (Direction::In, Packet::PubRel(ack))
                if !event.repeated && !self.received.contains(&ack.id) =>
            {
                self.unanswered.insert(ack.id);
                self.repeated_at = at;
            }
            (Direction::Out, Packet::PubComp(ack)) => {
                self.received.remove(&ack.id);
                if self.unanswered.remove(&ack.id) && self.unanswered.is_empty() {
                    self.in_a_row = 0;
                }
            }
            // The broker ends the connection, even if the client is quicker to close it.
            (Direction::In, Packet::Disconnect(_)) => self.unanswered.clear(),
            _ => {}
        }
    }

    /// The client ends its connection, and no command or fault explains that.
    pub(super) fn close(&mut self, client: &Client, at: Duration, causes: &mut Causes) {
        if self.has_outlasted_pubrel(at) {
            self.in_a_row = 0;
        } else if !self.unanswered.is_empty() && !self.has_hung_up {
            self.has_hung_up = true;
            self.in_a_row += 1;
            // A single hang-up may be chance, so it is reported together with the second one.
            match self.in_a_row {
                1 => {}
                2 => (0..2).for_each(|_| report(client, causes)),
                _ => report(client, causes),
            }
        }
    }

    /// Whether the client has got past the PUBREL at which it used to hang up, if there was one.
    pub(super) fn is_over(&self, client: &Client, now: Duration) -> bool {
        let stays = client.connection.is_some() && now >= client.since + LOST_AFTER;
        self.in_a_row == 0 || stays && !self.has_hung_up
    }

    fn has_outlasted_pubrel(&self, now: Duration) -> bool {
        !self.unanswered.is_empty() && now >= self.repeated_at + LOST_AFTER
    }
}

fn report(client: &Client, causes: &mut Causes) {
    client.report(causes, Cause::HangsUpAtPubrel, || {
        let broker = &client.session.broker;
        format!(
            "closed its connection when `{broker}` repeated the PUBREL of an interrupted QoS 2 \
             message. The broker repeats that PUBREL after each connection, until it gets a PUBCOMP"
        )
    });
}
