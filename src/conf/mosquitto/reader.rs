//! Reads a conf file line by line, then checks the file as a whole.

use std::collections::{BTreeMap, BTreeSet};

use super::access::AccessOptions;
use super::bridge::Section;
use super::cluster::ClusterOptions;
use super::include::{self, Joined, OtherFiles};
use super::line::Line;
use super::listener::Listeners;
use super::log::{self, unsupported};
use super::options::{self, ConfOption, Support};
use super::order::Order;
use super::standby::StandbyOptions;
use super::value::{Kind, Remarks};
use super::{
    Config, access, bridge, cluster, general, is_bridge_option, listener, named_files, plugin,
    service, standby, transport,
};
use crate::conf::characters::{MARK, first_odd, first_odd_in};
use crate::conf::engine::Engine;
use crate::conf::error::{Mistake, MistakeKind};

/// The state while a file is read.
pub(super) struct Reader<'a> {
    file: &'a str,
    /// The machine's name, for bridges without a `remote_clientid`.
    pub(super) host: &'a str,
    pub(super) config: Config,
    pub(super) log: log::LogReader,
    pub(super) listeners: Listeners,
    pub(super) bridges: Vec<Section<'a>>,
    /// The index of the last one in this file: the next options belong to it.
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
    /// About the line that is being read.
    pub(super) remarks: Remarks,
    /// All lines with an option so far.
    lines: Vec<Line<'a>>,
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

