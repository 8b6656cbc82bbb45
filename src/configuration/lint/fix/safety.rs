//! Decides which fixes `check --fix` may apply. Nothing else decides that. After a safe fix:
//!
//! - the real broker starts, and nobody has gained access;
//! - each message that arrived before still arrives under the same topic, and survives the failures that it survived,
//!   apart from the price of the fix;
//! - no written value is replaced, and no line with another finding is changed;
//! - a broker that is not in the files sees no difference, except QoS 1 in place of 0;
//! - nothing that `check` did not follow has a bearing on the fix.
//!
//! A fix must pass three tests: its kind can be safe, the files meet the conditions of that kind,
//! and a simulation with all accepted fixes finds nothing worse. The simulation can only reject a
//! fix.

use std::collections::{BTreeMap, BTreeSet};

use twinboard_messaging::broker::Address;
use twinboard_messaging::mqtt::{Direction, QoS, Topic};

use super::baseline::Baseline;
use super::change::{Hazard, SafeKind, Safety};
use super::preview::Counts;
use super::{Change, Edit, Fix, side_effects};
use crate::conf::MistakeKind;
use crate::conf::site::{Image, Lead, Location, StoreRival};
use crate::experiment::{InFlight, Outcome, Retained};
use crate::files::folder::transaction::Protection;
use crate::lint::find_all;
use crate::lint::limits::{Place, gaps_of_bridge, gaps_of_broker};
use crate::lint::routing::Walks;
use crate::lint::system::{Link, Node, System};

/// The limit for all simulations together, in the unit of [`Baseline::work`].
const MAX_WORK: usize = 100_000;

/// Why a fix is only advice.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Risk {
    #[error(transparent)]
    Kind(Hazard),
    #[error("the broker has no config file of its own")]
    NoConfigFile,
    #[error("{0} {1}")]
    Protected(String, Protection),
    #[error("{0} is read more than once, or by several brokers")]
    SharedFile(String),
    #[error("{place} has the finding `{id}`, which must be corrected first")]
    OtherFinding { place: Place, id: &'static str },
    #[error("{0} has a mistake, which must be corrected first")]
    Mistake(Place),
    #[error("messages go round in a loop, which must be corrected first")]
    Loop,
    #[error("{0} has no listener, so it may be a part of another config file")]
    MayBeIncluded(String),
    #[error(
        "{0} may be for a `conf.d`, where a `persistence_file` would hide the data that the broker has saved"
    )]
    HidesStore(String),
    #[error("`check` did not follow {0}")]
    NotFollowed(Place),
    #[error(
        "with the limits of broker `{0}`, a burst of QoS 1 messages can be dropped or held back"
    )]
    TightQueue(String),
    #[error(
        "broker `{0}` limits the size of messages, and a bridge would send a larger one again after each refusal"
    )]
    SizeLimit(String),
    #[error("a few messages above `bridge_max_packet_size` would block bridge `{0}`")]
    BridgeSizeLimit(String),
    #[error("a message with that QoS would then disconnect bridge `{0}` (`max_qos`)")]
    RefusedQos(String),
    #[error("a retained message would then disconnect bridge `{0}`")]
    RefusedRetained(String),
    #[error("if {0} is `{1}`, that broker's limits can block the bridge or drop messages")]
    PossibleLimit(Address, String),
    #[error("the bridge may lead to another broker, which would then get no retained messages")]
    OtherRemote,
    #[error("mosquitto 1 does not know this option")]
    OldVersion,
    #[error(
        "a service or a container needs a `persistence_location`, and the files do not show where its data belongs"
    )]
    NoLocation,
    #[error("the folder in `persistence_location` is not there")]
    NoFolder,
    #[error("broker `{0}` may save its data in the same file")]
    SharedStore(String),
    #[error(
        "after a restart, bridge `{0}` would overwrite newer retained messages with the saved \
         ones, unless it forwards each topic only from its publisher's broker"
    )]
    StaleRetained(String),
    #[error("after a restart, `{0}` would get its session back without its shared subscription")]
    SharedSubscription(String),
    #[error("a message on `{0}` would no longer arrive as it does now")]
    Stops(Topic),
    #[error("`{0}`, which is not in the files, would get other messages")]
    ReachesOutside(String),
    #[error("a cut of bridge `{0}` would then lose more")]
    LosesMore(String),
    #[error("`check` would then report `{0}`")]
    NewFinding(&'static str),
    #[error("the system is too large to simulate all its messages")]
    TooLarge,
}

