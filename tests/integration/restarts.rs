//! No KO is lost when any parts of the built-in dual-board system are restarted in any order. The
//! test runs the real brokers, bridge and programs in simulated time.

use std::time::Duration;

use crate::sample;
use twinboard_configuration::conf::scenario::BreachKind;
use twinboard_configuration::files::folder::Folder;
use twinboard_execution::report::VerdictReport;
use twinboard_execution::verdict::account::Account;
use twinboard_execution::verdict::judge;
use twinboard_execution::world::sim::{ClientNumber, NodeNumber, Sim};
use twinboard_messaging::broker::{self, BridgeCommand, BridgeNumber, BridgeSettings};
use twinboard_messaging::cable::CableCommand;
use twinboard_messaging::program::sensors;
use twinboard_messaging::program::{
    ConnectOptions, Input, Program, ProgramState, SensorName, Setup,
};

use crate::common::sim::add_program;

const ONE: NodeNumber = NodeNumber(0);
const TWO: NodeNumber = NodeNumber(1);
const CARD1: ClientNumber = ClientNumber(0);
const CARD2: ClientNumber = ClientNumber(1);
const DISPLAY: ClientNumber = ClientNumber(2);

/// What can be stopped and started again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Part {
    Card1,
    Card2,
    Display,
    Broker1,
    Broker2,
    Board1,
    Board2,
    Bridge,
    Cable,
    All,
}

const PARTS: [Part; 10] = [
    Part::Card1,
    Part::Card2,
    Part::Display,
    Part::Broker1,
    Part::Broker2,
    Part::Board1,
    Part::Board2,
    Part::Bridge,
    Part::Cable,
    Part::All,
];

/// The simulated dual-board system, and the expected states of its sensors.
struct Boards {
    sim: Sim,
    notification: twinboard_messaging::mqtt::Topic,
    seed: u64,
    /// The allowed states of each sensor: both, if its program was killed with an unsent click.
    allowed: [Vec<bool>; 6],
}

impl Boards {
    fn new(persistence: [bool; 2], trace: bool) -> Self {
        let folder = Folder::builtin("dual-board").expect("a built-in scenario");
        let opened = folder.open("host").expect("a valid scenario");
        let mut sim = Sim::new();
        let mut notification = None;
        for (conf, persistence) in opened.confs.into_iter().zip(persistence) {
            let mut settings = conf.settings;
            settings.persistence = persistence;
            settings.trace = trace;
            notification = settings.bridges.first().map(BridgeSettings::notification_topic);
            sim.add_broker(conf.listeners[0].port, settings);
        }
        sim.watch();
        let notification = notification.expect("board 2 has the bridge");
        let mut boards =
            Self { sim, notification, seed: 0, allowed: std::array::from_fn(|_| vec![true]) };
        for (client, node) in [(CARD1, ONE), (CARD2, TWO), (DISPLAY, TWO)] {
            let program = boards.program(client);
            assert_eq!(add_program(&mut boards.sim, node, program), client);
        }
        boards
    }

    fn program(&mut self, client: ClientNumber) -> (ConnectOptions, Box<dyn Program>) {
        self.seed += 1;
        let (kind, bridge_topic) = match client {
            CARD1 => (&sensors::CARD1, None),
            CARD2 => (&sensors::CARD2, None),
            _ => (&sensors::DISPLAY, Some(self.notification.clone())),
        };
        let setup = Setup::parse(kind, kind.name, "").expect("it needs no keys");
        (setup.facts.session.clone(), setup.start(self.seed, bridge_topic))
    }

    fn toggle(&mut self, number: u8) {
        let client = if number <= 3 { CARD1 } else { CARD2 };
        let Some(before) = self.shown(client, number) else { return };
        self.sim.send_input(client, Input::Toggle(SensorName::from(number)));
        self.allowed[usize::from(number) - 1] = vec![!before];
    }

    fn shown(&self, client: ClientNumber, number: u8) -> Option<bool> {
        let state = self.sim.program_state(client)?;
        state.sensors().find(|sensor| sensor.name == SensorName::from(number))?.state
    }

