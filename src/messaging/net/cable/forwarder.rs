//! Forwards one direction of a connection through a cable. A [`Forwarder`] splits the bytes into
//! packets, and its [`PacketQueue`] decides whether each is delayed, held, dropped, repeated or
//! passed on.
//!
//! While no fault is set, whole packets are forwarded as they arrive. The bytes that wait are
//! limited: to the system's buffers, [`MAX_WAITING_BYTES`] here, and one more packet of any size.

use std::io;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use parking_lot::Mutex;
use thiserror::Error;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

use super::event::{CableEventKind, Observer};
use super::proxied_connection::ProxiedConnection;
use super::shared_cable::{CableStatus, Contact, SharedCable};
use crate::cable::state::{Decision, PacketOutcome};
use crate::cable::{
    CLOSED_BY_TARGET, ConnectionTracker, Direction, PacketQueue, QueueOutput, frame,
};
use crate::mqtt::PacketKind;
use crate::net::transport::stream::Stream;

/// The size of one read, and the most that is read before the target is dialled, in bytes.
pub(in crate::net) const READ_BYTES: usize = 64 * 1024;

/// With at least this many bytes waiting, nothing more is read.
const MAX_WAITING_BYTES: usize = 1024 * 1024;

/// How many of the held packets are shown in [`SharedCable::held`].
const MAX_SHOWN_PACKETS: usize = 64;

/// Why a connection ended, except that both ends closed it.
#[derive(Debug, Error)]
pub(super) enum ConnectionError {
    #[error("cut")]
    Cut,
    /// A fault cut the connection after a packet in this direction.
    #[error("cut")]
    CutAfter(Direction),
    /// The target has closed the connection, and the dialer has left it open.
    #[error("{CLOSED_BY_TARGET}")]
    ClosedByTarget,
    /// The target could not be dialled, for this reason.
    #[error("{0}")]
    Unreachable(String),
    /// Reading from or writing to the dialer failed. A socket is reset if its program closes it
    /// with unread bytes.
    #[error("{0}")]
    ResetByDialer(io::Error),
    /// Reading from or writing to one of the ends failed otherwise.
    #[error("{0}")]
    Broken(#[from] io::Error),
    /// The cable was dropped.
    #[error("the cable was taken away")]
    Stopped,
}

/// Forwards packets from `source` to `sink`.
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub(super) struct Forwarder<'a> {
    source: &'a Stream,
    sink: &'a Stream,
    /// The number of the connection.
    number: u64,
    direction: Direction,
    /// Bytes that were read and are not in the queue yet.
    unread: BytesMut,
    /// Whether the stream was found not to be MQTT. Then its bytes are forwarded as they arrive.
    not_mqtt: bool,
    queue: PacketQueue,
    /// Shared by both directions of the connection.
    tracker: &'a Mutex<ConnectionTracker>,
    /// Why the source ended, if it did not close the connection properly.
    read_error: Option<io::Error>,
    /// Whether the source has no more bytes.
    ended: bool,
    /// Whether the source is the target, and its first answer is still to come.
    awaits_contact: bool,
    /// Whether [`SharedCable::held`] shows packets of this forwarder.
    holding: bool,
    cable: &'a SharedCable,
    status: watch::Receiver<CableStatus>,
    observer: &'a Observer,
}

/// Takes its packets out of [`SharedCable::held`]. The task may be dropped at any time, for example
/// with the broker of a bridge.
impl Drop for Forwarder<'_> {
    fn drop(&mut self) {
        if self.holding {
            self.cable.set_held(self.number, self.direction, &[]);
        }
    }
}

impl<'a> Forwarder<'a> {
    pub(in crate::net) fn new(
        source: &'a Stream,
        sink: &'a Stream,
        direction: Direction,
        unread: BytesMut,
        tracker: &'a Mutex<ConnectionTracker>,
        connection: &'a ProxiedConnection,
    ) -> Self {
        let number = connection.number;
        Self {
            source,
            sink,
            number,
            direction,
            unread,
            not_mqtt: false,
            queue: PacketQueue::new(number, direction),
            tracker,
            read_error: None,
            ended: false,
            awaits_contact: direction == Direction::In,
            holding: false,
            cable: &connection.connector.cable,
            status: connection.status.clone(),
            observer: &connection.connector.observer,
        }
    }

