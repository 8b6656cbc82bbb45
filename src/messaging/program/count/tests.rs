//! Tests of the counter and the tally.
//!
//! There is no broker: a test gives a program its inputs at chosen times. `Token(n)` stands for the
//! publication of the number n.

use std::assert_matches;
use std::time::Duration;

use bytes::Bytes;

use super::*;
use crate::mqtt::{ClientId, Filter, Message, QoS, Topic};
use crate::program::{
    ConnectOptions, ConnectionState, Event, Input, Kind, Output, Program, ProgramState, Setup,
    Token,
};

const NO_NUMBERS: [u64; 0] = [];

// The flag Session Present of a CONNACK.
const RESUMED_SESSION: bool = true;
const NEW_SESSION: bool = false;

// The retain flag of a received message.
const RETAINED: bool = true;
const LIVE: bool = false;

fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

fn topic(name: &str) -> Topic {
    Topic::parse(name).expect("a topic")
}

fn disconnected() -> Input {
    Input::Disconnected { reason: "cut".to_owned() }
}

fn connected(session_present: bool) -> Input {
    Input::Connected { session_present }
}

/// The seed from which the counter makes the name of its run.
const SEED: u64 = 0x3f9a;

/// The numbers in a counter's window.
#[derive(Debug, PartialEq)]
struct Counts {
    published: u64,
    acknowledged: u64,
    /// Requested with `Input::PublishNumbers`, but not counted yet.
    waiting: u64,
}

/// A counter under test.
struct Bench {
    counter: Box<dyn Program>,
}

impl Bench {
    /// By default, ten numbers per second with QoS 2.
    fn new(keys: &str) -> Self {
        let keys =
            if keys.contains("rate") { keys.to_owned() } else { format!("rate = 10\n{keys}") };
        let setup = Setup::parse(&COUNTER, "counter", &keys).expect("valid keys");
        Self { counter: setup.start(SEED, None) }
    }

    /// Handles an input at a time in milliseconds. Returns the numbers that are published.
    fn input_at(&mut self, at: u64, input: Input) -> Vec<u64> {
        let published = |output| match output {
            Output::Publish(Token(n), Message { payload, .. }) => {
                let message = CountMessage::parse(&payload).expect("a number");
                assert_eq!((message.n, message.run), (n, CounterRun::new(SEED)));
                n
            }
            Output::Subscribe(_) => panic!("a counter subscribes to nothing"),
        };
        self.counter.handle(ms(at), input).into_iter().map(published).collect()
    }

    fn count(&self, name: &str) -> u64 {
        self.counter.state().shown.number(name).expect("a known number")
    }

    fn counts(&self) -> Counts {
        Counts {
            published: self.count("published"),
            acknowledged: self.count("acknowledged"),
            waiting: self.count("waiting"),
        }
    }
}

#[test]
fn a_counter_counts_at_its_rate_from_its_first_connection() {
    let mut bench = Bench::new("");
    assert_eq!(bench.counter.deadline(), None);
    assert_eq!(bench.input_at(5, disconnected()), NO_NUMBERS);
    assert!(bench.counter.state().note.contains("first connection"));
    assert_eq!(bench.input_at(20, connected(NEW_SESSION)), NO_NUMBERS);
    for (at, n) in [(20, 1), (120, 2), (220, 3)] {
        assert_eq!(bench.counter.deadline(), Some(ms(at)));
        assert_eq!(bench.input_at(at - 1, Input::Time), NO_NUMBERS);
        assert_eq!(bench.input_at(at, Input::Time), [n]);
    }
    // After a late input, all numbers that were due are published at once.
    assert_eq!(bench.input_at(525, Input::Time), [4, 5, 6]);
    assert_eq!(bench.counter.deadline(), Some(ms(620)));
    assert_eq!(bench.counts(), Counts { published: 6, acknowledged: 0, waiting: 0 });
    // The second acknowledgement of 2, and that of the unpublished 9, do not count.
    for n in [2, 1, 2, 9] {
        assert_eq!(bench.input_at(530, Input::Acknowledged(Token(n))), NO_NUMBERS);
    }
    assert_eq!(bench.counts(), Counts { published: 6, acknowledged: 2, waiting: 0 });
    assert_eq!(bench.count("unacknowledged"), 4);
    assert_eq!(bench.counter.state().note, "");
}

