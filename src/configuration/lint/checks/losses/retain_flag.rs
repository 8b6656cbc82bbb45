//! Finds bridges that do not forward the retain flag, so that the retained messages of their two
//! brokers drift apart. [`System::ways`] simulates that. It also finds bridges that bring the flag to
//! a broker that refuses it.

use twinboard_messaging::broker::Limits;
use twinboard_messaging::mqtt::Direction;
use twinboard_messaging::mqtt::packet::ProtocolLevel;

use crate::conf::advice::correction::Correction;
use crate::conf::advice::inflight;
use crate::conf::site::Image;
use crate::lint::fix::{BridgeOption, Change};
use crate::lint::system::Link;
use crate::lint::{Check, Findings, Severity, System};

pub(in crate::lint::checks) static CHECK: Check = Check {
    id: "retain-flag",
    about: "a bridge that loses the retain flag on the way, or is disconnected for it",
    why: "Retained messages are changed and deleted by messages with the retain flag. A broker \
          removes this flag for ordinary subscribers, except from messages that it sends because \
          of a new subscription. So a bridge with `try_private false` brings in a state as \
          retained when it connects, but the empty message that deletes the state arrives without \
          the flag and deletes nothing. With `bridge_outgoing_retain false`, no message that goes \
          out is retained at the remote broker, and no message retained there is deleted from here.\n\n\
          A broker with `retain_available false` ends the connection at each retained message. With \
          QoS 1 or 2, that message can be sent again and again, and then blocks all others.",
    find,
};

/// How a bridge gets the retain flag of the messages that it brings in.
fn how_to_keep_flag(system: &System, link: &Link<'_>) -> Correction {
    if let Some((service, _)) = link.service()
        && !service.accepts(ProtocolLevel::V5)
    {
        let name = &service.name;
        return Correction::by_hand(format!(
            "{name} needs these settings, so do not rely on the retained messages of this broker"
        ));
    }
    if !system.may_lead_to_other_broker(link) {
        return Correction::by_hand("remove `try_private false`");
    }
    // Such a broker has no limit of messages in flight, or is advised to lift it.
    let needs_maximum = link.settings.receive_maximum.is_none()
        && (link.conf.settings.limits.max_inflight_messages == 0
            || inflight::has_qos_2(link.settings, Direction::In));
    if link.conf.image() == Some(Image::V1) || needs_maximum && link.conf.is_before_2_1() {
        return Correction::by_hand(
            "if the remote broker is mosquitto, remove `try_private false`; others need a \
             bridge with MQTT 5, and for that a newer mosquitto here",
        );
    }
    let (expiry, seconds) = BridgeOption::SessionExpiry.line();
    // A clean session needs it, too: the same answer advises a persistent one.
    let needs_expiry = link.settings.session_expiry_s == 0;
    if needs_expiry && !link.conf.may_know(expiry) {
        return Correction::by_hand(
            "if the remote broker is mosquitto, remove `try_private false`; others need \
             `bridge_protocol_version mqttv50`, and then queue nothing during a cut",
        );
    }
    let set = |option, value: &str| {
        Correction::set(
            link.lines.options.get(option),
            link.lines.connection,
            &format!("{option} {value}"),
        )
    };
    let mut fix = set("bridge_protocol_version", "mqttv50");
    if needs_expiry {
        fix = fix.and(set(expiry, &seconds));
    }
    if needs_maximum {
        fix = fix.and(set("bridge_receive_maximum", "20"));
    }
    if link.remote_node.is_none() && link.service().is_none() {
        let version = if fix.actions.len() > 1 { " and mosquitto 2.1 here" } else { "" };
        return Correction::by_hand(format!(
            "if the remote broker is mosquitto, remove `try_private false`; others need MQTT 5{version}: {}",
            fix.words
        ));
    }
    let more = if fix.actions.len() > 1 { ", and this one must be mosquitto 2.1" } else { "" };
    fix.followed_by(&format!("; the remote broker must accept MQTT 5{more}"))
}

/// Reports the directions in which a retained message ends the bridge's connection.
fn report_refused_flag(system: &System, link: &Link<'_>, found: &mut Findings) {
    let is_refused = |direction| {
        link.rules_for(direction).next().is_some() && system.refuses_retained(link, direction)
    };
    let what = |verb| {
        format!("if bridge {} {verb} a retained message, it is disconnected", link.settings.name)
    };
    if is_refused(Direction::In) {
        let number = link.conf.lines.options.get("retain_available").copied();
        let at = link.at(number.unwrap_or(link.lines.connection));
        found.add(Severity::Warning, at, what("receives"), "remove `retain_available false`");
    }
    if link.settings.outgoing_retain && is_refused(Direction::Out) {
        let fix = "remove the remote broker's `retain_available false`";
        found.add(Severity::Warning, link.at(link.lines.connection), what("sends"), fix);
        found.propose([Change::Bridge(link.number, BridgeOption::OutgoingRetain(false))]);
    }
}

fn find(system: &System, found: &mut Findings) {
    let (walks, _) = found.walks(system);
    for link in system.links() {
        // The check `refused` reports a bridge that does not connect at all.
        if walks.refused.iter().all(|(refused, _)| *refused != link.number) {
            report_refused_flag(system, &link, found);
        }
        let retains = |limits: &Limits| limits.retain_available;
        if !retains(&link.conf.settings.limits) || !system.remote_limits(&link).is_none_or(retains)
        {
            continue;
        }
        let ways = system.ways(&link);
        let loses =
            |direction| ways.iter().any(|way| way.direction == direction && way.loses_retain_flag);
        let name = &link.settings.name;
        if !link.is_known_as_bridge() && loses(Direction::In) {
            let what = format!(
                "bridge {name} receives changes without the retain flag, so this broker keeps \
                 the old retained values"
            );
            let at = link.at(link.lines.line_or_start("try_private"));
            found.add_corrected(
                Severity::Warning,
                at,
                what,
                (link.conf, how_to_keep_flag(system, &link)),
            );
            if !system.may_lead_to_other_broker(&link) {
                found.propose([Change::Bridge(link.number, BridgeOption::TryPrivate)]);
            }
        }
        if !link.settings.outgoing_retain && loses(Direction::Out) {
            let what = format!(
                "bridge {name} sends messages without the retain flag: the remote broker does not retain them for \
                 later subscribers, and deleting a retained message here does not delete it there"
            );
            let at = link.at(link.lines.line_or_start("bridge_outgoing_retain"));
            let fix = "remove `bridge_outgoing_retain false`, unless you want that";
            found.add(Severity::Note, at, what, fix);
            found.propose([Change::Bridge(link.number, BridgeOption::OutgoingRetain(true))]);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::CHECK;
    use crate::lint::fixtures::expect_bridge;

    #[test]
    fn flags() {
        let check = |rest, expected: &[&str]| expect_bridge(&CHECK, rest, expected);
        check("topic # both 2", &[]);
        check("topic # in 2\nbridge_outgoing_retain false", &[]);
        check("topic # out 2\ntry_private false", &[]);
        check(
            "topic # in 2\ntry_private false",
            &[
                "a.conf:4 warning: bridge a receives changes without the retain flag, so this broker keeps the old \
                 retained values",
            ],
        );
        check(
            "bridge_outgoing_retain false\ntopic # out 2",
            &[
                "a.conf:3 note: bridge a sends messages without the retain flag: the remote broker does not retain \
                 them for later subscribers, and deleting a retained message here does not delete it there",
            ],
        );
    }
}
