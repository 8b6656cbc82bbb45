//! Expands the wildcards `*`, `?` and `[a-z]` in the sources of a Dockerfile's `COPY`, so that
//! `dockerfile.rs` knows which of the user's files get into an image. [Go, `filepath.Match`]

use std::path::{Path, PathBuf};

use super::tree::Tree;
use crate::conf::paths::clean;

/// The files and folders that a pattern matches, seen from the folder `start`.
pub(super) fn expand(tree: &Tree, start: &Path, pattern: &str) -> Vec<PathBuf> {
    let mut paths = vec![start.to_owned()];
    for part in pattern.split('/').filter(|part| !part.is_empty()) {
        let below = |folder: &PathBuf| {
            if !part.contains(['*', '?', '[']) {
                return vec![clean(&folder.join(part))];
            }
            // Nothing matches below a file.
            let names = tree.names_in(folder).unwrap_or_default();
            names.iter().filter(|name| matches(part, name)).map(|name| folder.join(name)).collect()
        };
        paths = paths.iter().flat_map(below).collect();
    }
    paths.retain(|path| tree.exists(path));
    paths.sort();
    paths
}

fn matches(pattern: &str, name: &str) -> bool {
    let name: Vec<_> = name.chars().collect();
    // The lengths of the beginnings of the name that the pattern has matched so far, in ascending
    // order.
    let mut lengths = vec![0];
    let mut pattern = pattern.chars();
    while let Some(sign) = pattern.next()
        && let Some(&shortest) = lengths.first()
    {
        if sign == '*' {
            lengths = (shortest..=name.len()).collect();
            continue;
        }
        let class: Vec<_> = match sign {
            '[' => pattern.by_ref().take_while(|letter| *letter != ']').collect(),
            _ => Vec::new(),
        };
        let fits = |letter: &char| match sign {
            '?' => true,
            '[' => is_in_class(&class, *letter),
            _ => sign == *letter,
        };
        lengths.retain(|length| name.get(*length).is_some_and(fits));
        for length in &mut lengths {
            *length += 1;
        }
    }
    lengths.contains(&name.len())
}

/// Whether a class such as `[^a-c]` matches a letter. `class` is the text between the brackets.
fn is_in_class(class: &[char], letter: char) -> bool {
    let is_negated = class.first() == Some(&'^');
    let mut rest = &class[usize::from(is_negated)..];
    while let [first, '-', last, after @ ..] | [first @ last, after @ ..] = rest {
        if (first..=last).contains(&&letter) {
            return !is_negated;
        }
        rest = after;
    }
    is_negated
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The cases follow the documentation of Go's `filepath.Match`.
    #[test]
    fn names_match_as_in_docker() {
        for (pattern, name, expected) in [
            ("*", ".env", true),
            ("*.conf", "a.b.conf", true),
            ("*.conf", "a.conf.old", false),
            ("a?c", "aöc", true),
            ("a?c", "ac", false),
            ("passw[d]", "passwd", true),
            ("[a-c]*", "bridge", true),
            ("[^a-c]*", "bridge", false),
            ("a*b*c", "abxbc", true),
            ("x*", "a", false),
        ] {
            assert_eq!(matches(pattern, name), expected, "{pattern} {name}");
        }
    }
}
