//! Random systems are played with a real mosquitto 2.1 and with Twinboard's broker in mosquitto's place, and their
//! users must see the same. `TWINBOARD_MOSQUITTO` is the path of that mosquitto; `tests/mosquitto.sh` fetches it.
//! `TWINBOARD_SYSTEMS` is how many systems are played, and `TWINBOARD_SEED` the seed of the first.
//!
//! Each comparison is made once, so that a fault that shows in only some runs also fails the tests.

mod bursts;
#[expect(dead_code, reason = "other tests use the rest")]
#[path = "../integration/common/client.rs"]
mod client;
mod fixes;
mod play;
#[path = "../integration/common/process.rs"]
mod process;
mod routes;
#[expect(dead_code, reason = "other tests use the rest")]
#[path = "../testing/sample.rs"]
mod sample;
#[cfg(target_os = "linux")]
mod saves;
mod system;

use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

use self::play::{Seen, play};
use self::system::System;
use twinboard_messaging::random::Random;

/// Systems that are played at the same time. They wait most of the time.
const AT_ONCE: usize = 40;
/// The systems of a full search.
const SYSTEMS: u32 = 60;
/// How often parts are left out, each time as many as possible.
const MAX_ROUNDS: usize = 8;
/// Of this many differences, the smallest system is found.
const MAX_REDUCED: usize = 3;

/// The path of Twinboard. `TWINBOARD_PROGRAM` names another build.
fn twinboard() -> String {
    std::env::var("TWINBOARD_PROGRAM")
        .unwrap_or_else(|_| env!("CARGO_BIN_EXE_twinboard").to_owned())
}

fn number(name: &str) -> Option<u64> {
    std::env::var(name).ok()?.parse().ok()
}

/// What differs; none if nothing does.
fn difference(system: &System, mosquitto: &str) -> Option<String> {
    let theirs = play(system, mosquitto);
    let ours = play(system, &twinboard());
    let mut keys: Vec<_> = theirs.keys().chain(ours.keys()).collect();
    keys.sort();
    keys.dedup();
    let differs = |key: &&&String| theirs.get(**key) != ours.get(**key);
    let show = |seen: &Seen, key: &String| {
        seen.get(key).map_or_else(|| "nothing".to_owned(), |all| all.join(", "))
    };
    let all = keys.iter().filter(differs).map(|key| {
        format!("    {key}: {} (mosquitto: {})\n", show(&ours, key), show(&theirs, key))
    });
    Some(all.collect::<String>()).filter(|text| !text.is_empty())
}

/// A system that still differs, without the parts that do not matter, and how it differs.
fn reduce(mut system: System, mosquitto: &str) -> (System, String) {
    let mut found = String::new();
    for _ in 0..MAX_ROUNDS {
        let parts = system.parts();
        let differs = in_parallel(&parts, |part| {
            difference(&system.without(std::slice::from_ref(part)), mosquitto).is_some()
        });
        let removable: Vec<_> = parts
            .into_iter()
            .zip(differs)
            .filter(|(_, differs)| *differs)
            .map(|(part, _)| part)
            .collect();
        // Some can only be left out if others stay.
        let counts = std::iter::successors(Some(removable.len()), |count| Some(count / 2));
        let counts: Vec<_> = counts.take_while(|count| *count > 0).collect();
        let less = |count: &usize| system.without(&removable[..*count]);
        let differences = in_parallel(&counts, |count| difference(&less(count), mosquitto));
        let Some((count, why)) =
            counts.iter().zip(differences).find_map(|(count, why)| Some((count, why?)))
        else {
            break;
        };
        (system, found) = (less(count), why);
    }
    (system, found)
}

/// The results of a function for all values, in their order. The function waits most of the time.
fn in_parallel<T: Sync, R: Send>(all: &[T], function: impl Fn(&T) -> R + Sync) -> Vec<R> {
    let next = AtomicUsize::new(0);
    let results = Mutex::new(Vec::new());
    std::thread::scope(|scope| {
        for _ in 0..AT_ONCE.min(all.len()) {
            scope.spawn(|| {
                while let Some((at, value)) = Some(next.fetch_add(1, Ordering::Relaxed))
                    .and_then(|at| Some((at, all.get(at)?)))
                {
                    let result = function(value);
                    results.lock().expect("no thread panicked").push((at, result));
                }
            });
        }
    });
    let mut results = results.into_inner().expect("no thread panicked");
    results.sort_by_key(|(at, _)| *at);
    results.into_iter().map(|(_, result)| result).collect()
}

