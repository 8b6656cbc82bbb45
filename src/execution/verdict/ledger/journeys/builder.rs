//! Builds one [`Journey`] from its record, visit by visit. Most hops come from a [`Delivery`], and
//! others from a [`SentCopy`].

use std::sync::Arc;

use bytes::Bytes;
use twinboard_messaging::mqtt::{Direction, QoS};

use super::Journeys;
use crate::trace::{BridgeFacts, Endpoint, Entry, PacketEvent};
use crate::verdict::journey::{Hop, HopState, Journey, JourneyKey, Loss, Origin, Receiver, Visit};
use crate::verdict::ledger::journey_log::{JourneyRecord, SentCopy};
use crate::verdict::ledger::{Delivery, DeliveryProgress, Message, MessageKey, SessionKey};

impl Journeys {
    /// Builds a journey. Returns `None` if the ledger has forgotten the message.
    pub fn get(&self, key: JourneyKey) -> Option<Journey> {
        let record = self.log.records.get(key.0)?;
        let messages: Vec<_> =
            record.messages.iter().filter_map(|message| self.messages.get(message.0)).collect();
        let payload = self.payload(key)?;
        let journey = Journey {
            key,
            origin: record.origin.clone(),
            began: record.at,
            topic: record.topic.clone(),
            payload: payload.clone(),
            visits: Vec::new(),
            hops: Vec::new(),
            is_complete: record.is_complete,
        };
        let mut builder = JourneyBuilder { journeys: self, record, journey };
        builder.begin(messages.first().map(|first| &***first));
        for message in messages {
            builder.add_message(message);
        }
        builder.stop_at_balancers();
        builder.add_dead_ends();
        Some(builder.journey)
    }

    /// The payload comes from whatever is still remembered: a message, a packet, or the will.
    pub(in crate::verdict::ledger) fn payload(&self, key: JourneyKey) -> Option<&Bytes> {
        let record = self.log.records.get(key.0)?;
        if let Some(message) = record.messages.iter().find_map(|key| self.messages.get(key.0)) {
            return Some(&message.payload);
        }
        let mut numbers =
            record.lost_attempts.iter().chain(record.copies.iter().map(|copy| &copy.entry));
        let publish = numbers.find_map(|number| self.entries.get(*number)?.publish());
        publish
            .map(|(_, publish)| &publish.payload)
            .or(record.will.as_ref().map(|will| &will.payload))
    }
}

struct JourneyBuilder<'a> {
    journeys: &'a Journeys,
    record: &'a JourneyRecord,
    journey: Journey,
}

