//! Reads the files that `twinboard check` is asked about, and builds the systems for `lint`.
//!
//! Each argument that is a scenario becomes a system of its own. All other files and folders
//! together are one *project*: the user's real brokers, as `files::discover` finds them.
//!
//! The texts are kept, to quote the line of a finding, to find comments such as
//! `# twinboard: allow ID`, and to apply fixes in memory.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use twinboard_configuration::conf::advice::allow::{AllowedLine, allowed_lines};
use twinboard_configuration::conf::builtin;
use twinboard_configuration::conf::mosquitto::Config;
use twinboard_configuration::conf::nearest::nearest;
use twinboard_configuration::conf::scenario::SCENARIO_FILE;
use twinboard_configuration::conf::secrets::Secrets;
use twinboard_configuration::conf::{ConfError, Mistake, text_file};
use twinboard_configuration::files::discover::{Choices, Project};
use twinboard_configuration::files::folder::transaction::{Contents, real};
use twinboard_configuration::files::folder::{Folder, is_scenario};
use twinboard_configuration::files::save::without_secrets::public_line;
use twinboard_configuration::lint::{self, Finding, Said, System};
use twinboard_messaging::broker::transport::Certificate;
use twinboard_messaging::net::tls;
use twinboard_messaging::program::command;

use crate::cli::open;

/// Everything that `check` has read.
#[derive(Default)]
pub(super) struct Checked {
    /// The system of the project, followed by one system for each scenario.
    pub systems: Vec<System>,
    /// The number of checked files, for the summary.
    pub file_count: usize,
    /// A sentence that lists the brokers of the project.
    pub found: Option<String>,
    /// A sentence on the brokers that a placeholder hides. Each answer begins with it.
    pub unfilled: Option<String>,
    /// Sentences about what was guessed or left out.
    pub remarks: Vec<String>,
    /// The files, by the names that findings use for them.
    pub texts: BTreeMap<String, Text>,
    /// How often the brokers read each config file, by its path with all links followed.
    pub readers: BTreeMap<PathBuf, usize>,
    /// Printing gives them their placeholders.
    secrets: RefCell<Secrets>,
}

/// A file that a finding can name.
pub(super) struct Text {
    /// `None` unless this is a config file on the disk.
    pub place: Option<Place>,
    pub text: String,
}

/// Where a config file is.
pub(super) struct Place {
    pub path: PathBuf,
    /// The folder that the user has named, or that of the named file.
    pub folder: PathBuf,
}

impl Checked {
    /// Reads the targets. The texts in `changed` are used in place of those on the disk.
    pub(super) fn read(targets: &[String], choices: &Choices, changed: &Contents) -> Self {
        let host = open::host_name();
        let mut checked = Self::default();
        let mut project_paths = Vec::new();
        for target in targets {
            let path = Path::new(target);
            if let Some(folder) = Folder::builtin(target)
                && !path.exists()
            {
                checked.add_scenario(Ok(folder), &host, changed);
            } else if is_scenario(path) {
                checked.add_scenario(Folder::read(path), &host, changed);
            } else {
                project_paths.push(path);
            }
        }
        let project_system = match Project::read_changed(&project_paths, choices, &host, changed) {
            Ok(project) => {
                checked.add_project_files(&project, &project_paths);
                System::of_project(&project)
            }
            Err(mut mistake) => {
                if let Some(help) = suggest_scenario(&project_paths) {
                    mistake.help = Some(help);
                }
                unreadable_system(vec![mistake])
            }
        };
        checked.systems.insert(0, project_system);
        let commands = checked.systems.iter().flat_map(System::commands);
        if let Some(remark) = command::left_out(commands) {
            checked.remarks.push(remark);
        }
        for node in checked.systems.iter_mut().flat_map(|system| &mut system.nodes) {
            check_certificates(&mut node.conf);
        }
        let secrets = checked.secrets.get_mut();
        let nodes = checked.systems.iter().flat_map(|system| &system.nodes);
        for node in nodes.clone() {
            secrets.add_public_name(&node.name);
        }
        secrets.add_brokers(nodes.map(|node| &node.conf.settings));
        checked
    }

