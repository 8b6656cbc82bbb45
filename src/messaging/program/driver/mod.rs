//! Runs one program in a tokio task and connects it to a broker over TCP.
//!
//! ```text
//! Handle --commands--> task: Program <-> Client <-> TCP
//!   ^                    |
//!   +---- state ---------+--reports--> the caller of `spawn`
//! ```
//! The task dials again by itself. It does not know what the program does, and of MQTT only what
//! [`Input`] and [`super::Output`] contain. Only `client` and `outbox` use rumqttc; `session_client` has the programs with
//! MQTT 5 and those of the console, and `http` those that send HTTP requests.
//!
//! The main loop is `Task::run`. The traits `Connection` and `Outbox` hide from it which MQTT
//! client is used.

mod client;
mod handle;
pub mod http;
mod outbox;
mod session_client;

#[cfg(test)]
mod mosquitto_tests;
#[cfg(test)]
mod peer;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep, sleep_until};

use self::client::{Client, ClientEvent};
pub use self::client::{describe_io, describe_refusal};
use self::handle::MAX_COMMANDS;
pub use self::handle::{Command, CommandError, Handle};
use self::http::HttpTask;
use self::session_client::SessionClient;
use super::limits::Limits;
use super::session::Session;
use super::{Event, Input, Output, Program, ProgramState, Token};
use crate::mqtt::Message;
use crate::mqtt::{ClientId, Filter, QoS};
use crate::net::RetainedQuery;
use crate::os::freeze::FreezeGate;

/// This bit marks the tokens of messages from [`Command::Publish`]. A program's own tokens never
/// have it: they count up from 0, or have the highest bit.
const INJECTED_BIT: u64 = 1 << 62;

/// What the task of a program reports, in order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Report {
    /// The new state, after each change.
    State(Arc<ProgramState>),
    /// An event of the program.
    Event { at: Duration, event: Event },
}

/// The MQTT client of a program.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClientKind {
    Rumqttc,
    /// For a program that must restore its state from rumqttd: see [`RetainedQuery::on_behalf_of`].
    RumqttcAtRumqttd {
        /// Without its journal, rumqttd keeps no open handshake, and closes the connection at a
        /// PUBREL without one.
        keeps_handshakes: bool,
    },
    /// See `session_client`.
    Session,
}

/// Runs `program` on the current tokio runtime.
///
/// Each dial uses the next of the current `addresses`; while there is none, the task does not dial. A
/// change of them ends a wait or an attempt to connect, but no connection. `clock` gives the time of
/// the program's world. `limits` are those of the link, and `session` has the options for each
/// connection. `report` is called from the program's task and must not block.
///
/// # Panics
/// Outside a tokio runtime.
#[must_use = "a dropped handle kills the program"]
pub fn spawn(
    limits: Limits,
    program: Box<dyn Program>,
    session: Session,
    kind: ClientKind,
    addresses: watch::Receiver<Vec<SocketAddr>>,
    clock: impl Fn() -> Duration + Send + 'static,
    report: impl FnMut(Report) + Send + 'static,
) -> Handle {
    let is_finished = Arc::<AtomicBool>::default();
    let is_timer_held = Arc::<AtomicBool>::default();
    let (command_sender, commands) = mpsc::channel(MAX_COMMANDS);
    let (state_sender, state) = watch::channel(Arc::new(program.state().clone()));
    let host = ProgramHost {
        program,
        clock: Box::new(clock),
        report: Box::new(report),
        state: state_sender,
        injected: 0,
        unfinished: BTreeMap::new(),
        is_finished: Arc::clone(&is_finished),
        is_timer_held: Arc::clone(&is_timer_held),
    };
    let gate = FreezeGate::default();
    let task = if session.link.http {
        let task = HttpTask {
            limits,
            host,
            link: session.link,
            addresses,
            commands,
            waiting: VecDeque::new(),
        };
        tokio::spawn(gate.clone().run(task.run()))
    } else if kind == ClientKind::Session {
        let client = SessionClient::new(session);
        let task = Task { limits, host, client, addresses, commands, reads_retained_as: None };
        tokio::spawn(gate.clone().run(task.run()))
    } else {
        let reads_retained_as = matches!(kind, ClientKind::RumqttcAtRumqttd { .. })
            .then(|| session.options.client_id.clone());
        let mut client = Client::new(session.options, session.link, session.keep_alive);
        client.releases_old_ids = kind != ClientKind::RumqttcAtRumqttd { keeps_handshakes: false };
        let task = Task { limits, host, client, reads_retained_as, addresses, commands };
        tokio::spawn(gate.clone().run(task.run()))
    };
    Handle { commands: command_sender, state, is_finished, is_timer_held, gate, task }
}

