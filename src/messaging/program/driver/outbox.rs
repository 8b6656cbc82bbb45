//! The outputs of a program on their way to rumqttc. A limited number of publications is in flight;
//! the rest waits here. Of the connection, this file knows only whether there is one.
//!
//! rumqttc tells the packet id of a request only later, in an event. So an output passes three
//! queues: `waiting`, `unnumbered` and `in_flight`. That pairs each id with the [`Token`] by which
//! the program knows its publication. The head of `client` lists the problems of rumqttc that this
//! works around.

use std::collections::{BTreeSet, VecDeque};

use rumqttc::{AsyncClient, SubscribeFilter};
use tokio::time::Instant;

use super::Outbox as _;
use super::client::MAX_PUBRELS;
use crate::mqtt::{Message, QoS};
use crate::program::limits::MAX_IN_FLIGHT;
use crate::program::{Output, Token};

/// The outputs of a program that are not completed.
pub(super) struct Outbox {
    requests: AsyncClient,
    pub(super) online: bool,
    /// The connection is lost, but its last events are still being handled.
    pub(super) broken: bool,
    /// Outputs that rumqttc does not have yet.
    waiting: VecDeque<Output>,
    /// Outputs that rumqttc has, but without a packet id yet. A SUBSCRIBE has no token.
    unnumbered: VecDeque<Option<Token>>,
    /// The last packet id that rumqttc assigned.
    last_id: u16,
    /// Publications of QoS 1 and 2 in flight, in the order in which they were first sent.
    pub(super) in_flight: VecDeque<InFlight>,
    /// Packet ids that rumqttc resends. They keep their tokens.
    pub(super) resent: BTreeSet<u16>,
    /// The filters of the last SUBSCRIBE, for error texts.
    pub(super) subscribed_filters: String,
    /// Whether SUBACK is missing.
    pub(super) subscribing: bool,
    /// Since when the oldest unanswered packet has waited for an answer.
    pub(super) waiting_since: Instant,
}

/// A publication in flight, which means until PUBACK or PUBCOMP.
pub(super) struct InFlight {
    id: u16,
    token: Token,
    /// Whether PUBREC came.
    pubrec_received: bool,
    /// How many connections were lost after PUBREC.
    losses: u8,
}

impl Outbox {
    pub(super) fn new(requests: AsyncClient) -> Self {
        Self {
            requests,
            online: false,
            broken: false,
            waiting: VecDeque::new(),
            unnumbered: VecDeque::new(),
            last_id: 0,
            in_flight: VecDeque::new(),
            resent: BTreeSet::new(),
            subscribed_filters: String::new(),
            subscribing: false,
            waiting_since: Instant::now(),
        }
    }

    /// Gives waiting outputs to rumqttc, as long as there are free packet ids.
    fn send_waiting(&mut self) {
        while !self.broken && self.is_next_id_free() {
            let Some(output) = self.waiting.pop_front() else {
                return;
            };
            let sent = match &output {
                Output::Subscribe(filters) => {
                    self.requests.try_subscribe_many(filters.iter().map(|(filter, qos)| {
                        SubscribeFilter::new(filter.as_str().to_owned(), to_rumqttc(*qos))
                    }))
                }
                Output::Publish(_, Message { topic, payload, qos, retain, .. }) => self
                    .requests
                    .try_publish(topic.as_str(), to_rumqttc(*qos), *retain, payload.to_vec()),
            };
            if sent.is_err() {
                // The channel of rumqttc is full of QoS 0. Its next write makes room.
                self.waiting.push_front(output);
                return;
            }
            if self.unanswered_since().is_none() {
                self.waiting_since = Instant::now();
            }
            match output {
                Output::Publish(_, Message { qos: QoS::AtMostOnce, .. }) => {}
                Output::Publish(token, _) => self.unnumbered.push_back(Some(token)),
                Output::Subscribe(filters) => {
                    let filters: Vec<_> =
                        filters.iter().map(|(filter, _)| filter.as_str()).collect();
                    self.subscribed_filters = filters.join(", ");
                    self.subscribing = true;
                    self.unnumbered.push_back(None);
                }
            }
        }
    }

