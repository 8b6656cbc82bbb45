//! Checks the losses that [`twinboard_configuration::experiment`] predicts, by playing the same failures in a
//! simulated world with a counter and a tally.

use std::sync::Arc;
use std::time::Duration;

use twinboard_configuration::conf::scenario::builder::{NewBoard, NewProgram, ScenarioBuilder};
use twinboard_configuration::conf::scenario::{Condition, SCENARIO_FILE, StepAction, StepTarget};
use twinboard_configuration::experiment::{Failure, LossCause, QUEUED};
use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::system::System;
use twinboard_messaging::program::count::{COUNTER, TALLY};

use super::player::ScriptPlayer;
use crate::world::sim::World;

/// The values of `like_mosquitto`, which says whose behaviour the simulated brokers have.
const MOSQUITTO: bool = true;
const TWINBOARD: bool = false;
/// The indexes of the two brokers.
const BROKER_A: usize = 0;
const BROKER_B: usize = 1;

/// Returns how many queued messages are lost in a world, how many the experiment predicts, and its
/// cause. `lines` are added to the config file of the broker `a`. The counter is at the broker with
/// the index `from`, and the tally at `to`.
fn lost(
    lines: &str,
    like_mosquitto: bool,
    from: usize,
    to: usize,
    failure: &Failure,
) -> (usize, usize, Option<LossCause>) {
    let mut boards = [NewBoard::new("a"), NewBoard::new("b")];
    boards[from]
        .programs
        .push(NewProgram { rate: Some(0), ..NewProgram::new("counter", &COUNTER) });
    boards[to].programs.push(NewProgram::new("tally", &TALLY));
    let program = "counter".to_owned();
    let count = QUEUED as u64;
    let publish = [
        StepAction::Publish { program: program.clone(), count },
        StepAction::WaitUntil {
            condition: Condition::Published { program, count },
            within: Duration::from_secs(9),
        },
    ];
    let [fail, repair] = failure.steps();
    let tally = StepTarget::Program("tally".to_owned());
    // The 50 messages are queued behind the cut bridge, or else for the stopped tally.
    let middle = match failure {
        Failure::Cut(_) => [&[fail][..], &publish, &[repair]].concat(),
        _ => [
            &[StepAction::Stop(tally.clone())][..],
            &publish,
            &[fail, repair, StepAction::Start(tally)],
        ]
        .concat(),
    };
    let wait = |seconds| vec![StepAction::Wait(Duration::from_secs(seconds))];
    let steps = [wait(2), middle, wait(40)].concat();
    let scenario = ScenarioBuilder {
        title: "T".to_owned(),
        boards: boards.into(),
        steps,
        ..ScenarioBuilder::default()
    };
    let conf = |port| {
        format!(
            "listener {port} localhost\nallow_anonymous true\nlike_mosquitto {like_mosquitto}\n"
        )
    };
    let files =
        [(SCENARIO_FILE, scenario.text()), ("a.conf", conf(1) + lines), ("b.conf", conf(2))];
    let folder = Folder::of("t", files.map(|(name, text)| (name.to_owned(), text)).into());
    let opened = folder.open("host").unwrap_or_else(|error| panic!("{error}"));
    let system = Arc::new(System::build("t", opened).expect("a system"));
    let mut world = World::with_fixed_latency(Arc::clone(&system), 1).expect("a world");
    let Ok(()) = ScriptPlayer::new(&mut world).and_then(|mut player| {
        player.play(system.steps.clone(), |step, _, _, why| assert_eq!(why, None, "{step:?}"))
    });
    let (_, state) =
        world.program_states().find(|(name, _)| name.as_str() == "tally").expect("it runs");
    let received =
        usize::try_from(state.shown.number("received").expect("a number")).expect("a small one");
    let outcome = failure.outcome(&system).expect("an outcome");
    (QUEUED - received, outcome.lost, outcome.cause)
}

#[test]
fn a_broker_loses_the_same_in_a_world() {
    let restart = Failure::Restart("a".to_owned());
    let kill = Failure::Kill(StepTarget::Broker("a".to_owned()));
    let saves = "persistence true";
    let at_once = "persistence true\nautosave_on_changes true\nautosave_interval 1";
    for (lines, like_mosquitto, failure, lost_count, cause) in [
        ("", MOSQUITTO, &restart, 50, Some(LossCause::NoPersistence)),
        ("", TWINBOARD, &kill, 50, Some(LossCause::NoPersistence)),
        (saves, MOSQUITTO, &restart, 0, None),
        (saves, MOSQUITTO, &kill, 50, Some(LossCause::NotSavedYet)),
        (saves, MOSQUITTO, &Failure::PowerLoss("a".to_owned()), 50, Some(LossCause::NotSavedYet)),
        (saves, TWINBOARD, &kill, 0, None),
        (at_once, MOSQUITTO, &kill, 0, None),
    ] {
        assert_eq!(
            lost(lines, like_mosquitto, BROKER_A, BROKER_A, failure),
            (lost_count, lost_count, cause),
            "{lines}, {failure}"
        );
    }
}

#[test]
fn a_bridge_loses_the_same_in_a_world() {
    use twinboard_messaging::broker::event::DropReason::{InFlight, QueueFull};
    let out = (BROKER_A, BROKER_B);
    let into = (BROKER_B, BROKER_A);
    for (lines, like_mosquitto, (from, to), lost_count, cause) in [
        ("topic count out 2", TWINBOARD, out, 0, None),
        ("topic count out 2", MOSQUITTO, out, 2, Some(LossCause::Dropped(InFlight))),
        ("topic count out 2\nnotifications false", MOSQUITTO, out, 0, None),
        ("topic count out 1", MOSQUITTO, out, 0, None),
        (
            "topic count out 1\nmax_queued_messages 10",
            MOSQUITTO,
            out,
            40,
            Some(LossCause::Dropped(QueueFull)),
        ),
        ("topic count out 0", MOSQUITTO, out, 50, Some(LossCause::Qos0)),
        ("topic count in 2", MOSQUITTO, into, 0, None),
        ("topic count in 1\ncleansession true", MOSQUITTO, into, 50, Some(LossCause::CleanSession)),
        (
            "topic count in 1\nbridge_protocol_version mqttv50",
            MOSQUITTO,
            into,
            50,
            Some(LossCause::CleanSession),
        ),
    ] {
        let bridge = format!("connection up\naddress localhost:2\nrestart_timeout 5\n{lines}");
        let found = lost(&bridge, like_mosquitto, from, to, &Failure::Cut("up".to_owned()));
        assert_eq!(found, (lost_count, lost_count, cause), "{lines}");
    }
}
