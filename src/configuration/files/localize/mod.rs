//! Makes a scenario that the lab can run from the user's own config files. It has a board for each
//! broker and for each other host that a bridge leads to.
//!
//! ```text
//! east.conf                    east        127.0.0.1:1883
//! west/mosquitto.conf    -->   west        127.0.0.1:1884
//!   address hub.example.org    hub         127.0.0.1:1885, simulated
//! ```
//!
//! The copies of the files have other ports and addresses, so that all brokers run on this machine
//! and no bridge leaves it. Passwords, ACLs and certificates stay, if their files are here.
//! `probes.rs` adds test clients, and `merge.rs` carries later edits back to the user's files.

pub(crate) mod conf_copy;
pub(crate) mod merge;
pub(crate) mod originals;
pub(crate) mod probes;

use std::collections::{BTreeMap, BTreeSet};

use toml_edit::{DocumentMut, Item};

use self::conf_copy::ConfCopy;
pub(crate) use self::conf_copy::free_port;
use twinboard_messaging::broker::settings::StartType;
use twinboard_messaging::broker::{Address, service};
use twinboard_messaging::text::counted;

use self::originals::Originals;
use self::probes::Probes;
use crate::conf::Mistake;
use crate::conf::error::MistakeKind;
use crate::conf::mosquitto::Config;
use crate::conf::mosquitto::{BECAUSE, Document, bridge_address};
use crate::conf::reach::Login;
use crate::conf::scenario::Condition;
use crate::conf::scenario::SCENARIO_FILE;
use crate::conf::scenario::builder::{NewBoard, ScenarioBuilder};
use crate::conf::secrets::is_distinctive;
use crate::files::discover::names::{plain, unique};
use crate::files::discover::{Project, listed};

/// The last sentence of the description.
const ABOUT: &str = "Twinboard runs copies of your config files. No bridge connects to another \
    machine. The brokers save and drop messages as mosquitto does.";

/// The brokers outside the folder to which bridges lead, each with its new port.
type Outside = BTreeMap<Address, u16>;

/// The user's project, adapted to this machine.
pub(crate) struct Localized {
    /// The copies of the files and a `scenario.toml` for them, by their names.
    pub files: BTreeMap<String, String>,
    pub originals: Originals,
    /// How the copies differ from the user's files, in a few words each.
    pub differences: Vec<String>,
}

/// Copies the config files of a project, and writes a scenario with this name for them.
pub(crate) fn with_scenario(name: &str, project: &Project) -> Localized {
    let mut taken = BTreeSet::new();
    let mut copies: Vec<_> =
        project.brokers.iter().map(|broker| ConfCopy::new(broker, &mut taken)).collect();
    let outside = move_addresses(project, &mut copies, &mut taken);
    let mut titles: Vec<_> = copies.iter().map(|copy| copy.name.clone()).collect();
    let mut names: BTreeSet<_> = titles.iter().cloned().collect();
    for (address, port) in &outside {
        let shown = shown_address(address, &outside);
        // A board's name goes into links and traces, and a value from `.env` must not.
        let is_from_variable = project.variable_values().any(|value| {
            is_distinctive(value)
                && address.to_string().to_lowercase().contains(&value.to_lowercase())
        });
        let name = if is_from_variable { "remote".to_owned() } else { plain(&shown) };
        let name = unique(name, |name| names.contains(name));
        copies.push(ConfCopy::of_text(
            &name,
            &format!("listener {port} 127.0.0.1\nallow_anonymous true\npersistence true\n"),
        ));
        titles.push(format!("{shown} (simulated)"));
        names.insert(name);
    }
    let bridges = name_bridges(&mut copies, names);
    let confs: Vec<_> = copies.iter().map(|copy| copy.read().0).collect();
    imitate_real_brokers(project, &mut copies, &outside);
    let probes = Probes::new(&confs, project.brokers.len());
    for client in &probes.logins {
        client.add_login(&mut copies[client.board]);
    }
    let description = description(project, &copies, &outside, &probes);
    let differences = differences(project, &copies, &outside, &probes);
    let originals = Originals::new(project, &copies, &outside);
    let mut boards = Vec::new();
    let mut files = BTreeMap::new();
    for (at, (copy, title)) in copies.into_iter().zip(titles).enumerate() {
        let programs = probes.programs.get(&at).cloned().unwrap_or_default();
        let board = NewBoard { title: Some(title), programs, ..NewBoard::new(&copy.name) };
        files.insert(board.conf.clone(), copy.document.to_string());
        files.extend(copy.files);
        boards.push(board);
    }
    let title = name.to_owned();
    let steps = probes.steps();
    let expectations = bridges.into_iter().map(Condition::Connected).collect();
    let windows = probes.has_cards;
    let scenario = ScenarioBuilder { title, description, windows, boards, steps, expectations };
    files.insert(SCENARIO_FILE.to_owned(), scenario.text());
    Localized { files, originals, differences }
}

