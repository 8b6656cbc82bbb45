//! The five systems, tried from outside as the READMEs of their folders say: with `mosquitto_pub`, `mosquitto_sub`, `curl`,
//! `nc` and plain sockets, at the ports of the config files.
#![cfg(target_os = "linux")]

mod dual_board;
mod machine;
mod machine_scripts;
mod real_machines;
mod terminal;

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use twinboard_configuration::conf::scenario::Condition;
use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::system::{Action, Command, HostName, NodeName, System};
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::condition::unmet_reason;
use twinboard_execution::world::snapshot::{BridgeState, RunState};
use twinboard_messaging::broker::status::Role;

use self::terminal::{TIMEOUT, Terminal, in_own_network, readme};
use crate::common::live;
use crate::common::world::{World, broker};

/// A built-in system as its window runs it, without the script.
struct Lab {
    world: World,
    _data: tempfile::TempDir,
}

impl Lab {
    fn start(name: &str) -> Self {
        let opened = Folder::builtin(name).expect("a built-in system").open("host");
        let system = System::new(name, opened.expect("valid files")).expect("a valid system");
        let data = tempfile::tempdir().expect("a folder");
        let mut world = World::of(live::start_at_own_ports(system, data.path()));
        world.wait_until("all parts have started", |snapshot| {
            let is_ready = |role| {
                matches!(
                    role,
                    Role::Primary { is_copied: true } | Role::Standby { can_take_over: true }
                )
            };
            let has_sensors = snapshot.programs().any(|(_, own)| !own.state.own_sensors.is_empty());
            let holds = |condition| unmet_reason(&condition, snapshot).is_none();
            snapshot.brokers().any(|(_, own)| own.run == RunState::Running)
                && snapshot.brokers().all(|(_, own)| own.role.is_none_or(is_ready))
                && are_bridges_connected(snapshot)
                && (!has_sensors || holds(Condition::Agree) && holds(Condition::Quiet))
        });
        Self { world, _data: data }
    }

    fn act(&mut self, action: &str, board: &str) {
        let on_broker = |action| Command::Node { node: NodeName::new(board), action };
        let power = |on| Command::Power { board: HostName::new(board), on };
        self.world.execute_ok(match action {
            "kill" => on_broker(Action::Kill),
            "stop" => on_broker(Action::Stop),
            "power_on" => power(true),
            "power_off" => power(false),
            _ => panic!("{action} is no action"),
        });
        self.world.wait_until("the bridges are connected", are_bridges_connected);
    }
}

/// Whether all bridges between running brokers are connected, and have sent what was queued.
fn are_bridges_connected(snapshot: &Snapshot) -> bool {
    let runs = |host: &HostName| broker(snapshot, host.as_str()).run == RunState::Running;
    let bridges = snapshot.brokers().filter(|(host, _)| runs(&host.name));
    let bridges = bridges.flat_map(|(_, own)| &own.bridges);
    bridges
        .filter(|bridge| bridge.remote.as_ref().is_some_and(runs))
        .all(|bridge| matches!(bridge.state, BridgeState::Connected { .. }) && bridge.queued == 0)
}

fn follow_readme(system: &str) {
    in_own_network(|| {
        let mut lab = Some(Lab::start(system));
        Terminal::new().follow(&readme(system), |action, board| match action {
            "close" => lab.take().expect("an open Lab").world.end(),
            _ => lab.as_mut().expect("an open Lab").act(action, board),
        });
        if let Some(lab) = lab {
            lab.world.end();
        }
    });
}

#[test]
#[ignore = "needs user namespaces, curl, mosquitto and its clients"]
fn the_tree_has_three_flows_and_continues_without_its_parent() {
    follow_readme("redundant-tree");
}

#[test]
#[ignore = "needs user namespaces and mosquitto's clients"]
fn the_cluster_routes_retains_loses_a_node_and_scales() {
    follow_readme("cluster");
}

#[test]
#[ignore = "needs user namespaces, curl and mosquitto's clients"]
fn the_gateway_has_a_status_publishes_and_checks_logins() {
    follow_readme("gateway");
}

#[test]
#[ignore = "needs user namespaces and mosquitto's clients"]
fn the_states_of_the_dual_board_can_be_read() {
    follow_readme("dual-board");
}

#[test]
#[ignore = "needs user namespaces and nc"]
fn the_backup_delivers_all_numbers_of_its_readme() {
    follow_readme("primary-backup");
}

/// The subscriber connects to both machines once. The publisher opens a connection for each number. After one missing ACK
/// it sends its last five numbers and all later ones to the backup, and does not wait for answers there.
#[test]
#[ignore = "needs user namespaces"]
fn a_subscriber_that_never_reconnects_gets_every_number_through_a_failover() {
    let connect = |port: u16, line: &str| {
        let mut stream = TcpStream::connect(("127.0.0.1", port))?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        stream.write_all(line.as_bytes()).map(|()| stream)
    };
    let publish = |port, number: u32| connect(port, &format!("PUBLISH|topicC|{number}\n"));
    let numbers = |stream| BufReader::new(stream).lines().map_while(Result::ok);
    in_own_network(|| {
        let mut lab = Lab::start("primary-backup");
        lab.act("stop", "sensor");
        lab.world
            .wait_until("all is cleared", |it| it.lab.topics.values().all(|it| it.backlog == 0));
        let at_backup = numbers(connect(8081, "SUBSCRIBE|topicC\n").expect("it listens"));
        let mut at_primary =
            numbers(connect(8080, "SUBSCRIBE|topicC\nPING\n").expect("it listens"));
        assert_eq!(at_primary.next().as_deref(), Some("PONG"));
        for number in 1..=20 {
            let mut answer = [0; 4];
            publish(8080, number)
                .and_then(|mut own| own.read_exact(&mut answer))
                .expect("an answer");
            assert_eq!(&answer, b"ACK\n");
        }
        // The primary is up to ten numbers behind, so the five that are sent again do not cover all.
        lab.act("kill", "primary");
        assert!(publish(8080, 21).is_err());
        for number in 17..=50 {
            publish(8081, number).expect("it listens");
            std::thread::sleep(Duration::from_millis(100));
        }
        let mut received = BTreeSet::new();
        for line in at_primary.chain(at_backup) {
            received.insert(line.parse::<u32>().expect("a number"));
            if line == "50" {
                break;
            }
        }
        assert_eq!(received, (1..=50).collect());
        lab.world.execute_ok(Command::Judge);
        let verdict = &lab.world.snapshot().verdict;
        assert!(verdict.is_kept(), "{verdict:#?}");
        lab.world.end();
    });
}
