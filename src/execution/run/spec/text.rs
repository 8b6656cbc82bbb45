//! Writes and reads a [`RunSpec`].
//!
//! A saved run is a TOML file like the one below. The *compact string* in a link is the same text,
//! compressed with zlib and encoded as Base64, after the prefix `tb1:`.
//!
//! ```toml
//! # A run of the scenario dual-board. Play it: twinboard replay FILE
//! run = 1
//! scenario = "dual-board"
//! digest = "1f0c94ab"                 # of a built-in scenario; others have `[files]` instead
//! handover = true                     # only with a cluster: see `cluster_runs.rs`
//! seed = 7
//! script = false                      # the steps below replace the script
//! position = 311                      # what windows show first: this turn of the run,
//! time = 3.5                          # and this time
//! checksum = 528258219                # of the trace up to there
//!
//! [[step]]
//! at = 2.5
//! toggle = { program = "card1_monitor", sensor = 2 }
//!
//! [[by_hand]]
//! after = 118
//! at = 3.000021
//! cut = "bridge_to_broker1"
//!
//! [[by_hand]]
//! at = 4.5
//! edit."scenario.toml" = "…"          # and each other file that runs from now on
//! ```

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::io::Write as _;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use flate2::Compression;
use flate2::read::ZlibDecoder;
use flate2::write::ZlibEncoder;
use serde::Deserialize;
use toml::Table;
use twinboard_configuration::conf::scenario::write::quoted;
use twinboard_configuration::conf::scenario::{Step, StepAction};
use twinboard_configuration::conf::secrets::{NOTICE, is_placeholder};
use twinboard_configuration::conf::{text_file, toml_error};
use twinboard_configuration::files::folder::{CheckedScenario, Folder};
use twinboard_messaging::program::console::Line;
use twinboard_messaging::program::keys::parse_seconds;
use twinboard_messaging::random::Random;
use twinboard_messaging::text::brief;

use super::{ManualStep, Placeholders, RunSpec, RunSpecError, Source, digest, open};
use super::{cluster_runs, digests};
use crate::run::timeline::Moment;

/// The format version that this module writes and reads.
pub(super) const VERSION: u64 = 1;
/// The start of a compact string. The number is the format version.
const PREFIX: &str = "tb1:";

/// The keys of a run's file, before they are checked.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Raw {
    #[serde(rename = "run")]
    _version: u64,
    scenario: String,
    digest: Option<String>,
    #[serde(default)]
    handover: bool,
    #[serde(default)]
    seed: Random,
    #[serde(default = "yes")]
    script: bool,
    #[serde(default)]
    step: Vec<Table>,
    #[serde(default)]
    by_hand: Vec<Table>,
    #[serde(default)]
    position: u64,
    #[serde(default)]
    time: f64,
    checksum: Option<u32>,
    files: Option<BTreeMap<String, String>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RawEdit {
    at: f64,
    edit: BTreeMap<String, String>,
}

fn yes() -> bool {
    true
}

impl RunSpec {
    /// Writes the run as the text of a file.
    ///
    /// # Errors
    /// When a step cannot be written, or the scenario does not exist.
    pub fn text(&self) -> Result<String, RunSpecError> {
        let name = self.scenario.name();
        Ok(format!(
            "# A run of the scenario {name}. Play it: twinboard replay FILE\n# {NOTICE}\n{}",
            self.body()?
        ))
    }

    /// Writes the run as a compact string without spaces.
    ///
    /// # Errors
    /// As [`RunSpec::text`].
    ///
    /// # Panics
    /// Never: writing to memory does not fail.
    pub fn to_compact_string(&self) -> Result<String, RunSpecError> {
        let mut encoder = ZlibEncoder::new(Vec::new(), Compression::best());
        let written = encoder.write_all(self.body()?.as_bytes()).and_then(|()| encoder.finish());
        let bytes = written.expect("writing to memory cannot fail");
        Ok(format!("{PREFIX}{}", URL_SAFE_NO_PAD.encode(bytes)))
    }

    /// Reads the text of a file or a compact string.
    ///
    /// # Errors
    /// When the text is not a valid run.
    pub fn read(text: &str) -> Result<Self, RunSpecError> {
        let Some((version, letters)) = Self::find_string(text) else { return parse_body(text) };
        if format!("tb{version}:") != PREFIX {
            return Err(RunSpecError::Version(version.to_owned()));
        }
        parse_body(&decompress(letters)?)
    }

    /// The version and the letters of a compact string, alone or at the end of a link. Chats and
    /// mails put brackets, quotes or a full stop around it.
    pub fn find_string(text: &str) -> Option<(&str, &str)> {
        // A comment of a run's file begins with `#`.
        let text =
            text.trim_start_matches(|letter: char| !letter.is_alphanumeric() && letter != '#');
        let link =
            text.split_once('#').filter(|(page, _)| !page.is_empty() && !page.contains('\n'));
        let (version, rest) =
            link.map_or(text, |(_, run)| run).strip_prefix("tb")?.split_once(':')?;
        let is_end = |letter: char| letter.is_ascii_punctuation() && !matches!(letter, '-' | '_');
        let is_number = !version.is_empty() && version.bytes().all(|byte| byte.is_ascii_digit());
        if !is_number {
            return None;
        }
        Some((version, rest.split(is_end).next().unwrap_or(rest)))
    }

