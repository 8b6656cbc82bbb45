//! Records what is really the case in a system: the brokers' queues, and the packets that have
//! reached their receivers. The [judge](super) compares the Lab's statements with this.
//!
//! Those statements come from the trace, the ledger and the snapshots, so this file must use none
//! of them. It also notes which losses the schedule may have caused.
//!
//! The judge calls `note_command` before each step and `look` after it. A schedule may also end the
//! whole system and start it again from its disks: "the start of the lab" is the latest such start.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use twinboard_configuration::system::{Action, Command, HostName, System};
use twinboard_execution::verdict::Cause;
use twinboard_execution::world::sim::World;
use twinboard_execution::world::sim::witness::{Handed, Sighting};
use twinboard_messaging::broker::BridgeSettings;
use twinboard_messaging::broker::durable::{Stage, StoredState};
use twinboard_messaging::broker::inventory::PayloadDigest;
use twinboard_messaging::broker::status::SessionStatus;
use twinboard_messaging::cable::{CableCommand, FaultKind};
use twinboard_messaging::mqtt::QoS;
use twinboard_messaging::mqtt::{ClientId, Direction, Message, Packet, PacketId, Topic};
use twinboard_messaging::program::limits::MAX_IN_FLIGHT;

use super::clients::{Clients, is_watcher};
use super::promises::{SessionName, broker_name};

/// A message is known by its payload, because bridges and aliases change its topic.
type Content = Bytes;

/// A message for a session. No two receivers of a schedule have the same client id.
pub(super) type Item = (ClientId, Content);

type SessionsAt = (Duration, Vec<SessionStatus>);

type SessionsByMessage = BTreeMap<(HostName, Content), Vec<SessionsAt>>;

/// A message in a queue.
#[derive(Debug)]
pub(super) struct Held {
    pub broker: HostName,
    pub item: Item,
    /// Whether the session has no connection at this broker.
    pub is_offline: bool,
    /// Whether it may be the retained copy for a later subscription.
    pub may_be_copy: bool,
    /// Whether it will be sent with the retain flag.
    pub retain: bool,
}

/// A PUBLISH of a client.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Publication {
    /// The broker or the balancer that got it.
    pub node: HostName,
    pub topic: Topic,
    pub payload: Content,
    pub qos: QoS,
    pub user: Option<String>,
    /// The number of edits before it.
    pub edits: usize,
}

