//! Reads from a snapshot the state of the brokers behind a load balancer: their ranks, their
//! health, and the clients at each. The balancer checks each broker only at intervals, so the lab
//! can know of a failure before the balancer does.

use twinboard_configuration::system::{CableName, Role};
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::snapshot::{
    BalancerView, BrokerView, CableState, HostView, RunState,
};
use twinboard_messaging::text::counted;

use crate::gui::texts::event_text::Level;
use crate::gui::texts::names;

/// One broker behind a balancer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Behind {
    pub cable: CableName,
    pub title: String,
    /// The broker's place in the balancer's order of preference, from 1. `None` with round robin.
    pub rank: Option<usize>,
    pub health: Health,
    /// The names of the clients that are connected to it through the balancer.
    pub clients: Vec<String>,
}

/// What the balancer's health checks say of a broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Health {
    Healthy,
    /// It is down, frozen or cut off, and the balancer has not seen enough failed checks yet.
    NotNoticed,
    FailsChecks,
    /// The balancer does not run.
    NotChecked,
}

impl Health {
    pub(crate) fn words(self) -> (&'static str, Level) {
        match self {
            Self::Healthy => ("healthy", Level::Good),
            Self::NotNoticed => ("does not answer", Level::Warn),
            Self::FailsChecks => ("health checks fail", Level::Bad),
            Self::NotChecked => ("not checked", Level::Normal),
        }
    }
}

impl Behind {
    /// "1st choice".
    pub(crate) fn rank_text(&self) -> String {
        match self.rank {
            None => "in turn".to_owned(),
            Some(rank @ 1..=3) => format!("{rank}{} choice", ["st", "nd", "rd"][rank - 1]),
            Some(rank) => format!("choice {rank}"),
        }
    }

    /// "healthy, 2 clients".
    pub(crate) fn state_text(&self) -> String {
        let (health, _) = self.health.words();
        match self.clients.len() {
            0 => health.to_owned(),
            count => format!("{health}, {}", counted(count, "client")),
        }
    }
}

/// The brokers behind a balancer, in the order in which it tries them.
pub(crate) fn brokers(snapshot: &Snapshot, balancer: &BalancerView) -> Vec<Behind> {
    let role = snapshot.system.find(&balancer.name).map(|node| &node.role);
    let takes_turns = matches!(role, Some(Role::Balancer(settings)) if settings.round_robin);
    let all = (1..).zip(&balancer.targets).map(|(rank, target)| {
        let is_target_down = |(host, broker): (&HostView, &BrokerView)| {
            host.name == target.host && broker.run != RunState::Running
        };
        let is_reachable =
            target.state == CableState::Whole && !snapshot.brokers().any(is_target_down);
        let forwarded = snapshot.lab.forwarded.iter();
        let clients = forwarded.filter(|connection| {
            connection.balancer.as_ref().is_some_and(|(_, cable)| *cable == target.cable)
        });
        Behind {
            cable: target.cable.clone(),
            title: names::board(&snapshot.system, target.host.as_str()),
            rank: if takes_turns { None } else { Some(rank) },
            health: match (balancer.run == RunState::Running, target.is_well, is_reachable) {
                (false, ..) => Health::NotChecked,
                (true, false, _) => Health::FailsChecks,
                (true, true, false) => Health::NotNoticed,
                (true, true, true) => Health::Healthy,
            },
            clients: clients
                .map(|connection| names::endpoint(&snapshot.system, &connection.dialer))
                .collect(),
        }
    });
    all.collect()
}

/// The broker to which a balancer's cable leads.
pub(crate) fn behind(snapshot: &Snapshot, cable: &CableName) -> Option<Behind> {
    let mut balancers = snapshot.hosts.iter().flat_map(HostView::balancers);
    let balancer =
        balancers.find(|balancer| balancer.targets.iter().any(|target| target.cable == *cable))?;
    brokers(snapshot, balancer).into_iter().find(|broker| broker.cable == *cable)
}

/// Says at which brokers the clients of a balancer are: in a long form, and then in a short one.
pub(crate) fn summary(brokers: &[Behind]) -> Vec<String> {
    let used: Vec<_> = brokers.iter().filter(|broker| !broker.clients.is_empty()).collect();
    if used.is_empty() {
        return vec!["No clients".to_owned()];
    }
    let places = used
        .iter()
        .map(|broker| format!("{} at {}", counted(broker.clients.len(), "client"), broker.title));
    let total: usize = used.iter().map(|broker| broker.clients.len()).sum();
    vec![places.collect::<Vec<_>>().join(", "), counted(total, "client")]
}
