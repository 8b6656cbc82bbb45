//! A board as text, for the clipboard, and its copy with names and ports of its own.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use toml_edit::{ArrayOfTables, DocumentMut, Item, Value, visit_mut::VisitMut};

use super::boards::{section_of, set, text};
use crate::broker::Address;
use crate::conf::mosquitto::{Config, DEFAULT_PORT, Document, Edit, Entry, HOST, bridge_address};
use crate::conf::paths::is_conf;
use crate::conf::scenario::SCENARIO_FILE;
use crate::files::discover::names::unique;
use crate::files::folder::Folder;
use crate::files::localize::free_port;

/// Begins the text of a conf file; the name of the file follows.
const FILE: &str = "# ---- ";

impl Folder {
    /// A board with its conf file, as one text.
    ///
    /// # Errors
    /// When there is no such board.
    pub fn copy_board(&self, board: &str) -> Result<String, String> {
        let mut copy = self.clone();
        let mut text = copy.edit_scenario(|document| section_of(document, board))?;
        if let Ok(conf) = self.conf_of(board) {
            text.push_str(&format!("\n{FILE}{conf}\n{}", self.files[&conf]));
            for (name, file) in self
                .files_named_in(&self.files[&conf])
                .iter()
                .filter(|(name, _)| self.files.contains_key(*name))
            {
                text.push_str(&format!("\n{FILE}{name}\n{file}"));
            }
        }
        Ok(text)
    }

    /// Adds the boards of a text from [`Folder::copy_board`], or a broker with the text of a `mosquitto.conf`. They get new
    /// names and ports where others have the same. Returns the name of the first board.
    ///
    /// # Errors
    /// When the text is neither.
    pub fn paste(&mut self, text: &str) -> Result<String, String> {
        let other = if text.contains("[[board]]") {
            let mut parts = text.split(FILE);
            let mut files = BTreeMap::new();
            files.insert(SCENARIO_FILE.to_owned(), parts.next().unwrap_or_default().to_owned());
            let confs = parts.filter_map(|part| part.split_once('\n'));
            files.extend(confs.map(|(name, conf)| (name.trim().to_owned(), conf.to_owned())));
            let mut copy = Self::of("copy", files);
            // The copy of a real broker gets its real files, for another machine.
            for (file, original) in self.home.originals.brokers.iter().filter(|(file, _)| {
                copy.files.get(*file).is_some_and(|text| {
                    self.files
                        .get(*file)
                        .is_some_and(|own| own.lines().eq(text.lines().take(own.lines().count())))
                })
            }) {
                let mut original = original.clone();
                original.files.iter_mut().for_each(|file| file.path = None);
                original.ports.values_mut().for_each(|port| port.host = None);
                Arc::make_mut(&mut copy.home).originals.brokers.insert(file.clone(), original);
            }
            copy
        } else {
            let files = BTreeMap::from([("pasted.conf".to_owned(), text.to_owned())]);
            let is_conf = Document::new(text).entries().any(|entry| {
                ["listener", "port", "connection", "allow_anonymous", "persistence"]
                    .contains(&entry.name())
            });
            if !is_conf {
                return Err(
                    "first copy a board or the text of a mosquitto.conf, and then paste it"
                        .to_owned(),
                );
            }
            Self::from_files("pasted", &files, &[]).map_err(|why| why.to_string())?
        };
        self.merge(&other)
    }