/// All that the judge has seen directly in the brokers and on the cables.
#[derive(Default)]
pub(super) struct Truth {
    system: Arc<System>,
    /// The system before each edit, in all starts of the lab.
    before_edits: Vec<Arc<System>>,
    pub held: Vec<Held>,
    pub clients: Clients,
    /// The connections on which a cable has dropped a packet.
    pub stalled: BTreeSet<u64>,
    /// The payloads that have reached each receiver since the start of the lab, in order.
    pub arrivals: BTreeMap<ClientId, Vec<Content>>,
    /// The packets that wait in cables, with the numbers of their connections.
    pub in_cables: Vec<(u64, Bytes)>,
    /// Whether a broker has two machines, and neither has a complete copy of the other.
    pub is_pair_apart: bool,
    /// The brokers that accept clients, or would if they were not frozen.
    pub serving: BTreeSet<HostName>,
    /// The retain flag of each PUBLISH that has reached a receiver since the start of the lab.
    pub received: BTreeMap<Item, Vec<bool>>,
    /// What has reached a receiver before that.
    received_earlier: BTreeSet<Item>,
    /// The sessions of a broker at each time at which it has read a message.
    pub read: SessionsByMessage,
    /// The same for each time at which a broker that computes has accepted a message that had waited.
    accepted_late: SessionsByMessage,
    /// What each broker would have sent with QoS 0, but had not computed yet when the persistent
    /// session lost its connection.
    pub qos0_uncomputed_at_leave: BTreeSet<(HostName, Item)>,
    /// What was left of a broker's restored backlog when a client connected or subscribed there.
    in_backlog: BTreeSet<(ClientId, PayloadDigest)>,
    /// The most messages that such a backlog has had.
    most_restored: usize,
    /// How often clients have published each content, in all starts of the lab.
    published: BTreeMap<Content, usize>,
    wills: BTreeSet<Content>,
    /// What clients have published with the retain flag since the start of the lab.
    pub retained: BTreeSet<Content>,
    /// What each broker has acknowledged, and on which topics to a client.
    acknowledged: BTreeMap<(HostName, Content), BTreeSet<Topic>>,
    /// What clients have published, in all starts of the lab.
    publications: BTreeSet<Publication>,
    /// The contents that were published before the last start of the lab. A verdict knows only its own start.
    pub not_promised: BTreeSet<Content>,
    /// When a broker has last read each content.
    last_read: BTreeMap<Content, Duration>,
    /// For each content, the remote brokers with which bridges that have several addresses have exchanged it.
    remote_ends: BTreeMap<Content, BTreeSet<HostName>>,
    /// The brokers of which a step has erased a disk.
    erased: BTreeSet<HostName>,
    /// What may arrive after it was called lost: a step has erased the newer disk of a pair, and
    /// the older disk still had it queued. An item is removed once it can no longer arrive.
    pub in_older_copy: BTreeSet<Item>,
    /// Whether a cable was told to repeat packets, so that an older message may have come after a newer one.
    pub has_repeats: bool,
    /// Whether the two machines of a broker may have had different states.
    has_pair_diverged: bool,
    /// The user name of each connection that has one.
    users: BTreeMap<u64, String>,
    /// The queued messages with QoS 1 or 2 whose sessions had subscribed when they came.
    subscribed_for: BTreeSet<Item>,
    /// What a serving broker has had in a queue, after it had acknowledged it.
    promised: BTreeSet<Item>,
    /// The sessions that may end with messages in their queues.
    may_end: BTreeSet<ClientId>,
    /// Whether a broker may have lost state: by an erased disk, for lack of a disk, or to its other machine.
    pub may_have_lost_state: bool,
    /// The clients that have got a SUBACK since the start of the lab.
    subscribed: BTreeSet<ClientId>,
    /// The clients that had their SUBACK when each content was first published.
    interested: BTreeMap<Content, BTreeSet<ClientId>>,
    /// The client id of each connection.
    client_ids: BTreeMap<u64, ClientId>,
    /// The SUBSCRIBE packets that have no SUBACK yet.
    subscribing: BTreeMap<ClientId, BTreeSet<PacketId>>,
    /// The messages that came while a client waited for a SUBACK. These need not be delivered.
    early: BTreeSet<Item>,
    /// The open PUBLISH packets: by their connection, whether the end that connected has sent them, and their id.
    unacknowledged: BTreeMap<(u64, bool, PacketId), (Option<Topic>, Content)>,
}

impl Truth {
    pub(super) fn new(system: &Arc<System>) -> Self {
        // A node without a disk leaves its cluster when it ends.
        let diskless = system.brokers().filter(|(.., broker)| !broker.settings.persistence);
        let links = diskless.flat_map(|(.., broker)| &broker.settings.bridges);
        let may_end = links.map(|link| link.remote_clientid.clone()).collect();
        Self { system: Arc::clone(system), may_end, ..Self::default() }
    }

    /// Forgets what holds for only one start of the lab, such as its connections.
    pub(super) fn for_next_start(mut self) -> Self {
        self.received_earlier.extend(self.received.keys().cloned());
        self.not_promised.extend(self.published.keys().cloned());
        self.received.clear();
        self.retained.clear();
        self.promised.clear();
        self.in_older_copy.clear();
        self.qos0_uncomputed_at_leave.clear();
        self.client_ids.clear();
        self.subscribed.clear();
        self.clients = Clients::default();
        self.stalled.clear();
        self.arrivals.clear();
        self.users.clear();
        self.unacknowledged.clear();
        self
    }

