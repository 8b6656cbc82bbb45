//! The second question of the judge, a randomized test: does the system work again after its
//! faults?
//!
//! `repair` ends all faults. Then each loss must be explained, retained messages must agree, and
//! new messages must arrive (`probe`). What must hold is taken from `promises`, and what is the
//! case from the brokers and from `truth`. The ledger and its verdict, the product's own account of
//! the messages, only say what they have counted and explained.
//!
//! `promises` computes from the config files who must get what, and `truth` records what has really
//! arrived, by client id and payload. A `Run` is the simulated world with these records, and a
//! `Lab` is the system under test. The text in each `ensure` describes the failure.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::Run;
use super::claims::{Falsehood, ensure};
use super::promises::{allows, broker_name, brokers_at, brokers_of, promised_qos, reach};
use super::schedule::Lab;
use super::truth::Publication;
use crate::broker::Broker;
use crate::broker::acl::Action as Access;
use crate::broker::status::{BridgeState, SessionStatus};
use crate::cable::CableCommand;
use crate::mqtt::{ClientId, Direction, Filter, Message, QoS, Topic};
use crate::program::Link;
use crate::system::{Action, CableName, Command, HostName, NodeName, Program, System};
use crate::verdict::Cause;
use crate::world::sim::World;
use crate::world::snapshot::RunState;

/// This is longer than any reconnection delay, and than two keep-alive intervals of a bridge.
const RECONNECT_WITHIN: Duration = Duration::from_secs(150);
const EMPTY_QUEUES_WITHIN: Duration = Duration::from_mins(1);
const PROBE_WITHIN: Duration = Duration::from_secs(10);
/// The time between two checks. A message that a broker has read within this time may still be on
/// its way, and does not count as missing.
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// Ends all faults, starts all boards, also the spare ones, and waits until everything is connected.
pub(super) fn repair(run: &mut Run, lab: &Lab) -> Result<(), Falsehood> {
    let world = &mut run.world;
    let snapshot = world.snapshot();
    for cable in &lab.cables {
        world.execute(Command::Cable { cable: CableName::new(cable), command: CableCommand::Mend });
    }
    for host in &snapshot.hosts {
        if host.disk.is_some() {
            world.execute(Command::Disk { board: host.name.clone(), fault: None });
        }
        world.execute(Command::Power { board: host.name.clone(), on: true });
        for node in host.nodes.iter().filter(|node| !node.is_of_console()) {
            let action = if *node.run() == RunState::Frozen { Action::Thaw } else { Action::Start };
            world.execute(Command::Node { node: node.name().clone(), action });
        }
    }
    for bridge in lab.system.brokers().flat_map(|(.., broker)| &broker.bridges) {
        world.execute(Command::Bridge { bridge: bridge.name.clone(), action: Action::Start });
    }
    // MQTT repeats a dropped packet only on a new connection. A script ends in the same way.
    world.run_until(world.now() + LOOK_EVERY);
    world.execute(Command::Reconnect);
    wait_for(run, RECONNECT_WITHIN, |run| check_connections(&run.world, &lab.system))?;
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
        run.world.run_until(run.world.now() + LOOK_EVERY);
        run.truth.look(&mut run.world);
        match check(run) {
            Ok(()) if has_held => return Ok(()),
            Err(found) if run.world.now() >= until => return Err(found),
            result => has_held = result.is_ok(),
        }
    }
}

/// The machine that serves the clients of a broker, and the broker there.
fn serving_broker<'a>(world: &'a World, name: &HostName) -> Option<(&'a HostName, &'a Broker)> {
    let system = world.system();
    let mut machines = system.brokers().map(|(_, host, _)| &host.name);
    machines.find_map(|machine| {
        let broker = world.machine(machine).0?;
        (broker_name(system, machine) == broker_name(system, name)).then_some((machine, broker))
    })
}

/// The session of a client that is connected to one of these brokers.
fn connected_session(
    world: &World,
    brokers: &[HostName],
    client: &ClientId,
) -> Option<SessionStatus> {
    let running = brokers.iter().filter_map(|name| serving_broker(world, name));
    let mut sessions = running.flat_map(|(_, broker)| broker.status().sessions);
    sessions.find(|session| session.connected && session.client == *client)
}

