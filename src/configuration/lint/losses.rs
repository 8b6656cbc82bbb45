//! The table of losses: what each failure of each broker and bridge loses, and what prevents that.
//!
//! A [`Row`] is one failure: a broker is restarted or killed, its container is replaced, or a
//! bridge is cut. `experiment` simulates the failure, and runs again with each proposed change to
//! verify it. `report/losses.rs` prints the table.

use std::collections::BTreeMap;
use std::fmt;

use twinboard_messaging::broker::Limits;
use twinboard_messaging::broker::event::DropReason;
use twinboard_messaging::mqtt::Direction;
use twinboard_messaging::program::state::group_digits;
use twinboard_messaging::text::counted;

use super::fix::preview::Previews;
use super::fix::{Advised, Change, Fix, USUAL_QUEUE, proposals, side_effects};
use super::system::{Link, Node, System};
use super::{Proof, guesses};
use crate::conf::mosquitto::Config;
use crate::conf::scenario::StepTarget;
use crate::conf::site::{Effect, Image, Location, Store, StoreFault};
use crate::experiment::{
    Ending, Failure, InFlight, LossCause, Outcome, Retained, Way, of_bridge, of_broker, rule_back,
};

/// The outcomes for a whole system: its brokers, then its bridges. Brokers that cannot be simulated
/// are left out, and so are their bridges. Of a broker whose main config file is unseen, only the
/// bridges count.
pub struct Losses<'a> {
    pub system: &'a System,
    previews: Previews<'a>,
    pub rows: Vec<Row>,
}

#[derive(Debug, Clone)]
pub struct Row {
    pub failure: Failure,
    /// The broker that fails, or whose config file has the bridge.
    pub broker: String,
    /// For a bridge whose rules have different outcomes: the rules of this row, such as `out 2`.
    pub rules: Option<String>,
    /// None for a bridge that forwards nothing.
    pub outcome: Option<Outcome>,
    subject: Subject,
}

/// What fails in a row, by its index in the system.
#[derive(Debug, Clone)]
enum Subject {
    Broker { node: usize, ending: Ending },
    Bridge { link: usize, ways: Vec<Way> },
}

impl Row {
    /// The rows for the ways in which a broker can end.
    fn of_broker(system: &System, node: usize) -> impl Iterator<Item = Self> {
        let Node { name, conf, .. } = &system.nodes[node];
        let mut failures = vec![
            (Failure::Restart(name.clone()), Ending::Stop),
            (Failure::Kill(StepTarget::Broker(name.clone())), Ending::Kill),
        ];
        if conf.site().is_some_and(|site| site.store == Store::InContainer) {
            failures.push((Failure::NewContainer(name.clone()), Ending::StoreRemoved));
        }
        failures.into_iter().map(move |(failure, ending)| Self {
            failure,
            broker: name.clone(),
            rules: None,
            outcome: Some(of_broker(&conf.settings, ending)),
            subject: Subject::Broker { node, ending },
        })
    }

    /// The rows for a cut of a bridge: one for each outcome that its rules have.
    fn of_bridge(system: &System, link: &Link<'_>) -> impl Iterator<Item = Self> {
        let mut by_outcome: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for way in system.ways(link) {
            by_outcome.entry(Some(way.outcome)).or_default().push(way);
        }
        if by_outcome.is_empty() {
            by_outcome.insert(None, Vec::new());
        }
        let rules_differ = by_outcome.len() > 1;
        by_outcome.into_iter().rev().map(move |(outcome, ways)| {
            let rules = ways.iter().map(|way| format!("{} {}", way.direction, way.qos.level()));
            Self {
                failure: Failure::Cut(link.settings.name.clone()),
                broker: system.nodes[link.local_node].name.clone(),
                rules: if rules_differ { Some(rules.collect::<Vec<_>>().join(", ")) } else { None },
                outcome,
                subject: Subject::Bridge { link: link.number, ways },
            }
        })
    }

    /// Whether the failure loses only what the broker has not saved yet. How often to save is the
    /// owner's choice.
    pub(crate) fn is_trade_off(&self) -> bool {
        self.outcome.is_some_and(|outcome| outcome.cause == Some(LossCause::NotSavedYet))
    }

