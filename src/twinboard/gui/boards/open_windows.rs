//! Keeps track of which programs have their window open.
//!
//! Some windows are open from the start, and the others open when the user asks for them. Closing a
//! window stops its program, and the window opens again when the program is restarted. This file
//! does not know egui.

use std::collections::{BTreeMap, BTreeSet};

use twinboard_configuration::system::{HostName, NodeName};
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::snapshot::RunState;

/// The windows that are closed. All others of known programs are open.
#[derive(Debug, Default)]
pub(crate) struct Windows {
    /// The boards that earlier snapshots had.
    boards: BTreeSet<HostName>,
    /// The programs that earlier snapshots had.
    known: BTreeSet<NodeName>,
    closed: BTreeMap<NodeName, Closed>,
}

/// What happened to the program since its window was closed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Closed {
    /// It stays closed until the user asks for it.
    Hidden,
    /// The program was asked to stop, but it still ran in the last snapshot.
    Stopping,
    /// The program has stopped. The window opens again when the program runs.
    Stopped,
}

impl Windows {
    pub(crate) fn is_open(&self, name: &NodeName) -> bool {
        self.known.contains(name) && !self.closed.contains_key(name)
    }

    /// Closes the window. Returns whether the caller must stop the program.
    #[must_use]
    pub(crate) fn close(&mut self, name: &NodeName, snapshot: &Snapshot) -> bool {
        let running = is_running(snapshot, name);
        let state = if running { Closed::Stopping } else { Closed::Stopped };
        self.closed.insert(name.clone(), state);
        running
    }

    /// Opens the window again, unless only the user may open it.
    pub(crate) fn reopen(&mut self, name: &NodeName) {
        if self.closed.get(name) != Some(&Closed::Hidden) {
            self.closed.remove(name);
        }
    }

    pub(crate) fn open(&mut self, name: &NodeName) {
        self.closed.remove(name);
    }

    /// Closes the window, whatever its program does.
    pub(crate) fn hide(&mut self, name: &NodeName) {
        self.closed.insert(name.clone(), Closed::Hidden);
    }

    /// Opens and closes windows as programs come, stop and start. Call it with every snapshot, so that it misses no stop
    /// between two starts. Returns the programs whose windows open because their board was added just now.
    pub(crate) fn update(&mut self, snapshot: &Snapshot) -> Vec<NodeName> {
        let mut added = Vec::new();
        for (board, program) in snapshot.programs() {
            if !self.known.insert(program.name.clone()) {
                continue;
            }
            // Only the programs of a new board open windows, and only if the system asks for
            // windows. A client that is added to a board is not worth moving all windows.
            if snapshot.system.windows
                && program.setup.has_window_content()
                && !self.boards.contains(&board.name)
            {
                let had_no_boards = self.boards.is_empty();
                if !had_no_boards {
                    added.push(program.name.clone());
                }
            } else {
                self.hide(&program.name);
            }
        }
        self.boards.extend(snapshot.hosts.iter().map(|host| host.name.clone()));
        self.closed.retain(|name, state| match (*state, is_running(snapshot, name)) {
            (Closed::Stopping, false) => {
                *state = Closed::Stopped;
                true
            }
            (Closed::Stopped, true) => false,
            _ => true,
        });
        added
    }
}

fn is_running(snapshot: &Snapshot, name: &NodeName) -> bool {
    snapshot
        .node(name)
        .is_some_and(|(board, node)| board.power && *snapshot.own_run(node) == RunState::Running)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::gui::fixtures;

    fn snapshot(running: bool) -> Snapshot {
        let mut snapshot = fixtures::dual_board();
        let program = fixtures::program_mut(&mut snapshot, "card2_monitor");
        program.run = if running { RunState::Running } else { RunState::Stopped };
        snapshot
    }

    #[test]
    fn closing_stops_the_program_and_starting_reopens_the_window() {
        let name = NodeName::new("card2_monitor");
        let mut windows = Windows::default();
        windows.update(&snapshot(true));
        assert!(windows.close(&name, &snapshot(true)), "a running program must be stopped");
        // The program still runs in this snapshot, but the window stays closed.
        windows.update(&snapshot(true));
        assert!(!windows.is_open(&name));
        windows.update(&snapshot(false));
        assert!(!windows.is_open(&name));
        windows.update(&snapshot(true));
        assert!(windows.is_open(&name));
    }

    #[test]
    fn closing_the_window_of_a_stopped_program_sends_no_stop() {
        let name = NodeName::new("card2_monitor");
        let mut windows = Windows::default();
        windows.update(&snapshot(false));
        assert!(!windows.close(&name, &snapshot(false)));
        windows.update(&snapshot(false));
        assert!(!windows.is_open(&name));
        windows.update(&snapshot(true));
        assert!(windows.is_open(&name));
    }

    #[test]
    fn a_program_that_is_added_later_opens_no_window() {
        let mut windows = Windows::default();
        let mut first = snapshot(true);
        first.hosts[1].nodes.pop();
        windows.update(&first);
        windows.update(&snapshot(true));
        let is_open = |name| windows.is_open(&NodeName::new(name));
        assert!(is_open("card2_monitor") && !is_open("global_display"));
    }

    #[test]
    fn a_board_that_is_added_later_opens_its_windows() {
        let mut windows = Windows::default();
        let mut first = snapshot(true);
        first.hosts.pop();
        assert_eq!(windows.update(&first), []);
        assert!(!windows.update(&snapshot(true)).is_empty());
        assert!(
            ["card2_monitor", "global_display"]
                .iter()
                .all(|name| windows.is_open(&NodeName::new(name)))
        );
    }

    #[test]
    fn a_program_that_stops_keeps_its_window() {
        let name = NodeName::new("card2_monitor");
        let mut windows = Windows::default();
        windows.update(&snapshot(false));
        assert!(windows.is_open(&name));
        assert!(windows.close(&name, &snapshot(true)));
        windows.reopen(&name);
        assert!(windows.is_open(&name));
    }
}
