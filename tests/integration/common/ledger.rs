//! Publishers of numbered messages, subscribers with persistent sessions, and a ledger of the
//! acknowledged and the received numbers, for tests that break connections at random moments.
//! This [`Ledger`] is the tests' own, and shares no code with that of the verdict.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::{Arc, Condvar, Mutex};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use twinboard_messaging::mqtt::QoS;
use twinboard_messaging::mqtt::packet::ProtocolLevel;
use twinboard_messaging::random;

use super::client::{Client, ClientEvent};

/// The longest wait for something that must happen.
const TIMEOUT: Duration = Duration::from_secs(40);
/// The largest number of unfinished messages of a publisher.
const WINDOW: usize = 8;
/// A publisher pauses when this many of its messages have not arrived: this limits the queues.
const MAX_AHEAD: usize = 400;
/// How long a client waits for a packet before it checks the ledger.
const POLL_TIME: Duration = Duration::from_millis(20);

/// State that the test shares with its publishers and subscribers.
#[derive(Default)]
pub struct Ledger {
    /// Publishers connect only while this is set.
    pub publishing: bool,
    /// Publishers finish their open handshakes, publish nothing new, and end.
    pub finishing: bool,
    /// Subscribers end.
    pub stopped: bool,
    /// For each publisher, the number of its last acknowledged message.
    pub acknowledged: [u32; 2],
    /// How many messages arrived at the subscribers, without repeats.
    pub arrived: usize,
}

pub type Shared = Arc<(Mutex<Ledger>, Condvar)>;

pub fn update(shared: &Shared, change: impl FnOnce(&mut Ledger)) {
    change(&mut shared.0.lock().expect("no test panicked"));
    shared.1.notify_all();
}

/// Waits until the condition holds; false after the timeout.
fn becomes_true(shared: &Shared, holds: impl Fn(&Ledger) -> bool) -> bool {
    let ledger = shared.0.lock().expect("no test panicked");
    let (_ledger, waited) = shared
        .1
        .wait_timeout_while(ledger, TIMEOUT, |ledger| !holds(ledger))
        .expect("no test panicked");
    !waited.timed_out()
}

pub fn wait_until(shared: &Shared, what: &str, holds: impl Fn(&Ledger) -> bool) {
    assert!(becomes_true(shared, holds), "not within {TIMEOUT:?}: {what}");
}

/// A publisher of numbered messages, from 1 on.
pub struct Publisher {
    /// Its index in [`Ledger::acknowledged`].
    pub index: usize,
    pub topic: &'static str,
    pub qos: QoS,
    pub retain: bool,
    pub address: SocketAddr,
    pub level: ProtocolLevel,
}

impl Publisher {
    pub fn spawn(self, shared: &Shared) -> JoinHandle<u32> {
        let shared = Arc::clone(shared);
        thread::spawn(move || self.run(&shared))
    }

    /// Publishes until [`Ledger::finishing`]; returns the number of messages.
    fn run(&self, shared: &Shared) -> u32 {
        let name = format!("publisher {}", self.topic);
        let mut client = Client::new(&name, false).with_version(self.level);
        let mut published = 0;
        let mut has_session = false;
        loop {
            wait_until(shared, "publishers may publish", |ledger| ledger.publishing);
            let Ok(present) = client.connect(self.address) else {
                thread::sleep(Duration::from_millis(2));
                continue;
            };
            assert!(present || !has_session, "the broker lost the session of {name}");
            has_session = true;
            if self.publish(&mut client, &mut published, shared) {
                return published;
            }
        }
    }

    /// Publishes on one connection; false when it breaks, true when all messages are finished.
    fn publish(&self, client: &mut Client, published: &mut u32, shared: &Shared) -> bool {
        loop {
            let (finishing, arrived) = {
                let ledger = shared.0.lock().expect("no test panicked");
                (ledger.finishing, ledger.arrived)
            };
            let ahead = |published: u32| published as usize > arrived + MAX_AHEAD;
            while !finishing && client.unfinished() < WINDOW && !ahead(*published) {
                *published += 1;
                let payload = published.to_string();
                if client.publish(self.topic, &payload, self.qos, self.retain).is_err() {
                    return false;
                }
            }
            if finishing && client.unfinished() == 0 {
                return true;
            }
            match client.poll(POLL_TIME) {
                Ok(ClientEvent::Acknowledged(publish)) => {
                    let number = number(&publish.payload);
                    update(shared, |ledger| {
                        let last = &mut ledger.acknowledged[self.index];
                        *last = number.max(*last);
                    });
                }
                Ok(_) => {}
                Err(_) => return false,
            }
        }
    }
}

