//! Follows one change, such as a click on a sensor, from its owner to the programs that should show
//! it. It says that the change was delivered, or where it has stopped and why. `fate.rs` uses this
//! for the captions in the window.
//!
//! A change may need several [`Journey`]s, because a viewer may publish the state again for others.
//! If several hops have not arrived, the one nearest to the viewer that misses the change is the
//! explanation.

use std::collections::BTreeMap;
use std::time::Duration;

use twinboard_configuration::conf::node_switch::NodeSwitch;
use twinboard_configuration::system::HostName;
use twinboard_messaging::mqtt::{BridgeRule, QoS};
use twinboard_messaging::text::capitalized;

use super::AboutMosquitto;
use super::scene::{Caption, Tone};
use crate::trace::{Endpoint, names};
use crate::verdict::account::{Exception, Outcome, SubscriberAccount, SubscriberName, Via};
use crate::verdict::journey::{
    Beginning, Hop, HopState, Journey, JourneyKey, Loss, Origin, Receiver, text,
};
use crate::world::reading::follower::Follower;
use crate::world::snapshot::ProgramView;
use crate::world::{Snapshot, is_at_rest};

/// The messages that carry one change.
pub(super) struct Way<'a> {
    /// Looks up journeys in a snapshot of the system.
    pub follower: &'a Follower<'a>,
    /// None for a device, whose change is known only by its message.
    pub owner: Option<&'a ProgramView>,
    /// The programs that should get it.
    viewers: Vec<&'a ProgramView>,
    pub began: Duration,
    /// The owner's message, and then those with which viewers pass it on.
    pub journeys: Vec<Journey>,
}

/// Where a change is, and since when.
pub(super) struct Position {
    pub caption: Caption,
    pub since: Duration,
    /// The state of the hop that the caption describes, if there is such a hop.
    pub state: Option<HopState>,
    /// The message and the receiver of that hop, if it has not arrived.
    pub blocked_hop: Option<(JourneyKey, Receiver)>,
}

impl Position {
    /// A position that no hop describes.
    pub(super) fn new(caption: Caption, since: Duration) -> Self {
        Self { caption, since, state: None, blocked_hop: None }
    }
}

