//! The first question of the [judge](super): is what the Lab says about messages true? This file
//! compares each hop of the journeys, the counts and the window's header with the [`Truth`].

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use twinboard_configuration::conf::scenario::BreachKind;
use twinboard_execution::trace::Entry;
use twinboard_execution::verdict::Verdict;
use twinboard_execution::verdict::account::HopCause;
use twinboard_execution::verdict::journey::Origin;
use twinboard_execution::verdict::journey::{Beginning, Hop, HopState, Journey, Loss, Visit};
use twinboard_execution::verdict::ledger::Ledger;
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::snapshot::RunState;
use twinboard_messaging::broker::event::DropReason;
use twinboard_messaging::broker::status::SessionStatus;
use twinboard_messaging::cable::CableState;
use twinboard_messaging::program::console;

use super::clients::WATCHER;
use super::promises::broker_name;
use super::truth::{Item, Truth};
use crate::gui::context::view::ViewContext;
use crate::gui::lab::verdict::Verdict as Header;
use crate::gui::texts::event_text::Level;

/// A failed check. Failures with the same `kind` are reported together.
#[derive(Debug)]
pub(super) struct Falsehood {
    pub kind: &'static str,
    pub details: String,
}

/// Fails unless the condition `holds`. `kind` says what is wrong then.
pub(super) fn ensure(
    holds: bool,
    kind: &'static str,
    details: impl std::fmt::Debug,
) -> Result<(), Falsehood> {
    if holds { Ok(()) } else { Err(Falsehood { kind, details: format!("{details:?}") }) }
}

/// What earlier snapshots have claimed, and later events could refute.
#[derive(Default)]
pub(super) struct Claims {
    /// What was called lost at some time, and how.
    called_lost: BTreeMap<Item, HopState>,
    /// What the account has called missed at some time, and why.
    pub called_missed: BTreeMap<Item, HopCause>,
}

impl Claims {
    /// Checks all claims of one snapshot. Returns how many hops were compared with the truth.
    pub(super) fn check(
        &mut self,
        snapshot: Arc<Snapshot>,
        truth: &Truth,
    ) -> Result<usize, Falsehood> {
        let cx = ViewContext::new(snapshot);
        check_breaches(&cx.verdict, truth)?;
        check_header(&cx, truth)?;
        // The packets that a frozen node has not read are still in flight.
        if cx.hosts.iter().flat_map(|host| &host.nodes).any(|node| *node.run() == RunState::Frozen)
        {
            return Ok(0);
        }
        let claimed = ClaimedHops::read(&cx, truth)?;
        self.check_received(&claimed, truth)?;
        claimed.check_queued(truth)?;
        check_counts(&cx, truth)?;
        Ok(claimed.states_by_item.values().map(Vec::len).sum())
    }

    /// What has really arrived must be called delivered, and must never have been called lost,
    /// unless it came as a retained copy.
    fn check_received(&mut self, claimed: &ClaimedHops, truth: &Truth) -> Result<(), Falsehood> {
        let ClaimedHops { states_by_item, traceable, copied, refused } = claimed;
        for (item, states) in states_by_item.iter().filter(|(item, _)| traceable.contains(&item.1))
        {
            if states.iter().all(HopState::is_loss) {
                self.called_lost.insert(item.clone(), states[0].clone());
            }
        }
        for (item, retain_flags) in
            truth.received.iter().filter(|(item, _)| traceable.contains(&item.1))
        {
            // A broker that was handed a message and refused it does not have it.
            let is_lost =
                states_by_item.get(item).is_some_and(|all| all.iter().any(HopState::is_loss));
            if is_lost && refused.contains(&item.1) {
                continue;
            }
            // Its library may wait for a PUBREL, or its process was killed before it read the packet.
            if truth.is_missed_by_program(item) {
                continue;
            }
            // A bridge discards what the subscription of an earlier rule has brought.
            let is_claimed = states_by_item.get(item).into_iter().flatten().any(|state| {
                *state == HopState::Delivered
                    || (matches!(state, HopState::NoRule { .. }) && truth.has_no_rule_for(item))
            });
            ensure(
                is_claimed,
                "received, but not called delivered",
                (item, states_by_item.get(item)),
            )?;
            let is_copy = copied.contains(item) || retain_flags.iter().all(|retain| *retain);
            let loss = self.called_lost.get(item);
            // The loss at one broker stands, and the client has got the message from another.
            let is_from_another = is_lost && truth.clients.moved.contains(&item.0);
            let is_restored = truth.may_be_from_backlog(item) || truth.in_older_copy.contains(item);
            ensure(
                loss.is_none() || is_copy || is_from_another || is_restored,
                "called lost, and then received",
                (item, loss),
            )?;
        }
        Ok(())
    }
}

