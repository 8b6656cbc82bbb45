//! Tests opening a store that is damaged or is some other file. The error must name the file, and
//! the file must stay unchanged.
//!
//! Two logs appear here: the store's table [`log`](crate::store::log), and SQLite's write-ahead log
//! (WAL). `abandon` leaves both behind. The records of `sample()` are for the client
//! `card1_monitor`.

use std::assert_matches;
use std::collections::BTreeMap;
use std::fs;

use proptest::prelude::*;
use rusqlite::config::DbConfig;

use super::*;
use crate::testing::sample;

/// The contents of all files of the store's folder, except the lock file and SQLite's shared
/// memory, which is created again at each start.
fn contents(path: &Path) -> BTreeMap<String, Vec<u8>> {
    let folder = path.parent().expect("a folder");
    let kept = files(path)
        .into_iter()
        .filter(|name| !matches!(&**name, "broker.db.lock" | "broker.db-shm"));
    let read = |name: String| {
        let file = folder.join(&name);
        let bytes = if file.is_dir() { Vec::new() } else { fs::read(&file).expect("a file") };
        (name, bytes)
    };
    kept.map(read).collect()
}

/// A closed store of many pages.
fn filled() -> (TempDir, PathBuf) {
    let (folder, path) = new_path();
    let (mut store, _) = open(&path);
    store.commit(&sample()).expect("a commit");
    for id in 0..40 {
        store.commit(&[message(id, "filler", &[1; 2000])]).expect("a commit");
    }
    drop(store);
    (folder, path)
}

/// Opens a store that must be refused and not changed.
fn open_error(path: &Path) -> StoreError {
    let before = contents(path);
    let Err(error) = Store::open(path) else { panic!("{} was opened", path.display()) };
    assert_eq!(before, contents(path), "the file was changed before the error: {error}");
    let text = error.to_string();
    assert!(text.contains(&path.display().to_string()), "does not name the file: {text}");
    // The lock was released, so the error is the same again.
    assert_eq!(Store::open(path).expect_err("the same error").to_string(), text);
    error
}

/// Creates a store, damages it and opens it: the error must contain `expected`.
fn check(expected: &str, damage: impl FnOnce(&Path)) {
    let (_folder, path) = filled();
    damage(&path);
    let text = open_error(&path).to_string();
    assert!(text.contains(expected), "{expected:?} is not in: {text}");
}

/// Runs [`check`] with damage by an SQL statement, once in the database and once in its WAL.
fn check_sql(expected: &str, sql: &str) {
    for keep_wal in [false, true] {
        check(expected, |path| {
            let db = Connection::open(path).expect("a database");
            db.set_db_config(DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, keep_wal)
                .expect("a setting");
            let damage = format!("PRAGMA ignore_check_constraints = 1; {sql}");
            db.execute_batch(&damage).expect(sql);
            drop(db);
            assert_eq!(contents(path).len(), 1 + usize::from(keep_wal));
        });
    }
}

fn overwrite(path: &Path, at: usize, with: &[u8]) {
    let mut bytes = fs::read(path).expect("a file");
    bytes[at..at + with.len()].copy_from_slice(with);
    fs::write(path, bytes).expect("a file");
}

#[test]
fn other_files_are_not_changed() {
    check("it is not an SQLite database", |path| fs::write(path, "my diary").expect("a file"));
    check("it is not an SQLite database", |path| fs::write(path, [b'x'; 5000]).expect("a file"));
    check("it is empty", |path| fs::write(path, "").expect("a file"));
    check("it is a folder", |path| {
        fs::remove_file(path).expect("a file");
        fs::create_dir(path).expect("a folder");
    });
    check("another program's", |path| {
        fs::remove_file(path).expect("a file");
        let db = Connection::open(path).expect("a database");
        db.execute_batch("CREATE TABLE diary (day TEXT)").expect("a table");
    });
    check("it is not an SQLite database", |path| overwrite(path, 0, b"SQLike"));
}

#[test]
fn a_store_of_another_format_is_refused() {
    for format in [1, 4] {
        let expected = format!(
            "has format {format}, but this Twinboard reads format 3; it was not changed. Start \
             with an empty store with --fresh"
        );
        check_sql(&expected, &format!("PRAGMA user_version = {format}"));
    }
}

