//! A *defect* is a deliberate bug that a test plants, to check that the lab finds it. This module
//! knows only the names. Each defect is one line where it happens:
//! `if defect::is_planted(Defect::X)`.
//!
//! A test plants one defect, simulates runs, and passes if the verdict reports a violation.
//! `run/defect_tests.rs` does that for every defect, each in a scene that suits it.
//! `run/explore/defect_tests.rs` does it with the random schedules of `twinboard sim --seeds`, and
//! lists how many schedules each defect needs.
//!
//! Only tests call [`plant`], each for its own thread. `cfg(test)` cannot hide it, because the tests
//! are in higher crates. In an optimized build, [`is_planted`] is always `false`, so the compiler
//! removes these lines, and the tests that need them are ignored.

use std::cell::Cell;

/// A defect that can be planted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, strum::EnumIter)]
pub enum Defect {
    /// A broker acknowledges messages that are not in its store yet.
    AcksBeforeCommit,
    /// When a client reconnects, the broker has forgotten which QoS 2 messages it received.
    ForgetsInbound,
    /// A broker does not store that it received a QoS 2 message.
    SkipsStoringInbound,
    /// A PUBLISH that is sent again has no DUP flag.
    ResendsWithoutDup,
    /// A PUBLISH that is sent for the first time has the DUP flag.
    MarksFirstAsRepeat,
    /// PUBLISH is sent again although PUBREL was sent.
    ResendsAfterRelease,
    /// PUBREL is not sent again on a new connection.
    ForgetsRelease,
    /// Messages in flight are sent again in the wrong order.
    ResendsInDisorder,
    /// A packet id is used for a second message while it is in use.
    ReusesIds,
    /// More messages are in flight than the receiver's Receive Maximum allows.
    IgnoresReceiveMaximum,
    /// A full queue drops its oldest message and does not report it.
    DropsOldest,
    /// A full queue refuses the newest message and does not report it.
    RefusesSilently,
    /// A message is delivered with a lower QoS than was granted.
    LowersQos,
    /// A message is delivered with a higher QoS than was granted.
    RaisesQos,
    /// A message to an existing subscription keeps its RETAIN flag.
    KeepsRetainFlag,
    /// A retained message is sent to a new subscription without its RETAIN flag.
    LosesRetainFlag,
    /// A broker still delivers messages after UNSUBSCRIBE.
    IgnoresUnsubscribe,
    /// SUBACK has one reason code too few.
    OmitsSubackReason,
    /// Sessions lose their subscriptions when the broker restarts.
    ForgetsSubscriptions,
    /// A clean session still has the state of the previous session.
    KeepsCleanSession,
    /// A session expires too early.
    ExpiresEarly,
    /// A will is published although its client sent DISCONNECT.
    WillAfterDisconnect,
    /// A new retained message does not replace the old one of the same topic.
    KeepsStaleRetained,
    /// A retained message is not stored.
    SkipsStoringRetained,
    /// A retained message is not deleted.
    IgnoresDelete,
    /// A bridge does not forward the deletion of a retained message.
    BridgeDropsDeletes,
    /// A bridge sends messages back to the broker from which they came.
    BridgeEchoes,
    /// A bridge sends the retained messages again on each connection.
    BridgeResendsRetained,
    /// A bridge forwards messages with QoS 1 at most.
    BridgeCapsQos,
    /// A bridge does not subscribe again when the remote broker has lost its session.
    BridgeStaysUnsubscribed,
    /// A bridge loses the messages in flight when the remote broker has lost its session.
    BridgeDropsInFlight,
    /// A broker passes messages of one peer on to another.
    PassesOnToPeers,
    /// A broker with peers does not remember that a retained message was deleted.
    ForgetsDeletions,
    /// A balancer sends clients to its first broker even if that is dead.
    BalancerKeepsDead,
    /// A broker acknowledges messages that its standby does not have yet.
    AcksBeforeStandby,
    /// A standby takes over although it does not have the whole state.
    TakesOverWithoutState,
    /// A disk loses the state of deliveries.
    DiskLosesDeliveryState,
    /// A program publishes default values before it has received the retained ones.
    PublishesDefaults,
    /// A program does not publish a state again that has not changed.
    SkipsUnchangedState,
    /// A counter counts a message as acknowledged when it is published.
    CountsUnacknowledged,
    /// A tally subscribes only once, even if its broker loses the session.
    SubscribesOnce,
}

thread_local! {
    static PLANTED: Cell<Option<Defect>> = const { Cell::new(None) };
}

/// Whether this defect is planted in the current thread.
#[inline]
pub fn is_planted(defect: Defect) -> bool {
    cfg!(debug_assertions) && PLANTED.get() == Some(defect)
}

/// The defect stays planted in its thread until this guard is dropped.
#[must_use]
pub struct Planted {
    before: Option<Defect>,
}

/// Plants a defect in the current thread.
pub fn plant(defect: Defect) -> Planted {
    Planted { before: PLANTED.replace(Some(defect)) }
}

impl Drop for Planted {
    fn drop(&mut self) {
        PLANTED.set(self.before);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_defect_is_planted_in_one_thread_until_its_guard_is_dropped() {
        let defect = Defect::ReusesIds;
        let guard = plant(defect);
        assert_eq!(is_planted(defect), cfg!(debug_assertions), "never in an optimized build");
        assert!(!is_planted(Defect::BridgeEchoes));
        assert!(!std::thread::spawn(move || is_planted(defect)).join().expect("no panic"));
        drop(guard);
        assert!(!is_planted(defect));
    }
}
