//! Says what the faults of a cable do, for a reader who does not know their names in a scenario.

use twinboard_messaging::cable::fault::{CutAfter, CutBefore, Drop, Repeat};
use twinboard_messaging::cable::{Direction, Fault, FaultKind, PacketOutcome};
use twinboard_messaging::text::counted;

use super::PacketEvent;

/// What a cable with this fault does: "drops the next PUBREC".
pub fn predicate(fault: &Fault) -> String {
    let effect = match &fault.kind {
        // A cut ends the whole connection, whatever its direction is.
        FaultKind::Cut(_) => return "is cut, and both ends notice that at once".to_owned(),
        FaultKind::Silent(_) => "is cut silently, so neither end notices".to_owned(),
        FaultKind::Hold(_) => "holds packets".to_owned(),
        FaultKind::Drop(Drop(packet)) => format!("drops {packet}"),
        FaultKind::CutBefore(CutBefore(packet)) => format!("breaks the connection before {packet}"),
        FaultKind::CutAfter(CutAfter(packet)) => format!("breaks the connection after {packet}"),
        FaultKind::Repeat(Repeat { last: 0 | 1, after, .. }) => format!("repeats {after}"),
        FaultKind::Repeat(Repeat { last, after, .. }) => {
            format!("repeats the last {last} packets after {after}")
        }
        FaultKind::Lose(lose) => {
            let percent = (lose.chance * 1e6).round() / 1e4;
            format!("breaks the connection at {percent} % of the packets")
        }
        FaultKind::Delay(delay) if delay.jitter_ms > 0 => {
            format!("delays packets by {} ms, give or take {} ms", delay.ms, delay.jitter_ms)
        }
        FaultKind::Delay(delay) => format!("delays packets by {} ms", delay.ms),
        FaultKind::Bandwidth(limit) => {
            format!("carries at most {} a second", counted(limit.bytes_per_s, "byte"))
        }
        FaultKind::Slice(slice) => {
            format!("splits packets into TCP segments of {}", counted(slice.bytes.max(1), "byte"))
        }
        FaultKind::SlowClose(close) => format!("delays the end of a connection by {} ms", close.ms),
    };
    match fault.direction {
        None => effect,
        Some(Direction::Out) => format!("{effect} (only from the end that connects)"),
        Some(Direction::In) => format!("{effect} (only towards the end that connects)"),
    }
}

/// What holds for a cable once the faults with this [name](twinboard_messaging::cable::fault::NAMES) are cleared.
pub(super) fn predicate_after_clearing(name: &str) -> &'static str {
    match name {
        "cut" => "is no longer cut",
        "silent" => "is no longer cut silently",
        "hold" => "no longer holds packets",
        "drop" => "no longer drops packets",
        "cut_before" => "no longer breaks the connection before a packet",
        "cut_after" => "no longer breaks the connection after a packet",
        "repeat" => "no longer repeats packets",
        "lose" => "no longer breaks the connection at random",
        "delay" => "no longer delays packets",
        "bandwidth" => "has its full bandwidth again",
        "slice" => "no longer splits packets",
        "slow_close" => "no longer delays the end of a connection",
        _ => "is unchanged",
    }
}

/// What the cable did to a packet; empty if it did nothing. [`remark`](super::remark) names the
/// faults instead.
pub fn effect_on(packet: &PacketEvent) -> &'static str {
    let is_delaying = |name: &str| matches!(name, "delay" | "bandwidth");
    match packet.outcome {
        PacketOutcome::Arrived if packet.repeated => "repeated by the cable",
        PacketOutcome::Arrived if packet.faults.iter().any(|name| is_delaying(name)) => "delayed",
        PacketOutcome::Arrived => "",
        PacketOutcome::ArrivedAndCut => "then the connection broke",
        PacketOutcome::Dropped => "dropped",
        PacketOutcome::Cut => "lost with its connection",
    }
}

#[cfg(test)]
mod tests {
    use twinboard_messaging::cable::fault::NAMES;

    use super::*;

    #[test]
    fn each_fault_is_described_by_its_effect() {
        for (written, expected) in [
            ("hold = {}", "holds packets"),
            ("drop = { packet = 'PUBREC', nth = 2 }", "drops the 2nd PUBREC"),
            ("cut_before = { packet = 'PUBREL' }", "breaks the connection before the next PUBREL"),
            ("cut_after = { packet = 'PUBACK' }", "breaks the connection after the next PUBACK"),
            ("lose = { chance = 0.07 }", "breaks the connection at 7 % of the packets"),
            ("bandwidth = { bytes_per_s = 100 }", "carries at most 100 bytes a second"),
            ("slice = { bytes = 1 }", "splits packets into TCP segments of 1 byte"),
            ("slow_close = { ms = 500 }", "delays the end of a connection by 500 ms"),
            ("direction = 'in'\nhold = {}", "holds packets (only towards the end that connects)"),
        ] {
            assert_eq!(predicate(&toml::from_str(written).expect(written)), expected);
        }
    }

    #[test]
    fn the_end_of_each_fault_has_words() {
        for name in NAMES {
            assert_ne!(predicate_after_clearing(name), predicate_after_clearing(""), "{name}");
        }
    }
}