    /// Forwards packets until the source closes its direction, and then closes that of the sink.
    pub(in crate::net) async fn run(mut self) -> Result<(), ConnectionError> {
        self.queue_packets();
        loop {
            let now = self.observer.clock.now();
            let output = {
                let tracker = self.tracker.lock();
                self.cable.with_cable(|cable| self.queue.poll(now, &tracker, cable))
            };
            self.show_held(&output);
            match output {
                QueueOutput::Packet { bytes, arrived, decision } => {
                    self.apply_decision(bytes, arrived, decision).await?;
                }
                QueueOutput::WaitUntil(until) => self.wait(Some(until)).await?,
                QueueOutput::Empty if self.is_clear() => self.forward_unchanged().await?,
                QueueOutput::Held | QueueOutput::Empty => self.wait(None).await?,
                QueueOutput::Closed => return self.finish(),
            }
        }
    }

    /// Whether the cable has no fault.
    fn is_clear(&self) -> bool {
        self.status.borrow().clear
    }

    /// Forwards whole packets as they arrive, until a fault is set or the source ends.
    async fn forward_unchanged(&mut self) -> Result<(), ConnectionError> {
        while self.is_clear() && !self.ended {
            self.read_once(None).await?;
            let count = self.complete_bytes();
            if count == 0 {
                continue;
            }
            let chunk = self.unread.split_to(count);
            let bytes = Bytes::copy_from_slice(&chunk);
            self.record_connect(&bytes);
            self.observer.report(
                self.number,
                CableEventKind::Forwarded { direction: self.direction, bytes },
            );
            self.write(&chunk).await?;
        }
        self.queue_packets();
        Ok(())
    }

    /// Waits until bytes arrive, the cable changes, or it is `until`.
    async fn wait(&mut self, until: Option<Duration>) -> Result<(), ConnectionError> {
        self.read_once(until).await?;
        self.queue_packets();
        Ok(())
    }

    /// Reads once. Returns without reading when the cable changes or it is `until`.
    async fn read_once(&mut self, until: Option<Duration>) -> Result<(), ConnectionError> {
        let until = until.map(|at| Instant::from_std(self.observer.clock.instant(at)));
        let reachable = self.status.borrow().reachable[self.direction as usize];
        let may_read = !self.ended && reachable && self.queue.waiting_bytes() < MAX_WAITING_BYTES;
        if may_read {
            self.unread.reserve(READ_BYTES);
        }
        let read = tokio::select! {
            biased;
            changed = self.status.changed() => return changed.map_err(|_| ConnectionError::Stopped),
            () = sleep_until(until.unwrap_or_else(Instant::now)), if until.is_some() => {
                return Ok(());
            }
            read = self.source.read(&mut self.unread), if may_read => read,
        };
        if std::mem::take(&mut self.awaits_contact) {
            let contact = self.unread.first().copied().map_or(Contact::Closed, Contact::Answered);
            self.cable.set_contact(self.number, contact);
        }
        match read {
            Ok(0) => self.ended = true,
            Ok(_) => {}
            Err(error) => {
                self.read_error = Some(error);
                self.ended = true;
            }
        }
        Ok(())
    }

    /// How many of the unread bytes can be forwarded: whole packets, or all if this is not MQTT.
    fn complete_bytes(&mut self) -> usize {
        let mut count = 0;
        while !self.not_mqtt {
            match frame::first(&self.unread[count..]) {
                Ok(Some(frame)) => count += frame.bytes().len(),
                Ok(None) => return count,
                Err(_) => self.not_mqtt = true,
            }
        }
        self.unread.len()
    }

    /// Moves the whole packets that were read into the queue. At the end of the stream, an
    /// incomplete packet is moved too: the receiver must refuse it, not the cable.
    fn queue_packets(&mut self) {
        let now = self.observer.clock.now();
        while !self.not_mqtt
            && let Some(size) = self.first_packet_size()
        {
            let bytes = self.unread.split_to(size).freeze();
            let decoded = self.tracker.lock().decode(self.direction, &bytes);
            self.queue.push(now, bytes, decoded.topic);
        }
        if (self.not_mqtt || self.ended) && !self.unread.is_empty() {
            self.queue.push(now, self.unread.split().freeze(), None);
        }
        if self.ended {
            self.queue.close(now);
        }
    }

    /// The size of the first unread packet, if it is complete. Notes if the bytes are not MQTT.
    fn first_packet_size(&mut self) -> Option<usize> {
        let Ok(frame) = frame::first(&self.unread) else {
            self.not_mqtt = true;
            return None;
        };
        frame.map(|frame| frame.bytes().len())
    }

