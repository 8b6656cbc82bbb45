//! The built-in counting scenario. In simulated time, a fault is tried at every packet; in real
//! time, the script is run by `twinboard run`.

use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::system::{self, CableName, NodeName, System};
use twinboard_execution::world::sim::{ClientNumber, NodeNumber, PacketFault, Sim, World};
use twinboard_messaging::cable::fault::Hold;
use twinboard_messaging::cable::{CableCommand, Fault};
use twinboard_messaging::mqtt::{Message, QoS, Topic};
use twinboard_messaging::program::{ConnectOptions, Input, Program, Shown};

use crate::common::sim::add_program;

const ONE: NodeNumber = NodeNumber(0);
const TWO: NodeNumber = NodeNumber(1);
const COUNTER: ClientNumber = ClientNumber(0);
const TALLIES: [ClientNumber; 2] = [ClientNumber(1), ClientNumber(2)];

/// The last number that the counter publishes by itself.
const LIMIT: u64 = 5;

/// The built-in scenario with 200 numbers a second and the given QoS.
fn system_with(qos: u8, persistence: bool) -> System {
    let mut folder = Folder::builtin("counting").expect("a built-in scenario");
    let rate = format!("rate = 200\nlimit = {LIMIT}\n");
    for conf in folder.files.values_mut() {
        *conf = conf.replace("rate = 0\n", &rate);
        *conf = conf.replace("\nqos = 2\n", &format!("\nqos = {qos}\n"));
        *conf = conf.replace("topic count out 2", &format!("topic count out {qos}"));
        *conf = conf.replace("persistence true", &format!("persistence {persistence}"));
    }
    let opened = folder.open("host").unwrap_or_else(|error| panic!("{error}"));
    System::new("counting", opened).expect("a valid system")
}

fn program(system: &System, name: &str, seed: u64) -> (ConnectOptions, Box<dyn Program>) {
    let mut programs = system.programs();
    let (.., program) =
        programs.find(|(_, node, _)| node.as_str() == name).expect("a known program");
    (program.setup.facts.session.clone(), system.new_program(program, seed))
}

/// The system in simulated time. The counter starts when the tallies have subscribed.
struct Counting {
    sim: Sim,
    system: System,
}

impl Counting {
    fn new(system: System) -> Self {
        let mut sim = Sim::new();
        for (.., broker) in system.brokers() {
            sim.add_broker(broker.listen[0].port(), broker.settings.clone());
        }
        assert_eq!(add_program(&mut sim, ONE, program(&system, "counter", 1)), COUNTER);
        sim.kill_program(COUNTER);
        assert_eq!(add_program(&mut sim, ONE, program(&system, "tally1", 2)), TALLIES[0]);
        assert_eq!(add_program(&mut sim, TWO, program(&system, "tally2", 3)), TALLIES[1]);
        sim.run_for(Duration::from_secs(10));
        let mut counting = Self { sim, system };
        assert!(TALLIES.iter().all(|tally| counting.shown(*tally).subscribed));
        counting.start_counter(4);
        counting
    }

    fn start_counter(&mut self, seed: u64) {
        self.sim.restart_program(COUNTER, program(&self.system, "counter", seed).1);
    }

    fn shown(&self, number: ClientNumber) -> &Shown {
        &self.sim.program_state(number).expect("it runs").shown
    }

    fn count(&self, number: ClientNumber, name: &str) -> u64 {
        self.shown(number).number(name).expect("a known number")
    }

    /// The numbers that are received, missing, doubled and out of order.
    fn counted(&self, number: ClientNumber) -> (u64, u64, u64, u64) {
        let count = |name| self.count(number, name);
        (count("received"), count("missing"), count("doubled"), count("out of order"))
    }
}

const FAULTS: [PacketFault; 4] = [
    PacketFault::CutAfter,
    PacketFault::CutBefore,
    PacketFault::PowerOff(ONE),
    PacketFault::PowerOff(TWO),
];

