//! Translates the config file of the broker VerneMQ into a `mosquitto.conf`, so that its bridges
//! can be checked like any others. Besides the bridges, only plain listeners and `allow_anonymous`
//! are translated.
//!
//! ```text
//! vmq_bridge.tcp.north = 10.0.0.5:1883              connection north
//! vmq_bridge.tcp.north.topic.1 = * out 1 "" a/ -->  address 10.0.0.5:1883
//!                                                   topic # out 1 "" a/
//! ```
//!
//! [vernemq, `apps/vmq_bridge/priv/vmq_bridge.schema`]

/// The options of a bridge: VerneMQ's name and mosquitto's.
const OPTIONS: &[(&str, &str)] = &[
    ("cafile", "bridge_cafile"),
    ("capath", "bridge_capath"),
    ("certfile", "bridge_certfile"),
    ("cleansession", "cleansession"),
    ("client_id", "remote_clientid"),
    ("identity", "bridge_identity"),
    ("insecure", "bridge_insecure"),
    ("keepalive_interval", "keepalive_interval"),
    ("keyfile", "bridge_keyfile"),
    ("password", "remote_password"),
    ("psk", "bridge_psk"),
    ("restart_timeout", "restart_timeout"),
    ("tls_version", "bridge_tls_version"),
    ("try_private", "try_private"),
    ("username", "remote_username"),
];

/// `name = value`, with the line's number, counted from 1.
struct Entry<'a> {
    line: usize,
    name: &'a str,
    value: &'a str,
    raw: &'a str,
}

/// The lines for mosquitto, each with the number of the line from which it comes; none if this is
/// no file of VerneMQ.
pub(crate) fn as_conf(text: &str) -> Option<Vec<(usize, String)>> {
    let entries: Vec<_> = entries(text).collect();
    let is_vernemq = |entry: &Entry<'_>| {
        ["vmq_bridge.", "listener.", "plugins."].iter().any(|start| entry.name.starts_with(start))
    };
    if !entries.iter().any(is_vernemq) {
        return None;
    }
    let mut lines = vec![(1, "persistence true".to_owned())];
    let anonymous = entries.iter().find(|entry| entry.name == "allow_anonymous");
    match anonymous {
        Some(entry) if flag(entry.value) == "true" => {
            lines.push((entry.line, "allow_anonymous true".to_owned()));
        }
        // VerneMQ's own plugin knows the passwords.
        other => lines.push((other.map_or(1, |entry| entry.line), "plugin vmq_passwd".to_owned())),
    }
    let listeners = entries.iter().filter_map(|entry| {
        let (address, port) = plain_listener(entry)?;
        Some((entry.line, format!("listener {port} {address}")))
    });
    lines.extend(listeners);
    let mut bridges: Vec<(&str, Vec<&Entry<'_>>)> = Vec::new();
    for entry in &entries {
        let Some((name, _)) = bridge_option(entry) else { continue };
        match bridges.iter_mut().find(|(bridge_name, _)| *bridge_name == name) {
            Some((_, bridge_entries)) => bridge_entries.push(entry),
            None => bridges.push((name, vec![entry])),
        }
    }
    for (name, entries) in bridges {
        lines.extend(translate_bridge(name, &entries));
    }
    Some(lines)
}

/// The lines that [`as_conf`] leaves out, each with the name of its option. Those of listeners come
/// first.
pub(crate) fn unexamined(text: &str) -> Vec<(usize, String)> {
    let is_read = |entry: &Entry<'_>| {
        matches!(entry.name, "allow_anonymous" | "plugins.vmq_bridge")
            || plain_listener(entry).is_some()
            || bridge_option(entry).is_some()
    };
    let mut left: Vec<_> = entries(text).filter(|entry| !is_read(entry)).collect();
    left.sort_by_key(|entry| {
        (!entry.name.starts_with("listener.tcp."), !entry.name.starts_with("listener."))
    });
    left.into_iter().map(|entry| (entry.line, entry.name.to_owned())).collect()
}

/// The address and the port of a listener without TLS or WebSocket.
fn plain_listener<'a>(entry: &Entry<'a>) -> Option<(&'a str, &'a str)> {
    let name = entry.name.strip_prefix("listener.tcp.")?;
    if name.contains('.') { None } else { entry.value.rsplit_once(':') }
}

fn entries(text: &str) -> impl Iterator<Item = Entry<'_>> {
    text.lines().zip(1..).filter_map(|(raw, line)| entry(line, raw))
}

fn entry(line: usize, raw: &str) -> Option<Entry<'_>> {
    let text = raw.trim_start_matches('\u{feff}').trim();
    if text.starts_with('#') {
        return None;
    }
    let (name, value) = text.split_once('=')?;
    Some(Entry { line, name: name.trim(), value: value.trim(), raw })
}

