//! Shared subscriptions and UNSUBSCRIBE on rumqttd. The clients count for themselves: with the
//! journal they get what MQTT promises, and without it the verdict names what they have not got.

use std::assert_matches;
use std::collections::BTreeMap;
use std::time::Duration;

use twinboard_configuration::system::{Action, Command};
use twinboard_execution::verdict::account::Outcome;
use twinboard_execution::world::Snapshot;
use twinboard_messaging::mqtt::packet::{Notice, Unsubscribe};
use twinboard_messaging::mqtt::{Filter, Packet, PacketId, QoS};

use crate::common::client::{Client, ClientEvent};
use crate::common::ledger::{Random, seeded_rounds};
use crate::common::world::World;
use crate::rumqttd::{act, subscriber, topics_until_end};
use crate::rumqttd_limits::{address, publish_many, run_hub_with, wait_for_cause};

const JOURNAL: &str = "persistence true";

fn member(world: &World, id: &str, filters: &[&str], qos: QoS) -> Client {
    let mut client = Client::new(id, true);
    client.may_reuse_ids = true;
    client.connect(address(world, "hub")).expect("it connects");
    for filter in filters.iter().chain(&["end/#"]) {
        client.subscribe(filter, qos).expect("it subscribes");
    }
    client
}

/// The topics that each client has got so far. The journal keeps the order of a session's messages.
fn count<const N: usize>(writer: &mut Client, clients: [&mut Client; N]) -> [Vec<String>; N] {
    publish_many(writer, "end", 1, "end", QoS::ExactlyOnce, false);
    clients.map(topics_until_end)
}

fn sorted(mut topics: Vec<String>) -> Vec<String> {
    topics.sort();
    topics
}

fn leave(mut client: Client) {
    client.send(&Packet::Disconnect(Notice::default())).expect("sent");
    while client.read(Duration::from_mins(1)).is_ok() {}
}

/// Sends an UNSUBSCRIBE and a PINGREQ, and counts the UNSUBACK packets before the PINGRESP.
fn unsubscribe(client: &mut Client, filters: &[&str]) -> usize {
    let filters = filters.iter().map(|filter| Filter::parse(filter).expect("a filter")).collect();
    client.send(&Packet::Unsubscribe(Unsubscribe::new(PacketId::MAX, filters))).expect("sent");
    client.send(&Packet::PingReq).expect("sent");
    let mut answers = 0;
    loop {
        match client.read(Duration::from_mins(1)).expect("connected").expect("a packet") {
            Packet::UnsubAck(_) => answers += 1,
            Packet::PingResp => return answers,
            packet => drop(client.handle(packet).expect("answered")),
        }
    }
}

fn assert_healthy(world: &mut World) {
    world.execute_ok(Command::Judge);
    let snapshot = world.snapshot();
    assert!(snapshot.verdict.is_kept(), "{:#?}", snapshot.verdict);
    assert!(!snapshot.verdict.notes_text().contains("because rumqttd"), "{:#?}", snapshot.verdict);
    assert_eq!(snapshot.lab.account.exceptions(&Outcome::WARNINGS).len(), 0);
}

#[test]
fn the_journal_gives_each_message_of_a_burst_to_one_member_of_each_group() {
    for qos in [QoS::AtMostOnce, QoS::AtLeastOnce, QoS::ExactlyOnce] {
        run_hub_with(JOURNAL, |world| {
            let filters = ["$share/g/a/#", "$share/g/b/#"];
            let [mut first, mut second] = ["1", "2"].map(|id| member(world, id, &filters, qos));
            let mut other = member(world, "other", &["$share/h/a/#", "a/#", "$share/h/$x"], qos);
            let mut writer = subscriber(world, "hub", "writer");
            let on_a = publish_many(&mut writer, "a", 500, "1", qos, false);
            let on_b = publish_many(&mut writer, "b", 5, "1", qos, false);
            let [first, second, other] = count(&mut writer, [&mut first, &mut second, &mut other]);
            assert!(first.len() >= 100 && second.len() >= 100, "they take turns");
            assert_eq!(sorted([first, second].concat()), sorted([on_a.clone(), on_b].concat()));
            assert_eq!(sorted(other), sorted([on_a.clone(), on_a].concat()));
            assert_healthy(world);
        });
    }
}