    /// What was left out, assumed and not checked, in sentences.
    pub(super) fn facts(&self, said: &Said) -> impl Iterator<Item = String> {
        let limits = self.systems.iter().flat_map(|system| lint::limits(system, said).lines());
        self.remarks.iter().cloned().chain(limits)
    }

    fn add_scenario(&mut self, folder: Result<Folder, ConfError>, host: &str, changed: &Contents) {
        let opened = folder.and_then(|folder| {
            let folder = self.add_scenario_files(folder, changed);
            Ok((folder.open_partial(host, &[])?, folder.shown_name(SCENARIO_FILE)))
        });
        self.file_count += 1;
        match opened {
            Ok((mut scenario, file)) => {
                scenario.mistakes.extend(scenario.refusals(&file));
                self.file_count += scenario.confs.iter().flatten().count();
                self.systems.push(lint::partial_system(scenario));
            }
            Err(error) => self.systems.push(unreadable_system(error.mistakes)),
        }
    }

    /// Keeps the config files of the project that was read from `paths`, and the remarks on it.
    fn add_project_files(&mut self, project: &Project, paths: &[&Path]) {
        let named_files = paths.iter().filter(|path| !path.is_dir()).count();
        self.file_count += project.brokers.len().max(named_files);
        project.add_secrets_to(self.secrets.get_mut());
        self.found = project.found();
        self.unfilled = project.unfilled();
        self.remarks = project.remarks();
        for broker in &project.brokers {
            for (shown_name, path, text) in broker.conf_files() {
                *self.readers.entry(real(&path)).or_default() += 1;
                let place = Some(Place { path, folder: broker.paths.tree.root.clone() });
                self.texts.insert(shown_name, Text { place, text: text.to_owned() });
            }
        }
    }

    /// Keeps the files of a scenario. Returns its folder with the `changed` texts in it.
    fn add_scenario_files(&mut self, mut folder: Folder, changed: &Contents) -> Folder {
        for (file, text) in folder.files.clone() {
            let place = folder
                .path()
                .map(|folder| Place { path: folder.join(&file), folder: folder.to_owned() });
            let text =
                place.as_ref().and_then(|place| changed.get(&place.path)).cloned().unwrap_or(text);
            if let Some(Place { path, .. }) = &place {
                *self.readers.entry(real(path)).or_default() += 1;
            }
            self.texts.insert(folder.shown_name(&file), Text { place, text: text.clone() });
            folder.files.insert(file, text);
        }
        folder
    }

    /// Reads further files that findings name, such as compose files and ACLs.
    pub(super) fn read_named<'a>(&mut self, files: impl IntoIterator<Item = &'a String>) {
        for file in files {
            self.texts.entry(file.clone()).or_insert_with(|| {
                let path = Path::new(file);
                let text = if path.is_file() { text_file::read(path).ok() } else { None };
                Text { place: None, text: text.unwrap_or_default() }
            });
        }
    }

    /// A part of the answer, without the secrets of the files.
    pub(super) fn public(&self, text: &str) -> String {
        self.secrets.borrow_mut().hide_in_report(text)
    }

    /// The line of a finding, unless it may show a secret.
    pub(super) fn quote(&self, finding: &Finding) -> Option<String> {
        let text = &self.texts.get(&finding.file)?.text;
        public_line(Path::new(&finding.file), text, finding.line?, &mut self.secrets.borrow_mut())
    }

    /// The lines for which comments hide findings.
    pub(super) fn allowed_lines(&self) -> Vec<AllowedLine> {
        self.texts.iter().flat_map(|(file, Text { text, .. })| allowed_lines(file, text)).collect()
    }
}

