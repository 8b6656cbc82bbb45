//! The scenes of what brokers do: with a message, as its journey tells it, and with connections.

use super::Teller;
use crate::broker::Event as BrokerEvent;
use crate::broker::reasons::Ending;
use crate::cable::Direction;
use crate::run::story::scene::{Caption, Detail, Place, Tone};
use crate::system::HostName;
use crate::trace::{Endpoint, Entry, Event, names};
use crate::verdict::journey::{Hop, HopState, Journey, Loss, Receiver, text};

impl<'a> Teller<'a> {
    pub(super) fn broker(&mut self, entry: &Entry, board: &HostName, event: &'a BrokerEvent) {
        match event {
            BrokerEvent::Published { .. } | BrokerEvent::Dropped { message: None, .. } => {
                self.arrival(entry, self.end.lab.journeys.came_with(entry));
            }
            BrokerEvent::Dropped { .. } => {
                let Some(journey) = self.journey(entry) else { return };
                let Some(hop) = journey.hop_with(entry.number) else { return };
                let state =
                    hop.delay.as_ref().filter(|delay| delay.is_loss()).unwrap_or(&hop.state);
                let topic = journey.visit_of(hop).map_or(&hop.topic, |visit| &visit.topic);
                self.add(
                    Caption::of_hop(&journey, hop, state, &self.end.system),
                    Some((&journey, topic)),
                );
            }
            _ => self.connection(entry, board, event),
        }
    }

    /// Tells of an event that is about no message.
    fn connection(&mut self, entry: &Entry, board: &HostName, event: &'a BrokerEvent) {
        let system = &self.end.system;
        let cables =
            event.client().map(|client| self.follower.cables_of(board, client)).unwrap_or_default();
        let caption = match (event, &cables[..]) {
            (BrokerEvent::Subscribed { client, filter, .. }, [.., name])
                if self.is_named_client(name)
                    && self.known.retained_at.get(client).copied() < self.now =>
            {
                let words = format!(
                    "{} subscribes to {filter} and receives nothing",
                    names::cable(system, name)
                );
                Caption::at(board, Tone::Ends, words)
                    .because("The broker has no retained message for this subscription.")
            }
            (BrokerEvent::BridgeUp { bridge, .. }, _) => {
                return self.known.bridges_up.extend([bridge.as_str()]);
            }
            (BrokerEvent::BridgeDown { bridge, reason }, _)
                if self.known.bridges_up.remove(bridge.as_str()) =>
            {
                if Ending::parse(reason) == Some(Ending::NoPingAnswer) {
                    self.unanswered_ping(board, bridge);
                }
                // After a silent cut, it matters when that is noticed.
                let is_usual = !self.follower.is_cut_silently(bridge, entry.number);
                let words = format!("The connection of {} ends", names::cable(system, bridge));
                Caption::at(bridge, Tone::Normal, words)
                    .detail(is_usual.then_some(Detail::Connection))
            }
            // A program that restarts may also replace its own connection.
            (BrokerEvent::Disconnected { reason, .. }, [] | [_, _, ..])
                if Ending::parse(reason) == Some(Ending::TakenOver) =>
            {
                Caption::at(board, Tone::Lost, "The broker closes the older connection")
                    .because("Another client has connected with the same client id.")
            }
            _ => return,
        };
        self.add(caption, None);
    }

    /// The trace has only packets that have come to an end of their cable, and a silent cut lets none through.
    fn unanswered_ping(&mut self, board: &HostName, bridge: &str) {
        let Some(cable) = self.end.cables.iter().find(|cable| cable.name.as_str() == bridge) else {
            return;
        };
        let ends = [&Endpoint::Board(board.clone()), &cable.target].map(|end| self.name(end));
        let place = Place::Way(cable.name.clone(), Direction::Out, ends);
        let caption = Caption::new(place, Tone::Lost, "PINGREQ: not answered")
            .because("The bridge has waited one keep-alive interval for PINGRESP.");
        self.add(caption, None);
    }

    /// Whether the story is about this program, and it is a plain client.
    fn is_named_client(&self, name: &str) -> bool {
        self.focus.readers.contains(name)
            && self.setup(name).is_some_and(|setup| setup.can("received"))
    }

    /// Tells whether a broker retains a message, and who does not get it at once. It has come with the entry `came`.
    pub(super) fn arrival(&mut self, entry: &Entry, came: Option<u64>) {
        let (Some(journey), system) = (self.journey(entry), &self.end.system) else { return };
        let Some(index) = journey.visits.iter().position(|visit| Some(visit.entry) == came) else {
            return;
        };
        let (visit, mut captions) = (&journey.visits[index], Vec::new());
        if let Some(words) = text::will(&journey, system).filter(|_| index == 0) {
            captions.push(
                Caption::at(&visit.broker, Tone::Waits, format!(": {}", words.what))
                    .because(words.why),
            );
        }
        let is_refused =
            journey.hops_from(index).any(|hop| matches!(hop.state, HopState::Refused(_)));
        if let Some(what) = text::retains(&journey, visit).filter(|_| !is_refused) {
            let words = format!(": {} {what}", names::broker(system, &visit.broker));
            captions.push(
                Caption::at(&visit.broker, Tone::Waits, words).detail(Some(Detail::Retained)),
            );
        }
        let told = journey
            .hops_from(index)
            .filter_map(|hop| Some((hop, self.first_state(&journey, index, hop)?)));
        captions.extend(told.map(|(hop, state)| Caption::of_hop(&journey, hop, state, system)));
        for caption in captions {
            self.add(caption, Some((&journey, &visit.topic)));
        }
    }

    /// The state of a hop when its message came to the visit with this index, if that is worth a scene.
    fn first_state<'h>(
        &self,
        journey: &Journey,
        visit: usize,
        hop: &'h Hop,
    ) -> Option<&'h HopState> {
        let has = |is_it: fn(&HopState) -> bool| {
            journey.hops_from(visit).any(|other| is_it(&other.state))
        };
        let is_named = matches!(hop.to, Receiver::Bridge { .. })
            || hop.to.cable().is_some_and(|name| self.focus.readers.contains(name));
        // A retained message, or one that a bridge does not forward, needs no subscriber at its own broker.
        let lacks_subscriber = has(|state| *state == HopState::NoSubscriber)
            && (journey.renamed_from(&journey.visits[visit]).is_some()
                || !journey.visits[visit].retain
                    && !has(|state| matches!(state, HopState::NoRule { .. })));
        let state = hop.delay.as_ref().unwrap_or(&hop.state);
        let is_told = match state {
            HopState::Queued | HopState::Silenced => hop.delay.is_some(),
            HopState::Refused(_) | HopState::NoRule { .. } => true,
            // The broker's own report has that scene.
            HopState::Dropped(_) => {
                hop.delay.is_some()
                    && !hop.entries.iter().any(|entry| matches!(entry.event, Event::Broker { .. }))
            }
            HopState::Lost(Loss::NoSession { .. }) => is_named,
            HopState::OtherTopics(_) => is_named && !lacks_subscriber,
            HopState::NoSubscriber => lacks_subscriber,
            _ => false,
        };
        is_told.then_some(state)
    }
}
