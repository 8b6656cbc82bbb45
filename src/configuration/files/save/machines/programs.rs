//! Writes the scenarios that run Twinboard's programs against the real brokers.
//!
//! When a system is saved for real machines, mosquitto takes over its brokers, but its sensors and
//! displays still need Twinboard. So each machine gets a small `scenario.toml` with the programs of
//! its board. One more scenario has a copy of each display, with which a laptop watches the
//! machines. In all of them the brokers are external, and each has only the logins that it needs.

use std::collections::BTreeMap;

use toml::{Table, Value};
use twinboard_messaging::broker::{Address, is_loopback};
use twinboard_messaging::program::client::CLIENT;
use twinboard_messaging::program::sensors::{self, SENSORS};

use super::{Files, Machine, Writer};
use crate::conf::mosquitto::Document;
use crate::conf::scenario::{Board, Program, SCENARIO_FILE};
use crate::files::folder::security::{TLS_FILES, Tls};

/// The folder of a machine's system, beside its `mosquitto.conf`.
pub(super) const PROGRAMS: &str = "programs";

/// The options that say where a bridge leads, what it forwards, and where it reports its state.
/// None is a secret.
const BRIDGE_OPTIONS: [&str; 7] = [
    "connection",
    "address",
    "remote_clientid",
    "topic",
    "notifications",
    "notifications_local_only",
    "notification_topic",
];

/// Makes the scenarios for the machines and for the laptop.
pub(super) struct Systems<'a> {
    boards: &'a [Board],
    /// The machines whose config files Twinboard has made, each with those files. Brokers from the
    /// user's own files are left out, because their logins are not known.
    machines: Vec<(&'a Machine<'a>, &'a Files)>,
    writer: &'a Writer<'a>,
}

impl<'a> Systems<'a> {
    pub(super) fn new(
        boards: &'a [Board],
        confs: &'a [(&'a Machine<'a>, Files)],
        writer: &'a Writer<'a>,
    ) -> Self {
        let new = confs.iter().filter(|(machine, _)| machine.original.is_none());
        Self { boards, machines: new.map(|(machine, files)| (*machine, files)).collect(), writer }
    }

    /// The names of a machine's built-in programs, and the files of their system; none if it has no
    /// such program.
    pub(super) fn of_machine(&self, machine: &Machine<'_>) -> Option<(Vec<String>, Files)> {
        let machine = self.machine(&machine.board.name)?;
        let mut brokers = vec![machine];
        let mut names = Vec::new();
        let mut programs = Vec::new();
        for program in machine.board.programs.iter().filter(|program| program.setup.is_built_in()) {
            let Some(targets) = self.targets(machine, program) else { continue };
            let mut keys = self.keys(program, targets[0]);
            for (key, target) in ["address", "second_address"].into_iter().zip(&targets) {
                if key == "second_address" || target.board.name != machine.board.name {
                    keys.insert(
                        key.to_owned(),
                        self.address(target, Some(machine)).to_string().into(),
                    );
                }
                if brokers.iter().all(|broker| broker.board.name != target.board.name) {
                    brokers.push(target);
                }
            }
            names.push(program.name.clone());
            programs.push(keys);
        }
        if programs.is_empty() {
            return None;
        }
        let programs = BTreeMap::from([(machine.board.name.as_str(), programs)]);
        Some((names, self.files(&machine.board.title, &brokers, Some(machine), programs)))
    }

    /// The files of a system with all brokers, and with a copy of each display; none if there is no
    /// display.
    pub(super) fn for_watching(&self) -> Option<Files> {
        let mut displays: BTreeMap<&str, Vec<Table>> = BTreeMap::new();
        for board in self.boards {
            let Some(machine) = self.machine(&board.name) else { continue };
            for program in board.programs.iter().filter(|program| is_display(program)) {
                let Some(targets) = self.targets(machine, program) else { continue };
                let keys = self.keys_of_watcher(program, targets[0]);
                displays.entry(&targets[0].board.name).or_default().push(keys);
            }
        }
        if displays.is_empty() {
            return None;
        }
        let brokers: Vec<_> = self.machines.iter().map(|(machine, _)| *machine).collect();
        Some(self.files("The real machines", &brokers, None, displays))
    }