/// Runs the system once for each packet and each fault at that packet, and calls `check` at the
/// end.
fn at_every_packet(system: &System, mut check: impl FnMut(&str, &Counting)) {
    let mut undisturbed = Counting::new(system.clone());
    let first = undisturbed.sim.crossed() + 1;
    undisturbed.sim.run_for(Duration::from_secs(10));
    let last = undisturbed.sim.crossed();
    check("no fault", &undisturbed);
    assert!(last > first + 8, "too few packets: {first} to {last}");
    for packet in first..=last {
        for fault in FAULTS {
            let mut counting = Counting::new(system.clone());
            counting.sim.fault_at(packet, fault);
            counting.sim.run_for(Duration::from_mins(1));
            check(&format!("{fault:?} at packet {}", packet - first), &counting);
        }
    }
}

#[test]
fn qos_2_delivers_each_number_once_and_in_order_after_any_fault() {
    at_every_packet(&system_with(2, true), |case, system| {
        let count = |name| system.count(COUNTER, name);
        assert_eq!((count("published"), count("acknowledged")), (LIMIT, LIMIT), "{case}");
        for tally in TALLIES {
            assert_eq!(
                system.counted(tally),
                (LIMIT, 0, 0, 0),
                "{case}: {:?}",
                system.shown(tally)
            );
        }
    });
}

#[test]
fn qos_1_loses_no_number_and_repeats_some() {
    let mut doubled = [0; 2];
    at_every_packet(&system_with(1, true), |case, system| {
        assert_eq!(system.count(COUNTER, "acknowledged"), LIMIT, "{case}");
        for (tally, sum) in TALLIES.into_iter().zip(&mut doubled) {
            let (received, missing, twice, _) = system.counted(tally);
            assert_eq!((received, missing), (LIMIT, 0), "{case}: {:?}", system.shown(tally));
            *sum += twice;
        }
    });
    assert!(doubled.iter().all(|sum| *sum > 0), "no fault doubled a message: {doubled:?}");
}

#[test]
fn qos_0_repeats_no_number_and_loses_some() {
    let mut missing = [0; 2];
    at_every_packet(&system_with(0, true), |case, system| {
        for (tally, sum) in TALLIES.into_iter().zip(&mut missing) {
            let (_, lost, doubled, late) = system.counted(tally);
            assert_eq!((doubled, late), (0, 0), "{case}: {:?}", system.shown(tally));
            *sum += lost;
        }
    });
    assert!(missing.iter().all(|sum| *sum > 0), "no fault lost a message: {missing:?}");
}

#[test]
fn tallies_detect_that_a_broker_without_persistence_lost_messages() {
    let mut wrong = [0; 2];
    at_every_packet(&system_with(2, false), |_, system| {
        for (tally, sum) in TALLIES.into_iter().zip(&mut wrong) {
            *sum += u32::from(system.counted(tally) != (LIMIT, 0, 0, 0));
        }
    });
    assert!(wrong.iter().all(|sum| *sum > 0), "no power failure lost a message: {wrong:?}");
}

#[test]
fn a_killed_counter_starts_again_at_1() {
    let mut system = Counting::new(system_with(2, true));
    let before = system.sim.crossed();
    while system.count(COUNTER, "published") < 3 {
        system.sim.run_for(Duration::from_millis(1));
    }
    assert!(system.sim.crossed() > before, "no packet was sent");
    system.sim.kill_program(COUNTER);
    system.start_counter(5);
    system.sim.run_for(Duration::from_secs(10));
    for tally in TALLIES {
        let (received, missing, doubled, out_of_order) = system.counted(tally);
        assert_eq!((missing, doubled, out_of_order), (0, 0, 0));
        let lines: Vec<_> = system.shown(tally).lines.iter().map(|line| &*line.text).collect();
        let runs =
            lines.iter().filter_map(|line| line.split_once(": 1 to ")?.1.parse::<u64>().ok());
        let runs: Vec<_> = runs.collect();
        assert!(runs.len() == 2 && runs[0] == LIMIT, "{lines:?}");
        assert_eq!(received, runs[0] + runs[1]);
    }
}

