//! The step `set`, with values as people write them.

use std::sync::Arc;
use std::time::Duration;

use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::system::System;
use twinboard_execution::run::player::ScriptPlayer;
use twinboard_execution::world::sim::World;

/// What a sensor of the greenhouse shows after the step, or why the step is refused.
fn set(program: &str, sensor: &str, value: &str) -> Result<String, String> {
    let mut folder = Folder::builtin("greenhouse").expect("a built-in scenario");
    let text = folder.files.get_mut("scenario.toml").expect("a scenario");
    text.truncate(text.find("[[step]]").expect("a script"));
    *text +=
        &format!("[[step]]\nset = {{ program = '{program}', sensor = '{sensor}', {value} }}\n");
    let opened = folder.open("host").map_err(|error| error.to_string())?;
    let system = Arc::new(System::new("greenhouse", opened)?);
    let mut world = World::new(Arc::clone(&system), 1)?;
    world.run_until(Duration::from_secs(1));
    let mut player = ScriptPlayer::new(&mut world).expect("a world");
    player.play(system.steps.clone(), |_, _, _, failed| assert_eq!(failed, None)).expect("a world");
    let mut sensors = world.program_states().flat_map(|(_, state)| &state.own_sensors);
    Ok(sensors.find(|own| own.name.as_str() == sensor).expect("a sensor").words().to_owned())
}

#[test]
fn a_value_is_read_as_it_is_meant() {
    for (program, sensor, value, shown) in [
        ("water", "pump", "to = 'KO'", "KO"),
        ("water", "pump", "to = ' ok '", "OK"),
        ("climate", "window", "to = 'Open'", "open"),
        ("climate", "temperature", "to = '38,5'", "38.5 °C"),
        ("climate", "temperature", "to = 38", "38 °C"),
        ("climate", "temperature", "to = 'ko'", "40.0 °C"),
    ] {
        assert_eq!(set(program, sensor, value).as_deref(), Ok(shown), "{value}");
    }
}

#[test]
fn a_value_that_a_sensor_cannot_have_is_refused_with_those_that_it_can_have() {
    for (program, sensor, value, expected) in [
        ("water", "pump", "to = 3", r#""OK" or "KO""#),
        ("climate", "window", "to = 'closed'", r#""shut" or "ajar" or "open""#),
        ("climate", "window", "to = 'KO'", r#"cannot be "KO""#),
        ("climate", "temperature", "to = 41", "a number from 10 to 40"),
        ("climate", "temperature", "to = 'hot'", "a number from 10 to 40"),
    ] {
        let error = set(program, sensor, value).expect_err(value);
        assert!(error.contains("scenario.toml:") && error.contains(expected), "{error}");
    }
}
