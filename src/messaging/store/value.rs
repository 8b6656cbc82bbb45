//! Converts MQTT's values to the columns of a broker's SQLite file (`encode_...`), and reads them
//! back from a row. Reading checks the values, because the file may be damaged or edited. This file
//! does not depend on the tables.
//!
//! SQLite's integers are signed: a `u64` is stored as the `i64` with the same bits. Times are whole
//! milliseconds since 1970; fractions of a millisecond are lost.

use std::time::Duration;

use rusqlite::Row;

use super::error::TableError;
use crate::broker::MessageId;
use crate::broker::durable::{Digest, Expiry, Stage};
use crate::broker::encode::{self, is_identifier};
use crate::mqtt::{Filter, PacketId, Properties, QoS, Topic};

/// How far the delivery of a message has got, as the columns `stage` and `packet_id`.
pub(super) fn encode_stage(stage: Stage) -> (&'static str, Option<PacketId>) {
    match stage {
        Stage::Queued => ("queued", None),
        Stage::Published(packet_id) => ("published", Some(packet_id)),
        Stage::Released(packet_id) => ("released", Some(packet_id)),
    }
}

/// Reads a stage from `column` and the column after it.
pub(super) fn stage(row: &Row<'_>, column: usize) -> Result<Stage, TableError> {
    match (row.get_ref(column)?.as_str()?, row.get(column + 1)?) {
        ("queued", None) => Ok(Stage::Queued),
        ("published", Some(packet_id)) => Ok(Stage::Published(packet_id)),
        ("released", Some(packet_id)) => Ok(Stage::Released(packet_id)),
        (other, _) => Err(TableError::Mismatch(format!("a delivery has the stage {other:?}"))),
    }
}

/// Subscription identifiers as a JSON array, which SQLite's `json_each` can read. `None` for the
/// many deliveries without identifiers.
pub(super) fn encode_subscription_ids(ids: &[u32]) -> Option<String> {
    if ids.is_empty() {
        return None;
    }
    let ids: Vec<_> = ids.iter().map(u32::to_string).collect();
    Some(format!("[{}]", ids.join(",")))
}

pub(super) fn subscription_ids(row: &Row<'_>, column: usize) -> Result<Vec<u32>, TableError> {
    let Some(text) = row.get_ref(column)?.as_str_or_null()? else { return Ok(Vec::new()) };
    let error = || TableError::Mismatch(format!("{text:?} are not subscription identifiers"));
    let list = text.strip_prefix('[').and_then(|text| text.strip_suffix(']'));
    let ids = list.ok_or_else(error)?.split(',').map(|id| id.trim().parse().ok());
    let valid = ids.map(|id| id.filter(|id| is_identifier(*id)));
    valid.collect::<Option<_>>().ok_or_else(error)
}

/// A time as milliseconds. Times after `i64::MAX` milliseconds are stored as `i64::MAX`.
pub(super) fn encode_time(time: Option<Duration>) -> Option<i64> {
    time.map(|time| i64::try_from(time.as_millis()).unwrap_or(i64::MAX))
}

pub(super) fn time(row: &Row<'_>, column: usize) -> Result<Option<Duration>, TableError> {
    let Some(millis) = row.get::<_, Option<i64>>(column)? else { return Ok(None) };
    let negative = |_| TableError::Mismatch(format!("time {millis} is before 1970"));
    Ok(Some(Duration::from_millis(u64::try_from(millis).map_err(negative)?)))
}

/// A session's expiry in seconds; `None` for never.
pub(super) fn encode_expiry(expiry: Expiry) -> Option<u32> {
    match expiry {
        Expiry::Seconds(seconds) => Some(seconds),
        Expiry::Never => None,
    }
}

pub(super) fn expiry(row: &Row<'_>, column: usize) -> Result<Expiry, TableError> {
    Ok(row.get::<_, Option<u32>>(column)?.map_or(Expiry::Never, Expiry::Seconds))
}

pub(super) fn properties(row: &Row<'_>, column: usize) -> Result<Properties, TableError> {
    let bytes = row.get_ref(column)?.as_blob()?;
    let error =
        || TableError::Mismatch(format!("{} bytes are not message properties", bytes.len()));
    encode::properties(bytes).ok_or_else(error)
}

pub(super) fn topic(row: &Row<'_>, column: usize) -> Result<Topic, TableError> {
    let text = row.get_ref(column)?.as_str()?;
    Topic::parse(text).map_err(|error| TableError::Mismatch(format!("topic {text:?}: {error}")))
}

pub(super) fn filter(row: &Row<'_>, column: usize) -> Result<Filter, TableError> {
    let text = row.get_ref(column)?.as_str()?;
    Filter::parse(text).map_err(|error| TableError::Mismatch(format!("filter {text:?}: {error}")))
}

pub(super) fn qos(row: &Row<'_>, column: usize) -> Result<QoS, TableError> {
    let level: u8 = row.get(column)?;
    QoS::from_level(level)
        .ok_or_else(|| TableError::Mismatch(format!("QoS {level} does not exist")))
}

pub(super) fn message_id(row: &Row<'_>, column: usize) -> Result<MessageId, TableError> {
    Ok(MessageId(row.get::<_, i64>(column)?.cast_unsigned()))
}

pub(super) fn digest(bits: i64) -> Digest {
    Digest(bits.cast_unsigned())
}
