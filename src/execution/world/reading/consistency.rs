//! Adds the breaches to the verdict that packets alone cannot show: programs that display something
//! wrong. It compares the programs in a snapshot with each other, and with the ledger. The state
//! `true` of a sensor is OK.

use std::collections::BTreeMap;

use twinboard_configuration::conf::scenario::BreachKind;
use twinboard_configuration::system::name::NodeName;
use twinboard_messaging::program::{ConnectionState, Origin, ProgramState, SensorName};

use super::truth::disagreements;
use crate::verdict::ledger::{Ledger, Transit};
use crate::verdict::{Breach, LOST_AFTER, MAX_PER_KIND};
use crate::world::condition::unsettled_reason;
use crate::world::snapshot::{BridgeState, BrokerView, NodeView, RunState, Snapshot};

/// For this time after a sensor has changed, its message may exist although no packet shows it.
const ON_ITS_WAY: std::time::Duration = std::time::Duration::from_millis(10);

/// Finds programs that show different states of a sensor although all nodes are connected and
/// nothing is under way, false acknowledgements, and lost sensor states.
pub fn check_programs(ledger: &Ledger, snapshot: &Snapshot) -> Vec<Breach> {
    let mut breaches = Vec::new();
    // An unknown sensor is not a breach: its board may not be part of the scenario.
    if is_at_rest(snapshot) {
        let mut differences = disagreements(snapshot, false, |id| format!("`{id}`"));
        if let Some(first) = differences.first_mut()
            && !may_keep_message_back(ledger, snapshot)
        {
            first.insert_str(0, "everything is connected and no message is in flight, but ");
            let described = differences.into_iter().take(MAX_PER_KIND);
            breaches.extend(described.map(|text| Breach::without_entries(BreachKind::Shows, text)));
        }
    }
    let states = snapshot.programs().map(|(_, program)| (&program.name, &program.state));
    breaches.extend(false_claims(ledger, states));
    breaches.extend(lost_sensor_states(ledger, snapshot));
    breaches
}

/// Whether a fault may keep a message back. The verdict does not count one with QoS 0 as in flight,
/// nor one that has not reached its first broker.
fn may_keep_message_back(ledger: &Ledger, snapshot: &Snapshot) -> bool {
    let holds_packets = snapshot.cables.iter().any(|cable| !cable.held.is_empty());
    Transit::of(ledger, holds_packets).is_any_connection_held_up()
}

/// Whether all nodes run and are connected, and no message waits.
pub fn is_at_rest(snapshot: &Snapshot) -> bool {
    let mut nodes = snapshot.hosts.iter().flat_map(|host| &host.nodes);
    let mut readings =
        snapshot.lab.history.readings.iter().filter_map(|reading| reading.state.origin);
    nodes.all(|node| {
        node.is_of_console() || (*node.run() == RunState::Running && is_settled(node, snapshot))
    }) && readings.all(|(_, at)| at + ON_ITS_WAY <= snapshot.now)
        && unsettled_reason(snapshot).is_none()
}

/// Whether all bridges of a broker are connected, or a program is connected, has its fence back, and
/// none of its sensors has changed just now.
fn is_settled(node: &NodeView, snapshot: &Snapshot) -> bool {
    match node {
        NodeView::Broker(broker) => {
            let mut bridges = broker.bridges.iter();
            bridges.all(|bridge| matches!(bridge.state, BridgeState::Connected { .. }))
        }
        NodeView::Program(program) => {
            let ConnectionState::Online { since, .. } = program.state.connection else {
                return false;
            };
            // A fence is a message, so it can be lost, for example to an ACL.
            let is_fence_under_way =
                program.state.awaits_fence && snapshot.now < since + LOST_AFTER;
            let mut changes = program.state.own_sensors.iter().filter_map(|sensor| sensor.origin);
            !is_fence_under_way && changes.all(|(_, at)| at + ON_ITS_WAY <= snapshot.now)
        }
        NodeView::Balancer(_) => true,
    }
}

