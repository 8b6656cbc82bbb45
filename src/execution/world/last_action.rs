//! Finds the last click on a sensor in the trace, or else the last message that a client has
//! published. The map uses it to replay the packets that followed.

use std::sync::Arc;

use twinboard_messaging::cable::Direction;
use twinboard_messaging::program::fence::is_internal;
use twinboard_messaging::program::{self, Origin};

use super::snapshot::Snapshot;
use crate::trace::{Entry, Event};

/// This many of the newest entries are searched for a message.
const MAX_SEARCHED: usize = 2_000;

impl Snapshot {
    /// The entry of the last click on a sensor, or of the last message; none if its packets are not
    /// known any more.
    pub fn last_click_or_message(&self) -> Option<&Arc<Entry>> {
        if let Some(click) = self.trace.iter().rev().find(|entry| self.is_click(entry))
            && click.number >= self.entries.first_number()
        {
            return Some(click);
        }
        self.entries.iter().rev().take(MAX_SEARCHED).find(|entry| is_published_by_client(entry))
    }

    /// Whether an entry is a change of a sensor whose present state comes from a click.
    fn is_click(&self, entry: &Entry) -> bool {
        let Event::Program { program, event: program::Event::Sensor { sensor, .. } } = &entry.event
        else {
            return false;
        };
        let Some((_, program)) = self.program(program) else { return false };
        program.state.own_sensors.iter().any(|state| {
            state.name == *sensor && matches!(state.origin, Some((Origin::Clicked, _)))
        })
    }
}

/// Whether an entry is a PUBLISH from a client to its broker. Bridges and Twinboard's internal
/// topics do not count.
fn is_published_by_client(entry: &Entry) -> bool {
    let Event::Packet(event) = &entry.event else { return false };
    event.direction == Direction::Out
        && event.message().is_some_and(|message| !is_internal(&message.topic))
        && event.connection.dialer.as_board().is_none()
}
