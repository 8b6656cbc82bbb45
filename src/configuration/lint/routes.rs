//! Answers "where does a message on this topic go?" for the commands and the window.
//!
//! This file turns the message's [`Walk`] into a [`Route`] for the user: the brokers that it
//! reaches, its topics there, the clients that receive it, and why the other bridges do not forward
//! it.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use twinboard_messaging::broker::acl::Action;
use twinboard_messaging::broker::differences::Difference;
use twinboard_messaging::broker::is_reserved_topic;
use twinboard_messaging::mqtt::{BridgeRule, Direction, QoS, Topic};

use super::missing_rule::{self, Missing, Offers};
use super::routing::{Delivery, Denial, Hop, Walk, Walker};
use super::scenario::system;
use super::system::{Client, Link, Node, System};
use super::{near_rule, rights};
use crate::files::folder::PartialScenario;

/// Mosquitto does not unsubscribe from the topics of a rule that was removed.
const OLD_SUBSCRIPTION: &str = ". If you have removed a rule that matched, the remote broker still has its \
     subscription: connect once with `cleansession true`";

/// The most missing rules that an answer offers. Each of them costs a simulation.
const MAX_OFFERS: usize = 8;
const IN_A_CLUSTER: &str = "another node of the cluster gets it only if a client there subscribes to it, or if it is retained";

/// The way of a message from the broker where it is published.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Route {
    /// The broker's name, or the title of its board.
    pub broker: String,
    pub topic: Topic,
    pub qos: QoS,
    /// Empty if no bridge forwards the message.
    pub arrivals: Vec<Arrival>,
    pub clients: Vec<Reader>,
    /// The bridges that do not forward the message.
    pub ends: Vec<End>,
    /// Whether the message comes back to a broker again and again.
    pub loops: bool,
}

/// A broker to which a bridge brings a message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Arrival {
    pub broker: String,
    pub topic: Topic,
    pub qos: QoS,
    /// The `topic` line of the bridge. Between the nodes of a cluster, it is the option that joins
    /// them.
    pub rule: String,
    pub file: String,
    pub line: usize,
}

/// A client that gets a message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Reader {
    pub broker: String,
    /// For a shared subscription, all members: "a or b".
    pub client: String,
    pub topic: Topic,
    pub qos: QoS,
}

/// A bridge that leads on from a broker, but not for this message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct End {
    pub broker: String,
    /// Empty for other remarks, such as that a client may not get the message.
    pub bridge: String,
    pub why: String,
    /// Whether the bridge has no rule for this topic, and none for a similar one.
    #[serde(skip)]
    pub is_for_other_topics: bool,
    /// Set if a rule would bring the message to a broker that does not get it yet.
    #[serde(skip)]
    missing: Option<Missing>,
    /// What to write so that the message gets further.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fix: Option<String>,
}

impl End {
    fn new(broker: String, bridge: &str, why: String) -> Self {
        Self {
            broker,
            bridge: bridge.to_owned(),
            why,
            is_for_other_topics: false,
            missing: None,
            fix: None,
        }
    }

    /// A remark that is not about a bridge which stops the message.
    fn remark(broker: String, text: String) -> Self {
        Self::new(broker, "", text)
    }
}

/// The ways of all messages that the programs publish, and of a message on the topic `extra`, if
/// it is published with QoS 2 at each board. Conf files are followed as far as they can be read.
pub fn routes(partial: &PartialScenario, extra: Option<&Topic>) -> Vec<Route> {
    let system = system(&partial.scenario, partial.confs.clone(), Vec::new()).with_cluster_links();
    let mut walker = Walker::with_services(&system);
    let titles: BTreeMap<_, _> =
        partial.scenario.boards.iter().map(|board| (&board.name, &board.title)).collect();
    for name in &mut walker.names {
        if let Some(title) = titles.get(name) {
            name.clone_from(title);
        }
    }
    let mut all = extra.map_or_default(|topic| at_each_broker(&system, &mut walker, topic));
    for walk in walker.of_programs() {
        let route = route(&system, &walker, &walk);
        // Several programs may publish the same topic.
        if !all.contains(&route) {
            all.push(route);
        }
    }
    all
}

