//! Derives the config file for a mosquitto of the lab from the file that the user wrote. The lab
//! must see and disturb all traffic, so cables take the public ports, and mosquitto's listeners and
//! bridges get private addresses. Each line that is changed or removed gets a comment.
//!
//! ```text
//! listener 1883 127.0.0.1   ->   # Twinboard: in place of `listener 1883 127.0.0.1`
//!                                listener 40001 127.0.0.1
//! ```
//!
//! The derived file opens ports only on the loopback, writes only into the state's folder, and
//! reads no further config file. Lines that load a library stay: the world starts such a broker
//! only with the user's consent.
//!
//! This module handles text only: it starts no process and chooses no ports.

use std::net::SocketAddr;
use std::path::Path;

use twinboard_configuration::conf::mosquitto::options::Section;
use twinboard_configuration::conf::mosquitto::{Document, Entry, is_own_option};

/// Without this line, mosquitto 2.0 opens a WebSocket listener on all IPv6 addresses, whatever
/// address it has.
const ONLY_IPV4: &str = "socket_domain ipv4";

/// The values that replace those of the board's conf.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Replacements<'a> {
    /// A private port for each listener, in the order of the file; one port if it has no listener.
    pub ports: &'a [u16],
    /// For each bridge, in the order of the file: the addresses of its cables' listeners, one for
    /// each of its own addresses.
    pub bridges: &'a [Vec<SocketAddr>],
    pub folder: &'a Path,
    /// Whether root starts mosquitto. By default, mosquitto would then change to a user who may not
    /// write into `folder`.
    pub root: bool,
}

/// Derives the conf of a mosquitto from the text of its board's conf.
pub fn derive_conf(text: &str, replacements: &Replacements<'_>) -> String {
    let mut document =
        Document::without_marks(&text.lines().flat_map(|line| [line, "\n"]).collect::<String>());
    let folder = replacements.folder.display();
    let has_port = document.has("port");
    let has_address = document.has("bind_address");
    // A listener's option above the first `listener` line would open the default listener, port
    // 1883, to the network. Such *early* options are removed, unless `port` or `bind_address` asks
    // for the default listener, which then gets a private port.
    let begins_listener =
        |entry: &Entry<'_>| matches!(entry.name(), "listener" | "port" | "bind_address");
    let first_listener =
        if has_port || has_address { None } else { document.entries().find(begins_listener) };
    let first_listener = first_listener.map_or(0, |entry| entry.line.number);
    let per_listener = document.all("per_listener_settings").any(|entry| entry.is_on());
    let is_early = |entry: &Entry<'_>| {
        is_listener_option(entry, per_listener) && entry.line.number < first_listener
    };
    let mut ports = replacements.ports.iter();
    let mut bridges = replacements.bridges.iter();
    let mut next_port = || ports.next().copied().unwrap_or_default();
    let mut top = header(replacements);
    let has_listener =
        document.entries().any(|entry| entry.port().is_some() || entry.name() == "bind_address");
    if !has_listener {
        top.push_str("# Twinboard: without a listener, only this machine can connect.\n");
        top.push_str(&format!("listener {} 127.0.0.1\n", next_port()));
        if !document.has("allow_anonymous") {
            top.push_str("allow_anonymous true\n");
        }
    }
    // The new addresses of the current bridge, and whether the current listener is a Unix socket.
    let mut addresses = Vec::new();
    let mut is_socket = false;
    // The closure returns the lines that replace an entry, or `None` to keep the entry.
    document.edit(|entry| {
        let line = entry.line;
        if entry.name() == "listener" {
            is_socket = line.is_for_socket();
        }
        let mut lines = match entry.name() {
            "listener" if is_socket => {
                vec![format!("listener 0 {folder}/{}.sock", line.number)]
            }
            "listener" => vec![format!("listener {} 127.0.0.1", next_port())],
            "port" if has_address => vec![format!("port {}", next_port())],
            "bind_address" if has_port => vec!["bind_address 127.0.0.1".to_owned()],
            "port" | "bind_address" => {
                vec![format!("port {}", next_port()), "bind_address 127.0.0.1".to_owned()]
            }
            "connection" => {
                addresses = bridges.next().into_iter().flatten().map(ToString::to_string).collect();
                return None;
            }
            "address" => vec![format!("{} {}", line.option, addresses.join(" "))],
            _ if has_listener && is_early(entry) => Vec::new(),
            // Mosquitto 2.0 would open a port of its choice on all addresses.
            "protocol" if is_socket => Vec::new(),
            "protocol" if entry.word() != "mqtt" => {
                vec![line.text.to_owned(), ONLY_IPV4.to_owned()]
            }
            "persistence_file" if line.value.contains(['/', '\\']) => {
                let name = line.value.rsplit(['/', '\\']).next().filter(|name| !name.is_empty());
                name.map(|name| format!("persistence_file {name}")).into_iter().collect()
            }
            "user" if !replacements.root => return None,
            // The broker continues to publish its log under $SYS/broker/log.
            "log_dest" if line.value == "topic" => return None,
            "persistence_location"
            | "log_dest"
            | "user"
            | "pid_file"
            | "include_dir"
            | "http_dir"
            | "bind_interface"
            | "socket_domain" => Vec::new(),
            name if is_own_option(name) => Vec::new(),
            _ => return None,
        };
        let change = if lines.is_empty() { "without" } else { "in place of" };
        lines.insert(0, format!("# Twinboard: {change} `{}`", line.text));
        Some(lines)
    });
    document.insert(0, top.lines());
    document.to_string()
}

