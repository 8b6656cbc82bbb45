//! Tests all checks together: their ids and explanations, the order of findings, and that the
//! proposed fixes work. Most tests use [`two_brokers`].

use std::collections::BTreeSet;

use super::fixtures::system;
use super::{CHECKS, Severity, check, explain};

#[test]
fn every_check_is_explained() {
    let ids: BTreeSet<_> = CHECKS.iter().map(|check| check.id).collect();
    assert_eq!(ids.len(), CHECKS.len(), "two checks have one id");
    for check in CHECKS {
        assert!(check.id.bytes().all(|b| b.is_ascii_lowercase() || b == b'-'), "{}", check.id);
        assert!(!check.about.is_empty() && check.why.ends_with('.'), "{}", check.id);
        assert_eq!(explain(check.id).map(|check| check.about), Some(check.about));
    }
    assert!(explain("no such").is_none());
}

#[test]
fn serious_findings_come_first() {
    let text = "listener 1883\nallow_anonymous true\nnonsense\nconnection a\naddress localhost:1883\n\
                topic # out 0\n";
    let system = system(&[("a.conf", text)]);
    let found: Vec<_> =
        check(&system).iter().map(|finding| (finding.severity, finding.id)).collect();
    assert_eq!(
        found,
        [
            (Severity::Error, "mistake"),
            (Severity::Error, "loop"),
            (Severity::Warning, "open-listener"),
            (Severity::Warning, "retained-deletes"),
        ]
    );
}

