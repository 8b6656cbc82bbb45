//! Tests the HTML report of a run: its content is escaped, its tags match, and it needs no other
//! file.

use std::sync::Arc;
use std::time::Duration;

use twinboard_configuration::conf::scenario::BreachKind;
use twinboard_configuration::system::{Action, CableName, NodeName};
use twinboard_messaging::cable::CableCommand;
use twinboard_messaging::mqtt::packet::ProtocolLevel;

use super::*;
use crate::report::detail::{BoardReport, BridgeReport, Topology};
use crate::report::history::RunHistory;
use crate::report::{ExpectationReport, fixtures, junit};
use crate::trace::{Entry, Event};

/// The report of a failed run with a lost message. Its texts have characters that HTML must escape.
fn report() -> Report {
    let mut history = RunHistory::default();
    let entries = fixtures::both_versions();
    for entry in &entries {
        history.record(entry);
    }
    let topology = Topology {
        boards: vec![BoardReport {
            name: "board1".to_owned(),
            title: "Board <1>".to_owned(),
            engine: "native".to_owned(),
            programs: vec![("old".to_owned(), "tally".to_owned())],
        }],
        bridges: vec![BridgeReport {
            name: "up".to_owned(),
            from: "board1".to_owned(),
            to: "far.example:1883".to_owned(),
            rules: vec!["topic a/# out 2 \"\" b/".to_owned()],
        }],
    };
    let mut report = fixtures::report(false);
    report.steps = vec![fixtures::step(1, "cut & mend", 0.5, Some("too \"late\""))];
    let what = "board1 acknowledged <script>alert(1)</script>";
    // The end of the trace, which has a dropped packet, serves as the evidence of the loss.
    let part = &entries[entries.len() - 9..];
    report.verdict.breaches.push(fixtures::breach(BreachKind::Lost, what, part));
    report.verdict.kept = false;
    report.verdict.as_expected = false;
    Report { detail: Some(Detail::new("A <test>", topology, &history)), ..report }
}

#[test]
fn a_page_is_complete_and_needs_no_other_file() {
    let page = page(&report(), UtcOffset::UTC);
    for expected in [
        "A &lt;test&gt;",
        "FAILED",
        "2026-01-01 12:00",
        "&lt;script&gt;alert(1)&lt;/script&gt;",
        "Board &lt;1&gt;",
        "topic a/# out 2 &quot;&quot; b/",
        "cut &amp; mend",
        "too &quot;late&quot;",
        "all agree",
        "class=\"line lost\"",
        "drop the next packet",
    ] {
        assert!(page.contains(expected), "{expected}");
    }
    let addresses = page.replace("http://www.w3.org/2000/svg", "");
    for unwanted in ["<script", "http:", "https:", "url(", "@import", "src=", "href=", "NaN", "inf"]
    {
        assert!(!addresses.contains(unwanted), "{unwanted}");
    }
}

/// Every opened tag is closed, in the right order.
#[test]
fn tags_are_closed_in_their_order() {
    let page = page(&report(), UtcOffset::UTC);
    let mut open: Vec<&str> = Vec::new();
    for tag in page.split('<').skip(1) {
        let name = tag.split([' ', '>', '/']).find(|word| !word.is_empty()).expect("a name");
        if tag.starts_with('!') || ["meta", "br"].contains(&name) || tag.contains("/>") {
            continue;
        }
        if tag.starts_with('/') {
            assert_eq!(open.pop(), Some(name), "{tag}");
        } else {
            open.push(name);
        }
    }
    assert!(open.is_empty(), "{open:?}");
}

#[test]
fn times_have_a_fitting_unit() {
    let check = |ms: f64, expected: &str| assert_eq!(chart::time(ms), expected);
    check(0.0123, "12 µs");
    check(0.9996, "1.0 ms");
    check(12.34, "12 ms");
    check(999.6, "1.0 s");
    check(123_456.0, "123 s");
}

/// The page of a run in which one of these events happens each second.
fn page_of(events: impl IntoIterator<Item = Event>) -> String {
    let mut history = RunHistory::default();
    for (number, event) in (0..).zip(events) {
        history.record(&Arc::new(Entry { number, at: Duration::from_secs(number), event }));
    }
    let topology = Topology { boards: Vec::new(), bridges: Vec::new() };
    let detail = Some(Detail::new("test", topology, &history));
    page(&Report { detail, seconds: 0.0, ..fixtures::report(true) }, UtcOffset::UTC)
}

/// The tooltips of the timeline's bars.
fn bars(page: &str) -> Vec<&str> {
    let bars = page.lines().filter(|line| line.starts_with("<rect class=\"fault\""));
    bars.filter_map(|line| line.split_once("<title>")?.1.strip_suffix("</title></rect>")).collect()
}

