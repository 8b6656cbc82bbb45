//! Finds the bridges and built-in programs that stay disconnected although no fault or command
//! explains it, and the pairs of which no machine serves clients. Neither breaks a promise of MQTT,
//! so the verdict does not show them. `conduct.rs` judges the user's own programs.
//!
//! After a start or a repair, a part may pause for a long time before it tries again. So it is
//! named only when new attempts have failed, or when even its longest pause is over.

use std::time::Duration;

use twinboard_configuration::conf::Engine;
use twinboard_configuration::system::{Node, NodeName, Role, Target};
use twinboard_messaging::broker;
use twinboard_messaging::broker::settings::StartType;
use twinboard_messaging::broker::status::Role as PairRole;
use twinboard_messaging::mqtt::{ClientId, Reason};
use twinboard_messaging::text::joined;

use crate::trace::{Endpoint, Event};
use crate::verdict::{Cause, Diagnosis};
use crate::world::history::attempts::FailureReason;
use crate::world::history::{ChangeKind, Problem};
use crate::world::snapshot::{BridgeState, BrokerView, HostView, NodeView, RunState, Snapshot};

/// A part that can connect does so within this time after it has begun to try.
const CONNECT_TIME: Duration = Duration::from_secs(2);
/// Two running machines agree on their roles within this time after `takeover_after`.
const MEETING_TIME: Duration = Duration::from_secs(4);
/// A balancer notices within this many checks that a broker is back.
const BALANCER_CHECKS: u32 = 3;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DisconnectedPart {
    /// The id of the bridge or the program.
    pub name: String,
    /// "the bridge `x` is not connected: …", without a full stop.
    pub sentence: String,
}

/// A bridge or a program that runs, and has no connection now.
struct Dialer<'a> {
    /// This is also the name of its cable.
    name: &'a str,
    /// The program itself, or the bridge's broker.
    node: &'a NodeName,
    noun: &'static str,
    client: &'a ClientId,
    targets: Vec<Target>,
    /// The longest time that one attempt and the pause after it can take.
    longest_attempt: Duration,
}

/// A running machine of a pair that serves no clients, while its partner serves none either.
struct WaitingMachine<'a> {
    host: &'a HostView,
    partner: &'a HostView,
}

impl Snapshot {
    /// The bridges and built-in programs that stay disconnected without a fault.
    pub fn disconnected_parts(&self) -> Vec<DisconnectedPart> {
        self.failing_dialers().map(|dialer| dialer.describe(self)).collect()
    }

    /// A machine that waits for its partner while nobody serves their clients, and a short sentence
    /// that says so. A normal start and a takeover do not count.
    pub fn unserved_pair(&self) -> Option<(NodeName, String)> {
        let WaitingMachine { host, partner } = self.waiting_machines().next()?;
        let sentence = format!("Nobody serves: {} waits for {}", host.title, partner.title);
        Some((NodeName::new(host.name.as_str()), sentence))
    }

    /// The same findings as sentences for a report, without those that `diagnoses` already explain.
    pub(in crate::world) fn connection_causes(&self, diagnoses: &[Diagnosis]) -> Vec<String> {
        let untold =
            self.failing_dialers().filter(|dialer| dialer.diagnosis(self, diagnoses).is_none());
        let mut causes: Vec<_> = untold.map(|dialer| dialer.describe(self).sentence).collect();
        for WaitingMachine { host, partner } in self.waiting_machines() {
            let is_told = diagnoses.iter().any(|diagnosis| {
                diagnosis.cause == Cause::WaitsForPartner
                    && diagnosis.session.broker.as_board() == Some(&host.name)
            });
            if !is_told {
                causes.push(format!(
                    "`{}` serves no clients, because it waits for its partner `{}`",
                    host.name, partner.name
                ));
            }
        }
        causes
    }

