//! Collects from the trace what the client under test has done: its connections, messages and
//! processes, and what the broker retains for it.
//!
//! The log judges nothing; `profile.rs` and `judge.rs` read it. A *link* is an open connection of
//! the client. The state and the subscriptions of each link come from the verdict's [`Tracker`].

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use twinboard_configuration::system::Action;
use twinboard_messaging::broker::inventory::PayloadDigest;
use twinboard_messaging::broker::{self, StateChange};
use twinboard_messaging::cable::Direction;
use twinboard_messaging::mqtt::packet::{Connect, Publish, Will};
use twinboard_messaging::mqtt::{ClientId, Filter, Packet, PacketId, Reason, Topic};

use super::Subject;
use super::series::{BEAT, CHANGING_TOPICS, Series, differing_ids};
use crate::trace::fact::Fact;
use crate::trace::{Entry, Event, PacketEvent};
use crate::verdict::{Subscriptions, TrackedConnection, Tracker, Transition};
use crate::world::reading::conduct::OtherProtocol;

/// Topics beyond this number are ignored.
pub(super) const MAX_TOPICS: usize = 5_000;

/// What is known of the client under test, which the comments call "it".
#[derive(Debug, Default)]
pub(super) struct Log {
    tracker: Tracker,
    /// The numbers of its open connections, each with the ids of the messages that it has not
    /// acknowledged there.
    links: BTreeMap<u64, BTreeSet<PacketId>>,
    /// When each connection began that the broker has accepted, in ascending order.
    accepted: Vec<Duration>,
    /// The CONNECT of the last accepted connection.
    pub last_connect: Option<Connect>,
    /// The persistent sessions that the broker has for it.
    pub sessions: BTreeSet<ClientId>,
    /// The client ids with which it has asked for a clean start. paho does that only in its first
    /// CONNECT.
    clean_ids: BTreeSet<ClientId>,
    /// The number of filters in all its SUBSCRIBE packets, and when it has last asked for a new
    /// one.
    pub subscribes: u32,
    pub last_new_filter: Duration,
    /// The filters that it has given up by itself.
    pub unsubscribed: BTreeSet<Filter>,
    /// When it has published, topic by topic. Others refer to a series by its index, which never
    /// changes.
    pub series: Vec<Series>,
    /// The index in `series` of each topic.
    indexes: BTreeMap<Topic, usize>,
    /// The last message of this process with each packet id, to recognize a retransmission.
    sent: BTreeMap<PacketId, (Topic, PayloadDigest)>,
    /// What the broker retains on its topics and those of its wills.
    pub retained: BTreeMap<Topic, Bytes>,
    /// The last payload that was sent with the retain flag on each of those topics. It is copied to
    /// `retained` when the broker reports the message, because that report has no payload.
    offered: BTreeMap<Topic, Bytes>,
    /// The payloads of its wills, which are kept for the same purpose.
    wills: BTreeMap<Topic, Bytes>,
    /// The number of messages that the broker has delivered to it.
    pub received: usize,
    /// The last QoS 2 handshake whose PUBREL a fault has kept from it.
    pub cut_handshake: Option<CutHandshake>,
    /// Its attempts to connect during failures.
    pub attempts: u64,
    /// How often a CONNACK has refused it.
    pub refusals: u64,
    /// The reason code of the last one.
    pub last_refusal: Option<Reason>,
    /// When it has last tried to connect during a failure.
    pub last_attempt: Option<Duration>,
    /// When it has last sent PINGREQ.
    pub last_ping: Option<Duration>,
    /// How often it has connected with the id of one of its open connections.
    pub takeovers: usize,
    /// When it has last closed a connection.
    closed_at: Duration,
    /// When it has last sent DISCONNECT.
    pub left_at: Duration,
    /// Its last message on a new topic.
    newest_topic: Option<(Topic, Duration)>,
    pub processes: Vec<Process>,
    /// How often its program has ended by itself.
    pub exits: usize,
    /// The time of the last failure or start. After that, a random id in its topics may change.
    last_break: Duration,
    /// What it speaks, if that is not plain MQTT.
    pub other_protocol: Option<OtherProtocol>,
    /// Whether it has used a connection whose CONNECT is not in the entries.
    pub has_unknown_link: bool,
    /// How often entries were missing in the trace.
    pub gaps: usize,
    last_entry: Option<u64>,
}

/// A QoS 2 message to the client, whose connection was cut before the PUBREL.
#[derive(Debug)]
pub(super) struct CutHandshake {
    pub at: Duration,
    client: Option<ClientId>,
    id: PacketId,
    /// The connections on which the broker has repeated the PUBREL.
    pub repeated_on: BTreeSet<u64>,
    /// Whether the client has answered with PUBCOMP.
    pub is_complete: bool,
}

