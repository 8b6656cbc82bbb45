//! Shortens the story of a run to what a learner has to see.
//!
//! Even a small run has dozens of [`Scene`]s. [`deciding`] chooses about ten that answer the
//! lesson's question, to be animated. [`result`] chooses the few that stay on the map afterwards.
//! The [`Focus`] says which programs the question is about.
//!
//! A scene's `place.id()` names a program, a broker or a bridge, and is empty for the whole system.

use std::time::Duration;

use twinboard_configuration::conf::scenario::BreachKind;
use twinboard_configuration::system::CableName;

use super::scene::{Detail, Scene, SceneMessage, Stop, Tone};
use super::teller::Focus;
use crate::trace::names;
use crate::world::Snapshot;

/// Less important scenes are left out until there are no more than these.
const USUAL_SCENES: usize = 10;
/// Equal scenes are played at most this often.
const MAX_REPEATS: usize = 2;
const MAX_RESULTS: usize = 3;

/// Whether the scene with an index can be left out.
type Rule<'a> = &'a dyn Fn(&[Scene], usize) -> bool;

/// The scenes that a learner has to see. Some rules always remove scenes. Others are applied in
/// order, while the story is too long. `end` is the system's state after the run.
pub(super) fn deciding(all: &[Scene], focus: &Focus, end: &Snapshot) -> Vec<Scene> {
    if end.found_loop.is_some() && all.iter().any(|scene| scene.caption.place.id().is_empty()) {
        return one_round(all, focus);
    }
    let is_focus = |scene: &Scene| {
        focus.readers.is_empty() || focus.readers.contains(scene.caption.place.id())
    };
    let is_detail =
        |detail| move |scenes: &[Scene], index: usize| scenes[index].caption.detail == Some(detail);
    let has_trouble = all.iter().any(|scene| scene.message.is_some() && is_troubled(scene));
    let omit_always: [Rule<'_>; 4] = [
        &is_detail(Detail::Connection),
        &|scenes, index| has_trouble && is_untroubled_burst(&scenes[index], all),
        &|scenes, index| {
            !focus.readers.contains(scenes[index].caption.place.id()) && is_echo(scenes, index, end)
        },
        &is_repeated_too_often,
    ];
    let omit_if_too_long: [Rule<'_>; 6] = [
        &is_detail(Detail::Handshake),
        &|scenes, index| scenes[index].caption.tone == Tone::Delivered && !is_focus(&scenes[index]),
        &is_detail(Detail::Retained),
        &|scenes, index| is_crossing_without_effect(scenes, index, end),
        &|scenes, index| is_named_by_later_trouble(scenes, index, end),
        &is_replaced_later,
    ];
    let scenes = omit_always.into_iter().fold(all.to_vec(), without);
    omit_if_too_long.into_iter().fold(scenes, |scenes, rule| {
        if scenes.len() > USUAL_SCENES { without(scenes, rule) } else { scenes }
    })
}

fn without(scenes: Vec<Scene>, rule: Rule<'_>) -> Vec<Scene> {
    let left_out: Vec<_> = (0..scenes.len()).map(|index| rule(&scenes, index)).collect();
    let kept = scenes.into_iter().zip(left_out).filter(|(_, is_left_out)| !is_left_out);
    kept.map(|(scene, _)| scene).collect()
}

/// Whether something waits or is lost in a scene, and is not merely unwanted.
fn is_troubled(scene: &Scene) -> bool {
    scene.caption.stop.is_some() && scene.caption.tone != Tone::Ends
}

/// Whether a scene is about numbered test messages from one step, of which none waits or is lost.
/// Such numbers before and after a fault only let a subscriber count.
fn is_untroubled_burst(scene: &Scene, all: &[Scene]) -> bool {
    let is_burst = matches!(scene.message, Some(SceneMessage::Numbers(_, (_, Some(_)))));
    is_burst && !all.iter().any(|other| is_troubled(other) && other.shares_message(scene))
}

/// Whether a scene brings a message to a broker, from a client or over a bridge.
fn reaches_broker(scene: &Scene) -> bool {
    scene.has_arrived() && scene.caption.tone == Tone::Normal
}

fn is_from_client(scene: &Scene, end: &Snapshot) -> bool {
    reaches_broker(scene) && end.bridge_of(&CableName::new(scene.caption.place.id())).is_none()
}

/// Whether the receiver of one packet is the sender of the `next`.
fn leads_to(packet: &Scene, next: &Scene) -> bool {
    packet.ends().zip(next.ends()).is_some_and(|([_, receiver], [sender, _])| receiver == sender)
}

fn have_same_receiver(packet: &Scene, other: &Scene) -> bool {
    packet.ends().zip(other.ends()).is_some_and(|([_, receiver], [_, other])| receiver == other)
}

