//! Copies the state of a primary to its [standby](crate::standby). This file has both sides.
//!
//! The primary sends its whole state, and then each commit. The standby confirms what it has
//! stored. Once it has caught up, the broker learns that a commit is durable only when both
//! machines have it, so that a takeover loses nothing that was acknowledged.
//!
//! One commit at a time is `outstanding`. At the primary it `awaits` the standby's confirmation of
//! a message on the link, and at the standby it `confirms` one. Three things are numbered
//! separately: the messages on the link, the commits of this machine's store, and those of its
//! broker.
//!
//! After a takeover, the failed primary comes back as the standby, and its state is replaced. It
//! may have MQTT messages that never reached the other machine; then it keeps a copy of its store.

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
            // At the standby: the state comes in parts, and `State` completes it.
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
            // At the primary: the standby has stored everything up to this message on the link.
            LinkMessage::Stored { number: link_number, has_room } => {
                link.stored = link_number;
                link.has_room = has_room;
                if !link.is_copied && link_number >= link.state_number {
                    self.standby_caught_up();
                }
                self.finish_commit();
                self.hand_over_full_disk();
            }
        }
    }

    /// At the standby: replaces this machine's state by that of the primary.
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

    /// At the standby: applies records of the primary, and keeps them for the next commit.
    fn apply_records(&mut self, records: Vec<Record>) {
        for record in &records {
            self.state.apply(record);
            if let Record::Message { id, .. } = record {
                self.newest = self.newest.max(*id);
            }
        }
        self.records.extend(records);
    }

    /// At the standby: the topics of the MQTT messages that it has, and the primary never had.
    ///
    /// A message id begins with the store's `start_count`. So ids only rise, and these are the
    /// messages after the last one that both machines shared. A machine that takes over stores that
    /// id as `taken_over_after`. `gives_way` is set if this machine gives up its state for another
    /// reason than an ordinary takeover.
    fn topics_only_here(&self, primary: &StoredRole) -> Vec<Topic> {
        if self.gives_way == Some(GivesWay::OldStore) {
            // This machine has started from an empty or older store, such as a backup. What that
            // has of earlier starts was on the other machine, too.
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
            // This machine was not a standby before, so the two have shared nothing.
            None if !self.state.role.is_standby => MessageId(0),
            // This machine has only a copy of what the primary had.
            _ => return Vec::new(),
        };
        let newer = self.state.messages.iter().filter(|(id, _)| **id > newest_shared);
        newer.map(|(_, message)| message.topic.clone()).collect()
    }

    /// At the primary: the standby has stored the whole state. Each later commit waits for it.
    fn standby_caught_up(&mut self) {
        if let Some(link) = &mut self.link {
            link.is_copied = true;
            link.push(LinkMessage::MayTakeOver);
        }
        self.phase = Phase::Primary { may_be_alone: !self.options.refuse_alone };
        self.has_started_alone = false;
        self.say("has a standby that can take over");
        if self.alone_from.is_some() {
            // A commit may still wait for a confirmation over the previous link. It needs none any
            // more, because it is part of the state that the standby has just stored.
            self.stop_awaiting_standby();
        }
        if self.hands_back_until.take_if(|until| self.now < *until).is_some() {
            // Both machines have just started, and the config files make the other one the primary.
            return self.hand_over();
        }
        if self.broker.is_none() {
            self.serve();
        }
    }

    /// At the primary: ends the wait for a lost standby, and lets the outstanding commit finish
    /// without confirmation. Later commits wait only for a standby that has caught up.
    pub(super) fn stop_awaiting_standby(&mut self) {
        self.alone_from = None;
        if let Some(outstanding) = &mut self.outstanding {
            outstanding.awaits = None;
        }
        self.finish_commit();
    }

    /// In both roles: the next commit for this machine's store. A primary also sends its broker's
    /// commit to the standby. `None` if nothing has changed, or the last commit is not finished.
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
                let link_number = link.push(LinkMessage::Commit(commit.records.clone()));
                if link.is_copied {
                    outstanding.awaits = Some(link_number);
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

    /// In both roles: this machine's store has finished a commit. A standby confirms it.
    pub(super) fn commit_stored(&mut self, store_commit: u64) {
        self.store_fails = false;
        if let Some(outstanding) = self.outstanding.as_mut()
            && outstanding.number == store_commit
        {
            outstanding.is_stored = true;
            if let (Some((conn, link_number)), Some(link)) = (outstanding.confirms, &mut self.link)
                && link.conn == conn
            {
                link.push(LinkMessage::Stored {
                    number: link_number,
                    has_room: self.disk_full.is_none(),
                });
            }
        }
        self.finish_commit();
    }

    /// In both roles: ends the outstanding commit if it is stored here, and awaits no confirmation.
    /// A primary then tells its broker that the commit is durable.
    fn finish_commit(&mut self) {
        let stored = self.link.as_ref().map_or(0, |link| link.stored);
        let is_finished = |outstanding: &mut Outstanding| {
            let is_confirmed = outstanding.awaits.is_none_or(|link_number| stored >= link_number)
                || defect::is_planted(Defect::AcksBeforeStandby);
            outstanding.is_stored && is_confirmed
        };
        if let Some(outstanding) = self.outstanding.take_if(is_finished)
            && let Some(broker_commit) = outstanding.of_broker
        {
            self.forward(Input::Committed { number: broker_commit });
        }
    }
}
