//! Holds the texts of the system's config files and its `scenario.toml`, with the history for
//! *Undo*. [`Files::change`] edits them, checks the result, and tells the running system to follow.
//! Text that the user types is different: it does not run until it is applied.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use twinboard_configuration::conf::EngineOverride;
use twinboard_configuration::conf::node_switch::NodeSwitch;
use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::files::folder::home::Home;
use twinboard_configuration::files::save::draft::Draft;
use twinboard_configuration::files::save::origin::{Origin, Texts};
use twinboard_configuration::lint;
use twinboard_configuration::system::sensor_keys::SensorKeys;
use twinboard_configuration::system::{Command, HostName, Node, System};
use twinboard_execution::run::spec::RunSpec;
use twinboard_execution::world::request::{LiveRequest, NextState, StateSwap};
use twinboard_messaging::text::joined;

use super::Suggestion;
use super::draft_writer::DraftWriter;
use super::keeper::DataKeeper;
use crate::gui::context::outbox::Outbox;
use crate::gui::texts::event_text::Level;
use crate::gui::texts::names;

/// How many changes can be undone.
const MAX_UNDO: usize = 100;

/// What *Undo* calls the change that applies text which the user has typed.
pub(crate) const APPLIED_TEXT: &str = "Applied the changed text";
const RESET: &str = "Reset";
/// What *Undo* calls typed text that is not applied yet.
const TYPED_TEXT: &str = "The typed text";
/// The error of everything that needs a disk.
const NO_DISK: &str = "there is no disk here";

/// The files of the scenario that runs, and the functions that save them.
#[derive(Debug, Clone)]
pub(crate) struct Source {
    /// The files as they run now.
    pub folder: Folder,
    /// The engines that replace those of the scenario.
    pub engines: Vec<EngineOverride>,
    /// The name of this machine, for the client ids of bridges.
    pub host: String,
    pub disk: Disk,
    /// Where the files of a changed system are kept until the user saves them.
    pub draft: Option<PathBuf>,
    /// The address of the web page, for links.
    pub page: String,
}

/// How files are written. By default, there is no disk.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Disk {
    /// Writes all files to a new folder.
    pub save_as: fn(&Folder, &Path) -> Result<(), String>,
    /// Replaces the old text of a file by a new one.
    pub replace_text: fn(&Path, &str, &str) -> Result<(), String>,
    /// Writes all files to a folder of the program's own.
    pub keep: fn(&Folder, &Path) -> Result<(), String>,
    /// Removes that folder.
    pub forget: fn(&Path),
}

impl Default for Disk {
    fn default() -> Self {
        Self {
            save_as: |_, _| Err(NO_DISK.to_owned()),
            replace_text: |_, _, _| Err(NO_DISK.to_owned()),
            keep: |_, _| Err(NO_DISK.to_owned()),
            forget: |_| {},
        }
    }
}

impl Source {
    /// Files that nothing can save.
    pub(crate) fn new(folder: Folder, host: &str) -> Self {
        let engines = Vec::new();
        let disk = Disk::default();
        let draft = None;
        let page = String::new();
        Self { folder, engines, host: host.to_owned(), disk, draft, page }
    }

    /// The system of these files. The fixes of its findings are not verified, because each edit would wait for that.
    pub(crate) fn system(&self) -> Result<System, String> {
        let Self { folder, engines, host, .. } = self;
        let opened = folder.open_with(host, engines).map_err(|error| error.to_string())?;
        let examined =
            lint::check_for_lab(&lint::System::of_scenario(&opened), lint::Depth::Messages);
        let findings = examined.findings().into();
        let secrets_of_originals = folder.secrets_of_originals().into();
        let mut system =
            System { findings, secrets_of_originals, ..System::build(&folder.name, opened)? };
        if let Some(project) = &folder.project {
            // The copies have none of the real ports, logins and wrong lines.
            let real = lint::System::of_project(project);
            let real = lint::examine(&real, lint::Depth::LinesAndPorts, |_| true).findings();
            system.findings = real.into_iter().chain(system.findings.iter().cloned()).collect();
        }
        Ok(system)
    }
}

