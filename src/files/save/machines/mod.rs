//! Takes a system home: for each real machine the `mosquitto.conf` of its broker, with the real addresses.
//!
//! ```text
//! listener 1884 127.0.0.1    -->   listener 1883
//! address 127.0.0.1:1883     -->   address garden.example.org:1883
//! standby 127.0.0.1:1885     -->   # Only in Twinboard: standby 127.0.0.1:1885
//! ```
//!
//! A broker that has an original gets that, with the user's changes. Each other machine also gets a system with its
//! programs.

mod programs;
mod readme;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use self::programs::{PROGRAMS, Systems};
pub(crate) use self::readme::{README, is_readme_without_programs};
use self::readme::{Readme, Section};
use crate::broker::{Address, is_loopback};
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
const STATE: &str = "persistence_location /var/lib/mosquitto/";

const LOCAL_STATE: &str = "# Without this, mosquitto loses every 21st message of QoS 2 after a cut.\n\
    notifications_local_only true";

/// A board with a broker.
struct Machine<'a> {
    board: Board,
    text: &'a str,
    config: Config,
    original: Option<&'a Original>,
    address: Address,
    /// Whether the user has given it another address than the files have.
    is_moved: bool,
    gets_passwords: bool,
    gets_tls: bool,
}

impl Machine<'_> {
    /// A board that stands for a public service, or for a broker elsewhere, has no machine of the user.
    fn is_own(&self) -> bool {
        self.config.settings.service.is_none()
            && self.original.is_none_or(|original| !original.files.is_empty())
    }

    /// Where others reach one of its ports in the lab.
    fn address_of(&self, port: u16) -> Address {
        let is_first = self.config.ports()[0] == port;
        let real = self.original.and_then(|original| original.ports.get(&port));
        let host = real.and_then(|real| real.host.clone()).filter(|_| !self.is_moved);
        let port = match self.address.port {
            _ if !is_first => real.map_or(port, |real| real.port),
            DEFAULT_PORT if self.gets_tls => TLS_PORT,
            first => first,
        };
        Address { host: host.unwrap_or_else(|| self.address.host.clone()), port }
    }
}

/// Writes the files of all machines.
struct Writer<'a> {
    machines: &'a [Machine<'a>],
    security: &'a Security,
    /// The passwords at each board, by their users.
    users: BTreeMap<&'a str, BTreeMap<String, String>>,
    /// Whether a new bridge leads to a machine whose address no file has.
    has_guessed: bool,
}

impl Folder {
    /// The boards with brokers that can run elsewhere, each with its title and the address of its machine.
    #[must_use]
    pub fn machines(&self) -> Vec<(String, String, String)> {
        let machines = self.read_machines().into_iter().filter(Machine::is_own);
        let shown = |address: Address| {
            if address.port == DEFAULT_PORT && !address.host.contains(':') {
                address.host
            } else {
                address.to_string()
            }
        };
        machines.map(|own| (own.board.name, own.board.title, shown(own.address))).collect()
    }

    pub(crate) fn boards(&self) -> Vec<Board> {
        Scenario::parse(SCENARIO_FILE, self.scenario())
            .map(|scenario| scenario.boards)
            .unwrap_or_default()
    }

