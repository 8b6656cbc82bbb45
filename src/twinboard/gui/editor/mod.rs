//! The editor of a system: a form for the selected part, or the text of a file, and what the edited system will do.
//! Every edit changes only the system's [`Files`], which keep the history for *Undo*. Only `saving` writes them to the
//! disk.
//!
//! ```text
//! "Add board", the forms, a bridge drawn on the map ---> Files ---> Command::ChangeSystem
//! each keystroke ---> Reading: mistakes
//! a short pause  ---> findings, fixes, where topics go, what a failure loses; the System
//! Apply          ---> Command::ChangeSystem
//! ```
//!
//! This folder owns the *Files* tab, and the settings in the inspector.

mod board;
mod bridge;
mod check;
#[cfg(feature = "live")]
pub(crate) mod correction;
mod details;
mod draft_writer;
mod effects;
mod files;
mod files_tab;
pub(crate) mod keeper;
mod new_board;
mod node;
pub(crate) mod program;
mod reading;
mod saving;
mod sensors;
mod suggestion;
mod switches;
#[cfg(test)]
mod tests;
mod text;
mod unsaved;

use std::path::Path;
use std::sync::Arc;

use egui::Ui;

use self::board::{BoardForm, add_bridge};
use self::files::Message;
pub(crate) use self::files::{Disk, Source};
pub(crate) use self::files::{Files, Step};
pub(crate) use self::keeper::DataKeeper;
use self::new_board::NewBoard;
use self::reading::{BridgeIndex, Reading};
pub(crate) use self::saving::SaveAction;
use self::saving::Saving;
pub(crate) use self::suggestion::Suggestion;
use twinboard_configuration::conf::node_switch::NodeSwitch;
use twinboard_configuration::conf::scenario::lesson::LESSON_FILE;
use twinboard_configuration::files::edit::NewTile;
use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::files::save::draft::{Draft, Status};
use twinboard_configuration::system::{BridgeName, HostName, NodeName, System};
use twinboard_execution::world::Snapshot;
use twinboard_messaging::mqtt::BridgeRule;
use twinboard_messaging::text::counted;

use super::context::outbox::Outbox;
use super::map::Selection;
use super::widgets::job::Job;
use super::widgets::rule_switch::Switch;

/// How many frames scroll to a bridge: in the first one, the text may not have its final width.
const SCROLL_FRAMES: u8 = 3;

/// The editor as the Lab sees it. A run may have no [`Source`]. Then there is nothing to edit, and
/// each edit fails with a sentence that says so. An edit also fails if the changed system cannot
/// run.
#[derive(Debug, Default)]
pub(crate) struct SystemEditor {
    editor: Option<Editor>,
}

/// The state of the editor of a run that has files.
#[derive(Debug)]
struct Editor {
    files: Files,
    new_board: NewBoard,
    board_form: BoardForm,
    node_form: node::NodeForm,
    saving: Saving,
    /// What is known about the edited texts: their mistakes, routes and losses.
    reading: Reading,
    /// The file that is shown, and the bridge in it.
    chosen: BridgeIndex,
    /// What was last selected on the map.
    selected: Option<Selection>,
    /// How often the user has typed.
    keystrokes: u64,
    /// The line that a lesson is about, or at which typed text begins.
    wanted_line: Option<usize>,
    /// In how many more frames the text scrolls to the bridge, or to that line.
    scroll_frames: u8,
    /// The line that was changed in the last frame. Its findings must be visible.
    changed_line: Option<usize>,
    /// A topic that the user wants to follow.
    topic: String,
    /// When the system is to be built, in the time of egui; none if it is built.
    build_at: Option<f64>,
    /// The job that builds the system, and completes the reading.
    check: Option<Job<(Reading, BuiltSystem)>>,
    /// None until the typed text is checked.
    system: Option<BuiltSystem>,
}

/// The edited system, or why it cannot run.
type BuiltSystem = Result<Arc<System>, String>;

impl SystemEditor {
    pub(crate) fn new(source: Source) -> Self {
        Self { editor: Some(Editor::new(source)) }
    }

    /// Adds a plain client to the broker of a host, and runs the system with it.
    pub(crate) fn add_client(&mut self, host: &HostName, outbox: &Outbox) -> Result<(), String> {
        self.edit(|files| {
            let system = files.system()?;
            let login = system.known_login(host);
            files.change("Added a client", outbox, |folder| folder.add_client(host.as_str(), login))
        })
    }

