//! Works out to which broker of the user's folder each address of a bridge leads.
//!
//! No name is looked up in the network. `address west.example.org` leads to the broker of
//! `west.conf` because of its name; other clues are the names of containers, bind addresses and
//! ports. The answer is a [`Lead`], which also says how certain it is. Where the files leave it
//! unclear, the user decides with `--address`.

use core::net::{IpAddr, Ipv4Addr};
use derive_more::Display;
use std::collections::{BTreeMap, BTreeSet};
use std::str::FromStr;

use twinboard_messaging::broker::{Address, service};

use super::Found;
use crate::conf::mosquitto;
use crate::conf::paths::{name, parent};
use crate::conf::remote::{self, Reachable};
use crate::conf::site::Lead;

/// Stands for a broker outside the folder.
const SIMULATED: &str = "simulated";
/// The hosts by which a container reaches the machine on which it runs.
const DOCKER_HOSTS: [&str; 4] =
    ["host-gateway", "host.docker.internal", "host.containers.internal", "172.17.0.1"];

/// `--address HOST:PORT=BROKER`: the broker of the folder that has this address.
#[derive(Debug, Clone, PartialEq, Eq, Display)]
#[display("{address}={}", broker.as_deref().unwrap_or(SIMULATED))]
pub struct KnownAddress {
    pub address: Address,
    /// The name of its board; none for a broker outside the folder, which is simulated.
    pub broker: Option<String>,
}

/// An address that several brokers of a folder may have.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnclearAddress {
    pub address: Address,
    /// The bridge that leads there, and its conf file.
    pub bridge: String,
    /// The names of the boards.
    pub brokers: Vec<String>,
}

impl FromStr for KnownAddress {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (address, broker) =
            text.rsplit_once('=').ok_or("write HOST:PORT=BROKER, or HOST:PORT=simulated")?;
        let broker =
            Some(broker.trim().to_owned()).filter(|broker| !broker.eq_ignore_ascii_case(SIMULATED));
        Ok(Self { address: mosquitto::address(address)?, broker })
    }
}

/// For each broker, where its addresses lead. `other_hosts` are hosts that run none of the brokers.
pub(super) fn map(
    brokers: &[Found],
    choices: &[KnownAddress],
    other_hosts: &[String],
) -> Vec<BTreeMap<Address, Lead>> {
    let mut map = HostMap {
        brokers,
        choices,
        other_hosts,
        by_host: BTreeMap::new(),
        by_port: BTreeMap::new(),
    };
    for (index, broker) in brokers.iter().enumerate() {
        for host in host_names(broker) {
            map.by_host.entry(host.to_lowercase()).or_default().push(index);
        }
        let mut ports = broker.conf.ports();
        if let Some(container) = &broker.paths.container {
            ports.extend(container.ports.iter().filter_map(|published| published.outside));
        }
        for port in ports {
            map.by_port.entry(port).or_default().push(index);
        }
    }
    map.by_host.values_mut().chain(map.by_port.values_mut()).for_each(Vec::dedup);
    let of_broker = |(from, broker): (usize, &Found)| {
        broker.addresses().map(|address| (address.clone(), map.lead(address, from))).collect()
    };
    brokers.iter().enumerate().map(of_broker).collect()
}

/// Counts a name that matches only in its first part as a guess, and takes back each guess that would
/// give a broker a second host.
pub(super) fn review_guesses(brokers: &[Found], leads: &mut [BTreeMap<Address, Lead>]) {
    let mut hosts: BTreeMap<usize, BTreeSet<String>> = BTreeMap::new();
    for (address, lead) in leads.iter().flatten() {
        if let Some((broker, _)) = lead.broker()
            && names_a_machine(address)
        {
            let host = address.host.trim_end_matches(".local");
            hosts.entry(broker).or_default().insert(host.to_owned());
        }
    }
    for (address, lead) in leads.iter_mut().flatten() {
        if let Lead::Named(broker, port) = *lead
            && has_only_first_part(&brokers[broker], &address.host)
        {
            *lead = Lead::Guessed(broker, port);
        }
        let Lead::Guessed(broker, _) = *lead else { continue };
        if names_a_machine(address) && hosts[&broker].len() > 1 {
            *lead = Lead::Unlikely(broker);
        }
    }
}

/// Whether the host is the same machine for each bridge. A number is the port of `address HOST PORT`.
fn names_a_machine(address: &Address) -> bool {
    !address.is_loopback()
        && !DOCKER_HOSTS.contains(&address.host.as_str())
        && address.host.parse::<u16>().is_err()
}

/// Whether a broker has the name `hub`, and the host is `hub.example.org`.
fn has_only_first_part(broker: &Found, host: &str) -> bool {
    let has = |host: &str| host_names(broker).iter().any(|name| name.eq_ignore_ascii_case(host));
    has(remote::short_name(host)) && !has(host) && !has(host.trim_end_matches(".local"))
}

