//! What `run`, `sim` and `replay` share: they play steps, and write reports and traces.
//!
//! It owns the run and its output files. It may use `process`, and no command.

mod console_output;
pub(super) mod live_target;
pub(super) mod real_system;
pub(super) mod report_args;
pub(super) mod script_run;
pub(super) mod step_input;
pub(super) mod trace_files;
