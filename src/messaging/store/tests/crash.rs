//! Tests that what a process has committed to a store is still there after `kill -9` at any moment,
//! or after a write to SQLite's write-ahead log (`db-wal`) that was cut short. The test program
//! starts a copy of itself as the process to kill.

use std::io::{BufRead, BufReader, Write};
use std::process::{Child, Command, Stdio};

use super::*;

/// The environment variable with the store's path for the child process.
const STORE_VAR: &str = "TWINBOARD_TEST_STORE";

/// The child process: commits until it is killed, and prints the number of each commit.
#[test]
#[ignore = "started by the other tests of this file"]
fn child() {
    let Some(path) = std::env::var_os(STORE_VAR) else { return };
    let (mut store, state) = open(Path::new(&path));
    let client = ClientId::new("child");
    if state.role.start_count == 1 {
        store
            .commit(&[Record::OpenSession { client: client.clone(), kind: SessionKind::Client }])
            .expect("a commit");
    }
    let mut out = std::io::stdout();
    for count in 0..u64::MAX {
        let number = MessageId::first(state.role.start_count).0 + count;
        let client = client.clone();
        let delivery = delivery(number, Stage::Queued);
        let records =
            [message(number, "ledger", &vec![7; 300]), Record::Queue { client, number, delivery }];
        store.commit(&records).expect("a commit");
        if count % 7 == 6 {
            store.flush_log().expect("a flush");
        }
        writeln!(out, "committed {number}").and_then(|()| out.flush()).expect("a reader");
    }
}

fn start(path: &Path) -> Child {
    Command::new(std::env::current_exe().expect("this program"))
        .args(["store::tests::crash::child", "--exact", "--ignored", "--nocapture"])
        .env(STORE_VAR, path)
        .stdout(Stdio::piped())
        .spawn()
        .expect("a child process")
}

/// Reads at most `max` numbers that the child has printed.
fn read(out: &mut impl BufRead, max: usize) -> Vec<u64> {
    let lines = out.lines().map_while(Result::ok);
    lines.filter_map(|line| line.rsplit_once("committed ")?.1.parse().ok()).take(max).collect()
}

#[test]
fn commits_of_a_killed_process_are_loaded() {
    let (_folder, path) = new_path();
    let mut committed = Vec::new();
    for round in 1..=5u32 {
        let mut child = start(&path);
        let mut out = BufReader::new(child.stdout.take().expect("a pipe"));
        committed.extend(read(&mut out, 20 * round as usize));
        if cfg!(unix) {
            let error = Store::open(&path).expect_err("the child has it");
            let StoreError::InUse { holder, .. } = error else { panic!("{error}") };
            assert_eq!(holder, Holder::Process(child.id()));
        }
        child.kill().expect("a child to kill");
        child.wait().expect("its end");
        committed.extend(read(&mut out, usize::MAX));
        assert!(committed.len() >= 20 * round as usize, "the child wrote: {committed:?}");
        let (store, state) = open(&path);
        let session = &state.sessions[&ClientId::new("child")];
        for number in &committed {
            assert!(session.deliveries.contains_key(number), "{number} was lost");
            assert!(state.messages.contains_key(&MessageId(*number)), "{number} has no message");
        }
        // Each round may have one more commit, which the child did not print before it was killed.
        let unprinted = session.deliveries.len() - committed.len();
        assert!(unprinted <= round as usize, "{unprinted} commits were never printed");
        // Each round opens the store twice: in the child, and here.
        assert_eq!(
            (state.role.start_count, session.deliveries.len()),
            (2 * round, state.messages.len())
        );
        store.abandon();
    }
}

#[test]
fn a_torn_last_write_loses_no_earlier_commit() {
    let commits = 12;
    for torn in 0..commits {
        let (_folder, path) = new_path();
        let log = path.with_extension("db-wal");
        let (mut store, _) = open(&path);
        let mut lengths = Vec::new();
        for id in 0..commits {
            store.commit(&[message(id, "ledger", &vec![7; 3000])]).expect("a commit");
            if id % 5 == 4 {
                store.flush_log().expect("a flush");
            }
            lengths.push(std::fs::metadata(&log).expect("a log").len());
        }
        store.abandon();
        // Cuts off the last byte that was written for one commit, or for the flush after it.
        let index = usize::try_from(torn).expect("a small number");
        let file = std::fs::File::options().write(true).open(&log).expect("a log");
        file.set_len(lengths[index] - 1).expect("a shorter log");
        drop(file);
        let state = open(&path).1;
        let loaded: Vec<_> = state.messages.keys().map(|id| id.0).collect();
        // A torn flush loses no commit.
        let kept = if torn % 5 == 4 { torn + 1 } else { torn };
        assert_eq!(loaded, (0..kept).collect::<Vec<_>>(), "torn in {torn}");
    }
}
