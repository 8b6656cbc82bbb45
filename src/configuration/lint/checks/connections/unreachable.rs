//! Finds brokers that their clients or bridges cannot reach: a listener on loopback in a container,
//! a port mapping that leads nowhere, or a bridge with the wrong port, protocol or TLS setting.
//!
//! It simulates nothing, and reads the [`Site`] of each config.

use core::net::IpAddr;

use twinboard_messaging::broker::Address;
use twinboard_messaging::broker::transport::Protocol;

use super::never_connects;
use crate::conf::advice::correction::{Action, Correction};
use crate::conf::mosquitto::{ADD_TLS, Config, Listener, TLS_PORT};
use crate::conf::reach::{ListenerReach, Login};
use crate::conf::site::{Container, Effect, Lead, Site, Source};
use crate::files::discover::compose::CONF;
use crate::lint::system::{Link, Node};
use crate::lint::{Check, Findings, Severity, System};

pub(in crate::lint::checks) static CHECK: Check = Check {
    id: "unreachable",
    about: "a port that its clients or a bridge cannot reach, or not with their protocol",
    why: "Without a `listener` line, or on 127.0.0.1, mosquitto accepts only clients on its own machine. In a \
         container, these are the programs of that container: also a port that Docker publishes answers \
         \"connection refused\". Containers connect to each other at their own ports, not at the published ones. A \
         bridge uses TLS only with `bridge_cafile`, `bridge_capath` or `bridge_tls_use_os_certs`, whatever its port \
         is.\n\n\
         A file with only bridges is a part of an unseen broker, whose listeners and persistence are unknown. It \
         has no effect unless the main file includes it with `include_dir`. It counts as the main file if a \
         container runs it, or if it is named `mosquitto.conf` outside `conf.d` and `share/mosquitto`.",
    find,
};

/// The lines that open a broker to other machines.
const OPENING_LINES: &str = "`listener 1883`, a `password_file` and `allow_anonymous false`; then \
                             each client needs a login";

fn find(system: &System, found: &mut Findings) {
    for node in &system.nodes {
        check_broker(&node.conf, found);
        check_text_listeners(&node.conf, found);
    }
    for link in system.links() {
        if let Some((what, fix)) = link
            .settings
            .addresses
            .iter()
            .find_map(|address| address_problem(system, &link, address))
        {
            found.add_corrected(
                Severity::Warning,
                link.at(link.lines.line_or_start("address")),
                never_connects(&link, what),
                fix,
            );
        }
    }
}

/// Whether a bridge fails at each of its addresses of the broker to which the simulation connects it.
pub(in crate::lint) fn is_unreachable(system: &System, link: &Link<'_>) -> bool {
    let mut addresses = link.addresses_of_remote_node().peekable();
    addresses.peek().is_some()
        && addresses.all(|address| address_problem(system, link, address).is_some())
}

/// Only Twinboard's broker has `protocol text`, and its clients cannot send a password.
fn check_text_listeners(conf: &Config, found: &mut Findings) {
    for port in conf.reach().iter().filter(|port| port.is_text) {
        let at = conf.at(port.listener.line);
        let number = port.listener.port;
        if conf.image().is_some() {
            let what = format!(
                "port {number} has Twinboard's own `protocol text`: mosquitto does not start with it"
            );
            let fix = "run this file with `twinboard broker`, or remove the listener";
            found.add(Severity::Error, at, what, fix);
        }
        if port.login == Login::Impossible {
            let what = format!("port {number} refuses every client: text clients have no password");
            let fix = Correction::add_below(port.listener.line, "listener_allow_anonymous true")
                .followed_by(" below it, which lets everybody in");
            found.add_corrected(Severity::Warning, at, what, (conf, fix));
        }
    }
}

fn check_broker(conf: &Config, found: &mut Findings) {
    let Some(site) = conf.site() else { return };
    if conf.may_have_unseen_listeners() {
        return;
    }
    if let Some(container) = conf.container() {
        check_container_loopback(conf, site, container, found);
        check_bind_addresses(conf, container, found);
        check_port_mappings(conf, container, found);
    } else if conf.listeners.is_empty() {
        let what =
            "without a `listener` line, only clients on the broker's own machine can connect";
        found.add(
            Severity::Note,
            (conf.beginning().0, None),
            what,
            format!("for other machines, add {OPENING_LINES}"),
        );
    }
}

