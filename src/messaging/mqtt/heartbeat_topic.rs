//! The topics of heartbeats, by which other modules tell them from the user's own messages.
//! `program/sensors/heartbeat.rs` sends and watches the heartbeats.

/// How the topics of heartbeats begin in the files for real machines.
pub const TOPICS: &str = "twinboard/heartbeat/";

/// Whether a topic or a pattern is one of [`TOPICS`]. A bridge may have added a prefix.
pub fn is_heartbeat(topic: &str) -> bool {
    topic.contains(TOPICS)
}
