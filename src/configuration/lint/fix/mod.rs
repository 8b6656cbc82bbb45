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

mod arrival;
pub(super) mod baseline;
mod change;
mod edit;
mod old_session;
mod onward;
pub(super) mod preview;
pub(super) mod proposals;
mod queueing;
mod route_cost;
pub mod safety;
pub(super) mod side_effects;
mod size_limits;
pub(super) mod verify;
mod worse_way;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

pub(super) use self::change::USUAL_QUEUE;
pub(super) use self::change::{BridgeOption, BrokerOption, Change};
pub use self::edit::Edit;
use twinboard_messaging::mqtt::Topic;

use self::arrival::Ends;
use self::preview::NewFindings;
use self::safety::Risk;
use self::worse_way::RemainingWay;
use super::system::{Link, System};
use super::{Finding, Severity};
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
    costs: BTreeSet<Cost>,
    /// The routes from which it takes a way. Its costs assume that their other ways remain.
    fewer_ways: BTreeSet<Ends>,
    /// Set if it changes a broker that may have no usable folder for its store.
    bad_location: Option<Location>,
    side_effects: Vec<Risk>,
    /// See [`old_session`].
    new_session: Option<&'static str>,
    /// Whether a bridge that it changes works only with MQTT 5.
    needs_mqtt_5: bool,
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

/// What gets worse with a fix, the mildest first.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Cost {
    Memory,
    /// The bridge has a fixed client id.
    OneMachine,
    /// A rule no longer has QoS 0.
    Bursts,
    NotRetained,
    /// The remote broker is not in the files, and may refuse a bridge that says that it is one.
    NeedsMosquitto,
    /// The remote broker is not in the files, and may refuse retained messages.
    NeedsRetain,
    NoReturn,
    NoInflightLimit,
    /// A bridge keeps QoS 2, and no longer sends its state.
    Qos2WithoutState,
    /// A route is gone whose bridges may never have connected.
    NoRule {
        topic: Topic,
        from: String,
        to: String,
    },
    /// A message still reaches a broker, but its best way there is gone.
    WorseWay(RemainingWay),
    /// A rule has QoS 1 in place of QoS 2.
    Duplicates,
    NotQueued,
    /// The remaining way of a message has a bridge that may not be connected when it is needed.
    UnreliableWay(RemainingWay),
    /// A lazy bridge loses some of the messages that make it connect.
    ConnectsLess(String),
    /// A topic no longer goes over this bridge, which has a second address.
    NoSecondAddress(Topic, String),
    /// A bridge is removed whose state somebody reads, on this topic.
    StateStaysDown(Topic),
    NoBridgeState,
    NoStateAtAll,
    /// Each remaining way of a message has a bridge that may never connect.
    BrokenWay(RemainingWay),
    /// A message no longer reaches a broker under this topic.
    Renames {
        topic: Topic,
        to: String,
    },
    /// A topic of one broker no longer reaches another one.
    Stops {
        topic: Topic,
        from: String,
        to: String,
    },
}

