//! Tests what a rumqttd with `persistence true` keeps through its end. The clients count for
//! themselves, and the verdict must agree with them.

use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::sync::mpsc;
use std::time::{Duration, Instant};

use twinboard_configuration::system::{Action, CableName, Command, HostName, NodeName};
use twinboard_execution::trace::Event;
use twinboard_execution::verdict::account::Outcome;
use twinboard_execution::world::reading::handshake::Reader;
use twinboard_execution::world::snapshot::RunState;
use twinboard_messaging::cable::CableCommand;
use twinboard_messaging::mqtt::packet::{Notice, Publish, Subscribe};
use twinboard_messaging::mqtt::{ClientId, Filter, Message, Packet, PacketId, QoS, Topic};

use crate::common::answer::{answer_in, assert_says, folder, with_script};
use crate::common::client::{Client, ClientEvent};
use crate::common::live;
use crate::common::world::{
    BRIDGE, CARD1, DISPLAY, World, bridge, broker, dual_board_on, program, sensor,
};
use crate::rumqttd::{CARD2, PAIRS, change_lines, subscriber, topics_until_end, with_lines};
use crate::rumqttd_limits::{address, connect_packet, hub, publish_many};

fn start_hub(data: &Path) -> World {
    World::of(live::start(hub("rumqttd", "persistence true", "").expect("a system"), data))
}

fn journal_file(data: &Path) -> PathBuf {
    data.join("hub/state/hub/rumqttd/journal.db")
}

fn on_node(node: &str, action: Action) -> Command {
    Command::Node { node: NodeName::new(node), action }
}

fn kill_and_start(world: &mut World, board: &str) {
    world.execute_ok(on_node(board, Action::Kill));
    world.execute_ok(on_node(board, Action::Start));
}

/// A client with a persistent session, which subscribes to `ID/#`.
fn session(world: &World, board: &str, id: &str) -> Client {
    let mut client = Client::new(id, false);
    client.connect(address(world, board)).expect("it connects");
    client.subscribe(&format!("{id}/#"), QoS::ExactlyOnce).expect("it subscribes");
    client
}

fn offline_session(world: &World, id: &str) -> Client {
    let mut client = session(world, "hub", id);
    client.send(&Packet::Disconnect(Notice::default())).expect("sent");
    client.receive().expect_err("the broker closes the connection");
    client
}

fn resume(world: &World, client: &mut Client) {
    assert!(client.connect(address(world, "hub")).expect("it connects"), "the session is lost");
}

/// The payloads that a new subscription gets.
fn retained(world: &World, board: &str, filter: &str) -> Vec<String> {
    let copies = subscriber(world, board, filter).ping().expect("an answer");
    copies.iter().map(|copy| String::from_utf8_lossy(&copy.payload).into_owned()).collect()
}

fn end_without_breach(mut world: World) {
    world.execute_ok(Command::Judge);
    let verdict = &world.snapshot().verdict;
    assert!(verdict.is_kept() && verdict.counts.dropped == 0, "{verdict:#?}");
    world.end();
}

/// The router interrupts its work after 200 messages, so the second filter's come late.
#[test]
fn retained_messages_come_after_their_suback_and_before_a_message_that_follows_the_subscribe() {
    let data = tempfile::tempdir().expect("a folder");
    let world = start_hub(data.path());
    let mut client = subscriber(&world, "hub", "fence");
    let retained = (0..200).map(|number| format!("a/{number}")).chain(["b/1".to_owned()]);
    for topic in retained.chain(["fence".to_owned()]) {
        client.publish(&topic, "end", QoS::AtMostOnce, true).expect("sent");
    }
    assert!(topics_until_end(&mut client).is_empty());
    for (id, filter) in [(1, "a/#"), (2, "b/#")] {
        let filters = vec![(Filter::parse(filter).expect("a filter"), QoS::AtMostOnce.into())];
        let request = Subscribe::new(PacketId::new(id).expect("not 0"), filters);
        client.send(&Packet::Subscribe(request)).expect("sent");
    }
    client.publish("fence", "end", QoS::AtMostOnce, false).expect("sent");
    let mut subacks = 0;
    let mut copies = 0;
    loop {
        match client.read(Duration::from_mins(1)).expect("connected").expect("a packet") {
            Packet::SubAck(_) => subacks += 1,
            Packet::Publish(publish) if publish.retain => copies += 1,
            _ => break,
        }
        assert!(copies <= 200 * subacks, "{copies} messages after {subacks} SUBACK");
    }
    assert_eq!((subacks, copies), (2, 201));
    world.end();
}

