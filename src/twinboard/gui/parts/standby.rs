//! Puts into words the state of a primary and its [`standby`](twinboard_messaging::standby). Texts "in ever fewer
//! words" run from the longest form to the shortest; a view picks what fits.

use std::time::Duration;

use twinboard_configuration::system::{CableName, System};
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::snapshot::{BrokerView, CableState, CableView, HostView, RunState};
use twinboard_messaging::broker::status::Role;
use twinboard_messaging::text::counted;

use crate::gui::texts::event_text::Level;

/// What a machine does now, in ever fewer words; none if its broker is neither a primary nor a standby.
pub(crate) fn role(snapshot: &Snapshot, host: &HostView) -> Option<(Vec<String>, Level)> {
    let options = super::broker(&snapshot.system, &host.name)?.settings.standby.as_ref()?;
    if let Some(lines) = text_lines(snapshot, host) {
        return Some((lines, Level::Warn));
    }
    let replication = Replication::of(snapshot, &CableName::new(&options.cable));
    let (texts, level): (&[&str], _) = match host.broker().and_then(role_now) {
        _ if replication == Some(Replication::Split) => {
            (&["Split brain: both machines serve clients", "Split brain"], Level::Bad)
        }
        _ if host.broker().is_some_and(|broker| broker.run == RunState::Frozen) => {
            (&["Frozen: answers nobody", "Frozen"], Level::Warn)
        }
        // It acknowledges nothing until the standby answers, or until it gives that up.
        Some(Role::Primary { is_copied: true }) if replication != Some(Replication::InSync) => {
            (&["Waits for an answer of its standby", "Waits for its standby"], Level::Warn)
        }
        Some(Role::Primary { is_copied }) => (
            // `is_standby` is the configured role, and `is_copied` says that a standby has the
            // state.
            match (options.is_standby, is_copied) {
                (true, true) => &["Has taken over, and has a standby", "Has taken over"],
                (true, false) => &["Has taken over, and has no standby", "Has taken over"],
                (false, true) => &["Serves clients, and has a standby", "Serves clients"],
                (false, false) => &["Serves clients, but has no standby", "Serves clients alone"],
            },
            if is_copied { Level::Good } else { Level::Warn },
        ),
        Some(Role::Standby { can_take_over: true }) => {
            (&["Standby: has a copy, can take over", "Standby, can take over"], Level::Good)
        }
        Some(Role::Standby { can_take_over: false }) => {
            (&["Standby without the newest state", "Standby, out of date"], Level::Warn)
        }
        Some(Role::Waiting) => (&["Waits for the other machine", "Waits"], Level::Warn),
        None => (&["Serves no clients"], Level::Normal),
    };
    Some((texts.iter().map(|text| (*text).to_owned()).collect(), level))
}

/// How many messages a broker with `work_ms`, or its standby, has not cleared, in ever fewer words.
/// It computes on each for a time between `least` and `most`.
pub(crate) fn backlog(
    snapshot: &Snapshot,
    host: &HostView,
    (least, most): (Duration, Duration),
) -> Vec<String> {
    let Some(table) = snapshot.lab.topics.get(&host.name) else {
        return vec!["Computes nothing".to_owned()];
    };
    let held = format!("Holds {}", counted(table.backlog, "message"));
    if let Some(Role::Standby { .. }) = host.broker().and_then(role_now) {
        return vec![format!("{held} for a takeover"), held];
    }
    let from = if least < most { format!("{}–", least.as_millis()) } else { String::new() };
    let work = format!("computes {from}{} ms each", most.as_millis());
    vec![format!("{held}, {work}"), format!("Holds {}, {work}", table.backlog), held]
}

/// How many messages a standby holds or has dropped from text clients, which send plain lines
/// instead of MQTT. `None` if there are none, or if the machine is not a standby now.
fn text_lines(snapshot: &Snapshot, host: &HostView) -> Option<Vec<String>> {
    let Role::Standby { .. } = role_now(host.broker()?)? else { return None };
    let held = snapshot.lab.live.as_ref().and_then(|live| live.held_lines.get(&host.name));
    let (count, what) = match held {
        Some(held @ 1..) => (held, "held"),
        _ => (snapshot.lab.totals.dropped_lines.get(&host.name)?, "dropped"),
    };
    let lines = format!("{} {what}", counted(count, "text line"));
    Some(vec![format!("Standby: {lines}"), lines])
}

fn role_now(broker: &BrokerView) -> Option<Role> {
    if broker.run.is_alive() { broker.role } else { None }
}

/// The link between the two machines.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Replication {
    /// The standby has all that the primary has acknowledged, and its alive checks are answered.
    InSync,
    /// One machine gets no answer from the other one, and goes on alone unless one comes in time.
    Unanswered,
    /// Both machines serve clients.
    Split,
    /// One machine serves clients alone, or none does.
    Broken,
}

impl Replication {
    /// The state of the link on this cable. None if the cable does not link a primary and its standby.
    pub(crate) fn of(snapshot: &Snapshot, cable: &CableName) -> Option<Self> {
        let pair = snapshot.brokers().filter(|(host, _)| {
            let options = super::broker(&snapshot.system, &host.name)
                .and_then(|broker| broker.settings.standby.as_ref());
            options.is_some_and(|options| options.cable == cable.as_str())
        });
        let pair: Vec<_> = pair.map(|(_, broker)| broker).collect();
        if pair.is_empty() {
            return None;
        }
        let serves = |broker: &&BrokerView| {
            broker.run == RunState::Running && matches!(broker.role, Some(Role::Primary { .. }))
        };
        if pair.len() == 2 && pair.iter().all(serves) {
            return Some(Self::Split);
        }
        let is_cut = |view: &CableView| view.name == *cable && view.state != CableState::Whole;
        let can_answer = pair.iter().all(|broker| broker.run == RunState::Running)
            && !snapshot.cables.iter().any(is_cut);
        let roles: Vec<_> = pair.into_iter().map(role_now).collect();
        let has = |role| roles.contains(&Some(role));
        let is_ready = has(Role::Standby { can_take_over: true });
        // The primary may be outside the system.
        let is_copied = has(Role::Primary { is_copied: true }) || is_ready && roles.len() == 1;
        Some(if is_copied && can_answer {
            Self::InSync
        } else if is_copied || is_ready {
            Self::Unanswered
        } else {
            Self::Broken
        })
    }

    /// What the link on this cable is called.
    pub(crate) fn title(system: &System, cable: &CableName) -> &'static str {
        let computes = system.brokers().any(|(.., broker)| {
            broker.settings.standby.as_ref().is_some_and(|it| it.cable == cable.as_str())
                && broker.settings.work.is_some()
        });
        if computes { "replication: copy, clear" } else { "replication" }
    }

    /// The state of the link in a long form and in a short one.
    pub(crate) fn texts(self) -> &'static [&'static str] {
        match self {
            Self::InSync => &["alive checks answered", "in sync"],
            Self::Unanswered => &["alive checks fail", "no answer"],
            Self::Split => &["down: both machines serve", "split brain"],
            Self::Broken => &["down: no copy is made", "down"],
        }
    }
}