/// What the journeys of one snapshot claim.
struct ClaimedHops {
    /// The states that the journeys give to each message for each session.
    states_by_item: BTreeMap<Item, Vec<HopState>>,
    /// The contents that belong to only one message, which has reached its first broker.
    traceable: BTreeSet<Bytes>,
    /// What has travelled as a retained copy.
    copied: BTreeSet<Item>,
    /// The contents that some broker has refused.
    refused: BTreeSet<Bytes>,
}

impl ClaimedHops {
    /// Collects the claims. Fails at the first hop whose state is false.
    fn read(cx: &ViewContext, truth: &Truth) -> Result<Self, Falsehood> {
        let mut states_by_item = BTreeMap::<_, Vec<_>>::new();
        let mut traceable = BTreeSet::new();
        let mut copied = BTreeSet::new();
        let mut refused = BTreeSet::new();
        for journey in journeys(cx) {
            let content = journey.payload.clone();
            for (hop, visit) in
                journey.hops.iter().filter_map(|hop| Some((hop, journey.visit_of(hop)?)))
            {
                let item = hop.to.session().map(|client| (client.clone(), content.clone()));
                let details = (visit.broker.name(), hop.to.session(), &content, &hop.state);
                if let Some(kind) = false_claim(cx, truth, &journey, visit, hop, item.as_ref()) {
                    return Err(Falsehood { kind, details: format!("{details:?}") });
                }
                let Some(item) = item else { continue };
                // The judge takes this from the journey, but only for a message that was published to be retained.
                let is_copy = journey.way_to(hop).iter().any(|hop| hop.is_retained);
                if is_copy && truth.retained.contains(&content) {
                    copied.insert(item.clone());
                }
                states_by_item.entry(item).or_default().push(hop.state.clone());
            }
            if journey.hops.iter().any(|hop| matches!(hop.state, HopState::Refused(_)))
                || journey.visits.iter().any(|visit| !visit.is_accepted)
            {
                refused.insert(content.clone());
            }
            if truth.is_unique(&content)
                && journey
                    .hops
                    .iter()
                    .any(|hop| hop.visit.is_none() && hop.state == HopState::Delivered)
            {
                traceable.insert(content);
            }
        }
        Ok(Self { states_by_item, traceable, copied, refused })
    }

    /// What is really in the queue of a serving broker must have a hop whose state allows for that.
    fn check_queued(&self, truth: &Truth) -> Result<(), Falsehood> {
        let Self { states_by_item, traceable, .. } = self;
        for held in truth.held.iter().filter(|held| traceable.contains(&held.item.1)) {
            let states = states_by_item.get(&held.item).map_or(&[][..], Vec::as_slice);
            let is_claimed = states.iter().any(|state| match state {
                // A dropped packet is sent again only on a new connection, and a clean session ends before that.
                HopState::InFlight | HopState::Silenced | HopState::Lost(Loss::OnCable) => {
                    !held.is_offline
                }
                state => !state.is_loss() && !state.is_unwanted(),
            });
            // A broker that computes can hold the copy for a client that has missed the original.
            let was_away = truth.computes() && states == [HopState::Dropped(DropReason::Away)];
            // A copy gets its hop when it is sent. Until then, the journey must not deny it.
            let may_be_copy = held.may_be_copy
                || was_away && held.retain && truth.retained.contains(&held.item.1)
                || states.is_empty() && truth.is_retained_from_before_rule(&held.item)
                || truth.retained.contains(&held.item.1) && truth.may_have_lost_state;
            let holds = is_claimed || may_be_copy || !truth.serving.contains(&held.broker);
            ensure(holds, "in a queue, but not called queued", (held, states))?;
        }
        Ok(())
    }
}

