//! Follows one message through the scenes after its publication, and finds the scene that stops it.

use std::collections::BTreeMap;
use std::time::Duration;

use super::readers::{broker_title, title};
use super::scene::{Caption, Place, Scene, Stop, Tone, payload_text};
use super::teller::{Focus, tell_part};
use crate::cable::Direction;
use crate::mqtt::Topic;
use crate::system::{BridgeName, HostName};
use crate::text::{joined, listed};
use crate::trace::PacketEvent;
use crate::world::snapshot::{ProgramView, RunState};
use crate::world::{Snapshot, is_at_rest};

/// A message is followed through at most so many entries of the trace.
pub(super) const MAX_ENTRIES: u64 = 5_000;
/// Threads report in any order, so a packet can be so many entries and so much time before its cause.
pub(super) const REORDERED: (u64, Duration) = (50, Duration::from_millis(5));

pub(super) fn is_from_client(snapshot: &Snapshot, scene: &Scene) -> bool {
    matches!(&scene.caption.place, Place::Way(cable, Direction::Out, _)
        if scene.message.is_some() && snapshot.bridge_of(cable).is_none())
}

/// The scenes after a change, and the messages that carry it.
pub(super) struct Way<'a> {
    pub snapshot: &'a Snapshot,
    pub owner: &'a ProgramView,
    /// The programs that should get it.
    viewers: Vec<&'a ProgramView>,
    pub began: Duration,
    pub scenes: Vec<Scene>,
    /// The indexes of the scenes in which the owner publishes it, and in which viewers pass it on.
    pub messages: Vec<usize>,
}

impl<'a> Way<'a> {
    pub(super) fn new(
        snapshot: &'a Snapshot,
        (owner, viewers): (&'a ProgramView, Vec<&'a ProgramView>),
        (number, began): (u64, Duration),
        topic: Option<&Topic>,
    ) -> Self {
        let readers = viewers.iter().map(|own| own.name.to_string()).collect();
        let numbers = number.saturating_sub(REORDERED.0)..number + MAX_ENTRIES;
        let focus = Focus { readers, ..Focus::default() };
        let scenes = tell_part(snapshot, numbers, began.saturating_sub(REORDERED.1), &focus);
        let published = |program: &ProgramView, scene: &Scene| {
            is_from_client(snapshot, scene) && scene.caption.place.id() == program.name.as_str()
        };
        let own = scenes.iter().position(|scene| {
            published(owner, scene) && topic.is_none_or(|own| scene.topic() == Some(own))
        });
        let own = own.or_else(|| scenes.iter().position(|scene| published(owner, scene)));
        let mut way =
            Self { snapshot, owner, viewers, began, scenes, messages: own.into_iter().collect() };
        for viewer in
            way.viewers.clone().into_iter().filter(|own| !own.state.remote_sensors.is_empty())
        {
            let after = way.arrival(viewer).unwrap_or(way.scenes.len());
            let passed_on = way.scenes[after..].iter().position(|scene| published(viewer, scene));
            way.messages.extend(passed_on.map(|index| after + index));
        }
        way
    }

    /// The scenes about its messages, with their indexes.
    fn own(&self) -> impl DoubleEndedIterator<Item = (usize, &Scene)> {
        let all = self.scenes.iter().enumerate();
        all.filter(|(index, scene)| {
            self.messages.iter().any(|first| first <= index && scene.is_about(&self.scenes[*first]))
        })
    }

    /// The index of the scene in which it reaches a program.
    pub(super) fn arrival(&self, viewer: &ProgramView) -> Option<usize> {
        let is_it = |Caption { tone, place, .. }: &Caption| {
            *tone == Tone::Delivered && place.id() == viewer.name.as_str()
        };
        self.own().find(|(_, scene)| is_it(&scene.caption)).map(|(index, _)| index)
    }

    /// Its fate if no tile shows it: where it waits or was lost, or else who has received it.
    pub(super) fn end(&self) -> (Caption, Duration) {
        let topic = self.messages.first().and_then(|first| self.scenes[*first].topic());
        let wants = |own: &ProgramView| {
            own.setup.facts.subscribes.iter().any(|(filter, _)| {
                filter.group().is_none() && topic.is_some_and(|topic| filter.matches(topic))
            })
        };
        let missing = self.viewers.iter().find(|own| wants(own) && self.arrival(own).is_none());
        if let Some(stop) =
            missing.map(|own| self.stop(Some(own))).filter(|(caption, _)| caption.stop.is_some())
        {
            return stop;
        }
        let reached =
            self.viewers.iter().filter_map(|own| Some((own.name.as_str(), self.arrival(own)?)));
        let (names, indexes): (Vec<_>, Vec<_>) = reached.unzip();
        let stop = self.stop(None);
        match indexes.into_iter().max() {
            Some(last) if stop.0.stop.is_none() || stop.0.tone == Tone::Ends => {
                self.delivered(&names, self.scenes[last].at)
            }
            _ => stop,
        }
    }