/// The program, its clock, and the receivers of its state and events.
struct ProgramHost {
    program: Box<dyn Program>,
    clock: Box<dyn Fn() -> Duration + Send>,
    report: Box<dyn FnMut(Report) + Send>,
    state: watch::Sender<Arc<ProgramState>>,
    /// How many messages came from [`Command::Publish`].
    injected: u64,
    /// The injected messages that are not acknowledged, or with QoS 0 still wait for a connection.
    unfinished: BTreeMap<Token, Message>,
    is_finished: Arc<AtomicBool>,
    is_timer_held: Arc<AtomicBool>,
}

impl ProgramHost {
    /// When the program needs [`Input::Time`].
    fn deadline(&self) -> Option<Instant> {
        if self.is_timer_held.load(Ordering::Acquire) {
            return None;
        }
        let deadline = self.program.deadline()?;
        Some(Instant::now() + deadline.saturating_sub((self.clock)()))
    }

    /// Gives the program an input, and reports the changes.
    fn input(&mut self, input: Input) -> Vec<Output> {
        if input == Input::Time && self.is_timer_held.load(Ordering::Acquire) {
            return Vec::new();
        }
        let at = (self.clock)();
        if let Input::Acknowledged(token) = input
            && token.0 & INJECTED_BIT != 0
        {
            // The program did not publish this message.
            self.unfinished.remove(&token);
            return Vec::new();
        }
        let has_connected = matches!(input, Input::Connected { .. });
        let mut outputs = self.program.handle(at, input);
        if has_connected {
            for (token, message) in &self.unfinished {
                outputs.push(Output::Publish(*token, message.clone()));
            }
            self.unfinished.retain(|_, message| message.qos > QoS::AtMostOnce);
        }
        let before = self.state.borrow().clone();
        let after = self.program.state();
        let is_finished = self.program.is_finished();
        if self.is_finished.load(Ordering::Relaxed) != is_finished || *before != *after {
            let after = Arc::new(after.clone());
            self.state.send_replace(after.clone());
            // The world stops a finished program at once and keeps its state, so the state must be there first.
            self.is_finished.store(is_finished, Ordering::Release);
            for event in Event::between(&before, &after) {
                (self.report)(Report::Event { at, event });
            }
            (self.report)(Report::State(after));
        }
        outputs
    }

    /// The output for a message from [`Command::Publish`].
    fn publish(&mut self, message: Message) -> Vec<Output> {
        self.injected += 1;
        let token = Token(INJECTED_BIT | self.injected);
        if message.qos > QoS::AtMostOnce || !self.program.state().connection.is_online() {
            self.unfinished.insert(token, message.clone());
        }
        vec![Output::Publish(token, message)]
    }

    /// Gives the program an event of its connection.
    fn handle_event(&mut self, event: ClientEvent) -> Vec<Output> {
        match event {
            ClientEvent::Input(input) => self.input(input),
            ClientEvent::InvalidMessage { topic, reason } => {
                let event = Event::Ignored { topic, reason };
                (self.report)(Report::Event { at: (self.clock)(), event });
                Vec::new()
            }
        }
    }
}

/// The connection of one program. It is dialled again and again.
trait Connection: Send {
    /// The next event of an open connection, or why there is none.
    type Event: Send;
    type Outbox: Outbox;

    /// Sets the address that the next poll dials.
    fn dial(&mut self, address: SocketAddr);

    /// The next poll, and the outbox, which can be filled while the poll runs. An unfinished poll
    /// may only be dropped together with the connection: dropping it ends an attempt to connect, or
    /// may lose an acknowledgement.
    fn parts(&mut self) -> (impl Future<Output = Self::Event> + Send, &mut Self::Outbox);

    fn outbox(&mut self) -> &mut Self::Outbox;