/// The files that the user edits, those that run, and the history of their changes.
#[derive(Debug)]
pub(crate) struct Files {
    /// `source.folder` has the texts that the user edits.
    pub source: Source,
    pub(super) origin: Origin,
    pub(super) draft_writer: DraftWriter,
    pub keeper: Option<Arc<dyn DataKeeper>>,
    /// Whether the system has started with a draft.
    pub is_resumed: bool,
    /// The texts that run now.
    pub(super) running: Texts,
    /// Their system; none before the first change.
    pub running_system: Option<Arc<System>>,
    undo: Vec<Change>,
    redo: Vec<Change>,
    /// What the last change did, until that is shown.
    pub message: Option<Message>,
    /// Why the files are not on the disk, until that is shown.
    pub error: Option<String>,
    /// How often the running system was changed, which includes each undo and redo.
    pub changes: u64,
    /// How many of these changes were resets.
    pub resets: u64,
}

/// What the status bar of the Lab says after a change.
#[derive(Debug)]
pub(crate) struct Message {
    pub text: String,
    pub level: Level,
    pub suggestion: Option<Suggestion>,
}

impl Message {
    pub(super) fn new(text: String) -> Self {
        Self { text, level: Level::Good, suggestion: None }
    }
}

/// A step through the history of changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Step {
    Undo,
    Redo,
}

/// Why other files run now.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Operation {
    Change,
    /// With the [number](Change::number) of the change.
    Undo(u64),
    Redo(u64),
}

/// A change in the history, with the texts to which undoing it, or doing it again, leads.
#[derive(Debug)]
struct Change {
    /// In the past tense: "Added a sensor".
    what: String,
    /// The change in a word or two, if `what` is too long for a button.
    name: Option<String>,
    texts: Texts,
    /// What the folder had for the real machines together with these texts. A pasted broker brings its own real files,
    /// with its passwords.
    home: Arc<Home>,
    kind: Kind,
    /// The value of [`Files::changes`] before it was first made.
    number: u64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Kind {
    Edit,
    /// The texts were only typed, and have never run.
    Typed,
    /// *Reset*, which also replaces all of `home`.
    Reset {
        /// The texts that the user had typed, and that did not run yet. They may have mistakes.
        typed: Option<Texts>,
        /// The draft that it has put away.
        draft: Option<PathBuf>,
        /// Its [conflicts](Origin::conflicts), which later edits do not have.
        conflicts: BTreeSet<String>,
    },
}

impl Change {
    fn new(what: &str, texts: Texts, folder: &Folder) -> Self {
        Self {
            what: what.to_owned(),
            name: None,
            texts,
            home: Arc::clone(&folder.home),
            kind: Kind::Edit,
            number: 0,
        }
    }
}

impl Files {
    pub(crate) fn new(mut source: Source) -> Self {
        let is_resumed = source.folder.is_draft();
        let (origin, running) = match Draft::of(&source.folder) {
            Some(draft) => {
                source.folder = draft.edited();
                (draft.origin, draft.folder.files)
            }
            None => (Origin::of(&source.folder), source.folder.files.clone()),
        };
        Self {
            origin,
            draft_writer: DraftWriter::default(),
            keeper: None,
            is_resumed,
            source,
            running,
            running_system: None,
            undo: Vec::new(),
            redo: Vec::new(),
            message: None,
            error: None,
            changes: 0,
            resets: 0,
        }
    }

    /// Says that these texts run, and not those of the source.
    pub(crate) fn set_running(&mut self, texts: Texts) {
        self.running = texts;
        self.running_system = None;
    }

    /// Whether the user has edited texts that do not run yet.
    pub(crate) fn is_edited(&self) -> bool {
        self.source.folder.files != self.running
    }

    /// Goes back to the texts that run.
    pub(crate) fn revert(&mut self) {
        let texts = std::mem::replace(&mut self.source.folder.files, self.running.clone());
        self.redo.push(Change {
            kind: Kind::Typed,
            ..Change::new(TYPED_TEXT, texts, &self.source.folder)
        });
        self.keep_draft();
    }

