//! Finds the file of a user's command in the same way on each system, so that one `scenario.toml`
//! works on all of them.

use std::env;
use std::io;
use std::path::{Path, PathBuf};

/// Where commands are looked for.
#[derive(Debug, Clone)]
pub(super) struct Search {
    folders: Vec<PathBuf>,
    is_windows: bool,
    /// Whether Twinboard was started from the Finder, and so lacks the `PATH` of the user's shell.
    is_from_finder: bool,
}

impl Search {
    pub(super) fn of_this_process() -> Self {
        Self {
            folders: env::split_paths(&env::var_os("PATH").unwrap_or_default()).collect(),
            is_windows: cfg!(windows),
            is_from_finder: cfg!(target_os = "macos") && env::var_os("TERM").is_none(),
        }
    }

    /// What to execute for the first word of a command that runs in `folder`.
    ///
    /// # Errors
    /// When there is no such file, and the system would not say why.
    pub(super) fn locate(&self, word: &str, folder: &Path) -> io::Result<PathBuf> {
        let names: &[&str] = match (word, self.is_windows) {
            // A virtual environment of Windows has only `python`, and it comes first on the `PATH`.
            ("python3" | "python", true) => &["python", "python3", "py"],
            ("python3" | "python", false) => &[word, "python3", "python"],
            _ => &[word],
        };
        let is_path = Path::new(word).components().count() > 1;
        let working_folder = std::path::absolute(folder)?;
        let mut folders = Vec::new();
        // The shells of Windows also look in the working folder.
        if is_path || self.is_windows {
            folders.push(&working_folder);
        }
        if !is_path {
            folders.extend(&self.folders);
        }
        let mut found = Vec::new();
        for name in names {
            let files = folders.iter().filter_map(|folder| self.file(folder, name));
            found.extend(files.map(|file| (*name, file)));
        }
        // The folder `WindowsApps` comes last: it has files that only open its store if Python is
        // not installed.
        found.sort_by_key(|(_, file)| file.iter().any(|part| part == "WindowsApps"));
        // Windows needs the file itself. Other systems search for a name, and report a missing one.
        let hint = match found.into_iter().next() {
            Some((_, file)) if self.is_windows => return Ok(file),
            Some((name, _)) => return Ok(name.into()),
            None if self.is_from_finder && !is_path => {
                "; an app that is started from the Finder does not have the PATH of your shell, \
                 so write the program's whole path, or start Twinboard in a terminal"
            }
            None if !self.is_windows => return Ok(word.into()),
            None if word.trim().contains(' ') => "; write each word of the command by itself",
            None => "",
        };
        Err(io::Error::new(io::ErrorKind::NotFound, format!("there is no program `{word}`{hint}")))
    }

    /// The file of the program `name` in a folder, on Windows with an executable's ending.
    fn file(&self, folder: &Path, name: &str) -> Option<PathBuf> {
        // Beside `npm.cmd` lies a script `npm`, which Windows cannot start.
        const ENDINGS: [&str; 4] = [".exe", ".com", ".cmd", ".bat"];
        let is_complete =
            !self.is_windows || ENDINGS.iter().any(|ending| name.to_lowercase().ends_with(ending));
        let endings = if is_complete { &[""][..] } else { &ENDINGS };
        let files = endings.iter().map(|ending| folder.join(format!("{name}{ending}")));
        files
            .map(|file| file.components().collect::<PathBuf>())
            .find(|file| file.symlink_metadata().is_ok_and(|metadata| !metadata.is_dir()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Clone, Copy, PartialEq)]
    enum Platform {
        Windows,
        Unix,
        MacFinder,
    }

    /// `files` are on a `PATH` with the folders `venv`, `WindowsApps` and `bin`. The command runs
    /// in `lab`.
    fn locate(files: &[&str], word: &str, platform: Platform) -> String {
        let is_windows = platform == Platform::Windows;
        let is_from_finder = platform == Platform::MacFinder;
        let root = tempfile::tempdir().expect("a folder");
        for file in files.iter().map(|file| root.path().join(file)) {
            std::fs::create_dir_all(file.parent().expect("a folder")).expect("a folder");
            std::fs::write(file, "").expect("a file");
        }
        let folders = ["venv", "WindowsApps", "bin"].map(|name| root.path().join(name)).to_vec();
        match (Search { folders, is_windows, is_from_finder })
            .locate(word, &root.path().join("lab"))
        {
            Ok(file) => twinboard_messaging::text::with_slashes(
                file.strip_prefix(root.path()).unwrap_or(&file),
            ),
            Err(error) => error.to_string(),
        }
    }

    #[test]
    fn windows_finds_python_scripts_and_files_beside_the_scenario() {
        for (files, word, expected) in [
            (&["venv/python.exe", "bin/python3.exe"][..], "python3", "venv/python.exe"),
            (
                &["WindowsApps/python.exe", "WindowsApps/python3.exe", "bin/py.exe"],
                "python3",
                "bin/py.exe",
            ),
            (&["WindowsApps/python3.exe"], "python3", "WindowsApps/python3.exe"),
            (&["bin/npm", "bin/npm.cmd"], "npm", "bin/npm.cmd"),
            (&["lab/build/lamp.exe", "bin/build/lamp.exe"], "./build/lamp", "lab/build/lamp.exe"),
            (&["lab/start.bat"], "start.bat", "lab/start.bat"),
            (&["bin/build/lamp.exe"], "build/lamp", "there is no program `build/lamp`"),
        ] {
            assert_eq!(locate(files, word, Platform::Windows), expected);
        }
    }

    #[test]
    fn other_systems_get_the_word_itself_or_the_python_that_they_have() {
        assert_eq!(locate(&["venv/python", "bin/python3"], "python3", Platform::Unix), "python3");
        assert_eq!(locate(&["bin/python"], "python3", Platform::Unix), "python");
        assert_eq!(locate(&["lab/lamp"], "./lamp", Platform::MacFinder), "./lamp");
        assert_eq!(locate(&[], "node", Platform::Unix), "node");
        assert!(locate(&[], "node", Platform::MacFinder).contains("started from the Finder"));
    }
}
