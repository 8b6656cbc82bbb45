//! Marked messages on their way through the connected system.
//!
//! One copy crosses a bridge at a time, and gets its own mark there. So each event of a broker belongs to that copy, and
//! each copy knows the one from which it came.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt;
use std::sync::Arc;

use super::examples::{examples, max_depth};
use crate::broker::event::DropReason;
use crate::broker::reasons::{Ending, Refusal};
use crate::broker::service::AsService;
use crate::broker::{Access, ConnId, Event, Settings};
use crate::compat::markers::is_about_unreadable;
use crate::experiment::net::{Net, Target};
use crate::experiment::stand_in;
use crate::lint::system::{CLUSTER_PORT, Link, Node, System};
use crate::mqtt::packet::{Connect, ProtocolLevel, Publish, Subscribe};
use crate::mqtt::{ClientId, Direction, Message, Packet, PacketId, QoS, Topic};

/// The limit of hops for all walks, in addition to four for each example.
const MAX_HOPS: usize = 100_000;
/// After so many hops, a message is followed in depth, and each way only once.
const MANY_HOPS: usize = 1_000;
/// After so many hops, a message that goes round is not followed further.
const HOPS_OF_A_LOOP: usize = 30;

/// The hops of such a message count so many times: more of them would show little that is new.
const COST_OF_A_LOOP: usize = 40;

/// All that is tried in a connected system.
#[derive(Debug, Default)]
pub(crate) struct Walks {
    /// The messages of the programs, then the examples.
    pub all: Vec<Walk>,
    /// Why bridges do not connect, by their numbers.
    pub refused: BTreeMap<usize, NotConnected>,
    /// The brokers of the system, then those that stand for other addresses.
    pub names: Vec<String>,
    pub is_complete: bool,
}

/// Why a bridge does not connect.
#[derive(Debug, Clone)]
pub(crate) struct NotConnected {
    /// The name of the remote broker, if that refuses the bridge.
    refused_by: Option<String>,
    /// As a broker has reported it.
    reason: String,
}

impl NotConnected {
    pub(crate) fn refusal(&self) -> Option<Refusal> {
        Refusal::parse(&self.reason)
    }

    pub(crate) fn ending(&self) -> Option<Ending> {
        Ending::parse(&self.reason)
    }
}

impl fmt::Display for NotConnected {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.refused_by {
            Some(broker) => write!(f, "{broker} refuses it: {}", self.reason),
            None => f.write_str(&self.reason),
        }
    }
}

/// What became of one message.
#[derive(Debug)]
pub(crate) struct Walk {
    pub site: usize,
    /// The program that published it.
    pub client: Option<String>,
    pub topic: Topic,
    pub qos: QoS,
    pub hops: Vec<Hop>,
    /// The broker, the index of its client, and what that client got.
    pub readers: Vec<(usize, usize, Topic, QoS)>,
    /// The clients that did not get it, or could not publish it, with their brokers.
    pub denied: Vec<(usize, ClientId, DropReason)>,
    /// The indexes of the hops of one round, for each loop.
    pub loops: Vec<Vec<usize>>,
}

/// A copy that a rule has taken.
#[derive(Debug, Clone)]
pub(crate) struct Hop {
    /// The hop that brought it to the sending broker.
    pub previous: Option<usize>,
    pub link: usize,
    pub rule: usize,
    pub direction: Direction,
    pub from: usize,
    pub to: usize,
    /// Its topic and its QoS at the sending broker.
    pub sent: (Topic, QoS),
    pub topic: Topic,
    pub qos: QoS,
    /// Why it has not arrived.
    pub refusal: Option<String>,
}

impl Hop {
    pub(crate) fn is_by_same_rule(&self, other: &Self) -> bool {
        (self.link, self.rule, self.direction) == (other.link, other.rule, other.direction)
    }
}

impl Walk {
    /// Whether the same example was refused before, for its higher QoS.
    pub(crate) fn is_second_try(&self) -> bool {
        self.client.is_none() && self.qos < QoS::ExactlyOnce
    }

    pub(crate) fn arrivals(&self) -> impl Iterator<Item = &Hop> {
        self.hops.iter().filter(|hop| hop.refusal.is_none())
    }

    pub(crate) fn before(&self, hop: &Hop) -> Option<&Hop> {
        Some(&self.hops[hop.previous?])
    }
}