/// Finds sensors that started as OK by default, although their program had published KO before and
/// a persistent broker had acknowledged it.
fn lost_sensor_states(ledger: &Ledger, snapshot: &Snapshot) -> Vec<Breach> {
    let mut breaches = Vec::new();
    let mut sensors = snapshot.programs().flat_map(|(_, program)| &program.state.own_sensors);
    if !sensors.any(|sensor| matches!(sensor.origin, Some((Origin::Assumed, _)))) {
        return breaches;
    }
    let keeps_state = |broker: &BrokerView| broker.persistent && broker.reports_status;
    // The acknowledged retained messages, by their broker and their publisher's client id.
    let mut retained: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for message in ledger.messages().filter(|message| message.retain && message.promised) {
        let publisher = (message.broker.as_board(), message.publisher.client.as_str());
        retained.entry(publisher).or_default().push(message);
    }
    for board in snapshot.hosts.iter().filter(|host| host.broker().is_some_and(keeps_state)) {
        for program in board.programs() {
            for sensor in &program.state.own_sensors {
                let Some((Origin::Assumed, at)) = sensor.origin else { continue };
                // A setting or a deletion explains the loss, so the program is not to blame.
                if super::lost_states::why_not_retained(snapshot, program, sensor, at).is_some() {
                    continue;
                }
                let key = program.setup.sensors.get(sensor.place).map(|sensor| sensor.key.clone());
                let key = key.unwrap_or_else(|| format!("sensor_{}", sensor.name));
                // The last state that the program had published before it took the default at `at`.
                let published = retained.get(&(Some(&board.name), program.name.as_str()));
                let published = published
                    .into_iter()
                    .flatten()
                    .filter(|message| message.incoming_packets.iter().all(|entry| entry.at < at));
                // A message without the sensor is from a time when it was removed.
                let mut published = published.filter(|message| {
                    Some(&message.topic) == sensor.topic.as_ref()
                        || switch_in(&message.payload, &key, &sensor.name).is_some()
                });
                let last = published
                    .next_back()
                    .and_then(|message| switch_in(&message.payload, &key, &sensor.name));
                let name = &program.name;
                let title = sensor.name.title();
                if last == Some(false) {
                    let description = format!(
                        "`{name}` showed {title} as OK after its start, although it had \
                         published KO before, and `{}` had acknowledged that",
                        board.name,
                    );
                    breaches.push(Breach::without_entries(BreachKind::Shows, description));
                }
            }
        }
    }
    breaches
}

/// Finds counters that report more acknowledgements than arrived. This is a breach at any time.
pub fn false_claims<'a>(
    ledger: &Ledger,
    states: impl IntoIterator<Item = (&'a NodeName, &'a ProgramState)>,
) -> Vec<Breach> {
    let mut breaches = Vec::new();
    for (name, state) in states {
        let Some(claimed) = state.shown.answered else { continue };
        let arrived = ledger.anomalies().answered.get(name).copied().unwrap_or_default();
        if claimed > arrived {
            let description = format!(
                "`{name}` counts {claimed} messages as acknowledged, but only {arrived} acknowledgements arrived"
            );
            breaches.push(Breach::without_entries(BreachKind::Claims, description));
        }
    }
    breaches
}

/// Whether a JSON payload such as `{"sensor_2": false}` has a sensor as OK or as KO.
fn switch_in(payload: &[u8], key: &str, sensor: &SensorName) -> Option<bool> {
    let values: serde_json::Value = serde_json::from_slice(payload).ok()?;
    values.get(key).or_else(|| values.get(sensor.as_str()))?.as_bool()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::world::fixtures::{broker_mut, dual_board, program_mut};

    #[test]
    fn a_program_is_compared_when_its_fence_is_back_or_lost() {
        for (connected_at, awaits_fence, breaches) in [(59, true, 0), (59, false, 1), (58, true, 1)]
        {
            let mut snapshot = dual_board();
            for host in 0..snapshot.hosts.len() {
                broker_mut(&mut snapshot, host).counts.queued = 0;
            }
            let state = &mut program_mut(&mut snapshot, "card2_monitor").state;
            state.connection = ConnectionState::Online {
                since: Duration::from_secs(connected_at),
                session_present: true,
            };
            state.awaits_fence = awaits_fence;
            state.remote_sensors[0].state = None;
            assert_eq!(
                check_programs(&Ledger::default(), &snapshot).len(),
                breaches,
                "{connected_at}"
            );
        }
    }
}