    /// The system of the edited texts.
    ///
    /// # Errors
    /// In words, when it cannot run.
    pub(crate) fn system(&self) -> Result<Arc<System>, String> {
        self.source.system().map(Arc::new)
    }

    /// Why the edited texts cannot run. Those that run already need no check.
    pub(super) fn mistakes(&self) -> Option<String> {
        if self.is_edited() { self.system().err() } else { None }
    }

    /// A link that opens the system that runs, in simulated time.
    ///
    /// # Errors
    /// When the files cannot be written in one line.
    pub(crate) fn link(&self) -> Result<String, String> {
        let mut folder = self.source.folder.clone();
        folder.files.clone_from(&self.running);
        let run = RunSpec::new(folder, 0).to_compact_string().map_err(|why| why.to_string())?;
        Ok(format!("{}#{run}", self.source.page))
    }

    /// Changes the files, and runs them.
    ///
    /// # Errors
    /// When `edit` fails, or when the new files have a mistake. Then nothing has changed.
    pub(crate) fn change<T>(
        &mut self,
        what: &str,
        outbox: &Outbox,
        edit: impl FnOnce(&mut Folder) -> Result<T, String>,
    ) -> Result<T, String> {
        let before = self.source.folder.clone();
        // What depends on the edited part follows it, and building the system checks the result.
        let changed = edit(&mut self.source.folder).and_then(|result| {
            self.source.folder.forget_removed_bridges();
            self.source.folder.refresh_displays()?;
            self.source.folder.retitle_after(&before)?;
            self.source.folder.forget_removed_brokers();
            Ok((result, self.system()?))
        });
        match changed {
            Ok((result, system)) => {
                if before.files == self.running {
                    self.remember(Change::new(what, self.running.clone(), &before));
                } else {
                    // Text that the user had typed is applied, too, and can be undone by itself.
                    self.remember(Change::new(APPLIED_TEXT, self.running.clone(), &before));
                    self.remember(Change::new(what, before.files.clone(), &before));
                }
                self.send(Operation::Change, what, &system, None, outbox);
                self.keep_draft();
                Ok(result)
            }
            Err(why) => {
                self.source.folder = before;
                Err(why)
            }
        }
    }

    /// Runs `system`, which is that of the edited texts.
    pub(crate) fn run(&mut self, what: &str, system: &Arc<System>, outbox: &Outbox) {
        self.remember(Change::new(what, self.running.clone(), &self.source.folder));
        self.send(Operation::Change, what, system, None, outbox);
        self.keep_draft();
    }

    fn remember(&mut self, change: Change) {
        self.undo.push(Change { number: self.changes, ..change });
        if self.undo.len() > MAX_UNDO {
            self.undo.remove(0);
        }
        self.redo.clear();
    }

    /// Returns to the original files, as one change, and puts the draft away. Live brokers get an
    /// empty state. Returns false, and does nothing, if there is no difference.
    ///
    /// # Errors
    /// When these files cannot run.
    pub(crate) fn reset(&mut self, outbox: &Outbox) -> Result<bool, String> {
        let Some(original) = self.origin.original() else {
            return Ok(false);
        };
        if original.files == self.source.folder.files && !self.is_edited() {
            return Ok(false);
        }
        let mut source = self.source.clone();
        source.folder.files = original.files;
        source.folder.home = original.home;
        let system = source.system()?;
        let (kind, state) = self.begin_reset();
        self.remember(Change {
            kind,
            ..Change::new(RESET, self.running.clone(), &self.source.folder)
        });
        self.source.folder = source.folder;
        self.send(Operation::Change, RESET, &Arc::new(system), Some(state), outbox);
        self.keep_draft();
        Ok(true)
    }

    /// The files to which [`Self::reset`] returns.
    pub(crate) fn original(&self) -> Option<Folder> {
        self.origin.original()
    }

