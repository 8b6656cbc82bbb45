//! Reads the retained messages of a broker with a client that subscribes to `#`. The final verdict
//! checks what each broker retains, and this is the only way to ask a broker that is not
//! Twinboard's own, such as mosquitto.

use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::Duration;

use bytes::Bytes;
use tokio::net::ToSocketAddrs;
use tokio::time::timeout;
use twinboard_messaging::mqtt::{Filter, Topic};
use twinboard_messaging::net::RetainedQuery;

/// How many brokers are asked at the same time.
pub(crate) const AT_ONCE: usize = 64;
/// The limit for the whole query.
const LIMIT: Duration = Duration::from_secs(3);
/// After this long without a retained message, there are no more.
const SILENCE: Duration = Duration::from_millis(100);

/// The retained messages of the broker at that address, without `$` topics.
///
/// # Errors
/// If it does not answer as a broker, or not in time.
pub(crate) async fn retained(address: impl ToSocketAddrs) -> io::Result<BTreeMap<Topic, Bytes>> {
    // The nodes of a cluster share their sessions, so queries with one client id would disconnect
    // each other.
    static QUERIES: AtomicU16 = AtomicU16::new(0);
    let client_id =
        format!("twinboard-{}-{}", std::process::id(), QUERIES.fetch_add(1, Ordering::Relaxed));
    let filters = vec![Filter::parse("#").expect("a filter")];
    let query = RetainedQuery { client_id, filters, silence: Some(SILENCE) };
    let messages = timeout(LIMIT, query.ask(address)).await??.into_iter().flatten();
    let messages = messages.filter(|publish| !publish.topic.is_dollar());
    Ok(messages.map(|publish| (publish.topic, publish.payload)).collect())
}
