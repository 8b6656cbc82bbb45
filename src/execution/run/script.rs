//! The state machine that goes through the steps of a script.
//!
//! It does no I/O and reads no clock. Its caller passes in the time and a snapshot, and is told to
//! send a command or to wait. So one script works in real and in simulated time.

use std::time::Duration;

use twinboard_configuration::conf::scenario::{Condition, Step, StepAction};
use twinboard_configuration::system::command::{Command, to_command};
use twinboard_messaging::program::ConnectionState;
use twinboard_messaging::program::console::Work;

use crate::world::condition::{holds, unmet_in_titles, unmet_reason};
use crate::world::snapshot::{RunState, Snapshot};

pub use twinboard_configuration::system::command::to_step_action;

/// A script, and the step that is next.
#[derive(Debug, Clone)]
pub struct Script {
    steps: Vec<Step>,
    next: usize,
    /// The value of `commands_done` that the world must reach before the next step.
    sent: u64,
    /// The value that it is known to have, although no snapshot has shown that.
    confirmed: u64,
    waiting_since: Option<Duration>,
    /// Since when the script has waited for a client of the console.
    console_since: Option<Duration>,
    /// When the script began. The `at` of a step counts from here.
    began: Option<Duration>,
    /// The step whose command was sent last, until [`Script::take_not_done`] has seen its result.
    unchecked: Option<usize>,
}

/// What the player must do next.
#[derive(Debug, Clone, PartialEq)]
pub enum ScriptAction {
    /// Send this command. It belongs to the step with this index.
    Send(usize, Command),
    /// Nothing: this step, a wait, is complete.
    StepDone(usize),
    /// Wait for a new snapshot, or until this time.
    Wait { until: Option<Duration> },
    /// Wait until this time. No snapshot changes anything before.
    Sleep { until: Duration },
    /// Stop: the condition of this step was not met in time.
    TimedOut(usize),
    /// Stop: all steps are done.
    Done,
}

/// How long a step waits for the first connection of its program.
const MAX_FIRST_CONNECT: Duration = Duration::from_secs(10);

/// Whether a program has started and was not connected yet.
fn is_connecting(program: &str, snapshot: &Snapshot) -> bool {
    let mut programs = snapshot.programs().map(|(_, program)| program);
    programs.any(|view| {
        view.name.as_str() == program
            && view.run == RunState::Running
            && view.state.connection == ConnectionState::default()
    })
}

/// Whether a client of the console has not published or subscribed yet. A script waits for it, as a
/// person does.
fn is_console_busy(snapshot: &Snapshot) -> bool {
    snapshot.programs().any(|(_, program)| {
        // A client that publishes once is ready only when it has ended.
        let is_ready = match program.setup.line().map(|line| &line.work) {
            None => true,
            Some(Work::Publish { count, .. }) => *count > 1 && program.is_online(),
            Some(Work::Subscribe(_)) => program.state.shown.subscribed,
        };
        !is_ready && program.run == RunState::Running
    })
}

/// Why the client of the last line of the console has neither published nor subscribed; none if it
/// has.
fn console_failure(snapshot: &Snapshot) -> Option<String> {
    let run = snapshot.lab.console.last()?;
    let (_, client) = snapshot.program(&run.name)?;
    let shown = &client.state.shown;
    let (is_done, work) = match &run.line.work {
        Work::Publish { count, .. } => {
            (shown.unsent < *count || (*count > 1 && client.is_online()), "published")
        }
        Work::Subscribe(_) => (shown.subscribed, "subscribed"),
    };
    if is_done {
        return None;
    }
    let why = run.last_error().unwrap_or("its broker has not answered");
    Some(format!("`{}` has not {work}: {why}", run.name))
}

impl Script {
    /// Creates a script for a world that has already carried out `done` commands.
    pub fn new(steps: Vec<Step>, done: u64) -> Self {
        Self {
            steps,
            next: 0,
            sent: done,
            confirmed: 0,
            waiting_since: None,
            console_since: None,
            began: None,
            unchecked: None,
        }
    }

    /// The number of steps that are done, and of all steps.
    pub fn progress(&self) -> (usize, usize) {
        (self.next, self.steps.len())
    }

