//! One of the two machines of a broker with a standby. It becomes the primary or the standby, and changes its
//! role when the other machine dies or comes back.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use super::LINK;
use super::link::{Introduction, LinkMessage, Receiver, Sender, records_of};
use crate::broker::durable::StoredRole;
use crate::broker::status::Role;
use crate::broker::{
    Broker, Commit, ConnId, Event, Input, MessageId, Output, Record, Settings, Standby, Status,
    StoredState,
};
use crate::defect::{self, Defect};
use crate::mqtt::packet::{ConnAck, ProtocolLevel};
use crate::mqtt::{Packet, Reason, Topic};

/// How often each machine checks the other one.
const CHECK_EVERY: Duration = Duration::from_secs(1);
/// A takeover adds so many starts that the numbers of messages of both machines stay different.
const STARTS_PER_TAKEOVER: u32 = 4096;
/// The highest number of starts that fits into the number of a message.
const MAX_STARTS: u32 = (1 << 24) - 1;
/// When both machines start within this time, they have the roles that their conf files give them.
const HAND_BACK_WITHIN: Duration = Duration::from_secs(10);
/// How many checks a machine waits at least for the other one when it starts. The other one dials at each check.
const STARTING_CHECKS: u32 = 3;
/// A shorter delay of a standby is none.
const SHORTEST_PAUSE: Duration = Duration::from_millis(500);
/// How many records of the state are encoded at a time.
const PART_RECORDS: usize = 500;
/// How many packets are sent to the other machine before clients have their turn.
const MAX_PACKETS_PER_INPUT: usize = 16;
/// How many of the messages that only this machine had are named in an event.
const MAX_NAMED: usize = 10;

/// See the module.
#[derive(Debug, Clone)]
pub struct Pair {
    settings: Settings,
    options: Standby,
    seed: u64,
    now: Duration,
    /// How far the clock of the primary was ahead of this one: times in the state are those of the primary.
    ahead: Duration,
    phase: Phase,
    /// `None` while no clients are served.
    pub(super) broker: Option<Broker>,
    /// What the store has after all commits so far.
    state: StoredState,
    /// The newest message of the primary that this standby has.
    newest: MessageId,
    link: Option<Link>,
    is_dialling: bool,
    check_at: Duration,
    /// How many checks in a row have found no sign of the other machine.
    silent_checks: u32,
    /// At the primary: when it goes on without its standby, whose connection has ended. Until then, it acknowledges
    /// nothing: if it dies now, the standby takes over.
    alone_from: Option<Duration>,
    /// Connections that came while no clients are served. One of them may be that of the other machine.
    waiting: BTreeSet<ConnId>,
    /// Records for this machine's own store only, or from the primary.
    records: Vec<Record>,
    /// The number of the last commit.
    commits: u64,
    outstanding: Option<Outstanding>,
    /// Why the disk takes no new messages.
    disk_full: Option<String>,
    store_fails: bool,
    /// Until when this machine gives its role back: it took over before it was started, and is the standby in its
    /// conf file.
    hands_back_until: Option<Duration>,
    /// Whether a broker has used the present number of starts.
    has_served: bool,
    /// Whether the other machine may have a copy of the state with the present number of starts.
    has_sent_state: bool,
    /// Whether this machine's store was replaced, so that its messages have numbers of other messages.
    was_replaced: bool,
    /// The text of the last event, which is not repeated.
    last_said: String,
    outputs: Vec<Output>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// It waits for the other machine, which may be the primary now, or have a newer state. It serves no clients.
    Starting,
    /// `may_be_alone` says whether it serves clients without a standby.
    Primary {
        may_be_alone: bool,
    },
    Standby {
        can_take_over: bool,
    },
    /// The process ends.
    Stopping,
}

/// The connection with the other machine.
#[derive(Debug, Clone, Default)]
struct Link {
    conn: ConnId,
    /// Whether the machines know each other's roles.
    is_open: bool,
    /// Whether a packet came since the last check.
    was_heard: bool,
    is_stalled: bool,
    sender: Sender,
    receiver: Receiver,
    /// Messages that are not encoded yet.
    queue: VecDeque<LinkMessage>,
    /// How many messages were put into the queue, and how many have come.
    pushed: u64,
    received: u64,
    /// At the primary: the number of the message that completes the state, and the last one that the standby
    /// has stored.
    state_number: u64,
    stored: u64,
    /// At the primary: whether the standby has everything, so that each commit waits for it.
    is_copied: bool,
    /// At the primary: whether the disk of the standby has room.
    has_room: bool,
    /// At the standby: the state, until it is complete.
    parts: Vec<Record>,
}

