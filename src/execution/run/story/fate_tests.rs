//! Checks the [`Fate`] of a click or a message. The tests match types; `tests/fixtures/golden/fates.txt` has
//! the words.
//!
//! Most use the dual board, and change the bridge's rule or disturb its cable. Sensor 2 belongs to
//! `card1_monitor` on board 1, which publishes `sensors/card1`. Board 2 fetches that with the rule
//! `sensors/card1 in 2`, for its own monitor and the display.

use std::collections::BTreeMap;

use twinboard_configuration::conf::scenario::StepAction;
use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::system::command::to_command;
use twinboard_configuration::system::{Action, CableName, Command, HostName, NodeName};
use twinboard_messaging::broker::event::DropReason;
use twinboard_messaging::cable::fault::Hold;
use twinboard_messaging::cable::{CableCommand, Fault};
use twinboard_messaging::mqtt::{Direction, Message, QoS, Topic};

use super::{Fate, Subject, Tone};
use crate::trace::{Endpoint, Event};
use crate::verdict::journey::{HopState, Loss};
use crate::verdict::ledger::Ledger;
use crate::world::Snapshot;
use crate::world::fixtures::{SimLab, doors};
use crate::world::reading::truth;
use crate::world::snapshot::NodeView;

const BRIDGE: &str = "bridge_to_broker1";

fn fate(snapshot: &Snapshot, subject: &Subject) -> Fate {
    Fate::of(&snapshot.follower(), &truth::tiles(snapshot), subject).expect("a fate")
}

fn sensor_2() -> Subject {
    Subject::Sensor(NodeName::new("card1_monitor"), 2.into())
}

/// A built-in scenario, with a text replaced in all its files.
fn changed(name: &str, old: &str, new: &str) -> SimLab {
    let mut folder = Folder::builtin(name).expect("built in");
    folder.files.values_mut().for_each(|text| *text = text.replace(old, new));
    SimLab::of(&folder)
}

/// The dual board with this rule for the messages from board 1.
fn dual_board(rule: &str) -> SimLab {
    changed("dual-board", "sensors/card1 in 2", rule)
}

/// The state of a message that no rule of the bridge in the config of `board` forwards.
fn no_rule(direction: Direction, board: &str) -> HopState {
    HopState::NoRule { direction, local: Endpoint::Board(HostName::new(board)) }
}

fn disturb_cable(lab: &mut SimLab, cable: &str, command: CableCommand) {
    lab.0.execute(Command::Cable { cable: CableName::new(cable), command });
}

type Prepare<'a> = &'a dyn Fn(&mut SimLab);

