//! Opens, watches and closes the link between a primary and its [standby](crate::standby).
//!
//! Either machine may dial. In CONNECT and CONNACK each states its role and its start count, from
//! which they decide which machine follows. Once a second, each checks whether it has heard from
//! the other.

use std::time::Duration;

use super::{GivesWay, Link, NEVER_CONFIRMED, Pair, Phase};
use crate::broker::access::knows_secret;
use crate::broker::durable::StoredRole;
use crate::broker::{ConnId, Event, Input, Output};
use crate::mqtt::packet::{ConnAck, ProtocolLevel};
use crate::mqtt::{ClientId, Packet, Reason};
use crate::standby::LINK;
use crate::standby::link::{Claim, Introduction, LinkMessage, records_of};

/// How often each machine checks the other one.
const CHECK_EVERY: Duration = Duration::from_secs(1);
/// How many records of the state are encoded at a time.
const PART_RECORDS: usize = 500;
/// How many packets are sent to the other machine before clients have their turn.
const MAX_PACKETS_PER_INPUT: usize = 16;

impl Pair {
    pub(super) fn is_link(&self, conn: ConnId) -> bool {
        self.link.as_ref().is_some_and(|link| link.conn == conn)
    }

    pub(super) fn set_stalled(&mut self, stalled: bool) {
        if let Some(link) = &mut self.link {
            link.is_stalled = stalled;
        }
    }

    /// What this machine says of itself in CONNECT or CONNACK.
    pub(super) fn introduction(&self) -> Introduction {
        let start_count = self.state.role.start_count;
        match self.phase {
            // A standby without a copy has nothing to compare.
            Phase::Standby { .. } if !self.state.role.is_standby => {
                Introduction { start_count: 0, claim: Claim::Standby }
            }
            Phase::Standby { .. } => Introduction { start_count, claim: Claim::Standby },
            _ if self.serves_alone() => Introduction { start_count, claim: Claim::Alone },
            _ => Introduction { start_count, claim: Claim::Primary },
        }
    }

    /// Whether this machine has started without the other one, and has stored messages since.
    fn serves_alone(&self) -> bool {
        self.broker.is_some() && self.has_started_alone && self.has_stored_message
    }

    /// Whether this machine has just come back, and must follow the other one although it has the higher number.
    fn must_give_way_to(&self, other: Introduction) -> bool {
        other.claim == Claim::Alone
            && other.start_count < self.state.role.start_count
            && self.phase == Phase::Starting
            && !self.has_served
    }

    /// Handles a packet of any connection. Those of clients go to the broker.
    pub(super) fn handle_packet(&mut self, conn: ConnId, packet: Packet) {
        if self.is_link(conn) {
            return self.link_packet(conn, packet);
        }
        if let Packet::Connect(connect) = &packet
            && let Some(other) = Introduction::of(&connect.properties)
        {
            self.waiting.remove(&conn);
            // The broker took this connection for a client's, and must forget it.
            self.forward(Input::Closed { conn, reason: "it is the other machine".to_owned() });
            if !knows_secret(connect, &self.options.secret) {
                return self.refuse_stranger(conn, connect.client_id.clone());
            }
            return self.other_connects(conn, other);
        }
        if self.waiting.remove(&conn) {
            return self.close(conn, "it waits for its standby");
        }
        self.forward(Input::Packet { conn, packet });
    }

    /// Refuses a connection that claims to be the other machine, and has another secret.
    fn refuse_stranger(&mut self, conn: ConnId, client: ClientId) {
        let reason = "it does not have this machine's `standby_secret`";
        let event = Event::Refused { client: Some(client), reason: reason.to_owned() };
        let answer = ConnAck { reason: Reason::NotAuthorized, ..ConnAck::default() };
        let packet = Packet::ConnAck(answer);
        self.outputs.extend([Output::Event(event), Output::Send { conn, packet }]);
        self.close(conn, reason);
    }

    /// The other machine lives, and may serve clients without this one. So this one must neither
    /// take over nor start alone.
    fn refused_by_other(&mut self) {
        self.silent_checks = 0;
        if let Phase::Standby { can_take_over } = &mut self.phase {
            *can_take_over = false;
        }
        let other = &self.options.other;
        self.say(&format!(
            "is refused by the broker at {other}: both need the same `standby_secret`"
        ));
        self.close_link("the other machine refuses the login");
    }

