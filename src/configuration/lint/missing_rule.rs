//! Offers the rules that `check --topic` finds missing. `conf/advice/new_rule.rs` proposes each rule.
//! Here it becomes a change, which is simulated alone and together with the earlier offers.

use std::collections::BTreeSet;

use twinboard_messaging::broker::Address;
use twinboard_messaging::mqtt::{Direction, QoS, Topic};

use super::fix::baseline::with_confs;
use super::fix::preview::{NewFindings, Previews};
use super::fix::{BridgeOption, Change, Fix, Proof, proposals};
use super::near_rule;
use super::routing::Walker;
use super::system::{Link, System};
use crate::conf::advice::new_rule::BridgeEnds;
use crate::experiment::Retained;

/// A bridge that has no rule for a message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Missing {
    pub link: usize,
    pub direction: Direction,
    /// The broker that has the message, and its topic there.
    pub site: usize,
    pub topic: Topic,
}

/// The index of a rule that would forward the topic, but has the opposite direction.
pub(super) fn opposite(link: &Link<'_>, direction: Direction, topic: &Topic) -> Option<usize> {
    link.settings
        .rules
        .iter()
        .position(|rule| !rule.goes(direction) && rule.filter(direction).matches(topic))
}

/// The rules that one answer offers.
pub(super) struct Offers<'a> {
    previews: Previews<'a>,
    /// The changes so far that can all be made together, and their bridges.
    compatible: Vec<Change>,
    changed_links: BTreeSet<usize>,
    /// The new findings that their advice has announced.
    named: NewFindings,
}

impl<'a> Offers<'a> {
    pub(super) fn new(system: &'a System) -> Self {
        Self {
            previews: Previews::new(system),
            compatible: Vec::new(),
            changed_links: BTreeSet::new(),
            named: NewFindings::default(),
        }
    }

    /// What to write so that the bridge forwards the message; none if the simulation finds no such
    /// rule. `from` is the broker that has the message, and `published` the QoS of a known publisher.
    pub(super) fn advice(
        &mut self,
        missing: &Missing,
        from: &str,
        published: Option<QoS>,
    ) -> Option<String> {
        let Previews { system, links, .. } = &self.previews;
        let link = &links[missing.link];
        if link.state_topic().as_ref() == Some(&missing.topic) {
            return Some("add no rule: the bridge publishes its state at both brokers".to_owned());
        }
        // A service accepts few topics, so a new rule would put the wrong one behind its prefix.
        if link.service().is_some()
            && near_rule::hint(link, missing.direction, &missing.topic).is_some()
        {
            return Some("correct the topic in its publisher".to_owned());
        }
        let changes = changes(system, links, missing, published)?;
        let (fix, confs) = Fix::new(system, links, &changes);
        let fixed = with_confs(system, confs);
        let walk =
            Walker::new(&fixed).walk(missing.site, None, missing.topic.clone(), QoS::AtLeastOnce);
        let crossings = walk.arrivals().filter(|hop| hop.link == missing.link).count();
        if !walk.loops.is_empty() || crossings > 1 {
            let warning = "a rule for it would make a loop, or send the message back: give one \
                           direction another topic";
            return Some(warning.to_owned());
        }
        if crossings == 0 {
            return None;
        }
        let mut words = fix.words_with("", &Proof::NotTried);
        let adds_direction = matches!(changes[0], Change::Rule { .. });
        if adds_direction && published.is_none() {
            let condition = format!("; do that only if the topic must also come from {from}");
            words.insert_str(fix.steps("").len(), &condition);
        }
        // Twinboard's broker does not overwrite, but its files may be saved for mosquitto.
        if adds_direction || overwrites(&fixed, missing.link) && !overwrites(system, missing.link) {
            words += "; with both directions, an old retained message can overwrite a newer one \
                      in mosquitto";
        }
        if adds_direction {
            let direction = missing.direction;
            words += &format!(
                "; write `{direction}` in place of `both` if the rule has the wrong direction"
            );
        }
        if let Some((address, name)) = possible_way_back(system, links, link) {
            words += &format!("; that can make a loop if {address} is `{name}`");
        }
        let new_findings = self.previews.new_findings(&changes).unwrap_or_default();
        words += &new_findings.words("then");
        if !self.add_if_compatible(missing.link, changes, new_findings) {
            words += "; do not combine this with the other fixes";
        }
        Some(words)
    }

