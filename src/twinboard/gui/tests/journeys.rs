//! Tests that all views agree on what became of each message, after random commands and faults. The
//! journeys must add up to the counts of the verdict, and have the same packets in every view.

use std::collections::BTreeMap;
use std::sync::Arc;

use ::time::UtcOffset;
use twinboard_configuration::conf::builtin;
use twinboard_configuration::system::System;
use twinboard_configuration::system::command::to_command;
use twinboard_execution::report::message_path;
use twinboard_execution::run::explore::schedule;
use twinboard_execution::run::story::{Fate, Subject};
use twinboard_execution::trace::Event;
use twinboard_execution::verdict::journey::{Hop, HopState, Journey, Loss, Origin};
use twinboard_execution::verdict::ledger::Ledger;
use twinboard_execution::world::fixtures::doors;
use twinboard_execution::world::sim::World;

use super::*;
use crate::gui::panels::ladder::message::MessagePackets;

const SEEDS: u64 = 3;
const SNAPSHOTS_PER_RUN: usize = 4;
/// This many journeys of a snapshot are compared with the views, which read the trace.
const JOURNEYS_TO_VIEW: usize = 15;

#[test]
fn all_views_have_the_same_journeys_and_these_add_up() {
    let folders = builtin::NAMES.iter().map(|name| Folder::builtin(name).expect("built in"));
    // How often each variant of `HopState` occurs, to prove that the schedules are varied.
    let mut seen = BTreeMap::new();
    // In the system `doors`, all payloads are `true` or `false`, so different messages look alike.
    for folder in folders.chain(["topic # out 1", "topic # out 0"].map(doors)) {
        let system = Arc::new(
            System::build(&folder.name, folder.open("host").expect("a scenario"))
                .expect("a system"),
        );
        for seed in 1..=SEEDS {
            let mut world = World::new(Arc::clone(&system), seed).expect("a world");
            let steps = schedule(&system, seed);
            for part in steps.chunks(steps.len().div_ceil(SNAPSHOTS_PER_RUN)) {
                for step in part.iter().filter(|step| !step.action.is_wait()) {
                    world.run_until(step.at.unwrap_or_default());
                    world.execute(to_command(&step.action));
                }
                let snapshot = world.snapshot();
                let context = format!("{}, seed {seed}", system.title);
                let all = &snapshot.lab.journeys;
                let journeys: Vec<_> =
                    all.since(0).filter_map(|beginning| all.get(beginning.key)).collect();
                assert_counts(&snapshot, &journeys, &context);
                assert_packets(&snapshot, &journeys, &context);
                assert_views(&snapshot, world.ledger(), &journeys, &context);
                for hop in journeys.iter().flat_map(|journey| &journey.hops) {
                    let state = format!("{:?}", hop.state);
                    let variant = state.split(['(', ' ']).next().map(str::to_owned);
                    *seen.entry(variant).or_insert(0) += 1;
                }
            }
        }
    }
    assert!(seen.len() >= 7, "the schedules reach too few states: {seen:?}");
}

/// Counts the visits and the hops by their states, and compares the sums with the verdict.
fn assert_counts(snapshot: &Snapshot, journeys: &[Journey], context: &str) {
    let [mut published, mut bridged, mut delivered, mut waiting, mut lost, mut dropped, mut open] =
        [0_u64; 7];
    for (journey, (index, visit)) in journeys
        .iter()
        .flat_map(|journey| journey.visits.iter().enumerate().map(move |visit| (journey, visit)))
    {
        let Some(message) = &visit.message else { continue };
        // A message is bridged if the hop that brought it began at another broker.
        let is_bridged = visit.hop.is_some_and(|hop| journey.hops[hop].visit.is_some());
        *if is_bridged { &mut bridged } else { &mut published } += 1;
        if journey.hops_from(index).any(|hop| matches!(hop.state, HopState::Refused(_))) {
            continue;
        }
        for (delivery, hop) in message.deliveries.iter().zip(journey.hops_from(index)) {
            // The broker must deliver it to this subscriber, and has acknowledged it to the sender.
            let is_promised = delivery.owed && message.promised;
            match &hop.state {
                HopState::Delivered => delivered += 1,
                HopState::Dropped(_)
                    if is_promised || delivery.owed && !delivery.progress.is_open() =>
                {
                    dropped += 1;
                }
                _ if !is_promised => {}
                HopState::Queued => waiting += 1,
                HopState::Lost(
                    Loss::Owed | Loss::QueueGone | Loss::SessionLost | Loss::SetAside,
                ) => lost += 1,
                _ => open += u64::from(delivery.progress.is_open()),
            }
        }
    }
    let counts = snapshot.verdict.counts;
    assert_eq!(
        [published, bridged, delivered, lost, dropped, waiting + open],
        [
            counts.published,
            counts.bridged,
            counts.delivered,
            counts.lost,
            counts.dropped,
            counts.waiting + counts.under_way + counts.stalled
        ],
        "{context}"
    );
    assert!(waiting <= counts.waiting, "{context}");
}

