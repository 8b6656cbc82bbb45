//! Publishes the messages with which `twinboard test` tests a user's program. They go to the broker
//! on a connection of their own, through a cable, which reports them like all other traffic.

use std::io;
use std::time::Duration;

use tokio::time::timeout;

use super::listener::CableConnector;
use crate::mqtt::packet::{Connect, Notice, ProtocolLevel, Publish};
use crate::mqtt::{Message, Packet, PacketId};
use crate::net::transport::pipe::Pipe;
use crate::net::transport::query::{self, QueryClient};
use crate::net::transport::stream::Stream;

const CONNECT_TIME: Duration = Duration::from_secs(10);

impl CableConnector {
    /// Connects, and returns when the broker has accepted the client. A task then publishes the
    /// messages, which must have QoS 1 or 2, each after the handshake of the one before.
    ///
    /// # Errors
    /// If the broker does not accept it.
    pub async fn publish(
        &self,
        client_id: &str,
        login: Option<(&str, &str)>,
        messages: Vec<Message>,
    ) -> io::Result<()> {
        let (near, far) = Pipe::pair();
        let connection = self.new_connection(None).ok_or(io::ErrorKind::ConnectionRefused)?;
        tokio::spawn(connection.run(Stream::Pipe(far)));
        let connect = Connect {
            level: ProtocolLevel::V5,
            username: login.map(|(user, _)| user.to_owned()),
            password: login.map(|(_, password)| password.to_owned().into()),
            ..query::connect(client_id)
        };
        let mut client = QueryClient::new(Stream::Pipe(near), connect).await?;
        timeout(CONNECT_TIME, client.next()).await??;
        tokio::spawn(async move {
            for message in messages {
                let publish = Publish::of(&message, Some(PacketId::MIN));
                client
                    .send(&Packet::Publish(Publish { properties: message.properties, ..publish }))
                    .await?;
                if let Packet::PubRec(ack) = client.next().await?
                    && !ack.reason.is_error()
                {
                    client.send(&Packet::PubRel(ack.id.into())).await?;
                    client.next().await?;
                }
            }
            client.send(&Packet::Disconnect(Notice::default())).await
        });
        Ok(())
    }
}