impl Risk {
    /// The place that it names, if that can be a line.
    pub fn place_mut(&mut self) -> Option<&mut Place> {
        match self {
            Self::OtherFinding { place, .. } | Self::Mistake(place) | Self::NotFollowed(place) => {
                Some(place)
            }
            _ => None,
        }
    }
}

/// A fix, or a part of one that is useful by itself, and whether it is safe.
#[derive(Debug)]
pub struct Decision {
    pub fix: Fix,
    /// None if it is safe.
    pub risk: Option<Risk>,
    /// What gets worse with it, even if it is safe.
    pub price: Option<&'static str>,
}

/// Decides on the fixes of a system. All that are safe can be applied together. `risk_of_file`
/// says why a file must not be changed, which only the caller can see on the disk.
pub fn decide<'a>(
    system: &System,
    fixes: impl IntoIterator<Item = &'a Fix>,
    risk_of_file: impl Fn(&str) -> Option<Risk>,
) -> Vec<Decision> {
    let links: Vec<_> = system.links().collect();
    let mut seen = BTreeSet::new();
    let parts =
        fixes.into_iter().filter(|fix| !fix.is_only_advice).flat_map(|fix| parts(fix, &links));
    let parts: Vec<_> = parts.filter(|part| seen.insert(part.edits.clone())).collect();
    if parts.is_empty() {
        return Vec::new();
    }
    let baseline = Baseline::of(system);
    let decide = |fix: Fix| {
        let risk = baseline
            .risk_in_files(&fix)
            .or_else(|| fix.edits.iter().find_map(|edit| risk_of_file(&edit.file)));
        let price = fix.changes.iter().find_map(|change| match change.safety(&baseline.links) {
            Safety::Safe(kind) => Some(kind.price()),
            Safety::Unsafe(_) => None,
        });
        Decision { fix, risk, price }
    };
    let mut decisions: Vec<_> = parts.into_iter().map(decide).collect();
    let mut undecided: Vec<_> =
        decisions.iter_mut().filter(|decision| decision.risk.is_none()).collect();
    let mut tries_left = (MAX_WORK / baseline.work()).max(1);
    baseline.simulate(&mut undecided, &mut Vec::new(), &mut tries_left);
    decisions
}

/// Splits a fix into the parts that are useful alone. A higher QoS helps each rule by itself,
/// and persistence helps without a longer queue. Other changes need each other.
fn parts(fix: &Fix, links: &[Link<'_>]) -> Vec<Fix> {
    let raises = |change: &Change| {
        matches!(
            change.safety(links),
            Safety::Safe(SafeKind::RaisesQos { .. }) | Safety::Unsafe(Hazard::Overrides)
        )
    };
    let saves =
        |change: &Change| matches!(change.safety(links), Safety::Safe(SafeKind::Saves { .. }));
    if fix.changes.iter().all(raises) {
        return fix.changes.iter().map(|one| fix.part(|change| change == one)).collect();
    }
    let halves = [fix.part(saves), fix.part(|change| !saves(change))];
    halves.into_iter().filter(|half| !half.edits.is_empty()).collect()
}

/// What identifies a test message in the simulations before and after a fix.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Sent<'a> {
    broker: usize,
    publisher: Option<&'a str>,
    topic: &'a Topic,
    qos: QoS,
}

