//! Makes the copy of a scenario that goes into a link, a saved run or a site. A simulation runs
//! that copy, too, so its trace is the same wherever it is replayed.
//!
//! The copy has only the files and the values that are listed as public. Each other value becomes
//! a [placeholder](crate::conf::secrets), and password files get the hashes of these. So each broker
//! accepts and refuses the same clients as before. Lines keep their numbers.
//!
//! ```text
//! remote_password S3CRET    -->   remote_password redacted-1
//! ann:$7$101$…                    ann:$6$…                    the hash of `redacted-1`
//! ```

mod broker_files;
mod comments;
mod quotation;
mod scenario;

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use self::comments::Comments;
pub use self::quotation::public_line;
use crate::conf::mosquitto::access::files::parse_acl;
use crate::conf::mosquitto::include::{self, ScenarioFiles};
use crate::conf::mosquitto::{Line, OtherFiles, parse_lines};
use crate::conf::paths::is_conf;
use crate::conf::scenario::SCENARIO_FILE;
use crate::conf::scenario::lesson::{LESSON_FILE, language_of};
use crate::conf::secrets::{Secrets, is_distinctive};
use crate::files::folder::Folder;

/// The kinds of files that go out. Keys, certificates and all other files stay behind.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Format {
    Scenario,
    Lesson,
    Conf,
    Acl,
    Passwords,
}

struct File {
    format: Format,
    text: String,
    comments: Comments,
}

type Files = BTreeMap<String, File>;

impl Folder {
    /// The scenario without secrets, and without the path of its folder.
    #[must_use]
    pub fn without_secrets(&self) -> Self {
        self.with_placeholders(&mut Secrets::default())
    }

    /// As [`Self::without_secrets`]. The secrets of earlier files keep their placeholders.
    #[must_use]
    pub fn with_placeholders(&self, secrets: &mut Secrets) -> Self {
        let files = self.files_to_share();
        for file in files.values() {
            add_names(file, secrets);
        }
        if let Some(project) = &self.project {
            project.add_secrets_to(secrets);
        }
        add_names_that_patterns_need(&files, secrets);
        let mut folder = Self::of(&self.name, public_texts(&files, secrets));
        // The project may stay, because it is never written into a link.
        folder.project.clone_from(&self.project);
        folder
    }

    /// The [`Secrets`] for a scenario that is built in or came from a link. Its values are public,
    /// so only those that a user adds get placeholders.
    pub fn public_values(&self) -> Secrets {
        let mut secrets = Secrets::default();
        drop(self.with_placeholders(&mut secrets));
        secrets.make_public();
        secrets
    }

    /// The files of the listed formats, with all that the brokers read from elsewhere.
    fn files_to_share(&self) -> Files {
        let mut files = Files::new();
        let mut login_files = BTreeMap::new();
        for (name, text) in &self.files {
            let is_real_file = self.home.originals.brokers.contains_key(name);
            let is_of_lesson = self.files.contains_key(LESSON_FILE) && !is_real_file;
            let comments = if is_of_lesson { Comments::OfLesson } else { Comments::OnlyListed };
            let (format, text) = match name.as_str() {
                SCENARIO_FILE => (Format::Scenario, text.clone()),
                name if name == LESSON_FILE || language_of(name).is_some() => {
                    (Format::Lesson, text.clone())
                }
                name if is_conf(name.as_ref()) => {
                    (Format::Conf, self.joined_conf(name, text, comments, &mut login_files))
                }
                _ => continue,
            };
            files.insert(name.clone(), File { format, text, comments });
        }
        // The name of a password file may end with `.conf`, too.
        files.retain(|name, _| !login_files.contains_key(name));
        files.extend(login_files.into_values());
        files
    }