/// Format 2 had no columns for peers and standbys.
#[test]
fn a_store_of_the_format_before_is_updated() {
    let folder = tempfile::tempdir().expect("a folder");
    let path = folder.path().join("b.db");
    let (mut store, _) = Store::open(&path).expect("a store");
    let open = |client: &str, kind| Record::OpenSession { client: ClientId::new(client), kind };
    let records = [open("a", SessionKind::Client), open("b", SessionKind::Bridge)];
    store.commit(&records).expect("a commit");
    drop(store);
    let db = Connection::open(&path).expect("a database");
    let sql = "ALTER TABLE session DROP COLUMN peer; ALTER TABLE broker DROP COLUMN standby;
               ALTER TABLE broker DROP COLUMN taken_over_after; PRAGMA user_version = 2";
    db.execute_batch(sql).expect("SQL");
    drop(db);
    let (mut store, state) = Store::open(&path).expect("a store");
    assert_eq!(state.sessions[&ClientId::new("b")].kind, SessionKind::Bridge);
    store.commit(&[open("c", SessionKind::Peer)]).expect("a commit");
    drop(store);
    let (_, state) = Store::open(&path).expect("a store");
    let kinds: Vec<_> = state.sessions.values().map(|session| session.kind).collect();
    assert_eq!(kinds, [SessionKind::Client, SessionKind::Bridge, SessionKind::Peer]);
}

#[test]
fn a_torn_store_is_refused() {
    for keep in [100, 4096, 5000, 40_000] {
        check("is damaged", |path| {
            let file = fs::File::options().write(true).open(path).expect("a file");
            file.set_len(keep).expect("a shorter file");
        });
    }
    // The second page, and then the bytes after SQLite's header.
    check("is damaged", |path| overwrite(path, 4096, &[0xff; 4096]));
    check("is damaged", |path| overwrite(path, 100, &[0; 200]));
}

#[test]
fn invalid_rows_are_refused() {
    check_sql(
        "a delivery to card1_monitor refers to message",
        "DELETE FROM message; DELETE FROM retained; DELETE FROM will",
    );
    check_sql(
        "the retained message of sensors/all refers to message",
        "DELETE FROM delivery; DELETE FROM message",
    );
    check_sql("belongs to session 1, which is missing", "DELETE FROM session");
    check_sql(
        "a packet id belongs to",
        "DELETE FROM session; DELETE FROM subscription; DELETE FROM delivery",
    );
    check_sql(
        "a will belongs to session 1, which is missing",
        "DELETE FROM session; DELETE FROM subscription; DELETE FROM delivery;
         DELETE FROM received",
    );
    check_sql("the will of card1_monitor refers to message 77,", "UPDATE will SET message_id = 77");
    check_sql("1 bytes are not message", "UPDATE message SET properties = x'ff'");
    check_sql("5 bytes are not message", "UPDATE message SET properties = x'0200000001'");
    check_sql("3 bytes are not message", "UPDATE message SET properties = x'010103'");
    for ids in ["", "[]", "7", "[0]", "[1,]", "[268435456]", "[1 2]", "[-1]"] {
        let sql = format!("UPDATE delivery SET subscription_ids = '{ids}'");
        check_sql("are not subscription identifiers", &sql);
    }
    check_sql("CHECK constraint failed in session", "UPDATE session SET ends_at_ms = -1");
    check_sql("CHECK constraint failed in session", "UPDATE session SET expiry_s = 4294967296");
    check_sql("CHECK constraint failed in will", "UPDATE will SET due_at_ms = -1");
    check_sql("CHECK constraint failed in message", "UPDATE message SET expires_at_ms = -1");
    check_sql("CHECK constraint failed in subscription", "UPDATE subscription SET identifier = 0");
    check_sql("must not contain + or #", "UPDATE message SET topic = 'a/#'");
    check_sql("must not contain + or #", "UPDATE retained SET topic = 'a/#'");
    check_sql("at least one character", "UPDATE subscription SET filter = ''");
    check_sql("# must stand alone", "UPDATE subscription SET filter = '#/a'");
    check_sql("utf-8", "UPDATE message SET topic = CAST(x'61ff' AS TEXT)");
    check_sql("CHECK constraint failed in message", "UPDATE message SET qos = 3");
    check_sql("CHECK constraint failed in delivery", "UPDATE delivery SET stage = 'lost'");
    check_sql("CHECK constraint failed in delivery", "UPDATE delivery SET packet_id = 0");
    check_sql("no such table", "DROP TABLE received");
    check_sql("no rows", "DELETE FROM broker");
}

