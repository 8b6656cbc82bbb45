//! What became of the last change of a sensor, or of the last message of a program: the one scene that tells where it is
//! now, and why.

use std::collections::BTreeMap;
use std::time::Duration;

use super::readers::{broker_title, title};
use super::scene::{Caption, Place, Scene, Stop, Tone, payload_text};
use super::teller::{Focus, tell_part};
use crate::cable::Direction;
use crate::mqtt::Topic;
use crate::program::{Origin, SensorName, SensorState};
use crate::system::{BridgeName, CableName, HostName, NodeName};
use crate::text::{capitalized, joined, listed};
use crate::trace::{Endpoint, Event, PacketEvent};
use crate::world::history::Change;
use crate::world::snapshot::{ProgramView, RunState};
use crate::world::truth::{self, Tile};
use crate::world::{Snapshot, is_at_rest};

/// A message is followed through at most so many entries of the trace.
const MAX_ENTRIES: u64 = 5_000;
/// Threads report in any order, so a packet can be so many entries and so much time before its cause.
const REORDERED: (u64, Duration) = (50, Duration::from_millis(5));

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) enum Subject {
    /// The last change of a program's own sensor.
    Sensor(NodeName, SensorName),
    /// The last message that a program has published.
    Message(NodeName),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Fate {
    /// "Sensor 2 = KO", or the topic and the payload.
    pub subject: String,
    pub caption: Caption,
    /// When it began, and when it came to where it is.
    pub began: Duration,
    pub since: Duration,
    /// The cable on which only a new connection lets it go on.
    pub stalled: Option<CableName>,
}

impl Fate {
    /// None if the trace has nothing about the subject.
    pub(crate) fn of(snapshot: &Snapshot, subject: &Subject) -> Option<Self> {
        match subject {
            Subject::Sensor(program, sensor) => of_sensor(snapshot, program, sensor),
            Subject::Message(program) => of_message(snapshot, program),
        }
    }
}

fn of_sensor(snapshot: &Snapshot, program: &NodeName, sensor: &SensorName) -> Option<Fate> {
    let (_, owner) = snapshot.program(program)?;
    let state = owner.state.own_sensors.iter().find(|own| own.name == *sensor)?;
    let change = snapshot.lab.history.sensor(program, sensor).back()?;
    let mut tiles = truth::tiles(snapshot);
    tiles.retain(|tile| tile.is_of(owner, sensor));
    let viewers = tiles.iter().map(|tile| tile.viewer).collect();
    let way =
        Way::new(snapshot, (owner, viewers), (change.number, change.at), state.topic.as_ref());
    let is_missing = |tile: &&Tile<'_>| {
        tile.is_wrong() || !tile.viewer.run.is_alive() && way.arrival(tile.viewer).is_none()
    };
    let missing = tiles.iter().find(is_missing);
    let (caption, since) = match missing {
        Some(tile) => {
            overwritten(&way, tile, change).unwrap_or_else(|| way.stop(Some(tile.viewer)))
        }
        None if tiles.is_empty() => way.end(),
        None => {
            let last =
                tiles.iter().filter_map(|tile| arrival(snapshot, tile.viewer, state, change)).max();
            way.delivered(
                &tiles.iter().map(|tile| tile.viewer.name.as_str()).collect::<Vec<_>>(),
                last.unwrap_or(change.at),
            )
        }
    };
    let mut fate =
        way.fate(format!("{} = {}", capitalized(&sensor.title()), state.words()), caption, since);
    if let Some((tile, (Origin::Measured, _))) = missing.zip(state.origin) {
        // Each new value continues what began with the first one that the tile has missed.
        let shown_at = tile.shown.origin.map_or(Duration::ZERO, |(_, at)| at);
        let first = snapshot
            .lab
            .history
            .sensor(program, sensor)
            .iter()
            .find(|own| own.at > shown_at)
            .unwrap_or(change);
        (fate.began, fate.since) = (first.at, first.at);
    }
    Some(fate)
}

/// When a program first showed a state after a change.
fn arrival(
    snapshot: &Snapshot,
    viewer: &ProgramView,
    state: &SensorState,
    change: &Change,
) -> Option<Duration> {
    let lane = snapshot.lab.history.sensor(&viewer.name, &state.name);
    let mut later = lane.iter().filter(|own| own.at + REORDERED.1 >= change.at);
    later.find(|own| own.has_value_of(state)).map(|own| own.at)
}

