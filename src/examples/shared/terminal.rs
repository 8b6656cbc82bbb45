//! Clicks from the standard input: a sensor's number, or a line such as `{"sensor_2": false}`.

use std::io::{self, BufRead};

use crate::{Board, Click, Event, States};

/// Says why there is no window, and what the user can do instead.
pub fn explain(error: &eframe::Error, own_sensors: &[u8]) {
    eprintln!("No window can be opened, so this runs in the terminal ({error}).");
    if !own_sensors.is_empty() {
        eprintln!("To toggle a sensor, type one of {own_sensors:?} and Enter. Ctrl+C quits.");
    }
}

/// Sends a click for each line, until the input ends.
pub fn read_clicks(board: &Board) {
    let own_sensors = board.program.sensors;
    for line in io::stdin().lock().split(b'\n').map_while(Result::ok) {
        match parse_click(&line, own_sensors) {
            Some(click) => board.send(Event::Click(click)),
            None => {
                eprintln!("Ignored a line: this program can toggle the sensors {own_sensors:?}.")
            }
        }
    }
}

fn parse_click(line: &[u8], own_sensors: &[u8]) -> Option<Click> {
    if let Ok(sensor) = String::from_utf8_lossy(line).trim().parse() {
        return own_sensors.contains(&sensor).then_some(Click::Toggle(sensor));
    }
    let wanted = States::from_json(line).ok()?;
    for &sensor in own_sensors {
        if let Some(is_ok) = wanted.get(sensor) {
            return Some(Click::Set(sensor, is_ok));
        }
    }
    None
}
