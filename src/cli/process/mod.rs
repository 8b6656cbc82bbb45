//! What belongs to the process and to no command: signals, the terminal, output, the log. It uses no command.

pub(super) mod admission;
pub(super) mod crash;
pub(super) mod log;
pub(super) mod long_run;
pub(super) mod output;
pub(super) mod signals;
pub(super) mod terminal;
