//! The built-in lessons claim nothing that is not true.

use super::common::twinboard;

#[test]
fn what_the_lessons_claim_is_true() {
    twinboard(&["lesson", "--check"]);
}

#[cfg(target_os = "linux")]
#[test]
fn without_a_display_the_lessons_are_listed() {
    let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_twinboard"));
    let output = command.arg("lesson").env_clear().output().expect("a start");
    let printed = String::from_utf8_lossy(&output.stdout);
    assert!(printed.contains("whose-in") && printed.contains("`twinboard web`"), "{output:?}");
    assert_eq!(output.status.code(), Some(1));
}
