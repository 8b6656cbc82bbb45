//! `twinboard run --by-hand`: reads steps from standard input, one per line, in the syntax of a
//! script. For a wrong step, it prints an error message, and the run continues. Each step is
//! answered with `done:`, `not done:` or `wrong:`.

use std::io::{BufRead, IsTerminal, Write};
use std::sync::LazyLock;
use std::{io, thread};

use anyhow::Context;
use crossbeam_channel::{Receiver, bounded};
use twinboard_configuration::conf::scenario;
use twinboard_configuration::files::folder::CheckedScenario;
use twinboard_execution::run::player::Progress;
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::snapshot::{CableState, CableView, NodeView, RunState};
use twinboard_messaging::cable::fault;
use twinboard_messaging::text::{brief, visible};

use super::live_target::LiveTarget;
use super::script_run::ScriptRun;
use crate::cli::help;
use crate::cli::process::output::errln;

/// When the queue is full, the thread that reads standard input waits. It holds more lines than a pipe
/// does, so that a reader sees how far it has fallen behind.
const MAX_QUEUED_LINES: usize = 10_000;

static HELP: LazyLock<String> = LazyLock::new(|| {
    let steps = help::lines(scenario::FORMS, "", "");
    let faults = help::lines(fault::FORMS, "fault = { cable = \"board1\", ", " }");
    format!(
        "Write one step per line, as in a script. Put a comma between several keys.\n{steps}\
         A cable has the name of its bridge or program; at a board's public port, the name of the board. Faults:\n{faults}  \
         show   list the cables, their faults and the held packets\n  \
         help   show this text\n  \
         quit   end the run, and print the verdict; the end of the input does the same\n"
    )
});

/// Steps from standard input, and where the answers go.
pub(in crate::cli) struct StepInput {
    opened: CheckedScenario,
    lines: Receiver<String>,
    answers: Box<dyn Write>,
}

/// The lines of standard input. The thread that reads them ends with the input or with the process,
/// because a read of standard input cannot be cancelled.
pub(in crate::cli) fn read_lines() -> anyhow::Result<Receiver<String>> {
    let (sender, lines) = bounded(MAX_QUEUED_LINES);
    let read = move || {
        for line in io::stdin().lock().split(b'\n') {
            let line = match line {
                Ok(line) => line,
                Err(error) => return errln!("twinboard: standard input cannot be read: {error}"),
            };
            // A line in another encoding must not end the input.
            let line = String::from_utf8_lossy(&line).trim_end_matches('\r').to_owned();
            if sender.send(line).is_err() {
                return;
            }
        }
    };
    thread::Builder::new()
        .name("standard input".to_owned())
        .spawn(read)
        .context("the thread for standard input cannot be started")?;
    Ok(lines)
}

impl StepInput {
    pub(in crate::cli) fn begin(
        opened: CheckedScenario,
        answers: Box<dyn Write>,
    ) -> anyhow::Result<Self> {
        Ok(Self { opened, lines: read_lines()?, answers })
    }

    /// Plays the steps until the input ends, and adds those that succeeded to the steps of
    /// `script_run`.
    pub(in crate::cli) fn run(
        mut self,
        script_run: &mut ScriptRun<'_, LiveTarget<'_>>,
    ) -> anyhow::Result<()> {
        if io::stdin().is_terminal() {
            errln!();
            errln!("Write one step per line; `help` lists them, `quit` ends the run.");
        }
        while let Some(line) = self.next_line(script_run)? {
            match line.trim() {
                "" => {}
                comment if comment.starts_with('#') => {}
                "quit" | "exit" => break,
                "help" => self.answers.write_all(HELP.as_bytes())?,
                "show" => {
                    let player = &mut script_run.player;
                    player.target.catch_up(&mut player.snapshot)?;
                    self.answers.write_all(show(&player.snapshot).as_bytes())?;
                }
                text => self.play_step(text, script_run)?,
            }
            self.answers.flush()?;
        }
        Ok(())
    }

    /// Waits for a line of input, and prints the output of the console meanwhile.
    fn next_line(
        &self,
        script_run: &mut ScriptRun<'_, LiveTarget<'_>>,
    ) -> anyhow::Result<Option<String>> {
        let (player, print_console) = script_run.player_and_console_printer();
        player.target.next_line(&self.lines, &mut player.snapshot, print_console)
    }

    /// Parses and plays one step, and writes the answer.
    fn play_step(
        &mut self,
        text: &str,
        script_run: &mut ScriptRun<'_, LiveTarget<'_>>,
    ) -> anyhow::Result<()> {
        let step = match self.opened.step(text) {
            Ok(step) => step,
            Err(error) => {
                for mistake in error.mistakes {
                    writeln!(self.answers, "wrong: {}", brief(mistake.message))?;
                    if let Some(help) = mistake.help {
                        writeln!(self.answers, "    help: {}", brief(help))?;
                    }
                }
                return Ok(());
            }
        };
        let what = step.action.to_string();
        let player = &mut script_run.player;
        let mut failure = None;
        let commands_before = player.commands_sent;
        player.play_and_watch(vec![step], |progress| match progress {
            Progress::Step { failed, .. } => failure = failed,
            Progress::NotDone(why) => failure = Some(why),
            Progress::Snapshot(_) => {}
        })?;
        // Unlike a script, a person is also told if the step had nothing to change.
        let sent_command = player.commands_sent > commands_before;
        let error = if sent_command { player.snapshot.last_error.clone() } else { None };
        if let Some(why) = failure.or(error) {
            writeln!(self.answers, "not done: {}: {}", brief(what), brief(why))?;
            return Ok(());
        }
        writeln!(self.answers, "done: {}", brief(&what))?;
        script_run.add_step(what, None);
        Ok(())
    }
}

