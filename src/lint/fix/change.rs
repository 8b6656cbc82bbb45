//! The kinds of changes that a fix can make, what each does to the settings, and whether it can be safe.

use super::edit::{Action, Edit};
use super::{Cost, source};
use crate::broker::{BridgeSettings, MosquittoVersion, Settings};
use crate::conf::mosquitto::{Config, is_new_in_2_1, rule_line};
use crate::conf::site::Source;
use crate::lint::system::{Link, System};
use crate::mqtt::packet::ProtocolLevel;
use crate::mqtt::{BridgeRule, BridgeRules, Direction, QoS};

/// Mosquitto's default for `max_queued_messages`.
pub(super) const USUAL_QUEUE: usize = 1_000;
const DAY_S: u32 = 86_400;

/// A change of the settings. Links and brokers are named by their numbers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::lint) enum Change {
    /// With the number of the rule. None removes it.
    Rule(usize, usize, Option<BridgeRule>),
    Bridge(usize, BridgeOption),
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
    /// Without a state message to the remote broker, mosquitto counts the messages in flight correctly.
    LocalState,
    TryPrivate,
    OutgoingRetain(bool),
    RoundRobin,
    NoUnsubscribe,
}

/// A line that a broker gets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::lint) enum BrokerOption {
    Persistence,
    Location(&'static str),
    File(String),

    UsualQueue,
    OneCopy,
}

/// Whether `check --fix` may make a change. Each kind of change declares that in [`Change::safety`].
#[cfg(feature = "live")]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Safety {
    /// It is safe under the conditions that `safety.rs` has for this kind.
    Safe(SafeKind),
    Unsafe(Hazard),
}

#[cfg(feature = "live")]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SafeKind {
    /// A rule without a QoS gets QoS 1.
    RaisesQos { link: usize, rule: usize },
    /// A bridge no longer sends the retain flag that its remote broker refuses.
    ClearsRetain { link: usize },
    /// A broker saves its state.
    Saves { node: usize },
}

#[cfg(feature = "live")]
impl SafeKind {
    /// What gets worse with it.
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
#[cfg(feature = "live")]
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Hazard {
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
    /// The name and the value.
    pub(in crate::lint) fn line(self) -> (&'static str, String) {
        let (name, value): (_, &dyn ToString) = match &self {
            Self::PersistentSession => ("cleansession", &false),
            Self::PersistentLocalSession => ("local_cleansession", &false),
            Self::SessionExpiry => ("bridge_session_expiry_interval", &DAY_S),
            Self::Mqtt311 => ("bridge_protocol_version", &"mqttv311"),
            Self::LocalState => ("notifications_local_only", &true),
            Self::TryPrivate => ("try_private", &true),
            Self::OutgoingRetain(retains) => ("bridge_outgoing_retain", retains),
            Self::RoundRobin => ("round_robin", &true),
            Self::NoUnsubscribe => ("bridge_attempt_unsubscribe", &false),
        };
        (name, value.to_string())
    }

    fn set(self, bridge: &mut BridgeSettings) {
        match self {
            Self::PersistentSession => {
                (bridge.cleansession, bridge.local_cleansession) = (false, false);
            }
            Self::PersistentLocalSession => bridge.local_cleansession = false,
            Self::SessionExpiry => bridge.session_expiry_s = DAY_S,
            Self::Mqtt311 => bridge.level = ProtocolLevel::V311,
            Self::LocalState => bridge.notifications_local_only = true,
            Self::TryPrivate => bridge.try_private = true,
            Self::OutgoingRetain(retains) => bridge.outgoing_retain = retains,
            Self::RoundRobin => bridge.round_robin = true,
            Self::NoUnsubscribe => {
                bridge.attempt_unsubscribe = false;
                bridge.rules = BridgeRules::new(bridge.rules.iter().cloned().collect(), false);
            }
        }
    }
}

impl BrokerOption {
    /// The name and the value.
    fn line(&self) -> (&'static str, String) {
        let (name, value): (_, &dyn ToString) = match self {
            Self::Persistence => ("persistence", &true),
            Self::Location(folder) => ("persistence_location", folder),
            Self::File(file) => ("persistence_file", file),

            Self::UsualQueue => ("max_queued_messages", &USUAL_QUEUE),
            Self::OneCopy => ("allow_duplicate_messages", &false),
        };
        (name, value.to_string())
    }

    fn set(&self, settings: &mut Settings) {
        let limits = settings.limits_by_port.values_mut().chain([&mut settings.limits]);
        match self {
            // A broker whose store has no place is simulated as one without persistence.
            Self::Persistence | Self::Location(_) => settings.persistence = true,
            Self::File(_) => {}

            Self::UsualQueue => limits.for_each(|own| {
                (own.max_queued_messages, own.max_queued_for_bridge) = (USUAL_QUEUE, USUAL_QUEUE);
            }),
            Self::OneCopy => limits.for_each(|own| own.allow_duplicate_messages = false),
        }
    }
}

impl Change {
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
        Self::Rule(link.number, at, like(&link.settings.rules[at], direction, qos))
    }

