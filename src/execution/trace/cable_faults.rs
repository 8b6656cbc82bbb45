//! Knows which faults each cable has at a point of a trace. The last command does not tell that,
//! because a cable can have several faults, and some end by themselves.
//!
//! The commands go to a copy of the real [`Cable`], so the rules of `cable` are not repeated here.

use std::collections::BTreeMap;

use twinboard_messaging::cable::{Cable, CableState, Fault, FaultKind};
use twinboard_messaging::mqtt::ClientId;

use super::{Event, PacketEvent};

#[derive(Debug, Clone, Default)]
pub struct CableFaults {
    /// The cables that have a fault, by their names.
    cables: BTreeMap<String, FaultyCable>,
}

#[derive(Debug, Clone, Default)]
struct FaultyCable {
    now: Cable,
    /// The same cable, but with the faults that have used themselves up.
    as_commanded: Cable,
}

impl CableFaults {
    /// Follows the next event of a trace. A fault such as "drop the next PUBLISH" ends only if its
    /// packets are recorded, too. For the other faults, the commands are enough.
    pub fn record(&mut self, event: &Event) {
        match event {
            Event::Cable { cable: name, command } => {
                let cable = self.cables.entry(name.to_string()).or_default();
                cable.now.apply(command.clone());
                cable.as_commanded.apply(command.clone());
                if cable.as_commanded.is_clear() {
                    self.cables.remove(name.as_str());
                }
            }
            Event::Packet(packet) if !packet.faults.is_empty() => self.count_packet(packet),
            Event::Fresh => self.cables.clear(),
            _ => {}
        }
    }

    /// Counts a packet for the faults that have affected it.
    fn count_packet(&mut self, event: &PacketEvent) {
        // A packet that a balancer forwards was seen at the balancer's own cable.
        let name = match &event.connection.balancer {
            Some((_, cable)) => cable,
            None => &event.connection.cable,
        };
        let Some(cable) = self.cables.get_mut(name.as_str()) else { return };
        let Some(packet) = event.packet() else { return };
        let client = event.connection.client.as_ref().map(ClientId::as_str);
        for fault in &event.faults {
            cable.now.count_selected(fault, event.direction, |selector| {
                selector.matches(packet.kind(), client, event.topic())
            });
        }
    }

    /// The faults that a cable has now, oldest first.
    pub(crate) fn of(&self, cable: &str) -> &[Fault] {
        self.cables.get(cable).map_or(&[], |cable| cable.now.faults())
    }

    /// Whether a cable is cut, cut silently, or neither.
    pub(crate) fn state(&self, cable: &str) -> CableState {
        self.cables.get(cable).map_or(CableState::Whole, |cable| cable.now.state())
    }

    /// Whether a cable has a fault that no command has ended. A fault that has used itself up still
    /// counts, because the packet that it has dropped may still be missed.
    pub(crate) fn is_disturbed(&self, cable: &str) -> bool {
        self.cables.contains_key(cable)
    }

    pub(crate) fn is_any_disturbed(&self) -> bool {
        !self.cables.is_empty()
    }

    /// Of the faults that last until they are cleared, the one that lets the least pass. Of equal
    /// ones, it is the oldest.
    pub fn worst(&self, cable: &str) -> Option<&Fault> {
        let lasting = self.of(cable).iter().filter(|fault| fault.kind.lasts());
        lasting.min_by_key(|fault| match fault.kind {
            FaultKind::Cut(_) => 0,
            FaultKind::Silent(_) => 1,
            FaultKind::Hold(_) => 2,
            _ => 3,
        })
    }

    /// Whether any cable has a fault that lasts until it is cleared.
    pub(crate) fn has_lasting_fault(&self) -> bool {
        self.cables.keys().any(|cable| self.worst(cable).is_some())
    }
}

#[cfg(test)]
mod tests {
    use twinboard_configuration::system::CableName;
    use twinboard_messaging::cable::CableCommand;

    use super::*;

    fn set(fault: &str) -> CableCommand {
        CableCommand::Set(toml::from_str(fault).expect(fault))
    }

    fn after(commands: impl IntoIterator<Item = CableCommand>) -> CableFaults {
        let mut faults = CableFaults::default();
        for command in commands {
            faults.record(&Event::Cable { cable: CableName::new("up"), command });
        }
        faults
    }

    #[test]
    fn the_end_of_one_fault_is_not_the_end_of_all() {
        let clear = |name: &str| CableCommand::Clear(name.to_owned());
        let delay = || set("delay = { ms = 5 }");
        for (commands, worst) in [
            (vec![CableCommand::cut(), delay(), clear("delay")], Some("cut")),
            (vec![delay(), CableCommand::cut()], Some("cut")),
            (vec![CableCommand::cut(), delay(), clear("cut")], Some("delay")),
            (vec![set("hold = {}"), set("silent = {}"), clear("drop")], Some("silent")),
            (vec![CableCommand::cut(), delay(), CableCommand::Mend], None),
            (vec![delay(), clear("delay"), CableCommand::Reset], None),
        ] {
            let faults = after(commands.clone());
            assert_eq!(faults.worst("up").map(|fault| fault.kind.name()), worst, "{commands:?}");
            assert_eq!(faults.is_disturbed("up"), worst.is_some(), "{commands:?}");
            assert!(!faults.is_disturbed("down"));
        }
    }
}
