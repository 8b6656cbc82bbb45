//! Decides which fixes `check --fix` may apply. Nothing else decides that. After a safe fix:
//!
//! - the real broker starts, and nobody has gained access;
//! - each message that arrived before still arrives under the same topic, and survives the failures that it survived,
//!   apart from the price of the fix;
//! - no written value is replaced, and no line with another finding is changed;
//! - a broker that is not in the files sees no difference, except QoS 1 in place of 0;
//! - nothing that `check` did not follow has a bearing on the fix.
//!
//! A fix must pass three tests: its kind can be safe, the files meet the conditions of that kind, and a simulation with all
//! accepted fixes finds nothing worse. The simulation can only reject a fix.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::change::{Hazard, SafeKind, Safety, USUAL_QUEUE};
use super::verify::{counts, with, work};
use super::{BrokerOption, Change, Edit, Fix};
use crate::compat::markers::is_about_unreadable;
use crate::conf::MistakeKind;
use crate::conf::mosquitto::Config;
use crate::conf::site::{Image, Lead, Location, StoreRival};
use crate::experiment::{InFlight, Outcome, Retained};
use crate::files::folder::transaction::Protection;
use crate::lint::limits::{Place, gaps_of_bridge, gaps_of_broker};
use crate::lint::routing::Walks;
use crate::lint::system::{Link, Node, System};
use crate::lint::{Finding, find_all};
use crate::mqtt::packet::ProtocolLevel;
use crate::mqtt::{Direction, QoS, Topic};

/// The limit for all simulations together, in the unit of [`work`].
const MAX_WORK: usize = 100_000;

/// Why a fix is only advice.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Risk {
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
    #[error("`check` did not follow {0}")]
    NotFollowed(Place),
    #[error(
        "with the limits of broker `{0}`, a burst of QoS 1 messages can be dropped or held back"
    )]
    TightQueue(String),
    #[error(
        "broker `{0}` limits the size of messages, and the bridge would send a larger one again after each refusal"
    )]
    SizeLimit(String),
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
        "after a restart, bridge `{0}` would overwrite newer retained messages with the saved ones"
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
    pub(crate) fn place_mut(&mut self) -> Option<&mut Place> {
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
pub(crate) struct Decision {
    pub fix: Fix,
    /// None if it is safe.
    pub risk: Option<Risk>,
    /// What gets worse with it, even if it is safe.
    pub price: Option<&'static str>,
}

/// Decides on the fixes of a system. All that are safe can be applied together. `of_file` says what the disk has against
/// changing a file.
pub(crate) fn decide<'a>(
    system: &System,
    fixes: impl IntoIterator<Item = &'a Fix>,
    of_file: impl Fn(&str) -> Option<Risk>,
) -> Vec<Decision> {
    let links: Vec<_> = system.links().collect();
    let mut seen = BTreeSet::new();
    let parts = fixes.into_iter().flat_map(|fix| parts(fix, &links));
    let parts: Vec<_> = parts.filter(|part| seen.insert(part.edits.clone())).collect();
    if parts.is_empty() {
        return Vec::new();
    }
    let judge = Judge::new(system, links);
    let decide = |fix: Fix| {
        let risk = judge
            .in_the_files(&fix)
            .or_else(|| fix.edits.iter().find_map(|edit| of_file(&edit.file)));
        let price = fix.changes.iter().find_map(|change| match change.safety(&judge.links) {
            Safety::Safe(kind) => Some(kind.price()),
            Safety::Unsafe(_) => None,
        });
        Decision { fix, risk, price }
    };
    let mut decisions: Vec<_> = parts.into_iter().map(decide).collect();
    let mut open: Vec<_> = decisions.iter_mut().filter(|own| own.risk.is_none()).collect();
    let mut tries = (MAX_WORK / work(system, &judge.walks)).max(1);
    judge.simulate(&mut open, &mut Vec::new(), &mut tries);
    decisions
}

