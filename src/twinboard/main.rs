//! The `twinboard` executable. It only chooses the allocator: the commands are in `cli`.

use std::process::ExitCode;

/// A broker that was flooded gives its memory back to the system within seconds; glibc's allocator
/// keeps nearly all of it.
#[cfg(all(target_os = "linux", feature = "jemalloc"))]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

fn main() -> ExitCode {
    twinboard::executables::run()
}
