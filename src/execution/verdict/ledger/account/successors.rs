//! Counts what a *successor* receives for the built-in program whose place it has taken. A successor
//! is a client from outside with the client id of a program that does not run.

use std::collections::BTreeMap;

use twinboard_configuration::system::NodeName;
use twinboard_messaging::mqtt::Filter;

use super::subscribers::Identity;
use crate::verdict::account::{SubscriberId, SubscriberName};
use crate::verdict::ledger::{Ledger, SessionKey};

impl Ledger {
    /// From now on, this connection receives the messages of `program`.
    pub(in crate::verdict::ledger) fn successor_connected(
        &mut self,
        program: &NodeName,
        number: u64,
    ) {
        let Some(connection) = self.protocol.tracker.connection(number).cloned() else { return };
        let identity = Identity::Program(program.clone());
        let name = SubscriberName::Program(program.clone());
        // After a reset, the built-in program may never have connected.
        let id =
            self.book.subscribers.find_or_add(identity.clone(), name.clone(), &connection.session);

        // While both ran, or before its CONNACK, the client may have subscribed under its own name.
        let as_client = Identity::Session(SessionKey::clone(&connection.session));
        let mut own_filters = BTreeMap::new();
        if let Some(client) = self.book.subscribers.find(&as_client) {
            own_filters = self.book.subscribers.filters_of(client);
            self.keep_interests(client, |_| false);
        }
        // A new session has none of the program's subscriptions.
        if !connection.may_be_resumed() {
            self.keep_interests(id, |_| false);
        }
        let was_built_in = !self.had_successor(id, program);
        self.book.subscribers.attach(id, identity, name, &connection);
        // The built-in program has taken a QoS 2 message at its PUBLISH. The PUBREL adds no receipt.
        if was_built_in && let Some(subscriber) = self.book.subscribers.get_mut(id) {
            subscriber.inbox.reconnect(false);
        }
        for (filter, no_local) in own_filters {
            self.add_interest(id, &filter, no_local);
        }
        self.book.reaches.invalidate();
        self.wake_items(|_, waiting| waiting == id);
    }

    /// A built-in program that connects after a successor does not want that client's other topics.
    pub(super) fn end_interests_of_successor(&mut self, program: &NodeName) {
        if let Some(id) = self.book.subscribers.of_program(program)
            && self.had_successor(id, program)
            && let Some(own) = self.system.subscribers.get(program).map(|it| it.filters.clone())
        {
            self.keep_interests(id, |filter| own.contains(filter));
        }
    }

    /// Whether the program's last connection was that of a successor. Its own cable has its name.
    fn had_successor(&self, id: SubscriberId, program: &NodeName) -> bool {
        let login = self.book.subscribers.get(id).and_then(|subscriber| subscriber.login.as_ref());
        login.is_some_and(|login| login.cable.as_str() != program.as_str())
    }

    fn keep_interests(&mut self, id: SubscriberId, is_kept: impl Fn(&Filter) -> bool) {
        let filters = self.book.subscribers.filters_of(id).into_keys();
        let ended: Vec<_> = filters.filter(|filter| !is_kept(filter)).collect();
        self.remove_interests(id, &ended);
    }
}
