//! Undoes the faults that a schedule has left open, each by its own counterpart. Like a user, it
//! starts nothing that runs, and resets no connection that works: either could hide a fault.

use std::collections::BTreeSet;
use std::time::Duration;

use twinboard_configuration::system::{Action, BridgeName, Command, System};
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::snapshot::RunState;
use twinboard_messaging::cable::CableCommand;
use twinboard_messaging::random::Random;

use super::Run;

/// The bridges that steps have stopped. A snapshot does not say who has stopped a bridge.
#[derive(Default)]
pub(super) struct StoppedBridges(BTreeSet<BridgeName>);

impl StoppedBridges {
    /// Follows a command. `after` is the snapshot that has its result.
    pub(super) fn follow(&mut self, command: &Command, after: &Snapshot) {
        let restarted = match command {
            _ if after.last_error.is_some() => None,
            Command::Bridge { bridge, action: Action::Stop | Action::Kill } => {
                self.0.insert(bridge.clone());
                None
            }
            Command::Bridge { bridge, .. } => {
                self.0.remove(bridge);
                None
            }
            Command::Node { node, action: Action::Restart } => Some(node),
            _ => None,
        };
        // A bridge starts again with its broker.
        self.0.retain(|bridge| {
            let (broker, _) = after.system.bridge_index(bridge).expect("a bridge of the system");
            let broker = &after.hosts[broker.host].nodes[broker.node];
            broker.run().is_alive() && restarted != Some(broker.name())
        });
    }

    /// Forgets the bridges of the brokers that an edit restarts.
    pub(super) fn follow_edit(&mut self, old: &System, new: &System) {
        self.0.retain(|bridge| {
            let (broker, _) = old.bridge_index(bridge).expect("a bridge of the system");
            new.has_same(old.node(broker))
        });
    }
}

/// Ends the open faults, in an order and with pauses that the seed chooses.
pub(super) fn undo_faults(run: &mut Run, system: &System, seed: u64) {
    let mut repairs = repairs(&run.world.snapshot(), system);
    let stopped = std::mem::take(&mut run.stopped_bridges.0).into_iter();
    repairs.extend(stopped.map(|bridge| Command::Bridge { bridge, action: Action::Start }));
    let mut random = Random(seed);
    repairs.sort_by_cached_key(|_| random.next_u64());
    for repair in repairs {
        run.world.execute(repair);
        if random.next_u64().is_multiple_of(4) {
            run.wait(Duration::from_millis(random.next_u64() % 4_000));
        }
    }
    run.wait(Duration::from_secs(1));
    // MQTT repeats a dropped packet only on a new connection.
    let stalled = run.truth.stalled.iter().filter_map(|connection| run.world.cable_of(*connection));
    for cable in stalled.collect::<BTreeSet<_>>() {
        run.world.execute(Command::Cable { cable, command: CableCommand::Reset });
    }
}

/// The counterparts of the faults that a snapshot shows. It is not a fault that something spare is off.
fn repairs(snapshot: &Snapshot, system: &System) -> Vec<Command> {
    let mut repairs = Vec::new();
    for cable in snapshot.cables.iter().filter(|cable| !cable.faults.is_empty()) {
        repairs.push(Command::Cable { cable: cable.name.clone(), command: CableCommand::Mend });
    }
    for (host, view) in system.hosts.iter().zip(&snapshot.hosts) {
        if view.disk.is_some() {
            repairs.push(Command::Disk { board: host.name.clone(), fault: None });
        }
        if !view.power {
            if !host.spare {
                repairs.push(Command::Power { board: host.name.clone(), on: true });
            }
            continue;
        }
        for (node, view) in host.nodes.iter().zip(&view.nodes) {
            let action = match view.run() {
                RunState::Frozen => Action::Thaw,
                run if run.is_alive() || node.is_spare() => continue,
                _ => Action::Start,
            };
            repairs.push(Command::Node { node: node.name.clone(), action });
        }
    }
    repairs
}