    fn read_machines(&self) -> Vec<Machine<'_>> {
        let security = &self.home.security;
        let machines = self.boards().into_iter().filter_map(|board| {
            let (file, text) = self.files.get_key_value(board.conf.as_ref()?)?;
            let ((config, _), original) =
                (Config::read(file, text, HOST), self.home.originals.brokers.get(file));
            let has = |options: &[&str]| {
                options.iter().any(|option| config.lines.options.contains_key(option))
            };
            let real = original.and_then(|original| original.ports.get(&config.ports()[0]));
            // Only a plain listener on the loopback is the lab's.
            let first = config.listeners.first().filter(|first| {
                first.transport.tls.is_some()
                    || !first.bind_address.as_deref().is_some_and(is_loopback)
            });
            let usual = Address {
                host: real.and_then(|real| real.host.clone()).unwrap_or_else(|| {
                    format!(
                        "{}.local",
                        board.name.replace('_', "-").trim_matches('-').to_lowercase()
                    )
                }),
                port: real
                    .map(|real| real.port)
                    .or(first.map(|first| first.port))
                    .unwrap_or(DEFAULT_PORT),
            };
            let is_new = original.is_none() && !has(&["service", "include_dir"]);
            let gets_passwords = is_new
                && security.has_passwords
                && !has(&["password_file", "acl_file", "plugin", "per_listener_settings"]);
            let gets_tls = is_new && security.tls != Tls::None && !has(&["certfile", "psk_hint"]);
            let address = board.machine.clone().unwrap_or(usual.clone());
            Some(Machine {
                is_moved: address != usual,
                board,
                text,
                config,
                original,
                address,
                gets_passwords,
                gets_tls,
            })
        });
        machines.collect()
    }

    /// Chooses passwords and TLS for the machines, and makes the secrets that are missing.
    pub(crate) fn secure(&mut self, mut security: Security) -> Result<(), String> {
        Arc::make_mut(&mut self.home).security = security.clone();
        security.complete(
            self.read_machines().into_iter().filter(|own| own.gets_tls).map(|own| own.address.host),
        )?;
        Arc::make_mut(&mut self.home).security = security;
        Ok(())
    }

    /// Writes all files to a new or empty folder, with those for the machines that `scenario.toml` names. With
    /// `is_secure`, their brokers get passwords, and TLS with new certificates.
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
        self.read_machines().iter().any(|own| own.is_own() && own.original.is_none())
    }

    /// Names and texts of the conf files for the machines that `scenario.toml` names.
    #[must_use]
    pub fn machine_confs(&self) -> BTreeMap<String, String> {
        self.machine_files()
            .into_iter()
            .filter(|(name, _)| name.ends_with("/mosquitto.conf"))
            .collect()
    }

    /// The same with the files that they name, and a page that says which file goes where.
    pub(crate) fn machine_files(&self) -> BTreeMap<String, String> {
        self.files_of(|own| own.board.machine.is_some())
    }

    /// The same for all machines. A board without one gets its usual address.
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
        let (machines, security) = (self.read_machines(), &self.home.security);
        let mut writer =
            Writer { machines: &machines, security, users: BTreeMap::new(), has_guessed: false };
        let named = machines.iter().filter(|own| own.is_own() && is_wanted(own));
        let confs: Vec<_> = named.map(|own| (own, writer.files(own))).collect();
        writer.add_devices(&self.boards());
        let mut all = BTreeMap::new();
        let mut logins = String::new();
        let mut readme = Readme::default();
        let boards = self.boards();
        let systems = Systems::new(&boards, &confs, &writer);
        for (own, mut files) in confs.iter().cloned() {
            let (board, address) = (own.board.name.as_str(), own.address_of(own.config.ports()[0]));
            if own.original.is_none() {
                // A pasted copy may have the users of the lab, whose password everybody knows.
                let hash = crate::files::localize::probes::hash();
                let real = |text: String| {
                    text.split_inclusive('\n').filter(|line| !line.contains(&hash)).collect()
                };
                files.extend(
                    self.files_named_in(own.text)
                        .into_iter()
                        .map(|(name, text)| (name, real(text))),
                );
            }
            if let Some(users) = writer.users.get(board) {
                files.insert(
                    "passwords".to_owned(),
                    users
                        .iter()
                        .map(|(user, password)| security.user_line(user, password))
                        .collect(),
                );
                logins.extend(
                    users.iter().map(|(user, password)| format!("{address}\t{user}\t{password}\n")),
                );
            }
            if let Some(authority) =
                security.authority.as_ref().filter(|_| security.tls == Tls::New)
            {
                let pem = security.certificates.get(&own.address.host).filter(|_| own.gets_tls);
                let texts = [&authority.certificate]
                    .into_iter()
                    .chain(pem.into_iter().flat_map(|pem| [&pem.certificate, &pem.key]));
                files.extend(TLS_FILES.map(str::to_owned).into_iter().zip(texts.cloned()));
            }
            let (programs, system) = systems.of_machine(own).unzip();
            readme.sections.push(Section {
                board: board.to_owned(),
                address,
                files: files.keys().cloned().collect(),
                place: own.original.is_none().then(|| security.path(board, "")),
                programs: programs.unwrap_or_default(),
            });
            let system = system
                .into_iter()
                .flatten()
                .map(|(name, text)| (format!("{PROGRAMS}/{name}"), text));
            all.extend(
                files
                    .into_iter()
                    .chain(system)
                    .map(|(name, text)| (format!("{FOLDER}/{board}/{name}"), text)),
            );
        }
        if let Some(files) = systems.for_watching() {
            let mut folder = "laptop".to_owned();
            while boards.iter().any(|board| board.name.eq_ignore_ascii_case(&folder)) {
                folder.push('_');
            }
            all.extend(
                files.into_iter().map(|(name, text)| (format!("{FOLDER}/{folder}/{name}"), text)),
            );
            readme.watch = Some(folder);
        }
        if !readme.sections.is_empty() {
            all.insert(README.to_owned(), readme.to_string());
        }
        all.extend(
            (!logins.is_empty())
                .then(|| (LOGINS_FILE.to_owned(), format!("broker\tuser\tpassword\n{logins}"))),
        );
        all
    }

    /// The user's own files with the user's changes, by their paths; none if a change has no place there.
    pub(crate) fn changed_originals(&self) -> Option<BTreeMap<PathBuf, String>> {
        let machines = self.read_machines();
        let mut writer = Writer {
            machines: &machines,
            security: &self.home.security,
            users: BTreeMap::new(),
            has_guessed: false,
        };
        let mut all = BTreeMap::new();
        for own in &machines {
            let original =
                own.original.filter(|original| own.is_own() || original.copy == own.text)?;
            for (file, text) in original.files.iter().zip(writer.merged(own, original)) {
                match &file.path {
                    // Containers may share a file.
                    Some(path) if text != file.text || !all.contains_key(path) => {
                        drop(all.insert(path.clone(), text));
                    }
                    None if text != file.text => return None,
                    _ => {}
                }
            }
        }
        (!writer.has_guessed).then_some(all)
    }
}

