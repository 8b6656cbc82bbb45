//! The new node's part of a [handover](super::cluster_handover): it lets a CONNECT wait, asks the
//! other nodes for the client's session, and fetches it.
//!
//! If no node that answers has the session, the client gets a new one. If a node has it and cannot
//! give it, the client is refused, and the session stays where it is.

use std::time::Duration;

use super::bridge::Link;
use super::cluster::bridge_name;
use super::cluster_control::Step;
use super::cluster_handover::{
    ANSWER_TIMEOUT, Answers, Arrival, ArrivedSession, Fetched, Offer, Phase,
};
use super::cluster_links::NodeLinks;
use super::peer;
use crate::broker::Broker;
use crate::broker::event::Event;
use crate::broker::ids::{BridgeNumber, ConnId, SessionKey};
use crate::broker::io::Output;
use crate::broker::monitoring::state_change::{MovedMessage, MovedSession, StateChange};
use crate::broker::reasons::{Ending, Refusal};
use crate::broker::routing::route::{Publisher, Recipients};
use crate::broker::routing::subscribers::Subscriber;
use crate::broker::storage::numbered::NumberedMessage;
use crate::broker::timers::Timer;
use crate::mqtt::packet::Connect;
use crate::mqtt::{ClientId, Packet, Reason};

/// The pause before the next attempt.
const RETRY_AFTER: Duration = Duration::from_millis(100);
/// No attempt begins later than this after the CONNECT.
const GIVE_UP_AFTER: Duration = Duration::from_secs(5);

impl Broker {
    /// Whether a checked CONNECT must wait, because its session may be at another node, or is on its
    /// way there.
    pub(in crate::broker) fn needs_handover(&self, client: &ClientId, connect: &Connect) -> bool {
        self.shares_sessions()
            && !peer::is_peer(&connect.properties)
            && (self.handovers.arrivals.contains_key(client)
                || self.reserved_for(client).is_some()
                || self.lacks_session(client, connect))
    }

    fn lacks_session(&self, client: &ClientId, connect: &Connect) -> bool {
        !connect.clean_start
            && !connect.client_id.as_str().is_empty()
            && self.movable_session(client).is_none()
    }

    pub(in crate::broker) fn begin_arrival(
        &mut self,
        conn: ConnId,
        client: &ClientId,
        connect: Connect,
    ) {
        if let Some(earlier) = self.end_arrival(client) {
            self.close(earlier.conn, Ending::TakenOver.text());
        }
        let arrival = Arrival {
            conn,
            connect,
            packets: Vec::new(),
            began: self.now,
            attempt: 0,
            phase: Phase::Pausing,
            deadline: None,
            filters: Vec::new(),
        };
        self.handovers.waiting.insert(conn, client.clone());
        self.handovers.arrivals.insert(client.clone(), arrival);
        self.begin_attempt(client);
    }

    /// Keeps a packet that follows a waiting CONNECT. Returns the packet if no CONNECT waits.
    pub(in crate::broker) fn hold_for_arrival(
        &mut self,
        conn: ConnId,
        packet: Packet,
    ) -> Option<Packet> {
        let client = self.handovers.waiting.get(&conn);
        let Some(arrival) = client.and_then(|client| self.handovers.arrivals.get_mut(client))
        else {
            return Some(packet);
        };
        if arrival.packets.is_empty() {
            self.outputs.push(Output::Pause { conn });
        }
        arrival.packets.push(packet);
        None
    }

    fn begin_attempt(&mut self, client: &ClientId) {
        let arrival = &self.handovers.arrivals[client];
        if self.reserved_for(client).is_some() {
            return self.try_again(client);
        }
        if !self.lacks_session(client, &arrival.connect) {
            return self.admit_without_handover(client);
        }
        let nodes = self.other_nodes();
        if nodes.iter().any(NodeLinks::is_awaited) && self.now < arrival.began + ANSWER_TIMEOUT {
            return self.try_again(client);
        }
        let reachable = nodes.into_iter().filter(|links| links.receives && links.sends);
        let awaited = reachable.map(|links| links.node).collect();
        let answers = Answers { awaited, ..Answers::default() };
        let attempt = self.random.next_u64();
        for node in &answers.awaited {
            self.send_step(node, client, attempt, Step::Ask);
        }
        self.arrival_mut(client).attempt = attempt;
        self.enter_phase(client, Phase::Asking(answers), ANSWER_TIMEOUT);
        self.advance_arrival(client);
    }

