//! Reads the processor time and memory of a process from `/proc`, and raises the limit of open
//! files. The benchmarks measure brokers with it, and simulations watch their own memory. Without
//! `/proc`, time and memory are `None`.

use std::time::Duration;

/// The physical memory of a process, in bytes.
pub(crate) struct Memory {
    pub now: u64,
    pub peak: u64,
}

/// The user and system time of a process so far. The resolution is usually 10 ms.
#[cfg(target_os = "linux")]
pub(crate) fn cpu(id: u32) -> Option<Duration> {
    let stat = procfs::process::Process::new(id.cast_signed()).ok()?.stat().ok()?;
    let ticks_per_second = u32::try_from(procfs::ticks_per_second()).ok()?;
    Some(Duration::from_secs(stat.utime + stat.stime) / ticks_per_second)
}

#[cfg(target_os = "linux")]
pub(crate) fn memory(id: u32) -> Option<Memory> {
    let status = procfs::process::Process::new(id.cast_signed()).ok()?.status().ok()?;
    Some(Memory { now: status.vmrss? * 1024, peak: status.vmhwm? * 1024 })
}

#[cfg(not(target_os = "linux"))]
pub(crate) fn cpu(_id: u32) -> Option<Duration> {
    None
}

#[cfg(not(target_os = "linux"))]
pub(crate) fn memory(_id: u32) -> Option<Memory> {
    None
}

/// Raises this process's limit of open files as far as the system allows; child processes inherit
/// it. Returns the limit, or `None` if there is none.
pub(crate) fn open_files() -> Option<u64> {
    rlimit::increase_nofile_limit(u64::MAX).ok().filter(|limit| *limit < u64::MAX)
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::io::{BufRead, BufReader};
    use std::process::{Command, Stdio};

    #[test]
    fn the_memory_of_this_process_has_what_it_has_filled() {
        let filled = std::hint::black_box(vec![1_u8; 20_000_000]);
        let memory = super::memory(std::process::id()).expect("/proc");
        assert!(memory.now >= filled.len() as u64 && memory.peak >= memory.now);
    }

    /// The shell counts, which takes user time, and opens a file, which takes system time.
    #[test]
    fn the_processor_time_of_a_shell_is_what_its_command_times_prints() {
        let script = "for ((n = 0; n < 30000; n++)); do : </dev/null; done; times; read; times";
        let mut shell = Command::new("bash");
        shell.args(["-c", script]).env("LC_ALL", "C").stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut shell = shell.spawn().expect("bash");
        // Each second line has the shell's own two times, as in `0m0.112s 0m0.048s`.
        let mut lines = BufReader::new(shell.stdout.take().expect("a pipe")).lines().step_by(2);
        let mut next_sum = || -> f64 {
            let line = lines.next().expect("a line").expect("a text");
            let seconds = |time: &str| time["0m".len()..].trim_end_matches('s').parse::<f64>();
            line.split_whitespace().map(|time| seconds(time).expect(time)).sum()
        };
        let before = next_sum();
        let cpu = super::cpu(shell.id()).expect("/proc").as_secs_f64();
        shell.wait().expect("its end");
        let after = next_sum();
        // `/proc` rounds each of the two times to 10 ms, and the shell to 1 ms.
        assert!((before - 0.022..after + 0.002).contains(&cpu), "{before} {cpu} {after}");
    }
}
