//! What each failure of each broker and bridge loses, and which change prevents it.

use std::collections::BTreeMap;

use super::fix::{Advised, Change, Fix, proposals};
use super::system::{Link, System};
use crate::conf::mosquitto::Config;
use crate::conf::scenario::StepTarget;
use crate::conf::site::{Image, Store, StoreFault};
use crate::experiment::{Cause, Ending, Failure, Outcome, Retained, Way, of_bridge, of_broker};

/// The outcomes for a whole system: its brokers, then its bridges. Brokers that cannot be simulated are left out, and so
/// are their bridges.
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
enum Subject {
    Broker(usize, Ending),
    Bridge(usize, Vec<Way>),
}

impl Row {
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
    pub words: String,
    /// The changed lines, if the experiment has verified them.
    #[cfg_attr(not(feature = "live"), expect(dead_code, reason = "it is for `check --fix`"))]
    pub fix: Option<Fix>,
}

impl<'a> Losses<'a> {
    pub(crate) fn of(system: &'a System) -> Self {
        let (links, mut rows): (Vec<_>, _) = (system.links().collect(), Vec::new());
        let is_simulated = |node: usize| system.nodes[node].conf.origins.other_broker.is_none();
        for (at, node) in system.nodes.iter().enumerate().filter(|(at, _)| is_simulated(*at)) {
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

    /// How many rows have a loss.
    #[cfg(feature = "live")]
    pub(crate) fn count(&self) -> usize {
        self.rows.iter().filter_map(|row| row.outcome).filter(Outcome::is_loss).count()
    }

    /// What to do about the losses of a row: one piece of advice for each cause. It contradicts nothing that is `advised`.
    pub(crate) fn advice(&self, row: &Row, advised: &Advised) -> Vec<Advice> {
        let Some(outcome) = row.outcome else { return Vec::new() };
        let unverified = |words| Advice { words, fix: None };
        let mut all = Vec::new();
        if let Some(cause) = outcome.cause {
            let verified = || {
                let fix = self.verified_fix(row, cause)?;
                if let Some(words) = advised.instead_of(&fix) {
                    return Some(Advice {
                        words: format!("{cause}; fix: {words}"),
                        fix: Some(fix),
                    });
                }
                let words = match self.restart_fix(row).and_then(|first| fix.without(&first)) {
                    Some(more) => format!("fix: apply the fix above, and {}", more.words("")),
                    None if cause == Cause::CleanSession && fix.lowers_qos() => format!(
                        "{cause}, and with one it would still lose some QoS 2 messages after a cut; fix: {}",
                        fix.words("")
                    ),
                    None => format!("{cause}; fix: {}", fix.words("")),
                };
                Some(Advice { words, fix: Some(fix) })
            };
            let volume = self
                .missing_volume(row, cause)
                .or_else(|| self.of_plugin(row, cause))
                .map(unverified);
            all.push(volume.or_else(verified).unwrap_or_else(|| unverified(cause.to_string())));
        }
        if let (Some(Retained::Stale), Subject::Bridge(link, ways)) =
            (outcome.retained, &row.subject)
        {
            let link = &self.links[*link];
            let mut rules = ways.iter().flat_map(|way| &way.rules).copied();
            let both = rules
                .clone()
                .find(|at| link.settings.rules[*at].direction() == crate::mqtt::Direction::Both);
            let (file, number) = link.rule_at(both.or(rules.next()).unwrap_or_default());
            all.push(unverified(format!(
                "an old retained message from the other side overwrites a newer one; fix: forward each topic in one \
                 direction only ({file}:{number})"
            )));
        }
        all
    }

    /// For a broker that is killed: the fix of its restart, which stands in the row above.
    fn restart_fix(&self, row: &Row) -> Option<Fix> {
        let Subject::Broker(node, Ending::Kill) = row.subject else { return None };
        let restart = Row { subject: Subject::Broker(node, Ending::Stop), ..row.clone() };
        self.verified_fix(
            &restart,
            of_broker(&self.system.nodes[node].conf.settings, Ending::Stop).cause?,
        )
    }

    /// The advice for a container that does not keep its store, if the compose file has to change.
    fn missing_volume(&self, row: &Row, cause: Cause) -> Option<String> {
        let Subject::Broker(node, _) = row.subject else { return None };
        let conf = &self.system.nodes[node].conf;
        let site = conf.site()?;
        let container = site.container.as_ref()?;
        let (file, line) = &container.place;
        match (&site.store_fault, &conf.persistence_location) {
            (Some(StoreFault::NoLocation(_)), _) => None,
            (Some(fault), _) => {
                let first =
                    if site.store == Store::Lost { "" } else { "write `persistence true`, and " };
                Some(format!("{fault}; fix: {first}{}", fault.advice(Some(container))))
            }
            (None, _) if cause != Cause::EmptyStore => None,
            (None, Some(folder))
                if conf.image() == Some(Image::V1) && !folder.to_string_lossy().ends_with('/') =>
            {
                let is_mounted = container.source(&folder.to_string_lossy()).is_some();
                let mount = format!(", and mount a volume there in {file}:{line}");
                Some(format!(
                    "{cause}; fix: write `persistence_location {}/`{}",
                    folder.display(),
                    if is_mounted { "" } else { &mount }
                ))
            }
            (None, Some(folder)) => Some(format!(
                "{cause}; fix: mount a volume at `{}` in {file}:{line}",
                folder.display()
            )),
            (None, None) => Some(format!(
                "{cause}; fix: add `persistence_location /mosquitto/data/`, and mount a volume there in {file}:{line}"
            )),
        }
    }

    /// The cause of a loss at a broker that has a persistence plugin, whose options are not simulated.
    fn of_plugin(&self, row: &Row, cause: Cause) -> Option<String> {
        let Subject::Broker(node, _) = row.subject else { return None };
        let conf = &self.system.nodes[node].conf;
        let (file, line) = conf.at(conf.persistence_plugin_line()?);
        match cause {
            _ if !conf.settings.limits.like_mosquitto => None,
            Cause::NotSavedYet => Some(format!(
                "the plugin in {file}:{line} loses what it has not saved yet; its options set how often it saves"
            )),
            Cause::NoPersistence => {
                Some(format!("the plugin in {file}:{line} has no place for its data"))
            }
            _ => None,
        }
    }

    /// The best of the changes after which the experiment loses no queued message.
    fn verified_fix(&self, row: &Row, cause: Cause) -> Option<Fix> {
        let proposals = match &row.subject {
            Subject::Broker(node, ending) => {
                proposals::for_broker(self.system, *node, *ending, cause)
            }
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
            Subject::Broker(node, ending) => !of_broker(&conf(*node).settings, *ending).is_loss(),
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
