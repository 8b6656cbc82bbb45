//! Copies the state of a primary broker to its standby, the machine that takes over if it fails.
//!
//! Over their connection, the link, the primary sends its whole state, and then each commit (a
//! batch of records, each one change). The standby confirms what it has stored. Once it has caught
//! up, the broker learns that a commit is durable only when both machines have it, so that a
//! takeover loses nothing that was acknowledged. This file has both sides.
//!
//! One commit at a time is `outstanding`. At the primary it `awaits` the standby's confirmation of
//! a numbered message on the link, and at the standby it `confirms` one. `alone_from` is when a
//! primary stops waiting for a standby that it has lost.

use std::time::Duration;

use super::{GivesWay, NEVER_CONFIRMED, Outstanding, Pair, Phase, STARTS_PER_TAKEOVER};
use crate::broker::durable::StoredRole;
use crate::broker::{Commit, Input, MessageId, Record, StoredState};
use crate::defect;
use crate::defect::Defect;
use crate::mqtt::Topic;
use crate::standby::link::LinkMessage;
use crate::text::listed;

/// How many of the messages that only this machine had are named in an event.
const MAX_NAMED: usize = 10;

impl Pair {
    /// Handles a message that the other machine has sent at `at`, by its own clock.
    pub(super) fn handle_message(&mut self, at: Duration, message: LinkMessage) {
        let Some(link) = &mut self.link else { return };
        link.received += 1;
        // Times must not go back when this machine takes over.
        self.ahead = self.ahead.max(at.saturating_sub(self.now));
        match message {
            LinkMessage::Part(records) => link.parts.extend(records),
            LinkMessage::State(role) => {
                let parts = std::mem::take(&mut link.parts);
                self.replace_state(role, parts);
            }
            LinkMessage::Commit(records) => self.apply_records(records),
            LinkMessage::MayTakeOver => {
                self.phase = Phase::Standby { can_take_over: true };
                self.say("has the whole state of the primary, and can take over");
            }
            LinkMessage::HandOver => {
                self.close_link("this machine takes over");
                self.take_over("the primary hands over");
            }
            LinkMessage::Stored { number, has_room } => {
                link.stored = number;
                link.has_room = has_room;
                if !link.is_copied && number >= link.state_number {
                    self.standby_has_state();
                }
                self.finish_commit();
                self.hand_over_full_disk();
            }
        }
    }

    /// Replaces this machine's state by that of the primary.
    fn replace_state(&mut self, role: StoredRole, parts: Vec<Record>) {
        let topics_only_here = self.topics_only_here(&role);
        let is_old =
            self.gives_way.take() == Some(GivesWay::OldStore) && !self.state.messages.is_empty();
        if is_old && topics_only_here.is_empty() {
            self.say("had an older state than the primary, and keeps a copy of its store");
        }
        if !topics_only_here.is_empty() {
            let text = format!(
                "sets aside {} messages that only it had, in a copy of its store: {}",
                topics_only_here.len(),
                listed(&topics_only_here, MAX_NAMED)
            );
            self.say(&text);
        }
        self.records.push(Record::Clear { keep_copy: is_old || !topics_only_here.is_empty() });
        self.records.push(Record::Role(role));
        self.state = StoredState::default();
        self.state.apply(&Record::Role(role));
        self.newest = MessageId(0);
        self.apply_records(parts);
    }

    /// Applies records of the primary to the copy, and keeps them for this machine's next commit.
    fn apply_records(&mut self, records: Vec<Record>) {
        for record in &records {
            self.state.apply(record);
            if let Record::Message { id, .. } = record {
                self.newest = self.newest.max(*id);
            }
        }
        self.records.extend(records);
    }

    /// The topics of the messages that this machine has, and the new primary never had. Message
    /// numbers only rise, so these are the messages after the last one that both machines shared.
    fn topics_only_here(&self, primary: &StoredRole) -> Vec<Topic> {
        if self.gives_way == Some(GivesWay::OldStore) {
            // What an old disk has of earlier starts was on the other machine, too.
            let of_this_start =
                self.state.messages.range(MessageId::first(self.state.role.start_count)..);
            return of_this_start.map(|(_, message)| message.topic.clone()).collect();
        }
        // A takeover rounds the start count up to a multiple of `STARTS_PER_TAKEOVER`.
        let takeover = primary.start_count - primary.start_count % STARTS_PER_TAKEOVER;
        let newest_shared = match primary.taken_over_after {
            // This machine had taken over, and the other one has since started without it.
            _ if self.gives_way == Some(GivesWay::Returned) => {
                self.state.role.taken_over_after.unwrap_or(MessageId(0))
            }
            // The other machine has taken over from this one.
            Some(newest_shared) if self.state.role.start_count < takeover => newest_shared,
            // This machine was no standby before.
            None if !self.state.role.is_standby => MessageId(0),
            _ => return Vec::new(),
        };
        let newer = self.state.messages.iter().filter(|(id, _)| **id > newest_shared);
        newer.map(|(_, message)| message.topic.clone()).collect()
    }

