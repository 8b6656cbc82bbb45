//! `twinboard watch`: shows and judges the traffic between real clients and running brokers.
//!
//! Each broker gets a cable in front of it. The packets are printed, and go into a ledger, which
//! gives the verdict at the end.

use std::io::{self, BufWriter, Write};
use std::net::{Ipv4Addr, SocketAddr};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, anyhow};
use clap::{Args, ValueEnum};
use crossbeam_channel::{Receiver, bounded, never, select};
use time::UtcOffset;
use twinboard_configuration::conf::mosquitto::address;
use twinboard_configuration::conf::secrets::{NOTICE, Secrets};
use twinboard_execution::report::format::{Format as _, WithoutSecrets};
use twinboard_execution::report::jsonl::Header;
use twinboard_execution::report::ladder::LiveLadder;
use twinboard_execution::report::{VerdictReport, entry_text};
use twinboard_execution::trace::Entry;
use twinboard_execution::trace::fact::{Conclusion, Fact};
use twinboard_execution::trace::wall_clock::WallClock;
use twinboard_execution::verdict::Note;
use twinboard_execution::verdict::ledger::Ledger;
use twinboard_execution::verdict::{is_quiet, judge};
use twinboard_execution::world::watch::WatchedBrokers;
use twinboard_messaging::broker::Address;
use twinboard_messaging::cable::CableCommand;
use twinboard_messaging::text::brief;

use super::overwriting::{CommandFiles, Inputs};
use super::process::output::{self, Escaping, errln};
use super::process::{signals, terminal};
use super::script::report_args::exit_code;
use super::script::step_input::read_lines;
use super::script::trace_files::{TraceFiles, TraceSink};
use crate::cli::watch_input::{HELP, WatchCommand};

/// How long messages may still arrive after the request to stop.
const GRACE_PERIOD: Duration = Duration::from_millis(2_500);
/// How often the program checks during that time whether all messages have arrived.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Put a proxy in front of running brokers, show the packets, cause faults, and print a verdict.
#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct Watch {
    /// The brokers, as host or host:port
    #[arg(required = true, value_name = "ADDRESS", value_parser = address)]
    addresses: Vec<Address>,
    /// Where the clients connect, once for each broker in order: a port of 127.0.0.1, or HOST:PORT with
    /// an address of this machine, such as 0.0.0.0:2883 for devices on the network (default: free ports)
    #[arg(long, value_name = "[HOST:]PORT", value_parser = listen_address)]
    listen: Vec<SocketAddr>,
    /// How to show the packets
    #[arg(long, value_enum, default_value_t = Format::Text)]
    format: Format,
    /// Start with this fault on all cables; may be repeated
    #[arg(long = "fault", value_name = "FAULT", value_parser = crate::cli::watch_input::fault)]
    faults: Vec<twinboard_messaging::cable::Fault>,
    #[command(flatten)]
    trace_files: TraceFiles,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Format {
    /// A line for each packet
    Text,
    /// A sequence diagram, with a column for each client and broker
    Ladder,
    /// JSON lines for `twinboard trace -`
    Json,
}

const AFTER_HELP: &str = "\
Ctrl-C or the input line `quit` ends the program and prints the verdict. The exit status is 0 when
every promise was kept, 1 when one was broken, and 3 when the verdict is incomplete: packets came
too fast to be recorded, and later ones are not judged. A message counts as lost when the broker
acknowledged it, and a subscriber did not get it although it was connected for two more seconds
and could receive it. You can enter commands while the program runs; `help` lists them.

Examples:
  twinboard watch localhost --listen 2883
  mosquitto_pub -p 2883 -t news -q 2 -m hello
  twinboard watch localhost:1883 --fault 'drop = { packet = \"PUBREC\" }' --format ladder
  twinboard watch localhost:1883 localhost:1884 --trace watch.jsonl --pcapng watch.pcapng";

fn listen_address(text: &str) -> Result<SocketAddr, String> {
    match text.trim().parse::<u16>() {
        Ok(port) => Ok((Ipv4Addr::LOCALHOST, port).into()),
        Err(_) if !text.contains(':') => {
            Err("write a port from 0 to 65535, or HOST:PORT".to_owned())
        }
        Err(_) => super::open::socket_address(text),
    }
}

