//! Records what brokers, programs and cables report to the live world ([`World::record_report`]),
//! and makes its snapshots ([`World::snapshot`]).
//!
//! For a snapshot, it asks each node for its state, renews the verdict if that is due, and adds
//! what only a live world has, such as real ports and the output of the user's programs.

use std::net::SocketAddr;
use std::time::Duration;

use twinboard_configuration::conf::rumqttd::WITH_JOURNAL;
use twinboard_configuration::system::DiskFault;
use twinboard_configuration::system::{Broker, HostName, NodeIndex, Role};
use twinboard_messaging::broker::Input;
use twinboard_messaging::broker::status::Status;
use twinboard_messaging::mqtt::ClientId;
use twinboard_messaging::mqtt::QoS;
use twinboard_messaging::mqtt::heartbeat_topic::is_heartbeat;
use twinboard_messaging::net::{CableEvent, CableEventKind, DiskState};

use super::World;
use super::broker::BrokerNode;
use super::host::{Host, LiveNode};
use crate::engine;
use crate::engine::mosquitto;
use crate::trace::fact::Fact;
use crate::trace::{CableEnds, Endpoint, Event};
use crate::verdict::LOST_AFTER;
use crate::world::backend::WorldBackend;
use crate::world::commands::cut_looping_bridge;
use crate::world::lab_view::{LiveView, NetworkView};
use crate::world::live::reports::WorldReport;
use crate::world::reading::conduct::Attempts;
use crate::world::snapshot::{RunState, Snapshot};
use crate::world::view::{self, BrokerInfo, HostInfo, NodeInfo};
use crate::world::{cable_events, observed};

/// The time between two preliminary verdicts.
const JUDGE_EVERY: Duration = Duration::from_millis(250);
/// How long the report of a packet may take. Until then, its message is not lost.
const REPORT_DELAY: Duration = Duration::from_secs(1);

impl World {
    pub(super) fn record_report(&mut self, report: WorldReport) {
        match report {
            WorldReport::Fact { at, fact } => self.add(at, (*fact).into()),
            WorldReport::Broker { at, board, event } => {
                self.add(at, Event::Broker { board, event });
            }
            WorldReport::Program { at, program, event } => {
                self.add(at, Event::Program { program, event });
            }
            WorldReport::EngineLog { at, board, line } => {
                if let Some(client) = mosquitto::dropped_client(&line) {
                    let client = ClientId::new(client);
                    self.add(at, Event::EngineDrops { board: board.clone(), client });
                }
                if mosquitto::is_connection_limit(&line) {
                    self.add(at, Fact::ConnectionLimit { board: board.clone() }.into());
                }
                self.add(at, Event::EngineSays { board, line });
            }
            WorldReport::Cable { ends, event } => self.record_cable_event(&ends, event),
            WorldReport::Answer { at, board, client, line, status } => {
                self.record.history.requests_mut().answered(at, board, client, line, status);
            }
        }
    }

    fn record_cable_event(&mut self, ends: &CableEnds, event: CableEvent) {
        let at = event.at;

        if let CableEventKind::Forwarded { bytes, .. } = &event.kind {
            self.report_sender.release(bytes);
        }
        if let CableEventKind::Closed { reason } = &event.kind
            && ends.dialer.is_some()
        {
            self.record.history.attempts.add_failure(ends.cable.as_str(), at, reason);
        }
        for event in cable_events::events(&mut self.record.trace_builder, ends, event) {
            if !self.is_remote_heartbeat(ends, &event) {
                self.add(at, event);
            }
        }
    }

    /// Whether this is a heartbeat between a built-in program and an external broker. In a day,
    /// these would fill the trace, and with it 100 MB of a small machine.
    fn is_remote_heartbeat(&self, ends: &CableEnds, event: &Event) -> bool {
        let (Event::Packet(packet), Some(Endpoint::Program(dialer))) = (event, &ends.dialer) else {
            return false;
        };
        let Some(message) = packet.publish() else { return false };
        message.qos == QoS::AtMostOnce
            && self.system.programs().any(|(_, name, program)| {
                name == dialer
                    && (is_heartbeat(message.topic.as_str())
                        || program.setup.heartbeats.has_topic(&message.topic))
                    && program.setup.is_built_in()
                    && !self.system.remote_targets(program).is_empty()
            })
    }

