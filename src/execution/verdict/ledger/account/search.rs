//! Searches for a message that a subscriber has not got. The search goes from the subscriber back
//! along the message's reach, to the nearest brokers that have had it. There, `hop.rs` says what
//! has become of it. It is missed only if it has ended on all its ways.

use std::cell::OnceCell;

use twinboard_messaging::broker::event::DropReason;
use twinboard_messaging::mqtt::{self, QoS};
use twinboard_messaging::program::console;

use super::hop::Hop;
use super::items::{Attempt, Item, Published};
use super::subscribers::{Identity, Subscriber};
use super::will_hop::WillHop;
use crate::trace::{Endpoint, PacketEvent, PacketOutcome};
use crate::verdict::LOST_AFTER;
use crate::verdict::account::{Doubt, HopCause, Miss, Outcome, Reason, SubscriberId, Via, Wait};
use crate::verdict::journey::{JourneyKey, Refusal};
use crate::verdict::ledger::journey_log::JourneyRecord;
use crate::verdict::ledger::journeys::HopStates;
use crate::verdict::ledger::{Ledger, Message, SessionKey, Transit};
use crate::verdict::quirks::Quirk;

/// What has become of an open item. Of several ways, the one that comes first here decides.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Finding {
    /// The subscriber has acknowledged it, although no receipt was seen.
    Received,
    Cause(HopCause),
    /// It does not count for now, because the subscriber is leaving.
    NotCounted,
    /// An ACL forbids it, so the subscriber should not get it after all.
    Forbidden,
}

impl Finding {
    fn is(&self, outcome: Outcome) -> bool {
        matches!(self, Self::Cause(cause) if cause.reason.outcome() == outcome)
    }

    fn awaits_resend(&self) -> bool {
        let Self::Cause(cause) = self else { return false };
        matches!(cause.reason, Reason::Wait(Wait::Unacknowledged) | Reason::Miss(Miss::NotResent))
    }
}

/// Searches one state of a ledger.
pub(super) struct Search<'a> {
    pub ledger: &'a Ledger,
    /// It is set at the end of a run.
    pub transit: Option<Transit<'a>>,
    hop_states: OnceCell<HopStates>,
}

/// The receiver of a hop.
pub(super) struct Receiver<'a> {
    pub session: &'a SessionKey,
    pub via: &'a Via,
    /// `None` before its first connection.
    pub is_clean: Option<bool>,
    /// `None` for a bridge.
    pub subscriber: Option<&'a Subscriber>,
    /// The broker to which a bridge should bring the message.
    pub next_broker: Option<&'a Endpoint>,
}

impl Receiver<'_> {
    /// Why it had no subscription when its broker got a message with this entry.
    pub(super) fn why_unsubscribed(&self, ledger: &Ledger, entry: u64) -> Miss {
        let has_forgotten = self.subscriber.is_some_and(|subscriber| {
            subscriber.has_forgotten_filter
                && subscriber.login.as_ref().is_some_and(|login| login.entry < entry)
        });
        match self.is_clean {
            _ if has_forgotten => Miss::NotSubscribedAgain,
            None => Miss::BeforeFirstConnection,
            Some(true) => Miss::CleanSession,
            Some(false) if self.has_lost_session_without_disk(ledger, entry) => Miss::NoPersistence,
            Some(false) => Miss::NoSubscription,
        }
    }

    /// Why its broker has lost its session or its queue, with the message of this entry.
    pub(super) fn why_state_lost(&self, ledger: &Ledger, entry: u64) -> Miss {
        let broker = &self.session.broker;
        if self.has_lost_session_without_disk(ledger, entry) {
            Miss::NoPersistence
        } else if ledger.restarts.has_ended_unsaved(broker) && !ledger.pairs.contains_key(broker) {
            Miss::NotSavedYet
        } else {
            Miss::StateLost
        }
    }

    /// Whether its broker has ended, and has no disk, or had none after this entry.
    fn has_lost_session_without_disk(&self, ledger: &Ledger, entry: u64) -> bool {
        let broker = &self.session.broker;
        (ledger.saves_nothing(broker) && ledger.has_ended_since(broker, 0))
            || ledger.restarts.without_disk_at.get(broker) > Some(&entry)
    }

    /// The message of this entry does not count if a client lacks it only because its connection
    /// is ending, and with it its interest.
    fn unless_leaving(&self, entry: u64, finding: Finding) -> Finding {
        let (Some(subscriber), Finding::Cause(cause)) = (self.subscriber, &finding) else {
            return finding;
        };
        let is_of_last_connection = match &subscriber.login {
            Some(login) => {
                login.is_clean && self.session == &subscriber.account.session && login.entry < entry
            }
            None => subscriber.account.is_group(),
        };
        // A client that has come back also misses what comes between its CONNECT and its SUBSCRIBE.
        let is_in_gap = subscriber.gap.as_ref().is_some_and(|gap| entry < gap.last_entry);
        let is_leaving = matches!(subscriber.identity, Identity::Session(_))
            && is_of_last_connection
            && !is_in_gap
            && matches!(cause.reason, Reason::Miss(Miss::CleanSession | Miss::Qos0Offline));
        if is_leaving { Finding::NotCounted } else { finding }
    }
}

