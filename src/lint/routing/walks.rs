//! Publishes test messages in a simulated system, and records where the bridges take them.
//!
//! The record of one message is a [`Walk`], and each crossing of a bridge in it is a [`Hop`]. The
//! checks search the walks for loops, duplicates and refusals. A *site* is the index of a broker:
//! first come the brokers of the system, then stand-ins for the addresses outside it. A *link* is a
//! bridge. An *example* is a broker and a topic that `examples.rs` has chosen.
//!
//! The network holds back each PUBLISH between brokers. The [`Walker`] lets one copy cross at a
//! time, and writes the number of that hop into its payload: the *mark*. So each event of a broker
//! belongs to that copy, and each later copy tells from which hop it came.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt;
use std::sync::Arc;

use super::examples::{examples, max_depth};
use crate::broker::event::DropReason;
use crate::broker::reasons::{Ending, Refusal};
use crate::broker::service::AsService;
use crate::broker::{Access, BridgeSettings, ConnId, Event, Settings};
use crate::compat::markers::is_about_unreadable;
use crate::experiment::net::{Net, Target};
use crate::experiment::stand_in;
use crate::lint::system::{CLUSTER_PORT, Link, Node, System};
use crate::mqtt::packet::{Connect, ProtocolLevel, Publish, Subscribe};
use crate::mqtt::{ClientId, Direction, Message, Packet, PacketId, QoS, Topic};

/// The limit of hops for all walks, in addition to four for each example.
const MAX_HOPS: usize = 100_000;
/// After this many hops, a message is followed depth first, and each topic crosses a bridge
/// only once in each direction.
const MANY_HOPS: usize = 1_000;
/// After this many hops, a message that loops is not followed further.
const HOPS_OF_A_LOOP: usize = 30;

/// Each hop of a message that loops counts this many times towards [`MAX_HOPS`]: more such
/// messages would show little that is new.
const COST_OF_A_LOOP: usize = 40;

/// The walks of all test messages of a system.
#[derive(Debug, Default)]
pub(crate) struct Walks {
    /// The messages of the programs, then the examples.
    pub all: Vec<Walk>,
    /// Why bridges do not connect, by their numbers.
    pub refused: BTreeMap<usize, NotConnected>,
    /// The name of each site. A stand-in is named by its address.
    pub names: Vec<String>,
    /// False if a limit has left some topics untried.
    pub is_complete: bool,
}

/// Why a bridge does not connect.
#[derive(Debug, Clone)]
pub(crate) struct NotConnected {
    /// The name of the remote broker, if that refuses the bridge.
    refused_by: Option<String>,
    /// The text of the broker's event.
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
    /// The broker at which the message was published.
    pub site: usize,
    /// The program that published the message; none for an example.
    pub client: Option<String>,
    pub topic: Topic,
    pub qos: QoS,
    pub hops: Vec<Hop>,
    pub deliveries: Vec<Delivery>,
    pub denials: Vec<Denial>,
    /// The indexes of the hops of one round, for each loop.
    pub loops: Vec<Vec<usize>>,
}

/// A copy of a message that a program has received.
#[derive(Debug)]
pub(crate) struct Delivery {
    pub site: usize,
    /// The index among the clients of that broker.
    pub client: usize,
    pub topic: Topic,
    pub qos: QoS,
}

/// A client that did not receive a message, or could not publish it.
#[derive(Debug)]
pub(crate) struct Denial {
    pub site: usize,
    pub client: ClientId,
    pub reason: DropReason,
}

/// One copy of a message on its way over a bridge.
#[derive(Debug, Clone)]
pub(crate) struct Hop {
    /// The index of the hop that brought the message to the sending broker; none if it was
    /// published there.
    pub previous: Option<usize>,
    pub link: usize,
    pub rule: usize,
    pub direction: Direction,
    pub from: usize,
    pub to: usize,
    /// The topic and the QoS at the sending broker.
    pub sent_topic: Topic,
    pub sent_qos: QoS,
    /// The topic and the QoS at the receiving broker.
    pub topic: Topic,
    pub qos: QoS,
    /// Why the copy has not arrived; none if it has.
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

    /// Whether the rule of `hop` has already forwarded the message on its way to that hop.
    fn repeats_rule(&self, hop: &Hop) -> bool {
        std::iter::successors(self.before(hop), |earlier| self.before(earlier))
            .any(|earlier| earlier.is_by_same_rule(hop))
    }
}

