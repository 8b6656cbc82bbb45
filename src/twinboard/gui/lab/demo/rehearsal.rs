//! Finds out beforehand which sentences of a script a changed switch makes untrue.
//!
//! The sentences were written for the original files. A job plays the script in simulated time with
//! those files and with the running system, and compares the [`Outcome`]s of each sentence. For each
//! difference, it looks for the fewest switches that cause it in the original files. Other edits
//! are not examined.

use std::collections::BTreeMap;
use std::sync::Arc;

use egui::Context;
use twinboard_configuration::conf::scenario::Step;
use twinboard_configuration::conf::{EngineOverride, builtin};
use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::system::System;
use twinboard_execution::run::slices::end_slice;
use twinboard_execution::run::spec::HOST;

use super::outcome::{self, Effect, Outcome};
use crate::gui::lab::experiment::changed_switch::ChangedSwitch;
use crate::gui::widgets::job::{self, Job};

/// One effect of switches on the steps of a sentence.
#[derive(Debug)]
pub(super) struct Deviation {
    /// The index of the step that has the sentence.
    pub sentence_step: usize,
    pub effect: Effect,
    pub switches: Vec<ChangedSwitch>,
    /// For [`Effect::Fails`], the index of the step that would wait in vain.
    pub failed_step: Option<usize>,
}

#[derive(Debug, Default)]
pub(super) struct Rehearsal {
    system: Option<Arc<System>>,
    job: Option<Job<Option<Vec<Deviation>>>>,
    deviations: Vec<Deviation>,
}

impl Rehearsal {
    /// Rehearses the script of `system`, unless that is done. `opened` gives the files to which
    /// *Reset* returns.
    pub(super) fn follow(
        &mut self,
        ctx: &Context,
        system: &Arc<System>,
        opened: impl FnOnce() -> Option<Folder>,
    ) {
        if self.system.as_ref().is_none_or(|known| !Arc::ptr_eq(known, system)) {
            *self = Self {
                system: Some(Arc::clone(system)),
                job: Some(Job::new(find_deviations(Arc::clone(system), opened()))),
                deviations: Vec::new(),
            };
        }
        if let Some(found) = job::take_result(&mut self.job, ctx) {
            self.deviations = found.unwrap_or_default();
        }
    }

    pub(super) fn is_running(&self) -> bool {
        self.job.is_some()
    }

    /// The deviations of the sentence that this step has.
    pub(super) fn of_sentence(&self, step: usize) -> impl Iterator<Item = &Deviation> {
        self.deviations.iter().filter(move |deviation| deviation.sentence_step == step)
    }

    /// The first deviation of any sentence.
    pub(super) fn first(&self) -> Option<&Deviation> {
        self.deviations.iter().find(|deviation| deviation.effect != Effect::EndsOtherwise)
    }

    /// The index of the step that will wait in vain, and why.
    pub(super) fn failure(&self) -> Option<(usize, &Deviation)> {
        self.deviations.iter().find_map(|deviation| Some((deviation.failed_step?, deviation)))
    }
}

/// Returns `None` if there is nothing to compare.
async fn find_deviations(system: Arc<System>, opened: Option<Folder>) -> Option<Vec<Deviation>> {
    let (folder, original) = original_of(&system, opened).await?;
    let switches = ChangedSwitch::all(&original, &system);
    if switches.is_empty() {
        return None;
    }
    let mut variants = Variants::new(folder, &original, &system, switches).await?;
    // The user's own programs do not run in simulated time, so the original ones stand in for them.
    let has_own_programs = system.commands().next().is_some();
    let running = if has_own_programs {
        variants.system_with(&variants.all_switches())?
    } else {
        System::clone(&system)
    };
    let outcomes = outcome::play(&running).await?;
    let mut deviations = Vec::new();
    for (sentence, sentence_step) in sentence_steps(&system).into_iter().enumerate() {
        let Some(outcome) = outcomes.get(sentence) else { break };
        let Some(expected) = variants.expected.get(sentence) else { break };
        for effect in outcome.effects(expected) {
            let Some(switches) = variants.causes(sentence, &effect).await else { continue };
            let failed_step = outcome.failed_step.filter(|_| effect == Effect::Fails);
            deviations.push(Deviation { sentence_step, effect, switches, failed_step });
        }
    }
    Some(deviations)
}

