//! Reads and keeps the lines of one [text client](super) while it waits at a standby.
//!
//! The standby acknowledges nothing before it takes over. If that does not happen in time, a line
//! expires and the client gets an error; only subscriptions stay. `hold.rs` limits the memory of
//! all waiting clients, and decides whose turn it is.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use thiserror::Error;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::time::{Instant, sleep_until, timeout};

use super::hold::HeldMessage;
use super::hold::{Place, TextHold};
use super::lines::{BadLine, LineReader, Request, error_line};
use crate::mqtt::Filter;

/// The memory of a held line without its text, in bytes.
const LINE_BYTES: usize = 128;
/// A client that does not read an error within this time is disconnected.
const WRITE_LIMIT: Duration = Duration::from_secs(1);

/// What a client has sent before its turn.
pub(in crate::net) struct HeldInput {
    pub(super) place: Place,
    pub(super) reader: LineReader,
    pub(super) filters: Vec<Filter>,
    /// All other lines, the oldest first.
    pub(super) lines: VecDeque<HeldLine>,
    unfinished: Option<UnfinishedLine>,
}

/// A line in the reader whose end has not come yet.
#[derive(Clone, Copy)]
struct UnfinishedLine {
    reserved_bytes: usize,
    /// When it expires.
    until: Instant,
}

pub(super) struct HeldLine {
    pub(super) line: Result<Request, BadLine>,
    until: Instant,
    bytes: usize,
    message: Option<HeldMessage>,
}

impl HeldLine {
    pub(super) fn pass_on(self) -> Result<Request, BadLine> {
        if let Some(message) = self.message {
            message.pass_on();
        }
        self.line
    }
}

/// Why a client is not passed on to the broker.
#[derive(Debug, PartialEq, Eq, Error)]
pub(in crate::net) enum NotAdmitted {
    #[error("the line is dropped: this broker is a standby, and has not taken over")]
    Expired,
    #[error("this broker is a standby, and cannot hold more text clients or lines")]
    Full,
    #[error("{}", BadLine::OtherProtocol)]
    OtherProtocol,
    #[error("the text client left before this standby took over")]
    Left,
    #[error("the standby has ended")]
    Ended,
}

/// Reads the client's lines until the broker serves clients and it is this client's turn. A
/// publisher may have closed its connection by then.
pub(in crate::net) async fn wait<S: AsyncRead + AsyncWrite + Unpin>(
    client: &mut S,
    hold: &Arc<TextHold>,
) -> Result<HeldInput, NotAdmitted> {
    let result = match hold.enter() {
        Some(place) => {
            let reader = LineReader::new(hold.max_line_bytes);
            let empty = HeldInput {
                place,
                reader,
                filters: Vec::new(),
                lines: VecDeque::new(),
                unfinished: None,
            };
            empty.read_until_admitted(client, hold.time).await
        }
        None => Err(NotAdmitted::Full),
    };
    if let Err(why @ (NotAdmitted::Full | NotAdmitted::OtherProtocol)) = &result {
        write_error(client, &why.to_string()).await;
        super::linger(client).await;
    }
    result
}

impl HeldInput {
    async fn read_until_admitted<S: AsyncRead + AsyncWrite + Unpin>(
        mut self,
        client: &mut S,
        time: Duration,
    ) -> Result<Self, NotAdmitted> {
        let mut is_open = true;
        let mut kept_until = Instant::now();
        loop {
            let expiry = match self.lines.front() {
                Some(oldest) => Some(oldest.until.max(kept_until)),
                None => self.unfinished.map(|line| line.until.max(kept_until)),
            };
            tokio::select! {
                biased;
                is_admitted = self.place.admission() => {
                    return if is_admitted { Ok(self) } else { Err(NotAdmitted::Ended) };
                }
                () = sleep_until(expiry.unwrap_or_else(Instant::now)), if expiry.is_some() => {
                    // After a takeover, the turns before this one may take long.
                    if self.place.is_serving() {
                        kept_until = Instant::now() + time;
                        continue;
                    }
                    if self.lines.is_empty() {
                        write_error(client, &NotAdmitted::Expired.to_string()).await;
                        return Err(NotAdmitted::Expired);
                    }
                    let is_told = self.drop_oldest(client).await;
                    let gives_up = if is_open { !is_told } else { self.lines.is_empty() };
                    if gives_up {
                        return Err(NotAdmitted::Expired);
                    }
                }
                read = client.read_buf(self.reader.buffer()), if is_open => {
                    is_open = matches!(read, Ok(1..));
                    self.keep_lines(Instant::now() + time)?;
                    if !is_open && self.lines.is_empty() {
                        return Err(NotAdmitted::Left);
                    }
                }
            }
        }
    }

