//! Tests commits that fail: on a full disk, on a locked file, or because a record contradicts the
//! stored state. It also tests how the [`Writer`] thread retries them, and what it reports when it
//! is stopped meanwhile.

use std::assert_matches;

use crossbeam_channel::{Receiver, unbounded};

use super::*;
use crate::broker::Commit;
use crate::store::{TableError, UnsavedCommits, Writer, WriterEvent};

/// Much longer than any step of these tests takes.
const TIMEOUT: Duration = Duration::from_secs(20);

/// Simulates a full disk: SQLite must not let the file grow.
fn set_disk_full(store: &Store, full: bool) {
    let pages: i64 = if full { 1 } else { 1 << 30 };
    let set = store.db.pragma_update_and_check(None, "max_page_count", pages, |_| Ok(()));
    set.expect("a limit");
}

/// Records that need `bytes` of space. The first deletes a session.
fn big(bytes: usize) -> [Record; 4] {
    let [old, new] = ["card1_monitor", "card2_monitor"].map(ClientId::new);
    [
        Record::DropSession { client: old },
        Record::OpenSession { client: new.clone(), kind: SessionKind::Client },
        message(77, "big", &vec![3; bytes]),
        Record::Queue { client: new, number: 1, delivery: delivery(77, Stage::Queued) },
    ]
}

#[test]
fn a_commit_succeeds_when_a_full_disk_has_space_again() {
    // The larger commit goes directly into the tables.
    for records in [big(100_000), big(3_000_000)] {
        let (_folder, path) = new_path();
        let (mut store, _) = open(&path);
        store.commit(&sample()).expect("a commit");
        set_disk_full(&store, true);
        for _ in 0..3 {
            let error = store.commit(&records).expect_err("there is no space");
            assert_matches!(error, TableError::Sqlite(_), "{error}");
            assert!(error.to_string().contains("full"), "{error}");
        }
        // Nothing was written, so the session still exists.
        let client = ClientId::new("card1_monitor");
        let filter = Filter::parse("#").expect("#");
        let unsubscribe = Record::Unsubscribe { client, filter };
        store.commit(&[unsubscribe]).expect("a commit that needs no space");
        set_disk_full(&store, false);
        store.commit(&records).expect("a commit when there is space");
        drop(store);
        assert_eq!(open(&path).1, state_of(2, &[&sample()[..], &records[..]].concat()));
    }
}

/// What happens after a flush has found no space.
#[derive(Clone, Copy)]
enum AfterFailure {
    SpaceAgain,
    StopWithoutSpace,
    PowerFailure,
}

#[test]
fn a_flush_that_finds_no_space_loses_nothing() {
    use AfterFailure::{PowerFailure, SpaceAgain, StopWithoutSpace};
    for next in [SpaceAgain, StopWithoutSpace, PowerFailure] {
        let (_folder, path) = new_path();
        let (mut store, _) = open(&path);
        let records = [&sample()[..], &big(200_000)[..]].concat();
        store.commit(&records).expect("a commit");
        set_disk_full(&store, true);
        for _ in 0..2 {
            let error = store.flush_log().expect_err("there is no space").to_string();
            assert!(error.contains("full"), "{error}");
            assert!(!store.is_log_flushed());
        }
        let small = Record::ClearRetained { topic: topic("sensors/all") };
        store.commit(std::slice::from_ref(&small)).expect("a commit that needs no space");
        match next {
            SpaceAgain => {
                set_disk_full(&store, false);
                store.flush_log().expect("space");
                assert!(store.is_log_flushed());
                drop(store);
            }
            StopWithoutSpace => drop(store),
            PowerFailure => store.abandon(),
        }
        assert_eq!(open(&path).1, state_of(2, &[&records[..], &[small]].concat()));
    }
}

/// Where the records are with which a commit is compared.
#[derive(Clone, Copy, PartialEq)]
enum StoredIn {
    Log,
    Tables,
    /// A log that was read from the file.
    ReopenedLog,
}

