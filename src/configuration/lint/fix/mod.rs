//! Fixes: changes of config files that remove a finding or a loss.
//!
//! ```text
//! a check, the table of losses, `--topic` ---> Change ---> Fix, with its Edits and `side_effects`
//!                                                           |  `verify`: is the finding gone?
//!                                                           |  `preview`: what is new?
//!                                                           v  `safety`: may it be applied unasked?
//!                                                  advice, and `check --fix`
//! ```
//!
//! A simulation knows only its model, so only `safety` decides what is applied. Advice is called
//! *verified* only if it passes all three steps. Otherwise it says what speaks against it.
//!
//! A [correction](crate::conf::advice::correction) of the text is a fix without changes. It is never
//! applied unasked, and only a caller that has the files can try it.

mod advised;
mod arrival;
pub(super) mod baseline;
mod change;
mod cost;
mod edit;
mod merge;
mod old_session;
mod onward;
pub(super) mod preview;
pub(super) mod proposals;
mod queueing;
mod route_cost;
pub mod safety;
pub(super) mod side_effects;
mod size_limits;
pub(super) mod spare_bridges;
pub(super) mod verify;
mod worse_way;

use std::collections::{BTreeMap, BTreeSet};

pub use self::advised::Advised;
pub(super) use self::change::USUAL_QUEUE;
pub(super) use self::change::{BridgeOption, BrokerOption, Change};
pub use self::edit::Edit;

use self::arrival::ReachedBroker;
use self::cost::{Cost, Costs};
use self::preview::NewFindings;
use self::safety::Risk;
use super::Finding;
use super::system::{Link, System};
use crate::conf::advice::correction::Action;
use crate::conf::mosquitto::{Config, rule_line};
use crate::conf::site::{Location, Source};

/// Edits that remove a finding or a loss, and what speaks against them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Fix {
    /// In the order of the files and lines.
    pub edits: Vec<Edit>,
    /// The change that each edit makes.
    changes: Vec<Change>,
    costs: Costs,
    /// The routes from which it takes a way. Its costs assume that their other ways remain.
    fewer_ways: BTreeSet<ReachedBroker>,
    /// Set if it changes a broker that may have no usable folder for its store.
    bad_location: Option<Location>,
    side_effects: Vec<Risk>,
    /// See [`old_session`].
    new_session: Option<&'static str>,
    new_findings: NewFindings,
    /// The words of a [`Correction`](crate::conf::advice::correction::Correction), which has edits
    /// but no changes.
    correction: Option<String>,
    /// Whether `check --fix` ignores it: it is a correction, or trades its finding for another one.
    is_only_advice: bool,
    approval: Approval,
}

/// What `check --fix` decides about a fix.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
enum Approval {
    #[default]
    NotAsked,
    Given,
    Refused(Risk),
}

/// What a second `check` says about the files with a fix.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Proof {
    Verified,
    NotTried,
    Brings(NewFindings),
    /// The finding is still there.
    NotEnough,
    ChangesAccess,
    /// `check --fix` must not change one of the files.
    FileRisk,
}

/// The configurations that changes have made, by the numbers of their brokers.
pub(super) type Changed = BTreeMap<usize, Config>;

/// Where a config comes from, such as a plain file or a compose file.
fn source(conf: &Config) -> Source {
    conf.site().map_or(Source::File, |site| site.source)
}

