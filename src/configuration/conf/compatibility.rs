//! Checks whether an engine supports what a config file asks for.
//!
//! Every broker is described by a `mosquitto.conf`, but rumqttd, nats-server and external brokers
//! never read that file. So the user must be told before the start which lines have no effect, and
//! which bridges would be refused.

use twinboard_messaging::broker::{Access, BridgeSettings, Limits};
use twinboard_messaging::mqtt::packet::ProtocolLevel;

use crate::conf::mosquitto::options::{self, Support};
use crate::conf::mosquitto::{Config, Line, is_bridge_option, parse_lines};
use crate::conf::{ConfText, Engine, Mistake, MistakeKind};

/// The lines of a conf file that an engine does not support.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Compatibility {
    /// The board cannot run with these.
    pub mistakes: Vec<Mistake>,
    /// The board runs, but does less than these lines ask for.
    pub warnings: Vec<Mistake>,
}

/// Which options Twinboard can carry over to an engine that does not read the config file.
struct Abilities {
    /// The program's name, for messages.
    name: &'static str,
    /// Options that it supports besides [`SUPPORTED`].
    supported: &'static [&'static str],
    /// Options that the engine does not support, but can run without, and what is missing then.
    degraded: &'static [(&'static str, &'static str)],
    /// Limits that the engine cannot apply, and runs without. Nothing about logins belongs here.
    ignored_limits: &'static [&'static str],
    /// Why the engine has no bridges; none if Twinboard runs them for it (see `conf/relay.rs`).
    no_bridge: Option<&'static str>,
}

const RUMQTTD: Abilities = Abilities {
    name: "rumqttd",
    supported: &[],
    degraded: &[("sys_interval", "rumqttd publishes nothing under $SYS")],
    ignored_limits: &[
        "global_max_clients",
        "global_max_connections",
        "max_connections",
        "max_inflight_bytes",
        "max_inflight_messages",
        "max_keepalive",
        "max_packet_size",
        "max_qos",
        "max_queued_bytes",
        "max_queued_messages",
        "max_subscriptions_per_client",
        "max_topic_alias",
        "max_topic_alias_broker",
        "maximum_qos",
        "memory_limit",
        "message_size_limit",
        "persistent_client_expiration",
        "queue_qos0_messages",
    ],
    // Its own bridge subscribes with packet id 0, keeps no session, and drops QoS 2.
    // [rumqttd 0.20, `link/bridge.rs`]
    no_bridge: None,
};

const NATS: Abilities = Abilities {
    name: "nats-server",
    supported: &[
        "cluster_listener",
        "cluster_node",
        "cluster_secret",
        "cluster_seeds",
        "cluster_share_sessions",
    ],
    degraded: &[("sys_interval", "nats-server publishes nothing under $SYS")],
    ignored_limits: &[],
    no_bridge: Some("nats-server has no bridges to other MQTT brokers"),
};

/// Options that these engines support, or that make no difference for clients. [`Abilities`] and
/// [`check_logins`] have the exceptions.
const SUPPORTED: &[&str] = &[
    "allow_anonymous",
    "autosave_interval",
    "autosave_on_changes",
    "bind_address",
    "connection_messages",
    "like_mosquitto",
    "listener",
    "log_dest",
    "log_timestamp",
    "log_type",
    "persistence",
    "persistence_file",
    "persistence_location",
    "pid_file",
    "port",
    "protocol",
    "retained_persistence",
    "retry_interval",
    "set_tcp_nodelay",
    "user",
];

/// Advice for a board whose engine is refused. It names those of the engines native and mosquitto
/// that can run its config file.
pub fn alternatives(conf: &ConfText) -> String {
    let is_native_able = !parse_lines(&conf.text).any(|line| needs_mosquitto(&line));
    let is_mosquitto_able = !parse_lines(&conf.text).any(|line| needs_native(&line));
    let (engines, first) = match (is_native_able, is_mosquitto_able) {
        (true, true) => ("the engines native and mosquitto support", "native"),
        (true, false) => ("the engine native supports", "native"),
        (false, true) => ("the engine mosquitto supports", "mosquitto"),
        (false, false) => return "no engine supports all options of this config file".to_owned(),
    };
    format!("{engines} it: `engine = \"{first}\"`, or `--engine BOARD={first}`")
}

/// Whether Twinboard's broker ignores or refuses this line.
fn needs_mosquitto(line: &Line<'_>) -> bool {
    let support = options::find(line.option).map(|option| option.support);
    matches!(support, Some(Support::Ignored | Support::No)) && line.value != "false"
}

/// Whether mosquitto 2.0, which many systems still install, refuses this line.
fn needs_native(line: &Line<'_>) -> bool {
    match line.option {
        "protocol" => matches!(line.value, "text" | "http_api"),
        option => options::is_own_option(option) || options::is_new_in_2_1(option),
    }
}

