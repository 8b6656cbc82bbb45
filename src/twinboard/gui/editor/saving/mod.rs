//! Writes the edited system to the disk. A system with a folder of its own is saved there, and one
//! that was opened from the user's config files is saved back into them. For any other, a dialog
//! asks for a new folder. If the user has chosen real machines, the folder also gets their files.
//!
//! The user is asked before files are saved that cannot start, and before the change of another
//! program is overwritten.

mod save_check;
mod save_dialog;
#[cfg(test)]
mod tests;

use std::path::{Path, PathBuf};

use egui::{Label, Ui};
use lucide_icons::Icon;
use twinboard_configuration::conf::Engine;
use twinboard_configuration::files::discover::listed;
use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::files::folder::transaction::Transaction;
use twinboard_configuration::files::save::in_place::contents;
use twinboard_configuration::files::save::machines::{README, is_earlier_readme};
use twinboard_configuration::files::save::origin::Origin;
use twinboard_configuration::system::System;
use twinboard_execution::world::request::LiveRequest;
use twinboard_messaging::text::{path_argument, shell_word};

use self::save_dialog::Dialog;
use super::files::{Files, Message};
use super::keeper::NewData;
use crate::gui::context::outbox::Outbox;
use crate::gui::texts::event_text::Level;
use crate::gui::widgets::button::Button;
use crate::gui::widgets::controls::typed_path;
use crate::gui::widgets::{IN_BROWSER, dialog};

const ORIGINAL_IS_EMPTY: &str = "The original lacks a board that has run here, so it will start with \
    empty brokers; its \"Stored data…\" has a copy.";

/// What was last saved and where, and the dialog or question that is open.
#[derive(Debug)]
pub(crate) struct Saving {
    /// The system as it was opened, or last saved.
    pub(super) saved: Folder,
    /// While `saved` cannot start: the earlier system, whose files the real machines still have.
    before_mistakes: Option<Folder>,
    /// Its folder; none for a built-in scenario, a lesson, or copies of conf files.
    place: Option<PathBuf>,
    dialog: Option<Dialog>,
    /// A save that waits for the user's answer, and the names of the files that another program has changed meanwhile.
    conflict: Option<(Transaction, Vec<String>)>,
    /// Why the files cannot start, while the user is asked whether to save them anyway.
    mistakes: Option<String>,
}

/// The entries of the menu.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SaveAction {
    Save,
    SaveAs,
    Machines,
}

impl Saving {
    pub(crate) fn new(files: &Files) -> Self {
        let folder = &files.source.folder;
        let before_draft = if files.is_resumed { files.origin.folder() } else { None };
        Self {
            saved: before_draft.unwrap_or_else(|| folder.clone()),
            place: files.origin.place.clone(),
            before_mistakes: None,
            dialog: None,
            conflict: None,
            mistakes: None,
        }
    }

    /// The last saved system that could start.
    fn last_working(&self) -> &Folder {
        self.before_mistakes.as_ref().unwrap_or(&self.saved)
    }

    /// Whether the user has changed something since the system was opened or saved.
    pub(crate) fn is_changed(&self, files: &Files) -> bool {
        files.source.folder.files != self.saved.files
    }

    pub(crate) fn show_button(&mut self, ui: &mut Ui, files: &mut Files) {
        let has_place = self.place.is_some() || self.saved.originals.is_some();
        let can_save = !has_place || self.is_changed(files);
        let hint =
            if can_save { "Write the files to the disk" } else { "There are no unsaved changes" };
        let button = Button::new(if has_place { "Save" } else { "Save…" }).icon(Icon::Save);
        if button.named("Save rules").hint(hint).enabled(can_save).clicked(ui) {
            self.begin(SaveAction::Save, files);
        }
    }

