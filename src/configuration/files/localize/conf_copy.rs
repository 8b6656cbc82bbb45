//! Copies one of the user's config files, so that the lab can run it on this machine.
//!
//! Each listener moves to 127.0.0.1 and to a port that no other copy has. Password files and ACLs
//! are copied, too. A line that cannot work here, such as a `certfile` whose file is missing,
//! becomes the comment `# Not in the lab: certfile`, and the reason is kept for the user.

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

/// Begins the comment in place of a line. Its option follows, without the value, which may be
/// secret. Saved systems have this text, so it must not change.
pub(crate) const LEFT_OUT: &str = "# Not in the lab: ";
/// Options with which a certificate names the user.
const CERTIFICATE_NAMES: [&str; 2] = ["use_identity_as_username", "use_subject_as_username"];
/// Leaving out a line can make others wrong, so the copy is checked again, at most this often.
const MAX_ROUNDS: usize = 20;

/// The options that were left out, each with the number of the line that begins its section.
type MissingOptions = BTreeSet<(Option<usize>, &'static str)>;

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
        let missing = copy.find_files(broker, by_certificates);
        copy.remove_incomplete_tls(&missing);
        copy.remove_mistakes();
        copy.move_ports(taken);
        let is_open = broker.conf.listeners.is_empty() || broker.image() == Some(Image::V1);
        copy.allow_anonymous(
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

    /// The copy's port for a port of the original. For any other port, it is the copy's first one.
    pub(crate) fn port(&self, old: u16) -> u16 {
        self.ports.iter().find(|(port, _)| *port == old).unwrap_or(&self.ports[0]).1
    }

    /// The copy's port for a bridge to a port of the original. The copy of a bridge has no TLS, so
    /// in place of a listener with TLS it takes the first one, if that has the same rules.
    pub(crate) fn port_for_bridge(&self, old: u16) -> u16 {
        let (port, first) = (self.port(old), self.ports[0].1);
        if port == first {
            return port;
        }
        let Config { listeners, settings, .. } = self.read().0;
        let has_tls = listeners.iter().any(|it| it.port == port && it.transport.tls.is_some());
        let has_same_rules = settings.access.at(Some(port)) == settings.access.at(Some(first));
        if has_tls && has_same_rules { first } else { port }
    }

    /// The number that a line of the original has in the copy.
    pub(super) fn line_number(&self, in_original: usize) -> Option<usize> {
        Some(self.document.lines().position(|(_, origin)| origin == Some(in_original))? + 1)
    }

    /// Takes over the files that the lines name, and returns the options whose files cannot be
    /// used. The TLS of bridges and the paths of output files are always left out.
    /// `by_certificates` says that the broker takes its user names from the certificates of
    /// clients.
    fn find_files(&mut self, broker: &Found, by_certificates: bool) -> MissingOptions {
        let paths = &broker.paths;
        let mut missing = MissingOptions::new();
        let cannot_save = broker.store() == Store::Lost;
        // The lab's own persistence takes the place of mosquitto's plugin for it.
        let plugin_line = match broker.conf.persistence_plugin() {
            Some(plugin) if broker.is_mosquitto() => self.line_number(plugin.line),
            _ => None,
        };
        self.document.edit(|entry| {
            let option = entry.option?;
            let path = entry.text();
            let mut keep = |end: &str, text: String| {
                let name = format!("{}.{}.{end}", self.name, self.files.len() + 1);
                self.files.insert(name.clone(), text);
                name
            };
            let found = match (option.name, option.kind) {
                _ if entry.is_of_bridge() && option.is_for_tls => return Some(leave_out(entry)),
                ("log_dest", _) if entry.word() == "file" => return Some(leave_out(entry)),
                ("cluster_seeds" | "include_dir", _)
                | (_, Kind::Path(Content::OutputFile | Content::OutputFolder)) => {
                    return Some(leave_out(entry));
                }
                ("persistence", _) if cannot_save && entry.is_on() => {
                    Err("the real broker cannot keep the saved data".to_owned())
                }
                _ if plugin_line == Some(entry.line.number) && !cannot_save => {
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
                (_, Kind::Path(content)) if option.is_for_tls => tls_file(broker, content, path),
                _ => return None,
            };
            match found {
                Ok(path) => Some(vec![entry.with_value(&path)]),
                Err(why) => {
                    self.left_out.insert(format!("{} ({why})", entry.line.text));
                    missing.insert((entry.section, option.name));
                    Some(leave_out(entry))
                }
            }
        });
        missing
    }

    /// Turns off TLS at listeners that lack their certificate or key, and the check of
    /// clients' certificates at those that lack the authority.
    fn remove_incomplete_tls(&mut self, missing: &MissingOptions) {
        self.document.edit(|entry| {
            let lacks = |options: [&'static str; 2]| {
                options.iter().any(|option| missing.contains(&(entry.section, *option)))
            };
            let is_for_clients = matches!(entry.name(), "crlfile" | "require_certificate")
                || CERTIFICATE_NAMES.contains(&entry.name());
            let is_incomplete =
                lacks(["certfile", "keyfile"]) || (is_for_clients && lacks(["cafile", "capath"]));
            if entry.option?.is_for_tls && is_incomplete { Some(leave_out(entry)) } else { None }
        });
    }

    /// Leaves out what mosquitto refuses or Twinboard does not support. A listener or a bridge
    /// takes its lines with it.
    fn remove_mistakes(&mut self) {
        for _ in 0..MAX_ROUNDS {
            let (config, mistakes) = self.read();
            let notes = config.notes.iter().filter(|note| {
                matches!(note.kind, MistakeKind::Unsupported | MistakeKind::Refused)
            });
            let in_copy = notes.chain(&mistakes).filter(|mistake| mistake.file.is_empty());
            let wrong: BTreeMap<_, _> =
                in_copy.filter_map(|mistake| Some((mistake.line?, mistake.kind))).collect();
            if wrong.is_empty() {
                break;
            }
            let mut wrong_sections = BTreeSet::new();
            self.document.edit(|entry| {
                let Some(kind) = wrong.get(&entry.line.number) else {
                    let is_in_wrong_section = wrong_sections.contains(&entry.section);
                    return if is_in_wrong_section { Some(leave_out(entry)) } else { None };
                };
                if matches!(entry.name(), "listener" | "connection") {
                    wrong_sections.insert(entry.section);
                }
                self.left_out.insert(option_with_reason(entry, *kind));
                Some(leave_out(entry))
            });
        }
    }

    /// Gives each listener a port that no other one has, on this machine only.
    fn move_ports(&mut self, taken: &mut BTreeSet<u16>) {
        let has_port = self.document.has("port");
        let mut has_address = self.document.has("bind_address");
        let mut moved = |old: u16| {
            let new = free_port(old, taken);
            self.ports.push((old, new));
            new
        };
        let local = "bind_address 127.0.0.1".to_owned();
        let opens_port =
            |entry: &Entry<'_>| entry.port().is_some() || entry.name() == "bind_address";
        let listeners: BTreeSet<_> =
            self.document.entries().filter(opens_port).map(|entry| entry.section).collect();
        if listeners.is_empty() {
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
                "port" if has_address => vec![format!("port {}", moved(entry.port()?))],
                "port" => {
                    has_address = true;
                    vec![format!("port {}", moved(entry.port()?)), local.clone()]
                }
                "bind_address" if has_port => vec![local.clone()],
                "bind_address" => vec![local.clone(), format!("port {}", moved(DEFAULT_PORT))],
                // For a listener's option without a listener, mosquitto would open port 1883 to the
                // network.
                _ if entry.section.is_some()
                    && !entry.is_of_bridge()
                    && !listeners.contains(&entry.section) =>
                {
                    leave_out(entry)
                }
                _ => return None,
            })
        });
    }

    /// Allows anonymous clients at the listeners without a password file, or at all listeners.
    fn allow_anonymous(&mut self, at_all_listeners: bool) {
        let document = &self.document;
        let per_listener = document.all("per_listener_settings").any(|entry| entry.is_on());
        let with_passwords: BTreeSet<_> = if at_all_listeners {
            BTreeSet::new()
        } else {
            document.all("password_file").map(|entry| entry.section).collect()
        };
        let mut with_setting: BTreeSet<_> =
            document.all("allow_anonymous").map(|entry| entry.section).collect();
        self.document.edit(|entry| {
            let section = if per_listener { entry.section } else { None };
            match entry.name() {
                _ if with_passwords.contains(&section) => None,
                "allow_anonymous" | "listener_allow_anonymous" if !entry.is_on() => {
                    Some(vec![entry.with_value("true")])
                }
                "listener" | "port" if per_listener && with_setting.insert(section) => {
                    Some(vec![entry.raw.to_owned(), "allow_anonymous true".to_owned()])
                }
                _ => None,
            }
        });
        if !per_listener && with_passwords.is_empty() && with_setting.is_empty() {
            self.document.append(["allow_anonymous true"]);
        }
    }
}

