//! `twinboard check`: finds problems in config files and scenarios.
//!
//! The checks themselves are in `lint`. This file has the options, and leaves out the findings that
//! the user has allowed.

mod absent_files;
mod answer;
mod fix;
mod patch;
mod read;
mod review;

use std::process::ExitCode;

use clap::{Args, ValueEnum};
use twinboard_configuration::files::folder::transaction::Contents;
use twinboard_configuration::lint::{
    self, Advised, AllowComments, CHECKS, Depth, Finding, Fix, Said, Severity,
};
use twinboard_execution::report;
use twinboard_messaging::mqtt::Topic;
use twinboard_messaging::text::visible;

use self::read::Checked;
use self::review::Review;
use super::open;
use super::process::output::{self, errln, outln};

/// Find problems in config files and scenarios before you run them.
#[derive(Debug, Args)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag")]
pub(crate) struct Check {
    /// Folders of scenarios, folders with config files, config files, or a built-in scenario; all config files are
    /// checked together, as brokers of one system
    #[arg(value_name = "FOLDER|FILE", required_unless_present_any = ["explain", "list"])]
    targets: Vec<String>,
    #[command(flatten)]
    choices: open::ChoiceArgs,
    /// Explain the check with this id
    #[arg(long, value_name = "ID", value_parser = parse_check_id, conflicts_with = "list")]
    explain: Option<&'static lint::Check>,
    /// List the ids of all checks
    #[arg(long)]
    list: bool,
    /// Also report losses as findings: those in a failure, and those that a low QoS allows. `run`, `sim` and the Lab
    /// always report them
    #[arg(long)]
    losses: bool,
    /// Do not report the findings with this id. May be repeated. For one line, write the comment
    /// `# twinboard: allow ID` above it
    #[arg(long, value_name = "ID", value_parser = parse_check_id, value_delimiter = ',')]
    allow: Vec<&'static lint::Check>,
    /// Add missing settings that prevent a loss, and print the price of each; no value that you have written is changed
    #[arg(long, conflicts_with_all = ["explain", "list", "topic", "format"])]
    fix: bool,
    /// Print what --fix would change, as a patch, and write nothing
    #[arg(long, conflicts_with_all = ["explain", "list", "topic", "format"])]
    diff: bool,
    /// Show which brokers and clients receive a message on this topic, under which topic and with which QoS
    #[arg(long, value_parser = parse_topic, conflicts_with_all = ["explain", "list"])]
    topic: Option<Topic>,
    /// Format of the findings
    #[arg(long, value_enum, default_value_t = Format::Text)]
    format: Format,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Format {
    Text,
    Json,
}

fn parse_check_id(text: &str) -> Result<&'static lint::Check, String> {
    lint::explain(text).ok_or_else(|| {
        let ids: Vec<_> = CHECKS.iter().map(|check| check.id).collect();
        format!("unknown check; the checks are {}", ids.join(", "))
    })
}

fn parse_topic(text: &str) -> Result<Topic, String> {
    Topic::parse(text).map_err(|why| why.to_string())
}

/// Does what the options ask for. After `--fix`, it prints the findings that remain.
pub(crate) fn check(check: &Check) -> ExitCode {
    if check.list {
        for check in CHECKS {
            outln!("{:18}{}", check.id, check.about);
        }
        return ExitCode::SUCCESS;
    }
    if let Some(check) = check.explain {
        output::out_wrapped(&check.explanation());
        return ExitCode::SUCCESS;
    }
    if (check.fix || check.diff)
        && let Err(why) = fix::fix(check)
    {
        errln!("twinboard: no fix is applied: {why}");
        return ExitCode::FAILURE;
    }
    let checked = check.read(&Contents::new());
    if let Some(topic) = &check.topic {
        if let Some(line) = &checked.unfilled {
            output::err_wrapped(&(visible(line) + "\n"));
        }
        let status = print_routes(&checked, topic, check.format);
        for line in checked.found.iter().cloned().chain(checked.facts(&Said::default())) {
            output::err_wrapped(&(visible(checked.public(&line)) + "\n"));
        }
        return status;
    }
    print_findings(check, checked)
}

