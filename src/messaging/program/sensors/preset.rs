//! The kinds `card1`, `card2` and `display` are *presets*: programs with sensors whose keys have
//! defaults, which are in the TOML files beside this one. A scenario may override them.

use toml::{Table, Value};

use super::{CARD1, CARD2, DISPLAY};

/// On this topic, card 1 writes null for an own sensor whose state it does not know yet.
pub(super) const CARD1_TOPIC: &str = "sensors/card1";

/// The default keys of a preset, as TOML. `None` for any other kind.
pub fn text_of(kind: &str) -> Option<&'static str> {
    let all = [
        (CARD1.name, include_str!("card1.toml")),
        (CARD2.name, include_str!("card2.toml")),
        (DISPLAY.name, include_str!("display.toml")),
    ];
    all.into_iter().find(|(name, _)| *name == kind).map(|(_, text)| text)
}

pub fn is_preset(kind: &str) -> bool {
    text_of(kind).is_some()
}

/// The default keys of a kind. If a scenario has its own `sensors`, each default topic carries all of
/// them that are like its usual ones: own sensors, those of other boards, or both.
pub fn defaults(kind: &str, sensors: Option<&Value>) -> Table {
    let mut keys: Table = text_of(kind).unwrap_or_default().parse().expect("a preset is valid");
    let (Some(sensors), Some(usual)) = (sensors, keys.get("sensors").cloned()) else { return keys };
    let topics = keys.get_mut("topics").and_then(Value::as_array_mut).into_iter().flatten();
    for names in topics.filter_map(|topic| topic.get_mut("sensors")?.as_array_mut()) {
        let listed = tables(&usual).filter(|sensor| names.contains(&sensor["name"]));
        let are_own: Vec<_> = listed.map(|sensor| !sensor.contains_key("of")).collect();
        *names = tables(sensors)
            .filter(|sensor| are_own.contains(&!sensor.contains_key("of")))
            .filter(|sensor| !sensor.contains_key("topic"))
            .filter_map(|sensor| sensor.get("name").cloned())
            .collect();
    }
    keys
}

fn tables(list: &Value) -> impl Iterator<Item = &Table> {
    list.as_array().into_iter().flatten().filter_map(Value::as_table)
}
