//! The command line, one file for each command. Commands read arguments and print results; the work
//! is done in other modules.
//!
//! Without a command, `windows` opens a scenario. The commands share `open`, `script` and
//! `process`.

mod balancer;
mod bench;
mod broker;
mod cable;
mod check;
pub(crate) mod data;
mod help;
mod lesson;
mod matrix;
mod new;
mod open;
mod overwriting;
mod process;
pub(crate) mod recent;
mod replay;
mod run;
mod script;
mod shell_files;
mod sim;
mod test;
mod trace;
mod watch;
mod watch_input;
mod web;
mod windows;

use std::ffi::OsString;
use std::io::IsTerminal;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Context;
use clap::error::ErrorKind;
use clap::{Args, CommandFactory, FromArgMatches, Parser, Subcommand, ValueEnum};
use time::UtcOffset;
use tracing_subscriber::EnvFilter;
use twinboard_configuration::conf::EngineOverride;
use twinboard_configuration::conf::nearest::nearest;
use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::system::System;
use twinboard_execution::engine::{die_with_parent, rumqttd};
use twinboard_messaging::net;
use twinboard_messaging::text::visible;

use self::overwriting::CommandFiles;
use self::process::output::{self, errln};
use crate::gui;

/// A simulator of two sensor boards, whose MQTT brokers are joined by a bridge.
///
/// Without a command, it opens the windows of this dual board: two monitors with sensors to click,
/// the global display, and a Lab in which you can cause faults. Without a display, it plays a demo
/// in the terminal. It also runs other systems with several brokers.
#[derive(Debug, Parser)]
#[command(version, args_conflicts_with_subcommands = true, after_help = after_help())]
struct Cli {
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    windows: windows::Windows,
}

fn after_help() -> String {
    let systems = twinboard_configuration::conf::builtin::NAMES.join(", ");
    format!("Built-in systems:\n  {systems}\n\n{EXAMPLES}\n\n{}", gui::WHERE_THE_MANUAL_IS)
}

const EXAMPLES: &str = "\
Examples:
  twinboard                          open the windows of the dual board
  twinboard cluster                  open another built-in system
  twinboard my-scenario/             open the windows of your own scenario
  twinboard test -- python3 lamp.py  test whether your program survives failures
  twinboard check /etc/mosquitto     find problems in your config files
  twinboard lesson                   learn how MQTT and bridges work
  twinboard run counting --format html --output run.html

The log goes to standard error; RUST_LOG=twinboard=debug shows more.";

/// This many commands come first in the help, because most people need no others.
const COMMON_COMMANDS: usize = 5;

/// With this environment variable, an error at the start also appears in a window, because a user
/// who starts the program from an icon sees no terminal.
const ERROR_WINDOW: &str = "TWINBOARD_ERROR_WINDOW";

/// The environment variables with the defaults of `--data`, `--ports` and `--one-window`. They pass
/// these options on when a window opens another scenario, also after a lesson.
const DATA: &str = "TWINBOARD_DATA";
const PORTS: &str = "TWINBOARD_PORTS";
const ONE_WINDOW: &str = "TWINBOARD_ONE_WINDOW";

/// Tells the dual board which part of the plan for a class the user has chosen in the last window.
const PART_OF_PLAN: &str = "TWINBOARD_PART_OF_PLAN";

/// Leaves out warnings that do not concern users. On Wayland, for example, each window warns that
/// one of two ways to the clipboard is missing.
const DEFAULT_LOG_FILTER: &str = "warn,winit=error,chitchat=off,xkbcommon_dl=off,sctk_adwaita=off,\
                                  arboard=error,egui_winit::clipboard=error,\
                                  egui_system_font_provider=error,rfd=off";

