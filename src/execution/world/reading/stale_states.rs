//! Finds the sensor states that a program still shows, although a change could not reach it now.
//! Such a state is called *old*: it may still be right, but nothing keeps it up to date.
//!
//! A state is old if any part of this chain is down:
//!
//! ```text
//! publisher ---> its broker ---> bridges ---> the program's broker ---> program
//! ```

use std::time::Duration;

use twinboard_messaging::mqtt::Topic;
use twinboard_messaging::program::SensorState;
use twinboard_messaging::program::state::DoubtReason;

use super::crossing::{Crossings, Sources, sources};
use crate::world::snapshot::{CableState, ProgramView, RunState};

/// Through how many programs a state is followed back to its sensor.
const MAX_REPUBLISHERS: usize = 3;

impl Crossings<'_> {
    /// Since when what a program shows of another board's sensor may be old: the program gets no
    /// messages, a bridge on the way is down, or the publishers of the state are away. `None` if
    /// the state is up to date, unknown, or of the program's own sensor.
    pub fn old_since(&self, program: &ProgramView, sensor: &SensorState) -> Option<Duration> {
        let state = &program.state;
        let is_own_sensor = sensor.of.is_none();
        if is_own_sensor || sensor.state.is_none() {
            return None;
        }
        let doubt = state.doubt(sensor);
        if let Some(doubt) = doubt.filter(|doubt| doubt.reason != DoubtReason::BridgeIsDown) {
            return Some(doubt.since);
        }
        // The recorded reading knows which device has published the state. It may have dropped out.
        let reading = self.snapshot.lab.history.readings.get(&program.name, &sensor.name);
        if let Some(device) = reading.and_then(|reading| self.snapshot.offline_device(reading)) {
            return Some(device.since);
        }
        // What the program itself knows of its broker's bridge, from the bridge's notifications.
        let bridge_down_since = doubt.map(|doubt| doubt.since);
        // Of an external broker, the lab sees neither the bridge nor who publishes behind it.
        let broker = self.snapshot.broker_of(program);
        let is_remote = broker
            .is_some_and(|board| self.snapshot.system.remote_address(board.as_str()).is_some());
        if is_remote && bridge_down_since.is_some() {
            return bridge_down_since;
        }
        // Without a topic there is no route to follow. Only the bridge's notification can tell.
        let Some(topic) = &sensor.topic else {
            return bridge_down_since;
        };
        if self.is_healthy || self.gets_changes(program, sensor, topic, MAX_REPUBLISHERS) {
            return None;
        }
        // The route is broken. The state was last certain when it arrived.
        Some(sensor.origin.map_or(Duration::ZERO, |(_, arrived_at)| arrived_at))
    }

    /// Whether a change of the sensor would reach the program now.
    /// `republishers` is through how many more programs the state is followed back.
    fn gets_changes(
        &self,
        program: &ProgramView,
        sensor: &SensorState,
        topic: &Topic,
        republishers: usize,
    ) -> bool {
        if !self.is_reachable(program) {
            return false;
        }
        let broker = self.snapshot.broker_of(program);
        // The topics and brokers from which a message gets here: over all bridges, and over those
        // that work now.
        let all_sources = sources(&self.all, broker, topic, false);
        let working_sources = sources(&self.all, broker, topic, true);
        // Whether a program publishes one of these topics, at one of the brokers given for it.
        let publishes = |other: &ProgramView, sources: &Sources<'_>| {
            let mut brokers =
                other.setup.facts.publishes.iter().filter_map(|(topic, _)| sources.get(topic));
            // Behind a balancer, a program may be at any broker.
            brokers.any(|brokers| {
                broker
                    .and(self.snapshot.broker_of(other))
                    .is_none_or(|board| brokers.contains(board))
            })
        };
        let others = self
            .snapshot
            .programs()
            .map(|(_, other)| other)
            // A command typed into the lab's console (`setup.line()`) runs as a program that exits
            // after publishing. That it is gone makes no state old, so it is not a sender here.
            .filter(|other| other.name != program.name && other.setup.line().is_none());
        let mut senders = others.filter(|other| publishes(other, &all_sources)).peekable();
        if senders.peek().is_none() {
            // A client outside the system publishes it, at any of these brokers.
            return all_sources == working_sources || !sensor.needs_bridge;
        }
        senders.any(|other| {
            if !self.is_reachable(other) || !publishes(other, &working_sources) {
                return false;
            }
            // A sender that only republishes the state must get the change itself.
            let copy = other.state.remote_sensors.iter().find(|copy| copy.name == sensor.name);
            if republishers > 0
                && let Some(copy) = copy
                && let Some(topic) = &copy.topic
            {
                return self.gets_changes(other, copy, topic, republishers - 1);
            }
            true
        })
    }

    /// Whether packets pass between a program and its broker.
    fn is_reachable(&self, program: &ProgramView) -> bool {
        let mut cables = self
            .snapshot
            .cables
            .iter()
            .filter(|cable| cable.name.as_str() == program.name.as_str());
        let board = self.snapshot.broker_of(program);
        let mut brokers = self.snapshot.brokers().filter(|(host, _)| Some(&host.name) == board);
        program.run == RunState::Running
            && program.is_online()
            && cables.all(|cable| cable.state == CableState::Whole)
            && brokers.all(|(_, broker)| broker.run == RunState::Running)
    }
}

