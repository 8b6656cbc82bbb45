//! Finds listeners that accept clients from the network without a password. The advice depends on
//! containers, and on the bridges that use the broker.

use std::collections::BTreeSet;

use crate::conf::advice::correction::{Action, Correction};
use crate::conf::mosquitto::Config;
use crate::conf::reach::{ListenerReach, Login};
use crate::conf::site::Source;
use crate::lint::{Check, Findings, Severity, System};

pub(in crate::lint::checks) static CHECK: Check = Check {
    id: "open-listener",
    about: "a port that accepts every client on the network without a password",
    why: "`allow_anonymous true` accepts every client that can reach the port, and it can read and publish \
         everything. A listener without an address can be reached from every machine on the network. On loopback \
         (`127.0.0.1`, `::1`, `localhost`) only programs of this machine can connect.",
    find,
};

fn find(system: &System, found: &mut Findings) {
    let from_afar = system
        .links()
        .filter(|link| link.settings.addresses.iter().any(|address| !address.is_loopback()));
    let bridge_targets: BTreeSet<_> = from_afar.filter_map(|link| link.remote_node).collect();
    for (index, node) in system.nodes.iter().enumerate() {
        for reach in node.conf.known_reach() {
            if !reach.from_network || reach.login != Login::None {
                continue;
            }
            let port = format!("{}{}", reach.listener.port, reach.mapping());
            let clients = match &reach.listener.bind_address {
                Some(host) if !matches!(host.trim_matches(['[', ']']), "0.0.0.0" | "::" | "0") => {
                    format!("every client that reaches {host}")
                }
                _ => "every client on the network".to_owned(),
            };
            let mut what = format!("port {port} accepts {clients} without a password");
            if node.conf.plugins.iter().any(|plugin| !plugin.is_for_persistence()) {
                what += ", unless a plugin refuses it";
            }
            found.add_corrected(
                Severity::Warning,
                node.conf.at(reach.listener.line),
                what,
                (&node.conf, how_to_close(&node.conf, &reach, bridge_targets.contains(&index))),
            );
        }
    }
}

/// The advice for an open listener. `is_bridge_target` says that a bridge connects to the
/// broker over the network, so that the port cannot be limited to this machine.
fn how_to_close(conf: &Config, reach: &ListenerReach, is_bridge_target: bool) -> Correction {
    let port = reach.listener.port;
    let access = conf.settings.access.at(Some(port));
    let has_users = access.users.is_some();
    let login = conf.access_sources.logins.get(&reach.listener.line);
    let passwords = match login.map(|line| conf.at(*line)) {
        Some((file, line)) if has_users => {
            format!("change {file}:{line}, which allows anonymous clients, to `false`")
        }
        // `listener_allow_anonymous` overrides `allow_anonymous`.
        Some((file, line)) if conf.lines.options.contains_key("listener_allow_anonymous") => {
            format!("change {file}:{line} to `false`, and add a `password_file`")
        }
        // Another config file replaces that of the image, with its listener.
        _ if conf.site().is_some_and(|site| site.source == Source::Image) => format!(
            "start the service with a config file that has `listener {port}`, `allow_anonymous false` and a \
                     `password_file`"
        ),
        _ => "write `allow_anonymous false` and add a `password_file`".to_owned(),
    };
    let rights = if access.acl.is_some() { " and its `user` in the ACL" } else { "" };
    let is_in_container = conf.container().is_some()
        || conf
            .persistence_location
            .as_ref()
            .is_some_and(|folder| folder.starts_with("/mosquitto"));
    let more = match reach.published.as_ref().filter(|ports| !ports.text.is_empty()) {
        _ if is_bridge_target => {
            ", and each bridge a `remote_username` and a `remote_password`".to_owned()
        }
        Some(ports) => format!(
            ". For this machine only, put `127.0.0.1:` before the port in {}:{}",
            ports.place.0, ports.place.1
        ),
        None if is_in_container => String::new(),
        None => format!(
            ". For this machine only, without a container, write `listener {port} 127.0.0.1`{}",
            reach.listener.further_advice_for_loopback()
        ),
    };
    let place = if is_in_container && !has_users { " that the container can read" } else { "" };
    let is_per_listener = conf.access_sources.per_listener.is_some() && !has_users;
    let each = if is_per_listener { ", below each such `listener`" } else { "" };
    let words = format!("{passwords}{place}{each}; then each client needs a login{rights}{more}");
    match login {
        Some(line) if has_users => Correction::new(*line, Action::SetValue("false"), words),
        _ => Correction::by_hand(words),
    }
}

#[cfg(test)]
mod tests {
    use super::CHECK;
    use crate::lint::fixtures::expect;

    #[test]
    fn listeners() {
        let check = |text: &str, expected: &[&str]| expect(&CHECK, text, expected);
        check("", &[]);
        check("listener 1884 127.0.0.1", &[]);
        check("listener 1884 ::1", &[]);
        check("listener 1884 localhost", &[]);
        check(
            "listener 1884",
            &["a.conf:1 warning: port 1884 accepts every client on the network without a password"],
        );
        check(
            "\nlistener 1884 0.0.0.0",
            &["a.conf:2 warning: port 1884 accepts every client on the network without a \
               password"],
        );
        let certificates = "certfile a\nkeyfile b\ncafile c\nrequire_certificate true";
        check(&format!("listener 1884\n{certificates}"), &[]);
        check("listener 1884\npassword_file x\nallow_anonymous false", &[]);
    }
}