/// A commit that the store has not finished, or that the standby has not confirmed.
#[derive(Debug, Clone)]
struct Outstanding {
    number: u64,
    is_stored: bool,
    /// At the primary: the number that the core knows it by, and the message that the standby must confirm.
    of_broker: Option<u64>,
    awaits: Option<u64>,
    /// At the standby: the connection and the last message that it contains.
    confirms: Option<(ConnId, u64)>,
}

impl Link {
    fn new(conn: ConnId, is_open: bool) -> Self {
        Self { conn, is_open, was_heard: is_open, ..Self::default() }
    }

    /// Returns the number of the message.
    fn push(&mut self, message: LinkMessage) -> u64 {
        self.queue.push_back(message);
        self.pushed += 1;
        self.pushed
    }

    fn can_send(&self) -> bool {
        self.is_open && !self.is_stalled && !(self.queue.is_empty() && self.sender.is_empty())
    }
}

impl Pair {
    pub(super) fn new(
        now: Duration,
        settings: Settings,
        options: Standby,
        state: StoredState,
        seed: u64,
    ) -> Self {
        // A machine that took over stays the primary, whatever the conf file says.
        let is_standby =
            state.role.is_standby || options.is_standby && state.role.taken_over_after.is_none();
        Self {
            settings,
            seed,
            now,
            ahead: Duration::ZERO,
            phase: if is_standby {
                Phase::Standby { can_take_over: false }
            } else {
                Phase::Starting
            },
            broker: None,
            newest: newest_message(&state),
            state,
            link: None,
            is_dialling: false,
            check_at: now,
            silent_checks: 0,
            alone_from: None,
            waiting: BTreeSet::new(),
            records: Vec::new(),
            commits: 0,
            outstanding: None,
            disk_full: None,
            store_fails: false,
            hands_back_until: (options.is_standby && !is_standby).then_some(now + HAND_BACK_WITHIN),
            has_served: false,
            has_sent_state: false,
            was_replaced: false,
            last_said: String::new(),
            outputs: Vec::new(),
            options,
        }
    }

    pub(super) fn listens(&self) -> bool {
        matches!(self.phase, Phase::Starting | Phase::Primary { .. })
    }

    pub(super) fn reload(&mut self, new: &Settings) {
        if let Some(broker) = &mut self.broker {
            broker.reload(new);
        }
        self.settings.reload(new);
    }

    pub(super) fn status(&self) -> Status {
        let is_copied = self.link.as_ref().is_some_and(|link| link.is_copied);
        let role = match self.phase {
            Phase::Standby { can_take_over } => Role::Standby { can_take_over },
            Phase::Primary { .. } if self.broker.is_some() => Role::Primary { is_copied },
            Phase::Starting | Phase::Primary { .. } | Phase::Stopping => Role::Waiting,
        };
        let copy = || Status { retained: self.state.retained.len(), ..Status::default() };
        let status = self.broker.as_ref().map_or_else(copy, Broker::status);
        Status { role: Some(role), ..status }
    }

    pub(super) fn deadline(&self) -> Duration {
        if self.link.as_ref().is_some_and(Link::can_send) {
            return self.now;
        }
        let of_broker = self.broker.as_ref().and_then(Broker::deadline);
        let of_broker = of_broker.map_or(Duration::MAX, |at| at.saturating_sub(self.ahead));
        self.check_at.min(of_broker).min(self.alone_from.unwrap_or(Duration::MAX))
    }

    pub(super) fn handle(&mut self, now: Duration, input: Input, outputs: &mut Vec<Output>) {
        self.now = self.now.max(now);
        self.note_pause();
        self.handle_input(input);
        self.send_pieces();
        outputs.append(&mut self.outputs);
    }

    /// A standby that did nothing for so long that the primary has given it up does not take over: it may have missed
    /// something.
    fn note_pause(&mut self) {
        let most = Duration::from_secs(u64::from(self.options.takeover_after_s.saturating_sub(1)));
        let is_late = self.now.saturating_sub(self.check_at) > most.max(SHORTEST_PAUSE);
        if is_late && self.phase == (Phase::Standby { can_take_over: true }) {
            self.miss_something("it was paused");
        }
    }