    /// Passes a CONNECT to the tracker: a fault that is set later may need its client.
    fn record_connect(&self, bytes: &Bytes) {
        if PacketKind::of(bytes[0]) == PacketKind::CONNECT
            && let Ok(Some(frame)) = frame::first(bytes)
        {
            self.tracker.lock().decode(self.direction, &bytes.slice(..frame.bytes().len()));
        }
    }

    /// Reports what the faults have decided about a packet, and carries that out.
    async fn apply_decision(
        &mut self,
        bytes: Bytes,
        arrived_at: Duration,
        decision: Decision,
    ) -> Result<(), ConnectionError> {
        let direction = self.direction;
        let outcome = decision.outcome;
        let repeats = decision.repeats.clone();
        let copy = Bytes::copy_from_slice(&bytes);
        self.observer.report(
            self.number,
            CableEventKind::Affected { direction, bytes: copy, arrived_at, fate: decision },
        );
        match outcome {
            PacketOutcome::Dropped => return Ok(()),
            PacketOutcome::Cut => return Err(ConnectionError::Cut),
            PacketOutcome::Arrived | PacketOutcome::ArrivedAndCut => self.write(&bytes).await?,
        }
        for bytes in repeats {
            self.observer
                .report(self.number, CableEventKind::Repeated { direction, bytes: bytes.clone() });
            self.write(&bytes).await?;
        }
        if outcome == PacketOutcome::ArrivedAndCut {
            Err(ConnectionError::CutAfter(direction))
        } else {
            Ok(())
        }
    }

    /// Writes all bytes. Waits, also in the middle of a packet, while a fault lets nothing pass: an
    /// unplugged cable does the same.
    async fn write(&mut self, mut bytes: &[u8]) -> Result<(), ConnectionError> {
        // A fault may split the bytes into pieces of this size.
        let piece_bytes = if self.is_clear() {
            None
        } else {
            self.cable.with_cable(|cable| cable.piece_bytes(self.direction))
        };
        while !bytes.is_empty() {
            let direction = self.direction as usize;
            if !self.status.borrow().reachable[direction] {
                let reachable = self.status.wait_for(|status| status.reachable[direction]).await;
                reachable.map_err(|_| ConnectionError::Stopped)?;
            }
            let size = piece_bytes.unwrap_or(usize::MAX).min(bytes.len());
            match self.sink.try_write(&bytes[..size]) {
                Ok(written) => {
                    bytes = &bytes[written..];
                    if piece_bytes.is_some() {
                        tokio::task::yield_now().await;
                    }
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    tokio::select! {
                        biased;
                        changed = self.status.changed() => {
                            changed.map_err(|_| ConnectionError::Stopped)?;
                        }
                        ready = self.sink.writable() => ready?,
                    }
                }
                Err(error) => return self.receiver_closed(error).await,
            }
        }
        Ok(())
    }

    /// Handles a receiver that has closed the connection. If a fault delays or stops the closing on
    /// its way back, this waits for ever: the other direction ends the connection when it arrives.
    async fn receiver_closed(&self, error: io::Error) -> Result<(), ConnectionError> {
        let back = self.direction.opposite();
        let delayed = self.cable.with_cable(|cable| {
            !cable.close_delay(back).is_zero() || !cable.passes_tcp_control(back)
        });
        if delayed {
            return std::future::pending().await;
        }
        match self.direction {
            Direction::In => Err(ConnectionError::ResetByDialer(error)),
            Direction::Out => Err(error.into()),
        }
    }

    fn finish(mut self) -> Result<(), ConnectionError> {
        match self.read_error.take() {
            Some(error) if self.direction == Direction::Out => {
                Err(ConnectionError::ResetByDialer(error))
            }
            Some(error) => Err(error.into()),
            None => Ok(self.sink.shutdown()?),
        }
    }

    /// Updates [`SharedCable::held`], where the user sees which packets a fault holds back.
    fn show_held(&mut self, output: &QueueOutput) {
        let holds = *output == QueueOutput::Held && self.queue.waiting_bytes() > 0;
        if holds || self.holding {
            let shown: Vec<_> = self.queue.waiting_since().take(MAX_SHOWN_PACKETS).collect();
            self.cable.set_held(self.number, self.direction, if holds { &shown } else { &[] });
        }
        self.holding = holds;
    }
}
