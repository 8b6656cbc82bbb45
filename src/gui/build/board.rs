//! What can be changed of a board: its title, its sensors, and where its bridges lead.

use egui::{Key, Label, RichText, Role, TextEdit, Ui, WidgetInfo};

use super::Files;
use crate::conf::Folder;
use crate::conf::edit::SensorText;
use crate::gui::outbox::Outbox;
use crate::gui::{controls, theme};
use crate::system::{BridgeName, HostName};
use crate::world::Snapshot;
use crate::world::snapshot::HostView;

/// What the user is typing. It becomes a change when the field loses the focus.
#[derive(Debug, Default)]
pub struct BoardForm {
    board: Option<HostName>,
    title: String,
    /// The sensors of each program.
    sensors: Vec<(String, Vec<SensorText>)>,
}

impl BoardForm {
    /// Lets the next frame read the files again.
    pub fn forget(&mut self) {
        self.board = None;
    }

    /// Shows the form. Returns why a change is not possible, or the name of a new bridge.
    pub fn show(
        &mut self,
        ui: &mut Ui,
        snapshot: &Snapshot,
        host: &HostView,
        files: &mut Files,
        outbox: &Outbox,
    ) -> Result<Option<BridgeName>, String> {
        if self.board.as_ref() != Some(&host.name) {
            self.read(host, files);
        }
        let mut result = Ok(None);
        let board = host.name.as_str();
        ui.horizontal_wrapped(|ui| {
            ui.label("Title");
            if field(ui, &mut self.title, 140.0, "", &format!("Title of {board}")) {
                let (what, title) =
                    (format!("Rename {} to {}", host.title, self.title), &self.title);
                result = files
                    .change(&what, outbox, |folder| folder.rename_board(board, title))
                    .map(|()| None);
            }
            if host.broker().is_some() {
                bridge_menu(ui, snapshot, host, files, outbox, &mut result);
            }
            let hint = "Copy this board as text. Ctrl+V on the map adds the copy.";
            if controls::labeled_button(ui, "Copy", board).on_hover_text(hint).clicked() {
                match files.source.folder.copy_board(board) {
                    Ok(text) => ui.ctx().copy_text(text),
                    Err(why) => result = Err(why),
                }
            }
            if controls::labeled_button(ui, "Delete", board).clicked() {
                let what = format!("Delete {}", host.title);
                result =
                    files.change(&what, outbox, |folder| folder.remove_board(board)).map(|()| None);
            }
        });
        for (program, sensors) in &mut self.sensors {
            if let Some(changed) = show_sensors(ui, program, sensors, files, outbox) {
                result = changed.map(|()| None);
            }
        }
        result
    }

    fn read(&mut self, host: &HostView, files: &Files) {
        self.board = Some(host.name.clone());
        self.title.clone_from(&host.title);
        let programs = host.programs().filter(|program| program.setup.kind.name == "sensors");
        let sensors = programs.map(|program| {
            let name = program.name.to_string();
            let sensors = files.source.folder.sensors(&name);
            (name, sensors)
        });
        self.sensors = sensors.collect();
    }
}

/// A menu with the other boards. A bridge to one of them begins here.
fn bridge_menu(
    ui: &mut Ui,
    snapshot: &Snapshot,
    host: &HostView,
    files: &mut Files,
    outbox: &Outbox,
    result: &mut Result<Option<BridgeName>, String>,
) {
    let hint = "This board's broker dials the other one. On the map: drag from \"+ Bridge\" to the other board.";
    let menu = ui.menu_button("Bridge to…", |ui| {
        let others = snapshot.hosts.iter().filter(|other| other.name != host.name);
        for other in others.filter(|other| other.broker().is_some()) {
            if ui.button(&other.title).clicked() {
                *result = add_bridge(snapshot, &host.name, &other.name, files, outbox).map(Some);
            }
        }
    });
    menu.response.on_hover_text(hint);
}

/// Adds a bridge that brings what the other board publishes. Returns its name.
pub fn add_bridge(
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
    let what = format!("Add a bridge from {} to {}", title(from), title(to));
    let edit = |folder: &mut Folder| folder.add_bridge(from.as_str(), to.as_str(), login);
    files.change(&what, outbox, edit).map(|name| BridgeName::new(&name))
}

/// Shows a row for each sensor. Returns the result of a change.
fn show_sensors(
    ui: &mut Ui,
    program: &str,
    sensors: &mut [SensorText],
    files: &mut Files,
    outbox: &Outbox,
) -> Option<Result<(), String>> {
    let mut change = None;
    ui.label(RichText::new(format!("Sensors of {program}")).strong());
    for (at, sensor) in sensors.iter_mut().enumerate() {
        let name = sensor.name.clone();
        ui.horizontal(|ui| {
            let renamed =
                field(ui, &mut sensor.name, 110.0, "name", &format!("Name of sensor {name}"));
            let hint = "shut, open - or 10 to 40";
            let label = format!("Values of sensor {name}");
            if field(ui, &mut sensor.values, 190.0, hint, &label) || renamed {
                change =
                    Some((format!("Change the sensor {}", sensor.name), at, Some(sensor.clone())));
            }
            if controls::labeled_button(ui, "Remove", &format!("sensor {name}")).clicked() {
                change = Some((format!("Remove the sensor {name}"), at, None));
            }
        });
    }
    ui.horizontal(|ui| {
        if controls::labeled_button(ui, "+ Sensor", program).clicked() {
            change = Some(("Add a sensor".to_owned(), sensors.len(), Some(SensorText::default())));
        }
        let hint = "Without values, a sensor is OK or KO.";
        ui.add(Label::new(RichText::new(hint).color(theme::palette(ui).weak)).truncate());
    });
    let (what, at, new) = change?;
    Some(files.change(&what, outbox, |folder| folder.change_sensor(program, at, new.as_ref())))
}

/// A field of one line. Returns whether the user has changed it and left it, with Enter or otherwise.
pub fn field(ui: &mut Ui, text: &mut String, width: f32, hint: &str, label: &str) -> bool {
    let before = ui.scope_id().with(("text before", label));
    let edit = ui.add(TextEdit::singleline(text).desired_width(width).hint_text(hint));
    edit.widget_info(|| WidgetInfo::labeled(Role::TextInput, true, label));
    if edit.gained_focus() {
        ui.data_mut(|data| data.insert_temp(before, text.clone()));
    }
    if !edit.lost_focus() {
        return false;
    }
    let old = ui.data_mut(|data| data.remove_temp::<String>(before));
    if ui.input(|input| input.key_pressed(Key::Escape)) {
        *text = old.unwrap_or_default();
        return false;
    }
    old.is_some_and(|old| old != *text)
}