    /// The TOML text of the run, without the comments in its first lines.
    fn body(&self) -> Result<String, RunSpecError> {
        let mut text = format!("run = {VERSION}\nscenario = {}\n", quoted(self.scenario.name()));
        if let Source::Builtin(_) = &self.scenario {
            write_key(&mut text, "digest", &quoted(&digest(&self.scenario.folder()?)));
        }
        let edits = self.manual_steps.iter().filter_map(ManualStep::edited_files).cloned();
        let mut all_files = edits.chain([self.scenario.folder()?.files]);
        if all_files.any(|files| cluster_runs::has_node(&files)) {
            write_key(&mut text, "handover", "true");
        }
        // An integer of TOML is an `i64`, so a larger seed is written as a string.
        let is_large = i64::try_from(self.seed).is_err();
        let seed = if is_large { format!("\"{}\"", self.seed) } else { self.seed.to_string() };
        write_key(&mut text, "seed", &seed);
        if self.steps.is_some() {
            write_key(&mut text, "script", "false");
        }
        if self.moment != Moment::default() {
            write_key(&mut text, "position", &self.moment.position.to_string());
            write_key(&mut text, "time", &format!("{:?}", self.moment.at.as_secs_f64()));
        }
        if let Some(checksum) = self.checksum {
            write_key(&mut text, "checksum", &checksum.to_string());
        }
        self.refuse_passwords()?;
        for step in self.steps.iter().flatten() {
            text.push_str("\n[[step]]\n");
            text.push_str(&step.to_toml().map_err(RunSpecError::Unwritable)?);
        }
        for manual_step in &self.manual_steps {
            text.push_str("\n[[by_hand]]\n");
            write_key(&mut text, "after", &manual_step.after_turn.to_string());
            let Some(files) = manual_step.edited_files() else {
                text.push_str(&manual_step.step().to_toml().map_err(RunSpecError::Unwritable)?);
                continue;
            };
            write_key(&mut text, "at", &format!("{:?}", manual_step.at.as_secs_f64()));
            for (name, file) in files {
                write_key(&mut text, &format!("edit.{}", quoted(name)), &literal(file));
            }
        }
        if let Source::Files(folder) = &self.scenario {
            text.push_str("\n[files]\n");
            for (name, file) in &folder.files {
                write_key(&mut text, &quoted(name), &literal(file));
            }
        }
        Ok(text)
    }

    /// Fails if saving the run would reveal a password in a console line. A
    /// [`Timeline`](crate::run::timeline::Timeline) replaces those, but a program can add steps
    /// itself. The `password` of a program is in the saved files anyway.
    fn refuse_passwords(&self) -> Result<(), RunSpecError> {
        let by_hand = self.manual_steps.iter().map(|step| &step.action);
        let actions = self.steps.iter().flatten().map(|step| &step.action).chain(by_hand);
        let lines = actions.filter_map(|action| Line::parse(action.console_line()?).ok());
        let passwords = lines.filter_map(|line| line.link.password);
        for password in
            passwords.filter(|password| !password.is_empty() && !is_placeholder(password))
        {
            let key = format!("password = {}", quoted(&password));
            let edits = self.manual_steps.iter().filter_map(ManualStep::edited_files).cloned();
            let mut files = edits.chain([self.scenario.folder()?.files]).flatten();
            if !files.any(|(_, text)| text.contains(&key)) {
                let why = "a command in the console has a password, and passwords must not be \
                           saved in a run";
                return Err(RunSpecError::System(why.to_owned()));
            }
        }
        Ok(())
    }
}

fn write_key(text: &mut String, key: &str, value: &str) {
    writeln!(text, "{key} = {value}").expect("writing to a string cannot fail");
}

/// A file's text as a multi-line literal where TOML allows that, otherwise as a quoted string.
fn literal(text: &str) -> String {
    let is_special = |letter: char| letter.is_control() && !matches!(letter, '\n' | '\t');
    if text.contains("'''") || text.ends_with('\'') || text.contains(is_special) {
        return quoted(text);
    }
    format!("'''\n{text}'''")
}

/// Decodes the part after the prefix. Ignores white space, because mail programs wrap long lines.
fn decompress(letters: &str) -> Result<String, RunSpecError> {
    let damaged = |why: String| RunSpecError::Damaged(why);
    let letters: String = letters.chars().filter(char::is_ascii_graphic).collect();
    let bytes = URL_SAFE_NO_PAD.decode(letters).map_err(|why| damaged(why.to_string()))?;
    text_file::read_from(ZlibDecoder::new(&*bytes)).map_err(|why| damaged(why.to_string()))
}