    /// Adds an event to the trace, and tells all that follow it: the topic tables of brokers
    /// without a status, the caller's handler, the loop protection, and the nodes of the user's
    /// programs.
    pub(super) fn add(&mut self, at: Duration, event: Event) {
        self.record_clock_jump();
        if let Event::Packet(packet) = &event
            && packet.message().is_some()
        {
            for (index, host, broker) in self.system.brokers() {
                if !view::reports_status(broker)
                    && let LiveNode::Broker(node) = &mut self.hosts[index.host].nodes[index.node]
                {
                    observed::add_topic(&mut node.observed_topics, &host.name, broker, at, packet);
                }
            }
        }
        let entry = self.record.add(at, event);
        if let Some(entries) = &mut self.entries {
            entries(&entry);
        }
        cut_looping_bridge(self);
        self.observe(&entry);
    }

    /// Returns whether the computer's clock has jumped since the last call.
    pub(super) fn record_clock_jump(&mut self) -> bool {
        let Some((after, ahead_ms)) = self.clock_jumps.check() else { return false };
        self.add(after, Fact::ClockJumped { ahead_ms }.into());
        true
    }

    /// The part of a snapshot that a simulated world does not have.
    fn live_view(&self) -> LiveView {
        let programs = self.commands.iter().filter_map(|(name, index)| {
            let LiveNode::Command(command) = self.node(*index) else { return None };
            Some((name.clone(), command.view()))
        });
        let switchboards = self.observers.switchboards.lock();
        let cut = switchboards.iter().flat_map(|(name, switchboard)| {
            switchboard.cut_clients().into_iter().map(|id| (name.clone(), id))
        });
        let network = self.system.brokers().filter_map(|(index, host, settings)| {
            let LiveNode::Broker(broker) = self.node(index) else { return None };
            Some((host.name.clone(), self.network_view(&host.name, settings, broker)))
        });
        let held_lines = self.system.brokers().filter_map(|(index, host, _)| {
            let LiveNode::Broker(broker) = self.node(index) else { return None };
            Some((host.name.clone(), broker.text_hold.as_ref()?.held_messages()))
        });
        let ports = self.system.brokers().filter_map(|(index, host, _)| {
            let LiveNode::Broker(broker) = self.node(index) else { return None };
            Some((host.name.clone(), broker.ports.all()))
        });
        let mut nats_nodes = self.nats_nodes.keys().cloned().map(Endpoint::Board);
        LiveView {
            is_nats_storing: nats_nodes.any(|node| self.record.ledger.is_accepting_message(&node)),
            has_unjudged_entries: self.record.has_unjudged_entries(),
            ports: ports.collect(),
            http_answers: self
                .http_answers
                .iter()
                .map(|(board, answer)| (board.clone(), answer.lock().clone()))
                .collect(),
            held_lines: held_lines.collect(),
            programs: programs.collect(),
            earlier_states: std::sync::Arc::clone(&self.last_states.earlier),
            start_notes: self.start_notes.clone(),
            unassigned: self.unassigned.clone(),
            awaiting_consent: self.awaiting_consent.clone(),
            cut_clients: cut.collect(),
            network: network.collect(),
        }
    }

    /// Whether and where devices on the network can connect to a board's broker.
    fn network_view(&self, board: &HostName, broker: &Broker, node: &BrokerNode) -> NetworkView {
        let mut addresses = Vec::new();
        for address in node.front.network_addresses() {
            if address.ip().is_unspecified() {
                addresses.extend(
                    self.own_addresses.iter().map(|ip| SocketAddr::new(*ip, address.port())),
                );
            } else {
                addresses.push(SocketAddr::new(address.ip(), address.port()));
            }
        }
        let has_switch = broker.listen.iter().all(|address| address.ip().is_loopback());
        let allows_anonymous =
            |address: &SocketAddr| broker.settings.access.at(Some(address.port())).allow_anonymous;
        NetworkView {
            has_switch,
            is_open: !has_switch || self.open_boards.contains(board),
            addresses,
            needs_password: !broker.listen.iter().any(allows_anonymous),
        }
    }