/// The journeys to check: those of the console's messages, and the newest others. The older ones were checked before.
pub(super) fn journeys(cx: &ViewContext) -> impl Iterator<Item = Journey> {
    let beginnings = cx.lab.journeys.since(0).rev().filter(Beginning::is_message).enumerate();
    let is_of_console = |origin: &Origin| match origin {
        Origin::Client(client) => console::is_client(client.name()),
        _ => false,
    };
    let chosen =
        beginnings.filter(move |(age, beginning)| *age < 60 || is_of_console(beginning.origin));
    chosen.filter_map(|(_, beginning)| cx.follower().journey(beginning.key))
}

/// What is false about the state of a hop.
fn false_claim(
    cx: &ViewContext,
    truth: &Truth,
    journey: &Journey,
    visit: &Visit,
    hop: &Hop,
    item: Option<&Item>,
) -> Option<&'static str> {
    let broker = visit.broker.as_board()?;
    let content = journey.payload.clone();
    // Whether the broker had such a session each time when it read the message.
    let always_had = |fits: &dyn Fn(&SessionStatus) -> bool| {
        let reads = truth.read.get(&(broker.clone(), content.clone())).into_iter().flatten();
        let mut reads = reads.filter(|(at, _)| *at >= visit.at).peekable();
        reads.peek().is_some() && reads.all(|(_, sessions)| sessions.iter().any(fits))
    };
    let is_receiver = |session: &SessionStatus| Some(&session.client) == hop.to.session();
    let subscribes = |session: &SessionStatus| {
        session.subscriptions.iter().any(|(filter, _)| filter.matches(&visit.topic))
    };
    let cable = |name| cx.cables.iter().find(|cable| Some(cable.name.as_str()) == name);
    let name = hop.to.cable().or_else(|| hop.to.session()?.as_str().strip_prefix(WATCHER));
    let is_silent = || cable(name).is_some_and(|cable| cable.state == CableState::Silent);
    let is_silent_behind_balancer = || {
        cx.hosts
            .iter()
            .flat_map(twinboard_execution::world::snapshot::HostView::balancers)
            .flat_map(|balancer| &balancer.targets)
            .any(|target| target.host == *broker && target.state == CableState::Silent)
    };
    let (is_false, kind) = match &hop.state {
        HopState::Delivered => {
            (!truth.received.contains_key(item?), "called delivered, but not received")
        }
        HopState::Queued => (!truth.holds(item?), "called queued, but in no queue"),
        HopState::NoSubscriber => (
            always_had(&|session| !session.is_link && subscribes(session)),
            "there was a subscriber",
        ),
        HopState::Diverged => (
            !truth.is_pair_apart && truth.both_serve().is_none(),
            "the machines have the same state",
        ),
        HopState::Unacknowledged => (
            truth.is_unique(&content)
                && journey.visits.iter().filter(|other| other.broker == visit.broker).count() == 1
                && !truth.not_promised.contains(&content)
                && truth.has_acknowledged(broker, &content),
            "it was acknowledged",
        ),
        HopState::Lost(Loss::NoSession { .. } | Loss::SessionLost) => (
            always_had(&|session| is_receiver(session) && subscribes(session)),
            "there was a session",
        ),
        HopState::Dropped(DropReason::Away) => {
            let is_online = |session: &SessionStatus| {
                is_receiver(session) && session.connected && subscribes(session)
            };
            // A broker that computes, or its standby, may accept the message after its receiver has left.
            let broker = broker_name(&cx.system, broker);
            let has_stayed = truth
                .reads_and_acceptances_at(&broker, &content)
                .into_iter()
                .filter(|(at, _)| *at >= visit.at)
                .all(|(_, sessions)| sessions.iter().any(is_online));
            let has_left = truth.qos0_uncomputed_at_leave.contains(&(broker, item?.clone()));
            (always_had(&is_online) && has_stayed && !has_left, "the receiver was not offline")
        }
        HopState::Silenced => {
            (!is_silent() && !is_silent_behind_balancer(), "the cable is not cut")
        }
        HopState::Held(name) => {
            (!cable(Some(name.as_str()))?.is_holding(), "the cable holds nothing")
        }
        HopState::InFlight => (is_silent(), "a silent cut is not named"),
        HopState::Unknown | HopState::UnknownSubscriptions => (true, "called unknown"),
        _ => return None,
    };
    is_false.then_some(kind)
}