#[test]
fn unacknowledged_numbers_are_published_again() {
    for present in [true, false] {
        let mut bench = Bench::new("");
        bench.input_at(0, connected(NEW_SESSION));
        assert_eq!(bench.input_at(100, Input::Time), [1, 2]);
        bench.input_at(110, Input::Acknowledged(Token(1)));
        bench.input_at(150, disconnected());
        // Counting continues without a connection.
        assert_eq!(bench.input_at(300, Input::Time), NO_NUMBERS);
        assert_eq!(bench.input_at(310, Input::PublishNumbers(1)), NO_NUMBERS);
        assert_eq!(bench.counts(), Counts { published: 5, acknowledged: 1, waiting: 0 });
        assert_eq!(bench.input_at(350, connected(present)), [2, 3, 4, 5]);
        assert_eq!(bench.input_at(400, Input::Time), [6]);
    }
}

#[test]
fn counting_waits_while_too_much_is_unacknowledged() {
    let most = u64::try_from(counter::MAX_UNACKNOWLEDGED).expect("it is small");
    let mut bench = Bench::new("");
    bench.input_at(0, connected(NEW_SESSION));
    assert_eq!(
        bench.input_at(0, Input::PublishNumbers(most + 1)).len(),
        counter::MAX_UNACKNOWLEDGED
    );
    assert_eq!(bench.counts(), Counts { published: most, acknowledged: 0, waiting: 1 });
    assert_eq!(bench.counter.deadline(), None);
    assert!(bench.counter.state().note.contains("counting waits for the broker"));
    assert_eq!(bench.input_at(5_000, Input::Time), NO_NUMBERS);
    assert_eq!(bench.input_at(10_000, Input::Acknowledged(Token(1))), NO_NUMBERS);
    assert_eq!(bench.counter.deadline(), Some(Duration::ZERO));
    assert_eq!(bench.input_at(10_000, Input::Time), [most + 1]);
    // The rate continues from now. The numbers that were due in the meantime are skipped.
    bench.input_at(20_000, Input::Acknowledged(Token(2)));
    assert_eq!(bench.counter.deadline(), Some(ms(20_000)));
    bench.input_at(20_000, Input::Acknowledged(Token(3)));
    assert_eq!(bench.input_at(20_000, Input::Time), [most + 2]);
    assert_eq!(bench.counter.deadline(), Some(ms(20_100)));
}

#[test]
fn with_qos_0_counting_needs_a_connection() {
    let mut bench = Bench::new("qos = 0");
    bench.input_at(0, connected(NEW_SESSION));
    assert_eq!(bench.input_at(100, Input::Time), [1, 2]);
    assert_eq!(bench.counts(), Counts { published: 2, acknowledged: 2, waiting: 0 });
    bench.input_at(150, disconnected());
    assert_eq!(bench.counter.deadline(), None);
    assert_eq!(bench.input_at(160, Input::PublishNumbers(2)), NO_NUMBERS);
    assert_eq!(bench.counts(), Counts { published: 2, acknowledged: 2, waiting: 2 });
    assert!(bench.counter.state().note.contains("does not count while it is offline"));
    assert_eq!(bench.input_at(900, connected(RESUMED_SESSION)), NO_NUMBERS);
    assert_eq!(bench.input_at(900, Input::Time), [3, 4, 5]);
    assert_eq!(bench.counter.deadline(), Some(ms(1_000)));
}

#[test]
fn a_limit_ends_the_rate_but_not_requests() {
    let mut bench = Bench::new("limit = 2");
    bench.input_at(0, connected(NEW_SESSION));
    assert_eq!(bench.input_at(0, Input::Time), [1]);
    let before = bench.counter.state().clone();
    assert_eq!(bench.input_at(900, Input::Time), [2]);
    assert_eq!(Event::between(&before, bench.counter.state()), [Event::LimitReached { limit: 2 }]);
    assert_eq!(bench.counter.state().note, "The limit of 2 is reached.");
    assert_eq!(bench.counter.deadline(), None);
    let before = bench.counter.state().clone();
    assert_eq!(bench.input_at(950, Input::PublishNumbers(2)), [3, 4]);
    assert_eq!(Event::between(&before, bench.counter.state()), []);
    let mut bench = Bench::new("rate = 0");
    bench.input_at(0, connected(NEW_SESSION));
    assert_eq!(bench.counter.deadline(), None);
    assert_eq!(bench.input_at(7, Input::PublishNumbers(3)), [1, 2, 3]);
}

