//! Reads the processor time and memory of a process from `/proc`, and raises the limit of open
//! files. The benchmarks measure brokers with it, and simulations watch their own memory. Without
//! `/proc`, time and memory are `None`.

use std::time::Duration;

pub(crate) struct Usage {
    /// User and system time so far. The resolution is usually 10 ms.
    pub cpu: Duration,
    /// The physical memory in bytes.
    pub memory: u64,
    /// Its highest value so far.
    pub peak_memory: u64,
}

#[cfg(target_os = "linux")]
pub(crate) fn of(id: u32) -> Option<Usage> {
    let process = procfs::process::Process::new(id.cast_signed()).ok()?;
    let (stat, status) = (process.stat().ok()?, process.status().ok()?);
    let ticks_per_second = u32::try_from(procfs::ticks_per_second()).ok()?;
    Some(Usage {
        cpu: Duration::from_secs(stat.utime + stat.stime) / ticks_per_second,
        memory: status.vmrss? * 1024,
        peak_memory: status.vmhwm? * 1024,
    })
}

#[cfg(not(target_os = "linux"))]
pub(crate) fn of(_id: u32) -> Option<Usage> {
    None
}

/// Raises this process's limit of open files as far as the system allows; child processes inherit
/// it. Returns the limit, or `None` if there is none.
pub(crate) fn open_files() -> Option<u64> {
    rlimit::increase_nofile_limit(u64::MAX).ok().filter(|limit| *limit < u64::MAX)
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    #[test]
    fn the_memory_of_this_process_has_what_it_has_filled() {
        let filled = std::hint::black_box(vec![1_u8; 20_000_000]);
        let usage = super::of(std::process::id()).expect("/proc");
        assert!(usage.memory >= filled.len() as u64 && usage.peak_memory >= usage.memory);
    }
}
