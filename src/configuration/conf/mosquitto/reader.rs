//! The main loop of the `mosquitto.conf` parser. Each line is checked against the table of options,
//! and then offered to the `read` function of each subject (listeners, bridges, and so on), until
//! one returns `true`. At the end, the `finish` functions check the file as a whole.
//!
//! The parser goes on after a problem, and collects all [mistakes and notes](super). The
//! [remarks](super::value::Remarks) about a line become notes. What counts as a mistake depends on
//! the engine that will run with the file.

use std::collections::{BTreeMap, BTreeSet};

use super::access::AccessOptions;
use super::bridge::BridgeSection;
use super::cluster::ClusterOptions;
use super::include::{self, Joined, OtherFiles};
use super::line::Line;
use super::listener::Listeners;
use super::log::LogReader;
use super::options::{self, ConfOption, Support};
use super::order::{OpenSections, Order};
use super::standby::StandbyOptions;
use super::value::{Kind, Remarks};
use super::{
    Config, access, bridge, cluster, general, is_bridge_option, listener, named_files, plugin,
    service, standby, transport,
};
use crate::conf::advice::correction::{Action, Correction};
use crate::conf::advice::version_2_0;
use crate::conf::characters::{MARK, first_odd, first_odd_in};
use crate::conf::engine::Engine;
use crate::conf::error::{Mistake, MistakeKind};
use crate::conf::site::Image;

/// The state while a file is read.
pub(super) struct ConfReader<'a> {
    file: &'a str,
    /// The machine's name, for bridges without a `remote_clientid`.
    pub(super) host: &'a str,
    pub(super) config: Config,
    pub(super) log: LogReader,
    pub(super) listeners: Listeners,
    pub(super) bridges: Vec<BridgeSection<'a>>,
    /// The index of the last bridge in the current file: the next bridge options belong to it.
    pub(super) current_bridge: Option<usize>,
    pub(super) cluster: ClusterOptions<'a>,
    pub(super) standby: StandbyOptions<'a>,
    pub(super) access: AccessOptions<'a>,
    /// The files that the conf file names.
    pub(super) others: &'a dyn OtherFiles,
    pub(super) global_max_connections: Option<usize>,
    /// Whether the file has an unsupported option that sets up passwords.
    pub(super) has_auth_option: bool,
    pub(super) mistakes: Vec<Mistake>,
    /// Whether mosquitto itself will run with the file.
    pub(super) for_mosquitto: bool,
    /// The engine that will run with the file.
    pub(super) engine: &'a Engine,
    pub(super) order: Order<'a>,
    /// The remarks about the line that is being read.
    pub(super) remarks: Remarks,
    /// All lines with an option so far.
    lines: Vec<Line<'a>>,
}

/// The sections of a file that stay open while another file is read.
#[derive(Default, Clone, Copy)]
struct PausedFile {
    listener: Option<usize>,
    bridge: Option<usize>,
    sections: OpenSections,
}

/// Parses a conf file for the engine that will run with it, and the files that it names.
pub(crate) fn read_with(
    engine: &Engine,
    file: &str,
    text: &str,
    host: &str,
    others: &dyn OtherFiles,
) -> (Config, Vec<Mistake>) {
    read_for(engine, file, &include::join(file, text, others), host, others)
}

/// Like [`read_with`], for a text that already contains its included files.
pub(crate) fn read_for(
    engine: &Engine,
    file: &str,
    joined: &Joined,
    host: &str,
    others: &dyn OtherFiles,
) -> (Config, Vec<Mistake>) {
    let origins = joined.origins.clone();
    let (notes, mistakes) =
        joined.mistakes.iter().cloned().partition(|mistake| mistake.kind == MistakeKind::Refused);
    let mut config = Config { file: file.to_owned(), origins, notes, ..Config::default() };
    config.advice.allowed.clone_from(&joined.allowed);
    config.unread.includes.clone_from(&joined.unread_includes);
    config.deployment.image = joined.image;
    let mut reader = ConfReader {
        file,
        host,
        config,
        log: LogReader::default(),
        listeners: Listeners::default(),
        bridges: Vec::new(),
        current_bridge: None,
        cluster: ClusterOptions::default(),
        standby: StandbyOptions::default(),
        access: AccessOptions::default(),
        others,
        global_max_connections: None,
        has_auth_option: false,
        mistakes,
        for_mosquitto: *engine == Engine::Mosquitto,
        engine,
        order: Order::default(),
        remarks: Remarks::new(),
        lines: Vec::new(),
    };
    // Listeners and bridges do not continue in another file. [mosquitto 2.1.2, `src/conf.c`]
    let mut paused_files = BTreeMap::new();
    let mut current_file = file;
    for (raw, number) in joined.text.lines().zip(1..) {
        let (next, _) = joined.origins.locate(file, number);
        if next != current_file {
            let resumed = paused_files.get(next).copied().unwrap_or_default();
            paused_files.insert(current_file, reader.switch_file(resumed));
            current_file = next;
        }
        reader.read_raw(number, raw.trim_end_matches('\r'));
    }
    reader.finish()
}

