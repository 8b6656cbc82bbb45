//! Makes a broker's commits cheap. A commit is appended to the SQLite table `log` as one row. Only
//! later is the net effect of many rows *flushed* to the tables of messages and sessions.
//!
//! ```text
//! commit ---> one row of `log`, one fsync       `Pending`: the sum of all rows
//!                 |                                  |
//!                 +--- many rows, or idle: flush ----+---> the other tables
//! ```
//!
//! A QoS 2 message makes about twelve changes, most of which soon cancel each other. As bytes in
//! one row they cost much less than as changes of several tables, and few are left when the log is
//! flushed. The log and the other tables together always have all that was committed.

use std::collections::HashMap;

use rusqlite::Connection;

use super::error::TableError;
use super::pending::Pending;
use crate::broker::{Record, encode};
use crate::mqtt::ClientId;
use crate::store::tables;

/// The log is flushed after this number of commits, so that a flush is short and the tables of a
/// busy broker are never far behind.
const MAX_COMMITS: usize = 500;

/// The log is flushed before it has more bytes than this.
const MAX_BYTES: usize = 2 << 20;

/// A commit of more bytes goes directly into the tables, so that it is not written twice.
const LARGE_BYTES: usize = 1 << 20;

/// The `log` table in memory.
#[derive(Debug, Default)]
pub(super) struct Log {
    sessions: SessionIds,
    pending: Pending,
    commits: usize,
    bytes: usize,
}

impl Log {
    /// Reads the `log` table. Checks each record and then calls `on_record` with it.
    pub(super) fn read(
        db: &Connection,
        mut on_record: impl FnMut(&Record),
    ) -> Result<Self, TableError> {
        let mut log = Self::default();
        let mut statement = db.prepare("SELECT id, client_id FROM session")?;
        let mut rows = statement.query(())?;
        while let Some(row) = rows.next()? {
            let client = ClientId::new(&row.get::<_, String>(1)?);
            log.sessions.insert_stored(client, row.get(0)?);
        }
        let mut statement = db.prepare("SELECT number, records FROM log ORDER BY number")?;
        let mut rows = statement.query(())?;
        while let Some(row) = rows.next()? {
            let bytes: Vec<u8> = row.get(1)?;
            let number: i64 = row.get(0)?;
            let damaged = |_| TableError::Mismatch(format!("log row {number} is damaged"));
            for record in encode::take_all(&bytes).map_err(damaged)? {
                log.pending.apply(db, &mut log.sessions, &record)?;
                on_record(&record);
            }
            log.commits += 1;
            log.bytes += bytes.len();
        }
        Ok(log)
    }

    /// Whether the other tables have all changes.
    pub(super) fn is_empty(&self) -> bool {
        self.commits == 0
    }

    /// Writes `records` within the caller's transaction. After an error, or when the transaction
    /// fails, the log must be read again. It is flushed before it has more than `max_bytes`: a
    /// small disk has no space for more.
    pub(super) fn write(
        &mut self,
        db: &Connection,
        records: &[Record],
        max_bytes: usize,
    ) -> Result<(), TableError> {
        let mut bytes = Vec::with_capacity(records.len() * 40);
        for record in records {
            self.pending.apply(db, &mut self.sessions, record)?;
            // `Store::commit` writes these two kinds directly to the tables.
            if !matches!(record, Record::Clear { .. } | Record::Role(_)) {
                encode::put(record, &mut bytes);
            }
        }
        let is_full =
            self.commits >= MAX_COMMITS || self.bytes + bytes.len() > MAX_BYTES.min(max_bytes);
        if is_full || bytes.len() > LARGE_BYTES {
            self.flush(db)?;
            self.clear();
            return Ok(());
        }
        db.prepare_cached("INSERT INTO log (records) VALUES (?1)")?.execute([&bytes])?;
        self.commits += 1;
        self.bytes += bytes.len();
        Ok(())
    }

    /// Writes the changes to the other tables and empties `log`, within the caller's transaction.
    /// Call [`Log::clear`] after it was committed.
    pub(super) fn flush(&self, db: &Connection) -> Result<(), TableError> {
        tables::write(db, &self.pending)
    }

    /// Forgets the changes after they were flushed.
    pub(super) fn clear(&mut self) {
        self.pending = Pending::default();
        self.commits = 0;
        self.bytes = 0;
    }
}

/// The ids of all sessions, including those that are only in the log: a commit needs no query.
#[derive(Debug, Default)]
pub(super) struct SessionIds {
    ids: HashMap<ClientId, i64>,
    /// The highest id so far. An id is never used again.
    last: i64,
}

impl SessionIds {
    /// Adds a session that is in the table.
    pub(super) fn insert_stored(&mut self, client: ClientId, id: i64) {
        self.last = self.last.max(id);
        self.ids.insert(client, id);
    }

    pub(super) fn get(&self, client: &ClientId) -> Option<i64> {
        self.ids.get(client).copied()
    }

    /// Assigns an id to a new session. `None` if the client already has a session.
    pub(super) fn open(&mut self, client: &ClientId) -> Option<i64> {
        if self.ids.contains_key(client) {
            return None;
        }
        self.last += 1;
        self.ids.insert(client.clone(), self.last);
        Some(self.last)
    }

    pub(super) fn remove(&mut self, client: &ClientId) -> Option<i64> {
        self.ids.remove(client)
    }
}
