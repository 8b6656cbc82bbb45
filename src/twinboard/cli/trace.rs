//! `twinboard trace`: shows a file that `--trace` wrote. The entries are read one by one, and
//! printed as lines or as a ladder, or written for Wireshark. For `--paths` and `--verdict` they go
//! into a ledger.

use std::fs::File;
use std::io::{self, BufRead, BufReader, BufWriter, ErrorKind, Seek, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, anyhow, bail};
use clap::Args;
use time::UtcOffset;
use twinboard_configuration::conf::secrets::{NOTICE, Secrets};
use twinboard_execution::report::format::{Format, WithoutSecrets};
use twinboard_execution::report::jsonl::{ReadError, Reader};
use twinboard_execution::report::ladder::Measures;
use twinboard_execution::report::pcapng::PcapNg;
use twinboard_execution::report::{self, VerdictReport, message_path};
use twinboard_execution::trace::wall_clock::WallClock;
use twinboard_execution::trace::{Entry, Event};
use twinboard_execution::verdict::LOST_AFTER;
use twinboard_execution::verdict::judge;
use twinboard_execution::verdict::ledger::{Ledger, MessageKey};
use twinboard_messaging::mqtt::{Filter, Topic};
use twinboard_messaging::os::private;

use super::overwriting::{CommandFiles, Inputs};
use super::process::output::{self, Escaping, errln};
use super::process::terminal;
use super::script::report_args::exit_code;

/// Show a trace written with --trace: as lines, unless another form is chosen.
#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct Trace {
    /// The file; `-` for standard input
    file: PathBuf,
    /// Draw the trace as a sequence diagram
    #[arg(long)]
    ladder: bool,
    /// Show the path of every message: where it entered, each hop, each packet, each outcome
    #[arg(long, alias = "passports")]
    paths: bool,
    /// Show the path of this message; --paths shows the numbers
    #[arg(long, alias = "passport", value_name = "N")]
    path: Option<u64>,
    /// Print the verdict; the exit status is 1 when a promise was broken, 3 when packets are
    /// missing in the trace
    #[arg(long)]
    verdict: bool,
    /// Write the packets to this file, for Wireshark
    #[arg(long, value_name = "OUT")]
    pcapng: Option<PathBuf>,
    /// Show only packets and messages whose topic matches this filter
    #[arg(long, value_name = "FILTER", value_parser = filter)]
    topic: Option<Filter>,
}

const AFTER_HELP: &str = "\
Examples:
  twinboard run counting --trace run.jsonl
  twinboard trace run.jsonl --ladder --topic 'count/#'
  twinboard trace run.jsonl --pcapng run.pcapng && wireshark run.pcapng";

pub(super) fn filter(text: &str) -> Result<Filter, String> {
    Filter::parse(text).map_err(|error| error.to_string())
}

pub(crate) fn trace(trace: &Trace) -> anyhow::Result<ExitCode> {
    // From a pipe, entries may still come: each line is shown at once.
    let buffer_size = if trace.file.is_file() { 1 << 16 } else { 0 };
    let mut out = Escaping(BufWriter::with_capacity(buffer_size, output::data().lock()));
    let shown = trace.show(&mut out);
    let is_broken_pipe = |error: &io::Error| error.kind() == ErrorKind::BrokenPipe;
    match shown.and_then(|status| Ok(out.flush().map(|()| status)?)) {
        // The reader of a pipe, such as `head`, may end first.
        Err(error) if error.downcast_ref::<io::Error>().is_some_and(is_broken_pipe) => {
            Ok(ExitCode::SUCCESS)
        }
        other => other,
    }
}