/// The first message that a program has published with the entry `first` or later, and that `fits`.
pub(super) fn next_message(
    snapshot: &Snapshot,
    program: &ProgramView,
    first: u64,
    fits: impl Fn(&Beginning<'_>) -> bool,
) -> Option<JourneyKey> {
    let origin = Origin::Client(Endpoint::Program(program.name.clone()));
    let mut messages = snapshot
        .lab
        .journeys
        .since(first)
        .filter(|message| *message.origin == origin && message.is_message());
    Some(messages.find(fits)?.key)
}

impl<'a> Way<'a> {
    pub(super) fn new(
        follower: &'a Follower<'a>,
        owner: Option<&'a ProgramView>,
        viewers: Vec<&'a ProgramView>,
        began: Duration,
        first: Option<JourneyKey>,
    ) -> Self {
        let journeys = first.and_then(|key| follower.journey(key)).into_iter().collect();
        Self { follower, owner, viewers, began, journeys }
    }

    fn snapshot(&self) -> &'a Snapshot {
        self.follower.snapshot
    }

    /// The part at which a caption stands if no hop has a better one.
    fn place(&self, viewer: Option<&'a ProgramView>) -> &'a str {
        viewer
            .or(self.owner)
            .or(self.viewers.first().copied())
            .map_or("", |program| program.name.as_str())
    }

    /// Adds the messages with which viewers pass on the states that they have received.
    pub(super) fn follow_republications(&mut self) {
        for viewer in self.viewers.clone() {
            let republishes =
                !viewer.state.remote_sensors.is_empty() && !viewer.setup.facts.publishes.is_empty();
            if republishes
                && let Some((_, hop)) = self.arrival(viewer)
                && let Some((entry, _)) = hop.arrival()
                && let Some(key) = next_message(self.snapshot(), viewer, entry.number, |_| true)
                && let Some(journey) = self.follower.journey(key)
            {
                self.journeys.push(journey);
            }
        }
    }

    /// The hop by which the change has reached a program.
    pub(super) fn arrival(&self, viewer: &ProgramView) -> Option<(&Journey, &Hop)> {
        self.journeys.iter().find_map(|journey| Some((journey, journey.delivery_to(&viewer.name)?)))
    }

    /// The position of the change as its journeys alone tell it: where it waits or was lost, or
    /// else who has received it.
    pub(super) fn end(&self) -> Position {
        let topic = self.journeys.first().map(|journey| &journey.topic);
        let wants = |viewer: &ProgramView| {
            let mut filters = viewer.setup.facts.subscribes.iter().map(|(filter, _)| filter);
            filters.any(|filter| {
                filter.group().is_none() && topic.is_some_and(|topic| filter.matches(topic))
            })
        };
        let reached = self
            .viewers
            .iter()
            .filter_map(|viewer| Some((*viewer, self.arrival(viewer)?.1.arrived_at()?)));
        let (viewers, times): (Vec<_>, Vec<_>) = reached.unzip();
        // The first subscriber that lacks the message is explained, if a hop says why.
        let mut missing = self.viewers.iter().copied();
        let missing = missing.find(|viewer| wants(viewer) && self.arrival(viewer).is_none());
        let is_wanted = missing.is_some();
        let missing = missing.filter(|missing| self.blocking_hop(Some(missing)).is_some());
        let has_trouble = missing.is_some()
            || self.blocking_hop(None).is_some_and(|(_, hop)| !hop.state.is_unwanted());
        match times.into_iter().max() {
            None if !has_trouble
                && !is_wanted
                && let Some(position) = self.end_without_viewers() =>
            {
                position
            }
            None => self.stop(missing),
            Some(last) if !has_trouble => self.delivered(&viewers, last),
            // Some viewers have it and others do not, so the caption says both.
            Some(_) => {
                let mut position = self.stop(missing);
                let delivered = text::delivered(&self.names(&viewers));
                let why = &mut position.caption.why;
                if !why.is_empty() {
                    why.push(' ');
                }
                why.push_str("It was ");
                why.push_str(&delivered);
                why.push('.');
                position
            }
        }
    }

    /// The position of a message that only clients from outside have received, or only its publisher.
    fn end_without_viewers(&self) -> Option<Position> {
        let journey = self.journeys.first()?;
        let system = &self.snapshot().system;
        let delivered = journey.hops.iter().filter(|hop| {
            hop.state == HopState::Delivered && matches!(hop.to, Receiver::Client { .. })
        });
        let (outside, own): (Vec<_>, Vec<_>) =
            delivered.partition(|hop| hop.to.program().is_none());
        let (hop, tone, words) = if let Some(hop) = outside.last() {
            let names: Vec<_> = outside.iter().map(|hop| text::receiver(&hop.to, system)).collect();
            (hop, Tone::Delivered, text::delivered(&names))
        } else if self.blocking_hop(None).is_none() {
            (own.first()?, Tone::Ends, "no other client subscribes to it".to_owned())
        } else {
            return None;
        };
        let caption = Caption::at(journey.visit_of(hop)?.broker.name(), tone, format!(": {words}"));
        Some(Position::new(caption, hop.arrived_at()?))
    }

    fn names(&self, programs: &[&ProgramView]) -> Vec<String> {
        let system = &self.snapshot().system;
        programs.iter().map(|program| names::part(system, program.name.as_str())).collect()
    }

    /// The position of a change that has reached these viewers, the last of them `at` this time.
    pub(super) fn delivered(&self, viewers: &[&ProgramView], at: Duration) -> Position {
        let system = &self.snapshot().system;
        let names = self.names(viewers);
        let took = at.saturating_sub(self.began);
        let mut arrivals = viewers.iter().filter_map(|viewer| self.arrival(viewer));
        let why = if took < Duration::from_secs(1) {
            format!("It took {:.0} ms.", (took.as_secs_f64() * 1_000.0).ceil())
        } else if self.journeys.iter().flat_map(Journey::stops).any(|hop| hop.state.is_loss())
            && arrivals.clone().next().is_none()
        {
            format!(
                "Its message was lost, but another one has brought the state after {:.0} s.",
                took.as_secs_f64()
            )
        } else {
            let delay = arrivals.find_map(|(journey, hop)| {
                text::delay(journey, &journey.way_to(hop), took, system)
            });
            delay.unwrap_or_else(|| format!("It arrived after {:.0} s.", took.as_secs_f64()))
        };
        let place = viewers.last().map_or("", |viewer| viewer.name.as_str());
        let caption = Caption::at(place, Tone::Delivered, format!(": {}", text::delivered(&names)));
        Position { state: Some(HopState::Delivered), ..Position::new(caption.because(why), at) }
    }

    /// Why the change has not reached `viewer`, or, without one, anybody.
    pub(super) fn stop(&self, viewer: Option<&ProgramView>) -> Position {
        let stop = self.blocking_hop(viewer);
        let since = stop.and_then(|(journey, hop)| {
            hop.entries.last().map(|entry| entry.at).or(journey.visit_of(hop).map(|visit| visit.at))
        });
        let caption = match stop {
            Some((journey, hop))
                if hop.state.is_unwanted() && self.has_lost_its_prefix(journey) =>
            {
                self.prefix_is_gone(journey, viewer)
            }
            Some((journey, hop)) if self.has_ended_without_miss(hop) => {
                let system = &self.snapshot().system;
                let name = text::receiver(&hop.to, system);
                let words = format!(": not delivered to {name}, whose session has ended");
                let caption = Caption::of_hop(journey, hop, &hop.state, system);
                Caption { tone: Tone::Ends, words, ..caption }
                    .because("That does not count as a missed message.")
            }
            Some((journey, hop)) if hop.state != HopState::InFlight => {
                Caption::of_hop(journey, hop, &hop.state, &self.snapshot().system)
            }
            _ => self.renamed_away(viewer).unwrap_or_else(|| self.under_way(viewer)),
        };
        let last = self.journeys.last().map_or(self.began, |journey| journey.began);
        Position {
            caption,
            since: since.unwrap_or(last),
            state: stop.map(|(_, hop)| hop.state.clone()),
            blocked_hop: stop.map(|(journey, hop)| (journey.key, hop.to.clone())),
        }
    }

    /// Whether a hop has ended with the session of a client for which the account does not count the
    /// message, for example because the client has not come back.
    fn has_ended_without_miss(&self, hop: &Hop) -> bool {
        let Receiver::Client { id, .. } = &hop.to else { return false };
        hop.state == HopState::Lost(Loss::SessionEnded)
            && self.all_exceptions().all(|(subscriber, _)| subscriber.session.client != *id)
    }

    /// The caption of a message that a bridge has renamed with a prefix which the user has since
    /// removed.
    fn prefix_is_gone(&self, journey: &Journey, viewer: Option<&ProgramView>) -> Caption {
        let (tone, why) = if journey.visits.iter().all(|visit| visit.retain) {
            (Tone::Waits, "The bridge brings the retained message when it connects again.")
        } else {
            (Tone::Lost, "It is not retained, so only a new message brings the state.")
        };
        Caption::at(self.place(viewer), tone, ": sent with a prefix that is gone now").because(why)
    }

    /// Explains a message that a bridge has brought to the broker of `viewer` under a topic that no
    /// viewer subscribes to. No hop says that if another client, such as a subscriber to `#`, has
    /// received it there.
    fn renamed_away(&self, viewer: Option<&ProgramView>) -> Option<Caption> {
        let board = self.snapshot().broker_of(viewer?)?;
        let journey = self.journeys.last()?;
        let visit = journey.visits.iter().find(|visit| visit.broker.as_board() == Some(board))?;
        let before = journey.renamed_from(visit)?;
        let mut subscriptions = self.viewers.iter().flat_map(|other| &other.setup.facts.subscribes);
        if subscriptions.any(|(filter, _)| filter.matches(&visit.topic)) {
            return None;
        }
        if self.has_lost_its_prefix(journey) {
            return Some(self.prefix_is_gone(journey, viewer));
        }
        let name = names::part(&self.snapshot().system, viewer?.name.as_str());
        let why = format!(
            "The prefix of a bridge's rule changed {before} to {}, and {name} does not subscribe to that topic.",
            visit.topic
        );
        Some(
            Caption::at(board, Tone::Ends, format!(": renamed, and not sent to {name}"))
                .because(why),
        )
    }

    /// Whether a bridge has renamed the message, and no rule would do that any more.
    fn has_lost_its_prefix(&self, journey: &Journey) -> bool {
        let bridges =
            self.snapshot().system.brokers().flat_map(|(.., broker)| &broker.settings.bridges);
        journey.visits.iter().any(|visit| journey.renamed_from(visit).is_some())
            && !bridges.flat_map(|bridge| bridge.rules.iter()).any(BridgeRule::has_prefix)
    }

    /// Of the hops that have not arrived, the one that is nearest to `viewer`; without a viewer,
    /// the worst one.
    fn blocking_hop(&self, viewer: Option<&ProgramView>) -> Option<(&Journey, &Hop)> {
        let distances =
            distances(self.snapshot(), viewer.and_then(|viewer| self.snapshot().broker_of(viewer)));
        let stops =
            self.journeys.iter().flat_map(|journey| journey.stops().map(move |hop| (journey, hop)));
        let ranked = stops.filter_map(|(journey, hop)| {
            let distance =
                viewer.map_or(Some(0), |viewer| self.distance(journey, hop, viewer, &distances))?;
            let rank = (distance, self.has_ended_without_miss(hop), cause_rank(journey, hop));
            Some((rank, (journey, hop)))
        });
        Some(ranked.min_by_key(|(rank, _)| *rank)?.1)
    }

    /// How far from `viewer` a hop ends; none if it does not lead there. The number serves only for
    /// ranking: 0 is the viewer, 1 a publisher's hop or a viewer that would publish the state
    /// again. Brokers and bridges then alternate, from the viewer's broker outwards.
    fn distance(
        &self,
        journey: &Journey,
        hop: &Hop,
        viewer: &ProgramView,
        distances: &BTreeMap<&HostName, usize>,
    ) -> Option<usize> {
        let bridges_from = |broker: &Endpoint| {
            if distances.is_empty() { Some(0) } else { distances.get(broker.as_board()?).copied() }
        };
        let here = journey.visit_of(hop).and_then(|visit| bridges_from(&visit.broker));
        match &hop.to {
            Receiver::Client { program: Some(name), .. } if *name == viewer.name => Some(0),
            Receiver::Client { program, .. } => {
                let republishes = |other: &&ProgramView| {
                    Some(&other.name) == program.as_ref() && !other.setup.facts.publishes.is_empty()
                };
                if self.viewers.iter().any(republishes) && !hop.state.is_unwanted() {
                    Some(1)
                } else {
                    None
                }
            }
            Receiver::Broker { .. } => Some(1),
            Receiver::Nobody => Some(2 + 2 * here?),
            Receiver::Bridge { to, .. } => {
                let there = bridges_from(to)?;
                if there <= here? { Some(3 + 2 * there) } else { None }
            }
        }
    }

    /// Explains from the state of the system why the change has not arrived, when no hop does.
    fn under_way(&self, viewer: Option<&ProgramView>) -> Caption {
        let snapshot = self.snapshot();
        let place = self.place(viewer);
        let system = &snapshot.system;
        // The trace keeps only its newest entries, and may have forgotten the change.
        let is_old = snapshot.entries.iter().next().is_some_and(|first| first.at > self.began);
        // A held PUBLISH is not in the trace yet.
        let publishers = self
            .owner
            .into_iter()
            .chain(self.viewers.iter().copied().filter(|viewer| self.arrival(viewer).is_some()));
        if let Some(held) = publishers
            .map(|program| program.name.as_str())
            .find(|cable| self.follower.is_holding(cable))
        {
            let words = text::held(held, system);
            return Caption::at(held, Tone::Waits, format!(": {}", words.what)).because(words.why);
        } else if let Some(owner) = self.owner
            && (self.journeys.is_empty() || snapshot.has_unread_click(owner))
            && let Some(why) = snapshot.why_click_is_unused(owner)
        {
            return Caption::at(&owner.name, Tone::Waits, ": not published").because(why);
        } else if is_old && self.journeys.iter().all(|journey| !journey.is_complete) {
            return Caption::at(place, Tone::Waits, ": not known to be delivered")
                .because(text::FORGOTTEN);
        } else if let Some((subscriber, exception)) =
            self.exception(&[Outcome::Missed, Outcome::Unknown, Outcome::OnItsWay])
        {
            return self.caption_of(subscriber, exception);
        } else if is_at_rest(snapshot) {
            let why = "No broker has queued it, so only a new message can bring it there.";
            return Caption::at(place, Tone::Lost, ": not delivered").because(why);
        } else if let Some(owner) = self.owner
            && self.journeys.is_empty()
        {
            let name = names::part(system, owner.name.as_str());
            if !owner.run.is_alive() {
                let why = format!("{name} has ended before it could publish the state.");
                return Caption::at(&owner.name, Tone::Lost, ": never published").because(why);
            }
            let why = if owner.is_online() {
                format!("No message of {name} has reached its broker.")
            } else {
                format!("{name} is offline, and publishes the state when it is connected again.")
            };
            return Caption::at(&owner.name, Tone::Waits, ": not published yet").because(why);
        }
        Caption::at(place, Tone::Waits, ": not delivered yet")
            .because("No subscriber has received it so far.")
    }

    /// The first subscriber for which the change has one of these outcomes, as the account has it.
    fn exception(&self, outcomes: &[Outcome]) -> Option<(&'a SubscriberAccount, &'a Exception)> {
        outcomes.iter().find_map(|outcome| self.exceptions(*outcome).next())
    }

    fn exceptions(
        &self,
        outcome: Outcome,
    ) -> impl Iterator<Item = (&'a SubscriberAccount, &'a Exception)> {
        self.all_exceptions().filter(move |(_, it)| it.outcome() == outcome && !it.is_voluntary())
    }

    fn all_exceptions(&self) -> impl Iterator<Item = (&'a SubscriberAccount, &'a Exception)> {
        let lab = &self.snapshot().lab;
        self.journeys.iter().flat_map(|it| lab.journeys.exceptions(it.key, &lab.account))
    }

    /// Whether switches explain why the viewers have missed the change.
    fn is_missed_by_switches(&self) -> bool {
        let has_switches = |program: &ProgramView| {
            let node = self.snapshot().system.find(&program.name);
            node.is_some_and(|node| !NodeSwitch::all_of(node).is_empty())
        };
        let mut visits = self.journeys.iter().filter_map(|journey| journey.visits.first());
        let is_published_with_qos0 = visits.any(|visit| visit.qos == QoS::AtMostOnce);
        let mut misses = self
            .exceptions(Outcome::Missed)
            .filter(|(subscriber, _)| {
                self.viewers.iter().any(|it| subscriber.is_program(&it.name) && has_switches(it))
            })
            .peekable();
        misses.peek().is_some()
            && misses.all(|(_, miss)| match miss.cause.switch() {
                // On a bridge, its rule may have lowered the QoS.
                Some(NodeSwitch::Qos(_)) => {
                    miss.cause.via == Via::Subscriber || is_published_with_qos0
                }
                switch => switch.is_some(),
            })
    }

    fn sentence(&self, subscriber: &SubscriberAccount, exception: &Exception) -> String {
        let sentence = names::unquoted(&self.snapshot().system, &subscriber.sentence(exception));
        format!("{}.", capitalized(&sentence))
    }

    /// A caption at the hop that the account names.
    fn caption_of(&self, subscriber: &SubscriberAccount, exception: &Exception) -> Caption {
        let place = match (&exception.cause.via, &subscriber.name) {
            (Via::Bridge(cable), _) => cable.as_str(),
            (Via::Subscriber, SubscriberName::Program(name)) => name.as_str(),
            _ => exception.cause.broker.name(),
        };
        let name = names::unquoted(&self.snapshot().system, &subscriber.name.to_string());
        let caption = match exception.outcome() {
            Outcome::Missed => Caption::at(place, Tone::Lost, format!(": missed by {name}")),
            _ => Caption::at(place, Tone::Waits, ": not delivered yet"),
        };
        let is_of_switch = self.is_missed_by_switches();
        Caption { is_of_switch, ..caption }.because(self.sentence(subscriber, exception))
    }

    /// Adds a miss or a duplicate that no single hop shows. `is_shown` says that all tiles have the
    /// change, which another message may have brought.
    pub(super) fn with_account(&self, mut position: Position, is_shown: bool) -> Position {
        let Some((subscriber, exception)) = self.exception(&[Outcome::Missed, Outcome::Duplicated])
        else {
            return position;
        };
        let caption = &mut position.caption;
        if exception.outcome() == Outcome::Missed && !is_shown {
            if caption.tone != Tone::Lost {
                let about_mosquitto = caption.about_mosquitto;
                *caption = self.caption_of(subscriber, exception);
                if let Some(AboutMosquitto::WouldDeliver(reason)) = about_mosquitto {
                    caption.why += reason.sentence();
                    caption.about_mosquitto = about_mosquitto;
                }
            } else if position.state.is_some() {
                // A loss without a hop is in the viewer, such as a state that was overwritten.
                caption.is_of_switch = self.is_missed_by_switches();
            }
        } else if caption.tone == Tone::Delivered {
            caption.why = self.sentence(subscriber, exception);
            if exception.outcome() != Outcome::Missed {
                return position;
            }
            if let Some(viewer) = self.viewers.iter().find(|it| subscriber.is_program(&it.name)) {
                let name = names::part(&self.snapshot().system, viewer.name.as_str());
                caption.words = format!(": missed by {name}, but brought by another message");
            } else {
                caption.why.insert_str(0, "The state has arrived, but not each message. ");
            }
        }
        position
    }
}

/// How well a hop that has not arrived explains a missing message; lower is better. A loss or a
/// queue comes first, and a client that merely has other subscriptions last.
fn cause_rank(journey: &Journey, hop: &Hop) -> u8 {
    let is_renamed =
        || journey.visit_of(hop).is_some_and(|visit| journey.renamed_from(visit).is_some());
    match hop.state {
        HopState::InFlight | HopState::Unknown => 1,
        HopState::NoSubscriber if is_renamed() => 2,
        HopState::NoRule { .. } => 3,
        HopState::NoSubscriber | HopState::UnknownSubscriptions => 4,
        HopState::OtherTopics(_) => 5,
        _ => 0,
    }
}

/// How many bridges lie between each broker and `board`, whatever their rules are.
fn distances<'a>(
    snapshot: &'a Snapshot,
    board: Option<&'a HostName>,
) -> BTreeMap<&'a HostName, usize> {
    let crossings = snapshot.crossings().all;
    let mut found = BTreeMap::new();
    let mut next: Vec<_> = board.into_iter().collect();
    for distance in 0.. {
        found.extend(next.iter().map(|board| (*board, distance)));
        let further = crossings
            .iter()
            .filter(|crossing| next.contains(&crossing.to) && !found.contains_key(crossing.from));
        next = further.map(|crossing| crossing.from).collect();
        if next.is_empty() {
            break;
        }
    }
    found
}
