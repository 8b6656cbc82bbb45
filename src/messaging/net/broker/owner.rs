//! The *owner* is the one task that has a running broker's core. It turns events into inputs for
//! the core, and the core's outputs into bytes, dials and commits.
//!
//! It works in rounds: it handles some events, and then commits and writes for all of them at once.
//!
//! ```text
//! NetworkEvent, InternalEvent, time ---> Broker::handle ---> connections, dials, events
//!                                             |
//!                                             +--- commit ---> store ---> InternalEvent
//! ```

use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::sync::{mpsc, watch};
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep_until, timeout};

use super::connection_task::ConnectionTask;
use super::connections::Connections;
use super::durable_store::DurableStore;
use super::handle::EventHandler;
use super::handle::StateHandler;
use super::inbox::{Inbox, InternalEvent, InternalSender, NetworkEvent};
use super::password_checker::PasswordChecker;
use super::ports::{Listener, OpenError, Ports};
use super::tasks::{Dial, Tasks};
use crate::broker::Broker;
use crate::broker::transport::BridgeTls;
use crate::broker::{ConnId, Event, Input, Output};
use crate::mqtt::Packet;
use crate::mqtt::codec::LARGER_FROM_BROKER;
use crate::mqtt::packet::ProtocolLevel;
use crate::net::clock::Clock;
use crate::net::join::{resume_panic, run_blocking};
use crate::net::text::hold::HoldSwitch;
use crate::net::transport::dial::Route;
use crate::net::transport::stream::{ResettableStream, Stream};
use crate::net::transport::tls_websocket::Translation;
use crate::standby::Replica;
use crate::standby::StateObserver;

/// How many network events are handled before bytes are sent and other events are handled.
const MAX_EVENTS_PER_ROUND: usize = 32;

/// How long a shutdown waits for the last commit. Then the store is stopped, and reports what it
/// could not commit.
const COMMIT_LIMIT: Duration = Duration::from_millis(300);

/// How long a shutdown waits until the connections have written their outboxes. The whole shutdown,
/// with the commit and the store, should take less than a second.
const CONNECTIONS_LIMIT: Duration = Duration::from_millis(500);

/// What the handle tells the owner task to do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum BrokerControl {
    Run,
    /// Stop all work until the value changes.
    Freeze,
    Stop,
    Kill,
}

pub(super) struct Owner {
    pub(in crate::net) name: String,
    /// The core, with its role if it is the primary or the standby of a redundant pair.
    pub(in crate::net) broker: Replica,
    pub(in crate::net) clock: Clock,
    /// In bytes.
    pub(in crate::net) max_packet_size: usize,
    /// How many unwritten bytes a connection may have before the core is told that it is stalled.
    pub(super) high_water: usize,
    pub(super) passwords: Arc<PasswordChecker>,
    pub(in crate::net) route: Route,
    /// Lets in the clients with `protocol text` that wait for this standby to take over.
    pub(super) text_hold: Option<HoldSwitch>,
    /// For each bridge, its TLS.
    pub(super) bridge_tls: Vec<Option<Arc<BridgeTls>>>,
    pub(in crate::net) store: Option<Box<dyn DurableStore>>,
    pub(in crate::net) on_event: EventHandler,
    pub(super) on_change: Option<(StateObserver, StateHandler)>,
    /// Counts the rounds that may have changed the broker's status.
    pub(in crate::net) changed: watch::Sender<u64>,
    pub(in crate::net) inbox: Inbox,
    pub(super) internal_sender: InternalSender,
    pub(in crate::net) tasks: Tasks,
    pub(in crate::net) ports: Ports,
    pub(in crate::net) state: OwnerState,
}

/// The part of the owner's state that starts empty.
#[derive(Default)]
pub(super) struct OwnerState {
    connections: Connections,
    outputs: Vec<Output>,
    /// The connections whose outbox has become too full, until the core is told.
    stalled: Vec<ConnId>,
    /// The bytes of packets that were received since the last [`Input::Traffic`].
    received_bytes: usize,
    /// Whether the core had an input since the last round. A question for the status is not an input:
    /// its answer must not cause the next question.
    had_input: bool,
    /// The number of the commit that was submitted and is not reported as committed yet.
    outstanding_commit: Option<u64>,
}

