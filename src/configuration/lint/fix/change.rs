//! The changes that a check can propose, such as "give this rule QoS 1" or "add `persistence
//! true`".
//!
//! A [`Change`] is applied to the parsed config, so that it can be simulated, and yields the
//! [`Edit`] that does the same to the file. Each kind of change also declares its drawback, and
//! whether `check --fix` may ever make it.

use std::cmp::Reverse;

use twinboard_messaging::broker::settings::StartType;
use twinboard_messaging::broker::{BridgeSettings, MosquittoVersion, Settings};
use twinboard_messaging::mqtt::packet::ProtocolLevel;
use twinboard_messaging::mqtt::{BridgeRule, BridgeRules, ClientId, Direction, QoS};

use super::edit::Edit;
use super::{Cost, source};
use crate::conf::advice::bugs::WIDE_WINDOW;
use crate::conf::advice::correction::Action;
use crate::conf::advice::inflight::{self, NO_LIMIT};
use crate::conf::mosquitto::line_numbers::RuleLine;
use crate::conf::mosquitto::{Config, is_new_in_2_1, rule_line};
use crate::conf::site::Source;
use crate::lint::system::{Link, System};

/// Mosquitto's default for `max_queued_messages`.
pub(in crate::lint) const USUAL_QUEUE: usize = 1_000;
const DAY_S: u32 = 86_400;

/// A change of the settings. The first field is the index of the bridge or the broker in the
/// system.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::lint) enum Change {
    /// Replaces the rule with this index, or removes it if `new` is none.
    Rule {
        link: usize,
        rule: usize,
        new: Option<BridgeRule>,
    },
    /// Adds a rule below the others.
    AddRule(usize, BridgeRule),
    Bridge(usize, BridgeOption),
    /// Gives a bridge this `remote_clientid`.
    ClientId(usize, String),
    RemoveBridge(usize),
    Broker(usize, BrokerOption),
}

/// A line that a bridge gets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::lint) enum BridgeOption {
    PersistentSession,
    PersistentLocalSession,
    SessionExpiry,
    Mqtt311,
    /// Without a state message to the remote broker, mosquitto counts the messages in flight
    /// correctly.
    LocalState,
    TryPrivate,
    OutgoingRetain(bool),
    RoundRobin,
    NoUnsubscribe,
    NoTryPrivate,
    NoNotifications,
    StartsAutomatically,
}

/// A line that a broker gets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::lint) enum BrokerOption {
    Persistence,
    Location(&'static str),
    File(String),
    UsualQueue,
    OneCopy,
    NoInflightLimit,
}

/// Whether `check --fix` may make a change. Each kind of change declares that in
/// [`Change::safety`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Safety {
    /// It is safe under the conditions that `safety.rs` has for this kind.
    Safe(SafeKind),
    Unsafe(Hazard),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SafeKind {
    /// A rule without a QoS gets QoS 1.
    RaisesQos { link: usize },
    /// A bridge no longer sends the retain flag that its remote broker refuses.
    ClearsRetain { link: usize },
    /// A broker saves its state.
    Saves { node: usize },
}

impl SafeKind {
    /// What gets worse with a change of this kind.
    pub(super) fn price(self) -> &'static str {
        match self {
            Self::RaisesQos { .. } => {
                "with QoS 1, a burst can fill the queue (`max_queued_messages`), and a message can arrive twice"
            }
            Self::ClearsRetain { .. } => {
                "with `bridge_outgoing_retain false`, the bridge's messages arrive without the retain flag"
            }
            Self::Saves { .. } => {
                "with persistence, the broker writes to its disk, and a restart no longer clears old retained messages"
            }
        }
    }
}

/// Why a kind of change is never safe.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Hazard {
    #[error("it replaces a value that you have written")]
    Overrides,
    #[error("it deletes a line")]
    DeletesLine,
    #[error("it lowers a QoS")]
    LowersQos,
    #[error("not every broker handles QoS 2 well")]
    NeedsQos2,
    #[error("it changes which messages arrive, or under which topics")]
    ChangesRoutes,
    #[error("it changes what the bridge asks of its remote broker")]
    ChangesConnection,
    #[error("it raises a limit that may protect the broker's memory")]
    RaisesLimit,
}