/// The program has shown the new state, and then a message has replaced it, or a restart.
fn overwritten(way: &Way<'_>, tile: &Tile<'_>, change: &Change) -> Option<(Caption, Duration)> {
    let name = &tile.viewer.name;
    let shown_at = arrival(way.snapshot, tile.viewer, tile.truth, change)?;
    let Some((_, at)) = tile.shown.origin else {
        let why = format!(
            "`{name}` has restarted since, and no retained or queued message has brought the state back."
        );
        return Some((
            Caption::at(name, Tone::Lost, ": delivered, and lost again").because(why),
            shown_at,
        ));
    };
    if at < shown_at {
        return None;
    }
    let is_delivery = |scene: &&Scene| {
        scene.caption.tone == Tone::Delivered
            && scene.caption.place.id() == name.as_str()
            && scene.at <= at + REORDERED.1
    };
    let last = way
        .scenes
        .iter()
        .rfind(|scene| is_delivery(scene) && scene.topic() == tile.shown.topic.as_ref());
    let is_published = |scene: &Scene| {
        is_from_client(way.snapshot, scene) && last.is_some_and(|last| scene.is_about(last))
    };
    let shown = tile.shown.words();
    let caption = match way.scenes.iter().find(|scene| is_published(scene) && scene.caption.place.id() != way.owner.name.as_str()) {
        Some(other) => Caption::at(name, Tone::Lost, ": overwritten by another client")
            .because(format!("{} has published {shown} after it.", other.ends().map_or("A client", |[from, _]| from))),
        None => Caption::at(name, Tone::Lost, ": overwritten by an older message").because(format!(
            "A message with {shown} was published earlier, but reached `{name}` later. Only a new message corrects the state."
        )),
    };
    Some((caption, at))
}

fn of_message(snapshot: &Snapshot, program: &NodeName) -> Option<Fate> {
    let (_, owner) = snapshot.program(program)?;
    let sender = Endpoint::Program(program.clone());
    let recent = snapshot.entries.since(snapshot.entries.last_number().saturating_sub(MAX_ENTRIES));
    let published = recent.filter(|entry| {
        matches!(&entry.event, Event::Packet(packet)
            if *packet.sender() == sender && packet.message().is_some_and(|own| !own.dup))
    });
    let entry = published.last()?;
    let viewers = snapshot.programs().map(|(_, own)| own).filter(|own| own.name != *program);
    let mut way = Way::new(
        snapshot,
        (owner, viewers.collect()),
        (entry.number + REORDERED.0, entry.at),
        None,
    );
    way.messages.truncate(1);
    let (caption, since) = way.end();
    Some(way.fate(way.scenes[*way.messages.first()?].subject(), caption, since))
}

fn is_from_client(snapshot: &Snapshot, scene: &Scene) -> bool {
    matches!(&scene.caption.place, Place::Way(cable, Direction::Out, _)
        if scene.message.is_some() && snapshot.bridge_of(cable).is_none())
}

/// The scenes after a change, and the messages that carry it.
struct Way<'a> {
    snapshot: &'a Snapshot,
    owner: &'a ProgramView,
    /// The programs that should get it.
    viewers: Vec<&'a ProgramView>,
    began: Duration,
    scenes: Vec<Scene>,
    /// The indexes of the scenes in which the owner publishes it, and in which viewers pass it on.
    messages: Vec<usize>,
}

