//! Tests that the faults of a cable can be reconstructed from the trace alone. After each random
//! command in a simulated world, what [`CableFaults`] has read must equal the real faults.

use std::time::Duration;

use twinboard_configuration::system::{CableName, Command, NodeName};
use twinboard_messaging::cable::{CableCommand, Direction, Fault};
use twinboard_messaging::random::Random;

use super::fixtures::SimLab;
use crate::trace::CableFaults;

/// The faults to choose from, in the TOML of a scenario.
const FAULTS: [&str; 14] = [
    "cut = {}",
    "silent = {}",
    "silent = {}\ndirection = 'in'",
    "hold = {}",
    "delay = { ms = 20 }",
    "delay = { ms = 50 }\ndirection = 'out'",
    "bandwidth = { bytes_per_s = 2000 }",
    "drop = { packet = 'PUBLISH' }",
    "drop = { packet = 'PUBCOMP', nth = 2, times = 2 }\ndirection = 'in'",
    "drop = { packet = 'PUBREC', times = 0 }\ndirection = 'out'",
    "cut_before = { packet = 'PUBREL', nth = 2 }",
    "cut_before = { topic = 'sensors/#', times = 3 }",
    "repeat = { after = { packet = 'PUBLISH', times = 2 } }",
    "slow_close = { ms = 100 }",
];

fn pick<'a, T>(random: &mut Random, from: &'a [T]) -> &'a T {
    let count = u64::try_from(from.len()).expect("a short list");
    &from[usize::try_from(random.next_u64() % count).expect("an index")]
}

/// The text and the direction of each fault, without what it remembers of packets.
fn outline(faults: &[Fault]) -> Vec<(String, Option<Direction>)> {
    faults.iter().map(|fault| (fault.to_string(), fault.direction)).collect()
}

#[test]
fn a_trace_tells_the_faults_of_the_real_cables() {
    let start = SimLab::builtin("dual-board").0;
    // A fault such as "drop two packets" ends by itself. The test must meet that case.
    let mut used_up = 0;
    for seed in 0..8 {
        let mut random = Random(seed);
        let mut world = start.clone();
        let mut faults = CableFaults::default();
        for step in 0..40 {
            let cable = *pick(&mut random, &["bridge_to_broker1", "card1_monitor"]);
            let text = *pick(&mut random, &FAULTS);
            let fault: Fault = toml::from_str(text).expect(text);
            let on_cable = |command| Command::Cable { cable: CableName::new(cable), command };
            world.execute(match random.next_u64() % 20 {
                0 => Command::FreshStart,
                1..=3 => on_cable(CableCommand::Mend),
                4 => on_cable(CableCommand::Reset),
                5 => on_cable(CableCommand::Release { direction: None, packets: 2 }),
                6..=10 => on_cable(CableCommand::Clear(fault.kind.name().to_owned())),
                _ => on_cable(CableCommand::Set(fault)),
            });
            world.execute(Command::Toggle {
                program: NodeName::new("card1_monitor"),
                sensor: 1.into(),
            });
            world.run_until(world.now() + Duration::from_secs(3));
            for entry in world.take_entries() {
                faults.record(&entry.event);
            }
            for real in world.snapshot().cables {
                let name = real.name.as_str();
                let place = format!("seed {seed}, step {step}, {name}");
                assert_eq!(outline(faults.of(name)), outline(&real.faults), "{place}");
                assert_eq!(faults.state(name), real.state, "{place}");
                used_up += usize::from(real.faults.is_empty() && faults.is_disturbed(name));
            }
        }
    }
    assert!(used_up > 0, "no fault has used itself up");
}
