//! Counts the messages of a `mosquitto_sub`, which ends by itself after `-C` of them, or at the first one that is not
//! retained. Its session, its program and its transcript each see the messages, and count with this.

use super::line::Subscriber;
use crate::mqtt::Topic;

#[derive(Debug, Clone)]
pub(crate) struct Reader {
    subscriber: Subscriber,
    printed: u64,
    has_seen_live: bool,
}

impl Reader {
    pub(super) fn new(subscriber: Subscriber) -> Self {
        Self { subscriber, printed: 0, has_seen_live: false }
    }

    /// Whether `mosquitto_sub` wants no more messages. With `-E` this is true from the start, and it ends at its SUBACK.
    pub(crate) fn has_enough(&self) -> bool {
        self.subscriber.only_retained && self.has_seen_live
            || self.subscriber.count.is_some_and(|count| self.printed >= count)
    }

    /// Counts a message. Returns whether it is printed.
    pub(crate) fn read(&mut self, topic: &Topic, retain: bool) -> bool {
        let prints = !self.has_enough() && self.subscriber.prints(topic, retain);
        self.printed += u64::from(prints);
        self.has_seen_live |= !retain;
        prints
    }

    /// For a `mosquitto_sub` that has ended by itself: whether the time limit of `-W` ended it.
    pub(crate) fn has_timed_out(&self) -> bool {
        self.subscriber.timeout.is_some() && !self.has_enough()
    }

    pub(crate) fn restart(&mut self) {
        self.printed = 0;
        self.has_seen_live = false;
    }
}