impl<'a> Way<'a> {
    fn new(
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

    fn fate(&self, subject: String, caption: Caption, since: Duration) -> Fate {
        let stalled = match &caption.stop {
            Some(Stop::Stalled(cable)) => Some(CableName::new(cable)),
            _ => None,
        };
        Fate { subject, caption, began: self.began, since, stalled }
    }

    /// The scenes about its messages, with their indexes.
    fn own(&self) -> impl DoubleEndedIterator<Item = (usize, &Scene)> {
        let all = self.scenes.iter().enumerate();
        all.filter(|(index, scene)| {
            self.messages.iter().any(|first| first <= index && scene.is_about(&self.scenes[*first]))
        })
    }

    /// The index of the scene in which it reaches a program.
    fn arrival(&self, viewer: &ProgramView) -> Option<usize> {
        let is_it = |Caption { tone, place, .. }: &Caption| {
            *tone == Tone::Delivered && place.id() == viewer.name.as_str()
        };
        self.own().find(|(_, scene)| is_it(&scene.caption)).map(|(index, _)| index)
    }

    /// Its fate if no tile shows it: where it waits or was lost, or else who has received it.
    fn end(&self) -> (Caption, Duration) {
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

    fn delivered(&self, names: &[&str], at: Duration) -> (Caption, Duration) {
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
    fn stop(&self, viewer: Option<&ProgramView>) -> (Caption, Duration) {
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
                .because("Its packets are no longer kept.");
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
                    .because(format!("It may wait because {part} {what}."))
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cable::fault::Hold;
    use crate::cable::{CableCommand, Fault};
    use crate::folder::Folder;
    use crate::mqtt::{Message, QoS};
    use crate::system::Command;
    use crate::trace::EntryLog;
    use crate::world::fixtures::SimLab;
    use crate::world::snapshot::NodeView;

    fn text(snapshot: &Snapshot, subject: &Subject) -> String {
        let Fate { subject, caption, .. } = Fate::of(snapshot, subject).expect("a fate");
        format!("{subject}{}. {}", caption.words, caption.why)
    }

    /// The same run with brokers that report no events, such as mosquitto.
    fn without_events(mut snapshot: Snapshot) -> Snapshot {
        let mut entries = EntryLog::default();
        snapshot
            .entries
            .iter()
            .filter(|entry| !matches!(entry.event, Event::Broker { .. }))
            .for_each(|entry| entries.push(entry));
        for node in snapshot.hosts.iter_mut().flat_map(|host| &mut host.nodes) {
            if let NodeView::Broker(broker) = node {
                broker.reports_status = false;
            }
        }
        Snapshot { entries, ..snapshot }
    }

    fn dual_board(rule: &str) -> SimLab {
        let mut folder = Folder::builtin("dual-board").expect("built in");
        folder.files.values_mut().for_each(|text| *text = text.replace("sensors/card1 in 2", rule));
        SimLab::of(&folder)
    }

    #[test]
    fn the_packets_alone_give_the_same_fate() {
        let subject = Subject::Sensor(NodeName::new("card1_monitor"), 2.into());
        for (rule, is_cut, expected) in [
            ("sensors/card1 in 2", false, "delivered to `card2_monitor` and `global_display`"),
            ("sensors/card1 in 2", true, "queued at Board 1's broker"),
            ("sensors/card2 in 2", false, "not forwarded by the bridge"),
            ("Sensors/# both 1", true, "not forwarded by the bridge"),
            ("card1 in 2 far/ sensors/", false, "renamed, and not delivered by Board 2's broker"),
            ("# both 0 a/ sensors/", false, "renamed, and not delivered by Board 2's broker"),
        ] {
            let mut lab = dual_board(rule);
            if is_cut {
                lab.cut("bridge_to_broker1");
            }
            let snapshot = lab.click("card1_monitor", 2).snapshot();
            let told = text(&snapshot, &subject);
            assert!(told.starts_with(&format!("Sensor 2 = KO: {expected}.")), "{rule}: {told}");
            assert_eq!(text(&without_events(snapshot), &subject), told, "{rule}");
        }
    }

    #[test]
    fn a_message_of_another_client_overwrites_a_state() {
        let mut lab = dual_board("sensors/card1 in 2");
        let topic = Topic::parse("sensors/card1").expect("a topic");
        let message = Message::new(topic, "{\"sensor_2\": true}", QoS::ExactlyOnce, false);
        lab.click("card1_monitor", 2)
            .cut("bridge_to_broker1")
            .execute(Command::Message { program: NodeName::new("global_display"), message });
        let told =
            text(&lab.snapshot(), &Subject::Sensor(NodeName::new("card1_monitor"), 2.into()));
        assert_eq!(
            told,
            "Sensor 2 = KO: overwritten by another client. `global_display` has published OK after it."
        );
    }

    #[test]
    fn a_number_is_followed_like_a_state() {
        let (mut lab, counter) = (SimLab::builtin("counting"), NodeName::new("counter"));
        let publish = |lab: &mut SimLab| {
            let snapshot =
                lab.execute(Command::Publish { program: counter.clone(), count: 1 }).snapshot();
            text(&snapshot, &Subject::Message(counter.clone()))
        };
        let told = publish(&mut lab);
        assert!(told.contains(": delivered to `tally1` and `tally2`."), "{told}");
        let told = publish(lab.cut("bridge_to_broker2"));
        assert!(told.contains(": queued at Board 1's broker."), "{told}");
        let mut folder = Folder::builtin("counting").expect("built in");
        folder
            .files
            .values_mut()
            .for_each(|text| *text = text.replace("count out 2", "count in 2"));
        let told = publish(&mut SimLab::of(&folder));
        assert!(told.contains(": not forwarded by the bridge."), "{told}");
    }

    #[test]
    fn a_packet_on_another_cable_is_no_cause() {
        let mut lab = dual_board("sensors/card1 out 2");
        let hold = CableCommand::Set(Fault::both(Hold::default()));
        lab.execute(Command::Cable { cable: CableName::new("global_display"), command: hold });
        let snapshot = lab.click("card2_monitor", 4).click("card1_monitor", 2).snapshot();
        let told = |program, sensor: u8| {
            text(&snapshot, &Subject::Sensor(NodeName::new(program), sensor.into()))
        };
        assert!(told("card1_monitor", 2).contains("not forwarded"), "{}", told("card1_monitor", 2));
        assert!(
            told("card2_monitor", 4).contains("held on the cable of `global_display`"),
            "{}",
            told("card2_monitor", 4)
        );
    }
}
