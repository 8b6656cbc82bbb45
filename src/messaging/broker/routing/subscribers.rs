//! The subscribers of one filter: single ones, and the groups of shared subscriptions. [MQTT 5.0,
//! sections 4.7 and 4.8.2]
//!
//! The broker's topic tree has one [`Subscribers`] for each filter, so `a/#` and `$share/g/a/#` are
//! in the same entry.

use std::collections::BTreeMap;

use crate::broker::ids::SessionKey;
use crate::broker::storage::durable::Subscription;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Subscriber {
    pub session: SessionKey,
    /// For a bridge's session: the index of its rule. 0 for clients.
    pub rule: usize,
    pub options: Subscription,
}

impl Subscriber {
    /// Whether both are the same session and rule, which get only one copy of a message.
    pub(crate) fn is_same_as(&self, other: &Self) -> bool {
        (self.session, self.rule) == (other.session, other.rule)
    }
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Subscribers {
    single: Vec<Subscriber>,
    groups: BTreeMap<Box<str>, Group>,
}

/// A shared subscription.
#[derive(Debug, Clone, Default)]
struct Group {
    /// In the order of their turns.
    members: Vec<Subscriber>,
}

impl Subscribers {
    /// Adds a subscriber, to a `group` if it is a shared subscription. Replaces its earlier
    /// subscription. Returns whether there was none.
    pub(crate) fn add(&mut self, group: Option<&str>, subscriber: Subscriber) -> bool {
        let list = match group {
            None => &mut self.single,
            Some(name) => &mut self.groups.entry(name.into()).or_default().members,
        };
        let previous = list.iter_mut().find(|previous| previous.is_same_as(&subscriber));
        let is_new = previous.is_none();
        match previous {
            Some(previous) => *previous = subscriber,
            None => list.push(subscriber),
        }
        is_new
    }

    /// Removes a session's subscriptions. Returns their number: a bridge may have one for each
    /// rule.
    pub(crate) fn remove(&mut self, group: Option<&str>, session: SessionKey) -> usize {
        let Some(name) = group else { return remove_session(&mut self.single, session) };
        let Some(group) = self.groups.get_mut(name) else { return 0 };
        let removed = remove_session(&mut group.members, session);
        if group.members.is_empty() {
            self.groups.remove(name);
        }
        removed
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.single.is_empty() && self.groups.is_empty()
    }

    /// The subscribers without a group.
    pub(crate) fn single(&self) -> &[Subscriber] {
        &self.single
    }

    /// The members of each group.
    pub(crate) fn groups(&self) -> impl Iterator<Item = &[Subscriber]> {
        self.groups.values().map(|group| &group.members[..])
    }

    /// The members of each group, beginning with the next in turn. Advances the turn.
    pub(crate) fn rotate_groups(&mut self) -> impl Iterator<Item = Vec<Subscriber>> {
        self.groups.values_mut().map(Group::rotate)
    }

    /// The members of one group, beginning with the next in turn, and advances the turn. `None` if
    /// the group does not exist.
    pub(crate) fn rotate_group(&mut self, group: &str) -> Option<Vec<Subscriber>> {
        self.groups.get_mut(group).map(Group::rotate)
    }
}

impl Group {
    fn rotate(&mut self) -> Vec<Subscriber> {
        let members = self.members.clone();
        self.members.rotate_left(1);
        members
    }
}

fn remove_session(list: &mut Vec<Subscriber>, session: SessionKey) -> usize {
    let previous_len = list.len();
    list.retain(|subscriber| subscriber.session != session);
    previous_len - list.len()
}