/// The ways of a message on this topic, if a client publishes it with QoS 2 at each of the brokers.
pub fn routes_of(system: &System, topic: &Topic) -> Vec<Route> {
    let system = system.with_cluster_links();
    at_each_broker(&system, &mut Walker::with_services(&system), topic)
}

fn at_each_broker(system: &System, walker: &mut Walker<'_>, topic: &Topic) -> Vec<Route> {
    let routes = system.nodes.iter().enumerate().map(|(site, node)| {
        let walk = walker.walk(site, None, topic.clone(), QoS::ExactlyOnce);
        let mut route = route(system, walker, &walk);
        let remarks = publishing_limits(node, topic).into_iter().chain(size_limits(node));
        route.ends.extend(remarks.map(|text| End::remark(route.broker.clone(), text)));
        route.ends.extend(receiving_limits(system, walker, &walk));
        route
    });
    let mut routes: Vec<_> = routes.collect();
    // A broker that is not in the files gets a route if a bridge brings the message in from
    // it. If the message crosses no bridge at all, any `in` rule is enough: the user may be
    // asking why.
    let stays = routes.iter().all(|route| route.arrivals.is_empty());
    for site in system.nodes.len()..walker.names.len() {
        let walk = walker.walk(site, None, topic.clone(), QoS::ExactlyOnce);
        let brings = |link: &Link<'_>| {
            walker.remotes[link.number] == site && link.rules_for(Direction::In).next().is_some()
        };
        if !walk.hops.is_empty() || stays && walker.links.iter().any(brings) {
            let mut route = route(system, walker, &walk);
            route.ends.extend(receiving_limits(system, walker, &walk));
            routes.push(route);
        }
    }
    offer_missing_rules(system, &walker.names, topic, &mut routes);
    routes
}

/// Says which rule would forward the message, first for the bridges that have a similar rule. If its
/// publishers are known, only their routes count, and only until all its subscribers get it. `routes`
/// begins with one for each broker.
fn offer_missing_rules(system: &System, names: &[String], topic: &Topic, routes: &mut [Route]) {
    let qos_at = |node: &Node| {
        let messages = node.clients.iter().flat_map(|client| &client.publishes);
        messages.filter(|(name, _)| name == topic).map(|(_, qos)| *qos).max()
    };
    let knows_publisher = system.nodes.iter().any(|node| qos_at(node).is_some());
    let mut ends = Vec::new();
    for (site, route) in routes.iter_mut().enumerate() {
        let published = system.nodes.get(site).and_then(qos_at);
        if knows_publisher && (published.is_none() || reaches_all_subscribers(system, names, route))
        {
            route.ends.iter_mut().for_each(|end| end.fix = None);
            continue;
        }
        let without_rule = route.ends.iter_mut().filter(|end| {
            // Without a known publisher, the route from a later broker has the same offer.
            end.missing.as_ref().is_some_and(|missing| {
                knows_publisher || missing.site == site || missing.topic != *topic
            })
        });
        ends.extend(without_rule.map(|end| (end, published)));
    }
    // A similar rule shows which direction of its bridge is meant.
    let link_of = |end: &End| end.missing.as_ref().map(|missing| missing.link);
    let similar = ends.iter().filter(|(end, _)| !end.is_for_other_topics);
    let with_similar_rule: BTreeSet<_> = similar.map(|(end, _)| link_of(end)).collect();
    ends.retain(|(end, _)| !end.is_for_other_topics || !with_similar_rule.contains(&link_of(end)));
    ends.sort_by_key(|(end, _)| end.is_for_other_topics);
    let mut offers = Offers::new(system);
    for (end, published) in ends.into_iter().take(MAX_OFFERS) {
        end.fix =
            end.missing.as_ref().and_then(|missing| offers.advice(missing, &end.broker, published));
    }
}