#[test]
fn retained_messages_sessions_and_queues_survive_each_kind_of_end() {
    let power = |on| Command::Power { board: HostName::new("hub"), on };
    let ends = [
        Some([on_node("hub", Action::Stop), on_node("hub", Action::Start)]),
        Some([on_node("hub", Action::Kill), on_node("hub", Action::Start)]),
        Some([power(false), power(true)]),
        None,
    ];
    for commands in ends {
        let data = tempfile::tempdir().expect("a folder");
        let mut world = start_hub(data.path());
        let mut sleeper = offline_session(&world, "sleeper");
        let mut writer = subscriber(&world, "hub", "writer");
        publish_many(&mut writer, "state", 2, "on", QoS::AtLeastOnce, true);
        publish_many(&mut writer, "state", 1, "", QoS::AtLeastOnce, true);
        let queued = publish_many(&mut writer, "sleeper", 250, "1", QoS::ExactlyOnce, true);
        if let Some(commands) = commands {
            for command in commands {
                world.execute_ok(command);
            }
        } else {
            world.end();
            world = start_hub(data.path());
        }
        let counts = broker(world.snapshot(), "hub").counts;
        assert_eq!((counts.retained, counts.sessions, counts.queued), (251, 1, 250));
        assert_eq!(retained(&world, "hub", "state/#"), ["on"]);
        let mut writer = subscriber(&world, "hub", "writer");
        publish_many(&mut writer, "sleeper/end", 1, "end", QoS::ExactlyOnce, false);
        resume(&world, &mut sleeper);
        assert_eq!(topics_until_end(&mut sleeper), queued);
        world.execute_ok(Command::Judge);
        assert_eq!(world.snapshot().verdict.counts.unexplained, 0);
        end_without_breach(world);
    }
}

/// The broker sends four packets for a message: PUBREC and PUBCOMP to its publisher, PUBLISH and
/// PUBREL to its subscriber. It is killed when one of them is on its way, or the answer to that.
#[test]
fn a_kill_at_each_packet_of_both_handshakes_delivers_once() {
    let data = tempfile::tempdir().expect("a folder");
    let mut world = start_hub(data.path());
    let mut clients = ["writer", "reader"].map(|id| session(&world, "hub", id));
    let packets = [(0, "PUBREC"), (0, "PUBCOMP"), (1, "PUBLISH"), (1, "PUBREL")];
    // Without any of them, it is the publisher's PUBLISH that is lost.
    for (count, has_arrived) in (0..=4).flat_map(|count| [(count, false), (count, true)]) {
        let mut topics = Vec::new();
        if count == 0 {
            world.execute_ok(on_node("hub", Action::Freeze));
        }
        clients[0].publish("reader/one", "1", QoS::ExactlyOnce, false).expect("sent");
        for (number, (client, name)) in (1..=count).zip(packets) {
            let client = &mut clients[client];
            let packet = client.read(Duration::from_secs(30)).expect("open").expect("a packet");
            assert_eq!(packet.name(), name);
            if number == count {
                // It cannot read the answer any more.
                world.execute_ok(on_node("hub", Action::Freeze));
            }
            if (number < count || has_arrived)
                && let ClientEvent::Arrived(publish) = client.handle(packet).expect("answered")
            {
                topics.push(publish.topic.to_string());
            }
        }
        kill_and_start(&mut world, "hub");
        let [writer, reader] = &mut clients;
        resume(&world, writer);
        resume(&world, reader);
        publish_many(writer, "reader/end", 1, "end", QoS::ExactlyOnce, false);
        topics.extend(topics_until_end(reader));
        assert_eq!(topics, ["reader/one"], "after {count} packets, arrived: {has_arrived}");
        reader.ping().expect("the last handshake ends");
    }
    end_without_breach(world);
}

