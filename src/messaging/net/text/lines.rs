//! Parses and writes the lines of [text clients](super), which need no MQTT library. This file has
//! no sockets.

use bytes::{Bytes, BytesMut};
use thiserror::Error;

use crate::mqtt::topic::TopicError;
use crate::mqtt::{Filter, Topic};

/// The least room for one read, in bytes.
const READ_BYTES: usize = 4 * 1024;

/// How MQTT, TLS and HTTP begin. Every web page can send a POST to this port, and the lines of its
/// body must not be obeyed.
const OTHER_PROTOCOLS: [&[u8]; 4] = [b"\x10", b"\x16", b"GET /", b"POST /"];

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Request {
    Publish(Topic, Bytes),
    Subscribe(Filter),
    Ping,
}

/// Why a line is refused. The texts quote nothing of it, so each is one short line.
#[derive(Debug, PartialEq, Eq, Error)]
pub(super) enum BadLine {
    #[error("expected PUBLISH|TOPIC|PAYLOAD, SUBSCRIBE|TOPIC or PING")]
    Unknown,
    #[error("REPLICATE and CLEAR are not supported: use the option `standby` for a backup")]
    Replication,
    #[error("the topic is not valid UTF-8")]
    NotUtf8,
    #[error(transparent)]
    Topic(#[from] TopicError),
    #[error("the line is too long: `max_packet_size` is {max_bytes} bytes")]
    TooLong { max_bytes: usize },
    #[error("the last line is ignored, because it has no line end")]
    Unfinished,
    #[error("this port expects lines of text, not MQTT, TLS or HTTP")]
    OtherProtocol,
}

/// Collects the bytes of one client. It keeps little more than `max_bytes` of them.
pub(super) struct LineReader {
    buffer: BytesMut,
    max_bytes: usize,
    /// This many bytes at the start of the buffer have no line end.
    searched: usize,
    /// Whether the buffer begins in a line that was too long.
    is_skipping: bool,
}

impl LineReader {
    pub(super) fn new(max_bytes: usize) -> Self {
        Self { buffer: BytesMut::new(), max_bytes, searched: 0, is_skipping: false }
    }

    /// Where the next bytes are appended.
    pub(super) fn buffer(&mut self) -> &mut BytesMut {
        self.buffer.reserve(READ_BYTES);
        &mut self.buffer
    }

    /// The next line that is not empty; none until more bytes come.
    pub(super) fn next(&mut self) -> Option<Result<Request, BadLine>> {
        loop {
            let begins_with = |start: &&[u8]| self.buffer.starts_with(start);
            if !self.is_skipping && OTHER_PROTOCOLS.iter().any(begins_with) {
                return Some(Err(BadLine::OtherProtocol));
            }
            let end = self.buffer[self.searched..].iter().position(|byte| *byte == b'\n');
            let length = end.map_or(self.buffer.len(), |end| self.searched + end);
            if !self.is_skipping && length > self.max_bytes {
                self.is_skipping = true;
                return Some(Err(BadLine::TooLong { max_bytes: self.max_bytes }));
            }
            if end.is_none() {
                if self.is_skipping {
                    self.buffer.clear();
                }
                self.searched = self.buffer.len();
                return None;
            }
            let line = self.buffer.split_to(length + 1).freeze();
            self.searched = 0;
            if !std::mem::take(&mut self.is_skipping) && !line.trim_ascii().is_empty() {
                return Some(parse(&line));
            }
        }
    }

    /// The length of the line that has no end yet.
    pub(super) fn unfinished_bytes(&self) -> usize {
        self.buffer.len()
    }

    /// Frees the memory of the lines that were read or skipped.
    pub(super) fn shrink(&mut self) {
        self.buffer = BytesMut::from(&self.buffer[..]);
    }