impl Baseline<'_> {
    /// Why `check --fix` would not apply this fix, or a part of it.
    pub(super) fn objection(&self, fix: &Fix) -> Option<Risk> {
        let in_files = parts(fix, &self.links).iter().find_map(|part| self.risk_in_files(part));
        in_files.or_else(|| self.harm(&fix.changes))
    }

    /// The first two tests: each change is of a kind that can be safe, and the files meet the
    /// conditions of that kind.
    fn risk_in_files(&self, fix: &Fix) -> Option<Risk> {
        let kinds = fix.changes.iter().map(|change| match change.safety(&self.links) {
            Safety::Safe(kind) => Ok(kind),
            Safety::Unsafe(hazard) => Err(hazard),
        });
        let of_edits = || fix.edits.iter().find_map(|edit| self.risk_of_edit(edit));
        let mut kinds: Vec<_> = match kinds.collect() {
            Ok(kinds) => kinds,
            Err(Hazard::Overrides) => return of_edits().or(Some(Risk::Kind(Hazard::Overrides))),
            Err(hazard) => return Some(Risk::Kind(hazard)),
        };
        kinds.dedup();
        // With QoS 1 or with persistence, a loop would fill queues and disks.
        if self.has_loop {
            return Some(Risk::Loop);
        }
        let mut changes = fix.changes.iter().zip(&fix.edits);
        let overrides =
            changes.any(|(change, edit)| edit.rewrites() && !matches!(change, Change::Rule { .. }));
        if let Some(risk) = of_edits() {
            return Some(risk);
        }
        if overrides {
            return Some(Risk::Kind(Hazard::Overrides));
        }
        let of_kinds = kinds.into_iter().find_map(|kind| match kind {
            SafeKind::RaisesQos { link } => self.risk_at_bridge(&self.links[link]),
            SafeKind::ClearsRetain { link } => self.risk_of_clearing_retain(&self.links[link]),
            SafeKind::Saves { node } => self.risk_of_saving(node, fix),
        });
        of_kinds
            .or_else(|| side_effects::of(self.system, &self.links, &fix.changes).into_iter().next())
    }

    fn risk_of_edit(&self, edit: &Edit) -> Option<Risk> {
        if !edit.is_in_a_conf_file() {
            return Some(Risk::NoConfigFile);
        }
        if !edit.rewrites() {
            return None;
        }
        let id = self.mistakes.get(&(edit.file.clone(), edit.line))?;
        let place = Place { file: edit.file.clone(), line: Some(edit.line) };
        Some(Risk::OtherFinding { place, id })
    }

    /// What stands against any change of a broker. A missing password file or certificate does not:
    /// people keep those out of their folders.
    fn risk_at_broker(&self, node: usize) -> Option<Risk> {
        let broker = &self.system.nodes[node];
        let refused = broker.conf.notes.iter().filter(|note| note.kind == MistakeKind::Refused);
        let mut mistakes =
            self.system.mistakes.iter().filter(|mistake| mistake.stops_mosquitto()).chain(refused);
        let mistake = mistakes.find(|mistake| {
            broker.conf.files().any(|file| file == mistake.file) && !mistake.is_about_unreadable
        });
        if let Some(mistake) = mistake {
            return Some(Risk::Mistake(Place::of(mistake)));
        }
        if let Some(folder) = &broker.conf.outside.include_dir {
            return Some(Risk::Protected(folder.clone(), Protection::Outside));
        }
        let gap = gaps_of_broker(broker).into_iter().next()?;
        Some(Risk::NotFollowed(gap.place))
    }

    /// What stands against any change of a bridge, in its own settings or at its two brokers.
    fn risk_at_bridge(&self, link: &Link<'_>) -> Option<Risk> {
        if let Some(risk) = link.brokers().find_map(|node| self.risk_at_broker(node)) {
            return Some(risk);
        }
        let gap = gaps_of_bridge(self.system, link).into_iter().next()?;
        Some(Risk::NotFollowed(gap.place))
    }

    /// What stands against `bridge_outgoing_retain false`. The bridge must have one address, which
    /// certainly leads to the broker that refuses the flag.
    fn risk_of_clearing_retain(&self, link: &Link<'_>) -> Option<Risk> {
        let is_remote_certain = match (&link.settings.addresses[..], link.conf.site()) {
            ([only], Some(site)) => {
                matches!(site.leads.get(only), Some(Lead::Told(..) | Lead::Named(..)))
            }
            ([_], None) => link.remote_node.is_some(),
            _ => false,
        };
        if let Some(risk) = self.risk_at_bridge(link) {
            Some(risk)
        } else if !is_remote_certain {
            Some(Risk::OtherRemote)
        } else if link.conf.image() == Some(Image::V1) {
            Some(Risk::OldVersion)
        } else {
            None
        }
    }

    /// What stands against persistence for a broker, or against the place in which it would save.
    fn risk_of_saving(&self, node: usize, fix: &Fix) -> Option<Risk> {
        if let Some(risk) = self.risk_at_broker(node) {
            return Some(risk);
        }
        let conf = &self.system.nodes[node].conf;
        let site = conf.site()?;
        // A broker with persistence may have saved data in its working folder, except in
        // mosquitto's plain image.
        let may_have_saved =
            !fix.adds_persistence() && (site.container.is_none() || site.store_fault.is_none());
        match site.location {
            Location::Unknown => return Some(Risk::NoLocation),
            Location::NotFound => return Some(Risk::NoFolder),
            Location::Missing(_) if may_have_saved => return Some(Risk::NoLocation),
            _ => {}
        }
        if let Some(StoreRival::SharedWith(other)) = &site.store_rival {
            return Some(Risk::SharedStore(other.clone()));
        }
        // A file that includes this one may have a plugin or a second `persistence_file`.
        let names_file = fix.names_store_file();
        let has_unread = |node: &Node| !node.conf.unread.includes.is_empty();
        if site.may_be_included && (names_file || self.system.nodes.iter().any(has_unread)) {
            return Some(Risk::MayBeIncluded(conf.file.clone()));
        }
        if names_file && site.location == Location::WorkingFolder {
            return Some(Risk::HidesStore(conf.file.clone()));
        }
        None
    }

    /// The third test: simulates the fixes together. If they do harm, each half of them is tried.
    /// `accepted` gets the changes of those that pass.
    fn simulate(
        &self,
        undecided: &mut [&mut Decision],
        accepted: &mut Vec<Change>,
        tries_left: &mut usize,
    ) {
        if undecided.is_empty() {
            return;
        }
        let changes = undecided.iter().flat_map(|decision| &decision.fix.changes);
        let all: Vec<_> = accepted.iter().chain(changes).cloned().collect();
        let risk = if *tries_left == 0 { Some(Risk::TooLarge) } else { self.harm(&all) };
        *tries_left = tries_left.saturating_sub(1);
        match risk {
            None => *accepted = all,
            Some(_) if undecided.len() > 1 && *tries_left > 0 => {
                let (first, second) = undecided.split_at_mut(undecided.len() / 2);
                self.simulate(first, accepted, tries_left);
                self.simulate(second, accepted, tries_left);
            }
            Some(risk) => {
                let risk = if undecided.len() == 1 { risk } else { Risk::TooLarge };
                for decision in undecided {
                    decision.risk = Some(risk.clone());
                }
            }
        }
    }

    /// What gets worse with these changes.
    fn harm(&self, changes: &[Change]) -> Option<Risk> {
        let (_, fixed, after) = self.after(changes);
        if !(self.walks.is_complete && after.is_complete) {
            return Some(Risk::TooLarge);
        }
        let new_finding = || {
            let new = Counts::of_found(&find_all(&fixed, &after)).new_since(&self.counts);
            new.mistakes.first().map(|id| Risk::NewFinding(id))
        };
        self.risk_in_routes(&after).or_else(|| self.risk_in_cuts(&fixed)).or_else(new_finding)
    }

    /// Finds a message that no longer arrives somewhere, or that is new to a broker outside the
    /// files.
    fn risk_in_routes(&self, after: &Walks) -> Option<Risk> {
        let now = arrivals(after);
        arrivals(&self.walks).into_iter().find_map(|(sent, old)| {
            // A lower QoS is tried only if a higher one is refused.
            let new = now.get(&sent).or_else(|| now.get(&Sent { qos: QoS::ExactlyOnce, ..sent }));
            let Some(new) = new.filter(|new| old.keys().all(|place| new.contains_key(place)))
            else {
                return Some(Risk::Stops(sent.topic.clone()));
            };
            // Brokers outside the files have the indexes after those of the system.
            let mut outside = new.iter().filter(|((site, _), _)| *site >= self.system.nodes.len());
            let differs = outside.find(|(place, qos)| {
                old.get(place).is_none_or(|old| **qos > QoS::AtLeastOnce.max(*old))
            });
            differs.map(|((site, _), _)| Risk::ReachesOutside(after.names[*site].clone()))
        })
    }

    /// Finds a bridge that loses more than before when its connection is cut.
    fn risk_in_cuts(&self, fixed: &System) -> Option<Risk> {
        let outcomes = |system: &System, link: &Link<'_>| -> BTreeMap<_, _> {
            let by_rule = system.ways(link).into_iter().flat_map(|way| {
                way.rules
                    .into_iter()
                    .map(move |rule| ((way.direction == Direction::Out, rule), way.outcome))
            });
            by_rule.collect()
        };
        let is_worse = |old: &Outcome, new: &Outcome| {
            new.lost > old.lost
                || old.retained == Some(Retained::Kept) && new.retained != old.retained
                || new.in_flight == Some(InFlight::Lost) && old.in_flight != new.in_flight
        };
        self.links.iter().zip(fixed.links()).find_map(|(old, new)| {
            let before = outcomes(self.system, old);
            let after = outcomes(fixed, &new);
            let loses_more = before
                .iter()
                .any(|(rule, old)| after.get(rule).is_none_or(|new| is_worse(old, new)));
            if loses_more { Some(Risk::LosesMore(old.settings.name.clone())) } else { None }
        })
    }
}

