//! The sentences and colours of scenes, with the names of the parts. Lessons, the map and the timeline share them.

use egui::Color32;

use super::names;
use super::text::capitalized;
use super::tokens::Palette;
use crate::run::story::{Caption, Scene, Tone};
use crate::system::System;

fn named(system: &System, text: &str) -> String {
    names::in_text(system, &names::unquoted(system, text))
}

/// `door "open": queued at the broker`. The subject is the user's text, and stays as it is.
pub(crate) fn title(system: &System, subject: &str, predicate: &str) -> String {
    let predicate = named(system, predicate);
    if subject.is_empty() { capitalized(&predicate) } else { format!("{subject}{predicate}") }
}

pub(crate) fn why(system: &System, caption: &Caption) -> String {
    capitalized(&named(system, &caption.why))
}

/// The names of the sender and the receiver, if the scene is a packet.
pub(crate) fn ends(system: &System, scene: &Scene) -> Option<[String; 2]> {
    Some(scene.ends()?.each_ref().map(|end| names::unquoted(system, end)))
}

/// What happens, and why.
pub(crate) fn text(system: &System, scene: &Scene) -> String {
    let (title, why) =
        (title(system, &scene.subject(), &scene.predicate()), why(system, &scene.caption));
    if why.is_empty() { title } else { format!("{title}. {why}") }
}

/// The same with the ends of its way.
pub(crate) fn sentence(system: &System, scene: &Scene) -> String {
    let way = ends(system, scene).map(|[from, to]| format!("From {from} to {to}: "));
    way.unwrap_or_default() + &text(system, scene)
}

/// The colours of the background and of the text.
pub(crate) fn tint(palette: &Palette, tone: Tone) -> (Color32, Color32) {
    match tone {
        Tone::Step => (palette.card, palette.text),
        Tone::Normal => (palette.accent_fill, palette.accent),
        Tone::Delivered => (palette.good_fill, palette.good),
        Tone::Waits | Tone::Ends => (palette.warn_fill, palette.warn),
        Tone::Lost => (palette.bad_fill, palette.bad),
    }
}
