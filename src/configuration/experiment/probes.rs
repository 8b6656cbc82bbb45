//! Sends the probes through one failure, and counts what arrives. [`of_broker`] restarts a single
//! broker, and [`of_bridge`] cuts a bridge between two brokers. The rest of the system is left out,
//! and the results are cached by the settings that matter.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::thread::LocalKey;

use twinboard_messaging::broker::event::DropReason;
use twinboard_messaging::broker::service::{AsService, Reaction, Service};
use twinboard_messaging::broker::settings::StartType;
use twinboard_messaging::broker::{Address, BridgeSettings, Event, Limits, Settings, service};
use twinboard_messaging::mqtt::heartbeat_topic::is_heartbeat;
use twinboard_messaging::mqtt::packet::{Connect, ProtocolLevel, Subscribe};
use twinboard_messaging::mqtt::{
    BridgeRule, BridgeRules, ClientId, Direction, Filter, Message, Packet, PacketId, QoS, Topic,
    TopicSet,
};

use super::net::{Net, Target};
use super::{InFlight, LossCause, Outcome, QUEUED, Retained};

const TOPIC: &str = "t";
/// The indexes of a bridge's two brokers in its [`Net`].
const LOCAL: usize = 0;
const REMOTE: usize = 1;
/// How many experiments of each kind are cached.
const MAX_CACHED: usize = 64;

type Cache<K, V> = RefCell<Vec<(K, V)>>;

thread_local! {
    // Most brokers and bridges of a system are of one kind, and a fix changes only one of them.
    static BROKERS: Cache<(Settings, Ending), Outcome> = const { RefCell::new(Vec::new()) };
    static BRIDGES: Cache<([Settings; 2], Direction), Option<Way>> =
        const { RefCell::new(Vec::new()) };
}

/// How a broker ends before it starts again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Ending {
    Stop,
    /// A power loss has the same effect.
    Kill,
    StoreRemoved,
}

/// The rules of a bridge that have one direction and one QoS, and what a cut does to their messages.
#[derive(Debug, Clone)]
pub(crate) struct Way {
    pub direction: Direction,
    pub qos: QoS,
    /// The indexes of these rules among the bridge's `topic` lines.
    pub rules: Vec<usize>,
    /// For messages with the highest QoS that the receiving broker accepts.
    pub outcome: Outcome,
    /// Whether a message that is published with QoS 0 during the cut is lost.
    pub loses_qos_0: bool,
    /// Whether the deletion of a retained message during the cut is lost.
    pub loses_deletion: bool,
    /// Whether a retained message arrives without its flag while the bridge is connected.
    pub loses_retain_flag: bool,
}

impl Way {
    /// Whether messages are queued during the cut at all. Some of them may be dropped later.
    pub(crate) fn queues(&self) -> bool {
        !matches!(
            self.outcome.cause,
            Some(LossCause::Qos0 | LossCause::ServiceQos0 | LossCause::CleanSession)
        )
    }
}

/// What a broker loses when it ends in this way, and starts again.
///
/// The broker has a retained message, and has queued messages for an offline client. It ends right after the last one.
pub(crate) fn of_broker(settings: &Settings, ending: Ending) -> Outcome {
    let defaults = Limits::default();
    // The probe is not a client of the user's, so it need not meet the conditions for those.
    let limits = Limits {
        levels: defaults.levels,
        max_connections: None,
        global_max_clients: None,
        mount_point: None,
        ..settings.limits.clone()
    };
    cached(&BROKERS, (storage_settings(settings, &limits), ending), |(settings, ending)| {
        restart(settings, *ending)
    })
}

