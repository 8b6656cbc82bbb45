//! Finds the starts that have ended a failure, and the nodes that they have started. A *start* is
//! an entry of the trace: a command, or the beginning of the whole system. After a power failure of
//! two boards, there are two of them.

use std::sync::Arc;
use std::time::Duration;

use twinboard_configuration::system::{Action, HostName};
use twinboard_messaging::program::Origin;

use crate::trace::{Entry, Event, MAX_NOTABLE};
use crate::world::Snapshot;

/// The starts of parts that were down at the same time.
#[derive(Debug, Clone)]
pub struct Starts {
    /// The starts before the last one, oldest first.
    earlier: Vec<Arc<Entry>>,
    pub last: Arc<Entry>,
}

impl Starts {
    pub(super) fn ending_with(snapshot: &Snapshot, last: &Arc<Entry>) -> Self {
        let mut earlier = Vec::new();
        if ends_downtime(&last.event) {
            let commands = snapshot.lab.history.commands().into_iter().rev();
            let before = commands.skip_while(|entry| entry.number >= last.number);
            // While a successor was there, the failure was over.
            let since = snapshot.successor_changes().filter(|it| *it < last.number).max();
            let is_joined =
                |entry: &&Arc<Entry>| ends_downtime(&entry.event) && Some(entry.number) > since;
            earlier.extend(before.take_while(is_joined).cloned());
            earlier.reverse();
        }
        Self { earlier, last: Arc::clone(last) }
    }

    /// All starts, oldest first.
    pub fn all(&self) -> impl DoubleEndedIterator<Item = &Arc<Entry>> {
        self.earlier.iter().chain([&self.last])
    }

    pub fn is_of_system(&self) -> bool {
        !self.last.event.is_command()
    }

    pub(super) fn first(&self) -> &Entry {
        self.earlier.first().unwrap_or(&self.last)
    }

    /// The time of the first start. No state is older than the start of the whole system.
    pub(super) fn began(&self) -> Duration {
        if self.is_of_system() { Duration::ZERO } else { self.first().at }
    }

    /// The last start up to this time, or else the first one.
    pub(super) fn before(&self, time: Duration) -> &Entry {
        self.all().rfind(|start| start.at <= time).map_or(self.first(), Arc::as_ref)
    }

    pub(super) fn of_node(&self, board: &HostName, node: &str) -> Option<&Arc<Entry>> {
        self.all().find(|start| is_started_by(start, board, node))
    }

    pub(super) fn of_broker(&self, board: &HostName) -> Option<&Arc<Entry>> {
        self.of_node(board, board.as_str())
    }

    /// Whether no command, no click and no successor has come since.
    pub fn is_last_action(&self, snapshot: &Snapshot) -> bool {
        let command = snapshot.lab.history.last_command.as_ref();
        if command.is_some_and(|command| command.number > self.last.number)
            || snapshot.lab.history.last_edit > self.last.number
            || last_start(snapshot) != Some(&self.last)
            || snapshot.successor_changes().any(|number| number > self.last.number)
        {
            return false;
        }
        let mut sensors = snapshot.programs().flat_map(|(_, program)| &program.state.own_sensors);
        !sensors
            .any(|sensor| matches!(sensor.origin, Some((Origin::Clicked, at)) if at > self.last.at))
    }
}

/// Whether this is a command that starts a board or a node.
pub fn is_start(event: &Event) -> bool {
    ends_downtime(event) || matches!(event, Event::Node { action: Action::Restart, .. })
}

fn ends_downtime(event: &Event) -> bool {
    matches!(event, Event::Power { on: true, .. } | Event::Node { action: Action::Start, .. })
}

/// Whether `start` has started this node of this board.
pub fn is_started_by(start: &Entry, board: &HostName, node: &str) -> bool {
    match &start.event {
        Event::Node { node: started, .. } => started.as_str() == node,
        Event::Power { board: started, .. } => started == board,
        _ => true,
    }
}

/// The last start, unless the trace has forgotten it.
pub fn last_start(snapshot: &Snapshot) -> Option<&Arc<Entry>> {
    let trace = &snapshot.trace;
    match trace.iter().rfind(|entry| is_start(&entry.event) || matches!(entry.event, Event::Fresh))
    {
        None if trace.len() < MAX_NOTABLE => {
            trace.front().filter(|first| !first.event.is_command())
        }
        start => start,
    }
}
