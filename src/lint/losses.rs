//! What each failure of each broker and bridge loses, and which change prevents it.

use std::collections::BTreeMap;
use std::fmt;

use super::Proof;
use super::fix::{Advised, Change, Fix, proposals};
use super::system::{Link, System};
use crate::conf::mosquitto::Config;
use crate::conf::scenario::StepTarget;
use crate::conf::site::{Image, Location, Store, StoreFault};
use crate::experiment::{Cause, Ending, Failure, Outcome, Retained, Way, of_bridge, of_broker};
use crate::text::counted;

/// The outcomes for a whole system: its brokers, then its bridges. Brokers that cannot be simulated are left out, and so
/// are their bridges. Of a broker whose main config file is unseen, only the bridges count.
#[derive(Debug)]
pub(crate) struct Losses<'a> {
    pub system: &'a System,
    links: Vec<Link<'a>>,
    pub rows: Vec<Row>,
}

#[derive(Debug, Clone)]
pub(crate) struct Row {
    pub failure: Failure,
    /// The broker that fails, or whose config file has the bridge.
    pub broker: String,
    /// For a bridge whose rules have different outcomes: the rules of this row, such as `out 2`.
    pub rules: Option<String>,
    /// None for a bridge that forwards nothing.
    pub outcome: Option<Outcome>,
    subject: Subject,
}

#[derive(Debug, Clone)]
#[cfg_attr(not(feature = "live"), expect(dead_code, reason = "only `check` reads the ending"))]
enum Subject {
    Broker(usize, Ending),
    Bridge(usize, Vec<Way>),
}

impl Row {
    /// Whether it loses only what the broker has not saved yet. How often to save is the owner's choice.
    pub(crate) fn is_trade_off(&self) -> bool {
        self.outcome.is_some_and(|outcome| outcome.cause == Some(Cause::NotSavedYet))
    }

    /// The check that reports the same loss with `--losses`.
    #[cfg(feature = "live")]
    pub(crate) fn check_id(&self) -> Option<&'static str> {
        Some(match self.outcome?.cause? {
            Cause::NoPersistence | Cause::NotSavedYet | Cause::EmptyStore => "memory-only",
            Cause::Qos0 | Cause::ServiceQos0 => "default-qos",
            Cause::CleanSession => "no-session",
            Cause::Dropped(_) => "burst",
        })
    }
}

/// What prevents the loss of a row.
#[derive(Debug)]
pub(crate) struct Advice {
    pub cause: String,
    /// What to do, if anything helps.
    pub remedy: Option<String>,
    /// The changed lines, if the experiment has verified them.
    #[cfg_attr(not(feature = "live"), expect(dead_code, reason = "it is for `check --fix`"))]
    pub fix: Option<Fix>,
}

impl fmt::Display for Advice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.cause)?;
        self.remedy.iter().try_for_each(|remedy| write!(f, "; fix: {remedy}"))
    }
}

impl<'a> Losses<'a> {
    pub(crate) fn of(system: &'a System) -> Self {
        let (links, mut rows): (Vec<_>, _) = (system.links().collect(), Vec::new());
        let is_simulated = |node: usize| system.nodes[node].conf.origins.other_broker.is_none();
        for (at, node) in system.nodes.iter().enumerate().filter(|(at, _)| is_simulated(*at)) {
            if node.conf.has_unseen_main_file() {
                continue;
            }
            let name = &node.name;
            let failures = [
                Some((Failure::Restart(name.clone()), Ending::Stop)),
                Some((Failure::Kill(StepTarget::Broker(name.clone())), Ending::Kill)),
                node.conf
                    .site()
                    .is_some_and(|site| site.store == Store::InContainer)
                    .then(|| (Failure::NewContainer(name.clone()), Ending::StoreRemoved)),
            ];
            rows.extend(failures.into_iter().flatten().map(|(failure, ending)| Row {
                failure,
                broker: name.clone(),
                rules: None,
                outcome: Some(of_broker(&node.conf.settings, ending)),
                subject: Subject::Broker(at, ending),
            }));
        }
        for link in links.iter().filter(|link| is_simulated(link.local_node)) {
            let mut by_outcome: BTreeMap<_, Vec<_>> = BTreeMap::new();
            for way in system.ways(link) {
                by_outcome.entry(Some(way.outcome)).or_default().push(way);
            }
            if by_outcome.is_empty() {
                by_outcome.insert(None, Vec::new());
            }
            let differs = by_outcome.len() > 1;
            rows.extend(by_outcome.into_iter().rev().map(|(outcome, ways)| {
                let rules = ways.iter().map(|way| format!("{} {}", way.direction, way.qos.level()));
                Row {
                    failure: Failure::Cut(link.settings.name.clone()),
                    broker: system.nodes[link.local_node].name.clone(),
                    rules: differs.then(|| rules.collect::<Vec<_>>().join(", ")),
                    outcome,
                    subject: Subject::Bridge(link.number, ways),
                }
            }));
        }
        Self { system, links, rows }
    }

