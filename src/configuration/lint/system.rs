//! The input of the linter: the config files of brokers that belong together, and their programs.

use std::collections::{BTreeMap, BTreeSet};

use twinboard_messaging::broker::acl::Acl;
use twinboard_messaging::broker::service::Service;
use twinboard_messaging::broker::settings::StartType;
use twinboard_messaging::broker::{Address, BridgeSettings, Limits, service};
use twinboard_messaging::mqtt::packet::ProtocolLevel;
use twinboard_messaging::mqtt::{BridgeRule, Direction, Filter, QoS, Topic};

use super::fix::proposals::lacks_expiry;
use crate::conf::advice::bugs::{Bug, SINGLE_HANDSHAKE};
use crate::conf::advice::inflight::{self, Flow, Limit};
use crate::conf::mosquitto::Config;
use crate::conf::mosquitto::line_numbers::{BridgeLineNumbers, RuleLine};
use crate::conf::remote::Reachable;
use crate::conf::site::{Lead, Store};
use crate::conf::{Mistake, remote};
use crate::experiment::{Way, of_bridge};
use crate::files::discover::Project;

/// The port that marks a link between the nodes of a cluster, because no config file can have
/// it. The host of such an address is the name of the other node.
pub(super) const CLUSTER_PORT: u16 = 0;

/// Brokers that belong together.
#[derive(Debug, Clone, Default)]
pub struct System {
    /// In the order of the scenario or the command line.
    pub nodes: Vec<Node>,
    pub mistakes: Vec<Mistake>,
}

/// A broker.
#[derive(Debug, Clone)]
pub struct Node {
    /// The name of the board or of the file.
    pub name: String,
    /// The conf file, as far as it could be read.
    pub conf: Config,
    /// The programs that connect to this broker.
    pub clients: Vec<Client>,
}

/// A program that connects to a broker.
#[derive(Debug, Clone)]
pub struct Client {
    pub id: String,
    /// The topics that it publishes to, with the QoS.
    pub publishes: Vec<(Topic, QoS)>,
    pub subscribes: Vec<(Filter, QoS)>,
}

/// A bridge, with its config file and the brokers at its two ends.
#[derive(Debug, Clone, Copy)]
pub struct Link<'a> {
    /// The index among all bridges of the system.
    pub number: usize,
    /// The index of the broker that runs the bridge.
    pub local_node: usize,
    pub conf: &'a Config,
    pub settings: &'a BridgeSettings,
    /// The line numbers of the settings.
    pub lines: &'a BridgeLineNumbers,
    /// The index of the broker to which the bridge connects; none if it is not in the system.
    pub remote_node: Option<usize>,
}

/// A remote broker ends a bridge's connection for a message above its `max_qos`.
pub(super) struct QosRefusal {
    pub max_qos: QoS,
    /// With MQTT 5, the remote broker announces its maximum, but mosquitto does not lower what it has
    /// queued before the first CONNACK. [mosquitto 2.0.0 to 2.1.2, `src/database.c`]
    pub is_only_of_early_messages: bool,
}

impl System {
    /// The names of the user's own programs, which are not executed.
    pub fn commands(&self) -> impl Iterator<Item = &str> {
        self.nodes.iter().flat_map(|node| &node.conf.programs.commands).map(String::as_str)
    }

    /// Whether the files say what is published. Without programs, all messages come from outside.
    pub(crate) fn knows_publishers(&self) -> bool {
        self.nodes.iter().any(|node| !node.clients.is_empty()) && self.commands().next().is_none()
    }

    pub fn of_project(project: &Project) -> Self {
        let nodes = project.brokers.iter().map(|broker| {
            let mut node =
                Node { name: broker.name.clone(), conf: broker.conf.clone(), clients: Vec::new() };
            if broker.is_mosquitto() {
                node.conf.settings.set_like_mosquitto();
            }
            node.conf.settings.persistence &= broker.store() != Store::Lost;
            if broker.conf.is_before_2_1() {
                node.conf.set_mosquitto_2_0();
            }
            node
        });
        let mistakes = project
            .mistakes
            .iter()
            .chain(project.brokers.iter().flat_map(|broker| &broker.mistakes));
        Self { nodes: nodes.collect(), mistakes: mistakes.cloned().collect() }
    }