/// Prints the findings. The exit status is 1 when one is a warning or an error, else 0.
fn print_findings(check: &Check, mut checked: Checked) -> ExitCode {
    let Findings { shown, allowed } = check.findings(&mut checked);
    let mut shown = shown.concat();
    shown.sort_by_key(|(finding, _)| std::cmp::Reverse(finding.severity));
    let advised = Advised::of(&shown);
    let review = Review::new(check, &checked);
    review.advise(&mut shown);
    let has_problems = shown.iter().any(|(finding, _)| finding.severity >= Severity::Warning);
    match check.format {
        Format::Text if check.diff => {}
        Format::Text => answer::print(shown, &advised, allowed, &review),
        Format::Json => {
            let findings: Vec<_> = shown.into_iter().map(|(finding, _)| finding).collect();
            output::out_data(&checked.public(&report::json(&findings)));
        }
    }
    if has_problems { ExitCode::FAILURE } else { ExitCode::SUCCESS }
}

struct Findings {
    /// The findings of each system, each with its fix if simulation has verified one.
    shown: Vec<Vec<(Finding, Option<Fix>)>>,
    /// How many other findings are silenced by `--allow` or a comment.
    allowed: usize,
}

impl Check {
    /// Reads the targets. The texts in `changed` are used in place of those on the disk.
    fn read(&self, changed: &Contents) -> Checked {
        Checked::read(&self.targets, &self.choices.choices(), changed)
    }

    /// Runs all checks, and leaves out the findings that the user does not want to see.
    fn findings(&self, checked: &mut Checked) -> Findings {
        // The linter knows the comments in the files of its brokers, but a file with a mistake may have no broker.
        let mistakes = checked.systems.iter().flat_map(|system| &system.mistakes);
        let files: Vec<_> = mistakes
            .filter(|mistake| mistake.line.is_some())
            .map(|mistake| mistake.file.clone())
            .collect();
        checked.read_named(&files);
        let allowed_lines = checked.allowed_lines();
        let comments = AllowComments::new(&allowed_lines);
        let mut all = Findings { shown: Vec::new(), allowed: 0 };
        for system in &checked.systems {
            let mut examined = lint::examine(system, Depth::Fixes, |finding| {
                if finding.is_loss() && !self.losses && !finding.is_stale_state() {
                    return false;
                }
                let is_allowed =
                    self.allows(finding.id) || finding.is_about_a_line() && comments.allow(finding);
                all.allowed += usize::from(is_allowed);
                !is_allowed
            });
            // Only `--losses` lets a loss change the exit status.
            for (finding, _) in &mut examined.found {
                if finding.is_loss() && !self.losses {
                    finding.severity = Severity::Note;
                }
            }
            all.allowed += examined.allowed;
            all.shown.push(examined.found);
        }
        let with_lines = all.shown.iter().flatten().filter(|(finding, _)| finding.line.is_some());
        checked.read_named(with_lines.map(|(finding, _)| &finding.file));
        all
    }

    /// Whether `--allow` names this check.
    fn allows(&self, check_id: &str) -> bool {
        self.allow.iter().any(|check| check.id == check_id)
    }
}

/// Prints where a message goes. The exit status is 1 if the files have mistakes, else 0.
fn print_routes(checked: &Checked, topic: &Topic, format: Format) -> ExitCode {
    let systems = &checked.systems;
    let mut routes: Vec<_> =
        systems.iter().flat_map(|system| lint::routes_of(system, topic)).collect();
    match format {
        Format::Text => {
            let obstacles: Vec<_> = systems
                .iter()
                .filter(|system| system.mistakes.is_empty())
                .flat_map(|system| {
                    lint::examine(system, Depth::LinesAndPorts, Finding::is_obstacle).findings()
                })
                .collect();
            for finding in &obstacles {
                errln!("{}", checked.public(&finding.to_string()));
            }
            if !obstacles.is_empty() {
                errln!(
                    "The mistakes above can stop the message. This path does not show the effect \
                     of all of them:"
                );
            }
            // The reader wants to know first in which direction the message arrives.
            routes.sort_by_key(|route| (route.arrivals.is_empty(), route.clients.is_empty()));
            output::out_wrapped(&checked.public(&report::routes::text(&routes)));
        }
        Format::Json => output::out_data(&checked.public(&report::json(&routes))),
    }
    let mut mistakes = systems.iter().flat_map(|system| &system.mistakes).peekable();
    let has_mistakes = mistakes.peek().is_some();
    for mistake in mistakes {
        output::err_lines(checked.public(&format!("{mistake}\n")));
    }
    if has_mistakes { ExitCode::FAILURE } else { ExitCode::SUCCESS }
}
