//! Tests that a trace is the same after writing and reading, and that an error says what is wrong
//! with a file. The sample `both_versions` has MQTT 3.1.1 and 5.

use std::sync::Arc;
use std::time::Duration;

use twinboard_messaging::mqtt::{BridgeRule, Direction, Message, QoS, Topic};

use super::*;
use crate::report::fixtures;
use crate::trace::fact::Fact;
use crate::trace::{Endpoint, Event};
use crate::verdict::judge;
use crate::verdict::ledger::Ledger;
use crate::world::sim::{PacketFault, Sim};

fn written(mut header: Header, entries: &[Arc<Entry>]) -> Vec<u8> {
    let mut bytes = Vec::new();
    header.begin(&mut bytes).expect("memory takes all");
    for entry in entries {
        header.entry(entry, &mut bytes).expect("memory takes all");
    }
    bytes
}

fn read(bytes: &[u8]) -> (Header, Vec<Arc<Entry>>) {
    let mut reader = Reader::new(bytes).expect("a header");
    let header = reader.header().clone();
    let entries = reader.by_ref().map(|entry| Arc::new(entry.expect("an entry")));
    (header, entries.collect())
}

#[track_caller]
fn check_round_trip(entries: &[Arc<Entry>]) {
    let header = Header::new("test", 3_600);
    let (head, back) = read(&written(header.clone(), entries));
    assert_eq!(head, header);
    assert_eq!(back.len(), entries.len());
    for (back, entry) in back.iter().zip(entries) {
        assert_eq!(back, entry);
    }
}

#[test]
fn every_kind_of_event_comes_back() {
    check_round_trip(&fixtures::every_event());
}