    /// Puts the draft away. Returns what the undo needs, and what becomes of the state.
    fn begin_reset(&mut self) -> (Kind, StateSwap) {
        self.resets += 1;
        let typed = if self.is_edited() { Some(self.source.folder.files.clone()) } else { None };
        let draft = self.put_draft_away();
        let state = StateSwap { copy_for: draft.clone(), next: NextState::Empty };
        let conflicts = std::mem::take(&mut self.origin.conflicts);
        (Kind::Reset { typed, draft, conflicts }, state)
    }

    /// Runs `system`, which is that of another draft. The earlier changes were not made in that one.
    pub(super) fn run_without_history(
        &mut self,
        system: &Arc<System>,
        state: StateSwap,
        outbox: &Outbox,
    ) {
        self.undo.clear();
        self.redo.clear();
        self.running_system = Some(Arc::clone(system));
        self.tell_world(system, Some(state), outbox);
    }

    /// Gives the last change a short name.
    pub(super) fn name_last(&mut self, name: impl Into<String>) {
        if let Some(last) = self.undo.last_mut() {
            last.name = Some(name.into());
        }
    }

    /// Offers a further change with the message about the last one.
    pub(super) fn suggest(&mut self, suggestion: Option<Suggestion>) {
        if let Some(message) = &mut self.message {
            message.suggestion = suggestion;
        }
    }

    pub(crate) fn undo_depth(&self) -> usize {
        self.undo.len()
    }

    /// The last change that can be undone, or done again.
    pub(crate) fn next_step(&self, step: Step) -> Option<&str> {
        let is_undo = step == Step::Undo;
        if self.is_edited() {
            return is_undo.then_some(TYPED_TEXT);
        }
        let changes = if is_undo { &self.undo } else { &self.redo };
        changes.last().map(|change| change.name.as_deref().unwrap_or(&change.what))
    }

    /// Undoes the last change, or does it again.
    ///
    /// # Errors
    /// When the texts from then cannot run any more.
    pub(crate) fn step(&mut self, step: Step, outbox: &Outbox) -> Result<(), String> {
        let is_undo = step == Step::Undo;
        // Text that was only typed goes and comes back without a change of the running system.
        if self.is_edited() {
            if is_undo {
                self.revert();
            }
            return Ok(());
        }
        if !is_undo && let Some(typed) = self.redo.pop_if(|change| change.kind == Kind::Typed) {
            self.source.folder.files = typed.texts;
            self.keep_draft();
            return Ok(());
        }
        let changes = if is_undo { &mut self.undo } else { &mut self.redo };
        // The texts of the change are tried on a copy. If they cannot run, the history stays as it
        // is.
        let Some(change) = changes.pop() else { return Ok(()) };
        let mut source = self.source.clone();
        source.folder.files.clone_from(&change.texts);
        match change.kind {
            Kind::Reset { .. } => source.folder.home = Arc::clone(&change.home),
            // Passwords and TLS that the user has chosen since then stay.
            _ => {
                Arc::make_mut(&mut source.folder.home).originals.clone_from(&change.home.originals);
            }
        }
        let system = match source.system() {
            Ok(system) => Arc::new(system),
            Err(why) => {
                changes.push(change);
                return Err(why);
            }
        };
        let (kind, typed, state) = match change.kind {
            Kind::Reset { typed, draft, conflicts } if is_undo => {
                self.origin.conflicts = conflicts;
                let next = draft.map(|path| self.return_to_draft(path));
                let state = next.map(|next| StateSwap { copy_for: None, next });
                (Kind::Reset { typed: None, draft: None, conflicts: BTreeSet::new() }, typed, state)
            }
            Kind::Reset { .. } => {
                let (kind, state) = self.begin_reset();
                (kind, None, Some(state))
            }
            kind => (kind, None, None),
        };
        // The present texts go onto the other stack, so that this step can be taken back.
        let opposite_changes = if is_undo { &mut self.redo } else { &mut self.undo };
        opposite_changes.push(Change {
            name: change.name.clone(),
            number: change.number,
            kind,
            ..Change::new(&change.what, self.running.clone(), &self.source.folder)
        });
        self.source.folder = source.folder;
        let operation =
            if is_undo { Operation::Undo(change.number) } else { Operation::Redo(change.number) };
        self.send(operation, &change.what, &system, state, outbox);
        // The undo of a reset also brings back the text that was typed, but not applied.
        if let Some(typed) = typed {
            self.source.folder.files = typed;
        }
        self.keep_draft();
        Ok(())
    }

