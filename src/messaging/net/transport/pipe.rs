//! A pipe is a connection inside this process. It replaces TCP between a broker and the cable in
//! front of it, which saves system calls. It also carries the plain MQTT of a client that uses TLS,
//! WebSocket, HTTP or text.
//!
//! It ends as a TCP connection does on one machine: bytes that were written before a shutdown or a
//! reset can still be read. Dropping an end shuts the connection down, but resets it if bytes are
//! unread or [`Pipe::reset_when_dropped`] was called.

use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Waker};

use bytes::{Buf, BytesMut};
use parking_lot::Mutex;
use tokio::net::TcpStream;

/// How many bytes may wait in each direction: about as many as in the system's TCP buffers.
const MAX_WAITING_BYTES: usize = 256 * 1024;

/// A writer that waits is woken when no more than this many bytes wait.
const LOW_WATER_BYTES: usize = MAX_WAITING_BYTES / 2;

/// An empty buffer with a larger capacity, in bytes, is freed.
const MAX_IDLE_CAPACITY: usize = 64 * 1024;

/// What is known about the client at the other end of a connection.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(in crate::net) struct ClientInfo {
    pub(in crate::net) address: Option<SocketAddr>,
    /// Where it came in; none for a cable.
    pub(in crate::net) port: Option<u16>,
    /// The user that its certificate names. The client needs no password.
    pub(in crate::net) user: Option<String>,
    /// Whether it stands for a request to an HTTP listener.
    pub(in crate::net) is_request: bool,
}

impl ClientInfo {
    pub(in crate::net) fn of(client: &TcpStream) -> Self {
        let port = client.local_addr().ok().map(|address| address.port());
        Self { address: client.peer_addr().ok(), port, ..Self::default() }
    }
}

/// One of the two ends. At most one task may read from it, and at most one may write to it.
#[derive(Debug)]
pub(in crate::net) struct Pipe {
    pub(in crate::net) client: ClientInfo,
    outgoing: Arc<Mutex<Buffer>>,
    incoming: Arc<Mutex<Buffer>>,
    reset_on_drop: AtomicBool,
}

/// One direction of a pipe.
#[derive(Debug, Default)]
struct Buffer {
    bytes: BytesMut,
    closed: Option<CloseKind>,
    reader: Option<Waker>,
    writer: Option<Waker>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum CloseKind {
    /// The writer has closed this direction.
    Shutdown,
    /// The connection was reset, or the reader was dropped.
    Reset,
}

impl Pipe {
    /// Creates a connection, and returns its two ends.
    pub(in crate::net) fn pair() -> (Self, Self) {
        let forward = Arc::<Mutex<Buffer>>::default();
        let backward = Arc::<Mutex<Buffer>>::default();
        (Self::new(Arc::clone(&forward), Arc::clone(&backward)), Self::new(backward, forward))
    }

    /// Creates a connection for a client at the first end. The second end knows who that is.
    pub(in crate::net) fn pair_for(client: ClientInfo) -> (Self, Self) {
        let (near, mut far) = Self::pair();
        far.client = client;
        (near, far)
    }

    fn new(outgoing: Arc<Mutex<Buffer>>, incoming: Arc<Mutex<Buffer>>) -> Self {
        Self {
            client: ClientInfo::default(),
            outgoing,
            incoming,
            reset_on_drop: AtomicBool::new(false),
        }
    }

    /// Makes dropping this end reset the connection.
    pub(in crate::net) fn reset_when_dropped(&self) {
        self.reset_on_drop.store(true, Ordering::Relaxed);
    }

    /// Waits until [`Self::read`] returns without waiting.
    pub(in crate::net) async fn readable(&self) {
        poll_fn(|context| self.incoming.lock().poll_readable(context)).await;
    }

    /// Waits for bytes, and appends as many as `buffer` has room for. Returns 0 at the end.
    pub(in crate::net) async fn read(&self, buffer: &mut BytesMut) -> io::Result<usize> {
        poll_fn(|context| {
            let mut incoming = self.incoming.lock();
            incoming.poll_readable(context).map(|()| incoming.read_into(buffer))
        })
        .await
    }