/// Whether a program receives its own message.
fn is_echo(scenes: &[Scene], index: usize, end: &Snapshot) -> bool {
    let scene = &scenes[index];
    let is_source = |earlier: &Scene| {
        is_from_client(earlier, end)
            && earlier.caption.place.id() == scene.caption.place.id()
            && earlier.is_about(scene)
    };
    scene.caption.tone == Tone::Delivered && scenes[..index].iter().any(is_source)
}

/// Whether equal scenes have come [`MAX_REPEATS`] times. Packets without a message may repeat.
fn is_repeated_too_often(scenes: &[Scene], index: usize) -> bool {
    let scene = &scenes[index];
    let equal = scenes[..index].iter().filter(|earlier| earlier.identity() == scene.identity());
    (scene.message.is_some() || !scene.is_packet()) && equal.count() >= MAX_REPEATS
}

/// Whether a message crosses a bridge, and nothing that matters follows there before the next step.
fn is_crossing_without_effect(scenes: &[Scene], index: usize, end: &Snapshot) -> bool {
    let scene = &scenes[index];
    let is_crossing = reaches_broker(scene) && !is_from_client(scene, end);
    let is_resent = scenes[..index]
        .iter()
        .any(|earlier| earlier.caption.place == scene.caption.place && earlier.is_about(scene));
    let goes_on = |later: &Scene| {
        leads_to(scene, later) && (later.is_about(scene) || later.caption.tone == Tone::Delivered)
    };
    let is_reaction =
        |later: &Scene| is_from_client(later, end) && have_same_receiver(scene, later);
    let mut same_step =
        scenes[index + 1..].iter().take_while(|later| later.caption.tone != Tone::Step);
    is_crossing && !is_resent && !same_step.any(|later| goes_on(later) || is_reaction(later))
}

/// Whether a client publishes a message that a later scene names anyway, as queued or lost.
fn is_named_by_later_trouble(scenes: &[Scene], index: usize, end: &Snapshot) -> bool {
    let scene = &scenes[index];
    is_from_client(scene, end)
        && scenes[index + 1..].iter().any(|later| is_troubled(later) && later.is_about(scene))
}

/// Whether a later message on the same topic replaces a delivered one.
fn is_replaced_later(scenes: &[Scene], index: usize) -> bool {
    let scene = &scenes[index];
    let replaces = |later: &Scene| {
        later.caption.place == scene.caption.place && later.topic() == scene.topic()
    };
    scene.caption.tone == Tone::Delivered
        && matches!(scene.message, Some(SceneMessage::Text(..)))
        && scenes[index + 1..].iter().any(replaces)
}

/// One copy of a message that loops: from its publisher round the brokers, and on to a reader for
/// the second time.
fn one_round(all: &[Scene], focus: &Focus) -> Vec<Scene> {
    let once = |scene: &Scene| Scene {
        until: scene.at,
        payloads: scene.payloads[..1].to_vec(),
        ..scene.clone()
    };
    let hops = || all.iter().filter(|scene| reaches_broker(scene));
    let delivery = all.iter().find(|scene| {
        scene.caption.tone == Tone::Delivered && focus.readers.contains(scene.caption.place.id())
    });
    let leads_to_reader = |hop: &Scene| delivery.is_some_and(|delivery| leads_to(hop, delivery));
    let mut played = Vec::new();
    let mut way: Vec<&Scene> = Vec::new();
    let mut next = hops().next();
    while let Some(hop) = next {
        let is_again = way.iter().any(|earlier| earlier.caption.place == hop.caption.place);
        let mut scene = once(hop);
        if way.first().is_some_and(|first| have_same_receiver(first, hop)) {
            scene.caption.tone = Tone::Waits;
            let why = "The message has come back. The broker does not recognize it, and forwards \
                       it like a new message.";
            why.clone_into(&mut scene.caption.why);
        }
        played.push(scene);
        if let Some(delivery) = delivery
            && leads_to(hop, delivery)
        {
            let mut delivered = once(delivery);
            if is_again {
                "The same message is delivered again in every round of the loop."
                    .clone_into(&mut delivered.caption.why);
            }
            played.push(delivered);
        }
        if is_again {
            break;
        }
        way.push(hop);
        let follows = |next: &&Scene| {
            leads_to(hop, next) && next.caption.place.id() != hop.caption.place.id()
        };
        // Of the bridges that lead on, the one towards the reader is preferred.
        next = hops().filter(follows).min_by_key(|next| !leads_to_reader(next));
    }
    // The note about the loop belongs to the whole system, so its place is empty.
    let note = all
        .iter()
        .find(|scene| scene.caption.place.id().is_empty() && scene.caption.tone != Tone::Step);
    if let Some(note) = note {
        played.push(note.clone());
    }
    played
}