#[derive(Debug, Subcommand)]
enum Command {
    /// Test whether your MQTT program survives restarts and network failures
    Test(test::Test),
    /// Find problems in config files and scenarios: loops, lowered QoS, open ports …
    Check(check::Check),
    /// Take a lesson about MQTT and bridges: predict, run, see why
    Lesson(lesson::LessonArgs),
    /// Write a small scenario with comments to a folder, for you to change
    New(new::New),
    /// Run a scenario's script without windows, and check its expectations
    Run(run::Run),
    /// Run a scenario in simulated time, once or with thousands of random schedules
    Sim(Box<sim::Sim>),
    /// Repeat a saved run in simulated time, from its file or a link
    Replay(Box<replay::Replay>),
    /// Serve the web version of the lab, or write it as a static site
    Web(web::Web),
    /// Show the packets between clients and running brokers, cause faults, and report losses and client mistakes
    Watch(watch::Watch),
    /// Show a trace written with --trace: as lines, as a sequence diagram, by message, or for Wireshark
    Trace(trace::Trace),
    /// Run one broker, with mosquitto's command line
    Broker(broker::Broker),
    /// Run one balancer in front of brokers: it checks their health, and routes clients to a healthy broker
    Balancer(balancer::Balancer),
    /// Compare brokers in the same trials: which messages each one keeps, loses or duplicates
    Matrix(matrix::Matrix),
    /// Measure brokers under load, side by side
    Bench(Box<bench::BenchArgs>),
    /// Run rumqttd until the process ends
    #[command(hide = true)]
    Rumqttd {
        /// Listen on this port of 127.0.0.1
        #[arg(long)]
        port: u16,
        /// Use MQTT 5 instead of 3.1.1
        #[arg(long)]
        v5: bool,
        /// Also accept the relays of a lab
        #[arg(long, conflicts_with = "v5")]
        board: bool,
        /// Keep a journal in the working folder, and answer the lab on the standard input and output
        #[arg(long, requires = "board")]
        journal: bool,
    },
    /// Replace this process by another program, which ends when the parent process ends
    #[command(hide = true)]
    DieWithParent {
        /// The program and its arguments
        #[arg(required = true, trailing_var_arg = true, allow_hyphen_values = true)]
        command: Vec<OsString>,
    },
    /// Run a program, and end all its processes when it ends or the lab does
    #[cfg(unix)]
    #[command(hide = true)]
    Supervise {
        /// The process id of the lab
        lab: i32,
        /// The program and its arguments
        #[arg(required = true, last = true)]
        command: Vec<OsString>,
    },
    /// Write the man pages and the shell completions of a package into a folder
    #[command(hide = true)]
    ShellFiles { folder: PathBuf },
    #[command(hide = true)]
    Cable(cable::Cable),
}

/// Arguments of the commands that run a scenario in real time.
#[derive(Debug, Clone, Args)]
struct ScenarioArgs {
    /// Keep the state in this folder instead of the user's data folder. There, a system is found by its name, and
    /// not by its full path
    #[arg(long, value_name = "DIR", env = DATA, hide_env = true)]
    data: Option<PathBuf>,
    /// Start with an empty state; the old state is archived, not deleted
    #[arg(long)]
    fresh: bool,
    /// Listen on the ports from the config files, or on free ports. By default, the ports are those from the config
    /// files, and the windows take a free port for each one that is in use
    #[arg(long, value_enum, env = PORTS, hide_env = true)]
    ports: Option<Ports>,
    /// Run this MQTT broker instead of the scenario's: native, rumqttd, mosquitto, nats or remote:HOST:PORT; with
    /// BOARD=, on that board only. May be repeated; the last one for a board wins
    #[arg(long, value_name = "[BOARD=]ENGINE")]
    engine: Vec<EngineOverride>,
}

impl ScenarioArgs {
    fn data_root(&self) -> anyhow::Result<data::DataRoot> {
        data::DataRoot::new(self.data.as_deref())
    }