    /// Why queued messages are lost, or else the one in flight.
    fn cause(&self) -> Option<LossCause> {
        // A bridge that keeps its queue also repeats each unacknowledged message of a higher QoS.
        if self.loses_only_in_flight() { Some(LossCause::Qos0) } else { self.outcome?.cause }
    }

    fn loses_only_in_flight(&self) -> bool {
        self.outcome
            .is_some_and(|outcome| outcome.lost == 0 && outcome.in_flight == Some(InFlight::Lost))
    }

    /// The check that reports the same loss with `--losses`.
    pub fn check_id(&self) -> Option<&'static str> {
        Some(match self.cause()? {
            LossCause::NoPersistence | LossCause::NotSavedYet | LossCause::EmptyStore => {
                "memory-only"
            }
            LossCause::Qos0 | LossCause::ServiceQos0 => "default-qos",
            LossCause::CleanSession => "no-session",
            LossCause::Dropped(_) => "burst",
        })
    }
}

/// What prevents the loss of a row.
#[derive(Debug)]
pub struct Advice {
    pub cause: String,
    /// What to do, if anything helps.
    pub remedy: Option<String>,
}

impl fmt::Display for Advice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.cause)?;
        if let Some(remedy) = &self.remedy {
            write!(f, "; fix: {remedy}")?;
        }
        Ok(())
    }
}

impl<'a> Losses<'a> {
    pub fn of(system: &'a System) -> Self {
        let previews = Previews::new(system);
        let mut rows = Vec::new();
        let is_simulated = |node: usize| system.nodes[node].conf.deployment.other_broker.is_none();
        for (index, node) in system.nodes.iter().enumerate() {
            if is_simulated(index) && !node.conf.has_unseen_main_file() {
                rows.extend(Row::of_broker(system, index));
            }
        }
        for link in previews.links.iter().filter(|link| is_simulated(link.local_node)) {
            rows.extend(Row::of_bridge(system, link));
        }
        Self { system, previews, rows }
    }

    /// The rows in which something is lost that need not be. A kill that loses the same as a
    /// restart is left out.
    pub fn faults(&self) -> impl Iterator<Item = &Row> {
        let rows = self.rows.iter().enumerate().filter(|(at, row)| {
            let repeats = matches!(row.subject, Subject::Broker { ending: Ending::Kill, .. })
                && self.rows[at - 1].outcome == row.outcome;
            !repeats && !row.is_trade_off() && row.outcome.is_none_or(|outcome| outcome.is_loss())
        });
        rows.map(|(_, row)| row)
    }

    /// The number of [`Self::faults`], without the bridges that forward nothing.
    pub fn count(&self) -> usize {
        self.faults().filter(|row| row.outcome.is_some()).count()
    }

    /// The brokers that keep a queue in this row, each with the limit of that queue in words.
    pub fn queue_limits(&self, row: &Row) -> Vec<(String, String)> {
        let queues = match &row.subject {
            Subject::Broker { node, .. }
                if row.outcome.is_some_and(|outcome| outcome.lost == 0) =>
            {
                let node = &self.system.nodes[*node];
                if node.conf.settings.limits.has_long_queues() {
                    let amount = Limits::LONG_QUEUE_BYTES >> 20;
                    return vec![(
                        node.name.clone(),
                        format!("{amount} MiB for an offline client"),
                    )];
                }
                vec![Queue::of(node)]
            }
            Subject::Broker { .. } => Vec::new(),
            Subject::Bridge { link, ways } => {
                let link = &self.previews.links[*link];
                let queueing = ways.iter().filter(|way| way.queues());
                queueing.flat_map(|way| self.queues_on_the_way(link, way.direction)).collect()
            }
        };
        queues
            .into_iter()
            .filter_map(|queue| Some((queue.broker.clone(), queue.words()?)))
            .collect()
    }

