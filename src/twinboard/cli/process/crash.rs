//! Ends the child process that runs rumqttd when its journal fails, or at a panic in any of its
//! threads. Otherwise only that thread would end: the port would stay open, and nobody would be
//! served. The parent recognizes the exit status, and shows the last line of the log as the cause.

use std::io::Write;
use std::panic::PanicHookInfo;
use std::path::{Path, PathBuf};

use twinboard_messaging::os::child_process::{CRASH_STATUS, FAILURE_STATUS};
use twinboard_messaging::text::visible;

use super::output;

/// From now on, a panic prints one line, and ends the process with [`CRASH_STATUS`].
pub(in crate::cli) fn exit_at_panic() {
    std::panic::set_hook(Box::new(|panic| exit_with_last_line(CRASH_STATUS, &describe(panic))));
}

/// Ends the process with [`FAILURE_STATUS`], because its broker cannot go on.
pub(in crate::cli) fn exit_with_reason(reason: &str) -> ! {
    exit_with_last_line(FAILURE_STATUS, reason)
}

fn exit_with_last_line(status: i32, line: &str) -> ! {
    // The lock is never released, so no other thread writes a line after this one.
    let mut log = output::stderr().0.lock();
    match writeln!(log, "{}", visible(line)) {
        Ok(()) => std::process::exit(status),
        // With `status`, the parent would take an older line for the cause.
        Err(_) => std::process::exit(1),
    }
}

fn describe(panic: &PanicHookInfo<'_>) -> String {
    let message = panic.payload_as_str().unwrap_or("no message");
    match panic.location() {
        Some(place) => {
            let file = within_crate(Path::new(place.file()));
            format!("panic at {}:{}: {message}", file.display(), place.line())
        }
        None => format!("panic: {message}"),
    }
}

/// The path of a source file from the folder of its crate on, without the folders of the machine
/// that has built it.
fn within_crate(file: &Path) -> PathBuf {
    let names: Vec<_> = file.iter().collect();
    let sources = names.iter().rposition(|name| *name == "src").unwrap_or_default();
    names[sources.saturating_sub(1)..].iter().collect()
}