    /// Notes the subscriptions with which the lab starts: those that all disks of a broker have.
    pub(super) fn read_subscriptions(&mut self, world: &World) {
        let system = &self.system;
        for (_, host, _) in system.brokers() {
            let broker = broker_name(system, &host.name);
            for client in world.machine(&host.name).1.sessions.keys() {
                let machines = system.brokers().map(|(_, host, _)| &host.name);
                let mut sessions = machines
                    .filter(|machine| broker_name(system, machine) == broker)
                    .map(|machine| world.machine(machine).1.sessions.get(client));
                if sessions
                    .all(|stored| stored.is_some_and(|stored| !stored.subscriptions.is_empty()))
                {
                    self.clients.note_session(client.clone(), world.now(), true);
                }
            }
        }
    }

    /// Notes which losses a command may cause. Call it before the world executes the command.
    pub(super) fn note_command(&mut self, command: &Command) {
        if let Command::ChangeSystem(system, _) = command {
            self.before_edits.push(std::mem::replace(&mut self.system, Arc::clone(system)));
        }
        if let Command::EndSession { client, .. } = command {
            self.may_end.insert(client.clone());
        }
        // The programs of a spare board leave the system with it.
        let leaving = match command {
            Command::Power { board, on: false } => board.as_str(),
            Command::Node { node, action: Action::Stop } => node.as_str(),
            _ => "",
        };
        for (index, _, program) in self.system.programs() {
            let host = &self.system.hosts[index.host];
            if host.spare && host.name.as_str() == leaving {
                for clients in self.interested.values_mut().chain([&mut self.subscribed]) {
                    clients.remove(&program.setup.facts.session.client_id);
                }
            }
        }
        let cuts_pair = |cable: &str| {
            let mut pairs =
                self.system.brokers().filter_map(|(.., broker)| broker.settings.standby.as_ref());
            pairs.any(|standby| standby.cable == cable)
        };
        self.has_pair_diverged |=
            matches!(command, Command::Cable { cable, .. } if cuts_pair(cable.as_str()));
        if let Command::Cable { command: CableCommand::Set(fault), .. } = command {
            self.has_repeats |= matches!(fault.kind, FaultKind::Repeat(_));
        }
        if let Command::EraseDisk { board } = command {
            let board = board.clone();
            let broker = broker_name(&self.system, &board);
            let is_on_erased_disk =
                |item: &Item| self.held.iter().any(|it| it.broker == board && it.item == *item);
            let older = self.held.iter().filter(|held| {
                broker_name(&self.system, &held.broker) == broker
                    && !self.serving.contains(&held.broker)
                    && !is_on_erased_disk(&held.item)
            });
            self.in_older_copy.extend(older.map(|held| held.item.clone()));
            self.erased.insert(broker);
        }
        self.may_have_lost_state |= !self.erased.is_empty() || self.has_pair_diverged;
    }

    /// Reads the packets that have arrived since the last look, and what the brokers and the cables hold now.
    pub(super) fn look(&mut self, world: &mut World) {
        for sighting in world.take_sightings() {
            self.note_sighting(sighting);
        }
        self.held.clear();
        self.serving.clear();
        self.in_cables = world.packets_in_cables();
        self.is_pair_apart = world.is_pair_apart();
        for (_, host, settings) in Arc::clone(&self.system).brokers() {
            let (broker, disk) = world.machine(&host.name);
            let Some(broker) = broker else {
                self.read_disk(&host.name, disk);
                continue;
            };
            self.serving.insert(host.name.clone());
            self.may_have_lost_state |= !settings.settings.persistence;
            for (session, delivery) in broker.queued() {
                let message = &delivery.numbered.message;
                let is_offline = session.conn.is_none();
                if !session.persistent {
                    self.may_end.insert(session.client.clone());
                }
                self.note_queued(
                    &host.name,
                    &session.client,
                    message,
                    delivery.stage,
                    delivery.retain,
                    is_offline,
                );
            }
        }
        let mut older = std::mem::take(&mut self.in_older_copy);
        older.retain(|item| self.may_still_arrive(item) || self.received.contains_key(item));
        self.in_older_copy = older;
        self.has_pair_diverged |= self.both_serve().is_some() || self.serves_old_state(world);
        self.may_have_lost_state |= self.has_pair_diverged;
        for Held { broker, item, .. } in &self.held {
            if self.serving.contains(broker)
                && self.subscribed_for.contains(item)
                && self.has_acknowledged(broker, &item.1)
            {
                self.promised.insert(item.clone());
            }
        }
    }