/// Options without which other lines would be wrong, or the file incomplete.
const NEEDED_BY_OTHERS: [&str; 6] =
    ["listener", "allow_anonymous", "password_file", "connection", "address", "topic"];

impl<'a> ConfReader<'a> {
    /// Continues with the open sections of another file, and returns those of the current one.
    fn switch_file(&mut self, resumed: PausedFile) -> PausedFile {
        PausedFile {
            listener: std::mem::replace(&mut self.listeners.current, resumed.listener),
            bridge: std::mem::replace(&mut self.current_bridge, resumed.bridge),
            sections: std::mem::replace(&mut self.order.sections.open, resumed.sections),
        }
    }

    /// Reads any line of the text, and records its mistake and its remarks.
    fn read_raw(&mut self, number: usize, raw: &'a str) {
        if let Some(note) = hidden_option_remark(raw) {
            self.config.notes.push(Mistake {
                file: self.file.to_owned(),
                line: Some(number),
                ..note
            });
        }
        let raw = raw.trim_start_matches(MARK);
        let Some(line) = Line::parse(number, raw) else { return };
        self.lines.push(line);
        let result = match options::find(line.option) {
            Some(option) => self.read_line(&line, option, raw),
            None if self.for_mosquitto => {
                self.note(
                    &line,
                    format!(
                        "Twinboard does not know `{}`, and leaves it to mosquitto",
                        line.name()
                    ),
                );
                Ok(())
            }
            None => {
                self.read_as_meant(&line);
                Err(unknown_option(&line, &self.config))
            }
        };
        // An odd character in a comment causes nothing. In a `topic` line, `#` may be the pattern.
        let cause = || match raw.split_once(" # ") {
            Some((before_comment, _)) if line.option != "topic" => first_odd(before_comment),
            _ => first_odd(raw),
        };
        for remark in std::mem::take(&mut self.remarks) {
            self.config.notes.push(self.mistake(&line, remark.with_cause(cause())));
        }
        match result {
            Err(error) if error.kind != MistakeKind::Unsupported => {
                self.add_mistake(&line, error.with_cause(cause()));
            }
            Err(error) if !self.for_mosquitto => self.add_mistake(&line, error),
            _ => {}
        }
    }

    /// Reads a line with a typing mistake as the option that is meant, so that the mistake causes
    /// no further ones.
    fn read_as_meant(&mut self, line: &Line<'a>) {
        let typed = line.name();
        let meant = options::find(typed).or_else(|| options::find(options::similar(typed)?));
        let Some(option) = meant.filter(|option| NEEDED_BY_OTHERS.contains(&option.name)) else {
            return;
        };
        let Some((before, rest)) = line.text.split_once(typed) else { return };
        if before.contains(['#', ';', '/']) {
            return;
        }
        // A second `address` would be a mistake, so it only counts as being there.
        if option.name == "address"
            && let Some(bridge) = self.current_bridge
        {
            self.bridges[bridge].lines.options.entry(option.name).or_insert(line.number);
            return;
        }
        let value = rest
            .trim_start_matches(|c: char| c.is_whitespace() || matches!(c, '=' | ':'))
            .trim_end();
        let notes_before = self.config.notes.len();
        let line = Line { option: option.name, value, ..*line };
        // Other mistakes in this line are reported once the name is corrected.
        drop(self.read_line(&line, option, line.text));
        self.config.notes.truncate(notes_before);
        self.remarks.clear();
    }