    pub(super) fn record_now(&mut self, event: Event) {
        self.add(self.clock.now(), event);
    }

    /// Records the counts of what can happen too often for an entry each time: attempts to connect,
    /// and dropped lines of text clients.
    pub(super) fn record_totals(&mut self) {
        let remote = self.system.brokers().filter(|(.., broker)| broker.is_remote());
        let remote: Vec<_> = remote.map(|(_, host, _)| &host.name).collect();
        let mut facts = Vec::new();
        for named in self.hosts.iter().flat_map(Host::cables) {
            let cable = &named.cable_ends.cable;
            let failed = named.cable.attempts();
            let mut attempts =
                Attempts { count: failed.count, most_per_second: failed.most_per_second };
            // Nothing else in the trace shows that an external broker was down.
            if named.cable_ends.target.as_board().is_some_and(|board| remote.contains(&board)) {
                attempts.count += named.cable.failed_dials();
            }
            if attempts
                != self.record.ledger.totals.attempts.get(cable).copied().unwrap_or_default()
            {
                facts.push(Fact::Attempts { cable: cable.clone(), attempts });
            }
        }
        for (index, host, _) in self.system.brokers() {
            if let LiveNode::Broker(broker) = self.node(index)
                && let Some(count @ 1..) = broker.text_hold.as_ref().map(|hold| hold.take_dropped())
            {
                facts.push(Fact::LinesDropped { board: host.name.clone(), count });
            }
        }
        for fact in facts {
            self.record_now(fact.into());
        }
    }

    /// The present state of the world, with a verdict that is renewed if that is due.
    pub(super) async fn snapshot(&mut self) -> Snapshot {
        self.record_unreported().await;
        let mut hosts = Vec::new();
        for host in 0..self.hosts.len() {
            hosts.push(self.host_info(host).await);
        }
        self.end_left_sessions(&hosts);
        let now = self.clock.now();
        let has_judged = self.judge_if_due(now);
        let mut snapshot = self.view(&hosts, now);
        if has_judged {
            self.breaches = self.record.inspect(&snapshot);
        }
        snapshot.lab.breaches.clone_from(&self.breaches);
        self.waits_for_step = !self.record.has_unjudged_entries() && waits_for_step(&snapshot);
        snapshot
    }

    /// Records what no report tells: totals, lost reports, and brokers that have crashed.
    async fn record_unreported(&mut self) {
        self.tell_bridge_states();
        self.follow_successors(self.clock.now());
        self.record_totals();
        let lost = self.report_sender.take_lost();
        if lost > 0 {
            self.record_now(Event::Missed { packets: lost });
        }
        for index in self.system.indexes() {
            self.check_broker(index).await;
        }
    }

    /// Makes a preliminary verdict, at most every [`JUDGE_EVERY`]. Returns whether it did.
    fn judge_if_due(&mut self, now: Duration) -> bool {
        let is_due = self.record.is_verdict_stale() && now >= self.judge_again;
        if is_due {
            // On a busy machine, packets are reported later.
            self.record.judge(now.saturating_sub(REPORT_DELAY));
            self.judge_again = now + JUDGE_EVERY;
        }
        is_due
    }

    /// A snapshot without the breaches that only an inspection of it shows.
    fn view(&self, hosts: &[HostInfo], now: Duration) -> Snapshot {
        let journeys = self.record.ledger.journeys();
        let mut snapshot = Snapshot {
            epoch: self.epoch,
            data: self.data.folder().to_owned(),
            archived_states: self.archived_states.clone(),
            ..self.record.snapshot(&self.system, now, hosts, self.cable_views(), journeys)
        };
        snapshot.lab.successors = self.successor_views().collect();
        snapshot.lab.offline_successors = self.offline_successors();
        snapshot.lab.live = Some(self.live_view());
        snapshot
    }