/// Reports the ports that only programs inside the container can reach.
fn check_container_loopback(
    conf: &Config,
    site: &Site,
    container: &Container,
    found: &mut Findings,
) {
    for port in conf.reach().iter().filter(|port| !port.from_containers) {
        let line = port.listener.line;
        let number = port.listener.port;
        // Line 0 stands for the default listener of a config without a `listener` line.
        let (why, fix) = match line {
            0 if site.source == Source::NoConfig => (
                "its command has no `-c`, so mosquitto reads no config file",
                Correction::by_hand(format!("add `-c {CONF}` to the command")),
            ),
            0 if site.source == Source::Image => (
                "the config file of its image has no `listener`",
                Correction::by_hand(format!("mount a config file at {CONF}, with {OPENING_LINES}")),
            ),
            0 => {
                ("there is no `listener` line", Correction::by_hand(format!("add {OPENING_LINES}")))
            }
            _ if port.published.is_none() && conf.listeners.len() > 1 => continue,
            _ => (
                "the listener's address is the container's own loopback address",
                open_bind_address(conf, line).unwrap_or_else(|| {
                    Correction::write(line, &format!("listener {number}"))
                        .followed_by(", which opens the port to others")
                }),
            ),
        };
        let what = format!(
            "port {number} refuses all clients outside the container `{}`: {why}",
            container.service
        );
        found.add_corrected(Severity::Warning, conf.at(line.max(1)), what, (conf, fix));
        if let Some(doubt) = site.script(Effect::ChangesConfig) {
            found.holds_unless(Severity::Note, &doubt);
        } else if line == 0 && container.has_unknown_version {
            found.holds_unless(Severity::Warning, "its image has mosquitto 1");
        } else if port.may_be_open() {
            found.holds_unless(Severity::Warning, "its build of mosquitto ignores that address");
        }
    }
}

/// Reports the `ports` of a compose file behind which nothing listens.
fn check_port_mappings(conf: &Config, container: &Container, found: &mut Findings) {
    let is_used = |ports: &std::ops::RangeInclusive<u16>| {
        conf.ports().iter().any(|port| ports.contains(port))
    };
    let severity = if container.ports.iter().any(|ports| is_used(&ports.inside)) {
        Severity::Note
    } else {
        Severity::Warning
    };
    for ports in container.ports.iter().filter(|ports| !is_used(&ports.inside)) {
        let what = format!(
            "the port mapping `{}` leads to a port on which `{}` does not listen",
            ports.text, container.service
        );
        found.add(
            severity,
            (&ports.place.0, ports.place.1),
            what,
            "remove this port, or open it with a `listener`",
        );
    }
}

/// Reports listeners on an address that the container may not have, such as that of its
/// machine.
fn check_bind_addresses(conf: &Config, container: &Container, found: &mut Findings) {
    if container.is_in_the_network {
        return;
    }
    for listener in &conf.listeners {
        let Some(host) = &listener.bind_address else { continue };
        let is_single =
            host.parse().is_ok_and(|ip: IpAddr| !ip.is_loopback() && !ip.is_unspecified());
        if is_single && !container.hosts.contains(host) {
            let what = format!(
                "mosquitto does not start unless the container `{}` itself has the address {host}",
                container.service
            );
            let fix = format!(
                "write `listener {}`, and put the machine's address into `ports` in the compose file",
                listener.port
            );
            found.add(Severity::Warning, conf.at(listener.line), what, fix);
        }
    }
}

/// Opens the listener that begins in this line, if it has its address from the old `bind_address`.
fn open_bind_address(conf: &Config, line: usize) -> Option<Correction> {
    let address = *conf.lines.options.get("bind_address")?;
    if line != address && conf.lines.options.get("port") != Some(&line) {
        return None;
    }
    let (file, number) = conf.at(address);
    let words =
        format!("write `bind_address 0.0.0.0` in {file}:{number}, which opens the port to others");
    Some(Correction::new(address, Action::SetValue("0.0.0.0"), words))
}

/// What opens a port that only the broker's own machine can reach.
fn how_to_open(conf: &Config, reach: &ListenerReach) -> Correction {
    let Listener { port, line, .. } = reach.listener;
    if let Some(correction) = open_bind_address(conf, line) {
        return correction;
    }
    let listener = format!("listener {port}");
    if line > 0 {
        let file = conf.at(line).0;
        let words = format!(
            "in {file}, write `{listener}` without an address, which opens the port to others"
        );
        return Correction::new(line, Action::Write(listener), words);
    }
    let mut actions = vec![(0, Action::AddBelow(listener.clone()))];
    // The first `listener` line makes `allow_anonymous false` the default, also for the clients of
    // today.
    let lines = if conf.lines.options.contains_key("allow_anonymous") {
        format!("`{listener}`, which opens the port to others")
    } else {
        actions.push((0, Action::AddBelow("allow_anonymous true".to_owned())));
        format!(
            "`{listener}` and `allow_anonymous true`, which lets everybody in, or else that \
             listener and a `password_file`; then each client needs a login"
        )
    };
    let words = match conf.site().map(|site| site.source) {
        Some(Source::Image | Source::NoConfig) => {
            format!("start that service with a config file that has {lines}")
        }
        _ => format!("in {}, add {lines}", conf.beginning().0),
    };
    Correction { actions, ..Correction::by_hand(words) }
}