#[test]
fn a_fact_is_written_as_a_note_even_if_only_a_later_version_knows_it() {
    for (note, event) in [
        (r#"$fact {"clock_jumped":{"ahead_ms":5}}"#, Fact::ClockJumped { ahead_ms: 5 }.into()),
        (r#"$fact {"later":1}"#, Fact::Unknown(r#"{"later":1}"#.to_owned()).into()),
        ("a fact", Event::Note("a fact".to_owned())),
    ] {
        let line =
            serde_json::json!({ "number": 1, "at": { "secs": 0, "nanos": 0 }, "note": note });
        let entry: Entry = serde_json::from_str(&line.to_string()).expect("an entry");
        assert_eq!(entry.event, event);
        assert_eq!(serde_json::to_value(&entry).expect("JSON"), line);
    }
}

#[test]
fn the_keys_of_a_line_may_have_another_order() {
    for entry in fixtures::every_event() {
        let mut line = serde_json::to_value(&*entry).expect("JSON");
        let keys = line.as_object_mut().expect("an object");
        let number = keys.remove("number").expect("a number").to_string();
        let rest = serde_json::to_string(keys).expect("JSON");
        let text = format!("{},\"number\":{number}}}", rest.strip_suffix('}').expect("an object"));
        assert_eq!(serde_json::from_str::<Entry>(&text).expect("an entry"), *entry, "{text}");
    }
}

#[test]
fn packets_of_both_versions_come_back_decoded() {
    let entries = fixtures::both_versions();
    check_round_trip(&entries);
    // The topic behind an alias is known, also for the acknowledgements of the message.
    let topics = entries.iter().filter_map(|entry| match &entry.event {
        Event::Packet(packet) => packet.topic().map(Topic::as_str),
        _ => None,
    });
    assert_eq!(topics.filter(|topic| *topic == "a/long/name").count(), 4);
}

/// Two brokers and a bridge. The bridge's connection is cut while it forwards a message.
fn bridged() -> Sim {
    let rule = BridgeRule::new("#", Direction::Out, QoS::ExactlyOnce, "a/", "b c/");
    let (mut sim, _, [_, publisher]) = fixtures::bridged(rule.expect("a rule"));
    // The cut comes after the sixth packet from now.
    sim.fault_at(sim.crossed() + 6, PacketFault::CutAfter);
    for payload in ["1", "2", "3"] {
        let topic = Topic::parse("a/x").expect("a topic");
        sim.client(publisher).publish(Message::new(topic, payload, QoS::ExactlyOnce, true));
    }
    sim.send_pending(publisher);
    sim.run_for(Duration::from_secs(30));
    sim
}

/// The ledger reads nothing but the trace, so a file must give the verdict of its run.
#[test]
fn a_trace_that_was_read_gives_the_same_verdict() {
    let sim = bridged();
    let trace = sim.trace();
    let ledger = sim.ledger().expect("it was watched");
    let broker_events = trace.iter().filter(|entry| matches!(entry.event, Event::Broker { .. }));
    assert!(broker_events.count() > 5, "the brokers report events");
    check_round_trip(trace);
    let header = Header::new("bridged", 0);
    let (_, entries) = read(&written(header, trace));
    let mut again = Ledger::default();
    for entry in &entries {
        again.record(entry);
    }
    let from_file = judge(&again, true);
    let from_run = judge(ledger, true);
    assert!(
        from_run.counts.bridged == 3 && from_run.counts.delivered == 6,
        "{:?}",
        from_run.counts
    );
    assert_eq!(from_file.counts, from_run.counts);
    assert_eq!(from_file.notes, from_run.notes);
    assert_eq!(again.bridges()[0].rules, ledger.bridges()[0].rules);
    assert_eq!(
        again.bridges()[0].local,
        Endpoint::Board(twinboard_configuration::system::HostName::new("board2"))
    );
}

#[test]
fn files_that_are_no_traces() {
    let header = String::from_utf8(written(Header::new("x", 0), &[])).expect("text");
    let entry = "{\"number\":1,\"at\":{\"secs\":1,\"nanos\":2},\"note\":\"x\"}\n";
    // Reading `text` must give `good` entries, and then an error with these words.
    let check = |text: &str, good: usize, expected: &str| {
        let error = match Reader::new(text.as_bytes()) {
            Err(error) => error,
            Ok(reader) => {
                let all: Vec<_> = reader.collect();
                assert_eq!(all.len(), good + 1, "{text}");
                all.into_iter().next_back().expect("one").expect_err(text)
            }
        };
        assert!(error.to_string().contains(expected), "{text}: {error}");
    };
    check("", 0, "line 1: the file is empty");
    check("hello\n", 0, "line 1: not a trace file: it does not begin with valid JSON");
    check(
        "a picture without lines",
        0,
        "line 1: not a trace file: it does not begin with valid JSON",
    );
    check(&"a".repeat(12_000_000), 0, "line 1: not a trace file");
    check(
        &format!("{header}{}", entry.replace(":1,\"nanos", ":900000000000,\"nanos")),
        0,
        "line 2: its time",
    );
    check("{}\n", 0, "no \"format\":\"twinboard trace\"");
    check("\u{7f}\n", 0, "not a trace file");
    let other = header.replace("\"version\":3", "\"version\":1");
    check(&other, 0, "this trace has version 1, and this program reads version 3");
    check(&header.replace("utc_offset_s", "offset"), 0, "the header is broken: unknown field");
    check(&format!("{header}{entry}nonsense\n"), 1, "line 3: not a valid trace entry");
    check(&format!("{header}\n{entry}{}", &entry[..20]), 1, "line 4 is incomplete");
    let unknown = entry.replace("note", "nota");
    check(&format!("{header}{unknown}"), 0, "line 2: not a valid trace entry");
    let header = Header::new("x", 0);
    let text = String::from_utf8(written(header, &fixtures::both_versions())).expect("text");
    check(&text.replacen("\"bytes\":\"10", "\"bytes\":\"1z", 1), 0, "pairs of hexadecimal digits");
}

#[test]
fn a_recorded_file_has_all_entries() {
    use crate::report::recorder::Recorder;
    let folder = tempfile::tempdir().expect("a folder");
    let path = folder.path().join("trace.jsonl");
    let format = Box::new(Header::new("x", 0));
    let mut recorder = Recorder::start(&path, format, false).expect("a file");
    let entries = fixtures::every_event();
    for entry in &entries {
        recorder.record(entry);
    }
    recorder.finish().expect("all is in it");
    let (_, back) = read(&std::fs::read(&path).expect("it is there"));
    assert_eq!(back, entries);
    let nowhere = folder.path().join("no/such/folder");
    let format = Box::new(Header::new("x", 0));
    let error = Recorder::start(&nowhere, format, false).expect_err("no such folder").to_string();
    assert!(error.contains("no/such/folder cannot be written"), "{error}");
}

#[test]
fn a_trace_that_an_editor_has_saved_is_read() {
    let header = String::from_utf8(written(Header::new("x", 0), &[])).expect("text");
    let clean = header + "{\"number\":1,\"at\":{\"secs\":1,\"nanos\":2},\"note\":\"x\"}\n";
    let read = |text: &str| -> Vec<_> {
        Reader::new(text.as_bytes())
            .expect("a header")
            .map(|entry| entry.expect("an entry"))
            .collect()
    };
    assert_eq!(read(&clean).len(), 1);
    for saved in [
        &format!("\u{feff}{clean}"),
        clean.trim_end(),
        &clean.replace('\n', "\r\n"),
        &format!("{clean} "),
    ] {
        assert_eq!(read(saved), read(&clean), "{saved:?}");
    }
    let error = Reader::new(&b"\xff\xfe{\0"[..]).expect_err("no UTF-8").to_string();
    assert!(error.contains("UTF-16"), "{error}");
}
