//! Creates random [schedules](super). A seed always gives the same schedule, so the order of the
//! random draws must not change.
//!
//! Half of the failures happen within milliseconds of a user action, while its handshakes are in
//! progress, because that is when messages get lost. Each failure is repaired later, so several may
//! overlap.

use std::time::Duration;

use twinboard_configuration::conf::scenario::{FailureKind, Step, StepAction, StepTarget};
use twinboard_configuration::system::System;
use twinboard_messaging::cable::fault::{CutAfter, CutBefore, Delay, Drop, FaultKind, Hold, Lose};
use twinboard_messaging::cable::{CableCommand, Direction, Fault, PacketSelector};
use twinboard_messaging::mqtt::{Message, PacketKind, QoS, Topic};
use twinboard_messaging::random::Random;

/// The earliest time of a step. Before this time, all programs connect.
const FIRST_STEP_AT: Duration = Duration::from_secs(2);

/// The schedule for this seed, sorted by time.
pub fn schedule(system: &System, seed: u64) -> Vec<Step> {
    let system = &system.without_spares();
    let mut generator = Generator { system, random: Random(seed), steps: Vec::new() };
    let clicks = generator.below(u64::from(system.explore_limits.clicks)) + 1;
    let mut times = Vec::new();
    for _ in 0..clicks {
        let at = generator.random_time();
        times.push(at);
        generator.add_user_action(at);
    }
    // The scenario limits the kinds of failures (`may`) and their number (`troubles`).
    let can_fail = system.brokers().next().is_some() || system.programs().next().is_some();
    if can_fail && !system.explore_limits.may.is_empty() && system.explore_limits.troubles > 0 {
        for _ in 0..=generator.below(u64::from(system.explore_limits.troubles)) {
            let time = generator.choose(&times);
            let at = if generator.one_in(2) {
                time + generator.micros(8_000)
            } else {
                generator.random_time()
            };
            generator.add_failure(at);
        }
    }
    generator.steps.sort_by_key(|step| step.at);
    generator.steps
}

struct Generator<'a> {
    system: &'a System,
    random: Random,
    steps: Vec<Step>,
}

