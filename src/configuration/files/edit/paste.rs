//! Copies a board to the clipboard as text, and pastes such a text into a system.
//!
//! A board's text is its section of `scenario.toml`, followed by its config file and the files
//! which that one names. A pasted board must not collide with the boards that are there: a second
//! `door` becomes `door_2`, gets a free port, and publishes `door_2/state` instead of `door/state`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use toml_edit::{DocumentMut, Item, Value, visit_mut::VisitMut};
use twinboard_messaging::broker::Address;

use super::tables::{section_of, set, text};
use crate::conf::mosquitto::{Config, DEFAULT_PORT, Document, Edit, Entry, HOST, bridge_address};
use crate::conf::paths::is_conf;
use crate::conf::scenario::SCENARIO_FILE;
use crate::files::discover::names::unique;
use crate::files::folder::Folder;
use crate::files::localize::free_port;
use crate::files::localize::originals::Original;

/// This mark begins each file in the copied text. The name of the file follows.
const FILE_MARK: &str = "# ---- ";

/// Maps each name in the pasted files to the name that it gets in this system.
type NewNames = BTreeMap<String, String>;
/// Maps each listener's port in the pasted files to a port that is free in this system.
type NewPorts = BTreeMap<u16, u16>;

impl Folder {
    /// A board with its conf file, as one text.
    ///
    /// # Errors
    /// When there is no such board.
    pub fn copy_board(&self, board: &str) -> Result<String, String> {
        let mut copy = self.clone();
        let mut text = copy.edit_scenario(|document| section_of(document, board))?;
        if let Ok(conf) = self.conf_of(board) {
            text.push_str(&format!("\n{FILE_MARK}{conf}\n{}", self.files[&conf]));
            for (name, file) in self.files_named_in(&self.files[&conf]) {
                if self.files.contains_key(&name) {
                    text.push_str(&format!("\n{FILE_MARK}{name}\n{file}"));
                }
            }
        }
        Ok(text)
    }

    /// Adds the boards of a text from [`Folder::copy_board`], or a broker with the text of a
    /// `mosquitto.conf`. They get new names and ports where others have the same. Returns the name
    /// of the first board.
    ///
    /// # Errors
    /// When the text is neither.
    pub fn paste(&mut self, text: &str) -> Result<String, String> {
        let pasted = if text.contains("[[board]]") {
            self.read_copied_board(text)
        } else {
            Self::read_pasted_conf(text)?
        };
        self.merge(&pasted)
    }

    /// Splits a text from [`Folder::copy_board`] into its files.
    fn read_copied_board(&self, text: &str) -> Self {
        let mut parts = text.split(FILE_MARK);
        let mut files = BTreeMap::new();
        files.insert(SCENARIO_FILE.to_owned(), parts.next().unwrap_or_default().to_owned());
        let confs = parts.filter_map(|part| part.split_once('\n'));
        files.extend(confs.map(|(name, conf)| (name.trim().to_owned(), conf.to_owned())));
        let mut pasted = Self::of("copy", files);
        // If the board was copied from one of the user's real brokers, it inherits that broker's
        // original files. It is for another machine, so their paths and hosts do not apply.
        for (file, original) in &self.home.originals.brokers {
            if let Some(pasted_text) = pasted.files.get(file)
                && let Some(text_here) = self.files.get(file)
                && text_here.lines().eq(pasted_text.lines().take(text_here.lines().count()))
            {
                let mut original = original.clone();
                original.files.iter_mut().for_each(|file| file.path = None);
                original.ports.values_mut().for_each(|port| port.host = None);
                Arc::make_mut(&mut pasted.home).originals.brokers.insert(file.clone(), original);
            }
        }
        pasted
    }

    /// Makes a system of the text of a `mosquitto.conf`.
    fn read_pasted_conf(text: &str) -> Result<Self, String> {
        let usual_options = ["listener", "port", "connection", "allow_anonymous", "persistence"];
        if !Document::new(text).entries().any(|entry| usual_options.contains(&entry.name())) {
            let help = "first copy a board or the text of a mosquitto.conf, and then paste it";
            return Err(help.to_owned());
        }
        let files = BTreeMap::from([("pasted.conf".to_owned(), text.to_owned())]);
        Self::from_files("pasted", &files, &[]).map_err(|why| why.to_string())
    }

    /// Adds the boards and the files of `pasted`. Returns the new name of its first board.
    fn merge(&mut self, pasted: &Self) -> Result<String, String> {
        let mut scenario: DocumentMut = pasted
            .scenario()
            .parse()
            .map_err(|error| format!("the text has a mistake: {error}"))?;
        let names = self.free_names_for(pasted);
        let ports = self.free_ports_for(pasted);
        Rename(&names).visit_document_mut(&mut scenario);
        self.adapt_titles_and_machines(&mut scenario);
        self.paste_board(&scenario.to_string())?;
        self.add_broker_files(pasted, &names, &ports);
        Ok(first_board_name(&scenario).unwrap_or_default().to_owned())
    }