/// What a bridge loses when it is cut.
///
/// `remote` is its remote broker with the port that it connects to, if the system has that broker.
/// Rules that forward nothing at all are left out.
pub(crate) fn of_bridge(
    local: &Settings,
    bridge: &BridgeSettings,
    remote: Option<(&Settings, u16)>,
) -> Vec<Way> {
    let remote = if let Some((remote, port)) = remote {
        storage_settings(remote, remote.limits_by_port.get(&port).unwrap_or(&remote.limits))
    } else {
        let mut addresses = bridge.addresses.iter();
        let service = addresses.find_map(|address| service::of_bridge(address, &bridge.rules));
        Settings { service: service.map(for_probes), ..stand_in(local, bridge) }
    };
    let mut ways = Vec::new();
    for direction in [Direction::Out, Direction::In] {
        let mut by_qos: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (at, rule) in bridge.rules.subscribing(direction) {
            // A heartbeat is meant to be lost in a failure.
            if !is_heartbeat(rule.pattern()) {
                by_qos.entry(rule.qos()).or_default().push(at);
            }
        }
        for (qos, rules) in by_qos {
            let goes_back =
                rules.iter().any(|at| rule_back(&bridge.rules, *at, direction).is_some());
            // Some services send retained messages only to a subscription without a wildcard.
            let has_wildcard = remote.service.is_some()
                && rules.iter().any(|at| bridge.rules[*at].pattern().contains(['#', '+']));
            let pattern = if has_wildcard { "+" } else { TOPIC };
            let rule_direction = if goes_back { Direction::Both } else { direction };
            let rule = BridgeRule::new(pattern, rule_direction, qos, "", "");
            let bridge = with_one_rule(bridge, rule.expect("a rule"));
            let local =
                Settings { bridges: vec![bridge], ..storage_settings(local, &local.limits) };
            let way = cached(&BRIDGES, ([local, remote.clone()], direction), |(ends, _)| {
                cut(ends, direction, qos)
            });
            ways.extend(way.map(|way| Way { rules, ..way }));
        }
    }
    ways
}

/// A remote broker that is not in the system has default settings. Unless it is a public service, it is of the same kind
/// as the local one.
pub(crate) fn stand_in(local: &Settings, bridge: &BridgeSettings) -> Settings {
    let Limits { like_mosquitto, mosquitto_version, .. } = local.limits;
    let mut addresses = bridge.addresses.iter();
    let like_mosquitto = like_mosquitto
        && addresses.all(|address| service::of_bridge(address, &bridge.rules).is_none());
    Settings {
        limits: Limits { like_mosquitto, mosquitto_version, ..Limits::default() },
        ..Settings::default()
    }
}

/// Only the settings that decide what a broker keeps.
fn storage_settings(
    Settings { persistence, autosave, service, .. }: &Settings,
    limits: &Limits,
) -> Settings {
    let limits =
        Limits { client_id_prefix: String::new(), username_as_client_id: false, ..limits.clone() };
    let service = service.as_ref().map(|imitation| for_probes(imitation.service));
    Settings {
        limits,
        persistence: *persistence,
        autosave: *autosave,
        service,
        ..Settings::default()
    }
}

/// The probes have neither the login nor the topics of the user's account.
fn for_probes(service: &Service) -> Arc<AsService> {
    Arc::new(AsService { service: service.open_to_all(), clients: BTreeMap::new() })
}

/// The bridge with one rule for the probes, and without its names, addresses and login.
fn with_one_rule(bridge: &BridgeSettings, rule: BridgeRule) -> BridgeSettings {
    let plain = BridgeSettings::new("b", "h");
    BridgeSettings {
        name: plain.name,
        addresses: vec![Address { host: String::new(), port: 0 }],
        rules: BridgeRules::new(vec![rule], true),
        remote_clientid: plain.remote_clientid,
        local_clientid: plain.local_clientid,
        remote_username: None,
        remote_password: None,
        start: StartType::Automatic,
        notification_topic: None,
        tls: None,
        ..bridge.clone()
    }
}

/// The index of the rule that forwards the topics of this one in the other direction, under the same
/// two names. It is this rule, or one that is at least as wide.
pub(crate) fn rule_back(rules: &BridgeRules, at: usize, direction: Direction) -> Option<usize> {
    let back = direction.opposite();
    if rules[at].goes(back) {
        return Some(at);
    }
    let topics = TopicSet::of(rules[at].filter(direction));
    let here = topics.example("x", topics.depth() + 1)?;
    let there = rules.rename(direction, &here)?;
    if rules.rename(back, &there)? != here {
        return None;
    }
    rules.matching(back, &there).first().copied()
}

