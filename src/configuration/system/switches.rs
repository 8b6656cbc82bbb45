//! Reads the values of a node's [switches](NodeSwitch) from its settings.

use super::{Node, Role};
use crate::conf::Engine;
use crate::conf::node_switch::NodeSwitch;

impl NodeSwitch {
    /// The switches of a broker, or of a built-in program with sensors. If the topics of a program
    /// differ, the weakest setting stands for all.
    pub fn all_of(node: &Node) -> Vec<Self> {
        match &node.role {
            Role::Program(program) if program.setup.is_built_in() && !program.link.http => {
                let topics = program.setup.sensor_topics.iter();
                let Some(qos) = topics.clone().map(|topic| topic.qos).min() else {
                    return Vec::new();
                };
                let retain = topics.filter(|topic| topic.publish).map(|topic| topic.retain).min();
                let session = Self::PersistentSession(!program.setup.facts.session.clean_session);
                [Some(Self::Qos(qos)), retain.map(Self::Retain), Some(session)]
                    .into_iter()
                    .flatten()
                    .collect()
            }
            // The machines of a pair or a cluster get their state from each other.
            Role::Broker(broker)
                if matches!(
                    broker.engine,
                    Engine::Native | Engine::Mosquitto | Engine::Rumqttd
                ) && broker.settings.standby.is_none()
                    && broker.settings.cluster.is_none() =>
            {
                vec![Self::Disk(broker.settings.persistence)]
            }
            _ => Vec::new(),
        }
    }
}
