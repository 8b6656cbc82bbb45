//! Makes scenes of a trace: steps, messages on their way, and the places where they wait or end, with the reasons.
//! The numbers of one burst are one scene.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

mod brokers;
mod packets;

use super::scene::{Burst, Caption, Scene, Stop, Told, Tone, payload_text};
use crate::broker::Event as BrokerEvent;
use crate::broker::event::Cause;
use crate::cable::CableCommand;
use crate::conf::scenario::{Step, StepAction};
use crate::mqtt::{ClientId, PacketKind, Topic};
use crate::program::fence::is_internal;
use crate::program::{Event as ProgramEvent, Setup};
use crate::system::command::to_command;
use crate::system::{Command, NodeName, System};
use crate::trace::{CableFaults, Entry, Event, names};
use crate::verdict::journey::{Journey, JourneyKey};
use crate::world::Snapshot;
use crate::world::reading::follower::Follower;

/// A shorter wait is no scene.
const LONG_WAIT: Duration = Duration::from_secs(10);
/// A story ends after so many scenes.
const MAX_SCENES: usize = 200;

pub(crate) const HANDSHAKE: [PacketKind; 4] =
    [PacketKind::PUBACK, PacketKind::PUBREC, PacketKind::PUBREL, PacketKind::PUBCOMP];

/// What a story is about.
#[derive(Debug, Default)]
pub(crate) struct Focus {
    /// It says why these programs do not get a message.
    pub readers: BTreeSet<String>,
    /// It shows the acknowledgements on this cable.
    pub handshakes: Option<String>,
    /// The new connections on this cable matter, too.
    pub connection: Option<String>,
}

/// The scenes from the entry `since` on. `steps` have the times at which they were done.
pub(super) fn tell(end: &Snapshot, since: u64, steps: &[Step], focus: &Focus) -> Vec<Scene> {
    let mut teller = Teller::new(end, focus, steps, end.entries.iter());
    // What comes before the first command only sets the stage.
    let begin = steps.iter().find(|step| !step.action.is_wait()).and_then(|step| step.at);
    let mut left = steps.iter().map(|step| (start_of(step), step)).peekable();
    for entry in end.entries.iter() {
        while let Some((at, step)) =
            left.next_if(|(at, _)| entry.number >= since && *at <= entry.at)
        {
            teller.step(at, step);
        }
        teller.now = Some(entry.at).filter(|at| entry.number >= since && Some(*at) >= begin);
        teller.entry(entry);
    }
    left.for_each(|(at, step)| teller.step(at, step));
    teller.scenes
}

/// The scenes of the entries with these numbers, from the time `begin` on. Earlier entries are not read, so this is fast
/// in a long run, too.
pub(crate) fn tell_part(
    end: &Snapshot,
    numbers: Range<u64>,
    begin: Duration,
    focus: &Focus,
) -> Vec<Scene> {
    let entries =
        || end.entries.since(numbers.start).take_while(|entry| entry.number < numbers.end);
    let mut teller = Teller::new(end, focus, &[], entries());
    for entry in entries() {
        teller.now = Some(entry.at).filter(|at| *at >= begin);
        teller.entry(entry);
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

fn start_of(step: &Step) -> Duration {
    let done = step.at.unwrap_or_default();
    if let StepAction::Wait(time) = step.action { done.saturating_sub(time) } else { done }
}

struct Teller<'a> {
    end: &'a Snapshot,
    follower: Follower<'a>,
    focus: &'a Focus,
    steps: &'a [Step],
    known: Known<'a>,
    scenes: Vec<Scene>,
    /// None before the story begins.
    now: Option<Duration>,
}

/// What the trace has shown.
#[derive(Default)]
struct Known<'a> {
    journeys: BTreeMap<JourneyKey, Option<Rc<Journey>>>,
    /// When each client gets its last retained message, in the whole trace.
    retained_at: BTreeMap<&'a ClientId, Duration>,
    bursts: BTreeMap<JourneyKey, Burst>,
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
        let known = Known { retained_at: retained.collect(), ..Known::default() };
        Self { end, follower: end.follower(), focus, steps, known, scenes: Vec::new(), now: None }
    }

    /// The journey that an entry is about.
    fn journey(&mut self, entry: &Entry) -> Option<Rc<Journey>> {
        let key = self.end.lab.journeys.key_of(entry)?;
        self.known
            .journeys
            .entry(key)
            .or_insert_with(|| self.follower.journey(key).map(Rc::new))
            .clone()
    }

    /// `message` is what the scene is about, with its topic there.
    fn add(&mut self, caption: Caption, message: Option<(&Journey, &Topic)>) {
        let Some(at) = self.now.filter(|_| message.is_none_or(|(_, topic)| !is_internal(topic)))
        else {
            return;
        };
        let payload =
            message.map_or_else(String::new, |(journey, _)| payload_text(&journey.payload));
        let key = message.map(|(journey, _)| journey.key);
        let message = message.map(|(journey, topic)| match self.known.bursts.get(&journey.key) {
            Some(burst) => Told::Numbers(topic.clone(), burst.clone()),
            None => Told::Text(topic.clone(), journey.payload.clone()),
        });
        // Scenes that would read the same are counted.
        let is_same = |scene: &Scene| (&scene.caption, &scene.message) == (&caption, &message);
        let found = self
            .scenes
            .iter()
            .rposition(|scene| scene.caption.tone == Tone::Step || is_same(scene));
        // What comes again after a new connection or a handshake is a scene of its own.
        if let Some([same, later @ ..]) = found.map(|at| &mut self.scenes[at..])
            && is_same(same)
            && !(key.is_none_or(|key| same.journeys.contains(&key))
                && later.iter().any(|scene| scene.is_packet() && scene.message.is_none()))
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

    fn step(&mut self, at: Duration, step: &Step) {
        let place = match &step.action {
            StepAction::Wait(time) if *time >= LONG_WAIT => String::new(),
            action if action.is_wait() => return,
            action => match to_command(action) {
                Command::Message { .. } | Command::Publish { .. } => return,
                Command::Cable { cable, command: CableCommand::Mend }
                    if !self.known.cables.is_disturbed(cable.as_str()) =>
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

    fn entry(&mut self, entry: &'a Entry) {
        self.known.cables.record(&entry.event);
        match &entry.event {
            Event::Packet(packet) => self.packet(entry, packet),
            Event::Broker { board, event } => self.broker(entry, board, event),
            Event::Program { program, event: ProgramEvent::Ignored { topic, reason } } => {
                let caption = Caption::at(
                    program,
                    Tone::Ends,
                    format!(
                        "{} ignores a message on {topic}",
                        names::part(&self.end.system, program.as_str())
                    ),
                );
                let why = format!("It cannot use the payload: {reason}.");
                self.add(caption.because(why).stops(Stop::Missed(program.to_string())), None);
            }
            Event::Note(text) if !entry.event.is_fact() => {
                self.add(Caption::at("", Tone::Waits, text), None);
            }
            _ => {}
        }
    }

    fn setup(&self, program: &str) -> Option<&Setup> {
        Some(&self.end.program(&NodeName::new(program))?.1.setup)
    }
}
