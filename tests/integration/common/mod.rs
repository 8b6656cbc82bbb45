//! Helpers for several tests.

pub mod answer;
pub mod client;
pub mod example;
pub mod ledger;
pub mod live;
pub mod outcomes;
pub mod process;
pub mod sim;
pub mod world;

/// Runs twinboard, which must succeed. Returns its standard output.
pub fn twinboard(arguments: &[&str]) -> String {
    let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_twinboard"));
    let output = command.args(arguments).output().expect("it runs");
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(output.status.success(), "{text}\n{}", String::from_utf8_lossy(&output.stderr));
    text
}
