//! Child processes that end when this program ends, even if it is killed. Otherwise the broker of a
//! killed lab would continue, and write into the same folder as the broker of the next lab.

use std::ffi::OsString;
use std::io;
use std::path::Path;
use std::process::Command;

/// The command of twinboard that starts another program in this way.
pub const COMMAND: &str = "die-with-parent";
/// The environment variable that tells that command the process id of its parent.
const PARENT: &str = "TWINBOARD_PARENT";

/// The command that starts `program` through twinboard's own file, `own_executable`. Only Linux
/// needs this. On Windows `child_process` ends the child, and other systems cannot.
pub(super) fn command(own_executable: &Path, program: &Path, arguments: &[OsString]) -> Command {
    if !cfg!(target_os = "linux") {
        let mut command = Command::new(program);
        command.args(arguments);
        return command;
    }
    let mut command = Command::new(own_executable);
    command.arg(COMMAND).arg(program).args(arguments).env(PARENT, std::process::id().to_string());
    command
}

/// Replaces this process by `program`, with the same process id. Returns only when that fails. The
/// system kills `program` when the thread that started this process ends. [prctl(2) manual,
/// `PR_SET_PDEATHSIG`]
#[cfg(target_os = "linux")]
pub fn exec_program(program: &OsString, arguments: &[OsString]) -> io::Error {
    use std::os::unix::process::CommandExt;

    use rustix::process::{Signal, set_parent_process_death_signal};
    if let Err(error) = set_parent_process_death_signal(Some(Signal::KILL)) {
        return error.into();
    }
    // The signal does not come for a parent that has ended before this call.
    let parent = std::os::unix::process::parent_id().to_string();
    if std::env::var(PARENT).is_ok_and(|expected| expected != parent) {
        return io::Error::other("the program that has asked for it has ended");
    }
    Command::new(program).args(arguments).env_remove(PARENT).exec()
}

/// Always fails: this system cannot end a child with its parent.
#[cfg(not(target_os = "linux"))]
pub fn exec_program(_: &OsString, _: &[OsString]) -> io::Error {
    io::ErrorKind::Unsupported.into()
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn the_command_is_told_its_parent() {
        let command = command("twinboard".as_ref(), "broker".as_ref(), &[]);
        let id = std::process::id().to_string();
        let environment: Vec<_> = command.get_envs().collect();
        assert_eq!(environment, [("TWINBOARD_PARENT".as_ref(), Some(id.as_ref()))]);
    }
}