/// Whether a message has a known subscriber, and gets to the broker of each one.
fn reaches_all_subscribers(system: &System, names: &[String], route: &Route) -> bool {
    let wants =
        |client: &Client, topic| client.subscribes.iter().any(|(filter, _)| filter.matches(topic));
    let mut elsewhere = system.nodes.iter().zip(names).filter(|(_, name)| **name != route.broker);
    !route.clients.is_empty()
        && elsewhere.all(|(node, name)| {
            node.clients.iter().filter(|client| wants(client, &route.topic)).all(|client| {
                route.arrivals.iter().any(|copy| copy.broker == *name && wants(client, &copy.topic))
            })
        })
}

/// Remarks on the size limits of a broker, which the small test messages do not try.
fn size_limits(node: &Node) -> impl Iterator<Item = String> {
    let conf = &node.conf;
    let limits = &conf.settings.limits;
    let all = [
        ("max_packet_size", limits.max_packet_size, "a packet", "ends its connection"),
        ("message_size_limit", limits.message_size_limit, "a payload", "is dropped"),
    ];
    all.into_iter().filter(|(_, bytes, ..)| *bytes > 0).filter_map(|(option, bytes, what, fate)| {
        let (file, line) = conf.at(*conf.lines.options.get(option)?);
        Some(format!("{what} of more than {bytes} bytes {fate} ({file}:{line})"))
    })
}

/// Who may publish on a topic, if not everybody.
fn publishing_limits(node: &Node, topic: &Topic) -> Vec<String> {
    if is_reserved_topic(topic) {
        vec![
            "only the broker itself publishes below `$SYS`, whatever an acl_file allows".to_owned(),
        ]
    } else if topic.as_str().starts_with("$share/") {
        vec![
            "`$share/GROUP/` belongs only in a subscription; publish on the topic that follows it"
                .to_owned(),
        ]
    } else {
        rights::limits(&node.conf, Action::Write, topic)
    }
}

/// Who may receive the message at each broker that it reaches, if not everybody.
fn receiving_limits(system: &System, walker: &Walker<'_>, walk: &Walk) -> Vec<End> {
    let copies: BTreeSet<_> =
        walk.arrivals().map(|hop| (hop.to, &hop.topic)).chain([(walk.site, &walk.topic)]).collect();
    let mut remarks = Vec::new();
    for (site, topic) in copies {
        let Some(node) = system.nodes.get(site) else { continue };
        for text in rights::limits(&node.conf, Action::Read, topic) {
            remarks.push(End::remark(walker.names[site].clone(), text));
        }
    }
    remarks
}

/// The message at a broker: the original, or a copy that a bridge has brought.
#[derive(Clone, Copy)]
struct MessageAt<'a> {
    site: usize,
    topic: &'a Topic,
    /// The link that has brought the copy; none for the original.
    came_over: Option<usize>,
}

/// The message at each broker, by the index of the hop that brought it. The original has no
/// index.
type Copies<'a> = BTreeMap<Option<usize>, MessageAt<'a>>;

fn route(system: &System, walker: &Walker<'_>, walk: &Walk) -> Route {
    let mut route = Route {
        broker: walker.names[walk.site].clone(),
        topic: walk.topic.clone(),
        qos: walk.qos,
        arrivals: Vec::new(),
        clients: Vec::new(),
        ends: Vec::new(),
        loops: !walk.loops.is_empty(),
    };
    let copies = route.add_hops(walker, walk);
    let reached: BTreeSet<_> = copies.values().map(|copy| copy.site).collect();
    route.add_clients(system, &walker.names, walk, &reached);
    route.add_unused_bridges(walker, walk, copies, &reached);
    let mut seen = BTreeSet::new();
    route.ends.retain(|end| seen.insert((end.broker.clone(), end.bridge.clone(), end.why.clone())));
    route
}

