//! The tasks that a broker's owner task starts, and ends before it ends. They use sockets and
//! channels; only the owner task has the broker.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use tokio::net::TcpListener;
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
use crate::net::transport::tls_websocket::Relay;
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
        (listener, translator): Listener,
        name: String,
        (inbox, internal_sender): (Inbox, InternalSender),
    ) -> AbortHandle {
        match translator {
            None => self.listen_plain(listener, name, inbox),
            Some(translator) => {
                self.listen_outside(listener, name, translator, (inbox, internal_sender))
            }
        }
    }

    fn listen_plain(&mut self, listener: TcpListener, name: String, inbox: Inbox) -> AbortHandle {
        self.listeners.spawn(self.freeze_gate.clone().run(async move {
            loop {
                let stream = accept(&listener, &name).await;
                let event = NetworkEvent::Accepted { stream: Stream::Tcp(stream), relay: None };
                if !inbox.send(event).await {
                    return;
                }
            }
        }))
    }

    /// Each handshake has its own task, so a slow client delays no other.
    fn listen_outside(
        &mut self,
        listener: TcpListener,
        name: String,
        translator: Arc<Translator>,
        (inbox, internal_sender): (Inbox, InternalSender),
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
                let (translator, inbox) = (Arc::clone(&translator), inbox.clone());
                let internal_sender = internal_sender.clone();
                handshakes.spawn(async move {
                    let client = stream.peer_addr().ok();
                    if translator.is_http() {
                        let answered = translator.answer(stream, LocalConnector(inbox).for_http());
                        if let Err(reason) = answered.await {
                            internal_sender.send(InternalEvent::Refused { client, reason });
                        }
                        return;
                    }
                    match translator.accept(stream).await {
                        Ok((pipe, relay)) => {
                            let (stream, relay) = (Stream::Pipe(pipe), Some(relay));
                            if !inbox.send(NetworkEvent::Accepted { stream, relay }).await {
                                tracing::trace!("a client of a broker that has ended");
                            }
                        }
                        Err(reason) => {
                            internal_sender.send(InternalEvent::Refused { client, reason });
                        }
                    }
                });
            }
        }))
    }

    /// Starts a task that dials for a bridge, and sends the result to the owner.
    pub(in crate::net) fn dial(&mut self, dial: Dial, internal_sender: InternalSender) {
        self.dials.spawn(self.freeze_gate.clone().run(async move {
            let (bridge, level) = (dial.bridge, dial.level);
            internal_sender.send(match dial.run().await {
                Ok((stream, relay)) => InternalEvent::Dialled { bridge, stream, level, relay },
                Err(reason) => InternalEvent::Input(Input::DialFailed { bridge, reason }),
            });
        }));
    }
}

/// What a bridge dials.
pub(super) struct Dial {
    pub(in crate::net) bridge: BridgeNumber,
    pub(in crate::net) level: ProtocolLevel,
    pub(in crate::net) address: Address,
    /// The cable to dial instead. It does TLS where it leaves the lab.
    pub(in crate::net) routed: Option<SocketAddr>,
    pub(in crate::net) tls: Option<Arc<BridgeTls>>,
}

impl Dial {
    async fn run(self) -> Result<(Stream, Option<Relay>), String> {
        let stream = dial(&self.address, self.routed).await?;
        let Some(tls) = self.tls.filter(|_| self.routed.is_none()) else {
            return Ok((Stream::Tcp(stream), None));
        };
        let (pipe, relay) = dial_tls(stream, &self.address.host, tls).await?;
        Ok((Stream::Pipe(pipe), Some(relay)))
    }
}