#[test]
fn a_kill_at_each_packet_on_the_bridge_delivers_once() {
    let until = |condition: &str| format!("wait_until = {{ {condition} }}\nwithin = 60");
    let counted = |count| until(&format!("counted = {{ program = 'tally2', received = {count} }}"));
    let mut steps = vec![counted(0)];
    let packets = ["PUBLISH", "PUBREC", "PUBREL", "PUBCOMP"];
    let kills = packets.iter().flat_map(|packet| [(packet, "board1"), (packet, "board2")]);
    for (number, (packet, board)) in (1..).zip(kills) {
        steps.extend([
            until("connected = 'bridge_to_broker2'"),
            // The relay's notification is a PUBLISH, too, and comes before this message.
            "publish = { program = 'counter', count = 1 }".to_owned(),
            counted(2 * number - 1),
            until("quiet = true"),
            format!(
                "fault = {{ cable = 'bridge_to_broker2', cut_before = {{ packet = '{packet}' }} }}"
            ),
            "publish = { program = 'counter', count = 1 }".to_owned(),
            until("disconnected = 'bridge_to_broker2'"),
            format!("kill = {{ broker = '{board}' }}"),
            format!("start = {{ broker = '{board}' }}"),
            counted(2 * number),
        ]);
    }
    steps.push(until("quiet = true"));
    steps.push(until("counted = { program = 'tally2', received = 16, missing = 0, doubled = 0 }"));
    let folder = with_script("counting", &steps.iter().map(String::as_str).collect::<Vec<_>>());
    let arguments = ["run", "--engine=rumqttd", "--ports=auto", "--data=data"];
    let (said, status) = answer_in(folder.path(), &arguments);
    assert_eq!(status, Some(0), "{said}");
    assert_says(&said, &["rumqttd ignores `max_queued_messages`"], &["missed", "twice"]);
}

/// Repeats `step` until it returns true, and connects again after each error.
fn work(
    client: &mut Client,
    address: SocketAddr,
    mut step: impl FnMut(&mut Client) -> io::Result<bool>,
) {
    let deadline = Instant::now() + Duration::from_mins(3);
    while Instant::now() < deadline {
        match step(client) {
            Ok(true) => return,
            Ok(false) => {}
            Err(_) => {
                client.connection = None;
                if client.connect(address).is_err() {
                    std::thread::sleep(Duration::from_millis(10));
                }
            }
        }
    }
    panic!("a client has not finished");
}

/// The messages are retained, so a relay that subscribed anew would repeat one.
#[test]
fn five_kills_during_1000_messages_lose_and_duplicate_none() {
    for engines in PAIRS {
        let data = tempfile::tempdir().expect("a folder");
        let system = with_lines(engines, "topic reader/# in 2\n").expect("a system");
        let mut world = World::start(system, data.path());
        let mut writer = session(&world, "board1", "writer");
        let mut reader = session(&world, "board2", "reader");
        let [from, to] = ["board1", "board2"].map(|board| address(&world, board));
        let (progress, arrivals) = mpsc::sync_channel(0);
        let (permit, permits) = mpsc::channel();
        let mut received = Vec::new();
        std::thread::scope(|threads| {
            let mut sent = 0;
            threads.spawn(move || {
                work(&mut writer, from, |writer| {
                    if sent < 1_000 && writer.unfinished() < 20 && permits.try_recv().is_ok() {
                        sent += 1;
                        writer.publish("reader/n", &sent.to_string(), QoS::ExactlyOnce, true)?;
                    } else {
                        writer.poll(Duration::from_millis(5))?;
                    }
                    Ok(sent == 1_000 && writer.unfinished() == 0)
                });
            });
            threads.spawn(move || {
                work(&mut reader, to, |reader| {
                    let ClientEvent::Arrived(publish) = reader.receive()? else { return Ok(false) };
                    progress.send(publish.payload.clone()).expect("the test listens");
                    Ok(publish.payload == "1000")
                });
            });
            // The writer stays 140 messages ahead, so each kill hits open handshakes.
            (0..140).for_each(|_| permit.send(()).expect("the writer runs"));
            for payload in arrivals {
                received.push(payload);
                if received.len() <= 1_000 - 140 {
                    permit.send(()).expect("the writer runs");
                }
                match received.len() {
                    150 | 450 | 750 => kill_and_start(&mut world, "board2"),
                    300 | 600 => kill_and_start(&mut world, "board1"),
                    _ => {}
                }
            }
        });
        let expected: Vec<_> = (1..=1_000).map(|number| number.to_string()).collect();
        assert_eq!(received, expected, "{engines:?}");
        end_without_breach(world);
    }
}

