//! A [`Folder`] holds the texts that describe one system: `scenario.toml`, and a config file for
//! the broker of each board.
//!
//! It is read from the disk or is built into the program. If the user opens a project that has no
//! `scenario.toml`, it holds a generated one, and [copies](crate::files::localize) of the user's
//! config files.

pub mod home;
mod open;
mod read;
mod references;
pub mod security;
pub mod staged;
pub mod transaction;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use twinboard_messaging::text::with_slashes;

use self::home::Home;
use crate::conf::builtin;
use crate::conf::scenario::lesson::{LESSON_FILE, language_of};
use crate::conf::secrets::Secrets;
use crate::files::discover::{Project, UnclearAddress, add_env_file_to};
use crate::files::localize;

pub use self::open::{CheckedScenario, PartialScenario};
pub use self::read::DRAFT;
pub use self::read::draft_time;
pub use self::read::is_scenario;
use crate::conf::scenario::SCENARIO_FILE;

/// The texts of a scenario's files.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Folder {
    /// The scenario's short name, such as `dual-board`.
    pub name: String,
    /// Names and texts: [`SCENARIO_FILE`] and the conf files.
    pub files: BTreeMap<String, String>,
    /// Put before a file's name in messages: the folder's path and a slash, or empty.
    prefix: Box<str>,
    /// The folder on the disk; none if the scenario is built in.
    path: Option<PathBuf>,
    /// If the config files are copies: the addresses of bridges that fit several of the brokers.
    pub unclear_addresses: Option<Vec<UnclearAddress>>,
    /// If the config files are copies: the folder on the disk with the files that the user wrote.
    pub originals: Option<PathBuf>,
    /// The name of the file in that folder, if the user has opened only one.
    pub opened_file: Option<Box<str>>,
    /// The language of its lesson, if that is a translation.
    language: Option<Box<str>>,
    /// The brokers of which the conf files are copies, as they were opened.
    pub project: Option<Arc<Project>>,
    /// How the copies differ from them, in a few words each.
    pub differences: Box<[String]>,
    /// What is known about the real machines: their original files, passwords and certificates.
    pub home: Arc<Home>,
}

impl Folder {
    /// The built-in scenario with this name. [`builtin::NAMES`] lists them.
    pub fn builtin(name: &str) -> Option<Self> {
        let owned = |(name, text): &(&str, &str)| ((*name).to_owned(), (*text).to_owned());
        Some(Self::of(name, builtin::texts(name)?.iter().map(owned).collect()))
    }

    /// The built-in lesson with this name. [`builtin::LESSONS`] lists them.
    pub fn builtin_lesson(name: &str) -> Option<Self> {
        let owned = |(name, text): &(&str, &str)| ((*name).to_owned(), (*text).to_owned());
        let (_, files) = builtin::LESSONS.iter().find(|(lesson, _)| *lesson == name)?;
        Some(Self::of(name, files.iter().map(owned).collect()))
    }

    /// The languages into which its lesson is translated.
    pub fn languages(&self) -> Vec<String> {
        self.files.keys().filter_map(|file| language_of(file)).map(str::to_owned).collect()
    }

    /// The same folder with the lesson in this language, if it is translated. `language` is that of
    /// a system or a browser, such as `de_AT.UTF-8` or `de-AT`.
    #[must_use]
    pub fn in_language(mut self, language: &str) -> Self {
        let language = language.split(['_', '-', '.']).next().unwrap_or_default();
        let translation = self.files.get(&format!("lesson.{language}.md")).cloned();
        self.files.retain(|file, _| language_of(file).is_none());
        if let Some(text) = translation {
            self.files.insert(LESSON_FILE.to_owned(), text);
            self.language = Some(language.into());
        }
        self
    }

    /// A scenario from names and texts of files.
    pub fn of(name: &str, files: BTreeMap<String, String>) -> Self {
        Self {
            name: name.to_owned(),
            files,
            prefix: Box::default(),
            path: None,
            unclear_addresses: None,
            originals: None,
            opened_file: None,
            language: None,
            project: None,
            differences: Box::default(),
            home: Arc::default(),
        }
    }

    /// If `scenario.toml` is generated, removes its expectations of bridges that no longer exist.
    pub fn forget_removed_bridges(&mut self) {
        if self.project.is_some() {
            localize::forget_removed_bridges(&mut self.files);
        }
    }

