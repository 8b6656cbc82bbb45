//! Copies a conf file, so that a broker of this machine can run with it. Its ports are free, and what cannot work
//! here becomes a comment.

use std::collections::{BTreeMap, BTreeSet};

use crate::conf::Engine;
use crate::conf::error::{Mistake, MistakeKind};
use crate::conf::mosquitto::access::files::{acl_text, parse_acl, usable_users};
use crate::conf::mosquitto::include::ScenarioFiles;
use crate::conf::mosquitto::value::{Content, Kind};
use crate::conf::mosquitto::{
    Config, DEFAULT_PORT, Document, Entry, HOST, OtherFiles, named_files, read_with,
};
use crate::conf::site::Image;
use crate::conf::site::Store;
use crate::files::discover::Found;

/// Begins the comment in place of a line. Its option follows, without the value, which may be secret. Saved
/// systems have this text, so it must not change.
pub(crate) const LEFT_OUT: &str = "# Not in the lab: ";
/// Options with which a certificate names the user.
const CERTIFICATE_NAMES: [&str; 2] = ["use_identity_as_username", "use_subject_as_username"];
/// A line that is left out can make others wrong. So often, these are left out, too.
const MAX_ROUNDS: usize = 20;

pub(crate) struct ConfCopy {
    pub name: String,
    pub document: Document,
    /// Its password files and access lists, by their names.
    pub files: BTreeMap<String, String>,
    /// The ports in the original, each with the new one.
    pub ports: Vec<(u16, u16)>,
    /// The lines that are left out, and why.
    pub left_out: BTreeSet<String>,
}

impl ConfCopy {
    /// Copies the file of a broker. Its ports are put into `taken`.
    pub(crate) fn new(broker: &Found, taken: &mut BTreeSet<u16>) -> Self {
        let mut copy = Self::of_text(&broker.name, &broker.joined.text);
        copy.document.join_sections(&broker.joined.origins);
        let unread =
            broker.joined.mistakes.iter().filter(|mistake| mistake.kind == MistakeKind::Invalid);
        copy.left_out
            .extend(unread.map(|mistake| format!("{} (it is not on this computer)", mistake.text)));
        let mut tls =
            broker.conf.listeners.iter().filter_map(|listener| listener.transport.tls.as_ref());
        let by_certificates =
            tls.any(|tls| tls.clients.as_ref().is_some_and(|clients| clients.user.is_some()));
        copy.find_files(broker, by_certificates);
        copy.remove_mistakes();
        copy.move_ports(taken);
        let is_open = broker.conf.listeners.is_empty() || broker.image() == Some(Image::V1);
        copy.accept_this_machine(
            by_certificates || (is_open && broker.conf.settings.access.common.allow_anonymous),
        );
        copy
    }

    pub(crate) fn of_text(name: &str, text: &str) -> Self {
        let document = Document::without_marks(
            &text.lines().flat_map(|line| [line, "\n"]).collect::<String>(),
        );
        Self {
            name: name.to_owned(),
            document,
            files: BTreeMap::new(),
            ports: Vec::new(),
            left_out: BTreeSet::new(),
        }
    }

    pub(crate) fn read(&self) -> (Config, Vec<Mistake>) {
        read_with(
            &Engine::Native,
            "",
            &self.document.to_string(),
            HOST,
            &ScenarioFiles { files: &self.files, folder: None },
        )
    }

    /// The new port for one of the original; the first one for a port on which it does not listen.
    pub(crate) fn port(&self, old: u16) -> u16 {
        self.ports.iter().find(|(port, _)| *port == old).unwrap_or(&self.ports[0]).1
    }

