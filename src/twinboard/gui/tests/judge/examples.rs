//! Fixed schedules whose results are known. Each test asserts what the Lab says in one difficult
//! case, such as an erased disk or a split brain. The [judge](super) checks these runs, too.
//!
//! In the verdict's counts, `waiting` means queued. In the system `cluster`, `node4` has no
//! persistence and is off at first.

use std::assert_matches;
use std::sync::Arc;
use std::time::Duration;

use twinboard_configuration::conf::scenario::BreachKind;
use twinboard_configuration::system::{Command, NodeName};
use twinboard_execution::run::story::{Fate, Subject, Tone};
use twinboard_execution::verdict::Cause;
use twinboard_execution::verdict::account::Outcome;
use twinboard_execution::verdict::journey::{HopState, Loss, Origin, Refusal};
use twinboard_execution::verdict::ledger::Ledger;
use twinboard_messaging::broker::event::DropReason;

use super::schedule::{Action, Lab, Step};
use super::{Run, claims, play_steps, print_trace};
use crate::gui::context::view::ViewContext;
use crate::gui::lab::verdict::Verdict as Header;

const CUT_BRIDGE: &str = "cut = 'bridge_to_broker1'";
/// Makes a program on board 1 publish on `sensors/card1`, which the bridge forwards to board 2.
const CLICK: &str = "toggle = { program = 'card1_monitor', sensor = 2 }";
const ERASE_BOARD1: [&str; 2] = ["stop = { broker = 'board1' }", "erase_disk = 'board1'"];

/// Plays steps of a script, six seconds apart. `close` and `kill` end the whole lab, and start it again.
pub(super) fn play(system: &str, texts: &[&str]) -> Run {
    let step = |text: &&str| {
        let action = match *text {
            "close" | "kill" => Action::RestartLab { cleanly: *text == "close" },
            _ => Action::Script((*text).to_owned()),
        };
        Step { action, pause: Duration::from_secs(6) }
    };
    let lab = Lab::builtin(system);
    let mut run = Run::new(&lab, 1);
    play_steps(&mut run, &lab, 1, &texts.iter().map(step).collect::<Vec<_>>())
        .inspect_err(|_| print_trace(run.world.ledger().entries()))
        .expect("all is true");
    run
}

/// Plays the steps, asks for the final verdict, and returns what the Lab would show then.
pub(super) fn view_after(system: &str, texts: &[&str]) -> ViewContext {
    let mut world = play(system, texts).world;
    world.execute(Command::Judge);
    ViewContext::new(Arc::new(world.snapshot()))
}

fn header(cx: &ViewContext) -> String {
    Header::of(cx, &cx.lab.account, &[], &[], |_, holds| holds).text
}

/// Where the newest message has stopped.
fn stops(cx: &ViewContext) -> Vec<HopState> {
    let newest = claims::journeys(cx).next().expect("a message");
    newest.stops().map(|hop| hop.state.clone()).collect()
}

#[test]
fn a_click_is_queued_for_the_cut_bridge_at_every_start() {
    for start in [&[][..], &["close"], &["kill"], &["kill", "close"]] {
        let cx = view_after("dual-board", &[start, &[CUT_BRIDGE, CLICK]].concat());
        assert_eq!(
            (stops(&cx), cx.verdict.counts.waiting),
            (vec![HopState::Queued], 1),
            "{start:?}"
        );
        let cx =
            view_after("dual-board", &[start, &[CUT_BRIDGE, CLICK, CLICK], &ERASE_BOARD1].concat());
        assert_eq!(
            (stops(&cx), cx.verdict.counts.lost),
            (vec![HopState::Lost(Loss::QueueGone)], 2)
        );
    }
}

