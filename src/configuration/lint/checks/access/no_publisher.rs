//! Finds ACLs with which no client can publish, because they allow writing only under `$SYS`.

use twinboard_messaging::broker::acl::{Acl, Permission};

use crate::lint::{Check, Findings, Severity, System};

pub(in crate::lint::checks) static CHECK: Check = Check {
    id: "no-publisher",
    about: "an ACL that lets no client publish",
    why: "An `acl_file` denies everything that none of its lines allows, and only the broker publishes under \
         `$SYS`. With MQTT 3.1.1, a denied message is acknowledged like any other, so its publisher sees no error.",
    find,
};

fn find(system: &System, found: &mut Findings) {
    // Bridges and plugins may bring messages.
    let confs = system.nodes.iter().map(|node| &node.conf);
    for conf in confs.filter(|conf| {
        conf.settings.bridges.is_empty()
            && !conf.lines.options.keys().any(|option| option.contains("plugin"))
    }) {
        let is_closed = |port| {
            conf.settings.access.at(Some(port)).acl.as_ref().is_some_and(writes_only_under_sys)
        };
        if let Some(line) = conf.lines.options.get("acl_file")
            && conf.ports().into_iter().all(is_closed)
        {
            let what = "no client can publish: the ACL allows no writing outside `$SYS`";
            found.add(
                Severity::Note,
                conf.at(*line),
                what,
                "add a line such as `topic write sensors/#` below the publisher's `user` line",
            );
        }
    }
}

/// Whether the ACL has rules for writing, and all are under `$SYS`. An ACL without such rules
/// is meant to be read-only.
fn writes_only_under_sys(acl: &Acl) -> bool {
    let rules = acl.users.values().flatten().chain(&acl.anonymous).chain(&acl.patterns);
    let mut writing = rules
        .filter(|rule| matches!(rule.permission, Permission::Write | Permission::ReadWrite))
        .peekable();
    writing.peek().is_some() && writing.all(|rule| rule.filter.as_str().starts_with("$SYS/"))
}
