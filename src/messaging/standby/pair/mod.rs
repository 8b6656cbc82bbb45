//! One of the two machines of a broker with a [standby](crate::standby). It becomes the primary or
//! the standby, and changes its role when the other machine dies or comes back.
//!
//! It owns the role, the link and the copy of the state. It drives a [`Broker`] while it serves
//! clients. Its start count is the upper part of each message's number.

mod connection;
mod copy;
mod takeover;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use super::LINK;
use super::link::{LinkMessage, Receiver, Sender};
use crate::broker::durable::StoredRole;
use crate::broker::inventory::Inventory;
use crate::broker::status::Role;
use crate::broker::{
    Broker, ConnId, Event, Input, MessageId, Output, Record, Settings, Standby, Status, StoredState,
};

/// A takeover adds so many starts that the numbers of messages of both machines stay different.
const STARTS_PER_TAKEOVER: u32 = 4096;
/// The highest number of starts that fits into the number of a message.
const MAX_STARTS: u32 = (1 << 24) - 1;
/// When both machines start within this time, they have the roles that their conf files give them.
const HAND_BACK_WITHIN: Duration = Duration::from_secs(10);

/// No message on the link has this number. A commit that awaits it waits until the primary goes on alone.
const NEVER_CONFIRMED: u64 = u64::MAX;

/// One machine of a pair: the primary, or its standby.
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
    /// What its broker had when it handed over, until the observer takes it.
    pub(super) handed_over: Option<Inventory>,
    /// What the store has after all commits so far.
    state: StoredState,
    /// The newest message of the primary that this standby has.
    newest: MessageId,
    link: Option<Link>,
    is_dialling: bool,
    /// When this machine next checks whether it has heard from the other one.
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
    /// Set if the config file makes this machine the standby, but it took over in an earlier run.
    /// If the other machine catches up before this time, that one becomes the primary again.
    hands_back_until: Option<Duration>,
    /// Whether a broker has used the present number of starts.
    has_served: bool,
    /// Whether the other machine may have a copy of the state with the present number of starts.
    has_sent_state: bool,
    /// Whether it has neither taken over nor had a standby since its start.
    has_started_alone: bool,
    /// Whether its broker has stored a message since its start.
    has_stored_message: bool,
    /// Why it gives up its state for that of the other machine, if not because that one has taken over.
    gives_way: Option<GivesWay>,
    /// The text of the last event, which is not repeated.
    last_said: String,
    outputs: Vec<Output>,
}

/// What this machine does at present.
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

