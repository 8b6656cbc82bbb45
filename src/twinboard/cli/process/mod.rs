//! Connects the commands to their process: signals, panics, the terminal, standard output, and the
//! log of `twinboard broker`. Nothing here depends on the code of a command.

pub(super) mod admission;
pub(super) mod crash;
pub(super) mod log;
pub(super) mod long_run;
pub(super) mod output;
pub(super) mod signals;
pub(super) mod terminal;
