//! Helpers for the tests of all crates. Each crate includes this folder as its module `testing`.

#![allow(dead_code, reason = "each crate uses only some of the helpers")]

pub(crate) mod manual;
pub(crate) mod sample;

use std::path::{Path, PathBuf};

/// The absolute form of a path that begins at the root of the repository.
pub(crate) fn in_repository(path: &str) -> PathBuf {
    let mut folders = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors();
    let root = folders.find(|folder| folder.join("broker-configs").is_dir());
    root.expect("the tests run in the repository").join(path)
}

/// The seeds that an environment variable chooses, such as `0..200`, or else the first `count`.
pub(crate) fn seeds(variable: &str, count: u32) -> std::ops::Range<u64> {
    let Ok(text) = std::env::var(variable) else { return 0..u64::from(count) };
    let (first, end) = text.split_once("..").expect("a range such as 0..200");
    first.parse().expect("a number")..end.parse().expect("a number")
}

/// The program that starts the brokers. `cargo test --tests` builds it.
pub(crate) fn built_program() -> PathBuf {
    let test = std::env::current_exe().expect("the test's own file");
    // The test is `debug/build/CRATE/HASH/out/TEST`, and the program is in `debug`.
    let folder = test.ancestors().nth(5).expect("cargo's folder");
    folder.join("twinboard").with_extension(std::env::consts::EXE_EXTENSION)
}
