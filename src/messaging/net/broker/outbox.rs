//! Buffers the outgoing bytes of one connection, so that a slow client never blocks the broker.
//!
//! The [owner](super::owner) writes directly to the stream as long as the other side reads. What
//! does not fit waits here, and the connection's own task writes it. This file does not depend on
//! MQTT.
//!
//! ```text
//! owner: put --------------------------------> stream
//!         |                                       ^
//!         +--> [ staged | being written ] --------+ connection's task
//!          over the high water mark: stalled, then down to a quarter: drained
//! ```
//!
//! The lock is held only to move a buffer, never across an await.

use bytes::{Buf, BytesMut};
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::net::transport::stream::ResettableStream;

/// The usual value of [`Outbox::high_water`].
pub(super) const HIGH_WATER_BYTES: usize = 1024 * 1024;

/// An empty buffer with a larger capacity, in bytes, is freed.
const MAX_IDLE_CAPACITY: usize = 64 * 1024;

/// Shared by the owner task and the task of one connection.
#[derive(Debug)]
pub(super) struct Outbox {
    pub(in crate::net) stream: ResettableStream,
    /// With more bytes to write, the connection is stalled. With a quarter of them, it has drained.
    high_water: usize,
    state: Mutex<State>,
    /// Notified when there are bytes to write, or the owner closes. One task waits.
    filled: Notify,
    /// Notified when reading may continue. One task waits.
    resumed: Notify,
    /// Notified when the owner closes. One task waits.
    closed: Notify,
}

#[derive(Debug, Default)]
struct State {
    /// The bytes that the connection's task has not taken yet.
    staged: BytesMut,
    /// The number of bytes that are staged or being written.
    pending: usize,
    stalled: bool,
    /// Whether reading from the connection is paused.
    paused: bool,
    closing: bool,
    /// Whether a write has failed.
    broken: bool,
}

/// The state of a connection after a write.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Progress {
    /// The connection was not stalled.
    Normal,
    /// The connection is still stalled, but the other side reads.
    Stalled,
    /// The connection was stalled until this write.
    Drained,
}

/// What the connection's task has to do next.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Action {
    Write,
    /// Close the connection: the owner has closed it, and all bytes are written.
    Close,
}

impl Outbox {
    pub(in crate::net) fn new(stream: ResettableStream, high_water: usize) -> Self {
        Self {
            stream,
            high_water,
            state: Mutex::default(),
            filled: Notify::new(),
            resumed: Notify::new(),
            closed: Notify::new(),
        }
    }

    /// Writes all of `bytes`, or moves those into the outbox that must wait. Returns true if this
    /// made the connection stalled; false if it was stalled before.
    pub(super) fn put(&self, bytes: &mut BytesMut) -> bool {
        let nothing_waits = {
            let state = self.state.lock();
            state.pending == 0 && !state.broken
        };
        // The connection's task writes only what waits. It also finds the errors.
        if nothing_waits && let Ok(count) = self.stream.stream.try_write(bytes) {
            if count == bytes.len() {
                reset_buffer(bytes);
                return false;
            }
            bytes.advance(count);
        }
        let mut state = self.state.lock();
        if state.broken {
            bytes.clear();
            return false;
        }
        state.pending += bytes.len();
        if state.staged.is_empty() {
            std::mem::swap(&mut state.staged, bytes);
        } else {
            state.staged.extend_from_slice(bytes);
        }
        let newly_stalled = !state.stalled && state.pending > self.high_water;
        state.stalled |= newly_stalled;
        drop(state);
        reset_buffer(bytes);
        self.filled.notify_one();
        newly_stalled
    }

    /// Lets the connection's task end after it has written all bytes. Only the owner calls this.
    pub(in crate::net) fn close(&self) {
        self.state.lock().closing = true;
        self.filled.notify_one();
        self.closed.notify_one();
    }

    /// Waits until the owner has called [`Self::close`].
    pub(in crate::net) async fn closed(&self) {
        while !self.state.lock().closing {
            self.closed.notified().await;
        }
    }

    /// Waits for bytes to write, and replaces the content of `buffer` with them.
    pub(in crate::net) async fn next(&self, buffer: &mut BytesMut) -> Action {
        reset_buffer(buffer);
        loop {
            {
                let mut state = self.state.lock();
                if !state.staged.is_empty() {
                    std::mem::swap(&mut state.staged, buffer);
                    return Action::Write;
                }
                if state.closing {
                    return Action::Close;
                }
            }
            self.filled.notified().await;
        }
    }

    /// Notes that the connection's task has written `count` of the waiting bytes.
    pub(in crate::net) fn written(&self, count: usize) -> Progress {
        let mut state = self.state.lock();
        state.pending -= count;
        if !state.stalled {
            return Progress::Normal;
        }
        state.stalled = state.pending > self.high_water / 4;
        if state.stalled { Progress::Stalled } else { Progress::Drained }
    }