/// [MQTT 5.0, section 4.8.2] A QoS 2 message that was sent must not go to another member.
#[test]
fn the_journal_gives_what_a_leaving_member_has_not_taken_to_another() {
    for (qos, first_moved) in [(QoS::AtLeastOnce, 0), (QoS::ExactlyOnce, 100)] {
        run_hub_with(JOURNAL, |world| {
            let mut stalled = member(world, "stalled", &["$share/g/a/#"], qos);
            let mut writer = subscriber(world, "hub", "writer");
            let sent = publish_many(&mut writer, "a", 150, "1", qos, false);
            for _ in 0..100 {
                stalled.read(Duration::from_mins(1)).expect("connected").expect("a message");
            }
            let mut heir = member(world, "heir", &["$share/g/a/#"], qos);
            leave(stalled);
            let mut got = Vec::new();
            while got.len() < sent.len() - first_moved {
                if let ClientEvent::Arrived(publish) = heir.receive().expect("a message") {
                    got.push(publish.topic.to_string());
                }
            }
            assert_eq!(got, sent[first_moved..]);
            assert_eq!(count(&mut writer, [&mut heir]), [[""; 0]]);
        });
    }
}

#[test]
fn a_member_with_a_persistent_session_is_still_one_after_a_restart() {
    run_hub_with(JOURNAL, |world| {
        let mut members = ["1", "2"].map(|id| Client::new(id, false));
        for member in &mut members {
            member.connect(address(world, "hub")).expect("it connects");
            member.subscribe("$share/g/a/#", QoS::AtMostOnce).expect("it subscribes");
            member.subscribe("end/#", QoS::AtMostOnce).expect("it subscribes");
        }
        act(world, "hub", Action::Restart);
        for member in &mut members {
            assert!(member.connect(address(world, "hub")).expect("it connects"));
        }
        let mut writer = subscriber(world, "hub", "writer");
        let sent = publish_many(&mut writer, "a", 6, "1", QoS::AtLeastOnce, false);
        assert_eq!(sorted(count(&mut writer, members.each_mut()).concat()), sent);
    });
}

/// [MQTT-3.10.4-5, MQTT-3.10.4-6]
#[test]
fn the_journal_answers_each_unsubscribe_once_and_ends_only_its_filters() {
    run_hub_with(JOURNAL, |world| {
        let mut client = Client::new("client", false);
        client.connect(address(world, "hub")).expect("it connects");
        for filter in ["a/#", "b/#", "c/#", "$share/g/a/#", "end/#"] {
            client.subscribe(filter, QoS::AtMostOnce).expect("it subscribes");
        }
        assert_eq!(unsubscribe(&mut client, &["a/#", "b/#"]), 1);
        assert_eq!(unsubscribe(&mut client, &["unknown"]), 1);
        assert!(client.connect(address(world, "hub")).expect("it connects again"));
        assert_eq!(unsubscribe(&mut client, &["c/#"]), 1);
        let mut writer = subscriber(world, "hub", "writer");
        for prefix in ["b", "c", "a"] {
            publish_many(&mut writer, prefix, 1, "1", QoS::AtLeastOnce, true);
        }
        // No later message is needed to bring that of the group, or a retained one.
        for (filter, topic) in [("other", "a/0"), ("a/#", "a/0"), ("c/#", "c/0")] {
            client.subscribe(filter, QoS::AtMostOnce).expect("it subscribes");
            let arrived = client.receive().expect("a message");
            assert_matches!(arrived, ClientEvent::Arrived(it) if it.topic.as_str() == topic);
        }
        assert_eq!(count(&mut writer, [&mut client]), [[""; 0]]);
        assert_healthy(world);
    });
}

