//! The [table](super) in a second start, with clients that have the defaults of `mosquitto_sub` and
//! `mosquitto_pub`, and with a will.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use twinboard_configuration::system::{Action, NodeName};
use twinboard_execution::run::story::{Fate, Subject};
use twinboard_execution::world::sim::witness::Sighting;

use super::assert_all_true;
use super::cell::{Cell, Example, MESSAGES, Source};
use crate::gui::context::view::ViewContext;
use crate::gui::tests::{SimLab, agreement};
use crate::testing::sample;

fn play(cell: Cell) -> Vec<String> {
    let mut lab = SimLab::of(&cell.folder());
    lab.0 = lab.0.restarted(true, 1);
    lab.wait(Duration::from_secs(8)).0.take_sightings();
    lab.console(
        "mosquitto_sub -h board1 -t other -i device --will-topic count --will-payload gone",
    );
    lab.console("mosquitto_sub -h board2 -t count");
    lab.console("mosquitto_pub -h board1 -t count -m before");
    let mut faults = Vec::new();
    for (index, command) in cell.commands().into_iter().enumerate() {
        // A cut or a stop is in force by then.
        if index == 2 {
            lab.console("mosquitto_pub -h board1 -t count -m during");
            lab.act("mosquitto_sub 1", Action::Kill);
        }
        let cx = ViewContext::new(Arc::new(lab.execute(command).snapshot()));
        let subject = Subject::Message(NodeName::new(cell.publisher()));
        let fate = Fate::of(cx.follower(), cx.tiles(), &subject);
        faults.extend(fate.and_then(|fate| agreement::check_cause(&cx, &fate).err()));
    }
    let cx = ViewContext::new(Arc::new(lab.wait(Duration::from_secs(8)).snapshot()));
    let mut got = BTreeMap::<_, BTreeSet<_>>::new();
    for sighting in lab.0.take_sightings() {
        if let Sighting::Got { client, topic, payload, .. } = sighting
            && topic.as_str() == "count"
        {
            got.entry(client).or_default().insert(payload);
        }
    }
    assert_eq!(got.len(), 3, "two tallies and the guest subscribe");
    let counts = got.iter().map(|(client, payloads)| {
        let tally = ["tally1", "tally2"].into_iter().find(|name| client.as_str() == *name);
        (tally.map(NodeName::new), MESSAGES + 3 - payloads.len() as u64)
    });
    let missed = counts.filter(|(_, count)| *count > 0).collect();
    faults.extend(agreement::check_numbers(&cx, &missed).err());
    faults.extend(agreement::check_html(&cx, &missed).err());
    faults
}

#[test]
fn numbers_and_causes_agree_with_guests_and_a_will() {
    let mut cells = Cell::all(Example::Counting);
    cells.retain(|cell| cell.source == Source::Click);
    assert_all_true(sample::of(cells), play);
}