    fn machine(&self, board: &str) -> Option<&'a Machine<'a>> {
        self.machines
            .iter()
            .map(|(machine, _)| *machine)
            .find(|machine| machine.board.name == board)
    }

    fn targets(&self, from: &'a Machine<'a>, program: &Program) -> Option<Vec<&'a Machine<'a>>> {
        let machines: Vec<_> = self.machines.iter().map(|(machine, _)| *machine).collect();
        targets(&machines, from, program)
    }

    /// Where a client on the machine `from` reaches a broker. `localhost` works while the network
    /// is down, and a new certificate has that name, too.
    fn address(&self, broker: &Machine<'_>, from: Option<&Machine<'_>>) -> Address {
        let address = broker.main_address();
        let is_same_machine = from.is_some_and(|from| from.board.name == broker.board.name);
        let bound = broker.config.listeners.first().and_then(|first| first.bind_address.as_deref());
        let has_own_certificate = broker.gets_tls && self.writer.security.tls == Tls::Own;
        if is_same_machine && bound.is_none_or(is_loopback) && !has_own_certificate {
            Address { host: "localhost".to_owned(), ..address }
        } else {
            address
        }
    }

    /// The `[[board.program]]` table of a program that connects to the real `broker`.
    fn keys(&self, program: &Program, broker: &Machine<'_>) -> Table {
        let mut keys: Table = program.setup.written_keys().collect();
        keys.insert("name".to_owned(), program.name.as_str().into());
        keys.insert("kind".to_owned(), program.setup.kind.name.into());
        keys.extend(self.writer.heartbeats.keys(program));
        if let Some(limit) = program.link.answer_within {
            keys.insert("answer_within".to_owned(), limit.as_secs_f64().into());
        }
        self.add_login(
            &mut keys,
            program,
            broker,
            program.link.username.as_ref().unwrap_or(&program.name),
        );
        keys
    }

    /// The table of a display's copy on the laptop. It has a client id of its own, and a clean
    /// session, so that the broker queues nothing for a laptop that is gone.
    fn keys_of_watcher(&self, display: &Program, broker: &Machine<'_>) -> Table {
        let written: Table = display.setup.written_keys().collect();
        let mut keys = sensors::preset::defaults(display.setup.kind.name, written.get("sensors"));
        keys.extend(written);
        let id = format!("{}_watcher", display.setup.facts.session.client_id);
        if is_plain_client(display) {
            // Its name is its client id.
            keys.insert("name".to_owned(), id.into());
            keys.insert("kind".to_owned(), CLIENT.name.into());
        } else {
            keys.insert("name".to_owned(), display.name.as_str().into());
            keys.insert("kind".to_owned(), SENSORS.name.into());
            keys.insert("client_id".to_owned(), id.into());
        }
        keys.extend(self.writer.heartbeats.keys(display));
        keys.insert("clean_session".to_owned(), true.into());
        self.add_login(&mut keys, display, broker, &format!("{}_owner", broker.board.name));
        keys
    }

    /// Adds the login of `user` if the broker gets passwords, or else the one that the program has
    /// in the lab.
    fn add_login(&self, keys: &mut Table, program: &Program, broker: &Machine<'_>, user: &str) {
        let users = self.writer.users.get(broker.board.name.as_str());
        let (user, password) = match users.and_then(|users| users.get_key_value(user)) {
            Some((user, password)) => (Some(user), Some(password)),
            None => (program.link.username.as_ref(), program.link.password.as_ref()),
        };
        for (key, value) in [("username", user), ("password", password)] {
            if let Some(value) = value {
                keys.insert(key.to_owned(), value.as_str().into());
            }
        }
    }