fn cached<K: PartialEq, V: Clone>(
    cache: &'static LocalKey<Cache<K, V>>,
    key: K,
    play: impl FnOnce(&K) -> V,
) -> V {
    cache.with_borrow_mut(|known| {
        if let Some((_, value)) = known.iter().find(|(known_key, _)| *known_key == key) {
            return value.clone();
        }
        let value = play(&key);
        known.truncate(MAX_CACHED);
        known.insert(0, (key, value.clone()));
        value
    })
}

fn topic() -> Topic {
    Topic::parse(TOPIC).expect("a topic")
}

fn retained(net: &Net, site: usize) -> Option<bytes::Bytes> {
    net.broker(site).retained_messages().get(&topic()).cloned()
}

/// Why the first message was dropped, if a broker has reported that.
fn first_drop(net: &Net) -> Option<LossCause> {
    net.events.iter().find_map(|(_, event)| match event {
        Event::Dropped { reason: DropReason::Away, .. } => Some(LossCause::Qos0),
        Event::Dropped { reason, .. } => Some(LossCause::Dropped(*reason)),
        _ => None,
    })
}

/// Runs the experiment of [`of_broker`].
fn restart(settings: &Settings, ending: Ending) -> Outcome {
    let mut net = Net::default();
    let qos = settings.limits.max_qos.min(QoS::AtLeastOnce);
    net.add(settings.clone(), Vec::new());
    let connect = |net: &mut Net| {
        let connect = Connect {
            client_id: ClientId::new("probe"),
            clean_start: false,
            keep_alive_s: 1,
            ..Connect::unknown(ProtocolLevel::V311)
        };
        net.connect(Target { number: 0, site: 0, port: 0, is_trusted: true }, connect)
    };
    if settings.limits.retain_available {
        net.publish(0, Message::new(topic(), "state", qos, true));
    }
    let conn = connect(&mut net);
    let filter = Filter::parse(TOPIC).expect("a filter");
    net.send(conn, Packet::Subscribe(Subscribe::new(PacketId::MIN, vec![(filter, qos.into())])));
    net.cut();
    for _ in 0..QUEUED {
        net.publish(0, Message::new(topic(), "queued", qos, false));
    }
    let is_dropped = |event: &&(usize, Event)| matches!(event.1, Event::Dropped { .. });
    let dropped = net.events.iter().filter(is_dropped).count();
    net.restart(0, ending);
    connect(&mut net);
    let arrived = net.received.iter().filter(|(_, publish)| publish.payload == "queued").count();
    let lost = QUEUED.saturating_sub(arrived);
    let retained = settings.limits.retain_available.then(|| match retained(&net, 0) {
        Some(_) => Retained::Kept,
        None => Retained::Lost,
    });
    let cause = match ending {
        // The restart itself has lost nothing: any missing message was dropped before it.
        _ if lost <= dropped && retained != Some(Retained::Lost) => first_drop(&net),
        _ if !settings.persistence => Some(LossCause::NoPersistence),
        Ending::StoreRemoved => Some(LossCause::EmptyStore),
        Ending::Stop | Ending::Kill => Some(LossCause::NotSavedYet),
    };
    Outcome { lost, retained, in_flight: None, cause }
}

/// How many probes have reached the broker `receiver`.
fn arrivals(net: &Net, receiver: usize) -> usize {
    let is_probe = |event: &Event| match event {
        Event::Published { topic, .. } => topic.as_str() == TOPIC,
        _ => false,
    };
    net.events.iter().filter(|(site, event)| *site == receiver && is_probe(event)).count()
}

/// A copy of the net in which the bridge was cut, `sender` has published the messages, and the
/// bridge has connected again.
fn publish_during_cut(before: &Net, sender: usize, messages: Vec<Message>) -> Net {
    let mut net = before.clone();
    net.cut();
    for message in messages {
        net.publish(sender, message);
    }
    net.mend();
    net
}

