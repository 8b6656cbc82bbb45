//! Works out where a message would get with everything running and connected: its *reach*. That
//! depends on rules, ACLs and [interests](super::interests), but not on QoS or sessions.

use std::collections::BTreeMap;
use std::sync::Arc;

use twinboard_configuration::system::CableName;
use twinboard_messaging::broker::acl::Action;
use twinboard_messaging::mqtt::{Direction, Topic};

use super::items::Attempt;
use super::subscribers::Login;
use crate::trace::{BridgeFacts, Endpoint};
use crate::verdict::account::{SubscriberId, Uncounted, Via};
use crate::verdict::journey::JourneyKey;
use crate::verdict::ledger::{Ledger, SessionKey};

/// Prefixes in a mesh of bridges could give one message a vast number of topics.
const MAX_STOPS: usize = 1_000;
/// The reaches of this many topics are kept for later messages.
const MAX_CACHED: usize = 1_000;

#[derive(Debug)]
pub(super) struct MessageReach {
    /// The first one is where the message is published.
    pub stops: Vec<Stop>,
    pub targets: Vec<Target>,
}

/// A broker that the message reaches, and its topic there.
#[derive(Debug)]
pub(super) struct Stop {
    pub broker: Endpoint,
    pub topic: Topic,
    /// The bridges that lead here. The first one is on the shortest way.
    pub legs: Vec<Leg>,
}

/// A bridge, in one direction.
#[derive(Debug)]
pub(super) struct Leg {
    /// The index of the stop at which it begins.
    pub from: usize,
    /// The bridge's session at that stop.
    pub session: SessionKey,
    pub via: Via,
    /// `None` before the first connection, if only that shows it.
    pub is_clean: Option<bool>,
    cable: CableName,
}

/// A subscriber that should get the message at the stop with this index.
#[derive(Debug)]
pub(super) struct Target {
    pub subscriber: SubscriberId,
    pub stop: usize,
    /// Its own session, if it has subscribed with No Local.
    pub ignores: Option<SessionKey>,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Reaches {
    /// By the topic, the broker, and the bridge that has brought the message from outside.
    cache: BTreeMap<(Topic, Endpoint, Option<CableName>), Arc<MessageReach>>,
    /// The logins of bridges, by their sessions at their remote brokers.
    logins: BTreeMap<SessionKey, Login>,
}

impl Reaches {
    /// Must be called when something changes on which a reach depends.
    pub(super) fn invalidate(&mut self) {
        self.cache.clear();
    }

    pub(super) fn set_login(&mut self, bridge: &SessionKey, login: Login) {
        self.logins.insert(bridge.clone(), login);
        self.invalidate();
    }
}

impl Ledger {
    pub(super) fn reach(&mut self, publisher: &SessionKey, topic: &Topic) -> Arc<MessageReach> {
        let came_by = self.behind_bridge(publisher).map(|(_, cable)| cable.clone());
        let key = (topic.clone(), publisher.broker.clone(), came_by);
        if let Some(reach) = self.book.reaches.cache.get(&key) {
            return Arc::clone(reach);
        }
        let stops = self.stops(&publisher.broker, topic, key.2.as_ref());
        let reach = Arc::new(MessageReach { targets: self.targets(&stops), stops });
        if self.book.reaches.cache.len() >= MAX_CACHED {
            self.book.reaches.invalidate();
        }
        self.book.reaches.cache.insert(key, Arc::clone(&reach));
        reach
    }

    /// The rules or the address of a bridge have changed. A message that is still under way may take the new
    /// ways. The others are not counted for the subscribers that only these would have reached.
    pub(in crate::verdict::ledger) fn follow_new_ways(&mut self) {
        self.wake_all_queues();
        self.book.reaches.invalidate();
        let messages = self.book.items.since(JourneyKey(0));
        let last = messages.filter_map(|(key, it)| Some((key, it.attempts.last()?.clone())));
        for (key, old) in last.collect::<Vec<_>>() {
            let reach = self.reach(&old.publisher, &old.reach.stops[0].topic);
            let [before, after] = [&old.reach, &reach].map(|it| {
                it.stops.iter().map(|stop| (&stop.broker, &stop.topic)).collect::<Vec<_>>()
            });
            if reach.targets.iter().any(|target| !before.contains(&after[target.stop])) {
                self.book.uncounted.insert(Uncounted::BeforeRule);
            }
            if before != after && self.book.items.is_open(key) {
                self.book.items.add_way(key, Attempt { reach, ..old });
            }
        }
    }