    /// Whether a machine serves clients although its partner has taken over from it.
    fn serves_old_state(&self, world: &World) -> bool {
        let role = |machine: &HostName| world.machine(machine).1.role;
        let is_behind = |machine: &HostName, partner: &HostName| {
            self.serving.contains(machine)
                && !role(partner).is_standby
                && role(partner).taken_over_after.is_some()
        };
        let pairs = self.system.standbys();
        pairs.iter().any(|(first, second)| is_behind(first, second) || is_behind(second, first))
    }

    pub(super) fn read_disk(&mut self, broker: &HostName, disk: &StoredState) {
        for (client, session) in &disk.sessions {
            for delivery in session.deliveries.values() {
                let message = &disk.messages[&delivery.id];
                self.note_queued(broker, client, message, delivery.stage, delivery.retain, true);
            }
        }
    }

    /// Notes that a broker has a message in the queue of a client.
    fn note_queued(
        &mut self,
        broker: &HostName,
        client: &ClientId,
        message: &Message,
        stage: Stage,
        retain: bool,
        is_offline: bool,
    ) {
        // After PUBREC (`Released`), the receiver has the message.
        if matches!(stage, Stage::Released(_)) || message.topic.is_dollar() {
            return;
        }
        let item = (client.clone(), message.payload.clone());
        let reads = self.read.get(&(broker.clone(), item.1.clone())).into_iter().flatten();
        let sessions = reads
            .take(1)
            .flat_map(|(_, sessions)| sessions)
            .filter(|session| session.client == *client);
        let is_bridge = self.bridges().any(|bridge| bridge.local_clientid == *client);
        let subscriptions = sessions.flat_map(|session| &session.subscriptions);
        let matching = subscriptions.filter(|(filter, _)| filter.matches(&message.topic));
        let granted = matching.map(|(_, qos)| *qos).max();
        let had_subscribed = is_bridge || granted.is_some();
        // A peer gets only the copies for its subscription with the retain flag.
        let is_peer = self.bridges().any(|bridge| bridge.peer && bridge.remote_clientid == *client);
        let had_subscribed = had_subscribed && !(is_peer && retain);
        // A broker that computes also queues what it sends with QoS 0.
        let is_downgraded = self.computes() && !is_bridge && granted == Some(QoS::AtMostOnce);
        let has_qos0 = message.qos == QoS::AtMostOnce || is_downgraded;
        if had_subscribed && !has_qos0 && !self.early.contains(&item) {
            self.subscribed_for.insert(item.clone());
        }
        self.held.push(Held {
            broker: broker.clone(),
            item,
            is_offline,
            may_be_copy: retain && !had_subscribed,
            retain,
        });
    }

