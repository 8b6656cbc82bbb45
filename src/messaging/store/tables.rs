//! Has the SQL that writes the [`Pending`] changes to the tables of `schema.rs` when the
//! [log](super::log) is flushed. The caller begins and ends the transaction.

use rusqlite::{Connection, Params, params};

use super::error::TableError;
use super::pending::{Change, DeliveryChange, Pending, RowChange, SessionChanges};
use super::value;
use crate::broker::durable::{SessionKind, StoredDelivery, StoredRole, StoredWill, Subscription};
use crate::mqtt::ClientId;

/// The size of the cache of prepared statements: enough for all statements of the store.
pub(super) const STATEMENTS: usize = 40;

/// Writes the pending changes and empties the `log` table.
pub(super) fn write(db: &Connection, pending: &Pending) -> Result<(), TableError> {
    for (session_id, session) in &pending.sessions {
        if session.dropped {
            drop_session(db, *session_id)?;
        } else {
            write_session(db, *session_id, session)?;
            write_subscriptions(db, *session_id, session)?;
            write_deliveries(db, *session_id, session)?;
            write_received(db, *session_id, session)?;
        }
    }
    write_messages(db, pending)?;
    write_retained(db, pending)?;
    execute(db, "DELETE FROM log", ())
}

fn write_messages(db: &Connection, pending: &Pending) -> Result<(), TableError> {
    for (id, change) in &pending.messages {
        let id = id.0.cast_signed();
        let Some(message) = &change.value else {
            execute_one(db, "DELETE FROM message WHERE id = ?1", [id])?;
            continue;
        };
        let sql =
            "REPLACE INTO message (id, topic, payload, qos, retain, properties, expires_at_ms)
             VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7)";
        let topic = message.topic.as_str();
        let payload = message.payload.as_ref();
        let qos = message.qos.level();
        let properties = message.properties.as_bytes();
        let expires_at = value::encode_time(message.expires_at);
        execute_one(
            db,
            sql,
            params![id, topic, payload, qos, message.retain, properties, expires_at],
        )?;
    }
    Ok(())
}

fn write_retained(db: &Connection, pending: &Pending) -> Result<(), TableError> {
    for (topic, retained) in &pending.retained {
        let topic = topic.as_str();
        let Some(retained) = retained else {
            execute(db, "DELETE FROM retained WHERE topic = ?1", [topic])?;
            continue;
        };
        let sql = "REPLACE INTO retained (topic, message_id, origin) VALUES (?1, ?2, ?3)";
        let origin = retained.origin.as_ref().map(ClientId::as_str);
        execute_one(db, sql, (topic, retained.id.0.cast_signed(), origin))?;
    }
    Ok(())
}

/// Deletes all messages and sessions.
pub(super) fn clear(db: &Connection) -> Result<(), TableError> {
    for table in
        ["message", "retained", "session", "will", "subscription", "delivery", "received", "log"]
    {
        db.execute(&format!("DELETE FROM {table}"), ())?;
    }
    Ok(())
}

/// Saves how often the broker was started, and its role in a pair of primary and standby.
pub(super) fn set_role(db: &Connection, role: &StoredRole) -> Result<(), TableError> {
    let after = role.taken_over_after.map(|id| id.0.cast_signed());
    let sql = "UPDATE broker SET boot = ?1, standby = ?2, taken_over_after = ?3";
    execute_one(db, sql, (role.start_count, role.is_standby, after))
}

fn drop_session(db: &Connection, session_id: i64) -> Result<(), TableError> {
    execute(db, "DELETE FROM subscription WHERE session_id = ?1", [session_id])?;
    execute(db, "DELETE FROM delivery WHERE session_id = ?1", [session_id])?;
    execute(db, "DELETE FROM received WHERE session_id = ?1", [session_id])?;
    execute(db, "DELETE FROM will WHERE session_id = ?1", [session_id])?;
    execute_one(db, "DELETE FROM session WHERE id = ?1", [session_id])
}

