//! Joins the journal to rumqttd's server, in the place of its codec. Like the `guard` of a rumqttd
//! without a journal, it also keeps from rumqttd what is known to crash it.
//!
//! The server calls a codec in a fixed way [rumqttd 0.20, `link/remote.rs`]:
//!
//! - It reads a *batch*: it calls `read_mut` until that lacks bytes, and then gives the packets to
//!   the router. An error discards the batch, and the router may be blocked from the second call on.
//!   So the first call does all the work, and the others only hand over its packets.
//! - It calls `write` only with a packet of the router. So if the journal has something to send, it
//!   gives the router a PINGREQ, and sends that in place of the answer.
//! - After each batch and each write, it calls `read_mut` again, also if no bytes have come.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::sync::Arc;

use bytes::BytesMut;
use rumqttd::protocol::v4::V4;
use rumqttd::protocol::{self, Error, Packet as RouterPacket, Protocol, SubscribeReasonCode};
use twinboard_configuration::conf::rumqttd::{
    MAX_PACKET_BYTES, check_connect, check_packet, check_subscription,
};
use twinboard_messaging::mqtt::packet::{Connect, FilterAck, ProtocolLevel};
use twinboard_messaging::mqtt::{Packet, QoS, codec};

use super::state::ConnectionKey;
use super::{Journal, link};

const END_OF_BATCH: Error = Error::InsufficientBytes(1);
/// Any other error makes the server close the connection.
const CLOSE: Error = Error::InvalidProtocol;

pub(super) struct JournalCodec {
    journal: Arc<Journal>,
    /// `None` before CONNECT.
    client: RefCell<Option<Client>>,
}

struct Client {
    key: ConnectionKey,
    is_clean_session: bool,
    /// The rest of the batch that the server is reading.
    batch: Option<VecDeque<RouterPacket>>,
    /// The packets for the client, until the next write after their commit.
    outbox: BytesMut,
    /// What the client gets in place of the router's answer to each PINGREQ. So these packets keep
    /// their order with the SUBACK packets.
    pings: VecDeque<Option<Packet>>,
    /// The right answers to the SUBSCRIBE packets that have no SUBACK yet.
    grants: VecDeque<Vec<SubscribeReasonCode>>,
    must_close: bool,
}

impl JournalCodec {
    pub(super) fn new(journal: Arc<Journal>) -> Self {
        Self { journal, client: RefCell::new(None) }
    }

    fn read_connect(&mut self, stream: &mut BytesMut) -> Result<RouterPacket, Error> {
        let connect = match read_packet(stream) {
            Ok(Some(Packet::Connect(connect))) => connect,
            Ok(None) => return Err(END_OF_BATCH),
            Ok(Some(_)) => return Err(refuse("a new client", "its first packet is not CONNECT")),
            Err(reason) => return Err(refuse("a new client", &reason)),
        };
        if let Err(refusal) = check_connect(&connect) {
            return Err(refuse(&format!("`{}`", connect.client_id), &refusal.to_string()));
        }
        // rumqttd itself refuses a persistent session without a client id.
        if connect.clean_start || !connect.client_id.as_str().is_empty() {
            let key = self.journal.state.lock().connect(&connect);
            self.journal.save_and_route();
            *self.client.get_mut() = Some(Client::new(key, &connect));
        }
        // The will stays with the journal, which must save it like any message.
        let connect = protocol::Connect {
            keep_alive: connect.keep_alive_s,
            client_id: connect.client_id.to_string(),
            clean_session: connect.clean_start,
        };
        Ok(RouterPacket::Connect(connect, None, None, None, None))
    }
}

/// The server makes a copy for each connection.
impl Clone for JournalCodec {
    fn clone(&self) -> Self {
        Self::new(Arc::clone(&self.journal))
    }
}

impl Drop for JournalCodec {
    fn drop(&mut self) {
        if let Some(client) = self.client.get_mut() {
            self.journal.state.lock().disconnect(&client.key);
            self.journal.save_and_route();
        }
    }
}