    /// Takes over the files that the lines name. Bridges use no TLS in the lab, nor do listeners whose files are missing.
    fn find_files(&mut self, broker: &Found, by_certificates: bool) {
        let (paths, mut missing) = (&broker.paths, BTreeSet::new());
        let cannot_save = broker.store() == Store::Lost;
        let plugin = broker.conf.persistence_plugin().filter(|_| broker.is_mosquitto());
        let plugin = plugin.and_then(|plugin| {
            Some(self.document.lines().position(|(_, origin)| origin == Some(plugin.line))? + 1)
        });
        self.document.edit(|entry| {
            let (option, path) = (entry.option?, entry.text());
            let mut keep = |end: &str, text: String| {
                let name = format!("{}.{}.{end}", self.name, self.files.len() + 1);
                self.files.insert(name.clone(), text);
                name
            };
            let found = match (option.name, option.kind) {
                _ if entry.is_of_bridge() && option.is_for_tls => return Some(comment(entry)),
                ("log_dest", _) if entry.word() == "file" => return Some(comment(entry)),
                ("cluster_seeds" | "include_dir", _)
                | (_, Kind::Path(Content::OutputFile | Content::OutputFolder)) => {
                    return Some(comment(entry));
                }
                ("persistence", _) if cannot_save && entry.is_on() => {
                    Err("the real broker cannot keep the saved data".to_owned())
                }
                _ if plugin == Some(entry.line.number) && !cannot_save => {
                    return Some(vec!["persistence true".to_owned()]);
                }
                ("acl_file", _) if by_certificates => {
                    Err("its users log in with certificates, which the lab's clients do not have"
                        .to_owned())
                }
                ("acl_file", _) => {
                    paths.text(path).map(|text| keep("acl", acl_text(&parse_acl(&text).0)))
                }
                ("password_file", _) => {
                    paths.text(path).map(|text| keep("passwords", usable_users(&text)))
                }
                (_, Kind::Path(content)) if option.is_for_tls => {
                    paths.find(path).and_then(|found| {
                        let is_usable = paths.tree.is_on_disk()
                            && named_files::problem(paths, content, path).is_none();
                        is_usable
                            .then(|| found.display().to_string())
                            .ok_or("it cannot be used".to_owned())
                    })
                }
                _ => return None,
            };
            Some(found.map_or_else(
                |why| {
                    self.left_out.insert(format!("{} ({why})", entry.line.text));
                    missing.insert((entry.section, option.name));
                    comment(entry)
                },
                |path| vec![entry.with_value(&path)],
            ))
        });
        self.document.edit(|entry| {
            let lacks = |options: [&'static str; 2]| {
                options.iter().any(|option| missing.contains(&(entry.section, *option)))
            };
            let is_for_clients = matches!(entry.name(), "crlfile" | "require_certificate")
                || CERTIFICATE_NAMES.contains(&entry.name());
            (entry.option?.is_for_tls
                && (lacks(["certfile", "keyfile"])
                    || (is_for_clients && lacks(["cafile", "capath"]))))
            .then(|| comment(entry))
        });
    }

    /// Leaves out what mosquitto refuses or Twinboard does not support. A listener or a bridge takes its lines with it.
    fn remove_mistakes(&mut self) {
        for _ in 0..MAX_ROUNDS {
            let (config, mistakes) = self.read();
            let notes = config.notes.iter().filter(|note| {
                matches!(note.kind, MistakeKind::Unsupported | MistakeKind::Refused)
            });
            let own = notes.chain(&mistakes).filter(|found| found.file.is_empty());
            let wrong: BTreeMap<_, _> =
                own.filter_map(|found| Some((found.line?, found.kind))).collect();
            if wrong.is_empty() {
                break;
            }
            let mut sections = BTreeSet::new();
            self.document.edit(|entry| {
                let Some(kind) = wrong.get(&entry.line.number) else {
                    return sections.contains(&entry.section).then(|| comment(entry));
                };
                sections.extend(
                    matches!(entry.name(), "listener" | "connection").then_some(entry.section),
                );
                let is_unsupported = *kind == MistakeKind::Unsupported
                    || matches!(entry.option, Some(option) if option.loads_plugin());
                self.left_out.insert(match entry.line.option.split_once("_opt_") {
                    Some((start, _)) => format!("{start}_opt_… (not supported)"),
                    None => format!(
                        "{} ({})",
                        entry.line.name(),
                        if is_unsupported { "not supported" } else { "a mistake" }
                    ),
                });
                Some(comment(entry))
            });
        }
    }

