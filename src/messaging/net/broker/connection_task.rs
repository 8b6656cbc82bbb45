//! Each connection of a broker has a task that decodes its packets, writes its bytes, and closes it
//! properly. The [owner](super::owner) handles the packets, and leaves what it cannot write at once
//! in the connection's [`Outbox`].
//!
//! ```text
//! socket ---> read buffer ---> codec ---> batch ---> owner
//! socket <--- one write <--- everything in the outbox <--- owner
//! ```
//!
//! The task ends only after the owner has closed the outbox, and writes what is left in it first.

use std::convert::Infallible;
use std::future::pending;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use tokio::time::sleep;

use super::inbox::{Inbox, InternalEvent, InternalSender, NetworkEvent};
use super::outbox::{Action, Outbox, Progress};
use super::password_checker::PasswordChecker;
use crate::broker::{ConnId, http};
use crate::mqtt::Packet;
use crate::mqtt::codec::{DecodeError, Reader};
use crate::mqtt::packet::{Connect, ProtocolLevel};
use crate::net::transport::stream::Stream;

/// How long the rest of the outbox may take to be written after the owner has closed it.
const FLUSH_LIMIT: Duration = Duration::from_secs(1);

/// How long to wait then until the other side closes the connection too.
const LINGER_LIMIT: Duration = Duration::from_millis(250);

/// The smallest size of one read, in bytes.
const MIN_READ_BYTES: usize = 4 * 1024;

/// The largest size of one read, in bytes.
const MAX_READ_BYTES: usize = 64 * 1024;

/// The largest size of one write, in bytes. Bytes count as written only when the write has
/// returned. With longer writes a connection would seem stalled although the other side reads.
const MAX_WRITE_BYTES: usize = 128 * 1024;

/// The largest number of packets in one batch.
const MAX_BATCH_PACKETS: usize = 1024;

/// The size of the smallest acknowledgement, in bytes.
const MIN_PACKET_BYTES: usize = 4;

/// How many packets a new batch has room for. More need another allocation.
const FIRST_PACKETS: usize = 32;

#[derive(Debug)]
pub(super) struct ConnectionTask {
    pub(in crate::net) conn: ConnId,
    pub(super) outbox: Arc<Outbox>,
    pub(in crate::net) inbox: Inbox,
    pub(super) internal_sender: InternalSender,
    /// `None` if no password is needed: this broker dialled, or a certificate names the user.
    pub(super) passwords: Option<Arc<PasswordChecker>>,
    /// The port on this side.
    pub(in crate::net) port: Option<u16>,
    /// Whether the client stands for a request to an HTTP listener.
    pub(super) is_request: bool,
    /// The version of the packets that come in. A CONNECT that comes in replaces it.
    pub(in crate::net) level: ProtocolLevel,
    /// In bytes.
    pub(in crate::net) max_packet_size: usize,
}

impl ConnectionTask {
    /// Runs until the outbox is closed and written, or [`FLUSH_LIMIT`] after it was closed.
    pub(in crate::net) async fn run(self) {
        let stream = &self.outbox.stream.stream;
        let flush_limit = async {
            self.outbox.closed().await;
            sleep(FLUSH_LIMIT).await;
        };
        tokio::select! {
            never = self.read_until_end(stream) => match never {},
            () = self.write_outbox(stream) => stream.linger(LINGER_LIMIT).await,
            () = flush_limit => tracing::debug!(conn = self.conn.0, "closed with unwritten bytes"),
        }
    }

    /// Reads until the connection ends or a packet is malformed, and reports that to the owner.
    async fn read_until_end(&self, stream: &Stream) -> Infallible {
        let last_event = self.read(stream).await;
        if !self.inbox.send(last_event).await {
            tracing::trace!("an event for a broker that has ended");
        }
        pending().await
    }

    /// Sends packets to the owner until the connection ends. Returns the event that says why.
    async fn read(&self, stream: &Stream) -> NetworkEvent {
        let conn = self.conn;
        let closed = |reason| NetworkEvent::Closed { conn, reason };
        let mut size = MIN_READ_BYTES;
        let mut buffer = BytesMut::new();
        let mut reader = Reader::new(self.level, self.max_packet_size);
        loop {
            self.outbox.wait_for_resume().await;
            if buffer.is_empty() && size == MIN_READ_BYTES {
                // An idle connection with little traffic keeps no buffer.
                buffer = BytesMut::new();
            }
            if let Err(error) = stream.readable().await {
                return closed(error_text(&error));
            }
            buffer.reserve(size);
            match stream.read(&mut buffer).await {
                Ok(0) => return closed("the other side closed the connection".to_owned()),
                // A stored payload keeps its whole buffer in memory, so connections with little
                // traffic get small buffers. Connections with much traffic get large ones.
                Ok(count) if count >= size => size = (size * 2).min(MAX_READ_BYTES),
                Ok(count) if count < size / 4 => size = (size / 2).max(MIN_READ_BYTES),
                Ok(_) => {}
                Err(error) => return closed(error_text(&error)),
            }
            if let Err(error) = self.forward_packets(&mut buffer, &mut reader).await {
                return NetworkEvent::Malformed { conn, error };
            }
        }
    }