    /// Forgets the real files, and so the passwords, of brokers that the system no longer has.
    pub fn forget_removed_brokers(&mut self) {
        Arc::make_mut(&mut self.home)
            .originals
            .brokers
            .retain(|file, _| self.files.contains_key(file));
    }

    /// The secrets of files that are not among its own: of `.env`, which programs may print, and of
    /// the originals of copied config files, which findings may mention.
    pub fn secrets_of_originals(&self) -> Secrets {
        let mut secrets = Secrets::default();
        if let Some(path) = self.path() {
            add_env_file_to(&mut secrets, path);
        }
        let Some(project) = &self.project else { return secrets };
        for broker in &project.brokers {
            secrets.add_public_name(&broker.name);
        }
        project.add_secrets_to(&mut secrets);
        secrets.add_brokers(project.brokers.iter().map(|broker| &broker.conf.settings));
        secrets
    }

    /// The text of [`SCENARIO_FILE`].
    #[must_use]
    pub fn scenario(&self) -> &str {
        self.files.get(SCENARIO_FILE).map_or("", String::as_str)
    }

    /// The folder on the disk; none if the scenario is built in.
    #[must_use]
    pub fn path(&self) -> Option<&Path> {
        self.path.as_deref()
    }

    /// Sets the folder on the disk in which further files, such as included ones, are looked up.
    pub fn set_path(&mut self, path: Option<PathBuf>) {
        self.prefix = path.as_ref().map_or_default(|path| with_slashes(path.join(""))).into();
        self.path = path;
    }

