//! Writes the files with which a system runs on real machines, into `machines/BOARD/`.
//!
//! In the lab, all brokers listen on 127.0.0.1. The `mosquitto.conf` for a real machine has the
//! real addresses instead:
//!
//! ```text
//! listener 1884 127.0.0.1    -->   listener 1883
//! address 127.0.0.1:1883     -->   address garden.example.org:1883
//! standby 127.0.0.1:1885     -->   # Only in Twinboard: standby 127.0.0.1:1885
//! ```
//!
//! A broker that was opened from the user's own files has an `Original`. It gets those files back,
//! with the user's changes. Each other broker can get passwords and TLS, and its machine also gets
//! a scenario with the board's programs, and scripts that install and run them.

mod heartbeats;
mod pins;
mod programs;
mod qos_2;
mod readme;
mod scripts;
mod writer;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use self::pins::PinScript;
use self::programs::{PROGRAMS, Systems};
pub use self::readme::{README, is_earlier_readme};
use twinboard_messaging::broker::{Address, is_loopback};

use self::readme::{Readme, Section};
use self::writer::Writer;
use crate::conf::mosquitto::{Config, DEFAULT_PORT, Document, HOST, TLS_PORT};
use crate::conf::scenario::{Board, SCENARIO_FILE, Scenario};
use crate::files::discover::tree::Tree;
use crate::files::discover::{Choices, Project};
use crate::files::folder::Folder;
use crate::files::folder::home::LOGINS_FILE;
use crate::files::folder::security::{Security, Tls};
use crate::files::localize::originals::Original;