/// A higher QoS helps each rule by itself, and persistence helps without a longer queue. Other changes need each other.
fn parts(fix: &Fix, links: &[Link<'_>]) -> Vec<Fix> {
    let raises = |own: &Change| {
        matches!(
            own.safety(links),
            Safety::Safe(SafeKind::RaisesQos { .. }) | Safety::Unsafe(Hazard::Overrides)
        )
    };
    let saves = |own: &Change| matches!(own.safety(links), Safety::Safe(SafeKind::Saves { .. }));
    if fix.changes.iter().all(raises) {
        let all = fix.edits.iter().cloned().zip(fix.changes.iter().cloned());
        return all
            .map(|(edit, change)| Fix {
                edits: vec![edit],
                changes: vec![change],
                ..Fix::default()
            })
            .collect();
    }
    let halves = [fix.part(saves), fix.part(|own| !saves(own))];
    halves.into_iter().filter(|half| !half.edits.is_empty()).collect()
}

/// A message, by its broker, publisher, topic and QoS.
type Sent<'a> = (usize, Option<&'a str>, &'a Topic, QoS);

/// The system before any fix.
struct Judge<'a> {
    system: &'a System,
    links: Vec<Link<'a>>,
    walks: Arc<Walks>,
    has_loop: bool,
    /// How many findings each check has.
    counts: BTreeMap<&'static str, usize>,
    /// The ids of the findings that are no losses, by their files and lines.
    mistakes: BTreeMap<(String, usize), &'static str>,
}

impl<'a> Judge<'a> {
    fn new(system: &'a System, links: Vec<Link<'a>>) -> Self {
        let walks = Arc::new(Walks::of(system, None));
        let found = find_all(system, &walks);
        let counts = counts(&found);
        let mistakes = found.into_iter().rev().filter(|(finding, _)| !finding.is_loss());
        let mistakes =
            mistakes.filter_map(|(Finding { id, file, line, .. }, _)| Some(((file, line?), id)));
        let has_loop = walks.all.iter().any(|walk| !walk.loops.is_empty());
        Self { system, links, walks, has_loop, counts, mistakes: mistakes.collect() }
    }

    /// The first two tests.
    fn in_the_files(&self, fix: &Fix) -> Option<Risk> {
        let kinds = fix.changes.iter().map(|change| match change.safety(&self.links) {
            Safety::Safe(kind) => Ok(kind),
            Safety::Unsafe(hazard) => Err(hazard),
        });
        let of_edits = || fix.edits.iter().find_map(|edit| self.of_edit(edit));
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
            changes.any(|(change, edit)| edit.rewrites() && !matches!(change, Change::Rule(..)));
        of_edits().or(overrides.then_some(Risk::Kind(Hazard::Overrides))).or_else(|| {
            kinds.into_iter().find_map(|kind| match kind {
                SafeKind::RaisesQos { link, rule } => self.of_raising_qos(&self.links[link], rule),
                SafeKind::ClearsRetain { link } => self.of_clearing_retain(&self.links[link]),
                SafeKind::Saves { node } => self.of_saving(node, fix),
            })
        })
    }

    fn of_edit(&self, edit: &Edit) -> Option<Risk> {
        if !edit.is_in_a_conf_file() {
            return Some(Risk::NoConfigFile);
        }
        let (file, line) = (edit.file.clone(), edit.line);
        let id = self.mistakes.get(&(file.clone(), line)).filter(|_| edit.rewrites())?;
        Some(Risk::OtherFinding { place: Place { file, line: Some(line) }, id })
    }

    /// What stands against any change of a broker. A missing password file or certificate does not: people keep those out
    /// of their folders.
    fn of_broker(&self, node: usize) -> Option<Risk> {
        let own = &self.system.nodes[node];
        let refused = own.conf.notes.iter().filter(|note| note.kind == MistakeKind::Refused);
        let mut mistakes =
            self.system.mistakes.iter().filter(|mistake| mistake.stops_mosquitto()).chain(refused);
        let mistake = mistakes.find(|mistake| {
            own.conf.files().any(|file| file == mistake.file)
                && !is_about_unreadable(&mistake.message)
        });
        let gap = || Some(Risk::NotFollowed(gaps_of_broker(own).into_iter().next()?.place));
        mistake.map(|mistake| Risk::Mistake(Place::of(mistake))).or_else(gap)
    }

    /// The same for a bridge and its two brokers.
    fn of_bridge(&self, link: &Link<'_>) -> Option<Risk> {
        let gap = || Some(Risk::NotFollowed(gaps_of_bridge(link).into_iter().next()?.place));
        ends(link).find_map(|node| self.of_broker(node)).or_else(gap)
    }