    pub(super) fn delivered(&self, names: &[&str], at: Duration) -> (Caption, Duration) {
        let quoted = names.iter().map(|name| format!("`{name}`"));
        let words = format!(
            ": delivered to {}",
            if names.len() > 3 { listed(quoted, 2) } else { joined(quoted, "and") }
        );
        let caption =
            Caption::at(names.last().copied().unwrap_or_default(), Tone::Delivered, words);
        let seconds = at.saturating_sub(self.began).as_secs_f64();
        let mut stops =
            self.own().map(|(_, scene)| scene).filter(|scene| scene.caption.tone != Tone::Ends);
        let first =
            stops.find_map(|scene| Some((scene.caption.stop.as_ref()?, scene.caption.place.id())));
        let why = match first {
            _ if seconds < 1.0 => format!("It took {:.0} ms.", (seconds * 1_000.0).ceil()),
            Some((Stop::Queued(_), board)) => {
                format!(
                    "It was queued at {} for {seconds:.0} s.",
                    broker_title(self.snapshot, &HostName::new(board))
                )
            }
            Some((Stop::Stalled(_), _)) => {
                format!("It was sent again, and arrived after {seconds:.0} s.")
            }
            // The broker has not queued it, so only its retained copy was left.
            Some((Stop::Missed(name), place)) if name != place => {
                format!(
                    "It was not queued. The retained message has brought the state after {seconds:.0} s, on the next connection."
                )
            }
            _ => format!("It arrived after {seconds:.0} s."),
        };
        (caption.because(why), at)
    }

    /// Why it has not reached `viewer`, or anybody.
    pub(super) fn stop(&self, viewer: Option<&ProgramView>) -> (Caption, Duration) {
        let distances =
            distances(self.snapshot, viewer.and_then(|own| self.snapshot.broker_of(own)));
        let open = self.own().filter(|(index, scene)| !self.has_gone_on(*index, scene));
        let ranked = open.filter_map(|(index, scene)| {
            Some((self.rank(scene, viewer, &distances)?, index, scene))
        });
        let best = ranked
            .min_by_key(|(rank, index, _)| (*rank, std::cmp::Reverse(*index)))
            .map(|(.., scene)| scene);
        // A rule that ends another branch of its way is no reason, while a packet is still held or unanswered.
        let decisive = best.filter(|scene| scene.caption.tone != Tone::Ends);
        if let Some(scene) = decisive {
            return (self.as_it_is_now(scene), scene.at);
        }
        let last = self.own().next_back();
        let since = last.map_or(self.began, |(_, scene)| scene.at);
        let after = &self.scenes[last.map_or(0, |(index, _)| index)..];
        let other =
            after.iter().rfind(|scene| scene.message.is_none() && scene.caption.stop.is_some());
        let other = other.map(|scene| {
            let why = format!("{}. {}", scene.predicate(), scene.caption.why);
            Caption { words: ": not delivered".to_owned(), why, ..scene.caption.clone() }
        });
        let is_own = |packet: &PacketEvent| {
            let text = packet.message().map(|own| payload_text(&own.payload));
            self.messages.iter().any(|first| text.as_ref() == self.scenes[*first].payloads.first())
        };
        let caption = self
            .held(|packet| best.is_none() || is_own(packet))
            .or(other)
            .or(best.map(|scene| scene.caption.clone()));
        (caption.unwrap_or_else(|| self.under_way(viewer)), since)
    }

    /// Whether the program or bridge that did not get it in this scene has got it later.
    fn has_gone_on(&self, index: usize, scene: &Scene) -> bool {
        let Some(Stop::Queued(name) | Stop::Stalled(name) | Stop::Missed(name)) =
            &scene.caption.stop
        else {
            return false;
        };
        self.scenes[index + 1..].iter().any(|later| {
            later.has_arrived() && later.caption.place.id() == name && later.is_about(scene)
        })
    }

    /// How near to `viewer` a scene stops the message; none if it does not stop it on the way there.
    fn rank(
        &self,
        scene: &Scene,
        viewer: Option<&ProgramView>,
        distances: &BTreeMap<&HostName, usize>,
    ) -> Option<(usize, bool)> {
        let distance = |board: &HostName| {
            if distances.is_empty() { Some(0) } else { distances.get(board).copied() }
        };
        let rank = match scene.caption.stop.as_ref()? {
            Stop::Here => 2 + 2 * distance(&HostName::new(scene.caption.place.id()))?,
            Stop::Queued(name) | Stop::Stalled(name) | Stop::Missed(name) => {
                let relays = |own: &&ProgramView| {
                    own.name.as_str() == name && !own.setup.facts.publishes.is_empty()
                };
                match self.snapshot.bridge(&BridgeName::new(name)) {
                    Some((host, bridge)) => {
                        3 + 2 * bridge
                            .remote
                            .iter()
                            .chain([&host.name])
                            .filter_map(distance)
                            .min()?
                    }
                    None if viewer.is_none_or(|own| own.name.as_str() == name) => 0,
                    None => (self.viewers.iter().any(relays) || self.owner.name.as_str() == name)
                        .then_some(1)?,
                }
            }
        };
        let ends = scene.caption.tone == Tone::Ends;
        // Without a viewer, a loss matters more than a rule that does not match.
        Some(if viewer.is_none() {
            (usize::from(ends), scene.caption.stop != Some(Stop::Here))
        } else {
            (rank, ends)
        })
    }

