//! Tests the *Packets* tab: its rows and columns, its filter, scrolling, selection and folding.
//!
//! `TestTrace` makes a trace packet by packet: entry n is at n ms after 12:00, and `Out` leads away
//! from the end that has connected.

use std::assert_matches;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use egui::{Key, Vec2, vec2};
use egui_kittest::Harness;
use egui_kittest::kittest::{NodeT, Queryable};
use twinboard_configuration::system::{CableName, HostName, NodeName};
use twinboard_execution::trace::{CableEnds, ObservedPacket, PacketOutcome, TraceBuilder};
use twinboard_messaging::broker;
use twinboard_messaging::cable::{CableCommand, Direction};
use twinboard_messaging::mqtt::packet::{ConnAck, Connect, ProtocolLevel, Publish};
use twinboard_messaging::mqtt::{
    ClientId, Packet, PacketId, Properties, Property, QoS, Reason, Topic, codec,
};

use super::details::heading;
use super::*;
use crate::gui::fixtures::{self, SimLab};

use Direction::{In, Out};

/// A snapshot of the dual board whose log grows: `card1_monitor` is connected to board 1, and board
/// 1 to board 2.
struct TestTrace {
    snapshot: Snapshot,
    builder: TraceBuilder,
}

// The numbers of the two connections.
const CARD: u64 = 1;
const BRIDGE: u64 = 2;

impl TestTrace {
    fn new() -> Self {
        let mut trace = Self { snapshot: fixtures::dual_board(), builder: TraceBuilder::default() };
        let board = |name| Endpoint::Board(HostName::new(name));
        trace.open(CARD, Some(Endpoint::Program(NodeName::new("card1_monitor"))), board("board1"));
        trace.open(BRIDGE, Some(board("board1")), board("board2"));
        trace
    }

    fn open(&mut self, connection: u64, dialer: Option<Endpoint>, target: Endpoint) {
        let cable = CableName::new(&format!("cable{connection}"));
        let ends = CableEnds::new(cable, dialer, target);
        self.builder.connection_opened(connection, &ends, "127.0.0.1:9".to_owned());
    }

    fn add(&mut self, event: Event) -> u64 {
        let number = self.snapshot.entries.last_number() + 1;
        let at = Duration::from_millis(number);
        self.snapshot.entries.push(&Arc::new(Entry { number, at, event }));
        number
    }

    fn packet(&mut self, connection: u64, direction: Direction, packet: &Packet) -> u64 {
        self.packet_with(connection, direction, packet, PacketOutcome::Arrived)
    }

    fn packet_with(
        &mut self,
        connection: u64,
        direction: Direction,
        packet: &Packet,
        outcome: PacketOutcome,
    ) -> u64 {
        let observed =
            ObservedPacket { outcome, ..arrived(ProtocolLevel::V311, direction, packet) };
        let event = self.builder.packet(connection, observed).expect("an open connection");
        self.add(event)
    }

    /// The four packets of a message with QoS 2.
    fn handshake(&mut self, connection: u64, topic: &str, id: u16, payload: &str) -> [u64; 4] {
        let ack = || packet_id(id).into();
        [
            (Out, publish(topic, id, payload)),
            (In, Packet::PubRec(ack())),
            (Out, Packet::PubRel(ack())),
            (In, Packet::PubComp(ack())),
        ]
        .map(|(direction, packet)| self.packet(connection, direction, &packet))
    }
}

fn arrived(level: ProtocolLevel, direction: Direction, packet: &Packet) -> ObservedPacket {
    let mut bytes = BytesMut::new();
    codec::write(packet, level, &mut bytes);
    ObservedPacket::arrived(direction, Duration::ZERO, bytes.freeze())
}

fn packet_id(id: u16) -> PacketId {
    PacketId::new(id).expect("not 0")
}

fn publish(topic: &str, id: u16, payload: &str) -> Packet {
    Packet::Publish(Publish {
        dup: false,
        qos: QoS::ExactlyOnce,
        retain: false,
        topic: Topic::parse(topic).expect("a topic"),
        packet_id: Some(packet_id(id)),
        properties: Properties::NONE,
        payload: Bytes::copy_from_slice(payload.as_bytes()),
    })
}