    /// A copy of the system with the links that the nodes of a cluster make by themselves. They are
    /// placed in the line of `cluster_secret`, and bring all messages, whereas a real node asks
    /// only for those to which its clients subscribe.
    pub(super) fn with_cluster_links(&self) -> Self {
        let mut joined = self.clone();
        let cluster_of = |node: &Node| {
            if node.conf.deployment.other_broker.is_some() {
                return None;
            }
            node.conf.settings.cluster.clone()
        };
        let nodes: Vec<_> =
            self.nodes.iter().filter_map(|node| Some((&node.name, cluster_of(node)?))).collect();
        for node in &mut joined.nodes {
            let Some(cluster) = cluster_of(node) else { continue };
            let Config { settings, lines, .. } = &mut node.conf;
            // A scenario has added its own links, which have no lines.
            settings.bridges.truncate(lines.bridges.len());
            let line = lines.options.get("cluster_secret").copied().unwrap_or(1);
            for (name, other) in nodes
                .iter()
                .filter(|(_, other)| other.secret == cluster.secret && other.node != cluster.node)
            {
                let address = Address { host: (*name).clone(), port: CLUSTER_PORT };
                settings.bridges.push(cluster.bridge_to(&other.node, address));
                let rules = vec![RuleLine { line, has_qos: true }];
                lines.bridges.push(BridgeLineNumbers {
                    connection: line,
                    rules,
                    ..BridgeLineNumbers::default()
                });
            }
        }
        joined
    }