/// Each link, bridge and program is connected, and has its subscriptions.
fn check_connections(world: &World, system: &System) -> Result<(), Falsehood> {
    ensure(!world.is_pair_apart(), "the standby does not get the state", ())?;
    for (_, host, settings) in system.brokers() {
        let Some((machine, broker)) = serving_broker(world, &host.name) else {
            return ensure(false, "a broker serves no clients", &host.name);
        };
        if *machine != host.name {
            continue;
        }
        for status in broker.status().bridges {
            let is_up = matches!(status.state, BridgeState::Connected { .. });
            ensure(is_up, "a bridge is not connected", (&status.name, &status.state))?;
        }
        for (bridge, link) in settings.bridges.iter().zip(&settings.settings.bridges) {
            let remote = brokers_at(system, bridge.remote.as_ref().expect("it is in the system"));
            let wanted = if settings.settings.cluster.is_some() {
                filters_of_node(system, &host.name)
            } else {
                let rules = link.rules.iter().filter(|rule| rule.goes(Direction::In));
                rules.map(|rule| rule.remote_filter().clone()).collect()
            };
            check_session(world, &remote, &link.remote_clientid, &wanted)?;
        }
    }
    for (.., program) in system.programs().filter(|(.., program)| !program.link.http) {
        let facts = &program.setup.facts;
        let wanted: Vec<_> = facts.subscribes.iter().map(|(filter, _)| filter.clone()).collect();
        check_session(world, &brokers_of(system, program), &facts.session.client_id, &wanted)?;
    }
    Ok(())
}

/// What a node of a cluster must subscribe to at each other one.
fn filters_of_node(system: &System, node: &HostName) -> Vec<Filter> {
    let programs = system.programs().map(|(.., program)| program);
    let clients = programs.filter(|program| brokers_of(system, program).contains(node));
    let subscriptions = clients.flat_map(|program| &program.setup.facts.subscribes);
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
    let is_new = |payload: &Bytes| run.truth.last_read(payload) + LOOK_EVERY > run.world.now();
    let stuck = run.truth.held.iter().find(|held| !held.is_offline && !is_new(&held.item.1));
    ensure(stuck.is_none(), "a queue does not empty", stuck)
}

/// The persistent sessions of programs that are connected now. They must get what is published from now on.
pub(super) fn lasting_subscribers(world: &World) -> BTreeSet<NodeName> {
    let system = world.system();
    let lasting = system.programs().filter(|(.., program)| {
        let options = &program.setup.facts.session;
        let session = connected_session(world, &brokers_of(system, program), &options.client_id);
        !options.clean_session && session.is_some_and(|session| !session.subscriptions.is_empty())
    });
    lasting.map(|(_, name, _)| name.clone()).collect()
}

/// Each acknowledged message has arrived, or the verdict explains why not. It must count a loss or the receiver's lost session
/// and name a cause, or name a bridge without a subscription. Losses are not matched message by message.
pub(super) fn check_losses(run: &Run, lab: &Lab) -> Result<(), Falsehood> {
    let counts = run.world.verdict().counts;
    let diagnoses = run.world.ledger().diagnoses();
    let causes: Vec<_> = diagnoses.iter().map(|diagnosis| diagnosis.cause).collect();
    let has_cause = causes.iter().any(|cause| cause.is_of_broker());
    let broken = counts.lost + counts.forgot + counts.doubled + counts.reordered;
    ensure(broken == 0 || has_cause, "a broken promise has no cause", counts)?;
    for cause in &causes {
        ensure(run.truth.may_have_happened(*cause), "a false cause", &diagnoses)?;
    }
    for publication in run.truth.acknowledged_publications() {
        for client in missing_receivers(run, lab, publication) {
            // A client whose session was lost also misses what comes until it has subscribed again.
            let mut forgotten = run.world.ledger().anomalies().forgotten_sessions.kept.iter();
            let has_lost_session = forgotten.any(|anomaly| anomaly.session.client == *client);
            let is_counted = (counts.lost > 0 || has_lost_session) && has_cause;
            let is_named = causes.contains(&Cause::NotSubscribed);
            let kind = "an acknowledged message is missing without a word";
            ensure(is_counted || is_named, kind, (client, publication))?;
        }
    }
    Ok(())
}

