//! Builds the simulated brokers of a [`Walker`], and connects their bridges and programs.
//!
//! One mistake must not hide the others. So the simulation gets past a wrong password, equal client
//! ids, and access rules that it cannot know.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use twinboard_messaging::broker::service::AsService;
use twinboard_messaging::broker::{Access, BridgeSettings, Event, Settings};
use twinboard_messaging::mqtt::packet::{Connect, ProtocolLevel, Subscribe};
use twinboard_messaging::mqtt::{ClientId, Packet, PacketId};

use super::Walker;
use crate::experiment::net::{Net, Target};
use crate::experiment::stand_in;
use crate::lint::routing::examples::max_depth;
use crate::lint::routing::walks::NotConnected;
use crate::lint::system::{CLUSTER_PORT, Link, Node, System};

impl<'a> Walker<'a> {
    /// Treats public services as ordinary brokers. Their limits have a check of their own, and must
    /// not hide other findings.
    pub(crate) fn new(system: &'a System) -> Self {
        Self::build(system, false)
    }

    /// Simulates public services, such as AWS IoT Core, with their limits.
    pub(crate) fn with_services(system: &'a System) -> Self {
        Self::build(system, true)
    }

    /// Simulates each broker, and a stand-in for each address outside the system. Then connects the
    /// bridges and the programs.
    fn build(system: &'a System, has_services: bool) -> Self {
        let links: Vec<_> = system.links().collect();
        let mut names: Vec<_> = system.nodes.iter().map(|node| node.name.clone()).collect();
        let mut sites: Vec<_> =
            system.nodes.iter().map(|node| (settings_of(system, node), Vec::new())).collect();
        let mut stand_ins = BTreeMap::new();
        let mut remotes = Vec::new();
        let programs = system.nodes.iter().enumerate().flat_map(|(site, node)| {
            node.clients.iter().map(move |client| (site, ClientId::new(&client.id)))
        });
        let mut used_ids: BTreeSet<_> = programs
            .chain(links.iter().map(|link| (link.local_node, link.settings.local_clientid.clone())))
            .collect();
        for link in &links {
            let address = link.settings.addresses.first();
            // Bridges with the same key share a stand-in. Each machine has its own loopback, and
            // each user may have an account with topics of its own.
            let key = (
                address,
                &link.settings.remote_username,
                address.filter(|address| address.is_loopback()).map(|_| link.local_node),
            );
            let site = link.remote_node.unwrap_or_else(|| {
                *stand_ins.entry(key).or_insert_with(|| {
                    names.push(address.map_or_default(ToString::to_string));
                    sites.push((stand_in(&link.conf.settings, link.settings), Vec::new()));
                    sites.len() - 1
                })
            });
            let (settings, targets) = &mut sites[link.local_node];
            let bridge = with_unique_ids(system, link, site, &mut used_ids);
            let id = bridge.remote_clientid.clone();
            settings.bridges.push(bridge);
            targets.push(Target {
                number: link.number,
                site,
                port: link.remote_port(),
                is_trusted: false,
            });
            if has_services && let Some((service, port)) = link.service() {
                let (remote_settings, _) = &mut sites[site];
                let limits = remote_settings
                    .service
                    .get_or_insert_with(|| AsService { service, clients: BTreeMap::new() }.into());
                let problem = service.bridge_problem(
                    port,
                    link.settings.tls.as_ref(),
                    link.settings.remote_username.is_some(),
                );
                Arc::make_mut(limits).clients.insert(id, problem.map(str::to_owned));
            }
            if link.is_of_cluster() {
                // The cluster's secret lets a node in, and no ACL applies to the node.
                let (remote_settings, _) = &mut sites[site];
                Arc::make_mut(&mut remote_settings.access)
                    .by_port
                    .insert(CLUSTER_PORT, Access::default());
            }
            remotes.push(site);
        }
        let mut net = Net::default();
        for (settings, targets) in sites {
            net.add(settings, targets);
        }
        let mut walker = Self {
            system,
            max_depth: max_depth(&links),
            links,
            remotes,
            names,
            refused: BTreeMap::new(),
            unsubscribed: BTreeSet::new(),
            net,
            clients: Vec::new(),
            sessions: BTreeMap::new(),
        };
        walker.connect_bridges();
        walker.connect_programs();
        walker
    }

    fn connect_bridges(&mut self) {
        self.net.held = Some(VecDeque::new());
        self.net.mend();
        self.note_refusals();
        // Connect again without logins, so that a wrong password hides no other finding.
        self.net.trust_bridges();
        self.net.mend();
        for (site, event) in &self.net.events {
            if let Event::Connected { client, conn, .. } = event {
                self.sessions.insert((*site, client.clone()), self.net.wire(*conn).target.number);
            }
        }
        // The state messages of the bridges are not followed.
        while let Some((conn, state)) = self.net.held.as_mut().and_then(VecDeque::pop_front) {
            self.net.swallow(conn, &state);
        }
    }