/// Damages a store whose changes are only in the `log` table: the error must contain `expected`.
/// Row n of that table has the nth record of [`sample`].
fn check_log(expected: &str, sql: &str) {
    let (_folder, path) = new_path();
    let (mut store, _) = open(&path);
    for record in sample() {
        store.commit(&[record]).expect("a commit");
    }
    store.abandon();
    let db = Connection::open(&path).expect("a database");
    db.set_db_config(DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, true).expect("a setting");
    db.execute_batch(sql).expect(sql);
    drop(db);
    let text = open_error(&path).to_string();
    assert!(text.contains(expected), "{expected:?} is not in: {text}");
}

#[test]
fn invalid_records_in_the_log_are_refused() {
    check_log("log row 3 is damaged", "UPDATE log SET records = x'ff' WHERE number = 3");
    let cut = "UPDATE log SET records = substr(records, 1, length(records) - 1) WHERE number = 11";
    check_log("log row 11 is damaged", cut);
    check_log("does not fit: Message", "INSERT INTO log (records) SELECT records FROM log");
    check_log("does not fit: Retain", "DELETE FROM log WHERE number = 1");
    check_log("there is no session of card1_monitor", "DELETE FROM log WHERE number = 4");
    // A `DropMessage` of a message that is still retained and to be delivered.
    let drop_message = "INSERT INTO log (records) VALUES (x'020000010000000000')";
    check_log("the retained message of sensors/all refers to message 1099511627776", drop_message);
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: sample::count(60),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    /// Records with random bytes are refused, or are valid by chance.
    #[test]
    fn random_bytes_in_the_log_never_panic(
        changes in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..3),
    ) {
        let (_folder, path) = new_path();
        let (mut store, _) = open(&path);
        store.commit(&sample()).expect("a commit");
        store.abandon();
        let db = Connection::open(&path).expect("a database");
        let bytes_of = |row: &rusqlite::Row<'_>| row.get::<_, Vec<u8>>(0);
        let mut bytes = db.query_row("SELECT records FROM log", [], bytes_of).expect("a row");
        for (at, byte) in changes {
            *at.get_mut(&mut bytes) = byte;
        }
        db.execute("UPDATE log SET records = ?1", [bytes]).expect("a change");
        drop(db);
        if let Ok((mut store, _)) = Store::open(&path) {
            prop_assert!(store.flush_log().is_ok());
        }
    }
}

#[test]
fn a_log_without_its_store_is_not_replayed_into_a_new_one() {
    let (_folder, path) = new_path();
    let (mut store, _) = open(&path);
    store.commit(&sample()).expect("a commit");
    store.abandon();
    let moved = path.with_extension("aside");
    fs::rename(&path, &moved).expect("a file moved aside");
    let error = open_error(&path);
    assert_matches!(&error, StoreError::Orphaned { log, .. } if log.ends_with("broker.db-wal"));
    fs::rename(&moved, &path).expect("a file moved back");
    assert_eq!(open(&path).1, state_of(2, &sample()));
}

#[test]
fn a_start_that_died_while_creating_the_store_does_no_harm() {
    let (_folder, path) = new_path();
    fs::create_dir_all(path.parent().expect("a folder")).expect("a folder");
    fs::write(path.with_extension("db.new"), "half a store").expect("a file");
    assert_eq!(open(&path).1, state_of(1, &[]));
    assert_eq!(files(&path), ["broker.db", "broker.db.lock"]);
}

#[test]
fn the_error_of_a_folder_that_cannot_be_created_names_the_store() {
    let (folder, path) = new_path();
    fs::write(folder.path().join("board1"), "in the way").expect("a file");
    let error = Store::open(&path).expect_err("no folder can be created").to_string();
    assert!(error.contains("broker.db cannot be opened"), "{error}");
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 30,
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    /// Random damage is found, or is in bytes that SQLite does not check. It never causes a panic,
    /// and a refused file is never changed.
    #[test]
    fn damage_anywhere_never_panics_nor_changes_the_file(
        changes in prop::collection::vec((any::<prop::sample::Index>(), any::<[u8; 8]>()), 1..20),
    ) {
        let (_folder, path) = filled();
        let length = fs::read(&path).expect("a file").len() - 8;
        for (at, bytes) in changes {
            overwrite(&path, at.index(length), &bytes);
        }
        let before = contents(&path);
        if let Err(error) = Store::open(&path) {
            prop_assert_eq!(before, contents(&path), "changed before the error: {}", error);
        }
    }
}