#[test]
fn the_built_in_scripts_pass_and_the_report_names_the_journal() {
    let mut runs = PAIRS.map(|engines| ("dual-board", engines[0])).to_vec();
    runs.push(("greenhouse", "rumqttd"));
    for (system, engine) in runs {
        let copy = folder(&[]);
        answer_in(copy.path(), &["new", "--like", system]);
        let arguments = ["run", "--engine", engine, "--ports=auto", "--data=data"];
        let (said, status) = answer_in(copy.path(), &arguments);
        assert_eq!(status, Some(0), "{system} with {engine}: {said}");
        assert_says(&said, &["rumqttd with Twinboard's journal"], &["missed", "twice"]);
    }
}

#[test]
fn a_backup_worker_takes_over_when_its_relay_is_down() {
    let steps = [
        "wait_until = { connected = 'copies' }",
        "wait_until = { counted = { program = 'from_primary', received = 3 } }\nwithin = 60",
        "power_off = 'primary'",
        "wait_until = { counted = { program = 'from_backup', received = 3 } }\nwithin = 60",
    ];
    let folder = with_script("backup-by-programs", &steps);
    let arguments = ["run", "--engine=rumqttd", "--ports=auto", "--data=data"];
    assert_says(&answer_in(folder.path(), &arguments).0, &["4 steps done"], &[]);
}

#[test]
fn the_lab_sees_the_queues_and_the_bridges_state_and_no_raw_log() {
    let data = tempfile::tempdir().expect("a folder");
    let mut world = World::start(dual_board_on(&["rumqttd"]), data.path());
    assert_eq!(broker(world.snapshot(), "board1").engine, "rumqttd with Twinboard's journal");
    for (command, is_up) in [(CableCommand::cut(), false), (CableCommand::Mend, true)] {
        world.execute_ok(Command::Cable { cable: CableName::new(BRIDGE), command });
        world.wait_until("the display knows of the bridge", |snapshot| {
            program(snapshot, DISPLAY).state.bridge.is_some_and(|(shown, _)| shown == is_up)
        });
        world.set(CARD1, 1, is_up);
        world.set(CARD2, 4, is_up);
        world.wait_until("only a cut bridge has a queue at each end", |snapshot| {
            let queued = [broker(snapshot, "board1").counts.queued, bridge(snapshot).queued];
            queued == [usize::from(!is_up); 2]
        });
    }
    assert_eq!(broker(world.snapshot(), "board2").retained.len(), 2);
    for entry in world.snapshot().entries.iter() {
        assert!(!matches!(entry.event, Event::EngineSays { .. }), "{entry:?}");
    }
    end_without_breach(world);
}

#[test]
fn a_fresh_start_archives_the_journal_and_it_can_be_restored() {
    let data = tempfile::tempdir().expect("a folder");
    let mut world = World::start(dual_board_on(&["rumqttd"]), data.path());
    world.set(CARD1, 2, false);
    world.execute_ok(Command::FreshStart);
    world.wait_until_agreed();
    assert_eq!(sensor(world.snapshot(), DISPLAY, 2).state, Some(true));
    let aside = world.snapshot().archived_states[0].clone();
    world.execute_ok(Command::RestoreState { aside });
    world.wait_until_shows(DISPLAY, 2, false);
    end_without_breach(world);
}

#[test]
fn an_erased_disk_loses_the_sessions() {
    let agree = "wait_until = { agree = true }\nwithin = 60";
    let steps =
        [agree, "power_off = 'board1'", "erase_disk = 'board1'", "power_on = 'board1'", agree];
    let arguments = ["run", "--engine=rumqttd", "--ports=auto", "--data=data"];
    let (said, _) = answer_in(with_script("dual-board", &steps).path(), &arguments);
    assert_says(&said, &["was erased", "lost the persistent session of `card1_monitor`"], &[]);
}

