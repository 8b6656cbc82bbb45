//! The failures that a user can ask about, such as "broker `hub` is killed".
//!
//! [`Failure::outcome`] quickly counts what a failure does to the probes. [`Failure::steps`] plays
//! it in a world, where *What if* and *Why?* show what it does to the system's own programs.

use std::time::Duration;

use derive_more::Display;
use twinboard_messaging::broker::Settings;
use twinboard_messaging::cable::CableCommand;

use super::{Ending, Outcome, of_bridge, of_broker};
use crate::conf::Engine;
use crate::conf::scenario::{StepAction, StepTarget};
use crate::system::{BridgeName, Broker, NodeName, Role, System};

/// One failure, with the name of the part that fails. A broker has the name of its board.
/// It is displayed as in "broker `hub` is killed".
#[derive(Debug, Clone, PartialEq, Eq, Display)]
#[display("{} `{}` {}", self.noun(), self.part(), self.predicate())]
pub enum Failure {
    /// A broker stops properly, and starts again.
    Restart(String),
    Kill(StepTarget),
    PowerLoss(String),
    /// The container of a broker is replaced, as by `docker compose down` and `up`.
    NewContainer(String),
    /// The connection of a bridge is cut.
    Cut(String),
}

impl Failure {
    /// How long a failure lasts in a world.
    pub const TIME: Duration = Duration::from_secs(3);

    /// The kill of each node, and the cut of each bridge.
    pub fn all(system: &System) -> Vec<Self> {
        let kills = system.indexes().map(|index| {
            let node = system.node(index);
            let name = node.name.to_string();
            Self::Kill(match node.role {
                Role::Broker(_) => StepTarget::Broker(name),
                Role::Program(_) => StepTarget::Program(name),
                Role::Balancer(_) => StepTarget::Balancer(name),
            })
        });
        let bridges = system.brokers().flat_map(|(.., broker)| &broker.bridges);
        kills.chain(bridges.map(|bridge| Self::Cut(bridge.name.to_string()))).collect()
    }

    /// The name of the part that fails.
    pub fn part(&self) -> &str {
        match self {
            Self::Restart(name)
            | Self::PowerLoss(name)
            | Self::NewContainer(name)
            | Self::Cut(name)
            | Self::Kill(
                StepTarget::Broker(name)
                | StepTarget::Program(name)
                | StepTarget::Balancer(name)
                | StepTarget::Bridge(name),
            ) => name,
        }
    }

    /// The step that causes it in a world, and the step that repairs it. A world has no containers.
    pub fn steps(&self) -> [StepAction; 2] {
        match self.clone() {
            Self::Restart(name) | Self::NewContainer(name) => {
                let broker = StepTarget::Broker(name);
                [StepAction::Stop(broker.clone()), StepAction::Start(broker)]
            }
            Self::Kill(target) => [StepAction::Kill(target.clone()), StepAction::Start(target)],
            Self::PowerLoss(board) => {
                [StepAction::PowerOff(board.clone()), StepAction::PowerOn(board)]
            }
            Self::Cut(cable) => [CableCommand::cut(), CableCommand::Mend]
                .map(|command| StepAction::Cable { cable: cable.clone(), command }),
        }
    }

    /// What it does to the probes; for a bridge, to those of its worst rule. None if the part keeps or forwards no
    /// messages.
    pub fn outcome(&self, system: &System) -> Option<Outcome> {
        let settings = |name: &str| system.find(&NodeName::new(name))?.as_broker().map(simulated);
        let ending = match self {
            Self::Restart(_) => Ending::Stop,
            Self::Kill(_) | Self::PowerLoss(_) => Ending::Kill,
            Self::NewContainer(_) => Ending::StoreRemoved,
            Self::Cut(name) => {
                let (index, number) = system.bridge_index(&BridgeName::new(name)).ok()?;
                let broker = system.node(index).as_broker()?;
                let local = simulated(broker);
                let remote = broker.bridges[number].remote.as_ref();
                let bridge = &local.bridges[number];
                let remote = remote.and_then(|name| settings(name.as_str()));
                let port = bridge.addresses.first()?.port;
                // There is one result for each direction and QoS. The worst is the greatest.
                let ways = of_bridge(&local, bridge, remote.as_ref().map(|remote| (remote, port)));
                return ways.into_iter().map(|way| way.outcome).max();
            }
        };
        Some(of_broker(&settings(self.part())?, ending))
    }

    /// What happens to the part: "is killed".
    pub fn predicate(&self) -> &'static str {
        match self {
            Self::Restart(_) => "restarts",
            Self::Kill(_) => "is killed",
            Self::PowerLoss(_) => "loses power",
            Self::NewContainer(_) => "gets a new container",
            Self::Cut(_) => "is cut",
        }
    }

    /// What kind of part fails: "broker".
    pub fn noun(&self) -> &'static str {
        match self {
            Self::Restart(_) | Self::NewContainer(_) | Self::Kill(StepTarget::Broker(_)) => {
                "broker"
            }
            Self::Kill(StepTarget::Program(_)) => "program",
            Self::Kill(StepTarget::Balancer(_)) => "balancer",
            Self::Kill(StepTarget::Bridge(_)) | Self::Cut(_) => "bridge",
            Self::PowerLoss(_) => "board",
        }
    }
}

/// The settings with which Twinboard's broker stands for this one.
fn simulated(broker: &Broker) -> Settings {
    let mut settings = broker.settings.clone();
    if broker.engine == Engine::Mosquitto {
        settings.set_like_mosquitto();
    }
    settings
}