#[test]
fn a_message_in_a_restored_queue_is_still_owed() {
    let queued = [
        "console = 'mosquitto_sub -h board1 -t a -q 1 -i phone -c -E'",
        "console = 'mosquitto_pub -h board1 -t a -q 1 -m hunter2'",
        "kill",
    ];
    let cx = view_after("dual-board", &queued);
    assert_eq!((cx.verdict.counts.waiting, cx.verdict.counts.lost), (1, 0));
    assert!(cx.entries.iter().all(|entry| !format!("{entry:?}").contains("hunter2")));
    assert_eq!(
        view_after("dual-board", &[&queued[..], &ERASE_BOARD1].concat()).verdict.counts.lost,
        1
    );

    let back = "console = 'mosquitto_sub -h board1 -t a -q 1 -i phone -c'";
    let cx = view_after("dual-board", &[&queued[..], &[back]].concat());
    let journey = claims::journeys(&cx).next().expect("a message");
    assert_eq!((&journey.origin, &journey.payload[..]), (&Origin::Restored, &b"hunter2"[..]));
    assert_eq!(
        (stops(&cx), cx.verdict.counts.waiting, cx.verdict.counts.unexplained),
        (vec![], 0, 0)
    );
}

const ERASE_AND_START_BOARD2: [&str; 3] =
    ["kill = { broker = 'board2' }", "erase_disk = 'board2'", "start = { broker = 'board2' }"];

/// The states of the hops of the newest message with the payload `m`, from its first broker on.
fn hops_of_m(cx: &ViewContext) -> Vec<HopState> {
    let journey = claims::journeys(cx).find(|journey| journey.payload == "m").expect("the message");
    journey.hops.into_iter().skip(1).map(|hop| hop.state).collect()
}

/// With QoS 2, the remote broker must treat the new message as a repetition. [MQTT-4.3.3-2]
#[test]
fn an_erased_broker_may_use_an_open_packet_id_for_an_equal_message() {
    for (qos, ack, at_board1) in
        [(1, "PUBACK", HopState::Delivered), (2, "PUBREC", HopState::Refused(Refusal::Repeated))]
    {
        let drop =
            format!("fault = {{ cable = 'bridge_to_broker1', drop = {{ packet = '{ack}' }} }}");
        let publish = format!("console = 'mosquitto_pub -h board2 -t sensors/all -q {qos} -m m'");
        let stop =
            ["stop = { program = 'card2_monitor' }", "stop = { program = 'global_display' }"];
        let steps = [
            &stop[..],
            &ERASE_AND_START_BOARD2,
            &[&drop, &publish],
            &ERASE_AND_START_BOARD2,
            &[&publish, CUT_BRIDGE],
        ];
        let mut hops = hops_of_m(&view_after("dual-board", &steps.concat()));
        hops.retain(|state| *state != HopState::Lost(Loss::SessionLost));
        assert_eq!(hops, [HopState::Delivered, at_board1]);
    }
}

#[test]
fn a_repeated_message_is_not_queued_for_a_session_that_was_erased_meanwhile() {
    let drop = "fault = { cable = 'bridge_to_broker1', drop = { packet = 'PUBREC' } }";
    for fault in ["freeze = { broker = 'board2' }", drop] {
        let publish = "console = 'mosquitto_pub -h board1 -t sensors/card1 -q 2 -m m'";
        let stop = ["stop = { program = 'card1_monitor' }", "stop = { program = 'card2_monitor' }"];
        let steps = [&stop[..], &[fault, publish], &ERASE_AND_START_BOARD2];
        let cx = view_after("dual-board", &steps.concat());
        assert_eq!(hops_of_m(&cx).last(), Some(&HopState::Lost(Loss::SessionLost)), "{fault}");
        // It waits for the card 1 monitor, whose broker has kept its state.
        assert_eq!((cx.verdict.counts.waiting, cx.verdict.counts.lost), (1, 1), "{fault}");
    }
}