    /// The queue of the sender, and that of the receiver if it is shorter: after a cut, the backlog
    /// fills the queues of its subscribers. Twinboard's broker refuses messages instead of losing them.
    fn queues_on_the_way(&self, link: &Link<'_>, direction: Direction) -> Vec<Queue> {
        let queue_at = |end: Option<usize>| match end.map(|node| &self.system.nodes[node]) {
            Some(node) if node.conf.settings.limits.like_mosquitto => Some(Queue::of(node)),
            None if link.service().is_none() && !link.settings.peer => {
                Some(Queue::by_default(link.settings.addresses.first()?.to_string()))
            }
            _ => None,
        };
        let sender = queue_at(link.sender(direction));
        let receiver = queue_at(link.sender(direction.opposite()))
            .filter(|receiver| sender.as_ref().is_none_or(|sender| receiver.is_shorter(sender)));
        sender.into_iter().chain(receiver).collect()
    }

    /// The rest of the sentence "a crash loses …", if the row is a trade-off.
    pub fn crash_loss(&self, row: &Row) -> Option<String> {
        let Subject::Broker { node, .. } = row.subject else { return None };
        if !row.is_trade_off() {
            return None;
        }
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
        Some(format!("up to its last {amount} (`autosave_interval`)"))
    }

    /// What to do about the losses of a row: one piece of advice for each cause. It contradicts
    /// nothing that is already `advised`. `prove` checks a verified fix once more, in the changed
    /// files.
    pub fn advice(
        &self,
        row: &Row,
        advised: &Advised,
        prove: impl Fn(&Fix) -> Proof,
    ) -> Vec<Advice> {
        let mut advice = Vec::new();
        if let Some(cause) = row.cause() {
            let mut for_cause = self.advice_for_cause(row, cause, advised, prove);
            if let Some(guess) = self.guess(row) {
                for_cause.cause += &format!(", if {guess}");
            }
            advice.push(for_cause);
        }
        if let Some(stale) = self.advice_for_stale_message(row) {
            advice.push(stale);
        }
        if let Some(doubt) = self.doubt(row) {
            for advice in &mut advice {
                advice.cause += &format!(", unless {doubt}");
            }
        }
        advice
    }

    fn advice_for_cause(
        &self,
        row: &Row,
        cause: LossCause,
        advised: &Advised,
        prove: impl Fn(&Fix) -> Proof,
    ) -> Advice {
        if let Some(advice) = self.advice_without_fix(row, cause) {
            return advice;
        }
        let why = if row.loses_only_in_flight() {
            "a QoS 0 message in flight is not sent again".to_owned()
        } else {
            cause.to_string()
        };
        let Some(fix) = self.verified_fix(row, cause) else {
            return Advice { cause: why, remedy: None };
        };
        let remedy = advised.instead_of(&fix, &self.previews.links).unwrap_or_else(|| {
            let proof = prove(&fix);
            let cannot_keep_qos_2 = matches!(row.subject, Subject::Bridge { link, .. }
                if self.system.rule_with_single_handshake(&self.previews.links[link]).is_some());
            let other_way = if fix.lowers_qos() && !cannot_keep_qos_2 {
                "; `--explain burst` has the lines that keep QoS 2"
            } else {
                ""
            };
            self.previews.examine(fix).words_with("", &proof) + other_way
        });
        Advice { cause: why, remedy: Some(remedy) }
    }

    /// The advice for a loss that no line of a config file prevents.
    fn advice_without_fix(&self, row: &Row, cause: LossCause) -> Option<Advice> {
        if let Some(advice) = self.missing_volume(row, cause) {
            return Some(advice);
        }
        let crash = self.crash_loss(row).map(|loss| format!("a crash loses {loss}"));
        Some(Advice { cause: crash.or_else(|| self.plugin_cause(row, cause))?, remedy: None })
    }

    /// The changed lines that [`Self::advice`] puts into words.
    pub fn fix(&self, row: &Row) -> Option<Fix> {
        let cause = row.cause()?;
        if self.advice_without_fix(row, cause).is_some() {
            None
        } else {
            self.verified_fix(row, cause)
        }
    }