#[test]
fn numbers_published_by_hand_may_exceed_the_limit() {
    let mut system = Counting::new(system_with(2, true));
    system.sim.run_for(Duration::from_secs(10));
    system.sim.power_off(ONE);
    system.sim.send_input(COUNTER, Input::PublishNumbers(20));
    system.sim.run_for(Duration::from_secs(1));
    assert_eq!(system.count(COUNTER, "unacknowledged"), 20);
    system.sim.power_on_after(ONE, Duration::ZERO);
    system.sim.run_for(Duration::from_secs(20));
    assert_eq!(system.count(COUNTER, "acknowledged"), LIMIT + 20);
    for tally in TALLIES {
        assert_eq!(system.counted(tally), (LIMIT + 20, 0, 0, 0));
    }
}

#[test]
fn a_message_published_by_hand_is_retained_and_not_counted() {
    let mut system = Counting::new(system_with(2, true));
    system.sim.run_for(Duration::from_secs(10));
    let topic = Topic::parse("count").expect("a topic");
    for (payload, retained) in [("kept", true), ("", false)] {
        let message = Message::new(topic.clone(), payload, QoS::ExactlyOnce, true);
        system.sim.publish_as_program(COUNTER, message);
        system.sim.run_for(Duration::from_secs(1));
        for node in [ONE, TWO] {
            let kept = system.sim.disk(node).stored_state().retained.contains_key(&topic);
            assert_eq!(kept, retained, "{payload:?} at {node:?}");
        }
    }
    assert_eq!(system.count(COUNTER, "acknowledged"), LIMIT);
}

/// Runs a scenario with `twinboard run`; returns the exit status and the JSON report.
fn run_scenario(scenario: &Path) -> (Option<i32>, serde_json::Value) {
    let data = tempfile::tempdir().expect("a folder");
    let mut process = Command::new(env!("CARGO_BIN_EXE_twinboard"));
    process.arg("run").arg(scenario).args(["--ports", "auto", "--report", "json", "--data"]);
    let output = process.arg(data.path()).stdin(Stdio::null()).output().expect("twinboard starts");
    let stderr = String::from_utf8_lossy(&output.stderr);
    let report = serde_json::from_slice(&output.stdout);
    (output.status.code(), report.unwrap_or_else(|error| panic!("{error}: {stderr}")))
}

#[test]
fn the_built_in_counting_scenario_passes() {
    let (status, report) = run_scenario(Path::new("counting"));
    assert_eq!(status, Some(0), "{report:#}");
    let kept = report["expectations"].as_array().expect("a list");
    assert!(
        kept.len() == 4 && kept.iter().all(|expectation| expectation["kept"] == true),
        "{report:#}"
    );
}

/// A scenario whose counter publishes 50 numbers in 20 ms, and is killed and started while it does.
fn fast_counter(expectation: &str) -> tempfile::TempDir {
    let folder = tempfile::tempdir().expect("a folder");
    let text = format!(
        "title = 'T'\n[[board]]\nname = 'one'\nconf = 'one.conf'\n\
         [[board.program]]\nname = 'fast'\nkind = 'counter'\nrate = 2500\nlimit = 50\nqos = 1\n\
         [[board.program]]\nname = 'heard'\nkind = 'tally'\n\
         [[step]]\nwait_until = {{ counted = {{ program = 'heard', received = 0 }} }}\n\
         [[step]]\nkill = {{ program = 'fast' }}\n\
         [[step]]\nstart = {{ program = 'fast' }}\n\
         [[step]]\nwait_until = {{ published = {{ program = 'fast', count = 50 }} }}\n\
         [[expect]]\ncounted = {{ program = 'heard', {expectation} }}\n"
    );
    std::fs::write(folder.path().join("scenario.toml"), text).expect("a file");
    std::fs::write(folder.path().join("one.conf"), "allow_anonymous true\n").expect("a file");
    folder
}

#[test]
fn after_a_restart_of_the_counter_no_number_is_missing_or_doubled() {
    let folder = fast_counter("received = 50, missing = 0, doubled = 0, out_of_order = 0");
    let (status, report) = run_scenario(folder.path());
    assert_eq!(status, Some(0), "{report:#}");
}

