//! Adds advice for a message that has stopped at a bridge: which `topic` rule is missing, and what
//! mosquitto would do differently. `follower` calls this for each journey that it returns, and the
//! final verdict for the tiles that are wrong.

use std::cell::LazyCell;
use std::collections::BTreeSet;

use twinboard_configuration::conf::Engine;
use twinboard_configuration::conf::advice::inflight::{self, Limit, NO_LIMIT};
use twinboard_configuration::conf::mosquitto::rule_line;
use twinboard_configuration::system::{Broker, CableName, HostName, System};
use twinboard_messaging::mqtt::{Direction, Filter, QoS, Topic};

use super::crossing::Crossing;
use super::truth::{self, Tile};
use crate::trace::Endpoint;
use crate::verdict::journey::{Hop, HopState, InMosquitto, Journey, Loss, Receiver, Visit};
use crate::world::Snapshot;

/// This many of the newest messages show who publishes a topic.
const RECENT_MESSAGES: usize = 200;

/// Sets `missing_rule` and `in_mosquitto` of the hops that have stopped at a bridge. A rule is
/// advised only if the message would then reach a subscriber, no client beyond the bridge publishes
/// its topic, and the rule makes no loop.
pub(super) fn add_advice(snapshot: &Snapshot, journey: &mut Journey) {
    let crossings = LazyCell::new(|| snapshot.crossings());
    for (index, hop) in journey.hops.iter_mut().enumerate() {
        let (Receiver::Bridge { cable, .. }, Some(visit)) = (&hop.to, hop.visit) else { continue };
        // The packet has crossed the bridge, but the broker behind it has not taken the message.
        let is_discarded = hop.state == HopState::Delivered
            && journey.visits.iter().all(|visit| visit.hop != Some(index));
        let has_stopped = is_discarded
            || matches!(hop.state, HopState::NoRule { .. } | HopState::Lost(Loss::OnCable));
        if !has_stopped {
            continue;
        }
        let visit = &journey.visits[visit];
        let crossing = crossings.all.iter().find(|crossing| {
            crossing.bridge.name == cable.as_str() && visit.broker.as_board() == Some(crossing.from)
        });
        let Some(crossing) = crossing else { continue };
        // The rules may have changed since.
        let has_rule = crossing.forward(&visit.topic).is_some();
        if is_discarded {
            if has_rule || crossing.direction != Direction::In {
                continue;
            }
            // It was queued for a rule that is gone.
            let local = Endpoint::Board(crossing.to.clone());
            hop.state = HopState::NoRule { direction: Direction::In, local };
        }
        hop.in_mosquitto = in_mosquitto(snapshot, crossing, hop, visit);
        // Behind a bridge that renames topics, `#` does not tell which name the subscriber expects.
        let wants = |filter: &Filter, topic: &Topic| {
            filter.matches(topic) && !(crossing.renames() && filter.as_str() == "#")
        };
        let to_lift = brokers_to_lift(&snapshot.system, crossing);
        // Where mosquitto would lose messages of QoS 2, it loses none with QoS 1.
        let qos = if to_lift.is_some() { hop.qos } else { QoS::AtLeastOnce };
        if !has_rule
            && let Some((new, reached)) = crossings.new_rule(crossing, &visit.topic, Some(qos))
            && reached.iter().any(|(broker, topic)| filters_at(snapshot, broker).iter().any(|filter| wants(filter, topic)))
            // With publishers on both sides, one direction is a decision and no mistake.
            && !reached.iter().any(|(broker, topic)| has_publisher(snapshot, broker, topic))
        {
            hop.missing_rule = Some(rule_line(&new.rule));
            let mut rules = crossing.bridge.rules.iter();
            hop.reversed_rule = rules.find(|old| old.has_same_topics(&new.rule)).map(rule_line);
            if new.rule.qos() == QoS::ExactlyOnce && to_lift.is_some_and(|all| !all.is_empty()) {
                hop.rule_needs = Some(NO_LIMIT);
            }
        }
    }
}

