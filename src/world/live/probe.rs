//! Reads the retained messages of a broker of any engine, with a client that subscribes to `#`.

use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::Duration;

use bytes::Bytes;
use tokio::net::ToSocketAddrs;
use tokio::time::{Instant, timeout, timeout_at};

use crate::mqtt::packet::{Notice, Subscribe};
use crate::mqtt::{Filter, Packet, PacketId, QoS, Topic};
use crate::net::QueryClient;

/// How many brokers are asked at the same time.
pub(crate) const AT_ONCE: usize = 64;
/// The limit for the whole query.
const LIMIT: Duration = Duration::from_secs(3);
/// MQTT 3.1.1 does not say which retained message is the last. Brokers send them after SUBACK;
/// after so long without one, there are no more.
const SILENCE: Duration = Duration::from_millis(100);

/// The retained messages of the broker at that address, without `$` topics.
///
/// # Errors
/// If it does not answer as a broker, or not in time.
pub(crate) async fn retained(address: impl ToSocketAddrs) -> io::Result<BTreeMap<Topic, Bytes>> {
    timeout(LIMIT, ask(address)).await.map_err(|_| io::Error::from(io::ErrorKind::TimedOut))?
}

async fn ask(address: impl ToSocketAddrs) -> io::Result<BTreeMap<Topic, Bytes>> {
    // The nodes of a cluster share their sessions, so queries with one client id would disconnect each other.
    static QUERIES: AtomicU16 = AtomicU16::new(0);
    let client_id =
        format!("twinboard-{}-{}", std::process::id(), QUERIES.fetch_add(1, Ordering::Relaxed));
    let mut client = QueryClient::connect(address, &client_id).await?;
    let all = Filter::parse("#").expect("a filter");
    let subscribe = Subscribe::new(PacketId::MIN, vec![(all, QoS::AtMostOnce.into())]);
    client.send(&Packet::Subscribe(subscribe)).await?;
    let mut found = BTreeMap::new();
    // When SUBACK or the last retained message came. Live messages do not count: they may never
    // end.
    let mut last: Option<Instant> = None;
    while last.is_none_or(|last| last + SILENCE > Instant::now()) {
        let packet = match last {
            Some(last) => timeout_at(last + SILENCE, client.next()).await,
            None => Ok(client.next().await),
        };
        match packet {
            // The caller must not take this for a broker that retains nothing.
            Ok(Ok(Packet::SubAck(answers)))
                if answers.reasons.iter().any(|reason| reason.is_error()) =>
            {
                return Err(io::Error::other("the broker refused a subscription to #"));
            }
            Ok(Ok(Packet::SubAck(_))) => last = Some(Instant::now()),
            Ok(Ok(Packet::Publish(publish))) if publish.retain && !publish.topic.is_dollar() => {
                last = last.map(|_| Instant::now());
                found.insert(publish.topic, publish.payload);
            }
            Ok(packet) => drop(packet?),
            Err(_) => break,
        }
    }
    client.send(&Packet::Disconnect(Notice::default())).await?;
    Ok(found)
}
