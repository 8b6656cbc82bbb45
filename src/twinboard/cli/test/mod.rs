//! `twinboard test`: tests whether the user's MQTT program or device survives failures.
//!
//! The [`Tester`] decides what to do next, and judges the client. This file turns the options into
//! its plan, starts a temporary broker and the program, passes snapshots to the tester and its
//! steps back, and prints the results.

mod scripts;
mod temp_folder;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, anyhow, bail};
use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
use clap::{ArgGroup, Args};
use crossbeam_channel::bounded;
use strum::IntoEnumIterator;
use twinboard_configuration::conf::scenario::SCENARIO_FILE;
use twinboard_configuration::files::discover::add_env_file_to;
use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::system::{HostName, NodeName};
use twinboard_execution::report::{self, Report, trials};
use twinboard_execution::run::player::{ScriptTarget, WaitFor};
use twinboard_execution::run::trials::{
    Next, PROGRAM, Plan, Subject, TestRuling, Tester, Trial, Who,
};
use twinboard_execution::world::live::data::Data;
use twinboard_execution::world::live::{self, Options};
use twinboard_messaging::mqtt::{Message, QoS, Topic};
use twinboard_messaging::net::{self, BindError};

use time::UtcOffset;

use super::open;
use super::overwriting::{CommandFiles, Inputs};
use super::process::output::{self, errln};
use super::process::{signals, terminal};
use super::script::live_target::LiveTarget;

use self::temp_folder::TempFolder;
use super::script::report_args::{Format, ReportArgs};
use super::script::script_run::{ScriptRun, print_output};

/// The name of the broker's host in the generated scenario.
const BOARD: &str = "broker";

/// Test whether your program survives restarts and network failures.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("client").required(true).args(["command", "listen"])), after_help = AFTER_HELP)]
#[command(
    override_usage = "twinboard test [OPTIONS] -- <COMMAND>...\n       twinboard test [OPTIONS] --listen <HOST:PORT>"
)]
pub(crate) struct Test {
    /// The program and its arguments, after `--`
    #[arg(last = true)]
    command: Vec<String>,
    /// The port of the broker on this machine
    #[arg(long, default_value_t = 1883, conflicts_with = "listen", value_parser = clap::value_parser!(u16).range(1..))]
    port: u16,
    /// Start the program again when it ends, as systemd or Docker would
    #[arg(long, conflicts_with = "listen")]
    restart: bool,
    /// Test the device that connects to this address of this machine, instead of a program
    #[arg(long, value_name = "HOST:PORT", value_parser = open::socket_address)]
    listen: Option<SocketAddr>,
    /// Play only these trials
    #[arg(long, value_name = "TRIAL", value_parser = trial_parser(), value_delimiter = ',')]
    only: Vec<Trial>,
    /// Also play the trial `payloads`, which publishes unexpected messages that the program will act on
    #[arg(long, value_name = "TRIAL", value_parser = PossibleValuesParser::new([Trial::Payloads.name()]).map(|_| Trial::Payloads))]
    with: Option<Trial>,
    /// Leave these trials out
    #[arg(long, value_name = "TRIAL", value_parser = trial_parser(), value_delimiter = ',', hide_possible_values = true)]
    skip: Vec<Trial>,
    /// A command that the program answers, such as lamp/set=ON. It is sent again after each failure. The trial
    /// `pubrel` sends it with QoS 2, and the trial `payloads` uses its topic
    #[arg(long, value_name = "TOPIC=PAYLOAD", value_parser = message)]
    send: Option<Message>,
    /// Wait at least this long for a program that retries, wakes up or publishes rarely
    #[arg(long, value_name = "SECONDS", value_parser = clap::value_parser!(u64).range(1..=86_400))]
    patience: Option<u64>,
    #[command(flatten)]
    report_args: ReportArgs,
}

const AFTER_HELP: &str = "\
Twinboard starts a broker and your program, learns what the program does, and then plays a fixed set of
trials. The program finds the broker by the environment variables MQTT_HOST and MQTT_PORT, or at
localhost:1883. Any login is accepted. The exit status is 1 if a trial has failed, and 3 if none was decided.

Your program gets only the messages that you ask for. With `--with payloads` or `--only payloads`, it gets
unexpected messages on the topics to which it subscribes, and will act on them. The test names these topics
before its first trial.

Examples:
  twinboard test -- python3 lamp.py
  twinboard test --send lamp/set=ON --with payloads -- python3 lamp.py
  twinboard test --restart --skip silence -- node index.js
  twinboard test --listen 0.0.0.0:1883";

fn trial_parser() -> impl TypedValueParser<Value = Trial> {
    let names = Trial::iter().map(|trial| PossibleValue::new(trial.name()).help(trial.to_string()));
    PossibleValuesParser::new(names)
        .try_map(|name| Trial::iter().find(|trial| trial.name() == name).ok_or("no such trial"))
}

fn message(text: &str) -> Result<Message, String> {
    let (topic, payload) =
        text.split_once('=').ok_or("write a topic, `=` and a payload, such as lamp/set=ON")?;
    let topic = Topic::parse(topic).map_err(|error| error.to_string())?;
    Ok(Message::new(topic, payload.to_owned(), QoS::AtLeastOnce, false))
}

