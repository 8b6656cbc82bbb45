//! Writes the files with which a system runs on real machines, into `machines/BOARD/`.
//!
//! In *the lab*, that is inside Twinboard, each board is a simulated machine, and all brokers
//! listen on 127.0.0.1. The `mosquitto.conf` for a real machine has the real addresses instead:
//!
//! ```text
//! listener 1884 127.0.0.1    -->   listener 1883
//! address 127.0.0.1:1883     -->   address garden.example.org:1883
//! standby 127.0.0.1:1885     -->   # Only in Twinboard: standby 127.0.0.1:1885
//! ```
//!
//! A broker that was opened from the user's own files has an *original*. It gets those files back,
//! with the user's changes. Each other broker can get passwords and TLS, and its machine also gets
//! a scenario with the board's programs.

mod programs;
mod readme;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use self::programs::{PROGRAMS, Systems};
pub(crate) use self::readme::{README, is_readme_without_programs};
use self::readme::{Readme, Section};
use crate::broker::{Address, is_loopback};
use crate::conf::advice::bugs::{STALLED_BRIDGE, WIDE_WINDOW};
use crate::conf::mosquitto::{
    Config, DEFAULT_PORT, Document, Entry, HOST, TLS_PORT, bridge_address, is_own_option,
};
use crate::conf::scenario::{Board, SCENARIO_FILE, Scenario};
use crate::files::discover::tree::Tree;
use crate::files::discover::{Choices, Project};
use crate::files::folder::Folder;
use crate::files::folder::home::LOGINS_FILE;
use crate::files::folder::security::{Security, TLS_FILES, Tls};
use crate::files::localize::conf_copy::LEFT_OUT;
use crate::files::localize::originals::{Original, WITHOUT_TEXT};
use crate::mqtt::{Direction, QoS};

/// The folder of these files, beside `scenario.toml`.
pub const FOLDER: &str = crate::files::folder::home::MACHINES;
/// Where Debian keeps the state of mosquitto.
const PERSISTENCE_LOCATION: &str = "persistence_location /var/lib/mosquitto/";

/// This comment replaces the password of a bridge whose real address and TLS are not known.
const PASSWORD_REMOVED: &str =
    "# This bridge is a copy. Check its address and its TLS, then add `remote_password`.";

/// Texts by their file names.
type Files = BTreeMap<String, String>;

/// A board with a broker, and the real machine on which that broker will run.
struct Machine<'a> {
    board: Board,
    /// Its config file in the lab.
    text: &'a str,
    config: Config,
    original: Option<&'a Original>,
    address: Address,
    /// Whether the user has given it another address than the files have.
    is_moved: bool,
    gets_passwords: bool,
    gets_tls: bool,
}

impl<'a> Machine<'a> {
    /// Reads a board of a folder; none if it has no config file there.
    fn read(folder: &'a Folder, board: Board) -> Option<Self> {
        let (file, text) = folder.files.get_key_value(board.conf.as_ref()?)?;
        let (config, _) = Config::read(file, text, HOST);
        let original = folder.home.originals.brokers.get(file);
        let security = &folder.home.security;
        let has_any = |options: &[&str]| {
            options.iter().any(|option| config.lines.options.contains_key(option))
        };
        let is_new = original.is_none() && !has_any(&["service", "include_dir"]);
        let gets_passwords = is_new
            && security.has_passwords
            && !has_any(&["password_file", "acl_file", "plugin", "per_listener_settings"]);
        let gets_tls = is_new && security.tls != Tls::None && !has_any(&["certfile", "psk_hint"]);
        let default = default_address(&board.name, &config, original);
        let address = board.machine.clone().unwrap_or(default.clone());
        let is_moved = address != default;
        Some(Self { board, text, config, original, address, is_moved, gets_passwords, gets_tls })
    }

    /// Whether the user runs this broker. Other boards stand for a public service, or for a broker
    /// whose files the user does not have.
    fn belongs_to_user(&self) -> bool {
        self.config.settings.service.is_none()
            && self.original.is_none_or(|original| !original.files.is_empty())
    }