    /// Returns whether these changes, together with the earlier ones, bring no further finding.
    fn add_if_compatible(&mut self, link: usize, changes: Vec<Change>, new: NewFindings) -> bool {
        if self.compatible.contains(&changes[0]) {
            return true;
        }
        if self.changed_links.contains(&link) {
            return false;
        }
        let named = self.named.clone().with(new);
        let all = [self.compatible.clone(), changes].concat();
        if !self.compatible.is_empty()
            && self
                .previews
                .new_findings(&all)
                .is_some_and(|found| !found.without(&named).is_empty())
        {
            return false;
        }
        self.compatible = all;
        self.changed_links.insert(link);
        self.named = named;
        true
    }
}

/// The unknown address of a bridge, with a broker of the system that may have it, and whose own
/// bridge may lead back.
fn possible_way_back<'a>(
    system: &'a System,
    links: &[Link<'_>],
    link: &Link<'a>,
) -> Option<(&'a Address, &'a str)> {
    let has_bridge =
        |node| links.iter().any(|other| other.local_node == node && other.service().is_none());
    let listens_at = |address: &Address, node: usize| {
        let conf = &system.nodes[node].conf;
        let port = conf
            .container()
            .map_or(Some(address.port), |container| container.port_behind(address.port));
        conf.reach().iter().any(|reach| reach.from_network && Some(reach.listener.port) == port)
    };
    let mut possible = system.possible_remote_nodes(link).into_iter();
    let (address, node) =
        possible.find(|(address, node)| has_bridge(*node) && listens_at(address, *node))?;
    Some((address, &system.nodes[node].name))
}

/// The change of the rules, followed by the lines that it needs.
fn changes(
    system: &System,
    links: &[Link<'_>],
    Missing { link, direction, topic, .. }: &Missing,
    published: Option<QoS>,
) -> Option<Vec<Change>> {
    let link = &links[*link];
    let ends = BridgeEnds {
        bridge: link.settings,
        remote_limits: system.remote_limits(link),
        service: link.service().map(|(service, _)| (service, link.client_id())),
    };
    let new = ends.new_rule(*direction, topic, published)?;
    let (change, qos) = match opposite(link, *direction, topic) {
        // That rule shows which topics and prefixes the user means.
        Some(at) if ends.service.is_none() => {
            let qos = link.settings.rules[at].qos().max(new.rule.qos()).min(ends.max_qos());
            (Change::rule(link, at, Direction::Both, qos), qos)
        }
        _ => (Change::AddRule(link.number, new.rule.clone()), new.rule.qos()),
    };
    let mut changes = vec![change];
    if link.conf.settings.limits.like_mosquitto && qos == QoS::ExactlyOnce {
        let with_rule = with_confs(system, Fix::new(system, links, &changes).1);
        let links: Vec<_> = with_rule.links().collect();
        let cures = proposals::keeping_qos_2(&with_rule, &links, &links[link.number]);
        changes.extend(cures.into_iter().next().unwrap_or_default());
    }
    let brings_in = *direction == Direction::In || matches!(changes[0], Change::Rule { .. });
    if brings_in
        && proposals::lacks_expiry(link)
        && !link.settings.cleansession
        && !link.settings.peer
    {
        // Otherwise the remote broker would queue nothing for the rule.
        let options = [BridgeOption::SessionExpiry, BridgeOption::Mqtt311];
        let mut ways = options.into_iter().map(|option| [Change::Bridge(link.number, option)]);
        changes.extend(
            ways.find(|way| Change::are_readable(way, system, links)).into_iter().flatten(),
        );
    }
    Some(changes)
}

/// Whether a cut of this bridge lets an old retained message replace a newer one.
fn overwrites(system: &System, link: usize) -> bool {
    let mut ways = system.links().nth(link).into_iter().flat_map(|link| system.ways(&link));
    ways.any(|way| way.outcome.retained == Some(Retained::Stale))
}