    /// Carries out an entry of the menu. A plain *Save* writes at once, if it has a place and needs
    /// no address or secret. Everything else opens the dialog.
    pub(crate) fn begin(&mut self, action: SaveAction, files: &mut Files) {
        // A folder that was moved or deleted is not created again: the dialog asks for a new one.
        if files.origin.path().is_some_and(|path| !path.is_dir()) {
            self.place = None;
            self.saved.originals = None;
            files.source.folder.originals = None;
        }
        if let Some(why) = files.mistakes() {
            if self.place.is_none() && self.saved.originals.is_some() {
                files.error = Some(format!(
                    "Not saved, because the real broker would not start with this file: {why}"
                ));
                return;
            }
            if self.place.is_some() && action == SaveAction::Save {
                self.mistakes = Some(why);
                return;
            }
        }
        let folder = &mut files.source.folder;
        // A new board needs an address if the others have one.
        let lacks_address = || {
            let boards = folder.machines().len();
            let only_some_have_one = (1..boards).contains(&folder.machine_confs().len());
            only_some_have_one && boards > self.last_working().machines().len()
        };
        // An undo can take all addresses away, and saving would then remove the files of all machines.
        let has_lost_addresses = !folder.machines().is_empty()
            && !folder.has_machine_confs()
            && self.last_working().has_machine_confs();
        let needs_no_dialog = action == SaveAction::Save
            && !has_lost_addresses
            && !lacks_address()
            && folder.secure(folder.home.security.clone()).is_ok();
        if needs_no_dialog && let Some(changes) = self.changes(folder) {
            return self.write_or_ask(changes, files);
        }
        let mut dialog = Dialog::new(folder, action == SaveAction::SaveAs || self.place.is_none());
        dialog.is_about_machines |= action == SaveAction::Machines || has_lost_addresses;
        if has_lost_addresses {
            dialog.use_answers_of(self.last_working(), folder);
        }
        self.dialog = Some(dialog);
    }

    /// What changes on the disk; none if the system has no place there for it.
    fn changes(&self, edited: &Folder) -> Option<Transaction> {
        match &self.place {
            Some(place) => Some(self.changes_in_folder(place, edited)),
            None => self.changes_of_originals(edited),
        }
    }

    /// What changes in the system's own folder, with the files for the machines.
    fn changes_in_folder(&self, place: &Path, edited: &Folder) -> Transaction {
        let all = |own: &Folder, of_machines: &Folder| {
            contents(of_machines.machine_files().into_iter().chain(own.own_files()).collect())
        };
        let mut old = all(&self.saved, self.last_working());
        let new = all(edited, edited);
        // A file that is missing on the disk counts as new.
        old.retain(|path, _| place.join(path).exists());
        let mut may_differ = old == new;
        // The README of an older release differs from today's, but that is not a conflict.
        if let Some(text) = old.get_mut(Path::new(README))
            && let Ok(on_disk) = std::fs::read_to_string(place.join(README))
            && is_earlier_readme(&on_disk)
        {
            *text = on_disk;
            may_differ = true;
        }
        if may_differ {
            // A machine's file may be from an older release, or a text editor has changed it or its
            // board's file. Leaving it out of `old` makes it a conflict, and the user is asked.
            old.retain(|path, text| {
                !path.starts_with(twinboard_configuration::files::save::machines::FOLDER)
                    || std::fs::read_to_string(place.join(path))
                        .is_ok_and(|on_disk| on_disk == *text)
            });
        }
        Transaction { folder: place.to_owned(), old, new }
    }

    /// What changes in the user's config files; none without such files, or if they cannot hold the
    /// change.
    fn changes_of_originals(&self, edited: &Folder) -> Option<Transaction> {
        // Conf files have no place for boards and programs.
        let boards =
            |folder: &Folder| folder.scenario().parse::<toml::Table>().ok()?.remove("board");
        let folder = edited.originals.clone()?;
        if boards(edited) != boards(&self.saved) {
            return None;
        }
        Some(Transaction {
            folder,
            old: self.saved.changed_originals()?,
            new: edited.changed_originals()?,
        })
    }

    /// Saves files that cannot start. Those for the real machines stay as they are, so that they
    /// still work.
    fn write_despite_mistakes(&mut self, files: &mut Files) {
        let Some(folder) = self.place.clone() else { return };
        let old = contents(self.saved.own_files());
        let new = contents(files.source.folder.own_files());
        self.write_or_ask(Transaction { folder, old, new }, files);
    }

    fn write_or_ask(&mut self, changes: Transaction, files: &mut Files) {
        let mut conflicts = changes.conflicts();
        let edited = files.source.folder.own_files();
        for name in &files.origin.conflicts {
            if edited.get(name) != files.origin.files.get(name) && !conflicts.contains(name) {
                conflicts.push(name.clone());
            }
        }
        if conflicts.is_empty() {
            self.write(&changes, files);
        } else {
            self.conflict = Some((changes, conflicts));
        }
    }