#[test]
fn without_the_journal_a_wrong_number_of_answers_to_an_unsubscribe_has_its_cause() {
    for (filters, answers) in [(&["a", "b"][..], 2), (&["unknown"], 0)] {
        run_hub_with("", |world| {
            let mut client = member(world, "device", &["a", "b"], QoS::AtLeastOnce);
            assert_eq!(unsubscribe(&mut client, filters), answers);
            wait_for_cause(world, &["`device`", &format!("{answers} UNSUBACK"), "rumqttd"]);
        });
    }
}

#[test]
fn without_the_journal_what_a_group_with_two_filters_misses_is_counted_and_has_its_cause() {
    run_hub_with("", |world| {
        let filters = ["$share/g/a/#", "$share/g/b/#"];
        let mut worker = member(world, "worker", &filters, QoS::AtLeastOnce);
        let mut writer = subscriber(world, "hub", "writer");
        let mut got = 0;
        for prefix in ["a", "b"] {
            publish_many(&mut writer, prefix, 5, "1", QoS::AtLeastOnce, false);
            // rumqttd has sent what it will before it answers the second PINGREQ.
            got += (0..2).map(|_| worker.ping().expect("an answer").len() as u64).sum::<u64>();
        }
        assert_eq!(got, 5);
        wait_for_cause(world, &["$share/g/a/#", "$share/g/b/#", "rumqttd"]);
        let missed = |snapshot: &Snapshot| snapshot.lab.account.count(Outcome::Missed);
        world.wait_until("the misses are counted", |snapshot| missed(snapshot) == 10 - got);
        leave(worker);
        world.execute_ok(Command::Judge);
        assert_eq!(missed(world.snapshot()), 10 - got, "they stay when the worker has left");
    });
}

#[test]
fn without_the_journal_a_member_that_ends_another_subscription_gets_a_cause() {
    run_hub_with("", |world| {
        let mut worker = member(world, "worker", &["$share/g/a", "b"], QoS::AtLeastOnce);
        unsubscribe(&mut worker, &["b"]);
        wait_for_cause(world, &["`worker`", "$share/g/a", "UNSUBSCRIBE", "rumqttd"]);
    });
}

/// rumqttd forgets the group of a resumed session, which then gets all messages.
#[test]
fn without_the_journal_what_a_group_gets_twice_is_counted_and_has_its_cause() {
    run_hub_with("", |world| {
        let mut sleeper = Client::new("sleeper", false);
        sleeper.connect(address(world, "hub")).expect("it connects");
        sleeper.subscribe("$share/g/a/#", QoS::AtMostOnce).expect("it subscribes");
        leave(sleeper);
        let mut worker = member(world, "worker", &["$share/g/a/#"], QoS::AtMostOnce);
        let mut writer = subscriber(world, "hub", "writer");
        publish_many(&mut writer, "a", 1, "end", QoS::AtLeastOnce, false);
        topics_until_end(&mut worker);
        leave(worker);
        let mut sleeper = Client::new("sleeper", false);
        sleeper.connect(address(world, "hub")).expect("it connects");
        topics_until_end(&mut sleeper);
        wait_for_cause(world, &["$share/g/a/#", "again", "rumqttd"]);
        world.execute_ok(Command::Judge);
        assert_eq!(world.snapshot().lab.account.count(Outcome::Duplicated), 1);
        assert_eq!(world.snapshot().verdict.counts.unexplained, 0);
    });
}

/// The members of one group, and how often they have got each topic.
#[derive(Default)]
struct Group {
    members: Vec<Client>,
    got: BTreeMap<String, u64>,
    left: u64,
}

impl Group {
    fn join(&mut self, world: &World, qos: QoS) {
        let id = format!("member{}", self.members.len() as u64 + self.left);
        let mut new = member(world, &id, &["$share/g/a/#"], qos);
        for publish in new.ping().expect("an answer") {
            *self.got.entry(publish.topic.to_string()).or_default() += 1;
        }
        self.members.push(new);
    }

    /// Lets each member read what it has been sent. Returns whether there was a message.
    fn read(&mut self) -> bool {
        let mut has_read = false;
        for member in &mut self.members {
            for publish in (0..2).flat_map(|_| member.ping().expect("an answer")) {
                *self.got.entry(publish.topic.to_string()).or_default() += 1;
                has_read = true;
            }
        }
        has_read
    }

