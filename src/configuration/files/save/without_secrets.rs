//! Removes the secrets from a scenario, so that it can be shared as a link or with a saved run.
//!
//! Each password becomes a numbered placeholder, and password files get the hashes of these. So
//! each broker accepts and refuses the same clients as before. The result has all files that the
//! brokers read.
//!
//! ```text
//! remote_password S3CRET    -->   remote_password secret1
//! ann:$7$101$…                    ann:$6$…                    the hash of `secret1`
//! ```

use std::collections::BTreeMap;

use toml::{Table, Value};
use twinboard_messaging::broker::password::PasswordHash;
use twinboard_messaging::program::{console, passwords};

use crate::conf::mosquitto::include::{self, ScenarioFiles};
use crate::conf::mosquitto::{Line, OtherFiles, replace_secrets};
use crate::conf::paths::is_conf;
use crate::conf::scenario::SCENARIO_FILE;
use crate::files::folder::Folder;
use crate::files::folder::home::has_secrets;
use crate::files::localize::conf_copy::LEFT_OUT;

impl Folder {
    /// The scenario without secrets, and without the path of its folder.
    #[must_use]
    pub fn without_secrets(&self) -> Self {
        let mut files = self.files.clone();
        let mut named_files = NamedFiles::new();
        let mut secrets = Secrets::default();
        for (name, text) in files.iter_mut().filter(|(name, _)| is_conf(name.as_ref())) {
            let conf = self.self_contained_conf(name, text, &mut named_files);
            *text = replace_secrets(&conf, |secret| secrets.placeholder_for(secret));
        }
        // Other files with secrets are dropped, such as the password file of a removed board.
        files.retain(|name, text| {
            !named_files.contains_key(name)
                && (is_conf(name.as_ref())
                    || name == SCENARIO_FILE
                    || name.starts_with("lesson")
                    || !has_secrets(name, text))
        });
        if let Some(text) = files.get_mut(SCENARIO_FILE) {
            replace_in_scenario(text, &mut secrets);
        }
        for file in named_files.into_values() {
            let text = if file.has_users {
                rehash_passwords(&file.text, &secrets.found)
            } else {
                file.text
            };
            files.insert(file.name, text);
        }
        let mut folder = Self::of(&self.name, files);
        // The project may stay, because it is never written into a link.
        folder.project.clone_from(&self.project);
        folder
    }

    /// Joins a config file with the files that it includes, and drops comments that may be secret.
    /// Its password files and ACLs are added to `named_files`, and get names without folders.
    fn self_contained_conf(&self, name: &str, text: &str, named_files: &mut NamedFiles) -> String {
        let others = ScenarioFiles { files: &self.files, folder: self.path() };
        let joined = include::join(name, text, &others).text;
        // People note passwords in the comments of their real files.
        let is_real_file = self.home.originals.brokers.contains_key(name);
        let may_be_secret = |comment: &str| {
            (is_real_file && !comment.starts_with(LEFT_OUT))
                || comment.contains("mosquitto_passwd -b")
        };
        let lines = joined.split('\n').map(|raw| match Line::parse(0, raw) {
            Some(line) if matches!(line.option, "password_file" | "acl_file") => {
                let path = line.value.trim_ascii();
                // A missing file is reported when the scenario is opened.
                let Ok(text) = others.text(path) else { return raw.to_owned() };
                let name = if path.contains(['/', '\\']) {
                    format!("file{}", named_files.len() + 1)
                } else {
                    path.to_owned()
                };
                let file = NamedFile { name, text, has_users: line.option == "password_file" };
                let file = named_files.entry(path.to_owned()).or_insert(file);
                format!("{} {}", line.option, file.name)
            }
            None if may_be_secret(raw) => String::new(),
            _ => raw.to_owned(),
        });
        lines.collect::<Vec<_>>().join("\n")
    }
}

/// A password file or an access list.
struct NamedFile {
    /// Its name, without the folders of this machine.
    name: String,
    text: String,
    has_users: bool,
}

/// The password files and ACLs, by their paths in the config files.
type NamedFiles = BTreeMap<String, NamedFile>;

/// Numbers the secrets as they are found, so that equal ones get the same placeholder.
#[derive(Default)]
struct Secrets {
    found: Vec<String>,
}

impl Secrets {
    fn placeholder_for(&mut self, secret: &str) -> String {
        if !self.found.iter().any(|found| found == secret) {
            self.found.push(secret.to_owned());
        }
        placeholder(self.found.iter().position(|found| found == secret))
    }
}

/// The text in place of the secret with this index. `secret0` stands for a password of which the
/// files have only the hash.
fn placeholder(number: Option<usize>) -> String {
    format!("secret{}", number.map_or(0, |number| number + 1))
}

/// Replaces the passwords in the text of `scenario.toml`.
fn replace_in_scenario(text: &mut String, secrets: &mut Secrets) {
    if !["password", "console", "command"].iter().any(|key| text.contains(key)) {
        return;
    }
    // A mistake is reported when the scenario is opened.
    let Ok(mut scenario) = text.parse::<Table>() else { return };
    let old = scenario.clone();
    for (_, value) in &mut scenario {
        replace_passwords(value, &mut |secret| secrets.placeholder_for(secret));
    }
    // Writing the table drops the comments, which may have passwords, too.
    if scenario != old || text.contains("password") {
        *text = scenario.to_string();
    }
}

