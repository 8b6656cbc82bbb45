//! The throughput loads of `twinboard bench`: publishers send numbered messages as fast as the
//! broker allows, and every subscriber should receive all of them.
//!
//! [`run`] sends for a fixed time, and waits for slow subscribers. [`burst`] sends a fixed number
//! of messages, and does not. The [`Ledger`] counts what is lost, duplicated or out of order.

use std::time::{Duration, Instant};

use super::clients::{self, Publisher, SubscriberEvent};
use super::crowd::Timing;
use crate::bench::context::{LoadContext, POLL_INTERVAL, check_timeout};
use crate::bench::error::LoadError;
use crate::bench::ledger::{Counts, Ledger};
use crate::bench::net::{ConnectionId, Net, Received};
use crate::bench::options::Protocol;
use crate::bench::packet::{PROBE_PUBLISHER, Template};
use crate::bench::results::{LoadResult, Measurement};

/// If no message arrives for this time, those in flight are lost.
const LOST_AFTER: Duration = Duration::from_secs(2 * crate::bench::context::SLOWDOWN);
/// How often a probe is sent until one arrives.
const PROBE_EVERY: Duration = Duration::from_millis(20);

/// The number of clients, and their QoS.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Shape {
    pub publishers: u16,
    pub subscribers: u16,
    pub qos: u8,
}

/// Runs this load: connect, warm up, measure, drain.
pub(crate) fn run(context: &LoadContext<'_>, shape: Shape) -> Result<LoadResult, LoadError> {
    let mut load = StreamLoad::connect(context, shape)?;
    load.publish(context.options.warm_up())?;
    let received_before = load.clients.ledger.received;
    let measurement = Measurement::begin(context);
    load.publish(context.options.duration())?;
    let (elapsed, cpu) = measurement.end(context);
    let delivered = load.clients.ledger.received - received_before;
    load.drain()?;
    Ok(LoadResult::of(delivered, elapsed, load.counts(), cpu))
}

/// Lets every publisher send `each` messages without waiting for slow subscribers.
pub(crate) fn burst(
    context: &LoadContext<'_>,
    shape: Shape,
    each: u64,
) -> Result<LoadResult, LoadError> {
    let mut load = StreamLoad::connect(context, shape)?;
    let measurement = Measurement::begin(context);
    while load.clients.publishers.iter().any(|publisher| publisher.sent < each) {
        let more = load.publish_allowed(u64::MAX, each)?;
        load.poll(if more { Duration::ZERO } else { POLL_INTERVAL })?;
    }
    load.drain()?;
    let (_, cpu) = measurement.end(context);
    let counts = load.counts();
    Ok(LoadResult::of(
        load.clients.ledger.received,
        load.last_received_at - measurement.begun,
        counts,
        cpu,
    ))
}

/// Connected publishers and subscribers, with their sockets.
pub(super) struct StreamLoad<'a> {
    context: &'a LoadContext<'a>,
    net: Net,
    pub clients: StreamClients,
    /// In the order of `clients.publishers`.
    publisher_connections: Vec<ConnectionId>,
    last_received_at: Instant,
    /// How many messages had arrived at `last_received_at`.
    last_received_count: u64,
}

/// The state of the clients, which is separate so that it can change while [`Net`] is borrowed.
pub(super) struct StreamClients {
    /// Which client each connection belongs to, indexed by [`ConnectionId`].
    roles: Vec<Role>,
    pub publishers: Vec<Publisher>,
    pub ledger: Ledger,
    protocol: Protocol,
    /// The number of PUBRELs that subscribers received.
    pub released: u64,
    /// When each message was sent, if latencies are measured.
    pub timing: Option<Timing>,
}

#[derive(Debug, Clone, Copy)]
enum Role {
    Publisher(usize),
    Subscriber(usize),
}

impl<'a> StreamLoad<'a> {
    pub(crate) fn connect(context: &'a LoadContext<'a>, shape: Shape) -> Result<Self, LoadError> {
        let mut net = Net::new()?;
        let mut roles = Vec::new();
        for number in 0..shape.subscribers {
            context.subscribe(&mut net, &format!("sub{number}"), &context.topic("#"), shape.qos)?;
            roles.push(Role::Subscriber(number.into()));
        }
        let mut publishers = Vec::new();
        let mut publisher_connections = Vec::new();
        for number in 0..shape.publishers {
            let (connection, window) = context.publisher(&mut net, &format!("pub{number}"))?;
            publisher_connections.push(connection);
            let topic = context.topic(&format!("board{number}/value"));
            publishers
                .push(Publisher::new(&context.publish_options(&topic, shape.qos, number), window));
            roles.push(Role::Publisher(number.into()));
        }
        let ledger = Ledger::new(shape.publishers.into(), shape.subscribers.into());
        let protocol = context.options.protocol;
        let clients =
            StreamClients { roles, publishers, ledger, protocol, released: 0, timing: None };
        let mut load = Self {
            context,
            net,
            clients,
            publisher_connections,
            last_received_at: Instant::now(),
            last_received_count: 0,
        };
        load.wait_until_open()?;
        load.last_received_at = Instant::now();
        Ok(load)
    }