impl Route {
    /// Adds an arrival or an end for each hop, and returns the copies that really arrive. The walk
    /// may have more, because it also crosses bridges whose login is refused.
    fn add_hops<'a>(&mut self, walker: &Walker<'_>, walk: &'a Walk) -> Copies<'a> {
        let name = |site: usize| walker.names[site].clone();
        let original = MessageAt { site: walk.site, topic: &walk.topic, came_over: None };
        let mut copies = Copies::from([(None, original)]);
        for (index, hop) in walk.hops.iter().enumerate() {
            if !copies.contains_key(&hop.previous) {
                continue;
            }
            let link = &walker.links[hop.link];
            let not_connected = walker.refused.get(&hop.link).map(ToString::to_string);
            if let Some(why) = not_connected.or_else(|| hop.refusal.clone()) {
                self.ends.push(End::new(name(hop.from), &link.settings.name, why));
                continue;
            }
            let rule = &link.settings.rules[hop.rule];
            let (file, line_number) = link.rule_at(hop.rule);
            self.arrivals.push(Arrival {
                broker: name(hop.to),
                topic: hop.topic.clone(),
                qos: hop.qos,
                rule: if link.is_of_cluster() {
                    "cluster_secret".to_owned()
                } else {
                    rule.to_string()
                },
                file: file.to_owned(),
                line: line_number,
            });
            if let Some(text) = forwarding_condition(link, hop) {
                self.ends.push(End::remark(name(hop.from), text));
            }
            if let Some(text) = kept_prefix(rule, hop) {
                self.ends.push(End::remark(name(hop.from), text));
            }
            let copy = MessageAt { site: hop.to, topic: &hop.topic, came_over: Some(hop.link) };
            copies.insert(Some(index), copy);
        }
        copies
    }

    /// Adds the clients at the `reached` sites that receive the message, or are denied it.
    fn add_clients(
        &mut self,
        system: &System,
        names: &[String],
        walk: &Walk,
        reached: &BTreeSet<usize>,
    ) {
        for Delivery { site, client, topic, qos } in &walk.deliveries {
            if !reached.contains(site) {
                continue;
            }
            let clients = &system.nodes[*site].clients;
            let client = match clients[*client].group_for(topic) {
                Some(group) => {
                    let members =
                        clients.iter().filter(|other| other.group_for(topic) == Some(group));
                    members.map(|member| member.id.as_str()).collect::<Vec<_>>().join(" or ")
                }
                None => clients[*client].id.clone(),
            };
            let broker = names[*site].clone();
            self.clients.push(Reader { broker, client, topic: topic.clone(), qos: *qos });
        }
        for Denial { site, client, reason } in &walk.denials {
            if reached.contains(site) {
                let text = format!("client `{client}` does not receive it: {reason}");
                self.ends.push(End::remark(names[*site].clone(), text));
            }
        }
    }

    /// Adds an end for each bridge that leads on from the broker of a copy, and has not forwarded
    /// it.
    fn add_unused_bridges(
        &mut self,
        walker: &Walker<'_>,
        walk: &Walk,
        copies: Copies<'_>,
        reached: &BTreeSet<usize>,
    ) {
        let forwarded: BTreeSet<_> = walk.hops.iter().map(|hop| (hop.previous, hop.link)).collect();
        for (hop_index, copy) in copies {
            for link in &walker.links {
                let remote = walker.remotes[link.number];
                // What has reached a broker outside the files is not followed further.
                let follows_remote = link.remote_node.is_some() || hop_index.is_none();
                let (direction, receiver) = if link.local_node == copy.site {
                    (Direction::Out, remote)
                } else if follows_remote && remote == copy.site {
                    (Direction::In, link.local_node)
                } else {
                    continue;
                };
                if forwarded.contains(&(hop_index, link.number)) {
                    continue;
                }
                let is_reached = reached.contains(&receiver);
                if link.settings.peer
                    && (is_reached || direction == Direction::Out && has_peer_back(walker, link))
                {
                    continue;
                }
                let end = between_peers(walker, copy.came_over, link)
                    .or_else(|| not_forwarded(walker, link, direction, copy));
                if let Some(mut end) = end {
                    if is_reached {
                        end.missing = None;
                    }
                    self.ends.push(end);
                }
            }
        }
    }
}