/// One run of the client's program.
#[derive(Debug, Clone, Copy)]
pub(super) struct Process {
    pub started: Duration,
    pub ended: Option<Duration>,
    /// Whether its exit status was 0. None while it runs, and once the test has killed or stopped
    /// it.
    pub is_success: Option<bool>,
}

impl Log {
    /// Takes in the next entry of the trace. `subject` names the client and its broker (`board`).
    pub(super) fn record(&mut self, subject: &Subject, entry: &Arc<Entry>) {
        let transition = self.tracker.record(entry);
        let follows_last_entry =
            self.last_entry.replace(entry.number).is_none_or(|last| last + 1 == entry.number);
        if !follows_last_entry || matches!(entry.event, Event::Missed { .. }) {
            self.gaps += 1;
        }
        if entry.event.is_command() {
            self.last_break = entry.at;
        }
        match &entry.event {
            Event::Packet(event)
                if event.outcome.arrived()
                    && event.connection.target.as_board() == Some(&subject.board) =>
            {
                self.record_packet(subject, entry.at, event, transition.as_ref());
            }
            // The client cannot use a connection whose CONNACK it has not got.
            Event::Packet(event) if matches!(transition, Some(Transition::ConnAck)) => {
                self.links.remove(&event.connection.number);
            }
            Event::Packet(event) if subject.has(&event.connection) => {
                if let (Direction::In, Some(Packet::PubRel(ack))) =
                    (event.direction, event.packet())
                {
                    self.cut_handshake = Some(CutHandshake {
                        at: entry.at,
                        client: event.connection.client.clone(),
                        id: ack.id,
                        repeated_on: BTreeSet::new(),
                        is_complete: false,
                    });
                }
            }
            Event::ConnectionEnded { connection, .. } => {
                self.links.remove(&connection.number);
            }
            Event::Broker {
                board,
                event: broker::Event::Published { packet, topic, retain: true, .. },
            } if *board == subject.board => {
                let is_will = packet.is_none();
                let payloads = if is_will { &self.wills } else { &self.offered };
                match payloads.get(topic) {
                    Some(payload) if !payload.is_empty() => {
                        self.retained.insert(topic.clone(), payload.clone())
                    }
                    _ => self.retained.remove(topic),
                };
            }
            Event::Node { node, action: Action::Kill | Action::Stop | Action::Restart }
                if subject.program() == Some(node) =>
            {
                self.end_process(entry.at, None);
            }
            event => {
                if let Some(fact) = event.fact() {
                    self.record_fact(subject, entry.at, fact.clone());
                }
            }
        }
    }

    fn record_fact(&mut self, subject: &Subject, at: Duration, fact: Fact) {
        match fact {
            Fact::Attempts { cable, attempts } if cable == subject.cable() => {
                self.attempts = attempts.count;
                self.last_attempt = Some(at);
            }
            Fact::ClosedByClient { connection } if self.links.contains_key(&connection) => {
                self.closed_at = at;
            }
            Fact::ProgramStarted { program } if subject.program() == Some(&program) => {
                self.processes.push(Process { started: at, ended: None, is_success: None });
                self.sent.clear();
                self.last_break = at;
            }
            Fact::ProgramEnded { program, is_success } if subject.program() == Some(&program) => {
                self.exits += 1;
                self.end_process(at, Some(is_success));
            }
            Fact::Broker { board, change: StateChange::Restored(state) }
                if board == subject.board && state.retained.is_complete() =>
            {
                let kept: BTreeSet<_> =
                    state.retained.items.iter().map(|message| &message.topic).collect();
                self.retained.retain(|topic, _| kept.contains(topic));
                self.sessions.retain(|id| {
                    !state.sessions.is_complete()
                        || state.sessions.items.iter().any(|session| session.client == *id)
                });
            }
            _ => {}
        }
    }

    /// Records a packet between any client and the broker. `transition` is what it has changed in
    /// the tracker.
    fn record_packet(
        &mut self,
        subject: &Subject,
        at: Duration,
        event: &PacketEvent,
        transition: Option<&Transition>,
    ) {
        let number = event.connection.number;
        let is_sent = event.direction == Direction::Out;
        match event.packet() {
            Some(packet) if self.links.contains_key(&number) => {
                self.record_packet_of_link(at, event, packet, transition);
            }
            _ if !subject.has(&event.connection) => {}
            Some(Packet::Connect(connect)) => {
                let id = &connect.client_id;
                if !id.as_str().is_empty() && self.links().any(|link| link.connect.client_id == *id)
                {
                    self.takeovers += 1;
                }
                self.links.insert(number, BTreeSet::new());
            }
            Some(_) => self.has_unknown_link |= self.accepted.is_empty(),
            None => self.other_protocol = self.other_protocol.or(OtherProtocol::of(&event.bytes)),
        }
        // Another client may publish on its topics, too.
        if let Some((publish, topic)) = event.publish().zip(event.topic())
            && is_sent
            && publish.retain
            && (self.indexes.contains_key(topic) || self.wills.contains_key(topic))
        {
            self.offered.insert(topic.clone(), Bytes::copy_from_slice(&publish.payload));
        }
    }