    fn failing_dialers(&self) -> impl Iterator<Item = Dialer<'_>> {
        let offline = self.offline_bridges().into_iter().chain(self.offline_programs());
        offline.filter(|dialer| !dialer.is_cut_off(self) && dialer.keeps_failing(self))
    }

    fn offline_bridges(&self) -> Vec<Dialer<'_>> {
        let mut dialers = Vec::new();
        for ((_, view), (.., broker)) in self.brokers().zip(self.system.brokers()) {
            // The connections of an external broker, and those between nats-servers, are not seen.
            if !serves(view) || broker.is_remote() || broker.engine == Engine::Nats {
                continue;
            }
            for (bridge, settings) in view.bridges.iter().zip(&broker.settings.bridges) {
                let is_trying = match bridge.state {
                    BridgeState::Connected { .. } | BridgeState::Stopped => false,
                    BridgeState::Waiting { .. } => true,
                    // Without a status, a lazy bridge that has nothing to send looks the same.
                    BridgeState::Connecting => {
                        view.reports_status || settings.start == StartType::Automatic
                    }
                };
                if !is_trying {
                    continue;
                }
                let addresses = settings.addresses.iter();
                let longest_pause = settings.restart.cap.max(settings.restart.base);
                dialers.push(Dialer {
                    name: bridge.name.as_str(),
                    node: &view.name,
                    noun: "bridge",
                    client: &settings.remote_clientid,
                    targets: addresses.map(|address| self.system.broker_at(address)).collect(),
                    longest_attempt: 2 * settings.keepalive_interval + longest_pause,
                });
            }
        }
        dialers
    }

    fn offline_programs(&self) -> impl Iterator<Item = Dialer<'_>> {
        self.programs().zip(self.system.programs()).filter_map(|((_, view), (.., program))| {
            let needs_connection = program.setup.is_built_in() && !program.link.http;
            if !needs_connection || view.run != RunState::Running || view.is_online() {
                return None;
            }
            let limits = program.link.limits();
            Some(Dialer {
                name: view.name.as_str(),
                node: &view.name,
                noun: "program",
                client: &program.setup.facts.session.client_id,
                targets: program.targets().cloned().collect(),
                longest_attempt: limits.answer + limits.longest_wait,
            })
        })
    }

    /// At most one machine of each pair.
    fn waiting_machines(&self) -> impl Iterator<Item = WaitingMachine<'_>> {
        self.system.standbys().into_iter().filter_map(|(standby, primary)| {
            let standby = self.hosts.iter().find(|host| host.name == standby)?;
            let primary = self.hosts.iter().find(|host| host.name == primary)?;
            self.waiting_machine(primary, standby)
                .or_else(|| self.waiting_machine(standby, primary))
        })
    }

    fn waiting_machine<'a>(
        &self,
        host: &'a HostView,
        partner: &'a HostView,
    ) -> Option<WaitingMachine<'a>> {
        let (broker, other) = (host.broker()?, partner.broker()?);
        let is_ready = |machine: &BrokerView| {
            let can_take_over = machine.role == Some(PairRole::Standby { can_take_over: true });
            serves(machine) || (machine.run == RunState::Running && can_take_over)
        };
        if broker.run != RunState::Running || is_ready(broker) || is_ready(other) {
            return None;
        }
        let options = self.system.find(&broker.name)?.as_broker()?.settings.standby.as_ref()?;
        let starts_alone = broker.role == Some(PairRole::Waiting) && !options.refuse_alone;
        if starts_alone || other.run == RunState::Running {
            let parts = [host.name.as_str(), partner.name.as_str(), &options.cable];
            let since = parts.into_iter().map(|part| self.unchanged_since(part)).max()?;
            let takeover_after = Duration::from_secs(options.takeover_after_s.into());
            if self.now < since + takeover_after + MEETING_TIME {
                return None;
            }
        }
        Some(WaitingMachine { host, partner })
    }

    /// When a node or a cable last got a command, gained or lost its connection, or changed its
    /// role.
    fn last_change(&self, part: &str) -> Duration {
        let last = self.lab.history.part(part).iter().rfind(|change| match &change.what {
            ChangeKind::Problem(Problem::Reported(entry)) => {
                matches!(entry.event, Event::Broker { event: broker::Event::Standby { .. }, .. })
            }
            // A fault that drops one packet is gone afterwards, but its effect is not.
            ChangeKind::Problem(Problem::LostPacket(_))
            | ChangeKind::Command(_)
            | ChangeKind::Connected(_)
            | ChangeKind::Successor { .. }
            | ChangeKind::Disconnected => true,
            ChangeKind::Value(..) => false,
        });
        last.map_or(Duration::ZERO, |change| change.at)
    }

    /// As [`Self::last_change`], or the end of the part's last start if that is later.
    fn unchanged_since(&self, part: &str) -> Duration {
        self.last_change(part).max(self.lab.history.attempts.started_at(part).unwrap_or_default())
    }

    /// From when on a node could take connections. A balancer must first check its brokers.
    fn reachable_since(&self, node: &NodeName) -> Duration {
        let since = self.unchanged_since(node.as_str());
        let Some(Role::Balancer(balancer)) = self.system.find(node).map(|node| &node.role) else {
            return since;
        };
        let behind = balancer.targets.iter().flat_map(|(to, cable)| [to.as_str(), cable.as_str()]);
        let since = behind.map(|part| self.unchanged_since(part)).fold(since, Duration::max);
        since + BALANCER_CHECKS * balancer.check_every
    }

    fn has_cable_fault(&self, name: &str) -> bool {
        self.cables.iter().any(|cable| cable.name.as_str() == name && !cable.faults.is_empty())
    }

    /// Whether a fault, a command or its role keeps a broker or a balancer from taking connections.
    fn is_out_of_service(&self, name: &NodeName) -> bool {
        match self.node(name) {
            Some((host, NodeView::Broker(broker))) => !serves(broker) || host.disk.is_some(),
            Some((_, NodeView::Balancer(balancer))) => {
                balancer.run != RunState::Running
                    || balancer.targets.iter().all(|target| {
                        self.has_cable_fault(target.cable.as_str())
                            || self.is_out_of_service(&NodeName::new(target.host.as_str()))
                    })
            }
            Some((_, NodeView::Program(_))) | None => true,
        }
    }

    /// Whether this is a running machine of a pair whose partner serves the clients.
    fn is_standing_by(&self, name: &NodeName) -> bool {
        let Some((_, NodeView::Broker(broker))) = self.node(name) else { return false };
        let options = self.system.find(name).and_then(Node::as_broker);
        let options = options.and_then(|broker| broker.settings.standby.as_ref());
        let partner = options.map(|options| self.system.broker_at(&options.other));
        let Some(Target::Node(partner)) = partner else { return false };
        broker.run == RunState::Running && !serves(broker) && !self.is_out_of_service(&partner)
    }
}