    /// What the loss of a row assumes about the remote broker, as a clause that follows "if".
    fn guess(&self, row: &Row) -> Option<String> {
        let Subject::Bridge { link, ways } = &row.subject else { return None };
        let link = &self.previews.links[*link];
        let is_by_limit = matches!(row.outcome?.cause, Some(LossCause::Dropped(_)));
        if link.remote_node.is_none()
            && row.outcome?.cause == Some(LossCause::Dropped(DropReason::InFlight))
        {
            return Some("the remote broker is mosquitto with its default limit".to_owned());
        }
        let (_, guess) = guesses::guess(self.system, link)?;
        let unguessed = of_bridge(&link.conf.settings, link.settings, None);
        let differs =
            ways.iter().any(|way| unguessed.iter().all(|other| other.outcome != way.outcome));
        (is_by_limit || differs).then_some(guess)
    }

    /// What may make a row wrong, as a clause that follows "unless".
    fn doubt(&self, row: &Row) -> Option<String> {
        let of = |node: usize, effect| self.system.nodes[node].conf.site()?.script(effect);
        match row.subject {
            Subject::Broker { node, .. } => {
                let depends_on_folder = row.outcome?.cause == Some(LossCause::EmptyStore);
                of(node, if depends_on_folder { Effect::MovesStore } else { Effect::ChangesConfig })
            }
            Subject::Bridge { link, .. } => {
                of(self.previews.links[link].local_node, Effect::ChangesConfig)
            }
        }
    }

    fn advice_for_stale_message(&self, row: &Row) -> Option<Advice> {
        let Subject::Bridge { link, ways } = &row.subject else { return None };
        if row.outcome?.retained? != Retained::Stale {
            return None;
        }
        let link = &self.previews.links[*link];
        let mut rules = ways.iter().flat_map(|way| way.rules.iter().map(|at| (*at, way.direction)));
        let remedy = rules.find_map(|(narrow, direction)| {
            let wide = rule_back(&link.settings.rules, narrow, direction)?;
            let (file, number) = link.rule_at(wide);
            let overlap = if wide == narrow {
                String::new()
            } else {
                format!(" overlaps line {}", link.rule_at(narrow).1)
            };
            Some(format!(
                "forward each topic only from its publisher's broker ({file}:{number}{overlap})"
            ))
        });
        Some(Advice { cause: "an old retained message overwrites a newer one".to_owned(), remedy })
    }

    /// The cause of a loss at a broker that has a persistence plugin, whose options are not
    /// simulated.
    fn plugin_cause(&self, row: &Row, cause: LossCause) -> Option<String> {
        let Subject::Broker { node, .. } = row.subject else { return None };
        let conf = &self.system.nodes[node].conf;
        if cause != LossCause::NoPersistence || !conf.settings.limits.like_mosquitto {
            return None;
        }
        let (file, line) = conf.at(conf.persistence_plugin_line()?);
        Some(format!("the plugin in {file}:{line} has no place for its data"))
    }