#[test]
fn a_commit_with_an_inconsistent_record_is_refused_as_a_whole() {
    for place in [StoredIn::Log, StoredIn::Tables, StoredIn::ReopenedLog] {
        let (_folder, path) = new_path();
        let (mut store, _) = open(&path);
        store.commit(&sample()).expect("a commit");
        match place {
            StoredIn::Log => {}
            StoredIn::Tables => store.flush_log().expect("a flush"),
            StoredIn::ReopenedLog => {
                store.abandon();
                store = open(&path).0;
            }
        }
        for record in inconsistent_records() {
            let records = [message(99, "beside", b"it"), record];
            let error = store.commit(&records).expect_err("it does not fit");
            assert_matches!(error, TableError::Mismatch(_), "{error}");
        }
        store.commit(&[message(99, "beside", b"nothing")]).expect("it was not there");
        drop(store);
        let expected = [&sample()[..], &[message(99, "beside", b"nothing")]].concat();
        let start_count = if place == StoredIn::ReopenedLog { 3 } else { 2 };
        assert_eq!(open(&path).1, state_of(start_count, &expected));
    }
}

/// Records that contradict the state after [`sample`] and the message 99. That state has the
/// message `1 << 40` but not 5, and the delivery 7 but not 8. The subscription identifiers 0 and
/// 268,435,456 are out of range.
fn inconsistent_records() -> Vec<Record> {
    let [existing, unknown] = ["card1_monitor", "unknown"].map(ClientId::new);
    let queued = |id| delivery(id, Stage::Queued);
    let filter = Filter::parse("#").expect("a filter");
    let identifier = Some(268_435_456);
    let options = Subscription { identifier, ..Subscription::default() };
    let marked = StoredDelivery { subscription_ids: vec![0], ..queued(99) };
    let will = |id| Some(StoredWill { id: MessageId(id), delay_s: 0, expiry_s: None, due: None });
    let expiry = Expiry::Never;
    let ends_at = None;
    vec![
        message(1 << 40, "again", b""),
        Record::DropMessage { id: MessageId(5) },
        Record::Retain { topic: topic("a"), id: MessageId(5), origin: None },
        Record::OpenSession { client: existing.clone(), kind: SessionKind::Client },
        Record::DropSession { client: unknown.clone() },
        Record::Subscribe { client: existing.clone(), filter, options },
        Record::Queue { client: existing.clone(), number: 8, delivery: queued(5) },
        Record::Queue { client: existing.clone(), number: 7, delivery: queued(99) },
        Record::Queue { client: existing.clone(), number: 8, delivery: marked },
        Record::Advance { client: existing.clone(), number: 8, stage: Stage::Queued },
        Record::Dequeue { client: existing.clone(), number: 8 },
        Record::BridgeRetainedSent { client: unknown.clone(), rules: None },
        Record::MissedRetained { client: unknown.clone(), missed: true },
        Record::SessionExpiry { client: unknown.clone(), expiry, ends_at },
        Record::Will { client: existing, will: will(5) },
        Record::Will { client: unknown.clone(), will: None },
        Record::Release { client: unknown, packet_id: packet_id(1) },
    ]
}

/// A commit that stores one message, whose id is the commit's number.
fn commit(number: u64) -> Commit {
    Commit { number, records: vec![message(number, "a", b"b")] }
}

/// A writer of a new store, and its events.
fn writer(path: &Path) -> (Writer, Receiver<WriterEvent>) {
    let (sender, events) = unbounded();
    let report = move |event| sender.send(event).expect("a listener");
    (Writer::spawn("board1", open(path).0, report).expect("a thread"), events)
}

/// Locks the file: commits fail until the connection is dropped.
fn block_commits(path: &Path) -> Connection {
    let other = Connection::open(path).expect("a database");
    other.execute_batch("BEGIN IMMEDIATE").expect("a lock");
    other
}

fn next_event(events: &Receiver<WriterEvent>) -> WriterEvent {
    events.recv_timeout(TIMEOUT).expect("an event")
}

fn stored_message_ids(path: &Path) -> Vec<u64> {
    open(path).1.messages.keys().map(|id| id.0).collect()
}

/// Waits for the end of the thread, which must not report more events.
fn expect_end(events: &Receiver<WriterEvent>) {
    assert!(events.recv().is_err(), "the thread has reported another event");
}

#[test]
fn a_writer_commits_in_order_and_stops() {
    let (_folder, path) = new_path();
    let (writer, events) = writer(&path);
    for number in 1..=50 {
        writer.submit(commit(number));
    }
    writer.stop().expect("all to be saved");
    let expected: Vec<_> = (1..=50).map(|number| WriterEvent::Committed { number }).collect();
    assert_eq!(events.iter().collect::<Vec<_>>(), expected);
    assert_eq!(stored_message_ids(&path), (1..=50).collect::<Vec<_>>());
}

