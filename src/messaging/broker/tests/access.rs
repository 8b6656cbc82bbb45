//! Tests of passwords and access lists: what clients see, compared with mosquitto 2.0.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::test_bench::*;
use crate::broker::access::acl::{Acl, Permission, Rule};
use crate::broker::access::password::PasswordHash;
use crate::broker::access::password::tests::RIGHT as HASH_OF_RIGHT;
use crate::broker::access::{Access, AccessRules};
use crate::broker::bridges::peer;
use crate::broker::event::DropReason;
use crate::broker::settings::Limits;

const ALLOW_ANONYMOUS: bool = true;
const LOGIN_REQUIRED: bool = false;

fn rule(permission: Permission, filter: &str) -> Rule {
    Rule { permission, filter: Filter::parse(filter).expect("a filter") }
}

/// Ann has the password `right`, and may use `ann/#`. All may read `open/#`.
fn access(allow_anonymous: bool) -> Access {
    let hash = PasswordHash::parse(HASH_OF_RIGHT).expect("a hash");
    let acl = Acl {
        users: [("ann".to_owned(), vec![rule(Permission::ReadWrite, "ann/#")])].into(),
        patterns: vec![rule(Permission::Read, "open/#")],
        ..Acl::default()
    };
    Access { allow_anonymous, users: Some([("ann".to_owned(), hash)].into()), acl: Some(acl) }
}

fn bench(allow_anonymous: bool) -> TestBench {
    TestBench::with(|settings| settings.access = rules(access(allow_anonymous)))
}

fn rules(common: Access) -> Arc<AccessRules> {
    Arc::new(AccessRules { common, ..AccessRules::default() })
}

fn login(id: &str, user: &str, password: &str) -> Connect {
    let password = Some(Bytes::copy_from_slice(password.as_bytes()));
    Connect { username: Some(user.to_owned()), password, ..connect(id, KEEP_SESSION) }
}

fn connack_reason(bench: &mut TestBench, conn: ConnId) -> Reason {
    match bench.take_sent(conn).first() {
        Some(Packet::ConnAck(answer)) => answer.reason,
        other => panic!("{other:?}"),
    }
}

#[test]
fn who_may_connect() {
    for allow_anonymous in [false, true] {
        let mut bench = bench(allow_anonymous);
        let mut check = |connect: Connect, accepted: bool| {
            for level in [ProtocolLevel::V311, ProtocolLevel::V5] {
                let conn = bench.send_connect(Connect { level, ..connect.clone() });
                let expected = if accepted { Reason::Success } else { Reason::NotAuthorized };
                assert_eq!(connack_reason(&mut bench, conn), expected, "{connect:?}");
                assert_eq!(bench.is_open(conn), accepted);
            }
        };
        check(login("a", "ann", "right"), true);
        check(login("a", "ann", "wrong"), false);
        check(login("a", "ann", ""), false);
        check(Connect { password: None, ..login("a", "ann", "") }, false);
        check(login("a", "bob", "right"), false);
        check(connect("a", KEEP_SESSION), allow_anonymous);
        check(login("a", "", ""), allow_anonymous);
    }
}

/// With `use_identity_as_username`, a certificate has proven the name.
#[test]
fn a_name_in_a_certificate_needs_no_password() {
    for users in [None, access(LOGIN_REQUIRED).users] {
        let access = Access { users, ..access(LOGIN_REQUIRED) };
        let mut bench = TestBench::with(|settings| settings.access = rules(access));
        let conn = bench.new_conn();
        bench.input(Input::Accepted { conn });
        bench.input(Input::PasswordChecked { conn, is_correct: true });
        let connect = Connect { password: None, ..login("a", "bob", "") };
        bench.send(conn, Packet::Connect(Box::new(connect)));
        assert_eq!(connack_reason(&mut bench, conn), Reason::Success);
    }
}

/// Without a password file, names do not matter.
#[test]
fn names_without_a_password_file() {
    for allow_anonymous in [false, true] {
        let access = Access { allow_anonymous, ..Access::default() };
        let mut bench = TestBench::with(|settings| settings.access = rules(access));
        let conn = bench.send_connect(login("a", "ann", "x"));
        assert_eq!(connack_reason(&mut bench, conn) == Reason::Success, allow_anonymous);
    }
}

/// A caller that has checked the password is believed.
#[test]
fn a_password_that_was_checked_before() {
    let mut bench = bench(LOGIN_REQUIRED);
    for is_correct in [true, false] {
        let conn = bench.new_conn();
        bench.input(Input::Accepted { conn });
        bench.input(Input::PasswordChecked { conn, is_correct });
        let password = if is_correct { "wrong" } else { "right" };
        bench.send(conn, Packet::Connect(Box::new(login("a", "ann", password))));
        assert_eq!(connack_reason(&mut bench, conn) == Reason::Success, is_correct);
    }
}