impl Walks {
    /// The messages of `earlier` are tried, too.
    pub(crate) fn of(system: &System, earlier: Option<&Self>) -> Self {
        let mut walker = Walker::new(system);
        let (mut examples, mut is_complete) = examples(system, &walker.links, &walker.remotes);
        let known: BTreeSet<_> = examples.iter().cloned().collect();
        let earlier = earlier
            .into_iter()
            .flat_map(|walks| &walks.all)
            .filter(|walk| walk.client.is_none() && !walk.is_second_try());
        examples.extend(
            earlier
                .map(|walk| (walk.site, walk.topic.clone()))
                .filter(|example| !known.contains(example)),
        );
        let (mut all, mut left) = (walker.of_programs(), MAX_HOPS + 4 * examples.len());
        for (site, topic) in examples {
            if left == 0 {
                is_complete = false;
                break;
            }
            let mut next = Some(QoS::ExactlyOnce);
            while let Some(qos) = next {
                let walk = walker.walk(site, None, topic.clone(), qos);
                left = left.saturating_sub(
                    walk.hops.len() * if walk.loops.is_empty() { 1 } else { COST_OF_A_LOOP },
                );
                next = walker.lower_qos(&walk);
                all.push(walk);
            }
        }
        Self { all, refused: walker.refused, names: walker.names, is_complete }
    }

    /// Each copy that has arrived, with its walk.
    pub(crate) fn arrivals(&self) -> impl Iterator<Item = (&Walk, &Hop)> {
        self.all.iter().flat_map(|walk| walk.arrivals().map(move |hop| (walk, hop)))
    }
}

/// A system whose bridges and programs are connected.
pub(crate) struct Walker<'a> {
    system: &'a System,
    pub links: Vec<Link<'a>>,
    /// The broker at the other end of each link.
    pub remotes: Vec<usize>,
    pub names: Vec<String>,
    pub refused: BTreeMap<usize, NotConnected>,
    /// The links with a subscription that the remote broker has refused.
    pub unsubscribed: BTreeSet<usize>,
    net: Net,
    /// The connections of the programs, by broker.
    clients: Vec<Vec<ConnId>>,
    /// The links, by their sessions at the remote brokers.
    sessions: BTreeMap<(usize, ClientId), usize>,
    max_depth: usize,
}

impl<'a> Walker<'a> {
    /// Public services are ordinary brokers for it: their limits have a check of their own, which must not hide others.
    pub(crate) fn new(system: &'a System) -> Self {
        Self::build(system, false)
    }

    /// Public services have their limits.
    pub(crate) fn with_services(system: &'a System) -> Self {
        Self::build(system, true)
    }

    fn build(system: &'a System, has_services: bool) -> Self {
        let links: Vec<_> = system.links().collect();
        let mut names: Vec<_> = system.nodes.iter().map(|node| node.name.clone()).collect();
        let mut sites: Vec<_> =
            system.nodes.iter().map(|node| (settings_of(system, node), Vec::new())).collect();
        let (mut outside, mut remotes) = (BTreeMap::new(), Vec::new());
        let programs = system.nodes.iter().enumerate().flat_map(|(at, node)| {
            node.clients.iter().map(move |own| (at, ClientId::new(&own.id)))
        });
        let mut ids: BTreeSet<_> = programs
            .chain(links.iter().map(|link| (link.local_node, link.settings.local_clientid.clone())))
            .collect();
        for link in &links {
            let address = link.settings.addresses.first();
            // Each machine has its own loopback, and each user may have an account with topics of its own.
            let key = (
                address,
                &link.settings.remote_username,
                address.filter(|address| address.is_loopback()).map(|_| link.local_node),
            );
            let site = link.remote_node.unwrap_or_else(|| {
                *outside.entry(key).or_insert_with(|| {
                    names.push(address.map(ToString::to_string).unwrap_or_default());
                    sites.push((stand_in(&link.conf.settings, link.settings), Vec::new()));
                    sites.len() - 1
                })
            });
            let (settings, targets) = &mut sites[link.local_node];
            let mut bridge = link.bridge_for_routing();
            // Equal ids are a finding of their own, which must not hide others.
            bridge.local_clientid = ClientId::new(&format!("bridge {}", link.number));
            if link.id_has_host_name() {
                let prefix = system
                    .remote_node(link)
                    .map_or("", |node| &node.conf.settings.limits.client_id_prefix);
                bridge.remote_clientid =
                    ClientId::new(&format!("{prefix}{}", bridge.remote_clientid));
            }
            if !ids.insert((site, bridge.remote_clientid.clone())) {
                bridge.remote_clientid =
                    ClientId::new(&format!("{} {}", bridge.remote_clientid, link.number));
            }
            let id = bridge.remote_clientid.clone();
            settings.bridges.push(bridge);
            targets.push(Target {
                number: link.number,
                site,
                port: link.remote_port(),
                is_trusted: false,
            });
            if let Some((service, port)) = link.service().filter(|_| has_services) {
                let limits = sites[site]
                    .0
                    .service
                    .get_or_insert_with(|| AsService { service, clients: BTreeMap::new() }.into());
                let problem = service.bridge_problem(
                    port,
                    link.settings.tls.as_ref(),
                    link.settings.remote_username.is_some(),
                );
                Arc::make_mut(limits).clients.insert(id, problem.map(str::to_owned));
            }
            if link.is_of_cluster() {
                // Its secret lets a node in, and no ACL applies to it.
                Arc::make_mut(&mut sites[site].0.access)
                    .by_port
                    .insert(CLUSTER_PORT, Access::default());
            }
            remotes.push(site);
        }
        let mut net = Net::default();
        for (settings, targets) in sites {
            net.add(settings, targets);
        }
        let (refused, unsubscribed, clients, sessions) = Default::default();
        let mut walker = Self {
            system,
            max_depth: max_depth(&links),
            links,
            remotes,
            names,
            refused,
            unsubscribed,
            net,
            clients,
            sessions,
        };
        walker.connect();
        walker
    }

