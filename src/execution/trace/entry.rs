//! An entry of a trace. Most of this file is its own `Deserialize`, which exists only to read long
//! trace files faster.
//!
//! `{"number":7,"at":{…},"note":"text"}`: the event is the key that is left. serde's `flatten`
//! reads the same, but copies each event first, which takes a third of the time.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use serde::de::value::StringDeserializer;
use serde::de::{
    DeserializeSeed, Deserializer, EnumAccess, Error, IgnoredAny, IntoDeserializer, MapAccess,
    VariantAccess, Visitor,
};
use serde::{Deserialize, Serialize};
use twinboard_messaging::mqtt::packet::Publish;

use super::PacketEvent;
use super::event::Event;
use super::fact::Fact;

#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Entry {
    /// Numbers the entries of a world, from 1.
    pub number: u64,
    /// The time since 1970.
    pub at: Duration,
    /// What happened.
    #[serde(flatten)]
    pub event: Event,
}

impl Entry {
    pub(crate) fn packet_event(&self) -> Option<&PacketEvent> {
        match &self.event {
            Event::Packet(event) => Some(event),
            _ => None,
        }
    }

    /// The PUBLISH in this entry, if it has one.
    pub(crate) fn publish(&self) -> Option<(&PacketEvent, &Publish)> {
        let event = self.packet_event()?;
        Some((event, event.publish()?))
    }
}

/// Receives every new entry. It is called inside the world, so it must not block.
pub type EntryHandler = Box<dyn FnMut(&Arc<Entry>) + Send>;

impl<'de> Deserialize<'de> for Entry {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(EntryVisitor)
    }
}

struct EntryVisitor;

impl<'de> Visitor<'de> for EntryVisitor {
    type Value = Entry;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an entry with `number`, `at` and an event")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Entry, A::Error> {
        let mut number = None;
        let mut at = None;
        let mut event = None;
        while let Some(key) = map.next_key::<String>()? {
            match key.as_str() {
                "number" => number = Some(map.next_value()?),
                "at" => at = Some(map.next_value()?),
                _ => event = Some(Event::deserialize(NextEvent { name: key, map: &mut map })?),
            }
        }
        if let Some(Event::Note(text)) = &event
            && let Some(fact) = Fact::read(text)
        {
            event = Some(fact.into());
        }
        Ok(Entry {
            number: number.ok_or_else(|| A::Error::missing_field("number"))?,
            at: at.ok_or_else(|| A::Error::missing_field("at"))?,
            event: event.ok_or_else(|| A::Error::missing_field("the event"))?,
        })
    }
}

/// The next value of a map, as a variant with the name of its key.
struct NextEvent<'a, A> {
    name: String,
    map: &'a mut A,
}

impl<'de, A: MapAccess<'de>> Deserializer<'de> for NextEvent<'_, A> {
    type Error = A::Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, A::Error> {
        visitor.visit_enum(self)
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf option unit
        unit_struct newtype_struct seq tuple tuple_struct map struct enum identifier ignored_any
    }
}

impl<'de, A: MapAccess<'de>> EnumAccess<'de> for NextEvent<'_, A> {
    type Error = A::Error;
    type Variant = Self;

    fn variant_seed<S: DeserializeSeed<'de>>(
        mut self,
        seed: S,
    ) -> Result<(S::Value, Self), A::Error> {
        let name: StringDeserializer<A::Error> = std::mem::take(&mut self.name).into_deserializer();
        Ok((seed.deserialize(name)?, self))
    }
}

impl<'de, A: MapAccess<'de>> VariantAccess<'de> for NextEvent<'_, A> {
    type Error = A::Error;

    fn unit_variant(self) -> Result<(), A::Error> {
        self.map.next_value::<IgnoredAny>().map(drop)
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, A::Error> {
        self.map.next_value_seed(seed)
    }

    fn tuple_variant<V: Visitor<'de>>(self, _: usize, _: V) -> Result<V::Value, A::Error> {
        Err(A::Error::custom("no event is a tuple"))
    }

    fn struct_variant<V: Visitor<'de>>(
        self,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, A::Error> {
        self.map.next_value_seed(StructSeed { fields, visitor })
    }
}

/// Reads the fields of a struct variant from the value of a map.
struct StructSeed<V> {
    fields: &'static [&'static str],
    visitor: V,
}

impl<'de, V: Visitor<'de>> DeserializeSeed<'de> for StructSeed<V> {
    type Value = V::Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<V::Value, D::Error> {
        deserializer.deserialize_struct("Event", self.fields, self.visitor)
    }
}
