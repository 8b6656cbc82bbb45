//! rumqttd sends no retained messages when a resumed session subscribes again, although it must [MQTT-3.8.4-3]. A second
//! connection with a clean session gets them. Unsubscribing first would work too, but would lose the queued messages.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use super::{Socket, describe_refusal};
use crate::mqtt::packet::{Connect, Packet, ProtocolLevel, Publish, Subscribe};
use crate::mqtt::{ClientId, Filter, PacketId, QoS};

const TIMEOUT: Duration = Duration::from_secs(5);

/// What rumqttd retains for the filters of this client. It sends at most 200 messages for each.
pub(crate) async fn read_retained(
    address: SocketAddr,
    client: &ClientId,
    filters: impl Iterator<Item = Filter>,
) -> io::Result<Vec<Publish>> {
    let client_id = ClientId::new(&format!("{client}-retained"));
    let connect = Connect { client_id, keep_alive_s: 60, ..Connect::unknown(ProtocolLevel::V311) };
    let filters = filters.map(|filter| (filter, QoS::AtMostOnce.into())).collect();
    let subscribe = Packet::Subscribe(Subscribe::new(PacketId::MIN, filters));
    let read = async {
        let (mut socket, mut retained) = (Socket::open(address, connect).await?, Vec::new());
        loop {
            match socket.receive().await? {
                Packet::ConnAck(answer) if answer.reason.is_error() => {
                    return Err(io::Error::other(describe_refusal(answer.reason, false)));
                }
                Packet::SubAck(answers)
                    if answers.reasons.iter().any(|reason| reason.is_error()) =>
                {
                    return Err(io::Error::other("the broker refused a subscription"));
                }
                Packet::ConnAck(_) => socket.queue(&subscribe),
                // They follow SUBACK at once, so PINGRESP comes after the last one.
                Packet::SubAck(_) => socket.queue(&Packet::PingReq),
                Packet::Publish(publish) if publish.retain => retained.push(publish),
                Packet::PingResp => break,
                _ => {}
            }
        }
        socket.disconnect().await;
        Ok(retained)
    };
    tokio::time::timeout(TIMEOUT, read).await?
}
