//! `twinboard check`: finds problems in conf files and scenarios.

use std::path::Path;
use std::process::ExitCode;

use clap::{Args, ValueEnum};

use super::open;
use crate::conf::folder::{SCENARIO_FILE, conf_paths};
use crate::conf::mosquitto::{self, Config};
use crate::conf::{Folder, Mistake};
use crate::lint::{self, CHECKS, Finding, Node, Severity, System};
use crate::mqtt::Topic;
use crate::net::tls;
use crate::report;

/// Find problems in conf files and scenarios before you run them.
#[derive(Debug, Args)]
pub struct Check {
    /// Folders of scenarios, folders with conf files, conf files, or a built-in scenario; all conf
    /// files are checked together, as brokers of one system
    #[arg(value_name = "FOLDER|FILE", required_unless_present_any = ["explain", "list"])]
    targets: Vec<String>,
    /// Explain the check with this id
    #[arg(long, value_name = "ID", value_parser = id, conflicts_with = "list")]
    explain: Option<&'static lint::Check>,
    /// List the ids of all checks
    #[arg(long)]
    list: bool,
    /// Say also what the system loses in a failure, and by a low QoS
    #[arg(long)]
    losses: bool,
    /// Say where a message on this topic goes: to which brokers and clients, under which name and with
    /// which QoS
    #[arg(long, value_parser = topic, conflicts_with_all = ["explain", "list"])]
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

fn id(text: &str) -> Result<&'static lint::Check, String> {
    lint::explain(text).ok_or_else(|| {
        let ids: Vec<_> = CHECKS.iter().map(|check| check.id).collect();
        format!("there is no such check; the checks are {}", ids.join(", "))
    })
}

fn topic(text: &str) -> Result<Topic, String> {
    Topic::parse(text).map_err(|why| why.to_string())
}

/// Prints the findings. The exit status is 1 when one is a warning or an error, else 0.
pub fn check(check: &Check) -> ExitCode {
    if check.list {
        for check in CHECKS {
            println!("{:18}{}", check.id, check.about);
        }
        return ExitCode::SUCCESS;
    }
    if let Some(check) = check.explain {
        println!("{}: {}\n\n{}", check.id, check.about, check.why);
        return ExitCode::SUCCESS;
    }
    let mut checked = CheckedFiles::default();
    for target in &check.targets {
        checked.add_target(target);
    }
    if let Some(topic) = &check.topic {
        return routes(&checked.systems(), topic, check.format);
    }
    let (mut findings, files) = checked.findings();
    findings.retain(|finding| check.losses || !finding.is_loss());
    print!(
        "{}",
        match check.format {
            Format::Text => report::findings::text(&findings, files),
            Format::Json => report::json(&findings),
        }
    );
    let has_problems = findings.iter().any(|finding| finding.severity >= Severity::Warning);
    if has_problems { ExitCode::FAILURE } else { ExitCode::SUCCESS }
}

/// Prints where a message goes. The exit status is 1 if the files have mistakes, else 0.
fn routes(systems: &[System], topic: &Topic, format: Format) -> ExitCode {
    let routes: Vec<_> = systems.iter().flat_map(|system| lint::routes_of(system, topic)).collect();
    match format {
        Format::Text => print!("{}", report::routes::text(&routes)),
        Format::Json => print!("{}", report::json(&routes)),
    }
    let mut mistakes = systems.iter().flat_map(|system| &system.mistakes).peekable();
    let has_mistakes = mistakes.peek().is_some();
    mistakes.for_each(|mistake| eprintln!("{mistake}"));
    if has_mistakes { ExitCode::FAILURE } else { ExitCode::SUCCESS }
}

/// The conf files of a folder without a scenario, as they are.
pub fn conf_files(folder: &Path) -> System {
    let mut checked = CheckedFiles::default();
    checked.folder(folder);
    checked.confs
}

