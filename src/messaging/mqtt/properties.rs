//! The properties of MQTT 5 packets: an ordered list that stays encoded. [MQTT 5.0, section 2.2.2]
//!
//! A broker forwards most properties without reading them. The few that it needs are found by a
//! search through the list. Does not know which properties a packet may have: the codec checks
//! that.

use std::fmt;

use bytes::{Buf, BufMut, Bytes, BytesMut};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names are the standard's: section 2.2.2.2")]
pub enum Property<'a> {
    PayloadFormatIndicator(u8),
    MessageExpiryInterval(u32),
    ContentType(&'a str),
    ResponseTopic(&'a str),
    CorrelationData(&'a [u8]),
    SubscriptionIdentifier(u32),
    SessionExpiryInterval(u32),
    AssignedClientIdentifier(&'a str),
    ServerKeepAlive(u16),
    AuthenticationMethod(&'a str),
    AuthenticationData(&'a [u8]),
    RequestProblemInformation(u8),
    WillDelayInterval(u32),
    RequestResponseInformation(u8),
    ResponseInformation(&'a str),
    ServerReference(&'a str),
    ReasonString(&'a str),
    ReceiveMaximum(u16),
    TopicAliasMaximum(u16),
    TopicAlias(u16),
    MaximumQos(u8),
    RetainAvailable(u8),
    UserProperty(&'a str, &'a str),
    MaximumPacketSize(u32),
    WildcardSubscriptionAvailable(u8),
    SubscriptionIdentifierAvailable(u8),
    SharedSubscriptionAvailable(u8),
}

impl<'a> Property<'a> {
    /// The property's identifier. [MQTT 5.0, table 2-4]
    pub fn id(&self) -> u8 {
        match self {
            Self::PayloadFormatIndicator(_) => 0x01,
            Self::MessageExpiryInterval(_) => 0x02,
            Self::ContentType(_) => 0x03,
            Self::ResponseTopic(_) => 0x08,
            Self::CorrelationData(_) => 0x09,
            Self::SubscriptionIdentifier(_) => 0x0b,
            Self::SessionExpiryInterval(_) => 0x11,
            Self::AssignedClientIdentifier(_) => 0x12,
            Self::ServerKeepAlive(_) => 0x13,
            Self::AuthenticationMethod(_) => 0x15,
            Self::AuthenticationData(_) => 0x16,
            Self::RequestProblemInformation(_) => 0x17,
            Self::WillDelayInterval(_) => 0x18,
            Self::RequestResponseInformation(_) => 0x19,
            Self::ResponseInformation(_) => 0x1a,
            Self::ServerReference(_) => 0x1c,
            Self::ReasonString(_) => 0x1f,
            Self::ReceiveMaximum(_) => 0x21,
            Self::TopicAliasMaximum(_) => 0x22,
            Self::TopicAlias(_) => 0x23,
            Self::MaximumQos(_) => 0x24,
            Self::RetainAvailable(_) => 0x25,
            Self::UserProperty(..) => 0x26,
            Self::MaximumPacketSize(_) => 0x27,
            Self::WildcardSubscriptionAvailable(_) => 0x28,
            Self::SubscriptionIdentifierAvailable(_) => 0x29,
            Self::SharedSubscriptionAvailable(_) => 0x2a,
        }
    }

    /// Decodes a property and removes it from the start of `bytes`. `None` if it is malformed.
    pub fn take(bytes: &mut &'a [u8]) -> Option<Self> {
        Some(match bytes.try_get_u8().ok()? {
            0x01 => Self::PayloadFormatIndicator(bytes.try_get_u8().ok()?),
            0x02 => Self::MessageExpiryInterval(bytes.try_get_u32().ok()?),
            0x03 => Self::ContentType(text(bytes)?),
            0x08 => Self::ResponseTopic(text(bytes)?),
            0x09 => Self::CorrelationData(binary(bytes)?),
            0x0b => Self::SubscriptionIdentifier(var_int(bytes)?),
            0x11 => Self::SessionExpiryInterval(bytes.try_get_u32().ok()?),
            0x12 => Self::AssignedClientIdentifier(text(bytes)?),
            0x13 => Self::ServerKeepAlive(bytes.try_get_u16().ok()?),
            0x15 => Self::AuthenticationMethod(text(bytes)?),
            0x16 => Self::AuthenticationData(binary(bytes)?),
            0x17 => Self::RequestProblemInformation(bytes.try_get_u8().ok()?),
            0x18 => Self::WillDelayInterval(bytes.try_get_u32().ok()?),
            0x19 => Self::RequestResponseInformation(bytes.try_get_u8().ok()?),
            0x1a => Self::ResponseInformation(text(bytes)?),
            0x1c => Self::ServerReference(text(bytes)?),
            0x1f => Self::ReasonString(text(bytes)?),
            0x21 => Self::ReceiveMaximum(bytes.try_get_u16().ok()?),
            0x22 => Self::TopicAliasMaximum(bytes.try_get_u16().ok()?),
            0x23 => Self::TopicAlias(bytes.try_get_u16().ok()?),
            0x24 => Self::MaximumQos(bytes.try_get_u8().ok()?),
            0x25 => Self::RetainAvailable(bytes.try_get_u8().ok()?),
            0x26 => Self::UserProperty(text(bytes)?, text(bytes)?),
            0x27 => Self::MaximumPacketSize(bytes.try_get_u32().ok()?),
            0x28 => Self::WildcardSubscriptionAvailable(bytes.try_get_u8().ok()?),
            0x29 => Self::SubscriptionIdentifierAvailable(bytes.try_get_u8().ok()?),
            0x2a => Self::SharedSubscriptionAvailable(bytes.try_get_u8().ok()?),
            _ => return None,
        })
    }

    /// Appends the property to `bytes`.
    ///
    /// # Panics
    /// When a string has more than 65,535 bytes. A string from a packet never has.
    pub fn put(&self, bytes: &mut BytesMut) {
        bytes.put_u8(self.id());
        match *self {
            Self::PayloadFormatIndicator(value)
            | Self::RequestProblemInformation(value)
            | Self::RequestResponseInformation(value)
            | Self::MaximumQos(value)
            | Self::RetainAvailable(value)
            | Self::WildcardSubscriptionAvailable(value)
            | Self::SubscriptionIdentifierAvailable(value)
            | Self::SharedSubscriptionAvailable(value) => bytes.put_u8(value),
            Self::ServerKeepAlive(value)
            | Self::ReceiveMaximum(value)
            | Self::TopicAliasMaximum(value)
            | Self::TopicAlias(value) => bytes.put_u16(value),
            Self::MessageExpiryInterval(value)
            | Self::SessionExpiryInterval(value)
            | Self::WillDelayInterval(value)
            | Self::MaximumPacketSize(value) => bytes.put_u32(value),
            Self::SubscriptionIdentifier(value) => put_var_int(bytes, value),
            Self::ContentType(text)
            | Self::ResponseTopic(text)
            | Self::AssignedClientIdentifier(text)
            | Self::AuthenticationMethod(text)
            | Self::ResponseInformation(text)
            | Self::ServerReference(text)
            | Self::ReasonString(text) => put_binary(bytes, text.as_bytes()),
            Self::CorrelationData(data) | Self::AuthenticationData(data) => put_binary(bytes, data),
            Self::UserProperty(name, value) => {
                put_binary(bytes, name.as_bytes());
                put_binary(bytes, value.as_bytes());
            }
        }
    }

    /// Whether a broker forwards it with a message. [MQTT-3.3.2-4, -15, -16, -17, -18, -20]
    fn is_forwarded(&self) -> bool {
        matches!(
            self,
            Self::PayloadFormatIndicator(_)
                | Self::ContentType(_)
                | Self::ResponseTopic(_)
                | Self::CorrelationData(_)
                | Self::UserProperty(..)
        )
    }
}

/// An encoded list of properties, without the length before it.
#[derive(Clone, PartialEq, Eq, Hash, Default)]
pub struct Properties(Bytes);

/// Defines a method that returns the value of the first such property.
macro_rules! value {
    ($name:ident, $property:ident, $type:ty) => {
        pub fn $name(&self) -> Option<$type> {
            self.iter().find_map(|property| match property {
                Property::$property(value) => Some(value),
                _ => None,
            })
        }
    };
}

impl Properties {
    pub const NONE: Self = Self(Bytes::new());

    pub fn of(properties: &[Property]) -> Self {
        Self::NONE.with(properties)
    }

    /// Takes encoded properties that were checked before.
    pub fn from_encoded(bytes: Bytes) -> Self {
        Self(bytes)
    }

    /// Appends `more` to a copy of the list.
    #[must_use]
    pub fn with(&self, more: &[Property]) -> Self {
        if more.is_empty() {
            return self.clone();
        }
        let mut bytes = BytesMut::from(&self.0[..]);
        for property in more {
            property.put(&mut bytes);
        }
        Self(bytes.freeze())
    }

    /// The properties that a broker forwards with a message. They are copied, so that they do not
    /// keep the buffer of a whole packet in memory.
    #[must_use]
    pub fn forwarded(&self) -> Self {
        if self.0.is_empty() {
            return Self::NONE;
        }
        let mut bytes = BytesMut::with_capacity(self.0.len());
        for property in self.iter().filter(Property::is_forwarded) {
            property.put(&mut bytes);
        }
        Self(bytes.freeze())
    }

    pub fn iter(&self) -> impl Iterator<Item = Property<'_>> {
        let mut rest = &self.0[..];
        std::iter::from_fn(move || if rest.is_empty() { None } else { Property::take(&mut rest) })
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The encoded list, without the length before it.
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// The value of the first user property with this name.
    pub fn user_property(&self, name: &str) -> Option<&str> {
        self.iter().find_map(|property| match property {
            Property::UserProperty(found, value) if found == name => Some(value),
            _ => None,
        })
    }

    value!(message_expiry_s, MessageExpiryInterval, u32);
    value!(session_expiry_s, SessionExpiryInterval, u32);
    value!(will_delay_s, WillDelayInterval, u32);
    value!(topic_alias, TopicAlias, u16);
    value!(topic_alias_maximum, TopicAliasMaximum, u16);
    value!(receive_maximum, ReceiveMaximum, u16);
    value!(maximum_packet_size, MaximumPacketSize, u32);
    value!(maximum_qos, MaximumQos, u8);
    value!(retain_available, RetainAvailable, u8);
    value!(server_keep_alive_s, ServerKeepAlive, u16);
    value!(subscription_identifier, SubscriptionIdentifier, u32);
    value!(authentication_method, AuthenticationMethod, &str);
    value!(assigned_client_id, AssignedClientIdentifier, &str);
    value!(request_problem_information, RequestProblemInformation, u8);
    value!(reason_string, ReasonString, &str);
}

impl fmt::Debug for Properties {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}

fn text<'a>(bytes: &mut &'a [u8]) -> Option<&'a str> {
    let text = std::str::from_utf8(binary(bytes)?).ok()?;
    (!text.contains('\0')).then_some(text) // [MQTT-1.5.4-1, -2]
}

fn binary<'a>(bytes: &mut &'a [u8]) -> Option<&'a [u8]> {
    let len = usize::from(bytes.try_get_u16().ok()?);
    let (value, rest) = bytes.split_at_checked(len)?;
    *bytes = rest;
    Some(value)
}

/// Takes a Variable Byte Integer from the start of `bytes`. [MQTT 5.0, section 1.5.5]
pub(super) fn var_int(bytes: &mut &[u8]) -> Option<u32> {
    let mut value = 0;
    for shift in [0, 7, 14, 21] {
        let byte = bytes.try_get_u8().ok()?;
        value |= u32::from(byte & 0x7f) << shift;
        if byte & 0x80 == 0 {
            // The encoding must be the shortest one. [MQTT-1.5.5-1]
            return (byte != 0 || shift == 0).then_some(value);
        }
    }
    None
}

/// Appends a Variable Byte Integer. [MQTT 5.0, section 1.5.5]
pub(super) fn put_var_int(bytes: &mut BytesMut, mut value: u32) {
    assert!(value < 1 << 28, "{value} does not fit into four bytes");
    loop {
        let low = u8::try_from(value & 0x7f).expect("seven bits");
        value >>= 7;
        bytes.put_u8(if value == 0 { low } else { low | 0x80 });
        if value == 0 {
            return;
        }
    }
}

/// Appends Binary Data, after its length. [MQTT 5.0, section 1.5.6]
pub(super) fn put_binary(bytes: &mut BytesMut, value: &[u8]) {
    bytes.put_u16(u16::try_from(value.len()).expect("at most 65,535 bytes"));
    bytes.put_slice(value);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn forwarded_properties_keep_their_order() {
        let user = |value| Property::UserProperty("k", value);
        let all = [
            user("1"),
            Property::TopicAlias(3),
            Property::ContentType("text"),
            Property::MessageExpiryInterval(9),
            user("2"),
            user("1"),
            Property::SubscriptionIdentifier(268_435_455),
        ];
        let properties = Properties::of(&all);
        assert_eq!(properties.iter().collect::<Vec<_>>(), all);
        let forwarded = [user("1"), Property::ContentType("text"), user("2"), user("1")];
        assert_eq!(properties.forwarded().iter().collect::<Vec<_>>(), forwarded);
        assert_eq!(properties.message_expiry_s(), Some(9));
        assert_eq!(properties.topic_alias(), Some(3));
        assert_eq!(properties.subscription_identifier(), Some(268_435_455));
        assert_eq!(properties.receive_maximum(), None);
    }

    #[test]
    fn variable_byte_integers() {
        for value in [0, 1, 127, 128, 16_383, 16_384, 2_097_151, 2_097_152, 268_435_455] {
            let mut bytes = BytesMut::new();
            put_var_int(&mut bytes, value);
            assert_eq!(var_int(&mut &bytes[..]), Some(value));
        }
        assert_eq!(var_int(&mut &[0x80, 0x00][..]), None, "longer than it needs");
        assert_eq!(var_int(&mut &[0xff, 0xff, 0xff, 0xff, 0x01][..]), None);
        assert_eq!(var_int(&mut &[0x80][..]), None);
    }
}