/// The programs that were promised a message, and have not got it.
fn missing_receivers<'a>(run: &Run, lab: &'a Lab, publication: &Publication) -> Vec<&'a ClientId> {
    let system = &lab.system;
    let origin = &brokers_at(system, &NodeName::new(publication.node.as_str()))[0];
    let user = publication.user.as_deref();
    // With MQTT 3.1.1, a broker also acknowledges what its ACL forbids.
    if !allows(system, origin, user, Access::Write, &publication.topic) {
        return Vec::new();
    }
    // A subscription that is made later gets only the newest retained message.
    if run.truth.retained.contains(&publication.payload) {
        let retained =
            serving_broker(&run.world, origin).map(|(_, broker)| broker.retained_messages());
        let newest = retained.unwrap_or_default().remove(&publication.topic);
        if newest.is_some_and(|newest| newest != publication.payload) {
            return Vec::new();
        }
    }
    let reached = reach(system, origin, &publication.topic);
    let mut missing = Vec::new();
    for (_, name, program) in system.programs() {
        let client = &program.setup.facts.session.client_id;
        let item = (client.clone(), publication.payload.clone());
        if run.subscribers.contains(name)
            && promised_qos(system, program, &reached) > Some(QoS::AtMostOnce)
            && !run.truth.was_ended_by_step(client)
            && !run.truth.has_ever_received(&item)
            && run.truth.last_read(&item.1) + LOOK_EVERY < run.world.now()
        {
            missing.push(client);
        }
    }
    missing
}

/// Brokers that share a topic retain the same message, unless QoS 0 or a repeated packet explains the difference.
pub(super) fn check_retained(run: &Run, lab: &Lab) -> Result<(), Falsehood> {
    let system = &lab.system;
    let retained_at = |name: &HostName| {
        serving_broker(&run.world, name)
            .map(|(_, broker)| broker.retained_messages())
            .unwrap_or_default()
    };
    let mut bridges = system.brokers().flat_map(|(.., broker)| &broker.settings.bridges);
    let has_peers = bridges.any(|bridge| bridge.peer);
    let verdict = run.world.verdict();
    let breaches = verdict.breaches.iter().map(|breach| &breach.description);
    let findings: Vec<_> = breaches.chain(&verdict.notes).collect();
    for (_, host, _) in system.brokers() {
        let origin = broker_name(system, &host.name);
        for (topic, payload) in retained_at(&origin) {
            for (other, other_topic) in reach(system, &origin, &topic) {
                let there = retained_at(&other).remove(&other_topic);
                // Behind a bridge that forwards in one direction, a client may have published a message of its own.
                let is_one_way = !reach(system, &other, &other_topic).contains_key(&origin);
                let is_local = there.as_ref().is_some_and(|payload| {
                    run.truth.was_published_at(&other, &other_topic, payload)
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
                ensure(may_differ && !has_peers, "brokers retain different messages", details)?;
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
    // This system has the clients of the console, too.
    let system = Arc::clone(run.world.system());
    let subscribers: Vec<&Program> = system
        .programs()
        .map(|(.., program)| program)
        .filter(|program| is_listening(&run.world, program))
        .collect();
    let (username, password) = lab.login().unzip();
    let link = Link {
        username: username.map(str::to_owned),
        password: password.map(str::to_owned),
        ..Link::default()
    };
    let topics: BTreeSet<_> = lab.topics.iter().collect();
    let mut expected = Vec::new();
    for machine in run.truth.serving.clone() {
        let mut messages = Vec::new();
        for topic in &topics {
            let topic = Topic::parse(topic).expect("a topic");
            if !allows(&system, &machine, username, Access::Write, &topic) {
                continue;
            }
            let payload = Bytes::from(format!("probe at {machine} on {topic}"));
            let reached = reach(&system, &machine, &topic);
            for program in &subscribers {
                if promised_qos(&system, program, &reached).is_some() {
                    expected.push((program.setup.facts.session.client_id.clone(), payload.clone()));
                }
            }
            messages.push(Message::new(topic, payload, QoS::AtLeastOnce, false));
        }
        run.world.publish_from_outside(&machine, link.clone(), messages);
    }
    ensure(!expected.is_empty(), "no probe is promised to anybody", ())?;
    wait_for(run, PROBE_WITHIN, |run| {
        let missing = expected.iter().find(|item| !run.truth.has_ever_received(item));
        ensure(missing.is_none(), "a new message does not arrive", missing)
    })
}

/// Whether a program is connected and stays so. A `mosquitto_sub` with `-C` ends after its first messages.
fn is_listening(world: &World, program: &Program) -> bool {
    let client = &program.setup.facts.session.client_id;
    let may_end = program.setup.line().is_some_and(|line| line.text.contains(" -C "));
    !may_end && connected_session(world, &brokers_of(world.system(), program), client).is_some()
}
