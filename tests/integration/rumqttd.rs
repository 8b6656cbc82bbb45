//! The dual board on rumqttd, where a relay runs the bridge. Most tests run with and without the
//! journal.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::sync::Arc;

use twinboard_configuration::conf::scenario::Condition;
use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::system::{Action, BridgeName, CableName, Command, NodeName, System};
use twinboard_execution::trace::Event;
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::condition::holds;
use twinboard_execution::world::snapshot::BridgeState;
use twinboard_messaging::cable::CableCommand;
use twinboard_messaging::mqtt::packet::Publish;
use twinboard_messaging::mqtt::{Message, Packet, PacketId, QoS, Topic};

use crate::common::client::{Client, ClientEvent};
use crate::common::world::{BRIDGE, CARD1, DISPLAY, World, bridge, broker, dual_board_on, sensor};

pub const CARD2: &str = "card2_monitor";
pub const PAIRS: [&[&str]; 3] = [&["rumqttd"], &["board1=rumqttd"], &["board2=rumqttd"]];

/// The dual board with more lines in its `connection` section.
pub fn with_lines(engines: &[&str], lines: &str) -> Result<System, String> {
    let mut folder = Folder::builtin("dual-board").expect("built in");
    folder.files.get_mut("board2.conf").expect("a config file").push_str(lines);
    let engines: Vec<_> = engines.iter().map(|engine| engine.parse().expect("an engine")).collect();
    System::new("dual-board", folder.open_with("host", &engines).expect("valid files"))
}

/// Runs a test with the journal, and without it.
pub fn run(system: System, test: impl Fn(&mut World)) {
    run_once(system.clone(), &test);
    run_plain(system, test);
}

pub fn run_plain(system: System, test: impl Fn(&mut World)) {
    run_once(system.without_journals(), test);
}

fn run_once(system: System, test: impl Fn(&mut World)) {
    let data = tempfile::tempdir().expect("a folder");
    let mut world = World::start(system, data.path());
    world.wait_until_agreed();
    test(&mut world);
    world.end();
}

/// Waits until no handshake is open, because plain rumqttd loses or duplicates the message of one that is cut.
pub fn at_rest(world: &mut World, command: Command) {
    world.execute_ok(Command::Judge);
    world.wait_until("no handshake is open", |snapshot| {
        snapshot.cables.iter().all(|cable| cable.unfinished.is_empty())
    });
    world.execute_ok(command);
}

pub fn act(world: &mut World, node: &str, action: Action) {
    at_rest(world, Command::Node { node: NodeName::new(node), action });
}

pub fn subscriber(world: &World, board: &str, filter: &str) -> Client {
    let mut client = Client::new(&filter.replace(['/', '#', '+'], "_"), true);
    client
        .connect((Ipv4Addr::LOCALHOST, broker(world.snapshot(), board).port).into())
        .expect("it connects");
    client.subscribe(filter, QoS::ExactlyOnce).expect("it subscribes");
    client
}

/// The topics of all messages before the one with the payload `end`.
pub fn topics_until_end(client: &mut Client) -> Vec<String> {
    let mut topics = Vec::new();
    loop {
        match client.receive().expect("a packet") {
            ClientEvent::Arrived(publish) if publish.payload == "end" => return topics,
            ClientEvent::Arrived(publish) => topics.push(publish.topic.to_string()),
            _ => {}
        }
    }
}

/// "Testing State Persistence" of the dual board's document, and then a restart of each program.
#[test]
fn each_program_restores_its_state() {
    for engines in PAIRS {
        run(dual_board_on(engines), |world| {
            world.set(CARD1, 2, false);
            world.set(CARD2, 5, false);
            world.wait_until_shows(DISPLAY, 2, false);
            world.wait_until_shows(DISPLAY, 5, false);
            act(world, CARD2, Action::Stop);
            world.set(CARD1, 3, false);
            world.execute_ok(Command::Judge);
            assert_eq!(
                sensor(world.snapshot(), DISPLAY, 3).state,
                Some(true),
                "the display gets no update"
            );
            for program in [CARD2, CARD1, DISPLAY] {
                act(world, program, Action::Restart);
                world.wait_until_agreed();
                let shown = [1, 2, 3, 4, 5, 6]
                    .map(|number| sensor(world.snapshot(), DISPLAY, number).state);
                assert_eq!(
                    shown,
                    [true, false, false, true, false, true].map(Some),
                    "{engines:?}, {program}"
                );
            }
        });
    }
}

