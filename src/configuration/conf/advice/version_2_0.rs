//! Says what to write for mosquitto 2.0 in place of an option or a value that is new in 2.1.

use super::bugs::NO_OFFLINE_QUEUES;
use super::correction::{Action, Correction};
use crate::conf::mosquitto::value::number_in_2_0;
use crate::conf::mosquitto::{Config, Line};
use crate::conf::site::Image;
use crate::conf::{Mistake, MistakeKind};

/// The official image has no tag `2.1`.
pub(crate) const IMAGE_OF_2_1: &str = "eclipse-mosquitto:2.1-alpine";

/// What to do with the line of this option, so that mosquitto 2.0 starts.
pub(crate) fn advice(option: &str, line: usize, conf: &Config) -> Correction {
    let remove = Correction::remove(line);
    match option {
        // Without a replacement, the bridge would no longer use TLS.
        "bridge_tls_use_os_certs" => Correction::write(line, "bridge_capath /etc/ssl/certs")
            .followed_by(" in place of this line"),
        // With MQTT 5, the session would end with each connection.
        "bridge_session_expiry_interval" => {
            let bridge = conf.lines.bridges.iter().rfind(|bridge| bridge.connection < line);
            match bridge.and_then(|bridge| bridge.options.get("bridge_protocol_version")) {
                Some(version) => {
                    remove.and(Correction::write(*version, "bridge_protocol_version mqttv311"))
                }
                None => remove,
            }
        }
        "global_plugin" | "plugin_load" | "plugin_use" => Correction::by_hand(
            "load the plugin with `plugin PATH` in place of this line; without the plugin, its \
             logins and its ACL are gone",
        ),
        "accept_protocol_versions" | "proxy_protocol_v2_require_tls" | "websockets_origin" => {
            remove.followed_by(", which lets in the clients that it refuses")
        }
        "listener_allow_anonymous" => for_anonymous_clients(line, conf),
        _ => remove,
    }
}

/// What to do with a line whose option mosquitto 2.0 knows; none if it knows the value, too.
pub(crate) fn advice_for_value(line: &Line<'_>) -> Option<Correction> {
    match (line.option, line.words().next()?) {
        ("persistent_client_expiration", time) => {
            let hours = time.strip_suffix('s')?.parse::<u32>().ok()?.div_ceil(60 * 60).max(1);
            let text = format!("persistent_client_expiration {hours}h");
            Some(
                Correction::write(line.number, &text)
                    .followed_by(", because its shortest unit is an hour"),
            )
        }
        ("protocol", "http_api") => Some(Correction::by_hand("remove this listener")),
        _ => None,
    }
}

/// Turns the mistake of a number with a unit into a warning, because mosquitto 2.0 starts with it.
pub(crate) fn accept_unit(line: &Line<'_>, mistake: &mut Mistake) {
    if mistake.stops_mosquitto()
        && let Some(number) = number_in_2_0(line)
    {
        mistake.kind = MistakeKind::Misleading;
        mistake.refused_by = None;
        mistake.message = format!("mosquitto 2.0 reads this value as {number}, and 2.1 refuses it");
        mistake.help = Some("write the number with decimal digits only".to_owned());
    }
}

fn for_anonymous_clients(line: usize, conf: &Config) -> Correction {
    let is_open = |port: &u16| conf.settings.access.at(Some(*port)).allow_anonymous;
    let ports = conf.ports();
    let value = is_open(&ports[0]);
    let words = "rename this option to `allow_anonymous`";
    let rename = Correction::new(line, Action::Rename("allow_anonymous"), words);
    if conf.access_sources.per_listener.is_some() {
        Correction::by_hand(format!("{words}, and keep no other one for its listener"))
    } else if ports.iter().all(|port| is_open(port) == value) {
        let Some(&other) = conf.lines.options.get("allow_anonymous") else { return rename };
        let (file, number) = conf.at(other);
        rename.and(Correction::new(other, Action::Remove, format!("remove {file}:{number}")))
    } else {
        Correction::by_hand(format!("in place of this line, {}", separate_listeners(conf)))
    }
}

/// How listeners get different logins.
pub(crate) fn separate_listeners(conf: &Config) -> String {
    // An image without a version in its tag counts as 2.1, but an older one may have been pulled.
    let may_have_bug =
        conf.image().is_none_or(|image| image == Image::V2_1 || NO_OFFLINE_QUEUES.is_in(image));
    let price = if may_have_bug { format!(" (then {NO_OFFLINE_QUEUES})") } else { String::new() };
    format!(
        "make `per_listener_settings true` the first line{price}, and move `allow_anonymous`, \
         `password_file` and `acl_file` below each `listener`"
    )
}
