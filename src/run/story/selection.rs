//! Chooses the scenes that decide a question, and those that stay on the map as its result.

use super::scene::{Detail, Scene, Stop, Told, Tone};
use super::teller::Focus;
use crate::conf::scenario::BreachKind;
use crate::system::CableName;
use crate::trace::names;
use crate::world::Snapshot;

/// Less important scenes are left out until there are no more than these.
const USUAL_SCENES: usize = 10;
/// Equal scenes are played at most so often.
const MAX_REPEATS: usize = 2;
const MAX_RESULTS: usize = 3;

/// Whether the scene with an index can be left out.
type Rule<'a> = &'a dyn Fn(&[Scene], usize) -> bool;

/// The scenes that a learner has to see.
pub(super) fn deciding(all: &[Scene], focus: &Focus, end: &Snapshot) -> Vec<Scene> {
    if end.found_loop.is_some() && all.iter().any(|scene| scene.caption.place.id().is_empty()) {
        return one_round(all, focus);
    }
    let is_troubled =
        |scene: &Scene| scene.caption.stop.is_some() && scene.caption.tone != Tone::Ends;
    let is_from_client = |scene: &Scene| {
        scene.has_arrived()
            && scene.caption.tone == Tone::Normal
            && end.bridge_of(&CableName::new(scene.caption.place.id())).is_none()
    };
    let is_focus = |scene: &Scene| {
        focus.readers.is_empty() || focus.readers.contains(scene.caption.place.id())
    };
    let is_detail =
        |detail| move |scenes: &[Scene], at: usize| scenes[at].caption.detail == Some(detail);
    let has_trouble = all.iter().any(|scene| scene.message.is_some() && is_troubled(scene));
    let always: [Rule<'_>; 4] = [
        &is_detail(Detail::Connection),
        // The numbers before and after a fault only let a subscriber count.
        &|scenes, at| {
            let is_number = matches!(scenes[at].message, Some(Told::Numbers(_, (_, Some(_)))));
            is_number
                && has_trouble
                && !all.iter().any(|own| is_troubled(own) && own.shares_message(&scenes[at]))
        },
        // A program receives its own message.
        &|scenes, at| {
            let own = &scenes[at];
            let is_source = |other: &Scene| {
                is_from_client(other)
                    && other.caption.place.id() == own.caption.place.id()
                    && other.is_about(own)
            };
            own.caption.tone == Tone::Delivered
                && !focus.readers.contains(own.caption.place.id())
                && scenes[..at].iter().any(is_source)
        },
        &|scenes, at| {
            (scenes[at].message.is_some() || !scenes[at].is_packet())
                && scenes[..at].iter().filter(|own| own.identity() == scenes[at].identity()).count()
                    >= MAX_REPEATS
        },
    ];
    let if_needed: [Rule<'_>; 6] = [
        &is_detail(Detail::Handshake),
        &|scenes, at| scenes[at].caption.tone == Tone::Delivered && !is_focus(&scenes[at]),
        &is_detail(Detail::Retained),
        // A message crosses a bridge, and nothing that matters follows there.
        &|scenes, at| {
            let own = &scenes[at];
            let goes_on = |later: &Scene| {
                later.ends().zip(own.ends()).is_some_and(|(next, last)| {
                    next[0] == last[1]
                        && (later.is_about(own) || later.caption.tone == Tone::Delivered)
                })
            };
            let is_hop =
                own.has_arrived() && own.caption.tone == Tone::Normal && !is_from_client(own);
            let relays = |later: &Scene| {
                is_from_client(later)
                    && later.ends().zip(own.ends()).is_some_and(|(next, last)| next[1] == last[1])
            };
            let mut same_step =
                scenes[at + 1..].iter().take_while(|later| later.caption.tone != Tone::Step);
            let is_resent = scenes[..at]
                .iter()
                .any(|earlier| earlier.caption.place == own.caption.place && earlier.is_about(own));
            is_hop && !is_resent && !same_step.any(|later| goes_on(later) || relays(later))
        },
        // The scene in which a message is queued or lost names it, too.
        &|scenes, at| {
            is_from_client(&scenes[at])
                && scenes[at + 1..]
                    .iter()
                    .any(|later| is_troubled(later) && later.is_about(&scenes[at]))
        },
        // A later message on the same topic replaces it.
        &|scenes, at| {
            let own = &scenes[at];
            let replaces = |later: &Scene| {
                (&later.caption.place, later.topic()) == (&own.caption.place, own.topic())
            };
            own.caption.tone == Tone::Delivered
                && matches!(own.message, Some(Told::Text(..)))
                && scenes[at + 1..].iter().any(replaces)
        },
    ];
    let scenes = always.into_iter().fold(all.to_vec(), without);
    if_needed.into_iter().fold(scenes, |scenes, rule| {
        if scenes.len() > USUAL_SCENES { without(scenes, rule) } else { scenes }
    })
}

