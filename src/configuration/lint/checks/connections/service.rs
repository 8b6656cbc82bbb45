//! Finds bridges whose connection or rules exceed the known limits of a public [`Service`], such as
//! AWS IoT Core. This check simulates nothing.

use twinboard_messaging::broker::BridgeSettings;
use twinboard_messaging::broker::service::{Login, Reaction, Service, version_name};
use twinboard_messaging::mqtt::packet::ProtocolLevel;
use twinboard_messaging::mqtt::{BridgeRule, Direction, Filter, TopicSet};

use crate::conf::advice::new_rule::for_service;
use crate::conf::mosquitto::rule_line;
use crate::lint::fix::{BridgeOption, Change, proposals};
use crate::lint::system::Link;
use crate::lint::{Check, Findings, Severity, System};

/// One fix rewrites at most this many rules.
const MAX_CHANGES: usize = 10;

pub(in crate::lint::checks) static CHECK: Check = Check {
    id: "service",
    about: "a bridge to a public service that refuses one of its settings",
    why: "AWS IoT Core, Azure IoT Hub, HiveMQ Cloud, RabbitMQ, ThingsBoard and The Things Stack accept less \
          than mosquitto. They close the connection, and the bridge connects again forever, or they drop messages \
          and say nothing. Some of what is known of them comes from public reports; then the message says so.",
    find: |system, found| system.links().for_each(|link| check(system, found, &link)),
};

fn check(system: &System, found: &mut Findings, link: &Link<'_>) {
    let Some((service, port)) = link.service() else { return };
    check_connection(system, found, link, service, port);
    check_rules(found, link, service);
}

/// Reports the settings with which the bridge cannot connect, or cannot stay connected.
fn check_connection(
    system: &System,
    found: &mut Findings,
    link: &Link<'_>,
    service: &Service,
    port: u16,
) {
    let mut add = |option: &str, what: String, fix: &str, change: Option<BridgeOption>| {
        report(
            found,
            Severity::Error,
            service,
            link.at(link.lines.line_or_start(option)),
            &what,
            fix,
        );
        if let Some(option) = change {
            found.propose([Change::Bridge(link.number, option)]);
        }
    };
    let settings = link.settings;
    if let Some(problem) = service.port_problem(port, settings.tls.is_some()) {
        let fix =
            "the example in the manual's page cloud-services.md has the port and the lines for TLS";
        add("address", format!("{problem}: {port}"), fix, None);
    }
    if !service.accepts(settings.level) {
        let what = format!("it does not accept {}", version_name(settings.level));
        let fix = format!("write `bridge_protocol_version {}`", service.versions[0]);
        add(
            "bridge_protocol_version",
            what,
            &fix,
            service.accepts(ProtocolLevel::V311).then_some(BridgeOption::Mqtt311),
        );
    }
    let sends_bit = settings.try_private && settings.level != ProtocolLevel::V5;
    if sends_bit && let Some(reaction) = service.bridge_bit {
        let what = format!(
            "{reaction} if `try_private` is true, which is the default{}",
            service.certainty("bridge_bit")
        );
        add("try_private", what, "write `try_private false`", Some(BridgeOption::NoTryPrivate));
    }
    let publishes_state = settings.notifications && !settings.notifications_local_only;
    let state = settings.notification_topic();
    if publishes_state && let Some((reaction, key)) = service.reaction_to(&state, link.client_id())
    {
        let what = format!(
            "it does not allow the topic `{state}`, on which the bridge publishes its state, so {reaction}{}",
            service.certainty(key)
        );
        let no_state = proposals::without_remote_state(system, link);
        add("notifications", what, &no_state.advice(), Some(no_state));
    }
    if let Some((alpn_port, name)) = &service.certificate_alpn
        && *alpn_port == port
        && let Some(tls) = &settings.tls
        && tls.certificate.is_some()
        && tls.protocol.as_ref() != Some(name)
    {
        add(
            "address",
            format!("on port {port}, a client with a certificate needs ALPN"),
            &format!("write `bridge_alpn {name}`"),
            None,
        );
    }
    if let Some(login) = service.login
        && !service.has_other_login(settings.tls.as_ref(), settings.remote_username.is_some())
        && let Some(MissingLogin { what, option, fix }) = missing_login(login, settings)
    {
        add(option, what.to_owned(), fix, None);
    }
    if let Some(id) = &service.client_id
        && !link.lines.options.contains_key("remote_clientid")
    {
        let what = format!("the client id must be {id}");
        add("remote_clientid", what, "add `remote_clientid`", None);
    }
}