    /// The real address of the listener that has this port in the lab.
    fn address_of(&self, port: u16) -> Address {
        let is_first = self.config.ports()[0] == port;
        let real = self.original.and_then(|original| original.ports.get(&port));
        let host = if self.is_moved { None } else { real.and_then(|real| real.host.clone()) };
        let port = match self.address.port {
            _ if !is_first => real.map_or(port, |real| real.port),
            DEFAULT_PORT if self.gets_tls => TLS_PORT,
            first => first,
        };
        Address { host: host.unwrap_or_else(|| self.address.host.clone()), port }
    }

    /// The real address of its first listener.
    fn main_address(&self) -> Address {
        self.address_of(self.config.ports()[0])
    }

    /// Whether a bridge sends with QoS 2, and has none of the options for notifications.
    fn needs_local_notifications(&self, bridge: &str) -> bool {
        let mut bridges = self.config.settings.bridges.iter().zip(&self.config.lines.bridges);
        let Some((settings, lines)) = bridges.find(|(settings, _)| settings.name == bridge) else {
            return false;
        };
        settings.rules.subscribing(Direction::Out).any(|(_, rule)| rule.qos() == QoS::ExactlyOnce)
            && !lines.options.keys().any(|option| option.starts_with("notification"))
    }
}

/// The address of a board's machine until the user enters one: what the original files say, or else
/// `BOARD.local`.
fn default_address(board: &str, config: &Config, original: Option<&Original>) -> Address {
    let real = original.and_then(|original| original.ports.get(&config.ports()[0]));
    let host = match real.and_then(|real| real.host.clone()) {
        Some(host) => host,
        None => format!("{}.local", board.replace('_', "-").trim_matches('-').to_lowercase()),
    };
    // The port of a plain listener on the loopback was chosen only for the lab. Any other stays.
    let listener = config.listeners.first().filter(|first| {
        first.transport.tls.is_some() || !first.bind_address.as_deref().is_some_and(is_loopback)
    });
    let port = match (real, listener) {
        (Some(real), _) => real.port,
        (None, Some(listener)) => listener.port,
        (None, None) => DEFAULT_PORT,
    };
    Address { host, port }
}

/// Makes the config files of the machines, and collects the users that their brokers must know.
struct Writer<'a> {
    machines: &'a [Machine<'a>],
    security: &'a Security,
    /// The passwords at each board, by their users.
    users: BTreeMap<&'a str, BTreeMap<String, String>>,
    /// Whether a new bridge leads to a machine whose address no file has.
    has_guessed: bool,
}

impl Folder {
    /// The boards with brokers that can run elsewhere, each with its title and the address of its
    /// machine.
    #[must_use]
    pub fn machines(&self) -> Vec<(String, String, String)> {
        let machines = self.read_machines().into_iter().filter(Machine::belongs_to_user);
        let shown = |address: Address| {
            if address.port == DEFAULT_PORT && !address.host.contains(':') {
                address.host
            } else {
                address.to_string()
            }
        };
        machines
            .map(|machine| (machine.board.name, machine.board.title, shown(machine.address)))
            .collect()
    }

    /// The boards of the scenario; none if it has a mistake. A frame of the editor asks for them a dozen
    /// times, so the last answer is kept.
    pub(crate) fn boards(&self) -> Vec<Board> {
        thread_local! {
            static LAST: RefCell<(String, Vec<Board>)> = RefCell::default();
        }
        LAST.with_borrow_mut(|(text, boards)| {
            if text != self.scenario() {
                let parsed = Scenario::parse(SCENARIO_FILE, self.scenario());
                *boards = parsed.map(|scenario| scenario.boards).unwrap_or_default();
                self.scenario().clone_into(text);
            }
            boards.clone()
        })
    }