    /// Handles the result of a poll, and returns the events for the program. Without a result, the broker did not
    /// answer in time: the connection is closed.
    fn take(&mut self, event: Option<Self::Event>) -> Vec<ClientEvent>;
}

/// What a program wants to send.
trait Outbox: Send {
    /// Sends `outputs` in order as soon as possible. Without a connection they are dropped: the
    /// program outputs them again on the next connection. Publications that are still in flight are
    /// skipped, because they are resent.
    fn push(&mut self, outputs: Vec<Output>);

    /// Whether the broker has accepted the connection.
    fn is_online(&self) -> bool;

    /// Whether everything is sent and answered.
    fn is_idle(&self) -> bool;

    /// Since when an answer of the broker is missing; `None` if none is.
    fn unanswered_since(&self) -> Option<Instant>;

    /// Asks for DISCONNECT. Returns false if it must be asked again.
    fn disconnect(&self) -> bool;
}

/// The task that runs a program.
struct Task<C> {
    limits: Limits,
    host: ProgramHost,
    client: C,
    /// The client id, if a resumed session gets its retained messages only by a [`RetainedQuery`].
    reads_retained_as: Option<ClientId>,
    addresses: watch::Receiver<Vec<SocketAddr>>,
    commands: mpsc::Receiver<Command>,
}

/// A clean stop that has begun: the task waits for open acknowledgements, then sends DISCONNECT.
struct PoliteStop {
    /// When the task stops in any case.
    limit: Instant,
    /// Whether rumqttc was asked to send DISCONNECT.
    disconnect_sent: bool,
}

/// What the task does after a connection or a wait.
#[derive(Debug, PartialEq, Eq)]
enum NextStep {
    /// Wait, then dial. The wait is short if the last connection was stable.
    Wait { was_stable: bool },
    /// Dial at once.
    Dial,
    /// End the task.
    Stop,
}

impl<C: Connection> Task<C> {
    /// Connects again and again, to each address in turn, until the program is stopped. The pause
    /// between attempts doubles up to a limit, and is reset by a stable connection.
    async fn run(mut self) {
        let mut wait = self.limits.first_wait;
        for attempt in 0_usize.. {
            let addresses = self.addresses.borrow_and_update().clone();
            let Some(address) = addresses.get(attempt % addresses.len().max(1)).copied() else {
                if self.wait_for_address().await == NextStep::Stop {
                    return;
                }
                continue;
            };
            self.client.dial(address);
            let mut next = self.connection(address).await;
            if let NextStep::Wait { was_stable } = next {
                if was_stable {
                    wait = self.limits.first_wait;
                }
                next = self.pause(wait).await;
                wait = (2 * wait).min(self.limits.longest_wait);
            }
            if next == NextStep::Stop {
                return;
            }
        }
    }

    /// Waits for an address. There is none if the board's broker could not start: its port may then
    /// belong to another process.
    async fn wait_for_address(&mut self) -> NextStep {
        let reason = "its broker could not start".to_owned();
        drop(self.host.input(Input::Disconnected { reason }));
        loop {
            let next = self.pause(Duration::MAX).await;
            if next == NextStep::Stop || !self.addresses.borrow().is_empty() {
                return next;
            }
        }
    }

    /// One connection, from the dial to its end.
    async fn connection(&mut self, address: SocketAddr) -> NextStep {
        // The filters that the program subscribes to in a resumed session. rumqttd sends no
        // retained messages for them, so they are fetched before the program learns of SUBACK.
        let mut resubscribed = Vec::new();
        let mut online_since = None;
        let mut stop = None;
        loop {
            let event = match self.poll(&mut stop).await {
                Ok(event) => event,
                Err(next) => return next,
            };
            let mut events = VecDeque::from(self.client.take(event));
            while let Some(event) = events.pop_front() {
                if event == ClientEvent::Input(Input::Subscribed)
                    && self.restore(address, std::mem::take(&mut resubscribed)).await.is_err()
                {
                    // Close the connection, or the program would believe that nothing is retained.
                    events.extend(self.client.take(None));
                    continue;
                }
                let is_resumed =
                    event == ClientEvent::Input(Input::Connected { session_present: true });
                let disconnected = matches!(event, ClientEvent::Input(Input::Disconnected { .. }));
                if disconnected && stop.is_some() {
                    return NextStep::Stop;
                }
                if matches!(event, ClientEvent::Input(Input::Connected { .. })) {
                    online_since = Some(Instant::now());
                }
                let outputs = self.host.handle_event(event);
                for output in &outputs {
                    if is_resumed && let Output::Subscribe(filters) = output {
                        resubscribed.extend(filters.iter().map(|(filter, _)| filter.clone()));
                    }
                }
                self.client.outbox().push(outputs);
                if disconnected {
                    let was_stable = online_since
                        .is_some_and(|since| since.elapsed() >= self.limits.stable_after);
                    return NextStep::Wait { was_stable };
                }
            }
        }
    }

