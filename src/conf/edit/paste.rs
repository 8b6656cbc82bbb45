//! A board as text, for the clipboard, and its copy with names and ports of its own.

use std::collections::BTreeMap;

use toml_edit::{DocumentMut, Item, Value, visit_mut::VisitMut};

use super::boards::section_of;
use crate::broker::Address;
use crate::conf::Folder;
use crate::conf::folder::SCENARIO_FILE;
use crate::conf::mosquitto::{Config, DEFAULT_PORT, Document, Edit, Entry, HOST, bridge_address};
use crate::conf::without_scenario::{free_port, unique};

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
            Self::of("copy", files)
        } else {
            let files = BTreeMap::from([("pasted.conf".to_owned(), text.to_owned())]);
            let is_conf = Document::new(text).entries().any(|entry| {
                ["listener", "port", "connection", "allow_anonymous", "persistence"]
                    .contains(&entry.name())
            });
            if !is_conf {
                return Err(
                    "copy a board, or the text of a mosquitto.conf, and paste it then".to_owned()
                );
            }
            Self::from_files("pasted", &files, &[]).map_err(|why| why.to_string())?
        };
        self.merge(&other)
    }

    fn merge(&mut self, other: &Self) -> Result<String, String> {
        let mut taken = self.names();
        let mut names = BTreeMap::new();
        for name in other.names() {
            let new = unique(name.clone(), |name| taken.contains(name));
            taken.insert(new.clone());
            names.insert(name, new);
        }
        let mut document: DocumentMut =
            other.scenario().parse().map_err(|error| format!("the text has a mistake: {error}"))?;
        Rename(&names).visit_document_mut(&mut document);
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
            self.files.insert(new_file(name, &names), conf.to_string());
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
        // The user reads these.
        if !["title", "description", "kind"].contains(&key.get()) {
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
        "remote_clientid" | "local_clientid" => entry.with_value(names.get(entry.text())?),
        _ => return None,
    }])
}
