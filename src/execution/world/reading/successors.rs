//! Tells which built-in programs have a [`Successor`].

use twinboard_configuration::system::NodeName;

use crate::world::history::ChangeKind;
use crate::world::lab_view::Successor;
use crate::world::snapshot::{NodeView, RunState, Snapshot};

impl Snapshot {
    /// The client that has taken the place of this program.
    pub fn successor(&self, program: &NodeName) -> Option<&Successor> {
        self.lab.successors.get(program)
    }

    /// Whether the last successor of this program has lost its connection, and is expected back.
    pub fn is_successor_offline(&self, program: &NodeName) -> bool {
        self.lab.offline_successors.contains(program)
    }

    /// The numbers of the entries with which successors have come or gone.
    pub fn successor_changes(&self) -> impl Iterator<Item = u64> {
        let lanes = self.programs().flat_map(|(_, it)| self.lab.history.part(it.name.as_str()));
        let changes = lanes.filter(|change| matches!(change.what, ChangeKind::Successor { .. }));
        changes.map(|change| change.number)
    }

    /// The state on which commands to a node act. A successor does not count, because the lab cannot
    /// stop it or click in it.
    pub fn own_run<'a>(&'a self, node: &'a NodeView) -> &'a RunState {
        self.successor(node.name()).map_or(node.run(), |successor| &successor.built_in)
    }
}