/// What a bridge lacks to log in.
struct MissingLogin {
    what: &'static str,
    /// The option at whose line the finding stands.
    option: &'static str,
    fix: &'static str,
}

fn missing_login(login: Login, settings: &BridgeSettings) -> Option<MissingLogin> {
    let has_certificate = settings.tls.as_ref().is_some_and(|tls| tls.certificate.is_some());
    match login {
        Login::Certificate if !has_certificate => Some(MissingLogin {
            what: "it requires a client certificate",
            option: "bridge_certfile",
            fix: "add `bridge_cafile`, `bridge_certfile` and `bridge_keyfile`",
        }),
        Login::User | Login::Password if settings.remote_username.is_none() => Some(MissingLogin {
            what: "it needs a user name",
            option: "remote_username",
            fix: "add `remote_username`",
        }),
        Login::Password if settings.remote_password.is_none() => Some(MissingLogin {
            what: "it needs a password",
            option: "remote_username",
            fix: "add `remote_password`",
        }),
        _ => None,
    }
}

fn report(
    found: &mut Findings,
    severity: Severity,
    service: &Service,
    at: (&str, usize),
    what: &str,
    fix: &str,
) {
    let what = format!("{}: {what}", service.name);
    found.add(severity, at, what, fix);
}

/// Reports the rules with a QoS or a topic that the service does not accept.
fn check_rules(found: &mut Findings, link: &Link<'_>, service: &Service) {
    let max_qos = service.max_qos();
    let changes = accepted_rules(link, service);
    for (rule, line) in link.rules() {
        let add = |found: &mut Findings, severity, what: String, fix: String| {
            report(found, severity, service, link.at(line.line), &what, &fix);
        };
        if rule.qos() > max_qos
            && let Some(reaction) = service.above_max_qos
        {
            let only_subscribes = service.lowers_subscriptions && !rule.goes(Direction::Out);
            let reaction = if only_subscribes { Reaction::Lowers } else { reaction };
            let severity =
                if reaction == Reaction::Lowers { Severity::Note } else { Severity::Error };
            let what = format!(
                "its highest QoS is {}. If a message has a higher QoS, {reaction}",
                max_qos.level()
            );
            add(found, severity, what, format!("give this rule the QoS {}", max_qos.level()));
            found.propose(changes.clone());
        }
        if service.is_too_deep(rule.remote_filter().as_str()) {
            add(
                found,
                Severity::Error,
                format!("`{}` has too many slashes", rule.remote_filter()),
                "use fewer levels".to_owned(),
            );
        }
        if !service.shares && rule.goes(Direction::In) && rule.remote_filter().group().is_some() {
            add(
                found,
                Severity::Error,
                "it does not support shared subscriptions".to_owned(),
                "remove `$share/GROUP/` from the topic".to_owned(),
            );
        }
        // Without `try_private`, the check `echo` finds this. With MQTT 5, the bridge asks not to
        // get its own messages.
        let relies_on_the_bit =
            link.settings.try_private && link.settings.level != ProtocolLevel::V5;
        if rule.direction() == Direction::Both && relies_on_the_bit && service.bridge_bit.is_none()
        {
            let what = "it cannot tell a bridge from a client, so with a `both` rule it sends \
                        each of the bridge's messages back"
                .to_owned();
            add(
                found,
                Severity::Warning,
                what,
                "write one rule with `out` and one with `in`, for different topics".to_owned(),
            );
        }
        let directions = [
            (Direction::Out, service.publish(link.client_id()), "accepts messages"),
            (Direction::In, service.subscribe(link.client_id()), "lets a client subscribe"),
        ];
        for (direction, accepted, verb) in directions {
            if rule.goes(direction) && !is_accepted(rule, &accepted) {
                let names: Vec<_> = accepted.iter().map(|filter| format!("`{filter}`")).collect();
                let (severity, unless) = if service.has_topics_by_account {
                    (Severity::Note, ", unless your account has other topics")
                } else {
                    (Severity::Error, "")
                };
                let what = format!("it {verb} only on {}{unless}", names.join(", "));
                add(found, severity, what, better_topic(link, service, rule, direction));
                if with_accepted_topic(link, service, rule).is_some() {
                    found.propose(changes.clone());
                }
            }
        }
    }
}

