//! Puts into words what a user or a script has done to a system. Each action has three texts: a
//! short one for the trace, a long one for the Lab, and a *mark* on the timeline of a report. The
//! callers choose display names and colours.

use serde::Serialize;

use super::Event;
use crate::cable::{CableCommand, FaultKind};
use crate::system::command::{Action, DiskFault};

/// How good or bad an event is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Level {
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
pub(crate) struct ActionText<'a> {
    /// The name of the cable, board, node or bridge.
    pub subject: &'a str,
    /// For a line of the trace: "kill".
    pub short: String,
    /// For the Lab: "killed by hand, without a clean shutdown".
    pub long: String,
    /// For the timeline of a report: the lane, and the text in it.
    pub mark: (String, String),
    pub effect: MarkEffect,
    pub level: Level,
}

impl Event {
    /// The words for an event that [is a command](Self::is_command).
    pub(crate) fn action_text(&self) -> Option<ActionText<'_>> {
        use MarkEffect::{Breaks, Heals};
        Some(match self {
            Self::Cable { cable, command } => of_cable(cable.as_str(), command),
            Self::Power { board, on: true } => text(board.as_str(), "power on", Heals, Level::Good),
            Self::Power { board, on: false } => {
                text(board.as_str(), "power off", Breaks, Level::Bad)
            }
            Self::Disk { board, fault } => of_disk(board.as_str(), *fault),
            Self::Node { node, action } => by_hand(node.as_str(), *action),
            Self::Bridge { bridge, action } => by_hand(bridge.as_str(), *action),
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
    let (long, effect, level) = match command {
        CableCommand::Set(fault) => {
            let long = match fault.kind {
                FaultKind::Cut(_) => {
                    "its cable is cut, and both ends notice that at once".to_owned()
                }
                FaultKind::Silent(_) => {
                    "its cable is cut silently, so neither end notices".to_owned()
                }
                _ => format!("cable set to {fault}"),
            };
            // Each packet that a fault for single packets disturbs gets its own mark.
            let effect = if fault.kind.lasts() { MarkEffect::Breaks } else { MarkEffect::Moment };
            (long, effect, Level::Bad)
        }
        CableCommand::Mend => ("its cable is mended".to_owned(), MarkEffect::Heals, Level::Good),
        CableCommand::Clear(_) => (format!("cable: {command}"), MarkEffect::Heals, Level::Warn),
        _ => (format!("cable: {command}"), MarkEffect::Moment, Level::Warn),
    };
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

fn by_hand(subject: &str, action: Action) -> ActionText<'_> {
    let (long, effect) = match action {
        Action::Start => ("started by hand", MarkEffect::Heals),
        Action::Stop => ("stopped by hand", MarkEffect::Breaks),
        Action::Restart => ("restarted by hand", MarkEffect::Moment),
        Action::Kill => ("killed by hand, without a clean shutdown", MarkEffect::Breaks),
        Action::Freeze => ("frozen by hand", MarkEffect::Breaks),
        Action::Thaw => ("thawed by hand", MarkEffect::Heals),
    };
    ActionText { long: long.to_owned(), ..text(subject, &action.to_string(), effect, Level::Warn) }
}
