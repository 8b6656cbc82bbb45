//! Verifies the changes that a check proposes. A fix counts if its finding is gone, and nothing new has come but notes on
//! losses: a message that is now queued can be lost with that queue.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::system::{Link, System};
use super::trial::Walks;
use super::{Finding, Severity, find_all};
use crate::broker::{BridgeSettings, MosquittoVersion, Settings};
use crate::conf::mosquitto::{Config, Document, Entry, is_new_in_2_1};
use crate::conf::site::{Lead, Source};
use crate::mqtt::{BridgeRule, BridgeRules, Direction, QoS, Topic};
use crate::text::joined;

/// The limit for all tries together, in hops of messages.
const MAX_WORK: usize = 15_000;
/// What a broker and a try cost, in the same unit.
const BROKER_WORK: usize = 50;
const TRY_WORK: usize = 300;

/// A change of the settings, and the line that makes it.
#[derive(Debug, Clone)]
pub(super) enum Change {
    /// By the numbers of the link and of its rule. None removes the rule.
    Rule(usize, usize, Option<BridgeRule>),
    Bridge(usize, &'static str, fn(&mut BridgeSettings)),
    RemoveBridge(usize),
    /// By the number of the broker.
    Broker(usize, &'static str, fn(&mut Settings)),
}

/// A change of a conf file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Edit {
    pub file: String,
    pub line: usize,
    action: Action,
    source: Source,
}

/// Edits that simulation has verified.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Fix {
    /// In the order of the files and lines.
    pub edits: Vec<Edit>,
    cost: Option<Cost>,
    needs_2_1: bool,
    /// Whether it removes a rule, one direction of a rule, or a bridge.
    pub removes: bool,
    /// Whether it was only guessed where one of the system's bridges leads.
    rests_on_a_guess: bool,
}