#[test]
fn a_rule_that_comes_back_brings_the_retained_message_that_it_has_missed() {
    for (rule, from, to) in [("in", "board1", "board2"), ("out", "board2", "board1")] {
        let data = tempfile::tempdir().expect("a folder");
        let both = format!("topic n/# {rule} 2\ntopic m/# {rule} 2\n");
        let mut world = World::start(with_lines(&["rumqttd"], &both).expect("valid"), data.path());
        change_lines(&mut world, &["rumqttd"], &format!("topic m/# {rule} 2\n"));
        let mut writer = subscriber(&world, from, "writer");
        publish_many(&mut writer, "n", 1, "end", QoS::ExactlyOnce, true);
        publish_many(&mut writer, "m", 1, "end", QoS::ExactlyOnce, true);
        topics_until_end(&mut subscriber(&world, to, "m/#"));
        assert_eq!(retained(&world, to, "n/#"), [""; 0]);
        change_lines(&mut world, &["rumqttd"], &both);
        topics_until_end(&mut subscriber(&world, to, "n/#"));
        world.end();
    }
}

#[test]
fn a_removed_session_stays_away() {
    let data = tempfile::tempdir().expect("a folder");
    let mut world = start_hub(data.path());
    let mut sleepers = ["first", "second"].map(|id| offline_session(&world, id));
    world.wait_until("both have left", |snapshot| {
        let sessions = &broker(snapshot, "hub").sessions;
        sessions.iter().filter(|session| !session.connected).count() == 2
    });
    for id in ["first", "second"] {
        world.execute_ok(Command::EndSession {
            board: HostName::new("hub"),
            client: ClientId::new(id),
        });
    }
    for sleeper in &mut sleepers {
        assert!(!sleeper.connect(address(&world, "hub")).expect("it connects"));
        kill_and_start(&mut world, "hub");
    }
    end_without_breach(world);
}

#[test]
#[cfg_attr(windows, ignore = "Windows can only kill a process")]
fn a_stop_saves_the_wills_of_connected_clients() {
    let data = tempfile::tempdir().expect("a folder");
    let mut world = start_hub(data.path());
    let mut device = Client::new("device", true);
    let topic = Topic::parse("status/0").expect("a topic");
    device.will = Some(Message::new(topic, "offline", QoS::AtLeastOnce, true));
    device.connect(address(&world, "hub")).expect("it connects");
    publish_many(&mut device, "status", 1, "online", QoS::AtLeastOnce, true);
    world.execute_ok(on_node("hub", Action::Restart));
    assert_eq!(retained(&world, "hub", "status/#"), ["offline"]);
    end_without_breach(world);
}

#[test]
fn a_message_whose_connection_closes_at_once_is_routed() {
    let data = tempfile::tempdir().expect("a folder");
    let world = start_hub(data.path());
    let mut reader = subscriber(&world, "hub", "n");
    // A PUBLISH of "end" on `n`, and then DISCONNECT, a PUBLISH with QoS 3, or nothing.
    for last in [&[0xe0, 0][..], &[0x36, 0], &[]] {
        let mut stream = TcpStream::connect(address(&world, "hub")).expect("it listens");
        stream.write_all(&connect_packet("hasty", 60, None)).expect("sent");
        stream.read_exact(&mut [0; 4]).expect("a CONNACK");
        stream.write_all(&[b"\x30\x06\0\x01nend", last].concat()).expect("sent");
        drop(stream);
        assert_eq!(topics_until_end(&mut reader), [""; 0]);
    }
    world.end();
}