    /// All bridges, in the order of the brokers and their files.
    pub fn links(&self) -> impl Iterator<Item = Link<'_>> {
        // Only the brokers on its port can be meant by an address.
        let mut by_port: BTreeMap<u16, BTreeMap<usize, Reachable<'_>>> = BTreeMap::new();
        for (at, node) in self.nodes.iter().enumerate() {
            for port in node.conf.ports() {
                by_port.entry(port).or_default().insert(at, node.reachable());
            }
        }
        let all = self.nodes.iter().enumerate().flat_map(|(local_node, node)| {
            let bridges = node.conf.settings.bridges.iter().zip(&node.conf.lines.bridges);
            bridges.map(move |(settings, lines)| (local_node, node, settings, lines))
        });
        all.enumerate().map(move |(number, (local_node, node, settings, lines))| {
            let mut addresses = settings.addresses.iter();
            let remote_node =
                addresses.find_map(|address| self.resolve(address, local_node, &by_port));
            Link { number, local_node, conf: &node.conf, settings, lines, remote_node }
        })
    }

    /// The index of the broker that an address in the config file of `local_node` means. `by_port`
    /// has the brokers that listen on each port.
    fn resolve(
        &self,
        address: &Address,
        local_node: usize,
        by_port: &BTreeMap<u16, BTreeMap<usize, Reachable<'_>>>,
    ) -> Option<usize> {
        if address.port == CLUSTER_PORT {
            return self.nodes.iter().position(|other| other.name == address.host);
        }
        let node = &self.nodes[local_node];
        if let Some(site) = node.conf.site() {
            let (index, _port) = site.leads.get(address)?.broker()?;
            return if index < self.nodes.len() { Some(index) } else { None };
        }
        let others = by_port
            .get(&address.port)?
            .iter()
            .map(|(index, other)| (*index, *other))
            .filter(|(index, _)| *index != local_node);
        let (indexes, brokers): (Vec<_>, Vec<_>) =
            std::iter::once((local_node, node.reachable())).chain(others).unzip();
        match remote::named(address, 0, &brokers)[..] {
            [only] => Some(indexes[only]),
            // The files are for different machines.
            _ => None,
        }
    }

    /// Simulates a cut of a bridge's connection. The result has a [`Way`] for each direction and
    /// QoS of its rules.
    pub(super) fn ways(&self, link: &Link<'_>) -> Vec<Way> {
        let remote = self.remote_node(link).map(|node| (&node.conf.settings, link.remote_port()));
        of_bridge(&link.conf.settings, link.settings, remote)
    }

    /// Whether the image of a broker shows that it has this bug.
    pub(super) fn has_bug<C>(&self, node: usize, bug: &Bug<C>) -> bool {
        self.nodes[node].conf.image().is_some_and(|image| bug.is_in(image))
    }

    /// The line of a bridge's rule with QoS 2 whose receiver has [`SINGLE_HANDSHAKE`].
    pub(super) fn rule_with_single_handshake(&self, link: &Link<'_>) -> Option<usize> {
        let flow = link
            .flows()
            .find(|flow| flow.receiver.is_some_and(|node| self.has_bug(node, &SINGLE_HANDSHAKE)))?;
        link.line_with_qos_2(flow.direction)
    }

    pub(super) fn inflight_limit(&self, node: usize) -> Limit {
        if self.has_bug(node, &SINGLE_HANDSHAKE) {
            return Limit::Fixed;
        }
        let Config { settings, deployment, .. } = &self.nodes[node].conf;
        Limit::of(settings, deployment.other_broker.is_none() && settings.service.is_none())
    }

    /// The flows of a bridge whose receivers may drop what an old mosquitto sends after a cut, each
    /// with the line of a rule.
    pub(super) fn stalling_flows(&self, link: &Link<'_>) -> Vec<(Flow, usize)> {
        let limited = link.flows().filter(|flow| {
            flow.receiver.is_none_or(|node| self.inflight_limit(node) != Limit::Lifted)
        });
        limited.filter_map(|flow| Some((flow, link.line_with_qos_2(flow.direction)?))).collect()
    }

    /// Whether a program or a further bridge at this broker reads the state of a bridge. Somebody does
    /// if the user has asked for notifications.
    pub(super) fn reads_state(&self, node: Option<usize>, link: &Link<'_>) -> bool {
        let node = node.map(|node| &self.nodes[node]);
        let clients = node.iter().flat_map(|node| &node.clients);
        let subscribed = clients.flat_map(|client| &client.subscribes).map(|(filter, _)| filter);
        let bridges = node.iter().flat_map(|node| &node.conf.settings.bridges);
        let rules = bridges.flat_map(|bridge| bridge.rules.subscribing(Direction::Out));
        link.lines.options.keys().any(|option| option.starts_with("notification"))
            || inflight::is_state_read(
                link.settings,
                subscribed.chain(rules.map(|(_, rule)| rule.local_filter())),
            )
    }

    /// The limits of the listener to which a bridge connects.
    pub(super) fn remote_limits(&self, link: &Link<'_>) -> Option<&Limits> {
        let settings = &self.remote_node(link)?.conf.settings;
        Some(settings.limits_by_port.get(&link.remote_port()).unwrap_or(&settings.limits))
    }

    /// The ACL of the listener to which a bridge connects.
    pub(super) fn remote_acl(&self, link: &Link<'_>) -> Option<&Acl> {
        self.remote_node(link)?.conf.settings.access.at(Some(link.remote_port())).acl.as_ref()
    }

    /// Whether the remote broker of a bridge may be neither mosquitto nor Twinboard's, and so may
    /// refuse `try_private`.
    pub(super) fn may_lead_to_other_broker(&self, link: &Link<'_>) -> bool {
        self.remote_node(link).is_none_or(|node| node.conf.deployment.other_broker.is_some())
    }

    /// The brokers of the system that an unknown address of a bridge may mean, each with that
    /// address. The port need not be theirs, because a router may forward it.
    pub(super) fn possible_remote_nodes<'a>(&self, link: &Link<'a>) -> Vec<(&'a Address, usize)> {
        if link.remote_node.is_some() || link.service().is_some() {
            return Vec::new();
        }
        let is_unknown = |address: &&Address| {
            let lead = link.conf.site().and_then(|site| site.leads.get(address));
            !address.is_loopback() && lead != Some(&Lead::ToldOutside)
        };
        let mut found = Vec::new();
        for address in link.settings.addresses.iter().filter(is_unknown) {
            for (index, node) in self.nodes.iter().enumerate() {
                if index != link.local_node && node.may_have(address) {
                    found.push((address, index));
                }
            }
        }
        found
    }

    /// Which messages that go out with this QoS end the bridge's connection; none if all pass.
    pub(super) fn qos_refusal(&self, link: &Link<'_>, qos: QoS) -> Option<QosRefusal> {
        let max_qos = self.remote_limits(link)?.max_qos;
        let is_announced = link.settings.level == ProtocolLevel::V5;
        let sends_old_queue =
            link.conf.settings.limits.like_mosquitto && link.has_persistent_session(Direction::Out);
        if qos <= max_qos || is_announced && !sends_old_queue {
            return None;
        }
        Some(QosRefusal { max_qos, is_only_of_early_messages: is_announced })
    }

    pub(super) fn refuses_qos(&self, link: &Link<'_>, qos: QoS) -> bool {
        self.qos_refusal(link, qos).is_some()
    }

    /// Whether the retain flag of a message in this direction ends the bridge's connection.
    pub(super) fn refuses_retained(&self, link: &Link<'_>, direction: Direction) -> bool {
        if direction == Direction::In {
            return !link.conf.settings.limits.retain_available;
        }
        // With MQTT 5, the remote broker says that it retains nothing, and the bridge clears the flag.
        link.settings.level != ProtocolLevel::V5
            && self.remote_limits(link).is_some_and(|limits| !limits.retain_available)
    }

    /// The broker to which a bridge connects; none if it is not in the system.
    pub fn remote_node(&self, link: &Link<'_>) -> Option<&Node> {
        link.remote_node.map(|node| &self.nodes[node])
    }
}

