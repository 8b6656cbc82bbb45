//! Finds the tallies for which a counter waits at its start. They start together, so chance would
//! otherwise decide whether the first numbers reach anybody.
//!
//! In simulated time, only a counter with `waits_for_tallies` waits, because the saved runs of
//! other systems must stay the same.

use std::time::Duration;

use twinboard_configuration::system::{NodeIndex, Role, System};

/// A tally with two addresses tries each of them within this time. One that needs longer has a
/// problem, which must not stop the counter.
pub(super) const LONGEST_WAIT: Duration = Duration::from_secs(3);
pub(super) const LOOK_EVERY: Duration = Duration::from_millis(10);

/// If the node is a counter: the tallies that want its numbers from the same broker.
pub(super) fn of_counter(system: &System, index: NodeIndex) -> Vec<NodeIndex> {
    let counter = match &system.node(index).role {
        Role::Program(program) if program.setup.can("published") => program,
        _ => return Vec::new(),
    };
    let topics = &counter.setup.facts.publishes;
    let tallies = system.programs().filter(|(.., tally)| {
        let mut filters = tally.setup.facts.subscribes.iter();
        tally.setup.can("counted")
            && tally.target == counter.target
            && filters.any(|(filter, _)| topics.iter().any(|(topic, _)| filter.matches(topic)))
    });
    tallies.map(|(tally, ..)| tally).collect()
}
