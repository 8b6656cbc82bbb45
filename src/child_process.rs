//! Starts child processes that only this program ends. It does not know what they run.

use std::io;
use std::process::{Child, Command};

/// Starts a process that Ctrl+C does not reach, so that this program can end it in order.
#[cfg(unix)]
pub(crate) fn spawn(command: &mut Command) -> io::Result<Child> {
    std::os::unix::process::CommandExt::process_group(command, 0).spawn()
}

/// Starts a process that Ctrl+C does not reach, so that this program can end it in order. If this program is killed,
/// Windows closes the job object and ends the child.
#[cfg(windows)]
pub(crate) fn spawn(command: &mut Command) -> io::Result<Child> {
    use std::os::windows::io::AsRawHandle;
    use std::os::windows::process::CommandExt;
    use std::sync::LazyLock;

    use win32job::{ExtendedLimitInfo, Job, JobError};

    /// The child gets a hidden console of its own.
    const CREATE_NO_WINDOW: u32 = 0x0800_0000;
    static JOB: LazyLock<Result<Job, JobError>> = LazyLock::new(|| {
        Job::create_with_limit_info(ExtendedLimitInfo::new().limit_kill_on_job_close())
    });

    let child = command.creation_flags(CREATE_NO_WINDOW).spawn()?;
    if !JOB.as_ref().is_ok_and(|job| job.assign_process(child.as_raw_handle() as isize).is_ok()) {
        tracing::warn!("process {} will go on if this program is killed", child.id());
    }
    Ok(child)
}
