//! Chooses the lines that the real machines need so that their bridges lose no QoS 2 messages.
//!
//! An added broker that receives QoS 2 over a bridge gets [`NO_LIMIT`], unless it sets that option
//! itself, has a bridge with MQTT 5, or sends QoS 2 to a broker that keeps its limit. A bridge to a
//! broker without that line keeps its state local instead, unless it has an option for
//! notifications, or a program at that broker reads its state.

use std::collections::BTreeSet;

use twinboard_messaging::broker::BridgeSettings;
use twinboard_messaging::mqtt::Direction;

use super::Machine;
use crate::conf::advice::inflight::{self, Limit, NO_LIMIT};

/// The boards and bridges that get a line, by their names.
#[derive(Default)]
pub(super) struct Cures<'a> {
    /// They get [`NO_LIMIT`].
    pub lifted: BTreeSet<&'a str>,
    /// The bridges whose remote broker cannot get that, each after its board. They do not send their state.
    pub with_local_state: BTreeSet<(&'a str, &'a str)>,
}

impl<'a> Cures<'a> {
    pub(super) fn of(machines: &'a [Machine<'a>]) -> Self {
        let mut all = Vec::new();
        for (index, machine) in machines.iter().enumerate() {
            for (bridge, lines) in
                machine.config.settings.bridges.iter().zip(&machine.config.lines.bridges)
            {
                let has_chosen_state =
                    lines.options.keys().any(|option| option.starts_with("notification"));
                for address in &bridge.addresses {
                    let remote = machines.iter().position(|other| other.is_at(address));
                    let keeps_state = has_chosen_state
                        || remote.is_some_and(|remote| reads_state(&machines[remote], bridge));
                    let names = (machine.board.name.as_str(), bridge.name.as_str());
                    all.extend(
                        inflight::flows(bridge, index, remote)
                            .map(|flow| (flow, names, keeps_state)),
                    );
                }
            }
        }
        let flows: Vec<_> = all.iter().map(|(flow, ..)| *flow).collect();
        let mut limits: Vec<_> = machines.iter().map(limit).collect();
        let mut cures = Self::default();
        for (flow, names, keeps_state) in all {
            if let Some(brokers) =
                inflight::brokers_to_lift(vec![flow.receiver], &flows, |at| limits[at], usize::MAX)
            {
                for broker in brokers {
                    limits[broker] = Limit::Lifted;
                    cures.lifted.insert(&machines[broker].board.name);
                }
            } else if flow.direction == Direction::Out && !keeps_state {
                cures.with_local_state.insert(names);
            }
        }
        cures
    }
}

/// Only a new file gets the line, and only if the user has not written another limit.
fn limit(machine: &Machine<'_>) -> Limit {
    let is_new = machine.original.is_none() && machine.belongs_to_user();
    Limit::of(
        &machine.config.settings,
        is_new && !machine.config.lines.options.contains_key(NO_LIMIT.option),
    )
}

fn reads_state(machine: &Machine<'_>, bridge: &BridgeSettings) -> bool {
    let subscriptions =
        machine.board.programs.iter().flat_map(|program| &program.setup.facts.subscribes);
    inflight::is_state_read(bridge, subscriptions.map(|(filter, _)| filter))
}