fn on_cable(cable: &str, command: CableCommand) -> Event {
    Event::Cable { cable: CableName::new(cable), command }
}

#[test]
fn a_bar_lasts_as_long_as_its_disturbance() {
    let set = |fault| on_cable("lamp", CableCommand::Set(toml::from_str(fault).expect(fault)));
    let clear = |name: &str| on_cable("lamp", CableCommand::Clear(name.to_owned()));
    let act = |action| Event::Node { node: NodeName::new("lamp"), action };
    let cut = || set("cut = {}");
    let delay = || set("delay = { ms = 5 }");
    let mend = || on_cable("lamp", CableCommand::Mend);
    let release = on_cable("lamp", CableCommand::Release { direction: None, packets: 1 });
    let check = |events: &[Event], expected: &[&str]| {
        let end = Event::Note("the end".to_owned());
        assert_eq!(bars(&page_of(events.iter().cloned().chain([end]))), expected);
    };
    check(&[cut(), delay(), clear("delay"), mend()], &["cut from 0.00 s to 3.00 s"]);
    check(
        &[delay(), cut(), clear("cut"), mend()],
        &[
            "delay packets by 5 ms from 0.00 s to 1.00 s",
            "cut from 1.00 s to 2.00 s",
            "still set: delay packets by 5 ms from 2.00 s to 3.00 s",
        ],
    );
    check(&[set("hold = {}"), release, mend()], &["hold every packet from 0.00 s to 2.00 s"]);
    check(&[act(Action::Kill), mend(), act(Action::Restart)], &["kill from 0.00 s to 2.00 s"]);
    // Starting the process does not end the cut, but a fresh start of the whole system does.
    check(&[cut(), act(Action::Start), Event::Fresh], &["cut from 0.00 s to 2.00 s"]);
}

#[test]
fn a_late_cut_is_drawn_and_the_page_says_what_it_leaves_out() {
    // The timeline has room for 2,000 effects on packets, and for 24 rows. This exceeds both.
    let missed = std::iter::repeat_n(Event::Missed { packets: 1 }, 2_003);
    let cut = [CableCommand::cut(), CableCommand::Mend].map(|command| on_cable("lamp", command));
    let others = (0..24).map(|number| on_cable(&number.to_string(), CableCommand::Reset));
    let page = page_of(missed.chain(cut).chain(others));
    assert_eq!(bars(&page), ["cut from 2003.00 s to 2004.00 s"]);
    assert!(page.contains("leaves out 2 more rows and the last 3 effects of faults on packets."));
}

#[test]
fn a_control_character_of_a_client_starts_no_line_in_any_report() {
    for control in ['\n', '\r', '\u{b}', '\u{c}', '\u{1b}', '\u{85}', '\u{2028}', '\u{2029}'] {
        let name = format!("lamp{control}FORGED");
        let mut trace = fixtures::TraceWriter::new();
        trace.connect(1, &name, ProtocolLevel::V311);
        trace.add(on_cable(&name, CableCommand::cut()));
        let mut history = RunHistory::default();
        trace.entries.iter().for_each(|entry| history.record(entry));
        let mut report = fixtures::report(false);
        report.detail = Some(Detail::new(
            &name,
            Topology { boards: Vec::new(), bridges: Vec::new() },
            &history,
        ));
        report.steps = vec![fixtures::step(1, &name, 0.5, Some(&name))];
        report.expectations =
            vec![ExpectationReport { what: name.clone(), kept: false, why: Some(name.clone()) }];
        report.verdict.breaches = vec![fixtures::breach(BreachKind::Lost, &name, &trace.entries)];
        report.verdict.notes = vec![crate::verdict::Note::Other(name.clone())];
        for text in [page(&report, UtcOffset::UTC), junit::xml(&report), report.text_within(None)] {
            assert!(text.contains("FORGED"), "{text}");
            assert!(!text.contains(&format!("{control}FORGED")), "{control:?} in {text}");
        }
    }
}

#[test]
fn a_page_without_an_account_counts_what_mqtt_allows() {
    let mut report = report();
    let counts = &mut report.verdict.counts;
    counts.waiting = 1;
    counts.dropped = 2;
    counts.repeats = 3;
    counts.sent_as_retained = 4;
    counts.lost_on_the_way = 5;
    let page = page(&report, UtcOffset::UTC);
    for tile in [
        "<b>1</b> waiting",
        "<b>2</b> dropped",
        "<b>3</b> duplicates with QoS 1",
        "<b>4</b> retained messages sent again",
        "<b>5</b> lost with QoS 0",
    ] {
        assert!(page.contains(tile), "{tile}");
    }
}
