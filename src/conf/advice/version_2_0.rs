//! Says what to write for mosquitto 2.0 in place of an option that is new in 2.1.

use super::bugs::NO_OFFLINE_QUEUES;
use crate::conf::mosquitto::Config;

/// The official image has no tag `2.1`.
pub(crate) const IMAGE_OF_2_1: &str = "eclipse-mosquitto:2.1-alpine";

/// What to do with the line of this option, so that mosquitto 2.0 starts.
pub(crate) fn advice(option: &str, conf: &Config) -> String {
    let words = match option {
        // Without a replacement, the bridge would no longer use TLS.
        "bridge_tls_use_os_certs" => "write `bridge_capath /etc/ssl/certs` in place of this line",
        // With MQTT 5, the session would end with each connection.
        "bridge_session_expiry_interval" => {
            "remove this line, and write `bridge_protocol_version mqttv311` (then a rule above the \
             remote `max_qos` is a `dead-rule`)"
        }
        "global_plugin" | "plugin_load" | "plugin_use" => {
            "load the plugin with `plugin PATH` in place of this line; without the plugin, its \
             logins and its ACL are gone"
        }
        "accept_protocol_versions" | "proxy_protocol_v2_require_tls" | "websockets_origin" => {
            "remove this line, which lets in the clients that it refuses"
        }
        "listener_allow_anonymous" => return for_anonymous_clients(conf),
        _ => "remove this line",
    };
    words.to_owned()
}

fn for_anonymous_clients(conf: &Config) -> String {
    let is_open = |port: &u16| conf.settings.access.at(Some(*port)).allow_anonymous;
    let ports = conf.ports();
    let value = is_open(&ports[0]);
    if conf.origins.per_listener.is_some() {
        "rename this option to `allow_anonymous`, and keep no other one for its listener".to_owned()
    } else if ports.iter().all(|port| is_open(port) == value) {
        match conf.lines.options.get("allow_anonymous").map(|line| conf.at(*line)) {
            Some((file, line)) => {
                format!("rename this option to `allow_anonymous`, and remove {file}:{line}")
            }
            None => "rename this option to `allow_anonymous`".to_owned(),
        }
    } else {
        let has_bug = conf.image().is_none_or(|image| NO_OFFLINE_QUEUES.is_in(image));
        format!("in place of this line, {}", separate_listeners(has_bug))
    }
}

/// How listeners get different logins. `has_bug` says that the broker may have [`NO_OFFLINE_QUEUES`].
pub(crate) fn separate_listeners(has_bug: bool) -> String {
    let price = if has_bug { format!(" (then {NO_OFFLINE_QUEUES})") } else { String::new() };
    format!(
        "make `per_listener_settings true` the first line{price}, and repeat `allow_anonymous`, \
         `password_file` and `acl_file` below each `listener`"
    )
}