    /// A QoS 0 message is sent at once. With QoS 1, it needs a place in flight or in the queue.
    fn of_raising_qos(&self, link: &Link<'_>, rule: usize) -> Option<Risk> {
        let is_tight = |node: &usize| {
            let Config { settings, lines, .. } = &self.system.nodes[*node].conf;
            let limits = &settings.limits;
            let sends = [Direction::Out, Direction::In]
                .into_iter()
                .any(|way| link.settings.rules[rule].goes(way) && link.sender(way) == Some(*node));
            (1..USUAL_QUEUE).contains(&limits.max_queued_messages)
                || limits.max_queued_bytes > 0 && lines.options.contains_key("max_queued_bytes")
                || limits.memory_limit > 0 && lines.options.contains_key("memory_limit")
                // Each queued QoS 0 message keeps one of the places in flight.
                || sends && limits.queue_qos0_messages && limits.like_mosquitto
        };
        let tight =
            || Some(Risk::TightQueue(self.system.nodes[ends(link).find(is_tight)?].name.clone()));
        let too_large = || {
            let ways = [Direction::Out, Direction::In].into_iter();
            let mut ways = ways.filter(|way| link.settings.rules[rule].goes(*way));
            ways.find_map(|way| self.size_limit(link, way))
        };
        self.of_bridge(link).or_else(tight).or_else(too_large)
    }

    /// A receiver ends the connection over a message that is too large. With QoS 1, that message then blocks all others.
    fn size_limit(&self, link: &Link<'_>, way: Direction) -> Option<Risk> {
        let node = if way == Direction::Out { link.remote_node? } else { link.local_node };
        let Node { name, conf, .. } = &self.system.nodes[node];
        let has_limit = conf.lines.options.contains_key("max_packet_size")
            || conf.settings.limits.message_size_limit > 0
                && link.settings.level == ProtocolLevel::V5;
        has_limit.then(|| Risk::SizeLimit(name.clone()))
    }

    fn of_clearing_retain(&self, link: &Link<'_>) -> Option<Risk> {
        let is_certain = match (&link.settings.addresses[..], link.conf.site()) {
            ([only], Some(site)) => {
                matches!(site.leads.get(only), Some(Lead::Told(..) | Lead::Named(..)))
            }
            ([_], None) => link.remote_node.is_some(),
            _ => false,
        };
        self.of_bridge(link)
            .or((!is_certain).then_some(Risk::OtherRemote))
            .or((link.conf.image() == Some(Image::V1)).then_some(Risk::OldVersion))
    }