    /// Follows all bridges, breadth first.
    fn stops(&self, origin: &Endpoint, topic: &Topic, came_by: Option<&CableName>) -> Vec<Stop> {
        let mut stops =
            vec![Stop { broker: origin.clone(), topic: topic.clone(), legs: Vec::new() }];
        let mut indexes = BTreeMap::new();
        let mut from = 0;
        while from < stops.len().min(MAX_STOPS) {
            let came_by = stops[from].legs.first().map(|leg| &leg.cable).or(came_by).cloned();
            let is_from_peer = came_by.as_ref().is_some_and(|cable| self.is_peer_link(cable));
            for bridge in self.bridges.at(&stops[from].broker) {
                // A peer sends its messages to all other peers itself.
                if came_by.as_ref() == Some(&bridge.cable)
                    || (is_from_peer && self.is_peer_link(&bridge.cable))
                {
                    continue;
                }
                let Some((leg, broker, topic)) = self.cross(bridge, from, &stops[from]) else {
                    continue;
                };
                let mut way_back = std::iter::successors(Some(&stops[from]), |stop| {
                    Some(&stops[stop.legs.first()?.from])
                });
                if way_back.any(|stop| stop.broker == *broker) {
                    continue;
                }
                let index = *indexes.entry((broker, topic.clone())).or_insert(stops.len());
                if index == stops.len() {
                    stops.push(Stop { broker: broker.clone(), topic, legs: Vec::new() });
                }
                stops[index].legs.push(leg);
            }
            from += 1;
        }
        stops
    }

    fn is_peer_link(&self, cable: &CableName) -> bool {
        self.system.peer_links.contains(cable)
    }

    /// Names the bridge with this cable, which leads to the broker `to`.
    pub(super) fn via_bridge(&self, cable: &CableName, to: &Endpoint) -> Via {
        if self.is_peer_link(cable) { Via::LinkTo(to.clone()) } else { Via::Bridge(cable.clone()) }
    }

    /// The broker and the topic to which a bridge forwards the message of a stop, if it does.
    fn cross<'a>(
        &self,
        bridge: &'a BridgeFacts,
        from: usize,
        stop: &Stop,
    ) -> Option<(Leg, &'a Endpoint, Topic)> {
        let remote = bridge.remote_key();
        let login = self.book.reaches.logins.get(&remote);
        let (session, is_clean, to, topic) = if bridge.local == stop.broker {
            let local = bridge.local_key();
            let (_, topic) = self.find_session(&local)?.rules.as_ref()?.forward(&stop.topic)?;
            if !self.acl_allows(&remote, login, Action::Write, &topic) {
                return None;
            }
            (local, Some(!bridge.persistent), &bridge.remote, topic)
        } else {
            let (_, topic) = bridge.rules.forward(Direction::In, &stop.topic)?;
            if !self.acl_allows(&remote, login, Action::Read, &stop.topic) {
                return None;
            }
            (remote, login.map(|login| login.is_clean), &bridge.local, topic)
        };
        let via = self.via_bridge(&bridge.cable, to);
        Some((Leg { from, session, via, is_clean, cable: bridge.cable.clone() }, to, topic))
    }

    fn targets(&self, stops: &[Stop]) -> Vec<Target> {
        let mut by_topic: BTreeMap<&Topic, BTreeMap<&Endpoint, usize>> = BTreeMap::new();
        for (index, stop) in stops.iter().enumerate() {
            by_topic.entry(&stop.topic).or_default().insert(&stop.broker, index);
        }
        let subscribers = &self.book.subscribers;
        let mut targets = Vec::new();
        for (topic, brokers) in by_topic {
            for candidate in subscribers.candidates(topic) {
                let session = &candidate.account.session;
                let Some(&stop) = brokers.get(&session.broker) else { continue };
                if !self.acl_allows(session, candidate.login.as_ref(), Action::Read, topic) {
                    continue;
                }
                let matching = candidate.filters.iter().filter(|(filter, _)| filter.matches(topic));
                for (filter, no_local) in matching {
                    let subscriber = match filter.group() {
                        Some(_) => subscribers.find(&self.group_identity(&session.broker, filter)),
                        None => Some(candidate.account.id),
                    };
                    let ignores = if *no_local { Some(session.clone()) } else { None };
                    targets.extend(subscriber.map(|subscriber| Target {
                        subscriber,
                        stop,
                        ignores,
                    }));
                }
            }
        }
        targets
    }

    /// False if the ACL of its broker is known to forbid this to a client, even while it is away.
    pub(super) fn acl_allows(
        &self,
        session: &SessionKey,
        login: Option<&Login>,
        action: Action,
        topic: &Topic,
    ) -> bool {
        let of_native = || self.system.access_lists.get(session.broker.as_board()?);
        let Some(login) = login else { return true };
        let acl = match login.acl_port {
            Some(port) => self.system.listener_acl(&session.broker, port),
            None => self.brokers.access_list(&session.broker).or_else(of_native),
        };
        let Some(acl) = acl else { return true };
        acl.allows(action, topic, &session.client, login.user.as_deref())
    }
}
