//! Where a message goes: the brokers to which bridges bring it, its topics there, the clients that get it, and
//! where it ends.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::missing_rule::{self, Missing};
use super::rights;
use super::routing::{Hop, Walk, Walker};
use super::scenario::system;
use super::system::{Link, Node, System};
use crate::broker::acl::Action;
use crate::broker::differences::Difference;
use crate::broker::is_reserved_topic;
use crate::broker::settings::StartType;
use crate::files::folder::PartialScenario;
use crate::mqtt::{BridgeRule, Direction, QoS, Topic};

/// Mosquitto does not unsubscribe from the topics of a rule that was removed.
const OLD_SUBSCRIPTION: &str = ". If you have removed a rule that matched, the remote broker still has its \
     subscription: connect once with `cleansession true`";

/// Each rule that is offered is simulated first, so only so many are.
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
    /// The `topic` line of the bridge. Between the nodes of a cluster, it is the option that joins them.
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
    pub(crate) is_for_other_topics: bool,
    /// Set if a rule would bring the message to a broker that does not get it yet.
    #[serde(skip)]
    missing: Option<Missing>,
    /// Which rule to write for that.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) fix: Option<String>,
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
    let mut all =
        extra.map(|topic| at_each_broker(&system, &mut walker, topic)).unwrap_or_default();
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
        let remarks = publishers(node, topic).into_iter().chain(size_limits(node));
        route.ends.extend(remarks.map(|why| End::new(route.broker.clone(), "", why)));
        route.ends.extend(receivers(system, walker, &walk));
        route
    });
    let mut routes: Vec<_> = routes.collect();
    // A broker that is not in the files is named if a bridge brings the message in, or if that may be the question.
    let stays = routes.iter().all(|route| route.arrivals.is_empty());
    for site in system.nodes.len()..walker.names.len() {
        let walk = walker.walk(site, None, topic.clone(), QoS::ExactlyOnce);
        let brings = |link: &Link<'_>| {
            walker.remotes[link.number] == site && link.rules_for(Direction::In).next().is_some()
        };
        if !walk.hops.is_empty() || stays && walker.links.iter().any(brings) {
            let mut route = route(system, walker, &walk);
            route.ends.extend(receivers(system, walker, &walk));
            routes.push(route);
        }
    }
    let mut ends: Vec<_> = routes
        .iter_mut()
        .flat_map(|route| &mut route.ends)
        .filter(|end| end.missing.is_some())
        .collect();
    ends.sort_by_key(|end| end.is_for_other_topics);
    for end in ends.into_iter().take(MAX_OFFERS) {
        end.fix = end
            .missing
            .as_ref()
            .and_then(|missing| missing_rule::advice(system, &walker.links, missing));
    }
    routes
}