impl Owner {
    /// Runs until the broker is stopped or killed. The error says what could not be saved.
    pub(in crate::net) async fn run(
        mut self,
        mut network_events: mpsc::Receiver<NetworkEvent>,
        mut internal_events: mpsc::UnboundedReceiver<InternalEvent>,
        mut control: watch::Receiver<BrokerControl>,
    ) -> Result<(), String> {
        self.report_changes(self.clock.now());
        self.update_listeners();
        self.handle_time();
        self.finish_round();
        loop {
            let deadline = self.broker.deadline();
            let store_ready = !self.broker.is_store_overloaded();
            tokio::select! {
                biased;
                changed = control.changed() => {
                    let next = match changed {
                        Ok(()) if *control.borrow() == BrokerControl::Freeze => {
                            self.run_frozen(&mut internal_events, &mut control).await
                        }
                        Ok(()) => *control.borrow(),
                        // Dropping the handle kills the broker.
                        Err(_) => BrokerControl::Kill,
                    };
                    match next {
                        BrokerControl::Run | BrokerControl::Freeze => {}
                        BrokerControl::Stop => {
                            drop(network_events);
                            return self.stop(internal_events).await;
                        }
                        BrokerControl::Kill => {
                            self.kill().await;
                            return Ok(());
                        }
                    }
                }
                Some(event) = internal_events.recv() => self.handle_internal(event),
                Some(ended) = self.tasks.dials.join_next() => resume_panic(ended),
                Some(ended) = self.tasks.connections.join_next() => resume_panic(ended),
                Some(ended) = self.tasks.listeners.join_next() => resume_panic(ended),
                () = wait_for_deadline(self.clock, deadline) => self.handle_time(),
                Some(first) = network_events.recv(), if store_ready => {
                    self.handle_network(first);
                    for _ in 1..MAX_EVENTS_PER_ROUND {
                        let Ok(next) = network_events.try_recv() else { break };
                        self.handle_network(next);
                    }
                }
            }
            self.finish_round();
        }
    }

    /// Waits until `control` changes, and returns the new value. Only questions for the status are
    /// answered. Other events are handled afterwards, and the core sees only that time has passed.
    async fn run_frozen(
        &mut self,
        internal_events: &mut mpsc::UnboundedReceiver<InternalEvent>,
        control: &mut watch::Receiver<BrokerControl>,
    ) -> BrokerControl {
        self.tasks.freeze_gate.freeze(true);
        let mut postponed = Vec::new();
        let next = loop {
            tokio::select! {
                biased;
                changed = control.wait_for(|control| *control != BrokerControl::Freeze) => {
                    break changed.map_or(BrokerControl::Kill, |control| *control);
                }
                Some(event) = internal_events.recv() => match event {
                    InternalEvent::Status { .. } => self.handle_internal(event),
                    other => postponed.push(other),
                },
            }
        };
        if next != BrokerControl::Kill {
            self.tasks.freeze_gate.freeze(false);
            self.handle_time();
            for event in postponed {
                self.handle_internal(event);
            }
        }
        next
    }

    fn handle_network(&mut self, event: NetworkEvent) {
        match event {
            NetworkEvent::Accepted { stream, translation } => {
                let client = stream.client();
                let conn = self.start_connection(stream, None, translation);
                self.input(Input::Accepted { conn });
                if let Some(port) = client.port {
                    self.input(Input::Port { conn, port });
                }
                if let Some(user) = &client.user {
                    self.broker.certify(conn, user);
                }
            }
            NetworkEvent::PasswordChecked { conn, is_correct } => {
                self.input(Input::PasswordChecked { conn, is_correct });
            }
            NetworkEvent::Packets { conn, packets, bytes, permit } => {
                self.handle_packets(conn, packets, bytes);
                drop(permit);
            }
            NetworkEvent::Malformed { conn, error } if self.state.connections.is_open(conn) => {
                self.input(Input::Malformed { conn, error });
            }
            NetworkEvent::Closed { conn, reason } if self.state.connections.is_open(conn) => {
                self.state.connections.close(conn);
                self.input(Input::Closed { conn, reason });
            }
            // The core has closed the connection already.
            NetworkEvent::Malformed { .. } | NetworkEvent::Closed { .. } => {}
        }
    }

