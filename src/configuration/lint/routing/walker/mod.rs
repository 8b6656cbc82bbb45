//! Publishes test messages in a simulated system, and records the [`Walk`] of each.
//!
//! The network holds back each PUBLISH between brokers. The [`Walker`] lets one copy cross at a
//! time, and writes the number of that hop into its payload: the *mark*. So each event of a broker
//! belongs to that copy, and each later copy tells from which hop it came.

mod setup;

use std::collections::{BTreeMap, BTreeSet};

use twinboard_messaging::broker::event::DropReason;
use twinboard_messaging::broker::{ConnId, Event};
use twinboard_messaging::mqtt::packet::Publish;
use twinboard_messaging::mqtt::{ClientId, Direction, Message, Packet, PacketId, QoS, Topic};

use super::examples::examples;
use super::walks::{Delivery, Denial, Hop, NotConnected, Walk, Walks};
use crate::experiment::net::{Net, Target};
use crate::lint::system::{Link, System};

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

impl Walker<'_> {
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

/// The payload of a copy: `[0]` for the original, `[1]` for the first hop, and so on. It is
/// JSON, which some services demand.
fn mark(hop: Option<usize>) -> String {
    format!("[{}]", hop.map_or(0, |at| at + 1))
}

fn parse_mark(mark: &[u8]) -> Option<usize> {
    std::str::from_utf8(mark).ok()?.strip_prefix('[')?.strip_suffix(']')?.parse().ok()
}