impl Watch {
    pub(super) fn files(&self) -> CommandFiles<'_> {
        CommandFiles { inputs: Inputs::None, outputs: self.trace_files.outputs() }
    }
}

/// Watches the brokers until a signal or `quit`.
pub(crate) fn watch(watch: &Watch, offset: UtcOffset) -> anyhow::Result<ExitCode> {
    let names: Vec<_> = watch.addresses.iter().map(ToString::to_string).collect();
    let header = Header::new(&names.join(", "), offset.whole_seconds());
    let trace_sink = watch.trace_files.open(&header, &Secrets::default(), None, false)?;
    let (stop, stopped) = bounded(1);
    signals::on_stop(move || drop(stop))?;
    let brokers = start_cables(watch)?;
    let out = BufWriter::new(output::data());
    let mut out: Box<dyn Write> =
        if watch.format == Format::Json { Box::new(out) } else { Box::new(Escaping(out)) };
    let mut watcher = Watcher {
        printer: EntryPrinter::new(watch.format, &header, offset, &mut out)?,
        out,
        watched: brokers,
        ledger: Ledger::default(),
        trace_sink,
    };
    for fault in &watch.faults {
        watcher.apply(None, &CableCommand::Set(fault.clone()))?;
    }
    watcher.run(&read_lines()?, &stopped)?;
    watcher.finish()
}

/// Starts a cable for each broker, and tells the user where to connect the clients.
fn start_cables(watch: &Watch) -> anyhow::Result<WatchedBrokers> {
    let free_ports = std::iter::repeat(SocketAddr::from((Ipv4Addr::LOCALHOST, 0)));
    let listen = watch.listen.iter().copied().chain(free_ports);
    let cables: Vec<_> = watch.addresses.iter().cloned().zip(listen).collect();
    let brokers = WatchedBrokers::start(&cables).context("a cable cannot be started")?;
    for (name, address) in brokers.addresses() {
        errln!("watching {name}: connect clients to {address}");
        if !address.ip().is_loopback() {
            errln!(
                "warning: every device on the network can now reach {name}, as if it ran on this \
                 machine"
            );
        }
    }
    Ok(brokers)
}

struct Watcher {
    watched: WatchedBrokers,
    ledger: Ledger,
    trace_sink: TraceSink,
    printer: EntryPrinter,
    out: Box<dyn Write>,
}

impl Watcher {
    /// Handles packets and typed commands until `quit` or a signal, also after the input has ended.
    fn run(&mut self, lines: &Receiver<String>, stopped: &Receiver<()>) -> anyhow::Result<()> {
        let events = self.watched.events().clone();
        let no_lines = never();
        let mut lines = lines;
        loop {
            select! {
                recv(events) -> event => {
                    let event = event.context("the cables have ended unexpectedly")?;
                    let entries = self.watched.entries(event);
                    self.record(&entries)?;
                }
                recv(lines) -> line => match line.ok().as_deref().map(WatchCommand::parse) {
                    None => lines = &no_lines,
                    Some(Ok(WatchCommand::Quit)) => return Ok(()),
                    Some(Ok(command)) => self.execute(command)?,
                    Some(Err(why)) => errln!("{}", brief(why)),
                },
                recv(stopped) -> _ => return Ok(()),
            }
        }
    }

    fn execute(&mut self, command: WatchCommand) -> anyhow::Result<()> {
        match command {
            WatchCommand::Empty | WatchCommand::Quit => {}
            WatchCommand::Help => output::err_lines(&*HELP),
            WatchCommand::ListFaults => {
                for (name, cable) in self.watched.cables() {
                    for fault in cable.faults() {
                        errln!("{name}: {fault}");
                    }
                }
                self.watched.held().iter().for_each(|packet| errln!("held: {packet}"));
            }
            WatchCommand::Cable(index, command) => {
                if index.is_some_and(|index| index >= self.watched.addresses().count()) {
                    errln!("`watch` was not given that many addresses");
                    return Ok(());
                }
                self.apply(index, &command)?;
                errln!("done: {command}");
            }
        }
        Ok(())
    }

    fn apply(&mut self, index: Option<usize>, command: &CableCommand) -> anyhow::Result<()> {
        let entries = self.watched.apply(index, command);

        self.record(&entries)
    }

