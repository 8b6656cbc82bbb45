//! Joins a config file and the files that it includes into one text, which the parser then reads.
//!
//! As in mosquitto, only the main file may have `include_dir` lines. The included lines take the
//! place of such a line.
//!
//! All files are read through [`OtherFiles`], because they may be on the disk, in memory, or at
//! another path than the one that they have on the broker's machine.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::{Path, PathBuf};

use super::Origins;
use super::line::Line;
use super::value::{Kind, surplus_text_remark};
use crate::conf::advice::allow::{AllowedLine, allowed_lines};
use crate::conf::characters::{MARK, first_odd};
use crate::conf::error::Mistake;
use crate::conf::site::Image;
use crate::conf::{text_file, vernemq};

/// Reads the files that a conf file names.
pub trait OtherFiles {
    /// The text of a file.
    ///
    /// # Errors
    /// Why it cannot be read.
    fn text(&self, path: &str) -> Result<String, String>;

    /// The names of the files in a folder, in any order.
    ///
    /// # Errors
    /// Why it cannot be read.
    fn names_in(&self, folder: &str) -> Result<Vec<String>, String>;

    /// Whether a file or folder can be read.
    ///
    /// # Errors
    /// Why it cannot be read.
    fn check(&self, path: &str) -> Result<(), String> {
        let text = self.text(path).map(drop);
        text.or_else(|why| self.names_in(path).map(drop).map_err(|_| why))
    }

    /// Whether there is such a file or folder, even if it cannot be read.
    fn exists(&self, path: &str) -> bool {
        self.check(path).is_ok()
    }

    /// The text of a file that may have other bytes than those of UTF-8; none if it is not known.
    fn lossy_text(&self, path: &str) -> Option<String> {
        self.text(path).ok()
    }

    /// What a file is called in messages.
    fn shown(&self, path: &str) -> String {
        path.to_owned()
    }
}

/// Files on the disk. Relative paths begin at this folder; if it is empty, at the working folder.
#[derive(Debug, Clone, Default)]
pub struct Disk(pub PathBuf);

impl OtherFiles for Disk {
    fn text(&self, path: &str) -> Result<String, String> {
        text_file::read(&self.0.join(path)).map_err(|why| why.to_string())
    }

    fn names_in(&self, folder: &str) -> Result<Vec<String>, String> {
        let path = self.0.join(folder);
        let folder = if path.as_os_str().is_empty() { Path::new(".") } else { path.as_path() };
        let entries = std::fs::read_dir(folder);
        let names = entries.and_then(|entries| {
            entries.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned())).collect()
        });
        names.map_err(|why: std::io::Error| why.to_string())
    }

    /// Opens the file without reading it, because a certificate need not be valid UTF-8.
    fn check(&self, path: &str) -> Result<(), String> {
        let path = self.0.join(path);
        // Opening a pipe would wait for its writer.
        let opened =
            if path.is_file() { File::open(path).map(drop) } else { path.metadata().map(drop) };
        opened.map_err(|why| why.to_string())
    }

    fn exists(&self, path: &str) -> bool {
        self.0.join(path).exists()
    }

    fn lossy_text(&self, path: &str) -> Option<String> {
        let path = self.0.join(path);
        if !path.is_file() {
            return if path.is_dir() { Some(String::new()) } else { None };
        }
        let bytes = File::open(path).and_then(text_file::bytes).ok()?;
        Some(String::from_utf8_lossy(&bytes).into_owned())
    }
}

/// The files of a scenario, in memory by their names. Other files are looked for on the disk, if
/// the scenario has a folder there or their path is absolute.
pub(crate) struct ScenarioFiles<'a> {
    pub files: &'a BTreeMap<String, String>,
    pub folder: Option<&'a Path>,
}

impl ScenarioFiles<'_> {
    fn disk(&self, path: &str) -> Result<Disk, String> {
        match self.folder {
            Some(folder) => Ok(Disk(folder.to_owned())),
            None if Path::new(path).has_root() => Ok(Disk::default()),
            None => Err("it is not among the files of the scenario".to_owned()),
        }
    }
}

impl OtherFiles for ScenarioFiles<'_> {
    fn text(&self, path: &str) -> Result<String, String> {
        self.files.get(path).map_or_else(|| self.disk(path)?.text(path), |text| Ok(text.clone()))
    }

    fn names_in(&self, folder: &str) -> Result<Vec<String>, String> {
        let start = format!("{}/", folder.trim_end_matches('/'));
        let names = self.files.keys().filter_map(|name| name.strip_prefix(&start));
        let names: Vec<_> = names.filter(|name| !name.contains('/')).map(str::to_owned).collect();
        if names.is_empty() { self.disk(folder)?.names_in(folder) } else { Ok(names) }
    }

    fn check(&self, path: &str) -> Result<(), String> {
        if self.files.contains_key(path) || self.names_in(path).is_ok() {
            Ok(())
        } else {
            self.disk(path)?.check(path)
        }
    }
}