/// The changes that give all rules a QoS and a topic that the service accepts; none if they are too many to list.
fn accepted_rules(link: &Link<'_>, service: &Service) -> Vec<Change> {
    let mut changes = Vec::new();
    for (at, rule) in link.settings.rules.iter().enumerate() {
        if let Some(new) = with_accepted_topic(link, service, rule) {
            changes.push(Change::Rule { link: link.number, rule: at, new: Some(new) });
        } else if rule.qos() > service.max_qos() {
            changes.push(Change::qos(link, at, service.max_qos()));
        }
    }
    if changes.len() > MAX_CHANGES { Vec::new() } else { changes }
}

/// The replacement of a rule whose topic the service refuses, unless the user must choose that.
fn with_accepted_topic(
    link: &Link<'_>,
    service: &Service,
    rule: &BridgeRule,
) -> Option<BridgeRule> {
    let accepted = match rule.direction() {
        Direction::Out => service.publish(link.client_id()),
        Direction::In => service.subscribe(link.client_id()),
        Direction::Both => return None,
    };
    if service.has_topics_by_account || is_accepted(rule, &accepted) {
        return None;
    }
    for_service(service, link.client_id(), rule, rule.direction())
        .filter(|new| !new.pattern().is_empty())
}

/// A service without a list of filters accepts all topics.
fn is_accepted(rule: &BridgeRule, accepted: &[Filter]) -> bool {
    let topics = TopicSet::of(rule.remote_filter());
    accepted.is_empty() || accepted.iter().any(|filter| TopicSet::of(filter).is_superset(&topics))
}

