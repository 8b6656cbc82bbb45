//! Keeps `cargo test` fast: tests that go through very many cases try only a fixed sample, unless
//! `TWINBOARD_FULL` is set.

/// `cargo test` tries one of this many cases. It is a prime, so that the sample has all values of short inner loops.
const STEP: usize = 13;
/// `cargo test` tries one of this many random cases.
const RANDOM_STEP: u32 = 6;

/// Whether searches run in full, as in `.ci/run --full`.
pub(crate) fn is_full() -> bool {
    std::env::var_os("TWINBOARD_FULL").is_some()
}

/// All cases, or a sample that is the same in each run.
pub(crate) fn of<T>(cases: impl IntoIterator<Item = T>) -> impl Iterator<Item = T> {
    cases.into_iter().step_by(if is_full() { 1 } else { STEP })
}

/// The number of random cases, of `all` in a full search.
pub(crate) fn count(all: u32) -> u32 {
    if is_full() { all } else { all.div_ceil(RANDOM_STEP) }
}
