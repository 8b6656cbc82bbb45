//! The trials with which `twinboard matrix` compares brokers. Each is a small scenario, and becomes
//! one row of the table. To add one, add it to a function that [`all`] calls.
//!
//! Most have a counter and a tally. Two numbers arrive before the fault, so `publish(3)` is
//! followed by `counted(5)`. A tally that is stopped counts from zero when it starts again. The
//! number in `one_board(name, 2)` is the QoS.

mod builder;

use std::collections::BTreeMap;

use twinboard_configuration::conf::scenario::{StepAction, StepTarget};
use twinboard_configuration::experiment::Failure;
use twinboard_messaging::cable::Direction::{In, Out};
use twinboard_messaging::cable::fault::{CutBefore, Drop, Repeat, Slice};
use twinboard_messaging::cable::{Fault, PacketSelector};
use twinboard_messaging::mqtt::PacketKind;

use self::builder::{BRIDGE, COUNTER, TALLY, TrialBuilder, bridge_cuts, client_cuts};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Trial {
    /// The unique name.
    pub name: String,
    /// The files by name: `scenario.toml` and the boards' conf files.
    pub files: BTreeMap<String, String>,
}

/// All trials, in the order of the table.
pub fn all() -> Vec<Trial> {
    let mut trials = client_cuts();
    trials.extend(bridge_cuts());
    trials.extend(handshakes());
    trials.extend(power());
    trials.extend(sessions());
    trials.extend(bridges());
    trials
}

/// Packets that are dropped, repeated or split, and cuts at QoS 1.
fn handshakes() -> Vec<Trial> {
    let dropped = |name: &str, cable: &str, direction, packet| {
        TrialBuilder::one_board(name, 2)
            .fault(cable, Fault::one_way(direction, Drop(PacketSelector::next_of(packet))))
            .publish(3)
            .settle_and_reset(cable)
            .counted_any_order(5)
            .trial()
    };
    let without_puback = |name: &str, cable: &str, direction| {
        TrialBuilder::one_board(name, 1)
            .fault(
                cable,
                Fault::one_way(direction, CutBefore(PacketSelector::next_of(PacketKind::PUBACK))),
            )
            .publish(3)
            .counted_with_duplicates(5)
            .trial()
    };
    vec![
        without_puback("QoS 1, publisher: cut before PUBACK", COUNTER, In),
        without_puback("QoS 1, subscriber: cut before PUBACK", TALLY, Out),
        dropped("publisher: PUBREC dropped, reconnect", COUNTER, In, PacketKind::PUBREC),
        dropped("publisher: PUBCOMP dropped, reconnect", COUNTER, In, PacketKind::PUBCOMP),
        dropped("subscriber: PUBLISH dropped, reconnect", TALLY, In, PacketKind::PUBLISH),
        dropped("subscriber: PUBREL dropped, reconnect", TALLY, In, PacketKind::PUBREL),
        TrialBuilder::one_board("publisher: PUBLISH repeated with DUP", 2)
            .fault(
                COUNTER,
                Fault::one_way(Out, Repeat::of(1, PacketSelector::next_of(PacketKind::PUBLISH))),
            )
            .publish(3)
            .counted(5)
            .trial(),
        TrialBuilder::one_board("every byte in a segment of its own", 2)
            .fault(COUNTER, Fault::both(Slice { bytes: 1 }))
            .fault(TALLY, Fault::both(Slice { bytes: 1 }))
            .publish(3)
            .counted(5)
            .trial(),
    ]
}

fn broker(board: &str) -> StepTarget {
    StepTarget::Broker(board.to_owned())
}

fn program(name: &str) -> StepTarget {
    StepTarget::Program(name.to_owned())
}

fn power() -> Vec<Trial> {
    vec![
        TrialBuilder::one_board("broker killed right after PUBCOMP, subscriber stopped", 2)
            .step(StepAction::Stop(program(TALLY)))
            .publish(3)
            .acknowledged(5)
            .fail(&Failure::Kill(broker("board1")), |trial| trial)
            .step(StepAction::Start(program(TALLY)))
            .received(3)
            .trial(),
        TrialBuilder::one_board("broker stopped cleanly and restarted, subscriber stopped", 2)
            .step(StepAction::Stop(program(TALLY)))
            .publish(3)
            .acknowledged(5)
            .step(StepAction::Restart(broker("board1")))
            .step(StepAction::Start(program(TALLY)))
            .received(3)
            .trial(),
        TrialBuilder::one_board("power cut in a burst of 200", 2)
            .publish(200)
            .fail(&Failure::PowerLoss("board1".to_owned()), |trial| trial)
            .publish(1)
            .acknowledged(1)
            .trial(),
    ]
}

/// What a broker keeps for a client that is not connected.
fn sessions() -> Vec<Trial> {
    vec![
        TrialBuilder::monitor_and_display("subscriber restarted: the retained state is sent again")
            .step(StepAction::Set {
                program: "card2_monitor".to_owned(),
                sensor: 4.into(),
                ok: Some(false),
                to: None,
            })
            .shows_ko("global_display", 4)
            .step(StepAction::Kill(program("global_display")))
            .step(StepAction::Start(program("global_display")))
            .shows_ko("global_display", 4)
            .trial(),
        TrialBuilder::one_board("subscriber stopped: 10 messages fit in its queue, 40 do not", 2)
            .conf("board1.conf", "max_queued_messages 10\n")
            .step(StepAction::Stop(program(TALLY)))
            .publish(50)
            .acknowledged(52)
            .step(StepAction::Start(program(TALLY)))
            .received(10)
            .trial(),
        TrialBuilder::one_board("equal states in sequence", 2)
            .message("same", false)
            .message("same", false)
            .message("same", false)
            .publish(1)
            .counted(3)
            .trial(),
    ]
}

fn bridges() -> Vec<Trial> {
    vec![
        TrialBuilder::two_boards("bridge cut while 50 messages wait, then repaired")
            .fail(&Failure::Cut(BRIDGE.to_owned()), |trial| trial.publish(50).acknowledged(52))
            .counted(52)
            .trial(),
        TrialBuilder::two_boards("a burst of 100 over a bridge").publish(100).counted(102).trial(),
        TrialBuilder::two_boards("remote broker killed while 50 messages wait")
            .fail(&Failure::Kill(broker("board2")), |trial| trial.publish(50).acknowledged(52))
            .counted(52)
            .trial(),
        TrialBuilder::two_boards("retained message deleted while the bridge is disconnected")
            .message("first", true)
            .publish(1)
            .counted(3)
            .fail(&Failure::Cut(BRIDGE.to_owned()), |trial| trial.message("", true))
            .publish(1)
            .counted(4)
            .trial(),
    ]
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use twinboard_configuration::files::folder::Folder;

    use super::*;

    #[test]
    fn every_trial_is_valid_and_has_a_unique_name() {
        let trials = all();
        let names: BTreeSet<&str> = trials.iter().map(|trial| trial.name.as_str()).collect();
        assert_eq!(names.len(), trials.len());
        for trial in trials {
            let folder = Folder::of("trial", trial.files);
            let opened = folder.open("host");
            opened.unwrap_or_else(|error| panic!("{}: {error}", trial.name));
        }
    }
}