    /// From now on, the standby needs the state of the primary before it can take over.
    fn miss_something(&mut self, reason: &str) {
        self.phase = Phase::Standby { can_take_over: false };
        self.say(&format!("may have missed messages: {reason}"));
        self.close_link(reason);
    }

    fn handle_input(&mut self, input: Input) {
        match input {
            Input::Accepted { conn } if !self.listens() => self.close(conn, "it is a standby"),
            Input::Accepted { conn } if self.broker.is_none() => drop(self.waiting.insert(conn)),
            Input::Packet { conn, packet } => self.packet(conn, packet),
            Input::Malformed { conn, error } if self.is_link(conn) => {
                self.close(conn, &error.to_string());
                self.lose_link(&error.to_string());
            }
            Input::Closed { conn, reason } if self.is_link(conn) => {
                self.lose_link(&reason);
            }
            Input::Stalled { conn } if self.is_link(conn) => self.set_stalled(true),
            Input::Drained { conn } if self.is_link(conn) => self.set_stalled(false),
            Input::Dialled { bridge: LINK, conn } => {
                self.is_dialling = false;
                if self.link.is_some() || self.phase == Phase::Stopping {
                    return self.close(conn, "there is a connection already");
                }
                self.link = Some(Link::new(conn, false));
                self.outputs.push(Output::Send { conn, packet: self.introduction().to_connect() });
            }
            Input::DialFailed { bridge: LINK, .. } => {
                self.is_dialling = false;
                self.not_reached();
            }
            // The bridge's broker has ended meanwhile.
            Input::Dialled { conn, .. } if self.broker.is_none() => {
                self.close(conn, "its broker has ended");
            }
            Input::Committed { number } => self.stored(number),
            Input::StoreFails { reason } if self.broker.is_none() => {
                // The primary must not wait for this store.
                self.store_fails = true;
                self.outputs.push(Output::Event(Event::StoreFails { reason }));
                self.close_link("its store fails");
            }
            Input::StoreFull { reason } => {
                self.disk_full.clone_from(&reason);
                self.forward(Input::StoreFull { reason });
                self.hand_over_full_disk();
            }
            Input::DeadlineReached => {
                self.check_other();
                if self.alone_from.is_some_and(|at| at <= self.now) {
                    self.go_on_alone();
                }
                self.forward(Input::DeadlineReached);
            }
            Input::Shutdown => {
                // The last commits still go to the standby.
                self.phase = Phase::Stopping;
                self.forward(Input::Shutdown);
            }
            other => {
                if let Input::Closed { conn, .. } = &other {
                    self.waiting.remove(conn);
                }
                self.forward(other);
            }
        }
    }

    fn forward(&mut self, input: Input) {
        if let Some(broker) = &mut self.broker {
            broker.has_standby = Some(self.link.as_ref().is_some_and(|link| link.is_copied));
            broker.handle(self.now + self.ahead, input, &mut self.outputs);
        }
    }

    fn is_link(&self, conn: ConnId) -> bool {
        self.link.as_ref().is_some_and(|link| link.conn == conn)
    }

    fn close(&mut self, conn: ConnId, reason: &str) {
        self.outputs.push(Output::Close { conn, reason: reason.to_owned() });
    }

    fn set_stalled(&mut self, stalled: bool) {
        if let Some(link) = &mut self.link {
            link.is_stalled = stalled;
        }
    }

    fn say(&mut self, text: &str) {
        if self.last_said != text {
            text.clone_into(&mut self.last_said);
            self.outputs.push(Output::Event(Event::Standby { text: text.to_owned() }));
        }
    }

    fn introduction(&self) -> Introduction {
        let is_standby = matches!(self.phase, Phase::Standby { .. });
        // A standby without a copy has nothing to compare.
        let has_state = !is_standby || self.state.role.is_standby;
        Introduction {
            start_count: if has_state { self.state.role.start_count } else { 0 },
            is_standby,
        }
    }

    fn packet(&mut self, conn: ConnId, packet: Packet) {
        if self.is_link(conn) {
            return self.link_packet(conn, packet);
        }
        if let Packet::Connect(connect) = &packet
            && let Some(other) = Introduction::of(&connect.properties)
        {
            return self.other_connects(conn, other);
        }
        if self.waiting.remove(&conn) {
            return self.close(conn, "it waits for its standby");
        }
        self.forward(Input::Packet { conn, packet });
    }