    /// Lets the world run `system`, which is that of the edited texts, and leaves a message about it.
    fn send(
        &mut self,
        operation: Operation,
        what: &str,
        system: &Arc<System>,
        state: Option<StateSwap>,
        outbox: &Outbox,
    ) {
        let old = self.running_system.replace(Arc::clone(system)).or_else(|| {
            let mut old = self.source.clone();
            old.folder.files.clone_from(&self.running);
            old.system().ok().map(Arc::new)
        });
        let effects = old.as_ref().map_or_default(|old| effects(old, system));
        let title = match operation {
            Operation::Change => "",
            Operation::Undo(_) => "Undone: ",
            Operation::Redo(_) => "Done again: ",
        };
        let text = format!("{title}{what}.{effects}");
        self.message = Some(Message::new(text));
        // A reset exchanges the states of all boards.
        let Some(old) = old.filter(|_| state.is_none() && self.is_live()) else {
            return self.tell_world(system, state, outbox);
        };
        let added = boards_only_in(system, &old);
        match operation {
            Operation::Change if !added.is_empty() => {
                outbox.send(LiveRequest::ArchiveNamesakes { change: self.changes, boards: added });
            }
            Operation::Redo(change) if !added.is_empty() => {
                outbox.send(LiveRequest::SwapWithNamesakes { change, boards: added });
            }
            _ => {}
        }
        self.tell_world(system, None, outbox);
        let removed = boards_only_in(&old, system);
        if let Operation::Undo(change) = operation
            && !removed.is_empty()
        {
            outbox.send(LiveRequest::SwapWithNamesakes { change, boards: removed });
        }
    }

    fn tell_world(&mut self, system: &Arc<System>, state: Option<StateSwap>, outbox: &Outbox) {
        self.running.clone_from(&self.source.folder.files);
        self.changes += 1;
        let system = Arc::clone(system);
        match state {
            Some(state) if self.is_live() => {
                outbox.send(LiveRequest::ChangeWithState(system, state));
            }
            _ => outbox.send(Command::ChangeSystem(system, Arc::new(self.source.folder.clone()))),
        }
    }
}

fn boards_only_in(system: &System, other: &System) -> Vec<HostName> {
    let names = system.hosts.iter().map(|host| &host.name);
    names.filter(|name| other.host_index(name).is_err()).cloned().collect()
}

/// Says which brokers and programs restart with other settings, and which sensors leave their
/// states behind. Each sentence has a space before it.
fn effects(old: &System, new: &System) -> String {
    let nodes = old.hosts.iter().flat_map(|host| &host.nodes);
    let nodes = nodes.filter(|node| new.find(&node.name).is_some() && !new.has_same(node));
    // A program with sensors keeps its states, so its restart is not news.
    let restarted = nodes
        .clone()
        .filter(|node| node.as_broker().is_some() || NodeSwitch::all_of(node).is_empty());
    let names: Vec<_> = restarted.map(|node| names::part(new, node.name.as_str())).collect();
    let mut text = String::new();
    if !names.is_empty() {
        text += &format!(" Restarted {}.", joined(names, "and"));
    }
    let has_disk = |node: &Node| node.as_broker().map(|broker| broker.settings.persistence);
    if nodes.into_iter().any(|node| has_disk(node) != new.find(&node.name).and_then(has_disk)) {
        text += " It begins without its retained messages, sessions and queues.";
    }
    for renamed in SensorKeys::of(new).renamed_since(&SensorKeys::of(old)) {
        text += &format!(" {renamed}");
    }
    text
}