impl<'a> Writer<'a> {
    fn at(&self, address: &Address) -> Option<&'a Machine<'a>> {
        self.machines
            .iter()
            .find(|own| address.is_loopback() && own.config.listens_on(address.port))
    }

    /// The conf files of a machine.
    fn files(&mut self, own: &Machine<'_>) -> BTreeMap<String, String> {
        match own.original {
            Some(original) => original
                .files
                .iter()
                .map(|file| file.name.clone())
                .zip(self.merged(own, original))
                .collect(),
            None => [("mosquitto.conf".to_owned(), self.conf(own))].into(),
        }
    }

    fn merged(&mut self, own: &Machine<'_>, original: &Original) -> Vec<String> {
        let moved = self.machines.iter().filter(|other| other.is_moved);
        let moved = moved
            .flat_map(|other| {
                other.config.ports().into_iter().map(move |port| (port, other.address_of(port)))
            })
            .collect();
        let mut real = |bridge: &str, line: &str| {
            Document::new(line).entries().flat_map(|entry| self.dial(own, bridge, &entry)).collect()
        };
        original.merge(own.text, &mut real, &moved)
    }

    /// An `address` line with the real addresses, and the lines for TLS and for a login that the bridge needs there.
    fn dial(&mut self, own: &Machine<'_>, bridge: &str, entry: &Entry<'_>) -> Vec<String> {
        let settings = own.config.settings.bridges.iter().find(|settings| settings.name == bridge);
        let (user, password) = settings
            .map(|own| (own.remote_username.clone(), own.remote_password.clone()))
            .unwrap_or_default();
        let (mut tls, mut login) = (Vec::new(), BTreeSet::new());
        let line = entry.with_words(|_, word| {
            let address = bridge_address(word)?;
            let to = self.at(&address).filter(|to| to.is_own() || to.original.is_some())?;
            let real = to.original.and_then(|original| original.ports.get(&address.port));
            self.has_guessed |= real.is_none_or(|real| real.host.is_none());
            if tls.is_empty() && settings.is_none_or(|settings| settings.tls.is_none()) {
                tls.extend(real.iter().flat_map(|real| real.tls.clone()));
                tls.extend(to.gets_tls.then(|| {
                    format!("bridge_cafile {}", self.security.tls_paths(&own.board.name)[0])
                }));
            }
            if to.gets_passwords {
                let name = user.as_deref().unwrap_or(bridge);
                let new = self.add_user(to, name, password.as_ref());
                login.extend(user.is_none().then(|| format!("remote_username {name}")));
                login.extend(password.is_none().then(|| format!("remote_password {new}")));
            }
            Some(to.address_of(address.port).to_string())
        });
        [line].into_iter().chain(tls).chain(login.into_iter().rev()).collect()
    }

    /// Returns the password: the given one, or a new one.
    fn add_user(&mut self, at: &'a Machine<'a>, user: &str, password: Option<&String>) -> String {
        let password = password.cloned().unwrap_or_else(|| self.security.password(user));
        self.users
            .entry(&at.board.name)
            .or_default()
            .insert(user.replace(char::is_control, " "), password.clone());
        password
    }

