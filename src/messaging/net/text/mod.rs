//! Serves a *text client*, which sends lines of text in place of MQTT, at a listener with
//! `protocol text`. A [`Session`] translates the lines, so that the broker or its cable sees an
//! ordinary MQTT client.
//!
//! ```text
//! client                       Session                      cable or broker
//!   PUBLISH|topic|payload --->         PUBLISH, QoS 1   --->
//!   ACK                   <---         PUBACK           <---
//!   SUBSCRIBE|filter      --->         SUBSCRIBE, QoS 1 --->
//!   payload               <---         PUBLISH          <---
//!   PING                  --->         PINGREQ          --->
//!   PONG                  <---         PINGRESP         <---
//! ```
//!
//! A line is read only after the one before it is answered, so the answers keep the order of the
//! lines. The broker decides what is allowed. That also holds for the lines that a standby has kept
//! until it took over: see `hold`.

pub(super) mod hold;
mod lines;
pub(super) mod waiting;

use std::io;
use std::time::Duration;

use bytes::Bytes;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::time::{Instant, sleep_until, timeout};

use self::hold::Rank;
use self::lines::{BadLine, LineReader, Request, delivery, error_line};
use self::waiting::HeldInput;
use super::transport::pipe::{ClientInfo, Pipe};
use super::transport::query::QueryClient;
use super::transport::stream::Stream;
use super::transport::tls_websocket::Translation;
use crate::mqtt::codec::{MAX_PACKET_SIZE, publish_size};
use crate::mqtt::packet::{Connect, Notice, ProtocolLevel, Publish, Subscribe};
use crate::mqtt::{Filter, Message, Packet, PacketId, Properties, QoS, Reason, Topic};

/// Only MQTT 5 tells a publisher that its message was refused.
const LEVEL: ProtocolLevel = ProtocolLevel::V5;

/// How long the client may take to close a connection that this side has closed.
const LINGER_LIMIT: Duration = Duration::from_millis(250);

/// Returns a pipe with plain MQTT, and the translation between it and the client. `held` is what
/// the client has sent while it waited at a standby.
pub(super) fn adapt(
    client: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    info: ClientInfo,
    held: Option<HeldInput>,
) -> (Pipe, Translation) {
    let (outer, inner) = Pipe::pair_for(info);
    let work = async move {
        if let Ok(broker) = QueryClient::new(Stream::Pipe(outer), Connect::unknown(LEVEL)).await {
            Session { client, broker, is_subscribed: false }.run(held).await;
        }
    };
    (inner, Translation::new(work))
}

/// Closes the connection. To close it with unread input would reset it, and the client could lose
/// the last line.
async fn linger(client: &mut (impl AsyncRead + AsyncWrite + Unpin)) {
    let closed = async {
        client.shutdown().await?;
        tokio::io::copy(client, &mut tokio::io::sink()).await
    };
    if !matches!(timeout(LINGER_LIMIT, closed).await, Ok(Ok(_))) {
        tracing::debug!("a text client did not close its connection properly");
    }
}

/// The longest line that a broker with these limits accepts, in bytes.
fn max_bytes(limits: &Properties) -> usize {
    let announced = limits.maximum_packet_size().and_then(|size| usize::try_from(size).ok());
    announced.unwrap_or(usize::MAX).min(MAX_PACKET_SIZE)
}

struct Session<S> {
    client: S,
    broker: QueryClient,
    is_subscribed: bool,
}

/// Why a session ends before its client ends it.
enum SessionEnd {
    /// The client gets this text as the last error.
    Refused(String),
    /// The broker is gone. The client gets no line, because a subscriber would take it for a
    /// payload.
    Closed,
}

