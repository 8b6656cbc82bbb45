//! Makes scenes of a trace: steps, messages on their way, and the places where they wait or end, with the reasons.
//! The numbers of one burst are one scene.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

mod brokers;
mod packets;

use super::readers::{self, Reader};
use super::scene::{Burst, Caption, Scene, Stop, Told, Tone, payload_text};
use crate::broker::event::Cause;
use crate::broker::{Event as BrokerEvent, MessageId};
use crate::cable::CableCommand;
use crate::conf::scenario::{Step, StepAction};
use crate::mqtt::{self, ClientId, PacketKind, Topic};
use crate::program::fence::is_internal;
use crate::program::{Event as ProgramEvent, Setup};
use crate::system::command::to_command;
use crate::system::{Command, HostName, NodeName};
use crate::trace::{Entry, Event};
use crate::world::Snapshot;
use crate::world::history::What;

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
        teller.event(&entry.event);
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
    for cable in end.cables.iter().map(|cable| cable.name.as_str()) {
        for change in
            end.lab.history.part(cable).iter().take_while(|own| own.number < numbers.start)
        {
            match &change.what {
                What::Connected => drop(teller.known.connected.insert(cable, None)),
                What::Disconnected => drop(teller.known.connected.remove(cable)),
                What::Command(entry) => teller.event(&entry.event),
                What::Value(..) | What::Problem(_) => {}
            }
        }
    }
    for entry in entries() {
        teller.now = Some(entry.at).filter(|at| *at >= begin);
        teller.event(&entry.event);
    }
    teller.scenes
}

fn start_of(step: &Step) -> Duration {
    let done = step.at.unwrap_or_default();
    if let StepAction::Wait(time) = step.action { done.saturating_sub(time) } else { done }
}

/// A topic and a payload.
type Content = (Topic, Bytes);

struct Teller<'a> {
    end: &'a Snapshot,
    focus: &'a Focus,
    steps: &'a [Step],
    readers: Vec<Reader>,
    known: Known<'a>,
    scenes: Vec<Scene>,
    /// None before the story begins.
    now: Option<Duration>,
}

/// What the trace has shown.
#[derive(Default)]
struct Known<'a> {
    /// The sessions for which a broker has taken or dropped each message, in the whole trace.
    takers: BTreeMap<(&'a HostName, MessageId), BTreeSet<&'a ClientId>>,
    messages: BTreeMap<(&'a HostName, MessageId), Content>,
    /// The payloads that have come to each broker, by cable and packet id.
    payloads: BTreeMap<(&'a HostName, &'a str, Option<mqtt::PacketId>), Bytes>,
    last_payload: Bytes,
    /// The topic on which a client has last published each payload; none for a will message.
    first_topics: BTreeMap<Bytes, Option<&'a Topic>>,
    /// The payloads that are queued for each program and bridge.
    queued: BTreeSet<(String, Bytes)>,
    /// When each client gets its last retained message, in the whole trace.
    retained_at: BTreeMap<&'a ClientId, Duration>,
    bursts: BTreeMap<Bytes, Burst>,
    /// The connection on each cable. One that began before the entries has no number.
    connected: BTreeMap<&'a str, Option<u64>>,
    /// The last fault of each cable.
    faults: BTreeMap<&'a str, &'a CableCommand>,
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
        let mut known = Known::default();
        for entry in entries {
            match &entry.event {
                Event::Broker {
                    board,
                    event:
                        BrokerEvent::Queued { message, client, .. }
                        | BrokerEvent::TakenOut { message, client, .. }
                        | BrokerEvent::Sent { message: Some(message), client, cause: Cause::Live, .. }
                        | BrokerEvent::Dropped { message: Some(message), client, .. },
                } => {
                    known.takers.entry((board, *message)).or_default().insert(client);
                }
                Event::Broker {
                    event: BrokerEvent::Sent { client, cause: Cause::Subscribed, .. },
                    ..
                } => {
                    known.retained_at.insert(client, entry.at);
                }
                _ => {}
            }
        }
        Self {
            end,
            focus,
            steps,
            readers: readers::readers(end),
            known,
            scenes: Vec::new(),
            now: None,
        }
    }

    fn add(&mut self, caption: Caption, message: Option<&Content>) {
        let Some(at) = self.now.filter(|_| message.is_none_or(|(topic, _)| !is_internal(topic)))
        else {
            return;
        };
        let payload = message.map_or_else(String::new, |(_, payload)| payload_text(payload));
        let message = message.map(|(topic, payload)| match self.known.bursts.get(payload) {
            Some(burst) => Told::Numbers(topic.clone(), burst.clone()),
            None => Told::Text(topic.clone(), payload.clone()),
        });
        let is_same = |scene: &Scene| (&scene.caption, &scene.message) == (&caption, &message);
        let found = self
            .scenes
            .iter()
            .rposition(|scene| scene.caption.tone == Tone::Step || is_same(scene));
        // What comes again after a new connection or a handshake is a scene of its own.
        if let Some([same, later @ ..]) = found.map(|at| &mut self.scenes[at..])
            && is_same(same)
            && !(same.payloads.contains(&payload)
                && later.iter().any(|scene| scene.is_packet() && scene.message.is_none()))
        {
            same.payloads.push(payload);
        } else if self.scenes.len() < MAX_SCENES {
            self.scenes.push(Scene { at, caption, message, payloads: vec![payload] });
        }
    }

    fn step(&mut self, at: Duration, step: &Step) {
        let place = match &step.action {
            StepAction::Wait(time) if *time >= LONG_WAIT => String::new(),
            action if action.is_wait() => return,
            action => match to_command(action) {
                Command::Message { .. } | Command::Publish { .. } => return,
                Command::Cable { cable, command: CableCommand::Mend }
                    if !self.known.faults.contains_key(cable.as_str()) =>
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
        let words = step.say.clone().unwrap_or_else(|| format!("Step: {}", step.action));
        self.add(Caption::at(place, Tone::Step, words), None);
    }

    fn event(&mut self, event: &'a Event) {
        match event {
            Event::Packet(packet) => self.packet(packet),
            Event::Broker { board, event } => self.broker(board, event),
            Event::ConnectionEnded { connection, .. } => {
                let cable = connection.cable.as_str();
                if self
                    .known
                    .connected
                    .get(cable)
                    .is_some_and(|own| own.is_none_or(|own| own == connection.number))
                {
                    self.known.connected.remove(cable);
                }
            }
            Event::Cable { cable, command: CableCommand::Mend } => {
                self.known.faults.remove(cable.as_str());
            }
            Event::Cable { cable, command } => {
                self.known.faults.insert(cable.as_str(), command);
            }
            Event::Program { program, event: ProgramEvent::Ignored { topic, reason } } => {
                let caption = Caption::at(
                    program,
                    Tone::Ends,
                    format!("`{program}` ignores a message on {topic}"),
                );
                let why = format!("It cannot use the payload: {reason}.");
                self.add(caption.because(why).stops(Stop::Missed(program.to_string())), None);
            }
            Event::Note(text) => self.add(Caption::at("", Tone::Waits, text), None),
            _ => {}
        }
    }

    fn setup(&self, program: &str) -> Option<&Setup> {
        Some(&self.end.program(&NodeName::new(program))?.1.setup)
    }

    fn will(&self, program: &str) -> Option<Bytes> {
        Some(self.setup(program)?.facts.session.will.as_ref()?.payload.clone())
    }
}