/// The mosquitto to compare with, and the seeds of the systems.
fn mosquitto_and_seeds(count: u32) -> (String, Vec<u64>) {
    let mosquitto =
        std::env::var("TWINBOARD_MOSQUITTO").expect("TWINBOARD_MOSQUITTO names a mosquitto 2.1");
    let first = number("TWINBOARD_SEED").unwrap_or(1);
    let systems = number("TWINBOARD_SYSTEMS").unwrap_or(count.into());
    (mosquitto, (first..first + systems).collect())
}

#[test]
#[ignore = "needs mosquitto 2.1, named by TWINBOARD_MOSQUITTO"]
fn users_see_the_same_as_with_mosquitto() {
    let (mosquitto, seeds) = mosquitto_and_seeds(sample::count(SYSTEMS));
    let systems = seeds.len();
    let random = |seed: u64| System::random(&mut Random(seed));
    let differences = in_parallel(&seeds, |seed| {
        let why = difference(&random(*seed), &mosquitto)?;
        eprintln!("TWINBOARD_SEED={seed} differs:\n{why}");
        Some(why)
    });
    let differing = seeds.into_iter().zip(differences).filter_map(|(seed, why)| Some((seed, why?)));
    let differing: Vec<_> = differing.collect();
    for (seed, why) in differing.iter().take(MAX_REDUCED) {
        let (system, reduced) = reduce(random(*seed), &mosquitto);
        let why = if reduced.is_empty() { why } else { &reduced };
        eprintln!("TWINBOARD_SEED={seed}\n{system}{why}");
    }
    assert!(differing.is_empty(), "{} of {systems} systems differ", differing.len());
}

/// What `twinboard check` says about the rules of bridges happens with mosquitto.
#[test]
#[ignore = "needs mosquitto 2.1, named by TWINBOARD_MOSQUITTO"]
fn messages_go_where_check_says() {
    let (mosquitto, seeds) = mosquitto_and_seeds(sample::count(SYSTEMS));
    let systems = seeds.len();
    let wrong = in_parallel(&seeds, |seed| {
        let system = routes::quiet_system(*seed);
        let predicted = routes::predicted(&system);
        let why = routes::difference(&system, predicted.as_ref(), &play(&system, &mosquitto))?;
        eprintln!("TWINBOARD_SEED={seed}\n{system}{why}");
        Some(())
    });
    let wrong = wrong.into_iter().flatten().count();
    assert_eq!(wrong, 0, "`check` is wrong about so many of {systems} systems");
}

#[test]
#[ignore = "needs mosquitto 2.1, named by TWINBOARD_MOSQUITTO"]
fn bursts_lose_what_they_lose_with_mosquitto() {
    let (mosquitto, seeds) = mosquitto_and_seeds(sample::count(SYSTEMS));
    let differing = in_parallel(&seeds, |seed| {
        let burst = bursts::Burst::random(&mut Random(*seed));
        let theirs = burst.play(&mosquitto).expect("a run with mosquitto");
        let ours = burst.play(&twinboard()).expect("a run with Twinboard's broker");
        if ours == theirs {
            return None;
        }
        Some(format!("TWINBOARD_SEED={seed} {burst:?}\n    {ours:?}\n    mosquitto: {theirs:?}\n"))
    });
    let differing: String = differing.into_iter().flatten().collect();
    assert!(differing.is_empty(), "{differing}");
}

#[test]
#[ignore = "needs mosquitto, and mosquitto 2.1, named by TWINBOARD_MOSQUITTO"]
fn nothing_is_worse_after_check_fix() {
    // A sample would be too small for the last assertion.
    let (newest, seeds) = mosquitto_and_seeds(SYSTEMS);
    let results = in_parallel(&seeds, |seed| {
        let case = fixes::Case::random(&mut Random(*seed));
        let mosquitto = if seed % 2 == 0 { &newest } else { "mosquitto" };
        let [before, after] = [false, true].map(|is_fixed| case.play(mosquitto, is_fixed));
        let worse = case.what_is_worse(&before, &after);
        if worse.is_empty() {
            return Ok(before.files != after.files && case.is_better(&before, &after));
        }
        Err(format!("TWINBOARD_SEED={seed}\n{}{:#?}\n{worse:#?}\n", case.system, after.files))
    });
    let worse: String = results.iter().filter_map(|result| result.clone().err()).collect();
    assert!(worse.is_empty(), "{worse}");
    let better = results.iter().filter(|result| **result == Ok(true)).count();
    eprintln!("after `--fix`, more messages arrive in {better} of {} systems", seeds.len());
    // A `--fix` that does nothing must not pass. It helps in about a tenth of the systems.
    assert!(better >= seeds.len() / 20, "`--fix` helps in only {better} systems");
}