/// How one direction of a rule gets a topic that the service accepts.
fn better_topic(
    link: &Link<'_>,
    service: &Service,
    rule: &BridgeRule,
    direction: Direction,
) -> String {
    let now = format!("at present, its topic at the service is `{}`", rule.remote_filter());
    match for_service(service, link.client_id(), rule, direction) {
        Some(new) if new.pattern().is_empty() => {
            format!(
                "the service has fixed topics, so write a rule for each of yours, such as `{}`; {now}",
                rule_line(&new)
            )
        }
        Some(new) => format!("write `{}` for this direction; {now}", rule_line(&new)),
        None => format!("give the rule one of these topics on the remote side; {now}"),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use twinboard_messaging::broker::service;

    use super::{CHECK, Severity};
    use crate::lint::fixtures::{expect, found, system};

    fn check(host: &str, lines: &str, expected: &[&str]) {
        let text = format!("connection a\naddress {host}:8883\n{lines}\n");
        let found = found(&CHECK, &system(&[("a.conf", &text)]));
        assert_eq!(found, expected, "{text}");
    }

    #[test]
    fn what_services_do_not_accept() {
        let azure = "remote_clientid lamp\nremote_username u\ntry_private false\nnotifications false\nbridge_cafile a\n";
        check(
            "hub.azure-devices.net",
            &format!("{azure}topic # out 1 lamp/ devices/lamp/messages/events/"),
            &[],
        );
        check(
            "hub.azure-devices.net",
            &format!("{azure}topic lamp/# out 1"),
            &[
                "a.conf:8 error: Azure IoT Hub: it accepts messages only on `devices/lamp/messages/events/#`, \
               `$iothub/#`",
            ],
        );
        check(
            "x.iot.eu-west-1.amazonaws.com",
            "bridge_cafile a\nbridge_certfile b\nbridge_keyfile c\ntopic # out 2",
            &[
                "a.conf:1 error: AWS IoT Core: it does not allow the topic `$SYS/broker/connection/host.a/state`, \
                 on which the bridge publishes its state, so it closes the connection (this is not certain: it is \
                 known from reports)",
                "a.conf:6 error: AWS IoT Core: its highest QoS is 1. If a message has a higher QoS, it never \
                 acknowledges the message",
            ],
        );
        check(
            "rabbitmq",
            "topic # out 1",
            &[
                "a.conf:1 error: RabbitMQ: it closes the connection if `try_private` is true, which is the default",
            ],
        );
        check(
            "x.hivemq.cloud",
            "remote_username u\nremote_password p\ntopic # out 2",
            &["a.conf:2 error: HiveMQ Cloud: it expects TLS on this port: 8883"],
        );
        check("mosquitto.example.org", "topic # out 2", &[]);
    }

    #[test]
    fn what_depends_on_the_login_the_direction_or_the_account() {
        let quiet = "notifications false\nbridge_cafile a\n";
        let certificate = "bridge_certfile b\nbridge_keyfile c\n";
        let aws = "x.iot.eu-west-1.amazonaws.com";
        let azure = "hub.azure-devices.net:8883\ntry_private false\nremote_username u";
        let error = Some(Severity::Error);
        let warning = Some(Severity::Warning);
        let note = Some(Severity::Note);
        for (lines, expected) in [
            (format!("{aws}:443\nbridge_alpn mqtt\nremote_username u\ntopic a out 1"), None),
            (format!("{aws}:443\n{certificate}topic a out 1"), error),
            (format!("{aws}:443\n{certificate}bridge_alpn x-amzn-mqtt-ca\ntopic a out 1"), None),
            (format!("{aws}:8883\n{certificate}topic a both 1"), warning),
            (format!("{aws}:8883\n{certificate}topic a in 2"), error),
            (
                format!("{azure}\nremote_clientid d\ntopic devices/d/messages/devicebound/# in 2"),
                note,
            ),
            (format!("{azure}\nremote_clientid d\ntopic devices/d/messages/events/# out 2"), error),
            (
                format!(
                    "{azure}\nremote_clientid d/m\ntopic devices/d/modules/m/messages/events/# out 1"
                ),
                None,
            ),
            (
                format!(
                    "thingsboard:8883\ntry_private false\n{certificate}topic v1/devices/me/telemetry out 1"
                ),
                None,
            ),
            (
                "thingsboard:8883\ntry_private false\nremote_username u\ntopic own out 1"
                    .to_owned(),
                note,
            ),
            ("rabbitmq:8883\ntry_private false\ntopic $share/g/a in 1".to_owned(), error),
        ] {
            let text = format!("connection a\n{quiet}address {lines}\n");
            let found = CHECK.findings(&crate::lint::fixtures::system(&[("a.conf", &text)]));
            let severities: Vec<_> = found.iter().map(|finding| finding.severity).collect();
            assert_eq!(severities, Vec::from_iter(expected), "{text}{found:?}");
        }
    }

    /// The page for users has a bridge to each service.
    #[test]
    fn the_bridges_of_the_page_are_accepted() {
        let page = include_str!("../../../../../assets/manual/cloud-services.md");
        let bridges = page.split("```conf\n").skip(1).filter_map(|rest| rest.split("```").next());
        let mut documented = BTreeSet::new();
        for text in bridges {
            let address = text.lines().find_map(|line| line.strip_prefix("address "));
            let host = address.and_then(|address| address.split(':').next()).expect("an address");
            documented.insert(&service::find(host).unwrap_or_else(|| panic!("{host}")).name);
            expect(&CHECK, text, [""; 0]);
        }
        assert_eq!(documented.len(), service::all().count());
    }
}