/// What stays on the map: what was refused or lost, and the last delivery to each program of the
/// question. The most important scene is first, because the map may lack room for the others.
/// Nothing of it is red, because a right answer may be that a message is lost.
///
/// `losses` are lost states and missed changes. They stand alone, because the deliveries after them
/// have worked, and would look as if all were well.
pub(super) fn result(
    played: &[Scene],
    mut losses: Vec<Scene>,
    focus: &Focus,
    snapshot: &Snapshot,
) -> Vec<Scene> {
    if !losses.is_empty() {
        losses.truncate(MAX_RESULTS);
        for loss in &mut losses {
            loss.caption.tone = Tone::Ends;
        }
        return losses;
    }
    let mut result = last_deliveries(played, focus);
    // If a program shows a wrong state at the end, the last delivery says so.
    let wrong = snapshot.lab.breaches.iter().find(|breach| breach.kind == BreachKind::Shows);
    if let Some(breach) = wrong
        && let Some(last) = result.last_mut()
    {
        let description = names::unquoted(&snapshot.system, &breach.description);
        last.caption.tone = Tone::Ends;
        last.caption.why = format!("This state is wrong: {description}.");
    }
    let last_delivery = result.last().map(|scene| scene.at);
    for mut scene in final_stops(played, last_delivery).into_iter().cloned() {
        scene.caption.tone = Tone::Ends;
        result.push(scene);
    }
    result
        .sort_by_key(|scene| (scene.caption.tone == Tone::Delivered, !scene.caption.is_duplicate));
    result
}

/// The first retained message that was not queued for a program, which has only received a later
/// one on that topic. Its own scene is not a loss, because the next subscription could still bring it.
pub(super) fn missed_change(all: &[Scene], end: &Snapshot) -> Option<Scene> {
    for (index, scene) in all.iter().enumerate() {
        let Some(Stop::Missed(name)) = &scene.caption.stop else { continue };
        let mut deliveries = all[index..].iter().filter(|later| {
            later.caption.tone == Tone::Delivered
                && later.caption.place.id() == name
                && later.topic() == scene.topic()
        });
        if scene.caption.tone == Tone::Waits
            && deliveries.clone().next().is_some()
            && !deliveries.any(|delivery| delivery.is_about(scene))
        {
            let mut missed = scene.clone();
            missed.caption.words = format!(": missed by {}", names::part(&end.system, name));
            "It was not queued, and a newer message replaced it as the retained one."
                .clone_into(&mut missed.caption.why);
            return Some(missed);
        }
    }
    None
}

/// For each program of the question, its last duplicate, or else its last delivery.
fn last_deliveries(played: &[Scene], focus: &Focus) -> Vec<Scene> {
    let mut deliveries: Vec<Scene> = Vec::new();
    for (index, scene) in played.iter().enumerate().rev() {
        let name = scene.caption.place.id();
        // After a restart, the program no longer shows what it had received.
        let is_step_there =
            |later: &Scene| later.caption.tone == Tone::Step && later.caption.place.id() == name;
        if scene.caption.tone == Tone::Delivered
            && !played[index..].iter().any(is_step_there)
            && (focus.readers.is_empty() || focus.readers.contains(name))
        {
            match deliveries.iter_mut().find(|later| later.caption.place.id() == name) {
                None => deliveries.insert(0, scene.clone()),
                Some(later) if scene.caption.is_duplicate && !later.caption.is_duplicate => {
                    later.clone_from(scene);
                }
                Some(_) => {}
            }
        }
    }
    deliveries.truncate(MAX_RESULTS);
    deliveries
}

/// The scenes that explain what has not arrived: a refused connection, a loss, and an unwanted
/// message, in this order.
fn final_stops(played: &[Scene], last_delivery: Option<Duration>) -> Vec<&Scene> {
    let refused = played.iter().rfind(|scene| scene.caption.stop == Some(Stop::Refused));
    // A loss is not final if the same message reaches that receiver later.
    let is_final = |index: usize| match &played[index].caption.stop {
        Some(Stop::Missed(name)) => !played[index..].iter().any(|later| {
            later.has_arrived()
                && later.caption.place.id() == name
                && later.is_about(&played[index])
        }),
        _ => true,
    };
    let lost = (0..played.len())
        .find(|index| played[*index].caption.tone == Tone::Lost && is_final(*index))
        .map(|index| &played[index]);
    // An unwanted message counts if it comes after the last delivery, or stops at the very bridge
    // or program that misses it. That some client has other subscriptions is not a result.
    let is_result = |scene: &Scene| {
        Some(scene.at) > last_delivery
            || scene.caption.stop == Some(Stop::Missed(scene.caption.place.id().to_owned()))
    };
    let unwanted =
        played.iter().rfind(|scene| scene.caption.tone == Tone::Ends && is_result(scene));
    // That a new subscription gets nothing does not explain a later loss.
    let unwanted = unwanted.filter(|unwanted| {
        unwanted.message.is_some() || lost.is_none_or(|lost| lost.at < unwanted.at)
    });
    [refused, lost, unwanted].into_iter().flatten().collect()
}