    /// The rows in which something is lost that need not be. A kill that loses the same as a restart is left out.
    #[cfg(feature = "live")]
    pub(crate) fn faults(&self) -> impl Iterator<Item = &Row> {
        let rows = self.rows.iter().enumerate().filter(|(at, row)| {
            let repeats = matches!(row.subject, Subject::Broker(_, Ending::Kill))
                && self.rows[at - 1].outcome == row.outcome;
            !repeats && !row.is_trade_off() && row.outcome.is_none_or(|outcome| outcome.is_loss())
        });
        rows.map(|(_, row)| row)
    }

    /// How many of those rows have a loss.
    #[cfg(feature = "live")]
    pub(crate) fn count(&self) -> usize {
        self.faults().filter(|row| row.outcome.is_some()).count()
    }

    /// What follows "a crash loses", if the row is a trade-off.
    pub(crate) fn crash_loss(&self, row: &Row) -> Option<String> {
        let (&Subject::Broker(node, _), true) = (&row.subject, row.is_trade_off()) else {
            return None;
        };
        let conf = &self.system.nodes[node].conf;
        if conf.site().is_some_and(|site| site.location == Location::NotFound) {
            return Some("everything while its `persistence_location` is missing".to_owned());
        }
        if let Some((file, line)) = conf.persistence_plugin_line().map(|line| conf.at(line)) {
            return Some(format!("what the plugin in {file}:{line} has not saved yet"));
        }
        let amount = match conf.settings.autosave.interval {
            0 => {
                return Some(
                    "everything since its start, because its `autosave_interval` is 0".to_owned(),
                );
            }
            changes if conf.settings.autosave.on_changes => counted(changes, "change"),
            seconds @ 120.. if seconds % 60 == 0 => counted(seconds / 60, "minute"),
            seconds => counted(seconds, "second"),
        };
        Some(format!("up to its last {amount}; a shorter `autosave_interval` costs more writes"))
    }

    /// What to do about the losses of a row: one piece of advice for each cause. It contradicts nothing that is `advised`.
    /// `prove` looks at a fix that the experiment has verified.
    pub(crate) fn advice(
        &self,
        row: &Row,
        advised: &Advised,
        prove: impl Fn(&Fix) -> Proof,
    ) -> Vec<Advice> {
        let verified = |cause| {
            let fix = self.verified_fix(row, cause);
            let is_more = cause == Cause::CleanSession && fix.as_ref().is_some_and(Fix::lowers_qos);
            let more = if is_more {
                ", and with one it would still lose some QoS 2 messages after a cut"
            } else {
                ""
            };
            let remedy = fix.as_ref().map(|fix| {
                advised.instead_of(fix).unwrap_or_else(|| fix.words_with("", &prove(fix)))
            });
            Advice { cause: format!("{cause}{more}"), remedy, fix }
        };
        let of_cause = row.outcome.and_then(|outcome| outcome.cause).map(|cause| {
            let crash = self.crash_loss(row).map(|loss| format!("a crash loses {loss}"));
            match (self.missing_volume(row, cause), crash.or_else(|| self.of_plugin(row, cause))) {
                (Some((cause, remedy)), _) => Advice { cause, remedy: Some(remedy), fix: None },
                (None, Some(cause)) => Advice { cause, remedy: None, fix: None },
                (None, None) => verified(cause),
            }
        });
        of_cause.into_iter().chain(self.of_stale_message(row)).collect()
    }

