//! Builds the scenario and the config files for a trial of `twinboard matrix`. The trials that cut
//! a QoS 2 exchange at each packet are made here, too.

use std::collections::BTreeMap;
use std::time::Duration;

use twinboard_configuration::conf::scenario::builder::{NewBoard, NewProgram, ScenarioBuilder};
use twinboard_configuration::conf::scenario::{
    Condition, Counts, DEFAULT_WITHIN, SCENARIO_FILE, StepAction,
};
use twinboard_configuration::experiment::Failure;
use twinboard_messaging::cable::fault::{CutAfter, CutBefore};
use twinboard_messaging::cable::{CableCommand, Direction, Fault, FaultKind, PacketSelector};
use twinboard_messaging::mqtt::{Message, PacketKind, QoS, Topic};
use twinboard_messaging::program::count;
use twinboard_messaging::program::sensors::{CARD2, DISPLAY};

use super::Trial;

/// The names of the programs, which are those of their cables, too, and the name of the bridge.
pub(super) const COUNTER: &str = "counter";
pub(super) const TALLY: &str = "tally";
pub(super) const BRIDGE: &str = "bridge";

/// The time limit of each condition.
const WITHIN: Duration = Duration::from_secs(8);

pub(super) struct TrialBuilder {
    scenario: ScenarioBuilder,
    confs: BTreeMap<String, String>,
}

/// The settings of every broker. With these, mosquitto saves its state after each change.
const CONF: &str = "\
allow_anonymous true
persistence true
autosave_on_changes true
autosave_interval 1
";

impl TrialBuilder {
    /// One board with a counter and a tally. Two numbers have arrived.
    pub(super) fn one_board(name: &str, qos: u8) -> Self {
        Self::new(name).board(vec![counter(qos), tally(qos)]).warm_up()
    }

    /// A counter on one board, a tally on another, and a QoS 2 bridge between them.
    pub(super) fn two_boards(name: &str) -> Self {
        let bridge = "connection bridge\naddress 127.0.0.1:1884\nrestart_timeout 1 2\n\
                      try_private false\nnotifications false\ntopic count out 2\n";
        Self::new(name)
            .board(vec![counter(2)])
            .conf("board1.conf", bridge)
            .board(vec![tally(2)])
            .wait_until(Condition::Connected(BRIDGE.to_owned()), 2 * DEFAULT_WITHIN)
            .warm_up()
    }

    /// One board with the monitor of card 2 and the display.
    pub(super) fn monitor_and_display(name: &str) -> Self {
        let programs = [("card2_monitor", &CARD2), ("global_display", &DISPLAY)];
        let builder =
            Self::new(name).board(programs.map(|(name, kind)| NewProgram::new(name, kind)).into());
        programs.into_iter().fold(builder, |builder, (name, _)| {
            builder.wait_until(Condition::Online(name.to_owned()), DEFAULT_WITHIN)
        })
    }

    fn new(name: &str) -> Self {
        let scenario = ScenarioBuilder { title: name.to_owned(), ..ScenarioBuilder::default() };
        Self { scenario, confs: BTreeMap::new() }
    }

    /// Adds `board1` on port 1883, then `board2` on port 1884.
    fn board(mut self, programs: Vec<NewProgram>) -> Self {
        let number = self.scenario.boards.len() + 1;
        let board = NewBoard { programs, ..NewBoard::new(&format!("board{number}")) };
        self.confs
            .insert(board.conf.clone(), format!("listener {} 127.0.0.1\n{CONF}", 1882 + number));
        self.scenario.boards.push(board);
        self
    }

    /// Two numbers arrive first, so that the trial starts with established sessions.
    fn warm_up(self) -> Self {
        self.counted(0).publish(2).counted(2)
    }

    pub(super) fn step(mut self, step: StepAction) -> Self {
        self.scenario.steps.push(step);
        self
    }

    /// Causes a failure, does what happens `meanwhile`, and repairs it.
    pub(super) fn fail(self, failure: &Failure, meanwhile: impl FnOnce(Self) -> Self) -> Self {
        let [cause, repair] = failure.steps();
        meanwhile(self.step(cause)).step(repair)
    }

    pub(super) fn conf(mut self, file: &str, more: &str) -> Self {
        self.confs.entry(file.to_owned()).or_default().push_str(more);
        self
    }

    pub(super) fn fault(self, cable: &str, fault: Fault) -> Self {
        self.step(StepAction::Cable { cable: cable.to_owned(), command: CableCommand::Set(fault) })
    }

    pub(super) fn publish(self, count: u64) -> Self {
        self.step(StepAction::Publish { program: COUNTER.to_owned(), count })
    }

    /// The counter's client publishes this payload.
    pub(super) fn message(self, payload: &'static str, retain: bool) -> Self {
        let topic = Topic::parse("count").expect("a topic");
        let message = Message::new(topic, payload, QoS::ExactlyOnce, retain);
        self.step(StepAction::Message { program: COUNTER.to_owned(), message })
    }