/// What gets worse with a fix, the mildest first.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Cost {
    FrequentSaves,
    /// A rule has QoS 1 in place of QoS 2.
    Duplicates,
    NoBridgeState,
    /// A topic of one broker no longer reaches another one.
    Stops {
        topic: Topic,
        from: String,
        to: String,
    },
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Action {
    Write(String),
    AddBelow(&'static str),
    Remove,
    RemoveBridge,
}

impl Change {
    pub(super) const SAVES_ON_CHANGES: &str = "autosave_on_changes true";
    pub(super) const LOCAL_STATE: &str = "notifications_local_only true";

    pub(crate) fn qos(link: &Link<'_>, at: usize, qos: QoS) -> Self {
        Self::rule(link, at, link.settings.rules[at].direction(), qos)
    }

    /// Ends one direction of a rule.
    pub(crate) fn without(link: &Link<'_>, at: usize, direction: Direction) -> Self {
        let (rule, other) = (
            &link.settings.rules[at],
            if direction == Direction::Out { Direction::In } else { Direction::Out },
        );
        if rule.goes(other) {
            Self::rule(link, at, other, rule.qos())
        } else {
            Self::Rule(link.number, at, None)
        }
    }

    pub(crate) fn rule(link: &Link<'_>, at: usize, direction: Direction, qos: QoS) -> Self {
        let rule = &link.settings.rules[at];
        Self::Rule(
            link.number,
            at,
            BridgeRule::new(
                rule.pattern(),
                direction,
                qos,
                rule.local_prefix(),
                rule.remote_prefix(),
            )
            .ok(),
        )
    }

    /// The broker whose file it changes.
    pub(super) fn node(&self, links: &[Link<'_>]) -> usize {
        match *self {
            Self::Rule(link, ..) | Self::Bridge(link, ..) | Self::RemoveBridge(link) => {
                links[link].local_node
            }
            Self::Broker(node, ..) => node,
        }
    }

    /// Whether only mosquitto 2.1 knows its line.
    fn needs_2_1(&self) -> bool {
        matches!(self, Self::Bridge(_, text, _) | Self::Broker(_, text, _) if is_new_in_2_1(option(text)))
    }

    /// Whether there are changes, and the real brokers know their lines.
    pub(super) fn are_readable(changes: &[Self], system: &System, links: &[Link<'_>]) -> bool {
        !changes.is_empty()
            && changes.iter().all(|change| {
                let conf = &system.nodes[change.node(links)].conf;
                let is_old = conf.settings.limits.mosquitto_version == MosquittoVersion::V2_0;
                !(matches!(source(conf), Source::VerneMq | Source::Toml)
                    || is_old && change.needs_2_1())
            })
    }

    fn removes(&self, links: &[Link<'_>]) -> bool {
        match self {
            Self::Rule(link, at, new) => {
                new.as_ref().map(BridgeRule::direction)
                    != Some(links[*link].settings.rules[*at].direction())
            }
            Self::RemoveBridge(_) => true,
            Self::Bridge(..) | Self::Broker(..) => false,
        }
    }

    fn cost(&self, links: &[Link<'_>]) -> Option<Cost> {
        match self {
            Self::Broker(_, Self::SAVES_ON_CHANGES, _) => Some(Cost::FrequentSaves),
            Self::Bridge(_, Self::LOCAL_STATE, _) => Some(Cost::NoBridgeState),
            Self::Rule(link, at, Some(new)) => {
                (new.qos() < links[*link].settings.rules[*at].qos()).then_some(Cost::Duplicates)
            }
            _ => None,
        }
    }

    /// Changes the configuration of its broker.
    pub(super) fn apply(&self, links: &[Link<'_>], conf: &mut Config) -> Edit {
        let edit = |conf: &Config, (line, action)| {
            let source = source(conf);
            let (file, line) = match conf.origins.files().next() {
                // The main file is that of Debian's package.
                Some(first) if line == 0 && source == Source::Package => (first, 0),
                _ if line == 0 && matches!(source, Source::File) => (conf.file.as_str(), 0),
                _ => conf.at(line),
            };
            Edit { file: file.to_owned(), line, action, source }
        };
        let set = |old: Option<&usize>, start, text: &'static str| {
            old.map_or((start, Action::AddBelow(text)), |line| {
                (*line, Action::Write(text.to_owned()))
            })
        };
        let index = |link: &Link<'_>| link.index(links);
        match *self {
            Self::Broker(_, text, change) => {
                change(&mut conf.settings);
                edit(conf, set(conf.lines.options.get(option(text)), 0, text))
            }
            Self::Bridge(link, text, change) => {
                let link = &links[link];
                let bridge = &mut conf.settings.bridges[index(link)];
                change(bridge);
                bridge.rules = BridgeRules::new(
                    bridge.rules.iter().cloned().collect(),
                    bridge.attempt_unsubscribe,
                );
                edit(
                    link.conf,
                    set(link.lines.options.get(option(text)), link.lines.connection, text),
                )
            }
            Self::RemoveBridge(link) => {
                let link = &links[link];
                // Without rules it does nothing, and the others keep their numbers.
                conf.settings.bridges[index(link)].rules = BridgeRules::default();
                edit(link.conf, (link.lines.connection, Action::RemoveBridge))
            }
            Self::Rule(link, at, ref new) => {
                let link = &links[link];
                let (bridge, numbers) =
                    (&mut conf.settings.bridges[index(link)], &mut conf.lines.bridges[index(link)]);
                let (mut rules, place): (Vec<_>, _) =
                    (bridge.rules.iter().cloned().collect(), numbers.rules[at].line);
                rules.splice(at..=at, new.clone());
                numbers.rules[at].has_qos = true;
                if new.is_none() {
                    numbers.rules.remove(at);
                }
                let action = match new {
                    Some(rule) => (place, Action::Write(crate::conf::mosquitto::rule_line(rule))),
                    // Mosquitto refuses a bridge without a rule.
                    None if rules.is_empty() => (numbers.connection, Action::RemoveBridge),
                    None => (place, Action::Remove),
                };
                bridge.rules = BridgeRules::new(rules, bridge.attempt_unsubscribe);
                edit(link.conf, action)
            }
        }
    }
}

fn option(line: &str) -> &str {
    line.split(' ').next().unwrap_or(line)
}

/// The comment at the end of a line, with the blank before it.
fn comment<'a>(entry: &Entry<'a>) -> &'a str {
    let value = entry.line.value;
    match entry.name() {
        "topic" => crate::conf::mosquitto::comment(&entry.line),
        _ => value.find(" #").map_or("", |at| &value[at..]),
    }
}

fn source(conf: &Config) -> Source {
    conf.site().map_or(Source::File, |site| site.source)
}

impl Edit {
    /// Whether its file has the line as mosquitto reads it. A compose file, for example, has not.
    fn is_in_a_conf_file(&self) -> bool {
        matches!(self.source, Source::File | Source::Package)
    }

    /// Whether only one of the two can be made.
    #[cfg(feature = "live")]
    pub(crate) fn conflicts_with(&self, other: &Self) -> bool {
        let writes = |edit: &Self| !matches!(edit.action, Action::AddBelow(_));
        (&self.file, self.line) == (&other.file, other.line)
            && self != other
            && (writes(self) || writes(other))
    }

    /// The text of its file after this edit. The edits of a fix are applied from the last to the first.
    pub(crate) fn apply(&self, text: &str) -> String {
        let mut document = Document::new(text);
        match &self.action {
            Action::Write(new) => document.edit(|entry| {
                (entry.line.number == self.line).then(|| vec![format!("{new}{}", comment(entry))])
            }),
            Action::AddBelow(new) => document.insert(self.line, [new]),
            Action::Remove => document.replace([(self.line, Vec::new())]),
            Action::RemoveBridge => document.edit(|entry| {
                (entry.line.number == self.line || entry.section == Some(self.line)).then(Vec::new)
            }),
        }
        document.to_string()
    }

    /// `more` adds lines at the same place. The reader looks at the file `here`.
    fn words(&self, here: &str, more: &[Self]) -> String {
        let Self { file, line, action, source } = self;
        let added = [self].into_iter().chain(more).filter_map(|edit| match &edit.action {
            Action::AddBelow(new) => Some(format!("`{new}`")),
            Action::Write(new) => Some(format!("`{new}`")),
            Action::Remove | Action::RemoveBridge => None,
        });
        let added = joined(added, "and");
        let place = if file == here { format!("line {line}") } else { format!("{file}:{line}") };
        match action {
            _ if matches!(source, Source::Image | Source::NoConfig) => {
                format!("give the service in {place} a config file with {added}")
            }
            Action::Write(_) | Action::AddBelow(_) if *source == Source::Compose => {
                format!("write {added} in the config of the service in {place}")
            }
            _ if *source == Source::Compose => {
                format!("remove this rule from the config of the service in {place}")
            }
            Action::Write(new) => format!("write `{new}` in {place}"),
            Action::AddBelow(_) if *line == 0 => format!("add {added} to {file}"),
            Action::AddBelow(_) => format!("add {added} below {place}"),
            Action::Remove => format!("remove {place}"),
            Action::RemoveBridge => format!("remove the bridge that begins in {place}"),
        }
    }
}

impl Fix {
    /// `cost` is what the changes do to the routes of messages.
    pub(super) fn new(
        mut edits: Vec<Edit>,
        changes: &[Change],
        links: &[Link<'_>],
        cost: Option<Cost>,
    ) -> Self {
        edits.sort_by_key(|edit| (edit.file.clone(), edit.line));
        edits.dedup();
        let cost = changes.iter().filter_map(|change| change.cost(links)).chain(cost).max();
        let is_guessed = |link: &Link<'_>| {
            let mut leads = link.conf.site().into_iter().flat_map(|site| site.leads.values());
            leads.any(|lead| matches!(lead, Lead::Guessed(..)))
        };
        let removes = changes.iter().any(|change| change.removes(links));
        Self {
            edits,
            cost,
            needs_2_1: changes.iter().any(Change::needs_2_1),
            removes,
            rests_on_a_guess: removes && links.iter().any(is_guessed),
        }
    }

    /// What it changes in addition to another fix, if it includes that one and has more.
    pub(super) fn without(&self, other: &Self) -> Option<Self> {
        let edits: Vec<_> =
            self.edits.iter().filter(|edit| !other.edits.contains(edit)).cloned().collect();
        let is_more = !edits.is_empty() && edits.len() + other.edits.len() == self.edits.len();
        is_more.then(|| Self { edits, ..self.clone() })
    }

    /// Of two fixes, the one with the lower rank is better.
    pub(super) fn rank(&self) -> u8 {
        match self.cost {
            None | Some(Cost::FrequentSaves) => 0,
            Some(Cost::Duplicates) => 1,
            Some(Cost::NoBridgeState) => 2,
            Some(Cost::Stops { .. }) => 3,
        }
    }

    /// Whether it gives a rule QoS 1 in place of QoS 2, and has no worse drawback.
    pub(super) fn lowers_qos(&self) -> bool {
        self.cost == Some(Cost::Duplicates)
    }

    /// Why a person must decide on this fix; none if `check --fix` can apply it.
    #[cfg(feature = "live")]
    pub(crate) fn obstacle(&self) -> Option<&'static str> {
        if self.cost >= Some(Cost::NoBridgeState) {
            Some("it stops the delivery of some messages")
        } else if self.rests_on_a_guess {
            Some("`check` had to guess where a bridge leads; confirm the guess with `--address`")
        } else if self.needs_2_1 {
            Some("it needs mosquitto 2.1")
        } else {
            let is_elsewhere = !self.edits.iter().all(Edit::is_in_a_conf_file);
            is_elsewhere.then_some("the broker has no config file of its own")
        }
    }

    /// What to do, for a reader who looks at the file `here`.
    pub(crate) fn words(&self, here: &str) -> String {
        let is_one = |one: &Edit, other: &Edit| {
            let is_added =
                matches!((&one.action, &other.action), (Action::AddBelow(_), Action::AddBelow(_)));
            (&one.file, one.line) == (&other.file, other.line)
                && (is_added || !one.is_in_a_conf_file())
        };
        let words: Vec<_> =
            self.edits.chunk_by(is_one).map(|edits| edits[0].words(here, &edits[1..])).collect();
        let cost = match &self.cost {
            None => String::new(),
            Some(Cost::FrequentSaves) => {
                "; then mosquitto rewrites its whole database file after each change".to_owned()
            }
            Some(Cost::Duplicates) => {
                "; with QoS 1 instead of 2, a message can be delivered twice".to_owned()
            }
            Some(Cost::NoBridgeState) => {
                "; then the remote broker no longer gets the state of the bridge".to_owned()
            }
            Some(Cost::Stops { topic, from, to }) => {
                format!(
                    "; then messages on topics such as `{topic}` no longer get from `{from}` to `{to}`"
                )
            }
        };
        let version = if self.needs_2_1 { "; this needs mosquitto 2.1" } else { "" };
        format!("{} (verified by simulation){cost}{version}", words.join(", and "))
    }
}

/// Gives each finding the best of its proposals that is a fix.
pub(super) fn try_all(
    system: &System,
    walks: &Walks,
    found: Vec<(Finding, Vec<Vec<Change>>)>,
) -> Vec<(Finding, Option<Fix>)> {
    let trial = Trial { system, links: system.links().collect(), walks, known: counts(&found) };
    let work = TRY_WORK
        + BROKER_WORK * system.nodes.len()
        + walks.all.iter().map(|walk| 1 + walk.hops.len()).sum::<usize>();
    let mut tries = MAX_WORK / work;
    let confs = system.nodes.iter().map(|node| &node.conf);
    let vernemq: BTreeSet<_> =
        confs.filter(|conf| source(conf) == Source::VerneMq).map(|conf| &conf.file).collect();
    let fixed = found.into_iter().map(|(mut finding, proposals)| {
        let (mut best, mut is_tried) = (None::<Fix>, false);
        let readable =
            proposals.iter().filter(|changes| Change::are_readable(changes, system, &trial.links));
        for changes in readable.take(tries) {
            (tries, is_tried) = (tries - 1, true);
            best = best.into_iter().chain(trial.play(&finding, changes)).min_by_key(Fix::rank);
            if best.as_ref().is_some_and(|best| best.rank() == 0) {
                break;
            }
        }
        finding.fix = match &best {
            Some(fix) => fix.words(&finding.file),
            None if is_tried => {
                format!(
                    "{}; then run `check` again, because that reveals another finding",
                    finding.fix
                )
            }
            None => finding.fix,
        };
        if vernemq.contains(&finding.file) {
            for_vernemq(&finding).clone_into(&mut finding.fix);
        }
        (finding, best)
    });
    fixed.collect()
}

/// The checks give their advice in mosquitto's options, which VerneMQ does not know.
fn for_vernemq(finding: &Finding) -> &'static str {
    match finding.id {
        "open-listener" => "write `allow_anonymous = off`, or listen on 127.0.0.1",
        "unreachable" => "correct the address of the `listener.tcp` or `vmq_bridge` line",
        _ => {
            "correct this line; the manual's page on services has VerneMQ's names for the options of a bridge"
        }
    }
}

/// The system before any cure.
struct Trial<'a> {
    system: &'a System,
    links: Vec<Link<'a>>,
    walks: &'a Walks,
    known: BTreeMap<&'static str, usize>,
}

