//! Runs the TCP connections of the clients of `twinboard bench`, with one thread and one poll for
//! thousands of sockets. It splits the bytes into MQTT packets, and does not know what they mean.
//!
//! ```text
//! dial --> Connection --> poll_packets: read, split, on_event(packet), write the answers
//! ```

use std::io::{self, ErrorKind, Read, Write};
use std::net::SocketAddr;
use std::time::Duration;

use mio::net::TcpStream;
use mio::{Events, Interest, Poll, Token};

use super::frame::{Frame, MalformedPacket};
use crate::bench::error::LoadError;

/// The size of one read, and of the longest packet.
const READ_BYTES: usize = 512 * 1024;
const EVENTS: usize = 1024;

/// The number of a connection. It is used again after the connection is closed.
pub(crate) type ConnectionId = usize;

#[derive(Debug)]
pub(crate) enum Received<'a> {
    Packet(Frame<'a>),
    /// The broker has closed the connection. Its number is free again.
    Closed,
}

pub(crate) struct Net {
    poll: Poll,
    events: Events,
    connections: Vec<Option<Connection>>,
    /// The empty slots of `connections`.
    free: Vec<ConnectionId>,
    /// The read buffer, which all connections share.
    buffer: Box<[u8]>,
}

struct Connection {
    stream: TcpStream,
    /// The beginning of a packet that is incomplete.
    partial_packet: Vec<u8>,
    out: Vec<u8>,
    /// How many bytes of `out` are written.
    written: usize,
    /// Whether the socket's send buffer is full, or the socket is not connected yet.
    blocked: bool,
}

impl Net {
    pub(crate) fn new() -> Result<Self, LoadError> {
        let poll = Poll::new().map_err(|error| LoadError::Io("cannot wait for sockets", error))?;
        let buffer = vec![0; READ_BYTES].into_boxed_slice();
        let events = Events::with_capacity(EVENTS);
        Ok(Self { poll, events, connections: Vec::new(), free: Vec::new(), buffer })
    }

    /// Starts to connect to one of the broker's nodes; they take turns. Bytes that are written
    /// before are sent later.
    pub(crate) fn dial(&mut self, nodes: &[SocketAddr]) -> Result<ConnectionId, LoadError> {
        let to_error = |error| LoadError::Io("cannot connect to the broker", error);
        let id = self.free.pop().unwrap_or_else(|| {
            self.connections.push(None);
            self.connections.len() - 1
        });
        let mut stream = TcpStream::connect(nodes[id % nodes.len()]).map_err(to_error)?;
        stream.set_nodelay(true).map_err(to_error)?;
        let both = Interest::READABLE | Interest::WRITABLE;
        self.poll.registry().register(&mut stream, Token(id), both).map_err(to_error)?;
        let connection = Connection {
            stream,
            partial_packet: Vec::new(),
            out: Vec::new(),
            written: 0,
            blocked: true,
        };
        self.connections[id] = Some(connection);
        Ok(id)
    }

    pub(crate) fn close(&mut self, id: ConnectionId) {
        if self.connections[id].take().is_some() {
            self.free.push(id);
        }
    }

    /// Whether the socket accepts no more bytes for now.
    pub(crate) fn blocked(&self, id: ConnectionId) -> bool {
        self.connections[id].as_ref().is_none_or(|connection| connection.blocked)
    }

    /// The buffer for packets that [`Self::flush`] sends.
    ///
    /// # Panics
    /// When the connection is closed.
    pub(crate) fn out(&mut self, id: ConnectionId) -> &mut Vec<u8> {
        &mut self.connections[id].as_mut().expect("a connection that is open").out
    }

    /// Sends the buffered bytes. [`Self::poll_packets`] sends what the socket does not accept yet.
    pub(crate) fn flush(&mut self, id: ConnectionId) -> Result<(), LoadError> {
        self.connections[id].as_mut().map_or(Ok(()), Connection::flush)
    }

