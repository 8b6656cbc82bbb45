//! Gives each finding that rests on a guess that guess as its condition.
//!
//! No check needs to know of guesses. The checks run again on the system without them, and a finding
//! that is gone then has rested on them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use twinboard_messaging::broker::Address;
use twinboard_messaging::text::{joined, listed};

use super::system::{Link, Node, System};
use super::{Finding, Severity};
use crate::conf::site::Lead;

/// Up to this many guessed addresses are also tried one by one, and a condition names at most this many.
const MAX_GUESSES: usize = 4;

/// What identifies a finding in two similar systems.
type Key = (&'static str, Severity, String, Option<usize>);

fn key(finding: &Finding) -> Key {
    (finding.id, finding.severity, finding.file.clone(), finding.line)
}

/// `find` runs the checks that have made these findings.
pub(super) fn add_conditions(
    system: &System,
    mut findings: Vec<&mut Finding>,
    find: impl Fn(&System) -> Vec<Finding>,
) {
    findings.retain(|finding| !finding.is_from_parser());
    if findings.is_empty() {
        return;
    }
    let keys = |system: &System| find(system).iter().map(key).collect::<BTreeSet<_>>();
    let profiles: BTreeSet<_> =
        system.links().flat_map(|link| profiles_of(&system.nodes[link.local_node])).collect();
    if profiles.len() > 1 {
        let certain: BTreeSet<_> =
            profiles.iter().flat_map(|profile| keys(&with_profile(system, profile))).collect();
        for finding in findings.extract_if(.., |finding| !certain.contains(&key(finding))) {
            add_condition(finding, "you start several Compose profiles together", Severity::Note);
        }
    }
    add_addresses(system, findings, keys);
}

fn add_addresses(
    system: &System,
    mut findings: Vec<&mut Finding>,
    keys: impl Fn(&System) -> BTreeSet<Key>,
) {
    let guesses: BTreeMap<_, _> = system.links().filter_map(|link| guess(system, &link)).collect();
    if guesses.is_empty() {
        return;
    }
    let certain = keys(&without_guesses(system, |_| true));
    findings.retain(|finding| !certain.contains(&key(finding)));
    let mut without_each = Vec::new();
    if !findings.is_empty() && (2..=MAX_GUESSES).contains(&guesses.len()) {
        for (address, words) in &guesses {
            without_each.push((words, keys(&without_guesses(system, |other| other == *address))));
        }
    }
    for finding in findings {
        let needed = without_each.iter().filter(|(_, left)| !left.contains(&key(finding)));
        let mut condition = joined(needed.map(|(words, _)| words), "and");
        if condition.is_empty() {
            condition = listed(guesses.values(), MAX_GUESSES);
        }
        add_condition(finding, &condition, Severity::Warning);
    }
}

fn add_condition(finding: &mut Finding, condition: &str, at_most: Severity) {
    finding.severity = finding.severity.min(at_most);
    finding.message = format!("if {condition}, {}", finding.message);
}

/// If the remote broker of a bridge is only guessed: its address, and the guess in words.
pub(super) fn guess<'a>(system: &System, link: &Link<'a>) -> Option<(&'a Address, String)> {
    let leads = &link.conf.site()?.leads;
    let mut all = link.settings.addresses.iter().filter_map(|address| leads.get_key_value(address));
    match all.find(|(_, lead)| lead.broker().is_some())? {
        (address, Lead::Guessed(..)) => {
            Some((address, format!("{address} is `{}`", system.remote_node(link)?.name)))
        }
        _ => None,
    }
}

fn without_guesses(system: &System, is_meant: impl Fn(&Address) -> bool) -> System {
    let mut system = system.clone();
    for site in system.nodes.iter_mut().flat_map(|node| &mut node.conf.deployment.site) {
        for (address, lead) in &mut Arc::make_mut(site).leads {
            if matches!(lead, Lead::Guessed(..)) && is_meant(address) {
                *lead = Lead::Outside;
            }
        }
    }
    system
}

fn profiles_of(node: &Node) -> Vec<&String> {
    let container = node.conf.site().and_then(|site| site.container.as_ref());
    container.into_iter().flat_map(|container| &container.profiles).collect()
}

/// The system with only the bridges that run in this profile. A broker to which one of them leads
/// must run, too.
fn with_profile(system: &System, profile: &String) -> System {
    let all = system.nodes.iter().map(profiles_of);
    let mut runs: Vec<_> =
        all.map(|profiles| profiles.is_empty() || profiles.contains(&profile)).collect();
    let ends: Vec<_> =
        system.links().filter_map(|link| Some((link.local_node, link.remote_node?))).collect();
    while let Some(&(_, remote)) =
        ends.iter().find(|(local, remote)| runs[*local] && !runs[*remote])
    {
        runs[remote] = true;
    }
    let mut system = system.clone();
    for (node, _) in system.nodes.iter_mut().zip(runs).filter(|(_, runs)| !runs) {
        node.conf.settings.bridges.clear();
        node.conf.lines.bridges.clear();
    }
    system
}
