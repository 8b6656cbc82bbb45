//! Reads the files that `check` is asked about, and keeps their texts.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use crate::cli::open;
use crate::conf::builtin;
use crate::conf::mosquitto::{Config, without_passwords};
use crate::conf::nearest::nearest;
use crate::conf::paths::{is_conf, name};
use crate::conf::scenario::SCENARIO_FILE;
use crate::conf::{Mistake, text_file};
use crate::files::discover::compose::is_compose;
use crate::files::discover::{Choices, Project};
use crate::files::folder::home::has_secrets;
use crate::files::folder::transaction::{Contents, real};
use crate::files::folder::{Folder, is_scenario};
use crate::lint::{self, Finding, System};
use crate::net::tls;
use crate::program::command;

/// Begins a comment that silences findings in the line below it. Their ids follow.
const ALLOW: &str = "twinboard: allow";

#[derive(Default)]
pub(super) struct Checked {
    /// Each scenario is one, and all other files together are one.
    pub systems: Vec<System>,
    pub files: usize,
    /// A sentence that lists the brokers, and those on what was guessed and left out.
    found: Option<String>,
    pub remarks: Vec<String>,
    /// By their names in findings.
    pub texts: BTreeMap<String, Text>,
    /// How often the brokers read each config file, by its path with all links followed.
    pub readers: BTreeMap<PathBuf, usize>,
}

/// A file that a finding can name.
pub(super) struct Text {
    /// None if it is no config file on the disk.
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
    /// The texts in `changed` count in place of those on the disk.
    pub(super) fn read(targets: &[String], choices: &Choices, changed: &Contents) -> Self {
        let (mut checked, mut paths, host) = (Self::default(), Vec::new(), open::host_name());
        let failed = |mistakes| System { nodes: Vec::new(), mistakes };
        for (target, path) in targets.iter().map(|target| (target, Path::new(target))) {
            let folder = match Folder::builtin(target).filter(|_| !path.exists()) {
                Some(folder) => Ok(folder),
                None if is_scenario(path) => Folder::read(path),
                None => {
                    paths.push(path);
                    continue;
                }
            };
            let opened = folder
                .and_then(|folder| checked.add_folder(folder, changed).open_partial(&host, &[]));
            checked.files +=
                1 + opened.iter().flat_map(|scenario| &scenario.confs).flatten().count();
            checked
                .systems
                .push(opened.map_or_else(|error| failed(error.mistakes), lint::partial_system));
        }
        let system = match Project::read_changed(&paths, choices, &host, changed) {
            Err(mut mistake) => {
                let missing =
                    paths.iter().find(|path| !path.exists()).and_then(|path| path.to_str());
                if let Some(name) =
                    missing.and_then(|typed| nearest(typed, builtin::NAMES.iter().copied()))
                {
                    mistake.help = Some(format!(
                        "check the path, or did you mean the built-in scenario `{name}`?"
                    ));
                }
                failed(vec![mistake])
            }
            Ok(project) => {
                checked.files +=
                    project.brokers.len().max(paths.iter().filter(|path| !path.is_dir()).count());
                (checked.found, checked.remarks) = (project.found(), project.remarks());
                for broker in &project.brokers {
                    for (shown, path, text) in broker.conf_files() {
                        *checked.readers.entry(real(&path)).or_default() += 1;
                        let place = Some(Place { path, folder: broker.paths.tree.root.clone() });
                        checked.texts.insert(shown, Text { place, text: text.to_owned() });
                    }
                }
                System::of_project(&project)
            }
        };
        checked.systems.insert(0, system);
        checked
            .remarks
            .extend(command::left_out(checked.systems.iter().flat_map(System::commands)));
        for node in checked.systems.iter_mut().flat_map(|system| &mut system.nodes) {
            check_certificates(&mut node.conf);
        }
        checked
    }

    /// What was found, assumed and not checked, in sentences.
    pub(super) fn facts(&self) -> impl Iterator<Item = String> {
        let limits = self.systems.iter().flat_map(|system| lint::limits(system).lines());
        self.found.iter().chain(&self.remarks).cloned().chain(limits)
    }

    fn add_folder(&mut self, mut folder: Folder, changed: &Contents) -> Folder {
        for (file, text) in folder.files.clone() {
            let place = folder
                .path()
                .map(|folder| Place { path: folder.join(&file), folder: folder.to_owned() });
            let text =
                place.as_ref().and_then(|own| changed.get(&own.path)).cloned().unwrap_or(text);
            if let Some(Place { path, .. }) = &place {
                *self.readers.entry(real(path)).or_default() += 1;
            }
            self.texts.insert(folder.shown_name(&file), Text { place, text: text.clone() });
            folder.files.insert(file, text);
        }
        folder
    }

    /// Reads the other files that these findings name, such as compose files and ACLs.
    pub(super) fn read_named<'a>(&mut self, findings: impl Iterator<Item = &'a Finding>) {
        for Finding { file, .. } in findings.filter(|finding| finding.line.is_some()) {
            self.texts.entry(file.clone()).or_insert_with(|| {
                let path = Some(Path::new(file)).filter(|path| path.is_file());
                Text {
                    place: None,
                    text: path.and_then(|path| text_file::read(path).ok()).unwrap_or_default(),
                }
            });
        }
    }

    /// The line of a finding, unless it may show a secret.
    pub(super) fn quote(&self, finding: &Finding) -> Option<String> {
        let line =
            self.texts.get(&finding.file)?.text.lines().nth(finding.line?.checked_sub(1)?)?;
        let path = Path::new(&finding.file);
        // Any line of a password file may be a password, and the file may have any name.
        let is_of_acl = ["topic ", "pattern ", "user "].iter().any(|word| line.starts_with(word));
        if !(is_conf(path) || is_compose(name(path)) || path.ends_with(SCENARIO_FILE) || is_of_acl)
        {
            return None;
        }
        let masked = if is_conf(path) { without_passwords(line) } else { line.to_owned() };
        let names_a_secret = line.to_lowercase().replace("password_file", "").contains("passw");
        (masked != line || !(names_a_secret || has_secrets(name(path), line))).then_some(masked)
    }

    /// The lines that a comment above them exempts, each with its file and the id of a check.
    pub(super) fn allowed(&self) -> Vec<(&str, usize, &str)> {
        let mut all = Vec::new();
        for (file, Text { text, .. }) in
            self.texts.iter().filter(|(_, own)| own.text.contains(ALLOW))
        {
            let mut ids = Vec::new();
            for (line, number) in text.lines().zip(1..) {
                match line.trim_start_matches(['\u{feff}', ' ']).strip_prefix('#') {
                    Some(comment) => {
                        let words = comment.trim_start().strip_prefix(ALLOW).unwrap_or_default();
                        ids.extend(words.split([' ', ',', '(', ')']).filter(|id| !id.is_empty()));
                    }
                    None => all.extend(ids.drain(..).map(|id| (file.as_str(), number, id))),
                }
            }
        }
        all
    }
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lint::Severity;

    #[test]
    fn no_secret_is_quoted() {
        for (file, line, quoted) in [
            ("a.conf", "lisener 1", Some("lisener 1")),
            ("a.conf", "remote_password hidden", Some("remote_password ***")),
            ("a.conf", "remote_username u remote_password hidden", None),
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
            };
            assert_eq!(checked.quote(&finding).as_deref(), quoted);
        }
    }
}
