//! Runs one connection through a [cable](crate::cable). It has the accepted stream `near`, the
//! dialled stream `far`, and a [`Forwarder`] for each direction. `far` is a pipe if the target is
//! in this process.
//!
//! A cut resets both streams. `early` has the bytes that were read from the dialer before the
//! target was dialled.
//!
//! ```text
//! dialer <--- near | Forwarder, out ---> | far ---> target
//!                  | <---- Forwarder, in |
//! ```

use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use parking_lot::Mutex;
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::time::timeout;

use super::event::{CableEventKind, Observer};
use super::forwarder::{ConnectionError, Forwarder, READ_BYTES};
use super::listener::{CableConnector, Target};
use super::shared_cable::{CableStatus, Contact, SharedCable};
use super::switchboard::{Routing, Switchboard};
use crate::cable::{CLOSED_BY_BOTH, CableState, ConnectionTracker, Direction};
use crate::net::handshakes::{Translator, dial_tls};
use crate::net::transport::dial::{self, DIAL_LIMIT};
use crate::net::transport::pipe::ClientInfo;
use crate::net::transport::stream::{ResettableStream, Stream};

/// How long the receiver of the last packet before a cut has to read it.
const LINGER_LIMIT: Duration = Duration::from_secs(10);
/// After the target has closed a connection, the dialer has this time to do the same. Then the
/// connection has ended anyway.
const CLOSING_TIME: Duration = Duration::from_millis(250);

pub(in crate::net) struct ProxiedConnection {
    /// See [`CableEvent::connection`](crate::net::CableEvent::connection).
    pub(in crate::net) number: u64,
    pub(in crate::net) status: watch::Receiver<CableStatus>,
    /// [`CableStatus::cuts`] when the connection was accepted. A change means that it is cut.
    pub(in crate::net) cuts_at_accept: u64,
    /// The stream to the target, if that was dialled already.
    pub(in crate::net) dialled: Option<Stream>,
    /// At a broker's public port, this can cut off the client or move it to another cable.
    pub(in crate::net) switchboard: Option<Switchboard>,
    pub(in crate::net) connector: CableConnector,
}

/// Reports the end of a connection when it is dropped, so also if the connection's task is aborted.
struct EndReport {
    observer: Observer,
    connection: u64,
    reason: Option<String>,
}

impl EndReport {
    /// Reports the end now, because `self` is dropped on return.
    fn send(mut self, reason: String) {
        self.reason = Some(reason);
    }
}

impl Drop for EndReport {
    fn drop(&mut self) {
        let reason = self.reason.take().unwrap_or_else(|| ConnectionError::Stopped.to_string());
        self.observer.report(self.connection, CableEventKind::Closed { reason });
    }
}

impl ProxiedConnection {
    /// Does the handshakes with a client that uses TLS, WebSocket or text, and then runs.
    pub(super) async fn run_with_handshakes(self, client: TcpStream, translator: &Translator) {
        let number = self.number;
        let observer = self.connector.observer.clone();
        let peer = client.peer_addr().ok();
        match translator.accept(client).await {
            Ok((near, translation)) => {
                tokio::join!(self.run(Stream::Pipe(near)), translation.run());
            }
            Err(reason) => {
                observer.report(number, CableEventKind::Opened { peer });
                observer.report(number, CableEventKind::Closed { reason });
            }
        }
    }