    /// The other machine has connected. Of two primaries, the one with fewer starts follows. Each start raises
    /// the number, so a copy from an earlier run has a lower one than the primary, if the primary has its store.
    fn other_connects(&mut self, conn: ConnId, other: Introduction) {
        self.waiting.remove(&conn);
        self.forward(Input::Closed { conn, reason: "it is the other machine".to_owned() });
        let own = self.state.role.start_count;
        if !other.is_standby && other.start_count > own {
            self.close(conn, "the other machine is the primary");
            return self.step_down();
        }
        if !other.is_standby && other.start_count == own {
            self.say("has no standby: the other machine is a primary and needs `standby_of`");
            return self.close(conn, "both machines are primaries");
        }
        if other.start_count > own || other.start_count == own && !self.has_sent_state {
            self.say("has an older state than its standby, which takes over");
            self.was_replaced = true;
            self.step_down();
            // The other machine closes the connection.
            return self
                .outputs
                .push(Output::Send { conn, packet: self.introduction().to_connack() });
        }
        self.close_link("there is a newer connection");
        if self.phase == Phase::Starting {
            self.start_as_primary();
        }
        self.outputs.push(Output::Send { conn, packet: self.introduction().to_connack() });
        let mut link = Link::new(conn, true);
        let mut records = records_of(&self.state).into_iter().peekable();
        while records.peek().is_some() {
            link.push(LinkMessage::Part(records.by_ref().take(PART_RECORDS).collect()));
        }
        link.state_number =
            link.push(LinkMessage::State(StoredRole { is_standby: true, ..self.state.role }));
        (self.link, self.silent_checks, self.has_sent_state) = (Some(link), 0, true);
        self.say("sends its state to the other machine");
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
                        self.message(at, message);
                    }
                }
                Err(_) => self.close_link("a packet was lost or damaged"),
            },
            // The primary goes on without this standby.
            Packet::Disconnect(_) if matches!(self.phase, Phase::Standby { .. }) => {
                self.miss_something("the primary has given it up");
            }
            _ => {}
        }
    }

    /// The other machine serves clients, or did so until now.
    fn other_answers(&mut self, conn: ConnId, answer: &ConnAck) {
        let Some(other) = Introduction::of(&answer.properties) else {
            let text = format!(
                "cannot work with the broker at {}: that needs the option `standby` or `standby_of`",
                self.options.other
            );
            self.say(&text);
            return self.close_link("it is not the other machine");
        };
        if other.is_standby {
            self.close_link("the other machine has an older state");
            return if self.state.role.is_standby {
                self.take_over("the primary has an older state");
            };
        }
        let own = self.state.role.start_count;
        let is_newer =
            other.start_count > own || other.start_count == own && self.options.is_standby;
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

    fn message(&mut self, at: Duration, message: LinkMessage) {
        let Some(link) = &mut self.link else { return };
        link.received += 1;
        // Times must not go back when this machine takes over.
        self.ahead = self.ahead.max(at.saturating_sub(self.now));
        match message {
            LinkMessage::Part(records) => link.parts.extend(records),
            LinkMessage::State(role) => {
                let parts = std::mem::take(&mut link.parts);
                self.take_state(role, parts);
            }
            LinkMessage::Commit(records) => self.take_records(records),
            LinkMessage::MayTakeOver => {
                self.phase = Phase::Standby { can_take_over: true };
                self.say("has the whole state of the primary, and can take over");
            }
            LinkMessage::HandOver => {
                self.close_link("this machine takes over");
                self.take_over("the primary hands over");
            }
            LinkMessage::Stored { number, has_room } => {
                (link.stored, link.has_room) = (number, has_room);
                if !link.is_copied && number >= link.state_number {
                    self.standby_has_state();
                }
                self.finish_commit();
                self.hand_over_full_disk();
            }
        }
    }

    /// Hands over if this disk is full and that of the standby is not.
    fn hand_over_full_disk(&mut self) {
        let can_serve = self.link.as_ref().is_some_and(|link| link.is_copied && link.has_room);
        if self.disk_full.is_some() && self.broker.is_some() && can_serve {
            self.say("has a full disk, and its standby has room");
            self.hand_over();
        }
    }

    /// Replaces this machine's state by that of the primary.
    fn take_state(&mut self, role: StoredRole, parts: Vec<Record>) {
        let only_here = self.only_here(&role);
        let is_old = std::mem::take(&mut self.was_replaced) && !self.state.messages.is_empty();
        if is_old && only_here.is_empty() {
            self.say("had an older state than the primary, and keeps a copy of its store");
        }
        if !only_here.is_empty() {
            let names: Vec<_> = only_here.iter().take(MAX_NAMED).map(Topic::as_str).collect();
            let more = if only_here.len() > MAX_NAMED { " …" } else { "" };
            let text = format!(
                "sets aside {} messages that only it had, in a copy of its store: {}{more}",
                only_here.len(),
                names.join(", ")
            );
            self.say(&text);
        }
        self.records.push(Record::Clear { keep_copy: is_old || !only_here.is_empty() });
        self.records.push(Record::Role(role));
        self.state = StoredState::default();
        self.state.apply(&Record::Role(role));
        self.newest = MessageId(0);
        self.take_records(parts);
    }

    fn take_records(&mut self, records: Vec<Record>) {
        for record in &records {
            self.state.apply(record);
            if let Record::Message { id, .. } = record {
                self.newest = self.newest.max(*id);
            }
        }
        self.records.extend(records);
    }

    /// The topics of the messages that the primary with this role never had.
    fn only_here(&self, primary: &StoredRole) -> Vec<Topic> {
        if self.was_replaced {
            // What an old disk has of earlier starts was on the other machine, too.
            let own = self.state.messages.range(MessageId::first(self.state.role.start_count)..);
            return own.map(|(_, message)| message.topic.clone()).collect();
        }
        let takeover = primary.start_count - primary.start_count % STARTS_PER_TAKEOVER;
        let known = match primary.taken_over_after {
            Some(known) if self.state.role.start_count < takeover => known,
            // This machine was no standby before.
            None if !self.state.role.is_standby => MessageId(0),
            _ => return Vec::new(),
        };
        let newer = self.state.messages.iter().filter(|(id, _)| **id > known);
        newer.map(|(_, message)| message.topic.clone()).collect()
    }

    /// The standby has stored the state. From now on each commit waits for it.
    fn standby_has_state(&mut self) {
        if let Some(link) = &mut self.link {
            link.is_copied = true;
            link.push(LinkMessage::MayTakeOver);
        }
        self.phase = Phase::Primary { may_be_alone: !self.options.refuse_alone };
        self.say("has a standby that can take over");
        if self.alone_from.is_some() {
            // The state has what waited.
            self.go_on_alone();
        }
        if self.hands_back_until.take_if(|until| self.now < *until).is_some() {
            return self.hand_over();
        }
        if self.broker.is_none() {
            self.serve();
        }
    }

    fn close_link(&mut self, reason: &str) {
        if let Some(link) = &self.link {
            self.close(link.conn, reason);
            self.lose_link(reason);
        }
    }

    fn lose_link(&mut self, reason: &str) {
        let Some(link) = self.link.take() else { return };
        match self.phase {
            Phase::Primary { may_be_alone } if link.is_copied => {
                self.say(&format!("has lost its standby: {reason}"));
                if !may_be_alone {
                    self.say("refuses clients until its standby is back");
                    self.stop_serving();
                    return self.go_on_alone();
                }
                if let Some(outstanding) = &mut self.outstanding {
                    outstanding.awaits = Some(u64::MAX);
                }
                let silent = Duration::from_secs(self.silent_checks.into());
                let most = Duration::from_secs(self.options.takeover_after_s.into());
                self.alone_from = Some(self.now + most.saturating_sub(silent));
            }
            // The other machine has refused the connection, or there is none behind a cable.
            _ if !link.is_open => self.not_reached(),
            _ if self.alone_from.is_none() => self.go_on_alone(),
            _ => {}
        }
    }

    /// From now on, acknowledgements do not wait for the other machine.
    fn go_on_alone(&mut self) {
        self.alone_from = None;
        if let Some(outstanding) = &mut self.outstanding {
            outstanding.awaits = None;
        }
        self.finish_commit();
    }

    /// Checks whether the other machine lives, and dials if there is no connection.
    fn check_other(&mut self) {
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

    fn is_silent(&self) -> bool {
        self.silent_checks >= self.options.takeover_after_s
    }

    /// The other machine accepts no connection, or does not answer.
    fn not_reached(&mut self) {
        let is_ready = defect::is_planted(Defect::TakesOverWithoutState);
        match self.phase {
            Phase::Starting if self.is_silent() && self.silent_checks >= STARTING_CHECKS => {
                self.start_as_primary();
            }
            Phase::Standby { can_take_over } if (can_take_over || is_ready) && self.is_silent() => {
                self.take_over("the primary does not answer");
            }
            Phase::Primary { .. } if self.link.is_none() && self.is_silent() => {
                let text = format!("has no standby: {} does not connect", self.options.other);
                self.say(&text);
            }
            Phase::Standby { .. } if self.is_silent() => self.say(
                "does not take over: the other machine may have newer messages. To start this one alone, \
                 remove `standby` and `standby_of` from its conf file"),
            Phase::Starting | Phase::Primary { .. } | Phase::Standby { .. } | Phase::Stopping => {}
        }
    }

    /// Lets the standby take over, which has everything. Until it has done so, this machine stays the primary in its
    /// store: if the standby dies now, this one serves clients again.
    fn hand_over(&mut self) {
        self.say("hands over to the other machine");
        self.stop_serving();
        self.phase = Phase::Starting;
        if let Some(link) = &mut self.link {
            link.push(LinkMessage::HandOver);
        }
    }

    fn start_as_primary(&mut self) {
        let may_be_alone = !self.options.refuse_alone;
        self.phase = Phase::Primary { may_be_alone };
        if may_be_alone {
            self.serve();
        } else {
            self.say("refuses clients until its standby has its state");
        }
    }

    fn take_over(&mut self, reason: &str) {
        self.records.push(own_state(&mut self.state, self.newest));
        self.phase = Phase::Primary { may_be_alone: true };
        self.has_served = false;
        self.say(&format!("takes over: {reason}"));
        self.serve();
    }

    /// Starts a broker from the state.
    fn serve(&mut self) {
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
        self.broker = Some(Broker::new(now, self.settings.clone(), &self.state, seed));
        let reason = self.disk_full.clone();
        self.forward(Input::StoreFull { reason });
    }

    /// Ends the broker and its connections. What was not committed was not acknowledged either.
    fn stop_serving(&mut self) {
        self.forward(Input::Shutdown);
        self.broker = None;
        if let Some(outstanding) = &mut self.outstanding {
            outstanding.of_broker = None;
        }
        if self.alone_from.is_some() {
            self.go_on_alone();
        }
        for conn in std::mem::take(&mut self.waiting) {
            self.close(conn, "it serves no clients");
        }
    }

    /// The other machine is the primary now.
    fn step_down(&mut self) {
        self.say("follows the other machine, which has taken over");
        self.stop_serving();
        self.phase = Phase::Standby { can_take_over: false };
        // After a restart, too, this machine must not serve clients with its old state.
        self.records.push(Record::Role(StoredRole { is_standby: true, ..self.state.role }));
    }

    pub(super) fn take_commit(&mut self) -> Option<Commit> {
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
            commit.records.iter().for_each(|record| self.state.apply(record));
            outstanding.of_broker = Some(commit.number);
            if let Some(link) = self.link.as_mut().filter(|link| link.is_open) {
                let number = link.push(LinkMessage::Commit(commit.records.clone()));
                outstanding.awaits = link.is_copied.then_some(number);
            }
            if self.alone_from.is_some() {
                outstanding.awaits = Some(u64::MAX);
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
    fn stored(&mut self, number: u64) {
        self.store_fails = false;
        if let Some(outstanding) = self.outstanding.as_mut().filter(|own| own.number == number) {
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

    /// Sends what waits for the other machine, as far as it reads.
    fn send_pieces(&mut self) {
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

pub(super) fn newest_message(state: &StoredState) -> MessageId {
    state.messages.last_key_value().map_or(MessageId(0), |(id, _)| *id)
}

/// Makes the copy of a standby its own state: its messages get numbers that the primary does not use.
pub(super) fn own_state(state: &mut StoredState, newest: MessageId) -> Record {
    let next = (state.role.start_count / STARTS_PER_TAKEOVER + 1) * STARTS_PER_TAKEOVER;
    let start_count = if next <= MAX_STARTS { next } else { state.role.start_count + 1 };
    let role = StoredRole { start_count, is_standby: false, taken_over_after: Some(newest) };
    state.apply(&Record::Role(role));
    Record::Role(role)
}
