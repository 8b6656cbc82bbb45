//! What a program shows, and its window: a button for each own sensor, and a lamp for each other one.

use egui::{Align2, CentralPanel, Color32, Context, FontId, Sense, Ui, Vec2, vec2};
use egui::{ViewportBuilder, WidgetInfo};

use crate::{Board, Click, Event, States};

#[derive(Clone, Copy, Default, PartialEq)]
pub enum Status {
    #[default]
    Offline,
    Online,
    Stopped,
}

/// The threads write here, and the window reads.
#[derive(Clone, Default)]
pub struct Screen {
    pub states: States,
    pub status: Status,
    pub status_text: String,
    /// A line for each topic that the program has tried to restore from.
    pub restored: Vec<String>,
    /// It stays until the states change.
    pub warning: String,
}

impl Board {
    pub fn set_status(&self, status: Status, text: String) {
        if self.screen.lock().status_text != text {
            self.report(&text, |screen| {
                screen.status = status;
                screen.status_text = text.clone();
            });
        }
    }
}

pub fn viewport(title: &str) -> ViewportBuilder {
    let viewport = ViewportBuilder::default().with_title(title);
    viewport.with_inner_size([430.0, 330.0]).with_min_inner_size([300.0, 240.0])
}

/// Opens the first window, and returns when the user has closed it. Fails if there is no display.
pub fn run(viewport: ViewportBuilder, context: Context, app: impl eframe::App) -> eframe::Result {
    context.all_styles_mut(|style| {
        style.text_styles.values_mut().for_each(|font| font.size *= 1.15);
        style.visuals.override_text_color = Some(style.visuals.strong_text_color());
    });
    let options = eframe::NativeOptions { viewport, ..Default::default() };
    eframe::run_native_ext("dual_board", options, Some(context), Box::new(|_| Ok(Box::new(app))))
}

pub(crate) fn open(board: Board) -> eframe::Result {
    run(viewport(board.program.title), board.context.clone(), board)
}

impl eframe::App for Board {
    fn ui(&mut self, ui: &mut Ui, _frame: &mut eframe::Frame) {
        CentralPanel::default().show(ui, |ui| draw(ui, self));
    }
}

/// Draws the status, the sensors in rows of three, and the lines below them.
pub fn draw(ui: &mut Ui, board: &Board) {
    let screen = board.screen.lock().clone();
    if screen.status == Status::Online {
        ui.label(&screen.status_text);
    } else {
        ui.colored_label(ui.visuals().warn_fg_color, &screen.status_text);
    }
    let sensors = screen.states.sensors();
    let rows = sensors.len().div_ceil(3) as f32;
    let room = ui.available_size() - vec2(0.0, 64.0); // The lines need the rest.
    let size = vec2(room.x / 3.0, room.y / rows) - ui.spacing().item_spacing;
    for row in sensors.chunks(3) {
        ui.horizontal(|ui| {
            for &sensor in row {
                let is_button =
                    board.program.sensors.contains(&sensor) && screen.status != Status::Stopped;
                if draw_tile(ui, size.max(vec2(60.0, 50.0)), sensor, &screen.states, is_button) {
                    board.send(Event::Click(Click::Toggle(sensor)));
                }
            }
        });
    }
    for line in &screen.restored {
        ui.label(egui::RichText::new(line).size(13.5));
    }
    ui.colored_label(ui.visuals().warn_fg_color, &screen.warning);
}

/// Returns whether the tile was clicked. A button has round corners, and a lamp is square.
fn draw_tile(ui: &mut Ui, size: Vec2, sensor: u8, states: &States, is_button: bool) -> bool {
    let (fill, ink, word) = match states.get(sensor) {
        Some(true) => (Color32::from_rgb(98, 196, 102), Color32::BLACK, "OK"),
        Some(false) => (Color32::from_rgb(190, 34, 34), Color32::WHITE, "KO"),
        None => (Color32::LIGHT_GRAY, Color32::DARK_GRAY, "?"),
    };
    let name = format!("Sensor {sensor}");
    let (sense, rounding) = if is_button { (Sense::click(), 16) } else { (Sense::hover(), 0) };
    let (rect, response) = ui.allocate_exact_size(size, sense);
    // A screen reader says this.
    let spoken = format!("{name} {}", states.word(sensor));
    response.widget_info(|| WidgetInfo::labeled(egui::Role::Button, is_button, &spoken));

    let painter = ui.painter();
    painter.rect_filled(rect, rounding, fill);
    let font = FontId::proportional((size.y - 20.0).min(size.x) / 2.0);
    painter.text(rect.center() + vec2(0.0, 10.0), Align2::CENTER_CENTER, word, font, ink);
    let top = rect.center_top() + vec2(0.0, 6.0);
    painter.text(top, Align2::CENTER_TOP, name, FontId::proportional(17.0), ink);
    response.clicked()
}
