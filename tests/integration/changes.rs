//! Nodes, cables and bridge rules that change while a system runs, in both worlds.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use crate::common::live;
use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::system::{CableName, Command, NodeName, System};
use twinboard_execution::trace::Event;
use twinboard_execution::trace::fact::Fact;
use twinboard_execution::world::snapshot::{BridgeState, RunState};
use twinboard_execution::world::{RunningWorld, Snapshot, sim};
use twinboard_messaging::cable::CableCommand;
use twinboard_messaging::program::{ConnectionState, SensorName};

const BEFORE: &str = r#"
title = "Before"

[[board]]
name = "one"
conf = "one.conf"
program = [
    { name = "counter", kind = "counter", rate = 0 },
    { name = "old", kind = "tally" },
]

[[board]]
name = "two"
conf = "two.conf"
program = [{ name = "tally", kind = "tally" }]
"#;

/// The counter is as before. `old` and `tally` are gone, and there is a board more.
const AFTER: &str = r#"
title = "After"

[[board]]
name = "one"
conf = "one.conf"
program = [{ name = "counter", kind = "counter", rate = 0 }]

[[board]]
name = "two"
conf = "two.conf"

[[board]]
name = "three"
program = [{ name = "new", kind = "tally", address = "localhost:1884" }]
"#;

fn system(folder: &Path, scenario: &str, rule: &str) -> Arc<System> {
    let bridge = format!(
        "listener 1884\nallow_anonymous true\nconnection up\naddress localhost:1883\n\
         notifications false\n{rule}\n"
    );
    let one = "listener 1883\nallow_anonymous true\n";
    for (name, text) in [("one.conf", one), ("two.conf", &bridge), ("scenario.toml", scenario)] {
        std::fs::write(folder.join(name), text).expect("a file");
    }
    let opened = Folder::read(folder).expect("a folder").open("lab").expect("a valid scenario");
    Arc::new(System::new("changes", opened).expect("a valid system"))
}

trait World {
    fn execute(&mut self, command: Command);
    /// The next snapshot.
    fn next(&mut self) -> Arc<Snapshot>;

    fn wait_until(&mut self, what: &str, holds: impl Fn(&Snapshot) -> bool) -> Arc<Snapshot> {
        for _ in 0..10_000 {
            let snapshot = self.next();
            if holds(&snapshot) {
                return snapshot;
            }
        }
        panic!("waited for: {what}");
    }
}

impl World for RunningWorld {
    fn execute(&mut self, command: Command) {
        self.requests.send(command.into()).expect("it runs");
    }

    fn next(&mut self) -> Arc<Snapshot> {
        self.snapshots.recv_timeout(Duration::from_secs(30)).expect("a new snapshot")
    }
}

impl World for sim::World {
    fn execute(&mut self, command: Command) {
        sim::World::execute(self, command);
    }

    fn next(&mut self) -> Arc<Snapshot> {
        self.run_until(self.now() + Duration::from_millis(50));
        Arc::new(self.snapshot())
    }
}

fn online_since(snapshot: &Snapshot, program: &str) -> Option<Duration> {
    match snapshot.program(&NodeName::new(program))?.1.state.connection {
        ConnectionState::Online { since, .. } => Some(since),
        ConnectionState::Offline { .. } => None,
    }
}

fn is_bridge_connected(snapshot: &Snapshot) -> bool {
    let mut brokers = snapshot.brokers();
    brokers.any(|(_, broker)| {
        broker.bridges.iter().any(|bridge| matches!(bridge.state, BridgeState::Connected { .. }))
    })
}

/// A world reads no files.
fn change_to(system: Arc<System>) -> Command {
    Command::ChangeSystem(system, Arc::new(Folder::of("changed", BTreeMap::new())))
}

fn received(snapshot: &Snapshot, tally: &str) -> Option<u64> {
    snapshot.program(&NodeName::new(tally))?.1.state.shown.number("received")
}

fn check(world: &mut impl World, after: Arc<System>) {
    let names = ["counter", "old", "tally"];
    let before = world.wait_until("all programs are online", |snapshot| {
        names.iter().all(|name| online_since(snapshot, name).is_some())
            && is_bridge_connected(snapshot)
    });
    world.execute(change_to(after));
    let changed = world.wait_until("the new system runs", |snapshot| {
        snapshot.system.title == "After"
            && online_since(snapshot, "new").is_some()
            && is_bridge_connected(snapshot)
    });
    assert_eq!(changed.last_error, None);
    assert_eq!(online_since(&changed, "counter"), online_since(&before, "counter"));
    for gone in ["old", "tally"] {
        assert!(changed.program(&NodeName::new(gone)).is_none(), "{gone}");
        assert!(changed.cables.iter().all(|cable| cable.name.as_str() != gone), "{gone}");
    }
    assert!(changed.brokers().all(|(_, broker)| broker.run == RunState::Running));

    // With the old rule, the numbers stayed at board one.
    world.execute(Command::Publish { program: NodeName::new("counter"), count: 5 });
    let crossed = world.wait_until("the numbers cross the bridge", |snapshot| {
        received(snapshot, "new") == Some(5)
    });
    world.execute(Command::Judge);
    let judged =
        world.wait_until("a verdict", |snapshot| snapshot.commands_done > crossed.commands_done);
    assert!(judged.verdict.breaches.is_empty(), "{:#?}", judged.verdict.breaches);
    assert_eq!(judged.verdict.counts.bridged, 5);
}