impl Client {
    /// The client's shared subscription for a topic, unless an ordinary subscription matches, too.
    pub(super) fn group_for(&self, topic: &Topic) -> Option<&Filter> {
        let matching =
            self.subscribes.iter().map(|(filter, _)| filter).filter(|filter| filter.matches(topic));
        matching.min_by_key(|filter| filter.group()).filter(|filter| filter.group().is_some())
    }
}

impl Node {
    fn reachable(&self) -> Reachable<'_> {
        Reachable { name: &self.name, listeners: &self.conf.listeners }
    }

    /// Whether it listens for other machines, and does not itself connect to this address.
    fn may_have(&self, address: &Address) -> bool {
        self.conf.reach().iter().any(|reach| reach.from_network)
            && self.conf.settings.bridges.iter().all(|bridge| !bridge.addresses.contains(address))
    }
}

impl<'a> Link<'a> {
    /// The topic on which the bridge publishes at both brokers whether it is connected.
    pub(super) fn state_topic(&self) -> Option<Topic> {
        let bridge = self.bridge_for_routing();
        (bridge.notifications && !bridge.notifications_local_only)
            .then(|| bridge.notification_topic())
    }

    /// The file and the line of a line number of the bridge.
    pub fn at(&self, line: usize) -> (&'a str, usize) {
        self.conf.at(line)
    }

    /// The bridge's index among those of its broker. `links` are all bridges of the system.
    pub(super) fn index(&self, links: &[Self]) -> usize {
        self.number - links.partition_point(|other| other.local_node < self.local_node)
    }

    /// Those of its two brokers that are in the system.
    pub(super) fn brokers(&self) -> impl Iterator<Item = usize> + use<> {
        [self.local_node].into_iter().chain(self.remote_node)
    }

    /// The broker that queues the messages of one direction, if it is in the system.
    pub(super) fn sender(&self, direction: Direction) -> Option<usize> {
        if direction == Direction::Out { Some(self.local_node) } else { self.remote_node }
    }

    /// Whether that broker keeps the bridge's session during a cut, with its subscriptions and its queue.
    pub(super) fn has_persistent_session(&self, direction: Direction) -> bool {
        if direction == Direction::Out {
            !self.settings.local_cleansession
        } else {
            !self.settings.cleansession && !lacks_expiry(self)
        }
    }

    /// Whether a message that is retained at the sender arrives with the retain flag.
    pub(super) fn keeps_retain_flag(&self, direction: Direction) -> bool {
        if direction == Direction::Out {
            self.settings.outgoing_retain
        } else {
            self.is_known_as_bridge()
        }
    }

