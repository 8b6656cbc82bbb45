//! A *relay* is a pair of ordinary clients, one at each broker, that takes the place of a bridge.
//! It is needed because rumqttd can neither run nor accept the bridges of a config file.
//!
//! ```text
//! local broker <--- client ---[ splice ]--- client ---> the bridge's cable ---> remote broker
//! ```
//!
//! Only the connection to the remote broker has a cable, so the trace shows a relay as it shows a
//! bridge. A relay runs as long as its local broker, and stores no message: while it is not connected,
//! the messages wait in its sessions at the two brokers.

mod end;
mod memory;
mod retained;
mod splice;
mod task;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use twinboard_configuration::conf::Engine;
use twinboard_configuration::system::{Broker, HostName, Target};
use twinboard_messaging::broker::inventory::{Inventory, Listed};
use twinboard_messaging::broker::status::{BridgeState, BridgeStatus, Status};
use twinboard_messaging::broker::{BridgeCommand, BridgeNumber, BridgeSettings, Input};
use twinboard_messaging::mqtt::Direction;

use self::end::{End, Storage};
use self::memory::RelayMemory;
use self::task::Task;
use super::WorldContext;
use super::cables::DialledCable;
use super::reports::WorldReport;
use crate::trace::fact::{Fact, RelayGap};

/// How long the start of a broker waits for the session of a relay.
const START_TIMEOUT: Duration = Duration::from_secs(5);

/// The handle of the task that runs one relay.
struct Relay {
    commands: mpsc::UnboundedSender<BridgeCommand>,
    status: watch::Receiver<BridgeStatus>,
    task: JoinHandle<()>,
}

/// The relays of one broker, by the indexes of their bridges. They end when this is dropped.
#[derive(Default)]
pub(super) struct Relays(BTreeMap<usize, Relay>);

/// The broker whose config file has the bridges.
#[derive(Clone, Copy)]
pub(super) struct LocalBroker<'a> {
    pub board: &'a HostName,
    pub broker: &'a Broker,
    /// Where it listens behind its cables.
    pub address: SocketAddr,
}

impl Relays {
    /// Starts a relay for each bridge of the broker that needs one. `cables` has the cable of every
    /// bridge, also of those that need none.
    pub(super) async fn start(
        local: LocalBroker<'_>,
        cables: &[DialledCable],
        context: &WorldContext<'_>,
        thread: &Handle,
    ) -> Self {
        let LocalBroker { board, broker, address } = local;
        let mut relays = BTreeMap::new();
        let system = context.system;
        let bridges = broker.settings.bridges.iter().enumerate();
        let relayed: Vec<_> =
            bridges.filter(|(index, _)| system.is_relay(broker, *index)).collect();
        let memory = RelayMemory::open(context.data.relays(board), |name| {
            relayed.iter().any(|(_, bridge)| bridge.name == name)
        });
        for (index, bridge) in relayed {
            let Some(remote) = cables[index].addresses().next() else { continue };
            let target = system.broker_at(&bridge.addresses[0]);
            let other = system.target_broker(&target);
            let mut ends = [
                End::new(Direction::Out, address, Some(broker)),
                End::new(Direction::In, remote, other),
            ];
            ends[0].storage = storage_of(board, broker, context);
            ends[1].storage = match (&target, other) {
                (Target::Node(name), Some(other)) => {
                    storage_of(&HostName::new(name.as_str()), other, context)
                }
                _ => Storage::External,
            };
            let sessions = describe_sessions(bridge, broker, &target, other);
            let report_gap = gap_reporter(board, bridge, context);
            if memory.had_other_sessions(&bridge.name, &sessions)
                && let Some((filter, _)) =
                    ends[0].filters(bridge).find(|(filter, _)| ends[0].is_two_way(bridge, filter))
            {
                report_gap(RelayGap::Renewed(filter));
            }
            [ends[0].progress, ends[1].progress] =
                memory.recall(&bridge.name, sessions, &bridge.rules);
            let (sender, status) = watch::channel(first_status(bridge));
            let mut task = Task {
                bridge: bridge.clone(),
                ends,
                memory: memory.clone(),
                status: sender,
                clock: context.clock,
                log: logger(board, bridge, context),
                report_gap,
            };
            // If this fails, the first connection tries again, and shows the reason.
            let _ = tokio::time::timeout(START_TIMEOUT, task.open_local_session()).await;
            context.reports.follow(status.clone());
            let (commands, receiver) = mpsc::unbounded_channel();
            let task = thread.spawn(async move { task.run(receiver).await });
            relays.insert(index, Relay { commands, status, task });
        }
        Self(relays)
    }

    /// Takes an input that is meant for the broker. A command for a relayed bridge goes to its
    /// relay, and the result is `None`. Any other input is returned, with its bridge renumbered,
    /// because the broker does not know the relayed bridges.
    pub(super) fn intercept(&self, input: Input) -> Option<Input> {
        let Input::Bridge { bridge: BridgeNumber(index), command } = input else {
            return Some(input);
        };
        if let Some(relay) = self.0.get(&index) {
            // Its task runs as long as this sender exists.
            let _ = relay.commands.send(command);
            return None;
        }
        Some(Input::Bridge { bridge: BridgeNumber(index - self.0.range(..index).count()), command })
    }

