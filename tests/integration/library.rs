//! Tests the library as its users call it, with the names that the crate's front page promises.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use twinboard::conf::Folder;
use twinboard::lint;
use twinboard::mqtt::{Filter, Topic};
use twinboard::run::spec::RunSpec;
use twinboard::system::Command;
use twinboard::world::sim::World;

#[test]
fn a_program_can_simulate_a_scenario_and_check_config_files() {
    let folder = Folder::builtin("dual-board").expect("a built-in scenario");
    let system = RunSpec::new(folder, 1).to_system().expect("a system");
    let mut world = World::new(Arc::new(system), 1).expect("a world");
    world.run_until(Duration::from_secs(5));
    assert!(!world.take_entries().is_empty() && world.found_loop().is_none());
    world.execute(Command::Judge);
    assert!(world.verdict().counts.published > 0);
    assert_eq!(world.program_states().count(), 3);

    let open = "listener 1883\nallow_anonymous true\n".to_owned();
    let findings = lint::check_confs(&BTreeMap::from([("a.conf".to_owned(), open)]));
    assert!(
        findings.iter().any(|finding| finding.id == "open-listener" && finding.file == "a.conf")
    );
    assert!(lint::explain("open-listener").is_some());

    let ring = (0..3).map(|n| {
        let (port, next) = (1883 + n, 1883 + (n + 1) % 3);
        let bridge = format!("connection c{n}\naddress localhost:{next}\ntopic # out 1\n");
        (format!("b{n}.conf"), format!("listener {port} 127.0.0.1\nallow_anonymous true\n{bridge}"))
    });
    assert!(lint::check_confs(&ring.collect()).iter().any(|finding| finding.id == "loop"));

    let filter = Filter::parse("sensors/+").expect("a filter");
    assert!(filter.matches(&Topic::parse("sensors/all").expect("a topic")));
}

/// The names of the crate's front page, at their paths.
#[expect(unused_imports, reason = "the test is that they compile")]
mod promised_names {
    use twinboard::broker::{Broker, Input, Output, Settings};
    use twinboard::cable::CableCommand;
    use twinboard::conf::mosquitto::Config;
    use twinboard::conf::{ConfError, Folder, Mistake};
    use twinboard::lint::{Finding, check_confs, check_scenario, explain, routes};
    use twinboard::mqtt::{Filter, Message, Packet, QoS, Topic, codec};
    use twinboard::report::Report;
    use twinboard::run::explore;
    use twinboard::run::player::ScriptPlayer;
    use twinboard::run::spec::RunSpec;
    use twinboard::run::timeline::Timeline;
    use twinboard::system::{Action, CableName, Command, NodeName, System};
    use twinboard::trace::Entry;
    use twinboard::verdict::{Counts, Verdict};
    use twinboard::world::live::{Options, start};
    use twinboard::world::sim::World;
    use twinboard::world::{RunningWorld, Snapshot};
}
