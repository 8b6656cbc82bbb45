//! The second question of the judge: does the system work again after its faults are undone?
//!
//! Everything must connect, the queues must empty, retained messages must agree, and new messages
//! must arrive. What must hold is taken from `promises`, and what is the case from the brokers and
//! from `truth`.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use twinboard_configuration::system::HostName;
use twinboard_execution::world::sim::World;
use twinboard_messaging::broker::Broker;
use twinboard_messaging::broker::acl::Action as Access;
use twinboard_messaging::broker::status::{BridgeState, SessionStatus};
use twinboard_messaging::mqtt::{ClientId, Direction, Filter, Message, QoS, Topic};

use super::Run;
use super::claims::{Falsehood, ensure};
use super::promises::{Route, Subscriber, allows, broker_name, brokers_at, reach};
use super::schedule::Lab;

/// This is longer than any reconnection delay, and than two keep-alive intervals of a bridge.
const RECONNECT_WITHIN: Duration = Duration::from_secs(150);
const EMPTY_QUEUES_WITHIN: Duration = Duration::from_mins(1);
const PROBE_WITHIN: Duration = Duration::from_secs(10);
/// The time between two checks. A message that a broker has read within this time may still be on
/// its way, and does not count as missing.
pub(super) const LOOK_EVERY: Duration = Duration::from_secs(1);

/// Waits until everything that runs is connected, and has got what was queued for it.
pub(super) fn wait_until_healed(run: &mut Run) -> Result<(), Falsehood> {
    let snapshot = run.world.snapshot();
    let spares = snapshot.hosts.iter().filter(|host| !host.power);
    let switched_off: Vec<_> = spares.map(|host| host.name.clone()).collect();
    wait_for(run, RECONNECT_WITHIN, |run| check_connections(run, &switched_off))?;
    wait_for(run, EMPTY_QUEUES_WITHIN, check_queues)
}

/// Lets time pass until a check holds twice in a row. Returns its last failure if it does not.
fn wait_for(
    run: &mut Run,
    limit: Duration,
    check: impl Fn(&Run) -> Result<(), Falsehood>,
) -> Result<(), Falsehood> {
    let until = run.world.now() + limit;
    let mut has_held = false;
    loop {
        run.wait(LOOK_EVERY);
        match check(run) {
            Ok(()) if has_held => return Ok(()),
            Err(found) if run.world.now() >= until => return Err(found),
            result => has_held = result.is_ok(),
        }
    }
}

/// The machine that serves the clients of a broker, and the broker there.
pub(super) fn serving_broker<'a>(
    world: &'a World,
    name: &HostName,
) -> Option<(&'a HostName, &'a Broker)> {
    let system = world.system();
    let mut machines = system.brokers().map(|(_, host, _)| &host.name);
    machines.find_map(|machine| {
        let broker = world.machine(machine).0?;
        (broker_name(system, machine) == broker_name(system, name)).then_some((machine, broker))
    })
}

/// The session of a client that is connected to one of these brokers.
pub(super) fn connected_session(
    world: &World,
    brokers: &[HostName],
    client: &ClientId,
) -> Option<SessionStatus> {
    let running = brokers.iter().filter_map(|name| serving_broker(world, name));
    let mut sessions = running.flat_map(|(_, broker)| broker.status().sessions);
    sessions.find(|session| session.connected && session.client == *client)
}

/// Each link, bridge and program is connected, and has its subscriptions.
fn check_connections(run: &Run, switched_off: &[HostName]) -> Result<(), Falsehood> {
    let world = &run.world;
    let system = world.system();
    let subscribers = run.subscribers();
    ensure(!world.is_pair_apart(), "the standby does not get the state", ())?;
    for (_, host, own) in system.brokers().filter(|(_, host, _)| !switched_off.contains(&host.name))
    {
        let Some((machine, broker)) = serving_broker(world, &host.name) else {
            return ensure(false, "a broker serves no clients", &host.name);
        };
        if *machine != host.name {
            continue;
        }
        let bridges = own.bridges.iter().zip(&own.settings.bridges);
        for ((bridge, link), status) in bridges.zip(broker.status().bridges) {
            let remote = brokers_at(system, bridge.remote.as_ref().expect("it is in the system"));
            if remote.iter().all(|broker| switched_off.contains(broker)) {
                continue;
            }
            let is_up = matches!(status.state, BridgeState::Connected { .. });
            ensure(is_up, "a bridge is not connected", (&status.name, &status.state))?;
            let wanted = if own.settings.cluster.is_some() {
                filters_of_node(&subscribers, &host.name)
            } else {
                let rules = link.rules.iter().filter(|rule| rule.goes(Direction::In));
                rules.map(|rule| rule.remote_filter().clone()).collect()
            };
            check_session(world, &remote, &link.remote_clientid, &wanted)?;
        }
    }
    for Subscriber { client, brokers, filters, .. } in subscribers {
        let wanted: Vec<_> = filters.into_iter().map(|(filter, _)| filter).collect();
        check_session(world, &brokers, &client, &wanted)?;
    }
    Ok(())
}

/// What a node of a cluster must subscribe to at each other one.
fn filters_of_node(subscribers: &[Subscriber], node: &HostName) -> Vec<Filter> {
    let clients = subscribers.iter().filter(|subscriber| subscriber.brokers.contains(node));
    let subscriptions = clients.flat_map(|subscriber| &subscriber.filters);
    let retained = Filter::parse("$retained/#").expect("a filter");
    subscriptions.map(|(filter, _)| filter.clone()).chain([retained]).collect()
}