    fn arrival_mut(&mut self, client: &ClientId) -> &mut Arrival {
        self.handovers.arrivals.get_mut(client).expect("the client's CONNECT waits")
    }

    fn enter_phase(&mut self, client: &ClientId, phase: Phase, timeout: Duration) {
        self.arrival_mut(client).phase = phase;
        self.set_arrival_timer(client, Some(self.now + timeout));
    }

    fn set_arrival_timer(&mut self, client: &ClientId, at: Option<Duration>) {
        if let Some(arrival) = self.handovers.arrivals.get_mut(client) {
            self.timers.reset(&mut arrival.deadline, at, Timer::Handover(arrival.conn));
        }
    }

    /// Handles a step that another node has sent to the new node.
    pub(super) fn step_at_new_node(
        &mut self,
        node: &str,
        client: &ClientId,
        attempt: u64,
        step: Step,
    ) {
        let arrival = self.handovers.arrivals.get_mut(client);
        let phase = arrival.filter(|arrival| arrival.attempt == attempt).map(|it| &mut it.phase);
        match (phase, step) {
            (Some(Phase::Asking(answers)), Step::NoSession) => {
                answers.answered.extend(answers.awaited.take(node));
            }
            (Some(Phase::Asking(answers)), Step::Offer { connected_at, filters }) => {
                answers.answered.extend(answers.awaited.take(node));
                let mut declined = Some(Offer { node: node.to_owned(), connected_at, filters });
                if answers.offer.as_ref().is_none_or(|other| other.connected_at < connected_at) {
                    std::mem::swap(&mut answers.offer, &mut declined);
                }
                if let Some(offer) = declined {
                    self.send_step(&offer.node, client, attempt, Step::Cancel);
                }
            }
            (_, Step::Offer { .. }) => return self.send_step(node, client, attempt, Step::Cancel),
            (Some(Phase::Asking(_) | Phase::Fetching(_)), Step::Busy) => {
                return self.try_again(client);
            }
            (Some(Phase::Fetching(fetched)), Step::Marker { .. }) => {
                fetched.unmarked.remove(node);
            }
            (Some(Phase::Fetching(fetched)), Step::Part(records)) => {
                fetched.parts.push(records);
                self.set_arrival_timer(client, Some(self.now + ANSWER_TIMEOUT));
            }
            (Some(Phase::Fetching(fetched)), Step::Complete { parts }) => {
                if parts != fetched.parts.len() {
                    return self.try_again(client);
                }
                fetched.unmarked.remove(node);
            }
            // This step belongs to an attempt that has ended.
            _ => return,
        }
        self.advance_arrival(client);
    }

    /// Continues the handovers that waited for a SUBACK of another node.
    pub(super) fn advance_subscribing_arrivals(&mut self) {
        let arrivals = self.handovers.arrivals.iter();
        let subscribing = arrivals.filter(|(_, it)| matches!(it.phase, Phase::Subscribing { .. }));
        for client in subscribing.map(|(client, _)| client.clone()).collect::<Vec<_>>() {
            self.advance_arrival(&client);
        }
    }

    /// Goes to the next phase if the present one waits for nothing more.
    fn advance_arrival(&mut self, client: &ClientId) {
        let Some(arrival) = self.handovers.arrivals.get(client) else { return };
        if !self.connections.contains_key(&arrival.conn) {
            self.end_arrival(client);
            return;
        }
        match &arrival.phase {
            Phase::Asking(answers) if answers.awaited.is_empty() => {
                self.choose_session(client, answers.clone());
            }
            Phase::Subscribing { old_node, third_nodes, awaited } => {
                let is_pending = awaited.iter().any(|(bridge, id)| {
                    let pending = &self.bridges[bridge.0].pending_subscribes;
                    pending.iter().any(|(pending_id, _)| pending_id == id)
                });
                if !is_pending {
                    self.fetch_session(client, old_node.clone(), third_nodes.clone());
                }
            }
            Phase::Fetching(fetched) if fetched.unmarked.is_empty() => self.take_session(client),
            Phase::Pausing | Phase::Asking(_) | Phase::Fetching(_) => {}
        }
    }

