//! The form of the selected board, which edits its title, sensors and programs, and adds bridges.
//! Each edit goes through [`Files::change`], so it runs at once and can be undone.

use egui::{CollapsingHeader, Key, Role, Ui, WidgetInfo};
use lucide_icons::Icon;
use twinboard_configuration::files::edit::SensorId;
use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::system::{BridgeName, HostName, NodeName};
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::snapshot::{HostView, ProgramView};
use twinboard_messaging::program::command;
use twinboard_messaging::program::sensors::preset;

use super::sensors::SensorForm;
use super::{Files, program};
use crate::gui::context::outbox::Outbox;
use crate::gui::style::theme;
use crate::gui::texts::names;
use crate::gui::widgets::button::{self, Button};
use crate::gui::widgets::controls;

/// What the user is typing. It becomes a change when the field loses the focus.
#[derive(Debug, Default)]
pub(crate) struct BoardForm {
    /// The board for which the form was filled; `None` if the files must be read again.
    board: Option<HostName>,
    title: String,
    /// The sensors of each program.
    sensors: Vec<(NodeName, SensorForm)>,
    /// The sensors of the other boards, each as (board, name), and whether this board shows them.
    shown: Vec<(SensorId, bool)>,
    /// The tables in `scenario.toml` of the board's programs that run a command or have no sensors.
    programs: Vec<toml::Table>,
    /// The command that is to replace one of its built-in programs.
    command: String,
}

impl BoardForm {
    /// Lets the next frame read the files again.
    pub(crate) fn forget(&mut self) {
        self.board = None;
    }

    /// Shows the form. Returns why a change is not possible, or the name of a new bridge.
    pub(crate) fn show(
        &mut self,
        ui: &mut Ui,
        snapshot: &Snapshot,
        host: &HostView,
        files: &mut Files,
        outbox: &Outbox,
    ) -> Result<Option<BridgeName>, String> {
        self.read(host, files);
        let mut result = Ok(None);
        let board = host.name.as_str();
        ui.horizontal_wrapped(|ui| {
            if field(ui, &mut self.title, 140.0, "", &format!("Title of {}", host.title)) {
                let what = format!("Renamed {} to {}", host.title, self.title);
                let title = &self.title;
                result = files
                    .change(&what, outbox, |folder| folder.rename_board(board, title))
                    .map(|()| None);
            }
            if host.broker().is_some() {
                bridge_menu(ui, snapshot, host, files, outbox, &mut result);
            }
            let hint = "Copy this board as text. Ctrl+V on the map adds the copy.";
            let copy = Button::quiet("Copy").of(&host.title).hint(hint);
            if let Err(why) = copy.copies(ui, || files.source.folder.copy_board(board)) {
                result = Err(why);
            }
            if Button::symbol(Icon::Trash2, "Delete").of(&host.title).clicked(ui) {
                let what = format!("Deleted {}", host.title);
                result =
                    files.change(&what, outbox, |folder| folder.remove_board(board)).map(|()| None);
            }
        });
        for (name, form) in &mut self.sensors {
            let Some((_, program)) = snapshot.program(name) else { continue };
            let title = names::part(&snapshot.system, name.as_str());
            ui.label(theme::bold(&title));
            form.show(ui, program, &title, files, outbox);
        }
        if host.broker().is_some() && self.choose_shown(ui, snapshot) {
            let shown = self.shown.iter().filter(|(_, is_shown)| *is_shown);
            let wanted = shown.map(|(id, _)| id.clone()).collect();
            let what = format!("Changed which sensors {} shows", host.title);
            let changed = files.change(&what, outbox, |folder| folder.show_sensors(board, &wanted));
            result = changed.map(|()| None);
        }
        let programs: Vec<_> = host.programs().collect();
        result = self.show_programs(ui, snapshot, &programs, files, outbox).and(result);
        // After a refused change, the fields return to what the files have.
        if result.is_err() {
            self.forget();
        }
        result
    }

    /// Shows only the part of the form that is about these programs of the board.
    pub(super) fn show_programs(
        &mut self,
        ui: &mut Ui,
        snapshot: &Snapshot,
        programs: &[&ProgramView],
        files: &mut Files,
        outbox: &Outbox,
    ) -> Result<(), String> {
        let mut result = Ok(());
        for keys in &self.programs {
            let name = program::name(keys);
            if programs.iter().all(|program| program.name.as_str() != name) {
                continue;
            }
            for (key, value) in program::show(ui, keys) {
                result =
                    files.change(&format!("Changed {}", names::in_words(name)), outbox, |folder| {
                        program::check(key, &value)?;
                        folder.set_program_key(name, key, value)
                    });
            }
        }
        self.offer_command(ui, snapshot, programs, files, outbox).unwrap_or(result)
    }

