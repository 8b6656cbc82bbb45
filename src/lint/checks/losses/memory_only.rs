//! Finds bridges whose broker saves no sessions to disk.

use std::collections::BTreeSet;

use crate::broker::Settings;
use crate::conf::site::Source;
use crate::experiment::{Cause, Ending, of_broker};
use crate::lint::fix::proposals;
use crate::lint::{Check, Findings, Severity, System};
use crate::mqtt::QoS;

pub(in crate::lint::checks) static CHECK: Check = Check {
    id: "memory-only",
    about: "a broker that keeps sessions only in memory, or rarely saves them",
    why: "A broker keeps the session of its bridge: the queued messages, and the handshakes \
          that are not finished. With `persistence false`, which is mosquitto's default, they are \
          lost when the broker stops, even with QoS 1 or 2. With `persistence true`, mosquitto saves every \
          30 minutes. Saving after each change writes its whole file each time, which wears out an SD card.",
    find,
};

fn find(system: &System, found: &mut Findings) {
    for conf in system.nodes.iter().map(|node| &node.conf) {
        let (Settings { persistence, autosave, limits, .. }, options) =
            (&conf.settings, &conf.lines.options);
        if *persistence && autosave.on_changes && autosave.interval > 1 && limits.like_mosquitto {
            let what = format!(
                "with `autosave_on_changes true`, mosquitto saves after {0} changes, not after {0} seconds: if it \
                 is killed, it loses all changes since its last save",
                autosave.interval
            );
            let at = conf.at(options.get("autosave_on_changes").copied().unwrap_or(1));
            found.add(Severity::Note, at, what, "if you meant seconds, remove this line");
        }
    }
    let mut seen = BTreeSet::new();
    for link in system.links() {
        for way in
            system.ways(&link).into_iter().filter(|way| way.qos > QoS::AtMostOnce && way.queues())
        {
            let Some(node) = link.sender(way.direction).filter(|node| seen.insert(*node)) else {
                continue;
            };
            let conf = &system.nodes[node].conf;
            if conf.has_unseen_main_file() {
                continue;
            }
            let cause = of_broker(&conf.settings, Ending::Kill).cause;
            let Some(cause @ (Cause::NoPersistence | Cause::NotSavedYet)) = cause else { continue };
            let when = if cause == Cause::NoPersistence {
                "stops, because it does not save them to disk"
            } else {
                "is killed or loses its power, because mosquitto saves them only at intervals"
            };
            let what = format!(
                "messages that are queued for bridge {} are lost when this broker {when}",
                link.settings.name
            );
            let plugin = conf.persistence_plugin_line();
            let line = conf
                .lines
                .options
                .get("persistence")
                // The main file of Debian's package is not among the user's files.
                .filter(|_| conf.site().is_none_or(|site| site.source != Source::Package))
                .or((node == link.local_node).then_some(&link.lines.connection));
            found.add(
                Severity::Note,
                line.or(plugin.as_ref()).map_or(conf.beginning(), |line| conf.at(*line)),
                what,
                if plugin.is_some() {
                    "see the options of the persistence plugin"
                } else if cause == Cause::NoPersistence {
                    "write `persistence true`"
                } else {
                    "a shorter `autosave_interval` loses less, and costs more writes"
                },
            );
            if cause == Cause::NoPersistence {
                for changes in proposals::for_broker(system, node, cause) {
                    found.propose(changes);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::CHECK;
    use crate::lint::fixtures::expect;

    #[test]
    fn brokers_that_forget() {
        let check = |text: &str, expected: Option<usize>| {
            let what = expected.map(|line| {
                format!(
                    "a.conf:{line} note: messages that are queued for bridge a are lost when this broker \
                     stops, because it does not save them to disk"
                )
            });
            expect(&CHECK, text, what);
        };
        check("connection a\naddress h\ntopic # out 2\n", Some(1));
        check("persistence true\nconnection a\naddress h\ntopic # out 2\n", None);
        check("connection a\naddress h\ntopic # out 0\n", None);
        check("connection a\naddress h\ntopic # out 1\npersistence false\n", Some(4));
    }
}
