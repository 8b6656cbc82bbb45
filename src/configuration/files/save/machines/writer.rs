//! Makes the files of each real broker: its `mosquitto.conf`, its passwords and its certificates.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use twinboard_messaging::broker::{Address, is_loopback};
use twinboard_messaging::program::sensors::heartbeat;

use super::qos_2::Cures;
use super::scripts::{DefaultStore, Installation};
use super::{Files, Machine, heartbeats};
use crate::conf::advice::bugs::WIDE_WINDOW;
use crate::conf::advice::inflight::NO_LIMIT;
use crate::conf::mosquitto::value::Kind;
use crate::conf::mosquitto::{
    Config, DEFAULT_PORT, Document, Entry, bridge_address, is_own_option,
};
use crate::conf::scenario::Board;
use crate::conf::site::PACKAGE_LOCATION;
use crate::files::folder::Folder;
use crate::files::folder::security::{Security, TLS_FILES, Tls};
use crate::files::localize::conf_copy::LEFT_OUT;
use crate::files::localize::merge::WITHOUT_TEXT;
use crate::files::localize::originals::Original;

/// The default `persistence_file`, and the only one that Ubuntu's `AppArmor` profile allows.
const STORE_FILE: &str = "mosquitto.db";

/// If one of these lines changes, the comment above it is left out, because it describes the lab.
const CHANGED_MEANING: [&str; 7] = [
    "listener",
    "port",
    "bind_address",
    "allow_anonymous",
    "listener_allow_anonymous",
    "address",
    "persistence_file",
];

/// This comment replaces the password of a bridge whose real address and TLS are not known.
const PASSWORD_REMOVED: &str =
    "# This bridge is a copy. Check its address and its TLS, then add `remote_password`.";

/// Makes the config files of the machines, and collects the users that their brokers must know.
pub(super) struct Writer<'a> {
    machines: &'a [Machine<'a>],
    pub security: &'a Security,
    /// The passwords at each board, by their users.
    pub users: BTreeMap<&'a str, BTreeMap<String, String>>,
    /// Whether a new bridge leads to a machine whose address no file has.
    pub has_guessed: bool,
    pub heartbeats: heartbeats::Plan,
    cures: Cures<'a>,
}