    fn record_packet_of_link(
        &mut self,
        at: Duration,
        event: &PacketEvent,
        packet: &Packet,
        transition: Option<&Transition>,
    ) {
        let number = event.connection.number;
        let is_sent = event.direction == Direction::Out;
        let Some(unacknowledged) = self.links.get_mut(&number) else { return };
        let Some(link) = self.tracker.connection(number) else { return };
        match packet {
            Packet::ConnAck(answer) if !link.is_accepted => {
                self.refusals += 1;
                self.last_refusal = Some(answer.reason);
            }
            Packet::ConnAck(_) if matches!(transition, Some(Transition::ConnAck)) => {
                self.record_accepted(number);
            }
            Packet::Subscribe(request) => {
                for (filter, _) in &request.filters {
                    self.subscribes = self.subscribes.saturating_add(1);
                    self.unsubscribed.remove(filter);
                    if !link.subscriptions.contains_key(filter) {
                        self.last_new_filter = at;
                    }
                }
            }
            Packet::Unsubscribe(request) => {
                self.unsubscribed.extend(request.filters.iter().cloned());
            }
            Packet::Publish(publish) if is_sent => {
                self.add_message(at, event.topic().unwrap_or(&publish.topic), publish);
            }
            Packet::Publish(publish) => {
                self.received += 1;
                unacknowledged.extend(publish.packet_id);
            }
            Packet::PubAck(ack) | Packet::PubRec(ack) if is_sent => {
                unacknowledged.remove(&ack.id);
            }
            Packet::PubRel(ack) | Packet::PubComp(ack) => {
                let Some(cut) = &mut self.cut_handshake else { return };
                if cut.id != ack.id || cut.client != event.connection.client || cut.is_complete {
                    return;
                }
                match (packet, event.direction) {
                    (Packet::PubRel(_), Direction::In) if !link.is_new_session() => {
                        cut.repeated_on.insert(number);
                    }
                    (Packet::PubComp(_), Direction::Out) => {
                        cut.is_complete = cut.repeated_on.contains(&number);
                    }
                    _ => {}
                }
            }
            Packet::PingReq => self.last_ping = Some(at),
            Packet::Disconnect(_) => {
                if is_sent {
                    self.left_at = at;
                }
                self.links.remove(&number);
            }
            _ => {}
        }
    }

    fn record_accepted(&mut self, number: u64) {
        let Some(link) = self.tracker.connection(number) else { return };
        if link.connect.keeps_session() {
            self.sessions.insert(link.session.client.clone());
        } else {
            self.sessions.remove(&link.session.client);
        }
        if link.connect.clean_start {
            self.clean_ids.insert(link.connect.client_id.clone());
        }
        if let Some(Will { message, .. }) = &link.connect.will {
            self.wills.insert(message.topic.clone(), message.payload.clone());
        }
        self.accepted.insert(self.accepted.partition_point(|at| *at <= link.began), link.began);
        self.last_connect = Some(Connect::clone(&link.connect));
    }

    fn end_process(&mut self, at: Duration, is_success: Option<bool>) {
        if let Some(process) = self.processes.last_mut() {
            process.ended.get_or_insert(at);
            process.is_success = is_success;
        }
    }

    /// Adds a message of the client to the series of its topic, unless it is a retransmission.
    fn add_message(&mut self, at: Duration, topic: &Topic, publish: &Publish) {
        let message = (topic.clone(), PayloadDigest::of(&publish.payload));
        let earlier = publish.packet_id.and_then(|id| self.sent.insert(id, message.clone()));
        if publish.dup && earlier == Some(message) {
            return;
        }
        if !self.indexes.contains_key(topic) {
            self.note_new_topic(at, topic);
        }
        if let Some(index) = self.indexes.get(topic).copied().or_else(|| self.add_topic(topic)) {
            self.series[index].add_message(at, publish);
        }
    }