    /// Waits until this many numbers are acknowledged.
    pub(super) fn acknowledged(self, count: u64) -> Self {
        self.wait_until(Condition::Published { program: COUNTER.to_owned(), count }, WITHIN)
    }

    /// Waits until this many numbers have arrived, each once and in order.
    pub(super) fn counted(self, count: u64) -> Self {
        self.wait_for_tally(Counts {
            missing: Some(0),
            doubled: Some(0),
            out_of_order: Some(0),
            ..at_least(count)
        })
    }

    /// Waits until this many numbers have arrived, each once. A dropped packet arrives later.
    pub(super) fn counted_any_order(self, count: u64) -> Self {
        self.wait_for_tally(Counts { missing: Some(0), doubled: Some(0), ..at_least(count) })
    }

    /// Waits until this many numbers have arrived; duplicates are allowed.
    pub(super) fn counted_with_duplicates(self, count: u64) -> Self {
        self.wait_for_tally(Counts { missing: Some(0), ..at_least(count) })
    }

    /// Waits until this many numbers have arrived; earlier ones may be missing.
    pub(super) fn received(self, count: u64) -> Self {
        self.wait_for_tally(at_least(count))
    }

    fn wait_for_tally(self, counts: Counts) -> Self {
        self.wait_until(Condition::Counted { program: TALLY.to_owned(), counts }, WITHIN)
    }

    pub(super) fn shows_ko(self, program: &str, sensor: u8) -> Self {
        let program = program.to_owned();
        let shown = "ko".to_owned();
        self.wait_until(Condition::Shows { program, sensor: sensor.into(), shown }, WITHIN)
    }

    /// Resets the connection, because a dropped packet is sent again only on a new one.
    pub(super) fn settle_and_reset(self, cable: &str) -> Self {
        self.step(StepAction::Wait(Duration::from_millis(300)))
            .step(StepAction::Cable { cable: cable.to_owned(), command: CableCommand::Reset })
    }

    fn wait_until(self, condition: Condition, within: Duration) -> Self {
        self.step(StepAction::WaitUntil { condition, within })
    }

    pub(super) fn trial(self) -> Trial {
        let mut files = self.confs;
        files.insert(SCENARIO_FILE.to_owned(), self.scenario.text());
        Trial { name: self.scenario.title, files }
    }
}

/// Asks for this many received numbers, and for nothing else.
fn at_least(count: u64) -> Counts {
    Counts {
        received: Some(count),
        missing: None,
        min_missing: None,
        doubled: None,
        out_of_order: None,
    }
}

fn counter(qos: u8) -> NewProgram {
    NewProgram { rate: Some(0), qos: Some(qos), ..NewProgram::new(COUNTER, &count::COUNTER) }
}

fn tally(qos: u8) -> NewProgram {
    NewProgram { qos: Some(qos), ..NewProgram::new(TALLY, &count::TALLY) }
}

/// The packets of a QoS 2 exchange, and whether the sender of the message sends them.
const EXCHANGE: [(PacketKind, bool); 4] = [
    (PacketKind::PUBLISH, true),
    (PacketKind::PUBREC, false),
    (PacketKind::PUBREL, true),
    (PacketKind::PUBCOMP, false),
];

/// The direction of a packet that the dialer of a connection sends, or else receives.
fn direction(is_from_dialer: bool) -> Direction {
    if is_from_dialer { Direction::Out } else { Direction::In }
}

/// Cuts before and after each packet of a QoS 2 exchange, at the publisher and at the subscriber.
pub(super) fn client_cuts() -> Vec<Trial> {
    let mut trials = Vec::new();
    for (side, cable, sends) in [("publisher", COUNTER, true), ("subscriber", TALLY, false)] {
        for (packet, by_sender) in EXCHANGE {
            let next = PacketSelector::next_of(packet);
            let cuts: [(_, FaultKind); 2] =
                [("before", CutBefore(next.clone()).into()), ("after", CutAfter(next).into())];
            for (moment, cut) in cuts {
                let builder = TrialBuilder::one_board(&format!("{side}: cut {moment} {packet}"), 2);
                let builder =
                    builder.fault(cable, Fault::one_way(direction(by_sender == sends), cut));
                trials.push(builder.publish(3).counted(5).trial());
            }
        }
    }
    trials
}

/// Cuts after each packet of a QoS 2 exchange on a bridge.
pub(super) fn bridge_cuts() -> Vec<Trial> {
    let trial = |(packet, by_sender)| {
        let cut = Fault::one_way(direction(by_sender), CutAfter(PacketSelector::next_of(packet)));
        let builder = TrialBuilder::two_boards(&format!("bridge: cut after {packet}"));
        builder.fault(BRIDGE, cut).publish(3).counted(5).trial()
    };
    EXCHANGE.map(trial).to_vec()
}