/// The verdict must count at least the real losses and queues, and invent no queued message.
fn check_counts(cx: &ViewContext, truth: &Truth) -> Result<(), Falsehood> {
    let counts = cx.verdict.counts;
    let held: Vec<_> = truth.owed().filter(|item| truth.holds(item)).collect();
    let gone: Vec<_> = truth.owed().filter(|item| !truth.may_still_arrive(item)).collect();
    let pending = counts.waiting + counts.under_way + counts.stalled;
    // What a pair has lost is certain only when its machines meet again.
    let undecided = if truth.is_pair_apart { pending } else { 0 };
    ensure(
        counts.lost + undecided >= gone.len() as u64,
        "lost, but not counted",
        (&gone, counts.lost),
    )?;
    ensure(pending >= held.len() as u64, "queued, but not counted", (&held, pending))?;
    let holds =
        counts.waiting <= (truth.held.len() + truth.in_cables.len()) as u64 || truth.is_pair_apart;
    ensure(holds, "more are counted than are queued", counts.waiting)
}

/// The window's header must not be green during a split brain, or after a promised message is lost.
fn check_header(cx: &ViewContext, truth: &Truth) -> Result<(), Falsehood> {
    let losses: Vec<_> = cx.lost_states().iter().collect();
    let header = Header::of(cx, &cx.lab.account, &[], &losses, |_, holds| holds);
    if header.level != Level::Good {
        return Ok(());
    }
    ensure(truth.both_serve().is_none(), "green while both machines serve", &header.text)?;
    let broken = truth.owed().find(|item| !truth.may_still_arrive(item));
    ensure(broken.is_none(), "green with a broken promise", broken)
}

/// Twinboard's broker violates no rule of MQTT, and keeps its promises as long as it has its state.
pub(super) fn check_breaches(verdict: &Verdict, truth: &Truth) -> Result<(), Falsehood> {
    for breach in &verdict.breaches {
        let (holds, kind) = match breach.kind {
            // A client of the console may have overwritten the state of a board.
            BreachKind::Shows | BreachKind::Disagree => continue,
            BreachKind::Conduct | BreachKind::Claims | BreachKind::Loop => {
                (false, "a false violation")
            }
            BreachKind::Lost | BreachKind::Forgot => (truth.may_have_lost_state, "a false loss"),
            BreachKind::Doubled | BreachKind::Reordered => {
                (truth.may_have_lost_state, "a false duplicate or order")
            }
        };
        ensure(holds, kind, &breach.description)?;
    }
    Ok(())
}

/// A trace that is written and read again gives the verdict and the account of its run.
pub(super) fn check_saved_trace(trace: &[Arc<Entry>], run: &Snapshot) -> Result<(), Falsehood> {
    let mut ledger = Ledger::default();
    for entry in trace {
        let line = serde_json::to_string(entry).expect("JSON");
        ledger.record(&Arc::new(serde_json::from_str(&line).expect("an entry")));
    }
    let summary = |verdict: &Verdict| {
        let breaches: Vec<_> =
            verdict.breaches.iter().map(|breach| breach.description.clone()).collect();
        (verdict.counts, breaches, verdict.notes.clone())
    };
    let saved = ledger.final_verdict().as_deref().map(summary);
    let of_run = Some(summary(&run.verdict));
    let accounts = (ledger.final_account(), &run.lab.account);
    ensure(accounts.0 == *accounts.1, "the saved trace has another account", &accounts)?;
    ensure(saved == of_run, "the saved trace has another verdict", (&saved, &of_run))
}