    /// The other machine has connected. Of two primaries, the one with fewer starts follows. Each start raises
    /// the number, so a copy from an earlier run has a lower one than the primary, if the primary has its store.
    fn other_connects(&mut self, conn: ConnId, other: Introduction) {
        let own_starts = self.state.role.start_count;
        let other_is_primary = other.claim != Claim::Standby;
        if matches!(self.phase, Phase::Standby { .. }) {
            return self.other_connects_to_standby(conn, other);
        }
        if self.must_give_way_to(other) {
            self.close(conn, "the other machine is the primary");
            return self.give_way();
        }
        if other_is_primary && other.start_count > own_starts && self.serves_alone() {
            // If the other machine serves clients too, it does not give way. Then this one follows when it dials.
            self.outputs.push(Output::Send { conn, packet: self.introduction().to_connack() });
            return self.close(conn, "this machine has started alone");
        }
        if other_is_primary && other.start_count > own_starts {
            self.close(conn, "the other machine is the primary");
            return self.step_down();
        }
        if other_is_primary && other.start_count == own_starts {
            self.say("has no standby: the other machine is a primary and needs `standby_of`");
            return self.close(conn, "both machines are primaries");
        }
        // A standby has a copy that this machine cannot have sent, so this store is an old one.
        if other.start_count > own_starts || other.start_count == own_starts && !self.has_sent_state
        {
            self.say("has an older state than its standby, which takes over");
            self.gives_way = Some(GivesWay::OldStore);
            self.step_down();
            // The other machine closes the connection.
            return self
                .outputs
                .push(Output::Send { conn, packet: self.introduction().to_connack() });
        }
        self.accept_standby(conn);
    }

    /// Makes this connection the link to the standby, and queues the whole state for it.
    fn accept_standby(&mut self, conn: ConnId) {
        self.close_link("there is a newer connection");
        if self.phase == Phase::Starting {
            self.start_as_primary();
        }
        let answer =
            Introduction { start_count: self.state.role.start_count, claim: Claim::Primary };
        self.outputs.push(Output::Send { conn, packet: answer.to_connack() });
        let mut link = Link::new(conn, true);
        let mut records = records_of(&self.state).into_iter().peekable();
        while records.peek().is_some() {
            link.push(LinkMessage::Part(records.by_ref().take(PART_RECORDS).collect()));
        }
        link.state_number =
            link.push(LinkMessage::State(StoredRole { is_standby: true, ..self.state.role }));
        self.link = Some(link);
        self.silent_checks = 0;
        self.has_sent_state = true;
        self.say("sends its state to the other machine");
    }

    /// Of two standbys, the one with the newer copy takes over.
    fn other_connects_to_standby(&mut self, conn: ConnId, other: Introduction) {
        if other.claim != Claim::Standby {
            self.close(conn, "a standby connects to its primary");
        } else if other.start_count >= self.state.role.start_count {
            // The other machine takes over, and closes the connection.
            self.outputs.push(Output::Send { conn, packet: self.introduction().to_connack() });
        } else {
            self.close(conn, "this machine takes over");
            self.take_over("the other machine is a standby, too, and has an older state");
        }
    }

    fn link_packet(&mut self, conn: ConnId, packet: Packet) {
        let Some(link) = &mut self.link else { return };
        link.was_heard = true;
        match packet {
            Packet::ConnAck(answer) => self.other_answers(conn, &answer),
            Packet::PingReq => self.outputs.push(Output::Send { conn, packet: Packet::PingResp }),
            Packet::Publish(publish) => match link.receiver.receive(publish.payload) {
                Ok(messages) => {
                    for (at, message) in messages {
                        self.handle_message(at, message);
                    }
                }
                Err(_) => self.close_link("a packet was lost or damaged"),
            },
            // The primary goes on without this standby.
            Packet::Disconnect(_) if matches!(self.phase, Phase::Standby { .. }) => {
                self.mark_copy_incomplete("the primary has given it up");
            }
            _ => {}
        }
    }

