//! Starts a live world on free ports, with its state in a folder of the test.

use std::path::Path;

use time::UtcOffset;
use twinboard_configuration::system::System;
use twinboard_execution::world::RunningWorld;
use twinboard_execution::world::live::data::Data;
use twinboard_execution::world::live::{self, Options, PortChoice};

pub fn start(system: System, data: &Path) -> RunningWorld {
    start_with(system, data, || {})
}

/// Starts a live world that calls `changed` after each snapshot.
pub fn start_with(
    system: System,
    data: &Path,
    changed: impl Fn() + Send + 'static,
) -> RunningWorld {
    let options = Options { changed: Box::new(changed), ..options(&system, data) };
    live::start(system, options).expect("threads and ports")
}

/// Starts a live world at the ports of its config files.
#[cfg(target_os = "linux")]
pub fn start_at_own_ports(system: System, data: &Path) -> RunningWorld {
    let options = Options { ports: PortChoice::Conf, ..options(&system, data) };
    live::start(system, options).expect("threads and ports")
}

pub fn options(system: &System, data: &Path) -> Options {
    let data = Data::new(Some(data), &system.name).expect("a data folder");
    let program = env!("CARGO_BIN_EXE_twinboard").into();
    Options { ports: PortChoice::Free, ..Options::new(data, program, UtcOffset::UTC) }
}
