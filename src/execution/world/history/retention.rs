//! Follows whether a broker retains what a program with sensors has last published, and if not,
//! why. That explains a lost state by the settings of its time, which the user may have changed since.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use twinboard_configuration::system::{Action, HostName, NodeName, System, Target};
use twinboard_messaging::mqtt::Topic;

use crate::trace::fact::Fact;
use crate::trace::{Endpoint, Entry, Event, PacketEvent};
use crate::world::reading::lost_states::LossReason;

/// How many changes are kept for one topic.
const MAX_CHANGES: usize = 50;
/// A program answers another client's message within this time.
const ANSWER_TIME: Duration = Duration::from_secs(1);

#[derive(Debug, Clone, Default)]
pub struct Retention {
    /// Several programs can publish on one topic.
    topics: Arc<BTreeMap<Topic, Vec<StateTopic>>>,
    /// The boards whose brokers forget all when they end.
    without_disk: Arc<BTreeSet<HostName>>,
}

/// A topic on which a program publishes its states, at its broker.
#[derive(Debug, Clone)]
struct StateTopic {
    program: NodeName,
    /// Behind a balancer, the broker that has got its last message.
    board: HostName,
    /// From each time on: why the broker lacks the last state, or `None` if it has it.
    changes: VecDeque<(Duration, Option<LossReason>)>,
    /// When another client has published on this topic, until the program publishes.
    foreign_at: Option<Duration>,
    /// When the program has last answered such a message with its own states.
    replaced_at: Option<Duration>,
}

/// A program has answered another client's message on its topic with its own states.
#[derive(Debug)]
pub struct Replacement<'a> {
    pub at: Duration,
    pub topic: &'a Topic,
    pub program: &'a NodeName,
}

/// Somebody has deleted the retained message with a program's states.
#[derive(Debug)]
pub struct Deletion<'a> {
    pub at: Duration,
    pub board: &'a HostName,
    pub topic: &'a Topic,
    pub program: &'a NodeName,
    pub republished_at: Option<Duration>,
}

impl Retention {
    /// Why the broker lacked the program's last state on this topic just before a time.
    pub(crate) fn why_missing(
        &self,
        program: &NodeName,
        topic: &Topic,
        before: Duration,
    ) -> Option<LossReason> {
        self.find(program, topic)?.changes.iter().rfind(|(at, _)| *at < before)?.1.clone()
    }

    fn find(&self, program: &NodeName, topic: &Topic) -> Option<&StateTopic> {
        self.topics.get(topic)?.iter().find(|known| known.program == *program)
    }