    /// Adds a tile for a value of a device.
    pub(crate) fn add_tile(&mut self, tile: &NewTile, outbox: &Outbox) -> Result<(), String> {
        self.edit(|files| {
            let system = files.system()?;
            let login = system.known_login(&HostName::new(&tile.board));
            files.change("Added a tile", outbox, |folder| folder.add_tile(tile, login))
        })
    }

    /// Adds rules to the bridges with these names, as one change.
    ///
    /// # Errors
    /// In words, when a bridge cannot be changed.
    pub(crate) fn add_rules(
        &mut self,
        rules: &[(String, BridgeRule)],
        outbox: &Outbox,
    ) -> Result<(), String> {
        let what = format!("Added {}", counted(rules.len(), "bridge rule"));
        let add_all = |folder: &mut Folder| {
            rules.iter().try_for_each(|(bridge, rule)| folder.change_rule(bridge, None, Some(rule)))
        };
        self.edit(|files| files.change(&what, outbox, add_all))
    }

    /// Adds a bridge from the broker of a host to that of another one. Returns its name.
    pub(crate) fn add_bridge(
        &mut self,
        snapshot: &Snapshot,
        from: &HostName,
        to: &HostName,
        outbox: &Outbox,
    ) -> Result<BridgeName, String> {
        self.edit(|files| add_bridge(snapshot, from, to, files, outbox))
    }

    /// Changes the direction or the QoS of a bridge's rule, which is named by its index.
    pub(crate) fn switch_rule(
        &mut self,
        bridge: &str,
        index: usize,
        switch: Switch,
        outbox: &Outbox,
    ) -> Result<(), String> {
        self.edit(|files| {
            bridge::apply(bridge::Change::Switch(index, switch), bridge, files, outbox)
        })
    }

    /// Sets a switch of a program or a broker.
    pub(crate) fn switch_node(
        &mut self,
        snapshot: &Snapshot,
        node: &NodeName,
        switch: NodeSwitch,
        outbox: &Outbox,
    ) -> Result<(), String> {
        self.edit(|files| switches::apply(snapshot, node, switch, files, outbox))
    }

    /// Makes a change that the Lab has suggested.
    pub(crate) fn accept(
        &mut self,
        suggestion: &Suggestion,
        outbox: &Outbox,
    ) -> Result<(), String> {
        self.edit(|files| suggestion.apply(files, outbox))
    }

    /// Adds what the user has copied: a board, or the text of a `mosquitto.conf`.
    ///
    /// # Errors
    /// When it is neither.
    pub(crate) fn paste(&mut self, text: &str, outbox: &Outbox) -> Result<(), String> {
        self.edit(|files| {
            files.change("Pasted a board", outbox, |folder| folder.paste(text).map(drop))
        })
    }

    /// The text of a board, for the clipboard.
    ///
    /// # Errors
    /// When there is no such board.
    pub(crate) fn copy(&mut self, host: &HostName) -> Result<String, String> {
        self.editor()?.files.source.folder.copy_board(host.as_str())
    }

    /// Saves the files, or asks where.
    pub(crate) fn save(&mut self, action: SaveAction) {
        if let Some(editor) = &mut self.editor {
            editor.saving.begin(action, &mut editor.files);
        }
    }

    /// A link that opens the system.
    ///
    /// # Errors
    /// When there are no files, or too many.
    pub(crate) fn link(&mut self) -> Result<String, String> {
        self.editor()?.files.link()
    }

    /// Undoes the last change, or does it again.
    pub(crate) fn step(&mut self, step: Step, outbox: &Outbox) -> Result<(), String> {
        self.edit(|files| files.step(step, outbox))
    }

    /// Returns to the files of the built-in system, or to those that were last saved. Returns whether that changes any.
    pub(crate) fn reset(&mut self, outbox: &Outbox) -> Result<bool, String> {
        let Some(editor) = &mut self.editor else { return Ok(false) };
        let has_changed = editor.files.reset(outbox)?;
        editor.files_changed();
        Ok(has_changed)
    }

    /// Continues the draft at `path` in the running system.
    pub(crate) fn resume(&mut self, path: &Path, outbox: &Outbox) -> Result<(), String> {
        self.edit(|files| files.resume(path, outbox))
    }