    /// Counts topics with a new id for each message (`event/17`, `event/18`) together as one more
    /// series.
    fn note_new_topic(&mut self, at: Duration, topic: &Topic) {
        let Some((last, since)) = self.newest_topic.replace((topic.clone(), at)) else { return };
        // New topics in a quick burst are not counted.
        if at >= since + BEAT / 4 && differing_ids(last.as_str(), topic.as_str()).is_some() {
            let name = Topic::parse(CHANGING_TOPICS).expect("a topic");
            if let Some(index) = self.indexes.get(&name).copied().or_else(|| self.add_topic(&name))
            {
                self.series[index].add(at);
            }
        }
    }

    /// Returns the index of the series for a new topic, or None if there are too many. The topic
    /// continues a series from before the last failure if the two differ only in random ids.
    fn add_topic(&mut self, topic: &Topic) -> Option<usize> {
        let old =
            self.series.iter().enumerate().filter(|(_, series)| series.last() <= self.last_break);
        let alike = old.filter_map(|(index, series)| {
            Some((differing_ids(series.topic.as_str(), topic.as_str())?, index))
        });
        let index = alike.min().map_or(self.series.len(), |(_, index)| index);
        match self.series.get_mut(index) {
            Some(series) => {
                self.indexes.remove(&std::mem::replace(&mut series.topic, topic.clone()));
            }
            None if index < MAX_TOPICS => self.series.push(Series::new(topic.clone())),
            None => return None,
        }
        self.indexes.insert(topic.clone(), index);
        Some(index)
    }

    /// The client's open and accepted connections, oldest first.
    pub(super) fn links(&self) -> impl Iterator<Item = &TrackedConnection> {
        let open = self.links.keys().filter_map(|number| self.tracker.connection(*number));
        open.filter(|link| link.is_accepted && !link.replaced)
    }

    /// How many messages the client has not acknowledged on its open connections.
    pub(super) fn unacknowledged(&self) -> usize {
        self.links().map(|link| self.links[&link.ends.number].len()).sum()
    }

    /// How many connections have ended after the broker had repeated the PUBREL on them.
    pub(super) fn hang_ups(&self) -> usize {
        let repeated_on = self.cut_handshake.iter().flat_map(|cut| &cut.repeated_on);
        repeated_on.filter(|number| !self.links.contains_key(number)).count()
    }

    /// Whether the repeated PUBREL waits for its answer on an open connection.
    pub(super) fn owes_pubcomp(&self) -> bool {
        self.cut_handshake.as_ref().is_some_and(|cut| {
            !cut.is_complete && cut.repeated_on.iter().any(|number| self.links.contains_key(number))
        })
    }

    /// How many of the open connections began at this time or earlier.
    pub(super) fn links_open_since(&self, time: Duration) -> usize {
        self.links().filter(|link| link.began <= time).count()
    }

    pub(super) fn is_connected(&self) -> bool {
        self.links().next().is_some()
    }

    /// When the client has connected, from this time on.
    pub(super) fn connections_since(&self, time: Duration) -> &[Duration] {
        &self.accepted[self.accepted.partition_point(|at| *at < time)..]
    }

    pub(super) fn subscriptions(&self) -> Subscriptions {
        self.links().flat_map(|link| Subscriptions::clone(&link.subscriptions)).collect()
    }

    /// Whether it has always asked to continue its session with the client id of this CONNECT.
    pub(super) fn always_resumes(&self, connect: &Connect) -> bool {
        !connect.clean_start && !self.clean_ids.contains(&connect.client_id)
    }

    pub(super) fn series_on(&self, topic: &Topic) -> Option<&Series> {
        self.indexes.get(topic).map(|index| &self.series[*index])
    }

    pub(super) fn wills(&self) -> impl Iterator<Item = &Will> {
        self.links().filter_map(|link| link.connect.will.as_ref())
    }

    /// Whether its last connection has ended, and not by its own doing.
    pub(super) fn was_dropped(&self) -> bool {
        !self.is_connected() && self.accepted.last() > Some(&self.left_at.max(self.closed_at))
    }

    pub(super) fn runs(&self) -> bool {
        self.processes.last().is_some_and(|process| process.ended.is_none())
    }

    /// Whether the last process had the exit status 0. None unless it has ended by itself.
    pub(super) fn exit_success(&self) -> Option<bool> {
        self.processes.last()?.is_success
    }

    /// Whether one of its processes still published on a series this long after its first
    /// connection.
    pub(super) fn has_published_at_age(&self, series: usize, age: Duration) -> bool {
        self.processes.iter().any(|process| {
            self.connections_since(process.started).first().is_some_and(|first| {
                let ended = process.ended.unwrap_or(Duration::MAX);
                self.series[series].messages(*first + age..ended) > 0
            })
        })
    }
}
