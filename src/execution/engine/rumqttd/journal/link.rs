//! The journal's own connection to rumqttd's router, inside the process.
//!
//! Every message takes this way, and not that of its publisher's connection. So the router gets all
//! that is saved, in the order of the disk, even if that connection has just closed. The router
//! keeps user properties, which carry what it would forget of a message.

use std::fmt::Display;
use std::io;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::FutureExt;
use rumqttd::local::{LinkRx, LinkTx};
use rumqttd::protocol::{
    self, Disconnect, DisconnectReasonCode, Packet, PingReq, Publish, PublishProperties,
    RetainForwardRule, Subscribe,
};
use twinboard_messaging::broker::MessageId;
use twinboard_messaging::mqtt::{ClientId, Filter, Message, QoS, Topic};

use super::records::Accepted;

/// No client can take this connection over, because MQTT forbids the null character.
const CLIENT_ID: &str = "\0journal";
const PROPERTY: &str = "journal";

/// Connects to the router with a client id, and says whether the session is clean. This is a
/// function because the type of the router's channel is private.
type Connector = Box<dyn Fn(&str, bool) -> io::Result<(LinkTx, LinkRx)> + Send>;

pub(super) struct RouterLink {
    connect: Connector,
    own: Link,
}

struct Link {
    sender: LinkTx,
    receiver: LinkRx,
}

pub(super) fn error(error: impl Display) -> io::Error {
    io::Error::other(error.to_string())
}

impl Link {
    fn open(connect: &Connector, client: &str, is_clean: bool) -> io::Result<Self> {
        let (sender, receiver) = connect(client, is_clean)?;
        Ok(Self { sender, receiver })
    }

    fn send(&mut self, packet: Packet) -> io::Result<()> {
        let sent = self.sender.send(packet).now_or_never().expect("it blocks, and never yields");
        sent.map(drop).map_err(error)
    }

    /// Sends a packet, and waits for the router's answer.
    fn ask(&mut self, packet: Packet) -> io::Result<()> {
        self.send(packet)?;
        while self.receiver.recv().map_err(error)?.is_none() {}
        Ok(())
    }

    fn close(mut self) -> io::Result<()> {
        let reason_code = DisconnectReasonCode::NormalDisconnection;
        self.send(Packet::Disconnect(Disconnect { reason_code }, None))?;
        // The channel closes when the router has removed the connection.
        while self.receiver.recv().is_ok() {}
        Ok(())
    }
}

impl RouterLink {
    pub(super) fn open(connect: Connector) -> io::Result<Self> {
        Ok(Self { own: Link::open(&connect, CLIENT_ID, true)?, connect })
    }

    /// Returns when the router has the messages, so that no later SUBSCRIBE can overtake them.
    pub(super) fn publish<'a>(
        &mut self,
        messages: impl IntoIterator<Item = &'a Accepted>,
    ) -> io::Result<()> {
        let packets: Vec<_> = messages.into_iter().map(to_packet).collect();
        if packets.is_empty() {
            return Ok(());
        }
        self.own.sender.buffer().extend(packets);
        self.own.ask(Packet::PingReq(PingReq))
    }

    /// Gives the router a persistent session whose client is offline.
    pub(super) fn restore_session<'a>(
        &self,
        client: &ClientId,
        filters: impl Iterator<Item = &'a Filter>,
    ) -> io::Result<()> {
        let mut link = Link::open(&self.connect, client.as_str(), false)?;
        // The router looks for the retained messages of only this many filters at once, and would
        // send those of the others to the client later.
        for filter in filters {
            link.ask(subscription(1, [filter]))?;
        }
        link.close()
    }

    pub(super) fn end_session(&self, client: &ClientId) -> io::Result<()> {
        Link::open(&self.connect, client.as_str(), true)?.close()
    }
}

/// A SUBSCRIBE for the router, which leaves the handshakes to the journal.
pub(super) fn subscription<'a>(pkid: u16, filters: impl IntoIterator<Item = &'a Filter>) -> Packet {
    let filters = filters.into_iter().map(|filter| protocol::Filter {
        path: filter.as_str().to_owned(),
        qos: protocol::QoS::AtMostOnce,
        nolocal: false,
        preserve_retain: false,
        retain_forward_rule: RetainForwardRule::OnEverySubscribe,
    });
    Packet::Subscribe(Subscribe { pkid, filters: filters.collect() }, None)
}

fn to_packet(Accepted { id, message, publisher }: &Accepted) -> Packet {
    let topic = Bytes::copy_from_slice(message.topic.as_str().as_bytes());
    let publisher = publisher.as_ref().map_or("", ClientId::as_str);
    let facts = format!("{} {} {} {publisher}", id.0, message.qos.level(), message.retain);
    let user_properties = vec![(PROPERTY.to_owned(), facts)];
    let properties = PublishProperties { user_properties, ..PublishProperties::default() };
    Packet::Publish(Publish::new(topic, message.payload.clone(), message.retain), Some(properties))
}

/// The message in a PUBLISH of the router, as [`to_packet`] has written it.
pub(super) fn read_forward(publish: Publish, properties: &PublishProperties) -> Option<Accepted> {
    let (_, facts) = properties.user_properties.first()?;
    let mut facts = facts.splitn(4, ' ');
    let id = MessageId(facts.next()?.parse().ok()?);
    let qos = QoS::from_level(facts.next()?.parse().ok()?)?;
    let retain = facts.next()?.parse().ok()?;
    let publisher = facts.next().filter(|id| !id.is_empty()).map(ClientId::new);
    let topic = Topic::parse(str::from_utf8(&publish.topic).ok()?).ok()?;
    let message = Arc::new(Message::new(topic, publish.payload, qos, retain));
    Some(Accepted { id, message, publisher })
}