/// The path of a certificate or a key on this machine, or why it cannot be used.
fn tls_file(broker: &Found, content: Content, path: &str) -> Result<String, String> {
    let paths = &broker.paths;
    let found = paths.find(path)?;
    if !paths.tree.is_on_disk() || named_files::problem(paths, content, path).is_some() {
        return Err("it cannot be used".to_owned());
    }
    Ok(found.display().to_string())
}

/// Tells the user why an option is left out. All options of a plugin get the same text.
fn option_with_reason(entry: &Entry<'_>, kind: MistakeKind) -> String {
    if let Some((start, _)) = entry.line.option.split_once("_opt_") {
        return format!("{start}_opt_… (not supported)");
    }
    let is_unsupported = kind == MistakeKind::Unsupported
        || matches!(entry.option, Some(option) if option.loads_plugin());
    let reason = if is_unsupported { "not supported" } else { "a mistake" };
    format!("{} ({reason})", entry.line.name())
}

fn leave_out(entry: &Entry<'_>) -> Vec<String> {
    vec![format!("{LEFT_OUT}{}", entry.line.name())]
}

/// Adds the first port from `port` upwards that is not in `taken` to that set, and returns it.
/// After 65535, the search goes on at 1883.
pub(crate) fn free_port(port: u16, taken: &mut BTreeSet<u16>) -> u16 {
    // Both sequences rise, so the first place where they differ is a gap in `taken`.
    let mut following = (port..=u16::MAX).zip(taken.range(port..).copied().map(Some).chain([None]));
    let free = following.find(|(port, other)| *other != Some(*port)).map(|(port, _)| port);
    let free =
        free.or_else(|| (DEFAULT_PORT..port).find(|port| !taken.contains(port))).unwrap_or(port);
    taken.insert(free);
    free
}
