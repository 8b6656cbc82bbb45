//! Sums up in memory the records in the [log](super::log), until `tables.rs` writes them to the
//! other tables.
//!
//! Changes that cancel each other are removed. For example, a delivery is usually queued, sent and
//! acknowledged within moments. It is then never written to its table.
//!
//! Every record is checked against the tables and the pending changes, so that an invalid record is
//! refused at its commit and not when the log is flushed.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use rusqlite::{Connection, Params};

use super::error::TableError;
use super::log::SessionIds;
use crate::broker::durable::{
    Digest, Expiry, SessionKind, Stage, StoredDelivery, StoredRetained, StoredWill, Subscription,
};
use crate::broker::encode::is_identifier;
use crate::broker::{MessageId, Record};
use crate::mqtt::{ClientId, Filter, Message, PacketId, Topic};

/// The changes that the other tables do not have yet.
#[derive(Debug, Default)]
pub(super) struct Pending {
    pub(super) messages: BTreeMap<MessageId, RowChange<Arc<Message>>>,
    pub(super) retained: BTreeMap<Topic, Option<StoredRetained>>,
    /// By session id. An id is never used again.
    pub(super) sessions: BTreeMap<i64, SessionChanges>,
    /// The highest id in the table `message`, once it was read. Higher ids need no query.
    max_stored: Option<i64>,
}

#[derive(Debug)]
pub(super) struct RowChange<T> {
    /// Whether the table has the row now.
    pub(super) stored: bool,
    /// The row's new value; `None` deletes it.
    pub(super) value: Option<T>,
}

#[derive(Debug, Default)]
pub(super) struct SessionChanges {
    /// Whether the table has the session now.
    pub(super) stored: bool,
    /// For a new session: its client id, and whether that is a client, a bridge or a peer.
    pub(super) opened: Option<(ClientId, SessionKind)>,
    /// Whether the session is deleted, with all its rows in other tables.
    pub(super) dropped: bool,
    /// For a bridge: a digest of the rules for which its retained messages were sent.
    pub(super) established: Change<Option<Digest>>,
    pub(super) missed_retained: Change<bool>,
    /// The Session Expiry Interval, and when the session ends.
    pub(super) expiry: Change<(Expiry, Option<Duration>)>,
    pub(super) will: Change<Option<StoredWill>>,
    pub(super) subscriptions: BTreeMap<Filter, Option<Subscription>>,
    pub(super) deliveries: BTreeMap<u64, RowChange<DeliveryChange>>,
    /// The received QoS 2 messages that wait for their PUBREL; `None` deletes the row.
    pub(super) received: BTreeMap<PacketId, Option<Digest>>,
    /// The highest number of its rows in the table `delivery`, once it was read.
    max_stored: Option<i64>,
}

#[derive(Debug, Default)]
pub(super) enum Change<T> {
    #[default]
    Unchanged,
    Set(T),
}

#[derive(Debug)]
pub(super) enum DeliveryChange {
    /// All columns.
    Whole(StoredDelivery),
    /// Only the stage of a stored delivery.
    Stage(Stage),
}

impl Pending {
    /// Checks and adds the next record. After an error, this no longer matches the log.
    pub(super) fn apply(
        &mut self,
        db: &Connection,
        sessions: &mut SessionIds,
        record: &Record,
    ) -> Result<(), TableError> {
        match record {
            Record::Message { id, message } => {
                check(!self.has_message(db, *id)?, record)?;
                set_row(&mut self.messages, *id, Some(Arc::clone(message)));
            }
            Record::DropMessage { id } => {
                check(self.has_message(db, *id)?, record)?;
                set_row(&mut self.messages, *id, None);
            }
            Record::Retain { topic, id, origin } => {
                check(self.has_message(db, *id)?, record)?;
                let retained = StoredRetained { id: *id, origin: origin.clone() };
                self.retained.insert(topic.clone(), Some(retained));
            }
            Record::ClearRetained { topic } => {
                self.retained.insert(topic.clone(), None);
            }
            Record::Queue { client, number, delivery } => {
                let valid = delivery.subscription_ids.iter().all(|id| is_identifier(*id));
                check(valid && self.has_message(db, delivery.id)?, record)?;
                let (session_id, session) = self.session(sessions, client)?;
                check(!session.has_delivery(db, session_id, *number)?, record)?;
                set_row(
                    &mut session.deliveries,
                    *number,
                    Some(DeliveryChange::Whole(delivery.clone())),
                );
            }
            Record::Advance { client, number, stage } => {
                let (session_id, session) = self.session(sessions, client)?;
                check(session.has_delivery(db, session_id, *number)?, record)?;
                session.advance(*number, *stage);
            }
            Record::Dequeue { client, number } => {
                let (session_id, session) = self.session(sessions, client)?;
                check(session.has_delivery(db, session_id, *number)?, record)?;
                set_row(&mut session.deliveries, *number, None);
            }
            Record::Receive { client, packet_id, digest } => {
                let (_, session) = self.session(sessions, client)?;
                session.received.insert(*packet_id, Some(*digest));
            }
            Record::Release { client, packet_id } => {
                let (_, session) = self.session(sessions, client)?;
                session.received.insert(*packet_id, None);
            }
            Record::OpenSession { client, kind } => {
                let opened = Some((client.clone(), *kind));
                let session_id = sessions.open(client).ok_or_else(|| inconsistent(record))?;
                self.sessions
                    .insert(session_id, SessionChanges { opened, ..SessionChanges::default() });
            }
            Record::DropSession { client } => {
                let session_id = sessions.remove(client).ok_or_else(|| inconsistent(record))?;
                // A session that is not in the table needs no row to be deleted.
                if self.sessions.remove(&session_id).is_none_or(|session| session.stored) {
                    let dropped = SessionChanges { dropped: true, ..SessionChanges::stored() };
                    self.sessions.insert(session_id, dropped);
                }
            }
            Record::Subscribe { client, filter, options } => {
                check(options.identifier.is_none_or(is_identifier), record)?;
                let (_, session) = self.session(sessions, client)?;
                session.subscriptions.insert(filter.clone(), Some(*options));
            }
            Record::Unsubscribe { client, filter } => {
                let (_, session) = self.session(sessions, client)?;
                session.subscriptions.insert(filter.clone(), None);
            }
            Record::BridgeRetainedSent { client, rules } => {
                let (_, session) = self.session(sessions, client)?;
                session.established = Change::Set(*rules);
            }
            Record::MissedRetained { client, missed } => {
                let (_, session) = self.session(sessions, client)?;
                session.missed_retained = Change::Set(*missed);
            }
            Record::SessionExpiry { client, expiry, ends_at } => {
                let (_, session) = self.session(sessions, client)?;
                session.expiry = Change::Set((*expiry, *ends_at));
            }
            Record::Will { client, will } => {
                if let Some(will) = will {
                    check(self.has_message(db, will.id)?, record)?;
                }
                let (_, session) = self.session(sessions, client)?;
                session.will = Change::Set(*will);
            }
            // `Store::commit` has written these.
            Record::Clear { .. } | Record::Role(_) => {}
        }
        Ok(())
    }