    /// The value of `commands_done` when the world has carried out all commands so far.
    pub fn commands_sent(&self) -> u64 {
        self.sent
    }

    pub fn steps(&self) -> &[Step] {
        &self.steps
    }

    /// Whether what comes next depends on the state of the world. Most commands do not.
    pub(crate) fn needs_snapshot(&self) -> bool {
        use StepAction::{Message, Publish, Wait, WaitUntil};
        self.steps.get(self.next).is_none_or(|step| {
            matches!(step.action, Message { .. } | Publish { .. } | Wait(_) | WaitUntil { .. })
        })
    }

    /// Notes that the last command has reached its goal, in place of a snapshot that shows it.
    pub(crate) fn confirm(&mut self) {
        self.confirmed = self.sent;
        self.unchecked = None;
    }

    /// The next action for this snapshot at time `now`. After [`ScriptAction::Send`] and
    /// [`ScriptAction::StepDone`], call this again at once.
    pub fn next_action(&mut self, snapshot: &Snapshot, now: Duration) -> ScriptAction {
        if snapshot.commands_done.max(self.confirmed) < self.sent {
            return ScriptAction::Wait { until: None };
        }
        let began = *self.began.get_or_insert(now);
        if is_console_busy(snapshot) {
            let until = *self.console_since.get_or_insert(now) + MAX_FIRST_CONNECT;
            if now < until {
                return ScriptAction::Wait { until: Some(until) };
            }
        } else {
            self.console_since = None;
        }
        let Some(step) = self.steps.get(self.next) else { return ScriptAction::Done };
        if let Some(at) = step.at.map(|at| began + at)
            && now < at
        {
            return ScriptAction::Sleep { until: at };
        }
        if let StepAction::Message { program, .. } | StepAction::Publish { program, .. } =
            &step.action
            && is_connecting(program, snapshot)
        {
            // Otherwise it depends on chance whether a first message of QoS 0 is sent.
            let until = *self.waiting_since.get_or_insert(now) + MAX_FIRST_CONNECT;
            if now < until {
                return ScriptAction::Wait { until: Some(until) };
            }
        }
        let (condition, within) = match &step.action {
            StepAction::WaitUntil { condition, within } => (condition, within),
            StepAction::Wait(time) => {
                let until = *self.waiting_since.get_or_insert(now) + *time;
                if now < until {
                    return ScriptAction::Sleep { until };
                }
                return ScriptAction::StepDone(self.finish_step());
            }
            action => {
                let command = to_command(action);
                self.sent += 1;
                self.unchecked = Some(self.next);
                return ScriptAction::Send(self.finish_step(), command);
            }
        };
        let until = *self.waiting_since.get_or_insert(now) + *within;
        if holds(condition, snapshot) {
            ScriptAction::StepDone(self.finish_step())
        } else if now >= until {
            ScriptAction::TimedOut(self.next)
        } else {
            ScriptAction::Wait { until: Some(until) }
        }
    }

    /// Why the last step that has sent a command was not done, once a snapshot shows that. Each
    /// reason is returned once. Call this before [`Script::next_action`], with the same arguments.
    pub(crate) fn take_not_done(&mut self, snapshot: &Snapshot, now: Duration) -> Option<String> {
        let index = self.unchecked?;
        if snapshot.commands_done < self.sent {
            return None;
        }
        let mut why = snapshot.lab.why_not_done.clone();
        if why.is_none() && matches!(self.steps[index].action, StepAction::Console(_)) {
            let until = self.console_since.unwrap_or(now) + MAX_FIRST_CONNECT;
            if is_console_busy(snapshot) && now < until {
                return None;
            }
            why = console_failure(snapshot);
        }
        self.unchecked = None;
        why
    }

    /// Goes to the next step. Returns the index of the one that is done.
    fn finish_step(&mut self) -> usize {
        self.waiting_since = None;
        self.next += 1;
        self.next - 1
    }

    /// Why the condition of this step was not met in time; empty if the step has no condition.
    pub fn timeout_reason(&self, step: usize, snapshot: &Snapshot) -> String {
        timeout_text(&self.steps[step], snapshot, |condition| unmet_reason(condition, snapshot))
            .unwrap_or_default()
    }
}

