//! Finds what happened last in a snapshot, so that the map can show its packets again.

use std::sync::Arc;

use super::snapshot::Snapshot;
use crate::cable::Direction;
use crate::program::fence::is_internal;
use crate::program::{self, Origin};
use crate::trace::{Entry, Event};

/// So many of the newest entries are searched for a message.
const MAX_SEARCHED: usize = 2_000;

impl Snapshot {
    /// The entry of the last click on a sensor, or of the last message; none if its packets are not known any more.
    pub(crate) fn last_click_or_message(&self) -> Option<&Arc<Entry>> {
        let is_click = |entry: &&Arc<Entry>| {
            let Event::Program { program, event: program::Event::Sensor { sensor, .. } } =
                &entry.event
            else {
                return false;
            };
            let program = self.program(program);
            let mut own = program.iter().flat_map(|(_, program)| &program.state.own_sensors);
            own.any(|known| {
                known.name == *sensor && matches!(known.origin, Some((Origin::Clicked, _)))
            })
        };
        let click = self.trace.iter().rev().find(is_click);
        click.filter(|click| click.number >= self.entries.first_number()).or_else(|| {
            let is_published = |entry: &&Arc<Entry>| match &entry.event {
                Event::Packet(event) => {
                    event.direction == Direction::Out
                        && event.message().is_some_and(|message| !is_internal(&message.topic))
                        && event.connection.dialer.as_board().is_none()
                }
                _ => false,
            };
            self.entries.iter().rev().take(MAX_SEARCHED).find(is_published)
        })
    }
}