/// Checks a board's conf file for its engine.
pub fn check_conf(engine: &Engine, conf: &ConfText) -> Compatibility {
    match engine {
        Engine::Native | Engine::Mosquitto | Engine::Remote(_) => Compatibility::default(),
        Engine::Rumqttd => check_abilities(&RUMQTTD, conf),
        Engine::Nats => check_abilities(&NATS, conf),
    }
}

/// Handles the file's options about logins for an engine that does not read them. rumqttd and
/// nats-server accept every client, so a file that asks for less is a mistake. An external broker has
/// its own settings, which a note says. Both replace any note that clients are refused.
pub(crate) fn check_logins(
    engine: &Engine,
    conf: &ConfText,
    config: &mut Config,
) -> Option<Mistake> {
    let rules = &config.settings.access;
    let mut rules = rules.by_port.values().chain([&rules.common]);
    let mistake = match engine {
        Engine::Native | Engine::Mosquitto => return None,
        // `check_abilities` refuses `password_file` and `acl_file`.
        Engine::Rumqttd | Engine::Nats => {
            if rules.all(|access| access.allow_anonymous || access.users.is_some()) {
                return None;
            }
            let name = if *engine == Engine::Nats { NATS.name } else { RUMQTTD.name };
            let what = format!(
                "{name} accepts every client, so it does not support `allow_anonymous false`, which \
                 is the default with a listener"
            );
            let help = format!("write `allow_anonymous true`; {}", alternatives(conf));
            Mistake::new(what).with_help(help).with_kind(MistakeKind::Unsupported)
        }
        Engine::Remote(_) => {
            if rules.all(|access| *access == Access::default()) {
                return None;
            }
            let what = "an external broker ignores `allow_anonymous`, `password_file` and \
                        `acl_file` of this file: its own settings decide who can connect";
            let help = "set up the logins where that broker runs, and write only \
                        `allow_anonymous true` here";
            Mistake::misleading(what, help)
        }
    };
    config.notes.retain(|note| note.kind != MistakeKind::RefusesAll);
    let restricts = |line: &Line<'_>| match line.option {
        "allow_anonymous" | "listener_allow_anonymous" => {
            matches!(line.words().next(), Some("false" | "0"))
        }
        option => matches!(option, "password_file" | "acl_file"),
    };
    let listener = config.listeners.first().map(|listener| listener.line);
    let lines = || parse_lines(&conf.text);
    let line =
        lines().find(restricts).or_else(|| lines().find(|line| Some(line.number) == listener))?;
    let mistake = conf.mistake(&line, mistake);
    if matches!(engine, Engine::Remote(_)) {
        config.notes.push(mistake);
        return None;
    }
    Some(mistake)
}

/// Removes the limits that rumqttd ignores from `config`, so that nothing expects them to hold.
pub(crate) fn ignore_limits(engine: &Engine, config: &mut Config) {
    if *engine == Engine::Rumqttd {
        let limits = &mut config.settings.limits;
        *limits = Limits { like_mosquitto: limits.like_mosquitto, ..Limits::default() };
    }
}

/// Why a board with this engine refuses a bridge, and what to do; none if it accepts the bridge.
/// The advice fits `conf`, the file of that board.
///
/// The bridge bit turns protocol level 4 into 132. nats-server answers that it does not know this
/// level, and bridges try again without the bit. rumqttd closes the connection without an answer.
/// [rumqttd 0.20, `protocol/v4/connect.rs`]
pub fn bridge_refusal(
    engine: &Engine,
    conf: &ConfText,
    bridge: &BridgeSettings,
) -> Option<(String, String)> {
    let name = match engine {
        Engine::Rumqttd => RUMQTTD.name,
        Engine::Nats => NATS.name,
        Engine::Native | Engine::Mosquitto | Engine::Remote(_) => return None,
    };
    let alternatives = alternatives(conf);
    if bridge.level != ProtocolLevel::V311 {
        let what = format!("{name} accepts only MQTT 3.1.1, and refuses this bridge");
        let help = format!("add `bridge_protocol_version mqttv311`; {alternatives}");
        return Some((what, help));
    }
    if *engine != Engine::Rumqttd || !bridge.try_private {
        return None;
    }
    let what = "rumqttd closes the connection of this bridge, because `try_private` sets the \
                bridge flag in its CONNECT";
    let help = format!(
        "add `try_private false`: then messages arrive without the retain flag; {alternatives}"
    );
    Some((what.to_owned(), help))
}

fn check_abilities(engine: &Abilities, conf: &ConfText) -> Compatibility {
    let mut result = Compatibility::default();
    let alternatives = alternatives(conf);
    let mistake = |line: &Line<'_>, what: String, help| {
        let mistake = Mistake { help, ..Mistake::new(what).with_kind(MistakeKind::Unsupported) };
        conf.mistake(line, mistake)
    };
    for line in parse_lines(&conf.text) {
        let option = line.option;
        if option == "connection" {
            if let Some(why) = engine.no_bridge {
                result.mistakes.push(mistake(&line, why.to_owned(), Some(alternatives.clone())));
            }
        } else if let Some((_, why)) = engine.degraded.iter().find(|(name, _)| *name == option) {
            if !matches!(line.value, "false" | "0") {
                result.warnings.push(mistake(&line, (*why).to_owned(), None));
            }
        } else if engine.ignored_limits.contains(&option) {
            let what = format!("{} ignores `{option}`, and applies its own limits", engine.name);
            result.warnings.push(mistake(&line, what, None));
        } else if !SUPPORTED.contains(&option)
            && !engine.supported.contains(&option)
            && !is_bridge_option(option)
        {
            let what = format!("{} does not support `{option}`", engine.name);
            result.mistakes.push(mistake(&line, what, Some(alternatives.clone())));
        }
    }
    result
}

