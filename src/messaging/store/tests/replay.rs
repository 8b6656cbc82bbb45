//! Compares a store with a model, [`StoredState`] in memory. Both get the same random records, with
//! commits, flushes, restarts and crashes at random points. After each start, the store must load
//! exactly what was committed.

use proptest::collection::vec;
use proptest::prelude::*;

use super::*;
use crate::testing::sample;

const CLIENTS: [&str; 3] = ["card1_monitor", "", "bridge_to_broker1"];
const TOPICS: [&str; 4] = ["sensors/all", "sensors/card1", "/", "$SYS/ü"];
const QOS: [QoS; 3] = [QoS::AtMostOnce, QoS::AtLeastOnce, QoS::ExactlyOnce];

#[derive(Debug, Clone, Copy)]
enum Step {
    /// A record of some kind; `a`, `b` and `c` select its fields.
    Record {
        kind: u8,
        a: usize,
        b: usize,
        c: u64,
    },
    Commit,
    /// Moves the committed records from the table `log` to the other tables.
    Flush,
    /// A commit whose last record does not fit: nothing is written.
    Refused,
    /// A stop and a start.
    Restart,
    /// A power failure and a start: records that were not committed are lost.
    Crash,
}

fn step() -> impl Strategy<Value = Step> {
    // The kinds are the arms of the `match` in the function `record`.
    let record = (0..18u8, any::<usize>(), any::<usize>(), any::<u64>());
    prop_oneof![
        12 => record.prop_map(|(kind, a, b, c)| Step::Record { kind, a, b, c }),
        3 => Just(Step::Commit),
        1 => Just(Step::Flush),
        1 => Just(Step::Refused),
        1 => Just(Step::Restart),
        1 => Just(Step::Crash),
    ]
}

/// The item that the random number `by` selects; `None` if there are no items.
fn pick<T: Clone>(from: impl Iterator<Item = T>, by: usize) -> Option<T> {
    let all: Vec<T> = from.collect();
    if all.is_empty() { None } else { Some(all[by % all.len()].clone()) }
}

fn small(c: u64) -> u32 {
    u32::try_from(c % 1000).expect("a small number")
}

/// `None` or a time in whole milliseconds, as a store keeps it.
fn time(c: u64) -> Option<Duration> {
    if c.is_multiple_of(3) { None } else { Some(Duration::from_millis(c >> 20)) }
}

/// Whether a message is retained, queued, or a will.
fn is_referenced(state: &StoredState, id: MessageId) -> bool {
    state.retained.values().any(|retained| retained.id == id)
        || state.sessions.values().any(|session| {
            session.deliveries.values().any(|delivery| delivery.id == id)
                || session.will.is_some_and(|will| will.id == id)
        })
}

