//! Computes the timeline's [`Span`]s for a bridge or a node.
//!
//! The history of a run has the changes of each part, such as commands and new connections.
//! `conditions` replays them, and begins a new span whenever the state changes, as in "connected",
//! "cut", "connected". The power of the part's board and the faults of its cable count, too.

use std::time::Duration;

use twinboard_configuration::system::{Action, HostName, NodeName};
use twinboard_execution::trace::fault_text;
use twinboard_execution::trace::{CableFaults, Event};
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::history::{Change, ChangeKind, MAX_CHANGES, Problem};
use twinboard_messaging::broker;
use twinboard_messaging::cable::{Fault, FaultKind};

use super::lanes::{Span, SpanKind};
use crate::gui::parts;

/// The changes of a part, with those of the power of its board.
pub(super) fn changes<'a>(
    snapshot: &'a Snapshot,
    part: &str,
    board: Option<&HostName>,
) -> Vec<&'a Change> {
    let history = &snapshot.lab.history;
    let mut all: Vec<_> = history.part(part).iter().collect();
    // A broker has the name of its board, so its own changes include those of the power.
    if let Some(board) = board
        && board.as_str() != part
    {
        let is_power = |change: &&Change| matches!(change.command(), Some(Event::Power { .. }));
        all.extend(history.part(board.as_str()).iter().filter(is_power));
    }
    all.sort_by_key(|change| change.number);
    all
}

/// What is known of a part after some changes.
#[derive(Default)]
struct Condition {
    /// Whether the part is on a spare board, for which it is normal to have no power.
    is_spare: bool,
    /// How the part looks while it does not run. `None` while it runs.
    down: Option<(SpanKind, &'static str)>,
    has_successor: bool,
    cables: CableFaults,
    /// How the worst fault of its cable looks.
    fault: Option<(SpanKind, String)>,
    /// None for a part that makes no connection.
    is_connected: Option<bool>,
    /// For a program that can change its broker: the index of the board to which it is connected,
    /// and the words for that.
    place: Option<(usize, String)>,
    /// What a broker has last reported about its role as a primary or a standby.
    role: Option<String>,
}

/// The words of a change, if a primary or a standby reports its role.
pub(super) fn role_report(change: &Change) -> Option<&str> {
    let ChangeKind::Problem(Problem::Reported(entry)) = &change.what else { return None };
    match &entry.event {
        Event::Broker { event: broker::Event::Standby { text }, .. } => Some(text),
        _ => None,
    }
}

fn look_of(fault: &Fault) -> (SpanKind, String) {
    match fault.kind {
        FaultKind::Cut(_) => (SpanKind::Down, "cut".to_owned()),
        FaultKind::Silent(_) => (SpanKind::Down, "cut silently".to_owned()),
        _ => (SpanKind::Impaired, fault_text::predicate(fault)),
    }
}

impl Condition {
    /// Applies the next change. Returns whether it has started the part.
    fn follow(&mut self, change: &Change) -> bool {
        if let Some(role) = role_report(change) {
            self.role = Some(role.to_owned());
        } else if self.down.is_some() {
            self.role = None;
        }
        match (&change.what, change.command()) {
            (ChangeKind::Connected(_), _) => self.is_connected = Some(true),
            (ChangeKind::Disconnected, _) => self.is_connected = Some(false),
            (ChangeKind::Successor { has_come }, _) => self.has_successor = *has_come,
            _ if change.broker_failure().is_some() => {
                self.down = Some((SpanKind::Down, "failed"));
            }
            (_, Some(Event::Power { on, .. })) => {
                let kind = if self.is_spare { SpanKind::Spare } else { SpanKind::Down };
                self.down = if *on { None } else { Some((kind, "no power")) };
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

    /// The kind and the words of the span for the present state.
    fn look(&self) -> (SpanKind, &str) {
        match (self.down, &self.fault, self.is_connected) {
            _ if self.has_successor => (SpanKind::Connected, "taken over by your client"),
            (Some(look), ..) => look,
            // A part that makes no connection, such as a broker, is not affected by the faults of
            // the cable with its name: that is the cable of its outside clients.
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
    let history = &snapshot.lab.history;
    let system = &snapshot.system;
    let lane = history.part(part);
    let is_spare = system.is_spare(&NodeName::new(part));
    // A bridge makes connections, and so does a node other than the broker if it has ever been connected.
    let connects = match board {
        None => true,
        Some(board) => {
            board.as_str() != part
                && lane.iter().any(|change| matches!(change.what, ChangeKind::Connected(_)))
        }
    };
    let mut condition = Condition {
        is_spare,
        down: is_spare.then_some((SpanKind::Spare, "not started")),
        is_connected: connects.then_some(false),
        ..Condition::default()
    };
    let can_move = parts::can_move(system, &NodeName::new(part));
    let start = match lane.front() {
        // A full history may have forgotten earlier changes.
        Some(first) if lane.len() == MAX_CHANGES => first.at,
        _ => history.start.map_or(now, |(_, at)| at),
    };
    let (kind, words) = condition.look();
    let mut spans = vec![Span { from: start, to: now, kind, text: words.to_owned() }];
    for change in changes(snapshot, part, board) {
        let has_started = condition.follow(change);
        if can_move && let ChangeKind::Connected(board) = &change.what {
            let found = snapshot
                .hosts
                .iter()
                .enumerate()
                .find(|(_, host)| Some(&host.name) == board.as_ref());
            condition.place = found.map(|(index, host)| (index, format!("at {}", host.title)));
        }
        if !connects {
            condition.is_connected = None;
        }
        let (kind, words) = condition.look();
        if let Some(last) = spans.last_mut()
            && (has_started || (last.kind, &*last.text) != (kind, words))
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
    use twinboard_configuration::system::{CableName, Command};
    use twinboard_execution::world::fixtures::SimLab;
    use twinboard_messaging::cable::CableCommand;

    use super::*;

    /// This lab starts a shell in place of rumqttd's process.
    #[test]
    #[cfg(all(feature = "live", target_os = "linux"))]
    fn a_broker_that_cannot_start_has_failed() {
        use crate::gui::tests::own_clients::{LiveLab, dual_board};

        let mut files = dual_board();
        let scenario = files.scenario().replacen("conf =", "engine = 'rumqttd'\nconf =", 1);
        files.files.insert("scenario.toml".to_owned(), scenario);
        let LiveLab { snapshot, app, .. } = &LiveLab::start(&files);
        assert!(app.shows_part("Board 1's broker has failed"));
        let spans = conditions(snapshot, "board1", Some(&snapshot.hosts[0].name), snapshot.now);
        assert_eq!(spans.last().expect("a span").text, "failed");
    }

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
        assert_eq!(delayed.text, "delays packets by 20 ms");
    }
}