    fn connect(&mut self) {
        self.net.held = Some(VecDeque::new());
        self.net.mend();
        let numbers: BTreeMap<_, _> = self
            .links
            .iter()
            .map(|link| ((link.local_node, &link.settings.name), link.number))
            .collect();
        let mut cause = None;
        for (site, event) in &self.net.events {
            match event {
                Event::Refused { reason, .. } => {
                    let refused_by = Some(self.names[*site].clone());
                    cause = Some(NotConnected { refused_by, reason: reason.clone() });
                }
                Event::BridgeDown { bridge, reason } => drop(self.refused.insert(
                    numbers[&(*site, bridge)],
                    cause.take().unwrap_or_else(|| NotConnected {
                        refused_by: None,
                        reason: reason.clone(),
                    }),
                )),
                Event::SubscriptionRefused { bridge, .. } => {
                    self.unsubscribed.insert(numbers[&(*site, bridge)]);
                }
                Event::BridgeUp { bridge, .. } => {
                    drop(self.refused.remove(&numbers[&(*site, bridge)]));
                }
                _ => {}
            }
        }
        // A wrong password hides no other finding either.
        self.net.trust_bridges();
        self.net.mend();
        for (site, event) in &self.net.events {
            if let Event::Connected { client, conn, .. } = event {
                self.sessions.insert((*site, client.clone()), self.net.wire(*conn).target.number);
            }
        }
        while let Some((conn, state)) = self.net.held.as_mut().and_then(VecDeque::pop_front) {
            self.net.swallow(conn, &state);
        }
        for (site, node) in self.system.nodes.iter().enumerate() {
            let conns = node.clients.iter().enumerate().map(|(number, client)| {
                let (username, port) =
                    node.conf.origins.programs.get(&client.id).cloned().unwrap_or_default();
                let connect = Connect {
                    client_id: ClientId::new(&client.id),
                    clean_start: true,
                    keep_alive_s: 1,
                    username,
                    ..Connect::unknown(ProtocolLevel::V311)
                };
                let conn =
                    self.net.connect(Target { number, site, port, is_trusted: true }, connect);
                let filters = client
                    .subscribes
                    .iter()
                    .map(|(filter, qos)| (filter.clone(), (*qos).into()))
                    .collect();
                self.net.send(conn, Packet::Subscribe(Subscribe::new(PacketId::MIN, filters)));
                conn
            });
            self.clients.push(conns.collect());
        }
    }

    /// If a broker has refused the QoS of this message: the highest one with which it may get further.
    fn lower_qos(&self, walk: &Walk) -> Option<QoS> {
        let refused = walk.hops.iter().filter(|hop| hop.refusal.is_some());
        let limits = refused.filter_map(|hop| {
            let most = self.system.remote_limits(&self.links[hop.link])?.max_qos;
            (hop.qos > most && most < walk.qos).then_some(most)
        });
        limits.max()
    }

