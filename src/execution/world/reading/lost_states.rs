//! Finds the sensor states that a built-in program has lost by ending, and why, so that the windows
//! can explain it. For example, the user clicks a sensor to KO while the broker is down, and
//! restarts the program: the sensor is OK again, because the click was never sent.
//!
//! Programs have no disk, so a state survives only in a broker. Such a loss breaks no promise of
//! MQTT, and the verdict does not count it.
//!
//! [`lost_states`] compares each sensor's present state with its [history](crate::world::history).
//! The reason comes from the journey of the message that carried the change, or from what its broker
//! has retained since.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use twinboard_configuration::system::{Action, HostName, NodeName};
use twinboard_messaging::mqtt::Topic;
use twinboard_messaging::program::{Origin, SensorName, SensorState};

use super::advice::is_bridge_of_mosquitto;
use crate::trace::{Endpoint, Event};
use crate::verdict::journey::{self, JourneyKey};
use crate::world::Snapshot;
use crate::world::history::{Change, ChangeKind};
use crate::world::reading::consistency::is_at_rest;
use crate::world::reading::truth::Tile;
use crate::world::snapshot::{HostView, ProgramView};

/// Threads report in any order, so a packet can be this many entries before the change that it
/// carries.
pub const REORDERED_ENTRIES: u64 = 50;
/// For the same reason, the packet's time can be this much earlier than the time of the change.
pub const REORDERED_TIME: Duration = Duration::from_millis(5);

/// A state that a sensor had before its program ended, and has not got back.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LostState {
    pub program: NodeName,
    pub sensor: SensorName,
    /// The state that is lost, in words: "KO".
    pub was: String,
    /// When the sensor got that state; none if that was before this start of the lab.
    pub since: Option<Duration>,
    /// The state that has come back in its place; none while the program has none.
    pub is: Option<String>,
    pub reason: LossReason,
}

/// Why the program has not got the state back. The first three say what became of its message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LossReason {
    NeverSent,
    NotAcknowledged,
    NotRetained,
    /// The same for a successor, to which the program's switch does not apply.
    NotRetainedByClient,
    /// The broker of this board has ended since, and has no disk.
    NoPersistence(HostName),
    DiskErased(HostName),
    /// Somebody has deleted the retained message on this topic.
    Deleted(Topic),
    /// This machine's disk was full when the sensor got the state.
    DiskFull,
    /// The program has started with its default.
    NothingRestored,
    /// A bridge of mosquitto has replaced the retained message by the other broker's copy. It sends
    /// all that its outgoing rules match at each connection, even those that came in over it.
    /// [mosquitto 2.1.2, `src/bridge.c`]
    ReplacedByMosquitto,
    /// The message from which it has restored had another state.
    OtherMessage,
}

/// The sensors at the end of the lab's last start with each engine, by [`engine_of`]. The live world
/// keeps them in the data folder, for the windows only.
pub(crate) type LastStates = BTreeMap<String, StatesOfEngine>;

/// By the names of the program and of its sensor.
pub(crate) type StatesOfEngine = BTreeMap<String, BTreeMap<String, LastState>>;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastState {
    /// As [`SensorState::words`].
    pub value: String,
    pub unsent: bool,
    #[serde(default)]
    pub disk_was_full: bool,
    /// Whether a click was under way, so that a broker may have a newer state.
    #[serde(default)]
    pub may_be_outdated: bool,
}

/// The engine in whose data a program's states are. Behind a balancer, that of the first broker
/// stands for all.
pub(crate) fn engine_of(snapshot: &Snapshot, program: &ProgramView) -> String {
    let board = snapshot.broker_of(program);
    let own = snapshot.system.brokers().find(|(_, host, _)| Some(&host.name) == board);
    let broker = own.or_else(|| snapshot.system.brokers().next());
    broker.map_or_default(|(.., broker)| broker.engine.to_string())
}

/// All states that are lost now. A loss ends when its sensor changes, or comes back unchanged after
/// another start. A state that an edit has made impossible is not lost.
pub fn lost_states(snapshot: &Snapshot) -> Vec<LostState> {
    let programs = snapshot.programs().filter(|(_, program)| program.setup.is_built_in());
    let sensors = programs.flat_map(|(host, program)| {
        let sensors = program.state.own_sensors.iter();
        sensors.map(move |state| Sensor { snapshot, host, program, state })
    });
    sensors.filter_map(|sensor| sensor.loss().filter(|loss| sensor.can_show(&loss.was))).collect()
}

