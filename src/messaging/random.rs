//! Random numbers that can be repeated: the same seed gives the same numbers on every machine.
//!
//! Simulated runs draw their latencies and faults from these generators. A saved run is replayed
//! from its seed, so the sequences must never change.

use std::fmt;

use serde::de::{Error, Visitor};
use serde::{Deserialize, Deserializer, Serialize};

/// A random number generator (SplitMix64, by Sebastiano Vigna). It is written as its state, a
/// number, and can also be read from a string: some of these numbers are too large for TOML.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize)]
#[serde(transparent)]
pub struct Random(pub u64);

impl Random {
    pub fn next_u64(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    /// The next random number, from 0 up to but not including 1.
    pub fn next_f64(&mut self) -> f64 {
        // 32 random bits are enough here.
        let bits = u32::try_from(self.next_u64() >> 32).unwrap_or(u32::MAX);
        f64::from(bits) / (f64::from(u32::MAX) + 1.0)
    }
}

impl<'de> Deserialize<'de> for Random {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(SeedVisitor)
    }
}

struct SeedVisitor;

impl Visitor<'_> for SeedVisitor {
    type Value = Random;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a seed: a whole number, 0 or more")
    }

    fn visit_u64<E: Error>(self, seed: u64) -> Result<Random, E> {
        Ok(Random(seed))
    }

    fn visit_i64<E: Error>(self, seed: i64) -> Result<Random, E> {
        let seed = u64::try_from(seed);
        seed.map(Random).map_err(|_| E::custom("a seed is a whole number, 0 or more"))
    }

    fn visit_str<E: Error>(self, seed: &str) -> Result<Random, E> {
        let parsed = seed.parse().map(Random);
        parsed.map_err(|_| E::custom(format!("a seed is a whole number, 0 or more, not {seed:?}")))
    }
}

/// The next number of a simpler generator (Knuth's MMIX), of which only the upper bits are random. Programs use it: with
/// another one, saved runs would have other times.
pub fn next_simple(state: &mut u64) -> u64 {
    *state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
    *state
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_those_of_the_published_generator() {
        let mut random = Random(1_234_567);
        let drawn: Vec<u64> = (0..3).map(|_| random.next_u64()).collect();
        let expected =
            [6_457_827_717_110_365_317, 3_203_168_211_198_807_973, 9_817_491_932_198_370_423];
        assert_eq!(drawn, expected);
        assert!((0..1000).map(|_| random.next_f64()).all(|number| (0.0..1.0).contains(&number)));
    }
}