#[test]
fn nothing_is_queued_for_a_subscription_that_the_broker_has_not_read() {
    let stop = "stop = { program = 'card2_monitor' }";
    let subscribe = [
        stop,
        "end_session = { board = 'board2', client = 'card2_monitor' }",
        "fault = { cable = 'card2_monitor', drop = { packet = 'SUBSCRIBE' } }",
        "start = { program = 'card2_monitor' }",
    ];
    let publish = "console = 'mosquitto_pub -h board2 -t sensors/card1 -q 2 -m m'";
    for (then, expected) in [
        ([publish, stop], HopState::NoSubscriber),
        ([stop, publish], HopState::Lost(Loss::NoSession { is_clean: false })),
    ] {
        let hops = hops_of_m(&view_after("dual-board", &[&subscribe[..], &then].concat()));
        assert_eq!(hops.first(), Some(&expected), "{hops:?}");
    }
}

/// Other brokers, such as mosquitto, do not report which sessions they have restored (their
/// inventory). The test imitates that by leaving such reports out of the trace. Only the session of
/// a bridge is known then, from its rules.
#[test]
fn without_an_inventory_a_resumed_session_has_unknown_subscriptions() {
    let other = "console = 'mosquitto_pub -h board1 -t other -m m'";
    let bridge = Some("bridge_to_broker1");
    for (steps, cable, expected) in [
        (&["close", other][..], None, HopState::UnknownSubscriptions),
        (&["close", CUT_BRIDGE, CLICK], bridge, HopState::Queued),
        (&["close", CUT_BRIDGE, CLICK, "mend = 'bridge_to_broker1'"], bridge, HopState::Delivered),
    ] {
        let mut snapshot = play("dual-board", steps).world.snapshot();
        let mut ledger = Ledger::default();
        let is_reported = |event: &twinboard_execution::trace::Event| {
            event.is_fact() || matches!(event, twinboard_execution::trace::Event::Broker { .. })
        };
        snapshot
            .entries
            .iter()
            .filter(|entry| !is_reported(&entry.event))
            .for_each(|entry| ledger.record(entry));
        snapshot.lab.journeys = ledger.journeys();
        let cx = ViewContext::new(Arc::new(snapshot));
        let topic = if cable.is_some() { "sensors/card1" } else { "other" };
        let click = claims::journeys(&cx)
            .find(|journey| journey.topic.as_str() == topic)
            .expect("the message");
        let hops = click.hops.iter().filter(|hop| hop.visit.is_some() && hop.to.cable() == cable);
        let states: Vec<_> = hops.map(|hop| &hop.state).collect();
        assert_matches!(click.origin, Origin::Client(_));
        assert_eq!(states, [&expected]);
    }
}

#[test]
fn a_second_fault_does_not_hide_a_silent_cut() {
    let delay = "fault = { cable = 'bridge_to_broker1', delay = { ms = 10 } }";
    assert_eq!(
        stops(&view_after("dual-board", &["cut_silently = 'bridge_to_broker1'", delay, CLICK])),
        [HopState::Silenced]
    );
}

#[test]
fn a_split_brain_is_named_and_its_cost_is_counted() {
    let split = [
        "stop = { program = 'sensor' }",
        "cut = 'backup_to_primary'",
        "console = 'mosquitto_pub -h primary -q 1 -r -t cfg -m x'",
        "mend = 'backup_to_primary'",
        "console = 'mosquitto_sub -h backup -t cfg'",
    ];
    assert_eq!(
        header(&view_after("primary-backup", &split[..2])),
        "Split brain: both machines serve clients"
    );
    let cx = view_after("primary-backup", &split);
    let kinds: Vec<_> = cx.verdict.breaches.iter().map(|breach| breach.kind).collect();
    assert_eq!((kinds, cx.verdict.counts.lost), (vec![BreachKind::Lost], 1));
    let [cause] = &cx.lab.causes[..] else { panic!("{:?}", cx.lab.causes) };
    assert_eq!(cause.cause, Cause::SplitBrain);
    assert!(
        cause.to_string().contains("1 acknowledged message. Fix: write `without_standby refuse`"),
        "{cause}"
    );
}

#[test]
fn nodes_that_join_and_leave_lose_nothing() {
    let round = ["power_on = 'node4'", "stop = { broker = 'node4' }", "power_off = 'node4'", CLICK];
    let cx = view_after("cluster", &round.repeat(6));
    assert!(cx.verdict.is_kept(), "{:?}", cx.verdict.counts);
}

