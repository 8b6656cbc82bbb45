//! Finds the switches in which two systems differ: those of programs and brokers, and the direction
//! and the QoS of bridge rules. It knows nothing of scripts.

use twinboard_configuration::conf::node_switch::NodeSwitch;
use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::system::{NodeName, System};
use twinboard_messaging::mqtt::BridgeRule;
use twinboard_messaging::text::{joined, visible};

use crate::gui::texts::names;
use crate::gui::widgets::node_switch;

#[derive(Debug, Clone, PartialEq)]
pub(in crate::gui::lab) enum ChangedSwitch {
    OfNode(NodeName, NodeSwitch),
    OfRule { bridge: String, original: Box<BridgeRule>, edited: Box<BridgeRule> },
}

impl ChangedSwitch {
    /// Parts and rules that only one of the systems has do not count.
    pub(in crate::gui::lab) fn all(original: &System, edited: &System) -> Vec<Self> {
        let mut changed = Vec::new();
        for node in edited.hosts.iter().flat_map(|host| &host.nodes) {
            let before = original.find(&node.name).map_or_default(NodeSwitch::all_of);
            for switch in NodeSwitch::all_of(node) {
                if !before.is_empty() && !before.contains(&switch) {
                    changed.push(Self::OfNode(node.name.clone(), switch));
                }
            }
        }
        let (before, after) = (rules(original), rules(edited));
        for (bridge, old) in before.iter().filter(|rule| !after.contains(rule)) {
            let mut new_rules = after.iter().filter(|rule| !before.contains(rule));
            if let Some((_, new)) =
                new_rules.find(|(name, new)| name == bridge && old.has_same_topics(new))
            {
                changed.push(Self::OfRule {
                    bridge: bridge.clone(),
                    original: Box::new(old.clone()),
                    edited: Box::new(new.clone()),
                });
            }
        }
        changed
    }

    /// Makes the same change in the original files.
    pub(in crate::gui::lab) fn apply(&self, folder: &mut Folder) -> Result<(), String> {
        match self {
            Self::OfNode(node, switch) => folder.set_switch(node.as_str(), *switch),
            Self::OfRule { bridge, original, edited } => {
                folder.change_rule(bridge, Some(original), Some(edited))
            }
        }
    }

    /// Its position as a clause: `"Retain" is off on Card 1 monitor`.
    pub(in crate::gui::lab) fn words(&self, system: &System) -> String {
        match self {
            Self::OfNode(node, switch) => {
                let name = names::part(system, node.as_str());
                if let NodeSwitch::Qos(qos) = switch {
                    return format!("\"QoS\" is {} on {name}", qos.level());
                }
                let position = if switch.is_on() { "on" } else { "off" };
                format!("\"{}\" is {position} on {name}", node_switch::label(*switch))
            }
            Self::OfRule { bridge, original, edited } => {
                let mut changes = Vec::new();
                if edited.direction() != original.direction() {
                    changes.push(format!("the direction \"{}\"", edited.direction()));
                }
                if edited.qos() != original.qos() {
                    changes.push(edited.qos().to_string());
                }
                let bridge = names::cable(system, bridge);
                let changes = joined(changes, "and");
                visible(format!("{bridge}'s rule for {} has {changes}", edited.pattern()))
            }
        }
    }
}

/// All rules, each with the name of its bridge.
fn rules(system: &System) -> Vec<(String, BridgeRule)> {
    let mut all = Vec::new();
    for bridge in system.brokers().flat_map(|(.., broker)| &broker.settings.bridges) {
        all.extend(bridge.rules.iter().map(|rule| (bridge.name.clone(), rule.clone())));
    }
    all
}