    /// Whether the task of a relay has ended by itself, which only happens after a bug.
    pub(super) fn has_ended(&self) -> bool {
        self.0.values().any(|relay| relay.task.is_finished())
    }

    /// The states of the relays, by the indexes of their bridges.
    pub(super) fn statuses(&self) -> BTreeMap<usize, BridgeStatus> {
        self.0.iter().map(|(index, relay)| (*index, relay.status.borrow().clone())).collect()
    }

    pub(super) fn is_connected(&self, bridge: usize) -> bool {
        let Some(relay) = self.0.get(&bridge) else { return false };
        matches!(relay.status.borrow().state, BridgeState::Connected { .. })
    }

    /// Shows the relays as bridges, and not as clients, in the status of their broker.
    pub(super) fn add_to(&self, status: &mut Status, broker: &Broker) {
        for (index, mut bridge) in self.statuses() {
            let client = &broker.settings.bridges[index].local_clientid;
            for session in status.sessions.extract_if(.., |session| session.client == *client) {
                bridge.queued = session.queued;
                bridge.waiting = session.waiting;
            }
            status.bridges.insert(index.min(status.bridges.len()), bridge);
        }
    }

    /// Stops or kills all relays. When this returns, their connections are closed.
    pub(super) async fn end(self, cleanly: bool) {
        for Relay { commands, task, .. } in self.0.into_values() {
            let _ = commands.send(if cleanly { BridgeCommand::Stop } else { BridgeCommand::Kill });
            drop(commands);
            if let Err(error) = task.await {
                tracing::error!(%error, "a relay has failed");
            }
        }
    }
}

/// Lists the local sessions of a rumqttd's relays as those of bridges: without subscriptions, and
/// with the topics under which their messages cross.
pub(super) fn list_as_bridges(inventory: &mut Inventory, broker: &Broker) {
    for session in &mut inventory.sessions.items {
        let mut bridges = broker.settings.bridges.iter();
        let Some(bridge) = bridges.find(|bridge| bridge.local_clientid == session.client) else {
            continue;
        };
        session.subscriptions = Listed::default();
        session.queue.items.retain_mut(|(message, _)| {
            let Some((_, topic)) = bridge.rules.forward(Direction::Out, &message.topic) else {
                return false;
            };
            message.topic = topic;
            true
        });
    }
}

/// Names the two sessions of a relay, and what decides the options of their subscriptions. Each
/// engine has its own sessions.
fn describe_sessions(
    bridge: &BridgeSettings,
    local: &Broker,
    target: &Target,
    remote: Option<&Broker>,
) -> String {
    let BridgeSettings { local_clientid, remote_clientid, try_private, .. } = bridge;
    let place = match target {
        Target::Node(name) => name.to_string(),
        Target::Outside(address) => address.to_string(),
    };
    format!(
        "{local_clientid} at {}, {remote_clientid} at {} of {place}, try_private {try_private}",
        local.engine.name(),
        remote.map_or("the broker", |broker| broker.engine.name())
    )
}

fn storage_of(board: &HostName, broker: &Broker, context: &WorldContext<'_>) -> Storage {
    match broker.engine {
        Engine::Mosquitto => Storage::Mosquitto(context.data.engine(board, broker.engine.name())),
        Engine::Remote(_) => Storage::External,
        _ => Storage::Reliable,
    }
}

fn first_status(bridge: &BridgeSettings) -> BridgeStatus {
    BridgeStatus {
        name: bridge.name.clone(),
        state: BridgeState::Connecting,
        queued: 0,
        waiting: Vec::new(),
        waits_for: None,
        sent: 0,
        received: 0,
    }
}

/// A function that adds a line about a bridge to the log of its board.
fn logger(
    board: &HostName,
    bridge: &BridgeSettings,
    context: &WorldContext<'_>,
) -> Box<dyn Fn(String) + Send + Sync> {
    let board = board.clone();
    let name = bridge.name.clone();
    let clock = context.clock;
    let reports = context.reports.clone();
    Box::new(move |text| {
        let line = format!("bridge `{name}`: {text}");
        reports.send(WorldReport::EngineLog { at: clock.now(), board: board.clone(), line });
    })
}

/// A function that tells the log of a board, and the ledger, what a bridge has not brought across.
fn gap_reporter(
    board: &HostName,
    bridge: &BridgeSettings,
    context: &WorldContext<'_>,
) -> Box<dyn Fn(RelayGap) + Send + Sync> {
    let log = logger(board, bridge, context);
    let board = board.clone();
    let name = bridge.name.clone();
    let clock = context.clock;
    let reports = context.reports.clone();
    Box::new(move |gap| {
        log(gap.to_string());
        let fact = Box::new(Fact::RelayGap { board: board.clone(), bridge: name.clone(), gap });
        reports.send(WorldReport::Fact { at: clock.now(), fact });
    })
}
