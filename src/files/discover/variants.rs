//! Which of the files that a search has found are variants of one broker, as for tests and for production.

use std::collections::{BTreeMap, BTreeSet};

use super::Found;
use super::candidates::{family, names_a_variant};
use crate::broker::Address;
use crate::conf::paths::{name, parent};
use crate::conf::site::Lead;

/// The indexes of the files of each broker, the usual one first. `leads` is the map of hosts for all of them.
pub(super) fn group(files: &[Found], leads: &[BTreeMap<Address, Lead>]) -> Vec<Vec<usize>> {
    let paths: Vec<_> = files.iter().map(Found::relative).collect();
    let mut joined = BTreeSet::new();
    for (from, lead) in leads
        .iter()
        .enumerate()
        .flat_map(|(from, leads)| leads.values().map(move |lead| (from, lead)))
    {
        let ends = match lead {
            Lead::Unclear(ends) => ends.clone(),
            _ => Vec::from_iter(lead.broker().map(|(to, _)| to)),
        };
        // The bridge of `prod.conf` to a cloud does not lead to `test.conf`.
        let is_likely = |to: &usize| {
            matches!(lead, Lead::Told(..) | Lead::Named(..))
                || !(names_a_variant(&paths[from]) || names_a_variant(&paths[*to]))
        };
        joined.extend(ends.into_iter().filter(is_likely).map(|to| (to, from)));
    }
    let is_dialled = |at: usize| joined.range((at, 0)..(at + 1, 0)).any(|(to, from)| to != from);
    let is_variant = |first: usize, other: usize| {
        let (one, two) = (&files[first], &files[other]);
        if two.paths.container.is_some() {
            return one.is_same_service(two);
        }
        let is_beside =
            parent(&one.path) == parent(&two.path) && name(&two.path).contains("mosquitto");
        let shares_port = one.conf.ports().iter().any(|port| two.conf.listens_on(*port));
        let is_like_main = is_beside && one.path.ends_with("mosquitto.conf") && shares_port;
        let is_named_alike = family(&paths[first]) == family(&paths[other])
            && (shares_port || names_a_variant(&paths[other]));
        (is_like_main || is_named_alike) && !is_dialled(other) && !joined.contains(&(first, other))
    };
    let mut order: Vec<_> = (0..files.len()).collect();
    order.sort_by_cached_key(|at| {
        files[*at].paths.container.is_none().then(|| {
            (
                !files[*at].path.ends_with("mosquitto.conf"),
                names_a_variant(&paths[*at]),
                paths[*at].matches('/').count(),
            )
        })
    });
    // Only files of one family, folder or service are compared.
    let mut groups: Vec<Vec<usize>> = Vec::new();
    let mut related: BTreeMap<Vec<String>, Vec<usize>> = BTreeMap::new();
    for at in order {
        let folder = name(&files[at].path)
            .contains("mosquitto")
            .then(|| vec![parent(&files[at].path).display().to_string()]);
        let service =
            files[at].paths.container.as_ref().map(|container| vec![container.service.clone()]);
        let keys: Vec<_> =
            [Some(family(&paths[at])), folder, service].into_iter().flatten().collect();
        let mut known = keys.iter().filter_map(|key| related.get(key)).flatten();
        if let Some(&group) = known.find(|group| is_variant(groups[**group][0], at)) {
            groups[group].push(at);
            continue;
        }
        for key in keys {
            related.entry(key).or_default().push(groups.len());
        }
        groups.push(vec![at]);
    }
    groups
}
