//! Finds bridges of mosquitto that do not stay at their second address.

use twinboard_messaging::broker::differences::Difference;

use crate::lint::fix::{BridgeOption, Change};
use crate::lint::{Check, Findings, Severity, System};

pub(in crate::lint::checks) static CHECK: Check = Check {
    id: "second-address",
    about: "a bridge that keeps dropping the connection to its second address",
    why: "With `round_robin false`, which is the default, mosquitto tests the first address every five seconds while \
          it uses another one. Unless that test is refused, it gives up the working connection. A machine without \
          power does not refuse: it is silent.",
    find,
};

fn find(system: &System, found: &mut Findings) {
    for link in system.links().filter(|link| link.conf.settings.limits.has(Difference::HastyReturn))
    {
        let settings = link.settings;
        if let [first, _, ..] = &settings.addresses[..]
            && !settings.round_robin
        {
            let what = format!(
                "while the machine {first} is switched off, bridge {} keeps dropping its connection to the next \
                 address in order to try the first one",
                settings.name
            );
            let at = link.at(link.lines.line_or_start("address"));
            found.add(Severity::Note, at, what, "write `round_robin true`");
            found.propose([Change::Bridge(link.number, BridgeOption::RoundRobin)]);
        }
    }
}