struct State {
    ladder: LadderView,
    snapshot: Snapshot,
}

/// Shows the ladder with all messages unfolded. A `LadderView::default()` has them folded.
fn harness(snapshot: Snapshot, size: Vec2) -> Harness<'static, State> {
    let show = move |ui: &mut Ui, State { ladder, snapshot }: &mut State| {
        ladder.show(ui, &fixtures::context(snapshot));
    };
    let mut ladder = LadderView::default();
    ladder.filter.each_packet = true;
    let mut harness = fixtures::harness(size).build_ui_state(show, State { ladder, snapshot });
    harness.run();
    harness
}

fn shows(harness: &Harness<'_, State>, text: &str) -> bool {
    harness.query_all_by_label_contains(text).next().is_some()
}

#[test]
fn each_packet_has_a_row_and_each_node_a_column() {
    let mut trace = TestTrace::new();
    trace.handshake(CARD, "a/b", 7, "hello");
    trace.packet_with(BRIDGE, Out, &publish("a/b", 1, "hello"), PacketOutcome::Dropped);
    let harness = harness(trace.snapshot, vec2(620.0, 300.0));
    for text in [
        "12:00:00.001 Card 1 monitor -> Board 1: PUBLISH 7 a/b QoS 2 \"hello\"",
        "12:00:00.002 Board 1 -> Card 1 monitor: PUBREC 7 a/b",
        "12:00:00.005 Board 1 -> Board 2: PUBLISH 1 a/b QoS 2 \"hello\", dropped",
    ] {
        assert!(shows(&harness, text), "{text}");
    }
    let x = |name: &str| harness.get_by_label(name).rect().center().x;
    assert!(x("Card 1 monitor") < x("Board 1") && x("Board 1") < x("Board 2"));
}

#[test]
fn outside_clients_that_have_left_lose_their_columns() {
    let mut trace = TestTrace::new();
    for number in 10..40 {
        trace.open(number, None, Endpoint::Board(HostName::new("board1")));
        let client_id = ClientId::new(&format!("guest{number}"));
        let connect = Connect { client_id, ..Connect::unknown(ProtocolLevel::V311) };
        trace.packet(number, Out, &Packet::Connect(Box::new(connect)));
    }
    let harness = harness(trace.snapshot, vec2(620.0, 250.0));
    let columns = &harness.state().ladder.columns;
    let has = |name| columns.contains(&Endpoint::Client(ClientId::new(name)));
    assert!(has("guest39") && !has("guest10") && columns.len() < 15, "{columns:?}");
}

#[test]
fn words_and_switches_filter_the_rows() {
    let mut trace = TestTrace::new();
    trace.handshake(CARD, "a/b", 7, "x");
    trace.handshake(BRIDGE, "c", 1, "y");
    trace.packet(CARD, Out, &Packet::PingReq);
    trace.add(Event::Cable { cable: CableName::new("up"), command: CableCommand::cut() });
    // The entries that get rows: 1 to 4 and 5 to 8 are the handshakes, 9 is the ping, 10 the cut.
    let rows = |words: &str, change: fn(&mut RowFilter)| {
        let mut filter = RowFilter::default();
        let mut rows = RowList::default();
        filter.each_packet = true;
        filter.set_words(words);
        change(&mut filter);
        rows.update(&trace.snapshot, &filter);
        (0..rows.len()).filter_map(|row| rows.number(row)).collect::<Vec<_>>()
    };
    assert_eq!(rows("", |_| {}), [1, 2, 3, 4, 5, 6, 7, 8, 10]);
    assert_eq!(rows("", |filter| filter.background = true).len(), 10);
    assert_eq!(rows("", |filter| filter.each_packet = false), [1, 5, 10]);
    assert_eq!(rows("CARD1 publish", |_| {}), [1, 10]);
    assert_eq!(rows("a/#", |_| {}), [1, 2, 3, 4, 10]);
    assert_eq!(rows("-card1 -pubrec -", |_| {}), [5, 7, 8, 10]);
    assert_eq!(rows("nothing", |_| {}), [10], "commands are always shown");
}

