//! Answers "what has become of this message?" for the windows and the console.
//!
//! The ledger builds a [`Journey`] from packets alone. [`Follower::journey`] adds what no packet
//! shows: subscribers that missed the message because they had no session, and cables that hold its
//! packet or are cut silently.

use twinboard_configuration::system::{CableName, HostName};
use twinboard_messaging::cable::CableState;
use twinboard_messaging::mqtt::{ClientId, Filter, QoS};

use super::advice::add_advice;
use crate::trace::{BridgeFacts, CableFaults, Endpoint, Entry};
use crate::verdict::journey::{Hop, HopState, Journey, JourneyKey, Loss, Receiver, Visit};
use crate::world::history::ChangeKind;
use crate::world::snapshot::Snapshot;

/// An entry number after all entries of the trace, to ask for the present state of a cable.
const NOW: u64 = u64::MAX;

/// Gives the complete journeys of the messages in one snapshot.
pub struct Follower<'a> {
    pub snapshot: &'a Snapshot,
    subscribers: Vec<Subscriber>,
}

/// A program, or one end of a bridge, with the subscriptions that its settings give it.
struct Subscriber {
    to: Receiver,
    broker: HostName,
    subscriptions: Vec<(Filter, QoS)>,
    is_persistent: bool,
    /// Whether it is a plain client, whose user may expect any message.
    is_plain: bool,
    /// Whether it is a bridge between peers.
    is_peer: bool,
}

impl Subscriber {
    /// The QoS with which the broker of a visit would send the message to this subscriber.
    fn qos(&self, visit: &Visit) -> QoS {
        let matching = self.subscriptions.iter().filter(|(filter, _)| filter.matches(&visit.topic));
        matching.map(|(_, qos)| visit.qos.min(*qos)).max().unwrap_or(visit.qos)
    }

    /// Whether a hop already tells what became of the message for this subscriber. A retained copy
    /// alone does not: it leaves open why the subscriber missed the live message.
    fn is_served_by(&self, hop: &Hop) -> bool {
        // The retained copy may have followed a live one that was lost on its way.
        let mut packets = hop.publishes().filter_map(|(_, packet)| packet.publish());
        let was_live = !hop.is_retained || packets.any(|publish| !publish.retain);
        hop.to.session() == self.to.session() && (was_live || hop.delay.is_some())
    }
}

impl Snapshot {
    /// Collects all subscribers that the settings name: each program, and both ends of each bridge.
    pub fn follower(&self) -> Follower<'_> {
        let programs = self.programs().filter_map(|(_, program)| {
            let facts = &program.setup.facts;
            Some(Subscriber {
                to: Receiver::Client {
                    id: facts.session.client_id.clone(),
                    program: Some(program.name.clone()),
                },
                broker: self.broker_of(program)?.clone(),
                subscriptions: facts.subscribes.clone(),
                is_persistent: !facts.session.clean_session,
                is_plain: program.setup.can("received"),
                is_peer: false,
            })
        });
        let mut subscribers: Vec<_> = programs.collect();
        let brokers = self.system.brokers().filter(|(.., broker)| !broker.is_remote());
        let settings = brokers.flat_map(|(.., broker)| &broker.settings.bridges);
        for (bridge, settings) in BridgeFacts::of(&self.system).into_iter().zip(settings) {
            use twinboard_messaging::mqtt::Direction::{In, Out};
            let outward = (&bridge.local, &bridge.remote, bridge.local_session, Out);
            let inward = (&bridge.remote, &bridge.local, bridge.remote_session, In);
            for (from, to, session, direction) in [outward, inward] {
                let is_clean = if direction == Out {
                    settings.local_cleansession
                } else {
                    settings.cleansession
                };
                let Endpoint::Board(broker) = from else { continue };
                let subscriptions = bridge
                    .rules
                    .subscribing(direction)
                    .map(|(_, rule)| (rule.filter(direction).clone(), rule.qos()));
                subscribers.push(Subscriber {
                    to: Receiver::Bridge { cable: bridge.cable.clone(), to: to.clone(), session },
                    broker: broker.clone(),
                    subscriptions: subscriptions.collect(),
                    is_persistent: !is_clean,
                    is_plain: false,
                    is_peer: settings.peer,
                });
            }
        }
        Follower { snapshot: self, subscribers }
    }
}