impl<'a> Search<'a> {
    pub(super) fn new(ledger: &'a Ledger, transit: Option<Transit<'a>>) -> Self {
        Self { ledger, transit, hop_states: OnceCell::new() }
    }

    pub(super) fn hop_states(&self) -> &HopStates {
        self.hop_states.get_or_init(|| HopStates::of(self.ledger))
    }

    fn record(&self, attempt: &Attempt) -> Option<&'a JourneyRecord> {
        self.ledger.journeys.log().records.get(attempt.journey.0).map(AsRef::as_ref)
    }

    pub(super) fn is_forgotten(&self, key: JourneyKey) -> bool {
        let mut attempts = self.ledger.book.items.get(key).into_iter().flat_map(|it| &it.attempts);
        attempts.all(|attempt| self.record(attempt).is_none())
    }

    /// The open items of a message, or those of `only` one subscriber, and what has become of each.
    pub(super) fn open_items(
        &self,
        key: JourneyKey,
        only: Option<SubscriberId>,
    ) -> impl Iterator<Item = (&'a Item, Finding)> {
        self.ledger.book.items.get(key).into_iter().flat_map(move |message| {
            let open = message.items[message.range_of(only)].iter().filter(|item| item.is_open());
            open.map(move |item| (item, self.find(message, item).unwrap_or(Finding::NotCounted)))
        })
    }

    fn find(&self, message: &Published, item: &Item) -> Option<Finding> {
        let subscriber = self.ledger.book.subscribers.get(item.subscriber)?;
        let mut best = None;
        for attempt in &message.attempts {
            let Some(finding) = self.follow(attempt, item, subscriber) else { continue };
            // This attempt is the resend that an earlier one has waited for.
            best.take_if(|earlier: &mut Finding| earlier.awaits_resend());
            best = best.into_iter().chain([finding]).min();
        }
        if item.is_in_voluntary_gap && best.as_ref().is_some_and(|it| it.is(Outcome::Missed)) {
            let broker = subscriber.account.session.broker.clone();
            let reason = Reason::Miss(Miss::Left);
            return Some(Finding::Cause(HopCause { reason, broker, via: Via::Subscriber }));
        }
        best
    }

    fn follow(&self, attempt: &Attempt, item: &Item, subscriber: &Subscriber) -> Option<Finding> {
        let present = &subscriber.account.session;
        let unknown = |doubt| {
            let broker = present.broker.clone();
            Finding::Cause(HopCause { reason: Reason::Doubt(doubt), broker, via: Via::Subscriber })
        };
        if !self.ledger.saw_all_packets() {
            return Some(unknown(Doubt::NotRecorded));
        }
        let Some(record) = self.record(attempt) else { return Some(unknown(Doubt::Forgotten)) };
        let mut walk = Walk { search: self, attempt, record, visited: Vec::new() };
        let reach = &attempt.reach;
        // The subscriber may have moved to another broker since the message was published.
        let targets = reach.targets.iter().filter(|target| target.subscriber == item.subscriber);
        let mut stops: Vec<_> = targets.map(|target| target.stop).collect();
        stops.extend(
            reach.stops.iter().position(|at| at.broker == present.broker && at.topic == item.topic),
        );
        // Its session may also have taken the message along from a node between these two.
        for message in record.messages.iter().filter_map(|key| self.ledger.messages.get(*key)) {
            if !message.moved_numbers.is_empty() && message.delivery_to(&present.client).is_some() {
                stops.extend(reach.stops.iter().position(|at| at.broker == message.broker));
            }
        }
        stops.retain(|stop| reach.stops[*stop].topic == item.topic);
        stops.dedup();
        // Only another attempt leads to this subscriber.
        if stops.is_empty() {
            return None;
        }
        let findings = stops.into_iter().filter_map(|stop| {
            let broker = reach.stops[stop].broker.clone();
            let receiver = Receiver {
                session: &SessionKey { broker, client: present.client.clone() },
                via: &Via::Subscriber,
                is_clean: Some(subscriber.login.as_ref().is_some_and(|login| login.is_clean)),
                subscriber: Some(subscriber),
                next_broker: None,
            };
            walk.leaving(stop, &receiver)
        });
        findings.min().or_else(|| Some(unknown(Doubt::Forgotten)))
    }
}