    /// Takes the complete lines out of the reader, and reserves memory for them and for the rest.
    /// They expire at `until`.
    fn keep_lines(&mut self, until: Instant) -> Result<(), NotAdmitted> {
        let mut unfinished =
            self.unfinished.take().unwrap_or(UnfinishedLine { reserved_bytes: 0, until });
        self.place.release(unfinished.reserved_bytes);
        let unread = self.reader.unfinished_bytes();
        let mut is_full = false;
        while let Some(line) = self.reader.next() {
            let text_bytes = match &line {
                Ok(Request::Publish(topic, payload)) => topic.as_str().len() + payload.len(),
                Ok(Request::Subscribe(filter)) => filter.as_str().len(),
                Err(BadLine::OtherProtocol) => return Err(NotAdmitted::OtherProtocol),
                Ok(Request::Ping) | Err(_) => 0,
            };
            let bytes = LINE_BYTES + text_bytes;
            let message = match line {
                Ok(Request::Publish(..)) => Some(self.place.count_message()),
                _ => None,
            };
            // The loop goes on when the hold is full, so that the other messages count as dropped.
            is_full = is_full || !self.place.reserve(bytes);
            if is_full {
                continue;
            }
            let line = match line {
                Ok(Request::Subscribe(filter)) => {
                    self.place.join_subscribers();
                    self.filters.push(filter);
                    continue;
                }
                // A part of the reader's buffer would keep all of that buffer in memory.
                Ok(Request::Publish(topic, payload)) => {
                    Ok(Request::Publish(topic, Bytes::copy_from_slice(&payload)))
                }
                other => other,
            };
            self.lines.push_back(HeldLine { line, until, bytes, message });
        }
        let rest = self.reader.unfinished_bytes();
        if rest < unread {
            self.reader.shrink();
            // What is left belongs to a new line, whose time begins now.
            unfinished.until = until;
        }
        if is_full || !self.place.reserve(rest) {
            return Err(NotAdmitted::Full);
        }
        if rest > 0 {
            self.unfinished = Some(UnfinishedLine { reserved_bytes: rest, ..unfinished });
        }
        Ok(())
    }

    /// Drops the oldest line, and answers it with an error. Returns whether that could be written.
    async fn drop_oldest(&mut self, client: &mut (impl AsyncWrite + Unpin)) -> bool {
        let Some(HeldLine { line, bytes, .. }) = self.lines.pop_front() else { return true };
        self.place.release(bytes);
        let why = line.map_or_else(|bad| bad.to_string(), |_| NotAdmitted::Expired.to_string());
        write_error(client, &why).await
    }
}