    /// Runs until the connection ends or is cut.
    pub(in crate::net) async fn run(mut self, near: Stream) {
        let mut early = BytesMut::new();
        if !self.choose_cable(&near, &mut early).await {
            return reset(near);
        }
        let number = self.number;
        let observer = self.connector.observer.clone();
        observer.report(number, CableEventKind::Opened { peer: near.client().address });
        let end_report = EndReport { observer, connection: number, reason: None };
        let mut status = self.status.clone();
        let cuts = self.cuts_at_accept;
        // `wait_for` returns a read guard. It must be gone before `select!` drops the forwarders,
        // which write the status.
        let cut = async { drop(status.wait_for(|status| status.cuts != cuts).await) };
        let mut far = None;
        let result = tokio::select! {
            biased;
            () = cut => Err(ConnectionError::Cut),
            result = self.connect_and_forward(&near, early, &mut far) => result,
        };

        let reason = match &result {
            Ok(()) => CLOSED_BY_BOTH.to_owned(),
            Err(error) => error.to_string(),
        };
        end_report.send(reason);
        // The receiver of the last packet gets no reset: that could destroy the packet.
        match (result, far) {
            (Ok(()) | Err(ConnectionError::ClosedByTarget), Some(far)) => {
                far.reset.store(false, Ordering::Release);
            }
            (Err(ConnectionError::CutAfter(Direction::In)), far) => {
                drop(far);
                near.linger(LINGER_LIMIT).await;
            }
            (Err(ConnectionError::CutAfter(Direction::Out)), Some(far)) => {
                reset(near);
                far.reset.store(false, Ordering::Release);
                far.stream.linger(LINGER_LIMIT).await;
            }
            _ => reset(near),
        }
    }

    /// Moves the connection of a program to that program's cable. Returns false if its client is
    /// cut off.
    async fn choose_cable(&mut self, near: &Stream, early: &mut BytesMut) -> bool {
        let Some(switchboard) = &self.switchboard else { return true };
        match switchboard.route(near, early).await {
            Routing::Public => true,
            Routing::Cut => false,
            Routing::Program(cable, observer) => {
                self.status = cable.watch();
                self.switchboard = None;
                self.connector.cable = cable;
                self.connector.observer = observer;
                self.connector.cable.count_attempt();
                let status = *self.status.borrow();
                self.cuts_at_accept = status.cuts;
                status.state != CableState::Cut
            }
        }
    }

    /// Dials the target as soon as the cable lets that pass, and forwards both directions until
    /// both ends have closed the connection. The dialled stream is left in `far`.
    async fn connect_and_forward(
        &mut self,
        near: &Stream,
        mut early: BytesMut,
        far: &mut Option<ResettableStream>,
    ) -> Result<(), ConnectionError> {
        self.wait_while_silent(near, &mut early).await?;
        let stream = self.connect_to_target(near).await?;
        let far = far.insert(ResettableStream { stream, reset: Arc::new(AtomicBool::new(true)) });
        let tracker = Mutex::new(ConnectionTracker::default());
        let out = Forwarder::new(near, &far.stream, Direction::Out, early, &tracker, self);
        let back =
            Forwarder::new(&far.stream, near, Direction::In, BytesMut::new(), &tracker, self);
        let forwarded = self.forward(out, back);
        let Some(switchboard) = &self.switchboard else { return forwarded.await };
        let client_id = || tracker.lock().client().cloned();
        tokio::select! {
            result = forwarded => result,
            () = switchboard.until_cut(self.number, client_id) => Err(ConnectionError::Cut),
        }
    }

    /// Opens the stream to the target, or to a stand-in while the cable refuses each CONNECT.
    async fn connect_to_target(&mut self, near: &Stream) -> Result<Stream, ConnectionError> {
        let target = self.connector.target.borrow().clone();
        self.connector.cable.set_contact(self.number, Contact::Waiting);
        let dialled = match self.dialled.take() {
            Some(dialled) => Ok(dialled),
            None if self.connector.cable.refuses() => Ok(super::refusal::unavailable_broker()),
            None => dial_target(&self.connector.cable, &target, &near.client()).await,
        };
        let reason = match dialled {
            Ok(stream) => return Ok(stream),
            Err(reason) => reason,
        };
        self.connector.cable.set_contact(self.number, Contact::Failed(reason.clone()));
        // The dialer cannot learn of the failure while the cable is silent.
        match self.status.wait_for(|status| status.state != CableState::Silent).await {
            Ok(_) => Err(ConnectionError::Unreachable(reason)),
            Err(_) => Err(ConnectionError::Stopped),
        }
    }

