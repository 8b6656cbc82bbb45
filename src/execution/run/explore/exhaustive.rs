//! Tries every order of the next few deliveries, with every cut and power failure between them.
//!
//! This is a small model checker. A state is a clone of the world, and states with the same
//! fingerprint are visited once. A path has at most one fault, and fails if it breaks a promise.
//!
//! The search starts after the first command of the scenario's script. After the given number of
//! deliveries, time continues as usual, everything is repaired, and the result is judged.

use std::collections::HashSet;
use std::sync::Arc;

use twinboard_configuration::system::System;
use twinboard_configuration::system::command::to_command;

use super::attempt::repair_and_judge;
use super::parallel;
use crate::run::player::ScriptPlayer;
use crate::verdict::Verdict;
use crate::world::sim::World;

/// How many states each thread visits in one call of [`Exhaustive::advance`].
const STATES: usize = 16;

/// A search through all states. [`Exhaustive::advance`] visits a few at a time.
pub struct Exhaustive {
    system: Arc<System>,
    depth: usize,
    threads: usize,
    waiting: Vec<State>,
    seen_keys: HashSet<StateKey>,
    pub visited: Coverage,
}

#[derive(Debug, Clone, Default)]
pub struct Coverage {
    pub states: u64,
    /// How often a known state was reached again.
    pub revisited: u64,
    pub judged: u64,
    /// The number of paths on which a promise was broken.
    pub failed: u64,
    /// The shortest of these paths.
    pub shortest: Option<FailedPath>,
}

#[derive(Debug, Clone)]
pub struct FailedPath {
    /// The choices on this path, in words.
    pub choices: Vec<String>,
    pub verdict: Arc<Verdict>,
    /// What did not settle, in words.
    pub unsettled: Option<String>,
}

/// States with the same key are visited only once.
#[derive(PartialEq, Eq, Hash)]
struct StateKey {
    fingerprint: u64,
    depth: usize,
    fault_allowed: bool,
}

struct State {
    world: World,
    choices: Vec<String>,
    fault_allowed: bool,
}

enum Visit {
    Next(Vec<(StateKey, State)>),
    /// The path ends here. All promises were kept.
    Kept,
    /// The path ends here. A promise was broken.
    Failed(FailedPath),
}

impl Exhaustive {
    /// Prepares a search over `depth` deliveries. `seed` is the world's.
    ///
    /// # Errors
    /// When the script sends no command, or a wait before the first command times out.
    pub fn new(
        system: Arc<System>,
        depth: usize,
        seed: u64,
        threads: usize,
    ) -> Result<Self, String> {
        let first = State {
            world: world_after_first_step(&system, seed)?,
            choices: Vec::new(),
            fault_allowed: true,
        };
        Ok(Self {
            system,
            depth,
            threads,
            waiting: vec![first],
            seen_keys: HashSet::new(),
            visited: Coverage::default(),
        })
    }

    /// Visits the next states. Returns false when there are no more.
    pub fn advance(&mut self) -> bool {
        let count = self.waiting.len().min(self.threads.max(1) * STATES);
        let states = self.waiting.split_off(self.waiting.len() - count);
        let system = &self.system;
        let depth = self.depth;
        for visit in parallel::map(self.threads, states, |state| state.visit(system, depth)) {
            match visit {
                Visit::Next(states) => {
                    for (key, state) in states {
                        if self.seen_keys.insert(key) {
                            self.visited.states += 1;
                            self.waiting.push(state);
                        } else {
                            self.visited.revisited += 1;
                        }
                    }
                }
                Visit::Kept => self.visited.judged += 1,
                Visit::Failed(failed) => self.visited.add(failed),
            }
        }
        !self.waiting.is_empty()
    }
}

impl Coverage {
    fn add(&mut self, failed: FailedPath) {
        self.judged += 1;
        self.failed += 1;
        // Compares the texts too, so that the result does not depend on the order of the visits.
        let is_shorter = self.shortest.as_ref().is_none_or(|shortest| {
            (failed.choices.len(), &failed.choices) < (shortest.choices.len(), &shortest.choices)
        });
        if is_shorter {
            self.shortest = Some(failed);
        }
    }
}

impl State {
    /// Returns the state after each possible delivery or fault. At the end of a path, it judges the
    /// run; the violations that the scenario expects (`system.breaches`) do not count.
    fn visit(mut self, system: &System, depth: usize) -> Visit {
        let choices = if self.choices.len() < depth {
            self.world.choices(self.fault_allowed)
        } else {
            Vec::new()
        };
        if choices.is_empty() {
            let unsettled = repair_and_judge(&mut self.world, &mut |_| true);
            let verdict = self.world.verdict();
            let is_kept =
                verdict.breaches.iter().all(|breach| system.breaches.contains(&breach.kind));
            return if is_kept && unsettled.is_none() {
                Visit::Kept
            } else {
                Visit::Failed(FailedPath { choices: self.choices, verdict, unsettled })
            };
        }
        let next = choices.into_iter().map(|choice| {
            let mut world = self.world.clone();
            world.choose(&choice);
            drop(world.take_entries());
            let fault_allowed = self.fault_allowed && !choice.is_fault();
            let key = StateKey {
                fingerprint: world.fingerprint(),
                depth: self.choices.len(),
                fault_allowed,
            };
            let choices = self.choices.iter().cloned().chain([choice.description]).collect();
            (key, State { world, choices, fault_allowed })
        });
        Visit::Next(next.collect())
    }
}

/// The world after the first command of the script.
fn world_after_first_step(system: &Arc<System>, seed: u64) -> Result<World, String> {
    let Some(first) = system.steps.iter().position(|step| !step.action.is_wait()) else {
        return Err(
            "the script has no click or other action, but `--explore` begins after the first one"
                .to_owned(),
        );
    };
    let mut world = World::with_fixed_latency(Arc::clone(system), seed)?;
    let Ok(mut player) = ScriptPlayer::new(&mut world);
    let mut timeout = None;
    let Ok(()) = player.play(system.steps[..first].to_vec(), |step, _, _, why| {
        if timeout.is_none()
            && let Some(why) = why
        {
            timeout = Some(format!("{}: {why}", step.action));
        }
    });
    world.execute(to_command(&system.steps[first].action));
    drop(world.take_entries());
    match timeout {
        Some(why) => Err(why),
        None => Ok(world),
    }
}
