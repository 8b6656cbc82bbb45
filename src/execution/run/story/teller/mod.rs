//! Turns the trace of a run into [`Scene`]s.
//!
//! This file goes through the entries, and merges scenes that would read the same, so that a burst
//! is told once. `packets.rs` and `brokers.rs` word the scenes, with the reasons from each
//! message's journey.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

mod brokers;
mod packets;

use twinboard_configuration::conf::scenario::{Step, StepAction};
use twinboard_configuration::system::command::to_command;
use twinboard_configuration::system::{Command, NodeName, System};
use twinboard_messaging::broker::Event as BrokerEvent;
use twinboard_messaging::broker::event::Cause;
use twinboard_messaging::cable::CableCommand;
use twinboard_messaging::mqtt::{ClientId, PacketKind, Topic};
use twinboard_messaging::program::fence::is_internal;
use twinboard_messaging::program::{Event as ProgramEvent, Setup};

use super::scene::{Burst, Caption, Scene, SceneMessage, Stop, Tone, payload_text};
use crate::trace::{CableFaults, Entry, Event, names};
use crate::verdict::journey::{Journey, JourneyKey};
use crate::world::Snapshot;
use crate::world::reading::follower::Follower;

/// A `wait` step gets a scene only if it is at least this long.
const LONG_WAIT: Duration = Duration::from_secs(10);
/// A story ends after this many scenes.
const MAX_SCENES: usize = 200;

pub(crate) const HANDSHAKE: [PacketKind; 4] =
    [PacketKind::PUBACK, PacketKind::PUBREC, PacketKind::PUBREL, PacketKind::PUBCOMP];

/// What a story is about.
#[derive(Debug, Default)]
pub struct Focus {
    /// The programs for which the story explains why they do not get a message.
    pub readers: BTreeSet<String>,
    /// The cable whose acknowledgements are shown.
    pub handshakes: Option<String>,
    /// The cable whose new connections are not left out as routine.
    pub connection: Option<String>,
    /// Whether the learner has a goal. No rule is advised then, because it might miss that goal.
    pub is_exercise: bool,
}

/// The scenes from the entry `since` on. `steps` have the times at which they were done.
pub(super) fn tell(end: &Snapshot, since: u64, steps: &[Step], focus: &Focus) -> Vec<Scene> {
    let mut teller = Teller::new(end, focus, steps, end.entries.iter());
    // What comes before the first command only sets the stage.
    let begin = steps.iter().find(|step| !step.action.is_wait()).and_then(|step| step.at);
    let mut untold_steps = steps.iter().map(|step| (start_of(step), step)).peekable();
    for entry in end.entries.iter() {
        while let Some((at, step)) =
            untold_steps.next_if(|(at, _)| entry.number >= since && *at <= entry.at)
        {
            teller.tell_step(at, step);
        }
        let has_begun = entry.number >= since && begin.is_none_or(|begin| entry.at >= begin);
        teller.now = if has_begun { Some(entry.at) } else { None };
        teller.tell_entry(entry);
    }
    for (at, step) in untold_steps {
        teller.tell_step(at, step);
    }
    teller.scenes
}

/// The scenes of the entries with these numbers, from the time `begin` on. Earlier entries are not
/// read, so this is fast in a long run, too.
pub fn tell_part(
    end: &Snapshot,
    numbers: Range<u64>,
    begin: Duration,
    focus: &Focus,
) -> Vec<Scene> {
    let entries =
        || end.entries.since(numbers.start).take_while(|entry| entry.number < numbers.end);
    let mut teller = Teller::new(end, focus, &[], entries());
    for entry in entries() {
        teller.now = if entry.at >= begin { Some(entry.at) } else { None };
        teller.tell_entry(entry);
    }
    teller.scenes
}

/// The same action with the titles of its parts in place of their ids.
fn with_titles(action: &StepAction, system: &System) -> StepAction {
    let mut action = action.clone();
    if let Some(id) = action.subject_mut() {
        *id = names::place(system, id);
    }
    action
}

/// Whether the message with this `key` comes again after a new connection or a handshake, which is
/// among the scenes `between`. Then it is not merged with the `earlier` scene.
fn is_new_attempt(key: Option<JourneyKey>, earlier: &Scene, between: &[Scene]) -> bool {
    key.is_none_or(|key| earlier.journeys.contains(&key))
        && between.iter().any(|scene| scene.is_packet() && scene.message.is_none())
}

/// When a step began. The `at` of a wait is its end.
fn start_of(step: &Step) -> Duration {
    let done = step.at.unwrap_or_default();
    if let StepAction::Wait(time) = step.action { done.saturating_sub(time) } else { done }
}

/// Collects the scenes of one story. `end` is the system's state after the run, with its trace, and
/// `follower` looks up journeys there.
struct Teller<'a> {
    end: &'a Snapshot,
    follower: Follower<'a>,
    focus: &'a Focus,
    steps: &'a [Step],
    memory: TraceMemory<'a>,
    scenes: Vec<Scene>,
    /// The time of the entry or step that is being told. None before the story begins, when no
    /// scenes are made.
    now: Option<Duration>,
}