    /// Chooses the first file with text that is not applied. Returns whether there is one.
    pub(crate) fn show_typed_text(&mut self) -> bool {
        let Some(files) = self.files() else { return false };
        let mut texts = files.source.folder.files.iter();
        let typed = texts.find(|(name, text)| files.running.get(*name) != Some(text));
        let Some((name, text)) = typed else { return false };
        let applied = files.running.get(name).map_or("", String::as_str);
        let same = text.lines().zip(applied.lines()).take_while(|(new, old)| new == old).count();
        let rest: String = text.split_inclusive('\n').skip(same).collect();
        self.show_file(&name.clone(), &rest);
        true
    }

    #[cfg(not(target_arch = "wasm32"))]
    pub(crate) fn set_data_keeper(&mut self, keeper: Option<Arc<dyn DataKeeper>>) {
        if let (Some(editor), Some(keeper)) = (&mut self.editor, keeper) {
            editor.files.set_keeper(keeper);
            editor.files_changed();
        }
    }

    pub(crate) fn data_keeper(&self) -> Option<&dyn DataKeeper> {
        self.files()?.keeper.as_deref()
    }

    /// The name of the folder or the config file in which the system is saved.
    pub(crate) fn saved_name(&self) -> Option<&str> {
        let Files { origin, source, .. } = self.files()?;
        match &source.folder.opened_file {
            Some(file) if origin.place.is_none() => Some(file),
            _ => origin.path().map(twinboard_configuration::conf::paths::name),
        }
    }

    /// Puts the offered draft away. A "no" in simulated time does not count for the real brokers.
    pub(crate) fn decline_found_draft(&mut self) {
        if let Some(Editor { files, .. }) = &mut self.editor
            && let Some(keeper) = &files.keeper
            && let Some(found) = keeper.found_draft()
            && found.draft.status.is_writable(keeper.is_live())
            && found.path.exists()
        {
            let draft = Draft { status: Status::PutAway, ..found.draft.clone() };
            files.draft_writer.put(&found.path, Some(draft), files.source.disk);
        }
    }

    /// Waits until the drafts are written, so that they can be listed.
    pub(crate) fn wait_for_drafts(&mut self) {
        if let Some(editor) = &mut self.editor {
            editor.files.draft_writer.finish();
        }
    }

    /// The files with their history, if this run has files.
    pub(crate) fn files(&self) -> Option<&Files> {
        self.editor.as_ref().map(|editor| &editor.files)
    }

    /// Says that the system of these files runs. Where the edited ones differ, they are not applied yet.
    pub(crate) fn set_running(&mut self, running: &Folder) {
        if let Some(editor) = &mut self.editor
            && editor.files.source.folder.without_secrets().files != running.without_secrets().files
        {
            editor.files.set_running(running.files.clone());
        }
    }

    /// Lets the files count as an edit of this system, or else of the built-in one with their name.
    pub(crate) fn set_original(&mut self, original: Option<Folder>) {
        if let Some(editor) = &mut self.editor
            && let Some(original) = original.or_else(|| editor.files.original())
        {
            editor.files.origin.files = original.own_files();
            editor.files.origin.may_be_built_in = false;
            editor.saving.saved = original;
        }
    }

    /// A number that grows with each change of the files, also while the user types.
    pub(crate) fn edits(&self) -> u64 {
        self.editor.as_ref().map_or(0, |editor| editor.files.changes + editor.keystrokes)
    }

    /// What a change has just done.
    pub(crate) fn take_message(&mut self) -> Option<Message> {
        self.editor.as_mut()?.files.message.take()
    }

    /// Waits for the draft, and returns whether all unsaved work is on the disk.
    pub(crate) fn flush_draft(&mut self) -> bool {
        let Some(editor) = &mut self.editor else { return true };
        editor.files.draft_writer.flush(editor.files.source.disk)
    }

    /// Why files have just not been written.
    pub(crate) fn take_error(&mut self) -> Option<String> {
        let files = &mut self.editor.as_mut()?.files;
        files.error.take().or_else(|| {
            let why = files.draft_writer.take_error()?;
            Some(format!("This change is only in this window: {why}"))
        })
    }

    /// The files, and whether they have changes that are not saved.
    pub(crate) fn folder(&self) -> Option<(&Folder, bool)> {
        self.editor
            .as_ref()
            .map(|editor| (&editor.files.source.folder, editor.saving.is_changed(&editor.files)))
    }

    /// The folder in which the system is saved.
    pub(crate) fn place(&self) -> Option<String> {
        Some(self.editor.as_ref()?.saving.place()?.display().to_string())
    }

    /// Whether boards can be added.
    pub(crate) fn can_build(&self) -> bool {
        self.editor.is_some()
    }

