//! Starts the built-in broker on real sockets, and stops, freezes or kills it.
//! [`BrokerHandle::start`] spawns the [`Owner`], and the handle talks to that task over channels.

use std::collections::BTreeMap;
use std::io;
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use thiserror::Error;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinHandle;

use super::durable_store::{OpenStore, StoreReporter};
use super::inbox::{Inbox, InternalEvent, InternalSender, LocalConnector};
use super::outbox::HIGH_WATER_BYTES;
use super::owner::{BrokerControl, Owner, OwnerState};
use super::password_checker::PasswordChecker;
use super::ports::{Listener, Ports};
use super::tasks::Tasks;
use crate::balancer::CHECK_CLIENT;
use crate::broker::StateChange;
use crate::broker::durable::StoredState;
use crate::broker::{Event, Input, Settings, Status};
use crate::mqtt::ClientId;
use crate::mqtt::Topic;
use crate::net::clock::Clock;
use crate::net::handshakes::Translator;
use crate::net::text::hold::{HoldSwitch, TextHold};
use crate::net::transport::dial::Route;
use crate::standby::Replica;
use crate::standby::StateObserver;

/// Receives the broker's events, each with its time and the address of the client that caused it,
/// if that is known. It is called in the broker's task, so it must not block.
pub type EventHandler = Box<dyn FnMut(Duration, Event, Option<SocketAddr>) + Send>;

/// What [`BrokerHandle::start`] needs.
pub struct StartOptions {
    pub name: String,
    pub settings: Settings,
    /// The stored state of the last run.
    pub stored_state: StoredState,
    /// The store, see [`sqlite_store`](fn@crate::net::sqlite_store); none keeps the state in
    /// memory.
    pub store: Option<OpenStore>,
    /// Open listeners, see [`bind`](fn@crate::net::bind).
    pub listeners: Vec<TcpListener>,
    /// For each listener, what it needs for TLS or WebSocket. Plain TCP needs none.
    pub translators: Vec<Option<Arc<Translator>>>,
    /// The seed of the core's random numbers.
    pub seed: u64,
    pub clock: Clock,
    /// Replaces the addresses that bridges dial.
    pub route: Route,
    pub on_event: EventHandler,
    pub on_change: Option<StateHandler>,
    /// Where clients with `protocol text` wait while the broker is a standby. Their listeners may
    /// belong to a cable.
    pub text_hold: Option<Arc<TextHold>>,
}

impl StartOptions {
    /// Options without stored state, store, event handler and route.
    pub fn in_memory(name: &str, settings: Settings, listeners: Vec<TcpListener>) -> Self {
        Self {
            name: name.to_owned(),
            settings,
            stored_state: StoredState::default(),
            store: None,
            listeners,
            translators: Vec::new(),
            seed: 0,
            clock: Clock::start(),
            route: Box::new(|_, _| None),
            on_event: Box::new(|_, _, _| {}),
            on_change: None,
            text_hold: None,
        }
    }
}

/// A broker has stopped, but could not save its whole state.
#[derive(Debug, Error)]
#[error("{broker} has stopped: {reason}")]
pub struct StopError {
    pub broker: String,
    pub reason: String,
}

/// Wraps a handler so that it gets no events of clients that only check the broker's health.
fn without_health_checks(mut on_event: EventHandler) -> EventHandler {
    let is_check = |client: &ClientId| client.as_str().starts_with(CHECK_CLIENT);
    Box::new(move |at, event, from| {
        if !event.client().is_some_and(is_check) {
            on_event(at, event, from);
        }
    })
}

/// The status of a broker; none if it has ended.
pub(super) async fn status_of(broker: &InternalSender) -> Option<Status> {
    let (answer, status) = oneshot::channel();
    broker.send(InternalEvent::Status { answer });
    status.await.ok()
}

/// The handle of a live broker. Dropping the handle kills the broker soon afterwards.
#[derive(Debug)]
pub struct BrokerHandle {
    name: String,
    addresses: Vec<SocketAddr>,
    control: watch::Sender<BrokerControl>,
    pub(super) internal_sender: InternalSender,
    local_connector: LocalConnector,
    change_receiver: watch::Receiver<u64>,
    task: JoinHandle<Result<(), String>>,
}