    /// The walks of all that the programs publish.
    pub(crate) fn of_programs(&mut self) -> Vec<Walk> {
        let mut all = Vec::new();
        for (site, node) in self.system.nodes.iter().enumerate() {
            for (at, client) in node.clients.iter().enumerate() {
                let mut seen = BTreeSet::new();
                for (topic, qos) in client.publishes.iter().filter(|message| seen.insert(*message))
                {
                    all.push(self.walk(
                        site,
                        Some(at),
                        topic.clone(),
                        node.conf.settings.limits.max_qos.min(*qos),
                    ));
                }
            }
        }
        all
    }

    /// Publishes a message as the client with this index, or as somebody who may do everything.
    pub(crate) fn walk(
        &mut self,
        site: usize,
        client: Option<usize>,
        topic: Topic,
        qos: QoS,
    ) -> Walk {
        self.net.events.clear();
        self.net.received.clear();
        let message = Message::new(topic.clone(), mark(None), qos, false);
        match client {
            Some(at) => self.net.send(
                self.clients[site][at],
                Packet::Publish(Publish::of(
                    &message,
                    (qos > QoS::AtMostOnce).then_some(PacketId::MIN),
                )),
            ),
            None => self.net.publish(site, message),
        }
        let client = client.map(|at| self.system.nodes[site].clients[at].id.clone());
        let (hops, readers, denied, loops) = Default::default();
        let mut walk = Walk { site, client, topic, qos, hops, readers, denied, loops };
        self.observe(&mut walk, None);
        let (mut copies, mut followed, mut repeats) = (BTreeMap::new(), BTreeSet::new(), false);
        loop {
            let is_large = walk.hops.len() > MANY_HOPS;
            let next = self.net.held.as_mut().and_then(|held| {
                if is_large || repeats && walk.loops.is_empty() {
                    held.pop_back()
                } else {
                    held.pop_front()
                }
            });
            let Some((conn, publish)) = next else { return walk };
            let is_enough =
                walk.hops.len() > if walk.loops.is_empty() { MAX_HOPS } else { HOPS_OF_A_LOOP };
            let marked = number_of(&publish.payload).filter(|_| !publish.dup && !is_enough);
            let hop = marked.and_then(|mark| {
                let (previous, link) = (mark.checked_sub(1), self.net.wire(conn).target.number);
                let taken = copies.entry((previous, conn)).or_default();
                let hop = self.hop(
                    &walk,
                    previous,
                    (link, Net::direction(conn)),
                    (&publish.topic, publish.qos),
                    taken,
                )?;
                let round = self.round(&walk, &hop);
                let is_new =
                    round.is_none() && (!is_large || followed.insert((conn, hop.sent.0.clone())));
                walk.loops.extend(round);
                is_new.then_some(hop)
            });
            let Some(hop) = hop else {
                self.net.swallow(conn, &publish);
                continue;
            };
            // Only in depth does it show soon whether a topic grows for ever.
            repeats |= walk.hops.len() > HOPS_OF_A_LOOP
                && std::iter::successors(walk.before(&hop), |own| walk.before(own))
                    .any(|own| own.is_by_same_rule(&hop));
            let at = Some(walk.hops.len());
            walk.hops.push(hop);
            self.net.events.clear();
            self.net.send(conn, Packet::Publish(Publish { payload: mark(at).into(), ..publish }));
            self.observe(&mut walk, at);
        }
    }

    /// A copy as it is sent. `taken` has the rules of the other copies of the same message on this bridge.
    fn hop(
        &self,
        walk: &Walk,
        previous: Option<usize>,
        (link, direction): (usize, Direction),
        (topic, qos): (&Topic, QoS),
        taken: &mut Vec<usize>,
    ) -> Option<Hop> {
        let sent = previous.map_or((walk.topic.clone(), walk.qos), |at| {
            (walk.hops[at].topic.clone(), walk.hops[at].qos)
        });
        let (rules, local, remote) =
            (&self.links[link].settings.rules, self.links[link].local_node, self.remotes[link]);
        let (from, to, name) = if direction == Direction::Out {
            (local, remote, &sent.0)
        } else {
            (remote, local, topic)
        };
        let rule = rules
            .matching(direction, name)
            .into_iter()
            .min_by_key(|at| (taken.contains(at), rules[*at].qos().min(sent.1) != qos))?;
        taken.push(rule);
        let refusal = Some("its new name is not a valid topic".to_owned());
        Some(Hop {
            previous,
            link,
            rule,
            direction,
            from,
            to,
            sent,
            topic: topic.clone(),
            qos,
            refusal,
        })
    }