/// The search along one journey. Its methods return `None` for a way that tells nothing.
struct Walk<'a> {
    search: &'a Search<'a>,
    attempt: &'a Attempt,
    record: &'a JourneyRecord,
    /// The stops whose incoming ways have been searched.
    visited: Vec<usize>,
}

impl Walk<'_> {
    /// What has become of the message on its way through a stop to a receiver.
    fn leaving(&mut self, stop: usize, to: &Receiver<'_>) -> Option<Finding> {
        let Self { search, attempt, record, .. } = *self;
        if stop == 0
            && let Some(will) = &record.will
        {
            let finding =
                WillHop { ledger: search.ledger, key: attempt.journey, record, will, to }.finding();
            return Some(to.unless_leaving(attempt.journey.0, finding));
        }
        let place = &attempt.reach.stops[stop];
        let messages = record.messages.iter().filter_map(|key| search.ledger.messages.get(*key));
        let mut here = messages
            .filter(|message| message.broker == place.broker && message.topic == place.topic)
            .peekable();
        if here.peek().is_none() {
            return self.arriving(stop);
        }
        let finding = here.filter_map(|message| self.at_broker(stop, message, to)).min()?;
        // A second bridge may still bring it to this broker.
        if finding.is(Outcome::Missed)
            && place.legs.len() > 1
            && let Some(other) = self.arriving(stop)
            && other.is(Outcome::OnItsWay)
        {
            return Some(other);
        }
        Some(finding)
    }

    /// What has become of the message on the ways that lead to a stop.
    fn arriving(&mut self, stop: usize) -> Option<Finding> {
        if stop == 0 {
            return self.before_first_broker();
        }
        if self.visited.contains(&stop) {
            return None;
        }
        self.visited.push(stop);
        let legs = self.attempt.reach.stops[stop].legs.iter();
        let findings = legs.filter_map(|leg| {
            let bridge = Receiver {
                session: &leg.session,
                via: &leg.via,
                is_clean: leg.is_clean,
                subscriber: None,
                next_broker: Some(&self.attempt.reach.stops[stop].broker),
            };
            self.leaving(leg.from, &bridge)
        });
        findings.min()
    }

    fn on_first_hop(&self, reason: Reason) -> Finding {
        let broker = self.attempt.publisher.broker.clone();
        Finding::Cause(HopCause { reason, broker, via: Via::Publisher })
    }

    /// The publisher's PUBLISH was lost.
    fn before_first_broker(&self) -> Option<Finding> {
        if !self.record.is_complete {
            return None;
        }
        let entry = self.search.ledger.entries.get(*self.record.lost_attempts.last()?)?;
        let (event, publish) = entry.publish()?;
        let is_dropped = event.outcome == PacketOutcome::Dropped;
        let is_open = self.search.ledger.tracker().connection(event.connection.number).is_some();
        Some(self.on_first_hop(match publish.qos {
            QoS::AtMostOnce if is_dropped => Reason::Miss(Miss::Qos0Dropped),
            QoS::AtMostOnce => Reason::Miss(Miss::Qos0Offline),
            _ if is_dropped && is_open => Reason::Wait(Wait::Stalled),
            _ if self.may_resend(event) => Reason::Wait(Wait::Unacknowledged),
            _ => Reason::Miss(Miss::NotResent),
        }))
    }

    fn at_broker(&mut self, stop: usize, message: &Message, to: &Receiver<'_>) -> Option<Finding> {
        let ledger = self.search.ledger;
        let hop = Hop::new(self.search, self.record, message, to);
        if !hop.was_sent() {
            // The broker has passed on its first PUBLISH, before the trace. [MQTT-4.3.3-2]
            if ledger.resends.is_inherited(message.key)
                && message.promised
                && message.number.is_none()
            {
                return Some(Finding::NotCounted);
            }
            let by_closing = self.record.refusal_by_closing(message);
            if let Some(refusal) = self.record.refusal_of(message).or(by_closing) {
                return self.refused(stop, message, refusal);
            }
            if !is_taken_over(ledger, message) {
                let with_sender = self.with_sender(stop, message);
                if ledger.is_forgotten_at_cut(message)
                    && with_sender.as_ref().is_some_and(|finding| finding.is(Outcome::Missed))
                {
                    let reason = Reason::Miss(Miss::ForgottenByRumqttd);
                    return Some(Finding::Cause(ledger.cause_before(message, reason)));
                }
                // Only the acknowledgement may have been lost.
                let may_have_it = message.number.is_some()
                    || (ledger.has_quirk(&message.broker, Quirk::SavesWithoutEvents)
                        && !ledger.is_released_unsaved(message))
                    || (!ledger.brokers.reports(&message.broker)
                        && message.qos_on_arrival() == QoS::AtLeastOnce);
                let here = if may_have_it && !hop.is_unsaved() { hop.finding() } else { None };
                // If the machines of a pair differ, the one that has the message may yet deliver it.
                let is_diverged = ledger.is_diverged(&message.broker);
                let here = here.filter(|finding| {
                    finding.is(Outcome::OnItsWay) || (is_diverged && finding.is(Outcome::Unknown))
                });
                return here.into_iter().chain(with_sender).min();
            }
        }
        Some(to.unless_leaving(message.first_entry(), hop.finding()?))
    }

    fn refused(&mut self, stop: usize, message: &Message, refusal: Refusal) -> Option<Finding> {
        if matches!(
            refusal,
            Refusal::Reported(DropReason::NotAllowed | DropReason::ReservedTopic)
                | Refusal::Code(mqtt::Reason::NotAuthorized)
        ) {
            return Some(Finding::Forbidden);
        }
        // A broker may refuse a message by closing the connection, and accept its repeat.
        if message.packet_id.is_some() && !message.promised {
            let with_sender = self.with_sender(stop, message);
            if with_sender.as_ref().is_some_and(|it| it.is(Outcome::OnItsWay)) {
                return with_sender;
            }
        }
        let reason = Reason::Miss(Miss::Refused(refusal));
        let via = self.search.ledger.cause_before(message, reason).via;
        Some(Finding::Cause(HopCause { reason, broker: message.broker.clone(), via }))
    }

    /// What has become of a message for which its sender is still responsible.
    fn with_sender(&mut self, stop: usize, message: &Message) -> Option<Finding> {
        let ledger = self.search.ledger;
        let connection = ledger.tracker().connection(message.last_publish()?.connection.number);
        // With QoS 0, a client may leave before its broker has read the message.
        let may_be_read = connection.is_some() || (stop == 0 && message.packet_id.is_none());
        let is_under_way = may_be_read && message.refused.is_none();
        if is_under_way || may_read_later(ledger, message) {
            let is_stalled = is_under_way && connection.is_some_and(|open| open.dropped);
            let wait = if is_stalled { Wait::Stalled } else { Wait::InFlight };
            return Some(Finding::Cause(ledger.cause_before(message, Reason::Wait(wait))));
        }
        if stop > 0 {
            return self.arriving(stop);
        }
        Some(self.on_first_hop(
            if message.refused.is_none()
                && !ledger.is_released_unsaved(message)
                && self.may_resend(message.last_publish()?)
            {
                Reason::Wait(Wait::Unacknowledged)
            } else if message.promised {
                Reason::Miss(Miss::BrokenHandshake)
            } else {
                Reason::Miss(Miss::NotResent)
            },
        ))
    }

    /// Whether the publisher may still finish the handshake of this PUBLISH, on a new connection.
    fn may_resend(&self, publish: &PacketEvent) -> bool {
        let ledger = self.search.ledger;
        let sent_at = publish.received_at;
        let mut is_kept =
            ledger.find_session(&self.attempt.publisher).is_some_and(|session| session.persistent);
        if let Endpoint::Program(name) = publish.sender() {
            // A built-in program publishes again even without a session, but it has no disk.
            is_kept |=
                !ledger.system.own_programs.contains(name) && !console::is_client(name.as_str());
            is_kept &= ledger.book.node_ends.get(name).is_none_or(|at| *at < sent_at);
        }
        let has_had_its_chance = ledger.tracker().connections().any(|later| {
            later.ends.dialer == *publish.sender()
                && later.is_accepted
                && ledger
                    .find_session(&later.session)
                    .is_some_and(|session| session.queue.could_repeat(sent_at, ledger.now))
        });
        is_kept && !has_had_its_chance
    }
}

/// Whether a broker may still read a message: it is frozen, or it computes on earlier ones.
fn may_read_later(ledger: &Ledger, message: &Message) -> bool {
    ledger.protocol.is_frozen(message.machine_name()) || ledger.may_wait_for_backlog(message)
}

/// Whether a broker has chosen the receivers of a message, and its sender will not repeat it.
fn is_taken_over(ledger: &Ledger, message: &Message) -> bool {
    let is_forwarded =
        message.number.is_some() || ledger.has_quirk(&message.broker, Quirk::SavesWithoutEvents);
    if message.promised && is_forwarded {
        return true;
    }
    match message.qos_on_arrival() {
        // A native broker reports when it reads the message, but names its client only by an id.
        QoS::AtMostOnce => {
            let has_no_id = message.last_publish().is_some_and(|it| it.connection.client.is_none());
            message.number.is_some()
                || (has_no_id && !may_read_later(ledger, message))
                || !ledger.brokers.reports(&message.broker)
                || (ledger.now >= message.came_at() + LOST_AFTER
                    && !may_read_later(ledger, message))
        }
        QoS::AtLeastOnce => message.promised,
        // Other brokers forward it only after its PUBREL.
        QoS::ExactlyOnce => message.has_pubrel(),
    }
}
