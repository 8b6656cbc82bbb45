//! Checks the order of the lines in a config file: what must stand above an option, and which lines
//! repeat or contradict each other. The rules come from the table in `options.rs`.
//! [mosquitto 2.1.2, `src/conf.c`]
//!
//! A *section* is a listener, a bridge or a plugin with its options, and is identified by the
//! number of its first line. One section of each kind can be open at a time: a `max_qos` below a
//! `connection` still belongs to the `listener` further up.

use std::collections::{BTreeMap, BTreeSet};

use super::Config;
use super::line::Line;
use super::options::{ConfOption, Section, Twice};
use super::value::{Kind, Remarks};
use crate::conf::advice::version_2_0::separate_listeners;
use crate::conf::error::Mistake;
use crate::conf::site::Image;

fn per_listener(config: &Config) -> String {
    format!("for ports that differ, {}", separate_listeners(config))
}

/// The sections to which the next lines belong, each by the number of its first line.
#[derive(Debug, Default)]
pub(super) struct Sections {
    pub open: OpenSections,
    /// The listener of `port`, `bind_address`, and options above the first `listener`.
    pub default_listener: Option<usize>,
    pub per_listener: bool,
    /// The last `connection` line, also if its file has ended.
    last_bridge: Option<usize>,
}

/// The first lines of the sections that are open in one file. Sections end with their file.
#[derive(Debug, Default, Clone, Copy)]
pub(super) struct OpenSections {
    listener: Option<usize>,
    bridge: Option<usize>,
    plugin: Option<usize>,
}

impl Sections {
    /// Takes the next line, which may begin a section, and returns the section to which it belongs.
    /// That is none for an option of the whole broker, and if the needed section is missing.
    pub(crate) fn enter(&mut self, line: &Line<'_>, option: &ConfOption) -> Option<usize> {
        let open = &mut self.open;
        let opens_default = matches!(option.name, "port" | "bind_address")
            || (option.section == Section::AnyListener && open.listener.is_none());
        match option.name {
            "listener" => open.listener = Some(line.number),
            "connection" => {
                open.bridge = Some(line.number);
                self.last_bridge = Some(line.number);
            }
            "per_listener_settings" => self.per_listener |= line.flag(),
            _ if option.loads_plugin() => open.plugin = Some(line.number),
            _ if opens_default => {
                open.listener = Some(*self.default_listener.get_or_insert(line.number));
            }
            _ => {}
        }
        match option.section {
            Section::Security if self.per_listener => open.listener,
            Section::NamedListener if open.listener != self.default_listener => open.listener,
            Section::Broker | Section::Security | Section::NamedListener => None,
            Section::Listener | Section::AnyListener => open.listener,
            Section::Bridge => open.bridge,
            Section::Plugin => open.plugin,
        }
    }
}

/// What must be remembered of the earlier lines to check the place of the next one.
#[derive(Default)]
pub(super) struct Order<'a> {
    pub sections: Sections,
    /// The last line of each option in each section.
    pub last: BTreeMap<(Option<usize>, &'static str), (Line<'a>, &'static ConfOption)>,
    /// The first line with an option of security.
    security: Option<usize>,
    /// The names that `plugin_load` lines have defined.
    plugins: BTreeSet<&'a str>,
}

impl<'a> Order<'a> {
    /// Checks the place of the next line. `config` knows where the lines come from.
    pub(crate) fn add(
        &mut self,
        line: &Line<'a>,
        option: &'static ConfOption,
        config: &Config,
        remarks: &mut Remarks,
    ) -> Result<(), Mistake> {
        let was_per_listener = self.sections.per_listener;
        let section = self.sections.enter(line, option);
        let name = option.name;
        let place = |other: usize| config.place(other, line.number);
        if section.is_none() {
            remarks.extend(self.check_without_section(line, option, config)?);
        }
        if option.section == Section::Security || name == "global_plugin" {
            self.security.get_or_insert(line.number);
        }
        if self.sections.per_listener
            && !was_per_listener
            && let Some(first) = self.security
        {
            let what = format!("`{name}` comes after a security option, in {}", place(first));
            let help = "make it the first line, and move `allow_anonymous`, `password_file` \
                        and `acl_file` below each `listener`";
            remarks.push(Mistake::refused(what, help));
        } else if name == "per_listener_settings" && was_per_listener && !line.flag() {
            remarks.push(Mistake::misleading(
                "an earlier line has set this option to true, and it cannot be switched off again",
                "remove this line",
            ));
        }
        let around = section.or(self.sections.open.listener);
        if let Some((other, _)) =
            option.not_after.iter().find_map(|other| self.last.get(&(around, *other)))
        {
            let what = format!(
                "`{name}` cannot be combined with `{}` in {}",
                other.option,
                place(other.number)
            );
            remarks.push(Mistake::refused(what, "use either certificates or a pre-shared key"));
        }
        remarks.extend(self.check_plugin_name(line, name));
        match self.last.insert((section, name), (*line, option)) {
            Some((old, _)) => self.check_repeat(line, &old, option, section, config, remarks),
            None => Ok(()),
        }
    }