/// Clicks of sensor 2, each with its title and the state that it must end in.
fn clicks() -> Vec<(&'static str, Snapshot, HopState)> {
    let hold = || CableCommand::Set(Fault::both(Hold::default()));
    // The title, the bridge's rule, what happens before the click, and the expected state.
    let cases: [(_, _, Prepare<'_>, _); 11] = [
        ("all is well", "sensors/card1 in 2", &|_| {}, HopState::Delivered),
        ("the bridge is cut", "sensors/card1 in 2", &|lab| _ = lab.cut(BRIDGE), HopState::Queued),
        (
            "QoS 0, and a cut",
            "sensors/card1 in 0",
            &|lab| _ = lab.cut(BRIDGE),
            HopState::Dropped(DropReason::Away),
        ),
        ("another topic", "sensors/card2 in 2", &|_| {}, no_rule(Direction::In, "board2")),
        (
            "another letter case",
            "Sensors/# both 1",
            &|lab| _ = lab.cut(BRIDGE),
            no_rule(Direction::In, "board2"),
        ),
        ("a prefix", "card1 in 2 far/ sensors/", &|_| {}, HopState::NoSubscriber),
        ("a prefix for all", "# both 0 a/ sensors/", &|_| {}, HopState::NoSubscriber),
        (
            "a held packet",
            "sensors/card1 in 2",
            &|lab| disturb_cable(lab, BRIDGE, hold()),
            HopState::Held(CableName::new(BRIDGE)),
        ),
        (
            "a dropped packet",
            "sensors/card1 in 2",
            &|lab| _ = lab.drop_next(BRIDGE),
            HopState::Stalled(CableName::new(BRIDGE)),
        ),
        (
            "QoS 0, and a dropped packet",
            "sensors/card1 in 0",
            &|lab| _ = lab.drop_next(BRIDGE),
            HopState::Lost(Loss::OnCable),
        ),
        (
            "a silent cut",
            "sensors/card1 in 2",
            &|lab| disturb_cable(lab, BRIDGE, CableCommand::cut_silently()),
            HopState::Silenced,
        ),
    ];
    let played = cases.into_iter().map(|(title, rule, prepare, state)| {
        let mut lab = dual_board(rule);
        prepare(&mut lab);
        lab.0
            .execute(Command::Toggle { program: NodeName::new("card1_monitor"), sensor: 2.into() });
        lab.0.run_until(lab.0.now() + std::time::Duration::from_secs(1));
        (title, lab.snapshot(), state)
    });
    played.collect()
}

/// The same run with brokers that report no events, such as mosquitto.
fn without_events(mut snapshot: Snapshot) -> Snapshot {
    let mut ledger = Ledger::default();
    let entries =
        snapshot.entries.iter().filter(|entry| !matches!(entry.event, Event::Broker { .. }));
    entries.for_each(|entry| ledger.record(entry));
    for node in snapshot.hosts.iter_mut().flat_map(|host| &mut host.nodes) {
        if let NodeView::Broker(broker) = node {
            broker.reports_status = false;
            broker.engine = "mosquitto".to_owned();
        }
    }
    snapshot.lab.journeys = ledger.journeys();
    Snapshot { entries: ledger.entries().clone(), ..snapshot }
}

#[test]
fn a_click_ends_at_the_hop_that_stops_it_also_if_only_packets_show_that() {
    for (title, snapshot, state) in clicks() {
        let told = fate(&snapshot, &sensor_2());
        assert_eq!(told.state, Some(state), "{title}");
        let inferred = fate(&without_events(snapshot), &sensor_2());
        assert_eq!((inferred.state, inferred.caption), (told.state, told.caption), "{title}");
    }
}

#[test]
fn a_click_waits_behind_a_lost_packet_if_its_qos_lets_it_be_sent_again() {
    let tones: BTreeMap<_, _> = clicks()
        .into_iter()
        .map(|(title, snapshot, _)| (title, fate(&snapshot, &sensor_2()).caption.tone))
        .collect();
    assert_eq!(tones["a dropped packet"], Tone::Waits);
    assert_eq!(tones["a silent cut"], Tone::Waits);
    assert_eq!(tones["QoS 0, and a dropped packet"], Tone::Lost);
}

#[test]
fn a_prefix_is_named_also_if_a_witness_receives_the_message() {
    let mut lab = dual_board("sensors/card1 in 0 b1/ \"\"");
    let witness = StepAction::Console("mosquitto_sub -h board2 -t '#'".into());
    lab.execute(to_command(&witness)).click("card1_monitor", 2);
    assert_eq!(
        fate(&lab.snapshot(), &sensor_2()).caption.why,
        "The prefix of a bridge's rule changed sensors/card1 to b1/sensors/card1, and Card 2 monitor \
         does not subscribe to that topic."
    );
}

#[test]
fn the_words_are_those_of_the_golden_file() {
    let mut all: Vec<_> =
        clicks().into_iter().map(|(title, snapshot, _)| (title, snapshot)).collect();
    for (title, rule) in [("mended", "sensors/card1 in 2"), ("QoS 0, mended", "sensors/card1 in 0")]
    {
        all.push((
            title,
            dual_board(rule).cut(BRIDGE).click("card1_monitor", 2).mend(BRIDGE).snapshot(),
        ));
    }
    all.push(("another client", overwritten_by_another_client()));
    let mut text = String::new();
    for (title, snapshot) in all {
        let Fate { subject, caption, journey, .. } = fate(&snapshot, &sensor_2());
        let journey = journey.and_then(|key| snapshot.follower().journey(key)).expect("a journey");
        let summary =
            crate::verdict::journey::text::summary(&journey, &snapshot.system).join("\n    ");
        text +=
            &format!("\n# {title}\n{subject}{}. {}\n    {summary}\n", caption.words, caption.why);
    }
    crate::testing::manual::assert_golden("fates.txt", text.trim_start());
}

/// After two clicks, the displays show the true state although neither message has arrived.
#[test]
fn a_tile_that_is_right_by_chance_has_not_received_the_click() {
    let mut lab = dual_board("sensors/card1 in 2");
    let snapshot = lab.cut(BRIDGE).click("card1_monitor", 2).click("card1_monitor", 2).snapshot();
    assert_eq!(fate(&snapshot, &sensor_2()).state, Some(HopState::Queued));
}

fn overwritten_by_another_client() -> Snapshot {
    let topic = Topic::parse("sensors/card1").expect("a topic");
    let message = Message::new(topic, "{\"sensor_2\": true}", QoS::ExactlyOnce, false);
    let command = Command::Message { program: NodeName::new("global_display"), message };
    dual_board("sensors/card1 in 2")
        .click("card1_monitor", 2)
        .cut(BRIDGE)
        .execute(command)
        .snapshot()
}

#[test]
fn a_message_of_another_client_overwrites_a_state() {
    let Fate { state, caption, .. } = fate(&overwritten_by_another_client(), &sensor_2());
    assert_eq!((state, caption.tone, caption.place.id()), (None, Tone::Lost, "card2_monitor"));
}

/// Publishes one numbered message, and returns the state in which it ends up.
fn publish_number(lab: &mut SimLab) -> Option<HopState> {
    let snapshot =
        lab.execute(Command::Publish { program: NodeName::new("counter"), count: 1 }).snapshot();
    fate(&snapshot, &Subject::Message(NodeName::new("counter"))).state
}

#[test]
fn a_number_is_followed_like_a_state() {
    let mut lab = SimLab::builtin("counting");
    assert_eq!(publish_number(&mut lab), Some(HopState::Delivered));
    assert_eq!(publish_number(lab.cut("bridge_to_broker2")), Some(HopState::Queued));
    assert_eq!(
        publish_number(&mut changed("counting", "count out 2", "count in 2")),
        Some(no_rule(Direction::Out, "board1"))
    );
}

#[test]
fn a_queued_message_is_delivered_however_much_happens_meanwhile() {
    let mut lab = SimLab::builtin("counting");
    assert_eq!(publish_number(lab.cut("bridge_to_broker2")), Some(HopState::Queued));
    for number in 0..300 {
        let topic = Topic::parse(&format!("other/{number}")).expect("a topic");
        let message = Message::new(topic, number.to_string(), QoS::AtMostOnce, false);
        lab.execute(Command::Message { program: NodeName::new("tally1"), message });
    }
    let snapshot = lab.mend("bridge_to_broker2").execute(Command::Reconnect).snapshot();
    assert_eq!(
        fate(&snapshot, &Subject::Message(NodeName::new("counter"))).state,
        Some(HopState::Delivered)
    );
}

#[test]
fn a_queue_that_is_gone_is_a_loss_before_its_client_returns() {
    let mut lab = changed("counting", "persistence true", "persistence false");
    assert_eq!(publish_number(lab.cut("bridge_to_broker2")), Some(HopState::Queued));
    let snapshot = lab.act("board1", Action::Restart).snapshot();
    let state = fate(&snapshot, &Subject::Message(NodeName::new("counter"))).state;
    assert_eq!(state, Some(HopState::Lost(Loss::QueueGone)));
}

#[test]
fn a_packet_on_another_cable_is_no_cause() {
    let mut lab = dual_board("sensors/card1 out 2");
    disturb_cable(&mut lab, "global_display", CableCommand::Set(Fault::both(Hold::default())));
    let snapshot = lab.click("card2_monitor", 4).click("card1_monitor", 2).snapshot();
    assert_eq!(fate(&snapshot, &sensor_2()).state, Some(no_rule(Direction::In, "board2")));
    let held = fate(&snapshot, &Subject::Sensor(NodeName::new("card2_monitor"), 4.into())).state;
    assert_eq!(held, Some(HopState::Held(CableName::new("global_display"))));
}

#[test]
fn two_sensors_with_equal_payloads_have_their_own_fates() {
    let mut lab = SimLab::of(&doors("topic +/gate out 2"));
    let snapshot = lab.toggle("east_sensors", "door").toggle("east_sensors", "gate").snapshot();
    let (_, owner) = snapshot.program(&NodeName::new("east_sensors")).expect("a program");
    let fates =
        owner.state.own_sensors.iter().map(|sensor| {
            fate(&snapshot, &Subject::Sensor(owner.name.clone(), sensor.name.clone()))
        });
    let states: Vec<_> = fates.filter_map(|fate| fate.state).collect();
    assert_eq!(states, [no_rule(Direction::Out, "east"), HopState::Delivered]);
}

#[test]
fn the_restart_of_a_monitor_does_not_restart_the_wait_of_its_message() {
    let mut lab = dual_board("sensors/card1 in 2");
    lab.cut(BRIDGE).click("card1_monitor", 2);
    let before = fate(&lab.snapshot(), &sensor_2());
    lab.act("card1_monitor", Action::Restart);
    let after = fate(&lab.snapshot(), &sensor_2());
    assert_eq!((after.state, after.since), (Some(HopState::Queued), before.since));
}