    pub(in crate::broker) fn arrival_timer_due(&mut self, conn: ConnId) {
        let Some(client) = self.handovers.waiting.get(&conn).cloned() else { return };
        if !self.connections.contains_key(&conn) {
            self.end_arrival(&client);
            return;
        }
        match &self.handovers.arrivals[&client].phase {
            Phase::Pausing => self.begin_attempt(&client),
            Phase::Asking(answers) => self.choose_session(&client, answers.clone()),
            Phase::Subscribing { .. } | Phase::Fetching(_) => self.try_again(&client),
        }
    }

    /// Subscribes to the filters of the offered session, or else begins a new session.
    fn choose_session(&mut self, client: &ClientId, answers: Answers) {
        let Answers { awaited: unanswered, answered: mut third_nodes, offer } = answers;
        let Some(Offer { node: old_node, filters, .. }) = offer else {
            let silent = self.other_nodes().into_iter().filter(|links| {
                unanswered.contains(&links.node)
                    || links.is_member && !third_nodes.contains(&links.node)
            });
            let nodes: Vec<_> = silent.map(|links| links.node).collect();
            if !nodes.is_empty() {
                self.emit_event(Event::SessionUnreachable { client: client.clone(), nodes });
            }
            return self.admit_without_handover(client);
        };
        if self.commits.refusal().is_some() {
            return self.try_again(client);
        }
        self.subscribe_in_advance(&filters);
        self.arrival_mut(client).filters = filters;
        let mut awaited = Vec::new();
        for (index, bridge) in self.bridges.iter().enumerate() {
            let number = BridgeNumber(index);
            let takes_part = |node| third_nodes.iter().any(|other| other == node);
            if matches!(bridge.link, Link::Up { .. })
                && self.node_of_bridge(number).is_some_and(takes_part)
            {
                awaited.extend(bridge.pending_subscribes.back().map(|(id, _)| (number, *id)));
            }
        }
        third_nodes.retain(|node| *node != old_node);
        let phase = Phase::Subscribing { old_node, third_nodes, awaited };
        self.enter_phase(client, phase, ANSWER_TIMEOUT);
        self.advance_arrival(client);
    }

    fn fetch_session(&mut self, client: &ClientId, old_node: String, third_nodes: Vec<String>) {
        let attempt = self.arrival_mut(client).attempt;
        for node in &third_nodes {
            let step = Step::AskForMarker { old_node: old_node.clone() };
            self.send_step(node, client, attempt, step);
        }
        let unmarked = third_nodes.iter().chain([&old_node]).cloned().collect();
        self.send_step(&old_node, client, attempt, Step::Fetch { third_nodes });
        let fetched = Fetched { old_node, unmarked, parts: Vec::new(), after_markers: Vec::new() };
        self.enter_phase(client, Phase::Fetching(fetched), ANSWER_TIMEOUT);
    }

    /// Keeps a message for the arriving sessions whose old nodes do not send it.
    pub(in crate::broker) fn collect_for_arrivals(
        &mut self,
        numbered: &NumberedMessage,
        origin: Option<&Publisher>,
    ) {
        let topic = &numbered.message.topic;
        if self.handovers.arrivals.is_empty() || topic.is_dollar() {
            return;
        }
        let node = self.node_of_publisher(origin).to_owned();
        for Arrival { phase, filters, .. } in self.handovers.arrivals.values_mut() {
            if let Phase::Fetching(fetched) = phase
                && !fetched.unmarked.contains(&node)
                && filters.iter().any(|filter| filter.matches(topic))
            {
                fetched.after_markers.push(numbered.clone());
            }
        }
    }

    /// Saves the fetched session and accepts its client. One commit has all of that.
    fn take_session(&mut self, client: &ClientId) {
        let arrival = self.arrival_mut(client);
        let attempt = arrival.attempt;
        let Phase::Fetching(fetched) = std::mem::replace(&mut arrival.phase, Phase::Pausing) else {
            return;
        };
        let Fetched { old_node, parts, after_markers, .. } = fetched;
        // This can only be a session that has expired, and waits with its will.
        if let Some(expired) = self.sessions.find(client) {
            self.end_session(expired);
        }
        let (key, old_numbers) = self.import_session(client, parts.into_iter().flatten());
        self.send_step(&old_node, client, attempt, Step::Saved);
        let queued = self.sessions[key].outgoing.len();
        let node = old_node.clone();
        self.emit_event(Event::SessionMoved { client: client.clone(), node, queued });
        let Some(arrival) = self.end_arrival(client) else { return };
        self.connect(arrival.conn, client, &arrival.connect);
        for numbered in &after_markers {
            self.deliver_to_session(key, numbered);
        }
        if self.state_changes.is_some() {
            let (client, commit) = (client.clone(), self.commits.latest());
            let arrived = ArrivedSession { client, old_node, commit, old_numbers };
            self.handovers.unreported.push(arrived);
        }
        self.handle_held_packets(arrival);
    }