/// What the teller remembers from one trace entry to the next.
#[derive(Default)]
struct TraceMemory<'a> {
    journeys: BTreeMap<JourneyKey, Option<Rc<Journey>>>,
    /// When each client gets its last retained message, in the whole trace.
    retained_at: BTreeMap<&'a ClientId, Duration>,
    bursts: BTreeMap<JourneyKey, Burst>,
    /// The messages that programs have received, each with the program's cable.
    received: BTreeSet<(JourneyKey, &'a str)>,
    cables: CableFaults,
    /// The cables on which CONNACK was the last packet of a scene.
    reconnected: BTreeSet<&'a str>,
    bridges_up: BTreeSet<&'a str>,
}

impl<'a> Teller<'a> {
    fn new(
        end: &'a Snapshot,
        focus: &'a Focus,
        steps: &'a [Step],
        entries: impl Iterator<Item = &'a Arc<Entry>>,
    ) -> Self {
        let retained = entries.filter_map(|entry| match &entry.event {
            Event::Broker {
                event: BrokerEvent::Sent { client, cause: Cause::Subscribed, .. },
                ..
            } => Some((client, entry.at)),
            _ => None,
        });
        let memory = TraceMemory { retained_at: retained.collect(), ..TraceMemory::default() };
        Self { end, follower: end.follower(), focus, steps, memory, scenes: Vec::new(), now: None }
    }

    /// The journey that an entry is about.
    fn journey(&mut self, entry: &Entry) -> Option<Rc<Journey>> {
        let key = self.end.lab.journeys.key_of(entry)?;
        let journey = self.memory.journeys.entry(key).or_insert_with(|| {
            let mut journey = self.follower.journey(key)?;
            // A scene tells what happens at its moment, and the account what is known at the end.
            journey.hops.iter_mut().for_each(|hop| hop.miss = None);
            if self.focus.is_exercise {
                for hop in &mut journey.hops {
                    hop.missing_rule = None;
                }
            }
            Some(Rc::new(journey))
        });
        journey.clone()
    }

    /// Adds a scene, or counts it in an equal one since the last step. `message` is what the scene
    /// is about, with its topic at that place.
    fn add(&mut self, caption: Caption, message: Option<(&Journey, &Topic)>) {
        let Some(at) = self.now else { return };
        if message.is_some_and(|(_, topic)| is_internal(topic)) {
            return;
        }
        let payload =
            message.map_or_else(String::new, |(journey, _)| payload_text(&journey.payload));
        let key = message.map(|(journey, _)| journey.key);
        let message = message.map(|(journey, topic)| match self.memory.bursts.get(&journey.key) {
            Some(burst) => SceneMessage::Numbers(topic.clone(), burst.clone()),
            None => SceneMessage::Text(topic.clone(), journey.payload.clone()),
        });
        let is_same = |scene: &Scene| scene.caption == caption && scene.message == message;
        let found = self
            .scenes
            .iter()
            .rposition(|scene| scene.caption.tone == Tone::Step || is_same(scene));
        if let Some([same, later @ ..]) = found.map(|at| &mut self.scenes[at..])
            && is_same(same)
            && !is_new_attempt(key, same, later)
        {
            same.until = at;
            same.payloads.push(payload);
            same.journeys.extend(key);
        } else if self.scenes.len() < MAX_SCENES {
            let journeys = key.into_iter().collect();
            self.scenes.push(Scene {
                at,
                until: at,
                caption,
                message,
                payloads: vec![payload],
                journeys,
            });
        }
    }

    /// Adds the scene of a step. Short waits and needless repairs get none, and publishing shows in
    /// its packets.
    fn tell_step(&mut self, at: Duration, step: &Step) {
        let place = match &step.action {
            StepAction::Wait(time) if *time >= LONG_WAIT => String::new(),
            action if action.is_wait() => return,
            action => match to_command(action) {
                Command::Message { .. } | Command::Publish { .. } => return,
                Command::Cable { cable, command: CableCommand::Mend }
                    if !self.memory.cables.is_disturbed(cable.as_str()) =>
                {
                    return;
                }
                Command::Cable { cable, .. } => cable.to_string(),
                Command::Node { node, .. }
                | Command::Set { program: node, .. }
                | Command::Toggle { program: node, .. } => node.to_string(),
                Command::Power { board, .. } | Command::Disk { board, .. } => board.to_string(),
                _ => String::new(),
            },
        };
        self.now = Some(at);
        let words = step
            .say
            .clone()
            .unwrap_or_else(|| format!("Step: {}", with_titles(&step.action, &self.end.system)));
        self.add(Caption::at(place, Tone::Step, words), None);
    }

    fn tell_entry(&mut self, entry: &'a Entry) {
        self.memory.cables.record(&entry.event);
        match &entry.event {
            Event::Packet(packet) => self.tell_packet(entry, packet),
            Event::Broker { board, event } => self.tell_broker(entry, board, event),
            Event::Program { program, event: ProgramEvent::Ignored { topic, reason } } => {
                let name = names::part(&self.end.system, program.as_str());
                let words = format!("{name} ignores a message on {topic}");
                let caption = Caption::at(program, Tone::Ends, words);
                let why = format!("It cannot use the payload: {reason}.");
                self.add(caption.because(why).stops(Stop::Missed(program.to_string())), None);
            }
            Event::Note(text) => {
                self.add(Caption::at("", Tone::Waits, text), None);
            }
            _ => {}
        }
    }

    fn setup(&self, program: &str) -> Option<&Setup> {
        Some(&self.end.program(&NodeName::new(program))?.1.setup)
    }
}
