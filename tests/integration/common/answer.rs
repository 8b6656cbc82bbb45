//! What a command answers about a folder of files.

use std::path::Path;
use std::process::{Command, Stdio};

use tempfile::TempDir;

pub const OPEN: &str = "listener 1883\nallow_anonymous true\n";

pub fn folder(files: &[(&str, &str)]) -> TempDir {
    let folder = tempfile::tempdir().expect("a folder");
    for (name, text) in files {
        let path = folder.path().join(name);
        std::fs::create_dir_all(path.parent().expect("a parent")).expect("a folder");
        std::fs::write(path, text).expect("a file");
    }
    folder
}

/// All that a command prints for a folder, standard output last, and its exit status.
pub fn answer_in(folder: &Path, arguments: &[&str]) -> (String, Option<i32>) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_twinboard"));
    let output = command
        .args(arguments)
        .arg(".")
        .current_dir(folder)
        .stdin(Stdio::null())
        .output()
        .expect("an end");
    let text = String::from_utf8([output.stderr, output.stdout].concat()).expect("text");
    (text, output.status.code())
}

/// A path as the answers write it.
pub fn shown(path: &Path) -> String {
    path.display().to_string().replace(std::path::MAIN_SEPARATOR, "/")
}

/// The same for a folder with these files, without the status.
pub fn answer(files: &[(&str, &str)], arguments: &[&str]) -> String {
    answer_in(folder(files).path(), arguments).0
}

#[track_caller]
pub fn assert_says(answer: &str, said: &[&str], not_said: &[&str]) {
    assert!(said.iter().all(|text| answer.contains(text)), "not all of {said:?}:\n{answer}");
    assert!(!not_said.iter().any(|text| answer.contains(text)), "one of {not_said:?}:\n{answer}");
}

/// A compose file with the service `hub`.
pub fn compose(tag: &str, volumes: &[&str]) -> String {
    format!("services:\n  hub:\n    image: eclipse-mosquitto:{tag}\n    volumes: {volumes:?}\n")
}

/// The files of a built-in system with another script. Each step is the text of one `[[step]]`.
pub fn with_script(system: &str, steps: &[&str]) -> TempDir {
    let folder = folder(&[]);
    let (said, status) = answer_in(folder.path(), &["new", "--like", system]);
    assert_eq!(status, Some(0), "{said}");
    let file = folder.path().join("scenario.toml");
    let scenario = std::fs::read_to_string(&file).expect("a scenario");
    let (boards, _) = scenario.split_once("\n[[step]]").expect("a script");
    std::fs::write(file, [&[boards], steps].concat().join("\n[[step]]\n")).expect("a file");
    folder
}

/// The commands that play a script in the simulated world, and in the live one.
pub const BOTH_WORLDS: [&[&str]; 2] = [&["sim"], &["run", "--ports", "auto", "--data", "data"]];