#[test]
fn a_node_without_a_disk_breaks_a_promise_only_if_it_loses_a_message() {
    let restart = "restart = { broker = 'node4' }";
    let unnoticed = ["power_on = 'node4'", "cut_silently = 'node2_from_node4'"];
    let crash = ["kill = { broker = 'node4' }", "start = { broker = 'node4' }"];
    let mend = ["mend = 'node2_from_node4'"];
    for steps in [vec![unnoticed[0], restart], [&unnoticed[..], &crash, &mend].concat()] {
        let cx = view_after("cluster", &steps);
        assert!(cx.verdict.is_kept(), "{:?}", cx.verdict.counts);
    }
    let publish = ["console = 'mosquitto_pub -h node4 -q 1 -t test/a -m m'"];
    let hold = [unnoticed[0], "cut = 'node2_from_node4'"];
    let cx = view_after("cluster", &[&hold[..], &publish, &crash, &mend].concat());
    assert_eq!(cx.verdict.counts.lost, 1);
    let expected =
        "`node4` had no persistence, and lost its sessions and their queues when it ended";
    assert_eq!(causes(&cx), [expected]);
}

#[test]
fn a_copy_for_a_dead_peer_is_missing_only_if_a_client_there_wants_it() {
    for (topic, missing) in [("other", 0), ("local/x", 1)] {
        let publish = format!("console = 'mosquitto_pub -h child1 -t {topic} -m hello'");
        let cx = view_after("redundant-tree", &["kill = { broker = 'parent' }", &publish]);
        assert_eq!(cx.verdict.counts.lost_on_the_way, missing, "{topic}");
    }
}

#[test]
fn the_last_message_of_a_lesson_is_not_an_earlier_one_with_the_same_payload() {
    let cx = view_after(
        "dual-board",
        &["console = 'mosquitto_pub -t a -m on'", "console = 'mosquitto_pub -t b -m on'"],
    );
    let first = twinboard_execution::run::lesson::last_message(&cx, 0).expect("a packet");
    assert!(first.event.describe().contains("PUBLISH b"), "{first:?}");
}

#[test]
fn the_timeline_ends_with_the_roles_after_a_hand_over() {
    let cx = view_after(
        "primary-backup",
        &["cut = 'backup_to_primary'", "mend = 'backup_to_primary'", "kill"],
    );
    for (board, role) in [("primary", "has a standby"), ("backup", "has the whole state")] {
        let last = format!("{:?}", cx.lab.history.part(board).back());
        assert!(last.contains(role), "{last}");
    }
}

/// The causes of a verdict, as sentences.
pub(super) fn causes(cx: &ViewContext) -> Vec<String> {
    cx.lab.causes.iter().map(|diagnosis| diagnosis.what.clone()).collect()
}

#[test]
fn what_a_returning_machine_sets_aside_is_counted_and_explained() {
    let publish = |board, payload| {
        format!("console = 'mosquitto_pub -h {board} -q 1 -t topicC -m {payload}'")
    };
    let steps = [
        "stop = { program = 'sensor' }",
        "stop = { program = 'worker' }",
        "kill = { broker = 'primary' }",
        &publish("backup", "a"),
        "kill = { broker = 'backup' }",
        "start = { broker = 'primary' }",
        &publish("primary", "b"),
        &publish("primary", "c"),
        "start = { broker = 'backup' }",
    ];
    let cx = view_after("primary-backup", &steps);
    assert_eq!((cx.verdict.counts.lost, cx.verdict.counts.waiting), (1, 2));
    let expected = "`primary` started alone, without the newest state of `backup`; the one that stepped down has set aside 1 \
                    acknowledged message";
    assert_eq!(causes(&cx), [expected]);
}

