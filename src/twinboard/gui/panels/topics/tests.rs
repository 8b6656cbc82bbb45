//! Tests the *Topics* tab with systems in simulated time: which topics differ between two brokers
//! while their bridge is cut, what a cell says, and how very many topics are grouped and filtered.
//!
//! In `dual-board`, a click on a sensor publishes a retained message: `card1_monitor` on
//! `sensors/card1` at `board1`, and `card2_monitor` on `sensors/all` at `board2`.

use twinboard_configuration::system::{Action, NodeName};

use super::*;
use crate::gui::app::test_app::TestApp;
use crate::gui::fixtures::{SimLab, context};

const BRIDGE: &str = "bridge_to_broker1";

/// The cells that the tab marks as different, each as "board topic".
fn differing(lab: &mut SimLab) -> Vec<String> {
    Tree::of(&context(&lab.snapshot()))
        .differences
        .keys()
        .map(|(host, topic)| format!("{host} {topic}"))
        .collect()
}

fn publish(program: &str, topic: &str, payload: &str, retain: bool) -> Command {
    let message = Message::new(
        Topic::parse(topic).expect("a topic"),
        payload.to_owned(),
        QoS::ExactlyOnce,
        retain,
    );
    Command::Message { program: NodeName::new(program), message }
}

#[test]
fn a_cut_bridge_makes_differences_and_a_mended_one_removes_them() {
    let mut lab = SimLab::builtin("dual-board");
    lab.execute(publish("card1_monitor", "no/rule", "stays here", true));
    assert!(differing(lab.cut(BRIDGE)).is_empty());
    assert_eq!(
        differing(lab.click("card1_monitor", 1)),
        ["board1 sensors/card1", "board2 sensors/card1"]
    );
    assert_eq!(differing(lab.click("card2_monitor", 4)).len(), 4);
    assert!(differing(lab.mend(BRIDGE)).is_empty());
}

#[test]
fn new_topics_deletions_and_messages_that_are_not_retained_differ_too() {
    let mut lab = SimLab::builtin("greenhouse");
    for (payload, retain) in [("new", true), ("", true), ("live", false)] {
        lab.cut("to_tank").execute(publish("water", "tank/x", payload, retain));
        assert!(differing(&mut lab).contains(&"house tank/x".to_owned()), "{payload}");
        assert!(!differing(lab.mend("to_tank")).contains(&"house tank/x".to_owned()), "{payload}");
    }
}

#[test]
fn a_value_says_where_it_is_from_and_can_be_followed_and_deleted() {
    let mut lab = SimLab::builtin("dual-board");
    lab.click("card1_monitor", 2)
        .cut(BRIDGE)
        .click("card1_monitor", 1)
        .act("board1", Action::Restart);
    let mut app = TestApp::new(&lab.snapshot());
    app.click_all(&["Topics", "Give the tabs the whole window"]);
    app.expect(&[
        "The brokers differ in 1 of 2 topics",
        "retained, QoS 2, read from disk, over bridge_to_broker1",
        "retained, QoS 2, 00:00:08, over bridge_to_broker1",
        "2 queued in the session of bridge_to_broker1",
    ]);
    let waiting =
        app.names().into_iter().find(|name| name.contains("queued for bridge_to_broker1"));
    app.click(&waiting.expect("a queue"));
    assert!(app.shows("sensors/card1, QoS 2: queued"));
    app.click("sensors/card1 at Board 2*");
    app.expect(&[
        "The message of 00:00:08 on sensors/card1 went from Card 1 monitor to Board 1 to Board 2.",
    ]);
    app.click("Delete sensors/card1");
    assert_eq!(app.take_commands(), [publish("card2_monitor", "sensors/card1", "", true)]);
}

#[test]
fn ten_thousand_topics_are_in_branches_and_can_be_filtered() {
    let mut snapshot = SimLab::builtin("dual-board").snapshot();
    let table = snapshot.lab.topics.values_mut().next().expect("a broker");
    for n in 0..10_000 {
        let topic =
            Topic::parse(&format!("plant/line{}/part{}", n / 100, n % 100)).expect("a topic");
        let message = Message::new(topic.clone(), n.to_string(), QoS::AtMostOnce, false);
        table.publish(
            &topic,
            twinboard_messaging::broker::topics::TopicMessage::new(&message, None, None),
        );
    }
    let tree = Tree::of(&context(&snapshot));
    let rows = |choice: Choice| tree.rows(&choice).len();
    assert_eq!(rows(Choice::default()), 1 + 3, "plant/ is closed, sensors/ is open");
    assert_eq!(rows(Choice { filter: "plant/+/part7".to_owned(), ..Choice::default() }), 1 + 100);
    assert_eq!(rows(Choice { only_differences: true, ..Choice::default() }), 0);
    let mut app = TestApp::new(&snapshot);
    for button in ["Topics", "Give the tabs the whole window", "plant/", "plant/line0/"] {
        app.click(button);
    }
    app.expect(&["plant/line0/part1 at Board 1: 1"]);
    assert!(!app.shows_part("plant/line0/part99 at"), "only visible rows are laid out");
}