    /// The error for what is left at the end of the input. It may be a message that was cut off.
    pub(super) fn finish(&self) -> Option<BadLine> {
        if self.buffer.trim_ascii().is_empty() { None } else { Some(BadLine::Unfinished) }
    }
}

/// A line has at most three fields, so a payload may contain `|`. Blanks around a field are
/// dropped.
fn parse(line: &Bytes) -> Result<Request, BadLine> {
    let mut fields = line.splitn(3, |byte| *byte == b'|').map(<[u8]>::trim_ascii);
    let [command, topic, payload] = std::array::from_fn(|_| fields.next().unwrap_or_default());
    let topic = || std::str::from_utf8(topic).map_err(|_| BadLine::NotUtf8);
    match command {
        b"PUBLISH" => Ok(Request::Publish(Topic::parse(topic()?)?, line.slice_ref(payload))),
        b"SUBSCRIBE" if payload.is_empty() => Ok(Request::Subscribe(Filter::parse(topic()?)?)),
        b"PING" => Ok(Request::Ping),
        b"REPLICATE" | b"CLEAR" => Err(BadLine::Replication),
        _ => Err(BadLine::Unknown),
    }
}

/// The line that a subscriber gets. Line ends in the payload become spaces, so that one message is
/// one line.
pub(super) fn delivery(payload: &[u8]) -> Vec<u8> {
    let bytes = payload.iter().map(|&byte| if matches!(byte, b'\r' | b'\n') { b' ' } else { byte });
    bytes.chain(*b"\n").collect()
}

/// The answer to a line that is refused.
pub(super) fn error_line(why: &str) -> Vec<u8> {
    format!("ERROR|{why}\n").into_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;

    const MAX_BYTES: usize = 30;

    fn publish(topic: &str, payload: &'static [u8]) -> Request {
        Request::Publish(Topic::parse(topic).expect("a topic"), Bytes::from_static(payload))
    }

    #[test]
    fn lines_are_the_same_however_the_bytes_are_split() {
        let subscribe = |filter| Request::Subscribe(Filter::parse(filter).expect("a filter"));
        let (lines, expected): (Vec<&[u8]>, Vec<_>) = [
            (&b"PUBLISH|a|b|c\n"[..], Ok(publish("a", b"b|c"))),
            (b"\n \r\n PUBLISH | a b\t| c d \r\n", Ok(publish("a b", b"c d"))),
            (b"PUBLISH|a\n", Ok(publish("a", b""))),
            (b"PUBLISH|a|\xff\0\n", Ok(publish("a", b"\xff\0"))),
            (b"PUBLISH|a|just thirty bytes in\n", Ok(publish("a", b"just thirty bytes in"))),
            (b"PUBLISH|a|one byte more than it\n", Err(BadLine::TooLong { max_bytes: 30 })),
            (b"PUBLISH|a|one byte more than itPING\n", Err(BadLine::TooLong { max_bytes: 30 })),
            (b"SUBSCRIBE|a/#\n", Ok(subscribe("a/#"))),
            (b"SUBSCRIBE|+|\n", Ok(subscribe("+"))),
            (b"PING\n", Ok(Request::Ping)),
            (b"PING||\n", Ok(Request::Ping)),
            (b"PUBLISH\n", Err(TopicError::Empty.into())),
            (b"PUBLISH|a/+|1\n", Err(TopicError::Wildcard.into())),
            (b"PUBLISH|\xff|1\n", Err(BadLine::NotUtf8)),
            (b"SUBSCRIBE|#/a\n", Err(TopicError::MultiLevel.into())),
            (b"SUBSCRIBE|a|b\n", Err(BadLine::Unknown)),
            (b"publish|a|1\n", Err(BadLine::Unknown)),
            (b"REPLICATE|a|1\n", Err(BadLine::Replication)),
        ]
        .into_iter()
        .unzip();
        let input = lines.concat();
        for size in 1..=input.len() {
            let mut reader = LineReader::new(MAX_BYTES);
            let mut found = Vec::new();
            for part in input.chunks(size) {
                reader.buffer().extend_from_slice(part);
                found.extend(std::iter::from_fn(|| reader.next()));
            }
            assert_eq!(found, expected, "in parts of {size} bytes");
            assert_eq!(reader.finish(), None);
        }
    }

    #[test]
    fn an_endless_line_gets_one_error_and_is_not_kept() {
        let mut reader = LineReader::new(MAX_BYTES);
        let mut errors = 0;
        for _ in 0..100 {
            reader.buffer().extend_from_slice(&[b'x'; 20]);
            errors += std::iter::from_fn(|| reader.next()).count();
            assert!(reader.buffer.len() <= MAX_BYTES);
        }
        assert_eq!((errors, reader.finish()), (1, None));
    }
}
