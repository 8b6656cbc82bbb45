//! When a bridge or a node ran, was connected or was down.

use std::time::Duration;

use super::lanes::{Span, SpanKind};
use crate::broker;
use crate::cable::{Fault, FaultKind};
use crate::gui::parts;
use crate::system::{Action, HostName, NodeName};
use crate::trace::{CableFaults, Event};
use crate::world::Snapshot;
use crate::world::history::{Change, MAX_CHANGES, Problem, What};

/// The changes of a part, with those of the power of its board.
pub(super) fn changes<'a>(
    snapshot: &'a Snapshot,
    part: &str,
    board: Option<&HostName>,
) -> Vec<&'a Change> {
    let history = &snapshot.lab.history;
    let others = board
        .filter(|board| board.as_str() != part)
        .into_iter()
        .flat_map(|board| history.part(board.as_str()));
    let power = others.filter(|change| matches!(change.command(), Some(Event::Power { .. })));
    let mut all: Vec<_> = history.part(part).iter().chain(power).collect();
    all.sort_by_key(|change| change.number);
    all
}

/// What is known of a part after some changes.
#[derive(Default)]
struct Condition {
    is_spare: bool,
    down: Option<(SpanKind, &'static str)>,
    cables: CableFaults,
    /// How the worst fault of its cable looks.
    fault: Option<(SpanKind, String)>,
    /// None for a part that makes no connection.
    is_connected: Option<bool>,
    /// The index of the board to which a program that can move is connected, and its words.
    place: Option<(usize, String)>,
    /// What a broker has last reported about its role as a primary or a standby.
    role: Option<String>,
}

/// The words of a change, if a primary or a standby reports its role.
pub(super) fn role_report(change: &Change) -> Option<&str> {
    let What::Problem(Problem::Reported(entry)) = &change.what else { return None };
    match &entry.event {
        Event::Broker { event: broker::Event::Standby { text }, .. } => Some(text),
        _ => None,
    }
}

fn look_of(fault: &Fault) -> (SpanKind, String) {
    match fault.kind {
        FaultKind::Cut(_) => (SpanKind::Down, "cut".to_owned()),
        FaultKind::Silent(_) => (SpanKind::Down, "cut silently".to_owned()),
        FaultKind::Hold(_) => (SpanKind::Impaired, "holds packets".to_owned()),
        _ => (SpanKind::Impaired, fault.to_string()),
    }
}

impl Condition {
    /// Returns whether the part has started.
    fn follow(&mut self, change: &Change) -> bool {
        self.role = role_report(change)
            .map(str::to_owned)
            .or(self.role.take().filter(|_| self.down.is_none()));
        match (&change.what, change.command()) {
            (What::Connected(_), _) => self.is_connected = Some(true),
            (What::Disconnected, _) => self.is_connected = Some(false),
            (_, Some(Event::Power { on, .. })) => {
                self.down = (!on).then_some((
                    if self.is_spare { SpanKind::Spare } else { SpanKind::Down },
                    "no power",
                ));
                return *on;
            }
            (_, Some(Event::Node { action, .. } | Event::Bridge { action, .. })) => {
                self.down = match action {
                    Action::Stop => Some((SpanKind::Down, "stopped")),
                    Action::Kill => Some((SpanKind::Down, "killed")),
                    Action::Freeze => Some((SpanKind::Down, "frozen")),
                    Action::Start | Action::Restart | Action::Thaw => None,
                };
                return matches!(action, Action::Start | Action::Restart);
            }
            (_, Some(command @ Event::Cable { cable, .. })) => {
                self.cables.record(command);
                self.fault = self.cables.worst(cable.as_str()).map(look_of);
            }
            _ => {}
        }
        false
    }

    fn look(&self) -> (SpanKind, &str) {
        match (self.down, &self.fault, self.is_connected) {
            (Some(look), ..) => look,
            // The cable with the name of a broker is that of its other clients.
            (None, _, None) => (SpanKind::Runs, self.role.as_deref().unwrap_or("running")),
            (None, Some((kind, words)), _) => (*kind, words),
            (None, None, Some(false)) => (SpanKind::Impaired, "not connected"),
            (None, None, Some(true)) => match &self.place {
                Some((board, words)) => (SpanKind::Machine(*board), words),
                None => (SpanKind::Connected, "connected"),
            },
        }
    }
}

/// The spans of a bridge, or of a node on `board`.
pub(super) fn conditions(
    snapshot: &Snapshot,
    part: &str,
    board: Option<&HostName>,
    now: Duration,
) -> Vec<Span> {
    let (history, system) = (&snapshot.lab.history, &snapshot.system);
    let lane = history.part(part);
    let is_spare = system.is_spare(&NodeName::new(part));
    let connects = board.is_none()
        || board.is_some_and(|own| own.as_str() != part)
            && lane.iter().any(|own| matches!(own.what, What::Connected(_)));
    let mut condition = Condition {
        is_spare,
        down: is_spare.then_some((SpanKind::Spare, "not started")),
        is_connected: connects.then_some(false),
        ..Condition::default()
    };
    let can_move = parts::can_move(system, &NodeName::new(part));
    let forgotten = lane.front().filter(|_| lane.len() == MAX_CHANGES).map(|first| first.at);
    let start = forgotten.or(history.start.map(|(_, at)| at)).unwrap_or(now);
    let (kind, words) = condition.look();
    let mut spans = vec![Span { from: start, to: now, kind, text: words.to_owned() }];
    for change in changes(snapshot, part, board) {
        let has_started = condition.follow(change);
        if let (What::Connected(board), true) = (&change.what, can_move) {
            let found = snapshot
                .hosts
                .iter()
                .enumerate()
                .find(|(_, host)| Some(&host.name) == board.as_ref());
            condition.place = found.map(|(index, host)| (index, format!("at {}", host.title)));
        }
        condition.is_connected = condition.is_connected.filter(|_| connects);
        let (kind, words) = condition.look();
        if let Some(last) =
            spans.last_mut().filter(|last| has_started || (last.kind, &*last.text) != (kind, words))
        {
            last.to = change.at.max(last.from);
            let from = last.to;
            spans.push(Span { from, to: now, kind, text: words.to_owned() });
        }
    }
    spans
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cable::CableCommand;
    use crate::system::{CableName, Command};
    use crate::world::fixtures::SimLab;

    #[test]
    fn a_cut_lasts_while_another_fault_comes_and_goes() {
        let bridge = "bridge_to_broker1";
        let delay = || CableCommand::Set(toml::from_str("delay = { ms = 20 }").expect("a fault"));
        let clear = |name: &str| CableCommand::Clear(name.to_owned());
        let mut lab = SimLab::builtin("dual-board");
        for command in [CableCommand::cut(), delay(), clear("delay"), delay(), clear("cut")] {
            lab.execute(Command::Cable { cable: CableName::new(bridge), command });
        }
        let snapshot = lab.snapshot();
        let spans = conditions(&snapshot, bridge, None, snapshot.now);
        let [.., cut, delayed] = &spans[..] else { panic!("too few spans") };
        // The lab runs for 8 seconds after each command.
        assert_eq!((&*cut.text, cut.from.abs_diff(cut.to)), ("cut", Duration::from_secs(32)));
        assert_eq!(delayed.text, "delay packets by 20 ms");
    }
}