/// A remark if the real bridge makes this hop only under a condition.
fn forwarding_condition(link: &Link<'_>, hop: &Hop) -> Option<String> {
    let name = &link.settings.name;
    if link.is_lazy() {
        let threshold = link.settings.threshold;
        Some(format!("bridge {name} connects only when {threshold} messages are queued"))
    } else if let Some(group) = link.settings.rules[hop.rule].filter(hop.direction).group() {
        Some(format!(
            "bridge {name} shares the messages with the other members of the group `{group}`"
        ))
    } else if link.is_of_cluster() {
        Some(IN_A_CLUSTER.to_owned())
    } else {
        None
    }
}

/// The end of a message that has come over the bridge of one peer, at the bridge of another
/// peer.
fn between_peers(walker: &Walker<'_>, came_over: Option<usize>, link: &Link<'_>) -> Option<End> {
    let first = &walker.links[came_over.filter(|over| *over != link.number)?];
    let from = &walker.names[walker.remotes[first.number]];
    let here = &walker.names[first.local_node];
    let to = &walker.names[link.local_node];
    if !first.settings.peer || !link.settings.peer || here == to {
        return None;
    }
    let why = "a broker does not pass on to a peer what it has received from another peer";
    Some(End {
        fix: Some(format!("add a bridge with `peer true` from {to} to {from}")),
        ..End::new(here.clone(), &link.settings.name, why.to_owned())
    })
}

/// Whether the remote broker of a bridge subscribes here as a peer.
fn has_peer_back(walker: &Walker<'_>, link: &Link<'_>) -> bool {
    let mut peers = walker.links.iter().filter(|other| other.settings.peer);
    peers.any(|other| {
        Some(other.local_node) == link.remote_node && other.remote_node == Some(link.local_node)
    })
}

/// A remark if a rule does not remove its prefix: `a/#` also matches `a`, which does not begin
/// with the prefix `a/`.
fn kept_prefix(rule: &BridgeRule, hop: &Hop) -> Option<String> {
    let prefix =
        if hop.direction == Direction::Out { rule.local_prefix() } else { rule.remote_prefix() };
    if prefix.strip_suffix('/') != Some(hop.sent_topic.as_str()) {
        return None;
    }
    Some(format!(
        "the prefix `{prefix}` is not removed, because the topic ends before the prefix's last \
         slash; use a prefix that is one level shorter"
    ))
}

/// Why a bridge has not forwarded a copy; none if that needs no explanation, or has none.
fn not_forwarded(
    walker: &Walker<'_>,
    link: &Link<'_>,
    direction: Direction,
    copy: MessageAt<'_>,
) -> Option<End> {
    let MessageAt { site, topic, came_over } = copy;
    let rules = &link.settings.rules;
    let has_rule = !rules.matching(direction, topic).is_empty();
    let why = if came_over == Some(link.number) {
        // A rule for one direction only is no reason to mention the way back.
        if !has_rule {
            return None;
        }
        "this is about a copy that has arrived over this same bridge, and a bridge does not send \
         such a copy back"
            .to_owned()
    } else if !has_rule && link.settings.peer && direction == Direction::Out {
        format!(
            "the bridge of a peer only subscribes, so {} needs its own bridge with `peer true` to \
             this broker",
            walker.names[walker.remotes[link.number]]
        )
    } else if !has_rule {
        return Some(no_matching_rule(walker, link, direction, copy));
    } else if rules.rename(direction, topic).is_none() {
        format!("the new name of `{topic}` would not be a valid topic")
    } else if let Some(not_connected) = walker.refused.get(&link.number) {
        not_connected.to_string()
    } else if direction == Direction::In && walker.unsubscribed.contains(&link.number) {
        "the remote broker refuses its subscription".to_owned()
    } else {
        return None;
    };
    Some(End::new(walker.names[site].clone(), &link.settings.name, why))
}