/// Why an external broker cannot have a bridge to a broker that the lab runs, and what to do.
pub(crate) fn bridge_of_remote(conf: &ConfText) -> (String, String) {
    let what = "an external broker is not started by the lab, so it does not get this bridge";
    let help = format!(
        "{}; or remove the bridge here, and let another board connect to this one",
        alternatives(conf)
    );
    (what.to_owned(), help)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn unsupported(engine: &Engine, text: &str) -> [String; 2] {
        let file = "b.conf".to_owned();
        let text = text.to_owned();
        let result = check_conf(engine, &ConfText { file, text, ..ConfText::default() });
        let text =
            |all: &[Mistake]| all.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n");
        [text(&result.mistakes), text(&result.warnings)]
    }

    #[test]
    fn rumqttd_options() {
        let check = |text: &str, mistakes: &str, warnings: &str| {
            let found = unsupported(&Engine::Rumqttd, text);
            let matches = |found: &str, expected: &str| match expected {
                "" => found.is_empty(),
                _ => found.contains(expected),
            };
            assert!(
                matches(&found[0], mistakes) && matches(&found[1], warnings),
                "{text}: {found:?}"
            );
        };
        check("listener 1883\nallow_anonymous true\nlog_type all\npersistence_file x\n", "", "");
        check("\npersistence true\n", "", "");
        check("persistence false\n", "", "");
        check(
            "sys_interval 0\nsys_interval 5",
            "",
            "b.conf:2: rumqttd publishes nothing under $SYS",
        );
        check("max_queued_messages 10", "", "b.conf:1: rumqttd ignores `max_queued_messages`");
        check("max_inflight_messages 0", "", "b.conf:1: rumqttd ignores `max_inflight_messages`");
        check("acl_file acl", "b.conf:1: rumqttd does not support `acl_file`", "");
        check(
            "password_file pw",
            "b.conf:1: rumqttd does not support `password_file`\n    \
             password_file pw\n    \
             help: the engines native and mosquitto support it: `engine = \"native\"`, or `--engine BOARD=native`",
            "",
        );
        let bridge = "# A bridge\nconnection b\naddress a\ntopic # in 0\nremote_clientid x\n";
        check(bridge, "", "");
    }

    #[test]
    fn nats_options() {
        let text = "persistence true\ncluster_node one\nsys_interval 5\n";
        let [mistakes, warnings] = unsupported(&Engine::Nats, text);
        assert_eq!(mistakes, "");
        assert!(warnings.starts_with("b.conf:3: nats-server publishes nothing under $SYS"));
        let text = "max_queued_messages 10\nconnection b\naddress a\n";
        let [mistakes, warnings] = unsupported(&Engine::Nats, text);
        assert!(
            mistakes.starts_with("b.conf:1: nats-server does not support `max_queued_messages`")
        );
        assert!(mistakes.contains("b.conf:2: nats-server has no bridges"), "{mistakes}");
        assert_eq!(warnings, "");
    }

    #[test]
    fn options_of_other_engines() {
        let text = "max_queued_messages 10\npersistence true\nconnection b\naddress a\n";
        let remote = "remote:far:1883".parse().expect("an engine");
        for engine in [Engine::Native, Engine::Mosquitto, remote] {
            assert_eq!(unsupported(&engine, text), [String::new(), String::new()]);
        }
    }

    #[test]
    fn bridges_that_rumqttd_and_nats_accept() {
        let check = |lines: &str, expected: &str, expected_of_nats: &str| {
            let text = format!("connection b\naddress a\ntopic # in 1\n{lines}\n");
            let conf = crate::conf::mosquitto::Config::parse("b.conf", &text, "host");
            let bridges = conf.expect("a config file").settings.bridges;
            assert_eq!(bridge_refusal(&Engine::Mosquitto, &ConfText::default(), &bridges[0]), None);
            for (engine, expected) in
                [(Engine::Rumqttd, expected), (Engine::Nats, expected_of_nats)]
            {
                let help = bridge_refusal(&engine, &ConfText::default(), &bridges[0])
                    .map(|(_, help)| help);
                let matches = help.as_ref().map(|help| help.contains(expected));
                assert!(matches.unwrap_or(expected.is_empty()), "{engine}: {help:?}");
            }
        };
        check("", "add `try_private false`", "");
        check("try_private false", "", "");
        let help = "add `bridge_protocol_version mqttv311`";
        check("bridge_protocol_version mqttv50", help, help);
    }
}
