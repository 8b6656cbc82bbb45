//! Starts the tasks that accept a broker's clients and that dial for its bridges. They report to
//! the [owner](super::owner), which keeps them in [`Tasks`], so that it can freeze them together
//! and end them before it ends.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use tokio::net::{TcpListener, TcpStream};
use tokio::task::{AbortHandle, JoinSet};

use super::inbox::{Inbox, InternalEvent, InternalSender, LocalConnector, NetworkEvent};
use super::ports::Listener;
use crate::broker::transport::BridgeTls;
use crate::broker::{Address, BridgeNumber, Input};
use crate::mqtt::packet::ProtocolLevel;
use crate::net::handshakes::{Translator, dial_tls};
use crate::net::join::resume_panic;
use crate::net::transport::accept::accept;
use crate::net::transport::dial::dial;
use crate::net::transport::stream::Stream;
use crate::net::transport::tls::Side;
use crate::net::transport::tls_websocket::Translation;
use crate::os::freeze::FreezeGate;

#[derive(Default)]
pub(super) struct Tasks {
    pub(in crate::net) listeners: JoinSet<()>,
    pub(super) dials: JoinSet<()>,
    pub(in crate::net) connections: JoinSet<()>,
    /// Whether connections are reset when their tasks end.
    pub(super) killed: Arc<AtomicBool>,
    pub(in crate::net) freeze_gate: FreezeGate,
}

impl Tasks {
    /// Starts a task that accepts connections.
    pub(super) fn listen(
        &mut self,
        listener: Listener,
        name: String,
        inbox: Inbox,
        internal_sender: InternalSender,
    ) -> AbortHandle {
        let Listener { socket, translator } = listener;
        match translator {
            None => self.listen_plain(socket, name, inbox),
            Some(translator) => {
                self.listen_with_handshakes(socket, name, translator, inbox, internal_sender)
            }
        }
    }

    fn listen_plain(&mut self, listener: TcpListener, name: String, inbox: Inbox) -> AbortHandle {
        self.listeners.spawn(self.freeze_gate.clone().run(async move {
            loop {
                let stream = accept(&listener, &name).await;
                let event =
                    NetworkEvent::Accepted { stream: Stream::Tcp(stream), translation: None };
                if !inbox.send(event).await {
                    return;
                }
            }
        }))
    }

    /// Accepts clients with TLS, WebSocket, HTTP or lines of text. Each handshake has its own task,
    /// so a slow client delays no other.
    fn listen_with_handshakes(
        &mut self,
        listener: TcpListener,
        name: String,
        translator: Arc<Translator>,
        inbox: Inbox,
        internal_sender: InternalSender,
    ) -> AbortHandle {
        self.listeners.spawn(self.freeze_gate.clone().run(async move {
            let mut handshakes = JoinSet::new();
            loop {
                let stream = tokio::select! {
                    Some(ended) = handshakes.join_next() => {
                        resume_panic(ended);
                        continue;
                    }
                    stream = accept(&listener, &name) => stream,
                };
                let translator = Arc::clone(&translator);
                let inbox = inbox.clone();
                let internal_sender = internal_sender.clone();
                handshakes.spawn(async move {
                    let client = stream.peer_addr().ok();
                    if let Err(reason) = admit_client(stream, &translator, inbox).await {
                        internal_sender.send(InternalEvent::Refused { client, reason });
                    }
                });
            }
        }))
    }

    /// Starts a task that dials for a bridge, and sends the result to the owner.
    pub(in crate::net) fn dial(&mut self, dial: Dial, internal_sender: InternalSender) {
        self.dials.spawn(self.freeze_gate.clone().run(async move {
            let Dial { bridge, level, .. } = dial;
            internal_sender.send(match dial.run().await {
                Ok((stream, translation)) => {
                    InternalEvent::Dialled { bridge, stream, level, translation }
                }
                Err(reason) => InternalEvent::Input(Input::DialFailed { bridge, reason }),
            });
        }));
    }
}

/// Does the handshakes with a client and hands its connection to the owner, or answers its HTTP
/// requests. The error says why the client was refused.
async fn admit_client(
    stream: TcpStream,
    translator: &Translator,
    inbox: Inbox,
) -> Result<(), String> {
    if translator.is_http() {
        return translator.answer(stream, LocalConnector(inbox).for_http()).await;
    }
    let (pipe, translation) = translator.accept(stream).await?;
    let event =
        NetworkEvent::Accepted { stream: Stream::Pipe(pipe), translation: Some(translation) };
    if !inbox.send(event).await {
        tracing::trace!("a client of a broker that has ended");
    }
    Ok(())
}

/// What a bridge dials.
pub(super) struct Dial {
    pub(in crate::net) bridge: BridgeNumber,
    pub(in crate::net) level: ProtocolLevel,
    pub(in crate::net) address: Address,
    /// The cable to dial instead. It gets plain MQTT, and does any TLS towards the remote broker
    /// itself.
    pub(in crate::net) routed: Option<SocketAddr>,
    pub(in crate::net) tls: Option<Arc<BridgeTls>>,
}

impl Dial {
    async fn run(self) -> Result<(Stream, Option<Translation>), String> {
        let stream = dial(&self.address, self.routed).await?;
        if self.routed.is_none()
            && let Some(tls) = self.tls
        {
            let (pipe, translation) =
                dial_tls(stream, &self.address.host, tls, Side::Bridge).await?;
            return Ok((Stream::Pipe(pipe), Some(translation)));
        }
        Ok((Stream::Tcp(stream), None))
    }
}