/// Splits `vmq_bridge.tcp.NAME.OPTION` into NAME and OPTION. The line with the bridge's address has
/// an empty OPTION.
fn bridge_option<'a>(entry: &Entry<'a>) -> Option<(&'a str, &'a str)> {
    let rest = entry.name.strip_prefix("vmq_bridge.")?;
    let rest = rest.strip_prefix("tcp.").or(rest.strip_prefix("ssl."))?;
    Some(rest.split_once('.').unwrap_or((rest, "")))
}

fn translate_bridge(name: &str, entries: &[&Entry<'_>]) -> Vec<(usize, String)> {
    let first = entries.first().map_or(1, |entry| entry.line);
    let mut lines =
        vec![(first, format!("connection {name}")), (first, "notifications false".to_owned())];
    let mut keeps_messages = false;
    for entry in entries {
        let option = bridge_option(entry).map_or("", |(_, option)| option);
        let is_flag = ["cleansession", "insecure", "try_private"].contains(&option);
        let value = if is_flag { flag(entry.value) } else { entry.value };
        let text = match option {
            "" => format!("address {value}"),
            "client_id" if value == "auto" => continue,
            "max_outgoing_buffered_messages" => {
                keeps_messages = value != "0";
                continue;
            }
            "mqtt_version" => {
                let version = if value == "3" { "mqttv31" } else { "mqttv311" };
                format!("bridge_protocol_version {version}")
            }
            topic if topic.starts_with("topic.") => {
                // In VerneMQ's file `#` begins a comment, so patterns have `*` for it.
                let (pattern, rest) =
                    value.split_at(value.find(char::is_whitespace).unwrap_or(value.len()));
                format!("topic {}{rest}", pattern.replace('*', "#"))
            }
            other => match OPTIONS.iter().find(|(vernemq, _)| *vernemq == other) {
                Some((_, mosquitto)) => format!("{mosquitto} {value}"),
                // The line stays as it is, so that the parser reports an unknown option.
                None => entry.raw.to_owned(),
            },
        };
        lines.push((entry.line, text));
    }
    if !keeps_messages {
        // Without a buffer, VerneMQ drops the messages that arrive while the bridge is down.
        lines.push((first, "local_cleansession true".to_owned()));
    }
    lines
}

fn flag(value: &str) -> &str {
    match value {
        "on" => "true",
        "off" => "false",
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use crate::conf::mosquitto::Config;

    const TEXT: &str = "# VerneMQ\nallow_anonymous = on\nlistener.tcp.default = 127.0.0.1:1884\n\
                        vmq_bridge.tcp.north.topic.1 = a/# out 1 \"\" b/\nlog.console = file\n\
                        vmq_bridge.tcp.north = 10.0.0.5:1883\nvmq_bridge.tcp.north.cleansession = on\n\
                        vmq_bridge.tcp.north.username = ann\nvmq_bridge.tcp.north.password = secret\n";

    #[test]
    fn bridges_of_vernemq_are_read() {
        let conf = Config::parse("vernemq.conf", TEXT, "host").expect("no mistake");
        assert_eq!(conf.listeners[0].port, 1884);
        let bridge = &conf.settings.bridges[0];
        assert_eq!(
            (bridge.name.as_str(), bridge.addresses[0].to_string()),
            ("north", "10.0.0.5:1883".into())
        );
        assert_eq!(bridge.rules[0].to_string(), "topic a/# out 1 \"\" b/");
        assert!(bridge.cleansession && bridge.local_cleansession && !bridge.notifications);
        assert_eq!(bridge.remote_username.as_deref(), Some("ann"));
    }

    #[test]
    fn mistakes_name_the_lines_of_the_file() {
        let text = format!(
            "{TEXT}vmq_bridge.tcp.north.colour = red\nvmq_bridge.tcp.north.topic.2 = a/b/# sideways\n"
        );
        let error =
            Config::parse("vernemq.conf", &text, "host").expect_err("two mistakes").to_string();
        assert!(
            error.contains("vernemq.conf:10: `vmq_bridge.tcp.north.colour` is an option"),
            "{error}"
        );
        assert!(error.contains("vernemq.conf:11: `sideways` is not a direction"), "{error}");
    }

    #[test]
    fn a_star_in_a_pattern_stands_for_all_levels() {
        for (pattern, expected) in [("*", "#"), ("a/*", "a/#"), ("+/b/*", "+/b/#")] {
            let conf = Config::parse("vernemq.conf", &TEXT.replace("a/#", pattern), "host")
                .expect("no mistake");
            assert_eq!(conf.settings.bridges[0].rules[0].pattern(), expected);
        }
    }
}