    /// Adds a user for each program, and one for the owner's own clients.
    fn add_devices(&mut self, boards: &[Board]) {
        for own in self.machines.iter().filter(|own| own.gets_passwords) {
            self.add_user(own, &format!("{}_owner", own.board.name), None);
            for (board, program) in boards
                .iter()
                .flat_map(|board| board.programs.iter().map(move |program| (board, program)))
            {
                let mut addresses = program.address.iter().chain(&program.second_address);
                // Behind a balancer it may be any of the brokers.
                let dials_it = addresses.any(|address| {
                    address.is_loopback()
                        && self.at(address).is_none_or(|to| to.board.name == own.board.name)
                });
                if dials_it || (program.address.is_none() && board.name == own.board.name) {
                    self.add_user(
                        own,
                        program.link.username.as_ref().unwrap_or(&program.name),
                        program.link.password.as_ref(),
                    );
                }
            }
        }
    }

    /// The conf file of a broker that has no original.
    fn conf(&mut self, own: &Machine<'_>) -> String {
        let (mut document, board) = (Document::without_marks(own.text), &own.board.name);
        let mut top = vec![format!(
            "# The broker of {}, at {}.",
            own.board.title,
            own.address_of(own.config.ports()[0])
        )];
        if document.has("persistence") && !document.has("persistence_location") {
            top.extend(
                ["# The folder of Debian's package. Other systems may have another one.", STATE]
                    .map(str::to_owned),
            );
        }
        top.extend(
            own.gets_passwords
                .then(|| format!("password_file {}", self.security.path(board, "passwords"))),
        );
        if own.config.listeners.is_empty() && !document.has("include_dir") {
            document.insert(0, [format!("listener {DEFAULT_PORT}")]);
        }
        let [_, certificate, key] = self.security.tls_paths(board);
        let tls =
            own.gets_tls.then(|| [format!("certfile {certificate}"), format!("keyfile {key}")]);
        // A pasted copy of the lab does not say where its bridges with TLS really lead.
        let has_lost_tls = own.text.contains(&format!("{LEFT_OUT}bridge_"));
        let mut bridge = String::new();
        document.edit(|entry| Some(match entry.name() {
            "listener" | "port" => {
                let port = own.address_of(entry.port()?).port;
                let line = entry.with_words(|at, word| if at == 0 { Some(port.to_string()) } else { is_loopback(word).then(String::new) });
                [line].into_iter().chain(tls.clone().into_iter().flatten()).collect()
            }
            "bind_address" if is_loopback(entry.text()) => vec![format!("# Only in the lab: {}", entry.line.text)],
            "allow_anonymous" | "listener_allow_anonymous" if own.gets_passwords => vec![entry.with_value("false")],
            "connection" => {
                entry.word().clone_into(&mut bridge);
                let mut bridges = own.config.settings.bridges.iter().zip(&own.config.lines.bridges);
                let (settings, lines) = bridges.find(|(settings, _)| settings.name == bridge)?;
                settings.rules.subscribing(Direction::Out).find(|(_, rule)| rule.qos() == QoS::ExactlyOnce)?;
                let is_chosen = lines.options.keys().any(|option| option.starts_with("notification"));
                [entry.raw].into_iter().chain(LOCAL_STATE.lines().filter(|_| !is_chosen)).map(str::to_owned).collect()
            }
            "address" => self.dial(own, &bridge, entry),
            "remote_password" if has_lost_tls => vec!["# This bridge is a copy. Check its address and its TLS, then add `remote_password`.".to_owned()],
            "protocol" if entry.line.is_text_protocol() => vec![WITHOUT_TEXT.to_owned()],
            option if is_own_option(option) => vec![format!("# Only in Twinboard: {}", entry.line.text)],
            _ => return None,
        }));
        document.insert(0, top);
        document.to_string()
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
    fn bridges_lead_to_the_real_machines() {
        let mut folder = Folder::builtin("greenhouse").expect("a built-in scenario");
        folder.set_machine("tank", "192.168.1.7").expect("a board");
        folder.set_machine("greenhouse", "green.example.org:8883").expect("a board");
        let house = folder.files.get_mut("house.conf").expect("a file");
        house.push_str("standby_of 127.0.0.1:1\nlike_mosquitto true\n");
        let titles: Vec<_> = folder.machines().into_iter().map(|(_, _, address)| address).collect();
        assert_eq!(titles, ["green.example.org:8883", "192.168.1.7", "house.local"]);
        folder.set_machine("house", "house.local").expect("a board");
        let confs = folder.machine_confs();
        let green = &confs["machines/greenhouse/mosquitto.conf"];
        assert!(green.contains("\nlistener 8883\n") && green.contains(STATE), "{green}");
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
