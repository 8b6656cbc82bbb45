//! Decides whether a condition of a script, such as "the bridge is connected", holds in a snapshot.
//!
//! If it does not, the reason is a text for the user: "global_display shows sensor 2 as KO". A
//! function here that returns a reason returns `None` if its condition holds.

use std::cell::OnceCell;
use std::collections::BTreeMap;

use twinboard_configuration::conf::scenario::{Condition, Counts};
use twinboard_messaging::broker::status::Role;
use twinboard_messaging::program::state::{ACKNOWLEDGED, DOUBLED, MISSING, OUT_OF_ORDER, RECEIVED};
use twinboard_messaging::program::{SensorName, SensorState};

use super::reading::truth::disagreements;
use super::snapshot::{BridgeState, HostView, ProgramView, RunState, Snapshot};
use crate::trace::names;

/// Whether the condition holds.
pub fn holds(condition: &Condition, snapshot: &Snapshot) -> bool {
    unmet_reason(condition, snapshot).is_none()
}

/// Why the condition does not hold; `None` if it holds.
pub fn unmet_reason(condition: &Condition, snapshot: &Snapshot) -> Option<String> {
    reason(condition, &SnapshotIndex::of(snapshot))
}

/// As [`unmet_reason`], for a window: the text has the titles of the parts in place of their ids.
pub(crate) fn unmet_in_titles(condition: &Condition, snapshot: &Snapshot) -> Option<String> {
    reason(condition, &SnapshotIndex { has_titles: true, ..SnapshotIndex::of(snapshot) })
}

/// As [`unmet_reason`] for many conditions, without searching the snapshot for each of them.
pub(crate) fn unmet_reasons<'a>(
    conditions: impl Iterator<Item = &'a Condition>,
    snapshot: &Snapshot,
) -> impl Iterator<Item = Option<String>> {
    let index = SnapshotIndex::of(snapshot);
    conditions.map(move |condition| reason(condition, &index))
}

/// An index of a snapshot: its parts by their names. It also caches the reasons for `Agree` and
/// `Quiet`, which need a look at the whole snapshot.
struct SnapshotIndex<'a> {
    snapshot: &'a Snapshot,
    hosts: BTreeMap<&'a str, &'a HostView>,
    programs: BTreeMap<&'a str, &'a ProgramView>,
    bridges: BTreeMap<&'a str, &'a BridgeState>,
    disagreement: OnceCell<Option<String>>,
    unsettled: OnceCell<Option<String>>,
    /// Whether the reasons call parts by their titles ("Board 1") instead of their ids.
    has_titles: bool,
}

impl<'a> SnapshotIndex<'a> {
    fn of(snapshot: &'a Snapshot) -> Self {
        let bridges = snapshot.brokers().flat_map(|(_, broker)| &broker.bridges);
        Self {
            snapshot,
            hosts: snapshot.hosts.iter().map(|host| (host.name.as_str(), host)).collect(),
            programs: snapshot
                .programs()
                .map(|(_, program)| (program.name.as_str(), program))
                .collect(),
            bridges: bridges.map(|bridge| (bridge.name.as_str(), &bridge.state)).collect(),
            disagreement: OnceCell::new(),
            unsettled: OnceCell::new(),
            has_titles: false,
        }
    }

    /// What the reasons call a part.
    fn name(&self, id: &str) -> String {
        if self.has_titles { names::place(&self.snapshot.system, id) } else { id.to_owned() }
    }
}

/// Why a condition does not hold. All entry points above lead here.
fn reason(condition: &Condition, index: &SnapshotIndex<'_>) -> Option<String> {
    match condition {
        Condition::Shows { program, sensor, shown } => not_shown(program, sensor, shown, index),
        Condition::Online(program) if online(program, index) => None,
        Condition::Online(program) => Some(format!("{} is not connected", index.name(program))),
        Condition::Offline(program) if online(program, index) => {
            Some(format!("{} is connected", index.name(program)))
        }
        Condition::Offline(_) => None,
        Condition::Connected(bridge) => match bridge_state(bridge, index) {
            Some(BridgeState::Connected { .. }) => None,
            Some(BridgeState::Waiting { reason, .. }) => {
                Some(format!("{bridge} is not connected: {reason}"))
            }
            _ => Some(format!("{bridge} is not connected")),
        },
        Condition::Disconnected(bridge) => match bridge_state(bridge, index) {
            Some(BridgeState::Connected { .. }) => Some(format!("{bridge} is connected")),
            _ => None,
        },
        Condition::Standby(board) => {
            let host = index.hosts.get(board.as_str()).copied();
            let board = index.name(board);
            match host.and_then(HostView::broker).and_then(|broker| broker.role) {
                Some(Role::Standby { can_take_over: true }) => None,
                Some(role) => Some(format!("{board} is not ready to take over: {role}")),
                None => Some(format!("{board} is not a standby")),
            }
        }
        Condition::Published { program, count } => unpublished(program, *count, index),
        Condition::Received { program, topic, payload } => {
            not_received(program, topic, payload.as_deref(), index)
        }
        Condition::NotReceived { program, topic, payload } => {
            let is_missing = not_received(program, topic, payload.as_deref(), index).is_some();
            if is_missing {
                return None;
            }
            let opposite = Condition::Received {
                program: index.name(program),
                topic: topic.clone(),
                payload: payload.clone(),
            };
            Some(opposite.to_string())
        }
        Condition::Counted { program, counts } => miscounted(program, counts, index),
        Condition::Agree => index
            .disagreement
            .get_or_init(|| {
                disagreements(index.snapshot, true, |id| index.name(id)).into_iter().next()
            })
            .clone(),
        Condition::Quiet => {
            let reason = index.unsettled.get_or_init(|| unsettled_reason(index.snapshot));
            // An old verdict does not count the deliveries that have just begun.
            let live = index.snapshot.lab.live.as_ref();
            if reason.is_none()
                && live.is_some_and(|live| live.has_unjudged_entries || live.is_nats_storing)
            {
                return Some("packets are still passing".to_owned());
            }
            reason.clone()
        }
    }
}

