//! A message loops through three live brokers. The verdict reports the loop, the world still
//! executes commands, and a fuse cuts a bridge.

use std::fmt::Write;
use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::common::client::Client;
use crate::common::live;
use twinboard_configuration::conf::scenario::BreachKind;
use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::system::System;
use twinboard_configuration::system::{CableName, Command};
use twinboard_execution::world::snapshot::{BridgeState, CableState};
use twinboard_execution::world::{RunningWorld, Snapshot};
use twinboard_messaging::cable::CableCommand;
use twinboard_messaging::mqtt::QoS;

/// The longest wait for something that must happen.
const TIMEOUT: Duration = Duration::from_secs(30);
const BOARDS: [&str; 3] = ["north", "east", "west"];
const BRIDGES: [&str; 3] = ["to_east", "to_west", "to_north"];

/// The three brokers of `tests/fixtures/triangle`, without programs.
struct Triangle {
    live: RunningWorld,
    newest: Arc<Snapshot>,
}

impl Triangle {
    /// Starts the brokers, and waits until all bridges are connected.
    fn start(folder: &Path, fuse: &str) -> Self {
        let files = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/triangle");
        let mut scenario = format!("title = 'Triangle'\n{fuse}\n");
        for board in BOARDS {
            let conf = format!("{board}.conf");
            std::fs::copy(files.join(&conf), folder.join(&conf)).expect("a file");
            writeln!(scenario, "[[board]]\nname = '{board}'\nconf = '{conf}'")
                .expect("writing to a string succeeds");
        }
        std::fs::write(folder.join("scenario.toml"), scenario).expect("a file");
        let opened = Folder::read(folder).expect("a folder").open("host").expect("a scenario");
        let system = System::new("triangle", opened).expect("a valid system");
        let live = live::start(system, &folder.join("data"));
        let newest = live.snapshots.recv_timeout(TIMEOUT).expect("a first snapshot");
        let mut triangle = Self { live, newest };
        triangle.wait_until("all bridges are connected", |snapshot| {
            let mut bridges = snapshot.brokers().flat_map(|(_, broker)| &broker.bridges);
            bridges.all(|bridge| matches!(bridge.state, BridgeState::Connected { .. }))
        });
        triangle
    }

    fn wait_until(&mut self, what: &str, holds: impl Fn(&Snapshot) -> bool) {
        let until = Instant::now() + TIMEOUT;
        while !holds(&self.newest) {
            let left = until.saturating_duration_since(Instant::now());
            match self.live.snapshots.recv_timeout(left) {
                Ok(newer) => self.newest = newer,
                Err(error) => {
                    panic!("waited for: {what}: {error}; {:#?}", self.newest.verdict.breaches)
                }
            }
        }
    }

    /// Publishes one message from a client.
    fn publish(&self) {
        let mut client = Client::new("outside", true);
        let address =
            (Ipv4Addr::LOCALHOST, self.newest.hosts[0].broker().expect("a broker").port).into();
        client.connect(address).expect("a broker");
        client.publish("sensors/x", "1", QoS::AtLeastOnce, false).expect("a broker");
    }

    /// Waits until the verdict has a loop, and returns its description.
    fn wait_for_loop(&mut self) -> String {
        let description = |snapshot: &Snapshot| {
            let mut breaches = snapshot.verdict.breaches.iter();
            breaches
                .find(|breach| breach.kind == BreachKind::Loop)
                .map(|breach| breach.description.clone())
        };
        self.wait_until("the verdict has a loop", |snapshot| description(snapshot).is_some());
        description(&self.newest).expect("a loop")
    }

    /// Executes a command on a cable.
    fn apply(&mut self, cable: &str, command: CableCommand) {
        let before = self.newest.commands_done;
        let command = Command::Cable { cable: CableName::new(cable), command };
        self.live.requests.send(command.into()).expect("the world runs");
        self.wait_until("the command is executed", |snapshot| snapshot.commands_done > before);
        assert_eq!(self.newest.last_error, None);
    }
}

/// The bridges whose cables are cut.
fn cut(snapshot: &Snapshot) -> Vec<&str> {
    let cut = snapshot.cables.iter().filter(|cable| cable.state != CableState::Whole);
    cut.map(|cable| cable.name.as_str()).collect()
}

#[test]
fn a_looping_message_is_reported_and_commands_still_work() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut triangle = Triangle::start(folder.path(), "");
    triangle.publish();
    let description = triangle.wait_for_loop();
    assert!(
        description.starts_with("`sensors/x` is in a loop: messages on it came back to "),
        "{description}"
    );
    // There are several loops: a broker also returns messages to a bridge with `try_private false`.
    // Each of them is reported with its rules.
    let has_rules = description.contains("its path is ") && description.contains(" --(topic ");
    assert!(has_rules, "{description}");
    triangle.wait_until("a bridge is cut", |snapshot| !cut(snapshot).is_empty());
    let note = triangle.newest.found_loop.clone().expect("a note");
    assert!(note.ends_with("sensors/x came back 20 times"), "{note}");
    for bridge in BRIDGES {
        triangle.apply(bridge, CableCommand::cut());
    }
    triangle.live.end();
}

#[test]
fn a_fuse_cuts_a_bridge_of_the_loop() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut triangle = Triangle::start(folder.path(), "fuse = 5");
    triangle.publish();
    triangle.wait_until("a bridge is cut", |snapshot| !cut(snapshot).is_empty());
    let (first, description) = (cut(&triangle.newest)[0].to_owned(), triangle.wait_for_loop());
    assert!(BRIDGES.contains(&first.as_str()), "{first}");
    assert!(description.contains("`sensors/x` is in a loop"), "{description}");
    triangle.live.end();
}