    /// Gives each listener a port that no other one has, on this machine only.
    fn move_ports(&mut self, taken: &mut BTreeSet<u16>) {
        let (has_port, mut has_address) =
            (self.document.has("port"), self.document.has("bind_address"));
        let mut moved = |old: u16| {
            self.ports.push((old, free_port(old, taken)));
            self.ports[self.ports.len() - 1].1
        };
        let (local, mut sections) = ("bind_address 127.0.0.1".to_owned(), BTreeSet::new());
        let begins = |entry: &Entry<'_>| entry.port().is_some() || entry.name() == "bind_address";
        sections.extend(self.document.entries().filter(begins).map(|entry| entry.section));
        if sections.is_empty() {
            let line = format!("listener {} 127.0.0.1", moved(DEFAULT_PORT));
            let first = self
                .document
                .entries()
                .find(|entry| entry.section.is_some() && !entry.is_of_bridge());
            let below = first.map_or(self.document.lines().len(), |entry| entry.line.number - 1);
            return self.document.insert(below, [line]);
        }
        self.document.edit(|entry| {
            Some(match entry.name() {
                "listener" => vec![format!("listener {} 127.0.0.1", moved(entry.port()?))],
                "port" if std::mem::replace(&mut has_address, true) => {
                    vec![format!("port {}", moved(entry.port()?))]
                }
                "port" => vec![format!("port {}", moved(entry.port()?)), local.clone()],
                "bind_address" if has_port => vec![local.clone()],
                "bind_address" => vec![local.clone(), format!("port {}", moved(DEFAULT_PORT))],
                // A real mosquitto would open port 1883 for it, to the network.
                _ if entry.section.is_some()
                    && !entry.is_of_bridge()
                    && !sections.contains(&entry.section) =>
                {
                    comment(entry)
                }
                _ => return None,
            })
        });
    }

    /// Listeners without passwords accept every client of this machine; with `all`, the others do, too.
    fn accept_this_machine(&mut self, all: bool) {
        let document = &self.document;
        let per_listener = document.all("per_listener_settings").any(|entry| entry.is_on());
        let closed: BTreeSet<_> =
            document.all("password_file").filter(|_| !all).map(|entry| entry.section).collect();
        let mut told: BTreeSet<_> =
            document.all("allow_anonymous").map(|entry| entry.section).collect();
        self.document.edit(|entry| {
            let section = entry.section.filter(|_| per_listener);
            match entry.name() {
                _ if closed.contains(&section) => None,
                "allow_anonymous" | "listener_allow_anonymous" if !entry.is_on() => {
                    Some(vec![entry.with_value("true")])
                }
                "listener" | "port" if per_listener && told.insert(section) => {
                    Some(vec![entry.raw.to_owned(), "allow_anonymous true".to_owned()])
                }
                _ => None,
            }
        });
        if !per_listener && closed.is_empty() && told.is_empty() {
            self.document.append(["allow_anonymous true"]);
        }
    }
}

fn comment(entry: &Entry<'_>) -> Vec<String> {
    vec![format!("{LEFT_OUT}{}", entry.line.name())]
}

/// The port, or the next one that is free.
pub(crate) fn free_port(port: u16, taken: &mut BTreeSet<u16>) -> u16 {
    let mut following = (port..=u16::MAX).zip(taken.range(port..).copied().map(Some).chain([None]));
    let free = following.find(|(port, other)| *other != Some(*port)).map(|(port, _)| port);
    let free =
        free.or_else(|| (DEFAULT_PORT..port).find(|port| !taken.contains(port))).unwrap_or(port);
    taken.insert(free);
    free
}