fn program<'a>(name: &str, index: &SnapshotIndex<'a>) -> Option<&'a ProgramView> {
    index.programs.get(name).copied()
}

fn online(name: &str, index: &SnapshotIndex<'_>) -> bool {
    program(name, index).is_some_and(ProgramView::is_online)
}

fn bridge_state<'a>(name: &str, index: &SnapshotIndex<'a>) -> Option<&'a BridgeState> {
    index.bridges.get(name).copied()
}

/// Says what the program shows of a sensor, unless that is `expected`.
fn not_shown(
    name: &str,
    sensor: &SensorName,
    expected: &str,
    index: &SnapshotIndex<'_>,
) -> Option<String> {
    let mut sensors = program(name, index).into_iter().flat_map(|program| program.state.sensors());
    let found = sensors.find(|state| state.name == *sensor);
    let holds = match found {
        Some(state) => state.shows(expected),
        None => expected == "unknown",
    };
    if holds {
        return None;
    }
    let actual = found.map_or("unknown", SensorState::words);
    Some(format!("{} shows {} as {actual}", index.name(name), sensor.title()))
}

/// Says how far a counter has got, unless `count` of its numbers are acknowledged.
fn unpublished(name: &str, count: u64, index: &SnapshotIndex<'_>) -> Option<String> {
    let program = program(name, index);
    let name = index.name(name);
    let acknowledged = program.and_then(|program| program.state.shown.number(ACKNOWLEDGED));
    let acknowledged = acknowledged.unwrap_or_default();
    if acknowledged >= count {
        return None;
    }
    Some(format!("{name} has published only {acknowledged} (counting acknowledged numbers)"))
}

/// Says what the program received last, unless it has received this message. Without a `payload`,
/// any message on the topic counts.
fn not_received(
    name: &str,
    topic: &str,
    payload: Option<&str>,
    index: &SnapshotIndex<'_>,
) -> Option<String> {
    let program = program(name, index);
    let name = index.name(name);
    let mut received = program.iter().flat_map(|program| &program.state.shown.messages);
    let last = received.clone().next();
    let found = received.any(|message| {
        message.topic.as_str() == topic && payload.is_none_or(|payload| message.payload == payload)
    });
    if found {
        return None;
    }
    Some(match last {
        Some(last) => {
            format!("the last message that {name} received is {} = {:?}", last.topic, last.payload)
        }
        None => format!("{name} has received nothing"),
    })
}

/// Says what a tally has counted, unless that fits `counts`.
fn miscounted(name: &str, counts: &Counts, index: &SnapshotIndex<'_>) -> Option<String> {
    let program = program(name, index);
    let name = index.name(name);
    let Some(shown) = program.map(|program| &program.state.shown) else {
        return Some(format!("{name} has counted nothing yet"));
    };
    if !shown.subscribed {
        return Some(format!("{name} has not subscribed yet"));
    }
    let differs = |wanted: Option<u64>, count| wanted.is_some() && shown.number(count) != wanted;
    let is_below = |wanted: Option<u64>, count| shown.number(count) < wanted;
    let is_wrong = is_below(counts.received, RECEIVED)
        || is_below(counts.min_missing, MISSING)
        || differs(counts.missing, MISSING)
        || differs(counts.doubled, DOUBLED)
        || differs(counts.out_of_order, OUT_OF_ORDER);
    if !is_wrong {
        return None;
    }
    if shown.number(RECEIVED).unwrap_or_default() == 0 {
        return Some(format!("{name} has received no numbers"));
    }
    let counted = shown.counts.iter().map(|count| format!("{} {}", count.number, count.name));
    let counted = counted.collect::<Vec<_>>().join(", ");
    let details: String =
        shown.lines.iter().map(|line| format!("; {}", uncapitalized(&line.text))).collect();
    Some(format!("{name} has counted {counted}{details}"))
}