/// A system without brokers, which only reports why its files cannot be read.
fn unreadable_system(mistakes: Vec<Mistake>) -> System {
    System { nodes: Vec::new(), mistakes }
}

/// Advice for the first path that does not exist, if it is nearly the name of a built-in scenario.
fn suggest_scenario(paths: &[&Path]) -> Option<String> {
    let missing = paths.iter().find(|path| !path.exists())?.to_str()?;
    let name = nearest(missing, builtin::NAMES.iter().copied())?;
    Some(format!("check the path, or did you mean the built-in scenario `{name}`?"))
}

/// Adds notes about certificates that expire or have the wrong key. `lint` cannot do that, because
/// it needs the TLS library.
fn check_certificates(conf: &mut Config) {
    let mut certificates = Vec::new();
    for listener in &conf.listeners {
        if let Some(tls) = &listener.transport.tls {
            certificates.push((&tls.certificate, listener.line, UsedBy::Listener));
        }
    }
    for (bridge, lines) in conf.settings.bridges.iter().zip(&conf.lines.bridges) {
        if let Some(tls) = &bridge.tls
            && let Some(certificate) = &tls.certificate
        {
            certificates.push((certificate, lines.connection, UsedBy::Bridge));
        }
    }
    for (certificate, line, used_by) in certificates {
        if let Some(note) = certificate_note(certificate, used_by) {
            let (file, line) = conf.at(line);
            let note = Mistake { file: file.to_owned(), line: Some(line), ..note };
            conf.notes.push(note);
        }
    }
}

/// What uses a certificate. Only a listener's wrong key keeps the broker from starting.
#[derive(Clone, Copy)]
enum UsedBy {
    Listener,
    Bridge,
}

/// What is wrong with a certificate whose files all exist.
fn certificate_note(files: &Certificate, used_by: UsedBy) -> Option<Mistake> {
    let mut paths = [&files.chain, &files.key].into_iter().chain(&files.issuers);
    if !paths.all(|path| path.is_file()) {
        return None;
    }
    if !tls::has_wrong_key(files) {
        let warning = tls::expiry_warning(&files.chain)?;
        return Some(Mistake::misleading(warning, "get a new certificate"));
    }
    let what = format!(
        "the key in {} does not belong to the certificate in {}",
        files.key.display(),
        files.chain.display()
    );
    let help = "use the key with which the certificate was made";
    Some(match used_by {
        UsedBy::Listener => Mistake::refused(what, help),
        UsedBy::Bridge => Mistake::misleading(what, help),
    })
}

#[cfg(test)]
mod tests {
    use twinboard_configuration::lint::Severity;

    use super::*;

    #[test]
    fn no_secret_is_quoted() {
        for (file, line, quoted) in [
            ("a.conf", "lisener 1", Some("lisener 1")),
            ("a.conf", "remote_password hidden", Some("remote_password ***")),
            ("a.conf", "remote_username u remote_password hidden", None),
            ("a.conf", "listener 1 # hidden", Some("listener 1")),
            ("scenario.toml", "board = [{ program = [{ command = ['a', 'hidden'] }] }]", None),
            ("compose.yaml", "    command: a --token hidden", None),
            ("compose.yaml", "      - 1883:1883", Some("      - 1883:1883")),
            ("rules", "user hidden", None),
            ("rules", "topic reed a", Some("topic reed a")),
            ("users", "alice:hidden", None),
            ("users", "bob hidden", None),
        ] {
            let mut checked = Checked::default();
            checked.texts.insert(file.to_owned(), Text { place: None, text: line.to_owned() });
            let finding = Finding {
                id: "mistake",
                severity: Severity::Error,
                file: file.to_owned(),
                line: Some(1),
                message: String::new(),
                why: "",
                fix: String::new(),
                is_about_unreadable: false,
                stops_old_mosquitto: false,
            };
            assert_eq!(checked.quote(&finding).as_deref(), quoted);
        }
    }
}