/// Writes the session's own row and its will.
fn write_session(
    db: &Connection,
    session_id: i64,
    session: &SessionChanges,
) -> Result<(), TableError> {
    if let Some((client, kind)) = &session.opened {
        let sql = "INSERT INTO session (id, client_id, bridge, peer, missed_retained)
             VALUES (?1, ?2, ?3, ?4, 0)";
        let bridge = *kind == SessionKind::Bridge;
        let peer = *kind == SessionKind::Peer;
        execute_one(db, sql, (session_id, client.as_str(), bridge, peer))?;
    }
    if let Change::Set(rules) = session.established {
        let rules = rules.map(|digest| digest.0.cast_signed());
        execute_one(db, "UPDATE session SET established = ?2 WHERE id = ?1", (session_id, rules))?;
    }
    if let Change::Set(missed) = session.missed_retained {
        execute_one(
            db,
            "UPDATE session SET missed_retained = ?2 WHERE id = ?1",
            (session_id, missed),
        )?;
    }
    if let Change::Set((expiry, ends_at)) = session.expiry {
        let sql = "UPDATE session SET expiry_s = ?2, ends_at_ms = ?3 WHERE id = ?1";
        execute_one(
            db,
            sql,
            (session_id, value::encode_expiry(expiry), value::encode_time(ends_at)),
        )?;
    }
    match session.will {
        Change::Unchanged => {}
        Change::Set(None) => execute(db, "DELETE FROM will WHERE session_id = ?1", [session_id])?,
        Change::Set(Some(will)) => {
            let sql = "REPLACE INTO will (session_id, message_id, delay_s, expiry_s, due_at_ms)
                 VALUES (?1, ?2, ?3, ?4, ?5)";
            let StoredWill { id, delay_s, expiry_s, due } = will;
            let id = id.0.cast_signed();
            let due = value::encode_time(due);
            execute_one(db, sql, (session_id, id, delay_s, expiry_s, due))?;
        }
    }
    Ok(())
}

fn write_subscriptions(
    db: &Connection,
    session_id: i64,
    session: &SessionChanges,
) -> Result<(), TableError> {
    for (filter, options) in &session.subscriptions {
        let filter = filter.as_str();
        let Some(options) = options else {
            let sql = "DELETE FROM subscription WHERE session_id = ?1 AND filter = ?2";
            execute(db, sql, (session_id, filter))?;
            continue;
        };
        let sql = "REPLACE INTO subscription
                 (session_id, filter, qos, no_local, retain_as_published, identifier)
             VALUES (?1, ?2, ?3, ?4, ?5, ?6)";
        let Subscription { qos, no_local, retain_as_published, identifier } = options;
        execute_one(
            db,
            sql,
            (session_id, filter, qos.level(), no_local, retain_as_published, identifier),
        )?;
    }
    Ok(())
}

/// Writes which messages are queued or in flight for a session's client.
fn write_deliveries(
    db: &Connection,
    session_id: i64,
    session: &SessionChanges,
) -> Result<(), TableError> {
    for (number, RowChange { value, .. }) in &session.deliveries {
        let number = number.cast_signed();
        match value {
            None => {
                let sql = "DELETE FROM delivery WHERE session_id = ?1 AND number = ?2";
                execute_one(db, sql, (session_id, number))?;
            }
            Some(DeliveryChange::Stage(stage)) => {
                let sql = "UPDATE delivery SET stage = ?3, packet_id = ?4
                     WHERE session_id = ?1 AND number = ?2";
                let (stage, packet_id) = value::encode_stage(*stage);
                execute_one(db, sql, (session_id, number, stage, packet_id))?;
            }
            Some(DeliveryChange::Whole(delivery)) => {
                let sql = "REPLACE INTO delivery
                         (session_id, number, message_id, qos, retain, stage, packet_id,
                          subscription_ids)
                     VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8)";
                let StoredDelivery { id, qos, retain, subscription_ids, stage } = delivery;
                let id = id.0.cast_signed();
                let qos = qos.level();
                let (stage, packet_id) = value::encode_stage(*stage);
                let ids = value::encode_subscription_ids(subscription_ids);
                execute_one(
                    db,
                    sql,
                    params![session_id, number, id, qos, retain, stage, packet_id, ids],
                )?;
            }
        }
    }
    Ok(())
}

/// Writes the packet ids of the received QoS 2 messages whose PUBREL is still to come.
fn write_received(
    db: &Connection,
    session_id: i64,
    session: &SessionChanges,
) -> Result<(), TableError> {
    for (packet_id, digest) in &session.received {
        let Some(digest) = digest else {
            let sql = "DELETE FROM received WHERE session_id = ?1 AND packet_id = ?2";
            execute(db, sql, (session_id, packet_id))?;
            continue;
        };
        let sql = "REPLACE INTO received (session_id, packet_id, digest) VALUES (?1, ?2, ?3)";
        execute_one(db, sql, (session_id, packet_id, digest.0.cast_signed()))?;
    }
    Ok(())
}

/// Executes a statement that must change exactly one row.
fn execute_one(db: &Connection, sql: &str, values: impl Params) -> Result<(), TableError> {
    match db.prepare_cached(sql)?.execute(values)? {
        1 => Ok(()),
        rows => Err(TableError::Mismatch(format!("{rows} rows, not 1, were changed by {sql}"))),
    }
}

/// Executes a statement that may change any number of rows.
fn execute(db: &Connection, sql: &str, values: impl Params) -> Result<(), TableError> {
    db.prepare_cached(sql)?.execute(values)?;
    Ok(())
}