    fn merge(&mut self, other: &Self) -> Result<String, String> {
        let mut taken = self.names();
        let mut names = BTreeMap::new();
        // The names of conf files and the client ids of bridges must differ, too.
        let ids = |folder: &Self| -> Vec<String> {
            let own = |(file, conf): (&str, Config)| {
                conf.settings
                    .bridges
                    .into_iter()
                    .map(|bridge| bridge.remote_clientid.to_string())
                    .chain([file.trim_end_matches(".conf").to_owned()])
            };
            folder.confs().flat_map(own).collect()
        };
        taken.extend(ids(self));
        for name in other.names().into_iter().chain(ids(other)).collect::<BTreeSet<_>>() {
            let new = unique(name.clone(), |name| taken.contains(name));
            taken.insert(new.clone());
            names.insert(name, new);
        }
        // Two boards must not publish their sensors on the same topics.
        let first_levels = |folder: &Self| -> BTreeSet<String> {
            let programs = folder
                .boards()
                .into_iter()
                .flat_map(|board| board.programs)
                .filter(|own| own.setup.kind.name == "sensors");
            programs
                .flat_map(|own| own.setup.facts.publishes.clone())
                .filter_map(|(topic, _)| Some(topic.levels().next()?.to_owned()))
                .collect()
        };
        let used = first_levels(self);
        for level in first_levels(other) {
            names
                .entry(level)
                .or_insert_with_key(|level| unique(level.clone(), |name| used.contains(name)));
        }
        let mut document: DocumentMut =
            other.scenario().parse().map_err(|error| format!("the text has a mistake: {error}"))?;
        Rename(&names).visit_document_mut(&mut document);
        let titles: BTreeSet<_> = self.boards().into_iter().map(|board| board.title).collect();
        for board in document
            .get_mut("board")
            .and_then(Item::as_array_of_tables_mut)
            .into_iter()
            .flat_map(ArrayOfTables::iter_mut)
        {
            board.remove("machine");
            if let Some(title) = text(board, "title").filter(|title| titles.contains(*title)) {
                let new = (2..=titles.len() + 2)
                    .map(|number| format!("{title} {number}"))
                    .find(|new| !titles.contains(new));
                set(board, "title", new.unwrap_or_default().into());
            }
        }
        let first = document.get("board").and_then(|boards| boards.as_array_of_tables()?.get(0));
        let first =
            first.and_then(|board| board.get("name")?.as_str()).unwrap_or_default().to_owned();
        // Where the copies listen: the old ports with the new ones.
        let (mut taken, mut ports) = (self.ports(), BTreeMap::new());
        let confs = other.files.iter().filter(|(name, _)| *name != SCENARIO_FILE);
        for (name, text) in confs.clone() {
            for listener in Config::read(name, text, HOST).0.listeners {
                ports.insert(listener.port, free_port(DEFAULT_PORT, &mut taken));
            }
        }
        self.paste_board(&document.to_string())?;
        for (name, text) in confs {
            let mut conf = Document::new(text);
            conf.edit(|entry| rename_line(entry, &names, &ports));
            let file = new_file(name, &names);
            if let Some(mut original) = other.home.originals.brokers.get(name).cloned() {
                original.ports = original
                    .ports
                    .into_iter()
                    .map(|(old, real)| (ports.get(&old).copied().unwrap_or(old), real))
                    .collect();
                // New names are changes of the real file, and new ports are not.
                let mut unchanged = Document::new(&original.copy);
                unchanged.edit(|entry| rename_line(entry, &BTreeMap::new(), &ports));
                original.copy = unchanged.to_string();
                Arc::make_mut(&mut self.home).originals.brokers.insert(file.clone(), original);
            }
            if is_conf(name.as_ref()) {
                self.files.insert(file, conf.to_string());
            } else {
                self.files.entry(file).or_insert_with(|| text.clone());
            }
        }
        Ok(first)
    }
}

/// The file of a board has the board's name.
fn new_file(file: &str, names: &BTreeMap<String, String>) -> String {
    let stem = file.strip_suffix(".conf").and_then(|stem| names.get(stem));
    stem.map_or_else(|| file.to_owned(), |new| format!("{new}.conf"))
}

/// Names and files, and topics that begin with a name.
struct Rename<'a>(&'a BTreeMap<String, String>);

impl Rename<'_> {
    fn new_text(&self, text: &str) -> Option<String> {
        if let Some(new) = self.0.get(text) {
            return Some(new.clone());
        }
        if let Some((first, rest)) = text.split_once('/') {
            return Some(format!("{}/{rest}", self.0.get(first)?));
        }
        Some(new_file(text, self.0)).filter(|new| new != text)
    }
}

impl VisitMut for Rename<'_> {
    fn visit_table_like_kv_mut(&mut self, key: toml_edit::KeyMut<'_>, node: &mut Item) {
        // These name no board, program or topic.
        if !["title", "description", "kind", "sensors", "payload", "username", "password"]
            .contains(&key.get())
        {
            self.visit_item_mut(node);
        }
    }

    fn visit_value_mut(&mut self, node: &mut Value) {
        let new = node.as_str().and_then(|text| self.new_text(text));
        match new {
            Some(new) => {
                let decor = node.decor().clone();
                *node = new.into();
                *node.decor_mut() = decor;
            }
            None => toml_edit::visit_mut::visit_value_mut(self, node),
        }
    }
}

/// A line of a conf file with the new names and ports.
fn rename_line(
    entry: &Entry<'_>,
    names: &BTreeMap<String, String>,
    ports: &BTreeMap<u16, u16>,
) -> Edit {
    let first_word = |new: String| entry.with_words(|at, _| (at == 0).then(|| new.clone()));
    Some(vec![match entry.name() {
        "listener" | "port" => first_word(ports.get(&entry.port()?)?.to_string()),
        "address" => entry.with_words(|_, word| {
            let address = bridge_address(word).filter(Address::is_loopback)?;
            Some(Address { port: *ports.get(&address.port)?, ..address }.to_string())
        }),
        "persistence_file" => {
            entry.with_value(&format!("{}.db", names.get(entry.text().strip_suffix(".db")?)?))
        }
        "connection" => first_word(names.get(entry.word())?.clone()),
        "topic" => entry.with_words(|at, word| {
            let plain = word.trim_start_matches('"');
            let new = Rename(names).new_text(plain).filter(|_| !matches!(at, 1 | 2))?;
            Some(word.replacen(plain, &new, 1))
        }),
        "remote_clientid" | "local_clientid" => entry.with_value(names.get(entry.text())?),
        _ => return None,
    }])
}