impl<'a> Writer<'a> {
    pub(super) fn new(machines: &'a [Machine<'a>], security: &'a Security) -> Self {
        Self {
            machines,
            security,
            users: BTreeMap::new(),
            has_guessed: false,
            heartbeats: heartbeats::Plan::default(),
            cures: Cures::of(machines),
        }
    }

    /// The machine whose broker has this address in the lab.
    fn machine_at(&self, address: &Address) -> Option<&'a Machine<'a>> {
        self.machines.iter().find(|machine| machine.is_at(address))
    }

    /// The conf files of a machine, and the files of `folder` that they name.
    pub(super) fn files(
        &mut self,
        machine: &Machine<'_>,
        folder: &Folder,
    ) -> BTreeMap<String, String> {
        if let Some(original) = machine.original {
            let names = original.files.iter().map(|file| file.name.clone());
            return names.zip(self.merged(machine, original)).collect();
        }
        let acls = machine.acl_files();
        let mut files = folder.files_named_in(machine.text);
        for (name, text) in &mut files {
            *text = without_test_users(text);
            if acls.contains(name) {
                *text = self.heartbeats.acl(&machine.board.name, text);
            }
        }
        let conf = self.conf(machine, &files);
        files.insert("mosquitto.conf".to_owned(), conf);
        files
    }

    /// How a machine gets these files; none if they replace the user's own.
    pub(super) fn installation(
        &self,
        machine: &Machine<'_>,
        files: &Files,
    ) -> Option<Installation> {
        if machine.original.is_some() {
            return None;
        }
        let board = &machine.board.name;
        let has_other_acl = machine.acl_files().iter().any(|name| !files.contains_key(name));
        Some(Installation {
            board: board.clone(),
            folder: self.security.path(board, ""),
            is_shared: self.is_shared(machine),
            store: self.default_store(machine),
            missing_rights: if has_other_acl {
                self.heartbeats.acl(board, "")
            } else {
                String::new()
            },
        })
    }

    /// Whether another broker runs on the same machine.
    fn is_shared(&self, machine: &Machine<'_>) -> bool {
        self.machines.iter().filter(|other| other.address.host == machine.address.host).count() > 1
    }

    /// Whether a broker loses its `persistence_file`, and uses the default one.
    fn renames_store(&self, machine: &Machine<'_>) -> bool {
        let file = &machine.config.persistence_file;
        file != STORE_FILE && !file.contains('/') && !self.is_shared(machine)
    }

    /// The store of a broker, if it has the default name on the machine.
    fn default_store(&self, machine: &Machine<'_>) -> Option<DefaultStore> {
        let Config { persistence_file: file, persistence_location, .. } = &machine.config;
        let folder = persistence_location.as_deref().unwrap_or(Path::new(PACKAGE_LOCATION));
        let path_of = |name: &str| twinboard_messaging::text::with_slashes(folder.join(name));
        if file == STORE_FILE {
            Some(DefaultStore { path: path_of(STORE_FILE), earlier_path: None })
        } else if self.renames_store(machine) {
            Some(DefaultStore { path: path_of(STORE_FILE), earlier_path: Some(path_of(file)) })
        } else {
            None
        }
    }

    /// The password file and the new certificates of a machine. Each machine gets the certificate
    /// of the authority, which its bridges may need.
    pub(super) fn security_files(&self, machine: &Machine<'_>) -> Files {
        let security = self.security;
        let mut files = Files::new();
        if let Some(users) = self.users.get(machine.board.name.as_str()) {
            let lines = users.iter().map(|(user, password)| security.user_line(user, password));
            files.insert("passwords".to_owned(), lines.collect());
        }
        if security.tls == Tls::New
            && let Some(authority) = &security.authority
        {
            let [cafile, certfile, keyfile] = TLS_FILES.map(str::to_owned);
            files.insert(cafile, authority.certificate.clone());
            if machine.gets_tls
                && let Some(pem) = security.certificates.get(&machine.address.host)
            {
                files.insert(certfile, pem.certificate.clone());
                files.insert(keyfile, pem.key.clone());
            }
        }
        files
    }

    /// The texts of a broker's original files, with the changes that were made in the lab.
    pub(super) fn merged(&mut self, machine: &Machine<'_>, original: &Original) -> Vec<String> {
        let mut moved = BTreeMap::new();
        for other in self.machines.iter().filter(|other| other.is_moved) {
            for port in other.config.ports() {
                moved.insert(port, other.address_of(port));
            }
        }
        let mut real = |bridge: &str, line: &str| {
            Document::new(line)
                .entries()
                .flat_map(|entry| self.address_lines(machine, bridge, &entry))
                .collect()
        };
        original.merge(machine.text, &mut real, &moved)
    }

    /// An `address` line with the real addresses, and the lines for TLS and for a login that the
    /// bridge needs there.
    fn address_lines(
        &mut self,
        machine: &Machine<'_>,
        bridge: &str,
        entry: &Entry<'_>,
    ) -> Vec<String> {
        let settings =
            machine.config.settings.bridges.iter().find(|settings| settings.name == bridge);
        let user = settings.and_then(|settings| settings.remote_username.as_deref());
        let password = settings.and_then(|settings| settings.remote_password.as_ref());
        let mut tls = Vec::new();
        let mut login = BTreeSet::new();
        let line = entry.with_words(|_, word| {
            let address = bridge_address(word)?;
            let to = self
                .machine_at(&address)
                .filter(|to| to.belongs_to_user() || to.original.is_some())?;
            let real = to.original.and_then(|original| original.ports.get(&address.port));
            self.has_guessed |= real.is_none_or(|real| real.host.is_none());
            if tls.is_empty() && settings.is_none_or(|settings| settings.tls.is_none()) {
                if let Some(real) = real {
                    tls.clone_from(&real.tls);
                }
                if to.gets_tls {
                    let [cafile, ..] = self.security.tls_paths(&machine.board.name);
                    tls.push(format!("bridge_cafile {cafile}"));
                }
            }
            if to.gets_passwords {
                let name = user.unwrap_or(bridge);
                let new_password = self.add_user(to, name, password);
                if user.is_none() {
                    login.insert(format!("remote_username {name}"));
                }
                if password.is_none() {
                    login.insert(format!("remote_password {new_password}"));
                }
            }
            Some(to.address_of(address.port).to_string())
        });
        // In reverse alphabetical order, the user name comes before the password.
        [line].into_iter().chain(tls).chain(login.into_iter().rev()).collect()
    }

    /// Adds a user at a broker. Returns the password: the given one, or else a new one.
    fn add_user(&mut self, at: &'a Machine<'a>, user: &str, password: Option<&String>) -> String {
        let password = password.cloned().unwrap_or_else(|| self.security.password(user));
        self.users
            .entry(&at.board.name)
            .or_default()
            .insert(user.replace(char::is_control, " "), password.clone());
        password
    }

    /// Adds a user for each program, and one for the owner's own clients.
    pub(super) fn add_client_users(&mut self, boards: &[Board]) {
        for machine in self.machines.iter().filter(|machine| machine.gets_passwords) {
            self.add_user(machine, &format!("{}_owner", machine.board.name), None);
            for board in boards {
                for program in &board.programs {
                    let mut addresses = program.address.iter().chain(&program.second_address);
                    // An address of no broker may be a balancer, which can lead to any of them.
                    let may_connect = addresses.any(|address| {
                        address.is_loopback()
                            && self
                                .machine_at(address)
                                .is_none_or(|to| to.board.name == machine.board.name)
                    });
                    let is_local = program.address.is_none() && board.name == machine.board.name;
                    if may_connect || is_local {
                        let user = program.link.username.as_ref().unwrap_or(&program.name);
                        self.add_user(machine, user, program.link.password.as_ref());
                    }
                }
            }
        }
    }

    /// The conf file of a broker that has no original. `named` are the files that come with it.
    fn conf(&mut self, machine: &Machine<'_>, named: &Files) -> String {
        let mut document = Document::without_marks(machine.text);
        if machine.config.listeners.is_empty() && !document.has("include_dir") {
            document.insert(0, [format!("listener {DEFAULT_PORT}")]);
        }
        let first_lines = self.first_lines(machine, &document);
        // A pasted copy of the lab does not say where its bridges with TLS really lead.
        let has_lost_tls = machine.text.contains(&format!("{LEFT_OUT}bridge_"));
        let mut bridge = String::new();
        let mut change = |entry: &Entry<'_>| match entry.name() {
            "listener" | "port" => self.listener_lines(machine, entry),
            "bind_address" if is_loopback(entry.text()) => {
                Some(vec![format!("# Only in the lab: {}", entry.line.text)])
            }
            "allow_anonymous" | "listener_allow_anonymous" if machine.gets_passwords => {
                Some(vec![entry.with_value("false")])
            }
            "connection" => {
                entry.word().clone_into(&mut bridge);
                if !self
                    .cures
                    .with_local_state
                    .contains(&(machine.board.name.as_str(), bridge.as_str()))
                {
                    return None;
                }
                Some([entry.raw.to_owned()].into_iter().chain(WIDE_WINDOW.lines()).collect())
            }
            "address" => Some(self.address_lines(machine, &bridge, entry)),
            "remote_password" if has_lost_tls => Some(vec![PASSWORD_REMOVED.to_owned()]),
            "protocol" if entry.line.is_text_protocol() => Some(vec![WITHOUT_TEXT.to_owned()]),
            option if is_own_option(option) => {
                Some(vec![format!("# Only in Twinboard: {}", entry.line.text)])
            }
            "persistence_file" if self.renames_store(machine) => Some(vec![format!(
                "# On a machine of its own, it uses the default file, {STORE_FILE}."
            )]),
            // A service does not start in the folder of its config file.
            _ if names_one_of(entry, named) => {
                Some(vec![entry.with_value(&self.security.path(&machine.board.name, entry.text()))])
            }
            _ => None,
        };
        let mut edits = BTreeMap::new();
        for entry in document.entries() {
            let Some(lines) = change(&entry) else { continue };
            if CHANGED_MEANING.contains(&entry.name())
                && !lines.iter().any(|line| line == entry.raw)
            {
                let comment = document.comment_above(entry.line.number);
                edits.extend(comment.into_iter().map(|number| (number, Vec::new())));
            }
            edits.insert(entry.line.number, lines);
        }
        document.replace(edits);
        self.add_heartbeats(machine, &mut document);
        document.insert(0, first_lines);
        document.to_string()
    }

    /// Adds to the end of each bridge what it needs for the heartbeats that it carries.
    fn add_heartbeats(&self, machine: &Machine<'_>, document: &mut Document) {
        let mut additions = Vec::new();
        for start in document.all("connection") {
            let Some(rules) = self.heartbeats.rules(&machine.board.name, start.word()) else {
                continue;
            };
            let entries =
                || document.entries().filter(|entry| entry.section == Some(start.line.number));
            let mut lines = Vec::new();
            if !rules.is_empty() {
                let comment = "# Heartbeats show that a program is alive. They are not queued.";
                lines.extend(["", comment].map(str::to_owned));
                lines.extend(rules.iter().cloned());
            }
            if entries().all(|entry| entry.name() != "keepalive_interval") {
                lines.extend(
                    ["", "# The bridge soon notices that the other machine has restarted."]
                        .map(str::to_owned),
                );
                lines.push(format!("keepalive_interval {}", heartbeat::KEEP_ALIVE.as_secs()));
            }
            additions.extend(entries().last().map(|last| (last.line.number, lines)));
        }
        for (below, lines) in additions.into_iter().rev() {
            document.insert(below, lines);
        }
    }

    /// The lines that are added at the top of a config file: a title, paths on the machine, and
    /// what a bridge needs in mosquitto.
    fn first_lines(&self, machine: &Machine<'_>, document: &Document) -> Vec<String> {
        let Board { name, title, .. } = &machine.board;
        // `install-broker.sh` recognizes its own files by this title.
        let mut lines = vec![format!("# The broker of {title}, at {}.", machine.main_address())];
        if document.has("persistence") && !document.has("persistence_location") {
            let comment = "# The folder of Debian's package. Other systems may have another one.";
            lines.extend([comment.to_owned(), format!("persistence_location {PACKAGE_LOCATION}")]);
        }
        if document.has("autosave_on_changes") && !document.has("log_type") {
            lines.push(
                "# Without these lines, mosquitto logs each save, which wears an SD card."
                    .to_owned(),
            );
            lines.extend(["error", "warning", "notice"].map(|kind| format!("log_type {kind}")));
        }
        if machine.gets_passwords {
            lines.push(format!("password_file {}", self.security.path(name, "passwords")));
        }
        if self.cures.lifted.contains(name.as_str()) {
            let comment = "# Without this, mosquitto drops QoS 2 messages of a bridge after a cut.";
            lines.extend([comment.to_owned(), NO_LIMIT.to_string()]);
        }
        lines
    }

    /// A `listener` or `port` line with the real port and no loopback address, and its TLS lines.
    fn listener_lines(&self, machine: &Machine<'_>, entry: &Entry<'_>) -> Option<Vec<String>> {
        let port = machine.address_of(entry.port()?).port;
        let line = entry.with_words(|at, word| match at {
            0 => Some(port.to_string()),
            _ if is_loopback(word) => Some(String::new()),
            _ => None,
        });
        let mut lines = vec![line];
        if entry.line.words().skip(1).any(is_loopback) {
            lines.insert(0, "# The whole network can reach this port.".to_owned());
        }
        if machine.gets_tls {
            let [_, certificate, key] = self.security.tls_paths(&machine.board.name);
            lines.extend([format!("certfile {certificate}"), format!("keyfile {key}")]);
        }
        Some(lines)
    }
}

/// Whether a line has the path of one of these files, or of its folder.
fn names_one_of(entry: &Entry<'_>, files: &Files) -> bool {
    let has_path = entry.name() == "include_dir"
        || entry.option.is_some_and(|option| matches!(option.kind, Kind::Path(_)));
    has_path && files.keys().any(|name| Path::new(name).starts_with(entry.text()))
}

/// Removes the lab's test clients from a password file, because everybody knows their password. A
/// pasted board may have brought them along.
fn without_test_users(text: &str) -> String {
    let hash = crate::files::localize::probes::hash();
    text.split_inclusive('\n').filter(|line| !line.contains(&hash)).collect()
}
