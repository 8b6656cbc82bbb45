//! Clients send random bytes to two brokers with a bridge between them, in simulated time: packets
//! of all MQTT versions, valid, damaged or pure noise, whole and in pieces, while connections break
//! and power fails. Nothing panics, the limits of the settings hold, and other clients of the same
//! brokers get each of their messages once and in order.
//!
//! `TWINBOARD_FUZZ_SECONDS` sets the duration of the long test (default: one hour), which is
//! started by hand: `cargo test --release --test integration fuzz:: -- --ignored --nocapture`.
//! `TWINBOARD_SEED` repeats a run.

mod fuzzer;
mod packets;
mod random;

use std::time::{Duration, Instant};

use fuzzer::Fuzzer;
use random::Random;

/// Steps of a round. After them, the brokers come to rest and are checked.
const STEPS: usize = 400;
/// Rounds of the short test.
const ROUNDS: u64 = 40;
/// Memory may grow by this much after the first 1000 rounds, in MiB.
const GROWTH_MIB: usize = 128;

fn env_number(name: &str) -> Option<u64> {
    std::env::var(name).ok().and_then(|text| text.parse().ok())
}

fn new_fuzzer() -> Fuzzer {
    let seed = env_number("TWINBOARD_SEED").unwrap_or_else(twinboard_execution::world::live::seed);
    println!("TWINBOARD_SEED={seed}");
    Fuzzer::new(Random::new(seed))
}

#[test]
fn random_bytes_do_not_break_the_brokers() {
    let mut fuzzer = new_fuzzer();
    for _ in 0..ROUNDS {
        fuzzer.round(STEPS);
    }
    println!("{}", fuzzer.summary());
}

#[test]
#[ignore = "runs for an hour or longer; start it by hand"]
fn random_bytes_do_not_break_the_brokers_for_hours() {
    let mut fuzzer = new_fuzzer();
    let until =
        Instant::now() + Duration::from_secs(env_number("TWINBOARD_FUZZ_SECONDS").unwrap_or(3600));
    let mut first = None;
    let mut rounds: u64 = 0;
    while Instant::now() < until {
        fuzzer.round(STEPS);
        rounds += 1;
        if rounds.is_multiple_of(1000) {
            let mib = resident_mib();
            println!("{rounds} rounds, {mib} MiB, {}", fuzzer.summary());
            let first = *first.get_or_insert(mib);
            assert!(mib <= first + GROWTH_MIB, "memory grows: {first} MiB, then {mib} MiB");
        }
    }
    println!("{rounds} rounds, {}", fuzzer.summary());
}

/// The memory of this process, or 0 if the system does not tell it.
fn resident_mib() -> usize {
    let text = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let line = text.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    let kib = line.and_then(|line| line.split_whitespace().next()?.parse::<usize>().ok());
    kib.unwrap_or(0) / 1024
}