impl Fix {
    /// The fix that these changes would be, and what they make of the system.
    pub(super) fn new(system: &System, links: &[Link<'_>], changes: &[Change]) -> (Self, Changed) {
        let mut confs = Changed::new();
        let twins = changes.iter().flat_map(|change| change.twins(system, links));
        let mut all: Vec<_> = changes.iter().map(|change| (change.clone(), true)).collect();
        all.extend(twins.filter(|twin| !changes.contains(twin)).map(|twin| (twin, false)));
        all.sort_by_key(|(change, _)| change.order());
        all.dedup();
        let mut edits = Vec::new();
        for (change, has_edit) in all {
            let node = change.node(links);
            let conf = confs.entry(node).or_insert_with(|| system.nodes[node].conf.clone());
            let edit = change.apply(links, conf);
            if has_edit {
                edits.push((edit, change));
            }
        }
        edits.sort_by_key(|(edit, _)| (edit.file.clone(), edit.line));
        edits.dedup_by(|(edit, _), (previous, _)| edit == previous);
        let mut costs = Costs::default();
        costs.add(changes.iter().filter_map(|change| change.cost(system, links)));
        let new_session = old_session::advice(system, links, changes);
        let (edits, changes): (_, Vec<_>) = edits.into_iter().unzip();
        let of_mosquitto = confs.values().filter(|conf| conf.settings.limits.like_mosquitto);
        let mut locations = of_mosquitto.filter_map(Config::site).map(|site| site.location);
        let bad_location = locations.find(|location| {
            matches!(location, Location::Unknown | Location::NotFound | Location::WorkingFolder)
        });
        let side_effects = side_effects::of(system, links, &changes);
        let unjudged = Self::default();
        (Self { edits, changes, costs, bad_location, side_effects, new_session, ..unjudged }, confs)
    }

    /// What is known without a simulation: the rules that the changes rewrite, and their harm.
    fn outline(system: &System, links: &[Link<'_>], changes: &[Change]) -> Self {
        let edits = changes.iter().filter_map(|change| match change {
            Change::Rule { link, rule, new: Some(new) } => {
                let Link { conf, lines, .. } = links[*link];
                Some(Edit::new(conf, lines.rules[*rule].line, Action::Write(rule_line(new))))
            }
            _ => None,
        });
        let side_effects = side_effects::of(system, links, changes);
        Self { edits: edits.collect(), side_effects, ..Self::default() }
    }

    /// The fix that follows the advice of a finding; none unless it can be applied to config files.
    fn of_correction(finding: &Finding, edits: Vec<Edit>) -> Option<Self> {
        if edits.is_empty() || !edits.iter().all(Edit::is_in_a_conf_file) {
            return None;
        }
        Some(Self {
            edits,
            correction: Some(finding.fix.clone()),
            is_only_advice: true,
            ..Self::default()
        })
    }

    pub fn is_correction(&self) -> bool {
        self.correction.is_some()
    }

    /// The findings that its advice announces.
    pub fn new_findings(&self, proof: &Proof) -> NewFindings {
        match proof {
            Proof::Brings(more) => self.new_findings.clone().with(more.clone()),
            _ => self.new_findings.clone(),
        }
    }

    /// The edits whose changes are wanted.
    fn part(&self, is_wanted: impl Fn(&Change) -> bool) -> Self {
        let wanted = self.edits.iter().zip(&self.changes).filter(|(_, change)| is_wanted(change));
        let (edits, changes) = wanted.map(|(edit, change)| (edit.clone(), change.clone())).unzip();
        Self { edits, changes, ..Self::default() }
    }

    /// Whether it gives a rule QoS 1 in place of QoS 2, and has no worse drawback.
    pub(super) fn lowers_qos(&self) -> bool {
        self.costs.worst() == Some(&Cost::Duplicates)
    }

    /// What to do, for a reader who looks at the file `here`.
    pub fn steps(&self, here: &str) -> String {
        Edit::words(&self.edits, here)
    }

    /// The [`Self::steps`] with all that speaks against them, for a caller without a second check.
    pub fn words(&self, here: &str) -> String {
        self.words_with(here, &Proof::Verified)
    }

    /// The [`Self::steps`], followed by the result of the second check, the drawback, and what else
    /// the fix needs.
    pub fn words_with(&self, here: &str, proof: &Proof) -> String {
        if let Some(words) = &self.correction {
            let rest = if *proof == Proof::NotEnough { "; that alone is not enough" } else { "" };
            return format!("{words}{rest}{}", self.new_findings(proof).words("with that change,"));
        }
        let costs: Vec<_> = self.costs.worst_first().map(|cost| format!("; {cost}")).collect();
        let needs_2_1 = self.changes.iter().any(Change::needs_2_1);
        let version = if needs_2_1 { "; this needs mosquitto 2.1" } else { "" };
        let adds_persistence = self.adds_persistence();
        let location = match self.bad_location {
            Some(Location::NotFound) if adds_persistence => {
                "; first create the folder in `persistence_location`"
            }
            Some(Location::WorkingFolder) if self.names_store_file() => {
                "; main files only, and a service needs `persistence_location /var/lib/mosquitto/`"
            }
            Some(Location::WorkingFolder) if adds_persistence => {
                "; a service's main file needs `persistence_location /var/lib/mosquitto/`"
            }
            Some(_) if adds_persistence => "; the main file needs a `persistence_location`",
            _ => "",
        };
        let words = self.steps(here) + &self.judgement(proof) + &self.harms();
        let new = self.new_findings(proof).words("then");
        let session = self.new_session.unwrap_or_default();
        format!("{words}{}{version}{location}{session}{new}", costs.concat())
    }

    fn harms(&self) -> String {
        self.side_effects.iter().flat_map(|risk| ["; but ".to_owned(), risk.to_string()]).collect()
    }

    fn names_store_file(&self) -> bool {
        self.changes.iter().any(|change| matches!(change, Change::Broker(_, BrokerOption::File(_))))
    }

    /// The word "verified", or else a harm that the other words of the advice do not name. Why else
    /// `check --fix` holds back is said only by that command.
    fn judgement(&self, proof: &Proof) -> String {
        let is_unnamed_harm = |risk: &Risk| match risk {
            Risk::NewFinding(id) => !self.new_findings.mistakes.contains(id),
            Risk::Loop
            | Risk::OtherRemote
            | Risk::OldVersion
            | Risk::SharedStore(_)
            | Risk::Stops(_)
            | Risk::ReachesOutside(_)
            | Risk::LosesMore(_) => true,
            _ => false,
        };
        match (proof, &self.approval) {
            (Proof::ChangesAccess, _) => "; that changes who can connect".to_owned(),
            (_, Approval::Refused(risk)) if is_unnamed_harm(risk) => format!("; but {risk}"),
            (Proof::Verified, Approval::Given) if self.new_findings.is_empty() => {
                " (verified by simulation)".to_owned()
            }
            _ => String::new(),
        }
    }

    fn adds_persistence(&self) -> bool {
        self.changes
            .iter()
            .any(|change| matches!(change, Change::Broker(_, BrokerOption::Persistence)))
    }
}