/// The limits of size that the file sets: marked messages do not try them.
fn size_limits(node: &Node) -> impl Iterator<Item = String> {
    let (conf, limits) = (&node.conf, &node.conf.settings.limits);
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
fn publishers(node: &Node, topic: &Topic) -> Vec<String> {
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
fn receivers(system: &System, walker: &Walker<'_>, walk: &Walk) -> Vec<End> {
    let copies: BTreeSet<_> =
        walk.arrivals().map(|hop| (hop.to, &hop.topic)).chain([(walk.site, &walk.topic)]).collect();
    let ends = copies.into_iter().filter(|(site, _)| *site < system.nodes.len()).flat_map(
        |(site, topic)| {
            rights::limits(&system.nodes[site].conf, Action::Read, topic)
                .into_iter()
                .map(move |why| End::new(walker.names[site].clone(), "", why))
        },
    );
    ends.collect()
}

fn route(system: &System, walker: &Walker<'_>, walk: &Walk) -> Route {
    let name = |site: usize| walker.names[site].clone();
    let (mut arrivals, mut clients, mut ends) = (Vec::new(), Vec::<Reader>::new(), Vec::new());
    // The copies, by the hops that brought them.
    let mut copies = BTreeMap::from([(None, (walk.site, &walk.topic, None))]);
    for (at, hop) in walk.hops.iter().enumerate() {
        let link = &walker.links[hop.link];
        if !copies.contains_key(&hop.previous) {
            continue;
        }
        let not_connected = walker.refused.get(&hop.link).map(ToString::to_string);
        if let Some(why) = not_connected.or_else(|| hop.refusal.clone()) {
            ends.push(End::new(name(hop.from), &link.settings.name, why));
            continue;
        }
        let (file, number) = link.rule_at(hop.rule);
        let rule = if link.is_of_cluster() {
            "cluster_secret".to_owned()
        } else {
            link.settings.rules[hop.rule].to_string()
        };
        arrivals.push(Arrival {
            broker: name(hop.to),
            topic: hop.topic.clone(),
            qos: hop.qos,
            rule,
            file: file.to_owned(),
            line: number,
        });
        let remark = if link.settings.start == StartType::Lazy {
            Some(format!("connects only when {} messages are queued", link.settings.threshold))
        } else {
            link.settings.rules[hop.rule].filter(hop.direction).group().map(|group| {
                format!("shares the messages with the other members of the group `{group}`")
            })
        };
        let remark = remark.map(|remark| format!("bridge {} {remark}", link.settings.name));
        let remark = remark.or_else(|| link.is_of_cluster().then(|| IN_A_CLUSTER.to_owned()));
        ends.extend(remark.map(|why| End::new(name(hop.from), "", why)));
        ends.extend(
            kept_prefix(&link.settings.rules[hop.rule], hop)
                .map(|why| End::new(name(hop.from), "", why)),
        );
        copies.insert(Some(at), (hop.to, &hop.topic, Some(hop.link)));
    }
    let sites: BTreeSet<_> = copies.values().map(|(site, ..)| *site).collect();
    for (site, at, topic, qos) in walk.readers.iter().filter(|(site, ..)| sites.contains(site)) {
        let all = &system.nodes[*site].clients;
        let client = all[*at].group_for(topic).map_or_else(
            || all[*at].id.clone(),
            |group| {
                let members = all.iter().filter(|other| other.group_for(topic) == Some(group));
                members.map(|member| member.id.as_str()).collect::<Vec<_>>().join(" or ")
            },
        );
        clients.push(Reader { broker: name(*site), client, topic: topic.clone(), qos: *qos });
    }
    for (site, client, reason) in walk.denied.iter().filter(|(site, ..)| sites.contains(site)) {
        ends.push(End::new(
            name(*site),
            "",
            format!("client `{client}` does not receive it: {reason}"),
        ));
    }
    let taken: BTreeSet<_> = walk.hops.iter().map(|hop| (hop.previous, hop.link)).collect();
    for (at, (site, topic, came_over)) in copies {
        for link in walker.links.iter().filter(|link| {
            // What has reached a broker outside is not followed further.
            let remote = link.remote_node.or(at.is_none().then(|| walker.remotes[link.number]));
            [Some(link.local_node), remote].contains(&Some(site))
                && !taken.contains(&(at, link.number))
        }) {
            let direction = if link.local_node == site { Direction::Out } else { Direction::In };
            let has_brought = came_over == Some(link.number);
            let other = if direction == Direction::Out {
                walker.remotes[link.number]
            } else {
                link.local_node
            };
            let is_reached = sites.contains(&other);
            if link.settings.peer
                && (is_reached || direction == Direction::Out && has_peer_back(walker, link))
            {
                continue;
            }
            let end = between_peers(walker, came_over, link)
                .or_else(|| end_at(walker, link, site, (direction, topic), has_brought));
            ends.extend(end.map(|end| if is_reached { End { missing: None, ..end } } else { end }));
        }
    }
    let mut seen = BTreeSet::new();
    ends.retain(|end| seen.insert((end.broker.clone(), end.bridge.clone(), end.why.clone())));
    Route {
        broker: name(walk.site),
        topic: walk.topic.clone(),
        qos: walk.qos,
        arrivals,
        clients,
        ends,
        loops: !walk.loops.is_empty(),
    }
}

/// The end of a message that has come over the bridge of one peer, at the bridge of another one.
fn between_peers(walker: &Walker<'_>, came_over: Option<usize>, link: &Link<'_>) -> Option<End> {
    let first = &walker.links[came_over.filter(|over| *over != link.number)?];
    let [from, here, to] = [walker.remotes[first.number], first.local_node, link.local_node]
        .map(|site| &walker.names[site]);
    let why = "a broker does not pass on to a peer what it has received from another peer";
    (first.settings.peer && link.settings.peer && here != to).then(|| End {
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

/// `#` also matches the level above it. That topic does not begin with the prefix, so the prefix is not removed.
fn kept_prefix(rule: &BridgeRule, hop: &Hop) -> Option<String> {
    let (local, remote) = (rule.local_prefix(), rule.remote_prefix());
    let prefix = if hop.direction == Direction::Out { local } else { remote };
    (prefix.strip_suffix('/') == Some(hop.sent.0.as_str())).then(|| {
        format!("the prefix `{prefix}` is not removed, because the topic ends before the prefix's last slash; use a \
             prefix that is one level shorter")
    })
}

/// Why a bridge has not taken a message at the broker `site`. `has_brought` says that the message came over it.
fn end_at(
    walker: &Walker<'_>,
    link: &Link<'_>,
    site: usize,
    (direction, topic): (Direction, &Topic),
    has_brought: bool,
) -> Option<End> {
    let (mut is_for_other_topics, mut missing) = (false, None);
    let rules = &link.settings.rules;
    let takes = |topic: &Topic| !rules.matching(direction, topic).is_empty();
    let why = match (takes(topic), has_brought) {
        // A rule for one direction only is no reason to mention the way back.
        (false, true) => None,
        (false, false) if link.settings.peer && direction == Direction::Out => Some(format!(
            "the bridge of a peer only subscribes, so {} needs its own bridge with `peer true` to this broker",
            walker.names[walker.remotes[link.number]]
        )),
        (false, false) => {
            let name = topic.as_str();
            let similar = [
                format!("/{name}"),
                name.trim_matches('/').to_owned(),
                name.trim_start_matches('/').to_owned(),
                name.to_lowercase(),
            ];
            let similar =
                similar.iter().find(|name| Topic::parse(name).is_ok_and(|own| takes(&own)));
            let keeps_old = direction == Direction::In
                && !link.settings.cleansession
                && link.conf.settings.limits.has(Difference::OldSubscriptions)
                && link.remote_node.is_none();
            let is_hidden = topic.is_dollar()
                && link
                    .rules_for(direction)
                    .any(|(rule, _)| rule.filter(direction).as_str().starts_with(['#', '+']));
            is_for_other_topics = similar.is_none()
                && !is_hidden
                && missing_rule::opposite(link, direction, topic).is_none();
            missing = Some(Missing { link: link.number, direction, site, topic: topic.clone() });
            let more = match similar {
                _ if is_hidden => {
                    ", because `#` and `+` do not match a first level that begins with `$`"
                        .to_owned()
                }
                Some(name) => format!("; there is a rule for `{name}`"),
                None if keeps_old => OLD_SUBSCRIPTION.to_owned(),
                None => String::new(),
            };
            Some(format!("no `{direction}` rule matches `{topic}`{more}"))
        }
        (true, true) => Some(
            "this is about a copy that has arrived over this same bridge, and a bridge does not \
             send such a copy back"
                .to_owned(),
        ),
        _ if rules.rename(direction, topic).is_none() => {
            Some(format!("the new name of `{topic}` would not be a valid topic"))
        }
        _ => walker.refused.get(&link.number).map(ToString::to_string).or_else(|| {
            let is_refused =
                direction == Direction::In && walker.unsubscribed.contains(&link.number);
            is_refused.then(|| "the remote broker refuses its subscription".to_owned())
        }),
    }?;
    Some(End {
        is_for_other_topics,
        missing,
        ..End::new(walker.names[site].clone(), &link.settings.name, why)
    })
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