    /// Writes the changes, and leaves a message or an error in `files`.
    fn write(&mut self, changes: &Transaction, files: &mut Files) {
        let texts: Vec<_> = changes.changed().collect();
        let has_same_files = changes.old.keys().eq(changes.new.keys());
        let written = changes.check().and_then(|()| match texts[..] {
            // A change of a single file needs no transaction.
            [(path, new)] if has_same_files && changes.conflicts().is_empty() => {
                let replace_text = files.source.disk.replace_text;
                replace_text(&changes.folder.join(path), &changes.old[path], new)
            }
            _ => changes.write(),
        });
        let names = listed(
            texts.iter().filter_map(|(path, _)| Some(path.file_name()?.display().to_string())),
        );
        let removed = changes.old.keys().filter(|path| !changes.new.contains_key(*path));
        let removed = listed(removed.map(|path| path.display().to_string()));
        let saved = match texts[..] {
            [] => "No file needed a change.".to_owned(),
            _ => format!("Saved in {}: {names}.", changes.folder.display()),
        };
        let has_new_readme = texts.iter().any(|(path, _)| path.ends_with(README));
        let saved = if has_new_readme { with_readme(&saved) } else { saved };
        if written.is_ok()
            && let Some(keeper) = &files.keeper
        {
            keeper.saved(&files.source.folder);
        }
        match written {
            Ok(()) if removed.is_empty() => self.done(saved, files),
            Ok(()) => self.done(format!("{saved} Removed: {removed}."), files),
            Err(why) => files.error = Some(format!("Not saved: {why}")),
        }
    }

    /// Notes that the present files are saved, and says so with `message`.
    fn done(&mut self, message: String, files: &mut Files) {
        let earlier = std::mem::replace(&mut self.saved, files.source.folder.clone());
        let mut message = Message::new(message);
        if files.mistakes().is_some() {
            self.before_mistakes.get_or_insert(earlier);
            message.level = Level::Warn;
            message.text += " These files cannot start.";
        } else {
            self.before_mistakes = None;
        }
        files.message = Some(message);
        files.origin = Origin::saved(self.place.clone(), &self.saved);
        files.remove_draft();
    }

    /// Shows the dialog or the question while it is open.
    pub(crate) fn show(&mut self, ui: &Ui, files: &mut Files, outbox: &Outbox) {
        if let Some(mistakes) = self.mistakes.take() {
            let modal = dialog::show(ui, "Save files that cannot start?", dialog::SMALL, |ui| {
                let text = "If you save them, you must correct this before the next start:";
                ui.add(Label::new(text).wrap());
                dialog::scrolled(ui, 1.0, |ui| dialog::error(ui, &mistakes));
                let buttons = [Button::primary("Keep editing"), Button::new("Save anyway")];
                ui.horizontal(|ui| buttons.map(|button| button.clicked(ui))).inner
            });
            let [cancels, saves] = modal.inner;
            if saves {
                self.write_despite_mistakes(files);
            } else if !cancels && !modal.is_closed {
                self.mistakes = Some(mistakes);
            }
        } else if let Some((changes, conflicts)) = self.conflict.take() {
            let modal = dialog::show(ui, "Overwrite these changes?", dialog::SMALL, |ui| {
                ui.add(Label::new(conflict_text(&conflicts)).wrap());
                let buttons = [
                    Button::new("Overwrite"),
                    Button::primary("Save as…"),
                    Button::quiet("Cancel"),
                ];
                ui.horizontal(|ui| buttons.map(|button| button.clicked(ui))).inner
            });
            let [overwrites, saves_as, cancels] = modal.inner;
            if overwrites {
                self.write(&changes, files);
            } else if saves_as {
                self.begin(SaveAction::SaveAs, files);
            } else if !cancels && !modal.is_closed {
                self.conflict = Some((changes, conflicts));
            }
        } else if let Some(mut dialog) = self.dialog.take() {
            let width = dialog::SMALL + 100.0;
            let modal =
                dialog::show(ui, dialog.title(), width, |ui| dialog.show(ui, &files.source.folder));
            let saves = modal.inner;
            if saves {
                dialog.error = self.finish(&mut dialog, files, outbox).err();
            }
            let is_saved = saves && dialog.error.is_none();
            if !is_saved && !modal.is_closed {
                self.dialog = Some(dialog);
            }
        }
    }

