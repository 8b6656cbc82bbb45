//! Finds prefixes that give a name which nobody can have meant.

use std::collections::BTreeSet;

use crate::lint::cure::Change;
use crate::lint::{Check, Findings, Severity, System};
use crate::mqtt::{BridgeRule, Direction};

pub(super) static CHECK: Check = Check {
    id: "odd-name",
    about: "a prefix that repeats the beginning of its pattern",
    why: "A prefix is put before the pattern, and replaces no part of it. `topic home/# out 1 home/ far/` matches \
         `home/home/x`. To replace `home/` by `far/`, leave it out of the pattern: `topic # out 1 home/ far/`.",
    find,
};

fn find(system: &System, found: &mut Findings) {
    let (walks, links) = found.walks(system);
    let mut seen = BTreeSet::new();
    for (_, hop) in walks.arrivals().filter(|(_, hop)| seen.insert((hop.link, hop.rule))) {
        let link = &links[hop.link];
        let rule = &link.settings.rules[hop.rule];
        let (pattern, local, remote) = (rule.pattern(), rule.local_prefix(), rule.remote_prefix());
        let ends = [local, remote].into_iter().flat_map(|prefix| {
            std::iter::successors(Some(prefix), |rest| Some(rest.split_once('/')?.1))
        });
        let Some(twice) = ends
            .filter(|end| end.len() > 1 && end.ends_with('/') && pattern.starts_with(end))
            .max_by_key(|end| end.len())
        else {
            continue;
        };
        let verb = if hop.direction == Direction::Out { "sends" } else { "brings in" };
        let what = format!(
            "`{twice}` is in both the prefix and the pattern, so this rule {verb} a topic such as `{}` as `{}`",
            hop.sent.0, hop.topic
        );
        found.add(
            Severity::Warning,
            link.rule_at(hop.rule),
            what,
            "write it in the prefix or in the pattern, not in both",
        );
        let [local, remote] =
            [local, remote].map(|prefix| if prefix.is_empty() { twice } else { prefix });
        if let Ok(new) =
            BridgeRule::new(&pattern[twice.len()..], rule.direction(), rule.qos(), local, remote)
        {
            found.propose([Change::Rule(hop.link, hop.rule, Some(new))]);
        }
    }
}
