//! The journal's own connection to rumqttd's router, inside the process.
//!
//! Every message takes this way, and not that of its publisher's connection. So the router gets all
//! that is saved, in the order of the disk, even if that connection has just closed. The router
//! keeps user properties, one of which carries the id of a message.

use std::fmt::Display;
use std::io;

use bytes::Bytes;
use futures_util::FutureExt;
use rumqttd::local::{LinkRx, LinkTx};
use rumqttd::protocol::{
    self, Disconnect, DisconnectReasonCode, Packet, PingReq, Publish, PublishProperties,
    RetainForwardRule, Subscribe, Unsubscribe,
};
use twinboard_messaging::broker::MessageId;
use twinboard_messaging::mqtt::{ClientId, Filter};

use super::records::Accepted;

/// No client can take this connection over, because MQTT forbids the null character.
const CLIENT_ID: &str = "\0journal";
const PROPERTY: &str = "journal";
/// The packet id of the requests that the journal adds to those of a client. No client can use it.
/// [MQTT-2.3.1-1]
pub(super) const OWN_REQUEST: u16 = 0;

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

/// The filter that the router has for a subscription: a shared one has no group there. `None` if it
/// begins with `$`, because no such filter matches in rumqttd.
pub(super) fn router_filter(filter: &Filter) -> Option<String> {
    let path = filter.levels().collect::<Vec<_>>().join("/");
    if path.starts_with('$') { None } else { Some(path) }
}

/// A SUBSCRIBE for the router, which leaves the handshakes to the journal.
pub(super) fn subscription<'a>(pkid: u16, filters: impl IntoIterator<Item = &'a Filter>) -> Packet {
    let filters = filters.into_iter().filter_map(router_filter).map(|path| protocol::Filter {
        path,
        qos: protocol::QoS::AtMostOnce,
        nolocal: false,
        preserve_retain: false,
        retain_forward_rule: RetainForwardRule::OnEverySubscribe,
    });
    Packet::Subscribe(Subscribe { pkid, filters: filters.collect() }, None)
}

/// The packets that end these subscriptions at the router. It would ignore the UNSUBSCRIBE for a
/// filter of an earlier connection, so a SUBSCRIBE comes first. [rumqttd 0.20, `router/routing.rs`]
pub(super) fn unsubscription(filters: &[&Filter]) -> [Packet; 2] {
    let paths = filters.iter().copied().filter_map(router_filter).collect();
    [
        subscription(OWN_REQUEST, filters.iter().copied()),
        Packet::Unsubscribe(Unsubscribe { pkid: OWN_REQUEST, filters: paths }, None),
    ]
}

fn to_packet(Accepted { id, message, .. }: &Accepted) -> Packet {
    let topic = Bytes::copy_from_slice(message.topic.as_str().as_bytes());
    let user_properties = vec![(PROPERTY.to_owned(), id.0.to_string())];
    let properties = PublishProperties { user_properties, ..PublishProperties::default() };
    Packet::Publish(Publish::new(topic, message.payload.clone(), message.retain), Some(properties))
}

/// The id of the message in a PUBLISH of the router, as [`to_packet`] has written it.
pub(super) fn read_id(properties: &PublishProperties) -> Option<MessageId> {
    let (_, id) = properties.user_properties.first()?;
    id.parse().ok().map(MessageId)
}