    fn note_sighting(&mut self, sighting: Sighting) {
        match sighting {
            Sighting::Handed(handed) => self.note_packet(handed),
            Sighting::Read { at, broker, publish, sessions } => {
                self.last_read.insert(publish.payload.clone(), at);
                self.read.entry((broker, publish.payload)).or_default().push((at, sessions));
            }
            Sighting::Accepted { at, broker, payload, sessions } => {
                let message = (broker, payload);
                let last_read = self.read.get(&message).and_then(|reads| reads.last());
                if last_read.is_some_and(|(read_at, _)| *read_at < at) {
                    self.accepted_late.entry(message).or_default().push((at, sessions));
                }
            }
            Sighting::Left { broker, session, uncomputed } => {
                let broker = broker_name(&self.system, &broker);
                for message in uncomputed {
                    let subscriptions = session.subscriptions.iter();
                    let matching = subscriptions.filter(|(it, _)| it.matches(&message.topic));
                    if matching.map(|(_, qos)| message.qos.min(*qos)).max() == Some(QoS::AtMostOnce)
                    {
                        let item = (session.client.clone(), message.payload);
                        self.qos0_uncomputed_at_leave.insert((broker.clone(), item));
                    }
                }
            }
            Sighting::Answered { at, broker, connection, sessions, restored } => {
                let client = self.client_ids.get(&connection).cloned().unwrap_or_default();
                let is_subscribed = sessions
                    .iter()
                    .any(|session| session.client == client && !session.subscriptions.is_empty());
                self.clients.note_broker(&client, &broker_name(&self.system, &broker));
                self.most_restored = self.most_restored.max(restored.len());
                self.in_backlog.extend(restored.into_iter().map(|it| (client.clone(), it)));
                self.clients.note_session(client, at, is_subscribed);
            }
            Sighting::SessionEnded { at, client, queued } => {
                self.clients.note_ended_session(client, at, queued);
            }
            Sighting::Got { client, .. } if is_watcher(&client) => {}
            Sighting::Got { client, topic, payload, retain } => {
                self.clients.note_receipt(client, topic, payload, retain);
            }
            Sighting::Started { client } => self.clients.note_start(client),
            Sighting::Dropped { connection } => drop(self.stalled.insert(connection)),
        }
    }

    fn note_packet(&mut self, handed: Handed) {
        let Handed { connection, cable, from, to, is_from_dialer, packet } = handed;
        let client = self.client_ids.get(&connection).cloned().unwrap_or_default();
        if to.is_none() && is_watcher(&client) {
            self.clients.hand_to_watcher(&client, &packet);
        }
        match packet {
            Packet::Connect(connect) => {
                if connect.clean_start {
                    self.cancel_promises_to(&connect.client_id);
                }
                self.client_ids.insert(connection, connect.client_id.clone());
                self.wills.extend(connect.will.iter().map(|will| will.message.payload.clone()));
                if let Some(user) = connect.username {
                    self.users.insert(connection, user);
                }
            }
            Packet::Subscribe(request) => {
                self.subscribing.entry(client).or_default().insert(request.id);
            }
            Packet::SubAck(answer) => {
                if answer.reasons.iter().all(|reason| !reason.is_error()) {
                    self.subscribed.insert(client.clone());
                }
                self.subscribing.entry(client).or_default().remove(&answer.id);
            }
            Packet::Unsubscribe(_) => self.cancel_promises_to(&client),
            Packet::PubAck(ack) | Packet::PubRec(ack) if !ack.reason.is_error() => {
                let message = self.unacknowledged.remove(&(connection, !is_from_dialer, ack.id));
                if let Some(broker) = from
                    && let Some((topic, content)) = message
                {
                    self.acknowledged.entry((broker, content)).or_default().extend(topic);
                }
            }
            Packet::Publish(publish) => {
                let content = publish.payload.clone();
                if let Some(id) = publish.packet_id {
                    self.unacknowledged.insert(
                        (connection, is_from_dialer, id),
                        (from.is_none().then(|| publish.topic.clone()), content.clone()),
                    );
                }
                let subscribing = self.subscribing.iter().filter(|(_, open)| !open.is_empty());
                self.early.extend(subscribing.map(|(client, _)| (client.clone(), content.clone())));
                if self.bridges().any(|it| it.name == cable.as_str() && it.addresses.len() > 1) {
                    let remote = if is_from_dialer { &to } else { &from };
                    self.remote_ends.entry(content.clone()).or_default().extend(remote.clone());
                }
                let is_broker = |name| self.system.brokers().any(|(_, host, _)| host.name == name);
                // The session for which this PUBLISH is a delivery. A client's own PUBLISH is none.
                let session = if from.is_none() {
                    *self.published.entry(content.clone()).or_default() += 1;
                    self.interested
                        .entry(content.clone())
                        .or_insert_with(|| self.subscribed.clone());
                    if publish.retain {
                        self.retained.insert(content.clone());
                    }
                    // A repeat belongs to the rules under which the broker has first read the message.
                    let first = self.publications_of(&content).map(|it| it.edits).min();
                    let edits = first.filter(|_| publish.dup).unwrap_or(self.before_edits.len());
                    self.publications.insert(Publication {
                        node: to.expect("a client publishes to a broker or a balancer"),
                        topic: publish.topic.clone(),
                        payload: content.clone(),
                        qos: publish.qos,
                        user: self.users.get(&connection).cloned(),
                        edits,
                    });
                    None
                } else if is_from_dialer {
                    // A bridge sends from its session at its own broker.
                    self.bridges()
                        .find(|bridge| bridge.name == cable.as_str())
                        .map(|bridge| &bridge.local_clientid)
                } else if to.is_none_or(is_broker) {
                    // The receiver is a client or a bridge, and not a balancer on the way.
                    self.client_ids.get(&connection)
                } else {
                    None
                };
                if let Some(session) = session.cloned() {
                    self.arrivals.entry(session.clone()).or_default().push(content.clone());
                    self.received.entry((session, content)).or_default().push(publish.retain);
                }
            }
            _ => {}
        }
    }