/// A sentence for each topic that a wrong tile needs, and that no rule brings across its bridge.
pub(crate) fn missing_rules(snapshot: &Snapshot) -> BTreeSet<String> {
    let crossings = LazyCell::new(|| snapshot.crossings());
    let sentence = |tile: &Tile<'_>| {
        let topic = tile.truth.topic.as_ref()?;
        let mut filters = tile.viewer.setup.facts.subscribes.iter();
        filters.find(|(filter, _)| filter.as_str() == topic.as_str())?;
        let from = snapshot.broker_of(tile.owner.program()?)?;
        let to = snapshot.broker_of(tile.viewer)?;
        let crossing = crossings.all.iter().find(|it| it.from == from && it.to == to)?;
        if crossing.bridge.peer || crossings.brings(from, to, topic) {
            return None;
        }
        let bridge = &crossing.bridge.name;
        Some(match crossing.forward(topic) {
            Some(renamed) => format!(
                "the bridge `{bridge}` brings {topic} to `{to}` as {renamed}, but `{}` subscribes to {topic}",
                tile.viewer.name
            ),
            None => format!(
                "the bridge `{bridge}` has no rule that forwards {topic} from `{from}` to `{to}`, \
                 which is its direction `{}`",
                crossing.direction
            ),
        })
    };
    truth::tiles(snapshot).iter().filter(|tile| tile.is_wrong()).filter_map(sentence).collect()
}

/// The brokers that need [`NO_LIMIT`] if a crossing forwards QoS 2; `None` if one of them cannot get it.
fn brokers_to_lift(system: &System, crossing: &Crossing<'_>) -> Option<BTreeSet<usize>> {
    let brokers: Vec<_> = system.brokers().map(|(_, host, broker)| (host, broker)).collect();
    let index = |name: &str| brokers.iter().position(|(host, _)| host.name.as_str() == name);
    let local = if crossing.direction == Direction::Out { crossing.from } else { crossing.to };
    if !brokers[index(local.as_str())?].1.acts_as_mosquitto() {
        return Some(BTreeSet::new());
    }
    let mut flows = Vec::new();
    for (at, (_, broker)) in brokers.iter().enumerate() {
        for (ends, bridge) in broker.bridges.iter().zip(&broker.settings.bridges) {
            let remote = ends.remote.as_ref().and_then(|name| index(name.as_str()));
            flows.extend(inflight::flows(bridge, at, remote));
        }
    }
    let limit = |at: usize| {
        let Broker { engine, settings, .. } = brokers[at].1;
        let reads_its_file = matches!(engine, Engine::Native | Engine::Mosquitto);
        Limit::of(settings, reads_its_file && settings.service.is_none())
    };
    inflight::brokers_to_lift(vec![index(crossing.to.as_str())], &flows, limit, usize::MAX)
}

/// Whether this hop is a retained message that has crossed a bridge of mosquitto.
pub(crate) fn is_resent_by_mosquitto(snapshot: &Snapshot, hop: &Hop) -> bool {
    hop.is_retained && hop.to.cable().is_some_and(|cable| is_bridge_of_mosquitto(snapshot, cable))
}

pub(super) fn is_bridge_of_mosquitto(snapshot: &Snapshot, cable: &str) -> bool {
    let brokers = snapshot.system.brokers().filter(|(.., broker)| broker.acts_as_mosquitto());
    let mut bridges = brokers.flat_map(|(.., broker)| &broker.bridges);
    bridges.any(|bridge| bridge.name.as_str() == cable)
}

/// Why the message of a hop would arrive if mosquitto ran the bridge; `None` if that would make no
/// difference.
fn in_mosquitto(
    snapshot: &Snapshot,
    crossing: &Crossing<'_>,
    hop: &Hop,
    visit: &Visit,
) -> Option<InMosquitto> {
    let bridge = crossing.bridge;
    if hop.state == HopState::Lost(Loss::OnCable) {
        // With a clean session, Twinboard's bridge does the same.
        let differs = !bridge.peer && !bridge.cleansession && hop.qos == QoS::AtMostOnce;
        // Mosquitto sends the retained messages again each time that its bridge connects.
        let is_retained = visit.retain && crossing.keeps_retain();
        return (differs && is_retained).then_some(InMosquitto::RetainedAgain);
    }
    let (.., broker) = snapshot.system.brokers().find(|(_, host, _)| host.name == *crossing.to)?;
    let has_rule = crossing.forward(&visit.topic).is_some();
    // The other differences come from subscriptions that mosquitto's bridge has without a rule in
    // force. So they concern only incoming messages of an ordinary bridge of another broker.
    if has_rule || bridge.peer || crossing.direction != Direction::In || broker.acts_as_mosquitto()
    {
        return None;
    }
    let old = &snapshot.lab.history.old_subscriptions;
    let mut rules = bridge.rules.kept(Direction::In);
    let cable = CableName::new(&bridge.name);
    // An arrival shows a subscription, but a relay keeps even those that mosquitto would end.
    let was_subscribed =
        hop.arrival().is_some() && !old.has_unsubscribed(&cable, &visit.topic, visit.entry);
    if was_subscribed || old.matches(&cable, &visit.topic) {
        Some(InMosquitto::OldSubscription)
    } else if visit.retain && rules.any(|(_, rule)| rule.remote_filter().matches(&visit.topic)) {
        Some(InMosquitto::CancelledRule)
    } else {
        None
    }
}

