//! Words the [scenes](crate::run::story::Scene) that happen inside a broker: a message is retained,
//! queued, dropped or not forwarded; a subscription gets nothing; a connection ends. What has
//! happened to a message comes from its [journey](crate::verdict::journey).

use twinboard_configuration::system::HostName;
use twinboard_messaging::broker::Event as BrokerEvent;
use twinboard_messaging::broker::reasons::Ending;
use twinboard_messaging::cable::Direction;
use twinboard_messaging::mqtt::Filter;

use super::Teller;
use crate::run::story::scene::{Caption, Detail, Place, Tone};
use crate::trace::{Endpoint, Entry, Event, names};
use crate::verdict::journey::{Hop, HopState, Journey, Loss, Receiver, text};

impl<'a> Teller<'a> {
    /// Adds the scenes for one event of the broker on `board`.
    pub(super) fn tell_broker(&mut self, entry: &Entry, board: &HostName, event: &'a BrokerEvent) {
        match event {
            BrokerEvent::Published { .. } | BrokerEvent::Dropped { message: None, .. } => {
                self.tell_arrival(entry, self.end.lab.journeys.came_with(entry));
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
            _ => self.tell_connection(entry, board, event),
        }
    }

    /// Tells of an event that is about no message.
    fn tell_connection(&mut self, entry: &Entry, board: &HostName, event: &'a BrokerEvent) {
        let system = &self.end.system;
        let cables = event.client().map_or_default(|client| self.follower.cables_of(board, client));
        let caption = match (event, &cables[..]) {
            // No retained message follows this subscription.
            (BrokerEvent::Subscribed { client, filter, .. }, [.., name])
                if self.is_named_client(name)
                    && self.memory.retained_at.get(client).copied() < self.now =>
            {
                let words = format!(
                    "{} subscribes to {filter} and receives nothing",
                    names::cable(system, name)
                );
                Caption::at(board, Tone::Ends, words)
                    .because(self.why_nothing_is_retained(entry, board, filter))
            }
            (BrokerEvent::BridgeUp { bridge, .. }, _) => {
                self.memory.bridges_up.insert(bridge.as_str());
                return;
            }
            (BrokerEvent::BridgeDown { bridge, reason }, _)
                if self.memory.bridges_up.remove(bridge.as_str()) =>
            {
                if Ending::parse(reason) == Some(Ending::NoPingAnswer) {
                    self.tell_unanswered_ping(board, bridge);
                }
                // After a silent cut, it matters when that is noticed.
                let is_usual = !self.follower.is_cut_silently(bridge, entry.number);
                let words = format!("The connection of {} ends", names::cable(system, bridge));
                Caption::at(bridge, Tone::Normal, words).detail(if is_usual {
                    Some(Detail::Connection)
                } else {
                    None
                })
            }
            // If exactly one cable has this id, its program has only replaced its own connection.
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

    /// Why the subscription in this entry gets no retained message from the broker on `board`.
    fn why_nothing_is_retained(&self, entry: &Entry, board: &HostName, filter: &Filter) -> String {
        let visits = self.memory.journeys.values().flatten().flat_map(|journey| &journey.visits);
        let retained = visits.filter(|visit| {
            visit.retain
                && visit.entry < entry.number
                && visit.broker.as_board() == Some(board)
                && filter.matches(&visit.topic)
        });
        if let Some(last) = retained.max_by_key(|visit| visit.entry)
            && last.expires_at().is_some_and(|at| at <= entry.at)
        {
            return format!("The retained message on {} has expired.", last.topic);
        }
        "The broker has no retained message for this subscription.".to_owned()
    }

    /// Adds the PINGREQ that a silent cut has swallowed. The trace lacks it, because it has only
    /// packets that have come to an end of their cable.
    fn tell_unanswered_ping(&mut self, board: &HostName, bridge: &str) {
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

    /// Tells whether a broker retains a message, and who does not get it at once. `came_with` is
    /// the number of the trace entry that has brought the message to the broker.
    pub(super) fn tell_arrival(&mut self, entry: &Entry, came_with: Option<u64>) {
        let Some(journey) = self.journey(entry) else { return };
        let system = &self.end.system;
        let Some(index) = journey.visits.iter().position(|visit| Some(visit.entry) == came_with)
        else {
            return;
        };
        let visit = &journey.visits[index];
        let mut captions = Vec::new();
        if index == 0
            && let Some(words) = text::will(&journey, system)
        {
            captions.push(
                Caption::at(&visit.broker, Tone::Waits, format!(": {}", words.what))
                    .because(words.why),
            );
        }
        let is_refused =
            journey.hops_from(index).any(|hop| matches!(hop.state, HopState::Refused(_)));
        if !is_refused && let Some(what) = text::retains(&journey, visit) {
            let words = format!(": {} {what}", names::broker(system, &visit.broker));
            captions.push(
                Caption::at(&visit.broker, Tone::Waits, words).detail(Some(Detail::Retained)),
            );
        }
        for hop in journey.hops_from(index) {
            if let Some(state) = self.first_state(&journey, index, hop) {
                let mut caption = Caption::of_hop(&journey, hop, state, system);
                // The message can still arrive, but the scene shows the loss of its packet.
                if *state == HopState::Silenced {
                    caption.tone = Tone::Lost;
                }
                captions.push(caption);
            }
        }
        for caption in captions {
            self.add(caption, Some((&journey, &visit.topic)));
        }
    }

    /// The state of a hop when its message came to the visit with this index, if that is worth a
    /// scene.
    fn first_state<'h>(
        &self,
        journey: &Journey,
        visit: usize,
        hop: &'h Hop,
    ) -> Option<&'h HopState> {
        let any_hop =
            |test: fn(&HopState) -> bool| journey.hops_from(visit).any(|other| test(&other.state));
        let is_in_focus = matches!(hop.to, Receiver::Bridge { .. })
            || hop.to.cable().is_some_and(|name| self.focus.readers.contains(name));
        // A retained message, or one that a bridge does not forward, needs no subscriber at its own
        // broker.
        let lacks_subscriber = any_hop(|state| *state == HopState::NoSubscriber)
            && (journey.renamed_from(&journey.visits[visit]).is_some()
                || !journey.visits[visit].retain
                    && !any_hop(|state| matches!(state, HopState::NoRule { .. })));
        let state = hop.delay.as_ref().unwrap_or(&hop.state);
        let is_told = match state {
            HopState::Queued | HopState::Silenced => hop.delay.is_some(),
            HopState::Refused(_) | HopState::NoRule { .. } => true,
            // If the broker has reported the drop as an event, `tell_broker` makes its scene.
            HopState::Dropped(_) => {
                hop.delay.is_some()
                    && !hop.entries.iter().any(|entry| matches!(entry.event, Event::Broker { .. }))
            }
            HopState::Lost(Loss::NoSession { .. }) => is_in_focus,
            HopState::OtherTopics(_) => is_in_focus && !lacks_subscriber,
            HopState::NoSubscriber => lacks_subscriber,
            _ => false,
        };
        if is_told { Some(state) } else { None }
    }
}