/// Why a machine gives up its state, although the other one has not taken over from it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum GivesWay {
    /// Its store was replaced by an empty or older one, so that its messages have the numbers of other messages.
    OldStore,
    /// It had taken over, and the other machine has started alone while it was away.
    Returned,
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
    /// At the primary: the number by which the [`Broker`] knows this commit.
    of_broker: Option<u64>,
    /// At the primary: the number of the message on the link that the standby must confirm.
    awaits: Option<u64>,
    /// At the standby: the link's connection, and the number of the last message whose records are in this commit.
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
            handed_over: None,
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
            has_started_alone: !is_standby,
            has_stored_message: false,
            gives_way: None,
            last_said: String::new(),
            outputs: Vec::new(),
            options,
        }
    }

    /// Whether this machine accepts connections.
    pub(super) fn listens(&self) -> bool {
        match self.phase {
            Phase::Starting | Phase::Primary { .. } => true,
            // The other machine may be a standby, too, as after the loss of its disk. Then one of them must be reachable.
            Phase::Standby { can_take_over: false } => !self.options.is_standby && self.is_silent(),
            Phase::Standby { can_take_over: true } | Phase::Stopping => false,
        }
    }

    pub(super) fn reload(&mut self, new: &Settings) {
        if let Some(broker) = &mut self.broker {
            broker.reload(new);
        }
        self.settings.reload(new);
        // The machine at the other end has shown only the old secret.
        if let Some(standby) = &new.standby
            && standby.secret != self.options.secret
        {
            self.options.secret.clone_from(&standby.secret);
            self.close_link("`standby_secret` has changed");
        }
    }

    /// Whether its standby has its whole state.
    pub(super) fn is_copied(&self) -> bool {
        self.link.as_ref().is_some_and(|link| link.is_copied)
    }

    pub(super) fn status(&self) -> Status {
        let is_copied = self.is_copied();
        let role = match self.phase {
            Phase::Standby { can_take_over } => Role::Standby { can_take_over },
            Phase::Primary { .. } if self.broker.is_some() => Role::Primary { is_copied },
            Phase::Starting | Phase::Primary { .. } | Phase::Stopping => Role::Waiting,
        };
        let status = self.broker.as_ref().map_or_else(|| self.status_of_copy(), Broker::status);
        Status { role: Some(role), ..status }
    }

    /// How much the machine holds while it serves no clients.
    fn status_of_copy(&self) -> Status {
        let retained = self.state.retained.keys().filter(|topic| !topic.is_dollar()).count();
        let mut status = Status { retained, ..Status::default() };
        for (_, session) in self.state.real_sessions() {
            status.topics.copy.sessions += 1;
            status.topics.copy.queued += session.deliveries.len();
        }
        status.topics.backlog = self.state.backlog().map_or(0, BTreeMap::len);
        status
    }

    pub(super) fn deadline(&self) -> Option<Duration> {
        if self.link.as_ref().is_some_and(Link::can_send) {
            return Some(self.now);
        }
        let of_broker = self.broker.as_ref().and_then(Broker::deadline);
        let of_broker = of_broker.map(|at| at.saturating_sub(self.ahead));
        // A machine that stops makes no further check.
        let next_check = if self.phase == Phase::Stopping { None } else { Some(self.check_at) };
        [next_check, of_broker, self.alone_from].into_iter().flatten().min()
    }

    pub(super) fn handle(&mut self, now: Duration, input: Input, outputs: &mut Vec<Output>) {
        self.now = self.now.max(now);
        self.note_pause();
        self.handle_input(input);
        self.send_pieces();
        outputs.append(&mut self.outputs);
    }

    /// Handles what concerns the link and the store, and passes the rest on to the broker.
    fn handle_input(&mut self, input: Input) {
        match input {
            Input::Accepted { conn } if !self.listens() => self.close(conn, "it is a standby"),
            Input::Accepted { conn } if self.broker.is_none() => drop(self.waiting.insert(conn)),
            Input::Packet { conn, packet } => self.handle_packet(conn, packet),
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
                let packet = self.introduction().to_connect(&self.options.secret);
                self.outputs.push(Output::Send { conn, packet });
            }
            Input::DialFailed { bridge: LINK, .. } => {
                self.is_dialling = false;
                self.not_reached();
            }
            // The bridge's broker has ended meanwhile.
            Input::Dialled { conn, .. } if self.broker.is_none() => {
                self.close(conn, "its broker has ended");
            }
            Input::Committed { number } => self.commit_stored(number),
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
                    self.stop_awaiting_standby();
                }
                self.forward(Input::DeadlineReached);
            }
            Input::Shutdown => {
                // The last commits still go to the standby. They need not wait for it, because no
                // client is left to get an acknowledgement.
                self.phase = Phase::Stopping;
                self.forward(Input::Shutdown);
                self.stop_awaiting_standby();
            }
            other => {
                if let Input::Closed { conn, .. } = &other {
                    self.waiting.remove(conn);
                }
                self.forward(other);
            }
        }
    }

    /// Passes an input on to the broker, if this machine serves clients.
    fn forward(&mut self, input: Input) {
        if let Some(broker) = &mut self.broker {
            broker.has_standby = Some(self.link.as_ref().is_some_and(|link| link.is_copied));
            broker.handle(self.now + self.ahead, input, &mut self.outputs);
        }
    }

    fn close(&mut self, conn: ConnId, reason: &str) {
        self.outputs.push(Output::Close { conn, reason: reason.to_owned() });
    }

    /// Reports an event about this machine, unless it repeats the last one.
    fn say(&mut self, text: &str) {
        if self.last_said != text {
            text.clone_into(&mut self.last_said);
            self.outputs.push(Output::Event(Event::Standby { text: text.to_owned() }));
        }
    }
}

pub(super) fn newest_message(state: &StoredState) -> MessageId {
    state.messages.last_key_value().map_or(MessageId(0), |(id, _)| *id)
}

/// Makes the copy of a standby its own state. The start count jumps to the next multiple of
/// `STARTS_PER_TAKEOVER`, so that its messages get numbers that the primary does not use.
pub(super) fn adopt_copy(state: &mut StoredState, newest: MessageId) -> Record {
    let next = (state.role.start_count / STARTS_PER_TAKEOVER + 1) * STARTS_PER_TAKEOVER;
    let start_count = if next <= MAX_STARTS { next } else { state.role.start_count + 1 };
    let role = StoredRole { start_count, is_standby: false, taken_over_after: Some(newest) };
    state.apply(&Record::Role(role));
    Record::Role(role)
}
