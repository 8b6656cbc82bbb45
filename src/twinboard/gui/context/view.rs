//! A [`ViewContext`], called `cx` throughout `gui`, is one snapshot together with what the windows
//! derive from it. All windows share it, so each thing is derived at most once for a snapshot,
//! however many frames show it.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Deref;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use twinboard_configuration::system::NodeName;
use twinboard_execution::trace::Entry;
use twinboard_execution::trace::names;
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::reading::crossing::Crossings;
use twinboard_execution::world::reading::follower::Follower;
use twinboard_execution::world::reading::lost_states::{LostState, lost_states};
use twinboard_execution::world::reading::truth::{self, Tile};
use twinboard_execution::world::snapshot::ProgramView;
use twinboard_messaging::program::{SensorName, SensorState};

use super::clock::Clock;
use super::truth::Accuracies;

/// It dereferences to its snapshot.
pub(crate) struct ViewContext {
    snapshot: Arc<Snapshot>,
    pub clock: Clock,
    /// How long the Lab may wait with its next frame, unless the user does something.
    pub frame_delay: Duration,
    borrowed: OnceLock<BorrowedCell>,
    accuracies: OnceLock<Accuracies>,
    lost_states: OnceLock<Vec<LostState>>,
    names: OnceLock<BTreeMap<String, String>>,
    console_outcomes: OnceLock<Vec<Vec<String>>>,
    last_action: OnceLock<Option<Arc<Entry>>>,
    /// The results of [`Self::old_since`] so far. A large system has too many tiles to compute all.
    old_since: Mutex<BTreeMap<(NodeName, SensorName), Option<Duration>>>,
}

/// The parts that refer to the snapshot.
struct Borrowed<'a> {
    tiles: Vec<Tile<'a>>,
    crossings: Crossings<'a>,
    follower: Follower<'a>,
}

self_cell::self_cell!(
    struct BorrowedCell {
        owner: Arc<Snapshot>,
        #[covariant]
        dependent: Borrowed,
    }
);

impl ViewContext {
    /// The context of a snapshot that was received just now.
    pub(crate) fn new(snapshot: Arc<Snapshot>) -> Self {
        Self {
            clock: Clock::new(&snapshot),
            frame_delay: Duration::ZERO,
            snapshot,
            borrowed: OnceLock::new(),
            accuracies: OnceLock::new(),
            lost_states: OnceLock::new(),
            names: OnceLock::new(),
            console_outcomes: OnceLock::new(),
            last_action: OnceLock::new(),
            old_since: Mutex::default(),
        }
    }

    pub(crate) fn snapshot(&self) -> &Arc<Snapshot> {
        &self.snapshot
    }

    fn borrowed(&self) -> &Borrowed<'_> {
        let cell = self.borrowed.get_or_init(|| {
            BorrowedCell::new(Arc::clone(&self.snapshot), |snapshot| Borrowed {
                tiles: truth::tiles(snapshot),
                crossings: snapshot.crossings(),
                follower: snapshot.follower(),
            })
        });
        cell.borrow_dependent()
    }

    /// Each tile, with the true state of its sensor.
    pub(crate) fn tiles(&self) -> &[Tile<'_>] {
        &self.borrowed().tiles
    }

    /// For questions about which topics get where.
    pub(crate) fn crossings(&self) -> &Crossings<'_> {
        &self.borrowed().crossings
    }

    /// For questions about where a message went, and where it is held up.
    pub(crate) fn follower(&self) -> &Follower<'_> {
        &self.borrowed().follower
    }

    pub(crate) fn accuracies(&self) -> &Accuracies {
        self.accuracies.get_or_init(|| Accuracies::of(self, self.tiles()))
    }

    /// The states that sensors had before their programs ended, and have not got back.
    pub(crate) fn lost_states(&self) -> &[LostState] {
        self.lost_states.get_or_init(|| lost_states(self))
    }

    /// The name that the user sees for the part with this id; a cached [`names::part`].
    pub(crate) fn name_of<'a>(&'a self, id: &'a str) -> &'a str {
        self.names.get_or_init(|| names::of_parts(&self.system)).get(id).map_or(id, |name| name)
    }

    /// For each line of the console, what has become of the message that it has published.
    pub(crate) fn console_outcomes(&self) -> &[Vec<String>] {
        let outcomes = || self.lab.console.iter().map(|run| run.outcome(self.follower())).collect();
        self.console_outcomes.get_or_init(outcomes)
    }

    /// The trace entry of the last click or message; a cached [`Snapshot::last_click_or_message`].
    pub(crate) fn last_action(&self) -> Option<&Arc<Entry>> {
        self.last_action.get_or_init(|| self.last_click_or_message().cloned()).as_ref()
    }

    /// Since when the state that `program` shows of `sensor` may be out of date; a cached
    /// [`Crossings::old_since`].
    pub(crate) fn old_since(
        &self,
        program: &ProgramView,
        sensor: &SensorState,
    ) -> Option<Duration> {
        let mut cache = self.old_since.lock().unwrap_or_else(PoisonError::into_inner);
        let entry = cache.entry((program.name.clone(), sensor.name.clone()));
        *entry.or_insert_with(|| self.crossings().old_since(program, sensor))
    }
}

impl Deref for ViewContext {
    type Target = Snapshot;

    fn deref(&self) -> &Snapshot {
        &self.snapshot
    }
}

impl fmt::Debug for ViewContext {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ViewContext").field("clock", &self.clock).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use twinboard_execution::world::fixtures::SimLab;

    use super::*;

    #[test]
    fn it_derives_the_same_as_its_snapshot_and_only_once() {
        let mut lab = SimLab::builtin("dual-board");
        let snapshot = lab.cut("bridge_to_broker1").click("card1_monitor", 2).snapshot();
        let cx = ViewContext::new(Arc::new(snapshot.clone()));
        let (_, display) = cx.program(&NodeName::new("global_display")).expect("a display");
        let old: Vec<_> =
            display.state.sensors().map(|sensor| cx.old_since(display, sensor)).collect();
        let expected =
            display.state.sensors().map(|sensor| snapshot.crossings().old_since(display, sensor));
        assert_eq!(old, expected.collect::<Vec<_>>());
        assert_eq!(old.iter().flatten().count(), 3, "the sensors of board 1");
        assert_eq!(cx.tiles().iter().filter(|tile| tile.is_wrong()).count(), 2);
        for id in ["board1", "card1_monitor", "bridge_to_broker1"] {
            assert_eq!(cx.name_of(id), names::part(&snapshot.system, id));
        }
        assert!(
            std::ptr::eq(cx.tiles(), cx.tiles()) && std::ptr::eq(cx.accuracies(), cx.accuracies())
        );
    }
}