    /// Chooses the names for the parts of `pasted`. A name that is free here stays.
    fn free_names_for(&self, pasted: &Self) -> NewNames {
        let mut taken = self.names_and_ids();
        let mut names = NewNames::new();
        for name in pasted.names_and_ids() {
            let new = unique(name.clone(), |name| taken.contains(name));
            taken.insert(new.clone());
            names.insert(name, new);
        }
        // Two boards must not publish their sensors on the same topics.
        let used = self.first_levels_of_sensor_topics();
        for level in pasted.first_levels_of_sensor_topics() {
            names
                .entry(level)
                .or_insert_with_key(|level| unique(level.clone(), |name| used.contains(name)));
        }
        names
    }

    /// All that must be unique in a system: the names of its parts and its config files, and the
    /// client ids of its bridges.
    fn names_and_ids(&self) -> BTreeSet<String> {
        let mut names = self.names();
        for (file, conf) in self.confs() {
            names.insert(file.trim_end_matches(".conf").to_owned());
            for bridge in &conf.settings.bridges {
                names.insert(bridge.remote_clientid.to_string());
            }
        }
        names
    }

    fn first_levels_of_sensor_topics(&self) -> BTreeSet<String> {
        self.boards()
            .into_iter()
            .flat_map(|board| board.programs)
            .filter(|program| program.setup.kind.name == "sensors")
            .flat_map(|program| program.setup.facts.publishes.clone())
            .filter_map(|(topic, _)| Some(topic.levels().next()?.to_owned()))
            .collect()
    }

    fn free_ports_for(&self, pasted: &Self) -> NewPorts {
        let mut taken = self.ports();
        let mut ports = NewPorts::new();
        for (name, text) in pasted.broker_files() {
            let (conf, _) = Config::read(name, text, HOST);
            for listener in conf.listeners {
                ports.insert(listener.port, free_port(DEFAULT_PORT, &mut taken));
            }
        }
        ports
    }

    /// Numbers each pasted board whose title is taken, and removes the addresses of real machines.
    fn adapt_titles_and_machines(&self, pasted: &mut DocumentMut) {
        let Some(boards) = pasted.get_mut("board").and_then(Item::as_array_of_tables_mut) else {
            return;
        };
        let titles: BTreeSet<_> = self.boards().into_iter().map(|board| board.title).collect();
        for board in boards.iter_mut() {
            board.remove("machine");
            if let Some(title) = text(board, "title")
                && titles.contains(title)
            {
                let new = (2..=titles.len() + 2)
                    .map(|number| format!("{title} {number}"))
                    .find(|new| !titles.contains(new));
                set(board, "title", new.unwrap_or_default().into());
            }
        }
    }

    /// Adds the pasted config files with their new names and ports. Any other file, such as an ACL,
    /// is added only if this system has no file of that name.
    fn add_broker_files(&mut self, pasted: &Self, names: &NewNames, ports: &NewPorts) {
        for (name, text) in pasted.broker_files() {
            let file = new_file(name, names);
            if let Some(original) = pasted.home.originals.brokers.get(name) {
                let original = with_new_ports(original.clone(), ports);
                Arc::make_mut(&mut self.home).originals.brokers.insert(file.clone(), original);
            }
            if is_conf(name.as_ref()) {
                let mut conf = Document::new(text);
                conf.edit(|entry| rename_line(entry, names, ports));
                self.files.insert(file, conf.to_string());
            } else {
                self.files.entry(file).or_insert_with(|| text.clone());
            }
        }
    }

    /// The names and texts of all files except `scenario.toml`.
    fn broker_files(&self) -> impl Iterator<Item = (&String, &String)> {
        self.files.iter().filter(|(name, _)| *name != SCENARIO_FILE)
    }
}

fn first_board_name(scenario: &DocumentMut) -> Option<&str> {
    text(scenario.get("board")?.as_array_of_tables()?.get(0)?, "name")
}

/// Updates the record of a real broker's files for the new ports. Saving writes each difference
/// from `original.copy` to the real file: new names belong there, but ports of the lab do not.
fn with_new_ports(mut original: Original, ports: &NewPorts) -> Original {
    original.ports = original
        .ports
        .into_iter()
        .map(|(old, real)| (ports.get(&old).copied().unwrap_or(old), real))
        .collect();
    let mut copy = Document::new(&original.copy);
    copy.edit(|entry| rename_line(entry, &NewNames::new(), ports));
    original.copy = copy.to_string();
    original
}

/// The new name of a file: `door.conf` becomes `door_2.conf` if `door` becomes `door_2`.
fn new_file(file: &str, names: &NewNames) -> String {
    let stem = file.strip_suffix(".conf").and_then(|stem| names.get(stem));
    stem.map_or_else(|| file.to_owned(), |new| format!("{new}.conf"))
}

/// Replaces the old names in TOML values, also in file names and in the first level of topics.
struct Rename<'a>(&'a NewNames);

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
        // The values of these keys name no board, program or topic.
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
fn rename_line(entry: &Entry<'_>, names: &NewNames, ports: &NewPorts) -> Edit {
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
            // The line is `topic PATTERN DIRECTION QOS LOCAL_PREFIX REMOTE_PREFIX`.
            if matches!(at, 1 | 2) {
                return None;
            }
            let plain = word.trim_start_matches('"');
            let new = Rename(names).new_text(plain)?;
            Some(word.replacen(plain, &new, 1))
        }),
        "remote_clientid" | "local_clientid" => entry.with_value(names.get(entry.text())?),
        _ => return None,
    }])
}