    /// The newest member takes up to `count` messages, and leaves without acknowledging any.
    fn leave_after(&mut self, count: usize) {
        let mut member = self.members.pop().expect("a member");
        let mut topics = Vec::new();
        member.send(&Packet::PingReq).expect("sent");
        loop {
            match member.read(Duration::from_mins(1)).expect("connected").expect("a packet") {
                Packet::Publish(publish) => topics.push(publish.topic.to_string()),
                Packet::PingResp => break,
                _ => {}
            }
        }
        for topic in topics.into_iter().take(count) {
            *self.got.entry(topic).or_default() += 1;
        }
        leave(member);
        self.left += 1;
    }

    /// The account must count each message, and must say nothing that the members contradict.
    fn check_account(&mut self, world: &mut World, sent: &[String]) {
        // A group's message counts as missed only after its members have been idle for a while.
        let is_settled = (0..3_000).any(|_| {
            self.read();
            world.execute_ok(Command::Judge);
            !self.read() && world.snapshot().lab.account.count(Outcome::OnItsWay) == 0
        });
        let account = &world.snapshot().lab.account;
        assert!(is_settled, "{account:#?}");
        let mut truth = [0; 3];
        for topic in sent {
            let times = self.got.get(topic).map_or(0, |times| *times.min(&2));
            truth[usize::try_from(times).expect("it is small")] += 1;
        }
        let once = account.subscribers.iter().map(|subscriber| subscriber.once).sum();
        let said = [account.count(Outcome::Missed), once, account.count(Outcome::Duplicated)];
        let in_doubt = account.count(Outcome::Unknown);
        let case = format!("never, once, twice: {truth:?}, but {account:#?}");
        assert!(said.iter().zip(truth).all(|(said, truth)| *said <= truth), "{case}");
        assert_eq!(said.iter().sum::<u64>() + in_doubt, sent.len() as u64, "{case}");
        assert!(self.left > 0 || in_doubt == 0, "{case}");
    }
}

#[test]
fn what_a_leaving_member_has_not_acknowledged_is_in_doubt() {
    for conf in [JOURNAL, ""] {
        for qos in [QoS::AtLeastOnce, QoS::ExactlyOnce] {
            run_hub_with(conf, |world| {
                let mut group = Group::default();
                group.join(world, qos);
                group.join(world, qos);
                let mut writer = subscriber(world, "hub", "writer");
                let mut sent = Vec::new();
                for number in 0..10 {
                    sent.extend(publish_many(
                        &mut writer,
                        &format!("a/{number}"),
                        1,
                        "1",
                        qos,
                        false,
                    ));
                }
                group.leave_after(1);
                group.check_account(world, &sent);
                let in_doubt = world.snapshot().lab.account.count(Outcome::Unknown);
                assert!((1..sent.len() as u64).contains(&in_doubt), "{conf}, {qos:?}: {in_doubt}");
            });
        }
    }
}

/// The first member stays, so the group should get each message.
fn play_group(world: &mut World, random: &mut Random) {
    let qos = random.pick(&[QoS::AtLeastOnce, QoS::ExactlyOnce]);
    let mut group = Group::default();
    group.join(world, qos);
    let mut writer = subscriber(world, "hub", "writer");
    let mut sent = Vec::new();
    for step in 0..16 {
        match random.below(7) {
            0 => drop(group.read()),
            1 | 2 if group.members.len() > 1 => group.leave_after(random.pick(&[0, 1, 3])),
            1..=3 => group.join(world, qos),
            _ => {
                let count = random.pick(&[1, 4, 12]);
                sent.extend(publish_many(
                    &mut writer,
                    &format!("a/{step}"),
                    count,
                    "1",
                    qos,
                    false,
                ));
            }
        }
    }
    group.check_account(world, &sent);
}

#[test]
fn the_account_of_a_group_agrees_with_its_members_after_random_steps() {
    for conf in [JOURNAL, ""] {
        for mut random in seeded_rounds(4) {
            run_hub_with(conf, |world| play_group(world, &mut random));
        }
    }
}
