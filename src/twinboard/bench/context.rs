//! Gives each load of [`bench`](mod@crate::bench) what it needs to run: the started brokers, the
//! options and the stop flag. Its methods connect and subscribe clients before a measurement, and
//! read what the brokers' processes use.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use super::frame::{Frame, MalformedPacket, PacketKind};
use super::net::{ConnectionId, Net, Received};
use super::options::{Options, Protocol};
use super::packet::{self, ConnectOptions, PublishOptions};
use super::target::RunningTarget;
use crate::bench::error::LoadError;
use crate::bench::process_usage;

/// How long a broker may send nothing before a run fails.
pub(crate) const SILENCE_TIMEOUT: Duration = Duration::from_secs(10 * SLOWDOWN);
/// The factor for all timeouts: without optimization, clients and brokers are much slower.
pub(super) const SLOWDOWN: u64 = if crate::IS_OPTIMIZED { 1 } else { 10 };
/// How often the stop flag is checked.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Long enough that no run needs PINGREQ. Some brokers refuse 0.
const KEEP_ALIVE_S: u16 = 50_000;

/// The brokers, ready for a load.
pub(crate) struct LoadContext<'a> {
    pub target: &'a RunningTarget,
    pub options: &'a Options,
    pub stop: &'a AtomicBool,
}

impl LoadContext<'_> {
    /// Connects a client and waits for CONNACK. Returns its connection, and how many unacknowledged
    /// messages the broker allows.
    pub(crate) fn connect(
        &self,
        net: &mut Net,
        nodes: &[SocketAddr],
        name: &str,
    ) -> Result<(ConnectionId, u16), LoadError> {
        let connection = net.dial(nodes)?;
        self.write_connect(net.out(connection), name);
        net.flush(connection)?;
        let allowed = self.wait_for(net, connection, PacketKind::ConnAck, "connecting")?;
        Ok((connection, allowed))
    }

    /// Connects a publisher. Returns its connection and its limit of unacknowledged messages.
    pub(crate) fn publisher(
        &self,
        net: &mut Net,
        name: &str,
    ) -> Result<(ConnectionId, u16), LoadError> {
        let (connection, allowed) = self.connect(net, &self.target.publish_to, name)?;
        Ok((connection, self.options.window.min(allowed)))
    }

    pub(crate) fn publish_options<'t>(
        &self,
        topic: &'t str,
        qos: u8,
        publisher: u16,
    ) -> PublishOptions<'t> {
        let Options { protocol, payload_bytes, .. } = *self.options;
        PublishOptions {
            protocol,
            topic,
            qos,
            retain: false,
            numbered: false,
            payload_bytes,
            publisher,
        }
    }

    /// Connects a subscriber and waits for SUBACK.
    pub(crate) fn subscribe(
        &self,
        net: &mut Net,
        name: &str,
        filter: &str,
        qos: u8,
    ) -> Result<ConnectionId, LoadError> {
        let (connection, _) = self.connect(net, &self.target.subscribe_at, name)?;
        self.add_subscriptions(net, connection, &[filter], qos)?;
        Ok(connection)
    }

    /// Adds subscriptions to a connection and waits for SUBACK.
    pub(crate) fn add_subscriptions(
        &self,
        net: &mut Net,
        connection: ConnectionId,
        filters: &[&str],
        qos: u8,
    ) -> Result<(), LoadError> {
        packet::subscribe(net.out(connection), self.options.protocol, filters, qos);
        net.flush(connection)?;
        self.wait_for(net, connection, PacketKind::SubAck, "subscribing").map(|_| ())
    }

    /// Writes the CONNECT of the client with this name.
    pub(crate) fn write_connect(&self, out: &mut Vec<u8>, name: &str) {
        let options = ConnectOptions {
            protocol: self.options.protocol,
            client_id: &format!("{}{name}", self.target.client_prefix),
            keep_alive_s: KEEP_ALIVE_S,
            persistent_session: self.target.persistent_sessions,
        };
        packet::connect(out, &options);
    }

    /// The whole topic or filter that ends with `name`.
    pub(crate) fn topic(&self, name: &str) -> String {
        format!("{}{name}", self.target.topic_prefix)
    }

    pub(crate) fn check_stop(&self) -> Result<(), LoadError> {
        if self.stop.load(Ordering::Relaxed) { Err(LoadError::Stopped) } else { Ok(()) }
    }

    /// The processor time of all brokers so far.
    pub(crate) fn cpu(&self) -> Option<Duration> {
        self.target.sum(process_usage::cpu)
    }

    /// The physical memory of all brokers, in bytes.
    pub(crate) fn memory(&self) -> Option<u64> {
        self.target.sum(|id| Some(process_usage::memory(id)?.now))
    }

    /// Polls until this connection receives a packet of this kind. For a CONNACK, returns how many
    /// unacknowledged messages the broker allows.
    fn wait_for(
        &self,
        net: &mut Net,
        expected: ConnectionId,
        kind: PacketKind,
        what: &'static str,
    ) -> Result<u16, LoadError> {
        let started = Instant::now();
        let is_v5 = self.options.protocol == Protocol::V5;
        let mut maximum = None;
        while maximum.is_none() {
            self.check_stop()?;
            check_timeout(started, what)?;
            net.poll_packets(POLL_INTERVAL, |connection, received, _| match received {
                Received::Packet(frame) if connection == expected && frame.kind() == kind => {
                    let has_maximum = is_v5 && kind == PacketKind::ConnAck;
                    check_accepted(&frame)?;
                    maximum = Some(if has_maximum { frame.receive_maximum()? } else { u16::MAX });
                    Ok(())
                }
                Received::Closed if connection == expected => Err(LoadError::Closed),
                _ => Ok(()),
            })?;
        }
        Ok(maximum.unwrap_or(u16::MAX))
    }
}

/// Fails when the last packet arrived longer than [`SILENCE_TIMEOUT`] ago.
pub(crate) fn check_timeout(last_packet_at: Instant, what: &'static str) -> Result<(), LoadError> {
    if last_packet_at.elapsed() > SILENCE_TIMEOUT {
        return Err(LoadError::Timeout(SILENCE_TIMEOUT.as_secs(), what));
    }
    Ok(())
}

/// Fails when a CONNACK or a SUBACK refuses the client.
pub(crate) fn check_accepted(frame: &Frame<'_>) -> Result<(), LoadError> {
    match (frame.kind(), frame.body) {
        (PacketKind::ConnAck, [_, 0, ..]) => Ok(()),
        (PacketKind::ConnAck, [_, code, ..]) => Err(LoadError::Refused(*code)),
        (PacketKind::SubAck, [.., code]) if *code < 0x80 => Ok(()),
        (PacketKind::SubAck, [.., code]) => Err(LoadError::SubscriptionRefused(*code)),
        _ => Err(MalformedPacket.into()),
    }
}