    fn read_machines(&self) -> Vec<Machine<'_>> {
        self.boards().into_iter().filter_map(|board| Machine::read(self, board)).collect()
    }

    /// Chooses passwords and TLS for the machines, and makes the secrets that are missing.
    pub(crate) fn secure(&mut self, mut security: Security) -> Result<(), String> {
        Arc::make_mut(&mut self.home).security = security.clone();
        let with_tls = self.read_machines().into_iter().filter(|machine| machine.gets_tls);
        security.complete(with_tls.map(|machine| machine.address.host))?;
        Arc::make_mut(&mut self.home).security = security;
        Ok(())
    }

    /// Writes all files to a new or empty folder, with those for the machines that `scenario.toml`
    /// names. With `is_secure`, their brokers get passwords, and TLS with new certificates.
    ///
    /// # Errors
    /// As [`Folder::save_as`], and when the secrets cannot be made.
    pub fn save_for_machines(&self, path: &Path, is_secure: bool) -> Result<(), String> {
        let mut folder = self.clone();
        if is_secure {
            let mut security = self.home.security.clone();
            security.has_passwords = true;
            security.tls = Tls::New;
            folder.secure(security)?;
        }
        folder.with_machine_files().save_as(path)
    }

    /// All files that *Save as…* writes.
    pub(crate) fn with_machine_files(&self) -> Self {
        Self::of(&self.name, self.all_files().into_iter().chain(self.machine_files()).collect())
    }

    /// Whether passwords and TLS can be chosen: those of an original stay as they are.
    pub(crate) fn has_new_brokers(&self) -> bool {
        self.read_machines()
            .iter()
            .any(|machine| machine.belongs_to_user() && machine.original.is_none())
    }

    /// Names and texts of the conf files for the machines that `scenario.toml` names.
    #[must_use]
    pub fn machine_confs(&self) -> BTreeMap<String, String> {
        self.machine_files()
            .into_iter()
            .filter(|(name, _)| name.ends_with("/mosquitto.conf"))
            .collect()
    }

    /// All files for the machines that `scenario.toml` names, and a README that says where they go.
    pub(crate) fn machine_files(&self) -> BTreeMap<String, String> {
        self.files_of(|machine| machine.board.machine.is_some())
    }

    /// The files for all machines. A board that names no machine gets its [`default_address`].
    pub(crate) fn all_machine_files(&self) -> BTreeMap<String, String> {
        self.files_of(|_| true)
    }

    /// The brokers of the real machines, as `check` would find them.
    pub(crate) fn machine_project(&self) -> Project {
        let files = self.all_machine_files();
        let tree = Tree::in_memory(&files);
        let mains = files.keys().filter(|name| name.ends_with("/mosquitto.conf"));
        let mains: Vec<_> = mains.map(|name| (tree.clone(), Some(name.into()))).collect();
        Project::search(&mains, &Choices::default(), HOST).unwrap_or_default()
    }

    fn files_of(&self, is_wanted: fn(&Machine<'_>) -> bool) -> BTreeMap<String, String> {
        let machines = self.read_machines();
        let security = &self.home.security;
        let boards = self.boards();
        let mut writer = Writer::new(&machines, security);
        let wanted =
            machines.iter().filter(|machine| machine.belongs_to_user() && is_wanted(machine));
        let confs: Vec<_> = wanted.map(|machine| (machine, writer.files(machine))).collect();
        writer.add_client_users(&boards);
        let systems = Systems::new(&boards, &confs, &writer);

        let mut all = BTreeMap::new();
        let mut logins = String::new();
        let mut readme = Readme::default();
        for (machine, mut files) in confs.iter().cloned() {
            let board = machine.board.name.as_str();
            let address = machine.main_address();
            let mut place = None;
            if machine.original.is_none() {
                place = Some(security.path(board, ""));
                for (name, text) in self.files_named_in(machine.text) {
                    files.insert(name, without_test_users(&text));
                }
            }
            files.extend(writer.security_files(machine));
            for (user, password) in writer.users.get(board).into_iter().flatten() {
                logins += &format!("{address}\t{user}\t{password}\n");
            }
            let (programs, program_files) = systems.of_machine(machine).unwrap_or_default();
            readme.sections.push(Section {
                board: board.to_owned(),
                address,
                files: files.keys().cloned().collect(),
                place,
                programs,
            });
            insert_below(&mut all, board, files);
            insert_below(&mut all, &format!("{board}/{PROGRAMS}"), program_files);
        }
        if let Some(files) = systems.for_watching() {
            let mut folder = "laptop".to_owned();
            while boards.iter().any(|board| board.name.eq_ignore_ascii_case(&folder)) {
                folder.push('_');
            }
            insert_below(&mut all, &folder, files);
            readme.watch = Some(folder);
        }
        if !readme.sections.is_empty() {
            all.insert(README.to_owned(), readme.to_string());
        }
        if !logins.is_empty() {
            all.insert(LOGINS_FILE.to_owned(), format!("broker\tuser\tpassword\n{logins}"));
        }
        all
    }

    /// The user's own files with the user's changes, by their paths; none if a change has no place
    /// there.
    pub(crate) fn changed_originals(&self) -> Option<BTreeMap<PathBuf, String>> {
        let machines = self.read_machines();
        let mut writer = Writer::new(&machines, &self.home.security);
        let mut all = BTreeMap::new();
        for machine in &machines {
            let original = machine.original?;
            if !machine.belongs_to_user() && original.copy != machine.text {
                return None;
            }
            for (file, text) in original.files.iter().zip(writer.merged(machine, original)) {
                let is_changed = text != file.text;
                match &file.path {
                    // Containers may share a file. Then the changed text wins.
                    Some(path) if is_changed || !all.contains_key(path) => {
                        all.insert(path.clone(), text);
                    }
                    None if is_changed => return None,
                    _ => {}
                }
            }
        }
        if writer.has_guessed { None } else { Some(all) }
    }
}