    /// Gives packets to the core while their connection is open. `bytes` is their total size.
    fn handle_packets(&mut self, conn: ConnId, packets: Vec<Packet>, bytes: usize) {
        for packet in &packets {
            if let Packet::Connect(connect) = packet {
                self.state.connections.connect(conn, connect);
            }
        }
        if !self.state.connections.is_for_http(conn) {
            self.state.received_bytes += bytes;
        }
        // One time for the batch: reading the clock costs as much as handling a packet.
        let now = self.clock.now();
        let mut packets = packets.into_iter();
        while packets.len() > 0 && self.state.connections.is_open(conn) {
            self.state.had_input = true;
            let mut outputs = std::mem::take(&mut self.state.outputs);
            self.broker.handle_packets(now, conn, &mut packets, &mut outputs);
            self.apply_outputs(now, Some(conn), &mut outputs);
            self.state.outputs = outputs;
        }
    }

    fn handle_internal(&mut self, event: InternalEvent) {
        match event {
            InternalEvent::Drained { conn } if self.state.connections.is_open(conn) => {
                self.input(Input::Drained { conn });
            }
            InternalEvent::Written { conn } if self.state.connections.is_open(conn) => {
                let now = self.clock.now();
                self.handle(now, Input::Written { conn });
            }
            InternalEvent::Drained { .. } | InternalEvent::Written { .. } => {}
            InternalEvent::Dialled { bridge, stream, level, translation } => {
                let conn = self.start_connection(stream, Some(level), translation);
                self.input(Input::Dialled { bridge, conn });
            }
            InternalEvent::Refused { client, reason } => {
                let event = Event::Refused { client: None, reason };
                (self.on_event)(self.clock.now(), event, client);
            }
            InternalEvent::Input(input) => self.input(input),
            InternalEvent::Committed { number } => {
                if self.state.outstanding_commit.is_some_and(|commit| commit <= number) {
                    self.state.outstanding_commit = None;
                }
                self.input(Input::Committed { number });
            }
            InternalEvent::Reload(new) => {
                // The new packet size is valid for new connections only.
                self.max_packet_size = new.limits.max_packet_size;
                self.passwords.set_rules(Arc::clone(&new.access));
                self.broker.reload(&new);
                self.input(Input::DeadlineReached);
            }
            InternalEvent::Retained { answer } => {
                let retained = self.broker.broker().map(Broker::retained_messages);
                // The caller may have stopped waiting.
                drop(answer.send(retained.unwrap_or_default()));
            }
            InternalEvent::Status { answer } => {
                if answer.send(self.broker.status()).is_err() {
                    tracing::trace!("the caller does not wait for the status any more");
                }
            }
        }
    }

    /// Lets the core handle its deadlines. If only the `$SYS` statistics are due, this is not a change
    /// for [`BrokerHandle::changes`](crate::net::BrokerHandle::changes).
    fn handle_time(&mut self) {
        let now = self.clock.now();
        self.state.had_input |= !self.broker.only_statistics_due(now);
        let received_bytes = to_u64(std::mem::take(&mut self.state.received_bytes));
        let sent_bytes = to_u64(self.state.connections.take_sent_bytes());
        self.handle(now, Input::Traffic { received_bytes, sent_bytes });
        self.handle(now, Input::DeadlineReached);
    }

    fn input(&mut self, input: Input) {
        self.input_at(self.clock.now(), input);
    }

