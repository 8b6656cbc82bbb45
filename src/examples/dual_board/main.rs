//! The whole dual board in one app: two brokers, their bridge, and the three programs.
//!
//! `cargo run --example dual_board [CONFIG]`. Without CONFIG, it reads `mosquitto_bridge.conf`.

mod bridge;
#[path = "../card1_monitor.rs"]
#[expect(dead_code, reason = "its `main` runs it alone")]
mod card1_monitor;
#[path = "../card2_monitor.rs"]
#[expect(dead_code, reason = "its `main` runs it alone")]
mod card2_monitor;
mod config;
mod disk;
#[path = "../global_display.rs"]
#[expect(dead_code, reason = "its `main` runs it alone")]
mod global_display;
mod log;
mod simulator;
mod windows;

use std::io::BufRead;
use std::path::PathBuf;
use std::{env, io};

use egui::Context;
use shared::{Board, Outcome};

use bridge::Bridge;
use config::Config;
use simulator::{Order, Simulator};

const DEFAULT_CONFIG: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/mosquitto_bridge.conf");
const HELP: &str = "Type a sensor's number, cut, mend, reset, quit, stop PROGRAM or start PROGRAM. \
                    The programs are card1_monitor, card2_monitor and global_display.";

fn main() {
    shared::end_at_any_panic();
    if let Err(error) = run() {
        shared::fail(error);
    }
}

fn run() -> Outcome {
    let path = PathBuf::from(env::args_os().nth(1).unwrap_or(DEFAULT_CONFIG.into()));
    if env::args_os().len() > 2 || path.to_string_lossy().starts_with('-') {
        return Err("the only argument is a config file: dual_board [CONFIG]".into());
    }
    let config = Config::read(&path)?;
    let [port1, port2] = config.ports;
    let context = Context::default();
    let boards = [
        Board::new(card1_monitor::PROGRAM, "127.0.0.1", port1, context.clone()),
        Board::new(card2_monitor::PROGRAM, "127.0.0.1", port2, context.clone()),
        Board::new(global_display::PROGRAM, "127.0.0.1", port2, context.clone()),
    ];
    let bridge = Bridge::new(config.clone(), context.clone());
    let log = bridge.log.clone();
    let simulator = Simulator::new(config.ports, &path, bridge, &boards)?;

    // The simulator has a thread of its own, so no window ever waits for a broker.
    let (orders, receiver) = crossbeam_channel::unbounded();
    let simulator_thread = shared::spawn(move || simulator.run(&receiver));
    if let Err(error) = windows::open(config, log, &boards, orders.clone(), context) {
        eprintln!("No window can be opened, so this runs in the terminal ({error}).\n{HELP}");
        for line in io::stdin().lock().split(b'\n') {
            match parse_order(&String::from_utf8_lossy(&line?), &boards) {
                Some(order) => orders.send(order)?,
                None => eprintln!("{HELP}"),
            }
        }
        // The input has ended, but the simulator goes on.
    } else {
        orders.send(Order::Quit)?;
    }
    simulator_thread.join().expect("a panic ends the process");
    Ok(())
}

fn parse_order(line: &str, boards: &[Board]) -> Option<Order> {
    let named = |id| boards.iter().position(|board| board.program.id == id);
    match line.to_lowercase().split_whitespace().collect::<Vec<_>>()[..] {
        ["cut"] => Some(Order::Cut),
        ["mend"] => Some(Order::Mend),
        ["reset"] => Some(Order::Reset),
        ["quit"] => Some(Order::Quit),
        ["stop", id] => Some(Order::Stop { index: named(id)? }),
        ["start", id] => Some(Order::Start { index: named(id)? }),
        [number] => {
            let sensor = number.parse().ok()?;
            let index = boards.iter().position(|board| board.program.sensors.contains(&sensor))?;
            Some(Order::Toggle { index, sensor })
        }
        _ => None,
    }
}