#[test]
fn commits_are_marks_between_the_rows() {
    let mut trace = TestTrace::new();
    let board = HostName::new("board1");
    let commit = |number| {
        let event = broker::Event::Committed { number, records: 1 };
        Event::Broker { board: board.clone(), event }
    };
    trace.packet(CARD, Out, &publish("a", 1, ""));
    trace.add(commit(1));
    trace.packet(CARD, In, &Packet::PubRec(packet_id(1).into()));
    let mut filter = RowFilter::default();
    let mut rows = RowList::default();
    filter.each_packet = true;
    filter.commits = true;
    rows.update(&trace.snapshot, &filter);
    let marks = |rows: &RowList, row| rows.commits_after(row).collect::<Vec<_>>();
    assert_eq!((rows.len(), marks(&rows, 0), marks(&rows, 1)), (2, vec![2], vec![]));
    (0..1_000).for_each(|number| _ = trace.add(commit(number)));
    rows.update(&trace.snapshot, &filter);
    assert!(rows.len() == 2 && marks(&rows, 1).len() < 50, "the work for one row is limited");
    filter.commits = false;
    rows.update(&trace.snapshot, &filter);
    assert!(marks(&rows, 0).is_empty());
}

#[test]
fn the_newest_row_is_followed_until_the_rows_are_held() {
    let mut trace = TestTrace::new();
    let size = vec2(620.0, 200.0);
    for id in 1..30 {
        trace.handshake(CARD, "a", id, &format!("number {id}"));
    }
    let mut harness = harness(trace.snapshot.clone(), size);
    let mut add = |harness: &mut Harness<'_, State>, id| {
        trace.handshake(CARD, "a", id, "");
        harness.state_mut().snapshot = trace.snapshot.clone();
        harness.run();
    };
    add(&mut harness, 30);
    let last = harness.get_by_label_contains("PUBCOMP 30").rect();
    assert!(last.bottom() <= size.y, "{last}");

    // Scrolling up holds the rows.
    harness.hover_at(last.center());
    harness.event(egui::Event::MouseWheel {
        unit: egui::MouseWheelUnit::Point,
        delta: vec2(0.0, 300.0),
        phase: egui::TouchPhase::Move,
        source: egui::MouseWheelSource::Wheel,
        modifiers: egui::Modifiers::NONE,
    });
    harness.run();
    assert!(harness.state().ladder.is_held && !shows(&harness, "PUBCOMP 30"));
    let place = |harness: &Harness<'_, State>| harness.get_by_label_contains("PUBLISH 28").rect();
    let before = place(&harness);
    for id in 31..60 {
        add(&mut harness, id);
    }
    assert_eq!(place(&harness), before);

    // A filter does not move them away, either.
    harness.get_by_label("Each packet").click();
    harness.run();
    assert!(shows(&harness, "PUBLISH 28") && !shows(&harness, "PUBREL"));
    harness.get_by_label("Hold").click();
    harness.run();
    assert!(shows(&harness, "PUBLISH 59"));
}

#[test]
fn a_run_can_go_back_and_continue_differently() {
    let mut trace = TestTrace::new();
    trace.handshake(CARD, "a", 1, "x");
    let early = trace.snapshot.clone();
    for id in 2..50 {
        trace.handshake(CARD, "early", id, "x");
    }
    let mut harness = harness(trace.snapshot.clone(), vec2(620.0, 250.0));
    harness.state_mut().ladder.show_entry(60);
    harness.run();
    trace.snapshot = early.clone();
    harness.state_mut().snapshot = early;
    harness.run();
    assert!(shows(&harness, "PUBLISH 1 a") && !shows(&harness, "early"));
    // Between two frames, the run may also go back and then further than before.
    for id in 2..80 {
        trace.handshake(CARD, "late", id, "x");
    }
    harness.state_mut().snapshot = trace.snapshot;
    harness.state_mut().ladder.is_held = false;
    harness.run();
    assert!(shows(&harness, "PUBCOMP 79 late") && harness.state().ladder.rows.len() == 79 * 4);
}