    fn input_at(&mut self, now: Duration, input: Input) {
        self.state.had_input = true;
        self.handle(now, input);
    }

    /// Gives one input to the core, and applies the outputs.
    fn handle(&mut self, now: Duration, input: Input) {
        let mut outputs = std::mem::take(&mut self.state.outputs);
        let source = match &input {
            Input::Accepted { conn } | Input::Packet { conn, .. } => Some(*conn),
            _ => None,
        };
        self.broker.handle(now, input, &mut outputs);
        self.apply_outputs(now, source, &mut outputs);
        self.state.outputs = outputs;
    }

    /// Carries out the core's outputs. `source` is the connection that the input came from.
    fn apply_outputs(&mut self, now: Duration, source: Option<ConnId>, outputs: &mut Vec<Output>) {
        self.report_changes(now);
        loop {
            for output in outputs.drain(..) {
                match output {
                    Output::Send { conn, packet } => {
                        if self.state.connections.send(conn, &packet) {
                            self.state.stalled.push(conn);
                        }
                    }
                    Output::Close { conn, reason } => {
                        tracing::debug!(broker = self.name, conn = conn.0, reason, "closing");
                        self.state.connections.close(conn);
                    }
                    Output::Pause { conn } => self.state.connections.set_paused(conn, true),
                    Output::Resume { conn } => self.state.connections.set_paused(conn, false),
                    Output::Dial { bridge, address, level } => {
                        let dial = Dial {
                            bridge,
                            level,
                            routed: self.route.as_ref()(bridge, &address),
                            address,
                            tls: self.bridge_tls.get(bridge.0).cloned().flatten(),
                        };
                        self.tasks.dial(dial, self.internal_sender.clone());
                    }
                    Output::Event(event) => {
                        let peer = source.and_then(|conn| self.state.connections.peer(conn));
                        (self.on_event)(now, event, peer);
                    }
                }
            }
            let Some(conn) = self.state.stalled.pop() else { return };
            self.broker.handle(now, Input::Stalled { conn }, outputs);
        }
    }

    fn report_changes(&mut self, now: Duration) {
        if let Some((observer, on_change)) = &mut self.on_change {
            for change in observer.changes(&mut self.broker) {
                on_change(now, change);
            }
        }
    }

    /// Ends a round: submits a commit, sends the encoded bytes, and reports a change.
    fn finish_round(&mut self) {
        self.update_listeners();
        self.commit();
        loop {
            self.state.connections.flush(&mut self.state.stalled);
            let Some(conn) = self.state.stalled.pop() else { break };
            self.input(Input::Stalled { conn });
        }
        if std::mem::take(&mut self.state.had_input) {
            self.changed.send_modify(|count| *count += 1);
        }
    }

    pub(super) fn listen(&mut self, listener: Listener) -> AbortHandle {
        self.tasks.listen(
            listener,
            self.name.clone(),
            self.inbox.clone(),
            self.internal_sender.clone(),
        )
    }

    /// Listens while the broker accepts connections. A standby does not.
    fn update_listeners(&mut self) {
        let listens = self.broker.listens();
        self.inbox.set_open(listens);
        if let Some(hold) = &self.text_hold {
            hold.set_serving(self.broker.broker().is_some());
        }
        if !listens {
            return self.ports.close();
        }
        if self.ports.is_open() {
            return;
        }
        match self.ports.open() {
            Ok(listeners) => {
                self.ports.tasks =
                    listeners.into_iter().map(|listener| self.listen(listener)).collect();
            }
            Err(OpenError::New(reason)) => {
                let text = format!("cannot accept clients yet: {reason}");
                (self.on_event)(self.clock.now(), Event::Standby { text }, None);
            }
            Err(OpenError::Repeated) => {}
        }
    }

    /// Submits the core's changes to the store, unless the previous commit is still being written.
    fn commit(&mut self) {
        while self.state.outstanding_commit.is_none() {
            let Some(commit) = self.broker.take_commit() else { return };
            let number = commit.number;
            if let Some(store) = &mut self.store {
                self.state.outstanding_commit = Some(number);
                store.submit(commit);
            } else {
                // Without a store, the state in memory counts as committed.
                self.input(Input::Committed { number });
            }
        }
    }

