//! Lists the changes that may prevent each cause of lost messages, such as `persistence true` for a
//! broker that saves nothing. The checks and the table of losses both ask here, so they propose the
//! same changes. They simulate each proposal before they call it verified.

use twinboard_messaging::broker::event::DropReason;
use twinboard_messaging::mqtt::packet::ProtocolLevel;
use twinboard_messaging::mqtt::{Direction, QoS};

use super::{BridgeOption, BrokerOption, Change};
use crate::conf::advice::bugs::{self, STALLED_BRIDGE};
use crate::conf::advice::inflight::{self, brokers_to_lift};
use crate::conf::mosquitto::Config;
use crate::conf::site::{Location, StoreFault, StoreRival};
use crate::experiment::{LossCause, Way};
use crate::lint::System;
use crate::lint::system::Link;

/// One fix lifts the limit of messages in flight at no more brokers than this.
const MAX_LIFTED: usize = 10;

/// Sets of changes, the best one first.
pub(in crate::lint) type Proposals = Vec<Vec<Change>>;

/// The proposals for a broker that loses messages for this cause.
pub(in crate::lint) fn for_broker(system: &System, node: usize, cause: LossCause) -> Proposals {
    let conf = &system.nodes[node].conf;
    let Some(options) = for_store(conf, cause) else { return Vec::new() };
    let changes: Vec<_> = options.into_iter().map(|option| Change::Broker(node, option)).collect();
    // A short queue may be the cause, or hide behind it.
    let with_longer_queue = [changes.clone(), vec![longer_queue(node)]].concat();
    if cause == LossCause::Dropped(DropReason::QueueFull) {
        vec![with_longer_queue]
    } else {
        vec![changes, with_longer_queue]
    }
}

/// The lines with which a broker's state survives a restart; none if no line of its config file
/// helps.
fn for_store(conf: &Config, cause: LossCause) -> Option<Vec<BrokerOption>> {
    if conf.settings.limits.like_mosquitto && conf.persistence_plugin_line().is_some() {
        // With a persistence plugin, only the caller's longer queue can help.
        let is_queue_full = cause == LossCause::Dropped(DropReason::QueueFull);
        return if is_queue_full { Some(Vec::new()) } else { None };
    }
    let site = conf.site();
    let mut options = Vec::new();
    if cause == LossCause::NoPersistence {
        match site.and_then(|site| site.store_fault.as_ref()) {
            None => options.push(BrokerOption::Persistence),
            Some(StoreFault::NoLocation(_)) => {}
            Some(_) => return None,
        }
        if let Some(Location::Missing(folder)) = site.map(|site| site.location) {
            options.push(BrokerOption::Location(folder));
        }
        if let Some(StoreRival::NeedsOwnFile(file)) =
            site.and_then(|site| site.store_rival.as_ref())
        {
            // The file may be a part of a main file, whose stored data another name would hide.
            if site.is_some_and(|site| site.location == Location::Unknown) {
                return None;
            }
            options.push(BrokerOption::File(file.clone()));
        }
    }

    Some(options)
}