/// Reads the TOML text of a run.
fn parse_body(text: &str) -> Result<RunSpec, RunSpecError> {
    let invalid = |why: &toml::de::Error| {
        let before = text.get(..why.span().map_or(0, |span| span.start)).unwrap_or_default();
        let line = before.matches('\n').count() + 1;
        RunSpecError::Invalid(format!("line {line}: {}", brief(toml_error::cause(text, why))))
    };
    if text.trim_start().starts_with('{') {
        let why = "it is JSON; if it is a trace, show it with `twinboard trace FILE`";
        return Err(RunSpecError::Invalid(why.to_owned()));
    }
    let table: Table = toml::from_str(text).map_err(|why| invalid(&why))?;
    match table.get("run") {
        Some(toml::Value::Integer(version)) if u64::try_from(*version) == Ok(VERSION) => {}
        Some(version) => return Err(RunSpecError::Version(version.to_string())),
        None => return Err(RunSpecError::Invalid("it does not begin with `run = 1`".to_owned())),
    }
    let raw: Raw = toml::from_str(text).map_err(|why| invalid(&why))?;
    let earlier = digests::earlier_files(&raw.scenario, raw.digest.as_deref());
    let mut scenario = match (raw.files, earlier) {
        (Some(files), _) => Source::Files(Folder::of(&raw.scenario, files)),
        (None, Some(folder)) => Source::Files(folder),
        (None, None) => Source::Builtin(raw.scenario),
    };
    let migrate = |files| if raw.handover { files } else { cluster_runs::without_handover(files) };
    let saved_files = scenario.folder()?.files;
    if !raw.handover && cluster_runs::has_node(&saved_files) {
        scenario = Source::Files(scenario.folder_with(migrate(saved_files))?);
    }
    let is_changed = match (&scenario, raw.digest) {
        (Source::Builtin(_), Some(was)) => !digests::is_same(&was, &digest(&scenario.folder()?)),
        _ => false,
    };
    let mut checked = open(&scenario.folder()?)?;
    let mut steps = Vec::new();
    for (index, table) in raw.step.iter().enumerate() {
        steps.push(parse_step(&checked, table, || format!("step {}", index + 1))?);
    }
    let mut manual_steps = Vec::new();
    for (index, table) in raw.by_hand.into_iter().enumerate() {
        let mut step =
            parse_manual_step(&checked, table, || format!("step {} by hand", index + 1))?;
        if let Some(files) = step.edited_files().cloned().map(migrate) {
            step.action = StepAction::Edit(files.clone());
            checked = open(&scenario.folder_with(files)?)?;
        }
        manual_steps.push(step);
    }
    let steps = if raw.script && steps.is_empty() { None } else { Some(steps) };
    let at = Duration::try_from_secs_f64(raw.time);
    let at = at.map_err(|why| RunSpecError::Invalid(format!("`time`: {why}")))?;
    let seed = raw.seed.0;
    let moment = Moment { position: raw.position, at };
    let checksum = raw.checksum;
    let placeholders = Placeholders::default();
    Ok(RunSpec { scenario, seed, steps, manual_steps, moment, checksum, is_changed, placeholders })
}

/// Reads one step. `which` names it in an error: "step 3".
fn parse_step(
    scenario: &CheckedScenario,
    table: &Table,
    which: impl Fn() -> String,
) -> Result<Step, RunSpecError> {
    let text = toml::to_string(table).map_err(|why| RunSpecError::Invalid(why.to_string()))?;
    scenario.step(&text).map_err(|error| {
        let messages = error.mistakes.into_iter().map(|mistake| match mistake.help {
            Some(help) => format!("{} (help: {help})", mistake.message),
            None => mistake.message,
        });
        RunSpecError::Step { which: which(), what: brief(messages.collect::<Vec<_>>().join("; ")) }
    })
}

fn parse_manual_step(
    scenario: &CheckedScenario,
    mut table: Table,
    which: impl Fn() -> String,
) -> Result<ManualStep, RunSpecError> {
    let to_error = |what: &str| RunSpecError::Step { which: which(), what: what.to_owned() };
    let after = match table.remove("after") {
        None => 0,
        Some(toml::Value::Integer(after)) if after >= 0 => after.unsigned_abs(),
        Some(_) => return Err(to_error("`after` must be a whole number, 0 or more")),
    };
    if table.contains_key("edit") {
        let RawEdit { at, edit } =
            table.try_into().map_err(|why| to_error(&brief(why.message())))?;
        let at = parse_seconds("at", at).map_err(|why| to_error(&why))?;
        return Ok(ManualStep { at, after_turn: after, action: StepAction::Edit(edit) });
    }
    let step = parse_step(scenario, &table, &which)?;
    let Some(at) = step.at else {
        return Err(to_error("`at` is missing: add the time in seconds"));
    };
    if step.action.is_wait() {
        return Err(to_error(
            "a step that was done by hand cannot be a `wait`: give the next step a later `at` instead",
        ));
    }
    Ok(ManualStep { at, after_turn: after, action: step.action })
}
