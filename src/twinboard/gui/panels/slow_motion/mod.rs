//! Lets the user step through the handshakes on the cables that hold packets. One click has one
//! diagram, which stays until the user acts again.
//!
//! *Next* releases the next packet of one handshake. TCP keeps the order, so the packets of other
//! messages that are ahead of it pass, too. Messages that only [follow](Occasion::follows) from
//! another one pass by themselves, as soon as no stepped packet is ahead of them.

mod release;
mod view;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;

use egui::Context;
use twinboard_configuration::system::CableName;
use twinboard_execution::trace::{EntryLog, Event};
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::reading::handshake::{
    Explanation, Handshake, HandshakeKey, Occasion, Reader,
};
use twinboard_messaging::cable::{CableCommand, FaultKind};
use twinboard_messaging::mqtt::PacketKind;

pub(crate) use self::release::NextPacket;
use self::release::{Release, needs_release, take_back_unused};
use crate::gui::context::outbox::{Outbox, Step};

/// How long each packet waits while all are played, in seconds.
const PLAY_TIME: f64 = 2.0;

#[derive(Debug, Default)]
pub(crate) struct SlowMotion {
    /// `None` while no cable holds packets.
    reader: Option<Reader>,
    /// The snapshot that was last read, and its trace.
    read: Weak<Snapshot>,
    log: EntryLog,
    /// The handshakes through which the user steps, oldest first, and those that pass by themselves.
    stepped: Vec<Handshake>,
    followers: Vec<Handshake>,
    /// The packet that *Next* acts on, and the last of those that can pass by themselves now.
    next: Option<NextPacket>,
    next_follower: Option<NextPacket>,
    /// Whether the user has switched slow motion on, or has stepped. Otherwise a script or a saved
    /// run holds the packets, and releases each of them itself.
    is_users: bool,
    /// The time of the last snapshot, and the time until which a simulated run plays the user's
    /// earlier releases again. It does that after a step back, and after an edit of the bridge.
    now: Duration,
    replays_until: Option<Duration>,
    shown: Option<HandshakeKey>,
    /// What the diagram says. It is made again for each snapshot.
    told: Option<(HandshakeKey, Explanation)>,
    /// What the diagrams said that were finished before an edit. An edit restarts a bridge, whose
    /// retained copies would otherwise change their results.
    before_edit: BTreeMap<HandshakeKey, Explanation>,
    /// The snapshot from which the handshakes were last read.
    source: Option<Arc<Snapshot>>,
    /// How many requests the windows had sent when the user last acted on the shown handshake.
    shown_after: u64,
    /// Whether the user has published the shown message, chosen it, or stepped through it. Other
    /// messages, such as the states after a restart, give way to the user's next one.
    is_wanted: bool,
    /// No second release is sent before this one is in the trace. It would pass a packet unseen.
    under_way: Option<Release>,
    /// What the user has asked for while the packets of followers were under way.
    postponed: Option<Step>,
    /// While all packets are played: when the next one is released, in the time of egui.
    plays_next_at: Option<f64>,
    /// The handshake to which the list has last scrolled.
    listed: Option<HandshakeKey>,
    /// Whether the tab has its usual rows in place of the diagram.
    pub shows_rows: bool,
}

impl SlowMotion {
    pub(crate) fn has_holding_cable(&self) -> bool {
        self.reader.is_some()
    }

    /// Whether a packet waits, or the shown handshake expects one.
    pub(crate) fn is_stepping(&self) -> bool {
        self.next.is_some() || self.shown().is_some_and(Handshake::is_open)
    }

    pub(crate) fn is_playing(&self) -> bool {
        self.plays_next_at.is_some()
    }

    /// The user has switched slow motion on.
    pub(crate) fn begin(&mut self) {
        self.is_users = true;
    }

    /// The handshake that the user has last turned to.
    pub(crate) fn shown(&self) -> Option<&Handshake> {
        self.stepped.iter().find(|handshake| Some(handshake.key) == self.shown)
    }

    /// The handshake of the diagram. A held PUBLISH that is lost with its connection leaves no trace.
    pub(crate) fn drawn(&self) -> Option<&Handshake> {
        self.shown().or_else(|| self.oldest_waiting()).or(self.stepped.last())
    }

    pub(crate) fn next_packet(&self) -> Option<&NextPacket> {
        self.next.as_ref()
    }

    /// Whether a packet of another stepped message than the shown one waits.
    pub(crate) fn has_other_waiting(&self) -> bool {
        self.stepped.iter().any(|it| Some(it.key) != self.shown && it.held().is_some())
    }

    /// Whether this packet is one of the diagram.
    pub(crate) fn shows(&self, next: &NextPacket) -> bool {
        next.handshake == self.shown
    }

