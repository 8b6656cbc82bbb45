//! A window for each program, and the bridge's window. Closing that one ends the app.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

use crossbeam_channel::Sender;
use egui::{Button, CentralPanel, Context, ScrollArea, Ui, ViewportId};
use egui::{Label, mutex::Mutex};
use shared::Board;
use shared::window::{self, Status};
use shared::workarounds::show_window;

use crate::config::{Config, Side};
use crate::log::{List, Log};
use crate::simulator::Order;

struct BridgeWindow {
    config: Config,
    log: Arc<Mutex<Log>>,
    programs: Vec<Arc<ProgramWindow>>,
    orders: Sender<Order>,
}

struct ProgramWindow {
    index: usize,
    board: Board,
    is_open: AtomicBool,
    orders: Sender<Order>,
}

pub fn open(
    config: Config,
    log: Arc<Mutex<Log>>,
    boards: &[Board],
    orders: Sender<Order>,
    context: Context,
) -> eframe::Result {
    let programs = boards.iter().cloned().enumerate().map(|(index, board)| {
        Arc::new(ProgramWindow { index, board, is_open: true.into(), orders: orders.clone() })
    });
    let app = BridgeWindow { config, log, programs: programs.collect(), orders };
    let viewport = window::viewport("Bridge").with_position([20.0, 410.0]);
    window::run(viewport.with_inner_size([1320.0, 260.0]), context, app)
}

impl eframe::App for BridgeWindow {
    fn ui(&mut self, ui: &mut Ui, _frame: &mut eframe::Frame) {
        CentralPanel::default().show(ui, |ui| self.draw(ui));
        for window in &self.programs {
            if window.is_open.load(SeqCst) {
                let program = window.board.program;
                let left = 20.0 + 445.0 * window.index as f32;
                let viewport = window::viewport(program.title).with_position([left, 35.0]);
                let window = Arc::clone(window);
                show_window(ui.ctx(), program.window_id(), viewport, move |ui| {
                    CentralPanel::default().show(ui, |ui| window.draw(ui));
                });
            }
        }
    }
}

impl BridgeWindow {
    fn draw(&self, ui: &mut Ui) {
        let log = self.log.lock();
        ui.horizontal(|ui| {
            if log.is_cut {
                order_button(ui, "Mend", Order::Mend, &self.orders);
                ui.heading(egui::RichText::new("Bridge: cut").color(ui.visuals().warn_fg_color));
            } else {
                order_button(ui, "Cut", Order::Cut, &self.orders);
                ui.heading("Bridge: connected");
            }
            ui.with_layout(egui::Layout::right_to_left(egui::Align::Center), |ui| {
                let is_reset = order_button(ui, "Reset", Order::Reset, &self.orders);
                for window in self.programs.iter().filter(|window| !window.is_open.load(SeqCst)) {
                    let text = format!("Start {}", window.board.program.title);
                    let start = Order::Start { index: window.index };
                    if order_button(ui, &text, start, &self.orders) || is_reset {
                        window.is_open.store(true, SeqCst);
                    }
                }
            });
        });
        for rule in &self.config.rules {
            let direction = if rule.from == Side::Broker1 { "in" } else { "out" };
            let (from, to, qos) = (rule.from, rule.from.other(), rule.qos as u8);
            ui.label(format!("{} {direction}: from {from} to {to}, with QoS {qos}", rule.pattern));
        }
        if !self.config.ignored.is_empty() {
            let text = format!("Ignored these lines of the config file: {:?}", self.config.ignored);
            ui.colored_label(ui.visuals().warn_fg_color, text);
        }
        ui.separator();
        let mut lists = vec![("Waiting", &log.waiting), ("Crossed", &log.crossed)];
        if log.lost.count > 0 {
            lists.push(("Lost", &log.lost));
        }
        ui.columns(lists.len(), |columns| {
            for (ui, (title, list)) in columns.iter_mut().zip(lists) {
                draw_list(ui, title, list);
            }
        });
    }
}

fn draw_list(ui: &mut Ui, title: &str, list: &List) {
    ui.heading(format!("{title}: {}", list.count));
    ScrollArea::vertical().id_salt(title).auto_shrink(false).stick_to_bottom(true).show(ui, |ui| {
        for line in &list.lines {
            ui.add(Label::new(line).truncate());
        }
    });
}

impl ProgramWindow {
    fn draw(&self, ui: &mut Ui) {
        let index = self.index;
        ui.horizontal(|ui| {
            if self.board.screen.lock().status == Status::Stopped {
                order_button(ui, "Start", Order::Start { index }, &self.orders);
            } else {
                order_button(ui, "Stop", Order::Stop { index }, &self.orders);
            }
            ui.heading(self.board.program.title);
        });
        window::draw(ui, &self.board);
        // Closing the window stops the program. The bridge's window then offers to start it.
        if ui.input(|input| input.viewport().close_requested()) {
            self.orders.send(Order::Stop { index }).expect("the simulator runs");
            self.is_open.store(false, SeqCst);
            ui.request_repaint_of(ViewportId::ROOT);
        }
    }
}

/// Returns whether the button was clicked, and so has given its order.
fn order_button(ui: &mut Ui, text: &str, order: Order, orders: &Sender<Order>) -> bool {
    let is_clicked = ui.add(Button::new(text).min_size([70.0, 28.0].into())).clicked();
    if is_clicked {
        orders.send(order).expect("the simulator runs");
    }
    is_clicked
}