impl Follower<'_> {
    /// The complete journey of a message; `None` if the ledger has forgotten the message.
    pub fn journey(&self, key: JourneyKey) -> Option<Journey> {
        let mut journey = self.snapshot.lab.journeys.get(key)?;
        let mut hops = std::mem::take(&mut journey.hops);
        // For each visit, the cable through which the message has reached that broker.
        let came_by: Vec<_> = journey
            .visits
            .iter()
            .map(|visit| Some(hops[visit.hop?].to.cable()?.to_owned()))
            .collect();
        for hop in &mut hops {
            if let Some(visit) = hop.visit {
                self.name_program(hop, &journey.visits[visit]);
                self.apply_cable_faults(hop, &journey.visits[visit], came_by[visit].as_deref());
            }
        }
        journey.hops = hops;
        for (index, came_by) in came_by.iter().enumerate() {
            self.add_absent(&mut journey, index, came_by.as_deref());
        }
        journey.add_misses(&self.snapshot.lab.journeys, &self.snapshot.lab.account);
        add_advice(self.snapshot, &mut journey);
        Some(journey)
    }

    /// The journey of a PUBLISH.
    pub fn journey_with(&self, entry: &Entry) -> Option<Journey> {
        self.journey(self.snapshot.lab.journeys.key_of(entry)?)
    }

    /// Whether the program or the bridge with this cable sends a packet again on a new connection.
    pub(crate) fn has_persistent_session(&self, cable: &str) -> bool {
        self.subscribers
            .iter()
            .all(|subscriber| subscriber.to.cable() != Some(cable) || subscriber.is_persistent)
    }

    /// The cables of the programs and bridges that have this client id at a broker.
    pub(crate) fn cables_of(&self, broker: &HostName, client: &ClientId) -> Vec<&str> {
        let with_id = self.subscribers.iter().filter(|subscriber| {
            subscriber.broker == *broker && subscriber.to.session() == Some(client)
        });
        with_id.filter_map(|subscriber| subscriber.to.cable()).collect()
    }

    fn subscribers_at<'a>(&'a self, visit: &'a Visit) -> impl Iterator<Item = &'a Subscriber> {
        self.subscribers
            .iter()
            .filter(|subscriber| visit.broker.as_board() == Some(&subscriber.broker))
    }

    /// Names the program that receives a hop without packets. The ledger knows only its client id.
    fn name_program(&self, hop: &mut Hop, visit: &Visit) {
        let Receiver::Client { id, program: None } = &hop.to else { return };
        let same =
            self.subscribers_at(visit).filter(|subscriber| subscriber.to.session() == Some(id));
        let newest = same.max_by_key(|subscriber| {
            self.last_connection(subscriber, visit).map(|(number, _)| number)
        });
        if let Some(subscriber) = newest
            && hop.publishes().next().is_none()
        {
            hop.to = subscriber.to.clone();
        }
    }

    /// The entry with which a subscriber last connected before a visit, and whether that connection
    /// was still open.
    fn last_connection(&self, subscriber: &Subscriber, visit: &Visit) -> Option<(u64, bool)> {
        let lane = self.snapshot.lab.history.part(subscriber.to.cable()?);
        let mut is_open = true;
        lane.iter().rev().filter(|change| change.number < visit.entry).find_map(|change| {
            is_open &= !matches!(change.what, ChangeKind::Disconnected);
            matches!(change.what, ChangeKind::Connected(_)).then_some((change.number, is_open))
        })
    }

    /// Marks a hop as held or silenced, if a fault of a cable keeps its message back.
    /// `came_by` is the cable that has brought the message to the hop's broker.
    fn apply_cable_faults(&self, hop: &mut Hop, visit: &Visit, came_by: Option<&str>) {
        let cable = self
            .faulty_balancer_cable(hop, visit)
            .or(hop.to.cable())
            .or_else(|| self.outside_cable(hop))
            .map(str::to_owned);
        // No packet shows that the message has arrived.
        let is_unseen = matches!(hop.state, HopState::InFlight | HopState::Unknown);
        if hop.delay.is_none()
            && let Some(cable) = &cable
            && self.was_delayed_by_silent_cut(hop, visit, cable)
        {
            hop.delay = Some(HopState::Silenced);
        }
        // With QoS 2, a broker may wait for the PUBREL of the publisher.
        let incoming = if is_unseen && visit.qos == QoS::ExactlyOnce { came_by } else { None };
        let outgoing =
            if is_unseen || hop.state == HopState::Queued { cable.as_deref() } else { None };
        let holding = outgoing.into_iter().chain(incoming).find(|cable| self.is_holding(cable));
        hop.state = match holding {
            Some(cable) => HopState::Held(CableName::new(cable)),
            None if is_unseen
                && cable.as_deref().is_some_and(|cable| self.is_cut_silently(cable, NOW)) =>
            {
                HopState::Silenced
            }
            None => return,
        };
    }

    /// Whether the broker first sent the message of a hop into a cable that was cut silently.
    fn was_delayed_by_silent_cut(&self, hop: &Hop, visit: &Visit, cable: &str) -> bool {
        let is_never_sent = hop.state.is_unwanted() || matches!(hop.state, HopState::Dropped(_));
        // Nobody was seen to publish this retained message, so there was no live delivery to delay.
        let is_only_retained = hop.is_retained && visit.message.is_none();
        if is_never_sent || is_only_retained || !self.is_cut_silently(cable, visit.entry) {
            return false;
        }
        // The first attempt must be missing: the trace has no PUBLISH, or only a later copy.
        hop.publishes().next().is_none_or(|(_, first)| {
            hop.is_retained || first.publish().is_some_and(|publish| publish.dup)
        })
    }

    /// For a client from outside: the cable of its last connection.
    fn outside_cable(&self, hop: &Hop) -> Option<&str> {
        if let Some(cable) = self.snapshot.lab.journeys.cable_of_connecting(hop.to.session()?) {
            return Some(cable.as_str());
        }
        let clients = self.snapshot.lab.clients.iter();
        let with_id = clients.filter(|client| Some(&client.session.client) == hop.to.session());
        Some(with_id.max_by_key(|client| client.connection)?.cable.as_str())
    }

    /// For the client of a balancer: the one of its two cables that holds packets or is cut
    /// silently.
    fn faulty_balancer_cable(&self, hop: &Hop, visit: &Visit) -> Option<&str> {
        let mut forwarded = self.snapshot.lab.forwarded.iter();
        let connection = forwarded
            .find(|open| open.client.as_ref() == hop.to.session() && open.target == visit.broker)?;
        let cables = [&connection.balancer.as_ref()?.1, &connection.cable].map(CableName::as_str);
        cables.into_iter().find(|cable| self.is_holding(cable) || self.is_cut_silently(cable, NOW))
    }

    /// Whether a cable has the fault `hold`, and a packet waits in it now.
    pub(crate) fn is_holding(&self, cable: &str) -> bool {
        let connections = self.snapshot.lab.held.iter().map(|packet| &packet.connection);
        let mut cables = connections
            .flat_map(|held| held.balancer.iter().map(|(_, cable)| cable).chain([&held.cable]));
        cables.any(|held| held.as_str() == cable)
            && self
                .snapshot
                .cables
                .iter()
                .any(|view| view.name.as_str() == cable && view.is_holding())
    }

    /// Whether a cable was cut silently before the entry with this number, whatever other faults it
    /// had.
    pub(crate) fn is_cut_silently(&self, cable: &str, before: u64) -> bool {
        let mut faults = CableFaults::default();
        for change in
            self.snapshot.lab.history.part(cable).iter().take_while(|change| change.number < before)
        {
            if let Some(command) = change.command() {
                faults.record(command);
            }
        }
        faults.state(cable) == CableState::Silent
    }

    /// Adds a hop for each subscriber that the broker of the visit `index` did not send the message
    /// to, if there is a reason to tell. `came_by` is the cable that has brought the message.
    fn add_absent(&self, journey: &mut Journey, index: usize, came_by: Option<&str>) {
        let visit = &journey.visits[index];
        let is_refused =
            journey.hops_from(index).any(|hop| matches!(hop.state, HopState::Refused(_)));
        // A subscriber can miss only a message that the broker has accepted during this trace.
        let is_new = visit.is_new() || journey.is_will();
        if is_refused || !visit.is_accepted || !is_new {
            return;
        }
        // A peer sends its messages to all others itself.
        let is_from_peer = self
            .subscribers
            .iter()
            .any(|subscriber| subscriber.is_peer && subscriber.to.cable() == came_by);
        let mut absent = Vec::new();
        for subscriber in self.subscribers_at(visit) {
            if (is_from_peer && subscriber.is_peer)
                || subscriber.to.cable() == came_by
                || journey.hops_from(index).any(|hop| subscriber.is_served_by(hop))
            {
                continue;
            }
            if let Some(state) = self.absent_state(subscriber, visit) {
                let to = subscriber.to.clone();
                let qos = subscriber.qos(visit);
                absent.push(Hop::new(Some(index), to, visit.topic.clone(), qos, state));
            }
        }
        // The hop that says that nobody has subscribed has no visit after it, so another one can
        // take its place.
        let unwanted = journey
            .hops
            .iter()
            .position(|hop| hop.visit == Some(index) && hop.to == Receiver::Nobody);
        let wanted = absent.iter().position(|hop| !matches!(hop.state, HopState::OtherTopics(_)));
        if let (Some(unwanted), Some(wanted)) = (unwanted, wanted) {
            journey.hops[unwanted] = absent.remove(wanted);
        }
        journey.hops.extend(absent);
    }

    /// Why a subscriber without a hop did not get the message; none if that needs no explanation.
    fn absent_state(&self, subscriber: &Subscriber, visit: &Visit) -> Option<HopState> {
        let filters = || subscriber.subscriptions.iter().map(|(filter, _)| filter);
        match filters().find(|filter| filter.matches(&visit.topic)) {
            None if subscriber.is_plain && !subscriber.subscriptions.is_empty() => {
                Some(HopState::OtherTopics(filters().cloned().collect()))
            }
            // A node of a cluster subscribes only to what its clients want.
            Some(_) if subscriber.is_peer && self.is_cluster_node(&subscriber.broker) => None,
            Some(_) if subscriber.is_persistent && !visit.knows_subscribers => {
                Some(HopState::UnknownSubscriptions)
            }
            Some(filter) if filter.group().is_none() && self.was_away(subscriber, visit) => {
                // Before the first connection, a persistent session would not exist either.
                let has_connected = self.last_connection(subscriber, visit).is_some();
                let is_clean = has_connected && !subscriber.is_persistent;
                Some(HopState::Lost(Loss::NoSession { is_clean }))
            }
            _ => None,
        }
    }

    fn is_cluster_node(&self, board: &HostName) -> bool {
        self.snapshot
            .system
            .brokers()
            .any(|(_, host, broker)| host.name == *board && broker.settings.cluster.is_some())
    }

    /// Whether a subscriber was disconnected when the message was at its broker.
    /// A client of the console that has ended, or has not begun, does not miss a message.
    fn was_away(&self, subscriber: &Subscriber, visit: &Visit) -> bool {
        let is_of_console = subscriber
            .to
            .program()
            .is_some_and(|name| twinboard_messaging::program::console::is_client(name.as_str()));
        !is_of_console
            && !self.last_connection(subscriber, visit).is_some_and(|(_, is_open)| is_open)
    }
}