/// Plain rumqttd does not report its queues, so only the verdict knows of an open delivery.
#[test]
fn a_delivery_that_has_just_begun_is_not_quiet() {
    run(dual_board_on(&["rumqttd"]), |world| {
        let command = CableCommand::cut_silently();
        at_rest(world, Command::Cable { cable: CableName::new(DISPLAY), command });
        let next_entry = world.snapshot().entries.last_number() + 1;
        world.set(CARD2, 5, false);
        world.wait_until("the click has crossed the bridge", |snapshot| {
            snapshot.entries.since(next_entry).any(|entry| {
                let Event::Packet(packet) = &entry.event else { return false };
                let Some(Packet::Publish(publish)) = packet.packet() else { return false };
                packet.connection.cable.as_str() == CARD1
                    && String::from_utf8_lossy(&publish.payload).contains(r#""sensor_5": false"#)
            })
        });
        world.wait_until("the verdict has the open delivery", |snapshot| {
            assert!(!holds(&Condition::Quiet, snapshot));
            snapshot.verdict.counts.under_way > 0
        });
    });
}

#[test]
fn clicks_wait_while_the_relay_is_cut_or_stopped() {
    let cable = |command| Command::Cable { cable: CableName::new(BRIDGE), command };
    let relay = |action| Command::Bridge { bridge: BridgeName::new(BRIDGE), action };
    for engines in PAIRS {
        run(dual_board_on(engines), |world| {
            for (number, fault, repair) in [
                (1, cable(CableCommand::cut()), cable(CableCommand::Mend)),
                (2, relay(Action::Stop), relay(Action::Start)),
            ] {
                at_rest(world, fault);
                world.wait_until("it is down", |snapshot| {
                    !matches!(bridge(snapshot).state, BridgeState::Connected { .. })
                });
                world.set(CARD1, number, false);
                world.wait_until("the click is queued", |snapshot| {
                    snapshot.verdict.counts.waiting == 1
                });
                world.execute_ok(repair);
                world.wait_until_shows(DISPLAY, number, false);
            }
        });
    }
}

/// A client sets DUP when it sends a message again after a cut. rumqttd keeps that flag.
#[test]
fn a_retained_message_with_dup_crosses_the_relay() {
    let relay = |action| Command::Bridge { bridge: BridgeName::new(BRIDGE), action };
    for (rule, from, to) in [("out 2", "board2", "board1"), ("in 0", "board1", "board2")] {
        let system = with_lines(&["rumqttd"], &format!("topic again {rule}\n"));
        run(system.expect("a system"), |world| {
            at_rest(world, relay(Action::Stop));
            let topic = Topic::parse("again").expect("a topic");
            let message = Message::new(topic, "end", QoS::AtLeastOnce, true);
            let resent = Publish { dup: true, ..Publish::of(&message, PacketId::new(9)) };
            let mut writer = subscriber(world, from, "writer");
            let mut witness = subscriber(world, from, "again");
            let mut reader = subscriber(world, to, "again");
            writer.send(&Packet::Publish(resent)).expect("sent");
            topics_until_end(&mut witness);
            world.execute_ok(relay(Action::Start));
            assert_eq!(topics_until_end(&mut reader), [""; 0], "{rule}");
            world.set(CARD1, 1, false);
            world.wait_until_shows(DISPLAY, 1, false);
        });
    }
}

fn check_both_with_prefixes(engines: &[&str]) {
    run(with_lines(engines, "topic # both 2 board2/ board1/\n").expect("a system"), |world| {
        let boards = ["board1", "board2"];
        let mut readers = boards.map(|board| subscriber(world, board, &format!("{board}/#")));
        for from in boards {
            let mut writer = subscriber(world, from, "writer");
            // More than rumqttd lets be unacknowledged.
            let sent: Vec<_> = ["kept"].into_iter().chain(["plain"; 120]).collect();
            for name in &sent {
                writer
                    .publish(
                        &format!("{from}/{from}/{name}"),
                        "1",
                        QoS::ExactlyOnce,
                        *name == "kept",
                    )
                    .expect("sent");
                writer.finish().expect("acknowledged");
            }
            writer.publish(&format!("{from}/end"), "end", QoS::ExactlyOnce, false).expect("sent");
            writer.finish().expect("acknowledged");
            for (board, reader) in boards.iter().zip(&mut readers) {
                let expected: Vec<_> =
                    sent.iter().map(|name| format!("{board}/{from}/{name}")).collect();
                assert_eq!(topics_until_end(reader), expected, "{engines:?}");
            }
        }
        for board in boards {
            let mut late = subscriber(world, board, &format!("{board}/+/+"));
            late.publish(&format!("{board}/the/end"), "end", QoS::AtLeastOnce, false)
                .expect("sent");
            assert_eq!(
                BTreeSet::from_iter(topics_until_end(&mut late)),
                boards.map(|from| format!("{board}/{from}/kept")).into(),
                "{engines:?}"
            );
        }
    });
}

#[test]
fn a_message_crosses_once_and_keeps_its_retain_flag() {
    PAIRS.into_iter().for_each(check_both_with_prefixes);
}

#[test]
#[ignore = "needs mosquitto"]
fn a_relay_joins_rumqttd_and_mosquitto() {
    check_both_with_prefixes(&["rumqttd", "board1=mosquitto"]);
    check_both_with_prefixes(&["rumqttd", "board2=mosquitto"]);
}

#[test]
#[ignore = "needs mosquitto"]
fn a_backlog_reaches_mosquitto_whole() {
    let cable = |command| Command::Cable { cable: CableName::new(BRIDGE), command };
    for (from, to, limit) in [
        ("board1", "board2", ""),
        ("board2", "board1", ""),
        ("board1", "board2", "max_inflight_messages 3"),
    ] {
        let system = with_lines(
            &["rumqttd", &format!("{to}=mosquitto")],
            &format!("topic n/# both 2\n{limit}\n"),
        );
        run(system.expect("a system"), |world| {
            let (mut writer, mut reader) =
                (subscriber(world, from, "writer"), subscriber(world, to, "n/#"));
            at_rest(world, cable(CableCommand::cut()));
            world.wait_until("it is down", |snapshot| {
                !matches!(bridge(snapshot).state, BridgeState::Connected { .. })
            });
            let sent: Vec<_> = (0..60).map(|number| format!("n/{number}")).collect();
            for (topic, payload) in
                sent.iter().map(|topic| (&**topic, "1")).chain([("n/end", "end")])
            {
                writer.publish(topic, payload, QoS::ExactlyOnce, false).expect("sent");
                writer.finish().expect("acknowledged");
            }
            world.execute_ok(cable(CableCommand::Mend));
            assert_eq!(topics_until_end(&mut reader), sent, "to {to} {limit}");
        });
    }
}

#[test]
fn a_restart_is_a_loss_with_its_reason_and_the_relay_brings_the_retained_messages_again() {
    for (board, topic) in [("board1", "sensors/all"), ("board2", "sensors/card1")] {
        run_plain(dual_board_on(&["rumqttd"]), |world| {
            act(world, CARD1, Action::Stop);
            act(world, CARD2, Action::Stop);
            act(world, board, Action::Restart);
            let mut reader = subscriber(world, board, topic);
            while !matches!(
                reader.receive().expect("the retained message"),
                ClientEvent::Arrived(_)
            ) {}
            world.wait_until("the loss is explained", |snapshot| {
                !snapshot.verdict.breaches.is_empty()
                    && snapshot
                        .verdict
                        .notes_text()
                        .lines()
                        .any(|note| note.contains(board) && note.contains("has no persistence"))
            });
        });
    }
}

#[test]
fn an_option_that_a_relay_cannot_honour_is_refused_by_name() {
    for line in [
        "start_type lazy",
        "bridge_protocol_version mqttv50",
        "bridge_max_packet_size 100",
        "topic $SYS/# both 0",
        "idle_timeout 5",
    ] {
        for engines in PAIRS {
            let error = with_lines(engines, line).expect_err(line);
            let option = line.split(' ').next().expect("a word");
            assert!(
                error.contains("board2.conf:") && error.contains(&format!("`{option}")),
                "{error}"
            );
        }
    }
}

pub fn change_lines(world: &mut World, engines: &[&str], lines: &str) {
    let mut system = with_lines(engines, lines).expect("a system");
    if world.snapshot().system.brokers().any(|(.., broker)| broker.is_plain_rumqttd()) {
        system = system.without_journals();
    }
    let files = Folder::builtin("dual-board").expect("built in");
    at_rest(world, Command::ChangeSystem(Arc::new(system), Arc::new(files)));
}

/// The packets on the bridge's cable from this entry on.
fn bridge_packets(snapshot: &Snapshot, first: u64) -> impl Iterator<Item = &Packet> {
    snapshot.entries.since(first).filter_map(|entry| match &entry.event {
        Event::Packet(packet) if packet.connection.cable.as_str() == BRIDGE => packet.packet(),
        _ => None,
    })
}

#[test]
fn a_changed_qos_takes_effect_and_keeps_the_queue() {
    let cable = |command| Command::Cable { cable: CableName::new(BRIDGE), command };
    let publish = |writer: &mut Client, topic: &str, payload: &str| {
        writer.publish(topic, payload, QoS::ExactlyOnce, false).expect("sent");
        writer.finish().expect("acknowledged");
    };
    for engines in [PAIRS[0], PAIRS[1]] {
        run(with_lines(engines, "topic n/# both 0\n").expect("a system"), |world| {
            for level in [2, 1, 0] {
                at_rest(world, cable(CableCommand::cut()));
                world.wait_until("it is down", |snapshot| {
                    !matches!(bridge(snapshot).state, BridgeState::Connected { .. })
                });
                // More than rumqttd lets be unacknowledged.
                let mut queued: BTreeSet<_> =
                    (0..120).map(|n| format!("n/queued/{level}/{n}")).collect();
                let mut writer = subscriber(world, "board1", "backlog");
                for topic in &queued {
                    publish(&mut writer, topic, "1");
                }
                change_lines(world, engines, &format!("topic n/# both {level}\n"));
                let mut reader = subscriber(world, "board2", "n/queued/#");
                let first = world.snapshot().entries.last_number() + 1;
                world.execute_ok(cable(CableCommand::Mend));
                // MQTT keeps the order only among messages with the same QoS.
                while !queued.is_empty() {
                    if let ClientEvent::Arrived(sent) = reader.receive().expect("the backlog") {
                        assert!(queued.remove(sent.topic.as_str()), "{} came twice", sent.topic);
                    }
                }
                world.wait_until("the relay has subscribed", |snapshot| {
                    bridge_packets(snapshot, first).any(|sent| matches!(sent, Packet::SubAck(_)))
                });
                for board in ["board1", "board2"] {
                    let topic = format!("n/{board}");
                    publish(&mut subscriber(world, board, "writer"), &topic, "1");
                    let crossed_with = |snapshot: &Snapshot| {
                        bridge_packets(snapshot, first).find_map(|packet| match packet {
                            Packet::Publish(sent) if sent.topic.as_str() == topic => Some(sent.qos),
                            _ => None,
                        })
                    };
                    world.wait_until("it crosses", |snapshot| crossed_with(snapshot).is_some());
                    assert_eq!(crossed_with(world.snapshot()), QoS::from_level(level), "{topic}");
                }
            }
        });
    }
}

#[test]
fn without_the_bridge_flag_a_cause_says_that_the_qos_stays() {
    let lines = |level| format!("try_private false\ntopic n in {level}\n");
    run_plain(with_lines(&["rumqttd"], &lines(2)).expect("a system"), |world| {
        change_lines(world, &["rumqttd"], &lines(0));
        world.wait_until("the cause is told", |snapshot| {
            snapshot.verdict.notes_text().contains("may ignore the new QoS")
        });
    });
}

/// The README's second step.
#[test]
fn a_click_that_a_stopped_program_has_missed_comes_from_its_queue() {
    run(dual_board_on(&["rumqttd"]), |world| {
        act(world, CARD2, Action::Stop);
        world.set(CARD1, 3, false);
        world.wait_until("the click is queued", |snapshot| snapshot.verdict.counts.waiting == 1);
        act(world, CARD2, Action::Start);
        world.wait_until_shows(DISPLAY, 3, false);
        world.execute_ok(Command::Judge);
        let source = |number| format!("{:?}", sensor(world.snapshot(), CARD2, number).message);
        assert!(source(3).contains("Some(Session)"), "{}", source(3));
        assert!(source(5).contains("Some(Retained)"), "{}", source(5));
    });
}