#[test]
fn a_failing_commit_is_reported_once_and_tried_again() {
    let (_folder, path) = new_path();
    let (writer, events) = writer(&path);
    let other = block_commits(&path);
    writer.submit(commit(1));
    let WriterEvent::Failing { number: 1, reason } = next_event(&events) else {
        panic!("no error")
    };
    assert!(reason.contains("locked"), "{reason}");
    // Long enough for one or two more tries, which must not be reported.
    let silence = events.recv_timeout(Duration::from_secs(1));
    assert_eq!(silence, Err(crossbeam_channel::RecvTimeoutError::Timeout));
    drop(other);
    assert_eq!(next_event(&events), WriterEvent::Committed { number: 1 });
    writer.submit(commit(2));
    assert_eq!(next_event(&events), WriterEvent::Committed { number: 2 });
    writer.stop().expect("all to be saved");
    expect_end(&events);
    assert_eq!(stored_message_ids(&path), [1, 2]);
}

#[test]
fn a_stop_returns_the_unsaved_commits() {
    let (_folder, path) = new_path();
    let (writer, events) = writer(&path);
    let other = block_commits(&path);
    writer.submit(commit(1));
    assert_matches!(next_event(&events), WriterEvent::Failing { number: 1, .. });
    writer.submit(commit(2));
    let unsaved = writer.stop().expect_err("nothing can be saved");
    let UnsavedCommits { file, numbers, reason } = &unsaved;
    assert_eq!((Path::new(file), &numbers[..]), (&*path, &[1, 2][..]));
    assert!(reason.contains("locked"), "{reason}");
    assert!(unsaved.to_string().starts_with("the broker's last 2 changes"), "{unsaved}");
    expect_end(&events);
    drop(other);
    assert!(stored_message_ids(&path).is_empty());
}

#[test]
fn a_stop_saves_a_commit_that_waits_for_its_next_try() {
    let (_folder, path) = new_path();
    let (writer, events) = writer(&path);
    let other = block_commits(&path);
    writer.submit(commit(1));
    assert_matches!(next_event(&events), WriterEvent::Failing { number: 1, .. });
    drop(other);
    writer.stop().expect("all to be saved");
    assert_eq!(next_event(&events), WriterEvent::Committed { number: 1 });
    expect_end(&events);
    assert_eq!(stored_message_ids(&path), [1]);
}

#[test]
fn abandon_ends_the_thread_at_once() {
    let (_folder, path) = new_path();
    for has_commit in [false, true] {
        let (writer, events) = writer(&path);
        let other = block_commits(&path);
        if has_commit {
            writer.submit(commit(1));
            assert_matches!(next_event(&events), WriterEvent::Failing { number: 1, .. });
        }
        writer.abandon();
        expect_end(&events);
        drop(other);
        assert!(stored_message_ids(&path).is_empty(), "a commit that failed was written");
    }
}

#[test]
fn an_idle_writer_flushes_the_log() {
    let (_folder, path) = new_path();
    let (writer, events) = writer(&path);
    let db = Connection::open_with_flags(&path, OpenFlags::SQLITE_OPEN_READ_ONLY).expect("open");
    for number in 1..=3 {
        writer.submit(commit(number));
        assert_eq!(next_event(&events), WriterEvent::Committed { number });
        let until = std::time::Instant::now() + TIMEOUT;
        let count = || db.query_row("SELECT count(*) FROM message", [], |row| row.get::<_, u32>(0));
        while u64::from(count().expect("a count")) < number {
            assert!(std::time::Instant::now() < until, "the message is still only in the log");
            std::thread::yield_now();
        }
    }
    writer.stop().expect("all to be saved");
}

#[test]
fn a_writer_that_panics_reports_that_its_commits_fail() {
    let (_folder, path) = new_path();
    let (sender, events) = unbounded();
    let report = move |event| {
        assert!(!matches!(event, WriterEvent::Committed { .. }), "a deliberate defect");
        sender.send(event).expect("the test listens");
    };
    let writer = Writer::spawn("test", open(&path).0, report).expect("a thread");
    writer.submit(Commit { number: 4, records: sample() });
    let event = events.recv_timeout(TIMEOUT);
    assert_matches!(event, Ok(WriterEvent::Failing { number: 4, .. }));
}

#[test]
fn a_full_disk_is_named_whatever_sqlite_calls_it() {
    for code in [rusqlite::ffi::SQLITE_FULL, rusqlite::ffi::SQLITE_IOERR_SHMSIZE] {
        let error = rusqlite::Error::SqliteFailure(rusqlite::ffi::Error::new(code), None);
        assert_eq!(TableError::from(error).to_string(), "the disk is full");
    }
}
