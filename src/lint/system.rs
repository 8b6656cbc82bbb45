//! The input of the linter: conf files that belong together, the topics that programs publish to,
//! and the brokers to which bridges connect.

use crate::broker::BridgeSettings;
use crate::conf::Mistake;
use crate::conf::mosquitto::Config;
use crate::conf::mosquitto::line_numbers::{BridgeLineNumbers, RuleLine};
use crate::conf::project::Project;
use crate::conf::remote::{self, Reachable};
use crate::mqtt::{BridgeRule, Direction, Filter, QoS, Topic};

/// Brokers that belong together.
#[derive(Debug, Clone, Default)]
pub struct System {
    /// In the order of the scenario or the command line.
    pub nodes: Vec<Node>,
    pub mistakes: Vec<Mistake>,
}

#[derive(Debug, Clone)]
pub struct Node {
    /// The name of the board or of the file.
    pub name: String,
    /// The conf file, as far as it could be read.
    pub conf: Config,
    /// The programs that connect to this broker.
    pub clients: Vec<Client>,
}

#[derive(Debug, Clone)]
pub struct Client {
    pub id: String,
    /// The topics that it publishes to, with the QoS.
    pub publishes: Vec<(Topic, QoS)>,
    pub subscribes: Vec<(Filter, QoS)>,
}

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

impl System {
    pub(crate) fn of_project(project: &Project) -> Self {
        let nodes = project.brokers.iter().map(|broker| Node {
            name: broker.name.clone(),
            conf: broker.conf.clone(),
            clients: Vec::new(),
        });
        let mistakes = project
            .mistakes
            .iter()
            .chain(project.brokers.iter().flat_map(|broker| &broker.mistakes));
        Self { nodes: nodes.collect(), mistakes: mistakes.cloned().collect() }
    }

    /// All bridges, in the order of the brokers and their files.
    pub fn links(&self) -> impl Iterator<Item = Link<'_>> {
        let brokers: Vec<_> = self.nodes.iter().map(Node::reachable).collect();
        let all = self.nodes.iter().enumerate().flat_map(|(local_node, node)| {
            let bridges = node.conf.settings.bridges.iter().zip(&node.conf.lines.bridges);
            bridges.map(move |(settings, lines)| (local_node, node, settings, lines))
        });
        all.enumerate().map(move |(number, (local_node, node, settings, lines))| {
            let mut addresses = settings.addresses.iter();
            let remote_node = addresses.find_map(|address| {
                if let Some(site) = node.conf.site() {
                    return Some(site.leads.get(address)?.broker()?.0)
                        .filter(|at| *at < self.nodes.len());
                }
                match remote::named(address, local_node, &brokers)[..] {
                    [only] => Some(only),
                    // The files are for different machines.
                    _ => None,
                }
            });
            Link { number, local_node, conf: &node.conf, settings, lines, remote_node }
        })
    }

    /// The broker to which a bridge connects; none if it is not in the system.
    pub fn remote_node(&self, link: &Link<'_>) -> Option<&Node> {
        link.remote_node.map(|node| &self.nodes[node])
    }
}

impl Node {
    fn reachable(&self) -> Reachable<'_> {
        Reachable { name: &self.name, listeners: &self.conf.listeners }
    }
}

impl<'a> Link<'a> {
    /// The file and the line of a line number of the bridge.
    pub fn at(&self, line: usize) -> (&'a str, usize) {
        self.conf.at(line)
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

    /// The rules that subscribe at the broker that sends, with their lines. See [`crate::mqtt::BridgeRules`].
    pub fn subscribing(
        &self,
        direction: Direction,
    ) -> impl Iterator<Item = (&'a BridgeRule, RuleLine)> + use<'a> {
        let (settings, lines) = (self.settings, self.lines);
        settings.rules.subscribing(direction).map(move |(at, rule)| (rule, lines.rules[at]))
    }

    /// Whether the remote broker knows that this is a bridge. It then does not send back what the bridge has published,
    /// and keeps the retain flag.
    pub fn is_known_as_bridge(&self) -> bool {
        self.settings.is_known_as_bridge()
    }
}
