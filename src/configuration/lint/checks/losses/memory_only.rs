//! Finds brokers that lose the messages which are queued for a bridge, because they save them to
//! disk never or rarely. A simulated kill of the broker shows that.

use std::collections::BTreeSet;

use twinboard_messaging::broker::Settings;
use twinboard_messaging::mqtt::QoS;

use crate::conf::advice::correction::{Action, Correction};
use crate::conf::mosquitto::Config;
use crate::conf::site::Source;
use crate::experiment::{Ending, LossCause, of_broker};
use crate::lint::fix::proposals;
use crate::lint::system::Link;
use crate::lint::{Check, Findings, Severity, System};

pub(in crate::lint::checks) static CHECK: Check = Check {
    id: "memory-only",
    about: "a broker that keeps sessions only in memory, or rarely saves them",
    why: "A broker keeps the session of its bridge: the queued messages, and the handshakes \
          that are not finished. With `persistence false`, which is mosquitto's default, they are \
          lost when the broker stops, even with QoS 1 or 2. With `persistence true`, mosquitto saves every \
          30 minutes. A shorter `autosave_interval` loses less in a crash, but costs more writes. \
          Saving after each change writes its whole file each time, which wears out an SD card. \
          A plugin with `persist` in its file name counts as `persistence true`.\n\n\
          With persistence, `--fix` also adds a `persistence_file` to a main file if the usual one is in use, and a \
          `persistence_location` to the main file of a container or a service. A path such as `etc/mosquitto` \
          shows a service; without one, the broker is assumed to start in a writable folder. Debian's main file \
          already has persistence. In its `conf.d`, a second `persistence_location` stops mosquitto, and with a \
          new `persistence_file` it starts without its old data.\n\n\
          A broker with persistence sends its retained messages over its bridges again after a restart. They \
          replace what a client has meanwhile published on the same topics at the other broker. Mosquitto does \
          not save shared subscriptions, so a client must subscribe again even if its session is present.",
    find,
};

fn find(system: &System, found: &mut Findings) {
    for node in &system.nodes {
        check_autosave_unit(&node.conf, found);
    }
    let mut checked = BTreeSet::new();
    for link in system.links() {
        for way in system.ways(&link) {
            if way.qos > QoS::AtMostOnce
                && way.queues()
                && let Some(node) = link.sender(way.direction)
                && checked.insert(node)
            {
                check_queueing_broker(system, node, &link, found);
            }
        }
    }
}

/// Notes an `autosave_interval` that looks like seconds, but counts changes.
fn check_autosave_unit(conf: &Config, found: &mut Findings) {
    let Settings { persistence, autosave, limits, .. } = &conf.settings;
    if *persistence && autosave.on_changes && autosave.interval > 1 && limits.like_mosquitto {
        let what = format!(
            "with `autosave_on_changes true`, mosquitto saves after {0} changes, not after {0} seconds: if it \
                 is killed, it loses all changes since its last save",
            autosave.interval
        );
        let line = conf.lines.options.get("autosave_on_changes").copied().unwrap_or(1);
        let fix = Correction::new(line, Action::Remove, "if you meant seconds, remove this line");
        found.add_corrected(Severity::Note, conf.at(line), what, (conf, fix));
    }
}

/// Notes if the broker `node` loses the messages that it queues for a bridge.
fn check_queueing_broker(system: &System, node: usize, link: &Link<'_>, found: &mut Findings) {
    let conf = &system.nodes[node].conf;
    if conf.has_unseen_main_file() {
        return;
    }
    let cause = of_broker(&conf.settings, Ending::Kill).cause;
    let Some(cause @ (LossCause::NoPersistence | LossCause::NotSavedYet)) = cause else { return };
    let when = if cause == LossCause::NoPersistence {
        "stops, because it does not save them to disk"
    } else {
        "is killed or loses its power, because mosquitto saves them only at intervals"
    };
    let what = format!(
        "messages that are queued for bridge {} are lost when this broker {when}",
        link.settings.name
    );
    let plugin = conf.persistence_plugin_line();
    // The main file of Debian's package is not among the user's files.
    let is_users_file = conf.site().is_none_or(|site| site.source != Source::Package);
    let line_number = match conf.lines.options.get("persistence") {
        Some(number) if is_users_file => Some(*number),
        _ if node == link.local_node => Some(link.lines.connection),
        _ => plugin,
    };
    found.add(
        Severity::Note,
        line_number.map_or(conf.beginning(), |number| conf.at(number)),
        what,
        if plugin.is_some() {
            "see the options of the persistence plugin"
        } else if cause == LossCause::NoPersistence {
            "write `persistence true`; a service's main file needs a `persistence_location`"
        } else {
            "a shorter `autosave_interval` loses less, and costs more writes"
        },
    );
    if cause == LossCause::NoPersistence {
        for changes in proposals::for_broker(system, node, cause) {
            found.propose(changes);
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
                    "a.conf:{line} note: messages that are queued for bridge a are lost when \
                     this broker stops, because it does not save them to disk"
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
