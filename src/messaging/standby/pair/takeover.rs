//! Changes a machine's role between primary and [standby](crate::standby).
//!
//! A standby takes over when the primary is silent, but only if its copy is complete. A primary
//! hands over by choice, for example when its disk is full. It steps down, or gives way, when it
//! learns that the other machine is the primary. `connection.rs` makes the checks that are counted
//! here, one each second.

use std::time::Duration;

use super::{GivesWay, MAX_STARTS, Pair, Phase, adopt_copy};
use crate::broker::durable::StoredRole;
use crate::broker::{Broker, Input, Record};
use crate::defect;
use crate::defect::Defect;
use crate::standby::link::LinkMessage;

/// How many checks a machine waits at least for the other one when it starts. The other one dials at each check.
const STARTING_CHECKS: u32 = 3;
/// A standby whose check is late by less than this does not count as paused.
const SHORTEST_PAUSE: Duration = Duration::from_millis(500);

const CANNOT_TAKE_OVER: &str = "does not take over: the other machine may have newer messages. \
    To start this one alone, remove `standby` and `standby_of` from its conf file";

impl Pair {
    /// Detects that this standby's process was frozen, by how overdue its check is. After about
    /// `takeover_after`, the primary may have gone on alone, so the copy is no longer complete.
    pub(super) fn note_pause(&mut self) {
        // `check_at` is already one second after the last check.
        let tolerated_delay =
            Duration::from_secs(u64::from(self.options.takeover_after_s.saturating_sub(1)));
        let is_late = self.now.saturating_sub(self.check_at) > tolerated_delay.max(SHORTEST_PAUSE);
        if is_late && self.phase == (Phase::Standby { can_take_over: true }) {
            self.mark_copy_incomplete("it was paused");
        }
    }

    /// From now on, the standby needs the state of the primary before it can take over.
    pub(super) fn mark_copy_incomplete(&mut self, reason: &str) {
        self.phase = Phase::Standby { can_take_over: false };
        self.say(&format!("may have missed messages: {reason}"));
        self.close_link(reason);
    }

    /// Hands over if this disk is full and that of the standby is not.
    pub(super) fn hand_over_full_disk(&mut self) {
        let can_serve = self.link.as_ref().is_some_and(|link| link.is_copied && link.has_room);
        if self.disk_full.is_some() && self.broker.is_some() && can_serve {
            self.say("has a full disk, and its standby has room");
            self.hand_over();
        }
    }

    /// The other machine accepts no connection, or does not answer.
    pub(super) fn not_reached(&mut self) {
        let skips_state_check = defect::is_planted(Defect::TakesOverWithoutState);
        match self.phase {
            Phase::Starting if self.is_silent() && self.silent_checks >= STARTING_CHECKS => {
                self.start_as_primary();
            }
            Phase::Standby { can_take_over }
                if (can_take_over || skips_state_check) && self.is_silent() =>
            {
                self.take_over("the primary does not answer");
            }
            Phase::Primary { .. } if self.link.is_none() && self.is_silent() => {
                let text = format!("has no standby: {} does not connect", self.options.other);
                self.say(&text);
            }
            Phase::Standby { .. } if self.is_silent() => self.say(CANNOT_TAKE_OVER),
            Phase::Starting | Phase::Primary { .. } | Phase::Standby { .. } | Phase::Stopping => {}
        }
    }

    /// Lets the standby take over, which has everything. Until it has done so, this machine stays the primary in its
    /// store: if the standby dies now, this one serves clients again.
    pub(super) fn hand_over(&mut self) {
        self.say("hands over to the other machine");
        self.handed_over = self.broker.as_ref().map(Broker::inventory);
        self.stop_serving();
        self.phase = Phase::Starting;
        if let Some(link) = &mut self.link {
            link.push(LinkMessage::HandOver);
        }
    }

    /// Becomes the primary. With `without_standby refuse`, it serves no clients yet.
    pub(super) fn start_as_primary(&mut self) {
        let may_be_alone = !self.options.refuse_alone;
        self.phase = Phase::Primary { may_be_alone };
        if may_be_alone {
            self.serve();
        } else {
            self.say("refuses clients until its standby has its state");
        }
    }

    /// Makes this standby the primary, which serves clients from its copy.
    pub(super) fn take_over(&mut self, reason: &str) {
        self.records.push(adopt_copy(&mut self.state, self.newest));
        self.phase = Phase::Primary { may_be_alone: true };
        self.has_served = false;
        self.has_started_alone = false;
        self.gives_way = None;
        self.say(&format!("takes over: {reason}"));
        self.serve();
    }

    /// Starts a broker from the state.
    pub(super) fn serve(&mut self) {
        if std::mem::replace(&mut self.has_served, true) {
            // The numbers of its messages must be new.
            self.state.role.start_count = (self.state.role.start_count + 1).min(MAX_STARTS);
            self.records.push(Record::Role(StoredRole { is_standby: false, ..self.state.role }));
        }
        for conn in std::mem::take(&mut self.waiting) {
            self.close(conn, "it came too early");
        }
        let now = self.now + self.ahead;
        let seed = self.seed ^ u64::from(self.state.role.start_count);
        let settings = self.settings.clone();
        self.broker = Some(Broker::new(now, settings, &self.state, seed));
        let reason = self.disk_full.clone();
        self.forward(Input::StoreFull { reason });
    }

    /// Ends the broker and its connections. What was not committed was not acknowledged either.
    pub(super) fn stop_serving(&mut self) {
        self.forward(Input::Shutdown);
        self.broker = None;
        if let Some(outstanding) = &mut self.outstanding {
            outstanding.of_broker = None;
        }
        if self.alone_from.is_some() {
            self.stop_awaiting_standby();
        }
        for conn in std::mem::take(&mut self.waiting) {
            self.close(conn, "it serves no clients");
        }
    }

    /// The other machine has started alone while this one was away, and stays the primary. The store keeps its role until
    /// it gets the other machine's state: if this machine ends before, they decide again.
    pub(super) fn give_way(&mut self) {
        self.say("follows the other machine, which has started alone and serves clients");
        self.stop_serving();
        self.phase = Phase::Standby { can_take_over: false };
        self.gives_way = Some(GivesWay::Returned);
        self.hands_back_until = None;
    }

    /// Becomes the standby, because the other machine is the primary now.
    pub(super) fn step_down(&mut self) {
        self.say("follows the other machine, which has taken over");
        self.stop_serving();
        self.phase = Phase::Standby { can_take_over: false };
        // After a restart, too, this machine must not serve clients with its old state.
        self.records.push(Record::Role(StoredRole { is_standby: true, ..self.state.role }));
    }
}