    /// Joins a config file with the files that it includes. Its password files and ACLs are added to
    /// `login_files` by their paths, and get names without folders.
    fn joined_conf(
        &self,
        name: &str,
        text: &str,
        comments: Comments,
        login_files: &mut BTreeMap<String, (String, File)>,
    ) -> String {
        let others = ScenarioFiles { files: &self.files, folder: self.path() };
        let joined = include::join(name, text, &others).text;
        let lines = joined.split('\n').map(|raw| {
            let Some(line) = Line::parse(0, raw) else { return raw.to_owned() };
            let format = match line.option {
                "password_file" => Format::Passwords,
                "acl_file" => Format::Acl,
                _ => return raw.to_owned(),
            };
            let path = line.value.trim_ascii();
            // A missing file is reported when the scenario is opened.
            let Ok(text) = others.text(path) else { return raw.to_owned() };
            let (name, comments) = if path.contains(['/', '\\']) {
                (format!("file{}", login_files.len() + 1), Comments::OnlyListed)
            } else {
                (path.to_owned(), comments)
            };
            let file = File { format, text, comments };
            let (name, _) = login_files.entry(path.to_owned()).or_insert((name, file));
            format!("{} {name}", line.option)
        });
        lines.collect::<Vec<_>>().join("\n")
    }
}

/// Tells `secrets` what a file says about user names.
fn add_names(file: &File, secrets: &mut Secrets) {
    secrets.reserve_placeholders_in(&file.text);
    match file.format {
        Format::Scenario => scenario::add_part_names(&file.text, secrets),
        Format::Lesson => {
            // A lesson goes out as it is, and its steps and edits must still find these names.
            let is_of_name = |letter: char| letter.is_alphanumeric() || "_-".contains(letter);
            for word in file.text.split(|letter| !is_of_name(letter)) {
                secrets.add_public_name(word);
            }
        }
        Format::Conf => {
            for line in parse_lines(&file.text) {
                match line.option {
                    "connection" | "cluster_node" => {
                        secrets.add_public_name(line.words().next().unwrap_or_default());
                    }
                    "clientid_prefixes" => secrets.add_id_prefix(line.value.trim_ascii()),
                    _ => {}
                }
            }
        }
        Format::Passwords => {
            for (name, hash) in broker_files::users(&file.text) {
                secrets.add_user(name, &hash);
            }
        }
        Format::Acl => {}
    }
}

/// With `pattern write %u/#`, a user may publish only to topics with its own name. A name that goes
/// out in a topic must therefore stay.
fn add_names_that_patterns_need(files: &Files, secrets: &mut Secrets) {
    let acls = files.values().filter(|file| file.format == Format::Acl);
    let mut patterns = acls.flat_map(|file| parse_acl(&file.text).0.patterns);
    if !patterns.any(|rule| rule.filter.levels().any(|level| matches!(level, "%u" | "%c"))) {
        return;
    }
    let mut trial = secrets.clone();
    let text = public_texts(files, &mut trial).into_values().collect::<Vec<_>>().join("\n");
    let words = text.split(|letter: char| letter.is_whitespace() || "\"'".contains(letter));
    let topics = words.filter(|word| word.contains('/'));
    let levels: Vec<_> = topics.flat_map(|topic| topic.split('/')).collect();
    for name in trial.secret_names() {
        let is_in = |level: &&str| *level == name || (is_distinctive(name) && level.contains(name));
        if levels.iter().any(is_in) {
            secrets.add_public_name(name);
        }
    }
}

fn public_texts(files: &Files, secrets: &mut Secrets) -> BTreeMap<String, String> {
    // A client id can stand above the secret that it contains, and a hash above its password. So a
    // first pass only collects the secrets.
    for file in files.values().filter(|file| file.format != Format::Passwords) {
        public_text(file, secrets);
    }
    files.iter().map(|(name, file)| (name.clone(), public_text(file, secrets))).collect()
}

fn public_text(File { format, text, comments }: &File, secrets: &mut Secrets) -> String {
    match format {
        Format::Scenario => scenario::public_scenario(text, *comments, secrets),
        Format::Lesson => scenario::public_lesson(text, secrets),
        Format::Conf => broker_files::public_conf(text, *comments, secrets),
        Format::Acl => broker_files::public_acl(text, *comments, secrets),
        Format::Passwords => broker_files::public_passwords(text, secrets),
    }
}