fn check_session(
    world: &World,
    brokers: &[HostName],
    client: &ClientId,
    wanted: &[Filter],
) -> Result<(), Falsehood> {
    let Some(session) = connected_session(world, brokers, client) else {
        return ensure(false, "a client is not connected", client);
    };
    for filter in wanted {
        let is_granted = session.subscriptions.iter().any(|(granted, _)| granted == filter);
        ensure(is_granted, "a subscription is missing", (client, filter))?;
    }
    Ok(())
}

/// No message stays in the queue of a connected client. A counter that goes on always has some new ones there.
fn check_queues(run: &Run) -> Result<(), Falsehood> {
    let on_its_way = LOOK_EVERY + run.truth.backlog_time();
    let is_new = |payload: &Bytes| run.truth.last_read(payload) + on_its_way > run.world.now();
    let stuck = run.truth.held.iter().find(|held| !held.is_offline && !is_new(&held.item.1));
    ensure(stuck.is_none(), "a queue does not empty", stuck)
}

/// Brokers that share a topic retain the same message, unless QoS 0 or a repeated packet explains the difference.
pub(super) fn check_retained(run: &Run, lab: &Lab) -> Result<(), Falsehood> {
    let system = &lab.system;
    let retained_at = |name: &HostName| {
        serving_broker(&run.world, name).map_or_default(|(_, broker)| broker.retained_messages())
    };
    let mut bridges = system.brokers().flat_map(|(.., broker)| &broker.settings.bridges);
    let has_peers = bridges.any(|bridge| bridge.peer);
    let verdict = run.world.verdict();
    let breaches = verdict.breaches.iter().map(|breach| breach.description.clone());
    let findings: Vec<_> = breaches.chain(verdict.notes.iter().map(ToString::to_string)).collect();
    for (_, host, _) in system.brokers() {
        let origin = broker_name(system, &host.name);
        for (topic, payload) in retained_at(&origin) {
            for (other, Route { topic: other_topic, .. }) in reach(system, &origin, &topic) {
                if serving_broker(&run.world, &other).is_none() {
                    continue; // It is a spare board.
                }
                let there = retained_at(&other).remove(&other_topic);
                // Behind a bridge that forwards in one direction, a message may have come from elsewhere.
                let is_one_way = !reach(system, &other, &other_topic).contains_key(&origin);
                let is_local = there.as_ref().is_some_and(|payload| {
                    run.truth.publications_of(payload).any(|it| {
                        let node = &it.node;
                        (*node == other && it.topic == other_topic)
                            || (system.brokers().any(|(_, host, _)| host.name == *node)
                                && !reach(system, node, &it.topic).contains_key(&origin))
                    })
                });
                let is_new = run.truth.last_read(&payload) + LOOK_EVERY > run.world.now();
                if there.as_ref() == Some(&payload) || is_one_way && is_local || is_new {
                    continue;
                }
                let details = (&topic, &origin, &payload, &other, &there);
                // Peers send each other retained messages with QoS 1, and keep the newest.
                let may_differ = run.truth.has_qos0(&payload)
                    || run.truth.has_repeats
                    || there.as_ref().is_some_and(|older| run.truth.was_read_again(&other, older));
                // Only the peer at which a message was published sends it, and that may have left.
                let is_orphan = system.brokers().any(|(_, host, _)| {
                    let mut payloads = there.iter().chain([&payload]);
                    serving_broker(&run.world, &host.name).is_none()
                        && payloads
                            .any(|payload| run.truth.was_published_at(&host.name, &topic, payload))
                });
                ensure(
                    if has_peers { is_orphan } else { may_differ },
                    "brokers retain different messages",
                    details,
                )?;
                let is_named =
                    findings.iter().any(|finding| finding.contains(&format!("retains {topic} = ")));
                ensure(is_named, "different retained messages are not named", details)?;
            }
        }
    }
    Ok(())
}

/// A new message with QoS 1 from each broker, on each topic, reaches each subscriber that the files promise it to.
pub(super) fn probe(run: &mut Run, lab: &Lab) -> Result<(), Falsehood> {
    let system = &lab.system;
    let subscribers = run.subscribers();
    let link = lab.link();
    let topics: BTreeSet<_> = lab.topics.iter().collect();
    let mut expected = Vec::new();
    for machine in run.truth.serving.clone() {
        let mut messages = Vec::new();
        for topic in &topics {
            let topic = Topic::parse(topic).expect("a topic");
            if !allows(system, &machine, link.username.as_deref(), Access::Write, &topic) {
                continue;
            }
            let payload = Bytes::from(format!("probe at {machine} on {topic}"));
            let reached = reach(system, &machine, &topic);
            for subscriber in &subscribers {
                if subscriber.promised_qos(system, &reached).is_some() {
                    expected.push((subscriber.client.clone(), payload.clone()));
                }
            }
            messages.push(Message::new(topic, payload, QoS::AtLeastOnce, false));
        }
        run.world.publish_from_outside(&machine, link.clone(), messages);
    }
    ensure(!expected.is_empty(), "no probe is promised to anybody", ())?;
    wait_for(run, PROBE_WITHIN, |run| {
        let missing = expected.iter().find(|item| !run.truth.clients.got.contains_key(item));
        ensure(missing.is_none(), "a new message does not arrive", missing)
    })
}
