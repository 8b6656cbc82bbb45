//! Lets a new node queue messages for a node that is stopped, and that it has never met.
//!
//! Each node tells a node that connects what the others subscribe to. The receiver opens a session
//! for each one that it does not know, and *presubscribes* it to these filters. When that node
//! connects, it resumes the session, and unsubscribes from what it no longer wants.

use std::time::Duration;

use super::bridge::Link;
use super::cluster::{KEEP_SESSION_S, bridge_name, presubscribed_identifier, stays_at_its_node};
use super::cluster_control::Control;
use crate::broker::Broker;
use crate::broker::ids::{BridgeNumber, SessionKey};
use crate::broker::monitoring::state_change::StateChange;
use crate::broker::sessions::session::Session;
use crate::broker::storage::durable::{Expiry, Record, SessionKind, Subscription};
use crate::mqtt::{ClientId, Filter, QoS};

/// One control message has at most this many filters, so that it fits into a packet.
const FILTERS_PER_MESSAGE: usize = 16;

impl Broker {
    /// Tells a node that has just connected of the third nodes, and of its own presubscriptions.
    pub(in crate::broker) fn brief_node(&mut self, key: SessionKey) {
        let Some(receiver) = self.node_of_session(key).map(str::to_owned) else { return };
        if !self.shares_sessions() {
            return;
        }
        let mut controls = Vec::new();
        for session in self.sessions.iter().filter(|session| session.outgoing.for_peer) {
            let node = self.sessions.find(&session.client).and_then(|it| self.node_of_session(it));
            let Some(node) = node else { continue };
            let filters = session.subscriptions.keys().filter(|it| !stays_at_its_node(it));
            let filters: Vec<_> = filters.cloned().collect();
            let expires_in = match session.ends_at {
                Some(at) => at.saturating_sub(self.now),
                None => Duration::from_secs(KEEP_SESSION_S.into()),
            };
            for filters in filters.chunks(FILTERS_PER_MESSAGE).map(<[Filter]>::to_vec) {
                if node != receiver && !session.has_no_store {
                    controls.push(Control::OtherNode {
                        node: node.to_owned(),
                        filters,
                        expires_in,
                    });
                } else if node == receiver && self.is_presubscribed(key) {
                    controls.push(Control::Presubscribed { filters });
                }
            }
        }
        for control in &controls {
            self.send_control(&receiver, control);
        }
    }

    /// Whether the node of this session has never subscribed itself: it always asks for the notices
    /// that clients have connected.
    fn is_presubscribed(&self, key: SessionKey) -> bool {
        !self.sessions[key].subscriptions.contains_key(&self.interest.connected)
    }

    /// Begins to queue messages for a third node, unless that has connected here itself.
    pub(super) fn presubscribe_node(
        &mut self,
        node: &str,
        filters: &[Filter],
        expires_in: Duration,
    ) {
        if node == self.own_node() {
            return;
        }
        let client = ClientId::new(&bridge_name(node, self.own_node()));
        if self.sessions.find(&client).is_none() {
            let kind = SessionKind::Peer;
            self.commits.record(Record::OpenSession { client: client.clone(), kind });
            let mut session = Session::new(client, true, None);
            session.outgoing.for_peer = true;
            let ends_at = Some(self.now + expires_in);
            session.set_expiry(Expiry::Seconds(KEEP_SESSION_S), ends_at, &mut self.commits);
            let key = self.sessions.add(session);
            self.set_session_timer(key);
        }
        let Some(key) = self.session_of_node(node) else { return };
        if self.sessions[key].conn.is_some() || !self.is_presubscribed(key) {
            return;
        }
        for filter in filters {
            let identifier = filter.group().map(|_| presubscribed_identifier(filter));
            let options = Subscription {
                qos: QoS::ExactlyOnce,
                no_local: identifier.is_none(),
                retain_as_published: false,
                identifier,
            };
            self.add_subscription(filter, key, options);
        }
        self.report_presubscriptions(key);
    }

    /// Ends the presubscriptions at another node that no client of this node needs.
    pub(super) fn unsubscribe_unwanted(&mut self, bridge: BridgeNumber, mut filters: Vec<Filter>) {
        let Link::Up { conn, .. } = self.bridges[bridge.0].link else { return };
        let wanted = self.interest.wanted();
        filters.retain(|filter| !wanted.contains(filter));
        self.unsubscribe_remote(bridge, conn, filters);
    }

    fn report_presubscriptions(&mut self, key: SessionKey) {
        let client = self.sessions[key].client.clone();
        let filters = self.sessions[key].subscriptions.keys().cloned().collect();
        self.note_state_change(StateChange::Presubscribed { client, filters });
    }
}