    /// A new kind of change must say here whether it can be safe, so no arm has a wildcard for options.
    #[cfg(feature = "live")]
    pub(super) fn safety(&self, links: &[Link<'_>]) -> Safety {
        use Safety::{Safe, Unsafe};
        match *self {
            Self::Rule(_, _, None) | Self::RemoveBridge(_) => Unsafe(Hazard::DeletesLine),
            Self::Rule(link, rule, Some(ref new)) => {
                let old = &links[link].settings.rules[rule];
                match (old.qos(), new.qos()) {
                    _ if like(old, old.direction(), new.qos()).as_ref() != Some(new) => {
                        Unsafe(Hazard::ChangesRoutes)
                    }
                    (QoS::AtMostOnce, QoS::AtLeastOnce)
                        if links[link].lines.rules[rule].has_qos =>
                    {
                        Unsafe(Hazard::Overrides)
                    }
                    (QoS::AtMostOnce, QoS::AtLeastOnce) => Safe(SafeKind::RaisesQos { link, rule }),
                    (_, QoS::ExactlyOnce) => Unsafe(Hazard::NeedsQos2),
                    _ => Unsafe(Hazard::LowersQos),
                }
            }
            Self::Bridge(link, option) => match option {
                BridgeOption::OutgoingRetain(false) => Safe(SafeKind::ClearsRetain { link }),
                BridgeOption::LocalState | BridgeOption::NoUnsubscribe => {
                    Unsafe(Hazard::ChangesRoutes)
                }
                BridgeOption::PersistentSession
                | BridgeOption::PersistentLocalSession
                | BridgeOption::SessionExpiry
                | BridgeOption::Mqtt311
                | BridgeOption::TryPrivate
                | BridgeOption::OutgoingRetain(true)
                | BridgeOption::RoundRobin => Unsafe(Hazard::ChangesConnection),
            },
            Self::Broker(node, ref option) => match option {
                BrokerOption::Persistence | BrokerOption::Location(_) | BrokerOption::File(_) => {
                    Safe(SafeKind::Saves { node })
                }
                BrokerOption::UsualQueue => Unsafe(Hazard::RaisesLimit),
                BrokerOption::OneCopy => Unsafe(Hazard::ChangesRoutes),
            },
        }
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

    /// The option that it writes; none for a change of rules.
    fn option(&self) -> Option<&'static str> {
        match self {
            Self::Bridge(_, option) => Some(option.line().0),
            Self::Broker(_, option) => Some(option.line().0),
            Self::Rule(..) | Self::RemoveBridge(_) => None,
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
        !changes.is_empty()
            && changes.iter().all(|change| {
                let conf = &system.nodes[change.node(links)].conf;
                let is_old = conf.settings.limits.mosquitto_version == MosquittoVersion::V2_0;
                !(matches!(source(conf), Source::VerneMq | Source::Toml | Source::Unseen)
                    || is_old && change.needs_2_1()
                    || change.option().is_some_and(|option| !conf.may_know(option)))
            })
    }

    pub(super) fn cost(&self, system: &System, links: &[Link<'_>]) -> Option<Cost> {
        match self {
            Self::Bridge(_, BridgeOption::OutgoingRetain(false)) => Some(Cost::NotRetained),
            Self::Broker(_, BrokerOption::UsualQueue) => Some(Cost::Memory),
            Self::Bridge(_, BridgeOption::LocalState) => Some(Cost::NoBridgeState),
            Self::Bridge(link, BridgeOption::TryPrivate)
                if system.may_lead_to_other_broker(&links[*link]) =>
            {
                Some(Cost::NeedsMosquitto)
            }
            Self::Rule(link, at, Some(new)) => {
                match (links[*link].settings.rules[*at].qos(), new.qos()) {
                    (old, new) if old == new => None,
                    (QoS::AtMostOnce, _) => Some(Cost::Bursts),
                    (_, QoS::AtMostOnce) => Some(Cost::NotQueued),
                    (old, new) => (new < old).then_some(Cost::Duplicates),
                }
            }
            _ => None,
        }
    }

    /// Changes the configuration of its broker, and returns the same change of the file.
    pub(super) fn apply(&self, links: &[Link<'_>], conf: &mut Config) -> Edit {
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
                set(link.lines.options.get(option.line().0), link.lines.connection, option.line())
            }
            Self::RemoveBridge(link) => {
                // Without rules it does nothing, and the others keep their numbers.
                conf.settings.bridges[links[link].index(links)].rules = BridgeRules::default();
                (links[link].lines.connection, Action::RemoveBridge)
            }
            Self::Rule(link, at, ref new) => {
                let index = links[link].index(links);
                let (bridge, numbers) =
                    (&mut conf.settings.bridges[index], &mut conf.lines.bridges[index]);
                let (mut rules, place): (Vec<_>, _) =
                    (bridge.rules.iter().cloned().collect(), numbers.rules[at].line);
                rules.splice(at..=at, new.clone());
                numbers.rules[at].has_qos = true;
                if new.is_none() {
                    numbers.rules.remove(at);
                }
                let action = match new {
                    Some(rule) => (place, Action::Write(rule_line(rule))),
                    // Mosquitto refuses a bridge without a rule.
                    None if rules.is_empty() => (numbers.connection, Action::RemoveBridge),
                    None => (place, Action::Remove),
                };
                bridge.rules = BridgeRules::new(rules, bridge.attempt_unsubscribe);
                action
            }
        };
        Edit::new(conf, line, action)
    }
}

/// The same pattern and prefixes with another direction or QoS.
fn like(rule: &BridgeRule, direction: Direction, qos: QoS) -> Option<BridgeRule> {
    BridgeRule::new(rule.pattern(), direction, qos, rule.local_prefix(), rule.remote_prefix()).ok()
}
