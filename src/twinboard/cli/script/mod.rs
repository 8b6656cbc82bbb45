//! Plays a scenario's script, and writes the report and the trace of that run. `twinboard run`,
//! `sim`, `replay`, `test` and `matrix` share this code; `script_run` is the place to begin.
//!
//! It may use `process`, but not the code of a command.

mod console_output;
pub(super) mod live_target;
pub(super) mod real_system;
pub(super) mod report_args;
pub(super) mod script_run;
pub(super) mod step_input;
pub(super) mod trace_files;
