//! Gives a TCP socket and a [pipe](super::pipe) one interface, so that brokers and cables work with
//! either. A stream can end with an orderly shutdown, or with a reset, which imitates a crash or a
//! cut connection. This file does not depend on MQTT.

use std::io;
use std::net::Shutdown;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::BytesMut;
use socket2::SockRef;
use tokio::io::Interest;
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::pipe::{ClientInfo, Pipe};

#[derive(Debug)]
pub(in crate::net) enum Stream {
    Tcp(TcpStream),
    Pipe(Pipe),
}

/// A stream that is reset if `reset` is true when it is dropped.
#[derive(Debug)]
pub(in crate::net) struct ResettableStream {
    pub(in crate::net) stream: Stream,
    pub(in crate::net) reset: Arc<AtomicBool>,
}

impl Drop for ResettableStream {
    fn drop(&mut self) {
        if self.reset.load(Ordering::Acquire) {
            self.stream.reset_when_dropped();
        }
    }
}

impl Stream {
    pub(in crate::net) fn client(&self) -> ClientInfo {
        match self {
            Self::Tcp(stream) => ClientInfo::of(stream),
            Self::Pipe(pipe) => pipe.client.clone(),
        }
    }

    /// Makes dropping this end reset the connection.
    pub(in crate::net) fn reset_when_dropped(&self) {
        match self {
            Self::Tcp(stream) => {
                if let Err(error) = stream.set_zero_linger() {
                    tracing::debug!(%error, "cannot set SO_LINGER, so there is no reset");
                }
            }
            Self::Pipe(pipe) => pipe.reset_when_dropped(),
        }
    }

    /// Waits until there are bytes to read, or the connection has ended.
    pub(in crate::net) async fn readable(&self) -> io::Result<()> {
        match self {
            Self::Tcp(stream) => stream.readable().await,
            Self::Pipe(pipe) => {
                pipe.readable().await;
                Ok(())
            }
        }
    }

    /// Waits for bytes, and appends as many as `buffer` has room for. Returns 0 at the end.
    pub(in crate::net) async fn read(&self, buffer: &mut BytesMut) -> io::Result<usize> {
        loop {
            self.readable().await?;
            match self.try_read(buffer) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                result => return result,
            }
        }
    }

    /// As [`Self::read`], but never waits.
    pub(in crate::net) fn try_read(&self, buffer: &mut BytesMut) -> io::Result<usize> {
        let stream = match self {
            Self::Tcp(stream) => stream,
            Self::Pipe(pipe) => return pipe.try_read(buffer),
        };
        let room = buffer.capacity() - buffer.len();
        let mut partial = 0;
        let read = stream.try_io(Interest::READABLE, || match stream.try_read_buf(buffer)? {
            count if count == 0 || count == room => Ok(count),
            // Nothing is left to read. With this error, tokio waits for more bytes without another
            // system call.
            count => {
                partial = count;
                Err(io::ErrorKind::WouldBlock.into())
            }
        });
        if partial > 0 { Ok(partial) } else { read }
    }

    /// Waits until bytes can be written, or the connection has ended.
    pub(in crate::net) async fn writable(&self) -> io::Result<()> {
        match self {
            Self::Tcp(stream) => stream.writable().await,
            Self::Pipe(pipe) => {
                pipe.writable().await;
                Ok(())
            }
        }
    }

    /// Writes as many bytes as possible without waiting, and returns their number.
    pub(in crate::net) fn try_write(&self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            Self::Tcp(stream) => stream.try_write(bytes),
            Self::Pipe(pipe) => pipe.try_write(bytes),
        }
    }

    /// Closes the direction of writing. The other side can still send.
    pub(in crate::net) fn shutdown(&self) -> io::Result<()> {
        match self {
            Self::Tcp(stream) => SockRef::from(stream).shutdown(Shutdown::Write),
            Self::Pipe(pipe) => {
                pipe.shutdown();
                Ok(())
            }
        }
    }

    /// Closes the direction of writing, and discards input until the other side closes too, at most
    /// for `limit`. To close at once would reset the connection as soon as the other side writes,
    /// and that side could lose the last packet: for example a CONNACK with the reason of a
    /// refusal.
    pub(in crate::net) async fn linger(&self, limit: Duration) {
        if self.shutdown().is_err() {
            return; // The other side has closed the connection already.
        }
        let read_to_end = async {
            let mut unread = BytesMut::with_capacity(4 * 1024);
            while !matches!(self.read(&mut unread).await, Ok(0) | Err(_)) {
                unread.clear();
            }
        };
        if timeout(limit, read_to_end).await.is_err() {
            tracing::debug!("the other side did not close the connection in time");
        }
    }
}
