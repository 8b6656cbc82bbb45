//! The load `idle` of `twinboard bench`: connects thousands of clients that then send nothing.
//! Its value is the broker's memory per connection. It also reports the broker's processor use.

use std::time::Instant;

use crate::bench::context::{LoadContext, POLL_INTERVAL, check_accepted, check_timeout};
use crate::bench::error::LoadError;
use crate::bench::frame::PacketKind;
use crate::bench::ledger::Counts;
use crate::bench::net::{Net, Received};
use crate::bench::results::{LoadResult, Measurement, to_f64};

/// Connection attempts at a time. A listener's backlog is limited.
const MAX_CONNECTING: u64 = 64;
/// Clients that connect before memory is measured, because the first connections cost more.
const WARM_UP_CONNECTIONS: u64 = 10;

pub(crate) fn run(context: &LoadContext<'_>) -> Result<LoadResult, LoadError> {
    let mut net = Net::new()?;
    let count = context.options.connections as u64;
    connect(context, &mut net, 0..WARM_UP_CONNECTIONS)?;
    let before = context.memory();
    connect(context, &mut net, WARM_UP_CONNECTIONS..WARM_UP_CONNECTIONS + count)?;
    poll_once(context, &mut net)?;
    let growth = before.zip(context.memory()).map(|(from, to)| to_f64(to.saturating_sub(from)));
    let measurement = Measurement::begin(context);
    while measurement.elapsed() < context.options.duration() {
        poll_once(context, &mut net)?;
    }
    let (elapsed, cpu) = measurement.end(context);
    let mut result = LoadResult::of(count, elapsed, Counts::default(), cpu);
    result.value = growth.map_or(f64::NAN, |bytes| bytes / to_f64(count));
    result.cpu_us_per_message = None;
    if let Some(cpu) = cpu {
        result.more.insert("idle_cpu_percent", 100.0 * cpu.as_secs_f64() / elapsed.as_secs_f64());
    }
    Ok(result)
}

/// Connects the clients with these numbers.
pub(crate) fn connect(
    context: &LoadContext<'_>,
    net: &mut Net,
    numbers: std::ops::Range<u64>,
) -> Result<(), LoadError> {
    let mut started = numbers.start;
    let mut connected = numbers.start;
    let mut last_packet_at = Instant::now();
    while connected < numbers.end {
        context.check_stop()?;
        while started < numbers.end && started - connected < MAX_CONNECTING {
            let connection = net.dial(&context.target.publish_to)?;
            context.write_connect(net.out(connection), &format!("idle{started}"));
            net.flush(connection)?;
            started += 1;
        }
        let packets = net.poll_packets(POLL_INTERVAL, |_, received, _| match received {
            Received::Packet(frame) if frame.kind() == PacketKind::ConnAck => {
                connected += 1;
                check_accepted(&frame)
            }
            Received::Packet(_) => Ok(()),
            Received::Closed => Err(LoadError::Closed),
        })?;
        if packets > 0 {
            last_packet_at = Instant::now();
        }
        check_timeout(last_packet_at, "clients were connecting")?;
    }
    Ok(())
}

/// Polls once. Fails when the broker closes a connection.
fn poll_once(context: &LoadContext<'_>, net: &mut Net) -> Result<(), LoadError> {
    context.check_stop()?;
    net.poll_packets(POLL_INTERVAL, |_, received, _| match received {
        Received::Packet(_) => Ok(()),
        Received::Closed => Err(LoadError::Closed),
    })?;
    Ok(())
}