    /// The standby has stored the state. From now on each commit waits for it.
    fn standby_has_state(&mut self) {
        if let Some(link) = &mut self.link {
            link.is_copied = true;
            link.push(LinkMessage::MayTakeOver);
        }
        self.phase = Phase::Primary { may_be_alone: !self.options.refuse_alone };
        self.has_started_alone = false;
        self.say("has a standby that can take over");
        if self.alone_from.is_some() {
            // The commit that waited for the lost standby is part of the state that the new one has stored.
            self.go_on_alone();
        }
        if self.hands_back_until.take_if(|until| self.now < *until).is_some() {
            // Both machines have just started, and the config files make the other one the primary.
            return self.hand_over();
        }
        if self.broker.is_none() {
            self.serve();
        }
    }

    /// From now on, acknowledgements do not wait for the other machine.
    pub(super) fn go_on_alone(&mut self) {
        self.alone_from = None;
        if let Some(outstanding) = &mut self.outstanding {
            outstanding.awaits = None;
        }
        self.finish_commit();
    }

    /// The next commit for this machine's store. A primary also sends its broker's commit to the
    /// standby. `None` if nothing has changed, or the last commit is not finished.
    pub(in crate::standby) fn take_commit(&mut self) -> Option<Commit> {
        if self.outstanding.is_some() {
            return None;
        }
        let mut outstanding = Outstanding {
            number: self.commits + 1,
            is_stored: false,
            of_broker: None,
            awaits: None,
            confirms: None,
        };
        let mut records = std::mem::take(&mut self.records);
        if matches!(self.phase, Phase::Standby { .. }) {
            outstanding.confirms = self.link.as_ref().map(|link| (link.conn, link.received));
        } else if records.is_empty() {
            let commit = self.broker.as_mut()?.take_commit()?;
            for record in &commit.records {
                self.state.apply(record);
                self.has_stored_message |= matches!(record, Record::Message { .. });
            }
            outstanding.of_broker = Some(commit.number);
            if let Some(link) = self.link.as_mut().filter(|link| link.is_open) {
                let number = link.push(LinkMessage::Commit(commit.records.clone()));
                if link.is_copied {
                    outstanding.awaits = Some(number);
                }
            }
            if self.alone_from.is_some() {
                outstanding.awaits = Some(NEVER_CONFIRMED);
            }
            records = commit.records;
        }
        if records.is_empty() {
            return None;
        }
        self.commits += 1;
        self.outstanding = Some(outstanding);
        Some(Commit { number: self.commits, records })
    }

    /// This machine's store has finished a commit.
    pub(super) fn commit_stored(&mut self, number: u64) {
        self.store_fails = false;
        if let Some(outstanding) = self.outstanding.as_mut()
            && outstanding.number == number
        {
            outstanding.is_stored = true;
            if let (Some((conn, number)), Some(link)) = (outstanding.confirms, &mut self.link)
                && link.conn == conn
            {
                link.push(LinkMessage::Stored { number, has_room: self.disk_full.is_none() });
            }
        }
        self.finish_commit();
    }

    /// Tells the core that a commit is durable, if both machines have it.
    fn finish_commit(&mut self) {
        let stored = self.link.as_ref().map_or(0, |link| link.stored);
        let is_finished = |outstanding: &mut Outstanding| {
            let is_confirmed = outstanding.awaits.is_none_or(|number| stored >= number)
                || defect::is_planted(Defect::AcksBeforeStandby);
            outstanding.is_stored && is_confirmed
        };
        if let Some(outstanding) = self.outstanding.take_if(is_finished)
            && let Some(number) = outstanding.of_broker
        {
            self.forward(Input::Committed { number });
        }
    }
}
