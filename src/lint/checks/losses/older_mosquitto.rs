//! Finds lines that mosquitto 2.0 refuses, and settings that trigger its known bugs. Twinboard
//! reads and simulates config files as mosquitto 2.1 does, but common Linux distributions still
//! ship 2.0.

use std::ops::RangeInclusive;

use crate::compat::markers::stopping_old_mosquitto;
use crate::conf::mosquitto::options::advice_for_2_0;
use crate::conf::mosquitto::{Config, is_new_in_2_1};
use crate::conf::site::Image;
use crate::lint::system::Link;
use crate::lint::{Check, Findings, Severity, System};
use crate::mqtt::{Direction, QoS};

pub(in crate::lint::checks) static CHECK: Check = Check {
    id: "old-mosquitto",
    about: "what mosquitto 2.0 does differently from mosquitto 2.1",
    why: "Twinboard does what mosquitto 2.1 does. Debian 12 and Ubuntu 22.04 have mosquitto 2.0.11. It does not \
         start with options that are new in 2.1. After a cut, its bridges deliver the first 20 queued messages of \
         QoS 2, and then no more until the next connection. Before 2.0.15, a bridge with `cleansession true` is \
         never saved. From 2.0.12 to 2.0.22, `per_listener_settings true` drops the messages for offline clients. \
         Before 2.0.12, a `mount_point` stays in the topics that clients receive. \
         If a compose file names a version with one of these bugs, the finding is a warning. Twinboard does not \
         simulate these bugs.",
    find,
};

fn find(system: &System, found: &mut Findings) {
    find_refused_lines(system, found);
    find_bugs(system, found);
}

/// Finds lines with which mosquitto 2.0 does not start.
fn find_refused_lines(system: &System, found: &mut Findings) {
    let mut add = |at, what: String, fix: &str| {
        found.add(Severity::Note, at, what, fix);
    };
    let of_nodes = confs(system).map(|conf| (conf, &conf.lines.options));
    let of_bridges = links(system).map(|link| (link.conf, &link.lines.options));
    // If a container's image tells the version, the parser reports these options.
    for (conf, options) in of_nodes.chain(of_bridges).filter(|(conf, _)| conf.image().is_none()) {
        for (option, line) in options.iter().filter(|(option, _)| is_new_in_2_1(option)) {
            let what = stopping_old_mosquitto(&format!("mosquitto 2.0 does not know `{option}`"));
            add(
                conf.at(*line),
                what,
                &format!("{}, or install mosquitto 2.1", advice_for_2_0(option)),
            );
        }
    }
    for link in links(system) {
        for (rule, line) in link.rules().filter(|(rule, _)| rule.pattern().contains(' ')) {
            let what = stopping_old_mosquitto(&format!(
                "mosquitto 2.0 does not accept a topic with a space, such as `{}`",
                rule.pattern()
            ));
            add(
                link.at(line.line),
                what,
                "write `+` in place of that topic level, choose a topic without a space, or install mosquitto 2.1",
            );
        }
    }
}

/// Whether mosquitto can run with this file.
fn may_be_mosquitto(conf: &Config) -> bool {
    conf.origins.other_broker.is_none() && !conf.is_only_for_twinboard()
}

fn confs(system: &System) -> impl Iterator<Item = &Config> {
    system.nodes.iter().map(|node| &node.conf).filter(|conf| may_be_mosquitto(conf))
}

fn links(system: &System) -> impl Iterator<Item = Link<'_>> {
    let brokers: Vec<_> = system.nodes.iter().map(|node| may_be_mosquitto(&node.conf)).collect();
    system.links().filter(move |link| brokers[link.local_node])
}

/// Finds settings with which some versions 2.0.x lose or hold back messages.
fn find_bugs(system: &System, found: &mut Findings) {
    // `patches` are the patch numbers of the versions with the fault.
    let mut add = |conf: &Config, line, patches: RangeInclusive<u8>, what: String, fix: &str| {
        let severity = match conf.image() {
            Some(Image::V2_0(patch)) if patches.contains(&patch) => Severity::Warning,
            Some(_) => return,
            None => Severity::Note,
        };
        found.add(severity, conf.at(line), what, fix);
    };
    for conf in confs(system) {
        if let Some(line) = conf.lines.options.get("mount_point") {
            let what = "mosquitto 2.0.0 to 2.0.11 do not remove the `mount_point` from the topics of the messages that \
                        they deliver";
            add(conf, *line, 0..=11, what.to_owned(), "install mosquitto 2.0.12 or newer");
        }
        if let Some(line) = conf.origins.per_listener {
            let what = "with `per_listener_settings true`, mosquitto 2.0.12 to 2.0.22 queue no messages for a \
                 client or a bridge that is offline";
            add(
                conf,
                line,
                12..=22,
                what.to_owned(),
                "install mosquitto 2.1, or give all listeners the same logins and ACL, and remove this line",
            );
        }
    }
    for link in links(system) {
        let conf = link.conf;
        let bridge = link.settings;
        let name = &link.settings.name;
        if let Some((_, line)) = link.rules().find(|(rule, _)| rule.qos() == QoS::ExactlyOnce) {
            let what = format!(
                "after a cut, bridge {name} of mosquitto 2.0.11 delivers only 20 of its queued QoS 2 messages, and \
                 then stalls until it reconnects"
            );
            add(conf, line.line, 11..=11, what, "use QoS 1");
        }
        let queues = link.rules_for(Direction::Out).any(|(rule, _)| rule.qos() > QoS::AtMostOnce);
        if queues && conf.settings.persistence && bridge.cleansession && !bridge.local_cleansession
        {
            let what = format!(
                "despite `local_cleansession false`, mosquitto before 2.0.15 does not save the messages that are \
                 queued for bridge {name}"
            );
            let line = link.lines.line_or_start("cleansession");
            add(
                conf,
                line,
                0..=14,
                what,
                "write `cleansession false`, or install a newer mosquitto",
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::CHECK;
    use crate::lint::fixtures::expect;

    #[test]
    fn what_mosquitto_2_0_does_otherwise() {
        let text = "accept_protocol_versions 4\nconnection a\naddress h\ntopic # in 2\nbridge_receive_maximum 5\n";
        let expected = [
            "a.conf:1 note: mosquitto 2.0 does not know `accept_protocol_versions`, and does not start",
            "a.conf:5 note: mosquitto 2.0 does not know `bridge_receive_maximum`, and does not start",
            "a.conf:4 note: after a cut, bridge a of mosquitto 2.0.11 delivers only 20 of its queued QoS 2 \
             messages, and then stalls until it reconnects",
        ];
        expect(&CHECK, text, expected);
        expect(&CHECK, "persistence true\nconnection a\naddress h\ntopic # in 1\n", [""; 0]);
    }
}
