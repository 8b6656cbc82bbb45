//! Looks for the MQTT library of a program in the scripts that its command names.
//!
//! Most words of a command are not scripts, so a file that cannot be read is not an error.

use std::fs;
use std::path::Path;

use serde_json::Value;
use twinboard_execution::run::trials::Library;

/// A larger file is not read.
const MAX_BYTES: u64 = 1_000_000;

pub(super) fn library_of(command: &[String]) -> Option<Library> {
    let of_word = |word: &String| {
        let path = Path::new(word);
        // After `python -c` or `node -e`, the word itself is the script.
        let script = read(path).unwrap_or_else(|| word.clone());
        Library::in_source(&script).or_else(|| in_node_package(path))
    };
    command.iter().filter_map(of_word).max()
}

/// The library in the `package.json` of a script for Node.js, or in the one that `npm` uses.
fn in_node_package(path: &Path) -> Option<Library> {
    let kind = path.extension().unwrap_or(path.as_os_str()).to_str()?;
    if !["js", "mjs", "cjs", "ts", "npm"].contains(&kind) {
        return None;
    }
    let manifest = path.ancestors().find_map(|folder| read(&folder.join("package.json")))?;
    let manifest: Value = serde_json::from_str(&manifest).ok()?;
    manifest["dependencies"].get("mqtt").map(|_| Library::MqttJs)
}

fn read(path: &Path) -> Option<String> {
    let file = fs::metadata(path).ok()?;
    if !file.is_file() || file.len() > MAX_BYTES {
        return None;
    }
    Some(String::from_utf8_lossy(&fs::read(path).ok()?).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_script_or_its_package_names_the_library_and_the_language_does_not() {
        let folder = tempfile::tempdir().expect("a folder");
        fs::write(folder.path().join("package.json"), r#"{"dependencies":{"mqtt":"5"}}"#)
            .expect("a file");
        for (name, source, library) in [
            ("a.py", &b"# K\xfcche\nimport aiomqtt"[..], Some(Library::Aiomqtt)),
            ("b.py", b"import lamp", None),
            ("c.js", b"require('./lamp')", Some(Library::MqttJs)),
        ] {
            let path = folder.path().join(name);
            fs::write(&path, source).expect("a file");
            assert_eq!(library_of(&["run".to_owned(), path.display().to_string()]), library);
        }
    }
}