    fn kill(&mut self, client: ClientNumber) {
        let unsent = |state: &ProgramState| {
            let own = state.own_sensors.iter().filter(|sensor| sensor.unsent);
            own.map(|sensor| sensor.place).collect::<Vec<_>>()
        };
        // A click that no broker has acknowledged may be lost with its program.
        for sensor in self.sim.program_state(client).map_or_default(unsent) {
            self.allowed[sensor] = vec![true, false];
        }
        self.sim.kill_program(client);
    }

    fn stop(&mut self, part: Part) {
        match part {
            Part::Card1 => self.kill(CARD1),
            Part::Card2 => self.kill(CARD2),
            Part::Display => self.kill(DISPLAY),
            Part::Broker1 => self.sim.power_off(ONE),
            Part::Broker2 => self.sim.power_off(TWO),
            Part::Board1 => {
                self.sim.power_off(ONE);
                self.kill(CARD1);
            }
            Part::Board2 => {
                self.sim.power_off(TWO);
                self.kill(CARD2);
                self.kill(DISPLAY);
            }
            Part::Bridge => self.command_bridge(BridgeCommand::Stop),
            Part::Cable => self.sim.apply("bridge_to_broker1", CableCommand::cut()),
            Part::All => {
                self.stop(Part::Board1);
                self.stop(Part::Board2);
            }
        }
    }

    fn command_bridge(&mut self, command: BridgeCommand) {
        self.sim.input(TWO, broker::Input::Bridge { bridge: BridgeNumber(0), command });
    }

    fn start(&mut self, part: Part) {
        let clients: &[ClientNumber] = match part {
            Part::Card1 | Part::Board1 => &[CARD1],
            Part::Card2 => &[CARD2],
            Part::Display => &[DISPLAY],
            Part::Board2 => &[CARD2, DISPLAY],
            Part::All => &[CARD1, CARD2, DISPLAY],
            _ => &[],
        };
        let nodes: &[NodeNumber] = match part {
            Part::Broker1 | Part::Board1 => &[ONE],
            Part::Broker2 | Part::Board2 => &[TWO],
            Part::All => &[ONE, TWO],
            _ => &[],
        };
        for node in nodes {
            self.sim.power_on_after(*node, Duration::ZERO);
        }
        for client in clients {
            if self.sim.program_state(*client).is_none() {
                let (_, program) = self.program(*client);
                self.sim.restart_program(*client, program);
            }
        }
        match part {
            Part::Bridge => self.command_bridge(BridgeCommand::Start),
            Part::Cable => self.sim.apply("bridge_to_broker1", CableCommand::Mend),
            _ => {}
        }
    }

    fn run_ms(&mut self, time_ms: u64) {
        self.sim.run_for(Duration::from_millis(time_ms));
    }

    /// Waits a minute, and checks the programs and the verdict.
    fn check(&mut self, context: &str) {
        self.check_programs(context);
        self.check_verdict(context, &[]);
    }

    /// After a minute, all programs show the same allowed states.
    fn check_programs(&mut self, context: &str) {
        self.run_ms(60_000);
        for number in 1..=6 {
            let allowed = &self.allowed[usize::from(number) - 1];
            let own = if number <= 3 { CARD1 } else { CARD2 };
            let state = self.shown(own, number);
            assert!(
                state.is_some_and(|state| allowed.contains(&state)),
                "{context}: sensor {number} is {state:?}, expected one of {allowed:?}"
            );
            for other in [CARD2, DISPLAY] {
                let shown = self.shown(other, number);
                assert_eq!(shown, state, "{context}: {other:?} on sensor {number}");
            }
        }
        for client in [CARD1, CARD2, DISPLAY] {
            let state = self.sim.program_state(client).expect("a running program");
            assert!(state.restored, "{context}: {client:?} is not restored");
            assert!(
                state.own_sensors.iter().all(|sensor| !sensor.unsent),
                "{context}: {client:?} has unsent clicks"
            );
        }
    }

    /// The verdict has no breaches except those of the expected kinds.
    fn check_verdict(&self, context: &str, expected: &[BreachKind]) {
        let verdict = judge(self.sim.ledger().expect("a ledger"), true);
        let other = verdict.breaches.iter().any(|breach| !expected.contains(&breach.kind));
        let text = || VerdictReport::from(&verdict).text_within(&Account::default(), None);
        assert!(!other && verdict.counts.waiting == 0, "{context}:\n{}", text());
    }
}