    /// As [`Self::read`], but never waits.
    pub(in crate::net) fn try_read(&self, buffer: &mut BytesMut) -> io::Result<usize> {
        let mut incoming = self.incoming.lock();
        if incoming.bytes.is_empty() && incoming.closed.is_none() {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        incoming.read_into(buffer)
    }

    /// Waits until [`Self::try_write`] can write many bytes, or the connection has ended.
    pub(in crate::net) async fn writable(&self) {
        poll_fn(|context| self.outgoing.lock().poll_writable(context)).await;
    }

    /// Writes as many bytes as there is room for, and returns their number.
    pub(in crate::net) fn try_write(&self, bytes: &[u8]) -> io::Result<usize> {
        let mut outgoing = self.outgoing.lock();
        if outgoing.closed.is_some() {
            return Err(io::ErrorKind::BrokenPipe.into());
        }
        let count = bytes.len().min(MAX_WAITING_BYTES.saturating_sub(outgoing.bytes.len()));
        if count == 0 && !bytes.is_empty() {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        outgoing.bytes.extend_from_slice(&bytes[..count]);
        outgoing.wake_reader();
        Ok(count)
    }

    pub(in crate::net) fn shutdown(&self) {
        let mut outgoing = self.outgoing.lock();
        outgoing.closed.get_or_insert(CloseKind::Shutdown);
        outgoing.wake_reader();
    }
}

impl Drop for Pipe {
    fn drop(&mut self) {
        let unread = {
            let mut incoming = self.incoming.lock();
            incoming.closed.get_or_insert(CloseKind::Reset);
            incoming.wake_writer();
            !incoming.bytes.is_empty()
        };
        let reset = unread || *self.reset_on_drop.get_mut();
        let mut outgoing = self.outgoing.lock();
        outgoing.closed.get_or_insert(if reset { CloseKind::Reset } else { CloseKind::Shutdown });
        outgoing.wake_reader();
    }
}

impl Buffer {
    fn poll_readable(&mut self, context: &Context<'_>) -> Poll<()> {
        if !self.bytes.is_empty() || self.closed.is_some() {
            return Poll::Ready(());
        }
        register_waker(&mut self.reader, context)
    }

    fn poll_writable(&mut self, context: &Context<'_>) -> Poll<()> {
        if self.bytes.len() <= LOW_WATER_BYTES || self.closed.is_some() {
            return Poll::Ready(());
        }
        register_waker(&mut self.writer, context)
    }

    fn read_into(&mut self, buffer: &mut BytesMut) -> io::Result<usize> {
        if self.bytes.is_empty() {
            return match self.closed {
                Some(CloseKind::Reset) => Err(io::ErrorKind::ConnectionReset.into()),
                _ => Ok(0),
            };
        }
        let room = buffer.capacity() - buffer.len();
        let count = self.bytes.len().min(room);
        buffer.extend_from_slice(&self.bytes[..count]);
        if count < self.bytes.len() {
            self.bytes.advance(count);
        } else if self.bytes.capacity() > MAX_IDLE_CAPACITY {
            self.bytes = BytesMut::new();
        } else {
            self.bytes.clear();
        }
        if self.bytes.len() <= LOW_WATER_BYTES {
            self.wake_writer();
        }
        Ok(count)
    }

    fn wake_reader(&mut self) {
        if let Some(waker) = self.reader.take() {
            waker.wake();
        }
    }

    fn wake_writer(&mut self) {
        if let Some(waker) = self.writer.take() {
            waker.wake();
        }
    }
}

fn register_waker(slot: &mut Option<Waker>, context: &Context<'_>) -> Poll<()> {
    match slot {
        Some(waker) => waker.clone_from(context.waker()),
        None => *slot = Some(context.waker().clone()),
    }
    Poll::Pending
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn read(end: &Pipe) -> io::Result<BytesMut> {
        let mut buffer = BytesMut::with_capacity(4);
        end.read(&mut buffer).await.map(|_| buffer)
    }

    #[tokio::test]
    async fn bytes_pass_in_both_directions_before_a_shutdown() {
        let (near, far) = Pipe::pair();
        assert_eq!(near.try_write(b"abcdef").expect("open"), 6);
        assert_eq!(far.try_write(b"gh").expect("open"), 2);
        near.shutdown();
        assert!(near.try_write(b"i").is_err(), "this direction is closed");
        assert_eq!(&read(&far).await.expect("open")[..], b"abcd");
        far.readable().await;
        assert_eq!(&read(&far).await.expect("open")[..], b"ef");
        assert_eq!(&read(&far).await.expect("a shutdown")[..], b"");
        // The other direction is still open.
        assert_eq!(far.try_write(b"jk").expect("open"), 2);
        assert_eq!(&read(&near).await.expect("open")[..], b"ghjk");
        far.shutdown();
        drop(far);
        assert_eq!(&read(&near).await.expect("a shutdown")[..], b"");
    }

    #[tokio::test]
    async fn bytes_written_before_a_reset_can_be_read() {
        let (near, far) = Pipe::pair();
        assert_eq!(far.try_write(b"ab").expect("open"), 2);
        far.reset_when_dropped();
        drop(far);
        near.readable().await;
        assert_eq!(&read(&near).await.expect("written before the reset")[..], b"ab");
        let error = read(&near).await.expect_err("a reset");
        assert_eq!(error.kind(), io::ErrorKind::ConnectionReset);
        near.writable().await;
        let error = near.try_write(b"c").expect_err("the other end was dropped");
        assert_eq!(error.kind(), io::ErrorKind::BrokenPipe);
    }

    #[tokio::test]
    async fn dropping_an_end_resets_only_if_bytes_are_unread() {
        for unread in [false, true] {
            let (near, far) = Pipe::pair();
            if unread {
                assert_eq!(near.try_write(b"a").expect("open"), 1);
            }
            drop(far);
            assert_eq!(read(&near).await.is_err(), unread);
            assert!(near.try_write(b"c").is_err(), "the other end was dropped");
        }
    }

    #[tokio::test]
    async fn a_writer_waits_for_a_slow_reader() {
        let (near, far) = Pipe::pair();
        let all = vec![b'x'; 3 * MAX_WAITING_BYTES];
        let write = async {
            let mut rest = &all[..];
            while !rest.is_empty() {
                match near.try_write(rest) {
                    Ok(count) => rest = &rest[count..],
                    Err(error) => {
                        assert_eq!(error.kind(), io::ErrorKind::WouldBlock);
                        near.writable().await;
                    }
                }
            }
            near.shutdown();
        };
        let read = async {
            let mut received = 0;
            let mut buffer = BytesMut::with_capacity(MAX_WAITING_BYTES);
            while far.read(&mut buffer).await.expect("no reset") > 0 {
                received += buffer.len();
                buffer.clear();
            }
            received
        };
        assert_eq!(tokio::join!(write, read).1, all.len());
    }
}