impl BridgeOption {
    /// The name and the value of the option in a config file.
    pub(in crate::lint) fn line(self) -> (&'static str, String) {
        let (name, value): (_, &dyn ToString) = match &self {
            Self::PersistentSession => ("cleansession", &false),
            Self::PersistentLocalSession => ("local_cleansession", &false),
            Self::SessionExpiry => ("bridge_session_expiry_interval", &DAY_S),
            Self::Mqtt311 => ("bridge_protocol_version", &"mqttv311"),
            Self::LocalState => (WIDE_WINDOW.cure.option, &WIDE_WINDOW.cure.value),
            Self::TryPrivate => ("try_private", &true),
            Self::OutgoingRetain(retains) => ("bridge_outgoing_retain", retains),
            Self::NoTryPrivate => ("try_private", &false),
            Self::NoNotifications => ("notifications", &false),
            Self::StartsAutomatically => ("start_type", &"automatic"),
            Self::RoundRobin => ("round_robin", &true),
            Self::NoUnsubscribe => ("bridge_attempt_unsubscribe", &false),
        };
        (name, value.to_string())
    }

    pub(in crate::lint) fn advice(self) -> String {
        let (name, value) = self.line();
        format!("write `{name} {value}`")
    }

    fn set(self, bridge: &mut BridgeSettings) {
        match self {
            Self::PersistentSession => {
                bridge.cleansession = false;
                bridge.local_cleansession = false;
            }
            Self::PersistentLocalSession => bridge.local_cleansession = false,
            Self::SessionExpiry => bridge.session_expiry_s = DAY_S,
            Self::Mqtt311 => bridge.level = ProtocolLevel::V311,
            Self::LocalState => bridge.notifications_local_only = true,
            Self::TryPrivate => bridge.try_private = true,
            Self::OutgoingRetain(retains) => bridge.outgoing_retain = retains,
            Self::NoTryPrivate => bridge.try_private = false,
            Self::NoNotifications => bridge.notifications = false,
            Self::StartsAutomatically => bridge.start = StartType::Automatic,
            Self::RoundRobin => bridge.round_robin = true,
            Self::NoUnsubscribe => {
                bridge.attempt_unsubscribe = false;
                bridge.rules = BridgeRules::new(bridge.rules.iter().cloned().collect(), false);
            }
        }
    }
}

impl BrokerOption {
    /// The name and the value of the option in a config file.
    fn line(&self) -> (&'static str, String) {
        let (name, value): (_, &dyn ToString) = match self {
            Self::Persistence => ("persistence", &true),
            Self::Location(folder) => ("persistence_location", folder),
            Self::File(file) => ("persistence_file", file),
            Self::UsualQueue => ("max_queued_messages", &USUAL_QUEUE),
            Self::NoInflightLimit => (NO_LIMIT.option, &NO_LIMIT.value),
            Self::OneCopy => ("allow_duplicate_messages", &false),
        };
        (name, value.to_string())
    }

    fn set(&self, settings: &mut Settings) {
        let all_limits = settings.limits_by_port.values_mut().chain([&mut settings.limits]);
        match self {
            // A broker whose store has no place is simulated as one without persistence.
            Self::Persistence | Self::Location(_) => settings.persistence = true,
            Self::File(_) => {}
            Self::UsualQueue => {
                for limits in all_limits {
                    limits.max_queued_messages = USUAL_QUEUE;
                    limits.max_queued_for_bridge = USUAL_QUEUE;
                }
            }
            Self::NoInflightLimit => {
                for limits in all_limits {
                    limits.max_inflight_messages = 0;
                }
            }
            Self::OneCopy => {
                for limits in all_limits {
                    limits.allow_duplicate_messages = false;
                }
            }
        }
    }
}

impl Change {
    /// Gives the rule with this index another QoS.
    pub(crate) fn qos(link: &Link<'_>, rule_index: usize, qos: QoS) -> Self {
        Self::rule(link, rule_index, link.settings.rules[rule_index].direction(), qos)
    }

    /// Takes one direction from a rule: a `both` rule keeps the other one, and any other rule is
    /// removed.
    pub(crate) fn without(link: &Link<'_>, rule_index: usize, direction: Direction) -> Self {
        let rule = &link.settings.rules[rule_index];
        let other = if direction == Direction::Out { Direction::In } else { Direction::Out };
        if rule.goes(other) {
            Self::rule(link, rule_index, other, rule.qos())
        } else {
            Self::Rule { link: link.number, rule: rule_index, new: None }
        }
    }

