//! Keeps a report from promising too much about the user's real brokers.
//!
//! The lab runs adapted copies of the user's config files, and may simulate mosquitto. So a run can
//! pass although the real broker would not even start. This file makes such a run fail, and adds
//! caveats to the last line of the report, such as "unlike the real system, this run had a
//! simulated mosquitto".

use std::fmt::Display;

use twinboard_configuration::conf::Engine;
use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::files::localize::cause;
use twinboard_configuration::lint::{self, losses::Losses};
use twinboard_configuration::system::System;
use twinboard_execution::report::{ExpectationReport, Report};
use twinboard_messaging::text::{brief, counted, joined, listed};

/// The last line names this many brokers, and counts the others.
const MAX_NAMES: usize = 3;

#[derive(Debug, Default)]
pub(in crate::cli) struct RealSystem {
    /// The brokers that would not start, each with the reason.
    not_starting: Vec<(String, String)>,
    /// The brokers that may not start.
    doubtful: Vec<String>,
    /// How this run differs from the real system, in a few words each.
    differences: Vec<String>,
    /// How many of the failures that `twinboard check` simulates lose a message.
    lossy_failures: usize,
}

impl RealSystem {
    /// `is_simulated` says that Twinboard's broker also stands for a board whose engine is
    /// mosquitto.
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
        let Some(project) = &folder.project else { return real };
        real.lossy_failures = Losses::of(&lint::System::of_project(project)).count();
        for broker in &project.brokers {
            match broker.start_problem() {
                Some((mistake, None)) => {
                    real.not_starting.push((broker.name.clone(), cause(mistake)));
                }
                Some((_, Some(_doubt))) => real.doubtful.push(broker.name.clone()),
                None => {}
            }
        }
        real
    }

    /// Adds a failed expectation to the report for each real broker that would not start.
    pub(super) fn judge(&self, report: &mut Report) {
        for (name, why) in &self.not_starting {
            let what = format!("the real broker `{name}` starts");
            report
                .expectations
                .insert(0, ExpectationReport { what, kept: false, why: Some(why.clone()) });
            report.passed = false;
        }
    }

    /// What the last line of a report must add to be true by itself.
    pub(super) fn caveat(&self) -> String {
        let not_starting: Vec<_> = self.not_starting.iter().map(|(name, _)| name).collect();
        let mut caveat = brokers_caveat(&not_starting, "would not start");
        caveat += &brokers_caveat(&self.doubtful, "may not start");
        if self.lossy_failures > 0 {
            let failures = counted(self.lossy_failures, "simulated failure");
            caveat += &format!(
                "; the script of this run has no failure, and messages are lost in {failures} \
                 (see `twinboard check`)"
            );
        }
        if !self.differences.is_empty() {
            let differences = joined(&self.differences, "and");
            caveat += &format!("; unlike the real system, this run had {differences}");
        }
        brief(caveat)
    }
}

/// The clause that says `what` about these brokers; empty if there are none.
fn brokers_caveat(names: &[impl Display], what: &str) -> String {
    if names.is_empty() {
        return String::new();
    }
    let noun = if names.len() == 1 { "broker" } else { "brokers" };
    let list = listed(names.iter().map(|name| format!("`{name}`")), MAX_NAMES);
    format!("; the real {noun} {list} {what}")
}