    /// The name of a file in messages.
    #[must_use]
    pub fn shown_name(&self, file: &str) -> String {
        match &self.language {
            Some(language) if file == LESSON_FILE => format!("{}lesson.{language}.md", self.prefix),
            _ => format!("{}{file}", self.prefix),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SCENARIO: &str = "title = 'T'\n\
        [[board]]\nname = 'one'\nconf = 'one.conf'\n\
        [[board]]\nname = 'two'\nconf = 'two.conf'\n\
        [[step]]\ncut = 'link'\n\
        [[expect]]\nconnected = 'link'\n";
    const ONE: &str = "listener 1883\nallow_anonymous true\n";
    const TWO: &str = "listener 1884\nallow_anonymous true\n\
        connection link\naddress localhost\ntopic # in\n";

    fn folder(one: &str, two: &str, scenario: &str) -> tempfile::TempDir {
        let folder = tempfile::tempdir().expect("a folder");
        for (name, text) in [("one.conf", one), ("two.conf", two), (SCENARIO_FILE, scenario)] {
            std::fs::write(folder.path().join(name), text).expect("a file");
        }
        folder
    }

    #[test]
    fn files_that_are_not_on_the_disk() {
        let users = "ann:$7$101$sBVOStOoHxalErm3$+c5Qnpfe+vdJSp4FrypjhQT0aPcTvYr/ZVKXQ6SBc1hpJBvUE00aNZpn\
                     S1W9xwfaMGuJsVdX24aVbiqEDu7EvA==\n";
        let files = [
            ("hub.conf", "password_file /etc/mosquitto/users\ninclude_dir /etc/mosquitto/conf.d\n"),
            ("conf.d/bridge.conf", "connection b\naddress cloud.example.org\ntopic # out 1\n"),
            ("edge/mosquitto.conf", ONE),
            ("users", users),
            ("private.key", "secret"),
        ];
        let given = files.map(|(name, text)| (name.to_owned(), text.to_owned()));
        let folder = Folder::from_files("field", &given.into(), &[]).expect("config files");
        let opened = folder.open("host").unwrap_or_else(|error| panic!("{error}"));
        let boards: Vec<_> = opened.scenario.boards.iter().map(|board| &*board.name).collect();
        // The bridge leads to the only other broker.
        assert_eq!(boards, ["edge", "hub"]);
        let hub = &opened.confs[1];
        assert_eq!(hub.settings.bridges.len(), 1);
        let users = hub.settings.access.common.users.as_ref();
        assert!(users.is_some_and(|users| users.contains_key("ann")));
        assert!(!folder.files.contains_key("private.key"));
        let scenario = [(SCENARIO_FILE, SCENARIO), ("one.conf", ONE), ("two.conf", TWO)];
        let given = scenario.map(|(name, text)| (name.to_owned(), text.to_owned()));
        let folder = Folder::from_files("two", &given.clone().into(), &[]).expect("a scenario");
        assert_eq!(folder, Folder::of("two", given.into()));
        let error = Folder::from_files("field", &BTreeMap::new(), &[]).expect_err("no files");
        assert!(error.to_string().contains("no .conf file of a broker"), "{error}");
    }

    #[test]
    fn a_folder_on_the_disk() {
        let temp_folder = folder(ONE, TWO, SCENARIO);
        let read = Folder::read(temp_folder.path()).expect("a folder");
        assert_eq!(
            Some(read.name.as_str()),
            temp_folder.path().file_name().and_then(|name| name.to_str())
        );
        let opened = read.open("host").expect("a scenario");
        let ports: Vec<_> = opened.confs.iter().map(|conf| conf.listeners[0].port).collect();
        assert_eq!(ports, [1883, 1884]);
    }

    #[test]
    fn wrong_references_between_files() {
        let check = |one: &str, two: &str, scenario: &str, expected: &str| {
            let temp_folder = folder(one, two, scenario);
            let error = Folder::read(temp_folder.path()).expect("a folder").open("host");
            let error = error.map(drop).expect_err("a mistake").to_string();
            let shown = error.replace(&with_slashes(temp_folder.path()), "DIR");
            assert!(shown.contains(expected), "{shown}");
        };
        check(
            ONE,
            TWO,
            &SCENARIO.replace("two.conf", "tow.conf"),
            "DIR/scenario.toml:6: there is no file `tow.conf` beside scenario.toml\n    \
             name = 'two'\n    help: did you mean `two.conf`?",
        );
        check(
            ONE,
            TWO,
            &SCENARIO.replace("cut = 'link'", "cut = 'lnk'"),
            "DIR/scenario.toml:8: there is no cable `lnk`\n    [[step]]\n    \
             help: did you mean `link`?",
        );
        check(ONE, &TWO.replace("link", "other"), SCENARIO, "DIR/scenario.toml:10: no config file");
        let held = SCENARIO.replace("cut = 'link'", "hold = 'twoo'");
        check(
            ONE,
            TWO,
            &held,
            "there is no cable `twoo`\n    [[step]]\n    help: did you mean `two`?",
        );
        let front = SCENARIO.replace("cut = 'link'", "hold = 'two'");
        let temp_folder = folder(ONE, TWO, &front);
        let opened =
            Folder::read(temp_folder.path()).expect("a folder").open("host").expect("a scenario");
        let step = |text: &str| {
            opened.step(text).map(|step| step.action.to_string()).map_err(|error| error.to_string())
        };
        assert_eq!(step("cut = 'link'"), Ok("cut the cable of link".to_owned()));
        assert_eq!(step("kill = { bridge = 'link' }"), Ok("kill the bridge link".to_owned()));
        let expected = "this step: there is no cable `lnk`\n    help: did you mean `link`?";
        assert_eq!(step("cut = 'lnk'"), Err(expected.to_owned()));
        let expected = "this step: no config file has a `connection two`\n    help: the known names are `link`";
        assert_eq!(step("kill = { bridge = 'two' }"), Err(expected.to_owned()));
        check(TWO, &TWO.replace("1884", "1885"), SCENARIO, "`one` also has a `connection link`");
        check(ONE, &TWO.replace("1884", "1883"), SCENARIO, "`one` listens on port 1883 as well");
        let without_listener = TWO.replace("listener 1884\n", "");
        for one in ["", ONE] {
            check(one, &without_listener, SCENARIO, "`one` listens on port 1883 as well");
        }
    }

    #[test]
    fn steps_for_another_engine_are_left_out() {
        let text = SCENARIO.replace("[[step]]", "[[step]]\nengine = 'native'");
        let temp_folder = folder(ONE, TWO, &text);
        let read = Folder::read(temp_folder.path()).expect("a folder");
        let steps = |engines: &[&str]| {
            let engines: Vec<_> =
                engines.iter().map(|text| text.parse().expect("an engine")).collect();
            read.open_with("host", &engines).expect("a scenario").scenario.steps.len()
        };
        assert_eq!((steps(&[]), steps(&["one=mosquitto"])), (1, 0));
    }

    #[test]
    fn engines_of_the_command_line() {
        let temp_folder = folder(ONE, TWO, SCENARIO);
        let read = Folder::read(temp_folder.path()).expect("a folder");
        let open = |choices: &[&str]| {
            let choices: Vec<_> =
                choices.iter().map(|choice| choice.parse().expect("a choice")).collect();
            let opened = read.open_with("host", &choices).map_err(|error| error.to_string())?;
            Ok(opened.scenario.boards.into_iter().map(|board| board.engine.to_string()).collect())
        };
        let check = |choices: &[&str], expected: [&str; 2]| {
            let engines: Result<Vec<String>, String> = open(choices);
            assert_eq!(engines, Ok(expected.map(str::to_owned).to_vec()), "{choices:?}");
        };
        check(&[], ["native", "native"]);
        check(&["mosquitto"], ["mosquitto", "mosquitto"]);
        check(&["mosquitto", "two=native"], ["mosquitto", "native"]);
        check(&["two=remote:far:1"], ["native", "remote:far:1"]);
        let error = open(&["twoo=rumqttd"]).expect_err("no such board");
        let expected =
            "--engine twoo=rumqttd: there is no board `twoo`\n    help: did you mean `two`?";
        assert_eq!(error, expected);
    }

    #[test]
    fn certificates_are_in_the_folder() {
        let one = "listener 1883\ncertfile c\nkeyfile /k\nallow_anonymous true\n\
                   connection a\naddress a\ntopic # in\nbridge_cafile ca\n";
        let temp_folder = folder(one, TWO, SCENARIO);
        let opened = Folder::read(temp_folder.path()).expect("a folder").open("host");
        let conf = &opened.expect("a scenario").confs[0];
        let certificate = conf.listeners[0].transport.tls.as_ref().map(|tls| &tls.certificate);
        let certificate = certificate.expect("TLS");
        assert_eq!(certificate.chain, temp_folder.path().join("c"));
        // On Windows, it is on the drive of the folder.
        assert_eq!(
            certificate.key,
            temp_folder.path().ancestors().last().expect("a root").join("k")
        );
        let authorities = conf.settings.bridges[0].tls.as_ref().map(|tls| &tls.authorities);
        let expected = Some(temp_folder.path().join("ca"));
        assert_eq!(authorities.expect("TLS").file, expected);
    }

    #[test]
    fn mosquitto_may_have_options_that_twinboard_does_not_support() {
        let one = "listener 1883\npsk_file users\nprotocol websockets\nnew_option 1\n\
                   autosave_interval 1\n";
        let temp_folder = folder(one, TWO, SCENARIO);
        let read = Folder::read(temp_folder.path()).expect("a folder");
        let error = read
            .open("host")
            .map(drop)
            .expect_err("options that Twinboard does not support")
            .to_string();
        assert!(error.contains("one.conf:2: `psk_file` is a mosquitto option that"));
        let choice = ["one=mosquitto".parse().expect("a choice")];
        let opened = read.open_with("host", &choice).expect("a scenario for mosquitto");
        let notes: Vec<_> = opened.confs[0].notes.iter().map(ToString::to_string).collect();
        assert_eq!(notes.len(), 2, "{notes:?}");
        assert!(notes[0].contains("`users` cannot be read"));
        assert!(notes[1].contains(
            "one.conf:4: Twinboard does not know `new_option`, and leaves it to mosquitto"
        ));
        assert_eq!(opened.texts[0].text, one);
        assert_eq!(opened.texts[0].folder.as_deref(), Some(temp_folder.path()));
    }

    #[test]
    fn a_folder_without_a_scenario() {
        let empty = tempfile::tempdir().expect("a folder");
        let error = Folder::read(empty.path()).expect_err("no scenario").to_string();
        assert!(error.contains("there is no scenario.toml and no .conf file"), "{error}");
        assert!(error.contains("help: name a scenario's folder"), "{error}");
    }

    #[test]
    fn a_lesson_is_shown_in_the_language_of_the_user() {
        let folder = Folder::builtin_lesson("first-message").expect("a lesson");
        assert_eq!(folder.languages(), ["de"]);
        for (language, title) in [
            ("de_AT.UTF-8", "# Die erste"),
            ("de", "# Die erste"),
            ("fr-CH", "# The first"),
            ("", "# The first"),
        ] {
            let translated = folder.clone().in_language(language);
            assert!(translated.files[LESSON_FILE].starts_with(title), "{language}");
            assert!(translated.languages().is_empty(), "it is one lesson now");
        }
    }
}
