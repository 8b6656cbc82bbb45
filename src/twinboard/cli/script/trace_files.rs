//! Implements `--trace` and `--pcapng` for all commands that have them.

use std::path::PathBuf;
use std::sync::Arc;

use clap::Args;
use parking_lot::Mutex;
use twinboard_configuration::conf::secrets::{NOTICE, Secrets};
use twinboard_execution::report::format::WithoutSecrets;
use twinboard_execution::report::history::RunHistory;
use twinboard_execution::report::jsonl::Header;
use twinboard_execution::report::pcapng::PcapNg;
use twinboard_execution::report::recorder::Recorder;
use twinboard_execution::trace::{Entry, EntryHandler};

use crate::cli::overwriting::Output;
use crate::cli::process::output::errln;

/// Options for the files that a trace is written to during a run.
#[derive(Debug, Args)]
pub(crate) struct TraceFiles {
    /// Write the trace to this file, as JSON lines for `twinboard trace`
    #[arg(long, value_name = "FILE")]
    trace: Option<PathBuf>,
    /// Write all packets to this file, for Wireshark
    #[arg(long, value_name = "FILE")]
    pcapng: Option<PathBuf>,
}

/// Writes the entries of a run to its files and its history. Clones share them.
#[derive(Clone)]
pub(crate) struct TraceSink(Arc<Mutex<SinkState>>);

struct SinkState {
    recorders: Vec<Recorder>,
    history: Option<RunHistory>,
}

impl TraceFiles {
    pub(in crate::cli) fn outputs(&self) -> Vec<Output<'_>> {
        vec![("--trace", self.trace.as_deref()), ("--pcapng", self.pcapng.as_deref())]
    }

    /// Creates the files. If they are `blocking`, the run waits while a file is slow, which only
    /// simulated time can do.
    pub(crate) fn open(
        &self,
        header: &Header,
        secrets: &Secrets,
        history: Option<RunHistory>,
        blocking: bool,
    ) -> anyhow::Result<TraceSink> {
        let mut recorders = Vec::new();
        if let Some(path) = &self.trace {
            let format = WithoutSecrets { format: header.clone(), secrets: secrets.clone() };
            recorders.push(Recorder::start(path, Box::new(format), blocking)?);
        }
        if let Some(path) = &self.pcapng {
            let format = PcapNg::new(&header.scenario);
            let format = WithoutSecrets { format, secrets: secrets.clone() };
            recorders.push(Recorder::start(path, Box::new(format), blocking)?);
        }
        Ok(TraceSink(Arc::new(Mutex::new(SinkState { recorders, history }))))
    }
}

impl TraceSink {
    /// The function that a world calls with each entry; none when entries are not recorded.
    pub(crate) fn listener(&self) -> Option<EntryHandler> {
        let state = self.0.lock();
        if state.recorders.is_empty() && state.history.is_none() {
            return None;
        }
        let trace_sink = self.clone();
        Some(Box::new(move |entry| trace_sink.record(entry)))
    }

    pub(crate) fn record(&self, entry: &Arc<Entry>) {
        let mut state = self.0.lock();
        state.recorders.iter_mut().for_each(|recorder| recorder.record(entry));
        if let Some(history) = &mut state.history {
            history.record(entry);
        }
    }

    /// Closes the files and returns the history. Later entries are ignored. Reports incomplete
    /// files on standard error.
    pub(crate) fn finish(&self) -> Option<RunHistory> {
        let (recorders, history) = {
            let mut state = self.0.lock();
            (std::mem::take(&mut state.recorders), state.history.take())
        };
        if !recorders.is_empty() {
            errln!("note on the trace: {NOTICE}");
        }
        for recorder in recorders {
            if let Err(error) = recorder.finish() {
                errln!("twinboard: the trace is incomplete: {error}");
            }
        }
        history
    }
}
