//! The load `connect-storm` of `twinboard bench`: measures how many connections a broker accepts
//! per second. Each client receives CONNACK, sends DISCONNECT, and waits until the broker closes
//! the connection. [`MAX_CONNECTING`] clients are active at a time.

use std::time::Instant;

use crate::bench::context::{LoadContext, POLL_INTERVAL, check_accepted, check_timeout};
use crate::bench::error::LoadError;
use crate::bench::frame::PacketKind;
use crate::bench::ledger::Counts;
use crate::bench::net::{ConnectionId, Net, Received};
use crate::bench::packet;
use crate::bench::results::{Latency, LoadResult, Measurement, nanoseconds};

const MAX_CONNECTING: usize = 64;
/// A closed connection blocks its port for a while (TIME_WAIT). Linux has about 28,000 such ports.
const MAX_CLIENTS: u64 = 20_000;

#[derive(Default)]
struct StormClients {
    /// When each client started to connect, by connection. `None` after its CONNACK.
    connect_started: Vec<Option<Instant>>,
    /// How long each client has waited for its CONNACK.
    samples_ns: Vec<u64>,
    finished: u64,
    started: u64,
}

pub(crate) fn run(context: &LoadContext<'_>) -> Result<LoadResult, LoadError> {
    let mut net = Net::new()?;
    let mut clients = StormClients::default();
    let measurement = Measurement::begin(context);
    let mut last_finished_at = Instant::now();
    // A short round on a slow machine lasts until it has a result.
    while clients.finished == 0
        || measurement.elapsed() < context.options.duration() && clients.finished < MAX_CLIENTS
    {
        context.check_stop()?;
        while clients.started - clients.finished < MAX_CONNECTING as u64 {
            clients.dial(context, &mut net)?;
        }
        let finished_before = clients.finished;
        net.poll_packets(POLL_INTERVAL, |connection, received, out| {
            clients.handle_packet(connection, &received, out)
        })?;
        if clients.finished != finished_before {
            last_finished_at = Instant::now();
        }
        check_timeout(last_finished_at, "clients connected and disconnected")?;
    }
    let (elapsed, cpu) = measurement.end(context);
    let mut result = LoadResult::of(clients.finished, elapsed, Counts::default(), cpu);
    result.latency = Latency::of(&mut clients.samples_ns);
    Ok(result)
}

impl StormClients {
    fn dial(&mut self, context: &LoadContext<'_>, net: &mut Net) -> Result<(), LoadError> {
        let connect_started = Instant::now();
        let connection = net.dial(&context.target.publish_to)?;
        let name = format!("storm{}", self.started);
        context.write_connect(net.out(connection), &name);
        net.flush(connection)?;
        self.connect_started.resize(self.connect_started.len().max(connection + 1), None);
        self.connect_started[connection] = Some(connect_started);
        self.started += 1;
        Ok(())
    }

    fn handle_packet(
        &mut self,
        connection: ConnectionId,
        received: &Received<'_>,
        out: &mut Vec<u8>,
    ) -> Result<(), LoadError> {
        let connect_started = self.connect_started[connection].take();
        match (received, connect_started) {
            (Received::Packet(frame), Some(connect_started))
                if frame.kind() == PacketKind::ConnAck =>
            {
                check_accepted(frame)?;
                self.samples_ns.push(nanoseconds(connect_started.elapsed()));
                packet::disconnect(out);
                Ok(())
            }
            (Received::Closed, None) => {
                self.finished += 1;
                Ok(())
            }
            (Received::Closed, Some(_)) => Err(LoadError::Closed),
            (Received::Packet(_), _) => Ok(()),
        }
    }
}
