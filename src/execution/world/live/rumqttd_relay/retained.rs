//! Finds out whether a SUBSCRIBE has brought all retained messages of a rumqttd broker. A
//! [relay](super) must pass them all on, but rumqttd may send only some. This is a state machine
//! without I/O, which `task.rs` drives.
//!
//! rumqttd sends no retained messages for a subscription that the session already has. A new
//! subscription gets those that fit into one burst, which ends before the answer to a PINGREQ that
//! follows SUBACK. Only a burst that has filled rumqttd's window for unacknowledged messages can
//! have been cut short.

use twinboard_configuration::conf::rumqttd::MAX_INFLIGHT;
use twinboard_messaging::mqtt::Packet;

/// What is known of the retained messages that a relay must bring from a rumqttd, on one
/// connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RetainedSync {
    /// Nothing is to be done.
    Idle,
    /// The relay has sent a SUBSCRIBE that may bring retained messages.
    AwaitsSubAck,
    /// This many messages have come since SUBACK.
    Counting(usize),
    /// The subscription and the query have brought all retained messages.
    Complete,
    /// Some retained messages may be missing, so all must be read on a second connection.
    NeedsQuery,
    /// The query is answered, and a PINGREQ is sent. A message that was published during the query
    /// comes before PINGRESP, and then its retained copy need not cross.
    Queried,
}

impl RetainedSync {
    /// Follows a packet of the broker. Returns what the relay must send to it.
    pub(super) fn follow(&mut self, packet: &Packet) -> Option<Packet> {
        match (*self, packet) {
            (Self::AwaitsSubAck, Packet::SubAck(_)) => {
                *self = Self::Counting(0);
                return Some(Packet::PingReq);
            }
            (Self::Counting(count), Packet::Publish(_)) => *self = Self::Counting(count + 1),
            (Self::Counting(..MAX_INFLIGHT) | Self::Queried, Packet::PingResp) => {
                *self = Self::Complete;
            }
            (Self::Counting(_), Packet::PingResp) => *self = Self::NeedsQuery,
            _ => {}
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_messages_of_a_query_wait_for_the_answer_to_a_ping() {
        let mut sync = RetainedSync::Queried;
        sync.follow(&Packet::PubComp(std::num::NonZero::<u16>::MIN.into()));
        assert_eq!(sync, RetainedSync::Queried);
        sync.follow(&Packet::PingResp);
        assert_eq!(sync, RetainedSync::Complete);
    }
}