impl Generator<'_> {
    fn below(&mut self, limit: u64) -> u64 {
        self.random.next_u64() % limit.max(1)
    }

    /// True with a probability of 1 in `of`.
    fn one_in(&mut self, of: u64) -> bool {
        self.below(of) == 0
    }

    fn choose<T: Clone>(&mut self, all: &[T]) -> T {
        let index = self.below(all.len() as u64);
        all[usize::try_from(index).unwrap_or(0)].clone()
    }

    fn micros(&mut self, below: u64) -> Duration {
        Duration::from_micros(self.below(below))
    }

    fn random_time(&mut self) -> Duration {
        FIRST_STEP_AT + self.micros(u64::from(self.system.explore_limits.seconds) * 1_000_000)
    }

    /// How long a failure lasts: from microseconds to longer than any reconnect delay.
    fn failure_duration(&mut self) -> Duration {
        match self.below(3) {
            0 => self.micros(5_000),
            1 => self.micros(400_000),
            _ => self.micros(8_000_000),
        }
    }

    fn step(&mut self, at: Duration, action: StepAction) {
        self.steps.push(Step { say: None, at: Some(at), engine: None, action, line: 0 });
    }

    /// Lets a random program publish numbers or change a sensor. One time in five, or if it can do
    /// neither, it publishes a message for a bridge.
    fn add_user_action(&mut self, at: Duration) {
        let programs: Vec<_> = self.system.programs().collect();
        if programs.is_empty() {
            return;
        }
        let (index, name, settings) = self.choose(&programs);
        let program = name.to_string();
        let buttons: Vec<_> = settings.setup.facts.buttons().cloned().collect();
        let sensor = if self.one_in(5) {
            None
        } else if settings.setup.can("publish") {
            let count = 1 + self.below(30);
            return self.step(at, StepAction::Publish { program, count });
        } else if buttons.is_empty() {
            None
        } else {
            Some(self.choose(&buttons))
        };
        let action = match sensor {
            Some(sensor) if self.one_in(3) => {
                let ok = Some(self.one_in(2));
                StepAction::Set { program, sensor, ok, to: None }
            }
            Some(sensor) => StepAction::Toggle { program, sensor },
            None => match self.message(index.host) {
                Some(message) => StepAction::Message { program, message },
                None => return,
            },
        };
        self.step(at, action);
    }

    /// A message on a topic that a bridge forwards. Some delete a retained message.
    fn message(&mut self, host: usize) -> Option<Message> {
        let bridges = self.system.brokers().flat_map(|(index, _, broker)| {
            broker.settings.bridges.iter().flat_map(move |bridge| {
                bridge.rules.iter().map(move |rule| {
                    if index.host == host { rule.local_filter() } else { rule.remote_filter() }
                })
            })
        });
        let filters: Vec<_> = bridges.collect();
        if filters.is_empty() {
            return None;
        }
        let filter = self.choose(&filters);
        let level = self.choose(&["explore", "explore/more"]);
        let name = filter.as_str().replace('#', level).replace('+', "explore");
        if name == filter.as_str() {
            return None; // Without a wildcard, this may be the topic of a program's own state.
        }
        let topic = Topic::parse(&name).ok().filter(|topic| !topic.is_dollar())?;
        let qos =
            self.choose(&[QoS::AtMostOnce, QoS::AtLeastOnce, QoS::ExactlyOnce, QoS::ExactlyOnce]);
        let retain = self.one_in(2);
        // All payloads differ, so that the verdict can tell the messages apart.
        let deletes = retain && self.one_in(4);
        let payload = if deletes { String::new() } else { self.steps.len().to_string() };
        Some(Message::new(topic, payload, qos, retain))
    }

    /// Adds a random failure, and its repair.
    fn add_failure(&mut self, at: Duration) {
        let failure = self.choose(&self.system.explore_limits.may);
        match failure {
            FailureKind::Cut => {
                self.add_cable_commands(at, CableCommand::cut(), CableCommand::Mend);
            }
            FailureKind::CutSilently => {
                self.add_cable_commands(at, CableCommand::cut_silently(), CableCommand::Mend);
            }
            FailureKind::CutAt => {
                let packet = self.packet_selector();
                let kind = if self.one_in(2) {
                    FaultKind::CutBefore(CutBefore(packet))
                } else {
                    FaultKind::CutAfter(CutAfter(packet))
                };
                self.add_fault(at, kind);
            }
            FailureKind::Drop => {
                let packet = self.packet_selector();
                self.add_fault(at, FaultKind::Drop(Drop(packet)));
            }
            FailureKind::Hold => self.add_fault(at, FaultKind::Hold(Hold::default())),
            FailureKind::Delay => {
                let ms = self.below(300);
                let jitter_ms = self.below(300);
                let seed = Random(self.random.next_u64());
                self.add_fault(at, FaultKind::Delay(Delay { ms, jitter_ms, seed }));
            }
            FailureKind::Lose => {
                let seed = Random(self.random.next_u64());
                self.add_fault(at, FaultKind::Lose(Lose { chance: 0.05, seed }));
            }
            FailureKind::Power => {
                let board = self.board();
                self.add_with_undo(at, board, StepAction::PowerOff, StepAction::PowerOn);
            }
            FailureKind::Kill => {
                let target = self.target(false);
                self.add_with_undo(at, target, StepAction::Kill, StepAction::Start);
            }
            FailureKind::Stop => {
                let target = self.target(true);
                self.add_with_undo(at, target, StepAction::Stop, StepAction::Start);
            }
            FailureKind::Freeze => {
                let target = self.target(false);
                self.add_with_undo(at, target, StepAction::Freeze, StepAction::Thaw);
            }
            FailureKind::Disk => self.add_disk_failure(at),
        }
    }

    fn add_disk_failure(&mut self, at: Duration) {
        let persistent = self.system.brokers().filter(|(.., broker)| broker.settings.persistence);
        let boards: Vec<_> = persistent.map(|(_, host, _)| host.name.to_string()).collect();
        if boards.is_empty() {
            return;
        }
        let board = self.choose(&boards);
        if self.one_in(2) {
            self.add_with_undo(at, board, StepAction::DiskFull, StepAction::DiskOk);
        } else {
            let ms = self.below(500);
            let slow = |board| StepAction::DiskSlow { board, ms };
            self.add_with_undo(at, board, slow, StepAction::DiskOk);
        }
    }

    /// Adds a step for `target` and, after a random time, the step that undoes it.
    fn add_with_undo<T: Clone>(
        &mut self,
        at: Duration,
        target: T,
        first: impl FnOnce(T) -> StepAction,
        then: impl FnOnce(T) -> StepAction,
    ) {
        let duration = self.failure_duration();
        self.step(at, first(target.clone()));
        self.step(at + duration, then(target));
    }

    fn add_cable_commands(&mut self, at: Duration, first: CableCommand, then: CableCommand) {
        let step = |command| move |cable| StepAction::Cable { cable, command };
        let cable = self.cable();
        self.add_with_undo(at, cable, step(first), step(then));
    }

    fn add_fault(&mut self, at: Duration, kind: FaultKind) {
        let direction = self.choose(&[None, Some(Direction::Out), Some(Direction::In)]);
        let clear = CableCommand::Clear(kind.name().to_owned());
        self.add_cable_commands(at, CableCommand::Set(Fault { direction, kind }), clear);
    }

    fn packet_selector(&mut self) -> PacketSelector {
        let packet = self.choose(&[
            PacketKind::CONNECT,
            PacketKind::CONNACK,
            PacketKind::PUBLISH,
            PacketKind::PUBACK,
            PacketKind::PUBREC,
            PacketKind::PUBREL,
            PacketKind::PUBCOMP,
            PacketKind::SUBSCRIBE,
            PacketKind::SUBACK,
        ]);
        PacketSelector { nth: 1 + self.below(3), ..PacketSelector::next_of(packet) }
    }

    fn board(&mut self) -> String {
        let boards: Vec<_> = self.system.hosts.iter().map(|host| host.name.to_string()).collect();
        self.choose(&boards)
    }

    /// The cable of a bridge or of a program. Bridges are chosen more often.
    fn cable(&mut self) -> String {
        let bridges = self.bridges();
        let programs: Vec<_> = self.programs();
        match (bridges.is_empty(), programs.is_empty()) {
            (true, true) => self.board(),
            (false, true) => self.choose(&bridges),
            (false, false) if !self.one_in(3) => self.choose(&bridges),
            _ => self.choose(&programs),
        }
    }

    fn bridges(&self) -> Vec<String> {
        let bridges = self.system.brokers().flat_map(|(.., broker)| &broker.bridges);
        bridges.map(|bridge| bridge.name.to_string()).collect()
    }

    fn programs(&self) -> Vec<String> {
        self.system.programs().map(|(_, name, _)| name.to_string()).collect()
    }

    /// A random broker or program, or possibly a bridge.
    fn target(&mut self, includes_bridges: bool) -> StepTarget {
        let brokers = self.system.brokers();
        let mut all: Vec<_> =
            brokers.map(|(_, host, _)| StepTarget::Broker(host.name.to_string())).collect();
        // Brokers are in the list twice, because there are more programs than brokers.
        all.extend(all.clone());
        all.extend(self.programs().into_iter().map(StepTarget::Program));
        if includes_bridges {
            all.extend(self.bridges().into_iter().map(StepTarget::Bridge));
        }
        self.choose(&all)
    }
}