    /// The files of a scenario with these external brokers. It runs on the machine `from`, or else
    /// on the laptop. `programs` has the tables of the programs by their boards.
    fn files(
        &self,
        title: &str,
        brokers: &[&Machine<'_>],
        from: Option<&Machine<'_>>,
        mut programs: BTreeMap<&str, Vec<Table>>,
    ) -> Files {
        let security = self.writer.security;
        let mut files = Files::new();
        let mut text = format!("title = {}\n", Value::from(title));
        for broker in brokers {
            let name = broker.board.name.as_str();
            let mut keys = vec![
                ("name", name.to_owned()),
                ("title", broker.board.title.clone()),
                ("engine", "remote".to_owned()),
                ("address", self.address(broker, from).to_string()),
            ];
            let cafile = match (&security.authority, security.tls) {
                _ if !broker.gets_tls => None,
                (Some(authority), Tls::New) => {
                    files.insert(TLS_FILES[0].to_owned(), authority.certificate.clone());
                    Some(TLS_FILES[0].to_owned())
                }
                _ => Some(security.tls_paths(&from.unwrap_or(broker).board.name)[0].clone()),
            };
            if let Some(cafile) = &cafile {
                keys.push(("cafile", cafile.clone()));
            }
            if let Some(conf) = self.bridges(broker, cafile.as_deref()) {
                files.insert(format!("{name}.conf"), conf);
                keys.push(("conf", format!("{name}.conf")));
            }
            text += "\n[[board]]\n";
            text.extend(
                keys.into_iter().map(|(key, value)| format!("{key} = {}\n", Value::from(value))),
            );
            for program in programs.remove(name).unwrap_or_default() {
                text += "\n[[board.program]]\n";
                text.extend(program.iter().map(|(key, value)| format!("{key} = {value}\n")));
            }
        }
        files.insert(SCENARIO_FILE.to_owned(), text);
        files
    }

    /// A config file that describes the bridges of a real broker; none if it has no bridge.
    fn bridges(&self, broker: &Machine<'_>, cafile: Option<&str>) -> Option<String> {
        let (_, files) =
            self.machines.iter().find(|(machine, _)| machine.board.name == broker.board.name)?;
        let real = Document::new(files.get("mosquitto.conf")?);
        let mut lines = String::new();
        for entry in real.entries() {
            if BRIDGE_OPTIONS.contains(&entry.name()) {
                lines += &format!("{}\n", entry.line.text);
            } else if entry.name() == "bridge_cafile" {
                // Without this line, `twinboard check` would say that the bridge lacks TLS.
                lines += &format!("{}\n", entry.with_value(cafile.unwrap_or(entry.text())));
            }
        }
        if lines.is_empty() {
            return None;
        }
        let port = broker.config.ports()[0];
        Some(format!(
            "# No broker runs with this file. It tells Twinboard which bridges the real broker has.\n\
             listener {port} 127.0.0.1\nallow_anonymous true\n\n{lines}"
        ))
    }
}

/// The machines to which a program of the machine `from` connects; none if one of its addresses is
/// a balancer, or another port of the lab.
pub(super) fn targets<'a>(
    machines: &[&'a Machine<'a>],
    from: &'a Machine<'a>,
    program: &Program,
) -> Option<Vec<&'a Machine<'a>>> {
    let machine_at = |address: &Address| {
        let mut machines = machines.iter().copied();
        machines.find(|machine| address.is_loopback() && machine.config.ports()[0] == address.port)
    };
    let first = program.address.as_ref().map_or(Some(from), machine_at);
    [first].into_iter().chain(program.second_address.as_ref().map(machine_at)).collect()
}

/// Whether a program shows the sensors or the messages of others, and publishes nothing.
fn is_display(program: &Program) -> bool {
    let facts = &program.setup.facts;
    let shows = !program.setup.sensors.is_empty() || is_plain_client(program);
    // A member of a shared subscription would take messages away from the real ones.
    let takes_work = facts.subscribes.iter().any(|(filter, _)| filter.group().is_some());
    shows && facts.publishes.is_empty() && !takes_work
}