    /// Reads the snapshot, and plays on. Returns whether the diagram has turned to a new message.
    pub(crate) fn update(
        &mut self,
        ctx: &Context,
        snapshot: &Arc<Snapshot>,
        outbox: &Outbox,
    ) -> bool {
        let is_new = !Weak::ptr_eq(&self.read, &Arc::downgrade(snapshot));
        let has_turned = is_new && self.read(snapshot, outbox);
        if self.under_way.is_none() {
            if let Some(step) = self.postponed.take() {
                self.step(step, snapshot, outbox);
            } else if let Some(next) = self.next_follower.take() {
                self.under_way = Release::of_followers(&next, snapshot, outbox);
            }
        }
        self.play_on(ctx, snapshot, outbox);
        has_turned
    }

    /// Returns whether the diagram has turned to a new message.
    fn read(&mut self, snapshot: &Arc<Snapshot>, outbox: &Outbox) -> bool {
        let holding = snapshot.cables.iter().filter(|cable| cable.is_holding());
        let cables: BTreeSet<_> = holding.map(|cable| cable.name.clone()).collect();
        let mut replays_until = self.replays_until;
        if snapshot.entries.last_shared(&self.log) < self.log.last_number() {
            replays_until = replays_until.or(self.is_users.then_some(self.now));
            *self = Self::default();
        } else if self.reader.as_ref().is_some_and(|reader| *reader.cables() != cables) {
            *self = Self { is_users: self.is_users && !cables.is_empty(), ..Self::default() };
        }
        self.read = Arc::downgrade(snapshot);
        self.now = snapshot.now;
        if replays_until.take_if(|end| snapshot.now >= *end).is_some() && !cables.is_empty() {
            self.is_users = true;
            take_back_unused(snapshot, outbox);
        }
        self.replays_until = replays_until;
        if cables.is_empty() {
            return false;
        }
        self.log = snapshot.entries.clone();
        self.under_way.take_if(|release| release.is_over(snapshot));
        // In real time, a packet has left its cable a moment before the trace has it.
        if self.under_way.as_ref().is_some_and(|release| release.has_left(snapshot)) {
            return false;
        }
        if let Some(last) = self.source.replace(Arc::clone(snapshot))
            && !Arc::ptr_eq(&last.system, &snapshot.system)
        {
            self.keep_finished_diagrams(&last);
        }
        let reader = self.reader.get_or_insert_with(|| {
            let since = first_held_entry(&snapshot.entries, &cables);
            Reader::of_cables(cables, since)
        });
        let mut handshakes = reader.read(snapshot);
        let has_unexplained = handshakes.iter().any(|it| it.occasion.is_none());
        handshakes.retain(|it| it.occasion.is_some() || Some(it.key) == self.shown);
        let known: BTreeSet<_> = self.stepped.iter().map(|known| known.key).collect();
        (self.followers, self.stepped) = handshakes.into_iter().partition(|handshake| {
            self.passes_followers(snapshot, &handshake.first.connection.cable)
                && handshake.occasion.as_ref().is_some_and(Occasion::follows)
        });
        self.told = None;
        let has_turned = self.turn_to_new(&known, outbox);
        self.next = self.find_next(snapshot, has_unexplained);
        self.next_follower = self.find_next_follower(snapshot, has_unexplained);
        has_turned
    }

    /// Keeps the results of the messages that all subscribers had got in the last snapshot before an edit.
    fn keep_finished_diagrams(&mut self, last: &Snapshot) {
        self.before_edit.retain(|key, _| self.stepped.iter().any(|it| it.key == *key));
        for handshake in self.stepped.iter().filter(|handshake| !handshake.is_open()) {
            let told = handshake.explain(last, &self.followers);
            if !told.is_copy_pending
                && told.receipts.iter().all(|(_, it)| it.live + it.retained > 0)
            {
                self.before_edit.entry(handshake.key).or_insert(told);
            }
        }
    }

    fn passes_followers(&self, snapshot: &Snapshot, cable: &CableName) -> bool {
        self.is_users
            && snapshot.cables.iter().any(|it| it.name == *cable && it.is_in_slow_motion())
    }

    /// Turns to the first waiting handshake that is not `known`, if the user has acted since the
    /// shown one has ended.
    fn turn_to_new(&mut self, known: &BTreeSet<HandshakeKey>, outbox: &Outbox) -> bool {
        let has_acted = self.shown.is_none() || self.shown_after != outbox.sent();
        // A resend comes before any new message, unless its sender has forgotten it.
        let goes_on = |shown: &Handshake| {
            shown.is_open() && !(shown.is_interrupted() && outbox.has_just_published())
        };
        if !has_acted || self.is_wanted && self.shown().is_some_and(goes_on) {
            return false;
        }
        let new = self.stepped.iter().find(|it| it.held().is_some() && !known.contains(&it.key));
        let Some(new) = new else { return false };
        self.turn_to(new.key, outbox);
        self.is_wanted = outbox.has_just_published();
        true
    }