    /// Saves the system with the answers of the dialog.
    fn finish(
        &mut self,
        dialog: &mut Dialog,
        files: &mut Files,
        outbox: &Outbox,
    ) -> Result<(), String> {
        let system = files.system()?;
        let edited = &files.source.folder;
        let mut chosen =
            if dialog.is_about_machines { dialog.apply(edited)? } else { edited.clone() };
        let path = dialog.path.as_deref().map(typed_path);
        if let Some(path) = &path {
            if files.keeper.as_ref().is_some_and(|keeper| keeper.is_live()) {
                write_engines(&mut chosen, &system)?;
            }
            (files.source.disk.save_as)(&chosen.with_machine_files(), path)?;
        }
        files.source.folder.home = chosen.home;
        if chosen.files != files.source.folder.files {
            files.change("Added the settings with which it was saved", outbox, |folder| {
                folder.files = chosen.files;
                Ok(())
            })?;
        }
        match (path, self.changes(&files.source.folder)) {
            (Some(path), _) => {
                self.place = if IN_BROWSER { None } else { Some(path.clone()) };
                let message = if IN_BROWSER {
                    format!("Saved as {}", path.display())
                } else {
                    format!("Saved. To run it: {}", Self::start_command(&path, files))
                };
                let is_for_machines =
                    dialog.is_about_machines && files.source.folder.has_machine_confs();
                let has_added_board = self.has_added_board(files);
                self.done(if is_for_machines { with_readme(&message) } else { message }, files);
                Self::take_data_along(&path, has_added_board, files, outbox);
            }
            (None, Some(changes)) => self.write_or_ask(changes, files),
            (None, None) => {}
        }
        Ok(())
    }

    /// The command line that opens the system at `place` with its present data.
    fn start_command(place: &Path, files: &Files) -> String {
        let mut words = vec!["twinboard".to_owned(), path_argument(place)];
        if let Some(keeper) = &files.keeper {
            words.extend(keeper.options().iter().map(shell_word));
        }
        words.join(" ")
    }

    fn has_added_board(&self, files: &Files) -> bool {
        let saved = self.last_working().boards();
        let present = files.source.folder.boards();
        let earlier = files.keeper.as_ref().map_or_default(|keeper| keeper.added_boards());
        let mut all = present.iter().map(|board| &board.name).chain(&earlier);
        all.any(|name| saved.iter().all(|old| old.name != *name))
    }

    /// Lets the draft and the brokers go on in the data folder of the system's new `place`. An added
    /// board may have left messages and sessions at any broker, so the original cannot keep that data.
    fn take_data_along(place: &Path, has_added_board: bool, files: &mut Files, outbox: &Outbox) {
        let Some(keeper) = &files.keeper else { return };
        match keeper.saved_as(place) {
            Ok(NewData { folder, leaves_original }) => {
                keeper.saved(&files.source.folder);
                files.source.draft = Some(keeper.new_draft());
                if !keeper.is_live() {
                    return;
                }
                let archives_old = leaves_original && has_added_board;
                outbox.send(LiveRequest::CopyDataTo { folder, archives_old });
                if archives_old && let Some(message) = &mut files.message {
                    message.text = format!("{ORIGINAL_IS_EMPTY} {}", message.text);
                }
            }
            Err(why) => {
                files.error = Some(format!("Only the files are saved, not the data: {why}"));
            }
        }
    }

    /// The folder of the system, if it has one.
    pub(crate) fn place(&self) -> Option<&PathBuf> {
        self.place.as_ref()
    }
}

/// Lets the files name the engines that run now, because each engine has states of its own. A broker
/// elsewhere is left out: only a start that names it may connect there.
fn write_engines(folder: &mut Folder, running: &System) -> Result<(), String> {
    let written = folder.boards();
    for (_, host, broker) in running.brokers() {
        let name = host.name.as_str();
        let differs =
            written.iter().any(|board| board.name == name && board.engine != broker.engine);
        if differs && !matches!(broker.engine, Engine::Remote(_)) {
            folder.set_engine(name, &broker.engine)?;
        }
    }
    Ok(())
}

fn with_readme(message: &str) -> String {
    format!("For the real machines, read {README}. {message}")
}

/// A machine's file is made from its board's file. If they differ, either one may have been changed.
fn conflict_text(names: &[String]) -> String {
    let (generated, own): (Vec<_>, Vec<_>) = names.iter().cloned().partition(|name| {
        Path::new(name).starts_with(twinboard_configuration::files::save::machines::FOLDER)
    });
    let mut text = String::new();
    if !own.is_empty() {
        text += &format!("Another program has changed {}. ", listed(own));
    }
    if !generated.is_empty() {
        text += &format!("The boards' files no longer match {}. ", listed(generated));
        text += "Overwrite them, unless you have edited them yourself. ";
    }
    text + "Nothing is saved yet."
}