    /// Checks a line whose option already stands in the line `old` of the same section.
    fn check_repeat(
        &self,
        line: &Line<'_>,
        old: &Line<'_>,
        option: &ConfOption,
        section: Option<usize>,
        config: &Config,
        remarks: &mut Remarks,
    ) -> Result<(), Mistake> {
        let name = option.name;
        let old_place = || config.place(old.number, line.number);
        let twice = || {
            Mistake::new(format!("`{name}` is given twice, also in {}", old_place()))
                .with_help("keep one of the two lines")
        };
        let differs = if option.kind == Kind::Flag {
            old.flag() != line.flag()
        } else {
            !old.words().eq(line.words())
        };
        let is_for_all_listeners = option.section == Section::Security && section.is_none();
        // An included file may be there to change a value.
        let is_in_same_file = config.at(old.number).0 == config.at(line.number).0;
        // In mosquitto 2.0, each listener has its own `dhparamfile`.
        let is_same_place = name != "dhparamfile" || self.sections.open.listener < Some(old.number);
        let is_2_0 = config.is_before_2_1() && config.image() != Some(Image::V1);
        match option.twice {
            _ if is_2_0 && option.is_once_in_2_0() && is_same_place => {
                let help = if differs && is_for_all_listeners {
                    format!("keep one of the two lines; {}", per_listener(config))
                } else {
                    "keep one of the two lines".to_owned()
                };
                remarks.push(twice().with_help(help).only_in_mosquitto());
            }
            Twice::Refused => return Err(twice()),
            Twice::RefusedByMosquitto => remarks.push(twice().only_in_mosquitto()),
            Twice::Replaces if differs && is_for_all_listeners => {
                remarks.push(Mistake::misleading(
                    format!("this line replaces {}, for all listeners", old_place()),
                    format!(
                        "remove {}, which has no effect; {}",
                        old_place(),
                        per_listener(config)
                    ),
                ));
            }
            Twice::Replaces if differs && is_in_same_file => {
                remarks.push(Mistake::misleading(
                    format!("this line replaces {}", old_place()),
                    format!("remove {}, which has no effect", old_place()),
                ));
            }
            Twice::Replaces | Twice::Adds => {}
        }
        Ok(())
    }

    /// Checks a line that is in no section. Returns a remark if only mosquitto needs a section for
    /// the option, and an error for a bridge option without a bridge.
    fn check_without_section(
        &self,
        line: &Line<'_>,
        option: &ConfOption,
        config: &Config,
    ) -> Result<Option<Mistake>, Mistake> {
        let missing = |owner: &str, first: &str| {
            Mistake::new(format!(
                "`{}` belongs to {owner}, and there is no `{first}` above it",
                line.option
            ))
        };
        let below = |owner, first| {
            Some(
                missing(owner, first)
                    .with_help(format!("move it below a `{first}` line of this file"))
                    .only_in_mosquitto(),
            )
        };
        Ok(match option.section {
            _ if config.is_before_2_1() && option.may_be_above_listener_in_2_0() => None,
            Section::Security if self.sections.per_listener => {
                below("a listener because of `per_listener_settings`", "listener").map(|remark| {
                    remark.with_help(
                        "move it below each `listener` line: it holds only for that port",
                    )
                })
            }
            Section::Broker | Section::Security | Section::AnyListener => None,
            Section::Listener | Section::NamedListener => below("a listener", "listener"),
            Section::Plugin => below("a plugin", "plugin"),
            Section::Bridge => {
                let help = match self.sections.last_bridge {
                    Some(other) => format!(
                        "move it below its `connection` line; the bridge in {} does not continue \
                         in another file",
                        config.place(other, line.number)
                    ),
                    None => "remove this line; a bridge begins with `connection NAME`, \
                             and needs an `address`"
                        .to_owned(),
                };
                return Err(missing("a bridge", "connection").with_help(help));
            }
        })
    }

    /// Remembers the name of a `plugin_load`. Returns a remark if a name is repeated, unknown, or
    /// without a path.
    fn check_plugin_name(&mut self, line: &Line<'a>, name: &str) -> Option<Mistake> {
        let mut words = line.all_words();
        let what = match name {
            "plugin_load" if !self.plugins.insert(words.next()?) => "another plugin has this name",
            "plugin_load" if words.next().is_none() => "the plugin needs a name and a path",
            "plugin_use" if !self.plugins.contains(line.value.trim_ascii()) => {
                "no plugin above has this name"
            }
            _ => return None,
        };
        Some(Mistake::refused(
            what,
            "write one `plugin_load NAME PATH` for each plugin, above its `plugin_use NAME`",
        ))
    }

    /// The lines whose option needs another option that their section lacks, each with its remark.
    pub(crate) fn incomplete(&self) -> impl Iterator<Item = (Line<'a>, Mistake)> {
        self.last.iter().filter_map(|((section, name), (line, option))| {
            let other =
                option.needs.filter(|other| !self.last.contains_key(&(*section, *other)))?;
            Some((
                *line,
                Mistake::refused(format!("`{name}` needs `{other}`"), format!("add `{other}`")),
            ))
        })
    }
}