    async fn host_info(&mut self, host: usize) -> HostInfo {
        let mut nodes = Vec::new();
        for index in self.system.indexes().filter(|index| index.host == host) {
            nodes.push(match self.node(index) {
                LiveNode::Broker(_) => NodeInfo::Broker(self.broker_info(index).await),
                LiveNode::Program(program) => match &program.successor {
                    Some(successor) => NodeInfo::Program {
                        run: RunState::Running,
                        state: successor.state().clone(),
                    },
                    None => NodeInfo::Program { run: program.run.clone(), state: program.state() },
                },
                LiveNode::Command(command) => {
                    NodeInfo::Program { run: command.run.clone(), state: command.state() }
                }
                LiveNode::Balancer(balancer) => NodeInfo::Balancer {
                    run: balancer.run.clone(),
                    port: balancer.ports.address().port(),
                    http: balancer.ports.second(),
                    are_well: balancer.are_well(),
                },
            });
        }
        let host = &self.hosts[host];
        let disk = match host.disk.state() {
            DiskState::Works => None,
            DiskState::Full => Some(DiskFault::Full),
            DiskState::Slow(delay) => Some(DiskFault::Slow { ms: whole_ms(delay) }),
        };
        HostInfo { power: host.power, disk, nodes }
    }

    async fn broker_info(&mut self, index: NodeIndex) -> BrokerInfo {
        let (Role::Broker(settings), LiveNode::Broker(broker)) =
            (&self.system.node(index).role, &mut self.hosts[index.host].nodes[index.node])
        else {
            unreachable!("called only for brokers");
        };
        let mut status = broker.status().await;
        if let Some(status) = &mut status {
            broker.relays.add_to(status, settings);
        }
        // A stopped broker without persistence holds nothing, like the default status.
        if broker.running.is_some() || !settings.settings.persistence {
            let status = status.as_ref().unwrap_or(&Status::default()).clone();
            broker.counts = view::broker_counts(settings, &status);
        }
        BrokerInfo {
            engine: if settings.has_journal() {
                WITH_JOURNAL.to_owned()
            } else {
                engine::name_and_version(&settings.engine)
            },
            run: broker.run.clone(),
            status,
            observed_topics: broker.observed_topics.clone(),
            relays: broker.relays.statuses(),
            counts: broker.counts,
            port: broker.ports.address().port(),
        }
    }

    /// Ends the sessions that removed bridges and programs have left at the brokers. Messages would
    /// wait there for ever.
    fn end_left_sessions(&mut self, hosts: &[HostInfo]) {
        for index in self.system.indexes() {
            let NodeInfo::Broker(broker) = &hosts[index.host].nodes[index.node] else { continue };
            let sessions = broker.status.iter().flat_map(|status| &status.sessions);
            for session in sessions.filter(|session| !session.connected) {
                let key = (self.system.node(index).name.clone(), session.client.clone());
                if let Some((_, client)) = self.left_sessions.take(&key)
                    && let Err(why) = self.send_to_broker(index, Input::EndSession { client })
                {
                    tracing::debug!(why, "the session of {} is left", session.client);
                }
            }
        }
    }

    fn cable_views(&self) -> view::Cables {
        let cables = self.hosts.iter().flat_map(Host::cables).map(|named| {
            let cable = named.cable.now();
            let held = named.cable.held_since();
            (&*named.cable_ends, cable, held.into_iter().collect())
        });
        view::cables(&self.record, cables)
    }
}

/// Whether slow motion holds a packet, and all other messages have had the time to arrive or be lost.
fn waits_for_step(snapshot: &Snapshot) -> bool {
    let last = snapshot.entries.iter().next_back().map_or(Duration::ZERO, |entry| entry.at);
    snapshot.cables.iter().any(|cable| cable.is_in_slow_motion() && !cable.held.is_empty())
        && snapshot.now > last + 2 * LOST_AFTER + REPORT_DELAY
}

fn whole_ms(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}
