//! Tests of `twinboard check`. Each file has one subject.

mod advice;
mod advice_in_mosquitto;
mod agreement_with_runs;
mod assumptions;
mod command;
mod common_problems;
mod compose_files;
mod containers_and_services;
mod fix_flags;
mod following_advice;
mod loops;
mod losing_limits;
mod missing_files;
mod old_versions;
mod output_layout;
mod repetition;
mod rule_removals;
mod self_consistency;
mod startup_errors;