/// Returns whether the error was written.
async fn write_error(client: &mut (impl AsyncWrite + Unpin), why: &str) -> bool {
    let written = async {
        client.write_all(&error_line(why)).await?;
        client.flush().await
    };
    matches!(timeout(WRITE_LIMIT, written).await, Ok(Ok(())))
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncBufReadExt, BufReader, DuplexStream, duplex};
    use tokio::task::JoinHandle;

    use super::super::hold::{HoldSwitch, Rank};
    use super::*;

    const LONG: Duration = Duration::from_hours(1);
    const LINE_LIMIT: usize = 2_000_000;

    /// A client that has sent this text, and the task that holds it.
    async fn client(
        hold: &Arc<TextHold>,
        text: &str,
    ) -> (BufReader<DuplexStream>, JoinHandle<Result<HeldInput, NotAdmitted>>) {
        let (mut near, mut far) = duplex(2 * LINE_LIMIT);
        let hold = Arc::clone(hold);
        near.write_all(text.as_bytes()).await.expect("it has room");
        let task = tokio::spawn(async move { wait(&mut far, &hold).await });
        tokio::task::yield_now().await;
        (BufReader::new(near), task)
    }

    async fn line(client: &mut BufReader<DuplexStream>) -> String {
        let mut line = String::new();
        client.read_line(&mut line).await.expect("text");
        line
    }

    async fn refusal(task: JoinHandle<Result<HeldInput, NotAdmitted>>) -> Option<NotAdmitted> {
        task.await.expect("no panic").err()
    }

    #[tokio::test]
    async fn subscribers_go_first_and_a_stuck_client_does_not_stop_the_others() {
        let switch = HoldSwitch(TextHold::with_limits(LONG, LINE_LIMIT));
        let (closed, first) = client(&switch.0, "PUBLISH|a|1\n").await;
        drop(closed);
        let (_open, second) = client(&switch.0, "PUBLISH|a|2\nPING\n").await;
        let (_late, subscriber) = client(&switch.0, "SUBSCRIBE|a\n").await;
        assert!(!subscriber.is_finished());

        switch.set_serving(true);
        let subscriber = subscriber.await.expect("no panic").expect("its turn");
        assert_eq!(subscriber.filters.len(), 1);
        assert!(!first.is_finished() && !second.is_finished());
        subscriber.place.in_turn(Rank::Subscribe, async {}).await;
        let first = first.await.expect("no panic").expect("its turn");
        assert_eq!(first.lines.len(), 1);
        assert!(!second.is_finished());
        tokio::select! {
            () = first.place.in_turn(Rank::Publish, std::future::pending()) => {}
            second = second => {
                assert_eq!(second.expect("no panic").expect("its turn").lines.len(), 2);
            }
        }
    }

    #[tokio::test]
    async fn an_old_line_gets_an_error_and_a_subscription_stays() {
        let switch = HoldSwitch(TextHold::with_limits(Duration::from_millis(10), LINE_LIMIT));
        let (mut open, task) = client(&switch.0, "SUBSCRIBE|a\nPUBLISH|a|1\nwrong\n").await;
        assert_eq!(line(&mut open).await, format!("ERROR|{}\n", NotAdmitted::Expired));
        assert_eq!(line(&mut open).await, format!("ERROR|{}\n", BadLine::Unknown));
        let (closed, publisher) = client(&switch.0, "PUBLISH|a|2\n").await;
        drop(closed);
        assert_eq!(refusal(publisher).await, Some(NotAdmitted::Expired));

        switch.set_serving(true);
        let held = task.await.expect("no panic").expect("its turn");
        assert_eq!((held.filters.len(), held.lines.len()), (1, 0));
    }

    #[tokio::test]
    async fn a_line_does_not_expire_while_it_waits_for_its_turn() {
        let switch = HoldSwitch(TextHold::with_limits(Duration::from_millis(10), LINE_LIMIT));
        switch.set_serving(true);
        let (_first_client, first) = client(&switch.0, "").await;
        let first = first.await.expect("no panic").expect("its turn");
        let (_second_client, second) = client(&switch.0, "PUBLISH|a|2\n").await;
        while switch.0.held_messages() + switch.0.take_dropped() == 0 {
            tokio::task::yield_now().await;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
        drop(first);
        assert_eq!(second.await.expect("no panic").expect("its turn").lines.len(), 1);
    }

    #[tokio::test]
    async fn the_memory_is_limited_and_is_free_again_when_a_client_has_ended() {
        let switch = HoldSwitch(TextHold::with_limits(LONG, LINE_LIMIT));
        let large = format!("PUBLISH|a|{}\n", "x".repeat(1024 * 1024));
        for _ in 0..2 {
            let (mut open, task) = client(&switch.0, "").await;
            for _ in 0..16 {
                open.write_all(large.as_bytes()).await.expect("15 lines fit");
            }
            assert_eq!(line(&mut open).await, format!("ERROR|{}\n", NotAdmitted::Full));
            assert_eq!(refusal(task).await, Some(NotAdmitted::Full));
        }
    }

    #[tokio::test]
    async fn messages_count_as_held_and_then_as_dropped_unless_they_are_passed_on() {
        let switch = HoldSwitch(TextHold::with_limits(LONG, LINE_LIMIT));
        let (_open, task) =
            client(&switch.0, "PUBLISH|a|1\nPING\nPUBLISH|a|2\nPUBLISH|a|3\n").await;
        assert_eq!((switch.0.held_messages(), switch.0.take_dropped()), (3, 0));
        switch.set_serving(true);
        let mut held = task.await.expect("no panic").expect("its turn");
        assert!(held.lines.pop_front().expect("a line").pass_on().is_ok());
        drop(held);
        assert_eq!(
            (switch.0.held_messages(), switch.0.take_dropped(), switch.0.take_dropped()),
            (0, 2, 0)
        );
    }

    #[tokio::test]
    async fn lines_without_an_end_count_towards_the_memory_limit() {
        let switch = HoldSwitch(TextHold::with_limits(LONG, LINE_LIMIT));
        let mut clients = Vec::new();
        let mut tasks = tokio::task::JoinSet::new();
        for _ in 0..9 {
            let (open, task) = client(&switch.0, &"x".repeat(1_900_000)).await;
            clients.push(open);
            tasks.spawn(refusal(task));
        }
        let first = timeout(Duration::from_mins(1), tasks.join_next())
            .await
            .expect("nine lines do not fit");
        assert_eq!(first.and_then(Result::ok).flatten(), Some(NotAdmitted::Full));
    }

    #[tokio::test]
    async fn a_line_without_an_end_expires() {
        let switch = HoldSwitch(TextHold::with_limits(Duration::from_millis(10), LINE_LIMIT));
        let (mut open, task) = client(&switch.0, "PUBLISH|a|1").await;
        assert_eq!(line(&mut open).await, format!("ERROR|{}\n", NotAdmitted::Expired));
        assert_eq!(refusal(task).await, Some(NotAdmitted::Expired));
    }

    #[tokio::test]
    async fn the_connections_are_limited_and_end_with_the_broker() {
        let switch = HoldSwitch(TextHold::with_limits(LONG, LINE_LIMIT));
        let (_open, held) = client(&switch.0, "SUBSCRIBE|a\n").await;
        let (_web, other) = client(&switch.0, "POST / HTTP/1.1\r\n\r\nPUBLISH|a|1\n").await;
        assert_eq!(refusal(other).await, Some(NotAdmitted::OtherProtocol));
        let places: Vec<_> = std::iter::from_fn(|| switch.0.enter()).take(10_000).collect();
        assert_eq!(places.len(), 1_999);
        assert_eq!(refusal(client(&switch.0, "PING\n").await.1).await, Some(NotAdmitted::Full));
        drop(switch);
        assert_eq!(refusal(held).await, Some(NotAdmitted::Ended));
    }
}