impl JourneyBuilder<'_> {
    /// Adds the hop of the publisher, or the visit at a broker that has no message for it.
    fn begin(&mut self, first: Option<&Message>) {
        match self.record.origin {
            Origin::Client(_) => {
                self.add_first_hop(first.filter(|message| message.parent.is_none()));
            }
            Origin::Restored if first.is_some_and(Message::is_restored) => {}
            Origin::Will(_) | Origin::Broker | Origin::Restored => self.add_first_visit(),
        }
    }

    /// Adds the hop from the publisher to its broker. `message` is `None` if it has not arrived.
    fn add_first_hop(&mut self, message: Option<&Message>) {
        let lost = self
            .record
            .lost_attempts
            .iter()
            .filter_map(|number| self.journeys.entries.get(*number));
        let mut entries: Vec<_> = lost
            .chain(message.iter().flat_map(|message| &message.incoming_packets))
            .cloned()
            .collect();
        entries.sort_by_key(|entry| entry.number);
        let Some(first) = entries.first().and_then(|entry| entry.packet_event()) else { return };
        let cable = first.connection.cable.clone();
        let qos = first.publish().map_or(QoS::AtMostOnce, |publish| publish.qos);
        let state = match (message, self.record.is_resent) {
            (Some(_), _) => HopState::Delivered,
            (None, true) => HopState::Stalled(cable.clone()),
            (None, false) => HopState::Lost(Loss::OnCable),
        };
        let to = Receiver::Broker { broker: first.receiver().clone(), cable };
        let hop = Hop::new(None, to, self.record.topic.clone(), qos, state);
        self.journey.hops.push(Hop { entries, ..hop });
    }

    /// Adds the visit of a message that begins at a broker, such as a will message, with its hops.
    fn add_first_visit(&mut self) {
        let record = self.record;
        let entry = self.journey.key.0;
        let (broker, qos, retain) = if let Some(will) = &record.will {
            (&will.broker, will.qos, will.retain)
        } else if !record.copies.is_empty()
            && let Some(first) = self.journeys.entries.get(entry)
            && let Some((first_copy, publish)) = first.publish()
        {
            (first_copy.sender(), publish.qos, publish.retain)
        } else {
            return;
        };
        self.journey.visits.push(Visit {
            broker: broker.clone(),
            topic: record.topic.clone(),
            qos,
            retain,
            entry,
            at: record.at,
            hop: None,
            message: None,
            knows_subscribers: record.will.is_some(),
            is_accepted: true,
        });
        self.add_copies(None);
        for (delivery, connection) in record.will.iter().flat_map(|will| &will.deliveries) {
            self.add_will_delivery(delivery, *connection);
        }
    }

    /// Completes the hop of a will message to one session, or adds that hop if the broker has not
    /// sent the message. `connection` is the one that the session had when the will was published.
    fn add_will_delivery(&mut self, delivery: &Delivery, connection: Option<u64>) {
        let delay = self.delay(None, &delivery.to);
        let is_to_session = |hop: &&mut Hop| hop.to.session() == Some(&delivery.to.client);
        if !delay.as_ref().is_some_and(HopState::is_loss)
            && let Some(hop) = self.journey.hops.iter_mut().find(is_to_session)
        {
            hop.delay = delay;
            hop.is_retained = false;
            return;
        }
        let is_open =
            connection.is_some_and(|number| self.journeys.hops.open_connections.contains(&number));
        let state = match delay.clone() {
            Some(HopState::Queued)
                if self.journeys.hops.doubts.is_diverged(&delivery.to.broker) =>
            {
                HopState::Diverged
            }
            Some(state) => state,
            None if is_open => self.journeys.hops.without_news(self.record.at),
            None if delivery.qos == QoS::AtMostOnce => HopState::Lost(Loss::OnCable),
            None => HopState::Interrupted,
        };
        let hop = self.hop(delivery, state);
        self.journey.hops.push(Hop { delay, ..hop });
    }

    /// Adds the visit of a message at its broker, with a hop for each delivery and each copy.
    fn add_message(&mut self, message: &Arc<Message>) {
        let Some(first) = message.incoming_packets.first() else { return };
        let brought = |hop: &Hop| hop.entries.iter().any(|entry| entry.number == first.number);
        self.journey.visits.push(Visit {
            broker: first.packet_event().map_or(&message.broker, PacketEvent::receiver).clone(),
            topic: message.topic.clone(),
            qos: message.qos,
            retain: message.retain,
            entry: first.number,
            at: first.at,
            hop: self.journey.hops.iter().rposition(brought),
            message: Some(Arc::clone(message)),
            is_accepted: self.journeys.hops.is_accepted(message),
            knows_subscribers: !message.is_restored()
                && !self.record.uncertain.contains(&message.broker),
        });
        let refusal = self.record.refusal_of(message);
        if let Some(refusal) = refusal {
            let end =
                self.dead_end(self.current_visit(), Receiver::Nobody, HopState::Refused(refusal));
            self.journey.hops.push(end);
        }
        // A refused message has only the deliveries that were begun before.
        let is_begun = |delivery: &&Delivery| {
            refusal.is_none() || delivery.progress != DeliveryProgress::NotSent
        };
        for delivery in message.deliveries.iter().filter(is_begun) {
            let delay = self.delay(Some(message.key), &delivery.to);
            let hop =
                self.hop(delivery, self.journeys.hops.state(message, delivery, delay.as_ref()));
            // A bridge gets the retain flag with live messages, too. But what was not queued can
            // only come as retained.
            let was_missed = message.retain && delay.as_ref().is_some_and(HopState::is_loss);
            let is_retained = hop.is_retained || was_missed && hop.publishes().next().is_some();
            self.journey.hops.push(Hop { delay, is_retained, ..hop });
        }
        self.add_copies(Some(message.key));
    }

    /// The index of the visit that is being added.
    fn current_visit(&self) -> usize {
        self.journey.visits.len() - 1
    }

    fn delay(&self, message: Option<MessageKey>, to: &SessionKey) -> Option<HopState> {
        self.record.last_delay(message, &to.client).cloned()
    }

    fn hop(&self, delivery: &Delivery, state: HopState) -> Hop {
        let to = self.receiver(&delivery.to, &delivery.packets);
        let active_machine = self.journeys.active_machines.get(&delivery.to.broker);
        Hop {
            queued_at: if state == HopState::Queued { active_machine.cloned() } else { None },
            rule: delivery.rule.clone(),
            is_retained: delivery.as_retained,
            is_inferred: !delivery.exact
                && delivery.packets.iter().any(|entry| entry.packet_event().is_some()),
            entries: delivery.packets.clone(),
            ..Hop::new(Some(self.current_visit()), to, delivery.topic.clone(), delivery.qos, state)
        }
    }

    fn receiver(&self, session: &SessionKey, entries: &[Arc<Entry>]) -> Receiver {
        let first = entries.iter().find_map(|entry| entry.packet_event());
        let mut bridges = self.record.bridges.of(session);
        match bridges.find_map(|bridge| Some((bridge, bridge.other_end(session)?))) {
            Some((bridge, to)) => Receiver::Bridge {
                cable: bridge.cable.clone(),
                to: to.clone(),
                session: session.client.clone(),
            },
            None => Receiver::Client {
                // The group of a shared subscription has no client id.
                id: first
                    .and_then(|event| event.connection.client.clone())
                    .unwrap_or_else(|| session.client.clone()),
                program: match first.map(|event| self.journeys.receiver_of(event)) {
                    Some(Endpoint::Program(name)) => Some(name),
                    _ => None,
                },
            },
        }
    }

    /// Adds a hop for each copy of the present visit. A repeated PUBLISH belongs to the hop of the
    /// first one.
    fn add_copies(&mut self, message: Option<MessageKey>) {
        let visit = self.current_visit();
        let first_hop = self.journey.hops.len();
        for SentCopy { entry, to, is_exact, .. } in
            self.record.copies.iter().filter(|copy| copy.message == message)
        {
            let Some(entry) = self.journeys.entries.get(*entry) else { continue };
            let Some((event, publish)) = entry.publish() else { continue };
            let Some(topic) = event.topic() else { continue };
            let state = if event.outcome.arrived() {
                HopState::Delivered
            } else if publish.qos == QoS::AtMostOnce {
                HopState::Lost(Loss::OnCable)
            } else if let Some(cable) = self.journeys.hops.stalled.get(&event.connection.number) {
                HopState::Stalled(cable.clone())
            } else {
                HopState::Interrupted
            };
            let entries = vec![Arc::clone(entry)];
            let to = self.receiver(to, &entries);
            match self.journey.hops[first_hop..].iter_mut().rfind(|hop| publish.dup && hop.to == to)
            {
                Some(hop) if hop.state == HopState::Delivered => hop.entries.extend(entries),
                Some(hop) => {
                    hop.state = state;
                    hop.entries.extend(entries);
                }
                None => self.journey.hops.push(Hop {
                    is_retained: publish.retain,
                    is_inferred: !is_exact,
                    entries,
                    ..Hop::new(Some(visit), to, topic.clone(), publish.qos, state)
                }),
            }
        }
    }

    /// Corrects the hops that look delivered, but have only reached a balancer. The trace has the
    /// packets between the broker and the balancer, and not those to the client.
    fn stop_at_balancers(&mut self) {
        for hop in self.journey.hops.iter_mut().filter(|hop| hop.state == HopState::Delivered) {
            let is_stopped = hop
                .publishes()
                .filter(|(_, packet)| packet.outcome.arrived())
                .all(|(entry, _)| self.journeys.log.at_balancer.get(entry.number).is_some());

            let Some((_, last)) = hop.publishes().next_back() else { continue };
            if !is_stopped {
                continue;
            }
            let connection = &last.connection;
            let session = connection
                .client
                .clone()
                .map(|client| SessionKey { broker: connection.target.clone(), client });
            let is_kept = hop.qos > QoS::AtMostOnce
                && session
                    .and_then(|key| self.journeys.hops.sessions.get(&key))
                    .is_some_and(|session| session.persistent);
            hop.state = match self.journeys.hops.stalled.get(&connection.number) {
                Some(cable) => HopState::Stalled(cable.clone()),
                None if self.journeys.hops.open_connections.contains(&connection.number) => {
                    HopState::InFlight
                }
                None if is_kept => HopState::Queued,
                // A silent cable behind the balancer may still have it.
                None => HopState::Interrupted,
            };
        }
    }

    /// A hop without packets, which says why the message does not go on from a visit.
    fn dead_end(&self, visit: usize, to: Receiver, state: HopState) -> Hop {
        let Visit { topic, qos, .. } = &self.journey.visits[visit];
        Hop::new(Some(visit), to, topic.clone(), *qos, state)
    }

    /// Adds the hops that say why the message goes no further: nobody subscribes to it, or no rule
    /// of a bridge matches.
    fn add_dead_ends(&mut self) {
        let Journey { visits, hops, .. } = &self.journey;
        let destinations = hops.iter().filter_map(|hop| match &hop.to {
            Receiver::Bridge { to, .. } => Some(to),
            _ => None,
        });
        let destinations: Vec<_> =
            destinations.chain(visits.iter().map(Visit::counted_broker)).collect();
        let mut ends = Vec::new();
        for (index, visit) in visits.iter().enumerate() {
            let is_refused = self.journey.hops_from(index).any(|hop| hop.to == Receiver::Nobody);
            // Of other visits, only the packets are known.
            if is_refused || !visit.is_new() && self.record.will.is_none() {
                continue;
            }
            let has_deliveries =
                visit.message.as_ref().is_some_and(|message| !message.deliveries.is_empty());
            if !has_deliveries
                && self.journey.hops_from(index).all(|hop| hop.is_retained && hop.delay.is_none())
            {
                let state = if !visit.is_accepted {
                    HopState::Unacknowledged
                } else if visit.knows_subscribers {
                    HopState::NoSubscriber
                } else {
                    HopState::UnknownSubscriptions
                };
                ends.push(self.dead_end(index, Receiver::Nobody, state));
            }
            let bridges = self.record.bridges.all.iter();
            ends.extend(
                bridges.filter_map(|bridge| self.unmatched_bridge(index, bridge, &destinations)),
            );
        }
        self.journey.hops.extend(ends);
    }

    /// The dead end at a bridge that leads away from the visit with this index, and has no rule for
    /// the message. A bridge to one of the `destinations` is none: the message has another way
    /// there.
    fn unmatched_bridge(
        &self,
        index: usize,
        bridge: &BridgeFacts,
        destinations: &[&Endpoint],
    ) -> Option<Hop> {
        let visit = &self.journey.visits[index];
        let here = visit.counted_broker();
        let (direction, to, session) = if *here == bridge.local {
            (Direction::Out, &bridge.remote, &bridge.local_session)
        } else if *here == bridge.remote {
            (Direction::In, &bridge.local, &bridge.remote_session)
        } else {
            return None;
        };
        // A later rule may have taken the retained message, which then waits in the session.
        let has_rule = !bridge.rules.matching(direction, &visit.topic).is_empty()
            || self.record.last_delay(visit.message.as_ref().map(|it| it.key), session).is_some();
        if has_rule || destinations.contains(&to) {
            return None;
        }
        let to = Receiver::Bridge {
            cable: bridge.cable.clone(),
            to: to.clone(),
            session: session.clone(),
        };
        let state = HopState::NoRule { direction, local: bridge.local.clone() };
        Some(self.dead_end(index, to, state))
    }
}
