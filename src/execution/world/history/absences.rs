//! Tells which states have come from the queue of a session: those that were published while their
//! program was away. A program cannot know that. To it, all that arrives before the retained messages
//! looks alike, also a message that is sent again, or an old one that a bridge has just fetched.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::sync::Arc;

use twinboard_configuration::system::System;
use twinboard_configuration::system::name::NodeName;
use twinboard_messaging::mqtt::Topic;
use twinboard_messaging::program::sensor::Kept;
use twinboard_messaging::program::{ProgramState, SensorName, SensorState, Setup};

use super::{Change, ChangeKind, EMPTY, History, Lane, MAX_CHANGES, push};
use crate::trace::{Endpoint, Entry, PacketEvent};
use crate::verdict::ledger::Ledger;

/// For each program, the topics on which it has got a message from its last absence, each with the
/// number of the entry that ended that absence.
pub(super) type QueuedTopics = BTreeMap<NodeName, VecDeque<(u64, Topic)>>;

/// The states that have reached the programs from their absences.
#[derive(Debug, Clone, Default)]
pub(super) struct QueuedStates {
    /// The setups of the programs with sensors, which tell how to read a payload.
    setups: BTreeMap<NodeName, Arc<Setup>>,
    lanes: BTreeMap<(NodeName, SensorName), Arc<Lane>>,
}

// Callers may keep a `History` across `catch_unwind`. The function in a setup is never called from
// here.
impl std::panic::RefUnwindSafe for QueuedStates {}

impl QueuedStates {
    pub(super) fn follow_system(&mut self, system: &System) {
        let programs = system.programs().filter(|(.., it)| !it.setup.sensor_topics.is_empty());
        self.setups =
            programs.map(|(_, name, it)| (name.clone(), Arc::new(it.setup.clone()))).collect();
    }

    /// The same programs after a fresh start.
    pub(super) fn forgotten(&self) -> Self {
        Self { setups: self.setups.clone(), lanes: BTreeMap::new() }
    }

    /// Adds the states in a message that differ from those in the last one since the entry `back`.
    fn record(
        &mut self,
        entry: &Entry,
        program: &NodeName,
        topic: &Topic,
        payload: &[u8],
        back: u64,
    ) {
        let Some(setup) = self.setups.get(program) else { return };
        let followed = setup.sensor_topics.iter().filter(|it| it.topic == *topic && !it.publish);
        let states = followed.filter_map(|topic| setup.states_in(topic, payload)).flatten();
        for sensor in states.filter(|sensor| sensor.origin.is_some()) {
            let lane = self.lanes.entry((program.clone(), sensor.name.clone())).or_default();
            if !lane.back().is_some_and(|last| last.number > back && last.has_value_of(&sensor)) {
                push(lane, entry, ChangeKind::Value(sensor.state, sensor.text));
            }
        }
    }
}

impl History {
    /// The states of a sensor that were published while a program was away, as they have reached it.
    pub fn queued(&self, program: &NodeName, sensor: &SensorName) -> &Lane {
        let lane = self.queued_states.lanes.get(&(program.clone(), sensor.clone()));
        lane.map_or(&EMPTY, Arc::as_ref)
    }

    /// Notes a message that reaches a program, if it was published while that was away.
    pub(super) fn record_arrival(&mut self, entry: &Entry, packet: &PacketEvent, ledger: &Ledger) {
        let Endpoint::Program(program) = packet.receiver() else { return };
        let (Some(publish), Some(topic)) = (packet.message(), packet.topic()) else { return };
        let Some(absence) = last_absence(self.part(program.as_str())) else { return };
        // A message without a publication in this run has come from a broker's disk.
        if publish.retain || ledger.published_with(entry).is_some_and(|at| !absence.contains(&at)) {
            return;
        }
        if self.queued_states.setups.contains_key(program) {
            let states = Arc::make_mut(&mut self.queued_states);
            states.record(entry, program, topic, &publish.payload, absence.end);
        }
        let arrival = (absence.end, topic.clone());
        if self.queued_topics.get(program).is_some_and(|known| known.contains(&arrival)) {
            return;
        }
        let known = Arc::make_mut(&mut self.queued_topics).entry(program.clone()).or_default();
        if known.len() == MAX_CHANGES {
            known.pop_front();
        }
        known.push_back(arrival);
    }

    /// Corrects the origins of the states that `program` wrongly takes to be from its queue.
    pub(in crate::world) fn correct_origins(&self, program: &NodeName, state: &mut ProgramState) {
        for sensor in state.own_sensors.iter_mut().chain(&mut state.remote_sensors) {
            let SensorState { message: Some(message), origin: Some((_, at)), .. } = sensor else {
                continue;
            };
            if message.kept != Some(Kept::Session) {
                continue;
            }
            let mut changes = self.part(program.as_str()).iter();
            let Some(back) = changes.rfind(|change| is_connected(change) && change.at <= *at)
            else {
                continue;
            };
            let arrival = (back.number, message.topic.clone());
            if !self.queued_topics.get(program).is_some_and(|known| known.contains(&arrival)) {
                message.kept = if message.is_retained { Some(Kept::Retained) } else { None };
            }
        }
    }
}

fn is_connected(change: &Change) -> bool {
    matches!(change.what, ChangeKind::Connected(_))
}

/// The numbers of the entries between a program's last two connections. The first of them counts as
/// ended with a command such as a cut, which its two sides may notice much later.
fn last_absence(lane: &Lane) -> Option<Range<u64>> {
    let back = lane.iter().rposition(is_connected)?;
    let Some(before) = lane.range(..back).rposition(is_connected) else {
        return Some(0..lane[back].number);
    };
    let left = lane
        .range(before..back)
        .find(|change| matches!(change.what, ChangeKind::Disconnected | ChangeKind::Command(_)));
    Some(left.unwrap_or(&lane[before]).number..lane[back].number)
}
