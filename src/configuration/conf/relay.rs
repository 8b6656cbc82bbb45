//! Checks whether a relay can run a bridge of a config file. It supports only a part of the options
//! of a `connection` section.

use twinboard_messaging::broker::settings::{BridgeSettings, StartType};
use twinboard_messaging::mqtt::Direction;
use twinboard_messaging::mqtt::packet::ProtocolLevel;

use super::compatibility::alternatives;
use super::mosquitto::line_numbers::BridgeLineNumbers;
use super::mosquitto::parse_lines;
use super::{ConfText, Engine, Mistake, MistakeKind, rumqttd};

/// Whether a relay supports this option with the value that it has in `bridge`.
fn supports(option: &str, bridge: &BridgeSettings) -> bool {
    match option {
        "connection"
        | "topic"
        | "try_private"
        | "cleansession"
        | "local_cleansession"
        | "local_clientid"
        | "remote_clientid"
        | "remote_username"
        | "remote_password"
        | "keepalive_interval"
        | "restart_timeout"
        | "notifications"
        | "notifications_local_only"
        | "notification_topic"
        | "bridge_outgoing_retain"
        | "bridge_attempt_unsubscribe" => true,
        "address" | "round_robin" => bridge.addresses.len() == 1,
        "bridge_protocol_version" => bridge.level == ProtocolLevel::V311,
        "start_type" => bridge.start == StartType::Automatic,
        "peer" => !bridge.peer,
        _ => false,
    }
}

/// The lines of a bridge with which a relay cannot run.
///
/// `local` and `remote` are the engines at its two ends; `remote` is none for a broker outside the
/// system. `allows_anonymous` says whether the local broker accepts anonymous clients.
pub(crate) fn check(
    conf: &ConfText,
    bridge: &BridgeSettings,
    lines: &BridgeLineNumbers,
    local: &Engine,
    remote: Option<&Engine>,
    allows_anonymous: bool,
) -> Vec<Mistake> {
    let mut found = Vec::new();
    for (option, line) in lines.options.iter().filter(|(option, _)| !supports(option, bridge)) {
        let what = match *option {
            "address" => "supports only one `address`".to_owned(),
            "bridge_protocol_version" => {
                "supports only `bridge_protocol_version mqttv311`".to_owned()
            }
            "start_type" => "supports only `start_type automatic`".to_owned(),
            _ => format!("does not support `{option}`"),
        };
        found.push((*line, what));
    }
    if *local == Engine::Mosquitto && !allows_anonymous {
        found.push((lines.connection, "needs `allow_anonymous true` at this mosquitto".to_owned()));
    }
    if *local == Engine::Rumqttd {
        found.extend(check_rumqttd_end(bridge, lines, End::Local));
    }
    if remote == Some(&Engine::Rumqttd) {
        found.extend(check_rumqttd_end(bridge, lines, End::Remote));
    }
    found.sort();
    let mistakes = found.into_iter().map(|(number, what)| {
        let what = format!("with rumqttd, Twinboard runs this bridge as a relay, which {what}");
        let mistake =
            Mistake::new(what).with_help(alternatives(conf)).with_kind(MistakeKind::Unsupported);
        match parse_lines(&conf.text).find(|line| line.number == number) {
            Some(line) => conf.mistake(&line, mistake),
            None => mistake,
        }
    });
    mistakes.collect()
}

/// One of the two brokers of a bridge. The local one has the `connection` section.
#[derive(Clone, Copy, PartialEq, Eq)]
enum End {
    Local,
    Remote,
}

/// What rumqttd would refuse of the relay's client at this end. Each entry has a line number, and
/// words that follow "a relay, which".
fn check_rumqttd_end(
    bridge: &BridgeSettings,
    lines: &BridgeLineNumbers,
    end: End,
) -> Vec<(usize, String)> {
    // The client at the local broker subscribes to what goes out, and the other to what comes in.
    let (direction, option, id) = match end {
        End::Local => (Direction::Out, "local_clientid", &bridge.local_clientid),
        End::Remote => (Direction::In, "remote_clientid", &bridge.remote_clientid),
    };
    let mut found = Vec::new();
    if rumqttd::check_client_id(id.as_str()).is_err() {
        found.push((
            lines.line_or_start(option),
            format!("needs a `{option}` without +, $, # and /"),
        ));
    }
    let notifies = bridge.notifications && (end == End::Local || !bridge.notifications_local_only);
    if notifies && rumqttd::check_topic(bridge.notification_topic().as_str()).is_err() {
        let what = "needs a `notification_topic` whose first character is ASCII";
        found.push((lines.line_or_start("notification_topic"), what.to_owned()));
    }
    for (index, rule) in bridge.rules.subscribing(direction) {
        if rule.filter(direction).as_str().starts_with('$') {
            let line = lines.rules.get(index).map_or(lines.connection, |rule| rule.line);
            found.push((line, "cannot subscribe to a `topic` that begins with $".to_owned()));
        }
    }
    found
}

/// Comments out the bridges that relays run, so that the broker does not run them as well.
/// `is_relay` gets the index of a bridge.
#[cfg(feature = "live")]
pub fn without_relays(conf: &ConfText, is_relay: impl Fn(usize) -> bool) -> ConfText {
    use super::mosquitto::{Line, is_bridge_option};

    let mut text = String::new();
    let mut bridge = None;
    for raw in conf.text.split_inclusive('\n') {
        let option = Line::parse(0, raw.trim_end()).map_or("", |line| line.option);
        if option == "connection" {
            bridge = Some(bridge.map_or(0, |before| before + 1));
        }
        if (option == "connection" || is_bridge_option(option)) && bridge.is_some_and(&is_relay) {
            text.push_str("# Twinboard's relay has this: ");
        }
        text.push_str(raw);
    }
    ConfText { text, ..conf.clone() }
}