/// Like [`Script::timeout_reason`], but with the titles that a window shows in place of ids. None
/// if the step has no condition.
pub fn timeout_in_titles(step: &Step, snapshot: &Snapshot) -> Option<String> {
    timeout_text(step, snapshot, |condition| unmet_in_titles(condition, snapshot))
}

fn timeout_text(
    step: &Step,
    snapshot: &Snapshot,
    why_unmet: impl Fn(&Condition) -> Option<String>,
) -> Option<String> {
    let StepAction::WaitUntil { condition, within } = &step.action else { return None };
    let causes = snapshot.lab.causes.iter().filter(|diagnosis| diagnosis.cause.is_of_broker());
    let mut reasons = Vec::new();
    if let Some(reason) = why_unmet(condition) {
        reasons.push(reason);
    }
    reasons.extend(causes.map(|diagnosis| diagnosis.what.clone()));
    let why = reasons.join("; ");
    Some(format!("the condition did not become true within {} s: {why}", within.as_secs()))
}

#[cfg(test)]
mod tests {
    use twinboard_configuration::conf::scenario::StepTarget;
    use twinboard_configuration::system::{
        Action, BridgeName, CableName, DiskFault, HostName, NodeName,
    };
    use twinboard_messaging::cable;
    use twinboard_messaging::mqtt::{ClientId, Message, QoS, Topic};
    use twinboard_messaging::program::SensorName;

    use super::*;
    use crate::world::fixtures::{builtin_system, dual_board, program_mut};

    fn step(action: StepAction) -> Step {
        Step { say: None, at: None, engine: None, action, line: 1 }
    }

