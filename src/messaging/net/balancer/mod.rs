//! Runs a load balancer on real sockets: it forwards each new connection to one of its brokers, and
//! checks their health. [`crate::balancer`] decides which broker is healthy and which is next.
//!
//! The balancer does not read the packets that it forwards. It reaches each broker through a cable.
//!
//! ```text
//! client ---> listener ---> SharedCable ---> broker 1 <---+
//!                      \--> SharedCable ---> broker 2 <---+--- a check of each, again and again
//!                                                              (CONNECT, SUBSCRIBE, PUBLISH)
//! ```

mod http;

use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, SystemTime};

use parking_lot::Mutex;
use tokio::net::TcpStream;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep, timeout};

use super::cable::listener::{CableConnector, Target};
use super::cable::proxied_connection::{ProxiedConnection, dial_target, reset};
use super::handshakes::Translator;
use super::transport::accept::Server;
use super::transport::pipe::ClientInfo;
use super::transport::query::{self, QueryClient};
use super::transport::stream::Stream;
use crate::balancer::{CHECK_CLIENT, Check, Selection};
use crate::broker::transport::BridgeTls;
use crate::cable::{CableCommand, CableState};
use crate::mqtt::packet::{Notice, Publish, Subscribe};
use crate::mqtt::{Filter, Message, Packet, PacketId, QoS, Reason, Topic};
use crate::os::freeze::FreezeGate;

/// Gets a sentence for the log when a broker becomes healthy or unhealthy, or a client is refused.
pub type ChangeHandler = Arc<dyn Fn(String) + Send + Sync>;

pub struct BalancerOptions {
    /// The brokers, in the order in which it tries them.
    pub brokers: Vec<BalancedBroker>,
    /// Ends the TLS of clients. Without it, their bytes go to the brokers as they are.
    pub translator: Option<Arc<Translator>>,
    /// Whether clients go to the brokers in turn.
    pub round_robin: bool,
    /// How often it checks each broker. A check may take half of this time.
    pub check_every: Duration,
    /// Where it answers HTTP.
    pub http: Option<TcpListener>,
    pub on_change: ChangeHandler,
}

pub struct BalancedBroker {
    pub name: String,
    pub connector: CableConnector,
    /// How the balancer itself connects, if the broker wants TLS.
    pub tls: Option<Arc<BridgeTls>>,
}

/// The handle of a balancer. Dropping it ends the balancer and its connections soon afterwards.
pub struct Balancer {
    server: Server,
    freeze_gate: FreezeGate,
    state: Arc<BalancerState>,
    /// The checks, and the HTTP server.
    tasks: JoinSet<()>,
    /// The same tasks, to see whether they still run.
    handles: Vec<AbortHandle>,
}

/// The brokers of a balancer, shared by its tasks.
pub(crate) struct BalancerState {
    pub(super) brokers: Vec<Broker>,
    pub(super) selection: Mutex<Selection>,
    translator: Option<Arc<Translator>>,
    check_every: Duration,
    on_change: ChangeHandler,
    /// Why the last TLS handshake has failed.
    last_refusal: Mutex<String>,
}

pub(super) struct Broker {
    pub(super) options: BalancedBroker,
    /// How many clients are connected with it.
    pub(super) clients: AtomicUsize,
}

impl Balancer {
    /// Starts a balancer on a free port of loopback, in the current tokio runtime.
    ///
    /// # Errors
    /// When the system gives no port on loopback.
    pub fn start(options: BalancerOptions) -> io::Result<Self> {
        Self::listen(TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?, options)
    }