/// The worst that a cut does to a message on the wire. Both cases are tried: the cut takes the
/// PUBLISH itself, or only its acknowledgement.
fn fate_in_flight(connected: &Net, sender: usize, receiver: usize, message: &Message) -> InFlight {
    let copies = [false, true].map(|is_delivered| {
        let mut net = connected.clone();
        net.cut_in_flight(sender, message.clone(), is_delivered);
        net.mend();
        arrivals(&net, receiver)
    });
    match copies {
        [0, _] | [_, 0] => InFlight::Lost,
        [1, 1] => InFlight::Delivered,
        _ => InFlight::Duplicated,
    }
}

/// Runs the experiment of [`of_bridge`] for a bridge with one rule. Each kind of probe gets its own
/// copy of the net. Returns `None` if the bridge forwards nothing.
fn cut([local, remote]: &[Settings; 2], direction: Direction, qos: QoS) -> Option<Way> {
    let (sender, receiver) =
        if direction == Direction::Out { (LOCAL, REMOTE) } else { (REMOTE, LOCAL) };
    // The probes get the highest QoS that the receiver accepts, because a remote broker would close
    // the connection at a higher one.
    let service = remote.service.as_ref().map(|imitation| imitation.service);
    let refusing = service.filter(|service| service.above_max_qos != Some(Reaction::Lowers));
    let accepted = refusing.map_or(remote.limits.max_qos, Service::max_qos);
    let best_qos = if sender == LOCAL { accepted } else { QoS::ExactlyOnce };
    let retains = (sender == LOCAL || service.is_none_or(|service| service.retains))
        && [local, remote].iter().all(|broker| broker.limits.retain_available);
    let mut connected = Net::default();
    connected
        .add(local.clone(), vec![Target { number: 0, site: REMOTE, port: 0, is_trusted: true }]);
    connected.add(remote.clone(), Vec::new());
    connected.mend();
    let message =
        |payload: &'static str, qos, retain| Message::new(topic(), payload, qos, retain && retains);

    // Does the receiver learn that a retained message was changed or deleted during the cut?
    let mut with_state = connected.clone();
    with_state.publish(sender, message("old", best_qos, true));
    if arrivals(&with_state, receiver) == 0 {
        return None;
    }
    let loses_retain_flag = retained(&with_state, receiver).is_none();
    // Some bridges bring the retain flag only when they connect.
    let with_state = publish_during_cut(&with_state, sender, Vec::new());
    let changed = publish_during_cut(&with_state, sender, vec![message("new", best_qos, true)]);
    let deleted = publish_during_cut(&with_state, sender, vec![message("", best_qos, true)]);
    let is_new = |site| retained(&changed, site).is_some_and(|payload| payload == "new");
    let state = if is_new(LOCAL) && is_new(REMOTE) { Retained::Kept } else { Retained::Stale };

    // How many messages that are published during the cut arrive afterwards?
    let queued =
        publish_during_cut(&connected, sender, vec![message("queued", best_qos, false); QUEUED]);
    let lost = QUEUED.saturating_sub(arrivals(&queued, receiver));
    // The cause of a loss for which no broker reports another reason.
    let unqueued = if sender == REMOTE
        && service.is_some_and(|service| service.max_qos() == QoS::AtMostOnce)
    {
        LossCause::ServiceQos0
    } else if qos.min(best_qos) == QoS::AtMostOnce {
        LossCause::Qos0
    } else {
        LossCause::CleanSession
    };
    let dropped = first_drop(&queued).filter(|cause| *cause != LossCause::Qos0);
    let in_flight =
        fate_in_flight(&connected, sender, receiver, &message("flying", best_qos, false));
    let with_qos_0 =
        publish_during_cut(&connected, sender, vec![message("x", QoS::AtMostOnce, false)]);
    Some(Way {
        direction,
        qos,
        rules: Vec::new(),
        outcome: Outcome {
            lost,
            retained: retained(&with_state, receiver).map(|_| state),
            in_flight: Some(in_flight),
            cause: (lost > 0).then(|| dropped.unwrap_or(unqueued)),
        },
        loses_qos_0: arrivals(&with_qos_0, receiver) == 0,
        loses_deletion: retained(&deleted, receiver).is_some(),
        loses_retain_flag,
    })
}