    /// Whether brokers get free ports: if the user wants that, or if copies of a folder's brokers
    /// would need a port that is taken, for example by the mosquitto of this machine.
    fn uses_free_ports(&self, folder: &Folder, system: &System) -> bool {
        let listen = system.brokers().flat_map(|(.., broker)| &broker.listen);
        let is_taken = |address: &SocketAddr| net::bind(*address).is_err();
        self.ports == Some(Ports::Auto)
            || folder.unclear_addresses.is_some() && listen.into_iter().any(is_taken)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Ports {
    Conf,
    Auto,
}

/// Runs the program. Exit status: 0 for success, 1 for a failure, 2 for a wrong command line.
pub fn run() -> ExitCode {
    // First of all: the offset can be read safely only while the process has a single thread.
    let offset = UtcOffset::current_local_offset().unwrap_or(UtcOffset::UTC);
    start_log();
    // A terminal of macOS allows 256 open files, which is too few for 20 brokers.
    if let Err(error) = rlimit::increase_nofile_limit(u64::MAX) {
        tracing::debug!(%error, "the limit of open files stays as it is");
    }
    let cli = parse_or_exit();
    let other_command = without_windows(&cli);
    dispatch(cli, offset).unwrap_or_else(|mut error| {
        if let Some(command) = other_command.filter(|_| error.is::<gui::DisplayError>()) {
            error = anyhow::anyhow!("{error:#}. To run without windows: {command}");
        }
        report_error(&error);
        ExitCode::FAILURE
    })
}

/// The command line that runs the same system on the same engines, and needs no display.
fn without_windows(cli: &Cli) -> Option<String> {
    let words = if cli.command.is_none() {
        cli.windows.words_of_run()?
    } else {
        let typed = std::env::args_os().skip(1).map(|word| word.to_string_lossy().into_owned());
        let (flags, rest): (Vec<_>, _) = typed.partition(|word| word == "--windows");
        (!flags.is_empty()).then_some(rest)?
    };
    Some(format!("twinboard {}", shlex::try_join(words.iter().map(String::as_str)).ok()?))
}

fn start_log() {
    let chosen = std::env::var(EnvFilter::DEFAULT_ENV).ok();
    let filter = chosen
        .and_then(|text| EnvFilter::builder().parse(text).ok())
        .unwrap_or_else(|| EnvFilter::new(DEFAULT_LOG_FILTER));
    let log = tracing_subscriber::fmt()
        .fmt_fields(output::log_fields())
        .with_env_filter(filter)
        .with_writer(std::io::stderr);
    // The older console of Windows prints the codes of colours as text.
    let has_colours = output::stderr().0.is_terminal() && !cfg!(windows);
    let log = if has_colours { log } else { log.with_ansi(false) };
    log.init();
}

/// Parses the command line. Ends the process after a mistake in it, `--help` or `--version`.
fn parse_or_exit() -> Cli {
    match command().try_get_matches().and_then(|matches| Cli::from_arg_matches(&matches)) {
        Ok(cli) => cli,
        Err(error) if error.use_stderr() => output::exit_with(&mistyped_command().unwrap_or(error)),
        Err(help_or_version) => output::exit_with(&help_or_version),
    }
}

fn has_no_arguments() -> bool {
    std::env::args_os().len() == 1
}

/// The files that the chosen command reads and overwrites.
fn files_of(cli: &Cli) -> CommandFiles<'_> {
    match &cli.command {
        None => cli.windows.files(),
        Some(Command::Test(test)) => test.files(),
        Some(Command::Run(run)) => run.files(),
        Some(Command::Sim(sim)) => sim.files(),
        Some(Command::Replay(replay)) => replay.files(),
        Some(Command::Watch(watch)) => watch.files(),
        Some(Command::Trace(trace)) => trace.files(),
        Some(Command::Bench(bench)) => bench.files(),
        // The others have no option that names a file to write.
        Some(_) => CommandFiles::default(),
    }
}

/// Runs the chosen command. `offset` is that of local time.
fn dispatch(cli: Cli, offset: UtcOffset) -> anyhow::Result<ExitCode> {
    files_of(&cli).check()?;
    match cli.command {
        None if has_no_arguments() => windows_or_demo(&cli.windows, offset),
        None => windows::windows(&cli.windows, offset),
        Some(Command::Test(args)) => test::test(&args, offset),
        Some(Command::Run(run)) => run::run(&run, offset),
        Some(Command::Sim(sim)) => sim::run(&sim, offset),
        Some(Command::Replay(replay)) => replay::run(&replay, offset),
        Some(Command::Check(check)) => Ok(check::check(&check)),
        Some(Command::Lesson(args)) => lesson::run(&args, offset),
        Some(Command::New(args)) => new::new(&args),
        Some(Command::Web(args)) => web::web(&args),
        Some(Command::Watch(watch)) => watch::watch(&watch, offset),
        Some(Command::Trace(trace)) => trace::trace(&trace),
        Some(Command::Broker(broker)) => broker::broker(&broker, offset),
        Some(Command::Balancer(balancer)) => balancer::balancer(&balancer),
        Some(Command::Matrix(matrix)) => matrix::run(&matrix, offset),
        Some(Command::Bench(bench)) => bench::run(&bench),
        Some(Command::Rumqttd { port, journal: true, .. }) => {
            process::crash::exit_at_panic();
            if let Err(error) = rumqttd::run_with_journal(port, process::output::data()) {
                process::crash::exit_with_reason(&error.to_string());
            }
            Ok(ExitCode::SUCCESS)
        }
        Some(Command::Rumqttd { port, v5, board, journal: false }) => {
            process::crash::exit_at_panic();
            let ended = if board { rumqttd::run_for_board(port) } else { rumqttd::run(port, v5) };
            ended.context("rumqttd cannot be started").map(|()| ExitCode::SUCCESS)
        }
        Some(Command::DieWithParent { command }) => replace_process(&command),
        #[cfg(unix)]
        Some(Command::Supervise { lab, command }) => supervise(lab, &command),
        Some(Command::ShellFiles { folder }) => shell_files::write(&Cli::command(), &folder),
        Some(Command::Cable(cable)) => cable::run(&cable),
    }
}

fn report_error(error: &anyhow::Error) {
    output::error(error);
    // After a double click, Windows closes the terminal with the program.
    let may_be_double_click = cfg!(windows) && has_no_arguments();
    if (std::env::var_os(ERROR_WINDOW).is_some() || may_be_double_click)
        && let Err(error) = gui::show_error(&format!("{error:#}"))
    {
        tracing::debug!(%error, "the error is only in the terminal");
    }
}

/// The command line, with a help that has its commands in two groups.
fn command() -> clap::Command {
    let cli = Cli::command();
    let header = cli.get_styles().get_header();
    let literal = cli.get_styles().get_literal();
    let shown = cli.get_subcommands().filter(|command| !command.is_hide_set());
    let lines = shown.map(|command| {
        let about = command.get_about().unwrap_or_default();
        format!("  {literal}{:9}{literal:#} {about}\n", command.get_name())
    });
    let lines: Vec<_> = lines.collect();
    let (common, others) = lines.split_at(COMMON_COMMANDS);
    let template = format!(
        "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\n{header}Commands:{header:#}\n{}\n\
         {header}More commands:{header:#}\n{}\n{header}Arguments:{header:#}\n{{positionals}}\n\n\
         {header}Options:{header:#}\n{{options}}{{after-help}}",
        common.concat(),
        others.concat()
    );
    cli.help_template(template)
}

/// The error for a first argument that is nearly a command. The parser takes it for a scenario, and
/// blames the next one.
fn mistyped_command() -> Option<clap::Error> {
    let first = std::env::args_os().nth(1)?.into_string().ok()?;
    let mut cli = Cli::command();
    let shown = cli.get_subcommands().filter(|command| !command.is_hide_set());
    let near = nearest(&first, shown.map(clap::Command::get_name))?.to_owned();
    let is_known = cli.find_subcommand(&first).is_some()
        || Folder::builtin(&first).is_some()
        || std::path::Path::new(&first).exists();
    if is_known || first.starts_with('-') {
        return None;
    }
    let message = format!("`{}` is not a command; did you mean `{near}`?", visible(&first));
    Some(cli.error(ErrorKind::InvalidSubcommand, message))
}

/// `twinboard` without arguments: the windows of the dual board, or its demo if there is no
/// display.
fn windows_or_demo(args: &windows::Windows, offset: UtcOffset) -> anyhow::Result<ExitCode> {
    let result = windows::windows(args, offset);
    let why = match result.as_ref().map_err(anyhow::Error::downcast_ref) {
        Err(Some(gui::DisplayError::NoDisplay)) => "There is no display".to_owned(),
        Err(Some(gui::DisplayError::Unusable(why))) => format!("No window opens ({why})"),
        _ => return result,
    };
    errln!("{why}, so the demo of the dual board plays here, with real brokers.");
    let data = tempfile::tempdir().context("the demo needs a temporary folder")?;
    let words = ["twinboard", "run", "--ports", "auto", "--data"].map(OsString::from);
    let demo = Cli::parse_from(words.into_iter().chain([data.path().into()]));
    let Some(Command::Run(demo)) = demo.command else { unreachable!("the command is `run`") };
    let status = run::run(&demo, offset)?;
    // A display that does not work stays an error, so that its advice is the last line.
    let has_no_display = matches!(gui::display_available(), Err(gui::DisplayError::NoDisplay));
    if has_no_display { Ok(status) } else { result }
}

#[cfg(unix)]
fn supervise(lab: i32, command: &[OsString]) -> anyhow::Result<ExitCode> {
    let (program, arguments) = command.split_first().context("no program is given")?;
    // The supervisor must outlive its program, also if a signal is sent to its group or to all
    // processes of this name.
    let is_stopping = process::signals::stop_flag()?;
    let status = twinboard_execution::engine::process_tree::supervise(
        lab,
        program,
        arguments,
        &is_stopping,
        || {
            output::errln!(
                "[Twinboard ends its background processes: a program must stay in the foreground]"
            );
        },
    );
    let status = status.with_context(|| format!("{} cannot be started", program.display()))?;
    Ok(u8::try_from(status).map_or(ExitCode::FAILURE, ExitCode::from))
}

fn replace_process(command: &[OsString]) -> anyhow::Result<ExitCode> {
    let (program, arguments) = command.split_first().context("no program is given")?;
    let error = die_with_parent::exec_program(program, arguments);
    if error.kind() == std::io::ErrorKind::NotFound
        && program.to_string_lossy().trim().contains(' ')
    {
        anyhow::bail!(
            "there is no program `{}`: write each word of the command by itself",
            program.display()
        );
    }
    Err(error).with_context(|| format!("{} cannot be started", program.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn command_line_definition_is_valid() {
        command().debug_assert();
    }

    #[test]
    fn the_help_leads_with_the_common_commands() {
        let help = command().render_help().to_string();
        let (first, rest) = help.split_once("More commands:").expect("two groups");
        assert!(
            first.contains("\n  test ")
                && first.contains("\n  check ")
                && rest.contains("\n  bench "),
            "{help}"
        );
        assert!(rest.contains("--one-window") && !help.contains("supervise"), "{help}");
    }

    #[test]
    fn the_help_has_one_spelling_and_the_released_ones_mean_the_same() {
        let parsed =
            |line: &str| format!("{:?}", Cli::try_parse_from(line.split(' ')).expect(line));
        for (released, shown) in [
            ("run --report json", "run --format json"),
            ("sim --report=html", "sim --format html"),
            ("test --report junit -- a", "test --format junit -- a"),
            ("matrix --engines native,nats", "matrix --engine native nats"),
            (
                "bench --target native nats --out a --format table",
                "bench --engine native nats --output a --format text",
            ),
            ("bench growth --target native --out a", "bench growth --engine native --output a"),
        ] {
            assert_eq!(
                parsed(&format!("twinboard {released}")),
                parsed(&format!("twinboard {shown}"))
            );
        }
        for subcommand in command().get_subcommands_mut() {
            let help = subcommand.render_long_help().to_string();
            let old = ["--report ", "--out ", "--engines ", "--target "]
                .into_iter()
                .find(|old| help.contains(old));
            assert_eq!(old, None, "{}", subcommand.get_name());
        }
    }
}
