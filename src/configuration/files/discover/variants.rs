//! Groups the config files of a folder that are *variants*: alternatives for the same broker.
//!
//! `mosquitto.conf` and `mosquitto.prod.conf` usually describe one broker, so only one of them is
//! used. Similar paths and a shared port speak for that. But if a bridge joins the two, they are
//! two brokers.

use std::collections::{BTreeMap, BTreeSet};

use twinboard_messaging::broker::Address;

use super::Found;
use super::candidates::{family, names_a_variant};
use crate::conf::paths::{name, parent};
use crate::conf::site::Lead;

/// Returns the indexes of the files of each broker, with the usual file first. `leads` says for
/// each file where the addresses of its bridges lead.
pub(super) fn group(files: &[Found], leads: &[BTreeMap<Address, Lead>]) -> Vec<Vec<usize>> {
    let candidates = Candidates::new(files, leads);
    let mut groups: Vec<Vec<usize>> = Vec::new();
    let mut groups_by_key: BTreeMap<Vec<String>, Vec<usize>> = BTreeMap::new();
    for at in candidates.usual_first() {
        let keys = candidates.keys(at);
        let mut related = keys.iter().filter_map(|key| groups_by_key.get(key)).flatten();
        if let Some(&group) = related.find(|group| candidates.is_variant(groups[**group][0], at)) {
            groups[group].push(at);
            continue;
        }
        for key in keys {
            groups_by_key.entry(key).or_default().push(groups.len());
        }
        groups.push(vec![at]);
    }
    groups
}

/// The files to be grouped. All three lists have the same order.
struct Candidates<'a> {
    files: &'a [Found],
    /// The path of each file in the user's folder.
    paths: Vec<String>,
    /// For each file, the indexes of the files whose bridges probably lead to it.
    bridged_from: Vec<BTreeSet<usize>>,
}

impl<'a> Candidates<'a> {
    fn new(files: &'a [Found], leads: &[BTreeMap<Address, Lead>]) -> Self {
        let paths: Vec<_> = files.iter().map(Found::relative).collect();
        let mut bridged_from = vec![BTreeSet::new(); files.len()];
        for (from, leads) in leads.iter().enumerate() {
            for lead in leads.values() {
                let targets = match lead {
                    Lead::Unclear(targets) => targets.clone(),
                    _ => Vec::from_iter(lead.broker().map(|(to, _)| to)),
                };
                let is_certain = matches!(lead, Lead::Told(..) | Lead::Named(..));
                for to in targets {
                    // The bridge of `prod.conf` to a cloud does not lead to `test.conf`.
                    if is_certain || !(names_a_variant(&paths[from]) || names_a_variant(&paths[to]))
                    {
                        bridged_from[to].insert(from);
                    }
                }
            }
        }
        Self { files, paths, bridged_from }
    }

    /// All indexes: first the files that containers run, then those with the plainest paths.
    fn usual_first(&self) -> Vec<usize> {
        let mut order: Vec<_> = (0..self.files.len()).collect();
        order.sort_by_cached_key(|&at| {
            if self.files[at].paths.container.is_some() {
                return None;
            }
            let has_unusual_name = !self.files[at].path.ends_with("mosquitto.conf");
            let depth = self.paths[at].matches('/').count();
            Some((has_unusual_name, names_a_variant(&self.paths[at]), depth))
        });
        order
    }

    /// A file's [`family`], folder and compose service. Only files that share a key are compared.
    fn keys(&self, at: usize) -> Vec<Vec<String>> {
        let file = &self.files[at];
        let mut keys = vec![family(&self.paths[at])];
        if name(&file.path).contains("mosquitto") {
            keys.push(vec![parent(&file.path).display().to_string()]);
        }
        if let Some(container) = &file.paths.container {
            keys.push(vec![container.service.clone()]);
        }
        keys
    }

    /// Whether the file `other` is a variant of `first`, the usual file of a group.
    fn is_variant(&self, first: usize, other: usize) -> bool {
        let usual = &self.files[first];
        let candidate = &self.files[other];
        if candidate.paths.container.is_some() {
            return usual.is_same_service(candidate);
        }
        let is_bridge_target = self.bridged_from[other].iter().any(|from| *from != other);
        if is_bridge_target || self.bridged_from[first].contains(&other) {
            return false;
        }
        let is_beside = parent(&usual.path) == parent(&candidate.path)
            && name(&candidate.path).contains("mosquitto");
        let shares_port = usual.conf.ports().iter().any(|port| candidate.conf.listens_on(*port));
        let is_like_main = is_beside && usual.path.ends_with("mosquitto.conf") && shares_port;
        let is_named_alike = family(&self.paths[first]) == family(&self.paths[other])
            && (shares_port || names_a_variant(&self.paths[other]));
        is_like_main || is_named_alike
    }
}
