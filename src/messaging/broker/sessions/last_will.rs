//! Wills: which ones the broker accepts, and how it publishes them. [MQTT 5.0, section 3.1.2.5]
//!
//! `expiry.rs` decides when a will is due.

use super::session::Will;
use crate::broker::Broker;
use crate::broker::access::acl::Action;
use crate::broker::ids::{ConnId, SessionKey};
use crate::broker::monitoring::sys_values::is_reserved_topic;
use crate::broker::reasons::Refusal;
use crate::broker::routing::route::Publisher;
use crate::broker::settings::differences::Difference;
use crate::broker::storage::durable::StoredWill;
use crate::mqtt::packet::{Connect, ProtocolLevel};
use crate::mqtt::{Message, Reason, packet};

impl Broker {
    /// Publishes a session's will and removes it. [MQTT-3.1.2-8, -10]
    pub(in crate::broker) fn publish_will(&mut self, key: SessionKey) {
        let Some(will) = self.sessions[key].will.clone() else { return };
        let message = &will.numbered.message;
        if !is_reserved_topic(&message.topic) && self.is_allowed(key, Action::Write, &message.topic)
        {
            let expires_at = self.expiry_time(will.stored.expiry_s);
            let client = self.sessions[key].client.clone();
            let message = Message { expires_at, ..Message::clone(message) };
            self.publish_message(message, Some(&Publisher::of(key, client)));
        }
        self.sessions[key].set_will(None, &mut self.commits);
    }

    /// Checks the will in a CONNECT against the broker's limits. [MQTT-3.2.2-12, -13]
    pub(in crate::broker) fn check_will(
        &self,
        conn: ConnId,
        connect: &Connect,
    ) -> Result<(), (Reason, Refusal)> {
        let limits = self.limits_of(conn);
        let Some(will) = connect.will.as_ref().map(|will| &will.message) else { return Ok(()) };
        let v5 = connect.level == ProtocolLevel::V5;
        if self.is_memory_full(will.size_bytes()) {
            return Err((Reason::QuotaExceeded, Refusal::WillMemory));
        }
        if will.qos > limits.max_qos {
            let reason = if v5 { Reason::QosNotSupported } else { Reason::NotAuthorized };
            return Err((reason, Refusal::WillQos));
        }
        if will.retain && !limits.retain_available {
            let reason = if v5 { Reason::RetainNotSupported } else { Reason::NotAuthorized };
            return Err((reason, Refusal::WillRetained));
        }
        if limits.has(Difference::Packets)
            && let Some(reason) = self.size_refusal(&will.payload)
        {
            return Err((if v5 { reason } else { Reason::NotAuthorized }, Refusal::WillSize));
        }
        Ok(())
    }

    /// The will of a CONNECT as its session keeps it: with a message number, and not due yet.
    pub(in crate::broker) fn will_of(&mut self, will: &packet::Will) -> Will {
        let numbered = self.assign_id(will.message.clone());
        let packet::Will { delay_s, expiry_s, .. } = *will;
        Will { stored: StoredWill { id: numbered.id, delay_s, expiry_s, due: None }, numbered }
    }
}