    pub fn deletions(&self) -> Vec<Deletion<'_>> {
        let mut all = Vec::new();
        for StateTopic { program, board, changes, .. } in self.topics.values().flatten() {
            for (index, (at, reason)) in changes.iter().enumerate() {
                if let Some(LossReason::Deleted(topic)) = reason {
                    let next = changes.get(index + 1).filter(|(_, reason)| reason.is_none());
                    let republished_at = next.map(|(at, _)| *at);
                    all.push(Deletion { at: *at, board, topic, program, republished_at });
                }
            }
        }
        all
    }

    pub fn last_replacement(&self) -> Option<Replacement<'_>> {
        let all = self.topics.iter().flat_map(|(topic, all)| {
            all.iter().filter_map(move |it| {
                Some(Replacement { at: it.replaced_at?, topic, program: &it.program })
            })
        });
        all.max_by_key(|replacement| replacement.at)
    }

    /// The same topics after a fresh start.
    pub(super) fn forgotten(&self) -> Self {
        let mut fresh = self.clone();
        for topic in Arc::make_mut(&mut fresh.topics).values_mut().flatten() {
            topic.changes.clear();
            topic.replaced_at = None;
        }
        fresh
    }

    pub(super) fn follow_system(&mut self, system: &System, now: Duration) {
        let forgetful = system.brokers().filter(|(.., broker)| {
            !broker.uses_disk() && !broker.is_remote() && broker.settings.standby.is_none()
        });
        let without_disk: BTreeSet<_> = forgetful.map(|(_, host, _)| host.name.clone()).collect();
        for board in &without_disk - &self.without_disk {
            self.lose_all(&board, now, &LossReason::NoPersistence(board.clone()));
        }
        let mut topics = BTreeMap::<_, Vec<_>>::new();
        for (_, name, program) in system.programs() {
            let Target::Node(broker) = &program.target else { continue };
            let board = HostName::new(broker.as_str());
            for topic in program.setup.sensor_topics.iter().filter(|topic| topic.publish) {
                // The lab's previous start is taken to have had the same settings.
                let first = if without_disk.contains(&board) {
                    Some(LossReason::NoPersistence(board.clone()))
                } else {
                    (!topic.retain).then_some(LossReason::NotRetained)
                };
                let known = self.find(name, &topic.topic).cloned().unwrap_or_else(|| StateTopic {
                    program: name.clone(),
                    board: board.clone(),
                    changes: VecDeque::from([(Duration::ZERO, first)]),
                    foreign_at: None,
                    replaced_at: None,
                });
                topics.entry(topic.topic.clone()).or_default().push(known);
            }
        }
        *self = Self { topics: Arc::new(topics), without_disk: Arc::new(without_disk) };
    }

    pub(super) fn record(&mut self, entry: &Entry) {
        if self.topics.is_empty() {
            return;
        }
        let ended = match &entry.event {
            Event::Packet(packet) => return self.record_packet(entry.at, packet),
            Event::Node { node, action: Action::Stop | Action::Kill | Action::Restart } => {
                HostName::new(node.as_str())
            }
            Event::Power { board, on: false } => board.clone(),
            event => match event.fact() {
                Some(Fact::BrokerCrashed { board, .. }) => board.clone(),
                Some(Fact::DiskErased { board }) => {
                    return self.lose_all(board, entry.at, &LossReason::DiskErased(board.clone()));
                }
                _ => return,
            },
        };
        if self.without_disk.contains(&ended) {
            self.lose_all(&ended, entry.at, &LossReason::NoPersistence(ended.clone()));
        }
    }

    fn record_packet(&mut self, at: Duration, packet: &PacketEvent) {
        let (Some(publish), Some(topic), Some(board)) =
            (packet.publish(), packet.topic(), packet.receiver().as_board())
        else {
            return;
        };
        if !packet.outcome.arrived() {
            return;
        }
        if !publish.payload.is_empty() && packet.sender().as_board().is_none() {
            self.record_replacement(at, packet, topic);
        }
        for index in 0..self.topics.get(topic).map_or(0, Vec::len) {
            let known = &self.topics[topic][index];
            let is_its_broker = known.board == *board;
            let reason = if publish.payload.is_empty() {
                if !publish.retain || !is_its_broker || known.reason().is_some() {
                    continue;
                }
                Some(LossReason::Deleted(topic.clone()))
            } else if packet.sender().name() == known.program.as_str() {
                match packet.sender() {
                    _ if publish.retain => None,
                    Endpoint::Program(_) => Some(LossReason::NotRetained),
                    _ => Some(LossReason::NotRetainedByClient),
                }
            } else {
                continue;
            };
            // Snapshots share the map, which must not be copied for each message.
            if (!is_its_broker || known.reason() != reason.as_ref())
                && let Some(all) = Arc::make_mut(&mut self.topics).get_mut(topic)
            {
                all[index].board = board.clone();
                all[index].change(at, reason);
            }
        }
    }

    /// Follows a client's message on a topic on which only one program publishes its states.
    fn record_replacement(&mut self, at: Duration, packet: &PacketEvent, topic: &Topic) {
        let Some([known]) = self.topics.get(topic).map(Vec::as_slice) else { return };
        let is_own = packet.sender().name() == known.program.as_str();
        let is_at_its_broker = packet.receiver().as_board() == Some(&known.board);
        if !is_at_its_broker || is_own && known.foreign_at.is_none() {
            return;
        }
        let Some(all) = Arc::make_mut(&mut self.topics).get_mut(topic) else { return };
        let known = &mut all[0];
        if !is_own {
            known.foreign_at = Some(at);
        } else if known.foreign_at.take().is_some_and(|came| at < came + ANSWER_TIME) {
            known.replaced_at = Some(at);
        }
    }

    fn lose_all(&mut self, board: &HostName, at: Duration, reason: &LossReason) {
        let all = Arc::make_mut(&mut self.topics).values_mut().flatten();
        for known in all.filter(|known| known.board == *board) {
            known.change(at, Some(reason.clone()));
        }
    }
}

impl StateTopic {
    /// Why the broker lacks the last state now.
    fn reason(&self) -> Option<&LossReason> {
        self.changes.back()?.1.as_ref()
    }

    fn change(&mut self, at: Duration, reason: Option<LossReason>) {
        if self.changes.len() == MAX_CHANGES {
            self.changes.pop_front();
        }
        self.changes.push_back((at, reason));
    }
}
