//! Puts into words what a user or a script has done to a system. Each action has three texts: a
//! short one for the trace, a long one for the Lab, and a *mark* on the timeline of a report. The
//! callers choose display names and colours.

use serde::Serialize;
use twinboard_configuration::system::command::{Action, DiskFault};
use twinboard_messaging::cable::CableCommand;
use twinboard_messaging::text::counted;

use super::{Event, fault_text};

/// How good or bad an event is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Level {
    /// Normal operation.
    Normal,
    /// Something works, or works again.
    Good,
    /// Something needs attention.
    Warn,
    /// Something failed, or was refused or lost.
    Bad,
}

/// Whether a mark begins or ends a disturbance.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum MarkEffect {
    Breaks,
    Heals,
    /// It has no duration.
    Moment,
}

/// The words for one action.
#[derive(Debug)]
pub struct ActionText<'a> {
    /// The name of the cable, board, node or bridge.
    pub subject: &'a str,
    /// For a line of the trace: "kill".
    pub short: String,
    /// For the Lab: "killed, without a clean shutdown".
    pub long: String,
    /// For the timeline of a report: the lane, and the text in it.
    pub mark: (String, String),
    pub effect: MarkEffect,
    pub level: Level,
}

impl Event {
    /// The words for an event that [is a command](Self::is_command).
    pub fn action_text(&self) -> Option<ActionText<'_>> {
        use MarkEffect::{Breaks, Heals};
        Some(match self {
            Self::Cable { cable, command } => of_cable(cable.as_str(), command),
            Self::Power { board, on: true } => text(board.as_str(), "power on", Heals, Level::Good),
            Self::Power { board, on: false } => {
                text(board.as_str(), "power off", Breaks, Level::Bad)
            }
            Self::Disk { board, fault } => of_disk(board.as_str(), *fault),
            Self::Node { node, action } => of_node(node.as_str(), *action),
            Self::Bridge { bridge, action } => of_node(bridge.as_str(), *action),
            _ => return None,
        })
    }
}

/// The same words in all places.
fn text<'a>(subject: &'a str, words: &str, effect: MarkEffect, level: Level) -> ActionText<'a> {
    let mark = (subject.to_owned(), words.to_owned());
    ActionText { subject, short: words.to_owned(), long: words.to_owned(), mark, effect, level }
}

fn of_cable<'a>(cable: &'a str, command: &CableCommand) -> ActionText<'a> {
    let (predicate, effect, level) = match command {
        CableCommand::Set(fault) => {
            // Each packet that a fault for single packets disturbs gets its own mark.
            let effect = if fault.kind.lasts() { MarkEffect::Breaks } else { MarkEffect::Moment };
            (fault_text::predicate(fault), effect, Level::Bad)
        }
        CableCommand::Mend => ("is mended".to_owned(), MarkEffect::Heals, Level::Good),
        CableCommand::Clear(name) => {
            (fault_text::predicate_after_clearing(name).to_owned(), MarkEffect::Heals, Level::Warn)
        }
        CableCommand::Release { packets, .. } => {
            let packets = counted(packets, "held packet");
            (format!("lets {packets} pass"), MarkEffect::Moment, Level::Warn)
        }
        CableCommand::Reset => {
            ("breaks all connections once".to_owned(), MarkEffect::Moment, Level::Warn)
        }
    };
    let long = format!("its cable {predicate}");
    ActionText { long, ..text(cable, &command.to_string(), effect, level) }
}

fn of_disk(board: &str, fault: Option<DiskFault>) -> ActionText<'_> {
    let (state, mut words) = match fault {
        None => (
            "works again".to_owned(),
            text(board, "the disk works again", MarkEffect::Heals, Level::Good),
        ),
        Some(DiskFault::Full) => {
            ("full".to_owned(), text(board, "the disk is full", MarkEffect::Breaks, Level::Bad))
        }
        Some(DiskFault::Slow { ms }) => {
            let mut words = text(
                board,
                &format!("the disk takes {ms} ms more"),
                MarkEffect::Breaks,
                Level::Warn,
            );
            words.long += " for each write";
            (format!("{ms} ms slower"), words)
        }
    };
    words.mark = (format!("{board}'s disk"), state);
    words
}

/// The words do not say who has done it, because scripts and edits record the same events as clicks.
fn of_node(subject: &str, action: Action) -> ActionText<'_> {
    let (long, effect) = match action {
        Action::Start => ("started", MarkEffect::Heals),
        Action::Stop => ("stopped", MarkEffect::Breaks),
        Action::Restart => ("restarted", MarkEffect::Moment),
        Action::Kill => ("killed, without a clean shutdown", MarkEffect::Breaks),
        Action::Freeze => ("frozen", MarkEffect::Breaks),
        Action::Thaw => ("thawed", MarkEffect::Heals),
    };
    ActionText { long: long.to_owned(), ..text(subject, &action.to_string(), effect, Level::Warn) }
}