    /// Starts with an open TCP listener.
    ///
    /// # Errors
    /// When a listener cannot be used.
    pub fn listen(listener: TcpListener, options: BalancerOptions) -> io::Result<Self> {
        let BalancerOptions { brokers, translator, round_robin, check_every, http, on_change } =
            options;
        let selection = Mutex::new(Selection::new(brokers.len(), round_robin));
        let brokers =
            brokers.into_iter().map(|options| Broker { options, clients: AtomicUsize::new(0) });
        let brokers = brokers.collect();
        let last_refusal = Mutex::default();
        let state =
            BalancerState { brokers, selection, translator, check_every, on_change, last_refusal };
        let state = Arc::new(state);
        let freeze_gate = FreezeGate::default();
        let mut tasks = JoinSet::new();
        let mut handles = Vec::new();
        for broker in 0..state.brokers.len() {
            let checks = Arc::clone(&state).check_periodically(broker);
            handles.push(tasks.spawn(freeze_gate.clone().run(checks)));
        }
        if let Some(listener) = http {
            let answers = http::serve(listener, Arc::clone(&state))?;
            handles.push(tasks.spawn(freeze_gate.clone().run(answers)));
        }
        let gate = freeze_gate.clone();
        let shared = Arc::clone(&state);
        let handle = move |client| gate.clone().run(Arc::clone(&shared).forward(client));
        let server = Server::start(listener, "balancer", handle)?;
        Ok(Self { server, freeze_gate, state, tasks, handles })
    }

    /// Where it accepts connections.
    pub fn address(&self) -> SocketAddr {
        self.server.address
    }

    /// Whether each broker gets new clients.
    pub fn are_well(&self) -> Vec<bool> {
        self.state.selection.lock().health().iter().map(crate::balancer::Health::is_well).collect()
    }

    /// Whether one of its tasks has ended by itself, which only happens after a defect.
    pub fn has_ended(&self) -> bool {
        !self.server.is_running() || self.handles.iter().any(AbortHandle::is_finished)
    }

    /// Suspends all tasks of the balancer without closing a connection, or resumes them.
    pub fn freeze(&self, frozen: bool) {
        self.freeze_gate.freeze(frozen);
    }

    /// Ends all connections and closes the port. Both have happened when this returns.
    ///
    /// # Panics
    /// When the balancer's task panicked, which is a defect.
    pub async fn stop(mut self) {
        self.tasks.shutdown().await;
        self.server.stop().await;
    }
}

impl BalancerState {
    /// Forwards a connection until it ends. If a broker does not accept it, the next one gets it.
    /// If none does, the connection is reset.
    async fn forward(self: Arc<Self>, client: TcpStream) {
        let (client, ends_tls) = match &self.translator {
            None => (Stream::Tcp(client), false),
            Some(translator) => match translator.accept(client).await {
                Ok((pipe, translation)) => {
                    // The task ends soon after the pipe.
                    tokio::spawn(translation.run());
                    (Stream::Pipe(pipe), true)
                }
                Err(reason) => return self.report_refusal(&reason),
            },
        };
        let order = self.selection.lock().order();
        for broker in order.into_iter().map(|broker| &self.brokers[broker]) {
            let connector = &broker.options.connector;
            let status = connector.cable.watch();
            let current = *status.borrow();
            if current.state != CableState::Whole {
                continue;
            }
            let target = if ends_tls { broker.target() } else { connector.target.borrow().clone() };
            let Ok(dialled) = dial_target(&connector.cable, &target, &client.client()).await else {
                continue;
            };
            let connection = ProxiedConnection {
                number: connector.observer.next_connection(),
                status,
                cuts_at_accept: current.cuts,
                dialled: Some(dialled),
                switchboard: None,
                connector: connector.clone(),
            };
            broker.clients.fetch_add(1, Ordering::Relaxed);
            connection.run(client).await;
            broker.clients.fetch_sub(1, Ordering::Relaxed);
            return;
        }
        reset(client);
    }

    /// A client that is refused tries again and again, so a reason is reported only if it differs
    /// from the last one.
    fn report_refusal(&self, reason: &str) {
        let last = std::mem::replace(&mut *self.last_refusal.lock(), reason.to_owned());
        if last != reason {
            (self.on_change)(format!("a client was refused: {reason}"));
        }
    }