impl Protocol for JournalCodec {
    fn read_mut(&mut self, stream: &mut BytesMut, _: usize) -> Result<RouterPacket, Error> {
        let Some(client) = self.client.get_mut() else { return self.read_connect(stream) };
        let mut batch = match client.batch.take() {
            Some(rest) => rest,
            None => client.read_batch(&self.journal, stream)?,
        };
        let packet = batch.pop_front().ok_or(END_OF_BATCH)?;
        client.batch = Some(batch);
        Ok(packet)
    }

    fn write(&self, packet: RouterPacket, buffer: &mut BytesMut) -> Result<usize, Error> {
        let mut client = self.client.borrow_mut();
        let Some(client) = &mut *client else { return V4.write(packet, buffer) };
        // rumqttd would panic later if it failed to write a CONNACK, so that leaves with the next
        // packet.
        let is_connack = matches!(packet, RouterPacket::ConnAck(..));
        client.follow_router(&self.journal, packet)?;
        client.fill_outbox(&self.journal);
        if is_connack || self.journal.has_failed() || !self.journal.state.lock().is_saved() {
            return Ok(0);
        }
        let bytes = std::mem::take(&mut client.outbox);
        buffer.extend_from_slice(&bytes);
        Ok(bytes.len())
    }
}

impl Client {
    fn new(key: ConnectionKey, connect: &Connect) -> Self {
        Self {
            key,
            is_clean_session: connect.clean_start,
            batch: None,
            outbox: BytesMut::new(),
            pings: VecDeque::new(),
            grants: VecDeque::new(),
            must_close: false,
        }
    }

    /// Handles the packets that have come, with one commit. Returns those for the router.
    fn read_batch(
        &mut self,
        journal: &Journal,
        stream: &mut BytesMut,
    ) -> Result<VecDeque<RouterPacket>, Error> {
        let mut batch = VecDeque::new();
        // The router ends such a connection. After an error here, it would close the new one.
        if journal.state.lock().is_taken_over(&self.key) {
            stream.clear();
            return Ok(batch);
        }
        // A packet for the router ends the batch, or a later message would get there first.
        while batch.is_empty() && !self.must_close {
            match Self::read_checked(stream) {
                Ok(Some(packet)) => batch.extend(self.follow_client(journal, packet)),
                Ok(None) => break,
                Err(reason) => {
                    refuse(&format!("`{}`", self.key.client), &reason);
                    self.must_close = true;
                }
            }
        }
        journal.save_and_route();
        if self.must_close || journal.has_failed() {
            return Err(CLOSE);
        }
        if !self.outbox.is_empty() && self.pings.is_empty() {
            batch.push_back(self.ping(None));
        }
        Ok(batch)
    }

    fn read_checked(stream: &mut BytesMut) -> Result<Option<Packet>, String> {
        let Some(packet) = read_packet(stream)? else { return Ok(None) };
        // [MQTT-3.1.0-2]
        if let Packet::Connect(connect) = &packet {
            return Err(format!("it has sent a second CONNECT, as `{}`", connect.client_id));
        }
        check_packet(&packet).map_err(|refusal| refusal.to_string())?;
        Ok(Some(packet))
    }

