//! The driver's second MQTT client, which does not use rumqttc. It serves programs with MQTT 5, and
//! the console's imitations of `mosquitto_pub` and `mosquitto_sub`.
//!
//! rumqttc has a separate client for MQTT 5, and none for MQTT 3.1. So this file takes the
//! [`Session`] that simulated clients use for packet ids and handshakes, and adds a socket and
//! keep-alive pings.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};

use super::client::{ClientEvent, UNANSWERED, describe_io};
use super::{Connection, Outbox};
use crate::mqtt::Packet;

use crate::mqtt::packet::{Connect, ProtocolLevel};
use crate::net::QueryClient;
use crate::program::Output;
use crate::program::session::Session;

/// The connection of one program.
pub(super) struct SessionClient {
    wire: Wire,
    outbox: SessionOutbox,
}

/// The socket of the current connection, and its pings. It knows nothing of the session.
struct Wire {
    address: SocketAddr,
    connect: Connect,
    socket: Option<QueryClient>,
    packets: mpsc::UnboundedReceiver<Packet>,
    keep_alive: Duration,
    ping_at: Instant,
    /// Whether the last PINGREQ has no answer yet.
    is_pinging: bool,
}

/// The session, and the packets on their way to the socket.
pub(super) struct SessionOutbox {
    session: Session,
    packets: mpsc::UnboundedSender<Packet>,
    /// Since when the broker has owed an answer.
    waiting_since: Option<Instant>,
}

impl SessionClient {
    pub(super) fn new(session: Session) -> Self {
        let (sender, packets) = mpsc::unbounded_channel();
        let wire = Wire {
            // Placeholders: `dial` sets them before the first poll.
            address: SocketAddr::from((Ipv4Addr::LOCALHOST, 0)),
            connect: Connect::unknown(ProtocolLevel::V5),
            socket: None,
            packets,
            keep_alive: session.keep_alive,
            ping_at: Instant::now(),
            is_pinging: false,
        };
        Self { wire, outbox: SessionOutbox { session, packets: sender, waiting_since: None } }
    }
}

impl Connection for SessionClient {
    type Event = io::Result<Packet>;
    type Outbox = SessionOutbox;

    fn dial(&mut self, address: SocketAddr) {
        // Discard the packets that were meant for the last connection.
        while self.wire.packets.try_recv().is_ok() {}
        self.wire.address = address;
        self.wire.socket = None;
        self.wire.connect = self.outbox.session.connect();
        self.outbox.watch_answer(false);
    }

    fn parts(&mut self) -> (impl Future<Output = Self::Event> + Send, &mut Self::Outbox) {
        (self.wire.next(), &mut self.outbox)
    }

    fn outbox(&mut self) -> &mut Self::Outbox {
        &mut self.outbox
    }

    /// Gives a received packet to the session, or ends the connection after a refusal, an error or
    /// a timeout (`None`). Returns what the program must learn.
    fn take(&mut self, event: Option<Self::Event>) -> Vec<ClientEvent> {
        let outbox = &mut self.outbox;
        let end = match event {
            Some(Ok(Packet::ConnAck(answer))) if answer.reason.is_error() => {
                Some(super::describe_refusal(answer.reason, outbox.session.link.username.is_some()))
            }
            Some(Ok(Packet::Disconnect(notice))) => {
                Some(format!("the broker closed the connection: {}", notice.reason))
            }
            // Without its subscriptions the program would wait for ever.
            Some(Ok(Packet::SubAck(answers)))
                if answers.reasons.iter().any(|reason| reason.is_error()) =>
            {
                Some("the broker refused a subscription: check its access rules".to_owned())
            }
            Some(Ok(packet)) => {
                let answered = outbox.session.is_answer(&packet);
                let answers = outbox.session.packet(packet);
                outbox.send(answers);
                outbox.watch_answer(answered);
                None
            }

            Some(Err(error)) => Some(describe_io(&error, self.wire.address)),
            None => Some(UNANSWERED.to_owned()),
        };
        if let Some(reason) = end {
            self.wire.socket = None;
            outbox.session.disconnected(&reason);
            outbox.watch_answer(false);
        }
        outbox.session.take_events().into_iter().map(ClientEvent::Input).collect()
    }
}

impl Wire {
    /// Connects if necessary, sends what is to be sent, and returns the next packet of the broker.
    async fn next(&mut self) -> io::Result<Packet> {
        let socket = match &mut self.socket {
            Some(socket) => socket,
            none => {
                self.keep_alive = Duration::from_secs(self.connect.keep_alive_s.into());
                self.ping_at = Instant::now() + self.keep_alive;
                self.is_pinging = false;
                none.insert(QueryClient::open(self.address, self.connect.clone()).await?)
            }
        };
        loop {
            tokio::select! {
                packet = socket.receive() => match packet? {
                    Packet::PingResp => self.is_pinging = false,
                    Packet::ConnAck(answer) => {
                        if let Some(seconds @ 1..) = answer.properties.server_keep_alive_s() {
                            let demanded = Duration::from_secs(seconds.into());
                            self.keep_alive = demanded.min(self.keep_alive);
                            self.ping_at = Instant::now() + self.keep_alive;
                        }
                        return Ok(Packet::ConnAck(answer));
                    }
                    packet => return Ok(packet),
                },
                Some(packet) = self.packets.recv() => socket.send(&packet).await?,
                () = sleep_until(self.ping_at) => {
                    if std::mem::replace(&mut self.is_pinging, true) {
                        return Err(io::Error::other("the broker no longer answers pings"));
                    }
                    socket.send(&Packet::PingReq).await?;
                    self.ping_at += self.keep_alive;
                }
            }
        }
    }
}

impl SessionOutbox {
    fn send(&self, packets: Vec<Packet>) {
        for packet in packets {
            // Sending cannot fail: the receiver is in the same `SessionClient`.
            let _ = self.packets.send(packet);
        }
    }

    /// Notes since when an answer is missing. `answered`: the broker has just given one.
    fn watch_answer(&mut self, answered: bool) {
        let is_owed = self.session.awaits_answer();
        if !is_owed {
            self.waiting_since = None;
        } else if answered || self.waiting_since.is_none() {
            self.waiting_since = Some(Instant::now());
        }
    }
}

impl Outbox for SessionOutbox {
    fn push(&mut self, outputs: Vec<Output>) {
        if self.is_online() {
            for output in outputs {
                self.session.push(output);
            }
            let packets = self.session.send_pending();
            self.send(packets);
            self.watch_answer(false);
        }
    }

    fn is_online(&self) -> bool {
        self.session.is_online()
    }

    fn is_idle(&self) -> bool {
        self.session.is_done()
    }

    fn unanswered_since(&self) -> Option<Instant> {
        self.waiting_since
    }

    fn disconnect(&self) -> bool {
        self.packets.send(self.session.farewell()).is_ok()
    }
}
