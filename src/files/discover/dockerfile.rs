//! Reads a Dockerfile: its image, the files that it copies, and its command.

use std::path::Path;

use super::compose::{DATA, image, may, note_commands, set_command};
use super::startup::{Startup, words};
use super::tree::Tree;
use super::variables::Variables;
use crate::conf::paths::{clean, name, parent};
use crate::conf::site::{Container, Mount, Published, Unfollowed};

pub(super) fn is_dockerfile(file: &str) -> bool {
    file.to_ascii_lowercase()
        .split(['.', '-', '_'])
        .any(|word| matches!(word, "dockerfile" | "containerfile"))
}

/// The container of a Dockerfile without a compose file, if it has mosquitto's image. `docker run` is assumed to publish
/// all its ports, and to give it a volume for its data.
pub(super) fn container(tree: &Tree, path: &Path) -> Option<Container> {
    let place = (tree.shown(path), 1);
    let mut container = Container {
        ports: vec![Published {
            inside: 1..=u16::MAX,
            outside: Some(1),
            is_local: false,
            text: String::new(),
            place: place.clone(),
        }],
        mounts: [(DATA.into(), Mount::Volume)].into(),
        place,
        is_custom: true,
        has_only_dockerfile: true,
        ..Container::default()
    };
    follow(tree, (path, &tree.text(path).ok()?), parent(path), &mut container);
    note_commands(&mut container);
    container.image.is_some().then_some(container)
}

/// Adds what a Dockerfile says. It copies from the folder `context`.
pub(super) fn follow(
    tree: &Tree,
    (path, text): (&Path, &str),
    context: &Path,
    container: &mut Container,
) {
    let mut arguments = String::new();
    for (number, line) in instructions(text) {
        let place = (tree.shown(path), number);
        let words: Vec<_> = words(&line)
            .filter(|word| !word.starts_with("--") || *word == "--config-file")
            .collect();
        match words[..] {
            ["FROM", name, ..] => {
                (container.image, container.image_name) =
                    (image(&Variables::parse(&arguments).fill(name)), name.to_owned());
            }
            ["ARG", ..] => arguments += &format!("{}\n", line.replacen("ARG", "", 1).trim()),
            ["WORKDIR", folder] => container.working_dir.push(folder),
            ["RUN", ..] => {
                if let Some(effect) = Startup::of(&line.replacen("RUN", "", 1), false).effect {
                    let what = format!("the build runs commands that may {}", may(effect));
                    container.unfollowed.push(Unfollowed { place, what, effect: Some(effect) });
                }
            }
            [key @ ("CMD" | "ENTRYPOINT"), ..] => {
                set_command(container, key == "ENTRYPOINT", line.replacen(key, "", 1), place);
            }
            ["COPY" | "ADD", ref sources @ .., target] => {
                for source in sources.iter().map(|source| clean(&context.join(source))) {
                    let is_into = (target.ends_with('/') || target.ends_with("/config"))
                        && tree.text(&source).is_ok();
                    let target = Path::new("/")
                        .join(&container.working_dir)
                        .join(target)
                        .join(if is_into { name(&source) } else { "" });
                    container.mounts.insert(clean(&target), Mount::Path(source));
                }
            }
            _ => {}
        }
    }
}

/// The instructions of a Dockerfile with the numbers of their first lines. A backslash continues a line.
fn instructions(text: &str) -> Vec<(usize, String)> {
    let (mut all, mut goes_on) = (Vec::<(usize, String)>::new(), false);
    let lines = text.lines().map(str::trim).zip(1..);
    for (line, number) in lines.filter(|(line, _)| !line.is_empty() && !line.starts_with('#')) {
        let words = line.trim_end_matches('\\');
        if let Some((_, begun)) = all.last_mut().filter(|_| goes_on) {
            *begun += &format!(" {words}");
        } else {
            let (key, rest) = words.split_once([' ', '\t']).unwrap_or((words, ""));
            all.push((number, format!("{} {rest}", key.to_ascii_uppercase())));
        }
        goes_on = words != line;
    }
    all
}