#[test]
fn listeners_with_their_own_settings() {
    let mut bench = TestBench::with(|settings| {
        let by_port = [(1, access(LOGIN_REQUIRED)), (2, Access::default())].into();
        settings.access = Arc::new(AccessRules { common: access(LOGIN_REQUIRED), by_port });
    });
    for (port, accepted) in [(1, false), (2, true), (3, false)] {
        let conn = bench.new_conn();
        bench.input(Input::Accepted { conn });
        bench.input(Input::Port { conn, port });
        bench.send(conn, Packet::Connect(Box::new(connect("a", CLEAN))));
        assert_eq!(connack_reason(&mut bench, conn) == Reason::Success, accepted, "{port}");
    }
}

#[test]
fn clients_do_not_see_the_mount_point_of_their_listener() {
    let mut bench = TestBench::with(|settings| {
        let limits = Limits { mount_point: Some("home/".into()), ..Limits::default() };
        settings.limits_by_port = [(1, limits)].into();
    });
    let inside = bench.connect("inside", CLEAN);
    bench.subscribe(inside, "#", Q1);
    let conn = bench.new_conn();
    bench.input(Input::Accepted { conn });
    bench.input(Input::Port { conn, port: 1 });
    let mut connect = connect("a", CLEAN);
    connect.will = Some(message("gone", "x", Q1, false).into());
    bench.send(conn, Packet::Connect(Box::new(connect)));
    bench.subscribe(conn, "+", Q1);
    bench.take_sent(conn);
    bench.publish(conn, publish("t", "x", Q0, 0));
    bench.expect(conn, [publish("t", "x", Q0, 0)]);
    bench.publish(inside, publish("t", "y", Q0, 0));
    bench.publish(inside, publish("home/t", "z", Q0, 0));
    bench.expect(conn, [publish("t", "z", Q0, 0)]);
    bench.send(conn, unsubscribe(9, &["+"]));
    bench.expect(conn, [unsuback(9, &[Reason::Success])]);
    bench.cut(conn);
    let topics = bench.take_sent(inside).into_iter().filter_map(|packet| match packet {
        Packet::Publish(publish) => Some(publish.topic.to_string()),
        _ => None,
    });
    assert_eq!(topics.collect::<Vec<_>>(), ["home/t", "t", "home/t", "home/gone"]);
}

/// Mosquitto acknowledges a message that is not allowed; in MQTT 5 with the reason.
#[test]
fn publishing_without_permission() {
    let mut bench = bench(ALLOW_ANONYMOUS);
    let ann = bench.send_connect(login("a", "ann", "right"));
    assert_eq!(connack_reason(&mut bench, ann), Reason::Success);
    bench.subscribe(ann, "#", Q2);
    let old = bench.connect("old", CLEAN);
    let new = bench.connect5("new", CLEAN, &[]);
    for topic in ["ann/1", "open/1"] {
        bench.send(old, publish(topic, "x", Q0, 0));
        bench.send(old, publish(topic, "x", Q1, 1));
        bench.expect(old, [puback(1)]);
        bench.send(old, publish(topic, "x", Q2, 2));
        bench.expect(old, [pubrec(2)]);
        bench.send(old, pubrel(2));
        bench.expect(old, [pubcomp(2)]);
        bench.send(new, publish(topic, "x", Q1, 1));
        bench.expect(new, [with_reason(puback(1), Reason::NotAuthorized)]);
        bench.send(new, publish(topic, "x", Q2, 2));
        bench.expect(new, [with_reason(pubrec(2), Reason::NotAuthorized)]);
    }
    bench.expect(ann, []);
    bench.send(ann, publish("ann/1", "x", Q0, 0));
    bench.expect(ann, [publish("ann/1", "x", Q0, 0)]);
    assert_eq!(bench.dropped(DropReason::NotAllowed), 10);
}

/// Every subscription is granted, and the list decides about each message: also about a retained
/// one, and about one that was queued before the list changed.
#[test]
fn reading_without_permission() {
    let mut bench = bench(ALLOW_ANONYMOUS);
    let ann = bench.send_connect(login("a", "ann", "right"));
    assert_eq!(connack_reason(&mut bench, ann), Reason::Success);
    bench.send(ann, retain(publish("ann/kept", "x", Q0, 0)));
    let reader = bench.connect("reader", KEEP_SESSION);
    bench.subscribe(reader, "#", Q1);
    bench.send(ann, publish("ann/1", "x", Q0, 0));
    bench.expect(reader, []);
    bench.cut(reader);

    // After a restart the broker knows the session, but not its user. This returns how many
    // messages the returning reader gets after its CONNACK.
    let queued = |bench: &mut TestBench| {
        bench.power_cycle(|_| {});
        let ann = bench.send_connect(login("a", "ann", "right"));
        assert_eq!(connack_reason(bench, ann), Reason::Success);
        bench.send(ann, publish("ann/2", "x", Q1, 1));
        bench.take_sent(ann);
        let reader = bench.send_connect(connect("reader", KEEP_SESSION));
        let sent = bench.take_sent(reader);
        bench.cut(reader);
        sent.len() - 1
    };
    assert_eq!(queued(&mut bench), 0);
    bench.settings.access = rules(Access::default());
    assert_eq!(queued(&mut bench), 1);
}