/// The lines with which every derived file begins.
fn header(replacements: &Replacements<'_>) -> String {
    let folder = replacements.folder.display();
    let mut lines = format!(
        "# Twinboard: derived from the board's conf; each change has a comment.\n\
         # Twinboard: the lab keeps the state and reads the log.\n\
         persistence_location {folder}/\n\
         log_dest stderr\n"
    );
    if replacements.root {
        lines.push_str("# Twinboard: root starts mosquitto and owns the folder.\nuser root\n");
    }
    lines
}

/// Whether an option applies to one listener. `per_listener` is the value of
/// `per_listener_settings`.
fn is_listener_option(entry: &Entry<'_>, per_listener: bool) -> bool {
    entry.option.is_some_and(|option| match option.section {
        Section::NamedListener | Section::Listener | Section::AnyListener => true,
        Section::Security | Section::Plugin => per_listener,
        Section::Broker | Section::Bridge => false,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(text: &str, expected: &str) {
        let bridges = [
            vec![([127, 0, 0, 1], 71).into(), ([127, 0, 0, 1], 72).into()],
            vec![([127, 0, 0, 1], 73).into()],
        ];
        let folder = Path::new("/state/one");
        let replacements =
            Replacements { ports: &[61, 62], bridges: &bridges, folder, root: false };
        let header = "\
# Twinboard: derived from the board's conf; each change has a comment.
# Twinboard: the lab keeps the state and reads the log.
persistence_location /state/one/
log_dest stderr
";
        let out = derive_conf(text, &replacements);
        assert_eq!(out.strip_prefix(header).expect("the header"), expected, "{text}");
    }

    #[test]
    fn listeners_get_private_ports() {
        check(
            "# Mine\nlistener 1883 0.0.0.0\nmax_connections 5\n\n  listener 1884\r\nallow_anonymous true\n",
            "# Mine
# Twinboard: in place of `listener 1883 0.0.0.0`
listener 61 127.0.0.1
max_connections 5

# Twinboard: in place of `listener 1884`
listener 62 127.0.0.1
allow_anonymous true
",
        );
        check(
            "listener 0 /run/m.sock\nlistener 1\n",
            "# Twinboard: in place of `listener 0 /run/m.sock`
listener 0 /state/one/1.sock
# Twinboard: in place of `listener 1`
listener 61 127.0.0.1
",
        );
        let port = "# Twinboard: in place of `port 1883`\nport 61\n";
        check("port 1883\n", &format!("{port}bind_address 127.0.0.1\n"));
        let port_and_address =
            format!("{port}# Twinboard: in place of `bind_address ::1`\nbind_address 127.0.0.1\n");
        check("port 1883\nbind_address ::1\n", &port_and_address);
        check(
            "bind_address localhost\n",
            "# Twinboard: in place of `bind_address localhost`\nport 61\nbind_address 127.0.0.1\n",
        );
        let header = "# Twinboard: without a listener, only this machine can connect.\n\
                    listener 61 127.0.0.1\n";
        check("persistence true\n", &format!("{header}allow_anonymous true\npersistence true\n"));
        check("allow_anonymous false", &format!("{header}allow_anonymous false\n"));
    }

    #[test]
    fn no_line_opens_a_port_to_the_network_or_reaches_out_of_the_state() {
        check(
            "per_listener_settings true\nmax_connections 5\npassword_file p\nlistener 1\nprotocol websockets\nhttp_dir /\n\
             persistence_file ../../x.db\ninclude_dir more\n",
            "per_listener_settings true
# Twinboard: without `max_connections 5`
# Twinboard: without `password_file p`
# Twinboard: in place of `listener 1`
listener 61 127.0.0.1
# Twinboard: in place of `protocol websockets`
protocol websockets
socket_domain ipv4
# Twinboard: without `http_dir /`
# Twinboard: in place of `persistence_file ../../x.db`
persistence_file x.db
# Twinboard: without `include_dir more`
",
        );
        check(
            "listener 1\nlistener 0 /run/m.sock\nprotocol websockets\n",
            "# Twinboard: in place of `listener 1`
listener 61 127.0.0.1
# Twinboard: in place of `listener 0 /run/m.sock`
listener 0 /state/one/2.sock
# Twinboard: without `protocol websockets`
",
        );
    }

    #[test]
    fn bridges_dial_their_cables() {
        check(
            "listener 1\nconnection a\naddress x:1 y # two\ntopic # in 2\nconnection b\naddresses z\nbridge_cafile f\n",
            "# Twinboard: in place of `listener 1`
listener 61 127.0.0.1
connection a
# Twinboard: in place of `address x:1 y # two`
address 127.0.0.1:71 127.0.0.1:72
topic # in 2
connection b
# Twinboard: in place of `addresses z`
addresses 127.0.0.1:73
bridge_cafile f
",
        );
    }

    #[test]
    fn state_and_log_belong_to_the_lab() {
        check(
            "listener 1\npersistence_location /var/lib/\npersistence_file a.db\nautosave_on_changes true\n\
             log_dest file /var/log/m\nlog_dest topic\nlog_type all\npid_file /run/m\nuser m\npassword_file p\nnew 1\n",
            "# Twinboard: in place of `listener 1`
listener 61 127.0.0.1
# Twinboard: without `persistence_location /var/lib/`
persistence_file a.db
autosave_on_changes true
# Twinboard: without `log_dest file /var/log/m`
log_dest topic
log_type all
# Twinboard: without `pid_file /run/m`
user m
password_file p
new 1
",
        );
    }

    #[test]
    fn mosquitto_started_by_root_stays_root() {
        let replacements =
            Replacements { ports: &[61], bridges: &[], folder: Path::new("/s"), root: true };
        let out = derive_conf("listener 1\nuser m\n", &replacements);
        let expected = "\
# Twinboard: derived from the board's conf; each change has a comment.
# Twinboard: the lab keeps the state and reads the log.
persistence_location /s/
log_dest stderr
# Twinboard: root starts mosquitto and owns the folder.
user root
# Twinboard: in place of `listener 1`
listener 61 127.0.0.1
# Twinboard: without `user m`
";
        assert_eq!(out, expected);
    }
}