    /// A client no longer wants what is queued for it.
    fn cancel_promises_to(&mut self, client: &ClientId) {
        self.promised.retain(|item| item.0 != *client);
    }

    /// Whether only one message has this content.
    pub(super) fn is_unique(&self, content: &Content) -> bool {
        self.published.get(content) == Some(&1) && !self.wills.contains(content)
    }

    /// Whether a client had subscribed before this content was first published.
    pub(super) fn had_interest(&self, client: &ClientId, content: &Content) -> bool {
        self.interested.get(content).is_some_and(|clients| clients.contains(client))
    }

    pub(super) fn resends_last_numbers(&self) -> bool {
        self.system.name == "backup-by-programs"
    }

    /// Whether the receiver is a bridge that has no incoming rule for this message.
    pub(super) fn has_no_rule_for(&self, (client, content): &Item) -> bool {
        self.bridges().filter(|bridge| bridge.remote_clientid == *client).any(|bridge| {
            let mut topics = self.publications_of(content).map(|publication| &publication.topic);
            topics.all(|topic| bridge.rules.forward(Direction::In, topic).is_none())
        })
    }

    /// Whether the receiver is a bridge that had no outgoing rule for this retained message when
    /// it was published.
    pub(super) fn is_retained_from_before_rule(&self, (client, content): &Item) -> bool {
        let had_no_rule = |publication: &Publication| {
            let system = self.before_edits.get(publication.edits).unwrap_or(&self.system);
            let mut bridges = system.brokers().flat_map(|(.., broker)| &broker.settings.bridges);
            bridges.any(|bridge| {
                bridge.local_clientid == *client
                    && bridge.rules.forward(Direction::Out, &publication.topic).is_none()
            })
        };
        self.retained.contains(content) && self.publications_of(content).any(had_no_rule)
    }

    pub(super) fn is_clean_bridge(&self, client: &ClientId) -> bool {
        self.bridges().any(|bridge| {
            bridge.cleansession
                && [&bridge.local_clientid, &bridge.remote_clientid].contains(&client)
        })
    }

    /// Whether each PUBLISH with this content is the same message, perhaps sent again.
    pub(super) fn is_distinct(&self, content: &Content) -> bool {
        let is_numbered = content.starts_with(b"m") || content.starts_with(b"{\"n\"");

        (is_numbered || self.is_unique(content)) && !self.not_promised.contains(content)
    }

    pub(super) fn has_acknowledged(&self, broker: &HostName, content: &Content) -> bool {
        self.acknowledged.contains_key(&(broker.clone(), content.clone()))
    }

    /// What clients have published since the start of the lab, and has been acknowledged to them.
    pub(super) fn acknowledged_publications(&self) -> impl Iterator<Item = &Publication> {
        self.publications.iter().filter(|publication| {
            let Publication { node, topic, payload, .. } = publication;
            let topics = self.acknowledged.get(&(node.clone(), payload.clone()));
            !self.not_promised.contains(payload)
                && topics.is_some_and(|topics| topics.contains(topic))
        })
    }

