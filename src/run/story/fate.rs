//! What became of the last change of a sensor, or of the last message of a program: the one scene that tells where it is
//! now, and why.

use std::time::Duration;

use super::scene::{Caption, Scene, Stop, Tone};
use super::way::{MAX_ENTRIES, REORDERED, Way, is_from_client};
use crate::program::{Origin, SensorName, SensorState};
use crate::system::{CableName, NodeName};
use crate::text::capitalized;
use crate::trace::{Endpoint, Event};
use crate::world::Snapshot;
use crate::world::history::Change;
use crate::world::snapshot::ProgramView;
use crate::world::truth::{self, Tile};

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
    fn new(way: &Way<'_>, subject: String, caption: Caption, since: Duration) -> Self {
        let stalled = match &caption.stop {
            Some(Stop::Stalled(cable)) => Some(CableName::new(cable)),
            _ => None,
        };
        Self { subject, caption, began: way.began, since, stalled }
    }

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
    let (caption, since) = if let Some(tile) = missing {
        overwritten(&way, tile, change).unwrap_or_else(|| way.stop(Some(tile.viewer)))
    } else {
        let arrivals = tiles.iter().map(|tile| arrival(snapshot, tile.viewer, state, change));
        let names: Vec<_> = tiles.iter().map(|tile| tile.viewer.name.as_str()).collect();
        // A tile may be right only because it still has this state from before.
        let last = arrivals.collect::<Option<Vec<_>>>().and_then(|all| all.into_iter().max());
        last.map_or_else(|| way.end(), |last| way.delivered(&names, last))
    };
    let mut fate = Fate::new(
        &way,
        format!("{} = {}", capitalized(&sensor.title()), state.words()),
        caption,
        since,
    );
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
    Some(Fate::new(&way, way.scenes[*way.messages.first()?].subject(), caption, since))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cable::fault::Hold;
    use crate::cable::{CableCommand, Fault};
    use crate::folder::Folder;
    use crate::mqtt::{Message, QoS, Topic};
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
    fn a_tile_that_is_right_by_chance_has_not_received_the_click() {
        let mut lab = dual_board("sensors/card1 in 2");
        let snapshot = lab
            .cut("bridge_to_broker1")
            .click("card1_monitor", 2)
            .click("card1_monitor", 2)
            .snapshot();
        let told = text(&snapshot, &Subject::Sensor(NodeName::new("card1_monitor"), 2.into()));
        assert!(told.starts_with("Sensor 2 = OK: queued at Board 1's broker."), "{told}");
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