#[test]
fn a_message_that_cannot_be_saved_is_neither_acknowledged_nor_delivered() {
    let data = tempfile::tempdir().expect("a folder");
    let mut world = start_hub(data.path());
    let mut writer = session(&world, "hub", "writer");
    publish_many(&mut writer, "state", 1, "old", QoS::ExactlyOnce, true);
    let mut reader = subscriber(&world, "hub", "other");
    let blocker = rusqlite::Connection::open(journal_file(data.path())).expect("it opens");
    blocker.execute_batch("BEGIN IMMEDIATE").expect("it is locked");
    writer.publish("other", "new", QoS::ExactlyOnce, true).expect("sent");
    writer.receive().expect_err("no PUBREC comes");
    reader.receive().expect_err("no PUBLISH comes");
    world
        .wait_until("the end is seen", |snapshot| broker(snapshot, "hub").run != RunState::Running);
    let state = format!("{:?}", broker(world.snapshot(), "hub").run);
    assert_says(&state, &["journal.db cannot be written", "locked"], &[]);
    drop(blocker);
    world.execute_ok(on_node("hub", Action::Start));
    assert_eq!(retained(&world, "hub", "#"), ["old"]);
    world.end();
}

#[test]
fn a_damaged_journal_is_named_and_left_as_it_is() {
    let data = tempfile::tempdir().expect("a folder");
    start_hub(data.path()).end();
    let file = journal_file(data.path());
    let mut half = std::fs::read(&file).expect("a journal");
    half.truncate(half.len() / 2);
    let wal = file.with_extension("db-wal");
    let notes = b"some notes".to_vec();
    for (file, content) in [(&wal, notes.clone()), (&file, half), (&file, notes)] {
        std::fs::write(&wal, "").expect("written");
        std::fs::write(file, &content).expect("written");
        let world = start_hub(data.path());
        let state = format!("{:?}", broker(world.snapshot(), "hub").run);
        assert_says(&state, &["journal.db", "it was not changed"], &[]);
        world.end();
        assert!(std::fs::read(file).expect("it is there") == content);
    }
}

/// Restarts the broker without the message at this place in a client's queue.
fn lose_from_journal(world: &mut World, data: &Path, client: &str, place: usize) {
    world.execute_ok(on_node("hub", Action::Stop));
    let (mut store, stored) =
        twinboard_messaging::store::Store::open(&journal_file(data)).expect("it opens");
    let client = ClientId::new(client);
    let number = *stored.sessions[&client].deliveries.keys().nth(place).expect("it is queued");
    store
        .commit(&[twinboard_messaging::broker::Record::Dequeue { client, number }])
        .expect("written");
    drop(store);
    world.execute_ok(on_node("hub", Action::Start));
}

/// Of other brokers, the verdict assumes that so long a queue may have been full.
#[test]
fn the_verdict_does_not_excuse_a_message_that_the_journal_has_lost() {
    let data = tempfile::tempdir().expect("a folder");
    let mut world = start_hub(data.path());
    let mut sleeper = offline_session(&world, "sleeper");
    let mut writer = subscriber(&world, "hub", "writer");
    publish_many(&mut writer, "sleeper", 600, "1", QoS::ExactlyOnce, false);
    publish_many(&mut writer, "sleeper/end", 1, "end", QoS::ExactlyOnce, false);
    lose_from_journal(&mut world, data.path(), "sleeper", 550);
    resume(&world, &mut sleeper);
    assert_eq!(topics_until_end(&mut sleeper).len(), 599);
    world.execute_ok(Command::Judge);
    assert_eq!(world.snapshot().verdict.counts.lost, 1);
    world.end();
}

/// Sends a PUBLISH with QoS 2 on `reader/PAYLOAD`, and leaves its handshake open after PUBREC.
fn publish_unreleased(writer: &mut Client, id: u16, payload: &str, dup: bool) {
    let topic = Topic::parse(&format!("reader/{payload}")).expect("a topic");
    let message = Message::new(topic, payload.to_owned(), QoS::ExactlyOnce, false);
    let publish = Publish { dup, ..Publish::of(&message, PacketId::new(id)) };
    writer.send(&Packet::Publish(publish)).expect("sent");
    let answer = writer.read(Duration::from_secs(30)).expect("open").expect("a packet");
    assert_eq!(answer.name(), "PUBREC");
}

