//! Proposes the `topic` line that a bridge lacks, for `check --topic` and for the Lab. The caller
//! knows the other bridges, and makes sure that the rule closes no loop.

use twinboard_messaging::broker::service::Service;
use twinboard_messaging::broker::{BridgeSettings, Limits};
use twinboard_messaging::mqtt::{BridgeRule, BridgeRules, Direction, QoS, Topic};

/// A bridge with what is known of its remote broker.
pub struct BridgeEnds<'a> {
    pub bridge: &'a BridgeSettings,
    /// The limits of the listener to which it connects.
    pub remote_limits: Option<&'a Limits>,
    /// The public service that the remote broker is, and the bridge's client id there.
    pub service: Option<(&'a Service, &'a str)>,
}

/// A rule to add below the other rules of its bridge.
pub struct NewRule {
    pub rule: BridgeRule,
    /// The topic behind the bridge. Only a public service makes it another one.
    pub topic: Topic,
}

impl BridgeEnds<'_> {
    /// A rule that forwards a topic, and leaves the other direction as it is. `published` is the QoS
    /// of the messages, if that is known.
    pub fn new_rule(
        &self,
        direction: Direction,
        topic: &Topic,
        published: Option<QoS>,
    ) -> Option<NewRule> {
        let qos = self.qos_for(published);
        let old = &self.bridge.rules;
        let opposite_matches =
            |rules: &BridgeRules| rules.matching(direction.opposite(), topic).len();
        // An `out` rule ends the subscription of an `in` rule with the same pattern.
        [direction, Direction::Both].into_iter().find_map(|written| {
            let mut rule =
                BridgeRule::new(&BridgeRule::pattern_for(topic), written, qos, "", "").ok()?;
            if let Some((service, client_id)) = self.service {
                rule = within_service(service, client_id, rule, topic)?;
            }
            let all = old.iter().chain([&rule]).cloned().collect();
            let new = BridgeRules::new(all, self.bridge.attempt_unsubscribe);
            let (_, name) = new.forward(direction, topic)?;
            let is_right = (name == *topic || rule.has_prefix())
                && opposite_matches(&new) == opposite_matches(old);
            is_right.then_some(NewRule { rule, topic: name })
        })
    }

    /// A rule never raises a QoS, so QoS 1 also keeps that of a publisher with QoS 0.
    fn qos_for(&self, published: Option<QoS>) -> QoS {
        let least = if self.bridge.peer { QoS::ExactlyOnce } else { QoS::AtLeastOnce };
        published.map_or(least, |published| published.max(least)).min(self.max_qos())
    }

    /// The highest QoS that the remote broker accepts.
    pub(crate) fn max_qos(&self) -> QoS {
        let of_service = self.service.map_or(QoS::ExactlyOnce, |(service, _)| service.max_qos());
        self.remote_limits.map_or(of_service, |limits| limits.max_qos.min(of_service))
    }
}

/// The rule for a topic as a service accepts it; none if it accepts no such rule.
fn within_service(
    service: &Service,
    client_id: &str,
    rule: BridgeRule,
    topic: &Topic,
) -> Option<BridgeRule> {
    let rule = match rule.direction() {
        Direction::Out if service.reaction_to(topic, client_id).is_some() => {
            for_service(service, client_id, &rule, Direction::Out)?
        }
        Direction::Out => rule,
        Direction::In => {
            let accepted = service.subscribe(client_id);
            if !accepted.is_empty() && !accepted.iter().any(|filter| filter.matches(topic)) {
                return None;
            }
            rule
        }
        // A service would send each message back.
        Direction::Both => return None,
    };
    if service.is_too_deep(rule.remote_filter().as_str()) { None } else { Some(rule) }
}

/// Rewrites one direction of `rule` so that it has a topic of the service on the remote side.
/// If the service has only fixed topics, the new rule is for one example of a local topic.
pub(crate) fn for_service(
    service: &Service,
    client_id: &str,
    rule: &BridgeRule,
    direction: Direction,
) -> Option<BridgeRule> {
    let remote = service.usual_topic(direction, client_id)?;
    let local = rule.local_filter().as_str();
    let qos = rule.qos().min(service.max_qos());
    let new = match remote.strip_suffix(['#', '+']) {
        Some(prefix) if direction == Direction::Out => {
            BridgeRule::new(rule.pattern(), direction, qos, rule.local_prefix(), prefix)
        }
        // The service accepts only this one subscription.
        Some(prefix) => {
            let fixed = local.split('/').take_while(|level| !matches!(*level, "#" | "+"));
            let local: String = fixed.map(|level| format!("{level}/")).collect();
            BridgeRule::new(&remote[prefix.len()..], direction, qos, &local, prefix)
        }
        None => BridgeRule::new("", direction, qos, &local.replace(['#', '+'], "x"), &remote),
    };
    new.ok()
}