/// With a small first letter, for the middle of a sentence.
fn uncapitalized(text: &str) -> String {
    let mut letters = text.chars();
    letters.next().into_iter().flat_map(char::to_lowercase).chain(letters).collect()
}

/// Why the system is not quiet: the first message that is in flight, queued, or not sent yet.
pub(super) fn unsettled_reason(snapshot: &Snapshot) -> Option<String> {
    let under_way = snapshot.verdict.counts.under_way;
    if under_way > 0 {
        return Some(format!("{under_way} deliveries are in flight"));
    }
    for host in &snapshot.hosts {
        // A broker that does not run sends nothing more.
        let broker = host.broker().filter(|broker| broker.run.is_alive());
        let queued = broker.map_or(0, |broker| broker.counts.queued);
        if queued > 0 {
            let mut sessions = broker.iter().flat_map(|broker| &broker.sessions);
            let first = sessions.find(|session| session.queued > 0).map(|session| {
                let topic =
                    session.waiting.first().map(|waiting| format!(", first {}", waiting.topic));
                format!(" for {}{}", session.client, topic.unwrap_or_default())
            });
            let first = first.unwrap_or_default();
            return Some(format!(
                "{queued} messages are queued at the broker of {}{first}",
                host.name
            ));
        }
        for program in host.programs() {
            if let Some(sensor) = program.state.sensors().find(|sensor| sensor.unsent) {
                let name = &program.name;
                let title = sensor.name.title();
                return Some(format!("a click on {title} of {name} is not sent yet"));
            }
            // A program that does not run sends nothing more.
            let unsent = program.state.shown.unsent;
            if program.run == RunState::Running && unsent > 0 {
                return Some(format!("{unsent} numbers of {} are not sent yet", program.name));
            }
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use twinboard_messaging::program::ConnectionState;

    use super::*;
    use crate::world::fixtures::{
        bridge_mut, broker_mut, counting, dual_board, program_mut, set_count,
    };

    type Change = fn(&mut Snapshot);

    /// Checks why `condition` does not hold in [`dual_board`] after `change`.
    fn check(condition: &Condition, change: Change, expected: Option<&str>) {
        check_in(dual_board(), condition, change, expected);
    }

    fn check_in(
        mut snapshot: Snapshot,
        condition: &Condition,
        change: Change,
        expected: Option<&str>,
    ) {
        for host in 0..snapshot.hosts.len() {
            broker_mut(&mut snapshot, host).counts.queued = 0;
        }
        change(&mut snapshot);
        assert_eq!(unmet_reason(condition, &snapshot).as_deref(), expected, "{condition}");
    }

    fn display(snapshot: &mut Snapshot) -> &mut ProgramView {
        program_mut(snapshot, "global_display")
    }

    #[test]
    fn sensor_states() {
        let shows = |shown: &str| Condition::Shows {
            program: "global_display".into(),
            sensor: 2.into(),
            shown: shown.to_owned(),
        };
        check(&shows("ko"), |_| {}, None);
        check(&shows("ok"), |_| {}, Some("global_display shows sensor 2 as KO"));
        let forget: Change = |snapshot| display(snapshot).state.remote_sensors[1].state = None;
        check(&shows("unknown"), forget, None);
        check(&shows("ko"), forget, Some("global_display shows sensor 2 as unknown"));
    }

    #[test]
    fn connections() {
        let name = "global_display".to_owned();
        let cut = |snapshot: &mut Snapshot| {
            display(snapshot).state.connection = ConnectionState::default();
        };
        let stop: Change = |snapshot| display(snapshot).run = RunState::Stopped;
        check(&Condition::Online(name.clone()), |_| {}, None);
        check(&Condition::Online(name.clone()), cut, Some("global_display is not connected"));
        check(&Condition::Online(name.clone()), stop, Some("global_display is not connected"));
        check(&Condition::Offline(name.clone()), stop, None);
        let freeze: Change = |snapshot| display(snapshot).run = RunState::Frozen;
        check(&Condition::Online(name.clone()), freeze, None);
        check(&Condition::Offline(name), |_| {}, Some("global_display is connected"));
        let name = "bridge_to_broker1".to_owned();
        let disconnect: Change = |snapshot| bridge_mut(snapshot).state = BridgeState::Connecting;
        check(&Condition::Connected(name.clone()), |_| {}, None);
        check(
            &Condition::Connected(name.clone()),
            disconnect,
            Some("bridge_to_broker1 is not connected"),
        );
        let refuse: Change = |snapshot| {
            let until = Duration::ZERO;
            let reason = "it was refused".to_owned();
            bridge_mut(snapshot).state = BridgeState::Waiting { until, reason };
        };
        check(
            &Condition::Connected(name.clone()),
            refuse,
            Some("bridge_to_broker1 is not connected: it was refused"),
        );
        check(&Condition::Disconnected(name.clone()), disconnect, None);
        check(&Condition::Disconnected(name), |_| {}, Some("bridge_to_broker1 is connected"));
    }

    #[test]
    fn agreement_and_quiet() {
        check(&Condition::Agree, |_| {}, None);
        let differ: Change =
            |snapshot| display(snapshot).state.remote_sensors[0].state = Some(false);
        let why = "global_display shows sensor 1 as KO, card1_monitor shows it as OK";
        check(&Condition::Agree, differ, Some(why));
        let forget: Change = |snapshot| display(snapshot).state.remote_sensors[0].state = None;
        check(&Condition::Agree, forget, Some("global_display does not know sensor 1"));
        check(&Condition::Quiet, |_| {}, None);
        let wait: Change = |snapshot| broker_mut(snapshot, 1).counts.queued = 3;
        check(&Condition::Quiet, wait, Some("3 messages are queued at the broker of board2"));
        let dead: Change = |snapshot| {
            broker_mut(snapshot, 1).counts.queued = 3;
            broker_mut(snapshot, 1).run = RunState::Killed;
        };
        check(&Condition::Quiet, dead, None);
        let click = |snapshot: &mut Snapshot| {
            program_mut(snapshot, "card1_monitor").state.own_sensors[2].unsent = true;
        };
        let why = "a click on sensor 3 of card1_monitor is not sent yet";
        check(&Condition::Quiet, click, Some(why));
    }

    #[test]
    fn published_and_counted_messages() {
        let mut settled = counting();
        program_mut(&mut settled, "counter").state.shown.unsent = 0;
        let check = |condition: &Condition, change: Change, expected: Option<&str>| {
            check_in(settled.clone(), condition, change, expected);
        };
        let published = |count| Condition::Published { program: "counter".into(), count };
        check(&published(1_000), |_| {}, None);
        check(
            &published(1_001),
            |_| {},
            Some("counter has published only 1000 (counting acknowledged numbers)"),
        );
        let short: Change = |snapshot| {
            set_count(snapshot, "counter", "acknowledged", 3);
            program_mut(snapshot, "counter").state.shown.unsent = 997;
        };
        check(
            &published(4),
            short,
            Some("counter has published only 3 (counting acknowledged numbers)"),
        );
        check(&Condition::Quiet, |_| {}, None);
        check(&Condition::Quiet, short, Some("997 numbers of counter are not sent yet"));
        let asked: Change = |snapshot| program_mut(snapshot, "counter").state.shown.unsent = 7;
        check(&Condition::Quiet, asked, Some("7 numbers of counter are not sent yet"));
        let killed = |snapshot: &mut Snapshot| {
            program_mut(snapshot, "counter").state.shown.unsent = 3;
            program_mut(snapshot, "counter").run = RunState::Stopped;
        };
        check(&Condition::Quiet, killed, None);
        check(&Condition::Agree, |_| {}, None);

        let counted = |received, missing, doubled, out_of_order| {
            let counts = Counts { received, missing, min_missing: None, doubled, out_of_order };
            Condition::Counted { program: "tally".into(), counts }
        };
        let none = None;
        let exact = Some(0);
        check(&counted(Some(1_000), exact, exact, exact), |_| {}, None);
        check(&counted(Some(7), none, none, none), |_| {}, None);
        let why =
            |counts: &str| format!("tally has counted {counts}; run 00003f9a on count: 1 to 1,000");
        let so_far = why("1000 received, 0 missing, 0 doubled, 0 out of order");
        check(&counted(Some(1_001), none, none, none), |_| {}, Some(&so_far));
        check(&counted(none, Some(1), none, none), |_| {}, Some(&so_far));
        check(&counted(none, none, Some(1), none), |_| {}, Some(&so_far));
        check(&counted(none, none, none, Some(1)), |_| {}, Some(&so_far));
        let double: Change = |snapshot| set_count(snapshot, "tally", "doubled", 2);
        check(&counted(Some(9), exact, none, exact), double, None);
        let doubled = why("1000 received, 0 missing, 2 doubled, 0 out of order");
        check(&counted(none, none, exact, none), double, Some(&doubled));
        let unsubscribe: Change = |snapshot| {
            program_mut(snapshot, "tally").state.shown.subscribed = false;
        };
        check(&counted(exact, none, none, none), unsubscribe, Some("tally has not subscribed yet"));
    }
}
