//! What a run of copies cannot show by itself: whether the real brokers would start, and how the copies differ.

use crate::conf::Engine;
use crate::files::folder::Folder;
use crate::files::localize::cause;
use crate::lint::{self, losses::Losses};
use crate::report::{ExpectationReport, Report};
use crate::system::System;
use crate::text::{brief, counted, joined, listed};

/// The last line names so many brokers, and counts the others.
const MAX_NAMES: usize = 3;

#[derive(Debug, Default)]
pub(in crate::cli) struct RealSystem {
    /// The brokers that would not start, each with the reason.
    stopped: Vec<(String, String)>,
    /// The brokers that may not start.
    doubtful: Vec<String>,
    differences: Vec<String>,
    /// In how many rows of the table of losses a message is lost.
    lossy_failures: usize,
}

impl RealSystem {
    /// `is_simulated` says that Twinboard's broker also stands for a board whose engine is mosquitto.
    pub(in crate::cli) fn of(folder: &Folder, system: &System, is_simulated: bool) -> Self {
        let mut real = Self { differences: folder.differences.to_vec(), ..Self::default() };
        let stands_for_mosquitto = system.brokers().any(|(.., broker)| match broker.engine {
            Engine::Mosquitto => is_simulated,
            Engine::Native => broker.settings.limits.like_mosquitto,
            _ => false,
        });
        if stands_for_mosquitto {
            real.differences.insert(0, "a simulated mosquitto".to_owned());
        }
        real.lossy_failures = folder
            .project
            .as_ref()
            .map_or(0, |project| Losses::of(&lint::System::of_project(project)).count());
        for broker in folder.project.iter().flat_map(|project| &project.brokers) {
            match broker.start_problem() {
                Some((mistake, None)) => real.stopped.push((broker.name.clone(), cause(mistake))),
                Some((_, Some(_))) => real.doubtful.push(broker.name.clone()),
                None => {}
            }
        }
        real
    }

    /// A run fails if a real broker would not start.
    pub(super) fn judge(&self, report: &mut Report) {
        for (name, why) in &self.stopped {
            let what = format!("the real broker `{name}` starts");
            report
                .expectations
                .insert(0, ExpectationReport { what, kept: false, why: Some(why.clone()) });
            report.passed = false;
        }
    }

    /// What the last line of a report must add to be true by itself.
    pub(super) fn caveat(&self) -> String {
        let brokers = |names: Vec<&String>, what: &str| {
            let noun = if names.len() == 1 { "broker" } else { "brokers" };
            let list = listed(names.iter().map(|name| format!("`{name}`")), MAX_NAMES);
            (!names.is_empty()).then(|| format!("; the real {noun} {list} {what}"))
        };
        let parts = [
            brokers(self.stopped.iter().map(|(name, _)| name).collect(), "would not start"),
            brokers(self.doubtful.iter().collect(), "may not start"),
            (self.lossy_failures > 0).then(|| {
                format!(
                    "; the script of this run has no failure, and messages are lost in {} (see `twinboard check`)",
                    counted(self.lossy_failures, "simulated failure")
                )
            }),
            (!self.differences.is_empty()).then(|| {
                format!(
                    "; unlike the real system, this run had {}",
                    joined(&self.differences, "and")
                )
            }),
        ];
        brief(parts.into_iter().flatten().collect::<String>())
    }
}