/// The folder of these files, beside `scenario.toml`.
pub const FOLDER: &str = crate::files::folder::home::MACHINES;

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

    /// Whether its broker has this address in the lab.
    fn is_at(&self, address: &Address) -> bool {
        address.is_loopback() && self.config.listens_on(address.port)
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

    fn acl_files(&self) -> Vec<String> {
        Document::new(self.text).all("acl_file").map(|entry| entry.text().to_owned()).collect()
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
    pub fn boards(&self) -> Vec<Board> {
        thread_local! {
            static LAST: RefCell<(String, Vec<Board>)> = RefCell::default();
        }
        LAST.with_borrow_mut(|(text, boards)| {
            if text != self.scenario() {
                let parsed = Scenario::parse(SCENARIO_FILE, self.scenario());
                *boards = parsed.map_or_default(|scenario| scenario.boards);
                self.scenario().clone_into(text);
            }
            boards.clone()
        })
    }

    fn read_machines(&self) -> Vec<Machine<'_>> {
        self.boards().into_iter().filter_map(|board| Machine::read(self, board)).collect()
    }

    /// Chooses passwords and TLS for the machines, and makes the secrets that are missing.
    pub fn secure(&mut self, mut security: Security) -> Result<(), String> {
        Arc::make_mut(&mut self.home).security = security.clone();
        let with_tls = self.read_machines().into_iter().filter(|machine| machine.gets_tls);
        security.complete(with_tls.map(|machine| machine.address.host))?;
        Arc::make_mut(&mut self.home).security = security;
        Ok(())
    }

    /// All files that *Save as…* writes.
    #[must_use]
    pub fn with_machine_files(&self) -> Self {
        Self::of(&self.name, self.all_files().into_iter().chain(self.machine_files()).collect())
    }

    /// Whether passwords and TLS can be chosen: those of an original stay as they are.
    pub fn has_new_brokers(&self) -> bool {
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

    /// Whether [`Self::machine_confs`] has any file. This is quicker, because it makes none.
    pub fn has_machine_confs(&self) -> bool {
        // An original keeps the names of its files.
        let has_conf = |original: &Original| {
            original.files.iter().any(|file| file.name.rsplit('/').next() == Some("mosquitto.conf"))
        };
        self.read_machines().iter().any(|machine| {
            machine.belongs_to_user()
                && machine.board.machine.is_some()
                && machine.original.is_none_or(has_conf)
        })
    }

    /// All files for the machines that `scenario.toml` names, and a README that says where they go.
    pub fn machine_files(&self) -> BTreeMap<String, String> {
        self.files_of(|machine| machine.board.machine.is_some())
    }

    /// The files for all machines. A board that names no machine gets its `default_address`.
    pub fn all_machine_files(&self) -> BTreeMap<String, String> {
        self.files_of(|_| true)
    }

    /// The brokers of the real machines, as `check` would find them.
    pub fn machine_project(&self) -> Project {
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
        let new: Vec<_> = wanted.clone().filter(|machine| machine.original.is_none()).collect();
        writer.heartbeats = heartbeats::Plan::new(&new);
        let confs: Vec<_> = wanted.map(|machine| (machine, writer.files(machine, self))).collect();
        writer.add_client_users(&boards);
        let systems = Systems::new(&boards, &confs, &writer);

        let mut all = BTreeMap::new();
        let mut logins = String::new();
        let mut readme = Readme::default();
        let mut taken_pins = BTreeMap::new();
        for (machine, mut files) in confs.iter().cloned() {
            let board = machine.board.name.as_str();
            let address = machine.main_address();
            files.extend(writer.security_files(machine));
            for (user, password) in writer.users.get(board).into_iter().flatten() {
                logins += &format!("{address}\t{user}\t{password}\n");
            }
            let (programs, program_files) = systems.of_machine(machine).unwrap_or_default();
            let names: Vec<_> = files.keys().cloned().collect();
            let installation = writer.installation(machine, &files);
            if let Some(installation) = &installation {
                files.extend(installation.scripts(&names, !programs.is_empty()));
            }
            let taken = taken_pins.entry(address.host.clone()).or_default();
            let saved =
                machine.board.programs.iter().filter(|program| programs.contains(&program.name));
            let pin_scripts: Vec<_> =
                saved.filter_map(|program| PinScript::of(program, taken)).collect();
            files.extend(pin_scripts.iter().map(|script| (script.path(), script.text())));
            readme.sections.push(Section {
                board: board.to_owned(),
                address,
                files: names,
                installation,
                programs,
                pin_scripts,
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
    pub fn changed_originals(&self) -> Option<BTreeMap<PathBuf, String>> {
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::files::localize::merge::WITHOUT_TEXT;

    const INSTALLER: &str = "machines/board1/install-broker.sh";

    #[test]
    fn mosquitto_gets_no_text_protocol() {
        let mut folder = Folder::builtin("greenhouse").expect("a built-in scenario");
        assert!(!folder.has_machine_confs());
        folder.set_machine("house", "house.local").expect("a board");
        assert!(folder.has_machine_confs());
        let house = folder.files.get_mut("house.conf").expect("a file");
        house.push_str("listener 8080 127.0.0.1\nprotocol text\n");
        let house = &folder.machine_confs()["machines/house/mosquitto.conf"];
        assert!(house.ends_with(&format!("listener 8080\n{WITHOUT_TEXT}\n")), "{house}");
    }

    #[test]
    fn a_receiver_of_qos_2_loses_its_inflight_limit_unless_that_does_harm() {
        // Each case replaces a text in `board2.conf`, and expects the limits of both boards.
        for (old, new, expected) in [
            ("", "", [&["0"][..], &["0"]]),
            ("persistence true", "max_inflight_messages 5", [&[], &["5"]]),
            (" in 2\n", " in 1\n", [&["0"], &[]]),
            (" out 2\n", " out 2\nbridge_protocol_version mqttv50\n", [&[], &[]]),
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
            let sends_no_state =
                files["machines/board2/mosquitto.conf"].contains("notifications_local_only");
            assert_eq!(sends_no_state, limits[0].is_empty() && new != " 1\n", "{new}");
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
            green.contains("\nlistener 8883\n")
                && green.contains("persistence_location /var/lib/mosquitto/"),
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

    #[test]
    fn a_changed_line_loses_the_comment_that_describes_the_lab() {
        for (system, outdated) in [
            ("dual-board", "127.0.0.1"),
            ("dual-board", "its own file"),
            ("counting", "only for clients on this machine"),
        ] {
            let mut folder = Folder::builtin(system).expect("a built-in scenario");
            let conf = folder.files.get_mut("board1.conf").expect("a file");
            assert!(conf.contains(outdated));
            *conf = conf.replace("\nlistener", "\n# twinboard: allow open\nlistener");
            *conf = conf.replace("\nallow_anonymous", "\n# Mine.\nallow_anonymous");
            let conf = &folder.all_machine_files()["machines/board1/mosquitto.conf"];
            assert!(!conf.contains(outdated), "{conf}");
            for line in
                ["# twinboard: allow open", "# Mine.", "can reach this port.\nlistener 1883"]
            {
                assert!(conf.contains(line), "{line}: {conf}");
            }
        }
    }

    #[test]
    fn only_brokers_on_one_machine_keep_their_own_stores() {
        for (second, is_shared) in [("two.local", false), ("one.local:1884", true)] {
            let mut folder = Folder::builtin("dual-board").expect("a built-in scenario");
            folder.set_machine("board1", "one.local").expect("a board");
            folder.set_machine("board2", second).expect("a board");
            let files = folder.machine_files();
            assert_eq!(
                files["machines/board1/mosquitto.conf"].contains("persistence_file"),
                is_shared
            );
            assert_eq!(files[INSTALLER].contains("board1.db"), !is_shared);
        }
    }

    #[test]
    fn a_store_with_the_default_name_gets_a_backup() {
        for (line, store) in [
            ("", "/var/lib/mosquitto/mosquitto.db"),
            ("persistence_file mosquitto.db", "/var/lib/mosquitto/mosquitto.db"),
            ("persistence_location /data/", "/data/mosquitto.db"),
        ] {
            let mut folder = Folder::builtin("dual-board").expect("a built-in scenario");
            folder.set_machine("board1", "one.local").expect("a board");
            let conf = folder.files.get_mut("board1.conf").expect("a file");
            *conf = conf.replace("persistence_file board1.db", line);
            let script = &folder.machine_files()[INSTALLER];
            assert!(script.contains(&format!("\nstore={store}\n")), "{line}: {script}");
        }
    }

    #[test]
    fn the_service_finds_its_files_in_another_config_folder() {
        let mut folder = Folder::builtin("dual-board").expect("a built-in scenario");
        let mut security = Security::default();
        security.has_passwords = true;
        security.folder = "/opt/my {board}".to_owned();
        folder.secure(security).expect("secrets");
        let files = folder.all_machine_files();
        let settings = "files=(mosquitto.conf passwords)\nfolder='/opt/my board1/'\n\
                        config=/etc/mosquitto/mosquitto.conf\n";
        assert!(files[INSTALLER].contains(settings), "{}", files[INSTALLER]);
        assert!(files[README].contains("AppArmor"));
    }
}
