//! What a bridge passes: a box for each topic, in both directions.

use egui::{Label, Ui};
use lucide_icons::Icon;

use super::Files;
use super::board::field;
use crate::gui::widgets::button::Button;
use crate::gui::widgets::outbox::Outbox;
use crate::gui::widgets::theme;
use crate::mqtt::{BridgeRule, Direction, Filter, QoS, TopicSet};
use crate::system::{BridgeName, HostName};
use crate::world::Snapshot;
use crate::world::snapshot::HostView;

const QOS: [(QoS, &str); 3] = [
    (QoS::AtMostOnce, "at most once"),
    (QoS::AtLeastOnce, "at least once"),
    (QoS::ExactlyOnce, "exactly once"),
];

/// For one direction, the old rule and the new one; without one of them, a rule is added or removed.
type Change = (Direction, Option<BridgeRule>, Option<BridgeRule>);

/// A topic that the user is typing, for each direction.
#[derive(Debug, Default)]
pub(crate) struct BridgeForm {
    other: [String; 2],
    /// The prefix that topics get on their way, and the one that the rules had in the last frame.
    prefixes: [(String, String); 2],
}

impl BridgeForm {
    /// Shows the form of a bridge that the system has.
    ///
    /// # Errors
    /// Why a change is not possible.
    pub(crate) fn show(
        &mut self,
        ui: &mut Ui,
        snapshot: &Snapshot,
        name: &BridgeName,
        files: &mut Files,
        outbox: &Outbox,
    ) -> Result<(), String> {
        let Some((from, bridge)) = snapshot.bridge(name) else { return Ok(()) };
        let (node, at) = snapshot.system.bridge_index(name)?;
        let broker = snapshot.system.node(node).as_broker();
        let rules =
            broker.map(|broker| broker.settings.bridges[at].rules.iter().collect::<Vec<_>>());
        let rules = rules.unwrap_or_default();
        let to = snapshot.hosts.iter().find(|host| Some(&host.name) == bridge.remote.as_ref());
        let title = to.map_or("the other broker", |host| &host.title);
        let mut changes: Vec<Result<Change, String>> = Vec::new();
        for (at, direction) in [Direction::Out, Direction::In].into_iter().enumerate() {
            let (source, target) = match direction {
                Direction::In => (to.map(|host| &host.name), &*from.title),
                Direction::Out | Direction::Both => (Some(&from.name), title),
            };
            ui.add(Label::new(theme::bold(format!("{direction}: to {target}"))).wrap());
            for rule in rules.iter().filter(|rule| rule.goes(direction)) {
                changes.extend(show_rule(ui, rule, direction, target).map(Ok));
            }
            let is_listed = |topic: &String| {
                rules.iter().any(|rule| {
                    rule.goes(direction)
                        && Filter::parse(topic).is_ok_and(|own| {
                            *rule.filter(direction) == own
                                || (rule.pattern() != "#"
                                    && TopicSet::of(rule.filter(direction))
                                        .is_superset(&TopicSet::of(&own)))
                        })
                })
            };
            let mut new = None;
            for topic in topics(snapshot, source).into_iter().filter(|topic| !is_listed(topic)) {
                let mut passes = false;
                ui.checkbox(&mut passes, topic_text(&topic))
                    .on_hover_text(format!("Let it pass to {target}"));
                new = passes.then_some(topic).or(new);
            }
            let own = rules
                .iter()
                .copied()
                .filter(|rule| rule.goes(direction) && !rule.pattern().is_empty());
            ui.horizontal_wrapped(|ui| {
                let (other, label) = (&mut self.other[at], format!("Another topic to {target}"));
                if field(ui, other, 150.0, "another topic", &label) && !other.trim().is_empty() {
                    new = Some(std::mem::take(other));
                }
                changes.extend(show_prefix(
                    ui,
                    &mut self.prefixes[at],
                    &own.collect::<Vec<_>>(),
                    direction,
                    target,
                ));
            });
            let new = new.map(|topic| {
                rule(topic.trim(), direction, QoS::ExactlyOnce, ["", &self.prefixes[at].0])
            });
            changes.extend(new.map(|new| Ok((direction, None, Some(new?)))));
        }
        let changes = changes.into_iter().collect::<Result<Vec<_>, _>>()?;
        if Button::new("Delete bridge")
            .icon(Icon::Trash2)
            .named(format!("Delete {name}"))
            .clicked(ui)
        {
            return files.change(&format!("Delete {name}"), outbox, |folder| {
                folder.remove_bridge(name.as_str())
            });
        }
        if changes.is_empty() {
            return Ok(());
        }
        let what = format!("Change what {name} passes");
        files.change(&what, outbox, |folder| {
            changes.iter().try_for_each(|(direction, old, new)| match old {
                Some(old) => folder.change_direction(name.as_str(), old, *direction, new.as_ref()),
                None => folder.change_rule(name.as_str(), None, new.as_ref()),
            })
        })
    }
}

