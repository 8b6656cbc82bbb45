//! What a program shows, and its window: a button for each own sensor, and a lamp for each other one.

use std::sync::Arc;

use egui::mutex::Mutex;
use egui::{Button, CentralPanel, Color32, Context, RichText, Sense, Ui, ViewportBuilder};

use crate::{Board, Click, Event, States};

/// The threads write here, and the window reads. Each change is also printed.
#[derive(Clone, Default)]
pub struct Screen {
    shown: Arc<Mutex<Shown>>,
    context: Context,
}

#[derive(Clone, Default)]
struct Shown {
    states: States,
    is_online: bool,
    connection: String,
    /// It stays until the states change.
    warning: String,
}

impl Screen {
    pub fn set_states(&self, states: &States) {
        let mut shown = self.shown.lock();
        if shown.states != *states {
            shown.states = states.clone();
            shown.warning.clear();
            let words = states.0.keys().map(|&sensor| format!("{sensor}: {}", states.word(sensor)));
            self.announce(&words.collect::<Vec<_>>().join("  "));
        }
    }

    pub fn set_connection(&self, is_online: bool, text: String) {
        let mut shown = self.shown.lock();
        if shown.connection != text {
            self.announce(&text);
            shown.is_online = is_online;
            shown.connection = text;
        }
    }

    pub fn set_warning(&self, text: String) {
        let mut shown = self.shown.lock();
        self.announce(&text);
        shown.warning = text;
    }

    fn announce(&self, text: &str) {
        println!("{text}");
        self.context.request_repaint();
    }
}

struct Window {
    own_sensors: &'static [u8],
    board: Board,
}

/// Shows the window until the user closes it. Fails if there is no display.
pub fn open(title: &str, own_sensors: &'static [u8], board: Board) -> eframe::Result {
    let viewport = ViewportBuilder::default().with_inner_size([400.0, 260.0]);
    let options = eframe::NativeOptions { viewport, ..Default::default() };
    let context = Some(board.screen.context.clone());
    let window = Box::new(Window { own_sensors, board });
    eframe::run_native_ext(title, options, context, Box::new(|_| Ok(window)))
}

impl eframe::App for Window {
    fn ui(&mut self, ui: &mut Ui, _frame: &mut eframe::Frame) {
        let shown = self.board.screen.shown.lock().clone();
        CentralPanel::default().show(ui, |ui| {
            let text =
                if shown.connection.is_empty() { "Connecting…" } else { &shown.connection };
            let color = if shown.is_online {
                ui.visuals().text_color()
            } else {
                ui.visuals().error_fg_color
            };
            ui.colored_label(color, text);
            ui.horizontal_wrapped(|ui| {
                for &sensor in shown.states.0.keys() {
                    self.draw_sensor(ui, sensor, &shown.states);
                }
            });
            ui.colored_label(ui.visuals().warn_fg_color, &shown.warning);
        });
    }
}

impl Window {
    fn draw_sensor(&self, ui: &mut Ui, sensor: u8, states: &States) {
        let color = match states.get(sensor) {
            Some(true) => Color32::LIGHT_GREEN,
            Some(false) => Color32::from_rgb(240, 90, 80),
            None => Color32::LIGHT_GRAY,
        };
        let text = RichText::new(format!("Sensor {sensor}\n{}", states.word(sensor)));
        let mut tile = Button::new(text.size(20.0).color(Color32::BLACK)).fill(color);
        if self.own_sensors.contains(&sensor) {
            tile = tile.corner_radius(16);
        } else {
            // A lamp is square, and cannot be clicked.
            tile = tile.corner_radius(0).sense(Sense::hover());
        }
        if ui.add_sized([120.0, 80.0], tile).clicked() {
            self.board.send(Event::Click(Click::Toggle(sensor)));
        }
    }
}
