//! Finds bridge rules whose prefixes give topics that nobody can have meant: with a doubled level,
//! as in `home/home/x`, or among the local broker's own `$SYS` topics.

use std::collections::BTreeSet;

use twinboard_messaging::mqtt::{BridgeRule, Direction};

use crate::conf::mosquitto::rule_line;
use crate::conf::site::Image;
use crate::lint::fix::Change;
use crate::lint::system::Link;
use crate::lint::{Check, Findings, Severity, System};

pub(in crate::lint::checks) static CHECK: Check = Check {
    id: "odd-name",
    about: "a prefix that repeats the beginning of its pattern, or that leads into the broker's own `$SYS`",
    why: "A prefix is put before the pattern, and replaces no part of it. `topic home/# out 1 home/ far/` matches \
         `home/home/x`. To replace `home/` by `far/`, leave it out of the pattern: `topic # out 1 home/ far/`. \
         The topics below `$SYS/broker` have the values of the local broker, so those of the remote broker need \
         another local prefix.",
    find: |system, found| {
        find_repeated(system, found);
        system.links().for_each(|link| find_own_topics(&link, found));
    },
};

/// Finds rules that bring messages in under the local broker's own `$SYS` topics.
fn find_own_topics(link: &Link<'_>, found: &mut Findings) {
    // Mosquitto 1 refuses all of `$SYS` from a bridge.
    let is_old = link.conf.image() == Some(Image::V1);
    for (at, rule) in
        link.settings.rules.iter().enumerate().filter(|(_, rule)| rule.goes(Direction::In))
    {
        let filter = rule.local_filter();
        let is_own = match filter.levels().collect::<Vec<_>>()[..] {
            ["$SYS", "broker", "connection", ..] => false,
            ["$SYS", "broker" | "+" | "#", ..] => true,
            ["$SYS", ..] => is_old,
            _ => false,
        };
        if !is_own {
            continue;
        }
        let effect = if is_old {
            "mosquitto 1 drops them"
        } else {
            "subscribers get them mixed with the values of this broker"
        };
        let what =
            format!("this rule brings messages in under this broker's own `{filter}`, so {effect}");
        let local = format!("remote/{}", rule.local_prefix().trim_start_matches("$SYS/"));
        let better = BridgeRule::new(
            rule.pattern(),
            Direction::In,
            rule.qos(),
            &local,
            rule.remote_prefix(),
        );
        let example = better.as_ref().map_or_default(|rule| format!(": `{}`", rule_line(rule)));
        found.add(
            Severity::Warning,
            link.rule_at(at),
            what,
            format!("give the rule another local prefix{example}"),
        );
        if let Ok(new) = better {
            found.propose([Change::Rule { link: link.number, rule: at, new: Some(new) }]);
        }
    }
}

/// Finds rules whose pattern begins with the last levels of a prefix. The first test message
/// that such a rule has forwarded is the example in the finding.
fn find_repeated(system: &System, found: &mut Findings) {
    let (walks, links) = found.walks(system);
    let mut seen = BTreeSet::new();
    for (_, hop) in walks.arrivals().filter(|(_, hop)| seen.insert((hop.link, hop.rule))) {
        let link = &links[hop.link];
        let rule = &link.settings.rules[hop.rule];
        let pattern = rule.pattern();
        let local = rule.local_prefix();
        let remote = rule.remote_prefix();
        let suffixes = [local, remote].into_iter().flat_map(|prefix| {
            std::iter::successors(Some(prefix), |rest| Some(rest.split_once('/')?.1))
        });
        let Some(twice) = suffixes
            .filter(|suffix| {
                suffix.len() > 1 && suffix.ends_with('/') && pattern.starts_with(suffix)
            })
            .max_by_key(|suffix| suffix.len())
        else {
            continue;
        };
        let verb = if hop.direction == Direction::Out { "sends" } else { "brings in" };
        let what = format!(
            "`{twice}` is in both the prefix and the pattern, so this rule {verb} a topic such as `{}` as `{}`",
            hop.sent_topic, hop.topic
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
            found.propose([Change::Rule { link: hop.link, rule: hop.rule, new: Some(new) }]);
        }
    }
}