    pub(super) fn set_paused(&self, paused: bool) {
        self.state.lock().paused = paused;
        self.resumed.notify_one();
    }

    /// Discards all bytes, now and later, because writing to the connection failed.
    pub(super) fn set_broken(&self) {
        let mut state = self.state.lock();
        *state = State { broken: true, closing: state.closing, ..State::default() };
        self.resumed.notify_one();
    }

    pub(super) async fn wait_for_resume(&self) {
        while self.state.lock().paused {
            self.resumed.notified().await;
        }
    }
}

fn reset_buffer(buffer: &mut BytesMut) {
    if buffer.capacity() > MAX_IDLE_CAPACITY {
        *buffer = BytesMut::new();
    } else {
        buffer.clear();
    }
}

#[cfg(test)]
mod tests {
    use std::io;
    use std::sync::Arc;

    use super::*;
    use crate::net::transport::pipe::Pipe;
    use crate::net::transport::stream::Stream;

    const LOW_WATER_BYTES: usize = 256 * 1024;

    fn bytes(count: usize) -> BytesMut {
        BytesMut::from(&vec![b'x'; count][..])
    }

    /// Also returns the other end of the connection.
    fn outbox() -> (Outbox, Pipe) {
        let (near, far) = Pipe::pair();
        let stream = ResettableStream { stream: Stream::Pipe(near), reset: Arc::default() };
        (Outbox::new(stream, HIGH_WATER_BYTES), far)
    }

    /// The other side does not read, so all bytes must wait.
    fn full_outbox() -> (Outbox, Pipe) {
        let (outbox, far) = outbox();
        while outbox.stream.stream.try_write(b"x").is_ok() {}
        (outbox, far)
    }

    #[tokio::test]
    async fn bytes_are_written_at_once_while_the_other_side_reads() {
        let (outbox, far) = outbox();
        for part in ["ab", "cd"] {
            let mut part = BytesMut::from(part);
            assert!(!outbox.put(&mut part));
            assert!(part.is_empty());
        }
        let mut received = BytesMut::with_capacity(8);
        assert_eq!(far.read(&mut received).await.expect("open"), 4);
        // More than fits: the rest waits, and what comes then waits behind it.
        assert!(!outbox.put(&mut bytes(HIGH_WATER_BYTES)));
        far.read(&mut BytesMut::with_capacity(HIGH_WATER_BYTES)).await.expect("open");
        outbox.put(&mut BytesMut::from("end"));
        let mut buffer = BytesMut::new();
        assert_eq!(outbox.next(&mut buffer).await, Action::Write);
        assert!(buffer.len() > 3 && buffer.ends_with(b"xend"));
        assert_eq!(
            far.try_read(&mut received).expect_err("no bytes").kind(),
            io::ErrorKind::WouldBlock
        );
    }

    #[tokio::test]
    async fn bytes_are_written_in_order() {
        let (outbox, _far) = full_outbox();
        let mut buffer = bytes(3);
        for part in ["ab", "cd"] {
            let mut part = BytesMut::from(part);
            assert!(!outbox.put(&mut part));
            assert!(part.is_empty());
        }
        outbox.close();
        assert_eq!(outbox.next(&mut buffer).await, Action::Write);
        assert_eq!(&buffer[..], b"abcd");
        assert_eq!(outbox.written(4), Progress::Normal);
        assert_eq!(outbox.next(&mut buffer).await, Action::Close);
    }

    #[tokio::test]
    async fn reports_stalled_and_drained_once() {
        let (outbox, _far) = full_outbox();
        let mut buffer = BytesMut::new();
        assert!(!outbox.put(&mut bytes(HIGH_WATER_BYTES)));
        assert!(outbox.put(&mut bytes(1)));
        assert!(!outbox.put(&mut bytes(1)));
        assert_eq!(outbox.next(&mut buffer).await, Action::Write);
        assert_eq!(buffer.len(), HIGH_WATER_BYTES + 2);
        assert_eq!(outbox.written(HIGH_WATER_BYTES - LOW_WATER_BYTES + 1), Progress::Stalled);
        assert_eq!(outbox.written(1), Progress::Drained);
        assert_eq!(outbox.written(LOW_WATER_BYTES), Progress::Normal);
    }

    #[tokio::test]
    async fn a_paused_connection_is_not_read() {
        let (outbox, _far) = full_outbox();
        let is_paused = async || {
            tokio::time::timeout(std::time::Duration::ZERO, outbox.wait_for_resume()).await.is_err()
        };
        assert!(!is_paused().await);
        outbox.set_paused(true);
        assert!(is_paused().await);
        outbox.set_paused(false);
        assert!(!is_paused().await);
        outbox.set_paused(true);
        outbox.set_broken();
        assert!(!is_paused().await, "a broken connection is read to its end");
        assert!(
            !outbox.put(&mut bytes(10 * HIGH_WATER_BYTES)),
            "bytes for a broken connection are discarded"
        );
    }
}
