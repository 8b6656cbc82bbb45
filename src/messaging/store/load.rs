//! Reads a broker's state from its SQLite file when the broker starts.
//!
//! It loads the tables, replays the newer changes from the table `log` on top of them, and checks
//! that every message exists that something refers to. It writes nothing, so a damaged file stays
//! as it is.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use rusqlite::{Connection, Row};

use super::error::{StoreError, TableError};
use super::log::Log;
use super::{schema, value};
use crate::broker::durable::{
    SessionKind, StoredDelivery, StoredRetained, StoredRole, StoredSession, StoredWill,
    Subscription,
};
use crate::broker::{MessageId, StoredState};
use crate::mqtt::{ClientId, Message, PacketId};

/// Reads the state stored in `db`, whose file is `path`; `start_count` does not include this start.
pub(super) fn stored_state(db: &Connection, path: &Path) -> Result<(StoredState, Log), StoreError> {
    let sqlite = |error: rusqlite::Error| StoreError::sqlite(path, &error);
    // One transaction, so that all tables are consistent.
    let transaction = db.unchecked_transaction().map_err(sqlite)?;
    let found = transaction.pragma_query_value(None, "user_version", |row| row.get(0));
    let found = found.map_err(sqlite)?;
    if ![schema::VERSION, schema::OLD_VERSION].contains(&found) {
        return Err(StoreError::OtherFormat { path: path.to_owned(), found });
    }
    let read_all = || {
        check_pages(&transaction)?;
        let mut state = load_tables(&transaction)?;
        let log = Log::read(&transaction, |record| state.apply(record))?;
        check_references(&state)?;
        Ok((state, log))
    };
    read_all().map_err(|error: TableError| match error {
        TableError::Sqlite(error) => sqlite(error),
        TableError::Mismatch(reason) => StoreError::damaged(path, reason),
        TableError::Copy(error) => StoreError::io(path, &error),
    })
}

/// Lets SQLite check all pages, to find torn or overwritten ones before anything is written.
fn check_pages(db: &Connection) -> Result<(), TableError> {
    let result: String = db.query_row("PRAGMA quick_check(1)", [], |row| row.get(0))?;
    if result == "ok" { Ok(()) } else { Err(TableError::Mismatch(result.replace('\n', " "))) }
}

/// The client of each session, by the id that the tables have for the session.
type SessionClients = BTreeMap<i64, ClientId>;

fn load_tables(db: &Connection) -> Result<StoredState, TableError> {
    let mut state = StoredState { role: load_role(db)?, ..StoredState::default() };
    load_messages(db, &mut state)?;
    load_retained(db, &mut state)?;
    let clients = load_sessions(db, &mut state)?;
    load_subscriptions(db, &clients, &mut state)?;
    load_deliveries(db, &clients, &mut state)?;
    load_received(db, &clients, &mut state)?;
    load_wills(db, &clients, &mut state)?;
    Ok(state)
}

/// Reads how often the broker was started, and its role in a pair of primary and standby.
fn load_role(db: &Connection) -> rusqlite::Result<StoredRole> {
    let columns =
        if schema::has_current_format(db)? { "standby, taken_over_after" } else { "0, NULL" };
    db.query_row(&format!("SELECT boot, {columns} FROM broker"), [], |row| {
        let taken_over_after: Option<i64> = row.get(2)?;
        Ok(StoredRole {
            start_count: row.get(0)?,
            is_standby: row.get(1)?,
            taken_over_after: taken_over_after.map(|id| MessageId(id.cast_unsigned())),
        })
    })
}

/// The client whose session id is in the first column. `what` names the row in the error.
fn client_of(row: &Row<'_>, clients: &SessionClients, what: &str) -> Result<ClientId, TableError> {
    let id: i64 = row.get(0)?;
    let missing =
        || TableError::Mismatch(format!("{what} belongs to session {id}, which is missing"));
    clients.get(&id).cloned().ok_or_else(missing)
}

fn load_subscriptions(
    db: &Connection,
    clients: &SessionClients,
    state: &mut StoredState,
) -> Result<(), TableError> {
    let sql = "SELECT session_id, filter, qos, no_local, retain_as_published, identifier
               FROM subscription";
    for_each_row(db, sql, |row| {
        let client = client_of(row, clients, "a subscription")?;
        let options = Subscription {
            qos: value::qos(row, 2)?,
            no_local: row.get(3)?,
            retain_as_published: row.get(4)?,
            identifier: row.get(5)?,
        };
        session(state, &client).subscriptions.insert(value::filter(row, 1)?, options);
        Ok(())
    })
}

/// Loads the messages that are queued or in flight for each session.
fn load_deliveries(
    db: &Connection,
    clients: &SessionClients,
    state: &mut StoredState,
) -> Result<(), TableError> {
    let sql = "SELECT session_id, number, message_id, qos, retain, stage, packet_id,
                      subscription_ids
               FROM delivery";
    for_each_row(db, sql, |row| {
        let client = client_of(row, clients, "a delivery")?;
        let number = row.get::<_, i64>(1)?.cast_unsigned();
        let delivery = StoredDelivery {
            id: value::message_id(row, 2)?,
            qos: value::qos(row, 3)?,
            retain: row.get(4)?,
            stage: value::stage(row, 5)?,
            subscription_ids: value::subscription_ids(row, 7)?,
        };
        session(state, &client).deliveries.insert(number, delivery);
        Ok(())
    })
}