/// Starts a subscriber with a persistent session; it returns the numbers that arrived.
pub fn subscriber(
    topic: &'static str,
    qos: QoS,
    address: SocketAddr,
    level: ProtocolLevel,
    shared: &Shared,
) -> JoinHandle<Vec<u32>> {
    let shared = Arc::clone(shared);
    let mut client = Client::new(&format!("subscriber {topic}"), false).with_version(level);
    client.connect(address).expect("the broker runs");
    client.subscribe(topic, qos).expect("the broker runs");
    thread::spawn(move || {
        let (mut arrived, mut seen) = (Vec::new(), BTreeSet::new());
        while !shared.0.lock().expect("no test panicked").stopped {
            match client.poll(POLL_TIME) {
                Ok(ClientEvent::Arrived(publish)) => {
                    let number = number(&publish.payload);
                    arrived.push(number);
                    let first = usize::from(seen.insert(number));
                    update(&shared, |ledger| ledger.arrived += first);
                }
                Ok(_) => {}
                Err(_) => match client.connect(address) {
                    Ok(present) => assert!(present, "the broker lost the session of {topic}"),
                    Err(_) => thread::sleep(Duration::from_millis(2)),
                },
            }
        }
        arrived
    })
}

fn number(payload: &[u8]) -> u32 {
    std::str::from_utf8(payload).expect("a number").parse().expect("a number")
}

/// Each number arrived once and in order.
pub fn check_exactly_once(what: &str, arrived: &[u32], published: u32) {
    let wrong = arrived.iter().zip(1..).find(|(number, expected)| **number != *expected);
    assert_eq!(wrong, None, "{what}: (received, expected) of {published}");
    assert_eq!(u32::try_from(arrived.len()), Ok(published), "{what}: the last ones are lost");
}

/// Random numbers from a seed.
pub struct Random(random::Random);

impl Random {
    pub fn below(&mut self, limit: u64) -> u64 {
        self.0.next_u64() % limit
    }

    pub fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[usize::try_from(self.below(choices.len() as u64)).expect("it is an index")]
    }

    /// MQTT 3.1.1 or 5.
    pub fn level(&mut self) -> ProtocolLevel {
        if self.below(2) == 0 { ProtocolLevel::V311 } else { ProtocolLevel::V5 }
    }
}

/// The number of rounds and the random numbers. `TWINBOARD_CRASH_ROUNDS` and `TWINBOARD_SEED` set
/// them; both are printed, so that a failed test can be repeated.
pub fn rounds_and_random(rounds: u64) -> (u64, Random) {
    let number = |name: &str| std::env::var(name).ok().and_then(|text| text.parse::<u64>().ok());
    let seed = number("TWINBOARD_SEED").unwrap_or_else(twinboard_execution::world::live::seed);
    let rounds = number("TWINBOARD_CRASH_ROUNDS").unwrap_or(rounds);
    println!("TWINBOARD_SEED={seed} TWINBOARD_CRASH_ROUNDS={rounds}");
    (rounds, Random(random::Random(seed)))
}

/// The random numbers of each round, which are the same in each run. `TWINBOARD_CRASH_ROUNDS` sets
/// the number of rounds.
pub fn seeded_rounds(rounds: u64) -> impl Iterator<Item = Random> {
    let chosen = std::env::var("TWINBOARD_CRASH_ROUNDS").ok().and_then(|text| text.parse().ok());
    (0..chosen.unwrap_or(rounds)).map(|seed| {
        println!("the round with the seed {seed}");
        Random(random::Random(seed))
    })
}

/// Waits for a random number of messages and then up to 4 ms, so that each round differs.
pub fn wait_random_time(shared: &Shared, random: &mut Random) {
    let arrived = shared.0.lock().expect("no test panicked").arrived;
    let more = usize::try_from(random.below(60)).expect("a small number");
    wait_until(shared, "more messages arrive", |ledger| ledger.arrived >= arrived + more);
    let until = Instant::now() + Duration::from_micros(random.below(4_000));
    while Instant::now() < until {
        thread::yield_now();
    }
}

/// Ends the publishers and subscribers of both directions (out, in), and checks that each message
/// arrived once and in order.
pub fn finish_both_directions(
    shared: &Shared,
    publishers: [JoinHandle<u32>; 2],
    subscribers: [JoinHandle<Vec<u32>>; 2],
) {
    update(shared, |ledger| ledger.finishing = true);
    let counts = publishers.map(|publisher| publisher.join().expect("no panic"));
    let all = usize::try_from(counts[0] + counts[1]).expect("a small number");
    let all_arrive = becomes_true(shared, |ledger| ledger.arrived >= all);
    update(shared, |ledger| ledger.stopped = true);
    for ((what, subscriber), count) in ["out", "in"].into_iter().zip(subscribers).zip(counts) {
        check_exactly_once(what, &subscriber.join().expect("no panic"), count);
    }
    assert!(all_arrive, "not all messages arrived within {TIMEOUT:?}");
}