    /// The advice for a container that does not keep its store, if the compose file has to change.
    fn missing_volume(&self, row: &Row, cause: LossCause) -> Option<Advice> {
        let Subject::Broker { node, .. } = row.subject else { return None };
        let conf = &self.system.nodes[node].conf;
        let site = conf.site()?;
        let container = site.container.as_ref()?;
        let (file, line) = &container.place;
        let mut remedy = match (&site.store_fault, &conf.persistence_location) {
            (Some(StoreFault::NoLocation(_)), _) => None,
            (Some(fault), _) => {
                let mut first = String::new();
                if site.store != Store::Lost {
                    first += "write `persistence true`, and ";
                }
                if let Location::Missing(folder) = site.location {
                    first += &format!("add `persistence_location {folder}`, and ");
                }

                Some(first + &fault.advice(Some(container), &conf.lines).words)
            }
            (None, _) if cause != LossCause::EmptyStore => None,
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
        if let Some(risk) = side_effects::of_stale_retained(self.system, &self.previews.links, node)
        {
            remedy += &format!("; but {risk}");
        }
        let cause = match &site.store_fault {
            Some(fault) => fault.to_string(),
            None => cause.to_string(),
        };
        Some(Advice { cause, remedy: Some(remedy) })
    }

    /// The best of the changes after which the experiment loses no queued message.
    fn verified_fix(&self, row: &Row, cause: LossCause) -> Option<Fix> {
        let proposals = match &row.subject {
            Subject::Broker { node, .. } => proposals::for_broker(self.system, *node, cause),
            Subject::Bridge { link, ways } => {
                let links = &self.previews.links;
                proposals::for_bridge(self.system, links, &links[*link], ways, cause)
            }
        };
        let readable = proposals
            .iter()
            .filter(|changes| Change::are_readable(changes, self.system, &self.previews.links));
        let verified = readable.filter_map(|changes| {
            let (fix, changed) = Fix::new(self.system, &self.previews.links, changes);
            let conf = |node| changed.get(&node).unwrap_or(&self.system.nodes[node].conf);
            self.loses_nothing(row, conf).then_some(fix)
        });
        verified.min_by_key(Fix::rank)
    }

    /// Repeats the experiment with a fix. `conf` returns the changed config of each broker.
    fn loses_nothing<'c>(&self, row: &Row, conf: impl Fn(usize) -> &'c Config) -> bool {
        match &row.subject {
            Subject::Broker { node, .. } => {
                !of_broker(&conf(*node).settings, Ending::Stop).is_loss()
            }
            Subject::Bridge { link, ways: before } => {
                let link = &self.previews.links[*link];
                let local = &conf(link.local_node).settings;
                let remote =
                    link.remote_node.map(|node| (&conf(node).settings, link.remote_port()));
                let after =
                    of_bridge(local, &local.bridges[link.index(&self.previews.links)], remote);
                before.iter().all(|old| {
                    let mut same = after.iter().filter(|new| {
                        new.direction == old.direction && new.rules.contains(&old.rules[0])
                    });
                    same.next().is_some_and(|Way { outcome, .. }| {
                        let is_unchanged =
                            row.loses_only_in_flight() && outcome.in_flight == Some(InFlight::Lost);
                        outcome.lost == 0 && !is_unchanged
                    })
                })
            }
        }
    }
}

/// How much a broker queues for one receiver. An amount of 0 means no limit.
struct Queue {
    broker: String,
    messages: usize,
    bytes: usize,
    /// Whether the files do not show the broker's settings.
    is_assumed: bool,
    like_mosquitto: bool,
}

impl Queue {
    fn by_default(broker: String) -> Self {
        Self { broker, messages: USUAL_QUEUE, bytes: 0, is_assumed: true, like_mosquitto: true }
    }

    fn of(Node { name, conf, .. }: &Node) -> Self {
        const QUEUE_OF_VERSION_1: usize = 100;
        let Config { settings, lines, .. } = conf;
        let limits = &settings.limits;
        let is_written = lines.options.keys().any(|option| option.starts_with("max_queued_"));
        if limits.like_mosquitto && conf.has_unseen_main_file() && !is_written {
            return Self::by_default(name.clone());
        }
        let has_old_default =
            conf.image() == Some(Image::V1) && !lines.options.contains_key("max_queued_messages");
        Self {
            broker: name.clone(),
            messages: if has_old_default { QUEUE_OF_VERSION_1 } else { limits.max_queued_messages },
            bytes: limits.max_queued_bytes,
            is_assumed: false,
            like_mosquitto: limits.like_mosquitto,
        }
    }

    /// Whether one of its limits is lower than that of the other queue.
    fn is_shorter(&self, other: &Self) -> bool {
        let is_lower = |own: usize, others: usize| own > 0 && (others == 0 || own < others);
        is_lower(self.messages, other.messages) || is_lower(self.bytes, other.bytes)
    }

    /// None if it has no limit.
    fn words(&self) -> Option<String> {
        let assumed = if self.is_assumed { " by default" } else { "" };
        let all = [(self.messages, "messages"), (self.bytes, "bytes")];
        let amounts = all.into_iter().filter(|(most, _)| *most > 0).map(|(most, unit)| {
            format!("{} {unit}{assumed} (`max_queued_{unit}`)", group_digits(most as u64))
        });
        let amount = amounts.reduce(|first, second| format!("{first} or {second}"))?;
        Some(if self.like_mosquitto { amount } else { amount + " for an offline client" })
    }
}