#[test]
fn an_erased_disk_is_a_cause_only_if_it_has_cost_something() {
    let cx = view_after("dual-board", &[&[CUT_BRIDGE, CLICK][..], &ERASE_BOARD1].concat());
    assert_eq!(
        causes(&cx),
        ["the disk of `board1` was erased, with its sessions and their queues"]
    );
    assert_eq!(causes(&view_after("dual-board", &ERASE_BOARD1)), [""; 0]);
}

#[test]
fn a_message_that_a_new_node_cannot_forward_yet_has_a_cause() {
    let join = ["cut = 'node2_from_node4'", "power_on = 'node4'"];
    let publish = |topic| format!("console = 'mosquitto_pub -h node4 -q 1 -t {topic} -m m'");
    let told = |cuts: &[&str], topic| {
        let cx = view_after("cluster", &[cuts, &[join[0], join[1], &publish(topic)]].concat());
        let all = cx.lab.account.exceptions(&Outcome::ALL).into_iter();
        all.map(|(subscriber, exception)| subscriber.sentence(exception)).collect::<Vec<_>>()
    };
    let expected = "`at_node2` missed 1 of 1 message: the link to `node2` had not made its first \
                    connection yet";
    // No other node can tell node 4 what node 2 subscribes to.
    let uninformed = ["cut = 'node4_from_node1'", "cut = 'node4_from_node3'"];
    assert_eq!(told(&uninformed, "test/a"), [expected]);
    assert_eq!(told(&[], "status/a"), [""; 0]);
    let queued = "`at_node2` still waits for 1 message: queued for the link to `node2` at the \
                  broker of `node4`";
    assert_eq!(told(&[], "test/a"), [queued]);
}

#[test]
fn a_message_that_a_full_disk_has_refused_is_lost_with_its_sender() {
    let publish = "console = 'mosquitto_pub -h board1 -q 2 -t count -m m'";
    let refused = ["stop = { program = 'tally1' }", "disk_full = 'board2'", publish];
    let restart = ["kill = { broker = 'board1' }", "start = { broker = 'board1' }"];
    assert_eq!(view_after("counting", &[&refused[..], &restart].concat()).verdict.counts.lost, 0);
    // One copy is for the stopped tally, and one for the bridge.
    assert_eq!(
        view_after("counting", &[&refused[..], &ERASE_BOARD1].concat()).verdict.counts.lost,
        2
    );

    let publish = "console = 'mosquitto_pub -h node4 -q 1 -t test/a -m m'";
    let steps = ["power_on = 'node4'", "disk_full = 'node2'", publish, "power_off = 'node4'"];
    assert_eq!(view_after("cluster", &steps).verdict.counts.lost, 1);
}

#[test]
fn the_machine_that_starts_alone_with_an_empty_disk_is_the_one_that_is_named() {
    let steps = [
        "stop = { program = 'sensor' }",
        "kill = { broker = 'backup' }",
        "kill = { broker = 'primary' }",
        "erase_disk = 'primary'",
        "start = { broker = 'primary' }",
        "stop = { program = 'worker' }",
        "console = 'mosquitto_pub -h primary -q 1 -t topicC -m m'",
        "start = { broker = 'backup' }",
    ];
    let causes = causes(&view_after("primary-backup", &steps));
    let expected = "`primary` started alone, without the newest state of `backup`";
    assert!(causes.iter().any(|cause| cause.starts_with(expected)), "{causes:?}");
}

#[test]
fn a_thawed_primary_whose_standby_has_taken_over_and_ended_is_named() {
    for end in ["stop", "kill", "freeze"] {
        let steps = [
            "freeze = { broker = 'primary' }",
            &format!("{end} = {{ broker = 'backup' }}"),
            "thaw = { broker = 'primary' }",
        ];
        let causes = causes(&view_after("primary-backup", &steps));
        let expected = "`primary` went on alone, without the newest state of `backup`";
        assert!(causes.iter().any(|cause| cause.starts_with(expected)), "{end}: {causes:?}");
    }
}