/// One of a program's own sensors.
struct Sensor<'a> {
    snapshot: &'a Snapshot,
    host: &'a HostView,
    program: &'a ProgramView,
    state: &'a SensorState,
}

impl Sensor<'_> {
    /// The state that this sensor has lost, if any.
    fn loss(&self) -> Option<LostState> {
        if let Some(successor) = self.snapshot.successor(&self.program.name) {
            return self.loss_of_successor(successor.started_at?);
        }
        match self.state.origin {
            _ if !self.program.run.is_alive() && self.state.unsent => self.unsent_click(),
            None => self.unsent_click().or_else(|| self.loss_without_state()),
            // The program has started with a state from its broker, or with its default.
            Some((Origin::Restored | Origin::Assumed, at)) => self.loss_at_restore(at),
            Some((Origin::Clicked | Origin::Measured | Origin::Live, _)) => None,
        }
    }

    /// The loss, if a successor has begun with another state than the last, which its broker did not retain.
    fn loss_of_successor(&self, started_at: Duration) -> Option<LostState> {
        let mut changes = self.changes();
        let (first, last) = (changes.next()?, changes.next()?);
        if first.at < started_at || last.at >= started_at || words(first) == words(last) {
            return None;
        }
        let reason = self.why_not_retained(started_at)?;
        Some(self.lost(words(last), Some(last.at), Some(words(first)), reason))
    }

    fn can_show(&self, words: &str) -> bool {
        self.program.setup.sensors.get(self.state.place).is_none_or(|sensor| sensor.can_show(words))
    }

    /// The changes to a known state, newest first.
    fn changes(&self) -> impl Iterator<Item = &Change> {
        let lane = self.snapshot.lab.history.sensor(&self.program.name, &self.state.name);
        lane.iter().rev().filter(|change| matches!(change.what, ChangeKind::Value(Some(_), _)))
    }

    /// The loss of a change that was never sent, while the program has not restored any state.
    fn unsent_click(&self) -> Option<LostState> {
        // A packet that a cable holds is not in the trace yet.
        if self.snapshot.follower().is_holding(self.program.name.as_str()) {
            return None;
        }
        let last_sent = self.changes().find(|change| !self.was_never_sent(change)).map(words);
        let lost = self.unsent_change(Duration::MAX, last_sent.as_deref())?;
        Some(self.lost(words(lost), Some(lost.at), None, LossReason::NeverSent))
    }

    /// Among the last changes `before` a time that were never sent, the newest one to another state than `kept`.
    fn unsent_change(&self, before: Duration, kept: Option<&str>) -> Option<&Change> {
        let earlier = self.changes().skip_while(|change| change.at >= before);
        let mut unsent = earlier.take_while(|change| self.was_never_sent(change));
        unsent.find(|change| Some(words(change).as_str()) != kept)
    }

    /// A missing message proves something only while the trace reaches back to the change.
    fn was_never_sent(&self, change: &Change) -> bool {
        self.snapshot.entries.get(change.number).is_some() && self.message_with(change).is_none()
    }

    /// The loss, if the state that the program has taken at `restored_at` is not the one that it
    /// had before, or if a click and its undoing have both reached nobody.
    fn loss_at_restore(&self, restored_at: Duration) -> Option<LostState> {
        let is = self.state.words().to_owned();
        let (was, since, reason) = match self.changes().find(|change| change.at < restored_at) {
            Some(change) if words(change) == is => {
                let undone = self.unsent_change(restored_at, Some(&is))?;
                (words(undone), Some(undone.at), Some(LossReason::NeverSent))
            }
            Some(change) => {
                let reason = self
                    .fate_of(change)
                    .or_else(|| self.why_not_retained(restored_at))
                    .or_else(|| self.replacement(Some(change.at), restored_at));
                (words(change), Some(change.at), reason)
            }
            None if self.was_removed() => return None,
            None => {
                // The sensor has no earlier change in this start of the lab, so the previous one
                // counts.
                let earlier = &self.snapshot.lab.live.as_ref()?.earlier_states;
                let programs = earlier.get(&engine_of(self.snapshot, self.program))?;
                let sensors = programs.get(self.program.name.as_str())?;
                let last = sensors.get(self.state.name.as_str()).filter(|last| last.value != is)?;
                let reason = self
                    .why_not_retained(restored_at)
                    .or_else(|| earlier_reason(last))
                    .or_else(|| self.replacement(None, restored_at));
                let is_restored = matches!(self.state.origin, Some((Origin::Restored, _)));
                if last.may_be_outdated && is_restored && reason.is_none() {
                    return None;
                }
                (last.value.clone(), None, reason)
            }
        };
        let reason = reason.unwrap_or(match self.state.origin {
            Some((Origin::Assumed, _)) => LossReason::NothingRestored,
            _ => LossReason::OtherMessage,
        });
        Some(self.lost(was, since, Some(is), reason))
    }

    /// The loss, if the program waits for a copy of its state although nothing is under way.
    fn loss_without_state(&self) -> Option<LostState> {
        let last = self.changes().next()?;
        let reason = self.why_not_retained(self.snapshot.now)?;
        is_at_rest(self.snapshot).then(|| self.lost(words(last), Some(last.at), None, reason))
    }

    /// Whether an edit has removed the sensor, and another one has added it again.
    fn was_removed(&self) -> bool {
        let lane = self.snapshot.lab.history.sensor(&self.program.name, &self.state.name);
        lane.front().is_some_and(|first| matches!(first.what, ChangeKind::Value(None, _)))
    }

    fn why_not_retained(&self, before: Duration) -> Option<LossReason> {
        why_not_retained(self.snapshot, self.program, self.state, before)
    }

    fn lost(
        &self,
        was: String,
        since: Option<Duration>,
        is: Option<String>,
        reason: LossReason,
    ) -> LostState {
        let program = self.program.name.clone();
        LostState { program, sensor: self.state.name.clone(), was, since, is, reason }
    }

    /// Why no broker has accepted a change; none if the trace does not show a reason.
    fn fate_of(&self, change: &Change) -> Option<LossReason> {
        if self.was_never_sent(change) {
            return Some(LossReason::NeverSent);
        }
        let journey = self.snapshot.follower().journey(self.message_with(change)?)?;
        let is_refused = journey.visits.first().map_or(journey.is_complete, |it| !it.is_accepted);
        is_refused.then_some(LossReason::NotAcknowledged)
    }

    /// The reason, if the program has restored from a message that is older than the change, and
    /// that a bridge of mosquitto has brought back since. This compares packets, because the journey
    /// of a retained message may begin only at the broker that holds it. `changed_at` is `None` for a
    /// change before this start of the lab.
    fn replacement(
        &self,
        changed_at: Option<Duration>,
        restored_at: Duration,
    ) -> Option<LossReason> {
        let entries = self.snapshot.entries.iter();
        let entries = entries.take_while(|entry| entry.at <= restored_at + REORDERED_TIME);
        let mut retained = Vec::new();
        for entry in entries {
            if let Event::Packet(packet) = &entry.event
                && let Some(publish) = packet.publish()
                && publish.retain
                && packet.outcome.arrived()
                && packet.topic() == self.state.topic.as_ref()
            {
                retained.push((entry.at, packet, &publish.payload));
            }
        }
        let program = Endpoint::Program(self.program.name.clone());
        let &(_, restored, payload) =
            retained.iter().rfind(|(_, packet, _)| *packet.receiver() == program)?;
        retained.retain(|(.., other)| *other == payload);
        let is_old = changed_at.is_none_or(|changed| retained.iter().any(|(at, ..)| *at < changed));
        let has_come_back = retained.iter().any(|(at, packet, _)| {
            Some(*at) > changed_at
                && packet.receiver() == restored.sender()
                && is_bridge_of_mosquitto(self.snapshot, packet.connection.cable.as_str())
        });
        (is_old && has_come_back).then_some(LossReason::ReplacedByMosquitto)
    }

    /// The first message that the same process has published after a change.
    fn message_with(&self, change: &Change) -> Option<JourneyKey> {
        let name = &self.program.name;
        let ends = [self.end_after(name.as_str(), change.at), self.power_off_after(change.at)];
        let ended_at = ends.into_iter().flatten().min().unwrap_or(Duration::MAX);
        // A program that is stopped may still publish, but it does not connect again.
        let mut lane = self.snapshot.lab.history.part(name.as_str()).iter();
        let next_process =
            lane.find(|next| next.at >= ended_at && matches!(next.what, ChangeKind::Connected(_)));
        let until = next_process.map_or(Duration::MAX, |connected| connected.at);

        let origin = journey::Origin::Client(Endpoint::Program(name.clone()));
        let later =
            self.snapshot.lab.journeys.since(change.number.saturating_sub(REORDERED_ENTRIES));
        let first = later.take_while(|message| message.at < until).find(|message| {
            *message.origin == origin
                && message.is_message()
                && message.at + REORDERED_TIME >= change.at
        })?;
        Some(first.key)
    }

    /// When a program or a broker was first ended after this time. A broker has the name of its
    /// board.
    fn end_after(&self, part: &str, after: Duration) -> Option<Duration> {
        self.command_after(part, after, |command| {
            matches!(
                command,
                Event::Node { action: Action::Stop | Action::Kill | Action::Restart, .. }
                    | Event::Power { on: false, .. }
            )
        })
    }

    fn power_off_after(&self, after: Duration) -> Option<Duration> {
        let is_off = |command: &Event| matches!(command, Event::Power { on: false, .. });
        self.command_after(self.host.name.as_str(), after, is_off)
    }

    /// The time of the first command to a part that `fits`, from `after` on.
    fn command_after(
        &self,
        part: &str,
        after: Duration,
        fits: impl Fn(&Event) -> bool,
    ) -> Option<Duration> {
        let mut lane = self.snapshot.lab.history.part(part).iter();
        Some(lane.find(|change| change.at >= after && change.command().is_some_and(&fits))?.at)
    }
}

