//! Tests that a store loads the records that were committed to it. The helpers at the top also
//! serve the submodules, which test what goes wrong.
//!
//! Dropping a store closes it cleanly, unlike [`Store::abandon`]. Each opening counts as a start of
//! the broker.

mod crash;
mod damage;
mod failure;
mod replay;

use std::num::NonZeroU16;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use rusqlite::{Connection, OpenFlags};
use tempfile::TempDir;

use super::{Holder, Store, StoreError};
use crate::broker::durable::{
    Digest, Expiry, SessionKind, Stage, StoredDelivery, StoredRole, StoredWill, Subscription,
};
use crate::broker::{MessageId, Record, StoredState};
use crate::mqtt::{ClientId, Filter, Message, PacketId, Properties, Property, QoS, Topic};

/// A temporary folder, which is deleted when it is dropped, and the path for a store in it.
fn new_path() -> (TempDir, PathBuf) {
    let folder = tempfile::tempdir().expect("a folder");
    let path = folder.path().join("board1").join("broker.db");
    (folder, path)
}

fn open(path: &Path) -> (Store, StoredState) {
    Store::open(path).expect("a store that can be opened")
}

fn topic(name: &str) -> Topic {
    Topic::parse(name).expect("a topic")
}

fn packet_id(number: u16) -> PacketId {
    NonZeroU16::new(number).expect("a packet id")
}

/// The record that stores a message with this id on the topic `name`.
fn message(id: u64, name: &str, payload: &[u8]) -> Record {
    let message = Message::new(topic(name), payload.to_vec(), QoS::ExactlyOnce, true);
    Record::Message { id: MessageId(id), message: Arc::new(message) }
}

/// An entry of a session's queue for the message `id`. `stage` is how far its handshake has got.
fn delivery(id: u64, stage: Stage) -> StoredDelivery {
    let id = MessageId(id);
    let qos = QoS::ExactlyOnce;
    StoredDelivery { id, qos, retain: false, subscription_ids: Vec::new(), stage }
}

/// A message with properties and an expiry.
fn mqtt5_message(id: u64, name: &str) -> Record {
    let mut message = Message::new(topic(name), b"later".to_vec(), QoS::AtLeastOnce, false);
    let all = [Property::ContentType("text/plain"), Property::UserProperty("unit", "\u{b0}C")];
    message.properties = Properties::of(&all);
    message.expires_at = Some(Duration::from_millis(1_800_000_000_123));
    Record::Message { id: MessageId(id), message: Arc::new(message) }
}