    /// A field for a command, and a button for each built-in program that it can replace. Returns the result of a change.
    fn offer_command(
        &mut self,
        ui: &mut Ui,
        snapshot: &Snapshot,
        programs: &[&ProgramView],
        files: &mut Files,
        outbox: &Outbox,
    ) -> Option<Result<(), String>> {
        let programs: Vec<_> =
            programs.iter().filter(|program| program.setup.is_built_in()).collect();
        if programs.is_empty() || snapshot.lab.live.is_none() {
            return None;
        }
        let shown = CollapsingHeader::new("Use your own program").show(ui, |ui| {
            let text = "It gets the broker's address in MQTT_HOST and MQTT_PORT, \
                        and each click on its standard input.";
            controls::remark(ui, text);
            let label = "Command of your own program";
            controls::field(ui, &mut self.command, 260.0, "python3 card1.py", label);
            let mut clicked = None;
            ui.horizontal_wrapped(|ui| {
                for program in &programs {
                    let title = names::part(&snapshot.system, program.name.as_str());
                    if Button::new(format!("Replace {title}")).clicked(ui) {
                        clicked = Some((&program.name, title));
                    }
                }
            });
            clicked
        });
        let (program, title) = shown.body_returned??;
        Some(files.change(&format!("Replaced {title} by your own program"), outbox, |folder| {
            folder.replace_by_command(program.as_str(), &command::words(&self.command)?)
        }))
    }

    /// A box for each sensor of the other boards. Returns whether one was clicked.
    fn choose_shown(&mut self, ui: &mut Ui, snapshot: &Snapshot) -> bool {
        if self.shown.is_empty() {
            return false;
        }
        let mut is_changed = false;
        CollapsingHeader::new("Shows values of")
            .id_salt(&self.board)
            .default_open(self.sensors.is_empty())
            .show(ui, |ui| {
                for sensors in
                    self.shown.chunk_by_mut(|((one, _), _), ((other, _), _)| one == other)
                {
                    let ((board, _), _) = &sensors[0];
                    let host = snapshot.hosts.iter().find(|host| host.name.as_str() == board);
                    let title = host.map_or("", |host| &host.title);
                    ui.horizontal_wrapped(|ui| {
                        ui.label(format!("{title}:"));
                        for ((_, name), is_shown) in sensors {
                            let choice = ui.checkbox(is_shown, &*name);
                            choice.widget_info(|| {
                                WidgetInfo::selected(
                                    Role::CheckBox,
                                    true,
                                    *is_shown,
                                    format!("Show {name} of {title}"),
                                )
                            });
                            is_changed |= choice.changed();
                        }
                    });
                }
            });
        is_changed
    }

    /// Fills the form from the files, unless it has this board already.
    pub(super) fn read(&mut self, host: &HostView, files: &Files) {
        if self.board.as_ref() == Some(&host.name) {
            return;
        }
        self.board = Some(host.name.clone());
        self.title.clone_from(&host.title);
        // The sensors of the dual board are edited only in the inspectors of their monitors.
        let programs =
            host.programs().filter(|program| !preset::is_preset(program.setup.kind.name));
        let forms = programs
            .filter_map(|program| Some((program.name.clone(), SensorForm::read(program, files)?)));
        self.sensors = forms.collect();
        self.programs = files.source.folder.program_keys();
        self.programs.retain(|keys| {
            host.programs().any(|view| {
                view.name.as_str() == program::name(keys)
                    && (view.setup.facts.sensors.is_empty() || view.setup.command().is_some())
            })
        });
        self.shown = files.source.folder.shown_sensors(host.name.as_str());
    }
}

/// Shows the menu *Bridge to…* with the other boards. A click adds a bridge, and sets `result`.
fn bridge_menu(
    ui: &mut Ui,
    snapshot: &Snapshot,
    host: &HostView,
    files: &mut Files,
    outbox: &Outbox,
    result: &mut Result<Option<BridgeName>, String>,
) {
    let hint = "This board's broker connects to the other one. \
                On the map: drag from \"Bridge\" to the other board.";
    button::menu(&Button::new("Bridge to…").hint(hint).show(ui), 220.0, |ui| {
        let others = snapshot.hosts.iter().filter(|other| other.name != host.name);
        for other in others.filter(|other| other.broker().is_some()) {
            if Button::item(&other.title).clicked(ui) {
                *result = add_bridge(snapshot, &host.name, &other.name, files, outbox).map(Some);
            }
        }
    });
}

/// Adds a bridge that takes what the first board publishes to the other one. Returns its name.
pub(crate) fn add_bridge(
    snapshot: &Snapshot,
    from: &HostName,
    to: &HostName,
    files: &mut Files,
    outbox: &Outbox,
) -> Result<BridgeName, String> {
    let login = snapshot.system.known_login(to);
    let title = |name: &HostName| {
        let host = snapshot.hosts.iter().find(|host| host.name == *name);
        host.map_or_else(|| name.to_string(), |host| host.title.clone())
    };
    let what = format!("Added a bridge from {} to {}", title(from), title(to));
    let edit = |folder: &mut Folder| folder.add_bridge(from.as_str(), to.as_str(), login);
    files.change(&what, outbox, edit).map(|name| BridgeName::new(&name))
}

/// A field of one line. Returns whether the user has changed it and left it, with Enter or otherwise.
pub(crate) fn field(ui: &mut Ui, text: &mut String, width: f32, hint: &str, label: &str) -> bool {
    let shown = text.clone();
    let edit = controls::field(ui, text, width, hint, label);
    // egui keeps the text from before the first keystroke, for Escape and for the comparison.
    let before = edit.id.with("text before");
    if edit.changed() {
        ui.data_mut(|data| {
            data.get_temp_mut_or(before, shown);
        });
    }
    if !edit.lost_focus() {
        return false;
    }
    let old = ui.data_mut(|data| data.remove_temp::<String>(before));
    if ui.input(|input| input.key_pressed(Key::Escape)) {
        if let Some(old) = old {
            *text = old;
        }
        return false;
    }
    old.is_some_and(|old| old != *text)
}