/// Each message that has passed a cable is in exactly one hop, and that is one of its own journey.
fn assert_packets(snapshot: &Snapshot, journeys: &[Journey], context: &str) {
    // The journey of each PUBLISH, by the number of its entry in the trace.
    let mut owners = BTreeMap::new();
    for journey in journeys {
        for (entry, packet) in journey.hops.iter().flat_map(Hop::publishes) {
            assert_eq!(
                packet.publish().map(|publish| &publish.payload),
                Some(&journey.payload),
                "{context}"
            );
            assert_eq!(owners.insert(entry.number, journey.key), None, "{context}: {entry:?}");
        }
    }
    for entry in snapshot.entries.iter() {
        let key = snapshot.lab.journeys.key_of(entry);
        if let Event::Packet(packet) = &entry.event
            && packet.message().is_some()
            && (key.is_some() || packet.outcome.arrived())
        {
            assert!(
                key.is_some() && key == owners.get(&entry.number).copied(),
                "{context}: {entry:?}"
            );
        }
    }
}

/// The *Packets* tab, the printed path and the fate of a last message agree with the journeys.
fn assert_views(snapshot: &Snapshot, ledger: &Ledger, journeys: &[Journey], context: &str) {
    // The views get their journeys from the follower.
    let follower = snapshot.follower();
    let publish_entries = |journey: &Journey| {
        journey
            .hops
            .iter()
            .flat_map(Hop::publishes)
            .map(|(entry, _)| entry.number)
            .collect::<Vec<_>>()
    };
    let cx = crate::gui::fixtures::context(snapshot);
    for journey in journeys.iter().rev().step_by(1 + journeys.len() / JOURNEYS_TO_VIEW) {
        let publishes = publish_entries(journey);
        assert_eq!(
            follower.journey(journey.key).as_ref().map(publish_entries).as_ref(),
            Some(&publishes),
            "{context}"
        );
        // Selecting the last PUBLISH in *Packets* must mark exactly those of the journey.
        let Some(selected) = publishes.last().and_then(|last| MessagePackets::find(&cx, *last))
        else {
            continue;
        };
        let is_marked = |number: &u64| {
            let Some(entry) = snapshot.entries.get(*number) else { return false };
            let Event::Packet(packet) = &entry.event else { return false };
            selected.contains(*number) && packet.publish().is_some()
        };
        let marked = (journey.key.0..=snapshot.entries.last_number()).filter(is_marked).count();
        assert!(
            marked == publishes.len() && publishes.iter().all(is_marked),
            "{context}: {journey:?}"
        );
        if let (Origin::Client(_), Some(message)) =
            (&journey.origin, journey.visits.first().and_then(|visit| visit.message.as_ref()))
        {
            let path = message_path::text(ledger, message.key, UtcOffset::UTC).expect("a path");
            assert_eq!(path.matches(": PUBLISH ").count(), publishes.len(), "{context}: {path}");
        }
    }
    // The fate of a program's last message is the state of one of its hops.
    for (_, program) in snapshot.programs() {
        let Some(fate) = Fate::of(&follower, &[], &Subject::Message(program.name.clone())) else {
            continue;
        };
        let journey = fate.journey.and_then(|key| follower.journey(key)).expect("a journey");
        assert!(
            fate.state.is_none_or(|state| journey.hops.iter().any(|hop| hop.state == state)),
            "{context}: {journey:?}"
        );
    }
}
