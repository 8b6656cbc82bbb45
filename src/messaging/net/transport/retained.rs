//! Reads the retained messages of a broker of any kind, on a connection of its own with a clean
//! session.
//!
//! MQTT 3.1.1 does not say which retained message is the last. Most brokers send them right after
//! SUBACK, so the answer to a PINGREQ follows the last one. With rumqttd, that holds only for one
//! filter at a time: after 199 packets, it sends its answers first.
//! [rumqttd 0.20, `router/routing.rs`]

use std::io;
use std::time::Duration;

use tokio::net::ToSocketAddrs;
use tokio::time::{Instant, timeout, timeout_at};

use super::query::QueryClient;
use crate::mqtt::packet::{Connect, Publish, Subscribe, Unsubscribe};
use crate::mqtt::{ClientId, Filter, Packet, PacketId, QoS};

/// The longest wait for the connection, and for the messages of one filter.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
/// The longest wait for the broker to close the connection.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// A request for the retained messages that match some filters.
#[derive(Debug)]
pub struct RetainedQuery {
    pub client_id: String,
    pub filters: Vec<Filter>,
    /// How long to wait for another retained message after the PINGRESP. This is for brokers that
    /// may send them late, as nats-server does.
    pub silence: Option<Duration>,
}

impl RetainedQuery {
    /// A query to rumqttd on behalf of a client. rumqttd sends no retained messages when a resumed
    /// session subscribes again, although it must [MQTT-3.8.4-3]. Unsubscribing first would work
    /// too, but would lose the queued messages.
    pub fn on_behalf_of(client: &ClientId, filters: Vec<Filter>) -> Self {
        Self { client_id: format!("{client}{}", ClientId::RETAINED_SUFFIX), filters, silence: None }
    }

    /// Returns the messages of each filter, in the order of the filters.
    ///
    /// # Errors
    /// If the broker refuses the client or a filter, or does not answer in time.
    pub async fn ask(&self, address: impl ToSocketAddrs) -> io::Result<Vec<Vec<Publish>>> {
        let mut client = timeout(ANSWER_TIMEOUT, self.connect(address)).await??;
        let mut answers = Vec::new();
        let mut last_filter: Option<&Filter> = None;
        for filter in &self.filters {
            // Live messages of the last filter could fill rumqttd's 199 packets.
            if let Some(last) = last_filter.replace(filter) {
                let request = Unsubscribe::new(PacketId::MAX, vec![last.clone()]);
                client.queue(&Packet::Unsubscribe(request));
            }
            answers.push(timeout(ANSWER_TIMEOUT, self.read_filter(&mut client, filter)).await??);
        }
        if timeout(CLOSE_TIMEOUT, client.disconnect()).await.is_err() {
            tracing::debug!(client = self.client_id, "the broker has not closed the connection");
        }
        Ok(answers)
    }

    async fn connect(&self, address: impl ToSocketAddrs) -> io::Result<QueryClient> {
        let connect = Connect::of_retained_query(ClientId::new(&self.client_id));
        let mut client = QueryClient::open(address, connect).await?;
        match client.next().await? {
            Packet::ConnAck(_) => Ok(client),
            _ => Err(io::Error::other("the broker did not answer with CONNACK")),
        }
    }

    async fn read_filter(
        &self,
        client: &mut QueryClient,
        filter: &Filter,
    ) -> io::Result<Vec<Publish>> {
        let request = Subscribe::new(PacketId::MIN, vec![(filter.clone(), QoS::AtMostOnce.into())]);
        client.queue(&Packet::Subscribe(request));
        let mut retained = Vec::new();
        loop {
            match client.next().await? {
                // The caller must not take this for a broker that retains nothing.
                Packet::SubAck(answers)
                    if answers.reasons.iter().any(|reason| reason.is_error()) =>
                {
                    let what = format!("the broker refused a subscription to {filter}");
                    return Err(io::Error::other(what));
                }
                Packet::SubAck(_) => client.queue(&Packet::PingReq),
                Packet::Publish(publish) if publish.retain => retained.push(publish),
                Packet::PingResp => break,
                _ => {}
            }
        }
        if let Some(silence) = self.silence {
            retained.extend(read_late_messages(client, silence).await?);
        }
        Ok(retained)
    }
}

/// Reads retained messages until none has come for the time `silence`.
async fn read_late_messages(
    client: &mut QueryClient,
    silence: Duration,
) -> io::Result<Vec<Publish>> {
    let mut retained = Vec::new();
    // Live messages do not prolong the wait: they may never end.
    let mut deadline = Instant::now() + silence;
    while Instant::now() < deadline
        && let Ok(packet) = timeout_at(deadline, client.next()).await
    {
        if let Packet::Publish(publish) = packet?
            && publish.retain
        {
            retained.push(publish);
            deadline = Instant::now() + silence;
        }
    }
    Ok(retained)
}