#[test]
fn qos_0_that_was_never_queued_is_not_lost_with_a_queue() {
    let endings: [&[&str]; 6] = [
        &["restart = { broker = 'primary' }"],
        &["kill = { broker = 'primary' }"],
        &["power_off = 'primary'"],
        &["stop = { broker = 'backup' }", "restart = { broker = 'primary' }"],
        &["kill = { broker = 'primary' }", "restart = { broker = 'backup' }"],
        &["cut = 'backup_to_primary'", "mend = 'backup_to_primary'"],
    ];
    let missed = [
        "stop = { program = 'sensor' }",
        "stop = { program = 'worker' }",
        "console = 'mosquitto_pub -h primary -t topicC -q 0 -m m1'",
    ];
    let states = endings.map(|ending| {
        let cx = view_after("primary-backup", &[&missed[..], ending].concat());
        let journey = claims::journeys(&cx).find(|it| it.payload == "m1").expect("a journey");
        let to_worker = journey.hops.iter().find(|hop| hop.to.cable() == Some("worker"));
        to_worker.expect("a hop").state.clone()
    });
    assert_eq!(states, [const { HopState::Dropped(DropReason::Away) }; 6]);
}

#[test]
fn a_retained_copy_that_is_repeated_on_each_connection_is_no_duplicate() {
    let full = ["disk_full = 'board2'", "toggle = { program = 'card2_monitor', sensor = 5 }"];
    let steps =
        [&full[..], &ERASE_BOARD1, &["start = { broker = 'board1' }", "disk_ok = 'board2'"]];
    assert_eq!(view_after("dual-board", &steps.concat()).verdict.counts.doubled, 0);
}

#[test]
fn a_subscriber_that_ends_at_its_suback_gets_nothing_from_its_queue() {
    for options in ["-q 1", "-q 2", "-q 1 -V 5 -x 600"] {
        let subscribe = |end| {
            format!("console = 'mosquitto_sub -h board1 -t other -i guest -c {options} {end}'")
        };
        let publish = "console = 'mosquitto_pub -h board1 -t other -q 2 -m m1'";
        let steps = [&subscribe("-E"), publish, &subscribe("-E"), &subscribe("-C 1")];
        let outcomes = |steps| {
            let cx = ViewContext::new(Arc::new(play("dual-board", steps).world.snapshot()));
            let exceptions = cx.lab.account.exceptions(&Outcome::ALL);
            exceptions.iter().map(|(_, it)| it.outcome()).collect::<Vec<_>>()
        };
        assert_eq!(outcomes(&steps[..3]), [Outcome::OnItsWay], "{options}");
        assert_eq!(outcomes(&steps), [], "{options}");
    }
}

#[test]
fn a_label_calls_a_message_lost_only_if_the_account_counts_the_miss() {
    let visit = "console = 'mosquitto_sub -h primary -t topicC -q 1 -i guest -c -E'";
    let other = "console = 'mosquitto_sub -h primary -t topicC -q 1 -i other -c -E'";
    let next_line = "console = 'mosquitto_pub -h primary -t other -m m1'";
    let stop = "stop = { program = 'sensor' }";
    let end = "end_session = { board = 'primary', client = 'guest' }";
    for (steps, tone, is_missed) in [
        (&[visit, stop][..], Tone::Waits, false),
        (&[visit, stop, end], Tone::Ends, false),
        // Of two clients that have left the map, the label is about the one with a queue.
        (&[visit, other, next_line, stop, end], Tone::Waits, false),
        // The client has come back, so its gap counts.
        (&[visit, stop, end, visit], Tone::Lost, true),
    ] {
        let cx = ViewContext::new(Arc::new(play("primary-backup", steps).world.snapshot()));
        let last_number = Subject::Message(NodeName::new("sensor"));
        let fate = Fate::of(cx.follower(), cx.tiles(), &last_number).expect("a message");
        let misses = cx.lab.account.exceptions(&[Outcome::Missed]);
        assert_eq!((fate.caption.tone, !misses.is_empty()), (tone, is_missed), "{steps:?}");
    }
}