    fn of_saving(&self, node: usize, fix: &Fix) -> Option<Risk> {
        let own = &self.system.nodes[node];
        let has = |is_it: fn(&BrokerOption) -> bool| {
            fix.changes
                .iter()
                .any(|change| matches!(change, Change::Broker(_, option) if is_it(option)))
        };
        let switches_on = has(|option| *option == BrokerOption::Persistence);
        let of_store = own.conf.site().and_then(|site| match (site.location, &site.store_rival) {
            (Location::Unknown, _) => Some(Risk::NoLocation),
            (Location::NotFound, _) => Some(Risk::NoFolder),
            // A broker with persistence may have saved data in its working folder, except in mosquitto's plain image.
            (Location::Missing(_), _)
                if !switches_on && (site.container.is_none() || site.store_fault.is_none()) =>
            {
                Some(Risk::NoLocation)
            }
            (_, Some(StoreRival::SharedWith(other))) => Some(Risk::SharedStore(other.clone())),
            _ => None,
        });
        // In the file that includes it, there may be a plugin or a second `persistence_file`.
        let has_unread =
            || self.system.nodes.iter().any(|node| !node.conf.origins.unread_includes.is_empty());
        let is_doubtful = own.conf.site().is_some_and(|site| site.may_be_included)
            && (has(|option| matches!(option, BrokerOption::File(_))) || has_unread());
        let of_store = of_store.or(is_doubtful.then(|| Risk::MayBeIncluded(own.conf.file.clone())));
        // A broker that starts empty gets the newest retained messages back over such a bridge.
        let stale = || {
            let mut near = self.links.iter().filter(|link| ends(link).any(|end| end == node));
            let overwrites = |link: &&Link<'_>| {
                self.system
                    .ways(link)
                    .iter()
                    .any(|way| way.outcome.retained == Some(Retained::Stale))
            };
            near.find(overwrites).map(|link| Risk::StaleRetained(link.settings.name.clone()))
        };
        let group = || {
            let mut clients = own
                .clients
                .iter()
                .filter(|_| switches_on && own.conf.settings.limits.like_mosquitto);
            let member = clients.find(|client| {
                client.subscribes.iter().any(|(filter, _)| filter.group().is_some())
            });
            member.map(|client| Risk::SharedSubscription(client.id.clone()))
        };
        // Without persistence, a restart frees a bridge that such a message blocks.
        let too_large = || {
            let ways = |link| [Direction::Out, Direction::In].map(|way| (link, way));
            let mut ways = self.links.iter().flat_map(ways).filter(|(link, way)| {
                link.sender(*way) == Some(node)
                    && link.rules_for(*way).any(|(rule, _)| rule.qos() > QoS::AtMostOnce)
            });
            ways.find_map(|(link, way)| self.size_limit(link, way))
        };
        self.of_broker(node).or(of_store).or_else(stale).or_else(group).or_else(too_large)
    }

    /// The third test. If the fixes together do harm, each half of them is tried. `accepted` gets the changes of those that pass.
    fn simulate(&self, open: &mut [&mut Decision], accepted: &mut Vec<Change>, tries: &mut usize) {
        if open.is_empty() {
            return;
        }
        let changes = open.iter().flat_map(|own| &own.fix.changes);
        let all: Vec<_> = accepted.iter().chain(changes).cloned().collect();
        let risk = if *tries == 0 { Some(Risk::TooLarge) } else { self.harm(&all) };
        *tries = tries.saturating_sub(1);
        match risk {
            None => *accepted = all,
            Some(_) if open.len() > 1 && *tries > 0 => {
                let (first, second) = open.split_at_mut(open.len() / 2);
                self.simulate(first, accepted, tries);
                self.simulate(second, accepted, tries);
            }
            Some(risk) => {
                let risk = if open.len() == 1 { risk } else { Risk::TooLarge };
                for own in open {
                    own.risk = Some(risk.clone());
                }
            }
        }
    }

    /// What gets worse with these changes.
    fn harm(&self, changes: &[Change]) -> Option<Risk> {
        let fixed = with(self.system, Fix::new(self.system, &self.links, changes).1);
        let after = Arc::new(Walks::of(&fixed, Some(&self.walks)));
        if !(self.walks.is_complete && after.is_complete) {
            return Some(Risk::TooLarge);
        }
        let new_finding = || {
            let left = find_all(&fixed, &after);
            let now = counts(&left);
            let mut left = left.iter().map(|(finding, _)| finding).filter(|own| !own.is_loss());
            left.find(|own| now.get(own.id) > self.counts.get(own.id))
                .map(|own| Risk::NewFinding(own.id))
        };
        self.in_routes(&after).or_else(|| self.in_cuts(&fixed)).or_else(new_finding)
    }

    fn in_routes(&self, after: &Walks) -> Option<Risk> {
        let now = arrivals(after);
        arrivals(&self.walks).into_iter().find_map(|(sent, old)| {
            // A lower QoS is tried only if a higher one is refused.
            let new =
                now.get(&sent).or_else(|| now.get(&(sent.0, sent.1, sent.2, QoS::ExactlyOnce)));
            let Some(new) = new.filter(|new| old.keys().all(|place| new.contains_key(place)))
            else {
                return Some(Risk::Stops(sent.2.clone()));
            };
            let mut outside = new.iter().filter(|((site, _), _)| *site >= self.system.nodes.len());
            let differs = outside.find(|(place, qos)| {
                old.get(place).is_none_or(|old| **qos > QoS::AtLeastOnce.max(*old))
            });
            differs.map(|((site, _), _)| Risk::ReachesOutside(after.names[*site].clone()))
        })
    }

    fn in_cuts(&self, fixed: &System) -> Option<Risk> {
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
            let (before, after) = (outcomes(self.system, old), outcomes(fixed, &new));
            let loses_more = before
                .iter()
                .any(|(rule, old)| after.get(rule).is_none_or(|new| is_worse(old, new)));
            loses_more.then(|| Risk::LosesMore(old.settings.name.clone()))
        })
    }
}

/// The brokers of a bridge that are in the system.
fn ends(link: &Link<'_>) -> impl Iterator<Item = usize> + use<> {
    [link.local_node].into_iter().chain(link.remote_node)
}

/// For each message, the brokers and the topics at which it arrives, with its highest QoS there.
fn arrivals(walks: &Walks) -> BTreeMap<Sent<'_>, BTreeMap<(usize, &Topic), QoS>> {
    let mut all: BTreeMap<_, BTreeMap<_, _>> = BTreeMap::new();
    for walk in &walks.all {
        let places =
            all.entry((walk.site, walk.client.as_deref(), &walk.topic, walk.qos)).or_default();
        for hop in walk.arrivals() {
            let qos = places.entry((hop.to, &hop.topic)).or_insert(hop.qos);
            *qos = hop.qos.max(*qos);
        }
    }
    all
}
