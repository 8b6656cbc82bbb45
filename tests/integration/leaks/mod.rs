//! Parts that end leave no threads or open files behind. These are counted for the whole process, so each test starts
//! this program again and runs alone in it.
#![cfg(target_os = "linux")]

mod engine;
mod net;
mod world;

use std::process::Command;
use std::time::{Duration, Instant};

/// Is set in the process that runs one test alone.
const ALONE: &str = "TWINBOARD_TEST_ALONE";

/// Runs the test that calls this in a process of its own.
fn alone(test: impl FnOnce()) {
    if std::env::var_os(ALONE).is_some() {
        return test();
    }
    let mut command = Command::new(std::env::current_exe().expect("this program"));
    command.arg(std::thread::current().name().expect("a test's thread has its name"));
    let output = command.args(["--exact", "--include-ignored"]).env(ALONE, "1").output();
    let report = String::from_utf8_lossy(&output.expect("it starts").stdout).into_owned();
    assert!(report.contains("test result: ok. 1 passed"), "{report}");
}

/// The numbers of open files and of threads.
fn counts() -> (usize, usize) {
    let count = |what| std::fs::read_dir(what).expect("/proc is readable").count();
    (count("/proc/self/fd"), count("/proc/self/task"))
}

/// Waits until at most this many files and threads are left: some end a moment later.
fn wait_until_at_most(most: (usize, usize), when: &str) {
    let until = Instant::now() + Duration::from_secs(20);
    loop {
        let now = counts();
        if now.0 <= most.0 && now.1 <= most.1 {
            return;
        }
        assert!(
            Instant::now() < until,
            "{when}: {now:?} files and threads, expected at most {most:?}"
        );
        std::thread::sleep(Duration::from_millis(5));
    }
}
