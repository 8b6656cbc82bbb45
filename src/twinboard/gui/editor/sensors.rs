//! The form for a program's own sensors, with a row for each. The sensors of a monitor of the dual
//! board are OK or KO, so they have only a name and an interval.

use egui::Ui;
use lucide_icons::Icon;
use twinboard_configuration::files::edit::SensorText;
use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::system::{Command, NodeName};
use twinboard_execution::world::snapshot::{ProgramView, RunState, Snapshot};
use twinboard_messaging::program::SensorName;
use twinboard_messaging::program::sensors::{SENSORS, preset};
use twinboard_messaging::text::capitalized;

use super::Files;
use super::bridge::typed;
use crate::gui::context::outbox::Outbox;
use crate::gui::style::tokens::space;
use crate::gui::widgets::button::Button;
use crate::gui::widgets::{controls, dialog};

#[derive(Debug)]
pub(super) struct SensorForm {
    is_preset: bool,
    /// The numbers that the program's sensors have had in this run.
    used_numbers: Vec<u8>,
    rows: Vec<Row>,
    /// The index of the row whose last change was refused, and why.
    refusal: Option<(usize, String)>,
}

/// A sensor as the files have it.
#[derive(Debug)]
struct Row {
    sensor: SensorText,
    unit: String,
    interval: String,
}

enum Change {
    Add,
    Remove,
    Replace(SensorText),
    SetKey(&'static str, String),
}

impl SensorForm {
    /// The form of a built-in program that has a sensor to click, or none yet.
    pub(super) fn read(program: &ProgramView, files: &Files) -> Option<Self> {
        let facts = &program.setup.facts;
        let kind = program.setup.kind.name;
        let is_preset = preset::is_preset(kind);
        let is_display = !facts.sensors.is_empty() && facts.buttons().next().is_none();
        if is_display || !(is_preset || kind == SENSORS.name) {
            return None;
        }
        let mut folder = files.source.folder.clone();
        let refusal = if is_preset { folder.write_preset_sensors().err() } else { None };
        let name = program.name.as_str();
        let keys =
            folder.sensor_keys(name, "unit").into_iter().zip(folder.sensor_keys(name, "every"));
        let rows = folder.sensors(name).into_iter().zip(keys);
        let rows: Vec<_> =
            rows.map(|(sensor, (unit, interval))| Row { sensor, unit, interval }).collect();
        let refusal = refusal.map(|why| (rows.len(), why));
        Some(Self { is_preset, used_numbers: Vec::new(), refusal, rows })
    }

    pub(super) fn with_used_numbers(self, snapshot: &Snapshot, program: &NodeName) -> Self {
        let history = &snapshot.lab.history;
        let was_used = |number: &u8| !history.sensor(program, &(*number).into()).is_empty();
        Self { used_numbers: (1..=u8::MAX).filter(was_used).collect(), ..self }
    }

    /// `title` is the program's name for people.
    pub(super) fn show(
        &mut self,
        ui: &mut Ui,
        program: &ProgramView,
        title: &str,
        files: &mut Files,
        outbox: &Outbox,
    ) {
        let mut changes = Vec::new();
        for at in 0..=self.rows.len() {
            let shown = ui.push_id((&program.name, at), |ui| {
                let change = match self.rows.get(at) {
                    Some(row) if self.is_preset => row.show_briefly(ui),
                    Some(row) => row.show(ui),
                    None => show_buttons(ui, program, title, outbox),
                };
                if let Some((_, why)) = self.refusal.as_ref().filter(|(row, _)| *row == at) {
                    dialog::error(ui, &capitalized(why));
                }
                change
            });
            changes.extend(shown.inner.map(|change| (at, change)));
        }
        if !self.is_preset {
            controls::remark(
                ui,
                "Values can be a list (shut, open) or a range (10 to 40), with a unit and an interval in seconds.",
            );
        }
        // A click on a button also leaves a field, whose row a removal would move.
        changes.sort_by_key(|(_, change)| matches!(change, Change::Remove));
        for (at, change) in changes {
            let what = match &change {
                Change::Add => "Added a sensor".to_owned(),
                Change::Remove => format!("Removed the sensor \"{}\"", self.rows[at].sensor.name),
                Change::Replace(new) if self.is_preset => {
                    format!("Renamed a sensor to \"{}\"", new.name)
                }
                Change::Replace(new) => format!("Changed the sensor \"{}\"", new.name),
                Change::SetKey(..) => {
                    format!("Changed the sensor \"{}\"", self.rows[at].sensor.name)
                }
            };
            let edit = |folder: &mut Folder| self.apply(folder, program.name.as_str(), at, &change);
            if let Err(why) = files.change(&what, outbox, edit) {
                self.refusal = Some((at, why));
                return;
            }
        }
    }