/// Answers `show`: lists the cables with their faults and held packets, and all parts that do not
/// run normally.
fn show(snapshot: &Snapshot) -> String {
    let mut lines: Vec<String> = snapshot.cables.iter().flat_map(cable_lines).collect();
    for board in &snapshot.hosts {
        for node in &board.nodes {
            let what = match node {
                NodeView::Broker(_) => format!("the broker of {}", board.name),
                NodeView::Program(_) | NodeView::Balancer(_) => node.name().to_string(),
            };
            match node.run() {
                RunState::Running => {}
                RunState::Frozen => lines.push(format!("{what} is frozen")),
                RunState::Stopped => lines.push(format!("{what} is stopped")),
                RunState::Killed => lines.push(format!("{what} was killed")),
                RunState::Failed(why) => lines.push(format!("{what} failed: {why}")),
            }
        }
        if let Some(fault) = board.disk {
            lines.push(format!("the disk of {}: {fault}", board.name));
        }
        let store_trouble = board.broker().and_then(|broker| broker.store_trouble.as_ref());
        if let Some(reason) = store_trouble {
            lines.push(format!(
                "the broker of {} does not accept new messages: {reason}",
                board.name
            ));
        }
    }
    lines.iter().map(|line| visible(line) + "\n").collect()
}

fn cable_lines(cable: &CableView) -> Vec<String> {
    let dialer = cable.dialer.as_ref().map_or("any client", |dialer| dialer.name());
    let state = match cable.state {
        CableState::Whole if cable.faults.is_empty() => "no faults",
        CableState::Whole => "with faults",
        CableState::Cut => "cut",
        CableState::Silent => "cut silently",
    };
    let mut lines = vec![format!("{}: {dialer} to {}, {state}", cable.name, cable.target.name())];
    lines.extend(cable.faults.iter().map(|fault| format!("    fault: {fault}")));
    lines.extend(cable.held.iter().enumerate().map(|(index, held)| {
        let number = index + 1;
        let connection = held.connection;
        let direction = held.direction;
        format!("    held: {number}. {direction}, connection {connection}: {}", held.description)
    }));
    lines
}

#[cfg(test)]
mod tests {
    use twinboard_configuration::files::folder::Folder;
    use twinboard_configuration::system::{CableName, DiskFault, HostName};
    use twinboard_execution::trace::Endpoint;
    use twinboard_execution::world::fixtures;
    use twinboard_execution::world::fixtures::broker_mut;
    use twinboard_messaging::cable::fault::Hold;
    use twinboard_messaging::cable::{Direction, Fault};

    use super::*;

    #[test]
    fn help_lists_valid_steps_and_all_faults() {
        let folder = Folder::builtin("dual-board").expect("a built-in scenario");
        let opened = folder.open("host").expect("a valid scenario");
        let steps =
            HELP.lines().filter(|line| line.contains(" = ") && !line.contains("\"counter\""));
        let mut count = 0;
        for line in steps {
            let step = line.split("    ").next().expect("a first part").trim();
            opened.step(step).unwrap_or_else(|error| panic!("{step}: {error}"));
            count += 1;
        }
        assert!(count > 12, "{count}");
        let page = include_str!("../../../../assets/manual/scenario.md");
        for word in twinboard_configuration::conf::scenario::STEP_ACTIONS
            .iter()
            .chain(twinboard_messaging::cable::fault::NAMES)
        {
            assert!(HELP.contains(word) && page.contains(word), "{word}");
        }
    }

    #[test]
    fn show_lists_cables_and_troubled_parts() {
        let mut snapshot = fixtures::dual_board();
        let board = |name| Endpoint::Board(HostName::new(name));
        let held = |direction, description: &str| twinboard_execution::world::snapshot::HeldView {
            connection: 4,
            direction,
            description: description.to_owned(),
        };
        snapshot.cables = vec![
            CableView {
                name: CableName::new("up"),
                dialer: Some(board("board2")),
                target: board("board1"),
                state: CableState::Whole,
                faults: vec![Fault::both(Hold::default())],
                held: vec![held(Direction::Out, "PUBLISH 1 a"), held(Direction::In, "PUBREC 7 b")],
                unfinished: Vec::new(),
            },
            CableView {
                name: CableName::new("board1"),
                dialer: None,
                target: board("board1"),
                state: CableState::Whole,
                faults: Vec::new(),
                held: Vec::new(),
                unfinished: Vec::new(),
            },
        ];
        broker_mut(&mut snapshot, 0).run = RunState::Frozen;
        snapshot.hosts[1].disk = Some(DiskFault::Slow { ms: 5 });
        let expected = "up: board2 to board1, with faults\n    \
                        fault: hold every packet\n    \
                        held: 1. out, connection 4: PUBLISH 1 a\n    \
                        held: 2. in, connection 4: PUBREC 7 b\n\
                        board1: any client to board1, no faults\n\
                        the broker of board1 is frozen\n\
                        the disk of board2: each commit takes 5 ms more\n";
        assert_eq!(show(&snapshot), expected);
    }
}