/// The filters to which programs and clients from outside subscribe at a broker.
fn filters_at<'a>(snapshot: &'a Snapshot, broker: &HostName) -> Vec<&'a Filter> {
    let programs = snapshot.programs().map(|(_, program)| program);
    let mut filters: Vec<&Filter> = programs
        .filter(|program| snapshot.broker_of(program) == Some(broker))
        .flat_map(|program| &program.setup.facts.subscribes)
        .map(|(filter, _)| filter)
        .collect();
    for client in &snapshot.lab.clients {
        if client.session.broker.as_board() == Some(broker) {
            filters.extend(client.subscriptions.keys());
        }
    }
    filters
}

/// Whether a client publishes a topic at a broker: by its settings, or lately.
fn has_publisher(snapshot: &Snapshot, broker: &HostName, topic: &Topic) -> bool {
    let programs = snapshot.programs().map(|(_, program)| program);
    let mut topics = programs
        .filter(|program| snapshot.broker_of(program) == Some(broker))
        .flat_map(|program| &program.setup.facts.publishes);
    if topics.any(|(published, _)| published == topic) {
        return true;
    }
    let journeys = &snapshot.lab.journeys;
    let mut publishers = Vec::new();
    for message in journeys.since(0).rev().take(RECENT_MESSAGES) {
        if message.topic != topic || publishers.contains(&message.origin) {
            continue;
        }
        publishers.push(message.origin);
        let visits = journeys.get(message.key).map_or_default(|journey| journey.visits);
        if visits.first().is_some_and(|first| first.broker.as_board() == Some(broker)) {
            return true;
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use twinboard_configuration::files::folder::Folder;

    use crate::world::fixtures::SimLab;

    /// The lines that are advised for the message of a line of the console, after these other
    /// lines.
    fn advice(folder: &Folder, lines: &[&str]) -> Vec<String> {
        let mut lab = SimLab::of(folder);
        for line in lines {
            lab.console(line);
        }
        let snapshot = lab.snapshot();
        let last = snapshot.lab.journeys.since(0).rfind(|message| message.topic.as_str() == "t");
        let journey = snapshot.follower().journey(last.expect("a message").key).expect("known");
        let lines = journey
            .hops
            .into_iter()
            .flat_map(|hop| [hop.missing_rule, hop.rule_needs.map(|cure| cure.to_string())]);
        lines.flatten().collect()
    }

    /// Brokers with the ports 1883, 1884 and so on, each with these further lines.
    fn brokers(lines: &[&str]) -> Folder {
        let mut scenario = "title = \"Test\"\n".to_owned();
        let mut files = std::collections::BTreeMap::new();
        for (index, lines) in lines.iter().enumerate() {
            scenario += &format!("[[board]]\nname = \"b{index}\"\nconf = \"b{index}.conf\"\n");
            let conf = format!("listener {}\nallow_anonymous true\n{lines}\n", 1883 + index);
            files.insert(format!("b{index}.conf"), conf);
        }
        files.insert("scenario.toml".to_owned(), scenario);
        Folder::of("test", files)
    }

    fn bridge(port: u16, lines: &str) -> String {
        format!("connection to{port}\naddress localhost:{port}\n{lines}")
    }

    const PUBLISH: &str = "mosquitto_pub -p 1883 -t t -m 1 -q 1";
    const SUBSCRIBE: &str = "mosquitto_sub -p 1884 -t t";

    #[test]
    fn a_rule_is_advised_only_if_somebody_beyond_the_bridge_wants_the_topic() {
        let pair = brokers(&[&bridge(1884, "topic other out 1"), ""]);
        assert_eq!(advice(&pair, &[SUBSCRIBE, PUBLISH]), ["topic t out 1"]);
        assert_eq!(advice(&pair, &[PUBLISH]), [""; 0]);
        assert_eq!(advice(&pair, &["mosquitto_sub -p 1884 -t u", PUBLISH]), [""; 0]);

        let chain = brokers(&[&bridge(1884, "topic x out"), &bridge(1885, "topic # out"), ""]);
        assert_eq!(advice(&chain, &["mosquitto_sub -p 1885 -t t", PUBLISH]), ["topic t out 1"]);
    }

    #[test]
    fn the_rule_keeps_the_qos_as_far_as_the_remote_broker_allows() {
        let publish = "mosquitto_pub -p 1883 -t t -m 1 -q 2";
        for (limit, rule) in [("", "topic t out 2"), ("max_qos 1", "topic t out 1")] {
            let pair = brokers(&[&bridge(1884, "topic other out 1"), limit]);
            assert_eq!(advice(&pair, &[SUBSCRIBE, publish]), [rule]);
        }
    }

    /// A real mosquitto without a limit delivers 20 of 100 queued messages to one with a limit.
    #[test]
    fn mosquitto_gets_qos_2_only_if_each_further_receiver_can_lift_its_limit() {
        let first = bridge(1884, "topic other out 1\nlike_mosquitto true");
        let onward = bridge(1885, "topic t out 2");
        for (second, third, expected) in [
            (&*onward, "", &["topic t out 2", "max_inflight_messages 0"][..]),
            (&onward, "max_inflight_messages 1", &["topic t out 1"]),
            ("max_inflight_messages 1", "", &["topic t out 1"]),
            ("max_inflight_messages 0", "", &["topic t out 2"]),
        ] {
            let lines = [SUBSCRIBE, "mosquitto_pub -p 1883 -t t -m 1 -q 2"];
            assert_eq!(advice(&brokers(&[&first, second, third]), &lines), expected, "{second}");
        }
    }

    #[test]
    fn the_rule_keeps_the_other_direction_unless_that_is_in_use() {
        let pair = brokers(&[&bridge(1884, "topic t in 1"), ""]);
        assert_eq!(advice(&pair, &[SUBSCRIBE, PUBLISH]), ["topic t both 1"]);
        let other_side = "mosquitto_pub -p 1884 -t t -m 2";
        assert_eq!(advice(&pair, &[SUBSCRIBE, other_side, PUBLISH]), [""; 0]);
    }

    #[test]
    fn a_bridge_with_prefixes_gets_a_rule_without_them_only_if_somebody_asks_for_that_name() {
        let pair = brokers(&[&bridge(1884, "topic other out 1 \"\" garden/"), ""]);
        assert_eq!(advice(&pair, &["mosquitto_sub -p 1884 -t '#'", PUBLISH]), [""; 0]);
        assert_eq!(advice(&pair, &[SUBSCRIBE, PUBLISH]), ["topic t out 1"]);
    }

    #[test]
    fn no_rule_is_advised_that_makes_a_loop() {
        let [second, third] = [1885, 1883].map(|port| bridge(port, "topic t out 1"));
        let ring = brokers(&[&bridge(1884, "topic other out 1"), &second, &third]);
        assert!(!advice(&ring, &[SUBSCRIBE, PUBLISH]).contains(&"topic t out 1".to_owned()));

        let echo = brokers(&[&bridge(1884, "try_private false\ntopic # in 1"), ""]);
        assert_eq!(advice(&echo, &[SUBSCRIBE, PUBLISH]), [""; 0]);
    }

    #[test]
    fn peers_and_the_nodes_of_a_cluster_get_no_rule() {
        let cluster = Folder::builtin("cluster").expect("built in");
        assert_eq!(advice(&cluster, &[PUBLISH]), [""; 0]);
        assert_eq!(advice(&cluster, &[SUBSCRIBE, PUBLISH]), [""; 0]);
    }
}