#[test]
fn only_changed_nodes_restart() {
    let folder = tempfile::tempdir().expect("a folder");
    let before = system(folder.path(), BEFORE, "topic other in 2");
    let after = system(folder.path(), AFTER, "topic count in 2");

    let mut simulated = sim::World::new(Arc::clone(&before), 1).expect("it can be simulated");
    check(&mut simulated, Arc::clone(&after));

    let data = tempfile::tempdir().expect("a folder");
    let mut live = live::start((*before).clone(), data.path());
    check(&mut live, after);
    live.end();
}

/// Brokers start again when their rules change. A bridge then sends all retained messages again, and a broker
/// without persistence has lost its sessions. That breaks no promise.
#[test]
fn a_changed_rule_of_a_bridge_breaks_no_promise() {
    let folder = Folder::builtin("dual-board").expect("a built-in scenario");
    let system = |new: &str, persistent: bool| {
        let mut folder = folder.clone();
        for text in folder.files.values_mut() {
            *text = text.replace("topic sensors/all out 2", new);
            if !persistent {
                *text = text.replace("persistence true", "persistence false");
            }
        }
        let opened = folder.open("lab").expect("a valid scenario");
        Arc::new(System::new("dual-board", opened).expect("a valid system"))
    };
    let is_ready = |snapshot: &Snapshot| {
        is_bridge_connected(snapshot)
            && snapshot.programs().all(|(_, program)| {
                matches!(program.state.connection, ConnectionState::Online { .. })
            })
    };
    let old = "topic sensors/all out 2";
    let check = |new: &str, seed: u64, persistent: bool| {
        let mut world =
            sim::World::new(system(old, persistent), seed).expect("it can be simulated");
        world.wait_until("all are online", is_ready);
        for rule in [new, old] {
            world.run_until(world.now() + Duration::from_secs(5));
            // This message waits while the rules change.
            let cable = CableName::new("bridge_to_broker1");
            world.execute(Command::Cable { cable: cable.clone(), command: CableCommand::cut() });
            world.execute(Command::Toggle {
                program: NodeName::new("card2_monitor"),
                sensor: SensorName::from(5),
            });
            world.run_until(world.now() + Duration::from_secs(1));
            world.execute(change_to(system(rule, persistent)));
            world.execute(Command::Cable { cable, command: CableCommand::Mend });
            world.run_until(world.now() + Duration::from_secs(20));
            world.execute(Command::Judge);
            let verdict = world.snapshot().verdict.clone();
            assert!(verdict.breaches.is_empty(), "{new}, {rule}: {:#?}", verdict.breaches);
        }
    };
    check("topic sensors/# out 2", 1, true);
    check("topic sensors/# both 2", 3, true);
    check("topic # out 2", 3, true);
    check("topic # out 2", 1, false);
    check("topic sensors/all out 2 \"\" new/", 1, true);
}

/// The facts about expired waits, after these replacements in the config file of board 1.
fn expired_waits(replacements: &[(&str, &str)]) -> Vec<String> {
    let system = |replacements: &[(&str, &str)]| {
        let mut folder = Folder::builtin("dual-board").expect("a built-in scenario");
        let text = folder.files.get_mut("board1.conf").expect("a config file");
        for (old, new) in replacements {
            *text = text.replace(old, new);
        }
        let opened = folder.open("lab").expect("a valid scenario");
        Arc::new(System::new("dual-board", opened).expect("a valid system"))
    };
    let mut world = sim::World::new(system(&[]), 1).expect("it can be simulated");
    world.run_until(Duration::from_secs(5));
    world.execute(change_to(system(replacements)));
    let mut facts = Vec::new();
    for entry in world.snapshot().entries.iter() {
        if let Event::Fact(fact) = &entry.event
            && let Fact::EditWaitExpired { .. } = &**fact
        {
            facts.push(serde_json::to_string(fact).expect("JSON"));
        }
    }
    facts
}

#[test]
fn an_edit_records_a_wait_only_if_it_expires() {
    let without_disk = ("persistence true", "persistence false");
    assert_eq!(expired_waits(&[without_disk]), [""; 0]);

    let refuses_bridge = ("allow_anonymous true", "allow_anonymous false");
    let facts = expired_waits(&[without_disk, refuses_bridge]);
    let of_bridge = r#"{"edit_wait_expired":{"awaited":"bridges","timeout_ms":7000}}"#;
    assert_eq!(facts.first().map(String::as_str), Some(of_bridge));
}

#[test]
fn a_bridge_that_is_removed_leaves_no_session() {
    let folder = tempfile::tempdir().expect("a folder");
    let rule = "topic count in 2";
    let second = format!("{rule}\nconnection second\naddress localhost:1883\ntopic # both 2");
    let mut live =
        live::start((*system(folder.path(), BEFORE, &second)).clone(), &folder.path().join("data"));
    let has_session = |snapshot: &Snapshot| {
        let mut sessions = snapshot.brokers().flat_map(|(_, broker)| &broker.sessions);
        sessions.any(|session| session.client.ends_with("second"))
    };
    live.wait_until("the second bridge has a session", has_session);
    live.execute(change_to(system(folder.path(), BEFORE, rule)));
    live.wait_until("its session is gone", |snapshot| !has_session(snapshot));
    live.end();
}
