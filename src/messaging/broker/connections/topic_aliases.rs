//! The topic aliases of one connection, in both directions. [MQTT 5.0, section 3.3.2.3.4]

use std::collections::HashMap;

use crate::mqtt::codec::publish_size;
use crate::mqtt::packet::{ProtocolLevel, Publish};
use crate::mqtt::{Property, Reason, Topic};

/// Shorter topics get no alias: the property takes three bytes itself.
const MIN_TOPIC_BYTES: usize = 4;
/// Maximum that a new alias adds: its property, and a longer length field of the properties.
const ALIAS_OVERHEAD_BYTES: usize = 4;

/// Topics and their aliases, valid on one connection only. [MQTT-3.3.2-7]
#[derive(Debug, Clone, Default)]
pub(crate) struct Aliases {
    /// Topics of the peer's aliases. Index 0 is alias 1.
    incoming: Vec<Option<Topic>>,
    /// Aliases of this broker.
    pub(in crate::broker) outgoing: HashMap<Topic, u16>,
    /// How many aliases this broker may use.
    pub max_outgoing: u16,
}

impl Aliases {
    /// The peer may use `max_incoming` aliases, and this broker `max_outgoing`.
    pub(crate) fn new(max_incoming: u16, max_outgoing: u16) -> Self {
        Self {
            incoming: vec![None; usize::from(max_incoming)],
            outgoing: HashMap::new(),
            max_outgoing,
        }
    }

    /// Sets the topic of a packet that has only an alias, and stores new aliases.
    ///
    /// # Errors
    /// If the alias is 0 [MQTT-3.3.2-8], above the maximum [MQTT-3.3.2-9], or unknown.
    pub(crate) fn resolve(&mut self, publish: &mut Publish) -> Result<(), Reason> {
        let Some(alias) = publish.properties.topic_alias() else { return Ok(()) };
        let entry = usize::from(alias).checked_sub(1).and_then(|i| self.incoming.get_mut(i));
        let entry = entry.ok_or(Reason::TopicAliasInvalid)?;
        if publish.topic.is_omitted() {
            publish.topic = entry.clone().ok_or(Reason::ProtocolError)?;
        } else {
            *entry = Some(publish.topic.clone());
        }
        Ok(())
    }

    /// The topic of a packet whose alias is not resolved yet; `None` for an unknown alias.
    pub(crate) fn topic_of(&self, publish: &Publish) -> Option<Topic> {
        if !publish.topic.is_omitted() {
            return Some(publish.topic.clone());
        }
        let index = usize::from(publish.properties.topic_alias()?).checked_sub(1)?;
        self.incoming.get(index)?.clone()
    }

    /// Replaces the topic of an outgoing packet by its alias, or adds a new alias if the packet
    /// then still has at most `max_bytes`. [MQTT-3.1.2-24]
    pub(crate) fn apply(&mut self, publish: &mut Publish, max_bytes: usize) {
        if self.max_outgoing == 0 || publish.topic.as_str().len() < MIN_TOPIC_BYTES {
            return;
        }
        if let Some(alias) = self.outgoing.get(&publish.topic) {
            publish.properties = publish.properties.with(&[Property::TopicAlias(*alias)]);
            publish.topic = Topic::omitted();
        } else if let Ok(count) = u16::try_from(self.outgoing.len())
            && count < self.max_outgoing
            && size_of_publish(publish, ProtocolLevel::V5) + ALIAS_OVERHEAD_BYTES <= max_bytes
        {
            let alias = count + 1;
            self.outgoing.insert(publish.topic.clone(), alias);
            publish.properties = publish.properties.with(&[Property::TopicAlias(alias)]);
        }
    }
}

pub(in crate::broker) fn size_of_publish(publish: &Publish, level: ProtocolLevel) -> usize {
    let properties_len = publish.properties.as_bytes().len();
    let topic_len = publish.topic.as_str().len();
    publish_size(topic_len, properties_len, publish.payload.len(), publish.qos, level)
}