    /// The caption of a scene, unless the queue that it names is gone.
    fn as_it_is_now(&self, scene: &Scene) -> Caption {
        let mut caption = scene.caption.clone();
        if scene.is_packet() {
            caption.words = format!(
                ": {} {}",
                match caption.stop {
                    Some(Stop::Stalled(_)) => "dropped on the cable of",
                    _ => "lost on the cable of",
                },
                title(self.snapshot, caption.place.id())
            );
        }
        let Some(Stop::Queued(name)) = &caption.stop else { return caption };
        let mut brokers = self.snapshot.brokers();
        match brokers.find(|(host, _)| host.name.as_str() == caption.place.id()) {
            Some((host, broker)) if broker.reports_status && broker.counts.queued == 0 => {
                let words = format!(": lost at {}", broker_title(self.snapshot, &host.name));
                let why = format!(
                    "It was queued for {}, but the broker has not kept that session.",
                    title(self.snapshot, name)
                );
                Caption { words, why, tone: Tone::Lost, ..caption }
            }
            _ => self
                .held(|packet| packet.connection.cable.as_str() == name)
                .unwrap_or(caption.clone()),
        }
    }

    /// A cable holds packets, so the message or its handshake waits there.
    fn held(&self, is_relevant: impl Fn(&PacketEvent) -> bool) -> Option<Caption> {
        let cable = &self.snapshot.lab.held.iter().find(|own| is_relevant(own))?.connection.cable;
        let mut cables = self.snapshot.cables.iter();
        cables.find(|own| own.name == *cable && own.is_holding())?;
        let words = format!(": held on the cable of {}", title(self.snapshot, cable.as_str()));
        Some(
            Caption::at(cable, Tone::Waits, words)
                .because("It goes on when the held packets are released."),
        )
    }

    /// No scene says why it goes no further, so the last place that it has reached has to do.
    fn under_way(&self, viewer: Option<&ProgramView>) -> Caption {
        let (snapshot, owner) = (self.snapshot, &self.owner.name);
        let place = viewer.map_or(owner, |own| &own.name);
        if is_at_rest(snapshot) {
            let why = "No broker has queued it, so only a new message can bring it there.";
            return Caption::at(place, Tone::Lost, ": not delivered").because(why);
        } else if snapshot.entries.iter().next().is_some_and(|first| first.at > self.began) {
            return Caption::at(place, Tone::Waits, ": not delivered yet")
                .because("Its packets are too old: the Lab has discarded them.");
        } else if self.messages.is_empty() {
            let why = match (self.owner.run.is_alive(), self.owner.is_online()) {
                (false, _) => format!("`{owner}` has ended before it could publish the state."),
                (true, false) => format!(
                    "`{owner}` is offline, and publishes the state when it is connected again."
                ),
                (true, true) => format!("No message of `{owner}` has reached its broker."),
            };
            return Caption::at(owner, Tone::Waits, ": not published yet").because(why);
        }
        let mut nodes = snapshot.hosts.iter().flat_map(|host| {
            host.nodes
                .iter()
                .filter(|node| snapshot.system.find(node.name()).is_some_and(|own| !own.is_spare()))
        });
        let down = nodes
            .find(|node| *node.run() != RunState::Running)
            .map(|node| (node.name().as_str(), "does not run"));
        let faulty = || {
            snapshot
                .cables
                .iter()
                .find(|own| !own.faults.is_empty())
                .map(|own| (own.name.as_str(), "has a fault on its cable"))
        };
        match down.or_else(faulty) {
            Some((name, what)) => {
                let board = HostName::new(name);
                let is_broker = snapshot.brokers().any(|(host, _)| host.name == board);
                let part =
                    if is_broker { broker_title(snapshot, &board) } else { title(snapshot, name) };
                Caption::at(name, Tone::Waits, ": not delivered yet")
                    .because(format!("It may be delayed because {part} {what}."))
            }
            None => Caption::at(place, Tone::Waits, ": not delivered yet")
                .because("No subscriber has received it so far."),
        }
    }
}

/// How many bridges lie between each broker and `board`, whatever their rules are.
fn distances<'a>(
    snapshot: &'a Snapshot,
    board: Option<&'a HostName>,
) -> BTreeMap<&'a HostName, usize> {
    let (crossings, mut found) = (snapshot.crossings(), BTreeMap::new());
    let mut next: Vec<_> = board.into_iter().collect();
    for distance in 0.. {
        found.extend(next.iter().map(|own| (*own, distance)));
        let further =
            crossings.iter().filter(|own| next.contains(&own.to) && !found.contains_key(own.from));
        next = further.map(|own| own.from).collect();
        if next.is_empty() {
            break;
        }
    }
    found
}