    /// The loop that this hop would begin again: with the same topic, or with one that has grown beyond all filters.
    fn round(&self, walk: &Walk, hop: &Hop) -> Option<Vec<usize>> {
        let mut way: Vec<_> =
            std::iter::successors(hop.previous, |at| walk.hops[*at].previous).collect();
        way.reverse();
        let passes: Vec<_> =
            (0..way.len()).filter(|at| walk.hops[way[*at]].is_by_same_rule(hop)).collect();
        let topic = |at: &usize| &walk.hops[way[*at]].sent.0;
        if let Some(start) = passes.iter().find(|at| *topic(at) == hop.sent.0) {
            return Some(way.split_off(*start));
        }
        let shorter: Vec<_> = passes
            .iter()
            .filter(|at| topic(at).as_str().len() < hop.sent.0.as_str().len())
            .collect();
        let first = **shorter.first().filter(|_| shorter.len() > self.max_depth.min(20) + 1)?;
        let end = passes
            .iter()
            .find(|at| **at > first && topic(at).as_str().len() > topic(&first).as_str().len());
        Some(way[first..end.copied().unwrap_or(way.len())].to_vec())
    }

    /// Notes what the brokers and the clients say about the copy that has just come.
    fn observe(&mut self, walk: &mut Walk, at: Option<usize>) {
        for (conn, publish) in std::mem::take(&mut self.net.received)
            .into_iter()
            .filter(|(_, publish)| publish.payload == mark(at))
        {
            let Target { number, site, .. } = self.net.wire(conn).target;
            walk.readers.push((site, number, publish.topic, publish.qos));
        }
        for (site, event) in std::mem::take(&mut self.net.events) {
            match (event, at.map(|at| &mut walk.hops[at])) {
                (Event::Published { packet: Some(_), topic, qos, .. }, Some(hop)) => {
                    (hop.topic, hop.qos, hop.refusal) = (topic, qos, None);
                }
                (Event::Dropped { message: None, reason, .. }, Some(hop)) => {
                    hop.refusal = Some(reason.to_string());
                }
                (Event::Disconnected { reason, .. }, Some(hop)) => {
                    hop.refusal = Some(format!("{reason}, and the connection ends"));
                    self.net.retry(self.links[hop.link].local_node);
                }
                (Event::Dropped { client, topic, qos, reason, .. }, _)
                    if reason != DropReason::Away =>
                {
                    match self.sessions.get(&(site, client.clone())) {
                        Some(link) => {
                            let hop = self.hop(
                                walk,
                                at,
                                (*link, Direction::In),
                                (&topic, qos),
                                &mut Vec::new(),
                            );
                            walk.hops.extend(
                                hop.map(|hop| Hop { refusal: Some(reason.to_string()), ..hop }),
                            );
                        }
                        None => walk.denied.push((site, client, reason)),
                    }
                }
                _ => {}
            }
        }
    }
}

/// It is JSON, which some services demand.
fn mark(hop: Option<usize>) -> String {
    format!("[{}]", hop.map_or(0, |at| at + 1))
}

fn number_of(mark: &[u8]) -> Option<usize> {
    std::str::from_utf8(mark).ok()?.strip_prefix('[')?.strip_suffix(']')?.parse().ok()
}

/// Without bridges. If the files do not say who may do what, everybody may.
fn settings_of(system: &System, node: &Node) -> Settings {
    let options = ["use_identity_as_username", "use_subject_as_username"];
    let mut mistakes = system.mistakes.iter().chain(&node.conf.notes);
    // Listeners on one port have the rules of the last one here.
    let ports: BTreeSet<_> = node.conf.listeners.iter().map(|listener| listener.port).collect();
    let is_unknown = ports.len() < node.conf.listeners.len()
        && !node.conf.settings.access.by_port.is_empty()
        || !node.conf.origins.half_certificates.is_empty()
        || node.conf.has_security_plugin()
        || options.iter().any(|option| node.conf.lines.options.contains_key(option))
        || mistakes.any(|mistake| {
            ["password_file", "acl_file"].iter().any(|option| mistake.text.starts_with(option))
                && is_about_unreadable(&mistake.message)
        });
    let access = if is_unknown { Arc::default() } else { Arc::clone(&node.conf.settings.access) };
    Settings {
        access,
        persistence: false,
        bridges: Vec::new(),
        service: None,
        ..node.conf.settings.clone()
    }
}
