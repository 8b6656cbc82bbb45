//! The fence: a message that a client publishes to itself. When it comes back, all messages that
//! the broker kept for the client have arrived.
//!
//! ```text
//! SUBSCRIBE -> SUBACK -> PUBLISH fence -> … queued messages, retained messages, fence
//! ```
//! MQTT 3.1.1 has no signal that all retained messages are delivered. But a broker that answered
//! SUBSCRIBE has queued them [MQTT-3.8.4-3], and later publications come after them [MQTT-4.6.0-6].
//! Fences of earlier connections may still be queued in the session, so each has its own payload.

use bytes::Bytes;

use super::Token;
use crate::mqtt::Topic;

/// How the topics begin that programs use only for themselves.
pub const INTERNAL_TOPICS: &str = "twinboard/";

/// The highest bit marks the tokens of fences. No click waits for them.
const FENCE_BIT: u64 = 1 << 63;

/// Whether brokers or programs use this topic only for themselves.
pub fn is_internal(topic: &Topic) -> bool {
    topic.is_dollar() || topic.as_str().starts_with(INTERNAL_TOPICS)
}

/// Whether a topic or a filter is that of a fence. The windows do not show these.
pub fn is_fence(topic: &str) -> bool {
    topic.strip_prefix(INTERNAL_TOPICS).is_some_and(|rest| rest.starts_with("fence/"))
}

/// The fence of one client.
#[derive(Debug, Clone)]
pub struct Fence {
    /// Only this client uses it.
    pub topic: Topic,
    seed: u64,
    /// Counts the connections of this process, and their ends.
    connection: u64,
    /// Whether the fence of the current connection came back: all that the broker kept has arrived.
    pub is_back: bool,
}

impl Fence {
    /// The fence of the client `client_id`. `seed` must differ from process to process.
    ///
    /// # Panics
    /// If `client_id` has a wildcard or a null character. No program has such a client id.
    pub fn new(client_id: &str, seed: u64) -> Self {
        let topic = Topic::parse(&format!("{INTERNAL_TOPICS}fence/{client_id}"))
            .expect("the client ids of programs are valid topic levels");
        Self { topic, seed, connection: 0, is_back: false }
    }

    /// Must be called when a connection begins or ends: earlier fences no longer count.
    pub fn reset(&mut self) {
        self.connection += 1;
        self.is_back = false;
    }

    /// The payload of the current connection's fence.
    pub fn text(&self) -> Bytes {
        format!("{:016x}-{}", self.seed, self.connection).into()
    }

    /// The token of the current connection's fence.
    pub fn token(&self) -> Token {
        Token(FENCE_BIT | self.connection)
    }

    /// Whether a token belongs to a fence.
    pub fn is_token(token: Token) -> bool {
        token.0 & FENCE_BIT != 0
    }

    /// Handles a message on the fence's topic. Returns true if it is the fence of the current
    /// connection, and only for the first copy.
    pub fn receive(&mut self, text: &[u8]) -> bool {
        let first = !self.is_back && text == self.text();
        self.is_back |= first;
        first
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_current_fence_counts_and_only_once() {
        let mut earlier = Fence::new("card1_monitor", 1);
        earlier.reset();
        let mut fence = Fence::new("card1_monitor", 2);
        fence.reset();
        let first = fence.text();
        fence.reset();
        for stale in [&earlier.text()[..], &first, b"", b"x"] {
            assert!(!fence.receive(stale), "{stale:?}");
        }
        assert!(!fence.is_back);
        let text = fence.text();
        assert!(fence.receive(&text));
        assert!(!fence.receive(&text));
        assert!(fence.is_back);
        fence.reset();
        assert!(!fence.is_back);
    }

    #[test]
    fn fence_tokens_differ_from_others() {
        let mut fence = Fence::new("card1_monitor", 1);
        fence.reset();
        assert!(Fence::is_token(fence.token()));
        assert!(!Fence::is_token(Token(u64::from(u32::MAX))));
    }
}