    /// Sends probes until one arrives, because a bridge may still be connecting.
    fn wait_until_open(&mut self) -> Result<(), LoadError> {
        let topic = self.context.topic("probe");
        let probe = self.context.publish_options(&topic, 0, PROBE_PUBLISHER);
        let probe = Template::new(&probe);
        let started = Instant::now();
        let connection = self.publisher_connections[0];
        let mut open = false;
        while !open {
            self.context.check_stop()?;
            check_timeout(started, "waiting for the first message to arrive")?;
            probe.write(self.net.out(connection), 0, 0);
            self.net.flush(connection)?;
            let clients = &mut self.clients;
            self.net.poll_packets(PROBE_EVERY, |connection, received, out| {
                open |= matches!(
                    clients.handle_packet(connection, &received, out)?,
                    SubscriberEvent::Message(_)
                );
                Ok(())
            })?;
        }
        Ok(())
    }

    fn publish(&mut self, duration: Duration) -> Result<(), LoadError> {
        let started = Instant::now();
        while started.elapsed() < duration {
            let more = self.publish_allowed(self.context.options.lag, u64::MAX)?;
            self.poll(if more { Duration::ZERO } else { POLL_INTERVAL })?;
        }
        Ok(())
    }

    /// Waits until the messages that were sent have arrived, or count as lost.
    pub(crate) fn drain(&mut self) -> Result<(), LoadError> {
        while !self.is_complete() {
            self.poll(POLL_INTERVAL)?;
            let all_acknowledged = self.clients.publishers.iter().all(Publisher::all_acknowledged);
            if all_acknowledged && self.last_received_at.elapsed() > LOST_AFTER {
                break;
            }
        }
        // A duplicate would arrive after its message.
        self.poll(POLL_INTERVAL)
    }

    /// Lets a publisher write one message. Returns false if too many of its messages are not
    /// acknowledged.
    pub(crate) fn publish_one(&mut self, publisher: usize) -> Result<bool, LoadError> {
        let connection = self.publisher_connections[publisher];
        let publisher = &mut self.clients.publishers[publisher];
        let end = publisher.sent + 1;
        publisher.write_messages(self.net.out(connection), end, 0, end);
        self.net.flush(connection)?;
        Ok(publisher.sent == end)
    }

    /// Lets every publisher write what it may: at most `lag` messages ahead of the slowest
    /// subscriber, and none from `end` on. Returns true if a publisher could write more at once.
    fn publish_allowed(&mut self, lag: u64, end: u64) -> Result<bool, LoadError> {
        let mut more = false;
        for (number, publisher) in self.clients.publishers.iter_mut().enumerate() {
            let connection = self.publisher_connections[number];
            if self.net.blocked(connection) {
                continue;
            }
            let reached = self.clients.ledger.min_received(number);
            more |= publisher.write_messages(self.net.out(connection), reached, lag, end);
            self.net.flush(connection)?;
        }
        Ok(more)
    }

    /// Handles incoming packets. After [`LOST_AFTER`] without a message, the missing ones no longer
    /// hold the publishers back.
    pub(crate) fn poll(&mut self, wait: Duration) -> Result<(), LoadError> {
        self.context.check_stop()?;
        let clients = &mut self.clients;
        self.net.poll_packets(wait, |connection, received, out| {
            clients.handle_packet(connection, &received, out).map(|_| ())
        })?;
        let received = self.clients.ledger.received;
        if received != self.last_received_count {
            self.last_received_at = Instant::now();
            self.last_received_count = received;
            return Ok(());
        }
        if self.last_received_at.elapsed() > LOST_AFTER {
            self.clients.publishers.iter_mut().for_each(Publisher::skip_lost);
            self.clients
                .ledger
                .skip_lost(self.clients.publishers.iter().map(|publisher| publisher.sent).sum());
        }
        check_timeout(self.last_received_at, "messages were in flight")
    }

    pub(crate) fn counts(&self) -> Counts {
        let sent: Vec<_> = self.clients.publishers.iter().map(|publisher| publisher.sent).collect();
        self.clients.ledger.counts(&sent)
    }

    /// Whether all messages are acknowledged, and each subscriber has each publisher's last one.
    pub(crate) fn is_complete(&self) -> bool {
        let all_acknowledged = self.clients.publishers.iter().all(Publisher::all_acknowledged);
        let mut publishers = self.clients.publishers.iter().enumerate();
        all_acknowledged
            && publishers.all(|(number, publisher)| {
                self.clients.ledger.min_received(number) == publisher.sent
            })
    }
}

impl StreamClients {
    #[inline]
    fn handle_packet(
        &mut self,
        connection: ConnectionId,
        received: &Received<'_>,
        out: &mut Vec<u8>,
    ) -> Result<SubscriberEvent, LoadError> {
        let Received::Packet(frame) = received else { return Err(LoadError::Closed) };
        let subscriber = match self.roles.get(connection) {
            Some(Role::Subscriber(number)) => *number,
            Some(Role::Publisher(number)) => {
                self.publishers[*number].handle_ack(frame, out)?;
                return Ok(SubscriberEvent::Other);
            }
            None => return Ok(SubscriberEvent::Other),
        };
        let event = clients::handle_packet(frame, self.protocol, out)?;
        match &event {
            SubscriberEvent::Message(message) => {
                self.ledger.record(subscriber, message.publisher.into(), message.number);
                if let Some(timing) = &mut self.timing {
                    timing.record(message);
                }
            }
            SubscriberEvent::Released => self.released += 1,
            SubscriberEvent::Other => {}
        }
        Ok(event)
    }
}