/// Records that fill every table. `1 << 40` is the first message id of a broker's first start, and
/// 268,435,455 the highest subscription identifier.
fn sample() -> Vec<Record> {
    let client = || ClientId::new("card1_monitor");
    let filter = Filter::parse("sensors/all").expect("a filter");
    let options = Subscription {
        qos: QoS::ExactlyOnce,
        no_local: true,
        retain_as_published: false,
        identifier: Some(268_435_455),
    };
    let ends_at = Some(Duration::from_secs(1_800_000_001));
    let will = StoredWill {
        id: MessageId(2 << 40),
        delay_s: 30,
        expiry_s: Some(u32::MAX),
        due: Some(Duration::from_millis(1_799_999_999_999)),
    };
    let mut delivery = delivery(1 << 40, Stage::Published(packet_id(3)));
    delivery.subscription_ids = vec![268_435_455, 1];
    vec![
        message(1 << 40, "sensors/all", br#"{"sensor_1":true}"#),
        mqtt5_message(2 << 40, "boards/1"),
        Record::Retain { topic: topic("sensors/all"), id: MessageId(1 << 40), origin: None },
        Record::OpenSession { client: client(), kind: SessionKind::Bridge },
        Record::Subscribe { client: client(), filter, options },
        Record::Queue { client: client(), number: 7, delivery },
        Record::Receive { client: client(), packet_id: packet_id(65535), digest: Digest(u64::MAX) },
        Record::BridgeRetainedSent { client: client(), rules: Some(Digest(5)) },
        Record::MissedRetained { client: client(), missed: true },
        Record::SessionExpiry { client: client(), expiry: Expiry::Seconds(3600), ends_at },
        Record::Will { client: client(), will: Some(will) },
    ]
}

/// The state after `records`, at the given start of the broker.
fn state_of(start_count: u32, records: &[Record]) -> StoredState {
    let role = StoredRole { start_count, ..StoredRole::default() };
    let mut state = StoredState { role, ..StoredState::default() };
    for record in records {
        state.apply(record);
    }
    state
}

/// The sorted names of all files in the store's folder.
fn files(path: &Path) -> Vec<String> {
    let folder = path.parent().expect("a folder");
    let entries = std::fs::read_dir(folder).expect("a folder that can be read");
    let name = |entry: std::io::Result<std::fs::DirEntry>| entry.expect("an entry").file_name();
    let mut names: Vec<_> = entries.map(|entry| name(entry).into_string().expect("text")).collect();
    names.sort();
    names
}

#[test]
fn committed_records_are_loaded_and_starts_are_counted() {
    let (_folder, path) = new_path();
    let (mut store, state) = open(&path);
    assert_eq!(state, state_of(1, &[]));
    store.commit(&sample()).expect("a commit");
    drop(store);
    assert_eq!(files(&path), ["broker.db", "broker.db.lock"]);
    let (store, state) = open(&path);
    assert_eq!(state, state_of(2, &sample()));
    store.abandon();
    assert!(files(&path).contains(&"broker.db-wal".to_owned()), "`abandon` leaves the WAL");
    let (_store, state) = open(&path);
    assert_eq!(state, state_of(3, &sample()));
}

#[test]
fn other_programs_can_read_while_the_broker_runs() {
    let (_folder, path) = new_path();
    let (mut store, _) = open(&path);
    store.commit(&sample()).expect("a commit");
    store.flush_log().expect("a flush");
    let db = Connection::open_with_flags(&path, OpenFlags::SQLITE_OPEN_READ_ONLY).expect("open");
    let check = |sql: &str, expected: &str| {
        let text: String = db.query_row(sql, [], |row| row.get(0)).expect(sql);
        assert_eq!(text, expected, "{sql}");
    };
    check(
        "SELECT topic || ' ' || payload FROM retained_messages",
        r#"sensors/all {"sensor_1":true}"#,
    );
    check(
        "SELECT client_id || number || stage || packet_id || topic || qos FROM queued_messages",
        "card1_monitor7published3sensors/all2",
    );
    check(
        "SELECT client_id || ' ' || filter || ' ' || qos || ' ' || identifier FROM subscriptions",
        "card1_monitor sensors/all 2 268435455",
    );
    check(
        "SELECT client_id || ' ' || expiry_s || ' ' || ends_at || ' ' || queued FROM sessions",
        "card1_monitor 3600 2027-01-15 08:00:01 1",
    );
    check(
        "SELECT client_id || ' ' || topic || ' ' || payload || ' ' || due_at FROM wills",
        "card1_monitor boards/1 later 2027-01-15 07:59:59",
    );
    check(
        "SELECT group_concat(value, ' ') FROM delivery, json_each(delivery.subscription_ids)",
        "268435455 1",
    );
    // The broker can commit meanwhile, and the reader sees the changes.
    store.commit(&[message(9, "sensors/card1", b"later")]).expect("a commit beside a reader");
    store.flush_log().expect("a flush beside a reader");
    check("SELECT CAST(payload AS TEXT) FROM message WHERE topic = 'sensors/card1'", "later");
    drop(db);
    drop(store);
    assert_eq!(files(&path), ["broker.db", "broker.db.lock"]);
}

#[test]
fn every_commit_is_synced_and_the_file_has_its_format() {
    let (_folder, path) = new_path();
    let (store, _) = open(&path);
    let check = |pragma: &str, expected: i64| {
        let value = store.db.pragma_query_value(None, pragma, |row| row.get::<_, i64>(0));
        assert_eq!(value.expect(pragma), expected, "{pragma}");
    };
    // 2 is SQLite's `FULL`.
    check("synchronous", 2);
    check("fullfsync", 1);
    check("checkpoint_fullfsync", 1);
    check("foreign_keys", 0);
    check("application_id", i64::from(super::schema::APPLICATION_ID));
    check("user_version", 3);
    let mode = store.db.pragma_query_value(None, "journal_mode", |row| row.get::<_, String>(0));
    assert_eq!(mode.expect("a mode"), "wal");
}

#[test]
fn a_store_has_one_owner() {
    let (_folder, path) = new_path();
    let (store, _) = open(&path);
    let error = Store::open(&path).expect_err("it is open");
    let StoreError::InUse { path: error_path, holder } = &error else { panic!("{error}") };
    assert_eq!(error_path, &path);
    // On Windows a locked file cannot be read.
    assert!(cfg!(windows) || *holder == Holder::ThisProcess);
    assert!(error.to_string().contains("broker.db"), "{error}");
    drop(store);
    open(&path);
}

#[cfg(unix)]
#[test]
fn a_link_opens_the_same_store() {
    let (folder, path) = new_path();
    let (mut store, _) = open(&path);
    store.commit(&sample()).expect("a commit");
    let link = folder.path().join("link.db");
    std::os::unix::fs::symlink(&path, &link).expect("a link");
    std::assert_matches!(Store::open(&link), Err(StoreError::InUse { .. }));
    drop(store);
    let (_store, state) = open(&link);
    assert_eq!(state, state_of(2, &sample()));
}

#[test]
fn a_busy_store_flushes_its_log() {
    let (_folder, path) = new_path();
    let (mut store, _) = open(&path);
    let db = Connection::open_with_flags(&path, OpenFlags::SQLITE_OPEN_READ_ONLY).expect("open");
    let count = |table: &str| {
        let sql = format!("SELECT count(*) FROM {table}");
        db.query_row(&sql, [], |row| row.get::<_, u32>(0)).expect("a count")
    };
    let mut commit = |id: u64, bytes: usize| {
        store.commit(&[message(id, "a", &vec![1; bytes])]).expect("a commit");
    };
    commit(0, 10);
    assert_eq!((count("log"), count("message")), (1, 0));
    // A large commit is not written to the log first.
    commit(1, 2_000_000);
    assert_eq!((count("log"), count("message")), (0, 2));
    // The log is flushed when it has 500 commits, or 2 MiB.
    for id in 2..2000 {
        commit(id, 10);
        assert!(count("log") <= 500);
    }
    assert!(count("message") >= 1500);
    for id in 2000..2010 {
        commit(id, 500_000);
    }
    assert!(count("log") <= 5);
}

#[test]
fn the_file_shrinks_after_many_messages_were_deleted() {
    let (_folder, path) = new_path();
    let (mut store, _) = open(&path);
    store.commit(&[message(1, "a", &vec![1; 30_000_000])]).expect("a commit");
    store.commit(&[Record::DropMessage { id: MessageId(1) }]).expect("a commit");
    store.flush_log().expect("a flush");
    assert!(store.has_free_pages());
    while store.has_free_pages() {
        store.release_pages().expect("a release");
    }
    assert!(std::fs::metadata(&path).expect("a file").len() < 20_000_000);
}

#[test]
#[cfg(unix)]
fn only_the_owner_can_read_a_new_store_and_one_of_an_earlier_release() {
    use std::fs::{self, Permissions};
    use std::os::unix::fs::PermissionsExt as _;

    let (_folder, path) = new_path();
    let readable = || {
        let mode =
            |name: &String| path.with_file_name(name).metadata().expect("a file").permissions();
        let mut names = files(&path);
        names.retain(|name| mode(name).mode() & 0o077 != 0);
        names
    };
    let (mut store, _) = Store::open_with_reserve(&path).expect("a store");
    store.commit(&[Record::Clear { keep_copy: true }]).expect("a commit");
    store.commit(&sample()).expect("a commit");
    for name in ["broker.db-wal", "broker.db.aside1"] {
        assert!(files(&path).iter().any(|file| file == name), "{name}");
    }
    assert_eq!(readable(), [""; 0]);
    store.abandon();

    for name in ["broker.db.nodes", "broker.db.notes"] {
        fs::write(path.with_file_name(name), "").expect("a file");
    }
    for name in files(&path) {
        fs::set_permissions(path.with_file_name(name), Permissions::from_mode(0o644))
            .expect("a mode");
    }
    let _opened = open(&path);
    assert_eq!(readable(), ["broker.db.notes"]);
}

#[test]
fn a_standby_replaces_its_state_and_keeps_a_copy_of_the_old_one() {
    let (_folder, path) = new_path();
    let (mut store, _) = open(&path);
    store.commit(&sample()).expect("a commit");
    let role =
        StoredRole { start_count: 4096, is_standby: true, taken_over_after: Some(MessageId(7)) };
    let copied =
        [Record::Clear { keep_copy: true }, Record::Role(role), message(9 << 40, "x", b"1")];
    // A folder in the place of the temporary file makes the copy fail.
    let unfinished = path.with_file_name("broker.db.aside1.new");
    std::fs::create_dir(&unfinished).expect("a folder");
    store.commit(&copied).expect_err("the copy has no place");
    assert_eq!(files(&path).iter().filter(|name| name.ends_with(".aside1")).count(), 0);
    std::fs::remove_dir(&unfinished).expect("no folder");
    store.commit(&copied).expect("a commit");
    store.commit(&[message(10 << 40, "y", b"2")]).expect("a commit");
    drop(store);
    assert_eq!(files(&path), ["broker.db", "broker.db.aside1", "broker.db.lock"]);
    let (_store, state) = open(&path);
    let mut expected = state_of(1, &sample());
    for record in &copied {
        expected.apply(record);
    }
    expected.apply(&message(10 << 40, "y", b"2"));
    assert_eq!(state, expected);
    let (_store, aside) = open(&path.with_file_name("broker.db.aside1"));
    assert_eq!(aside, state_of(2, &sample()), "a broker can start from the copy");
}