    /// Sends the whole packets in `buffer` to the owner.
    async fn forward_packets(
        &self,
        buffer: &mut BytesMut,
        reader: &mut Reader,
    ) -> Result<(), DecodeError> {
        loop {
            let before = buffer.len();
            let (mut packets, result) = decode(buffer, reader);
            let is_full = packets.len() == MAX_BATCH_PACKETS;
            if let Some(first) = packets.first_mut() {
                if let Packet::Connect(connect) = first {
                    self.check_login(connect).await;
                }
                self.inbox.packets(self.conn, packets, before - buffer.len()).await;
            }
            result?;
            if !is_full {
                return Ok(());
            }
        }
    }

    /// Tells the owner whether the password in a CONNECT is right, if it has to know that. An MQTT
    /// client that claims to be an HTTP request does not get the rights of one.
    async fn check_login(&self, connect: &mut Connect) {
        if !self.is_request {
            http::remove_mark(connect);
        }
        if let Some(passwords) = &self.passwords
            && let Some(is_correct) = passwords.check(connect, self.port).await
        {
            let conn = self.conn;
            self.inbox.send(NetworkEvent::PasswordChecked { conn, is_correct }).await;
        }
    }

    /// Writes what the owner puts into the outbox, until the outbox is closed and empty.
    async fn write_outbox(&self, stream: &Stream) {
        let mut buffer = BytesMut::new();
        while self.outbox.next(&mut buffer).await == Action::Write {
            if let Err(error) = self.write(stream, &buffer).await {
                // Reading continues: the other side may have sent packets before it ended.
                tracing::debug!(conn = self.conn.0, %error, "cannot write to the connection");
                self.outbox.set_broken();
            }
        }
    }

    async fn write(&self, stream: &Stream, bytes: &[u8]) -> io::Result<()> {
        let mut rest = bytes;
        while !rest.is_empty() {
            match stream.try_write(&rest[..rest.len().min(MAX_WRITE_BYTES)]) {
                Ok(count) => {
                    rest = &rest[count..];
                    let conn = self.conn;
                    match self.outbox.written(count) {
                        Progress::Normal => {}
                        Progress::Stalled => {
                            self.internal_sender.send(InternalEvent::Written { conn });
                        }
                        Progress::Drained => {
                            self.internal_sender.send(InternalEvent::Drained { conn });
                        }
                    }
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    stream.writable().await?;
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}

fn error_text(error: &io::Error) -> String {
    match error.kind() {
        io::ErrorKind::ConnectionReset
        | io::ErrorKind::ConnectionAborted
        | io::ErrorKind::BrokenPipe => "the connection was cut".to_owned(),
        io::ErrorKind::TimedOut => "the other side was not heard any more".to_owned(),
        _ => error.to_string(),
    }
}

/// Decodes and removes up to [`MAX_BATCH_PACKETS`] packets of `buffer`.
fn decode(buffer: &mut BytesMut, reader: &mut Reader) -> (Vec<Packet>, Result<(), DecodeError>) {
    let mut packets = Vec::with_capacity((buffer.len() / MIN_PACKET_BYTES).min(FIRST_PACKETS));
    while packets.len() < MAX_BATCH_PACKETS {
        match reader.read(buffer) {
            Ok(Some(packet)) => packets.push(packet),
            Ok(None) => break,
            Err(error) => return (packets, Err(error)),
        }
    }
    (packets, Ok(()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_are_explained() {
        let check = |kind: io::ErrorKind, expected: &str| {
            assert_eq!(error_text(&io::Error::from(kind)), expected);
        };
        check(io::ErrorKind::ConnectionReset, "the connection was cut");
        check(io::ErrorKind::BrokenPipe, "the connection was cut");
        check(io::ErrorKind::TimedOut, "the other side was not heard any more");
        let text = error_text(&io::Error::from_raw_os_error(104));
        assert!(cfg!(not(target_os = "linux")) || text == "the connection was cut", "{text}");
    }
}