fn tally() -> Box<dyn Program> {
    let keys = "topic = 'count/#'\nqos = 1\nclean_session = true";
    Setup::parse(&TALLY, "tally", keys).expect("valid keys").start(0, None)
}

/// Received, missing, doubled and out of order.
fn counted(program: &ProgramState) -> [u64; 4] {
    let names = ["received", "missing", "doubled", "out of order"];
    names.map(|name| program.shown.number(name).expect("a known number"))
}

/// A message with a number of the run `run`.
fn message(n: u64, run: u64, retain: bool) -> Input {
    let payload = CountMessage { n, run: CounterRun::new(run) }.encode();
    Input::Message { topic: topic("count"), payload, retain }
}

#[test]
fn connect_options() {
    let check = |kind: &'static Kind, keys: &str, clean_session| {
        let session = Setup::parse(kind, "x", keys).expect("valid keys").facts.session.clone();
        let expected = ConnectOptions {
            client_id: ClientId::new("x"),
            clean_session,
            ..ConnectOptions::default()
        };
        assert_eq!(session, expected, "{keys}");
    };
    for kind in [&COUNTER, &TALLY] {
        check(kind, "", false);
        check(kind, "clean_session = true", true);
    }
}

#[test]
fn a_tally_subscribes_once_per_session() {
    let mut tally = tally();
    let filter = Filter::parse("count/#").expect("a filter");
    let subscribe = || vec![Output::Subscribe(vec![(filter.clone(), QoS::AtLeastOnce)])];
    // A new process subscribes even if an earlier one left a session.
    assert_eq!(tally.handle(ms(0), connected(RESUMED_SESSION)), subscribe());
    tally.handle(ms(1), Input::Subscribed);
    tally.handle(ms(2), disconnected());
    assert_eq!(tally.handle(ms(3), connected(RESUMED_SESSION)), []);
    assert_eq!(tally.handle(ms(4), connected(NEW_SESSION)), subscribe());
    // The connection ended before SUBACK, so it subscribes again.
    tally.handle(ms(5), disconnected());
    assert_eq!(tally.handle(ms(6), connected(RESUMED_SESSION)), subscribe());
    assert_matches!(tally.state().connection, ConnectionState::Online { .. });
}

#[test]
fn counts_of_a_tally() {
    // A message is (number, run, retain flag). The expected sums are (received, missing, doubled,
    // out of order, retained).
    let check = |messages: &[(u64, u64, bool)], expected: (u64, u64, u64, u64, u64)| {
        let mut tally = tally();
        for (n, run, retain) in messages {
            tally.handle(ms(1), message(*n, *run, *retain));
        }
        let (received, missing, doubled, out_of_order, retained) = expected;
        let counts = [received, missing, doubled, out_of_order];
        assert_eq!(counted(tally.state()), counts, "{messages:?}");
        let foot = tally.state().shown.foot.clone().map(|(text, _)| text);
        assert_eq!(foot, Some(format!("Refreshed: {retained}")));
    };
    let live = |numbers: &[u64]| numbers.iter().map(|n| (*n, 1, LIVE)).collect::<Vec<_>>();
    check(&[], (0, 0, 0, 0, 0));
    check(&live(&[1, 2, 3]), (3, 0, 0, 0, 0));
    check(&live(&[57, 58]), (2, 0, 0, 0, 0));
    check(&live(&[1, 2, 2, 1]), (2, 0, 2, 0, 0));
    check(&live(&[1, 5]), (2, 3, 0, 0, 0));
    check(&live(&[1, 5, 3]), (3, 2, 0, 1, 0));
    check(&live(&[5, 2]), (2, 2, 0, 1, 0));
    // Each run counts separately: a restarted counter begins with 1.
    check(&[(1, 1, LIVE), (2, 1, LIVE), (1, 2, LIVE), (2, 2, LIVE)], (4, 0, 0, 0, 0));
    check(&[(1, 1, LIVE), (1, 2, LIVE), (1, 1, LIVE), (3, 2, LIVE)], (3, 1, 1, 0, 0));
    // Retained messages are sent to each new subscription. They are not duplicates.
    check(&[(4, 1, RETAINED), (5, 1, LIVE), (5, 1, RETAINED), (6, 1, LIVE)], (2, 0, 0, 0, 2));
    // Without the retain flag, the same message counts as a duplicate.
    check(&[(4, 1, LIVE), (4, 1, LIVE)], (1, 0, 1, 0, 0));
}

