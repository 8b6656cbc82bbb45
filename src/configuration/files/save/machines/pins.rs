//! Makes the Python script that reads a program's sensors from the pins of a Raspberry Pi.
//!
//! It is saved as an example, which runs only after the owner has copied it. So an unwired pin is
//! no sensor, and a later save does not overwrite the owner's pin numbers.

use serde_json::Value;

use crate::conf::scenario::Program;

const TEMPLATE: &str = include_str!("templates/pins.py");

/// The GPIO numbers that I2C, SPI and the serial port leave free.
const FREE_PINS: [u8; 17] = [17, 27, 22, 23, 24, 25, 5, 6, 16, 26, 12, 13, 19, 20, 21, 18, 4];

#[derive(Debug)]
pub(super) struct PinScript {
    pub program: String,
    /// The key of each sensor as a quoted text, and its pin, unless the machine has none left.
    pub pins: Vec<(String, Option<u8>)>,
}

impl PinScript {
    /// `None` if the program has no sensor that a contact can stand for. `taken` counts the pins
    /// that the programs of its machine have.
    pub(super) fn of(program: &Program, taken: &mut usize) -> Option<Self> {
        let sensors = &program.setup.sensors;
        let mut pins = Vec::new();
        for sensor in sensors.iter().filter(|sensor| sensor.fits_pin()) {
            // A string of JSON is also one of Python.
            let key = Value::from(sensor.key_in_lines(sensors)).to_string();
            pins.push((key, FREE_PINS.get(*taken).copied()));
            *taken += 1;
        }
        if pins.is_empty() { None } else { Some(Self { program: program.name.clone(), pins }) }
    }

    /// Its path in the machine's folder.
    pub(super) fn path(&self) -> String {
        format!("pins/{}.example.py", self.program)
    }

    pub(super) fn text(&self) -> String {
        let lines = self.pins.iter().map(|(key, pin)| match pin {
            Some(pin) => format!("    {key}: {pin},\n"),
            None => format!("    {key}: None,\n"),
        });
        TEMPLATE.replacen("= {}", &format!("= {{\n{}}}", lines.collect::<String>()), 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::conf::scenario::Scenario;
    use crate::files::folder::Folder;

    #[test]
    fn only_sensors_with_two_states_get_pins_as_long_as_there_are_any() {
        let text = r#"
            title = "Hut"
            [[board]]
            name = "hut"
            conf = "hut.conf"
            [[board.program]]
            name = "card"
            kind = "sensors"
            topics = [{ topic = "t", publish = true }]
            sensors = [
                { name = "pump", key = 'a"b' },
                { name = "air", range = [0, 40] },
                { name = "blinker", every = 5 },
                { name = "door", values = ["shut", "open"], ok = ["shut"] },
                { name = "mode", values = ["day", "night"] },
                { name = "fan" },
            ]"#;
        let scenario = Scenario::parse("scenario.toml", text).expect("a scenario");
        let script = PinScript::of(&scenario.boards[0].programs[0], &mut 15).expect("a script");
        let expected = r#"= {
    "a\"b": 18,
    "door": 4,
    "fan": None,
}"#;
        assert!(script.text().contains(expected), "{}", script.text());
    }

    #[test]
    fn programs_on_one_machine_get_different_pins() {
        for (second, pin) in [("two.local", 17), ("one.local:1884", 23)] {
            let mut folder = Folder::builtin("dual-board").expect("a built-in scenario");
            folder.set_machine("board1", "one.local").expect("a board");
            folder.set_machine("board2", second).expect("a board");
            let files = folder.machine_files();
            let script = &files["machines/board2/pins/card2_monitor.example.py"];
            assert!(script.contains(&format!("{{\n    \"sensor_4\": {pin},")), "{script}");
            assert_eq!(files.keys().filter(|name| name.contains("/pins/")).count(), 2);
        }
    }
}