#[test]
fn a_click_selects_a_message_with_all_its_packets() {
    let mut lab = SimLab::builtin("dual-board");
    for line in ["-t room1/temp", "-t room2/temp"] {
        lab.console(&format!("mosquitto_pub {line} -m 21 -q 2 -r"));
    }
    let snapshot = lab.console("mosquitto_sub -t room1/temp -q 2").snapshot();
    let on_room_1 = snapshot.entries.iter().filter(|entry| {
        let Event::Packet(packet) = &entry.event else { return false };
        packet.topic().is_some_and(|topic| topic.as_str() == "room1/temp")
    });
    let expected: Vec<_> = on_room_1.map(|entry| entry.number).collect();
    let last = snapshot.entries.last_number();
    let mut harness = harness(snapshot, vec2(1200.0, 900.0));
    harness.get_by_label_contains("mosquitto_sub 3 -> Board 1: PUBREC").click();
    harness.run();
    let ladder = &harness.state().ladder;
    // Four packets to the broker, and then PUBLISH (index 4) and PUBREC (5) of the subscriber.
    assert_eq!((expected.len(), ladder.selected()), (8, Some(expected[5])));
    let message = ladder.message.as_ref().expect("a message");
    assert_eq!((1..=last).filter(|number| message.contains(*number)).collect::<Vec<_>>(), expected);
    harness.key_press(Key::ArrowUp);
    harness.run();
    assert_eq!(harness.state().ladder.selected(), Some(expected[4]));
}

#[test]
fn an_entry_is_shown_even_if_the_filter_hides_it() {
    let mut trace = TestTrace::new();
    for id in 1..100 {
        trace.handshake(CARD, "a", id, "x");
    }
    let mut ladder = LadderView { words: "nothing".to_owned(), ..LadderView::default() };
    ladder.filter.set_words("nothing");
    ladder.show_entry(201);
    let mut harness = harness(trace.snapshot, vec2(620.0, 250.0));
    harness.state_mut().ladder = ladder;
    harness.run();
    assert_eq!(harness.state().ladder.selected(), Some(201));
    assert!(shows(&harness, "1 PUBLISH, id 51") && harness.state().ladder.rows.contains(201));
}

#[test]
fn in_a_low_window_the_handshake_covers_the_rows_until_it_is_closed() {
    let mut trace = TestTrace::new();
    let numbers: Vec<_> = (1..30).flat_map(|id| trace.handshake(CARD, "a", id, "x")).collect();
    let mut harness = harness(trace.snapshot, vec2(620.0, 200.0));
    harness.state_mut().ladder.show_entry(numbers[numbers.len() - 1]);
    harness.run();
    assert!(shows(&harness, "1 PUBLISH, id 29") && !shows(&harness, "00.116 Board 1"));
    let close = harness.get_by_label("Close details");
    assert!(close.rect().bottom() <= 200.0);
    close.click();
    harness.run();
    assert_eq!(harness.state().ladder.selected(), None);
    assert!(shows(&harness, "00.116 Board 1"));
}

#[test]
fn a_frame_reads_only_new_entries_and_only_a_part_of_many() {
    let mut trace = TestTrace::new();
    let event = Event::Fresh;
    for _ in 0..100_000 {
        trace.add(event.clone());
    }
    let mut harness = harness(TestTrace::new().snapshot, vec2(620.0, 250.0));
    harness.state_mut().snapshot = trace.snapshot.clone();
    harness.step();
    assert!(harness.state().ladder.rows.compared < 10_000);
    harness.run_steps(40);
    let compared = harness.state().ladder.rows.compared;
    harness.run_steps(5);
    assert_eq!(harness.state().ladder.rows.compared, compared);
    for _ in 0..10 {
        trace.add(event.clone());
    }
    harness.state_mut().snapshot = trace.snapshot;
    harness.run();
    assert_eq!(harness.state().ladder.rows.compared, compared + 10);
    assert!(harness.query_all_by_label_contains("everything begins again").count() < 15);
}