/// A conf file with the files that it includes.
#[derive(Debug, Clone, Default)]
pub(crate) struct Joined {
    /// The paths and texts of the included files.
    pub included: Vec<(String, String)>,
    pub text: String,
    pub origins: Origins,
    /// What the comments in these files allow.
    pub allowed: Vec<AllowedLine>,
    /// The `include_dir` lines whose files cannot be read.
    pub unread_includes: Vec<usize>,
    /// The mosquitto that will read the text, if its container's image tells that.
    pub image: Option<Image>,
    /// Files that cannot be read, with lines of the joined text.
    pub mistakes: Vec<Mistake>,
}

impl Joined {
    /// Makes messages about any line of the file `main` point to `line`.
    pub(crate) fn place_all(&mut self, main: &str, line: usize) {
        for allowed in self.allowed.iter_mut().filter(|allowed| allowed.file == main) {
            allowed.line = line;
        }
        self.origins.place_all(line);
    }

    /// A text that was translated from another format. Each line comes with its number in `file`.
    fn of_lines(file: &str, lines: &[(usize, String)]) -> Self {
        let mut origins = Origins::default();
        origins.point_to(lines.iter().map(|(line, _)| (file.to_owned(), *line)));
        let texts: Vec<_> = lines.iter().map(|(_, text)| text.as_str()).collect();
        Self { text: texts.join("\n"), origins, ..Self::default() }
    }
}

/// Puts the included files in the places of the `include_dir` lines, which become comments.
pub(crate) fn join(file: &str, text: &str, others: &dyn OtherFiles) -> Joined {
    if let Some(lines) = vernemq::as_conf(text) {
        let mut joined = Joined::of_lines(file, &lines);
        joined.allowed = allowed_lines(file, text);
        return joined;
    }
    let mut joined = Joined { text: text.to_owned(), ..Joined::default() };
    joined.allowed = allowed_lines(file, text);
    if !super::parse_lines(text).any(|line| line.option == "include_dir") {
        return joined;
    }
    let mut lines = Vec::new();
    for (index, raw) in text.split('\n').enumerate() {
        let line = Line::parse(lines.len() + 1, raw);
        let Some(line @ Line { option: "include_dir", .. }) = line else {
            lines.push(raw.to_owned());
            continue;
        };
        let (mark, raw) = raw.split_at(raw.len() - raw.trim_start_matches(MARK).len());
        lines.push(format!("{mark}# {raw}"));
        if !line.value.is_empty()
            && let Some(note) =
                surplus_text_remark(raw.trim_end_matches('\r'), line.option, line.value)
        {
            joined.mistakes.push(line.mistake(file, note));
        }
        match read_included(&line, others) {
            Ok(files) => {
                for (name, text) in files {
                    let shown = others.shown(&name);
                    joined.origins.begin_part(lines.len() + 1, &shown, 1);
                    lines.extend(text.split('\n').map(str::to_owned));
                    joined.allowed.extend(allowed_lines(&shown, &text));
                    joined.included.push((name, text));
                }
            }
            Err(mistake) => {
                joined.unread_includes.push(line.number);
                joined.mistakes.push(line.mistake(file, mistake.with_cause(first_odd(line.text))));
            }
        }
        joined.origins.begin_part(lines.len() + 1, file, index + 2);
    }
    joined.text = lines.join("\n");
    joined
}

/// The names and texts of the files that a line includes, in mosquitto's order.
fn read_included(
    line: &Line<'_>,
    others: &dyn OtherFiles,
) -> Result<Vec<(String, String)>, Mistake> {
    let folder = Kind::Words("a folder").read(line, line.text, &mut Vec::new())?;
    let mut names = others.names_in(folder).map_err(|why| {
        Mistake::unreadable(format_args!("the folder `{folder}`"), why)
            .with_help("create the folder, or remove this line if the broker needs nothing there")
    })?;
    names.retain(|name| Path::new(name).extension().is_some_and(|end| end == "conf"));
    names.sort_by_cached_key(|name| sort_key(name));
    let read = |name: String| {
        let path = format!("{}/{name}", folder.trim_end_matches('/'));
        let text = others.text(&path).map_err(|why| {
            Mistake::unreadable(format_args!("`{path}`"), why)
                .with_help("check that the file can be read as text in UTF-8, or remove it")
        });
        Ok((path, text?))
    };
    names.into_iter().map(read).collect()
}