/// A record that fits `current`; `None` if there is none of that kind. `a`, `b` and `c` are random
/// numbers from which its fields are chosen. The kinds from 5 on need a session.
fn record(current: &StoredState, kind: u8, a: usize, b: usize, c: u64) -> Option<Record> {
    let client = ClientId::new(CLIENTS[a % CLIENTS.len()]);
    let topic = topic(TOPICS[b % TOPICS.len()]);
    let filter = Filter::parse(["#", "sensors/+", "+/card1"][b % 3]).expect("a filter");
    let qos = QOS[a % 3];
    let id = pick(current.messages.keys().copied(), b);
    let packet_id = packet_id(u16::try_from(c % 3 + 1).expect("a small number"));
    let stage = [Stage::Queued, Stage::Published(packet_id), Stage::Released(packet_id)][a / 3 % 3];
    let session = current.sessions.get(&client);
    let number = session.and_then(|session| pick(session.deliveries.keys().copied(), b));
    if kind >= 5 && session.is_none() {
        return Some(Record::OpenSession {
            client,
            kind: if b.is_multiple_of(2) { SessionKind::Bridge } else { SessionKind::Peer },
        });
    }
    match kind {
        0..=1 => {
            let id = MessageId(c);
            let retain = b.is_multiple_of(2);
            let mut message = Message::new(topic, c.to_le_bytes()[..a % 9].to_vec(), qos, retain);
            let all = [Property::ResponseTopic("back/to"), Property::UserProperty("ü", "")];
            message.properties = Properties::of(&all[..b % 3]);
            message.expires_at = time(c);
            let message = Arc::new(message);
            if current.messages.contains_key(&id) {
                return None;
            }
            Some(Record::Message { id, message })
        }
        2 => id.filter(|id| !is_referenced(current, *id)).map(|id| Record::DropMessage { id }),
        3 => {
            let origin = a.is_multiple_of(2).then_some(client);
            id.map(|id| Record::Retain { topic, id, origin })
        }
        4 => Some(Record::ClearRetained { topic }),
        5 => Some(Record::DropSession { client }),
        6 => {
            let no_local = b.is_multiple_of(2);
            let retain_as_published = c.is_multiple_of(2);
            let identifier = (c > 99).then_some(small(c) + 1);
            let options = Subscription { qos, no_local, retain_as_published, identifier };
            Some(Record::Subscribe { client, filter, options })
        }
        7 => Some(Record::Unsubscribe { client, filter }),
        8..=9 => {
            if session?.deliveries.contains_key(&c) {
                return None;
            }
            let id = id?;
            let retain = b.is_multiple_of(2);
            let subscription_ids = (0..small(c) % 3).map(|id| id * 77 + 1).collect();
            let delivery = StoredDelivery { id, qos, retain, subscription_ids, stage };
            Some(Record::Queue { client, number: c, delivery })
        }
        10 => number.map(|number| Record::Advance { client, number, stage }),
        11 => number.map(|number| Record::Dequeue { client, number }),
        12 => Some(Record::Receive { client, packet_id, digest: Digest(c) }),
        13 => Some(Record::Release { client, packet_id }),
        14 => {
            let rules = b.is_multiple_of(2).then_some(Digest(c));
            Some(Record::BridgeRetainedSent { client, rules })
        }
        15 => Some(Record::MissedRetained { client, missed: b.is_multiple_of(2) }),
        16 => {
            let expiry = Expiry::from_interval([0, 60, u32::MAX][b % 3]);
            Some(Record::SessionExpiry { client, expiry, ends_at: time(c) })
        }
        _ => {
            let delay_s = small(c);
            let expiry_s = a.is_multiple_of(2).then_some(u32::MAX);
            let will = |id| StoredWill { id, delay_s, expiry_s, due: time(c) };
            let will = if c.is_multiple_of(4) { None } else { Some(will(id?)) };
            Some(Record::Will { client, will })
        }
    }
}

/// Runs the steps on a new store. The model has two states: `state` with all records so far, and
/// `committed` with those that must survive a crash.
fn replay(steps: &[Step]) {
    let (_folder, path) = new_path();
    let (mut store, mut committed) = open(&path);
    let mut state = committed.clone();
    let mut uncommitted = Vec::new();
    for &step in steps {
        match step {
            Step::Record { kind, a, b, c } => {
                if let Some(record) = record(&state, kind, a, b, c) {
                    state.apply(&record);
                    uncommitted.push(record);
                }
                continue;
            }
            Step::Commit | Step::Restart => {
                store.commit(&uncommitted).expect("a commit of records that fit");
                committed.clone_from(&state);
                uncommitted.clear();
                if matches!(step, Step::Commit) {
                    continue;
                }
                drop(store);
            }
            Step::Flush => {
                store.flush_log().expect("a flush");
                continue;
            }
            Step::Refused => {
                let inconsistent = Record::DropSession { client: ClientId::new("unknown") };
                let records = [&uncommitted[..], &[inconsistent]].concat();
                store.commit(&records).expect_err("there is no such session");
                continue;
            }
            Step::Crash => {
                store.abandon();
                uncommitted.clear();
            }
        }
        committed.role.start_count += 1;
        // Only a restart and a crash get here.
        (store, state) = open(&path);
        assert_eq!(state, committed);
    }
    drop(store);
    committed.role.start_count += 1;
    assert_eq!(open(&path).1, committed);
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: sample::count(60),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn a_store_loads_the_state_that_its_records_give(steps in vec(step(), 1..120)) {
        replay(&steps);
    }
}
