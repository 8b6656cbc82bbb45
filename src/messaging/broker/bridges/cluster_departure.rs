//! The old node's part of a [handover](super::cluster_handover): it offers a session, sends it when
//! all markers have come, and ends it when the new node has saved it.

use std::collections::BTreeSet;

use super::cluster_control::Step;
use super::cluster_handover::{ANSWER_TIMEOUT, Departure};
use crate::broker::Broker;
use crate::broker::ids::SessionKey;
use crate::broker::routing::route::Publisher;
use crate::broker::storage::durable::Expiry;
use crate::broker::storage::numbered::NumberedMessage;
use crate::mqtt::ClientId;

/// The new node's name, and its number of the attempt.
type Attempt<'a> = (&'a str, u64);

impl Broker {
    /// Answers a node that asks for a client's session.
    pub(super) fn offer_session(&mut self, new_node: &str, client: &ClientId, attempt: u64) {
        let answer = self.answer_to_ask(new_node, client, attempt);
        self.send_step(new_node, client, attempt, answer);
    }

    fn answer_to_ask(&mut self, new_node: &str, client: &ClientId, attempt: u64) -> Step {
        let arrival = self.handovers.arrivals.get(client);
        if arrival.is_some_and(|arrival| arrival.phase.old_node().is_some()) {
            return Step::Busy;
        }
        if self.movable_session(client).is_none() {
            return Step::NoSession;
        }
        // A node that is still joining lacks what the others have queued for it.
        if self.joining.is_some() || self.reserved_for(client).is_some_and(|node| node != new_node)
        {
            return Step::Busy;
        }
        self.close_previous_connection(client, false);
        self.unblock_closed(client);
        let Some(key) = self.movable_session(client) else { return Step::NoSession };
        let departure = Departure {
            new_node: new_node.to_owned(),
            attempt,
            // The new node may wait for the other answers, for the SUBACKs, and for the markers.
            reserved_until: self.now + 3 * ANSWER_TIMEOUT,
            marked: BTreeSet::new(),
            third_nodes: None,
            after_markers: BTreeSet::new(),
            sent_below: None,
        };
        let session = &mut self.sessions[key];
        session.outgoing.is_moving = true;
        let filters = session.subscriptions.keys().cloned().collect();
        let connected_at = session.connected_at;
        self.handovers.departures.insert(client.clone(), departure);
        Step::Offer { connected_at, filters }
    }

    /// The session of a client, if that outlives its connection.
    pub(super) fn movable_session(&self, client: &ClientId) -> Option<SessionKey> {
        let key = self.sessions.find(client)?;
        let session = &self.sessions[key];
        let is_of_client = session.bridge.is_none() && !session.outgoing.for_peer;
        let has_expired = session.ends_at.is_some_and(|at| at <= self.now);
        (is_of_client && session.expiry != Expiry::Seconds(0) && !has_expired).then_some(key)
    }

    /// The node that is fetching a client's session from this one.
    pub(super) fn reserved_for(&self, client: &ClientId) -> Option<&str> {
        let departure = self.handovers.departures.get(client)?;
        (self.now < departure.reserved_until).then_some(&departure.new_node)
    }

    /// Whether a client's session is sent, and its new node may be saving it.
    pub(super) fn awaits_saved(&self, client: &ClientId) -> bool {
        let departure = self.handovers.departures.get(client);
        departure.is_some_and(|it| it.sent_below.is_some() && self.now < it.reserved_until)
    }

    fn departure_mut(
        &mut self,
        client: &ClientId,
        (new_node, attempt): Attempt<'_>,
    ) -> Option<&mut Departure> {
        let departure = self.handovers.departures.get_mut(client)?;
        (departure.new_node == new_node && departure.attempt == attempt).then_some(departure)
    }

    /// Notes the marker of `node`. That of the new node names the `third_nodes`.
    pub(super) fn marker_at_old_node(
        &mut self,
        node: &str,
        client: &ClientId,
        attempt: Attempt<'_>,
        third_nodes: Option<Vec<String>>,
    ) {
        let Some(departure) = self.departure_mut(client, attempt) else { return };
        departure.marked.insert(node.to_owned());
        if third_nodes.is_some() {
            departure.third_nodes = third_nodes;
        }
        let Some(needed) = &departure.third_nodes else { return };
        let has_all_markers = needed.iter().all(|node| departure.marked.contains(node));
        if has_all_markers && departure.sent_below.is_none() {
            let left_out = std::mem::take(&mut departure.after_markers);
            let (new_node, number) = attempt;
            let Some(key) = self.movable_session(client) else {
                self.forget_departure(client);
                return self.send_step(new_node, client, number, Step::Busy);
            };
            let parts = self.sessions[key].export(&left_out);
            let complete = Step::Complete { parts: parts.len() };
            for step in parts.into_iter().map(Step::Part).chain([complete]) {
                self.send_step(new_node, client, number, step);
            }
            let sent_below = self.sessions[key].outgoing.next_number();
            let reserved_until = self.now + 3 * ANSWER_TIMEOUT;
            if let Some(departure) = self.departure_mut(client, attempt) {
                departure.sent_below = Some(sent_below);
                departure.reserved_until = reserved_until;
            }
        }
    }

    /// Notes a message that the new nodes of departing sessions get by themselves.
    pub(in crate::broker) fn note_for_departures(
        &mut self,
        numbered: &NumberedMessage,
        origin: Option<&Publisher>,
    ) {
        if self.handovers.departures.is_empty() {
            return;
        }
        let node = self.node_of_publisher(origin).to_owned();
        let now = self.now;
        let mut abandoned = Vec::new();
        for (client, departure) in &mut self.handovers.departures {
            if departure.sent_below.is_some() {
                continue;
            }
            if now >= departure.reserved_until {
                abandoned.push(client.clone());
            } else if departure.marked.contains(&node) {
                departure.after_markers.insert(numbered.id);
            }
        }
        for client in abandoned {
            self.forget_departure(&client);
        }
    }

    /// Ends a session that its new node has saved. What has come for its shared subscriptions since
    /// it was sent goes to other members.
    pub(super) fn end_departed_session(&mut self, client: &ClientId, attempt: Attempt<'_>) {
        let departure = self.departure_mut(client, attempt);
        let Some(sent_below) = departure.and_then(|departure| departure.sent_below) else { return };
        let Some(key) = self.sessions.find(client) else { return };
        self.sessions[key].set_will(None, &mut self.commits);
        let (outgoing, mut commits) = self.sessions[key].outgoing_and_commits(&mut self.commits);
        outgoing.remove_below(sent_below, &mut commits);
        self.note_ended_session(key);
        self.end_session(key);
    }

    pub(super) fn cancel_departure(&mut self, client: &ClientId, attempt: Attempt<'_>) {
        if self.departure_mut(client, attempt).is_some() {
            self.forget_departure(client);
        }
    }

    /// The session has ended, or stays at this node.
    pub(in crate::broker) fn forget_departure(&mut self, client: &ClientId) {
        if self.handovers.departures.remove(client).is_some()
            && let Some(key) = self.sessions.find(client)
        {
            self.sessions[key].outgoing.is_moving = false;
        }
    }
}