/// Adds `files` to `all`, in a subfolder of `machines`.
fn insert_below(all: &mut Files, folder: &str, files: Files) {
    all.extend(files.into_iter().map(|(name, text)| (format!("{FOLDER}/{folder}/{name}"), text)));
}

/// Removes the lab's test clients from a password file, because everybody knows their password. A
/// pasted board may have brought them along.
fn without_test_users(text: &str) -> String {
    let hash = crate::files::localize::probes::hash();
    text.split_inclusive('\n').filter(|line| !line.contains(&hash)).collect()
}

impl<'a> Writer<'a> {
    fn new(machines: &'a [Machine<'a>], security: &'a Security) -> Self {
        Self { machines, security, users: BTreeMap::new(), has_guessed: false }
    }

    /// The machine whose broker has this address in the lab.
    fn machine_at(&self, address: &Address) -> Option<&'a Machine<'a>> {
        self.machines
            .iter()
            .find(|machine| address.is_loopback() && machine.config.listens_on(address.port))
    }

    /// The conf files of a machine.
    fn files(&mut self, machine: &Machine<'_>) -> BTreeMap<String, String> {
        match machine.original {
            Some(original) => original
                .files
                .iter()
                .map(|file| file.name.clone())
                .zip(self.merged(machine, original))
                .collect(),
            None => [("mosquitto.conf".to_owned(), self.conf(machine))].into(),
        }
    }

    /// The password file and the new certificates of a machine. Each machine gets the certificate
    /// of the authority, which its bridges may need.
    fn security_files(&self, machine: &Machine<'_>) -> Files {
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
    fn merged(&mut self, machine: &Machine<'_>, original: &Original) -> Vec<String> {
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
    fn add_client_users(&mut self, boards: &[Board]) {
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

    /// The conf file of a broker that has no original.
    fn conf(&mut self, machine: &Machine<'_>) -> String {
        let mut document = Document::without_marks(machine.text);
        if machine.config.listeners.is_empty() && !document.has("include_dir") {
            document.insert(0, [format!("listener {DEFAULT_PORT}")]);
        }
        let first_lines = self.first_lines(machine, &document);
        // A pasted copy of the lab does not say where its bridges with TLS really lead.
        let has_lost_tls = machine.text.contains(&format!("{LEFT_OUT}bridge_"));
        let mut bridge = String::new();
        document.edit(|entry| match entry.name() {
            "listener" | "port" => self.listener_lines(machine, entry),
            "bind_address" if is_loopback(entry.text()) => {
                Some(vec![format!("# Only in the lab: {}", entry.line.text)])
            }
            "allow_anonymous" | "listener_allow_anonymous" if machine.gets_passwords => {
                Some(vec![entry.with_value("false")])
            }
            "connection" => {
                entry.word().clone_into(&mut bridge);
                if !machine.needs_local_notifications(&bridge) {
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
            _ => None,
        });
        document.insert(0, first_lines);
        document.to_string()
    }

    /// Whether a bridge with a rule of QoS 2 begins or ends at this machine.
    fn has_qos2_bridge(&self, machine: &Machine<'_>) -> bool {
        let is_this = |other: &Machine<'_>| other.board.name == machine.board.name;
        for owner in self.machines {
            for bridge in &owner.config.settings.bridges {
                let mut targets = bridge.addresses.iter().filter_map(|to| self.machine_at(to));
                if bridge.rules.iter().any(|rule| rule.qos() == QoS::ExactlyOnce)
                    && (is_this(owner) || targets.any(is_this))
                {
                    return true;
                }
            }
        }
        false
    }

    /// The lines that are added at the top of a config file: a title, paths on the machine, and
    /// what a bridge needs in mosquitto.
    fn first_lines(&self, machine: &Machine<'_>, document: &Document) -> Vec<String> {
        let Board { name, title, .. } = &machine.board;
        let mut lines = vec![format!("# The broker of {title}, at {}.", machine.main_address())];
        if document.has("persistence") && !document.has("persistence_location") {
            let comment = "# The folder of Debian's package. Other systems may have another one.";
            lines.extend([comment, PERSISTENCE_LOCATION].map(str::to_owned));
        }
        if machine.gets_passwords {
            lines.push(format!("password_file {}", self.security.path(name, "passwords")));
        }
        if self.has_qos2_bridge(machine) && !document.has(STALLED_BRIDGE.cure.option) {
            lines.extend(STALLED_BRIDGE.lines());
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
        if machine.gets_tls {
            let [_, certificate, key] = self.security.tls_paths(&machine.board.name);
            lines.extend([format!("certfile {certificate}"), format!("keyfile {key}")]);
        }
        Some(lines)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mosquitto_gets_no_text_protocol() {
        let mut folder = Folder::builtin("greenhouse").expect("a built-in scenario");
        folder.set_machine("house", "house.local").expect("a board");
        let house = folder.files.get_mut("house.conf").expect("a file");
        house.push_str("listener 8080 127.0.0.1\nprotocol text\n");
        let house = &folder.machine_confs()["machines/house/mosquitto.conf"];
        assert!(house.ends_with(&format!("listener 8080\n{WITHOUT_TEXT}\n")), "{house}");
    }

    #[test]
    fn both_ends_of_a_bridge_with_qos_2_lose_their_default_inflight_limit() {
        // Each case replaces a text in `board2.conf`, and expects the limits of both boards.
        for (old, new, expected) in [
            ("", "", [&["0"][..], &["0"]]),
            ("persistence true", "max_inflight_messages 5", [&["0"], &["5"]]),
            (" 2\n", " 1\n", [&[], &[]]),
        ] {
            let mut folder = Folder::builtin("dual-board").expect("a built-in scenario");
            let conf = folder.files.get_mut("board2.conf").expect("a file");
            *conf = conf.replace(old, new);
            let files = folder.all_machine_files();
            let limits = ["board1", "board2"].map(|board| {
                let lines = files[&format!("machines/{board}/mosquitto.conf")].lines();
                let limits = lines.filter_map(|line| line.strip_prefix("max_inflight_messages "));
                limits.collect::<Vec<_>>()
            });
            assert_eq!(limits, expected, "{new}");
        }
    }

    #[test]
    fn bridges_lead_to_the_real_machines() {
        let mut folder = Folder::builtin("greenhouse").expect("a built-in scenario");
        folder.set_machine("tank", "192.168.1.7").expect("a board");
        folder.set_machine("greenhouse", "green.example.org:8883").expect("a board");
        let house = folder.files.get_mut("house.conf").expect("a file");
        house.push_str("standby_of 127.0.0.1:1\nlike_mosquitto true\n");
        let addresses: Vec<_> =
            folder.machines().into_iter().map(|(_, _, address)| address).collect();
        assert_eq!(addresses, ["green.example.org:8883", "192.168.1.7", "house.local"]);
        folder.set_machine("house", "house.local").expect("a board");
        let confs = folder.machine_confs();
        let green = &confs["machines/greenhouse/mosquitto.conf"];
        assert!(
            green.contains("\nlistener 8883\n") && green.contains(PERSISTENCE_LOCATION),
            "{green}"
        );
        let house = &confs["machines/house/mosquitto.conf"];
        for line in [
            "listener 1883",
            "address green.example.org:8883",
            "address 192.168.1.7:1883",
            "# Only in Twinboard: standby_of 127.0.0.1:1",
            "# Only in Twinboard: like_mosquitto true",
            "topic greenhouse/+ in 2",
        ] {
            assert!(house.lines().any(|found| found == line), "{line}: {house}");
        }
    }
}