#[test]
fn a_will_without_permission() {
    for (topic, comes) in [("ann/will", true), ("open/will", false)] {
        let mut bench = bench(ALLOW_ANONYMOUS);
        let reader = bench.send_connect(login("r", "ann", "right"));
        assert_eq!(connack_reason(&mut bench, reader), Reason::Success);
        bench.subscribe(reader, "#", Q0);
        let will = Message::new(Topic::parse(topic).expect("a topic"), "x", Q0, false);
        let will = Some(will.into());
        let ann = bench.send_connect(Connect { will, ..login("a", "ann", "right") });
        assert_eq!(connack_reason(&mut bench, ann), Reason::Success);
        bench.cut(ann);
        assert_eq!(!bench.take_sent(reader).is_empty(), comes, "{topic}");
    }
}

/// A new list holds for clients that are connected already.
#[test]
fn a_reloaded_list() {
    let mut bench = TestBench::new();
    let client = bench.connect("a", CLEAN);
    bench.subscribe(client, "#", Q0);
    bench.send(client, publish("ann/1", "x", Q0, 0));
    bench.expect(client, [publish("ann/1", "x", Q0, 0)]);
    let settings = Settings { access: rules(access(ALLOW_ANONYMOUS)), ..bench.settings.clone() };
    bench.broker.reload(&settings);
    bench.send(client, publish("ann/1", "x", Q0, 0));
    bench.expect(client, []);
}

/// The secret of the cluster is enough, and access lists do not hold for nodes.
#[test]
fn nodes_of_a_cluster() {
    let cluster = |secret: &str| {
        Some(crate::broker::Cluster {
            node: "one".to_owned(),
            secret: secret.to_owned(),
            shares_sessions: true,
        })
    };
    for (secret, password, accepted) in
        [("s", "s", true), ("s", "x", false), ("", "", false), ("", "x", false)]
    {
        let mut bench = TestBench::with(|settings| {
            settings.access = rules(access(LOGIN_REQUIRED));
            settings.cluster = cluster(secret);
        });
        let node = Connect {
            level: ProtocolLevel::V5,
            properties: Properties::of(&[peer::PEER_PROPERTY]),
            ..login("two", "two", password)
        };
        let conn = bench.send_connect(node);
        let is_accepted = connack_reason(&mut bench, conn) == Reason::Success;
        assert_eq!(is_accepted, accepted, "{secret} {password}");
        if accepted {
            bench.subscribe(conn, "ann/#", Q1);
            // Clients wait until the node has joined the others.
            bench.wait(Duration::from_secs(4));
            bench.take_sent(conn);
            let ann = bench.send_connect(login("a", "ann", "right"));
            bench.send(ann, publish("ann/1", "x", Q1, 1));
            assert_eq!(bench.take_sent(conn).len(), 1);
        }
    }
}

/// As with mosquitto, a client must be accepted by the new settings, too.
#[test]
fn new_settings_disconnect_those_whom_they_do_not_accept() {
    // Reloads changed rules, and returns who is still connected: [Ann, the anonymous client].
    let connected = |change: fn(&mut Access)| {
        let mut bench = bench(ALLOW_ANONYMOUS);
        let ann = bench.send_connect(login("a", "ann", "right"));
        let anonymous = bench.connect("b", CLEAN);
        let mut new = access(ALLOW_ANONYMOUS);
        change(&mut new);
        bench.broker.reload(&Settings { access: rules(new), ..bench.settings.clone() });
        bench.input(Input::DeadlineReached);
        [bench.is_open(ann), bench.is_open(anonymous)]
    };
    assert_eq!(connected(|_| {}), [true, true]);
    assert_eq!(connected(|new| new.users = Some([].into())), [false, true]);
    assert_eq!(connected(|new| new.allow_anonymous = false), [true, false]);
    // Another number of iterations makes it the hash of another password.
    let other = |new: &mut Access| {
        let hash =
            PasswordHash::parse(&HASH_OF_RIGHT.replacen("$101$", "$102$", 1)).expect("a hash");
        new.users = Some([("ann".to_owned(), hash)].into());
    };
    assert_eq!(connected(other), [false, true]);
    assert_eq!(connected(|new| (new.users, new.allow_anonymous) = (None, false)), [false, false]);
}

#[test]
fn new_settings_disconnect_a_user_who_has_no_password_in_them() {
    let closed = Access { allow_anonymous: false, ..Access::default() };
    for (old, user, new) in [
        (Access::default(), "eve", access(LOGIN_REQUIRED)),
        (access(LOGIN_REQUIRED), "ann", closed),
    ] {
        let mut bench = TestBench::with(|settings| settings.access = rules(old));
        let conn = bench.send_connect(login("a", user, "right"));
        assert!(bench.is_open(conn), "{user}");
        bench.broker.reload(&Settings { access: rules(new), ..bench.settings.clone() });
        bench.input(Input::DeadlineReached);
        assert!(!bench.is_open(conn), "{user}");
    }
}