/// The same for a file that is joined with the files that it includes. Options that only mosquitto
/// supports are no mistake for mosquitto.
pub(crate) fn read_for(
    engine: &Engine,
    file: &str,
    joined: &Joined,
    host: &str,
    others: &dyn OtherFiles,
) -> (Config, Vec<Mistake>) {
    let (file_name, origins) = (file.to_owned(), joined.origins.clone());
    let (notes, mistakes) =
        joined.mistakes.iter().cloned().partition(|mistake| mistake.kind == MistakeKind::Refused);
    let mut reader = Reader {
        file,
        host,
        config: Config { file: file_name, origins, notes, ..Config::default() },
        log: log::LogReader::default(),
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
    let (mut sections, mut current_file) = (BTreeMap::new(), file);
    for (raw, number) in joined.text.lines().zip(1..) {
        let (next, _) = joined.origins.locate(file, number);
        if next != current_file {
            sections.insert(
                current_file,
                (reader.listeners.current, reader.current_bridge, reader.order.sections.open),
            );
            (reader.listeners.current, reader.current_bridge, reader.order.sections.open) =
                sections.get(next).copied().unwrap_or_default();
            current_file = next;
        }
        reader.read_raw(number, raw.trim_end_matches('\r'));
    }
    reader.finish()
}

/// Options without which other lines would be wrong, or the file incomplete.
const NEEDED_BY_OTHERS: [&str; 6] =
    ["listener", "allow_anonymous", "password_file", "connection", "address", "topic"];

impl<'a> Reader<'a> {
    fn read_raw(&mut self, number: usize, raw: &'a str) {
        let whole = if raw.starts_with(MARK) {
            Some(
                Mistake::refused("the line does not begin with an option", "")
                    .with_cause(first_odd(raw)),
            )
        } else {
            let end = raw.find('\r').filter(|_| raw.starts_with(['#', '\r']));
            end.map(|end| {
                Mistake::misleading("the rest of this line is ignored", "")
                    .with_cause(first_odd_in(raw, &raw[end..]))
            })
        };
        self.config.notes.extend(whole.map(|note| Mistake {
            file: self.file.to_owned(),
            line: Some(number),
            ..note
        }));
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
                Err(unknown(&line, &self.config))
            }
        };
        let cause =
            || first_odd(raw.split(" # ").next().filter(|_| line.option != "topic").unwrap_or(raw));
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

    /// Reads a line with a typing mistake as the option that is meant, so that the mistake causes no further ones.
    fn read_as_meant(&mut self, line: &Line<'a>) {
        let typed = line.name();
        let meant = options::find(typed).or_else(|| options::find(options::similar(typed)?));
        let meant = meant.filter(|option| NEEDED_BY_OTHERS.contains(&option.name));
        let (Some(option), Some((before, rest))) = (meant, line.text.split_once(typed)) else {
            return;
        };
        if before.contains(['#', ';', '/']) {
            return;
        }
        // A second `address` would be a mistake, so it only counts as being there.
        if let Some(bridge) = self.current_bridge.filter(|_| option.name == "address") {
            self.bridges[bridge].lines.options.entry(option.name).or_insert(line.number);
            return;
        }
        let value = rest
            .trim_start_matches(|c: char| c.is_whitespace() || matches!(c, '=' | ':'))
            .trim_end();
        let (notes, line) = (self.config.notes.len(), Line { option: option.name, value, ..*line });
        // Its other mistakes show when this one is corrected.
        drop(self.read_line(&line, option, line.text));
        self.config.notes.truncate(notes);
        self.remarks.clear();
    }

    /// Checks a line by the table of options, and passes it on with only its value, under the option's name of today.
    fn read_line(
        &mut self,
        line: &Line<'a>,
        option: &'static ConfOption,
        raw: &'a str,
    ) -> Result<(), Mistake> {
        if option.name == "connection" {
            bridge::begin(self, line);
        }
        let lines = match self.current_bridge.filter(|_| is_bridge_option(option.name)) {
            Some(bridge) => &mut self.bridges[bridge].lines.options,
            None => &mut self.config.lines.options,
        };
        lines.insert(option.name, line.number);
        let placed = self.order.add(line, option, &self.config, &mut self.remarks);
        let value = placed.and_then(|()| option.kind.read(line, raw, &mut self.remarks));
        if !matches!(option.support, Support::Yes | Support::Own) {
            self.remarks.extend(value.err().map(Mistake::only_in_mosquitto));
            return self.skip(line, option);
        }
        let line = Line { option: option.name, value: value?, ..*line };
        let is_read = self.read_option(&line)?;
        debug_assert!(is_read, "no reader takes `{}`", option.name);
        let comment =
            if matches!(option.kind, Kind::Words(_)) { line.value.find(" #") } else { None };
        let read = line.value[..comment.unwrap_or(line.value.len())].trim_ascii();
        if self.remarks.is_empty() && option.support == Support::Yes && first_odd(read).is_some() {
            self.remarks.push(Mistake::misleading(
                "the value contains a character that is not what it looks like",
                "",
            ));
        }
        Ok(())
    }

    /// Says what becomes of a line that Twinboard's broker does not use.
    fn skip(&mut self, line: &Line<'_>, option: &ConfOption) -> Result<(), Mistake> {
        plugin::read(self, line, option.loads_plugin());
        self.has_auth_option |=
            option.name == "psk_file" || (self.for_mosquitto && self.config.has_security_plugin());
        if option.loads_plugin() {
            self.remarks.extend(named_files::of_line(self.others, line, option));
        }
        match option.support {
            Support::NoEffect(why) => {
                self.hint(line, &format!("`{}` has no effect here: {why}", line.option));
            }
            _ if self.for_mosquitto => {}
            // The note about the plugin covers its options.
            _ if option.section == options::Section::Plugin => {}
            Support::No if line.value != "false" => return Err(unsupported(line.option)),
            _ => {
                let is_for_store = self.config.origins.plugins.last();
                let is_for_store = is_for_store.is_some_and(plugin::Plugin::is_for_persistence);
                let what = if option.loads_plugin() && is_for_store {
                    "Twinboard does not load this plugin, and saves the broker's state itself"
                        .to_owned()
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

    fn read_option(&mut self, line: &Line<'a>) -> Result<bool, Mistake> {
        Ok(general::read(self, line)?
            || access::read(self, line)
            || listener::read(self, line)?
            || bridge::read(self, line)?
            || standby::read(self, line)?
            || cluster::read(self, line)?
            || service::read(self, line)?)
    }

    pub(super) fn mistake(&self, line: &Line<'_>, error: Mistake) -> Mistake {
        line.mistake(self.file, error)
    }

    pub(super) fn add_mistake(&mut self, line: &Line<'_>, error: Mistake) {
        self.mistakes.push(line.mistake(self.file, error));
    }

    /// Adds a hint about a line that has no mistake.
    pub(super) fn note(&mut self, line: &Line<'_>, what: String) {
        self.config.notes.push(line.mistake(self.file, Mistake::new(what)));
    }

    /// The same about what Twinboard's broker does otherwise than mosquitto.
    pub(super) fn hint(&mut self, line: &Line<'_>, what: &str) {
        if !self.for_mosquitto {
            self.note(line, what.to_owned());
        }
    }

    /// Adds a mistake for Twinboard's broker. A real mosquitto decides for itself, so there it is a note.
    pub(super) fn stop_twinboard(&mut self, mistake: Mistake) {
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
    pub(super) fn bridge(&mut self) -> Option<&mut Section<'a>> {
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
            (Some(one), Some(other)) => Some(one.min(other)),
            (one, other) => one.or(other),
        };
        bridge::finish(&mut self);
        standby::finish(&mut self);
        cluster::finish(&mut self);
        self.config.log = self.log.finish();
        // Listeners may share a file, and two rules may find the same.
        let mut seen = BTreeSet::new();
        for list in [&mut self.mistakes, &mut self.config.notes] {
            list.sort_by_key(|mistake| mistake.line);
            list.retain(|mistake| {
                seen.insert((mistake.file.clone(), mistake.line, mistake.message.clone()))
            });
        }
        let all = self.mistakes.iter_mut().chain(&mut self.config.notes);
        // Others are in password files and access lists.
        for mistake in all.filter(|mistake| mistake.file == self.file) {
            self.config.origins.place(mistake);
        }
        (self.config, self.mistakes)
    }
}

/// The error for a line without a known option.
fn unknown(line: &Line<'_>, config: &Config) -> Mistake {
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
    match options::similar(option).filter(|name| config.may_know(name)) {
        Some(name) => error.with_help(format!("did you mean `{name}`? If not, remove this line")),
        None => error.with_help("remove this line, or correct the option's name"),
    }
}