    /// The system in which a message was published, and those that edits have made since.
    pub(super) fn systems_since(&self, publication: &Publication) -> impl Iterator<Item = &System> {
        self.before_edits[publication.edits..].iter().chain([&self.system]).map(Arc::as_ref)
    }

    /// The brokers with which a bridge that has several addresses has exchanged a message.
    pub(super) fn remote_ends(&self, content: &Content) -> impl Iterator<Item = &HostName> {
        self.remote_ends.get(content).into_iter().flatten()
    }

    /// Whether a message has crossed a bridge while that was not at its first address.
    pub(super) fn took_second_address(&self, content: &Content) -> bool {
        let bridges = || self.system.brokers().flat_map(|(.., broker)| &broker.bridges);
        let first_addresses = || bridges().filter_map(|bridge| bridge.remote.as_ref());
        self.remote_ends(content).any(|end| first_addresses().all(|it| it.as_str() != end.as_str()))
    }

    pub(super) fn publications_of(&self, content: &Content) -> impl Iterator<Item = &Publication> {
        self.publications.iter().filter(move |publication| publication.payload == *content)
    }

    pub(super) fn was_published_at(&self, node: &HostName, topic: &Topic, payload: &Bytes) -> bool {
        self.publications.iter().any(|publication| {
            publication.node == *node
                && publication.topic == *topic
                && publication.payload == *payload
        })
    }

    /// Whether a broker has read a message with QoS 1 more than once.
    pub(super) fn was_read_again(&self, broker: &HostName, content: &Content) -> bool {
        let mut publications = self.publications.iter();
        publications.any(|publication| {
            publication.payload == *content && publication.qos == QoS::AtLeastOnce
        }) && self.read.get(&(broker.clone(), content.clone())).is_some_and(|reads| reads.len() > 1)
    }

    pub(super) fn has_qos0(&self, content: &Content) -> bool {
        let mut publications = self.publications.iter();
        publications.any(|publication| {
            publication.payload == *content && publication.qos == QoS::AtMostOnce
        })
    }

    /// Whether a broker of the system has `work_ms`.
    pub(super) fn computes(&self) -> bool {
        !self.backlog_time().is_zero()
    }

    /// How long a broker that computes may need for a message: for those that it has restored, for
    /// ten new ones, and for the counter's window behind them. Zero for other brokers.
    pub(super) fn backlog_time(&self) -> Duration {
        let brokers = self.system.brokers();
        let work = brokers.filter_map(|(.., broker)| broker.settings.work).max();
        let count = self.most_restored + 10 + usize::from(MAX_IN_FLIGHT);
        work.unwrap_or_default().1 * u32::try_from(count).expect("a small number")
    }

    /// Whether a new clean session may have got from the backlog what its client's last one had lost.
    pub(super) fn may_be_from_backlog(&self, (client, content): &Item) -> bool {
        self.in_backlog.contains(&(client.clone(), PayloadDigest::of(content)))
            && self.may_end.contains(client)
    }

    /// When a broker has last read a message with this content; zero if none has.
    pub(super) fn last_read(&self, content: &Content) -> Duration {
        self.last_read.get(content).copied().unwrap_or_default()
    }

    /// Each time that a machine of this broker has read a message, with its sessions then.
    fn reads_at(&self, broker: &HostName, content: &Content) -> Vec<&SessionsAt> {
        self.of_machines(&self.read, broker, content)
    }

    /// The same, and also each time that one has accepted the message after a wait.
    pub(super) fn reads_and_acceptances_at(
        &self,
        broker: &HostName,
        content: &Content,
    ) -> Vec<&SessionsAt> {
        [&self.read, &self.accepted_late].map(|all| self.of_machines(all, broker, content)).concat()
    }