impl Walks {
    /// Follows the messages of the programs and the examples. `earlier` has the walks before a fix:
    /// its examples are tried again, so that the results can be compared.
    pub(crate) fn of(system: &System, earlier: Option<&Self>) -> Self {
        let mut walker = Walker::new(system);
        let (mut examples, mut is_complete) = examples(system, &walker.links, &walker.remotes);
        let chosen: BTreeSet<_> = examples.iter().cloned().collect();
        let earlier = earlier
            .into_iter()
            .flat_map(|walks| &walks.all)
            .filter(|walk| walk.client.is_none() && !walk.is_second_try());
        examples.extend(
            earlier
                .map(|walk| (walk.site, walk.topic.clone()))
                .filter(|example| !chosen.contains(example)),
        );
        let mut all = walker.of_programs();
        let mut hops_left = MAX_HOPS + 4 * examples.len();
        for (site, topic) in examples {
            if hops_left == 0 {
                is_complete = false;
                break;
            }
            // An example begins with QoS 2, and is repeated with a lower one if that is refused.
            let mut next = Some(QoS::ExactlyOnce);
            while let Some(qos) = next {
                let walk = walker.walk(site, None, topic.clone(), qos);
                hops_left = hops_left.saturating_sub(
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

/// A simulated system whose bridges and programs are connected, ready for test messages.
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
    /// Treats public services as ordinary brokers. Their limits have a check of their own, and must
    /// not hide other findings.
    pub(crate) fn new(system: &'a System) -> Self {
        Self::build(system, false)
    }

    /// Simulates public services, such as AWS IoT Core, with their limits.
    pub(crate) fn with_services(system: &'a System) -> Self {
        Self::build(system, true)
    }

    /// Simulates each broker, and a stand-in for each address outside the system. Then connects the
    /// bridges and the programs.
    fn build(system: &'a System, has_services: bool) -> Self {
        let links: Vec<_> = system.links().collect();
        let mut names: Vec<_> = system.nodes.iter().map(|node| node.name.clone()).collect();
        let mut sites: Vec<_> =
            system.nodes.iter().map(|node| (settings_of(system, node), Vec::new())).collect();
        let mut stand_ins = BTreeMap::new();
        let mut remotes = Vec::new();
        let programs = system.nodes.iter().enumerate().flat_map(|(site, node)| {
            node.clients.iter().map(move |client| (site, ClientId::new(&client.id)))
        });
        let mut used_ids: BTreeSet<_> = programs
            .chain(links.iter().map(|link| (link.local_node, link.settings.local_clientid.clone())))
            .collect();
        for link in &links {
            let address = link.settings.addresses.first();
            // Bridges with the same key share a stand-in. Each machine has its own loopback, and
            // each user may have an account with topics of its own.
            let key = (
                address,
                &link.settings.remote_username,
                address.filter(|address| address.is_loopback()).map(|_| link.local_node),
            );
            let site = link.remote_node.unwrap_or_else(|| {
                *stand_ins.entry(key).or_insert_with(|| {
                    names.push(address.map(ToString::to_string).unwrap_or_default());
                    sites.push((stand_in(&link.conf.settings, link.settings), Vec::new()));
                    sites.len() - 1
                })
            });
            let (settings, targets) = &mut sites[link.local_node];
            let bridge = with_unique_ids(system, link, site, &mut used_ids);
            let id = bridge.remote_clientid.clone();
            settings.bridges.push(bridge);
            targets.push(Target {
                number: link.number,
                site,
                port: link.remote_port(),
                is_trusted: false,
            });
            if has_services && let Some((service, port)) = link.service() {
                let (remote_settings, _) = &mut sites[site];
                let limits = remote_settings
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
                // The cluster's secret lets a node in, and no ACL applies to the node.
                let (remote_settings, _) = &mut sites[site];
                Arc::make_mut(&mut remote_settings.access)
                    .by_port
                    .insert(CLUSTER_PORT, Access::default());
            }
            remotes.push(site);
        }
        let mut net = Net::default();
        for (settings, targets) in sites {
            net.add(settings, targets);
        }
        let mut walker = Self {
            system,
            max_depth: max_depth(&links),
            links,
            remotes,
            names,
            refused: BTreeMap::new(),
            unsubscribed: BTreeSet::new(),
            net,
            clients: Vec::new(),
            sessions: BTreeMap::new(),
        };
        walker.connect_bridges();
        walker.connect_programs();
        walker
    }

    fn connect_bridges(&mut self) {
        self.net.held = Some(VecDeque::new());
        self.net.mend();
        self.note_refusals();
        // Connect again without logins, so that a wrong password hides no other finding.
        self.net.trust_bridges();
        self.net.mend();
        for (site, event) in &self.net.events {
            if let Event::Connected { client, conn, .. } = event {
                self.sessions.insert((*site, client.clone()), self.net.wire(*conn).target.number);
            }
        }
        // The state messages of the bridges are not followed.
        while let Some((conn, state)) = self.net.held.as_mut().and_then(VecDeque::pop_front) {
            self.net.swallow(conn, &state);
        }
    }

    /// Reads from the brokers' events which bridges could not connect or subscribe.
    fn note_refusals(&mut self) {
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
                Event::BridgeDown { bridge, reason } => {
                    let why = cause.take().unwrap_or_else(|| NotConnected {
                        refused_by: None,
                        reason: reason.clone(),
                    });
                    self.refused.insert(numbers[&(*site, bridge)], why);
                }
                Event::SubscriptionRefused { bridge, .. } => {
                    self.unsubscribed.insert(numbers[&(*site, bridge)]);
                }
                Event::BridgeUp { bridge, .. } => {
                    self.refused.remove(&numbers[&(*site, bridge)]);
                }
                _ => {}
            }
        }
    }

    fn connect_programs(&mut self) {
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

    /// The highest QoS with which a message may get further, if a broker has refused its QoS.
    fn lower_qos(&self, walk: &Walk) -> Option<QoS> {
        let refused = walk.hops.iter().filter(|hop| hop.refusal.is_some());
        let limits = refused.filter_map(|hop| {
            let max_qos = self.system.remote_limits(&self.links[hop.link])?.max_qos;
            (hop.qos > max_qos && max_qos < walk.qos).then_some(max_qos)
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
            Some(index) => {
                let id = if qos > QoS::AtMostOnce { Some(PacketId::MIN) } else { None };
                self.net
                    .send(self.clients[site][index], Packet::Publish(Publish::of(&message, id)));
            }
            None => self.net.publish(site, message),
        }
        let client = client.map(|at| self.system.nodes[site].clients[at].id.clone());
        let mut walk = Walk {
            site,
            client,
            topic,
            qos,
            hops: Vec::new(),
            deliveries: Vec::new(),
            denials: Vec::new(),
            loops: Vec::new(),
        };
        self.observe(&mut walk, None);
        self.follow_copies(&mut walk);
        walk
    }

    /// Lets the held copies cross their bridges one by one, until none is left. A copy that would
    /// repeat a loop or exceed a limit is acknowledged, but not delivered.
    fn follow_copies(&mut self, walk: &mut Walk) {
        let mut used_rules = BTreeMap::new();
        let mut followed = BTreeSet::new();
        let mut repeats_rule = false;
        loop {
            let is_large = walk.hops.len() > MANY_HOPS;
            // Only a depth-first search shows soon whether a topic grows forever.
            let is_depth_first = is_large || repeats_rule && walk.loops.is_empty();
            let Some(held) = &mut self.net.held else { return };
            let next = if is_depth_first { held.pop_back() } else { held.pop_front() };
            let Some((conn, publish)) = next else { return };
            let Some(hop) = self.hop_of_held(walk, conn, &publish, &mut used_rules) else {
                self.net.swallow(conn, &publish);
                continue;
            };
            if let Some(round) = self.repeated_round(walk, &hop) {
                walk.loops.push(round);
                self.net.swallow(conn, &publish);
                continue;
            }
            if is_large && !followed.insert((conn, hop.sent_topic.clone())) {
                self.net.swallow(conn, &publish);
                continue;
            }
            repeats_rule |= walk.hops.len() > HOPS_OF_A_LOOP && walk.repeats_rule(&hop);
            let hop_index = Some(walk.hops.len());
            walk.hops.push(hop);
            self.net.events.clear();
            let marked = Publish { payload: mark(hop_index).into(), ..publish };
            self.net.send(conn, Packet::Publish(marked));
            self.observe(walk, hop_index);
        }
    }

    /// The hop that a held PUBLISH would make; none if it is not a new copy of the test message, or
    /// if the walk is long enough. `used_rules` is keyed by the previous hop and the connection.
    fn hop_of_held(
        &self,
        walk: &Walk,
        conn: ConnId,
        publish: &Publish,
        used_rules: &mut BTreeMap<(Option<usize>, ConnId), Vec<usize>>,
    ) -> Option<Hop> {
        let max_hops = if walk.loops.is_empty() { MAX_HOPS } else { HOPS_OF_A_LOOP };
        if publish.dup || walk.hops.len() > max_hops {
            return None;
        }
        let previous = parse_mark(&publish.payload)?.checked_sub(1);
        let copy = CopyOnBridge {
            link: self.net.wire(conn).target.number,
            direction: Net::direction(conn),
            topic: &publish.topic,
            qos: publish.qos,
        };
        self.hop(walk, previous, copy, used_rules.entry((previous, conn)).or_default())
    }

    /// Makes the hop of a copy. A packet does not name the rule that forwarded it, so this prefers
    /// a matching rule that is not in `used_rules`, and then one that explains the QoS.
    /// `used_rules` has the rules of the other copies of the same message on this bridge.
    fn hop(
        &self,
        walk: &Walk,
        previous: Option<usize>,
        copy: CopyOnBridge<'_>,
        used_rules: &mut Vec<usize>,
    ) -> Option<Hop> {
        let CopyOnBridge { link, direction, topic, qos } = copy;
        let (sent_topic, sent_qos) = match previous {
            Some(index) => (walk.hops[index].topic.clone(), walk.hops[index].qos),
            None => (walk.topic.clone(), walk.qos),
        };
        let rules = &self.links[link].settings.rules;
        let local = self.links[link].local_node;
        let remote = self.remotes[link];
        let (from, to, matched_topic) = if direction == Direction::Out {
            (local, remote, &sent_topic)
        } else {
            (remote, local, topic)
        };
        let rule = rules.matching(direction, matched_topic).into_iter().min_by_key(|rule| {
            (used_rules.contains(rule), rules[*rule].qos().min(sent_qos) != qos)
        })?;
        used_rules.push(rule);
        // This reason stays only if `observe` finds no event about the copy.
        let refusal = Some("its new name is not a valid topic".to_owned());
        Some(Hop {
            previous,
            link,
            rule,
            direction,
            from,
            to,
            sent_topic,
            sent_qos,
            topic: topic.clone(),
            qos,
            refusal,
        })
    }

    /// The hops of one round of the loop that `hop` would begin again: with the same topic, or with
    /// a topic that has grown beyond all filters.
    fn repeated_round(&self, walk: &Walk, hop: &Hop) -> Option<Vec<usize>> {
        let mut path: Vec<_> =
            std::iter::successors(hop.previous, |index| walk.hops[*index].previous).collect();
        path.reverse();
        // A pass is a step of the path at which the same rule has forwarded the message.
        let passes: Vec<_> =
            (0..path.len()).filter(|step| walk.hops[path[*step]].is_by_same_rule(hop)).collect();
        let topic_at = |step: &usize| &walk.hops[path[*step]].sent_topic;
        if let Some(start) = passes.iter().find(|step| *topic_at(step) == hop.sent_topic) {
            return Some(path.split_off(*start));
        }
        let length_at = |step: &usize| topic_at(step).as_str().len();
        let shorter: Vec<_> =
            passes.iter().filter(|step| length_at(step) < hop.sent_topic.as_str().len()).collect();
        // A growing topic may still leave the loop, until it is deeper than any filter.
        if shorter.len() <= self.max_depth.min(20) + 1 {
            return None;
        }
        let first = *shorter[0];
        let end = passes.iter().find(|step| **step > first && length_at(step) > length_at(&first));
        Some(path[first..end.copied().unwrap_or(path.len())].to_vec())
    }

    /// Notes what the brokers and the clients report about the copy that has just been sent.
    /// `hop_index` is none for the original message.
    fn observe(&mut self, walk: &mut Walk, hop_index: Option<usize>) {
        for (conn, publish) in std::mem::take(&mut self.net.received)
            .into_iter()
            .filter(|(_, publish)| publish.payload == mark(hop_index))
        {
            let Target { number, site, .. } = self.net.wire(conn).target;
            walk.deliveries.push(Delivery {
                site,
                client: number,
                topic: publish.topic,
                qos: publish.qos,
            });
        }
        for (site, event) in std::mem::take(&mut self.net.events) {
            match (event, hop_index.map(|index| &mut walk.hops[index])) {
                (Event::Published { packet: Some(_), topic, qos, .. }, Some(hop)) => {
                    hop.topic = topic;
                    hop.qos = qos;
                    hop.refusal = None;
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
                    let Some(&link) = self.sessions.get(&(site, client.clone())) else {
                        walk.denials.push(Denial { site, client, reason });
                        continue;
                    };
                    // The client is a bridge, which would have brought the message in.
                    let copy = CopyOnBridge { link, direction: Direction::In, topic: &topic, qos };
                    if let Some(hop) = self.hop(walk, hop_index, copy, &mut Vec::new()) {
                        walk.hops.push(Hop { refusal: Some(reason.to_string()), ..hop });
                    }
                }
                _ => {}
            }
        }
    }
}

/// A copy of a message, as it appears on the connection of a bridge.
#[derive(Clone, Copy)]
struct CopyOnBridge<'a> {
    link: usize,
    direction: Direction,
    topic: &'a Topic,
    qos: QoS,
}

/// The settings of a bridge, with client ids that no other client has. Equal ids are a finding
/// of their own, which must not hide others.
fn with_unique_ids(
    system: &System,
    link: &Link<'_>,
    remote_site: usize,
    used_ids: &mut BTreeSet<(usize, ClientId)>,
) -> BridgeSettings {
    let mut bridge = link.bridge_for_routing();
    bridge.local_clientid = ClientId::new(&format!("bridge {}", link.number));
    if link.id_has_host_name() {
        // The unknown host name is assumed to have the prefix that the remote broker demands.
        let prefix =
            system.remote_node(link).map_or("", |node| &node.conf.settings.limits.client_id_prefix);
        bridge.remote_clientid = ClientId::new(&format!("{prefix}{}", bridge.remote_clientid));
    }
    if !used_ids.insert((remote_site, bridge.remote_clientid.clone())) {
        bridge.remote_clientid =
            ClientId::new(&format!("{} {}", bridge.remote_clientid, link.number));
    }
    bridge
}

/// The payload of a copy: `[0]` for the original, `[1]` for the first hop, and so on. It is
/// JSON, which some services demand.
fn mark(hop: Option<usize>) -> String {
    format!("[{}]", hop.map_or(0, |at| at + 1))
}

fn parse_mark(mark: &[u8]) -> Option<usize> {
    std::str::from_utf8(mark).ok()?.strip_prefix('[')?.strip_suffix(']')?.parse().ok()
}

/// The settings with which a broker is simulated, still without its bridges. If the files do
/// not say who may do what, everybody may do everything.
fn settings_of(system: &System, node: &Node) -> Settings {
    let access = if is_access_unknown(system, node) {
        Arc::default()
    } else {
        Arc::clone(&node.conf.settings.access)
    };
    Settings {
        access,
        persistence: false,
        bridges: Vec::new(),
        service: None,
        ..node.conf.settings.clone()
    }
}

/// Whether something that cannot be simulated decides who may do what at a broker, such as a
/// plugin, a certificate or an unreadable ACL file.
fn is_access_unknown(system: &System, node: &Node) -> bool {
    let options = ["use_identity_as_username", "use_subject_as_username"];
    let mut mistakes = system.mistakes.iter().chain(&node.conf.notes);
    // Listeners on one port have the rules of the last one here.
    let ports: BTreeSet<_> = node.conf.listeners.iter().map(|listener| listener.port).collect();
    ports.len() < node.conf.listeners.len() && !node.conf.settings.access.by_port.is_empty()
        || !node.conf.origins.half_certificates.is_empty()
        || node.conf.has_security_plugin()
        || options.iter().any(|option| node.conf.lines.options.contains_key(option))
        || mistakes.any(|mistake| {
            ["password_file", "acl_file"].iter().any(|option| mistake.text.starts_with(option))
                && is_about_unreadable(&mistake.message)
        })
}
