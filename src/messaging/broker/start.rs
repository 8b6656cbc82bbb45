//! Starts a broker from what its store has kept: restores the retained messages and the sessions,
//! restarts their timers, and makes the bridges that the settings name.
//!
//! The store has each message once, and sessions refer to it by its number. The commit buffer counts
//! these references, so each is counted again here.

use std::sync::Arc;
use std::time::Duration;

use super::Broker;
use super::bridges::bridge::{Bridge, Link};
use super::bridges::cluster::{Presubscriptions, with_known_nodes};
use super::event::Event;
use super::ids::{BridgeNumber, SessionKey};
use super::io::Output;
use super::monitoring::sys_values::Sys;
use super::monitoring::topics::{FromDisk, TopicMessage};
use super::routing::retained::RetainedMessage;
use super::sessions::queue::Outgoing;
use super::sessions::session::{Session, WILL_WAIT, Will};
use super::settings::differences::Difference;
use super::settings::{Autosave, Settings, StartType};
use super::storage::commit_buffer::CommitBuffer;
use super::storage::durable::{MessageId, Record, SessionKind, Stage, StoredDelivery, StoredState};
use super::storage::numbered::NumberedMessage;
use super::timers::Timer;
use crate::broker::reasons::Ending;
use crate::defect;
use crate::defect::Defect;
use crate::mqtt::ClientId;
use crate::random::Random;

/// How long the clients that were connected before a restart are expected back.
const CLIENTS_RETURN_WITHIN: Duration = Duration::from_mins(1);

fn stored_message(stored: &StoredState, id: MessageId) -> NumberedMessage {
    NumberedMessage { id, message: Arc::clone(&stored.messages[&id]) }
}

impl Broker {
    /// A broker that continues from `stored`, which is empty without persistence. `seed` is for the
    /// jitter of bridges and for assigned client ids. Its bridges connect at the first input, for
    /// which [`Broker::deadline`] asks at once.
    pub fn new(now: Duration, settings: Settings, stored: &StoredState, seed: u64) -> Self {
        let settings = Arc::new(with_known_nodes(settings, stored));
        let mut broker = Self {
            now,
            commits: CommitBuffer::new(
                settings.persistence,
                settings.limits.has(Difference::RareSaves),
            ),
            next_message: MessageId::first(stored.role.start_count).0,
            sys: Sys::new(now),
            clients_return_until: now + CLIENTS_RETURN_WITHIN,
            has_peers: settings.cluster.is_some()
                || settings.bridges.iter().any(|bridge| bridge.peer),
            presubscriptions: Presubscriptions::new(stored),
            random: Random(seed),
            settings,
            ..Self::default()
        };
        broker.restore(stored);
        broker.make_bridges();
        broker.begin_joining();
        broker.plan_autosave();
        if !broker.settings.sys_interval.is_zero() {
            broker.timers.set(now, Timer::Statistics);
        }
        broker
    }

    /// Sets the timer for the next save of a broker like mosquitto.
    pub(super) fn plan_autosave(&mut self) {
        let Autosave { interval, on_changes } = self.settings.autosave;
        if self.settings.limits.has(Difference::RareSaves) && !on_changes && interval > 0 {
            self.timers.set(self.now + Duration::from_secs(interval.into()), Timer::Autosave);
        }
    }

    fn restore(&mut self, stored: &StoredState) {
        self.restore_retained(stored);
        self.restore_sessions(stored);
        self.restore_backlog(stored);
        self.plan_forgetting_deletions();
        self.set_retained_timer();
        if self.settings.trace {
            self.retained.table.from_disk = self.count_restored(stored);
        }
    }

    fn restore_retained(&mut self, stored: &StoredState) {
        for retained in stored.retained.values() {
            let numbered = stored_message(stored, retained.id);
            let origin = retained.origin.clone();
            self.commits.restore_ref(&numbered);
            self.note_version(&numbered.message.properties);
            if self.settings.trace {
                let message = TopicMessage::new(&numbered.message, None, origin.clone());
                self.retained.table.publish(&numbered.message.topic, message);
            }
            self.retained.restore(RetainedMessage { numbered, origin });
        }
    }

