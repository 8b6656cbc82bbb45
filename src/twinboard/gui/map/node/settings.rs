//! Adds the settings of a node to its card, as badges. A lesson has these in place of switches,
//! because its learner must read them on any screen, and must not change them. A broker of the dual
//! board also gets its retained states, which show what the settings do.

use twinboard_configuration::conf::node_switch::NodeSwitch;
use twinboard_configuration::system::{Node, Role, System};
use twinboard_messaging::mqtt::Topic;
use twinboard_messaging::text::visible;

use super::NodeCard;
use crate::gui::map::line::Line;
use crate::gui::texts::event_text::Level;

impl NodeCard {
    pub(super) fn add_settings(&mut self, system: &System) {
        let Some(node) = system.find(&self.id) else { return };
        let badges: Vec<_> = NodeSwitch::all_of(node).into_iter().filter_map(badge).collect();
        if badges.is_empty() {
            return;
        }
        self.lines.retain(|line| !matches!(line, Line::Session(_)));
        self.lines.extend(self.retained.drain(..).map(Line::Retained));
        self.lines.push(Line::Settings(badges));
        if let Some(topic) = trusted_copy(node) {
            let texts = [format!("Trusts {}", visible(topic)), "Trusts a copy".to_owned()];
            self.lines.push(Line::Settings(vec![(texts, Level::Warn)]));
        }
    }
}

/// The badges of only those switches that are off; `None` if all are on.
pub(super) fn off_switches(node: &Node) -> Option<Line> {
    let off = NodeSwitch::all_of(node).into_iter().filter(|switch| !switch.is_on());
    let badges: Vec<_> = off.filter_map(badge).collect();
    (!badges.is_empty()).then_some(Line::Settings(badges))
}

/// A switch that is off is yellow, as it is outside a lesson. The usual QoS gets no badge.
fn badge(switch: NodeSwitch) -> Option<([String; 2], Level)> {
    let name = match switch {
        NodeSwitch::Qos(_) if switch.is_on() => return None,
        NodeSwitch::Qos(qos) => return Some(([qos.to_string(), qos.to_string()], Level::Warn)),
        NodeSwitch::Retain(_) => "Retain",
        NodeSwitch::PersistentSession(_) => "Session",
        NodeSwitch::Disk(_) => "Disk",
    };
    if switch.is_on() {
        Some(([format!("{name} on"), name.to_owned()], Level::Normal))
    } else {
        Some(([format!("{name} off"), format!("{name} off")], Level::Warn))
    }
}

/// The topic of another board that a program prefers to its own when it restores a sensor.
fn trusted_copy(node: &Node) -> Option<&Topic> {
    let Role::Program(program) = &node.role else { return None };
    let setup = &program.setup;
    let own = setup.sensors.iter().enumerate().filter(|(_, sensor)| sensor.is_own());
    let mut sources =
        own.filter_map(|(place, _)| setup.sensor_topics.iter().find(|topic| topic.has(place)));
    sources.find(|source| !source.publish).map(|source| &source.topic)
}