    /// Returns what the router must get of a client's packet.
    fn follow_client(&mut self, journal: &Journal, mut packet: Packet) -> Vec<RouterPacket> {
        if let Packet::Subscribe(request) = &mut packet {
            let mut grants = Vec::new();
            request.filters.retain(|(filter, options)| {
                let is_acknowledged = options.qos > QoS::AtMostOnce;
                let is_taken =
                    check_subscription(filter.as_str(), is_acknowledged, self.is_clean_session)
                        .is_ok();
                grants.push(if is_taken {
                    grant(options.qos)
                } else {
                    SubscribeReasonCode::Failure
                });
                is_taken
            });
            self.grants.push_back(grants);
        }
        let answer = journal.state.lock().receive(&self.key, &packet);
        if let Some(answer) = answer {
            codec::write(&answer, ProtocolLevel::V311, &mut self.outbox);
        }
        self.fill_outbox(journal);
        match packet {
            Packet::Subscribe(request) => {
                let filters = request.filters.iter().map(|(filter, _)| filter);
                vec![link::subscription(request.id.get(), filters)]
            }
            // The router would answer once for each filter that it knows.
            Packet::Unsubscribe(request) => {
                let mut unused: Vec<_> = request.filters.iter().collect();
                unused.retain(|filter| !journal.state.lock().needs_at_router(&self.key, filter));
                let answer = Packet::UnsubAck(FilterAck::new(request.id, Vec::new()));
                link::unsubscription(&unused).into_iter().chain([self.ping(Some(answer))]).collect()
            }
            Packet::PingReq => vec![self.ping(Some(Packet::PingResp))],
            // If the router got it, both router and server would end the connection, and the second
            // of them could hit another one.
            Packet::Disconnect(_) => {
                self.must_close = true;
                Vec::new()
            }
            _ => Vec::new(),
        }
    }

    fn follow_router(&mut self, journal: &Journal, mut packet: RouterPacket) -> Result<(), Error> {
        if let RouterPacket::Publish(publish, properties) = packet {
            let id = link::read_id(&properties.unwrap_or_default())
                .expect("the router has all its messages from the journal");
            let mut state = journal.state.lock();
            if publish.retain {
                state.forwarded_retained(&self.key);
            } else {
                state.forwarded(&self.key, id);
            }
            return Ok(());
        }
        match &mut packet {
            RouterPacket::PingResp(_) => {
                if let Some(answer) = self.pings.pop_front().flatten() {
                    codec::write(&answer, ProtocolLevel::V311, &mut self.outbox);
                }
                return Ok(());
            }
            RouterPacket::UnsubAck(..) => return Ok(()),
            RouterPacket::SubAck(answer, _) if answer.pkid == link::OWN_REQUEST => return Ok(()),
            RouterPacket::SubAck(answer, _) => {
                answer.return_codes = self.grants.pop_front().unwrap_or_default();
            }
            _ => {}
        }
        V4.write(packet, &mut self.outbox).map(drop)
    }

    fn fill_outbox(&mut self, journal: &Journal) {
        // Retained messages follow their SUBACK.
        if !self.grants.is_empty() {
            return;
        }
        let mut state = journal.state.lock();
        while let Some(packet) = state.next_packet(&self.key) {
            codec::write(&packet, ProtocolLevel::V311, &mut self.outbox);
        }
    }

    fn ping(&mut self, answer: Option<Packet>) -> RouterPacket {
        self.pings.push_back(answer);
        RouterPacket::PingReq(protocol::PingReq)
    }
}

/// Takes the next whole packet. rumqttd's own type would show neither its QoS nor its packet id.
fn read_packet(stream: &mut BytesMut) -> Result<Option<Packet>, String> {
    let lengths = codec::lengths(stream).map_err(|error| error.to_string())?;
    let Some((header, body)) = lengths else { return Ok(None) };
    if body > MAX_PACKET_BYTES {
        return Err("a packet is too large for rumqttd, which accepts 1 MiB".to_owned());
    }
    if stream.len() < header + body {
        return Ok(None);
    }
    let bytes = stream.split_to(header + body).freeze();
    codec::decode(&bytes, ProtocolLevel::V311).map(Some).map_err(|error| error.to_string())
}

/// Logs why a connection is closed.
fn refuse(client: &str, reason: &str) -> Error {
    tracing::warn!("Twinboard closes the connection of {client}: {reason}");
    CLOSE
}

fn grant(qos: QoS) -> SubscribeReasonCode {
    match qos {
        QoS::AtMostOnce => SubscribeReasonCode::QoS0,
        QoS::AtLeastOnce => SubscribeReasonCode::QoS1,
        QoS::ExactlyOnce => SubscribeReasonCode::QoS2,
    }
}