fn topic_text(filter: &str) -> String {
    if filter == "#" { "everything (#)".to_owned() } else { filter.to_owned() }
}

/// The prefix that a rule removes in this direction, and the one that it adds.
fn prefixes(rule: &BridgeRule, direction: Direction) -> [&str; 2] {
    if direction == Direction::Out {
        [rule.local_prefix(), rule.remote_prefix()]
    } else {
        [rule.remote_prefix(), rule.local_prefix()]
    }
}

fn rule(
    pattern: &str,
    direction: Direction,
    qos: QoS,
    [removed, added]: [&str; 2],
) -> Result<BridgeRule, String> {
    let (local, remote) =
        if direction == Direction::Out { (removed, added) } else { (added, removed) };
    BridgeRule::new(pattern, direction, qos, local, remote).map_err(|why| why.to_string())
}

/// The field for the prefix that these rules add. Returns what a new one changes.
fn show_prefix(
    ui: &mut Ui,
    (typed, known): &mut (String, String),
    rules: &[&BridgeRule],
    direction: Direction,
    target: &str,
) -> Vec<Result<Change, String>> {
    let now = rules.first().map_or("", |rule| prefixes(rule, direction)[1]);
    if known != now {
        (*typed, *known) = (now.to_owned(), now.to_owned());
    }
    if !field(ui, typed, 150.0, "prefix there", &format!("Prefix at {target}")) {
        return Vec::new();
    }
    *typed = Some(typed.trim().trim_end_matches('/'))
        .filter(|text| !text.is_empty())
        .map(|text| format!("{text}/"))
        .unwrap_or_default();
    let new = |old: &BridgeRule| {
        rule(old.pattern(), direction, old.qos(), [prefixes(old, direction)[0], typed])
    };
    rules.iter().map(|&old| Ok((direction, Some(old.clone()), Some(new(old)?)))).collect()
}

/// A rule with its box and its QoS. Returns what a click changes.
fn show_rule(ui: &mut Ui, rule: &BridgeRule, direction: Direction, target: &str) -> Option<Change> {
    let mut change = None;
    ui.horizontal_wrapped(|ui| {
        let (mut passes, mut qos) = (true, rule.qos());
        let text = rule.filter(direction).to_string();
        ui.checkbox(&mut passes, topic_text(&text))
            .on_hover_text(format!("Let it pass to {target}"));
        for (known, meaning) in QOS {
            let choice = Button::choice(known.to_string(), known == qos).hint(meaning);
            if choice.of(&format!("for {text} to {target}")).clicked(ui) {
                qos = known;
            }
        }
        if !passes || qos != rule.qos() {
            let new = self::rule(rule.pattern(), direction, qos, prefixes(rule, direction));
            change = Some((direction, Some(rule.clone()), new.ok().filter(|_| passes)));
        }
    });
    change
}

/// What the programs publish at a broker, and everything.
fn topics(snapshot: &Snapshot, host: Option<&HostName>) -> Vec<String> {
    let programs = snapshot.hosts.iter().filter(|own| Some(&own.name) == host);
    let programs = programs.flat_map(HostView::programs).filter(|program| program.uses_own_broker);
    let topics = programs.flat_map(|program| &program.setup.facts.publishes);
    let mut topics: Vec<_> = topics.map(|(topic, _)| Filter::from(topic).to_string()).collect();
    topics.sort_unstable();
    topics.dedup();
    topics.push("#".to_owned());
    topics
}
