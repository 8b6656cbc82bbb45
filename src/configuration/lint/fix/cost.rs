//! What gets worse with a fix, the words for that, and which of two fixes is the better one.

use std::collections::BTreeSet;
use std::fmt;

use twinboard_messaging::mqtt::Topic;

use super::Fix;
use super::preview::NewFindings;
use super::worse_way::RemainingWay;
use crate::conf::advice::bugs::STALLED_BRIDGE;
use crate::lint::checks::TWO_WAYS;

/// How bad a [`Cost`] is, the mildest first. It orders both the costs of one fix and the fixes for
/// one finding.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
enum CostLevel {
    /// It is worth a remark, but does not speak for another fix.
    #[default]
    Remark,
    Detour,
    WeakerDelivery,
    /// A message, or the state of a bridge, may not arrive when it is needed.
    Unreliable,
    MayNeverArrive,
    NoLongerArrives,
}

/// What gets worse with a fix. The order of the variants decides only within one [`CostLevel`].
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Cost {
    Memory,
    /// Mosquitto ignores `allow_duplicate_messages false` for retained messages.
    RetainedTwice,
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
    /// A message has lost its direct way to a broker, and nothing else.
    Detour {
        to: String,
        through: String,
    },
    /// A bridge keeps QoS 2, and no longer sends its state. The files may not show its version.
    Qos2WithoutState {
        may_be_old: bool,
    },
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
        /// How many pairs of a publishing and a receiving broker lose messages.
        pairs: usize,
        topic: Topic,
        from: String,
        to: String,
    },
}

impl Cost {
    fn level(&self) -> CostLevel {
        match self {
            Self::Memory
            | Self::RetainedTwice
            | Self::OneMachine
            | Self::Bursts
            | Self::NotRetained
            | Self::NeedsMosquitto
            | Self::NeedsRetain
            | Self::NoReturn
            | Self::NoInflightLimit => CostLevel::Remark,
            Self::Detour { .. } => CostLevel::Detour,
            Self::Qos2WithoutState { .. }
            | Self::NoRule { .. }
            | Self::WorseWay(_)
            | Self::Duplicates
            | Self::NotQueued => CostLevel::WeakerDelivery,
            Self::UnreliableWay(_)
            | Self::ConnectsLess(_)
            | Self::NoSecondAddress(..)
            | Self::StateStaysDown(_)
            | Self::NoBridgeState
            | Self::NoStateAtAll => CostLevel::Unreliable,
            Self::BrokenWay(_) => CostLevel::MayNeverArrive,
            Self::Renames { .. } | Self::Stops { .. } => CostLevel::NoLongerArrives,
        }
    }
}

impl fmt::Display for Cost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Memory => f.write_str("that needs more memory"),
            Self::RetainedTwice => f.write_str("retained messages can still go twice"),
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
            Self::Qos2WithoutState { may_be_old } => {
                write!(f, "{}. If a program reads that", Self::NoBridgeState)?;
                if *may_be_old {
                    write!(f, ", or with {}", STALLED_BRIDGE.releases())?;
                }
                f.write_str(", use QoS 1, or see `--explain burst`")
            }
            Self::Duplicates => {
                f.write_str("with QoS 1 instead of 2, a message can be delivered twice")
            }
            Self::WorseWay(way) | Self::UnreliableWay(way) | Self::BrokenWay(way) => way.fmt(f),
            Self::NoRule { topic, from, to } => {
                write!(f, "then no rule brings `{topic}` from `{from}` to `{to}`")
            }
            Self::Detour { to, through } => {
                write!(f, "then messages to `{to}` go through `{through}`")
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
            Self::Stops { pairs, topic, from, to } => {
                let then = opening_words(*pairs > 1);
                write!(
                    f,
                    "{then} messages on topics such as `{topic}` no longer get from `{from}` to `{to}`"
                )
            }
        }
    }
}

/// The costs of one fix, ordered by their levels.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Costs(BTreeSet<(CostLevel, Cost)>);

impl Costs {
    pub(super) fn add(&mut self, costs: impl IntoIterator<Item = Cost>) {
        self.0.extend(costs.into_iter().map(|cost| (cost.level(), cost)));
    }

    pub(super) fn worst_first(&self) -> impl Iterator<Item = &Cost> {
        self.0.iter().rev().map(|(_, cost)| cost)
    }

    pub(super) fn worst(&self) -> Option<&Cost> {
        self.worst_first().next()
    }

    pub(super) fn contains(&self, cost: &Cost) -> bool {
        self.worst_first().any(|known| known == cost)
    }
}

/// How a cost begins. It is an example if other brokers than the named ones have it, too.
pub(super) fn opening_words(is_example: bool) -> &'static str {
    if is_example { "then, for example," } else { "then" }
}

/// What speaks against a fix, the weightiest first. The default is that of a perfect fix.
#[derive(Default, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::lint) struct Rank {
    /// It brings a finding that is worse than a second way of a message.
    brings_serious_finding: bool,
    stopped_pairs: usize,
    brings_finding: bool,
    worst_level: CostLevel,
}

impl Fix {
    /// Of two fixes for one finding, the one with the lower rank is better.
    pub(in crate::lint) fn rank(&self) -> Rank {
        // A duplicate is a smaller harm than a message that no longer arrives.
        let NewFindings { mistakes, losses } = &self.new_findings;
        let only_duplicates = losses.is_empty() && mistakes.iter().all(|id| *id == TWO_WAYS.id);
        let stopped_pairs = match self.costs.worst() {
            Some(Cost::Stops { pairs, .. }) => *pairs,
            _ => 0,
        };
        Rank {
            brings_serious_finding: self.is_only_advice && !only_duplicates,
            stopped_pairs,
            brings_finding: self.is_only_advice,
            worst_level: self.costs.worst().map_or_default(Cost::level),
        }
    }
}
