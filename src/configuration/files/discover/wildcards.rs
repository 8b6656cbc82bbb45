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
    let mut pattern = pattern.to_owned();
    // Go gives `**` no meaning of its own.
    while pattern.contains("**") {
        pattern = pattern.replace("**", "*");
    }
    // Go negates a class with `^`, and glob with `!`. No name has a `/`, so it may stand first instead.
    let pattern = pattern.replace("[!", "[/!").replace("[^", "[!");
    glob::Pattern::new(&pattern).is_ok_and(|pattern| pattern.matches(name))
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
            ("**.conf", "a.conf", true),
            ("***", "a", true),
            ("a*****c", "abc", true),
            ("[!a]", "a", true),
            ("[!a]", "!", true),
            ("[!a]", "b", false),
            ("[^!]", "b", true),
        ] {
            assert_eq!(matches(pattern, name), expected, "{pattern} {name}");
        }
    }
}
