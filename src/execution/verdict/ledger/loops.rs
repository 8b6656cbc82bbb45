//! Finds the messages that bridges bring back to a broker at which they have been before. Each
//! message inherits the visits of its [`parent`](super::Message::parent).

use std::collections::BTreeMap;
use std::sync::Arc;

use twinboard_messaging::mqtt::Topic;

use super::{Ledger, Loop, MessageKey, Publisher, SessionKey};
use crate::trace::{Endpoint, Entry};
use crate::verdict::causes::Cause;

/// The number of looping topics that are told apart.
const MAX_LOOPS: usize = 1_000;

/// Where a new message has been before.
pub(super) struct Lineage {
    /// See [`super::Message::original`].
    pub original: Option<MessageKey>,
    /// See [`super::Message::visits`].
    pub visits: BTreeMap<Endpoint, u32>,
    /// How often it or its copies have come to this broker. More than once means a loop.
    pub passes: u32,
}

impl Ledger {
    /// Counts the visit of a new message at the broker of `from`. If a bridge has brought it from
    /// `parent`, this also notes an echo, and an old topic in the payload.
    pub(super) fn record_visit(
        &mut self,
        from: &SessionKey,
        topic: &Topic,
        publisher: &Publisher,
        parent: Option<MessageKey>,
    ) -> Lineage {
        let broker = &from.broker;
        let Some(parent) = parent.and_then(|key| self.messages.get(key)) else {
            let visits = BTreeMap::from([(broker.clone(), 1)]);
            return Lineage { original: None, visits, passes: 1 };
        };
        let original = parent.original.unwrap_or(parent.key);
        let mut visits = parent.visits.clone();
        let visits_here = visits.entry(broker.clone()).or_default();
        let cable_of = |session: &SessionKey| self.behind_bridge(session).map(|(_, cable)| cable);
        // In an echo, the remote broker sends back what this bridge has published there.
        let is_echo = *visits_here > 0
            && publisher.rule.is_some()
            && parent.publisher.rule.is_none()
            && cable_of(&parent.publisher_key()) == cable_of(from);
        if is_echo {
            self.causes.add(Cause::Echo, from, || {
                format!(
                    "{topic} came back to `{broker}` as an echo, so its subscribers receive it \
                     twice"
                )
            });
        } else {
            *visits_here += 1;
        }
        self.causes.bridged(from, &parent.topic, topic, &parent.payload);
        let mut passes = *visits_here;
        // Where bridges form a mesh, a message has many copies, and each may come back only once.
        if passes > 1
            && let Some(original) = self.messages.get_mut(original)
        {
            let returns = original.returns.entry(broker.clone()).or_default();
            *returns += 1;
            passes = passes.max(*returns + 1);
        }
        Lineage { original: Some(original), visits, passes }
    }

    /// Records a message that came back to a broker.
    pub(super) fn add_loop(&mut self, key: MessageKey, passes: u32, entry: &Arc<Entry>) {
        let Some(message) = self.messages.get(key) else { return };
        let place = (message.broker.clone(), message.topic.clone());
        if self.anomalies.loops.len() >= MAX_LOOPS && !self.anomalies.loops.contains_key(&place) {
            return;
        }
        let earlier = self.anomalies.loops.get(&place);
        let found = Loop {
            passes: earlier.map_or(passes, |it| it.passes.max(passes)),
            messages: earlier.map_or(1, |it| it.messages + 1),
            between: (earlier.map_or(entry.at, |it| it.between.0), entry.at),
            last: key,
            path: self.loop_path(key),
        };
        self.anomalies.loops.insert(place, found);
        self.last_return = Some((key, passes));
    }

    /// The way of a message since it was last at its broker.
    fn loop_path(&self, key: MessageKey) -> Vec<(Endpoint, String)> {
        let mut path = Vec::new();
        let home = self.messages.get(key).map(|message| message.broker.clone());
        let mut child = key;
        while let Some(message) = self.messages.get(child)
            && let Some(parent) = message.parent.and_then(|key| self.messages.get(key))
        {
            let delivery = parent.deliveries.iter().find(|delivery| delivery.child == Some(child));
            let outgoing_rule = delivery.and_then(|delivery| delivery.rule.clone());
            let rule = outgoing_rule.or_else(|| Some(message.publisher.rule.as_ref()?.0.clone()));
            path.push((parent.broker.clone(), rule.unwrap_or_default()));
            if Some(&parent.broker) == home.as_ref() {
                break;
            }
            child = parent.key;
        }
        path.reverse();
        path
    }
}