impl BrokerHandle {
    /// Starts a broker in the current tokio runtime, which must have its I/O and time enabled.
    ///
    /// # Errors
    /// When a listener cannot be used, or the store's thread cannot be started.
    pub fn start(options: StartOptions) -> io::Result<Self> {
        let addresses = options.listeners.iter().map(TcpListener::local_addr);
        let addresses = addresses.collect::<io::Result<_>>()?;
        let mut translators = options.translators.into_iter();
        let mut listeners = Vec::new();
        for socket in options.listeners {
            listeners.push(Listener::new(socket, translators.next().flatten())?);
        }
        let (always_open, closed_in_standby): (Vec<_>, Vec<_>) =
            listeners.into_iter().partition(Listener::holds_clients);
        let ports = Ports::new(closed_in_standby)?;
        let (inbox, network_events) = Inbox::new();
        let (internal_sender, internal_events) = mpsc::unbounded_channel();
        let internal_sender = InternalSender(internal_sender);
        let local_connector = LocalConnector(inbox.clone());
        let (control, control_receiver) = watch::channel(BrokerControl::Run);
        let (changed, change_receiver) = watch::channel(0);
        let store = match options.store {
            Some(open) => Some(open(StoreReporter(internal_sender.clone()))?),
            None => None,
        };
        let now = options.clock.now();
        let bridges = options.settings.bridges.iter();
        let bridge_tls = bridges.map(|bridge| bridge.tls.clone().map(Arc::new)).collect();
        let mut owner = Owner {
            name: options.name.clone(),
            max_packet_size: options.settings.limits.max_packet_size,
            passwords: Arc::new(PasswordChecker::new(Arc::clone(&options.settings.access))),
            // A broker that computes clears a message only when it is written.
            high_water: if options.settings.work.is_some() { 0 } else { HIGH_WATER_BYTES },
            broker: Replica::new(now, options.settings, options.stored_state, options.seed),
            clock: options.clock,
            route: options.route,
            text_hold: options.text_hold.map(HoldSwitch),
            bridge_tls,
            store,
            on_event: without_health_checks(options.on_event),
            on_change: options.on_change.map(|handler| (StateObserver::default(), handler)),
            changed,
            inbox,
            internal_sender: internal_sender.clone(),
            tasks: Tasks::default(),
            ports,
            state: OwnerState::default(),
        };
        for listener in always_open {
            owner.listen(listener);
        }
        let task = tokio::spawn(owner.run(network_events, internal_events, control_receiver));
        Ok(Self {
            name: options.name,
            addresses,
            control,
            internal_sender,
            local_connector,
            change_receiver,
            task,
        })
    }

    /// The addresses where the broker listens, in the order of [`StartOptions::listeners`].
    pub fn addresses(&self) -> &[SocketAddr] {
        &self.addresses
    }

    /// Connects cables of this process to the broker without a port.
    pub fn local_connector(&self) -> LocalConnector {
        self.local_connector.clone()
    }

    pub fn send(&self, input: Input) {
        self.internal_sender.send(InternalEvent::Input(input));
    }

    /// Applies the settings that can change while the broker runs: see [`Settings::reload`].
    pub fn reload(&self, new: Settings) {
        self.internal_sender.send(InternalEvent::Reload(Box::new(new)));
    }

    /// Stops the broker's work; its connections stay open. It is frozen when this returns.
    pub async fn freeze(&self) {
        self.control.send_replace(BrokerControl::Freeze);
        // The owner task reads `control` before it answers, so the broker is frozen at the answer.
        self.status().await;
    }

    /// Lets a frozen broker continue. It first handles the timeouts that are over.
    pub fn thaw(&self) {
        self.control.send_replace(BrokerControl::Run);
    }

    /// The broker's status; none if a defect ended the broker.
    pub async fn status(&self) -> Option<Status> {
        status_of(&self.internal_sender).await
    }

    /// What the broker retains, without `$` topics; none if a defect ended the broker.
    pub async fn retained(&self) -> Option<BTreeMap<Topic, Bytes>> {
        let (answer, retained) = oneshot::channel();
        self.internal_sender.send(InternalEvent::Retained { answer });
        let mut retained = retained.await.ok()?;
        retained.retain(|topic, _| !topic.is_dollar());
        Some(retained)
    }

    /// Reports possible changes of the status: the number grows after each round of inputs.
    pub fn changes(&self) -> watch::Receiver<u64> {
        self.change_receiver.clone()
    }

    /// Whether the broker has ended by itself, which only happens after a defect.
    pub fn has_ended(&self) -> bool {
        self.task.is_finished()
    }

    /// Shuts the broker down. This takes about a second if clients do not read. When this returns,
    /// its tasks have ended, its ports are free and its store is closed.
    ///
    /// # Errors
    /// When the last changes could not be made durable.
    ///
    /// # Panics
    /// When the broker's task panicked, which is a defect.
    pub async fn stop(self) -> Result<(), StopError> {
        self.finish(BrokerControl::Stop).await
    }

    /// Ends the broker as a power failure does: connections are reset, nothing is flushed. When
    /// this returns, its tasks have ended, its ports are free and the store's file is closed.
    ///
    /// # Panics
    /// When the broker's task panicked, which is a defect.
    pub async fn kill(self) {
        if let Err(error) = self.finish(BrokerControl::Kill).await {
            tracing::error!(%error, "a killed broker reported an error of its store");
        }
    }

    async fn finish(self, control: BrokerControl) -> Result<(), StopError> {
        self.control.send_replace(control);
        match self.task.await {
            Ok(result) => result.map_err(|reason| StopError { broker: self.name, reason }),
            Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
            Err(_) => Ok(()), // The tokio runtime was shut down.
        }
    }
}

/// Gets the changes of a broker's state with their times, in one order with its events. It must not
/// block.
pub type StateHandler = Box<dyn FnMut(Duration, StateChange) + Send>;