    fn of_stale_message(&self, row: &Row) -> Option<Advice> {
        let (Retained::Stale, Subject::Bridge(link, ways)) = (row.outcome?.retained?, &row.subject)
        else {
            return None;
        };
        let link = &self.links[*link];
        let mut rules = ways.iter().flat_map(|way| &way.rules).copied();
        let both = rules
            .clone()
            .find(|at| link.settings.rules[*at].direction() == crate::mqtt::Direction::Both);
        let (file, number) = link.rule_at(both.or(rules.next()).unwrap_or_default());
        Some(Advice {
            cause: "an old retained message overwrites a newer one".to_owned(),
            remedy: Some(format!("forward each topic in one direction only ({file}:{number})")),
            fix: None,
        })
    }

    /// The cause of a loss at a broker that has a persistence plugin, whose options are not simulated.
    fn of_plugin(&self, row: &Row, cause: Cause) -> Option<String> {
        let (&Subject::Broker(node, _), Cause::NoPersistence) = (&row.subject, cause) else {
            return None;
        };
        let conf = &self.system.nodes[node].conf;
        let (file, line) = conf.at(conf.persistence_plugin_line()?);
        conf.settings
            .limits
            .like_mosquitto
            .then(|| format!("the plugin in {file}:{line} has no place for its data"))
    }

    /// The cause and the remedy for a container that does not keep its store, if the compose file has to change.
    fn missing_volume(&self, row: &Row, cause: Cause) -> Option<(String, String)> {
        let Subject::Broker(node, _) = row.subject else { return None };
        let conf = &self.system.nodes[node].conf;
        let site = conf.site()?;
        let container = site.container.as_ref()?;
        let (file, line) = &container.place;
        let remedy = match (&site.store_fault, &conf.persistence_location) {
            (Some(StoreFault::NoLocation(_)), _) => None,
            (Some(fault), _) => {
                let first =
                    if site.store == Store::Lost { "" } else { "write `persistence true`, and " };
                Some(format!("{first}{}", fault.advice(Some(container))))
            }
            (None, _) if cause != Cause::EmptyStore => None,
            (None, Some(folder))
                if conf.image() == Some(Image::V1) && !folder.to_string_lossy().ends_with('/') =>
            {
                let is_mounted = container.source(&folder.to_string_lossy()).is_some();
                let mount = format!(", and mount a volume there in {file}:{line}");
                Some(format!(
                    "write `persistence_location {}/`{}",
                    folder.display(),
                    if is_mounted { "" } else { &mount }
                ))
            }
            (None, Some(folder)) => {
                Some(format!("mount a volume at `{}` in {file}:{line}", folder.display()))
            }
            (None, None) => Some(format!(
                "add `persistence_location /mosquitto/data/`, and mount a volume there in {file}:{line}"
            )),
        }?;
        Some((
            site.store_fault.as_ref().map_or_else(|| cause.to_string(), ToString::to_string),
            remedy,
        ))
    }

    /// The best of the changes after which the experiment loses no queued message.
    fn verified_fix(&self, row: &Row, cause: Cause) -> Option<Fix> {
        let proposals = match &row.subject {
            Subject::Broker(node, _) => proposals::for_broker(self.system, *node, cause),
            Subject::Bridge(link, ways) => proposals::for_bridge(&self.links[*link], ways, cause),
        };
        let readable = proposals
            .iter()
            .filter(|changes| Change::are_readable(changes, self.system, &self.links));
        let verified = readable.filter_map(|changes| {
            let (fix, changed) = Fix::new(self.system, &self.links, changes);
            let conf = |node| changed.get(&node).unwrap_or(&self.system.nodes[node].conf);
            self.loses_nothing(row, conf).then_some(fix)
        });
        verified.min_by_key(Fix::rank)
    }

    fn loses_nothing<'c>(&self, row: &Row, conf: impl Fn(usize) -> &'c Config) -> bool {
        match &row.subject {
            Subject::Broker(node, _) => !of_broker(&conf(*node).settings, Ending::Stop).is_loss(),
            Subject::Bridge(link, before) => {
                let link = &self.links[*link];
                let local = &conf(link.local_node).settings;
                let remote =
                    link.remote_node.map(|node| (&conf(node).settings, link.remote_port()));
                let after = of_bridge(local, &local.bridges[link.index(&self.links)], remote);
                before.iter().all(|old| {
                    let mut same = after.iter().filter(|new| {
                        new.direction == old.direction && new.rules.contains(&old.rules[0])
                    });
                    same.next().is_some_and(|new| new.outcome.lost == 0)
                })
            }
        }
    }
}