    /// Opens the dialog that adds a board.
    pub(crate) fn open_new_board(&mut self) {
        if let Some(editor) = &mut self.editor {
            editor.new_board.open();
        }
    }

    /// Shows the dialogs that save the system and add a board, while they are open. Returns a new board.
    pub(crate) fn show_dialogs(&mut self, ui: &Ui, outbox: &Outbox) -> Option<HostName> {
        let editor = self.editor.as_mut()?;
        editor.saving.show(ui, &mut editor.files, outbox);
        let added = editor.new_board.show(ui, &mut editor.files, outbox)?;
        editor.files_changed();
        Some(added)
    }

    fn editor(&mut self) -> Result<&mut Editor, String> {
        self.editor.as_mut().ok_or_else(|| "this run has no files that can be changed".to_owned())
    }

    /// Lets `edit` change the files. If that succeeds, the editor shows what the new files do.
    fn edit<T>(&mut self, edit: impl FnOnce(&mut Files) -> Result<T, String>) -> Result<T, String> {
        let editor = self.editor()?;
        let result = edit(&mut editor.files)?;
        editor.files_changed();
        Ok(result)
    }

    /// Shows a file of the scenario, at this text.
    pub(crate) fn show_file(&mut self, name: &str, text: &str) {
        let Some(editor) = &mut self.editor else { return };
        editor.files_changed();
        let file = editor.reading.files.iter().position(|file| file.name == name);
        if let Some(file) = file
            && file != editor.chosen.file
        {
            editor.choose(BridgeIndex::first_in(file));
        }
        let found = editor.files.source.folder.files.get(name).and_then(|all| all.split_once(text));
        editor.wanted_line =
            found.map(|(before, _)| before.lines().count().saturating_sub(1).max(1));
        editor.scroll_frames = SCROLL_FRAMES;
    }

    /// The edited files, for the fields of a lesson.
    pub(crate) fn folder_mut(&mut self) -> Option<&mut Folder> {
        Some(&mut self.editor.as_mut()?.files.source.folder)
    }

    /// Shows the text of a file in all of `ui`, with what it does.
    pub(crate) fn show_files(
        &mut self,
        ui: &mut Ui,
        snapshot: &Snapshot,
        selected: Option<&Selection>,
        outbox: &Outbox,
    ) {
        match &mut self.editor {
            Some(editor) => {
                editor.follow(ui, snapshot, selected);
                editor.show_files(ui, &snapshot.system, outbox);
            }
            None => {
                ui.label("This run has no files that can be changed.");
            }
        }
    }
}

impl Editor {
    fn new(source: Source) -> Self {
        let mut reading = Reading::default();
        reading.update(&source);
        let first = reading.files.iter().position(|file| !file.bridges.is_empty());
        let files = Files::new(source);
        Self {
            saving: Saving::new(&files),
            chosen: BridgeIndex::first_in(first.unwrap_or_default()),
            files,
            new_board: NewBoard::default(),
            board_form: BoardForm::default(),
            node_form: node::NodeForm::default(),
            reading,
            selected: None,
            keystrokes: 0,
            wanted_line: None,
            scroll_frames: SCROLL_FRAMES,
            changed_line: None,
            topic: String::new(),
            build_at: Some(0.0),
            check: None,
            system: None,
        }
    }

    fn is_of_lesson(&self) -> bool {
        self.files.source.folder.files.contains_key(LESSON_FILE)
    }

    /// Chooses the file of a part that the user has just selected, and checks the files when that is due.
    fn follow(&mut self, ui: &Ui, snapshot: &Snapshot, selected: Option<&Selection>) {
        if self.selected.as_ref() != selected {
            self.selected = selected.cloned();
            let found = match selected {
                Some(Selection::Cable(name)) => self.reading.find(&BridgeName::new(name.as_str())),
                _ => details::board_of(snapshot, selected).and_then(|host| {
                    let mut files = self.reading.files.iter();
                    files
                        .position(|file| file.is_of_board(host.name.as_str()))
                        .map(BridgeIndex::first_in)
                }),
            };
            let stays_at_lesson_line = self.is_of_lesson() && self.wanted_line.is_some();
            if let Some(found) = found
                && !stays_at_lesson_line
            {
                self.choose(found);
            }
        }
        self.build_when_due(ui);
    }

    fn choose(&mut self, chosen: BridgeIndex) {
        self.chosen = chosen;
        self.wanted_line = None;
        self.scroll_frames = SCROLL_FRAMES;
    }
}