fn without(scenes: Vec<Scene>, rule: Rule<'_>) -> Vec<Scene> {
    let left_out: Vec<_> = (0..scenes.len()).map(|at| rule(&scenes, at)).collect();
    scenes
        .into_iter()
        .zip(left_out)
        .filter_map(|(scene, is_left_out)| (!is_left_out).then_some(scene))
        .collect()
}

/// One copy of a message that loops: from its publisher round the brokers, and on to a reader for the second time.
fn one_round(all: &[Scene], focus: &Focus) -> Vec<Scene> {
    let once = |scene: &Scene| Scene {
        until: scene.at,
        payloads: scene.payloads[..1].to_vec(),
        ..scene.clone()
    };
    let hops =
        || all.iter().filter(|scene| scene.has_arrived() && scene.caption.tone == Tone::Normal);
    let delivery = all.iter().find(|scene| {
        scene.caption.tone == Tone::Delivered && focus.readers.contains(scene.caption.place.id())
    });
    let leads_to_reader = |hop: &Scene| {
        hop.ends().zip(delivery.and_then(Scene::ends)).is_some_and(|(hop, last)| hop[1] == last[0])
    };
    let (mut played, mut way): (Vec<Scene>, Vec<&Scene>) = (Vec::new(), Vec::new());
    let mut next = hops().next();
    while let Some(hop) = next {
        let is_again = way.iter().any(|own| own.caption.place == hop.caption.place);
        let is_back = way
            .first()
            .and_then(|first| first.ends().zip(hop.ends()))
            .is_some_and(|(first, own)| first[1] == own[1]);
        played.push(once(hop));
        if let Some(last) = played.last_mut().filter(|_| is_back) {
            last.caption.tone = Tone::Waits;
            "The message has come back. The broker does not recognize it, and forwards it like a new message."
                .clone_into(&mut last.caption.why);
        }
        if let Some(mut delivered) = delivery.filter(|_| leads_to_reader(hop)).map(once) {
            if is_again {
                "The same message is delivered again in every round of the loop."
                    .clone_into(&mut delivered.caption.why);
            }
            played.push(delivered);
        }
        way.push(hop);
        let follows = |own: &&Scene| {
            own.ends().zip(hop.ends()).is_some_and(|(own, last)| own[0] == last[1])
                && own.caption.place.id() != hop.caption.place.id()
        };
        next = hops().filter(follows).min_by_key(|own| !leads_to_reader(own)).filter(|_| !is_again);
    }
    played.extend(
        all.iter()
            .find(|scene| scene.caption.place.id().is_empty() && scene.caption.tone != Tone::Step)
            .cloned(),
    );
    played
}

/// What stays on the map: the last delivery to each program of the question, and what was lost. Nothing of it is red,
/// because a right answer may be that a message is lost.
pub(super) fn result(played: &[Scene], focus: &Focus, snapshot: &Snapshot) -> Vec<Scene> {
    let mut result: Vec<Scene> = Vec::new();
    for (at, scene) in played.iter().enumerate().rev() {
        let name = scene.caption.place.id();
        // After a restart, the program no longer shows what it had received.
        let is_step_there =
            |later: &Scene| later.caption.tone == Tone::Step && later.caption.place.id() == name;
        if scene.caption.tone == Tone::Delivered
            && !played[at..].iter().any(is_step_there)
            && (focus.readers.is_empty() || focus.readers.contains(name))
            && result.iter().all(|own| own.caption.place.id() != name)
        {
            result.insert(0, scene.clone());
        }
    }
    result.truncate(MAX_RESULTS);
    let wrong = snapshot.lab.breaches.iter().find(|breach| breach.kind == BreachKind::Shows);
    if let Some((last, breach)) = result.last_mut().zip(wrong) {
        (last.caption.tone, last.caption.why) = (
            Tone::Ends,
            format!(
                "This state is wrong: {}.",
                names::unquoted(&snapshot.system, &breach.description)
            ),
        );
    }
    let is_final = |at: usize| match &played[at].caption.stop {
        Some(Stop::Missed(name)) => !played[at..].iter().any(|later| {
            later.has_arrived() && later.caption.place.id() == name && later.is_about(&played[at])
        }),
        _ => true,
    };
    let lost = (0..played.len())
        .find(|at| played[*at].caption.tone == Tone::Lost && is_final(*at))
        .map(|at| &played[at]);
    // That one client of several has another subscription is no result.
    let last_delivery = result.last().map(|scene| scene.at);
    let is_result = |scene: &Scene| {
        Some(scene.at) > last_delivery
            || scene.caption.stop == Some(Stop::Missed(scene.caption.place.id().to_owned()))
    };
    let end = played.iter().rfind(|scene| scene.caption.tone == Tone::Ends && is_result(scene));
    // That a new subscription gets nothing does not explain a later loss.
    let end = end.filter(|end| end.message.is_some() || lost.is_none_or(|lost| lost.at < end.at));
    if let Some(mut scene) = end.or(lost).cloned() {
        scene.caption.tone = Tone::Ends;
        result.push(scene);
    }
    result
}