/// Sorts names as mosquitto does: A before a, and a before B.
fn sort_key(name: &str) -> Vec<(u8, u8)> {
    name.bytes().map(|byte| (byte.to_ascii_uppercase(), byte)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::conf::mosquitto::Config;

    fn folder(files: &[(&str, &str)]) -> tempfile::TempDir {
        let folder = tempfile::tempdir().expect("a folder");
        std::fs::create_dir(folder.path().join("conf.d")).expect("a folder");
        for (name, text) in files {
            std::fs::write(folder.path().join(name), text).expect("a file");
        }
        folder
    }

    /// The result with the path of the folder removed.
    fn load(folder: &tempfile::TempDir) -> Result<Config, String> {
        let path = twinboard_messaging::text::with_slashes(folder.path());
        let main = folder.path().join("main.conf");
        let text = std::fs::read_to_string(&main).expect("a file").replace("DIR", &path);
        std::fs::write(&main, text).expect("a file");
        Config::load(&main, "host").map_err(|error| error.to_string().replace(&path, "DIR"))
    }

    #[test]
    fn files_are_sorted_as_in_mosquitto() {
        let mut names = ["b.conf", "A.conf", "01.conf", "a.conf", "B.conf", "00.conf"];
        names.sort_by_cached_key(|name| sort_key(name));
        assert_eq!(names, ["00.conf", "01.conf", "A.conf", "a.conf", "B.conf", "b.conf"]);
    }

    #[test]
    fn included_files_are_read_in_order() {
        let folder = folder(&[
            ("main.conf", "max_keepalive 1\ninclude_dir DIR/conf.d\nmax_queued_messages 7\n"),
            ("conf.d/b.conf", "max_keepalive 3\nconnection b\naddress b\ntopic x\n"),
            ("conf.d/A.conf", "max_keepalive 2\r\nconnection a\r\naddress a\r\ntopic x\r\n"),
            ("conf.d/.conf", "nonsense\n"),
            ("conf.d/a.conf.old", "nonsense\n"),
        ]);
        let conf = load(&folder).expect("correct files");
        let limits = &conf.settings.limits;
        assert_eq!((limits.max_keepalive_s, limits.max_queued_messages), (3, 7));
        let bridges: Vec<_> = conf.settings.bridges.iter().map(|bridge| &*bridge.name).collect();
        assert_eq!(bridges, ["a", "b"]);
        let (file, line) = conf.at(conf.lines.bridges[1].connection);
        assert!(file.ends_with("/conf.d/b.conf") && line == 2, "{file}:{line}");
    }

    #[test]
    fn mistakes_name_the_right_file_and_line() {
        let folder = folder(&[
            (
                "main.conf",
                "nonsense 1\ninclude_dir DIR/conf.d/\ninclude_dir DIR/nowhere\nnonsense 4\n",
            ),
            ("conf.d/1.conf", "\nnonsense 2\n"),
            ("conf.d/2.conf", "nonsense 3\ninclude_dir x\n"),
        ]);
        let error = load(&folder).expect_err("mistakes");
        let places: Vec<_> = error.lines().filter(|line| line.starts_with("DIR")).collect();
        let expected = [
            "DIR/main.conf:1: `nonsense`",
            "DIR/conf.d/1.conf:2: `nonsense`",
            "DIR/conf.d/2.conf:1: `nonsense`",
            "DIR/main.conf:3: the folder `DIR/nowhere` cannot be read",
            "DIR/main.conf:4: `nonsense`",
        ];
        assert_eq!(places.len(), expected.len(), "{error}");
        for (place, expected) in places.iter().zip(expected) {
            assert!(place.starts_with(expected), "{error}");
        }
        assert!(
            error.contains(
                "help: create the folder, or remove this line if the broker needs nothing there"
            ),
            "{error}"
        );
    }

    #[test]
    fn sections_end_with_their_file() {
        let text = "listener 1884\nconnection a\naddress a\ninclude_dir DIR/conf.d\ntopic x\n\
                    max_qos 1\n";
        let more = "listener 1885\nconnection b\naddress b\ntopic y\n";
        let conf = load(&folder(&[("main.conf", text), ("conf.d/b.conf", more)]));
        let conf = conf.expect("correct files");
        let rules = conf.settings.bridges.iter().map(|bridge| bridge.rules[0].pattern().to_owned());
        assert_eq!(rules.collect::<Vec<_>>(), ["x", "y"]);
        let limits = &conf.settings.limits_by_port;
        assert_eq!((limits[&1884].max_qos.level(), limits[&1885].max_qos.level()), (1, 2));
        let folder = folder(&[("main.conf", text), ("conf.d/b.conf", "topic y\n")]);
        let error = load(&folder).expect_err("a mistake");
        assert!(error.contains("DIR/conf.d/b.conf:1: `topic` belongs to a bridge"), "{error}");
    }
}
