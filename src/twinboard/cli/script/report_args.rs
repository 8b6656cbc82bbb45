//! Implements `--format`, `--output` and `--paths` for `twinboard run`, `sim`, `replay` and `test`:
//! writes the report of a run, and chooses the exit status.
//!
//! JSON, HTML and `--paths` show single messages. Only for them is the history of the run kept in
//! memory.

use std::fs::File;
use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::Context;
use clap::{Args, ValueEnum};
use time::UtcOffset;
use twinboard_configuration::conf::secrets::NOTICE;
use twinboard_configuration::system::System;
use twinboard_execution::report::detail::{Detail, Topology};
use twinboard_execution::report::history::RunHistory;
use twinboard_execution::report::jsonl::Header;
use twinboard_execution::report::{self, Report, html, junit, message_path};
use twinboard_execution::verdict::Ruling;

use super::real_system::RealSystem;
use super::trace_files::{TraceFiles, TraceSink};
use crate::cli::overwriting::Output;
use crate::cli::process::output::{self, errln};
use crate::cli::process::terminal;

/// Options for the report and the trace of a run.
#[derive(Debug, Args)]
pub(in crate::cli) struct ReportArgs {
    /// Format of the report; progress goes to standard error
    #[arg(long = "format", alias = "report", value_name = "FORMAT", value_enum, default_value_t = Format::Text)]
    report: Format,
    /// Write the report to this file instead of standard output
    #[arg(long, value_name = "FILE")]
    output: Option<PathBuf>,
    /// Before the report, print the path of every message, and the packets of each violation
    #[arg(long, alias = "passports")]
    paths: bool,
    #[command(flatten)]
    trace_files: TraceFiles,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(in crate::cli) enum Format {
    /// A table for the terminal
    Text,
    /// JSON with all details
    Json,
    /// Test cases for Jenkins and GitLab
    Junit,
    /// A page with diagrams, also for printing
    Html,
}

impl ReportArgs {
    pub(in crate::cli) fn outputs(&self) -> Vec<Output<'_>> {
        let mut outputs = self.trace_files.outputs();
        outputs.push(("--output", self.output.as_deref()));
        outputs
    }

    pub(in crate::cli) fn is_text(&self) -> bool {
        self.report == Format::Text
    }

    /// Whether the report is text on standard output, with nothing before it.
    pub(in crate::cli) fn is_text_for_terminal(&self) -> bool {
        self.is_text() && self.output.is_none() && !self.paths
    }

    /// Creates the trace files of a run; `offset` is that of local time. A run in simulated time
    /// has none: its files have UTC times, so that they are the same on every machine.
    pub(in crate::cli) fn trace_sink(
        &self,
        system: &System,
        offset: Option<UtcOffset>,
    ) -> anyhow::Result<TraceSink> {
        // Other reports do not contain the history.
        let needs_history = self.paths || matches!(self.report, Format::Json | Format::Html);
        let history = if needs_history { Some(RunHistory::default()) } else { None };
        let header = Header::new(&system.name, offset.map_or(0, UtcOffset::whole_seconds));
        let is_simulated = offset.is_none();
        self.trace_files.open(&header, &system.secrets(), history, is_simulated)
    }

    /// Writes the report. The exit status is 0 when all expectations were met, 1 when not, 3 when
    /// packets are missing in the trace.
    pub(in crate::cli) fn show(
        &self,
        mut report: Report,
        system: &System,
        real: &RealSystem,
        history: Option<RunHistory>,
        offset: UtcOffset,
    ) -> anyhow::Result<ExitCode> {
        real.judge(&mut report);
        let width = if self.output.is_none() { terminal::width() } else { None };
        self.write(&mut report, system, history, offset, |format, report| match format {
            Format::Text => {
                format!("{}{}\n", report.text_within(width).trim_end(), real.caveat())
            }
            Format::Json => report::json(report),
            Format::Junit => junit::xml(report),
            Format::Html => html::page(report, offset),
        })?;
        Ok(exit_code(report.ruling()))
    }

    /// Fails if the report cannot be written. An old report stays until there is a new one.
    pub(in crate::cli) fn check_output(&self) -> anyhow::Result<()> {
        let Some(path) = &self.output else { return Ok(()) };
        let checked = match path.symlink_metadata() {
            // A named pipe is not opened: its reader would take that for an empty report.
            Ok(found) if !found.is_file() && !found.is_dir() => Ok(()),
            Ok(_) => File::options().append(true).open(path).map(drop),
            Err(_) => File::create_new(path).map(drop).and_then(|()| std::fs::remove_file(path)),
        };
        checked.with_context(|| format!("{} cannot be written", path.display()))
    }

    /// Adds the history to a report, and writes what `render` makes of it, without secrets.
    pub(in crate::cli) fn write(
        &self,
        report: &mut Report,
        system: &System,
        history: Option<RunHistory>,
        offset: UtcOffset,
        render: impl FnOnce(Format, &Report) -> String,
    ) -> anyhow::Result<()> {
        if self.report != Format::Text {
            let topology = Topology::of(system);
            report.detail =
                history.as_ref().map(|history| Detail::new(&system.title, topology, history));
        }
        let mut secrets = report.secrets.clone();
        let mut text = secrets.hide_in_report(&render(self.report, report));
        let mut paths = String::new();
        if let Some(mut history) = history
            && self.paths
        {
            // Whether a message is lost also depends on the time after the last packet.
            history.ledger.advance_time(Duration::from_secs_f64(report.seconds));
            paths.extend(message_path::texts(&history.ledger, offset, |_| true));
            paths += &report.verdict.ladders_text();
        }
        let paths = secrets.hide_in_report(&paths);
        if self.output.is_some() || !self.is_text() {
            errln!("note on the report: {NOTICE}");
        }
        match self.report {
            Format::Text => text = paths + &text,
            // Standard output contains only the report.
            _ => output::err_lines(paths),
        }
        match &self.output {
            None if self.is_text() => output::stdout().write_all(text.as_bytes())?,
            None => output::data().write_all(text.as_bytes())?,
            Some(file) => std::fs::write(file, text)
                .with_context(|| format!("{} cannot be written", file.display()))?,
        }
        if report.ruling() == Ruling::Incomplete {
            terminal::note_slow_build();
        }
        Ok(())
    }
}

/// The exit status for a verdict.
pub(in crate::cli) fn exit_code(ruling: Ruling) -> ExitCode {
    match ruling {
        Ruling::Kept => ExitCode::SUCCESS,
        Ruling::Broken => ExitCode::FAILURE,
        Ruling::Incomplete => ExitCode::from(3),
    }
}