fn serves(broker: &BrokerView) -> bool {
    broker.run == RunState::Running && matches!(broker.role, None | Some(PairRole::Primary { .. }))
}

impl Dialer<'_> {
    fn target_nodes(&self) -> impl Iterator<Item = &NodeName> {
        self.targets.iter().filter_map(|target| match target {
            Target::Node(node) => Some(node),
            Target::Outside(_) => None,
        })
    }

    /// Whether a fault or a command explains why it has no connection.
    fn is_cut_off(&self, snapshot: &Snapshot) -> bool {
        let is_down = |target: &Target| match target {
            Target::Node(node) => {
                snapshot.is_out_of_service(node) && !snapshot.is_standing_by(node)
            }
            Target::Outside(_) => false,
        };
        snapshot.has_cable_fault(self.name) || self.targets.iter().all(is_down)
    }

    /// Whether it has had its chance to connect since the last change on its way.
    fn keeps_failing(&self, snapshot: &Snapshot) -> bool {
        let own = [self.name, self.node.as_str()].map(|part| snapshot.unchanged_since(part));
        let targets = self.target_nodes().map(|node| snapshot.reachable_since(node));
        let since = targets.chain(own).max().unwrap_or_default();
        if snapshot.now < since + CONNECT_TIME {
            return false;
        }
        let addresses = self.targets.len();
        let failures = snapshot.lab.history.attempts.failures(self.name);
        // One of these attempts may have begun before the change.
        let has_tried_all = failures.filter(|failure| failure.at > since).count() > addresses;
        let longest_round: Duration = self.targets.iter().map(|_| self.longest_attempt).sum();
        has_tried_all
            || self.is_one_failure_enough(snapshot)
            || snapshot.now > since + longest_round + CONNECT_TIME
    }

    /// Whether its last attempt has failed in a way that neither the order of the starts nor an
    /// earlier fault can have caused.
    fn is_one_failure_enough(&self, snapshot: &Snapshot) -> bool {
        let history = &snapshot.lab.history;
        let Some(failure) = history.attempts.failures(self.name).next() else { return false };
        let [target] = &self.targets[..] else { return false };
        match (target, &failure.reason) {
            (Target::Outside(_), _) => {
                history.part(self.name).iter().all(|change| change.command().is_none())
            }
            (
                Target::Node(node),
                FailureReason::Refused(Reason::NotAuthorized | Reason::BadUserNameOrPassword),
            ) => failure.at >= snapshot.last_change(node.as_str()),
            (Target::Node(_), _) => false,
        }
    }

    /// The diagnosis that says why one of its brokers turns it away.
    fn diagnosis<'a>(&self, snapshot: &Snapshot, all: &'a [Diagnosis]) -> Option<&'a Diagnosis> {
        all.iter().filter(|diagnosis| diagnosis.cause.keeps_out()).find(|diagnosis| {
            let session = &diagnosis.session;
            let is_at_target = self.targets.iter().any(|target| {
                match Endpoint::of_target(&snapshot.system, target) {
                    Endpoint::Balancer(_) => true,
                    broker => broker == session.broker,
                }
            });
            // A diagnosis without a client id concerns all clients of its broker.
            is_at_target && (session.client == *self.client || session.client.as_str().is_empty())
        })
    }

    fn describe(&self, snapshot: &Snapshot) -> DisconnectedPart {
        let Self { name, noun, .. } = self;
        let sentence = format!("the {noun} `{name}` is not connected: {}", self.reason(snapshot));
        DisconnectedPart { name: (*name).to_owned(), sentence }
    }

    fn reason(&self, snapshot: &Snapshot) -> String {
        let targets = self.targets.iter().map(|to| Endpoint::of_target(&snapshot.system, to));
        let targets = joined(targets.map(|target| format!("`{target}`")), "or");
        if let [Target::Node(node)] = &self.targets[..]
            && snapshot.is_standing_by(node)
        {
            return format!("{targets} is a standby, and only its partner serves clients");
        }
        let failure = snapshot.lab.history.attempts.failures(self.name).next();
        let diagnosis = self.diagnosis(snapshot, &snapshot.lab.causes);
        match (failure.map(|failure| &failure.reason), diagnosis) {
            (Some(FailureReason::Refused(reason)), _) => format!("{targets} refuses it ({reason})"),
            (_, Some(diagnosis)) => diagnosis.what.clone(),
            (Some(FailureReason::Other(why)), None) => format!("it cannot reach {targets} ({why})"),
            (None, None) => format!("{targets} does not answer"),
        }
    }
}