    /// Checks the place and the value of a known option. Then passes the line on to its subject,
    /// with the checked value and the option's current name.
    fn read_line(
        &mut self,
        line: &Line<'a>,
        option: &'static ConfOption,
        raw: &'a str,
    ) -> Result<(), Mistake> {
        if option.name == "connection" {
            bridge::begin(self, line);
        }
        let lines = match self.current_bridge {
            Some(bridge) if is_bridge_option(option.name) => {
                &mut self.bridges[bridge].lines.options
            }
            _ => &mut self.config.lines.options,
        };
        lines.insert(option.name, line.number);
        let placed = self.order.add(line, option, &self.config, &mut self.remarks);
        let value = placed.and_then(|()| self.read_value(line, option, raw));
        if !matches!(option.support, Support::Yes | Support::Own) {
            if let Err(mistake) = value {
                self.remarks.push(mistake.only_in_mosquitto());
            }
            return self.skip_unsupported(line, option);
        }
        let line = Line { option: option.name, value: value?, ..*line };
        let is_read = self.read_option(&line)?;
        debug_assert!(is_read, "no reader takes `{}`", option.name);
        let comment =
            if matches!(option.kind, Kind::Words(_)) { line.value.find(" #") } else { None };
        let value = line.value[..comment.unwrap_or(line.value.len())].trim_ascii();
        if self.remarks.is_empty() && option.support == Support::Yes && first_odd(value).is_some() {
            self.remarks.push(Mistake::misleading(
                "the value contains a character that is not what it looks like",
                "",
            ));
        }
        Ok(())
    }

    /// Checks the value of a line as the broker's version of mosquitto does.
    fn read_value(
        &mut self,
        line: &Line<'a>,
        option: &ConfOption,
        raw: &'a str,
    ) -> Result<&'a str, Mistake> {
        let earlier = self.remarks.len();
        let mut value = option.kind.read(line, raw, &mut self.remarks);
        if matches!(self.config.image(), Some(Image::V2_0(_))) {
            for mistake in self.remarks[earlier..].iter_mut().chain(value.as_mut().err()) {
                version_2_0::accept_unit(line, mistake);
            }
        }
        value
    }

    /// Handles an option that Twinboard's broker does not use: with a note if it can be ignored,
    /// and otherwise with an error.
    fn skip_unsupported(&mut self, line: &Line<'_>, option: &ConfOption) -> Result<(), Mistake> {
        plugin::read(self, line, option.loads_plugin());
        self.has_auth_option |=
            option.name == "psk_file" || (self.for_mosquitto && self.config.has_security_plugin());
        if option.loads_plugin() {
            self.remarks.extend(named_files::file_remark(self.others, line, option));
        }
        match option.support {
            Support::NoEffect(why) => {
                self.note_difference(line, &format!("`{}` has no effect here: {why}", line.option));
            }
            _ if self.for_mosquitto => {}
            // The note about the plugin covers its options.
            _ if option.section == options::Section::Plugin => {}
            Support::No if line.value != "false" => return Err(unsupported(line.option)),
            _ => {
                let last_plugin = self.config.plugins.last();
                let is_for_store = last_plugin.is_some_and(plugin::Plugin::is_for_persistence);
                let what = if option.loads_plugin() && is_for_store {
                    "Twinboard does not load this plugin, and saves the broker's state itself"
                        .to_owned()
                } else if option.loads_plugin() {
                    "Twinboard does not load this plugin".to_owned()
                } else {
                    format!("`{}` is ignored: Twinboard does not support it", line.name())
                };
                let note = Mistake::new(what)
                    .with_help("keep the line: mosquitto uses it")
                    .with_kind(MistakeKind::Unsupported);
                self.config.notes.push(self.mistake(line, note));
            }
        }
        Ok(())
    }

    /// Offers the line to each subject in turn. Returns whether one of them took it.
    fn read_option(&mut self, line: &Line<'a>) -> Result<bool, Mistake> {
        Ok(general::read(self, line)?
            || access::read(self, line)
            || listener::read(self, line)?
            || bridge::read(self, line)?
            || standby::read(self, line)?
            || cluster::read(self, line)?
            || service::read(self, line)?)
    }

    /// Gives an error its file and line, without recording it.
    pub(super) fn mistake(&self, line: &Line<'_>, error: Mistake) -> Mistake {
        line.mistake(self.file, error)
    }

    pub(super) fn add_mistake(&mut self, line: &Line<'_>, error: Mistake) {
        self.mistakes.push(line.mistake(self.file, error));
    }

    /// Adds a note about a line that has no mistake.
    pub(super) fn note(&mut self, line: &Line<'_>, what: String) {
        self.config.notes.push(line.mistake(self.file, Mistake::new(what)));
    }

    /// Adds a note on how Twinboard's broker differs from mosquitto, unless mosquitto runs the
    /// file.
    pub(super) fn note_difference(&mut self, line: &Line<'_>, what: &str) {
        if !self.for_mosquitto {
            self.note(line, what.to_owned());
        }
    }

    /// Adds a mistake for Twinboard's broker. A real mosquitto decides for itself, so there it is a
    /// note.
    pub(super) fn reject_unless_for_mosquitto(&mut self, mistake: Mistake) {
        if self.for_mosquitto {
            self.config.notes.push(mistake.only_in_mosquitto());
        } else {
            self.mistakes.push(mistake);
        }
    }

    /// The line with this number, which has been read.
    pub(super) fn line(&self, number: usize) -> Line<'a> {
        self.lines[self.lines.partition_point(|line| line.number < number)]
    }

    /// The bridge to which the next option belongs.
    pub(super) fn bridge(&mut self) -> Option<&mut BridgeSection<'a>> {
        self.bridges.get_mut(self.current_bridge?)
    }

    fn finish(mut self) -> (Config, Vec<Mistake>) {
        self.config
            .notes
            .extend(self.order.incomplete().map(|(line, note)| line.mistake(self.file, note)));
        named_files::check(&mut self);
        plugin::finish(&mut self);
        transport::check_versions(&mut self);
        access::finish(&mut self);
        std::mem::take(&mut self.listeners).finish(&mut self);
        let limits = &mut self.config.settings.limits;
        limits.max_connections = match (limits.max_connections, self.global_max_connections) {
            (Some(of_listener), Some(global)) => Some(of_listener.min(global)),
            (of_listener, global) => of_listener.or(global),
        };
        bridge::finish(&mut self);
        standby::finish(&mut self);
        cluster::finish(&mut self);
        access::ways_in::finish(&mut self);
        self.tidy_reports();
        self.config.log = self.log.finish();
        (self.config, self.mistakes)
    }

    /// Sorts the mistakes and the notes, removes duplicates, and turns line numbers of the joined
    /// text into those of the user's files.
    fn tidy_reports(&mut self) {
        // Listeners may share a file, and two checks may find the same problem.
        let mut seen = BTreeSet::new();
        for list in [&mut self.mistakes, &mut self.config.notes] {
            list.sort_by_key(|mistake| mistake.line);
            list.retain(|mistake| {
                seen.insert((mistake.file.clone(), mistake.line, mistake.sentence()))
            });
        }
        let all = self.mistakes.iter_mut().chain(&mut self.config.notes);
        // Mistakes in password files and ACL files already have their own file and line.
        for mistake in all.filter(|mistake| mistake.file == self.file) {
            self.config.origins.place(mistake);
        }
    }
}

