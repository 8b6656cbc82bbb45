//! Helpers for the tests of the checks: systems from the texts of conf files, and findings as text.

use twinboard_messaging::mqtt::{QoS, Topic};

use super::{Check, Client, Node, System};
use crate::conf::mosquitto::Config;

/// A system with a broker for each file. `allow_anonymous true` is added if it is missing.
pub(crate) fn system(files: &[(&str, &str)]) -> System {
    with_clients(files, &[])
}

/// A [`system`] with programs that publish with QoS 2. Each is given by the file of its broker,
/// its client id and its topic.
pub(crate) fn with_clients(files: &[(&str, &str)], clients: &[(&str, &str, &str)]) -> System {
    let mut mistakes = Vec::new();
    let node = |(file, text): &(&str, &str)| {
        let has_option = text.contains("allow_anonymous");
        let text =
            if has_option { (*text).to_owned() } else { format!("{text}\nallow_anonymous true") };
        let (conf, found) = Config::read(file, &text, "host");
        mistakes.extend(found);
        let local_clients = clients.iter().filter(|(broker_file, ..)| broker_file == file);
        let client = |(_, id, topic): &(&str, &str, &str)| Client {
            id: (*id).to_owned(),
            publishes: vec![(Topic::parse(topic).expect("a topic"), QoS::ExactlyOnce)],
            subscribes: Vec::new(),
        };
        let name = file.trim_end_matches(".conf").to_owned();
        Node { name, conf, clients: local_clients.map(client).collect() }
    };
    let nodes = files.iter().map(node).collect();
    System { nodes, mistakes }
}

/// The findings of a check as `file:line severity: message`.
pub(crate) fn found(check: &'static Check, system: &System) -> Vec<String> {
    let text = |finding: &super::Finding| {
        assert_eq!(finding.id, check.id);
        assert!(!finding.fix.is_empty(), "{finding} has no fix");
        let line = finding.line.map_or_else(String::new, |line| format!(":{line}"));
        format!("{}{line} {}: {}", finding.file, finding.severity, finding.message)
    };
    check.findings(system).iter().map(text).collect()
}

/// Asserts the findings of a check in one file `a.conf`.
pub(crate) fn expect(
    check: &'static Check,
    text: &str,
    expected: impl IntoIterator<Item: AsRef<str>>,
) {
    let expected: Vec<_> = expected.into_iter().map(|text| text.as_ref().to_owned()).collect();
    assert_eq!(found(check, &system(&[("a.conf", text)])), expected, "\n{text}");
}

/// Asserts the findings of a check in a file with one bridge. `rest` begins in line 3.
pub(crate) fn expect_bridge(
    check: &'static Check,
    rest: &str,
    expected: impl IntoIterator<Item: AsRef<str>>,
) {
    expect(check, &format!("connection a\naddress h\n{rest}\n"), expected);
}
