//! Removes the retained messages that a load has left at a broker of the user. Nothing else stays
//! there, because all sessions at such a broker are clean.

use std::sync::atomic::AtomicBool;
use std::time::Instant;

use super::context::{LoadContext, POLL_INTERVAL, check_timeout};
use super::error::LoadError;
use super::frame::PacketKind;
use super::loads::flood;
use super::net::{Net, Received};
use super::options::Options;
use super::packet;
use super::target::RunningTarget;

/// The most removals that are not acknowledged yet.
const WINDOW: u16 = 1000;

/// Retained messages that could not be removed.
#[derive(Debug, thiserror::Error)]
#[error("retained messages may be left on {filter}, because removing them has failed: {why}")]
pub(super) struct LeftMessages {
    filter: String,
    why: LoadError,
}

/// Must be called after each load, however it has ended.
pub(super) fn remove_retained(
    target: &RunningTarget,
    options: &Options,
) -> Result<(), LeftMessages> {
    // A broker that the bench has started ends with all its data.
    if !target.processes.is_empty() || target.retained_topics.get() == 0 {
        return Ok(());
    }
    // The signal that has stopped the load must not stop this.
    let context = LoadContext { target, options, stop: &AtomicBool::new(false) };
    let topic = context.topic(flood::TOPIC);
    remove_numbered(&context, &topic, target.retained_topics.get())
        .map_err(|why| LeftMessages { filter: format!("{topic}#"), why })
}

fn remove_numbered(context: &LoadContext<'_>, topic: &str, count: u64) -> Result<(), LoadError> {
    let mut net = Net::new()?;
    let (connection, allowed) =
        context.connect(&mut net, &context.target.publish_to, flood::PUBLISHER)?;
    let mut free_ids: Vec<_> = (1..=allowed.min(WINDOW)).collect();
    let mut sent = 0;
    let mut acknowledged = 0;
    let mut last_packet_at = Instant::now();
    while acknowledged < count {
        while sent < count
            && let Some(id) = free_ids.pop()
        {
            let topic = packet::numbered_topic(topic, sent);
            packet::remove_retained(net.out(connection), context.options.protocol, &topic, id);
            sent += 1;
        }
        net.flush(connection)?;
        net.poll_packets(POLL_INTERVAL, |_, received, _| {
            let Received::Packet(frame) = received else { return Err(LoadError::Closed) };
            if frame.kind() == PacketKind::PubAck {
                if frame.reason() >= 0x80 {
                    return Err(LoadError::MessageRefused(frame.reason()));
                }
                free_ids.push(frame.id()?);
                acknowledged += 1;
                last_packet_at = Instant::now();
            }
            Ok(())
        })?;
        check_timeout(last_packet_at, "retained messages were removed")?;
    }
    Ok(())
}