#[cfg(test)]
mod tests {
    use twinboard_configuration::files::folder::Folder;
    use twinboard_configuration::system::Action;

    use crate::world::fixtures::SimLab;

    /// The sensors that a program shows as old.
    fn old(lab: &mut SimLab, program: &str) -> String {
        let snapshot = lab.snapshot();
        let (_, program) =
            snapshot.programs().find(|(_, view)| view.name.as_str() == program).expect("a program");
        let old = program
            .state
            .sensors()
            .filter(|sensor| snapshot.crossings().old_since(program, sensor).is_some());
        old.map(|sensor| sensor.name.as_str()).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn only_states_behind_a_cut_bridge_are_old() {
        for (system, bridge, program, expected) in [
            ("greenhouse", "to_greenhouse", "panel", "temperature humidity window status"),
            ("greenhouse", "to_tank", "panel", "level pump"),
            ("dual-board", "bridge_to_broker1", "card2_monitor", "1 2 3"),
            ("dual-board", "bridge_to_broker1", "global_display", "1 2 3"),
        ] {
            let mut lab = SimLab::builtin(system);
            assert_eq!(old(&mut lab, program), "");
            assert_eq!(old(lab.cut(bridge), program), expected);
            assert_eq!(old(lab.mend(bridge), program), "");
        }
    }

    #[test]
    fn states_are_old_also_if_their_own_broker_dials_and_renames_them() {
        let mut folder = Folder::builtin("greenhouse").expect("a built-in scenario");
        for text in folder.files.values_mut() {
            *text = text.replace("topic tank/+ in 2", "topic unused in 2");
            *text = text.replace("\"tank/state\", publish", "\"own/state\", publish");
        }
        let bridge = "\nconnection up\naddress localhost:1885\ntopic state out 2 own/ tank/\n";
        folder.files.get_mut("tank.conf").expect("a config file").push_str(bridge);
        let mut lab = SimLab::of(&folder);
        assert_eq!(old(lab.cut("to_tank"), "panel"), "");
        assert_eq!(old(lab.cut("up"), "panel"), "level pump");
    }

    #[test]
    fn a_state_that_another_program_passes_on_is_old_without_its_sensor() {
        let mut lab = SimLab::builtin("dual-board");
        assert_eq!(old(lab.act("card1_monitor", Action::Kill), "global_display"), "1 2 3");
        assert_eq!(old(lab.act("card2_monitor", Action::Freeze), "global_display"), "1 2 3 4 5 6");
    }

    #[test]
    fn all_states_are_old_at_a_frozen_broker() {
        let mut lab = SimLab::builtin("dual-board");
        assert_eq!(old(lab.act("board2", Action::Freeze), "global_display"), "1 2 3 4 5 6");
    }

    #[test]
    fn no_state_of_a_healthy_system_is_old() {
        for system in ["cluster", "gateway"] {
            assert_eq!(old(&mut SimLab::builtin(system), "global_display"), "", "{system}");
        }
    }
}