    /// Forwards both directions until they have ended.
    async fn forward(
        &self,
        out: Forwarder<'_>,
        back: Forwarder<'_>,
    ) -> Result<(), ConnectionError> {
        let mut out = pin!(out.run());
        let mut back = pin!(back.run());
        let (ended, result) = tokio::select! {
            biased;
            result = &mut out => (Direction::Out, result),
            result = &mut back => (Direction::In, result),
        };
        if let (Direction::Out, Ok(())) | (_, Err(ConnectionError::ResetByDialer(_))) =
            (ended, &result)
        {
            // An event without bytes says that the dialer has closed first.
            let end = CableEventKind::Forwarded { direction: Direction::Out, bytes: Bytes::new() };
            self.connector.observer.report(self.number, end);
        }
        result?;
        if ended == Direction::Out {
            return back.await;
        }
        loop {
            match timeout(CLOSING_TIME, &mut out).await {
                Ok(result) => return result,
                // A fault may hold packets of the dialer back, or its end of the connection.
                Err(_) if !self.status.borrow().clear => {}
                Err(_) => return Err(ConnectionError::ClosedByTarget),
            }
        }
    }

    /// Waits while the cable is silent, and reads up to [`READ_BYTES`] into `early`. If the dialer
    /// gives up in the meantime, this fails: its bytes must not reach the target after the repair.
    async fn wait_while_silent(
        &mut self,
        near: &Stream,
        early: &mut BytesMut,
    ) -> Result<(), ConnectionError> {
        if self.status.borrow().state != CableState::Silent {
            return Ok(());
        }
        while self.status.borrow().state == CableState::Silent {
            tokio::select! {
                biased;
                changed = self.status.changed() => changed.map_err(|_| ConnectionError::Stopped)?,
                ready = near.readable(), if early.len() < READ_BYTES => {
                    ready?;
                    read_early(near, early)?;
                }
            }
        }
        read_early(near, early)
    }
}

pub(in crate::net) fn reset(stream: Stream) {
    stream.reset_when_dropped();
    drop(stream);
}

/// Connects a client to a target of `cable`, within [`DIAL_LIMIT`]. The error says why that failed.
pub(in crate::net) async fn dial_target(
    cable: &SharedCable,
    target: &Target,
    client: &ClientInfo,
) -> Result<Stream, String> {
    let dialled = async {
        match target {
            Target::Nowhere => Err("the target is not running".to_owned()),
            Target::Local(connector, port) => {
                let client = ClientInfo { port: *port, ..client.clone() };
                connector.connect(client).await.map(Stream::Pipe)
            }
            Target::Addr(address) => dial::dial_addr(*address).await.map(Stream::Tcp),
            Target::Host(address) => dial::dial(address, None).await.map(Stream::Tcp),
            Target::Tls(address, tls) => {
                let stream = dial::dial(address, None).await?;
                let dialled =
                    Box::pin(dial_tls(stream, &address.host, Arc::clone(tls), cable.tls_side(tls)));
                let (pipe, translation) = dialled.await?;
                // The task ends soon after the pipe.
                tokio::spawn(translation.run());
                Ok(Stream::Pipe(pipe))
            }
        }
    };
    timeout(DIAL_LIMIT, dialled).await.unwrap_or_else(|_| Err("no answer".to_owned()))
}

/// Appends what the dialer has sent, without waiting. Fails if it has closed the connection.
fn read_early(near: &Stream, early: &mut BytesMut) -> Result<(), ConnectionError> {
    early.reserve(READ_BYTES);
    match near.try_read(early) {
        Ok(0) => Err(ConnectionError::Broken(io::ErrorKind::UnexpectedEof.into())),
        Ok(_) => Ok(()),
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(()),
        Err(error) => Err(error.into()),
    }
}