    /// Gives a rule this direction and QoS.
    pub(crate) fn rule(link: &Link<'_>, rule_index: usize, direction: Direction, qos: QoS) -> Self {
        let new = variant_of(&link.settings.rules[rule_index], direction, qos);
        Self::Rule { link: link.number, rule: rule_index, new }
    }

    /// Whether this kind of change can be safe. No arm has a wildcard for options, so that each new
    /// option must be decided here.
    pub(super) fn safety(&self, links: &[Link<'_>]) -> Safety {
        use Safety::{Safe, Unsafe};
        match *self {
            Self::Rule { new: None, .. } | Self::RemoveBridge(_) => Unsafe(Hazard::DeletesLine),
            Self::Rule { link, rule, new: Some(ref new) } => {
                let old = &links[link].settings.rules[rule];
                match (old.qos(), new.qos()) {
                    // More than the QoS has changed.
                    _ if variant_of(old, old.direction(), new.qos()).as_ref() != Some(new) => {
                        Unsafe(Hazard::ChangesRoutes)
                    }
                    (QoS::AtMostOnce, QoS::AtLeastOnce)
                        if links[link].lines.rules[rule].has_qos =>
                    {
                        Unsafe(Hazard::Overrides)
                    }
                    (QoS::AtMostOnce, QoS::AtLeastOnce) => Safe(SafeKind::RaisesQos { link }),
                    (_, QoS::ExactlyOnce) => Unsafe(Hazard::NeedsQos2),
                    _ => Unsafe(Hazard::LowersQos),
                }
            }
            Self::AddRule(..) => Unsafe(Hazard::ChangesRoutes),
            Self::ClientId(..) => Unsafe(Hazard::ChangesConnection),
            Self::Bridge(link, option) => match option {
                BridgeOption::OutgoingRetain(false) => Safe(SafeKind::ClearsRetain { link }),
                BridgeOption::LocalState
                | BridgeOption::NoNotifications
                | BridgeOption::NoUnsubscribe => Unsafe(Hazard::ChangesRoutes),
                BridgeOption::PersistentSession
                | BridgeOption::PersistentLocalSession
                | BridgeOption::SessionExpiry
                | BridgeOption::Mqtt311
                | BridgeOption::TryPrivate
                | BridgeOption::NoTryPrivate
                | BridgeOption::StartsAutomatically
                | BridgeOption::OutgoingRetain(true)
                | BridgeOption::RoundRobin => Unsafe(Hazard::ChangesConnection),
            },
            Self::Broker(node, ref option) => match option {
                BrokerOption::Persistence | BrokerOption::Location(_) | BrokerOption::File(_) => {
                    Safe(SafeKind::Saves { node })
                }
                BrokerOption::UsualQueue | BrokerOption::NoInflightLimit => {
                    Unsafe(Hazard::RaisesLimit)
                }
                BrokerOption::OneCopy => Unsafe(Hazard::ChangesRoutes),
            },
        }
    }

    /// The broker whose file it changes.
    pub(super) fn node(&self, links: &[Link<'_>]) -> usize {
        match *self {
            Self::Rule { link, .. }
            | Self::AddRule(link, _)
            | Self::Bridge(link, ..)
            | Self::ClientId(link, _)
            | Self::RemoveBridge(link) => links[link].local_node,
            Self::Broker(node, ..) => node,
        }
    }

    /// The same change at the other brokers that read its file.
    pub(super) fn twins(&self, system: &System, links: &[Link<'_>]) -> Vec<Self> {
        let own = self.node(links);
        let conf = &system.nodes[own].conf;
        if conf.site().is_none_or(|site| site.source != Source::File) {
            return Vec::new();
        }
        let mut twin = self.clone();
        let index = *twin.index_mut();
        let indexes: Vec<_> = if matches!(self, Self::Broker(..)) {
            (0..system.nodes.len())
                .filter(|node| *node != own && system.nodes[*node].conf.file == conf.file)
                .collect()
        } else {
            let link = &links[index];
            let is_twin = |other: &&Link<'_>| {
                other.local_node != own
                    && other.at(other.lines.connection) == link.at(link.lines.connection)
                    && other.settings.rules.len() == link.settings.rules.len()
            };
            links.iter().filter(is_twin).map(|other| other.number).collect()
        };
        let twins = indexes.into_iter().map(|index| {
            *twin.index_mut() = index;
            twin.clone()
        });
        twins.collect()
    }

    /// The index of its bridge or its broker.
    fn index_mut(&mut self) -> &mut usize {
        match self {
            Self::Rule { link: index, .. }
            | Self::AddRule(index, _)
            | Self::Bridge(index, _)
            | Self::ClientId(index, _)
            | Self::RemoveBridge(index)
            | Self::Broker(index, _) => index,
        }
    }

    /// Changes that are applied in this order keep each other's indexes valid: removals come last, and
    /// begin with the last rule.
    pub(super) fn order(&self) -> impl Ord + use<> {
        match *self {
            Self::Rule { link, rule, new: None } => Some((link, Reverse(Some(rule)))),
            Self::RemoveBridge(link) => Some((link, Reverse(None))),
            _ => None,
        }
    }

    /// The option that it writes; none for a change of rules.
    fn option(&self) -> Option<&'static str> {
        match self {
            Self::Bridge(_, option) => Some(option.line().0),
            Self::Broker(_, option) => Some(option.line().0),
            Self::ClientId(..) => Some("remote_clientid"),
            Self::Rule { .. } | Self::AddRule(..) | Self::RemoveBridge(_) => None,
        }
    }

    /// Whether only mosquitto 2.1 knows its line.
    pub(super) fn needs_2_1(&self) -> bool {
        self.option().is_some_and(is_new_in_2_1)
    }

    /// Whether there are changes, and the real brokers know their lines.
    pub(in crate::lint) fn are_readable(
        changes: &[Self],
        system: &System,
        links: &[Link<'_>],
    ) -> bool {
        let twins = changes.iter().flat_map(|change| change.twins(system, links));
        !changes.is_empty()
            && changes.iter().cloned().chain(twins).all(|change| {
                let conf = &system.nodes[change.node(links)].conf;
                let is_old = conf.settings.limits.mosquitto_version == MosquittoVersion::V2_0;
                let cannot_read =
                    matches!(source(conf), Source::VerneMq | Source::Toml | Source::Unseen)
                        || is_old && change.needs_2_1()
                        || change.option().is_some_and(|option| !conf.may_know(option));
                !cannot_read
            })
    }

    /// The drawback of the change, which the advice mentions.
    pub(super) fn cost(&self, system: &System, links: &[Link<'_>]) -> Option<Cost> {
        match self {
            Self::Bridge(_, BridgeOption::OutgoingRetain(false)) => Some(Cost::NotRetained),
            Self::Bridge(link, BridgeOption::OutgoingRetain(true))
                if system.may_lead_to_other_broker(&links[*link]) =>
            {
                Some(Cost::NeedsRetain)
            }
            Self::Bridge(_, BridgeOption::RoundRobin) => Some(Cost::NoReturn),
            Self::ClientId(..) => Some(Cost::OneMachine),
            Self::Broker(_, BrokerOption::UsualQueue) => Some(Cost::Memory),
            Self::Broker(node, BrokerOption::OneCopy)
                if system.nodes[*node].conf.settings.limits.like_mosquitto =>
            {
                Some(Cost::RetainedTwice)
            }
            Self::Broker(_, BrokerOption::NoInflightLimit) => Some(Cost::NoInflightLimit),
            Self::Bridge(link, BridgeOption::LocalState)
                if inflight::has_qos_2(links[*link].settings, Direction::Out)
                    && links[*link].service().is_none() =>
            {
                Some(Cost::Qos2WithoutState { may_be_old: links[*link].conf.image().is_none() })
            }
            Self::Bridge(_, BridgeOption::NoNotifications) => Some(Cost::NoStateAtAll),
            Self::Bridge(_, BridgeOption::LocalState) => Some(Cost::NoBridgeState),
            Self::Bridge(link, BridgeOption::TryPrivate)
                if system.may_lead_to_other_broker(&links[*link]) =>
            {
                Some(Cost::NeedsMosquitto)
            }
            Self::Rule { link, rule, new: Some(new) } => {
                match (links[*link].settings.rules[*rule].qos(), new.qos()) {
                    (old, new) if old == new => None,
                    (QoS::AtMostOnce, _) => Some(Cost::Bursts),
                    (_, QoS::AtMostOnce) => Some(Cost::NotQueued),
                    (old, new) if new < old => Some(Cost::Duplicates),
                    _ => None,
                }
            }
            _ => None,
        }
    }

    /// Changes the configuration of its broker, and returns the same change of the file.
    pub(super) fn apply(&self, links: &[Link<'_>], conf: &mut Config) -> Edit {
        // An option is rewritten in its `old` line, or else added below the line `start`.
        let set = |old: Option<&usize>, start, (name, value): (&str, String)| match old {
            Some(line) => (*line, Action::Write(format!("{name} {value}"))),
            None => (start, Action::AddBelow(format!("{name} {value}"))),
        };
        let (line, action) = match *self {
            Self::Broker(_, ref option) => {
                option.set(&mut conf.settings);
                set(conf.lines.options.get(option.line().0), 0, option.line())
            }
            Self::Bridge(link, option) => {
                let link = &links[link];
                option.set(&mut conf.settings.bridges[link.index(links)]);
                if let Some((file, number)) =
                    link.lines.options.get(option.line().0).map(|old| link.at(*old))
                {
                    // The parser's remarks go with the line that is rewritten.
                    conf.notes.retain(|note| note.file != file || note.line != Some(number));
                }
                set(link.lines.options.get(option.line().0), link.lines.connection, option.line())
            }
            Self::ClientId(link, ref id) => {
                let (index, start) = (links[link].index(links), links[link].lines.connection);
                conf.settings.bridges[index].remote_clientid = ClientId::new(id);
                conf.lines.bridges[index].options.insert("remote_clientid", start);
                set(None, start, ("remote_clientid", id.clone()))
            }
            Self::AddRule(link, ref rule) => add_rule(conf, links[link].index(links), rule),
            Self::RemoveBridge(link) => {
                // Without rules it does nothing, and the others keep their numbers.
                conf.settings.bridges[links[link].index(links)].rules = BridgeRules::default();
                (links[link].lines.connection, Action::RemoveBridge)
            }
            Self::Rule { link, rule, ref new } => {
                replace_rule(conf, links[link].index(links), rule, new.as_ref())
            }
        };
        Edit::new(conf, line, action)
    }
}

/// Adds a rule to a config. Returns the line to edit in the file, and how.
fn add_rule(conf: &mut Config, bridge_index: usize, rule: &BridgeRule) -> (usize, Action) {
    let bridge = &mut conf.settings.bridges[bridge_index];
    let lines = &mut conf.lines.bridges[bridge_index];
    let line = lines.rules.last().map_or(lines.connection, |last| last.line);
    lines.rules.push(RuleLine { line, has_qos: true });
    let rules = bridge.rules.iter().chain([rule]).cloned().collect();
    bridge.rules = BridgeRules::new(rules, bridge.attempt_unsubscribe);
    (line, Action::AddBelow(rule_line(rule)))
}

/// Replaces or removes a rule in a config. Returns the line to edit in the file, and how.
fn replace_rule(
    conf: &mut Config,
    bridge_index: usize,
    rule_index: usize,
    new: Option<&BridgeRule>,
) -> (usize, Action) {
    let bridge = &mut conf.settings.bridges[bridge_index];
    let lines = &mut conf.lines.bridges[bridge_index];
    let rule_line_number = lines.rules[rule_index].line;
    let mut rules = bridge.rules.to_vec();
    let edit = if let Some(new) = new {
        rules[rule_index] = new.clone();
        lines.rules[rule_index].has_qos = true;
        (rule_line_number, Action::Write(rule_line(new)))
    } else {
        rules.remove(rule_index);
        lines.rules.remove(rule_index);
        // Mosquitto refuses a bridge without a rule.
        if rules.is_empty() {
            (lines.connection, Action::RemoveBridge)
        } else {
            (rule_line_number, Action::Remove)
        }
    };
    bridge.rules = BridgeRules::new(rules, bridge.attempt_unsubscribe);
    edit
}

/// A rule with the pattern and the prefixes of `rule`, and with this direction and QoS.
fn variant_of(rule: &BridgeRule, direction: Direction, qos: QoS) -> Option<BridgeRule> {
    BridgeRule::new(rule.pattern(), direction, qos, rule.local_prefix(), rule.remote_prefix()).ok()
}
