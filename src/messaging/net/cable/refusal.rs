//! Imitates a broker that is not ready for clients. `twinboard test` uses it to see whether a
//! program tries again after a refusal: the program's cable then leads here, and not to the real
//! broker.

use bytes::BytesMut;

use super::switchboard::read_connect;
use crate::mqtt::packet::ConnAck;
use crate::mqtt::{Packet, Properties, Reason, codec};
use crate::net::transport::pipe::Pipe;
use crate::net::transport::stream::Stream;

/// A connection that answers CONNECT with "server unavailable", and ends.
pub(super) fn unavailable_broker() -> Stream {
    let (near, far) = Pipe::pair();
    tokio::spawn(async move {
        let client = Stream::Pipe(far);
        let mut bytes = BytesMut::new();
        let connect = read_connect(&client, &mut BytesMut::new()).await?;
        let answer = ConnAck {
            session_present: false,
            reason: Reason::ServerUnavailable,
            properties: Properties::default(),
        };
        codec::write(&Packet::ConnAck(answer), connect.level, &mut bytes);
        client.try_write(&bytes).ok()?;
        // Packets that the client has sent without waiting must not turn the end into a reset.
        client.linger(std::time::Duration::from_secs(1)).await;
        Some(())
    });
    Stream::Pipe(near)
}