impl fmt::Display for Cost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Memory => f.write_str("that needs more memory"),
            Self::OneMachine => f.write_str(
                "each machine with this file needs an id of its own, and what is queued under \
                 the old id is lost",
            ),
            Self::Bursts => f.write_str("then a burst can fill the queue"),
            Self::NotRetained => f.write_str("then its messages arrive without the retain flag"),
            Self::NotQueued => f.write_str("then its messages are not queued during a cut"),
            Self::NeedsMosquitto => f.write_str(
                "do that only if the remote broker is mosquitto, because others may then refuse \
                 the bridge. With those, forward each topic only from its publisher's broker",
            ),
            Self::NeedsRetain => f.write_str("the remote broker must accept retained messages"),
            Self::NoReturn => f.write_str("then the bridge stays at any address that works"),
            Self::NoInflightLimit => f.write_str(
                "any further broker that gets QoS 2 from there over a bridge needs that line, \
                 too. If you cannot change a broker, use QoS 1, or see `--explain burst`",
            ),
            Self::Qos2WithoutState => f.write_str(
                "then the remote broker no longer gets the state of the bridge. If a program \
                 reads that, or with mosquitto 2.0.11, use QoS 1, or see `--explain burst`",
            ),
            Self::Duplicates => {
                f.write_str("with QoS 1 instead of 2, a message can be delivered twice")
            }
            Self::WorseWay(way) | Self::UnreliableWay(way) | Self::BrokenWay(way) => way.fmt(f),
            Self::NoRule { topic, from, to } => {
                write!(f, "then no rule brings `{topic}` from `{from}` to `{to}`")
            }
            Self::ConnectsLess(bridge) => {
                write!(f, "then the lazy bridge `{bridge}` connects less often, or never")
            }
            Self::NoSecondAddress(topic, bridge) => {
                write!(f, "then `{topic}` no longer uses the second address of bridge `{bridge}`")
            }
            Self::StateStaysDown(topic) => write!(f, "then its state on `{topic}` stays 0"),
            Self::NoStateAtAll => f.write_str(
                "then no broker gets the state of the bridge; `notifications_local_only true` \
                 keeps it for local programs",
            ),
            Self::NoBridgeState => {
                f.write_str("then the remote broker no longer gets the state of the bridge")
            }
            Self::Renames { topic, to } => {
                write!(f, "then messages no longer arrive at `{to}` under topics such as `{topic}`")
            }
            Self::Stops { topic, from, to } => write!(
                f,
                "then messages on topics such as `{topic}` no longer get from `{from}` to `{to}`"
            ),
        }
    }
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
        let costs = changes.iter().filter_map(|change| change.cost(system, links)).collect();
        let new_session = old_session::advice(system, links, changes);
        let needs_mqtt_5 = changes.iter().any(
            |change| matches!(change, Change::Bridge(link, _) if system.needs_mqtt_5(&links[*link])),
        );
        let (edits, changes) = edits.into_iter().unzip();
        let of_mosquitto = confs.values().filter(|conf| conf.settings.limits.like_mosquitto);
        let mut locations = of_mosquitto.filter_map(Config::site).map(|site| site.location);
        let bad_location = locations.find(|location| {
            matches!(location, Location::Unknown | Location::NotFound | Location::WorkingFolder)
        });
        let fix = Self {
            edits,
            changes,
            costs,
            bad_location,
            new_session,
            needs_mqtt_5,
            ..Self::default()
        };
        (Self { side_effects: side_effects::of(system, links, &fix), ..fix }, confs)
    }

    /// The lines that the changes would rewrite in rules, without a simulation.
    fn outline(links: &[Link<'_>], changes: &[Change]) -> Self {
        let edits = changes.iter().filter_map(|change| match change {
            Change::Rule { link, rule, new: Some(new) } => {
                let Link { conf, lines, .. } = links[*link];
                Some(Edit::new(conf, lines.rules[*rule].line, Action::Write(rule_line(new))))
            }
            _ => None,
        });
        Self { edits: edits.collect(), ..Self::default() }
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

    /// Whether both fixes take a way from the same route, so that together they may leave it none.
    fn competes_with(&self, earlier: &Self) -> bool {
        !self.fewer_ways.is_disjoint(&earlier.fewer_ways)
            && self.edits.iter().any(|edit| !earlier.edits.contains(edit))
    }

    /// The edits whose changes are wanted.
    fn part(&self, is_wanted: impl Fn(&Change) -> bool) -> Self {
        let all = self.edits.iter().cloned().zip(self.changes.iter().cloned());
        let (edits, changes) = all.filter(|(_, change)| is_wanted(change)).unzip();
        Self { edits, changes, ..Self::default() }
    }

    /// Of two fixes, the one with the lower rank is better.
    pub(super) fn rank(&self) -> u8 {
        match self.costs.last() {
            None
            | Some(
                Cost::Memory
                | Cost::OneMachine
                | Cost::Bursts
                | Cost::NotRetained
                | Cost::NeedsMosquitto
                | Cost::NeedsRetain
                | Cost::NoReturn
                | Cost::NoInflightLimit,
            ) => 0,
            Some(
                Cost::Qos2WithoutState
                | Cost::NoRule { .. }
                | Cost::WorseWay(_)
                | Cost::Duplicates
                | Cost::NotQueued,
            ) => 1,
            Some(
                Cost::UnreliableWay(_)
                | Cost::ConnectsLess(_)
                | Cost::NoSecondAddress(..)
                | Cost::StateStaysDown(_)
                | Cost::NoBridgeState
                | Cost::NoStateAtAll,
            ) => 2,
            Some(Cost::BrokenWay(_)) => 3,
            Some(Cost::Renames { .. }) => 4,
            Some(Cost::Stops { .. }) => 5,
        }
    }

    /// Whether it gives a rule QoS 1 in place of QoS 2, and has no worse drawback.
    pub(super) fn lowers_qos(&self) -> bool {
        self.costs.last() == Some(&Cost::Duplicates)
    }

    /// Whether it also avoids the loss of QoS 2 messages after a cut.
    pub(super) fn cures_burst(&self) -> bool {
        matches!(
            self.costs.last(),
            Some(Cost::NoInflightLimit | Cost::Qos2WithoutState | Cost::Duplicates)
        )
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
        let costs: Vec<_> = self.costs.iter().rev().map(|cost| format!("; {cost}")).collect();
        let needs_2_1 = self.changes.iter().any(Change::needs_2_1);
        let version = if needs_2_1 && self.needs_mqtt_5 {
            "; this needs mosquitto 2.1"
        } else if needs_2_1 {
            "; this needs mosquitto 2.1: with 2.0, use `bridge_protocol_version mqttv311` for a persistent session"
        } else {
            ""
        };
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
        let mut words = self.steps(here) + &self.judgement(proof);
        for risk in &self.side_effects {
            words += &format!("; but {risk}");
        }
        let new = self.new_findings(proof).words("then");
        let session = self.new_session.unwrap_or_default();
        format!("{words}{}{version}{location}{session}{new}", costs.concat())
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

/// The lines for which an answer already has advice, so that no line gets a second, different one.
#[derive(Debug, Default)]
pub struct Advised {
    by_file_and_line: BTreeMap<(String, usize), LineAdvice>,
}

#[derive(Debug)]
struct LineAdvice {
    finding_id: &'static str,
    /// None if the finding has no verified fix.
    edit: Option<Edit>,
}

impl Advised {
    pub fn of<'a>(found: impl IntoIterator<Item = &'a (Finding, Option<Fix>)>) -> Self {
        let mut advised = Self::default();
        for (finding, fix) in found {
            advised.add(finding, fix.as_ref());
        }
        advised
    }

    /// Adds the line of a mistake, or the lines that the fix of a finding rewrites. The first
    /// finding of a line keeps it.
    fn add(&mut self, finding: &Finding, fix: Option<&Fix>) {
        for edit in fix.iter().flat_map(|fix| &fix.edits).filter(|edit| edit.rewrites()) {
            let advice = LineAdvice { finding_id: finding.id, edit: Some(edit.clone()) };
            self.by_file_and_line.entry((edit.file.clone(), edit.line)).or_insert(advice);
        }
        let is_mistake = finding.severity > Severity::Note && !finding.is_loss();
        if is_mistake
            && fix.is_none_or(Fix::is_correction)
            && let Some(line) = finding.line
        {
            let advice = LineAdvice { finding_id: finding.id, edit: None };
            self.by_file_and_line.entry((finding.file.clone(), line)).or_insert(advice);
        }
    }

    /// What to say in place of a fix that rewrites one of these lines in another way.
    pub(super) fn instead_of(&self, fix: &Fix) -> Option<String> {
        for edit in fix.edits.iter().filter(|edit| edit.rewrites() && edit.is_in_a_conf_file()) {
            if let Some(advice) = self.by_file_and_line.get(&(edit.file.clone(), edit.line))
                && advice.edit.as_ref() != Some(edit)
            {
                return Some(first_correct(advice.finding_id, &edit.file, edit.line));
            }
        }
        None
    }
}

/// The advice of a finding whose fix must wait for that of another one.
fn first_correct(finding_id: &str, file: &str, line: usize) -> String {
    format!(
        "first correct the finding `{finding_id}` about {file}:{line}, and then run `check` again"
    )
}