#[test]
fn a_member_of_a_group_misses_nothing() {
    let keys = "topic = '$share/workers/count'";
    let mut tally = Setup::parse(&TALLY, "tally", keys).expect("valid keys").start(0, None);
    for n in [1, 3, 7, 7] {
        tally.handle(ms(1), message(n, 1, LIVE));
    }
    assert_eq!(counted(tally.state()), [3, 0, 1, 0], "the others get the other numbers");
}

#[test]
fn a_tally_shows_its_last_runs_and_the_last_anomaly() {
    let mut tally = tally();
    for (n, run) in [(3, 1), (1, 2), (4, 1), (1, 3), (1, 4), (6, 1)] {
        tally.handle(ms(9), message(n, run, LIVE));
    }
    let lines: Vec<_> = tally.state().shown.lines.iter().map(|line| line.text.as_str()).collect();
    let expected = [
        "Run 00000001 on count: 3 to 6",
        "Run 00000004 on count: 1 to 1",
        "Run 00000003 on count: 1 to 1",
        "5 is missing (run 00000001 on count)",
    ];
    assert_eq!(lines, expected);
    let anomaly = Anomaly {
        at: ms(9),
        fault: AnomalyKind::Missing,
        numbers: (5, 5),
        run: CounterRun::new(1),
        topic: topic("count"),
    };
    let description = |fault, numbers| Anomaly { fault, numbers, ..anomaly.clone() }.to_string();
    assert_eq!(description(AnomalyKind::Missing, (5, 5)), "5 is missing (run 00000001 on count)");
    assert_eq!(
        description(AnomalyKind::Missing, (5, 7)),
        "5 to 7 are missing (run 00000001 on count)"
    );
    assert_eq!(
        description(AnomalyKind::Doubled, (5, 5)),
        "number 5 came again (run 00000001 on count)"
    );
    assert_eq!(
        description(AnomalyKind::OutOfOrder, (5, 5)),
        "5 came after a higher one (run 00000001 on count)"
    );
}

#[test]
fn a_tally_ignores_invalid_payloads() {
    let mut tally = tally();
    let payload = Bytes::from_static(b"OK");
    tally.handle(ms(1), Input::Message { topic: topic("count/x"), payload, retain: false });
    let program = tally.state();
    assert_eq!((program.ignored_count, counted(program)[0]), (1, 0));
    let ignored = program.ignored.as_ref().expect("it was ignored");
    assert_eq!(ignored.topic, "count/x");
    assert!(ignored.reason.contains("not a counted message"), "{}", ignored.reason);
}

#[test]
fn the_first_tenth_and_hundredth_anomaly_are_events() {
    let mut tally = tally();
    let mut events = Vec::new();
    for _ in 0..150 {
        let before = tally.state().clone();
        tally.handle(ms(1), message(1, 1, LIVE));
        events.extend(Event::between(&before, tally.state()));
    }
    let counts: Vec<_> = events
        .iter()
        .map(|event| match event {
            Event::Odd { odd, so_far } => (odd.fault, *so_far),
            other => panic!("{other:?}"),
        })
        .collect();
    assert_eq!(counts, [1, 10, 100].map(|so_far| (AnomalyKind::Doubled, so_far)));
}

#[test]
fn many_runs_take_little_memory() {
    let mut tally = tally();
    for run in 0..1_000 {
        for n in [1, 3] {
            tally.handle(ms(1), message(n, run, LIVE));
        }
    }
    assert_eq!(counted(tally.state()), [2_000, 1_000, 0, 0]);
}
