//! Finds lines that mosquitto 2.0 refuses, and settings that trigger its known bugs. Twinboard
//! reads and simulates config files as mosquitto 2.1 does, but common Linux distributions still
//! ship 2.0.

use std::cmp::Reverse;

use twinboard_messaging::mqtt::{Direction, QoS};

use crate::conf::advice::bugs::{
    Bug, EXPIRED_BRIDGE, KEPT_MOUNT_POINT, NO_OFFLINE_QUEUES, SINGLE_HANDSHAKE, STALLED_BRIDGE,
    UNSAVED_BRIDGE,
};
use crate::conf::advice::inflight::Limit;
use crate::conf::advice::version_2_0;
use crate::conf::mosquitto::{Config, is_new_in_2_1};
use crate::conf::site::Image;
use crate::lint::fix::{BridgeOption, Change, proposals};
use crate::lint::system::Link;
use crate::lint::{Check, Findings, Severity, System};

pub(in crate::lint::checks) static CHECK: Check = Check {
    id: "old-mosquitto",
    about: "what mosquitto 2.0 does differently from mosquitto 2.1",
    why: "Twinboard does what mosquitto 2.1 does. Debian 12 and Ubuntu 22.04 have mosquitto 2.0.11. It does not \
         start with options that are new in 2.1. After a cut, 2.0.0 to 2.0.12 lose most of the QoS 2 messages that \
         they have queued for a bridge, unless the receiving broker has `max_inflight_messages 0`. Before 2.0.13, \
         `max_keepalive` must be at least 10. Before 2.0.15, a bridge with `cleansession true` is never saved, and \
         2.0.15 drops the saved messages of each bridge when it starts. 2.0.16 accepts only one QoS 2 message of a sender \
         at a time, whatever `max_inflight_messages` is, and drops the others. \
         From 2.0.12 to 2.0.22, `per_listener_settings true` drops the messages for offline clients. \
         Before 2.0.12, a `mount_point` stays in the topics that clients receive. \
         If a compose file names a version with one of these bugs, the finding is a warning. Twinboard does not \
         simulate these bugs: it simulates mosquitto 1 and 2.0 as 2.0.21.\n\n\
         The tag of the official image tells the version. For another image, an unknown tag, or a digest whose \
         tag has no version, the answer lists the version as not checked.",
    find,
};

fn find(system: &System, found: &mut Findings) {
    find_refused_lines(system, found);
    find_bugs(system, found);
}

/// Finds lines with which mosquitto 2.0 does not start.
fn find_refused_lines(system: &System, found: &mut Findings) {
    let of_nodes = confs(system).map(|conf| (conf, &conf.lines.options));
    let of_bridges = links(system).map(|link| (link.conf, &link.lines.options));
    // If a container's image tells the version, the parser reports these options.
    for (conf, options) in of_nodes.chain(of_bridges).filter(|(conf, _)| conf.image().is_none()) {
        for (option, line) in options.iter().filter(|(option, _)| is_new_in_2_1(option)) {
            let what = format!("mosquitto 2.0 does not know `{option}`, and does not start");
            let correction =
                version_2_0::advice(option, *line, conf).followed_by(", or install mosquitto 2.1");
            found
                .add_corrected(Severity::Note, conf.at(*line), what, (conf, correction))
                .stops_old_mosquitto = true;
        }
    }
    for conf in confs(system) {
        if let Some(line) = conf.lines.options.get("max_keepalive")
            && conf.advice.has_short_max_keepalive
            && let Some(severity) =
                severity_if(conf, |image| matches!(image, Image::V1 | Image::V2_0(..13)))
        {
            // [mosquitto's change log, 2.0.13]
            let what =
                "mosquitto before 2.0.13 refuses a `max_keepalive` below 10, and does not start";
            let fix = "write at least 10, or remove the line for no limit";
            found.add(severity, conf.at(*line), what, fix).stops_old_mosquitto = true;
        }
    }
    for link in links(system) {
        let Some(severity) = severity_if(link.conf, |image| image != Image::V2_1) else { continue };
        for (rule, line) in link.rules().filter(|(rule, _)| rule.pattern().contains(' ')) {
            let what = format!(
                "mosquitto before 2.1 does not accept a topic with a space, such as `{}`, and does \
                 not start",
                rule.pattern()
            );
            found.add(
                severity,
                link.at(line.line),
                what,
                "write `+` in place of that topic level, choose a topic without a space, or install mosquitto 2.1",
            ).stops_old_mosquitto = true;
        }
    }
}

/// Whether mosquitto can run with this file.
fn may_be_mosquitto(conf: &Config) -> bool {
    conf.deployment.other_broker.is_none() && !conf.is_only_for_twinboard()
}

fn confs(system: &System) -> impl Iterator<Item = &Config> {
    system.nodes.iter().map(|node| &node.conf).filter(|conf| may_be_mosquitto(conf))
}

fn links(system: &System) -> impl Iterator<Item = Link<'_>> {
    let brokers: Vec<_> = system.nodes.iter().map(|node| may_be_mosquitto(&node.conf)).collect();
    system.links().filter(move |link| brokers[link.local_node])
}

/// A bug of the broker's own version is a warning. If the files do not show the version, it is a note.
fn severity<C>(bug: &Bug<C>, conf: &Config) -> Option<Severity> {
    severity_if(conf, |image| bug.is_in(image))
}

fn severity_if(conf: &Config, has_bug: impl Fn(Image) -> bool) -> Option<Severity> {
    match conf.image() {
        Some(image) => has_bug(image).then_some(Severity::Warning),
        None => Some(Severity::Note),
    }
}