    /// Reads from the brokers' events which bridges could not connect or subscribe.
    fn note_refusals(&mut self) {
        let numbers: BTreeMap<_, _> = self
            .links
            .iter()
            .map(|link| ((link.local_node, &link.settings.name), link.number))
            .collect();
        let mut cause = None;
        for (site, event) in &self.net.events {
            match event {
                Event::Refused { reason, .. } => {
                    let refused_by = Some(self.names[*site].clone());
                    cause = Some(NotConnected { refused_by, reason: reason.clone() });
                }
                Event::BridgeDown { bridge, reason } => {
                    let why = cause.take().unwrap_or_else(|| NotConnected {
                        refused_by: None,
                        reason: reason.clone(),
                    });
                    self.refused.insert(numbers[&(*site, bridge)], why);
                }
                Event::SubscriptionRefused { bridge, .. } => {
                    self.unsubscribed.insert(numbers[&(*site, bridge)]);
                }
                Event::BridgeUp { bridge, .. } => {
                    self.refused.remove(&numbers[&(*site, bridge)]);
                }
                _ => {}
            }
        }
    }

    fn connect_programs(&mut self) {
        for (site, node) in self.system.nodes.iter().enumerate() {
            let conns = node.clients.iter().enumerate().map(|(number, client)| {
                let (username, port) =
                    node.conf.programs.logins.get(&client.id).cloned().unwrap_or_default();
                let connect = Connect {
                    client_id: ClientId::new(&client.id),
                    clean_start: true,
                    keep_alive_s: 1,
                    username,
                    ..Connect::unknown(ProtocolLevel::V311)
                };
                let conn =
                    self.net.connect(Target { number, site, port, is_trusted: true }, connect);
                let filters = client
                    .subscribes
                    .iter()
                    .map(|(filter, qos)| (filter.clone(), (*qos).into()))
                    .collect();
                self.net.send(conn, Packet::Subscribe(Subscribe::new(PacketId::MIN, filters)));
                conn
            });
            self.clients.push(conns.collect());
        }
    }
}

/// The settings of a bridge, with client ids that no other client has. Equal ids are a finding
/// of their own, which must not hide others.
fn with_unique_ids(
    system: &System,
    link: &Link<'_>,
    remote_site: usize,
    used_ids: &mut BTreeSet<(usize, ClientId)>,
) -> BridgeSettings {
    let mut bridge = link.bridge_for_routing();
    bridge.local_clientid = ClientId::new(&format!("bridge {}", link.number));
    if link.id_has_host_name() {
        // The unknown host name is assumed to have the prefix that the remote broker demands.
        let prefix =
            system.remote_node(link).map_or("", |node| &node.conf.settings.limits.client_id_prefix);
        bridge.remote_clientid = ClientId::new(&format!("{prefix}{}", bridge.remote_clientid));
    }
    if !used_ids.insert((remote_site, bridge.remote_clientid.clone())) {
        bridge.remote_clientid =
            ClientId::new(&format!("{} {}", bridge.remote_clientid, link.number));
    }
    bridge
}

/// The settings with which a broker is simulated, still without its bridges. If the files do
/// not say who may do what, everybody may do everything.
fn settings_of(system: &System, node: &Node) -> Settings {
    let access = if is_access_unknown(system, node) {
        Arc::default()
    } else {
        Arc::clone(&node.conf.settings.access)
    };
    Settings {
        access,
        persistence: false,
        bridges: Vec::new(),
        service: None,
        ..node.conf.settings.clone()
    }
}

/// Whether something that cannot be simulated decides who may do what at a broker, such as a
/// plugin, a certificate or an unreadable ACL file.
fn is_access_unknown(system: &System, node: &Node) -> bool {
    let options = ["use_identity_as_username", "use_subject_as_username"];
    let mut mistakes = system.mistakes.iter().chain(&node.conf.notes);
    // Listeners on one port have the rules of the last one here.
    let ports: BTreeSet<_> = node.conf.listeners.iter().map(|listener| listener.port).collect();
    ports.len() < node.conf.listeners.len() && !node.conf.settings.access.by_port.is_empty()
        || !node.conf.access_sources.half_certificates.is_empty()
        || node.conf.has_security_plugin()
        || options.iter().any(|option| node.conf.lines.options.contains_key(option))
        || mistakes.any(|mistake| {
            ["password_file", "acl_file"].iter().any(|option| mistake.text.starts_with(option))
                && mistake.is_about_unreadable
        })
}