/// Loads the packet ids of the received QoS 2 messages whose PUBREL is still to come.
fn load_received(
    db: &Connection,
    clients: &SessionClients,
    state: &mut StoredState,
) -> Result<(), TableError> {
    for_each_row(db, "SELECT session_id, packet_id, digest FROM received", |row| {
        let client = client_of(row, clients, "a packet id")?;
        let packet_id = row.get::<_, PacketId>(1)?;
        session(state, &client).received.insert(packet_id, value::digest(row.get(2)?));
        Ok(())
    })
}

fn load_wills(
    db: &Connection,
    clients: &SessionClients,
    state: &mut StoredState,
) -> Result<(), TableError> {
    let sql = "SELECT session_id, message_id, delay_s, expiry_s, due_at_ms FROM will";
    for_each_row(db, sql, |row| {
        let client = client_of(row, clients, "a will")?;
        let id = value::message_id(row, 1)?;
        let due = value::time(row, 4)?;
        let will = StoredWill { id, delay_s: row.get(2)?, expiry_s: row.get(3)?, due };
        session(state, &client).will = Some(will);
        Ok(())
    })
}

fn load_messages(db: &Connection, state: &mut StoredState) -> Result<(), TableError> {
    let sql = "SELECT id, topic, payload, qos, retain, properties, expires_at_ms FROM message";
    for_each_row(db, sql, |row| {
        let message = Message {
            topic: value::topic(row, 1)?,
            payload: Bytes::copy_from_slice(row.get_ref(2)?.as_blob()?),
            qos: value::qos(row, 3)?,
            retain: row.get(4)?,
            properties: value::properties(row, 5)?,
            expires_at: value::time(row, 6)?,
        };
        state.messages.insert(value::message_id(row, 0)?, Arc::new(message));
        Ok(())
    })
}

fn load_retained(db: &Connection, state: &mut StoredState) -> Result<(), TableError> {
    // There may be a million retained messages. Topics are shared with their messages, and client
    // ids with the row before, to save memory.
    let mut last_origin: Option<ClientId> = None;
    for_each_row(db, "SELECT topic, message_id, origin FROM retained", |row| {
        let id = value::message_id(row, 1)?;
        let name = row.get_ref(0)?.as_str()?;
        let topic = match state.messages.get(&id) {
            Some(message) if message.topic.as_str() == name => message.topic.clone(),
            _ => value::topic(row, 0)?,
        };
        let origin = row.get_ref(2)?.as_str_or_null()?;
        if let Some(client) = origin
            && last_origin.as_ref().is_none_or(|last_origin| last_origin.as_str() != client)
        {
            last_origin = Some(ClientId::new(client));
        }
        let origin = if origin.is_some() { last_origin.clone() } else { None };
        state.retained.insert(topic, StoredRetained { id, origin });
        Ok(())
    })
}

/// Loads the `session` table only. Returns the client of each session id.
fn load_sessions(db: &Connection, state: &mut StoredState) -> Result<SessionClients, TableError> {
    let mut clients = BTreeMap::new();
    let peer = if schema::has_current_format(db)? { "peer" } else { "0" };
    let sql = format!(
        "SELECT id, client_id, bridge, established, missed_retained, expiry_s, ends_at_ms, {peer}
         FROM session ORDER BY id"
    );
    for_each_row(db, &sql, |row| {
        let client = ClientId::new(row.get_ref(1)?.as_str()?);
        let is_bridge = row.get(2)?;
        let is_peer = row.get(7)?;
        let session = StoredSession {
            kind: match (is_bridge, is_peer) {
                (true, _) => SessionKind::Bridge,
                (false, true) => SessionKind::Peer,
                (false, false) => SessionKind::Client,
            },
            retained_sent_for: row.get::<_, Option<i64>>(3)?.map(value::digest),
            missed_retained: row.get(4)?,
            expiry: value::expiry(row, 5)?,
            ends_at: value::time(row, 6)?,
            ..StoredSession::default()
        };
        clients.insert(row.get(0)?, client.clone());
        state.sessions.insert(client, session);
        Ok(())
    })?;
    Ok(clients)
}

/// Calls `on_row` for every row that `sql` returns.
fn for_each_row(
    db: &Connection,
    sql: &str,
    mut on_row: impl FnMut(&Row<'_>) -> Result<(), TableError>,
) -> Result<(), TableError> {
    let mut statement = db.prepare(sql)?;
    let mut rows = statement.query([])?;
    while let Some(row) = rows.next()? {
        on_row(row)?;
    }
    Ok(())
}

/// Checks that every message exists that a table refers to.
fn check_references(state: &StoredState) -> Result<(), TableError> {
    for (topic, retained) in &state.retained {
        check_message(state, retained.id, || format!("the retained message of {topic}"))?;
    }
    for (client, session) in &state.sessions {
        for delivery in session.deliveries.values() {
            check_message(state, delivery.id, || format!("a delivery to {client}"))?;
        }
        if let Some(will) = &session.will {
            check_message(state, will.id, || format!("the will of {client}"))?;
        }
    }
    Ok(())
}

fn check_message(
    state: &StoredState,
    id: MessageId,
    what: impl Fn() -> String,
) -> Result<(), TableError> {
    if state.messages.contains_key(&id) {
        return Ok(());
    }
    Err(TableError::Mismatch(format!("{} refers to message {}, which is missing", what(), id.0)))
}

fn session<'a>(state: &'a mut StoredState, client: &ClientId) -> &'a mut StoredSession {
    state.sessions.get_mut(client).expect("the client's session was loaded")
}