impl From<io::Error> for SessionEnd {
    fn from(_: io::Error) -> Self {
        Self::Closed
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> Session<S> {
    async fn run(mut self, held: Option<HeldInput>) {
        if let Err(SessionEnd::Refused(why)) = self.serve(held).await {
            self.write_error(&why).await;
        }
        let Self { mut client, broker, .. } = self;
        drop(broker);
        linger(&mut client).await;
    }

    /// Connects, and passes on what a standby has held. Returns the broker's limits, and the reader
    /// for further lines.
    async fn begin(
        &mut self,
        held: Option<HeldInput>,
    ) -> Result<(Properties, LineReader), SessionEnd> {
        let Some(HeldInput { place, reader, filters, lines, .. }) = held else {
            let limits = self.connack().await?;
            let reader = LineReader::new(max_bytes(&limits));
            return Ok((limits, reader));
        };
        let subscribe = async {
            let limits = self.connack().await?;
            for filter in filters {
                self.subscribe(filter).await?;
            }
            Ok::<_, SessionEnd>(limits)
        };
        let limits = place.in_turn(Rank::Subscribe, subscribe).await?;
        if !lines.is_empty() {
            let publish = async {
                for held in lines {
                    self.answer(held.pass_on(), max_bytes(&limits)).await?;
                }
                Ok::<_, SessionEnd>(())
            };
            place.in_turn(Rank::Publish, publish).await?;
        }
        Ok((limits, reader))
    }

    /// Answers lines and delivers messages until the client's input ends.
    async fn serve(&mut self, held: Option<HeldInput>) -> Result<(), SessionEnd> {
        let (limits, mut lines) = self.begin(held).await?;
        // A broker with `max_keepalive` closes silent connections, and a text subscriber is always
        // silent.
        let keep_alive = Duration::from_secs(limits.server_keep_alive_s().unwrap_or(0).into());
        let mut next_ping = Instant::now() + keep_alive / 2;
        loop {
            while let Some(line) = lines.next() {
                self.answer(line, max_bytes(&limits)).await?;
            }
            tokio::select! {
                read = self.client.read_buf(lines.buffer()) => if !matches!(read, Ok(1..)) {
                    return self.disconnect(lines.finish()).await;
                },
                packet = self.broker.receive() => match packet? {
                    Packet::Publish(publish) => self.deliver(&publish).await?,
                    _ => return Err(SessionEnd::Closed),
                },
                () = sleep_until(next_ping), if !keep_alive.is_zero() => {
                    self.ask(Packet::PingReq).await?;
                    next_ping = Instant::now() + keep_alive / 2;
                }
            }
        }
    }

    async fn answer(
        &mut self,
        line: Result<Request, BadLine>,
        max_bytes: usize,
    ) -> Result<(), SessionEnd> {
        match line {
            Ok(Request::Publish(topic, payload)) => self.publish(topic, payload, max_bytes).await?,
            Ok(Request::Subscribe(filter)) => self.subscribe(filter).await?,
            Ok(Request::Ping) => {
                self.ask(Packet::PingReq).await?;
                self.write(b"PONG\n").await;
            }
            Err(bad @ BadLine::OtherProtocol) => return Err(SessionEnd::Refused(bad.to_string())),
            Err(bad) => self.write_error(&bad.to_string()).await,
        }
        Ok(())
    }

    /// Waits until the broker has accepted the session. Returns the limits that it announces.
    async fn connack(&mut self) -> Result<Properties, SessionEnd> {
        let Packet::ConnAck(answer) = self.broker.receive().await? else {
            return Err(SessionEnd::Closed);
        };
        match answer.reason {
            Reason::Success => Ok(answer.properties),
            reason => Err(SessionEnd::Refused(format!(
                "the broker refuses a client without a password and a client id: {reason}"
            ))),
        }
    }

    async fn publish(
        &mut self,
        topic: Topic,
        payload: Bytes,
        max_bytes: usize,
    ) -> Result<(), SessionEnd> {
        let message = Message::new(topic, payload, QoS::AtLeastOnce, false);
        let topic_bytes = message.topic.as_str().len();
        let payload_bytes = message.payload.len();
        if publish_size(topic_bytes, 0, payload_bytes, message.qos, LEVEL) > max_bytes {
            self.write_error(&BadLine::TooLong { max_bytes }.to_string()).await;
            return Ok(());
        }
        match self.ask(Packet::Publish(Publish::of(&message, Some(PacketId::MIN)))).await? {
            // The broker has these two codes for `message_size_limit`.
            Reason::PacketTooLarge | Reason::ImplementationSpecificError => {
                self.write_error("the payload is larger than `message_size_limit`").await;
            }
            reason if reason.is_error() => {
                self.write_error(&format!("the broker refuses the message: {reason}")).await;
            }
            _ => self.write(b"ACK\n").await,
        }
        Ok(())
    }

    /// Subscribes. Only a refusal is answered, because a subscriber takes every line for a payload.
    async fn subscribe(&mut self, filter: Filter) -> Result<(), SessionEnd> {
        let subscribe = Subscribe::new(PacketId::MIN, vec![(filter, QoS::AtLeastOnce.into())]);
        let reason = self.ask(Packet::Subscribe(subscribe)).await?;
        if reason.is_error() {
            self.write_error(&format!("the broker refuses the subscription: {reason}")).await;
        } else {
            self.is_subscribed = true;
        }
        Ok(())
    }

    async fn disconnect(&mut self, unfinished: Option<BadLine>) -> Result<(), SessionEnd> {
        if let Some(bad) = unfinished {
            self.write_error(&bad.to_string()).await;
        }
        if self.is_subscribed {
            // The client may still read. Messages that are on their way come before the answer.
            self.ask(Packet::PingReq).await?;
        }
        Ok(self.broker.send(&Packet::Disconnect(Notice::default())).await?)
    }

    /// Sends a packet, and returns the reason code of the answer. Messages are delivered meanwhile.
    async fn ask(&mut self, packet: Packet) -> Result<Reason, SessionEnd> {
        self.broker.send(&packet).await?;
        loop {
            match self.broker.receive().await? {
                Packet::Publish(publish) => self.deliver(&publish).await?,
                Packet::PubAck(ack) => return Ok(ack.reason),
                Packet::SubAck(ack) => {
                    return ack.reasons.first().copied().ok_or(SessionEnd::Closed);
                }
                Packet::PingResp => return Ok(Reason::Success),
                Packet::Disconnect(Notice { reason, .. }) if packet != Packet::PingReq => {
                    return Err(SessionEnd::Refused(format!(
                        "the broker ends the connection: {reason}"
                    )));
                }
                _ => return Err(SessionEnd::Closed),
            }
        }
    }

    async fn deliver(&mut self, publish: &Publish) -> io::Result<()> {
        self.write(&delivery(&publish.payload)).await;
        let Some(id) = publish.packet_id else { return Ok(()) };
        self.broker.send(&Packet::PubAck(id.into())).await
    }

    async fn write_error(&mut self, why: &str) {
        self.write(&error_line(why)).await;
    }

    /// Writes a line to the client. A failure does not end the session: a publisher may close its
    /// connection without waiting for answers, and the lines that it has sent still count.
    async fn write(&mut self, line: &[u8]) {
        let written = async {
            self.client.write_all(line).await?;
            self.client.flush().await
        };
        if let Err(error) = written.await {
            tracing::debug!(%error, "cannot write to a text client");
        }
    }
}