/// [MQTT-4.3.3-2] paho-mqtt can resend without DUP, and after a new message.
#[test]
fn a_late_resend_is_delivered_once_also_after_the_end_of_twinboard() {
    for engine in ["native", "rumqttd"] {
        for (dup, is_new_lab) in [(false, false), (false, true), (true, true)] {
            let data = tempfile::tempdir().expect("a folder");
            let system = hub(engine, "persistence true", "").expect("a system");
            let mut world = World::of(live::start(system.clone(), data.path()));
            let mut reader = offline_session(&world, "reader");
            let mut writer = session(&world, "hub", "writer");
            publish_unreleased(&mut writer, 10, "old", false);
            if is_new_lab {
                world.end();
                world = World::of(live::start(system, data.path()));
            } else {
                kill_and_start(&mut world, "hub");
            }
            resume(&world, &mut writer);
            publish_unreleased(&mut writer, 11, "new", false);
            publish_unreleased(&mut writer, 10, "old", dup);
            for id in [11, 10].into_iter().filter_map(PacketId::new) {
                writer.send(&Packet::PubRel(id.into())).expect("sent");
                writer.read(Duration::from_secs(30)).expect("open").expect("a PUBCOMP");
            }
            publish_many(&mut writer, "reader/end", 1, "end", QoS::ExactlyOnce, false);
            resume(&world, &mut reader);
            let case = format!("{engine}, DUP: {dup}, new lab: {is_new_lab}");
            assert_eq!(topics_until_end(&mut reader), ["reader/old", "reader/new"], "{case}");
            reader.ping().expect("the last handshake ends");
            world.execute_ok(Command::Judge);
            let snapshot = world.snapshot();
            assert_eq!(snapshot.verdict.counts.lost + snapshot.verdict.counts.doubled, 0, "{case}");
            let missed = snapshot.lab.account.exceptions(&[Outcome::Missed]);
            assert!(missed.is_empty(), "{case}: {missed:?}");
            world.end();
        }
    }
}

/// A client that has lost its state uses an id that is open since the lab's last start.
#[test]
fn a_new_message_with_an_id_from_before_the_trace_is_owed() {
    for (dup, payload, id_before) in [(false, "new", 11), (true, "new", 11), (false, "old", 9)] {
        let data = tempfile::tempdir().expect("a folder");
        let world = start_hub(data.path());
        let mut writer = session(&world, "hub", "writer");
        publish_unreleased(&mut writer, 10, "old", false);
        world.end();

        let mut world = start_hub(data.path());
        resume(&world, &mut writer);
        publish_unreleased(&mut writer, id_before, "unheard", false);
        let mut reader = offline_session(&world, "reader");
        publish_unreleased(&mut writer, 10, payload, dup);
        publish_many(&mut writer, "reader/end", 1, "end", QoS::ExactlyOnce, false);
        lose_from_journal(&mut world, data.path(), "reader", 0);
        resume(&world, &mut reader);
        assert_eq!(topics_until_end(&mut reader), [""; 0]);
        world.execute_ok(Command::Judge);
        let snapshot = world.snapshot();
        let counts = (snapshot.verdict.counts.lost, snapshot.lab.account.count(Outcome::Missed));
        assert_eq!(counts, (1, 1), "{payload}, DUP: {dup}");
        world.end();
    }
}

/// A new process of a client publishes the same state as the old one, whose handshake is open.
#[test]
fn an_equal_publish_with_another_id_has_its_own_diagram() {
    for (id, count) in [(PacketId::MAX, 1), (PacketId::MIN, 2)] {
        let data = tempfile::tempdir().expect("a folder");
        let mut world = start_hub(data.path());
        let mut writer = session(&world, "hub", "writer");
        let topic = Topic::parse("reader/one").expect("a topic");
        let message = Message::new(topic, "one", QoS::ExactlyOnce, false);
        let first = Packet::Publish(Publish::of(&message, Some(PacketId::MAX)));
        kill_before_reading(&mut world, &mut writer, &first);
        publish_unreleased(&mut writer, id.get(), "one", false);
        world.execute_ok(Command::Judge);
        let handshakes =
            Reader::of_cables([CableName::new("hub")].into(), 0).read(world.snapshot());
        assert_eq!(handshakes.len(), count);
        world.end();
    }
}

