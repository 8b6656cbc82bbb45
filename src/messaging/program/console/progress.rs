//! Decides when a `mosquitto_sub` of the lab's console has received enough. The real tool ends
//! after `-C` messages, or with `--retained-only` at the first message that is not retained.
//!
//! Three places see the same messages and must agree on the last one, so each has its own
//! [`SubscriberProgress`]: the MQTT session stops acknowledging, the program ends, and the
//! console's transcript stops printing.

use super::line::Subscriber;
use crate::mqtt::Topic;

/// How near one `mosquitto_sub` is to its end.
#[derive(Debug, Clone)]
pub struct SubscriberProgress {
    subscriber: Subscriber,
    printed: u64,
    /// Whether a message without the retain flag has arrived.
    has_seen_live: bool,
}

impl SubscriberProgress {
    pub(super) fn new(subscriber: Subscriber) -> Self {
        Self { subscriber, printed: 0, has_seen_live: false }
    }

    /// Whether `mosquitto_sub` wants no more messages. With `-E` this is true from the start, and it ends at its SUBACK.
    pub(crate) fn has_enough(&self) -> bool {
        self.subscriber.only_retained && self.has_seen_live
            || self.subscriber.count.is_some_and(|count| self.printed >= count)
    }

    /// Counts a message. Returns whether it is printed.
    pub fn read(&mut self, topic: &Topic, retain: bool) -> bool {
        let prints = !self.has_enough() && self.subscriber.prints(topic, retain);
        self.printed += u64::from(prints);
        self.has_seen_live |= !retain;
        prints
    }

    /// For a `mosquitto_sub` that has ended by itself: whether the time limit of `-W` ended it.
    pub fn has_timed_out(&self) -> bool {
        self.subscriber.timeout.is_some() && !self.has_enough()
    }

    pub fn restart(&mut self) {
        self.printed = 0;
        self.has_seen_live = false;
    }
}
