//! Finds listeners that accept clients from the network without a password.

use std::collections::BTreeSet;

use crate::conf::reach::Login;
use crate::conf::site::Source;
use crate::lint::{Check, Findings, Severity, System};

pub(super) static CHECK: Check = Check {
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
    let dialled: BTreeSet<_> = from_afar.filter_map(|link| link.remote_node).collect();
    for (index, node) in system.nodes.iter().enumerate() {
        for reach in node
            .conf
            .known_reach()
            .into_iter()
            .filter(|reach| reach.from_network && reach.login == Login::None)
        {
            let port = reach.listener.port;
            let has_users = node.conf.settings.access.at(Some(port)).users.is_some();
            let passwords = match node
                .conf
                .origins
                .logins
                .get(&reach.listener.line)
                .map(|line| node.conf.at(*line))
            {
                Some((file, line)) if has_users => {
                    format!("change {file}:{line}, which allows anonymous clients, to `false`")
                }
                // Another config file replaces that of the image, with its listener.
                _ if node.conf.site().is_some_and(|site| site.source == Source::Image) => format!(
                    "start the service with a config file that has `listener {port}`, `allow_anonymous false` and a \
                     `password_file`"
                ),
                _ => "write `allow_anonymous false` and add a `password_file`".to_owned(),
            };
            let clients = reach
                .listener
                .bind_address
                .filter(|host| !matches!(host.trim_matches(['[', ']']), "0.0.0.0" | "::" | "0"))
                .map_or("every client on the network".to_owned(), |host| {
                    format!("every client that reaches {host}")
                });
            let has_acl = node.conf.settings.access.at(Some(port)).acl.is_some();
            let rights = if has_acl { " and its `user` in the ACL" } else { "" };
            let is_in_container = node.conf.container().is_some()
                || node
                    .conf
                    .persistence_location
                    .as_ref()
                    .is_some_and(|folder| folder.starts_with("/mosquitto"));
            let more = match reach.published.filter(|ports| !ports.text.is_empty()) {
                _ if dialled.contains(&index) => {
                    ", and each bridge a `remote_username` and a `remote_password`".to_owned()
                }
                Some(ports) => format!(
                    ". For this machine only, put `127.0.0.1:` before the port in {}:{}",
                    ports.place.0, ports.place.1
                ),
                None if is_in_container => String::new(),
                None => format!(
                    ". For this machine only, without a container, write `listener {port} 127.0.0.1`"
                ),
            };
            let fix = format!("{passwords}; then each client needs a login{rights}{more}");
            found.add(
                Severity::Warning,
                node.conf.at(reach.listener.line),
                format!("port {port} accepts {clients} without a password"),
                fix,
            );
            found.depends_on_scripts_of(&node.conf);
        }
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