    /// Checks the health of the broker with this index for ever, and reports each change.
    async fn check_periodically(self: Arc<Self>, index: usize) {
        let broker = &self.brokers[index];
        // A broker that has never passed a check in plain MQTT may be waiting for a TLS handshake.
        let mut may_want_tls = broker.options.tls.is_none();
        loop {
            let started = Instant::now();
            let check = check(broker, self.check_every / 2).await;
            let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
            may_want_tls &= !matches!(check, Check::Passed { .. });
            let help = if may_want_tls && matches!(check, Check::NoAnswer(_)) {
                "; if it uses TLS, give it a `cafile`"
            } else {
                ""
            };
            let change = self.selection.lock().checked(index, now, check);
            if let Some(change) = change {
                (self.on_change)(format!("{} {}{help}", broker.options.name, change.text));
                if change.ends_connections {
                    broker.options.connector.cable.apply(CableCommand::Reset);
                }
            }
            sleep(self.check_every.saturating_sub(started.elapsed())).await;
        }
    }
}

impl Broker {
    /// Where to send plain MQTT for this broker: the target of its cable, with TLS if it wants
    /// that.
    fn target(&self) -> Target {
        match (self.options.connector.target.borrow().clone(), &self.options.tls) {
            (Target::Host(address), Some(tls)) => Target::Tls(address, Arc::clone(tls)),
            (target, _) => target,
        }
    }
}

/// Checks the health of a broker within `limit`. A cable that is cut or silent fails the check, but
/// faults that act on single packets do not affect it.
async fn check(broker: &Broker, limit: Duration) -> Check {
    let started = Instant::now();
    let connector = &broker.options.connector;
    if connector.cable.watch().borrow().state != CableState::Whole {
        return Check::Unreachable("the cable is cut".to_owned());
    }
    let target = broker.target();
    let client = ClientInfo::default();
    let dialled = dial_target(&connector.cable, &target, &client);
    let stream = match timeout(limit, dialled).await {
        Ok(Ok(stream)) => stream,
        Ok(Err(why)) => return Check::Unreachable(why),
        Err(_) => return Check::Unreachable("no answer".to_owned()),
    };
    let time_left = limit.saturating_sub(started.elapsed());
    match timeout(time_left, round_trip(stream, &broker.options.name)).await {
        Ok(Ok(())) => Check::Passed { took: started.elapsed() },
        Ok(Err(error)) => Check::NoAnswer(error.to_string()),
        Err(_) => Check::NoAnswer("the message did not come back".to_owned()),
    }
}

/// Connects to the broker called `name`, subscribes, publishes, and waits for the message.
async fn round_trip(stream: Stream, name: &str) -> io::Result<()> {
    let mut client =
        QueryClient::new(stream, query::connect(&format!("{CHECK_CLIENT}{name}"))).await?;
    if let Packet::ConnAck(answer) = client.receive().await? {
        match answer.reason {
            // The broker works, and has passwords, which the balancer does not know.
            Reason::NotAuthorized | Reason::BadUserNameOrPassword => return Ok(()),
            reason if reason.is_error() => return Err(query::refusal(reason)),
            _ => {}
        }
    }
    // Clients that subscribe to `#` do not get topics with a `$`.
    let topic = format!("$health/{name}/ping");
    let filter = Filter::parse(&topic).map_err(io::Error::other)?;
    let topic = Topic::parse(&topic).map_err(io::Error::other)?;
    let subscribe = Subscribe::new(PacketId::MIN, vec![(filter, QoS::AtMostOnce.into())]);
    client.send(&Packet::Subscribe(subscribe)).await?;
    while !matches!(client.next().await?, Packet::SubAck(_)) {}
    let ping = Message::new(topic, "ping", QoS::AtMostOnce, false);
    client.send(&Packet::Publish(Publish::of(&ping, None))).await?;
    while !matches!(client.next().await?, Packet::Publish(_)) {}
    client.send(&Packet::Disconnect(Notice::default())).await
}