    fn secs(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    #[test]
    fn steps_wait_for_their_times() {
        let power = |at, board: &str| {
            let at = Some(Duration::from_millis(at));
            Step { at, ..step(StepAction::PowerOff(board.to_owned())) }
        };
        let steps = vec![
            power(500, "a"),
            step(StepAction::Wait(Duration::from_millis(300))),
            power(600, "b"),
        ];
        let mut snapshot = dual_board();
        let mut script = Script::new(steps, 0);
        let ms = Duration::from_millis;
        let off = |board| Command::Power { board: HostName::new(board), on: false };
        // The script begins at 10 s.
        let until = |at| ScriptAction::Sleep { until: ms(at) };
        assert_eq!(script.next_action(&snapshot, ms(10_000)), until(10_500));
        assert_eq!(script.next_action(&snapshot, ms(10_499)), until(10_500));
        assert_eq!(script.next_action(&snapshot, ms(10_510)), ScriptAction::Send(0, off("a")));
        snapshot.commands_done = 1;
        assert_eq!(script.next_action(&snapshot, ms(10_520)), until(10_820));
        assert_eq!(script.next_action(&snapshot, ms(10_830)), ScriptAction::StepDone(1));
        // The time of the last step has already passed.
        assert_eq!(script.next_action(&snapshot, ms(10_830)), ScriptAction::Send(2, off("b")));
    }

    #[test]
    fn steps_wait_for_commands_and_conditions() {
        let program = "card1_monitor".to_owned();
        let sensor = SensorName::from(2);
        let is_ok = Condition::Shows {
            program: program.clone(),
            sensor: sensor.clone(),
            shown: "ok".to_owned(),
        };
        let steps = vec![
            step(StepAction::Toggle { program: program.clone(), sensor: sensor.clone() }),
            step(StepAction::WaitUntil { condition: is_ok, within: secs(5) }),
            step(StepAction::Kill(StepTarget::Program(program))),
        ];
        let mut snapshot = dual_board();
        let mut script = Script::new(steps, 0);
        let program = NodeName::new("card1_monitor");
        let toggle = Command::Toggle { program: program.clone(), sensor };
        assert_eq!(script.next_action(&snapshot, secs(1)), ScriptAction::Send(0, toggle));
        // The command is not carried out yet, so the sensor's state is not checked.
        program_mut(&mut snapshot, "card1_monitor").state.own_sensors[1].state = Some(true);
        assert_eq!(script.next_action(&snapshot, secs(1)), ScriptAction::Wait { until: None });
        snapshot.commands_done = 1;
        program_mut(&mut snapshot, "card1_monitor").state.own_sensors[1].state = Some(false);
        assert_eq!(
            script.next_action(&snapshot, secs(2)),
            ScriptAction::Wait { until: Some(secs(7)) }
        );
        assert_eq!(
            script.next_action(&snapshot, secs(6)),
            ScriptAction::Wait { until: Some(secs(7)) }
        );
        assert_eq!(script.clone().next_action(&snapshot, secs(7)), ScriptAction::TimedOut(1));
        let why = script.timeout_reason(1, &snapshot);
        assert_eq!(
            why,
            "the condition did not become true within 5 s: card1_monitor shows sensor 2 as KO"
        );
        program_mut(&mut snapshot, "card1_monitor").state.own_sensors[1].state = Some(true);
        assert_eq!(script.next_action(&snapshot, secs(6)), ScriptAction::StepDone(1));
        let kill = Command::Node { node: program, action: Action::Kill };
        assert_eq!(script.next_action(&snapshot, secs(6)), ScriptAction::Send(2, kill));
        snapshot.commands_done = 2;
        assert_eq!(script.next_action(&snapshot, secs(6)), ScriptAction::Done);
    }

    #[test]
    fn steps_and_commands_are_converted() {
        let name = || "x".to_owned();
        let node = |name: &str| name.to_owned();
        let system = builtin_system("dual-board");
        let check = |action: StepAction, expected: Command| {
            assert_eq!(super::to_step_action(&expected, &system), Ok(action.clone()));
            assert_eq!(to_command(&action), expected);
        };
        let board = HostName::new("x");
        let bridge = BridgeName::new("x");
        let program = NodeName::new("x");
        let action = Action::Stop;
        for (ok, to, value) in
            [(Some(false), None, false.into()), (None, Some(21.5.into()), serde_json::json!(21.5))]
        {
            let sensor = SensorName::from("air");
            check(
                StepAction::Set { program: name(), sensor: sensor.clone(), ok, to },
                Command::Set { program: program.clone(), sensor, value },
            );
        }
        check(
            StepAction::Publish { program: name(), count: 100 },
            Command::Publish { program: program.clone(), count: 100 },
        );
        let topic = Topic::parse("a/b").expect("a topic");
        let message = Message::new(topic, "x", QoS::ExactlyOnce, true);
        check(
            StepAction::Message { program: name(), message: message.clone() },
            Command::Message { program, message },
        );
        check(
            StepAction::Stop(StepTarget::Program(node("card1_monitor"))),
            Command::Node { node: NodeName::new("card1_monitor"), action },
        );
        check(
            StepAction::Start(StepTarget::Broker(node("board1"))),
            Command::Node { node: NodeName::new("board1"), action: Action::Start },
        );
        check(
            StepAction::Restart(StepTarget::Bridge(name())),
            Command::Bridge { bridge: bridge.clone(), action: Action::Restart },
        );
        check(StepAction::PowerOff(name()), Command::Power { board: board.clone(), on: false });
        check(StepAction::PowerOn(name()), Command::Power { board, on: true });
        let cable_command = |command| Command::Cable { cable: CableName::new("x"), command };
        for command in
            [cable::CableCommand::cut(), cable::CableCommand::Reset, cable::CableCommand::Mend]
        {
            let action = StepAction::Cable { cable: name(), command: command.clone() };
            check(action, cable_command(command));
        }
        let disk = |fault| Command::Disk { board: HostName::new("x"), fault };
        check(StepAction::DiskFull(name()), disk(Some(DiskFault::Full)));
        let slow = StepAction::DiskSlow { board: name(), ms: 5 };
        check(slow, disk(Some(DiskFault::Slow { ms: 5 })));
        check(StepAction::DiskOk(name()), disk(None));
        check(
            StepAction::EndSession { board: name(), client: name() },
            Command::EndSession { board: HostName::new("x"), client: ClientId::new("x") },
        );
    }
}