/// The remark about a line in which an invisible character hides an option from mosquitto: a byte
/// order mark before it, or a lone carriage return that only seems to end the line above.
fn hidden_option_remark(raw: &str) -> Option<Mistake> {
    if raw.starts_with(MARK) {
        let remark = Mistake::refused("the line does not begin with an option", "");
        Some(remark.with_cause(first_odd(raw)))
    } else if raw.starts_with(['#', '\r'])
        && let Some(end) = raw.find('\r')
    {
        let remark = Mistake::misleading("the rest of this line is ignored", "");
        Some(remark.with_cause(first_odd_in(raw, &raw[end..])))
    } else {
        None
    }
}

/// The error for an option that only Twinboard has, in a file for a real mosquitto.
pub(super) fn not_for_mosquitto(option: &str) -> Mistake {
    Mistake::new(format!("`{option}` exists only in Twinboard: mosquitto does not know it"))
        .with_help("run this board with Twinboard's broker: `engine = \"native\"`")
        .with_kind(MistakeKind::Unsupported)
}

/// The error for an option, or a value, that mosquitto supports and Twinboard does not.
pub(super) fn unsupported(option: &str) -> Mistake {
    Mistake::new(format!("`{option}` is a mosquitto option that Twinboard does not support yet"))
        .with_kind(MistakeKind::Unsupported)
}

/// The error for a line without a known option.
fn unknown_option(line: &Line<'_>, config: &Config) -> Mistake {
    let option = line.option;
    if line.text.trim_start().starts_with('#') {
        return Mistake::new("a comment must have its `#` in the first column")
            .with_help("remove the spaces before it");
    }

    if option.contains('=') {
        return Mistake::new("there is a `=` between the words")
            .with_help("mosquitto expects a space there");
    }
    if first_odd(option).is_some() {
        return Mistake::new("mosquitto accepts only spaces around an option");
    }
    let option = if line.is_secret() { line.name() } else { option };
    let error =
        Mistake::new(format!("`{option}` is an option that neither mosquitto nor Twinboard knows"));
    let correction = match options::similar(option).filter(|name| config.may_know(name)) {
        Some(name) => {
            let words = format!("did you mean `{name}`? If not, remove this line");
            Correction::new(line.number, Action::Rename(name), words)
        }
        None => Correction::remove(line.number).followed_by(", or correct the option's name"),
    };
    config.advise(error, correction)
}