/// Why a program's broker did not retain the last state of one of its sensors just before a time.
pub(super) fn why_not_retained(
    snapshot: &Snapshot,
    program: &ProgramView,
    sensor: &SensorState,
    before: Duration,
) -> Option<LossReason> {
    let mut topics = program.setup.sensor_topics.iter();
    let published = topics.find(|topic| topic.publish && topic.has(sensor.place))?;
    snapshot.lab.history.retention.why_missing(&program.name, &published.topic, before)
}

/// The program that publishes the state for a tile without the retain flag. Then a viewer that has
/// missed a change stays wrong, and one that subscribes again may get an old state.
pub fn source_without_retain<'a>(
    snapshot: &'a Snapshot,
    tile: &Tile<'_>,
) -> Option<&'a ProgramView> {
    [&tile.truth.topic, &tile.shown.topic].into_iter().flatten().find_map(|wanted| {
        snapshot.programs().map(|(_, program)| program).find(|program| {
            let mut topics = program.setup.sensor_topics.iter();
            topics.any(|topic| topic.publish && !topic.retain && topic.topic == *wanted)
        })
    })
}

/// Whether no broker retained the last state for a tile just before a time, because of the user's
/// settings at that time, or because the user had deleted it.
pub(crate) fn is_unretained_by_choice(
    snapshot: &Snapshot,
    tile: &Tile<'_>,
    before: Duration,
) -> bool {
    let retention = &snapshot.lab.history.retention;
    [&tile.truth.topic, &tile.shown.topic].into_iter().flatten().any(|topic| {
        snapshot.programs().any(|(_, program)| {
            matches!(
                retention.why_missing(&program.name, topic, before),
                Some(
                    LossReason::NotRetained | LossReason::NoPersistence(_) | LossReason::Deleted(_)
                )
            )
        })
    })
}