/// Replaces the passwords of programs, of commands and of console lines.
fn replace_passwords(value: &mut Value, new: &mut impl FnMut(&str) -> String) {
    match value {
        Value::Array(values) => values.iter_mut().for_each(|value| replace_passwords(value, new)),
        Value::Table(table) => {
            for (key, value) in table.iter_mut() {
                match value {
                    Value::String(password) if key == "password" => *password = new(password),
                    Value::String(line) if key == "console" => {
                        *line =
                            console::replace_passwords(line, new).unwrap_or_else(|| line.clone());
                    }
                    Value::Array(words) if key == "command" => {
                        let old: Vec<_> =
                            words.iter().filter_map(Value::as_str).map(str::to_owned).collect();
                        *words =
                            passwords::replace(&old, new).into_iter().map(Value::from).collect();
                    }
                    other => replace_passwords(other, new),
                }
            }
        }
        _ => {}
    }
}

/// A password file with the hashes of the placeholders.
fn rehash_passwords(text: &str, secrets: &[String]) -> String {
    let users = text.lines().filter(|line| !line.starts_with('#')).filter_map(|line| {
        let (name, hash) = line.split_once(':')?;
        let hash = PasswordHash::parse(hash.trim())?;
        let number = secrets.iter().position(|secret| hash.is_of(secret.as_bytes()));
        Some(format!("{name}:{}\n", PasswordHash::quick(placeholder(number).as_bytes())))
    });
    users.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The password `right`, by `mosquitto_passwd` 2.0.
    const RIGHT: &str = "$7$101$M8a+R6Ba63xhHPcY$4OeBtmMf/Dh9hS7SIGFKaJERsgIDM+PGw+tXdH\
                         hWdOlnpTDPNgF0XM0j2+plKD2RZ37ovHpR3+VHR0Vny4uBMg==";

    #[test]
    fn the_same_passwords_are_right() {
        let bridge = |name: &str, password: &str| {
            format!(
                "connection {name}\naddress localhost\nremote_username ann\nremote_password \
                 {password}\ntopic a\n"
            )
        };
        let scenario = "title = \"T\"\n[[board]]\nname = \"a\"\nconf = \"a.conf\"\n\
                        program = [{ name = \"tally\", kind = \"tally\", username = \"ann\", password = \"right\" }]\n";
        let root = tempfile::tempdir().expect("a folder");
        let conf = format!(
            "password_file pw\nacl_file {}\n{}{}",
            root.path().join("acl").display(),
            bridge("x", "wrong"),
            bridge("y", "right")
        );
        let users = format!("ann:{RIGHT}\nbob:{}\n", PasswordHash::quick(b"other"));
        for (name, text) in
            [("scenario.toml", scenario), ("a.conf", &conf), ("pw", &users), ("acl", "topic #\n")]
        {
            std::fs::write(root.path().join(name), text).expect("a file");
        }
        let folder = Folder::read(root.path()).expect("a folder").without_secrets();
        let texts = folder.files.values().cloned().collect::<String>();
        for secret in ["right", "wrong", "$7$", root.path().to_str().expect("a path")] {
            assert!(!texts.contains(secret), "{secret}: {texts}");
        }
        assert_eq!(folder.without_secrets(), folder);
        let names: Vec<_> = folder.files.keys().map(String::as_str).collect();
        assert_eq!(names, ["a.conf", "file2", "pw", "scenario.toml"]);
        let opened = folder.open("host").unwrap_or_else(|error| panic!("{error}"));
        let settings = &opened.confs[0].settings;
        let users = settings.access.common.users.as_ref().expect("users");
        let accepted = |user: &str| {
            let bridges =
                settings.bridges.iter().filter_map(|bridge| bridge.remote_password.as_ref());
            bridges.map(|word| users[user].is_of(word.as_bytes())).collect::<Vec<_>>()
        };
        assert_eq!((accepted("ann"), accepted("bob")), (vec![false, true], vec![false, false]));
        let password = opened.scenario.boards[0].programs[0].link.password.as_ref();
        assert!(users["ann"].is_of(password.expect("a password").as_bytes()));
    }

    #[test]
    fn commands_and_console_lines_get_substitute_passwords() {
        let scenario = "title = 'T'\n\
            step = [{ console = 'mosquitto_pub -t a -m b -u ann -P FIRST' }, { console = 'mosquitto_sub -L mqtt://a:SECOND@localhost/a' }]\n\
            board = [{ program = [{ command = ['a', '--password', 'FIRST'] }] }]";
        let files = [(SCENARIO_FILE.to_owned(), scenario.to_owned())];
        let text = &Folder::of("t", files.into()).without_secrets().files[SCENARIO_FILE];
        let counts =
            ["FIRST", "SECOND", "secret1", "secret2"].map(|word| text.matches(word).count());
        assert_eq!(counts, [0, 0, 2, 1], "{text}");
    }
}