/// The config files of two brokers that behave like mosquitto: `a` on port 1, and `b` on port 2.
/// `a` has a bridge to `b` in line 5, with `rules` from line 7 on. `lines_of_b` begin in line 5 of
/// `b.conf`.
fn two_brokers(rules: &str, lines_of_b: &str) -> [(&'static str, String); 2] {
    let start = |port| {
        format!(
            "listener {port} localhost\nallow_anonymous true\nlike_mosquitto true\npersistence true\n"
        )
    };
    [
        ("a.conf", format!("{}connection up\naddress localhost:2\n{rules}\n", start(1))),
        ("b.conf", format!("{}{lines_of_b}\n", start(2))),
    ]
}

fn read(files: &[(&str, String); 2]) -> super::System {
    system(&files.each_ref().map(|(name, text)| (*name, text.as_str())))
}

/// Makes the edits of a fix in these files.
fn apply(fix: &super::Fix, files: &mut [(&str, String)]) {
    for edits in fix.edits.chunk_by(|edit, next| edit.file == next.file) {
        let (_, text) = files.iter_mut().find(|(name, _)| *name == edits[0].file).expect("a file");
        *text = super::Edit::apply_all(edits, text);
    }
}

/// In each case, the check `id` must give this advice. With its fix applied, only notes of other
/// checks may be left.
#[test]
fn a_fix_is_the_changed_lines_and_works_in_the_file() {
    let back = |rule| format!("connection back\naddress localhost:1\n{rule}");
    for (id, rules, lines_of_b, advice) in [
        (
            "loop",
            "topic # both 1",
            back("topic # both 1"),
            "remove the bridge that begins in line 5",
        ),
        (
            "loop",
            "topic t out 1",
            back("topic t out 1\ntopic u out 1"),
            "write `topic t both 1` in a.conf:7, and add `topic u in 1` below line 7, and \
             remove the bridge that begins in b.conf:5",
        ),
        (
            "loop",
            "topic # both 1",
            back("topic # both 1\nconnection more\naddress localhost:1\ntopic # both 1"),
            "remove the bridges that begin in line 5 and line 8",
        ),
        (
            "two-ways",
            "topic t out 1",
            back("topic # in 1"),
            "remove the bridge that begins in a.conf:5",
        ),
        (
            "burst",
            "topic t out 2",
            String::new(),
            "add `max_inflight_messages 0` to b.conf; any further broker that gets QoS 2 from \
             there over a bridge needs that line, too. If you cannot change a broker, use QoS 1, \
             or see `--explain burst`",
        ),
        // QoS 2 would lose each 21st message.
        (
            "default-qos",
            "topic t out",
            String::new(),
            "write `topic t out 1` in line 7; then a burst can fill the queue",
        ),
        (
            "echo",
            "topic t both 1\ntry_private false",
            String::new(),
            "write `try_private true` in line 8; if the bridge has run before, connect it once with \
             `cleansession true`, which drops its queues",
        ),
        (
            "no-session",
            "topic t in 1\nbridge_protocol_version mqttv50",
            String::new(),
            "add `bridge_session_expiry_interval 86400` below line 5; this needs \
             mosquitto 2.1",
        ),
        (
            "shadowed",
            "topic # out 0\ntopic t out 1",
            String::new(),
            "write `topic # out 1` in line 7, and remove line 8; then a burst can fill the queue",
        ),
        (
            "overlap",
            "topic a/+ out 1\ntopic +/b out 1",
            String::new(),
            "add `allow_duplicate_messages false` to a.conf; retained messages can still go twice",
        ),
        (
            "dead-rule",
            "topic t out 2",
            "max_qos 1".to_owned(),
            "write `topic t out 1` in line 7; with QoS 1 instead of 2, a message can be \
             delivered twice; if the bridge has run before, connect it once with \
             `cleansession true`, which drops its queues",
        ),
        (
            "odd-name",
            "topic home/# out 1 home/ far/",
            String::new(),
            "write `topic # out 1 home/ far/` in line 7",
        ),
    ] {
        let mut files = two_brokers(rules, &lines_of_b);
        let (finding, fix) = super::examine(&read(&files), super::Depth::Fixes, |_| true)
            .found
            .into_iter()
            .find(|(finding, _)| finding.id == id)
            .expect(id);
        // Of these changes, `--fix` makes only the one that replaces nothing that the user has written.
        let unjudged = finding.fix.replace(" (verified by simulation)", "");
        assert_eq!(unjudged, advice, "{finding}");
        assert_eq!(unjudged != finding.fix, id == "default-qos", "{finding}");
        apply(&fix.expect("a fix"), &mut files);
        let left = check(&read(&files));
        assert!(
            left.iter().all(|finding| finding.id != id && finding.severity == Severity::Note),
            "{id}: {left:?}"
        );
    }
}

#[test]
fn logins_access_lists_and_groups_decide() {
    use twinboard_messaging::broker::acl::{Acl, Permission, Rule};
    use twinboard_messaging::mqtt::{Filter, QoS, Topic};
    let filter = |text| Filter::parse(text).expect("a filter");
    // The id and the line of each warning or error, except those about losses.
    let mistakes = |system: &super::System| {
        check(system)
            .iter()
            .filter(|finding| !finding.is_loss() && finding.severity > Severity::Note)
            .map(|finding| (finding.id, finding.line))
            .collect::<Vec<_>>()
    };
    // Where a message on this topic goes if it is published at `a`.
    let route = |system: &super::System, topic| {
        super::routes_of(system, &Topic::parse(topic).expect("a topic")).remove(0)
    };
    let mut system = read(&two_brokers("topic a/# out 1\ntopic b/# out 1\ntopic c/# in 1", ""));
    // `b` (node 1) gets an ACL that allows nothing of the rules in lines 8 and 9.
    let anonymous = vec![Rule { permission: Permission::ReadWrite, filter: filter("a/only/this") }];
    std::sync::Arc::make_mut(&mut system.nodes[1].conf.settings.access).common.acl =
        Some(Acl { anonymous, ..Acl::default() });
    assert_eq!(mistakes(&system), [("dead-rule", Some(8)), ("dead-rule", Some(9))]);
    assert_eq!(route(&system, "a/other").ends[0].why, "the acl_file does not allow it");
    // A shared subscription has members at both brokers, so each broker delivers to one of its own.
    for (node, id) in [(0, "one"), (0, "two"), (1, "three")] {
        let subscribes = vec![(filter("$share/g/a/#"), QoS::AtLeastOnce)];
        system.nodes[node].clients.push(super::Client {
            id: id.to_owned(),
            publishes: Vec::new(),
            subscribes,
        });
    }
    assert_eq!(mistakes(&system)[0], ("split-group", Some(7)));
    let readers = |system: &super::System| {
        route(system, "a/only/this")
            .clients
            .into_iter()
            .map(|reader| reader.client)
            .collect::<Vec<_>>()
    };
    assert_eq!(readers(&system), ["one or two", "three"]);
    // Now `b` refuses the bridge, so only the group at `a` gets the message.
    std::sync::Arc::make_mut(&mut system.nodes[1].conf.settings.access).common.allow_anonymous =
        false;
    assert_eq!((mistakes(&system)[0], readers(&system).len()), (("refused", Some(5)), 1));
}

#[test]
fn a_refused_qos_does_not_hide_what_a_lower_one_does() {
    let back = "max_qos 1\nconnection back\naddress localhost:1\ntopic t out 2";
    for (rules, lines_of_b, id) in [
        ("topic t out 2", back, "loop"),
        ("topic t out 2\ncleansession true", "max_qos 1", "no-session"),
        ("topic a/+ out 2\ntopic +/b out 2", "max_qos 1", "overlap"),
    ] {
        let ids: Vec<_> = check(&read(&two_brokers(rules, lines_of_b)))
            .iter()
            .map(|finding| finding.id)
            .collect();
        assert!(ids.contains(&id) && ids.contains(&"dead-rule"), "{rules}: {ids:?}");
    }
}

#[test]
fn ten_times_as_many_rules_need_ten_times_as_many_hops() {
    // How often the linter's test messages arrive if the bridge has this many rules, and whether it
    // has followed them all.
    let hops = |count| {
        let rules: Vec<_> =
            (0..count).map(|number| format!("topic line/{number}/state both 1")).collect();
        let walks = super::Walks::of(&read(&two_brokers(&rules.join("\n"), "")), None);
        (walks.arrivals().count(), walks.is_complete)
    };
    assert_eq!([hops(300), hops(3_000)], [(600, true), (6_000, true)]);
}