#[test]
fn the_hops_of_a_message_share_rows_until_they_are_unfolded() {
    let mut lab = SimLab::builtin("dual-board");
    let before = lab.snapshot().entries.last_number();
    let snapshot = lab.click("card1_monitor", 2).snapshot();
    let mut harness = harness(snapshot.clone(), vec2(1200.0, 900.0));
    harness.state_mut().ladder = LadderView::default();
    harness.run();
    let new_rows = |harness: &Harness<'_, State>| {
        let rows = &harness.state().ladder.rows;
        (rows.index_of(before + 1)..rows.len())
            .filter_map(|row| rows.number(row))
            .collect::<Vec<_>>()
    };
    let rows = new_rows(&harness);
    let texts = rows.iter().map(|row| {
        row_text(&snapshot.system, &snapshot.entries.get(*row).expect("an entry").event)
    });
    let texts: Vec<_> = texts.collect();
    assert_matches!(&texts[..], [card1, all, display] if display.starts_with("Board 2 -> Global display: PUBLISH") && card1.starts_with("Card 1 monitor -> Board 1: PUBLISH")
            && all.starts_with("Card 2 monitor -> Board 2: PUBLISH"));
    // To the broker, back to its publisher, over the bridge, and to the other monitor: four packets each.
    harness.get_by_label(&format!("Unfold the message of entry {}", rows[0])).click();
    harness.run();
    assert_eq!(new_rows(&harness).len(), 4 * 4 + 2);
    harness.get_by_label(&format!("Fold the message of entry {}", rows[0])).click();
    harness.run();
    assert_eq!(new_rows(&harness), rows);
}

#[test]
fn on_a_phone_each_hop_has_a_row_that_opens_its_handshake() {
    let mut lab = SimLab::builtin("dual-board");
    let before = lab.snapshot().entries.last_number();
    let snapshot = lab.click("card1_monitor", 2).snapshot();
    let mut harness = harness(snapshot, vec2(390.0, 844.0));
    harness.state_mut().ladder = LadderView::default();
    harness.run();
    let new_rows = |harness: &Harness<'_, State>| {
        let rows = &harness.state().ladder.rows;
        rows.len() - rows.index_of(before + 1)
    };
    assert_eq!(new_rows(&harness), 7);
    assert!(harness.query_all_by_label_contains("Unfold the message").next().is_none());
    let rows = harness.get_all_by_label_contains("Card 1 monitor -> Board 1: PUBLISH");
    rows.last().expect("a row").click();
    harness.run();
    assert!(shows(&harness, "4 PUBCOMP, has passed"));
}

#[test]
fn a_dropped_packet_and_a_late_delivery_have_rows_of_their_own() {
    let mut lab = SimLab::builtin("dual-board");
    lab.drop_next("bridge_to_broker1").click("card1_monitor", 2).wait(Duration::from_secs(2));
    lab.cut("bridge_to_broker1").mend("bridge_to_broker1").wait(Duration::from_secs(6));
    let mut harness = harness(lab.snapshot(), vec2(1200.0, 900.0));
    harness.state_mut().ladder = LadderView::default();
    harness.run();
    let over_bridge = harness.query_all_by_label_contains("Board 1 -> Board 2: PUBLISH");
    let over_bridge: Vec<_> = over_bridge.filter_map(|row| row.accesskit_node().label()).collect();
    assert_matches!(&over_bridge[..], [.., dropped, again]
            if dropped.contains("dropped") && again.contains("DUP"));
}

#[test]
fn rows_say_what_their_messages_say_and_never_overlap() {
    let mut trace = TestTrace::new();
    trace.add(Event::Note("a long line of a log, ".repeat(30)));
    trace.packet(CARD, Out, &publish(&"long/".repeat(40), 1, "x"));
    let states = r#"{"sensor_1": true, "sensor_2": false, "sensor_3": true}"#;
    trace.packet(CARD, Out, &publish("a", 2, states));
    for width in [390.0, 520.0, 700.0, 1200.0] {
        let harness = harness(trace.snapshot.clone(), vec2(width, 400.0));
        let texts = harness.output().shapes.iter().filter_map(|clipped| match &clipped.shape {
            egui::Shape::Text(text) => Some(text),
            _ => None,
        });
        assert!(
            texts
                .clone()
                .any(|text| text.galley.text().contains("sensor 2 KO") && !text.galley.elided)
        );
        let row_height = harness.state().ladder.row_height;
        assert!(texts.clone().all(|text| text.galley.size().y <= row_height), "{width}");
    }
}

