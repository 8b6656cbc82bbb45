//! The start of the program: without a display, without libraries, and with few open files.
#![cfg(target_os = "linux")]

use std::path::Path;
use std::process::Command;

/// The program without a display. Its home folder and its temporary files are in `home`.
fn twinboard(home: &Path) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_twinboard"));
    command.env_clear().env("HOME", home).env("TMPDIR", home);
    command
}

#[test]
fn without_a_display_the_demo_plays_and_leaves_no_files() {
    let home = tempfile::tempdir().expect("a folder");
    let output = twinboard(home.path()).output().expect("it starts");
    let [report, steps] =
        [&output.stdout, &output.stderr].map(|text| String::from_utf8_lossy(text));
    assert!(output.status.success(), "{steps}{report}");
    assert!(steps.starts_with("There is no display, so the demo of the dual board"), "{steps}");
    for word in ["toggle", "cut", "kill", "restart"] {
        assert!(steps.contains(word), "{word}: {steps}");
    }
    assert!(report.contains("PASSED"), "{report}");
    assert_eq!(std::fs::read_dir(home.path()).expect("a folder").count(), 0);
}

#[test]
fn without_a_display_the_error_has_the_command_for_the_same_system_and_engine() {
    for (args, command) in [
        (&["cluster"][..], "twinboard run cluster"),
        (&["--engine", "rumqttd"], "twinboard run dual-board --engine rumqttd"),
        (&["sim", "counting", "--windows"], "twinboard sim counting"),
    ] {
        let home = tempfile::tempdir().expect("a folder");
        let output = twinboard(home.path()).args(args).output().expect("it starts");
        let error = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(1), "{error}");
        assert!(error.trim_end().ends_with(&format!("without windows: {command}")), "{error}");
    }
}

#[test]
fn the_help_names_the_built_in_systems_and_the_manual() {
    let home = tempfile::tempdir().expect("a folder");
    let output = twinboard(home.path()).arg("--help").output().expect("it starts");
    let help = String::from_utf8_lossy(&output.stdout);
    let manual = "assets/manual/README.md";
    assert!(help.contains("dual-board, ") && help.contains(manual), "{help}");
    assert!(Path::new(env!("CARGO_MANIFEST_DIR")).join(manual).is_file());
}

#[test]
fn a_run_with_the_option_data_leaves_a_note_for_the_windows() {
    let home = tempfile::tempdir().expect("a folder");
    let data = home.path().join("dual-board");
    let output = twinboard(home.path())
        .args(["run", "dual-board", "--ports=auto", "--data"])
        .arg(home.path())
        .output()
        .expect("it starts");
    assert!(output.status.success(), "{output:?}");
    let note = std::fs::read_to_string(data.join("last-use.json")).expect("a note");
    let note: serde_json::Value = serde_json::from_str(&note).expect("JSON");
    assert_eq!(note["scripted"], serde_json::json!([["board1", "native"], ["board2", "native"]]));
}

#[test]
fn a_missing_library_is_named_with_its_package() {
    for (display, library, version, package) in [
        ("DISPLAY", "libXcursor.so", 1, "libxcursor1"),
        ("DISPLAY", "libXi.so", 6, "libxi6"),
        ("DISPLAY", "libxkbcommon-x11.so", 0, "libxkbcommon-x11-0"),
        ("WAYLAND_DISPLAY", "libwayland-client.so", 0, "libwayland-client0"),
    ] {
        // An empty file hides the installed library.
        let home = tempfile::tempdir().expect("a folder");
        for name in [library.to_owned(), format!("{library}.{version}")] {
            std::fs::write(home.path().join(name), "").expect("a file");
        }
        let mut command = twinboard(home.path());
        command.arg("counting").env(display, home.path()).env("LD_LIBRARY_PATH", home.path());
        let output = command.output().expect("it starts");
        let error = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(1), "{error}");
        assert!(error.contains(library) && error.contains(package), "{error}");
    }
}

#[test]
fn a_log_that_goes_to_no_terminal_has_no_colours() {
    let home = tempfile::tempdir().expect("a folder");
    let mut command = twinboard(home.path());
    let output = command.env("RUST_LOG", "twinboard=debug").output().expect("it starts");
    let log = String::from_utf8_lossy(&output.stderr);
    assert!(log.contains("DEBUG") && !log.contains('\u{1b}'), "{log}");
}

#[test]
fn the_log_can_be_limited_to_a_module() {
    let home = tempfile::tempdir().expect("a folder");
    let mut command = twinboard(home.path());
    let output =
        command.env("RUST_LOG", "warn,twinboard_messaging::net=debug").output().expect("it starts");
    let log = String::from_utf8_lossy(&output.stderr);
    assert!(log.contains("::net::broker") && !log.contains("::program::driver"), "{log}");
}

#[test]
fn a_low_limit_of_open_files_is_raised() {
    let home = tempfile::tempdir().expect("a folder");
    let mut command = Command::new("/bin/sh");
    command.env_clear().env("HOME", home.path());
    command.args(["-c", "ulimit -Sn 16 && exec \"$0\" run dual-board --ports auto"]);
    let output = command.arg(env!("CARGO_BIN_EXE_twinboard")).output().expect("it starts");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}