/// All names and addresses by which a bridge may refer to a broker.
fn host_names(broker: &Found) -> Vec<&str> {
    let mut names = vec![broker.name.as_str()];
    if let Some(old_name) = &broker.old_name {
        names.push(old_name);
    }
    if broker.path.ends_with("mosquitto.conf") {
        names.push(name(parent(&broker.path)));
    }
    if let Some(rest) = broker.name.strip_prefix("mosquitto") {
        names.push(rest.trim_start_matches(['-', '_']));
    }
    names.extend(
        broker.conf.listeners.iter().filter_map(|listener| listener.bind_address.as_deref()),
    );
    if let Some(container) = &broker.paths.container {
        names.extend(container.hosts.iter().map(String::as_str));
    }
    names
}

/// Finds brokers by hosts and ports. A broker is named by its index, and `from` is always the
/// broker that has the bridge.
struct HostMap<'a> {
    brokers: &'a [Found],
    /// The user's `--address` options.
    choices: &'a [KnownAddress],
    other_hosts: &'a [String],
    by_host: BTreeMap<String, Vec<usize>>,
    by_port: BTreeMap<u16, Vec<usize>>,
}

/// A listener to which an address may lead.
struct Target {
    broker: usize,
    /// The port as the broker's config file names it.
    port: u16,
}

impl HostMap<'_> {
    fn lead(&self, address: &Address, from: usize) -> Lead {
        if let Some(choice) = self.choices.iter().rev().find(|choice| choice.address == *address) {
            return self.chosen_by_user(choice);
        }
        let container = self.brokers[from].paths.container.as_ref();
        if address.is_loopback() && container.is_some_and(|container| !container.has_host_network) {
            // In a container, the loopback leads only to the broker itself.
            let listens = self.brokers[from].conf.listens_on(address.port);
            return if listens { Lead::Named(from, address.port) } else { Lead::Outside };
        }
        let alias = container.and_then(|container| container.aliases.get(&address.host));
        let host = alias.unwrap_or(&address.host).as_str();
        if address.is_loopback() || DOCKER_HOSTS.contains(&host) {
            return self.on_same_machine(address, from).unwrap_or(Lead::Outside);
        }
        if let Some(lead) = self.in_container(host, address, from) {
            return lead;
        }
        if service::find(host).is_some() || self.other_hosts.iter().any(|other| other == host) {
            return Lead::Outside;
        }
        self.by_name(host, address.port, from)
            .or_else(|| self.guess_by_port(address, from))
            .unwrap_or(Lead::Outside)
    }

    fn chosen_by_user(&self, choice: &KnownAddress) -> Lead {
        let broker = choice.broker.as_ref().and_then(|name| super::position(self.brokers, name));
        let Some(broker) = broker else { return Lead::ToldOutside };
        let port = choice.address.port;
        Lead::Told(broker, self.listener_behind(broker, port).map_or(port, |target| target.port))
    }

    /// Looks for a broker with this port, and prefers one that is bound to this very address.
    fn on_same_machine(&self, address: &Address, from: usize) -> Option<Lead> {
        let is_bound =
            |target: &Target| reachable(&self.brokers[target.broker]).is_bound_to(address);
        choose(self.with_port(address.port).filter(is_bound), from, Lead::Named)
            .or_else(|| choose(self.with_port(address.port), from, Lead::Named))
    }

    /// Looks for a container called `host`, which is the host of `address` after aliases.
    fn in_container(&self, host: &str, address: &Address, from: usize) -> Option<Lead> {
        let container = |at: usize| self.brokers[at].paths.container.as_ref();
        let is_called_so = |at: &usize| {
            container(*at).is_some_and(|container| container.hosts.iter().any(|name| name == host))
        };
        let is_sibling =
            |at: usize| at != from && self.brokers[at].shares_compose_project(&self.brokers[from]);
        // In the network of the machine, the names of other services cannot be looked up.
        if container(from).is_some_and(|container| container.has_host_network)
            && host == address.host
            && self.with_name(host).filter(is_called_so).any(is_sibling)
        {
            return Some(Lead::UnknownName);
        }
        let mut brokers: Vec<_> = self.with_name(host).filter(is_called_so).collect();
        // Each profile may have its own container with this name.
        let runs = |at: &usize| self.brokers[*at].runs_with(&self.brokers[from]);
        if brokers.iter().any(runs) {
            brokers.retain(runs);
        }
        choose(
            brokers.into_iter().map(|broker| Target { broker, port: address.port }),
            from,
            Lead::Named,
        )
    }

    /// Looks for a broker that is called like the host, or else like its first part.
    fn by_name(&self, host: &str, port: u16, from: usize) -> Option<Lead> {
        let listener = |broker| self.listener_behind(broker, port);
        // A file with only a bridge is often named after the remote broker.
        let named = self.with_name(host).filter(|at| *at != from || !self.brokers[from].is_part());
        if let Some(lead) = choose(named.filter_map(listener), from, Lead::Named) {
            return Some(lead);
        }
        // `mqtt.example.org` in `mqtt.conf` is another machine.
        let named = self.with_name(remote::short_name(host)).filter(|at| *at != from);
        choose(named.filter_map(listener), from, Lead::Named)
    }

    /// Looks for a broker on another machine that has this port open, and that does not itself
    /// connect to the address. In a chain from an edge over a hub to a cloud, the cloud is not the edge,
    /// so a broker whose bridge may lead back is unlikely to have a public address.
    fn guess_by_port(&self, address: &Address, from: usize) -> Option<Lead> {
        let possible = self.with_port(address.port).filter(|target| {
            let broker = &self.brokers[target.broker];
            reachable(broker).is_open_on(target.port)
                && !is_bound_elsewhere(broker, target.port, &address.host)
                && broker.addresses().all(|other| other != address)
                && !broker.shares_compose_project(&self.brokers[from])
        });
        let may_lead_back = |target: &Target| {
            self.brokers[target.broker].addresses().any(|other| {
                self.listener_behind(from, other.port).is_some()
                    && service::find(&other.host).is_none()
            })
        };
        let (likely, unlikely): (Vec<_>, Vec<_>) =
            possible.partition(|target| is_private(&address.host) || !may_lead_back(target));
        choose(likely.into_iter(), from, Lead::Guessed)
            .or_else(|| Some(Lead::Unlikely(unlikely.first()?.broker)))
    }

    fn with_name(&self, host: &str) -> impl Iterator<Item = usize> {
        self.by_host.get(host).into_iter().flatten().copied()
    }

    fn with_port(&self, port: u16) -> impl Iterator<Item = Target> {
        let brokers = self.by_port.get(&port).into_iter().flatten();
        brokers.filter_map(move |broker| self.listener_behind(*broker, port))
    }

    /// The listener of a broker behind a port of its machine, which Docker may map to another port.
    fn listener_behind(&self, broker: usize, machine_port: u16) -> Option<Target> {
        let Found { paths, conf, .. } = &self.brokers[broker];
        let port = match &paths.container {
            Some(container) => container.port_behind(machine_port)?,
            None => machine_port,
        };
        if conf.listens_on(port) { Some(Target { broker, port }) } else { None }
    }
}