fn sentence_steps(system: &System) -> Vec<usize> {
    (0..system.steps.len()).filter(|index| system.steps[*index].say.is_some()).collect()
}

fn sentences(steps: &[Step]) -> Vec<&String> {
    steps.iter().filter_map(|step| step.say.as_ref()).collect()
}

/// The files for which the script was written. A saved copy of a built-in system still has the
/// sentences of that system, so the built-in ones come first.
async fn original_of(system: &System, opened: Option<Folder>) -> Option<(Folder, System)> {
    if sentences(&system.steps).is_empty() {
        return None;
    }
    let mut candidates: Vec<_> =
        builtin::NAMES.iter().copied().filter_map(Folder::builtin).collect();
    candidates.extend(opened);
    for folder in candidates {
        end_slice().await;
        if let Some(original) = build(&folder, &[])
            && sentences(&original.steps) == sentences(&system.steps)
        {
            return Some((folder, original));
        }
    }
    None
}

fn build(folder: &Folder, engines: &[EngineOverride]) -> Option<System> {
    System::build(&folder.name, folder.open_with(HOST, engines).ok()?).ok()
}

/// The original files with some of the changed switches, on the engines of the running system.
struct Variants {
    folder: Folder,
    engines: Vec<EngineOverride>,
    switches: Vec<ChangedSwitch>,
    /// The outcomes without any of them.
    expected: Vec<Outcome>,
    /// The outcomes of the variants that were played, by the indexes of their switches.
    played: BTreeMap<Vec<usize>, Vec<Outcome>>,
}

impl Variants {
    async fn new(
        folder: Folder,
        original: &System,
        running: &System,
        switches: Vec<ChangedSwitch>,
    ) -> Option<Self> {
        let mut engines = Vec::new();
        for (_, host, broker) in running.brokers() {
            if original.host_index(&host.name).is_ok() {
                let board = Some(host.name.to_string());
                engines.push(EngineOverride { board, engine: broker.engine.clone() });
            }
        }
        let expected = outcome::play(&build(&folder, &engines)?).await?;
        Some(Self { folder, engines, switches, expected, played: BTreeMap::new() })
    }

    fn all_switches(&self) -> Vec<usize> {
        (0..self.switches.len()).collect()
    }

    fn system_with(&self, switches: &[usize]) -> Option<System> {
        let mut folder = self.folder.clone();
        for index in switches {
            self.switches[*index].apply(&mut folder).ok()?;
        }
        build(&folder, &self.engines)
    }

    /// Switches that have this effect together, and of which none can be left out. Returns `None`
    /// if another edit is the cause.
    async fn causes(&mut self, sentence: usize, effect: &Effect) -> Option<Vec<ChangedSwitch>> {
        let mut needed = self.all_switches();
        if !self.has_effect(&needed, sentence, effect).await {
            return None;
        }
        for left_out in self.all_switches() {
            let mut fewer = needed.clone();
            fewer.retain(|index| *index != left_out);
            if !fewer.is_empty() && self.has_effect(&fewer, sentence, effect).await {
                needed = fewer;
            }
        }
        Some(needed.into_iter().map(|index| self.switches[index].clone()).collect())
    }

    async fn has_effect(&mut self, switches: &[usize], sentence: usize, effect: &Effect) -> bool {
        if !self.played.contains_key(switches) {
            let Some(system) = self.system_with(switches) else { return false };
            let outcomes = outcome::play(&system).await.unwrap_or_default();
            self.played.insert(switches.to_vec(), outcomes);
        }
        let outcome = self.played[switches].get(sentence);
        outcome.is_some_and(|outcome| outcome.effects(&self.expected[sentence]).contains(effect))
    }
}
