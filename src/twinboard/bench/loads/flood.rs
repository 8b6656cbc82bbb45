//! The load `retained-flood` of `twinboard bench`: publishes many retained messages, each on its
//! own topic, and then measures how fast one new subscriber receives them all.

use std::time::{Duration, Instant};

use super::clients::{self, Publisher, SubscriberEvent};
use crate::bench::context::{LoadContext, POLL_INTERVAL, SILENCE_TIMEOUT, check_timeout};
use crate::bench::error::LoadError;
use crate::bench::ledger::ReceivedSet;
use crate::bench::net::{ConnectionId, Net, Received};
use crate::bench::packet::{PublishOptions, subscribe};
use crate::bench::results::{LoadResult, Measurement, to_f64};

/// The QoS of the messages and of the subscription.
const QOS: u8 = 1;
/// The retained messages have this topic, after the target's prefix and before their numbers.
pub(crate) const TOPIC: &str = "retained/";
/// The name of each client that publishes retained messages. So the one that removes them ends the
/// connection of an earlier one, whose last messages could otherwise arrive after their removal.
pub(crate) const PUBLISHER: &str = "publishes";

pub(crate) fn run(context: &LoadContext<'_>) -> Result<LoadResult, LoadError> {
    let count = context.options.retained;
    let mut net = Net::new()?;
    let publish_time = publish_retained(context, &mut net, 0..count)?;
    let measurement = Measurement::begin(context);
    let received_set = receive_retained(context, &mut net, count)?;
    let (elapsed, cpu) = measurement.end(context);
    let mut result = LoadResult::of(received_set.distinct, elapsed, received_set.counts(), cpu);
    result.more.insert("stored_per_second", to_f64(count) / publish_time.as_secs_f64());
    Ok(result)
}

/// Publishes retained messages with these numbers. Returns the time until the last PUBACK.
pub(crate) fn publish_retained(
    context: &LoadContext<'_>,
    net: &mut Net,
    numbers: std::ops::Range<u64>,
) -> Result<Duration, LoadError> {
    let (connection, window) = context.publisher(net, PUBLISHER)?;
    let topic = context.topic(TOPIC);
    let options = context.publish_options(&topic, QOS, 0);
    let options = PublishOptions { retain: true, numbered: true, ..options };
    let mut publisher = Publisher::new(&options, window);
    publisher.sent = numbers.start;
    let started = Instant::now();
    let mut last_packet_at = Instant::now();
    while publisher.sent < numbers.end || !publisher.all_acknowledged() {
        context.check_stop()?;
        publisher.write_messages(net.out(connection), u64::MAX, 0, numbers.end);
        context.target.retained_topics.set(publisher.sent);
        net.flush(connection)?;
        let packets = net.poll_packets(POLL_INTERVAL, |from, received, out| match received {
            Received::Packet(frame) if from == connection => publisher.handle_ack(&frame, out),
            Received::Closed if from == connection => Err(LoadError::Closed),
            _ => Ok(()),
        })?;
        if packets > 0 {
            last_packet_at = Instant::now();
        }
        check_timeout(last_packet_at, "retained messages were published")?;
    }
    let elapsed = started.elapsed();
    net.close(connection);
    Ok(elapsed)
}

/// Subscribes, and receives until `count` different messages have arrived or the broker is silent.
fn receive_retained(
    context: &LoadContext<'_>,
    net: &mut Net,
    count: u64,
) -> Result<ReceivedSet, LoadError> {
    let mut received_set = ReceivedSet::new(usize::try_from(count).unwrap_or(usize::MAX));
    let protocol = context.options.protocol;
    let (subscriber, _) = context.connect(net, &context.target.subscribe_at, "takes")?;
    subscribe(net.out(subscriber), protocol, &[&context.topic(&format!("{TOPIC}#"))], QOS);
    net.flush(subscriber)?;
    let mut last_packet_at = Instant::now();
    while received_set.distinct < count {
        context.check_stop()?;
        let packets =
            net.poll_packets(POLL_INTERVAL, |from: ConnectionId, received, out| match received {
                Received::Packet(frame) if from == subscriber => {
                    if let SubscriberEvent::Message(message) =
                        clients::handle_packet(&frame, protocol, out)?
                    {
                        received_set.record(message.number);
                    }
                    Ok(())
                }
                Received::Closed if from == subscriber => Err(LoadError::Closed),
                _ => Ok(()),
            })?;
        if packets > 0 {
            last_packet_at = Instant::now();
        } else if last_packet_at.elapsed() > SILENCE_TIMEOUT {
            break; // Messages that do not arrive any more are counted as lost.
        }
    }
    Ok(received_set)
}
