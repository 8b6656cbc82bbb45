//! Notices the nodes of the live world that have ended without a command: a broker that has
//! crashed, or a task that has panicked. The world polls for these, marks them as failed, and says
//! so in the trace, so that no dead node is shown as running.
//!
//! The end of a user's program is handled in `own_programs`.

use twinboard_configuration::system::NodeIndex;

use super::World;
use super::host::LiveNode;
use crate::trace::Event;
use crate::trace::fact::Fact;
use crate::world::snapshot::RunState;

/// What follows the name of a part whose task has panicked.
pub(super) const ENDED_BY_BUG: &str = "has ended because of a bug in Twinboard";

impl World {
    /// Whether a node has ended, and the snapshots do not show that yet.
    pub(super) fn has_ended_node(&mut self) -> bool {
        self.hosts.iter_mut().flat_map(|host| &mut host.nodes).any(|node| match node {
            LiveNode::Broker(broker) => broker.exit_reason().is_some(),
            LiveNode::Program(program) => program.has_ended(),
            LiveNode::Command(command) => command.has_ended(),
            LiveNode::Balancer(balancer) => balancer.has_ended(),
        })
    }

    /// Marks this node as failed if it is a broker that has ended by itself.
    pub(super) async fn check_broker(&mut self, index: NodeIndex) {
        let LiveNode::Broker(broker) = self.node_mut(index) else { return };
        let Some(why) = broker.exit_reason() else { return };
        let advice = format!("{why}; start it again");
        broker.mark_failed(advice.clone()).await;
        self.set_targets(index, &[]);
        self.record_stop(index);
        let board = self.system.hosts[index.host].name.clone();
        self.record_now(Event::Note(format!("{board}: {advice}")));
        self.record_now(Fact::BrokerCrashed { board, why }.into());
    }

    /// Marks the built-in programs and the balancers whose tasks have ended as failed.
    pub(super) async fn check_tasks(&mut self) {
        for index in self.system.indexes() {
            let why = || format!("{} {ENDED_BY_BUG}; start it again", self.system.node(index).name);
            match &mut self.hosts[index.host].nodes[index.node] {
                LiveNode::Program(program) if program.has_ended() => program.mark_failed(why()),
                LiveNode::Balancer(balancer) if balancer.has_ended() => {
                    balancer.mark_failed(why()).await;
                }
                _ => continue,
            }
            self.set_targets(index, &[]);
            if let RunState::Failed(why) = self.node(index).run() {
                self.record_now(Event::Note(why.clone()));
            }
        }
    }
}