    /// Whether the next packet id is free. rumqttc assigns 1 to [`MAX_IN_FLIGHT`], then 1 again.
    fn is_next_id_free(&self) -> bool {
        let unnumbered = u16::try_from(self.unnumbered.len()).unwrap_or(MAX_IN_FLIGHT);
        let next = (self.last_id + unnumbered) % MAX_IN_FLIGHT + 1;
        unnumbered < MAX_IN_FLIGHT && self.position(next).is_none()
    }

    /// The index in `in_flight` of the publication with this packet id.
    pub(super) fn position(&self, id: u16) -> Option<usize> {
        self.in_flight.iter().position(|sent| sent.id == id)
    }

    /// rumqttc sent a PUBLISH or a SUBSCRIBE with this packet id, which is 0 for QoS 0. It resends
    /// old packets before it sends new ones.
    pub(super) fn id_assigned(&mut self, id: u16) {
        if self.resent.remove(&id) {
            return;
        }
        if id != 0 {
            self.last_id = id;
            if let Some(token) = self.unnumbered.pop_front().flatten() {
                self.in_flight.push_back(InFlight { id, token, pubrec_received: false, losses: 0 });
            }
        }
        self.send_waiting();
    }

    /// Whether PUBREC came for this packet id.
    pub(super) fn is_pubrec_received(&self, id: u16) -> bool {
        self.position(id).is_some_and(|index| self.in_flight[index].pubrec_received)
    }

    /// PUBREC or PUBACK came. Returns the token of the publication.
    pub(super) fn acknowledged(&mut self, id: u16) -> Option<Token> {
        let index = self.position(id)?;
        self.answered(index);
        self.in_flight[index].pubrec_received = true;
        Some(self.in_flight[index].token)
    }

    /// PUBCOMP or PUBACK came.
    pub(super) fn completed(&mut self, id: u16) {
        if let Some(index) = self.position(id) {
            self.answered(index);
            self.in_flight.remove(index);
        }
        self.send_waiting();
    }

    /// An answer came for the publication at this index. Answers for later publications do not
    /// restart the time limit, because the answer for the oldest one may be lost.
    fn answered(&mut self, index: usize) {
        if index == 0 {
            self.waiting_since = Instant::now();
        }
    }

    /// The connection ended. Outputs without a packet id are dropped.
    pub(super) fn disconnected(&mut self) {
        self.online = false;
        self.subscribing = false;
        self.waiting.clear();
        self.unnumbered.clear();
        self.resent.clear();
        for publication in &mut self.in_flight {
            publication.losses += u8::from(publication.pubrec_received);
        }
        self.in_flight.retain(|publication| publication.losses < MAX_PUBRELS);
    }
}

impl super::Outbox for Outbox {
    fn push(&mut self, outputs: Vec<Output>) {
        if self.online && !outputs.is_empty() {
            let in_flight = &self.in_flight;
            self.waiting.extend(outputs.into_iter().filter(|output| match output {
                Output::Publish(token, _) => in_flight.iter().all(|sent| sent.token != *token),
                Output::Subscribe(_) => true,
            }));
            self.send_waiting();
        }
    }

    fn is_idle(&self) -> bool {
        self.waiting.is_empty() && self.unnumbered.is_empty() && self.in_flight.is_empty()
    }

    fn unanswered_since(&self) -> Option<Instant> {
        let is_missing =
            self.subscribing || !self.unnumbered.is_empty() || !self.in_flight.is_empty();
        (self.online && is_missing).then_some(self.waiting_since)
    }

    fn disconnect(&self) -> bool {
        self.requests.try_disconnect().is_ok()
    }

    fn is_online(&self) -> bool {
        self.online
    }
}

pub(super) fn to_rumqttc(qos: QoS) -> rumqttc::QoS {
    match qos {
        QoS::AtMostOnce => rumqttc::QoS::AtMostOnce,
        QoS::AtLeastOnce => rumqttc::QoS::AtLeastOnce,
        QoS::ExactlyOnce => rumqttc::QoS::ExactlyOnce,
    }
}
