//! Sets a container's image and command, and notes what the command may do. Compose files and
//! Dockerfiles follow the same rules for that.

use std::path::Path;

use super::startup::{IMAGE_ENTRYPOINT, Startup};
use super::understood;
use crate::conf::site::{Container, Effect, Image, Unfollowed};

/// Sets the entrypoint or the command of a container. `place` is the file and the line that do so.
pub(super) fn set_command(
    container: &mut Container,
    is_entrypoint: bool,
    text: String,
    place: (String, usize),
) {
    if is_entrypoint {
        let is_of_same_file = container.command_place.0 == place.0;
        container.entrypoint = Some(text);
        // A new entrypoint removes the command of the image.
        if !is_of_same_file {
            container.command = None;
        }
    } else {
        container.command = Some(text);
    }
    if is_entrypoint || container.entrypoint.is_none() {
        container.command_place = place;
    }
}

/// Sets the image of a container. `written` is the `reference` before its variables were filled in.
pub(super) fn set_image(container: &mut Container, reference: &str, written: &str) {
    let last = reference.split('@').next().and_then(|name| name.rsplit('/').next());
    let last = last.unwrap_or_default();
    let (name, tag) = last.split_once(':').unwrap_or((last, "latest"));
    container.is_official_image = name == "eclipse-mosquitto";
    let version =
        understood::version(tag, reference.contains('@')).filter(|_| container.is_official_image);
    container.has_unknown_version = version.is_none();
    container.image = name.ends_with("mosquitto").then_some(version.unwrap_or(Image::V2_1));
    written.clone_into(&mut container.image_name);
}

/// What a container's `entrypoint` and `command` do together.
pub(super) fn startup(container: &Container) -> Startup {
    let has_own_entrypoint = container.mounts.contains_key(Path::new(IMAGE_ENTRYPOINT));
    let entrypoint = container.entrypoint.as_deref().unwrap_or(IMAGE_ENTRYPOINT);
    Startup::of(
        &format!("{entrypoint} {}", container.command.as_deref().unwrap_or_default()),
        has_own_entrypoint,
    )
}

/// The words that complete "commands that may …".
pub(super) fn effect_text(effect: Effect) -> &'static str {
    match effect {
        Effect::MovesStore => "move the store",
        Effect::AddsFiles => "add files",
        Effect::ChangesConfig | Effect::Unknown => "change the config",
    }
}

/// Notes in a container if its command may add or change files, or is not understood.
pub(super) fn note_commands(container: &mut Container) {
    let startup = startup(container);
    if startup.has_unknown_option {
        container.unfollowed.push(Unfollowed {
            place: container.command_place.clone(),
            what: "an option of mosquitto in this command is not read".to_owned(),
            effect: Some(Effect::Unknown),
        });
    }
    if let Some(effect) = startup.effect {
        if container.command_place.0.is_empty() {
            container.command_place = container.place.clone();
        }
        container.is_custom = true;
        let what = format!("the container runs commands that may {}", effect_text(effect));
        container.unfollowed.push(Unfollowed {
            place: container.command_place.clone(),
            what,
            effect: Some(effect),
        });
    }
}
