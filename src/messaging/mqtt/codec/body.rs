//! A cursor over the bytes after the fixed header of a packet. The decoders in `read` and `connect`
//! take one field after the other from it. Each method checks the length and the encoding of its
//! field, so a short or malformed packet is an error and never a panic.

use bytes::{Buf, Bytes};

use super::DecodeError;
use crate::mqtt::codec::property_rules::{self, PropertyContext};
use crate::mqtt::packet::ProtocolLevel;
use crate::mqtt::{PacketId, Properties, Reason};

/// The fields that are not decoded yet.
pub(super) struct Body {
    /// The name of the packet, for errors.
    pub(super) name: &'static str,
    pub(super) level: ProtocolLevel,
    pub(super) bytes: Bytes,
}

impl Body {
    pub(super) fn is_v5(&self) -> bool {
        self.level == ProtocolLevel::V5
    }

    pub(super) fn take(&mut self, len: usize) -> Result<Bytes, DecodeError> {
        if self.bytes.len() < len {
            return Err(DecodeError::Size(self.name));
        }
        Ok(self.bytes.split_to(len))
    }

    pub(super) fn u8(&mut self) -> Result<u8, DecodeError> {
        self.bytes.try_get_u8().map_err(|_| DecodeError::Size(self.name))
    }

    pub(super) fn u16(&mut self) -> Result<u16, DecodeError> {
        self.bytes.try_get_u16().map_err(|_| DecodeError::Size(self.name))
    }

    pub(super) fn packet_id(&mut self) -> Result<PacketId, DecodeError> {
        PacketId::new(self.u16()?).ok_or(DecodeError::Value("a packet id is 0")) // [MQTT-2.3.1-1]
    }

    pub(super) fn binary(&mut self) -> Result<Bytes, DecodeError> {
        let len = usize::from(self.u16()?);
        self.take(len)
    }

    /// The next field as a string: UTF-8 without the null character. [MQTT-1.5.3-1, -2]
    pub(super) fn text(&mut self) -> Result<String, DecodeError> {
        let bytes = self.binary()?;
        let text = utf8(&bytes)?;
        if text.bytes().any(|b| b == 0) {
            return Err(DecodeError::Value("a string contains the null character"));
        }
        Ok(text.to_owned())
    }

    /// The next field as properties; empty before MQTT 5.
    pub(super) fn properties(&mut self, part: PropertyContext) -> Result<Properties, DecodeError> {
        if !self.is_v5() {
            return Ok(Properties::NONE);
        }
        let mut rest = &self.bytes[..];
        let len = crate::mqtt::properties::var_int(&mut rest)
            .ok_or(DecodeError::Value("the length of the properties is no length"))?;
        let header_len = self.bytes.len() - rest.len();
        self.bytes.advance(header_len);
        if len == 0 {
            return Ok(Properties::NONE);
        }
        let bytes = self.take(usize::try_from(len).expect("28 bits"))?;
        property_rules::check(&bytes, part, self.name)?;
        Ok(Properties::from_encoded(bytes))
    }

    pub(super) fn reason(
        &mut self,
        is_allowed: impl Fn(Reason) -> bool,
    ) -> Result<Reason, DecodeError> {
        let reason = Reason::from_code(self.u8()?).filter(|reason| is_allowed(*reason));
        reason.ok_or(DecodeError::Value("a reason code has no meaning in its packet"))
    }

    pub(super) fn expect_end(&self) -> Result<(), DecodeError> {
        if self.bytes.is_empty() { Ok(()) } else { Err(DecodeError::Size(self.name)) }
    }
}

pub(super) fn utf8(bytes: &[u8]) -> Result<&str, DecodeError> {
    std::str::from_utf8(bytes).map_err(|_| DecodeError::Value("a string is not UTF-8"))
}