    /// Waits for packets, at most for `wait`. Calls `on_event` for each one and sends the bytes
    /// that it writes to the buffer. Returns the number of packets.
    pub(crate) fn poll_packets(
        &mut self,
        wait: Duration,
        mut on_event: impl FnMut(ConnectionId, Received<'_>, &mut Vec<u8>) -> Result<(), LoadError>,
    ) -> Result<usize, LoadError> {
        match self.poll.poll(&mut self.events, Some(wait)) {
            Err(error) if error.kind() != ErrorKind::Interrupted => {
                return Err(LoadError::Io("cannot wait for sockets", error));
            }
            _ => {}
        }
        let mut packets = 0;
        for event in &self.events {
            let id = event.token().0;
            let Some(connection) = &mut self.connections[id] else { continue };
            // On Windows, only this tells a refused connection from one that the broker has closed.
            if event.is_error()
                && let Ok(Some(error)) = connection.stream.take_error()
                && !is_disconnect(&error)
            {
                return Err(LoadError::Io("cannot connect to the broker", error));
            }
            if event.is_writable() {
                connection.blocked = false;
            }
            let mut open = true;
            if event.is_readable() {
                open = connection.read(&mut self.buffer, |frame, out| {
                    packets += 1;
                    on_event(id, Received::Packet(frame), out)
                })?;
            }
            if open {
                connection.flush()?;
            } else {
                self.connections[id] = None;
                self.free.push(id);
                on_event(id, Received::Closed, &mut Vec::new())?;
            }
        }
        Ok(packets)
    }
}

impl Connection {
    /// Reads until the socket is empty. Returns false when the broker has closed the connection.
    fn read(
        &mut self,
        buffer: &mut [u8],
        mut on_event: impl FnMut(Frame<'_>, &mut Vec<u8>) -> Result<(), LoadError>,
    ) -> Result<bool, LoadError> {
        loop {
            let kept = self.partial_packet.len();
            if kept == buffer.len() {
                return Err(MalformedPacket.into());
            }
            buffer[..kept].copy_from_slice(&self.partial_packet);
            let count = match self.stream.read(&mut buffer[kept..]) {
                Ok(0) => return Ok(false),
                Ok(count) => count,
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(true),
                Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                Err(error) if is_disconnect(&error) => return Ok(false),
                Err(error) => return Err(LoadError::Io("cannot read from the broker", error)),
            };
            let end = kept + count;
            let mut start = 0;
            while let Some(frame) = Frame::split(&buffer[start..end])? {
                on_event(frame, &mut self.out)?;
                start += frame.length;
            }
            self.partial_packet.clear();
            self.partial_packet.extend_from_slice(&buffer[start..end]);
            // With edge-triggered events on Unix, a short read means that the socket is empty. On
            // Windows mio needs a read that returns `WouldBlock`.
            if cfg!(unix) && end < buffer.len() {
                return Ok(true);
            }
            self.flush()?;
        }
    }

    fn flush(&mut self) -> Result<(), LoadError> {
        while !self.blocked && self.written < self.out.len() {
            match self.stream.write(&self.out[self.written..]) {
                Ok(count) => self.written += count,
                // A socket that is still connecting returns either error.
                Err(error)
                    if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::NotConnected) =>
                {
                    self.blocked = true;
                }
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                // Data may still be waiting. A later read returns it, and then the end.
                Err(error) if is_disconnect(&error) => self.blocked = true,
                Err(error) => return Err(LoadError::Io("cannot write to the broker", error)),
            }
        }
        if self.written == self.out.len() {
            self.out.clear();
            self.written = 0;
        }
        Ok(())
    }
}

fn is_disconnect(error: &io::Error) -> bool {
    use ErrorKind::{BrokenPipe, ConnectionAborted, ConnectionReset};
    matches!(error.kind(), ConnectionReset | ConnectionAborted | BrokenPipe)
}