/// The proposals for a bridge. `ways` has the rules that lose messages for this cause.
pub(in crate::lint) fn for_bridge(
    system: &System,
    links: &[Link<'_>],
    link: &Link<'_>,
    ways: &[Way],
    cause: LossCause,
) -> Proposals {
    let mut rules: Vec<_> = ways.iter().flat_map(|way| way.rules.clone()).collect();
    rules.sort_unstable();
    rules.dedup();
    let qos_1: Vec<_> = rules.iter().map(|at| Change::qos(link, *at, QoS::AtLeastOnce)).collect();
    let is_incoming = ways.iter().any(|way| way.direction == Direction::In);
    let concat = |first: &[Change], more: &[Change]| [first, more].concat();

    match cause {
        LossCause::ServiceQos0 => Vec::new(),
        LossCause::Qos0 => sessions(link, is_incoming)
            .iter()
            .map(|keep_session| concat(&qos_1, keep_session))
            .collect(),
        LossCause::CleanSession => {
            // A persistent session may reveal a second cause, so it is also tried with its fixes.
            let more = [vec![Vec::new()], keeping_qos_2(system, links, link), vec![qos_1]].concat();
            let sessions = sessions(link, is_incoming);
            sessions
                .iter()
                .flat_map(|keep_session| more.iter().map(|more| concat(keep_session, more)))
                .collect()
        }
        LossCause::Dropped(DropReason::InFlight) => {
            [keeping_qos_2(system, links, link), vec![qos_1]].concat()
        }
        // What remains is a longer queue at the sending brokers.
        _ => vec![
            ways.iter().filter_map(|way| link.sender(way.direction)).map(longer_queue).collect(),
        ],
    }
}

/// The proposals with which a bridge of mosquitto keeps QoS 2, and loses nothing after a cut.
pub(in crate::lint) fn keeping_qos_2(
    system: &System,
    links: &[Link<'_>],
    link: &Link<'_>,
) -> Proposals {
    let mut all = Proposals::from_iter(lifting(
        system,
        links,
        link.flows().map(|flow| flow.receiver).collect(),
    ));
    if inflight::has_qos_2(link.settings, Direction::Out)
        && bugs::has_wide_window(link.settings)
        && !system.has_bug(link.local_node, &STALLED_BRIDGE)
        && system.rule_with_single_handshake(link).is_none()
        && !system.reads_state(link.remote_node, link)
    {
        all.push(vec![Change::Bridge(link.number, BridgeOption::LocalState)]);
    }
    all
}

/// The changes with which these brokers accept any number of QoS 2 messages in flight.
pub(in crate::lint) fn lifting(
    system: &System,
    links: &[Link<'_>],
    receivers: Vec<Option<usize>>,
) -> Option<Vec<Change>> {
    let flows: Vec<_> = links.iter().flat_map(Link::flows).collect();
    let nodes = brokers_to_lift(receivers, &flows, |node| system.inflight_limit(node), MAX_LIFTED)?;
    Some(
        nodes.into_iter().map(|node| Change::Broker(node, BrokerOption::NoInflightLimit)).collect(),
    )
}

/// The option for a bridge whose remote broker refuses its state. The built-in programs show the
/// state of their own broker's bridge.
pub(in crate::lint) fn without_remote_state(system: &System, link: &Link<'_>) -> BridgeOption {
    if !system.nodes[link.local_node].clients.is_empty()
        || system.reads_state(Some(link.local_node), link)
    {
        BridgeOption::LocalState
    } else {
        BridgeOption::NoNotifications
    }
}

/// The sets of changes that give a bridge a persistent session, the best first. There is at
/// least one set, which may be empty.
fn sessions(link: &Link<'_>, is_incoming: bool) -> Proposals {
    let mut keep_session = Vec::new();
    if link.settings.cleansession {
        keep_session.push(Change::Bridge(link.number, BridgeOption::PersistentSession));
    }
    if link.settings.local_cleansession && link.lines.options.contains_key("local_cleansession") {
        keep_session.push(Change::Bridge(link.number, BridgeOption::PersistentLocalSession));
    }
    if !(is_incoming && lacks_expiry(link)) {
        return vec![keep_session];
    }
    // Mosquitto 2.0 has no option for the expiry.
    let options = [BridgeOption::SessionExpiry, BridgeOption::Mqtt311].into_iter();
    let supported = options.filter(|option| link.conf.may_know(option.line().0));
    supported
        .map(|option| [&keep_session[..], &[Change::Bridge(link.number, option)]].concat())
        .collect()
}

/// Whether the session at the remote broker ends with the connection, whatever `cleansession` says.
pub(in crate::lint) fn lacks_expiry(link: &Link<'_>) -> bool {
    link.settings.level == ProtocolLevel::V5 && link.settings.session_expiry_s == 0
}

fn longer_queue(node: usize) -> Change {
    Change::Broker(node, BrokerOption::UsualQueue)
}