/// Whether a host can only be in a local network or a VPN.
fn is_private(host: &str) -> bool {
    const DOMAINS: [&str; 7] = [".local", ".lan", ".home", ".internal", ".arpa", ".box", ".ts.net"];
    match host.parse() {
        // VPNs such as Tailscale use the shared addresses of RFC 6598.
        Ok(IpAddr::V4(ip)) => {
            ip.is_private() || ip.is_link_local() || matches!(ip.octets(), [100, 64..128, ..])
        }
        Ok(IpAddr::V6(ip)) => ip.is_unique_local() || ip.is_unicast_link_local(),
        Err(_) => !host.contains('.') || DOMAINS.iter().any(|domain| host.ends_with(domain)),
    }
}

/// Whether a broker has this port only at other addresses than the private address `host`.
fn is_bound_elsewhere(broker: &Found, port: u16, host: &str) -> bool {
    let mut listeners = broker.conf.listeners.iter().filter(|listener| listener.port == port);
    let Ok(wanted) = host.parse::<Ipv4Addr>() else { return false };
    is_private(host)
        && listeners.all(|listener| {
            let bound =
                listener.bind_address.as_ref().and_then(|host| host.parse::<Ipv4Addr>().ok());
            bound.is_some_and(|bound| !bound.is_unspecified() && bound != wanted)
        })
}

/// Makes a `lead` of the only target. Several targets are unclear, unless `from` is among them.
fn choose(
    targets: impl Iterator<Item = Target>,
    from: usize,
    lead: fn(usize, u16) -> Lead,
) -> Option<Lead> {
    let targets: Vec<_> = targets.collect();
    // Only one broker of a machine can listen on a port, so the others are on other machines.
    if let Some(itself) = targets.iter().find(|target| target.broker == from) {
        return Some(lead(from, itself.port));
    }
    match &targets[..] {
        [] => None,
        [only] => Some(lead(only.broker, only.port)),
        several => Some(Lead::Unclear(several.iter().map(|target| target.broker).collect())),
    }
}

fn reachable(broker: &Found) -> Reachable<'_> {
    Reachable { name: &broker.name, listeners: &broker.conf.listeners }
}
