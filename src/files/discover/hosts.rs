//! The map of hosts: to which broker of a folder each address of a bridge leads.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use super::Found;
use crate::broker::{Address, service};
use crate::conf::mosquitto;
use crate::conf::paths::{name, parent};
use crate::conf::remote::{self, Reachable};
use crate::conf::site::Lead;

/// Stands for a broker outside the folder.
const SIMULATED: &str = "simulated";
/// By these, a container reaches its machine.
const MACHINE: [&str; 4] =
    ["host-gateway", "host.docker.internal", "host.containers.internal", "172.17.0.1"];

/// `--address HOST:PORT=BROKER`: the broker of the folder that has this address.
#[derive(Debug, Clone, PartialEq, Eq)]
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

impl fmt::Display for KnownAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.address, self.broker.as_deref().unwrap_or(SIMULATED))
    }
}

/// For each broker, where its addresses lead. `others` are hosts that run none of the brokers.
pub(super) fn map(
    brokers: &[Found],
    known: &[KnownAddress],
    others: &[String],
) -> Vec<BTreeMap<Address, Lead>> {
    let mut map =
        Map { brokers, known, others, by_host: BTreeMap::new(), by_port: BTreeMap::new() };
    for (index, broker) in brokers.iter().enumerate() {
        let folder = broker.path.ends_with("mosquitto.conf").then(|| name(parent(&broker.path)));
        let short =
            broker.name.strip_prefix("mosquitto").map(|rest| rest.trim_start_matches(['-', '_']));
        let names =
            [Some(&*broker.name), broker.old_name.as_deref(), folder, short].into_iter().flatten();
        let container = broker.paths.container.iter();
        let bound =
            broker.conf.listeners.iter().filter_map(|listener| listener.bind_address.as_deref());
        for host in names
            .chain(bound)
            .chain(container.clone().flat_map(|own| &own.hosts).map(String::as_str))
        {
            map.by_host.entry(host.to_lowercase()).or_default().push(index);
        }
        for port in broker
            .conf
            .ports()
            .into_iter()
            .chain(container.flat_map(|own| &own.ports).filter_map(|ports| ports.outside))
        {
            map.by_port.entry(port).or_default().push(index);
        }
    }
    map.by_host.values_mut().chain(map.by_port.values_mut()).for_each(Vec::dedup);
    let of_broker = |(from, broker): (usize, &Found)| {
        broker.addresses().map(|address| (address.clone(), map.lead(address, from))).collect()
    };
    brokers.iter().enumerate().map(of_broker).collect()
}

struct Map<'a> {
    brokers: &'a [Found],
    known: &'a [KnownAddress],
    others: &'a [String],
    by_host: BTreeMap<String, Vec<usize>>,
    by_port: BTreeMap<u16, Vec<usize>>,
}

impl Map<'_> {
    fn lead(&self, address: &Address, from: usize) -> Lead {
        let (port, brokers, own) =
            (address.port, self.brokers, self.brokers[from].paths.container.as_ref());
        let host =
            own.and_then(|own| own.aliases.get(&address.host)).unwrap_or(&address.host).as_str();
        // The port of a broker behind this port of its machine.
        let behind = |at: usize| {
            let inside = brokers[at]
                .paths
                .container
                .as_ref()
                .map_or(Some(port), |container| container.port_behind(port));
            inside.filter(|port| brokers[at].conf.listens_on(*port)).map(|port| (at, port))
        };
        if let Some(known) = self.known.iter().rev().find(|known| known.address == *address) {
            let told = known.broker.as_ref().and_then(|name| super::position(brokers, name));
            return told.map_or(Lead::Outside, |at| {
                Lead::Told(at, behind(at).map_or(port, |(_, port)| port))
            });
        }
        let one_of = |found: Vec<(usize, u16)>, lead: fn(usize, u16) -> Lead| match (
            found.iter().find(|(at, _)| *at == from),
            &found[..],
        ) {
            // Only one broker of a machine can listen on a port. The files may be from several machines.
            (Some(&(at, port)), _) | (_, &[(at, port)]) => Some(lead(at, port)),
            (_, []) => None,
            _ => Some(Lead::Unclear(found.iter().map(|(at, _)| *at).collect())),
        };
        let with_port =
            || self.by_port.get(&port).into_iter().flatten().filter_map(|at| behind(*at));
        if address.is_loopback()
            && brokers[from].paths.container.as_ref().is_some_and(|own| !own.has_host_network)
        {
            return if brokers[from].conf.listens_on(port) {
                Lead::Named(from, port)
            } else {
                Lead::Outside
            };
        } else if address.is_loopback() || MACHINE.contains(&host) {
            let is_bound = |(at, _): &(usize, u16)| reachable(&brokers[*at]).is_bound_to(address);
            let bound = one_of(with_port().filter(is_bound).collect(), Lead::Named);
            return bound
                .or_else(|| one_of(with_port().collect(), Lead::Named))
                .unwrap_or(Lead::Outside);
        }
        let with_name = |name: &str| self.by_host.get(name).into_iter().flatten().copied();
        let is_container = |at: &usize| {
            brokers[*at]
                .paths
                .container
                .as_ref()
                .is_some_and(|own| own.hosts.iter().any(|name| name == host))
        };
        let containers = one_of(
            with_name(host).filter(is_container).map(|at| (at, port)).collect(),
            Lead::Named,
        );
        let is_beside =
            |at: usize| at != from && is_container(&at) && brokers[at].is_beside(&brokers[from]);
        if own.is_some_and(|own| own.has_host_network)
            && host == address.host
            && with_name(host).any(is_beside)
        {
            return Lead::UnknownName;
        }
        if containers.is_some()
            || service::find(host).is_some()
            || self.others.iter().any(|other| other == host)
        {
            return containers.unwrap_or(Lead::Outside);
        }
        // `mqtt.example.org` in `mqtt.conf` is another machine.
        let by_first_part = || {
            one_of(
                with_name(remote::short_name(host))
                    .filter(|at| *at != from)
                    .filter_map(behind)
                    .collect(),
                Lead::Named,
            )
        };
        // The other machine has an open port, and no bridge to itself.
        let is_possible = |(at, port): &(usize, u16)| {
            reachable(&brokers[*at]).is_open_on(*port)
                && brokers[*at].addresses().all(|own| own != address)
                && !brokers[*at].is_beside(&brokers[from])
        };
        // A file with only a bridge is often named after the remote broker.
        let named = with_name(host).filter(|at| *at != from || !brokers[from].is_part());
        one_of(named.filter_map(behind).collect(), Lead::Named)
            .or_else(by_first_part)
            .or_else(|| one_of(with_port().filter(is_possible).collect(), Lead::Guessed))
            .unwrap_or(Lead::Outside)
    }
}

fn reachable(broker: &Found) -> Reachable<'_> {
    Reachable { name: &broker.name, listeners: &broker.conf.listeners }
}