fn is_plain_client(program: &Program) -> bool {
    program.setup.kind.name == CLIENT.name
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::conf::builtin;
    use crate::files::folder::Folder;
    use crate::files::folder::security::Security;
    use crate::system::{NodeName, System};

    fn machine_files(system: &str, is_secure: bool) -> Files {
        let mut folder = Folder::builtin(system).expect("built in");
        let mut security = Security::default();
        security.has_passwords = is_secure;
        security.tls = if is_secure && cfg!(feature = "live") { Tls::New } else { Tls::None };
        folder.secure(security).expect("secrets");
        folder.all_machine_files()
    }

    fn open(files: &Files, folder: &str) -> Option<System> {
        let inside = files.iter().filter_map(|(name, text)| {
            Some((name.strip_prefix(&format!("machines/{folder}/"))?.to_owned(), text.clone()))
        });
        let folder = Folder::of("test", inside.collect());
        folder.files.get(SCENARIO_FILE)?;
        let opened = folder.open("host").unwrap_or_else(|error| panic!("{error}"));
        Some(System::new("test", opened).expect("a system"))
    }

    #[test]
    fn each_program_is_the_same_on_its_machine() {
        let mut count = 0;
        for name in builtin::NAMES {
            let lab = Folder::builtin(name).expect("built in").open("host").expect("no mistake");
            let files = machine_files(name, true);
            open(&files, "laptop");
            for board in &lab.scenario.boards {
                let Some(system) = open(&files, &format!("{}/programs", board.name)) else {
                    continue;
                };
                for (_, name, program) in system.programs() {
                    let in_lab = board.programs.iter().find(|in_lab| in_lab.name == name.as_str());
                    let in_lab = &in_lab.expect("a program of this board").setup;
                    let keys = program.setup.written_keys();
                    let keys = keys
                        .filter(|(key, _)| !key.starts_with("heartbeat") && key != "confirmed_by");
                    assert!(keys.eq(in_lab.written_keys()), "{name}");
                    assert_eq!(program.setup.facts, in_lab.facts);
                    assert_eq!(program.setup.kind.name, in_lab.kind.name);
                    assert_eq!(program.setup.sends_text, in_lab.sends_text);
                    assert!(!system.remote_targets(program).is_empty(), "{name}");
                    count += 1;
                }
            }
        }
        assert!(count > 15, "{count}");
    }

    #[test]
    fn the_machines_and_the_laptop_get_the_edited_sensors_and_switches() {
        let mut folder = Folder::builtin("dual-board").expect("built in");
        folder.add_preset_sensor("card1_monitor", |_| false).expect("added");
        folder.rename_preset_sensor("card1_monitor", 3, "pump").expect("renamed");
        for program in ["card1_monitor", "card2_monitor", "global_display"] {
            folder.set_program_key(program, "qos", 1.into()).expect("set");
        }
        let files = folder.all_machine_files();
        for machine in ["board1/programs", "board2/programs", "laptop"] {
            for (.., program) in open(&files, machine).expect("a scenario").programs() {
                let pump = &program.setup.sensors[3];
                assert_eq!((pump.name.as_str(), &*pump.key), ("pump", "sensor_7"));
                assert!(
                    program.setup.sensor_topics.iter().all(|it| it.has(3) && it.qos.level() == 1)
                );
            }
        }
    }

    #[test]
    fn a_machine_has_only_the_secrets_that_it_needs() {
        let files = machine_files("dual-board", true);
        let mut holders = BTreeMap::new();
        for login in files["machines/logins.txt"].lines().skip(1) {
            let [_, user, password] = login.split('\t').collect::<Vec<_>>()[..] else {
                panic!("{login}")
            };
            let names = files
                .iter()
                .filter(|(_, text)| text.contains(password))
                .map(|(name, _)| name.as_str());
            holders.insert(
                user,
                names.filter(|name| !name.ends_with("logins.txt")).collect::<Vec<_>>(),
            );
        }
        let expected = [
            ("board1_owner", vec![]),
            ("board2_owner", vec!["machines/laptop/scenario.toml"]),
            ("bridge_to_broker1", vec!["machines/board2/mosquitto.conf"]),
            ("card1_monitor", vec!["machines/board1/programs/scenario.toml"]),
            ("card2_monitor", vec!["machines/board2/programs/scenario.toml"]),
            ("global_display", vec!["machines/board2/programs/scenario.toml"]),
        ];
        assert_eq!(holders, expected.into());
    }

    #[test]
    fn the_watcher_has_its_own_client_id_and_leaves_no_session() {
        let system = open(&machine_files("dual-board", false), "laptop").expect("a system");
        let [(_, _, display)] = system.programs().collect::<Vec<_>>()[..] else {
            panic!("one program")
        };
        let session = &display.setup.facts.session;
        assert_eq!(
            (session.client_id.as_str(), session.clean_session),
            ("global_display_watcher", true)
        );
        assert_eq!(system.remote_targets(display)[0].to_string(), "board2.local:1883");
        let bridge = &system.hosts[1].broker().expect("a broker").bridges[0];
        assert_eq!(bridge.remote, Some(NodeName::new("board1")));
        assert!(system.findings.is_empty(), "{:?}", system.findings);
    }
}