/// The running system with two clicks. With `trace`, the brokers report events; without it, the
/// ledger sees the packets only.
fn started(trace: bool) -> Boards {
    let mut boards = Boards::new([true, true], trace);
    boards.check("the start");
    boards.toggle(2);
    boards.toggle(5);
    boards.run_ms(500);
    boards
}

/// Half of all cases run with broker events.
fn is_traced(parts: &[Part]) -> bool {
    parts.iter().map(|part| *part as usize).sum::<usize>().is_multiple_of(2)
}

/// Restarts one part after the other, with clicks while each is stopped.
fn restart_in_turn(parts: &[Part], stopped_ms: u64) {
    let context = format!("{parts:?}, in turn, each stopped for {stopped_ms} ms");
    let mut boards = started(is_traced(parts));
    for (at, part) in parts.iter().enumerate() {
        boards.stop(*part);
        boards.run_ms(stopped_ms / 2);
        boards.toggle(if at % 2 == 0 { 1 } else { 4 });
        boards.run_ms(stopped_ms / 2);
        boards.start(*part);
        boards.run_ms(3);
        boards.toggle(if at % 2 == 0 { 6 } else { 3 });
        boards.run_ms(200);
    }
    boards.check(&context);
}

/// Stops all parts, and starts them in the given order.
fn restart_together(parts: &[Part], interval_ms: u64) {
    let context = format!("{parts:?}, together, started {interval_ms} ms apart");
    let mut boards = started(!is_traced(parts));
    for part in parts.iter().rev() {
        boards.stop(*part);
        boards.run_ms(1);
        boards.toggle(1);
        boards.toggle(4);
        boards.run_ms(2);
    }
    boards.run_ms(50);
    for part in parts {
        boards.start(*part);
        boards.run_ms(interval_ms);
    }
    boards.check(&context);
}

#[test]
fn no_ko_is_lost_when_one_or_two_parts_restart() {
    for first in PARTS {
        for stopped_ms in [0, 5, 100, 10_000] {
            restart_in_turn(&[first], stopped_ms);
        }
    }
    let cases = pairs().flat_map(|parts| [0, 100, 7_000].map(|stopped_ms| (parts, stopped_ms)));
    for (parts, stopped_ms) in sample::of(cases) {
        restart_in_turn(&parts, stopped_ms);
        restart_together(&parts, stopped_ms);
    }
}

fn pairs() -> impl Iterator<Item = [Part; 2]> {
    PARTS.into_iter().flat_map(|first| PARTS.map(|second| [first, second]))
}

#[test]
fn no_ko_is_lost_when_three_parts_restart() {
    for parts in
        sample::of(pairs().flat_map(|[first, second]| PARTS.map(|third| [first, second, third])))
    {
        restart_in_turn(&parts, 60);
        restart_together(&parts, 20);
    }
}

#[test]
fn a_board_without_persistence_gets_its_state_back_from_the_other_board() {
    let mut boards = Boards::new([false, true], true);
    boards.check("the start");
    boards.toggle(2);
    boards.run_ms(500);
    boards.stop(Part::Board1);
    boards.run_ms(1_000);
    boards.start(Part::Board1);
    boards.check_programs("board 1 without persistence");
    boards.check_verdict("board 1 without persistence", &[BreachKind::Forgot]);
    assert_eq!(boards.shown(CARD1, 2), Some(false), "card 1 gets the state from sensors/all");
}

/// Also not for a moment.
#[test]
fn no_program_shows_a_ko_as_ok_during_a_restart() {
    for part in PARTS {
        let mut boards = started(false);
        boards.stop(part);
        boards.run_ms(40);
        boards.start(part);
        for _ in 0..20_000 {
            boards.run_ms(1);
            for (client, number) in [(CARD1, 2), (CARD2, 2), (DISPLAY, 2), (CARD2, 5), (DISPLAY, 5)]
            {
                let shown = boards.shown(client, number);
                assert_ne!(shown, Some(true), "{part:?}: {client:?} on sensor {number}");
            }
        }
        boards.check(&format!("{part:?}"));
    }
}