/// Adds the options that make each copy behave like mosquitto, or like the public service that it
/// simulates.
fn imitate_real_brokers(project: &Project, copies: &mut [ConfCopy], outside: &Outside) {
    let (in_project, simulated) = copies.split_at_mut(project.brokers.len());
    for (copy, address) in simulated.iter_mut().zip(outside.keys()) {
        copy.document.append(service_limits(address, project, in_project));
    }
    for (copy, broker) in in_project.iter_mut().zip(&project.brokers) {
        if broker.is_mosquitto() {
            let value = if broker.conf.is_before_2_1() { "2.0" } else { "true" };
            copy.document.append([format!("like_mosquitto {value}")]);
        }
    }
}

/// Lets all bridges lead to this machine. Returns the addresses that belong to no broker of the
/// project, each with a port that was not `taken`.
fn move_addresses(
    project: &Project,
    copies: &mut [ConfCopy],
    taken: &mut BTreeSet<u16>,
) -> Outside {
    let mut outside = Outside::new();
    for (at, broker) in project.brokers.iter().enumerate() {
        let mut document = std::mem::take(&mut copies[at].document);
        let mut moved = |index: usize, word: &str| {
            // In `address hub 1883`, no host answers to the second word.
            if index > 0 && word.parse::<u16>().is_ok() {
                return None;
            }
            let address = bridge_address(word)?;
            let port = match broker.lead(&address).broker() {
                Some((to, port)) => copies[to].port_for_bridge(port),
                None => *outside
                    .entry(address)
                    .or_insert_with_key(|address| free_port(address.port, taken)),
            };
            Some(format!("127.0.0.1:{port}"))
        };
        document.edit(|entry| {
            if !matches!(entry.name(), "address" | "standby" | "standby_of") {
                return None;
            }
            Some(vec![entry.with_words(|index, word| Some(moved(index, word).unwrap_or_default()))])
        });
        copies[at].document = document;
    }
    outside
}

/// The lines of a simulated broker that has the limits of a public service, for the bridges that
/// lead there.
fn service_limits(address: &Address, project: &Project, copies: &[ConfCopy]) -> Vec<String> {
    let mut lines = Vec::new();
    for (broker, copy) in project.brokers.iter().zip(copies) {
        let bridges = broker.conf.settings.bridges.iter().zip(&broker.conf.lines.bridges);
        for (real, real_lines) in bridges.filter(|(real, _)| real.addresses.contains(address)) {
            let Some(service) = service::of_bridge(address, &real.rules) else { continue };
            // In the copy, the bridge may have another name, and so another client id.
            let (conf, _) = copy.read();
            let line = copy.line_number(real_lines.connection);
            let index = conf.lines.bridges.iter().position(|lines| Some(lines.connection) == line);
            let Some(index) = index else { continue };
            let client_id = &conf.settings.bridges[index].remote_clientid;
            if lines.is_empty() {
                lines.push(format!("service {}", service.id));
            }
            let has_login = real.remote_username.is_some();
            lines.push(match service.bridge_problem(address.port, real.tls.as_ref(), has_login) {
                Some(problem) => format!("service_client {client_id}{BECAUSE}{problem}"),
                None => format!("service_client {client_id}"),
            });
        }
    }
    lines
}