impl Trace {
    pub(super) fn files(&self) -> CommandFiles<'_> {
        let inputs = Inputs::Arguments(vec![&self.file]);
        CommandFiles { inputs, outputs: vec![("--pcapng", self.pcapng.as_deref())] }
    }

    fn show(&self, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
        let name = self.file.display();
        let mut painter = None;
        let from: Box<dyn BufRead> = if self.ladder {
            let mut file = open_seekable(&self.file)?;
            painter = Some(self.measure(&file)?.painter(terminal::width()));
            file.rewind()?;
            Box::new(BufReader::new(file))
        } else {
            open(&self.file)?
        };
        let mut reader = Reader::new(from).with_context(|| name.to_string())?;
        let header = reader.header().clone();
        let offset = UtcOffset::from_whole_seconds(header.utc_offset_s).unwrap_or(UtcOffset::UTC);
        let mut ledger = if self.needs_ledger() { Some(Ledger::default()) } else { None };
        let pcapng = self.pcapng.as_deref().map(|out| Pcap::create(out, &header.scenario));
        let mut pcapng = pcapng.transpose()?;
        let prints_lines = !self.needs_ledger() && !self.ladder && self.pcapng.is_none();
        let mut is_complete = true;
        let mut wall_clock = WallClock::default();
        for entry in reader.by_ref() {
            let entry = match entry {
                Ok(entry) => Arc::new(entry),
                Err(error @ ReadError::Truncated { .. }) => {
                    errln!("{name}: {error}");
                    is_complete = false;
                    break;
                }
                Err(error) => return Err(anyhow!(error).context(name.to_string())),
            };
            wall_clock.record(&entry);
            if let Some(ledger) = &mut ledger {
                ledger.record(&entry);
            }
            if let Some(pcapng) = &mut pcapng {
                pcapng.entry(&entry)?;
            }
            if self.is_selected(&entry) && !entry.event.is_fact() {
                if let Some(painter) = &mut painter {
                    out.write_all(painter.draw(&entry).as_bytes())?;
                } else if prints_lines {
                    writeln!(out, "{}", report::entry_text::text(&entry, &wall_clock, offset))?;
                }
            }
        }
        if let Some(pcapng) = pcapng {
            pcapng.finish()?;
        }
        match ledger {
            Some(ledger) => self.show_paths_and_verdict(ledger, is_complete, offset, out),
            None => Ok(ExitCode::SUCCESS),
        }
    }

    /// Prints what is known only at the end. `is_complete` is false if the file was cut off.
    fn show_paths_and_verdict(
        &self,
        mut ledger: Ledger,
        is_complete: bool,
        offset: UtcOffset,
        out: &mut dyn Write,
    ) -> anyhow::Result<ExitCode> {
        let verdict = if !self.verdict {
            None
        } else if let Some(verdict) = ledger.final_verdict() {
            Some(VerdictReport::from(&*verdict))
        } else {
            Some(VerdictReport::from(&judge(&ledger, is_complete)))
        };
        // No packet follows a complete trace, so enough time passes for missing ones to be lost.
        let extra_time = if is_complete { 2 * LOST_AFTER } else { Duration::ZERO };
        ledger.advance_time(ledger.now() + extra_time);
        if let Some(number) = self.path {
            let Some(path) = message_path::text(&ledger, MessageKey(number), offset) else {
                bail!("there is no message {number}: --paths lists the numbers");
            };
            out.write_all(path.as_bytes())?;
        }
        if self.paths {
            let is_selected =
                |topic: &Topic| self.topic.as_ref().is_none_or(|filter| filter.matches(topic));
            for path in message_path::texts(&ledger, offset, is_selected) {
                out.write_all(path.as_bytes())?;
            }
        }
        let Some(verdict) = verdict else { return Ok(ExitCode::SUCCESS) };
        if self.paths {
            out.write_all(verdict.ladders_text().as_bytes())?;
        }
        let account = ledger.final_account();
        out.write_all(verdict.text_within(&account, terminal::width()).as_bytes())?;
        Ok(exit_code(verdict.ruling))
    }

    /// Reads the file for the first time, to know how wide the ladder is.
    fn measure(&self, file: &File) -> anyhow::Result<Measures> {
        let name = self.file.display();
        let mut measures = Measures::default();
        for entry in Reader::new(BufReader::new(file)).with_context(|| name.to_string())? {
            match entry {
                Ok(entry) if self.is_selected(&entry) => measures.add_entry(&entry),
                Ok(_) => {}
                Err(ReadError::Truncated { .. }) => break,
                Err(error) => return Err(anyhow!(error).context(name.to_string())),
            }
        }
        Ok(measures)
    }

    fn needs_ledger(&self) -> bool {
        self.verdict || self.paths || self.path.is_some()
    }

    /// Whether `--topic` lets this entry through.
    fn is_selected(&self, entry: &Entry) -> bool {
        let Some(filter) = &self.topic else { return true };
        match &entry.event {
            Event::Packet(packet) => packet.topic().is_some_and(|topic| filter.matches(topic)),
            Event::Broker { .. } | Event::Program { .. } => false,
            _ => true,
        }
    }
}

fn open(path: &Path) -> anyhow::Result<Box<dyn BufRead>> {
    if path == Path::new("-") {
        return Ok(Box::new(BufReader::new(io::stdin())));
    }
    let file = File::open(path).with_context(|| format!("{} cannot be read", path.display()))?;
    Ok(Box::new(BufReader::new(file)))
}

/// Opens a file that is read twice. Standard input and pipes are copied to a temporary file.
fn open_seekable(path: &Path) -> anyhow::Result<File> {
    if path.is_file() {
        return File::open(path).with_context(|| format!("{} cannot be read", path.display()));
    }
    let mut copy = tempfile::tempfile().context("no temporary file can be made")?;
    io::copy(&mut open(path)?, &mut copy)
        .with_context(|| format!("{} cannot be copied", path.display()))?;
    copy.rewind()?;
    Ok(copy)
}

/// The file of `--pcapng`. Its errors name its path.
struct Pcap {
    path: PathBuf,
    file: io::BufWriter<File>,
    format: WithoutSecrets<PcapNg>,
}

impl Pcap {
    fn create(path: &Path, scenario: &str) -> anyhow::Result<Self> {
        let path = path.to_owned();
        errln!("note on the capture: {NOTICE}");
        // An older trace may have tokens.
        let mut format =
            WithoutSecrets { format: PcapNg::new(scenario), secrets: Secrets::default() };
        let created = private::create(&path).and_then(|file| {
            let mut file = io::BufWriter::new(file);
            format.begin(&mut file).map(|()| file)
        });
        let file = created.with_context(|| format!("{} cannot be written", path.display()))?;
        Ok(Self { path, file, format })
    }

    fn entry(&mut self, entry: &Entry) -> anyhow::Result<()> {
        let written = self.format.entry(entry, &mut self.file);
        written.with_context(|| format!("{} cannot be written", self.path.display()))
    }

    fn finish(mut self) -> anyhow::Result<()> {
        self.file.flush().with_context(|| format!("{} cannot be written", self.path.display()))
    }
}