    /// Adds entries to the ledger and the files, and prints them.
    fn record(&mut self, entries: &[Arc<Entry>]) -> anyhow::Result<()> {
        for entry in entries {
            self.ledger.record(entry);
            self.trace_sink.record(entry);
            self.printer
                .entry(entry, &self.ledger.wall_clock, &mut self.out)
                .map_err(output_closed)?;
        }
        // While more events wait, flushing each line would only slow the output down.
        if self.watched.events().is_empty() {
            self.out.flush().map_err(output_closed)
        } else {
            Ok(())
        }
    }

    /// Waits up to `GRACE_PERIOD` for messages to arrive. Returns the time at which it stopped.
    fn await_last_messages(&mut self) -> anyhow::Result<Duration> {
        let deadline = Instant::now() + GRACE_PERIOD;
        let events = self.watched.events().clone();
        while Instant::now() < deadline {
            if events.is_empty() {
                self.ledger.advance_time(self.watched.now());
                if is_quiet(&self.ledger) {
                    break;
                }
            }
            if let Ok(event) = events.recv_timeout(POLL_INTERVAL) {
                let entries = self.watched.entries(event);
                self.record(&entries)?;
            }
        }
        // Only the events that wait now: with a message loop, new ones never end.
        let now = self.watched.now();
        for event in events.try_iter().take(events.len()) {
            let entries = self.watched.entries(event);
            self.record(&entries)?;
        }
        Ok(now)
    }

    /// Ends the trace, and prints the verdict.
    fn finish(mut self) -> anyhow::Result<ExitCode> {
        let now = self.await_last_messages()?;
        let is_settled = self.watched.cables().all(|(_, cable)| cable.is_clear());
        let conclusion = Fact::Concluded(Conclusion { is_settled, ..Conclusion::default() });
        let entry = self.watched.entry(now, conclusion.into());
        self.record(&[entry])?;
        let verdict = judge(&self.ledger, is_settled);
        let under_way = verdict.counts.under_way;
        let mut report = VerdictReport::from(&verdict);
        if under_way > 0 {
            let note = format!(
                "{under_way} deliveries were still in flight when `watch` ended; they do not \
                 count as lost"
            );
            report.notes.push(Note::Other(note));
        }
        report.notes.extend(self.watched.unreachable.values().map(Note::cause));
        self.trace_sink.finish();
        self.watched.stop();
        let text = report.text_within(&self.ledger.final_account(), terminal::width());
        self.printer.verdict(&text, &mut self.out).map_err(output_closed)?;
        Ok(exit_code(report.ruling))
    }
}

/// Prints entries in the chosen format.
enum EntryPrinter {
    Text(UtcOffset),
    Ladder(Box<LiveLadder>),
    Json(Box<WithoutSecrets<Header>>),
}

impl EntryPrinter {
    fn new(
        format: Format,
        header: &Header,
        offset: UtcOffset,
        out: &mut dyn Write,
    ) -> anyhow::Result<Self> {
        Ok(match format {
            Format::Text => Self::Text(offset),
            Format::Ladder => Self::Ladder(Box::new(LiveLadder::new(terminal::width()))),
            Format::Json => {
                let mut trace =
                    WithoutSecrets { format: header.clone(), secrets: Secrets::default() };
                trace.begin(out).map_err(output_closed)?;
                Self::Json(Box::new(trace))
            }
        })
    }

    fn entry(
        &mut self,
        entry: &Entry,
        wall_clock: &WallClock,
        out: &mut dyn Write,
    ) -> io::Result<()> {
        match self {
            Self::Text(_) if entry.event.is_fact() => Ok(()),
            Self::Text(offset) => {
                writeln!(out, "{}", entry_text::text(entry, wall_clock, *offset))
            }
            Self::Ladder(ladder) => out.write_all(ladder.add_entry(entry).as_bytes()),
            Self::Json(trace) => trace.entry(entry, out),
        }
    }

    fn verdict(&self, text: &str, out: &mut dyn Write) -> io::Result<()> {
        match self {
            // Standard output contains only JSON.
            Self::Json(_) => {
                errln!("note on the trace: {NOTICE}");
                output::stderr().write_all(text.as_bytes())?;
            }
            _ => write!(out, "\n{text}")?,
        }
        out.flush()
    }
}

fn output_closed(error: io::Error) -> anyhow::Error {
    anyhow!(error).context("standard output cannot be written")
}