/// Removes from a scenario of [`with_scenario`] what it expects of bridges that no conf file has.
pub(crate) fn forget_removed_bridges(files: &mut BTreeMap<String, String>) {
    let documents: Vec<_> = files.values().map(|text| Document::new(text)).collect();
    let bridges: BTreeSet<_> = documents
        .iter()
        .flat_map(|document| document.all("connection"))
        .map(|entry| entry.word())
        .collect();
    let scenario = files.get(SCENARIO_FILE).and_then(|text| text.parse::<DocumentMut>().ok());
    let Some(mut scenario) = scenario else { return };
    let Some(expected) = scenario.get_mut("expect").and_then(Item::as_array_of_tables_mut) else {
        return;
    };
    let before = expected.len();
    expected.retain(|keys| {
        keys.get("connected").and_then(Item::as_str).is_none_or(|name| bridges.contains(name))
    });
    if expected.len() < before {
        files.insert(SCENARIO_FILE.to_owned(), scenario.to_string());
    }
}

/// The host of a broker outside the folder, with its port if there are several brokers at the host.
fn shown_address(address: &Address, outside: &Outside) -> String {
    let brokers = outside.keys().filter(|other| other.host == address.host);
    if brokers.count() > 1 { address.to_string() } else { address.host.clone() }
}

fn listed_hosts(outside: &Outside) -> String {
    listed(outside.keys().map(|broker| shown_address(broker, outside)))
}

/// Gives each bridge a name that no other bridge and no board has. `names` are those of the boards.
/// Returns the names of the bridges.
fn name_bridges(copies: &mut [ConfCopy], mut names: BTreeSet<String>) -> Vec<String> {
    let mut bridges = Vec::new();
    for copy in copies {
        copy.document.edit(|entry| {
            if entry.name() != "connection" {
                return None;
            }
            let old = entry.word();
            let name =
                if names.contains(old) { format!("{}_{old}", copy.name) } else { old.to_owned() };
            let name = unique(name, |name| names.contains(name));
            names.insert(name.clone());
            bridges.push(name.clone());
            if name == old { None } else { Some(vec![entry.with_value(&name)]) }
        });
    }
    bridges
}

/// A mistake with its file and line.
pub fn cause(mistake: &Mistake) -> String {
    format!(
        "{}:{}: {}",
        crate::conf::paths::name(mistake.file.as_ref()),
        mistake.line.unwrap_or(1),
        mistake.message
    )
}

/// How the lab differs from the real system, in a few words each, for the last line of a run.
fn differences(
    project: &Project,
    copies: &[ConfCopy],
    outside: &Outside,
    probes: &Probes<'_>,
) -> Vec<String> {
    let confs = || project.brokers.iter().map(|broker| &broker.conf);
    let left_out: usize = copies.iter().map(|copy| copy.left_out.len()).sum();
    let refuses_clients = |conf: &Config| {
        let needs_remote_access =
            conf.container().is_some() || (project.brokers.len() > 1 && conf.listeners.is_empty());
        conf.known_reach().iter().any(|port| {
            port.login == Login::Impossible || (needs_remote_access && !port.from_containers)
        })
    };
    let bridges = || confs().flat_map(|conf| &conf.settings.bridges);
    let mut all = vec!["all brokers on one machine".to_owned()];
    if left_out > 0 {
        all.push(format!("{} left out", counted(left_out, "line")));
    }
    if !outside.is_empty() {
        all.push(format!("a simulated broker for {}", listed_hosts(outside)));
    }
    if bridges().any(|bridge| bridge.tls.is_some()) {
        all.push("bridges without TLS".to_owned());
    }
    if bridges().any(|bridge| bridge.start == StartType::Lazy) {
        all.push("lazy bridges that connect at once".to_owned());
    }
    if confs().any(refuses_clients) {
        all.push("ports that accept clients which the real ports refuse".to_owned());
    }
    if !probes.logins.is_empty() {
        all.push("added logins".to_owned());
    }
    all
}