/// Why a state from the lab's previous start was not saved; `None` if no reason is known.
fn earlier_reason(last: &LastState) -> Option<LossReason> {
    if last.disk_was_full {
        return Some(LossReason::DiskFull);
    }
    last.unsent.then_some(LossReason::NotAcknowledged)
}

/// The value of a sensor after a change, as [`SensorState::words`].
pub(super) fn words(change: &Change) -> String {
    let ChangeKind::Value(state, text) = &change.what else { return String::new() };
    SensorState { state: *state, text: text.clone(), ..SensorState::default() }.words().to_owned()
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use twinboard_configuration::files::folder::Folder;

    use super::*;
    use crate::world::fixtures::SimLab;

    /// "card1_monitor 3: KO to OK, NeverSent".
    fn losses(lab: &mut SimLab) -> Vec<String> {
        let text = |loss: LostState| {
            let is = loss.is.unwrap_or("nothing".to_owned());
            format!("{} {}: {} to {is}, {:?}", loss.program, loss.sensor, loss.was, loss.reason)
        };
        lost_states(&lab.snapshot()).into_iter().map(text).collect()
    }

    #[test]
    fn a_click_that_was_never_sent_is_lost_from_the_end_of_its_program_until_the_next_click() {
        let mut lab = SimLab::builtin("dual-board");
        lab.act("board1", Action::Kill).click("card1_monitor", 3);
        assert_eq!(losses(&mut lab), [""; 0], "the program can still send it");
        let unknown = ["card1_monitor 3: KO to nothing, NeverSent"];
        assert_eq!(losses(lab.act("card1_monitor", Action::Stop)), unknown);
        assert_eq!(losses(lab.act("card1_monitor", Action::Start)), unknown);
        lab.act("board1", Action::Start).wait(Duration::from_secs(10));
        assert_eq!(losses(&mut lab), ["card1_monitor 3: KO to OK, NeverSent"]);
        assert_eq!(losses(lab.click("card1_monitor", 3)), [""; 0]);
    }

    #[test]
    fn a_ko_that_was_undone_before_it_could_be_sent_is_lost_with_its_program() {
        for clicks in [2, 3, 4] {
            let mut lab = SimLab::builtin("dual-board");
            lab.act("board1", Action::Kill);
            for _ in 0..clicks {
                lab.click("card1_monitor", 3);
            }
            lab.act("card1_monitor", Action::Stop);
            assert_eq!(losses(&mut lab), ["card1_monitor 3: KO to nothing, NeverSent"], "{clicks}");
            lab.act("board1", Action::Start).act("card1_monitor", Action::Start);
            assert_eq!(losses(&mut lab), ["card1_monitor 3: KO to OK, NeverSent"], "{clicks}");
            assert_eq!(losses(lab.act("card1_monitor", Action::Restart)), [""; 0]);
        }
    }

    #[test]
    fn a_click_is_lost_behind_a_cut_cable_and_with_the_power() {
        let mut lab = SimLab::builtin("dual-board");
        lab.click("card2_monitor", 5).cut("card2_monitor").click("card2_monitor", 5);
        lab.power("board2", false).mend("card2_monitor").power("board2", true);
        assert_eq!(losses(&mut lab), ["card2_monitor 5: OK to KO, NeverSent"]);
    }

    #[test]
    fn a_click_is_lost_if_its_packet_is_dropped() {
        let mut lab = SimLab::builtin("dual-board");
        lab.drop_next("card1_monitor").click("card1_monitor", 1);
        lab.act("card1_monitor", Action::Kill).act("card1_monitor", Action::Start);
        assert_eq!(losses(&mut lab), ["card1_monitor 1: KO to OK, NotAcknowledged"]);
    }

    #[test]
    fn a_state_that_a_broker_has_kept_is_not_lost() {
        let mut lab = SimLab::builtin("dual-board");
        lab.click("card1_monitor", 2).act("board1", Action::Kill);
        assert_eq!(losses(lab.act("card1_monitor", Action::Restart)), [""; 0]);
        assert_eq!(losses(lab.act("card1_monitor", Action::Restart)), [""; 0]);
        assert_eq!(losses(lab.act("board1", Action::Start).wait(Duration::from_secs(10))), [""; 0]);
        assert_eq!(losses(lab.power("board1", false).power("board1", true)), [""; 0]);
    }

    #[test]
    fn a_broker_without_persistence_is_named() {
        let mut folder = Folder::builtin("dual-board").expect("a built-in scenario");
        for text in folder.files.values_mut() {
            *text = text.replace("persistence true", "persistence false");
        }
        let mut lab = SimLab::of(&folder);
        lab.click("card2_monitor", 4).power("board2", false).power("board2", true);
        lab.wait(Duration::from_secs(10));
        let lost = lost_states(&lab.snapshot());
        let expected = LossReason::NoPersistence(HostName::new("board2"));
        assert_matches!(&lost[..], [state] if state.reason == expected);
    }

    #[test]
    fn a_retained_message_of_another_client_is_named() {
        let mut lab = SimLab::builtin("dual-board");
        lab.click("card1_monitor", 2).act("card1_monitor", Action::Stop);
        let all_ok = r#"{"sensor_1":true,"sensor_2":true,"sensor_3":true}"#;
        lab.console(&format!("mosquitto_pub -t sensors/card1 -r -q 2 -m '{all_ok}'"));
        assert_eq!(
            losses(lab.act("card1_monitor", Action::Start)),
            ["card1_monitor 2: KO to OK, OtherMessage"]
        );
    }
}