    fn of_machines<'a>(
        &self,
        all: &'a SessionsByMessage,
        broker: &HostName,
        content: &Content,
    ) -> Vec<&'a SessionsAt> {
        let machines = self.system.brokers().map(|(_, host, _)| &host.name);
        let machines = machines.filter(|machine| broker_name(&self.system, machine) == *broker);
        machines
            .filter_map(|machine| all.get(&(machine.clone(), content.clone())))
            .flatten()
            .collect()
    }

    /// Whether a broker has read another retained message on this topic after this one.
    pub(super) fn was_replaced(&self, broker: &HostName, topic: &Topic, content: &Content) -> bool {
        let read_at =
            |content: &Content| self.reads_at(broker, content).into_iter().map(|(at, _)| *at);
        let others = self.publications.iter().filter(|other| {
            other.topic == *topic
                && other.payload != *content
                && self.retained.contains(&other.payload)
        });
        others.flat_map(|other| read_at(&other.payload)).max() > read_at(content).min()
    }

    /// Whether a broker has read a message while this session had no subscription for it.
    pub(super) fn was_unsubscribed(
        &self,
        session: &SessionName,
        topic: &Topic,
        content: &Content,
    ) -> bool {
        let (broker, client) = session;
        // At its own broker, a bridge needs no subscription.
        if self.bridges().any(|bridge| bridge.local_clientid == *client) {
            return false;
        }
        // An old subscription with QoS 0 lasts until the bridge has connected with its edited rule.
        let is_bridge = self.bridges().any(|bridge| bridge.remote_clientid == *client);
        self.reads_at(broker, content).iter().any(|(_, sessions)| {
            let sessions = sessions.iter().filter(|session| session.client == *client);
            !sessions.flat_map(|session| &session.subscriptions).any(|(filter, qos)| {
                filter.matches(topic) && (!is_bridge || *qos > QoS::AtMostOnce)
            })
        })
    }

    /// False if the schedule rules out that this has happened to a broker.
    pub(super) fn may_have_happened(&self, cause: Cause, broker: &HostName) -> bool {
        match cause {
            Cause::SplitBrain | Cause::Diverged => {
                self.has_pair_diverged || self.erased.contains(broker)
            }
            Cause::DiskErased => self.erased.contains(broker),
            Cause::InMemory => self
                .system
                .brokers()
                .any(|(_, host, own)| host.name == *broker && !own.settings.persistence),
            Cause::NodeRemoved | Cause::NotHandedOver => {
                self.system.brokers().any(|(.., own)| own.settings.cluster.is_some())
            }
            _ => !cause.is_of_broker(),
        }
    }

    pub(super) fn has_ever_received(&self, item: &Item) -> bool {
        self.received.contains_key(item) || self.received_earlier.contains(item)
    }

    pub(super) fn holds(&self, item: &Item) -> bool {
        self.held.iter().any(|held| held.item == *item)
    }

    pub(super) fn may_still_arrive(&self, item: &Item) -> bool {
        let bridge = self.bridges().find(|bridge| bridge.local_clientid == item.0);
        let client = bridge.map_or(&item.0, |bridge| &bridge.remote_clientid);
        self.holds(item)
            || self.in_cables.iter().any(|(connection, packet)| {
                packet.ends_with(&item.1) && self.client_ids.get(connection) == Some(client)
            })
    }

    /// Whether the receiver is a client, and its program has not got the message.
    pub(super) fn is_missed_by_program(&self, item: &Item) -> bool {
        let mut ids =
            self.bridges().flat_map(|bridge| [&bridge.local_clientid, &bridge.remote_clientid]);
        !self.clients.got.contains_key(item) && ids.all(|id| *id != item.0)
    }

    fn bridges(&self) -> impl Iterator<Item = &BridgeSettings> {
        self.system.brokers().flat_map(|(.., broker)| &broker.settings.bridges)
    }

    /// The promised messages that have not arrived.
    pub(super) fn owed(&self) -> impl Iterator<Item = &Item> {
        self.promised.iter().filter(|item| {
            self.is_unique(&item.1)
                && !self.has_ever_received(item)
                && !self.may_end.contains(&item.0)
        })
    }

    /// The two machines of a broker, if both accept clients.
    pub(super) fn both_serve(&self) -> Option<[HostName; 2]> {
        let mut pairs = self.system.standbys().into_iter().map(<[HostName; 2]>::from);
        pairs.find(|pair| pair.iter().all(|machine| self.serving.contains(machine)))
    }
}