/// [MQTT-3.3.5-1]
#[test]
fn a_clean_session_with_overlapping_filters_gets_one_copy() {
    let data = tempfile::tempdir().expect("a folder");
    let world = start_hub(data.path());
    let mut reader = subscriber(&world, "hub", "n/#");
    reader.subscribe("+/0", QoS::AtMostOnce).expect("it subscribes");
    let mut writer = subscriber(&world, "hub", "writer");
    let sent = publish_many(&mut writer, "n", 2, "1", QoS::ExactlyOnce, false);
    publish_many(&mut writer, "n/end", 1, "end", QoS::ExactlyOnce, false);
    assert_eq!(topics_until_end(&mut reader), sent);
    end_without_breach(world);
}

/// The causes of all misses, at the end of a run that has lost nothing that it owed.
fn causes_of_misses(mut world: World) -> Vec<String> {
    world.execute_ok(Command::Judge);
    let snapshot = world.snapshot();
    assert_eq!(snapshot.verdict.counts.lost, 0, "{:#?}", snapshot.verdict);
    let missed = snapshot.lab.account.exceptions(&[Outcome::Missed]);
    let causes = missed.iter().map(|(_, miss)| miss.why()).collect();
    world.end();
    causes
}

/// Kills the broker when a packet has passed its cable, but before it can read that.
fn kill_before_reading(world: &mut World, client: &mut Client, packet: &Packet) {
    world.execute_ok(on_node("hub", Action::Freeze));
    client.send(packet).expect("sent");
    world.wait_until("the packet is in the trace", |snapshot| {
        snapshot
            .entries
            .iter()
            .any(|entry| matches!(&entry.event, Event::Packet(it) if it.packet() == Some(packet)))
    });
    kill_and_start(world, "hub");
    resume(world, client);
}

#[test]
fn the_verdict_knows_which_packets_a_killed_broker_has_not_read() {
    for is_pubrel in [true, false] {
        let data = tempfile::tempdir().expect("a folder");
        let mut world = start_hub(data.path());
        let mut reader = offline_session(&world, "reader");
        let mut writer = session(&world, "hub", "writer");
        let pubrel = Packet::PubRel(PacketId::MAX.into());
        if is_pubrel {
            // As paho-mqtt can, it repeats the PUBLISH in place of the PUBREL.
            publish_unreleased(&mut writer, u16::MAX, "one", false);
            kill_before_reading(&mut world, &mut writer, &pubrel);
            publish_unreleased(&mut writer, u16::MAX, "one", false);
        } else {
            // As a new process of a built-in program does, it releases an id that may be open.
            let topic = Topic::parse("reader/one").expect("a topic");
            let message = Message::new(topic, "one", QoS::ExactlyOnce, false);
            kill_before_reading(
                &mut world,
                &mut writer,
                &Packet::Publish(Publish::of(&message, Some(PacketId::MAX))),
            );
        }
        writer.send(&pubrel).expect("sent");
        writer.read(Duration::from_secs(30)).expect("open").expect("a PUBCOMP");
        publish_many(&mut writer, "reader/end", 1, "end", QoS::ExactlyOnce, false);
        resume(&world, &mut reader);
        assert_eq!(topics_until_end(&mut reader).len(), usize::from(is_pubrel));
        reader.ping().expect("the last handshake ends");
        let causes = causes_of_misses(world);
        assert_eq!(causes.len(), usize::from(!is_pubrel), "{causes:?}");
        assert!(causes.iter().all(|why| why.contains("did not resend")), "{causes:?}");
    }
}

#[test]
fn a_queued_qos_0_message_is_missed_as_soon_as_its_broker_restarts() {
    let data = tempfile::tempdir().expect("a folder");
    let mut world = start_hub(data.path());
    offline_session(&world, "sleeper");
    let mut writer = subscriber(&world, "hub", "writer");
    writer.publish("sleeper/0", "1", QoS::AtMostOnce, false).expect("sent");
    world.wait_until("it is queued", |snapshot| {
        broker(snapshot, "hub").counts.queued == 1 && snapshot.verdict.counts.published == 1
    });
    kill_and_start(&mut world, "hub");
    assert_says(&causes_of_misses(world).concat(), &["does not save the QoS 0 messages"], &[]);
}