    /// Gives the program the retained messages that its broker does not send by itself.
    async fn restore(&mut self, address: SocketAddr, filters: Vec<Filter>) -> std::io::Result<()> {
        let Some(client) = &self.reads_retained_as else { return Ok(()) };
        if filters.is_empty() {
            return Ok(());
        }
        let answers = RetainedQuery::on_behalf_of(client, filters).ask(address).await?;
        for publish in answers.into_iter().flatten() {
            let outputs = self.host.input(Input::Message {
                topic: publish.topic,
                payload: publish.payload,
                retain: true,
            });
            self.client.outbox().push(outputs);
        }
        Ok(())
    }

    /// Waits for the next event of the connection, and executes commands meanwhile. `Ok(None)`
    /// means that the broker did not answer in time, and `Err` that the task gives this connection
    /// up.
    async fn poll(&mut self, stop: &mut Option<PoliteStop>) -> Result<Option<C::Event>, NextStep> {
        let Self { limits, host, client, addresses, commands, .. } = self;
        let (poll, outbox) = client.parts();
        tokio::pin!(poll);
        loop {
            if let Some(stop) = stop
                && !stop.disconnect_sent
                && outbox.is_idle()
            {
                stop.disconnect_sent = outbox.disconnect();
            }
            // `select!` also evaluates disabled branches, so `now` stands in for a missing time.
            let limit = stop.as_ref().map_or_else(Instant::now, |stop| stop.limit);
            let unanswered_since = outbox.unanswered_since();
            let answer_limit = unanswered_since.unwrap_or_else(Instant::now) + limits.answer;
            let deadline = if stop.is_none() { host.deadline() } else { None };
            let due = deadline.unwrap_or_else(Instant::now);
            tokio::select! {
                event = &mut poll => return Ok(Some(event)),
                command = commands.recv(), if stop.is_none() => match command {
                    Some(Command::Input(input)) => outbox.push(host.input(input)),
                    Some(Command::Publish(message)) => outbox.push(host.publish(message)),
                    Some(Command::RetryNow) => {}
                    Some(Command::Stop) if outbox.is_online() => {
                        let limit = Instant::now() + limits.stop;
                        *stop = Some(PoliteStop { limit, disconnect_sent: false });
                    }
                    Some(Command::Stop) | None => return Err(NextStep::Stop),
                },
                () = sleep_until(due), if deadline.is_some() => {
                    outbox.push(host.input(Input::Time));
                }
                () = sleep_until(limit), if stop.is_some() => return Err(NextStep::Stop),
                () = sleep_until(answer_limit), if unanswered_since.is_some() => {
                    return Ok(None);
                }
                Ok(()) = addresses.changed(), if !outbox.is_online() => return Err(NextStep::Dial),
            }
        }
    }

    /// Waits before dialling again.
    async fn pause(&mut self, wait: Duration) -> NextStep {
        let sleep = sleep(wait);
        tokio::pin!(sleep);
        loop {
            let deadline = self.host.deadline();
            let due = deadline.unwrap_or_else(Instant::now);
            tokio::select! {
                () = &mut sleep => return NextStep::Dial,
                () = sleep_until(due), if deadline.is_some() => drop(self.host.input(Input::Time)),
                command = self.commands.recv() => match command {
                    // Without a connection, the outputs cannot be sent. They come again with the next one.
                    Some(Command::Publish(message)) => drop(self.host.publish(message)),
                    Some(Command::Input(input)) => drop(self.host.input(input)),
                    Some(Command::RetryNow) => return NextStep::Dial,
                    Some(Command::Stop) | None => return NextStep::Stop,
                },
                Ok(()) = self.addresses.changed() => return NextStep::Dial,
            }
        }
    }
}