    /// Starts the tasks of a new connection. `level` is given only if a bridge has dialled it.
    fn start_connection(
        &mut self,
        stream: Stream,
        level: Option<ProtocolLevel>,
        translation: Option<Translation>,
    ) -> ConnId {
        if let Some(translation) = translation {
            self.tasks.connections.spawn(self.tasks.freeze_gate.clone().run(translation.run()));
        }
        let client = stream.client();
        let port = client.port;
        let is_request = client.is_request;
        // A client whose certificate names its user needs no password.
        let needs_password = level.is_none() && client.user.is_none();
        let reset = Arc::clone(&self.tasks.killed);
        let stream = ResettableStream { stream, reset };
        let (conn, outbox) = self.state.connections.open(level, client, stream, self.high_water);
        let task = ConnectionTask {
            conn,
            outbox,
            inbox: self.inbox.clone(),
            internal_sender: self.internal_sender.clone(),
            passwords: if needs_password { Some(Arc::clone(&self.passwords)) } else { None },
            port,
            is_request,
            level: level.unwrap_or_default(),
            max_packet_size: match level {
                // The packets come from a remote broker.
                Some(_) => self.max_packet_size.saturating_add(LARGER_FROM_BROKER),
                None => self.max_packet_size,
            },
        };
        self.tasks.connections.spawn(self.tasks.freeze_gate.clone().run(task.run()));
        conn
    }

    /// Shuts down: makes all acknowledged changes durable and sends all packets, as far as the time
    /// limits allow.
    async fn stop(
        mut self,
        mut internal_events: mpsc::UnboundedReceiver<InternalEvent>,
    ) -> Result<(), String> {
        self.tasks.listeners.shutdown().await;
        self.tasks.dials.shutdown().await;
        self.input(Input::Shutdown);
        self.finish_round();
        let committed = async {
            while self.state.outstanding_commit.is_some() {
                match internal_events.recv().await {
                    Some(
                        InternalEvent::Dialled { .. }
                        | InternalEvent::Input(Input::DialFailed { .. }),
                    ) => {}
                    Some(event) => self.handle_internal(event),
                    None => return,
                }
                self.finish_round();
            }
        };
        if timeout(COMMIT_LIMIT, committed).await.is_err() {
            tracing::warn!(broker = self.name, "the last commit exceeds its time limit");
        }
        self.state.connections.close_all();
        let written = async {
            while let Some(ended) = self.tasks.connections.join_next().await {
                resume_panic(ended);
            }
        };
        if timeout(CONNECTIONS_LIMIT, written).await.is_err() {
            tracing::debug!(broker = self.name, "connections closed with unwritten bytes");
            self.tasks.connections.shutdown().await;
        }
        match self.store.take() {
            Some(store) => run_blocking(move || store.stop()).await,
            None => Ok(()),
        }
    }

    /// Ends as after a power failure: every connection is reset, nothing is flushed.
    async fn kill(mut self) {
        self.tasks.killed.store(true, Ordering::Release);
        self.tasks.connections.shutdown().await;
        self.tasks.listeners.shutdown().await;
        self.tasks.dials.shutdown().await;
        if let Some(store) = self.store.take() {
            run_blocking(move || store.abandon()).await;
        }
    }
}

/// Waits until `deadline`, or for ever if there is none. A deadline that is over returns at once:
/// tokio's timer could add a millisecond.
async fn wait_for_deadline(clock: Clock, deadline: Option<Duration>) {
    match deadline {
        Some(at) if at <= clock.now() => {}
        Some(at) => sleep_until(Instant::from_std(clock.instant(at))).await,
        None => pending().await,
    }
}

fn to_u64(bytes: usize) -> u64 {
    u64::try_from(bytes).unwrap_or(u64::MAX)
}