/// Finds settings with which some versions 2.0.x lose or hold back messages.
fn find_bugs(system: &System, found: &mut Findings) {
    for conf in confs(system) {
        if let Some(line) = conf.lines.options.get("mount_point")
            && let Some(severity) = severity(&KEPT_MOUNT_POINT, conf)
        {
            found.add(
                severity,
                conf.at(*line),
                KEPT_MOUNT_POINT.to_string(),
                "install a newer mosquitto",
            );
        }
        if let Some(line) = conf.access_sources.per_listener
            && let Some(severity) = severity(&NO_OFFLINE_QUEUES, conf)
        {
            let what = format!("with `per_listener_settings true`, {NO_OFFLINE_QUEUES}");
            let fix = "install mosquitto 2.1, or give all listeners the same logins and ACL, and \
                       remove this line";
            found.add(severity, conf.at(line), what, fix);
        }
    }
    let all: Vec<_> = system.links().collect();
    for link in &all {
        find_single_handshake(system, link, found);
    }
    for link in links(system) {
        find_stalled_bridge(system, &all, &link, found);
        find_unsaved_bridge(&link, found);
    }
}

/// Each bridge with QoS 2 would have this bug of one release, so it is reported only for its image.
fn find_single_handshake(system: &System, link: &Link<'_>, found: &mut Findings) {
    let Some(number) = system.rule_with_single_handshake(link) else { return };
    let what = format!("as the receiver of bridge {}, {SINGLE_HANDSHAKE}", link.settings.name);
    let fix = "install a newer mosquitto, or give the rule QoS 1";
    found.add(Severity::Warning, link.at(number), what, fix);
}

fn find_stalled_bridge(system: &System, links: &[Link<'_>], link: &Link<'_>, found: &mut Findings) {
    let flows = system.stalling_flows(link);
    let with_bug = flows.iter().filter_map(|(flow, line)| {
        let severity = match flow.sender.map(|node| &system.nodes[node].conf) {
            Some(conf) if may_be_mosquitto(conf) => severity(&STALLED_BRIDGE, conf)?,
            None if link.service().is_none() => Severity::Note,
            _ => return None,
        };
        Some((severity, *line))
    });
    let Some((severity, rule_line)) =
        with_bug.min_by_key(|(severity, line)| (Reverse(*severity), *line))
    else {
        return;
    };
    let what = format!("after a cut of bridge {}, {STALLED_BRIDGE}", link.settings.name);
    let fix = "give the rule QoS 1; `--explain burst` has the lines that keep QoS 2";
    found.add(severity, link.at(rule_line), what, fix);
    // That line at the remote broker alone would make it send more than a limited receiver accepts.
    if flows.iter().all(|(flow, _)| flow.receiver.is_none()) {
        // An owner who has lifted this limit has probably done so at both brokers.
        let is_lifted = system.inflight_limit(link.local_node) == Limit::Lifted;
        let at_most = if is_lifted { Severity::Note } else { severity };
        found.holds_unless(at_most, &format!("the remote broker has `{}`", STALLED_BRIDGE.cure));
    }
    if let Some(changes) =
        proposals::lifting(system, links, flows.iter().map(|(flow, _)| flow.receiver).collect())
    {
        found.propose(changes);
    }
    let rules = link.settings.rules.iter().enumerate();
    let with_qos_2 = rules.filter(|(_, rule)| rule.qos() == QoS::ExactlyOnce);
    found.propose(with_qos_2.map(|(at, _)| Change::qos(link, at, QoS::AtLeastOnce)));
}

fn find_unsaved_bridge(link: &Link<'_>, found: &mut Findings) {
    let Link { conf, settings: bridge, .. } = link;
    let queues = link.rules_for(Direction::Out).any(|(rule, _)| rule.qos() > QoS::AtMostOnce);
    if !queues || !conf.settings.persistence || bridge.local_cleansession {
        return;
    }
    // Nearly each bridge would have this bug of one release, so it is reported only for its image.
    if conf.image().is_some_and(|image| EXPIRED_BRIDGE.is_in(image)) {
        let at = link.at(link.lines.connection);
        found.add(Severity::Warning, at, EXPIRED_BRIDGE.to_string(), "install a newer mosquitto");
    } else if bridge.cleansession
        && let Some(severity) = severity(&UNSAVED_BRIDGE, conf)
    {
        let what = format!(
            "despite `local_cleansession false` in bridge {}, {UNSAVED_BRIDGE}",
            bridge.name
        );
        let cure = UNSAVED_BRIDGE.cure;
        let fix = format!("write `{cure}`, or install a newer mosquitto");
        found.add(severity, link.at(link.lines.line_or_start(cure.option)), what, fix);
        found.propose([Change::Bridge(link.number, BridgeOption::PersistentSession)]);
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
            "a.conf:4 note: after a cut of bridge a, mosquitto 2.0.0 to 2.0.12 lose most messages of \
                 QoS 2 that were queued for a bridge",
        ];
        expect(&CHECK, text, expected);
        let refused = "a.conf:1 note: mosquitto before 2.0.13 refuses a `max_keepalive` below 10, and does not start";
        expect(&CHECK, "max_keepalive 0\n", [refused]);
        expect(&CHECK, "max_keepalive 10\n", [""; 0]);
        expect(&CHECK, "persistence true\nconnection a\naddress h\ntopic # in 1\n", [""; 0]);
    }
}
