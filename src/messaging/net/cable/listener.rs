//! Accepts the connections of a cable. Each connection is forwarded with the faults that are set on
//! a [`SharedCable`], and its packets are reported to an [`Observer`].
//!
//! ```text
//! dialer ---> listener [ ProxiedConnection, … ] ---> target
//!                  ^ SharedCable            \---> Observer
//! ```
//!
//! A cable can have several listeners: the cable at a board's public ports has one for each port.

use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::sync::Arc;

use tokio::net::TcpStream;
use tokio::sync::watch;

use super::event::Observer;
use super::proxied_connection::{ProxiedConnection, reset};
use super::shared_cable::SharedCable;
use super::switchboard::Switchboard;
use crate::broker::Address;
use crate::broker::transport::BridgeTls;
use crate::cable::CableState;
use crate::net::broker::inbox::LocalConnector;
use crate::net::handshakes::Translator;
use crate::net::http::client::Connector;
use crate::net::transport::accept::Server;
use crate::net::transport::pipe::Pipe;
use crate::net::transport::stream::Stream;

/// Where a cable forwards its connections to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Target {
    /// Each new connection is reset.
    Nowhere,
    /// A broker in this process, which is reached without a socket, and the port whose rules apply:
    /// see [`AccessRules::at`](crate::broker::AccessRules::at).
    Local(LocalConnector, Option<u16>),
    Addr(SocketAddr),
    /// A host by its name, which is looked up for each connection.
    Host(Address),
    /// A host that wants TLS. The cable gets plain MQTT, and encrypts it towards the host.
    Tls(Address, Arc<BridgeTls>),
}

/// A cable and the target that it leads to. Clones are the same cable.
#[derive(Clone)]
pub struct CableConnector {
    pub cable: SharedCable,
    /// Where the cable leads now.
    pub target: watch::Receiver<Target>,
    pub observer: Observer,
}

impl CableConnector {
    fn is_cut(&self) -> bool {
        self.cable.watch().borrow().state == CableState::Cut
    }

    /// A connection that was accepted now; none while the cable is cut.
    pub(super) fn new_connection(
        &self,
        switchboard: Option<Switchboard>,
    ) -> Option<ProxiedConnection> {
        self.cable.count_attempt();
        let status = self.cable.watch();
        let current = *status.borrow();
        if current.state == CableState::Cut {
            return None;
        }
        Some(ProxiedConnection {
            number: self.observer.next_connection(),
            status,
            cuts_at_accept: current.cuts,
            dialled: None,
            switchboard,
            connector: self.clone(),
        })
    }

    /// Serves a client that the listener has accepted, until its connection ends.
    async fn serve(
        self,
        client: TcpStream,
        translator: Option<Arc<Translator>>,
        switchboard: Option<Switchboard>,
    ) {
        if let Some(translator) = &translator
            && translator.is_http()
        {
            return self.answer_requests(client, translator).await;
        }
        let Some(connection) = self.new_connection(switchboard) else {
            return reset(Stream::Tcp(client));
        };
        match translator {
            None => connection.run(Stream::Tcp(client)).await,
            Some(translator) => connection.run_with_handshakes(client, &translator).await,
        }
    }

    /// Serves a client with HTTP. The server stands for a part of the broker, so it answers only
    /// while that runs.
    async fn answer_requests(self, client: TcpStream, translator: &Translator) {
        let mut target = self.target.clone();
        if self.is_cut() || *target.borrow() == Target::Nowhere {
            self.cable.count_attempt();
            return reset(Stream::Tcp(client));
        }
        let has_ended = async {
            // Without a listener, the target stays as it is.
            if target.wait_for(|target| *target == Target::Nowhere).await.is_err() {
                std::future::pending::<()>().await;
            }
        };
        tokio::select! {
            () = has_ended => {}
            answered = translator.answer(client, self.for_http()) => {
                if let Err(reason) = answered {
                    tracing::debug!(reason, "a client with HTTP was not accepted");
                }
            }
        }
    }

    /// Opens the MQTT connections of HTTP requests.
    fn for_http(self) -> Connector {
        Arc::new(move |client| {
            let connection = self.new_connection(None);
            Box::pin(async move {
                let connection = connection.ok_or("the cable is cut")?;
                let (near, far) = Pipe::pair_for(client);
                // The task ends when the request drops its end of the pipe.
                tokio::spawn(connection.run(Stream::Pipe(far)));
                Ok(Stream::Pipe(near))
            })
        })
    }
}

/// The handle of a cable's listener and its task. Dropping the handle ends the task and its
/// connections soon afterwards.
#[derive(Debug)]
pub struct CableListener {
    server: Server,
    target: watch::Sender<Target>,
}

impl CableListener {
    /// Listens on a free port of loopback, in the current tokio runtime.
    ///
    /// # Errors
    /// When the system gives no port on loopback.
    pub fn start(cable: SharedCable, target: Target, observer: Observer) -> io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        Self::listen(listener, None, None, cable, target, observer)
    }

    /// Starts with an open TCP listener, in the current tokio runtime. The translator is for
    /// clients with TLS or WebSocket: the cable gets plain MQTT.
    ///
    /// A broker's public port, which many clients share, also has a switchboard to tell them apart.
    ///
    /// # Errors
    /// When the listener cannot be used.
    pub fn listen(
        listener: TcpListener,
        translator: Option<Arc<Translator>>,
        switchboard: Option<Switchboard>,
        cable: SharedCable,
        target: Target,
        observer: Observer,
    ) -> io::Result<Self> {
        let (target_sender, target) = watch::channel(target);
        let connector = CableConnector { cable, target, observer };
        let server = Server::start(listener, "cable", move |client| {
            connector.clone().serve(client, translator.clone(), switchboard.clone())
        })?;
        Ok(Self { server, target: target_sender })
    }

    /// The address to dial to reach the target.
    pub fn address(&self) -> SocketAddr {
        self.server.address
    }

    /// Changes the target of new connections.
    pub fn set_target(&self, target: Target) {
        self.target.send_replace(target);
    }

    /// Closes the listener; its port is free when this returns. Open connections continue.
    pub async fn stop_listening(&self) {
        self.server.stop_listening().await;
    }

    /// Whether it still listens or has open connections.
    pub fn is_running(&self) -> bool {
        self.server.is_running()
    }

    /// Ends all connections and closes the listener. Both have happened when this returns.
    ///
    /// # Panics
    /// When the listener's task panicked, which is a defect.
    pub async fn stop(self) {
        self.server.stop().await;
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use crate::net::cable::event::{CableEvent, CableEventKind};

    #[tokio::test]
    async fn a_stopped_cable_reports_the_end_of_its_connections() {
        let broker = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a port");
        let target = Target::Addr(broker.local_addr().expect("an address"));
        let (sender, mut events) = tokio::sync::mpsc::unbounded_channel();
        let on_event = Arc::new(move |event: CableEvent| sender.send(event.kind).expect("sent"));
        let observer = Observer { on_event, ..Observer::disabled() };
        let cable = CableListener::start(SharedCable::default(), target, observer).expect("a port");

        let _client = std::net::TcpStream::connect(cable.address()).expect("it connects");
        assert_matches!(events.recv().await, Some(CableEventKind::Opened { .. }));
        cable.stop().await;
        assert_matches!(events.try_recv(), Ok(CableEventKind::Closed { .. }));
    }
}