    /// Whether the message exists, in the pending changes or in the table.
    fn has_message(&mut self, db: &Connection, id: MessageId) -> rusqlite::Result<bool> {
        if let Some(change) = self.messages.get(&id) {
            return Ok(change.value.is_some());
        }
        let id = id.0.cast_signed();
        if is_above_stored(&mut self.max_stored, id, db, "SELECT max(id) FROM message", ())? {
            return Ok(false);
        }
        db.prepare_cached("SELECT 1 FROM message WHERE id = ?1")?.exists([id])
    }

    /// The id of a client's session, and the session's changes.
    fn session(
        &mut self,
        sessions: &SessionIds,
        client: &ClientId,
    ) -> Result<(i64, &mut SessionChanges), TableError> {
        let missing = || TableError::Mismatch(format!("there is no session of {client}"));
        let session_id = sessions.get(client).ok_or_else(missing)?;
        Ok((session_id, self.sessions.entry(session_id).or_insert_with(SessionChanges::stored)))
    }
}

impl SessionChanges {
    /// No changes yet, of a session that is in the table.
    fn stored() -> Self {
        Self { stored: true, ..Self::default() }
    }

    /// Whether the delivery exists, in the pending changes or in the table.
    fn has_delivery(
        &mut self,
        db: &Connection,
        session_id: i64,
        number: u64,
    ) -> rusqlite::Result<bool> {
        if let Some(change) = self.deliveries.get(&number) {
            return Ok(change.value.is_some());
        }
        let number = number.cast_signed();
        let max_sql = "SELECT max(number) FROM delivery WHERE session_id = ?1";
        if !self.stored || is_above_stored(&mut self.max_stored, number, db, max_sql, [session_id])?
        {
            return Ok(false);
        }
        let sql = "SELECT 1 FROM delivery WHERE session_id = ?1 AND number = ?2";
        db.prepare_cached(sql)?.exists([session_id, number])
    }

    /// Sets the stage of an existing delivery.
    fn advance(&mut self, number: u64, stage: Stage) {
        let stored = || RowChange { stored: true, value: None };
        match &mut self.deliveries.entry(number).or_insert_with(stored).value {
            Some(DeliveryChange::Whole(delivery)) => delivery.stage = stage,
            value => *value = Some(DeliveryChange::Stage(stage)),
        }
    }
}

/// Sets a row's new value. The change is removed if the row is deleted before the table has it.
fn set_row<K: Ord, T>(changes: &mut BTreeMap<K, RowChange<T>>, key: K, value: Option<T>) {
    // A row that is deleted without an earlier change is in the table.
    let stored = changes.get(&key).map_or(value.is_none(), |change| change.stored);
    if stored || value.is_some() {
        changes.insert(key, RowChange { stored, value });
    } else {
        changes.remove(&key);
    }
}

/// Whether `number` is higher than all numbers in a table. The query `max_sql` runs only once.
fn is_above_stored(
    max_stored: &mut Option<i64>,
    number: i64,
    db: &Connection,
    max_sql: &str,
    params: impl Params,
) -> rusqlite::Result<bool> {
    let max = if let Some(max) = *max_stored {
        max
    } else {
        let found =
            db.prepare_cached(max_sql)?.query_row(params, |row| row.get::<_, Option<i64>>(0))?;
        *max_stored.insert(found.unwrap_or(i64::MIN))
    };
    Ok(number > max)
}

fn check(fits: bool, record: &Record) -> Result<(), TableError> {
    if fits { Ok(()) } else { Err(inconsistent(record)) }
}

fn inconsistent(record: &Record) -> TableError {
    TableError::Mismatch(format!("this record does not fit: {record:?}"))
}