    fn restore_sessions(&mut self, stored: &StoredState) {
        let numbered = |id: MessageId| stored_message(stored, id);
        // These are QoS 2 messages that a broker like mosquitto passes on only at their PUBREL.
        let mut held = super::sessions::late_qos2::by_digest(stored);
        for (client, session) in stored.real_sessions() {
            let bridge = self.bridge_of(client);
            for delivery in session.deliveries.values() {
                self.commits.restore_ref(&numbered(delivery.id));
            }
            let message_of = |delivery: &StoredDelivery| numbered(delivery.id);
            let outgoing = Outgoing::restore(session, message_of);
            let will = session.will.map(|stored| Will { numbered: numbered(stored.id), stored });
            if let Some(will) = &will {
                self.commits.restore_ref(&will.numbered);
            }
            let mut restored = Session::restore(client.clone(), bridge, session, outgoing, will);
            for (id, digest) in &session.received {
                if let Some(numbered) = held.get_mut(digest).and_then(Vec::pop) {
                    self.commits.restore_ref(&numbered);
                    restored.held.insert(*id, numbered);
                }
            }
            let key = self.sessions.add(restored);
            self.has_peers |= session.kind == SessionKind::Peer;
            if (session.kind == SessionKind::Bridge) != bridge.is_some() {
                // The settings have changed: the bridge was removed, or a new bridge has this
                // client's id.
                let queued = session.deliveries.values().filter(|delivery| {
                    !matches!(delivery.stage, Stage::Released(_))
                        && !stored.messages[&delivery.id].topic.is_dollar()
                });
                self.discarded_at_start.push((client.clone(), queued.count()));
                self.end_session(key);
            } else if bridge.is_none() {
                for (filter, options) in &session.subscriptions {
                    if defect::is_planted(Defect::ForgetsSubscriptions) {
                        break;
                    }
                    self.add_subscriber(filter, key, 0, *options);
                }
                self.resume_session(key);
            }
        }
    }

    /// Counts what has come from disk, for display.
    fn count_restored(&self, stored: &StoredState) -> FromDisk {
        let is_shown =
            |delivery: &&StoredDelivery| !stored.messages[&delivery.id].topic.is_dollar();
        let waiting = stored.real_sessions().map(|(client, session)| {
            (client.clone(), session.deliveries.values().filter(is_shown).count())
        });
        FromDisk {
            retained: self.retained.count(),
            sessions: self.sessions.iter().count(),
            waiting: waiting.filter(|(_, count)| *count > 0).collect(),
        }
    }

    /// Continues a client's session after a restart. If it had a connection when the broker ended,
    /// its expiry and its will's delay begin now. Due timers wait for the first input, when all
    /// sessions are restored.
    fn resume_session(&mut self, key: SessionKey) {
        let now = self.now;
        let session = &mut self.sessions[key];
        if self.settings.limits.has(Difference::RareSaves) {
            // Mosquitto does not save wills.
            session.set_will(None, &mut self.commits);
        }
        // Other brokers may now send all that they have kept, so the queue gets more room. After a
        // proper stop, a session that has an end may also be that of a client which was connected.
        session.outgoing.awaits_backlog =
            self.has_peers || self.settings.standby.is_some() && session.ends_at.is_none();
        if session.ends_at.is_none() {
            let expiry = session.expiry;
            // The end of the session would publish the will, so the client gets time to return
            // first.
            let least = if session.will.is_some() { now + WILL_WAIT } else { now };
            let ends_at = expiry.end_from(now).map(|at| at.max(least));
            session.set_expiry(expiry, ends_at, &mut self.commits);
        }
        if let Some(will) = session.will.clone().filter(|will| will.stored.due.is_none()) {
            session.set_will(Some(will.due_from(now, WILL_WAIT)), &mut self.commits);
            session.will_awaits_client = true;
        }
        self.set_session_timer(key);
    }

    /// The bridge with this local client id, by the current settings.
    fn bridge_of(&self, client: &ClientId) -> Option<BridgeNumber> {
        let mut bridges = self.settings.bridges.iter();
        let index = bridges
            .position(|bridge| bridge.local_clientid == *client && !bridge.local_cleansession);
        index.map(BridgeNumber)
    }

    fn make_bridges(&mut self) {
        for index in 0..self.settings.bridges.len() {
            let number = BridgeNumber(index);
            self.make_bridge(number);
            if self.is_bridge_to_node(self.bridges[index].session) {
                // It connects when the node is found.
                self.bridges[index].link = Link::Stopped;
            } else if self.bridge_settings(number).start == StartType::Once
                && self.settings.limits.has(Difference::NeverOnce)
            {
                self.bridges[index].link = Link::Stopped;
                let reason = Ending::StartTypeOnce.to_string();
                self.emit_event(Event::BridgeDown {
                    bridge: self.bridge_settings(number).name.clone(),
                    reason,
                });
            } else {
                self.set_link_timer(number, Some(self.now));
            }
        }
        // There are no connections yet. Only events remain, and are reported with the first input.
        self.outputs.retain(|output| matches!(output, Output::Event(_)));
    }

    /// Makes the bridge with the settings of that number, which is the next one.
    pub(super) fn make_bridge(&mut self, number: BridgeNumber) {
        let bridge = self.bridge_settings(number);
        let client = bridge.local_clientid.clone();
        let persistent = !bridge.local_cleansession;
        let session = self.sessions.find(&client).unwrap_or_else(|| {
            if persistent {
                let client = client.clone();
                self.commits.record(Record::OpenSession { client, kind: SessionKind::Bridge });
            }
            self.sessions.add(Session::new(client, persistent, Some(number)))
        });
        self.bridges.push(Bridge::new(session));
        self.subscribe_out_rules(number);
        self.note_changed_rules(number);
        // In a broker like mosquitto, `dial` notifies, after the retained messages.
        if !self.settings.limits.has(Difference::RetainedAgain) {
            self.notify_locally(number, false);
        }
    }
}