pub(crate) fn test(test: &Test, offset: UtcOffset) -> anyhow::Result<ExitCode> {
    let mut tester = Tester::new(test.plan()?);
    test.report_args.check_output()?;
    let mut system = open::system(&test.folder(&test.addresses()?), &[], &open::host_name())?;
    // A program reads `.env` in the working directory, or beside its script.
    let script_folders = test.command.iter().filter_map(|word| Path::new(word).parent());
    for folder in script_folders.chain([Path::new(".")]) {
        add_env_file_to(Arc::make_mut(&mut system.secrets_of_originals), folder);
    }
    let folder =
        TempFolder::new_in(&std::env::temp_dir()).context("the broker needs a temporary folder")?;
    let data = Data::new(Some(folder.path()), &system.name).map_err(|error| anyhow!(error))?;
    let trace_sink = test.report_args.trace_sink(&system, Some(offset))?;
    let options = Options {
        entries: trace_sink.listener(),
        allows_commands: true,
        has_one_client: true,
        ..Options::new(data, open::program_path()?, offset)
    };
    let (stop, stopped) = bounded(1);
    signals::on_stop(move || drop(stop))?;
    let live = live::start(system.clone(), options).context("the broker cannot be started")?;
    if let Some(address) = test.listen {
        errln!("Connect your device to {address}. Any login is accepted.");
    }
    let mut target = LiveTarget { live: &live, stopped, started: Instant::now() };
    let played = play(&mut target, &mut tester, test.report_args.is_text_for_terminal());
    // Before the end of the world, so that the shutdown is not part of the trace.
    let history = trace_sink.finish();
    live.end();
    let (mut report, remaining_text) = played?;
    let results = &tester.results;
    test.report_args.write(
        &mut report,
        &system,
        history,
        offset,
        |format, report| match format {
            Format::Text => remaining_text,
            Format::Json => report::json(report),
            Format::Junit => trials::junit(report, results, &tester.plan.trials),
            Format::Html => trials::page(report, results, offset),
        },
    )?;
    Ok(match results.ruling() {
        TestRuling::Passed => ExitCode::SUCCESS,
        TestRuling::Failed | TestRuling::Interrupted | TestRuling::Error => ExitCode::FAILURE,
        TestRuling::NotDecided | TestRuling::Incomplete => ExitCode::from(3),
    })
}

/// Plays the trials, and prints each outcome when it is known. Returns the report, and the text of
/// it that is still to be written. With `prints_to_stdout`, the lines so far have gone to standard
/// output, so that text has only the rest.
fn play(
    target: &mut LiveTarget<'_>,
    tester: &mut Tester,
    prints_to_stdout: bool,
) -> anyhow::Result<(Report, String)> {
    let spinner = terminal::spinner();
    let mut run = ScriptRun::begin(target, None)?;
    if let Some(why) = run.player.start_error() {
        bail!(why);
    }
    let mut snapshot_received_at = Instant::now();
    let mut printed = 0;
    while !tester.is_done() {
        if run.player.target.end_reason().is_some() {
            tester.interrupt();
            break;
        }
        let now = run.player.snapshot.now + snapshot_received_at.elapsed();
        let next = tester.next(&run.player.snapshot, now);
        for line in trials::lines(&tester.results).split_off(printed) {
            let print = if prints_to_stdout { output::out_wrapped } else { output::err_wrapped };
            let line = tester.results.secrets(&run.player.snapshot).hide_in_report(&line);
            spinner.suspend(|| print(&(line + "\n")));
            printed += 1;
        }
        spinner.set_prefix(tester.progress(now));
        if let Next::Send(step) = next {
            run.add_step(step.to_string(), None);
            run.player.commands_sent += 1;
            run.player.target.request(step.request(&tester.plan.subject))?;
        } else if let Some(snapshot) =
            run.player.target.next_snapshot(Tester::TICK, WaitFor::Change)?
        {
            run.player.snapshot = snapshot;
            snapshot_received_at = Instant::now();
        }
    }
    spinner.finish_and_clear();
    let snapshot = Arc::clone(&run.player.snapshot);
    tester.results.diagnoses = Arc::clone(&snapshot.lab.causes);
    let results = &tester.results;
    let report = run.report("test".to_owned(), &[], &[], Duration::ZERO)?;
    let mut report =
        Report { secrets: results.secrets(&snapshot), ..trials::report(report, results) };
    if results.failure.is_some() {
        print_output(&snapshot);
    }
    let lines = trials::lines(results).into_iter().skip(if prints_to_stdout { printed } else { 0 });
    let text: String =
        lines.chain(trials::last_lines(&report, results)).map(|line| line + "\n").collect();
    let width = terminal::width().filter(|_| prints_to_stdout);
    let text = output::wrapped(&report.secrets.hide_in_report(&text), width);
    Ok((report, text))
}