/// How the lab differs from the real system, a sentence in each line. The worst comes first.
fn description(
    project: &Project,
    copies: &[ConfCopy],
    outside: &Outside,
    probes: &Probes<'_>,
) -> String {
    let mut lines = Vec::new();
    for mistake in &project.mistakes {
        let file = crate::conf::paths::name(mistake.file.as_ref());
        lines.push(format!("Not used: {file}: {}.", mistake.sentence()));
    }
    for broker in &project.brokers {
        if let Some((mistake, doubt)) = broker.start_problem() {
            let unless = doubt.map_or_default(|doubt| format!(", unless {doubt}"));
            lines.push(format!(
                "The real broker `{}` would not start{unless}: {}.",
                broker.name,
                cause(mistake)
            ));
        }
        if broker.conf.notes.iter().any(|note| note.kind == MistakeKind::RefusesAll) {
            lines.push(format!(
                "Mosquitto refuses all clients with {}, which has no passwords and no \
                 `allow_anonymous true`: the copy accepts the lab's clients.",
                broker.relative()
            ));
        } else if broker.conf.reach().iter().all(|port| !port.from_machine && !port.from_containers)
        {
            lines.push(format!(
                "The real {} refuses all clients outside its container: it has no `listener` \
                 for them.",
                broker.name
            ));
        }
    }
    lines.extend(project.summary());
    if !outside.is_empty() {
        lines.push(format!("Simulated brokers take the place of {}.", listed_hosts(outside)));
    }
    for (copy, broker) in
        copies.iter().zip(&project.brokers).filter(|(copy, _)| !copy.left_out.is_empty())
    {
        lines.push(format!(
            "Left out of {}: {}.",
            broker.relative(),
            listed(copy.left_out.iter().cloned())
        ));
    }
    if !probes.logins.is_empty() {
        let clients = probes.logins.iter().map(|client| {
            client.like.as_ref().map_or(client.name.clone(), |user| {
                format!("{} (with the rights of {user})", client.name)
            })
        });
        lines.push(format!("The lab gives its own clients a login: {}.", listed(clients)));
    }
    if probes.programs.is_empty() {
        lines.push("No test message can be sent: the ACL lets no user publish.".to_owned());
    }
    lines.push(ABOUT.to_owned());
    lines.iter().map(twinboard_messaging::text::brief).collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use twinboard_messaging::broker::password::PasswordHash;

    use super::*;
    use crate::files::discover::UnclearAddress;
    use crate::files::folder::{CheckedScenario, Folder};
    use std::path::Path;

    /// The files of the scenario for these conf files, and the unclear addresses.
    fn copy(
        root: &Path,
        files: &[(&str, &str)],
        known: &str,
    ) -> (BTreeMap<String, String>, Vec<UnclearAddress>) {
        let files = files.iter().map(|(name, text)| ((*name).to_owned(), (*text).to_owned()));
        let known = known.split_whitespace().map(|known| known.parse().expect("an address"));
        let known: Vec<_> = known.collect();
        let files: BTreeMap<_, _> = files.collect();
        let folder = if root.exists() {
            for (name, text) in &files {
                std::fs::write(root.join(name), text).expect("a file");
            }
            let choices =
                crate::files::discover::Choices { addresses: known, variants: Vec::new() };
            Folder::read_choosing(root, &choices, "host")
        } else {
            Folder::from_files("field", &files, &known)
        };
        let folder = folder.expect("a scenario");
        (folder.files, folder.unclear_addresses.expect("no scenario of the user"))
    }

    fn open(files: BTreeMap<String, String>) -> CheckedScenario {
        Folder::of("field", files).open("host").unwrap_or_else(|error| panic!("{error}"))
    }

    /// The boards' names, the ports of their listeners, and the addresses of their bridges.
    fn check(files: &[(&str, &str)], known: &str, expected: &[(&str, &[u16], &[&str])]) {
        let opened = open(copy(Path::new("/nowhere"), files, known).0);
        let boards = opened.scenario.boards.iter().zip(&opened.confs).map(|(board, conf)| {
            let ports: Vec<_> = conf.listeners.iter().map(|listener| listener.port).collect();
            let bridges = conf.settings.bridges.iter();
            let addresses = bridges.flat_map(|bridge| &bridge.addresses).map(ToString::to_string);
            (board.name.clone(), ports, addresses.collect::<Vec<_>>())
        });
        let boards: Vec<_> = boards.collect();
        let expected: Vec<_> = expected
            .iter()
            .map(|(name, ports, bridges)| {
                let bridges = bridges.iter().map(|port| format!("127.0.0.1:{port}")).collect();
                ((*name).to_owned(), ports.to_vec(), bridges)
            })
            .collect();
        assert_eq!(boards, expected);
        let local = opened.confs.iter().flat_map(|conf| &conf.listeners);
        assert!(
            local.into_iter().all(|listener| listener.bind_address.as_deref() == Some("127.0.0.1"))
        );
    }

    const OPEN: &str = "listener 1883\nallow_anonymous true\n";

    #[test]
    fn brokers_with_the_same_port_are_joined_by_their_names() {
        let east = "port 1883\n\nconnection b\naddress west.example.org\ntopic # out 1\n\
                    connection c\naddress hub.example.org:8883 north\ntopic a in\n\
                    connection d\naddress hub.example.org:8884\ntopic a in\n";
        check(
            &[("east.conf", east), ("north/mosquitto.conf", OPEN), ("west.conf", OPEN)],
            "",
            &[
                ("east", &[1883], &["1885", "8883", "1884", "8884"]),
                ("north", &[1884], &[]),
                ("west", &[1885], &[]),
                ("hub_8883", &[8883], &[]),
                ("hub_8884", &[8884], &[]),
            ],
        );
    }

    #[test]
    fn a_bridge_with_the_topics_of_the_dual_board_gets_its_programs() {
        let (first, second) = ("card1_monitor", "card2_monitor global_display");
        for (rules, local, remote) in [
            ("topic sensors/card1 in 2\ntopic sensors/all out 2", second, first),
            ("topic sensors/all both\ntopic sensors/card1 both", second, first),
            ("topic sensors/card1 out 1\ntopic sensors/all in 1", first, second),
            (
                "topic sensors/card1 in 2\ntopic sensors/all out 2\ntopic log out",
                "card2_monitor global_display counter1",
                "card1_monitor tally1",
            ),
            ("topic sensors/card1 in 2", "tally1", "counter1"),
        ] {
            let conf = format!("listener 1884\nconnection b\naddress localhost:1883\n{rules}\n");
            let opened = open(copy(Path::new("/nowhere"), &[("bridge.conf", &conf)], "").0);
            let programs = opened.scenario.boards.iter().map(|board| {
                board.programs.iter().map(|it| it.name.as_str()).collect::<Vec<_>>().join(" ")
            });
            assert_eq!(programs.collect::<Vec<_>>(), [local, remote], "{rules}");
        }
    }

    #[test]
    fn the_only_broker_on_a_port_is_meant() {
        let bridge = "connection b\naddress 192.0.2.9:1884\ntopic # out 1\n";
        let two = "listener 1885\nlistener 1884 10.0.0.7\nlistener 1884 10.0.0.8\n";
        let files = [("a.conf", bridge), ("b.conf", two)];
        let (copies, _) = copy(Path::new("/nowhere"), &files, "");
        assert!(copies[SCENARIO_FILE].contains("192.0.2.9:1884 is assumed to be b."));
        let b: (&str, &[u16], &[&str]) = ("b", &[1885, 1884, 1886], &[]);
        check(&files, "", &[("a", &[1883], &["1884"]), b]);
        let outside = ("192_0_2_9", &[1887][..], &[][..]);
        check(&files, "192.0.2.9:1884=simulated", &[("a", &[1883], &["1887"]), b, outside]);
        // Both have a bridge to the same third machine.
        let edge = format!("{OPEN}connection b\naddress cloud.example.org\ntopic # out 1\n");
        let cloud = ("cloud", &[1885][..], &[][..]);
        let boards = [("a", &[1883][..], &["1885"][..]), ("b", &[1884], &["1885"]), cloud];
        check(&[("a.conf", &edge), ("b.conf", &edge)], "", &boards);
    }

    #[test]
    fn an_address_that_several_brokers_may_have_is_unclear() {
        let bridge = "connection b\naddress 10.0.0.7\ntopic # out 1\n";
        let files = [("a.conf", bridge), ("b.conf", OPEN), ("c.conf", OPEN)];
        let (copies, unclear) = copy(Path::new("/nowhere"), &files, "");
        assert_eq!((unclear[0].brokers.join(" "), unclear.len()), ("b c".to_owned(), 1));
        assert!(copies[SCENARIO_FILE].contains("`--address 10.0.0.7:1883=b`"));
        let b = ("b", &[1884][..], &[][..]);
        let c = ("c", &[1885][..], &[][..]);
        let outside = ("10_0_0_7", &[1886][..], &[][..]);
        check(&files, "", &[("a", &[1883], &["1886"]), b, c, outside]);
        check(&files, "10.0.0.7=c", &[("a", &[1883], &["1885"]), b, c]);
        let (_, unclear) = copy(Path::new("/nowhere"), &files, "10.0.0.7=simulated");
        assert_eq!(unclear, []);
        let known = ["10.0.0.7=d".parse().expect("an address")];
        let error = Folder::from_files("field", &BTreeMap::new(), &known);
        let error = error.expect_err("no such broker").to_string();
        assert!(error.starts_with("--address 10.0.0.7:1883=d: there is no broker `d`"), "{error}");
    }

    /// The bridge without a certificate is closed, the other one has the limits.
    #[test]
    fn a_simulated_broker_has_the_limits_of_the_service() {
        let aws = "connection aws\naddress x.iot.eu-west-1.amazonaws.com:8883\ntopic a out 1\n";
        let tls = "bridge_cafile a\nbridge_certfile b\nbridge_keyfile c\n";
        let files = [("a.conf", &*format!("{OPEN}{aws}{tls}")), ("b.conf", aws)];
        let opened = open(copy(Path::new("/nowhere"), &files, "").0);
        let service = opened.confs[2].settings.service.as_ref().expect("a service");
        let clients = service.clients.iter().map(|(id, why)| (id.as_str(), why.as_deref()));
        let expected = [("host.aws", None), ("host.b_aws", Some("it expects TLS on this port"))];
        assert_eq!(
            (service.service.id.as_str(), clients.collect::<Vec<_>>()),
            ("aws-iot-core", expected.to_vec())
        );
    }

    /// Machines often have the same names for their bridges, and brokers often those of bridges.
    #[test]
    fn bridges_have_different_names_and_client_ids() {
        let bridge = "connection hub\naddress hub.example.org\ntopic a\n";
        let files = [("a.conf", bridge), ("b.conf", bridge)];
        let opened = open(copy(Path::new("/nowhere"), &files, "").0);
        let bridges = opened.confs.iter().flat_map(|conf| &conf.settings.bridges);
        let names = bridges.map(|bridge| (bridge.name.as_str(), bridge.remote_clientid.as_str()));
        assert_eq!(names.collect::<Vec<_>>(), [("a_hub", "host.a_hub"), ("b_hub", "host.b_hub")]);
    }

    #[test]
    fn a_bridge_can_be_removed() {
        let one = "connection a\naddress x\ntopic a\n";
        let two = "connection b\naddress x\ntopic a\n";
        let (mut files, _) = copy(Path::new("/nowhere"), &[("m.conf", &format!("{one}{two}"))], "");
        let removed = files["m.conf"].split("connection b").next().expect("a text").to_owned();
        files.insert("m.conf".to_owned(), removed);
        Folder::of("field", files.clone()).open("host").expect_err("the scenario expects it");
        forget_removed_bridges(&mut files);
        assert!(files[SCENARIO_FILE].ends_with("connected = \"a\"\n"), "{}", files[SCENARIO_FILE]);
        open(files);
    }

    #[test]
    fn files_that_are_missing_are_left_out() {
        let text = "listener 8883\ncafile /etc/ca.crt\ncertfile /etc/a.crt\nkeyfile /etc/a.key\n\
                    require_certificate true\nallow_anonymous false\npassword_file /etc/pw\n\
                    include_dir /etc/x\nauth_opt_pg_password hidden\nauth_opt_b c\n";
        let (copies, _) = copy(Path::new("/nowhere"), &[("mosquitto.conf", text)], "");
        let scenario = &copies[SCENARIO_FILE];
        for missing in [
            "Left out of mosquitto.conf: auth_opt_… (not supported), ",
            "certfile /etc/a.crt (it is not on this computer)",
            "include_dir /etc/x (it is not on this computer)",
            "password_file /etc/pw (it is not on this computer).",
        ] {
            assert!(scenario.contains(missing), "{missing}: {scenario}");
        }
        assert!(!scenario.contains("hidden"));
        let opened = open(copies);
        assert!(opened.confs[0].settings.access.common.allow_anonymous);
        assert_eq!(opened.confs[0].listeners[0].transport.tls, None);
    }

    /// The files are beside the conf file, and not where it names them.
    #[test]
    fn files_that_are_here_are_used() {
        let root = tempfile::tempdir().expect("a folder");
        std::fs::create_dir_all(root.path().join("hub/certs")).expect("a folder");
        let user = format!("ann:{}\n", PasswordHash::quick(b"right"));
        for (name, text) in
            [("pw", &*user), ("certs/a.crt", ""), ("certs/a.key", "PRIVATE KEY-----"), ("acl", "")]
        {
            std::fs::write(root.path().join("hub").join(name), text).expect("a file");
        }
        // A comment in a certificate may have letters that are no UTF-8.
        std::fs::write(root.path().join("hub/certs/a.crt"), b"M\xFCller CERTIFICATE-----")
            .expect("a file");
        let text = "per_listener_settings true\nlistener 1\npassword_file /etc/mosquitto/pw\n\
                    acl_file acl\nlistener 2\ncertfile /etc/mosquitto/certs/a.crt\n\
                    keyfile /etc/mosquitto/certs/a.key\ncafile no\nrequire_certificate true\n";
        let (copies, _) = copy(root.path(), &[("hub/mosquitto.conf", text)], "");
        let opened = open(copies);
        let at = |port| {
            let access = opened.confs[0].settings.access.at(Some(port));
            (access.allow_anonymous, access.users.is_some(), access.acl.is_some())
        };
        assert_eq!((at(1), at(2)), ((false, true, true), (true, false, false)));
        let tls = opened.confs[0].listeners[1].transport.tls.as_ref().expect("TLS");
        assert_eq!(tls.certificate.chain, root.path().join("hub/certs/a.crt"));
        assert_eq!(tls.clients, None, "the authority is missing");
    }

    /// A bridge inside the lab shows no certificate.
    #[test]
    fn a_broker_that_knows_its_clients_by_certificates_accepts_bridges() {
        let text = "listener 1\npassword_file pw\nuse_subject_as_username true\nacl_file pw\n\
                    certfile a\nkeyfile b\ncafile c\nrequire_certificate true\n";
        let root = tempfile::tempdir().expect("a folder");
        std::fs::write(root.path().join("pw"), "").expect("a file");
        let opened = open(copy(root.path(), &[("a.conf", text)], "").0);
        let access = &opened.confs[0].settings.access.common;
        assert!(
            access.allow_anonymous && access.acl.is_none(),
            "the list has only names of certificates"
        );
    }

    #[test]
    fn an_included_folder_is_found_beside_the_file() {
        let root = tempfile::tempdir().expect("a folder");
        std::fs::create_dir(root.path().join("conf.d")).expect("a folder");
        std::fs::write(root.path().join("conf.d/a.conf"), "listener 1884\n").expect("a file");
        let (copies, _) = copy(root.path(), &[("a.conf", "include_dir /etc/x/conf.d\n")], "");
        assert!(copies["a.conf"].contains("listener 1884 127.0.0.1"), "{}", copies["a.conf"]);
    }
}
