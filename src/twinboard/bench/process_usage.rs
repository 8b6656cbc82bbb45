//! Reads the processor time and memory of a process from `/proc`, and raises the limit of open
//! files. The benchmarks measure brokers with it, and simulations watch their own memory. Without
//! `/proc`, time and memory are `None`.

use std::time::Duration;

/// User and system time of a process so far. The resolution is usually 10 ms.
#[cfg(target_os = "linux")]
pub(crate) fn cpu(id: u32) -> Option<Duration> {
    let stat = std::fs::read_to_string(format!("/proc/{id}/stat")).ok()?;
    let ticks = ticks(&stat)?;
    let per_second = rustix::param::clock_ticks_per_second();
    Some(Duration::from_secs(ticks) / u32::try_from(per_second).ok()?)
}

/// Not available on this system.
#[cfg(not(target_os = "linux"))]
pub(crate) fn cpu(_id: u32) -> Option<Duration> {
    None
}

/// The physical memory of a process in bytes.
pub(crate) fn memory(id: u32) -> Option<u64> {
    read_status_bytes(id, "VmRSS:")
}

/// The highest physical memory of a process so far, in bytes.
pub(crate) fn peak_memory(id: u32) -> Option<u64> {
    read_status_bytes(id, "VmHWM:")
}

/// Raises this process's limit of open files as far as the system allows; child processes inherit
/// it. Returns the limit, or `None` if there is none.
pub(crate) fn open_files() -> Option<u64> {
    rlimit::increase_nofile_limit(u64::MAX).ok().filter(|limit| *limit < u64::MAX)
}

fn read_status_bytes(id: u32, name: &str) -> Option<u64> {
    field_in_bytes(&std::fs::read_to_string(format!("/proc/{id}/status")).ok()?, name)
}

/// The sum of utime and stime, fields 14 and 15. The name in field 2 may contain spaces and
/// parentheses. [proc(5)]
#[cfg(target_os = "linux")]
fn ticks(stat: &str) -> Option<u64> {
    let (_, fields) = stat.rsplit_once(')')?;
    let mut fields = fields.split_whitespace().skip(11);
    let mut next = || fields.next()?.parse::<u64>().ok();
    Some(next()? + next()?)
}

/// The value of a line such as `VmRSS:  8 kB`, in bytes.
fn field_in_bytes(status: &str, name: &str) -> Option<u64> {
    let line = status.lines().find_map(|line| line.strip_prefix(name))?;
    line.trim().strip_suffix(" kB")?.parse::<u64>().ok().map(|kilobytes| kilobytes * 1024)
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn proc_files_are_parsed() {
        let stat = "7 (a) b) S 1 7 7 0 -1 4194560 9 0 0 0 120 34 0 0 20 0 3 0 5 6 7";
        assert_eq!(ticks(stat), Some(154));
        assert_eq!(ticks("7 (a"), None);
        let status = "Name:\ta\nVmHWM:\t   12 kB\nVmRSS:\t    8 kB\n";
        assert_eq!(field_in_bytes(status, "VmHWM:"), Some(12 * 1024));
        assert_eq!(field_in_bytes(status, "VmPeak:"), None);
    }

    #[test]
    fn this_process_has_time_and_memory() {
        let id = std::process::id();
        assert!(cpu(id).is_some());
        let memory = memory(id).filter(|bytes| *bytes > 0);
        // The peak may be higher than the value that was read before.
        assert!(memory.is_some() && peak_memory(id) >= memory);
    }
}