/// Adds the notes that need the library for TLS.
fn check_certificates(conf: &mut Config) {
    let listeners = conf
        .listeners
        .iter()
        .filter_map(|own| Some((&own.transport.tls.as_ref()?.certificate, own.line, true)));
    let bridges = conf.settings.bridges.iter().zip(&conf.lines.bridges);
    let bridges = bridges.filter_map(|(own, lines)| {
        Some((own.tls.as_ref()?.certificate.as_ref()?, lines.connection, false))
    });
    let all = listeners.chain(bridges).filter(|(files, ..)| {
        [&files.chain, &files.key].into_iter().chain(&files.issuers).all(|path| path.is_file())
    });
    let notes = all.filter_map(|(files, line, stops)| {
        let what = format!(
            "the key in {} does not belong to the certificate in {}",
            files.key.display(),
            files.chain.display()
        );
        let help = "use the key with which the certificate was made";
        let note = match (tls::has_wrong_key(files), stops) {
            (true, true) => Mistake::refused(what, help),
            (true, false) => Mistake::misleading(what, help),
            (false, _) => {
                Mistake::misleading(tls::expiry_warning(&files.chain)?, "get a new certificate")
            }
        };
        let (file, line) = conf.at(line);
        Some(Mistake { file: file.to_owned(), line: Some(line), ..note })
    });
    let notes: Vec<_> = notes.collect();
    conf.notes.extend(notes);
}

/// The files that were read so far.
#[derive(Default)]
struct CheckedFiles {
    /// Scenarios, which are checked one by one.
    scenarios: Vec<System>,
    /// Conf files outside scenarios, which are checked together.
    confs: System,
    files: usize,
}

impl CheckedFiles {
    fn add_target(&mut self, target: &str) {
        let path = Path::new(target);
        if path.is_dir() {
            if path.join(SCENARIO_FILE).exists() {
                self.scenario(Folder::read(path).map_err(|error| error.mistakes));
            } else {
                self.folder(path);
            }
        } else if path.ends_with(SCENARIO_FILE) {
            let folder = path.parent().filter(|parent| !parent.as_os_str().is_empty());
            let folder = Folder::read(folder.unwrap_or(Path::new(".")));
            self.scenario(folder.map_err(|error| error.mistakes));
        } else if let Some(folder) = Folder::builtin(target).filter(|_| !path.exists()) {
            self.scenario(Ok(folder));
        } else {
            self.file(path);
        }
    }

    fn scenario(&mut self, folder: Result<Folder, Vec<Mistake>>) {
        let opened = folder.and_then(|folder| {
            folder.open_partial(&open::host_name(), &[]).map_err(|error| error.mistakes)
        });
        self.files += 1;
        match opened {
            Ok(scenario) => {
                self.files += scenario.confs.iter().flatten().count();
                self.scenarios.push(lint::partial_system(scenario));
            }
            Err(mistakes) => self.confs.mistakes.extend(mistakes),
        }
    }

    /// Adds the conf files of a folder without scenario.toml.
    fn folder(&mut self, folder: &Path) {
        let name = folder.display().to_string();
        match conf_paths(folder) {
            Err(why) => {
                let what = format!("the folder cannot be read: {why}");
                self.confs.mistakes.push(Mistake::of_file(&name, what, "check the path"));
            }
            Ok(paths) if paths.is_empty() => {
                let what = format!("there is no {SCENARIO_FILE} and no .conf file in this folder");
                let help = "name a scenario's folder, or conf files";
                self.confs.mistakes.push(Mistake::of_file(&name, what, help));
            }
            Ok(paths) => paths.values().for_each(|path| self.file(path)),
        }
    }

    fn file(&mut self, path: &Path) {
        self.files += 1;
        match mosquitto::read_text(path) {
            Err(mistake) => self.confs.mistakes.push(mistake),
            Ok((file, text)) => {
                let folder = path.parent().unwrap_or(Path::new(""));
                let (conf, mistakes) = Config::read_in(folder, &file, &text, &open::host_name());
                self.confs.mistakes.extend(mistakes);
                // `east` for `east.conf` and for `east/mosquitto.conf`.
                let folder = path.parent().and_then(Path::file_name);
                let folder = folder.filter(|_| path.ends_with("mosquitto.conf"));
                let name = folder.or(path.file_stem()).unwrap_or_default();
                let name = name.to_string_lossy().into_owned();
                self.confs.nodes.push(Node { name, conf, clients: Vec::new() });
            }
        }
    }

    /// The brokers that belong together.
    fn systems(self) -> Vec<System> {
        let mut systems: Vec<_> = std::iter::once(self.confs).chain(self.scenarios).collect();
        systems
            .iter_mut()
            .flat_map(|system| &mut system.nodes)
            .for_each(|node| check_certificates(&mut node.conf));
        systems
    }

    fn findings(self) -> (Vec<Finding>, usize) {
        let files = self.files;
        let mut findings: Vec<_> = self.systems().iter().flat_map(lint::check).collect();
        findings.sort_by_key(|finding| std::cmp::Reverse(finding.severity));
        (findings, files)
    }
}
