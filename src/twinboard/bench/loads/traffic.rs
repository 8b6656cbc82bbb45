//! Makes the traffic for `twinboard bench growth`: one publisher sends to many numbered topics in
//! turn. That shows what a message costs when the broker has a retained message or a subscription
//! for each of them. The subscriptions belong to one subscriber; retained messages need none.

use std::time::Instant;

use super::clients::{self, Publisher, SubscriberEvent};
use super::flood::PUBLISHER;
use crate::bench::context::{LoadContext, POLL_INTERVAL, check_timeout};
use crate::bench::error::LoadError;
use crate::bench::ledger::Counts;
use crate::bench::net::{ConnectionId, Net, Received};
use crate::bench::options::Protocol;
use crate::bench::packet::PublishOptions;
use crate::bench::results::{LoadResult, Measurement};

struct Traffic {
    publisher: Publisher,
    publisher_connection: ConnectionId,
    subscriber: Option<ConnectionId>,
    protocol: Protocol,
    received: u64,
    last_packet_at: Instant,
}

/// Publishes to numbered topics during the warm-up and the measurement. Then waits until all
/// messages have arrived at the subscriber or, without one, are acknowledged by the broker.
pub(crate) fn run(
    context: &LoadContext<'_>,
    net: &mut Net,
    options: &PublishOptions<'_>,
    topics: u64,
    subscriber: Option<ConnectionId>,
) -> Result<LoadResult, LoadError> {
    let (connection, window) = context.publisher(net, PUBLISHER)?;
    let mut publisher = Publisher::new(options, window);
    publisher.topic_count = Some(topics);
    let protocol = context.options.protocol;
    let mut traffic = Traffic {
        publisher,
        publisher_connection: connection,
        subscriber,
        protocol,
        received: 0,
        last_packet_at: Instant::now(),
    };
    let started = Instant::now();
    while started.elapsed() < context.options.warm_up() {
        traffic.publish(context, net)?;
    }
    let delivered_before = traffic.delivered_count();
    let measurement = Measurement::begin(context);
    while measurement.elapsed() < context.options.duration() {
        traffic.publish(context, net)?;
    }
    let (elapsed, cpu) = measurement.end(context);
    let delivered = traffic.delivered_count() - delivered_before;
    while traffic.delivered_count() < traffic.publisher.sent
        || !traffic.publisher.all_acknowledged()
    {
        traffic.poll(context, net)?;
    }
    net.close(connection);
    Ok(LoadResult::of(delivered, elapsed, Counts::default(), cpu))
}

impl Traffic {
    fn delivered_count(&self) -> u64 {
        if self.subscriber.is_some() { self.received } else { self.publisher.acknowledged() }
    }

    fn publish(&mut self, context: &LoadContext<'_>, net: &mut Net) -> Result<(), LoadError> {
        let reached = if self.subscriber.is_some() { self.received } else { u64::MAX };
        self.publisher.write_messages(
            net.out(self.publisher_connection),
            reached,
            context.options.lag,
            u64::MAX,
        );
        net.flush(self.publisher_connection)?;
        self.poll(context, net)
    }

    fn poll(&mut self, context: &LoadContext<'_>, net: &mut Net) -> Result<(), LoadError> {
        context.check_stop()?;
        let packets = net.poll_packets(POLL_INTERVAL, |from, received, out| {
            let Received::Packet(frame) = received else { return Err(LoadError::Closed) };
            if from == self.publisher_connection {
                return self.publisher.handle_ack(&frame, out);
            }
            if let SubscriberEvent::Message(_) = clients::handle_packet(&frame, self.protocol, out)?
            {
                self.received += 1;
            }
            Ok(())
        })?;
        if packets > 0 {
            self.last_packet_at = Instant::now();
        }
        check_timeout(self.last_packet_at, "messages were in flight")
    }
}