impl Trial<'_> {
    /// The fix, if the changes remove the finding.
    fn play(&self, finding: &Finding, changes: &[Change]) -> Option<Fix> {
        let Self { system, links, walks, known } = self;
        let mut cured = System::clone(system);
        let edits = changes
            .iter()
            .map(|change| change.apply(links, &mut cured.nodes[change.node(links)].conf));
        let edits = edits.collect();
        let after = Arc::new(Walks::of(&cured, Some(walks)));
        let left = find_all(&cured, &after);
        // A loop or a refusal hides what the messages lose. A loop that stays is as bad as two.
        let (is_loop, hides_losses) =
            (finding.id == "loop", ["loop", "refused"].contains(&finding.id));
        let matters =
            |other: &Finding| !other.is_loss() || other.severity > Severity::Note && !hides_losses;
        let now = counts(&left);
        let is_new = |other: &Finding| matters(other) && now.get(other.id) > known.get(other.id);
        let most = if is_loop { 0 } else { known[finding.id] - 1 };
        if now.get(finding.id) > Some(&most)
            || left.iter().any(|(other, _)| other == finding || is_new(other))
        {
            return None;
        }
        let (before, now) = (reached(walks), reached(&after));
        let stopped = before.iter().find(|way| !now.contains(*way)).map(|(from, topic, to)| {
            let [from, to] = [from, to].map(|site| walks.names[*site].clone());
            Cost::Stops { topic: Topic::clone(topic), from, to }
        });
        Some(Fix::new(edits, changes, links, stopped))
    }
}

/// How many findings each check has.
fn counts(found: &[(Finding, Vec<Vec<Change>>)]) -> BTreeMap<&'static str, usize> {
    let mut counts = BTreeMap::new();
    for (finding, _) in found {
        *counts.entry(finding.id).or_default() += 1;
    }
    counts
}

/// The topics of each broker, each with the other brokers that it reaches.
fn reached(walks: &Walks) -> BTreeSet<(usize, &Topic, usize)> {
    let elsewhere = walks.arrivals().filter(|(walk, hop)| walk.site != hop.to);
    elsewhere.map(|(walk, hop)| (walk.site, &walk.topic, hop.to)).collect()
}