/// The end at a bridge that has no rule for a topic, with a hint at the likely mistake.
fn no_matching_rule(
    walker: &Walker<'_>,
    link: &Link<'_>,
    direction: Direction,
    MessageAt { site, topic, .. }: MessageAt<'_>,
) -> End {
    let similar = near_rule::hint(link, direction, topic);
    let keeps_old_subscriptions = direction == Direction::In
        && link.has_persistent_session(direction)
        && link.conf.settings.limits.has(Difference::OldSubscriptions)
        && link.remote_node.is_none();
    let is_hidden_by_dollar = topic.is_dollar()
        && link
            .rules_for(direction)
            .any(|(rule, _)| rule.filter(direction).as_str().starts_with(['#', '+']));
    let hint = if is_hidden_by_dollar {
        ", because `#` and `+` do not match a first level that begins with `$`".to_owned()
    } else if let Some(hint) = &similar {
        format!("; {hint}")
    } else if keeps_old_subscriptions {
        OLD_SUBSCRIPTION.to_owned()
    } else {
        String::new()
    };
    let why = format!("no `{direction}` rule matches `{topic}`{hint}");
    End {
        is_for_other_topics: similar.is_none()
            && !is_hidden_by_dollar
            && missing_rule::opposite(link, direction, topic).is_none(),
        missing: Some(Missing { link: link.number, direction, site, topic: topic.clone() }),
        ..End::new(walker.names[site].clone(), &link.settings.name, why)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::files::folder::Folder;

    /// The routes of the dual board, whose bridge has these rules.
    fn check(rules: &str, extra: Option<&str>, expected: &[&str]) {
        let mut folder = Folder::builtin("dual-board").expect("a built-in scenario");
        let conf = folder.files.get_mut("board2.conf").expect("a file");
        let start = conf.find("topic sensors/card1").expect("a rule");
        conf.replace_range(start.., rules);
        let partial = folder.open_partial("host", &[]).expect("a scenario");
        let extra = extra.map(|topic| Topic::parse(topic).expect("a topic"));
        let text = |route: Route| {
            let arrivals = route.arrivals.iter();
            let arrivals: Vec<_> =
                arrivals.map(|to| format!("{} {} {}", to.broker, to.topic, to.qos)).collect();
            let loops = if route.loops { ", loops" } else { "" };
            format!("{} {} -> {}{loops}", route.broker, route.topic, arrivals.join(", "))
        };
        let found: Vec<_> = routes(&partial, extra.as_ref()).into_iter().map(text).collect();
        assert_eq!(found, expected, "{rules}");
    }

    #[test]
    fn topics_are_followed_over_bridges() {
        check(
            "topic sensors/card1 in 1\n",
            None,
            &["Board 1 sensors/card1 -> Board 2 sensors/card1 QoS 1", "Board 2 sensors/all -> "],
        );
        check(
            "topic # out 0 sensors/ copy/\n",
            Some("sensors/x"),
            &[
                "Board 1 sensors/x -> ",
                "Board 2 sensors/x -> Board 1 copy/x QoS 0",
                "Board 1 sensors/card1 -> ",
                "Board 2 sensors/all -> Board 1 copy/all QoS 0",
            ],
        );
    }

    #[test]
    fn a_second_bridge_back_is_a_loop() {
        check(
            "topic sensors/# both 2\nconnection again\naddress localhost:1883\n\
             topic sensors/all in 2\n",
            None,
            &[
                "Board 1 sensors/card1 -> Board 2 sensors/card1 QoS 2",
                "Board 2 sensors/all -> Board 1 sensors/all QoS 2, Board 2 sensors/all QoS 2, \
                 loops",
            ],
        );
    }
}
