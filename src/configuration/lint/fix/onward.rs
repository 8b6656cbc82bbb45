//! Follows the messages of a rule to each address of its bridge, and on over further bridges. A fix
//! that gives them a higher QoS or the retain flag can block any of these.

use std::collections::BTreeSet;

use twinboard_messaging::mqtt::{BridgeRule, Direction, TopicSet};

use super::safety::Risk;
use crate::lint::system::Link;

pub(super) const DIRECTIONS: [Direction; 2] = [Direction::Out, Direction::In];

/// A rule of a bridge, in one of its directions.
#[derive(Clone, Copy)]
pub(super) struct Leg<'a> {
    pub link: Link<'a>,
    pub rule: &'a BridgeRule,
    pub direction: Direction,
}

impl<'a> Leg<'a> {
    /// The risk at this leg or a later one. The changed property lasts only over legs that `keeps` it.
    pub(super) fn find_risk(
        self,
        links: &[Link<'a>],
        keeps: impl Fn(&Self) -> bool,
        risk_at: impl Fn(&Link<'_>, Direction) -> Option<Risk>,
    ) -> Option<Risk> {
        let risk_of = |link: &Link<'_>, direction| {
            link.at_each_address().find_map(|link| risk_at(&link, direction))
        };
        // Most systems have no such limit, and following each rule of a large one takes long.
        let has_risk = |link| DIRECTIONS.into_iter().any(|it| risk_of(link, it).is_some());
        if !has_risk(&self.link) && !links.iter().any(has_risk) {
            return None;
        }
        let mut seen = BTreeSet::new();
        let mut open = vec![self];
        while let Some(leg) = open.pop() {
            if let Some(risk) = risk_of(&leg.link, leg.direction) {
                return Some(risk);
            }
            for (line, next) in leg.next_legs(links) {
                let Self { link, direction, .. } = next;
                let key = (link.number, link.remote_node, line, direction == Direction::Out);
                if keeps(&next) && seen.insert(key) {
                    open.push(next);
                }
            }
        }
        None
    }

    /// The legs of other bridges that forward some of its messages, each with the line of its rule.
    fn next_legs(&self, links: &[Link<'a>]) -> Vec<(usize, Self)> {
        let back = self.direction.opposite();
        let arriving = TopicSet::of(self.rule.filter(back));
        let receivers: Vec<_> =
            self.link.at_each_address().filter_map(|link| link.sender(back)).collect();
        let mut legs = Vec::new();
        let others = links.iter().filter(|other| other.number != self.link.number);
        for link in others.flat_map(Link::at_each_address) {
            for direction in DIRECTIONS {
                if !link.sender(direction).is_some_and(|node| receivers.contains(&node)) {
                    continue;
                }
                for (rule, place) in link.rules_for(direction) {
                    if arriving.intersection(&TopicSet::of(rule.filter(direction))).is_some() {
                        legs.push((place.line, Self { link, rule, direction }));
                    }
                }
            }
        }
        legs
    }
}
