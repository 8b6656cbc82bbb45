//! Makes the environment for one of the user's own programs, so that it connects to the lab and not
//! to a real broker. The lab sets `MQTT_HOST`, `MQTT_PORT` and others, and removes inherited
//! variables such as `MQTT_URL=mqtts://example.org`.
//!
//! The results are pairs of a name and a value, where `None` means that the variable is removed.

use std::ffi::OsString;

use twinboard_messaging::mqtt::ClientId;
use twinboard_messaging::program::Link;

/// A variable whose name has one of these words says where a broker is.
const ADDRESS_WORDS: [&str; 9] =
    ["HOST", "HOSTNAME", "PORT", "URL", "URI", "BROKER", "SERVER", "ADDRESS", "ADDR"];
/// These come last in a name such as `MQTT_BROKER_PASSWORD`, which has no address.
const OTHER_WORDS: [&str; 8] =
    ["USER", "USERNAME", "PASS", "PASSWORD", "TOPIC", "PREFIX", "KEEPALIVE", "ID"];
pub(in crate::world::live) const CLIENT_ID: &str = "MQTT_CLIENT_ID";
const LAB_ADDRESS: [&str; 3] = ["MQTT_HOST", "MQTT_PORT", "MQTT_SECOND_PORT"];

/// The variables that the lab sets. `ports` lead to the program's brokers, and `link` has its
/// login. A program without a login in the scenario keeps that of the user's shell.
pub(in crate::world::live) fn of_lab(
    ports: &[u16],
    client: &ClientId,
    link: &Link,
) -> Vec<(String, Option<String>)> {
    let port = |index: usize| ports.get(index).map(u16::to_string);
    let address = [Some("127.0.0.1".to_owned()), port(0), port(1)];
    let mut variables: Vec<_> = LAB_ADDRESS.into_iter().zip(address).collect();
    variables.push((CLIENT_ID, Some(client.to_string())));
    if link.username.is_some() {
        variables.push(("MQTT_USERNAME", link.username.clone()));
        variables.push(("MQTT_PASSWORD", link.password.clone()));
    }
    variables.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
}

/// The variables of the user's shell that must be removed, because they would lead a program to
/// another broker than the lab's at `board_port`.
pub(in crate::world::live) fn contradicting(
    shell: impl Iterator<Item = (OsString, OsString)>,
    board_port: Option<u16>,
) -> impl Iterator<Item = (String, Option<String>)> {
    shell.filter_map(move |(name, value)| {
        let name = name.into_string().ok().filter(|name| !LAB_ADDRESS.contains(&name.as_str()))?;
        let words: Vec<_> = name.strip_prefix("MQTT_")?.split('_').collect();
        let is_address = words.iter().any(|word| ADDRESS_WORDS.contains(word))
            && !OTHER_WORDS.contains(words.last()?);
        if !is_address || is_board(&value.to_string_lossy(), board_port) {
            return None;
        }
        Some((name, None))
    })
}

/// Whether a host, a port, both or a URL lead to this port of this machine.
fn is_board(address: &str, board_port: Option<u16>) -> bool {
    let address = address.rsplit('@').next().unwrap_or(address);
    let address = address.split_once("://").map_or(address, |(_, rest)| rest).trim_end_matches('/');
    let is_part = |part: &str| {
        ["localhost", "127.0.0.1"].contains(&part)
            || part.parse().is_ok_and(|port| Some(port) == board_port)
    };
    address.split(':').all(is_part)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_addresses_of_other_brokers_are_removed() {
        for (name, value, is_removed) in [
            ("MQTT_URL", "mqtts://ann:secret@example.org", true),
            ("MQTT_URL", "mqtt://localhost:8883", true),
            ("MQTT_BROKER", "192.0.2.1", true),
            ("MQTT_BROKER_PORT", "8883", true),
            ("MQTT_URL", "mqtt://ann:secret@localhost:1883/", false),
            ("MQTT_BROKER", "localhost", false),
            ("MQTT_BROKER_PORT", "1883", false),
            ("MQTT_BROKER_PASSWORD", "secret", false),
            ("MQTT_TOPIC", "lamp", false),
            ("HOST", "example.org", false),
        ] {
            let removed = contradicting([(name.into(), value.into())].into_iter(), Some(1883));
            assert_eq!(removed.count(), usize::from(is_removed), "{name}={value}");
        }
    }

    #[test]
    fn the_shell_cannot_add_a_second_port_or_half_a_login() {
        let link = Link { username: Some("ann".to_owned()), ..Link::default() };
        let all = of_lab(&[20_000], &ClientId::new("door"), &link);
        let removed: Vec<_> =
            all.iter().filter(|(_, value)| value.is_none()).map(|(name, _)| name).collect();
        assert_eq!(removed, ["MQTT_SECOND_PORT", "MQTT_PASSWORD"]);
    }
}