    fn apply(
        &self,
        folder: &mut Folder,
        program: &str,
        at: usize,
        change: &Change,
    ) -> Result<(), String> {
        match (change, self.is_preset) {
            (Change::Add, true) => {
                folder.add_preset_sensor(program, |number| self.used_numbers.contains(&number))
            }
            (Change::Add, false) => folder.edit_sensor(program, at, &SensorText::default()),
            (Change::Remove, true) => folder.remove_preset_sensor(program, at),
            (Change::Remove, false) => folder.change_sensor(program, at, None),
            (Change::Replace(new), true) => folder.rename_preset_sensor(program, at, &new.name),
            (Change::Replace(new), false) => folder.edit_sensor(program, at, new),
            (Change::SetKey(key, text), is_preset) => {
                if is_preset {
                    folder.write_preset_sensors()?;
                }
                folder.set_sensor_key(program, at, key, text)
            }
        }
    }
}

impl Row {
    fn show_briefly(&self, ui: &mut Ui) -> Option<Change> {
        let name = SensorName::from(self.sensor.name.as_str());
        let shown = name.label();
        let row = ui.horizontal_wrapped(|ui| {
            let renamed = self.name_field(ui, &shown, 104.0);
            controls::remark(ui, "changes every");
            let interval = if self.interval.is_empty() {
                String::new()
            } else {
                format!("{} s", self.interval)
            };
            let interval = self.field(ui, &interval, 76.0, "seconds", "Interval");
            let removed = self.remove_button(ui);
            removed.or(renamed).or(interval.map(|text| Change::SetKey("every", text)))
        });
        row.inner
    }

    fn show(&self, ui: &mut Ui) -> Option<Change> {
        let first = ui.horizontal_wrapped(|ui| {
            let renamed = self.name_field(ui, &self.sensor.name, 84.0);
            let values = self.field(ui, &self.sensor.values, 140.0, "OK or KO", "Values");
            let values =
                values.map(|values| Change::Replace(SensorText { values, ..self.sensor.clone() }));
            self.remove_button(ui).or(renamed).or(values)
        });
        let second = ui.horizontal(|ui| {
            ui.add_space(space::XL);
            let unit = self.field(ui, &self.unit, 84.0, "unit", "Unit");
            let interval = self.field(ui, &self.interval, 84.0, "every", "Interval");
            unit.map(|text| Change::SetKey("unit", text))
                .or(interval.map(|text| Change::SetKey("every", text)))
        });
        first.inner.or(second.inner)
    }

    fn field(&self, ui: &mut Ui, old: &str, width: f32, hint: &str, label: &str) -> Option<String> {
        typed(ui, old, width, hint, &format!("{label} of sensor {}", self.sensor.name))
    }

    fn name_field(&self, ui: &mut Ui, shown: &str, width: f32) -> Option<Change> {
        let name = self.field(ui, shown, width, "name", "Name")?;
        Some(Change::Replace(SensorText { name, ..self.sensor.clone() }))
    }

    fn remove_button(&self, ui: &mut Ui) -> Option<Change> {
        let button =
            Button::symbol(Icon::Trash2, "Remove").of(&format!("sensor {}", self.sensor.name));
        button.clicked(ui).then_some(Change::Remove)
    }
}

fn show_buttons(
    ui: &mut Ui,
    program: &ProgramView,
    title: &str,
    outbox: &Outbox,
) -> Option<Change> {
    let row = ui.horizontal_wrapped(|ui| {
        let adds =
            Button::new("Add sensor").icon(Icon::Plus).of(&format!("to {title}")).clicked(ui);
        let button = Button::new("Set all to OK").of(&format!("on {title}"));
        if button.enabled(program.run == RunState::Running).clicked(ui) {
            for sensor in program.state.own_sensors.iter().filter(|it| it.state != Some(true)) {
                outbox.send(Command::Set {
                    program: program.name.clone(),
                    sensor: sensor.name.clone(),
                    value: true.into(),
                });
            }
        }
        adds.then_some(Change::Add)
    });
    row.inner
}