/// The fields of the last of these packets of a connection, each as its name and its value.
fn fields_of_last(level: ProtocolLevel, packets: &[(Direction, Packet)]) -> Vec<String> {
    let mut builder = TestTrace::new().builder;
    let mut last = Vec::new();
    for (direction, packet) in packets {
        let observed = arrived(level, *direction, packet);
        if let Some(Event::Packet(event)) = builder.packet(CARD, observed) {
            last = fields::of(&event);
        }
    }
    last.iter().map(|(name, value, _)| format!("{name} {value}")).collect()
}

#[test]
fn a_connect_has_its_fields_and_no_secret() {
    let connect = Connect {
        username: Some("ann".to_owned()),
        password: Some("secret".into()),
        properties: Properties::of(&[
            Property::SessionExpiryInterval(60),
            Property::AuthenticationMethod("plain"),
            Property::AuthenticationData(b"secret"),
        ]),
        ..Connect::unknown(ProtocolLevel::V5)
    };
    let fields = fields_of_last(ProtocolLevel::V5, &[(Out, Packet::Connect(Box::new(connect)))]);
    assert_eq!(
        fields[5..],
        [
            "User name ann",
            "Password (hidden)",
            "Session expiry 60",
            "Login method plain",
            "Login data (hidden)"
        ]
    );
}

/// The codes are from table 3.1 of MQTT 3.1.1, and from section 3.2.2.2 of MQTT 5.0.
#[test]
fn the_details_of_a_refusal_have_the_code_of_its_version_of_mqtt() {
    for (level, code) in [(ProtocolLevel::V311, "return code 5"), (ProtocolLevel::V5, "0x87")] {
        let connect = Packet::Connect(Box::new(Connect::unknown(level)));
        let refusal = Packet::ConnAck(ConnAck {
            session_present: false,
            reason: Reason::NotAuthorized,
            properties: Properties::NONE,
        });
        let fields = fields_of_last(level, &[(Out, connect), (In, refusal)]);
        let reason = format!("Reason not authorized ({code})");
        assert_eq!(fields, ["Type CONNACK", "Session present 0", &reason]);
    }
}

#[test]
fn the_details_of_a_suback_have_its_answer_once() {
    let snapshot = SimLab::builtin("dual-board").snapshot();
    let mut packets = snapshot.entries.iter().filter_map(|entry| match &entry.event {
        Event::Packet(packet) => Some((&entry.event, packet)),
        _ => None,
    });
    let (event, packet) = packets
        .find(|(_, packet)| matches!(packet.packet(), Some(Packet::SubAck(it)) if it.reasons.len() > 2))
        .expect("a SUBACK");
    let details = format!("{} {:?}", heading(&snapshot.system, event), fields::of(packet));
    assert_eq!(details.matches("granted QoS 2").count(), 1, "{details}");
}

#[test]
fn the_pubrels_of_a_restart_are_one_row_and_a_release_is_none() {
    let mut trace = TestTrace::new();
    trace.handshake(CARD, "a", 3, "x");
    let command = CableCommand::Release { direction: None, packets: 1 };
    trace.add(Event::Cable { cable: CableName::new("up"), command });
    for id in 1..=20 {
        trace.packet(CARD, Out, &Packet::PubRel(packet_id(id).into()));
        trace.packet(CARD, In, &Packet::PubComp(packet_id(id).into()));
    }
    let mut rows = RowList::default();
    rows.update(&trace.snapshot, &RowFilter::default());
    assert_eq!((rows.len(), rows.number(1), rows.folds.size_of(6)), (2, Some(6), 39));
}
