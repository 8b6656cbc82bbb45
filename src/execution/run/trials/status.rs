//! Recognizes a *status*: a message with which a program says that it is online, such as `Online`
//! on `tele/plug/LWT`. MQTT does not mark such messages, so this file knows the usual conventions.
//!
//! `twinboard test` uses it to warn of a program that has a status but no will, and so seems to be
//! online after it was killed.

use serde_json::Value;
use twinboard_messaging::mqtt::Topic;

/// These payloads mean "online" on any topic.
const ONLINE: [&str; 4] = ["online", "connected", "alive", "available"];
/// A will with one of these words says that its client is gone.
const OFFLINE: [&str; 5] = ["offline", "disconnected", "unavailable", "lost", "dead"];
/// These names of a topic's last level or of a JSON key are only used for a status.
const STATUS_NAMES: [&str; 8] =
    ["lwt", "will", "lastwill", "last_will", "availability", "avail", "avty", "liveness"];
/// These payloads mean "online" under a name from [`STATUS_NAMES`] or [`ONLINE`].
const YES: [&str; 5] = ["true", "1", "on", "yes", "ok"];
/// These payloads mean "online" under those names, under `status`, and under Homie's `$state`.
const RUNNING: [&str; 4] = ["ready", "running", "up", "started"];

/// Whether a retained message follows one of the usual conventions for a status.
pub(super) fn says_online(topic: &Topic, payload: &[u8]) -> bool {
    if let Ok(Value::Object(fields)) = serde_json::from_slice(payload) {
        return fields.iter().any(|(key, value)| {
            let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
            let is_about_program = is_status_name(key) || is_one_of(key, &["state"]);
            is_about_program && is_online_under(key, &text)
        });
    }
    is_online_under(last_level(topic), String::from_utf8_lossy(payload).trim().trim_matches('"'))
}

/// Whether a will says that its client is gone. Another will, such as `OFF`, may be a state that the
/// client also has while it is connected.
pub(super) fn says_offline(will: &[u8]) -> bool {
    let text = String::from_utf8_lossy(will);
    text.split(|letter: char| !letter.is_alphabetic()).any(|word| is_one_of(word, &OFFLINE))
}

/// Whether a message without the retain flag is a status. Its topic must be named like one: on a
/// topic such as `log`, "connected" is only an event.
pub(super) fn announces_online(topic: &Topic, payload: &[u8]) -> bool {
    let name = last_level(topic);
    (is_status_name(name) || is_one_of(name, &["state"])) && says_online(topic, payload)
}

fn is_online_under(name: &str, text: &str) -> bool {
    let is_flag =
        is_one_of(name, &STATUS_NAMES) || is_one_of(name.trim_start_matches('$'), &ONLINE);
    let is_mqtt_smarthome = (name, text) == ("connected", "2");
    is_one_of(text, &ONLINE)
        || is_mqtt_smarthome
        || is_flag && is_one_of(text, &YES)
        || is_status_name(name) && is_one_of(text, &RUNNING)
}

fn is_status_name(name: &str) -> bool {
    is_one_of(name, &STATUS_NAMES)
        || is_one_of(name.trim_start_matches('$'), &ONLINE)
        || is_one_of(name, &["status", "$state"])
}

fn last_level(topic: &Topic) -> &str {
    topic.levels().last().unwrap_or_default()
}

fn is_one_of(text: &str, words: &[&str]) -> bool {
    words.iter().any(|word| text.trim().eq_ignore_ascii_case(word))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The conventions are those of Tasmota, Homie 2 and 4, mqtt-smarthome, Zigbee2MQTT and Shelly.
    #[test]
    fn a_status_is_told_from_a_state() {
        // The last two columns say whether it is a status with the retain flag, and without it.
        for (topic, payload, if_retained, if_not_retained) in [
            ("tele/plug/LWT", "Online", true, true),
            ("desk/lwt", "ON", true, true),
            ("homie/fan/$state", "ready", true, true),
            ("homie/fan/$online", "true", true, true),
            ("hue/connected", "2", true, true),
            ("zigbee2mqtt/bridge/state", r#"{"state":"online"}"#, true, true),
            ("shellies/plug/online", "true", true, true),
            ("backup/status", "running", true, true),
            ("backup", r#"{"status":"up","since":5}"#, true, false),
            ("pump/log", "connected", true, false),
            ("lamp/state", "ON", false, false),
            ("lamp/status", "ON", false, false),
            ("lamp/status", r#"{"state":"ON","wifi":"connected"}"#, false, false),
            ("washer/state", "running", false, false),
            ("parking/available", "2", false, false),
            ("desk/lwt", "OFF", false, false),
        ] {
            let name = Topic::parse(topic).expect("a topic");
            let found = [says_online, announces_online].map(|test| test(&name, payload.as_bytes()));
            assert_eq!(found, [if_retained, if_not_retained], "{topic} {payload}");
        }
    }
}