/// For each message, the brokers and the topics at which it arrives, with its highest QoS there.
fn arrivals(walks: &Walks) -> BTreeMap<Sent<'_>, BTreeMap<(usize, &Topic), QoS>> {
    let mut all: BTreeMap<_, BTreeMap<_, _>> = BTreeMap::new();
    for walk in &walks.all {
        let sent = Sent {
            broker: walk.site,
            publisher: walk.client.as_deref(),
            topic: &walk.topic,
            qos: walk.qos,
        };
        let places = all.entry(sent).or_default();
        for hop in walk.arrivals() {
            let qos = places.entry((hop.to, &hop.topic)).or_insert(hop.qos);
            *qos = hop.qos.max(*qos);
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lint::fixtures::system;

    #[test]
    fn the_simulation_rejects_a_fix_after_which_a_message_does_not_arrive() {
        let edge =
            "listener 2\nconnection up\naddress localhost:1\nnotifications false\ntopic t out";
        let stops = Risk::Stops(Topic::parse("t").expect("a topic"));
        for (hub, expected) in [("listener 1\nmax_qos 0", Some(stops)), ("listener 1", None)] {
            let system = system(&[("hub.conf", hub), ("edge.conf", edge)]);
            let baseline = Baseline::of(&system);
            let raise = Change::qos(&baseline.links[0], 0, QoS::AtLeastOnce);
            assert_eq!(baseline.harm(&[raise]), expected);
        }
    }
}