impl Test {
    pub(super) fn files(&self) -> CommandFiles<'_> {
        // An argument may also have the form `--config=FILE`.
        let values = self.command.iter().filter_map(|word| Some(word.split_once('=')?.1));
        let words = self.command.iter().map(String::as_str).chain(values);
        let inputs = Inputs::Arguments(words.map(Path::new).collect());
        CommandFiles { inputs, outputs: self.report_args.outputs() }
    }

    fn plan(&self) -> anyhow::Result<Plan> {
        let is_chosen = |trial: &Trial| match trial {
            _ if self.skip.contains(trial) => false,
            _ if self.with == Some(*trial) => true,
            _ if !self.only.is_empty() => self.only.contains(trial),
            Trial::Payloads => false,
            Trial::Restore => self.send.is_some(),
            _ => true,
        };
        let who = if self.listen.is_some() {
            Who::Outside(None)
        } else {
            Who::Program(NodeName::new(PROGRAM))
        };
        let plan = Plan::new(
            Subject { board: HostName::new(BOARD), who },
            Trial::iter().filter(is_chosen),
        );
        if plan.trials.is_empty() {
            bail!(
                "no trial is left; a device cannot be started or stopped, so it has no \
                 `late-broker`, `restore`, `kill` and `stop`"
            );
        }
        Ok(Plan {
            is_thorough: self.only.is_empty()
                && self.skip.iter().all(|trial| matches!(trial, Trial::Payloads | Trial::Pubrel)),
            is_supervised: self.restart,
            patience: Duration::from_secs(self.patience.unwrap_or(0)),
            command: self.send.clone(),
            library: scripts::library_of(&self.command),
            port: Some(self.listen.map_or(self.port, |address| address.port())),
            ..plan
        })
    }

    /// Where the broker listens. For some programs, `localhost` is `::1`.
    fn addresses(&self) -> anyhow::Result<BTreeSet<SocketAddr>> {
        let local =
            [(Ipv4Addr::LOCALHOST, self.port).into(), (Ipv6Addr::LOCALHOST, self.port).into()];
        let mut usable = BTreeSet::new();
        for address in self.listen.map_or(local.to_vec(), |address| vec![address]) {
            match net::bind(address) {
                Ok(_) => {
                    usable.insert(address);
                }
                Err(error) if self.listen.is_some() => bail!(error),
                Err(BindError::Taken { owner, .. }) => {
                    let owner = owner
                        .map_or_else(|| "another program".to_owned(), |owner| owner.to_string());
                    bail!(
                        "{owner} has port {}, so your program might reach a real broker. Stop that broker, or choose another \
                         port with `--port` and let your program use it",
                        self.port
                    );
                }
                Err(error) if address.is_ipv4() => bail!(error),
                // This machine has no IPv6.
                Err(_) => {}
            }
        }
        Ok(usable)
    }

    /// The scenario of the test: one board, with the program if there is one.
    fn folder(&self, addresses: &BTreeSet<SocketAddr>) -> Folder {
        let listeners = addresses
            .iter()
            .map(|address| format!("listener {} {}\n", address.port(), address.ip()));
        let conf =
            listeners.chain(["allow_anonymous true\npersistence true\n".to_owned()]).collect();
        let command = toml::Value::from(self.command.clone());
        let program = if self.command.is_empty() {
            String::new()
        } else {
            format!(
                "[[board.program]]\nname = '{PROGRAM}'\nkind = 'command'\ncommand = {command}\n"
            )
        };
        let scenario =
            format!("title = 'Test'\n[[board]]\nname = '{BOARD}'\nconf = 'broker.conf'\n{program}");
        Folder::of(
            "test",
            BTreeMap::from([
                (SCENARIO_FILE.to_owned(), scenario),
                ("broker.conf".to_owned(), conf),
            ]),
        )
    }
}

#[cfg(test)]
mod tests {
    use clap::{Args, Command, FromArgMatches};

    use super::{Plan, Test, Trial};

    fn plan(options: &str) -> Plan {
        let words = ["test"].into_iter().chain(options.split(' '));
        let matches = Test::augment_args(Command::new("test")).get_matches_from(words);
        Test::from_arg_matches(&matches).expect("valid flags").plan().expect("a plan")
    }

    #[test]
    fn payloads_are_sent_only_when_asked_for() {
        for (options, are_sent) in [
            ("-- lamp", false),
            ("--send lamp/set=ON -- lamp", false),
            ("--skip kill -- lamp", false),
            ("--skip payloads -- lamp", false),
            ("--with payloads --skip payloads -- lamp", false),
            ("--listen 127.0.0.1:1883", false),
            ("--with payloads -- lamp", true),
            ("--only payloads -- lamp", true),
            ("--only reset --with payloads -- lamp", true),
            ("--with payloads --listen 127.0.0.1:1883", true),
        ] {
            assert_eq!(plan(options).trials.contains(&Trial::Payloads), are_sent, "{options}");
        }
    }

    #[test]
    fn a_test_without_payloads_or_pubrel_is_still_a_full_one() {
        for (skipped, is_thorough) in [("pubrel", true), ("pubrel,payloads", true), ("kill", false)]
        {
            assert_eq!(
                plan(&format!("--skip {skipped} -- lamp")).is_thorough,
                is_thorough,
                "{skipped}"
            );
        }
    }
}