    /// Its flows of QoS 2, to the broker at each of its addresses.
    pub(super) fn flows(&self) -> impl Iterator<Item = Flow> + use<'a> {
        self.at_each_address()
            .flat_map(|link| inflight::flows(link.settings, link.local_node, link.remote_node))
    }

    /// The line of the first rule that forwards QoS 2 in this direction.
    fn line_with_qos_2(&self, direction: Direction) -> Option<usize> {
        let (_, rule) =
            self.rules_for(direction).find(|(rule, _)| rule.qos() == QoS::ExactlyOnce)?;
        Some(rule.line)
    }

    /// Its addresses, without the number that `address HOST PORT` has as a second host.
    pub(super) fn addresses(&self) -> impl Iterator<Item = &'a Address> + use<'a> {
        self.settings.addresses.iter().filter(|address| address.host.parse::<u16>().is_err())
    }

    pub(super) fn is_lazy(&self) -> bool {
        self.settings.start == StartType::Lazy
    }

    pub(super) fn has_second_address(&self) -> bool {
        self.addresses().count() > 1
    }

    /// The broker to which an address leads, and the port as the config file of that broker names it.
    fn broker_at(&self, address: &Address) -> Option<(usize, u16)> {
        self.conf.site()?.leads.get(address)?.broker()
    }

    /// The addresses that lead to `remote_node`; without one, those that lead out of the system.
    pub(super) fn addresses_of_remote_node(&self) -> impl Iterator<Item = &'a Address> {
        self.addresses().filter(|address| {
            !self.has_second_address()
                || self.broker_at(address).map(|(node, _)| node) == self.remote_node
        })
    }

    /// This link once for each broker to which its addresses lead.
    pub(super) fn at_each_address(&self) -> impl Iterator<Item = Self> + use<'a> {
        let link = *self;
        let mut remotes = BTreeSet::from([link.remote_node]);
        if self.has_second_address() {
            remotes.extend(self.addresses().map(|address| Some(self.broker_at(address)?.0)));
        }
        remotes.into_iter().map(move |remote_node| Self { remote_node, ..link })
    }

    /// The file and the line of a rule.
    pub(super) fn rule_at(&self, rule: usize) -> (&'a str, usize) {
        self.at(self.lines.rules[rule].line)
    }

    /// The port to which the bridge connects, as the config file of the remote broker names it.
    /// Docker may publish that port under another number.
    pub(super) fn remote_port(&self) -> u16 {
        let mut ends = self.settings.addresses.iter().filter_map(|address| self.broker_at(address));
        let inside = ends.find(|(node, _)| Some(*node) == self.remote_node).map(|(_, port)| port);
        inside.or(self.settings.addresses.first().map(|address| address.port)).unwrap_or_default()
    }

    /// The public service, such as AWS IoT Core, to which the bridge connects, and the port there.
    pub(super) fn service(&self) -> Option<(&'static Service, u16)> {
        self.settings.addresses.iter().find_map(|address| {
            let service = service::of_bridge(address, &self.settings.rules)?;
            let is_meant = self.remote_node.is_none() || service::find(&address.host).is_some();
            is_meant.then_some((service, address.port))
        })
    }

    /// The bridge's client id for the topic filters of a service: the wildcard `+` if the file
    /// gives no id.
    pub(super) fn client_id(&self) -> &'a str {
        let is_given = self.lines.options.contains_key("remote_clientid");
        if is_given { self.settings.remote_clientid.as_str() } else { "+" }
    }

    /// Whether [`System::with_cluster_links`] has added this link.
    pub(super) fn is_of_cluster(&self) -> bool {
        self.settings.addresses.first().is_some_and(|address| address.port == CLUSTER_PORT)
    }

    /// Whether the bridge's client id begins with the name of its machine, which no file tells.
    pub(super) fn id_has_host_name(&self) -> bool {
        self.conf.site().is_some() && !self.lines.options.contains_key("remote_clientid")
    }

    /// The bridge's settings for the simulated network, which needs no address and no TLS.
    pub(super) fn bridge_for_routing(&self) -> BridgeSettings {
        let addresses = vec![Address { host: String::new(), port: 0 }];
        let mut bridge = BridgeSettings { addresses, tls: None, ..self.settings.clone() };
        // A file with mistakes is simulated, too, so the client id may not fit into a topic.
        // The zeros stand for the number that `routing` may append to the id.
        bridge.notifications &= bridge.notification_topic.is_some()
            || Topic::parse(&format!(
                "$SYS/broker/connection/{} 000000/state",
                bridge.remote_clientid
            ))
            .is_ok();
        bridge
    }

    /// The rules with their lines, in the order of the file.
    pub fn rules(&self) -> impl Iterator<Item = (&'a BridgeRule, RuleLine)> + use<'a> {
        self.settings.rules.iter().zip(self.lines.rules.iter().copied())
    }

    /// The rules that forward messages in this direction.
    pub fn rules_for(
        &self,
        direction: Direction,
    ) -> impl Iterator<Item = (&'a BridgeRule, RuleLine)> + use<'a> {
        self.rules().filter(move |(rule, _)| rule.goes(direction))
    }

    /// The rules that subscribe at the broker that sends, with their lines. See
    /// [`twinboard_messaging::mqtt::BridgeRules`].
    pub fn subscribing(
        &self,
        direction: Direction,
    ) -> impl Iterator<Item = (&'a BridgeRule, RuleLine)> + use<'a> {
        let Self { settings, lines, .. } = *self;
        settings.rules.subscribing(direction).map(move |(at, rule)| (rule, lines.rules[at]))
    }

    /// Whether the remote broker knows that this is a bridge. It then does not send back what the
    /// bridge has published, and keeps the retain flag.
    pub fn is_known_as_bridge(&self) -> bool {
        self.settings.is_known_as_bridge()
    }
}