#[test]
fn a_failed_expectation_reports_the_real_counts() {
    let folder = fast_counter("received = 50, doubled = 7");
    let (status, report) = run_scenario(folder.path());
    assert_eq!(status, Some(1), "{report:#}");
    let why = report["expectations"][0]["why"].as_str().expect("a reason");
    assert!(why.contains("received, 0 missing, 0 doubled, 0 out of order; run "), "{why}");
}

/// A broker without persistence is killed while it has a message for an offline session.
#[test]
fn an_expected_loss_passes_and_an_unexpected_loss_fails() {
    let folder = tempfile::tempdir().expect("a folder");
    let script = "title = 'T'\n[[board]]\nname = 'one'\nconf = 'one.conf'\n\
         program = [{ name = 'n', kind = 'counter', rate = 0 }, { name = 'heard', kind = 'tally' }]\n\
         [[step]]\nwait_until = { counted = { program = 'heard', received = 0 } }\n\
         [[step]]\nstop = { program = 'heard' }\n\
         [[step]]\npublish = { program = 'n', count = 1 }\n\
         [[step]]\nwait_until = { published = { program = 'n', count = 1 } }\n\
         [[step]]\nkill = { broker = 'one' }\n\
         [[step]]\nstart = { broker = 'one' }\n\
         [[step]]\nstart = { program = 'heard' }\n\
         [[step]]\nwait_until = { counted = { program = 'heard', received = 0 } }\n\
         [[expect]]\nbreach = 'forgot'\n";
    std::fs::write(folder.path().join("one.conf"), "allow_anonymous true\n").expect("a file");
    let run = |more: &str| {
        std::fs::write(folder.path().join("scenario.toml"), format!("{script}{more}"))
            .expect("a file");
        run_scenario(folder.path())
    };
    let (status, report) = run("[[expect]]\nbreach = 'lost'\n");
    assert_eq!(status, Some(0), "{report:#}");
    let breaches = report["verdict"]["breaches"].as_array().expect("a list");
    assert!(
        breaches.iter().any(|breach| breach["kind"] == "lost" && breach["expected"] == true),
        "{report:#}"
    );
    let (status, report) = run("");
    assert_eq!(status, Some(1), "the loss was not expected: {report:#}");
    assert_eq!(report["expectations"][0]["kept"], true, "{report:#}");
}

/// QoS 0 allows the loss, so it is not a breach. But it must not look as if nothing was lost.
#[test]
fn the_verdict_counts_what_qos_0_lost_while_the_bridge_was_away() {
    let system = Arc::new(system_with(0, true));
    let mut world = World::new(system, 1).expect("it can be simulated");
    world.run_until(Duration::from_secs(5));
    let cable = CableName::new("bridge_to_broker2");
    world.execute(system::Command::Cable { cable, command: CableCommand::cut() });
    world.run_until(Duration::from_secs(6));
    world.execute(system::Command::Publish { program: NodeName::new("counter"), count: 7 });
    world.run_until(Duration::from_secs(8));
    world.execute(system::Command::Judge);
    let verdict = &world.snapshot().verdict;
    let counts = verdict.counts;
    assert!(counts.lost_on_the_way >= 7 && verdict.breaches.is_empty(), "{verdict:#?}");
    assert_eq!(counts.lost_on_the_way, counts.published - counts.bridged, "{verdict:#?}");
}

#[test]
fn packets_that_a_cable_holds_are_not_lost() {
    let mut world = World::new(Arc::new(system_with(2, true)), 1).expect("it can be simulated");
    world.run_until(Duration::from_secs(5));
    let cable = CableName::new("bridge_to_broker2");
    let hold = CableCommand::Set(Fault::both(Hold::default()));
    world.execute(system::Command::Cable { cable, command: hold });
    world.execute(system::Command::Publish { program: NodeName::new("counter"), count: 3 });
    world.run_until(Duration::from_secs(20));
    world.execute(system::Command::Judge);
    let verdict = &world.snapshot().verdict;
    assert!(verdict.breaches.is_empty() && verdict.counts.under_way > 0, "{verdict:#?}");
}