/// What is wrong with an address, and what to do.
fn address_problem<'a>(
    system: &'a System,
    link: &Link<'a>,
    address: &Address,
) -> Option<(String, (&'a Config, Correction))> {
    let by_hand = |words: &str| (link.conf, Correction::by_hand(words));
    let has_tls = link.settings.tls.is_some() || link.lines.options.contains_key("bridge_psk");
    let lead = link.conf.site().and_then(|site| site.leads.get(address));
    if address.is_loopback()
        && link.conf.container().is_some()
        && matches!(lead, Some(Lead::Outside | Lead::ToldOutside))
    {
        let fix = "write the name of the other service with the port of its `listener`, or `host.docker.internal` \
             for the machine";
        return Some((
            format!("inside a container, `{}` means that container itself", address.host),
            by_hand(fix),
        ));
    }
    if lead == Some(&Lead::UnknownName) {
        let what = format!(
            "a container with `network_mode: host` cannot resolve the service name `{}`",
            address.host
        );
        return Some((
            what,
            by_hand("publish the port of that service, and write `localhost` with that port"),
        ));
    }
    let Some((remote, port)) =
        lead.and_then(Lead::broker).and_then(|(at, port)| Some((system.nodes.get(at)?, port)))
    else {
        let lacks_tls = address.port == TLS_PORT && !has_tls && link.remote_node.is_none();
        if !lacks_tls {
            return None;
        }
        return Some((
            format!(
                "port {TLS_PORT} is the port for TLS, but the bridge has no option that turns TLS on; you can ignore \
                 this if that port has no TLS"
            ),
            by_hand(&format!("if the remote port has TLS, {ADD_TLS}")),
        ));
    };
    let name = &remote.name;
    let ports = remote.conf.known_reach();
    let Some(reach) = ports
        .iter()
        .filter(|reach| reach.listener.port == port)
        .max_by_key(|reach| reach.from_containers)
    else {
        if remote.conf.may_have_unseen_listeners() || !matches!(lead, Some(Lead::Named(..))) {
            return None;
        }
        let mut text = "address".to_owned();
        for other in &link.settings.addresses {
            let port = if other == address { ports[0].listener.port } else { other.port };
            text += &format!(" {}:{port}", other.host);
        }
        let fix = (link.conf, Correction::write(link.lines.line_or_start("address"), &text));
        return Some((format!("{name} does not listen on port {port}"), fix));
    };
    let (what, fix) = listener_problem(remote, reach, address, has_tls)?;
    Some((what, (&remote.conf, fix)))
}

/// Why a listener does not accept a bridge to `address`, and what to do. `has_tls` is about the
/// bridge.
fn listener_problem(
    remote: &Node,
    reach: &ListenerReach,
    address: &Address,
    has_tls: bool,
) -> Option<(String, Correction)> {
    let name = &remote.name;
    let Listener { port, transport, .. } = &reach.listener;
    let has_key = remote.conf.lines.options.contains_key("psk_hint");
    if reach.login == Login::BrokenTls {
        // The listener has that finding.
        None
    } else if !(reach.from_containers || (address.is_loopback() && reach.from_machine)) {
        let fix = how_to_open(&remote.conf, reach);
        Some((format!("{name} accepts only clients on its own machine"), fix))
    } else if transport.protocol != Protocol::Mqtt || reach.is_text {
        Some((
            format!("port {port} of {name} is not for plain MQTT"),
            Correction::by_hand("connect to a listener with `protocol mqtt`"),
        ))
    } else if transport.tls.is_some() && !has_tls {
        Some((format!("{name} expects TLS on port {port}"), Correction::by_hand(ADD_TLS)))
    } else if has_tls && transport.tls.is_none() && !has_key {
        Some((
            format!("{name} has no TLS on port {port}"),
            Correction::by_hand(format!(
                "remove the bridge's TLS options, or give {name} a further `listener` with a `certfile` and a \
                 `keyfile`, and connect to that port"
            )),
        ))
    } else {
        None
    }
}