    fn oldest_waiting(&self) -> Option<&Handshake> {
        self.stepped.iter().find(|handshake| handshake.held().is_some())
    }

    fn turn_to(&mut self, key: HandshakeKey, outbox: &Outbox) {
        self.shown = Some(key);
        self.is_wanted = true;
        self.shown_after = outbox.sent();
    }

    /// The packet of the shown handshake, or else of the oldest one. A packet of no known handshake,
    /// such as a CONNECT under a plain hold, comes last.
    fn find_next(&self, snapshot: &Snapshot, has_unexplained: bool) -> Option<NextPacket> {
        let shown = self.shown().filter(|shown| shown.held().is_some());
        if let Some(handshake) = shown.or_else(|| self.oldest_waiting()) {
            return NextPacket::at(snapshot, handshake.held()?, Some(handshake.key));
        }
        let mut held = snapshot.lab.held.iter().enumerate();
        let (index, _) = held.find(|(index, packet)| {
            needs_release(snapshot, packet) && !has_unexplained && !self.follows(snapshot, *index)
        })?;
        NextPacket::at(snapshot, index, None)
    }

    /// Whether the held packet with this index passes by itself: one of a follower, or the
    /// acknowledgement of a message from before slow motion.
    fn follows(&self, snapshot: &Snapshot, index: usize) -> bool {
        let packet = &snapshot.lab.held[index];
        let holds = |all: &[Handshake]| all.iter().any(|handshake| handshake.holds(index));
        let is_acknowledgement = packet.packet().is_some_and(|it| it.kind() != PacketKind::PUBLISH);
        self.passes_followers(snapshot, &packet.connection.cable)
            && (holds(&self.followers) || is_acknowledgement && !holds(&self.stepped))
    }

    /// The last of the packets at the head of one queue that pass by themselves.
    fn find_next_follower(&self, snapshot: &Snapshot, has_unexplained: bool) -> Option<NextPacket> {
        if has_unexplained {
            return None;
        }
        let mut blocked = BTreeSet::new();
        let mut last = None;
        for (index, packet) in snapshot.lab.held.iter().enumerate() {
            let queue = (packet.connection.number, packet.direction);
            if blocked.contains(&queue) || !needs_release(snapshot, packet) {
                continue;
            }
            if last.is_none_or(|(other, _)| other == queue) && self.follows(snapshot, index) {
                last = Some((queue, index));
            } else {
                blocked.insert(queue);
            }
        }
        NextPacket::at(snapshot, last?.1, None)
    }

    /// Passes the next packet, or ends the connection at it.
    pub(crate) fn step(&mut self, step: Step, snapshot: &Snapshot, outbox: &Outbox) {
        if let Some(release) = &self.under_way {
            // The second click of a double click is not meant for the next packet.
            if release.is_of_followers {
                self.postponed = Some(step);
            }
            return;
        }
        let Some(next) = &self.next else { return };
        self.under_way = Release::of_step(step, next, snapshot, outbox);
        self.is_users = true;
        if let Some(key) = next.handshake.or(self.shown) {
            self.turn_to(key, outbox);
        }
    }

    pub(crate) fn play_or_pause(&mut self, ctx: &Context) {
        let now = ctx.input(|input| input.time);
        self.plays_next_at = if self.is_playing() { None } else { Some(now + PLAY_TIME) };
    }

    fn play_on(&mut self, ctx: &Context, snapshot: &Snapshot, outbox: &Outbox) {
        let Some(due) = self.plays_next_at else { return };
        let now = ctx.input(|input| input.time);
        let is_paused = snapshot.run_status.as_ref().is_some_and(|run| !run.playing);
        if is_paused || self.next.is_none() {
            // The time of the next packet begins when it is there.
            self.plays_next_at = Some(f64::INFINITY);
            return;
        }
        let mut due = due.min(now + PLAY_TIME);
        if due <= now {
            self.step(Step::Next, snapshot, outbox);
            due = now + PLAY_TIME;
        }
        self.plays_next_at = Some(due);
        ctx.request_repaint_after(Duration::from_secs_f64(due - now));
    }
}

/// The entry with which the first of these cables began to hold packets, as far as it is kept.
fn first_held_entry(log: &EntryLog, cables: &BTreeSet<CableName>) -> u64 {
    let mut missing = cables.clone();
    let mut first = log.last_number();
    for entry in log.iter().rev() {
        if let Event::Cable { cable, command: CableCommand::Set(fault) } = &entry.event
            && matches!(fault.kind, FaultKind::Hold(_))
            && missing.remove(cable)
        {
            first = entry.number;
        }
        if missing.is_empty() {
            break;
        }
    }
    first
}