    /// Handles the other machine's CONNACK: this machine follows, takes over, or closes the link.
    fn other_answers(&mut self, conn: ConnId, answer: &ConnAck) {
        if answer.reason == Reason::NotAuthorized {
            return self.refused_by_other();
        }
        let Some(other) = Introduction::of(&answer.properties) else {
            let text = format!(
                "cannot work with the broker at {}: that needs the option `standby` or `standby_of`",
                self.options.other
            );
            self.say(&text);
            return self.close_link("it is not the other machine");
        };
        if other.claim == Claim::Standby {
            self.close_link("the other machine has an older state");
            if self.state.role.is_standby {
                self.take_over("the primary has an older state");
            }
            return;
        }
        if self.must_give_way_to(other) {
            self.give_way();
            return self.close_link("this machine connects again as the standby");
        }
        if other.claim == Claim::Alone {
            return self.close_link("the other machine sends no state");
        }
        let own_starts = self.state.role.start_count;
        let is_newer = other.start_count > own_starts
            || other.start_count == own_starts && self.options.is_standby;
        if !matches!(self.phase, Phase::Standby { .. }) {
            if !is_newer {
                return self.close_link("the other machine follows");
            }
            self.step_down();
        }
        self.phase = Phase::Standby { can_take_over: false };
        self.silent_checks = 0;
        if let Some(link) = self.link.as_mut().filter(|link| link.conn == conn) {
            link.is_open = true;
        }
    }

    pub(super) fn close_link(&mut self, reason: &str) {
        if let Some(link) = &self.link {
            self.close(link.conn, reason);
            self.lose_link(reason);
        }
    }

    /// Handles the end of the link. A primary that had a complete standby stops serving, or holds
    /// its acknowledgements back for the rest of `takeover_after`, and then goes on alone.
    pub(super) fn lose_link(&mut self, reason: &str) {
        let Some(link) = self.link.take() else { return };
        match self.phase {
            Phase::Primary { may_be_alone } if link.is_copied => {
                self.say(&format!("has lost its standby: {reason}"));
                if !may_be_alone {
                    self.say("refuses clients until its standby is back");
                    self.stop_serving();
                    return self.stop_awaiting_standby();
                }
                if let Some(outstanding) = &mut self.outstanding {
                    outstanding.awaits = Some(NEVER_CONFIRMED);
                }
                // The time for which the standby was already silent counts towards the wait.
                let silent = Duration::from_secs(self.silent_checks.into());
                let takeover_after = Duration::from_secs(self.options.takeover_after_s.into());
                self.alone_from = Some(self.now + takeover_after.saturating_sub(silent));
            }
            // The connection ended before CONNACK: the other machine refused it, or is not there.
            _ if !link.is_open => self.not_reached(),
            _ if self.alone_from.is_none() => self.stop_awaiting_standby(),
            _ => {}
        }
    }

    /// Checks whether the other machine lives, and dials if there is no connection.
    pub(super) fn check_other(&mut self) {
        if self.now < self.check_at || self.phase == Phase::Stopping {
            return;
        }
        self.check_at = self.now + CHECK_EVERY;
        let was_heard = self.link.as_mut().is_some_and(|link| std::mem::take(&mut link.was_heard));
        self.silent_checks = if was_heard { 0 } else { self.silent_checks.saturating_add(1) };
        if self.is_silent() && (self.link.is_some() || self.is_dialling) {
            if let Some(link) = self.link.as_ref().filter(|link| link.is_copied) {
                // A standby that was only paused must know that it misses something.
                let packet = Packet::Disconnect(Reason::KeepAliveTimeout.into());
                self.outputs.push(Output::Send { conn: link.conn, packet });
            }
            self.close_link("the other machine does not answer");
            self.not_reached();
        }
        let is_standby = matches!(self.phase, Phase::Standby { .. });
        match &self.link {
            Some(link) if is_standby && link.is_open => {
                self.outputs.push(Output::Send { conn: link.conn, packet: Packet::PingReq });
            }
            None if !self.is_dialling && !self.store_fails => {
                self.is_dialling = true;
                let address = self.options.other.clone();
                self.outputs.push(Output::Dial { bridge: LINK, address, level: ProtocolLevel::V5 });
            }
            _ => {}
        }
    }

    /// Whether the other machine was not heard for `takeover_after`. There is one check a second.
    pub(super) fn is_silent(&self) -> bool {
        self.silent_checks >= self.options.takeover_after_s
    }

    /// Sends what waits for the other machine, as far as it reads.
    pub(super) fn send_pieces(&mut self) {
        // The pair goes by the later of its two clocks, so that time never goes back.
        let now = self.now + self.ahead;
        let Some(link) = self.link.as_mut().filter(|link| link.can_send()) else { return };
        for _ in 0..MAX_PACKETS_PER_INPUT {
            while !link.sender.has_piece()
                && let Some(message) = link.queue.pop_front()
            {
                link.sender.push(now, &message);
            }
            if link.sender.is_empty() {
                return;
            }
            let packet = link.sender.next_packet(self.settings.limits.max_packet_size);
            self.outputs.push(Output::Send { conn: link.conn, packet });
        }
    }
}