    /// Delivers a message by those subscriptions of one session that are not shared.
    fn deliver_to_session(&mut self, session: SessionKey, numbered: &NumberedMessage) {
        let mut found = Recipients::new();
        for (filter, options) in &self.sessions[session].subscriptions {
            if filter.group().is_none() && filter.matches(&numbered.message.topic) {
                found.push(Subscriber { session, rule: 0, options: *options });
            }
        }
        self.deliver_copies(found, numbered);
    }

    fn admit_without_handover(&mut self, client: &ClientId) {
        let Some(arrival) = self.end_arrival(client) else { return };
        // Other clients may have taken the last places meanwhile.
        if let Err((reason, refusal)) =
            self.check_client_limit(self.sessions.find(client).is_some())
        {
            return self.refuse_connect(
                arrival.conn,
                &arrival.connect,
                Some(reason),
                refusal.text(),
            );
        }
        self.connect(arrival.conn, client, &arrival.connect);
        self.handle_held_packets(arrival);
    }

    fn handle_held_packets(&mut self, Arrival { conn, packets, .. }: Arrival) {
        if !packets.is_empty() {
            self.outputs.push(Output::Resume { conn });
        }
        for packet in packets {
            let Some(connection) = self.connections.get(&conn) else { return };
            self.handle_packet(conn, connection.peer, packet);
        }
    }

    /// Ends the present attempt. Plans another one, or refuses the client if it has waited too long.
    fn try_again(&mut self, client: &ClientId) {
        if self.now < self.handovers.arrivals[client].began + GIVE_UP_AFTER {
            self.end_attempt(client);
            self.set_arrival_timer(client, Some(self.now + RETRY_AFTER));
        } else if let Some(Arrival { conn, connect, .. }) = self.end_arrival(client)
            && self.connections.contains_key(&conn)
        {
            let text = Refusal::SessionElsewhere.text();
            self.refuse_connect(conn, &connect, Some(Reason::ServerUnavailable), text);
        }
    }

    /// Gives an offered session back, and ends the subscriptions that were made for it.
    fn end_attempt(&mut self, client: &ClientId) {
        let Some(arrival) = self.handovers.arrivals.get_mut(client) else { return };
        let attempt = arrival.attempt;
        let filters = std::mem::take(&mut arrival.filters);
        if let Some(old_node) = std::mem::replace(&mut arrival.phase, Phase::Pausing).old_node() {
            self.send_step(old_node, client, attempt, Step::Cancel);
        }
        self.end_advance_subscriptions(&filters);
    }

    fn end_arrival(&mut self, client: &ClientId) -> Option<Arrival> {
        self.end_attempt(client);
        self.set_arrival_timer(client, None);
        let arrival = self.handovers.arrivals.remove(client)?;
        self.handovers.waiting.remove(&arrival.conn);
        Some(arrival)
    }

    /// Reports the arrived sessions that are on disk. Until then, a crash leaves them at their old
    /// nodes.
    pub(super) fn report_arrived_sessions(&mut self) {
        let is_saved = |arrived: &mut ArrivedSession| self.commits.is_durable(arrived.commit);
        let saved: Vec<_> = self.handovers.unreported.extract_if(.., is_saved).collect();
        for ArrivedSession { client, old_node, old_numbers, .. } in saved {
            let Some(key) = self.sessions.find(&client) else { continue };
            let queue = self.sessions[key].outgoing.items().map(|item| MovedMessage {
                number: item.numbered.id,
                old_number: old_numbers.get(&item.numbered.id).copied(),
            });
            let moved = MovedSession {
                bridge: bridge_name(self.own_node(), &old_node),
                queue: queue.collect(),
                received: self.sessions[key].forwarded_ids().collect(),
                client,
            };
            self.note_state_change(StateChange::SessionMoved(moved));
        }
    }
}
